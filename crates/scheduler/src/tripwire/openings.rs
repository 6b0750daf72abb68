//! The queue of tripwires that wait to be opened. Pure.
//!
//! Opening one costs its target up to two requests, and each renewal another. After a
//! start or a takeover, all checks pass within seconds of each other. Their connections are therefore
//! spread over the time after which they are renewed.

use std::collections::VecDeque;

use super::{Micros, RENEWAL, micros};

/// The longest wait between two openings, so that a few checks get their tripwires soon.
const LONGEST_GAP: Micros = 500_000;

/// Rows in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Openings {
    waiting: VecDeque<u32>,
    /// How many have arrived since the queue was last empty.
    arrived: u32,
    not_before: Micros,
}

impl Openings {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn push(&mut self, row: u32) {
        self.arrived = if self.waiting.is_empty() { 1 } else { self.arrived.saturating_add(1) };
        self.waiting.push_back(row);
    }

    /// When it is the next one's turn, if any is waiting.
    pub(super) fn next_due(&self) -> Option<Micros> {
        (!self.waiting.is_empty()).then_some(self.not_before)
    }

    /// Takes the next row that `is_wanted`, if it is its turn. The others use up no time.
    pub(super) fn take_due(
        &mut self,
        now: Micros,
        mut is_wanted: impl FnMut(u32) -> bool,
    ) -> Option<u32> {
        self.next_due().filter(|due| *due <= now)?;
        let row = std::iter::from_fn(|| self.waiting.pop_front()).find(|row| is_wanted(*row))?;
        self.not_before = now + LONGEST_GAP.min(micros(RENEWAL) / Micros::from(self.arrived));
        Some(row)
    }
}
