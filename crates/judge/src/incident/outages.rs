//! When each service was out, and which of its dependents did without it. A service is out while its verdict pages, be
//! that for dead instances or for errors.
//!
//! `grouping` blames the failure of a dependent on an [`Outage`] of its dependency. But a dependency that stays down,
//! such as a dead cache, must not hide every later failure of its dependents. So a dependent that has served for
//! [`TOGETHER`] while the dependency was out is noted as unaffected by that outage, until the outage gets much worse.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{membership::Memberships, record::Member, sample::Sample};
use crate::{
    error_rate::NOTABLE,
    page::timing::{GRACE, MAX_GRACE, RELAPSE, TOGETHER, together_at},
    service::Health,
};

/// The outages of the services that are out, or have been within the grace of their dependents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Outages {
    by_service: BTreeMap<ArcStr, Outage>,
}

/// A time in which a service was out. Relapses continue it, so a crash loop is one outage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outage {
    /// When the service first went out.
    pub(super) since: Millis,
    /// When it last recovered; `None` while it is out.
    pub(super) until: Option<Millis>,
    /// The least percentage of its probes that have passed. Earlier releases knew only outages with none.
    #[serde(default)]
    least_passing: u8,
    /// When that last fell notably. What dependents did before says nothing about the time since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    worsened: Option<Millis>,
    /// When a dependent that follows it last had only mild errors, since its recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    doubted: Option<Millis>,
    /// The latest relapse.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    relapse: Option<Relapse>,
    /// The dependents that have done without the service, so that this outage does not explain their failures. The
    /// exception is one that follows it already, and does not page.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) unaffected: BTreeSet<ArcStr>,
    /// When each dependent that has failed since its beginning last recovered. A dependent's own outage may be
    /// forgotten before this one is, and it would then seem to have served throughout.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    recoveries: BTreeMap<ArcStr, Millis>,
}

/// A stretch of an outage that has begun after a recovery. Of the stretches before it, only their sum is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Relapse {
    since: Millis,
    /// For how long the service had been down by then, in all.
    down_before: Millis,
}

/// A time in which a dependent is known to have served.
#[derive(Debug, Clone, Copy)]
struct Served<'a> {
    dependent: &'a ArcStr,
    /// Its own last recovery, or the earliest possible time if it has had no recent failure.
    since: Millis,
    /// Its last success that shows it to be well.
    until: Millis,
}

impl Outages {
    pub(super) fn get(&self, service: &str) -> Option<&Outage> {
        self.by_service.get(service)
    }

    /// Moves the ends that lie in the future to `now`.
    pub(super) fn rewind(&mut self, now: Millis) {
        for outage in self.by_service.values_mut() {
            outage.until = outage.until.map(|until| until.min(now));
        }
    }

    /// Applies a sample. Call it before the sample's failures are put into incidents.
    pub(super) fn follow(
        &mut self,
        sample: &Sample,
        memberships: &Memberships<'_>,
        now: Millis,
        is_warming_up: bool,
    ) {
        self.end_recovered(sample, now, is_warming_up);
        // Just after a start, dependents have not had the time to be probed, so their grace goes on.
        if !is_warming_up {
            // A page that probes keep from closing shows that the service is still not well.
            let has_page = |name: &ArcStr| {
                memberships.get(name).is_some_and(|known| known.member.tracker.page().is_firing())
            };
            let in_doubt = followed_by_mild_errors(sample, memberships);
            self.by_service.retain(|name, outage| {
                let Some(until) = outage.until else { return true };
                if in_doubt.contains(name) {
                    outage.doubted = Some(now);
                }
                // If those errors rise, the service has probably relapsed, and its own probes need the time to show that.
                let is_doubted = outage.doubted.is_some_and(|at| now < at + GRACE);
                let grace = if is_doubted { RELAPSE } else { MAX_GRACE };
                now < until + grace || has_page(name)
            });
        }

        // This comes before `begin`, since a dependent that goes down in this very sample has served until now.
        let mut all_served = Vec::new();
        for dependent in sample.declared.keys() {
            // Just after a start, a dependent may pass because its dependency has recovered unseen.
            if is_warming_up && !sample.is_failing(dependent) {
                continue;
            }
            let member = memberships.get(dependent).map(|membership| membership.member);
            if let Some(served) = self.served(sample, dependent, member) {
                all_served.push(served);
            }
        }
        self.begin(sample, memberships, now);
        for served in all_served {
            self.note_unaffected(sample, served);
        }

        // Only a sample that has all services shows that a dependent is gone.
        if !is_warming_up && !sample.is_incomplete {
            for outage in self.by_service.values_mut() {
                outage.unaffected.retain(|name| sample.services.contains_key(name));
                outage.recoveries.retain(|name, _| sample.services.contains_key(name));
            }
        }
    }

