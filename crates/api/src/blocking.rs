//! What blocking queries share: their encoded responses, and the limit on how many wait.

use std::{collections::HashMap, net::IpAddr};

use bytes::Bytes;
use http::{HeaderValue, StatusCode};

use rollcall_model::{limits::Exceeded, sync::Mutex};
use rollcall_runtime::metrics;
use rollcall_store::Index;

use super::{
    auth::Caller,
    clients::{Clients, Slot},
    error::{ApiError, ApiResult},
    gzip::{Packed, is_worth_it},
    limits::Limits,
    places::{Place, Places},
};

/// Maximum size of all cached responses, in bytes. When it is exceeded, all are dropped. A single one
/// that is larger is not cached: it would keep its memory from others for as long as nobody asks.
const MAX_CACHED_BYTES: usize = 32 * 1024 * 1024;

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
    pub(super) packed: Option<Packed>,
}

impl Answer {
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

    /// Says whether the requested object is absent.
    pub(super) fn absent_if(self, absent: bool) -> Self {
        Self { absent, ..self }
    }

    /// The compressed body, if others have asked for it too.
    pub(super) fn packed(&self) -> Option<Bytes> {
        let packed = self.packed.as_ref().filter(|_| is_worth_it(self.body.len()))?;
        packed.of(&self.body)
    }
}

/// Cached responses, by their cache keys.
#[derive(Debug, Default)]
pub(super) struct ResponseCache(Mutex<CachedAnswers>);

#[derive(Debug, Default)]
struct CachedAnswers {
    answers: HashMap<String, (Index, Answer), foldhash::fast::RandomState>,
    bytes: usize,
}

impl ResponseCache {
    pub(super) fn get(&self, key: &str, index: Index) -> Option<Answer> {
        let entries = self.0.lock();
        let (at, answer) = entries.answers.get(key)?;
        (*at == index).then(|| answer.clone())
    }

    pub(super) fn put(&self, key: &str, index: Index, answer: &Answer) {
        // The compressed form has at most half the size.
        let size = |answer: &Answer| answer.body.len() * 3 / 2 + key.len();
        if size(answer) > MAX_CACHED_BYTES {
            return;
        }
        let mut entries = self.0.lock();
        entries.bytes += size(answer);
        if entries.bytes > MAX_CACHED_BYTES {
            *entries = CachedAnswers { bytes: size(answer), ..CachedAnswers::default() };
        }
        let answer = Answer { packed: Some(Packed::default()), ..answer.clone() };
        if let Some((_, old)) = entries.answers.insert(key.to_owned(), (index, answer)) {
            entries.bytes = entries.bytes.saturating_sub(size(&old));
        }
    }

    pub(super) fn clear(&self) {
        *self.0.lock() = CachedAnswers::default();
    }
}

/// Limits the number of blocked requests, in total, per client and per identity.
#[derive(Debug)]
pub(super) struct Waiters {
    clients: Clients,
    identities: Places,
    most: u32,
    most_per_client: u32,
    metrics: metrics::Daemon,
}

/// A slot held by a blocked request until dropped.
#[derive(Debug)]
pub(super) struct WaiterPermit<'a> {
    waiters: &'a Waiters,
    _slot: Slot,
    _place: Option<Place>,
}

impl Waiters {
    pub(super) fn new(limits: &Limits, metrics: &metrics::Daemon) -> Self {
        let (most, most_per_client) = limits.waiters();
        metrics.blocking_queries_limit.set(most.into());
        let identities = Places::new("blocking queries", most as usize);
        Self {
            clients: Clients::default(),
            identities,
            most,
            most_per_client,
            metrics: metrics.clone(),
        }
    }

    /// Takes a slot for a request that is about to block.
    pub(super) fn enter(&self, client: IpAddr, caller: &Caller) -> ApiResult<WaiterPermit<'_>> {
        let slot = self.clients.give(client, |all, own| {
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
        let place = caller.is_checked().then(|| self.identities.take(caller));
        let place = place.transpose().map_err(|full| {
            self.metrics.blocking_queries_refused.with_label_values(&["client"]).inc();
            ApiError::from(full).closing()
        })?;
        self.metrics.blocking_queries.inc();
        Ok(WaiterPermit { waiters: self, _slot: slot, _place: place })
    }
}

impl Drop for WaiterPermit<'_> {
    fn drop(&mut self) {
        self.waiters.metrics.blocking_queries.dec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_larger_than_the_cache_is_not_cached() {
        let entries = ResponseCache::default();
        for (name, size) in [("small", 1 << 20), ("huge", MAX_CACHED_BYTES)] {
            entries.put(name, 1, &Answer::raw(vec![0; size].into()));
        }
        assert!(entries.get("small", 1).is_some() && entries.get("huge", 1).is_none());
    }
}
