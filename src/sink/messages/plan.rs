//! Decides without I/O which messages a receiver is due.
//!
//! Bad news goes out as soon as its picture has settled. Good news waits until it has lasted, so that
//! flapping gives no more messages than an outage and its relapse.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use super::{
    backlog::Attention,
    message::{Event, Message, Severity},
    view::{Audience, FailureKey, View},
};
use crate::{
    judge::incident::{Incident, Millis, RELAPSE, Unsteady},
    monitor::incidents::IncidentState,
};

/// The longest that a first message waits for the picture, if ever more services join.
const MAX_SETTLING: Millis = 20_000;

/// The shortest time between a message and one about further services.
const GROWTH_PAUSE: Millis = 60_000;

/// How long an incident must have been over before its first end is told.
const END_WAIT: Millis = 10_000;

/// How long it must have been less severe before that is told.
const EASING_WAIT: Millis = 120_000;

/// What a receiver knows.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The incidents that it takes to be open, by the key of their messages.
    told: BTreeMap<String, Told>,
    /// Since when each that is still untold has been worth a message, by its id.
    waiting: HashMap<String, Millis>,
    /// The ends that a relapse can still take back, by the incident's id.
    ended: HashMap<String, Arc<Message>>,
    /// That of the incidents that have been told, by the key of their messages.
    attention: HashMap<String, Attention>,
}

#[derive(Debug)]
struct Told {
    last: Arc<Message>,
    /// The troubles that are no news, with when each was last seen.
    known: HashMap<FailureKey, Millis>,
    /// Since when it has been less severe than it was told.
    eased: Option<Millis>,
}

impl Plan {
    /// Continues after these messages.
    pub(super) fn new(told: impl Iterator<Item = Arc<Message>>, now: Millis) -> Self {
        let mut plan = Self::default();
        told.filter(|it| it.topic().is_none()).for_each(|message| plan.note(message, now));
        plan
    }

    /// As it was at the last call of [`Self::next`].
    pub(super) fn attention(&self, key: &str) -> Attention {
        self.attention.get(key).copied().unwrap_or(Attention::Unknown)
    }

    /// The messages that are due now. They count as told from here on.
    pub(super) fn next(
        &mut self,
        present: &IncidentState,
        audience: &Audience,
        now: Millis,
    ) -> Vec<Arc<Message>> {
        self.ended.retain(|_, end| !has_passed(end.memory.at, RELAPSE, now));
        let (mut unmatched, waiting) =
            (std::mem::take(&mut self.told), std::mem::take(&mut self.waiting));
        let mut due = Vec::new();
        self.attention.clear();
        for incident in present.history.incidents() {
            let mut told: Vec<_> = ids(incident).filter_map(|id| unmatched.remove(id)).collect();
            if told.is_empty() && incident.ended.is_some() {
                continue;
            }
            let was_told = |name: &str| {
                told.iter().any(|it| it.known.contains_key(&FailureKey::of(name, false)))
            };
            let Some(part) = audience.part(incident, &present.standings, was_told) else {
                unmatched.extend(told.into_iter().map(|it| (it.last.key.clone(), it)));
                continue;
            };
            let view = View { incident: &part, standings: &present.standings, audience, now };
            // Of incidents that were told apart and have turned out to be one, the gravest goes on.
            told.sort_by_key(|it| (it.last.severity, -it.last.memory.at));
            let Some(mut gravest) = told.pop() else {
                let since = ids(incident).filter_map(|id| waiting.get(id)).min();
                if let Some(mut message) = self.opening(&view, since.copied().unwrap_or(now)) {
                    message.memory.is_alone = present.is_stale;
                    due.push(message);
                }
                continue;
            };
            for other in told {
                due.push(other.last.closed(Event::Merged));
                gravest.known.extend(other.known);
            }
            // Without etcd, what other daemons have found may be all that is left of it.
            let is_blind = present.is_stale && !gravest.last.memory.is_alone;
            let is_bad_news = |it: &Message| matches!(it.event, Event::Updated | Event::Reminder);
            let attention = match present.acknowledgement_of(incident) {
                Some(_) => Attention::Acknowledged,
                None if present.is_starting => Attention::Unknown,
                None if view.alarm() == Some(Severity::Critical) => Attention::Needed,
                None => Attention::NotNeeded,
            };
            self.attention.insert(gravest.last.key.clone(), attention);
            let next = gravest.follow_up(&view, &present.unsteady);
            let next = next
                .or_else(|| (attention == Attention::Needed).then(|| gravest.reminder(&view))?);
            due.extend(next.filter(|it| !is_blind || is_bad_news(it)));
            self.told.insert(gravest.last.key.clone(), gravest);
        }
        // An incident that was not saved before a kill is found again, under the same id.
        if present.is_starting || present.is_stale {
            self.told.extend(unmatched);
        } else {
            due.extend(unmatched.values().map(|told| told.last.closed(Event::Ended)));
        }
        let due: Vec<_> = due.into_iter().map(|it| Arc::new(it.due_at(now))).collect();
        for message in &due {
            self.note(Arc::clone(message), now);
        }
        due
    }

