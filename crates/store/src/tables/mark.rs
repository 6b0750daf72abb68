//! The indexes of all topics, as a snapshot holds them, and as they were before a transaction. Rows do
//! not tell them, since deleted ones are missing.

use std::collections::BTreeSet;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{Group, Indexes, NodeEntry, Tables};
use crate::{row::Index, topic::Topic};

/// The index of one part of the store.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Mark {
    /// The indexes of each kind of change.
    Kinds(Indexes),
    /// The indexes of a node and of its checks, by its name in lower case.
    Node(ArcStr, Index, Index),
    /// The indexes of a service and of its checks, by its name in lower case.
    Service(ArcStr, Index, Index),
    /// The index at which a key was deleted; zero if that is not known.
    #[serde(rename = "grave")]
    Deletion(ArcStr, Index),
}

/// What a transaction has affected, and the indexes of all that before it.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    pub(crate) topics: Vec<Topic>,
    kinds: Indexes,
    before: Vec<Mark>,
    /// The nodes on which all services have been given the index `touched_at`.
    touched: BTreeSet<ArcStr>,
    touched_at: Index,
}

impl Trace {
    /// The trace of a transaction that begins now.
    pub(crate) fn of(tables: &Tables) -> Self {
        let (topics, before, touched) = (Vec::new(), Vec::new(), BTreeSet::new());
        Self { topics, kinds: tables.indexes, before, touched, touched_at: 0 }
    }

    /// Forgets the topics and the former indexes.
    pub(crate) fn clear(&mut self) {
        self.topics.clear();
        self.before.clear();
    }

    /// Records that all services on a node get this index. Returns whether they have yet to.
    pub(super) fn touch_services_on(&mut self, node: &ArcStr, index: Index) -> bool {
        if self.touched_at != index {
            self.touched.clear();
            self.touched_at = index;
        }
        self.touched.insert(node.clone())
    }

    pub(super) fn node(&mut self, name: &ArcStr, entry: &NodeEntry) {
        self.before.push(Mark::Node(name.clone(), entry.index, entry.checks_index));
    }

    pub(super) fn service(&mut self, name: &ArcStr, group: &Group) {
        self.before.push(Mark::Service(name.clone(), group.index, group.checks_index));
    }

    pub(super) fn deletion(&mut self, key: &ArcStr, at: Option<Index>) {
        self.before.push(Mark::Deletion(key.clone(), at.unwrap_or(0)));
    }
}

impl Tables {
    /// The indexes of everything.
    pub(crate) fn marks(&self) -> Vec<Mark> {
        let nodes = self.nodes.iter();
        let nodes = nodes.map(|(name, e)| Mark::Node(name.clone(), e.index, e.checks_index));
        let groups = self.groups.iter();
        let groups = groups.map(|(name, g)| Mark::Service(name.clone(), g.index, g.checks_index));
        let deletions = self.deletions.iter().map(|(key, at)| Mark::Deletion(key.clone(), *at));
        std::iter::once(Mark::Kinds(self.indexes))
            .chain(nodes)
            .chain(groups)
            .chain(deletions)
            .collect()
    }

    /// Restores an index after all rows of a snapshot.
    pub(crate) fn restore(&mut self, mark: Mark) {
        match mark {
            Mark::Kinds(indexes) => self.indexes = indexes,
            Mark::Node(name, index, checks) => {
                if let Some(entry) = self.nodes.get_mut(&name) {
                    (entry.index, entry.checks_index) = (index, checks);
                }
            }
            Mark::Service(name, index, checks) => {
                if let Some(group) = self.groups.get_mut(&name) {
                    (group.index, group.checks_index) = (index, checks);
                }
            }
            Mark::Deletion(key, 0) => drop(self.deletions.remove(&key)),
            Mark::Deletion(key, at) => drop(self.deletions.insert(key, at)),
        }
    }

    /// Restores all indexes that a transaction has changed, after its rows have been restored.
    pub(crate) fn restore_all(&mut self, trace: Trace) {
        trace.before.into_iter().rev().for_each(|mark| self.restore(mark));
        // What has been forgotten is not known again.
        let forgotten = self.indexes.forgotten.min(self.index).max(trace.kinds.forgotten);
        self.indexes = Indexes { forgotten, ..trace.kinds };
    }

    /// Stops telling apart what happened before this index. A mirror that has just listed its rows
    /// cannot; once all mirrors do the same, they show the same indexes.
    pub(crate) fn begin_epoch(&mut self, index: Index) {
        self.epoch = index;
        self.deletions.clear();
        self.indexes.forgotten = self.indexes.forgotten.max(self.indexes.deleted);
    }

    /// Begins with a snapshot of this index. Until their indexes are restored, everything may have
    /// changed with it.
    pub(crate) fn begin_at(&mut self, index: Index) {
        self.index = index;
        self.indexes = Indexes {
            nodes: index,
            services: index,
            names: index,
            catalog: index,
            checks: index,
            sessions: index,
            coordinates: index,
            pairs: index,
            deleted: index,
            forgotten: index,
            emptied: index,
        };
    }
}
