//! The state machine that turns the outcomes of probes into a status. Pure.
//!
//! ```text
//!                 failures_before_warning in a row       failures_before_critical in a row
//!    passing ────────────────────────────────▶ warning ─────────────────────────▶ critical
//!       ▲                                         │                                  │
//!       └──────────── success_before_passing in a row ───────────────────────────────┘
//! ```
//!
//! No I/O, no clock, no log, no async: outcomes go in, changes come out. Every result is counted
//! exactly once, and only consecutive results count: a result of the other kind resets the count to
//! zero. Before the first verdict the status is unknown. The same thresholds apply to it. Checks in
//! Consul's form differ in two ways: see [`Thresholds::as_in_consul`].
//!
//! If the target reports that it is struggling ([`Outcome::Warning`], such as HTTP 429), it has
//! answered, so the result counts as a success. The last result of such a row decides between
//! passing and warning, as in Consul. A probe that failed because of a local fault
//! ([`Outcome::Inconclusive`]) is not a result: it neither counts nor interrupts a row. A probe that
//! was missed does interrupt it ([`Machine::interrupt`]).
//!
//! Maintenance overrides all this: while it lasts, the status is maintenance. Results are still
//! counted, but they say nothing about the time after it, when the status is unknown again until new
//! results decide.
//!
//! [`policy`] decides which statuses are published, and [`self_health`] how far the daemon trusts its
//! own observations.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::num::NonZeroU32;

use rollcall_model::{Outcome, Status, closed_set};

mod ahead;
pub mod alarm;
pub mod canary_analysis;
pub mod error_rate;
pub mod incident;
pub mod page;
pub mod policy;
pub mod quorum;
pub mod quote;
mod reason;
pub mod self_health;
pub mod service;
pub mod tally;
#[cfg(test)]
mod tests;
pub mod workload;

pub use ahead::{Step, Turn};

/// The numbers of consecutive results that change a status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Thresholds {
    success_before_passing: NonZeroU32,
    failures_before_warning: NonZeroU32,
    failures_before_critical: NonZeroU32,
    counting: Counting,
    /// Whether the check's objective is the user's, and so a threshold for a page too. It is kept here because
    /// the released `Definition` cannot gain a field.
    has_objective: bool,
    /// Whether the results are those of a scheduled job. It is kept here for the same reason.
    is_of_job: bool,
}

/// Whose rules apply where rollcall's differ from Consul's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Counting {
    /// Rollcall's.
    Strict,
    /// Consul's.
    Consul,
}

/// Thresholds that contradict each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("failures_before_warning ({warning}) is higher than failures_before_critical ({critical})")]
pub struct ThresholdError {
    warning: NonZeroU32,
    critical: NonZeroU32,
}

impl Thresholds {
    /// Creates thresholds: successes in a row before passing, and failures in a row before warning
    /// and before critical. If `warning` equals `critical`, failures never cause a warning.
    pub fn new(
        passing: NonZeroU32,
        warning: NonZeroU32,
        critical: NonZeroU32,
    ) -> Result<Self, ThresholdError> {
        if warning > critical {
            return Err(ThresholdError { warning, critical });
        }
        Ok(Self {
            success_before_passing: passing,
            failures_before_warning: warning,
            failures_before_critical: critical,
            counting: Counting::Strict,
            has_objective: false,
            is_of_job: false,
        })
    }

    /// Counts results as Consul does:
    ///
    /// - The very first result takes effect immediately, whatever the thresholds, because Consul's
    ///   counters start at them. It counts as a complete row, so each further result in that row
    ///   takes effect immediately too.
    /// - If a critical target answers, but not often enough to recover, and then fails again,
    ///   `failures_before_warning` failures turn critical into warning.
    /// - A result [agrees](Machine::agrees) with the verdict only if its row is long enough to cause
    ///   it.
    #[must_use]
    pub const fn as_in_consul(self) -> Self {
        Self { counting: Counting::Consul, ..self }
    }

