//! Metrics of a daemon in Kubernetes. Other daemons do not have them.

use prometheus::{IntCounterVec, IntGauge, IntGaugeVec};

use super::{Daemon, catalogue, registry::Registry};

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
    /// Adds the families of an agent to those of a daemon, which must not have them yet.
    pub(crate) fn register(daemon: &Daemon) -> Self {
        Self::new(daemon, &daemon.registry)
    }

    /// The same for a hub, which exports only those of its watches.
    pub(crate) fn register_for_hub(daemon: &Daemon) -> Self {
        Self::new(daemon, &Registry::default())
    }

    /// Says that a hub belongs to this agent.
    pub(crate) fn expect_hub(&self) {
        self.daemon.registry.gauge(&catalogue::HUB_EXPECTED).set(1);
    }

    fn new(daemon: &Daemon, r: &Registry) -> Self {
        Self {
            daemon: daemon.clone(),
            discovery_up: daemon.registry.gauges(&catalogue::DISCOVERY_UP),
            pods: r.gauges(&catalogue::KUBERNETES_PODS),
            agents: r.gauge(&catalogue::KUBERNETES_AGENTS),
            invalid_annotations: r.gauges(&catalogue::KUBERNETES_INVALID_ANNOTATIONS),
            gate_pods: r.gauges(&catalogue::READINESS_GATE_PODS),
            gate_updates: r.counters(&catalogue::READINESS_GATE_UPDATES),
        }
    }
}
