//! Requests a URL and reads the response to its end, for callers that judge it themselves.
//!
//! Connections, redirects and framing are those of every HTTP probe. The body is counted as it
//! arrives, and kept only if the caller asks for it. The body of a redirect is not read.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, header};
use tokio::io::AsyncWriteExt as _;
use tokio_util::either::Either;

use rollcall_model::{Answer, Phase, Reason, clock};

use super::{
    Authority, Probe, User,
    body::{After, Decoder, MAX_BODY, Progress},
    exchange::{MAX_INTERIM, Origin},
    head::{self, Body, Framing, Head, Scan, Terms},
    redirect::{Site, Walk, names_host},
    request::{Destination, Headers, Request},
    retry_after,
    session::{self, HttpConnection, Outgoing, Stream},
};
use crate::{
    Host, HttpUrl,
    bodies::{Length, Reservation},
    fault::Fault,
    resolve, tls,
    trace::{Clue, Trace},
    url::Scheme,
};

/// How much is read at once, in bytes. Less than [`MAX_BODY`], so that the decoder cuts off nothing.
const PIECE: usize = MAX_BODY / 2;

/// What to request. The method, proxy, version and TLS are those of the probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Download<'a> {
    pub(crate) url: &'a HttpUrl,
    /// The host to name in the request and in the handshake, if not that of the URL.
    pub(crate) host: Option<&'a Authority>,
    pub(crate) headers: &'a Headers,
    /// The credentials that the URL had. They are sent unless `headers` has others.
    pub(crate) user: Option<&'a User>,
    pub(crate) body: &'a str,
    pub(crate) most_redirects: u8,
    /// A longer body is a fault.
    pub(crate) most_bytes: u64,
    pub(crate) keeps_body: bool,
}

/// What has arrived of the last response.
#[derive(Debug, Default)]
pub(crate) struct Response {
    /// The number of redirects, including one that was not followed.
    pub(crate) redirects: u8,
    pub(crate) handshake: Option<tls::Handshake>,
    pub(crate) summary: Option<Summary>,
    /// The number of bytes of the body.
    pub(crate) read: u64,
    pub(crate) body: Vec<u8>,
    reservation: Reservation,
}

/// The head of a response.
#[derive(Debug)]
pub(crate) struct Summary {
    pub(crate) status: u16,
    /// `1.0`, `1.1` or `2.0`.
    pub(crate) version: &'static str,
    /// The length of the body, if it is announced.
    pub(crate) length: Option<u64>,
    pub(crate) fields: HeaderMap,
}

impl Summary {
    /// How long a busy server wants to be left alone.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        let wish = self.fields.get(header::RETRY_AFTER).filter(|_| head::is_busy(self.status))?;
        retry_after::wait(wish.to_str().ok()?, clock::now())
    }

    pub(super) fn announced(fields: &HeaderMap) -> Option<u64> {
        fields.get(header::CONTENT_LENGTH)?.to_str().ok()?.trim().parse().ok()
    }
}

/// Takes in a response as it arrives.
pub(super) struct Sink<'a> {
    download: Download<'a>,
    response: &'a mut Response,
    /// How many bytes of the body are kept, if it is.
    room: usize,
}

impl Sink<'_> {
    pub(super) fn begin(&mut self, summary: Summary) {
        self.response.summary = Some(summary);
    }

    pub(super) fn take(&mut self, part: &[u8]) -> Result<(), Fault> {
        let most = self.download.most_bytes;
        self.response.read += part.len() as u64;
        if self.response.read > most {
            self.response.read = most;
            return Err(Fault::new(Reason::Body, format!("the body is longer than {most} bytes")));
        }
        if self.download.keeps_body {
            let Response { summary, body, reservation, .. } = self.response;
            let kept = &part[..part.len().min(self.room - body.len())];
            let announced = summary.as_ref().and_then(|summary| summary.length);
            let whole = Length { limit: self.room, announced };
            reservation.enlarge(body, body.len() + kept.len(), whole)?;
            body.extend_from_slice(kept);
        }
        Ok(())
    }
}

