//! Limits each client's requests by kind: a burst, a sustained rate, and how many run at once.
//!
//! Heartbeats, health endpoints, scrapes and the status page each have an allowance of their own. All programs on a
//! machine may share one address, and all instances of a service one token: a program that reads too
//! much must not cause the checks and locks of the others to expire.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
    num::NonZeroU32,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use http::{Extensions, Request};
use prometheus::IntCounter;

use rollcall_runtime::metrics;

use self::rate::Rate;
use super::{
    auth::Caller,
    clients::{Clients, Slot},
    error::ApiError,
    limits::{Limits, nonzero},
    peer::Peer,
};

pub(super) mod config;
mod kind;
mod rate;
#[cfg(test)]
mod tests;

pub use self::config::{Kinds, Limit};
pub(super) use self::kind::Kind;

/// The least default rate of the kinds that do not share `requests_per_second`.
const RESERVED_RATE: NonZeroU32 = nonzero(100_000);

/// When to retry after a refusal for concurrency: nobody knows when a running request will end.
const BUSY_RETRY: Duration = Duration::from_secs(1);

/// Whose allowance a request is taken from.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Client {
    Identity(ArcStr),
    Address(IpAddr),
}

impl Client {
    /// `None` for a request that has not come over the network.
    fn of(extensions: &Extensions) -> Option<Self> {
        match extensions.get::<Caller>().and_then(Caller::name) {
            Some(name) => Some(Self::Identity(name.clone())),
            None => extensions.get::<Peer>().map(|peer| Self::at(peer.0)),
        }
    }

    /// An IPv6 client controls a whole /64.
    fn at(address: IpAddr) -> Self {
        Self::Address(match address {
            IpAddr::V4(_) => address,
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX)).into(),
        })
    }
}

/// The limits of one listener.
#[derive(Debug)]
pub(super) struct Limiter {
    common: Allowances,
    /// Of the identities that have limits of their own.
    identities: HashMap<String, Allowances>,
}

/// By [`Kind`].
type Allowances = [Allowance; Kind::COUNT];

/// The limits of one kind of request.
#[derive(Debug)]
struct Allowance {
    rate: Arc<Rate>,
    concurrent: Option<NonZeroU32>,
    running: Clients<Client>,
    too_fast: IntCounter,
    too_many: IntCounter,
}

/// The place of a running request, held until dropped.
#[derive(Debug, Default)]
pub(super) struct Permit {
    _slot: Option<Slot<Client>>,
}

/// A request beyond a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Overloaded {
    retry_after: Duration,
}

impl Limiter {
    pub(super) fn new(limits: &Limits, metrics: &metrics::Daemon) -> Self {
        let shared = Arc::new(Rate::new(limits.requests_per_second, limits.request_burst));
        let allowances = |own: &Kinds| {
            std::array::from_fn(|at| Kind::ALL[at]).map(|kind| {
                let limit = own.of(kind).or(limits.kinds.of(kind));
                let refused = |by| metrics.requests_refused.with_label_values(&[kind.as_str(), by]);
                Allowance {
                    rate: own_rate(kind, limit, limits).map_or(Arc::clone(&shared), Arc::new),
                    concurrent: limit.concurrent.or(default_concurrency(kind)),
                    running: Clients::default(),
                    too_fast: refused("rate"),
                    too_many: refused("concurrency"),
                }
            })
        };
        let identities = limits.identities.iter();
        Self {
            common: allowances(&Kinds::default()),
            identities: identities.map(|(name, own)| (name.clone(), allowances(own))).collect(),
        }
    }

    /// Admits an HTTP request to the route with this name, once its caller is known.
    pub(super) fn admit_http<B>(
        &self,
        handler: &str,
        request: &Request<B>,
    ) -> Result<Permit, Overloaded> {
        let Some(client) = Client::of(request.extensions()) else { return Ok(Permit::default()) };
        let kind = Kind::of(handler, request);
        let allowance = self.allowance(&client, kind);
        let can_block = handler.starts_with("/v1/") && !handler.starts_with("/v1/rollcall/");
        // Blocking queries count towards `max_waiters`, not towards the running requests.
        if kind == Kind::Read && can_block && request.uri().query().is_some_and(kind::is_blocking) {
            return allowance.take(&client).map(|()| Permit::default());
        }
        allowance.enter(&client)
    }

    /// Admits a request of this kind, once its caller is known.
    pub(super) fn admit(&self, kind: Kind, extensions: &Extensions) -> Result<Permit, Overloaded> {
        let Some(client) = Client::of(extensions) else { return Ok(Permit::default()) };
        self.allowance(&client, kind).enter(&client)
    }

    fn allowance(&self, client: &Client, kind: Kind) -> &Allowance {
        let own = match client {
            Client::Identity(name) => self.identities.get(name.as_str()),
            Client::Address(_) => None,
        };
        &own.unwrap_or(&self.common)[kind as usize]
    }
}

/// The rate of a kind, unless it shares `requests_per_second`.
fn own_rate(kind: Kind, limit: Limit, limits: &Limits) -> Option<Rate> {
    let is_unset = limit.per_second.or(limit.burst).is_none();
    let default = match kind {
        Kind::Read | Kind::Write if is_unset => return None,
        Kind::Public if is_unset => {
            return Some(Rate::new(limits.requests_per_second, limits.request_burst));
        }
        Kind::Read | Kind::Write | Kind::Public => limits.requests_per_second,
        Kind::Heartbeat | Kind::Health | Kind::Scrape => {
            limits.requests_per_second.max(RESERVED_RATE)
        }
    };
    let per_second = limit.per_second.unwrap_or(default);
    Some(Rate::new(per_second, limit.burst.unwrap_or(per_second.saturating_mul(nonzero(2)))))
}

const fn default_concurrency(kind: Kind) -> Option<NonZeroU32> {
    match kind {
        Kind::Read | Kind::Write | Kind::Public => Some(nonzero(4096)),
        Kind::Scrape => Some(nonzero(64)),
        Kind::Heartbeat | Kind::Health => None,
    }
}

impl Allowance {
    /// Concurrency comes first, so that a request refused for it takes nothing from the rate.
    fn enter(&self, client: &Client) -> Result<Permit, Overloaded> {
        let slot = self.concurrent.map(|most| {
            self.running.give(client.clone(), |_, own| {
                if own < most.get() {
                    return Ok(());
                }
                self.too_many.inc();
                Err(Overloaded { retry_after: BUSY_RETRY })
            })
        });
        let permit = Permit { _slot: slot.transpose()? };
        self.take(client).map(|()| permit)
    }

    fn take(&self, client: &Client) -> Result<(), Overloaded> {
        self.rate.take(client).map_err(|retry_after| {
            self.too_fast.inc();
            Overloaded { retry_after }
        })
    }
}

impl From<Overloaded> for ApiError {
    fn from(overloaded: Overloaded) -> Self {
        Self::too_many(overloaded.retry_after)
    }
}

/// The hint is where gRPC's retry policies look for it (gRFC A6).
impl From<Overloaded> for tonic::Status {
    fn from(overloaded: Overloaded) -> Self {
        let millis = overloaded.retry_after.as_micros().div_ceil(1000).max(1);
        let millis = u64::try_from(millis).unwrap_or(u64::MAX);
        let mut status =
            Self::resource_exhausted(format!("too many requests; retry in {millis} ms"));
        status.metadata_mut().insert("grpc-retry-pushback-ms", millis.into());
        status
    }
}
