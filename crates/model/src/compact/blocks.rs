//! A list that grows without being copied.

use std::ops::{Index, IndexMut, Range};

/// A list that only grows, in blocks. Only the first block is ever copied: a `Vec` with a million
/// elements takes tens of milliseconds to copy when it grows, and leaves gaps of all its former sizes
/// in memory.
#[derive(Debug, Clone)]
pub struct Blocks<T>(Vec<Vec<T>>);

impl<T> Default for Blocks<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> Blocks<T> {
    /// Elements per block. They fill 20 KiB, a size that allocators do not round up.
    #[expect(clippy::cast_possible_truncation, reason = "at most 20,480")]
    const BLOCK: u32 = ((20 << 10) / size_of::<T>()) as u32;

    /// The positions of all elements.
    ///
    /// # Panics
    ///
    /// If there are more than 4 billion.
    pub fn positions(&self) -> Range<u32> {
        let count = self
            .0
            .split_last()
            .map_or(0, |(last, full)| full.len() * Self::BLOCK as usize + last.len());
        0..u32::try_from(count).expect("positions have 32 bits")
    }

    /// Appends an element and returns its position.
    pub fn push(&mut self, element: T) -> u32 {
        let position = self.positions().end;
        if position.is_multiple_of(Self::BLOCK) {
            // The first block grows as needed, since most lists are short.
            let room = if position == 0 { 0 } else { Self::BLOCK as usize };
            self.0.push(Vec::with_capacity(room));
        }
        if let Some(last) = self.0.last_mut() {
            last.push(element);
        }
        position
    }
}

impl<T> Index<u32> for Blocks<T> {
    type Output = T;

    fn index(&self, position: u32) -> &T {
        &self.0[(position / Self::BLOCK) as usize][(position % Self::BLOCK) as usize]
    }
}

impl<T> IndexMut<u32> for Blocks<T> {
    fn index_mut(&mut self, position: u32) -> &mut T {
        &mut self.0[(position / Self::BLOCK) as usize][(position % Self::BLOCK) as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: u32 = Blocks::<u32>::BLOCK;

    #[test]
    fn elements_stay_where_they_are() {
        let mut blocks = Blocks::default();
        assert_eq!((0..BLOCK + 2).map(|n| blocks.push(n)).last(), Some(BLOCK + 1));
        let early = std::ptr::from_ref(&blocks[BLOCK]);
        assert_eq!((BLOCK + 2..9 * BLOCK).map(|n| blocks.push(n)).last(), Some(9 * BLOCK - 1));
        assert_eq!(std::ptr::from_ref(&blocks[BLOCK]), early);
        blocks[BLOCK + 1] = 7;
        let expected = |n| if n == BLOCK + 1 { 7 } else { n };
        assert!(blocks.positions().all(|n| blocks[n] == expected(n)));
    }
}
