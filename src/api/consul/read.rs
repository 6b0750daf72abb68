//! Blocking queries: reads that return at once, or wait until their result has changed.
//!
//! A response is built and encoded once for all identical requests at the same index, so a change
//! costs each waiting client no more than the transfer. From the second client on, those that accept
//! gzip share one compressed form of it. A client whose index lies in the future, as after data loss
//! on our side, is answered at once; in a cluster, once the mirror is known to be current.

use std::{
    collections::HashMap,
    fmt::Write as _,
    net::IpAddr,
    pin::pin,
    sync::{Mutex, MutexGuard, PoisonError},
};

use axum::{
    extract::FromRequestParts,
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use futures_util::FutureExt as _;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header, request::Parts};
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use super::{DEFAULT_POLICY, consistency::Staleness};
use crate::{
    api::{
        Limits,
        auth::Caller,
        clients::{Clients, Held},
        error::ApiError,
        gzip::{Packed, is_worth_it, takes_gzip},
        offload::Shown,
        params::Params,
        serve::Peer,
        state::App,
    },
    model::{clock, limits::Exceeded},
    runtime::metrics,
    store::{Index, Seen, Tables, Topic},
};

/// Maximum size of all cached responses, in bytes. When it is exceeded, all are dropped. A single one
/// that is larger is not cached: it would keep its memory from others for as long as nobody asks.
const KEPT_BYTES: usize = 32 * 1024 * 1024;

/// Parameters that do not affect the content of a response.
const BESIDE_THE_POINT: &[&str] =
    &["index", "wait", "token", "stale", "consistent", "leader", "cached", "max_stale", "dc"];

/// The parts of a request that reads use: everything except the body.
#[derive(Debug)]
pub(in crate::api) struct ReadRequest {
    pub(super) params: Params,
    pub(super) caller: Caller,
    /// As sent, without the query.
    path: String,
    peer: Option<IpAddr>,
    cache_control: Option<HeaderValue>,
    takes_gzip: bool,
}

impl<S: Sync> FromRequestParts<S> for ReadRequest {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Self {
            params: Params::parse(parts.uri.query()),
            caller: Caller::of(&parts.extensions),
            path: parts.uri.path().to_owned(),
            peer: parts.extensions.get::<Peer>().map(|peer| peer.0),
            cache_control: parts.headers.get(header::CACHE_CONTROL).cloned(),
            takes_gzip: takes_gzip(&parts.headers),
        })
    }
}

impl ReadRequest {
    /// The client address that the request is counted against.
    pub(super) fn client(&self) -> IpAddr {
        self.peer.unwrap_or(std::net::Ipv4Addr::UNSPECIFIED.into())
    }

    /// Rejects invalid or contradictory parameters. No response comes from a cache that could be old,
    /// so `Cache-Control` is otherwise ignored.
    fn validate(&self) -> Result<(), ApiError> {
        self.params.validate_read()?;
        let Some(wishes) = &self.cache_control else { return Ok(()) };
        let wishes = wishes.to_str().unwrap_or_default().to_ascii_lowercase();
        let is_wrong = wishes.split(',').any(|wish| match wish.trim().split_once('=') {
            Some(("max-age" | "stale-if-error", seconds)) => seconds.parse::<u64>().is_err(),
            Some(_) | None => false,
        });
        if is_wrong { Err(ApiError::bad("Invalid Cache-Control header.")) } else { Ok(()) }
    }

    /// How much more work the response is than one of the same size without a filter.
    pub(super) fn effort(&self) -> usize {
        match self.params.get("filter") {
            None | Some("") => 1,
            Some(filter) if filter.contains("matches") => 100,
            // Each comparison has its cost, and is about ten bytes long at least.
            Some(filter) => 3 + filter.len() / 100,
        }
    }

    /// The cache key: identical for all requests of one caller with the same response at the same index.
    fn point(&self) -> String {
        let mut point = self.path.clone();
        if let Some(caller) = self.caller.cache_key() {
            point.extend(["\0#", itoa::Buffer::new().format(caller)]);
        }
        for (name, value) in self.params.iter().filter(|(name, _)| !BESIDE_THE_POINT.contains(name))
        {
            // Prefixed with their lengths, since they may contain any character. Writing to a
            // `String` cannot fail.
            write!(point, "\0{},{}:{name}{value}", name.len(), value.len()).ok();
        }
        point
    }
}

/// An encoded response.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) content_type: HeaderValue,
    pub(super) body: Bytes,
    /// Whether the requested object does not exist. While it stays absent, blocked requests keep
    /// waiting.
    pub(super) absent: bool,
    /// The compressed body, once several clients have asked for the same.
    packed: Option<Packed>,
}

impl Answer {
    /// A JSON response.
    pub(super) fn json(params: &Params, value: &impl Serialize) -> Self {
        let content_type = HeaderValue::from_static("application/json");
        let body = super::encode(params, value).into();
        Self { status: StatusCode::OK, content_type, body, absent: false, packed: None }
    }

