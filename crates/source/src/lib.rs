//! Sources of instances other than the configuration and the API.
//!
//! A `feed::Source` lists what exists, and its `Feed` turns the lists into `Change`s for the agent.
//! A source owns its instances: no other source, and no reload of the configuration, removes them.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::collections::BTreeMap;

use rollcall_model::{CheckId, InstanceId};
use rollcall_monitor::checks::{Registration, grace::Grace};

pub mod consul;
pub mod feed;
pub mod kubernetes;
pub mod sd;
pub mod sharding;

/// The name of a source, in metrics and in the metadata of its instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceId(pub &'static str);

/// An instance that a source has found.
#[derive(Debug, Clone, PartialEq)]
pub struct Discovered {
    /// Its metadata must name the source ([`rollcall_monitor::checks::discovered::SOURCE`]).
    pub registration: Registration,
    pub graces: Vec<(CheckId, Grace)>,
    /// Changes whenever the source learns something that a probe should confirm at once.
    pub revision: u64,
}

impl Discovered {
    pub const fn id(&self) -> &InstanceId {
        &self.registration.instance.id
    }
}

/// A change in the instances of one source.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// These are all instances. Those that stay the same continue undisturbed.
    Reset(Vec<Discovered>),
    /// This instance is new or has changed.
    Upsert(Discovered),
    /// This instance is gone.
    Remove(InstanceId),
    /// This instance is to be probed now.
    Recheck(InstanceId),
}

/// Turns successive complete lists into changes.
#[derive(Debug, Default)]
struct Differ {
    last: Option<BTreeMap<InstanceId, Discovered>>,
}

impl Differ {
    /// The changes since the last list; a [`Change::Reset`] for the first.
    fn changes(&mut self, list: Vec<Discovered>) -> Vec<Change> {
        let now: BTreeMap<_, _> = list.into_iter().map(|one| (one.id().clone(), one)).collect();
        let mut changes = Vec::new();
        if let Some(last) = &self.last {
            let gone = last.keys().filter(|id| !now.contains_key(id));
            changes.extend(gone.cloned().map(Change::Remove));
            for (id, one) in now.iter().filter(|(id, one)| last.get(id) != Some(one)) {
                changes.push(Change::Upsert(one.clone()));
                if last.get(id).is_none_or(|before| before.revision != one.revision) {
                    changes.push(Change::Recheck(id.clone()));
                }
            }
        } else {
            changes.push(Change::Reset(now.values().cloned().collect()));
        }
        self.last = Some(now);
        changes
    }

    /// Like [`Differ::changes`], but a reset instead of more than `most` changes.
    fn changes_or_reset(&mut self, list: Vec<Discovered>, most: usize) -> Vec<Change> {
        let changes = self.changes(list);
        match &self.last {
            Some(all) if changes.len() > most => {
                vec![Change::Reset(all.values().cloned().collect())]
            }
            Some(_) | None => changes,
        }
    }

    /// The changes since the last list, which leave alone what no list has had.
    fn changes_without_reset(&mut self, list: Vec<Discovered>) -> Vec<Change> {
        self.last.get_or_insert_default();
        self.changes(list)
    }

    /// Makes the next list count as the first.
    fn forget(&mut self) {
        self.last = None;
    }
}

#[cfg(any(test, feature = "testing"))]
pub mod testing;

#[cfg(test)]
mod tests {
    use super::{testing::discovered, *};

    #[test]
    fn the_first_list_resets_and_later_ones_give_only_what_differs() {
        let [a, b, c] = ["a", "b", "c"].map(|id| discovered(SourceId("test"), id, "1"));
        let mut differ = Differ::default();
        let both = vec![a.clone(), b.clone()];
        assert_eq!(differ.changes(both.clone()), [Change::Reset(both.clone())]);
        assert_eq!(differ.changes(both), []);
        assert_eq!(
            differ.changes(vec![b.clone(), c.clone()]),
            [
                Change::Remove(a.id().clone()),
                Change::Upsert(c.clone()),
                Change::Recheck(c.id().clone())
            ]
        );
        differ.forget();
        assert_eq!(differ.changes(vec![b.clone()]), [Change::Reset(vec![b])]);
    }

    #[test]
    fn only_a_new_revision_asks_for_a_probe() {
        let mut one = discovered(SourceId("test"), "a", "1");
        let mut differ = Differ::default();
        differ.changes(vec![one.clone()]);
        one.graces.push(("tcp".parse().unwrap(), Grace::Starting));
        assert_eq!(differ.changes(vec![one.clone()]), [Change::Upsert(one.clone())]);
        one.revision += 1;
        assert_eq!(differ.changes(vec![one.clone()])[1], Change::Recheck(one.id().clone()));
    }
}
