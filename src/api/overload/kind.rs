//! The kinds of request that are limited apart from each other.

use http::Method;

use crate::api::heartbeat;

/// What a request counts as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Kind {
    Read,
    Write,
    /// Keeps a TTL check or a session alive.
    Heartbeat,
    /// Asks for the daemon's own health.
    Health,
    Scrape,
}

impl Kind {
    pub(super) const ALL: [Self; 5] =
        [Self::Read, Self::Write, Self::Heartbeat, Self::Health, Self::Scrape];

    /// The kind of an HTTP request, by its route as named in metrics.
    pub(super) fn of(handler: &str, method: &Method) -> Self {
        match handler {
            "/-/healthy" | "/-/ready" => Self::Health,
            "/metrics" | "/v1/agent/metrics" => Self::Scrape,
            "/v1/agent/check/pass/{id}"
            | "/v1/agent/check/warn/{id}"
            | "/v1/agent/check/fail/{id}"
            | "/v1/agent/check/update/{id}"
            | heartbeat::SUCCESS
            | heartbeat::RESULT
            | "/v1/session/renew/{id}" => Self::Heartbeat,
            _ if method.is_safe() => Self::Read,
            _ => Self::Write,
        }
    }

    /// Its key in the configuration, and its label in metrics.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "reads",
            Self::Write => "writes",
            Self::Heartbeat => "heartbeats",
            Self::Health => "health",
            Self::Scrape => "scrapes",
        }
    }
}

/// Whether a query string asks to wait for a change.
pub(super) fn is_blocking(query: &str) -> bool {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.any(|(name, value)| matches!(name, "index" | "hash") && !matches!(value, "" | "0"))
}
