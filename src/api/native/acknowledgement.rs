//! Acknowledging an incident, for the API and the web page.
//!
//! An acknowledgement belongs to the incident's services that follow no dependency, since only they page. It takes
//! write on all of them to change it, and read to see it.

use axum::{Json, extract::Path};
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tracing::error;

use crate::{
    api::{
        auth::{Caller, rule::WRITE_CHECKS},
        error::{ApiError, ApiResult},
        request::ApiRequest,
        route::{Methods, put},
        view::DaemonView,
    },
    judge::incident::{self, Incident},
    model::clock::Timestamp,
    monitor::incidents::{
        IncidentState,
        acknowledgements::{Error, MAX_BY},
    },
};

/// Stands for a name that is not known.
const ANONYMOUS: &str = "anonymous";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Draft {
    /// With access control, the caller's name takes its place.
    pub(crate) by: Option<String>,
    pub(crate) note: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Acknowledgement {
    pub(crate) by: String,
    pub(crate) note: String,
    pub(crate) at: String,
}

pub(super) fn methods() -> Methods {
    put(WRITE_CHECKS.logged(), set).on(Method::DELETE, WRITE_CHECKS.logged(), remove)
}

async fn set(
    Path(id): Path<String>,
    asked: ApiRequest,
    body: Bytes,
) -> ApiResult<Json<Acknowledgement>> {
    let draft = if body.is_empty() { Ok(Draft::default()) } else { serde_json::from_slice(&body) };
    let draft = draft
        .map_err(|error| ApiError::bad(format!("cannot read the acknowledgement: {error}")))?;
    Ok(Json(acknowledge(&asked.app.view, &asked.caller, &id, draft).await?))
}

async fn remove(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<Json<()>> {
    Ok(Json(withdraw(&asked.app.view, &asked.caller, &id).await?))
}

pub(in crate::api) async fn acknowledge(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
    Draft { by, note }: Draft,
) -> ApiResult<Acknowledgement> {
    let present = view.incidents.present();
    let incident = to_change(view, caller, &present, id)?;
    let by = if caller.is_checked() {
        caller.name().map(|name| name.chars().take(MAX_BY).collect())
    } else {
        by.filter(|name| !name.trim().is_empty())
    };
    let (by, note) = (by.as_deref().unwrap_or(ANONYMOUS), note.unwrap_or_default());
    Ok(Acknowledgement::of(&view.incidents.acknowledge(incident, by, &note).await?))
}

pub(in crate::api) async fn withdraw(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
) -> ApiResult<()> {
    let present = view.incidents.present();
    Ok(view.incidents.withdraw(to_change(view, caller, &present, id)?).await?)
}

/// The acknowledgement of a whole incident, if the caller may see it.
pub(in crate::api) fn visible<'a>(
    view: &DaemonView,
    caller: &Caller,
    present: &'a IncidentState,
    incident: &Incident,
) -> Option<&'a incident::Acknowledgement> {
    let found = present.acknowledgement_of(incident).filter(|_| !incident.is_closed)?;
    roots(incident).all(|name| caller.reads_observed(view, name, name)).then_some(found)
}

/// Whether the caller can acknowledge a whole incident now.
pub(in crate::api) fn is_offered(view: &DaemonView, caller: &Caller, incident: &Incident) -> bool {
    incident.ended.is_none() && roots(incident).all(|it| caller.require_owning(view, it).is_ok())
}

fn to_change<'a>(
    view: &DaemonView,
    caller: &Caller,
    present: &'a IncidentState,
    id: &str,
) -> ApiResult<&'a Incident> {
    let reads = |name: &str| caller.reads_observed(view, name, name);
    let found = present.history.incidents().find(|it| it.is_known_as(id));
    let found = found.filter(|it| it.services.keys().any(|name| reads(name)));
    let incident = found.ok_or_else(|| ApiError::not_found(format!("unknown incident {id:?}")))?;
    roots(incident).try_for_each(|name| caller.require_owning(view, name))?;
    if incident.ended.is_some() {
        return Err(ApiError::new(StatusCode::CONFLICT, format!("incident {id:?} has ended")));
    }
    Ok(incident)
}

fn roots(incident: &Incident) -> impl Iterator<Item = &str> {
    let all = incident.services.iter();
    all.filter(|(_, member)| member.dependency.is_none()).map(|(name, _)| name.as_str())
}

impl Acknowledgement {
    pub(super) fn of(given: &incident::Acknowledgement) -> Self {
        let at = Timestamp::from_millis(given.at).to_string();
        Self { by: given.by.clone(), note: given.note.clone(), at }
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        match error {
            Error::Invalid(_) | Error::Full => Self::bad(error.to_string()),
            Error::Ending => Self::new(StatusCode::CONFLICT, error.to_string()),
            Error::Unavailable(_) => Self::unavailable(error.to_string()),
            Error::Write(_) => {
                error!(%error, "Cannot change the acknowledgements");
                Self::failed(&error)
            }
        }
    }
}
