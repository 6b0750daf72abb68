//! Parses the head of a response, once it is complete.
//!
//! By default, what curl or Go accepts is accepted: small scripts and old devices respond with bare
//! line feeds, folded lines or worse. Such a head is repaired and parsed again, so that a regular one
//! pays nothing for it. A strict check rejects what a proxy and a server could read differently.
//!
//! Also tolerated, unless strict: extra spaces, control characters, lines that are no header,
//! `HTTP/2.0` in the status line, `Content-Length: 2, 2`, a length together with chunks, and
//! `Transfer-Encoding: identity`. Always a failure: lengths that disagree, another transfer coding,
//! and more than 8 interim responses.

use std::{mem::MaybeUninit, sync::LazyLock};

use encoding_rs::Encoding;
use memchr::{memchr, memchr_iter, memmem::Finder};
use percent_encoding::{CONTROLS, percent_encode};

use rollcall_model::Reason;

use super::{
    BodyLimit,
    body::After,
    challenge, content,
    expected::{self, ExpectedHeaders},
    repair::repair,
    sniff,
};
use crate::fault::{Fault, printable};

/// Maximum size of a head, in bytes, and that for a strict check.
const MAX_HEAD: usize = 128 * 1024;
const MAX_STRICT_HEAD: usize = 32 * 1024;

/// Maximum number of headers in a head, and that for a strict check.
const MAX_HEADERS: usize = 1000;
const MAX_STRICT_HEADERS: usize = 100;

/// Maximum number of lines in a head, with the first and the empty last one.
const MAX_LINES: usize = MAX_HEADERS + 2;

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
    /// `None` unless it is a redirect with a location.
    pub(super) redirect: Option<Box<Redirect>>,
    /// The body's encodings, separated by commas; `None` if it is not encoded.
    pub(super) encoding: Option<Box<str>>,
    /// That of its `Content-Type`, if the body may be judged or quoted.
    pub(super) charset: Option<&'static Encoding>,
    /// Describes the first header that is not as expected.
    pub(super) unmet: Option<Box<str>>,
    /// The `Retry-After` header of a busy target.
    pub(super) retry_after: Option<Box<str>>,
    /// Whether the target accepts no further request on this connection.
    pub(super) closes: bool,
    /// Whether it is a 403 with `insufficient_scope`.
    pub(super) lacks_scope: bool,
}

/// What a redirect says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Redirect {
    pub(super) location: Box<str>,
    /// Its `Set-Cookie` headers.
    pub(super) cookies: Vec<Box<str>>,
}

/// What is known about a response in advance.
#[derive(Debug, Clone, Copy)]
pub(super) struct Terms<'a> {
    pub(super) body: Body,
    pub(super) after: After,
    pub(super) expected: &'a ExpectedHeaders,
    /// Whether what RFC 9112 forbids is rejected.
    pub(super) strict: bool,
    /// How much of the body there are expectations about, if there are any.
    pub(super) judged: Option<BodyLimit>,
}

impl Terms<'_> {
    /// Most bytes of the body to read.
    pub(super) fn room(&self) -> usize {
        self.judged.unwrap_or_default().bytes()
    }
}

impl Framing {
    /// The length of the body, if the head gives it.
    pub(super) const fn announced(self) -> Option<u64> {
        match self {
            Self::Length(length) => Some(length),
            Self::Chunked | Self::Close => None,
        }
    }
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
    lines: usize,
}

impl Scan {
    /// The length of the head at the start of `buffer`, if it is complete. Takes linear time,
    /// however slowly the bytes arrive.
    pub(super) fn find_end(&mut self, buffer: &[u8], strict: bool) -> Result<Option<usize>, Fault> {
        const START: &[u8; 5] = b"HTTP/";
        if buffer.first_chunk().map_or_else(|| !START.starts_with(buffer), |start| start != START) {
            return Err(malformed(sniff::not_http1(buffer)));
        }
        if self.seen == 0
            && let Some(end) = usual_end(buffer)
        {
            self.seen = end;
            return Ok(Some(end));
        }
        let most = max_size(strict);
        while let Some(offset) = memchr(b'\n', &buffer[self.seen..]) {
            let at = self.seen + offset;
            self.seen = at + 1;
            self.lines += 1;
            if self.lines > MAX_LINES {
                return Err(too_many(strict));
            }
            let line = match buffer[..at].strip_suffix(b"\r") {
                Some(line) => line,
                None if !strict => &buffer[..at],
                None => return Err(malformed("a header line ends without a carriage return")),
            };
            if line.ends_with(b"\n") {
                return if self.seen > most { Err(too_large(most)) } else { Ok(Some(self.seen)) };
            }
        }
        self.seen = buffer.len();
        if buffer.len() > most { Err(too_large(most)) } else { Ok(None) }
    }
}

