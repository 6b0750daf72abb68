//! A response, and its decoding from the bytes that have arrived so far.

use std::{borrow::Cow, io, str::FromStr};

use bytes::Bytes;
use httparse::Status;
use serde_json::Value;

use crate::support::Failure;

/// A response, whose body may be borrowed from its connection.
#[derive(Debug, Clone)]
pub(crate) struct Response<B = Bytes> {
    pub(crate) status: u16,
    /// The value of `X-Consul-Index`.
    pub(crate) index: Option<u64>,
    pub(crate) body: B,
}

impl<B: AsRef<[u8]>> Response<B> {
    /// The body, which must be UTF-8.
    pub(crate) fn text(&self) -> String {
        str::from_utf8(self.body.as_ref()).expect("the body is UTF-8").to_owned()
    }

    pub(crate) fn json(&self) -> serde_json::Result<Value> {
        serde_json::from_slice(self.body.as_ref())
    }

    /// Fails unless the status is 200.
    pub(crate) fn ok(self) -> Result<Self, Failure> {
        if self.status == 200 {
            return Ok(self);
        }
        Err(format!("{} {}", self.status, String::from_utf8_lossy(self.body.as_ref())).into())
    }
}

impl Response {
    /// Decodes all that came before the connection was closed. The body is not copied.
    pub(super) fn from_closed(bytes: Vec<u8>) -> io::Result<Self> {
        let truncated = || io::Error::from(io::ErrorKind::UnexpectedEof);
        let head = Head::parse(&bytes)?.ok_or_else(truncated)?;
        if head.end().is_some_and(|end| end > bytes.len()) {
            return Err(truncated());
        }
        Ok(head.with(Bytes::from(bytes).slice(head.length..)))
    }
}

/// The status line and the headers that matter here.
#[derive(Debug, Clone, Copy)]
pub(super) struct Head {
    status: u16,
    index: Option<u64>,
    /// Its own length in bytes.
    pub(super) length: usize,
    content_length: Option<usize>,
    is_chunked: bool,
}

impl Head {
    /// `None` while it is incomplete.
    pub(super) fn parse(bytes: &[u8]) -> io::Result<Option<Self>> {
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut parsed = httparse::Response::new(&mut headers);
        let Status::Complete(length) = parsed.parse(bytes).map_err(io::Error::other)? else {
            return Ok(None);
        };
        let header = |name: &str| {
            let found = parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
            found.map(|header| header.value)
        };
        Ok(Some(Self {
            status: parsed.code.unwrap_or_default(),
            index: header("x-consul-index").map(number).transpose()?,
            length,
            content_length: header("content-length").map(number).transpose()?,
            is_chunked: header("transfer-encoding").is_some(),
        }))
    }

    /// Where the response ends, if `Content-Length` tells.
    pub(super) fn end(self) -> Option<usize> {
        self.content_length.map(|body| self.length + body)
    }

    /// Whether these bytes of a persistent connection, the head included, are the whole response.
    pub(super) fn is_complete(self, bytes: &[u8]) -> io::Result<bool> {
        if self.is_chunked {
            return Ok(bytes.ends_with(b"\r\n\r\n") && dechunk(&bytes[self.length..])?.is_some());
        }
        Ok(self.end().is_none_or(|end| bytes.len() >= end))
    }

    /// The response in bytes that are complete.
    pub(super) fn response(self, bytes: &[u8]) -> io::Result<Response<Cow<'_, [u8]>>> {
        let body = &bytes[self.length..];
        if !self.is_chunked {
            return Ok(self.with(body.into()));
        }
        Ok(self.with(dechunk(body)?.ok_or(io::ErrorKind::UnexpectedEof)?.concat().into()))
    }

    pub(super) fn with<B>(self, body: B) -> Response<B> {
        Response { status: self.status, index: self.index, body }
    }
}

fn number<T: FromStr>(value: &[u8]) -> io::Result<T> {
    let number = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| io::Error::other("a header is not a number"))
}

/// The chunks of a body; `None` while it is incomplete.
fn dechunk(mut bytes: &[u8]) -> io::Result<Option<Vec<&[u8]>>> {
    let mut chunks = Vec::new();
    loop {
        let parsed = httparse::parse_chunk_size(bytes).map_err(|_| io::ErrorKind::InvalidData)?;
        let Status::Complete((start, size)) = parsed else { return Ok(None) };
        let end = start + usize::try_from(size).map_err(io::Error::other)?;
        let Some(rest) = bytes.get(end + "\r\n".len()..) else { return Ok(None) };
        if size == 0 {
            return Ok(Some(chunks));
        }
        chunks.push(&bytes[start..end]);
        bytes = rest;
    }
}
