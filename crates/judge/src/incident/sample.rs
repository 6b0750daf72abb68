//! What fails at one moment, summed up by service.
//!
//! A sample takes two passes over the instances: [`Sample::count`] for all, then, if any fail,
//! [`Sample::compare`] for those that pass. So it holds nothing for each instance.

use std::collections::{BTreeMap, HashMap};

use arcstr::ArcStr;

use rollcall_model::{Answer, Millis, Reason, compact::Pairs};

use super::{
    dependencies::{self, Declared},
    firing::Agreement,
    foundation::{Foundation, Reliance, Role},
    place::{Place, Symptom, Trace},
    record::Step,
    stated::StatedCause,
    surroundings::Surroundings,
};
use crate::{
    error_rate::Errors,
    page::timing::TOGETHER,
    service::{Condition, Counts, Health, State},
};

/// The names of [`Attributes`].
pub(super) const KEYS: [&str; 4] = ["host", "node", "zone", "version"];

/// Most failing instances of a service that are named.
const MAX_INSTANCES: usize = 10;

/// Most bytes of a detail, or of an attribute's value, that are kept.
const MAX_TEXT: usize = 256;

/// Most different components of a service that are counted.
const MAX_COMPONENTS: usize = 32;

/// Most dependencies of a service, direct or not, whose own are looked at.
const MAX_UPSTREAM: usize = 32;

/// The host, node, zone and version of an instance, as far as it has them.
pub(crate) type Attributes = [Option<ArcStr>; 4];

/// The places of an instance: those that its attributes name, and those that its probes have `met`.
pub fn places(attributes: &Attributes, mut met: Vec<Place>) -> Vec<Place> {
    let kinds = [Place::Host, Place::Node, Place::Zone].into_iter().zip(attributes);
    met.extend(
        kinds.filter_map(|(kind, value)| value.clone().filter(|it| it.len() <= MAX_TEXT).map(kind)),
    );
    met.sort_unstable();
    met.dedup();
    met
}

/// A critical instance.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a failure")]
pub struct Failure {
    pub instance: ArcStr,
    pub since: Millis,
    /// Like `since`, but the same for all daemons even where that is only an estimate.
    pub stamp: Millis,
    /// When its last failed probe started, if that is known.
    pub last_failed: Option<Millis>,
    /// When it was last seen to be well, if that is known.
    pub last_passed: Option<Millis>,
    /// For a heartbeat that is overdue, when the last one came, if that is known.
    pub last_report: Option<Millis>,
    /// Whether its last result says nothing about the failure.
    pub is_undescribed: bool,
    /// Whether no probe has confirmed it since the daemon started.
    pub is_unconfirmed: bool,
    /// Whether it has passed its last probe, but needs more to recover.
    pub is_recovering: bool,
    /// Whether a window mutes it.
    pub is_muted: bool,
    /// Whether a hub tells people of it.
    pub is_left_to_hub: bool,
    pub reason: Option<Reason>,
    pub detail: String,
    /// The failing components that it reports: each name, and the whole report of it.
    pub components: Vec<(String, String)>,
    pub attributes: Attributes,
    pub trace: Option<Trace>,
    /// If it consists of parts, such as the ports of a host, the names of those that fail.
    pub parts: Vec<ArcStr>,
}

/// All services at one moment.
#[derive(Debug, Default)]
pub struct Sample {
    pub(super) services: HashMap<ArcStr, Service>,
    pub(super) failing: BTreeMap<ArcStr, Failing>,
    pub(super) declared: Declared,
    pub surroundings: Surroundings,
    pub agreement: Agreement,
    /// The services whose probes fail now and then, with the first of their errors.
    pub(super) suspected: HashMap<ArcStr, Errors>,
    /// For each service that serves, a check whose test for errors wants further results.
    pub(super) undecided: BTreeMap<ArcStr, ArcStr>,
    /// The new instances whose failures do not count yet, by their keys: the service, and since when it is new.
    pub starting: BTreeMap<u64, (ArcStr, Millis)>,
    /// How long an outage must last before people are told, unless its service says otherwise.
    pub delay: Millis,
    /// Whether services may be missing because their source cannot be read.
    pub is_incomplete: bool,
    /// Those of the failing services that have any.
    pub labels: HashMap<ArcStr, Pairs>,
    pub routing: Routing,
}

