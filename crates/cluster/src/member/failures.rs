//! Turns the node of a failed daemon critical, which ends its sessions, and removes it in the end.
//!
//! Every daemon does this, each a little later than the one before it. Each write holds only if the
//! failed daemon has not come back.

use std::time::Duration;

use arcstr::ArcStr;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use rollcall_agent::{ALIVE, rows};
use rollcall_outbound::etcd::{compare, op};
use rollcall_store::{
    Key, Tables, WriteError,
    etcd::{Fence, Fenced},
    row::{Check, Health},
};

use super::{Member, Members, absences::Absences};
use crate::Cluster;

/// How often failed daemons are looked at if nothing changes.
const INTERVAL: Duration = Duration::from_millis(500);

/// How much later than the one before it a daemon acts, up to the fifth. The first waits too, in case
/// its own lease is about to go with the others'.
const STAGGER: Duration = Duration::from_millis(200);

/// Consul's output for a failed node.
const FAILED: &str = "Agent not live or unreachable";

#[derive(Debug, Clone, Copy)]
enum Action {
    Fail,
    Forget,
}

impl Cluster {
    /// Never returns.
    pub(crate) async fn detect_failures(&self) {
        let (mut changes, mut absences) = (self.members.watch(), Absences::load(&self.local));
        loop {
            drop(timeout(INTERVAL, changes.changed()).await);
            let members = changes.borrow_and_update().clone();
            self.count_absences(&members, &mut absences);
            absences.save_if_due(&self.local).await;
            if !members.failed.iter().any(|member| self.due(member, &absences).is_some()) {
                continue;
            }
            let before =
                members.alive.iter().take_while(|other| other.name != *self.members.name());
            sleep(STAGGER + before.take(4).map(|_| STAGGER).sum::<Duration>()).await;
            if self.catalog.catch_up().await.is_err() {
                continue;
            }
            for member in &members.failed {
                let result = match self.due(member, &absences) {
                    Some(Action::Fail) => self.fail(&member.name).await,
                    Some(Action::Forget) => self.forget(&member.name).await.map(drop),
                    None => Ok(()),
                };
                if let Err(error) = result {
                    debug!(
                        error = error.cause(),
                        member = &*member.name,
                        "Cannot update a failed member"
                    );
                }
            }
        }
    }

    fn count_absences(&self, members: &Members, absences: &mut Absences) {
        if self.catalog.is_stale() || members.revision == 0 {
            return absences.pause();
        }
        let tables = self.catalog.read();
        let marked = |member: &Member| Some((member.name.clone(), mark(&tables, &member.name)?));
        absences.look(Instant::now(), members.failed.iter().filter_map(marked));
    }

    /// What is to be done about a member without a lease. After an outage of etcd, living daemons
    /// have none either: nothing is done until they have had time to come back.
    fn due(&self, member: &Member, absences: &Absences) -> Option<Action> {
        if self.catalog.is_stale() || !(member.has_left || self.members.is_steady()) {
            return None;
        }
        let tables = self.catalog.read();
        if member.has_left || tables.node(&member.name).is_none() {
            return Some(Action::Forget);
        }
        let Some(mark) = mark(&tables, &member.name) else { return Some(Action::Fail) };
        let is_over = absences.seen_for(&member.name, mark) >= self.config.forget_after.get();
        is_over.then_some(Action::Forget)
    }

    fn while_absent(&self, name: &str) -> Fence {
        let absent = compare::create_revision(self.members.alive_key(name), 0);
        Fence { compares: vec![absent], ops: Vec::new() }
    }

    async fn fail(&self, name: &ArcStr) -> Result<(), WriteError> {
        let fence = self.while_absent(name);
        let written = self.catalog.transact_fenced(&fence, |tx| {
            let is_marked = tx.check(name, ALIVE).is_some_and(|it| it.status == Health::Critical);
            let failed = Check {
                status: Health::Critical,
                output: FAILED.into(),
                ..rows::alive(name, tx.now())
            };
            Ok::<_, WriteError>(!is_marked && tx.node(name).is_some() && tx.put(failed))
        });
        if let Fenced::Held { value: true, .. } = written.await? {
            warn!(member = &**name, "Member has failed; its node is critical");
        }
        Ok(())
    }

    /// Removes a node and its member, unless a living daemon has its name. Returns whether it did.
    pub async fn forget(&self, name: &ArcStr) -> Result<bool, WriteError> {
        let mut fence = self.while_absent(name);
        if let Fenced::Lost = self.catalog.delete_in_steps(Key::Node(name.clone()), &fence).await? {
            return Ok(false);
        }
        fence.ops.push(op::delete(self.members.known_key(name)));
        let written = self.catalog.transact_fenced(&fence, |_| Ok::<_, WriteError>(())).await?;
        let is_done = matches!(written, Fenced::Held { .. });
        if is_done {
            info!(node = &**name, "Node removed from the cluster");
        }
        Ok(is_done)
    }
}

/// The time at which a node was marked as failed, by the clock of whoever did so.
fn mark(tables: &Tables, node: &str) -> Option<i64> {
    let alive = tables.check(node, ALIVE)?;
    (alive.status == Health::Critical).then_some(alive.since)
}