/// Requests the URL and follows redirects. `response` shows how far that has come, even if the future
/// is dropped.
pub(crate) async fn download(
    probe: &Probe,
    download: Download<'_>,
    response: &mut Response,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let Download { host, headers, body, .. } = download;
    let first = Request { host, headers, body, ..probe.spec.request(None) };
    let mut walk = Walk::new(&probe.spec, download.url.clone(), first);
    let hosts = host.and_then(host_of).into_iter().chain([download.url.endpoint.host.clone()]);
    walk.stay_within(Site { hosts: hosts.collect(), user: download.user.cloned() });
    let mut redirects = 0;
    loop {
        *response =
            Response { redirects, reservation: trace.gate.bodies.reserve(), ..Response::default() };
        let fields = walk.fields();
        let room = usize::try_from(download.most_bytes).unwrap_or(usize::MAX);
        let sink = &mut Sink { download, response, room };
        let result = exchange(probe, walk.outgoing(&fields), sink, trace).await;
        let head = result.map_err(|fault| if redirects > 0 { walk.blame(fault) } else { fault })?;
        if head.lacks_scope {
            trace.clue = Clue::LacksScope;
        }
        let Some(redirect) = head.redirect else { return Ok(()) };
        redirects += 1;
        response.redirects = redirects;
        if redirects > download.most_redirects || walk.step(&redirect, head.status).is_err() {
            return Ok(());
        }
        trace.clue = Clue::Redirected;
        // Another port of the host may be open on another of its addresses.
        if names_host(&redirect.location) {
            trace.pinned = None;
        }
    }
}

/// Makes one request and follows no redirect. Keeps as much of the body as a check judges.
pub(super) async fn request_once(
    probe: &Probe,
    outgoing: Outgoing<'_>,
    download: Download<'_>,
    trace: &mut Trace,
) -> Result<(Head, Response), Fault> {
    let mut response = Response { reservation: trace.gate.bodies.reserve(), ..Response::default() };
    let room = probe.spec.max_body_size.bytes();
    let sink = &mut Sink { download, response: &mut response, room };
    let head = exchange(probe, outgoing, sink, trace).await?;
    Ok((head, response))
}

/// Makes one request, on a connection of its own.
async fn exchange(
    probe: &Probe,
    outgoing: Outgoing<'_>,
    sink: &mut Sink<'_>,
    trace: &mut Trace,
) -> Result<Head, Fault> {
    let Outgoing { request, route, .. } = outgoing;
    let stream = session::connect(probe, outgoing, trace).await?;
    let stream = match (route.scheme, &probe.tls) {
        (Scheme::Http, _) => Either::Left(stream),
        (Scheme::Https, None) => return Err(Fault::ours("TLS is not set up")),
        (Scheme::Https, Some(tls)) => {
            let host = &route.endpoint.host;
            // Boxed, so that requests without TLS do not carry its state.
            let stream = match route.origin {
                Origin::Own => {
                    let named = sink.download.host.and_then(host_of);
                    Box::pin(tls.connect(named.as_ref().unwrap_or(host), stream, trace)).await?
                }
                Origin::Foreign => Box::pin(tls.connect_as(host, stream, trace)).await?,
            };
            sink.response.handshake = Some(tls.describe(&stream));
            Either::Right(Box::new(stream))
        }
    };
    let terms = probe.spec.terms(route.body, After::Close);
    let place = Destination { scheme: route.scheme, endpoint: route.endpoint, ids: None };
    match Box::pin(session::speak(&probe.spec, stream, trace)).await? {
        HttpConnection::Http1(mut stream) => {
            outgoing.write(probe, place, &mut trace.buffer);
            over_http1(&mut stream, terms, sink, trace).await
        }
        HttpConnection::Http2(mut session) => {
            let fields = request.fields(place).map_err(|error| {
                Fault::ours(format!("the request cannot be sent over HTTP/2: {error}"))
            })?;
            let body = Bytes::copy_from_slice(request.body.as_bytes());
            let result = Box::pin(session.download((fields, body), terms, sink, trace)).await;
            session.close();
            result
        }
    }
}

