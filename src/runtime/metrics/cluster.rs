//! Metrics of a daemon's membership in a cluster.

use prometheus::{IntCounter, IntGauge, IntGaugeVec};

use super::{
    Daemon, catalogue,
    daemon::{add, opts},
};

/// Clones share the same values.
#[derive(Debug, Clone)]
pub(crate) struct Cluster {
    pub(crate) joined: IntGauge,
    pub(crate) joins: IntCounter,
    pub(crate) stale: IntGauge,
    pub(crate) etcd_full: IntGauge,
    pub(crate) pending: IntGauge,
    pub(crate) sync_errors: IntCounter,
    members: IntGaugeVec,
}

impl Cluster {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub(crate) fn register(daemon: &Daemon) -> Self {
        Self::try_register(daemon).expect("the catalogue's names are valid and unique")
    }

    fn try_register(daemon: &Daemon) -> prometheus::Result<Self> {
        let registry = &daemon.registry;
        let gauge = |family| add(registry, IntGauge::with_opts(opts(family)));
        let counter = |family| add(registry, IntCounter::with_opts(opts(family)));
        let members = &catalogue::CLUSTER_MEMBERS;
        Ok(Self {
            joined: gauge(&catalogue::CLUSTER_JOINED)?,
            joins: counter(&catalogue::CLUSTER_JOINS)?,
            stale: gauge(&catalogue::CLUSTER_CATALOG_STALE)?,
            etcd_full: gauge(&catalogue::CLUSTER_ETCD_FULL)?,
            pending: gauge(&catalogue::CLUSTER_SYNC_PENDING)?,
            sync_errors: counter(&catalogue::CLUSTER_SYNC_ERRORS)?,
            members: add(registry, IntGaugeVec::new(opts(members), members.labels))?,
        })
    }

    pub(crate) fn set_members(&self, alive: usize, failed: usize) {
        for (state, count) in [("alive", alive), ("failed", failed)] {
            self.members.with_label_values(&[state]).set(count.try_into().unwrap_or(i64::MAX));
        }
    }
}