/// How the configuration chooses receivers by labels.
#[derive(Debug, Clone, Copy, Default)]
pub struct Routing {
    /// Differs between any two ways. `None` if no receiver is chosen so.
    pub key: Option<u64>,
    /// Whether it is so recent that the labels which go with it may not have arrived.
    pub is_new: bool,
}

#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) health: Health,
    /// The latest success of one that passes. It is only known while something fails.
    pub(super) last_passed: Option<Millis>,
    /// Its latest failed probe, unless that was of an instance that had long been failing.
    last_failed: Option<Millis>,
    /// The shortest that one of its instances declares.
    delay: Option<Millis>,
}

/// The failing instances of a service. With intermittent errors there may be none.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub(super) struct Failing {
    pub(super) count: usize,
    pub(super) muted: usize,
    pub(super) left_to_hub: usize,
    pub(super) unconfirmed: usize,
    pub(super) recovering: usize,
    /// Each has been seen to fail at this moment or later.
    pub(super) oldest_evidence: Millis,
    /// When the first began to fail, and its stamp.
    pub(super) first: (Millis, Millis),
    /// When the last began to fail.
    pub(super) latest: Millis,
    pub(super) last_failed: Option<Millis>,
    pub(super) last_passed: Option<Millis>,
    pub(super) is_undescribed: bool,
    /// What the service rests on that could explain all these failures.
    pub(super) rests_on: Vec<Reliance>,
    /// A probe that passes at one of its places from then on clears that place.
    pub(super) suspects_since: Millis,
    /// Whether it is not known when one began to fail, until another daemon has sent its [`Trace`].
    pub(super) lacks_trace: bool,
    pub(super) instances: Vec<ArcStr>,
    /// See [`Failure::parts`]. It is empty if several instances fail.
    pub(super) parts: Vec<ArcStr>,
    /// Those of the first.
    pub(super) detail: String,
    pub(super) last_report: Option<Millis>,
    /// The symptom, the reason and the attributes that all have.
    pub(super) symptom: Option<Symptom>,
    pub(super) reason: Option<Reason>,
    pub(super) common: Attributes,
    /// By name: how many report it, and the report of the first.
    pub(super) components: BTreeMap<String, (usize, String)>,
    /// The passing instances of the service.
    pub(super) others: Others,
    /// By the id of the check.
    pub(super) checks: BTreeMap<ArcStr, Targets>,
    pub(super) errors: Option<Errors>,
    pub(super) has_audible_errors: bool,
    /// Present if the cause comes in words, and is not to be made from the fields above.
    pub(super) stated_cause: Option<StatedCause>,
    /// See [`StatedFailure::may_spread`](super::StatedFailure::may_spread).
    pub(super) may_spread: bool,
    /// See [`StatedFailure::dependency_lag`](super::StatedFailure::dependency_lag).
    pub(super) dependency_lag: Millis,
}

/// The targets of one check of a failing service.
#[derive(Debug, Default)]
pub(super) struct Targets {
    pub(super) counts: Counts,
    /// The earliest [`Failure::stamp`] of those that fail.
    pub(super) stamp: Option<Millis>,
}

/// How the passing instances of a service differ from the failing ones.
#[derive(Debug, Default)]
pub(super) struct Others {
    pub(super) count: usize,
    /// How many have passed a probe since the first failure. The rest may be about to fail.
    pub(super) confirmed: usize,
    /// Whether any has the attribute that all the failing have.
    pub(super) shares: [bool; 4],
    pub(super) common: Attributes,
}

