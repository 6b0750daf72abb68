//! Decides which of the failing services belong together.
//!
//! 1. A service *follows* at most one of its declared dependencies, the one that explains its failure. `following`
//!    chooses it.
//! 2. The services whose chains of such dependencies end at the same *root* are one [`Group`].
//! 3. The groups whose roots have a [`CommonCause`] are made one.
//!
//! Groups are made anew from each sample. `history::assignment` then finds the incident that each continues.

use std::collections::{BTreeMap, HashMap};

use arcstr::ArcStr;

mod following;

use rollcall_model::Millis;

use super::{
    common_cause::{self, Candidate, Candidates, CommonCause},
    membership::Memberships,
    outages::{Outage, Outages},
    record::Member,
    sample::Sample,
};

/// Failing services that belong in one incident.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// The services at the ends of the chains of dependencies. There are several only with a common cause. A root that
    /// has just recovered is not among `services`.
    pub(super) roots: Vec<ArcStr>,
    pub(super) services: Vec<GroupedService>,
    /// What the roots share, if that has been found to explain their failures.
    pub(super) common_cause: Option<CommonCause>,
}

/// A failing service in its group.
#[derive(Debug)]
pub(super) struct GroupedService {
    pub(super) name: ArcStr,
    /// The dependency that it follows; `None` for a root.
    pub(super) dependency: Option<ArcStr>,
}

/// What groups are made from: the present sample, and what is remembered of those before.
#[derive(Debug)]
pub(super) struct Situation<'a> {
    pub(super) sample: &'a Sample,
    pub(super) outages: &'a Outages,
    pub(super) memberships: &'a Memberships<'a>,
    pub(super) now: Millis,
}

impl<'a> Situation<'a> {
    /// The groups, of which exactly one has each failing service.
    pub(super) fn groups(&self) -> Vec<Group> {
        let failing = &self.sample.failing;
        let follows: HashMap<_, _> =
            failing.keys().filter_map(|name| Some((name, self.dependency_of(name)?))).collect();

        let mut known_roots = HashMap::new();
        let mut by_root = BTreeMap::<&ArcStr, Group>::new();
        let mut candidates = Candidates::new();
        for name in failing.keys() {
            let root = root_of(name, &follows, &mut known_roots);
            let out_since = self.outages.get(name).and_then(Outage::unbroken_since);
            candidates.insert(name, Candidate { since: self.failing_since(name), out_since, root });
            let group = by_root
                .entry(root)
                .or_insert_with(|| Group { roots: vec![root.clone()], ..Group::default() });
            let dependency = follows.get(name).copied().cloned();
            group.services.push(GroupedService { name: name.clone(), dependency });
        }

        let mut groups = Vec::new();
        for cause in common_cause::find(self.sample, &candidates) {
            let parts = cause.services.iter().filter_map(|root| by_root.remove(root));
            let services = parts.flat_map(|part| part.services).collect();
            let roots = cause.services.iter().cloned().collect();
            groups.push(Group { roots, services, common_cause: Some(cause) });
        }
        groups.extend(by_root.into_values());
        groups
    }

    /// The latest part of a service in an incident, which may have ended.
    fn member(&self, service: &ArcStr) -> Option<&'a Member> {
        self.memberships.get(service).map(|membership| membership.member)
    }

    /// The part of a service in the incident in which it has been failing so far.
    fn ongoing_member(&self, service: &ArcStr) -> Option<&'a Member> {
        self.member(service).filter(|member| member.ended.is_none())
    }

    /// Since when a failing service has failed without a pause.
    fn failing_since(&self, service: &ArcStr) -> Millis {
        match self.ongoing_member(service) {
            Some(member) => member.since,
            None => self.sample.failing[service].first.since,
        }
    }
}

/// The end of the chain of dependencies that a service `follows`, which has no cycle. `known` keeps long chains cheap.
fn root_of<'a>(
    service: &'a ArcStr,
    follows: &HashMap<&'a ArcStr, &'a ArcStr>,
    known: &mut HashMap<&'a ArcStr, &'a ArcStr>,
) -> &'a ArcStr {
    let mut root = service;
    let mut path = Vec::new();
    while let Some(&next) = known.get(root).or_else(|| follows.get(root)) {
        path.push(root);
        root = next;
    }
    known.extend(path.into_iter().map(|name| (name, root)));
    root
}
