//! The status page as JSON, in the shape of Statuspage's `/api/v2/summary.json`, which status aggregators read.
//!
//! It is made of the same events as the page, so it reveals nothing more. Ids follow from what the public reads.

use std::collections::{HashMap, HashSet};

use serde::Serialize;

use rollcall_judge::service::Condition;
use rollcall_model::clock::{self, Timestamp};
use rollcall_monitor::status_page::{self, Service};

use super::{
    event::{self, Event, Kind},
    events::Events,
};
use crate::{
    error::{ApiError, ApiResult},
    public::{
        cache::Contents,
        document::{Document, LOADS_NOTHING},
    },
    view::DaemonView,
};

/// Most outages that go on.
const MAX_OPEN: usize = 50;

#[derive(Serialize)]
struct Summary<'a> {
    page: &'a Page<'a>,
    status: Status,
    components: Vec<&'a Component<'a>>,
    incidents: Vec<Incident<'a>>,
    scheduled_maintenances: Vec<Incident<'a>>,
}

#[derive(Serialize)]
struct Page<'a> {
    id: String,
    name: &'a str,
    url: &'a str,
    time_zone: &'static str,
    updated_at: String,
}

#[derive(Serialize)]
struct Status {
    indicator: &'static str,
    description: String,
}

/// A service, or a group of them.
#[derive(Serialize)]
struct Component<'a> {
    id: String,
    name: &'a str,
    status: &'static str,
    description: Option<&'static str>,
    position: usize,
    group: bool,
    group_id: Option<String>,
    /// The ids of a group's services.
    #[serde(skip_serializing_if = "Option::is_none")]
    components: Option<Vec<String>>,
    page_id: &'a str,
    showcase: bool,
    only_show_if_degraded: bool,
    created_at: String,
    updated_at: String,
}

#[derive(Serialize)]
struct Incident<'a> {
    id: String,
    name: &'a str,
    status: &'static str,
    impact: &'static str,
    shortlink: &'a str,
    page_id: &'a str,
    created_at: String,
    started_at: String,
    updated_at: String,
    monitoring_at: Option<String>,
    resolved_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scheduled_for: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scheduled_until: Option<String>,
    #[serde(rename = "incident_updates")]
    updates: Vec<Update>,
    components: Vec<&'a Component<'a>>,
}

#[derive(Serialize)]
struct Update {
    id: String,
    incident_id: String,
    status: &'static str,
    body: String,
    created_at: String,
    updated_at: String,
    display_at: String,
}

pub(super) fn render(view: &DaemonView, contents: &Contents) -> ApiResult<Document> {
    let (present, config) = (&*contents.page, &*contents.page.config);
    let events = Events::new(view, contents, clock::now());
    let (mut current, _) = events.outages.current(MAX_OPEN);
    current.extend(events.announced());
    let changes = present.services.iter().filter_map(|it| present.history.since(it.name.as_str()));
    let changes = changes.chain(current.iter().map(|event| event.changed));
    let page = Page {
        id: id(config.url.as_deref().unwrap_or(&config.title)),
        name: &config.title,
        url: config.url.as_deref().unwrap_or_default(),
        time_zone: "Etc/UTC",
        updated_at: changes.map(Timestamp::from_millis).fold(view.started, Ord::max).to_string(),
    };
    let services = services(present, &page, view.started);
    let groups = groups(present, &page, &events, &services);
    let names = present.services.iter().map(|service| service.name.as_str());
    let by_name: HashMap<_, _> = names.zip(&services).collect();
    let incidents = |is_maintenance: bool| {
        let own = current.iter().filter(|it| (it.kind == Kind::Maintenance) == is_maintenance);
        own.map(|event| Incident::new(event, &page, &by_name)).collect()
    };
    let summary = Summary {
        page: &page,
        status: Status::new(present, &events),
        components: groups.iter().chain(&services).collect(),
        incidents: incidents(false),
        scheduled_maintenances: incidents(true),
    };
    let text = serde_json::to_vec(&summary).map_err(|error| ApiError::failed(&error))?;
    Ok(Document::new("application/json", LOADS_NOTHING, text).for_any_site())
}

/// Twelve characters, as Statuspage's are.
fn id(key: &str) -> String {
    event::id(key).simple().to_string()[..12].to_owned()
}

fn id_of_group(present: &status_page::Page, index: usize) -> String {
    let (groups, name) = (&present.config.groups, &present.config.groups[index].name);
    id(&format!("group {name} {}", groups[..index].iter().filter(|it| it.name == *name).count()))
}