impl Failure {
    /// The failure of an instance with two critical checks or parts: the one that says more, since the first
    /// of them failed.
    pub fn with(self, other: Self) -> Self {
        let (since, stamp) = (self.since, self.stamp).min((other.since, other.stamp));
        let last_failed = self.last_failed.max(other.last_failed);
        let says = |it: &Self| (!it.components.is_empty(), !it.is_undescribed);
        let is_unconfirmed = self.is_unconfirmed && other.is_unconfirmed;
        Self {
            since,
            stamp,
            last_failed,
            last_passed: self.last_passed.min(other.last_passed),
            is_unconfirmed,
            is_muted: self.is_muted && other.is_muted,
            parts: self.parts.iter().chain(&other.parts).take(MAX_INSTANCES).cloned().collect(),
            is_recovering: self.is_recovering && other.is_recovering,
            is_left_to_hub: self.is_left_to_hub && other.is_left_to_hub,
            ..if says(&other) > says(&self) { other } else { self }
        }
    }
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

    pub fn fail(&mut self, service: &ArcStr, mut failure: Failure) {
        let failing = self.failing.entry(service.clone()).or_default();
        failing.lacks_trace |= failure.trace.is_none() && failure.since > failure.stamp;
        let trace = failure.trace.take().unwrap_or_else(|| Trace {
            symptom: Symptom::of(failure.reason, Answer::None, !failure.components.is_empty()),
            places: Vec::new(),
            since: failure.stamp,
        });
        let (symptom, since) = (trace.symptom, trace.since.max(failure.stamp));
        let own = places(&failure.attributes, trace.places);
        if failing.count == 0 {
            self.surroundings.fail(&own, symptom, since, failure.last_failed.unwrap_or(since));
            let suspicion = |place: &Place| {
                let role = Role::Suspect { threshold: place.threshold(symptom)? };
                Some(Reliance { foundation: Foundation::Place(place.clone()), role })
            };
            failing.rests_on = own.iter().filter_map(suspicion).collect();
            (failing.symptom, failing.suspects_since) = (Some(symptom), since);
        }
        let explains_this =
            |place: &Place| own.contains(place) && place.threshold(symptom).is_some();
        failing.rests_on.retain(|reliance| reliance.foundation.place().is_some_and(explains_this));
        failing.symptom.take_if(|it| *it != symptom);
        failing.suspects_since = failing.suspects_since.min(since);
        failing.add(failure);
    }

    /// Adds how long an outage of its service must last, according to an instance.
    pub fn delay(&mut self, service: &ArcStr, delay: Millis) {
        let known = &mut self.services.entry(service.clone()).or_default().delay;
        *known = Some(known.map_or(delay, |known| known.min(delay)));
    }

    /// Adds what tests say of the checks of one service, after all instances have been counted. Returns the
    /// percentage of errors, if they are found.
    pub fn add_errors(&mut self, all: &[Errors], is_muted: bool, now: Millis) -> Option<u8> {
        if let Some(service) = self.services.get_mut(&all.first()?.service) {
            service.last_failed = all.iter().map(|it| it.last_failed).max();
            let undecided = all.iter().find(|it| it.wants_results && service.health.serving() > 0);
            self.undecided.extend(undecided.map(|it| (it.service.clone(), it.check.clone())));
        }
        let mut repeated = all.iter().filter(|it| !it.is_isolated);
        let first = repeated.clone().min_by_key(|it| it.since)?;
        let is_recent = repeated.any(|it| it.is_recent);
        self.suspected.insert(first.service.clone(), Errors { is_recent, ..first.clone() });
        let counts = &mut self.services.get_mut(&first.service)?.health;
        // Errors themselves make instances critical for a moment.
        let dead = self.failing.get(&first.service).filter(|it| it.has_lasted(now));
        let instances = counts.in_service() - dead.map_or(0, |it| it.count);
        let errors = Errors::of_service(all, instances).filter(|_| counts.serving() > 0)?;
        *counts = counts.with_errors(errors.percent);
        let failing = self.failing.entry(first.service.clone()).or_default();
        let first = (errors.since, errors.since);
        failing.first = if failing.count == 0 { first } else { failing.first.min(first) };
        failing.last_failed = failing.last_failed.max(Some(errors.last_failed));
        (failing.rests_on, failing.has_audible_errors) = (Vec::new(), !is_muted);
        Some(failing.errors.insert(errors).percent)
    }

