//! What a receiver knows of one open incident, and which later message it is due.

use std::{collections::HashMap, sync::Arc};

use rollcall_judge::{
    error_rate::NOTABLE,
    incident::Millis,
    page::{
        Tracker,
        timing::{RECOVERY, RELAPSE, UPDATE, has_passed},
    },
};

use crate::messages::{
    acknowledged,
    message::{Bookkeeping, Event, Message, Severity},
    view::{FailureKey, Spread, Trouble, View},
};

/// An incident that the receiver takes to be open.
#[derive(Debug)]
pub(super) struct Told {
    /// The last message about the incident.
    pub(super) last: Arc<Message>,
    /// The troubles and the extent that are no news, with when each was last seen.
    known: HashMap<FailureKey, Millis>,
    /// Whether `known` includes the extent. If not, the present extent is taken to have been told.
    knows_extent: bool,
    /// The keys of the acknowledgements that the receiver has heard of.
    acknowledgements: Vec<u64>,
}

impl Told {
    /// What the receiver knows after the message `last`, and from `before` it.
    pub(super) fn new(last: Arc<Message>, before: Option<Self>, now: Millis) -> Self {
        let Bookkeeping { troubles, extent, acknowledgements, .. } = &last.bookkeeping;
        let mut known = before.map(|told| told.known).unwrap_or_default();
        known.extend(troubles.iter().chain(extent.iter().flatten()).map(|key| (*key, now)));
        let knows_extent = extent.is_some();
        let acknowledgements = acknowledgements.clone();
        Self { last, known, knows_extent, acknowledgements }
    }

    /// Whether the receiver has been told that a service fails.
    pub(super) fn knows_of(&self, service: &str) -> bool {
        self.known.contains_key(&FailureKey::of(service, false))
    }

    /// Takes in what was told of an incident that has merged into this one.
    pub(super) fn absorb(&mut self, other: Self) {
        self.known.extend(other.known);
        self.acknowledgements.extend(other.acknowledgements);
    }

    /// The message that says that the incident has ended, has got worse or has improved, if one is due.
    pub(super) fn follow_up(&mut self, view: &View<'_>) -> Option<Message> {
        if let Some(ended) = view.incident.last_end() {
            return self.end(view, ended);
        }
        let news = self.news(view);
        let has_grown = self.has_grown(view);
        // What has been gone for longer than a relapse takes is news again when it returns.
        self.known.retain(|_, seen| !has_passed(*seen, RELAPSE, view.now));
        self.bad_news(view, news, has_grown).or_else(|| self.improvement(view))
    }

    /// Tells a chat of the oldest acknowledgement that it has not heard of. That leaves all other news for later.
    pub(super) fn acknowledgement(&self, view: &View<'_>) -> Option<Message> {
        let last = &self.last.bookkeeping;
        if view.audience.is_pager || last.is_untold || view.incident.last_end().is_some() {
            return None;
        }
        let all = view.coverage.touching(&view.incident);
        let (told, untold): (Vec<_>, Vec<_>) =
            all.partition(|acknowledgement| self.acknowledgements.contains(&acknowledgement.key()));
        let given = untold.first()?;
        // The troubles and the extent are those of the last message, since this one tells of no others.
        let mut bookkeeping = Bookkeeping { rings_again: false, alias: None, ..last.clone() };
        // An acknowledgement of a part does not put off the reminder of the rest.
        bookkeeping.reminded.get_or_insert(last.at);
        bookkeeping.acknowledgements =
            told.iter().chain([given]).map(|acknowledgement| acknowledgement.key()).collect();
        // The keys of a message count as known, so those that have been forgotten since must not come back with it.
        let is_known = |key: &FailureKey| self.known.contains_key(key);
        bookkeeping.troubles.retain(is_known);
        if let Some(extent) = &mut bookkeeping.extent {
            extent.retain(is_known);
        }
        let update = self.message(view, Event::Updated, self.last.severity);
        Some(acknowledged::message(Message { bookkeeping, ..update }, view, given, &told))
    }

    /// A reminder, if the receiver wants them and its pause is over.
    pub(super) fn reminder(&self, view: &View<'_>) -> Option<Message> {
        let pause = Millis::try_from(view.audience.remind_every?.as_millis()).ok()?;
        let last = &self.last.bookkeeping;
        let is_due = has_passed(last.reminded.unwrap_or(last.at), pause, view.now);
        is_due.then(|| self.message(view, Event::Reminder, Severity::Critical))
    }

    /// A later message, with what holds for all messages about the incident.
    fn message(&self, view: &View<'_>, event: Event, severity: Severity) -> Message {
        let mut message = Message::new(view, &self.last.key, event, severity);
        message.bookkeeping.is_relapse = self.last.bookkeeping.is_relapse;
        message.bookkeeping.began_without_etcd = self.last.bookkeeping.began_without_etcd;
        message.bookkeeping.acknowledgements.clone_from(&self.acknowledgements);
        message
    }

    /// The last message about an incident whose services have all ceased to fail in it, if that is due.
    fn end(&self, view: &View<'_>, ended: Millis) -> Option<Message> {
        if view.has_moved() {
            return Some(self.last.closed(Event::Merged));
        }
        self.is_end_due(view, ended).then(|| self.message(view, Event::Ended, self.last.severity))
    }

