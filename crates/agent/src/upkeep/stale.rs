//! Marks checks whose last result is too old to rely on.
//!
//! Such checks keep their status, with a note that it is stale. This happens when probes are
//! skipped or inconclusive, and while the daemon was not running.

use std::{
    num::NonZeroU32,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::Instant;

use rollcall_judge::Verdict;
use rollcall_model::{
    Schedule,
    clock::{self, Ages},
};
use rollcall_monitor::checks::{Check, checkpoint};
use rollcall_runtime::{cpu::Stopwatch, housekeeping};

use crate::LocalNode;

/// The pause between two passes over all checks.
const EVERY: Duration = Duration::from_secs(5);

/// A pass uses at most one part in this many of a CPU, evenly distributed, since it takes long with
/// a million checks.
const SHARE: u32 = 100;

/// How long a result remains valid: some intervals and a timeout. It is longer for critical checks,
/// which may be probed less often.
fn bound(schedule: &Schedule, verdict: Verdict, intervals: u32) -> Duration {
    let longest = match verdict {
        Verdict::Critical => u32::from(schedule.pace.max_backoff.max(1)),
        Verdict::Unknown | Verdict::Passing | Verdict::Warning => 1,
    };
    let intervals = schedule.interval.saturating_mul(longest.saturating_add(intervals - 1));
    intervals.max(schedule.longest_period()) + schedule.timeout
}

/// Marks checks as they become stale. A new result removes the mark.
#[derive(Debug)]
pub struct StaleMarker {
    local: LocalNode,
    /// After how many intervals without a result, plus the timeout, a check is stale.
    pub(crate) intervals: AtomicU32,
}

impl StaleMarker {
    pub(crate) fn new(local: &LocalNode, intervals: Option<NonZeroU32>) -> Self {
        let intervals = intervals.unwrap_or(Schedule::STALE_AFTER).get().into();
        Self { local: local.clone(), intervals }
    }

    pub async fn run(self: Arc<Self>) {
        let mut ages = Ages::new(Instant::now(), clock::now());
        loop {
            ages.look(Instant::now(), clock::now());
            self.mark_once(&ages).await;
            housekeeping::tick(EVERY).await;
        }
    }

    /// Whether a check's last result is too old. Pushed results are never stale: they have their own
    /// time to live, or none.
    pub(super) fn is_stale(&self, check: &Check, ages: &Ages) -> bool {
        self.is_older(check, ages, Duration::ZERO)
    }

    /// Whether a check is shown as stale. The result from before a restart may be younger than is
    /// known.
    fn is_shown_stale(&self, check: &Check, ages: &Ages) -> bool {
        let is_restored = check.slot.read_numbers().probes == 0;
        self.is_older(check, ages, if is_restored { checkpoint::MAX_AGE } else { Duration::ZERO })
    }

    /// Whether a check's last result is too old by more than `by`.
    fn is_older(&self, check: &Check, ages: &Ages, by: Duration) -> bool {
        if check.definition.probe.pushed().is_some() {
            return false;
        }
        let stats = check.slot.read_numbers();
        let intervals = self.intervals.load(Relaxed);
        let bound = bound(&check.definition.schedule, stats.verdict, intervals);
        let is_old =
            stats.last_conclusive.is_none_or(|last| ages.of(last) > bound.saturating_add(by));
        stats.verdict != Verdict::Unknown && is_old
    }

    pub(crate) async fn mark_once(&self, ages: &Ages) {
        let mut count = 0;
        let mut stopwatch = Stopwatch::start();
        for part in self.local.check_table.walk() {
            for check in part {
                if self.is_shown_stale(&check, ages) {
                    count += 1;
                    if check.slot.grow_stale() {
                        check.count_time();
                        self.local.check_table.dirty().output_changed(&check.key());
                    }
                } else if self.local.check_table.graces().is_inconclusive(&check) {
                    self.local.check_table.dirty().output_changed(&check.key());
                }
            }
            stopwatch.rest(SHARE).await;
            stopwatch = Stopwatch::start();
        }
        self.local.metrics.checks_stale.set(count);
    }
}
