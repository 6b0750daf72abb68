//! Decides which of the failing services belong together.

use std::collections::{BTreeMap, HashMap, HashSet};

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{
    common_cause::{self, Candidate, Candidates, CommonCause},
    outages::Outages,
    record::{Incident, Member},
    sample::Sample,
};
use crate::page::timing::{ERRORS_TOGETHER, GRACE, TOGETHER};

/// The latest part of each service in an incident that is not closed, with the index of that.
pub(super) type Memberships<'a> = HashMap<&'a ArcStr, (usize, &'a Member)>;

/// Without the parts that had ended by `horizon`, unless intermittent errors still follow them.
pub(super) fn memberships(incidents: &[Incident], horizon: Millis) -> Memberships<'_> {
    let mut all = Memberships::new();
    for (index, incident) in incidents.iter().enumerate() {
        let erring = incident.services.values().filter(|it| it.errors.is_some());
        let followed: HashSet<_> = erring.filter_map(|it| it.dependency.as_ref()).collect();
        for (name, member) in &incident.services {
            let end = |member: &Member| member.ended.unwrap_or(Millis::MAX);
            if (end(member) > horizon || followed.contains(name))
                && all.get(name).is_none_or(|(_, known)| end(known) <= end(member))
            {
                all.insert(name, (index, member));
            }
        }
    }
    all
}

/// Failing services that belong in one incident.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// The services that the others depend on. One that has just recovered is not among `services`.
    pub(super) roots: Vec<ArcStr>,
    /// Each with the dependency that it follows.
    pub(super) services: Vec<(ArcStr, Option<ArcStr>)>,
    pub(super) place: Option<CommonCause>,
}

/// What groups are made from.
#[derive(Debug)]
pub(super) struct Situation<'a> {
    pub(super) sample: &'a Sample,
    pub(super) outages: &'a Outages,
    pub(super) memberships: &'a Memberships<'a>,
    pub(super) now: Millis,
}

impl<'a> Situation<'a> {
    /// Every failing service is in exactly one.
    pub(super) fn groups(&self) -> Vec<Group> {
        let failing = || self.sample.failing.keys();
        let follows: HashMap<_, _> =
            failing().filter_map(|name| Some((name, self.dependency_of(name)?))).collect();
        let (mut roots, mut by_root) = (HashMap::new(), BTreeMap::<&ArcStr, Group>::new());
        let mut candidates = Candidates::new();
        for name in failing() {
            let root = root_of(name, &follows, &mut roots);
            candidates.insert(name, Candidate { since: self.since(name), root });
            let dependency = follows.get(name).copied().cloned();
            let new = || Group { roots: vec![root.clone()], ..Group::default() };
            by_root.entry(root).or_insert_with(new).services.push((name.clone(), dependency));
        }
        let mut groups = Vec::new();
        for place in common_cause::find(self.sample, &candidates) {
            let parts = place.services.iter().filter_map(|name| by_root.remove(name));
            let services = parts.flat_map(|part| part.services).collect();
            let roots = place.services.iter().cloned().collect();
            groups.push(Group { roots, services, place: Some(place) });
        }
        groups.extend(by_root.into_values());
        groups
    }

