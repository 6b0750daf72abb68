//! A verdict that is handed to a sample whole, in place of instances to count.

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    foundation::Reliance,
    sample::{Beginning, Failing, Sample},
};
use crate::service::Health;

/// How a service is doing, according to whoever judges it by more than probes.
#[derive(Debug, Clone)]
pub struct StatedVerdict {
    pub health: Health,
    /// Whether it is sure to serve now. That clears it as the cause of a dependent's failure, as a passed probe would.
    pub is_serving: bool,
    pub failure: Option<StatedFailure>,
}

#[derive(Debug, Clone)]
pub struct StatedFailure {
    pub since: Millis,
    pub cause: StatedCause,
    /// Some of the instances that fail.
    pub instances: Vec<ArcStr>,
    pub rests_on: Vec<Reliance>,
    /// Whether it serves again, but has yet to prove that this lasts.
    pub is_recovering: bool,
    /// Whether the instances that still serve may be found to fail within seconds.
    pub may_spread: bool,
    /// How much later than its own failure that of a dependency may become known.
    pub dependency_lag: Millis,
    /// Whether its judge has found that the outages of its dependencies explain it. `since` is then the beginning of the
    /// wait for these, which can take minutes.
    pub is_symptom: bool,
}

/// The words for a failure. They stand in for those that would be made from the results of probes.
#[derive(Debug, Clone)]
pub struct StatedCause {
    pub text: String,
    /// Where to look next; it may be empty.
    pub hint: String,
    /// Whether the newest revision fails in another way than an older one.
    pub has_failed_fix: bool,
}

impl Sample {
    /// Adds a service with its verdict.
    pub fn state(&mut self, service: &ArcStr, verdict: StatedVerdict, is_muted: bool, now: Millis) {
        let known = self.services.entry(service.clone()).or_default();
        known.health = verdict.health;
        known.last_passed = verdict.is_serving.then_some(now);
        let Some(failure) = verdict.failure else { return };
        let count = verdict.health.failing();
        let failing = Failing {
            count,
            muted: if is_muted { count } else { 0 },
            // A verdict is always fresh, so no page waits for further probes of it.
            oldest_evidence: now,
            first: Beginning::at(failure.since),
            latest: failure.since,
            latest_onset: Some(failure.since),
            last_failed: (!failure.is_recovering).then_some(now),
            instances: failure.instances,
            rests_on: failure.rests_on,
            may_spread: failure.may_spread,
            dependency_lag: failure.dependency_lag,
            is_symptom: failure.is_symptom,
            stated_cause: Some(failure.cause),
            ..Failing::default()
        };
        self.failing.insert(service.clone(), failing);
    }
}
