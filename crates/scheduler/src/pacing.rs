//! How a check's results affect its schedule: extra probes outside the grid, and runs that are left
//! out. Pure.
//!
//! - When a passing or new check fails, it is probed again a few times in quick succession. A dead
//!   target is thus detected within about a second of the first failure instead of several intervals
//!   later, and a lost packet is forgiven just as quickly.
//!   Each probe has the whole timeout, so those that follow a timeout do not wait for each other.
//! - A failing check with a long interval is retried, ever more rarely, until it is back at its
//!   interval. A short outage thus does not last until the next run.
//! - With `max_backoff`, a target that has been critical for long is probed less and less often.
//! - A target may say when it wants to be probed again. This is respected, within limits.
//!
//! The grid itself never moves. Extra probes have a budget: over time at most one per interval,
//! with a burst large enough to confirm one failure. Retries aside, which are few in each outage, a
//! target is therefore never probed more than twice as often as its interval says. The budget is a
//! generic cell rate algorithm (ITU-T I.371), whose only state is the time at which it is fully
//! replenished.

use std::time::Duration;

use rollcall_judge::{Machine, Thresholds, Verdict};
use rollcall_model::{Extra, Outcome, Pace, Reason, Schedule, Status};
use rollcall_monitor::checks::Definition;

use super::plan::{Grid, Micros, interval, micros};

/// Each time a critical target has failed this many more times in a row, it is probed half as
/// often.
const EASE_AFTER: u32 = 10;

/// Backoff leaves no longer gap between two probes: it also delays the end of an alert.
const LONGEST_BACKOFF: Micros = 120_000_000;

/// The wait before each of the first retries.
const RETRY_AFTER: Micros = 10_000_000;

/// Later retries wait for one part in this many of the time that the check has been failing.
const RETRY_SHARE: u8 = 4;

/// The shortest delay that a target can request before the next probe.
const SOONEST: Duration = Duration::from_millis(100);

/// When a check without a status is probed again if its name was not resolved in time. With two name
/// servers down, the system's resolver has the answer of the third after ten seconds.
const RESOLVED_AFTER: Duration = Duration::from_secs(15);

/// What is remembered of a check's results, besides its status.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Pacing {
    /// When the budget is fully replenished.
    whole: Micros,
    /// Failures in a row that are ignored when backing off.
    forgiven: u32,
    /// Retries since the check began to fail.
    retries: u8,
    /// Whether the target has asked to leave out the next run.
    rests: bool,
    /// Whether the target has been probed early at its own request since the last run.
    indulged: bool,
    /// Whether the last probe ended without an answer.
    silent: bool,
}

/// A finished probe and its effect.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ended<'a> {
    pub(super) started: Micros,
    pub(super) now: Micros,
    /// When the next run on the grid is due.
    pub(super) next: Micros,
    pub(super) outcome: Outcome,
    pub(super) ask_again: Option<Duration>,
    /// The machine after this result.
    pub(super) machine: &'a Machine,
}

impl Pacing {
    /// Whether it behaves like that of a new check from `now` on.
    pub(super) fn is_calm(&self, now: Micros) -> bool {
        self.whole <= now && Self { whole: 0, ..*self } == Self::default()
    }

    /// Processes a finished probe. Returns when to probe outside the grid, and why, if necessary.
    #[inline]
    pub(super) fn after(
        &mut self,
        ended: &Ended<'_>,
        schedule: &Schedule,
        thresholds: &Thresholds,
    ) -> Option<(Micros, Extra)> {
        if ended.machine.streak().failures() == 0 {
            self.forgiven = 0;
        }
        self.silent = is_timeout(ended.outcome);
        let is_unsettled = is_unsettled(ended.machine, &schedule.pace, thresholds);
        if !is_unsettled {
            self.retries = 0;
        }
        let wish = ended.ask_again.filter(|_| schedule.pace.heeds_wishes);
        let confirmation = confirmation(ended, &schedule.pace, thresholds);
        let extra = match wish {
            Some(wish) => self.heed(wish, ended, schedule, confirmation.is_some()),
            None => confirmation.or_else(|| self.resolved(ended, &schedule.pace)).filter(|extra| {
                let is_worth_it = extra.0 + spacing(&schedule.pace) <= ended.next;
                is_worth_it && self.spend(extra.0, schedule)
            }),
        };
        if extra.is_none() && is_unsettled { self.retry(ended, wish, schedule) } else { extra }
    }

    /// When to try a failing check again before its next run, though no sooner than the target has
    /// asked for. The waits grow until they reach the interval, so an outage costs few probes however
    /// long it lasts, and its end is seen late by only a share of its length.
    fn retry(
        &mut self,
        ended: &Ended<'_>,
        wish: Option<Duration>,
        schedule: &Schedule,
    ) -> Option<(Micros, Extra)> {
        let grow = |wait: Micros, _| wait + wait / Micros::from(RETRY_SHARE);
        let wait = (RETRY_SHARE..self.retries).fold(RETRY_AFTER, grow);
        if wait >= micros(schedule.interval) {
            return None;
        }
        self.retries += 1;
        let start = (ended.now + wait).max(ended.started + wish.map_or(0, micros));
        (start + RETRY_AFTER / 2 <= ended.next).then_some((start, Extra::Confirm))
    }

