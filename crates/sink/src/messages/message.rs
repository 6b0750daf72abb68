//! A message about an incident or a notice. Its fields are those of templates and of the outbox's file: a new one
//! needs a default.

use std::{cmp::Reverse, collections::HashSet, fmt, sync::Arc};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    alarm::Alarm,
    incident::{Incident, Member, Millis, ServiceStates, why::Why},
    service::Verdict,
};
use rollcall_model::{clock::Timestamp, compact::Pairs};
use rollcall_monitor::{notices::Topic, profiles::Profile};

use super::{
    backlog::Meanwhile,
    view::{FailureKey, View},
    wording::{self, headline, inert},
};
use crate::delivery::Notification;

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
    /// It is more severe, concerns further services, or has another cause.
    Updated,
    /// It is still critical, and nobody has acknowledged it.
    Reminder,
    Improved,
    Ended,
    /// It goes on as a part of another incident that was told.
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
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// The same in all messages about one outage, although the id of its incident may change.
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
    /// Present if it is an update that only tells of an acknowledgement.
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
    pub(super) memory: Memory,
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
    /// The percentage of intermittent errors, if it pages for them.
    #[serde(default)]
    pub(super) error_percent: Option<u8>,
    pub(super) follows: Option<ArcStr>,
    pub(super) instances: Vec<ArcStr>,
    pub(super) detail: String,
    /// Only needed for the order and the words, while the message is written.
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
pub(super) struct Memory {
    /// When it fell due.
    pub(super) at: Millis,
    /// When the last further outage was told, if this only says more about known ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reported: Option<Millis>,
    /// When the last message fell due that asked for attention, if this only tells of an acknowledgement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reminded: Option<Millis>,
    /// The service that it names first.
    pub(super) lead: ArcStr,
    pub(super) troubles: Vec<FailureKey>,
    /// See [`View::extent`]. Releases up to 0.3.0 have not stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) extent: Option<Vec<FailureKey>>,
    pub(super) is_widespread: bool,
    /// The keys of the acknowledgements that have been told.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) acknowledgements: Vec<u64>,
    /// Whether an end of the same incident has been told.
    pub(super) is_relapse: bool,
    /// Whether its incident was first told without etcd, and so under a key of this daemon alone.
    pub(super) is_alone: bool,
    /// Whether it is about a further outage, long after the last message.
    pub(super) rings_again: bool,
    /// The key under which another daemon has told of its incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) alias: Option<String>,
    /// What its notice is about; `None` for an incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) topic: Option<Topic>,
    /// Whether it has gone to an address that the receiver no longer has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_untold: bool,
    /// These two are derived while it waits, and when it is sent.
    #[serde(skip)]
    pub(super) meanwhile: Option<Meanwhile>,
    #[serde(skip)]
    pub(super) is_late: bool,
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
            labels: labels.iter().map(|(name, it)| (name.clone(), inert(it).into())).collect(),
            description: profile.and_then(|it| it.description.as_deref()).map(inert),
            runbook_url: profile.and_then(|it| it.runbook_url.clone()),
        }
    }

    /// What it adds below the title.
    pub(super) fn lines(&self, service: &str) -> impl Iterator<Item = String> + use<> {
        let labels: Vec<_> = self.labels.iter().map(|(name, it)| format!("{name}={it}")).collect();
        let labels = (!labels.is_empty()).then(|| labels.join(", "));
        let (service, both) =
            (inert(service), [("About", self.description.clone()), ("Labels of", labels)]);
        both.into_iter()
            .filter_map(move |(what, text)| Some(format!("{what} {service}: {}", text?)))
    }
}

