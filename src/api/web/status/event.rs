//! Messages, maintenance windows and outages, in the one form that the page and the feed show.

use std::{cmp::Reverse, sync::Arc};

use super::super::format;
use crate::{
    agent::upkeep::maintenance::Window,
    api::view::DaemonView,
    judge::{
        incident::{Incident, Millis},
        service::Condition,
    },
    model::{clock::Timestamp, pattern},
    monitor::status_page::{
        Detail, Page, StatusPage,
        history::{Outage, SHOWN_FOR},
        messages::{Kind, List, Message, Phase},
    },
};

/// Most services that an event names, and most statements of a cause.
const MAX_NAMED: usize = 10;
const MAX_CAUSES: usize = 3;

/// A moment, for programs and in words.
#[derive(Debug)]
pub(super) struct Time {
    pub(super) at: Timestamp,
    pub(super) text: String,
}

impl Time {
    pub(super) fn new(at: Millis) -> Self {
        let at = Timestamp::from_millis(at);
        Self { at, text: format::utc(at) }
    }
}

#[derive(Debug)]
pub(super) struct Event {
    /// Stays the same while the event changes. It is private: it may have the name of a service.
    pub(super) key: String,
    /// Its icon and colour.
    pub(super) tone: &'static str,
    pub(super) title: String,
    /// Such as `Resolved`.
    pub(super) status: &'static str,
    pub(super) is_planned: bool,
    pub(super) is_cancelled: bool,
    /// The display names of its services; may be empty.
    pub(super) services: String,
    pub(super) start: Time,
    pub(super) end: Option<Time>,
    /// When the public could last read something new in it.
    pub(super) changed: Millis,
    /// What operators have written, the latest first.
    pub(super) updates: Vec<(Time, String)>,
    /// What `status_page.reveal` asks for.
    pub(super) details: Vec<String>,
}

/// The events at one moment.
pub(super) struct Events<'a> {
    view: &'a DaemonView,
    present: &'a Page,
    config: &'a StatusPage,
    messages: Arc<List>,
    now: Millis,
}

impl<'a> Events<'a> {
    pub(super) fn new(view: &'a DaemonView, present: &'a Page, now: Timestamp) -> Self {
        let messages = view.services.status_page.messages.list();
        Self { view, present, config: &present.config, messages, now: now.millis() }
    }

    /// Messages and windows that have not ended: the latest first, then the planned ones in their order.
    pub(super) fn announced(&self) -> Vec<Event> {
        let messages = self.messages.messages.iter().filter(|it| !it.phase(self.now).is_over());
        let windows = self.view.maintenance.windows();
        let is_public =
            |it: &&Window| pattern::any_matches(&self.config.maintenance_windows, &it.name);
        let windows = windows.iter().filter(is_public).filter_map(|window| self.window(window));
        let mut all: Vec<_> = messages.map(|it| self.message(it)).chain(windows).collect();
        all.sort_by_key(|it| (it.is_planned, it.start.at.millis().abs_diff(self.now)));
        all
    }

    /// Some of the outages that go on, the latest first.
    pub(super) fn open_outages(&self, most: usize) -> Vec<Event> {
        let mut all: Vec<_> = self.present.history.open().collect();
        all.sort_by_key(|outage| Reverse(outage.changed));
        let shown = all.into_iter().filter(|outage| self.config.shows(&outage.service));
        shown.take(most).map(|outage| self.outage(outage)).collect()
    }

    /// Some of the outages and messages that have ended, the latest first.
    pub(super) fn past(&self, most: usize) -> Vec<Event> {
        let outages = self.present.history.ended().filter(|it| self.config.shows(&it.service));
        let is_recent = |it: &&Arc<Message>| {
            it.phase(self.now).is_over() && it.end.is_some_and(|end| self.now - end < SHOWN_FOR)
        };
        let mut messages: Vec<_> = self.messages.messages.iter().filter(is_recent).collect();
        messages.sort_by_key(|message| Reverse(message.end));
        let messages = messages.into_iter().take(most).map(|message| self.message(message));
        let mut all: Vec<_> =
            outages.take(most).map(|it| self.outage(it)).chain(messages).collect();
        all.sort_by_key(|event| Reverse(event.end.as_ref().map(|end| end.at)));
        all.truncate(most);
        all
    }

