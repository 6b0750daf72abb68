//! Acknowledging an incident or some of its services, and adding notes to it, for the API and the web page.
//!
//! An acknowledgement belongs to those of its services that follow no other of them, since only they page. It takes
//! write on all of these to change it, and read to see it.

use std::collections::BTreeSet;

use arcstr::ArcStr;
use axum::{Json, extract::Path};
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tracing::error;

use rollcall_judge::incident::{self, ANONYMOUS, Incident};
use rollcall_model::clock::Timestamp;
use rollcall_monitor::{
    incidents::{
        IncidentState,
        acknowledgements::{Error, MAX_BY},
    },
    shared_list,
};
use rollcall_sink::selection::Selection;

use crate::{
    auth::{Caller, rule::WRITE_CHECKS},
    error::{ApiError, ApiResult},
    request::ApiRequest,
    route::{Methods, on, put},
    view::DaemonView,
};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Draft {
    /// With access control, the caller's name takes its place.
    pub by: Option<String>,
    pub note: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Acknowledgement {
    pub by: String,
    pub note: String,
    pub at: String,
    /// The only ones that it covers. Left out if it is for the whole incident.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ArcStr>,
}

/// The answer to a new acknowledgement.
#[derive(Debug, Serialize, Deserialize)]
pub struct Receipt {
    #[serde(flatten)]
    pub given: Acknowledgement,
    /// Those of other people that cover the same services, and stay.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Acknowledgement>,
}

/// What an id stands for.
#[derive(Debug)]
pub(crate) struct Scope<'a> {
    pub(crate) incident: &'a Incident,
    /// Some of its services; `None` for the whole.
    pub(crate) only: Option<BTreeSet<ArcStr>>,
}

pub(super) fn methods() -> Methods {
    put(WRITE_CHECKS.logged(), set).on(Method::DELETE, WRITE_CHECKS.logged(), remove)
}

pub(super) fn notes() -> Methods {
    on(Method::POST, WRITE_CHECKS.logged(), post_note)
}

async fn set(Path(id): Path<String>, asked: ApiRequest, body: Bytes) -> ApiResult<Json<Receipt>> {
    let draft = Draft::read(&body, "acknowledgement")?;
    Ok(Json(acknowledge(&asked.app.view, &asked.caller, &id, draft).await?))
}

async fn post_note(
    Path(id): Path<String>,
    asked: ApiRequest,
    body: Bytes,
) -> ApiResult<Json<Acknowledgement>> {
    let draft = Draft::read(&body, "note")?;
    Ok(Json(add_note(&asked.app.view, &asked.caller, &id, draft).await?))
}

async fn remove(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<Json<()>> {
    Ok(Json(withdraw(&asked.app.view, &asked.caller, &id).await?))
}

pub(crate) async fn acknowledge(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
    draft: Draft,
) -> ApiResult<Receipt> {
    view.incidents.catch_up().await;
    let present = view.incidents.present();
    let scope = to_change(view, caller, &present, id)?;
    let by = draft.author(caller);
    let note = draft.note.unwrap_or_default();
    let given =
        view.incidents.acknowledge((scope.incident, scope.only.as_ref()), &by, &note).await?;
    let all = visible(view, caller, &present, scope.incident).into_iter();
    let earlier = all.filter(|it| !it.has_author_of(&given) && scope.is_touched_by(it));
    let earlier = earlier.map(Acknowledgement::of).collect();
    Ok(Receipt { given: Acknowledgement::of(&given), earlier })
}

/// Adds a note to the timeline of an incident, which may have ended.
pub(crate) async fn add_note(
    view: &DaemonView,
    caller: &Caller,
    id: &str,
    draft: Draft,
) -> ApiResult<Acknowledgement> {
    view.incidents.catch_up().await;
    let present = view.incidents.present();
    let scope = to_write(view, caller, &present, id)?;
    let part = scope.incident.restricted(|name| scope.has(name)).unwrap_or_default();
    let by = draft.author(caller);
    let text = draft.note.unwrap_or_default();
    Ok(Acknowledgement::of(&view.incidents.add_note(scope.incident, &part, &by, &text).await?))
}

pub(crate) async fn withdraw(view: &DaemonView, caller: &Caller, id: &str) -> ApiResult<()> {
    view.incidents.catch_up().await;
    let present = view.incidents.present();
    let Scope { incident, only } = to_change(view, caller, &present, id)?;
    Ok(view.incidents.withdraw((incident, only.as_ref())).await?)
}

/// The acknowledgements that hold for services of an incident, and that the caller may see. The oldest is first.
pub(crate) fn visible<'a>(
    view: &DaemonView,
    caller: &Caller,
    present: &'a IncidentState,
    incident: &'a Incident,
) -> Vec<&'a incident::Acknowledgement> {
    let may_see = |given: &&incident::Acknowledgement| {
        let only = (!given.is_for_whole()).then(|| given.only.clone());
        Scope { incident, only }.roots().all(|name| caller.reads_observed(view, name, name))
    };
    let coverage = present.coverage(incident);
    coverage.touching(incident).filter(|_| !incident.is_closed).filter(may_see).collect()
}

