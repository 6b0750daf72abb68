//! The latest deltas, kept for subscribers that resume.

use std::{collections::VecDeque, sync::Arc};

use super::{
    Change, Delta, Deltas,
    row::{Index, Row},
};

/// Most deltas that are kept.
const DELTAS: usize = 4096;

/// Most changes that are kept over all deltas, except that the latest delta is always kept. A delta
/// may contain thousands of changes, each with the row before and after. Large rows count several
/// times.
const CHANGES: usize = 8192;

/// For each so many bytes of texts and values in its rows, a change counts once more.
const LARGE: usize = 4096;

/// The latest deltas, oldest first.
#[derive(Debug, Default)]
pub(super) struct History {
    /// Each with its [`weight`].
    deltas: VecDeque<(Arc<Delta>, usize)>,
    changes: usize,
    /// The index of the last delta that was dropped, if any was.
    dropped: Option<Index>,
}

impl History {
    /// A history that knows nothing up to this index.
    pub(super) fn beginning_after(index: Index) -> Self {
        Self { dropped: Some(index), ..Self::default() }
    }

    /// Adds a delta and drops the oldest ones over the limits. Returns the last one that was
    /// dropped.
    pub(super) fn push(&mut self, delta: Arc<Delta>) -> Option<Arc<Delta>> {
        let weight = weight(&delta);
        self.changes += weight;
        self.deltas.push_back((delta, weight));
        let mut forgotten = None;
        while self.deltas.len() > DELTAS || (self.changes > CHANGES && self.deltas.len() > 1) {
            let Some((oldest, weight)) = self.deltas.pop_front() else { break };
            self.changes -= weight;
            self.dropped = Some(oldest.index);
            forgotten = Some(oldest);
        }
        forgotten
    }

    /// The deltas after an index, without gaps. `last` is the index of the latest change in the
    /// store. `None` if some of the deltas are no longer kept.
    pub(super) fn after(&self, index: Index, last: Index) -> Option<Deltas> {
        // Changes of notes have the index of the change before them, so the first delta that is held
        // does not say whether there was another one with its index.
        let first =
            || self.deltas.front().map_or(index, |(delta, _)| delta.index.saturating_sub(1));
        let oldest = self.dropped.unwrap_or_else(first);
        let last = self.deltas.back().map_or(last, |(delta, _)| delta.index);
        let is_held = (oldest..=last).contains(&index);
        let later = self.deltas.iter().map(|(delta, _)| delta).filter(|delta| delta.index > index);
        is_held.then(|| later.cloned().collect())
    }
}

fn weight(delta: &Delta) -> usize {
    let size = |row: &Option<Row>| row.as_ref().map_or(0, Row::size);
    let of_change = |change: &Change| 1 + (size(&change.before) + size(&change.after)) / LARGE;
    delta.changes.iter().map(of_change).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::{Key, Note, Pair};

    fn delta(index: Index, changes: usize) -> Arc<Delta> {
        let change = || Change {
            key: Key::Note("n".into()),
            before: None,
            after: Some(Note::default().into()),
        };
        Arc::new(Delta { index, changes: std::iter::repeat_with(change).take(changes).collect() })
    }

    fn indexes(history: &History, after: Index) -> Option<Vec<Index>> {
        Some(history.after(after, 0)?.iter().map(|delta| delta.index).collect())
    }

    #[test]
    fn of_many_small_deltas_so_many_are_remembered() {
        let mut history = History::default();
        (1..=5000).for_each(|index| drop(history.push(delta(index, 1))));
        assert_eq!(indexes(&history, 4998), Some(vec![4999, 5000]));
        assert_eq!(indexes(&history, 904).map(|existing| existing.len()), Some(DELTAS));
        assert_eq!(indexes(&history, 903), None);
    }

    #[test]
    fn of_large_deltas_few_are_remembered_and_always_the_last() {
        let mut history = History::default();
        (1..=20).for_each(|index| drop(history.push(delta(index, 1000))));
        assert_eq!(indexes(&history, 12).map(|existing| existing.len()), Some(8));
        assert_eq!(indexes(&history, 11), None);
        history.push(delta(21, 3 * CHANGES));
        assert_eq!((indexes(&history, 20), indexes(&history, 19)), (Some(vec![21]), None));
        history.push(delta(22, 1));
        assert_eq!((indexes(&history, 21), indexes(&history, 20)), (Some(vec![22]), None));
    }

    #[test]
    fn of_large_values_few_are_remembered() {
        let mut history = History::default();
        let pair = Row::from(Pair { value: vec![0; 512 << 10].into(), ..Pair::default() });
        for index in 1..=1000 {
            let (key, before, after) = (pair.key(), Some(pair.clone()), Some(pair.clone()));
            let changes = vec![Change { key, before, after }];
            history.push(Arc::new(Delta { index, changes }));
        }
        let existing = indexes(&history, 1000 - 31).map(|existing| existing.len());
        assert_eq!((existing, indexes(&history, 1000 - 32)), (Some(31), None));
    }

    #[test]
    fn a_dropped_delta_is_missed_even_if_one_with_its_index_is_held() {
        let mut history = History::default();
        for index in [1, 2, 2] {
            history.push(delta(index, CHANGES / 2));
        }
        assert_eq!(indexes(&history, 1), Some(vec![2, 2]));
        history.push(delta(3, 1));
        assert_eq!((indexes(&history, 1), indexes(&history, 2)), (None, Some(vec![3])));
    }

    #[test]
    fn without_a_delta_only_now_is_known() {
        let history = History::default();
        assert_eq!(history.after(7, 7).map(|existing| existing.len()), Some(0));
        assert!(history.after(8, 7).is_none());
        assert!(history.after(6, 7).is_some(), "nothing has been since the daemon began");
    }
}
