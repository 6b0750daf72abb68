//! An incident as far as it concerns one receiver.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::{
        Coverage, Incident, Member, Millis, ServiceFailure, ServiceState, ServiceStates, Step,
    },
    page::{Tracker, timing::has_passed},
};
use rollcall_model::{compact::Pairs, hash};
use rollcall_monitor::{incidents::IncidentState, profiles::Profiles};

use super::message::{Event, Severity};
use crate::{links::Links, selection::Selection};

/// Who is told, and by whom.
#[derive(Debug, Clone, Default)]
pub struct Audience {
    pub selection: Selection,
    /// A service that it never hears of.
    pub exempt: &'static str,
    pub min_severity: Severity,
    /// The same for what is no outage.
    pub min_notice_severity: Severity,
    /// How long others have to acknowledge an incident before it is told.
    pub delay: Duration,
    pub remind_every: Option<Duration>,
    /// Whether a message rings, so that an end and a relapse would ring again.
    pub is_pager: bool,
    pub links: Links,
    pub node: String,
    /// Whether the daemon knows only some instances of its services, and so never that one is down.
    pub is_partial: bool,
    /// Whether it is a team's, and others are told of the daemon's blind spots. It then only gets a ticket for those
    /// that leave its own services without a result.
    pub leaves_blind_spots: bool,
}

/// The part of an incident that concerns an audience, at one moment.
#[derive(Debug)]
pub(super) struct View<'a> {
    pub(super) incident: Cow<'a, Incident>,
    /// The services that follow a dependency of other people, each with the end of that chain.
    pub(super) origins: BTreeMap<&'a ArcStr, &'a ArcStr>,
    pub(super) coverage: Coverage<'a>,
    pub(super) states: &'a ServiceStates,
    pub(super) profiles: &'a Profiles,
    pub(super) audience: &'a Audience,
    pub(super) now: Millis,
}

/// A service of the view that fails in the last sample.
struct Failing<'a> {
    name: &'a ArcStr,
    member: &'a Member,
    failure: &'a ServiceFailure,
    /// What it is to the audience, unless it has an excuse.
    severity: Severity,
}

/// That a service fails, pages or is down. It is a hash, since a message may keep thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct FailureKey(u64);

impl FailureKey {
    pub(super) fn of(service: &str, pages: bool) -> Self {
        Self(hash::check(service, if pages { "major" } else { "" }))
    }

    fn down(service: &str) -> Self {
        Self(hash::check(service, "down"))
    }
}

impl Audience {
    pub(super) fn hears_of(&self, service: &str, labels: &Pairs) -> bool {
        service != self.exempt && self.selection.takes(service, labels)
    }

    /// Whether it hears of a service in an incident.
    pub(super) fn has(&self, incident: &Incident, service: &str) -> bool {
        incident.services.get(service).is_some_and(|it| self.hears_of(service, &it.labels))
    }

