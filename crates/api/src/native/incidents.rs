//! Incidents, as far as the caller may read their services.
//!
//! An incident is shown to those who may read one of its services, without the other services and
//! the evidence about them. Its id, status and times are those of the whole.

use arcstr::ArcStr;
use axum::{Json, extract::Path};
use serde::{Deserialize, Serialize};

use rollcall_judge::incident::{self, Event, EventKind, Member, Millis, Topic};
use rollcall_model::clock::{self, Timestamp};
use rollcall_monitor::incidents::IncidentState;

use super::acknowledgement::{self, Acknowledgement, Scope};
use crate::{
    auth::Resource,
    error::{ApiError, ApiResult},
    request::ApiRequest,
    view::DaemonView,
};

pub const PATH: &str = "/v1/rollcall/incidents";

/// How many incidents a list has unless `limit` says otherwise.
const DEFAULT_LIMIT: usize = 100;

/// Most services of each incident in a list.
const MAX_LISTED: usize = 20;

#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    /// The open ones first, then the latest first.
    pub incidents: Vec<Incident>,
    /// How many more there are beyond the limit.
    pub more: usize,
    pub dependency_problems: Vec<Statement>,
    /// Whether what other daemons have found may be missing, because etcd is away or full.
    pub stale: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Incident {
    pub id: String,
    /// The ids of the incidents that have turned out to be this one.
    pub(crate) merged: Vec<String>,
    /// `open`, `ended`, or `closed` once there can be no relapse.
    pub status: String,
    pub began: String,
    pub(crate) ended: Option<String>,
    pub duration_seconds: f64,
    pub relapses: u32,
    /// The latest, while all that pages is acknowledged. Older daemons leave out this and the next.
    #[serde(default)]
    pub acknowledgement: Option<Acknowledgement>,
    /// All that hold, also for only some services. The oldest is first.
    #[serde(default)]
    pub acknowledgements: Vec<Acknowledgement>,
    pub cause: Vec<Statement>,
    /// Those that follow no dependency first.
    pub services: Vec<Service>,
    pub more_services: usize,
    pub timeline: Vec<Entry>,
    /// The timeline with all else that is known. Lists and older daemons leave it out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<Line>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Line {
    pub at: String,
    /// One of the timeline, or `found`, `changed`, `paged`, `notified`, `acknowledged` or `noted`. More may be added.
    pub event: String,
    pub services: Vec<ArcStr>,
    pub text: ArcStr,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Statement {
    pub(crate) kind: String,
    pub text: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Service {
    pub name: String,
    pub(crate) since: String,
    pub(crate) ended: Option<String>,
    pub failing: usize,
    pub most_failing: usize,
    pub total: usize,
    /// The declared dependency whose outage it belongs to.
    pub follows: Option<String>,
    /// The first of the failing instances, and what a probe of one has found.
    pub(crate) instances: Vec<String>,
    pub detail: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    pub at: String,
    pub service: String,
    pub event: String,
}

pub(super) async fn list(asked: ApiRequest) -> ApiResult<Json<Report>> {
    let (only_open, service) = (asked.params.flag("open")?, asked.params.get("service"));
    let limit = match asked.params.number("limit")? {
        0 => DEFAULT_LIMIT,
        limit => usize::try_from(limit).unwrap_or(usize::MAX),
    };
    let reads = |name: &str| asked.caller.reads(Resource::Services, name);
    let is_wanted = |incident: &&incident::Incident| match service {
        _ if only_open && incident.ended.is_some() => false,
        Some(name) => reads(name) && incident.services.contains_key(name),
        None => incident.services.keys().any(|name| reads(name)),
    };
    let present = asked.app.view.incidents.present();
    let mut all: Vec<_> = present.history.incidents().filter(is_wanted).collect();
    incident::sort_worst_first(&mut all, &present.services);
    let incidents =
        all.iter().take(limit).filter_map(|it| shown(&asked, &present, it, Depth::Listed));
    let problems =
        present.problems.iter().filter(|it| it.services().iter().all(|name| reads(name)));
    let problems =
        problems.map(|it| Statement { kind: it.kind().to_owned(), text: it.to_string() });
    Ok(Json(Report {
        incidents: incidents.collect(),
        more: all.len().saturating_sub(limit),
        dependency_problems: problems.collect(),
        stale: present.is_stale,
    }))
}

pub(super) async fn show(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<Json<Incident>> {
    let view = &asked.app.view;
    if Scope::of_id(view, &view.incidents.present(), &id).is_none() {
        view.incidents.catch_up().await;
    }
    let present = view.incidents.present();
    let found = Scope::of_id(view, &present, &id);
    let found = found.and_then(|it| shown(&asked, &present, it.incident, Depth::Whole));
    found.map(Json).ok_or_else(|| ApiError::not_found(format!("unknown incident {id:?}")))
}

/// How much of an incident is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Depth {
    Listed,
    Whole,
}

/// The story of an incident. The pages of a daemon that sees only a part of its services wake nobody, and are left out.
pub(crate) fn chronicle(view: &DaemonView, incident: &incident::Incident) -> Vec<Event> {
    let mut events = incident.chronicle();
    events.retain(|event| view.sees_all() || event.kind != EventKind::Remark(Topic::Paged));
    events
}

/// As much of an incident as the caller may read.
fn shown(
    asked: &ApiRequest,
    present: &IncidentState,
    whole: &incident::Incident,
    depth: Depth,
) -> Option<Incident> {
    let part = whole.restricted(|name| asked.caller.reads(Resource::Services, name))?;
    let all = acknowledgement::visible(&asked.app.view, &asked.caller, present, whole);
    let latest = present.acknowledgement_of(whole).filter(|it| all.contains(it));
    let (events, most_services) = match depth {
        Depth::Listed => (Vec::new(), MAX_LISTED),
        Depth::Whole => (chronicle(&asked.app.view, &part), usize::MAX),
    };
    let line = |Event { at, kind, services, text }| Line {
        at: moment(at),
        event: kind.as_str().to_owned(),
        services,
        text,
    };
    Some(Incident {
        log: events.into_iter().map(line).collect(),
        acknowledgement: latest.map(Acknowledgement::of),
        acknowledgements: all.into_iter().map(Acknowledgement::of).collect(),
        ..Incident::of(&part, most_services)
    })
}

fn moment(at: Millis) -> String {
    Timestamp::from_millis(at).to_string()
}

impl Incident {
    /// Without its acknowledgements and its log.
    fn of(incident: &incident::Incident, most_services: usize) -> Self {
        let mut services: Vec<_> = incident.services.iter().collect();
        services.sort_by_key(|(_, member)| member.follows_another());
        let status = match incident.ended {
            None => "open",
            Some(_) if incident.is_closed => "closed",
            Some(_) => "ended",
        };
        let end = incident.ended.map_or_else(clock::now, Timestamp::from_millis);
        let cause = incident.cause().into_iter();
        let timeline = incident.timeline.iter().map(|entry| Entry {
            at: moment(entry.at),
            service: entry.service.to_string(),
            event: entry.step.as_str().to_owned(),
        });
        Self {
            id: incident.id.clone(),
            merged: incident.merged.clone(),
            status: status.to_owned(),
            began: moment(incident.began),
            ended: incident.ended.map(moment),
            duration_seconds: end.since(Timestamp::from_millis(incident.began)).as_secs_f64(),
            relapses: incident.relapses,
            acknowledgement: None,
            acknowledgements: Vec::new(),
            cause: cause
                .map(|it| Statement { kind: it.kind.as_str().to_owned(), text: it.text })
                .collect(),
            more_services: services.len().saturating_sub(most_services) + incident.omitted,
            services: services.into_iter().take(most_services).map(Service::of).collect(),
            timeline: timeline.collect(),
            log: Vec::new(),
        }
    }
}

impl Service {
    fn of((name, member): (&ArcStr, &Member)) -> Self {
        Self {
            name: name.to_string(),
            since: moment(member.since),
            ended: member.ended.map(moment),
            failing: member.failing,
            most_failing: member.peak,
            total: member.description.total,
            follows: member.dependency.as_ref().map(ToString::to_string),
            instances: member.description.instances.iter().map(ToString::to_string).collect(),
            detail: member.description.detail.clone(),
        }
    }
}
