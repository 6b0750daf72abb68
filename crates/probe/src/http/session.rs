//! Requests that need more than a fresh HTTP/1.1 connection: another version of HTTP, a proxy,
//! a Unix socket, or a connection that is kept between probes.
//!
//! A kept connection that turns out to be broken before a response has begun says nothing about the
//! target, which may close idle connections at any time. The request is then repeated on a new one,
//! within the same deadline, so a target may receive it twice, whatever its method.
//!
//! A firewall may have dropped the connection silently. Then nothing that is sent is acknowledged,
//! which does not happen with a busy target: its kernel acknowledges data before the program has
//! read it. So the kernel gives up such a connection after half the deadline (`TCP_USER_TIMEOUT`),
//! which leaves the other half for a new one.

use std::{
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures_util::FutureExt;
use tokio::{
    io::{AsyncRead, AsyncReadExt, ReadBuf},
    net::TcpStream,
    time::Instant,
};
use tokio_util::either::Either;

use rollcall_model::{Phase, Reason};

use super::{
    CredentialSource, HttpSpec, Probe, Version,
    body::After,
    exchange::{self, Origin, Received, Route},
    h2,
    kept::{Idle, IdleConnection},
    proxy,
    request::{Destination, Request},
    unix, verdict,
};
use crate::{
    endpoint::{Endpoint, Host},
    fault::Fault,
    permits::Permits,
    resolve::{self, Acknowledge, Close},
    tls::Chain,
    trace::Trace,
    url::Scheme,
};

/// A TCP connection, with or without TLS.
pub(super) type Stream = Either<TcpStream, Box<crate::tls::Stream>>;

pub(super) fn socket(stream: &Stream) -> &TcpStream {
    match stream {
        Either::Left(tcp) => tcp,
        Either::Right(tls) => tls.get_ref().0,
    }
}

/// A request and where it goes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outgoing<'a> {
    pub(super) request: Request<'a>,
    pub(super) route: Route<'a>,
    pub(super) rendering: Rendering,
}

impl Outgoing<'_> {
    /// Replaces the contents of `out` by the request in HTTP/1.1.
    pub(super) fn write(self, probe: &Probe, place: Destination<'_>, out: &mut Vec<u8>) {
        let Self { request, route, rendering } = self;
        out.clear();
        match rendering {
            _ if proxy::forwards(probe, route.scheme) => {
                let authority = route.scheme.authority(route.endpoint);
                let path = &format!("http://{authority}{}", request.path);
                let own = probe.proxy_credentials.as_ref().map(CredentialSource::current);
                Request { path, proxy_credentials: own.as_deref(), ..request }.write(place, out);
            }
            Rendering::Ready => probe.render(place, out),
            Rendering::Made => request.write(place, out),
        }
    }
}

/// Where the bytes of an HTTP/1.1 request come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rendering {
    /// They were prepared with the probe, except for the host.
    Ready,
    /// They are rendered now.
    Made,
}

/// An open connection.
#[derive(Debug)]
pub(crate) struct Connection {
    http: HttpConnection,
    peer: Option<SocketAddr>,
    certificate: Option<Arc<Chain>>,
    fit_until: Instant,
}

#[derive(Debug)]
pub(super) enum HttpConnection {
    Http1(Stream),
    Http2(Box<h2::Session>),
}

/// Makes a request on a fresh connection.
pub(super) async fn ask(
    probe: &Probe,
    outgoing: Outgoing<'_>,
    trace: &mut Trace,
) -> Result<Received, Fault> {
    let mut connection = Connection::open(probe, outgoing, trace).await?;
    let result = connection.exchange(probe, outgoing, trace).await;
    connection.close();
    result
}

