//! Metrics of a daemon in Kubernetes. Other daemons do not have them.

use prometheus::{IntCounterVec, IntGauge, IntGaugeVec};

use super::{Daemon, catalogue};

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
        let r = &daemon.registry;
        Self {
            daemon: daemon.clone(),
            discovery_up: r.gauges(&catalogue::DISCOVERY_UP),
            pods: r.gauges(&catalogue::KUBERNETES_PODS),
            agents: r.gauge(&catalogue::KUBERNETES_AGENTS),
            invalid_annotations: r.gauges(&catalogue::KUBERNETES_INVALID_ANNOTATIONS),
            gate_pods: r.gauges(&catalogue::READINESS_GATE_PODS),
            gate_updates: r.counters(&catalogue::READINESS_GATE_UPDATES),
        }
    }
}
