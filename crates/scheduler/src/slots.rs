//! Slots: moments at which the runs of a daemon with few probes start together. Pure.
//!
//! A thread that has slept finds its caches cold, so a probe for which it has to wake costs several
//! times as much as one that follows another. While a thread has less than one run per tick, runs
//! therefore move to the nearest slot. Slots are a second apart, or half or a quarter of that and so
//! on, so that checks with different intervals share them. They are counted from the daemon's start,
//! and differ between daemons.
//!
//! - A run moves by at most a twentieth of its interval, and by no more than its jitter. The time
//!   between two runs stays within what jitter alone allows.
//! - A slot has at most one connection to each address, and few to names, which may all lead to one
//!   server. Further ones go to slots in between, so no target gets a burst.
//! - The probes of a slot start one after the other, each when nothing is in flight or [`SPACING`]
//!   after the last. None waits for the work of the others while its duration is measured. Tripwires
//!   are renewed together too, but between two slots of probes.
//!
//! Probes outside the grid, such as confirmations, never wait for a slot, and a check that fails gets
//! no further ones.

use std::{collections::BTreeMap, hash::BuildHasher as _, iter};

use foldhash::fast::FixedState;

use rollcall_model::Schedule;
use rollcall_monitor::checks::Check;
use rollcall_probe::Host;

use super::{
    plan::{self, Micros},
    row::Row,
};

/// The longest time between two slots.
pub(super) const WIDEST: Micros = 1_000_000;

/// Most connections that are opened in one slot.
const CAPACITY: usize = 32;

/// Most connections of a slot to hosts whose address is not known.
const NAMES: u64 = 4;

/// The longest wait for the previous probe of a slot.
const SPACING: Micros = 1000;

/// Rates are counted in runs per this time, which is longer than any interval.
const RATE_PERIOD: Micros = 1 << 40;

/// The runs that wait for their slots.
#[derive(Debug)]
pub(super) struct Slots {
    tick: Micros,
    /// The rate of the runs of all checks.
    rate: i64,
    by_time: BTreeMap<Micros, Slot>,
    /// When the last run was taken.
    taken_at: Micros,
}

#[derive(Debug, Default)]
struct Slot {
    /// Hashes of the hosts that get a connection.
    hosts: Vec<u64>,
    rows: Vec<u32>,
    /// How many of `rows` have been taken.
    taken: usize,
}

/// When a run is due, and when it is planned to start.
#[derive(Debug, Clone, Copy)]
pub(super) struct Planned {
    pub(super) due: Micros,
    pub(super) start: Micros,
}

/// A run whose turn has come.
#[derive(Debug, Clone, Copy)]
pub(super) struct Turn {
    pub(super) row: u32,
    pub(super) slot: Micros,
    /// When it should start at the latest, behind the runs before it.
    pub(super) latest: Micros,
}

/// The time between the slots of a check. Without jitter, or with a pause that must be kept, it is zero.
pub(super) fn width(schedule: &Schedule) -> Micros {
    let most = (plan::interval(schedule) / 10).min(2 * plan::jitter(schedule));
    halves(WIDEST).find(|width| *width <= most && !schedule.pace.fixed_delay).unwrap_or(0)
}

/// A width, and its halves as long as they are exact.
fn halves(widest: Micros) -> impl Iterator<Item = Micros> {
    iter::successors(Some(widest), |width| (width % 2 == 0).then_some(width / 2))
}

impl Slots {
    pub(super) const fn new(tick: Micros) -> Self {
        Self { tick, rate: 0, by_time: BTreeMap::new(), taken_at: 0 }
    }

    /// Counts the runs of a check that joins the schedule.
    pub(super) fn count(&mut self, schedule: &Schedule) {
        self.rate += RATE_PERIOD / plan::interval(schedule);
    }

    /// The opposite of [`Slots::count`].
    pub(super) fn discount(&mut self, schedule: &Schedule) {
        self.rate -= RATE_PERIOD / plan::interval(schedule);
    }

    /// Whether there is less than one run per tick.
    const fn is_sparse(&self) -> bool {
        self.rate.saturating_mul(self.tick) < RATE_PERIOD
    }

    /// Plans the run of a row that follows `last`. Returns its slot; `None` if it is left to start when
    /// it is due.
    #[inline]
    pub(super) fn place(
        &mut self,
        index: u32,
        row: &Row,
        last: Planned,
        now: Micros,
    ) -> Option<Micros> {
        if !self.is_sparse() && last.start == last.due {
            return None;
        }
        let slot = self.choose(row, last, now)?;
        self.by_time.entry(slot).or_default().rows.push(index);
        Some(slot)
    }