    fn note(&mut self, message: Arc<Message>, now: Millis) {
        let before = self.told.remove(&message.key);
        if message.event == Event::Ended {
            self.ended.insert(message.incident.clone(), message);
        } else if !message.event.is_last() {
            let mut known = before.map(|told| told.known).unwrap_or_default();
            known.extend(message.memory.troubles.iter().map(|trouble| (*trouble, now)));
            self.told.insert(message.key.clone(), Told { last: message, known, eased: None });
        }
    }

    fn opening(&mut self, view: &View<'_>, since: Millis) -> Option<Message> {
        let (severity, id) = (view.alarm()?, &view.incident.id);
        if !view.is_settled() && !has_passed(since, MAX_SETTLING, view.now) {
            self.waiting.insert(id.clone(), since);
            return None;
        }
        let mut message = Message::new(view, id, Event::Opened, severity);
        if let Some(end) = ids(view.incident).find_map(|id| self.ended.get(id)) {
            message.memory.is_relapse = true;
            if end.memory.lead == message.memory.lead {
                message.title.insert_str(0, "Again: ");
            }
        }
        Some(message)
    }
}

impl Told {
    fn message(&self, view: &View<'_>, event: Event, severity: Severity) -> Message {
        let mut message = Message::new(view, &self.last.key, event, severity);
        message.memory.is_relapse = self.last.memory.is_relapse;
        message.memory.is_alone = self.last.memory.is_alone;
        message
    }

    fn reminder(&self, view: &View<'_>) -> Option<Message> {
        let pause = Millis::try_from(view.audience.remind_every?.as_millis()).ok()?;
        let is_due = has_passed(self.last.memory.at, pause, view.now);
        is_due.then(|| self.message(view, Event::Reminder, Severity::Critical))
    }

    fn follow_up(&mut self, view: &View<'_>, unsteady: &Unsteady) -> Option<Message> {
        let (last, now) = (Arc::clone(&self.last), view.now);
        let eased = self.eased.take();
        if let Some(ended) = view.incident.last_end() {
            if view.has_moved() {
                return Some(last.closed(Event::Merged));
            }
            let services = || view.incident.services.keys();
            if view.audience.is_pager && services().any(|it| unsteady.paged.contains(it)) {
                return None;
            }
            let is_in_doubt = services().any(|it| unsteady.suspected.contains(it));
            let wait = if last.memory.is_relapse || is_in_doubt { RELAPSE } else { END_WAIT };
            return has_passed(ended, wait, now)
                .then(|| self.message(view, Event::Ended, last.severity));
        }
        let news = self.news(view);
        if let Some(severity) = view.alarm() {
            if last.memory.is_untold {
                return Some(self.message(view, Event::Opened, severity));
            }
            let has_other_root = view
                .incident
                .services
                .get(&last.memory.lead)
                .is_some_and(|it| it.dependency.is_some());
            let is_news = news >= Some(view.audience.min_severity) || has_other_root;
            let has_spread = view.incident.is_widespread && !last.memory.is_widespread;
            let is_due = has_spread || has_passed(last.memory.at, GROWTH_PAUSE, now);
            if severity > last.severity || (is_news && is_due) {
                let mut update = self.message(view, Event::Updated, severity.max(last.severity));
                update.memory.rings_again =
                    news == Some(Severity::Critical) && has_passed(last.memory.at, RELAPSE, now);
                return Some(update);
            }
        }
        if last.severity == Severity::Warning || !view.is_minor() {
            return None;
        }
        let since = *self.eased.insert(eased.unwrap_or(now));
        let is_wanted = view.audience.min_severity == Severity::Warning;
        let event = if is_wanted { Event::Improved } else { Event::Ended };
        has_passed(since, EASING_WAIT, now).then(|| self.message(view, event, Severity::Warning))
    }

    /// The worst that the receiver has not heard of. Services share an incident by inference, which
    /// must not silence the outage of one.
    fn news(&mut self, view: &View<'_>) -> Option<Severity> {
        let mut worst = None;
        for (trouble, severity, is_alarming) in view.troubles() {
            match self.known.get_mut(&trouble) {
                Some(seen) => *seen = view.now,
                None => worst = worst.max(is_alarming.then_some(severity)),
            }
        }
        self.known.retain(|_, seen| !has_passed(*seen, RELAPSE, view.now));
        worst
    }
}

fn ids(incident: &Incident) -> impl Iterator<Item = &String> {
    std::iter::once(&incident.id).chain(&incident.merged)
}

/// A clock that is set back must not hold up a message.
pub(super) const fn has_passed(since: Millis, wait: Millis, now: Millis) -> bool {
    (now - since).abs() >= wait
}
