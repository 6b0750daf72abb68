//! Decides without I/O which messages a receiver is due.
//!
//! Bad news goes out as soon as its picture has settled. Good news waits until it has lasted, so that
//! flapping gives no more messages than an outage and its relapse.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use arcstr::ArcStr;

use super::message::{Event, Message, Severity};
use crate::{
    judge::incident::{Incident, Millis, RELAPSE, Standing, Standings},
    model::pattern,
    monitor::incidents::Present,
    sink::links::Links,
};

/// The longest that a first message waits for the picture, if ever more services join.
const MAX_SETTLING: Millis = 20_000;

/// The shortest time between a message and one about further services.
const GROWTH_PAUSE: Millis = 60_000;

/// How long an incident must have been over before its first end is told.
const END_WAIT: Millis = 10_000;

/// How long it must have been less severe before that is told.
const EASING_WAIT: Millis = 120_000;

/// Who is told, and by whom.
#[derive(Debug, Clone, Default)]
pub(crate) struct Audience {
    /// Patterns of the only services that it hears of; all if there are none.
    pub(crate) services: Vec<String>,
    /// A service that it never hears of.
    pub(crate) exempt: &'static str,
    pub(crate) min_severity: Severity,
    pub(crate) links: Links,
    pub(crate) node: String,
    /// Whether the daemon knows only some instances of its services, and so never that one is down.
    pub(crate) is_partial: bool,
}

/// What a receiver knows.
#[derive(Debug)]
pub(super) struct Plan {
    /// The last message about each incident that it takes to be open, by its key.
    told: BTreeMap<String, Arc<Message>>,
    /// Since when an incident has been less severe than it was told, by the same key.
    eased: HashMap<String, Millis>,
}

/// An incident as far as it concerns an audience, at one moment.
#[derive(Debug)]
pub(super) struct View<'a> {
    pub(super) incident: &'a Incident,
    pub(super) standings: &'a Standings,
    pub(super) audience: &'a Audience,
    pub(super) now: Millis,
}

impl Audience {
    fn part<'a>(&self, incident: &'a Incident) -> Option<Cow<'a, Incident>> {
        let wants = |name: &str| {
            name != self.exempt
                && (self.services.is_empty() || pattern::any_matches(&self.services, name))
        };
        if incident.services.keys().all(|name| wants(name)) {
            return Some(Cow::Borrowed(incident));
        }
        incident.restricted(wants).map(Cow::Owned)
    }
}

impl Plan {
    pub(super) fn new(told: impl Iterator<Item = Arc<Message>>) -> Self {
        Self { told: told.map(|it| (it.key.clone(), it)).collect(), eased: HashMap::new() }
    }

    /// The messages that are due now. They count as told from here on.
    pub(super) fn next(
        &mut self,
        present: &Present,
        audience: &Audience,
        now: Millis,
    ) -> Vec<Arc<Message>> {
        let (mut unmatched, mut due) = (self.told.clone(), Vec::new());
        for incident in present.history.incidents() {
            let ids = std::iter::once(&incident.id).chain(&incident.merged);
            let is_told = ids.clone().any(|id| unmatched.contains_key(id));
            let part = (is_told || incident.ended.is_none()).then(|| audience.part(incident));
            let Some(part) = part.flatten() else { continue };
            // Of incidents that were told apart and have turned out to be one, the gravest goes on.
            let mut told: Vec<_> = ids.filter_map(|id| unmatched.remove(id)).collect();
            told.sort_by_key(|it| (it.severity, -it.memory.at));
            let view = View { incident: &part, standings: &present.standings, audience, now };
            match told.pop() {
                Some(last) => due.extend(self.follow_up(&view, &last)),
                None => due.extend(view.opening()),
            }
            due.extend(told.iter().map(|other| other.closed(Event::Merged)));
        }
        due.extend(unmatched.values().map(|told| told.closed(Event::Ended)));
        let due: Vec<_> = due.into_iter().map(Arc::new).collect();
        for message in &due {
            self.eased.remove(&message.key);
            if message.event.is_last() {
                self.told.remove(&message.key);
            } else {
                self.told.insert(message.key.clone(), Arc::clone(message));
            }
        }
        due
    }

    fn follow_up(&mut self, view: &View<'_>, last: &Message) -> Option<Message> {
        let message = |event, severity| Some(Message::new(view, &last.key, event, severity));
        let eased = self.eased.remove(&last.key);
        if let Some(ended) = view.ended() {
            let wait = if view.incident.relapses == 0 { END_WAIT } else { RELAPSE };
            return message(Event::Ended, last.severity)
                .filter(|_| has_passed(ended, wait, view.now));
        }
        if let Some(severity) = view.alarm() {
            let is_news = view.independent().count() > last.memory.independent
                || view
                    .incident
                    .services
                    .get(&last.memory.lead)
                    .is_some_and(|it| it.dependency.is_some());
            if severity > last.severity
                || (is_news && has_passed(last.memory.at, GROWTH_PAUSE, view.now))
            {
                return message(Event::Updated, severity.max(last.severity));
            }
        }
        // Without a standing, a service has neither failed nor recovered since the daemon started.
        let mut ongoing = view.ongoing();
        let is_minor = |it: Option<&Standing>| it.is_some_and(|it| !it.is_major());
        if last.severity == Severity::Warning || !ongoing.all(is_minor) {
            return None;
        }
        let since = *self.eased.entry(last.key.clone()).or_insert(eased.unwrap_or(view.now));
        let is_wanted = view.audience.min_severity == Severity::Warning;
        let event = if is_wanted { Event::Improved } else { Event::Ended };
        message(event, Severity::Warning).filter(|_| has_passed(since, EASING_WAIT, view.now))
    }
}

/// A clock that is set back must not hold up a message.
const fn has_passed(since: Millis, wait: Millis, now: Millis) -> bool {
    (now - since).abs() >= wait
}

impl View<'_> {
    /// When the last of its services ceased to fail.
    pub(super) fn ended(&self) -> Option<Millis> {
        self.incident.services.values().map(|it| it.ended).reduce(|a, b| Some(a?.max(b?)))?
    }

    /// The services that follow no dependency.
    pub(super) fn independent(&self) -> impl Iterator<Item = &ArcStr> {
        let services = self.incident.services.iter();
        services.filter(|(_, member)| member.dependency.is_none()).map(|(name, _)| name)
    }

    fn ongoing(&self) -> impl Iterator<Item = Option<&Standing>> {
        let ongoing = self.incident.services.iter().filter(|(_, member)| member.ended.is_none());
        ongoing.map(|(name, _)| self.standings.get(name))
    }

    /// How bad it is without what is muted, if that is bad enough for the audience.
    fn alarm(&self) -> Option<Severity> {
        let is_major =
            self.ongoing().flatten().filter(|it| !it.is_muted).map(Standing::is_major).max()?;
        let is_critical = is_major && !self.audience.is_partial;
        Some(if is_critical { Severity::Critical } else { Severity::Warning })
            .filter(|severity| *severity >= self.audience.min_severity)
    }

    fn opening(&self) -> Option<Message> {
        let severity = self.alarm()?;
        // What dependents have yet to show changes neither the cause nor the severity.
        let mut leading = self.ongoing().flatten().filter(|it| it.follows.is_none());
        let is_settled = leading.all(|it| !it.is_unsettled && it.suspects.is_empty());
        (is_settled || has_passed(self.incident.opened, MAX_SETTLING, self.now))
            .then(|| Message::new(self, &self.incident.id, Event::Opened, severity))
    }
}
