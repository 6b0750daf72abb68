//! Maintenance of an instance, a service or the node that may end by itself, and the list of it.

use std::time::Duration;

use arcstr::ArcStr;
use axum::{Json, extract::Path};
use http::Method;
use serde::{Deserialize, Serialize};

use crate::{
    agent::{
        maintain::{NO_NODE_REASON, NO_SERVICE_REASON},
        upkeep::maintenance::{End, Reason, Request, State},
    },
    api::{
        auth::{Level, Resource, rule},
        consul::maintenance_reason,
        error::{ApiError, ApiResult},
        params::Params,
        request::ApiRequest,
        route::{Routes, get, put},
        view::DaemonView,
    },
    model::{clock, duration::Period},
};

pub(crate) const PATH: &str = "/v1/rollcall/maintenance";

/// The longest maintenance with a duration, in days.
const MAX_DAYS: u64 = 365;

/// What is in maintenance, and what is planned.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) current: Vec<Entry>,
    pub(crate) windows: Vec<WindowEntry>,
}

/// An instance or the node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Absent for the node, like `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) instance: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) service: Option<String>,
    /// `operator`, `window` or `annotation`. Absent if its maintenance has been ended, like `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// When it ends by itself (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<String>,
}

/// The occurrence of a window that is under way, or else the next.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WindowEntry {
    pub(crate) name: String,
    pub(crate) open: bool,
    pub(crate) start: String,
    pub(crate) end: String,
}

pub(super) fn routes() -> Routes {
    let node = rule::WRITE_OWN_NODE.logged();
    Routes::new()
        .route(PATH, get(rule::READ_CHECKS, list).on(Method::PUT, node, set_node))
        .route(&format!("{PATH}/{{*name}}"), put(rule::WRITE_SERVICES.logged(), set))
}

async fn list(asked: ApiRequest) -> Json<Report> {
    let (view, caller, now) = (&asked.app.view, &asked.caller, clock::now());
    let states = view.check_table.in_maintenance().into_iter();
    let mut current = entries(view, states.map(|(id, reason)| (id, Some(reason))));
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
        Some(WindowEntry { name: window.name.clone(), open: next.start <= now, start, end })
    });
    Json(Report { current, windows: windows.collect() })
}

async fn set_node(asked: ApiRequest) -> ApiResult<Json<Vec<Entry>>> {
    let (view, request) = (&asked.app.view, request(&asked.params, NO_NODE_REASON)?);
    Ok(Json(entries(view, view.maintenance.set(&[ArcStr::new()], request).await?)))
}

async fn set(Path(name): Path<String>, asked: ApiRequest) -> ApiResult<Json<Vec<Entry>>> {
    let (view, ids) = (&asked.app.view, instances(&asked, &name)?);
    let states = view.maintenance.set(&ids, request(&asked.params, NO_SERVICE_REASON)?).await?;
    if states.is_empty() {
        return Err(ApiError::not_found(format!(
            "no instance or service {name:?} is registered with this daemon itself"
        )));
    }
    Ok(Json(entries(view, states)))
}

/// The instance with this id, or else those of the service with this name.
fn instances(asked: &ApiRequest, name: &str) -> ApiResult<Vec<ArcStr>> {
    let is_service = match asked.params.get("scope") {
        None => false,
        Some("service") => true,
        Some(_) => return Err(ApiError::bad("`scope` must be `service`, or be left out")),
    };
    let (tables, node) = (asked.app.view.store.read(), asked.app.view.agent.node());
    if let Some(row) = tables.instance(node, name).filter(|it| !is_service && it.origin.is_local())
    {
        asked.caller.require(Level::Write, Resource::Services, &row.name)?;
        return Ok(vec![row.id.clone()]);
    }
    asked.caller.require(Level::Write, Resource::Services, name)?;
    let rows = tables.service(name).filter(|row| row.name == name && row.node == *node);
    let mut ids: Vec<_> = rows.map(|row| row.id.clone()).collect();
    ids.sort_unstable();
    Ok(ids)
}

/// `None` if maintenance is to end.
fn request(params: &Params, default_reason: &str) -> ApiResult<Option<Request>> {
    let time = params.get("for").map(duration).transpose()?;
    match maintenance_reason(params, default_reason)? {
        None if time.is_some() => Err(ApiError::bad("`for` needs enable=true")),
        None => Ok(None),
        Some(reason) => {
            Ok(Some(Request { reason, until: time.map(|time| End::at(clock::now().after(time))) }))
        }
    }
}

fn duration(text: &str) -> ApiResult<Duration> {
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
        let reason = reason.as_deref().map(Reason::parse);
        Some(Entry {
            instance: row.map(|row| row.id.to_string()),
            service: row.map(|row| row.name.to_string()),
            by: reason.map(|reason| reason.by.as_str().to_owned()),
            reason: reason.map(|reason| reason.text.to_owned()),
            until: reason.and_then(|reason| reason.until).map(|end| end.to_string()),
        })
    };
    states.into_iter().filter_map(entry).collect()
}
