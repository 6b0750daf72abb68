//! The rows of a prober thread.
//!
//! Nearly all checks are, nearly all the time, just waiting for their next run. Their rows *rest*:
//! they take 40 bytes, from which the whole [`Row`] is restored when something happens.

use std::{borrow::Cow, hint::black_box, mem, ops::Range, sync::Arc};

use rollcall_judge::Machine;
use rollcall_model::{
    CheckId, CheckKey, InstanceId,
    compact::{Blocks, Lookup},
};
use rollcall_monitor::checks::Check;

use super::{
    plan::{Micros, Phase},
    row::{FlightId, Row},
};

/// Rows by their number, and by the key of their check.
#[derive(Debug, Default)]
pub(super) struct Rows {
    all: Blocks<Slot>,
    free: Vec<u32>,
    by_key: Lookup,
}

#[derive(Debug)]
enum Slot {
    /// Without a check: it is free, or becomes so when it fires.
    Vacant,
    Resting(Resting),
    Awake(Box<Row>),
}

/// What does not follow from the check of a row that only waits for its next run.
#[derive(Debug, Clone)]
struct Resting {
    check: Arc<Check>,
    machine: Machine,
    offset: Micros,
    number: i64,
}

impl Resting {
    fn of(row: &Row, now: Micros) -> Option<Self> {
        let is_idle = row.flight.is_none() && row.extra.is_none();
        let check = row.check.as_ref().filter(|_| is_idle && row.pacing.is_calm(now))?;
        // The first run may have been moved off the grid.
        (row.phase.grid(&check.definition.schedule).due(row.number) == row.due).then(|| Self {
            check: Arc::clone(check),
            machine: row.machine,
            offset: row.phase.offset,
            number: row.number,
        })
    }
}

impl Slot {
    #[inline]
    fn wake(self) -> Row {
        match self {
            Self::Vacant => Row::default(),
            Self::Resting(Resting { check, machine, offset, number }) => {
                let grid = Phase::new(offset, check.stable_hash()).grid(&check.definition.schedule);
                let row = Row::new(&grid, (number, grid.due(number)));
                Row { check: Some(check), machine, ..row }
            }
            Self::Awake(row) => *row,
        }
    }

    /// Out of line, since most calls of [`Rows::wake`] find the row awake.
    #[inline(never)]
    fn wake_in_place(&mut self) {
        *self = Self::Awake(Box::new(mem::replace(self, Self::Vacant).wake()));
    }

    fn check(&self) -> Option<&Check> {
        match self {
            Self::Vacant => None,
            Self::Resting(resting) => Some(&resting.check),
            Self::Awake(row) => row.check.as_deref(),
        }
    }

    fn key(&self) -> Option<(&InstanceId, &CheckId)> {
        self.check().map(|check| (&check.instance, &check.definition.id))
    }
}

impl Rows {
    /// The numbers of all rows, including free ones.
    pub(super) fn positions(&self) -> Range<u32> {
        self.all.positions()
    }

    /// The row of the check with this key.
    pub(super) fn find(&self, key: &CheckKey) -> Option<u32> {
        self.by_key.get(&Some((&key.instance, &key.check)), |at| self.all[at].key())
    }

    /// Adds a row with a check whose key no other has, and returns its number.
    pub(super) fn add(&mut self, row: Row) -> u32 {
        let index = self.free.pop().unwrap_or_else(|| self.all.push(Slot::Vacant));
        self.all[index] = Slot::Awake(Box::new(row));
        self.by_key.insert(index, |at| self.all[at].key());
        index
    }

    /// Takes the check out of a row. Its number stays in use until [`Rows::release`].
    pub(super) fn vacate(&mut self, index: u32) {
        self.by_key.remove(&self.all[index].key(), |at| self.all[at].key());
        self.all[index] = Slot::Vacant;
    }

    /// Lets the number of a row without a check be used again.
    pub(super) fn release(&mut self, index: u32) {
        self.all[index] = Slot::Vacant;
        self.free.push(index);
    }

    /// A row, to be looked at.
    #[inline]
    pub(super) fn get(&self, index: u32) -> Cow<'_, Row> {
        match &self.all[index] {
            Slot::Awake(row) => Cow::Borrowed(row),
            Slot::Resting(resting) => Cow::Owned(Slot::Resting(resting.clone()).wake()),
            Slot::Vacant => Cow::Owned(Row::default()),
        }
    }

    /// The probe that a row waits for.
    #[inline]
    pub(super) fn flight(&self, index: u32) -> Option<FlightId> {
        if let Slot::Awake(row) = &self.all[index] { row.flight } else { None }
    }

    /// A row, to be changed. It stays awake until [`Rows::rest`].
    #[inline]
    pub(super) fn wake(&mut self, index: u32) -> &mut Row {
        let slot = &mut self.all[index];
        if !matches!(slot, Slot::Awake(_)) {
            slot.wake_in_place();
        }
        let Slot::Awake(row) = slot else { unreachable!("it has just been woken") };
        row
    }

    /// Brings rows and their checks into the cache.
    pub(super) fn prefetch(&self, rows: &[u32]) {
        // Of very many checks none is in a cache. In a loop this short, the processor fetches many of
        // them at the same time, and not one after the other between system calls.
        for check in rows.iter().filter_map(|index| self.all[*index].check()) {
            black_box((check.instance.as_str().len(), check.target.endpoint().port));
        }
    }

    /// Lets a row rest, if nothing that matters from `now` on is lost by that.
    pub(super) fn rest(&mut self, index: u32, now: Micros) {
        let slot = &mut self.all[index];
        if let Slot::Awake(row) = slot
            && let Some(resting) = Resting::of(row, now)
        {
            *slot = Slot::Resting(resting);
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_resting_row_is_small() {
        assert_eq!(size_of::<super::Slot>(), 40);
    }
}