    /// Whether the last probe has timed out, and that is still to be confirmed.
    pub(super) fn doubts_silence(&self, machine: &Machine, definition: &Definition) -> bool {
        self.silent && is_unconfirmed(machine, &definition.schedule.pace, &definition.thresholds)
    }

    /// When a further probe may join the `flying` ones, the last of which has started at `last`: if
    /// they follow a timeout, and their own timeouts would not be enough for a verdict.
    pub(super) fn overlap(
        &self,
        (flying, last): (u8, Micros),
        machine: &Machine,
        definition: &Definition,
    ) -> Option<Micros> {
        // A program may not expect to run twice at once.
        if !self.doubts_silence(machine, definition) || definition.probe.probe_type().runs_program()
        {
            return None;
        }
        let Definition { schedule, thresholds, .. } = definition;
        let failures = machine.streak().since_gap().failures().saturating_add(flying.into());
        let start = last + spacing(&schedule.pace);
        let is_due = is_confirmed_further(failures, &schedule.pace, thresholds);
        (is_due && self.affords(start, schedule)).then_some(start)
    }

    /// When to probe a check that has no status because its name was not resolved in time. Only with
    /// a full budget, so that enough is left to confirm a failure.
    fn resolved(&self, ended: &Ended<'_>, pace: &Pace) -> Option<(Micros, Extra)> {
        let is_due = ended.outcome == Outcome::Inconclusive(Reason::Dns)
            && ended.machine.status() == Status::Unknown
            && pace.confirm_probes > 0
            && self.whole <= ended.now;
        is_due.then(|| (ended.now + micros(RESOLVED_AFTER), Extra::New))
    }

    /// Handles a target's request for the time of the next probe. If that is later than the next
    /// run, the run is left out. The probe then takes place at the requested time or with the run
    /// after that, whichever comes first, so a target is probed at the latest two intervals later.
    ///
    /// While a failure is unconfirmed, no run is left out: a server that answers 503 and asks for
    /// patience would otherwise be detected later than one that is silent.
    fn heed(
        &mut self,
        wish: Duration,
        ended: &Ended<'_>,
        schedule: &Schedule,
        is_unconfirmed: bool,
    ) -> Option<(Micros, Extra)> {
        let start = ended.now.max(ended.started + micros(wish.max(SOONEST)));
        let near = spacing(&schedule.pace);
        self.rests = start > ended.next && !is_unconfirmed;
        let takes_place = if is_unconfirmed {
            start + near <= ended.next && self.spend(start, schedule)
        } else if self.rests {
            // This probe replaces the run that is left out.
            start + near <= ended.next + micros(schedule.interval)
        } else {
            // If a run is due soon anyway, no extra probe is needed.
            start + near <= ended.next && self.indulge(start)
        };
        takes_place.then_some((start, Extra::Asked))
    }

    /// Handles a tripwire, which suggests that the target's state has changed. Returns when to
    /// probe, if that is within the budget.
    pub(super) fn tripped(&mut self, now: Micros, schedule: &Schedule) -> Option<(Micros, Extra)> {
        self.spend(now, schedule).then_some((now, Extra::Tripwire))
    }

    /// Probes now at an operator's request, and resets the back-off.
    pub(super) fn recheck(&mut self, now: Micros, machine: &Machine) -> (Micros, Extra) {
        self.forgive(machine);
        (now, Extra::Operator)
    }

    /// Leaves out the next run, as if the target had asked for that.
    pub(super) const fn leave_out_next(&mut self) {
        self.rests = true;
    }

    /// Resets the back-off.
    pub(super) fn forgive(&mut self, machine: &Machine) {
        self.forgiven = machine.streak().failures();
        self.rests = false;
    }

    /// Keeps the probe that starts now from counting towards the back-off. Otherwise the probes that an
    /// outage sets off would bring the back-off forward, and the recovery would be seen later.
    pub(super) fn exempt(&mut self, machine: &Machine, thresholds: &Thresholds) {
        let counted = self.forgiven.max(thresholds.failures_before_critical());
        if machine.streak().failures() >= counted {
            self.forgiven = counted.saturating_add(1);
        }
    }

    /// Whether the budget has a probe left at this time.
    fn affords(&self, start: Micros, schedule: &Schedule) -> bool {
        let burst = Micros::from(schedule.pace.confirm_probes.max(1));
        self.whole - start <= (burst - 1) * micros(schedule.interval)
    }

    /// Takes one probe from the budget, if possible.
    pub(super) fn spend(&mut self, start: Micros, schedule: &Schedule) -> bool {
        let interval = micros(schedule.interval);
        if !self.affords(start, schedule) {
            return false;
        }
        self.whole = self.whole.max(start) + interval;
        true
    }

    /// Notes that an extra probe stands for a run. If it has no failure before it, it is paid back,
    /// so that the budget suffices to confirm its failure like that of the run.
    pub(super) fn covered(&mut self, machine: &Machine, schedule: &Schedule) {
        if machine.streak().failures() == 0 {
            self.whole -= interval(schedule);
        }
    }

