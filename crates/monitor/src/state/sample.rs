//! The values of a state that are exported per target, read once and packed.
//!
//! A scrape passes over all checks once per metric family. States are scattered in memory, and the
//! cache misses would be most of the cost of a line. So a scrape reads each state once and then
//! works on these copies.

use std::time::Duration;

use rollcall_judge::service;
use rollcall_model::{Outcome, Schedule, Status, clock::Timestamp};

use super::{CheckState, Rare, State, moment};

/// The exported values of a target at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    /// Conclusive probes.
    pub conclusive: u64,
    /// Probes that failed.
    pub failures: u64,
    started: Timestamp,
    nanos: u64,
    changed: Timestamp,
    certificate_expiry: Timestamp,
    chain_expiry: Timestamp,
    /// How often the status has changed.
    pub changes: u32,
    /// Failures in a row, up to and including the last result.
    pub consecutive_failures: u32,
    /// The status.
    pub status: Status,
    /// See [`CheckState::current_status`].
    #[doc(hidden)]
    pub current_status: Option<Status>,
}

impl State {
    fn current_status(&self) -> Option<Status> {
        let status = self.shown();
        let is_healthy = matches!(status, Status::Passing | Status::Warning);
        (!(is_healthy && self.stale)).then_some(status)
    }
}

impl CheckState {
    /// The status for metrics; `None` if it is healthy, but by a result that is stale. A critical
    /// status stays, so that no alert ends for lack of results.
    #[doc(hidden)]
    pub fn current_status(&self) -> Option<Status> {
        self.state().current_status()
    }

    /// What it contributes to the verdict on its service. Without `forecasts`, a result that only says that
    /// a valid certificate will expire passes.
    #[doc(hidden)]
    pub fn contribution(&self, forecasts: bool) -> service::State {
        let state = self.state();
        let is_fruitless = || {
            matches!(state.outcome, Some(Outcome::Inconclusive(_)))
                && state.rare().inconclusive >= Schedule::STALE_AFTER.get()
        };
        let is_failing = matches!(state.shown(), Status::Warning | Status::Critical);
        let is_excused = is_failing && !forecasts && state.rare().is_forecast;
        let status = if is_excused { Status::Passing } else { state.shown() };
        service::State::of(status, state.stale || (status == Status::Unknown && is_fruitless()))
    }

    /// Whether the last result only says that a valid certificate will expire.
    #[doc(hidden)]
    pub fn is_forecast(&self) -> bool {
        self.state().rare().is_forecast
    }

    /// Records that the target gave a sign of life without being probed: it closed an idle
    /// connection or reported its state.
    pub fn hinted(&self, at: Timestamp) {
        let state = &mut *self.state();
        state.set_rare(Rare { last_sign: at, ..state.rare() });
    }

    /// The last time the target is known to have been up: it passed a probe or gave a sign of life.
    /// Whatever is wrong with it now began no earlier.
    pub fn last_sign(&self) -> Option<Timestamp> {
        moment(self.state().rare().last_sign)
    }

    /// When the last probe started.
    pub fn last_started(&self) -> Option<Timestamp> {
        moment(self.state().last_started.get())
    }

    /// Reads the exported values, without allocating.
    pub fn sample(&self) -> Sample {
        let state = self.state();
        let Rare { certificate_expiry, chain_expiry, .. } = state.rare();
        Sample {
            conclusive: state.conclusive.into(),
            failures: state.failures.into(),
            started: state.last_started.get(),
            nanos: state.last_nanos,
            changed: state.changed.get(),
            certificate_expiry,
            chain_expiry,
            changes: state.changes,
            consecutive_failures: state.streak.min(0).unsigned_abs(),
            status: state.shown(),
            current_status: state.current_status(),
        }
    }
}

impl Sample {
    /// When the last probe started.
    pub fn last_started(&self) -> Option<Timestamp> {
        moment(self.started)
    }

    /// How long the last probe took.
    pub fn last_duration(&self) -> Option<Duration> {
        self.last_started().map(|_| Duration::from_nanos(self.nanos))
    }

    /// When the status last changed.
    pub fn last_change(&self) -> Option<Timestamp> {
        moment(self.changed)
    }

    /// When the certificate that was presented last expires.
    pub fn certificate_expiry(&self) -> Option<Timestamp> {
        moment(self.certificate_expiry)
    }

    /// When the first certificate of the chain that was presented last expires.
    pub fn chain_expiry(&self) -> Option<Timestamp> {
        moment(self.chain_expiry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_model::{Observation, Outcome, Reason};

    /// At 100,000 targets each byte costs 0.1 MB for the duration of a scrape.
    #[test]
    fn a_sample_is_small() {
        assert!(size_of::<Sample>() <= 72, "{}", size_of::<Sample>());
    }

    #[test]
    fn the_last_sign_of_a_target_is_an_answer_or_a_word_of_its_own() {
        let at = Timestamp::from_seconds;
        let finds = |started, outcome| Observation::new(at(started), Duration::ZERO, outcome);
        let slot = CheckState::default();
        assert_eq!(slot.last_sign(), None);
        slot.record(&finds(10, Outcome::Success), 0);
        assert_eq!(slot.last_sign(), Some(at(10)));
        slot.hinted(at(17));
        slot.record(&finds(18, Outcome::Failure(Reason::ConnectionRefused)), 0);
        assert_eq!(slot.last_sign(), Some(at(17)), "the failure is none");
        slot.record(&finds(20, Outcome::Success), 0);
        assert_eq!(slot.last_sign(), Some(at(20)));
    }
}
