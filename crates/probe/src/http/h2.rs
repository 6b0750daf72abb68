//! One request and its response over HTTP/2.
//!
//! The connection is driven by whoever waits for a response, and between two probes by whoever
//! waits for its end (`kept`), if anybody does: a target cannot keep us busy while we request
//! nothing. What it can make us keep is limited by the library's flow control (64 KiB) and by the
//! maximum sizes of a head (64 KiB, 1,000 headers) and of the header table (4 KiB); what it can make
//! us read is limited by a [`Guarded`] stream. Trailers are not read, because nothing depends on
//! them.

use std::{
    future::poll_fn,
    io::ErrorKind,
    pin::{Pin, pin},
    task::{Context, Poll},
};

use ::h2::{
    Reason as Code, RecvStream,
    client::{self, ResponseFuture, SendRequest},
};
use bytes::Bytes;
use futures_util::{FutureExt, future::Either, future::select};

use rollcall_model::{Answer, Phase, Reason};

use super::{
    exchange::{MAX_INTERIM, Received},
    guard::{Allowance, Guarded},
    head::{self, Body, Head, Terms},
    session::Stream,
    sniff::Sniffed,
    whole::{Sink, Summary},
};
use crate::{bodies::Length, fault::Fault, trace::Trace};

/// Maximum size of a head, in bytes: as much as a [`Guarded`] stream reads.
const MAX_HEAD: usize = 64 * 1024;

/// An HTTP/2 connection.
#[derive(Debug)]
pub(super) struct Session {
    sender: SendRequest<Bytes>,
    connection: client::Connection<Guarded<Sniffed<Stream>>, Bytes>,
    allowance: Allowance,
}

impl Session {
    /// Sends what opens a connection; the target's own settings arrive with the first response.
    pub(super) async fn open(stream: Stream, strict: bool) -> Result<Self, Fault> {
        let allowance = Allowance::new();
        let stream = Guarded::new(Sniffed::new(stream), allowance.clone());
        let most = head::max_size(strict).min(MAX_HEAD);
        let (sender, connection) = client::Builder::new()
            .enable_push(false)
            .max_header_list_size(u32::try_from(most).unwrap_or(u32::MAX))
            .handshake(stream)
            .await
            .map_err(|error| fault(&error))?;
        Ok(Self { sender, connection, allowance })
    }

    /// Whether another request can be made: nothing has arrived that ends the connection.
    pub(super) fn is_fit(&mut self) -> bool {
        self.allowance.renew();
        (&mut self.connection).now_or_never().is_none()
    }

    /// Ready once the idle connection has ended; registers the waker otherwise.
    pub(super) fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.connection).poll(context).map(drop)
    }

    /// Sends a request, and leaves the response's body in the trace's buffer.
    pub(super) async fn exchange(
        &mut self,
        request: http::Request<()>,
        body: Bytes,
        terms: Terms<'_>,
        trace: &mut Trace,
    ) -> Result<Received, Fault> {
        trace.enter(Phase::Exchange);
        trace.buffer.clear();
        self.allowance.renew();
        let sender = self.sender.clone();
        let talk = pin!(converse(sender, (request, body), &self.allowance, terms, trace));
        match select(talk, &mut self.connection).await {
            Either::Left((result, _)) => result,
            // The connection has ended. The response may have arrived before that; if not, only the
            // connection knows why.
            Either::Right((end, talk)) => match (talk.now_or_never(), end) {
                (Some(Ok(received)), _) => Ok(Received { is_reusable: false, ..received }),
                (_, Err(error)) => Err(fault(&error)),
                (Some(Err(fault)), Ok(())) => Err(fault),
                (None, Ok(())) => Err(closed()),
            },
        }
    }

    /// Sends a request, and passes the whole response to `sink`, except for the body of a redirect.
    pub(super) async fn download(
        &mut self,
        (request, body): (http::Request<()>, Bytes),
        terms: Terms<'_>,
        sink: &mut Sink<'_>,
        trace: &mut Trace,
    ) -> Result<Head, Fault> {
        let (sender, allowance) = (self.sender.clone(), &self.allowance);
        let talk = pin!(async {
            let (parts, mut body) = ask(sender, (request, body), trace).await?.into_parts();
            let head = head::of_http2(parts.status.as_u16(), &parts.headers, terms)?;
            trace.answer = Answer::Http(head.status);
            let has_body = terms.body == Body::Allowed;
            let empty = (has_body && body.is_end_stream()).then_some(0);
            let length = Summary::announced(&parts.headers).or(empty);
            sink.begin(Summary {
                status: head.status,
                version: "2.0",
                length,
                fields: parts.headers,
            });
            if has_body && head.redirect.is_none() {
                while let Some(part) = body.data().await {
                    let part = part.map_err(|error| fault(&error))?;
                    allowance.credit(part.len());
                    sink.take(&part)?;
                    drop(body.flow_control().release_capacity(part.len()));
                }
            }
            Ok::<_, Fault>(head)
        });
        match select(talk, &mut self.connection).await {
            Either::Left((result, _)) => result,
            Either::Right((end, talk)) => match (talk.now_or_never(), end) {
                (Some(Ok(head)), _) => Ok(head),
                (_, Err(error)) => Err(fault(&error)),
                (Some(Err(fault)), Ok(())) => Err(fault),
                (None, Ok(())) => Err(closed()),
            },
        }
    }

    /// Says goodbye as far as that is possible without waiting; the connection is closed anyway.
    pub(super) fn close(self) {
        let Self { sender, connection, .. } = self;
        drop(sender);
        drop(connection.now_or_never());
    }
}

