//! Registers services and checks with the agent, and accepts results reported for checks.
//!
//! - An existing check keeps its status, even with another target, which then has to fail as often
//!   as any other. A new one has the given `Status`, or `critical`, until its first result.
//! - An instance's other checks stay unless `replace-existing-checks` is given, which also ends an
//!   operator's maintenance.
//! - `Address` is any text without control characters; DNS omits what it cannot represent. A
//!   check's address without a host means `localhost`. A check without a scheme or port is
//!   accepted, and its probes fail.
//! - For an HTTP check the status line decides, even if the body breaks off. Credentials in its URL
//!   become an `Authorization` header unless one is given. A fragment is dropped, as are headers
//!   that frame the message or manage the connection.
//! - `Connect.SidecarService` registers `ID-sidecar-proxy`, by default at its service's address on
//!   a port from 21000 to 21255, and it is removed with its service.

use std::{convert::Infallible, sync::Arc};

use axum::extract::{FromRequestParts, Path};
use bytes::Bytes;
use http::{StatusCode, request::Parts};
use serde::Deserialize;

use rollcall_agent::{
    NODE_MAINTENANCE, SERVICE_MAINTENANCE,
    register::{Refused, Terms},
};
use rollcall_definition::{CheckDefinition, DecodeError, ServiceDefinition};
use rollcall_store::{
    Tables,
    row::{Health, Tombstone},
};

use super::codec::decode;
use crate::{
    auth::{AuditLine, Caller, Denied, Level, Resource},
    error::{ApiError, ApiResult},
    owner::token,
    params::Params,
    request::ApiRequest,
    state::App,
};

impl From<Refused> for ApiError {
    fn from(refused: Refused) -> Self {
        let status = match &refused {
            Refused::Invalid(_) => StatusCode::BAD_REQUEST,
            Refused::UnknownService(_)
            | Refused::NoSuchService(_)
            | Refused::UnknownCheck(_)
            | Refused::NoTombstone(_) => StatusCode::NOT_FOUND,
            Refused::Denied(_) | Refused::Improper(_) => StatusCode::FORBIDDEN,
            Refused::Scripts | Refused::NoTtl(_) | Refused::Forgettable(_) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            Refused::Owned { .. } | Refused::Exists(_) | Refused::Taken { .. } => {
                StatusCode::CONFLICT
            }
            Refused::Unwritten(write_error) => return write_error.clone().into(),
        };
        Self::new(status, refused.to_string())
    }
}

/// The response to an undecodable body. An invalid check status is reported in Consul's own words,
/// given by `status`.
fn undecodable(error: &DecodeError, status: &str) -> ApiError {
    let field = error.field();
    let is_checks = |owner: &str| {
        matches!(owner, "" | "check.") || (owner.starts_with("checks[") && owner.ends_with("]."))
    };
    if field.strip_suffix("status").is_some_and(is_checks) {
        return ApiError::bad(status);
    }
    ApiError::bad(error.to_string())
}

/// Registration options from the query and the headers.
#[derive(Debug)]
pub(crate) struct RegisterOptions {
    app: Arc<App>,
    replaces_checks: bool,
    token: u64,
    caller: Caller,
}

impl FromRequestParts<Arc<App>> for RegisterOptions {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Infallible> {
        let params = Params::parse(parts.uri.query());
        let replaces = params.get("replace-existing-checks");
        let replaces_checks = replaces.is_some_and(|v| v.is_empty() || v == "true");
        let caller = Caller::of(&parts.extensions);
        let token = caller.owner().unwrap_or_else(|| token(&params, &parts.headers));
        Ok(Self { app: Arc::clone(app), replaces_checks, token, caller })
    }
}

/// `PUT /v1/agent/service/register`.
pub(super) async fn service(
    options: RegisterOptions,
    audit: AuditLine,
    body: Bytes,
) -> ApiResult<()> {
    let RegisterOptions { app, replaces_checks, token, caller } = options;
    let terms = Terms { replaces_checks, respects_owner: false, token };
    let definition = register(&app, &caller, body, terms).await?;
    // Maintenance is a check, too. That of a window would only begin again.
    if replaces_checks
        && let Some(id) = definition.instance_id()
        && !app.view.maintenance.is_planned(id.as_str())
    {
        let was_out = app.view.check_table.maintenance(&id).is_some();
        Box::pin(app.view.agent.end_instance_maintenance(id.as_str())).await?;
        if was_out {
            audit.maintenance_ended(Some(id.as_str()));
        }
    }
    Ok(())
}

/// `PUT /v1/rollcall/register`: registers an instance unless its id belongs to another owner.
pub(crate) async fn owned(options: RegisterOptions, body: Bytes) -> ApiResult<()> {
    let RegisterOptions { app, token, caller, .. } = options;
    let terms = Terms { replaces_checks: true, respects_owner: true, token };
    register(&app, &caller, body, terms).await.map(drop)
}

