//! Puts together the message about an incident, from a receiver's view of it.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_judge::incident::{Incident, ServiceStates};

use super::{
    About, Bookkeeping, Event, Kind, MAX_SERVICES, Message, Service, Severity, services,
    whole_seconds,
};
use crate::messages::{
    audience::Audience,
    view::View,
    wording::{self, inert},
};

/// An incident in the words of messages, for those who show it elsewhere.
#[derive(Debug)]
pub struct Summary {
    /// A title such as `redis is down, and with it api and web`.
    pub title: String,
    /// The reasons, such as `redis: connection refused`. They repeat neither the title nor each other.
    pub reasons: Vec<String>,
}

/// An open incident as a chat without a team is told of it, for alerts to carry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// A title such as `redis is down: connection refused (affects api and web)`.
    pub title: String,
    /// The lines below the title. What explains most comes first.
    pub text: String,
    /// Whether it is about one service.
    pub is_single: bool,
}

/// The services that a message is about.
struct Subject {
    /// The services in the order in which they are named, also those that the message has no room for.
    services: Vec<Service>,
    /// See [`unnamed`].
    more_services: usize,
    /// The name of the first service.
    lead: ArcStr,
    /// The profile of the first service.
    about: About,
}

/// The words of a message, before they are made inert.
struct Text {
    /// The title without the prefix for its event.
    title: String,
    /// The statements of the cause.
    cause: Vec<String>,
    /// The lines below the title.
    lines: Vec<String>,
}

impl Summary {
    pub fn of(incident: &Incident, states: &ServiceStates) -> Self {
        let services = services::of(incident, states);
        let has_ended = incident.last_end().is_some();
        Self {
            title: wording::headline(&services, has_ended, incident.is_widespread),
            reasons: wording::reasons(incident, &services),
        }
    }
}

impl Account {
    pub fn of(incident: &Incident, states: &ServiceStates) -> Self {
        let services = services::of(incident, states);
        let title = wording::title(incident, &services, "");
        let mut lines = wording::statements(&incident.cause(), &services, &title);
        lines.extend(wording::evidence(&services, unnamed(incident, &services), &title));
        lines.extend(wording::hint(incident, &services));
        let lines: Vec<_> = lines.iter().map(|line| inert(line)).collect();
        Self { title: inert(&title), text: lines.join("\n"), is_single: services.len() == 1 }
    }
}

/// The number of services that a message has no room for, or that the incident has omitted.
fn unnamed(incident: &Incident, services: &[Service]) -> usize {
    services.len().saturating_sub(MAX_SERVICES) + incident.omitted
}

impl Message {
    pub(in crate::messages) fn new(
        view: &View<'_>,
        key: &str,
        event: Event,
        severity: Severity,
    ) -> Self {
        let incident = &*view.incident;
        let subject = Subject::of(view);
        let duration = wording::lasted(view.duration(event));
        let has_ended = incident.last_end().is_some();
        let unrecovered = if has_ended { wording::unrecovered(view) } else { Vec::new() };
        let is_resolved = has_ended && unrecovered.is_empty();
        let prefix = wording::prefix(event, &duration, has_ended.then_some(is_resolved));
        let Text { title, cause, lines } = match event {
            Event::Opened | Event::Updated | Event::Reminder => subject.bad_news(view),
            Event::Improved => subject.improvement(view),
            Event::Ended if has_ended => subject.end(view, unrecovered),
            Event::Ended | Event::Merged => {
                Text { title: subject.headline(view), cause: Vec::new(), lines: Vec::new() }
            }
        };
        let ack_id = view.audience.selection.id_of(&incident.id);
        let link = subject.link(view.audience, &ack_id);
        let Subject { services, more_services, lead, about } = subject;
        Self {
            key: key.to_owned(),
            incident: incident.id.clone(),
            ack_id,
            kind: Kind::Incident,
            event,
            severity,
            title: inert(&format!("{prefix}{title}")),
            cause: cause.iter().map(|text| inert(text)).collect(),
            lines: Some(lines.iter().map(|text| inert(text)).collect()),
            services: services.into_iter().take(MAX_SERVICES).map(Service::into_inert).collect(),
            more_services,
            began: whole_seconds(incident.began),
            duration,
            link,
            about,
            acknowledged_by: None,
            site: None,
            node: view.audience.node.clone(),
            is_test: false,
            is_unresolved: event.is_last() && !is_resolved,
            bookkeeping: Bookkeeping {
                at: view.now,
                lead,
                troubles: view.troubles().map(|trouble| trouble.key).collect(),
                extent: Some(view.extent().map(|spread| spread.key).collect()),
                is_widespread: incident.is_widespread,
                ..Bookkeeping::default()
            },
        }
    }
}

impl Subject {
    fn of(view: &View<'_>) -> Self {
        let incident = &*view.incident;
        let services = services::of(incident, view.states);
        let more_services = unnamed(incident, &services);
        let lead = services.first().map(|service| service.name.clone()).unwrap_or_default();
        let labels =
            incident.services.get(&lead).map(|member| member.labels.clone()).unwrap_or_default();
        let about = About::of(view.profiles.get(&lead).map(Arc::as_ref), &labels);
        Self { services, more_services, lead, about }
    }

    /// The whole account: what fails, why, and where to look next.
    fn bad_news(&self, view: &View<'_>) -> Text {
        let incident = &*view.incident;
        let facts = incident.cause();
        let title = wording::title(incident, &self.services, &view.audience.place())
            + &wording::origins(view, &self.services);
        let mut lines = wording::statements(&facts, &self.services, &title);
        lines.extend(wording::evidence(&self.services, self.more_services, &title));
        lines.extend(self.about.lines(&self.lead));
        if let Some(hint) = wording::hint(incident, &self.services) {
            lines.push(hint);
        }
        Text { title, cause: facts.iter().map(|fact| fact.text.clone()).collect(), lines }
    }

    /// The account of what still fails. It leaves out the cause, which is that of the worst moment.
    fn improvement(&self, view: &View<'_>) -> Text {
        let title = self.headline(view);
        let lines = wording::evidence(&self.services, self.more_services, &title);
        Text { title, cause: Vec::new(), lines }
    }

    /// The account of an incident that has ended, with the statements about its `unrecovered` services.
    fn end(&self, view: &View<'_>, unrecovered: Vec<String>) -> Text {
        let facts = view.incident.cause();
        let first_fact = facts.first().map(|fact| fact.text.clone());
        Text {
            title: self.headline(view),
            cause: first_fact.into_iter().chain(unrecovered).collect(),
            lines: wording::epilogue(view, &self.services),
        }
    }

    /// The title that gives no reason.
    fn headline(&self, view: &View<'_>) -> String {
        let incident = &*view.incident;
        let is_past = self.have_roots_recovered(incident);
        wording::headline(&self.services, is_past, incident.is_widespread) + &view.audience.place()
    }

    /// Whether the services that follow no other have recovered. Their dependents may take longer.
    fn have_roots_recovered(&self, incident: &Incident) -> bool {
        let mut roots = self.services.iter().filter(|service| service.follows.is_none());
        roots.all(|root| incident.services[&root.name].ended.is_some())
    }

    fn link(&self, audience: &Audience, ack_id: &str) -> Option<String> {
        if !audience.is_partial {
            return audience.links.incident(ack_id, &self.lead);
        }
        // An agent's links lead to its hub, which does not know the incident.
        match self.services.partition_point(Service::leads) {
            1 => audience.links.service(&self.lead),
            _ => audience.links.overview(),
        }
    }
}
