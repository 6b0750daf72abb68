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
//!
//! A head of up to about 100,000 bytes may pass `MAX_HEAD` if it arrives in one piece. More than
//! 100 headers get 431 too.

use std::{
    convert::Infallible, error::Error as StdError, io, net::IpAddr, pin::pin, sync::Arc,
    time::Duration,
};

use axum::Router;
use bytes::Bytes;
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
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
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::{JoinError, JoinSet},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tower::{Service, ServiceExt as _};
use tracing::{debug, error, warn};

use rollcall_runtime::metrics::Daemon as Metrics;

use super::{
    clients::{Clients, Slot},
    error::{ApiError, ApiResult},
    grpc,
    limits::Limits,
    peer::Peer,
    socket::{Socket, is_one_clients},
    tls::{Acceptor, ClientNames},
    view::DaemonView,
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

/// A bound socket, and TLS if it uses that.
#[derive(Debug)]
pub struct Listener {
    pub socket: TcpListener,
    pub tls: Option<Acceptor>,
}

/// Serves a router of [`super::router`] until `stop`, and then until the last request is answered.
pub async fn http_on(
    listener: Listener,
    router: fn(DaemonView, &Limits, CancellationToken) -> Router,
    view: DaemonView,
    limits: Limits,
    stop: CancellationToken,
) {
    let room = ConnectionLimit::new(&limits, &view.metrics, listener.too_many());
    http1(listener, room, router(view, &limits, stop.clone()), stop).await;
}

/// Like [`http_on`], for a server that is not the daemon, with the default limits.
pub async fn routed(listener: Listener, router: Router, metrics: Metrics, stop: CancellationToken) {
    let room = ConnectionLimit::new(&Limits::default(), &metrics, listener.too_many());
    http1(listener, room, router, stop).await;
}

impl Listener {
    /// What an HTTP client with too many connections is sent. Over TLS it would take a handshake.
    fn too_many(&self) -> &'static [u8] {
        if self.tls.is_some() { b"" } else { TOO_MANY }
    }
}

/// What a listener with TLS answers to clients without: the daemon's own health, because kubelet
/// and load balancers have no client certificate, and otherwise what went wrong.
fn health_only(router: &Router) -> Router {
    // A layer, because a router around this one would add its own path to the matched one.
    router.clone().layer(axum::middleware::from_fn(refuse_all_but_health))
}

async fn refuse_all_but_health(
    request: axum::extract::Request,
    next: axum::middleware::Next,
) -> ApiResult<axum::response::Response> {
    if !matches!(request.uri().path(), "/-/healthy" | "/-/ready") {
        return Err(ApiError::bad("this port needs TLS; use https://\n").closing());
    }
    Ok(next.run(request).await)
}

/// The future is boxed so that it is compiled in this crate, which the profile `fast` optimises for speed.
fn http1(
    listener: Listener,
    room: ConnectionLimit,
    router: Router,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let mut builder = auto::Builder::new(TokioExecutor::new()).http1_only();
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(MAX_HEAD)
        .half_close(false);
    let server = match listener.tls {
        Some(tls) => {
            Server { builder, plain: Some(health_only(&router)), tls: Some((tls, router)), stop }
        }
        None => Server { builder, plain: Some(router), tls: None, stop },
    };
    Box::pin(run(listener.socket, room, server))
}

/// Serves the gRPC services until `stop`, and then until the last call has ended. The future is boxed for
/// the same reason as that of `http1`.
pub fn grpc_on(
    listener: Listener,
    view: DaemonView,
    limits: &Limits,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let room = ConnectionLimit::new(limits, &view.metrics, b"");
    let (tracer, metrics) = (view.tracer.clone(), view.metrics.clone());
    let calls = grpc::Calls::new(view, limits, stop.clone());
    let service = super::reflection::routes(stop.clone())
        .add_service(grpc::service(Arc::clone(&calls)))
        .add_service(grpc::registry::service(calls))
        .prepare();
    let service = tonic::service::Routes::from(super::traced::around(
        grpc::metrics::around(service.into_axum_router(), &metrics),
        tracer,
        |request| request.uri().path().chars().take(100).collect(),
    ))
    .prepare();
    let mut builder = auto::Builder::new(TokioExecutor::new()).http2_only();
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .max_concurrent_streams(MAX_STREAMS);
    let server = match listener.tls {
        Some(tls) => Server { builder, plain: None, tls: Some((tls, service)), stop },
        None => Server { builder, plain: Some(service), tls: None, stop },
    };
    Box::pin(run(listener.socket, room, server))
}

/// What the connections of a listener share.
struct Server<S> {
    builder: auto::Builder<TokioExecutor>,
    /// Answers clients without TLS; if there is none, their connections are closed.
    plain: Option<S>,
    /// Answers clients with TLS.
    tls: Option<(Acceptor, S)>,
    stop: CancellationToken,
}

