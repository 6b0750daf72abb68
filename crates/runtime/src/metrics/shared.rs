//! Metrics of shared checks and their quorum.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

use rollcall_model::sync::Mutex;

use super::{Daemon, catalogue, set_count};

/// Numbers of checks by the labels of [`catalogue::QUORUM_DISSENTING`].
pub(crate) type Dissent = BTreeMap<[ArcStr; 5], usize>;

#[derive(Debug)]
pub struct SharedMetrics {
    pub slots: IntGauge,
    pub checks: IntGauge,
    pub unwritten: IntGauge,
    pub unprobed: IntGauge,
    pub configurations: IntGauge,
    pub adopted: IntCounter,
    pub writes: IntCounterVec,
    pub probes: IntCounter,
    dissenting: IntGaugeVec,
    shown: Mutex<Dissent>,
}

impl SharedMetrics {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub fn register(daemon: &Daemon) -> Self {
        let r = &daemon.registry;
        let writes = r.counters(&catalogue::SHARED_WRITES);
        for result in ["committed", "fenced", "failed"] {
            writes.with_label_values(&[result]);
        }
        Self {
            slots: r.gauge(&catalogue::SHARED_SLOTS),
            checks: r.gauge(&catalogue::SHARED_CHECKS),
            unwritten: r.gauge(&catalogue::SHARED_UNWRITTEN),
            unprobed: r.gauge(&catalogue::SHARED_UNPROBED),
            configurations: r.gauge(&catalogue::SHARED_CONFIGURATIONS),
            adopted: r.counter(&catalogue::SHARED_ADOPTED),
            writes,
            probes: r.counter(&catalogue::QUORUM_PROBES),
            dissenting: r.gauges(&catalogue::QUORUM_DISSENTING),
            shown: Mutex::default(),
        }
    }

    /// Replaces all series. Those that stay are never missing from a scrape.
    pub fn set_dissent(&self, dissent: Dissent) {
        let mut shown = self.shown.lock();
        for labels in shown.keys().filter(|labels| !dissent.contains_key(*labels)) {
            self.dissenting.remove_label_values(&labels.each_ref().map(ArcStr::as_str)).ok();
        }
        for (labels, count) in &dissent {
            let labels = labels.each_ref().map(ArcStr::as_str);
            set_count(&self.dissenting.with_label_values(&labels), *count);
        }
        *shown = dissent;
    }
}
