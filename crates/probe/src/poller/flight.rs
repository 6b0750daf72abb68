//! One plain probe in flight: its stage, and how events of its socket advance it.

use std::{io, net::SocketAddr};

use mio::{Interest, Registry, Token, net::TcpStream};
use rustix::{
    buffer::spare_capacity,
    io::Errno,
    net::{RecvFlags, SendFlags, recv, send},
};
use socket2::SockRef;

use rollcall_model::{Phase, clock::Timestamp};

use super::{Ticket, spare::Own};
use crate::{
    Host, Kind, Target, fault::Fault, grpc, http, permits::Permit, poller::pool::Pooled, resolve,
    tls, trace::Trace,
};

/// One probe in flight.
pub(super) struct Flight<T> {
    pub(super) ticket: T,
    pub(super) started: Timestamp,
    pub(super) trace: Trace,
    pub(super) address: SocketAddr,
    pub(super) wire: Wire,
    pub(super) stage: Stage,
    /// The gRPC call, until its request has been sent.
    pub(super) call: Option<Box<grpc::OneShot>>,
    /// Whether the socket is registered with the poller.
    pub(super) is_known: bool,
    /// Whether the response left the connection fit for another request.
    pub(super) is_reusable: bool,
}

/// The connection of a probe.
#[derive(Debug)]
pub(super) enum Wire {
    /// Used for this probe only.
    Own(Own),
    /// To be kept if possible; has a slot if it was already kept.
    Kept(Box<Pooled>, Option<Permit>),
}

#[derive(Debug)]
pub(super) enum Stage {
    /// Waiting for the socket to become writable; the request is already in the trace's buffer.
    Connecting,
    /// Sending the request, of which this many bytes are sent.
    Asking(usize),
    /// Reading the response into the trace's buffer.
    Listening(Ear),
    /// A task has to follow the redirect in the response or, if there is none, to begin again with
    /// other TLS ciphers.
    Redirected(Option<Box<http::Received>>),
}

/// Parses a response.
#[derive(Debug)]
pub(super) enum Ear {
    /// With TLS, if any, which also finishes the handshake and sends the request.
    Http(http::Reader, Option<Box<tls::OneShot>>),
    Grpc(Box<grpc::OneShot>),
}

/// What the poller reports about a socket. It reports each event only once.
#[derive(Debug, Clone, Copy)]
pub(super) struct Readiness {
    /// There is an error, or the socket can no longer be written to.
    pub(super) may_have_failed: bool,
    /// There is something to read, possibly the end of the stream.
    pub(super) has_input: bool,
    /// The target has closed its side.
    pub(super) has_ended: bool,
}

/// How far a probe has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// It is waiting for events.
    Waits,
    /// It has succeeded, or was redirected.
    Done,
    /// The target closed the connection for reasons of its own, without looking at the request.
    Dismissed,
}

impl Wire {
    pub(super) fn token(&self) -> Token {
        match self {
            Self::Own(own) => own.token,
            Self::Kept(line, _) => line.token,
        }
    }

    pub(super) fn socket(&self) -> &TcpStream {
        match self {
            Self::Own(own) => &own.socket,
            Self::Kept(line, _) => &line.socket,
        }
    }
}

impl Target {
    pub(crate) fn over_http(&self) -> Option<&http::Probe> {
        if let Kind::Http(probe) = &self.probe.0 { Some(probe) } else { None }
    }
}

impl<T: Ticket> Flight<T> {
    /// A probe with its connection: a kept one, or one that is being opened.
    pub(super) fn new(
        (ticket, started): (T, Timestamp),
        (trace, call): (Trace, Option<Box<grpc::OneShot>>),
        address: SocketAddr,
        wire: Wire,
    ) -> Self {
        let (stage, is_known) = match &wire {
            Wire::Kept(_, Some(_)) => (Stage::Asking(0), true),
            Wire::Kept(_, None) => (Stage::Connecting, false),
            Wire::Own(own) => (Stage::Connecting, own.is_known),
        };
        let is_reusable = false;
        Self { ticket, started, trace, address, wire, stage, call, is_known, is_reusable }
    }

    /// Starts over on another connection, which is being opened; the request is in the trace's
    /// buffer.
    pub(super) fn change_to(&mut self, wire: Wire) {
        self.wire = wire;
        self.stage = Stage::Connecting;
        self.is_known = false;
        self.is_reusable = false;
    }

