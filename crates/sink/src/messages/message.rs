//! A message about an incident or a notice. Its fields are those of templates and of the outbox's file: a new one
//! needs a default.
//!
//! `compose` writes the message about an incident, and `services` chooses and orders the services that it names.

use std::{fmt, sync::Arc};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

mod compose;
mod services;

use rollcall_judge::{
    alarm::Alarm,
    incident::{Millis, why::Why},
    service::Verdict,
};
use rollcall_model::{clock::Timestamp, compact::Pairs};
use rollcall_monitor::{notices::Topic, profiles::Profile};

pub use self::compose::{Account, Summary};
use super::{
    backlog::Meanwhile,
    view::FailureKey,
    wording::{self, headline, inert},
};
use crate::{delivery::Notification, witness::News};

/// Most services that a message describes.
pub(super) const MAX_SERVICES: usize = 10;

/// Most troubles by which another daemon recognises an incident.
const MAX_TROUBLES: usize = 16;

#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Severity {
    #[default]
    Warning,
    Critical,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Event {
    Opened,
    /// The incident is more severe, concerns further services, or has another cause.
    Updated,
    /// The incident is still critical, and nobody has acknowledged it.
    Reminder,
    Improved,
    Ended,
    /// The incident goes on as a part of another that was told.
    Merged,
}

/// What a message is about.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    #[default]
    Incident,
    Certificate,
    NoResult,
    /// Only templates see it. Such a message is stored as [`Self::NoResult`], which earlier releases can read.
    Warning,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// The key that all messages about one outage share, although the id of its incident may change.
    pub(super) key: String,
    pub(super) incident: String,
    /// The id that acknowledges the receiver's part of the incident. Empty for a notice, and from earlier releases.
    #[serde(default)]
    pub(super) ack_id: String,
    #[serde(default)]
    pub(super) kind: Kind,
    pub(super) event: Event,
    pub(super) severity: Severity,
    pub(super) title: String,
    pub(super) cause: Vec<String>,
    /// What stands below the title. Release 0.2.0 has not stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lines: Option<Vec<String>>,
    pub(super) services: Vec<Service>,
    pub(super) more_services: usize,
    pub(super) began: String,
    pub(super) duration: String,
    pub(super) link: Option<String>,
    #[serde(flatten)]
    pub(super) about: About,
    /// Who has acknowledged the incident, in an update that tells of nothing else.
    #[serde(default)]
    pub(super) acknowledged_by: Option<String>,
    /// The name of the cluster or site. It is added when the message is sent.
    #[serde(default)]
    pub(super) site: Option<String>,
    /// The daemon that sends it.
    pub(super) node: String,
    /// Whether it is a sample, and about no real incident.
    pub(super) is_test: bool,
    /// Whether it is the last message, although a service is not known to have recovered.
    #[serde(default)]
    pub(super) is_unresolved: bool,
    /// The state that the next message is compared with. Files and templates know it as `memory`.
    #[serde(rename = "memory")]
    pub(super) bookkeeping: Bookkeeping,
}

/// The profile of the service that a message names first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct About {
    pub(super) labels: Pairs,
    pub(super) description: Option<String>,
    pub(super) runbook_url: Option<ArcStr>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Service {
    pub(super) name: ArcStr,
    pub(super) failing: usize,
    pub(super) total: usize,
    /// The percentage of intermittent errors, if it has any.
    #[serde(default)]
    pub(super) error_percent: Option<u8>,
    /// Whether its probes only take too long.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_slow: bool,
    pub(super) follows: Option<ArcStr>,
    pub(super) instances: Vec<ArcStr>,
    pub(super) detail: String,
    /// The verdict. Like the fields below, it only serves the order and the words while the message is written.
    #[serde(skip)]
    pub(super) verdict: Verdict,
    #[serde(skip)]
    pub(super) why: Option<Why>,
    #[serde(skip)]
    pub(super) is_node: bool,
    /// Whether it is only inferred to follow another of the services.
    #[serde(skip)]
    pub(super) is_affected: bool,
}

