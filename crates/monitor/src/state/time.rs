//! How long the targets of a class have been observed, and how long they have been failing.
//!
//! A result holds until the next one, so confirmations and back-off do not change the figures. The
//! class knows how many of its targets are well and failing, and multiplies when that changes or
//! somebody reads. A probe that finds the same as the one before does not touch it.

use std::{mem, sync::MutexGuard, time::Duration};

use tokio::time::Instant;

use rollcall_judge::{Machine, Streak};
use rollcall_model::{Outcome, Status, clock::Timestamp, sync::Mutex};

use super::{CheckState, Rare, State};

/// The most that a failure counts beyond the next success; see [`CheckState::count_time`]. One lost
/// probe of an hourly check is not an hour of failure.
const MOST_EXTENSION: Duration = Duration::from_secs(60);

/// How a target's time counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Counted {
    /// Not at all: it is in maintenance, or there is no evidence.
    #[default]
    Not,
    Well,
    Failing,
    /// Never again: the check has been removed, though a probe of it may still finish.
    Removed,
}

/// Times summed over the targets of a class. Both only grow, and `failing` never faster than
/// `observed`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Times {
    pub observed: Duration,
    pub failing: Duration,
}

/// Keeps the [`Times`] of a class.
#[derive(Debug, Default)]
pub struct TimeCounter(Mutex<Tally>);

#[derive(Debug, Default)]
struct Tally {
    times: Times,
    /// Up to when `times` are counted.
    until: Option<Instant>,
    well: u32,
    failing: u32,
    /// Failing time that is yet to be counted, in place of time that is well.
    extension: Duration,
}

impl Tally {
    fn advance(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.until.replace(now).unwrap_or(now));
        let [well, failing] = [self.well, self.failing].map(|count| passed.saturating_mul(count));
        let extended = self.extension.min(well);
        self.extension = self.extension.saturating_sub(extended);
        self.times.observed = self.times.observed.saturating_add(well).saturating_add(failing);
        self.times.failing = self.times.failing.saturating_add(extended).saturating_add(failing);
    }

    const fn targets(&mut self, counted: Counted) -> Option<&mut u32> {
        match counted {
            Counted::Well => Some(&mut self.well),
            Counted::Failing => Some(&mut self.failing),
            Counted::Not | Counted::Removed => None,
        }
    }
}

impl TimeCounter {
    /// The times up to this moment.
    pub fn read(&self) -> Times {
        self.tally().times
    }

    /// How many targets are observed at present.
    pub(crate) fn targets(&self) -> u32 {
        let tally = self.0.lock();
        tally.well + tally.failing
    }

    fn shift(&self, from: Counted, to: Counted, extension: Duration) {
        let mut tally = self.tally();
        if let Some(targets) = tally.targets(from) {
            *targets -= 1;
        }
        if let Some(targets) = tally.targets(to) {
            *targets += 1;
        }
        tally.extension += extension;
    }

    /// The tally, counted up to this moment.
    fn tally(&self) -> MutexGuard<'_, Tally> {
        let mut tally = self.0.lock();
        tally.advance(Instant::now());
        tally
    }
}

impl State {
    #[inline]
    fn count_time(&mut self, counter: &TimeCounter, interval: impl FnOnce() -> Duration) {
        let to = self.counts_as();
        if self.counted != to && self.counted != Counted::Removed {
            self.count_as(to, counter, interval());
        }
    }

    fn count_as(&mut self, to: Counted, counter: &TimeCounter, interval: Duration) {
        let from = self.counted;
        let (rare, started) = (self.rare(), self.last_started.get());
        let ended = started.after(Duration::from_nanos(self.last_nanos));
        let most = interval.min(MOST_EXTENSION);
        let (failing_until, extension) = if (from, to) == (Counted::Well, Counted::Failing) {
            (ended.after(started.since(rare.last_sign).min(most)), Duration::ZERO)
        } else if (from, to) == (Counted::Failing, Counted::Well) {
            (Timestamp::default(), rare.failing_until.since(ended).min(most))
        } else {
            (Timestamp::default(), Duration::ZERO)
        };
        self.set_rare(Rare { failing_until, ..rare });
        self.counted = to;
        counter.shift(from, to, extension);
    }

    fn counts_as(&self) -> Counted {
        let is_inconclusive = matches!(self.outcome, Some(Outcome::Inconclusive(_)));
        // Results from before a gap, such as maintenance, say nothing about the time after it.
        let streak = Streak::new(self.streak).with_gap(self.gap).since_gap();
        if self.status == Status::Maintenance || self.stale || is_inconclusive || streak.is_empty()
        {
            Counted::Not
        } else if streak.failures() > 0 && !self.rare().is_forecast {
            Counted::Failing
        } else {
            Counted::Well
        }
    }
}

impl CheckState {
    /// Has the time from now on counted according to the present state.
    ///
    /// A probe is a sample of the `interval` that it stands for. If a confirmation could cut that
    /// short, a target that fails every third request would read 1 %. So a failure counts at least as
    /// long as the target had not been heard from before it, up to `interval`.
    pub(crate) fn count_time(&self, counter: &TimeCounter, interval: Duration) {
        self.state().count_time(counter, || interval);
    }

    /// [`Self::judged`] and [`Self::count_time`] under one lock, since every probe needs both.
    pub(crate) fn judged_and_count_time(
        &self,
        machine: &Machine,
        counter: &TimeCounter,
        interval: impl FnOnce() -> Duration,
    ) {
        let mut state = self.state();
        state.judged(machine);
        state.count_time(counter, interval);
    }

    /// Ends the counting for good.
    pub(crate) fn stop_counting_time(&self, counter: &TimeCounter) {
        let mut state = self.state();
        let from = mem::replace(&mut state.counted, Counted::Removed);
        counter.shift(from, Counted::Removed, Duration::ZERO);
    }
}