/// Sends a request, and waits for the head of the final response.
async fn ask(
    sender: SendRequest<Bytes>,
    (request, body): (http::Request<()>, Bytes),
    trace: &mut Trace,
) -> Result<http::Response<RecvStream>, Fault> {
    let mut sender = sender.ready().await.map_err(|error| fault(&error))?;
    let is_whole = body.is_empty();
    let (mut response, mut stream) =
        sender.send_request(request, is_whole).map_err(|error| fault(&error))?;
    if !is_whole {
        stream.send_data(body, true).map_err(|error| fault(&error))?;
    }
    pass_interim(&mut response).await?;
    let response = response.await.map_err(|error| fault(&error))?;
    trace.answer_begins();
    trace.enter(Phase::Transfer);
    Ok(response)
}

async fn converse(
    sender: SendRequest<Bytes>,
    request: (http::Request<()>, Bytes),
    allowance: &Allowance,
    terms: Terms<'_>,
    trace: &mut Trace,
) -> Result<Received, Fault> {
    let (parts, mut body) = ask(sender, request, trace).await?.into_parts();
    let head = head::of_http2(parts.status.as_u16(), &parts.headers, terms)?;
    trace.answer = Answer::Http(head.status);
    if terms.body == Body::Forbidden {
        // A body that is sent all the same is ignored, as in HTTP/1.1.
        return Ok(Received { is_reusable: body.is_end_stream(), head, cut: false });
    }
    let whole = Length { limit: terms.room(), announced: Summary::announced(&parts.headers) };
    let cut = read_body(&mut body, allowance, whole, trace).await?;
    Ok(Received { is_reusable: !cut, head, cut })
}

/// Waits until there are no more interim responses.
async fn pass_interim(response: &mut ResponseFuture) -> Result<(), Fault> {
    for _ in 0..=MAX_INTERIM {
        match poll_fn(|context| response.poll_informational(context)).await {
            None => return Ok(()),
            Some(Ok(_)) => {}
            Some(Err(error)) => return Err(fault(&error)),
        }
    }
    Err(Fault::new(Reason::Protocol, format!("more than {MAX_INTERIM} interim responses")))
}

/// Reads as much of the body as is needed; returns whether there is more.
async fn read_body(
    body: &mut RecvStream,
    allowance: &Allowance,
    whole: Length,
    trace: &mut Trace,
) -> Result<bool, Fault> {
    while let Some(part) = body.data().await {
        let part = part.map_err(|error| fault(&error))?;
        allowance.credit(part.len());
        let room = whole.limit - trace.buffer.len();
        let kept = &part[..part.len().min(room)];
        trace.make_room_for_body(trace.buffer.len() + kept.len(), whole)?;
        trace.buffer.extend_from_slice(kept);
        if part.len() > room || (part.len() == room && !body.is_end_stream()) {
            return Ok(true);
        }
        // This fails only if the stream has ended, which the next read reports.
        drop(body.flow_control().release_capacity(part.len()));
    }
    Ok(false)
}

/// The fault for an error of the library.
fn fault(error: &::h2::Error) -> Fault {
    if let Some(io) = error.get_io() {
        return if io.kind() == ErrorKind::InvalidData {
            Fault::new(Reason::TlsOther, io.to_string())
        } else if io.kind() == ErrorKind::Unsupported {
            Fault::new(Reason::Protocol, io.to_string())
        } else if io.kind() == ErrorKind::QuotaExceeded {
            Fault::new(Reason::Protocol, format!("the target sent {io}"))
        } else if io.kind() == ErrorKind::Other {
            // How the library reports that the connection ended within a frame.
            let detail = "the target closed the connection in the middle of its response";
            Fault::new(Reason::ConnectionReset, detail)
        } else if io.kind() == ErrorKind::BrokenPipe && io.raw_os_error().is_none() {
            // And that it ended between two frames.
            let detail = "the target closed the connection before its HTTP/2 response was complete";
            Fault::new(Reason::ConnectionReset, detail)
        } else {
            Fault::exchange(io)
        };
    }
    // A target may abort a response that it has begun, and does so gracefully when it is stopped.
    let is_cut = error.is_reset() || error.reason() == Some(Code::NO_ERROR);
    let is_cut = is_cut && error.is_remote();
    let reason = if is_cut { Reason::ConnectionReset } else { Reason::Protocol };
    Fault::new(reason, describe(error))
}

fn describe(error: &::h2::Error) -> String {
    let why = match (error.is_remote(), error.reason()) {
        (false, Some(Code::ENHANCE_YOUR_CALM)) => {
            return "the target floods the HTTP/2 connection".to_owned();
        }
        (false, _) => {
            return "the response is not valid HTTP/2, or its headers are too large".to_owned();
        }
        (true, Some(Code::HTTP_1_1_REQUIRED)) => {
            return "the target does not speak HTTP/2 for this request; set `version: 1.1`"
                .to_owned();
        }
        (true, Some(Code::NO_ERROR | Code::CANCEL) | None) => "",
        (true, Some(Code::REFUSED_STREAM)) => ": it does not take requests now",
        (true, Some(Code::INTERNAL_ERROR)) => ": it had an internal error",
        (true, Some(Code::ENHANCE_YOUR_CALM)) => ": it finds the load too high",
        (true, Some(Code::INADEQUATE_SECURITY)) => ": it finds the TLS settings too weak",
        (true, Some(_)) => ": it does not accept the request as valid HTTP/2",
    };
    let what = if error.is_reset() { "aborted the request" } else { "ended the connection" };
    format!("the target {what}{why}")
}

fn closed() -> Fault {
    Fault::new(Reason::ConnectionReset, "the target closed the connection without a response")
}