/// Maximum size of a head, in bytes.
pub(super) fn max_size(strict: bool) -> usize {
    if strict { MAX_STRICT_HEAD } else { MAX_HEAD }
}

fn max_headers(strict: bool) -> usize {
    if strict { MAX_STRICT_HEADERS } else { MAX_HEADERS }
}

/// The length of a head that has arrived whole, is not too long, and ends all its lines properly.
fn usual_end(buffer: &[u8]) -> Option<usize> {
    static END: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"\n\r"));
    let head = buffer.get(..END.find(buffer)? + 3).filter(|head| head.last() == Some(&b'\n'))?;
    // Without an early exit the compiler can vectorise this loop.
    let bare = head.iter().zip(&head[1..]).fold(0, |bare, (before, byte)| {
        bare | u8::from(*byte == b'\n') & u8::from(*before != b'\r')
    });
    (bare == 0 && head.len() <= MAX_STRICT_HEAD).then_some(head.len())
}

/// Parses a complete head.
pub(super) fn parse(bytes: &[u8], terms: Terms<'_>) -> Result<Head, Fault> {
    let mut headers = [const { MaybeUninit::uninit() }; MAX_STRICT_HEADERS];
    let mut response = httparse::Response::new(&mut []);
    let parsed = httparse::ParserConfig::default().parse_response_with_uninit_headers(
        &mut response,
        bytes,
        &mut headers,
    );
    match parsed {
        Ok(httparse::Status::Complete(_)) => of_response(&response, terms),
        _ if !terms.strict => parse_irregular(bytes, terms),
        _ => Err(refused(parsed.err(), terms)),
    }
}

/// Parses a head that is large or breaks the rules. Lines that are no headers are skipped.
#[cold]
fn parse_irregular(bytes: &[u8], terms: Terms<'_>) -> Result<Head, Fault> {
    if memchr_iter(b'\n', bytes).count() > MAX_LINES {
        return Err(too_many(terms.strict));
    }
    let repaired = repair(bytes);
    let mut headers = vec![httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    let parsed = httparse::ParserConfig::default()
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .parse_response(&mut response, &repaired);
    match parsed {
        Ok(httparse::Status::Complete(_)) => of_response(&response, terms),
        _ => Err(refused(parsed.err(), terms)),
    }
}

/// The minor version and all headers of a head that [`parse`] has accepted.
pub(super) fn fields(bytes: &[u8]) -> (u8, http::HeaderMap) {
    fn read(bytes: &[u8], most: usize) -> Option<(u8, http::HeaderMap)> {
        let mut headers = vec![httparse::EMPTY_HEADER; most];
        let mut response = httparse::Response::new(&mut headers);
        let mut parser = httparse::ParserConfig::default();
        let is_lenient = most == MAX_HEADERS;
        parser.allow_spaces_after_header_name_in_responses(is_lenient);
        parser.ignore_invalid_headers_in_responses(is_lenient);
        parser.parse_response(&mut response, bytes).ok()?;
        let fields = response.headers.iter().filter_map(|header| {
            let name = http::HeaderName::from_bytes(header.name.as_bytes()).ok()?;
            Some((name, http::HeaderValue::from_bytes(header.value).ok()?))
        });
        Some((response.version?, fields.collect()))
    }
    read(bytes, 32).or_else(|| read(&repair(bytes), MAX_HEADERS)).unwrap_or_default()
}

#[cold]
fn refused(error: Option<httparse::Error>, terms: Terms<'_>) -> Fault {
    use httparse::Error;
    malformed(match error {
        None => "the response headers are incomplete",
        Some(Error::TooManyHeaders) => return too_many(terms.strict),
        Some(Error::Version) => "the status line names no known version of HTTP",
        Some(Error::Status | Error::Token) => "the status line is malformed",
        Some(Error::HeaderName) => "a header line is folded, or has a malformed name",
        Some(Error::HeaderValue) => "the value of a header contains a control character",
        Some(Error::NewLine) => "a header line does not end properly",
    })
}

fn of_response(response: &httparse::Response<'_, '_>, terms: Terms<'_>) -> Result<Head, Fault> {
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
    if fields.len() > max_headers(terms.strict) {
        return Err(too_many(terms.strict));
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
            let value = match parse_length(header.value) {
                Some(value) => value,
                None => repeated_length(header.value, terms)?,
            };
            if length.is_some_and(|other| other != value) {
                return Err(malformed("two Content-Length headers disagree"));
            }
            length = Some(value);
        } else if is(header.name.as_bytes(), b"Transfer-Encoding") {
            let is_usual = !chunked && header.value.eq_ignore_ascii_case(b"chunked");
            chunked |= is_usual || has_chunks(header.value, terms)?;
        }
    }
    let is_lenient = !terms.strict;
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
    let is_ambiguous = chunked && length.is_some();
    let closes = head.closes || version == 0 || framing == Framing::Close || is_ambiguous;
    Ok(Head { framing, closes, ..head })
}

