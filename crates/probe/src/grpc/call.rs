//! A connection that carries one call at a time: as much of HTTP/2 as a unary call needs.
//!
//! The connection is driven by whoever waits for a response, and between two calls by whoever waits
//! for its end. The number of frames and bytes that are accepted from a target during a call, and
//! between two calls, is limited, so that any kind of flood ends.

use std::{
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, Waker},
};

use futures_util::FutureExt;
use tokio::{
    io::{AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::Instant,
};
use tokio_util::either::Either;

use rollcall_model::{Phase, Reason};

use super::{
    Probe,
    answer::{Answer, MAX_HEADERS, Reply},
    request::{Fields, Request},
};
use crate::{
    endpoint::Endpoint,
    fault::{Fault, NO_HTTP2, expect_http2},
    http::CredentialSource,
    http2::{
        self, ACK, HEAD_LEN, HEADER_TABLE_SIZE, Head, INITIAL_WINDOW_SIZE, Meaning, PING, SETTINGS,
        WINDOW_UPDATE, hpack::Decoder, protocol,
    },
    resolve::{self, Acknowledge, Close},
    tls,
    trace::Trace,
};

/// Maximum number of frames and bytes to read for one response. Servers send three to eight frames
/// of less than 300 bytes.
const MAX_FRAMES: usize = 128;
const MAX_BYTES: usize = 64 * 1024;

/// Initial size of the flow-control windows, in bytes.
const WINDOW: i64 = 65_535;

/// Initial size of the target's header table, in bytes.
const TABLE: u32 = 4096;

/// Part of the target's window that may be used up before it is given back, in bytes.
const GIVE_BACK: u32 = 16 * 1024;

/// The last stream of a connection; far below the highest possible number.
const LAST_STREAM: u32 = 1 << 30;

type Stream = Either<TcpStream, Box<tls::Stream>>;

/// An open connection.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    peer: Option<SocketAddr>,
    certificate: Option<Arc<tls::Chain>>,
    fit_until: Instant,
    state: State,
    /// What was read beyond the last response.
    rest: Vec<u8>,
    /// Number of frames received since the last response.
    idle_frames: usize,
}

/// The HTTP/2 state of a connection.
#[derive(Debug, Default)]
struct State {
    decoder: Decoder,
    /// Number of calls made so far.
    calls: u32,
    /// How many bytes of calls may be sent on the connection, and on each new stream, relative to
    /// the initial window.
    credit: i64,
    stream_credit: i64,
    /// Received bytes that were not yet given back to the target's window.
    taken: u32,
    has_settings: bool,
    /// The target wants a smaller header table than the initial one.
    forgets: bool,
    is_ending: bool,
    /// What to send at the next opportunity.
    owed: Vec<u8>,
}

impl Connection {
    /// Connects. `close` is how the connection will be closed.
    pub(super) async fn open(
        probe: &Probe,
        endpoint: &Endpoint,
        close: Close,
        trace: &mut Trace,
    ) -> Result<Self, Fault> {
        let options = resolve::Options { close, acknowledge: Acknowledge::Late };
        let stream = resolve::connect(endpoint, options, trace).await?;
        if close == Close::Fin {
            resolve::give_up_after(trace.timeout() / 2, &stream);
        }
        let stream: Stream = match &probe.tls {
            None => Either::Left(stream),
            Some(tls) => {
                // Otherwise the kernel delays the call until the handshake is acknowledged.
                stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
                let stream = tls.connect(&endpoint.host, stream, trace).await?;
                tls::agrees_on_h2(&stream)?;
                Either::Right(Box::new(stream))
            }
        };
        Ok(Self {
            stream,
            peer: trace.peer,
            certificate: trace.certificate(),
            fit_until: trace.fit_until(),
            state: State::default(),
            rest: Vec::new(),
            idle_frames: 0,
        })
    }

