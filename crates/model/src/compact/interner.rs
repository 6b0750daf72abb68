//! Keeps one copy of values that many have in common.

use std::{
    hash::{BuildHasher as _, Hash},
    sync::{Arc, Weak},
};

use arcstr::ArcStr;
use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// Finds the shared copy of a value for as long as anybody uses it. It keeps no value alive.
#[derive(Debug)]
pub struct Interner<T> {
    /// Each with its hash.
    known: HashTable<(u64, Weak<T>)>,
    hasher: RandomState,
}

impl<T> Default for Interner<T> {
    fn default() -> Self {
        Self { known: HashTable::new(), hasher: RandomState::default() }
    }
}

impl<T: Hash + Eq> Interner<T> {
    /// The shared copy of this value, if there is one.
    pub fn get(&self, value: &T) -> Option<Arc<T>> {
        let alike = self.known.iter_hash(self.hasher.hash_one(value));
        let mut alike = alike.filter_map(|(_, known)| known.upgrade());
        alike.find(|known| std::ptr::eq(&raw const **known, value) || **known == *value)
    }

    /// The shared copy of this value, which it becomes itself if there is none.
    pub fn share(&mut self, value: T) -> Arc<T> {
        self.get(&value).unwrap_or_else(|| self.add(value))
    }

    fn add(&mut self, value: T) -> Arc<T> {
        let hash = self.hasher.hash_one(&value);
        let shared = Arc::new(value);
        let is_gone = |known: &Weak<T>| known.strong_count() == 0;
        // A value that comes and goes would otherwise leave more and more entries with one hash.
        if let Ok(former) = self.known.find_entry(hash, |(_, known)| is_gone(known)) {
            former.remove();
        }
        if self.known.len() == self.known.capacity() {
            self.known.retain(|(_, known)| !is_gone(known));
            // With this much room, the time for that is constant per value.
            self.known.reserve(self.known.len() / 2, |(hash, _)| *hash);
        }
        self.known.insert_unique(hash, (hash, Arc::downgrade(&shared)), |(hash, _)| *hash);
        shared
    }
}

/// Recently shared strings, in a direct-mapped cache: each place holds the latest one with its hash.
/// Frequent strings are nearly always found, and unique ones take no memory here.
#[derive(Debug, Default)]
pub struct RecentTexts {
    places: Vec<ArcStr>,
    hasher: RandomState,
}

impl RecentTexts {
    const PLACES: usize = 4096;

    /// Longer strings are rarely equal.
    const LONGEST: usize = 256;

    /// Exchanges a string for its shared copy.
    pub fn share(&mut self, text: &mut ArcStr) {
        if text.is_empty() || text.len() > Self::LONGEST {
            return;
        }
        self.places.resize(Self::PLACES, ArcStr::new());
        #[expect(clippy::cast_possible_truncation, reason = "the lowest bits are wanted")]
        let place = &mut self.places[self.hasher.hash_one(&**text) as usize % Self::PLACES];
        if place == text { text.clone_from(place) } else { place.clone_from(text) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_shared_while_it_is_used_and_then_forgotten() {
        let mut interner = Interner::default();
        let kept: Vec<_> = (0..100).map(|n| interner.share(n)).collect();
        (100..100_000).for_each(|n| drop(interner.share(n)));
        assert!(kept.iter().all(|kept| Arc::ptr_eq(kept, &interner.share(**kept))));
        assert_eq!(interner.get(&99_999), None);
        assert!(interner.known.capacity() < 1000, "{}", interner.known.capacity());
    }

    #[test]
    fn a_recent_text_is_shared() {
        let mut recent = RecentTexts::default();
        let mut texts = ["ok", "ok", "other"].map(ArcStr::from);
        for text in &mut texts {
            recent.share(text);
        }
        assert_eq!(texts, ["ok", "ok", "other"]);
        assert!(ArcStr::ptr_eq(&texts[0], &texts[1]));
    }
}
