//! Logs refused and operating requests, and slows down clients that keep sending wrong tokens.
//!
//! Beyond ten wrong tokens a minute, an address gets 429 for each, after a second. Its valid tokens
//! still work. No line has a token or a query.

use std::{
    net::IpAddr,
    num::NonZeroU32,
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use ipnet::IpNet;
use tracing::{field::display, info, warn};

use super::{Caller, Denied};
use crate::api::limits::nonzero;

/// The target of the log's lines, for filters.
const TARGET: &str = "rollcall::audit";

/// How many wrong tokens a client may send: at once, and then per minute.
const WRONG_TOKENS: NonZeroU32 = nonzero(10);

/// How many refusals of a client are logged: at once, and then per minute.
const LINES: NonZeroU32 = nonzero(120);

/// How long the answer to each further wrong token is held back.
pub(super) const DELAY: Duration = Duration::from_secs(1);

/// Number of uses after which clients whose allowance is full again are forgotten.
const SWEEP_EVERY: u32 = 1024;

#[derive(Debug)]
pub(super) struct Audit {
    wrong_tokens: Allowance,
    lines: Allowance,
    /// Refusals that were not logged since the last one that was.
    omitted: AtomicU64,
}

impl Default for Audit {
    fn default() -> Self {
        Self {
            wrong_tokens: Allowance::new(WRONG_TOKENS),
            lines: Allowance::new(LINES),
            omitted: AtomicU64::new(0),
        }
    }
}

impl Audit {
    /// Logs a refusal, unless the client is flooding the log with them.
    pub(super) fn refused(
        &self,
        caller: &Caller,
        client: Option<IpAddr>,
        request: &str,
        denied: &Denied,
    ) {
        if !self.lines.take(client) {
            self.omitted.fetch_add(1, Relaxed);
            return;
        }
        let omitted = Some(self.omitted.swap(0, Relaxed)).filter(|omitted| *omitted > 0);
        let (identity, client, reason) = (identity(caller), client.map(display), denied.logged());
        warn!(target: TARGET, identity, client, request, reason, omitted, "Request refused");
    }

    /// Counts a wrong token. If it is one too many, waits and returns `true`.
    pub(super) async fn slow_down(&self, client: Option<IpAddr>) -> bool {
        let is_excess = !self.wrong_tokens.take(client);
        if is_excess {
            tokio::time::sleep(DELAY).await;
        }
        is_excess
    }
}

/// Logs an operator's request.
pub(super) fn operated(caller: &Caller, client: Option<IpAddr>, request: &str) {
    let (identity, client) = (identity(caller), client.map(display));
    info!(target: TARGET, identity, client, request, "Operator request");
}

fn identity(caller: &Caller) -> &str {
    let nameless = if caller.has_wrong_token() { "(unknown token)" } else { "(anonymous)" };
    caller.name().map_or(nameless, |name| name.as_str())
}

/// How often each client may do something.
#[derive(Debug)]
struct Allowance {
    limiter: DefaultKeyedRateLimiter<IpNet>,
    uses: AtomicU32,
}

impl Allowance {
    fn new(per_minute: NonZeroU32) -> Self {
        Self { limiter: RateLimiter::keyed(Quota::per_minute(per_minute)), uses: AtomicU32::new(0) }
    }

    fn take(&self, client: Option<IpAddr>) -> bool {
        if self.uses.fetch_add(1, Relaxed).is_multiple_of(SWEEP_EVERY) {
            self.limiter.retain_recent();
            self.limiter.shrink_to_fit();
        }
        // An IPv6 client controls a whole /64.
        let network = |ip: IpAddr| IpNet::new(ip, 64).map_or(ip.into(), |network| network.trunc());
        client.is_none_or(|client| self.limiter.check_key(&network(client)).is_ok())
    }
}
