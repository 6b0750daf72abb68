//! What a probe has learned so far.
//!
//! A trace outlives the future that works on it, so that a probe cancelled at its deadline still
//! shows how far it got: the phase it was in determines the reason.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use arcstr::ArcStr;
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    time::Instant,
};

use rollcall_model::{Answer, Phase, Phases, Reason};

use super::{
    bodies::{self, LEAST_ROOM, Length, Reservation},
    dial,
    fault::Fault,
    http,
    resolve::{Gate, MAX_AGE},
    tls::{self, Chain},
};

/// Upper limit for the timeout of a probe, so that its deadline can be represented. Equals the
/// longest timeout that the configuration accepts.
const LONGEST: Duration = Duration::from_secs(7 * 24 * 3600);

/// What a probe has learned so far, where it may go, and its one buffer.
#[derive(Debug)]
pub(super) struct Trace {
    started: Instant,
    timeout: Duration,
    phase: Phase,
    phase_started: Instant,
    phases: Phases,
    pub(super) gate: Arc<Gate>,
    /// How addresses are found and reached; `None` for the defaults.
    pub(super) dial: Option<Arc<dial::Spec>>,
    /// The only address to use for this name, if a single address is being probed.
    pub(super) pinned: Option<(ArcStr, IpAddr)>,
    pub(super) answer: Answer,
    pub(super) peer: Option<SocketAddr>,
    /// The certificate of an earlier connection.
    certificate: Option<Arc<Chain>>,
    /// The most urgent certificate of those who have redirected the probe.
    pub(super) earlier_hop: Option<Arc<Chain>>,
    /// Where the handshake stores the certificate as soon as it is presented.
    presented: Option<Arc<OnceLock<Arc<Chain>>>>,
    /// The TLS session of the target, if it may be resumed.
    pub(super) session: Option<Arc<tls::Session>>,
    /// The TLS handshake that the target has refused, if any.
    pub(super) refusal: Option<Box<tls::Refusal>>,
    /// How long the target asks to be left alone after this probe.
    pub(super) ask_again: Option<Duration>,
    /// The trace IDs that were sent to the target.
    pub(super) ids: Option<Box<http::Ids>>,
    /// Holds the request while it is sent, then the response.
    pub(super) buffer: Vec<u8>,
    /// The memory for a large body in the buffer.
    reservation: Option<Box<Reservation>>,
    /// Number of bytes received before those in the buffer and not kept.
    pub(super) dropped: u64,
    received: bool,
    /// The current step of a dialogue.
    pub(super) step: u8,
    pub(super) clue: Clue,
}

/// What the responses say about a token, beyond the last status. Whoever reads it resets it first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clue {
    None,
    /// A redirect was followed.
    Redirected,
    /// The token is valid, but lacks a right.
    LacksScope,
}

impl Trace {
    #[inline]
    pub(super) fn new(timeout: Duration, gate: Arc<Gate>) -> Self {
        let started = Instant::now();
        Self {
            started,
            timeout: timeout.min(LONGEST),
            phase: Phase::Resolve,
            phase_started: started,
            phases: Phases::default(),
            gate,
            dial: None,
            pinned: None,
            answer: Answer::None,
            peer: None,
            certificate: None,
            earlier_hop: None,
            presented: None,
            session: None,
            refusal: None,
            ask_again: None,
            ids: None,
            buffer: Vec::new(),
            reservation: None,
            dropped: 0,
            received: false,
            step: 0,
            clue: Clue::None,
        }
    }

    /// A trace for probing one of a name's addresses: continues from here, with the same deadline.
    pub(super) fn branch(&self, name: ArcStr, ip: IpAddr) -> Self {
        Self {
            started: self.started,
            phase: self.phase,
            phase_started: self.phase_started,
            phases: self.phases,
            dial: self.dial.clone(),
            pinned: Some((name, ip)),
            ..Self::new(self.timeout, Arc::clone(&self.gate))
        }
    }

    /// Ends the last phase of a branch.
    pub(super) fn end(&mut self) {
        self.enter(self.phase);
    }

    /// When the previous phase ended; for a branch that has ended, its end.
    pub(super) fn ended(&self) -> Instant {
        self.phase_started
    }

    /// Takes over the findings of a branch that ended some time ago.
    pub(super) fn adopt(&mut self, branch: Self) {
        *self = Self { phase_started: Instant::now(), pinned: None, ..branch };
    }

    /// The phase the probe is in.
    pub(super) fn phase(&self) -> Phase {
        self.phase
    }

    /// How long the probe may take.
    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// When the probe must have ended.
    #[inline]
    pub(super) fn deadline(&self) -> Instant {
        self.started + self.timeout
    }

    /// Ends the current phase and begins the next one.
    #[inline]
    pub(super) fn enter(&mut self, phase: Phase) {
        if phase == Phase::Exchange {
            self.received = false;
        }
        let now = Instant::now();
        self.phases.add(self.phase, now - self.phase_started);
        self.phase = phase;
        self.phase_started = now;
    }

    /// Like [`Trace::enter`], for a probe that has no name to resolve, and spends no time on that.
    #[inline]
    pub(super) fn enter_directly(&mut self, phase: Phase) {
        if self.phase == Phase::Resolve { self.phase = phase } else { self.enter(phase) }
    }

    /// A separate trace for a part of the probe. It may go where the whole probe may, and has the
    /// same pinned address.
    pub(super) fn apart(&self, timeout: Duration) -> Self {
        let (dial, pinned) = (self.dial.clone(), self.pinned.clone());
        Self { dial, pinned, ..Self::new(timeout, Arc::clone(&self.gate)) }
    }