    #[must_use]
    #[doc(hidden)]
    pub const fn with_objective(self, has_objective: bool) -> Self {
        Self { has_objective, ..self }
    }

    #[doc(hidden)]
    pub const fn has_objective(&self) -> bool {
        self.has_objective
    }

    #[must_use]
    #[doc(hidden)]
    pub const fn of_job(self) -> Self {
        Self { is_of_job: true, ..self }
    }

    #[doc(hidden)]
    pub const fn is_of_job(&self) -> bool {
        self.is_of_job
    }

    /// Number of successes in a row before the status is passing.
    pub const fn success_before_passing(&self) -> u32 {
        self.success_before_passing.get()
    }

    /// Number of failures in a row before the status is warning.
    pub const fn failures_before_warning(&self) -> u32 {
        self.failures_before_warning.get()
    }

    /// Number of failures in a row before the status is critical.
    pub const fn failures_before_critical(&self) -> u32 {
        self.failures_before_critical.get()
    }
}

closed_set! {
    /// The status of a target according to its probes alone.
    #[derive(Default)]
    Verdict {
        /// Not enough results yet.
        #[default]
        Unknown = "unknown",
        /// The target is healthy.
        Passing = "passing",
        /// The target answers but reports problems.
        Warning = "warning",
        /// The target is not healthy.
        Critical = "critical",
    }
}

/// The latest row of results of the same kind.
///
/// It may have a gap: a probe that was missed because the daemon restarted. The missing result might
/// have ended the row, so those before it are counted, but only those after it can change a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Streak {
    /// The number of results: positive for answers, negative for failures.
    signed: i32,
    /// 255 less the number of results since the last gap; zero if there is none, or it is further
    /// back.
    gap: u8,
}

/// Whether an operator has put the instance into maintenance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Maintenance {
    /// Not in maintenance.
    #[default]
    Off,
    /// In maintenance.
    On,
}

/// A change of status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Change {
    /// The previous status.
    pub from: Status,
    /// The new status; always differs from `from`.
    pub to: Status,
}

/// The state machine of one check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Machine {
    verdict: Verdict,
    streak: Streak,
    maintenance: Maintenance,
}

impl Machine {
    /// Restores a machine from saved state.
    pub const fn restore(verdict: Verdict, streak: Streak, maintenance: Maintenance) -> Self {
        Self { verdict, streak, maintenance }
    }

    /// Creates a machine without any results.
    pub const fn new(maintenance: Maintenance) -> Self {
        Self { verdict: Verdict::Unknown, streak: Streak::NONE, maintenance }
    }

    /// The status according to the probes alone.
    pub const fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// The latest row of results of the same kind.
    pub const fn streak(&self) -> Streak {
        self.streak
    }

    /// The status: the verdict, unless the instance is in maintenance.
    pub const fn status(&self) -> Status {
        match (self.maintenance, self.verdict) {
            (Maintenance::On, _) => Status::Maintenance,
            (Maintenance::Off, Verdict::Unknown) => Status::Unknown,
            (Maintenance::Off, Verdict::Passing) => Status::Passing,
            (Maintenance::Off, Verdict::Warning) => Status::Warning,
            (Maintenance::Off, Verdict::Critical) => Status::Critical,
        }
    }

    /// Whether the latest results may lead to a different verdict.
    pub const fn is_wavering(&self) -> bool {
        match self.verdict {
            Verdict::Unknown => !self.streak.is_empty(),
            Verdict::Passing | Verdict::Warning => self.streak.failures() > 0,
            Verdict::Critical => self.streak.successes() > 0,
        }
    }

    /// Whether a result, the latest one, is in favour of the verdict.
    #[inline]
    pub fn agrees(&self, thresholds: &Thresholds, outcome: Outcome) -> bool {
        let is_same = match (self.verdict, outcome) {
            (Verdict::Unknown, _)
            | (Verdict::Passing, Outcome::Success)
            | (Verdict::Warning, Outcome::Warning(_))
            | (Verdict::Critical, Outcome::Failure(_)) => true,
            // On the way to critical, failures may already be the reason for a warning.
            (Verdict::Warning, Outcome::Failure(_)) => {
                self.streak.since_gap().failures() >= thresholds.failures_before_warning()
            }
            (
                _,
                Outcome::Success
                | Outcome::Warning(_)
                | Outcome::Failure(_)
                | Outcome::Inconclusive(_),
            ) => false,
        };
        is_same && self.has_reason(thresholds)
    }

