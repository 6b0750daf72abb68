//! The HTTP probe: sends one request, on a fresh connection unless the check keeps it; succeeds if
//! the status, headers and body of the response are as expected.
//!
//! HTTP/1.1 is implemented here rather than by a client library: a plain probe is one write, a few
//! reads into one buffer and no other allocation, which is a third of the work (and a tenth of the
//! memory in flight) of a general client. What a hostile target can make us keep is limited: 128 KiB
//! and 1,000 headers of head, 8 interim responses, 64 KiB of body, also after decompression. A check
//! that reads more takes that from the budget in `probe::bodies`.
//!
//! An incomplete response is `connection_reset`, even if the connection was closed gracefully.
//!
//! HTTP/2 is left to a library (`h2`), within the same limits. Whatever goes beyond one request on
//! a fresh HTTP/1.1 connection is in `session`, so that other probes do not carry its state.

mod auth;
mod body;
mod challenge;
pub(crate) mod components;
mod content;
mod cookies;
mod exchange;
mod excluded;
mod expected;
mod field;
mod guard;
mod h2;
mod head;
mod json;
mod kept;
pub(super) mod page;
mod proxy;
mod redirect;
mod repair;
mod reported;
mod request;
mod retry_after;
mod session;
mod size;
mod sniff;
mod status;
mod step;
mod traceparent;
mod unix;
mod verdict;
mod version;
mod whole;

#[cfg(test)]
mod tests;

use std::{fmt, net::Ipv4Addr, os::unix::net::SocketAddr, path::PathBuf};

use ::url::Url;
use tracing::debug;

use rollcall_model::{Answer, Phase, Reason};

pub use self::{
    auth::{AuthError, AuthSpec, Basic, User, read_secret},
    excluded::Excluded,
    expected::{AnswerHeader, HeaderExpectation},
    field::{Authority, FieldError, HeaderName, HeaderValue, HeaderValues, Method, Path},
    json::{JsonExpectation, JsonPath, JsonPathError},
    proxy::Proxy,
    redirect::Redirects,
    reported::{components_first, reported_components, with_plain_message},
    status::{StatusSet, StatusSetError},
    traceparent::{Ids, Traceparent},
    version::{Version, VersionError},
};
pub(super) use self::{
    auth::{CredentialSource, Credentials},
    challenge::{lacks_scope, names_scope},
    cookies::Jar,
    exchange::{Reader, Received},
    guard::{Allowance, Guarded},
    json::{JsonValues, reserve_for_json},
    kept::{Idle, IdleConnection},
    reported::url_before,
    session::{Connection, open_idle},
    step::{StepRequest, StepResponse, ask_step},
    unix::connect as connect_unix,
    verdict::name as status_name,
    whole::{Download, Response, Summary, download},
};
use self::{
    body::After,
    head::{Body, Terms},
    request::{Destination, Request},
    session::{Outgoing, Rendering},
};
pub(crate) use self::{expected::ExpectedHeaders, request::Headers, size::BodyLimit};
use super::{
    PrepareError,
    dialect::Dialect,
    egress::{self, Improper, RequestParts},
    endpoint::{Endpoint, Host},
    fault::Fault,
    oauth2,
    pattern::Pattern,
    permits::Permits,
    resolve::Close,
    secrets, tls,
    trace::Trace,
    url::{HttpUrl, Scheme, UrlError},
};
pub use crate::compat::http::{Auth, Spec};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Listener,
    phases: &[
        (Phase::Resolve, "resolve"),
        (Phase::Connect, "connect"),
        (Phase::Tls, "tls"),
        (Phase::Exchange, "processing"),
        (Phase::Transfer, "transfer"),
    ],
    label: "HTTP",
    success: |url| format!("HTTP {url}: success"),
};

/// Maximum number of expectations for a JSON body: evaluating them holds up other probes.
const MAX_JSON: usize = 16;

