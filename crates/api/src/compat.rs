//! Released items that the daemon does not use.

pub mod view;

use std::sync::Arc;

use rollcall_monitor::checks::CheckTable;
use rollcall_runtime::metrics::{Config, Daemon, Settings, text::Format};
use rollcall_store::Store;

use crate::exposition::Scrape;

impl Scrape {
    /// Starts a scrape of the current targets.
    pub fn new(registry: &CheckTable, store: Arc<Store>, daemon: Daemon, config: &Config) -> Self {
        let sources = crate::exposition::Sources { registry, store, daemon, hub: None };
        Self::start(sources, &Settings::from(config.clone()), Format::Text)
    }
}
