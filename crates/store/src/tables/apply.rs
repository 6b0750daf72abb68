//! Applies changes of rows, keeping the lookup tables and the indexes of all topics up to date.

use std::{collections::BTreeMap, sync::Arc};

use arcstr::ArcStr;

use super::{Group, Instances, NodeEntry, Tables, Tally, Trace, folded};
use crate::{
    row::{Check, Index, Key, Node, Pair, Row, Service, Session},
    topic::Topic,
};

/// Most deleted keys that are remembered. Of the forgotten ones only the latest deletion is known.
const MAX_DELETIONS: usize = 65_536;

/// Longer keys are not remembered when they are deleted.
const LONG: usize = 1024;

/// The key of an instance or a check.
#[derive(Debug, Clone, Copy)]
struct OnNode<'a> {
    node: &'a str,
    id: &'a str,
}

fn shared(name: &str) -> ArcStr {
    folded(name).into()
}

/// Sets or removes the value of a key. Returns the previous one.
fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) -> Option<V> {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    }
}

/// What the members of a service are ordered by.
fn node_and_id<'a>(all: &'a Instances) -> impl Fn(u32) -> (&'a str, &'a str) {
    |at| (&all[at].row.node, &all[at].row.id)
}

impl Tables {
    /// Sets or removes a row, and adds what is affected to `trace`. Returns the row as it is stored.
    pub(crate) fn apply(
        &mut self,
        index: Index,
        key: &Key,
        mut after: Option<Row>,
        trace: &mut Trace,
    ) -> Option<Row> {
        if let Some(row) = &mut after {
            self.adopt(row);
        }
        macro_rules! row {
            ($kind:ident) => {
                if let Some(Row::$kind(row)) = &after { Some(Arc::clone(row)) } else { None }
            };
        }
        match key {
            Key::Node(name) => self.apply_node(index, name, row!(Node), trace),
            Key::Service(node, id) => {
                self.apply_service(index, OnNode { node, id }, row!(Service).as_deref(), trace);
            }
            Key::Check(node, id) => {
                self.apply_check(index, OnNode { node, id }, row!(Check).as_deref(), trace);
            }
            Key::Pair(key) => self.apply_pair(index, key, row!(Pair), trace),
            Key::Session(id) => self.apply_session(index, id, row!(Session).as_ref(), trace),
            Key::Tombstone(id) => drop(set(&mut self.tombstones, id.clone(), row!(Tombstone))),
            Key::Note(name) => drop(set(&mut self.notes, name.clone(), row!(Note))),
            Key::Coordinate(node, segment) => {
                self.indexes.coordinates = index;
                trace.topics.push(Topic::Coordinates);
                set(&mut self.coordinates, (shared(node), segment.clone()), row!(Coordinate));
            }
        }
        after
    }

    /// Lets an instance or a check spell its node as the node does, and share what it can with other
    /// rows. There are few rows of other kinds.
    fn adopt(&mut self, row: &mut Row) {
        let respelt = |name: &str| self.node(name).filter(|node| node.name != name);
        if let Row::Service(row) = row {
            if let Some(node) = respelt(&row.node) {
                *row = Arc::new(Service::clone(row).on(&node.name));
            }
            self.texts.share_service(Arc::make_mut(row));
        } else if let Row::Check(row) = row {
            if let Some(node) = respelt(&row.node) {
                *row = Arc::new(Check::clone(row).on(&node.name));
            }
            self.texts.share_check(Arc::make_mut(row));
        }
    }

    fn apply_session(
        &mut self,
        index: Index,
        id: &ArcStr,
        after: Option<&Arc<Session>>,
        trace: &mut Trace,
    ) {
        self.indexes.sessions = index;
        trace.topics.push(Topic::Sessions);
        let before = set(&mut self.sessions, id.clone(), after.cloned());
        self.bindings.replace(before.as_deref(), after.map(Arc::as_ref));
    }

    fn apply_pair(
        &mut self,
        index: Index,
        key: &ArcStr,
        after: Option<Arc<Pair>>,
        trace: &mut Trace,
    ) {
        trace.topics.push(Topic::Pair(key.clone()));
        self.indexes.pairs = index;
        let before = self.pairs.remove(key);
        if let Some(holder) = before.as_ref().map(|pair| &pair.session)
            && let Some(existing) = self.locks.get_mut(holder)
        {
            existing.remove(key);
            if existing.is_empty() {
                self.locks.remove(holder);
            }
        }
        trace.deletion(key, self.deletions.get(key).copied());
        if let Some(pair) = after {
            self.deletions.remove(key);
            if !pair.session.is_empty() {
                let existing = self.locks.entry(pair.session.clone()).or_default();
                existing.insert(pair.key.clone());
            }
            self.pairs.insert(pair.key.clone(), pair);
        } else {
            self.indexes.deleted = index;
            if key.len() <= LONG {
                self.deletions.insert(key.clone(), index);
            } else {
                self.indexes.forgotten = index;
            }
        }
    }

