//! The URLs to which scheduled jobs report. The token in the path is all that a caller needs.
//!
//! In Uptime Kuma's form, any `status` but `up`, `ok`, `success` and `0` is a failure. A `/start`
//! changes neither the status nor the deadline, and is forgotten when the next run is due.

use std::{sync::Arc, time::Duration};

use axum::{
    body::{Body, BodyDataStream},
    extract::{Path, State},
};
use futures_util::StreamExt as _;
use http::{Method, Uri};
use serde::Deserialize;
use tokio::time::timeout;

use rollcall_agent::jobs::{Outcome, Report};
use rollcall_probe::secrets::Secrets;
use rollcall_runtime::tasks;

use super::{
    auth::{Digest, rule::PUBLIC, token},
    error::{ApiError, ApiResult},
    params::{Params, truth},
    route::{Routes, put_or_post},
    state::App,
};

const SUCCESS: &str = "/heartbeat/{name}/{token}";
const RESULT: &str = "/heartbeat/{name}/{token}/{result}";

/// How long a result waits for the start of its log, in seconds.
const START_WITHIN: u64 = 5;

/// For how many seconds the rest of a log is read and discarded, so that its sender gets to read the answer.
const REST_WITHIN: u64 = 60;

#[derive(Deserialize)]
struct Segments {
    name: String,
    token: String,
    /// `start`, `fail`, or an exit status.
    result: Option<String>,
}

pub(super) fn routes() -> Routes {
    let methods = || put_or_post(PUBLIC, report).on(Method::GET, PUBLIC, report);
    Routes::new().route(SUCCESS, methods()).route(RESULT, methods())
}

/// Whether a route takes reports. They may have bodies of any size, and must never be read whole.
pub(super) fn has_route(route: &str) -> bool {
    matches!(route, SUCCESS | RESULT)
}

async fn report(
    State(app): State<Arc<App>>,
    Path(Segments { name, token, result }): Path<Segments>,
    uri: Uri,
    body: Body,
) -> ApiResult<&'static str> {
    let jobs = Arc::clone(&app.view.jobs);
    let job = jobs.find(&name, &Digest::of(token.as_bytes()).to_string());
    // The same for both, so that names cannot be found out.
    let job = job.ok_or_else(|| ApiError::not_found("no job has this name and this token\n"))?;
    let params = Params::parse(uri.query());
    let outcome = outcome(result.as_deref(), &params)?;
    // The result is in the URL, so it counts even if the client goes away.
    let recording = tasks::finish(async move {
        let mut log = body.into_data_stream();
        let Some(outcome) = outcome else { return (jobs.start(&job).await, log) };
        let start = start_of(&mut log).await;
        let start = String::from_utf8_lossy(&start);
        let texts = [params.get("msg"), params.get("error"), Some(&*start)].into_iter().flatten();
        let text = texts.filter(|it| !it.trim().is_empty()).collect::<Vec<_>>().join("\n");
        let text = without_tokens(&text, &token);
        (jobs.report(&job, &Report { outcome, text }).await, log)
    });
    let (recorded, mut log) = Box::pin(recording).await;
    let discarding = async { while let Some(Ok(_)) = log.next().await {} };
    // What takes longer ends with the connection.
    drop(timeout(Duration::from_secs(REST_WITHIN), discarding).await);
    // With 503, `curl --retry` tries again.
    recorded.map_err(|refused| ApiError::unavailable(format!("{refused}\n")))?;
    Ok("OK\n")
}

/// Hides a job's `own` token, and those in the URLs of other jobs. A script that traces its commands logs them.
fn without_tokens(log: &str, own: &str) -> String {
    let mut secrets = Secrets::default();
    let ends_segment = |c: char| c.is_whitespace() || "/?'\"".contains(c);
    let in_urls = log.split("/heartbeat/").skip(1).filter_map(|it| it.split_once('/'));
    let in_urls = in_urls.filter(|(name, _)| !name.contains(ends_segment));
    let in_urls = in_urls.filter_map(|(_, rest)| rest.split(ends_segment).next());
    for token in in_urls.filter(|it| token::LENGTH.contains(&it.len())).chain([own]) {
        secrets.add(token.as_bytes());
    }
    secrets.hide(log)
}

/// As much of a log as is used, and has arrived in time.
async fn start_of(log: &mut BodyDataStream) -> Vec<u8> {
    let mut start = Vec::new();
    let reading = async {
        while start.len() < Report::MAX_TEXT
            && let Some(Ok(piece)) = log.next().await
        {
            start.extend(piece.iter().take(Report::MAX_TEXT - start.len()));
        }
    };
    drop(timeout(Duration::from_secs(START_WITHIN), reading).await);
    start
}

/// How a run has ended; `None` if it begins. A failure in the path or in the query prevails.
fn outcome(result: Option<&str>, params: &Params) -> ApiResult<Option<Outcome>> {
    // As scripts for Uptime Kuma and for Gatus say it.
    let is_up =
        |it: &str| ["", "up", "ok", "success", "0"].iter().any(|up| it.eq_ignore_ascii_case(up));
    let is_success = params.all("status").all(is_up)
        && params.all("success").all(|it| it.is_empty() || truth(it) == Some(true));
    let result = result.unwrap_or("0");
    Ok(Some(match result.parse::<u8>() {
        Ok(0) if is_success => Outcome::Success,
        Ok(0) => Outcome::Failure(None),
        Ok(code) => Outcome::Failure(Some(code)),
        Err(_) if result == "fail" => Outcome::Failure(None),
        Err(_) if result == "start" => return Ok(None),
        Err(_) => {
            return Err(ApiError::bad(
                "the token can be followed only by /start, /fail or an exit status from 0 to 255\n",
            ));
        }
    }))
}
