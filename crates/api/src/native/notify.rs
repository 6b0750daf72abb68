//! Has the daemon test its receivers, for `rollcall notify test`.

use std::sync::Arc;

use arcstr::ArcStr;
use axum::{Json, extract::Path};
use http::StatusCode;
use serde::{Deserialize, Serialize};

use rollcall_model::spelling;
use rollcall_sink::{
    messages::Severity,
    samples::{self, TestPage},
};

use crate::{
    auth::rule::{OPERATE, WRITE_CHECKS},
    error::{ApiError, ApiResult},
    request::ApiRequest,
    route::{Routes, put},
    view::DaemonView,
};

/// With a service's name behind a further `/`, the test is a page for that service.
pub const PATH: &str = "/v1/rollcall/notify/test";

/// What has become of a test.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// Empty if nobody would be told.
    pub replies: Vec<Reply>,
    /// How the test differs from a real page.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// The answer of one receiver.
#[derive(Debug, Serialize, Deserialize)]
pub struct Reply {
    pub receiver: String,
    pub address: String,
    pub delivered: bool,
    pub text: String,
}

impl From<Vec<samples::Reply>> for Outcome {
    fn from(replies: Vec<samples::Reply>) -> Self {
        let replies = replies.into_iter().map(|reply| Reply {
            receiver: reply.receiver,
            address: reply.address,
            delivered: reply.is_delivered,
            text: reply.text,
        });
        Self { replies: replies.collect(), notes: Vec::new() }
    }
}

/// Both are writes, which the API finishes even if the client leaves. So Ctrl-C leaves no test page open.
pub(super) fn routes() -> Routes {
    Routes::new()
        .route(PATH, put(OPERATE, test_all))
        .route(&format!("{PATH}/{{*service}}"), put(WRITE_CHECKS.logged(), test_service))
}

async fn test_all(asked: ApiRequest) -> ApiResult<Json<Outcome>> {
    let number = |text: &str| {
        text.parse().map_err(|_| ApiError::bad(format!("{text:?} is not the number of a webhook")))
    };
    let only = asked.params.get("webhook").map(number).transpose()?;
    let Some(samples) = asked.app.view.reload.samples.load_full() else {
        return Ok(Json(Outcome::default()));
    };
    Ok(Json(Box::pin(samples.send_to_all(only)).await.into()))
}

async fn test_service(Path(service): Path<String>, asked: ApiRequest) -> ApiResult<Json<Outcome>> {
    let (view, caller) = (&asked.app.view, &asked.caller);
    caller.require_owning(view, &service)?;
    let samples = view.reload.samples.load_full();
    if samples.as_ref().is_some_and(|samples| samples.has_hub) {
        let text = "this daemon is an agent, and its hub sends the pages; ask the hub";
        return Err(ApiError::new(StatusCode::CONFLICT, text));
    }
    let services = view.services.sampled();
    if !services.contains_key(service.as_str()) {
        let known = services.keys().filter(|name| caller.reads_observed(view, name, name));
        let meant = spelling::nearest(&service, known.map(ArcStr::as_str));
        let hint = meant.map(|name| format!("; did you mean {name}?")).unwrap_or_default();
        return Err(ApiError::not_found(format!("there is no service {service:?}{hint}")));
    }
    let page = test_page(view, &service);
    let replies = match samples {
        Some(samples) => Box::pin(samples.page(&page)).await,
        None => Vec::new(),
    };
    Ok(Json(Outcome { notes: notes(view, &page), ..replies.into() }))
}

fn test_page(view: &DaemonView, service: &str) -> TestPage {
    let profile = view.incidents.present().profiles.get(service).cloned().unwrap_or_default();
    let instances = view.check_table.service(service);
    TestPage {
        service: service.into(),
        severity: view.reload.recipients.load().worst_severity(&profile),
        profile: Arc::unwrap_or_clone(profile),
        check: instances.into_iter().flat_map(|instance| instance.checks).next(),
        ruling: view.hub().and_then(|hub| Some(hub.of(service).first()?.ruling())),
        is_in_cluster: view.cluster.is_some(),
    }
}

fn notes(view: &DaemonView, TestPage { service, severity, .. }: &TestPage) -> Vec<String> {
    let ticket = (*severity == Severity::Warning)
        .then(|| format!("this daemon never pages for {service}, so the test is a ticket"));
    let window = (view.incidents.mutes.cover(service))
        .then(|| format!("{service} is muted now, so a real outage would be told only after that"));
    ticket.into_iter().chain(window).collect()
}
