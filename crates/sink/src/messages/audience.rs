//! The people behind a receiver, and which part of an incident concerns them.

use std::{borrow::Cow, collections::HashSet, time::Duration};

use arcstr::ArcStr;

use rollcall_judge::incident::{Incident, Member, Millis, ServiceState};
use rollcall_model::compact::Pairs;
use rollcall_monitor::incidents::IncidentState;

use super::{message::Severity, view::View};
use crate::{links::Links, selection::Selection};

/// Who is told, and by whom.
#[derive(Debug, Clone, Default)]
pub struct Audience {
    /// The receiver in the journals of incidents, such as `webhook 2 (slack)`.
    pub name: String,
    pub selection: Selection,
    /// A service that the audience never hears of.
    pub exempt: &'static str,
    /// The least severity of an incident that is told.
    pub min_severity: Severity,
    /// The least severity of a notice that is told.
    pub min_notice_severity: Severity,
    /// How long others have to acknowledge an incident before it is told.
    pub delay: Duration,
    pub remind_every: Option<Duration>,
    /// Whether a message rings, so that an end and a relapse would ring again.
    pub is_pager: bool,
    pub links: Links,
    /// The name of the daemon that sends.
    pub node: String,
    /// Whether the daemon knows only some instances of its services, and so never that one is down.
    pub is_partial: bool,
    /// Whether the receiver is a team's, and others are told of the daemon's blind spots. It then only gets a ticket
    /// for those that leave its own services without a result.
    pub leaves_blind_spots: bool,
}

impl Audience {
    pub(super) fn hears_of(&self, service: &str, labels: &Pairs) -> bool {
        service != self.exempt && self.selection.takes(service, labels)
    }

    /// Whether the audience hears of a service, by the labels that it has in an incident.
    pub(super) fn has(&self, incident: &Incident, service: &str) -> bool {
        incident.services.get(service).is_some_and(|member| self.hears_of(service, &member.labels))
    }

    /// The audience's services that have come to an incident from another, and follow an outage of other people there
    /// too.
    pub(super) fn continued_in<'a>(
        &self,
        incident: &'a Incident,
    ) -> impl Iterator<Item = (&'a ArcStr, &'a Member)> {
        incident.services.iter().filter(move |(name, member)| {
            member.earlier.is_some()
                && self.has(incident, name)
                && incident.chain_of(name).last().is_some_and(|origin| !self.has(incident, origin))
        })
    }

    /// A phrase such as ` on node-1` if what the daemon says may not hold elsewhere, or else an empty one.
    pub(super) fn place(&self) -> String {
        if self.is_partial { format!(" on {}", self.node) } else { String::new() }
    }

    pub(super) fn delay_millis(&self) -> Millis {
        Millis::try_from(self.delay.as_millis()).unwrap_or(Millis::MAX)
    }

    /// The audience's view of an incident; `None` if nothing of it concerns them.
    pub(super) fn view<'a>(
        &'a self,
        whole: &'a Incident,
        present: &'a IncidentState,
        was_told: impl Fn(&str) -> bool,
        now: Millis,
    ) -> Option<View<'a>> {
        let incident = self.part(whole, present, was_told)?;
        // A member of the part has lost its dependency if the part leaves that out.
        let is_cut = |(name, member): &(&ArcStr, &Member)| {
            let in_part = incident.services.get(*name);
            member.dependency.is_some() && in_part.is_some_and(|own| own.dependency.is_none())
        };
        let cut = whole.services.iter().filter(is_cut);
        let origins =
            cut.filter_map(|(name, _)| Some((name, whole.chain_of(name).last()?))).collect();
        Some(View {
            incident,
            origins,
            coverage: present.coverage(whole),
            states: &present.services,
            profiles: &present.profiles,
            audience: self,
            now,
        })
    }

    /// The incident without the services of others, and without those that are muted, unless they were told before or
    /// explain the failure of one that is not. The part begins with the first failure of those that remain.
    fn part<'a>(
        &self,
        incident: &'a Incident,
        present: &IncidentState,
        was_told: impl Fn(&str) -> bool,
    ) -> Option<Cow<'a, Incident>> {
        let is_muted = |name: &str| present.services.get(name).is_some_and(ServiceState::is_muted);
        let audible = incident.services.iter().filter(|(name, _)| !is_muted(name));
        let followed: HashSet<&str> =
            audible.filter_map(|(_, member)| member.dependency.as_deref()).collect();
        // An agent's warnings ring, since it cannot tell which of them are outages.
        let would_ring_in_vain = |name: &str| {
            self.is_pager
                && self.is_partial
                && present.profiles.get(name).is_some_and(|profile| profile.never_pages)
        };
        let wants = |name: &str| {
            self.has(incident, name)
                && !would_ring_in_vain(name)
                && (!is_muted(name) || followed.contains(name) || was_told(name))
        };
        if incident.services.keys().all(|name| wants(name)) {
            return Some(Cow::Borrowed(incident));
        }
        let mut part = incident.restricted(wants)?;
        // A team is told that its service still fails although a dependency has recovered, whoever owns that.
        for (name, member) in &mut part.services {
            member.outlasted.clone_from(&incident.services[name].outlasted);
        }
        // After a relapse, only the timeline has the first failure of a service.
        let first_entry = part.timeline.first().map(|entry| entry.at);
        let failures = part.services.values().map(|member| member.since).chain(first_entry);
        let began = failures.min()?.max(part.began);
        // For the people of a service that has moved here, the outage has begun in its former incident.
        let continued = self.continued_in(incident).map(|(_, member)| member.failing_since());
        part.began = continued.fold(began, Millis::min);
        Some(Cow::Owned(part))
    }
}
