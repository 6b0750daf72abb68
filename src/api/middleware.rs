//! Middleware around every handler: access control, rate limit, size limit, panic handling and metrics.

use std::{
    borrow::Cow,
    convert::Infallible,
    net::{IpAddr, Ipv6Addr},
    num::NonZeroU32,
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::{
    Router,
    extract::{DefaultBodyLimit, MatchedPath, Request},
    response::{IntoResponse as _, Response},
    routing::Route,
};
use futures_util::{FutureExt as _, future::BoxFuture};
use governor::{
    Quota, RateLimiter,
    clock::{Clock as _, DefaultClock},
    state::keyed::DefaultKeyedStateStore,
};
use http::{HeaderValue, Method, StatusCode, header};
use http_body::Body as _;
use tokio::time::Instant;
use tower::{layer::layer_fn, service_fn};
use tracing::error;

use super::{
    Limits, Readiness,
    drain::{self, Rest},
    error::ApiError,
    idempotency, native,
    serve::Peer,
    state::App,
};

/// Maximum size in bytes of a request body on routes without a [limit](max_body) of their own.
const MAX_BODY: usize = 64 * 1024;

/// Maximum size in bytes of a key's value and of a transaction: Consul's limit. It also applies to
/// registrations and to reported check results, whose output is truncated rather than rejected.
const MAX_VALUE: usize = 512 * 1024;

/// Number of requests after which clients whose allowance is full again are forgotten. This limits
/// the table to the clients of one burst.
const SWEEP_EVERY: u32 = 4096;

/// Limits the request rate of each client.
#[derive(Debug)]
pub(super) struct Rate {
    limiter: RateLimiter<IpAddr, DefaultKeyedStateStore<IpAddr>, DefaultClock>,
    clock: DefaultClock,
    requests: AtomicU32,
}

impl Rate {
    pub(super) fn new(limits: &Limits) -> Self {
        // A thread may be held up between reading the clock and taking a request. For others this
        // must not look like a burst, so the allowance always lasts for 100 ms.
        let least = NonZeroU32::new(limits.requests_per_second.get() / 10);
        let burst = limits.request_burst.max(least.unwrap_or(NonZeroU32::MIN));
        let quota = Quota::per_second(limits.requests_per_second).allow_burst(burst);
        Self {
            limiter: RateLimiter::keyed(quota),
            clock: DefaultClock::default(),
            requests: AtomicU32::new(0),
        }
    }

    /// Takes one request from a client's allowance, or returns how long to wait for it.
    pub(super) fn take(&self, peer: Peer) -> Result<(), Duration> {
        if self.requests.fetch_add(1, Relaxed) % SWEEP_EVERY == SWEEP_EVERY - 1 {
            self.limiter.retain_recent();
            self.limiter.shrink_to_fit();
        }
        self.limiter
            .check_key(&client(peer.0))
            .map_err(|until| until.wait_time_from(self.clock.now()))
    }
}

/// The client that an address belongs to: an IPv6 client controls a whole /64.
fn client(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(ip) => IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX))),
    }
}

/// The route that a request matched, as named in metrics.
fn handler(matched: Option<&MatchedPath>) -> Cow<'_, str> {
    match matched.map(MatchedPath::as_str) {
        None => "unmatched".into(),
        Some(path) if path.contains('*') => path.replace("{*", "{").into(),
        Some(path) => path.into(),
    }
}

/// Whether a route is exempt from the rate limit: the daemon's own health, and heartbeats. All
/// programs on a machine share one address, and one that sends too many requests must not cause the
/// heartbeats and locks of the others to expire.
fn is_exempt(handler: &str) -> bool {
    matches!(
        handler,
        "/-/healthy"
            | "/-/ready"
            | "/metrics"
            | "/v1/agent/check/pass/{id}"
            | "/v1/agent/check/warn/{id}"
            | "/v1/agent/check/fail/{id}"
            | "/v1/agent/check/update/{id}"
            | "/v1/session/renew/{id}"
    )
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
    const KNOWN: [(&Method, &str); 7] = [
        (&Method::GET, "GET"),
        (&Method::HEAD, "HEAD"),
        (&Method::PUT, "PUT"),
        (&Method::POST, "POST"),
        (&Method::DELETE, "DELETE"),
        (&Method::PATCH, "PATCH"),
        (&Method::OPTIONS, "OPTIONS"),
    ];
    KNOWN.iter().find(|(known, _)| *known == method).map_or("other", |(_, label)| label)
}

