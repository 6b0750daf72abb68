//! The instances that this daemon probes, in place of their rows while those cannot follow them.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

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

/// How long after etcd's return a row may take to follow. Failures are first put to the vote.
const CATCH_UP: Duration = Duration::from_secs(120);

/// How long the catalog may lack a failure that this daemon has found.
const MAX_LAG: Duration = Duration::from_secs(3);

/// Notices that failures are not being stored. The catalog may seem current all the same, or not yet be known to be stale.
#[derive(Debug, Default)]
pub(super) struct Lag {
    since: Option<Instant>,
    is_too_long: bool,
}

impl Lag {
    /// Compares the check table with the catalog. Returns whether that has lacked failures for too long.
    pub(super) fn follow(&mut self, shared: &SharedChecks) -> bool {
        let (mut visit, mut is_behind) = (shared.context.check_table.visit(), false);
        let mut has_more = true;
        while has_more && !is_behind {
            let tables = shared.catalog.read();
            has_more =
                visit.advance(|held| is_behind |= is_unstored(held, &shared.context.name, &tables));
        }
        self.since = is_behind.then(|| self.since.unwrap_or_else(Instant::now));
        self.is_too_long = self.since.is_some_and(|it| it.elapsed() >= MAX_LAG);
        self.is_too_long
    }

    /// Whether [`Self::follow`] may say otherwise by now, although nothing has changed.
    pub(super) fn is_due(&self) -> bool {
        !self.is_too_long && self.since.is_some_and(|it| it.elapsed() >= MAX_LAG)
    }
}

pub(super) fn fails(held: InstanceRef<'_>) -> bool {
    held.checks().iter().any(|check| check.slot.status() == Status::Critical)
}

/// Calls `look` for each instance of the check table that `is_wanted`, but not for nodes.
pub(super) fn each(
    shared: &SharedChecks,
    is_wanted: fn(InstanceRef<'_>) -> bool,
    look: &mut dyn FnMut(&dyn Subject),
) {
    let (mut visit, mut has_more) = (shared.context.check_table.visit(), true);
    while has_more {
        let tables = shared.catalog.read();
        has_more = visit.advance(|held| {
            let own = is_wanted(held).then(|| Own::new(held, &shared.context.name, &tables));
            if let Some(own) = own.flatten().filter(|it| it.instance != NODE_INSTANCE) {
                look(&own);
            }
        });
    }
}

/// Whether an instance has a critical check, and none in the catalog.
fn is_unstored(held: InstanceRef<'_>, daemon: &ArcStr, tables: &Tables) -> bool {
    fails(held).then(|| Own::new(held, daemon, tables)).flatten().is_some_and(|own| {
        let id = if own.instance == NODE_INSTANCE { "" } else { own.instance };
        !tables
            .checks_of(&own.node, id)
            .any(|row| subject::observed(tables, row) == Status::Critical)
    })
}

/// Where the check table counts instead of the catalog. Instances are called `NODE/ID`, with the node
/// in lower case.
#[derive(Debug, Default)]
pub(super) enum Overlay {
    #[default]
    Nowhere,
    /// The catalog is stale. These differed from it at the last look.
    Everywhere(HashSet<String>),
    /// It has been current since then, but still lacks what these have done meanwhile.
    Behind(Instant, HashSet<String>),
}

impl Overlay {
    pub(super) fn follow(&mut self, is_stale: bool, now: Instant) {
        *self = match std::mem::take(self) {
            _ if is_stale => Self::Everywhere(HashSet::new()),
            Self::Everywhere(ids) => Self::Behind(now, ids),
            Self::Behind(since, ids) if !ids.is_empty() && now - since < CATCH_UP => {
                Self::Behind(since, ids)
            }
            Self::Behind(..) | Self::Nowhere => Self::Nowhere,
        };
    }

    pub(super) const fn is_anywhere(&self) -> bool {
        !matches!(self, Self::Nowhere)
    }

    fn covers(&self, id: &str) -> bool {
        match self {
            Self::Nowhere => false,
            Self::Everywhere(_) => true,
            Self::Behind(_, ids) => ids.contains(id),
        }
    }
}

/// One pass over all instances with an overlay.
#[derive(Debug)]
pub(super) struct Pass<'a> {
    overlay: &'a mut Overlay,
    /// What the check table has given, and no row has been compared with yet.
    shown: HashMap<String, State>,
    differing: HashSet<String>,
}

