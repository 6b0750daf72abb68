//! A WebSocket connection within the limits of a probe. The protocol is left to `tungstenite`.

use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, SinkExt as _, StreamExt as _};
use http::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue, USER_AGENT};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error, Message,
        client::IntoClientRequest as _,
        error::{CapacityError, ProtocolError},
        protocol::{CloseFrame, Role, WebSocketConfig, frame::coding::CloseCode},
    },
};
use tokio_util::either::Either;

use rollcall_model::{Answer, Phase, Reason};

use super::{WsUrl, handshake};
use crate::{
    fault::{Fault, printable},
    http::{Authority, Headers, lacks_scope, page, status_name},
    resolve::{self, Acknowledge, Close},
    tls,
    trace::{Clue, Trace},
    url::{HttpUrl, Scheme},
};

/// Maximum number of messages to read, including pings.
const MAX_MESSAGES: usize = 1000;

/// Maximum size of a message, and of all messages together, in bytes.
const MAX_RECEIVED: usize = 1 << 20;

/// How long to wait for the target's half of the closing handshake.
const CLOSING: Duration = Duration::from_millis(200);

/// Maximum number of bytes to show of the body of a refusal, or of the reason for closing.
const SHOWN: usize = 80;

/// The handshake to send.
#[derive(Clone, Copy)]
pub(crate) struct Request<'a> {
    pub(crate) url: &'a HttpUrl,
    /// The host to name, if not that of the URL.
    pub(crate) host: Option<&'a Authority>,
    pub(crate) headers: &'a Headers,
    pub(crate) authorization: Option<&'a str>,
    /// Used if the URL needs it.
    pub(crate) tls: Option<&'a tls::Client>,
}

/// An open connection. Its faults may quote the target.
pub(crate) struct Socket {
    stream: WebSocketStream<Either<TcpStream, Box<tls::Stream>>>,
    messages: usize,
    bytes: usize,
}

/// Connects and makes the handshake. Leaves the status of its response in the trace.
pub(crate) async fn open(request: Request<'_>, trace: &mut Trace) -> Result<Socket, Fault> {
    let rendered = request.render().ok_or_else(|| {
        Fault::new(Reason::Protocol, "the path or a header cannot be sent in a handshake")
    })?;
    let HttpUrl { scheme, endpoint, .. } = request.url;
    // A reset could overtake the last message.
    let options = resolve::Options { close: Close::Fin, acknowledge: Acknowledge::Late };
    let stream = resolve::connect(endpoint, options, trace).await?;
    stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
    let mut stream = match (scheme, request.tls) {
        (Scheme::Http, _) => Either::Left(stream),
        (Scheme::Https, Some(tls)) => {
            Either::Right(Box::new(Box::pin(tls.connect(&endpoint.host, stream, trace)).await?))
        }
        (Scheme::Https, None) => return Err(Fault::ours("TLS is not set up")),
    };
    trace.enter(Phase::Exchange);
    let config = WebSocketConfig::default()
        .read_buffer_size(4096)
        .max_message_size(Some(MAX_RECEIVED))
        .max_frame_size(Some(MAX_RECEIVED));
    match Box::pin(handshake::make(rendered, &mut stream)).await {
        Ok(rest) => {
            let stream =
                WebSocketStream::from_partially_read(stream, rest, Role::Client, Some(config));
            let stream = Box::pin(stream).await;
            trace.answer = Answer::Http(101);
            trace.enter(Phase::Transfer);
            Ok(Socket { stream, messages: 0, bytes: 0 })
        }
        Err(Error::Http(response)) => {
            let status = response.status().as_u16();
            trace.answer = Answer::Http(status);
            let headers = response.headers().iter();
            if lacks_scope(headers.map(|(name, value)| (name.as_str(), value.as_bytes()))) {
                trace.clue = Clue::LacksScope;
            }
            let is_plain = !response.headers().contains_key(http::header::TRANSFER_ENCODING);
            Err(refused(status, response.body().as_deref().filter(|_| is_plain)))
        }
        Err(error) => Err(fault(&error)),
    }
}

