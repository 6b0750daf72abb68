//! Words how one service fails, and keeps that as the [`Description`] of its member.
//!
//! A description is that of the failure's worst moment, so a recovery does not rewrite it. It is also left alone for
//! slight changes, since each change is saved. Only errors are described as they are now, until they end. A service that
//! comes to fail in another way, as in a restart, gets the words of its *onset* back at its end. `cause` puts the
//! descriptions of an incident's members together.

use std::{cmp::Reverse, mem};

use super::{
    fact::{Fact, Kind},
    phrase::{MAX_NAMED, at_parts},
    record::{Description, Member},
    sample::{Failing, KEYS, ReportedComponent},
    stated::StatedCause,
    why::{Why, in_words, slowness},
};
use crate::{
    error_rate::{Errors, NOTABLE},
    page::{Hold, timing::TOGETHER},
    reason::with_reason,
    service::Health,
};

/// Most facts that a description gathers over its relapses.
const MAX_FACTS: usize = 10;

/// The subject of a sentence about some of a number of things.
struct Subject {
    /// Words such as `2 of 3 instances`.
    who: String,
    /// The ending of its verb, which is `s` in the singular.
    ending: &'static str,
}

impl Member {
    /// The fact about what it shares with other failing services, in words that name none of them.
    pub(super) fn place(&self) -> Option<Fact> {
        let summary = self.common_cause.as_ref()?;
        Some(Fact { kind: Kind::Place, text: summary.text.to_string() })
    }

