//! The gRPC probe: one `grpc.health.v1.Health/Check` call; success is `SERVING`.
//!
//! | answer | outcome |
//! |---|---|
//! | `SERVING` | success |
//! | `NOT_SERVING`, `UNKNOWN`, `SERVICE_UNKNOWN`, status `NOT_FOUND` | `not_serving` |
//! | status `UNIMPLEMENTED` | `protocol`: the server has no health service |
//! | status `DEADLINE_EXCEEDED` | `timeout_response` |
//! | any other status | `status` |
//!
//! Each call is made on a new connection, as a new client would make it: a server that can accept no
//! more connections still answers on those that it has.
//!
//! With `keep_alive`, the connection is kept between probes, as long as there is a free slot
//! (`Permits`). A kept connection that turns out to be broken says nothing about the target (it may
//! have restarted), so the call is repeated on a new one, within the same deadline. No connection is
//! kept forever: the name is resolved, the egress policy consulted and the certificate checked only
//! when a connection is opened.
//!
//! The call is implemented here (`request`, `answer`, `call`); between probes, a kept connection only
//! replies to pings and closes on `GOAWAY` (`kept`). A server may say how long its answer is valid
//! (`ttl_seconds` in the metadata of the response), and it may be watched between probes (`watch`).
//! Watching needs concurrent streams, and so the connection of the library (`channel`).

mod answer;
mod call;
mod channel;
mod kept;
mod request;
mod watch;

#[cfg(test)]
mod tests;

use std::{borrow::Cow, collections::BTreeMap, fmt, str::FromStr};

use ::url::Url;
use rustls::pki_types::{IpAddr, ServerName};
use tonic::{Code, metadata};
use tonic_health::pb::{HealthCheckRequest, health_check_response::ServingStatus};

use rollcall_model::{Answer, Outcome, Phase, Reason, Serving, try_from_string};

use self::{
    answer::{Contents, Reply},
    channel::Channel,
    kept::Transport,
    request::Request,
};
pub(super) use self::{
    call::{Connection, OneShot},
    kept::IdleConnection,
};
use super::{
    PrepareError,
    dialect::Dialect,
    endpoint::Endpoint,
    fault::Fault,
    http::{AuthSpec, Authority, CredentialSource, HeaderValue},
    oauth2,
    permits::{Permit, Permits},
    resolve::Close,
    secrets::Secrets,
    tls,
    trace::Trace,
    url::{self, UrlError},
};
pub use crate::compat::grpc::Spec;

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Listener,
    phases: &[
        (Phase::Resolve, "resolve"),
        (Phase::Connect, "connect"),
        (Phase::Tls, "tls"),
        (Phase::Exchange, "check"),
    ],
    label: "gRPC",
    success: |url| format!("gRPC check {url}: success"),
};

/// A gRPC check: calls the health service of the target (`grpc.health.v1`).
#[derive(Debug, Clone, Default, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Grpc")]
pub struct GrpcSpec {
    /// The service to ask about, such as `shop.v1.Cart`. Default: empty, the server as a whole.
    pub(crate) service: String,
    /// Use TLS, with these settings. Default: plaintext.
    pub tls: Option<tls::Spec>,
    /// Metadata to send with the call. Default: none.
    #[schemars(with = "BTreeMap<String, String>")]
    pub(crate) metadata: BTreeMap<MetadataName, HeaderValue>,
    /// Credentials to send as the metadata `authorization`, from files. Default: none.
    pub(crate) auth: Option<Box<AuthSpec>>,
    /// Send a token from an OAuth 2.0 server, instead of `auth`. Default: none.
    pub(crate) oauth2: Option<Box<oauth2::Spec>>,
    /// The `:authority` of the call. Default: the `server_name` of `tls` if it has one, or else the
    /// host and port that are probed.
    pub(crate) authority: Option<Authority>,
    /// Make the calls on one connection, which is kept for ten minutes at most, and with TLS for three
    /// probes. This is faster and costs the target less, but the check does not notice if new
    /// connections fail or if the name now leads elsewhere. If the target has closed the connection in
    /// the meantime, the call is repeated on a new one. Default: false.
    pub(crate) keep_alive: bool,
    /// Keep a `Watch` stream open between probes, and probe immediately when the server reports a
    /// change or the connection breaks. Costs the server a stream. A server without `Watch` is only
    /// probed at its interval, and `Watch` is tried again after 10 minutes. Default: false.
    pub(crate) watch: bool,
    /// Whose wording messages use.
    #[serde(skip)]
    pub(crate) form: Dialect,
}

/// The name of a metadata entry: lower case, not binary.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, schemars::JsonSchema,
)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct MetadataName(Box<str>);

