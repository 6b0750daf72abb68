//! The WebSocket probe (RFC 6455): succeeds if the target accepts the handshake and, if the check
//! expects one, sends a message that is as expected.
//!
//! Other messages are skipped, because many servers greet a client or broadcast to it. The connection
//! ends with the closing handshake, so that the target does not log an abnormal closure.

mod handshake;
mod socket;

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, str::FromStr};

use ::url::Url;
use bytes::Bytes;
use tokio::time::timeout_at;

use rollcall_model::{Phase, Reason, try_from_string};

pub(super) use self::socket::{Request, Socket, open};
use super::{
    PrepareError,
    endpoint::Endpoint,
    fault::{Fault, printable},
    http::{AuthSpec, Authority, CredentialSource, HeaderValue, HeaderValues, Headers, Path},
    oauth2,
    pattern::{Pattern, contains},
    secrets::{self, Secrets},
    tls,
    trace::Trace,
    url::{self, HttpUrl, Scheme, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Stream,
    phases: &[
        (Phase::Resolve, "resolve"),
        (Phase::Connect, "connect"),
        (Phase::Tls, "tls"),
        (Phase::Exchange, "upgrade"),
        (Phase::Transfer, "exchange"),
    ],
    label: "WebSocket",
    success: |url| format!("WebSocket {url}: success"),
};

/// Maximum length of the message to send, in bytes.
const MAX_SENT: usize = 64 * 1024;

/// Maximum number of bytes to show of a message, or of what was expected.
const SHOWN: usize = 60;

/// A WebSocket check: the target must accept the handshake and, if configured, send an expected
/// message.
#[derive(Debug, Clone, PartialEq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Websocket")]
pub struct Spec {
    /// The path to request, with its query. Default: `/`.
    path: Path,
    /// A complete `ws://` or `wss://` URL, instead of the instance's address and `path`. Redirects are
    /// not followed. Default: none.
    url: Option<WsUrl>,
    /// Use TLS, with these settings; implied by a `wss://` URL. Default: no TLS.
    tls: Option<tls::Spec>,
    /// The `Host` header. Default: the host and port that are probed.
    host: Option<Authority>,
    /// Headers of the handshake, such as `Origin`, each with one value or a list of values. Default:
    /// only `User-Agent`.
    #[schemars(with = "BTreeMap<String, HeaderValues>")]
    headers: Headers,
    /// Credentials to send with the handshake, from files. Default: none.
    auth: Option<AuthSpec>,
    /// Send a token from an OAuth 2.0 server, instead of `auth`. Default: none.
    oauth2: Option<Box<oauth2::Spec>>,
    /// Subprotocols to offer; the target must choose one of them. Default: none.
    subprotocols: Vec<String>,
    /// A text message to send after the handshake, of at most 64 KiB. Default: none.
    send: Option<String>,
    /// Text that a message from the target must contain. Messages without it are skipped until the
    /// timeout. Default: none; messages are read only if something is expected.
    expect: Option<String>,
    /// Regular expression that must match somewhere in the same message. Default: none.
    expect_matches: Option<Pattern>,
}

/// A `ws:` or `wss:` URL, held as the URL of its handshake.
#[derive(Debug, Clone, PartialEq, Eq, serde::Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub(super) struct WsUrl(pub(super) HttpUrl);

/// A prepared WebSocket check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    /// Boxed because it is larger than those of most other types.
    spec: Box<Spec>,
    /// With the subprotocols.
    headers: Headers,
    credentials: Option<CredentialSource>,
    tls: Option<tls::Client>,
}

impl TryFrom<&Url> for WsUrl {
    type Error = UrlError;

    fn try_from(url: &Url) -> Result<Self, UrlError> {
        let refused = || UrlError::Part("the URL must start with ws:// or wss://".to_owned());
        let scheme = match url.scheme() {
            "ws" => "http",
            "wss" => "https",
            _ => return Err(refused()),
        };
        let mut url = url.clone();
        url.set_scheme(scheme).map_err(|()| refused())?;
        HttpUrl::try_from(&url).map(Self)
    }
}

impl FromStr for WsUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        Self::try_from(&url::parse(text)?)
    }
}

try_from_string!(WsUrl);

impl fmt::Display for WsUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_string().replacen("http", "ws", 1))
    }
}

