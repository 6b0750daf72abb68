//! The daemon's own registrations: kept in the store, probed by the scheduler.
//!
//! In Consul, agents tell servers what is registered with them. Here agent and server are one:
//! everything registered is a row of the daemon's own node. A registration is first written to the
//! store and probed once it is on disk; the results are written back to the rows, which all consumers
//! read.
//!
//! [`Agent`] registers, and starts and ends maintenance. Each other job has a type with its own state:
//! `Reconciler` turns rows into checks, `Publisher` results into rows, `Heartbeats` takes pushed
//! results, and `upkeep` has the periodic ones. Whoever probes some of the instances in the agent's
//! place joins as a `Delegate`.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::{num::NonZeroU32, sync::Arc};

use tokio::sync::mpsc;

mod admission;
mod alias;
mod compat;
mod delegate;
mod files;
mod history;
pub mod jobs;
mod local;
pub mod maintain;
mod notes;
pub mod output;
pub mod passive;
pub mod publish;
mod reconcile;
mod refused;
pub mod register;
pub mod rows;
mod sidecar;
mod start;
pub mod survey;
#[cfg(test)]
mod tests;
mod ttl_clock;
mod undo;
pub mod upkeep;
mod validate;
pub mod workloads;

use rollcall_judge::self_health::SelfHealth;
use rollcall_source::SourceId;

pub use self::{
    admission::Admission,
    delegate::Delegate,
    files::FileDefinitions,
    local::LocalNode,
    publish::holds::{Hold, Standing},
    reconcile::Reconciler,
    rows::NODE_INSTANCE,
};
use self::{
    history::History,
    passive::{Heartbeat, Heartbeats},
    publish::Publisher,
    ttl_clock::TtlClock,
    upkeep::StaleMarker,
};

/// The service under which Consul registers itself. Clients expect to find it.
pub const CONSUL: &str = "consul";

/// The port of Consul's servers. It is shown to clients, but nothing listens on it.
pub const SERVER_PORT: u16 = 8300;

/// The Consul version whose behaviour is implemented. Clients enable features depending on it.
pub const CONSUL_VERSION: &str = "1.21.5";

/// The check that reports the node as alive.
pub const ALIVE: &str = "serfHealth";

/// The check that puts the node into maintenance.
pub const NODE_MAINTENANCE: &str = "_node_maintenance";

/// The prefix of the ids of checks that put an instance into maintenance.
pub const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

/// Manages the daemon's own registrations, in the store and in the check table.
#[derive(Debug)]
#[non_exhaustive]
pub struct Agent {
    #[doc(hidden)]
    pub local: LocalNode,
    #[doc(hidden)]
    pub admission: Arc<Admission>,
    #[doc(hidden)]
    pub reconciler: Arc<Reconciler>,
    #[doc(hidden)]
    pub publisher: Arc<Publisher>,
    #[doc(hidden)]
    pub heartbeats: Heartbeats,
    #[doc(hidden)]
    pub ttl_clock: Arc<TtlClock>,
    #[doc(hidden)]
    pub history: Arc<History>,
    #[doc(hidden)]
    pub stale: Arc<StaleMarker>,
}

/// What an agent is told when it is created.
#[derive(Debug, Default)]
pub struct Setup {
    pub admission: Arc<Admission>,
    /// Limits what is published.
    pub self_health: SelfHealth,
    /// The sources whose instances the configuration leaves alone.
    pub sources: Vec<SourceId>,
    /// After how many intervals without a result a check is stale, if not after the default number.
    pub stale_after: Option<NonZeroU32>,
    pub delegate: Option<Arc<dyn Delegate>>,
}

impl Agent {
    /// Creates an agent, and the receiver of pushed results for [`passive::Engine`].
    #[doc(hidden)]
    pub fn of(local: LocalNode, setup: Setup) -> (Self, mpsc::Receiver<Heartbeat>) {
        let ttl_clock = Arc::new(TtlClock::new(Arc::clone(&local.store)));
        let reconciler = Arc::new(Reconciler::new(&local, &setup, &ttl_clock));
        let publisher = Arc::new(Publisher::new(&local, &setup, reconciler.is_configured()));
        let (heartbeats, receiver) = Heartbeats::new(&local, &reconciler, &publisher, &ttl_clock);
        let agent = Self {
            history: Arc::new(History::new(Arc::clone(&local.store), local.events.clone())),
            stale: Arc::new(StaleMarker::new(&local, setup.stale_after)),
            admission: setup.admission,
            local,
            reconciler,
            publisher,
            heartbeats,
            ttl_clock,
        };
        (agent, receiver)
    }

    /// The name of the daemon's own node.
    pub const fn node(&self) -> &arcstr::ArcStr {
        &self.local.node
    }

    /// Waits until everything that was observed so far outlives a kill of the daemon: statuses,
    /// outputs, consecutive results and transitions. Whoever shows them waits for this first, so
    /// that nothing that was seen is undone. After a second, it gives up.
    pub async fn flushed(&self) {
        let recent = self.local.check_table.recent();
        // A result that is just being recorded is in here, and so are the changes it leads to.
        let recorded = recent.recorded();
        tokio::join!(
            recent.flushed(recorded),
            self.local.check_table.dirty().published(),
            self.history.wait_for(self.local.events.last()),
        );
    }
}
