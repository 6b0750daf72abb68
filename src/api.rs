//! The HTTP, gRPC and DNS listeners and everything they serve.
//!
//! Handlers read from the [`DaemonView`] and never probe themselves; a probe requested by a client runs
//! through [`OnDemand`], which the daemon provides. They change state only through the agent
//! (registrations with this daemon), the store (entries that others are responsible for) and the
//! daemon's own controls ([`ReloadHandle`], [`DaemonView::leave`]).
//!
//! [`serve::http`] and [`serve::grpc`] each run one listener until told to stop.

use std::{collections::BTreeMap, net::IpAddr, num::NonZeroU32, sync::Arc};

use arc_swap::ArcSwap;
use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::{
    agent::{Agent, register::Refused, upkeep::TagExpiry},
    cluster::{Cluster, shared::SharedChecks},
    judge::self_health::SelfHealth,
    model::clock::Timestamp,
    monitor::{checks::CheckTable, events},
    outbound::datacenters::Datacenters,
    runtime::{log::Streams, metrics},
    store::{Store, Tables, expiry::Renewer},
};

mod accept;
pub mod auth;
pub mod blackbox;
mod clients;
mod consul;
pub mod dns;
mod drain;
mod error;
pub mod exposition;
mod grpc;
mod gzip;
mod idempotency;
mod listen;
mod middleware;
pub mod native;
mod offload;
mod on_demand;
pub mod overload;
mod params;
mod reflection;
mod route;
mod router;
pub mod serve;
mod socket;
mod state;
#[cfg(test)]
mod tests;
pub mod tls;
mod traced;
mod web;

#[cfg(any(test, fuzzing))]
pub use self::consul::fuzz;

pub(crate) use listen::Listeners;
pub use listen::{Binding, Listen};
pub use on_demand::{OnDemand, PendingProbe};
pub use web::StatusPage;

pub use crate::compat::view::View;

#[doc(hidden)]
pub use self::{OnDemand as Asking, PendingProbe as Asked};

/// Limits on connections and requests.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Maximum number of open connections per listener; further ones wait to be accepted. A client
    /// address may not hold more of them than are still free, so a single one gets half. Default: a
    /// quarter of the open-files limit, at most 32,768.
    pub max_connections: Option<NonZeroU32>,
    /// Average number of reads and writes per second allowed per client, which is an identity of
    /// `auth` or else an address; excess requests are answered with 429.
    pub requests_per_second: NonZeroU32,
    /// Number of reads and writes a client may make in a burst before the average rate applies; at
    /// least a tenth of that rate.
    pub request_burst: NonZeroU32,
    /// Maximum number of concurrent blocking queries; further ones are answered with 429. Never more
    /// than three quarters of `max_connections`.
    pub max_waiters: NonZeroU32,
    /// Maximum number of concurrent blocking queries per client address; further ones are answered
    /// with 429. Never more than a quarter of `max_connections`.
    pub max_waiters_per_client: NonZeroU32,
    /// Limits of each client by kind of request.
    pub kinds: overload::Kinds,
    /// Limits that replace those of `kinds` for single identities, by the name of their token or
    /// certificate in `auth`.
    pub identities: BTreeMap<String, overload::Kinds>,
}

const fn nonzero(n: u32) -> NonZeroU32 {
    NonZeroU32::new(n).expect("written out above zero")
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_connections: None,
            requests_per_second: nonzero(10_000),
            request_burst: nonzero(20_000),
            max_waiters: nonzero(20_000),
            max_waiters_per_client: nonzero(4096),
            kinds: overload::Kinds::default(),
            identities: BTreeMap::new(),
        }
    }
}

impl Limits {
    /// Maximum number of open connections per listener.
    pub fn connections(&self) -> usize {
        const MOST: u64 = 32_768;
        let configured = self.max_connections.map(|n| u64::from(n.get()));
        let limit = configured.unwrap_or_else(|| {
            let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
            (files.unwrap_or(MOST) / 4).clamp(16, MOST)
        });
        usize::try_from(limit).unwrap_or(usize::MAX)
    }

    /// Maximum number of concurrent blocking queries, of all clients and of one: as configured, but
    /// at most three quarters and one quarter of the connections, so that others still get some.
    pub fn waiters(&self) -> (u32, u32) {
        let connections = self.connections();
        let part = |size: usize| u32::try_from(size.max(1)).unwrap_or(u32::MAX);
        let all = self.max_waiters.get().min(part(connections - connections.div_ceil(4)));
        (all, self.max_waiters_per_client.get().min(part(connections / 4)))
    }
}

