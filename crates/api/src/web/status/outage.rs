//! Words the outages of the status page. Those that belong together are one entry.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
    sync::Arc,
};

use rollcall_judge::{
    incident::{FactKind, Incident, Millis, why::in_words},
    service::Condition,
};
use rollcall_monitor::{
    incidents::IncidentState,
    status_page::{
        Detail, Page, StatusPage,
        history::{Outage, OutageHistory},
        messages::Phase,
    },
};

use super::{
    super::{format, headline::subject},
    event::{CAUSE, Event, Kind, Time, display_names},
};
use crate::view::DaemonView;

/// Most statements of a cause.
const MAX_CAUSES: usize = 3;

/// Most services of an entry that have a sentence each.
const MAX_PARTS: usize = 50;

/// The outages of one or more services, the earliest first.
pub(super) struct Entry<'a>(Vec<&'a Outage>);

impl Entry<'_> {
    /// `None` while one of them goes on.
    pub(super) fn ended(&self) -> Option<Millis> {
        self.0.iter().map(|it| it.ended).reduce(|a, b| Some(a?.max(b?)))?
    }

    pub(super) fn has(&self, service: &str) -> bool {
        self.0.iter().any(|it| it.service == service)
    }

    pub(super) fn overlaps(&self, start: Millis, end: Option<Millis>) -> bool {
        end.is_none_or(|end| self.0[0].began <= end) && self.ended().is_none_or(|it| it >= start)
    }
}

/// The outages at one moment.
pub(super) struct Outages<'a> {
    config: &'a StatusPage,
    history: &'a OutageHistory,
    entries: Vec<Entry<'a>>,
    /// Of each service on the page.
    positions: HashMap<&'a str, usize>,
    incidents: Arc<IncidentState>,
    now: Millis,
}

impl<'a> Outages<'a> {
    pub(super) fn new(view: &DaemonView, page: &'a Page, now: Millis) -> Self {
        let positions: HashMap<_, _> =
            page.services.iter().map(|it| it.name.as_str()).zip(0..).collect();
        let entries =
            page.history.entries(now, |it| positions.contains_key(it) || page.config.shows(it));
        let entries = entries.into_iter().map(Entry).collect();
        Self {
            config: &page.config,
            history: &page.history,
            entries,
            positions,
            incidents: view.incidents.present(),
            now,
        }
    }

    /// The worst of those that have not ended.
    pub(super) fn open(&self, most: usize) -> Vec<Event> {
        self.worst(|it| it.ended.is_none(), most).0
    }

    /// The worst of those that are known to go on, and how many others are.
    pub(super) fn current(&self, most: usize) -> (Vec<Event>, usize) {
        self.worst(|it| self.is_current(it), most)
    }

    /// An outage stays open for a while after its service has become unknown, or has been removed.
    fn is_current(&self, outage: &Outage) -> bool {
        outage.ended.is_none() && self.history.since(&outage.service).is_some()
    }

    fn worst(&self, is_wanted: impl Fn(&Outage) -> bool, most: usize) -> (Vec<Event>, usize) {
        let all = self.entries.iter().filter(|entry| entry.0.iter().any(|it| is_wanted(it)));
        let mut all: Vec<_> = all.collect();
        all.sort_by_cached_key(|entry| {
            let (condition, leading) = leading(&self.concerned(entry));
            (condition, Reverse((leading.len(), entry.0[0].began)))
        });
        let more = all.len().saturating_sub(most);
        (all.into_iter().take(most).map(|entry| self.event(entry)).collect(), more)
    }