/// Makes a request on the kept connection, or else on a new one. Keeps the connection if it can be
/// reused and there is a free slot.
pub(super) async fn ask_kept(
    probe: &Probe,
    outgoing: Outgoing<'_>,
    (kept, permits): (&IdleConnection, &Permits),
    trace: &mut Trace,
) -> Result<Received, Fault> {
    if let Some((Idle::Session(mut connection), permit)) = kept.take()
        && connection.is_fit()
        && trace.relies_on(connection.certificate.clone())
    {
        trace.peer = connection.peer;
        match connection.exchange(probe, outgoing, trace).await {
            Ok(received) if received.is_farewell() => trace.begin_again(),
            Ok(received) => {
                if received.is_reusable {
                    kept.put(Idle::Session(connection), permit);
                } else {
                    kept.let_go();
                }
                return Ok(received);
            }
            Err(fault) if trace.has_answer_begun() => return Err(fault),
            // A failure of the connection does not count against the target.
            Err(_) => trace.begin_again(),
        }
    }
    let mut connection = Box::new(Connection::open(probe, outgoing, trace).await?);
    let received = connection.exchange(probe, outgoing, trace).await?;
    match permits.take() {
        Some(permit) if received.is_reusable => kept.put(Idle::Session(connection), permit),
        Some(_) | None => {
            kept.let_go();
            connection.close();
        }
    }
    Ok(received)
}

/// Makes the check's request on a new connection, without asking the target to close it. Returns the
/// connection if the target keeps it open, after the expected response or a redirect that probes
/// follow.
pub(crate) async fn open_idle(
    probe: &Probe,
    instance: &Endpoint,
    trace: &mut Trace,
) -> Result<Option<Box<Connection>>, Fault> {
    let spec = &probe.spec;
    super::announce(spec, instance, trace)?;
    let credentials = probe.credentials.as_ref().map(CredentialSource::current);
    let request = Request { after: After::Keep, ..spec.request(credentials.as_deref()) };
    let endpoint = spec.endpoint(instance);
    let route = Route { endpoint, scheme: probe.scheme, origin: Origin::Own, body: probe.body() };
    let outgoing = Outgoing { request, route, rendering: Rendering::Made };
    let mut connection = Box::new(Connection::open(probe, outgoing, trace).await?);
    let received = connection.exchange(probe, outgoing, trace).await?;
    let is_expected = probe.follows(&received) || verdict::judge(spec, &received, trace).is_ok();
    if is_expected && received.is_reusable {
        return Ok(Some(connection));
    }
    connection.close();
    Ok(None)
}

impl Connection {
    async fn open(probe: &Probe, outgoing: Outgoing<'_>, trace: &mut Trace) -> Result<Self, Fault> {
        let route = outgoing.route;
        let stream = connect(probe, outgoing, trace).await?;
        let host = &route.endpoint.host;
        let stream: Stream = match (route.scheme, &probe.tls, route.origin) {
            (Scheme::Http, _, _) => Either::Left(stream),
            (Scheme::Https, Some(tls), Origin::Own) => {
                Either::Right(Box::new(tls.connect(host, stream, trace).await?))
            }
            (Scheme::Https, Some(tls), Origin::Foreign) => {
                // Go expects the configured name of every host.
                let named = probe.spec.tls.as_ref().filter(|_| probe.spec.form.is_consuls());
                let name = named.and_then(|tls| tls.server_name.as_ref());
                let name = name.map(|name| Host::as_written(&name.get().to_str()));
                let host = name.as_ref().unwrap_or(host);
                Either::Right(Box::new(tls.connect_as(host, stream, trace).await?))
            }
            (Scheme::Https, None, _) => return Err(Fault::ours("TLS is not set up")),
        };
        let http = speak(&probe.spec, stream, trace).await?;
        let fit_until = trace.fit_until();
        let certificate = trace.certificate();
        Ok(Self { http, peer: trace.peer, certificate, fit_until })
    }

