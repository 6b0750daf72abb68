//! The second pass over a population: what the other instances say about the failures that the first has found.

use std::collections::BTreeSet;

use rollcall_judge::{
    incident::{Millis, Sample, sample},
    service::State,
};

use super::{attributes, pass::Whole};
use crate::services::population::{Population, Subject};

/// Completes a sample in which all instances have been counted.
pub(super) fn add(
    population: &dyn Population,
    sample: &mut Sample,
    mut serving_wholes: BTreeSet<Whole>,
) {
    if !sample.surroundings.is_empty() {
        population.each_probed(&mut |subject| surround(sample, subject, subject.state(true)));
    }
    // Other daemons are to hear only of this daemon's own probes, so the exchange precedes the pass over all instances.
    population.exchange(sample);
    if sample.has_failures() {
        population.each(&mut |subject| {
            let state = subject.state(true);
            count_checks(sample, subject, state);
            compare(sample, subject, state, &mut serving_wholes);
            surround(sample, subject, state);
        });
    }
}

/// Adds the checks of an instance whose service fails.
fn count_checks(sample: &mut Sample, subject: &dyn Subject, state: State) {
    let service = subject.service();
    if state == State::Maintenance || !sample.is_failing(&service) {
        return;
    }
    let is_replica = subject.part().is_none();
    subject.each_check(&mut |check, state, changed| {
        // Parts are no replicas, so one that passes outvotes no other.
        if is_replica || state == State::Critical {
            sample.count_check(&service, check, state, changed);
        }
    });
}

/// Adds what an instance is like, if it serves.
fn compare(
    sample: &mut Sample,
    subject: &dyn Subject,
    state: State,
    serving_wholes: &mut BTreeSet<Whole>,
) {
    if !matches!(state, State::Passing | State::Warning) {
        return;
    }
    let service = subject.service();
    // A whole is one instance, so only its first part stands for it, and only if the whole serves.
    if let Some(part) = subject.part()
        && !serving_wholes.remove(&Whole { service: service.clone(), key: part.whole })
    {
        return;
    }
    sample.compare(&service, &attributes(subject), subject.last_passed().unwrap_or(Millis::MIN));
}

/// Adds what an instance says about its places, if it passes or is about to be judged.
fn surround(sample: &mut Sample, subject: &dyn Subject, state: State) {
    if sample.surroundings.is_empty() {
        return;
    }
    let serves = match state {
        State::Passing | State::Warning => true,
        State::Pending | State::Stale => false,
        // The instance has begun to fail since the first pass, which would otherwise have recorded it.
        State::Critical
            if !sample.is_failing(&subject.service())
                && !sample.starting.contains_key(&subject.key()) =>
        {
            false
        }
        State::Starting | State::Inconclusive | State::Critical | State::Maintenance => return,
    };
    let surroundings = &mut sample.surroundings;
    let places = sample::places(&attributes(subject), subject.places());
    let passed = if serves { subject.last_passed() } else { None };
    if serves {
        surroundings.pass(&places, passed.unwrap_or(Millis::MIN));
    }
    if let Some(neighbour) = subject.as_neighbour() {
        let is_in_doubt = passed.is_none() && state != State::Stale;
        surroundings.offer(&neighbour, &places, is_in_doubt);
    }
}
