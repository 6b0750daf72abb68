//! Middleware around every handler: access control, rate limit, size limit, panic handling and metrics.
//!
//! After a restart, a request waits only for what it needs: the saved state of the checks, or all
//! of them to be scheduled again. Whoever needs an instance that is not scheduled yet has it
//! scheduled first (`agent::reconcile::resume`).

use std::{borrow::Cow, convert::Infallible, panic::AssertUnwindSafe, sync::Arc};

use axum::{
    Router,
    extract::{DefaultBodyLimit, MatchedPath, Request},
    response::{IntoResponse as _, Response},
    routing::Route,
};
use futures_util::{FutureExt as _, future::BoxFuture};
use http::{HeaderValue, Method, StatusCode, header};
use http_body::Body as _;
use tokio::time::Instant;
use tower::{layer::layer_fn, service_fn};
use tracing::error;

use super::{
    consul::forward,
    drain::Rest,
    error::{ApiError, ApiResult},
    heartbeat,
    idempotency::{self, idempotent},
    native,
    overload::Permit,
    public,
    state::App,
    traced,
    view::Readiness,
};

/// Maximum size in bytes of a request body on routes without a [limit](max_body) of their own.
const MAX_BODY: usize = 64 * 1024;

/// Maximum size in bytes of a key's value and of a transaction: Consul's limit. It also applies to
/// registrations and to reported check results, whose output is truncated rather than rejected.
const MAX_VALUE: usize = 512 * 1024;

/// Routes on which `X-Request-Id` identifies a request. Many clients send one routinely, and it
/// must not bring back the response to another kind of write.
const REGISTRATIONS: [&str; 4] = [
    native::REGISTER,
    "/v1/agent/service/register",
    "/v1/agent/check/register",
    "/v1/catalog/register",
];

/// The route that a request matched, as named in metrics.
fn handler(matched: Option<&MatchedPath>) -> Cow<'_, str> {
    match matched.map(MatchedPath::as_str) {
        None => "unmatched".into(),
        Some(path) if path.contains('*') => path.replace("{*", "{").into(),
        Some(path) => path.into(),
    }
}

/// The maximum body size of a route, in bytes.
fn max_body(handler: &str) -> usize {
    match handler {
        "/v1/kv/{key}"
        | "/v1/txn"
        | "/v1/agent/check/register"
        | "/v1/agent/check/update/{id}"
        | "/v1/agent/service/register"
        | "/v1/catalog/register"
        | native::REGISTER => MAX_VALUE,
        _ => MAX_BODY,
    }
}

/// The metric label for a method, from a closed set.
fn method_label(method: &Method) -> &'static str {
    const KNOWN: [&str; 7] = ["GET", "HEAD", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"];
    KNOWN.into_iter().find(|known| *known == method.as_str()).unwrap_or("other")
}

/// Puts the middleware around every route, including the fallback for unknown paths. axum's own
/// `from_fn` would copy each request once more.
pub(super) fn around<S>(router: Router<S>, app: &Arc<App>) -> Router<S>
where
    S: Clone + Send + Sync + 'static,
{
    let (app, tracer) = (Arc::clone(app), app.view.tracer.clone());
    let router = router.layer(layer_fn(move |route: Route| {
        let app = Arc::clone(&app);
        service_fn(move |request| {
            guard(Arc::clone(&app), request, route.clone()).map(Ok::<_, Infallible>)
        })
    }));
    traced::around(router, tracer, |request| {
        handler(request.extensions().get::<MatchedPath>()).into_owned()
    })
}

