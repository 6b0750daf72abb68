//! A transaction of the store: its reads and writes, all or nothing.

use std::{collections::BTreeMap, mem, ops::Deref, sync::Arc};

use arcstr::ArcStr;
use tokio::time::Instant;

use rollcall_model::clock::{Anchor, Timestamp};

use super::{
    Delta,
    delay::Deadlines,
    row::{Health, Index, Key, Row, Session, Stamp},
    tables::{Change, CheckRef, Tables, Trace},
    topic::Topic,
};

/// A transaction in progress. Reads see what it has written so far.
#[derive(Debug)]
pub struct Tx<'a> {
    tables: &'a mut Tables,
    now: Anchor,
    changes: Vec<Change>,
    trace: Trace,
}

/// The result of a transaction.
#[derive(Debug)]
pub(super) struct Done {
    pub(super) delta: Arc<Delta>,
    pub(super) trace: Trace,
}

impl Deref for Tx<'_> {
    type Target = Tables;

    fn deref(&self) -> &Tables {
        self.tables
    }
}

impl<'a> Tx<'a> {
    pub(super) fn new(tables: &'a mut Tables, now: Anchor) -> Self {
        let trace = Trace::of(tables);
        Self { tables, now, changes: Vec::new(), trace }
    }

    /// The index of this transaction, if it makes any change that clients can see.
    pub fn next_index(&self) -> Index {
        self.tables.index + 1
    }

    /// The time of the transaction.
    pub const fn now(&self) -> Timestamp {
        self.now.wall()
    }

    /// The time of the transaction by the monotonic clock.
    pub(super) const fn instant(&self) -> Instant {
        self.now.instant()
    }

    /// What it has changed so far.
    pub(super) fn changes(&self) -> &[Change] {
        &self.changes
    }

    pub(super) const fn deadlines(&mut self) -> &mut Deadlines {
        &mut self.tables.delays
    }

    /// Writes a row, replacing the one with the same key. If they differ only in their stamps,
    /// nothing changes. Returns whether anything has changed. Readers are not told of a change that
    /// they cannot see: it has no index.
    pub fn put(&mut self, row: impl Into<Row>) -> bool {
        let row = row.into();
        let key = row.key();
        let index = self.next_index();
        let before = self.tables.row(&key);
        let row = match &before {
            Some(existing) => {
                let row = row.stamped(existing.stamp());
                if *existing == row {
                    return false;
                }
                if existing.looks_like(&row) {
                    self.apply(key, before, Some(row));
                    return true;
                }
                row.stamped(Stamp { create: existing.stamp().create, modify: index })
            }
            None => row.stamped(Stamp { create: index, modify: index }),
        };
        self.mark_checks(before.as_ref(), &row);
        self.apply(key, before, Some(row));
        true
    }

    /// Marks the checks of an instance as modified if its name or tags change: they are shown with
    /// them.
    fn mark_checks(&mut self, before: Option<&Row>, now: &Row) {
        let (Some(Row::Service(before)), Row::Service(now)) = (before, now) else { return };
        if before.name == now.name && before.tags == now.tags {
            return;
        }
        let modify = self.next_index();
        let checks = self.instance_checks(&now.node, &now.id);
        let unmarked = checks.filter(|check| check.stamp.modify != modify);
        let checks: Vec<_> = unmarked.map(CheckRef::unpack).collect();
        for check in checks {
            let row = Row::from(check);
            let stamp = Stamp { modify, ..row.stamp() };
            self.apply(row.key(), Some(row.clone()), Some(row.stamped(stamp)));
        }
    }

    /// Deletes a single row. Returns whether it existed.
    fn remove(&mut self, key: Key) -> bool {
        let Some(before) = self.tables.row(&key) else { return false };
        self.apply(key, Some(before), None);
        true
    }

