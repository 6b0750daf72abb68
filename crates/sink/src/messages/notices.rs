//! Decides without I/O which messages about notices a receiver is due, and words them.
//!
//! A notice is told when it begins, when it becomes urgent, and when there is evidence of its end.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;

use rollcall_judge::{
    alarm::Alarm,
    incident::{Millis, list, why},
    page::timing::{SCHEDULED_PROBE, has_passed},
};
use rollcall_model::{Reason, compact::Pairs, hash};
use rollcall_monitor::{
    blind_spots::{Cause, Statement},
    notices::{CUT_OFF, Notice, Notices, THROTTLED, Topic},
    profiles::Profiles,
};

use super::{
    message::{
        About, Event, Kind, MAX_SERVICES, Memory, Message, Service, Severity, whole_seconds,
    },
    view::{Audience, FailureKey},
    wording::{MAX_NAMED, inert, lasted, names},
};

/// The first message waits for a scheduled probe of other checks, or so long at a daemon that does not lead its cluster.
/// The leader may be about to tell it, or its checks may only be here while their owner restarts.
const DEFERENCE: Millis = 5 * 60_000;

/// The shortest time between a message and one about further services.
const GROWTH_PAUSE: Millis = 10 * 60_000;

/// How long a notice must have been over before that is told.
const END_WAIT: Millis = 60_000;

/// The same after a relapse, as when only some servers behind one address have the new certificate.
const LONG_END_WAIT: Millis = 6 * 3_600_000;

/// For how long after its end a notice counts as a relapse.
const RELAPSE: Millis = 86_400_000;

/// What a receiver knows of notices.
#[derive(Debug, Default)]
pub(super) struct NoticePlan {
    /// The last message about each that is open, and since when it has seemed to be over.
    told: BTreeMap<Topic, (Arc<Message>, Option<Millis>)>,
    /// Since when each that is untold has been due.
    waiting: BTreeMap<Topic, Millis>,
    ended: BTreeMap<Topic, Millis>,
}

/// All that messages about notices follow from, at one moment.
pub(super) struct Outlook<'a> {
    pub(super) notices: &'a Notices,
    pub(super) profiles: &'a Profiles,
    pub(super) audience: &'a Audience,
    /// What the leader of the cluster has told, if that is another daemon.
    pub(super) leaders: Option<&'a BTreeSet<Topic>>,
    pub(super) is_muted: &'a dyn Fn(&str) -> bool,
    /// Whether other daemons probe checks of a service.
    pub(super) is_shared: &'a dyn Fn(&str) -> bool,
    pub(super) now: Millis,
}

impl NoticePlan {
    /// Continues after these messages.
    pub(super) fn new(told: &[Arc<Message>]) -> Self {
        let each = told.iter().filter_map(|it| Some((it.topic()?.clone(), (Arc::clone(it), None))));
        Self { told: each.collect(), ..Self::default() }
    }

    /// Those that it has told and still sees. Of a check that has moved, its new owner has to tell.
    pub(super) fn topics(&self, notices: &Notices) -> BTreeSet<Topic> {
        self.told.keys().filter(|it| notices.due.contains_key(it)).cloned().collect()
    }

    /// Whether no message can fall due by time alone.
    pub(super) fn is_idle(&self) -> bool {
        self.told.is_empty() && self.waiting.is_empty()
    }

    /// The messages that are due now. They count as told from here on.
    pub(super) fn next(&mut self, outlook: &Outlook<'_>) -> Vec<Arc<Message>> {
        let (now, waiting) = (outlook.now, std::mem::take(&mut self.waiting));
        self.ended.retain(|_, at| !has_passed(*at, RELAPSE, now));
        let mut present: BTreeMap<_, _> = outlook.due().map(|it| (it.topic.clone(), it)).collect();
        let mut due = Vec::new();
        for (topic, (last, over)) in &mut self.told {
            let notice = present.remove(topic);
            let is_over = notice.is_none() && !outlook.may_last(topic, last);
            *over = is_over.then(|| over.unwrap_or(now));
            if over.is_some_and(|since| has_passed(since, end_wait(topic, last), now)) {
                due.push(outlook.end(topic, last));
            }
            due.extend(notice.and_then(|it| outlook.update(&it, last)));
        }
        for (topic, notice) in present {
            let is_told = outlook.leaders.is_some_and(|it| it.contains(&topic));
            let since = waiting.get(&topic).copied().filter(|_| !is_told).unwrap_or(now);
            if has_passed(since, outlook.first_wait(&notice), now) {
                let mut message = outlook.message(&notice, Event::Opened);
                // A blind spot must not stay open for long, or the next one would go untold.
                message.memory.is_relapse =
                    self.ended.contains_key(&topic) && !notice.is_blind_spot;
                due.push(message);
            } else {
                self.waiting.insert(topic, since);
            }
        }
        let due: Vec<_> = due.into_iter().map(Arc::new).collect();
        for (topic, message) in due.iter().filter_map(|it| Some((it.topic()?.clone(), it))) {
            if message.event.is_last() {
                self.told.remove(&topic);
                self.ended.insert(topic, now);
            } else {
                self.told.insert(topic, (Arc::clone(message), None));
            }
        }
        due
    }
}

