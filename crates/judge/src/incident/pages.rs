//! Applies a sample to the pages of an incident's services, and lists the pages of all.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
};

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    bursts::Ring,
    cause::Kind as FactKind,
    firing::{Agreement, Firing},
    record::{Incident, Member},
    sample::Sample,
    standing::{self, FailingService},
    why::in_words,
};
use crate::{
    page::{Inputs, Page, timing::RELAPSE},
    service::{Condition, Counts},
};

/// By service. One that has no recent incident, no starting instance and no undecided check is left out.
pub type Pages = BTreeMap<ArcStr, ServicePage>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub struct ServicePage {
    pub page: Page,
    /// Empty unless it is open or closing.
    pub firing: Firing,
    /// Those of each check that it names.
    pub targets: BTreeMap<ArcStr, Counts>,
    /// Whether the page of a dependency stands for it, or is about to.
    pub is_covered: bool,
    pub is_in_maintenance: bool,
    /// When the outage behind its last page ended, and whether such a recovery has not lasted.
    pub recovered: Option<Millis>,
    pub is_recovery_in_doubt: bool,
    /// Since when it has new instances whose failures do not count yet.
    pub starting_since: Option<Millis>,
    /// Whether its probes fail now and then.
    pub has_suspected_errors: bool,
    /// A check whose further results will show whether it has intermittent errors, or still has them.
    pub undecided_check: Option<ArcStr>,
    /// Its incident, beginning and cause, if it pages although a scrape may find it well: it has intermittent errors,
    /// or is in a crash loop.
    pub intermittent: Option<FailingService>,
}

impl Incident {
    /// The services, each with the root of the dependencies that it follows. Those without one come first, so that a
    /// page opens in the same sample as that of its dependency.
    fn with_roots(&self, sample: &Sample) -> Vec<(ArcStr, Option<ArcStr>)> {
        let mut known = HashMap::new();
        let root = |name| standing::root_of(self, sample, name, &mut known).cloned();
        let mut all: Vec<_> =
            self.services.keys().cloned().zip(self.services.keys().map(root)).collect();
        all.sort_by_key(|(_, root)| root.is_some());
        all
    }

    /// Call it once the incident has its services and its place. Returns whether somebody is woken.
    pub(super) fn follow_pages(
        &mut self,
        sample: &Sample,
        now: Millis,
        is_starting: bool,
    ) -> Option<Ring> {
        let (mut has_rung, mut has_new_root) = (false, false);
        for (name, root) in &self.with_roots(sample) {
            let awaits_dependency =
                root.as_ref().is_some_and(|it| self.has_yet_to_page(sample, it));
            let Some(member) = self.services.get_mut(name) else { continue };
            let counts = sample.counts_of(name);
            member.follow_closing(name, sample, now);
            let was_firing = member.tracker.page().is_firing();
            has_rung |= was_firing;
            let Some(failing) = sample.failing.get(name).filter(|_| member.ended.is_none()) else {
                continue;
            };
            member.follow_labels(name, sample);
            let inputs = Inputs {
                counts,
                is_current: sample.pages(name),
                tipped_at: (failing.count > member.failing)
                    .then(|| failing.latest.max(member.since)),
                oldest_evidence: failing.oldest_evidence,
                delay: member.delay,
                is_muted: failing.is_muted(),
                is_unconfirmed: is_starting && failing.is_unconfirmed(),
                awaits_cause: !standing::awaited_dependencies(sample, name, member, now).is_empty()
                    || standing::awaits_place(sample, name, member, now),
                awaits_dependency,
            };
            if inputs.is_current {
                member.follow_worsening(failing, counts, now);
            }
            member.tracker.step(&inputs, now);
            if let (Some(earlier), Page::Quiet) = (&mut member.earlier, member.tracker.page()) {
                earlier.paged_since = None;
            }
            member.update(name, failing, counts);
            has_new_root |= root.is_none() && !was_firing && member.tracker.page().is_firing();
        }
        if has_rung {
            (has_new_root && self.recent_group(now).is_none()).then_some(Ring::Further)
        } else {
            self.is_firing().then_some(Ring::First)
        }
    }

