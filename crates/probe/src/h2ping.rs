//! The HTTP/2 ping: succeeds if the target acknowledges a PING frame with the bytes that were sent,
//! over TLS unless the check uses plaintext.
//!
//! It needs less than a request: no stream is opened, so nothing behind the target's HTTP/2 layer
//! is involved. It is written directly on the socket, since so little is needed (RFC 9113, sections
//! 3.4, 4.1, 6.5 and 6.7): the preface, our SETTINGS and the PING are sent at once, then frames are
//! read until the acknowledgement arrives. Malformed frames, frames that cannot occur on a
//! connection without streams, and an endless series of frames are `protocol`; so is GOAWAY.

#[cfg(test)]
mod tests;

use ::url::Url;
use futures_util::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use rollcall_model::{Phase, Reason};

use super::{
    PrepareError,
    endpoint::Endpoint,
    fault::{Fault, NO_HTTP2, expect_http2},
    http2::{
        self, ACK, GOAWAY, HEAD_LEN, Head, Meaning, Opaque, PING, PREFACE, SETTINGS, protocol,
    },
    resolve::{self, Acknowledge, Close},
    tls,
    trace::Trace,
    url::{self, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Listener,
    phases: &[
        (Phase::Resolve, "resolve"),
        (Phase::Connect, "connect"),
        (Phase::Tls, "tls"),
        (Phase::Exchange, "ping"),
    ],
    label: "HTTP/2 ping",
    success: |_| "HTTP2 ping was successful".to_owned(),
};

/// Maximum number of frames and bytes to read while waiting for the acknowledgement. Servers send
/// two to five frames of less than 100 bytes.
const MAX_FRAMES: usize = 64;
const MAX_BYTES: usize = 64 * 1024;

/// An HTTP/2 check: the target must acknowledge a PING frame.
#[derive(Debug, Clone, PartialEq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "H2ping")]
pub struct Spec {
    /// How the target's certificate is checked. Default: it must be signed by one of the system's
    /// authorities, for the host that is probed.
    pub tls: Option<tls::Spec>,
    /// Use HTTP/2 without TLS (h2c, with prior knowledge). Default: false, TLS with `h2` negotiated
    /// (ALPN).
    pub plaintext: bool,
}

/// A prepared HTTP/2 check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Spec,
    tls: Option<tls::Client>,
}

impl Spec {
    /// The check described by `h2://host:port` or `h2c://host:port`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        url::require_no_path(url)?;
        let plaintext = url.scheme() == "h2c";
        Ok((Self { plaintext, ..Self::default() }, url::endpoint(url)?))
    }

    /// The TLS settings, for modification; `None` in plaintext.
    pub(crate) fn tls_mut(&mut self) -> Option<&mut tls::Spec> {
        (!self.plaintext).then(|| self.tls.get_or_insert_default())
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        let tls = match (&spec.tls, spec.plaintext) {
            (Some(_), true) => {
                return Err(PrepareError::Conflict("`plaintext` and `tls` cannot be combined"));
            }
            (None, true) => None,
            (Some(tls), false) => Some(tls::Client::prepare(tls, Some(b"h2"))?),
            (None, false) => Some(tls::Client::prepare(&tls::Spec::default(), Some(b"h2"))?),
        };
        Ok(Self { spec: spec.clone(), tls })
    }

    pub(super) fn tls(&self) -> Option<&tls::Client> {
        self.tls.as_ref()
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }
}

/// Connects and sends a ping.
pub(super) async fn probe(
    probe: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    // A reset could overtake the GOAWAY.
    let options = resolve::Options { close: Close::Fin, acknowledge: Acknowledge::Late };
    let stream = resolve::connect(endpoint, options, trace).await?;
    // Otherwise our replies wait until what we sent before is acknowledged.
    stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
    match &probe.tls {
        None => ping(stream, trace).await,
        Some(tls) => {
            let stream = tls.connect(&endpoint.host, stream, trace).await?;
            tls::agrees_on_h2(&stream)?;
            ping(stream, trace).await
        }
    }
}

async fn ping<S>(mut stream: S, trace: &mut Trace) -> Result<(), Fault>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    trace.enter(Phase::Exchange);
    let opaque = rand::random();
    exchange(&mut stream, opaque, trace).await?;
    let goodbye = async {
        stream.write_all(&frame(GOAWAY, 0, &[0; 8])).await?;
        stream.shutdown().await
    };
    // The result is known already: if the goodbye cannot be sent at once, it is not sent at all.
    goodbye.now_or_never();
    Ok(())
}

/// Sends the preface and the ping, and reads frames until the ping is acknowledged.
async fn exchange<S>(stream: &mut S, sent: Opaque, trace: &mut Trace) -> Result<(), Fault>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let opening = [PREFACE, &frame(SETTINGS, 0, &[]), &frame(PING, 0, &sent)].concat();
    say(stream, &opening).await?;
    let mut start = 0;
    for number in 0..MAX_FRAMES {
        let payload_start = start + HEAD_LEN;
        read_to(stream, start, payload_start, trace).await?;
        let head = trace.buffer[start..].first_chunk().expect("so much has been read");
        let head = Head::parse(*head)?;
        let end = payload_start + head.length;
        read_to(stream, start, end, trace).await?;
        let meaning = head.meaning(&trace.buffer[payload_start..end])?;
        // A server's preface is a SETTINGS frame (RFC 9113, section 3.4).
        if number == 0 && !matches!(meaning, Meaning::Settings(_)) {
            return Err(protocol(format!("{NO_HTTP2}: its first frame is not SETTINGS")));
        }
        match meaning {
            Meaning::Nothing | Meaning::Credit(_) => {}
            Meaning::Settings(_) => say(stream, &frame(SETTINGS, ACK, &[])).await?,
            Meaning::Ping(theirs) => say(stream, &frame(PING, ACK, &theirs)).await?,
            Meaning::Pong(answer) if answer == sent => return Ok(()),
            Meaning::Pong(_) => return Err(protocol("the target acknowledged a different ping")),
            Meaning::GoAway(goaway) => return Err(goaway.fault()),
            Meaning::OfStream => return Err(head.misplaced()),
        }
        start = end;
    }
    Err(protocol(format!("no response to the ping within {MAX_FRAMES} frames")))
}

async fn say<S: AsyncWrite + Unpin>(stream: &mut S, bytes: &[u8]) -> Result<(), Fault> {
    stream.write_all(bytes).await.map_err(|error| Fault::exchange(&error))?;
    stream.flush().await.map_err(|error| Fault::exchange(&error))
}

/// Reads until the buffer holds `end` bytes. The current frame begins at `start`.
async fn read_to<S>(
    stream: &mut S,
    start: usize,
    end: usize,
    trace: &mut Trace,
) -> Result<(), Fault>
where
    S: AsyncRead + Unpin,
{
    if end > MAX_BYTES {
        return Err(protocol(format!("no response to the ping within {MAX_BYTES} bytes")));
    }
    while trace.buffer.len() < end {
        if trace.fill(stream).await? == 0 {
            return Err(if trace.buffer.len() > start {
                protocol("the target closed the connection in the middle of a frame")
            } else {
                let detail = "the target closed the connection before responding to the ping";
                Fault::new(Reason::ConnectionReset, detail)
            });
        }
        expect_http2(&trace.buffer)?;
    }
    Ok(())
}

/// A frame on stream 0, for short payloads.
fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(HEAD_LEN + payload.len());
    http2::write(&mut frame, kind, flags, 0, payload);
    frame
}
