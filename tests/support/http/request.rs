//! A request and its wire format.

use std::net::SocketAddr;

/// A request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request<'a> {
    method: &'a str,
    path: &'a str,
    body: &'a [u8],
    coding: Coding,
    token: Option<&'a str>,
}

/// The content coding that a client accepts. It decompresses nothing.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Coding {
    Plain,
    /// As Go's HTTP client and Python's `requests` ask for unless told otherwise.
    Gzip,
}

impl<'a> Request<'a> {
    pub(crate) fn new(method: &'a str, path: &'a str) -> Self {
        Self { method, path, body: &[], coding: Coding::Plain, token: None }
    }

    pub(crate) fn get(path: &'a str) -> Self {
        Self::new("GET", path)
    }

    pub(crate) fn body(self, body: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { body: body.as_ref(), ..self }
    }

    pub(crate) fn accept(self, coding: Coding) -> Self {
        Self { coding, ..self }
    }

    pub(crate) fn token(self, token: Option<&'a str>) -> Self {
        Self { token, ..self }
    }

    /// As HTTP/1.1, for a persistent connection.
    pub(crate) fn encode(self) -> Vec<u8> {
        self.encode_as("1.1", "a")
    }

    /// As HTTP/1.0: the response is not chunked, and ends with the connection.
    pub(super) fn encode_last(self, host: SocketAddr) -> Vec<u8> {
        self.encode_as("1.0", &host.to_string())
    }

    fn encode_as(self, version: &str, host: &str) -> Vec<u8> {
        let Self { method, path, body, coding, token } = self;
        let token = token.map(|token| format!("X-Consul-Token: {token}\r\n")).unwrap_or_default();
        let accept = match coding {
            Coding::Plain => "",
            Coding::Gzip => "Accept-Encoding: gzip\r\n",
        };
        let length = match (method, body.len()) {
            ("GET", 0) => String::new(),
            (_, length) => format!("Content-Length: {length}\r\n"),
        };
        let head = format!(
            "{method} {path} HTTP/{version}\r\nHost: {host}\r\n{token}{accept}{length}\r\n"
        );
        [head.as_bytes(), body].concat()
    }
}
