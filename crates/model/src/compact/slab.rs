//! Values that are known by a position of four bytes, and have no allocation of their own.

use std::ops::{Index, IndexMut};

use super::Blocks;

const VACANT: &str = "a position is not used after its value was removed";

/// Values at positions that do not change. Indexing panics if there is no value at a position.
#[derive(Debug)]
pub struct Slab<T> {
    places: Blocks<Option<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { places: Blocks::default(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    /// Adds a value and returns its position, which may be that of a removed one.
    pub fn insert(&mut self, value: T) -> u32 {
        let position = self.free.pop().unwrap_or_else(|| self.places.push(None));
        self.places[position] = Some(value);
        position
    }

    /// Removes and returns the value at a position.
    ///
    /// # Panics
    ///
    /// If there is none.
    pub fn remove(&mut self, position: u32) -> T {
        let value = self.places[position].take().expect(VACANT);
        self.free.push(position);
        value
    }

    /// All values, ordered by position.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.places.positions().filter_map(|at| self.places[at].as_ref())
    }
}

impl<T> Index<u32> for Slab<T> {
    type Output = T;

    fn index(&self, position: u32) -> &T {
        self.places[position].as_ref().expect(VACANT)
    }
}

impl<T> IndexMut<u32> for Slab<T> {
    fn index_mut(&mut self, position: u32) -> &mut T {
        self.places[position].as_mut().expect(VACANT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_positions_and_free_ones_are_used_again() {
        let mut slab = Slab::default();
        assert_eq!(['a', 'b', 'c', 'd'].map(|value| slab.insert(value)), [0, 1, 2, 3]);
        slab[1] = 'B';
        assert_eq!((slab.remove(0), slab.remove(2)), ('a', 'c'));
        assert_eq!((slab.insert('e'), slab[2]), (2, 'e'));
        assert_eq!(slab.values().collect::<String>(), "Bed");
    }
}