    /// The group of its latest page. An outage long after that rings again.
    fn recent_group(&self, now: Millis) -> Option<&ArcStr> {
        let all = self.services.values().filter_map(|it| it.firing.as_ref());
        let recent = all.filter(|it| now < it.since + RELAPSE);
        recent.filter_map(|it| Some((it.since, it.group.as_ref()?))).max().map(|it| it.1)
    }

    /// The group for its pages that open now.
    pub(super) fn group(&self, now: Millis) -> ArcStr {
        let mut all = self.services.values().filter_map(|it| it.firing.as_ref());
        match self.recent_group(now) {
            Some(group) => group.clone(),
            None if all.any(|it| it.group.is_some()) => {
                arcstr::format!("{}-{}", self.id, now / 1000)
            }
            None => self.id.as_str().into(),
        }
    }

    /// Call it after [`Self::follow_pages`]. New pages get the group of a `burst`, if it has one. It `is_lone` if
    /// there is no other recent incident.
    pub(super) fn follow_open_pages(
        &mut self,
        sample: &Sample,
        burst: Option<&ArcStr>,
        is_lone: bool,
        now: Millis,
    ) {
        let roots = self.services.values().filter(|it| it.dependency.is_none()).count();
        let is_shared = burst.is_some() || roots > 1 || self.recent_group(now).is_some();
        let group = burst.cloned().unwrap_or_else(|| self.group(now));
        for (name, root) in &self.with_roots(sample) {
            let Some((member, failing)) = self.paging_member(name).zip(sample.failing.get(name))
            else {
                continue;
            };
            let counts = sample.counts_of(name);
            let is_down = member.is_down(counts);
            let firing = member.firing.get_or_insert_with(|| {
                // Others may yet fail with its certificate or domain, and a dependency may turn out to be the cause.
                let may_grow = failing.places.iter().any(|it| it.0.is_cached())
                    || (sample.has_dependencies(name)
                        && matches!(sample.agreement, Agreement::Needless));
                let is_linked = failing.judged.as_ref().is_some_and(|it| it.0.link.is_some());
                let group = (is_shared || (root.is_none() && (may_grow || is_linked)))
                    .then(|| group.clone());
                // A daemon that cannot hear the others learns only later that their instances were down too.
                let was_down = !is_down && matches!(sample.agreement, Agreement::Impossible);
                Firing { since: now, group, was_down, is_tentative: true, ..Firing::default() }
            });
            firing.agree(name, &sample.agreement, is_lone, now);
            firing.name_checks(failing, counts);
            if !is_down || mem::replace(&mut firing.was_down, true) {
                continue;
            }
            for paging in root.iter().chain([name]) {
                if let Some(firing) = self.paging_member(paging).and_then(|it| it.firing.as_mut()) {
                    firing.note_down(name, now);
                }
            }
        }
    }

    fn paging_member(&mut self, service: &str) -> Option<&mut Member> {
        self.services.get_mut(service).filter(|it| it.tracker.page() == Page::Open)
    }

    /// Whether the page of a service is held, or it has recovered without one. One that fails without paging holds up
    /// no other.
    fn has_yet_to_page(&self, sample: &Sample, service: &str) -> bool {
        self.services.get(service).is_some_and(|it| match it.tracker.page() {
            Page::Held { .. } => true,
            Page::Quiet => !sample.failing.contains_key(service),
            Page::Open | Page::Closing { .. } => false,
        })
    }

    /// When a service recovered whose page has closed since.
    fn closed_outage_of(&self, service: &str) -> Option<Millis> {
        let Member { tracker, ended, .. } = self.services.get(service)?;
        tracker.recovered().filter(|_| ended.is_some() && !tracker.page().is_firing())
    }

    /// Whether a service fails, and gets no more than a ticket.
    fn only_warns(&self, sample: &Sample, service: &str) -> bool {
        sample.is_failing(service)
            && self.services.get(service).is_some_and(|it| it.tracker.page() == Page::Quiet)
    }
}