    async fn exchange(
        &mut self,
        probe: &Probe,
        outgoing: Outgoing<'_>,
        trace: &mut Trace,
    ) -> Result<Received, Fault> {
        let Outgoing { request, route, .. } = outgoing;
        let terms = probe.spec.terms(route.body, request.after);
        let ids = trace.ids.as_deref().copied().filter(|_| route.origin == Origin::Own);
        let place =
            Destination { scheme: route.scheme, endpoint: route.endpoint, ids: ids.as_ref() };
        match &mut self.http {
            HttpConnection::Http1(stream) => {
                outgoing.write(probe, place, &mut trace.buffer);
                exchange::exchange(stream, |stream| Some(socket(stream)), terms, trace).await
            }
            HttpConnection::Http2(session) => {
                let fields = request.fields(place).map_err(|error| {
                    Fault::ours(format!("the request cannot be sent over HTTP/2: {error}"))
                })?;
                let body = Bytes::copy_from_slice(request.body.as_bytes());
                session.exchange(fields, body, terms, trace).await
            }
        }
    }

    /// Whether another request can be made on it: it is open, silent and not too old.
    fn is_fit(&mut self) -> bool {
        let is_open = match &mut self.http {
            // Anything to read is unexpected; usually it is the end of the stream.
            HttpConnection::Http1(stream) => stream.read(&mut [0]).now_or_never().is_none(),
            HttpConnection::Http2(session) => session.is_fit(),
        };
        is_open && Instant::now() < self.fit_until
    }

    /// Ready once the idle connection can no longer be used, usually because it has ended;
    /// registers the waker otherwise.
    pub(crate) fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match &mut self.http {
            HttpConnection::Http1(stream) => {
                let mut byte = [0];
                Pin::new(stream).poll_read(context, &mut ReadBuf::new(&mut byte)).map(drop)
            }
            HttpConnection::Http2(session) => session.poll_end(context),
        }
    }

    fn close(self) {
        match self.http {
            HttpConnection::Http1(_) => {}
            HttpConnection::Http2(session) => session.close(),
        }
    }
}

/// Opens the connection that a request goes over: to the target, its socket, or the proxy.
pub(super) async fn connect(
    probe: &Probe,
    Outgoing { request, route, .. }: Outgoing<'_>,
    trace: &mut Trace,
) -> Result<TcpStream, Fault> {
    let close = match request.after {
        After::Close => probe.spec.close,
        // A reset would show up as an error in the target's log.
        After::Keep => Close::Fin,
    };
    let options = resolve::Options { close, acknowledge: Acknowledge::Late };
    let stream = match (&probe.spec.unix_socket, &probe.spec.proxy) {
        (Some(path), _) if route.origin == Origin::Own => return unix::connect(path, trace).await,
        // Boxed: rare, and far larger than the rest.
        (_, Some(proxy)) => Box::pin(proxy.connect(probe, route, options, trace)).await?,
        (_, None) => resolve::connect(route.endpoint, options, trace).await?,
    };
    // Otherwise the kernel delays later writes until the first is acknowledged.
    stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
    if request.after == After::Keep {
        resolve::give_up_after(trace.timeout() / 2, &stream);
    }
    Ok(stream)
}

/// Starts the HTTP version that is configured, or that the target has chosen.
pub(super) async fn speak(
    spec: &HttpSpec,
    stream: Stream,
    trace: &mut Trace,
) -> Result<HttpConnection, Fault> {
    let is_agreed = match &stream {
        Either::Left(_) => None,
        Either::Right(tls) => Some(tls.get_ref().1.alpn_protocol() == Some(b"h2")),
    };
    match (spec.version, is_agreed) {
        (Version::Http1, _) | (Version::Auto, None | Some(false)) => {
            Ok(HttpConnection::Http1(stream))
        }
        (Version::Http2, None | Some(true)) | (Version::Auto, Some(true)) => {
            trace.enter(Phase::Exchange);
            Ok(HttpConnection::Http2(Box::new(h2::Session::open(stream, spec.strict).await?)))
        }
        (Version::Http2, Some(false)) => {
            let detail = "the target does not speak HTTP/2: its TLS does not offer it (ALPN h2)";
            Err(Fault::new(Reason::TlsOther, detail))
        }
    }
}
