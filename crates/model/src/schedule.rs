//! The schedule of a check, and how results affect it.

use std::{num::NonZeroU32, time::Duration};

use crate::duration::Period;

/// The schedule of a check.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Schedule {
    /// The time from the start of one run to the next, or from its end with [`Pace::fixed_delay`];
    /// more than zero.
    pub interval: Duration,
    /// The time limit for a probe, including name resolution; more than zero.
    pub timeout: Duration,
    /// The maximum shift of a run, as a share of the interval: 0.05 is ±5 %.
    pub jitter: f64,
    /// The minimum delay between the registration and the first run.
    pub initial_delay: Duration,
    /// How the schedule reacts to the check's own results.
    pub pace: Pace,
}

/// How a check's schedule reacts to its own results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// The maximum number of extra probes that confirm the first failure of a healthy or new check. With
    /// zero, the check waits for its next run.
    pub confirm_probes: u8,
    /// The time over which the confirming probes are spread.
    pub confirm_within: Duration,
    /// The maximum number of intervals between two probes of a target that stays critical.
    pub max_backoff: u8,
    /// Whether to keep an idle connection to the target, which reveals immediately when it closes.
    pub tripwire: Tripwire,
    /// Whether to respect a target's request for when to be probed next.
    pub heeds_wishes: bool,
    /// Whether the interval is counted from the end of a probe, as in Consul. The time that probes
    /// take then delays all later runs, and none is ever due while another is in flight.
    pub fixed_delay: bool,
}

/// Whether to keep an idle connection to a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Tripwire {
    /// Only a connection that has completed a request and that the target keeps open, and only if a
    /// single failure is not decisive, so that the connection cannot make a target critical.
    #[default]
    Auto,
    /// Wherever possible; a silent connection if the protocol has no requests.
    On,
    /// Never.
    Off,
}

impl Pace {
    /// The upper limit of `confirm_probes`.
    pub const MOST_CONFIRM_PROBES: u8 = 10;

    /// A pace that never deviates from the regular schedule.
    pub const STEADY: Self = Self {
        confirm_probes: 0,
        confirm_within: Duration::from_secs(1),
        max_backoff: 1,
        tripwire: Tripwire::Off,
        heeds_wishes: false,
        fixed_delay: false,
    };
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            confirm_probes: 3,
            confirm_within: Duration::from_secs(1),
            // A longer gap delays the end of a page, and lengthens the outage in every figure.
            max_backoff: 1,
            tripwire: Tripwire::Auto,
            heeds_wishes: true,
            fixed_delay: false,
        }
    }
}

closed_set! {
    /// Why an extra probe was made, outside the schedule.
    Extra {
        /// The check has not been probed since it was registered or the daemon started, and its next
        /// run is long in coming.
        New = "new",
        /// A run could not take place when it was due, and the next one is long in coming.
        Late = "late",
        /// To confirm a failure, or to see whether it lasts.
        Confirm = "confirm",
        /// The target asked to be probed again this soon.
        Asked = "asked",
        /// An idle connection to the target was closed, or the target reported a change itself.
        Tripwire = "tripwire",
        /// An operator requested it or ended maintenance, or another part of the daemon needs a result.
        Operator = "operator",
    }
}

impl Schedule {
    /// The minimum interval and timeout: the shortest tick of the scheduler.
    pub const SHORTEST: Duration = Duration::from_millis(1);

    /// The maximum interval, timeout and delay. It is short enough to be added to clocks without
    /// overflow, and probing less than once a week is not monitoring.
    pub const LONGEST: Duration = Duration::from_secs(7 * 86_400);

    /// Default number of intervals without a result, plus the timeout, after which a check is stale:
    /// two lost probes in a row do not make it so.
    pub const STALE_AFTER: NonZeroU32 = NonZeroU32::new(3).expect("not zero");

    /// The default jitter.
    pub const DEFAULT_JITTER: f64 = 0.05;

    /// Whether runs follow each other in the same way, whatever the probes are like.
    pub fn has_same_grid(&self, other: &Self) -> bool {
        let grid = |of: &Self| (of.interval, of.jitter, of.pace.fixed_delay);
        grid(self) == grid(other)
    }

    /// By how much a probe can delay the next run.
    pub fn longest_delay(&self) -> Duration {
        if self.pace.fixed_delay { self.timeout } else { Duration::ZERO }
    }

    /// The maximum time from the start of one run to the next.
    pub fn longest_period(&self) -> Duration {
        self.interval.saturating_add(self.longest_delay())
    }

    /// Rejects durations that are invalid for intervals and timeouts.
    pub fn validate(time: Duration) -> Result<(), TimeError> {
        if time < Self::SHORTEST {
            return Err(TimeError::Short);
        }
        if time > Self::LONGEST {
            return Err(TimeError::Long);
        }
        Ok(())
    }
}

/// A duration outside the limits of schedules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// Too short.
    #[error("must be at least {}", Period::from(Schedule::SHORTEST))]
    Short,
    /// Too long.
    #[error("must be at most {}", Period::from(Schedule::LONGEST))]
    Long,
}

closed_set! {
    /// What determines the time of the next probe.
    #[derive(Default)]
    Turn {
        /// The regular schedule.
        #[default]
        Schedule = "schedule",
        /// The regular schedule with skipped runs, because the target stays critical or asked to be
        /// left alone.
        BackOff = "back_off",
        /// The check has not been probed since it was registered or the daemon started, and its next
        /// run is long in coming.
        New = "new",
        /// A run could not take place when it was due, and the next one is long in coming.
        Late = "late",
        /// A failure needs to be confirmed.
        Confirm = "confirm",
        /// The target asked to be probed at that time.
        Asked = "asked",
        /// An idle connection to the target was closed, or the target reported a change itself.
        Tripwire = "tripwire",
        /// An operator requested it.
        Operator = "operator",
    }
}

impl From<Extra> for Turn {
    fn from(extra: Extra) -> Self {
        match extra {
            Extra::New => Self::New,
            Extra::Late => Self::Late,
            Extra::Confirm => Self::Confirm,
            Extra::Asked => Self::Asked,
            Extra::Tripwire => Self::Tripwire,
            Extra::Operator => Self::Operator,
        }
    }
}
