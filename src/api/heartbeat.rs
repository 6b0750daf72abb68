//! The URLs to which scheduled jobs report. The token in the path is all that a caller needs.

use std::sync::Arc;

use axum::extract::{Path, State};
use bytes::Bytes;
use http::Method;
use serde::Deserialize;

use super::{
    auth::{Digest, rule::PUBLIC},
    error::{ApiError, ApiResult},
    route::{Routes, put_or_post},
    state::App,
};
use crate::store::row::Health;

pub(super) const SUCCESS: &str = "/heartbeat/{name}/{token}";
pub(super) const RESULT: &str = "/heartbeat/{name}/{token}/{result}";

#[derive(Deserialize)]
struct Segments {
    name: String,
    token: String,
    /// `fail`, or an exit status.
    result: Option<String>,
}

pub(super) fn routes() -> Routes {
    let methods = || put_or_post(PUBLIC, report).on(Method::GET, PUBLIC, report);
    Routes::new().route(SUCCESS, methods()).route(RESULT, methods())
}

async fn report(
    State(app): State<Arc<App>>,
    Path(Segments { name, token, result }): Path<Segments>,
    body: Bytes,
) -> ApiResult<&'static str> {
    let job = app.view.jobs.find(&name, &Digest::of(token.as_bytes()).to_string());
    // The same for both, so that names cannot be found out.
    let job = job.ok_or_else(|| ApiError::not_found("no job has this name and this token\n"))?;
    let (status, mut output) = outcome(result.as_deref())?;
    let said = String::from_utf8_lossy(&body);
    if !said.trim().is_empty() {
        output.extend([": ", said.trim()]);
    }
    // With 503, `curl --retry` tries again.
    let recorded = app.view.jobs.report(&job, status, &output).await;
    recorded.map_err(|refused| ApiError::unavailable(format!("{refused}\n")))?;
    Ok("OK\n")
}

fn outcome(result: Option<&str>) -> ApiResult<(Health, String)> {
    let result = result.unwrap_or("0");
    Ok(match result.parse::<u8>() {
        Ok(0) => (Health::Passing, "the job has succeeded".to_owned()),
        Ok(code) => (Health::Critical, format!("the job has failed with exit status {code}")),
        Err(_) if result == "fail" => (Health::Critical, "the job has failed".to_owned()),
        Err(_) => {
            return Err(ApiError::bad(
                "the token can be followed only by /fail or by an exit status from 0 to 255\n",
            ));
        }
    })
}