    /// The evidence about this service alone.
    pub(super) fn facts(&self, name: &str) -> impl Iterator<Item = Fact> + use<'_> {
        // `Incident::brief` knows this fact by the word "although".
        let outlasted = self.outlasted.as_ref().map(|dependency| Fact {
            kind: Kind::Dependency,
            text: format!("{name} still fails although {dependency} has recovered"),
        });
        let onset = self.onset.as_ref().and_then(|onset| onset.why.as_ref()).map(|why| Fact {
            kind: Kind::Onset,
            text: format!("{name} failed in another way at first ({})", why.text()),
        });
        let change =
            self.change.as_ref().map(|line| Fact { kind: Kind::Change, text: line.to_string() });
        let own = self.description.facts.iter().cloned();
        outlasted.into_iter().chain(own).chain(onset).chain(change)
    }

    /// The reason with which its failure began.
    pub(super) fn first_reason(&self) -> Option<&Why> {
        self.onset.as_deref().unwrap_or(&self.description).why.as_ref()
    }

    /// The cause of its own failure in a few words, for a list of outages. A common cause is left out, since it may name
    /// a service that the reader may not see.
    pub fn cause_in_short(&self) -> String {
        let own = self.first_reason().map(Why::text);
        // Release 0.2.0 has stored no reasons.
        let fact = || self.description.facts.last().map(|fact| in_words(&fact.text));
        own.map(str::to_owned).or_else(fact).unwrap_or_default()
    }

    /// Replaces the description, and keeps the first one if the service now fails in another way.
    fn redescribe(&mut self, new: Description) {
        let old = mem::replace(&mut self.description, new);
        let first = self.onset.take().unwrap_or_else(|| Box::new(old));
        let gist = |description: &Description| description.why.as_ref().map(Why::gist);
        let is_other = gist(&first).is_some_and(|first| Some(first) != gist(&self.description));
        // A ticket may have gone on for weeks, and says nothing about the outage that follows it.
        let is_new_outage = self.description.health().pages() && !first.health().pages();
        self.onset = (is_other && !is_new_outage).then_some(first);
    }

    /// Takes in how the service fails now.
    pub(super) fn update(&mut self, service: &str, failing: &Failing, health: Health) {
        self.failing = failing.count;
        self.keep_errors(failing.errors.as_ref());
        if let Some(errors) = &failing.errors {
            self.describe_errors(errors, health);
        } else if let Some(cause) = &failing.stated_cause {
            self.describe_stated(service, cause, failing, health);
        } else {
            self.describe_instances(service, failing, health);
        }
        self.description.is_affected |= failing.is_affected();
    }

    /// Keeps the intermittent errors that are `found`. The time of their last failure is renewed only once a minute.
    fn keep_errors(&mut self, found: Option<&Errors>) {
        let outline =
            |errors: &Errors| (errors.percent, errors.check.clone(), errors.last_failed / 60_000);
        if found.map(outline) != self.errors.as_ref().map(outline) {
            self.errors = found.cloned();
        }
    }

    /// Describes a failure by what the probes of the critical instances have found.
    fn describe_instances(&mut self, service: &str, failing: &Failing, health: Health) {
        // Some of the instances may be back, as in a rolling restart, and this would stay as the worst moment.
        if self.tracker.hold() == Some(Hold::Verifying) && self.description.failing > 0 {
            return;
        }
        self.peak = self.peak.max(failing.count);
        let old = &self.description;
        let is_recovering = failing.count < old.failing;
        let says_less = failing.count == old.failing && failing.is_undescribed;
        // Errors have paged, which is worse than a few critical instances that do not.
        let is_milder_than_errors = old.errors.is_some() && !old.is_ticket && !health.pages();
        if is_recovering || says_less || is_milder_than_errors {
            return;
        }

        let total = health.in_service();
        let why = Why::of(failing);
        let mut facts = component_facts(service, failing);
        facts.extend(attribute_facts(service, failing));
        facts.push(failure_fact(service, failing, total, why.as_ref()));
        let is_unchanged = old.facts.iter().map(Fact::brief).eq(facts.iter().map(Fact::brief))
            // Earlier releases have stored no `why`.
            && old.why.is_some() == why.is_some()
            && old.failing == failing.count
            && old.instances == failing.instances;
        if is_unchanged {
            return;
        }
        self.redescribe(Description {
            failing: failing.count,
            total,
            instances: failing.instances.clone(),
            detail: failing.detail.clone(),
            why,
            is_slow: slowness(&failing.detail).is_some(),
            facts,
            ..Description::default()
        });
    }

    /// Describes a failure in the words of a stated verdict.
    fn describe_stated(
        &mut self,
        service: &str,
        cause: &StatedCause,
        failing: &Failing,
        health: Health,
    ) {
        self.peak = self.peak.max(failing.count);
        let old = &self.description;
        // Only an outage keeps its worst moment. What is merely degraded may be so for weeks, for changing reasons.
        let has_outage_on_record = old.failing > 0 && !old.is_ticket;
        let is_as_bad = health.pages() && failing.count >= old.failing;
        if has_outage_on_record && !is_as_bad {
            return;
        }
        let is_node = failing.is_node();
        // The cause of a node names it already.
        let text = if is_node { cause.text.clone() } else { format!("{service}: {}", cause.text) };
        self.description = Description {
            failing: failing.count,
            total: health.in_service(),
            instances: failing.instances.clone(),
            why: Some(Why::of_verdict(&cause.text)),
            is_ticket: !health.pages(),
            is_node,
            is_affected: failing.is_affected(),
            has_failed_fix: cause.has_failed_fix,
            hint: cause.hint.clone(),
            facts: vec![Fact { kind: Kind::Kubernetes, text }],
            ..Description::default()
        };
    }

    /// Describes errors, whenever their percentage changes.
    fn describe_errors(&mut self, errors: &Errors, health: Health) {
        let Errors { service, percent, reason, detail, .. } = errors;
        let old = &self.description;
        let is_unchanged = old.errors == Some(*percent) && old.is_ticket != health.pages();
        let is_milder_than_page = old.health().pages() && !health.pages();
        if is_unchanged || is_milder_than_page {
            return;
        }
        // Instances that were critical when the errors had just begun only show their bad luck.
        let is_real = old.errors.is_some() || errors.since - self.since > TOGETHER;
        if is_real && self.worst.as_ref().is_none_or(|worst| worst.percent() < old.percent()) {
            self.worst = Some(Box::new(old.clone()));
        }
        let total = health.in_service();
        let text = match slowness(detail) {
            Some(time) => {
                format!("about {percent} % of the requests to {service} are slow ({time})")
            }
            None => format!("about {percent} % of the requests to {service} fail with {reason}"),
        };
        self.peak = self.peak.max(errors.targets.min(total));
        self.redescribe(Description {
            total,
            detail: detail.to_string(),
            why: Some(Why::of_errors(reason, detail)),
            is_slow: slowness(detail).is_some(),
            errors: Some(*percent),
            is_ticket: !health.pages(),
            facts: vec![Fact { kind: Kind::Failure, text }],
            ..Description::default()
        });
    }
}