/// In the order of the page's services.
fn services<'a>(
    present: &'a status_page::Page,
    page: &'a Page<'_>,
    started: Timestamp,
) -> Vec<Component<'a>> {
    let groups: Vec<_> =
        (0..present.config.groups.len()).map(|it| id_of_group(present, it)).collect();
    let mut namesakes = HashMap::<_, usize>::new();
    let component = |(index, service): (usize, &'a Service)| {
        let name = present.config.display_name(service.name.as_str());
        let nth = namesakes.entry(name).and_modify(|count| *count += 1).or_default();
        let since = present.history.since(service.name.as_str());
        let since = since.map_or(started, Timestamp::from_millis).to_string();
        Component {
            position: index + 1,
            group_id: service.group.map(|index| groups[index].clone()),
            created_at: since.clone(),
            updated_at: since,
            ..Component::new(id(&format!("service {name} {nth}")), name, service.condition, page)
        }
    };
    present.services.iter().enumerate().map(component).collect()
}

fn groups<'a>(
    present: &'a status_page::Page,
    page: &'a Page<'_>,
    events: &Events<'_>,
    services: &[Component<'_>],
) -> Vec<Component<'a>> {
    let filled: HashSet<_> = present.services.iter().filter_map(|it| it.group).collect();
    let all = present.config.groups.iter().enumerate().filter(|(at, _)| filled.contains(at));
    let component = all.map(|(index, group)| {
        let id = id_of_group(present, index);
        let members = services.iter().filter(|it| it.group_id.as_ref() == Some(&id));
        let components = Some(members.map(|it| it.id.clone()).collect());
        let own = Component::new(id, &group.name, events.condition_of_group(Some(index)), page);
        Component { position: index + 1, group: true, components, ..own }
    });
    component.collect()
}

impl<'a> Component<'a> {
    fn new(id: String, name: &'a str, condition: Condition, page: &'a Page<'_>) -> Self {
        Self {
            id,
            name,
            status: match condition {
                Condition::Down => "major_outage",
                Condition::Degraded => "partial_outage",
                Condition::Maintenance => "under_maintenance",
                // Statuspage has no word for unknown, and any other would have aggregators report an outage.
                Condition::Up | Condition::Unknown => "operational",
            },
            description: (condition == Condition::Unknown).then_some("The status is unknown."),
            position: 0,
            group: false,
            group_id: None,
            components: None,
            page_id: &page.id,
            showcase: false,
            only_show_if_degraded: false,
            created_at: page.updated_at.clone(),
            updated_at: page.updated_at.clone(),
        }
    }
}

impl Status {
    fn new(present: &status_page::Page, events: &Events<'_>) -> Self {
        let Some(headline) = events.headline() else {
            return Self {
                indicator: "none",
                description: "There are no services to show yet".to_owned(),
            };
        };
        let serves = |it: &Service| it.condition.is_available() == Some(true);
        let indicator = match headline.condition {
            Condition::Down if present.services.iter().any(serves) => "major",
            Condition::Down => "critical",
            Condition::Degraded => "minor",
            Condition::Maintenance => "maintenance",
            Condition::Up | Condition::Unknown => "none",
        };
        Self { indicator, description: headline.text }
    }
}

impl<'a> Incident<'a> {
    fn new(
        event: &'a Event,
        page: &'a Page<'_>,
        services: &HashMap<&str, &'a Component<'a>>,
    ) -> Self {
        let (status, impact) = match event.kind {
            Kind::Maintenance if event.is_planned() => ("scheduled", "maintenance"),
            Kind::Maintenance => ("in_progress", "maintenance"),
            Kind::Notice => ("monitoring", "none"),
            Kind::Incident | Kind::Degradation => ("investigating", "minor"),
            Kind::Outage => ("investigating", "major"),
        };
        let (own_id, changed) = (id(&event.key), Timestamp::from_millis(event.changed));
        let mut texts: Vec<_> =
            event.updates.iter().map(|(time, text)| (time.at, text.clone())).collect();
        // Readers take the latest update for the description.
        if texts.is_empty() {
            let lines = [&event.title].into_iter().chain(&event.details).map(String::as_str);
            texts.push((changed, lines.collect::<Vec<_>>().join("\n")));
        }
        let created = texts.iter().map(|(at, _)| *at).fold(event.start.at, Ord::min);
        let update = |(nth, (at, body)): (usize, (Timestamp, String))| Update {
            id: id(&format!("{} {nth} {at}", event.key)),
            incident_id: own_id.clone(),
            status,
            body,
            created_at: at.to_string(),
            updated_at: at.to_string(),
            display_at: at.to_string(),
        };
        let is_scheduled = event.kind == Kind::Maintenance;
        Self {
            // Counted from the oldest, so that each keeps its id.
            updates: texts.into_iter().rev().enumerate().rev().map(update).collect(),
            id: own_id,
            name: &event.title,
            status,
            impact,
            shortlink: page.url,
            page_id: &page.id,
            created_at: created.to_string(),
            started_at: event.start.at.to_string(),
            updated_at: changed.to_string(),
            monitoring_at: None,
            resolved_at: None,
            scheduled_for: is_scheduled.then(|| event.start.at.to_string()),
            scheduled_until: event
                .end
                .as_ref()
                .filter(|_| is_scheduled)
                .map(|it| it.at.to_string()),
            components: event
                .services
                .iter()
                .filter_map(|it| services.get(it.as_str()).copied())
                .collect(),
        }
    }
}
