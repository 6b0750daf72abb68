//! A node with its instances and checks, and how they are found.

use std::{collections::BTreeMap, hash::BuildHasher as _, mem, sync::Arc};

use arcstr::ArcStr;
use hashbrown::HashTable;

use rollcall_model::compact::{Few, Lookup, Slab};

use super::{
    packed::{CheckRef, PackedCheck, blanks, search},
    tally::Tally,
    text::Texts,
};
use crate::row::{Check, Health, Index, Node, Service};

/// An instance with its checks.
#[derive(Debug, Clone)]
pub struct Checked {
    /// The instance.
    pub row: Service,
    /// Ordered by id.
    checks: Few<PackedCheck>,
}

impl Checked {
    /// Its checks, ordered by id.
    pub fn checks(&self) -> impl Iterator<Item = CheckRef<'_>> {
        self.checks.iter().map(|check| check.of(Some(&self.row)))
    }

    pub(super) fn packed(&self) -> &[PackedCheck] {
        &self.checks
    }

    /// Replaces the instance by one with the same id.
    pub(super) fn replace(&mut self, row: Service, texts: &mut Texts) {
        // Keep the existing string, which others share.
        let row = Service { id: self.row.id.clone(), ..row };
        let before = mem::replace(&mut self.row, row);
        if blanks(Some(&before)) != blanks(Some(&self.row)) {
            for check in self.checks.iter_mut() {
                let whole = check.of(Some(&before)).unpack();
                *check = PackedCheck::new(&whole, Some(&self.row), texts);
            }
        }
    }
}

/// The instances of all nodes.
pub(super) type Instances = Slab<Checked>;

/// A node and everything registered on it.
#[derive(Debug, Default)]
pub(super) struct NodeEntry {
    pub(super) row: Option<Arc<Node>>,
    /// The positions of its instances, by id.
    instances: Lookup,
    /// The number of checks that its instances have.
    owned: usize,
    /// For those of them whose id does not [name](named) their instance, the hash of the id and the
    /// position of the instance.
    owners: HashTable<(u32, u32)>,
    hasher: foldhash::fast::RandomState,
    /// The checks of the node itself, and of instances it does not have, ordered by id.
    own: Vec<PackedCheck>,
    /// How many of those are neither passing nor warning.
    failing: usize,
    /// The number of its instances of each service, by the service's name in lower case.
    services: BTreeMap<ArcStr, u32>,
    pub(super) tally: Tally,
    pub(super) index: Index,
    pub(super) checks_index: Index,
}

/// Where a check is: the position of its instance, if any, and its index among the checks there.
type Position = (Option<u32>, usize);

/// The instance that a check with a default id belongs to: `service:INSTANCE` or `INSTANCE:CHECK`.
fn named(check: &str) -> Option<&str> {
    check.strip_prefix("service:").or_else(|| Some(check.rsplit_once(':')?.0))
}

/// A hash of 32 bits for the table, which looks at both ends of 64.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

/// One if the check is neither passing nor warning, else zero.
fn failing(check: &PackedCheck) -> usize {
    matches!(check.status, Health::Critical | Health::Other).into()
}

impl NodeEntry {
    /// A node without a row. Its indexes must not be lower than those reported while it was absent.
    pub(super) fn new(index: Index) -> Self {
        Self { index, checks_index: index, ..Self::default() }
    }

    /// The number of instances and of checks.
    pub(super) fn count(&self) -> (usize, usize) {
        (self.instances.positions().len(), self.owned + self.own.len())
    }

    /// The names of the services that have instances here, in lower case.
    pub(super) fn services(&self) -> impl Iterator<Item = &ArcStr> {
        self.services.keys()
    }

    /// Counts an instance for the service `now`, and no longer for the service `before`.
    pub(super) fn count_instance(&mut self, before: Option<&str>, now: Option<&ArcStr>) {
        if let Some(now) = now {
            *self.services.entry(now.clone()).or_default() += 1;
        }
        if let Some(before) = before
            && let Some(count) = self.services.get_mut(before)
        {
            *count -= 1;
            if *count == 0 {
                self.services.remove(before);
            }
        }
    }

    /// The position of the instance with this id.
    pub(super) fn position(&self, all: &Instances, id: &str) -> Option<u32> {
        self.instances.get(&id, |at| &*all[at].row.id)
    }

    /// The instances, in no particular order.
    pub(super) fn instances<'a>(&'a self, all: &'a Instances) -> impl Iterator<Item = &'a Checked> {
        self.instances.positions().map(|at| &all[at])
    }