/// The state the API serves: handles to data that other modules own.
#[derive(Debug, Clone)]
pub(crate) struct DaemonView {
    /// The name of this node in the Consul API.
    pub(crate) node_name: ArcStr,
    /// The address of this node in the Consul API; never an unspecified one such as `0.0.0.0`.
    pub(crate) node_address: IpAddr,
    /// Manages what is registered with this daemon.
    pub(crate) agent: Arc<Agent>,
    /// What this daemon has on its disk. Unless it is in a cluster, that is also the catalog, as
    /// published to consumers.
    pub(crate) store: Arc<Store>,
    /// Renews sessions.
    pub(crate) leases: Renewer,
    /// The known instances and their observed statuses.
    pub(crate) check_table: Arc<CheckTable>,
    /// Recent transitions.
    pub(crate) events: events::Log,
    /// Live streams of the daemon's own log.
    pub(crate) log: Streams,
    /// Metrics about the daemon itself.
    pub(crate) metrics: metrics::Daemon,
    /// How far the daemon trusts itself.
    pub(crate) self_health: SelfHealth,
    /// Runs single probes requested through the API.
    pub(crate) on_demand: OnDemand,
    /// Settings of `/metrics`.
    pub(crate) metrics_config: metrics::Config,
    /// Whether the daemon is ready.
    pub(crate) readiness: watch::Receiver<Readiness>,
    /// Cancelled to stop the daemon.
    pub(crate) leave: CancellationToken,
    /// Requests a configuration reload.
    pub(crate) reload: ReloadHandle,
    /// Who may do what.
    pub(crate) access: auth::Access,
    /// Traces requests, if traces are on.
    pub(crate) tracer: Option<crate::outbound::traces::Tracer>,
    /// When the daemon started.
    pub(crate) started: Timestamp,
    /// Unknown if the API is served by another program.
    pub(crate) listeners: Option<Listeners>,
    pub(crate) datacenters: Arc<Datacenters>,
    /// `None` if the daemon is alone.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) shared: Option<Arc<SharedChecks>>,
    pub(crate) tag_expiry: Arc<TagExpiry>,
}

impl DaemonView {
    /// What consumers see, with keys and sessions: a mirror of etcd in a cluster, otherwise
    /// [`DaemonView::store`].
    pub(crate) const fn catalog(&self) -> &Arc<Store> {
        &self.leases.store
    }

    /// Rejects a check that has just been put into the catalog if a cluster would have to probe it, but
    /// cannot.
    fn admit(&self, tables: &Tables, node: &str, check: &str) -> Result<(), Refused> {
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

/// The result of a reload, for people: what has changed, or what is wrong.
pub type ReloadReport = Result<String, String>;

/// Number of reload requests that may be queued; further ones wait. A single reload picks up the
/// newest configuration, so a short queue is enough.
const RELOAD_DEPTH: usize = 4;

/// Asks the daemon to reload its configuration.
#[derive(Debug, Clone)]
pub struct ReloadHandle {
    requests: mpsc::Sender<ReloadRequest>,
    /// The settings of the status page, as of the last reload.
    pub(crate) status_page: Arc<ArcSwap<StatusPage>>,
    /// The settings and modules of `/probe`, likewise.
    pub(crate) blackbox: Arc<ArcSwap<blackbox::Config>>,
}

/// The daemon's end of the reload channel.
#[derive(Debug)]
pub struct ReloadRequests {
    requests: mpsc::Receiver<ReloadRequest>,
}

/// A reload request, whose sender waits for the report.
#[derive(Debug)]
pub struct ReloadRequest {
    answer: oneshot::Sender<ReloadReport>,
}

/// Creates the reload channel.
pub fn reload_channel() -> (ReloadHandle, ReloadRequests) {
    let (sender, receiver) = mpsc::channel(RELOAD_DEPTH);
    (
        ReloadHandle { requests: sender, status_page: Arc::default(), blackbox: Arc::default() },
        ReloadRequests { requests: receiver },
    )
}

impl ReloadHandle {
    /// Requests a reload and waits for its result.
    pub async fn reload(&self) -> ReloadReport {
        let gone = || "the daemon is stopping".to_owned();
        let (answer, report) = oneshot::channel();
        self.requests.send(ReloadRequest { answer }).await.map_err(|_| gone())?;
        report.await.unwrap_or_else(|_| Err(gone()))
    }
}

impl ReloadRequests {
    /// Waits for the next request; `None` once all handles are gone.
    pub async fn next(&mut self) -> Option<ReloadRequest> {
        self.requests.recv().await
    }
}

impl ReloadRequest {
    /// Sends the report to the requester, who may have stopped waiting.
    pub fn answer(self, report: ReloadReport) {
        drop(self.answer.send(report));
    }
}