impl Member {
    /// A page keeps its labels, and so its receivers. If these are configured anew, as when a team is renamed, the old
    /// labels might reach nobody.
    fn follow_labels(&mut self, name: &ArcStr, sample: &Sample) {
        let pages = self.tracker.page().is_firing() || self.earlier_page().is_some();
        if !pages || self.routing != sample.routing.key {
            self.labels = sample.labels.get(name).cloned().unwrap_or_default();
        }
        if !pages || !sample.routing.is_new {
            self.routing = sample.routing.key;
        }
    }

    /// Lets a failed probe prolong a page that is closing, and closes it when its time has come.
    fn follow_closing(&mut self, name: &ArcStr, sample: &Sample, now: Millis) {
        let counts = sample.counts_of(name);
        if let Some(at) = sample.last_failure_of(name) {
            self.tracker.note_failure(at, sample.suspected.contains_key(name));
        }
        // A service without instances may be about to get new ones. Only a hub knows that it was deleted.
        let is_deleted = counts.in_service() == 0
            && !sample.is_incomplete
            && self.description.facts.iter().any(|it| it.kind == FactKind::Kubernetes);
        let is_out = is_deleted || counts.verdict().condition == Condition::Maintenance;
        self.tracker.expire(is_out, now);
        self.firing.take_if(|_| !self.tracker.page().is_firing());
        if let Some(firing) = &mut self.firing {
            firing.agree(name, &sample.agreement, false, now);
        }
    }

    /// Whether none of it serves, and not merely for a moment of its intermittent errors.
    pub(super) fn is_down(&self, counts: Counts) -> bool {
        counts.verdict().condition == Condition::Down && !self.was_intermittent
    }
}

pub(super) fn all(incidents: &[Incident], sample: &Sample) -> Pages {
    let mut all = Pages::new();
    for (service, since) in sample.starting.values() {
        let earliest = all.entry(service.clone()).or_default().starting_since.get_or_insert(*since);
        *earliest = (*earliest).min(*since);
    }
    for (service, check) in &sample.undecided {
        all.entry(service.clone()).or_default().undecided_check = Some(check.clone());
    }
    for incident in incidents {
        let mut roots = HashMap::new();
        for (name, member) in &incident.services {
            // A service that has left one incident for another has a part in both.
            let (known, tracker) = (all.entry(name.clone()).or_default(), &member.tracker);
            let failing = sample.failing.get(name);
            let root = standing::root_of(incident, sample, name, &mut roots);
            // A page that was merged into that of a dependency ends with it, unless its service is still down.
            let closed = (root.and_then(|it| incident.closed_outage_of(it)))
                .filter(|_| !sample.counts_of(name).with_errors(0).pages());
            let page = if closed.is_some() && tracker.page().is_firing() {
                Page::Quiet
            } else {
                tracker.page()
            };
            if page > known.page {
                let targets = |id: &ArcStr| Some(failing?.checks.get(id)?.counts);
                (known.page, known.firing) = (page, member.firing.clone().unwrap_or_default());
                let checks = known.firing.checks.iter();
                known.targets =
                    checks.map(|id| (id.clone(), targets(id).unwrap_or_default())).collect();
            }
            if member.ended.is_none() || failing.is_none() {
                known.is_covered = root.is_some_and(|it| !incident.only_warns(sample, it));
            }
            known.is_in_maintenance =
                sample.counts_of(name).verdict().condition == Condition::Maintenance;
            known.recovered = known.recovered.max(tracker.recovered()).max(closed);
            known.is_recovery_in_doubt |= tracker.is_recovery_in_doubt();
            known.has_suspected_errors = sample.suspected.get(name).is_some_and(|it| it.is_recent);
            let is_crash_loop = tracker.is_crash_loop() && member.dependency.is_none();
            if page.is_firing() && (member.errors.is_some() || is_crash_loop) {
                let facts: Vec<_> = member.facts(name).map(|it| in_words(it.brief())).collect();
                known.intermittent = Some(FailingService {
                    incident: incident.id.clone(),
                    since: member.since,
                    brief: facts.join(". "),
                    ..FailingService::default()
                });
            }
        }
    }
    all
}
