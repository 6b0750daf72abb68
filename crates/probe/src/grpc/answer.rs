//! Parses the response to one call: headers, a message and trailers, in the frames of its stream.
//!
//! Nothing is read or awaited here: frames go in, and the response comes out once its stream has
//! ended. A violation of HTTP/2 is a fault of the connection; what is valid HTTP/2 but not gRPC is
//! [`Contents::Broken`].

use std::time::Duration;

use prost::Message as _;
use tonic::Code;
use tonic_health::pb::HealthCheckResponse;

use crate::{
    fault::Fault,
    http2::{
        CONTINUATION, DATA, END_HEADERS, END_STREAM, HEADERS, Head, RST_STREAM, WINDOW_UPDATE,
        hpack::Decoder, protocol,
    },
};

/// Maximum size of a message, in bytes; a health response has two.
pub(super) const MAX_MESSAGE: usize = 4096;

/// Maximum size of one set of headers, in bytes.
pub(super) const MAX_HEADERS: u32 = 16 * 1024;

/// Maximum number of interim responses (1xx) before the final one.
const MAX_INTERIM: u8 = 8;

/// Size of a message's prefix, in bytes: whether it is compressed, and its length.
const PREFIX: usize = 5;

/// The response to a call.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Reply {
    pub(super) contents: Contents,
    /// How long the response is valid, according to the server.
    pub(super) ttl: Option<Duration>,
}

/// The contents of a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Contents {
    /// The number of a serving status.
    Status(i32),
    /// A status other than OK, with its message.
    Refused(Code, String),
    /// Not valid gRPC; holds the problem.
    Broken(String),
}

/// A response that is being received.
#[derive(Debug, Default)]
pub(super) struct Answer {
    stream: u32,
    /// An incomplete set of compressed headers, and whether the stream ends with them.
    block: Option<(Vec<u8>, bool)>,
    interim: u8,
    head: Option<Fields>,
    /// The message, including its prefix.
    message: Vec<u8>,
}

impl Answer {
    /// The response to a call on this stream.
    pub(super) fn new(stream: u32) -> Self {
        Self { stream, ..Self::default() }
    }

    /// No response: what may still arrive between the call on this stream and the next.
    pub(super) fn after(stream: u32) -> Self {
        // Streams that we open never have even numbers.
        Self::new(stream + 1)
    }

    /// Whether the next frame must continue a set of headers.
    pub(super) fn is_amid_headers(&self) -> bool {
        self.block.is_some()
    }

    /// Processes a frame that belongs to a stream. Returns the response once nothing can change it.
    pub(super) fn take(
        &mut self,
        head: Head,
        payload: &[u8],
        decoder: &mut Decoder,
    ) -> Result<Option<Reply>, Fault> {
        if head.stream != self.stream || head.stream.is_multiple_of(2) {
            // A late frame of a call that is over.
            let is_late = head.stream < self.stream
                && !head.stream.is_multiple_of(2)
                && matches!((head.kind, payload.len()), (WINDOW_UPDATE | RST_STREAM, 4));
            return if is_late { Ok(None) } else { Err(head.misplaced()) };
        }
        match (head.kind, &mut self.block) {
            (HEADERS, None) => {
                let content = head.content(payload)?;
                let is_last = head.has(END_STREAM);
                if head.has(END_HEADERS) {
                    return self.headers(content, is_last, decoder);
                }
                self.block = Some((content.to_vec(), is_last));
                Ok(None)
            }
            (CONTINUATION, Some((block, is_last))) => {
                block.extend_from_slice(payload);
                if block.len() > MAX_HEADERS as usize {
                    return Err(protocol(format!("headers of more than {MAX_HEADERS} bytes")));
                }
                if !head.has(END_HEADERS) {
                    return Ok(None);
                }
                let (block, is_last) = (std::mem::take(block), *is_last);
                self.block = None;
                self.headers(&block, is_last, decoder)
            }
            (DATA, None) => self.data(head.content(payload)?, head.has(END_STREAM)),
            (RST_STREAM, None) => {
                let code: [u8; 4] = payload.try_into().map_err(|_| head.misplaced())?;
                let code = u32::from_be_bytes(code);
                Err(protocol(format!("the target reset the call with error code {code}")))
            }
            (WINDOW_UPDATE, None) if payload.len() == 4 => Ok(None),
            _ => Err(head.misplaced()),
        }
    }

