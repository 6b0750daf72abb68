//! Applies a sample to the pages of an incident's services.
//!
//! That takes two steps, since `bursts` may merge incidents in between. [`Incident::step_pages`] gives each member's
//! [`Tracker`](crate::page::Tracker) its [`Inputs`], which opens, holds or closes its page. [`Incident::describe_pages`]
//! then gives each open page its [`Firing`]: the group with which it rings, and the checks that it names.

use std::mem;

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    awaited::Outlook,
    bursts::Ring,
    firing::{Agreement, Firing},
    record::{Incident, Member, Remark, Topic},
    roots::Roots,
    sample::{Failing, Sample},
};
use crate::{
    page::{
        ErrorSpan, Inputs, Page,
        timing::{INTERVAL, RELAPSE},
    },
    service::Condition,
};

/// A sample, with what else holds at its moment.
#[derive(Debug)]
pub(super) struct Tick<'a> {
    pub(super) sample: &'a Sample,
    pub(super) outlook: Outlook<'a>,
    pub(super) now: Millis,
    /// Whether the daemon has only just started, so that not every check has been probed.
    pub(super) is_warming_up: bool,
}

/// A member of an incident, with the end of the chain of dependencies that it follows.
struct Rooted {
    name: ArcStr,
    root: Option<ArcStr>,
}

impl Incident {
    /// Call it once the incident has its services and its common cause. It `is_lone` if there is no other recent incident.
    /// Returns the ring that it would cause, before `bursts` has had its say.
    pub(super) fn step_pages(&mut self, tick: &Tick<'_>, is_lone: bool) -> Option<Ring> {
        let awaits_extent = self.is_settling(tick);
        // A page that is alone, in the only recent incident, gets no group at any daemon. So it need not wait for the one that leads.
        let may_be_grouped = !is_lone || self.has_company(tick.now);
        let mut has_rung_before = false;
        let mut has_new_root = false;
        let mut remarks = Vec::new();
        for Rooted { name, root } in &self.roots_first(tick.sample) {
            let awaits_dependency =
                root.as_ref().is_some_and(|root| self.has_yet_to_page(root, tick.sample));
            let is_uncovered = !self.is_covered_by(root.as_ref(), tick.sample);
            let Some(member) = self.services.get_mut(name) else { continue };
            member.follow_closing(name, tick);
            let was_firing = member.tracker.page().is_firing();
            if let Some(inputs) = member.inputs(name, tick) {
                let awaits_agreement = tick.sample.agreement.is_pending(name)
                    && (may_be_grouped || (is_uncovered && may_get_company(name, tick.sample)));
                remarks.extend(member.remarks(name, tick));
                member.step(
                    name,
                    &Inputs { awaits_dependency, awaits_extent, awaits_agreement, ..inputs },
                    tick,
                );
            }
            has_rung_before |= was_firing;
            let has_opened = !was_firing && member.is_firing();
            has_new_root |= root.is_none() && has_opened;
            if has_opened && is_uncovered {
                remarks.push(Remark::about(name, Topic::Paged, "", tick.now));
            }
        }
        for remark in remarks {
            self.add_remark(remark);
        }
        if has_rung_before {
            // A further page is silent while it can join the group of an earlier one.
            (has_new_root && self.recent_group(tick.now).is_none()).then_some(Ring::Further)
        } else {
            self.is_firing().then_some(Ring::First)
        }
    }

    /// Call it after [`Self::step_pages`]. New pages get the group of a `burst`, if the incident is in one.
    pub(super) fn describe_pages(&mut self, tick: &Tick<'_>, burst: Option<&ArcStr>) {
        let Tick { sample, now, .. } = *tick;
        let is_shared = burst.is_some() || self.has_company(now);
        let group = burst.cloned().unwrap_or_else(|| self.group(now));
        for Rooted { name, root } in &self.roots_first(sample) {
            let is_uncovered = !self.is_covered_by(root.as_ref(), sample);
            let (Some(member), Some(failing)) =
                (self.paging_member(name), sample.failing.get(name))
            else {
                continue;
            };
            let is_down = sample.health_of(name).is_down();
            let pages_since = member.tracker.verdict_began().unwrap_or(now);
            let firing = member.firing.get_or_insert_with(|| {
                let needs_group = is_shared || (is_uncovered && may_get_company(name, sample));
                // A daemon that cannot hear the others learns only later that their instances were down too. This is set in
                // advance, so that it is not told as news then.
                let was_down = !is_down && matches!(sample.agreement, Agreement::Impossible);
                let group = sample.agreement.group(name, needs_group.then(|| group.clone()));
                let began = Some(outage_began(failing, pages_since));
                Firing { since: now, began, group, was_down, ..Firing::default() }
            });
            firing.name_checks(failing);
            if is_down && !mem::replace(&mut firing.was_down, true) {
                // The page of the root stands for it, so that one has to tell as well.
                for paging in root.iter().chain([name]) {
                    if let Some(firing) =
                        self.paging_member(paging).and_then(|member| member.firing.as_mut())
                    {
                        firing.note_down(name, now);
                    }
                }
            }
        }
    }