    /// A plain-text response with these bytes.
    pub(super) fn raw(body: Bytes) -> Self {
        let content_type = HeaderValue::from_static("text/plain");
        Self { status: StatusCode::OK, content_type, body, absent: false, packed: None }
    }

    /// The response in place of one that would be beyond a limit.
    pub(super) fn refused(exceeded: &Exceeded) -> Self {
        Self { status: StatusCode::BAD_REQUEST, ..Self::raw(exceeded.to_string().into()) }
    }

    /// An empty 404 response.
    pub(super) fn nothing() -> Self {
        let content_type = HeaderValue::from_static("text/plain; charset=utf-8");
        let (status, body) = (StatusCode::NOT_FOUND, Bytes::new());
        Self { status, content_type, body, absent: true, packed: None }
    }

    /// Marks the requested object as absent.
    pub(super) fn absent(self) -> Self {
        Self { absent: true, ..self }
    }

    /// The compressed body, if others have asked for it too.
    fn packed(&self) -> Option<Bytes> {
        let packed = self.packed.as_ref().filter(|_| is_worth_it(self.body.len()))?;
        packed.of(&self.body)
    }
}

/// Cached responses, by their cache keys.
#[derive(Debug, Default)]
pub(in crate::api) struct ResponseCache(Mutex<Shelf>);

#[derive(Debug, Default)]
struct Shelf {
    answers: HashMap<String, (Index, Answer), foldhash::fast::RandomState>,
    bytes: usize,
}

impl ResponseCache {
    fn get(&self, point: &str, index: Index) -> Option<Answer> {
        let kept = self.lock();
        let (at, answer) = kept.answers.get(point)?;
        (*at == index).then(|| answer.clone())
    }

    fn put(&self, point: &str, index: Index, answer: &Answer) {
        // The compressed form has at most half the size.
        let size = |answer: &Answer| answer.body.len() * 3 / 2 + point.len();
        if size(answer) > KEPT_BYTES {
            return;
        }
        let mut kept = self.lock();
        kept.bytes += size(answer);
        if kept.bytes > KEPT_BYTES {
            *kept = Shelf { bytes: size(answer), ..Shelf::default() };
        }
        let answer = Answer { packed: Some(Packed::default()), ..answer.clone() };
        if let Some((_, old)) = kept.answers.insert(point.to_owned(), (index, answer)) {
            kept.bytes = kept.bytes.saturating_sub(size(&old));
        }
    }

    fn clear(&self) {
        *self.lock() = Shelf::default();
    }

    fn lock(&self) -> MutexGuard<'_, Shelf> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Limits the number of blocked requests, in total and per client.
#[derive(Debug)]
pub(in crate::api) struct Waiters {
    clients: Clients,
    most: u32,
    most_per_client: u32,
    metrics: metrics::Daemon,
}

/// A slot held by a blocked request until dropped.
#[derive(Debug)]
pub(super) struct WaiterPermit<'a> {
    waiters: &'a Waiters,
    _held: Held,
}

impl Waiters {
    pub(in crate::api) fn new(limits: &Limits, metrics: &metrics::Daemon) -> Self {
        let (most, most_per_client) = limits.waiters();
        metrics.blocking_queries_limit.set(most.into());
        Self { clients: Clients::default(), most, most_per_client, metrics: metrics.clone() }
    }

    /// Takes a slot for a request that is about to block.
    pub(super) fn enter(&self, client: IpAddr) -> Result<WaiterPermit<'_>, ApiError> {
        let held = self.clients.give(client, |all, own| {
            let (limit, whose, most) = if all >= self.most {
                ("all", "all clients", self.most)
            } else if own >= self.most_per_client {
                ("client", "this client", self.most_per_client)
            } else {
                return Ok(());
            };
            self.metrics.blocking_queries_refused.with_label_values(&[limit]).inc();
            let text = format!("too many blocking queries: {whose} may have {most} at once");
            // Clients that ask again and again would otherwise take the connections left for others.
            Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, text).closing())
        })?;
        self.metrics.blocking_queries.inc();
        Ok(WaiterPermit { waiters: self, _held: held })
    }
}

impl Drop for WaiterPermit<'_> {
    fn drop(&mut self) {
        self.waiters.metrics.blocking_queries.dec();
    }
}

