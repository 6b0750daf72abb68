//! A connection on which a target is also watched. It is the library's, driven continuously by its
//! own tasks, but opened in phases that are measured like those of any other probe.

use std::{
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http_body::Frame;
use http_body_util::{BodyExt, combinators::MapFrame};
use hyper::{
    body::Incoming,
    client::conn::http2::{Builder, SendRequest},
};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::JoinHandle,
    time::{Instant, sleep},
};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{
    Code,
    metadata::{MetadataMap, MetadataValue},
};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse, health_client::HealthClient};

use rollcall_model::{Outcome, Phase, Reason, error::with_distinct_causes};

use super::{
    Probe,
    answer::{Contents, MAX_HEADERS, MAX_MESSAGE, Reply},
    watch::{Stream, Watch},
};
use crate::{
    endpoint::Endpoint,
    fault::{self, Fault},
    http::{Allowance, Guarded},
    resolve::{self, Acknowledge, Close},
    tls,
    trace::Trace,
};

/// How long a connection may take to close gracefully. A target that reads lets it close at once;
/// one that never does would hold our descriptor forever.
const MAX_GOODBYE: Duration = Duration::from_secs(1);

/// The details of a status, which we do not need. The library panics if they are not valid base64.
const DETAILS: &str = "grpc-status-details-bin";

/// An open connection.
#[derive(Debug)]
pub(super) struct Channel {
    caller: Caller,
    driver: Driver,
    origin: http::Uri,
    peer: SocketAddr,
    certificate: Option<Arc<tls::Chain>>,
    fit_until: Instant,
    /// The `Watch` stream on this connection.
    stream: Option<Stream>,
}

/// The generated client of the health service.
pub(super) type Client = HealthClient<Caller>;

/// Adapts a connection to the generated client.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    sender: SendRequest<tonic::body::Body>,
    allowance: Allowance,
}

/// The body of a response, without trailers that the library cannot handle.
type Body = MapFrame<Incoming, fn(Frame<Bytes>) -> Frame<Bytes>>;

impl tower::Service<http::Request<tonic::body::Body>> for Caller {
    type Response = http::Response<Body>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, hyper::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.sender.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<tonic::body::Body>) -> Self::Future {
        let sent = self.sender.send_request(request);
        Box::pin(async move {
            let mut response = sent.await?;
            response.headers_mut().remove(DETAILS);
            Ok(response.map(|body| body.map_frame(without_details as fn(_) -> _)))
        })
    }
}

fn without_details(mut frame: Frame<Bytes>) -> Frame<Bytes> {
    if let Some(trailers) = frame.trailers_mut() {
        trailers.remove(DETAILS);
    }
    frame
}

/// The task that knows how a connection ended. It ends with its channel, and the connection's other
/// tasks soon after.
#[derive(Debug)]
struct Driver {
    task: JoinHandle<hyper::Result<()>>,
    _others: DropGuard,
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Runs a connection's other tasks, one of which transfers its data. Once cancelled, they have
/// [`MAX_GOODBYE`] left.
#[derive(Debug, Clone)]
struct Executor(CancellationToken);

impl<F> hyper::rt::Executor<F> for Executor
where
    F: Future<Output = ()> + Send + 'static,
{
    #[expect(
        clippy::disallowed_methods,
        reason = "the task belongs to a channel, which ends it; nobody waits for its result"
    )]
    fn execute(&self, task: F) {
        let cancelled = self.0.clone().cancelled_owned();
        tokio::spawn(async move {
            let overdue = async {
                cancelled.await;
                sleep(MAX_GOODBYE).await;
            };
            tokio::select! {
                () = task => {}
                () = overdue => {}
            }
        });
    }
}

impl Channel {
    /// Connects.
    pub(super) async fn open(
        probe: &Probe,
        endpoint: &Endpoint,
        trace: &mut Trace,
    ) -> Result<Self, Fault> {
        let origin = origin(probe, endpoint)?;
        // A kept connection is closed with a FIN, so that the target does not log a reset.
        let options = resolve::Options { close: Close::Fin, acknowledge: Acknowledge::Late };
        let stream = resolve::connect(endpoint, options, trace).await?;
        // Otherwise the kernel delays the request until the preface is acknowledged: 40 ms.
        stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
        resolve::give_up_after(trace.timeout() / 2, &stream);
        let peer = stream.peer_addr().map_err(|error| Fault::connect(&error))?;
        let (caller, driver) = match &probe.tls {
            None => handshake(stream, trace).await?,
            Some(tls) => {
                let stream = tls.connect(&endpoint.host, stream, trace).await?;
                tls::agrees_on_h2(&stream)?;
                handshake(stream, trace).await?
            }
        };
        let certificate = trace.certificate();
        let fit_until = trace.fit_until();
        Ok(Self { caller, driver, origin, peer, certificate, fit_until, stream: None })
    }

    pub(super) fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(super) fn certificate(&self) -> Option<Arc<tls::Chain>> {
        self.certificate.clone()
    }

    /// Whether another call can be made on it: it is open, and not too old.
    pub(super) fn is_fit(&self) -> bool {
        !self.caller.sender.is_closed() && Instant::now() < self.fit_until
    }

    /// Makes the call. An error is a failure of the connection, not the server's response.
    pub(super) async fn check(
        &mut self,
        request: tonic::Request<HealthCheckRequest>,
    ) -> Result<Reply, Fault> {
        self.caller.allowance.renew();
        if let Err(error) = self.caller.sender.ready().await {
            return Err(self.broken(connection_fault(&error)).await);
        }
        match self.client().check(request).await {
            Ok(response) => Ok(answered(&response)),
            // A status that was received has no cause; one made up for a broken connection does.
            Err(status) if std::error::Error::source(&status).is_some() => {
                Err(self.broken(connection_fault(&status)).await)
            }
            Err(status) => Ok(refused(&status)),
        }
    }

