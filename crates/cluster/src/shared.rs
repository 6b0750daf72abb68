//! Checks that belong to no daemon: those of external nodes in the catalog, and of configured services
//! that are marked as shared.
//!
//! Their instances are divided into [`slots`]. The [`owner`] of a slot has its checks in its check
//! table like any others, and writes their transitions to the catalog, fenced by its claim. Before one
//! turns critical it calls for votes, which a [`voter`] in other daemons gives. Claims, calls and votes
//! are keys in etcd: [`board`] reads them, [`announcer`] writes the last two. The owner does no I/O;
//! [`driver`] does it on its behalf. An [`election`] uses keys of the same kind. Transitions stay in etcd as
//! [`unposted`] until the webhooks have got them.

use std::{collections::BTreeSet, io, path::PathBuf, sync::Arc};

use arcstr::ArcStr;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod announcer;
mod board;
mod driver;
mod election;
mod last_share;
pub mod maintenance;
mod owner;
mod population;
mod slots;
mod subject;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod unposted;
mod view;
mod voter;

use rollcall_agent::{
    Admission, Agent, Delegate, FileDefinitions, LocalNode, Setup,
    publish::holds::{Holds, Scope},
    upkeep::maintenance::Planner,
};
use rollcall_judge::self_health::SelfHealth;
use rollcall_model::{CheckKey, ServiceName, pattern, sync::Mutex};
use rollcall_monitor::{
    checks::{Check, CheckTable, DirtySet, Registration},
    posts::Posts,
};
use rollcall_outbound::etcd;
use rollcall_probe::Prober;
use rollcall_runtime::{metrics::shared::SharedMetrics, tasks::Tasks};
use rollcall_store::{Store, row};

use self::{
    announcer::Announcer,
    board::{Board, Keys},
    driver::Driver,
    last_share::LastShare,
    subject::Configured,
    unposted::Unposted,
    voter::Voter,
};
pub use self::{population::Catalog, view::Ownership};
use super::{Cluster, Config, Connection};

/// What the owner and the voter work with.
#[derive(Debug)]
struct Context {
    /// This daemon's.
    name: ArcStr,
    config: Arc<Config>,
    keys: Keys,
    check_table: Arc<CheckTable>,
    admission: Arc<Admission>,
    holds: Holds,
    self_health: SelfHealth,
    metrics: SharedMetrics,
}

impl Context {
    fn new(config: &Arc<Config>, local: &LocalNode, agent: &Setup) -> Self {
        Self {
            name: local.node.clone(),
            config: Arc::clone(config),
            keys: Keys(format!("{}shared/", config.prefix())),
            check_table: Arc::clone(&local.check_table),
            admission: Arc::clone(&agent.admission),
            holds: Holds::new(Scope::Catalog, local, agent.self_health.clone()),
            self_health: agent.self_health.clone(),
            metrics: SharedMetrics::register(&local.metrics),
        }
    }
}

/// What the tasks of shared probing, and those who show it, have in common.
#[derive(Debug)]
pub struct SharedChecks {
    context: Arc<Context>,
    client: etcd::Client,
    catalog: Arc<Store>,
    board: watch::Sender<Board>,
    announcer: Announcer,
    campaigns: election::Campaigns,
    configured: watch::Sender<Arc<Configured>>,
    /// Checks with new results.
    dirty: DirtySet,
    /// Services whose alerts may have changed without an event.
    changed: Mutex<BTreeSet<ServiceName>>,
    posts: Arc<Posts>,
}

impl SharedChecks {
    /// For the agent that is about to be created with this setup, and with the result as its delegate.
    pub fn new(connection: &Connection, local: &LocalNode, agent: &Setup) -> Self {
        Self {
            context: Arc::new(Context::new(&connection.config, local, agent)),
            client: connection.client.clone(),
            catalog: Arc::clone(&connection.catalog),
            board: watch::Sender::default(),
            announcer: Announcer::default(),
            campaigns: election::Campaigns::default(),
            configured: watch::Sender::default(),
            dirty: DirtySet::default(),
            changed: Mutex::default(),
            posts: Arc::default(),
        }
    }

