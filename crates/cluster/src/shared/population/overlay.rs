//! Where and for how long this daemon's own statuses count in place of rows that cannot follow them.

use std::{
    collections::{HashMap, HashSet},
    mem,
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

use rollcall_judge::service::State;
use rollcall_model::Status;
use rollcall_monitor::{
    checks::{InstanceRef, NODE_INSTANCE},
    services::population::Subject,
};
use rollcall_store::Tables;

use super::own::{Own, fails, name};
use crate::shared::{SharedChecks, subject};

/// How long after etcd's return a row may take to follow. Failures are first put to the vote.
const CATCH_UP: Duration = Duration::from_secs(120);

/// How long the catalog may lack a failure that this daemon has found.
const MAX_LAG: Duration = Duration::from_secs(3);

/// Notices that failures are not being stored. The catalog may seem current all the same, or not yet be known to be
/// stale.
#[derive(Debug, Default)]
pub(super) struct Lag {
    /// Since when each comparison has found a failure that the catalog lacks.
    since: Option<Instant>,
    /// What [`Self::follow`] has last returned.
    is_too_long: bool,
}

impl Lag {
    /// Compares the check table with the catalog. Returns whether that has lacked failures for too long.
    pub(super) fn follow(&mut self, shared: &SharedChecks) -> bool {
        if has_unstored_failure(shared) {
            self.since.get_or_insert_with(Instant::now);
        } else {
            self.since = None;
        }
        self.is_too_long = self.has_run_out();
        self.is_too_long
    }

    /// Whether [`Self::follow`] may say otherwise by now, although nothing has changed.
    pub(super) fn is_due(&self) -> bool {
        !self.is_too_long && self.has_run_out()
    }

    fn has_run_out(&self) -> bool {
        self.since.is_some_and(|since| since.elapsed() >= MAX_LAG)
    }
}

fn has_unstored_failure(shared: &SharedChecks) -> bool {
    let mut visit = shared.context.check_table.visit();
    let mut is_found = false;
    let mut has_more = true;
    while has_more && !is_found {
        let tables = shared.catalog.read();
        has_more =
            visit.advance(|held| is_found |= is_unstored(held, &shared.context.name, &tables));
    }
    is_found
}

/// Whether an instance has a critical check, and none in the catalog.
fn is_unstored(held: InstanceRef<'_>, daemon: &ArcStr, tables: &Tables) -> bool {
    if !fails(held) {
        return false;
    }
    let Some(own) = Own::new(held, daemon, tables) else { return false };
    // In the catalog, the checks of a node name no instance.
    let id = if own.instance == NODE_INSTANCE { "" } else { own.instance };
    !tables.checks_of(&own.node, id).any(|row| subject::observed(tables, row) == Status::Critical)
}

/// Where the check table counts instead of the catalog. Instances are called `NODE/ID`, with the node
/// in lower case.
#[derive(Debug, Default)]
pub(super) enum Overlay {
    #[default]
    Nowhere,
    /// The catalog is stale. The set has the instances that differed from it at the last look.
    Everywhere(HashSet<String>),
    /// The catalog is current again, but still lacks what some instances have done meanwhile.
    Behind {
        /// When it became current.
        since: Instant,
        /// The instances that differed from it at the last look.
        ids: HashSet<String>,
    },
}

impl Overlay {
    pub(super) fn follow(&mut self, is_stale: bool, now: Instant) {
        *self = match mem::take(self) {
            _ if is_stale => Self::Everywhere(HashSet::new()),
            Self::Everywhere(ids) => Self::Behind { since: now, ids },
            Self::Behind { since, ids } if !ids.is_empty() && now - since < CATCH_UP => {
                Self::Behind { since, ids }
            }
            Self::Behind { .. } | Self::Nowhere => Self::Nowhere,
        };
    }

    pub(super) const fn is_anywhere(&self) -> bool {
        !matches!(self, Self::Nowhere)
    }

    fn covers(&self, id: &str) -> bool {
        match self {
            Self::Nowhere => false,
            Self::Everywhere(_) => true,
            Self::Behind { ids, .. } => ids.contains(id),
        }
    }
}

/// One pass over all instances with an overlay.
#[derive(Debug)]
pub(super) struct Pass<'a> {
    overlay: &'a mut Overlay,
    /// What the check table has given, and no row has been compared with yet.
    shown: HashMap<String, State>,
    /// The instances whose rows say otherwise than the check table, and so stay covered.
    differing: HashSet<String>,
}

impl<'a> Pass<'a> {
    /// Calls `look` for the instances of the check table that count.
    pub(super) fn begin(
        shared: &SharedChecks,
        overlay: &'a mut Overlay,
        look: &mut dyn FnMut(&dyn Subject),
    ) -> Self {
        let mut visit = shared.context.check_table.visit();
        let mut shown = HashMap::new();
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
        node: &str,
        id: &str,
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
        if let Overlay::Everywhere(ids) | Overlay::Behind { ids, .. } = self.overlay {
            *ids = self.differing;
            // What is left of the instances shown has no row at all.
            ids.extend(self.shown.into_keys());
        }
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
