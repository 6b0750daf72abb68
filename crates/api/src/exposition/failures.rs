//! The series that only failing targets and open incidents have: what is down, since when and why.
//!
//! Their number is limited, so that a large outage does not flood Prometheus when it is needed most.

use std::{cmp::Reverse, collections::HashMap, sync::Arc};

use arcstr::ArcStr;

use rollcall_judge::{
    alarm::Excuses,
    incident::{Incident, ServiceStates, list},
};
use rollcall_model::{Outcome, Status, clock::Timestamp};
use rollcall_monitor::{checks::Check, incidents::IncidentState};
use rollcall_runtime::metrics::{
    catalogue::{self, Family},
    text::{Writer, push_label},
};
use rollcall_sink::{links::Links, messages::Account};

use super::{pages::Trigger, target::Targets};

/// Most failing targets, and most open incidents, that have a series.
const MAX_TARGETS: usize = 1000;
const MAX_INCIDENTS: usize = 100;

/// Most services of an incident that are named. Fewer are if the list would not fit a table's column.
const MAX_NAMED: usize = 3;
const COLUMN: usize = 40;

/// Most characters of a cause.
const MAX_CAUSE: usize = 256;

/// Most services whose cause the rules get, and most characters of it.
const MAX_CAUSES: usize = 1000;
const MAX_RULES_CAUSE: usize = 500;

/// Most services with a series of one family. The rules withhold no alert of the rest, which is better than a loss.
pub(super) const MAX_SERVICES: usize = 10_000;

/// The labels of a series, and when its failure began.
pub(super) type Line = (String, Timestamp);

/// What fails at the moment of a scrape.
#[derive(Debug, Default)]
pub(super) struct Failures {
    targets: Vec<Line>,
    incidents: Vec<Line>,
    services: Arc<ServiceStates>,
    /// Whether the rules need to be told of crash loops.
    has_intermittent: bool,
    links: Arc<Links>,
    /// The titles of the open incidents, by their ids.
    titles: HashMap<String, String>,
}

impl Failures {
    pub(super) fn new(
        targets: Option<&Targets>,
        present: &IncidentState,
        links: Arc<Links>,
        trigger: Trigger,
    ) -> Self {
        // Dashboards would count an outage twice, in the words of the hub and in those of its agents.
        let is_own = |incident: &&Incident| {
            let mut failing =
                incident.services.keys().filter_map(|it| present.services.failure(it)).peekable();
            failing.peek().is_none() || failing.any(|it| !it.excuses.is_left_to_hub)
        };
        Self {
            targets: targets.map(|all| failing(all, &present.services)).unwrap_or_default(),
            incidents: open(present.history.incidents().filter(is_own), &present.services),
            services: Arc::clone(&present.services),
            has_intermittent: trigger == Trigger::Pages,
            links,
            titles: HashMap::new(),
        }
    }

    /// Gives the rules the chat's titles. Those of a daemon that sees only a part of a service would have wrong counts.
    pub(super) fn add_titles(&mut self, present: &IncidentState) {
        for incident in present.history.incidents().filter(|incident| incident.ended.is_none()) {
            let Account { title, .. } = Account::of(incident, &present.services);
            self.titles.insert(incident.id.clone(), title.chars().take(MAX_RULES_CAUSE).collect());
        }
    }

    pub(super) fn targets(&self) -> &[Line] {
        &self.targets
    }

    pub(super) fn incidents(&self) -> &[Line] {
        &self.incidents
    }

    /// Writes what lets the rules name the same cause as the daemon, and withhold the same alerts.
    pub(super) fn write_services(&self, to: &mut Writer) {
        let failures = self.services.failures();
        let outlines = |follows: bool| {
            let some =
                failures.clone().filter(move |(_, failure)| failure.follows.is_some() == follows);
            some.map(|(name, failure)| (name, &failure.outline))
        };
        let states = self.services.all().filter(|_| self.has_intermittent);
        let intermittent =
            states.filter_map(|(name, state)| Some((name, state.intermittent.as_ref()?)));
        let between_crashes =
            intermittent.clone().filter(|(name, _)| self.services.failure(name).is_none());
        // Dependents come last, in case there are too many.
        let all = outlines(false).chain(between_crashes).chain(outlines(true));
        let causes = all.take(MAX_CAUSES).map(|(name, outline)| {
            let cause = outline.brief.chars().take(MAX_RULES_CAUSE).collect();
            let link = self.links.service(name).unwrap_or_default();
            let seconds = outline.since.unsigned_abs() / 1000;
            let title = self.titles.get(&outline.incident).cloned().unwrap_or_default();
            (vec![name.to_string(), outline.incident.clone(), cause, link, title], seconds)
        });
        write(to, &catalogue::SERVICE_FAILING, causes);
        let pairs = failures.clone().filter_map(|(name, failure)| {
            Some(vec![name.to_string(), failure.follows.as_ref()?.to_string()])
        });
        write(to, &catalogue::SERVICE_FOLLOWS, pairs.map(|pair| (pair, 1)));
        let flag = |name: &ArcStr| (vec![name.to_string()], 1);
        let excused = |applies: fn(Excuses) -> bool| {
            failures
                .clone()
                .filter(move |(_, failure)| applies(failure.excuses))
                .map(|(name, _)| flag(name))
        };
        write(to, &catalogue::SERVICE_MUTED, excused(|excuses| excuses.is_muted));
        write(to, &catalogue::SERVICE_LEFT_TO_HUB, excused(|excuses| excuses.is_left_to_hub));
        write(to, &catalogue::SERVICE_DELAYED, excused(|excuses| excuses.is_delayed));
        write(to, &catalogue::SERVICE_INTERMITTENT, intermittent.map(|(name, _)| flag(name)));
    }
}