    /// Has a member take part in shared probing until `stop`. Its share is kept in `share_file`.
    pub fn start(
        self: &Arc<Self>,
        (cluster, agent, planner, share_file): (&Cluster, &Agent, Arc<Planner>, PathBuf),
        prober: impl Prober,
        tasks: &mut Tasks,
        stop: &CancellationToken,
    ) -> io::Result<()> {
        let (voter, end) = (Voter::new(Arc::clone(self)), stop.clone());
        // With a thread of its own, so that no load of the API makes its probes time out.
        tasks.spawn_thread("voter", move || async move {
            end.run_until_cancelled(Box::pin(voter.run(prober))).await;
        })?;
        let (members, local) = (cluster.members.clone(), agent.local.clone());
        let (unposted, keeping) =
            Unposted::new(Arc::clone(self), members.clone(), local.events.clone());
        tasks.spawn_until(stop, "unposted transitions", keeping);
        let driver = Driver::new(Arc::clone(self), members, local, planner, unposted);
        let file = LastShare { path: share_file, prefix: cluster.config.prefix() };
        tasks.spawn_until(stop, "shared checks", driver.run(Arc::clone(&agent.reconciler), file));
        tasks.spawn_until(stop, "claims and votes", Arc::clone(self).keep_board(cluster.clone()));
        Ok(())
    }

    /// Reads the board, and writes this daemon's keys on it. Never returns.
    async fn keep_board(self: Arc<Self>, cluster: Cluster) {
        let elections = self.run_elections(&cluster.members);
        tokio::join!(self.follow(), self.announcer.run(&cluster), elections);
    }

    /// Whether etcd refuses writes for lack of space.
    fn is_etcd_full(&self) -> bool {
        *self.client.is_full().borrow()
    }

    /// Whether a write whose answer was lost has put this value. Waits until etcd and the mirror can tell.
    async fn has_value(&self, key: &str, value: &[u8]) -> bool {
        loop {
            if let Ok((found, _)) = self.client.get(key).await
                && self.catalog.catch_up().await.is_ok()
            {
                return found.is_some_and(|kv| kv.value == value);
            }
            sleep(owner::write::RETRY).await;
        }
    }

    /// Never returns.
    async fn follow(&self) {
        let mut follow = self.client.follow(self.context.keys.0.as_str());
        loop {
            let update = follow.next().await;
            self.board.send_if_modified(|board| board.apply(&self.context.keys, &update));
        }
    }

    fn configured(&self) -> Arc<Configured> {
        Arc::clone(&self.configured.borrow())
    }

    /// Has the alerts of a service looked at.
    fn touch(&self, service: &str) {
        const MAX_SERVICES: usize = 100_000;
        let mut changed = self.changed.lock();
        // Without direct alerts nobody takes them; with them, every resend looks at all services.
        if changed.len() < MAX_SERVICES {
            changed.extend(service.parse::<ServiceName>());
        }
    }
}

impl Delegate for SharedChecks {
    fn take(&self, registrations: &mut Vec<Registration>, files: Arc<FileDefinitions>) {
        let names = &self.context.config.shared_services;
        let shared = registrations.extract_if(.., |Registration { instance, checks }| {
            if !pattern::any_matches(names, instance.service.as_str()) {
                return false;
            }
            let can_be = checks.iter().all(|check| check.definition.probe.pushed().is_none())
                && subject::Subject::new(subject::NODE, instance.id.as_str()).is_some();
            if !can_be {
                warn!(instance = %instance.id, "Instance not shared: it has a TTL or alias check, or too long an id");
            }
            can_be
        });
        self.configured.send_replace(Arc::new(Configured::new(shared.collect(), files)));
    }

    fn notice(&self, key: &CheckKey) {
        self.dirty.changed(key);
    }

    fn published(&self, check: &Check) -> Option<row::Check> {
        Some(self.row_of(check)?.0)
    }

    fn holds(&self) -> &Holds {
        &self.context.holds
    }
}