    /// Whether the latest row is long enough to cause a verdict, where that matters.
    const fn has_reason(&self, thresholds: &Thresholds) -> bool {
        match thresholds.counting {
            Counting::Strict => true,
            Counting::Consul => {
                self.streak.successes() >= thresholds.success_before_passing()
                    || self.streak.failures() >= thresholds.failures_before_warning()
            }
        }
    }

    /// Notes that a probe has been missed since the last result, so that the results until now do not
    /// lead to a different verdict any more.
    pub const fn interrupt(&mut self) {
        self.streak = self.streak.interrupted();
    }

    /// Records a result. Returns the status change, if there is one.
    pub fn observe(&mut self, thresholds: &Thresholds, outcome: Outcome) -> Option<Change> {
        if matches!(outcome, Outcome::Inconclusive(_)) {
            return None;
        }
        let from = self.status();
        let first = self.decides_at_once(thresholds);
        self.streak = self.streak.extended(outcome);
        if first {
            self.decide(thresholds, outcome);
        } else {
            self.verdict = self.judged(thresholds, outcome);
        }
        self.change_since(from)
    }

    /// Ends maintenance, if there is any, and with it the verdict. Returns the status change.
    #[doc(hidden)]
    pub fn reinstate(&mut self) -> Option<Change> {
        if self.maintenance == Maintenance::On {
            // The next result is not the very first, even if those before the verdict are forgotten.
            let is_forgotten = self.streak.is_empty() && self.verdict != Verdict::Unknown;
            let streak = if is_forgotten { Streak::new(-1) } else { self.streak };
            (self.verdict, self.streak) = (Verdict::Unknown, streak.interrupted());
        }
        self.maintain(Maintenance::Off)
    }

    /// Whether there have been results, but none of them counts, as after maintenance.
    #[doc(hidden)]
    pub fn awaits_results(&self) -> bool {
        self.status() == Status::Unknown && self.is_wavering() && self.streak.since_gap().is_empty()
    }

    /// Starts or ends maintenance, and leaves the verdict. Returns the status change, if there is one.
    pub fn maintain(&mut self, maintenance: Maintenance) -> Option<Change> {
        let from = self.status();
        self.maintenance = maintenance;
        self.change_since(from)
    }

    /// Whether the next result is the very first, and takes effect immediately. A check with a
    /// verdict has had results, even if they no longer count.
    fn decides_at_once(&self, thresholds: &Thresholds) -> bool {
        let is_first = self.verdict == Verdict::Unknown && self.streak.is_empty();
        is_first && thresholds.counting == Counting::Consul
    }

    /// Applies the very first result immediately.
    fn decide(&mut self, thresholds: &Thresholds, outcome: Outcome) {
        self.verdict = match outcome {
            Outcome::Success => Verdict::Passing,
            Outcome::Warning(_) => Verdict::Warning,
            Outcome::Failure(_) => Verdict::Critical,
            Outcome::Inconclusive(_) => self.verdict,
        };
        let row = |n| i32::try_from(n).unwrap_or(i32::MAX);
        self.streak = match outcome {
            Outcome::Success | Outcome::Warning(_) => {
                Streak::new(row(thresholds.success_before_passing()))
            }
            Outcome::Failure(_) => Streak::new(-row(thresholds.failures_before_critical())),
            Outcome::Inconclusive(_) => self.streak,
        };
    }

