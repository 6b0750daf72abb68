//! The released settings of `/metrics`, and a method that takes a released `Protocol`.

#![allow(missing_docs, reason = "the items are documented where they are defined")]

use prometheus::IntGauge;

use rollcall_model::front;
use rollcall_probe::Protocol;

use crate::metrics::{Daemon, PerTarget, Settings};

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

impl Daemon {
    /// The number of probes in flight for a protocol.
    pub fn in_flight(&self, protocol: Protocol) -> &IntGauge {
        self.probes_in_flight(protocol.own())
    }
}
