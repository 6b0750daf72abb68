//! A list that usually has at most one element.

use std::{
    mem,
    ops::{Deref, DerefMut},
    slice,
};

/// A list that usually has at most one element, and then needs no allocation.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Few<T> {
    /// No element.
    #[default]
    None,
    /// One element.
    One(T),
    /// Two or more elements.
    Many(Vec<T>),
}

impl<T> Deref for Few<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        match self {
            Self::None => &[],
            Self::One(one) => slice::from_ref(one),
            Self::Many(many) => many,
        }
    }
}

impl<T> DerefMut for Few<T> {
    fn deref_mut(&mut self) -> &mut [T] {
        match self {
            Self::None => &mut [],
            Self::One(one) => slice::from_mut(one),
            Self::Many(many) => many,
        }
    }
}

impl<T> Few<T> {
    /// Inserts an element at a place, which must not be beyond the end.
    pub fn insert(&mut self, at: usize, new: T) {
        *self = match mem::take(self) {
            Self::None => Self::One(new),
            Self::One(held) => Self::Many(if at == 0 { vec![new, held] } else { vec![held, new] }),
            Self::Many(mut many) => {
                many.insert(at, new);
                Self::Many(many)
            }
        };
    }

    /// Removes the element at a place, where there must be one.
    pub fn remove(&mut self, at: usize) {
        if let Self::Many(mut many) = mem::take(self) {
            many.remove(at);
            *self = <[T; 1]>::try_from(many).map_or_else(Self::Many, |[one]| Self::One(one));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(inserted: &[(usize, char)]) -> Few<char> {
        let mut few = Few::default();
        for (at, new) in inserted {
            few.insert(*at, *new);
        }
        few
    }

    #[test]
    fn it_keeps_its_order_whatever_comes_first() {
        assert_eq!(*of(&[(0, 'b'), (0, 'a'), (2, 'c')]), ['a', 'b', 'c']);
        assert_eq!(*of(&[(0, 'a'), (1, 'c'), (1, 'b')]), ['a', 'b', 'c']);
        assert_eq!(of(&[(0, 'a')]), Few::One('a'));
    }

    #[test]
    fn what_goes_leaves_one_or_none_without_an_allocation() {
        let mut few = of(&[(0, 'a'), (1, 'b'), (2, 'c')]);
        few.remove(2);
        assert_eq!(*few, ['a', 'b']);
        few.remove(0);
        assert_eq!(few, Few::One('b'));
        few.remove(0);
        assert_eq!(few, Few::None);
    }
}
