//! Words the cause of a whole incident, from what is on record of its members.
//!
//! The cause is worked out whenever it is asked for. So the part of an incident that one receiver or reader may see
//! gets a cause of its own, which names no other service.

use std::collections::{BTreeMap, HashSet};

use arcstr::ArcStr;

use super::{
    fact::{Fact, Kind},
    likeness::IS_SUSPECT,
    phrase::{MAX_NAMED, list},
    record::{Incident, Member},
    why::{Why, in_words},
};

/// Most statements of a cause.
const MAX_EVIDENCE: usize = 10;

/// A common cause of services in one incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SharedCause<'a> {
    /// The cause in a few words, such as `nothing answers at host 10.0.0.7`.
    pub summary: &'a ArcStr,
    /// How many services it explains, without their dependents.
    pub services: usize,
}

impl<'a> SharedCause<'a> {
    /// The service that is blamed although its own checks do not page, if that is the cause.
    pub fn suspect(&self) -> Option<&'a str> {
        self.summary.strip_suffix(IS_SUSPECT)
    }
}

/// The members that have followed one dependency.
struct Followers<'a> {
    dependency: &'a ArcStr,
    names: Vec<ArcStr>,
}

/// Words for what explains a part of a burst. The greater of two explains more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Explanation {
    services: usize,
    text: String,
}

impl Incident {
    /// The evidence, with what explains most first: a fact about the whole, the dependencies, how the roots fail, and
    /// the components that dependents report.
    pub fn cause(&self) -> Vec<Fact> {
        let (mut roots, dependents): (Vec<_>, Vec<_>) =
            self.services.iter().partition(|(_, member)| member.dependency.is_none());
        // A burst leads with its lost nodes, and then with what failed first.
        if self.is_widespread {
            roots.sort_by_key(|(_, member)| (!member.description.is_node, member.since));
        }
        // A service that has gone down with something else explains least. The sort keeps the order of the rest.
        roots.sort_by_key(|(_, member)| member.description.is_affected);

        let has_lost_nodes = self.lost_nodes().len() > 1;
        let is_wide = has_lost_nodes || (self.is_widespread && roots.len() > 1);
        let overall = self.overall_fact(is_wide);
        let dependencies = self.dependencies().take(MAX_EVIDENCE / 2).map(|(_, fact)| fact);

        let followed: HashSet<_> =
            dependents.iter().filter_map(|(_, member)| member.dependency.as_ref()).collect();
        let is_over = self.last_end().is_some();
        let has_many_lost_nodes = self.is_widespread && has_lost_nodes;
        let explaining = roots.iter().filter(|(name, member)| {
            // While the incident goes on, a service that has recovered explains only those that follow it.
            let is_relevant = is_over || member.ended.is_none() || followed.contains(name);
            // Of many lost nodes, each would only repeat the fact about the whole.
            let is_repetition = has_many_lost_nodes && member.description.is_node;
            is_relevant && !is_repetition
        });
        let of_roots = explaining.flat_map(|(name, member)| member.facts(name));

        let of_dependents = dependents.iter().flat_map(|(_, member)| &member.description.facts);
        let components = of_dependents.filter(|fact| fact.kind == Kind::Component).cloned();
        let facts = overall.into_iter().chain(dependencies).chain(of_roots).chain(components);
        facts.take(MAX_EVIDENCE).collect()
    }

    /// The cause in one line: what explains most, how the instances fail, and which services follow. Of what targets have
    /// written, it has only the words with which the failure began, so it does not change with every probe.
    pub fn brief(&self) -> String {
        let mut facts = self.cause();
        // The followers come at the end, so of the facts about dependencies only that of having outlasted one stays.
        facts.retain(|fact| fact.kind != Kind::Dependency || fact.text.contains(" although "));
        let first = facts.first();
        let failure =
            facts.iter().find(|fact| matches!(fact.kind, Kind::Failure | Kind::Kubernetes));
        let second = if failure == first { None } else { failure };
        let followers = self.followers().next().map(|Followers { dependency, names }| {
            format!("{} {} on {dependency}", list(&names, MAX_NAMED), depend(&names))
        });
        let sentences = first.into_iter().chain(second).map(|fact| self.spelled_out(fact));
        sentences.chain(followers).collect::<Vec<_>>().join(". ")
    }

    /// A fact in short. One about a failure gets the status code and the target's words in place of its bare reason.
    fn spelled_out(&self, fact: &Fact) -> String {
        let plain = in_words(fact.brief());
        let is_about = |member: &&Member| member.description.facts.contains(fact);
        let member = self.services.values().find(is_about).filter(|_| fact.kind == Kind::Failure);
        match (member.and_then(Member::first_reason), fact.brief().rsplit_once(" with ")) {
            // The fact has named the failing parts already.
            (Some(Why::Finding(words)), Some((failure, _))) if !failure.contains(" at ") => {
                format!("{failure} ({words})")
            }
            _ => plain,
        }
    }

    /// The root that failed first. One that is known to have gone down with something else comes last, since a hub may
    /// judge a workload sooner than the one that has taken it down.
    pub fn first_failure(&self) -> Option<&ArcStr> {
        let (name, _) = self
            .current_roots()
            .min_by_key(|(_, member)| (member.description.is_affected, member.since))?;
        Some(name)
    }

