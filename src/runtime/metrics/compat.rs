//! The released settings of `/metrics`.

use std::sync::Arc;

use super::front::front;
use crate::{
    api::exposition::Scrape,
    monitor::checks::CheckTable,
    runtime::metrics::{Daemon, PerTarget, Settings, text::Format},
    store::Store,
};

front! {
    /// What `/metrics` shows.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Config {
        pub per_target: PerTarget,
        pub max_series: u64,
        pub metadata_labels: Vec<String>,
        pub native_histograms: bool,
    }
    from Settings: Into, Default, Deserialize
}

impl Scrape {
    /// Starts a scrape of the current targets.
    pub fn new(registry: &CheckTable, store: Arc<Store>, daemon: Daemon, config: &Config) -> Self {
        Self::start(registry, store, daemon, &Settings::from(config.clone()), Format::Text)
    }
}