/// What decides whether a further message is news.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a message")]
pub(super) struct Bookkeeping {
    /// When the message fell due.
    pub(super) at: Millis,
    /// When the last further outage was told, if this only says more about known ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reported: Option<Millis>,
    /// When the last message fell due that asked for attention, if this only tells of an acknowledgement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reminded: Option<Millis>,
    /// The service that the message names first.
    pub(super) lead: ArcStr,
    /// The keys of the troubles that the message tells of. A notice has one for each service.
    pub(super) troubles: Vec<FailureKey>,
    /// The keys of the [extent](super::view::View::extent). Releases up to 0.3.0 have not stored them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) extent: Option<Vec<FailureKey>>,
    pub(super) is_widespread: bool,
    /// The keys of the acknowledgements that have been told.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) acknowledgements: Vec<u64>,
    /// Whether an end of the same incident has been told.
    pub(super) is_relapse: bool,
    /// Whether its incident was first told without etcd, and so under a key of this daemon alone.
    #[serde(rename = "is_alone")]
    pub(super) began_without_etcd: bool,
    /// Whether it is about a further outage, long after the last message.
    pub(super) rings_again: bool,
    /// The key under which another daemon has told of its incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) alias: Option<String>,
    /// What its notice is about; `None` for an incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) topic: Option<Topic>,
    /// The services that are still slow or warn, if it is about such.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) warned: Vec<ArcStr>,
    /// Whether it has gone to an address that the receiver no longer has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_untold: bool,
    /// What has happened while the message has waited in the outbox. `backlog` derives it anew after a restart.
    #[serde(skip)]
    pub(super) meanwhile: Option<Meanwhile>,
    /// Whether the message says that it is late. That is decided when it is sent.
    #[serde(skip)]
    pub(super) is_late: bool,
}

impl Message {
    /// What it adds to the journal of its incident. Reminders, good news and the word of an acknowledgement add nothing.
    pub(super) fn news(&self) -> Option<News> {
        let is_news = matches!(self.event, Event::Opened | Event::Updated)
            && self.kind == Kind::Incident
            && self.acknowledged_by.is_none();
        is_news.then(|| News {
            service: self.bookkeeping.lead.clone(),
            alarm: if self.severity == Severity::Critical { Alarm::Page } else { Alarm::Ticket },
            is_update: self.event == Event::Updated && !self.bookkeeping.rings_again,
        })
    }
}

impl From<Alarm> for Severity {
    fn from(alarm: Alarm) -> Self {
        match alarm {
            Alarm::Ticket => Self::Warning,
            Alarm::Page => Self::Critical,
        }
    }
}

impl Event {
    pub(super) const fn is_last(self) -> bool {
        matches!(self, Self::Ended | Self::Merged)
    }
}

impl About {
    /// The `labels` are those by which the receiver was chosen.
    pub(super) fn of(profile: Option<&Profile>, labels: &Pairs) -> Self {
        Self {
            labels: labels
                .iter()
                .map(|(name, value)| (name.clone(), inert(value).into()))
                .collect(),
            description: profile.and_then(|profile| profile.description.as_deref()).map(inert),
            runbook_url: profile.and_then(|profile| profile.runbook_url.clone()),
        }
    }

    /// The lines that the profile adds below the title.
    pub(super) fn lines(&self, service: &str) -> impl Iterator<Item = String> + use<> {
        let service = inert(service);
        let description = self.description.as_ref().map(|text| format!("About {service}: {text}"));
        let pairs: Vec<_> =
            self.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let labels =
            (!pairs.is_empty()).then(|| format!("Labels of {service}: {}", pairs.join(", ")));
        description.into_iter().chain(labels)
    }
}

impl Message {
    pub(super) const fn topic(&self) -> Option<&Topic> {
        self.bookkeeping.topic.as_ref()
    }

    /// Whether it is about services that are slow or warn.
    pub(super) const fn is_of_warnings(&self) -> bool {
        matches!(self.topic(), Some(Topic::Warning(_)))
    }

    pub(super) const fn is_acknowledgement(&self) -> bool {
        self.acknowledged_by.is_some()
    }

    /// The message with the name of a cluster or site before its title, where a phone does not cut it off.
    pub(super) fn at(self, site: Option<&str>) -> Self {
        let Some(site) = site.map(inert) else { return self };
        Self { title: format!("[{site}] {}", self.title), site: Some(site), ..self }
    }