    fn headers(
        &mut self,
        block: &[u8],
        is_last: bool,
        decoder: &mut Decoder,
    ) -> Result<Option<Reply>, Fault> {
        let mut fields = Fields::default();
        decoder
            .decode(block, MAX_HEADERS as usize, |name, value| fields.take(name, value))
            .map_err(|error| protocol(error.to_string()))?;
        if fields.is_malformed {
            return Err(protocol("headers that are invalid in HTTP/2"));
        }
        match (&mut self.head, fields.status) {
            (None, Some(100..200)) => {
                self.interim += 1;
                if is_last || self.interim > MAX_INTERIM {
                    return Err(protocol("too many interim responses"));
                }
                return Ok(None);
            }
            (None, Some(_)) => self.head = Some(fields),
            (Some(head), None) if is_last => head.complete(fields),
            (None, None) => return Err(protocol("a response without a status")),
            (Some(_), _) => return Err(protocol("headers in the middle of a response")),
        }
        Ok(if is_last { Some(self.end()) } else { self.early() })
    }

    fn data(&mut self, content: &[u8], is_last: bool) -> Result<Option<Reply>, Fault> {
        let Some(head) = &self.head else {
            return Err(protocol("a body before the response headers"));
        };
        // The error page of a proxy is irrelevant; its status is not.
        if head.status == Some(200) {
            self.message.extend_from_slice(content);
        }
        Ok(if is_last { Some(self.end()) } else { self.early() })
    }

    /// The response, if it is unusable whatever comes next.
    fn early(&self) -> Option<Reply> {
        let head = self.head.as_ref()?;
        let is_open = head.status == Some(200) && head.code.is_none_or(|code| code == Code::Ok);
        if !is_open {
            return None;
        }
        let problem = head.foreign().or_else(|| match self.message.first_chunk::<PREFIX>() {
            None => None,
            Some([0, length @ ..]) => match u32::from_be_bytes(*length) as usize {
                length @ 0..=MAX_MESSAGE if self.message.len() <= PREFIX + length => None,
                0..=MAX_MESSAGE => Some("more than one message".to_owned()),
                length => {
                    Some(format!("a message of {length} bytes; the maximum is {MAX_MESSAGE}"))
                }
            },
            Some(_) => Some("a compressed or invalid message".to_owned()),
        });
        problem.map(|problem| Reply { contents: Contents::Broken(problem), ttl: head.ttl() })
    }

    /// The response, once its stream has ended.
    fn end(&self) -> Reply {
        let Some(head) = &self.head else {
            return Reply { contents: Contents::Broken("no headers".to_owned()), ttl: None };
        };
        let contents = match (head.code, head.status) {
            (Some(Code::Ok), _) => match self.early() {
                Some(reply) => reply.contents,
                None => self.status(),
            },
            (Some(code), _) => Contents::Refused(code, head.message.clone()),
            (None, Some(200) | None) => {
                Contents::Broken("a response without grpc-status".to_owned())
            }
            (None, Some(status)) => {
                Contents::Refused(code_of(status), format!("no grpc-status; HTTP status {status}"))
            }
        };
        Reply { contents, ttl: head.ttl() }
    }

    /// Decodes the message.
    fn status(&self) -> Contents {
        let Some(([_, length @ ..], message)) = self.message.split_first_chunk::<PREFIX>() else {
            return Contents::Broken("a response without a message".to_owned());
        };
        if message.len() != u32::from_be_bytes(*length) as usize {
            return Contents::Broken("a truncated message".to_owned());
        }
        match HealthCheckResponse::decode(message) {
            Ok(HealthCheckResponse { status }) => Contents::Status(status),
            Err(error) => Contents::Broken(format!("a message that cannot be decoded: {error}")),
        }
    }
}

