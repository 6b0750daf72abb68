//! What is kept of a target's previous handshakes, to make the next one cheaper.
//!
//! Resuming a session costs less than half of a full handshake, but the target presents no
//! certificate: it only proves that it can still open the ticket that it issued. So a session is
//! resumed only if little can have changed since a full handshake checked the certificate:
//!
//! - that handshake was at most two probes and less than an hour ago, with the same address of the
//!   target;
//! - since then, no probe of the target has failed, and no kept connection broke during a call;
//! - no certificate of the chain expires within the hour;
//! - neither the trusted authorities nor our own certificate have changed since.
//!
//! The certificate that a resumed probe reports is the one that the full handshake saw. A check
//! that is changed starts without a session. A handshake that fails after offering a ticket may
//! have failed because of the ticket, so the target is offered none for an hour.
//!
//! One ticket is kept per target, if the target issues any, and for no more targets than there are
//! slots.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use rustls::{
    HandshakeKind, NamedGroup,
    client::{ClientSessionStore, Tls12ClientSessionValue, Tls13ClientSessionValue},
    pki_types::ServerName,
};
use tokio::time::Instant;

use rollcall_model::{clock, sync::Mutex};

use super::{
    chain::Chain,
    verify::{Material, Presented, Verifier},
};
use crate::permits::{Permit, Permits};

/// Maximum time between two full handshakes, however few probes there were. A certificate that has
/// been replaced in the meantime is noticed only by the next one.
pub(crate) const FULL_EVERY: Duration = Duration::from_secs(3600);

/// The session of one target. Ignores the server name, because a check has only one.
#[derive(Debug, Default)]
pub(crate) struct Session {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    place: Option<Permit>,
    /// The library resumes a session only with the same verifier that checked the certificate.
    verifier: Option<Arc<Verifier>>,
    ticket: Option<Ticket>,
    group: Option<NamedGroup>,
    full: Option<Full>,
    /// When the current handshake began, and whether it offered a ticket.
    began: Option<Instant>,
    has_offered: bool,
    /// No ticket is offered until then.
    barred_until: Option<Instant>,
}

/// Boxed because most targets have none.
#[derive(Debug)]
enum Ticket {
    Tls12(Box<Tls12ClientSessionValue>),
    Tls13(Box<Tls13ClientSessionValue>),
}

/// The last handshake that checked the certificate.
#[derive(Debug)]
struct Full {
    at: Instant,
    peer: Option<SocketAddr>,
    chain: Arc<Chain>,
}

impl Full {
    fn is_good(&self, now: Instant, peer: Option<SocketAddr>) -> bool {
        let left = self.chain.certificate.chain_expiry.since(clock::now());
        now - self.at < FULL_EVERY && self.peer == peer && left > FULL_EVERY
    }
}

impl Session {
    /// Whether there is a slot for it; takes one if necessary.
    pub(crate) fn has_place(&self, permits: &Permits) -> bool {
        let state = &mut *self.state.lock();
        if state.place.is_none() {
            state.place = permits.take();
        }
        state.place.is_some()
    }

    /// Starts a handshake with this address; `presented` is where the certificate will be stored.
    pub(super) fn begin(
        &self,
        material: Material,
        peer: Option<SocketAddr>,
        presented: Presented,
    ) -> Arc<Verifier> {
        let now = Instant::now();
        let state = &mut *self.state.lock();
        let is_barred = state.barred_until.is_some_and(|until| now < until);
        let is_good =
            state.full.as_ref().is_some_and(|full| full.is_good(now, peer) && full.chain.reuse());
        let is_changed = state.verifier.take_if(|verifier| !verifier.is_of(&material)).is_some();
        if is_barred || is_changed || !is_good {
            state.ticket = None;
        }
        (state.began, state.has_offered) = (Some(now), false);
        let verifier =
            state.verifier.get_or_insert_with(|| Arc::new(Verifier::new(material, Arc::default())));
        verifier.record(presented);
        Arc::clone(verifier)
    }

    /// Records a successful handshake. If no certificate was presented, returns the one checked
    /// before.
    pub(super) fn succeeded(
        &self,
        kind: Option<HandshakeKind>,
        peer: Option<SocketAddr>,
        presented: Option<Arc<Chain>>,
    ) -> Option<Arc<Chain>> {
        let state = &mut *self.state.lock();
        state.has_offered = false;
        if kind == Some(HandshakeKind::Resumed) {
            return state.full.as_ref().map(|full| Arc::clone(&full.chain));
        }
        let began = state.began.take();
        state.full = began.zip(presented).map(|(at, chain)| Full { at, peer, chain });
        None
    }

    /// Forces the next handshake to be a full one, because something failed.
    pub(crate) fn distrust(&self) {
        let state = &mut *self.state.lock();
        (state.ticket, state.full) = (None, None);
        if state.has_offered {
            state.has_offered = false;
            state.barred_until = Some(Instant::now() + FULL_EVERY);
        }
    }

    /// When the certificate was last checked; `None` if it was not, or if something has failed
    /// since.
    pub(crate) fn checked(&self) -> Option<Instant> {
        self.state.lock().full.as_ref().map(|full| full.at)
    }

    /// Whether the last full handshake, which succeeded, was with this address.
    pub(super) fn is_checked_at(&self, peer: Option<SocketAddr>) -> bool {
        self.state.lock().full.as_ref().is_some_and(|full| full.peer == peer)
    }
}

impl ClientSessionStore for Session {
    fn set_kx_hint(&self, _: ServerName<'static>, group: NamedGroup) {
        self.state.lock().group = Some(group);
    }

    fn kx_hint(&self, _: &ServerName<'_>) -> Option<NamedGroup> {
        self.state.lock().group
    }

    fn set_tls12_session(&self, _: ServerName<'static>, value: Tls12ClientSessionValue) {
        self.state.lock().ticket = Some(Ticket::Tls12(Box::new(value)));
    }

    fn tls12_session(&self, _: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        let state = &mut *self.state.lock();
        let Some(Ticket::Tls12(value)) = &state.ticket else { return None };
        state.has_offered = true;
        Some((**value).clone())
    }

    fn remove_tls12_session(&self, _: &ServerName<'static>) {
        self.state.lock().ticket.take_if(|ticket| matches!(ticket, Ticket::Tls12(_)));
    }

    fn insert_tls13_ticket(&self, _: ServerName<'static>, value: Tls13ClientSessionValue) {
        self.state.lock().ticket = Some(Ticket::Tls13(Box::new(value)));
    }

    fn take_tls13_ticket(&self, _: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        let state = &mut *self.state.lock();
        match state.ticket.take() {
            Some(Ticket::Tls13(value)) => {
                state.has_offered = true;
                Some(*value)
            }
            other => {
                state.ticket = other;
                None
            }
        }
    }
}

#[cfg(test)]
mod tests;
