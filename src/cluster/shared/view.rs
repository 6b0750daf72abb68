//! What any daemon can tell about shared checks, whoever owns them.

use std::{collections::BTreeSet, mem, sync::Arc, time::Duration};

use arcstr::ArcStr;

use super::{
    SharedChecks,
    subject::{self, Definitions, Subject},
};
use crate::{
    agent::{NODE_MAINTENANCE, publish::holds::status, register::Refused, rows},
    judge::quorum::Vote,
    model::clock::Timestamp,
    model::{ServiceName, Status},
    monitor::{
        checks::{self, Part, Registration},
        cluster::{ClusterChecks, SharedCheck},
        posts::Posts,
    },
    store::{CheckRef, Tables, row::Check},
};

/// For so long a failed daemon may only be restarting, and Alertmanager still has its page.
const RESTART: Duration = Duration::from_secs(120);

/// Who probes a shared check, and what they say.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ownership {
    /// `None` if nobody has the claim to its slot.
    pub(crate) owner: Option<ArcStr>,
    /// Empty unless the owner sees it fail. The owner's is the first.
    pub(crate) votes: Vec<CastVote>,
    /// How many critical votes make it critical.
    pub(crate) agree: usize,
    /// Whether all this is as it was before etcd became unreachable.
    pub(crate) is_stale: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct CastVote {
    pub(crate) daemon: ArcStr,
    pub(crate) zone: ArcStr,
    pub(crate) vote: Vote,
    pub(crate) reason: ArcStr,
}

impl SharedChecks {
    /// The shared instance with this id and its checks, wherever they are probed.
    pub(crate) fn registration(&self, id: &str) -> Option<Registration> {
        let (configured, tables) = (self.configured(), self.catalog.read());
        let admission = &self.context.admission;
        let definitions = Definitions { admission, tables: &tables, configured: &configured };
        definitions.registration(&Subject::find(&tables, id)?).0
    }

    /// Rejects a check that has just been put into the catalog if the cluster would have to probe it,
    /// but cannot or must not.
    pub(crate) fn admit(&self, tables: &Tables, node: &str, id: &str) -> Result<(), Refused> {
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
    pub(crate) fn id(tables: &Tables, node: &str, instance: &str) -> Option<ArcStr> {
        Subject::new(node, instance).filter(|it| it.is_in(tables)).map(|it| it.id.shared())
    }

    /// The reason of the maintenance of the shared instance with this id.
    pub(crate) fn maintenance(&self, instance: &str) -> Option<ArcStr> {
        let tables = self.catalog.read();
        Subject::find(&tables, instance)?.maintenance(&tables)
    }

    /// The row of a check of the shared instance with this id, and the status that the daemons agree on.
    pub(crate) fn row(&self, instance: &str, check: &str) -> Option<(Check, Status)> {
        let tables = self.catalog.read();
        let row = Subject::find(&tables, instance)?.row(&tables, check)?;
        let agreed = status(subject::agreed(row));
        Some((Check { judged: agreed != Status::Unknown, ..row.unpack() }, agreed))
    }

    /// The same for a check of the check table; `None` if it is not shared.
    pub(crate) fn row_of(&self, check: &checks::Check) -> Option<(Check, Status)> {
        check.slot.is_shared().then(|| self.row(check.instance.as_str(), &check.public_id()))?
    }

    /// `None` if the row is not that of a shared check.
    pub(crate) fn ownership(&self, row: &Check) -> Option<Ownership> {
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
        checks_of_service(&self.catalog.read(), &self.context.name, service)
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

/// [`ClusterChecks::of_service`] at the daemon with this name.
pub(super) fn checks_of_service(
    tables: &Tables,
    daemon: &str,
    service: &ServiceName,
) -> Vec<SharedCheck> {
    let shown = |row: CheckRef<'_>| {
        tables
            .node(&row.node)
            .filter(|node| subject::is_shared_node(node) && subject::has_probe(row))?;
        let subject = Subject::new(&row.node, row.service())?;
        let is_out = subject.maintenance(tables).is_some();
        let instance = tables.instance(&row.node, row.service());
        Some(SharedCheck {
            whole: instance.and_then(|it| Part::whole_of(&subject.id, &it.meta)),
            instance: subject.id,
            check: row.run.clone().try_into().ok(),
            status: if is_out { Status::Maintenance } else { subject::observed(tables, row) },
            is_silent: row.remarks().stale,
            is_own: false,
            since: row.since(),
        })
    };
    if service.as_str() == rows::NODE_INSTANCE {
        return tables
            .nodes()
            .flat_map(|node| tables.node_checks(&node.name))
            .filter_map(shown)
            .collect();
    }
    let instances = tables.checked_service(service.as_str());
    let instances = instances.filter(|instance| instance.row.name == service.as_str());
    let mut all = Vec::new();
    for instance in instances {
        let (node, id, before) = (&instance.row.node, &instance.row.id, all.len());
        all.extend(instance.checks().filter_map(shown));
        // A daemon that has stopped says nothing about its instances: their last statuses count.
        let is_in_service = tables.check_ref(node, NODE_MAINTENANCE).is_none()
            && !instance.checks().any(subject::is_maintenance);
        let Some(subject) = Subject::new(node, id).filter(|_| is_in_service) else { continue };
        let is_gone = subject::failed_for(tables, node) > Some(RESTART);
        let unchecked = SharedCheck {
            whole: Part::whole_of(&subject.id, &instance.row.meta),
            instance: subject.id,
            check: None,
            status: Status::Passing,
            is_silent: false,
            is_own: *node == daemon,
            since: Timestamp::default(),
        };
        all.extend(instance.checks().filter(|row| row.origin.is_local()).filter_map(|row| {
            let status = subject::observed(tables, row);
            Some(SharedCheck {
                check: Some(row.run.clone().try_into().ok()?),
                status,
                is_silent: row.remarks().stale || (status == Status::Critical && is_gone),
                since: row.since(),
                ..unchecked.clone()
            })
        }));
        all.extend((instance.row.origin.is_local() && all.len() == before).then_some(unchecked));
    }
    all
}
