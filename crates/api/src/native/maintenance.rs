//! Maintenance of an instance, a service or the node that may end by itself, and the list of it.

use std::time::Duration;

use arcstr::ArcStr;
use axum::{Json, extract::Path};
use http::Method;
use serde::{Deserialize, Serialize};

use rollcall_agent::{
    maintain::{NO_NODE_REASON, NO_SERVICE_REASON},
    upkeep::maintenance::{End, Reason, Request, State},
};
use rollcall_cluster::shared::maintenance::{self as shared, SharedInstance};
use rollcall_model::{clock, duration::Period};

use crate::{
    auth::{AuditLine, Caller, Level, Resource, rule},
    error::{ApiError, ApiResult},
    params::Params,
    request::ApiRequest,
    route::{Routes, get, put},
    view::DaemonView,
};

pub const PATH: &str = "/v1/rollcall/maintenance";

/// The longest maintenance with a duration, in days.
const MAX_DAYS: u64 = 365;

/// What is in maintenance, and what is planned.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub current: Vec<Entry>,
    pub windows: Vec<WindowEntry>,
    /// The services that operators have muted. They have no `instance`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mutes: Vec<Entry>,
}

/// An instance or the node.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    /// Absent for the node, like `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// `operator`, `window` or `annotation`. Absent if its maintenance has been ended, like `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When it ends by itself (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
}