/// Answers a read that depends on `topics`, blocking for as long as the client asks. `gather` reads
/// what it needs from the tables and must be quick; `shape` turns that into a response.
pub(super) async fn read<T: Shown>(
    app: &App,
    asked: &ReadRequest,
    topics: &[Topic],
    gather: impl Fn(&Tables) -> Result<T, ApiError>,
    shape: impl Fn(T) -> Result<Answer, ApiError>,
) -> Result<Response, ApiError> {
    asked.validate()?;
    let known = asked.params.number("index")?;
    let wait = asked.params.wait(clock::now().millis().unsigned_abs())?;
    let deadline = Instant::now() + wait;
    let (point, effort) = (asked.point(), asked.effort());
    let catalog = app.view.catalog();
    let mut staleness = Staleness::prepare(catalog, &asked.params, known).await?;
    // Whoever watches a lock must learn that this daemon cannot tell any more.
    let needs_etcd = catalog.is_mirror() && asked.params.has("consistent");
    let mut listener = catalog.listen(topics);
    let mut permit = None;
    let mut was_absent = false;
    loop {
        let ((index, shown), seen, answer) =
            look(app, (&point, effort, asked.client()), topics, (&gather, &shape)).await?;
        let newest = seen.index;
        // The response has not changed since its own index, so nothing later needs to be on disk.
        if !catalog.settled(Seen { index: shown.min(newest), ..seen }).await {
            continue;
        }
        if answer.packed.is_none() {
            app.kept.put(&point, index, &answer);
        }
        let is_news = known == 0 || index > known || known > newest.max(1);
        let stays_absent = was_absent && answer.absent;
        let is_over = Instant::now() >= deadline || app.stop.is_cancelled();
        if is_over || (is_news && !stays_absent) {
            let mut response = respond(asked, shown, answer);
            staleness.mark(response.headers_mut());
            return Ok(response);
        }
        was_absent = answer.absent;
        // It may be large, and many may wait.
        drop(answer);
        if permit.is_none() {
            permit = Some(app.waiters.enter(asked.client())?);
        }
        tokio::select! {
            () = listener.changed() => {}
            () = sleep_until(deadline) => {}
            () = app.stop.cancelled() => {}
            () = async { Box::pin(catalog.stale()).await }, if needs_etcd => {}
        }
        staleness = Staleness::after_waiting(catalog, &asked.params)?;
    }
}

/// The current response, its index with the one to be shown, and the state of the store it reflects.
async fn look<T: Shown>(
    app: &App,
    (point, effort, client): (&str, usize, IpAddr),
    topics: &[Topic],
    (gather, shape): (
        &impl Fn(&Tables) -> Result<T, ApiError>,
        &impl Fn(T) -> Result<Answer, ApiError>,
    ),
) -> Result<((Index, Index), Seen, Answer), ApiError> {
    let (indexes, seen, gathered) = {
        let tables = app.view.catalog().read();
        let index = tables.index_of(topics);
        let (indexes, seen) = ((index, tables.shown_index_of(topics)), tables.seen());
        if let Some(answer) = app.kept.get(point, index) {
            return Ok((indexes, seen, answer));
        }
        (indexes, seen, gather(&tables)?)
    };
    let size = gathered.size();
    let mut room = pin!(app.offload.room(client, size));
    let room = if let Some(room) = room.as_mut().now_or_never() {
        room?
    } else {
        // Cached responses keep their room, and nothing else may ever free it.
        app.kept.clear();
        room.await?
    };
    let mut answer = app.offload.run(size.saturating_mul(effort), || shape(gathered)).await?;
    if let Some(room) = room {
        answer.body = room.shrunk_to(answer.body.len()).of(answer.body);
    }
    Ok((indexes, seen, answer))
}

/// Builds a response with all the headers of a read.
pub(super) fn respond(asked: &ReadRequest, index: Index, answer: Answer) -> Response {
    let packed = asked.takes_gzip.then(|| answer.packed()).flatten();
    let gzip = packed.is_some().then(|| HeaderValue::from_static("gzip"));
    let is_either = is_worth_it(answer.body.len());
    let mut response = (answer.status, packed.unwrap_or(answer.body)).into_response();
    let headers = response.headers_mut();
    headers.extend(gzip.map(|gzip| (header::CONTENT_ENCODING, gzip)));
    if is_either {
        headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    }
    headers.insert(header::CONTENT_TYPE, answer.content_type);
    headers.insert(DEFAULT_POLICY.0, DEFAULT_POLICY.1);
    let fixed = [
        ("x-consul-knownleader", "true"),
        ("x-consul-lastcontact", "0"),
        ("x-consul-effective-consistency", super::consistency(&asked.params)),
    ];
    for (name, value) in fixed {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    mark_as_fresh(&asked.params, headers);
    headers.insert("x-consul-index", HeaderValue::from(index));
    response
}

/// Tells a client that accepts cached responses that this is none.
pub(super) fn mark_as_fresh(params: &Params, headers: &mut HeaderMap) {
    if params.has("cached") {
        headers.insert("x-cache", HeaderValue::from_static("MISS"));
        headers.insert(header::AGE, HeaderValue::from(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_larger_than_the_cache_is_not_cached() {
        let kept = ResponseCache::default();
        for (name, size) in [("small", 1 << 20), ("huge", KEPT_BYTES)] {
            kept.put(name, 1, &Answer::raw(vec![0; size].into()));
        }
        assert!(kept.get("small", 1).is_some() && kept.get("huge", 1).is_none());
    }
}
