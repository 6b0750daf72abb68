//! Words the messages about notices.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;

use rollcall_judge::incident::{Millis, list, why};
use rollcall_model::{Reason, hash};
use rollcall_monitor::{
    blind_spots::{Cause, Statement},
    notices::{CUT_OFF, Notice, THROTTLED, Topic},
};

use super::{Outlook, severity};
use crate::messages::{
    audience::Audience,
    message::{About, Bookkeeping, Event, Kind, MAX_SERVICES, Message, Service, whole_seconds},
    view::FailureKey,
    wording::{MAX_NAMED, inert, lasted, names},
};

/// The parts of a message that depend on the topic of its notice. The texts are not inert yet.
struct Draft {
    kind: Kind,
    /// The key of all messages about the notice.
    key: String,
    /// The title without the prefix for its event.
    title: String,
    /// The lines below the title.
    lines: Vec<String>,
}

impl Outlook<'_> {
    /// The first message about a notice, or an update.
    pub(super) fn message(&self, notice: &Notice, event: Event) -> Message {
        let Self { audience, now, .. } = *self;
        let services: Vec<_> = notice.services.iter().cloned().collect();
        let mut draft = match &notice.topic {
            Topic::Certificate(expiry) => Draft::of_certificate(notice, *expiry, now),
            Topic::NoResult(reason) => Draft::of_no_result(notice, reason, &services, audience),
            Topic::Warning(_) => return self.of_warnings(notice, &[]),
        };
        // The title names only the first few.
        if services.len() > MAX_NAMED {
            draft.lines.push(format!("Also: {}", list(&services[MAX_NAMED..], MAX_SERVICES)));
        }
        self.complete(draft, notice, &services, event)
    }

    /// The first message about services that have begun to be slow or to warn together.
    pub(super) fn of_warnings(&self, first: &Notice, further: &[Notice]) -> Message {
        let all: Vec<_> = std::iter::once(first).chain(further).collect();
        let services: Vec<_> = all.iter().flat_map(|notice| &notice.services).cloned().collect();
        let draft = Draft::of_warnings(&all, &services, self);
        let mut message = self.complete(draft, first, &services, Event::Opened);
        message.bookkeeping.warned = services;
        message
    }

    /// The message that says that the warnings of the services `over` have ended. It is the last if none is `left`.
    pub(super) fn end_of_warnings(
        &self,
        last: &Message,
        over: &[ArcStr],
        left: Vec<ArcStr>,
    ) -> Message {
        let still =
            (!left.is_empty()).then(|| inert(&format!("Not yet resolved: {}", names(&left))));
        let mut end = Message {
            event: if left.is_empty() { Event::Ended } else { Event::Improved },
            title: inert(&format!("Resolved: {}", no_more_warnings(&names(over)))),
            cause: Vec::new(),
            lines: Some(still.into_iter().collect()),
            services: over.iter().take(MAX_SERVICES).map(Service::named).collect(),
            more_services: over.len().saturating_sub(MAX_SERVICES),
            ..last.clone()
        };
        end.bookkeeping.warned = left;
        end.due_at(self.now)
    }

    /// The message for a draft about these `services`. The `notice` is that of the first.
    fn complete(
        &self,
        draft: Draft,
        notice: &Notice,
        services: &[ArcStr],
        event: Event,
    ) -> Message {
        let Self { audience, now, .. } = *self;
        let Draft { kind, key, title, lines } = draft;
        let lines: Vec<_> = lines.iter().map(|line| inert(line)).collect();
        let first = services.first().cloned().unwrap_or_default();
        let about =
            About::of(self.profiles.get(&first).map(Arc::as_ref), &self.labels(notice, &first));
        let prefix = if event == Event::Updated { "Update: " } else { "" };
        let troubles = services.iter().map(|service| FailureKey::of(service, false)).collect();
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
            link: match services {
                [only] => audience.links.service(only),
                _ => audience.links.overview(),
            },
            node: audience.node.clone(),
            is_test: false,
            is_unresolved: false,
            bookkeeping: Bookkeeping {
                at: now,
                troubles,
                topic: Some(notice.topic.clone()),
                ..Bookkeeping::default()
            },
        }
    }

    /// The message that ends the notice of the `last` one.
    pub(super) fn end(&self, topic: &Topic, last: &Message) -> Message {
        let services: Vec<_> = last.services.iter().map(|service| service.name.clone()).collect();
        let who = match last.more_services {
            0 => names(&services),
            more => format!("{} services", services.len() + more),
        };
        let mut end = Message { cause: Vec::new(), lines: Some(Vec::new()), ..last.clone() };
        if self.may_have_moved(last) {
            // Whether it has been renewed is not known here, so only those who keep a list hear of it.
            end.event = Event::Merged;
            end.title = inert(&format!("Followed by another daemon: the certificate of {who}"));
            end.is_unresolved = true;
        } else if last.kind == Kind::Certificate
            && services.iter().any(|service| self.notices.rejected.contains(service))
        {
            end.event = Event::Ended;
            end.title = inert(&format!(
                "Closed without a renewal: the certificate of {who} has been replaced by one that is not valid"
            ));
            end.is_unresolved = true;
        } else {
            end.event = Event::Ended;
            end.title = inert(&format!("Resolved: {}", self.resolution(topic, &services, &who)));
        }
        end.due_at(self.now)
    }

    /// The evidence that a notice about these `services` is over. `who` is the phrase that names them.
    fn resolution(&self, topic: &Topic, services: &[ArcStr], who: &str) -> String {
        // A certificate that is about to expire as well renews nothing.
        let is_due = |service: &ArcStr| {
            let mut due = self.notices.due.values();
            due.any(|notice| {
                matches!(notice.topic, Topic::Certificate(_)) && notice.services.contains(service)
            })
        };
        let is_certified =
            |service: &ArcStr| self.notices.certified.contains(service) && !is_due(service);
        match topic {
            Topic::Certificate(_) if services.iter().all(is_certified) => {
                format!("the certificate of {who} has been renewed")
            }
            Topic::Certificate(_) => format!("no check sees the old certificate of {who} any more"),
            Topic::Warning(_) => no_more_warnings(who),
            Topic::NoResult(_) => match Cause::of(topic) {
                // The message about a cut has named the services that it hid, if any, and so does its end.
                Some(cause) if cause != Cause::CutOff || services.is_empty() => {
                    cause.end(&self.audience.place())
                }
                Some(_) | None => format!("no check of {who} lacks a result any more"),
            },
        }
    }
}

