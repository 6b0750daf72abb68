//! The buttons. Each is a form that is answered with a redirect to the page it was on.

use std::time::Duration;

use axum::response::Redirect;
use http::{HeaderMap, StatusCode, header};
use tokio::time::{Instant, sleep};
use url::form_urlencoded;

use rollcall_agent::maintain::{NO_SERVICE_REASON, Unmaintained};
use rollcall_model::Status;
use rollcall_monitor::checks::InstanceView;

use super::{directory::Directory, filter::Filter, page::Problem};
use crate::{
    auth::{AuditLine, Resource},
    error::ApiError,
    native::{
        acknowledgement::{self, Draft},
        maintenance::{self, set_if_shared},
    },
    params::Params,
};

/// How long a button waits for its effect, so that the next page shows it, and how often it looks.
const PATIENCE: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// What the page after a button says.
pub(super) fn notice(query: &Filter) -> Option<&'static str> {
    match query.get("done") {
        "rechecked" => Some("Probed again."),
        "rechecking" => Some("The probe is under way."),
        "maintenance" => Some("Maintenance has begun."),
        "in-service" => Some("Maintenance has ended."),
        "acknowledged" => Some("The incident is acknowledged."),
        "withdrawn" => Some("The acknowledgement is withdrawn."),
        "noted" => Some("The note is added."),
        _ => None,
    }
}

/// Probes all checks of an instance now.
pub(super) async fn recheck(
    directory: Directory,
    headers: HeaderMap,
    body: String,
) -> Result<Redirect, Problem> {
    let (form, listed) = submitted(&directory, Resource::Probes, &headers, &body)?;
    let mut asked = Vec::new();
    for check in &listed.checks {
        let before = check.slot.read_numbers().probes;
        if directory.view().check_table.recheck(&check.key()).await {
            asked.push((check, before));
        }
    }
    if asked.is_empty() {
        return Err(Problem::bad(format!("“{}” has no check that is probed.", listed.instance.id)));
    }
    let is_done = || asked.iter().all(|(check, before)| check.slot.read_numbers().probes > *before);
    let done = if soon(is_done).await { "rechecked" } else { "rechecking" };
    Ok(back(&form, &listed, done))
}

/// Starts the maintenance of an instance, for the time in `for` if there is one, or ends it.
pub(crate) async fn maintain(
    directory: Directory,
    audit: AuditLine,
    headers: HeaderMap,
    body: String,
) -> Result<Redirect, Problem> {
    let sent = Params::parse(Some(&body));
    audit.maintenance(sent.enable().ok(), sent.get("id"));
    let (form, listed) = submitted(&directory, Resource::Services, &headers, &body)?;
    let time = form.get("for").filter(|time| !time.is_empty());
    let request = maintenance::request(&form, time, NO_SERVICE_REASON)?;
    let (view, begins) = (directory.view(), request.is_some());
    let id = listed.instance.id.as_str();
    let is_shared = set_if_shared(view, &directory.caller, id, request.as_ref()).await;
    let is_shared =
        is_shared.map_err(|error| Problem::new(StatusCode::SERVICE_UNAVAILABLE, error.text()))?;
    let changed = if is_shared { Ok(()) } else { view.maintenance.set_instance(id, request).await };
    changed.map_err(|error| match error {
        Unmaintained::Unknown(error) => Problem::not_found(error.to_string()),
        Unmaintained::Unwritten(error) => {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, ApiError::from(error).text())
        }
    })?;
    let is_out = begins || (!is_shared && view.check_table.node_maintenance().is_some());
    let checks = &listed.checks;
    soon(|| checks.iter().all(|check| (check.slot.status() == Status::Maintenance) == is_out))
        .await;
    Ok(back(&form, &listed, if begins { "maintenance" } else { "in-service" }))
}

/// Acknowledges an incident, or withdraws that.
pub(super) async fn acknowledge(
    directory: Directory,
    audit: AuditLine,
    headers: HeaderMap,
    body: String,
) -> Result<Redirect, Problem> {
    let sent = Params::parse(Some(&body));
    audit.acknowledgement(sent.flag("withdraw").ok(), sent.get("id"));
    let (form, view, caller) = (fields(&headers, &body)?, directory.view(), &directory.caller);
    let id = form.get("id").unwrap_or_default();
    let done = if form.flag("withdraw")? {
        acknowledgement::withdraw(view, caller, id).await?;
        "withdrawn"
    } else {
        let [by, note] = ["by", "note"].map(|name| form.get(name).map(str::to_owned));
        acknowledgement::acknowledge(view, caller, id, Draft { by, note }).await?;
        "acknowledged"
    };
    Ok(back_to_incident(id, done))
}

/// Adds a note to the timeline of an incident.
pub(super) async fn note(
    directory: Directory,
    headers: HeaderMap,
    body: String,
) -> Result<Redirect, Problem> {
    let form = fields(&headers, &body)?;
    let id = form.get("id").unwrap_or_default();
    let [by, note] = ["by", "note"].map(|name| form.get(name).map(str::to_owned));
    acknowledgement::add_note(directory.view(), &directory.caller, id, Draft { by, note }).await?;
    Ok(back_to_incident(id, "noted"))
}

fn back_to_incident(id: &str, done: &str) -> Redirect {
    let mut query = form_urlencoded::Serializer::new(String::new());
    let query = query.append_pair("id", id).append_pair("done", done).finish();
    Redirect::to(&format!("incident?{query}"))
}

/// The fields of a form, and the instance that it names, if the caller may act on that.
fn submitted(
    directory: &Directory,
    resource: Resource,
    headers: &HeaderMap,
    body: &str,
) -> Result<(Params, InstanceView), Problem> {
    let form = fields(headers, body)?;
    let listed = directory.instance_to_operate(resource, form.get("id").unwrap_or_default())?;
    Ok((form, listed))
}

/// The fields of a form of our own.
fn fields(headers: &HeaderMap, body: &str) -> Result<Params, Problem> {
    if !is_same_origin(headers) {
        let text = "The buttons work only from rollcall's own pages.";
        return Err(Problem::new(StatusCode::FORBIDDEN, text));
    }
    Ok(Params::parse(Some(body)))
}

/// Whether the browser says that the form is one of ours. It sends `Sec-Fetch-Site` only over HTTPS
/// and to loopback, and `Origin` with every POST.
fn is_same_origin(headers: &HeaderMap) -> bool {
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin";
    }
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let origin = text(header::ORIGIN).and_then(|origin| origin.split_once("://"));
    origin.zip(text(header::HOST)).is_some_and(|((_, from), host)| from.eq_ignore_ascii_case(host))
}

/// Whether something comes true within [`PATIENCE`].
async fn soon(is_true: impl Fn() -> bool) -> bool {
    let end = Instant::now() + PATIENCE;
    while !is_true() && Instant::now() < end {
        sleep(LOOK_EVERY).await;
    }
    is_true()
}

/// To the instance, or to its service if the form has the query of that page in `list`.
fn back(form: &Params, listed: &InstanceView, done: &str) -> Redirect {
    let mut query = form_urlencoded::Serializer::new(String::new());
    let page = if let Some(list) = form.get("list") {
        query.extend_pairs(Params::parse(list.strip_prefix('?')).iter());
        "service"
    } else {
        query.append_pair("id", listed.instance.id.as_str());
        "instance"
    };
    Redirect::to(&format!("{page}?{}", query.append_pair("done", done).finish()))
}
