//! Renders requests, as bytes for HTTP/1.1 and as fields for HTTP/2.

use std::{collections::BTreeMap, io::Write, net::IpAddr};

use super::{
    Authority, HeaderName, HeaderValues, auth::Credentials, body::After, traceparent::Ids,
};
use crate::{
    dialect::Dialect,
    endpoint::{Endpoint, Host},
    url::Scheme,
};

/// The configured headers.
pub(crate) type Headers = BTreeMap<HeaderName, HeaderValues>;

/// A request, except for where it goes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) method: &'a str,
    pub(super) path: &'a str,
    /// The host to name; `None` for the one that is probed.
    pub(super) host: Option<&'a Authority>,
    pub(super) headers: &'a Headers,
    pub(super) credentials: Option<&'a Credentials>,
    /// For a proxy that forwards the request.
    pub(super) proxy_credentials: Option<&'a Credentials>,
    /// The `Cookie` header, if redirects have set cookies.
    pub(super) cookie: Option<&'a str>,
    pub(super) body: &'a str,
    pub(super) after: After,
    pub(super) form: Dialect,
}

impl Request<'_> {
    /// Everything before the host.
    pub(super) fn before_host(&self) -> Vec<u8> {
        format!("{} {} HTTP/1.1\r\nHost: ", self.method, self.path).into_bytes()
    }

    /// Everything after the host, to the last byte of the body, except for the trace IDs.
    pub(super) fn after_host(&self) -> Vec<u8> {
        let mut text = String::from("\r\n");
        self.each_header(|name, value| {
            for part in [name, ": ", value, "\r\n"] {
                text.push_str(part);
            }
        });
        text.push_str("\r\n");
        text.push_str(self.body);
        text.into_bytes()
    }

    /// Writes the whole request for HTTP/1.1.
    pub(super) fn write(&self, destination: Destination<'_>, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.before_host());
        write_host(self.host, destination, out);
        out.extend_from_slice(&self.after_host());
    }

    /// The head of the request for HTTP/2. Fails if the path cannot be sent that way.
    pub(super) fn fields(
        &self,
        destination: Destination<'_>,
    ) -> Result<http::Request<()>, http::Error> {
        let authority = match self.host {
            Some(host) => host.as_str().to_owned(),
            None => destination.scheme.authority(destination.endpoint).to_string(),
        };
        let uri = http::Uri::builder()
            .scheme(destination.scheme.as_str())
            .authority(authority)
            .path_and_query(self.path)
            .build()?;
        let mut request = http::Request::builder().method(self.method).uri(uri);
        let mut add = |name: &str, value: &str| {
            let fields = std::mem::take(&mut request);
            request = fields.header(name, value.as_bytes());
        };
        self.each_header(|name, value| {
            // HTTP/2 has frames for this.
            if name != "Connection" {
                add(name, value);
            }
        });
        if let Some(ids) = destination.ids {
            add("traceparent", &ids.header());
        }
        let mut request = request.body(())?;
        if let Some(credentials) = request.headers_mut().get_mut(http::header::AUTHORIZATION) {
            // Must not enter a compression table, whose size would reveal its contents.
            credentials.set_sensitive(true);
        }
        Ok(request)
    }

    fn each_header(&self, mut header: impl FnMut(&str, &str)) {
        for (name, value) in
            self.form.headers().into_iter().chain([("Accept-Encoding", "identity")])
        {
            if !is_given(self.headers, name) {
                header(name, value);
            }
        }
        if self.after == After::Close {
            header("Connection", "close");
        }
        for (name, value) in each(self.headers) {
            header(name, value);
        }
        if let Some(cookie) = self.cookie {
            header("Cookie", cookie);
        }
        if let Some(credentials) = self.proxy_credentials {
            header("Proxy-Authorization", credentials.header());
        }
        if let Some(credentials) = self.credentials {
            header("Authorization", credentials.header());
        }
        // Methods that give a body a meaning send its length even if it is empty (RFC 9110, 8.6).
        if !self.body.is_empty() || matches!(self.method, "POST" | "PUT" | "PATCH") {
            header("Content-Length", &self.body.len().to_string());
        }
    }
}

/// Where a request goes, and its trace IDs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Destination<'a> {
    pub(super) scheme: Scheme,
    pub(super) endpoint: &'a Endpoint,
    pub(super) ids: Option<&'a Ids>,
}

/// The name and value of each header line.
pub(super) fn each(headers: &Headers) -> impl Iterator<Item = (&str, &str)> {
    headers
        .iter()
        .flat_map(|(name, values)| values.iter().map(|value| (name.as_str(), value.as_str())))
}

/// Whether the configuration sets a header, in any case.
pub(super) fn is_given(headers: &Headers, name: &str) -> bool {
    headers.keys().any(|given| given.as_str().eq_ignore_ascii_case(name))
}

/// Writes the endpoint that is probed. Most are IPv4 addresses, and formatting one costs as much as
/// the rest of a request, so these are written digit by digit.
fn write_authority(destination: Destination<'_>, out: &mut Vec<u8>) {
    let Endpoint { host: Host::Ip(IpAddr::V4(ip)), port } = destination.endpoint else {
        return write!(out, "{}", destination.scheme.authority(destination.endpoint))
            .expect("a Vec takes every write");
    };
    for (index, octet) in ip.octets().into_iter().enumerate() {
        if index > 0 {
            out.push(b'.');
        }
        write_number(octet, out);
    }
    if *port != destination.scheme.default_port() {
        out.push(b':');
        write_number(*port, out);
    }
}

#[inline]
fn write_number(number: impl Into<u16>, out: &mut Vec<u8>) {
    let (number, digit) = (number.into(), |it: u16| b'0' + (it % 10).to_le_bytes()[0]);
    for unit in [10_000, 1000, 100, 10] {
        if number >= unit {
            out.push(digit(number / unit));
        }
    }
    out.push(digit(number));
}

/// Writes the value of the `Host` header, and the trace IDs in the next line.
pub(super) fn write_host(
    host: Option<&Authority>,
    destination: Destination<'_>,
    out: &mut Vec<u8>,
) {
    match host {
        Some(host) => out.extend_from_slice(host.as_str().as_bytes()),
        None => write_authority(destination, out),
    }
    if let Some(ids) = destination.ids {
        out.extend_from_slice(b"\r\ntraceparent: ");
        out.extend_from_slice(ids.header().as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn an_ipv4_address_is_written_as_it_is_formatted(
            ip in prop_oneof![any::<[u8; 4]>(), Just([0; 4]), Just([255; 4])],
            port in prop_oneof![any::<u16>(), 0_u16..500, Just(80), Just(u16::MAX)],
        ) {
            let (scheme, endpoint) = (Scheme::Http, &Endpoint { host: Host::Ip(ip.into()), port });
            let mut written = Vec::new();
            write_authority(Destination { scheme, endpoint, ids: None }, &mut written);
            prop_assert_eq!(written, scheme.authority(endpoint).to_string().into_bytes());
        }
    }
}
