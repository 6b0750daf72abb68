//! Decides without I/O which messages a receiver is due.
//!
//! A page is told as soon as it has opened, and a ticket as soon as its picture has settled. Good news waits until the page has
//! closed. Only a chat, where a relapse wakes nobody, hears sooner of a recovery that nothing has put in doubt.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use rollcall_judge::{
    incident::{History, Millis},
    page::{
        Tracker,
        timing::{LOOK_AROUND, RECOVERY, RELAPSE, UPDATE, has_passed},
    },
};
use rollcall_monitor::incidents::IncidentState;

use super::{
    acknowledged,
    backlog::Attention,
    message::{Event, Memory, Message, Severity},
    successors::Successors,
    view::{Audience, FailureKey, View},
};

/// What a receiver knows.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The incidents that it takes to be open, by the key of their messages.
    told: BTreeMap<String, Told>,
    /// Since when each ticket that is still untold has been worth a message, by the id of its incident.
    waiting: HashMap<String, Millis>,
    /// The ends that a relapse can still take back, by the incident's id.
    ended: HashMap<String, Arc<Message>>,
    /// That of the incidents that have been told, by the key of their messages.
    attention: HashMap<String, Attention>,
    /// When the receiver was configured.
    started: Millis,
}

#[derive(Debug)]
struct Told {
    last: Arc<Message>,
    /// The troubles that are no news, with when each was last seen.
    known: HashMap<FailureKey, Millis>,
    /// Whether these include the extent. If not, it is taken to be the present one.
    knows_extent: bool,
    /// The keys of those that it has heard of.
    acknowledgements: Vec<u64>,
}

impl Plan {
    /// Continues after these messages.
    pub(super) fn new(told: impl Iterator<Item = Arc<Message>>, now: Millis) -> Self {
        let mut plan = Self { started: now, ..Self::default() };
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
        let keys: Vec<_> = self.told.keys().cloned().collect();
        let (mut unmatched, waiting) =
            (self.take_told(&present.history, audience), std::mem::take(&mut self.waiting));
        let mut due = Vec::new();
        self.attention.clear();
        for incident in present.history.incidents() {
            let mut told: Vec<_> =
                incident.ids().filter_map(|id| unmatched.remove(id)).flatten().collect();
            if told.is_empty() && incident.ended.is_some() {
                continue;
            }
            let was_told = |name: &str| {
                told.iter().any(|it| it.known.contains_key(&FailureKey::of(name, false)))
            };
            let Some(view) = audience.view((incident, present), was_told, now) else {
                if !has_passed(self.started, RECOVERY, now) {
                    // The labels that go with its new settings may be in the next sample.
                    self.told.extend(told.into_iter().map(|it| (it.last.key.clone(), it)));
                } else if !told.is_empty() {
                    unmatched.insert(incident.id.clone(), told);
                }
                continue;
            };
            // Of incidents that were told apart and have turned out to be one, the gravest goes on.
            told.sort_by_key(|it| (it.last.severity, -it.last.memory.at));
            let Some(mut gravest) = told.pop() else {
                let since = incident.ids().filter_map(|id| waiting.get(id)).min();
                let since = since.copied().unwrap_or(now);
                due.extend(self.opening(&view, &keys, since, present.is_stale));
                continue;
            };
            for other in told {
                due.push(other.last.closed(Event::Merged));
                gravest.known.extend(other.known);
                gravest.acknowledgements.extend(other.acknowledgements);
            }
            due.extend(self.further(gravest, &view, present));
        }
        // An incident that was not saved before a kill is found again, under the same id.
        let unmatched = unmatched.into_values().flatten();
        if present.is_warming_up || present.is_stale {
            self.told.extend(unmatched.map(|it| (it.last.key.clone(), it)));
        } else {
            due.extend(unmatched.map(|told| told.last.closed(Event::Ended)));
        }
        let due: Vec<_> = due.into_iter().map(|it| Arc::new(it.due_at(now))).collect();
        for message in &due {
            self.note(Arc::clone(message), now);
        }
        due
    }

