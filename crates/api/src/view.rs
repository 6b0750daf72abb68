//! What the API sees of the daemon.

use std::{net::IpAddr, sync::Arc};

use arcstr::ArcStr;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use rollcall_agent::{
    Agent,
    jobs::Jobs,
    register::Refused,
    upkeep::{TagExpiry, maintenance::Planner},
};
use rollcall_cluster::{Cluster, shared::SharedChecks};
use rollcall_judge::self_health::SelfHealth;
use rollcall_model::clock::Timestamp;
use rollcall_monitor::{
    blind_spots::{self, Statement},
    checks::CheckTable,
    events,
    hub::{self, Hub},
    incidents::Incidents,
    notices::Symptom,
    services::Services,
};
use rollcall_outbound::datacenters::Datacenters;
use rollcall_runtime::{log::Streams, metrics};
use rollcall_store::{Store, Tables, expiry::Renewer};

use super::{auth::Access, listen::Listeners, on_demand::OnDemand, reload::ReloadHandle};

/// The state the API serves: handles to data that other modules own.
#[derive(Debug, Clone)]
pub struct DaemonView {
    /// The name of this node in the Consul API.
    pub node_name: ArcStr,
    /// The address of this node in the Consul API; never an unspecified one such as `0.0.0.0`.
    pub node_address: IpAddr,
    /// Manages what is registered with this daemon.
    pub agent: Arc<Agent>,
    /// What this daemon has on its disk. Unless it is in a cluster, that is also the catalog, as
    /// published to consumers.
    pub store: Arc<Store>,
    /// Renews sessions.
    pub leases: Renewer,
    /// The known instances and their observed statuses.
    pub check_table: Arc<CheckTable>,
    /// Recent transitions.
    pub events: events::Log,
    pub incidents: Incidents,
    pub services: Arc<Services>,
    /// Live streams of the daemon's own log.
    pub log: Streams,
    /// Metrics about the daemon itself.
    pub metrics: metrics::Daemon,
    /// How far the daemon trusts itself.
    pub self_health: SelfHealth,
    /// Runs single probes requested through the API.
    pub on_demand: OnDemand,
    /// Settings of `/metrics`.
    pub metrics_config: metrics::Settings,
    /// Whether the daemon is ready.
    pub readiness: watch::Receiver<Readiness>,
    /// Cancelled to stop the daemon.
    pub leave: CancellationToken,
    /// Requests a configuration reload.
    pub reload: ReloadHandle,
    /// Who may do what.
    pub access: Access,
    /// Traces requests, if traces are on.
    pub tracer: Option<rollcall_outbound::traces::Tracer>,
    /// When the daemon started.
    pub started: Timestamp,
    /// Unknown if the API is served by another program.
    pub listeners: Option<Listeners>,
    pub datacenters: Arc<Datacenters>,
    /// `None` if the daemon is alone.
    pub cluster: Option<Cluster>,
    pub shared: Option<Arc<SharedChecks>>,
    /// Present if the daemon is a Kubernetes hub.
    pub hub: Option<hub::Handle>,
    pub tag_expiry: Arc<TagExpiry>,
    pub maintenance: Arc<Planner>,
    pub jobs: Arc<Jobs>,
}

impl DaemonView {
    /// The present verdicts on workloads and nodes, if the daemon is a hub.
    pub(crate) fn hub(&self) -> Option<Arc<Hub>> {
        self.hub.as_ref().map(hub::Handle::present)
    }

    /// Whether the daemon knows all instances of its services, so that its verdicts are about the whole.
    pub(crate) fn sees_all(&self) -> bool {
        !self.incidents.is_partial && !self.services.is_partial()
    }

    /// What is to be said of the blind spots of the daemon and, at a hub, of its agents.
    pub(crate) fn blind_spots(&self) -> Vec<Statement> {
        blind_spots::statements(&self.check_table, self.hub().and_then(|hub| hub.notices.clone()))
    }

    /// Why a service that still serves has a ticket, unless a window mutes that or a page says more.
    pub(crate) fn symptom(&self, service: &str) -> Option<Symptom> {
        let symptom = self.check_table.warnings().get(service)?.clone();
        symptom.filter(|_| !self.incidents.withholds_warning(service))
    }

    /// What consumers see, with keys and sessions: a mirror of etcd in a cluster, otherwise
    /// [`DaemonView::store`].
    pub(crate) const fn catalog(&self) -> &Arc<Store> {
        &self.leases.store
    }

    /// Why clients should use another daemon of the cluster; `None` if this one serves them.
    pub(super) fn cluster_obstacle(&self) -> Option<String> {
        self.cluster.as_ref()?.obstacle()
    }

    /// Whether this daemon answers as Consul's leader: it has a current catalog, and may write to it.
    pub(super) fn is_leader(&self) -> bool {
        !self.catalog().is_stale() && self.cluster_obstacle().is_none()
    }

    /// Rejects a check that has just been put into the catalog if a cluster would have to probe it, but
    /// cannot.
    pub(super) fn admit(&self, tables: &Tables, node: &str, check: &str) -> Result<(), Refused> {
        self.shared.as_ref().map_or(Ok(()), |shared| shared.admit(tables, node, check))
    }
}

/// The stage of the daemon's life, as reported by `/-/ready`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Readiness {
    /// The state of the checks is not read yet. Until then only requests that read the registry are
    /// answered; others wait.
    Recalling,
    /// Not everything that was registered before is probed again. Until then requests that need all
    /// checks wait.
    Resuming,
    /// Some source has not delivered its first list of instances yet.
    #[default]
    Starting,
    /// Fully started.
    Ready,
    /// Shutting down; load balancers should stop sending traffic.
    Stopping,
}
