//! Grace for checks that have never succeeded: failures that are shown, but not counted or judged.
//!
//! A source may know that a target is still starting, or that it works for somebody else. The first
//! success ends the grace, so it cannot hide the outage of a target that was seen to work.

use std::collections::BTreeMap;

use rollcall_judge::service::State;
use rollcall_model::{CheckId, CheckKey, InstanceId, Observation, Outcome, Reason, sync::Mutex};

use super::Check;

/// Why failures of a check that has never succeeded do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grace {
    /// The target is starting: no failure counts.
    Starting,
    /// kubelet calls the pod ready, so silence is the network's doing. A refused connection counts:
    /// nothing shows that this port works.
    PodReady,
    /// The same probe passes for kubelet, so any failure to connect is the network's doing.
    ProbePasses,
}

impl Grace {
    /// Whether a failure for this reason does not count.
    pub fn covers(self, reason: Reason) -> bool {
        let is_silence = matches!(reason, Reason::TimeoutConnect | Reason::Unreachable);
        match self {
            Self::Starting => true,
            Self::PodReady => is_silence,
            Self::ProbePasses => is_silence || reason == Reason::ConnectionRefused,
        }
    }

    const fn explanation(self) -> &'static str {
        match self {
            Self::Starting => "still starting",
            Self::PodReady | Self::ProbePasses => {
                "ready for kubelet, but never reached from here (a NetworkPolicy?)"
            }
        }
    }
}

/// The graces of all checks that have one.
#[derive(Debug, Default)]
pub struct Graces(Mutex<BTreeMap<InstanceId, OfInstance>>);

type OfInstance = BTreeMap<CheckId, Granted>;

#[derive(Debug, Clone, Copy)]
struct Granted {
    grace: Grace,
    /// Whether it has covered a failure.
    is_used: bool,
}

impl Graces {
    /// Makes these the only graces of an instance's checks.
    pub fn set(&self, instance: &InstanceId, graces: &[(CheckId, Grace)]) {
        let mut all = self.0.lock();
        let before = all.remove(instance).unwrap_or_default();
        let granted = graces.iter().map(|(check, grace)| {
            let is_used = before.get(check).is_some_and(|old| old.grace == *grace && old.is_used);
            (check.clone(), Granted { grace: *grace, is_used })
        });
        if !graces.is_empty() {
            all.insert(instance.clone(), granted.collect());
        }
    }

    /// Turns a failure that a grace covers into an inconclusive result that says why. Returns
    /// whether it has done so.
    pub fn excuse(&self, check: &Check, observation: &mut Observation) -> bool {
        let Outcome::Failure(reason) = observation.outcome else { return false };
        if has_succeeded(check) {
            return false;
        }
        let mut all = self.0.lock();
        let granted = all.get_mut(&check.instance).and_then(|of| of.get_mut(&check.definition.id));
        let granted = granted.filter(|granted| granted.grace.covers(reason));
        let Some(granted) = granted else { return false };
        granted.is_used = true;
        let detail = observation.detail.as_deref().unwrap_or(reason.as_str());
        observation.detail = Some(format!("{}: {detail}", granted.grace.explanation()).into());
        observation.outcome = Outcome::Inconclusive(reason);
        true
    }

    /// Whether the target works for kubelet, but no probe of this check has reached it.
    pub fn is_unreachable(&self, check: &Check) -> bool {
        let granted =
            self.0.lock().get(&check.instance).and_then(|of| of.get(&check.definition.id).copied());
        granted.is_some_and(|granted| granted.is_used && granted.grace != Grace::Starting)
            && !check.slot.read_numbers().is_judged()
    }

    /// Whether failures of this check may still be excused.
    pub fn has(&self, check: &Check) -> bool {
        let is_granted = self
            .0
            .lock()
            .get(&check.instance)
            .is_some_and(|of| of.contains_key(&check.definition.id));
        is_granted && !has_succeeded(check)
    }

    /// What a check contributes to the verdict on its service, with its grace.
    pub(crate) fn contribution(&self, check: &Check, forecasts: bool) -> State {
        let own = check.slot.contribution(forecasts);
        if own == State::Inconclusive && self.has(check) { State::Starting } else { own }
    }

    /// Whether the probes of a check have never said anything, and no grace explains that.
    pub fn is_inconclusive(&self, check: &Check) -> bool {
        self.contribution(check, true) == State::Inconclusive
    }

    /// The checks that have a grace.
    pub fn keys(&self) -> Vec<CheckKey> {
        let mut keys = Vec::new();
        for (instance, graces) in &*self.0.lock() {
            let key = |check| CheckKey { instance: instance.clone(), check };
            keys.extend(graces.keys().cloned().map(key));
        }
        keys
    }
}

fn has_succeeded(check: &Check) -> bool {
    check.slot.read_numbers().last_success.is_some()
}