    /// The source address that the check asks for, if any.
    pub(super) fn source(&self) -> Option<IpAddr> {
        self.dial.as_ref().and_then(|dial| dial.source_address)
    }

    /// Where the next handshake is to store the certificate that it is presented.
    pub(super) fn expect_certificate(&mut self) -> Arc<OnceLock<Arc<Chain>>> {
        self.certificate = self.certificate();
        let presented = Arc::new(OnceLock::new());
        self.presented = Some(Arc::clone(&presented));
        presented
    }

    /// The certificate presented last, even if the probe failed after that.
    pub(super) fn certificate(&self) -> Option<Arc<Chain>> {
        let presented = self.presented.as_ref().and_then(|presented| presented.get());
        presented.or(self.certificate.as_ref()).cloned()
    }

    /// The certificate that counts for the probe: the most urgent one of all hops.
    pub(super) fn most_urgent(&self) -> Option<Arc<Chain>> {
        match &self.earlier_hop {
            None => self.certificate(),
            Some(hop) => {
                Chain::most_urgent(self.certificate().into_iter().chain([Arc::clone(hop)]))
            }
        }
    }

    /// Takes over the certificate of a kept connection, if it has one. Returns whether the connection
    /// may be used; otherwise it is time for the target to present its certificate again.
    pub(super) fn relies_on(&mut self, certificate: Option<Arc<Chain>>) -> bool {
        self.certificate = certificate;
        self.certificate.as_ref().is_none_or(|chain| chain.reuse())
    }

    /// Replaces all presented certificates.
    pub(super) fn set_certificate(&mut self, certificate: Option<Arc<Chain>>) {
        (self.presented, self.earlier_hop) = (None, None);
        self.certificate = certificate;
    }

    /// Until when a connection that was just opened may be reused. With TLS that may be sooner than
    /// without, because the target must present its certificate again: a handshake that resumed a
    /// session did not include it.
    pub(super) fn fit_until(&self) -> Instant {
        let checked = self.session.as_ref().and_then(|session| session.checked());
        let now = Instant::now();
        (checked.unwrap_or(now) + tls::FULL_EVERY).min(now + MAX_AGE)
    }

    /// Forces the next TLS handshake to be a full one, because something about the target is in
    /// doubt.
    pub(super) fn distrust(&self) {
        if let Some(session) = &self.session {
            session.distrust();
        }
    }

    /// Discards the results of a request that is about to be repeated on another connection.
    pub(super) fn begin_again(&mut self) {
        self.distrust();
        self.answer = Answer::None;
        self.buffer.clear();
        self.received = false;
    }

    /// Whether a probe that has failed is to begin again, because the target may accept a handshake
    /// with other ciphers. If so, discards the results so far.
    pub(super) fn falls_back(&mut self) -> bool {
        let is_due = self.refusal.as_mut().is_some_and(|refusal| refusal.take_retry());
        if is_due {
            self.begin_again();
            self.enter(Phase::Resolve);
        }
        is_due
    }

    /// Makes room in the buffer for `length` bytes of a body, with memory from what all probes share. Fails
    /// if there is none left.
    pub(super) fn make_room_for_body(&mut self, length: usize, whole: Length) -> Result<(), Fault> {
        if length <= bodies::FREE {
            return Ok(());
        }
        let reservation = self.reservation.get_or_insert_with(|| self.gate.bodies.reserve().into());
        reservation.enlarge(&mut self.buffer, length, whole)
    }

    /// Records that the response has begun to arrive.
    pub(super) fn answer_begins(&mut self) {
        self.received = true;
    }

    /// Whether any part of the current response has arrived.
    pub(super) fn has_answer_begun(&self) -> bool {
        self.received
    }

    /// Ends the last phase; returns all phases and the total time.
    pub(super) fn finish(&mut self) -> (Phases, Duration) {
        self.end();
        (self.phases, self.phase_started - self.started)
    }

    /// Makes room in the buffer for the next read.
    pub(super) fn make_room(&mut self) {
        if self.buffer.capacity() - self.buffer.len() < LEAST_ROOM {
            self.buffer.reserve(LEAST_ROOM);
        }
    }

    /// Appends what has arrived of a response to the buffer; returns 0 at the end of the stream.
    pub(super) async fn fill<S>(&mut self, stream: &mut S) -> Result<usize, Fault>
    where
        S: AsyncRead + Unpin,
    {
        self.make_room();
        let read = match stream.read_buf(&mut self.buffer).await {
            Ok(read) => read,
            // A TLS peer that closed without `close_notify`, as many do.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => 0,
            Err(error) => return Err(Fault::exchange(&error)),
        };
        self.received |= read > 0;
        Ok(read)
    }

    /// The fault to report if the deadline expires now.
    pub(super) fn expired(&self) -> Fault {
        let within = self.timeout;
        match self.phase {
            // A resolver that does not answer does not prove that there is no address.
            Phase::Resolve => {
                let detail = format!("name not resolved within {within:?}");
                Fault::inconclusive(Reason::Dns, detail)
            }
            Phase::Connect => {
                let detail = match self.peer {
                    Some(peer) => format!("no connection to {peer} within {within:?}"),
                    None => format!("no connection within {within:?}"),
                };
                Fault::new(Reason::TimeoutConnect, detail)
            }
            Phase::Tls => Fault::new(
                Reason::TimeoutTls,
                format!("TLS handshake not completed within {within:?}"),
            ),
            Phase::Exchange | Phase::Transfer if self.received => Fault::new(
                Reason::TimeoutResponse,
                format!("response not complete within {within:?}"),
            ),
            Phase::Exchange | Phase::Transfer => {
                Fault::new(Reason::TimeoutResponse, format!("no response within {within:?}"))
            }
        }
    }
}
