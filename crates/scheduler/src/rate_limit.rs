//! Tells a target's own failures from those with which its rate limit answers our extra probes. Pure.
//!
//! A user chooses an interval that the target allows, but probes that confirm a failure, and those that
//! follow it up, come sooner. If one of them is refused, that may be our doing, so the result is
//! inconclusive, and a few quick probes decide. A limit that has just refused one request lets no two
//! more pass within a second, whereas a balancer with a bad back end soon does.
//!
//! ```text
//!         an extra probe               a refusal             two passes
//! idle ───────────────────▶ watching ────────────▶ testing ──────────────▶ cleared: all results count
//!                                                     │    five refusals
//!                                                     └──────────────────▶ limited: no more extra probes
//! ```
//!
//! Every state ends one pause after the last probe that the target has let pass. A probe is made then,
//! and its result counts, so an outage that begins meanwhile is seen within the usual interval.

use rollcall_model::{Answer, Observation, Outcome, Reason, Schedule};

use super::plan::{self, Micros};

/// The time between the probes of a test.
const SPACING: Micros = 200_000;

/// So many passes after a refusal rule out a limit, and so many refusals are taken for one. A target that
/// fails a third of its requests at random is cleared in 95 of 100 tests.
const PASSES: u8 = 2;
const REFUSALS: u8 = 5;

/// Limits are set per second or per minute, so a longer pause would only delay a verdict.
const LONGEST_PAUSE: Micros = 60_000_000;

/// The test of one check. The default is idle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LimitTest {
    /// The results of probes that start before this time may be due to earlier probes.
    until: Micros,
    /// Whether there are follow-ups, and not only a few extra probes.
    has_follow_ups: bool,
    refusals: u8,
    passes: u8,
}

/// What to make of a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    /// It counts.
    Counts,
    /// It counts, and shows that so many refusals before it were the target's own failures.
    Cleared { refusals: u8 },
    /// It counts, and the test needs another probe at this time.
    Passed(Micros),
    /// It does not count, and the test needs another probe at this time.
    Refused(Micros),
    /// It does not count, and the target must be left alone until this time.
    Limited(Micros),
    /// It counts, and stands for a run that is due before this time, which the limit would refuse.
    Rested(Micros),
}

impl LimitTest {
    /// The test after a probe that others may follow closely, although it has no follow-ups.
    pub(super) fn after(started: Micros, schedule: &Schedule) -> Self {
        Self { until: started + pause(schedule), ..Self::default() }
    }

    /// Whether every result of a probe that starts at this time counts.
    pub(super) const fn is_idle(&self, now: Micros) -> bool {
        self.until <= now
    }

    /// Notes that a follow-up is about to start.
    pub(super) fn follow_up(&mut self, now: Micros, schedule: &Schedule) {
        if self.is_idle(now) {
            *self = Self::default();
        }
        if self.refusals == 0 || self.passes >= PASSES {
            self.until = now + pause(schedule);
            self.has_follow_ups = true;
        }
    }

    /// Takes the result of a probe of a check that is not critical.
    pub(super) fn weigh(
        &mut self,
        started: Micros,
        result: &Observation,
        schedule: &Schedule,
    ) -> Finding {
        if self.is_idle(started) {
            let was_limited = self.refusals > 0 && self.passes < PASSES;
            *self = Self::default();
            if was_limited && result.outcome == Outcome::Success {
                return Finding::Rested(started + pause(schedule));
            }
            // If the scheduled probe is refused itself, the refusals of those that confirm it count too.
            let is_confirmed =
                matches!(result.outcome, Outcome::Failure(_)) && schedule.pace.confirm_probes > 0;
            if is_confirmed && !has_limit_status(result) {
                *self = Self::after(started, schedule);
            }
            return Finding::Counts;
        }
        if self.passes >= PASSES {
            return Finding::Counts;
        }
        if result.outcome == Outcome::Success {
            return self.pass(started, schedule);
        }
        // A process that crashes resets a connection and refuses the next, so a confirmation is doubted
        // only if the target still answers.
        if !(has_limit_status(result) || self.has_follow_ups && is_turned_away(result)) {
            return Finding::Counts;
        }
        // A target that names its limit needs no test.
        let says_so = result.answer == Answer::Http(429) || result.ask_again.is_some();
        self.refusals = if says_so { REFUSALS } else { REFUSALS.min(self.refusals + 1) };
        if self.refusals < REFUSALS {
            Finding::Refused(self.until.min(started + SPACING))
        } else {
            Finding::Limited(self.until)
        }
    }

    fn pass(&mut self, started: Micros, schedule: &Schedule) -> Finding {
        match self.refusals {
            0 if !self.has_follow_ups => *self = Self::default(),
            0 | REFUSALS => {}
            _ => {
                self.passes += 1;
                self.until = started + pause(schedule);
                return if self.passes < PASSES {
                    Finding::Passed(started + SPACING)
                } else {
                    Finding::Cleared { refusals: self.refusals }
                };
            }
        }
        Finding::Counts
    }
}

/// Makes a result inconclusive, and says why.
pub(super) fn excuse(result: &mut Observation) {
    let reason = result.outcome.reason().unwrap_or(Reason::Status);
    let detail = result.detail.as_deref().unwrap_or(reason.as_str());
    result.detail =
        Some(format!("an extra probe, which may have met a rate limit: {detail}").into());
    result.outcome = Outcome::Inconclusive(reason);
}

/// The shortest time that the schedule itself leaves between two probes.
fn pause(schedule: &Schedule) -> Micros {
    let interval = plan::interval(schedule);
    (interval - 2 * plan::jitter(schedule)).max(interval / 2).min(LONGEST_PAUSE)
}

/// Whether the response has a status with which limits answer: nginx gives 503, and web application
/// firewalls 403.
fn has_limit_status(result: &Observation) -> bool {
    result.outcome.reason() == Some(Reason::Status)
        && matches!(result.answer, Answer::Http(403 | 429 | 503))
}

/// Whether the probe has failed as it would at a firewall that limits connections, at a proxy that
/// delays requests, or at a gRPC server that limits calls.
fn is_turned_away(result: &Observation) -> bool {
    use Reason::{ConnectionRefused, ConnectionReset, Status, TimeoutConnect, TimeoutResponse};
    let Outcome::Failure(reason) = result.outcome else { return false };
    matches!(reason, ConnectionRefused | ConnectionReset | TimeoutConnect | TimeoutResponse)
        || (reason == Status && !matches!(result.answer, Answer::Http(_)))
}
