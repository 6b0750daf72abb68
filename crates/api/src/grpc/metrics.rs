//! Counts and times the calls of all gRPC services.

use axum::{
    Router,
    extract::{Request, State},
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use prometheus::{HistogramVec, IntCounterVec};
use tokio::time::Instant;
use tonic::{Code, Status};

use rollcall_runtime::metrics::Daemon;

#[derive(Debug, Clone)]
struct Families {
    requests: IntCounterVec,
    duration: HistogramVec,
}

/// Measures every call to a router, including those of unknown methods.
pub(crate) fn around(router: Router, metrics: &Daemon) -> Router {
    let families = Families {
        requests: metrics.grpc_requests.clone(),
        duration: metrics.grpc_duration.clone(),
    };
    router.layer(from_fn_with_state(families, measure))
}

/// As over HTTP, a call is counted when its response begins, since a stream may last for days.
async fn measure(State(families): State<Families>, request: Request, next: Next) -> Response {
    let (started, uri) = (Instant::now(), request.uri().clone());
    let response = next.run(request).await;
    // A call that is refused has its status among the headers, and others have it at their end.
    let status = response.headers().get(Status::GRPC_STATUS);
    let code = status.map_or(Code::Ok, |status| Code::from_bytes(status.as_bytes()));
    // Any other code shows that the method exists, so clients cannot make up label values.
    let method =
        if code == Code::Unimplemented { "unmatched" } else { uri.path().trim_start_matches('/') };
    families.requests.with_label_values(&[method, name(code)]).inc();
    families.duration.with_label_values(&[method]).observe(started.elapsed().as_secs_f64());
    response
}

/// The name of a status code in gRPC's specification.
const fn name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}
