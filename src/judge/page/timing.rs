//! The waits between a verdict and a page. A test holds the table in `docs/concepts.md` against them.

use crate::model::Millis;

/// For how long new instances may fail without counting against their service.
pub(crate) const STARTING: Millis = 5 * 60_000;

/// The longest wait for a probe that is made at once: a default timeout and a second. The catalog does not show that
/// a probe has failed again, so a cluster waits the whole time.
pub(crate) const PROBE: Millis = 3000;

/// The same if no instance serves. One that is back answers sooner, and silent ones must not delay the page.
pub(crate) const PROBE_IF_DOWN: Millis = 1000;

/// The longest wait for a scheduled probe: a default interval and its confirmation.
pub(crate) const SCHEDULED_PROBE: Millis = 15_000;

/// The longest wait for all probes that may show the cause of a failure.
pub(crate) const LOOK_AROUND: Millis = 20_000;

/// The shortest time between a message and one that says that the outage has grown.
pub(crate) const UPDATE: Millis = 60_000;

/// How long a recovery is watched before a chat is told of it.
pub(crate) const RECOVERY: Millis = 10_000;

/// How long a page outlasts its outage, so that a process that keeps crashing rings once.
pub(crate) const CLOSING: Millis = 90_000;

/// For how long after its end a failure of the same service continues an outage.
pub(crate) const RELAPSE: Millis = 5 * 60_000;

/// Whether a wait is over. A clock that is set back must not prolong it.
pub(crate) const fn has_passed(since: Millis, wait: Millis, now: Millis) -> bool {
    (now - since).abs() >= wait
}
