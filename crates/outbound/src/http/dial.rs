//! Opens the TCP connection below TLS: to the server, to a proxy that forwards requests, or through
//! a proxy's tunnel.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::FutureExt as _;
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::{
    client::legacy::connect::{Connected, Connection, HttpConnector, proxy::Tunnel},
    rt::TokioIo,
};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};
use tower::ServiceExt as _;

use rollcall_model::error::with_causes;

use super::{Destination, Proxy, Resolver, TIMEOUT};

/// A connection that is closed this long after a request, without an answer, has been given up.
const GIVEN_UP: Duration = Duration::from_secs(1);

/// A connection ends when its host has acknowledged nothing for this long. A blocking query may rightly
/// get no answer for minutes, so its timeout cannot tell that the host is gone.
const MAX_SILENCE: Duration = Duration::from_secs(15);

/// After this long without traffic, TCP keep-alives ask for an acknowledgement. They are repeated at the
/// interval, so that the loss of a few does not end the connection.
const KEEP_ALIVE_IDLE: Duration = Duration::from_secs(10);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// A connection that tells the client whether its requests are for a proxy to forward.
///
/// It is reset if a request is given up. After an orderly close the kernel would go on sending the
/// request, which could arrive minutes later, at the end of a partition.
#[derive(Debug)]
pub(super) struct Stream {
    io: TokioIo<TcpStream>,
    is_forwarded: bool,
    /// With HTTP/2, much that is written needs no answer.
    is_http2: bool,
    /// When the first bytes were written that nothing has been read after.
    unanswered: Option<Instant>,
}

pub(super) async fn dial(
    to: &Destination,
    resolver: Resolver,
    is_http2: bool,
) -> io::Result<Stream> {
    let stream = |io, is_forwarded| Stream { io, is_forwarded, is_http2, unanswered: None };
    let Some(proxy) = &to.proxy else {
        let io = tcp(resolver).oneshot(to.uri()).await.map_err(io::Error::other)?;
        return Ok(stream(io, false));
    };
    let is_forwarded = to.forwarder().is_some() && !is_http2;
    let opening = async {
        if is_forwarded {
            return tcp(resolver)
                .oneshot(proxy.uri.clone())
                .await
                .map_err(|error| with_causes(&error));
        }
        tunnel(proxy, resolver, &to.address()).await
    };
    // Shorter than the request's, whose end would not name the proxy.
    let limit = to.timeout.min(TIMEOUT) * 4 / 5;
    let late = |_| Err(format!("no answer within {limit:?}"));
    match timeout(limit, opening).await.unwrap_or_else(late) {
        Ok(io) => Ok(stream(io, is_forwarded)),
        Err(why) => Err(io::Error::other(proxy.failure(&why))),
    }
}

fn tcp(resolver: Resolver) -> HttpConnector<Resolver> {
    let mut tcp = HttpConnector::new_with_resolver(resolver);
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(TIMEOUT));
    tcp.set_keepalive(Some(KEEP_ALIVE_IDLE));
    tcp.set_keepalive_interval(Some(KEEP_ALIVE_INTERVAL));
    // Unlike a number of keep-alives, it also covers a request that is sent to a host that is already silent.
    tcp.set_tcp_user_timeout(Some(MAX_SILENCE));
    tcp
}

/// `address` has a port, since the tunnel would take 443 for any scheme.
async fn tunnel(
    proxy: &Proxy,
    resolver: Resolver,
    address: &str,
) -> Result<TokioIo<TcpStream>, String> {
    let address = address.parse::<Uri>().map_err(|error| error.to_string())?;
    let mut tunnel = Tunnel::new(proxy.uri.clone(), tcp(resolver));
    if let Some(credentials) = proxy.credentials()? {
        tunnel = tunnel.with_auth(credentials);
    }
    let opening = tunnel.oneshot(address).boxed();
    opening.await.map_err(|error| with_causes(&error))
}

impl Drop for Stream {
    fn drop(&mut self) {
        if !self.is_http2 && self.unanswered.is_some_and(|since| since.elapsed() >= GIVEN_UP) {
            drop(self.io.inner().set_zero_linger());
        }
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        self.io.connected().proxy(self.is_forwarded)
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let result = ready!(Pin::new(&mut self.io).poll_read(cx, buffer));
        self.unanswered = None;
        Poll::Ready(result)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.unanswered.get_or_insert_with(Instant::now);
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.unanswered.get_or_insert_with(Instant::now);
        Pin::new(&mut self.io).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
