//! Values that are known by a position of four bytes, and have no allocation of their own.

use std::{
    ops::{Index, IndexMut},
    sync::Arc,
};

/// Values per block; a power of two.
const BLOCK: u32 = 512;

const VACANT: &str = "a position is not used after its value was removed";

/// Values at positions that do not change. Indexing panics if there is no value at a position.
#[derive(Debug)]
pub struct Slab<T> {
    /// Shared with snapshots, and copied when written to meanwhile.
    blocks: Vec<Arc<Vec<Option<T>>>>,
    /// How many positions have ever been used.
    used: u32,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { blocks: Vec::new(), used: 0, free: Vec::new() }
    }
}

impl<T: Clone> Slab<T> {
    /// Adds a value and returns its position, which may be that of a removed one.
    pub fn insert(&mut self, value: T) -> u32 {
        let position = self.free.pop().unwrap_or_else(|| {
            if self.used.is_multiple_of(BLOCK) {
                self.blocks.push(Arc::new(vec![None; BLOCK as usize]));
            }
            self.used += 1;
            self.used - 1
        });
        *self.place(position) = Some(value);
        position
    }

    /// Removes and returns the value at a position.
    ///
    /// # Panics
    ///
    /// If there is none.
    pub fn remove(&mut self, position: u32) -> T {
        let value = self.place(position).take().expect(VACANT);
        self.free.push(position);
        value
    }

    /// All values, ordered by position.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.blocks.iter().flat_map(|block| block.iter().flatten())
    }

    /// The values of this moment, whatever happens to them later. They are only copied as they are
    /// read or changed.
    pub fn snapshot(&self) -> impl Iterator<Item = T> + use<T> {
        self.blocks.clone().into_iter().flat_map(Arc::unwrap_or_clone).flatten()
    }

    fn place(&mut self, position: u32) -> &mut Option<T> {
        let block = Arc::make_mut(&mut self.blocks[(position / BLOCK) as usize]);
        &mut block[(position % BLOCK) as usize]
    }
}

impl<T> Index<u32> for Slab<T> {
    type Output = T;

    fn index(&self, position: u32) -> &T {
        let block = &self.blocks[(position / BLOCK) as usize];
        block[(position % BLOCK) as usize].as_ref().expect(VACANT)
    }
}

impl<T: Clone> IndexMut<u32> for Slab<T> {
    fn index_mut(&mut self, position: u32) -> &mut T {
        self.place(position).as_mut().expect(VACANT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_does_not_see_what_happens_later() {
        let mut slab = Slab::default();
        assert!((0..3 * BLOCK).all(|n| slab.insert(n) == n));
        let before = slab.snapshot();
        slab[1] = 77;
        assert_eq!((slab.remove(0), slab.remove(BLOCK)), (0, BLOCK));
        assert_eq!(slab.insert(88), BLOCK, "a free position is used again");
        assert!(before.eq(0..3 * BLOCK));
        assert_eq!((slab.values().next(), slab[BLOCK]), (Some(&77), 88));
        assert!(slab.snapshot().eq(slab.values().copied()));
    }
}
