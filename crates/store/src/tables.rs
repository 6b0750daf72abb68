//! All rows in memory, with their lookup tables and the index of every topic.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

mod all;
mod apply;
mod bindings;
mod mark;
mod node;
mod packed;
mod reads;
mod service_list;
mod tally;
mod text;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::compact::Sorted;

use super::{
    row::{Check, Coordinate, Index, Key, Node, Note, Pair, Row, Service, Session, Tombstone},
    topic::Topic,
};
pub(super) use mark::{Mark, Trace};
pub use node::Checked;
use node::{Instances, NodeEntry};
pub use packed::{CheckRef, PackedCheck};
pub(super) use reads::Read;
pub use tally::Tally;

/// The change of one row.
#[derive(Debug, Clone)]
pub struct Change {
    /// The key of the row.
    pub key: Key,
    /// The row before the change; `None` if it is new.
    pub before: Option<Row>,
    /// The row after the change; `None` if it was deleted.
    pub after: Option<Row>,
}

impl Change {
    /// Whether no client can see it. Such a change has no index of its own.
    pub(super) fn is_quiet(&self) -> bool {
        let is_internal = matches!(self.key, Key::Note(_) | Key::Tombstone(_));
        let stamp = |row: &Option<Row>| row.as_ref().map(Row::stamp);
        is_internal || stamp(&self.before) == stamp(&self.after)
    }
}

/// The number of rows by kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rows {
    /// Nodes.
    pub nodes: usize,
    /// Service instances.
    pub services: usize,
    /// Checks.
    pub checks: usize,
    /// Key-value pairs.
    pub pairs: usize,
    /// Sessions.
    pub sessions: usize,
}

/// All rows.
#[derive(Debug, Default)]
pub struct Tables {
    pub(super) index: Index,
    /// How often changes have been rolled back.
    pub(super) reverts: u64,
    pub(super) delays: super::delay::Deadlines,
    pub(super) is_saved_copy: bool,
    nodes: BTreeMap<ArcStr, NodeEntry>,
    /// The id and the name, both in lower case, of each node that has an id.
    node_ids: BTreeSet<(ArcStr, ArcStr)>,
    instances: Instances,
    groups: BTreeMap<ArcStr, Group>,
    pairs: BTreeMap<ArcStr, Arc<Pair>>,
    sessions: BTreeMap<ArcStr, Arc<Session>>,
    bindings: bindings::Bindings,
    /// The keys that each session holds.
    locks: BTreeMap<ArcStr, BTreeSet<ArcStr>>,
    tombstones: BTreeMap<ArcStr, Arc<Tombstone>>,
    notes: BTreeMap<ArcStr, Arc<Note>>,
    /// By the name of the node in lower case, and the segment.
    coordinates: BTreeMap<(ArcStr, ArcStr), Arc<Coordinate>>,
    /// The index at which each deleted key was deleted.
    deletions: BTreeMap<ArcStr, Index>,
    indexes: Indexes,
    service_list: service_list::ServiceList,
    texts: text::Texts,
    recording: Option<reads::Recording>,
    /// In a mirror, the index from which on all daemons agree about the indexes of topics.
    epoch: Index,
}

/// The index of the last change of each kind, whatever it was about.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Indexes {
    nodes: Index,
    /// An instance came or went, or got another name or other tags.
    services: Index,
    /// There is another set of names and tags.
    names: Index,
    catalog: Index,
    checks: Index,
    sessions: Index,
    coordinates: Index,
    pairs: Index,
    /// A key was deleted.
    deleted: Index,
    /// The last deletion whose key is no longer known.
    forgotten: Index,
    /// A service lost its last instance.
    emptied: Index,
}

/// The instances of a service, and the indexes of its topics.
#[derive(Debug, Default)]
struct Group {
    /// The name of the service in lower case.
    name: ArcStr,
    /// The positions of its instances, ordered by node and id.
    members: Sorted,
    index: Index,
    checks_index: Index,
}

