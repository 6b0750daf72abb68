//! The health of local instances, for load balancers that look at the response's status code.
//!
//! It is the published health, so that a mass failure does not take out everything at once here
//! either.

use axum::{
    extract::Path,
    response::{IntoResponse as _, Response},
};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};

use rollcall_agent::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use rollcall_store::row::Health;

use super::local::local_health;
use crate::{
    auth::{Level, Resource},
    consul::{
        codec::encode,
        shape::{self, Entry, OwnedCheck},
        wire::ServiceHealth,
    },
    error::ApiResult,
    offload::Shown as _,
    request::ApiRequest,
    state::App,
};

const MAINTENANCE: &str = "maintenance";

/// Statuses in Consul's terms, best first.
const RANKS: [&str; 4] = ["passing", "warning", "critical", MAINTENANCE];

pub(super) async fn by_id(
    Path(id): Path<String>,
    asked: ApiRequest,
    headers: HeaderMap,
) -> ApiResult {
    let app = &*asked.app;
    let is_text = wants_text(&asked, &headers);
    let node = &app.view.node_name;
    let mut found = local_health(app, |tables| Vec::from_iter(tables.instance(node, &id))).await;
    let Some(entry) = found.pop() else {
        let health = ServiceHealth { aggregated_status: "critical", service: None, checks: None };
        let reason = format!("ServiceId {id} not found");
        return Ok(with_reason(
            StatusCode::NOT_FOUND,
            reason,
            is_text,
            encode(&asked.params, &health),
        ));
    };
    asked.caller.require(Level::Read, Resource::Services, &entry.placed.service.name)?;
    let answer = || {
        let health = health(app, &entry, &asked.caller);
        let status = health.aggregated_status;
        with_reason(code(status), status.to_owned(), is_text, encode(&asked.params, &health))
    };
    Ok(app.offload.run(entry.size(), answer).await)
}

pub(super) async fn by_name(
    Path(name): Path<String>,
    asked: ApiRequest,
    headers: HeaderMap,
) -> ApiResult {
    let app = &*asked.app;
    let is_text = wants_text(&asked, &headers);
    asked.caller.require(Level::Read, Resource::Services, &name)?;
    let services =
        local_health(app, |tables| tables.service(&name).filter(|row| row.name == name).collect())
            .await;
    if services.is_empty() {
        let reason = format!("ServiceName {name} Not Found");
        return Ok(with_reason(StatusCode::NOT_FOUND, reason, is_text, b"[]".to_vec()));
    }
    shape::limit_repetition(&services)?;
    let answer = || {
        let all: Vec<_> = services.iter().map(|entry| health(app, entry, &asked.caller)).collect();
        let worst = all.iter().map(|health| health.aggregated_status).max_by_key(|s| rank(s));
        let worst = worst.unwrap_or(RANKS[0]);
        with_reason(code(worst), worst.to_owned(), is_text, encode(&asked.params, &all))
    };
    Ok(app.offload.run(services.size(), answer).await)
}

/// The node's checks count for the status, also for a caller who may not see them.
fn health<'a>(app: &'a App, entry: &'a Entry, caller: &crate::auth::Caller) -> ServiceHealth<'a> {
    let sees_node = caller.reads(Resource::Nodes, &entry.placed.node.name);
    let visible = entry.checks().filter(|check| sees_node || check.service.is_some());
    let status = |row: &OwnedCheck| match (&*row.view().id(), &row.check.status) {
        (id, _) if id == NODE_MAINTENANCE || id.starts_with(SERVICE_MAINTENANCE) => MAINTENANCE,
        (_, Health::Passing) => "passing",
        (_, Health::Warning) => "warning",
        (_, Health::Critical | Health::Other) => "critical",
    };
    ServiceHealth {
        aggregated_status: entry.checks().map(status).max_by_key(|s| rank(s)).unwrap_or(RANKS[0]),
        service: Some(shape::agent_service(&entry.placed.service, app.datacenter())),
        checks: Some(visible.map(shape::agent_check).collect()),
    }
}

fn rank(status: &str) -> Option<usize> {
    RANKS.iter().position(|other| *other == status)
}

fn code(status: &str) -> StatusCode {
    match status {
        "passing" => StatusCode::OK,
        "warning" => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn wants_text(asked: &ApiRequest, headers: &HeaderMap) -> bool {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    asked.params.get("format") == Some("text")
        || accept.is_some_and(|accept| accept.starts_with("text/plain"))
}

/// Builds a response with the reason as a header, and also as the body if the client wants text.
fn with_reason(status: StatusCode, reason: String, is_text: bool, json: Vec<u8>) -> Response {
    const REASON: HeaderName = HeaderName::from_static("x-consul-reason");
    let kind = if is_text { "text/plain; charset=utf-8" } else { "application/json" };
    let kind = [(header::CONTENT_TYPE, HeaderValue::from_static(kind))];
    let header = HeaderValue::from_bytes(reason.as_bytes());
    let body = if is_text { reason.into_bytes() } else { json };
    let mut response = (status, kind, body).into_response();
    if let Ok(header) = header {
        response.headers_mut().insert(REASON, header);
    }
    response
}
