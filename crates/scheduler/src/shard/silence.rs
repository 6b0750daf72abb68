//! Keeps back the first failure of a remote target until it is known whether the daemon is cut off.
//!
//! Its row goes on waiting as if the probe were in flight. Further failures in a row do not wait, so an
//! outage is delayed once, by at most a timeout.

use std::{mem, ops::Range};

use tokio::time::Instant;

use rollcall_judge::Verdict;
use rollcall_model::{Extra, Observation, Outcome};
use rollcall_monitor::{checks::Definition, uplink::Ruling};
use rollcall_probe::Prober;
use rollcall_runtime::metrics::Void;

use super::{Flight, Shard};
use crate::{
    plan::{Micros, micros},
    stall::annul,
};

/// How often the failures that wait are looked at.
const REVIEW: Micros = 25_000;

/// The least time before a probe is repeated that a cut has made void, if the next run is long in coming.
const REPEAT_AFTER: Micros = 10_000_000;

/// The failures that wait for a ruling, at most one for each check.
#[derive(Debug, Default)]
pub(super) struct Silences {
    waiting: Vec<Silence>,
    review_at: Micros,
}

#[derive(Debug)]
struct Silence {
    flight: Flight,
    /// The probe's own, which a stall may have changed in `found`.
    outcome: Outcome,
    found: Observation,
    during: Range<Instant>,
    /// When it counts without a ruling.
    deadline: Micros,
}

impl Silences {
    pub(super) fn next_review(&self) -> Option<Micros> {
        (!self.waiting.is_empty()).then_some(self.review_at)
    }
}

impl<P: Prober> Shard<P> {
    /// Handles a result that a lost uplink would explain.
    #[cold]
    pub(super) fn meet_silence(
        &mut self,
        flight: Flight,
        outcome: Outcome,
        mut found: Observation,
        now: Micros,
    ) {
        let machine = self.rows.get(flight.row).machine;
        if machine.verdict() == Verdict::Critical {
            return self.finish(flight.row, flight.started, now, Some((outcome, &mut found)));
        }
        // A check may be inconclusive for good, such as one of IPv6 on a host without it.
        let is_first = if matches!(found.outcome, Outcome::Failure(_)) {
            machine.streak().since_gap().failures() == 0
        } else {
            flight.check.slot.read_numbers().last_outcome == Some(Outcome::Success)
        };
        let during = self.instant(flight.started)..self.instant(now);
        let mut deadline = now;
        if is_first {
            self.partners.monitor.uplink().suspect(during.end);
            let Definition { schedule, thresholds, .. } = &*flight.check.definition;
            deadline += micros(schedule.timeout);
            // The wait must not cost the next run, if the verdict needs that.
            if thresholds.failures_before_critical() > 1 {
                deadline = deadline.min(flight.started + micros(schedule.interval) / 4 * 3);
            }
        }
        self.settle(Silence { flight, outcome, found, during, deadline }, now);
    }

    /// Passes on the failures that have their ruling, or have waited long enough.
    pub(super) fn review_silences(&mut self) {
        if self.silences.next_review().is_some_and(|at| at <= self.now()) {
            let now = self.now();
            self.silences.review_at = now + REVIEW;
            for silence in mem::take(&mut self.silences.waiting) {
                self.settle(silence, now);
            }
        }
    }

    fn settle(&mut self, silence: Silence, now: Micros) {
        let ruling = self.partners.monitor.uplink().ruling(&silence.during, silence.outcome);
        if ruling == Ruling::Pending && now + REVIEW < silence.deadline {
            if self.silences.waiting.is_empty() {
                self.silences.review_at = now + REVIEW;
            }
            return self.silences.waiting.push(silence);
        }
        let Silence { flight, outcome, mut found, .. } = silence;
        let Some(index) = self.waiting(flight.row, flight.id, &flight.check) else { return };
        let (row, mut again) = (self.rows.get(index), None);
        if let Some(check) = row.check.as_ref().filter(|_| ruling == Ruling::Uplink) {
            if let Outcome::Failure(reason) = found.outcome {
                annul(&mut found, reason, Void::Abstaining, &self.partners.metrics);
            }
            self.partners.monitor.cut_off_from(check, &row.machine);
            again = self.soon(&row, now + REPEAT_AFTER);
        }
        drop(row);
        self.finish(index, flight.started, now, Some((outcome, &mut found)));
        if let Some(due) = again {
            self.add(index, (due, Extra::Late));
        }
    }
}
