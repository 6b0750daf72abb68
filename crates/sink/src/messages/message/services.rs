//! Chooses the services of an incident that a message names, and their order.

use std::{cmp::Reverse, collections::HashSet};

use arcstr::ArcStr;

use rollcall_judge::incident::{Incident, Member, ServiceStates};

use super::Service;

/// The services that fail, or all once none does. Those that explain most come first.
pub(super) fn of(incident: &Incident, states: &ServiceStates) -> Vec<Service> {
    let is_over = incident.last_end().is_some();
    let ongoing = incident.services.values().filter(|member| member.ended.is_none());
    // A dependency that has recovered still says what its dependents suffer from.
    let followed: HashSet<_> = ongoing.filter_map(|member| member.dependency.as_ref()).collect();
    let shown = incident
        .services
        .iter()
        .filter(|(name, member)| is_over || member.ended.is_none() || followed.contains(name));
    // A service can only be called affected beside another that leads.
    let has_origin = shown.clone().any(|(_, member)| !member.follows_another());
    let may_be_affected = has_origin && !incident.is_widespread;
    let mut all: Vec<_> =
        shown.map(|(name, member)| describe(name, member, states, may_be_affected)).collect();
    all.sort_by_key(|service| {
        // In a burst, those that the title explains must not crowd out the others.
        let order_in_burst = incident.is_widespread.then(|| {
            let member = &incident.services[&service.name];
            (member.common_cause.is_some(), member.since)
        });
        (
            service.follows.is_some(),
            service.is_affected,
            !service.is_node,
            !service.verdict.pages,
            order_in_burst,
            Reverse(service.failing),
        )
    });
    all
}

/// A service with its present counts while it fails, and otherwise with those of its worst moment.
fn describe(
    name: &ArcStr,
    member: &Member,
    states: &ServiceStates,
    may_be_affected: bool,
) -> Service {
    let worst = &member.description;
    let health = match states.failure(name) {
        Some(failure) if member.ended.is_none() => failure.health,
        Some(_) | None => worst.health(),
    };
    let failing = health.failing();
    // The instances are those of the worst moment, so they only go with its count.
    let instances = if failing == worst.failing { worst.instances.clone() } else { Vec::new() };
    Service {
        name: name.clone(),
        failing,
        total: health.in_service(),
        error_percent: health.errors(),
        is_slow: worst.is_slow,
        follows: member.dependency.clone(),
        instances,
        detail: worst.detail.clone(),
        verdict: health.verdict(),
        why: worst.why.clone(),
        is_node: worst.is_node,
        is_affected: worst.is_affected && may_be_affected,
    }
}
