//! An incident as far as it concerns one receiver.

use std::{borrow::Cow, collections::BTreeMap, iter};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::{Coverage, Incident, Member, Millis, ServiceFailure, ServiceStates, Step},
    page::{Page, Tracker, timing::has_passed},
    service::Health,
};
use rollcall_model::hash;
use rollcall_monitor::profiles::Profiles;

use super::{
    audience::Audience,
    message::{Event, Severity},
};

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

/// A fact about a service that follows no dependency: that it fails, that it pages, or that a part of it fails while
/// it pages.
#[derive(Debug, Clone, Copy)]
pub(super) struct Trouble {
    pub(super) key: FailureKey,
    /// The severity of a message that tells of this fact.
    pub(super) severity: Severity,
    /// Whether the fact is a reason for a message to a receiver that has not heard of it.
    pub(super) is_news: bool,
}

/// A fact about how far an outage reaches beyond its troubles.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spread {
    pub(super) key: FailureKey,
    /// Whether the service that the fact is about pages, and has no excuse.
    pub(super) pages: bool,
}

/// The identity of a [`Trouble`] or a [`Spread`]. It is a hash, since a message may keep thousands, and it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct FailureKey(u64);

/// A service of the view that fails in the last sample.
struct Failing<'a> {
    name: &'a ArcStr,
    member: &'a Member,
    failure: &'a ServiceFailure,
    /// The severity of the failure for the audience, unless it has an excuse.
    severity: Severity,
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

    /// The severity of the worst failure without an excuse, if that is bad enough for the audience.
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
        let delay = self.audience.delay_millis();
        let min_severity = self.audience.min_severity;
        let is_due = |failing: Failing<'_>| {
            // For those who hear only of pages, the time as a ticket does not count.
            let since = match failing.member.paged_since() {
                Some(paged_since) if min_severity == Severity::Critical => paged_since,
                Some(_) | None => failing.member.told_since(),
            };
            failing.alarm() >= Some(min_severity)
                && has_passed(since, delay, self.now)
                && !self.coverage.includes(&self.incident, failing.name)
        };
        delay == 0 || self.failing().any(is_due)
    }

    /// Whether its cause and its extent are known as well as they will be.
    pub(super) fn is_settled(&self) -> bool {
        self.failing().all(|failing| failing.failure.is_settled)
    }

    /// Whether the page of a service opens within seconds.
    pub(super) fn is_about_to_page(&self) -> bool {
        self.failing().any(|failing| {
            self.states.get(failing.name).is_some_and(|state| state.page.is_imminent())
        })
    }

    /// How a service is doing whose page is open, unless it has an excuse.
    pub(super) fn paging_health(&self, service: &str) -> Option<Health> {
        self.incident.services.get(service).filter(|member| member.ended.is_none())?;
        let state = self.states.get(service).filter(|state| state.page == Page::Open)?;
        state
            .failure
            .as_ref()
            .filter(|failure| !failure.excuses.any())
            .map(|failure| failure.health)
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

    /// The troubles of the failing services that follow no dependency.
    pub(super) fn troubles(&self) -> impl Iterator<Item = Trouble> {
        let independent = self.failing().filter(|failing| failing.member.dependency.is_none());
        independent.flat_map(Failing::into_troubles)
    }

    /// How far the outage has spread beyond its troubles: which of their services are down, which follow them or
    /// other people's, and whose fix has failed.
    pub(super) fn extent(&self) -> impl Iterator<Item = Spread> {
        self.failing().flat_map(|failing| {
            let Failing { name, member, failure, .. } = failing;
            let pages = failing.alarm() == Some(Severity::Critical);
            let is_down_or_follows = failure.is_down || member.dependency.is_some();
            let keys = [
                is_down_or_follows.then(|| FailureKey::down(name)),
                member.description.has_failed_fix.then(|| FailureKey::failed_fix(name)),
                self.origins.get(name).map(|origin| FailureKey::needs(name, origin)),
            ];
            keys.into_iter().flatten().map(move |key| Spread { key, pages })
        })
    }

    /// The pages that keep the incident's page open until the last of them has closed. Pages of dependents count only
    /// if no other service has paged, as when it is muted.
    pub(super) fn trackers(&self) -> impl Iterator<Item = &Tracker> {
        let members = self.incident.services.values();
        let is_root = |member: &Member| member.dependency.is_none();
        let has_paged =
            |tracker: &Tracker| tracker.page().is_firing() || tracker.recovered().is_some();
        let has_root_paged =
            members.clone().any(|member| is_root(member) && has_paged(&member.tracker));
        let is_closed = self.incident.is_closed;
        members
            .filter(move |member| !is_closed && (is_root(member) || !has_root_paged))
            .map(|member| &member.tracker)
    }

    /// When the last of the outages behind the [`Self::trackers`] ended, if any has.
    pub(super) fn recovered(&self) -> Option<Millis> {
        self.trackers().filter_map(Tracker::recovered).max()
    }

    /// How long the incident has lasted. Good news leaves out the time in which its page was closing.
    pub(super) fn duration(&self, event: Event) -> Millis {
        let is_good_news = matches!(event, Event::Improved | Event::Ended);
        let recovered = if is_good_news { self.recovered() } else { None };
        let end = self.incident.last_end().max(recovered).unwrap_or(self.now);
        end - self.incident.began
    }

    pub(super) fn is_firing(&self) -> bool {
        self.trackers().any(|tracker| tracker.page().is_firing())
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

impl FailureKey {
    /// The key for the fact that a service fails, or that it `pages`.
    pub(super) fn of(service: &str, pages: bool) -> Self {
        Self(hash::check(service, if pages { "major" } else { "" }))
    }

    fn part(service: &str, part: &str) -> Self {
        Self(hash::check(service, part))
    }

    fn down(service: &str) -> Self {
        Self(hash::check(service, "down"))
    }

    fn failed_fix(service: &str) -> Self {
        Self(hash::check(service, "failed fix"))
    }

    fn needs(service: &str, origin: &str) -> Self {
        Self(hash::check(service, &format!("needs {origin}")))
    }
}

impl Failing<'_> {
    /// The severity of the failure, if it is a reason for a message.
    fn alarm(&self) -> Option<Severity> {
        (!self.failure.excuses.any()).then_some(self.severity)
    }

    fn into_troubles(self) -> impl Iterator<Item = Trouble> {
        let Self { name, failure, severity, .. } = self;
        let is_news = failure.is_news();
        let pages = severity == Severity::Critical;
        let fails =
            Trouble { key: FailureKey::of(name, false), severity: Severity::Warning, is_news };
        let page_key = pages.then(|| FailureKey::of(name, true));
        // A site that follows the SSH port of its host is another outage, and so is a further node.
        let parts: &[ArcStr] = if pages { failure.parts.as_slice() } else { &[] };
        let part_keys = parts.iter().map(move |part| FailureKey::part(name, part));
        let critical = page_key.into_iter().chain(part_keys);
        iter::once(fails).chain(critical.map(move |key| Trouble { key, severity, is_news }))
    }
}