impl<'a> Pass<'a> {
    /// Calls `look` for the instances of the check table that count.
    pub(super) fn begin(
        shared: &SharedChecks,
        overlay: &'a mut Overlay,
        look: &mut dyn FnMut(&dyn Subject),
    ) -> Self {
        let (mut visit, mut shown) = (shared.context.check_table.visit(), HashMap::new());
        let mut has_more = overlay.is_anywhere();
        while has_more {
            // The mirror is always locked before the check table.
            let tables = shared.catalog.read();
            has_more = visit.advance(|instance| {
                let own = Own::new(instance, &shared.context.name, &tables);
                if let Some(own) = own.filter(|own| overlay.covers(&own.id)) {
                    look(&own);
                    let state = own.state(true);
                    shown.insert(own.id, state);
                }
            });
        }
        Self { overlay, shown, differing: HashSet::new() }
    }

    /// Whether a row is to be left out: its instance has been shown, or has been deregistered here.
    pub(super) fn replaces(
        &mut self,
        (node, id): (&str, &str),
        is_own: bool,
        listed: &dyn Subject,
    ) -> bool {
        if !self.overlay.is_anywhere() {
            return false;
        }
        let id = name(node, id);
        let shown = self.shown.remove(&id);
        let is_replaced = shown.is_some() || (is_own && self.overlay.covers(&id));
        if is_replaced && shown != Some(listed.state(true)) {
            self.differing.insert(id);
        }
        is_replaced
    }

    /// Call it after the last row.
    pub(super) fn end(self) {
        if let Overlay::Everywhere(ids) | Overlay::Behind(_, ids) = self.overlay {
            *ids = self.differing;
            ids.extend(self.shown.into_keys());
        }
    }
}

fn name(node: &str, id: &str) -> String {
    format!("{}/{id}", folded(node))
}

/// An instance of the check table, with the name and the place that the catalog gives it.
struct Own<'a> {
    held: Held<'a>,
    id: String,
    node: ArcStr,
    /// Its id on that node.
    instance: &'a str,
    is_shared: bool,
    tables: &'a Tables,
}

impl<'a> Own<'a> {
    fn new(held: InstanceRef<'a>, daemon: &ArcStr, tables: &'a Tables) -> Option<Self> {
        let id = held.id().as_str();
        let is_shared = held.checks().iter().any(|check| check.slot.is_shared());
        let (node, instance) = if is_shared {
            let found = subject::Subject::find(tables, id).map(|it| it.node().len());
            let (node, rest) = id.split_at(found.or_else(|| id.find('/'))?);
            (tables.node(node).map_or_else(|| node.into(), |row| row.name.clone()), &rest[1..])
        } else {
            (daemon.clone(), id)
        };
        let instance = if instance.is_empty() { NODE_INSTANCE } else { instance };
        Some(Self {
            held: Held(held),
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
        let of_node = (self.instance == NODE_INSTANCE).then(|| Part::of_node(&self.node));
        of_node.or_else(|| Part::of_host(&self.node, self.meta()))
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
            None => location(&self.node, &self.held.location().0.unwrap_or_default()),
        }
    }

    fn failure(&self) -> Option<Failure> {
        let (instance, found) =
            (format!("{}/{}", self.node, self.instance).into(), self.held.failure()?);
        // Other daemons may have instances too, which the catalog will show in a moment.
        let is_unconfirmed = found.is_unconfirmed || (self.is_out_of_sight() && !self.is_shared);
        let trace = found.trace.map(|it| Trace { places: self.without_local(it.places), ..it });
        Some(Failure { instance, is_unconfirmed, trace, ..found })
    }

    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        self.held.each_check(look);
    }

    fn last_passed(&self) -> Option<Millis> {
        self.held.last_passed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_etcds_return_only_what_differs_is_covered_and_not_for_ever() {
        let (mut overlay, start) = (Overlay::default(), Instant::now());
        let covered = |overlay: &Overlay| ["a/1", "a/2"].map(|id| overlay.covers(id));
        overlay.follow(false, start);
        assert_eq!(covered(&overlay), [false, false]);
        overlay.follow(true, start);
        assert_eq!(covered(&overlay), [true, true]);
        overlay = Overlay::Everywhere(["a/1".to_owned()].into());
        for now in [start, start + CATCH_UP / 2] {
            overlay.follow(false, now);
            assert_eq!(covered(&overlay), [true, false]);
        }
        overlay.follow(false, start + CATCH_UP);
        assert!(!overlay.is_anywhere());
    }
}