    /// Its TLS, if it has any.
    pub(super) fn tls(&self) -> Option<&tls::Stream> {
        match &self.stream {
            Either::Left(_) => None,
            Either::Right(tls) => Some(tls),
        }
    }

    /// Makes the call.
    pub(super) async fn call(
        &mut self,
        probe: &Probe,
        endpoint: &Endpoint,
        trace: &mut Trace,
    ) -> Result<Reply, Fault> {
        self.idle_frames = 0;
        trace.peer = self.peer;
        trace.enter(Phase::Exchange);
        trace.buffer.clear();
        let Self { stream, state, rest, .. } = self;
        let mut pending = Pending::of(state.begin(probe, endpoint, &mut trace.buffer));
        stream.write_all(&trace.buffer).await.map_err(|error| Fault::exchange(&error))?;
        stream.flush().await.map_err(|error| Fault::exchange(&error))?;
        trace.buffer.clear();
        trace.buffer.append(rest);
        loop {
            if let Some(reply) = pending.take_in(state, &mut trace.buffer)? {
                rest.extend_from_slice(&trace.buffer);
                return Ok(reply);
            }
            read(stream, state, trace).await?;
        }
    }

    /// Prepares a connection for being kept: sends what is owed, so that the target need not wait
    /// for it until the next call. Returns whether the connection can be kept.
    pub(super) fn settle(&mut self) -> bool {
        self.rest.shrink_to_fit();
        if self.state.is_ending || self.state.owed.is_empty() {
            return !self.state.is_ending;
        }
        let Self { stream, state, .. } = self;
        let owed = std::mem::take(&mut state.owed);
        let text = async {
            stream.write_all(&owed).await?;
            stream.flush().await
        };
        matches!(text.now_or_never(), Some(Ok(())))
    }

    /// Whether another call can be made on it: it is open, has room in its window, and is not too
    /// old.
    pub(super) fn is_fit(&mut self, probe: &Probe) -> bool {
        Instant::now() < self.fit_until
            && self.poll_end(&mut Context::from_waker(Waker::noop())).is_pending()
            && self.state.has_room(probe.request.size())
    }

    /// The certificate that was presented when the connection was opened.
    pub(super) fn certificate(&self) -> Option<Arc<tls::Chain>> {
        self.certificate.clone()
    }

    /// Drives the idle connection: acknowledges the target's pings and settings. Ready once it can no
    /// longer be used, which includes `GOAWAY`: a server that stops gracefully waits for its clients
    /// to close.
    pub(crate) fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let is_open = self.catch_up(context).is_ok();
        if is_open && self.reply(context).is_ok() && !self.state.is_ending {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    }

    /// Processes what the target has sent since the last call.
    fn catch_up(&mut self, context: &mut Context<'_>) -> Result<(), Fault> {
        let mut none = Answer::after(self.state.stream());
        loop {
            let (used, _) = self.state.take_all(&self.rest, &mut none, &mut self.idle_frames)?;
            self.rest.drain(..used);
            if self.rest.len() > MAX_BYTES {
                return Err(protocol("too much unsolicited data"));
            }
            match pin!(self.stream.read_buf(&mut self.rest)).poll(context) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(1..)) => {}
                Poll::Ready(Ok(0)) => return Err(closed(&[])),
                Poll::Ready(Err(error)) => return Err(Fault::exchange(&error)),
            }
        }
    }

    /// Sends as much of what is owed as the socket takes.
    fn reply(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let Self { stream, state: State { owed, .. }, .. } = self;
        while !owed.is_empty() {
            match Pin::new(&mut *stream).poll_write(context, owed)? {
                Poll::Pending => break,
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(sent) => drop(owed.drain(..sent)),
            }
        }
        match Pin::new(stream).poll_flush(context) {
            Poll::Ready(flushed) => flushed,
            Poll::Pending => Ok(()),
        }
    }
}

