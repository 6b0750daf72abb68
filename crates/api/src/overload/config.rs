//! The limits of each kind of request.

use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::Deserialize;

use super::kind::Kind;

/// Limits of one client for each kind of request. A client is an identity (a token or a client
/// certificate of `auth`), or else an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "RequestKinds")]
pub struct Kinds {
    /// GET requests and gRPC calls that are of no other kind. Default: a share of
    /// `requests_per_second`, and 4096 at once. Requests for the status page have the same limits, but are
    /// counted apart.
    pub reads: Limit,
    /// Other requests that are of no other kind. Default: a share of `requests_per_second`, and
    /// 4096 at once.
    pub writes: Limit,
    /// Results of TTL checks, and session renewals. Default: 100,000 per second or
    /// `requests_per_second`, whichever is more, and any number at once.
    pub heartbeats: Limit,
    /// `/-/healthy`, `/-/ready` and the gRPC check of the daemon itself. Default: as for
    /// `heartbeats`.
    pub health: Limit,
    /// `/metrics` and `/v1/agent/metrics`. Default: the rate of `heartbeats`, and 64 at once.
    pub scrapes: Limit,
}

/// The limits of one kind of request; a request beyond any of them is answered with 429.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "RequestLimit")]
pub struct Limit {
    /// Average number of requests per second. Reads or writes that have this or `burst` do not
    /// count towards `requests_per_second`. Default: that of the kind.
    pub per_second: Option<NonZeroU32>,
    /// Number of requests allowed in a burst before the average rate applies; at least a tenth of
    /// that rate. Default: twice the rate.
    pub burst: Option<NonZeroU32>,
    /// Number of requests that may wait for their response at once. Blocking queries count towards
    /// `max_waiters` instead. Default: that of the kind.
    pub concurrent: Option<NonZeroU32>,
}

impl Kinds {
    pub(super) const fn of(&self, kind: Kind) -> Limit {
        match kind {
            Kind::Read | Kind::Public => self.reads,
            Kind::Write => self.writes,
            Kind::Heartbeat => self.heartbeats,
            Kind::Health => self.health,
            Kind::Scrape => self.scrapes,
        }
    }
}

impl Limit {
    /// Takes what is not set from `other`. A burst goes with the rate that it was set for.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            per_second: self.per_second.or(other.per_second),
            burst: self.burst.or(other.burst.filter(|_| self.per_second.is_none())),
            concurrent: self.concurrent.or(other.concurrent),
        }
    }
}
