//! What any daemon can tell about shared checks, whoever owns them.

use std::{collections::BTreeSet, mem, sync::Arc};

use arcstr::ArcStr;

use rollcall_agent::{publish::holds::status, register::Refused, rows};
use rollcall_judge::quorum::Vote;
use rollcall_model::{ServiceName, Status};
use rollcall_monitor::{
    checks::{self, Registration},
    cluster::{ClusterChecks, SharedCheck},
    posts::Posts,
};
use rollcall_store::{CheckRef, Checked, Tables, row::Check};

use super::{
    SharedChecks,
    subject::{self, Definitions, Subject},
};

/// Who probes a shared check, and what they say.
#[derive(Debug, Clone, Default)]
pub struct Ownership {
    /// `None` if nobody has the claim to its slot.
    pub owner: Option<ArcStr>,
    /// Empty unless the owner sees it fail. The owner's is the first.
    pub votes: Vec<CastVote>,
    /// How many critical votes make it critical.
    pub agree: usize,
    /// Whether all this is as it was before etcd became unreachable.
    pub is_stale: bool,
}

#[derive(Debug, Clone)]
pub struct CastVote {
    pub daemon: ArcStr,
    pub zone: ArcStr,
    pub vote: Vote,
    pub reason: ArcStr,
}

impl SharedChecks {
    /// The shared instance with this id and its checks, wherever they are probed.
    pub fn registration(&self, id: &str) -> Option<Registration> {
        let (configured, tables) = (self.configured(), self.catalog.read());
        let admission = &self.context.admission;
        let definitions = Definitions { admission, tables: &tables, configured: &configured };
        definitions.registration(&Subject::find(&tables, id)?).0
    }

    /// Rejects a check that has just been put into the catalog if the cluster would have to probe it,
    /// but cannot or must not.
    pub fn admit(&self, tables: &Tables, node: &str, id: &str) -> Result<(), Refused> {
        let is_shared = tables.node(node).is_some_and(|node| subject::is_external(node));
        let Some(row) = is_shared.then(|| tables.check_ref(node, id)).flatten() else {
            return Ok(());
        };
        let invalid = |why: &str| Err(Refused::Invalid(format!("Invalid check: {why}")));
        if row.definition().contains("\"ScriptArgs\":") {
            return invalid("checks of external nodes never run commands");
        }
        if !subject::has_probe(row) {
            return Ok(());
        }
        if Subject::new(node, row.service()).is_none() {
            return invalid(
                "the node's name and the service id are too long, or have control characters",
            );
        }
        self.context.admission.external_check(row).map(drop)
    }

    /// The id under which an instance is shared, if it is; `instance` is empty for a node.
    pub fn id(tables: &Tables, node: &str, instance: &str) -> Option<ArcStr> {
        Subject::new(node, instance).filter(|it| it.is_in(tables)).map(|it| it.id.shared())
    }

    /// The reason of the maintenance of the shared instance with this id.
    pub fn maintenance(&self, instance: &str) -> Option<ArcStr> {
        let tables = self.catalog.read();
        Subject::find(&tables, instance)?.maintenance(&tables)
    }

    /// The row of a check of the shared instance with this id, and the status that the daemons agree on.
    pub fn row(&self, instance: &str, check: &str) -> Option<(Check, Status)> {
        let tables = self.catalog.read();
        let row = Subject::find(&tables, instance)?.row(&tables, check)?;
        let agreed = status(subject::agreed(row));
        Some((Check { judged: agreed != Status::Unknown, ..row.unpack() }, agreed))
    }

    /// The same for a check of the check table; `None` if it is not shared.
    pub fn row_of(&self, check: &checks::Check) -> Option<(Check, Status)> {
        check.slot.is_shared().then(|| self.row(check.instance.as_str(), &check.public_id()))?
    }

    /// `None` if the row is not that of a shared check.
    pub fn ownership(&self, row: &Check) -> Option<Ownership> {
        let subject = Subject::new(&row.node, &row.service)?;
        {
            let tables = self.catalog.read();
            subject
                .row(&tables, &row.id)
                .filter(|row| subject::has_probe(*row) && subject.is_in(&tables))?;
        }
        let board = self.board.borrow();
        let entry = board.slot(subject.slot);
        let owner = entry.claim.as_ref().map(|claim| claim.daemon.clone());
        let cast = |daemon: &ArcStr, vote, reason| CastVote {
            daemon: daemon.clone(),
            zone: board.zone(daemon),
            vote,
            reason,
        };
        let mut votes = Vec::new();
        if let Some((owner, calls)) =
            owner.as_ref().and_then(|owner| entry.calls.get_key_value(owner))
            && let Some(call) =
                calls.checks.iter().find(|call| call.check == row.id && call.node == subject.node())
        {
            votes.push(cast(owner, call.vote, call.reason.clone()));
            votes.extend(calls.voters.iter().map(|voter| {
                let ballot = entry.ballot(voter, call.round).cloned().unwrap_or_default();
                cast(voter, ballot.vote, ballot.reason)
            }));
        }
        let voting = votes.iter().filter(|cast| cast.vote != Vote::Abstain).count();
        let agree = usize::from(self.context.config.quorum.agree).min(voting);
        Some(Ownership { owner, votes, agree, is_stale: !board.is_current })
    }
}

impl ClusterChecks for SharedChecks {
    fn of_service(&self, service: &ServiceName) -> Vec<SharedCheck> {
        let tables = &*self.catalog.read();
        let shown = |row| shared_check(tables, row);
        if service.as_str() == rows::NODE_INSTANCE {
            let rows = tables.nodes().flat_map(|node| tables.node_checks(&node.name));
            return rows.filter_map(shown).collect();
        }
        let instances = tables.checked_service(service.as_str());
        let instances = instances.filter(|instance| instance.row.name == service.as_str());
        instances.flat_map(Checked::checks).filter_map(shown).collect()
    }

    fn runs_elsewhere(&self, service: &ServiceName) -> bool {
        self.catalog.read().service(service.as_str()).any(|row| {
            row.name == service.as_str() && row.origin.is_local() && row.node != self.context.name
        })
    }

    fn is_stale(&self) -> bool {
        self.catalog.is_stale() || self.is_etcd_full()
    }

    fn index(&self) -> u64 {
        self.catalog.read().index()
    }

    fn take_changed(&self) -> BTreeSet<ServiceName> {
        mem::take(&mut *self.changed.lock())
    }

    fn posts(&self) -> Arc<Posts> {
        Arc::clone(&self.posts)
    }
}

fn shared_check(tables: &Tables, row: CheckRef<'_>) -> Option<SharedCheck> {
    tables
        .node(&row.node)
        .filter(|node| subject::is_shared_node(node) && subject::has_probe(row))?;
    let subject = Subject::new(&row.node, row.service())?;
    let is_out = subject.maintenance(tables).is_some();
    Some(SharedCheck {
        instance: subject.id,
        check: row.run.clone().try_into().ok(),
        status: if is_out { Status::Maintenance } else { subject::observed(tables, row) },
        since: row.since(),
    })
}
