//! One request and its response over HTTP/1.1: on a fresh connection, or on any stream.

use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
};

use rollcall_model::{Answer, Phase, Reason};

use super::{
    Probe,
    body::{After, Decoder, Progress},
    head::{self, Body, Head, Scan, Terms},
};
use crate::{
    bodies::Length,
    endpoint::Endpoint,
    fault::Fault,
    resolve::{self, Acknowledge},
    tls::Opening,
    trace::Trace,
    url::Scheme,
};

/// Maximum number of interim responses (1xx) before the final one.
pub(super) const MAX_INTERIM: u8 = 8;

/// Where a request goes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Route<'a> {
    pub(super) endpoint: &'a Endpoint,
    pub(super) scheme: Scheme,
    pub(super) origin: Origin,
    pub(super) body: Body,
}

/// Whether a request goes where the configuration sent it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// To the configured scheme, host and port; in Consul's form, to the configured host.
    Own,
    /// To the destination of a redirect.
    Foreign,
}

/// A response; its body is in the trace's buffer.
#[derive(Debug)]
pub(crate) struct Received {
    pub(super) head: Head,
    /// Whether the body is longer than what was read.
    pub(super) cut: bool,
    /// Whether the connection can carry another request.
    pub(super) is_reusable: bool,
}

impl Received {
    /// Whether the connection can carry another request.
    pub(crate) fn is_reusable(&self) -> bool {
        self.is_reusable
    }

    /// The same response, on a connection that cannot carry another request.
    pub(crate) fn last_of_its_connection(self) -> Self {
        Self { is_reusable: false, ..self }
    }

    /// Whether the target has only said that the connection was idle for too long, possibly before
    /// the request arrived (RFC 9110, 15.5.9).
    pub(crate) fn is_farewell(&self) -> bool {
        self.head.status == 408 && !self.is_reusable
    }
}

/// The longest request that is sent with the end of a TLS handshake, in bytes. A longer one may have to
/// wait for the target, which must not count as time of the handshake.
const WITH_HANDSHAKE: usize = 4096;

/// Sends the request in the trace's buffer, and leaves the response's body there.
pub(super) async fn ask(
    probe: &Probe,
    route: Route<'_>,
    trace: &mut Trace,
) -> Result<Received, Fault> {
    let options = resolve::Options { close: probe.spec.close, acknowledge: Acknowledge::Late };
    let mut stream = resolve::connect(route.endpoint, options, trace).await?;
    let terms = probe.spec.terms(route.body, After::Close);
    match (route.scheme, &probe.tls) {
        (Scheme::Http, _) => exchange(&mut stream, |tcp| Some(tcp), terms, trace).await,
        // Boxed, so that plain probes do not carry the state of a TLS session.
        (Scheme::Https, Some(tls)) => {
            Box::pin(async move {
                let host = &route.endpoint.host;
                let is_short = trace.buffer.len() <= WITH_HANDSHAKE;
                let request = if is_short { trace.buffer.split_off(0) } else { Vec::new() };
                let stream = Opening { stream, request };
                let mut stream = match route.origin {
                    Origin::Own => tls.connect(host, stream, trace).await?,
                    Origin::Foreign => tls.connect_as(host, stream, trace).await?,
                };
                exchange(&mut stream, |tls| Some(tls.get_ref().0), terms, trace).await
            })
            .await
        }
        (Scheme::Https, None) => Err(Fault::ours("TLS is not set up")),
    }
}

/// Like [`ask`], on an open stream. `socket` finds the socket under it, if there is one.
pub(super) async fn exchange<S>(
    stream: &mut S,
    socket: fn(&S) -> Option<&TcpStream>,
    terms: Terms<'_>,
    trace: &mut Trace,
) -> Result<Received, Fault>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    trace.enter(Phase::Exchange);
    stream.write_all(&trace.buffer).await.map_err(|error| Fault::exchange(&error))?;
    stream.flush().await.map_err(|error| Fault::exchange(&error))?;
    trace.buffer.clear();
    let mut reader = Reader::default();
    loop {
        if trace.fill(stream).await? == 0 {
            return reader.end(trace);
        }
        if let Some(received) = reader.advance(terms, trace)? {
            return Ok(received);
        }
        if let Some(socket) = socket(stream) {
            resolve::acknowledge_now(socket);
        }
    }
}

