//! The web page: HTML that is rendered here, and that a script keeps up to date by fetching it again.
//!
//! Handlers of [`routes`] learn of services and instances only through a [`directory::Directory`], which hides
//! those that the caller may not see. Those of [`public_routes`] show only what the
//! [`StatusPage`](super::StatusPage) names. All links are relative and names are in the query, so the page works behind
//! a path prefix and with any name.
//!
//! The Content-Security-Policy allows no inline script or style. `tests/browser/run.sh` tests the
//! page and takes screenshots, and `benches/web.py` measures its time and memory. `benches/crowd.py` measures the
//! status page.

use std::{sync::Arc, time::Duration};

use axum::{extract::State, response::Redirect};
use http::{HeaderMap, Method, header};
use tokio::time::timeout;

use super::{
    auth::rule::{PROBE, PUBLIC, READ_CHECKS, WRITE_CHECKS, WRITE_SERVICES},
    error::ApiResult,
    params::Params,
    route::{Routes, get, on},
    state::App,
};

pub(super) mod action;
mod asset;
pub(super) mod badge;
mod catalog;
mod chart;
pub(super) mod directory;
mod evidence;
pub(super) mod filter;
mod format;
mod headline;
mod history;
pub(super) mod incident;
pub(super) mod instance;
mod latency;
mod markup;
pub(super) mod overview;
mod page;
mod prose;
mod report;
mod row;
pub(super) mod service;
mod status;
mod tally;

/// The longest wait for a change. Latencies and ages change without one.
const REFRESH: Duration = Duration::from_secs(4);

/// The routes for operators.
pub(super) fn routes() -> Routes {
    Routes::new()
        .route("/ui", get(READ_CHECKS, async || Redirect::to("ui/")))
        .route("/ui/", get(READ_CHECKS, overview::show))
        .route("/ui/service", get(READ_CHECKS, service::show))
        .route("/ui/instance", get(READ_CHECKS, instance::show))
        .route("/ui/incidents", get(READ_CHECKS, incident::list))
        .route("/ui/incident", get(READ_CHECKS, incident::show))
        .route("/ui/report", get(READ_CHECKS, report::show))
        .route("/ui/catalog", get(READ_CHECKS, catalog::show))
        .route("/ui/badge.svg", get(READ_CHECKS, badge::of_visible))
        .route("/ui/changes", get(READ_CHECKS, changes))
        .route("/ui/recheck", on(Method::POST, PROBE, action::recheck))
        .route("/ui/maintenance", on(Method::POST, WRITE_SERVICES, action::maintain))
        .route("/ui/acknowledgement", on(Method::POST, WRITE_CHECKS, action::acknowledge))
        .route("/ui/note", on(Method::POST, WRITE_CHECKS.logged(), action::note))
}

/// The routes for everybody.
pub(super) fn public_routes() -> Routes {
    status::routes()
        .route("/ui/status.svg", get(PUBLIC, badge::of_public))
        .route("/ui/assets/{name}", get(PUBLIC, asset::show))
}

/// Where to send a request for `/`, if it comes from a browser. Some HTTP libraries accept
/// `text/html` too.
pub(super) fn for_browser(headers: &HeaderMap) -> Option<Redirect> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_browser = text(header::ACCEPT).contains("text/html")
        && text(header::USER_AGENT).starts_with("Mozilla/");
    is_browser.then(|| Redirect::to("ui/"))
}

/// Answers, without a body, once a page that was rendered after the event `?after=`, and with the mark
/// `?incidents=`, should be fetched again.
async fn changes(State(app): State<Arc<App>>, params: Params) -> ApiResult<()> {
    let after = params.number("after")?;
    let mut changes = app.view.check_table.changes();
    let mut incidents = app.view.incidents.changes();
    let mark = page::mark(&incidents.borrow_and_update());
    let is_behind = params.has("incidents") && params.number("incidents")? != mark;
    if app.view.events.last() == after && !is_behind {
        let either = async {
            tokio::select! {
                () = changes.wait() => {}
                _ = incidents.changed() => {}
            }
        };
        app.stop.run_until_cancelled(timeout(REFRESH, either)).await;
    }
    Ok(())
}