/// The text is not a [`MetadataName`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetadataNameError {
    /// The name is empty or contains a character that is not allowed.
    #[error("`{0}` is not a metadata name: use lower case letters, digits, `-`, `_` and `.`")]
    Syntax(String),
    /// The name is that of binary metadata.
    #[error("binary metadata (a name that ends in `-bin`) is not supported")]
    Binary,
    /// The name is reserved for gRPC itself.
    #[error("metadata names starting with `grpc-` are reserved; remove it")]
    Reserved,
}

/// A prepared gRPC check.
pub(super) struct Probe {
    spec: GrpcSpec,
    tls: Option<tls::Client>,
    request: Request,
    credentials: Option<CredentialSource>,
    /// For calls made by the library.
    metadata: metadata::MetadataMap,
}

impl GrpcSpec {
    /// The check described by `grpc://host:port/service` or `grpcs://…`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        let service = url.path().trim_start_matches('/').to_owned();
        let tls = (url.scheme() == "grpcs").then(tls::Spec::default);
        Ok((Self { service, tls, ..Self::default() }, url::endpoint(url)?))
    }

    /// What is probed, for display: `10.0.0.1:50051/shop.v1.Cart`.
    pub(super) fn url(&self, endpoint: &Endpoint) -> String {
        if self.service.is_empty() {
            endpoint.to_string()
        } else {
            format!("{endpoint}/{}", self.service)
        }
    }
}

impl MetadataName {
    /// The name as it is sent.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for MetadataName {
    type Err = MetadataNameError;

    fn from_str(text: &str) -> Result<Self, MetadataNameError> {
        let is_name_byte =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_.".contains(&byte);
        if text.is_empty() || !text.bytes().all(is_name_byte) {
            return Err(MetadataNameError::Syntax(text.chars().take(32).collect()));
        }
        if text.ends_with("-bin") {
            return Err(MetadataNameError::Binary);
        }
        if text.starts_with("grpc-") {
            return Err(MetadataNameError::Reserved);
        }
        Ok(Self(text.into()))
    }
}

try_from_string!(MetadataName);

impl Probe {
    pub(super) fn prepare(spec: &GrpcSpec) -> Result<Self, PrepareError> {
        let is_given = spec.metadata.keys().any(|name| name.as_str() == "authorization");
        if spec.oauth2.is_some() && is_given {
            let rule = "both `oauth2` and `metadata` set authorization; remove one";
            return Err(PrepareError::Conflict(rule));
        }
        if spec.auth.is_some() && is_given {
            let rule = "both `auth` and `metadata` set authorization; remove one";
            return Err(PrepareError::Conflict(rule));
        }
        let credentials = CredentialSource::of(spec.auth.as_deref(), spec.oauth2.as_deref())?;
        let tls =
            spec.tls.as_ref().map(|tls| tls::Client::prepare(tls, Some(b"h2"))).transpose()?;
        let mut metadata = metadata::MetadataMap::new();
        for (name, value) in &spec.metadata {
            let unusable = || PrepareError::Metadata(name.as_str().to_owned());
            let key = metadata::AsciiMetadataKey::from_bytes(name.as_str().as_bytes())
                .map_err(|_| unusable())?;
            if !value.as_str().bytes().all(|byte| matches!(byte, b' '..=b'~')) {
                return Err(unusable());
            }
            metadata.insert(key, value.as_str().parse().map_err(|_| unusable())?);
        }
        Ok(Self { spec: spec.clone(), tls, request: Request::new(spec), credentials, metadata })
    }

    /// Uses this TLS client instead of its own, if it has one.
    pub(super) fn with_tls(self, tls: tls::Client) -> Self {
        Self { tls: self.tls.map(|_| tls.offering(&[b"h2"])), ..self }
    }

    /// What the check sends and must not show.
    pub(super) fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        for (name, value) in &self.spec.metadata {
            secrets.add_header(name.as_str(), value.as_str());
        }
        if let Some(credentials) = &self.credentials {
            credentials.add_secrets(&mut secrets);
        }
        secrets
    }

    pub(super) fn tls(&self) -> Option<&tls::Client> {
        self.tls.as_ref()
    }

    pub(super) fn spec(&self) -> &GrpcSpec {
        &self.spec
    }

    pub(super) fn credentials(&self) -> Option<&CredentialSource> {
        self.credentials.as_ref()
    }

    /// Whether a connection stays open between probes, for their calls or for the `Watch` stream.
    pub(super) const fn keeps_connection(&self) -> bool {
        self.spec.keep_alive || self.spec.watch
    }

    /// Whether the probe is only an unencrypted call on a fresh connection.
    pub(super) fn is_one_shot(&self) -> bool {
        !self.keeps_connection() && self.tls.is_none() && self.spec.oauth2.is_none()
    }

    /// The `:authority` of a call. Proxies route by it, and many refuse a call whose authority is not
    /// the name of the handshake. So gRPC's libraries send that name, without a port.
    fn authority(&self, endpoint: &Endpoint) -> Cow<'_, str> {
        if let Some(authority) = &self.spec.authority {
            return authority.as_str().into();
        }
        match self.tls.as_ref().and_then(tls::Client::given_name) {
            Some(name @ ServerName::IpAddress(IpAddr::V6(_))) => {
                format!("[{}]", name.to_str()).into()
            }
            Some(name) => name.to_str(),
            None => endpoint.to_string().into(),
        }
    }

    fn request(&self) -> tonic::Request<HealthCheckRequest> {
        let message = HealthCheckRequest { service: self.spec.service.clone() };
        let mut request = tonic::Request::new(message);
        *request.metadata_mut() = self.metadata.clone();
        if let Some(Ok(value)) = self.credentials.as_ref().map(|it| it.current().header().parse()) {
            request.metadata_mut().insert("authorization", value);
        }
        request
    }
}