/// What an id stands for, if the caller may acknowledge that now.
fn to_change<'a>(
    view: &DaemonView,
    caller: &Caller,
    present: &'a IncidentState,
    id: &str,
) -> ApiResult<Scope<'a>> {
    let scope = to_write(view, caller, present, id)?;
    if scope.has_ended() {
        return Err(ApiError::new(StatusCode::CONFLICT, format!("incident {id:?} has ended")));
    }
    Ok(scope)
}

/// What an id stands for, if the caller has write on that.
fn to_write<'a>(
    view: &DaemonView,
    caller: &Caller,
    present: &'a IncidentState,
    id: &str,
) -> ApiResult<Scope<'a>> {
    let reads = |name: &str| caller.reads_observed(view, name, name);
    let found = Scope::of_id(view, present, id).or_else(|| Scope::of_service(present, id));
    let is_of_former_receiver = |it: &Scope<'_>| {
        it.services().next().is_none() && it.incident.services.keys().any(|name| reads(name))
    };
    if found.as_ref().is_some_and(is_of_former_receiver) {
        return Err(ApiError::not_found(format!(
            "{id:?} is of a receiver whose settings have changed; name the service instead"
        )));
    }
    let scope = found.filter(|it| it.services().any(|name| reads(name))).ok_or_else(|| {
        ApiError::not_found(format!("unknown incident {id:?}, and no service of that name fails"))
    })?;
    scope.roots().try_for_each(|name| caller.require_owning(view, name))?;
    Ok(scope)
}

impl Draft {
    /// Reads the body of a request about this `subject`. It may be empty.
    fn read(body: &[u8], subject: &str) -> ApiResult<Self> {
        let draft =
            if body.is_empty() { Ok(Self::default()) } else { serde_json::from_slice(body) };
        draft.map_err(|error| ApiError::bad(format!("cannot read the {subject}: {error}")))
    }

    fn author(&self, caller: &Caller) -> String {
        let by = if caller.is_checked() {
            caller.name().map(|name| name.chars().take(MAX_BY).collect())
        } else {
            self.by.clone().filter(|name| !name.trim().is_empty())
        };
        by.unwrap_or_else(|| ANONYMOUS.to_owned())
    }
}

impl<'a> Scope<'a> {
    /// An incident by its id, or a receiver's part of it by the id in its messages.
    pub(crate) fn of_id(view: &DaemonView, present: &'a IncidentState, id: &str) -> Option<Self> {
        let recipients = view.reload.recipients.load();
        let (id, selection) = Selection::read_id(id, recipients.selections())
            .map_or((id, None), |it| (it.0, Some(it.1)));
        let incident = present.history.incidents().find(|it| it.is_known_as(id))?;
        // The links of a webhook that has been changed still lead to the incident, but acknowledge nothing.
        let only = selection.map(|it| it.map(|it| it.services_in(incident)).unwrap_or_default());
        Some(Self { incident, only })
    }

    /// A service in the incident in which it fails.
    fn of_service(present: &'a IncidentState, name: &str) -> Option<Self> {
        let fails = |it: &&Incident| it.services.get(name).is_some_and(|it| it.ended.is_none());
        let incident = present.history.incidents().find(fails)?;
        Some(Self { incident, only: Some([name.into()].into()) })
    }

    pub(crate) fn has(&self, service: &str) -> bool {
        self.only.as_ref().is_none_or(|only| only.contains(service))
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &'a ArcStr> {
        self.incident.services.keys().filter(|name| self.has(name))
    }

    /// Those of its services that follow no other of them.
    fn roots(&self) -> impl Iterator<Item = &'a str> {
        let follows = |name: &ArcStr| {
            self.incident.services[name].dependency.as_ref().is_some_and(|it| self.has(it))
        };
        self.services().filter(move |name| !follows(name)).map(ArcStr::as_str)
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.services().all(|name| self.incident.services[name].ended.is_some())
    }

    pub(crate) fn is_touched_by(&self, given: &incident::Acknowledgement) -> bool {
        self.services().any(|name| given.covers(self.incident, name))
    }

    /// Whether the caller may acknowledge it, and add notes to it.
    pub(crate) fn is_writable(&self, view: &DaemonView, caller: &Caller) -> bool {
        self.roots().all(|it| caller.require_owning(view, it).is_ok())
    }
}

impl Acknowledgement {
    pub(super) fn of(given: &incident::Acknowledgement) -> Self {
        let (at, services) =
            (Timestamp::from_millis(given.at).to_string(), given.only.iter().cloned().collect());
        Self { by: given.by.clone(), note: given.note.clone(), at, services }
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        match error {
            Error::Invalid(_) | Error::Full => Self::bad(error.to_string()),
            Error::Ending | Error::Whole(_) => Self::new(StatusCode::CONFLICT, error.to_string()),
            Error::Unstored(error) => error.into(),
        }
    }
}

impl From<shared_list::Error> for ApiError {
    fn from(error: shared_list::Error) -> Self {
        match error {
            shared_list::Error::Unavailable(..) => Self::unavailable(error.to_string()),
            shared_list::Error::Write(list, _) => {
                error!(%error, "Cannot change the {list}");
                Self::failed(&error)
            }
        }
    }
}
