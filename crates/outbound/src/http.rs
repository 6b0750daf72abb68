//! The HTTP client for the daemon's own calls: alerts, webhooks, lists of targets and traces.
//!
//! A [`Client`] talks to one URL. It gives each attempt a timeout, repeats what may succeed later
//! (`retry`), and leaves a server alone that keeps failing (`breaker`). Probes do not use it: they
//! measure single attempts.

use std::{
    error::Error as StdError,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::{
    client::legacy,
    rt::{TokioExecutor, TokioTimer},
};
use tokio::time::{Instant, timeout};
use tonic::transport::{Channel, Endpoint};
use tower::{ServiceExt as _, service_fn};
use url::Url;

mod breaker;
mod connector;
mod dial;
pub mod exchange;
mod fence;
mod forwarded;
pub mod headers;
mod names;
mod redirect;
mod replicas;
mod retry;
#[cfg(test)]
mod tests;

pub use self::fence::Fence;
pub(crate) use self::names::Names;
use self::{
    breaker::Breaker, connector::Connector, headers::Headers, names::Resolver, replicas::Replicas,
};

use rollcall_model::{clock::Timestamp, error::with_causes, sync::Mutex};
use rollcall_probe::{
    http::{AuthSpec, User},
    tls,
};
use rollcall_runtime::{build, printable};

use super::{
    Outbound,
    proxy::{Proxies, Proxy},
};

/// The timeout of one attempt, unless a destination has its own.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of a response body: a list of a million targets.
const MAX_BODY: usize = 64 << 20;

/// How long connections are used. A name may have moved while its old server still answers.
pub(crate) const MAX_CONNECTION_AGE: Duration = Duration::from_secs(5 * 60);

/// How much of a refusal's body is shown as its reason, in characters, and how long it is waited for.
const MAX_REASON: usize = 300;
const REASON_WAIT: Duration = Duration::from_secs(1);

/// Where a client sends to, and how.
#[derive(Debug, Clone, PartialEq)]
pub struct Destination {
    /// Without credentials.
    url: Url,
    auth: Option<AuthSpec>,
    tls: tls::Spec,
    headers: Headers,
    /// What requests have in their bodies, and answers must not reveal.
    secrets: Vec<String>,
    proxy: Option<Proxy>,
    pub(crate) timeout: Duration,
}

/// Why a request failed. The text never contains the URL's path or query, which may be secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No connection was made, so nothing was sent.
    #[error("{0}")]
    Connect(String),
    #[error("{0}")]
    Transport(String),
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    /// The reason is the start of the body, if the receiver of a notification has sent one.
    #[error("the server answered {status}{}{reason}", if reason.is_empty() { "" } else { ": " })]
    Status { status: StatusCode, retry_after: Option<Duration>, reason: String },
    #[error("not sent, because earlier requests failed")]
    CircuitOpen,
}

impl Destination {
    /// Checks the URL and reads the files once. Credentials in the URL replace `auth`.
    pub fn new(url: &str, auth: Option<&AuthSpec>, tls: &tls::Spec) -> Result<Self, String> {
        let mut url = Url::parse(url)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"))
            .filter(|url| url.as_str().parse::<Uri>().is_ok())
            .ok_or("expected a URL that begins with `http://` or `https://`")?;
        url.set_fragment(None);
        let own =
            User::take(&mut url).map(|user| AuthSpec { user: Some(user), ..AuthSpec::default() });
        let auth = own.or_else(|| auth.cloned());
        if let Some(auth) = &auth {
            auth.header().map_err(|error| with_causes(&error))?;
        }
        tls.client_config().map_err(|error| with_causes(&error))?;
        let (headers, secrets) = Default::default();
        Ok(Self { url, auth, tls: tls.clone(), headers, secrets, proxy: None, timeout: TIMEOUT })
    }

    /// The same with further headers, which replace those of a request. Reads their files once.
    pub fn with_headers(self, headers: &Headers) -> Result<Self, String> {
        headers::read(headers)?;
        Ok(Self { headers: headers.clone(), ..self })
    }

    /// The values of the headers that may say who is calling, as they are now.
    pub fn credentials(&self) -> Vec<String> {
        let headers = headers::read(&self.headers).unwrap_or_default();
        let values = headers.iter().filter(|(name, _)| *name != header::CONTENT_TYPE);
        let values = values.filter_map(|(_, value)| Some(value.to_str().ok()?.to_owned()));
        values.chain(self.auth.as_ref().and_then(|auth| auth.header().ok())).collect()
    }