    /// Whether its first pages are to wait for what else fails. They wait together, so that one message names them all.
    fn is_settling(&self, tick: &Tick<'_>) -> bool {
        let Tick { sample, now, .. } = *tick;
        // Once one page opens, people are told anyway, and the others would only be left out of that message. If it has opened
        // at another daemon, a recovery during a longer wait would leave this one's pager silent while Alertmanager rings.
        let ends_wait = |(name, member): (&ArcStr, &Member)| {
            member.tracker.page().is_firing()
                || member.tracker.is_past_settling(now)
                || sample.agreement.is_open_elsewhere(name)
        };
        let may_change = |(name, member): (&ArcStr, &Member)| {
            tick.outlook.of(name, member).is_some_and(|prospect| prospect.is_extent_open())
                || member
                    .inputs(name, tick)
                    .is_some_and(|inputs| member.tracker.would_verify(&inputs, now))
        };
        self.services.keys().any(|name| sample.pages(name))
            && !self.services.iter().any(ends_wait)
            && self.services.iter().any(may_change)
    }

    /// The group for its pages that open now.
    pub(super) fn group(&self, now: Millis) -> ArcStr {
        match self.recent_group(now) {
            Some(group) => group.clone(),
            // An outage long after the last one is to ring again, which takes another group.
            None if self.firings().any(|firing| firing.group.is_some()) => {
                arcstr::format!("{}-{}", self.id, now / 1000)
            }
            None => self.id.as_str().into(),
        }
    }

    /// The group of its latest page that has one, unless that has opened long ago.
    fn recent_group(&self, now: Millis) -> Option<&ArcStr> {
        let recent = self.firings().filter(|firing| now < firing.since + RELAPSE);
        let (_, group) =
            recent.filter_map(|firing| Some((firing.since, firing.group.as_ref()?))).max()?;
        Some(group)
    }

    /// Whether a page that opens now has others to ring with.
    fn has_company(&self, now: Millis) -> bool {
        let independent = self.services.values().filter(|member| member.dependency.is_none());
        independent.count() > 1 || self.recent_group(now).is_some()
    }

    fn firings(&self) -> impl Iterator<Item = &Firing> {
        self.services.values().filter_map(|member| member.firing.as_ref())
    }

    /// The members, with those first that follow no dependency. So a page can open in the same sample as that of its root.
    fn roots_first(&self, sample: &Sample) -> Vec<Rooted> {
        let mut roots = Roots::new(self, sample);
        let names = self.services.keys();
        let mut all: Vec<_> = names
            .map(|name| Rooted { name: name.clone(), root: roots.of(name).cloned() })
            .collect();
        all.sort_by_key(|member| member.root.is_some());
        all
    }

    fn paging_member(&mut self, service: &str) -> Option<&mut Member> {
        self.services.get_mut(service).filter(|member| member.tracker.page() == Page::Open)
    }

    /// Whether the dependents of a service have to wait for its page.
    fn has_yet_to_page(&self, service: &str, sample: &Sample) -> bool {
        self.services.get(service).is_some_and(|member| match member.tracker.page() {
            Page::Held { .. } => true,
            // If it has recovered without a page, its dependents get the time to do so too. If it fails without paging,
            // it would hold them up for ever.
            Page::Quiet => !sample.is_failing(service),
            Page::Open | Page::Closing { .. } => false,
        })
    }
}

/// When the outage of a service began whose verdict has paged since then.
fn outage_began(failing: &Failing, pages_since: Millis) -> Millis {
    let tipped_at = failing.tipped_at().min(pages_since);
    // Errors take minutes to be found. Any that are older have only been a ticket.
    if failing.errors.is_some() { tipped_at.max(pages_since - RELAPSE) } else { tipped_at }
}

