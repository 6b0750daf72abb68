//! Released methods that the daemon does not call.

use std::sync::Arc;

use crate::{
    api::exposition::Scrape,
    monitor::checks::CheckTable,
    runtime::metrics::{Config, Daemon, Settings, text::Format},
    store::Store,
};

impl Scrape {
    /// Starts a scrape of the current targets.
    pub fn new(registry: &CheckTable, store: Arc<Store>, daemon: Daemon, config: &Config) -> Self {
        Self::start(registry, store, daemon, &Settings::from(config.clone()), Format::Text)
    }
}