    /// Takes out all that is open, by an id of its incident.
    fn take_told(&mut self, history: &History, audience: &Audience) -> BTreeMap<String, Vec<Told>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        if !self.told.is_empty() {
            let successors = Successors::find(history, audience);
            for told in std::mem::take(&mut self.told).into_values() {
                all.entry(successors.of(&told.last)).or_default().push(told);
            }
        }
        all
    }

    /// The next message about an incident that has been told.
    fn further(
        &mut self,
        mut told: Told,
        view: &View<'_>,
        present: &IncidentState,
    ) -> Option<Message> {
        // Without etcd, what other daemons have found may be all that is left of it.
        let is_blind = present.is_stale && !told.last.memory.is_alone;
        let is_bad_news = |it: &Message| matches!(it.event, Event::Updated | Event::Reminder);
        let attention = match view.alarm() {
            _ if view.is_acknowledged() => Attention::Acknowledged,
            _ if present.is_warming_up => Attention::Unknown,
            Some(Severity::Critical) => Attention::Needed,
            Some(Severity::Warning) | None => Attention::NotNeeded,
        };
        self.attention.insert(told.last.key.clone(), attention);
        let next = told.follow_up(view);
        let next = next
            .or_else(|| told.acknowledgement(view))
            .or_else(|| (attention == Attention::Needed).then(|| told.reminder(view))?);
        self.told.insert(told.last.key.clone(), told);
        next.filter(|it| !is_blind || is_bad_news(it))
    }

    fn note(&mut self, message: Arc<Message>, now: Millis) {
        let before = self.told.remove(&message.key);
        if message.event == Event::Ended {
            self.ended.insert(message.incident.clone(), message);
        } else if !message.event.is_last() {
            let mut known = before.map(|told| told.known).unwrap_or_default();
            let Memory { troubles, extent, acknowledgements, .. } = &message.memory;
            known.extend(troubles.iter().chain(extent.iter().flatten()).map(|key| (*key, now)));
            let (knows_extent, acknowledgements) = (extent.is_some(), acknowledgements.clone());
            let told = Told { last: Arc::clone(&message), known, knows_extent, acknowledgements };
            self.told.insert(message.key.clone(), told);
        }
    }

    /// The first message about an incident. Its key is the id, unless that is among the `open` keys, because earlier
    /// messages have gone on with another incident.
    fn opening(
        &mut self,
        view: &View<'_>,
        open: &[String],
        since: Millis,
        is_alone: bool,
    ) -> Option<Message> {
        let (severity, id) =
            (view.alarm().filter(|_| view.has_outlasted_delay())?, &view.incident.id);
        // A page has waited for its picture before it opened.
        if severity == Severity::Warning
            && !view.is_settled()
            && !has_passed(since, LOOK_AROUND, view.now)
        {
            self.waiting.insert(id.clone(), since);
            return None;
        }
        let key = if open.contains(id) { format!("{id}-{}", view.now / 1000) } else { id.clone() };
        let mut message = Message::new(view, &key, Event::Opened, severity);
        message.memory.is_alone = is_alone;
        if let Some(end) = view.incident.ids().find_map(|id| self.ended.get(id)) {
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
        message.memory.acknowledgements.clone_from(&self.acknowledgements);
        message
    }

    /// Tells a chat of the oldest acknowledgement that it has not heard of. That leaves all other news for later.
    fn acknowledgement(&self, view: &View<'_>) -> Option<Message> {
        if view.audience.is_pager
            || self.last.memory.is_untold
            || view.incident.last_end().is_some()
        {
            return None;
        }
        let (told, untold): (Vec<_>, Vec<_>) = (view.coverage.touching(&view.incident))
            .partition(|it| self.acknowledgements.contains(&it.key()));
        let given = untold.first()?;
        let mut memory = Memory { rings_again: false, alias: None, ..self.last.memory.clone() };
        memory.reminded.get_or_insert(self.last.memory.at);
        memory.acknowledgements = told.iter().chain([given]).map(|it| it.key()).collect();
        for keys in [&mut memory.troubles].into_iter().chain(&mut memory.extent) {
            keys.retain(|it| self.known.contains_key(it));
        }
        let update = self.message(view, Event::Updated, self.last.severity);
        Some(acknowledged::message(Message { memory, ..update }, view, (given, &told)))
    }

    fn reminder(&self, view: &View<'_>) -> Option<Message> {
        let pause = Millis::try_from(view.audience.remind_every?.as_millis()).ok()?;
        let is_due =
            has_passed(self.last.memory.reminded.unwrap_or(self.last.memory.at), pause, view.now);
        is_due.then(|| self.message(view, Event::Reminder, Severity::Critical))
    }

    fn follow_up(&mut self, view: &View<'_>) -> Option<Message> {
        let (last, now) = (Arc::clone(&self.last), view.now);
        if let Some(ended) = view.incident.last_end() {
            if view.has_moved() {
                return Some(last.closed(Event::Merged));
            }
            return self
                .is_end_due(view, ended)
                .then(|| self.message(view, Event::Ended, last.severity));
        }
        let (news, has_grown) = (self.news(view), self.has_grown(view));
        self.known.retain(|_, seen| !has_passed(*seen, RELAPSE, now));
        if let Some(severity) = view.alarm() {
            if last.memory.is_untold {
                return Some(self.message(view, Event::Opened, severity));
            }
            let has_other_root = view
                .incident
                .services
                .get(&last.memory.lead)
                .is_some_and(|it| it.dependency.is_some());
            let is_news = news >= Some(view.audience.min_severity) || has_other_root || has_grown;
            let has_spread = view.incident.is_widespread && !last.memory.is_widespread;
            let is_due =
                has_spread || last.is_acknowledgement() || has_passed(last.memory.at, UPDATE, now);
            if severity > last.severity || (is_news && is_due) {
                let mut update = self.message(view, Event::Updated, severity.max(last.severity));
                let reported = last.memory.reported.unwrap_or(last.memory.at);
                update.memory.rings_again =
                    news == Some(Severity::Critical) && has_passed(reported, RELAPSE, now);
                update.memory.reported =
                    (news.is_none() && severity <= last.severity).then_some(reported);
                return Some(update);
            }
        }
        if last.severity == Severity::Warning || !view.is_only_ticket() || view.is_firing() {
            return None;
        }
        let is_wanted = view.audience.min_severity == Severity::Warning;
        let event = if is_wanted { Event::Improved } else { Event::Ended };
        Some(self.message(view, event, Severity::Warning))
    }

    fn is_end_due(&self, view: &View<'_>, ended: Millis) -> bool {
        let mut own = view.incident.services.keys().filter_map(|name| view.states.get(name));
        let is_in_doubt = self.last.memory.is_relapse
            || own.any(|it| it.has_suspected_errors)
            || view.trackers().any(Tracker::is_recovery_in_doubt);
        if view.is_firing() && (is_in_doubt || view.audience.is_pager) {
            return false;
        }
        // A warning has no page that would keep it from flapping.
        let is_flapping = is_in_doubt && self.last.severity == Severity::Warning;
        // A page does not wait for the last of the dependents.
        let is_page = view.audience.is_pager && self.last.severity == Severity::Critical;
        let recovered = view.trackers().filter_map(Tracker::recovered).max().filter(|_| is_page);
        has_passed(
            recovered.unwrap_or(ended),
            if is_flapping { RELAPSE } else { RECOVERY },
            view.now,
        )
    }

    /// Whether a service has gone down that the receiver takes to serve in part, or to be unaffected.
    fn has_grown(&mut self, view: &View<'_>) -> bool {
        let mut has_grown = false;
        for (key, pages) in view.extent() {
            if self.knows_extent && !self.known.contains_key(&key) {
                has_grown |= pages;
            } else {
                self.known.insert(key, view.now);
            }
        }
        self.knows_extent |= view.alarm().is_some();
        has_grown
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
        worst
    }
}