    /// Ends the outages of the services that have been removed, or that serve again and no longer page.
    fn end_recovered(&mut self, sample: &Sample, now: Millis, is_warming_up: bool) {
        for (name, outage) in &mut self.by_service {
            let health = sample.health_of(name);
            let serves = health.serving() > 0 && !health.pages();
            if serves || sample.end_of(name, is_warming_up).is_some() {
                outage.until.get_or_insert(now);
            }
        }
    }

    /// Begins an outage, or a relapse of its recent one, for each service that has gone out.
    fn begin(&mut self, sample: &Sample, memberships: &Memberships<'_>, now: Millis) {
        let ongoing = |name: &ArcStr| {
            let member = memberships.get(name).map(|membership| membership.member);
            member.filter(|member| member.ended.is_none())
        };
        for (name, failing) in &sample.failing {
            let health = sample.health_of(name);
            if !health.pages() {
                continue;
            }
            // Errors that have been a ticket so far are older than the outage.
            let had_errors = ongoing(name).is_some_and(|member| member.errors.is_some());
            let since = if had_errors { now } else { failing.tipped_at() };
            let passing = passing_percent(health);
            let new = Outage { since, least_passing: passing, ..Outage::default() };
            let outage = self.by_service.entry(name.clone()).or_insert(new);
            if let Some(recovered) = outage.until.take() {
                let down_before = outage.down_between(outage.since, recovered);
                outage.relapse = Some(Relapse { since: since.max(recovered), down_before });
            }
            let has_become_total = passing == 0 && outage.least_passing > 0;
            if has_become_total || passing + NOTABLE <= outage.least_passing {
                // It takes a minute or more to know that a service with errors has died.
                let worsened = if has_become_total && had_errors { failing.latest } else { now };
                let has_long_failed = |member: &Member| member.since + TOGETHER < worsened;
                outage.least_passing = passing;
                outage.worsened = Some(now);
                outage.unaffected.retain(|name| ongoing(name).is_some_and(has_long_failed));
            }
        }
    }

    /// Notes a dependent as unaffected by each outage of its dependencies through which it has served for long enough.
    fn note_unaffected(&mut self, sample: &Sample, served: Served<'_>) {
        for dependency in &sample.declared[served.dependent] {
            let Some(outage) = self.by_service.get_mut(dependency) else { continue };
            if served.since > outage.since {
                outage.recoveries.insert(served.dependent.clone(), served.since);
            }
            let recovered = outage.recoveries.get(served.dependent).copied();
            let since = recovered.max(outage.worsened).unwrap_or(Millis::MIN);
            if outage.down_between(since, served.until) >= margin_of(sample, dependency) {
                outage.unaffected.insert(served.dependent.clone());
            }
        }
    }

