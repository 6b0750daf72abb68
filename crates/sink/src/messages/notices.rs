//! Decides without I/O which messages about notices a receiver is due. `compose` words them.
//!
//! A notice is told when it begins, when it becomes urgent, and when there is evidence of its end. Several `warnings`
//! share a message, so they have a plan of their own.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arcstr::ArcStr;

mod compose;
mod warnings;

pub(crate) use self::compose::certificate_title;
use rollcall_judge::{
    alarm::Alarm,
    incident::Millis,
    page::timing::{SCHEDULED_PROBE, has_passed},
};
use rollcall_model::compact::Pairs;
use rollcall_monitor::{
    blind_spots::Cause,
    notices::{Notice, Notices, Topic},
    profiles::Profiles,
};

use self::warnings::WarningPlan;
use super::{
    audience::Audience,
    message::{Event, Kind, Message, Severity},
    view::FailureKey,
};

/// How long the first message waits at a daemon that does not lead its cluster. The leader may be about to tell it, or
/// its checks may only be here while their owner restarts.
const DEFERENCE: Millis = 5 * 60_000;

/// The shortest time between a message and one about further services.
const GROWTH_PAUSE: Millis = 10 * 60_000;

/// How long a notice must have been over before that is told.
const END_WAIT: Millis = 60_000;

/// The wait before an end after a relapse, as when only some servers behind one address have the new certificate.
const LONG_END_WAIT: Millis = 6 * 3_600_000;

/// For how long after its end a notice counts as a relapse.
const RELAPSE: Millis = 86_400_000;

/// What a receiver knows of notices.
#[derive(Debug, Default)]
pub(super) struct NoticePlan {
    /// The notices that the receiver takes to be open.
    told: BTreeMap<Topic, OpenNotice>,
    /// Since when each notice that is untold has been due.
    waiting: BTreeMap<Topic, Millis>,
    /// When the end of each notice was told, for as long as it can relapse.
    ended: BTreeMap<Topic, Millis>,
    warnings: WarningPlan,
}

/// A notice that has been told, and whose end has not.
#[derive(Debug)]
struct OpenNotice {
    /// The last message about the notice.
    last: Arc<Message>,
    /// Since when the notice has seemed to be over, without a break.
    over_since: Option<Millis>,
}

/// All that messages about notices follow from, at one moment.
pub(super) struct Outlook<'a> {
    pub(super) notices: &'a Notices,
    pub(super) profiles: &'a Profiles,
    pub(super) audience: &'a Audience,
    /// What the leader of the cluster has told, if that is another daemon.
    pub(super) leaders: Option<&'a BTreeSet<Topic>>,
    pub(super) is_muted: &'a dyn Fn(&str) -> bool,
    /// Whether the warning of a service neither begins nor ends.
    pub(super) withholds_warning: &'a dyn Fn(&str) -> bool,
    /// Whether other daemons probe checks of a service.
    pub(super) is_shared: &'a dyn Fn(&str) -> bool,
    pub(super) now: Millis,
}

impl NoticePlan {
    /// Continues after these messages.
    pub(super) fn new(told: &[Arc<Message>]) -> Self {
        let (of_warnings, others): (Vec<_>, Vec<_>) =
            told.iter().partition(|message| message.is_of_warnings());
        let open = others.into_iter().filter_map(|message| {
            let topic = message.topic()?.clone();
            Some((topic, OpenNotice::after(message)))
        });
        Self { told: open.collect(), warnings: WarningPlan::new(of_warnings), ..Self::default() }
    }

    /// The topics that this daemon has told of and still sees. Of a check that has moved, its new owner has to tell.
    pub(super) fn topics(&self, notices: &Notices) -> BTreeSet<Topic> {
        let told = self.told.keys().cloned().chain(self.warnings.topics());
        told.filter(|topic| notices.due.contains_key(topic)).collect()
    }

    /// Whether no message can fall due by time alone.
    pub(super) fn is_idle(&self) -> bool {
        self.told.is_empty() && self.waiting.is_empty() && self.warnings.is_idle()
    }