/// The headers and trailers that matter here.
#[derive(Debug, Default)]
struct Fields {
    status: Option<u16>,
    code: Option<Code>,
    message: String,
    /// Whether the content type is that of gRPC; `None` if there is none.
    is_grpc: Option<bool>,
    /// `ttl_seconds` and `ttl-seconds`; 0 if the value is not a number.
    ttl: [Option<u32>; 2],
    has_regular: bool,
    is_malformed: bool,
}

impl Fields {
    fn take(&mut self, name: &[u8], value: &[u8]) {
        let is_pseudo = name.first() == Some(&b':');
        self.is_malformed |= name.is_empty()
            || name.iter().any(|byte| !(b'!'..=b'~').contains(byte) || byte.is_ascii_uppercase())
            || value.iter().any(|byte| matches!(byte, 0 | b'\r' | b'\n'))
            || (is_pseudo && (self.has_regular || name != b":status" || self.status.is_some()));
        self.has_regular |= !is_pseudo;
        match name {
            b":status" => {
                self.status = number(value).and_then(|n| u16::try_from(n).ok());
                self.is_malformed |= value.len() != 3 || self.status.is_none_or(|n| n < 100);
            }
            b"content-type" => {
                self.is_grpc.get_or_insert(value.starts_with(b"application/grpc"));
            }
            b"grpc-status" => {
                self.code.get_or_insert(Code::from_bytes(value));
            }
            b"grpc-message" if self.message.is_empty() => {
                self.message = String::from_utf8_lossy(&unescaped(value)).into_owned();
            }
            b"ttl_seconds" => {
                self.ttl[0].get_or_insert(number(value).unwrap_or(0));
            }
            b"ttl-seconds" => {
                self.ttl[1].get_or_insert(number(value).unwrap_or(0));
            }
            _ => {}
        }
    }

    /// Adds the trailers. Values from the headers take precedence.
    fn complete(&mut self, trailers: Self) {
        if self.code.is_none() {
            (self.code, self.message) = (trailers.code, trailers.message);
        }
        self.is_grpc = self.is_grpc.or(trailers.is_grpc);
        for (ours, theirs) in self.ttl.iter_mut().zip(trailers.ttl) {
            *ours = ours.or(theirs);
        }
    }

    /// A response with another content type is not gRPC, whatever it looks like ("gRPC over HTTP2",
    /// Responses).
    fn foreign(&self) -> Option<String> {
        (self.is_grpc == Some(false))
            .then(|| "the response's content type is not application/grpc".to_owned())
    }

    /// There is no standard for this; values that are not a number of seconds are ignored.
    fn ttl(&self) -> Option<Duration> {
        let seconds = self.ttl[0].or(self.ttl[1])?;
        (seconds > 0).then(|| Duration::from_secs(seconds.into()))
    }
}

fn number(text: &[u8]) -> Option<u32> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// Decodes a percent-encoded text ("gRPC over HTTP2", Responses).
fn unescaped(text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((first, after)) = rest.split_first() {
        let digits = after.first_chunk::<2>().and_then(|digits| std::str::from_utf8(digits).ok());
        let byte = digits
            .filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
            .and_then(|digits| u8::from_str_radix(digits, 16).ok());
        let byte = byte.filter(|_| *first == b'%');
        plain.push(byte.unwrap_or(*first));
        rest = if byte.is_some() { &after[2..] } else { after };
    }
    plain
}

/// The gRPC status for an HTTP status, if the response has none of its own ("HTTP to gRPC Status
/// Code Mapping").
fn code_of(status: u16) -> Code {
    match status {
        400 => Code::Internal,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        429 | 502 | 503 | 504 => Code::Unavailable,
        _ => Code::Unknown,
    }
}

#[cfg(test)]
mod tests;