    fn message(&self, message: &Message) -> Event {
        let phase = message.phase(self.now);
        let status = match (phase, message.kind) {
            (Phase::Planned, _) => "Planned",
            (Phase::Cancelled, _) => "Cancelled",
            (Phase::Open, Kind::Info) => "Notice",
            (Phase::Open, Kind::Incident) => "Ongoing",
            (Phase::Open, Kind::Maintenance) => "In progress",
            (Phase::Ended, Kind::Info) => "Ended",
            (Phase::Ended, Kind::Incident) => "Resolved",
            (Phase::Ended, Kind::Maintenance) => "Completed",
        };
        let services = message.services.iter().map(String::as_str);
        let passed = [Some(message.start), message.end].into_iter().flatten();
        let is_cancelled = phase == Phase::Cancelled;
        let passed = passed.filter(|at| *at <= self.now && !is_cancelled);
        let updates = message.updates.iter().rev();
        Event {
            key: format!("message {} {}", message.id, message.created),
            tone: match message.kind {
                Kind::Info => "info",
                Kind::Incident => "warn",
                Kind::Maintenance => "paused",
            },
            title: message.title.clone(),
            status,
            is_planned: phase == Phase::Planned,
            is_cancelled,
            services: self.names(services.filter(|name| self.config.shows(name))),
            start: Time::new(message.start),
            end: message.end.map(Time::new),
            changed: passed.fold(message.changed, Millis::max),
            updates: updates.map(|update| (Time::new(update.at), update.text.clone())).collect(),
            details: Vec::new(),
        }
    }

    /// Its occurrence that is under way, or else the next.
    fn window(&self, window: &Window) -> Option<Event> {
        let next = window.occurrence(Timestamp::from_millis(self.now))?;
        let (start, is_planned) = (next.start.millis(), self.now < next.start.millis());
        let services = self.present.services.iter().map(|service| service.name.as_str());
        Some(Event {
            key: format!("window {} {start}", window.name),
            tone: "paused",
            title: window.name.clone(),
            status: if is_planned { "Planned" } else { "In progress" },
            is_planned,
            is_cancelled: false,
            services: self.names(services.filter(|name| window.names(name))),
            start: Time::new(start),
            end: Some(Time::new(next.end.millis())),
            // Windows recur within a week, so this is not in the future.
            changed: if is_planned { (start - 7 * 86_400_000).min(self.now) } else { start },
            updates: Vec::new(),
            details: Vec::new(),
        })
    }

    fn outage(&self, outage: &Outage) -> Event {
        let name = self.config.display_name(&outage.service);
        let times = [("down", outage.down), ("degraded", outage.degraded)].into_iter();
        let times = times.filter(|(_, millis)| *millis > 0).map(|(what, millis)| {
            format!("{what} for {}", format::span((millis.unsigned_abs() / 1000).max(1)))
        });
        let title = match outage.ended {
            Some(_) => format!("{name} was {}", times.collect::<Vec<_>>().join(" and ")),
            None => format!("{name} is {}", outage.condition.as_str()),
        };
        let was_down = outage.down > 0 || outage.condition == Condition::Down;
        Event {
            key: format!("outage {} {}", outage.service, outage.began),
            tone: if was_down { "bad" } else { "warn" },
            title,
            status: if outage.ended.is_some() { "Resolved" } else { "Ongoing" },
            is_planned: false,
            is_cancelled: false,
            services: String::new(),
            start: Time::new(outage.began),
            end: outage.ended.map(Time::new),
            changed: outage.changed,
            updates: Vec::new(),
            details: self.details(outage),
        }
    }

    /// What the daemon's incident of that time says, as far as the configuration reveals it.
    pub(super) fn details(&self, outage: &Outage) -> Vec<String> {
        let reveals = |detail| self.config.reveal.contains(&detail);
        if self.config.reveal.is_empty() {
            return Vec::new();
        }
        let is_then = |it: &&Incident| {
            it.began <= outage.ended.unwrap_or(self.now)
                && it.ended.is_none_or(|ended| ended >= outage.began)
                && it.services.contains_key(&outage.service)
        };
        let incidents = self.view.incidents.present();
        let found = incidents.history.incidents().filter(is_then).max_by_key(|it| it.began);
        let Some(incident) = found else { return Vec::new() };
        let member = &incident.services[&outage.service];
        let mut all = Vec::new();
        if reveals(Detail::Cause) {
            let follows = |name: &str| member.dependency.as_deref() == Some(name);
            let part = incident.restricted(|name| {
                name == outage.service.as_str() || follows(name) && self.config.shows(name)
            });
            let facts = part.map(|part| part.cause()).unwrap_or_default().into_iter();
            all.extend(facts.take(MAX_CAUSES).map(|fact| format!("Cause: {}", fact.text)));
        }
        let found = &member.description;
        if reveals(Detail::Instances) && !found.instances.is_empty() {
            all.push(format!("Instances: {}", found.instances.join(", ")));
        }
        if reveals(Detail::Output) && !found.detail.is_empty() {
            all.push(format!("Output: {}", found.detail));
        }
        all
    }

    /// `Shop, Search and 3 more`.
    fn names<'n>(&self, mut services: impl Iterator<Item = &'n str>) -> String {
        let first = services.by_ref().take(MAX_NAMED).map(|name| self.config.display_name(name));
        let first = first.collect::<Vec<_>>().join(", ");
        match services.count() {
            0 => first,
            more => format!("{first} and {} more", format::number(more)),
        }
    }
}
