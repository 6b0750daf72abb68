//! Words the evidence for the cause of an incident. Every statement is a fact that was observed.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashSet},
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::closed_set;

use super::{
    common_cause::CommonCause,
    record::{Description, Incident, Member},
    sample::{Failing, KEYS},
    stated::StatedCause,
    why::{Why, in_words},
};
use crate::{
    error_rate::Errors, page::Hold, quote::without_quotes, reason::with_reason, service::Health,
};

/// Most statements of a cause.
const MAX_EVIDENCE: usize = 10;

/// Most components of a service, and most dependents, that are named.
pub(super) const MAX_NAMED: usize = 3;

closed_set! {
    /// What a statement is about.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub Kind {
        /// What several failing services share, such as a host or a certificate.
        Place = "place",
        /// Many services that have failed together.
        Widespread = "widespread",
        Dependency = "dependency",
        /// A component that targets report as failing.
        Component = "component",
        /// What the failing instances of a service have and the passing ones lack.
        Attribute = "attribute",
        /// How many instances fail, and for what reason.
        Failure = "failure",
        /// What Kubernetes says of a workload or a node.
        Kubernetes = "kubernetes",
    }
}

/// One statement of a cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fact {
    pub kind: Kind,
    pub text: String,
}

impl Fact {
    /// The text without what a hub quotes of logs and Events.
    pub fn public(&self) -> String {
        if self.kind == Kind::Kubernetes { without_quotes(&self.text) } else { self.text.clone() }
    }

    /// The text up to what a target has written about a component, which may differ at every probe.
    pub(super) fn brief(&self) -> &str {
        if self.kind == Kind::Kubernetes {
            return &self.text;
        }
        self.text.split(" (").next().unwrap_or_default()
    }
}

impl Member {
    /// What it shares with other failing services, in words that name none of them.
    pub(super) fn place(&self) -> Option<Fact> {
        self.common_cause.as_ref().map(|it| Fact { kind: Kind::Place, text: it.0.to_string() })
    }

    /// The evidence about this service alone.
    pub(super) fn facts(&self, name: &str) -> impl Iterator<Item = Fact> + use<'_> {
        let outlasted = self.outlasted.as_ref().map(|dependency| Fact {
            kind: Kind::Dependency,
            text: format!("{name} still fails although {dependency} has recovered"),
        });
        outlasted.into_iter().chain(self.description.facts.iter().cloned())
    }

    /// Takes in how the service fails now. While it recovers, the description stays.
    pub(super) fn update(&mut self, service: &str, failing: &Failing, counts: Health) {
        self.failing = failing.count;
        let found = failing.errors.as_ref();
        // Not at every failure, since each change is saved.
        let outline = |it: &Errors| (it.percent, it.check.clone(), it.last_failed / 60_000);
        if found.map(outline) != self.errors.as_ref().map(outline) {
            self.errors = found.cloned();
        }
        if let Some(errors) = found.filter(|_| counts.errors().is_some()) {
            return self.describe_errors(errors, counts.in_service());
        }
        if let Some(cause) = &failing.stated_cause {
            return self.describe_stated(service, cause, failing, counts);
        }
        // Some of them may be back, and this would stay on record as its worst moment.
        if self.tracker.hold() == Some(Hold::Verifying) && self.description.failing > 0 {
            return;
        }
        self.peak = self.peak.max(failing.count);
        let old = &self.description;
        if failing.count < old.failing
            || (failing.count == old.failing && failing.is_undescribed)
            || (old.errors.is_some() && !counts.pages())
        {
            return;
        }
        let total = counts.in_service();
        let mut facts = components(service, failing);
        facts.extend(attributes(service, failing));
        let why = Why::of(failing);
        facts.push(failure(service, failing, total, why.as_ref()));
        let is_same = old.facts.iter().map(Fact::brief).eq(facts.iter().map(Fact::brief));
        // Earlier releases have stored no `why`.
        let is_same = is_same && old.why.is_some() == why.is_some();
        if !is_same || old.failing != failing.count || old.instances != failing.instances {
            let (instances, detail) = (failing.instances.clone(), failing.detail.clone());
            self.description = Description {
                failing: failing.count,
                total,
                instances,
                detail,
                why,
                facts,
                ..Description::default()
            };
        }
    }

    fn describe_stated(
        &mut self,
        service: &str,
        cause: &StatedCause,
        failing: &Failing,
        health: Health,
    ) {
        self.peak = self.peak.max(failing.count);
        let old = &self.description;
        // Of an outage, the worst moment stays on record. What is only degraded may be so for weeks, for changing reasons.
        if old.failing == 0
            || old.is_stated_ticket
            || (health.pages() && failing.count >= old.failing)
        {
            let is_node = failing.is_node();
            // The cause of a node names it already.
            let text =
                if is_node { cause.text.clone() } else { format!("{service}: {}", cause.text) };
            self.description = Description {
                failing: failing.count,
                total: health.in_service(),
                instances: failing.instances.clone(),
                why: Some(Why::of_verdict(&cause.text)),
                is_stated_ticket: !health.pages(),
                is_node,
                is_affected: failing.is_affected(),
                has_failed_fix: cause.has_failed_fix,
                hint: cause.hint.clone(),
                facts: vec![Fact { kind: Kind::Kubernetes, text }],
                ..Description::default()
            };
        }
    }

    fn describe_errors(&mut self, errors: &Errors, total: usize) {
        let Errors { service, percent, reason, detail, .. } = errors;
        if self.description.errors != Some(*percent) {
            let text = format!("about {percent} % of the requests to {service} fail with {reason}");
            self.peak = self.peak.max(errors.targets.min(total));
            self.description = Description {
                total,
                detail: detail.to_string(),
                why: Some(Why::of_errors(reason)),
                errors: Some(*percent),
                facts: vec![Fact { kind: Kind::Failure, text }],
                ..Description::default()
            };
        }
    }
}

