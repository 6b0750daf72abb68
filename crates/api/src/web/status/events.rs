//! What the public is told at one moment: the banner, what is announced, and what is past.

use std::{cmp::Reverse, sync::Arc};

use arcstr::ArcStr;

use rollcall_agent::upkeep::maintenance::Window;
use rollcall_judge::{incident::Millis, service::Condition};
use rollcall_model::{clock::Timestamp, pattern};
use rollcall_monitor::status_page::{
    Service, StatusPage,
    history::SHOWN_FOR,
    messages::{self, Message, Phase},
};

use super::{
    super::headline::{Headline, is_not_due},
    event::{Event, Kind, Time, display_names},
    outage::{Entry, Outages},
};
use crate::{public::cache::Contents, view::DaemonView};

/// Most outages that are part of one message. Further ones have entries of their own.
const MAX_PARTS: usize = 10;

pub(super) struct Events<'a> {
    view: &'a DaemonView,
    contents: &'a Contents,
    config: &'a StatusPage,
    pub(super) outages: Outages<'a>,
    now: Millis,
}

impl<'a> Events<'a> {
    pub(super) fn new(view: &'a DaemonView, contents: &'a Contents, now: Timestamp) -> Self {
        let outages = Outages::new(view, &contents.page, now.millis());
        Self { view, contents, config: &contents.page.config, outages, now: now.millis() }
    }