    /// The latest time in which a dependent has served; `None` if none is known, or the dependent was down already.
    /// `member` is its latest part in an incident.
    fn served<'a>(
        &self,
        sample: &Sample,
        dependent: &'a ArcStr,
        member: Option<&Member>,
    ) -> Option<Served<'a>> {
        let last_passed = last_telling_pass(sample, dependent, member)?;
        // Between intermittent errors, a success shows nothing.
        let until = match errors_since(sample, dependent) {
            Some(errors_began) => last_passed.min(errors_began),
            None => last_passed,
        };
        let outage_ended = match self.get(dependent) {
            Some(own) => own.until?,
            None => Millis::MIN,
        };
        let failure_ended = member.and_then(|member| member.ended).unwrap_or(Millis::MIN);
        Some(Served { dependent, since: outage_ended.max(failure_ended), until })
    }
}

impl Outage {
    /// Since when the service has been out without a recovery; `None` if it is not out.
    pub(super) fn unbroken_since(&self) -> Option<Millis> {
        self.until.is_none().then(|| self.relapse.map_or(self.since, |relapse| relapse.since))
    }

    /// For how long the service was down between two moments, at least.
    fn down_between(&self, from: Millis, to: Millis) -> Millis {
        let latest = self.relapse.unwrap_or(Relapse { since: self.since, down_before: 0 });
        let overlap_begins = from.max(latest.since);
        let overlap_ends = to.min(self.until.unwrap_or(to));
        let overlap = overlap_ends.saturating_sub(overlap_begins).max(0);
        // The times of the earlier stretches are not kept, so they count only if all of them lie between the moments.
        let has_all_earlier = from <= self.since && to >= latest.since;
        if has_all_earlier { latest.down_before + overlap } else { overlap }
    }
}

/// How far the first failed probe of a service, or of one that it takes along, may be from the beginning of its outage.
pub(super) fn margin_of(sample: &Sample, service: &str) -> Millis {
    sample.health_of(service).errors().map_or(TOGETHER, together_at)
}

/// The dependencies that a service with mild errors follows. These may be left of the dependency's outage, and too rare
/// for its own probes to have shown them.
fn followed_by_mild_errors<'a>(
    sample: &Sample,
    memberships: &Memberships<'a>,
) -> BTreeSet<&'a ArcStr> {
    let is_mild = |name: &&ArcStr| sample.errors_of(name).is_some_and(|it| it.percent < NOTABLE);
    let followers = sample.failing.keys().filter(is_mild).filter_map(|name| memberships.get(name));
    followers.filter_map(|follower| follower.member.dependency.as_ref()).collect()
}

/// The percentage of a service's probes that pass, as far as its dependents can rely on that.
fn passing_percent(health: Health) -> u8 {
    match health {
        // The pods that still serve may only not have been probed yet, and nobody can ask for that.
        Health::Stated { .. } => 0,
        Health::Counted(counts) if counts.serving() == 0 && counts.errors().is_none() => 0,
        Health::Counted(_) => 100 - health.failing_percent(),
    }
}

/// The latest success of a dependent that may show it to do without its dependencies.
fn last_telling_pass(sample: &Sample, dependent: &str, member: Option<&Member>) -> Option<Millis> {
    let has_paged =
        member.is_some_and(|member| member.ended.is_none() && member.description.health().pages());
    if !has_paged && !sample.health_of(dependent).pages() {
        return sample.last_pass_of(dependent);
    }
    // While it pages, its passing instances are ignored: the others may have failed with a dependency all the same. If a
    // further instance fails, the last success of the failing ones shows for how long they did without that.
    let failing = sample.failing.get(dependent)?;
    let failed_before = member.map_or(0, |member| member.failing);
    if failing.count > failed_before { failing.last_passed } else { None }
}

/// Since when a dependent has errors, or is suspected of some that go on.
fn errors_since(sample: &Sample, dependent: &str) -> Option<Millis> {
    let suspected = sample.suspected.get(dependent).filter(|errors| errors.is_recent);
    sample.errors_of(dependent).or(suspected).map(|errors| errors.since)
}
