//! A probe's use of a token: it reports how the target has taken it, and may get a second one.

use std::{hash::Hash, sync::Arc, time::Duration};

use tokio::time::Instant;

use rollcall_model::Phase;

use super::{
    Tokens,
    refusal::{self, Evidence},
    supply::{Supply, Token},
};
use crate::{
    fault::Fault,
    http::Credentials,
    trace::{Clue, Trace},
};

/// From this wait for the next token on, a fault mentions it: the target may have been repaired since.
const LONG_WAIT: Duration = Duration::from_secs(60);

/// The token of one probe, or of one of its steps.
pub(crate) struct Bearer<'a> {
    tokens: &'a Tokens,
    supply: Arc<Supply>,
    token: Token,
    /// The target's key in the check's standings.
    target: u64,
    has_repeated: bool,
}

impl<'a> Bearer<'a> {
    /// Gets a valid token. `target` tells the check's targets apart. A fault names the server.
    pub(crate) async fn new(
        tokens: &'a Tokens,
        target: impl Hash,
        trace: &mut Trace,
    ) -> Result<Self, Fault> {
        let target = tokens.standings.lock().key(target);
        let supply = tokens.supply(trace);
        let token = Box::pin(supply.get(&tokens.client, trace)).await?;
        trace.clue = Clue::None;
        Ok(Self { tokens, supply, token, target, has_repeated: false })
    }

    pub(crate) fn credentials(&self) -> &Credentials {
        &self.token.credentials
    }

    /// Takes in the result of a request. Returns whether to make it again, because the token was
    /// refused and there is a new one now. If the server gives none, the fault says that too.
    pub(crate) async fn repeats(
        &mut self,
        result: &mut Result<(), Fault>,
        trace: &mut Trace,
    ) -> bool {
        let (evidence, now) = (Evidence::of(result, trace), Instant::now());
        let since = self.tokens.standings.lock().observe(self.target, evidence, now);
        let (Some(since), Err(fault)) = (since, result) else { return false };
        let due = refusal::due(&self.token, since, evidence).max(self.supply.budgeted(&self.token));
        if self.has_repeated || !(due <= now || self.supply.has_replaced(&self.token)) {
            if self.token.issued + LONG_WAIT < due && now < due {
                let end = fault.detail.find("; ").unwrap_or(fault.detail.len());
                fault.detail.insert_str(end, "; a new token is put off, to spare the quota");
            }
            return false;
        }
        trace.enter(Phase::Resolve);
        let replaced = Box::pin(self.supply.replace(&self.tokens.client, &self.token, trace)).await;
        match replaced {
            Ok(token) => {
                (self.token, self.has_repeated) = (token, true);
                trace.begin_again();
                trace.clue = Clue::None;
            }
            Err(cause) => {
                fault.detail = format!("{}; with the old token: {}", cause.detail, fault.detail);
            }
        }
        self.has_repeated
    }
}