/// An HTTP check: sends a request and judges the status, headers and body of the response.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Http")]
#[expect(clippy::struct_excessive_bools, reason = "they are independent settings")]
pub struct HttpSpec {
    /// The request method. Default: `GET`.
    pub method: Method,
    /// The path to request, with its query. Default: `/`.
    pub path: Path,
    /// A complete URL to request, instead of the instance's address and `path`. Default: none.
    #[schemars(with = "Option<HttpUrl>")]
    pub url: Option<HttpUrl>,
    /// Use TLS; implied by `tls` and by an `https://` URL. Default: false.
    pub https: bool,
    /// The `Host` header. Default: the host and port that are probed.
    pub host: Option<Authority>,
    /// Headers to send, each with one value or a list of values. Not sent to another origin after a
    /// redirect. Default: only `User-Agent`, `Accept` and `Accept-Encoding: identity`, which can be
    /// replaced here.
    #[schemars(with = "std::collections::BTreeMap<String, HeaderValues>")]
    pub headers: Headers,
    /// Credentials to send, from files. Not sent to another origin after a redirect. Default: none.
    pub auth: Option<AuthSpec>,
    /// Send a token from an OAuth 2.0 server, instead of `auth`. Not sent to another origin after a
    /// redirect. Default: none.
    pub oauth2: Option<Box<oauth2::Spec>>,
    /// The request body. A redirect (307, 308) that would send it to another origin is not
    /// followed. Default: empty.
    pub body: String,
    /// The statuses that count as success: a status, a range, or a list of these. If 429 is not
    /// among them, it is a warning; any other status is a failure. Default: `200-299`.
    pub expected_status: StatusSet,
    /// Expected headers of the response, by name in any case: either the exact value, or a mapping
    /// with one of `equals`, `contains`, `matches` and `absent`. Default: none.
    #[schemars(with = "std::collections::BTreeMap<String, HeaderExpectation>")]
    pub expected_headers: ExpectedHeaders,
    /// Text that the response body must contain, within its first `max_body_size` bytes. For this and the other
    /// expectations, the body is [decompressed and decoded](http.md#responses). Default: none.
    pub body_contains: Option<String>,
    /// Regular expression that must match somewhere in the same part of the response body.
    /// Default: none.
    pub body_matches: Option<Pattern>,
    /// What the response body must not contain: a text, a mapping, or a list of at most 16 of these.
    /// A body of `max_body_size` or more is not read to its end, which is a failure without `only_start`.
    /// Default: none.
    pub body_excludes: Option<Box<Excluded>>,
    /// Expected values in a JSON response body, selected by paths; at most 16. A body of more than
    /// `max_body_size` is not parsed, which is a failure. Default: none.
    #[schemars(with = "Vec<json::Written>")]
    pub body_json: Box<[JsonExpectation]>,
    /// How much of the response body is read and judged, from `64KiB` to `4MiB`. Default: `64KiB`.
    pub max_body_size: BodyLimit,
    /// Maximum number of redirects to follow, within the same timeout and never from https to http.
    /// A redirect that is not followed is judged by its own status. Default: 0.
    pub follow_redirects: u8,
    /// Send the cookies that a redirect sets with the requests that follow it, as a browser does.
    /// They are not kept between probes. Default: true.
    pub cookies: bool,
    /// An HTTP proxy to go through, also after redirects: its URL, or a mapping. Such a check has no
    /// tripwire, and ignores `dial: { addresses: each }`. Default: none, whatever the environment
    /// says.
    pub proxy: Option<Proxy>,
    /// The path of a Unix socket to connect to. The instance's address, or that of `url`, is then
    /// only named in the request. Default: none.
    #[schemars(with = "Option<String>")]
    pub unix_socket: Option<PathBuf>,
    /// Fail if the response breaks RFC 9112 in a way that common clients tolerate (bare line feeds,
    /// folded lines, control characters, a length together with chunks), or has more than 32 KiB or
    /// 100 headers. Default: false.
    pub strict: bool,
    /// How the target's certificate is checked. Default: it must be signed by one of the system's
    /// authorities, for the host that is probed.
    pub tls: Option<tls::Spec>,
    /// How to end the connection: `reset` (RST) is cheapest, but the target may log it; `fin` is a
    /// regular shutdown, which leaves a socket in `TIME_WAIT` for a minute. Always `fin` with
    /// `keep_alive`. Default: `reset`.
    pub close: Close,
    /// The HTTP version: `1.1`, `2` or `auto`. With `2`, a target with TLS must negotiate it
    /// (ALPN), and one without TLS must support it from the start (h2c). With `auto`, a target with
    /// TLS chooses, and one without gets 1.1. Redirects are followed in the same version. Default:
    /// `1.1`.
    pub version: Version,
    /// Keep the connection open between probes, for ten minutes at most, and with TLS for three probes.
    /// This is faster and costs
    /// the target less, but the check does not notice if new connections fail (because of a full
    /// accept queue), or if the name now leads elsewhere. If the target has
    /// closed the connection in the meantime, or acknowledges nothing for half the timeout (on
    /// Linux), the request is repeated on a new one. The kept connection also serves as the
    /// tripwire (see `scheduler.max_tripwires`). Has no effect with `dial: { addresses: each }`.
    /// Default: false.
    pub keep_alive: bool,
    /// Send a `traceparent` header (W3C Trace Context) with new IDs for each probe; failures show
    /// the trace ID. `sampled` also asks for the trace to be recorded. Not sent to another origin
    /// after a redirect. Default: false.
    pub traceparent: Traceparent,
    /// Whose wording requests and messages use.
    #[serde(skip)]
    pub form: Dialect,
    /// Where redirects may lead.
    #[serde(skip)]
    pub redirects: Redirects,
}