    /// Its services that have come to an incident from another, and follow an outage of other people there too.
    pub(super) fn continued_in<'a>(
        &self,
        incident: &'a Incident,
    ) -> impl Iterator<Item = (&'a ArcStr, &'a Member)> {
        incident.services.iter().filter(move |(name, member)| {
            member.earlier.is_some()
                && self.has(incident, name)
                && incident.chain_of(name).last().is_some_and(|it| !self.has(incident, it))
        })
    }

    /// Such as ` on node-1`, if what the daemon says may not hold elsewhere.
    pub(super) fn place(&self) -> String {
        if self.is_partial { format!(" on {}", self.node) } else { String::new() }
    }

    /// `None` if nothing of the incident concerns it.
    pub(super) fn view<'a>(
        &'a self,
        (whole, present): (&'a Incident, &'a IncidentState),
        was_told: impl Fn(&str) -> bool,
        now: Millis,
    ) -> Option<View<'a>> {
        let incident = self.part(whole, present, was_told)?;
        let is_cut = |(name, member): &(&ArcStr, &Member)| {
            let own = incident.services.get(*name);
            member.dependency.is_some() && own.is_some_and(|it| it.dependency.is_none())
        };
        let cut = whole.services.iter().filter(is_cut);
        let origins =
            cut.filter_map(|(name, _)| Some((name, whole.chain_of(name).last()?))).collect();
        let (states, profiles) = (&present.services, &present.profiles);
        let coverage = present.coverage(whole);
        Some(View { incident, origins, coverage, states, profiles, audience: self, now })
    }

    /// Without the services of others, and without those that are muted, unless they were told before
    /// or explain the failure of one that is not. It begins with the first failure of those that remain.
    fn part<'a>(
        &self,
        incident: &'a Incident,
        present: &IncidentState,
        was_told: impl Fn(&str) -> bool,
    ) -> Option<Cow<'a, Incident>> {
        let is_muted = |name: &str| present.services.get(name).is_some_and(ServiceState::is_muted);
        let audible = incident.services.iter().filter(|(name, _)| !is_muted(name));
        let followed: HashSet<&str> =
            audible.filter_map(|(_, it)| it.dependency.as_deref()).collect();
        // An agent's warnings ring, since it cannot tell which of them are outages.
        let would_ring_in_vain = |name: &str| {
            self.is_pager
                && self.is_partial
                && present.profiles.get(name).is_some_and(|it| it.never_pages)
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
        for (name, member) in &mut part.services {
            member.outlasted.clone_from(&incident.services[name].outlasted);
        }
        // After a relapse, only the timeline has the first failure of a service.
        let first = part.timeline.first().map(|it| it.at);
        let began = part.services.values().map(|it| it.since).chain(first).min()?.max(part.began);
        let continued = self.continued_in(incident).map(|(_, member)| member.failing_since());
        part.began = continued.fold(began, Millis::min);
        Some(Cow::Owned(part))
    }
}

