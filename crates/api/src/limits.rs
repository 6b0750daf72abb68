//! The section `limits` of the configuration file.

use std::{collections::BTreeMap, num::NonZeroU32};

use schemars::JsonSchema;
use serde::Deserialize;

use super::overload::config::Kinds;

/// Limits on connections and requests.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Maximum number of open connections per listener; further ones wait to be accepted. A client
    /// address may not hold more of them than are still free, so a single one gets half. Default: a
    /// quarter of the open-files limit, at most 32,768.
    pub max_connections: Option<NonZeroU32>,
    /// Average number of reads and writes per second allowed per client, which is an identity of
    /// `auth` or else an address; excess requests are answered with 429.
    pub requests_per_second: NonZeroU32,
    /// Number of reads and writes a client may make in a burst before the average rate applies; at
    /// least a tenth of that rate.
    pub request_burst: NonZeroU32,
    /// Maximum number of concurrent blocking queries; further ones are answered with 429. Never more
    /// than three quarters of `max_connections`.
    pub max_waiters: NonZeroU32,
    /// Maximum number of concurrent blocking queries per client address; further ones are answered
    /// with 429. Never more than a quarter of `max_connections`.
    pub max_waiters_per_client: NonZeroU32,
    /// Limits of each client by kind of request.
    pub kinds: Kinds,
    /// Limits that replace those of `kinds` for single identities, by the name of their token or
    /// certificate in `auth`.
    pub identities: BTreeMap<String, Kinds>,
}

pub(super) const fn nonzero(n: u32) -> NonZeroU32 {
    NonZeroU32::new(n).expect("written out above zero")
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_connections: None,
            requests_per_second: nonzero(10_000),
            request_burst: nonzero(20_000),
            max_waiters: nonzero(20_000),
            max_waiters_per_client: nonzero(4096),
            kinds: Kinds::default(),
            identities: BTreeMap::new(),
        }
    }
}

impl Limits {
    /// Maximum number of open connections per listener.
    pub fn connections(&self) -> usize {
        const MOST: u64 = 32_768;
        let configured = self.max_connections.map(|n| u64::from(n.get()));
        let limit = configured.unwrap_or_else(|| {
            let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
            (files.unwrap_or(MOST) / 4).clamp(16, MOST)
        });
        usize::try_from(limit).unwrap_or(usize::MAX)
    }

    /// Maximum number of concurrent blocking queries, of all clients and of one: as configured, but
    /// at most three quarters and one quarter of the connections, so that others still get some.
    pub fn waiters(&self) -> (u32, u32) {
        let connections = self.connections();
        let part = |size: usize| u32::try_from(size.max(1)).unwrap_or(u32::MAX);
        let all = self.max_waiters.get().min(part(connections - connections.div_ceil(4)));
        (all, self.max_waiters_per_client.get().min(part(connections / 4)))
    }
}
