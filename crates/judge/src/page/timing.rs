//! The waits between a verdict and a page. A test holds the table in `docs/reference/timings.md` against them.

use std::time::Duration;

use rollcall_model::Millis;

/// For how long new instances may fail without counting against their service.
pub const STARTING: Millis = 5 * 60_000;

/// The longest wait for a probe that is made at once: a default timeout and a second. The catalog does not show that
/// a probe has failed again, so a cluster waits the whole time.
pub const PROBE: Millis = 3000;

/// The same if no instance serves. One that is back answers sooner, and silent ones must not delay the page.
pub(crate) const PROBE_IF_DOWN: Millis = 1000;

/// How long the other daemons of a cluster have to say that they probe instances at the place of a failure.
pub(crate) const EXCHANGE: Millis = 2000;

/// The default interval of a check.
pub(crate) const INTERVAL: Millis = 10_000;

/// The longest wait for a scheduled probe: a default interval and its confirmation.
pub const SCHEDULED_PROBE: Millis = 15_000;

/// The longest wait for all probes that may show the cause of a failure.
pub const LOOK_AROUND: Millis = 20_000;

/// The longest wait for the probes that show how far an outage reaches. What fails later is told in an update.
pub(crate) const SETTLE: Millis = 3000;

/// The longest wait for the daemon that decides on the group of a page. That one may have to settle where this one need
/// not, and then takes a moment to be heard.
pub(crate) const AGREE: Millis = SETTLE + 3000;

/// The shortest time between a message and one that says that the outage has grown.
pub const UPDATE: Millis = 60_000;

/// How long a recovery is watched before a chat is told of it.
pub const RECOVERY: Millis = 10_000;

/// How long a page outlasts its outage, so that a process that keeps crashing rings once.
pub const CLOSING: Millis = 90_000;

/// For how long after its end a failure of the same service continues an outage.
pub const RELAPSE: Millis = 5 * 60_000;

/// How far apart the failures of one outage may be noticed.
pub const TOGETHER: Millis = 60_000;

/// The same for failures at this percentage of the probes. The fewer fail, the later the first one does.
pub(crate) fn together_at(percent: u8) -> Millis {
    (TOGETHER * 100 / Millis::from(percent.max(1))).min(RELAPSE)
}

/// For how long a dependency that is not known to fail may still explain the failed probes of a dependent.
pub(crate) const GRACE: Millis = 30_000;

/// The same where single probes cannot tell: the failures are intermittent, or the dependent is not probed again.
pub(crate) const MAX_GRACE: Millis = 2 * 60_000;

/// The time within which many new incidents are a burst.
pub(crate) const BURST_TIME: Millis = 2 * 60_000;

/// For how long a page outlives its daemon. By then the shipped rules have reported that: they take five minutes, a
/// scrape and an evaluation a minute apart each, and the route's wait.
pub const ABSENCE: Millis = 8 * 60_000;

pub const fn duration(wait: Millis) -> Duration {
    Duration::from_millis(wait.unsigned_abs())
}

/// Whether a wait is over. A clock that is set back must not prolong it.
pub const fn has_passed(since: Millis, wait: Millis, now: Millis) -> bool {
    (now - since).abs() >= wait
}