    fn choose(&mut self, row: &Row, last: Planned, now: Micros) -> Option<Micros> {
        let (check, due) = (row.check.as_ref()?, row.due);
        let schedule = &check.definition.schedule;
        let (interval, sway) = (plan::interval(schedule), 2 * plan::jitter(schedule));
        let keeps_gap = |start: &Micros| (start - last.start - interval).abs() <= sway;
        let nearest = self.widths(schedule).map(|width| (due + width / 2) / width * width);
        let is_failing = row.machine.streak().failures() > 0;
        let fitting = nearest.filter(|slot| !is_failing && *slot > now && keeps_gap(slot));
        self.reserve(check, fitting).or_else(|| {
            // Moved like the last run, it keeps the gap that it has on the grid.
            let moved = due + last.start - last.due;
            (moved != due && moved > now && !keeps_gap(&due)).then_some(moved)
        })
    }

    /// When to renew a tripwire that may be held until `latest`.
    pub(super) fn renewal(&mut self, check: &Check, now: Micros, latest: Micros) -> Micros {
        self.forget_renewals(now);
        let before_slot = |width: Micros| (latest + width / 8) / width * width - width / 8;
        let earlier = self.widths(&check.definition.schedule).map(before_slot);
        self.reserve(check, earlier.filter(|slot| *slot > now)).unwrap_or(latest)
    }

    /// The widths of the slots that a check may use, widest first.
    fn widths(&self, schedule: &Schedule) -> impl Iterator<Item = Micros> + use<> {
        let (widest, tick) = (if self.is_sparse() { width(schedule) } else { 0 }, self.tick);
        halves(widest).take_while(move |width| *width > 2 * tick)
    }

    /// Takes a place in the first of these slots that has one for the check's host.
    fn reserve(
        &mut self,
        check: &Check,
        mut slots: impl Iterator<Item = Micros>,
    ) -> Option<Micros> {
        // Programs that start together would be a burst on this machine.
        let to =
            check.target.destination().filter(|_| !check.target.probe_type().runs_program())?;
        let to = check.target.probe().proxy().unwrap_or(to);
        let hash = FixedState::default().hash_one(&to.host);
        let host = if matches!(to.host, Host::Name(_)) { hash % NAMES } else { hash };
        let is_free = |slot: &Slot| slot.hosts.len() < CAPACITY && !slot.hosts.contains(&host);
        let at = slots.find(|at| self.by_time.get(at).is_none_or(is_free))?;
        self.by_time.entry(at).or_default().hosts.push(host);
        Some(at)
    }

    /// Gives the place of a row in a slot to another.
    pub(super) fn hand_over(&mut self, slot: Micros, from: u32, to: u32) {
        let waiting = self.by_time.get_mut(&slot).map(|slot| &mut slot.rows[slot.taken..]);
        waiting.into_iter().flatten().filter(|row| **row == from).for_each(|row| *row = to);
    }

    /// The slot in which a row waits for its run that is due at this time.
    #[inline]
    pub(super) fn of(&self, row: u32, due: Micros) -> Option<Micros> {
        if self.by_time.is_empty() {
            return None;
        }
        let mut near = self.by_time.range(due - WIDEST / 2..=due + WIDEST / 2);
        near.find(|(_, slot)| slot.rows[slot.taken..].contains(&row)).map(|(at, _)| *at)
    }

    /// When the next run has its turn.
    pub(super) fn next_turn(&self, is_flying: bool) -> Option<Micros> {
        // Renewals have timers of their own.
        let (at, slot) = self.by_time.iter().find(|(_, slot)| !slot.rows.is_empty())?;
        Some(if slot.taken > 0 && is_flying { self.taken_at + SPACING } else { *at })
    }

    /// Takes the run whose turn it is.
    pub(super) fn take(&mut self, now: Micros, is_flying: bool) -> Option<Turn> {
        self.forget_renewals(now);
        self.next_turn(is_flying).filter(|turn| *turn <= now)?;
        let mut first = self.by_time.first_entry()?;
        let (at, slot) = (*first.key(), first.get_mut());
        let latest = at + SPACING * Micros::try_from(slot.taken).unwrap_or(0);
        let row = *slot.rows.get(slot.taken)?;
        slot.taken += 1;
        if slot.taken == slot.rows.len() {
            first.remove();
        }
        self.taken_at = now;
        Some(Turn { row, slot: at, latest })
    }

    /// Drops the slots that have passed and had no runs.
    fn forget_renewals(&mut self, now: Micros) {
        while let Some(first) = self.by_time.first_entry()
            && *first.key() <= now
            && first.get().rows.is_empty()
        {
            first.remove();
        }
    }
}