/// The occurrence of a window that is under way, or else the next.
#[derive(Debug, Serialize, Deserialize)]
pub struct WindowEntry {
    pub name: String,
    pub open: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mute_only: bool,
    pub start: String,
    pub end: String,
    /// That of its schedule; `start` and `end` are in UTC. Older daemons do not tell it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

pub(super) fn routes() -> Routes {
    Routes::new()
        .route(PATH, get(rule::READ_CHECKS, list).on(Method::PUT, rule::WRITE_OWN_NODE, set_node))
        .route(&format!("{PATH}/{{*name}}"), put(rule::WRITE_SERVICES, set))
}

async fn list(asked: ApiRequest) -> Json<Report> {
    let (view, caller, now) = (&asked.app.view, &asked.caller, clock::now());
    let states = view.check_table.in_maintenance().into_iter();
    let mut current = entries(view, states.map(|(id, reason)| (id, Some(reason))));
    if let Some(shared) = &view.shared {
        // Without etcd, the last catalog is all there is.
        drop(view.catalog().catch_up().await);
        current.extend(shared.in_maintenance().into_iter().map(shared_entry));
    }
    current.retain(|entry| match &entry.service {
        Some(service) => caller.reads(Resource::Services, service),
        None => caller.reads(Resource::Nodes, &view.node_name),
    });
    // A window belongs to no one service.
    let windows = view.maintenance.windows();
    let windows = windows.iter().filter(|_| caller.reads(Resource::Operator, ""));
    let windows = windows.filter_map(|window| {
        let next = window.occurrence(now)?;
        let [start, end] = [next.start, next.end].map(|at| End::at(at).to_string());
        let (name, mute_only) = (window.name.clone(), window.mute_only);
        let time_zone = window.zone_name().map(str::to_owned);
        Some(WindowEntry { name, open: next.start <= now, mute_only, start, end, time_zone })
    });
    let mutes = view.incidents.mutes.requested().into_iter();
    let mutes = mutes.filter(|mute| caller.reads_observed(view, &mute.service, &mute.service));
    Json(Report { current, windows: windows.collect(), mutes: mutes.map(Entry::from).collect() })
}

async fn set_node(asked: ApiRequest, audit: AuditLine) -> ApiResult<Json<Vec<Entry>>> {
    audit.maintenance(asked.params.enable().ok(), None);
    let (view, request) =
        (&asked.app.view, request(&asked.params, asked.params.get("for"), NO_NODE_REASON)?);
    Ok(Json(entries(view, view.maintenance.set(&[ArcStr::new()], request).await?)))
}

async fn set(
    Path(name): Path<String>,
    asked: ApiRequest,
    audit: AuditLine,
) -> ApiResult<Json<Vec<Entry>>> {
    audit.maintenance(asked.params.enable().ok(), None);
    let view = &asked.app.view;
    let caught_up = view.catalog().catch_up().await;
    let (own, shared) = instances(&asked, &name)?;
    let request = request(&asked.params, asked.params.get("for"), NO_SERVICE_REASON)?;
    // These first, so that nothing changes if etcd is away.
    let shared = set_shared(view, &shared, request.as_ref()).await?;
    let mut all = entries(view, view.maintenance.set(&own, request).await?);
    all.extend(shared.into_iter().map(shared_entry));
    if all.is_empty() {
        caught_up?;
        let or_shared = if view.shared.is_some() { ", or shared" } else { "" };
        return Err(ApiError::not_found(format!(
            "no instance or service {name:?} is registered with this daemon itself{or_shared}"
        )));
    }
    Ok(Json(all))
}

/// Begins maintenance or ends it, if `id` names a shared instance and none of the
/// daemon's own. Returns whether it does.
pub(crate) async fn set_if_shared(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
    request: Option<&Request>,
) -> ApiResult<bool> {
    let is_own = || view.store.read().instance(view.agent.node(), id).is_some();
    let Some(shared) = view.shared.as_ref().filter(|_| !is_own()) else { return Ok(false) };
    // Without etcd, the write tells so.
    drop(view.catalog().catch_up().await);
    let Some(instance) = shared.instance_named(id) else { return Ok(false) };
    caller.require(Level::Write, Resource::Services, &instance.service)?;
    Ok(!set_shared(view, &[instance], request).await?.is_empty())
}

async fn set_shared(
    view: &DaemonView,
    instances: &[SharedInstance],
    request: Option<&Request>,
) -> ApiResult<Vec<shared::State>> {
    let Some(shared) = &view.shared else { return Ok(Vec::new()) };
    Ok(shared.maintain(instances, request, &view.maintenance.windows()).await?)
}

/// The instance with this id, or else those of the service with this name: the daemon's own, and the
/// shared ones.
fn instances(asked: &ApiRequest, name: &str) -> ApiResult<(Vec<ArcStr>, Vec<SharedInstance>)> {
    let is_service = match asked.params.get("scope") {
        None => false,
        Some("service") => true,
        Some(_) => return Err(ApiError::bad("`scope` must be `service`, or be left out")),
    };
    let (view, node) = (&asked.app.view, asked.app.view.agent.node());
    let own = view.store.read().instance(node, name).cloned();
    if let Some(row) = own.filter(|it| !is_service && it.origin.is_local()) {
        asked.caller.require(Level::Write, Resource::Services, &row.name)?;
        return Ok((vec![row.id.clone()], Vec::new()));
    }
    let shared = view.shared.as_deref();
    if let Some(one) = shared.filter(|_| !is_service).and_then(|it| it.instance_named(name)) {
        asked.caller.require(Level::Write, Resource::Services, &one.service)?;
        return Ok((Vec::new(), vec![one]));
    }
    asked.caller.require(Level::Write, Resource::Services, name)?;
    let shared = shared.map(|it| it.instances_of(name)).unwrap_or_default();
    let tables = view.store.read();
    let rows = tables.service(name).filter(|row| row.name == name && row.node == *node);
    let mut ids: Vec<_> = rows.map(|row| row.id.clone()).collect();
    ids.sort_unstable();
    Ok((ids, shared))
}

/// `None` if maintenance is to end. `time` is how long it is to last.
pub(crate) fn request(
    params: &Params,
    time: Option<&str>,
    default_reason: &str,
) -> ApiResult<Option<Request>> {
    let time = time.map(duration).transpose()?;
    match params.maintenance_reason(default_reason)? {
        None if time.is_some() => Err(ApiError::bad("`for` needs enable=true")),
        None => Ok(None),
        Some(reason) => {
            Ok(Some(Request { reason, until: time.map(|time| End::at(clock::now().after(time))) }))
        }
    }
}

pub(super) fn duration(text: &str) -> ApiResult<Duration> {
    let time = text.parse::<Period>().map_err(|error| ApiError::bad(format!("`for`: {error}")))?;
    if !(1..=MAX_DAYS * 86_400).contains(&time.get().as_secs()) {
        return Err(ApiError::bad(format!("`for` must be 1s to {MAX_DAYS}d")));
    }
    Ok(time.get())
}

/// Leaves out instances that no longer exist.
fn entries(view: &DaemonView, states: impl IntoIterator<Item = State>) -> Vec<Entry> {
    let tables = view.store.read();
    let entry = |(id, reason): State| {
        let row = if id.is_empty() { None } else { Some(tables.instance(view.agent.node(), &id)?) };
        Some(Entry::new(row.map(|row| (row.id.as_str(), row.name.as_str())), reason.as_deref()))
    };
    states.into_iter().filter_map(entry).collect()
}

fn shared_entry((instance, reason): shared::State) -> Entry {
    Entry::new(Some((instance.id(), instance.service.as_str())), reason.as_deref())
}

impl Entry {
    /// For an instance with this id and service, or else for the node.
    fn new(instance: Option<(&str, &str)>, reason: Option<&str>) -> Self {
        let reason = reason.map(Reason::parse);
        Self {
            instance: instance.map(|(id, _)| id.to_owned()),
            service: instance.map(|(_, service)| service.to_owned()),
            by: reason.map(|reason| reason.by.as_str().to_owned()),
            reason: reason.map(|reason| reason.text.to_owned()),
            until: reason.and_then(|reason| reason.until).map(|end| end.to_string()),
        }
    }
}