impl Member {
    /// Takes the description of its worst time, if that was much worse than the last.
    pub(super) fn recall_worst(&mut self) {
        let notable = self.description.percent() + NOTABLE;
        let is_worse = |worst: &Description| {
            worst.percent() >= notable
                || (worst.health().pages() && !self.description.health().pages())
        };
        if let Some(worst) = self.worst.take().filter(|worst| is_worse(worst)) {
            self.description = *worst;
        }
    }

    /// Takes the words of its onset, and keeps the numbers of its worst time.
    pub(super) fn recall_onset(&mut self) {
        let Some(onset) = self.onset.take() else { return };
        let worst = &mut self.description;
        let is_as_wide = (onset.failing, onset.errors) == (worst.failing, worst.errors);
        let later = mem::replace(&mut worst.facts, onset.facts);
        if !is_as_wide {
            let is_new = |fact: &Fact| fact.kind != Kind::Component && !worst.facts.contains(fact);
            let extent: Vec<_> = later.into_iter().filter(is_new).collect();
            worst.facts.extend(extent);
            worst.facts.truncate(MAX_FACTS);
        }
        worst.why = onset.why;
        worst.detail = onset.detail;
        worst.is_slow &= onset.is_slow;
    }
}

impl Description {
    fn percent(&self) -> u8 {
        self.health().failing_percent()
    }
}

impl Subject {
    fn new(count: usize, total: usize, noun: &str) -> Self {
        let who = match total {
            1 => format!("the only {noun}"),
            _ if count == total => format!("all {total} {noun}s"),
            _ => format!("{count} of {total} {noun}s"),
        };
        Self { who, ending: if count == 1 { "s" } else { "" } }
    }
}

/// A fact for each of the components that most instances report as failing.
fn component_facts(service: &str, failing: &Failing) -> Vec<Fact> {
    let mut components: Vec<_> = failing.components.values().collect();
    components.sort_by_key(|component| Reverse(component.instances));
    let fact = |ReportedComponent { instances, report }: &ReportedComponent| {
        let Subject { who, ending } = Subject::new(*instances, failing.count, "failing instance");
        Fact { kind: Kind::Component, text: format!("{who} of {service} report{ending} {report}") }
    };
    components.into_iter().take(MAX_NAMED).map(fact).collect()
}

/// A fact for each attribute that all failing instances have and no passing one has, beginning with the version.
fn attribute_facts(service: &str, failing: &Failing) -> Vec<Fact> {
    let Failing { count, common, others, .. } = failing;
    // One instance always differs in something. And until most others have been probed, it is only
    // known which failed first.
    if *count < 2 || others.confirmed * 2 <= others.count {
        return Vec::new();
    }
    let passing = others.count;
    let verb = if passing == 1 { "passes" } else { "pass" };
    let mut facts = Vec::new();
    for (index, key) in KEYS.iter().enumerate().rev() {
        let Some(value) = &common[index] else { continue };
        if others.shares[index] {
            continue;
        }
        let which = match &others.common[index] {
            Some(other) => format!("with {key}={other}"),
            None => "without it".to_owned(),
        };
        let text = format!(
            "all {count} failing instances of {service} have {key}={value}; \
             the {passing} {which} {verb}"
        );
        facts.push(Fact { kind: Kind::Attribute, text });
    }
    facts
}

/// The fact that says how many of `total` instances fail, and how.
fn failure_fact(service: &str, failing: &Failing, total: usize, why: Option<&Why>) -> Fact {
    let Subject { who, ending } = Subject::new(failing.count, total, "instance");
    let how = at_parts(&failing.parts) + &with_reason(failing.reason);
    let is = if failing.count == 1 { "is" } else { "are" };
    let text = match (why, failing.instances.first()) {
        (Some(Why::Finding(time)), _) if slowness(&failing.detail).is_some() => {
            format!("{who} of {service} {is} slow ({time})")
        }
        (Some(Why::Predicate(predicate)), _) if total == 1 => format!("{service} {predicate}"),
        // The predicate is made from the detail of the first instance, and may not hold for the others.
        (Some(Why::Predicate(predicate)), Some(instance)) => {
            format!("{who} of {service} fail{ending}; {instance} {predicate}")
        }
        _ if total == 1 && !failing.parts.is_empty() => format!("{service} fails{how}"),
        _ => format!("{who} of {service} fail{ending}{how}"),
    };
    Fact { kind: Kind::Failure, text }
}
