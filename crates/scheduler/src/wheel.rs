//! A hashed timing wheel made of flat arrays.
//!
//! Scheme 6 of Varghese and Lauck, *Hashed and Hierarchical Timing Wheels* (1987). An entry is a number
//! (the row of a check) and takes 8 bytes. It waits in the slot of its deadline, and is passed over once
//! in each lap before that. The work is thus spread as evenly as the deadlines, whereas a hierarchy of
//! wheels now and then moves nearly all its entries at once.
//!
//! Time is measured in steps since the start of the schedule; the wheel does not know their length.
//! Entries cannot be removed early: if one is no longer needed, ignore it when it fires.

use std::{cmp::Reverse, collections::BinaryHeap, mem};

/// A time, in steps.
pub(super) type Step = i64;

/// Steps in a lap, each with its slot.
const LAP: Step = 1 << 16;

const NIL: u32 = u32::MAX;

/// The timing wheel.
#[derive(Debug)]
pub(super) struct Wheel {
    /// The first entry of each slot.
    heads: Vec<u32>,
    links: Vec<Link>,
    /// When each slot that has entries comes next.
    stops: BinaryHeap<Reverse<Step>>,
    /// The last step that has been processed.
    now: Step,
}

/// What is kept of an entry.
#[derive(Debug, Clone, Copy, Default)]
struct Link {
    /// The next entry in the same slot.
    next: u32,
    /// How often it is still to be passed over.
    laps: u32,
}

impl Default for Wheel {
    fn default() -> Self {
        let heads = vec![NIL; slot_of(LAP - 1) + 1];
        Self { heads, links: Vec::new(), stops: BinaryHeap::new(), now: 0 }
    }
}

impl Wheel {
    /// Makes `entry` fire at the step `due`, or at the next step if that has passed, but within 2⁴⁸
    /// steps. An entry must not be inserted again before it has fired.
    pub(super) fn insert(&mut self, entry: u32, due: Step) {
        if entry as usize >= self.links.len() {
            self.links.resize(entry as usize + 1, Link::default());
        }
        let between = (due - self.now - 1).max(0);
        let laps = u32::try_from(between / LAP).unwrap_or(u32::MAX);
        self.link(entry, self.now + 1 + between % LAP, laps);
    }

    /// Adds an entry to the slot that comes next at `stop`.
    fn link(&mut self, entry: u32, stop: Step, laps: u32) {
        let next = mem::replace(&mut self.heads[slot_of(stop)], entry);
        self.links[entry as usize] = Link { next, laps };
        if next == NIL {
            self.stops.push(Reverse(stop));
        }
    }

    /// Advances the time to the step `to`. Appends the entries that fire to `fired`, ordered by
    /// deadline.
    pub(super) fn advance(&mut self, to: Step, fired: &mut Vec<u32>) {
        while let Some(stop) = self.next_stop().filter(|stop| *stop <= to) {
            self.stops.pop();
            let mut entry = mem::replace(&mut self.heads[slot_of(stop)], NIL);
            while entry != NIL {
                let Link { next, laps } = self.links[entry as usize];
                match laps {
                    0 => fired.push(entry),
                    _ => self.link(entry, stop + LAP, laps - 1),
                }
                entry = next;
            }
        }
        self.now = self.now.max(to);
    }

    /// The earliest step at which an entry fires or is passed over; `None` without entries.
    pub(super) fn next_stop(&self) -> Option<Step> {
        self.stops.peek().map(|Reverse(stop)| *stop)
    }
}

#[expect(clippy::cast_possible_truncation, reason = "less than a lap")]
const fn slot_of(step: Step) -> usize {
    step.rem_euclid(LAP) as usize
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_entry_fires_at_its_step_however_far_away() {
        for due in [1, 255, LAP - 1, LAP, LAP + 1, 70_000, 1 << 24, (1 << 24) + 1, 1 << 33] {
            let mut wheel = Wheel::default();
            let mut fired = Vec::new();
            wheel.insert(7, due);
            wheel.advance(due - 1, &mut fired);
            assert!(fired.is_empty(), "not before {due}");
            wheel.advance(due, &mut fired);
            assert_eq!(fired, [7], "at {due}");
            assert_eq!(wheel.next_stop(), None);
        }
    }

    #[test]
    fn a_deadline_in_the_past_fires_at_the_next_step() {
        let mut wheel = Wheel::default();
        let mut fired = Vec::new();
        wheel.advance(1000, &mut fired);
        wheel.insert(0, 5);
        wheel.advance(1001, &mut fired);
        assert_eq!(fired, [0]);
    }

    #[test]
    fn an_entry_costs_eight_bytes() {
        assert_eq!(size_of::<Link>(), 8);
    }

    proptest! {
        /// Compares the wheel with a simple model: a sorted set of deadlines with their entries.
        #[test]
        fn it_fires_what_a_sorted_set_would(
            steps in prop::collection::vec((0..200_i64, 0..70_i64), 1..200),
            // With the larger one, entries of different laps share slots.
            unit in prop::sample::select(&[1, LAP / 32][..]),
        ) {
            let mut wheel = Wheel::default();
            let (mut model, mut dues) = (BTreeSet::new(), Vec::new());
            for (entry, (delay, advance)) in (0..).zip(steps) {
                let due = wheel.now + 1 + delay * unit;
                wheel.insert(entry, due);
                model.insert((due, entry));
                dues.push(due);
                prop_assert!(wheel.next_stop().unwrap() <= model.first().unwrap().0);
                let (to, mut fired) = (wheel.now + advance * unit, Vec::new());
                wheel.advance(to, &mut fired);
                let mut fired: Vec<_> = fired.iter().map(|at| (dues[*at as usize], *at)).collect();
                prop_assert!(fired.is_sorted_by_key(|(due, _)| due));
                fired.sort_unstable();
                let later = model.split_off(&(to + 1, 0));
                prop_assert_eq!(fired, Vec::from_iter(mem::replace(&mut model, later)));
                prop_assert_eq!(wheel.next_stop().is_none(), model.is_empty());
            }
        }
    }
}
