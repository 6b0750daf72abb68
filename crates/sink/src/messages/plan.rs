//! Decides without I/O which messages a receiver is due.
//!
//! A page is told as soon as it has opened, and a ticket as soon as its picture has settled. Good news waits until the
//! page has closed. Only a chat, where a relapse wakes nobody, hears sooner of a recovery that nothing has put in
//! doubt.
//!
//! A [`Plan`] matches the present incidents with those that have been told, and decides on first messages. `told`
//! decides on the later ones.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

mod told;

use rollcall_judge::{
    incident::{History, Millis},
    page::{
        Tracker,
        timing::{LOOK_AROUND, RECOVERY, RELAPSE, has_passed},
    },
};
use rollcall_monitor::incidents::IncidentState;

use self::told::Told;
use super::{
    audience::Audience,
    backlog::Attention,
    message::{Event, Message, Severity},
    successors::Successors,
    view::View,
};

/// What a receiver knows.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The incidents that the receiver takes to be open, by the key of their messages.
    told: BTreeMap<String, Told>,
    /// Since when each ticket or relapse that is still untold has been worth a message, by the id of its incident.
    waiting: HashMap<String, Millis>,
    /// The ends that a relapse can still take back, by the incident's id.
    ended: HashMap<String, Arc<Message>>,
    /// The attention that each incident needs that has been told, by the key of their messages.
    attention: HashMap<String, Attention>,
    /// When the receiver was configured.
    started: Millis,
}

impl Plan {
    /// Continues after these messages.
    pub(super) fn new(told: impl Iterator<Item = Arc<Message>>, now: Millis) -> Self {
        let mut plan = Self { started: now, ..Self::default() };
        for message in told.filter(|message| message.topic().is_none()) {
            plan.note(message, now);
        }
        plan
    }

    /// The attention that the incident with this key needed at the last call of [`Self::next`].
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
        self.ended.retain(|_, end| !has_passed(end.bookkeeping.at, RELAPSE, now));
        let open_keys: Vec<_> = self.told.keys().cloned().collect();
        let mut unmatched = self.take_told(&present.history, audience);
        let waiting = std::mem::take(&mut self.waiting);
        let mut due = Vec::new();
        self.attention.clear();
        for incident in present.history.incidents() {
            let mut told: Vec<_> =
                incident.ids().filter_map(|id| unmatched.remove(id)).flatten().collect();
            if told.is_empty() && incident.ended.is_some() {
                continue;
            }
            let was_told = |service: &str| told.iter().any(|told| told.knows_of(service));
            let Some(view) = audience.view(incident, present, was_told, now) else {
                if !has_passed(self.started, RECOVERY, now) {
                    // The labels that go with the receiver's new settings may be in the next sample.
                    self.keep(told);
                } else if !told.is_empty() {
                    // The incident no longer concerns the receiver, so it ends like one that is not known any more.
                    unmatched.insert(incident.id.clone(), told);
                }
                continue;
            };
            // Of incidents that were told apart and have turned out to be one, the gravest goes on.
            told.sort_by_key(|told| (told.last.severity, Reverse(told.last.bookkeeping.at)));
            let next = if let Some(mut gravest) = told.pop() {
                for other in told {
                    due.push(other.last.closed(Event::Merged));
                    gravest.absorb(other);
                }
                self.further(gravest, &view, present)
            } else {
                let since = incident.ids().filter_map(|id| waiting.get(id)).min();
                let since = since.copied().unwrap_or(now);
                self.opening(&view, &open_keys, since, present.is_stale)
            };
            if let Some(message) = next {
                due.push(message);
            }
        }
        let unmatched = unmatched.into_values().flatten();
        if present.is_warming_up || present.is_stale {
            // Failures may be missing. An incident that was not saved before a kill is found again, under the same id.
            self.keep(unmatched);
        } else {
            due.extend(unmatched.map(|told| told.last.closed(Event::Ended)));
        }
        let due: Vec<_> = due.into_iter().map(|message| Arc::new(message.due_at(now))).collect();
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

    /// Puts back what [`Self::take_told`] has taken out, so that it stays open without a message.
    fn keep(&mut self, open: impl IntoIterator<Item = Told>) {
        self.told.extend(open.into_iter().map(|told| (told.last.key.clone(), told)));
    }

    /// The next message about an incident that has been told.
    fn further(
        &mut self,
        mut told: Told,
        view: &View<'_>,
        present: &IncidentState,
    ) -> Option<Message> {
        let attention = match view.alarm() {
            _ if view.is_acknowledged() => Attention::Acknowledged,
            _ if present.is_warming_up => Attention::Unknown,
            Some(Severity::Critical) => Attention::Needed,
            Some(Severity::Warning) | None => Attention::NotNeeded,
        };
        self.attention.insert(told.last.key.clone(), attention);
        let mut next = told.follow_up(view).or_else(|| told.acknowledgement(view));
        if next.is_none() && attention == Attention::Needed {
            next = told.reminder(view);
        }
        // Without etcd, what other daemons have found may be all that is left of the incident, so good news waits.
        let may_miss_failures = present.is_stale && !told.last.bookkeeping.began_without_etcd;
        self.told.insert(told.last.key.clone(), told);
        let next = next?;
        let is_bad_news = matches!(next.event, Event::Updated | Event::Reminder);
        (is_bad_news || !may_miss_failures).then_some(next)
    }

    /// Takes a message as told.
    fn note(&mut self, message: Arc<Message>, now: Millis) {
        let before = self.told.remove(&message.key);
        match message.event {
            Event::Opened | Event::Updated | Event::Reminder | Event::Improved => {
                let key = message.key.clone();
                self.told.insert(key, Told::new(message, before, now));
            }
            Event::Ended => {
                self.ended.insert(message.incident.clone(), message);
            }
            Event::Merged => {}
        }
    }

    /// The first message about an incident, which has been worth one `since` then.
    fn opening(
        &mut self,
        view: &View<'_>,
        open_keys: &[String],
        since: Millis,
        is_without_etcd: bool,
    ) -> Option<Message> {
        let severity = view.alarm()?;
        if !view.has_outlasted_delay() {
            return None;
        }
        let id = &view.incident.id;
        // A new page has waited for its picture before it opened, and never waits here. A relapse opens a closing page at once,
        // since that rings nobody. But a chat has heard of its end, and is told anew, with a cause that may be another.
        let is_relapse_in_chat =
            !view.audience.is_pager && view.trackers().any(Tracker::is_recovery_in_doubt);
        let may_wait = severity == Severity::Warning || is_relapse_in_chat;
        // A ticket that has waited long enough would still only be followed by a page that is about to open.
        let has_time = !has_passed(since, LOOK_AROUND, view.now) || view.is_about_to_page();
        if may_wait && has_time && !view.is_settled() {
            self.waiting.insert(id.clone(), since);
            return None;
        }
        // The key is the id, unless earlier messages under that have gone on with another incident.
        let key =
            if open_keys.contains(id) { format!("{id}-{}", view.now / 1000) } else { id.clone() };
        let mut message = Message::new(view, &key, Event::Opened, severity);
        message.bookkeeping.began_without_etcd = is_without_etcd;
        if let Some(end) = view.incident.ids().find_map(|id| self.ended.get(id)) {
            message.bookkeeping.is_relapse = true;
            if end.bookkeeping.lead == message.bookkeeping.lead {
                message.title.insert_str(0, "Again: ");
            }
        }
        Some(message)
    }
}