    pub fn has_failures(&self) -> bool {
        !self.failing.is_empty()
    }

    pub fn is_failing(&self, service: &str) -> bool {
        self.failing.contains_key(service)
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

    /// Compares an instance that serves with the failing ones of its service. Call it after all instances have been counted.
    pub fn compare(&mut self, service: &str, attributes: &Attributes, passed: Millis) {
        if let Some(known) = self.services.get_mut(service) {
            known.last_passed = known.last_passed.max(Some(passed));
        }
        let Some(Failing { others, common, first, .. }) = self.failing.get_mut(service) else {
            return;
        };
        narrow(&mut others.common, attributes, others.count);
        others.count += 1;
        others.confirmed += usize::from(passed >= first.0);
        for (key, shares) in others.shares.iter_mut().enumerate() {
            *shares |= attributes[key] == common[key];
        }
    }

    pub fn has_several_services(&self) -> bool {
        self.services.len() > 1
    }

    /// Whether the verdict on a service pages, even without the failures that are fading.
    pub(super) fn pages(&self, service: &str) -> bool {
        let (Some(failing), counts) = (self.failing.get(service), self.health_of(service)) else {
            return false;
        };
        // Errors take minutes to be found over, and must not begin a page meanwhile.
        let is_fading = failing.errors.as_ref().is_some_and(|it| !it.is_recent);
        (if is_fading { counts.with_errors(0) } else { counts }).pages_without(failing.recovering)
    }

    pub(super) fn has_dependencies(&self, service: &str) -> bool {
        self.declared.get(service).is_some_and(|it| !it.is_empty())
    }

    /// Whether a service answers with errors of its own, so that no probe elsewhere can explain its failure.
    pub(super) fn fails_by_itself(&self, service: &str) -> bool {
        let symptom = self.failing.get(service).and_then(|it| it.symptom);
        symptom == Some(Symptom::Answer) && !self.has_dependencies(service)
    }

    pub(super) fn delay_of(&self, service: &str) -> Millis {
        self.services.get(service).and_then(|it| it.delay).unwrap_or(self.delay)
    }

    /// The dependencies of a service and theirs, nearest first. Errors can be found at both ends of a chain minutes before
    /// they are in its middle.
    pub(super) fn upstream_of(&self, service: &str) -> Vec<&ArcStr> {
        let mut all: Vec<_> = self.declared.get(service).into_iter().flatten().collect();
        for index in 0..MAX_UPSTREAM {
            let further = all.get(index).and_then(|name| self.declared.get(*name));
            all.extend(further.into_iter().flatten());
        }
        all
    }

    pub(super) fn errors_of(&self, service: &str) -> Option<&Errors> {
        self.failing.get(service)?.errors.as_ref()
    }

    pub(super) fn is_muted(&self, service: &str) -> bool {
        self.failing.get(service).is_some_and(Failing::is_muted)
    }

    pub(super) fn health_of(&self, service: &str) -> Health {
        self.services.get(service).map(|it| it.health).unwrap_or_default()
    }

    /// Whether a service is so far gone that this explains the failures of its dependents.
    pub(super) fn is_down(&self, service: &str) -> bool {
        self.health_of(service).fails_dependents()
    }

    pub(super) fn last_pass_of(&self, service: &str) -> Option<Millis> {
        self.services.get(service)?.last_passed
    }

    pub(super) fn last_failure_of(&self, service: &str) -> Option<Millis> {
        self.services.get(service)?.last_failed
    }

    /// How the failure of a service has ended; `None` if it has not, or that is not known yet.
    pub(super) fn end_of(&self, service: &str, is_warming_up: bool) -> Option<Step> {
        let Some(counts) = self.services.get(service).map(|it| it.health) else {
            return (!is_warming_up && !self.is_incomplete).then_some(Step::Removed);
        };
        match counts.verdict().condition {
            _ if self.failing.contains_key(service) => None,
            // Just after a start, those without a result may be the ones that failed.
            _ if is_warming_up && counts.without_result() > 0 => None,
            Condition::Up | Condition::Degraded => Some(Step::Recovered),
            Condition::Maintenance => Some(Step::Removed),
            Condition::Down | Condition::Unknown => None,
        }
    }
}

impl Failing {
    /// The places that could explain all these failures.
    pub(super) fn places(&self) -> impl Iterator<Item = &Place> {
        self.rests_on.iter().filter_map(|reliance| reliance.foundation.place())
    }