fn components(service: &str, failing: &Failing) -> Vec<Fact> {
    let mut all: Vec<_> = failing.components.values().collect();
    all.sort_by_key(|(count, _)| Reverse(*count));
    let fact = |(count, report): &(usize, String)| {
        let (who, ending) = share(*count, failing.count, "failing instance");
        Fact { kind: Kind::Component, text: format!("{who} of {service} report{ending} {report}") }
    };
    all.into_iter().take(MAX_NAMED).map(fact).collect()
}

fn attributes(service: &str, failing: &Failing) -> Vec<Fact> {
    let Failing { count, common, others, .. } = failing;
    // One instance always differs in something. And until most others have been probed, it is only
    // known which failed first.
    if *count < 2 || others.confirmed * 2 <= others.count {
        return Vec::new();
    }
    let fact = |(index, key): (usize, &&str)| {
        let value = common[index].as_ref().filter(|_| !others.shares[index])?;
        let which = match &others.common[index] {
            Some(other) => format!("with {key}={other}"),
            None => "without it".to_owned(),
        };
        let (passing, verb) = (others.count, if others.count == 1 { "passes" } else { "pass" });
        let text = format!(
            "all {count} failing instances of {service} have {key}={value}; \
             the {passing} {which} {verb}"
        );
        Some(Fact { kind: Kind::Attribute, text })
    };
    KEYS.iter().enumerate().rev().filter_map(fact).collect()
}

fn failure(service: &str, failing: &Failing, total: usize, why: Option<&Why>) -> Fact {
    let (who, ending) = share(failing.count, total, "instance");
    let how = at_parts(failing) + &with_reason(failing.reason);
    let text = match (why, failing.instances.first()) {
        (Some(Why::Predicate(predicate)), _) if total == 1 => format!("{service} {predicate}"),
        (Some(Why::Predicate(predicate)), Some(instance)) => {
            format!("{who} of {service} fail{ending}; {instance} {predicate}")
        }
        _ if total == 1 && !failing.parts.is_empty() => format!("{service} fails{how}"),
        _ => format!("{who} of {service} fail{ending}{how}"),
    };
    Fact { kind: Kind::Failure, text }
}

/// Such as ` at wiki.example.org:22`, if only parts of an instance fail.
pub(super) fn at_parts(failing: &Failing) -> String {
    match &failing.parts[..] {
        [] => String::new(),
        parts => format!(" at {}", list(parts, MAX_NAMED)),
    }
}

