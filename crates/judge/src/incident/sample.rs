//! What fails at one moment, summed up by service.
//!
//! A sample holds nothing for each instance, so it is filled in two passes:
//!
//! 1. [`Sample::count`] takes every instance, and [`Sample::fail`] the [`Failure`] of each critical one. Then
//!    [`Sample::add_errors`] takes what the meters of errors say.
//! 2. If anything fails, [`Sample::compare`] takes the instances that pass, and [`Sample::count_check`] the checks.
//!
//! `failing` sums up the failures of one service. A verdict that is not counted from instances enters by `stated`.

use std::collections::{BTreeMap, HashMap};

use arcstr::ArcStr;

mod attributes;
mod errors;
mod failing;
mod failure;

use rollcall_model::{Answer, Millis, compact::Pairs};

pub use self::{
    attributes::places,
    errors::Metered,
    failure::{Component, Failure},
};
pub(super) use self::{
    attributes::{Attributes, KEYS},
    failing::{Failing, ReportedComponent},
    failure::Beginning,
};
use super::{
    dependencies::{self, Declared},
    firing::Agreement,
    place::{Symptom, Trace},
    record::Step,
    surroundings::Surroundings,
};
use crate::{
    error_rate::Errors,
    service::{Condition, Health, State},
};

/// Most dependencies of a service, direct or not, whose own are looked at.
const MAX_UPSTREAM: usize = 32;

/// All services at one moment.
#[derive(Debug, Default)]
pub struct Sample {
    pub(super) services: HashMap<ArcStr, Service>,
    /// The services that have an instance that is critical or errs, or a stated failure.
    pub(super) failing: BTreeMap<ArcStr, Failing>,
    pub(super) declared: Declared,
    pub surroundings: Surroundings,
    pub agreement: Agreement,
    /// The services whose probes fail now and then, with the first of their errors. Such a service fails only once
    /// they count, which makes them its [`Failing::errors`] as well.
    pub(super) suspected: HashMap<ArcStr, Errors>,
    /// For each service, a check whose meter wants further results.
    pub(super) undecided: BTreeMap<ArcStr, ArcStr>,
    /// The new instances whose failures do not count yet, by their keys.
    pub starting: BTreeMap<u64, Newcomer>,
    /// How long an outage must last before people are told, unless its service says otherwise.
    pub delay: Millis,
    /// Whether services may be missing because their source cannot be read.
    pub is_incomplete: bool,
    /// The labels of the failing services that have any.
    pub labels: HashMap<ArcStr, Pairs>,
    pub routing: Routing,
    /// The recent changes of the failing services that have any, oldest first.
    pub changes: HashMap<ArcStr, Vec<Change>>,
}

/// A new instance that fails, and still has time to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Newcomer {
    pub service: ArcStr,
    /// Since when it is new.
    pub since: Millis,
}

/// A change to a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub at: Millis,
    /// What has changed, in words such as `version from 1.4 to 1.5`.
    pub text: ArcStr,
}

/// How the configuration chooses receivers by labels.
#[derive(Debug, Clone, Copy, Default)]
pub struct Routing {
    /// A number that differs between any two ways of choosing. `None` if no receiver is chosen by labels.
    pub key: Option<u64>,
    /// Whether the way is so recent that the labels which go with it may not have arrived.
    pub is_new: bool,
}

/// What is known of every service, whether it fails or not.
#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) health: Health,
    /// The latest success of an instance that passes. It is only known while some service fails.
    pub(super) last_passed: Option<Millis>,
    /// The latest failed probe, unless that was of an instance that had long been failing.
    last_failed: Option<Millis>,
    /// The shortest delay that one of its instances declares.
    delay: Option<Millis>,
}

impl Sample {
    /// Adds an instance. For a critical one, also call [`Self::fail`].
    pub fn count(&mut self, service: &ArcStr, state: State) {
        self.services.entry(service.clone()).or_default().health.count(state);
    }

    /// Adds the dependencies that an instance lists, separated by commas.
    pub fn declare(&mut self, service: &ArcStr, list: &str) {
        dependencies::declare(&mut self.declared, service, list);
    }

    /// Adds how a critical instance fails.
    pub fn fail(&mut self, service: &ArcStr, mut failure: Failure) {
        let failing = self.failing.entry(service.clone()).or_default();
        let is_estimated = failure.since > failure.stamp;
        if is_estimated && failure.trace.is_none() {
            failing.lacks_trace = true;
        }
        failing.has_trace |= failure.trace.is_some();
        // Without a trace, the reason has to do for the symptom, and the attributes for the places.
        let trace = failure.trace.take().unwrap_or_else(|| Trace {
            symptom: Symptom::of(failure.reason, Answer::None, !failure.components.is_empty()),
            places: Vec::new(),
            since: failure.stamp,
        });
        let symptom = trace.symptom;
        let since = trace.since.max(failure.stamp);
        let own_places = places(&failure.attributes, trace.places);
        // The surroundings count services, so the first instance stands for all.
        if failing.count == 0 {
            let last_failed = failure.last_failed.unwrap_or(since);
            self.surroundings.fail(&own_places, symptom, since, last_failed);
        }
        failing.narrow_suspects(&own_places, symptom, since);
        failing.add(failure);
    }

