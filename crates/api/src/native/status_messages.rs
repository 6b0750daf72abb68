//! The messages that operators write on the status page.

use std::sync::Arc;

use axum::{Json, extract::Path};
use bytes::Bytes;
use http::Method;
use serde::{Deserialize, Serialize};
use tracing::error;

use crate::{
    auth::rule::{OPERATE, READ_OPERATOR},
    error::{ApiError, ApiResult},
    request::ApiRequest,
    route::{Routes, put_or_post},
};
use rollcall_judge::incident::Millis;
use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
};
pub use rollcall_monitor::status_page::messages::Kind;
use rollcall_monitor::status_page::{
    StatusPage,
    messages::{self, Edit, Error, List},
};
use rollcall_runtime::tasks::blocking;

pub const PATH: &str = "/v1/rollcall/status-page/messages";

/// A new message, or what is to change in one.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Draft {
    pub kind: Option<Kind>,
    pub title: Option<String>,
    /// Is added to the texts before it.
    pub text: Option<String>,
    pub services: Option<Vec<String>>,
    /// RFC 3339, like `end`.
    pub start: Option<String>,
    pub end: Option<String>,
    /// Whether it ends now.
    pub resolved: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Message {
    pub id: u64,
    pub kind: Kind,
    /// `planned`, `open`, `ended` or `cancelled`.
    pub status: String,
    pub title: String,
    pub(crate) services: Vec<String>,
    pub start: String,
    pub end: Option<String>,
    /// Oldest first.
    pub(crate) updates: Vec<Update>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Update {
    pub(crate) at: String,
    pub(crate) text: String,
}

pub(super) fn routes() -> Routes {
    let one = put_or_post(OPERATE, edit).on(Method::DELETE, OPERATE, remove);
    Routes::new()
        .route(PATH, put_or_post(OPERATE, post).on(Method::GET, READ_OPERATOR, list))
        .route(&format!("{PATH}/{{*id}}"), one)
}

/// The latest first.
async fn list(asked: ApiRequest) -> Json<Vec<Message>> {
    let list = asked.app.view.services.status_page.messages.list();
    Json(list.messages.iter().rev().map(|message| Message::of(message)).collect())
}

async fn post(asked: ApiRequest, body: Bytes) -> ApiResult<Json<Message>> {
    let config = Arc::clone(&asked.app.view.services.status_page.page().config);
    if !config.is_enabled() {
        return Err(ApiError::bad("there is no status page: `status_page.services` is empty"));
    }
    let edit = read(&body, &config)?;
    change(&asked, move |list, now| list.post(now, edit)).await
}

async fn edit(Path(id): Path<String>, asked: ApiRequest, body: Bytes) -> ApiResult<Json<Message>> {
    let (id, edit) =
        (number(&id)?, read(&body, &asked.app.view.services.status_page.page().config)?);
    change(&asked, move |list, now| list.edit(now, id, edit)).await
}

async fn remove(Path(id): Path<String>, asked: ApiRequest) -> ApiResult<Json<Message>> {
    let id = number(&id)?;
    change(&asked, move |list, _| list.remove(id)).await
}

fn number(id: &str) -> ApiResult<u64> {
    id.parse().map_err(|_| Error::Unknown.into())
}

/// Answers once the change is on disk. It is finished even if the client goes away.
async fn change(
    asked: &ApiRequest,
    how: impl FnOnce(&mut List, Millis) -> Result<Arc<messages::Message>, Error> + Send + 'static,
) -> ApiResult<Json<Message>> {
    let (services, now) = (Arc::clone(&asked.app.view.services), clock::now().millis());
    let work = move || services.status_page.messages.change(|list| how(list, now));
    let message = blocking(work).await?;
    Ok(Json(Message::of(&message)))
}

fn read(body: &[u8], config: &StatusPage) -> ApiResult<Edit> {
    let Draft { kind, title, text, services, start, end, resolved } = serde_json::from_slice(body)
        .map_err(|error| ApiError::bad(format!("cannot read the message: {error}")))?;
    let is_shown = |name: &&String| name.parse::<ServiceName>().is_ok() && config.shows(name);
    if let Some(name) = services.iter().flatten().find(|name| !is_shown(name)) {
        return Err(ApiError::bad(format!("the status page has no service {name:?}")));
    }
    let time = |key: &str, text: Option<String>| {
        let parsed = text.map(|text| text.parse::<jiff::Timestamp>()).transpose();
        parsed.map(|at| at.map(jiff::Timestamp::as_millisecond)).map_err(|_| {
            ApiError::bad(format!("`{key}` must be a time such as 2026-11-20T22:00:00+01:00"))
        })
    };
    let (start, end) = (time("start", start)?, time("end", end)?);
    Ok(Edit { kind, title, text, services, start, end, resolves: resolved })
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        match error {
            Error::Invalid(text) => Self::bad(text),
            Error::Unknown => Self::not_found(error.to_string()),
            Error::Write(_) => {
                error!(%error, "Cannot change the messages of the status page");
                Self::failed(&error)
            }
        }
    }
}

impl Message {
    fn of(message: &messages::Message) -> Self {
        let moment = |at: Millis| Timestamp::from_millis(at).to_string();
        let update = |it: &messages::Update| Update { at: moment(it.at), text: it.text.clone() };
        Self {
            id: message.id,
            kind: message.kind,
            status: message.phase(clock::now().millis()).as_str().to_owned(),
            title: message.title.clone(),
            services: message.services.clone(),
            start: moment(message.start),
            end: message.end.map(moment),
            updates: message.updates.iter().map(update).collect(),
        }
    }
}