    /// The same with a secret that is taken out of answers.
    pub fn hiding(mut self, secret: &str) -> Self {
        self.secrets.push(secret.to_owned());
        self
    }

    /// Removes the last segment of the path and returns it; `None` if there is none.
    pub fn pop_segment(&mut self) -> Option<String> {
        let (rest, last) = self.url.path().trim_end_matches('/').rsplit_once('/')?;
        let (rest, last) = (format!("{rest}/"), last.to_owned());
        self.url.set_path(&rest);
        Some(last)
    }

    /// The same, reached through the proxy that is chosen for it, if any.
    pub(super) fn through(self, proxies: &Proxies) -> Self {
        Self { proxy: proxies.choose(&self.uri()), ..self }
    }

    /// The proxy, if it forwards HTTP requests; those that are encrypted go through a tunnel.
    fn forwarder(&self) -> Option<&Proxy> {
        self.proxy.as_ref().filter(|_| self.url.scheme() == "http")
    }

    fn uri(&self) -> Uri {
        self.url.as_str().parse().expect("a destination has a URI")
    }

    /// Its `host:port`.
    pub fn address(&self) -> String {
        let port = self.url.port_or_known_default().unwrap_or_default();
        format!("{}:{port}", self.url.host_str().unwrap_or_default())
    }

    pub const fn url(&self) -> &Url {
        &self.url
    }

    /// The host that connections are made to: its own, or its proxy's.
    pub fn first_hop(&self, proxies: &Proxies) -> String {
        let uri = proxies.choose(&self.uri()).map_or_else(|| self.uri(), |proxy| proxy.uri);
        uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned()
    }

    /// The last known addresses of its [first hop](Self::first_hop).
    pub fn known_addresses(&self, outbound: &Outbound) -> Vec<SocketAddr> {
        let port = match outbound.proxies.choose(&self.uri()) {
            Some(proxy) => proxy.uri.port_u16(),
            None => self.url.port_or_known_default(),
        };
        let known = outbound.names.known(&self.first_hop(&outbound.proxies));
        known.iter().map(|it| SocketAddr::new(it.ip(), port.unwrap_or(80))).collect()
    }

    fn pool(&self, resolver: &Resolver) -> Pool {
        legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_max_idle_per_host(1)
            .build(Connector {
                to: Arc::new(self.clone()),
                resolver: resolver.clone(),
                is_http2: false,
            })
    }