    /// Registers the socket with the poller, unless it already is registered.
    pub(super) fn register(&mut self, registry: &Registry) -> io::Result<()> {
        if self.is_known {
            return Ok(());
        }
        let token = self.wire.token();
        let socket = match &mut self.wire {
            Wire::Own(own) => &mut own.socket,
            Wire::Kept(line, _) => &mut line.socket,
        };
        registry.register(socket, token, Interest::READABLE | Interest::WRITABLE)?;
        self.is_known = true;
        Ok(())
    }

    /// Whether to try again on a new connection: a kept connection failed before the target began
    /// to respond, which says nothing about the target.
    pub(super) fn may_try_again(&self) -> bool {
        matches!(self.wire, Wire::Kept(_, Some(_))) && !self.trace.has_answer_begun()
    }

    /// Advances as far as possible. `readiness` is `None` on the first call.
    pub(super) fn advance(&mut self, readiness: Option<Readiness>) -> Result<Progress, Fault> {
        if let Stage::Connecting = self.stage {
            let is_made = match readiness {
                Some(readiness) => self.settle(readiness).map(|()| true),
                None => self.is_there_at_once(),
            };
            if !is_made.map_err(|error| Fault::connect(&error))? {
                return Ok(Progress::Waits);
            }
            self.stage = self.first_stage()?;
            if let Wire::Kept(line, _) = &self.wire {
                resolve::give_up_after(self.trace.timeout() / 2, &line.socket);
            }
            if matches!(self.stage, Stage::Listening(_))
                && !readiness.is_some_and(|readiness| readiness.has_input)
            {
                return Ok(Progress::Waits);
            }
        }
        if self.asks_nothing() {
            return Ok(Progress::Done);
        }
        let Self { ticket, trace, wire, stage, call, is_reusable, .. } = self;
        if trace.phase() == Phase::Connect {
            trace.enter(Phase::Exchange);
        }
        let socket = wire.socket();
        if let Stage::Asking(sent) = stage {
            if !tell(socket, &trace.buffer, sent).map_err(|error| Fault::exchange(&error))? {
                return Ok(Progress::Waits);
            }
            trace.buffer.clear();
            let http = || Ear::Http(http::Reader::default(), None);
            *stage = Stage::Listening(call.take().map_or_else(http, Ear::Grpc));
            // If the response is not there yet, an event will report it.
            if !readiness.is_some_and(|readiness| readiness.has_input) {
                return Ok(Progress::Waits);
            }
        }
        let (ear, probe) = match (&mut *stage, ticket.target().over_http()) {
            (Stage::Listening(Ear::Http(reader, tls)), Some(probe)) => {
                ((reader, tls.as_deref_mut()), probe)
            }
            (Stage::Listening(Ear::Grpc(call)), _) => return converse(socket, call, trace),
            _ => return Ok(Progress::Waits),
        };
        let received = match hear(socket, ear, probe, trace) {
            Ok(None) => return Ok(Progress::Waits),
            Ok(Some(received)) if probe.follows(&received) => {
                *stage = Stage::Redirected(Some(Box::new(received)));
                return Ok(Progress::Done);
            }
            Ok(Some(received)) => Ok(received),
            Err(fault) => Err(fault),
        };
        if let (Ok(answer), Wire::Kept(_, permit)) = (&received, &*wire) {
            if permit.is_some() && answer.is_farewell() {
                return Ok(Progress::Dismissed);
            }
            let has_failed =
                readiness.is_some_and(|readiness| readiness.has_ended || readiness.may_have_failed);
            *is_reusable = answer.is_reusable() && !has_failed;
        }
        http::conclude(probe, received, trace).map(|()| Progress::Done)
    }

    /// What follows once the connection is established: the request, or a handshake before it.
    fn first_stage(&mut self) -> Result<Stage, Fault> {
        let target = self.ticket.target();
        let Some(client) = target.over_http().and_then(http::Probe::tls) else {
            return Ok(Stage::Asking(0));
        };
        let host = Host::Ip(self.address.ip());
        let tls = tls::OneShot::begin(client, &host, self.wire.socket(), &mut self.trace)?;
        Ok(Stage::Listening(Ear::Http(http::Reader::default(), Some(Box::new(tls)))))
    }