/// Converts a name to lower case for lookups, which ignore case.
pub fn folded(name: &str) -> Cow<'_, str> {
    // Checking bytes is much faster, and most names are ASCII.
    let is_folded = if name.is_ascii() {
        !name.bytes().any(|byte| byte.is_ascii_uppercase())
    } else {
        !name.chars().any(char::is_uppercase)
    };
    if is_folded { Cow::Borrowed(name) } else { Cow::Owned(name.to_lowercase()) }
}

/// A state of the store that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seen {
    /// The index of the last change it includes.
    pub index: Index,
    /// How often changes had been rolled back.
    pub reverts: u64,
}

impl Tables {
    /// The current state, to be passed to `Store::settled`.
    pub const fn seen(&self) -> Seen {
        Seen { index: self.index, reverts: self.reverts }
    }

    /// The index of the last change.
    pub const fn index(&self) -> Index {
        self.index
    }

    /// Whether these are the rows of a mirror as an earlier process has saved them. They may be of any
    /// age, so their statuses are no reason for an alert.
    #[doc(hidden)]
    pub const fn is_saved_copy(&self) -> bool {
        self.is_saved_copy
    }

    /// All nodes, ordered by name.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.noting(|| Read::Everything);
        self.nodes.values().filter_map(|entry| entry.row.as_ref())
    }

    /// A node by its name, ignoring case.
    pub fn node(&self, name: &str) -> Option<&Arc<Node>> {
        self.noting(|| Read::Row(Key::Node(name.into())));
        self.entry(name)?.row.as_ref()
    }

    /// A node by its id.
    pub fn node_by_id(&self, id: &str) -> Option<&Arc<Node>> {
        self.noting(|| Read::NodeWithId(id.into()));
        let id = ArcStr::from(id.to_ascii_lowercase());
        let (next, name) = self.node_ids.range((id.clone(), ArcStr::new())..).next()?;
        self.node(name).filter(|_| *next == id)
    }

    /// The names of all services, in lower case.
    pub fn service_names(&self) -> impl Iterator<Item = &ArcStr> {
        self.noting(|| Read::Everything);
        self.groups.keys()
    }

    /// The instances of a service with their checks, ordered by node and id.
    pub fn checked_service(&self, name: &str) -> impl Iterator<Item = &Checked> {
        self.noting(|| Read::Everything);
        self.groups.get(&*folded(name)).into_iter().flat_map(|group| self.members(group))
    }

    /// The instances of a service, ordered by node and id.
    pub fn service(&self, name: &str) -> impl Iterator<Item = &Service> {
        self.checked_service(name).map(|existing| &existing.row)
    }

    /// The instances of all services, ordered by service, node and id.
    pub fn services(&self) -> impl Iterator<Item = &Service> {
        self.noting(|| Read::Everything);
        self.groups.values().flat_map(|group| self.members(group)).map(|existing| &existing.row)
    }

    fn members<'a>(&'a self, group: &'a Group) -> impl Iterator<Item = &'a Checked> {
        group.members.positions().map(|at| &self.instances[at])
    }

    /// An instance by its node and id.
    pub fn instance(&self, node: &str, id: &str) -> Option<&Service> {
        Some(&self.checked(node, id)?.row)
    }

    fn checked(&self, node: &str, id: &str) -> Option<&Checked> {
        self.noting(|| Read::Row(Key::Service(node.into(), id.into())));
        Some(&self.instances[self.entry(node)?.position(&self.instances, id)?])
    }

    fn entry(&self, node: &str) -> Option<&NodeEntry> {
        self.nodes.get(&*folded(node))
    }

    /// The instances on a node, ordered by id.
    pub fn instances_on(&self, node: &str) -> impl Iterator<Item = &Service> {
        let mut all: Vec<_> = self.each_instance_on(node).collect();
        all.sort_by_cached_key(|row| &*row.id);
        all.into_iter()
    }

    /// The instances on a node, in no particular order.
    pub fn each_instance_on(&self, node: &str) -> impl Iterator<Item = &Service> {
        self.each_checked_on(node).map(|existing| &existing.row)
    }

    /// The instances on a node with their checks, in no particular order.
    pub fn each_checked_on(&self, node: &str) -> impl Iterator<Item = &Checked> {
        self.noting(|| Read::OnNode(node.into()));
        self.entry(node).into_iter().flat_map(|entry| entry.instances(&self.instances))
    }

    /// The numbers of some kinds of rows on a node, without looking at any.
    pub fn tally(&self, node: &str) -> Tally {
        self.noting(|| Read::OnNode(node.into()));
        self.entry(node).map(|entry| entry.tally).unwrap_or_default()
    }

    /// A copy of a check, by its node and id.
    pub fn check(&self, node: &str, id: &str) -> Option<Check> {
        self.check_ref(node, id).map(CheckRef::unpack)
    }

    /// A check by its node and id, read in place.
    pub fn check_ref(&self, node: &str, id: &str) -> Option<CheckRef<'_>> {
        self.noting(|| Read::Row(Key::Check(node.into(), id.into())));
        self.entry(node)?.check(&self.instances, id)
    }

    /// All checks, in no particular order.
    pub fn each_check(&self) -> impl Iterator<Item = CheckRef<'_>> {
        self.noting(|| Read::Everything);
        self.nodes.values().flat_map(|entry| entry.checks(&self.instances))
    }

    /// The checks of a node and its instances, in no particular order.
    pub fn each_check_on(&self, node: &str) -> impl Iterator<Item = CheckRef<'_>> {
        self.noting(|| Read::OnNode(node.into()));
        self.entry(node).into_iter().flat_map(|entry| entry.checks(&self.instances))
    }

    /// The checks of the node itself, ordered by id.
    pub fn node_checks(&self, node: &str) -> impl Iterator<Item = CheckRef<'_>> {
        self.noting(|| Read::ChecksOf(node.into(), ArcStr::new()));
        self.entry(node).into_iter().flat_map(NodeEntry::own_checks)
    }

    /// The checks of an instance, ordered by id.
    pub fn instance_checks(&self, node: &str, id: &str) -> impl Iterator<Item = CheckRef<'_>> {
        self.noting(|| Read::ChecksOf(node.into(), id.into()));
        self.checked(node, id).into_iter().flat_map(Checked::checks)
    }

    /// The checks of an instance, or of the node itself if the id is empty, ordered by id.
    #[doc(hidden)]
    pub fn checks_of(
        &self,
        node: &str,
        id: &str,
    ) -> impl ExactSizeIterator<Item = CheckRef<'_>> + use<'_> {
        self.noting(|| Read::ChecksOf(node.into(), id.into()));
        let (checks, instance) = if id.is_empty() {
            (self.entry(node).map(NodeEntry::own), None)
        } else {
            let checked = self.checked(node, id);
            (checked.map(Checked::packed), checked.map(|checked| &checked.row))
        };
        checks.unwrap_or_default().iter().map(move |check| check.of(instance))
    }

    /// How many checks of the node itself are neither passing nor warning.
    #[doc(hidden)]
    pub fn failing_node_checks(&self, node: &str) -> usize {
        self.noting(|| Read::ChecksOf(node.into(), ArcStr::new()));
        self.entry(node).map_or(0, NodeEntry::failing)
    }

    /// A key-value pair by its key.
    pub fn pair(&self, key: &str) -> Option<&Arc<Pair>> {
        self.noting(|| Read::Row(Key::Pair(key.into())));
        self.pairs.get(key)
    }

    /// The pairs whose keys have this prefix, ordered by key.
    pub fn pairs<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<Pair>> {
        self.noting(|| Read::Pairs(prefix.into()));
        from(&self.pairs, prefix)
            .take_while(move |(key, _)| key.starts_with(prefix))
            .map(|(_, p)| p)
    }

    /// The pairs that a session holds, ordered by key.
    pub fn held_by(&self, session: &str) -> impl Iterator<Item = &Arc<Pair>> {
        self.noting(|| Read::HeldBy(session.into()));
        self.locks.get(session).into_iter().flatten().filter_map(|key| self.pairs.get(key))
    }

    /// A session by its id.
    pub fn session(&self, id: &str) -> Option<&Arc<Session>> {
        self.noting(|| Read::Row(Key::Session(id.into())));
        self.sessions.get(id)
    }

    /// All sessions, ordered by id.
    pub fn sessions(&self) -> impl Iterator<Item = &Arc<Session>> {
        self.noting(|| Read::Everything);
        self.sessions.values()
    }

    /// The sessions that are bound to a check, or to the node if `check` is empty, ordered by id.
    #[doc(hidden)]
    pub fn sessions_bound_to(
        &self,
        node: &str,
        check: &ArcStr,
    ) -> impl Iterator<Item = &Arc<Session>> + use<'_> {
        self.noting(|| Read::BoundTo(node.into(), check.clone()));
        self.bindings.sessions(node, check).filter_map(|id| self.sessions.get(id))
    }

    /// Whether there may be any session. A mirror may not have learnt of the first one yet.
    pub(super) fn has_sessions(&self) -> bool {
        !self.sessions.is_empty() || self.is_recording()
    }

    /// An instance that was deregistered for being critical, by its id.
    pub fn tombstone(&self, id: &str) -> Option<&Arc<Tombstone>> {
        self.noting(|| Read::Row(Key::Tombstone(id.into())));
        self.tombstones.get(id)
    }

    /// All instances that were deregistered for being critical, ordered by id.
    pub fn tombstones(&self) -> impl Iterator<Item = &Arc<Tombstone>> {
        self.noting(|| Read::Everything);
        self.tombstones.values()
    }

    /// A note by its name.
    pub fn note(&self, name: &str) -> Option<&Arc<Note>> {
        self.noting(|| Read::Row(Key::Note(name.into())));
        self.notes.get(name)
    }

    /// The notes whose names have this prefix, ordered by name.
    pub fn notes<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<Note>> {
        self.noting(|| Read::Notes(prefix.into()));
        from(&self.notes, prefix).take_while(move |(name, _)| name.starts_with(prefix)).map(|n| n.1)
    }

    /// The network coordinates of all nodes, ordered by node and segment.
    pub fn coordinates(&self) -> impl Iterator<Item = &Arc<Coordinate>> {
        self.noting(|| Read::Everything);
        self.coordinates.values()
    }

    /// The network coordinates of a node, ordered by segment.
    pub fn coordinates_of(&self, node: &str) -> impl Iterator<Item = &Arc<Coordinate>> {
        self.noting(|| Read::Coordinates(node.into()));
        let node: ArcStr = folded(node).into();
        let from = (node.clone(), ArcStr::new());
        self.coordinates
            .range(from..)
            .take_while(move |(key, _)| key.0 == node)
            .map(|existing| existing.1)
    }

    /// A row of any kind by its key.
    pub fn row(&self, key: &Key) -> Option<Row> {
        match key {
            Key::Node(name) => self.node(name).cloned().map(Row::Node),
            Key::Service(node, id) => self.instance(node, id).cloned().map(Row::from),
            Key::Check(node, id) => self.check(node, id).map(Row::from),
            Key::Pair(key) => self.pair(key).cloned().map(Row::Pair),
            Key::Session(id) => self.session(id).cloned().map(Row::Session),
            Key::Tombstone(id) => self.tombstone(id).cloned().map(Row::Tombstone),
            Key::Note(name) => self.note(name).cloned().map(Row::Note),
            Key::Coordinate(node, segment) => {
                self.noting(|| Read::Row(key.clone()));
                let existing = self.coordinates.get(&(folded(node).into(), segment.clone()));
                existing.cloned().map(Row::Coordinate)
            }
        }
    }

    /// Counts the rows. This visits every node.
    pub fn count(&self) -> Rows {
        self.noting(|| Read::Everything);
        let mut rows =
            Rows { pairs: self.pairs.len(), sessions: self.sessions.len(), ..Rows::default() };
        for entry in self.nodes.values() {
            rows.nodes += usize::from(entry.row.is_some());
            let (services, checks) = entry.count();
            rows.services += services;
            rows.checks += checks;
        }
        rows
    }

    /// The index of the last change that may have affected these topics; at least 1.
    pub fn index_of(&self, topics: &[Topic]) -> Index {
        topics.iter().map(|topic| self.topic_index(topic)).max().unwrap_or(0).max(1)
    }

    /// The index that readers of these topics are given. As in Consul, it also moves with some changes
    /// that are not worth waking them for.
    pub fn shown_index_of(&self, topics: &[Topic]) -> Index {
        let shown = topics.iter().map(|topic| self.shown_index(topic));
        shown.max().unwrap_or(0).max(self.index_of(topics))
    }

    fn shown_index(&self, topic: &Topic) -> Index {
        // The index of a key that exists is its stamp, which is the same in every mirror.
        let is_exact = matches!(topic, Topic::Pair(key) if self.pairs.contains_key(key));
        if is_exact { 0 } else { self.related_index(topic).max(self.epoch) }
    }

    fn related_index(&self, topic: &Topic) -> Index {
        if *topic == Topic::Services {
            // Some clients look for new instances whenever this index has moved.
            self.indexes.services
        } else if let Topic::Pair(key) = topic
            && !self.pairs.contains_key(key)
            && !self.deletions.contains_key(key)
        {
            self.indexes.deleted
        } else if let Topic::Prefix(prefix) = topic
            && self.pairs(prefix).next().is_none()
            && self.deletions_under(prefix).next().is_none()
        {
            self.indexes.pairs
        } else {
            0
        }
    }

    fn topic_index(&self, topic: &Topic) -> Index {
        let node = |name: &str| self.nodes.get(name);
        match topic {
            Topic::Nodes => self.indexes.nodes,
            Topic::Node(name) => node(name).map_or(self.indexes.nodes, |entry| entry.index),
            Topic::NodeChecks(name) => {
                node(name).map_or(self.indexes.nodes, |entry| entry.checks_index)
            }
            Topic::Services => self.indexes.names,
            Topic::Catalog => self.indexes.catalog,
            Topic::Service(name) => {
                self.groups.get(name).map_or(self.indexes.emptied, |group| group.index)
            }
            Topic::ServiceChecks(name) => {
                self.groups.get(name).map_or(self.indexes.emptied, |group| group.checks_index)
            }
            Topic::Checks => self.indexes.checks,
            Topic::Pair(key) => match self.pairs.get(key) {
                Some(pair) => pair.stamp.modify,
                None => self.deletions.get(key).copied().unwrap_or(self.indexes.forgotten),
            },
            Topic::Prefix(prefix) => self.prefix_index(prefix),
            Topic::Sessions => self.indexes.sessions,
            Topic::Coordinates => self.indexes.coordinates,
        }
    }

    fn prefix_index(&self, prefix: &str) -> Index {
        let live = self.pairs(prefix).map(|pair| pair.stamp.modify);
        live.chain(self.deletions_under(prefix)).max().unwrap_or(0).max(self.indexes.forgotten)
    }

    /// When each deleted key with this prefix was deleted.
    fn deletions_under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = Index> {
        let deletions = from(&self.deletions, prefix);
        deletions.take_while(move |(key, _)| key.starts_with(prefix)).map(|(_, at)| *at)
    }
}

/// The entries from this key on.
fn from<'a, V>(
    map: &'a BTreeMap<ArcStr, V>,
    key: &str,
) -> impl Iterator<Item = (&'a ArcStr, &'a V)> {
    map.range::<str, _>((Bound::Included(key), Bound::Unbounded))
}