impl Default for HttpSpec {
    fn default() -> Self {
        Self {
            method: Method::default(),
            path: Path::default(),
            url: None,
            https: false,
            host: None,
            headers: Headers::new(),
            auth: None,
            oauth2: None,
            body: String::new(),
            expected_status: StatusSet::default(),
            expected_headers: ExpectedHeaders::new(),
            body_contains: None,
            body_matches: None,
            body_excludes: None,
            body_json: Box::default(),
            max_body_size: BodyLimit::default(),
            follow_redirects: 0,
            cookies: true,
            proxy: None,
            unix_socket: None,
            strict: false,
            tls: None,
            close: Close::default(),
            version: Version::default(),
            keep_alive: false,
            traceparent: Traceparent::default(),
            form: Dialect::default(),
            redirects: Redirects::default(),
        }
    }
}

/// A prepared HTTP check.
#[derive(PartialEq)]
pub(super) struct Probe {
    /// Boxed because it is far larger than those of the other types.
    spec: Box<HttpSpec>,
    scheme: Scheme,
    /// See [`Spec::is_one_shot`]; asked for every probe.
    is_one_shot: bool,
    before_host: Box<[u8]>,
    /// Without the credentials, which may change.
    after_host: Box<[u8]>,
    credentials: Option<CredentialSource>,
    proxy_credentials: Option<CredentialSource>,
    tls: Option<tls::Client>,
}

impl HttpSpec {
    pub(super) fn scheme(&self) -> Scheme {
        match &self.url {
            Some(url) => url.scheme,
            // In Consul's form, `tls` may be there for redirects alone.
            None if self.https || (self.tls.is_some() && !self.form.is_consuls()) => Scheme::Https,
            None => Scheme::Http,
        }
    }

    /// The endpoint to connect to.
    pub(super) fn endpoint<'a>(&'a self, instance: &'a Endpoint) -> &'a Endpoint {
        self.url_endpoint().unwrap_or(instance)
    }

    /// The endpoint in the check's own URL, if it has one.
    pub(super) fn url_endpoint(&self) -> Option<&Endpoint> {
        self.url.as_ref().map(|url| &url.endpoint)
    }