impl Request<'_> {
    fn render(&self) -> Option<http::Request<()>> {
        let mut request = WsUrl(self.url.clone()).to_string().into_client_request().ok()?;
        let fields = request.headers_mut();
        for (name, values) in self.headers {
            let name = HeaderName::from_bytes(name.as_str().as_bytes()).ok()?;
            for value in values.iter() {
                fields.append(&name, HeaderValue::from_bytes(value.as_str().as_bytes()).ok()?);
            }
        }
        let agent = HeaderValue::from_static(concat!("rollcall/", env!("CARGO_PKG_VERSION")));
        fields.entry(USER_AGENT).or_insert(agent);
        if let Some(host) = self.host {
            fields.insert(HOST, host.as_str().parse().ok()?);
        }
        if let Some(authorization) = self.authorization {
            fields.insert(AUTHORIZATION, authorization.parse().ok()?);
        }
        Some(request)
    }
}

impl Socket {
    /// Sends a text message.
    pub(crate) async fn send(&mut self, text: &str) -> Result<(), Fault> {
        self.stream.send(Message::text(text)).await.map_err(|error| fault(&error))
    }

    /// The next message, text or binary. Answers pings until then. Cancel safe.
    pub(crate) async fn receive(&mut self) -> Result<Bytes, Fault> {
        while self.messages < MAX_MESSAGES {
            let message = self.stream.next().await.ok_or_else(|| closed(None))?;
            let message = message.map_err(|error| fault(&error))?;
            self.messages += 1;
            self.bytes += message.len();
            if self.bytes > MAX_RECEIVED {
                return Err(too_much());
            }
            match message {
                Message::Text(text) => return Ok(text.into()),
                Message::Binary(bytes) => return Ok(bytes),
                Message::Close(frame) => return Err(closed(frame.as_ref())),
                Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => {}
            }
        }
        Err(Fault::new(Reason::Body, format!("gave up after {MAX_MESSAGES} messages")))
    }

    /// Makes the closing handshake, as far as that is possible well before the probe's deadline.
    pub(crate) async fn close(mut self, deadline: Instant) {
        let left = deadline.saturating_duration_since(Instant::now());
        let frame = CloseFrame { code: CloseCode::Normal, reason: "".into() };
        let closing = async {
            if self.stream.close(Some(frame)).await.is_ok() {
                while self.receive().await.is_ok() {}
            }
        };
        // Near the deadline, even the shortest timer would let the probe time out.
        if left < CLOSING / 10 {
            closing.now_or_never();
        } else {
            timeout(CLOSING.min(left / 2), closing).await.unwrap_or_default();
        }
    }
}

/// `body` is as much of it as has arrived with the head.
fn refused(status: u16, body: Option<&[u8]>) -> Fault {
    let body = body.map(<[u8]>::trim_ascii).filter(|body| !body.is_empty());
    let body = body.map(|body| page::quote(body, SHOWN));
    let detail = format!("{}; expected 101{}", status_name(status), body.unwrap_or_default());
    match status {
        429 => Fault::warning(Reason::Status, detail),
        _ => Fault::new(Reason::Status, detail),
    }
}

fn closed(frame: Option<&CloseFrame>) -> Fault {
    let why = frame.map_or_else(String::new, |CloseFrame { code, reason }| match reason.as_str() {
        "" => format!(" with code {code}"),
        reason => format!(" with code {code} ({})", printable(reason.as_bytes(), SHOWN)),
    });
    Fault::new(Reason::ConnectionReset, format!("the target closed the connection{why}"))
}

fn too_much() -> Fault {
    Fault::new(Reason::Body, "gave up after 1 MiB of messages")
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all others are violations of the protocol")]
fn fault(error: &Error) -> Fault {
    match error {
        Error::Io(error) => Fault::exchange(error),
        Error::ConnectionClosed
        | Error::AlreadyClosed
        | Error::Protocol(
            ProtocolError::HandshakeIncomplete | ProtocolError::ResetWithoutClosingHandshake,
        ) => closed(None),
        Error::Capacity(CapacityError::MessageTooLong { .. }) => too_much(),
        Error::AttackAttempt => {
            Fault::new(Reason::Protocol, "the response is too long, or comes in too many pieces")
        }
        Error::Protocol(ProtocolError::HttparseError(error)) => {
            Fault::new(Reason::Protocol, format!("the response is not HTTP/1.1: {error}"))
        }
        Error::Protocol(error) => Fault::new(Reason::Protocol, error.to_string()),
        _ => Fault::new(Reason::Protocol, error.to_string()),
    }
}
