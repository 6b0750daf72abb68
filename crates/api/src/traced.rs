//! A span for API requests, over HTTP and gRPC.

use axum::{
    Router,
    extract::Request,
    middleware::{Next, from_fn},
    response::Response,
};
use opentelemetry::{KeyValue, trace::SpanKind};
use tokio::time::Instant;
use tracing::{Instrument as _, info_span};

use rollcall_model::clock;
use rollcall_outbound::traces::{Parent, Span, Tracer};

/// Traces the requests of a router, if there is a tracer. A span names the `route` and not the
/// path, which may hold a key.
pub(super) fn around<S: Clone + Send + Sync + 'static>(
    router: Router<S>,
    tracer: Option<Tracer>,
    route: fn(&Request) -> String,
) -> Router<S> {
    let Some(tracer) = tracer else { return router };
    router.layer(from_fn(move |request: Request, next| {
        answer(tracer.clone(), route(&request), request, next)
    }))
}

/// Answers a request, which gets a span if it is sampled or fails. The span ends with the head of
/// the response.
async fn answer(tracer: Tracer, route: String, request: Request, next: Next) -> Response {
    let (parent, method) = (Parent::of(request.headers()), request.method().clone());
    let ids = tracer.sample(parent.as_ref());
    let (started, start) = (clock::now(), Instant::now());
    let logged = ids.map(|ids| info_span!("request", trace_id = ids.trace()));
    let response = next.run(request).instrument(logged.unwrap_or_else(tracing::Span::none)).await;
    let status = response.status();
    // 503 is how the health endpoints say that something else has failed.
    let has_failed = status.is_server_error() && status.as_u16() != 503;
    let ids = ids.or_else(|| has_failed.then(|| tracer.sample_failure(parent.as_ref())).flatten());
    if let Some(ids) = ids {
        let mut attributes = vec![
            KeyValue::new("http.request.method", method.to_string()),
            KeyValue::new("http.route", route.clone()),
            KeyValue::new("http.response.status_code", i64::from(status.as_u16())),
        ];
        let code = response.headers().get("grpc-status").and_then(|code| code.to_str().ok());
        let code = code.and_then(|code| code.parse::<i64>().ok());
        attributes.extend(code.map(|code| KeyValue::new("rpc.grpc.status_code", code)));
        tracer.record(Span {
            ids,
            parent,
            name: format!("{method} {route}"),
            kind: SpanKind::Server,
            started,
            took: start.elapsed(),
            attributes,
            error: has_failed.then(|| status.to_string()),
            phases: Vec::new(),
        });
    }
    response
}
