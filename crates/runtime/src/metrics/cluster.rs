//! Metrics of a daemon's membership in a cluster.

use prometheus::{IntCounter, IntGauge, IntGaugeVec};

use super::{Daemon, catalogue, set_count};

/// Clones share the same values.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub joined: IntGauge,
    pub joins: IntCounter,
    pub stale: IntGauge,
    pub etcd_full: IntGauge,
    pub pending: IntGauge,
    pub sync_errors: IntCounter,
    members: IntGaugeVec,
}

impl Cluster {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub fn register(daemon: &Daemon) -> Self {
        let r = &daemon.registry;
        Self {
            joined: r.gauge(&catalogue::CLUSTER_JOINED),
            joins: r.counter(&catalogue::CLUSTER_JOINS),
            stale: r.gauge(&catalogue::CLUSTER_CATALOG_STALE),
            etcd_full: r.gauge(&catalogue::CLUSTER_ETCD_FULL),
            pending: r.gauge(&catalogue::CLUSTER_SYNC_PENDING),
            sync_errors: r.counter(&catalogue::CLUSTER_SYNC_ERRORS),
            members: r.gauges(&catalogue::CLUSTER_MEMBERS),
        }
    }

    pub fn set_members(&self, alive: usize, failed: usize) {
        for (state, count) in [("alive", alive), ("failed", failed)] {
            set_count(&self.members.with_label_values(&[state]), count);
        }
    }
}
