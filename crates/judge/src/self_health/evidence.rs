//! Counters that prober threads update between reviews, at the cost of a few atomic additions per
//! probe.

use std::{
    sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use rollcall_model::{Outcome, Reason};

/// A loop that wakes up later than this was not scheduled in time.
const LATE_WAKE: Duration = Duration::from_millis(250);

/// A probe that starts later than this counts as late: 40 ticks of the scheduler by default.
const LATE_START: Duration = Duration::from_millis(200);

/// The counters since the last review.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    late_wakes: AtomicU32,
    starts: AtomicU32,
    late_starts: AtomicU32,
    results: AtomicU32,
    inconclusive: AtomicU32,
    has_failures: AtomicBool,
}

/// The counts between two reviews.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Counts {
    /// Late wake-ups.
    pub(super) late_wakes: u32,
    /// Probes started.
    pub(super) starts: u32,
    /// Probes started late.
    pub(super) late_starts: u32,
    /// Probes finished.
    pub(super) results: u32,
    /// Probes that failed because of a local fault.
    pub(super) inconclusive: u32,
}

impl Evidence {
    pub(super) fn woke(&self, late: Duration) {
        if late > LATE_WAKE {
            self.late_wakes.fetch_add(1, Relaxed);
        }
    }

    pub(super) fn started(&self, late: Duration) {
        self.starts.fetch_add(1, Relaxed);
        if late > LATE_START {
            self.late_starts.fetch_add(1, Relaxed);
        }
    }

    pub(super) fn learnt(&self, outcome: Outcome) {
        if outcome == Outcome::Inconclusive(Reason::Denied) {
            // What the configuration forbids says nothing about the daemon.
            return;
        }
        self.results.fetch_add(1, Relaxed);
        if matches!(outcome, Outcome::Success | Outcome::Warning(_)) {
            return;
        }
        self.has_failures.store(true, Relaxed);
        if matches!(outcome, Outcome::Inconclusive(_)) {
            self.inconclusive.fetch_add(1, Relaxed);
        }
    }

    /// Each failure is reported once.
    pub(super) fn take_unanswered(&self) -> bool {
        self.has_failures.swap(false, Relaxed)
            || self.starts.load(Relaxed) > self.results.load(Relaxed)
    }

    /// Returns the counts and resets them.
    pub(super) fn take(&self) -> Counts {
        Counts {
            late_wakes: self.late_wakes.swap(0, Relaxed),
            starts: self.starts.swap(0, Relaxed),
            late_starts: self.late_starts.swap(0, Relaxed),
            results: self.results.swap(0, Relaxed),
            inconclusive: self.inconclusive.swap(0, Relaxed),
        }
    }
}