/// Puts the middleware around every route, including the fallback for unknown paths. axum's own
/// `from_fn` would copy each request once more.
pub(super) fn around<S>(router: Router<S>, app: &Arc<App>) -> Router<S>
where
    S: Clone + Send + Sync + 'static,
{
    let app = Arc::clone(app);
    router.layer(layer_fn(move |route: Route| {
        let app = Arc::clone(&app);
        service_fn(move |request| {
            guard(Arc::clone(&app), request, route.clone()).map(Ok::<_, Infallible>)
        })
    }))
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
    let rest = has_body.then(|| Rest::of(&mut request));
    let method = method_label(request.method());
    app.gate.identify(&mut request);
    let (mut response, is_admitted) = match admit(&app, &handler, &request) {
        Ok(()) => {
            if let Some(resumed) = resumed(&app, &handler, request.method()) {
                Box::pin(resumed).await;
            }
            let work = app
                .gate
                .pass(request, |request| idempotency::idempotent(&app.answers, request, route));
            (answer(&handler, work).await, true)
        }
        Err(api_error) => {
            // Who has asked first whether to send the body has not sent it.
            if !request.headers().contains_key(header::EXPECT) {
                Box::pin(drain::read_out(request.into_body())).await;
            }
            (api_error.into_response(), false)
        }
    };
    if let Some(rest) = rest
        && response.status() == StatusCode::PAYLOAD_TOO_LARGE
    {
        Box::pin(rest.read_out()).await;
    }
    let code = response.status();
    // Routes read the body, if there is one and it is not too large.
    let is_read = is_admitted
        && matched.is_some()
        && !matches!(code, StatusCode::METHOD_NOT_ALLOWED | StatusCode::PAYLOAD_TOO_LARGE);
    if has_body && !is_read {
        // The rest of the body is still to come, so the connection is closed. A client that is not
        // told would send its next request over it.
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    app.view.metrics.http_requests.with_label_values(&[&*handler, method, code.as_str()]).inc();
    let took = started.elapsed().as_secs_f64();
    app.view.metrics.http_duration.with_label_values(&[&*handler]).observe(took);
    response
}

fn admit(app: &App, handler: &str, request: &Request) -> Result<(), ApiError> {
    if let Some(peer) = request.extensions().get::<Peer>()
        && !is_exempt(handler)
    {
        app.rate.take(*peer).map_err(ApiError::too_many)?;
    }
    let length = request.headers().get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    let most = max_body(handler);
    if length.is_some_and(|length| length > most as u64) {
        let text = format!("the body is larger than {most} bytes");
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    Ok(())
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

/// Waits for the handler. If it panics, only this request fails.
async fn answer(handler: &str, work: BoxFuture<'_, Response>) -> Response {
    if let Ok(response) = AssertUnwindSafe(work).catch_unwind().await {
        return response;
    }
    // The panic hook has already logged the message and the location.
    error!(handler, "Request handler panicked");
    ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "internal error").into_response()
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

    #[test]
    fn ipv6_clients_share_the_allowance_of_their_network() {
        let limits = Limits {
            requests_per_second: 1.try_into().unwrap(),
            request_burst: 2.try_into().unwrap(),
            ..Limits::default()
        };
        let rate = Rate::new(&limits);
        let take = |ip: &str| rate.take(Peer(ip.parse().unwrap()));
        assert_eq!(take("2001:db8::1"), Ok(()));
        assert_eq!(take("2001:db8::2"), Ok(()));
        assert!(take("2001:db8::3").unwrap_err() <= Duration::from_secs(1));
        assert_eq!(take("2001:db8:0:1::1"), Ok(()));
        assert_eq!(take("127.0.0.1"), Ok(()));
    }

    #[test]
    fn clients_that_have_gone_are_forgotten() {
        let limits = Limits {
            requests_per_second: 1_000_000.try_into().unwrap(),
            request_burst: 1.try_into().unwrap(),
            ..Limits::default()
        };
        let rate = Rate::new(&limits);
        for n in 0..3 * SWEEP_EVERY {
            assert_eq!(rate.take(Peer(IpAddr::from(n.to_be_bytes()))), Ok(()));
        }
        assert!(rate.limiter.len() <= SWEEP_EVERY as usize, "{}", rate.limiter.len());
    }
}
