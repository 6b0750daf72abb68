//! An instance of the catalog, as a subject.

use std::time::Duration;

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{Millis, sample::Failure},
    service::State,
};
use rollcall_model::{Status, compact::Pairs};
use rollcall_monitor::{checks::Part, services::population::Subject};
use rollcall_store::{CheckRef, Checked, row::Origin};

use super::{
    key, location,
    rows::{Rows, is_run},
};
use crate::shared::subject;

/// The catalog does not say when a check last passed. This long ago is assumed.
const PASSED_AGO: Millis = 30_000;

/// For so long a failed daemon may only be restarting, and Alertmanager still has its page.
const RESTART: Duration = Duration::from_secs(120);

/// An instance of the catalog.
pub(super) struct Listed<'a> {
    pub(super) rows: Rows<'a>,
    pub(super) instance: &'a Checked,
}

/// A check that a daemon runs.
#[derive(Clone, Copy)]
struct Observed<'a> {
    row: CheckRef<'a>,
    /// What the daemons have observed, which a hold may keep from being the row's own status.
    status: Status,
}

impl Listed<'_> {
    /// Whether a daemon has it in its check table. Others are only listed, by a client.
    pub(super) fn is_observed(&self) -> bool {
        self.instance.row.origin.is_local() || self.checks().next().is_some()
    }

    /// Its checks that daemons run.
    fn checks(&self) -> impl Iterator<Item = Observed<'_>> {
        let node = self.rows.tables.node(&self.instance.row.node);
        let is_shared = node.is_some_and(|node| subject::is_shared_node(node));
        let run = self.instance.checks().filter(move |row| is_run(*row, is_shared));
        run.map(|row| Observed { row, status: subject::observed(self.rows.tables, row) })
    }

    /// A critical check of its node, if that is a daemon's.
    fn node_failure(&self) -> Option<CheckRef<'_>> {
        self.rows.node_failures(&self.instance.row.node).find(|row| row.origin.is_local())
    }
}

impl Observed<'_> {
    /// See [`Subject::state`].
    fn state(self, for_operators: bool) -> State {
        let remarks = self.row.remarks();
        let is_excused = remarks.forecast && !for_operators && self.status != Status::Unknown;
        State::of(if is_excused { Status::Passing } else { self.status }, remarks.stale)
    }
}

impl Subject for Listed<'_> {
    fn service(&self) -> ArcStr {
        self.instance.row.name.clone()
    }

    fn key(&self) -> u64 {
        key(&self.instance.row.node, &self.instance.row.id)
    }

    fn is_initial(&self) -> bool {
        let row = &self.instance.row;
        self.rows.is_initial && (row.origin == Origin::Config || row.node == subject::NODE)
    }

    fn meta(&self) -> &Pairs {
        &self.instance.row.meta
    }

    fn tags(&self) -> Vec<ArcStr> {
        self.instance.row.tags.iter().map(|tag| tag.as_str().into()).collect()
    }

    fn part(&self) -> Option<Part> {
        Part::of_host(&self.instance.row.node, self.meta())
    }

    fn follows_node(&self) -> bool {
        self.node_failure().is_some()
    }

    fn state(&self, for_operators: bool) -> State {
        let node = &self.instance.row.node;
        if self.rows.is_in_maintenance(node) || self.instance.checks().any(subject::is_maintenance)
        {
            return State::Maintenance;
        }
        let least = if self.node_failure().is_some() {
            State::Critical
        } else if !for_operators && subject::failed_for(self.rows.tables, node).is_some() {
            // A failed daemon's rows keep their last statuses, which are no reason to tell the public that it serves.
            State::Pending
        } else {
            State::Passing
        };
        self.checks().map(|check| check.state(for_operators)).fold(least, State::max)
    }

    fn is_out_of_sight(&self) -> bool {
        self.rows.is_stale
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        location(&self.instance.row.node, &self.instance.row.address)
    }

    fn failure(&self) -> Option<Failure> {
        let id = &self.instance.row.id;
        let critical = self.checks().filter(|check| check.status == Status::Critical);
        let own = critical.map(|check| self.rows.failure(check.row, id)).reduce(Failure::with);
        let Some(own) = own else {
            return self.node_failure().map(|row| self.rows.failure(row, id));
        };
        Some(Failure { trace: self.rows.traces.get(&self.key()).cloned(), ..own })
    }

    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        // A daemon that is gone sends no alert, so its failures must not give the page its name.
        let is_gone =
            subject::failed_for(self.rows.tables, &self.instance.row.node) > Some(RESTART);
        for Observed { row, status } in self.checks().filter(|check| !check.row.run.is_empty()) {
            let state =
                if is_gone { State::Inconclusive } else { State::of(status, row.remarks().stale) };
            look(row.run.clone(), state, row.since().millis());
        }
    }

    fn last_passed(&self) -> Option<Millis> {
        self.checks().next().map(|_| self.rows.now - PASSED_AGO)
    }
}
