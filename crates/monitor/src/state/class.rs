//! Totals over all checks of a class: durations, reasons, phases and response codes.

use std::{
    sync::{
        MutexGuard, OnceLock,
        atomic::{AtomicU8, AtomicU16, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use rollcall_model::{Answer, Observation, Outcome, Phase, Reason, Serving, sync::Mutex};
use rollcall_runtime::metrics::histogram::{Exemplar, Exponential};

use super::{errors::ErrorMeter, nanos, time::TimeCounter};
use crate::latency::Pending;

/// Upper bounds of the duration histogram in seconds; the last bucket, up to infinity, is implied.
/// They match the metric catalogue: one at each common latency objective, and the last finite one
/// above any common timeout.
pub const DURATION_BUCKETS: [f64; 12] =
    [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

pub(super) const BOUNDS_NANOS: [u64; 12] = [
    5_000_000,
    10_000_000,
    25_000_000,
    50_000_000,
    100_000_000,
    250_000_000,
    500_000_000,
    1_000_000_000,
    2_500_000_000,
    5_000_000_000,
    10_000_000_000,
    30_000_000_000,
];

/// Most distinct HTTP status codes that are counted separately per class. Further ones are counted
/// as code 0, shown as `other`.
const MAX_CODES: usize = 20;

/// Counters over all checks of a class.
#[derive(Debug, Default)]
pub struct ClassState {
    buckets: [AtomicU64; DURATION_BUCKETS.len() + 1],
    total_nanos: AtomicU64,
    reasons: [AtomicU64; Reason::COUNT],
    inconclusive: [AtomicU64; Reason::COUNT],
    phases: [AtomicU64; Phase::COUNT],
    codes: [(AtomicU16, AtomicU64); MAX_CODES],
    other_codes: AtomicU64,
    serving: [AtomicU64; Serving::COUNT],
    /// Allocated only if native histograms or traces are on.
    details: OnceLock<Box<Mutex<Details>>>,
    /// [`Extras`].
    extras: AtomicU8,
    #[doc(hidden)]
    pub time: TimeCounter,
    pub(crate) latency: Pending,
    pub(crate) errors: ErrorMeter,
}

/// Who may want the results of a class besides its counters. One test per probe covers them all.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Extras {
    /// The recorder and the native histogram. Every class starts so.
    Recorder = 0,
    /// Only the native histogram.
    Histogram,
    None,
}

/// What the duration histogram has beyond its classic buckets.
#[derive(Debug, Clone, Default)]
pub struct Details {
    /// The latest traced probe of each bucket.
    pub exemplars: [Option<Exemplar>; DURATION_BUCKETS.len() + 1],
    pub native: Exponential,
    /// The classic buckets and the sum of exactly the probes in `native`. The format has one count
    /// for both kinds of bucket, and Prometheus refuses a histogram that does not add up.
    pub buckets: [u64; DURATION_BUCKETS.len() + 1],
    pub total: Duration,
}

fn bucket(took: Duration) -> usize {
    BOUNDS_NANOS.partition_point(|bound| *bound < nanos(took))
}

/// The contents of a [`ClassState`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassTotals {
    /// Number of probes in each duration bucket, not cumulative; the last bucket has no upper
    /// bound.
    pub buckets: [u64; DURATION_BUCKETS.len() + 1],
    /// The total duration of all probes.
    pub total: Duration,
    /// Failures by [`Reason::index`].
    pub reasons: [u64; Reason::COUNT],
    /// Inconclusive probes by [`Reason::index`].
    pub inconclusive: [u64; Reason::COUNT],
    /// Total time by [`Phase::index`].
    pub phases: [Duration; Phase::COUNT],
    /// Responses by HTTP status code, in ascending order. Code 0 stands for all codes beyond the
    /// first twenty distinct ones.
    pub codes: Vec<(u16, u64)>,
    /// gRPC health responses by [`Serving::index`].
    pub serving: [u64; Serving::COUNT],
}

impl ClassState {
    /// Records a finished probe.
    #[inline]
    pub fn record(&self, observation: &Observation) {
        let took = nanos(observation.duration);
        self.buckets[BOUNDS_NANOS.partition_point(|bound| *bound < took)].fetch_add(1, Relaxed);
        self.total_nanos.fetch_add(took, Relaxed);
        let by_reason = match observation.outcome {
            Outcome::Failure(reason) => Some(&self.reasons[reason.index()]),
            Outcome::Inconclusive(reason) => Some(&self.inconclusive[reason.index()]),
            Outcome::Success | Outcome::Warning(_) => None,
        };
        if let Some(count) = by_reason {
            count.fetch_add(1, Relaxed);
            if matches!(observation.outcome, Outcome::Failure(_)) {
                self.latency.add_failure();
            }
        } else {
            self.latency.add(took);
        }
        for (total, spent) in self.phases.iter().zip(observation.phases.nanos()) {
            if spent > 0 {
                total.fetch_add(spent, Relaxed);
            }
        }
        match observation.answer {
            Answer::None => {}
            Answer::Http(code) => self.count_code(code),
            Answer::Grpc(serving) => {
                self.serving[serving.index()].fetch_add(1, Relaxed);
            }
        }
    }

    pub(crate) fn has_extras(&self) -> bool {
        self.extras.load(Relaxed) != Extras::None as u8
    }

    pub(crate) fn asks_recorder(&self) -> bool {
        self.extras.load(Relaxed) == Extras::Recorder as u8
    }

    pub(crate) fn set_extras(&self, extras: Extras) {
        self.extras.store(extras as u8, Relaxed);
    }

    /// Counts a probe in the native histogram.
    pub(crate) fn record_native(&self, took: Duration) {
        let mut details = self.details_mut();
        details.native.observe(took);
        details.buckets[bucket(took)] += 1;
        details.total = details.total.saturating_add(took);
    }

    #[doc(hidden)]
    pub fn record_exemplar(&self, exemplar: Exemplar) {
        self.details_mut().exemplars[bucket(exemplar.took)] = Some(exemplar);
    }

    #[doc(hidden)]
    pub fn details(&self) -> Details {
        self.details.get().map(|_| self.details_mut().clone()).unwrap_or_default()
    }

    fn details_mut(&self) -> MutexGuard<'_, Details> {
        self.details.get_or_init(Box::default).lock()
    }

    fn count_code(&self, code: u16) {
        for (slot, count) in &self.codes {
            let existing = match slot.compare_exchange(0, code, Relaxed, Relaxed) {
                Ok(_) => code,
                Err(existing) => existing,
            };
            if existing == code {
                count.fetch_add(1, Relaxed);
                return;
            }
        }
        self.other_codes.fetch_add(1, Relaxed);
    }

    /// Reads all totals.
    pub fn read(&self) -> ClassTotals {
        let mut codes: Vec<(u16, u64)> = self
            .codes
            .iter()
            .map(|(code, count)| (code.load(Relaxed), count.load(Relaxed)))
            .chain([(0, self.other_codes.load(Relaxed))])
            .filter(|(_, count)| *count > 0)
            .collect();
        codes.sort_unstable();
        ClassTotals {
            buckets: self.buckets.each_ref().map(|n| n.load(Relaxed)),
            total: Duration::from_nanos(self.total_nanos.load(Relaxed)),
            reasons: self.reasons.each_ref().map(|n| n.load(Relaxed)),
            inconclusive: self.inconclusive.each_ref().map(|n| n.load(Relaxed)),
            phases: self.phases.each_ref().map(|n| Duration::from_nanos(n.load(Relaxed))),
            codes,
            serving: self.serving.each_ref().map(|n| n.load(Relaxed)),
        }
    }
}
