//! The kinds of request that are limited apart from each other.

use http::Request;

use rollcall_model::closed_set;

use crate::public;

closed_set! {
    /// What a request counts as.
    pub(crate) Kind {
        Read = "reads",
        Write = "writes",
        /// Keeps a TTL check or a session alive.
        Heartbeat = "heartbeats",
        /// Asks for the daemon's own health.
        Health = "health",
        Scrape = "scrapes",
        /// For the status page.
        Public = "public",
    }
}

impl Kind {
    /// The kind of an HTTP request, by its route as named in metrics.
    pub(super) fn of<B>(handler: &str, request: &Request<B>) -> Self {
        match handler {
            "/-/healthy" | "/-/ready" => Self::Health,
            "/metrics" | "/v1/agent/metrics" => Self::Scrape,
            "/v1/agent/check/pass/{id}"
            | "/v1/agent/check/warn/{id}"
            | "/v1/agent/check/fail/{id}"
            | "/v1/agent/check/update/{id}"
            | "/heartbeat/{name}/{token}"
            | "/heartbeat/{name}/{token}/{result}"
            | "/v1/session/renew/{id}" => Self::Heartbeat,
            _ if public::has_path(request.uri().path()) => Self::Public,
            _ if request.method().is_safe() => Self::Read,
            _ => Self::Write,
        }
    }
}

/// Whether a query string asks to wait for a change.
pub(super) fn is_blocking(query: &str) -> bool {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.any(|(name, value)| matches!(name, "index" | "hash") && !matches!(value, "" | "0"))
}
