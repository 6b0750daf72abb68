//! Reaches a target through an HTTP proxy: unencrypted HTTP/1.1 is forwarded, everything else goes
//! through a tunnel (`CONNECT`).
//!
//! The egress policy judges the proxy like any address that is connected to, and also the target, as
//! far as this host can know its addresses.

use std::{borrow::Cow, fmt};

use serde::de;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout_at,
};

use rollcall_model::{Phase, Reason, inline_schema};

use super::{
    AuthSpec, CredentialSource, HeaderValues, Probe, User, Version,
    body::After,
    exchange::Route,
    expected::ExpectedHeaders,
    head::{self, Body, Scan, Terms},
    request::{self, Headers},
    verdict,
};
use crate::{
    PrepareError,
    endpoint::{Endpoint, Host},
    fault::Fault,
    resolve,
    secrets::Secrets,
    trace::Trace,
    url::{self, Scheme},
};

/// An HTTP proxy: its URL, or a mapping with more settings.
#[derive(Debug, Clone, PartialEq)]
pub struct Proxy(Box<Settings>);

/// The HTTP proxy that requests go through. Unencrypted HTTP/1.1 is forwarded; TLS and HTTP/2 use a
/// tunnel (`CONNECT`). Both the proxy and the target must pass `egress`.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Proxy")]
struct Settings {
    /// The proxy, such as `http://proxy.example:3128`; giving a text instead of the mapping means
    /// the same. Required.
    url: Address,
    /// Credentials for the proxy (`Proxy-Authorization`), from files. Default: none.
    auth: Option<AuthSpec>,
    /// Headers to send with `CONNECT`, each with one value or a list of values. Default: none.
    #[serde(default)]
    #[schemars(with = "std::collections::BTreeMap<String, HeaderValues>")]
    headers: Headers,
    /// The proxy always gets the target's name. With `local`, the name is first looked up here too,
    /// for at most a quarter of the timeout, and `egress` must allow all its addresses; a name
    /// without known addresses is denied only if `egress.only` is set. With `proxy`, only literal
    /// addresses are judged. Default: `local`.
    #[serde(default)]
    resolve: Resolve,
}

/// Who looks up the target's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Resolve {
    /// This host, for the egress policy, and the proxy.
    #[default]
    Local,
    /// Only the proxy.
    Proxy,
}

#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
struct Address(Endpoint);

impl TryFrom<String> for Address {
    type Error = Cow<'static, str>;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        const FORM: &str = "a proxy is given as http://HOST:PORT; SOCKS, and TLS to the proxy \
                            itself, are not supported";
        let parsed = url::parse(&text).map_err(|_| FORM)?;
        if parsed.scheme() != "http" || parsed.path() != "/" || parsed.query().is_some() {
            return Err(FORM.into());
        }
        match url::endpoint(&parsed) {
            Ok(endpoint) => Ok(Self(endpoint)),
            Err(url::UrlError::Userinfo) => {
                Err("the proxy's URL contains a user name or password; use `proxy.auth`".into())
            }
            Err(error) => Err(error.to_string().into()),
        }
    }
}