    /// The messages that are due now. They count as told from here on.
    pub(super) fn next(&mut self, outlook: &Outlook<'_>) -> Vec<Arc<Message>> {
        let now = outlook.now;
        let waiting = std::mem::take(&mut self.waiting);
        self.ended.retain(|_, at| !has_passed(*at, RELAPSE, now));
        let (warnings, others): (Vec<_>, Vec<_>) =
            outlook.due().partition(|notice| notice.topic.warned().is_some());
        let mut present: BTreeMap<_, _> =
            others.into_iter().map(|notice| (notice.topic.clone(), notice)).collect();
        let mut due = Vec::new();
        for (topic, open) in &mut self.told {
            let notice = present.remove(topic);
            if let Some(message) = open.follow_up(topic, notice.as_ref(), outlook) {
                due.push(message);
            }
        }
        for (topic, notice) in present {
            // While the leader has told of a notice, the wait begins anew each time, so that this daemon does not.
            let has_leader_told = outlook.leaders.is_some_and(|topics| topics.contains(&topic));
            let since =
                if has_leader_told { now } else { waiting.get(&topic).copied().unwrap_or(now) };
            if has_passed(since, outlook.first_wait(&notice), now) {
                let mut message = outlook.message(&notice, Event::Opened);
                // A blind spot must not stay open for long, or the next one would go untold.
                message.bookkeeping.is_relapse =
                    self.ended.contains_key(&topic) && !notice.is_blind_spot;
                due.push(message);
            } else {
                self.waiting.insert(topic, since);
            }
        }
        let mut due: Vec<_> = due.into_iter().map(Arc::new).collect();
        for message in &due {
            self.note(message, now);
        }
        due.extend(self.warnings.next(warnings, outlook));
        due
    }

    /// Takes a message as told.
    fn note(&mut self, message: &Arc<Message>, now: Millis) {
        let Some(topic) = message.topic().cloned() else { return };
        if message.event.is_last() {
            self.told.remove(&topic);
            self.ended.insert(topic, now);
        } else {
            self.told.insert(topic, OpenNotice::after(message));
        }
    }
}

impl OpenNotice {
    fn after(message: &Arc<Message>) -> Self {
        Self { last: Arc::clone(message), over_since: None }
    }

    /// The update or the end that is due. The `notice` is `None` if it is no longer due for the receiver.
    fn follow_up(
        &mut self,
        topic: &Topic,
        notice: Option<&Notice>,
        outlook: &Outlook<'_>,
    ) -> Option<Message> {
        if let Some(notice) = notice {
            self.over_since = None;
            return outlook.update(notice, &self.last);
        }
        // Lack of news is no end.
        if outlook.may_last(topic, &self.last) {
            self.over_since = None;
            return None;
        }
        let over_since = *self.over_since.get_or_insert(outlook.now);
        let is_due = has_passed(over_since, end_wait(topic, &self.last), outlook.now);
        is_due.then(|| outlook.end(topic, &self.last))
    }
}

/// How long a notice must have been over before that is told.
fn end_wait(topic: &Topic, last: &Message) -> Millis {
    match Cause::of(topic) {
        // The next leader will not know that it was told.
        Some(Cause::ApiServer | Cause::Watches) => 0,
        Some(_) | None if last.bookkeeping.is_relapse => LONG_END_WAIT,
        Some(_) | None => END_WAIT,
    }
}

const fn severity(notice: &Notice) -> Severity {
    if notice.is_urgent { Severity::Critical } else { Severity::Warning }
}

