//! Blocking queries: reads that return at once, or wait until their result has changed.
//!
//! A response is built and encoded once for all identical requests at the same index, so a change
//! costs each waiting client no more than the transfer. From the second client on, those that accept
//! gzip share one compressed form of it. A client whose index lies in the future, as after data loss
//! on our side, is answered at once; in a cluster, once the mirror is known to be current.
//!
//! - A query waits 5 minutes by default and 10 at most, plus up to a sixteenth. At shutdown all
//!   return at once.
//! - Only changes to what was asked for end the wait, including its creation; writing the same
//!   thing again wakes nobody. `catalog/services` returns when names or tags change, although its
//!   index also moves with instances. Check results wake neither it nor `catalog/nodes`.
//! - An empty prefix has the index of the last change of any key, and a key that never existed that
//!   of the last deletion.

use std::{fmt::Write as _, net::IpAddr, pin::pin};

use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt as _;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use tokio::time::{Instant, sleep_until};

use rollcall_model::clock;
use rollcall_store::{Index, Seen, Tables, Topic};

use super::{
    codec::{DEFAULT_POLICY, consistency},
    consistency::Staleness,
};
use crate::{
    blocking::Answer,
    error::{ApiError, ApiResult},
    gzip::is_worth_it,
    offload::Shown,
    params::Params,
    request::ApiRequest,
};

/// Parameters that do not affect the content of a response.
const NOT_IN_CACHE_KEY: &[&str] =
    &["index", "wait", "token", "stale", "consistent", "leader", "cached", "max_stale", "dc"];

impl ApiRequest {
    /// The client address that the request is counted against.
    pub(super) fn client(&self) -> IpAddr {
        self.peer.unwrap_or(std::net::Ipv4Addr::UNSPECIFIED.into())
    }

    /// Rejects invalid or contradictory parameters. No response comes from a cache that could be old,
    /// so `Cache-Control` is otherwise ignored.
    fn validate(&self) -> ApiResult<()> {
        self.params.validate_read()?;
        let Some(directives) = &self.cache_control else { return Ok(()) };
        let directives = directives.to_str().unwrap_or_default().to_ascii_lowercase();
        let is_wrong =
            directives.split(',').any(|directive| match directive.trim().split_once('=') {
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
    fn cache_key(&self) -> String {
        let mut cache_key = self.path.clone();
        if let Some(caller) = self.caller.cache_key() {
            cache_key.extend(["\0#", itoa::Buffer::new().format(caller)]);
        }
        for (name, value) in self.params.iter().filter(|(name, _)| !NOT_IN_CACHE_KEY.contains(name))
        {
            // Prefixed with their lengths, since they may contain any character. Writing to a
            // `String` cannot fail.
            write!(cache_key, "\0{},{}:{name}{value}", name.len(), value.len()).ok();
        }
        cache_key
    }
}

/// Answers a read that depends on `topics`, blocking for as long as the client asks. `gather` reads
/// what it needs from the tables and must be quick; `shape` turns that into a response.
pub(super) async fn read<T: Shown>(
    asked: &ApiRequest,
    topics: &[Topic],
    gather: impl Fn(&Tables) -> T,
    shape: impl Fn(T) -> Answer,
) -> ApiResult {
    asked.validate()?;
    let known = asked.params.number("index")?;
    let wait = asked.params.wait(clock::now().millis().unsigned_abs())?;
    let deadline = Instant::now() + wait;
    let cache_key = asked.cache_key();
    let (app, catalog) = (&*asked.app, asked.app.view.catalog());
    let mut staleness = Staleness::prepare(catalog, &asked.params, known).await?;
    // Whoever watches a lock must learn that this daemon cannot tell any more.
    let needs_etcd = catalog.is_mirror() && asked.params.has("consistent");
    let mut listener = catalog.listen(topics);
    let mut permit = None;
    let mut was_absent = false;
    loop {
        let ((index, shown), seen, answer) =
            look(asked, &cache_key, topics, &gather, &shape).await?;
        let newest = seen.index;
        // The response has not changed since its own index, so nothing later needs to be on disk.
        if !catalog.settled(Seen { index: shown.min(newest), ..seen }).await {
            continue;
        }
        // Only a response from the cache has a slot for its compressed form.
        if answer.packed.is_none() {
            app.cache.put(&cache_key, index, &answer);
        }
        // An index from the future would never be reached, so that client is answered at once.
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
            permit = Some(app.waiters.enter(asked.client(), &asked.caller)?);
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
    asked: &ApiRequest,
    cache_key: &str,
    topics: &[Topic],
    gather: &impl Fn(&Tables) -> T,
    shape: &impl Fn(T) -> Answer,
) -> ApiResult<((Index, Index), Seen, Answer)> {
    let app = &*asked.app;
    let (indexes, seen, gathered) = {
        let tables = app.view.catalog().read();
        let index = tables.index_of(topics);
        let (indexes, seen) = ((index, tables.shown_index_of(topics)), tables.seen());
        if let Some(answer) = app.cache.get(cache_key, index) {
            return Ok((indexes, seen, answer));
        }
        (indexes, seen, gather(&tables))
    };
    let size = gathered.size();
    let mut room = pin!(app.offload.room(asked.client(), size));
    let room = if let Some(room) = room.as_mut().now_or_never() {
        room?
    } else {
        // Cached responses keep their room, and nothing else may ever free it.
        app.cache.clear();
        room.await?
    };
    let mut answer = app.offload.run(size.saturating_mul(asked.effort()), || shape(gathered)).await;
    if let Some(room) = room {
        answer.body = room.shrunk_to(answer.body.len()).of(answer.body);
    }
    Ok((indexes, seen, answer))
}

/// Builds a response with all the headers of a read.
pub(super) fn respond(asked: &ApiRequest, index: Index, answer: Answer) -> Response {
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
        ("x-consul-effective-consistency", consistency(&asked.params)),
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