    /// Whether the service is a lost node.
    pub(super) fn is_node(&self) -> bool {
        self.rests_on.iter().any(Reliance::is_own_node)
    }

    /// Whether it is known to have gone down just after something that it uses.
    pub(super) fn is_affected(&self) -> bool {
        self.rests_on.iter().any(|reliance| reliance.role.summary().is_some())
    }

    /// Whether all have failed for longer than intermittent errors would explain.
    pub(super) const fn has_lasted(&self, now: Millis) -> bool {
        now - self.latest > TOGETHER
    }

    /// Whether no probe has shown it since the daemon started.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.unconfirmed == self.count && self.errors.as_ref().is_none_or(|it| !it.is_recent)
    }

    pub(super) const fn is_muted(&self) -> bool {
        self.muted == self.count && !self.has_audible_errors
    }

    fn add(&mut self, failure: Failure) {
        let Failure { instance, since, stamp, reason, detail, components, .. } = failure;
        let evidence = since.max(failure.last_failed.unwrap_or(since));
        if self.count == 0 {
            (self.first, self.reason, self.oldest_evidence) = ((since, stamp), reason, evidence);
            shorten(&detail).clone_into(&mut self.detail);
            self.last_report = failure.last_report;
        }
        narrow(&mut self.common, &failure.attributes, self.count);
        self.parts = if self.count == 0 { failure.parts } else { Vec::new() };
        self.count += 1;
        self.unconfirmed += usize::from(failure.is_unconfirmed);
        self.recovering += usize::from(failure.is_recovering);
        self.oldest_evidence = self.oldest_evidence.min(evidence);
        self.muted += usize::from(failure.is_muted);
        self.left_to_hub += usize::from(failure.is_left_to_hub);
        self.first = self.first.min((since, stamp));
        self.latest = self.latest.max(since);
        self.last_failed = self.last_failed.max(failure.last_failed);
        self.last_passed = self.last_passed.max(failure.last_passed);
        self.is_undescribed |= failure.is_undescribed;
        self.reason = self.reason.filter(|_| self.reason == reason);
        if self.instances.len() < MAX_INSTANCES {
            self.instances.push(instance);
        }
        for (name, report) in components {
            if self.components.len() < MAX_COMPONENTS || self.components.contains_key(&name) {
                self.components.entry(name).or_insert((0, report)).0 += 1;
            }
        }
    }
}

/// Keeps of what `seen` instances have in common that which one more has too.
fn narrow(common: &mut Attributes, next: &Attributes, seen: usize) {
    for (common, next) in common.iter_mut().zip(next) {
        if seen == 0 {
            *common = next.clone().filter(|value| value.len() <= MAX_TEXT);
        } else if common != next {
            *common = None;
        }
    }
}

fn shorten(text: &str) -> &str {
    let end = (0..=MAX_TEXT.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}
