//! Whether a hub runs, by the Lease that its leader renews. Only an agent with failures asks.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client};
use tokio::time::{Instant, timeout};

use rollcall_judge::incident::Millis;
use rollcall_model::clock;
use rollcall_monitor::node_report::{MAX_AGE, RENEW_EVERY};

use super::TIMEOUT;

/// How long a hub has to renew a Lease that is old, and how long after an outage of the API server.
const CONFIRMATION: Duration = Duration::from_secs(20);
const RECOVERY: Duration = Duration::from_secs(240);

#[derive(Debug)]
pub(super) struct Presence {
    /// When the agent started. A Lease that is missing counts as renewed then, since a hub would create it.
    started: Millis,
    next_look: Option<Instant>,
    /// When it was last renewed, if that was long ago at the last look.
    old: Option<Millis>,
    is_away: bool,
    /// When the API server last failed to answer.
    missed: Option<Instant>,
}

impl Presence {
    pub(super) fn new() -> Self {
        let started = clock::now().millis();
        Self { started, next_look: None, old: None, is_away: false, missed: None }
    }

    pub(super) const fn is_away(&self) -> bool {
        self.is_away
    }

    /// Is for a time without failures, in which a hub may return unseen.
    pub(super) const fn forget(&mut self) {
        (self.old, self.is_away) = (None, false);
    }

    /// Reads the Lease, if that is due.
    pub(super) async fn look(&mut self, client: &Client, name: &str) {
        if self.next_look.is_some_and(|at| Instant::now() < at) {
            return;
        }
        let (api, before) = (Api::<Lease>::default_namespaced(client.clone()), self.old.take());
        if let Ok(Ok(lease)) = timeout(TIMEOUT, Box::pin(api.get_opt(name))).await {
            let renewed = lease.as_ref().map_or(Some(self.started), renewed);
            self.old = renewed.filter(|at| clock::now().millis() - at > MAX_AGE);
            let has_had_time = self.missed.is_none_or(|at| at.elapsed() > RECOVERY);
            let is_confirmed = self.is_away || (self.old == before && has_had_time);
            self.is_away = self.old.is_some() && is_confirmed;
        } else {
            self.missed = Some(Instant::now());
        }
        let pause = if self.old.is_some() { CONFIRMATION } else { RENEW_EVERY };
        self.next_look = Some(Instant::now() + pause);
    }
}

fn renewed(lease: &Lease) -> Option<Millis> {
    let renewed = lease.spec.as_ref().and_then(|it| it.renew_time.as_ref()).map(|it| it.0);
    let created = lease.metadata.creation_timestamp.as_ref().map(|it| it.0);
    renewed.or(created).map(jiff::Timestamp::as_millisecond)
}