    fn is_end_due(&self, view: &View<'_>, ended: Millis) -> bool {
        let mut states = view.incident.services.keys().filter_map(|name| view.states.get(name));
        let is_in_doubt = self.last.bookkeeping.is_relapse
            || states.clone().any(|state| state.has_recent_errors)
            || view.trackers().any(Tracker::is_recovery_in_doubt);
        // A relapse would ring a pager again, so only a chat hears of a recovery before the page has closed.
        if view.is_firing() && (is_in_doubt || view.audience.is_pager) {
            return false;
        }
        // A warning has no page that would keep it from flapping.
        let is_flapping = self.last.severity == Severity::Warning
            && (is_in_doubt || states.any(|state| state.has_suspected_errors));
        let wait = if is_flapping { RELAPSE } else { RECOVERY };
        // A page does not wait for the last of the dependents.
        let is_page = view.audience.is_pager && self.last.severity == Severity::Critical;
        let since = if is_page { view.recovered().unwrap_or(ended) } else { ended };
        has_passed(since, wait, view.now)
    }

    /// The message that is due if the incident is worse than the receiver knows. The arguments are the results of
    /// [`Self::news`] and [`Self::has_grown`].
    fn bad_news(
        &self,
        view: &View<'_>,
        news: Option<Severity>,
        has_grown: bool,
    ) -> Option<Message> {
        let severity = view.alarm()?;
        let last = &self.last.bookkeeping;
        // A new address has not heard of the beginning.
        if last.is_untold {
            return Some(self.message(view, Event::Opened, severity));
        }
        let lead = view.incident.services.get(&last.lead);
        let has_other_root = lead.is_some_and(|member| member.dependency.is_some());
        let is_news = news >= Some(view.audience.min_severity)
            || has_other_root
            || has_grown
            || self.has_other_share(view);
        // That is no surprise after a message that had too many services to name.
        let has_spread =
            view.incident.is_widespread && !last.is_widespread && self.last.more_services == 0;
        // Updates keep a pause, so that an outage that grows by steps is a handful of messages.
        let is_due =
            has_spread || self.last.is_acknowledgement() || has_passed(last.at, UPDATE, view.now);
        let is_graver = severity > self.last.severity;
        let is_told_now = is_graver || (is_news && is_due);
        if !is_told_now {
            return None;
        }
        // An update never lowers the severity. That is left to an improvement, which waits for the page to close.
        let mut update = self.message(view, Event::Updated, severity.max(self.last.severity));
        let reported = last.reported.unwrap_or(last.at);
        update.bookkeeping.rings_again =
            news == Some(Severity::Critical) && has_passed(reported, RELAPSE, view.now);
        let is_about_known_outages = news.is_none() && !is_graver;
        update.bookkeeping.reported = is_about_known_outages.then_some(reported);
        Some(update)
    }

    /// The message that is due if the page has closed while some instances still fail.
    fn improvement(&self, view: &View<'_>) -> Option<Message> {
        if self.last.severity == Severity::Warning || !view.is_only_ticket() || view.is_firing() {
            return None;
        }
        // For a receiver that wants no warnings, the incident ends here.
        let wants_warnings = view.audience.min_severity == Severity::Warning;
        let event = if wants_warnings { Event::Improved } else { Event::Ended };
        Some(self.message(view, event, Severity::Warning))
    }

    /// Whether errors are not what the last message has said: they are notably more or fewer, have become an outage, or
    /// turn out to be what has looked like one. So it is if a service that was slow now fails outright.
    fn has_other_share(&self, view: &View<'_>) -> bool {
        let mut leading = self.last.services.iter().filter(|told| told.follows.is_none());
        leading.any(|told| {
            let Some(health) = view.paging_health(&told.name) else { return false };
            if told.is_slow && !view.incident.services[&told.name].description.is_slow {
                return true;
            }
            match (told.error_percent, health.errors()) {
                (Some(percent), _) => percent.abs_diff(health.failing_percent()) >= NOTABLE,
                (None, now) => now.is_some(),
            }
        })
    }

    /// Whether a service has gone down that the receiver takes to serve in part, or to be unaffected. Notes the known
    /// extent as seen.
    fn has_grown(&mut self, view: &View<'_>) -> bool {
        let mut has_grown = false;
        for Spread { key, pages } in view.extent() {
            if !self.knows_extent || self.known.contains_key(&key) {
                self.known.insert(key, view.now);
            } else if pages {
                has_grown = true;
            }
        }
        if view.alarm().is_some() {
            self.knows_extent = true;
        }
        has_grown
    }

    /// The severity of the worst trouble that the receiver has not heard of. Services share an incident by inference,
    /// which must not silence the outage of one. Notes the known troubles as seen.
    fn news(&mut self, view: &View<'_>) -> Option<Severity> {
        let mut worst = None;
        for Trouble { key, severity, is_news } in view.troubles() {
            if let Some(seen) = self.known.get_mut(&key) {
                *seen = view.now;
            } else if is_news {
                worst = worst.max(Some(severity));
            }
        }
        worst
    }
}