/// How long a notice must have been over before that is told.
fn end_wait(topic: &Topic, last: &Message) -> Millis {
    match Cause::of(topic) {
        // The next leader will not know that it was told.
        Some(Cause::ApiServer | Cause::Watches) => 0,
        Some(_) | None if last.memory.is_relapse => LONG_END_WAIT,
        Some(_) | None => END_WAIT,
    }
}

const fn severity(notice: &Notice) -> Severity {
    if notice.is_urgent { Severity::Critical } else { Severity::Warning }
}

impl Outlook<'_> {
    /// The notices as far as they concern the receiver.
    fn due(&self) -> impl Iterator<Item = Notice> {
        let all = self.notices.due.values();
        let parts = all.map(|notice| {
            let mut part = notice.clone();
            part.services.retain(|it| {
                self.audience.hears_of(it, &self.labels(notice, it)) && !(self.is_muted)(it)
            });
            let pages = |name| {
                let never_pages =
                    self.profiles.get(name).is_some_and(|profile| profile.never_pages);
                Alarm::of_certificate(notice.is_urgent, never_pages) == Alarm::Page
            };
            part.is_urgent &= if part.is_blind_spot {
                !self.audience.leaves_blind_spots
            } else {
                part.services.iter().any(pages)
            };
            part
        });
        let is_concerned = |it: &Notice| {
            !it.services.is_empty() || (it.is_blind_spot && !self.audience.leaves_blind_spots)
        };
        parts
            .filter(move |it| is_concerned(it) && severity(it) >= self.audience.min_notice_severity)
    }

    /// How long a notice must have been due before it is told. A blind spot has had its wait.
    fn first_wait(&self, notice: &Notice) -> Millis {
        let delay = Millis::try_from(self.audience.delay.as_millis()).unwrap_or(Millis::MAX);
        match (notice.is_blind_spot, self.leaders) {
            (true, None) => delay,
            (true, Some(_)) => delay + SCHEDULED_PROBE,
            (false, None) => SCHEDULED_PROBE,
            (false, Some(_)) => DEFERENCE,
        }
    }

    fn labels(&self, notice: &Notice, service: &str) -> Pairs {
        let known = || self.profiles.get(service).map(|it| &it.labels);
        notice.labels.get(service).or_else(known).cloned().unwrap_or_default()
    }

    fn may_last(&self, topic: &Topic, last: &Message) -> bool {
        let services = || last.services.iter().map(|it| &it.name);
        let is_valid = matches!(topic, Topic::Certificate(expiry) if *expiry > self.now);
        self.notices.may_last(topic, services())
            || services().any(|it| (self.is_muted)(it))
            || (is_valid && self.may_have_moved(last))
    }

    /// Whether another daemon may have the checks of a certificate now. That goes on under the same key.
    fn may_have_moved(&self, last: &Message) -> bool {
        let is_elsewhere =
            |it: &ArcStr| !self.notices.certified.contains(it) && (self.is_shared)(it);
        last.kind == Kind::Certificate && last.services.iter().any(|it| is_elsewhere(&it.name))
    }

    fn update(&self, notice: &Notice, last: &Message) -> Option<Message> {
        let is_new = |it: &ArcStr| !last.memory.troubles.contains(&FailureKey::of(it, false));
        let has_grown = || {
            Cause::of(&notice.topic).is_none()
                && has_passed(last.memory.at, GROWTH_PAUSE, self.now)
                && notice.services.iter().any(is_new)
        };
        // One of many short cuts has lasted.
        let has_lasted = notice.is_blind_spot && last.memory.is_relapse;
        let is_news =
            last.memory.is_untold || has_lasted || severity(notice) > last.severity || has_grown();
        let event = is_news.then_some(if last.memory.is_untold {
            Event::Opened
        } else {
            Event::Updated
        })?;
        let mut message = self.message(notice, event);
        (message.key, message.began) = (last.key.clone(), last.began.clone());
        message.memory.is_relapse = last.memory.is_relapse && !has_lasted;
        Some(message)
    }

    fn message(&self, notice: &Notice, event: Event) -> Message {
        let Self { audience, now, .. } = *self;
        let services: Vec<_> = notice.services.iter().cloned().collect();
        let (kind, key, title, lines) = match &notice.topic {
            // Daemons that see the same certificate open the same incident of a pager.
            Topic::Certificate(expiry) => {
                let whose = if notice.is_of_issuer {
                    "a certificate in the chain"
                } else {
                    "the certificate"
                };
                let title =
                    format!("{whose} of {} expires in {}", names(&services), left(expiry - now));
                let mut lines = vec![format!("It is valid until {}", why::moment(*expiry))];
                let example = Some(&notice.example).filter(|it| !it.is_empty());
                lines.extend(example.map(|it| format!("It is served at {it}")));
                (Kind::Certificate, format!("certificate-{}", expiry / 1000), title, lines)
            }
            Topic::NoResult(reason) => {
                let (title, lines) = of_no_result(notice, reason, &audience.place());
                let key = format!("no-result-{:010x}", hash::check(&audience.node, reason) >> 24);
                (Kind::NoResult, key, title, lines)
            }
        };
        let mut lines: Vec<_> = lines.iter().map(|it| inert(it)).collect();
        if let Some(further) = services.get(MAX_NAMED..).filter(|it| !it.is_empty()) {
            lines.push(inert(&format!("Also: {}", list(further, MAX_SERVICES))));
        }
        let first = services.first().cloned().unwrap_or_default();
        let about =
            About::of(self.profiles.get(&first).map(Arc::as_ref), &self.labels(notice, &first));
        let prefix = if event == Event::Updated { "Update: " } else { "" };
        let troubles = services.iter().map(|it| FailureKey::of(it, false)).collect();
        Message {
            incident: key.clone(),
            ack_id: String::new(),
            key,
            kind,
            event,
            severity: severity(notice),
            title: inert(&format!("{prefix}{title}")),
            cause: lines.clone(),
            lines: Some(lines.into_iter().chain(about.lines(&first)).collect()),
            about,
            acknowledged_by: None,
            site: None,
            services: services.iter().take(MAX_SERVICES).map(Service::named).collect(),
            more_services: services.len().saturating_sub(MAX_SERVICES),
            began: whole_seconds(now),
            duration: lasted(0),
            link: match &services[..] {
                [only] => audience.links.service(only),
                _ => audience.links.overview(),
            },
            node: audience.node.clone(),
            is_test: false,
            is_unresolved: false,
            memory: Memory {
                at: now,
                troubles,
                topic: Some(notice.topic.clone()),
                ..Memory::default()
            },
        }
    }

    fn end(&self, topic: &Topic, last: &Message) -> Message {
        let services: Vec<_> = last.services.iter().map(|it| it.name.clone()).collect();
        let who = match last.more_services {
            0 => names(&services),
            more => format!("{} services", services.len() + more),
        };
        let title = match topic {
            Topic::Certificate(_)
                if services.iter().all(|it| self.notices.certified.contains(it)) =>
            {
                format!("Resolved: the certificate of {who} has been renewed")
            }
            Topic::Certificate(_) => {
                format!("Resolved: no check sees the old certificate of {who} any more")
            }
            Topic::NoResult(_) => {
                match Cause::of(topic).filter(|it| *it != Cause::CutOff || services.is_empty()) {
                    Some(cause) => format!("Resolved: {}", cause.end(&self.audience.place())),
                    None => format!("Resolved: no check of {who} lacks a result any more"),
                }
            }
        };
        let (title, cause, lines) = (inert(&title), Vec::new(), Some(Vec::new()));
        let end =
            Message { event: Event::Ended, title, cause, lines, ..last.clone() }.due_at(self.now);
        if !self.may_have_moved(last) {
            return end;
        }
        // Whether it has been renewed is not known here, so only those who keep a list hear of it.
        let title = inert(&format!("Followed by another daemon: the certificate of {who}"));
        Message { event: Event::Merged, title, is_unresolved: true, ..end }
    }
}