    /// Adds how long an outage of its service must last, according to an instance.
    pub fn delay(&mut self, service: &ArcStr, delay: Millis) {
        let known = &mut self.services.entry(service.clone()).or_default().delay;
        *known = Some(known.map_or(delay, |known| known.min(delay)));
    }

    /// Adds a check of an instance, with when its state last changed. Call it after all instances have been counted.
    pub fn count_check(&mut self, service: &str, check: ArcStr, state: State, stamp: Millis) {
        let Some(failing) = self.failing.get_mut(service) else { return };
        let targets = failing.checks.entry(check).or_default();
        targets.counts.count(state);
        if state == State::Critical {
            targets.stamp = Some(targets.stamp.map_or(stamp, |known| known.min(stamp)));
        }
    }

    /// Compares an instance that serves with the failing ones of its service. Call it after all instances have been
    /// counted.
    pub fn compare(&mut self, service: &str, attributes: &Attributes, passed: Millis) {
        if let Some(known) = self.services.get_mut(service) {
            known.last_passed = known.last_passed.max(Some(passed));
        }
        if let Some(failing) = self.failing.get_mut(service) {
            failing.add_passing(attributes, passed);
        }
    }

    pub fn has_failures(&self) -> bool {
        !self.failing.is_empty()
    }

    pub fn is_failing(&self, service: &str) -> bool {
        self.failing.contains_key(service)
    }

    pub fn has_several_services(&self) -> bool {
        self.services.len() > 1
    }

    /// Whether the verdict on a service pages, even without the failures that are fading.
    pub(super) fn pages(&self, service: &str) -> bool {
        let Some(failing) = self.failing.get(service) else { return false };
        let mut health = self.health_of(service);
        // Errors take many probes to be found over, and must not begin a page meanwhile.
        if failing.errors.as_ref().is_some_and(|errors| !errors.is_recent) {
            health = health.without_errors();
        }
        health.pages_without(failing.recovering)
    }

    pub(super) fn has_dependencies(&self, service: &str) -> bool {
        self.declared.get(service).is_some_and(|dependencies| !dependencies.is_empty())
    }

    /// Whether a service answers with errors of its own, so that no probe elsewhere can explain its failure.
    pub(super) fn fails_by_itself(&self, service: &str) -> bool {
        let symptom = self.failing.get(service).and_then(|failing| failing.symptom);
        symptom == Some(Symptom::Answer) && !self.has_dependencies(service)
    }

    /// How long an outage of a service must last, according to its instances or else the configuration.
    pub(super) fn delay_of(&self, service: &str) -> Millis {
        self.services.get(service).and_then(|known| known.delay).unwrap_or(self.delay)
    }

    /// The dependencies of a service and theirs, nearest first. Errors can show at both ends of a chain before they
    /// do in its middle.
    pub(super) fn upstream_of(&self, service: &str) -> Vec<&ArcStr> {
        let mut upstream: Vec<_> = self.declared.get(service).into_iter().flatten().collect();
        for index in 0..MAX_UPSTREAM {
            let Some(&dependency) = upstream.get(index) else { break };
            if let Some(further) = self.declared.get(dependency) {
                upstream.extend(further);
            }
        }
        upstream
    }

    /// The errors of a service, if they count and are not merely suspected.
    pub(super) fn errors_of(&self, service: &str) -> Option<&Errors> {
        self.failing.get(service)?.errors.as_ref()
    }

    pub(super) fn is_muted(&self, service: &str) -> bool {
        self.failing.get(service).is_some_and(Failing::is_muted)
    }

    pub(super) fn health_of(&self, service: &str) -> Health {
        self.services.get(service).map(|known| known.health).unwrap_or_default()
    }

    pub(super) fn last_pass_of(&self, service: &str) -> Option<Millis> {
        self.services.get(service)?.last_passed
    }

    pub(super) fn last_failure_of(&self, service: &str) -> Option<Millis> {
        self.services.get(service)?.last_failed
    }

    /// How the failure of a service has ended; `None` if it has not, or that is not known yet.
    pub(super) fn end_of(&self, service: &str, is_warming_up: bool) -> Option<Step> {
        let Some(Service { health, .. }) = self.services.get(service) else {
            let may_be_missed = is_warming_up || self.is_incomplete;
            return if may_be_missed { None } else { Some(Step::Removed) };
        };
        if self.is_failing(service) {
            return None;
        }
        // Just after a start, the instances without a result may be the ones that failed.
        if is_warming_up && health.without_result() > 0 {
            return None;
        }
        match health.verdict().condition {
            Condition::Up | Condition::Degraded => Some(Step::Recovered),
            Condition::Maintenance => Some(Step::Removed),
            Condition::Down | Condition::Unknown => None,
        }
    }
}