    /// The services without the jobs that have not been due yet.
    fn due(&self) -> impl Iterator<Item = &'a Service> + Clone {
        let all = self.contents.page.services.iter();
        all.filter(|it| !is_not_due(self.view, it.name.as_str(), it.condition))
    }

    pub(super) fn headline(&self) -> Option<Headline> {
        let named = self.due().map(|it| (self.config.display_name(it.name.as_str()), it.condition));
        let named: Vec<_> = named.collect();
        let probed = Headline::naming(&named, self.contents.page.services.len() - named.len());
        if probed.as_ref().is_some_and(|it| it.condition <= Condition::Degraded) {
            return probed;
        }
        // Operators write of what no probe finds.
        let is_open = |it: &&Message| {
            it.kind == messages::Kind::Incident && it.phase(self.now) == Phase::Open
        };
        let latest = self.messages().filter(is_open).max_by_key(|it| it.start);
        latest
            .map(|it| Headline { condition: Condition::Degraded, text: it.title.clone() })
            .or(probed)
    }

    /// That of all its services, also of those on other pages. While one is up, it is at worst degraded.
    pub(super) fn condition_of_group(&self, index: Option<usize>) -> Condition {
        let members = self.contents.page.services.iter().filter(|it| it.group == index);
        let due = members.filter(|it| !is_not_due(self.view, it.name.as_str(), it.condition));
        let mut conditions = due.map(|service| service.condition);
        let worst = conditions.clone().min().unwrap_or_default();
        let is_partial = worst == Condition::Down && conditions.any(|it| it == Condition::Up);
        if is_partial { Condition::Degraded } else { worst }
    }

    /// Messages and windows that have not ended: the latest first, then the planned ones in their order.
    pub(super) fn announced(&self) -> Vec<Event> {
        let messages = self.messages().filter(|it| !it.phase(self.now).is_over());
        let is_public =
            |it: &&Window| pattern::any_matches(&self.config.maintenance_windows, &it.name);
        let windows = self.contents.windows.iter().filter(is_public);
        let windows = windows.filter_map(|window| self.window(window));
        let mut all: Vec<_> = messages.map(|it| self.message(it)).chain(windows).collect();
        all.sort_by_key(|it| (it.is_planned(), it.start.at.millis().abs_diff(self.now)));
        all
    }

    /// Some of the outages and messages that have ended, the latest first.
    pub(super) fn past(&self, most: usize) -> Vec<Event> {
        self.latest(self.past_messages(), self.outages.ended().collect(), most)
    }

    /// The same, but an outage is part of the operator's message about it.
    pub(super) fn history(&self, most: usize) -> Vec<Event> {
        let mut messages = self.past_messages();
        let mut outages: Vec<_> = self.outages.ended().collect();
        for message in messages.iter_mut().filter(|it| it.kind == Kind::Incident) {
            let own: Vec<_> =
                outages.extract_if(.., |it| is_about(message, it)).take(MAX_PARTS).collect();
            for entry in own {
                self.add_to(message, self.outages.event(entry));
            }
        }
        self.latest(messages, outages, most)
    }

    fn add_to(&self, message: &mut Event, outage: Event) {
        if outage.kind == Kind::Outage {
            message.kind = Kind::Outage;
        }
        message.parts.push(format!("{}, from {}", outage.title, outage.start.text));
        let further = outage.services.into_iter().filter(|it| !message.services.contains(it));
        let further: Vec<_> = further.collect();
        message.services.extend(further);
        message.affects = display_names(self.config, &message.services);
        if message.details.is_empty() {
            message.details = outage.details;
        }
    }

    fn latest(&self, mut all: Vec<Event>, mut outages: Vec<&Entry<'_>>, most: usize) -> Vec<Event> {
        outages.sort_by_cached_key(|entry| Reverse(entry.ended()));
        all.extend(outages.into_iter().take(most).map(|entry| self.outages.event(entry)));
        all.sort_by_key(|event| Reverse(event.end.as_ref().map(|end| end.at)));
        all.truncate(most);
        all
    }

    fn messages(&self) -> impl Iterator<Item = &'a Message> {
        self.contents.messages.messages.iter().map(Arc::as_ref)
    }

    fn past_messages(&self) -> Vec<Event> {
        let is_recent = |it: &&Message| {
            it.phase(self.now).is_over() && it.end.is_some_and(|end| self.now - end < SHOWN_FOR)
        };
        self.messages().filter(is_recent).map(|message| self.message(message)).collect()
    }

    fn message(&self, message: &Message) -> Event {
        let phase = message.phase(self.now);
        let services = message.services.iter().filter(|name| self.config.shows(name));
        let services: Vec<_> = services.map(ArcStr::from).collect();
        let passed = [Some(message.start), message.end].into_iter().flatten();
        let passed = passed.filter(|at| *at <= self.now && phase != Phase::Cancelled);
        let updates = message.updates.iter().rev();
        Event {
            key: format!("message {} {}", message.id, message.created),
            kind: match message.kind {
                messages::Kind::Info => Kind::Notice,
                messages::Kind::Incident => Kind::Incident,
                messages::Kind::Maintenance => Kind::Maintenance,
            },
            phase,
            title: message.title.clone(),
            affects: display_names(self.config, &services),
            services,
            start: Time::new(message.start),
            end: message.end.map(Time::new),
            changed: passed.fold(message.changed, Millis::max),
            updates: updates.map(|update| (Time::new(update.at), update.text.clone())).collect(),
            parts: Vec::new(),
            details: Vec::new(),
        }
    }

    /// Its occurrence that is under way, or else the next.
    fn window(&self, window: &Window) -> Option<Event> {
        let next = window.occurrence(Timestamp::from_millis(self.now))?;
        let (start, is_planned) = (next.start.millis(), self.now < next.start.millis());
        let services = self.contents.page.services.iter().map(|service| service.name.shared());
        let services: Vec<_> = services.filter(|name| window.names(name)).collect();
        Some(Event {
            key: format!("window {} {start}", window.name),
            kind: Kind::Maintenance,
            phase: if is_planned { Phase::Planned } else { Phase::Open },
            title: window.name.clone(),
            affects: display_names(self.config, &services),
            services,
            start: Time::new(start),
            end: Some(Time::new(next.end.millis())),
            // Windows recur within a week, so this is not in the future.
            changed: if is_planned { (start - 7 * 86_400_000).min(self.now) } else { start },
            updates: Vec::new(),
            parts: Vec::new(),
            details: Vec::new(),
        })
    }
}

/// Whether a message names a service of an outage, and was open during that.
fn is_about(message: &Event, outage: &Entry<'_>) -> bool {
    let (start, end) = (message.start.at.millis(), message.end.as_ref().map(|it| it.at.millis()));
    outage.overlaps(start, end) && message.services.iter().any(|name| outage.has(name))
}