    /// Adds an instance with a new id, and returns its position.
    pub(super) fn add_instance(&mut self, all: &mut Instances, row: Service) -> u32 {
        let position = all.insert(Checked { row, checks: Few::None });
        self.instances.insert(position, |at| &*all[at].row.id);
        position
    }

    /// Removes the instance at a position. Checks that it still has stay with the node.
    pub(super) fn remove_instance(&mut self, all: &mut Instances, at: u32, texts: &mut Texts) {
        let left: Vec<_> = all[at].checks().map(CheckRef::unpack).collect();
        for check in &left {
            self.remove_check(all, &check.id);
        }
        self.instances.remove(&&*all[at].row.id, |at| &*all[at].row.id);
        all.remove(at);
        for check in &left {
            self.put_check(all, check, texts);
        }
    }

    /// The checks that belong to no instance, ordered by id.
    pub(super) fn own_checks(&self) -> impl Iterator<Item = CheckRef<'_>> {
        self.own.iter().map(|check| check.of(None))
    }

    pub(super) fn own(&self) -> &[PackedCheck] {
        &self.own
    }

    /// How many checks that belong to no instance are neither passing nor warning.
    pub(super) const fn failing(&self) -> usize {
        self.failing
    }

    /// All checks, in no particular order.
    pub(super) fn checks<'a>(&'a self, all: &'a Instances) -> impl Iterator<Item = CheckRef<'a>> {
        self.own_checks().chain(self.instances(all).flat_map(Checked::checks))
    }

    /// The check with this id.
    pub(super) fn check<'a>(&'a self, all: &'a Instances, id: &str) -> Option<CheckRef<'a>> {
        Some(match self.locate(all, id)? {
            (Some(owner), at) => all[owner].checks[at].of(Some(&all[owner].row)),
            (None, at) => self.own[at].of(None),
        })
    }

    /// Adds a check to its instance, or to the node itself, in place of any with its id.
    pub(super) fn put_check(&mut self, all: &mut Instances, check: &Check, texts: &mut Texts) {
        let Some(owner) = self.position(all, &check.service) else {
            let packed = PackedCheck::new(check, None, texts);
            self.failing += failing(&packed);
            match search(&self.own, None, &check.id) {
                Ok(at) => self.failing -= failing(&mem::replace(&mut self.own[at], packed)),
                Err(at) => {
                    self.remove_check(all, &check.id);
                    self.own.insert(at, packed);
                }
            }
            return;
        };
        let Checked { row, checks } = &mut all[owner];
        let packed = PackedCheck::new(check, Some(row), texts);
        match search(checks, Some(row), &check.id) {
            Ok(at) => checks[at] = packed,
            Err(at) => {
                self.remove_check(all, &check.id);
                all[owner].checks.insert(at, packed);
                self.owned += 1;
                if named(&check.id) != Some(&check.service) {
                    let hash = self.hash(&check.id);
                    self.owners.insert_unique(widened(hash), (hash, owner), |existing| {
                        widened(existing.0)
                    });
                }
            }
        }
    }

    /// Removes the check with this id, if there is one.
    pub(super) fn remove_check(&mut self, all: &mut Instances, id: &str) {
        match self.locate(all, id) {
            Some((Some(owner), at)) => {
                all[owner].checks.remove(at);
                self.owned -= 1;
                let hash = self.hash(id);
                let entry =
                    self.owners.find_entry(widened(hash), |existing| *existing == (hash, owner));
                if let Ok(entry) = entry
                    && named(id) != Some(&all[owner].row.id)
                {
                    entry.remove();
                }
            }
            Some((None, at)) => self.failing -= failing(&self.own.remove(at)),
            None => {}
        }
    }

    fn locate(&self, all: &Instances, id: &str) -> Option<Position> {
        let hash = self.hash(id);
        let hashed = self.owners.iter_hash(widened(hash)).filter(|existing| existing.0 == hash);
        let named = named(id).and_then(|instance| self.position(all, instance));
        let owned = named.into_iter().chain(hashed.map(|existing| existing.1)).find_map(|owner| {
            let Checked { row, checks } = &all[owner];
            Some((Some(owner), search(checks, Some(row), id).ok()?))
        });
        owned.or_else(|| Some((None, search(&self.own, None, id).ok()?)))
    }

    #[expect(clippy::cast_possible_truncation, reason = "the lowest bits are wanted")]
    fn hash(&self, id: &str) -> u32 {
        self.hasher.hash_one(id) as u32
    }
}
