//! The instances that this daemon probes, as subjects with the names and places that the catalog gives them.

use arcstr::ArcStr;

use rollcall_judge::{
    incident::{Millis, Neighbour, Place, Trace, sample::Failure},
    service::State,
};
use rollcall_model::{Status, compact::Pairs};
use rollcall_monitor::{
    checks::{InstanceRef, NODE_INSTANCE, Part},
    services::{Held, population::Subject},
};
use rollcall_store::{Tables, folded};

use super::{key, location};
use crate::shared::{SharedChecks, subject};

/// Whether an instance has a critical check.
pub(super) fn fails(held: InstanceRef<'_>) -> bool {
    held.checks().iter().any(|check| check.slot.status() == Status::Critical)
}

/// Calls `look` for each instance of the check table that `is_wanted`, but not for nodes.
pub(super) fn each(
    shared: &SharedChecks,
    is_wanted: fn(InstanceRef<'_>) -> bool,
    look: &mut dyn FnMut(&dyn Subject),
) {
    let mut visit = shared.context.check_table.visit();
    let mut has_more = true;
    while has_more {
        // The mirror is always locked before the check table.
        let tables = shared.catalog.read();
        has_more = visit.advance(|held| {
            if is_wanted(held)
                && let Some(own) = Own::new(held, &shared.context.name, &tables)
                && own.instance != NODE_INSTANCE
            {
                look(&own);
            }
        });
    }
}

/// The name of an instance in the whole cluster: `NODE/ID`, with the node in lower case.
pub(super) fn name(node: &str, id: &str) -> String {
    format!("{}/{id}", folded(node))
}

/// An instance of the check table, with the name and the place that the catalog gives it.
pub(super) struct Own<'a> {
    held: Held<'a>,
    /// See [`name`].
    pub(super) id: String,
    pub(super) node: ArcStr,
    /// Its id on that node.
    pub(super) instance: &'a str,
    is_shared: bool,
    tables: &'a Tables,
}

impl<'a> Own<'a> {
    pub(super) fn new(held: InstanceRef<'a>, daemon: &ArcStr, tables: &'a Tables) -> Option<Self> {
        let id = held.id().as_str();
        let is_shared = held.checks().iter().any(|check| check.slot.is_shared());
        let (node, instance) = if is_shared {
            // The id is `NODE/ID`. The name of a node may contain slashes too, so the catalog is asked first.
            let node_len = subject::Subject::find(tables, id).map(|found| found.node().len());
            let (node, rest) = id.split_at(node_len.or_else(|| id.find('/'))?);
            (tables.node(node).map_or_else(|| node.into(), |row| row.name.clone()), &rest[1..])
        } else {
            (daemon.clone(), id)
        };
        let instance = if instance.is_empty() { NODE_INSTANCE } else { instance };
        Some(Self {
            held: Held { instance: held },
            id: name(&node, instance),
            node,
            instance,
            is_shared,
            tables,
        })
    }

    /// Every node has a loopback address of its own, so what probes meet there is shared with no other.
    fn without_local(&self, places: Vec<Place>) -> Vec<Place> {
        let is_local = !self.is_shared && places.contains(&Place::Everywhere { is_local: true });
        if is_local { Vec::new() } else { places }
    }
}

impl Subject for Own<'_> {
    fn service(&self) -> ArcStr {
        self.held.service()
    }

    fn key(&self) -> u64 {
        key(&self.node, self.instance)
    }

    fn has_passed(&self) -> Option<bool> {
        // Another daemon may have seen a shared check pass.
        self.held.has_passed().filter(|has_passed| *has_passed)
    }

    fn as_neighbour(&self) -> Option<Neighbour> {
        self.held.as_neighbour()
    }

    fn places(&self) -> Vec<Place> {
        self.without_local(self.held.places())
    }

    fn meta(&self) -> &Pairs {
        self.held.meta()
    }

    fn tags(&self) -> Vec<ArcStr> {
        self.held.tags()
    }

    fn part(&self) -> Option<Part> {
        if self.instance == NODE_INSTANCE {
            Some(Part::of_node(&self.node))
        } else {
            Part::of_host(&self.node, self.meta())
        }
    }

    fn follows_node(&self) -> bool {
        self.held.follows_node()
    }

    fn state(&self, for_operators: bool) -> State {
        self.held.state(for_operators)
    }

    fn is_out_of_sight(&self) -> bool {
        // Then the daemon has started without etcd, and knows no other instances.
        self.tables.node(&self.node).is_none()
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        match self.tables.instance(&self.node, self.instance) {
            Some(row) => location(&self.node, &row.address),
            None if self.instance == NODE_INSTANCE => (None, None),
            None => {
                let (host, _) = self.held.location();
                location(&self.node, &host.unwrap_or_default())
            }
        }
    }

    fn failure(&self) -> Option<Failure> {
        let found = self.held.failure()?;
        let instance = format!("{}/{}", self.node, self.instance).into();
        // Other daemons may have instances too, which the catalog will show in a moment.
        let is_unconfirmed = found.is_unconfirmed || (self.is_out_of_sight() && !self.is_shared);
        let trace =
            found.trace.map(|trace| Trace { places: self.without_local(trace.places), ..trace });
        Some(Failure { instance, is_unconfirmed, trace, ..found })
    }

    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        self.held.each_check(look);
    }

    fn last_passed(&self) -> Option<Millis> {
        self.held.last_passed()
    }
}