    /// Whether the probe only establishes a connection.
    fn asks_nothing(&self) -> bool {
        matches!(self.ticket.target().probe.0, Kind::Tcp(_))
    }

    /// Checks whether the connection that there is an event for was established.
    fn settle(&self, readiness: Readiness) -> io::Result<()> {
        let socket = SockRef::from(self.wire.socket());
        if readiness.may_have_failed {
            resolve::settle(&socket, self.address)
        } else {
            resolve::settle_made(&socket, self.address)
        }
    }

    /// Whether a probe that only needs a connection already has it. On loopback, the connection is
    /// established when `connect` returns, so asking saves registering with the poller and an
    /// event. Requests are not sent this early: they would get in the way of a target that is
    /// accepting the connection.
    fn is_there_at_once(&self) -> io::Result<bool> {
        if !self.address.ip().is_loopback() || !self.asks_nothing() {
            return Ok(false);
        }
        let socket = SockRef::from(self.wire.socket());
        resolve::settle_made(&socket, self.address)?;
        resolve::is_made(&socket, self.address)
    }
}

/// Sends the rest of a request; returns whether all of it is sent.
#[inline]
fn tell(socket: &TcpStream, request: &[u8], sent: &mut usize) -> io::Result<bool> {
    while *sent < request.len() {
        match send(socket, &request[*sent..], SendFlags::NOSIGNAL) {
            Ok(more) => *sent += more,
            Err(Errno::AGAIN) => return Ok(false),
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}

/// Reads what has arrived of a response; returns the response once it is complete. Until then,
/// reads everything that is available, because an end of the stream that has already been reported
/// will not be reported again.
#[inline]
fn hear(
    socket: &TcpStream,
    (reader, mut tls): (&mut http::Reader, Option<&mut tls::OneShot>),
    probe: &http::Probe,
    trace: &mut Trace,
) -> Result<Option<http::Received>, Fault> {
    loop {
        let read = match &mut tls {
            Some(tls) => tls.receive(socket, trace)?.map(|read| (read, usize::MAX)),
            None => receive(socket, trace)?,
        };
        let (read, room) = match read {
            None => {
                if trace.has_answer_begun() {
                    resolve::acknowledge_now(socket);
                }
                return Ok(None);
            }
            Some((0, _)) => return reader.end(trace).map(Some),
            Some(read) => read,
        };
        if let Some(received) = probe.take_in(reader, trace)? {
            // Unread data has already been reported, and will not be again.
            let is_all = read < room || is_silent(socket);
            return Ok(Some(if is_all { received } else { received.last_of_its_connection() }));
        }
    }
}

/// Reads what has arrived of the response to a call, and sends what the target expects before it
/// responds.
fn converse(
    socket: &TcpStream,
    call: &mut grpc::OneShot,
    trace: &mut Trace,
) -> Result<Progress, Fault> {
    loop {
        match receive(socket, trace)? {
            None => break,
            Some((0, _)) => return Err(grpc::OneShot::closed(trace)),
            Some(_) if call.take_in(trace)? => return Ok(Progress::Done),
            Some(_) => {}
        }
    }
    let mut text = 0;
    let result = tell(socket, call.owed(), &mut text);
    call.owed().drain(..text);
    result.map(|_| Progress::Waits).map_err(|error| Fault::exchange(&error))
}

/// Reads once into the trace's buffer. Returns how much was read and how much room there was;
/// `None` if nothing has arrived.
#[inline]
fn receive(socket: &TcpStream, trace: &mut Trace) -> Result<Option<(usize, usize)>, Fault> {
    loop {
        trace.make_room();
        let room = trace.buffer.capacity() - trace.buffer.len();
        return match recv(socket, spare_capacity(&mut trace.buffer), RecvFlags::empty()) {
            Ok((_, read)) => {
                if read > 0 {
                    trace.answer_begins();
                }
                Ok(Some((read, room)))
            }
            Err(Errno::AGAIN) => Ok(None),
            Err(Errno::INTR) => continue,
            Err(error) => Err(Fault::exchange(&error.into())),
        };
    }
}

/// Whether there is nothing to read, not even the end of the stream.
fn is_silent(socket: &TcpStream) -> bool {
    matches!(recv(socket, &mut [0_u8], RecvFlags::PEEK), Err(Errno::AGAIN))
}