impl Proxy {
    /// The proxy at a URL that may hold credentials. `headers` are sent with `CONNECT`.
    pub(crate) fn at(
        text: &str,
        headers: Headers,
        resolves: bool,
    ) -> Result<Self, Cow<'static, str>> {
        let mut url = url::parse(text).map_err(|error| error.to_string())?;
        let auth =
            User::take(&mut url).map(|user| AuthSpec { user: Some(user), ..AuthSpec::default() });
        let resolve = if resolves { Resolve::Proxy } else { Resolve::Local };
        Ok(Self(Box::new(Settings { url: String::from(url).try_into()?, auth, headers, resolve })))
    }

    /// Where the proxy listens.
    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.0.url.0
    }

    /// Reads its credentials, if it has any.
    pub(super) fn credentials(&self) -> Result<Option<CredentialSource>, PrepareError> {
        if self.0.auth.is_some() && request::is_given(&self.0.headers, "Proxy-Authorization") {
            return Err(PrepareError::Conflict(
                "both `proxy.auth` and `proxy.headers` set Proxy-Authorization; remove one",
            ));
        }
        Ok(self.0.auth.as_ref().map(CredentialSource::new).transpose()?)
    }

    pub(super) fn add_secrets(&self, secrets: &mut Secrets) {
        for (name, value) in request::each(&self.0.headers) {
            secrets.add_header(name, value);
        }
    }

    /// Connects to the proxy, and through it to the target unless the request is forwarded.
    pub(super) async fn connect(
        &self,
        probe: &Probe,
        route: Route<'_>,
        options: resolve::Options,
        trace: &mut Trace,
    ) -> Result<TcpStream, Fault> {
        self.validate(&route.endpoint.host, trace).await?;
        let named = |Fault { outcome, detail }| Fault {
            outcome,
            detail: format!("proxy {}: {detail}", self.endpoint()),
        };
        let mut stream = resolve::connect(self.endpoint(), options, trace).await.map_err(named)?;
        if !forwards(probe, route.scheme) {
            self.tunnel(probe, route.endpoint, &mut stream).await.map_err(named)?;
        }
        Ok(stream)
    }

    /// Checks whether the egress policy allows the target. The proxy may choose any of its addresses.
    async fn validate(&self, target: &Host, trace: &mut Trace) -> Result<(), Fault> {
        let name = match (target, self.0.resolve) {
            (Host::Ip(ip), _) => return resolve::validate(*ip, trace),
            (Host::Name(name), Resolve::Proxy) if trace.gate.egress.denies_name(name) => {
                return Err(Fault::new(
                    Reason::Denied,
                    format!("`egress` does not allow `{name}`"),
                ));
            }
            (Host::Name(_), Resolve::Proxy) => return Ok(()),
            (Host::Name(name), Resolve::Local) => name,
        };
        trace.enter(Phase::Resolve);
        let mut lookup = trace.apart(trace.timeout() / 4);
        match timeout_at(lookup.deadline(), resolve::find(name, &mut lookup)).await {
            Ok(Ok(ips)) => ips.into_iter().try_for_each(|ip| resolve::validate(ip, trace)),
            // Often only the proxy can resolve names outside the network.
            _ if trace.gate.egress.allows_unresolved(name) => Ok(()),
            _ => Err(Fault::new(
                Reason::Denied,
                format!(
                    "`{name}` cannot be resolved here, so `egress` does not allow it; if this is \
                     intended, set `proxy.resolve: proxy`"
                ),
            )),
        }
    }

    async fn tunnel(
        &self,
        probe: &Probe,
        target: &Endpoint,
        stream: &mut TcpStream,
    ) -> Result<(), Fault> {
        let mut text = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n");
        let credentials = probe.proxy_credentials.as_ref().map(CredentialSource::current);
        let own = credentials.as_ref().map(|it| ("Proxy-Authorization", it.header()));
        for (name, value) in request::each(&self.0.headers).chain(own) {
            text.extend([name, ": ", value, "\r\n"]);
        }
        text.push_str("\r\n");
        stream.write_all(text.as_bytes()).await.map_err(|error| Fault::exchange(&error))?;
        let expected = &ExpectedHeaders::new();
        let terms = Terms {
            body: Body::Forbidden,
            after: After::Keep,
            expected,
            strict: false,
            judged: None,
        };
        match head::parse(&read_head(stream).await?, terms)?.status {
            200..300 => Ok(()),
            status => {
                let detail = format!("no tunnel to {target}: {}", verdict::name(status));
                Err(Fault::new(Reason::Unreachable, detail))
            }
        }
    }
}

/// Whether a proxy, if there is one, gets the request itself rather than a tunnel.
pub(super) fn forwards(probe: &Probe, scheme: Scheme) -> bool {
    probe.spec.proxy.is_some() && scheme == Scheme::Http && probe.spec.version != Version::Http2
}

/// Reads a head and nothing after it, which is the target's.
async fn read_head(stream: &mut TcpStream) -> Result<Vec<u8>, Fault> {
    let (mut head, mut scan, mut piece) = (Vec::new(), Scan::default(), vec![0; 1024]);
    loop {
        let seen = stream.peek(&mut piece).await.map_err(|error| Fault::exchange(&error))?;
        if seen == 0 {
            let detail = "it closed the connection without opening a tunnel";
            return Err(Fault::new(Reason::ConnectionReset, detail));
        }
        let before = head.len();
        head.extend_from_slice(&piece[..seen]);
        let end = scan.find_end(&head, false)?;
        head.truncate(end.unwrap_or(usize::MAX));
        stream.read_exact(&mut head[before..]).await.map_err(|error| Fault::exchange(&error))?;
        if end.is_some() {
            return Ok(head);
        }
    }
}

impl<'de> de::Deserialize<'de> for Proxy {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(UrlOrMapping).map(|settings| Self(Box::new(settings)))
    }
}

struct UrlOrMapping;

impl<'de> de::Visitor<'de> for UrlOrMapping {
    type Value = Settings;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the URL of a proxy, or a mapping with `url`")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Settings, E> {
        let url = text.to_owned().try_into().map_err(E::custom)?;
        Ok(Settings { url, auth: None, headers: Headers::new(), resolve: Resolve::default() })
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<Settings, A::Error> {
        de::Deserialize::deserialize(de::value::MapAccessDeserializer::new(map))
    }
}

inline_schema!(Proxy, "UrlOrProxy", |generator| {
    let settings = generator.subschema_for::<Settings>();
    schemars::json_schema!({ "anyOf": [{ "type": "string" }, settings] })
});
