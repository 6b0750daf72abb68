//! The saved state of many checks, until they are registered again.

use std::collections::HashMap;

use rollcall_model::CheckKey;

use crate::state::Stats;

/// Number of maps. With 100,000 checks each takes 100 KiB.
const MAPS: usize = 256;

/// States by the hash of their check.
///
/// The keys themselves would be two small strings per check, freed one by one among memory that
/// stays, which would leave gaps. Two of a million checks have the same hash with a probability of
/// one in 40 million; then one may continue from the state of the other until its next results.
///
/// There are many maps because a single one would be a block of tens of megabytes, which the
/// allocator may keep for minutes after the last check has been registered again.
#[derive(Debug, Default)]
pub(super) struct Saved {
    maps: Vec<Map>,
}

type Map = HashMap<u64, Stats, foldhash::fast::RandomState>;

impl Saved {
    pub(super) fn is_empty(&self) -> bool {
        self.maps.iter().all(Map::is_empty)
    }

    /// The state of the check with this hash, or a new one.
    pub(super) fn entry(&mut self, hash: u64) -> &mut Stats {
        self.map(hash).entry(hash).or_default()
    }

    /// Removes and returns the state of a check.
    pub(super) fn remove(&mut self, key: &CheckKey) -> Option<Stats> {
        let hash = key.stable_hash();
        let map = self.map(hash);
        let stats = map.remove(&hash);
        if map.capacity() > 4 * map.len() {
            map.shrink_to_fit();
        }
        stats
    }

    fn map(&mut self, hash: u64) -> &mut Map {
        if self.maps.is_empty() {
            self.maps.resize_with(MAPS, Map::default);
        }
        #[expect(clippy::cast_possible_truncation, reason = "the lowest bits are wanted")]
        &mut self.maps[hash as usize % MAPS]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_left_of_what_was_taken_back() {
        let mut saved = Saved::default();
        let key = |n: u32| CheckKey {
            instance: format!("web-{n}").parse().unwrap(),
            check: "http".parse().unwrap(),
        };
        for n in 0..10_000 {
            saved.entry(key(n).stable_hash()).changes = n;
        }
        for n in 0..10_000 {
            assert_eq!(saved.remove(&key(n)).unwrap().changes, n);
            assert!(saved.remove(&key(n)).is_none());
        }
        assert_eq!(saved.maps.iter().map(HashMap::capacity).sum::<usize>(), 0);
    }
}
