//! Parses the head of a response: strictly, and once it is complete.
//!
//! What a proxy and a server could read differently is rejected rather than guessed at: two
//! lengths, a length together with chunks, folded lines, bare line feeds. Checks in Consul's form
//! accept all but the first, as Consul does: small scripts and old devices respond like that.

use std::{mem::MaybeUninit, sync::LazyLock};

use memchr::{memchr, memmem::Finder};

use super::{
    body::After,
    expected::{self, ExpectedHeaders},
};
use crate::{
    model::Reason,
    probe::{
        dialect::Dialect,
        fault::{Fault, printable},
    },
};

/// Maximum size of a head, in bytes.
pub(super) const MAX_HEAD: usize = 32 * 1024;

/// Maximum number of headers in a head.
const MAX_HEADERS: usize = 100;

/// How the end of a body is recognised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    /// After this many bytes.
    Length(u64),
    /// After the last chunk.
    Chunked,
    /// With the end of the connection.
    Close,
}

/// The relevant contents of a response's head.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) status: u16,
    pub(super) framing: Framing,
    /// Where a redirect points.
    pub(super) location: Option<Box<str>>,
    /// The body's encoding; `None` if it is not encoded.
    pub(super) encoding: Option<Box<str>>,
    /// Describes the first header that is not as expected.
    pub(super) unmet: Option<Box<str>>,
    /// The `Retry-After` header of a busy target.
    pub(super) retry_after: Option<Box<str>>,
    /// Whether the target accepts no further request on this connection.
    pub(super) closes: bool,
}

/// What is known about a response in advance.
#[derive(Debug, Clone, Copy)]
pub(super) struct Terms<'a> {
    pub(super) body: Body,
    pub(super) after: After,
    pub(super) expected: &'a ExpectedHeaders,
    pub(super) form: Dialect,
}

/// Whether the request allows a body in its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Body {
    Allowed,
    /// As after HEAD.
    Forbidden,
}

/// How far the search for the end of a head has come.
#[derive(Debug, Default)]
pub(super) struct Scan {
    seen: usize,
}

impl Scan {
    /// The length of the head at the start of `buffer`, if it is complete. Takes linear time,
    /// however slowly the bytes arrive.
    pub(super) fn find_end(
        &mut self,
        buffer: &[u8],
        form: Dialect,
    ) -> Result<Option<usize>, Fault> {
        const START: &[u8; 7] = b"HTTP/1.";
        if buffer.first_chunk().map_or_else(|| !START.starts_with(buffer), |start| start != START) {
            return Err(not_http(buffer));
        }
        if self.seen == 0
            && let Some(end) = usual_end(buffer)
        {
            self.seen = end;
            return Ok(Some(end));
        }
        while let Some(offset) = memchr(b'\n', &buffer[self.seen..]) {
            let at = self.seen + offset;
            self.seen = at + 1;
            let line = match buffer[..at].strip_suffix(b"\r") {
                Some(line) => line,
                None if form.is_consuls() => &buffer[..at],
                None => return Err(malformed("a header line ends without a carriage return")),
            };
            if line.ends_with(b"\n") {
                return if self.seen > MAX_HEAD { Err(too_large()) } else { Ok(Some(self.seen)) };
            }
        }
        self.seen = buffer.len();
        if buffer.len() > MAX_HEAD { Err(too_large()) } else { Ok(None) }
    }
}

/// The length of a head that has arrived whole, is not too long, and ends all its lines properly.
fn usual_end(buffer: &[u8]) -> Option<usize> {
    static END: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"\n\r"));
    let head = buffer.get(..END.find(buffer)? + 3).filter(|head| head.last() == Some(&b'\n'))?;
    // Without an early exit the compiler can vectorise this loop.
    let bare = head.iter().zip(&head[1..]).fold(0, |bare, (before, byte)| {
        bare | u8::from(*byte == b'\n') & u8::from(*before != b'\r')
    });
    (bare == 0 && head.len() <= MAX_HEAD).then_some(head.len())
}

/// Parses a complete head.
pub(super) fn parse(bytes: &[u8], terms: Terms<'_>) -> Result<Head, Fault> {
    let mut headers = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut []);
    let is_lenient = terms.form.is_consuls();
    let parsed = httparse::ParserConfig::default()
        .allow_obsolete_multiline_headers_in_responses(is_lenient)
        .allow_spaces_after_header_name_in_responses(is_lenient)
        .parse_response_with_uninit_headers(&mut response, bytes, &mut headers);
    match parsed {
        Ok(httparse::Status::Complete(_)) => {}
        Ok(httparse::Status::Partial) => {
            return Err(malformed("the response headers are incomplete"));
        }
        Err(httparse::Error::TooManyHeaders) => {
            return Err(malformed(format!("the response has more than {MAX_HEADERS} headers")));
        }
        Err(error) => {
            return Err(malformed(format!("the response headers are malformed: {error}")));
        }
    }
    let status = response.code.unwrap_or_default();
    if status < 100 {
        return Err(malformed(format!("{status:03} is not an HTTP status")));
    }
    let version = response.version.unwrap_or_default();
    interpret(status, version, response.headers, terms)
}

