//! Metrics of a daemon in Kubernetes. Other daemons do not have them.

use prometheus::{IntCounterVec, IntGauge, IntGaugeVec};

use super::{
    Daemon,
    catalogue::{self, Family},
    daemon::{add, counters, opts},
};

/// Clones share the same values.
#[derive(Debug, Clone)]
pub(crate) struct Kubernetes {
    pub(crate) daemon: Daemon,
    pub(crate) discovery_up: IntGaugeVec,
    pub(crate) pods: IntGaugeVec,
    pub(crate) agents: IntGauge,
    pub(crate) invalid_annotations: IntGaugeVec,
    pub(crate) gate_pods: IntGaugeVec,
    pub(crate) gate_updates: IntCounterVec,
}

impl Kubernetes {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub(crate) fn register(daemon: &Daemon) -> Self {
        Self::try_register(daemon).expect("the catalogue's names are valid and unique")
    }

    fn try_register(daemon: &Daemon) -> prometheus::Result<Self> {
        let registry = &daemon.registry;
        let gauges = |family: &Family| add(registry, IntGaugeVec::new(opts(family), family.labels));
        Ok(Self {
            daemon: daemon.clone(),
            discovery_up: gauges(&catalogue::DISCOVERY_UP)?,
            pods: gauges(&catalogue::KUBERNETES_PODS)?,
            agents: add(registry, IntGauge::with_opts(opts(&catalogue::KUBERNETES_AGENTS)))?,
            invalid_annotations: gauges(&catalogue::KUBERNETES_INVALID_ANNOTATIONS)?,
            gate_pods: gauges(&catalogue::READINESS_GATE_PODS)?,
            gate_updates: counters(registry, &catalogue::READINESS_GATE_UPDATES)?,
        })
    }
}