/// `PUT /v1/rollcall/undo/:id`: restores an instance that was deregistered for being critical.
pub(crate) async fn undo(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<()> {
    let view = &asked.app.view;
    let tombstones = tombstones_named(&view.store.read(), &id);
    if tombstones.is_empty() {
        // The agent says why there is none.
        return Ok(view.agent.undo(&id).await?);
    }
    for Tombstone { service, .. } in tombstones.iter().map(Arc::as_ref) {
        asked.caller.require(Level::Write, Resource::Services, &service.name)?;
        view.agent.undo(&service.id).await?;
    }
    Ok(())
}

/// That of the instance with this id, or else those of a service's instances that have not come back by themselves.
fn tombstones_named(tables: &Tables, name: &str) -> Vec<Arc<Tombstone>> {
    if let Some(tombstone) = tables.tombstone(name) {
        return vec![Arc::clone(tombstone)];
    }
    let is_restorable = |tombstone: &&Arc<Tombstone>| {
        let Tombstone { service, is_spent, .. } = &***tombstone;
        service.name == name && !is_spent && tables.instance(&service.node, &service.id).is_none()
    };
    tables.tombstones().filter(is_restorable).cloned().collect()
}

async fn register(
    app: &App,
    caller: &Caller,
    body: Bytes,
    terms: Terms,
) -> ApiResult<Box<ServiceDefinition>> {
    const STATUS: &str = "Status for checks must 'passing', 'warning', 'critical'";
    let definition: Box<ServiceDefinition> =
        app.unknown_keys.decode(&body).map_err(|error| undecodable(&error, STATUS))?;
    // It is a part of the connection's read buffer, which can then be used again.
    drop(body);
    if caller.is_checked() {
        let sidecar = definition.sidecar(|_| 0).ok().flatten();
        require_to_register(app, caller, &definition)?;
        sidecar.map_or(Ok(()), |sidecar| require_to_register(app, caller, &sidecar))?;
    }
    app.view.agent.register_instance(&definition, terms).await?;
    Ok(definition)
}

/// Requires write on the service, and on the instance that it replaces. A registration that changes
/// no row still renews times to live.
fn require_to_register(
    app: &App,
    caller: &Caller,
    definition: &ServiceDefinition,
) -> Result<(), Denied> {
    let (Some(name), Some(id)) = (&definition.name, definition.instance_id()) else {
        return Ok(());
    };
    caller.require(Level::Write, Resource::Services, name.as_str())?;
    caller.require_own_instance(&app.view, id.as_str())
}

/// `PUT /v1/agent/service/deregister/:id`.
pub(super) async fn deregister(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<()> {
    asked.caller.require_own_instance(&asked.app.view, &id)?;
    Ok(asked.app.view.agent.deregister(&id).await?)
}

/// `PUT /v1/agent/check/register`.
pub(super) async fn check(asked: ApiRequest, body: Bytes) -> ApiResult<()> {
    let ApiRequest { app, caller, .. } = asked;
    let definition: CheckDefinition =
        app.unknown_keys.decode(&body).map_err(|error| undecodable(&error, "Bad check status"))?;
    drop(body);
    match &definition.service_id {
        Some(id) => caller.require_own_instance(&app.view, id.as_str())?,
        None => caller.require(Level::Write, Resource::Nodes, &app.view.node_name)?,
    }
    Ok(app.view.agent.register_single_check(&definition).await?)
}

/// `PUT /v1/agent/check/deregister/:id`.
pub(super) async fn deregister_check(
    Path(id): Path<String>,
    asked: ApiRequest,
    audit: AuditLine,
) -> ApiResult<()> {
    asked.caller.require_own_check(&asked.app.view, &id)?;
    asked.app.view.agent.deregister_check(&id).await?;
    if id == NODE_MAINTENANCE || id.starts_with(SERVICE_MAINTENANCE) {
        audit.maintenance_ended(None);
    }
    Ok(())
}

/// `PUT /v1/agent/check/pass/:id`.
pub(super) async fn pass(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<()> {
    heartbeat(&id, &asked, Health::Passing).await
}

/// `PUT /v1/agent/check/warn/:id`.
pub(super) async fn warn(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<()> {
    heartbeat(&id, &asked, Health::Warning).await
}

/// `PUT /v1/agent/check/fail/:id`.
pub(super) async fn fail(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<()> {
    heartbeat(&id, &asked, Health::Critical).await
}

async fn heartbeat(id: &str, asked: &ApiRequest, status: Health) -> ApiResult<()> {
    asked.caller.require_own_check(&asked.app.view, id)?;
    let note = asked.params.get("note").unwrap_or_default();
    Ok(asked.app.view.agent.heartbeats.record(id, status, note).await?)
}

/// A result reported for a check.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CheckUpdate {
    status: String,
    output: String,
}

/// `PUT /v1/agent/check/update/:id`.
pub(super) async fn update(
    Path(id): Path<String>,
    asked: ApiRequest,
    body: Bytes,
) -> ApiResult<()> {
    asked.caller.require_own_check(&asked.app.view, &id)?;
    let output: CheckUpdate = decode(&body)?;
    let status = Health::from(&*output.status);
    // A missing status would be taken for critical.
    if status == Health::Other || output.status.is_empty() {
        return Err(ApiError::bad(format!("Invalid check status: '{}'", output.status)));
    }
    Ok(asked.app.view.agent.heartbeats.record(&id, status, &output.output).await?)
}