impl Message {
    pub(super) fn new(view: &View<'_>, key: &str, event: Event, severity: Severity) -> Self {
        let (incident, View { audience, now, .. }) = (&*view.incident, view);
        let (services, ended) = (services(incident, view.states), incident.last_end());
        let duration = wording::lasted(view.duration(event));
        let unrecovered = if ended.is_some() { wording::unrecovered(view) } else { Vec::new() };
        let is_resolved = ended.is_some() && unrecovered.is_empty();
        let prefix = wording::prefix(event, &duration, ended.map(|_| is_resolved));
        let lead = services.first().map(|it| it.name.clone()).unwrap_or_default();
        let labels = incident.services.get(&lead).map(|it| it.labels.clone()).unwrap_or_default();
        let about = About::of(view.profiles.get(&lead).map(Arc::as_ref), &labels);
        let independent = services.partition_point(Service::leads);
        let more_services = services.len().saturating_sub(MAX_SERVICES) + incident.omitted;
        let (place, facts) = (audience.place(), incident.cause());
        let texts = facts.iter().map(|fact| fact.text.clone());
        let is_past = have_roots_recovered(incident, &services);
        let short = || headline(&services, is_past, incident.is_widespread) + &place;
        let (title, cause, lines): (_, Vec<_>, _) = match event {
            Event::Opened | Event::Updated | Event::Reminder => {
                let title = wording::title(incident, &services, &place)
                    + &wording::origins(view, &services);
                let mut lines = wording::statements(&facts, &services, &title);
                lines.extend(wording::evidence(&services, more_services, &title));
                lines.extend(about.lines(&lead));
                lines.extend(wording::hint(incident, &services));
                (title, texts.collect(), lines)
            }
            Event::Ended if ended.is_some() => (
                short(),
                texts.take(1).chain(unrecovered).collect(),
                wording::epilogue(view, &services),
            ),
            // The cause is that of the worst moment.
            Event::Improved => {
                (short(), Vec::new(), wording::evidence(&services, more_services, &short()))
            }
            Event::Ended | Event::Merged => (short(), Vec::new(), Vec::new()),
        };
        let ack_id = audience.selection.id_of(&incident.id);
        Self {
            key: key.to_owned(),
            incident: incident.id.clone(),
            kind: Kind::Incident,
            event,
            severity,
            title: inert(&format!("{prefix}{title}")),
            cause: cause.iter().map(|text| inert(text)).collect(),
            lines: Some(lines.iter().map(|text| inert(text)).collect()),
            more_services,
            services: services.into_iter().take(MAX_SERVICES).map(Service::into_inert).collect(),
            began: whole_seconds(incident.began),
            duration,
            // An agent's links lead to its hub, which does not know the incident.
            link: match independent {
                _ if !audience.is_partial => audience.links.incident(&ack_id, &lead),
                1 => audience.links.service(&lead),
                _ => audience.links.overview(),
            },
            ack_id,
            about,
            acknowledged_by: None,
            site: None,
            node: audience.node.clone(),
            is_test: false,
            is_unresolved: event.is_last() && !is_resolved,
            memory: Memory {
                at: *now,
                lead,
                troubles: view.troubles().map(|(trouble, ..)| trouble).collect(),
                extent: Some(view.extent().map(|(key, _)| key).collect()),
                is_widespread: incident.is_widespread,
                ..Memory::default()
            },
        }
    }

    pub(super) const fn topic(&self) -> Option<&Topic> {
        self.memory.topic.as_ref()
    }

    pub(super) const fn is_acknowledgement(&self) -> bool {
        self.acknowledged_by.is_some()
    }

    /// The same with the name of a cluster or site before its title, where a phone does not cut it off.
    pub(super) fn at(self, site: Option<&str>) -> Self {
        let Some(site) = site.map(inert) else { return self };
        Self { title: format!("[{site}] {}", self.title), site: Some(site), ..self }
    }

    /// Whether somebody should look at it at once.
    pub(super) fn is_urgent(&self) -> bool {
        (self.severity == Severity::Critical || self.is_test)
            && !self.event.is_last()
            && !self.is_acknowledgement()
            && self.memory.meanwhile.is_none()
    }

    /// Dates a message, which may have been made from an earlier one.
    pub(super) const fn due_at(mut self, now: Millis) -> Self {
        self.memory.at = now;
        self
    }

    /// The key under which the receiver knows its incident.
    pub(super) fn receivers_key(&self) -> &str {
        self.memory.alias.as_deref().unwrap_or(&self.key)
    }

    /// The last message about an incident that has merged into another, or is no longer known.
    pub(super) fn closed(&self, event: Event) -> Self {
        let how =
            if event == Event::Merged { "Part of another incident" } else { "No longer followed" };
        let title =
            inert(&format!("{how}: {}", headline(&self.services, true, self.memory.is_widespread)));
        let (cause, lines, acknowledged_by) = (Vec::new(), None, None);
        Self { event, title, cause, lines, acknowledged_by, is_unresolved: true, ..self.clone() }
    }

    /// A short end under `key`, for a daemon that takes over and does not know the incident.
    pub(super) fn fallback_end(&self, key: &str) -> Self {
        let mut end = Self { key: key.to_owned(), ..self.closed(Event::Ended) };
        end.more_services += end.services.len().saturating_sub(1);
        end.services.truncate(1);
        for service in &mut end.services {
            (service.instances, service.detail) = Default::default();
        }
        (end.about.description, end.about.runbook_url) = (None, None);
        end.memory.troubles.truncate(MAX_TROUBLES);
        (end.memory.alias, end.memory.extent, end.memory.rings_again) = (None, None, false);
        end
    }

