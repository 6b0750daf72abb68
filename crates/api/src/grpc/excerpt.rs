//! A copy of the rows of some instances and their nodes, to which changes can be applied in both
//! directions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_store::{
    Row, Tables, folded,
    row::{Health, Service},
};

use super::pb;

/// What checks belong to: an instance, or a node. A node sorts just before its instances.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner {
    /// In lower case.
    node: ArcStr,
    /// Empty for the node itself.
    id: ArcStr,
}

impl Owner {
    fn new(node: &ArcStr, id: &ArcStr) -> Self {
        let lower = folded(node);
        let node = if *lower == **node { node.clone() } else { ArcStr::from(&*lower) };
        Self { node, id: id.clone() }
    }

    /// What a row is or belongs to.
    pub(super) fn of(row: &Row) -> Option<Self> {
        match row {
            Row::Node(node) => Some(Self::new(&node.name, &ArcStr::new())),
            Row::Service(instance) => Some(Self::from(&**instance)),
            Row::Check(check) => Some(Self::new(&check.node, &check.service)),
            Row::Pair(_)
            | Row::Session(_)
            | Row::Tombstone(_)
            | Row::Note(_)
            | Row::Coordinate(_) => None,
        }
    }

    /// Whether it is this instance, or its node.
    pub(super) fn covers(&self, instance: &Self) -> bool {
        self.node == instance.node && (self.id.is_empty() || self.id == instance.id)
    }

    fn node(&self) -> Self {
        Self { node: self.node.clone(), id: ArcStr::new() }
    }
}

impl From<&Service> for Owner {
    fn from(instance: &Service) -> Self {
        Self::new(&instance.node, &instance.id)
    }
}

/// Some instances and their nodes, whether they exist or not.
#[derive(Debug, Default)]
pub(super) struct Excerpt(BTreeMap<Owner, Entry>);

#[derive(Debug)]
struct Entry {
    row: Option<Row>,
    /// The statuses of its checks, by id.
    checks: BTreeMap<String, Health>,
}

impl Excerpt {
    pub(super) fn of(tables: &Tables, instances: &BTreeSet<Owner>) -> Self {
        let mut entries = BTreeMap::new();
        for owner in instances.iter().flat_map(|one| [one.node(), one.clone()]) {
            entries.entry(owner).or_insert_with_key(|Owner { node, id }: &Owner| {
                let row = if id.is_empty() {
                    tables.node(node).cloned().map(Row::Node)
                } else {
                    tables.instance(node, id).map(|row| Row::Service(Arc::new(row.clone())))
                };
                let checks = tables.checks_of(node, id);
                let checks = checks.map(|check| (check.id().into_owned(), check.packed.status));
                Entry { row, checks: checks.collect() }
            });
        }
        Self(entries)
    }

    /// Takes one row out and puts another in, as far as they belong here.
    pub(super) fn replace(&mut self, old: Option<&Row>, new: Option<&Row>) {
        match old.and_then(|row| Some((row, self.0.get_mut(&Owner::of(row)?)?))) {
            Some((Row::Check(check), entry)) => {
                entry.checks.remove(check.id.as_str());
            }
            Some((_, entry)) => entry.row = None,
            None => {}
        }
        match new.and_then(|row| Some((row, self.0.get_mut(&Owner::of(row)?)?))) {
            Some((Row::Check(check), entry)) => {
                entry.checks.insert(check.id.to_string(), check.status);
            }
            Some((row, entry)) => entry.row = Some(row.clone()),
            None => {}
        }
    }

    /// Its instances, each with its row if it exists.
    pub(super) fn instances(&self) -> impl Iterator<Item = (&Owner, Option<&Row>)> {
        let instances = self.0.iter().filter(|(owner, _)| !owner.id.is_empty());
        instances.map(|(owner, entry)| (owner, entry.row.as_ref()))
    }

    /// An instance that exists, with the name of its service.
    pub(super) fn instance(&self, one: &Owner) -> Option<(&str, pb::Instance)> {
        let (own, of_node) = (self.0.get(one)?, self.0.get(&one.node())?);
        let (Some(Row::Service(row)), Some(Row::Node(node))) = (&own.row, &of_node.row) else {
            return None;
        };
        let checks = own.checks.values().chain(of_node.checks.values());
        let worst = checks.map(|status| match status {
            Health::Passing => pb::Health::Passing,
            Health::Warning => pb::Health::Warning,
            Health::Critical | Health::Other => pb::Health::Critical,
        });
        let address = if row.address.is_empty() { &*node.address } else { &*row.address };
        let instance = pb::Instance {
            node: node.name.to_string(),
            id: row.id.to_string(),
            address: address.to_owned(),
            port: row.port.into(),
            tags: row.tags.iter().map(ToString::to_string).collect(),
            meta: row
                .meta
                .iter()
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
            health: worst.max().unwrap_or(pb::Health::Passing).into(),
        };
        Some((row.name.as_str(), instance))
    }
}