/// Each series has the values of the family's labels.
pub(super) fn write(
    to: &mut Writer,
    family: &'static Family,
    series: impl Iterator<Item = (Vec<String>, u64)>,
) {
    for (nth, (values, count)) in series.take(MAX_SERVICES).enumerate() {
        if nth == 0 {
            to.family(family);
        }
        let mut labels = String::new();
        family.labels.iter().zip(values).for_each(|(name, it)| push_label(&mut labels, name, &it));
        to.count(family.name, &[&labels], count);
    }
}

/// The critical targets. Each service gets one series before any gets another, and a service that
/// fails by itself comes before one that follows a dependency.
fn failing(targets: &Targets, services: &ServiceStates) -> Vec<Line> {
    let (mut taken, mut ranked) = (HashMap::<&str, usize>::new(), Vec::new());
    let all = targets.starting_at(0).enumerate();
    for (index, (seen, ..)) in all.filter(|(_, (seen, ..))| seen.status == Status::Critical) {
        let service = targets.check(index).service.as_str();
        let failure = services.failure(service);
        // A check that was registered as critical has never changed.
        let since = seen.last_change().map(Timestamp::millis);
        let Some(since) = since.or(failure.map(|failure| failure.outline.since)) else { continue };
        let nth = taken.entry(service).or_default();
        *nth += 1;
        ranked.push((*nth, failure.is_some_and(|it| it.follows.is_some()), since, index));
    }
    if ranked.len() > MAX_TARGETS {
        ranked.select_nth_unstable(MAX_TARGETS);
        ranked.truncate(MAX_TARGETS);
    }
    ranked.sort_unstable_by_key(|&(.., index)| index);
    let lines = ranked
        .into_iter()
        .map(|(.., since, index)| (labels(targets.check(index)), Timestamp::from_millis(since)));
    lines.collect()
}

fn labels(check: &Check) -> String {
    let probe = &check.definition.probe;
    let reason = match check.slot.read_numbers().last_outcome {
        _ if probe.pushed().is_some() => probe.probe_type().as_str(),
        Some(Outcome::Failure(reason)) => reason.as_str(),
        Some(Outcome::Success | Outcome::Warning(_) | Outcome::Inconclusive(_)) | None => "",
    };
    let mut labels = check.class.labels.to_string();
    push_label(&mut labels, "target", check.instance.as_str());
    push_label(&mut labels, "reason", reason);
    labels
}

/// The open incidents, the worst first.
fn open<'a>(all: impl Iterator<Item = &'a Incident>, services: &ServiceStates) -> Vec<Line> {
    let mut open: Vec<_> = all.filter(|it| it.ended.is_none()).collect();
    open.sort_by_cached_key(|it| Reverse(it.impact(services)));
    open.into_iter().take(MAX_INCIDENTS).map(|it| summary(it, services)).collect()
}

fn summary(incident: &Incident, services: &ServiceStates) -> Line {
    let mut members: Vec<_> =
        incident.services.iter().filter(|(_, member)| member.ended.is_none()).collect();
    members.sort_by_key(|(_, member)| member.follows_another());
    let names: Vec<_> = members.into_iter().map(|(name, _)| name.clone()).collect();
    let fitting =
        (2..=MAX_NAMED).rev().map(|most| list(&names, most)).find(|it| it.len() <= COLUMN);
    let cause: String = incident.brief().chars().take(MAX_CAUSE).collect();
    let mut labels = String::new();
    push_label(&mut labels, "incident", &incident.id);
    push_label(&mut labels, "services", &fitting.unwrap_or_else(|| list(&names, 1)));
    push_label(&mut labels, "cause", &cause);
    push_label(&mut labels, "severity", incident.impact(services).severity());
    (labels, Timestamp::from_millis(incident.began))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_judge::incident::Member;

    #[test]
    fn an_incident_names_what_fails_by_itself_first_and_as_much_as_fits() {
        let named = |names: &[&str]| {
            let mut incident = Incident::default();
            for name in names {
                let mut member = Member::default();
                member.dependency = (*name != "redis").then(|| "redis".into());
                member.ended = (*name == "recovered").then_some(1);
                incident.services.insert((*name).into(), member);
            }
            summary(&incident, &ServiceStates::default()).0.split('"').nth(3).unwrap().to_owned()
        };
        assert_eq!(named(&["api", "recovered", "redis", "web"]), "redis, api and web");
        assert_eq!(named(&["api", "cart", "redis", "web"]), "redis, api, cart and 1 more");
        let long = ["recommendations-of-the-day", "recommendations-of-the-week", "redis"];
        assert_eq!(named(&long), "redis and 2 more");
    }

    #[test]
    fn the_largest_open_incidents_have_a_series() {
        let incident = |failing: usize| {
            let (mut incident, mut member) = (Incident::default(), Member::default());
            member.failing = failing;
            incident.id = failing.to_string();
            incident.ended = (failing == 150).then_some(1);
            incident.services.insert("web".into(), member);
            incident
        };
        let all: Vec<_> = (1..=150).map(incident).collect();
        let ids: Vec<usize> = open(all.iter(), &ServiceStates::default())
            .iter()
            .map(|(labels, _)| labels.split('"').nth(1).unwrap().parse().unwrap())
            .collect();
        assert_eq!(ids, (50..150).rev().collect::<Vec<_>>());
    }
}
