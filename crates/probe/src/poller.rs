//! Plain probes, all those of a thread in one place: an HTTP/1.1 request with or without TLS, an
//! unencrypted gRPC call on a fresh connection, or a TCP connect alone, to an IP address.
//!
//! Nearly all checks are of this kind, so their cost is the cost of a fleet. A task, a timer and a
//! boxed future for each would make up two thirds of what we add to the kernel's work. Here, a
//! probe is a row with a socket and its [`Trace`]. One poller reports which sockets have events,
//! and the thread's loop calls [`Poller::turn`] to process them all at once. Requests and responses
//! are handled by the same code in `http` and `resolve` as for all other probes; only what drives
//! it differs: this module instead of the futures of [`Network`]. Kept connections stay registered
//! with the poller.
//!
//! The poller is itself a descriptor that the runtime waits for ([`Poller::ready`]), so nothing here
//! blocks, and a thread without plain probes pays nothing.

mod acknowledge;
mod detour;
mod flight;
mod plan;
pub(super) mod pool;
mod renumber;
mod reserved;
mod spare;

use std::{
    fmt,
    io::{self, ErrorKind},
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use mio::{Events, Poll, Token, net::TcpStream};
use tokio::{io::unix::AsyncFd, time::Instant};

use rollcall_model::{
    Observation, Phase,
    clock::{self, Timestamp},
};

pub(super) use self::spare::{Heir, MOST_SPARES};
pub use self::{detour::Detour, spare::ReuseSockets};
use self::{
    flight::{Flight, Progress, Readiness, Stage, Wire},
    plan::ConnectPlan,
    spare::{Own, Spares},
};
use super::{
    Kind, Network, Target,
    fault::Fault,
    grpc, http, network,
    permits::Permit,
    poller::pool::{Pool, Pooled},
    resolve::{self, Acknowledge, Options},
    trace::Trace,
};

#[cfg(test)]
mod tests;

/// Maximum number of socket events processed at a time.
const BATCH: usize = 1024;

/// How often to look for more events before others have their turn on this thread.
const LOOKS: usize = 16;

/// Number of buffers kept for later probes, and the largest capacity of a buffer worth keeping.
const MAX_POOL: usize = 256;
const MAX_KEPT_BUFFER: usize = 4096;

/// A token holds a row in its lower half and a generation in its upper half. A socket that was
/// closed here may live on briefly in a process that is being started; the generation keeps its
/// events from being taken for those of the next probe in the same row.
const HALF: u32 = usize::BITS / 2;
const ROW: usize = (1 << HALF) - 1;

/// Marks a row as that of a kept connection rather than a probe.
const KEPT: usize = 1 << (HALF - 1);

/// Identifies a probe to its caller, who gets it back with the result.
pub trait Ticket {
    /// The target to probe. Must be the same on every call.
    fn target(&self) -> &Target;

    /// The usual time between two probes of the target. A socket is not reserved for a long one.
    fn interval(&self) -> Duration {
        Duration::MAX
    }
}

/// The plain probes in flight on one thread.
pub struct Poller<T> {
    network: Network,
    poll: AsyncFd<Poll>,
    events: Events,
    flights: Vec<Option<Flight<T>>>,
    free: Vec<usize>,
    spares: Spares,
    lines: Pool,
    generation: usize,
    /// No deadline is earlier than this; `None` if there are no deadlines.
    earliest: Option<Instant>,
    pool: Vec<Vec<u8>>,
    landed: Vec<(T, Option<Observation>)>,
    detours: Vec<Detour<T>>,
}

impl<T: Ticket> Poller<T> {
    /// A runner without any probes. Must be created on the thread, within its runtime.
    pub(super) fn new(network: Network) -> io::Result<Self> {
        #[expect(
            deprecated,
            reason = "it trusts that the descriptor stays the same and open, as a poller's does; \
                      what takes its place asks for unsafe code"
        )]
        let poll = AsyncFd::new(Poll::new()?)?;
        Ok(Self {
            spares: Spares::new(network.heir, network.spares.clone()),
            network,
            poll,
            events: Events::with_capacity(BATCH),
            flights: Vec::new(),
            free: Vec::new(),
            lines: Pool::default(),
            generation: 0,
            earliest: None,
            pool: Vec::new(),
            landed: Vec::new(),
            detours: Vec::new(),
        })
    }

    /// The number of probes in flight, including those that have ended but were not collected yet.
    pub fn len(&self) -> usize {
        self.under_way() + self.landed.len() + self.detours.len()
    }

    fn under_way(&self) -> usize {
        self.flights.len() - self.free.len() - self.spares.len()
    }

    /// Whether no probe is in flight.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Starts a probe of the ticket's target; returns the ticket if the probe is not a plain one.
    pub fn start(&mut self, ticket: T, timeout: Duration) -> Result<(), T> {
        let Some(plan) = ticket.target().connect_plan() else { return Err(ticket) };
        let started = clock::now();
        let mut trace = self.network.trace(ticket.target(), timeout);
        if let Some(buffer) = self.pool.pop() {
            trace.buffer = buffer;
        }
        let spare = if plan.is_usual(&trace) { self.spares.take(plan.address) } else { None };
        let (index, own) = match spare {
            Some((index, own)) => (index, Some(own)),
            None => (self.room(), None),
        };
        match contained(|| self.admit((index, own), ticket.target(), plan, &mut trace)) {
            Some(Ok((wire, call))) => {
                let deadline = trace.deadline();
                self.earliest = Some(self.earliest.map_or(deadline, |then| then.min(deadline)));
                let flight = Flight::new((ticket, started), (trace, call), plan.address, wire);
                self.flights[index] = Some(flight);
                self.depart(index);
            }
            failed => {
                self.free.push(index);
                let result = failed.map(|failed| failed.map(drop));
                let found = observed(&ticket, &mut trace, started, result);
                self.landed.push((ticket, found));
            }
        }
        Ok(())
    }

    /// Closes sockets that wait to be used again, until no more than `most` are left.
    pub fn limit_spares(&mut self, most: usize) {
        for _ in most..self.spares.len() {
            self.free.extend(self.spares.close_one());
        }
    }

    /// Closes sockets that wait for targets that are no longer probed. Call it every few seconds or
    /// more often.
    pub fn sweep_spares(&mut self) {
        self.free.extend(self.spares.close_abandoned());
    }

    /// A free row.
    fn room(&mut self) -> usize {
        self.free.pop().unwrap_or_else(|| {
            self.flights.push(None);
            self.flights.len() - 1
        })
    }

    /// Writes the request and finds a connection for it: the kept one if it is usable, else a new
    /// one.
    fn admit(
        &mut self,
        (index, own): (usize, Option<Own>),
        target: &Target,
        plan: ConnectPlan,
        trace: &mut Trace,
    ) -> Result<(Wire, Option<Box<grpc::OneShot>>), Fault> {
        if let Some(probe) = target.over_http() {
            http::begin(probe, target.endpoint(), trace)?;
        }
        if let Kind::Grpc(probe) = &target.probe.0 {
            let call = grpc::OneShot::begin(probe, target.endpoint(), trace);
            return Ok((self.dial((index, own), plan, trace)?, Some(Box::new(call))));
        }
        if let Some(kept) = target.kept()
            && let Some((http::Idle::Plain(line), permit)) = kept.take()
            && line.is_fit()
            && self.lines.lend(&line, index)
        {
            trace.peer = Some(line.peer);
            trace.enter_directly(Phase::Exchange);
            return Ok((Wire::Kept(line, Some(permit)), None));
        }
        Ok((self.dial((index, own), plan, trace)?, None))
    }

    /// Starts opening a new connection, over an unconnected socket if there is one.
    fn dial(
        &mut self,
        (index, own): (usize, Option<Own>),
        plan: ConnectPlan,
        trace: &mut Trace,
    ) -> Result<Wire, Fault> {
        trace.enter_directly(Phase::Connect);
        if let Some(own) = own {
            resolve::send_over(&own.socket, plan.address, trace)?;
            return Ok(Wire::Own(own));
        }
        let options = Options { close: plan.close, acknowledge: Acknowledge::Late };
        let socket = resolve::send_for(plan.address, options, trace)?;
        if !plan.is_kept {
            let (socket, token) = (TcpStream::from_std(socket.into()), self.token(index));
            let reuses = plan.is_usual(trace).then_some(0);
            return Ok(Wire::Own(Own { socket, token, is_known: false, reuses }));
        }
        // Otherwise the kernel delays later writes until the first is acknowledged.
        socket.set_tcp_nodelay(true).map_err(|error| Fault::local(&error))?;
        let socket = TcpStream::from_std(socket.into());
        let row = self.lines.room();
        let name = (row, self.token(KEPT | row));
        let fit_until = Instant::now() + resolve::MAX_AGE;
        let line = self.lines.open(name, (socket, plan.address), fit_until, index);
        Ok(Wire::Kept(Box::new(line), None))
    }

    /// A token for the poller that was not used recently.
    fn token(&mut self, row: usize) -> Token {
        self.generation = (self.generation + 1) & ROW;
        Token(self.generation << HALF | row)
    }

    /// Advances a probe that has a connection, or is waiting for one, as far as possible, and has
    /// the poller report when it can continue.
    fn depart(&mut self, index: usize) {
        self.step(index, None);
        if let Some(flight) = &mut self.flights[index]
            && let Err(error) = flight.register(self.poll.get_ref().registry())
        {
            self.land(index, Some(Err(Fault::local(&error))));
        }
    }

    /// Waits until there may be events for any of the probes. Cancel safe.
    pub async fn ready(&self) {
        match self.poll.readable().await {
            // Any later event makes it ready again.
            Ok(mut guard) => guard.clear_ready(),
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        }
    }

    /// When to call [`Poller::turn`] at the latest; `None` if no probe is in flight.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.landed.is_empty() { self.earliest } else { Some(Instant::now()) }
    }

    /// Whether to call [`Poller::turn`] now, even without events and before starting other probes: a
    /// deadline has passed, or there are kept connections, some of which may have ended.
    pub fn wants_a_turn(&self) -> bool {
        let is_due = |deadline| deadline <= Instant::now();
        self.lines.len() > 0 || self.next_deadline().is_some_and(is_due)
    }

    /// Processes all events without waiting, and adds the probes that have ended to `ended`. The
    /// observation is `None` if the probe panicked.
    pub fn turn(&mut self, ended: &mut Vec<(T, Option<Observation>)>) {
        let mut events = std::mem::replace(&mut self.events, Events::with_capacity(0));
        for look in 1.. {
            match self.poll.get_mut().poll(&mut events, Some(Duration::ZERO)) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(_) => break,
            }
            let (mut taken, landed) = (0, self.landed.len());
            for event in &events {
                let readiness = Readiness {
                    may_have_failed: event.is_error() || event.is_write_closed(),
                    has_input: event.is_readable() || event.is_read_closed(),
                    has_ended: event.is_read_closed(),
                };
                self.hear(event.token(), readiness);
                taken += 1;
            }
            // More may have come meanwhile. A socket that was reset to be used again is an event, too.
            let is_quiet = self.landed.len() == landed || look >= LOOKS;
            if taken < BATCH && is_quiet {
                break;
            }
        }
        self.events = events;
        if self.earliest.is_some_and(|earliest| earliest <= Instant::now()) {
            self.expire();
        }
        if ended.is_empty() {
            // Results are large, so they are handed over without a copy.
            std::mem::swap(ended, &mut self.landed);
            self.landed.reserve(ended.len());
        } else {
            ended.append(&mut self.landed);
        }
    }

    /// Takes the probes that [`Poller::turn`] has found to be redirected. The caller has to finish
    /// them.
    pub fn detours(&mut self) -> std::vec::Drain<'_, Detour<T>> {
        self.detours.drain(..)
    }

    /// Handles an event of a socket, if a probe still uses it.
    fn hear(&mut self, token: Token, readiness: Readiness) {
        let row = token.0 & ROW;
        let index = if row & KEPT == 0 { Some(row) } else { self.lines.user(row & !KEPT, token) };
        let Some(index) = index else {
            // The connection is idle. That it is writable does not matter.
            if readiness.has_input || readiness.may_have_failed {
                self.lines.ended(row & !KEPT, token);
            }
            return;
        };
        let flight = self.flights.get(index).and_then(Option::as_ref);
        if flight.is_some_and(|flight| flight.wire.token() == token) {
            self.step(index, Some(readiness));
        }
    }

    /// Advances a probe as far as possible.
    fn step(&mut self, index: usize, readiness: Option<Readiness>) {
        let Some(flight) = &mut self.flights[index] else { return };
        match contained(|| flight.advance(readiness)) {
            Some(Ok(Progress::Waits)) => {}
            Some(Ok(Progress::Dismissed)) => self.try_again(index),
            Some(Err(_)) if flight.may_try_again() => self.try_again(index),
            ended => {
                if matches!(ended, Some(Err(_))) && flight.trace.falls_back() {
                    flight.stage = Stage::Redirected(None);
                }
                self.land(index, ended.map(|ended| ended.map(drop)));
            }
        }
    }

    /// Continues a probe on a new connection after its kept connection failed: that failure does
    /// not count against the target.
    fn try_again(&mut self, index: usize) {
        let Some(mut flight) = self.flights[index].take() else { return };
        let result = contained(|| self.dial_again(index, &mut flight));
        self.flights[index] = Some(flight);
        if let Some(Ok(())) = result {
            self.depart(index);
        } else {
            self.land(index, result);
        }
    }

    fn dial_again(&mut self, index: usize, flight: &mut Flight<T>) -> Result<(), Fault> {
        let target = flight.ticket.target();
        let (Some(probe), Some(plan)) = (target.over_http(), target.connect_plan()) else {
            return Err(Fault::ours("a plain probe lost its target"));
        };
        flight.trace.begin_again();
        http::write(probe, target.endpoint(), &mut flight.trace);
        let wire = self.dial((index, None), plan, &mut flight.trace)?;
        flight.change_to(wire);
        Ok(())
    }

    /// Ends the probes whose deadline has passed, and finds the next deadline.
    fn expire(&mut self) {
        let now = Instant::now();
        let mut earliest: Option<Instant> = None;
        for index in 0..self.flights.len() {
            let Some(flight) = &self.flights[index] else { continue };
            let deadline = flight.trace.deadline();
            if deadline <= now {
                let fault = contained(|| flight.ticket.target().expired(&flight.trace));
                self.land(index, fault.map(Err));
            } else {
                earliest = Some(earliest.map_or(deadline, |then| then.min(deadline)));
            }
        }
        self.earliest = earliest;
    }

    fn land(&mut self, index: usize, result: Option<Result<(), Fault>>) {
        let Some(mut flight) = self.flights[index].take() else { return };
        let was_connected = !matches!(flight.stage, Stage::Connecting);
        let result = result.filter(|_| !matches!(flight.stage, Stage::Redirected(_)));
        let found = observed(&flight.ticket, &mut flight.trace, flight.started, result);
        let is_taken = match flight.wire {
            Wire::Kept(line, permit) => {
                contained(|| {
                    self.put_away(flight.ticket.target(), (line, permit), flight.is_reusable);
                });
                false
            }
            Wire::Own(own) => {
                let spare = (index, Own { is_known: flight.is_known, ..own });
                was_connected && self.spares.put(spare, flight.address, flight.ticket.interval())
            }
        };
        if !is_taken {
            self.free.push(index);
        }
        if let Stage::Redirected(redirect) = flight.stage {
            let Flight { ticket, started, trace, .. } = flight;
            return self.detours.push(Detour { ticket, started, trace, redirect });
        }
        let mut buffer = std::mem::take(&mut flight.trace.buffer);
        if self.pool.len() < MAX_POOL && buffer.capacity() <= MAX_KEPT_BUFFER {
            buffer.clear();
            self.pool.push(buffer);
        }
        self.landed.push((flight.ticket, found));
    }

    /// Keeps the connection of a probe that has ended, if it is reusable and there is a free slot.
    fn put_away(
        &mut self,
        target: &Target,
        (line, permit): (Box<Pooled>, Option<Permit>),
        is_reusable: bool,
    ) {
        let Some(kept) = target.kept() else { return };
        let permit = permit.or_else(|| self.network.permits.take());
        match permit.filter(|_| is_reusable) {
            Some(permit) => {
                self.lines.rest(&line);
                kept.put(http::Idle::Plain(line), permit);
            }
            None => kept.let_go(),
        }
    }
}

/// The observation of a probe; `None` if the probe panicked, or this does.
fn observed(
    ticket: &impl Ticket,
    trace: &mut Trace,
    started: Timestamp,
    result: Option<Result<(), Fault>>,
) -> Option<Observation> {
    let result = result?;
    contained(|| network::observe(ticket.target(), trace, started, result))
}

/// Runs the work of one probe, so that a panic does not affect the others.
#[inline]
fn contained<R>(work: impl FnOnce() -> R) -> Option<R> {
    catch_unwind(AssertUnwindSafe(work)).ok()
}

impl<T> fmt::Debug for Poller<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Plain").finish_non_exhaustive()
    }
}
