//! Error responses.

use rollcall_model::limits::Exceeded;
use rollcall_store::{WriteError, etcd::Failure};

use super::auth::Denied;
use axum::response::{IntoResponse, Response};
use http::{HeaderName, HeaderValue, StatusCode, header};
use std::time::Duration;
use tracing::error;

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// What a handler, or a part of one, returns.
pub(super) type ApiResult<T = Response> = Result<T, ApiError>;

/// An error response: a status and a human-readable message.
#[derive(Debug)]
pub(super) struct ApiError {
    status: StatusCode,
    text: String,
    header: Option<(HeaderName, HeaderValue)>,
    /// Passed on in the response's extensions, for the log.
    denied: Option<Denied>,
}

impl ApiError {
    pub(super) fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, text: text.into(), header: None, denied: None }
    }

    pub(super) fn bad(text: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, text)
    }

    pub(super) fn not_found(text: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, text)
    }

    pub(super) fn internal(text: impl Into<String>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, text)
    }

    pub(super) fn unavailable(text: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, text)
    }

    /// What Consul answers while it has no leader. Its clients repeat a request after 500, and give up
    /// their locks after any other status.
    pub(super) fn no_leader(why: &str) -> Self {
        Self::internal(format!("No cluster leader: {why}"))
    }

    /// An error that Consul answers with 500, though nothing is wrong with the daemon.
    pub(super) fn failed(error: &impl std::error::Error) -> Self {
        Self::internal(error.to_string())
    }

    /// The human-readable message.
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// The status, the message and the refusal, for a response of another form.
    pub(super) fn into_parts(self) -> (StatusCode, String, Option<Denied>) {
        (self.status, self.text, self.denied)
    }

    pub(super) fn too_many(wait: Duration) -> Self {
        let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
        let header = Some((header::RETRY_AFTER, HeaderValue::from(seconds.max(1))));
        let text = "too many requests; retry later".to_owned();
        Self { status: StatusCode::TOO_MANY_REQUESTS, text, header, denied: None }
    }

    /// Refuses a request because what it needs is in use.
    pub(super) fn busy(reason: &str) -> Self {
        Self { text: format!("{reason}; retry later\n"), ..Self::too_many(Duration::ZERO) }
    }

    /// Ends the connection with the response, so that it does not stay open for nothing.
    pub(super) fn closing(self) -> Self {
        Self { header: Some((header::CONNECTION, HeaderValue::from_static("close"))), ..self }
    }
}

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        let error = Self::new(StatusCode::FORBIDDEN, denied.to_string());
        Self { denied: Some(denied), ..error }
    }
}

impl From<WriteError> for ApiError {
    fn from(write_error: WriteError) -> Self {
        if let Some(denied) = write_error.0.downcast_ref::<Denied>() {
            return denied.clone().into();
        }
        let text = format!("{write_error}: {}", write_error.cause());
        if let Some(failure) = write_error.failure() {
            if matches!(failure, Failure::Refused(_) | Failure::Unknown(_)) {
                error!(error = text, "Cannot write change to etcd");
            }
            return match failure {
                Failure::Unavailable(_) | Failure::Unknown(_) => Self::no_leader(&text),
                Failure::TooLarge(_) => Self::new(StatusCode::PAYLOAD_TOO_LARGE, text),
                Failure::Contended | Failure::Refused(_) => Self::internal(text),
            };
        }
        error!(error = text, "Cannot write change to disk");
        Self::internal(text)
    }
}

impl From<Exceeded> for ApiError {
    fn from(exceeded: Exceeded) -> Self {
        Self::bad(exceeded.to_string())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = (self.status, [(header::CONTENT_TYPE, TEXT)], self.text).into_response();
        response.headers_mut().extend(self.header);
        if let Some(denied) = self.denied {
            response.extensions_mut().insert(denied);
        }
        response
    }
}