    /// The check described by `http://host:port/path` or `https://…`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        let HttpUrl { scheme, endpoint, path } = HttpUrl::try_from(url)?;
        Ok((Self { path, https: scheme == Scheme::Https, ..Self::default() }, endpoint))
    }

    /// The TLS settings, for modification; `None` without TLS.
    pub(super) fn tls_mut(&mut self) -> Option<&mut tls::Spec> {
        (self.scheme() == Scheme::Https).then(|| self.tls.get_or_insert_default())
    }

    /// Describes a success in Consul's wording, with the response body if that is shown.
    pub(super) fn success(&self, url: &str, answer: Answer, text: &str) -> String {
        let status = match answer {
            Answer::Http(code) => verdict::name(code),
            Answer::None | Answer::Grpc(_) => "OK".to_owned(),
        };
        let shown = if self.form.is_consuls() { " Output: " } else { "" };
        format!("HTTP {} {url}: {status}{shown}{text}", self.method.as_str())
    }

    /// The URL that is probed, for display.
    pub(super) fn url(&self, instance: &Endpoint) -> String {
        let scheme = self.scheme();
        let authority = scheme.authority(self.endpoint(instance));
        secrets::hide_in_url(format!("{}://{authority}{}", scheme.as_str(), self.path().as_str()))
    }

    /// Whether probes connect to the target's own address.
    pub(super) fn is_direct(&self) -> bool {
        self.proxy.is_none() && self.unix_socket.is_none()
    }

    /// Whether a probe begins with one HTTP/1.1 request to the target's own address. On a connection
    /// that is kept, that has to be unencrypted, and the only one. A large body is not for the poller's buffers.
    fn is_one_shot(&self) -> bool {
        let is_simple = self.scheme() == Scheme::Http && self.follow_redirects == 0;
        let is_first = self.is_direct() && self.oauth2.is_none() && !self.max_body_size.is_raised();
        self.version == Version::Http1 && is_first && (is_simple || !self.keep_alive)
    }

    /// What is known in advance about a response.
    fn terms(&self, body: Body, after: After) -> Terms<'_> {
        let judged = self.expects_body().then_some(self.max_body_size);
        Terms { body, after, expected: &self.expected_headers, strict: self.strict, judged }
    }

    /// Checks whether the policy allows this request.
    pub(super) fn is_proper(&self, policy: &egress::Policy) -> Result<(), Improper> {
        let host = self.host.as_ref().map(Authority::as_str);
        let names = self.headers.keys().map(HeaderName::as_str);
        policy.validate_request(RequestParts { method: &self.method, host }, names)
    }

    /// Fails if the policy of a probe does not allow this request.
    pub(super) fn admit(&self, trace: &Trace) -> Result<(), Fault> {
        let is_proper = self.is_proper(&trace.gate.egress);
        is_proper.map_err(|improper| Fault::new(Reason::Denied, improper.to_string()))
    }

    /// The hosts in its URL and of its proxy.
    pub(super) fn hosts(&self) -> impl Iterator<Item = &Host> {
        let proxy = self.proxy.as_ref().map(Proxy::endpoint);
        self.url_endpoint().into_iter().chain(proxy).map(|endpoint| &endpoint.host)
    }

    /// The request to the configured origin.
    fn request<'a>(&'a self, credentials: Option<&'a Credentials>) -> Request<'a> {
        Request {
            method: self.method.as_str(),
            path: self.path().as_str(),
            host: self.host.as_ref(),
            headers: &self.headers,
            credentials,
            proxy_credentials: None,
            cookie: None,
            body: &self.body,
            after: self.after(),
            form: self.form,
        }
    }

    fn after(&self) -> After {
        if self.keep_alive { After::Keep } else { After::Close }
    }

    pub(super) fn path(&self) -> &Path {
        self.url.as_ref().map_or(&self.path, |url| &url.path)
    }

    fn expects_body(&self) -> bool {
        self.body_contains.is_some()
            || self.body_matches.is_some()
            || self.body_excludes.is_some()
            || !self.body_json.is_empty()
    }

    pub(super) fn validate(&self) -> Result<(), PrepareError> {
        let conflict = |text| Err(PrepareError::Conflict(text));
        match &self.url {
            // A redirect may lead to TLS.
            Some(url)
                if url.scheme == Scheme::Http
                    && self.tls.is_some()
                    && self.follow_redirects == 0 =>
            {
                return conflict("`tls` is set, but `url` starts with http://; use https://");
            }
            Some(url) if url.scheme == Scheme::Http && self.https => {
                return conflict("`https` is set, but `url` starts with http://; use https://");
            }
            Some(_) if self.path != Path::default() => {
                return conflict("`url` has a path of its own; remove `path`");
            }
            Some(_) | None => {}
        }
        if self.method.is_head() && self.expects_body() {
            return conflict("the response to HEAD has no body to match; use GET");
        }
        if self.auth.is_some() && request::is_given(&self.headers, "Authorization") {
            return conflict("both `auth` and `headers` set Authorization; remove one");
        }
        if self.oauth2.is_some() && request::is_given(&self.headers, "Authorization") {
            return conflict("both `oauth2` and `headers` set Authorization; remove one");
        }
        if self.traceparent != Traceparent::Off && request::is_given(&self.headers, "traceparent") {
            return conflict("both `traceparent` and `headers` set traceparent; remove one");
        }
        if let Some(path) = &self.unix_socket {
            if self.proxy.is_some() {
                return conflict("`unix_socket` cannot be reached through `proxy`; remove one");
            }
            if path.as_os_str().is_empty() || SocketAddr::from_pathname(path).is_err() {
                return conflict("`unix_socket` must be a path of 1 to 107 bytes");
            }
        }
        if self.body_json.len() > MAX_JSON {
            return conflict("`body_json` has more than 16 expectations; split it into two checks");
        }
        Ok(())
    }
}

