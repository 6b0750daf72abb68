//! Which library a handshake is made with.
//!
//! A target that refuses the first message of a handshake gets one more connection within the same
//! probe, with the other library. Targets that need the legacy one are remembered, so that their
//! further probes take one connection too.

use std::{
    collections::HashMap,
    io,
    net::SocketAddr,
    sync::{MutexGuard, OnceLock},
};

use rustls::{AlertDescription, Error};
use tokio::time::Instant;

use rollcall_model::{Outcome, sync::Mutex};

use super::{FULL_EVERY, explain, legacy::NotNeeded};
use crate::{endpoint::Host, fault::Fault, trace::Trace};

/// Maximum number of targets to remember for one check; others take two connections each time.
const MAX_TARGETS: usize = 16_384;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Library {
    /// rustls.
    Modern,
    /// s2n-tls, for targets that accept only CBC ciphers.
    Legacy,
}

/// Whom a handshake is with. The address may be that of a proxy.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    pub(super) host: Host,
    pub(super) address: Option<SocketAddr>,
}

/// A handshake of this probe that was refused.
#[derive(Debug)]
pub(crate) struct Refusal {
    peer: Peer,
    library: Library,
    fault: (Outcome, String),
    is_retried: bool,
}

impl Refusal {
    /// Whether the probe is to begin again; true once.
    pub(crate) const fn take_retry(&mut self) -> bool {
        !std::mem::replace(&mut self.is_retried, true)
    }

    /// The second connection may lead to another address of the name.
    fn of<'a>(peer: &Peer, trace: &'a Trace) -> Option<&'a Self> {
        let port = |peer: &Peer| peer.address.map(|address| address.port());
        let refusal = trace.refusal.as_deref()?;
        (refusal.peer.host == peer.host && port(&refusal.peer) == port(peer)).then_some(refusal)
    }
}

/// The targets of a check that need the legacy library, and since when. Most checks have none.
#[derive(Debug, Default)]
pub(super) struct Libraries(OnceLock<Box<Mutex<HashMap<Peer, Instant>>>>);

impl Libraries {
    /// The library that this target has last accepted. After an hour it is offered the modern one
    /// again.
    pub(super) fn known(&self, peer: &Peer) -> Library {
        let since = self.0.get().and_then(|_| self.lock().get(peer).copied());
        let is_legacy = since.is_some_and(|since| since.elapsed() < FULL_EVERY);
        if is_legacy { Library::Legacy } else { Library::Modern }
    }

    /// The library for a handshake that begins now.
    pub(super) fn choose(&self, peer: &Peer, trace: &Trace) -> Library {
        match Refusal::of(peer, trace).map(|refusal| refusal.library) {
            Some(Library::Modern) => Library::Legacy,
            Some(Library::Legacy) => Library::Modern,
            None => self.known(peer),
        }
    }

    /// Notes that the target has not refused a library, whatever came of the handshake.
    pub(super) fn accepted(&self, peer: &Peer, library: Library, trace: &Trace) {
        if Refusal::of(peer, trace).is_none() {
            return;
        }
        let mut targets = self.lock();
        targets.remove(peer);
        if library == Library::Legacy {
            if targets.len() >= targets.capacity().min(MAX_TARGETS) {
                targets.retain(|_, since| since.elapsed() < FULL_EVERY);
            }
            if targets.len() < MAX_TARGETS {
                targets.insert(peer.clone(), Instant::now());
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Peer, Instant>> {
        self.0.get_or_init(Box::default).lock()
    }
}

/// Whether an error before any certificate may mean that the target has none of our ciphers. Windows
/// says so with a reset.
pub(super) fn is_refusal(error: &io::Error) -> bool {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    explain::is_hang_up(error)
        || explain::inner::<NotNeeded>(error).is_some()
        || matches!(
            explain::inner(error),
            Some(Error::AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion))
        )
}

/// Notes that the target has refused a library. Returns the fault to report: if it has refused both,
/// that of the modern one. A target whose last handshake succeeded `has_them`: our ciphers.
pub(super) fn refused(
    peer: &Peer,
    library: Library,
    has_them: bool,
    fault: Fault,
    trace: &mut Trace,
) -> Fault {
    if let Some(first) = Refusal::of(peer, trace).filter(|first| first.library == Library::Modern) {
        let (outcome, detail) = first.fault.clone();
        return Fault { outcome, detail };
    }
    if trace.refusal.is_none() && (library == Library::Legacy || !has_them) {
        let fault = (fault.outcome, fault.detail.clone());
        let refusal = Refusal { peer: peer.clone(), library, fault, is_retried: false };
        trace.refusal = Some(Box::new(refusal));
    }
    fault
}