impl Spec {
    /// The check described by `ws://host:port/path` or `wss://…`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        let HttpUrl { scheme, endpoint, path } = WsUrl::try_from(url)?.0;
        let tls = (scheme == Scheme::Https).then(tls::Spec::default);
        Ok((Self { path, tls, ..Self::default() }, endpoint))
    }

    /// The TLS settings, for modification; `None` without TLS.
    pub(super) fn tls_mut(&mut self) -> Option<&mut tls::Spec> {
        (self.scheme() == Scheme::Https).then(|| self.tls.get_or_insert_default())
    }

    /// The endpoint in the check's own URL, if it has one.
    pub(super) fn url_endpoint(&self) -> Option<&Endpoint> {
        self.url.as_ref().map(|url| &url.0.endpoint)
    }

    /// The URL that is probed, for display.
    pub(super) fn url(&self, instance: &Endpoint) -> String {
        secrets::hide_in_url(self.at(instance).to_string())
    }

    fn at(&self, instance: &Endpoint) -> WsUrl {
        self.url.clone().unwrap_or_else(|| {
            let (scheme, path) = (self.scheme(), self.path.clone());
            WsUrl(HttpUrl { scheme, endpoint: instance.clone(), path })
        })
    }

    fn scheme(&self) -> Scheme {
        match (&self.url, &self.tls) {
            (Some(url), _) => url.0.scheme,
            (None, Some(_)) => Scheme::Https,
            (None, None) => Scheme::Http,
        }
    }

    fn path(&self) -> &Path {
        self.url.as_ref().map_or(&self.path, |url| &url.0.path)
    }

    fn validate(&self) -> Result<(), PrepareError> {
        let conflict = |text| Err(PrepareError::Conflict(text));
        let names = || self.headers.keys().map(|name| name.as_str().to_ascii_lowercase());
        if self.url.is_some() && self.path != Path::default() {
            return conflict("`url` has a path of its own; remove `path`");
        }
        if self.tls.is_some() && self.scheme() == Scheme::Http {
            return conflict("`tls` is set, but `url` starts with ws://; use wss://");
        }
        if self.path().as_str().parse::<::http::uri::PathAndQuery>().is_err() {
            return conflict("the path has characters that must be percent-encoded");
        }
        if names().any(|name| name.starts_with("sec-websocket-")) {
            return conflict(
                "rollcall sets the `Sec-WebSocket-` headers itself; see `subprotocols`",
            );
        }
        if (self.auth.is_some() || self.oauth2.is_some()) && names().any(|it| it == "authorization")
        {
            return conflict("`headers` sets Authorization, and so does `auth` or `oauth2`");
        }
        if self.send.as_ref().is_some_and(|text| text.len() > MAX_SENT) {
            return conflict("`send` is longer than 64 KiB");
        }
        Ok(())
    }

    /// The header that offers the subprotocols.
    fn offer(&self) -> Result<HeaderValue, PrepareError> {
        let is_word = |name: &String| {
            !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
        };
        let offer = self.subprotocols.join(", ").parse().ok();
        let rule = "each of `subprotocols` must be one word of ASCII, without commas";
        offer.filter(|_| self.subprotocols.iter().all(is_word)).ok_or(PrepareError::Conflict(rule))
    }

    /// What a message must be, for display; `None` if none is expected.
    fn expectation(&self) -> Option<String> {
        let text = match (&self.expect, &self.expect_matches) {
            (Some(text), Some(pattern)) => format!("\"{text}\" and {pattern:?}"),
            (Some(text), None) => format!("\"{text}\""),
            (None, Some(pattern)) => format!("{pattern:?}"),
            (None, None) => return None,
        };
        Some(printable(text.as_bytes(), SHOWN))
    }

    fn is_met(&self, message: &[u8]) -> bool {
        self.expect.as_ref().is_none_or(|text| contains(message, text.as_bytes()))
            && self.expect_matches.as_ref().is_none_or(|pattern| pattern.is_match(message))
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        spec.validate()?;
        let mut headers = spec.headers.clone();
        if !spec.subprotocols.is_empty() {
            let name = "Sec-WebSocket-Protocol".parse().expect("it is a name");
            headers.insert(name, spec.offer()?.into());
        }
        let tls = spec.clone().tls_mut().map(|tls| tls::Client::prepare(tls, None)).transpose()?;
        let credentials = CredentialSource::of(spec.auth.as_ref(), spec.oauth2.as_deref())?;
        Ok(Self { spec: Box::new(spec.clone()), headers, credentials, tls })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }

    pub(super) fn tls(&self) -> Option<&tls::Client> {
        self.tls.as_ref()
    }

    pub(super) fn credentials(&self) -> Option<&CredentialSource> {
        self.credentials.as_ref()
    }

    /// What the check sends and must not show.
    pub(super) fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add_query(self.spec.path().as_str());
        for (name, values) in &self.headers {
            values.iter().for_each(|value| secrets.add_header(name.as_str(), value.as_str()));
        }
        if let Some(credentials) = &self.credentials {
            credentials.add_secrets(&mut secrets);
        }
        secrets
    }
}

/// Makes the handshake and, if configured, sends a message and waits for the expected one.
pub(super) async fn probe(
    probe: &Probe,
    instance: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let spec = &*probe.spec;
    let credentials = probe.credentials.as_ref().map(CredentialSource::current);
    let request = Request {
        url: &spec.at(instance).0,
        host: spec.host.as_ref(),
        headers: &probe.headers,
        authorization: credentials.as_ref().map(|credentials| credentials.header()),
        tls: probe.tls.as_ref(),
    };
    let mut socket = open(request, trace).await?;
    if let Some(text) = &spec.send {
        socket.send(text).await?;
    }
    let result = match spec.expectation() {
        Some(expected) => expect(spec, &expected, &mut socket, trace).await,
        None => Ok(()),
    };
    socket.close(trace.deadline()).await;
    result
}

/// Waits for a message that is as `expected`.
async fn expect(
    spec: &Spec,
    expected: &str,
    socket: &mut Socket,
    trace: &Trace,
) -> Result<(), Fault> {
    let mut last: Option<Bytes> = None;
    let fault = loop {
        match timeout_at(trace.deadline(), socket.receive()).await {
            Ok(Ok(message)) if spec.is_met(&message) => return Ok(()),
            Ok(Ok(message)) => last = Some(message),
            Ok(Err(fault)) => break fault,
            Err(_elapsed) => {
                let reason = if last.is_some() { Reason::Body } else { Reason::TimeoutResponse };
                break Fault::new(reason, format!("no such message within {:?}", trace.timeout()));
            }
        }
    };
    let got = last.map(|message| format!("; got \"{}\"", printable(message.trim_ascii(), SHOWN)));
    let detail = format!("expected {expected}; {}{}", fault.detail, got.unwrap_or_default());
    Err(Fault { detail, ..fault })
}