impl fmt::Debug for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Probe").field("spec", &self.spec).finish_non_exhaustive()
    }
}

impl PartialEq for Probe {
    fn eq(&self, other: &Self) -> bool {
        self.spec == other.spec && self.tls == other.tls && self.credentials == other.credentials
    }
}

/// Makes the call on a fresh connection, or on the kept one if the check keeps connections.
pub(super) async fn probe(
    probe: &Probe,
    endpoint: &Endpoint,
    kept: Option<(&IdleConnection, &Permits)>,
    trace: &mut Trace,
) -> Result<(), Fault> {
    match kept {
        // Boxed: rare, and far larger than the rest.
        Some(kept) if kept.0.watch().is_some() => {
            Box::pin(probe_watched(probe, endpoint, kept, trace)).await
        }
        Some(kept) => probe_kept(probe, endpoint, kept, trace).await,
        None => judge(call_afresh(probe, endpoint, trace).await?, trace),
    }
}

/// Makes the call on a connection of its own.
async fn call_afresh(
    probe: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<Reply, Fault> {
    let mut connection = Connection::open(probe, endpoint, Close::Reset, trace).await?;
    connection.call(probe, endpoint, trace).await
}

/// What a call has found besides its result.
#[derive(Debug, Default)]
pub(super) struct Call {
    /// The status of the call, if the server has responded.
    pub(super) code: Option<Code>,
    pub(super) handshake: Option<tls::Handshake>,
}

/// Makes the call on a fresh connection, and records more about it than a check needs.
pub(super) async fn examine(
    probe: &Probe,
    endpoint: &Endpoint,
    call: &mut Call,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let mut connection = Connection::open(probe, endpoint, Close::Fin, trace).await?;
    call.handshake = probe.tls.as_ref().zip(connection.tls()).map(|(tls, it)| tls.describe(it));
    let reply = connection.call(probe, endpoint, trace).await?;
    call.code = Some(match reply.contents {
        Contents::Status(_) => Code::Ok,
        Contents::Refused(code, _) => code,
        Contents::Broken(_) => Code::Internal,
    });
    judge(reply, trace)
}

/// Makes the call on a new connection. Returns the connection if the target is serving and keeps it
/// open.
pub(super) async fn open_idle(
    probe: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<Option<Box<Connection>>, Fault> {
    let mut connection = Box::new(Connection::open(probe, endpoint, Close::Fin, trace).await?);
    let reply = connection.call(probe, endpoint, trace).await?;
    Ok((judge(reply, trace).is_ok() && connection.settle()).then_some(connection))
}

/// Makes the call on the kept connection, or else on a new one. Keeps the connection if it still
/// works afterwards and there is a free slot.
async fn probe_kept(
    probe: &Probe,
    endpoint: &Endpoint,
    (kept, permits): (&IdleConnection, &Permits),
    trace: &mut Trace,
) -> Result<(), Fault> {
    if let Some(Transport::Connection(mut held)) = kept.take()
        && held.0.is_fit(probe)
        && trace.relies_on(held.0.certificate())
    {
        // A failure of the connection does not count against the target.
        if let Ok(reply) = held.0.call(probe, endpoint, trace).await {
            if is_whole(&reply) && held.0.settle() {
                kept.put(Transport::Connection(held));
            }
            return judge(reply, trace);
        }
        trace.distrust();
    }
    let permit = permits.take();
    // A kept connection is closed with a FIN, so that the target does not log a reset.
    let close = if permit.is_some() { Close::Fin } else { Close::Reset };
    let mut connection = Connection::open(probe, endpoint, close, trace).await?;
    let reply = connection.call(probe, endpoint, trace).await?;
    if let Some(permit) = permit
        && is_whole(&reply)
        && connection.settle()
    {
        kept.put(Transport::Connection(Box::new((connection, permit))));
    }
    judge(reply, trace)
}

/// Makes the call for a target that is watched. If there is no connection for the stream, that of the
/// call is kept for it.
async fn probe_watched(
    probe: &Probe,
    endpoint: &Endpoint,
    (kept, permits): (&IdleConnection, &Permits),
    trace: &mut Trace,
) -> Result<(), Fault> {
    if !probe.spec.keep_alive && kept.has_fit_channel() {
        let reply = call_afresh(probe, endpoint, trace).await?;
        if let Some(Transport::Channel(held)) = kept.take() {
            keep(probe, kept, held, &reply);
        }
        return judge(reply, trace);
    }
    if let Some(Transport::Channel(mut held)) = kept.take()
        && held.0.is_fit()
        && trace.relies_on(held.0.certificate())
    {
        let channel = &mut held.0;
        trace.peer = Some(channel.peer());
        trace.enter(Phase::Exchange);
        // A failure of the connection does not count against the target.
        if let Ok(reply) = channel.check(probe.request()).await {
            keep(probe, kept, held, &reply);
            return judge(reply, trace);
        }
        trace.distrust();
    }
    let mut channel = Channel::open(probe, endpoint, trace).await?;
    trace.enter(Phase::Exchange);
    let reply = channel.check(probe.request()).await?;
    if let Some(permit) = permits.take() {
        keep(probe, kept, Box::new((channel, permit)), &reply);
    }
    judge(reply, trace)
}

/// Keeps a connection, and watches the target on it.
fn keep(probe: &Probe, kept: &IdleConnection, mut held: Box<(Channel, Permit)>, reply: &Reply) {
    if let Some(watch) = kept.watch() {
        held.0.watch(watch, probe.request(), watch::seen(reply));
    }
    kept.put(Transport::Channel(held));
}

/// Whether the call is complete, so that nothing more will arrive for it.
fn is_whole(reply: &Reply) -> bool {
    match reply.contents {
        Contents::Status(_) | Contents::Refused(..) => true,
        Contents::Broken(_) => false,
    }
}

/// Judges the server's response.
fn judge(reply: Reply, trace: &mut Trace) -> Result<(), Fault> {
    trace.ask_again = reply.ttl;
    let (serving, outcome, seen) = match reply.contents {
        Contents::Status(status) => serving(status),
        Contents::Refused(code, message) => {
            let (serving, reason) = refusal(code);
            let text = if message.is_empty() {
                format!("gRPC status {code:?}")
            } else {
                format!("gRPC status {code:?}: {message}")
            };
            (serving, Outcome::Failure(reason), text)
        }
        Contents::Broken(problem) => return Err(Fault::new(Reason::Protocol, problem)),
    };
    trace.answer = serving.map_or(Answer::None, Answer::Grpc);
    match outcome {
        Outcome::Success => Ok(()),
        Outcome::Warning(_) | Outcome::Failure(_) | Outcome::Inconclusive(_) => {
            Err(Fault { outcome, detail: format!("{seen}; expected SERVING") })
        }
    }
}

/// Whether a fault that [`judge`] has worded says that the server does not accept the credentials.
pub(super) fn is_unauthenticated(fault: &Fault) -> bool {
    fault.detail.contains("gRPC status Unauthenticated")
}

fn serving(status: i32) -> (Option<Serving>, Outcome, String) {
    let serving = match ServingStatus::try_from(status) {
        Ok(ServingStatus::Serving) => Serving::Serving,
        Ok(ServingStatus::NotServing) => Serving::NotServing,
        Ok(ServingStatus::Unknown) => Serving::Unknown,
        Ok(ServingStatus::ServiceUnknown) => Serving::ServiceUnknown,
        Err(_) => {
            let seen = format!("unknown serving status {status}");
            return (None, Outcome::Failure(Reason::Protocol), seen);
        }
    };
    let outcome = match serving {
        Serving::Serving => Outcome::Success,
        Serving::Unknown
        | Serving::NotServing
        | Serving::ServiceUnknown
        | Serving::Unimplemented => Outcome::Failure(Reason::NotServing),
    };
    (Some(serving), outcome, serving.to_string())
}

fn refusal(code: Code) -> (Option<Serving>, Reason) {
    match code {
        Code::NotFound => (Some(Serving::ServiceUnknown), Reason::NotServing),
        Code::Unimplemented => (Some(Serving::Unimplemented), Reason::Protocol),
        Code::DeadlineExceeded => (None, Reason::TimeoutResponse),
        Code::Ok
        | Code::Cancelled
        | Code::Unknown
        | Code::InvalidArgument
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Internal
        | Code::Unavailable
        | Code::DataLoss
        | Code::Unauthenticated => (None, Reason::Status),
    }
}
