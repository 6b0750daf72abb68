//! Checks that belong to no daemon: those of external nodes in the catalog, and of configured services
//! that are marked as shared.
//!
//! Their instances are divided into [`slots`]. The [`owner`] of a slot has its checks in its check
//! table like any others, and writes their transitions to the catalog, fenced by its claim. Before one
//! turns critical it calls for votes, which a [`voter`] in other daemons gives. Claims, calls and votes
//! are keys in etcd: [`board`] reads them, [`announcer`] writes the last two.

use std::{
    collections::BTreeSet,
    io,
    sync::{Arc, Mutex, PoisonError},
};

use arcstr::ArcStr;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod announcer;
mod board;
mod owner;
mod slots;
mod subject;
mod view;
mod voter;

pub(crate) use self::view::Ownership;
use self::{
    announcer::Announcer,
    board::{Board, Keys},
    owner::Owner,
    subject::Configured,
    voter::Voter,
};
use super::Cluster;
use crate::{
    agent::Agent,
    model::{CheckKey, ServiceName, pattern},
    monitor::checks::{DirtySet, Registration},
    probe::Prober,
    runtime::{metrics, tasks::Tasks},
};

/// What the tasks of shared probing, and those who show it, have in common.
#[derive(Debug)]
pub(crate) struct Shared {
    cluster: Cluster,
    /// This daemon's.
    name: ArcStr,
    keys: Keys,
    board: watch::Sender<Board>,
    announcer: Announcer,
    /// `None` until the configuration has been applied.
    configured: watch::Sender<Option<Arc<Configured>>>,
    /// Checks with new results.
    dirty: DirtySet,
    /// Services whose alerts may have changed without an event.
    changed: Mutex<BTreeSet<ServiceName>>,
    metrics: metrics::shared::Shared,
}

/// Has a member take part in shared probing until `stop`. Call it before the first configuration.
pub(crate) fn start(
    agent: &Arc<Agent>,
    prober: impl Prober,
    tasks: &mut Tasks,
    stop: &CancellationToken,
) -> io::Result<()> {
    let Some(cluster) = agent.cluster() else { return Ok(()) };
    let shared = Arc::new(Shared {
        name: cluster.members.name().clone(),
        keys: Keys(format!("{}shared/", cluster.config.prefix())),
        board: watch::Sender::default(),
        announcer: Announcer::default(),
        configured: watch::Sender::default(),
        dirty: DirtySet::default(),
        changed: Mutex::default(),
        metrics: metrics::shared::Shared::register(&agent.metrics),
        cluster: cluster.clone(),
    });
    agent.publisher.shared.get_or_init(|| Arc::clone(&shared));
    let self_health = agent.publisher.holds.self_health().clone();
    let (voter, end) =
        (Voter::new(Arc::clone(agent), Arc::clone(&shared), self_health), stop.clone());
    // With a thread of its own, so that no load of the API makes its probes time out.
    tasks.spawn_thread("voter", move || async move {
        end.run_until_cancelled(Box::pin(voter.run(prober))).await;
    })?;
    let (owner, end) = (Owner::new(Arc::clone(agent), Arc::clone(&shared)), stop.clone());
    tasks.spawn("shared checks", async move {
        end.run_until_cancelled(Box::pin(owner.run())).await;
    });
    let end = stop.clone();
    tasks.spawn("claims and votes", async move {
        let both = async { tokio::join!(shared.follow(), shared.announcer.run(&shared.cluster)) };
        end.run_until_cancelled(Box::pin(both)).await;
    });
    Ok(())
}

impl Shared {
    /// Never returns.
    async fn follow(&self) {
        let mut follow = self.cluster.client.follow(self.keys.0.as_str());
        loop {
            let update = follow.next().await;
            self.board.send_if_modified(|board| board.apply(&self.keys, &update));
        }
    }

    fn configured(&self) -> Arc<Configured> {
        self.configured.borrow().clone().unwrap_or_default()
    }

    /// Takes the shared instances out of those of a configuration.
    pub(in crate::agent) fn configure(&self, registrations: &mut Vec<Registration>) {
        let names = &self.cluster.config.shared_services;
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
        self.configured.send_replace(Some(Arc::new(Configured::new(shared.collect()))));
    }

    /// Tells of checks with new results, shared or not.
    pub(in crate::agent) fn notice(&self, keys: &[CheckKey]) {
        for key in keys.iter().filter(|key| key.instance.as_str().contains('/')) {
            self.dirty.changed(key);
        }
    }

    /// Has the alerts of a service looked at.
    fn touch(&self, service: &str) {
        const MAX_SERVICES: usize = 100_000;
        let mut changed = self.changed.lock().unwrap_or_else(PoisonError::into_inner);
        // Without direct alerts nobody takes them; with them, every resend looks at all services.
        if changed.len() < MAX_SERVICES {
            changed.extend(service.parse::<ServiceName>());
        }
    }
}

impl Agent {
    /// Shared probing; `None` if the daemon is alone.
    pub(crate) fn shared(&self) -> Option<&Shared> {
        self.publisher.shared.get().map(|shared| &**shared)
    }
}
