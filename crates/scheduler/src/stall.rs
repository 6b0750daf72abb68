//! Detects that a prober thread was not running, which makes failures of its probes void.
//!
//! If a thread is stopped (SIGSTOP, a suspended machine) or starved of CPU, its probes time out
//! whatever the targets do. The loop knows when it meant to wake up and when it did; the difference
//! is lost time. If a probe lost too much time, or overran its own timeout, its failure proves
//! nothing and becomes inconclusive. A success remains a success. Failures also become inconclusive
//! while the daemon abstains ([`SelfHealth`]).

use std::time::Duration;

use tokio::time::Instant;

use rollcall_judge::self_health::SelfHealth;
use rollcall_model::{Observation, Outcome, Reason};
use rollcall_runtime::metrics::{Daemon, Void};

/// The longest sleep of the loop while probes are in flight, which limits the time that can be lost
/// unnoticed.
const PACE: Duration = Duration::from_millis(50);

/// Waking up this late still counts as on time.
const HICCUP: Duration = Duration::from_millis(10);

/// The most time a probe can lose for its failure to count.
const MOST_LOST: Duration = Duration::from_millis(250);

/// The time that a loop has lost, and when it intends to wake up.
#[derive(Debug)]
pub(super) struct Stall {
    expected: Instant,
    lost: Duration,
}

/// What is remembered of a probe in flight.
#[derive(Debug, Clone, Copy)]
pub(super) struct Departure {
    lost: Duration,
    timeout: Duration,
}

impl Departure {
    /// The most time this probe may lose: at most a quarter of its timeout, since a short timeout
    /// is used up sooner.
    fn bearable(&self) -> Duration {
        MOST_LOST.min(self.timeout / 4).max(HICCUP)
    }
}

impl Stall {
    pub(super) fn new() -> Self {
        Self { expected: Instant::now(), lost: Duration::ZERO }
    }

    /// Returns when the loop has to wake up, given that it intends to sleep until `until`.
    pub(super) fn doze(
        &mut self,
        until: Instant,
        flying: bool,
        self_health: &SelfHealth,
    ) -> Instant {
        self.wake(self_health);
        let paced = Instant::now() + PACE;
        self.expected = if flying { until.min(paced) } else { until };
        self.expected
    }

    /// Records that the loop is awake.
    pub(super) fn wake(&mut self, self_health: &SelfHealth) {
        let now = Instant::now();
        let late = now.saturating_duration_since(self.expected);
        if late > HICCUP {
            self.lost += late;
            self.expected = now;
            self_health.woke(late);
        }
    }

    /// Records the start of a probe with this timeout.
    pub(super) const fn depart(&self, timeout: Duration) -> Departure {
        Departure { lost: self.lost, timeout }
    }

    /// Turns a void failure into an inconclusive result. Call [`Stall::wake`] first.
    #[inline]
    pub(super) fn weigh(
        &self,
        departure: Departure,
        found: &mut Observation,
        self_health: &SelfHealth,
        metrics: &Daemon,
    ) {
        self_health.learnt(found.outcome);
        let Outcome::Failure(reason) = found.outcome else { return };
        let lost = self.lost.saturating_sub(departure.lost);
        let over = found.duration.saturating_sub(departure.timeout);
        let void = if lost.max(over) > departure.bearable() {
            Void::Stalled
        } else if self_health.abstains() {
            Void::Abstaining
        } else {
            return;
        };
        annul(found, reason, void, metrics);
    }
}

/// Turns a failure into an inconclusive result.
pub(super) fn annul(found: &mut Observation, reason: Reason, void: Void, metrics: &Daemon) {
    metrics.doubt.void(void);
    found.outcome = Outcome::Inconclusive(reason);
    let detail = found.detail.as_deref().unwrap_or_default();
    found.detail = Some(format!("{}: {detail}", void.remark()).into());
}
