//! The nodes of a cluster, as the parts of the service `_node`. It is down as soon as one of them fails.

use std::sync::LazyLock;

use arcstr::ArcStr;

use rollcall_judge::{incident::sample::Failure, service::State};
use rollcall_model::{Millis, compact::Pairs};
use rollcall_monitor::{
    checks::{NODE_INSTANCE, Part},
    services::population::Subject,
};

use super::{key, rows::Rows};

/// A node of the catalog, as a subject.
pub(super) struct Node<'a> {
    rows: Rows<'a>,
    pub(super) name: &'a ArcStr,
}

impl<'a> Node<'a> {
    /// `None` unless a daemon has checks of the node.
    pub(super) fn new(rows: Rows<'a>, name: &'a ArcStr) -> Option<Self> {
        rows.node_checks(name).next().map(|_| Self { rows, name })
    }
}

impl Subject for Node<'_> {
    fn service(&self) -> ArcStr {
        NODE_INSTANCE.into()
    }

    fn key(&self) -> u64 {
        key(self.name, NODE_INSTANCE)
    }

    fn meta(&self) -> &Pairs {
        static NONE: LazyLock<Pairs> = LazyLock::new(Pairs::default);
        &NONE
    }

    fn tags(&self) -> Vec<ArcStr> {
        Vec::new()
    }

    fn part(&self) -> Option<Part> {
        Some(Part::of_node(self.name))
    }

    /// A node that lacks a result counts as passing, or it would keep up the page of another that has recovered.
    fn state(&self, _: bool) -> State {
        if self.rows.is_in_maintenance(self.name) {
            State::Maintenance
        } else if self.rows.node_failures(self.name).next().is_some() {
            State::Critical
        } else if self.rows.tables.is_saved_copy() {
            State::Pending
        } else {
            State::Passing
        }
    }

    fn is_out_of_sight(&self) -> bool {
        self.rows.is_stale
    }

    /// A node's checks say nothing about whether its instances can be reached.
    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        (None, None)
    }

    fn failure(&self) -> Option<Failure> {
        let all = self.rows.node_failures(self.name);
        all.map(|row| self.rows.failure(row, NODE_INSTANCE)).reduce(Failure::with)
    }

    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        for row in self.rows.node_failures(self.name) {
            look(row.run.clone(), State::Critical, row.since().millis());
        }
    }

    fn last_passed(&self) -> Option<Millis> {
        None
    }
}