/// Assembles a response from what is read, piece by piece as it arrives. Does no I/O itself.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    part: Part,
    interim: u8,
}

#[derive(Debug)]
enum Part {
    /// Looking for the end of a head, interim or final.
    Head(Scan),
    /// After the final head.
    Body(Head, Decoder),
}

impl Default for Part {
    fn default() -> Self {
        Self::Head(Scan::default())
    }
}

impl Reader {
    /// Processes what has arrived in the trace's buffer. Returns the response once it is complete,
    /// or as complete as it needs to be; its body is in the buffer then.
    pub(super) fn advance(
        &mut self,
        terms: Terms<'_>,
        trace: &mut Trace,
    ) -> Result<Option<Received>, Fault> {
        if trace.phase() == Phase::Exchange {
            trace.enter(Phase::Transfer);
        }
        loop {
            match &mut self.part {
                Part::Head(scan) => {
                    let Some(end) = scan.find_end(&trace.buffer, terms.strict)? else {
                        return Ok(None);
                    };
                    let head = head::parse(&trace.buffer[..end], terms)?;
                    trace.buffer.drain(..end);
                    self.take(head, terms, trace)?;
                }
                Part::Body(head, decoder) => {
                    return match decoder.advance(&mut trace.buffer).map_err(protocol)? {
                        Progress::Whole => Ok(self.finish(false)),
                        Progress::Cut => Ok(self.finish(true)),
                        Progress::More => {
                            let announced = head.framing.announced();
                            let whole = Length { limit: terms.room(), announced };
                            trace.make_room_for_body(trace.buffer.len(), whole).map(|()| None)
                        }
                    };
                }
            }
        }
    }

    /// Skips an interim head, or continues after the final one.
    fn take(&mut self, head: Head, terms: Terms<'_>, trace: &mut Trace) -> Result<(), Fault> {
        self.part = match head.status {
            101 => return Err(protocol("unexpected 101 Switching Protocols")),
            0..200 if self.interim == MAX_INTERIM => {
                return Err(protocol(format!("more than {MAX_INTERIM} interim responses")));
            }
            0..200 => {
                self.interim += 1;
                Part::default()
            }
            200.. => {
                trace.answer = Answer::Http(head.status);
                let decoder = Decoder::new(head.framing, terms.after).strict(terms.strict);
                Part::Body(head, decoder.within(terms.room()))
            }
        };
        Ok(())
    }

    /// The result if the connection has ended.
    pub(crate) fn end(&mut self, trace: &Trace) -> Result<Received, Fault> {
        let read = match &self.part {
            Part::Body(_, decoder) if decoder.ends_with_connection() => None,
            Part::Body(_, decoder) => Some(format!("{} bytes into the body", decoder.decoded())),
            Part::Head(_) if trace.buffer.is_empty() => Some("without a response".to_owned()),
            Part::Head(_) => Some(format!("{} bytes into the headers", trace.buffer.len())),
        };
        match (read, self.finish(false)) {
            (None, Some(received)) => Ok(received),
            (place, _) => {
                let place = place.unwrap_or_default();
                let detail = format!("the target closed the connection {place}");
                Err(Fault::new(Reason::ConnectionReset, detail))
            }
        }
    }

    fn finish(&mut self, cut: bool) -> Option<Received> {
        let Part::Body(head, decoder) = std::mem::take(&mut self.part) else { return None };
        let is_reusable = !(cut || head.closes || decoder.has_surplus());
        Some(Received { head, cut, is_reusable })
    }
}

fn protocol(detail: impl Into<String>) -> Fault {
    Fault::new(Reason::Protocol, detail)
}