    /// Grants a target one early probe per run while the budget is full. It takes nothing from the
    /// budget, which has to suffice to confirm a failure at any time. The long-term limit holds all
    /// the same, because no request is granted while confirmations are being paid off.
    fn indulge(&mut self, start: Micros) -> bool {
        let is_granted = !self.indulged && self.whole <= start;
        self.indulged |= is_granted;
        is_granted
    }

    /// How many intervals currently pass between runs: one, or more if the check has been critical
    /// for long.
    pub(super) fn stretch(
        &self,
        machine: &Machine,
        schedule: &Schedule,
        thresholds: &Thresholds,
    ) -> u32 {
        if machine.verdict() != Verdict::Critical {
            return 1;
        }
        let counted = self.forgiven.max(thresholds.failures_before_critical());
        let beyond = machine.streak().failures().saturating_sub(counted);
        let doubled = 1_u32.checked_shl(beyond / EASE_AFTER).unwrap_or(u32::MAX);
        let fitting = u32::try_from(LONGEST_BACKOFF / interval(schedule)).unwrap_or(u32::MAX);
        doubled.clamp(1, fitting.min(schedule.pace.max_backoff.into()).max(1))
    }

    /// Whether to leave out run `number`. A request by the target to leave out a run is thereby
    /// used up. Run numbers differ between checks, so that those probed every fourth interval do
    /// not all run at once.
    pub(super) fn leaves_out(
        &mut self,
        number: i64,
        machine: &Machine,
        schedule: &Schedule,
        thresholds: &Thresholds,
    ) -> bool {
        self.indulged = false;
        std::mem::take(&mut self.rests)
            || !is_taken(number, self.stretch(machine, schedule, thresholds))
    }

    /// How many runs are left out, starting with `number`.
    pub(super) fn left_out(
        &self,
        number: i64,
        machine: &Machine,
        schedule: &Schedule,
        thresholds: &Thresholds,
    ) -> i64 {
        let stretch = i64::from(self.stretch(machine, schedule, thresholds));
        let rests = i64::from(self.rests);
        rests + (-(number + rests)).rem_euclid(stretch)
    }
}

/// Whether the target did not answer in time.
pub(super) const fn is_timeout(outcome: Outcome) -> bool {
    use rollcall_model::Reason::{TimeoutConnect, TimeoutResponse, TimeoutTls};
    matches!(outcome, Outcome::Failure(TimeoutConnect | TimeoutTls | TimeoutResponse))
}

/// Whether this run takes place if only every `stretch`-th one does.
fn is_taken(number: i64, stretch: u32) -> bool {
    number.rem_euclid(i64::from(stretch.max(1))) == 0
}

/// The time between two confirming probes.
fn spacing(pace: &Pace) -> Micros {
    micros(pace.confirm_within) / Micros::from(pace.confirm_probes.max(1))
}

/// When to confirm a failure.
fn confirmation(
    ended: &Ended<'_>,
    pace: &Pace,
    thresholds: &Thresholds,
) -> Option<(Micros, Extra)> {
    let is_due = matches!(ended.outcome, Outcome::Failure(_))
        && is_unconfirmed(ended.machine, pace, thresholds);
    is_due.then(|| (ended.now.max(ended.started + spacing(pace)), Extra::Confirm))
}

/// Whether the last failure is to be confirmed: only if the check was healthy or is new, and this
/// failure alone does not decide.
fn is_unconfirmed(machine: &Machine, pace: &Pace, thresholds: &Thresholds) -> bool {
    let failures = machine.streak().since_gap().failures();
    failures > 0
        && matches!(machine.status(), Status::Unknown | Status::Passing | Status::Warning)
        && is_confirmed_further(failures, pace, thresholds)
}

/// Whether a confirming probe follows this many failures in a row.
fn is_confirmed_further(failures: u32, pace: &Pace, thresholds: &Thresholds) -> bool {
    failures <= u32::from(pace.confirm_probes) && failures < thresholds.failures_before_critical()
}

/// Whether the check is critical, has a failure to confirm, or lacks successes for a verdict. Other
/// failures are left to the schedule: their threshold says how long they are tolerated.
fn is_unsettled(machine: &Machine, pace: &Pace, thresholds: &Thresholds) -> bool {
    match machine.status() {
        Status::Critical => true,
        Status::Maintenance => false,
        Status::Unknown if machine.streak().since_gap().failures() == 0 => machine.is_wavering(),
        Status::Unknown | Status::Passing | Status::Warning => {
            is_unconfirmed(machine, pace, thresholds)
        }
    }
}

/// When the probe after the last one was due at the latest, if that one had begun by `last`, and may have
/// been `early` by so much.
pub(super) fn due_after(
    (last, early): (Micros, Micros),
    machine: &Machine,
    grid: &Grid,
    schedule: &Schedule,
    thresholds: &Thresholds,
) -> Micros {
    let (_, run) = grid.next_from(last + early);
    if is_unconfirmed(machine, &schedule.pace, thresholds) {
        run.min(last + spacing(&schedule.pace))
    } else {
        run
    }
}
