//! The UDP probe: sends one datagram; success is any response, the expected response, or silence.
//!
//! UDP cannot tell silence from success: most servers ignore what they do not understand, firewalls
//! drop packets silently, and a host that is gone does not respond either. The only failure visible
//! without a response is a refusal (ICMP port unreachable), sent by a host that is up if nothing
//! listens on the port. So silence is a success, as in Consul, after listening for nearly the whole
//! timeout. If a response is expected or required, the first datagram decides, and silence is
//! `timeout_response`.
//!
//! Only the first address of a name is probed: silence is no reason to try the next.

#[cfg(test)]
mod tests;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use ::url::Url;
use socket2::Type;
use tokio::{
    io::Interest,
    net::UdpSocket,
    time::{Instant, timeout_at},
};

use rollcall_model::{Phase, Reason};

use super::{
    PrepareError,
    bytes::Bytes,
    endpoint::Endpoint,
    fault::{Fault, printable},
    pattern::{Expectation, Pattern},
    resolve,
    trace::Trace,
    url::{self, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Datagrams,
    phases: &[(Phase::Resolve, "resolve"), (Phase::Exchange, "exchange")],
    label: "UDP",
    success: |url| format!("UDP connect {url}: Success"),
};

/// Maximum number of bytes that a datagram carries over IPv4.
const MAX_DATAGRAM: usize = 65_507;

/// Buffer size for a response whose contents do not matter.
const SAMPLE: usize = 64;

/// Maximum number of bytes of a response to show.
const SHOWN: usize = 80;

/// Silence becomes a success this long before the deadline, which leaves time to report the result
/// before the probe expires; or a twentieth of the time left, if that is less.
const MARGIN: Duration = Duration::from_millis(50);

/// A UDP check: sends one datagram. Unless a response is expected or required, silence is a
/// success, because UDP offers no way to tell: only a refusal (ICMP port unreachable) is a failure,
/// and each probe of a silent target takes nearly its whole timeout.
#[derive(Debug, Clone, PartialEq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Udp")]
pub struct Spec {
    /// What to send, with the escapes `\r` `\n` `\t` `\0` `\\` and `\x1f`, at most 65507 bytes.
    /// Default: an empty datagram.
    pub send: Option<Bytes>,
    /// Text that the response, a single datagram, must contain, with the same escapes as `send`.
    /// Default: nothing.
    pub expect: Option<Bytes>,
    /// Regular expression that must match somewhere in the response. Default: none.
    pub expect_matches: Option<Pattern>,
    /// Whether silence is a failure even if no particular response is expected. With `expect` or
    /// `expect_matches` it always is. Default: false.
    pub require_answer: bool,
}

/// A prepared UDP check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Spec,
}

impl Spec {
    /// The check described by `udp://host:port`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        url::require_no_path(url)?;
        Ok((Self::default(), url::endpoint(url)?))
    }

    pub(super) fn passes_in_silence(&self) -> bool {
        !self.require_answer && !self.looks_at_answer()
    }

    fn looks_at_answer(&self) -> bool {
        self.expect.is_some() || self.expect_matches.is_some()
    }

    fn expectation(&self) -> Expectation<'_> {
        Expectation { text: self.expect.as_ref(), pattern: self.expect_matches.as_ref() }
    }

    fn judge(&self, answer: &[u8]) -> Result<(), Fault> {
        if self.expectation().is_met(answer) {
            return Ok(());
        }
        let expected = printable(self.expectation().to_string().as_bytes(), SHOWN);
        let got = printable(answer.trim_ascii(), SHOWN);
        let detail = format!("the response is not as expected; expected {expected}; got \"{got}\"");
        Err(Fault::new(Reason::Body, detail))
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        if spec.send.as_ref().is_some_and(|bytes| bytes.as_slice().len() > MAX_DATAGRAM) {
            return Err(PrepareError::Conflict("`send` does not fit into one datagram"));
        }
        Ok(Self { spec: spec.clone() })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }
}

/// Sends the datagram, and waits for a response as long as necessary.
pub(super) async fn probe(
    Probe { spec }: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let address = resolve::first(endpoint, trace).await?;
    trace.peer = Some(address);
    trace.enter(Phase::Exchange);
    let socket = open(address, trace.source())?;
    let datagram = spec.send.as_ref().map_or(&[][..], Bytes::as_slice);
    socket.send(datagram).await.map_err(|error| Fault::exchange(&error))?;
    if spec.looks_at_answer() {
        receive(&socket, MAX_DATAGRAM, trace).await?;
        return spec.judge(&trace.buffer);
    }
    if spec.require_answer {
        return receive(&socket, SAMPLE, trace).await;
    }
    let until = silent_after(Instant::now(), trace.deadline());
    // A response that has not arrived by then is not needed.
    timeout_at(until, receive(&socket, SAMPLE, trace)).await.unwrap_or(Ok(()))
}

/// When silence becomes a success.
pub(super) fn silent_after(now: Instant, deadline: Instant) -> Instant {
    let left = deadline.saturating_duration_since(now);
    deadline.checked_sub(MARGIN.min(left / 20)).unwrap_or(deadline)
}

/// A socket that receives datagrams from this address only, and learns of its refusals.
pub(super) fn open(address: SocketAddr, source: Option<IpAddr>) -> Result<UdpSocket, Fault> {
    let socket = resolve::socket(address, Type::DGRAM).map_err(|error| Fault::local(&error))?;
    if let Some(source) = source {
        resolve::bind(&socket, source, address)?;
    }
    socket.connect(&address.into()).map_err(|error| Fault::at_once(&error))?;
    let socket = UdpSocket::from_std(socket.into()).map_err(|error| Fault::local(&error))?;
    // On loopback, the kernel may choose the target's own port as the source port if nothing is
    // listening there, and the probe would respond to itself.
    if socket.local_addr().map_err(|error| Fault::local(&error))? == address {
        return Err(Fault::connect(&io::ErrorKind::ConnectionRefused.into()));
    }
    Ok(socket)
}

/// Returns the pending error of a socket, if there is one.
fn refusal(socket: &UdpSocket) -> io::Result<()> {
    let pending = || Err(socket.take_error()?.unwrap_or(io::ErrorKind::WouldBlock.into()));
    match socket.try_io(Interest::ERROR, pending) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
        result => result,
    }
}

/// Receives one datagram, which may be empty. Memory is allocated only once it has arrived.
pub(super) async fn receive(
    socket: &UdpSocket,
    room: usize,
    trace: &mut Trace,
) -> Result<(), Fault> {
    loop {
        // A refusal alone does not make a socket readable.
        let ready = socket.ready(Interest::READABLE | Interest::ERROR).await;
        if ready.map_err(|error| Fault::exchange(&error))?.is_error() {
            refusal(socket).map_err(|error| Fault::exchange(&error))?;
        }
        trace.buffer.reserve(room);
        match socket.try_recv_buf(&mut trace.buffer) {
            Ok(_) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(Fault::exchange(&error)),
        }
    }
}