/// The subject of a sentence about some of a number of things, and the ending of its verb.
fn share(count: usize, total: usize, noun: &str) -> (String, &'static str) {
    let subject = match total {
        1 => format!("the only {noun}"),
        _ if count == total => format!("all {total} {noun}s"),
        _ => format!("{count} of {total} {noun}s"),
    };
    (subject, if count == 1 { "s" } else { "" })
}

/// Such as `a, b and c`, or `a, b and 7 more`.
pub fn list(names: &[ArcStr], most: usize) -> String {
    match names {
        _ if names.len() > most => {
            format!("{} and {} more", names[..most].join(", "), names.len() - most)
        }
        [rest @ .., last] if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

impl Incident {
    /// The evidence, with what explains most first.
    pub fn cause(&self) -> Vec<Fact> {
        let (mut independent, dependent): (Vec<_>, Vec<_>) =
            self.services.iter().partition(|(_, member)| member.dependency.is_none());
        if self.is_widespread {
            independent.sort_by_key(|(_, it)| (!it.description.is_node, it.since));
        }
        independent.sort_by_key(|(_, it)| it.description.is_affected);
        let has_nodes = self.lost_nodes().len() > 1;
        let is_wide = has_nodes || (self.is_widespread && independent.len() > 1);
        let overall = self.place().or_else(|| is_wide.then(|| self.extent()));
        let overall = overall.or_else(|| {
            let (cause, _) = self.common_cause()?;
            Some(Fact { kind: Kind::Place, text: cause.to_string() })
        });
        // While it goes on, a service that has recovered explains only those that follow it.
        let followed: HashSet<_> =
            dependent.iter().filter_map(|(_, it)| it.dependency.as_ref()).collect();
        let is_over = self.last_end().is_some();
        let explaining = independent
            .iter()
            .filter(|(name, member)| is_over || member.ended.is_none() || followed.contains(name));
        // Of many lost nodes, each would only repeat that.
        let has_many = self.is_widespread && has_nodes;
        let explaining = explaining.filter(|(_, it)| !(has_many && it.description.is_node));
        let own = explaining.flat_map(|(name, member)| member.facts(name));
        let reported = dependent.iter().flat_map(|(_, member)| &member.description.facts);
        let reported = reported.filter(|fact| fact.kind == Kind::Component).cloned();
        let dependencies = self.dependencies().take(MAX_EVIDENCE / 2).map(|(_, fact)| fact);
        let all = overall.into_iter().chain(dependencies).chain(own).chain(reported);
        all.take(MAX_EVIDENCE).collect()
    }

    /// Those that still are, or all once it is over.
    pub(super) fn lost_nodes(&self) -> Vec<ArcStr> {
        let (all, is_over) = (self.services.iter(), self.last_end().is_some());
        let lost = all.filter(|(_, it)| it.description.is_node && (is_over || it.ended.is_none()));
        lost.map(|(name, _)| name.clone()).collect()
    }

    /// What is known of a burst, or of several lost nodes, as a whole.
    fn extent(&self) -> Fact {
        let count = self.services.len() + self.omitted;
        let nodes = self.lost_nodes();
        let text = match nodes.len() {
            ..2 => {
                let first = self.first_failure().map(|name| format!("{name} failed first"));
                let known: Vec<_> = self.known_cause().into_iter().chain(first).collect();
                format!("{count} services fail; {}", known.join("; "))
            }
            lost => format!("{lost} nodes are lost: {}", list(&nodes, MAX_NAMED)),
        };
        Fact { kind: Kind::Widespread, text }
    }

    /// The cause in one line: what explains most, how the instances fail, and which services follow. It has
    /// nothing of what targets have written about their components.
    pub fn brief(&self) -> String {
        let mut cause = self.cause();
        cause.retain(|it| it.kind != Kind::Dependency || it.text.contains(" although "));
        let first = cause.first();
        let failure = cause.iter().find(|it| matches!(it.kind, Kind::Failure | Kind::Kubernetes));
        let both = first.into_iter().chain(failure.filter(|it| Some(*it) != first));
        let followers = self.dependents().next().map(|(dependency, names)| {
            format!("{} {} on {dependency}", list(&names, MAX_NAMED), depend(&names))
        });
        both.map(|it| in_words(it.brief())).chain(followers).collect::<Vec<_>>().join(". ")
    }

    /// While a place recovers, a smaller one may still be lost. The widest cause stays.
    pub(super) fn note_common_cause(&mut self, found: &CommonCause) {
        for (name, summary) in &found.summaries {
            if let Some(member) = self.services.get_mut(name)
                && member.common_cause.as_ref().is_none_or(|it| it.1 < found.instances)
            {
                member.common_cause = Some((summary.clone(), found.instances));
            }
        }
    }

    /// The services that fail and follow no dependency, or all such once it is over.
    fn failing_roots(&self) -> impl Iterator<Item = (&ArcStr, &Member)> {
        let is_over = self.last_end().is_some();
        self.services
            .iter()
            .filter(move |(_, it)| it.dependency.is_none() && (is_over || it.ended.is_none()))
    }

    /// A hub may judge a workload sooner than the one that has taken it down.
    pub fn first_failure(&self) -> Option<&ArcStr> {
        self.failing_roots()
            .min_by_key(|(_, it)| (it.description.is_affected, it.since))
            .map(|it| it.0)
    }

    /// The cause that most of these share, and how many do. It does not explain the only one that has not recovered.
    pub fn common_cause(&self) -> Option<(&ArcStr, usize)> {
        let mut counts = BTreeMap::<&ArcStr, usize>::new();
        for (cause, _) in self.failing_roots().filter_map(|(_, it)| it.common_cause.as_ref()) {
            *counts.entry(cause).or_default() += 1;
        }
        let (cause, count) = counts.into_iter().max_by_key(|it| it.1)?;
        let ever = self.services.values().filter_map(|it| it.common_cause.as_ref());
        (count > 1 || ever.filter(|it| it.0 == *cause).count() == 1).then_some((cause, count))
    }

    /// What explains the largest part of a burst: a common cause, or a dependency.
    pub fn known_cause(&self) -> Option<String> {
        let place = self
            .common_cause()
            .map(|(cause, count)| (count, format!("{cause}, which affects {count}")));
        let dependency = self.dependents().max_by_key(|it| it.1.len()).map(|(name, dependents)| {
            let count = dependents.len();
            (count + 1, format!("{name} {}, which affects {count} more", self.fault_of(name)))
        });
        place.max(dependency).map(|it| it.1)
    }

    pub(super) fn place(&self) -> Option<Fact> {
        self.place.as_ref().map(|place| Fact { kind: Kind::Place, text: place.text.clone() })
    }

    /// The services that others have followed, each with those others. The first of a chain comes first.
    fn dependents(&self) -> impl Iterator<Item = (&ArcStr, Vec<ArcStr>)> {
        let mut dependents = BTreeMap::<(bool, &ArcStr), Vec<ArcStr>>::new();
        for (name, member) in &self.services {
            let Some(dependency) = &member.dependency else { continue };
            let follows = self.services.get(dependency).is_some_and(|it| it.dependency.is_some());
            dependents.entry((follows, dependency)).or_default().push(name.clone());
        }
        dependents.into_iter().map(|((_, dependency), names)| (dependency, names))
    }

    /// One statement for each service that others have followed.
    pub(super) fn dependencies(&self) -> impl Iterator<Item = (&ArcStr, Fact)> {
        self.dependents().map(|(dependency, names)| {
            let (fault, verb) = (self.fault_of(dependency), depend(&names));
            let text = format!("{dependency} {fault}; {} {verb} on it", list(&names, MAX_NAMED));
            (dependency, Fact { kind: Kind::Dependency, text })
        })
    }

    /// The statement of what a service follows, if it does.
    pub(super) fn dependency_of(&self, service: &str) -> Option<Fact> {
        let dependency = self.services.get(service)?.dependency.as_ref()?;
        let has_recovered = self.services.get(dependency).is_some_and(|it| it.ended.is_some());
        let fault = if has_recovered { "has just recovered" } else { self.fault_of(dependency) };
        let text = format!("{service} depends on {dependency}, which {fault}");
        Some(Fact { kind: Kind::Dependency, text })
    }

    fn fault_of(&self, service: &str) -> &'static str {
        let has_errors =
            self.services.get(service).is_some_and(|it| it.description.errors.is_some());
        if has_errors { "fails intermittently" } else { "went down" }
    }
}

const fn depend(names: &[ArcStr]) -> &'static str {
    if names.len() == 1 { "depends" } else { "depend" }
}