/// Reads more. If nothing is available at once, first sends the target what it is owed.
async fn read(stream: &mut Stream, state: &mut State, trace: &mut Trace) -> Result<(), Fault> {
    let at_once = if state.owed.is_empty() { None } else { trace.fill(stream).now_or_never() };
    let read = if let Some(read) = at_once {
        read?
    } else {
        if !state.owed.is_empty() {
            stream.write_all(&state.owed).await.map_err(|error| Fault::exchange(&error))?;
            stream.flush().await.map_err(|error| Fault::exchange(&error))?;
            state.owed.clear();
        }
        trace.fill(stream).await?
    };
    if read == 0 { Err(closed(&trace.buffer)) } else { Ok(()) }
}

/// A call that has no response yet.
#[derive(Debug)]
struct Pending {
    answer: Answer,
    frames: usize,
    bytes: usize,
}

impl Pending {
    const fn of(answer: Answer) -> Self {
        Self { answer, frames: 0, bytes: 0 }
    }

    /// Processes all complete frames; returns the response once it is complete.
    fn take_in(&mut self, state: &mut State, read: &mut Vec<u8>) -> Result<Option<Reply>, Fault> {
        let (used, reply) = state.take_all(read, &mut self.answer, &mut self.frames)?;
        read.drain(..used);
        self.bytes += used;
        if reply.is_none() && self.bytes + read.len() > MAX_BYTES {
            return Err(protocol(format!("no response to the call within {MAX_BYTES} bytes")));
        }
        Ok(reply)
    }
}

/// An unencrypted call on a fresh connection that is driven by the caller.
#[derive(Debug)]
pub(crate) struct OneShot {
    state: State,
    pending: Pending,
}

impl OneShot {
    /// Writes the call, with what opens a connection, into the trace's buffer.
    pub(crate) fn begin(probe: &Probe, endpoint: &Endpoint, trace: &mut Trace) -> Self {
        let mut state = State::default();
        trace.buffer.clear();
        let answer = state.begin(probe, endpoint, &mut trace.buffer);
        Self { state, pending: Pending::of(answer) }
    }

    /// Processes what has arrived in the trace's buffer. Returns `true` once the call has
    /// succeeded, and `false` if there is no response yet.
    pub(crate) fn take_in(&mut self, trace: &mut Trace) -> Result<bool, Fault> {
        match self.pending.take_in(&mut self.state, &mut trace.buffer)? {
            Some(reply) => super::judge(reply, trace).map(|()| true),
            None => Ok(false),
        }
    }

    /// What to send to the target if there is no response yet. The caller removes what it has sent.
    pub(crate) const fn owed(&mut self) -> &mut Vec<u8> {
        &mut self.state.owed
    }

    /// The fault if the target closes the connection now.
    pub(crate) fn closed(trace: &Trace) -> Fault {
        closed(&trace.buffer)
    }
}

fn closed(unread: &[u8]) -> Fault {
    let detail = if unread.is_empty() {
        "the target closed the connection without a response"
    } else {
        "the target closed the connection in the middle of a frame"
    };
    Fault::new(Reason::ConnectionReset, detail)
}

impl State {
    /// The stream of the last call.
    fn stream(&self) -> u32 {
        (2 * self.calls).saturating_sub(1)
    }

    /// Whether a call of this size can be made now.
    fn has_room(&self, size: usize) -> bool {
        let size = i64::try_from(size).unwrap_or(i64::MAX);
        let is_open = !self.is_ending && self.stream() < LAST_STREAM;
        is_open && size <= WINDOW + self.credit && size <= WINDOW + self.stream_credit
    }