    /// Opens a `Watch` stream, if there is none and it is time to try.
    pub(super) fn watch(
        &mut self,
        watch: &Arc<Watch>,
        request: tonic::Request<HealthCheckRequest>,
        seen: Option<i32>,
    ) {
        if !self.stream.as_ref().is_some_and(Stream::is_open) {
            let allowance = self.caller.allowance.clone();
            self.stream = watch.open((self.client(), allowance), request, seen);
        }
    }

    fn client(&self) -> Client {
        HealthClient::with_origin(self.caller.clone(), self.origin.clone())
            .max_decoding_message_size(MAX_MESSAGE)
    }

    /// Why the connection broke. The call often knows only that it is gone; its driver, which ends
    /// with it, knows why.
    async fn broken(&mut self, fault: Fault) -> Fault {
        let is_gone = fault.outcome == Outcome::Failure(Reason::ConnectionReset);
        if is_gone && let Ok(Err(cause)) = (&mut self.driver.task).await {
            return connection_fault(&cause);
        }
        fault
    }
}

/// How long the response is valid, according to the server.
fn ttl(metadata: &MetadataMap) -> Option<Duration> {
    let value = ["ttl_seconds", "ttl-seconds"].iter().find_map(|name| metadata.get(*name))?;
    let seconds: u32 = value.to_str().ok()?.parse().ok()?;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()))
}

fn answered(response: &tonic::Response<HealthCheckResponse>) -> Reply {
    let content_type = response.metadata().get("content-type").map(MetadataValue::as_bytes);
    let is_grpc = content_type.is_none_or(|kind| kind.starts_with(b"application/grpc"));
    let contents = if is_grpc {
        Contents::Status(response.get_ref().status)
    } else {
        Contents::Broken("the response's content type is not application/grpc".to_owned())
    };
    Reply { contents, ttl: ttl(response.metadata()) }
}

fn refused(status: &tonic::Status) -> Reply {
    let (code, message) = (status.code(), status.message().to_owned());
    // The library's own errors for a message that is too large or violates the protocol.
    let is_its_own = match code {
        Code::OutOfRange => true,
        Code::Internal | Code::Unknown => {
            ["protocol error", "Unexpected EOF", "Missing response message", "failed to decode"]
                .iter()
                .any(|start| message.starts_with(start))
        }
        Code::Ok
        | Code::Cancelled
        | Code::InvalidArgument
        | Code::DeadlineExceeded
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::Unimplemented
        | Code::Unavailable
        | Code::DataLoss
        | Code::Unauthenticated => false,
    };
    let contents =
        if is_its_own { Contents::Broken(message) } else { Contents::Refused(code, message) };
    Reply { contents, ttl: ttl(status.metadata()) }
}

fn connection_fault(error: &(dyn std::error::Error + 'static)) -> Fault {
    if let Some(io) = fault::find_cause::<std::io::Error>(error) {
        // For a TLS alert, the HTTP/2 library preserves only this kind and the text.
        if io.kind() == std::io::ErrorKind::InvalidData {
            return Fault::new(Reason::TlsOther, io.to_string());
        }
        if io.kind() == std::io::ErrorKind::QuotaExceeded {
            return Fault::new(Reason::Protocol, io.to_string());
        }
        return Fault::exchange(io);
    }
    // What is not a frame seems to be a long one.
    let is_no_frame = |error: &h2::Error| {
        error.is_library() && error.reason() == Some(h2::Reason::FRAME_SIZE_ERROR)
    };
    if fault::find_cause(error).is_some_and(is_no_frame) {
        let detail = format!("{}: its response is not a valid frame", fault::NO_HTTP2);
        return Fault::new(Reason::Protocol, detail);
    }
    let is_cut = fault::find_cause::<hyper::Error>(error).is_some_and(|error| {
        error.is_canceled() || error.is_closed() || error.is_incomplete_message()
    });
    let reason = if is_cut { Reason::ConnectionReset } else { Reason::Protocol };
    Fault::new(reason, with_distinct_causes(error))
}

async fn handshake<S>(stream: S, trace: &mut Trace) -> Result<(Caller, Driver), Fault>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    trace.enter(Phase::Exchange);
    let others = CancellationToken::new();
    let guard = others.clone().drop_guard();
    let allowance = Allowance::new();
    let stream = Guarded::new(stream, allowance.clone());
    let (sender, connection) = Builder::new(Executor(others))
        .max_header_list_size(MAX_HEADERS)
        .initial_stream_window_size(u32::from(u16::MAX))
        .initial_connection_window_size(u32::from(u16::MAX))
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| connection_fault(&error))?;
    Ok((Caller { sender, allowance }, Driver { task: drive(connection), _others: guard }))
}

#[expect(
    clippy::disallowed_methods,
    reason = "the task belongs to its channel, which aborts it; its end is a failed probe"
)]
fn drive<S>(
    connection: hyper::client::conn::http2::Connection<TokioIo<S>, tonic::body::Body, Executor>,
) -> JoinHandle<hyper::Result<()>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    tokio::spawn(connection)
}

fn origin(probe: &Probe, endpoint: &Endpoint) -> Result<http::Uri, Fault> {
    http::Uri::builder()
        .scheme(if probe.tls.is_some() { "https" } else { "http" })
        .authority(&*probe.authority(endpoint))
        .path_and_query("/")
        .build()
        .map_err(|error| Fault::ours(format!("no valid authority: {error}")))
}
