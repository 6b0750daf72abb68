//! The state of a scheduled check in its prober thread.

use std::{num::NonZeroU64, sync::Arc};

use rollcall_judge::Machine;
use rollcall_model::{Extra, Outcome, Schedule, Turn};
use rollcall_monitor::checks::Check;

use super::{
    pacing::{Pacing, is_timeout},
    plan::{Grid, Micros, Phase},
};

/// A scheduled check. Unless its row is free, it is in the timing wheel or in a slot, exactly once.
#[derive(Debug, Clone, Default)]
pub(super) struct Row {
    /// `None` if the check has been stopped. The row becomes free when it fires.
    pub(super) check: Option<Arc<Check>>,
    pub(super) machine: Machine,
    pub(super) phase: Phase,
    pub(super) number: i64,
    pub(super) due: Micros,
    pub(super) pacing: Pacing,
    /// A pending probe outside the grid, which is also in the queue of such probes.
    pub(super) extra: Option<(Micros, Extra)>,
    pub(super) flight: Option<FlightId>,
    /// How many probes are in flight under that id: several if they confirm a timeout.
    pub(super) flying: u8,
    /// Whether the latest of them is outside the grid.
    pub(super) is_extra: bool,
}

impl Row {
    pub(super) fn new(grid: &Grid, (number, due): (i64, Micros)) -> Self {
        Self { phase: grid.phase(), number, due, ..Self::default() }
    }

    /// Moves on to the first run after `now`. Returns how many runs came due.
    #[inline]
    pub(super) fn pass(&mut self, now: Micros, schedule: &Schedule) -> u64 {
        let grid = self.phase.grid(schedule);
        let before = self.number;
        while self.due <= now {
            self.number += 1;
            self.due = grid.due(self.number);
        }
        self.number.abs_diff(before)
    }

    /// Stops waiting for the probes in flight. Their results are ignored.
    pub(super) const fn abandon(&mut self) {
        (self.flight, self.flying, self.is_extra) = (None, 0, false);
    }

    /// Notes that a probe has ended. Unless it has timed out, it has overtaken those that overlap it.
    pub(super) fn landed(&mut self, outcome: Option<Outcome>) {
        if self.flying > 1 && outcome.is_some_and(is_timeout) {
            self.flying -= 1;
            return;
        }
        self.abandon();
        // The result decides anew whether there is a failure to confirm.
        self.extra.take_if(|(_, why)| *why == Extra::Confirm);
    }

    /// When a further probe may join those in flight, the last of which has started at `last`.
    pub(super) fn overlap(&self, last: Micros) -> Option<Micros> {
        self.pacing.overlap((self.flying, last), &self.machine, &self.check.as_ref()?.definition)
    }

    /// Whether the next run is only counted from the end of the probe in flight.
    pub(super) const fn awaits_end(&self, schedule: &Schedule) -> bool {
        schedule.pace.fixed_delay && self.flight.is_some()
    }

    /// Counts the interval from now, where a probe has just ended, if the check is scheduled like that.
    /// The grid moves until the last run is due now, so the gap to the next one keeps its jitter.
    pub(super) fn delay(&mut self, now: Micros, schedule: &Schedule) {
        if schedule.pace.fixed_delay {
            let grid = self.phase.grid(schedule);
            // The timing wheel cannot return a row earlier than planned.
            let delay = (now - grid.due(self.number - 1)).max(0);
            self.phase = self.phase.moved(delay);
            self.due = grid.due(self.number) + delay;
        }
    }

    /// When the check is probed next, and why: outside the grid, or at the next run that is not
    /// left out. The next run starts at `start`.
    pub(super) fn next(&self, check: &Check, start: Micros) -> (Micros, Turn) {
        let (schedule, thresholds) = (&check.definition.schedule, &check.definition.thresholds);
        let left_out = self.pacing.left_out(
            self.number + self.phase.lot(),
            &self.machine,
            schedule,
            thresholds,
        );
        let run = match left_out {
            0 => (start, Turn::Schedule),
            _ => (self.phase.grid(schedule).due(self.number + left_out), Turn::BackOff),
        };
        match self.extra {
            Some((due, why)) if due <= run.0 => (due, why.into()),
            Some(_) | None => run,
        }
    }
}

/// Identifies a probe in flight, so that its result can be ignored if nobody waits for it any more.
pub(super) type FlightId = NonZeroU64;