    /// Those of an entry that go on, or all once none does.
    fn concerned<'o>(&self, entry: &Entry<'o>) -> Vec<&'o Outage> {
        let rank = |it: &Outage| (it.ended.is_none(), self.is_current(it));
        let highest = entry.0.iter().map(|it| rank(it)).max();
        entry.0.iter().copied().filter(|it| Some(rank(it)) == highest).collect()
    }

    pub(super) fn ended(&self) -> impl Iterator<Item = &Entry<'a>> {
        self.entries.iter().filter(|entry| entry.ended().is_some())
    }

    pub(super) fn event(&self, entry: &Entry<'_>) -> Event {
        let (Entry(all), ended, concerned) = (entry, entry.ended(), self.concerned(entry));
        let (condition, leading) = leading(&concerned);
        // A service may have been degraded for weeks before it went down. But one that errs is down for a moment
        // whenever all its instances are critical by chance, and its degradation does not begin anew for that.
        let start = |outage: &&Outage| {
            if condition == Condition::Down { outage.changed } else { outage.began }
        };
        let since = leading.iter().filter(|outage| outage.ended.is_none()).map(start).min();
        let services = distinct(concerned.iter().map(|it| &it.service));
        let services: Vec<_> = services.into_iter().cloned().collect();
        let mut names = distinct(leading.iter().map(|it| it.service.as_str()));
        names.sort_by_key(|name| self.positions.get(name));
        let names: Vec<_> = names.into_iter().map(|it| self.config.display_name(it)).collect();
        let title = match (&all[..], ended) {
            ([only], _) => self.sentence(only),
            (_, None) => format!("{} {}", subject(&names, ["is", "are"]), condition.as_str()),
            (_, Some(_)) => {
                let time = |it: &&Outage| if it.down > 0 { it.down } else { it.degraded };
                let longest = span(leading.iter().map(time).max().unwrap_or_default());
                let (subject, condition) = (subject(&names, ["was", "were"]), condition.as_str());
                let bound = if leading.len() > 1 { "up to " } else { "" };
                format!("{subject} {condition} for {bound}{longest}")
            }
        };
        let is_named = services.iter().all(|it| title.contains(self.config.display_name(it)));
        Event {
            key: format!("outage {} {}", all[0].service, all[0].began),
            kind: if condition == Condition::Down { Kind::Outage } else { Kind::Degradation },
            phase: if ended.is_some() { Phase::Ended } else { Phase::Open },
            title,
            affects: if is_named { String::new() } else { display_names(self.config, &services) },
            services,
            start: Time::new(since.unwrap_or(all[0].began)),
            end: ended.map(Time::new),
            changed: all.iter().map(|it| it.changed).max().unwrap_or_default(),
            updates: Vec::new(),
            parts: self.parts(all),
            details: self.details(self.root(&leading).unwrap_or(all[0])),
        }
    }

    /// A sentence for each, if there are several.
    fn parts(&self, all: &[&Outage]) -> Vec<String> {
        let first =
            all.iter().take(MAX_PARTS).filter(|_| all.len() > 1).map(|it| self.sentence(it));
        let more = all.len().saturating_sub(MAX_PARTS);
        first.chain((more > 0).then(|| format!("and {} more", format::number(more)))).collect()
    }

    /// Such as `Shop is down`, or `Shop was down for 7m and degraded for 2m`.
    fn sentence(&self, outage: &Outage) -> String {
        let name = self.config.display_name(&outage.service);
        if outage.ended.is_none() {
            return format!("{name} is {}", outage.condition.as_str());
        }
        let times = [("down", outage.down), ("degraded", outage.degraded)].into_iter();
        let times = times.filter(|(_, time)| *time > 0);
        let times: Vec<_> =
            times.map(|(what, time)| format!("{what} for {}", span(time))).collect();
        format!("{name} was {}", times.join(" and "))
    }

    /// The first that follows no dependency, if anything is revealed of it.
    fn root<'o>(&self, outages: &[&'o Outage]) -> Option<&'o Outage> {
        let first = outages.first().filter(|_| !self.config.reveal.is_empty())?;
        let members = &self.incident_of(first)?.services;
        let is_root =
            |it: &&&Outage| members.get(&it.service).is_some_and(|it| it.dependency.is_none());
        Some(outages.iter().find(is_root).unwrap_or(first))
    }

    /// The daemon's incident of that time.
    fn incident_of(&self, outage: &Outage) -> Option<&Incident> {
        let is_then = |it: &&Incident| {
            it.began <= outage.ended.unwrap_or(self.now)
                && it.ended.is_none_or(|ended| ended >= outage.began)
                && it.services.contains_key(&outage.service)
        };
        self.incidents.history.incidents().filter(is_then).max_by_key(|it| it.began)
    }

    /// What that says, as far as the configuration reveals it.
    pub(super) fn details(&self, outage: &Outage) -> Vec<String> {
        let revealed = &self.config.reveal;
        let found = (!revealed.is_empty()).then(|| self.incident_of(outage)).flatten();
        let Some(incident) = found else { return Vec::new() };
        let member = &incident.services[&outage.service];
        let mut all = Vec::new();
        if revealed.contains(&Detail::Cause) {
            let follows = |name: &str| member.dependency.as_deref() == Some(name);
            let part = incident.restricted(|name| {
                name == outage.service.as_str() || follows(name) && self.config.shows(name)
            });
            let mut facts = part.map(|part| part.cause()).unwrap_or_default();
            // These have versions, addresses and the output of probes, which this setting does not reveal.
            facts.retain(|fact| !matches!(fact.kind, FactKind::Onset | FactKind::Change));
            let facts = facts.into_iter();
            all.extend(
                facts.take(MAX_CAUSES).map(|it| format!("{CAUSE}{}", in_words(&it.public()))),
            );
        }
        let found = &member.description;
        if revealed.contains(&Detail::Instances) && !found.instances.is_empty() {
            all.push(format!("Instances: {}", found.instances.join(", ")));
        }
        if revealed.contains(&Detail::Output) && !found.detail.is_empty() {
            all.push(format!("Output: {}", found.detail));
        }
        all
    }
}

/// Those that a title is about: the ones that are or were down, if there are any.
fn leading<'o>(all: &[&'o Outage]) -> (Condition, Vec<&'o Outage>) {
    let is_down = |it: &&Outage| {
        if it.ended.is_some() { it.down > 0 } else { it.condition == Condition::Down }
    };
    let (down, degraded): (Vec<_>, Vec<_>) = all.iter().copied().partition(is_down);
    if down.is_empty() { (Condition::Degraded, degraded) } else { (Condition::Down, down) }
}

fn span(time: Millis) -> String {
    format::span((time.unsigned_abs() / 1000).max(1))
}

/// A service may fail twice in one incident.
fn distinct<T: Copy + Eq + std::hash::Hash>(all: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    all.filter(|it| seen.insert(*it)).collect()
}
