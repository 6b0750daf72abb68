//! What all pages share: the frame around them, their headers, and the page for errors.

use askama::Template;
use axum::response::{Html, IntoResponse, Response};
use http::{StatusCode, header};

use rollcall_model::clock;
use rollcall_monitor::incidents::IncidentState;
use rollcall_runtime::build;

use super::{format, markup};
use crate::{auth::Denied, error::ApiError, view::DaemonView};

/// Nothing inline, nothing from elsewhere, and no frame around the buttons.
pub(super) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// What surrounds the content of a page.
#[derive(Debug, Default)]
pub(super) struct Frame {
    pub(super) title: String,
    /// When it was rendered.
    pub(super) now: String,
    /// Absent from public pages.
    pub(super) daemon: Option<Daemon>,
    /// What a button has just done.
    pub(super) notice: Option<&'static str>,
}

/// What operators are told of the daemon.
#[derive(Debug)]
pub(super) struct Daemon {
    pub(super) node: String,
    pub(super) version: &'static str,
    /// The sequence number of the last event that the page is certain to show.
    pub(super) sequence: u64,
    /// The [`mark`] of the incidents that it is certain to show.
    pub(super) incidents: u64,
    pub(super) has_status_page: bool,
    pub(super) is_in_cluster: bool,
}

impl Frame {
    pub(super) fn public(title: impl Into<String>) -> Self {
        Self { title: title.into(), now: format::utc(clock::now()), ..Self::default() }
    }

    /// Call it before reading what the page shows.
    pub(super) fn new(view: &DaemonView, title: &str) -> Self {
        let daemon = Daemon {
            node: view.node_name.to_string(),
            version: build::VERSION,
            sequence: view.events.last(),
            incidents: mark(&view.incidents.present()),
            has_status_page: view.services.status_page.page().config.is_enabled(),
            is_in_cluster: view.cluster.is_some(),
        };
        Self { daemon: Some(daemon), ..Self::public(format!("{title} · rollcall")) }
    }
}

/// A number that changes when a service enters or leaves an incident. That follows the event behind it
/// by a moment, in which a page may be rendered.
pub(super) fn mark(present: &IncidentState) -> u64 {
    let steps: usize = present.history.incidents().map(|it| 1 + it.timeline.len()).sum();
    steps as u64
}

/// Renders a page.
pub(super) fn html(page: &impl Template) -> Response {
    let headers = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // With `no-referrer`, forms would be sent without their origin.
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, markup::render(page).map(Html)).into_response()
}

/// Why a page cannot be shown, or a button does not work.
#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    text: String,
    /// Passed on in the response's extensions, for the log.
    denied: Option<Denied>,
}

#[derive(Template)]
#[template(path = "problem.html", config = "src/web/askama.toml")]
struct ProblemPage {
    frame: Frame,
    text: String,
}

impl Problem {
    pub(super) fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, text: text.into(), denied: None }
    }

    pub(super) fn bad(text: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, text)
    }

    pub(super) fn not_found(text: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, text)
    }
}

impl From<Denied> for Problem {
    fn from(denied: Denied) -> Self {
        Self { status: StatusCode::FORBIDDEN, text: denied.to_string(), denied: Some(denied) }
    }
}

impl From<ApiError> for Problem {
    fn from(error: ApiError) -> Self {
        let (status, text, denied) = error.into_parts();
        Self { status, text, denied }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let frame = Frame::public(self.status.canonical_reason().unwrap_or_default());
        (
            self.status,
            self.denied.map(axum::Extension),
            html(&ProblemPage { frame, text: self.text }),
        )
            .into_response()
    }
}