    /// Forgets half of the deleted keys if there are too many. Call it after each transaction.
    pub(crate) fn limit_deletions(&mut self) {
        if self.deletions.len() > MAX_DELETIONS {
            let mut times: Vec<Index> = self.deletions.values().copied().collect();
            let middle = times.len() / 2;
            let (_, forgotten, _) = times.select_nth_unstable(middle);
            let forgotten = *forgotten;
            self.deletions.retain(|_, at| *at > forgotten);
            self.indexes.forgotten = self.indexes.forgotten.max(forgotten);
        }
    }

    fn apply_node(
        &mut self,
        index: Index,
        name: &ArcStr,
        after: Option<Arc<Node>>,
        trace: &mut Trace,
    ) {
        let folded = shared(name);
        self.indexes.nodes = index;
        self.indexes.catalog = index;
        trace.topics.extend([Topic::Nodes, Topic::Catalog, Topic::Node(folded.clone())]);
        let entry = self.nodes.entry(folded.clone()).or_insert_with(|| NodeEntry::new(index));
        trace.node(&folded, entry);
        entry.index = index;
        let by_id = |node: &Arc<Node>| {
            (!node.id.is_empty()).then(|| (node.id.to_ascii_lowercase().into(), folded.clone()))
        };
        if let Some(before) = entry.row.as_ref().and_then(by_id) {
            self.node_ids.remove(&before);
        }
        self.node_ids.extend(after.as_ref().and_then(by_id));
        entry.row = after;
        if entry.row.is_none() {
            entry.checks_index = index;
            trace.topics.push(Topic::NodeChecks(folded.clone()));
        }
        self.touch_groups_on(index, &folded, trace);
        self.drop_empty_node(&folded);
    }

    /// Updates all services on a node after a change that affects all of its instances.
    fn touch_groups_on(&mut self, index: Index, node: &str, trace: &mut Trace) {
        let Some((node, entry)) = self.nodes.get_key_value(node) else { return };
        // A service that comes to the node later in the transaction is updated then.
        if entry.services().next().is_none() || !trace.touch_services_on(node, index) {
            return;
        }
        for name in entry.services() {
            if let Some(group) = self.groups.get_mut(name) {
                trace.service(name, group);
                group.index = index;
            }
            trace.topics.push(Topic::Service(name.clone()));
        }
    }

    fn apply_service(
        &mut self,
        index: Index,
        key: OnNode<'_>,
        now: Option<&Service>,
        trace: &mut Trace,
    ) {
        let OnNode { node, id } = key;
        let folded = self.node_name(node);
        let existing =
            self.nodes.get(&folded).and_then(|entry| entry.position(&self.instances, id));
        let before = existing.map(|at| self.instances[at].row.clone());
        let name = now.map(|now| self.service_name(&now.name));
        if let Some(at) = existing {
            self.leave(index, at, name.as_ref(), trace);
        }
        let entry = self.nodes.entry(folded.clone()).or_insert_with(|| NodeEntry::new(index));
        trace.node(&folded, entry);
        entry.index = index;
        (self.indexes.catalog, self.indexes.services) = (index, index);
        trace.topics.extend([Topic::Catalog, Topic::Node(folded.clone())]);
        entry.tally.replace(before.as_ref().map(Tally::of_instance), now.map(Tally::of_instance));
        let former = before.as_ref().map(|before| super::folded(&before.name));
        entry.count_instance(former.as_deref(), name.as_ref());
        let position = match (existing, now.cloned()) {
            (None, now) => now.map(|now| entry.add_instance(&mut self.instances, now)),
            (Some(at), Some(now)) => {
                self.instances[at].replace(now, &mut self.texts);
                Some(at)
            }
            (Some(at), None) => {
                entry.remove_instance(&mut self.instances, at, &mut self.texts);
                None
            }
        };
        let has_checks = position.is_some_and(|at| self.instances[at].checks().next().is_some());
        let shown = [before.as_ref(), now].map(|row| row.map(|row| (&row.name, &row.tags)));
        if shown[0] != shown[1] {
            if self.service_list.replace(before.as_ref(), now) {
                self.indexes.names = index;
                trace.topics.push(Topic::Services);
            }
            if has_checks {
                self.touch_checks(index, &folded, trace);
            }
        }
        if let (Some(name), Some(at)) = (name, position) {
            let new = || Group { name: name.clone(), checks_index: index, ..Group::default() };
            let group = self.groups.entry(name.clone()).or_insert_with(new);
            trace.service(&name, group);
            group.members.insert(at, node_and_id(&self.instances));
            group.index = index;
            trace.topics.push(Topic::Service(name.clone()));
            if has_checks {
                group.checks_index = index;
                trace.topics.push(Topic::ServiceChecks(name));
            }
        }
        self.drop_empty_node(&folded);
    }