/// Whether other pages may yet join that of a service. It then needs a group from its start, since an alert cannot get
/// a label later.
fn may_get_company(service: &str, sample: &Sample) -> bool {
    // A dependency may turn out to be the cause.
    let may_follow = sample.has_dependencies(service);
    let rests_on = &sample.failing[service].rests_on;
    may_follow || rests_on.iter().any(|reliance| reliance.foundation.has_latecomers())
}

impl Member {
    /// What its tracker needs to know, as far as the service alone says it; `None` unless it fails.
    fn inputs(&self, name: &ArcStr, tick: &Tick<'_>) -> Option<Inputs> {
        let prospect = tick.outlook.of(name, self)?;
        let failing = prospect.failing();
        let has_further_failure = failing.count > self.failing;
        Some(Inputs {
            health: tick.sample.health_of(name),
            is_current: tick.sample.pages(name),
            tipped_at: has_further_failure.then(|| failing.latest.max(self.since)),
            oldest_evidence: failing.oldest_evidence,
            // A catalog does not show when a probe has failed, which is at most an interval before it shows a recovery.
            seen_failing: failing.last_seen(tick.now).unwrap_or(tick.now - INTERVAL),
            errors: failing
                .errors
                .as_ref()
                .map(|errors| ErrorSpan { since: errors.since, last_failed: errors.last_failed }),
            is_measured: failing.is_measured,
            delay: self.delay,
            is_muted: failing.is_muted(),
            is_unconfirmed: tick.is_warming_up && failing.is_unconfirmed(),
            awaits_cause: prospect.is_cause_open(),
            awaits_dependency: false,
            awaits_extent: false,
            awaits_agreement: false,
        })
    }

    /// What a sample in which its service fails adds to the journal. Call it before [`Self::step`].
    fn remarks(&mut self, name: &ArcStr, tick: &Tick<'_>) -> Vec<Remark> {
        let failing = &tick.sample.failing[name];
        let changes = tick.sample.changes.get(name).map(Vec::as_slice).unwrap_or_default();
        let mut remarks = self.follow_changes(name, failing, changes);
        remarks.extend(self.new_finding(name, failing, tick.now));
        remarks
    }

    /// Applies a sample in which its service fails.
    fn step(&mut self, name: &ArcStr, inputs: &Inputs, tick: &Tick<'_>) {
        let failing = &tick.sample.failing[name];
        // These two compare the sample with the page as it was before.
        self.follow_labels(name, tick.sample);
        if inputs.is_current {
            self.follow_worsening(failing, inputs.health, tick.now);
        }
        self.tracker.step(inputs, tick.now);
        if let (Some(earlier), Page::Quiet) = (&mut self.earlier, self.tracker.page()) {
            earlier.paged_since = None;
        }
        self.update(name, failing, inputs.health);
    }

    /// A page keeps its labels, and so its receivers. The exception is that the receivers are configured anew, as when a
    /// team is renamed, since the old labels might then reach nobody.
    fn follow_labels(&mut self, name: &ArcStr, sample: &Sample) {
        let pages = self.tracker.page().is_firing() || self.earlier_page().is_some();
        if !pages || self.routing != sample.routing.key {
            self.labels = sample.labels.get(name).cloned().unwrap_or_default();
        }
        // The labels for new receivers may come a little later than these, so they are read until then.
        if !pages || !sample.routing.is_new {
            self.routing = sample.routing.key;
        }
    }

    /// Lets a failed probe prolong a page that is closing, and closes it when its time has come.
    fn follow_closing(&mut self, name: &ArcStr, tick: &Tick<'_>) {
        let Tick { sample, now, .. } = *tick;
        let health = sample.health_of(name);
        if let Some(at) = sample.last_failure_of(name) {
            self.tracker.note_failure(at, sample.suspected.contains_key(name));
        }
        // A service without instances may be about to get new ones. But a verdict is stated for as long as its service exists.
        let is_deleted =
            self.description.is_stated() && health.in_service() == 0 && !sample.is_incomplete;
        self.tracker
            .expire(is_deleted || health.verdict().condition == Condition::Maintenance, now);
        if !self.tracker.page().is_firing() {
            self.firing = None;
        }
    }
}
