//! The accept loop: serves connections, within limits, until told to stop.
//!
//! A listener serves at most `max_connections` at once; further ones stay in the kernel's queue. A
//! client address may not hold more of them than are still free, so there is always room for others:
//! one client gets at most half, two get at most a third each. Switches share a buffer between their
//! ports this way (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet
//! switches", IEEE/ACM Transactions on Networking 6(2), 1998).
//!
//! When told to stop, it accepts no more connections, closes idle ones at once, and returns when
//! the requests in flight have been answered. The caller decides how long that may take: dropping
//! the future cuts off the rest.

use std::{
    convert::Infallible, error::Error as StdError, io, net::IpAddr, pin::pin, sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use http::{Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
};
use prometheus::IntCounter;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::{JoinError, JoinSet},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tower::{Service, ServiceExt as _};
use tracing::{debug, error, warn};

use super::{
    Limits, View,
    clients::{Clients, Held},
    grpc, router,
    socket::Socket,
};

/// How long a connection may be idle before a request, and how long a client may take to send a
/// request's head; hyper has a single timeout for both. It is longer than clients keep idle
/// connections for reuse (90 s in Go). If we closed a connection while the client was sending, the
/// client would not know whether the request had arrived, and would not retry a write.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a client may leave sent data unread before the kernel closes the connection.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Delay after accept has failed for lack of file descriptors or memory: long enough not to spin,
/// short enough not to be noticed once they are available again.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Interval of HTTP/2 pings and of TCP keep-alives. The latter detect clients that have disappeared
/// while waiting for a slow response.
const KEEP_ALIVE: Duration = Duration::from_secs(30);

/// Maximum number of concurrent requests on an HTTP/2 connection.
const MAX_STREAMS: u32 = 256;

/// Maximum size of a request's head, in bytes. Long filters and tokens fit; hyper's own limit is
/// 400 KiB.
const MAX_HEAD: usize = 64 * 1024;

/// What an HTTP client with too many connections is sent before a further one is closed.
const TOO_MANY: &[u8] = b"HTTP/1.1 429 Too Many Requests\r\nconnection: close\r\n\
    content-type: text/plain; charset=utf-8\r\n\r\n\
    too many connections from this address; see limits.max_connections\n";

/// The address a request came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Peer(pub(super) IpAddr);

/// Serves the HTTP API and `/metrics` until `stop`, and then until the last request is answered.
pub async fn http(listener: TcpListener, view: View, limits: Limits, stop: CancellationToken) {
    let room = ConnectionLimit::new(&limits, &view, TOO_MANY);
    http1(listener, room, router::router(view, &limits, stop.clone()), stop).await;
}

/// Like [`http`], but serves only `/metrics`, `/-/healthy` and `/-/ready`.
pub(crate) async fn metrics(
    listener: TcpListener,
    view: View,
    limits: Limits,
    stop: CancellationToken,
) {
    let room = ConnectionLimit::new(&limits, &view, TOO_MANY);
    http1(listener, room, router::monitoring_router(view, &limits, stop.clone()), stop).await;
}

async fn http1(
    listener: TcpListener,
    room: ConnectionLimit,
    router: axum::Router,
    stop: CancellationToken,
) {
    let mut builder = auto::Builder::new(TokioExecutor::new()).http1_only();
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(MAX_HEAD)
        .half_close(false);
    run(listener, room, stop, Arc::new(builder), router).await;
}

/// Serves the gRPC health service until `stop`, and then until the last call has ended.
pub async fn grpc(listener: TcpListener, view: View, limits: Limits, stop: CancellationToken) {
    let room = ConnectionLimit::new(&limits, &view, b"");
    let service = grpc::service(view, &limits, stop.clone());
    let service = super::reflection::routes(stop.clone()).add_service(service).prepare();
    let mut builder = auto::Builder::new(TokioExecutor::new()).http2_only();
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .max_concurrent_streams(MAX_STREAMS);
    run(listener, room, stop, Arc::new(builder), service).await;
}

type Builder = Arc<auto::Builder<TokioExecutor>>;

async fn run<S, B>(
    listener: TcpListener,
    room: ConnectionLimit,
    stop: CancellationToken,
    builder: Builder,
    service: S,
) where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + Sync + 'static,
    S::Future: Send,
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn StdError + Send + Sync>>,
{
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            Some(ended) = connections.join_next() => {
                report(ended);
                continue;
            }
            accepted = accept(&listener, &room) => accepted,
        };
        let Some((stream, peer, permit)) = accepted else { continue };
        let served = connection(stream, peer, Arc::clone(&builder), service.clone(), stop.clone());
        connections.spawn(async move {
            served.await;
            drop(permit);
        });
    }
    drop(listener);
    while let Some(ended) = connections.join_next().await {
        report(ended);
    }
}

