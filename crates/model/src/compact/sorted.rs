//! Positions of values, in the order of keys that are inside the values.

/// Most positions in a run, which is what an insertion has to move.
const RUN: usize = 256;

/// An ordered set of positions, four to eight bytes each. It does not store keys, so each call needs
/// `key_at`, which tells the key of the value at a position. No two may have the same key.
#[derive(Debug, Default)]
pub struct Sorted {
    /// None of them is empty.
    runs: Vec<Vec<u32>>,
}

impl Sorted {
    /// Whether there are no positions.
    pub const fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Adds a position.
    pub fn insert<K: Ord>(&mut self, position: u32, key_at: impl Fn(u32) -> K) {
        let (run, at) = self.behind(&key_at(position), key_at);
        let Some(held) = self.runs.get_mut(run) else {
            self.runs = vec![vec![position]];
            return;
        };
        held.insert(at, position);
        if held.len() == RUN {
            let halves = [&held[..RUN / 2], &held[RUN / 2..]].map(Vec::from);
            self.runs.splice(run..=run, halves);
        }
    }

    /// Removes a position, if it is there. Its key must still be the one it was added with.
    pub fn remove<K: Ord>(&mut self, position: u32, key_at: impl Fn(u32) -> K) {
        let (run, _) = self.behind(&key_at(position), key_at);
        let Some(held) = self.runs.get_mut(run) else { return };
        held.retain(|held| *held != position);
        if held.is_empty() {
            self.runs.remove(run);
        }
    }

    /// All positions.
    pub fn positions(&self) -> impl Iterator<Item = u32> {
        self.runs.iter().flatten().copied()
    }

    /// The positions whose keys are greater than this one.
    pub fn after<'a, K: Ord, F: Fn(u32) -> K>(
        &'a self,
        key: &K,
        key_at: F,
    ) -> impl Iterator<Item = u32> + use<'a, K, F> {
        let (run, at) = self.behind(key, key_at);
        self.runs[run..].iter().flatten().skip(at).copied()
    }

    /// The run that a key belongs to, and the place in it behind that key.
    fn behind<K: Ord>(&self, key: &K, key_at: impl Fn(u32) -> K) -> (usize, usize) {
        let run = self.runs.partition_point(|run| key_at(run[0]) <= *key).saturating_sub(1);
        (run, self.runs.get(run).map_or(0, |run| run.partition_point(|at| key_at(*at) <= *key)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_holds_what_a_tree_holds(
            toggled in prop::collection::vec(0_u32..1500, 0..1500),
            from: u32,
        ) {
            let key_at = u32::reverse_bits;
            let (mut sorted, mut tree) = (Sorted::default(), BTreeMap::new());
            for at in toggled {
                if tree.remove(&key_at(at)).is_some() {
                    sorted.remove(at, key_at);
                } else {
                    tree.insert(key_at(at), at);
                    sorted.insert(at, key_at);
                }
            }
            prop_assert!(sorted.positions().eq(tree.values().copied()));
            for from in [from, key_at(from % 1500)] {
                let later = tree.iter().filter(|(key, _)| **key > from).map(|(_, at)| *at);
                prop_assert!(sorted.after(&from, key_at).eq(later));
            }
            for at in tree.into_values() {
                sorted.remove(at, key_at);
            }
            prop_assert!(sorted.is_empty());
        }
    }
}