/// The head of a response over HTTP/2, where frames determine the end of the body.
pub(super) fn of_http2(
    status: u16,
    fields: &http::HeaderMap,
    terms: Terms<'_>,
) -> Result<Head, Fault> {
    if fields.len() > MAX_HEADERS {
        return Err(malformed(format!("the response has more than {MAX_HEADERS} headers")));
    }
    let headers: Vec<_> = fields
        .iter()
        .map(|(name, value)| httparse::Header { name: name.as_str(), value: value.as_bytes() })
        .collect();
    Ok(facts(status, &headers, terms))
}

fn interpret(
    status: u16,
    version: u8,
    headers: &[httparse::Header<'_>],
    terms: Terms<'_>,
) -> Result<Head, Fault> {
    let mut length = None;
    let mut chunked = false;
    for header in headers {
        if is(header.name.as_bytes(), b"Content-Length") {
            let value = parse_length(header.value)?;
            if length.is_some_and(|other| other != value) {
                return Err(malformed("two Content-Length headers disagree"));
            }
            length = Some(value);
        } else if is(header.name.as_bytes(), b"Transfer-Encoding") {
            if chunked || !header.value.eq_ignore_ascii_case(b"chunked") {
                let value = printable(header.value, 32);
                return Err(malformed(format!("unknown Transfer-Encoding \"{value}\"")));
            }
            chunked = true;
        }
    }
    let is_lenient = terms.form.is_consuls();
    let framing = match (chunked, length) {
        (true, Some(_)) if !is_lenient => {
            return Err(malformed("both Content-Length and Transfer-Encoding are set"));
        }
        (true, _) if version == 0 && !is_lenient => {
            return Err(malformed("HTTP/1.0 does not support Transfer-Encoding"));
        }
        _ if terms.body == Body::Forbidden || matches!(status, 204 | 304) => Framing::Length(0),
        (true, _) if version > 0 => Framing::Chunked,
        (_, Some(length)) => Framing::Length(length),
        (_, None) => Framing::Close,
    };
    let head = facts(status, headers, terms);
    // HTTP/1.0 keeps a connection only if asked to, which we do not do.
    let closes = head.closes || version == 0 || framing == Framing::Close;
    Ok(Head { framing, closes, ..head })
}

/// Extracts what headers mean in every version of HTTP.
fn facts(status: u16, headers: &[httparse::Header<'_>], terms: Terms<'_>) -> Head {
    let mut head = Head {
        status,
        framing: Framing::Close,
        location: None,
        encoding: None,
        unmet: expected::unmet(terms.expected, headers),
        retry_after: None,
        closes: false,
    };
    for header in headers {
        if is(header.name.as_bytes(), b"Location") {
            head.location = is_redirect(status).then(|| text(header.value)).flatten();
        } else if is(header.name.as_bytes(), b"Content-Encoding")
            && !header.value.eq_ignore_ascii_case(b"identity")
        {
            head.encoding = Some(printable(header.value, 32).into());
        } else if is(header.name.as_bytes(), b"Retry-After") {
            head.retry_after = is_busy(status).then(|| text(header.value)).flatten();
        } else if is(header.name.as_bytes(), b"Connection") {
            let mut options = header.value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
            head.closes |= header.value == b"close"
                || options.any(|option| option.eq_ignore_ascii_case(b"close"));
        }
    }
    head
}

/// Whether a header has this name, in any case. The usual spelling is compared at once, and not letter
/// by letter.
#[inline]
fn is<const N: usize>(name: &[u8], usual: &[u8; N]) -> bool {
    name.len() == N && (name == usual || name.eq_ignore_ascii_case(usual))
}

fn text(value: &[u8]) -> Option<Box<str>> {
    std::str::from_utf8(value).ok().map(Box::from)
}

/// Digits only: some implementations accept signs and lists, and others do not.
fn parse_length(value: &[u8]) -> Result<u64, Fault> {
    let text = std::str::from_utf8(value)
        .ok()
        .filter(|text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()));
    text.and_then(|text| text.parse().ok()).ok_or_else(|| {
        malformed(format!("Content-Length is \"{}\", not a number", printable(value, 32)))
    })
}

pub(super) fn is_redirect(status: u16) -> bool {
    matches!(status, 301 | 302 | 303 | 307 | 308)
}

/// The statuses with which `Retry-After` means that the target wants to be left alone for a while;
/// with others it concerns the requested resource.
fn is_busy(status: u16) -> bool {
    matches!(status, 429 | 503)
}

fn malformed(detail: impl Into<String>) -> Fault {
    Fault::new(Reason::Protocol, detail)
}

fn too_large() -> Fault {
    malformed(format!("the response headers are larger than {} KiB", MAX_HEAD / 1024))
}

fn not_http(buffer: &[u8]) -> Fault {
    let hint = match buffer {
        // A TLS alert, which is how a TLS server answers plain text.
        [0x15, 3, ..] => "; the target seems to use TLS: set `https`",
        // The beginning of an HTTP/2 SETTINGS frame, which comes first.
        [0, 0, _, 4, ..] => "; the target seems to support only HTTP/2",
        _ => "",
    };
    malformed(format!("the response is not HTTP/1: \"{}\"{hint}", printable(buffer, 48)))
}