impl Draft {
    fn of_certificate(notice: &Notice, expiry: Millis, now: Millis) -> Self {
        let mut lines = vec![format!("It is valid until {}", why::moment(expiry))];
        if !notice.example.is_empty() {
            lines.push(format!("It is served at {}", notice.example));
        }
        Self {
            kind: Kind::Certificate,
            // Daemons that see the same certificate open the same incident of a pager.
            key: notice.topic.certificate_key().unwrap_or_default(),
            title: certificate_title(notice, expiry - now),
            lines,
        }
    }

    /// The draft about warnings, of which each of the `services` has one.
    fn of_warnings(all: &[&Notice], services: &[ArcStr], outlook: &Outlook<'_>) -> Self {
        let symptoms: Vec<_> =
            all.iter().map(|notice| notice.symptom.clone().unwrap_or_default()).collect();
        let sentences = symptoms.iter().zip(services).map(|(symptom, name)| symptom.sentence(name));
        let (title, lines) = if let ([only], [symptom]) = (all, &symptoms[..]) {
            let example = (!only.example.is_empty()).then(|| only.example.clone());
            (symptom.sentence(&names(services)), example.into_iter().collect())
        } else {
            let predicate = match symptoms.iter().filter(|symptom| symptom.is_slow).count() {
                0 => "warn",
                slow if slow == all.len() => "are slow",
                _ => "are slow or warn",
            };
            let rest = services.get(MAX_SERVICES..).filter(|rest| !rest.is_empty());
            let also = rest.map(|rest| format!("Also: {}", list(rest, MAX_SERVICES)));
            let lines = sentences.take(MAX_SERVICES).chain(also).collect();
            (format!("{} {predicate}", names(services)), lines)
        };
        // The first service may have another ticket before this one has ended for all.
        let beginning = format!("{} {}", names(services), outlook.now);
        let key = format!("warning-{:010x}", hash::check(&outlook.audience.node, &beginning) >> 24);
        Self { kind: Kind::NoResult, key, title, lines }
    }

    /// The draft about checks without a result, or about a blind spot.
    fn of_no_result(
        notice: &Notice,
        reason: &str,
        services: &[ArcStr],
        audience: &Audience,
    ) -> Self {
        let who = names(services);
        let place = audience.place();
        // The news of a cut is what has been missed.
        let has_missed_checks = notice.topic.is_cut_off() && !services.is_empty();
        let blind_spot = if has_missed_checks { None } else { Statement::of(notice, &place) };
        let effect = blind_spot
            .as_ref()
            .map_or("An outage there would go unnoticed", |statement| statement.cause.meanwhile());
        let said = [effect, notice.example.as_str()].into_iter().filter(|line| !line.is_empty());
        let mut lines: Vec<_> = said.map(str::to_owned).collect();
        // The headline of a blind spot names no services.
        if blind_spot.is_some() && !services.is_empty() {
            lines.push(format!("Without a result: {who}"));
        }
        let title = match blind_spot {
            Some(statement) => statement.headline,
            None => without_result(reason, &who, &place),
        };
        let key = format!("no-result-{:010x}", hash::check(&audience.node, reason) >> 24);
        Self { kind: Kind::NoResult, key, title, lines }
    }
}

/// A title such as `the certificate of shop expires in 9 days`.
pub(crate) fn certificate_title(notice: &Notice, time_left: Millis) -> String {
    let whose = if notice.is_of_issuer { "a certificate in the chain" } else { "the certificate" };
    let services: Vec<_> = notice.services.iter().cloned().collect();
    format!("{whose} of {} expires in {}", names(&services), left(time_left))
}

fn no_more_warnings(who: &str) -> String {
    format!("no check of {who} is slow or warns any more")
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

/// The time that is left, to the nearest day, or to the nearest hour or minute if there are few.
fn left(time: Millis) -> String {
    let seconds = Duration::from_millis(time.max(0).unsigned_abs()).as_secs();
    let mut units = [(86_400, "days"), (3600, "hours"), (60, "minutes")].into_iter();
    match units.find(|(size, _)| seconds >= 2 * size) {
        Some((size, unit)) => format!("{} {unit}", (seconds + size / 2) / size),
        None => "a moment".to_owned(),
    }
}
