//! Logs refused and operating requests, and slows down clients that keep sending wrong tokens.
//!
//! Beyond ten wrong tokens a minute, an address gets 429 for each, after a second. Its valid tokens
//! still work. No line has a token or a query.
//!
//! `Request refused` is logged at most 120 times a minute for each address. For maintenance,
//! `Operator request` also has `maintenance`, which is `on` or `off`, and `instance` if the path
//! does not name that. Deregistering a maintenance check from the agent, or ending maintenance with
//! `replace-existing-checks`, is logged too. For the web page's form, it has the `incident`, and
//! `acknowledgement`, which is `given` or `withdrawn`.

use std::{
    convert::Infallible,
    net::IpAddr,
    num::NonZeroU32,
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use axum::extract::FromRequestParts;
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use http::{Extensions, Method, Uri, request::Parts};
use ipnet::IpNet;
use tracing::{field::display, info, warn};

use super::{Caller, Denied, caller::cut};
use crate::{limits::nonzero, peer::Peer};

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

/// The line for an operator's request, which is written only if access control is on. The gate writes
/// it for a `logged` rule. Handlers that change maintenance or take a form do so themselves, since only they know
/// which way.
#[derive(Debug, Default)]
pub(crate) struct AuditLine {
    caller: Caller,
    client: Option<IpAddr>,
    method: Method,
    uri: Uri,
}

/// What a line says that the method and the path of its request do not.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Details<'a> {
    maintenance: Option<&'a str>,
    instance: Option<&'a str>,
    acknowledgement: Option<&'a str>,
    incident: Option<&'a str>,
}

impl AuditLine {
    pub(super) fn of(method: &Method, uri: &Uri, extensions: &Extensions) -> Self {
        let client = extensions.get::<Peer>().map(|peer| peer.0);
        Self { caller: Caller::of(extensions), client, method: method.clone(), uri: uri.clone() }
    }

    /// Logs a request for maintenance with its `enable`, if valid. `instance` is for a path that
    /// does not name it.
    pub(crate) fn maintenance(&self, enable: Option<bool>, instance: Option<&str>) {
        let maintenance = enable.map(|is_on| if is_on { "on" } else { "off" });
        self.write(Details { maintenance, instance, ..Details::default() });
    }

    /// Logs a request that has ended maintenance without `enable`.
    pub(crate) fn maintenance_ended(&self, instance: Option<&str>) {
        self.maintenance(Some(false), instance);
    }

    /// Logs a form that acknowledges an incident, or withdraws that.
    pub(crate) fn acknowledgement(&self, withdraws: Option<bool>, incident: Option<&str>) {
        let acknowledgement = withdraws.map(|it| if it { "withdrawn" } else { "given" });
        self.write(Details { acknowledgement, incident, ..Details::default() });
    }

    pub(super) fn write(&self, details: Details<'_>) {
        if !self.caller.is_checked() {
            return;
        }
        let (identity, client) = (identity(&self.caller), self.client.map(display));
        let request = format!("{} {}", self.method, cut(self.uri.path()));
        let Details { maintenance, instance, acknowledgement, incident } = details;
        let [instance, incident] = [instance, incident].map(|it| it.map(cut));
        let (request, instance, incident) =
            (request.as_str(), instance.as_deref(), incident.as_deref());
        info!(
            target: TARGET,
            identity, client, request, maintenance, instance, acknowledgement, incident,
            "Operator request"
        );
    }
}

impl<S: Sync> FromRequestParts<S> for AuditLine {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.method, &parts.uri, &parts.extensions))
    }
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
