//! One shared token, and the fetching of the next.
//!
//! The probe that needs a new token fetches it, within its own deadline, while the others that need
//! one wait. One that is only about to expire is renewed in the background. A token is only ever given
//! up for a new one, so it stays in use while the server fails.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, timeout, timeout_at};

use rollcall_model::{Reason, sync::Mutex};

use super::{
    grant::{Authentication, Client},
    outage::{Outage, Request},
};
use crate::{dial, fault::Fault, http::Credentials, resolve::Gate, secrets::Secrets, trace::Trace};

/// A token is replaced a tenth of its life before it expires, within these bounds: it must not expire
/// on the way, and a short failure of the server should do no harm.
const MIN_MARGIN: Duration = Duration::from_secs(10);
const MAX_MARGIN: Duration = Duration::from_secs(60);

/// The longest time after which a token is replaced, in seconds.
const MAX_LIFETIME: u64 = 86_400;

/// So many tokens may be replaced before the end that their server has given them, and after that one in
/// so many seconds. Without this, stray refusals would cost a token each, since each new one seems to help.
const BURST: u32 = 20;
const REFILL: u64 = 900;

/// The token of the probes that reach a server in one way.
pub(super) struct Supply {
    gate: Arc<Gate>,
    dial: Option<Arc<dial::Spec>>,
    state: Mutex<State>,
    /// Held while the server is asked; has the way of authenticating that it accepted last.
    turn: tokio::sync::Mutex<Option<Authentication>>,
}

#[derive(Default)]
struct State {
    token: Option<Token>,
    outage: Option<Outage>,
    /// When the whole [`BURST`] is available again.
    refilled: Option<Instant>,
}

/// A token and its times.
#[derive(Clone)]
pub(super) struct Token {
    pub(super) credentials: Arc<Credentials>,
    pub(super) occasion: Occasion,
    pub(super) issued: Instant,
    stale: Instant,
    /// `None` if the server has not said.
    expires: Option<Instant>,
}

/// Why a token is fetched.
#[derive(Debug, Clone, Copy)]
pub(super) enum Occasion {
    /// There is none, or it is about to expire.
    Expiry,
    Refusal,
}

/// A probe's wish for another token than `old`.
#[derive(Clone, Copy)]
struct Order<'a> {
    old: Option<&'a Token>,
    occasion: Occasion,
    patience: Duration,
    deadline: Instant,
}

impl Supply {
    /// An empty supply for probes like that of `trace`.
    pub(super) fn new(trace: &Trace) -> Self {
        let (gate, dial) = (Arc::clone(&trace.gate), trace.dial.clone());
        Self { gate, dial, state: Mutex::default(), turn: tokio::sync::Mutex::new(None) }
    }

    /// Whether the probe of `trace` would reach the server as this supply does.
    pub(super) fn serves(&self, trace: &Trace) -> bool {
        let way = |dial: Option<&dial::Spec>| {
            dial.map(|dial| (dial.family, dial.source_address, dial.resolver)).unwrap_or_default()
        };
        (Arc::ptr_eq(&self.gate, &trace.gate) || self.gate.egress == trace.gate.egress)
            && way(self.dial.as_deref()) == way(trace.dial.as_deref())
    }

    /// The latest token, valid or not; empty before the first.
    pub(super) fn current(&self) -> Arc<Credentials> {
        self.token().map(|token| token.credentials).unwrap_or_default()
    }

    /// Whether it has a token that need not be replaced yet.
    pub(super) fn is_fresh(&self) -> bool {
        self.token().is_some_and(|token| token.is_fresh())
    }

    /// Whether it has a newer token than this one.
    pub(super) fn has_replaced(&self, token: &Token) -> bool {
        !Arc::ptr_eq(&self.current(), &token.credentials)
    }

    /// From when on the budget allows to replace a token that has been refused.
    pub(super) fn budgeted(&self, token: &Token) -> Instant {
        let refilled = self.state.lock().refilled.filter(|_| token.expires.is_some());
        let but_one = Duration::from_secs(REFILL) * (BURST - 1);
        refilled.and_then(|at| at.checked_sub(but_one)).unwrap_or(token.issued)
    }

    /// A valid token. A fault names the server.
    pub(super) async fn get(
        self: &Arc<Self>,
        client: &Arc<Client>,
        trace: &Trace,
    ) -> Result<Token, Fault> {
        let (patience, deadline) = (trace.timeout(), trace.deadline());
        match self.token() {
            Some(token) if token.is_fresh() => Ok(token),
            Some(token) if token.is_valid() => {
                Ok(self.renew(client, &token, patience).await.unwrap_or(token))
            }
            old => {
                let order =
                    Order { old: old.as_ref(), occasion: Occasion::Expiry, patience, deadline };
                self.fetch(client, order).await
            }
        }
    }