async fn guard(app: Arc<App>, mut request: Request, route: Route) -> Response {
    let started = Instant::now();
    let matched = request.extensions().get::<MatchedPath>().cloned();
    let handler = handler(matched.as_ref());
    let has_body = !request.body().is_end_stream();
    // A length that is known is checked before anything is read.
    if !request.headers().contains_key(header::CONTENT_LENGTH) {
        DefaultBodyLimit::max(max_body(&handler)).apply(&mut request);
    }
    if heartbeat::has_route(&handler) {
        // It would have the whole log read for its hash. A report may be repeated anyway.
        request.headers_mut().remove(idempotency::KEY);
    }
    let rest = has_body.then(|| Rest::of(&mut request));
    let method = method_label(request.method());
    if public::has_path(request.uri().path()) {
        Box::pin(app.public_queue.pass()).await;
    }
    app.gate.identify(&mut request);
    let (mut response, is_admitted) = match admit(&app, &handler, &request) {
        Ok(_permit) => {
            if let Some(resumed) = resumed(&app, &handler, request.method()) {
                Box::pin(resumed).await;
            }
            let before = local_index(&app, &handler, request.method());
            let work = app.gate.pass(request, |request| {
                let (answers, gate) = (&app.answers, &app.gate);
                let local =
                    move |request| idempotent(answers, gate, &REGISTRATIONS, request, route);
                forward::or_local(&app, &handler, request, local)
            });
            (answer(&handler, in_catalog(&app, before, work)).await, true)
        }
        Err(api_error) => {
            drop(request);
            (api_error.into_response(), false)
        }
    };
    if let Some(rest) = rest
        && !(rest.read_out().await && is_admitted)
    {
        // The connection is closed. A client that is not told would send its next request over it.
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    let code = response.status();
    app.view.metrics.http_requests.with_label_values(&[&*handler, method, code.as_str()]).inc();
    let took = started.elapsed().as_secs_f64();
    app.view.metrics.http_duration.with_label_values(&[&*handler]).observe(took);
    response
}

fn admit(app: &App, handler: &str, request: &Request) -> ApiResult<Permit> {
    let permit = app.limiter.admit_http(handler, request)?;
    let length = request.headers().get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    let most = max_body(handler);
    if length.is_some_and(|length| length > most as u64) && !heartbeat::has_route(handler) {
        let text = format!("the body is larger than {most} bytes");
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    Ok(permit)
}

/// After a restart, resolves once the daemon knows enough to answer the request; `None` if it does.
fn resumed<'a>(
    app: &App,
    handler: &'a str,
    method: &'a Method,
) -> Option<impl Future<Output = ()> + use<'a>> {
    const REGISTRY: [&str; 6] =
        ["/-/", "/v1/catalog/", "/v1/health/", "/v1/kv/", "/v1/session/", "/v1/status/"];
    let is_early = move |now: Readiness| match now {
        Readiness::Recalling => {
            method != Method::GET || !REGISTRY.iter().any(|of| handler.starts_with(of))
        }
        Readiness::Resuming => {
            matches!(handler, "/metrics" | "/v1/agent/metrics")
                || handler.starts_with("/v1/rollcall/") && handler != native::REGISTER
        }
        Readiness::Starting | Readiness::Ready | Readiness::Stopping => false,
    };
    is_early(*app.view.readiness.borrow()).then(|| {
        let mut readiness = app.view.readiness.clone();
        // The sender goes only when the daemon stops.
        async move { drop(readiness.wait_for(|now| !is_early(*now)).await) }
    })
}

/// The index of the local store, if this daemon is in a cluster and the request may change that store.
fn local_index(app: &App, handler: &str, method: &Method) -> Option<u64> {
    const LOCAL: [&str; 4] = ["/v1/agent/", "/v1/rollcall/", "/ui/", "/-/reload"];
    app.view.cluster.as_ref()?;
    let writes = method != Method::GET && LOCAL.iter().any(|of| handler.starts_with(of));
    writes.then(|| app.view.store.read().index())
}

/// Holds the response back until the catalog shows what has changed since this index.
fn in_catalog<'a>(
    app: &'a App,
    before: Option<u64>,
    work: BoxFuture<'a, Response>,
) -> BoxFuture<'a, Response> {
    let Some((before, cluster)) = before.zip(app.view.cluster.as_ref()) else { return work };
    Box::pin(async move {
        let response = work.await;
        let has_changed = app.view.store.read().index() != before;
        if has_changed {
            cluster.synced().await;
        }
        response
    })
}

/// Waits for the handler. If it panics, only this request fails.
async fn answer(handler: &str, work: BoxFuture<'_, Response>) -> Response {
    if let Ok(response) = AssertUnwindSafe(work).catch_unwind().await {
        return response;
    }
    // The panic hook has already logged the message and the location.
    error!(handler, "Request handler panicked");
    ApiError::internal("internal error").into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Larger ones take mimalloc's slow path, with every request.
    #[test]
    fn the_future_of_a_request_is_small_enough_to_be_allocated_fast() {
        fn size<F: Future>(_: impl FnOnce(Arc<App>, Request, Route) -> F) -> usize {
            size_of::<F>()
        }
        assert!(size(guard) <= 1000, "{}", size(guard));
    }
}
