//! Metrics of a daemon in Kubernetes. Other daemons do not have them.

use prometheus::{IntCounterVec, IntGauge, IntGaugeVec};

use super::{Daemon, catalogue, registry::Registry};

/// The resource by which agents report to a hub.
pub const LEASES: &str = "leases";

/// Clones share the same values.
#[derive(Debug, Clone)]
pub struct Kubernetes {
    pub daemon: Daemon,
    pub discovery_up: IntGaugeVec,
    pub forbidden: IntGaugeVec,
    pub pods: IntGaugeVec,
    pub invalid_annotations: IntGaugeVec,
    pub gate_pods: IntGaugeVec,
    pub gate_updates: IntCounterVec,
    pub report_writes: IntCounterVec,
}

impl Kubernetes {
    /// Adds the families of an agent to those of a daemon, which must not have them yet.
    pub fn register(daemon: &Daemon) -> Self {
        Self::new(daemon, &daemon.registry)
    }

    /// The same for a hub, which exports only those of its watches.
    pub fn register_for_hub(daemon: &Daemon) -> Self {
        Self::new(daemon, &Registry::default())
    }

    /// Says that a hub belongs to this agent.
    pub fn expect_hub(&self) {
        self.daemon.registry.gauge(&catalogue::HUB_EXPECTED).set(1);
    }

    /// Adds the family of a daemon that watches all agents.
    pub fn register_agents(&self) -> IntGauge {
        self.daemon.registry.gauge(&catalogue::KUBERNETES_AGENTS)
    }

    /// Adds the family of a hub that hears its agents.
    pub fn register_rejected_reports(&self) -> IntCounterVec {
        self.daemon.registry.counters(&catalogue::HUB_REPORTS_REJECTED)
    }

    pub fn set_forbidden(&self, resource: &str, is_so: bool) {
        if is_so {
            self.forbidden.with_label_values(&[resource]).set(1);
        } else {
            drop(self.forbidden.remove_label_values(&[resource]));
        }
    }

    fn new(daemon: &Daemon, r: &Registry) -> Self {
        Self {
            daemon: daemon.clone(),
            discovery_up: daemon.registry.gauges(&catalogue::DISCOVERY_UP),
            forbidden: daemon.registry.gauges(&catalogue::KUBERNETES_FORBIDDEN),
            report_writes: r.counters(&catalogue::HUB_REPORT_WRITES),
            pods: r.gauges(&catalogue::KUBERNETES_PODS),
            invalid_annotations: r.gauges(&catalogue::KUBERNETES_INVALID_ANNOTATIONS),
            gate_pods: r.gauges(&catalogue::READINESS_GATE_PODS),
            gate_updates: r.counters(&catalogue::READINESS_GATE_UPDATES),
        }
    }
}