    /// Writes the next call, after what is owed.
    fn begin(&mut self, probe: &Probe, endpoint: &Endpoint, out: &mut Vec<u8>) -> Answer {
        if self.calls == 0 {
            Request::open(MAX_HEADERS, out);
        }
        out.append(&mut self.owed);
        if self.taken >= GIVE_BACK {
            http2::write(out, WINDOW_UPDATE, 0, 0, &self.taken.to_be_bytes());
            self.taken = 0;
        }
        self.calls += 1;
        let (request, stream) = (&probe.request, self.stream());
        let credentials = probe.credentials.as_ref().map(CredentialSource::current);
        let authorization = credentials.as_ref().map(|credentials| credentials.header());
        let authority = &*probe.authority(endpoint);
        let is_given = || probe.spec.metadata.keys().any(|name| name.as_str() == "traceparent");
        let ids = crate::http::Ids::current().filter(|_| !is_given()).map(|ids| ids.header());
        let fields = Fields { authority, authorization, traceparent: ids.as_deref() };
        request.write(stream, fields, self.forgets, out);
        self.credit -= i64::try_from(request.size()).unwrap_or(i64::MAX);
        Answer::new(stream)
    }

    /// Processes all complete frames. Returns how many bytes they had, and the response once it is
    /// complete.
    fn take_all(
        &mut self,
        bytes: &[u8],
        answer: &mut Answer,
        frames: &mut usize,
    ) -> Result<(usize, Option<Reply>), Fault> {
        if !self.has_settings {
            expect_http2(bytes)?;
        }
        let mut used = 0;
        while let Some((head, payload)) = http2::first(&bytes[used..])? {
            used += HEAD_LEN + payload.len();
            *frames += 1;
            if *frames > MAX_FRAMES {
                return Err(protocol(format!(
                    "no response to the call within {MAX_FRAMES} frames"
                )));
            }
            if let Some(reply) = self.take(head, payload, answer)? {
                return Ok((used, Some(reply)));
            }
        }
        Ok((used, None))
    }

    fn take(
        &mut self,
        head: Head,
        payload: &[u8],
        answer: &mut Answer,
    ) -> Result<Option<Reply>, Fault> {
        let meaning = head.meaning(payload)?;
        if !self.has_settings && !matches!(meaning, Meaning::Settings(_)) {
            return Err(protocol(format!("{NO_HTTP2}: its first frame is not SETTINGS")));
        }
        if answer.is_amid_headers() && meaning != Meaning::OfStream {
            return Err(head.misplaced());
        }
        match meaning {
            Meaning::Nothing => {}
            Meaning::Settings(payload) => self.settle_on(payload)?,
            Meaning::Ping(theirs) => http2::write(&mut self.owed, PING, ACK, 0, &theirs),
            Meaning::Pong(_) => {
                return Err(protocol("an acknowledgement for a ping that was not sent"));
            }
            Meaning::Credit(more) => {
                self.credit += i64::from(more);
                if self.credit > i64::from(i32::MAX) - WINDOW {
                    return Err(protocol("a flow-control window that is too large"));
                }
            }
            Meaning::GoAway(goaway) => {
                // A graceful shutdown that still covers this call.
                let is_answered = goaway.code == 0 && goaway.last >= self.stream();
                if !is_answered {
                    return Err(goaway.fault());
                }
                self.is_ending = true;
            }
            Meaning::OfStream => {
                if head.kind == http2::DATA {
                    self.taken += u32::try_from(payload.len()).unwrap_or(u32::MAX);
                }
                return answer.take(head, payload, &mut self.decoder);
            }
        }
        Ok(None)
    }

    fn settle_on(&mut self, payload: &[u8]) -> Result<(), Fault> {
        self.has_settings = true;
        for (setting, value) in http2::settings(payload) {
            match setting {
                HEADER_TABLE_SIZE => self.forgets |= value < TABLE,
                INITIAL_WINDOW_SIZE if value > i32::MAX.unsigned_abs() => {
                    return Err(protocol("a flow-control window that is too large"));
                }
                INITIAL_WINDOW_SIZE => self.stream_credit = i64::from(value) - WINDOW,
                _ => {}
            }
        }
        http2::write(&mut self.owed, SETTINGS, ACK, 0, &[]);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