    /// The verdict after a result that the streak already contains.
    fn judged(&self, thresholds: &Thresholds, outcome: Outcome) -> Verdict {
        let n = self.streak.since_gap().len();
        match outcome {
            Outcome::Success if n >= thresholds.success_before_passing() => Verdict::Passing,
            Outcome::Warning(_) if n >= thresholds.success_before_passing() => Verdict::Warning,
            Outcome::Failure(_) if n >= thresholds.failures_before_critical() => Verdict::Critical,
            Outcome::Failure(_)
                if n >= thresholds.failures_before_warning()
                    && (self.verdict != Verdict::Critical || self.is_lifted(thresholds)) =>
            {
                Verdict::Warning
            }
            Outcome::Success
            | Outcome::Warning(_)
            | Outcome::Failure(_)
            | Outcome::Inconclusive(_) => self.verdict,
        }
    }

    /// Whether the latest failure improves the status from critical to warning, which only Consul's
    /// counting knows. The failures that made the target critical never do: neither after a missed
    /// probe nor after a change of the thresholds.
    fn is_lifted(&self, thresholds: &Thresholds) -> bool {
        thresholds.counting == Counting::Consul
            && self.streak.failures() == thresholds.failures_before_warning()
    }

    fn change_since(&self, from: Status) -> Option<Change> {
        let to = self.status();
        (from != to).then_some(Change { from, to })
    }
}

impl Streak {
    /// The streak before the first result.
    pub const NONE: Self = Self::new(0);

    /// A streak without a gap: this number of answers if positive, of failures if negative.
    pub const fn new(signed: i32) -> Self {
        Self { signed, gap: 0 }
    }

    /// The same streak with the gap of another, as returned by [`Streak::gap`].
    #[must_use]
    pub const fn with_gap(self, gap: u8) -> Self {
        Self { gap, ..self }
    }

    /// The same streak with a gap after its last result.
    #[must_use]
    pub const fn interrupted(self) -> Self {
        if self.is_empty() { self } else { Self { gap: u8::MAX, ..self } }
    }

    /// The number of results in the streak.
    pub const fn len(self) -> u32 {
        self.signed.unsigned_abs()
    }

    /// The number of results: positive for answers, negative for failures.
    pub const fn signed(self) -> i32 {
        self.signed
    }

    /// Where the last gap is, encoded for [`Streak::with_gap`]; zero if there is none.
    pub const fn gap(self) -> u8 {
        self.gap
    }

    /// The part of the streak that can change a verdict: the results after the last gap, or all if
    /// there is none.
    #[must_use]
    pub const fn since_gap(self) -> Self {
        if self.gap == 0 {
            return self;
        }
        let n = (u8::MAX - self.gap) as i32;
        Self::new(if self.signed < 0 { -n } else { n })
    }

    /// Whether there are no results yet.
    pub const fn is_empty(self) -> bool {
        self.signed == 0
    }

    /// The number of consecutive failures.
    pub const fn failures(self) -> u32 {
        if self.signed < 0 { self.len() } else { 0 }
    }

    /// The number of consecutive answers (successes and warnings).
    pub const fn successes(self) -> u32 {
        if self.signed > 0 { self.len() } else { 0 }
    }

    const fn extended(self, outcome: Outcome) -> Self {
        let signed = match outcome {
            Outcome::Success | Outcome::Warning(_) if self.signed > 0 => {
                self.signed.saturating_add(1)
            }
            Outcome::Success | Outcome::Warning(_) => return Self::new(1),
            Outcome::Failure(_) if self.signed < 0 => self.signed.saturating_sub(1),
            Outcome::Failure(_) => return Self::new(-1),
            Outcome::Inconclusive(_) => return self,
        };
        Self { signed, gap: self.gap.saturating_sub(1) }
    }
}

/// The worst of several statuses, in the order maintenance, critical, unknown, warning, passing;
/// passing if there are none.
pub fn worst(statuses: impl IntoIterator<Item = Status>) -> Status {
    const fn weight(status: Status) -> u8 {
        match status {
            Status::Passing => 0,
            Status::Warning => 1,
            Status::Unknown => 2,
            Status::Critical => 3,
            Status::Maintenance => 4,
        }
    }
    statuses.into_iter().max_by_key(|status| weight(*status)).unwrap_or(Status::Passing)
}