    fn ongoing(&self, service: &ArcStr) -> Option<&'a Member> {
        self.memberships.get(service).map(|(_, member)| *member).filter(|it| it.ended.is_none())
    }

    /// Since when a failing service has failed without a pause.
    fn since(&self, service: &ArcStr) -> Millis {
        self.ongoing(service).map_or(self.sample.failing[service].first.0, |member| member.since)
    }

    /// The dependency whose outage explains the failure of a service. There is only one, so that a
    /// common dependent does not join two unrelated outages.
    fn dependency_of(&self, service: &ArcStr) -> Option<&'a ArcStr> {
        let (ongoing, sample) = (self.ongoing(service), self.sample);
        let present = ongoing.and_then(|member| member.dependency.as_ref());
        self.down_dependency_of(service).or_else(|| {
            let passing_on =
                self.followable(service).filter(|it| self.passes_on_outage(it, service));
            let upstream =
                sample.suspected.contains_key(service).then(|| sample.upstream_of(service));
            let erring = upstream
                .into_iter()
                .flatten()
                .filter(|it| self.explains_errors(it, service, present));
            passing_on.chain(erring).min_by_key(|name| present != Some(name))
        })
    }

    /// Its declared dependencies, unless it has gone on failing after the outage of one.
    fn followable(&self, service: &ArcStr) -> impl Iterator<Item = &'a ArcStr> {
        let may_follow = self.ongoing(service).is_none_or(|it| it.outlasted.is_none());
        self.sample.declared.get(service).filter(|_| may_follow).into_iter().flatten()
    }

    /// The dependency that explains a failure by being down, or by having just been.
    fn down_dependency_of(&self, service: &ArcStr) -> Option<&'a ArcStr> {
        let ongoing = self.ongoing(service);
        let (since, last_failed) = (self.since(service), self.sample.failing[service].last_failed);
        let present = ongoing.and_then(|member| member.dependency.as_ref());
        let ranked = |name: &'a ArcStr| {
            // A few instances that have failed with a dependency are no news because the others pass.
            let stays = present == Some(name) && !self.sample.health_of(service).pages();
            let outage =
                self.outages.get(name).filter(|it| stays || !it.unaffected.contains(service))?;
            // In a brown-out, a probe that passes by luck is no recovery.
            let may_be_luck = present == Some(name)
                && (self.sample.suspected.contains_key(service)
                    || self.sample.health_of(name).pages());
            let is_in_grace = |until: Millis| {
                let until = until.max(self.sample.last_failure_of(name).unwrap_or(until));
                (may_be_luck || since.max(last_failed.unwrap_or(since)) < until + GRACE)
                    && self.memberships.contains_key(name)
            };
            let explains = since + TOGETHER >= outage.since && outage.until.is_none_or(is_in_grace);
            explains.then_some((outage.until.is_some(), present != Some(name), outage.since, name))
        };
        self.followable(service).filter_map(ranked).min().map(|(.., name)| name)
    }

    /// Whether a service has just failed together with a dependency that follows an outage without being down.
    /// An outage of a few seconds is over before all instances in the middle of a chain have been probed. In a
    /// brown-out, the middle is down only now and then, and what has followed it goes on doing so.
    fn passes_on_outage(&self, dependency: &ArcStr, service: &ArcStr) -> bool {
        let Some((_, member)) = self.memberships.get(dependency) else { return false };
        let (since, failing) = (self.since(service), &self.sample.failing[service]);
        let is_together = (since - member.since).abs() <= TOGETHER
            && member.ended.is_none_or(|ended| since < ended)
            && ((failing.count == 0 && member.ended.is_none()) || !failing.has_lasted(self.now));
        let followed = self.memberships.get(service).and_then(|(_, it)| it.dependency.as_ref());
        let is_brown_out = followed == Some(dependency)
            && member.ended.is_none()
            && self.sample.suspected.get(dependency).is_some_and(|it| it.is_recent);
        let follows = || {
            member.dependency.is_some()
                || (self.sample.is_failing(dependency)
                    && self.down_dependency_of(dependency).is_some())
        };
        (is_together || is_brown_out) && follows()
    }

    /// Whether a service fails intermittently since its dependency does, or has not yet been seen to stop
    /// after the recovery of the one that it follows at `present`.
    fn explains_errors(
        &self,
        dependency: &ArcStr,
        service: &ArcStr,
        present: Option<&ArcStr>,
    ) -> bool {
        let (sample, is_present) = (self.sample, present == Some(dependency));
        let failing = &sample.failing[service];
        let Some(own) = failing.errors.as_ref().or_else(|| sample.suspected.get(service)) else {
            return false;
        };
        // Errors make an instance critical now and then. An outage that lasts is news.
        if sample.health_of(service).with_errors(0).pages() && failing.has_lasted(self.now) {
            return false;
        }
        let suspected = sample.suspected.get(dependency).filter(|_| {
            sample.is_down(dependency)
                && sample.failing.get(dependency).is_some_and(|it| !it.has_lasted(self.now))
        });
        if let Some(errors) = sample.errors_of(dependency).or(suspected) {
            return is_present || (own.since - errors.since).abs() <= ERRORS_TOGETHER;
        }
        let ended = |(_, it): &(usize, &Member)| it.ended.or(it.tracker.verdict_ended());
        let member = self.memberships.get(dependency).filter(|_| is_present);
        member.is_some_and(|it| ended(it).is_none_or(|ended| own.last_failed < ended + GRACE))
    }
}

/// The end of a chain of dependencies, which has no cycle. `known` keeps long chains cheap.
fn root_of<'a>(
    service: &'a ArcStr,
    follows: &HashMap<&'a ArcStr, &'a ArcStr>,
    known: &mut HashMap<&'a ArcStr, &'a ArcStr>,
) -> &'a ArcStr {
    let (mut root, mut path) = (service, Vec::new());
    while let Some(&next) = known.get(root).or_else(|| follows.get(root)) {
        path.push(root);
        root = next;
    }
    known.extend(path.into_iter().map(|name| (name, root)));
    root
}