    /// The common cause that most of the roots share: of those that still fail, or of all once the incident is over.
    pub fn common_cause(&self) -> Option<SharedCause<'_>> {
        let mut sharing = BTreeMap::<&ArcStr, usize>::new();
        for (_, member) in self.current_roots() {
            if let Some(summary) = &member.common_cause {
                *sharing.entry(&summary.text).or_default() += 1;
            }
        }
        let (summary, services) = sharing.into_iter().max_by_key(|(_, services)| *services)?;
        // A cause does not explain the only one of its services that has not recovered. But a part of an incident may
        // have just one of them from the start.
        let on_record = self.services.values().filter_map(|member| member.common_cause.as_ref());
        let is_left_over =
            services == 1 && on_record.filter(|known| known.text == *summary).count() > 1;
        if is_left_over { None } else { Some(SharedCause { summary, services }) }
    }

    /// What explains the largest part of a burst: a common cause, or a dependency.
    pub fn known_cause(&self) -> Option<String> {
        let shared = self.common_cause().map(|SharedCause { summary, services }| Explanation {
            services,
            text: format!("{summary}, which affects {services}"),
        });
        let most_followed = self.followers().max_by_key(|followers| followers.names.len());
        let declared = most_followed.map(|Followers { dependency, names }| {
            let fault = self.fault_of(dependency);
            let count = names.len();
            let text = format!("{dependency} {fault}, which affects {count} more");
            Explanation { services: count + 1, text }
        });
        shared.max(declared).map(|explanation| explanation.text)
    }

    /// The nodes that are still lost, or all that have been once the incident is over.
    pub(super) fn lost_nodes(&self) -> Vec<ArcStr> {
        let nodes = self.current_members().filter(|(_, member)| member.description.is_node);
        nodes.map(|(name, _)| name.clone()).collect()
    }

    /// The fact about the place that explains the whole incident, if one does.
    pub(super) fn place(&self) -> Option<Fact> {
        self.place.as_ref().map(|place| Fact { kind: Kind::Place, text: place.text.clone() })
    }

    /// The services that others have followed, each with the fact that says so.
    pub(super) fn dependencies(&self) -> impl Iterator<Item = (&ArcStr, Fact)> {
        self.followers().map(|Followers { dependency, names }| {
            let fault = self.fault_of(dependency);
            let verb = depend(&names);
            let text = format!("{dependency} {fault}; {} {verb} on it", list(&names, MAX_NAMED));
            (dependency, Fact { kind: Kind::Dependency, text })
        })
    }

    /// The fact that says which dependency a service follows, if it follows one.
    pub(super) fn dependency_of(&self, service: &str) -> Option<Fact> {
        let dependency = self.services.get(service)?.dependency.as_ref()?;
        let has_recovered =
            self.services.get(dependency).is_some_and(|member| member.ended.is_some());
        let fault = if has_recovered { "has just recovered" } else { self.fault_of(dependency) };
        let text = format!("{service} depends on {dependency}, which {fault}");
        Some(Fact { kind: Kind::Dependency, text })
    }

    /// The fact about the incident as a whole. It `is_wide` if it is a burst, or has several lost nodes.
    fn overall_fact(&self, is_wide: bool) -> Option<Fact> {
        if let Some(place) = self.place() {
            return Some(place);
        }
        if is_wide {
            return Some(self.extent());
        }
        let shared = self.common_cause()?;
        Some(Fact { kind: Kind::Place, text: shared.summary.to_string() })
    }

    /// The fact about a burst, or about several lost nodes.
    fn extent(&self) -> Fact {
        let nodes = self.lost_nodes();
        let text = if nodes.len() > 1 {
            format!("{} nodes are lost: {}", nodes.len(), list(&nodes, MAX_NAMED))
        } else {
            let count = self.services.len() + self.omitted;
            let first = self.first_failure().map(|name| format!("{name} failed first"));
            let known: Vec<_> = self.known_cause().into_iter().chain(first).collect();
            format!("{count} services fail; {}", known.join("; "))
        };
        Fact { kind: Kind::Widespread, text }
    }

    /// The members that a cause is about: those that still fail, or all once the incident is over.
    fn current_members(&self) -> impl Iterator<Item = (&ArcStr, &Member)> {
        let is_over = self.last_end().is_some();
        self.services.iter().filter(move |(_, member)| is_over || member.ended.is_none())
    }

    /// The current members that follow no dependency.
    fn current_roots(&self) -> impl Iterator<Item = (&ArcStr, &Member)> {
        self.current_members().filter(|(_, member)| member.dependency.is_none())
    }

    /// The followers of each dependency, beginning with those of the roots.
    fn followers(&self) -> impl Iterator<Item = Followers<'_>> {
        let mut by_dependency = BTreeMap::<(bool, &ArcStr), Vec<ArcStr>>::new();
        for (name, member) in &self.services {
            let Some(dependency) = &member.dependency else { continue };
            let is_middle =
                self.services.get(dependency).is_some_and(|followed| followed.dependency.is_some());
            by_dependency.entry((is_middle, dependency)).or_default().push(name.clone());
        }
        by_dependency.into_iter().map(|((_, dependency), names)| Followers { dependency, names })
    }

    /// What has happened to a dependency, in words that follow its name.
    fn fault_of(&self, dependency: &str) -> &'static str {
        let has_errors =
            self.services.get(dependency).is_some_and(|member| member.description.errors.is_some());
        if has_errors { "fails intermittently" } else { "went down" }
    }
}

/// The verb for a list of dependents.
const fn depend(names: &[ArcStr]) -> &'static str {
    if names.len() == 1 { "depends" } else { "depend" }
}