    /// Whether somebody should look at it at once.
    pub(super) fn is_urgent(&self) -> bool {
        (self.severity == Severity::Critical || self.is_test)
            && !self.event.is_last()
            && !self.is_acknowledgement()
            && self.bookkeeping.meanwhile.is_none()
    }

    /// Dates a message, which may have been made from an earlier one.
    pub(super) const fn due_at(mut self, now: Millis) -> Self {
        self.bookkeeping.at = now;
        self
    }

    /// The key under which the receiver knows its incident.
    pub(super) fn receivers_key(&self) -> &str {
        self.bookkeeping.alias.as_deref().unwrap_or(&self.key)
    }

    /// The last message about an incident that has merged into another, or is no longer known.
    pub(super) fn closed(&self, event: Event) -> Self {
        let how =
            if event == Event::Merged { "Part of another incident" } else { "No longer followed" };
        let what = headline(&self.services, true, self.bookkeeping.is_widespread);
        Self {
            event,
            title: inert(&format!("{how}: {what}")),
            cause: Vec::new(),
            lines: None,
            acknowledged_by: None,
            is_unresolved: true,
            ..self.clone()
        }
    }

    /// A short end under `key`, for a daemon that takes over and does not know the incident.
    pub(super) fn fallback_end(&self, key: &str) -> Self {
        let mut end = Self { key: key.to_owned(), ..self.closed(Event::Ended) };
        end.more_services += end.services.len().saturating_sub(1);
        end.services.truncate(1);
        for service in &mut end.services {
            service.instances = Vec::new();
            service.detail = String::new();
        }
        end.about.description = None;
        end.about.runbook_url = None;
        end.bookkeeping.troubles.truncate(MAX_TROUBLES);
        end.bookkeeping.alias = None;
        end.bookkeeping.extent = None;
        end.bookkeeping.rings_again = false;
        end
    }

    /// The lines below the title. They are derived from the cause and the services if the message has none of its own.
    pub(super) fn lines(&self) -> Vec<String> {
        if let Some(lines) = &self.lines {
            return lines.clone();
        }
        let mut lines = self.cause.clone();
        if !self.event.is_last() {
            lines.extend(wording::evidence(&self.services, self.more_services, &self.title));
        }
        lines
    }

    pub(super) fn footer(&self) -> String {
        let Self { began, node, .. } = self;
        let incident = if self.ack_id.is_empty() { &self.incident } else { &self.ack_id };
        inert(&match (self.kind, self.event) {
            (Kind::Incident, Event::Reminder) => {
                format!(
                    "Began {began} · seen by {node} · to stop reminders: rollcall ack {incident}"
                )
            }
            (Kind::Incident, _) => format!("Began {began} · incident {incident} · seen by {node}"),
            (Kind::Certificate | Kind::NoResult | Kind::Warning, _) => format!("Seen by {node}"),
        })
    }
}

impl Service {
    pub(super) fn named(name: &ArcStr) -> Self {
        Self { name: name.clone(), ..Self::default() }
    }

    /// Whether no other service explains its failure, be that declared or inferred.
    pub(super) const fn leads(&self) -> bool {
        self.follows.is_none() && !self.is_affected
    }

    fn into_inert(self) -> Self {
        Self { detail: inert(&self.detail), ..self }
    }
}

/// A time such as `2026-11-20T14:00:03Z`.
pub(crate) fn whole_seconds(at: Millis) -> String {
    Timestamp::from_seconds(at.div_euclid(1000)).to_string().replace(".000", "")
}

impl Notification for Message {
    type Subject = String;

    const IS_SUPERSEDED: bool = false;
    const CAPACITY: usize = 1000;
    const BATCH: usize = 1;

    fn subject(&self) -> String {
        self.key.clone()
    }

    fn is_end(&self) -> bool {
        self.event.is_last()
    }

    fn rank(&self) -> u8 {
        0
    }

    /// No size is needed, since each message travels alone.
    fn size(&self) -> usize {
        0
    }

    fn is_saved(&self) -> bool {
        true
    }

    fn summary(self: &Arc<Self>) -> Arc<Self> {
        Arc::clone(self)
    }

    /// The end of the incident is still sent, in case the same people are behind the new address.
    fn for_new_address(&self) -> Option<Self> {
        let mut message = self.clone();
        message.bookkeeping.is_untold = true;
        Some(message)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)
    }
}