    /// What stands below the title.
    pub(super) fn lines(&self) -> Vec<String> {
        self.lines.clone().unwrap_or_else(|| {
            let evidence = wording::evidence(&self.services, self.more_services, &self.title);
            let evidence = evidence.into_iter().filter(|_| !self.event.is_last());
            self.cause.iter().cloned().chain(evidence).collect()
        })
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
            (Kind::Certificate | Kind::NoResult, _) => format!("Seen by {node}"),
        })
    }
}

impl Service {
    pub(super) fn named(name: &ArcStr) -> Self {
        Self { name: name.clone(), ..Self::default() }
    }

    pub(super) const fn leads(&self) -> bool {
        self.follows.is_none() && !self.is_affected
    }

    fn into_inert(self) -> Self {
        Self { detail: inert(&self.detail), ..self }
    }
}

/// An incident in the words of messages, for those who show it elsewhere.
#[derive(Debug)]
pub struct Summary {
    /// Such as `redis is down, and with it api and web`.
    pub title: String,
    /// Why, such as `redis: connection refused`. They repeat neither the title nor each other.
    pub reasons: Vec<String>,
}

impl Summary {
    pub fn of(incident: &Incident, states: &ServiceStates) -> Self {
        let services = services(incident, states);
        Self {
            title: headline(&services, incident.last_end().is_some(), incident.is_widespread),
            reasons: wording::reasons(incident, &services),
        }
    }
}

/// Whether the services that follow no other have recovered. Their dependents may take longer.
fn have_roots_recovered(incident: &Incident, services: &[Service]) -> bool {
    let mut roots = services.iter().filter(|it| it.follows.is_none());
    roots.all(|it| incident.services[&it.name].ended.is_some())
}

/// The services that fail, or all once none does. Those that explain most come first.
fn services(incident: &Incident, states: &ServiceStates) -> Vec<Service> {
    let is_over = incident.last_end().is_some();
    // A dependency that has recovered still says what its dependents suffer from.
    let members = incident.services.iter();
    let ongoing = members.clone().filter(|(_, member)| member.ended.is_none());
    let followed: HashSet<_> =
        ongoing.filter_map(|(_, member)| member.dependency.as_ref()).collect();
    let shown =
        members.filter(|(name, it)| is_over || it.ended.is_none() || followed.contains(name));
    let has_origin = shown.clone().any(|(_, it)| !it.follows_another());
    let describe = |(name, member): (&ArcStr, &Member)| {
        let worst = &member.description;
        let failure = states.failure(name).filter(|_| member.ended.is_none());
        let health = failure.map_or_else(|| worst.health(), |failure| failure.health);
        let (failing, total) = (health.failing(), health.in_service());
        // The instances are those of the worst moment, too.
        let instances = if failing == worst.failing { worst.instances.clone() } else { Vec::new() };
        let follows = member.dependency.clone();
        Service {
            name: name.clone(),
            failing,
            total,
            error_percent: health.errors(),
            follows,
            instances,
            detail: worst.detail.clone(),
            verdict: health.verdict(),
            why: worst.why.clone(),
            is_node: worst.is_node,
            is_affected: worst.is_affected && has_origin && !incident.is_widespread,
        }
    };
    let mut all: Vec<_> = shown.map(describe).collect();
    all.sort_by_key(|it| {
        // In a burst, those that the title explains must not crowd out the others.
        let in_burst = incident.is_widespread.then(|| &incident.services[&it.name]);
        let order = in_burst.map(|it| (it.common_cause.is_some(), it.since));
        (
            it.follows.is_some(),
            it.is_affected,
            !it.is_node,
            !it.verdict.pages,
            order,
            Reverse(it.failing),
        )
    });
    all
}

/// Such as `2026-11-20T14:00:03Z`.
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

    /// Each travels alone.
    fn size(&self) -> usize {
        0
    }

    fn is_saved(&self) -> bool {
        true
    }

    fn summary(self: &Arc<Self>) -> Arc<Self> {
        Arc::clone(self)
    }

    /// Its end is still sent, in case the same people are behind the new address.
    fn for_new_address(&self) -> Option<Self> {
        Some(Self { memory: Memory { is_untold: true, ..self.memory.clone() }, ..self.clone() })
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)
    }
}