    /// A channel for gRPC calls, which connects when it is first used.
    pub(crate) fn grpc_channel(&self) -> Channel {
        let uri = self.uri();
        let connector =
            Connector { to: Arc::new(self.clone()), resolver: Resolver::System, is_http2: true };
        // tonic would want to do TLS itself for `https`, so its own address is a placeholder.
        let endpoint = Endpoint::from_static("http://localhost").origin(uri.clone());
        endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
            connector.clone().oneshot(uri.clone())
        }))
    }

    /// The same with `suffix` at the end of the path, unless it is there already.
    pub fn ending_in(mut self, suffix: &str) -> Self {
        let path = self.url.path().trim_end_matches('/');
        let path = format!("{}{suffix}", path.strip_suffix(suffix).unwrap_or(path));
        self.url.set_path(&path);
        self
    }

    /// Reads the credentials for every request, so that they may rotate.
    fn request(
        &self,
        method: Method,
        mut headers: HeaderMap,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, Error> {
        headers.extend(headers::read(&self.headers).map_err(Error::Transport)?);
        if let Some(auth) = &self.auth {
            let value = auth.header().map_err(|error| Error::transport(&error))?;
            let mut value = HeaderValue::try_from(value).map_err(|e| Error::transport(&e))?;
            value.set_sensitive(true);
            headers.insert(header::AUTHORIZATION, value);
        }
        let mut request = Request::builder()
            .method(method)
            .uri(self.url.as_str())
            .header(header::USER_AGENT, format!("rollcall/{}", build::VERSION))
            .body(Full::new(body))
            .map_err(|error| Error::transport(&error))?;
        request.headers_mut().extend(headers);
        Ok(request)
    }

    async fn attempt(
        &self,
        pool: &Pool,
        mut request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, Error> {
        let forwarder = self.forwarder();
        forwarder.map(|proxy| proxy.address(request.headers_mut())).transpose()?;
        let response = pool.request(request).await.map_err(|error| {
            // The outermost error only says that it is the client's.
            let text = with_causes(error.source().unwrap_or(&error));
            if error.is_connect() { Error::Connect(text) } else { Error::Transport(text) }
        })?;
        forwarder.map(|proxy| proxy.admitted(response.status())).transpose()?;
        Ok(response)
    }
}

/// A client for one destination.
#[derive(Debug)]
pub struct Client {
    destination: Destination,
    name: String,
    connections: Mutex<Connections>,
    replicas: Replicas,
    resolver: Resolver,
    /// For where a redirect leads.
    proxies: Proxies,
    breaker: Arc<Breaker>,
    /// How often a call is repeated at most.
    retries: usize,
    fence: Fence,
}

/// What others can see of a client.
#[derive(Debug, Clone)]
pub struct Handle {
    name: String,
    breaker: Arc<Breaker>,
}

impl Handle {
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether its last request has failed, and is recent.
    pub fn is_failing(&self) -> bool {
        self.breaker.is_failing()
    }
}

type Pool = legacy::Client<Connector, Full<Bytes>>;

/// A pool, with the time when it was made.
#[derive(Debug, Default)]
struct Connections(Option<(Pool, Instant)>);

impl Connections {
    /// Those to use now. Requests that are under way keep the older ones.
    fn pool(&mut self, to: &Destination, resolver: &Resolver) -> Pool {
        self.0.take_if(|(_, made)| made.elapsed() >= MAX_CONNECTION_AGE);
        self.0.get_or_insert_with(|| (to.pool(resolver), Instant::now())).0.clone()
    }
}

impl Client {
    pub fn new(destination: Destination, outbound: &Outbound) -> Self {
        let destination = destination.through(&outbound.proxies);
        let name = outbound.unique_name(&destination.url.origin().ascii_serialization());
        Self {
            breaker: Breaker::new(outbound.of(&name), Error::is_transient).into(),
            destination,
            name,
            connections: Mutex::default(),
            replicas: Replicas::default(),
            resolver: Resolver::System,
            proxies: outbound.proxies.clone(),
            retries: retry::RETRIES,
            fence: Fence::default(),
        }
    }

    /// A client for notifications, which works without DNS. They are retried one by one, so only an outage of the
    /// whole receiver is this client's to retry and to wait for.
    pub fn for_notifications(destination: Destination, outbound: &Outbound) -> Self {
        let client = Self::new(destination, outbound);
        let breaker = Breaker::new(outbound.of(&client.name), Error::is_outage).into();
        Self { breaker, resolver: Resolver::Remembering(outbound.names.clone()), ..client }
    }

    /// The same with one attempt for each call.
    pub fn without_retries(self) -> Self {
        Self { retries: 0, ..self }
    }

    /// The same, whose calls wait while a fence is closed.
    pub fn behind(self, fence: Fence) -> Self {
        Self { fence, ..self }
    }

    pub fn handle(&self) -> Handle {
        Handle { name: self.name.clone(), breaker: Arc::clone(&self.breaker) }
    }

    pub const fn url(&self) -> &Url {
        &self.destination.url
    }

    fn pool(&self) -> Pool {
        self.connections.lock().pool(&self.destination, &self.resolver)
    }

    /// The destination in metrics and logs: its scheme, host and port.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Waits until the circuit breaker lets a request through.
    pub async fn ready(&self) {
        self.breaker.ready().await;
    }

    /// Sends a request, again if need be, until it is answered with a status of 2xx.
    pub async fn send(
        &self,
        method: Method,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Response<Bytes>, Error> {
        self.call(|| async {
            let request =
                self.destination.request(method.clone(), headers.clone(), body.clone())?;
            let response = self.attempt(request).await?;
            if !response.status().is_success() {
                return Err(self.refusal(response.status(), response.headers(), String::new()));
            }
            exchange::read_body(response).await
        })
        .await
    }

    /// Makes any call to the destination, with the timeout, the retries and the circuit breaker.
    pub(crate) async fn call<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let limit = self.destination.timeout;
        let attempts = retry::run(&self.breaker, self.retries, || async {
            timeout(limit, attempt()).await.unwrap_or(Err(Error::Timeout(limit)))
        });
        self.fence.guard(Box::pin(attempts)).await.map_err(|error| {
            match self.destination.forwarder() {
                Some(proxy) => proxy.named_in(error),
                None => error,
            }
        })
    }

    /// A channel for gRPC calls to the destination, which connects when it is first used.
    pub(crate) fn grpc_channel(&self) -> Channel {
        self.destination.grpc_channel()
    }

    /// Posts a JSON document once the circuit breaker allows it. The answer has the start of its body.
    pub async fn post_json(&self, body: Vec<u8>) -> Result<Response<String>, Error> {
        let body = Bytes::from(body);
        self.ready().await;
        self.call(|| self.post_once(self.pool(), body.clone())).await
    }

    async fn post_once(&self, pool: Pool, body: Bytes) -> Result<Response<String>, Error> {
        let json = (header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let request = self.destination.request(Method::POST, HeaderMap::from_iter([json]), body)?;
        let (head, answer) = self.destination.attempt(&pool, request).await?.into_parts();
        // The status decides: a body that breaks off must not make a delivery count as failed.
        let text = self.excerpt(answer).await;
        if head.status.is_success() {
            return Ok(Response::from_parts(head, text));
        }
        Err(self.refusal(head.status, &head.headers, text))
    }

    async fn attempt(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>, Error> {
        self.destination.attempt(&self.pool(), request).await
    }

    fn refusal(&self, status: StatusCode, headers: &HeaderMap, reason: String) -> Error {
        let retry_after = retry::retry_after(self.destination.url.path(), headers);
        Error::Status { status, retry_after, reason }
    }

    /// The start of a body on one line, without the secrets of the request, which error pages repeat.
    async fn excerpt(&self, mut body: Incoming) -> String {
        let mut bytes = Vec::new();
        let reading = async {
            while bytes.len() < 16 << 10
                && let Some(Ok(frame)) = body.frame().await
            {
                bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            }
        };
        drop(timeout(REASON_WAIT, reading).await);
        let mut text =
            String::from_utf8_lossy(&bytes).split_whitespace().collect::<Vec<_>>().join(" ");
        let url = &self.destination.url;
        // Short parts are words such as `api`, and too short to be a secret.
        let parts = url.path().split('/').chain(url.query().unwrap_or_default().split(['&', '=']));
        let proxy = self.destination.forwarder().and_then(|proxy| proxy.credentials().ok()?);
        let mut sent = self.destination.credentials();
        sent.extend(proxy.and_then(|value| Some(value.to_str().ok()?.to_owned())));
        let words = sent.iter().flat_map(|value| value.split(' '));
        let secrets = parts.chain(words).chain(self.destination.secrets.iter().map(String::as_str));
        for secret in secrets.filter(|part| part.len() >= 8) {
            text = text.replace(secret, "[hidden]");
        }
        printable::line(&text.chars().take(MAX_REASON).collect::<String>()).into_owned()
    }
}

impl Error {
    fn transport(error: &dyn StdError) -> Self {
        Self::Transport(with_causes(error))
    }

    /// The status of the answer, if there was one.
    pub const fn status(&self) -> Option<StatusCode> {
        match self {
            Self::Status { status, .. } => Some(*status),
            Self::Connect(_) | Self::Transport(_) | Self::Timeout(_) | Self::CircuitOpen => None,
        }
    }

    /// Whether the same request may succeed a moment later.
    pub(crate) fn is_transient(&self) -> bool {
        self.is_outage() || self.status() == Some(StatusCode::INTERNAL_SERVER_ERROR)
    }

    /// Whether any other request would probably have failed too.
    pub fn is_outage(&self) -> bool {
        let asks_for_pause = matches!(self, Self::Status { retry_after: Some(_), .. });
        self.status().is_none_or(|status| {
            matches!(status.as_u16(), 408 | 429 | 502..=504)
                || (asks_for_pause && status.is_server_error())
        })
    }

    /// Whether the server has refused this very body, and always will.
    pub fn is_about_content(&self) -> bool {
        self.status().is_some_and(|status| matches!(status.as_u16(), 400 | 409 | 413 | 415 | 422))
    }

    /// Whether the server cannot have seen the request.
    pub const fn is_unsent(&self) -> bool {
        matches!(self, Self::Connect(_) | Self::CircuitOpen)
    }
}

/// The time of an answer by the server's clock, to the second.
pub fn date(headers: &HeaderMap) -> Option<Timestamp> {
    parse_date(headers.get(header::DATE)?.to_str().ok()?)
}

fn parse_date(text: &str) -> Option<Timestamp> {
    let since_epoch = httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(Timestamp::default().after(since_epoch))
}
