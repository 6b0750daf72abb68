//! Metrics of shared checks and their quorum.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use arcstr::ArcStr;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

use super::{
    Daemon, catalogue,
    daemon::{add, counters, opts},
    set_count,
};

/// Numbers of checks by the labels of [`catalogue::QUORUM_DISSENTING`].
pub(crate) type Dissent = BTreeMap<[ArcStr; 5], usize>;

#[derive(Debug)]
pub(crate) struct SharedMetrics {
    pub(crate) slots: IntGauge,
    pub(crate) checks: IntGauge,
    pub(crate) unwritten: IntGauge,
    pub(crate) unprobed: IntGauge,
    pub(crate) configurations: IntGauge,
    pub(crate) adopted: IntCounter,
    pub(crate) writes: IntCounterVec,
    pub(crate) probes: IntCounter,
    dissenting: IntGaugeVec,
    shown: Mutex<Dissent>,
}

impl SharedMetrics {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub(crate) fn register(daemon: &Daemon) -> Self {
        Self::try_register(daemon).expect("the catalogue's names are valid and unique")
    }

    fn try_register(daemon: &Daemon) -> prometheus::Result<Self> {
        let registry = &daemon.registry;
        let gauge = |family| add(registry, IntGauge::with_opts(opts(family)));
        let counter = |family| add(registry, IntCounter::with_opts(opts(family)));
        let writes = counters(registry, &catalogue::SHARED_WRITES)?;
        for result in ["committed", "fenced", "failed"] {
            writes.with_label_values(&[result]);
        }
        let dissenting = &catalogue::QUORUM_DISSENTING;
        Ok(Self {
            slots: gauge(&catalogue::SHARED_SLOTS)?,
            checks: gauge(&catalogue::SHARED_CHECKS)?,
            unwritten: gauge(&catalogue::SHARED_UNWRITTEN)?,
            unprobed: gauge(&catalogue::SHARED_UNPROBED)?,
            configurations: gauge(&catalogue::SHARED_CONFIGURATIONS)?,
            adopted: counter(&catalogue::SHARED_ADOPTED)?,
            writes,
            probes: counter(&catalogue::QUORUM_PROBES)?,
            dissenting: add(registry, IntGaugeVec::new(opts(dissenting), dissenting.labels))?,
            shown: Mutex::default(),
        })
    }

    /// Replaces all series. Those that stay are never missing from a scrape.
    pub(crate) fn set_dissent(&self, dissent: Dissent) {
        let mut shown = self.shown.lock().unwrap_or_else(PoisonError::into_inner);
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
