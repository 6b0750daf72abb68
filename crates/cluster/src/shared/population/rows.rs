//! The catalog at one look, and what its rows say about failures.

use std::collections::HashMap;

use arcstr::ArcStr;

use rollcall_agent::NODE_MAINTENANCE;
use rollcall_judge::{
    incident::{
        Millis,
        sample::{Component, Failure},
    },
    quorum::Vote,
    tally::without_tally,
};
use rollcall_model::{CheckKey, Outcome, Reason, Status};
use rollcall_probe::http::{reported_components, with_plain_message};
use rollcall_store::{CheckRef, Tables};

use super::exchange::Traces;
use crate::shared::{SharedChecks, slots::Slot, subject};

/// The catalog at one look.
#[derive(Clone, Copy)]
pub(super) struct Rows<'a> {
    pub(super) shared: &'a SharedChecks,
    pub(super) tables: &'a Tables,
    pub(super) reasons: &'a Reasons,
    pub(super) traces: &'a Traces,
    pub(super) now: Millis,
    pub(super) is_stale: bool,
    /// See [`Catalog::is_new_cluster`](super::Catalog::is_new_cluster).
    pub(super) is_initial: bool,
}

/// What the owners of failing shared checks have found.
pub(super) type Reasons = HashMap<SharedCheck, Reason>;

/// A shared check, by the names that its row and a call for votes both have.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct SharedCheck {
    subject: subject::Subject,
    /// Its id in the catalog.
    id: ArcStr,
}

impl<'a> Rows<'a> {
    /// The checks that daemons run of a node itself.
    pub(super) fn node_checks(self, node: &str) -> impl Iterator<Item = CheckRef<'a>> {
        let is_external = self.tables.node(node).is_some_and(|row| subject::is_external(row));
        self.tables.node_checks(node).filter(move |row| is_run(*row, is_external))
    }

    /// The critical checks of a node itself.
    pub(super) fn node_failures(self, node: &str) -> impl Iterator<Item = CheckRef<'a>> {
        self.node_checks(node).filter(move |row| {
            !row.remarks().forecast && subject::observed(self.tables, *row) == Status::Critical
        })
    }

    pub(super) fn is_in_maintenance(self, node: &str) -> bool {
        self.tables.check_ref(node, NODE_MAINTENANCE).is_some()
    }

    /// How a critical check makes an instance on its node fail.
    pub(super) fn failure(self, row: CheckRef<'_>, instance: &str) -> Failure {
        let remarks = row.remarks();
        let stamp = row.since().millis();
        let detail = with_plain_message(remarks.strip(&row.output()));
        let components = reported_components(&row.kind, without_tally(&detail));
        Failure {
            instance: format!("{}/{instance}", row.node).into(),
            // A row that is held back has the time of the status before.
            since: if remarks.held { self.now } else { stamp },
            stamp,
            // Too late by the time that detection took, which errs on the side of a page.
            last_passed: (!remarks.held).then_some(stamp),
            reason: self.reason(row),
            components: components.into_iter().map(Component::from).collect(),
            detail,
            ..Failure::default()
        }
    }

    /// Why a check fails, if this daemon probes it or its owner has called for votes.
    fn reason(self, row: CheckRef<'_>) -> Option<Reason> {
        let context = &self.shared.context;
        let instance = if row.origin.is_local() {
            if row.node != context.name {
                return None;
            }
            row.service().parse().ok()?
        } else {
            let subject = subject::Subject::new(&row.node, row.service())?;
            let check = SharedCheck { subject, id: row.id().into() };
            if let Some(reason) = self.reasons.get(&check) {
                return Some(*reason);
            }
            // Without a call only the owner knows the reason, and this daemon may be the owner.
            check.subject.id
        };
        let key = CheckKey { instance, check: row.run.clone().try_into().ok()? };
        let check = context.check_table.check(&key)?;
        let Outcome::Failure(reason) = check.slot.read_numbers().last_outcome? else { return None };
        // A heartbeat has no reason but its output.
        check.definition.probe.pushed().is_none().then_some(reason)
    }
}

/// Reads the reasons from the calls for votes on the board.
pub(super) fn reasons(shared: &SharedChecks) -> Reasons {
    let board = shared.board.borrow();
    let calls = Slot::all().flat_map(|slot| board.slot(slot).calls.values());
    let found = calls.flat_map(|calls| &calls.checks).filter_map(|call| {
        let reason = Reason::named(&call.reason)?;
        let subject = subject::Subject::new(&call.node, &call.instance)?;
        let check = SharedCheck { subject, id: call.check.clone() };
        (call.vote == Vote::Critical).then_some((check, reason))
    });
    found.collect()
}

/// Whether a daemon runs the check of a row, whose node may be one that `has_shared_checks`.
pub(super) fn is_run(row: CheckRef<'_>, has_shared_checks: bool) -> bool {
    (has_shared_checks && subject::has_probe(row)) || (row.origin.is_local() && !row.run.is_empty())
}