async fn run<S, B>(listener: TcpListener, room: ConnectionLimit, server: Server<S>)
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + Sync + 'static,
    S::Future: Send,
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn StdError + Send + Sync>>,
{
    let server = Arc::new(server);
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            () = server.stop.cancelled() => break,
            Some(ended) = connections.join_next() => {
                report(ended);
                continue;
            }
            accepted = accept(&listener, &room) => accepted,
        };
        let Some((stream, peer, permit)) = accepted else { continue };
        let server = Arc::clone(&server);
        connections.spawn(async move {
            server.connection(stream, peer).await;
            drop(permit);
        });
    }
    // New clients are refused at once, instead of waiting in a queue that nobody reads.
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
    /// What a client that is refused is sent.
    refusal: &'static [u8],
}

/// The place of one connection.
type ConnectionPermit = (OwnedSemaphorePermit, Slot);

impl ConnectionLimit {
    fn new(limits: &Limits, metrics: &Metrics, refusal: &'static [u8]) -> Self {
        Self {
            free: Arc::new(Semaphore::new(limits.connections().min(Semaphore::MAX_PERMITS))),
            clients: Clients::default(),
            refused: metrics.connections_refused.clone(),
            refusal,
        }
    }

    /// Whether another connection of this client leaves enough room for others. If not, the client
    /// is told, unless it does not listen.
    fn admit(&self, client: IpAddr, stream: &TcpStream) -> Option<Slot> {
        let free = self.free.available_permits();
        let fits = |_, own| if own as usize <= free { Ok(()) } else { Err(()) };
        let slot = self.clients.give(client, fits).ok();
        if slot.is_none() {
            self.refused.inc();
            drop(SockRef::from(stream).send(self.refusal));
        }
        slot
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
            let slot = room.admit(client, &stream)?;
            if let Err(error) = prepare(&stream) {
                debug!(%error, "Cannot set connection options");
                return None;
            }
            Some((stream, Peer(client), (free, slot)))
        }
        Err(error) if is_one_clients(&error) => None,
        Err(error) => {
            warn!(%error, "Cannot accept connections");
            sleep(ACCEPT_BACKOFF).await;
            None
        }
    }
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_tcp_user_timeout(Some(UNREAD_TIMEOUT))?;
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEP_ALIVE).with_interval(KEEP_ALIVE))
}

impl<S, B> Server<S>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S: Clone + Send + Sync + 'static,
    S::Future: Send,
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn StdError + Send + Sync>>,
{
    /// Serves one connection to its end.
    async fn connection(&self, stream: TcpStream, peer: Peer) {
        // HTTP/2 has no timeout of its own for a client that connects and sends nothing.
        let spoke = timeout(IDLE_TIMEOUT, self.begins_with_handshake(&stream));
        let Some(Ok(Ok(is_handshake))) = self.stop.run_until_cancelled(spoke).await else { return };
        match (&self.tls, &self.plain) {
            // Boxed, so that other connections do not take the memory for it.
            (Some(tls), _) if is_handshake => Box::pin(self.secure(stream, peer, tls)).await,
            (_, Some(service)) => self.serve(Socket(stream), service.clone(), peer, None).await,
            (_, None) => debug!(peer = %peer.0, "Client does not use TLS"),
        }
    }

    /// Waits for the client's first byte. Only a listener with TLS looks at it.
    async fn begins_with_handshake(&self, stream: &TcpStream) -> io::Result<bool> {
        if self.tls.is_none() {
            return stream.readable().await.map(|()| false);
        }
        let mut first = [0];
        stream.peek(&mut first).await?;
        Ok(Acceptor::is_handshake(first[0]))
    }

    async fn secure(&self, stream: TcpStream, peer: Peer, (acceptor, service): &(Acceptor, S)) {
        let accepted = self.stop.run_until_cancelled(acceptor.accept(stream)).await;
        let (mut stream, names) = match accepted {
            Some(Ok(accepted)) => accepted,
            Some(Err(error)) => return debug!(%error, peer = %peer.0, "TLS handshake failed"),
            None => return,
        };
        // Again, the client may send nothing.
        let spoke = self.stop.run_until_cancelled(timeout(IDLE_TIMEOUT, stream.fill_buf())).await;
        if matches!(spoke, Some(Ok(Ok(_)))) {
            self.serve(stream, service.clone(), peer, names).await;
        }
    }

    async fn serve<T>(&self, stream: T, service: S, peer: Peer, names: Option<ClientNames>)
    where
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(peer);
            if let Some(names) = &names {
                request.extensions_mut().insert(names.clone());
            }
            service.clone().oneshot(request)
        });
        let mut served = pin!(self.builder.serve_connection(TokioIo::new(stream), service));
        // Polled only when woken. If each connection polled the token itself, they would all take
        // its lock with every request.
        let mut stopped = FuturesUnordered::from_iter([self.stop.cancelled()]);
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
}

fn report(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        error!(%error, "Connection handler panicked");
    }
}