/// Extracts what headers mean in every version of HTTP.
fn facts(status: u16, headers: &[httparse::Header<'_>], terms: Terms<'_>) -> Head {
    let mut head = Head {
        status,
        framing: Framing::Close,
        redirect: None,
        encoding: None,
        charset: if terms.judged.is_some() || status >= 300 { charset(headers) } else { None },
        unmet: expected::unmet(terms.expected, headers),
        retry_after: None,
        closes: false,
        lacks_scope: status == 403
            && challenge::lacks_scope(headers.iter().map(|header| (header.name, header.value))),
    };
    for header in headers {
        if is(header.name.as_bytes(), b"Location") {
            if is_redirect(status) && head.redirect.is_none() {
                head.redirect = Some(Box::new(redirect(header.value, headers)));
            }
        } else if is(header.name.as_bytes(), b"Content-Encoding")
            && !header.value.eq_ignore_ascii_case(b"identity")
        {
            let earlier = head.encoding.take().unwrap_or_default();
            let all = [earlier.as_bytes(), b",", header.value].concat();
            head.encoding = Some(printable(&all, 64).into());
        } else if is(header.name.as_bytes(), b"Retry-After") {
            head.retry_after = is_busy(status).then(|| text(header.value)).flatten();
        } else if is(header.name.as_bytes(), b"Connection") {
            head.closes |=
                header.value == b"close" || items(header.value).any(|item| is(item, b"close"));
        }
    }
    head
}

fn charset(headers: &[httparse::Header<'_>]) -> Option<&'static Encoding> {
    content::charset(headers.iter().rfind(|it| is(it.name.as_bytes(), b"Content-Type"))?.value)
}

#[cold]
fn redirect(location: &[u8], headers: &[httparse::Header<'_>]) -> Redirect {
    let cookies = headers.iter().filter(|header| is(header.name.as_bytes(), b"Set-Cookie"));
    Redirect {
        // It need not be UTF-8.
        location: percent_encode(location, CONTROLS).to_string().into(),
        cookies: cookies.filter_map(|header| text(header.value)).collect(),
    }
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

/// Digits only.
fn parse_length(value: &[u8]) -> Option<u64> {
    let length = value.iter().try_fold(0_u64, |length, byte| {
        length.checked_mul(10)?.checked_add(char::from(*byte).to_digit(10)?.into())
    });
    length.filter(|_| !value.is_empty())
}

/// The length in a list such as `2, 2`, which results from joining equal headers (RFC 9110, 8.6).
#[cold]
fn repeated_length(value: &[u8], terms: Terms<'_>) -> Result<u64, Fault> {
    let mut lengths = items(value).map(parse_length);
    let first = lengths.next().flatten();
    first.filter(|_| !terms.strict && lengths.all(|length| length == first)).ok_or_else(|| {
        malformed(format!("Content-Length is \"{}\", not a number", printable(value, 32)))
    })
}

/// Whether an unusual `Transfer-Encoding` means chunks: it may repeat itself, or say `identity`.
#[cold]
fn has_chunks(value: &[u8], terms: Terms<'_>) -> Result<bool, Fault> {
    let is_known = |item: &[u8]| is(item, b"chunked") || is(item, b"identity");
    if terms.strict || !items(value).all(is_known) {
        return Err(malformed(format!("unknown Transfer-Encoding \"{}\"", printable(value, 32))));
    }
    Ok(items(value).any(|item| is(item, b"chunked")))
}

/// The items of a list in a header.
fn items(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii)
}

pub(super) fn is_redirect(status: u16) -> bool {
    matches!(status, 301 | 302 | 303 | 307 | 308)
}

/// The statuses with which `Retry-After` means that the target wants to be left alone for a while;
/// with others it concerns the requested resource.
pub(super) fn is_busy(status: u16) -> bool {
    matches!(status, 429 | 503)
}

fn malformed(detail: impl Into<String>) -> Fault {
    Fault::new(Reason::Protocol, detail)
}

fn too_large(most: usize) -> Fault {
    malformed(format!("the response headers are larger than {} KiB", most / 1024))
}

fn too_many(strict: bool) -> Fault {
    malformed(format!("the response has more than {} headers", max_headers(strict)))
}
