//! The targets of probes.
//!
//! A [`Responder`] accepts connections on a thread of its own and gives each to a handler. Built on
//! it are [`web`], whose health a test sets, [`counting`] for very many checks, and [`hostile`].
//!
//! [`epoll`] is a second mechanism, without an async runtime. It is for measuring how many probes
//! one CPU can make, where the responder must cost less than the cheapest prober.

pub(crate) mod counting;
pub(crate) mod epoll;
pub(crate) mod hostile;
pub(crate) mod web;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    thread,
};

use socket2::{Domain, Socket, Type};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    runtime,
    task::{JoinSet, yield_now},
};
use tokio_util::sync::CancellationToken;

/// The response of a healthy target.
pub(crate) const OK: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// The same from a target that takes one request per connection.
pub(crate) const OK_AND_CLOSE: &[u8] =
    b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok";

/// Listeners that one thread serves, until this is dropped.
#[derive(Debug)]
pub(crate) struct Responder {
    pub(crate) addresses: Vec<SocketAddr>,
    stops: Vec<CancellationToken>,
}

/// What a responder does while there is nothing to answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Idle {
    /// It waits to be woken.
    Sleep,
    /// It keeps its CPU busy. The kernel charges the cost of waking a thread to the sender, which
    /// would not happen with a target on another machine.
    Spin,
}

impl Responder {
    /// Serves the connections of the `n`th listener with the handler that `handler_for(n)` returns.
    /// The error of a handler only ends its connection: a prober may go away at any time.
    pub(crate) fn start<H, F>(
        listeners: Vec<Socket>,
        idle: Idle,
        mut handler_for: impl FnMut(usize) -> H,
    ) -> io::Result<Self>
    where
        H: FnMut(TcpStream) -> F + Send + 'static,
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let mut responder = Self { addresses: Vec::new(), stops: Vec::new() };
        let mut serving = JoinSet::new();
        let inside = runtime.enter();
        for (n, listener) in listeners.into_iter().enumerate() {
            let (listener, stop) =
                (TcpListener::from_std(listener.into())?, CancellationToken::new());
            responder.addresses.push(listener.local_addr()?);
            responder.stops.push(stop.clone());
            // Dropping the future drops the listener and its connections.
            serving.spawn(stop.run_until_cancelled_owned(accept(listener, handler_for(n))));
        }
        drop(inside);
        thread::spawn(move || runtime.block_on(join(serving, idle)));
        Ok(responder)
    }

    /// The port of the first listener.
    pub(crate) fn port(&self) -> u16 {
        self.addresses[0].port()
    }

    /// Closes the `n`th listener and its connections, as the kernel does when a process dies.
    pub(crate) fn kill(&self, n: usize) {
        self.stops[n].cancel();
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        self.stops.iter().for_each(CancellationToken::cancel);
    }
}

async fn accept<F>(listener: TcpListener, mut handler: impl FnMut(TcpStream) -> F)
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(handler(stream));
        while connections.try_join_next().is_some() {}
    }
}

async fn join(mut serving: JoinSet<Option<()>>, idle: Idle) {
    while !serving.is_empty() {
        match idle {
            Idle::Sleep => drop(serving.join_next().await),
            Idle::Spin => {
                yield_now().await;
                drop(serving.try_join_next());
            }
        }
    }
}

/// The length of the queue of a listener that few checks probe.
pub(crate) const BACKLOG: i32 = 128;

/// A listener. On the unspecified address it takes connections to all of `127.0.0.0/8`, and none
/// from other machines.
pub(crate) fn listen(address: SocketAddr, backlog: i32) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM.nonblocking(), None)?;
    socket.set_reuse_address(true)?;
    if address.ip().is_unspecified() {
        socket.bind_device(Some(b"lo"))?;
    }
    socket.bind(&address.into())?;
    socket.listen(backlog)?;
    Ok(socket)
}

/// Listeners on `127.0.0.1`, each on a free port.
pub(crate) fn listen_on_ports(count: usize) -> io::Result<Vec<Socket>> {
    (0..count).map(|_| listen((Ipv4Addr::LOCALHOST, 0).into(), BACKLOG)).collect()
}

/// Listeners on these addresses, all on the same free port.
pub(crate) fn listen_on_addresses(
    addresses: impl IntoIterator<Item = Ipv4Addr>,
    backlog: i32,
) -> io::Result<Vec<Socket>> {
    let mut port = 0;
    let next = |address| {
        let listener = listen((address, port).into(), backlog)?;
        port = listener.local_addr()?.as_socket().map_or(0, |bound| bound.port());
        Ok(listener)
    };
    addresses.into_iter().map(next).collect()
}

/// Reads an HTTP request that has no body.
pub(crate) async fn read_request(stream: &mut TcpStream) -> io::Result<()> {
    let (mut request, mut length) = ([0; 1024], 0);
    while !request[..length].ends_with(b"\r\n\r\n") {
        match stream.read(&mut request[length..]).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            more => length += more,
        }
    }
    Ok(())
}

/// Writes a response and lets the client close the connection; whatever else it sends is ignored.
pub(crate) async fn respond(stream: &mut TcpStream, response: &[u8]) -> io::Result<()> {
    stream.write_all(response).await?;
    while stream.read(&mut [0; 1024]).await? > 0 {}
    Ok(())
}