/// The title and the lines about checks without a result, or about a blind spot.
fn of_no_result(notice: &Notice, reason: &str, place: &str) -> (String, Vec<String>) {
    let who = names(&notice.services.iter().cloned().collect::<Vec<_>>());
    let has_services = !notice.services.is_empty();
    // The news of a cut is what has been missed.
    let statement =
        Statement::of(notice, place).filter(|_| !(notice.topic.is_cut_off() && has_services));
    let (title, effect, unchecked) = match statement {
        Some(it) => (
            it.headline,
            it.cause.meanwhile(),
            has_services.then(|| format!("Without a result: {who}")),
        ),
        None => (without_result(reason, &who, place), "An outage there would go unnoticed", None),
    };
    let lines = [effect, &notice.example].into_iter().filter(|it| !it.is_empty());
    (title, lines.map(str::to_owned).chain(unchecked).collect())
}

/// The title for services that lack a result. One about a cut mostly arrives when that is over.
fn without_result(reason: &str, who: &str, place: &str) -> String {
    if reason == CUT_OFF {
        return format!("rollcall{place} was cut off from the network, and could not check {who}");
    }
    let why = match Reason::named(reason) {
        Some(reason) => why::of_own_fault(reason),
        None if reason == THROTTLED => "every probe gets 429 Too Many Requests",
        None => "no probe is completed in time",
    };
    format!("{who} cannot be checked{place}: {why}")
}

/// In days, or in hours or minutes if there are few; to the nearest.
fn left(time: Millis) -> String {
    let seconds = Duration::from_millis(time.max(0).unsigned_abs()).as_secs();
    let mut units = [(86_400, "days"), (3600, "hours"), (60, "minutes")].into_iter();
    match units.find(|(size, _)| seconds >= 2 * size) {
        Some((size, unit)) => format!("{} {unit}", (seconds + size / 2) / size),
        None => "a moment".to_owned(),
    }
}
