//! The agent's view of what is registered with it, and maintenance mode.
//!
//! Maintenance that is enabled here has no end, even if it had one before. The first reason stays.

use std::{collections::BTreeMap, sync::Arc};

use arcstr::ArcStr;
use axum::extract::{Path, State};

use rollcall_agent::{
    maintain::{NO_NODE_REASON, NO_SERVICE_REASON, Unmaintained},
    upkeep::maintenance::Request,
};

use self::local::{local_checks, local_services};
use super::{
    codec::{filter_of, json},
    filter::field,
    shape,
};
use crate::{
    auth::{
        AuditLine,
        rule::{READ_CHECKS, READ_SERVICES, WRITE_OWN_NODE, WRITE_SERVICES},
    },
    error::{ApiError, ApiResult},
    native::maintenance::set_if_shared,
    offload::Shown as _,
    params::Params,
    request::ApiRequest,
    route::{Routes, get, put},
    state::App,
};

mod control;
mod health;
mod local;
mod members;
pub(super) mod own;
mod service;

/// The routes of the agent, including those that describe its cluster of one.
pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/v1/agent/service/{*id}", get(READ_SERVICES, service::service))
        .route("/v1/agent/health/service/id/{*id}", get(READ_SERVICES, health::by_id))
        .route("/v1/agent/service/maintenance/{*id}", put(WRITE_SERVICES, maintain))
        .or_missing("Missing service ID")
        .route("/v1/agent/health/service/name/{*name}", get(READ_SERVICES, health::by_name))
        .or_missing("Missing service Name")
        .route("/v1/agent/checks", get(READ_CHECKS, checks))
        .route("/v1/agent/services", get(READ_SERVICES, services))
        .route("/v1/agent/maintenance", put(WRITE_OWN_NODE, maintain_node))
        .merge(own::routes())
        .merge(control::routes())
}

async fn checks(asked: ApiRequest) -> ApiResult {
    let filter = filter_of(&asked.params, field::CHECK)?;
    let rows = local_checks(&asked.app, &asked.caller).await;
    shape::limit_repetition(&rows)?;
    let answer = || {
        let checks = rows.iter().map(shape::agent_check);
        let checks = checks.filter(|check| filter.matches(check));
        let checks: BTreeMap<_, _> = checks.map(|check| (check.check_id.clone(), check)).collect();
        json(&asked.params, &checks)
    };
    Ok(asked.app.offload.run(rows.size().saturating_mul(asked.effort()), answer).await)
}

async fn services(asked: ApiRequest) -> ApiResult {
    let app = &*asked.app;
    let filter = filter_of(&asked.params, field::SERVICE)?;
    let rows = local_services(app, &asked.caller).await;
    let answer = || {
        let services = rows.iter().map(|row| shape::agent_service(row, app.datacenter()));
        let services = services.filter(|service| filter.matches(service));
        let services: BTreeMap<_, _> = services.map(|service| (service.id, service)).collect();
        json(&asked.params, &services)
    };
    Ok(app.offload.run(rows.size().saturating_mul(asked.effort()), answer).await)
}

async fn maintain(Path(id): Path<String>, asked: ApiRequest, audit: AuditLine) -> ApiResult<()> {
    audit.maintenance(asked.params.enable().ok(), None);
    asked.caller.require_own_instance(&asked.app.view, &id)?;
    let request = asked.params.maintenance_reason(NO_SERVICE_REASON)?.map(Request::without_end);
    if set_if_shared(&asked.app.view, &asked.caller, &id, request.as_ref()).await? {
        return Ok(());
    }
    asked.app.view.maintenance.set_instance(&id, request).await.map_err(|error| match error {
        Unmaintained::Unwritten(write_error) => write_error.into(),
        Unmaintained::Unknown(_) => {
            let hint = "Ensure that the service ID is passed, not the service name.";
            ApiError::not_found(format!("Unknown service ID {id:?}. {hint}"))
        }
    })
}

async fn maintain_node(
    State(app): State<Arc<App>>,
    params: Params,
    audit: AuditLine,
) -> ApiResult<()> {
    audit.maintenance(params.enable().ok(), None);
    let reason = params.maintenance_reason(NO_NODE_REASON)?;
    app.view.maintenance.set(&[ArcStr::new()], reason.map(Request::without_end)).await?;
    Ok(())
}