impl Probe {
    pub(super) fn prepare(spec: &HttpSpec) -> Result<Self, PrepareError> {
        spec.validate()?;
        let credentials = CredentialSource::of(spec.auth.as_ref(), spec.oauth2.as_deref())?;
        let proxy_credentials = spec.proxy.as_ref().map_or(Ok(None), Proxy::credentials)?;
        let request = spec.request(None);
        let scheme = spec.scheme();
        let needs_tls = scheme == Scheme::Https || spec.follow_redirects > 0;
        let insecure_skip_verify = spec.redirects == Redirects::Kubelet;
        let implied = || tls::Spec { insecure_skip_verify, ..tls::Spec::default() };
        let tls = needs_tls
            .then(|| tls::Client::prepare(&spec.tls.clone().unwrap_or_else(implied), None))
            .transpose()?
            .map(|tls| match spec.version.protocols() {
                [] => tls,
                protocols => tls.offering(protocols),
            });
        if spec.version != Version::Http1 {
            // Nothing in it depends on the endpoint, except for the host.
            let endpoint = Endpoint::new(Host::Ip(Ipv4Addr::LOCALHOST.into()), 1);
            let place = Destination { scheme, endpoint: &endpoint, ids: None };
            if request.fields(place).is_err() {
                return Err(PrepareError::Conflict("this path cannot be sent over HTTP/2"));
            }
        }
        Ok(Self {
            scheme,
            is_one_shot: spec.is_one_shot(),
            before_host: request.before_host().into(),
            after_host: request.after_host().into(),
            credentials,
            proxy_credentials,
            tls,
            spec: Box::new(spec.clone()),
        })
    }

    /// Uses this TLS client, for any URL that needs one.
    pub(super) fn with_tls(self, tls: tls::Client) -> Self {
        Self { tls: Some(tls.offering(self.spec.version.protocols())), ..self }
    }

    /// Whether the probe is one write on a fresh connection.
    fn is_plain(&self) -> bool {
        self.is_one_shot && !self.spec.keep_alive
    }

    /// Whether the poller can run the probe.
    pub(super) fn is_one_shot(&self) -> bool {
        self.is_one_shot
    }

    /// Whether a response is a redirect that is to be followed.
    pub(super) fn follows(&self, answer: &Received) -> bool {
        self.spec.follow_redirects > 0 && answer.head.redirect.is_some()
    }

    /// Processes what has arrived of the response to a plain request; returns the response once it
    /// is complete.
    pub(super) fn take_in(
        &self,
        reader: &mut Reader,
        trace: &mut Trace,
    ) -> Result<Option<Received>, Fault> {
        reader.advance(self.spec.terms(self.body(), self.spec.after()), trace)
    }

    fn body(&self) -> Body {
        if self.spec.method.is_head() { Body::Forbidden } else { Body::Allowed }
    }

    /// Whether it verifies certificates, be that only after a redirect.
    pub(super) fn verifies(&self) -> bool {
        self.tls.as_ref().is_some_and(tls::Client::verifies)
    }

    /// The TLS client for the configured origin, if that uses TLS.
    pub(super) fn tls(&self) -> Option<&tls::Client> {
        self.tls.as_ref().filter(|_| self.scheme == Scheme::Https)
    }

    pub(super) fn spec(&self) -> &HttpSpec {
        &self.spec
    }

    pub(super) fn credentials(&self) -> Option<&CredentialSource> {
        self.credentials.as_ref()
    }

    fn render(&self, place: Destination<'_>, out: &mut Vec<u8>) {
        /// Room for a host, and for most responses.
        const ROOM: usize = 512;
        out.reserve(self.before_host.len() + self.after_host.len() + ROOM);
        out.extend_from_slice(&self.before_host);
        request::write_host(self.spec.host.as_ref(), place, out);
        if let Some(credentials) = &self.credentials {
            out.extend_from_slice(b"\r\nAuthorization: ");
            out.extend_from_slice(credentials.current().header().as_bytes());
        }
        out.extend_from_slice(&self.after_host);
    }
}

