//! The share of a service's probes that fail.
//!
//! An instance fails if it is critical, or if it *errs*: it fails a fifth or more of its probes, and passes the others. A
//! status cannot show that, since it goes by the last few results. Errors make an instance critical now and then, and it
//! errs all the while, so the verdict on its service does not depend on such luck. A dead instance is the extreme, at which
//! every probe fails.
//!
//! A [`Meter`] takes the results of one check at all its targets, and says which of them err. [`Errors::of_service`] makes
//! one share of what all meters say. None of this changes a status.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

mod meter;
mod tally;
#[cfg(test)]
mod tests;

use rollcall_model::Millis;

pub use self::meter::{Evidence, Gauge, Meter, Probed, Reading, Step};
use crate::service::Counts;

/// Two shares are told apart if they differ by so many percentage points. Estimates of the same share seldom do.
pub const NOTABLE: u8 = 30;

/// The failures of a check that one daemon has seen, or those of a whole service. Daemons share it, and incidents keep
/// it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Errors {
    pub service: ArcStr,
    pub check: ArcStr,
    /// How many instances err. Each counts for only one check of its service.
    pub targets: usize,
    /// How many of those are critical at the moment.
    pub critical: usize,
    /// The share of their probes that fail, once errors are [found](Evidence::Found), and zero before. For a whole service
    /// it is the share over all instances.
    pub percent: u8,
    /// That share while errors are only [likely](Evidence::Likely).
    pub likely_percent: u8,
    pub since: Millis,
    pub last_failed: Millis,
    /// Whether one of the latest results was a failure.
    pub is_recent: bool,
    /// Whether they are too few to be suspected.
    #[serde(skip)]
    pub is_isolated: bool,
    /// See [`Meter::wants_results`].
    pub wants_results: bool,
    /// Such as `500` or `timeout_response`.
    pub reason: ArcStr,
    pub detail: ArcStr,
}

impl Errors {
    /// The errors of a service with these `counts`, from those that are found or likely for its checks at all
    /// daemons. There are none if most instances are dead, since that says more.
    pub(crate) fn of_service(all: &[Self], counts: Counts) -> Option<Self> {
        let percent_of = |errors: &Self| errors.percent.max(errors.likely_percent);
        let shown = || all.iter().filter(|errors| errors.targets > 0 && percent_of(errors) > 0);
        // All daemons choose the same check to name.
        let first = shown().min_by_key(|errors| (errors.since, &errors.check))?;
        let targets: usize = shown().map(|errors| errors.targets).sum();
        // The statuses may be a moment ahead of the meters, or behind them.
        let reported: usize = shown().map(|errors| errors.critical).sum();
        let critical = reported.max(targets.saturating_sub(counts.serving())).min(counts.failing());
        if counts.pages_without(critical) {
            return None;
        }
        let dead = counts.failing() - critical;
        let erring: usize =
            shown().map(|errors| usize::from(percent_of(errors)) * errors.targets).sum();
        let instances = (counts.serving() + counts.failing()).max(targets + dead);
        Some(Self {
            targets,
            critical,
            percent: rounded((erring + 100 * dead) / instances),
            likely_percent: 0,
            last_failed: shown().map(|errors| errors.last_failed).max()?,
            is_recent: shown().any(|errors| errors.is_recent),
            wants_results: false,
            ..first.clone()
        })
    }

    /// How many of the instances that err serve at the moment.
    pub(crate) const fn serving(&self) -> usize {
        self.targets.saturating_sub(self.critical)
    }
}

/// A percentage of errors in steps of ten. Some probes pass, and some fail.
pub fn rounded(percent: usize) -> u8 {
    u8::try_from(((percent + 5) / 10).clamp(1, 9) * 10).unwrap_or(90)
}