    /// Has a token that is still valid replaced. Only the first attempt is waited for, and for half of the
    /// probe's time, so that a slow server fails no check.
    async fn renew(
        self: &Arc<Self>,
        client: &Arc<Client>,
        old: &Token,
        patience: Duration,
    ) -> Option<Token> {
        drop(self.turn.try_lock().ok()?);
        let is_first = self.state.lock().outage.is_none();
        let (supply, client, old) = (Arc::clone(self), Arc::clone(client), old.clone());
        #[expect(
            clippy::disallowed_methods,
            reason = "it outlives the probe, by one timeout at most"
        )]
        let renewal = tokio::spawn(async move {
            let deadline = Instant::now() + patience;
            let order = Order { old: Some(&old), occasion: Occasion::Expiry, patience, deadline };
            supply.fetch(&client, order).await.ok()
        });
        if is_first { timeout(patience / 2, renewal).await.ok()?.ok()? } else { None }
    }

    /// Another token than the one that a target has refused. A fault names the server.
    pub(super) async fn replace(
        &self,
        client: &Client,
        refused: &Token,
        trace: &Trace,
    ) -> Result<Token, Fault> {
        let (patience, deadline) = (trace.timeout(), trace.deadline());
        let order = Order { old: Some(refused), occasion: Occasion::Refusal, patience, deadline };
        self.fetch(client, order).await
    }

    async fn fetch(&self, client: &Client, order: Order<'_>) -> Result<Token, Fault> {
        let Order { old, occasion, patience, deadline } = order;
        let mut request = Request { secret: client.secret(), patience };
        if let Some(known) = self.known(old, &request) {
            return known;
        }
        let Ok(mut accepted) = timeout_at(deadline, self.turn.lock()).await else {
            let detail = format!("no response within {patience:?}");
            return Err(self.blame(client, &Fault::new(Reason::TimeoutResponse, detail)));
        };
        if let Some(known) = self.known(old, &request) {
            return known;
        }
        let (asked, mut own) = (Instant::now(), Trace::new(patience, Arc::clone(&self.gate)));
        own.dial.clone_from(&self.dial);
        let result = timeout_at(deadline, Box::pin(client.ask(&mut accepted, &mut own))).await;
        if result.is_ok() {
            // Waiting longer would have made no difference.
            request.patience = Duration::MAX;
        }
        match result.unwrap_or_else(|_| Err(own.expired())) {
            Ok(grant) => {
                let credentials = Arc::new(self.current().replaced_by(&grant.token));
                let token = Token::new(credentials, occasion, asked, grant.lifetime);
                let mut state = self.state.lock();
                (state.token, state.outage) = (Some(token.clone()), None);
                if matches!(occasion, Occasion::Refusal) {
                    let from = state.refilled.map_or(asked, |at| at.max(asked));
                    state.refilled = Some(from + Duration::from_secs(REFILL));
                }
                Ok(token)
            }
            Err(fault) => {
                let fault = self.blame(client, &fault);
                let mut state = self.state.lock();
                state.outage = Some(Outage::new(state.outage.as_ref(), &fault, request, &own));
                Err(fault)
            }
        }
    }

    fn token(&self) -> Option<Token> {
        self.state.lock().token.clone()
    }

    /// The token that has followed `old`, or else the failure of a server that is left alone.
    fn known(&self, old: Option<&Token>, request: &Request) -> Option<Result<Token, Fault>> {
        if old.is_none_or(|old| self.has_replaced(old))
            && let Some(token) = self.token()
        {
            return Some(Ok(token));
        }
        self.state.lock().outage.as_ref()?.answer(request).map(Err)
    }

    fn blame(&self, client: &Client, fault: &Fault) -> Fault {
        let mut secrets = Secrets::default();
        self.current().add_secrets(&mut secrets);
        client.add_secrets(&mut secrets);
        let (server, cause) = (client.server(), secrets.hide(&fault.detail));
        Fault { outcome: fault.outcome, detail: format!("{server} fails: {cause}") }
    }
}

impl Token {
    /// One that was asked for at `issued`, and lives for so many seconds.
    pub(super) fn new(
        credentials: Arc<Credentials>,
        occasion: Occasion,
        issued: Instant,
        lifetime: Option<u64>,
    ) -> Self {
        let expires = lifetime.and_then(|seconds| issued.checked_add(Duration::from_secs(seconds)));
        Self { credentials, occasion, issued, stale: issued + usable_for(lifetime), expires }
    }

    fn is_fresh(&self) -> bool {
        Instant::now() < self.stale
    }

    fn is_valid(&self) -> bool {
        self.expires.is_none_or(|end| Instant::now() < end)
    }
}

/// After how long to replace a token that lives for so many seconds.
pub(super) fn usable_for(lifetime: Option<u64>) -> Duration {
    let lifetime = Duration::from_secs(lifetime.unwrap_or(MAX_LIFETIME).min(MAX_LIFETIME));
    let margin = (lifetime / 10).clamp(MIN_MARGIN, MAX_MARGIN);
    lifetime.saturating_sub(margin.min(lifetime / 2))
}