/// The places for a listener's connections.
struct ConnectionLimit {
    free: Arc<Semaphore>,
    clients: Clients,
    refused: IntCounter,
    api_error: &'static [u8],
}

/// The place of one connection.
type ConnectionPermit = (OwnedSemaphorePermit, Held);

impl ConnectionLimit {
    fn new(limits: &Limits, view: &View, api_error: &'static [u8]) -> Self {
        Self {
            free: Arc::new(Semaphore::new(limits.connections().min(Semaphore::MAX_PERMITS))),
            clients: Clients::default(),
            refused: view.metrics.connections_refused.clone(),
            api_error,
        }
    }

    /// Whether another connection of this client leaves enough room for others. If not, the client
    /// is told, unless it does not listen.
    fn admit(&self, client: IpAddr, stream: &TcpStream) -> Option<Held> {
        let free = self.free.available_permits();
        let fits = |_, own| if own as usize <= free { Ok(()) } else { Err(()) };
        let held = self.clients.give(client, fits).ok();
        if held.is_none() {
            self.refused.inc();
            drop(SockRef::from(stream).send(self.api_error));
        }
        held
    }
}

/// Waits for a free place, then for a connection; `None` if there is none to serve.
async fn accept(
    listener: &TcpListener,
    room: &ConnectionLimit,
) -> Option<(TcpStream, Peer, ConnectionPermit)> {
    let free = Arc::clone(&room.free).acquire_owned().await.expect("the semaphore is never closed");
    match listener.accept().await {
        Ok((stream, address)) => {
            let client = address.ip().to_canonical();
            let held = room.admit(client, &stream)?;
            if let Err(error) = prepare(&stream) {
                debug!(%error, "Cannot set connection options");
                return None;
            }
            Some((stream, Peer(client), (free, held)))
        }
        Err(error) if is_one_connections(&error) => None,
        Err(error) => {
            warn!(%error, "Cannot accept connections");
            sleep(ACCEPT_BACKOFF).await;
            None
        }
    }
}

/// Whether only the connection being accepted is lost, so that the next accept may well succeed.
fn is_one_connections(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
    )
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_tcp_user_timeout(Some(UNREAD_TIMEOUT))?;
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEP_ALIVE).with_interval(KEEP_ALIVE))
}

/// Serves one connection to its end.
async fn connection<S, B>(
    stream: TcpStream,
    peer: Peer,
    builder: Builder,
    service: S,
    stop: CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + Sync + 'static,
    S::Future: Send,
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn StdError + Send + Sync>>,
{
    // HTTP/2 has no timeout of its own for a client that connects and sends nothing.
    let spoke = tokio::select! {
        spoke = timeout(IDLE_TIMEOUT, stream.readable()) => matches!(spoke, Ok(Ok(()))),
        () = stop.cancelled() => false,
    };
    if !spoke {
        return;
    }
    let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(peer);
        service.clone().oneshot(request)
    });
    let served = builder.serve_connection(TokioIo::new(Socket(stream)), service);
    let mut served = pin!(served);
    // Polled only when woken. If each connection polled the token itself, they would all take its
    // lock with every request.
    let mut stopped = FuturesUnordered::from_iter([stop.cancelled()]);
    let ended = tokio::select! {
        biased;
        ended = served.as_mut() => ended,
        Some(()) = stopped.next() => {
            served.as_mut().graceful_shutdown();
            served.await
        }
    };
    if let Err(error) = ended {
        debug!(error = &*error, peer = %peer.0, "Connection ended early");
    }
}

fn report(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        error!(%error, "Connection handler panicked");
    }
}
