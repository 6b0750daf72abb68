//! Finds the position of a value by a key that is inside the value.

use std::hash::{BuildHasher as _, Hash};

use hashbrown::HashTable;

/// A hash table of positions. It does not store keys, so an entry takes five bytes, and each call
/// needs `key_at`, which tells the key of the value at a position.
#[derive(Debug, Default)]
pub struct Lookup {
    positions: HashTable<u32>,
    hasher: foldhash::fast::RandomState,
}

impl Lookup {
    /// The position of the value with this key.
    pub fn get<K: Hash + Eq>(&self, key: &K, key_at: impl Fn(u32) -> K) -> Option<u32> {
        self.positions.find(self.hasher.hash_one(key), |at| key_at(*at) == *key).copied()
    }

    /// Adds a position, whose key must not be in the table yet.
    pub fn insert<K: Hash>(&mut self, position: u32, key_at: impl Fn(u32) -> K) {
        let hash = |at: &u32| self.hasher.hash_one(key_at(*at));
        self.positions.insert_unique(hash(&position), position, hash);
    }

    /// Removes the position of the value with this key, and returns it.
    pub fn remove<K: Hash + Eq>(&mut self, key: &K, key_at: impl Fn(u32) -> K) -> Option<u32> {
        let found = self.positions.find_entry(self.hasher.hash_one(key), |at| key_at(*at) == *key);
        Some(found.ok()?.remove().0)
    }

    /// All positions, in no particular order.
    pub fn positions(&self) -> impl ExactSizeIterator<Item = u32> {
        self.positions.iter().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_found_by_the_keys_at_them() {
        let key_at = |at: u32| format!("key-{at}");
        let mut lookup = Lookup::default();
        (0..1000).for_each(|at| lookup.insert(at, key_at));
        assert_eq!(lookup.remove(&key_at(7), key_at), Some(7));
        for at in 0..1000 {
            assert_eq!(lookup.get(&key_at(at), key_at), (at != 7).then_some(at));
        }
        assert_eq!(lookup.positions().len(), 999);
    }
}