impl Outlook<'_> {
    /// The notices as far as they concern the receiver.
    fn due(&self) -> impl Iterator<Item = Notice> {
        let parts = self.notices.due.values().map(move |notice| self.part_of(notice));
        parts.filter(move |part| self.is_wanted(part))
    }

    /// A notice with only the receiver's services that are not muted. It stays urgent only if it may ring there.
    fn part_of(&self, notice: &Notice) -> Notice {
        let mut part = notice.clone();
        part.services.retain(|service| {
            self.audience.hears_of(service, &self.labels(notice, service))
                && !(self.is_muted)(service)
        });
        let pages = |service: &ArcStr| {
            let never_pages = self.profiles.get(service).is_some_and(|profile| profile.never_pages);
            Alarm::of_certificate(notice.is_urgent, never_pages) == Alarm::Page
        };
        let may_ring = if notice.is_blind_spot {
            !self.audience.leaves_blind_spots
        } else {
            part.services.iter().any(pages)
        };
        part.is_urgent = notice.is_urgent && may_ring;
        part
    }

    fn is_wanted(&self, part: &Notice) -> bool {
        // A blind spot concerns all services, whichever it names.
        let is_concerned =
            !part.services.is_empty() || (part.is_blind_spot && !self.audience.leaves_blind_spots);
        is_concerned && severity(part) >= self.audience.min_notice_severity
    }

    /// How long a notice must have been due before it is told.
    fn first_wait(&self, notice: &Notice) -> Millis {
        let delay = self.audience.delay_millis();
        match (notice.is_blind_spot, self.leaders) {
            // A blind spot has had its wait before it fell due.
            (true, None) => delay,
            (true, Some(_)) => delay + SCHEDULED_PROBE,
            // Other checks get a scheduled probe first, so that the message names them too.
            (false, None) => SCHEDULED_PROBE,
            (false, Some(_)) => DEFERENCE,
        }
    }

    /// The labels of a service. Those in the notice come first, since a hub may not know the service.
    fn labels(&self, notice: &Notice, service: &str) -> Pairs {
        let of_profile = || self.profiles.get(service).map(|profile| &profile.labels);
        notice.labels.get(service).or_else(of_profile).cloned().unwrap_or_default()
    }

    /// Whether a notice that is no longer due may go on nevertheless.
    fn may_last(&self, topic: &Topic, last: &Message) -> bool {
        let services = || last.services.iter().map(|service| &service.name);
        let is_valid = matches!(topic, Topic::Certificate(expiry) if *expiry > self.now);
        self.notices.may_last(topic, services())
            || services().any(|service| (self.is_muted)(service))
            || (is_valid && self.may_have_moved(last))
    }

    /// Whether another daemon may have the checks of a certificate now. That goes on under the same key.
    fn may_have_moved(&self, last: &Message) -> bool {
        let is_elsewhere =
            |name: &ArcStr| !self.notices.certified.contains(name) && (self.is_shared)(name);
        last.kind == Kind::Certificate
            && last.services.iter().any(|service| is_elsewhere(&service.name))
    }

    /// The next message about a notice that is still due, if there is news since the `last`.
    fn update(&self, notice: &Notice, last: &Message) -> Option<Message> {
        // One of many short cuts has lasted.
        let has_lasted = notice.is_blind_spot && last.bookkeeping.is_relapse;
        let event = if last.bookkeeping.is_untold {
            // A new address has not heard of the beginning.
            Event::Opened
        } else if has_lasted || severity(notice) > last.severity || self.has_grown(notice, last) {
            Event::Updated
        } else {
            return None;
        };
        let mut message = self.message(notice, event);
        message.key.clone_from(&last.key);
        message.began.clone_from(&last.began);
        message.bookkeeping.is_relapse = last.bookkeeping.is_relapse && !has_lasted;
        Some(message)
    }

    /// Whether it is time to tell of services that the `last` message has not named.
    fn has_grown(&self, notice: &Notice, last: &Message) -> bool {
        let is_new =
            |service: &ArcStr| !last.bookkeeping.troubles.contains(&FailureKey::of(service, false));
        // A cut or another blind spot is one warning, however many services it turns out to affect.
        Cause::of(&notice.topic).is_none()
            && has_passed(last.bookkeeping.at, GROWTH_PAUSE, self.now)
            && notice.services.iter().any(is_new)
    }
}
