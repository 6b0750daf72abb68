//! Turns a transaction that has run on the mirror into comparisons and operations for etcd.
//!
//! The comparisons hold exactly if the transaction would read the same in etcd:
//!
//! - A row is compared by its revision, which is zero if it is absent.
//! - A set of rows is the same if each of its members is, and no row has joined it. For a range of
//!   keys etcd can tell that. For other sets, whoever adds a row puts the set's guard key.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;

use rollcall_outbound::etcd::{compare, op, pb};

use super::{
    keys::{self, Keys},
    request::MAX_ITEMS,
    revision, sessions,
};
use crate::{Change, CheckRef, Index, Key, Row, Tables, folded, tables::Read};

/// A transaction that has run on the mirror and was rolled back.
#[derive(Debug)]
pub(super) struct Draft {
    /// The index of the mirror at that time.
    pub(super) index: Index,
    pub(super) compares: Vec<pb::Compare>,
    pub(super) changes: Vec<Change>,
}

/// The comparisons for these reads of the tables. It stops once there are too many for etcd.
pub(super) fn compares(keys: &Keys, tables: &Tables, reads: &[Read]) -> Vec<pb::Compare> {
    let now = revision(tables.index());
    let (mut rows, mut guards, mut ranges) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
    for read in reads {
        if rows.len() > MAX_ITEMS {
            break;
        }
        for key in members(tables, read).take(MAX_ITEMS + 1) {
            let modified = tables.row(&key).map_or(0, |row| row.stamp().modify);
            rows.insert(keys.of(&key), revision(modified));
        }
        match read {
            Read::Row(_) => {}
            Read::OnNode(node) => ranges.push(keys.on_node(node)),
            Read::Coordinates(node) => {
                ranges.push(keys.of(&Key::Coordinate(node.clone(), ArcStr::new())));
            }
            Read::Pairs(prefix) => ranges.push(keys.of(&Key::Pair(prefix.clone()))),
            Read::Notes(prefix) => ranges.push(keys.of(&Key::Note(prefix.clone()))),
            Read::ChecksOf(node, id) => drop(guards.insert(keys.guard(&checks_of(node, id)))),
            Read::NodeWithId(id) => drop(guards.insert(keys.guard(&node_with_id(id)))),
            Read::HeldBy(session) => drop(guards.insert(keys.guard(&held_by(session)))),
            Read::BoundTo(node, id) => drop(guards.insert(keys.guard(&bound_to(node, id)))),
            Read::Everything => drop(guards.insert(keys.head.clone())),
        }
    }
    (rows.into_iter().map(|(key, modified)| compare::mod_revision(key, modified)))
        .chain(guards.into_iter().map(|guard| compare::unchanged_since(guard, now)))
        .chain(ranges.into_iter().map(|prefix| compare::prefix_unchanged_since(prefix, now)))
        .collect()
}

/// The rows that a read has seen.
fn members<'a>(tables: &'a Tables, read: &'a Read) -> Box<dyn Iterator<Item = Key> + 'a> {
    let check = |check: CheckRef<'_>| Key::Check(check.node.clone(), check.id().into());
    match read {
        Read::Row(key) => Box::new(std::iter::once(key.clone())),
        Read::OnNode(node) => {
            let instances = tables.each_instance_on(node);
            let instances = instances.map(|row| Key::Service(node.clone(), row.id.clone()));
            Box::new(instances.chain(tables.each_check_on(node).map(check)))
        }
        Read::Coordinates(node) => Box::new(
            (tables.coordinates_of(node))
                .map(|row| Key::Coordinate(node.clone(), row.segment.clone())),
        ),
        Read::ChecksOf(node, id) => Box::new(tables.checks_of(node, id).map(check)),
        Read::NodeWithId(id) => {
            Box::new(tables.node_by_id(id).map(|row| Key::Node(row.name.clone())).into_iter())
        }
        Read::Pairs(prefix) => Box::new(tables.pairs(prefix).map(|row| Key::Pair(row.key.clone()))),
        Read::Notes(prefix) => {
            Box::new(tables.notes(prefix).map(|row| Key::Note(row.name.clone())))
        }
        Read::HeldBy(id) => Box::new(tables.held_by(id).map(|row| Key::Pair(row.key.clone()))),
        Read::BoundTo(node, id) => {
            Box::new(tables.sessions_bound_to(node, id).map(|row| Key::Session(row.id.clone())))
        }
        // The head changes with every write, deletions included.
        Read::Everything => Box::new(std::iter::empty()),
    }
}

fn checks_of(node: &str, instance: &str) -> String {
    format!("checks\0{}\0{instance}", folded(node))
}

fn node_with_id(id: &str) -> String {
    format!("node\0{}", id.to_ascii_lowercase())
}

fn held_by(session: &str) -> String {
    format!("locks\0{session}")
}

fn bound_to(node: &str, check: &str) -> String {
    format!("sessions\0{}\0{check}", folded(node))
}

/// The sets with a guard that a row is in.
fn sets(row: &Row) -> Vec<String> {
    match row {
        Row::Check(row) => vec![checks_of(&row.node, &row.service)],
        Row::Node(row) if !row.id.is_empty() => vec![node_with_id(&row.id)],
        Row::Pair(row) if !row.session.is_empty() => vec![held_by(&row.session)],
        Row::Session(row) => {
            let checks = row.all_checks().map(ArcStr::as_str).chain([""]);
            checks.map(|check| bound_to(&row.node, check)).collect()
        }
        Row::Node(_)
        | Row::Pair(_)
        | Row::Service(_)
        | Row::Tombstone(_)
        | Row::Note(_)
        | Row::Coordinate(_) => Vec::new(),
    }
}

/// The operations that make these changes, beginning with the head. `leases` are those of the
/// sessions that they create.
pub(super) fn operations(
    keys: &Keys,
    changes: &[Change],
    leases: &BTreeMap<ArcStr, i64>,
) -> Vec<pb::RequestOp> {
    if changes.is_empty() {
        return Vec::new();
    }
    // A transaction may name each key only once, so the last operation on it wins.
    let mut ops = BTreeMap::new();
    for Change { key, before, after } in changes {
        let name = keys.of(key);
        let change = match after {
            Some(row) => op::put(name.clone(), keys::encode(row.clone())),
            None => op::delete(name.clone()),
        };
        ops.insert(name, change);
        let former = before.as_ref().map(sets).unwrap_or_default();
        for set in after.iter().flat_map(sets).filter(|set| !former.contains(set)) {
            ops.insert(keys.guard(&set), op::put(keys.guard(&set), ""));
        }
        if let Key::Session(id) = key {
            let name = keys.of(&Key::Note(sessions::note_name(id)));
            if after.is_none() {
                ops.insert(name.clone(), op::delete(name));
            } else if let Some(lease) = leases.get(id) {
                let note = keys::encode(sessions::note(id, *lease).into());
                ops.insert(name.clone(), op::put_leased(name, note, *lease));
            }
        }
    }
    std::iter::once(op::put(keys.head.clone(), "")).chain(ops.into_values()).collect()
}