/// Omits the rendered request, which may hold credentials.
impl fmt::Debug for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Probe").field("spec", &self.spec).finish_non_exhaustive()
    }
}

/// Sends the request, and follows redirects if configured. `kept` is where the connection is kept,
/// if the check keeps it.
pub(super) async fn probe(
    probe: &Probe,
    instance: &Endpoint,
    kept: Option<(&IdleConnection, &Permits)>,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let spec = &probe.spec;
    announce(spec, instance, trace)?;
    let answer = request(probe, spec.endpoint(instance), kept, trace).await?;
    if probe.follows(&answer) {
        return Box::pin(redirect::follow(probe, instance, answer, trace)).await;
    }
    verdict::judge(spec, &answer, trace)
}

/// Checks whether a plain probe is allowed, and writes its request.
#[inline]
pub(super) fn begin(probe: &Probe, instance: &Endpoint, trace: &mut Trace) -> Result<(), Fault> {
    announce(&probe.spec, instance, trace)?;
    write(probe, instance, trace);
    Ok(())
}

/// Writes the request of a plain probe into the trace's buffer.
pub(super) fn write(probe: &Probe, instance: &Endpoint, trace: &mut Trace) {
    trace.buffer.clear();
    let endpoint = probe.spec.endpoint(instance);
    let place = Destination { scheme: probe.scheme, endpoint, ids: trace.ids.as_deref() };
    probe.render(place, &mut trace.buffer);
}

/// The result of a plain probe.
#[inline]
pub(super) fn conclude(
    probe: &Probe,
    received: Result<Received, Fault>,
    trace: &mut Trace,
) -> Result<(), Fault> {
    received.and_then(|answer| verdict::judge(&probe.spec, &answer, trace))
}

/// The result of a plain probe that was redirected.
pub(super) async fn follow(
    probe: &Probe,
    instance: &Endpoint,
    redirect: Received,
    trace: &mut Trace,
) -> Result<(), Fault> {
    redirect::follow(probe, instance, redirect, trace).await
}

/// Checks whether the request is allowed, and generates trace IDs if the check sends any.
#[inline]
fn announce(spec: &HttpSpec, instance: &Endpoint, trace: &mut Trace) -> Result<(), Fault> {
    let is_proper = spec.is_proper(&trace.gate.egress);
    is_proper.map_err(|improper| Fault::new(Reason::Denied, improper.to_string()))?;
    let of_span = Ids::current().filter(|_| !request::is_given(&spec.headers, "traceparent"));
    if let Some(ids) = of_span.or_else(|| spec.traceparent.begin()) {
        debug!(trace_id = ids.trace(), url = spec.url(instance), "Probe");
        trace.ids = Some(Box::new(ids));
    }
    Ok(())
}

/// Sends one request, for probes that consist of several. Leaves the beginning of the response's
/// body in the trace's buffer. An unexpected status is a fault; redirects are not followed.
pub(super) async fn fetch(
    probe: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    trace.buffer.clear();
    let answer = request(probe, endpoint, None, trace).await;
    let result = answer.and_then(|answer| verdict::judge(&probe.spec, &answer, trace));
    result.map_err(|fault| Fault { detail: probe.secrets().hide(&fault.detail), ..fault })
}

async fn request(
    probe: &Probe,
    endpoint: &Endpoint,
    kept: Option<(&IdleConnection, &Permits)>,
    trace: &mut Trace,
) -> Result<Received, Fault> {
    let spec = &probe.spec;
    let route = exchange::Route {
        endpoint,
        scheme: probe.scheme,
        origin: exchange::Origin::Own,
        body: probe.body(),
    };
    if probe.is_plain() {
        let place = Destination { scheme: probe.scheme, endpoint, ids: trace.ids.as_deref() };
        probe.render(place, &mut trace.buffer);
        return exchange::ask(probe, route, trace).await;
    }
    let credentials = probe.credentials.as_ref().map(CredentialSource::current);
    let request = spec.request(credentials.as_deref());
    let outgoing = Outgoing { request, route, rendering: Rendering::Ready };
    // Boxed, as are redirects, so that plain probes do not carry their state.
    match kept {
        Some(kept) => Box::pin(session::ask_kept(probe, outgoing, kept, trace)).await,
        None => Box::pin(session::ask(probe, outgoing, trace)).await,
    }
}