impl View<'_> {
    /// What has last happened to a service, if the timeline still has that.
    pub(super) fn last_step(&self, service: &ArcStr) -> Option<Step> {
        Some(self.incident.timeline.iter().rfind(|entry| entry.service == *service)?.step)
    }

    /// Whether all its services still fail, in other incidents.
    pub(super) fn has_moved(&self) -> bool {
        self.incident.services.keys().all(|name| self.last_step(name) == Some(Step::Moved))
    }

    /// How bad it is, if that is bad enough for the audience.
    pub(super) fn alarm(&self) -> Option<Severity> {
        let worst = self.failing().filter_map(|failing| failing.alarm()).max();
        worst.filter(|severity| *severity >= self.audience.min_severity)
    }

    pub(super) fn is_acknowledged(&self) -> bool {
        self.coverage.is_complete(&self.incident)
    }

    /// Whether a service has been a reason for a message for the audience's whole delay, and nobody deals with it. The
    /// beginning is stored with the incident, so the delay goes on over a restart.
    pub(super) fn has_outlasted_delay(&self) -> bool {
        let Audience { delay, min_severity, .. } = *self.audience;
        let delay = Millis::try_from(delay.as_millis()).unwrap_or(Millis::MAX);
        let is_due = |failing: Failing<'_>| {
            let paged = failing.member.paged_since().filter(|_| min_severity == Severity::Critical);
            failing.alarm() >= Some(min_severity)
                && has_passed(paged.unwrap_or(failing.member.told_since()), delay, self.now)
                && !self.coverage.includes(&self.incident, failing.name)
        };
        delay == 0 || self.failing().any(is_due)
    }

    /// Whether its cause and its extent are known as well as they will be.
    pub(super) fn is_settled(&self) -> bool {
        self.failing().all(|failing| failing.failure.is_settled)
    }

    /// Whether no service pages, and none may.
    pub(super) fn is_only_ticket(&self) -> bool {
        // A pager's page does not wait for the dependents of what has recovered.
        let is_harmless = |failure: &ServiceFailure| {
            !failure.health.may_page() || (self.audience.is_pager && failure.excuses.is_in_grace)
        };
        // After a restart, a member is neither known to fail nor to have recovered until it has been probed.
        let mut ongoing =
            self.incident.services.iter().filter(|(_, member)| member.ended.is_none());
        ongoing.all(|(name, _)| self.states.failure(name).is_some_and(is_harmless))
    }

    /// Those of the services that follow no dependency, each with whether it is a reason for a message.
    pub(super) fn troubles(&self) -> impl Iterator<Item = (FailureKey, Severity, bool)> {
        let independent = self.failing().filter(|failing| failing.member.dependency.is_none());
        independent.flat_map(|Failing { name, failure, severity, .. }| {
            let minor = Severity::Warning;
            let major = Some(severity).filter(|severity| *severity > minor);
            let both = [minor].into_iter().chain(major);
            let both = both.map(move |it| (FailureKey::of(name, it > minor), it));
            // A site that follows the SSH port of its host is another outage, and so is a further node.
            let parts = failure.parts.iter().map(move |it| FailureKey(hash::check(name, it)));
            let all = both.chain(parts.zip(major.into_iter().cycle()));
            all.map(move |(key, severity)| (key, severity, failure.is_news()))
        })
    }

    /// How far the outage has spread beyond its troubles: which of their services are down, which follow them or
    /// other people's, and whose fix has failed. Each comes with whether it pages.
    pub(super) fn extent(&self) -> impl Iterator<Item = (FailureKey, bool)> {
        self.failing().flat_map(|failing| {
            let Failing { name, member, failure, .. } = failing;
            let pages = failing.alarm() == Some(Severity::Critical);
            let down =
                (failure.is_down || member.dependency.is_some()).then(|| FailureKey::down(name));
            let fix = member
                .description
                .has_failed_fix
                .then(|| FailureKey(hash::check(name, "failed fix")));
            let origin = self
                .origins
                .get(name)
                .map(|it| FailureKey(hash::check(name, &format!("needs {it}"))));
            down.into_iter().chain(fix).chain(origin).map(move |key| (key, pages))
        })
    }

    /// The pages with the last of which that of the incident closes. Those of dependents count only if no other
    /// service has paged, as when it is muted.
    pub(super) fn trackers(&self) -> impl Iterator<Item = &Tracker> {
        let (all, is_root) =
            (self.incident.services.values(), |it: &Member| it.dependency.is_none());
        let has_paged = |it: &Tracker| it.page().is_firing() || it.recovered().is_some();
        let is_of_roots = all.clone().any(|it| is_root(it) && has_paged(&it.tracker));
        let own = all.filter(move |it| is_root(it) || !is_of_roots);
        own.map(|it| &it.tracker).filter(|_| !self.incident.is_closed)
    }

    /// How long it has lasted. Good news leaves out the time in which its page was closing.
    pub(super) fn duration(&self, event: Event) -> Millis {
        let is_good_news = matches!(event, Event::Improved | Event::Ended);
        let recovered =
            self.trackers().filter_map(Tracker::recovered).max().filter(|_| is_good_news);
        self.incident.last_end().max(recovered).unwrap_or(self.now) - self.incident.began
    }

    pub(super) fn is_firing(&self) -> bool {
        self.trackers().any(|it| it.page().is_firing())
    }

    fn failing(&self) -> impl Iterator<Item = Failing<'_>> {
        let ongoing = self.incident.services.iter().filter(|(_, member)| member.ended.is_none());
        ongoing.filter_map(|(name, member)| {
            let state = self.states.get(name)?;
            let severity = state.alarm(!self.audience.is_partial).into();
            Some(Failing { name, member, failure: state.failure.as_ref()?, severity })
        })
    }
}

impl Failing<'_> {
    /// Its severity, if it is a reason for a message.
    fn alarm(&self) -> Option<Severity> {
        (!self.failure.excuses.any()).then_some(self.severity)
    }
}
