//! A tower service that sends each request to an instance of a service.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderMap, Request, Response, Uri, uri::Scheme};
use http_body::{Body as _, Frame, SizeHint};
use hyper_util::{
    client::legacy::Client,
    rt::{TokioExecutor, TokioTimer},
};
use tokio::time::timeout;
use tonic::{Code, Status, body::Body};

use crate::{
    Discovery, Error, Pick, Tls,
    error::with_causes,
    tls::{Connector, Dialer},
};

/// Balances requests over the instances of a service. Clones share their connections.
///
/// It is a [`tower::Service`], which generated gRPC clients take in place of tonic's channel. Of a
/// request's URI only the path and the query count. A call that reaches no instance fails with
/// `UNAVAILABLE`. None is retried, since only the caller knows whether that is safe; a retry after
/// `UNAVAILABLE` for a broken connection goes to another instance.
#[derive(Debug, Clone)]
pub struct Channel {
    discovery: Discovery,
    http: Client<Connector, Body>,
    scheme: Scheme,
    timeout: Option<Duration>,
}

/// The settings of a [`Channel`].
#[derive(Debug, Clone)]
#[must_use]
pub struct ChannelBuilder {
    discovery: Discovery,
    tls: Option<Tls>,
    timeout: Option<Duration>,
    is_http1: bool,
}

impl ChannelBuilder {
    /// Calls the instances over TLS.
    pub fn tls(self, tls: Tls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// How long the head of a response may take. A later one is `DEADLINE_EXCEEDED`, and counts against
    /// the instance. Default: any time.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Speaks HTTP/1.1 instead of HTTP/2.
    pub fn http1(self) -> Self {
        Self { is_http1: true, ..self }
    }

    /// Reads the files of TLS. It does not connect yet.
    pub fn build(self) -> Result<Channel, Error> {
        Ok(match self.tls.as_ref().map(Tls::load).transpose()? {
            Some(dialer) => self.with(dialer, Scheme::HTTPS),
            None => self.with(Dialer::plain(), Scheme::HTTP),
        })
    }

    fn with(self, dialer: Dialer, scheme: Scheme) -> Channel {
        let http = Client::builder(TokioExecutor::new())
            .http2_only(!self.is_http1)
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .build(dialer.connector(self.is_http1));
        Channel { discovery: self.discovery, http, scheme, timeout: self.timeout }
    }
}

impl Channel {
    /// A channel for gRPC or HTTP/2, without TLS.
    pub fn new(discovery: &Discovery) -> Self {
        Self::builder(discovery).with(Dialer::plain(), Scheme::HTTP)
    }

    /// A channel with other settings.
    pub fn builder(discovery: &Discovery) -> ChannelBuilder {
        ChannelBuilder { discovery: discovery.clone(), tls: None, timeout: None, is_http1: false }
    }

    async fn send(self, mut request: Request<Body>) -> Result<Response<Body>, Status> {
        let pick = self.discovery.pick().map_err(|error| Status::unavailable(error.to_string()))?;
        let address = pick.instance().address();
        let path = request.uri().path_and_query().map_or("/", http::uri::PathAndQuery::as_str);
        let uri =
            Uri::builder().scheme(self.scheme).authority(&*address).path_and_query(path).build();
        *request.uri_mut() = match uri {
            Ok(uri) => uri,
            Err(error) => return Err(unreachable(pick, &error)),
        };
        let patience = self.timeout.unwrap_or(Duration::MAX);
        let response = match timeout(patience, self.http.request(request)).await {
            Ok(Ok(response)) => response.map(Body::new),
            Ok(Err(error)) => return Err(unreachable(pick, &error)),
            Err(_) => {
                pick.failed();
                let text = format!("{address}: no answer within {patience:?}");
                return Err(Status::deadline_exceeded(text));
            }
        };
        if response.status().is_server_error() || reports_fault(response.headers()) {
            pick.failed();
        } else if response.body().is_end_stream() {
            pick.succeeded();
        } else {
            return Ok(response.map(|body| Body::new(Tracked { body, pick: Some(pick) })));
        }
        Ok(response)
    }
}

impl<B> tower::Service<Request<B>> for Channel
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<tower::BoxError>,
{
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        Box::pin(self.clone().send(request.map(Body::new)))
    }
}

/// Ejects the instance, and returns the error of the call.
fn unreachable(pick: Pick, error: &(dyn std::error::Error + 'static)) -> Status {
    let status = Status::unavailable(with_causes(&pick.instance().address(), Some(error)));
    pick.unreachable();
    status
}

/// Whether headers or trailers hold a gRPC status that blames the server.
fn reports_fault(headers: &HeaderMap) -> bool {
    matches!(
        headers.get("grpc-status").map(|code| Code::from_bytes(code.as_bytes())),
        Some(
            Code::Unknown
                | Code::DeadlineExceeded
                | Code::Internal
                | Code::Unavailable
                | Code::DataLoss
        )
    )
}

/// The body of a response, whose end is the end of the call.
struct Tracked {
    body: Body,
    pick: Option<Pick>,
}

impl http_body::Body for Tracked {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let next = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let Some(pick) = self.pick.take() else { return Poll::Ready(next) };
        match &next {
            Some(Err(status)) => {
                let text = format!("{}: {}", pick.instance().address(), status.message());
                pick.unreachable();
                return Poll::Ready(Some(Err(Status::unavailable(text))));
            }
            Some(Ok(frame)) if frame.trailers_ref().is_some_and(reports_fault) => pick.failed(),
            Some(Ok(frame)) if frame.is_data() && !self.body.is_end_stream() => {
                self.pick = Some(pick);
            }
            Some(Ok(_)) | None => pick.succeeded(),
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