fn host_of(authority: &Authority) -> Option<Host> {
    authority.as_str().parse::<http::uri::Authority>().ok()?.host().parse().ok()
}

/// Sends the request in the trace's buffer, and reads the response.
async fn over_http1(
    stream: &mut Stream,
    terms: Terms<'_>,
    sink: &mut Sink<'_>,
    trace: &mut Trace,
) -> Result<Head, Fault> {
    trace.enter(Phase::Exchange);
    stream.write_all(&trace.buffer).await.map_err(|error| Fault::exchange(&error))?;
    stream.flush().await.map_err(|error| Fault::exchange(&error))?;
    trace.buffer.clear();
    trace.buffer.reserve(1000);
    let (head, end) = read_head(stream, terms, trace).await?;
    trace.answer = Answer::Http(head.status);
    let (minor, fields) = head::fields(&trace.buffer[..end]);
    trace.buffer.drain(..end);
    let length = match terms.body {
        // A response to HEAD announces the length of the body that it leaves out.
        Body::Forbidden => Summary::announced(&fields),
        Body::Allowed => head.framing.announced(),
    };
    let version = if minor == 0 { "1.0" } else { "1.1" };
    sink.begin(Summary { status: head.status, version, length, fields });
    if head.redirect.is_none() && head.framing != Framing::Length(0) {
        read_body(stream, head.framing, sink, trace).await?;
    }
    Ok(head)
}

/// The final head, and where it ends in the trace's buffer.
async fn read_head(
    stream: &mut Stream,
    terms: Terms<'_>,
    trace: &mut Trace,
) -> Result<(Head, usize), Fault> {
    let (mut scan, mut interim) = (Scan::default(), 0);
    loop {
        if !trace.buffer.is_empty()
            && let Some(end) = scan.find_end(&trace.buffer, false)?
        {
            let head = head::parse(&trace.buffer[..end], terms)?;
            if head.status >= 200 {
                return Ok((head, end));
            }
            // After 101 the connection speaks another protocol, so no final response follows.
            if head.status == 101 || interim == MAX_INTERIM {
                let detail = format!("unexpected interim response {}", head.status);
                return Err(Fault::new(Reason::Protocol, detail));
            }
            trace.buffer.drain(..end);
            (scan, interim) = (Scan::default(), interim + 1);
        } else if fill(stream, trace).await? == 0 {
            return Err(closed("without a complete response"));
        } else if trace.phase() == Phase::Exchange {
            trace.enter(Phase::Transfer);
        }
    }
}

async fn read_body(
    stream: &mut Stream,
    framing: Framing,
    sink: &mut Sink<'_>,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let mut decoder = Decoder::new(framing, After::Close).strict(false);
    let mut piece = Vec::new();
    loop {
        for raw in trace.buffer.chunks(PIECE) {
            piece.clear();
            piece.extend_from_slice(raw);
            let progress = decoder.advance(&mut piece);
            let progress = progress.map_err(|problem| Fault::new(Reason::Protocol, problem))?;
            decoder.forget();
            sink.take(&piece)?;
            if progress == Progress::Whole {
                return Ok(());
            }
        }
        trace.buffer.clear();
        trace.buffer.reserve(PIECE);
        if fill(stream, trace).await? == 0 {
            let is_whole = decoder.ends_with_connection();
            return if is_whole { Ok(()) } else { Err(closed("within the body")) };
        }
    }
}

/// Reads on, after acknowledging what has arrived so far.
async fn fill(stream: &mut Stream, trace: &mut Trace) -> Result<usize, Fault> {
    if trace.has_answer_begun() {
        resolve::acknowledge_now(session::socket(stream));
    }
    trace.fill(stream).await
}

fn closed(place: &str) -> Fault {
    Fault::new(Reason::ConnectionReset, format!("the target closed the connection {place}"))
}