    /// Removes an instance from a service, or prepares its replacement if it stays in the same one.
    fn leave(&mut self, index: Index, at: u32, new: Option<&ArcStr>, trace: &mut Trace) {
        let name = shared(&self.instances[at].row.name);
        let Some(group) = self.groups.get_mut(&name) else { return };
        group.members.remove(at, node_and_id(&self.instances));
        if new == Some(&name) {
            return;
        }
        trace.service(&name, group);
        (group.index, group.checks_index) = (index, index);
        if group.members.is_empty() {
            self.groups.remove(&name);
            self.indexes.emptied = index;
        }
        trace.topics.extend([Topic::Service(name.clone()), Topic::ServiceChecks(name)]);
    }

    fn apply_check(
        &mut self,
        index: Index,
        key: OnNode<'_>,
        after: Option<&Check>,
        trace: &mut Trace,
    ) {
        let OnNode { node, id } = key;
        let folded = self.node_name(node);
        let entry = self.nodes.entry(folded.clone()).or_default();
        let before = entry.check(&self.instances, id);
        let is_quiet = before.zip(after).is_some_and(|(before, after)| before.stamp == after.stamp);
        let former = before.map(|before| before.service().clone());
        let counted = before.map(|check| Tally::of_check(&check, check.status));
        entry.tally.replace(counted, after.map(|check| Tally::of_check(check, check.status)));
        match after {
            Some(check) => entry.put_check(&mut self.instances, check, &mut self.texts),
            None => entry.remove_check(&mut self.instances, id),
        }
        if let Some(former) = former.as_ref().filter(|_| !is_quiet) {
            self.touch_check(index, &folded, former, trace);
        }
        if let Some(check) = after.filter(|check| former.as_ref() != Some(&check.service)) {
            self.touch_check(index, &folded, &check.service, trace);
        }
        if !is_quiet {
            self.touch_checks(index, &folded, trace);
        }
        self.drop_empty_node(&folded);
    }

    /// Updates the service of the instance that a check belongs to, or all services on the node if
    /// the check belongs to none.
    fn touch_check(&mut self, index: Index, node: &str, of: &str, trace: &mut Trace) {
        let existing = self.nodes.get(node).and_then(|entry| entry.position(&self.instances, of));
        let Some(at) = existing else {
            return self.touch_groups_on(index, node, trace);
        };
        if let Some(group) = self.groups.get_mut(&*folded(&self.instances[at].row.name)) {
            let known = group.name.clone();
            trace.service(&known, group);
            (group.index, group.checks_index) = (index, index);
            let name = || group.name.clone();
            trace.topics.extend([Topic::Service(name()), Topic::ServiceChecks(name())]);
        }
    }

    /// The name of a node in lower case, without a copy if there is such a node.
    fn node_name(&self, node: &str) -> ArcStr {
        let name = folded(node);
        self.nodes
            .get_key_value(&*name)
            .map_or_else(|| (&*name).into(), |(existing, _)| existing.clone())
    }

    /// The name of a service in lower case, without a copy if there is such a service.
    fn service_name(&self, service: &str) -> ArcStr {
        let name = folded(service);
        self.groups.get(&*name).map_or_else(|| (&*name).into(), |group| group.name.clone())
    }

    fn touch_checks(&mut self, index: Index, node: &ArcStr, trace: &mut Trace) {
        self.indexes.checks = index;
        if let Some(entry) = self.nodes.get_mut(node) {
            trace.node(node, entry);
            entry.checks_index = index;
        }
        trace.topics.extend([Topic::Checks, Topic::NodeChecks(node.clone())]);
    }

    fn drop_empty_node(&mut self, name: &str) {
        if self.nodes.get(name).is_some_and(|entry| entry.row.is_none() && entry.count() == (0, 0))
        {
            self.nodes.remove(name);
        }
    }
}
