//! Metrics: what is counted, and how it is exported.
//!
//! There are two kinds of series. Whatever happens at every probe is written to
//! `monitor::state`, without looking up labels, and rendered as text at scrape time. Metrics about
//! the daemon itself ([`Daemon`]) use the `prometheus` crate; the store has its own counters, which
//! are read at scrape time. The names, types, labels and help texts of all metrics are in one
//! table, [`catalogue`].

// With `compact`:
//
// - Probe durations have the buckets 25 ms, 250 ms, 2.5 s and 30 s, so `RollcallProbeLatencyHigh`
//   relies more on the last probe.
// - These are absent instead of 0: failures by reason, consecutive failures, states other than
//   `passing`, symptoms, and starting or ignored pods.
// - `RollcallSeriesLimitHit` needs two scrapes over the limit.
// - Further pods of a workload on the same node save little: eight series for each check, not nine.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use rollcall_model::section::{Flaw, Section};

pub mod catalogue;
pub mod cluster;
mod compact;
mod compat;
mod daemon;
pub mod histogram;
pub mod incidents;
pub mod kubernetes;
pub(crate) mod new_series;
pub mod outbound;
pub mod process;
mod protobuf;
mod registry;
mod self_health;
pub mod shared;
pub mod text;
pub mod tls;

pub use daemon::{Daemon, Skip};
pub use self_health::{SelfHealthMetrics, Void};

pub use crate::metrics::compat::Config;

/// What `/metrics` shows.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Metrics")]
pub struct Settings {
    /// Series for every target: `full` (nine each), `state` (health and state changes only), `off`.
    pub per_target: PerTarget,
    /// Most series a family may have; those beyond it are left out, counted in
    /// `rollcall_series_dropped_total` and alerted on.
    pub max_series: u64,
    /// Keys of instance metadata shown as labels of `rollcall_target_info`. None by default, since
    /// every value is a label value in every scrape.
    pub metadata_labels: Vec<String>,
    /// Offer `rollcall_probe_duration_seconds` as a native histogram too, to scrapers that prefer
    /// protobuf. Prometheus then drops its `_bucket` series, which the shipped rules and the heat map
    /// use, unless the scrape job has `always_scrape_classic_histograms: true`.
    pub native_histograms: bool,
    /// Export only about what the shipped rules and the first screen of each dashboard need: a third
    /// of the series if each service has one instance. See [Fewer series](kubernetes.md#fewer-series).
    pub compact: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            per_target: PerTarget::Full,
            max_series: 1_000_000,
            metadata_labels: Vec::new(),
            native_histograms: false,
            compact: false,
        }
    }
}

/// How much is shown of every target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PerTarget {
    /// All per-target families.
    #[default]
    Full,
    /// Health and state changes only.
    State,
    /// None.
    Off,
}

/// Sets a gauge to a number of things.
pub fn set_count(gauge: &prometheus::IntGauge, count: usize) {
    gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
}

impl Section for Settings {
    fn problems(&self) -> Vec<Flaw> {
        let (label, more) = match self.per_target {
            PerTarget::Full => return Vec::new(),
            PerTarget::State => ("only exports health and status changes", ""),
            PerTarget::Off => {
                ("exports none of them", ", RollcallTargetDown, RollcallTargetFlapping")
            }
        };
        let flaw =
            Flaw::error("per_target", "without all per-target series, some alerts cannot fire")
                .label(label)
                .help(format!(
                    "affected alerts: RollcallCertificateExpiry, RollcallProbesStalled{more}"
                ))
                .help(
                    "use `full` unless that is too much for Prometheus, or do without these alerts",
                );
        vec![Flaw { is_warning: true, ..flaw }]
    }
}