    /// Deletes a row and everything that depends on it: the instances, checks and coordinates of a
    /// node, or the checks of an instance. Returns whether it existed.
    pub fn delete(&mut self, key: Key) -> bool {
        match &key {
            Key::Node(name) => {
                let services: Vec<_> = self.each_instance_on(name).map(|s| s.id.clone()).collect();
                for id in services {
                    self.delete(Key::Service(name.clone(), id));
                }
                let checks: Vec<_> = self.each_check_on(name).map(|c| c.id().into()).collect();
                for id in checks {
                    self.remove(Key::Check(name.clone(), id));
                }
                let segments: Vec<_> =
                    self.coordinates_of(name).map(|c| c.segment.clone()).collect();
                for segment in segments {
                    self.remove(Key::Coordinate(name.clone(), segment));
                }
            }
            Key::Service(node, id) => {
                let checks: Vec<_> =
                    self.instance_checks(node, id).map(|c| c.id().into()).collect();
                for check in checks {
                    self.remove(Key::Check(node.clone(), check));
                }
            }
            Key::Check(..)
            | Key::Pair(_)
            | Key::Session(_)
            | Key::Tombstone(_)
            | Key::Note(_)
            | Key::Coordinate(..) => {}
        }
        self.remove(key)
    }

    fn apply(&mut self, key: Key, before: Option<Row>, after: Option<Row>) {
        let index = self.next_index();
        let after = self.tables.apply(index, &key, after, &mut self.trace);
        self.changes.push(Change { key, before, after });
    }

    /// The sessions that must end because of this transaction: their node is gone, or one of their
    /// checks is gone or critical.
    fn untenable(&self) -> Vec<Arc<Session>> {
        if !self.has_sessions() {
            return Vec::new();
        }
        let affected = self.changes.iter().flat_map(|change| self.sessions_failed_by(change));
        let affected: BTreeMap<_, _> = affected.map(|session| (&session.id, session)).collect();
        affected.into_values().filter(|session| self.is_broken(session)).cloned().collect()
    }

    /// Ends the sessions that cannot outlast this transaction.
    pub(super) fn end_untenable(&mut self) {
        for session in self.untenable() {
            self.end_session(&session);
        }
    }

    /// Finishes the transaction, keeping its changes.
    pub(super) fn finish(mut self) -> Done {
        self.end_untenable();
        if !self.changes.iter().all(Change::is_quiet) {
            self.tables.index += 1;
        }
        self.tables.limit_deletions();
        let delta = Delta { index: self.tables.index, changes: self.changes };
        Done { delta: Arc::new(delta), trace: self.trace }
    }

    /// Rolls the transaction back, and returns what it had changed.
    pub(super) fn abandon(self) -> Vec<Change> {
        let Self { tables, changes, trace, .. } = self;
        tables.revert(&changes, trace);
        changes
    }
}

impl Tables {
    /// The sessions that are bound to a node or check which this change removes or turns critical.
    pub(super) fn sessions_failed_by(
        &self,
        change: &Change,
    ) -> impl Iterator<Item = &Arc<Session>> + use<'_> {
        let is_critical = |row: &Row| matches!(row, Row::Check(c) if c.status == Health::Critical);
        // A session begins with checks that are there and not critical.
        let is_failure = change.before.as_ref().is_some_and(|before| !is_critical(before))
            && change.after.as_ref().is_none_or(is_critical);
        let sessions = if !is_failure {
            None
        } else if let Key::Check(node, id) = &change.key {
            Some(self.sessions_bound_to(node, id))
        } else if let Key::Node(node) = &change.key {
            Some(self.sessions_bound_to(node, &ArcStr::new()))
        } else {
            None
        };
        sessions.into_iter().flatten()
    }

    /// Whether a session's node is gone, or one of its checks is gone or critical.
    pub(super) fn is_broken(&self, session: &Session) -> bool {
        self.node(&session.node).is_none()
            || session.all_checks().any(|id| {
                self.check_ref(&session.node, id).is_none_or(|c| c.status == Health::Critical)
            })
    }

    /// Reverts the changes of a transaction, starting with the last one, and the indexes with them.
    /// Returns the affected topics.
    pub(super) fn revert(&mut self, changes: &[Change], mut trace: Trace) -> Vec<Topic> {
        let topics = mem::take(&mut trace.topics);
        let mut ignored = Trace::default();
        for change in changes.iter().rev() {
            self.apply(self.index, &change.key, change.before.clone(), &mut ignored);
        }
        self.restore_all(trace);
        topics
    }
}
