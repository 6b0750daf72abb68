//! The API for a program that puts the parts together itself.

use std::{net::IpAddr, sync::Arc};

use arcstr::ArcStr;
use tokio::{net::TcpListener, sync::watch};
use tokio_util::sync::CancellationToken;

use rollcall_agent::{
    Agent,
    jobs::Jobs,
    upkeep::{TagExpiry, maintenance::Planner, tag_expiry},
};
use rollcall_judge::self_health::SelfHealth;
use rollcall_model::clock::Timestamp;
use rollcall_monitor::{checks::CheckTable, events, incidents::Incidents};
use rollcall_runtime::{log::Streams, metrics};
use rollcall_store::{Store, expiry::Renewer};

use crate::{
    DaemonView, Limits, OnDemand, Readiness, ReloadHandle, auth,
    router::router,
    serve::{Listener, grpc_on, http_on},
};

/// The state the API serves: handles to data that other modules own.
#[derive(Debug, Clone)]
pub struct View {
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
    pub registry: Arc<CheckTable>,
    /// Recent transitions.
    pub events: events::Log,
    /// Live streams of the daemon's own log.
    pub log: Streams,
    /// Metrics about the daemon itself.
    pub metrics: metrics::Daemon,
    /// How far the daemon trusts itself.
    pub doubt: SelfHealth,
    /// Runs single probes requested through the API.
    pub asking: OnDemand,
    /// Settings of `/metrics`.
    pub metrics_config: metrics::Config,
    /// Whether the daemon is ready.
    pub readiness: watch::Receiver<Readiness>,
    /// Cancelled to stop the daemon.
    pub leave: CancellationToken,
    /// Requests a configuration reload.
    pub reload: ReloadHandle,
    /// Who may do what.
    pub access: auth::Access,
    /// Traces requests, if traces are on.
    pub tracer: Option<rollcall_outbound::traces::Tracer>,
    /// When the daemon started.
    pub started: Timestamp,
}

impl From<View> for DaemonView {
    fn from(view: View) -> Self {
        Self {
            tag_expiry: Arc::new(TagExpiry::new(&view.agent, tag_expiry::Config::default())),
            maintenance: Arc::new(Planner::new(&view.agent, Vec::new(), false)),
            jobs: Arc::new(Jobs::new(&view.agent, &[])),
            node_name: view.node_name,
            node_address: view.node_address,
            agent: view.agent,
            store: view.store,
            leases: view.leases,
            check_table: view.registry,
            events: view.events,
            log: view.log,
            metrics: view.metrics,
            self_health: view.doubt,
            on_demand: view.asking,
            metrics_config: view.metrics_config.into(),
            readiness: view.readiness,
            leave: view.leave,
            reload: view.reload,
            access: view.access,
            tracer: view.tracer,
            started: view.started,
            incidents: Incidents::default(),
            services: Arc::default(),
            listeners: None,
            datacenters: Arc::default(),
            cluster: None,
            shared: None,
            hub: None,
        }
    }
}

/// Serves the HTTP API and `/metrics` until `stop`, and then until the last request is answered.
pub async fn http(listener: TcpListener, view: View, limits: Limits, stop: CancellationToken) {
    let view = DaemonView::from(view);
    // The API takes maintenance with a duration, and no daemon is there to end it.
    let ending = Arc::clone(&view.maintenance).run();
    tokio::select! {
        () = http_on(Listener { socket: listener, tls: None }, router, view, limits, stop) => {}
        () = ending => {}
    }
}

/// Serves the gRPC services until `stop`, and then until the last call has ended.
pub async fn grpc(listener: TcpListener, view: View, limits: Limits, stop: CancellationToken) {
    grpc_on(Listener { socket: listener, tls: None }, view.into(), &limits, stop).await;
}
