//! The HTTP client for the daemon's own calls: alerts, webhooks, lists of targets and traces.
//!
//! A [`Client`] talks to one URL. It gives each attempt a timeout, repeats what may succeed later
//! (`retry`), and leaves a server alone that keeps failing (`breaker`). Probes do not use it: they
//! measure single attempts.

use std::{error::Error as StdError, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::Full;
use hyper_util::{
    client::legacy,
    rt::{TokioExecutor, TokioTimer},
};
use tonic::transport::{Channel, Endpoint};
use tower::{ServiceExt as _, service_fn};
use url::Url;

mod breaker;
mod connector;
pub(crate) mod exchange;
mod retry;
#[cfg(test)]
mod tests;

use self::{breaker::Breaker, connector::Connector};
use super::{build, metrics::outbound::Outbound as Metrics};
use crate::probe::{
    http::{Auth, User},
    tls,
};

/// The timeout of one attempt, unless a destination has its own.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of a response body: a list of a million targets.
const MAX_BODY: usize = 64 << 20;

/// Where a client sends to, and how.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Destination {
    /// Without credentials.
    url: Url,
    auth: Option<Auth>,
    tls: tls::Spec,
    pub(crate) timeout: Duration,
}

/// Why a request failed. The text never contains the URL's path or query, which may be secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Transport(String),
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error("the server answered {status}")]
    Status { status: StatusCode, retry_after: Option<Duration> },
    #[error("not sent, because earlier requests failed")]
    CircuitOpen,
}

impl Destination {
    /// Checks the URL and reads the files once. Credentials in the URL replace `auth`.
    pub(crate) fn new(url: &str, auth: Option<&Auth>, tls: &tls::Spec) -> Result<Self, String> {
        let mut url = Url::parse(url)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"))
            .filter(|url| url.as_str().parse::<Uri>().is_ok())
            .ok_or("expected a URL that begins with `http://` or `https://`")?;
        url.set_fragment(None);
        let own = User::take(&mut url).map(|user| Auth { user: Some(user), ..Auth::default() });
        let auth = own.or_else(|| auth.cloned());
        if let Some(auth) = &auth {
            auth.header().map_err(|error| causes(&error))?;
        }
        tls.client_config().map_err(|error| causes(&error))?;
        Ok(Self { url, auth, tls: tls.clone(), timeout: TIMEOUT })
    }

    /// Its `host:port`.
    pub(crate) fn address(&self) -> String {
        let port = self.url.port_or_known_default().unwrap_or_default();
        format!("{}:{port}", self.url.host_str().unwrap_or_default())
    }

    pub(crate) const fn url(&self) -> &Url {
        &self.url
    }

    /// A channel for gRPC calls, which connects when it is first used.
    pub(crate) fn grpc_channel(&self) -> Channel {
        let uri: Uri = self.url.as_str().parse().expect("a destination has a URI");
        let connector = Connector { tls: Arc::new(self.tls.clone()), is_http2: true };
        // tonic would want to do TLS itself for `https`, so its own address is a placeholder.
        let endpoint = Endpoint::from_static("http://localhost").origin(uri.clone());
        endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
            connector.clone().oneshot(uri.clone())
        }))
    }

    /// The same with `suffix` at the end of the path, unless it is there already.
    pub(crate) fn ending_in(mut self, suffix: &str) -> Self {
        let path = self.url.path().trim_end_matches('/');
        let path = format!("{}{suffix}", path.strip_suffix(suffix).unwrap_or(path));
        self.url.set_path(&path);
        self
    }
}

/// A client for one destination.
#[derive(Debug)]
pub(crate) struct Client {
    destination: Destination,
    name: String,
    http: legacy::Client<Connector, Full<Bytes>>,
    breaker: Breaker,
}

impl Client {
    pub(crate) fn new(destination: Destination, metrics: &Metrics) -> Self {
        let name = metrics.unique_name(&destination.url.origin().ascii_serialization());
        let http = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_max_idle_per_host(1)
            .build(Connector { tls: Arc::new(destination.tls.clone()), is_http2: false });
        let breaker = Breaker::new(metrics.of(&name));
        Self { destination, name, http, breaker }
    }

    /// The destination in metrics and logs: its scheme, host and port.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Waits until the circuit breaker lets a request through.
    pub(crate) async fn ready(&self) {
        self.breaker.ready().await;
    }

    /// Sends a request, again if need be, until it is answered with a status of 2xx.
    pub(crate) async fn send(
        &self,
        method: Method,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Response<Bytes>, Error> {
        self.call(|| async {
            self.attempt(self.request(method.clone(), headers.clone(), body.clone())?).await
        })
        .await
    }

    /// Makes any call to the destination, with the timeout, the retries and the circuit breaker.
    pub(crate) async fn call<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let timeout = self.destination.timeout;
        retry::run(&self.breaker, || async {
            tokio::time::timeout(timeout, attempt()).await.unwrap_or(Err(Error::Timeout(timeout)))
        })
        .await
    }

    /// A channel for gRPC calls to the destination, which connects when it is first used.
    pub(crate) fn grpc_channel(&self) -> Channel {
        self.destination.grpc_channel()
    }

    /// Posts a JSON document.
    pub(crate) async fn post_json(&self, body: Vec<u8>) -> Result<(), Error> {
        let json = (header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        self.send(Method::POST, HeaderMap::from_iter([json]), body.into()).await.map(drop)
    }

    /// Reads the credentials for every request, so that they may rotate.
    fn request(
        &self,
        method: Method,
        mut headers: HeaderMap,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, Error> {
        if let Some(auth) = &self.destination.auth {
            let value = auth.header().map_err(|error| Error::transport(&error))?;
            let mut value = HeaderValue::try_from(value).map_err(|e| Error::transport(&e))?;
            value.set_sensitive(true);
            headers.insert(header::AUTHORIZATION, value);
        }
        let mut request = Request::builder()
            .method(method)
            .uri(self.destination.url.as_str())
            .header(header::USER_AGENT, format!("rollcall/{}", build::VERSION))
            .body(Full::new(body))
            .map_err(|error| Error::transport(&error))?;
        request.headers_mut().extend(headers);
        Ok(request)
    }

    async fn attempt(&self, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, Error> {
        // The outermost error only says that it is the client's.
        let response = self.http.request(request).await;
        let response = response.map_err(|e| Error::transport(e.source().unwrap_or(&e)))?;
        if !response.status().is_success() {
            let retry_after = retry::retry_after(response.headers());
            return Err(Error::Status { status: response.status(), retry_after });
        }
        exchange::read_body(response).await
    }
}

impl Error {
    fn transport(error: &dyn StdError) -> Self {
        Self::Transport(causes(error))
    }

    /// Whether the same request may succeed a moment later.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Status { status, .. } => matches!(status.as_u16(), 408 | 429 | 500 | 502..=504),
            Self::Transport(_) | Self::Timeout(_) | Self::CircuitOpen => true,
        }
    }
}

/// An error with its causes, on one line.
fn causes(error: &dyn StdError) -> String {
    let chain = std::iter::successors(Some(error), |&error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
