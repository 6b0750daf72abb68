//! Serves DNS over UDP and TCP until told to stop.
//!
//! Answering only takes a lookup in memory, so [`udp`] answers each query before it reads the next;
//! if they arrive faster, the kernel drops them. Only those about other data centres wait aside.
//! [`tcp`] serves a limited number of connections.
//! Each may send any number of queries one after another, and is closed if it is idle or slow.

use std::{
    hash::{BuildHasher as _, Hasher as _, RandomState},
    io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UdpSocket},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, warn};

use rollcall_model::clock;
use rollcall_outbound::datacenters::Datacenters;
use rollcall_runtime::metrics;

use super::{
    Directory, Zone,
    answer::{self, Answered, Incoming, MAX_UDP, Transport},
    datagram::{Path, Socket},
    remote::Remotes,
};
use crate::{auth::Access, socket::is_one_clients};

/// How long a connection may be idle; RFC 7766 recommends a few seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a message may take once it has begun, in either direction.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay after a failure that no single client has caused, such as a lack of file descriptors or
/// memory.
const BACKOFF: Duration = Duration::from_millis(100);

/// Answers queries; shared by all sockets.
#[derive(Clone)]
pub struct Responder {
    zone: Arc<Zone>,
    directory: Arc<dyn Directory>,
    metrics: metrics::Daemon,
    remotes: Option<Arc<Remotes>>,
}

/// The response to a query, if it gets one.
enum Response<F> {
    Now(Option<Vec<u8>>),
    /// Another data centre has to be asked first.
    Later(F),
}

impl std::fmt::Debug for Responder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Responder").field("zone", &self.zone).finish_non_exhaustive()
    }
}

impl Responder {
    /// Answers for a zone from a directory.
    pub fn new(zone: Zone, directory: Arc<dyn Directory>, metrics: metrics::Daemon) -> Self {
        Self { zone: Arc::new(zone), directory, metrics, remotes: None }
    }

    /// Also answers for the other data centres, as far as the role of DNS allows.
    #[doc(hidden)]
    pub fn with_datacenters(self, all: &Arc<Datacenters>, access: Access) -> Self {
        let remotes = || Arc::new(Remotes::new(&self.zone, Arc::clone(all), access));
        let remotes = (!all.others.is_empty()).then(remotes);
        Self { remotes, ..self }
    }

    /// Runs [`udp`], compiled in this crate, which the profile `fast` optimises for speed.
    #[doc(hidden)]
    pub fn over_udp(self, socket: UdpSocket, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(udp(socket, self, stop))
    }

    /// Runs [`tcp`], compiled in this crate as well.
    #[doc(hidden)]
    pub fn over_tcp(
        self,
        listener: TcpListener,
        connections: usize,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(tcp(listener, self, connections, stop))
    }

    /// Answers one query and counts it.
    fn respond<'a>(
        &'a self,
        query: &[u8],
        transport: Transport,
        seed: &mut u64,
    ) -> Response<impl Future<Output = Option<Vec<u8>>> + use<'a>> {
        *seed = answer::next(*seed);
        let began = Instant::now();
        let now = u32::try_from(clock::now().millis() / 1000).unwrap_or(0);
        let seed = answer::mix(*seed);
        let counted = move |Answered { message, query_type, code }| {
            self.metrics.dns_answered([query_type, code, transport.as_str()], began.elapsed());
            message
        };
        let asking = Incoming { query, transport, seed, now };
        let answered = answer::answer(&self.zone, &*self.directory, asking);
        if let Some(remotes) = &self.remotes
            && answered.as_ref().is_some_and(|answered| answered.code == "NXDOMAIN")
            && let Some(zone) = remotes.zone_of(&self.zone, query)
        {
            let query = query.to_vec();
            return Response::Later(Box::pin(async move {
                let asking = Incoming { query: &query, transport, seed, now };
                remotes.answer(zone, asking).await.map(counted)
            }));
        }
        Response::Now(answered.map(counted))
    }
}

/// An unpredictable seed.
fn seed() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Answers over UDP until `stop`.
pub async fn udp(socket: UdpSocket, responder: Responder, stop: CancellationToken) {
    let mut socket = Socket::new(socket);
    let mut seed = seed();
    // One byte more than is accepted, to detect queries that are too long.
    let mut buffer = vec![0; usize::from(MAX_UDP) + 1];
    let mut waiting = FuturesUnordered::new();
    loop {
        let received = tokio::select! {
            () = stop.cancelled() => return,
            Some((message, path)) = waiting.next(), if !waiting.is_empty() => {
                send(&socket, message, &path);
                continue;
            }
            received = socket.receive(&mut buffer) => received,
        };
        match received {
            Ok((size, path)) if size <= usize::from(MAX_UDP) && path.client.port() != 0 => {
                match responder.respond(&buffer[..size], Transport::Udp, &mut seed) {
                    Response::Now(message) => send(&socket, message, &path),
                    Response::Later(message) => waiting.push(async move { (message.await, path) }),
                }
            }
            // Too long, or from port 0, to which nothing can be sent.
            Ok(_) => {}
            // Network errors caused by responses to other clients.
            Err(error) if is_one_clients(&error) => {}
            Err(error) => {
                warn!(%error, "Cannot receive DNS queries");
                sleep(BACKOFF).await;
            }
        }
    }
}

/// If the socket's buffer is full, the response is lost, as it could be on the network.
fn send(socket: &Socket, message: Option<Vec<u8>>, path: &Path) {
    if let Some(Err(error)) = message.map(|message| socket.reply(&message, path)) {
        debug!(%error, client = %path.client, "A DNS answer is lost");
    }
}

/// Answers over TCP until `stop`, on at most `connections` connections at once.
pub async fn tcp(
    listener: TcpListener,
    responder: Responder,
    connections: usize,
    stop: CancellationToken,
) {
    let room = Arc::new(Semaphore::new(connections.min(Semaphore::MAX_PERMITS)));
    let mut served = JoinSet::new();
    loop {
        let (place, accepted) = tokio::select! {
            () = stop.cancelled() => break,
            Some(ended) = served.join_next() => {
                if let Err(error) = ended {
                    error!(%error, "DNS connection handler panicked");
                }
                continue;
            }
            accepted = accept(&listener, &room) => accepted,
        };
        match accepted {
            Ok((stream, client)) => {
                let (responder, stop) = (responder.clone(), stop.clone());
                served.spawn(async move {
                    tokio::select! {
                        ended = connection(stream, &responder) => if let Err(error) = ended {
                            debug!(%error, %client, "A DNS connection ended early");
                        },
                        () = stop.cancelled() => {}
                    }
                    drop(place);
                });
            }
            Err(error) if is_one_clients(&error) => {}
            Err(error) => {
                warn!(%error, "Cannot accept DNS connections");
                sleep(BACKOFF).await;
            }
        }
    }
}

/// Waits for a free slot, then for a connection.
async fn accept(
    listener: &TcpListener,
    room: &Arc<Semaphore>,
) -> (OwnedSemaphorePermit, io::Result<(TcpStream, SocketAddr)>) {
    let place = Arc::clone(room).acquire_owned().await.expect("the semaphore is never closed");
    (place, listener.accept().await)
}

/// Serves one connection until the client closes it, is idle or slow, or sends something that
/// cannot be answered.
async fn connection(mut stream: TcpStream, responder: &Responder) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut seed = seed();
    let mut query = Vec::new();
    loop {
        let Ok(Ok(size)) = timeout(IDLE_TIMEOUT, stream.read_u16()).await else { return Ok(()) };
        query.resize(usize::from(size), 0);
        timeout(MESSAGE_TIMEOUT, stream.read_exact(&mut query)).await??;
        let answer = match responder.respond(&query, Transport::Tcp, &mut seed) {
            Response::Now(answer) => answer,
            Response::Later(answer) => answer.await,
        };
        let Some(answer) = answer else { return Ok(()) };
        let size = u16::try_from(answer.len()).map_err(io::Error::other)?;
        let mut message = Vec::with_capacity(answer.len() + 2);
        message.extend(size.to_be_bytes());
        message.extend(answer);
        timeout(MESSAGE_TIMEOUT, stream.write_all(&message)).await??;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::{Config, tests::Fixed};

    fn responder() -> Responder {
        let zone = Zone::new(Config::default(), "dc1", "node-1".into());
        Responder::new(zone, Arc::new(Fixed::default()), metrics::Daemon::new())
    }

    const SOA: &[u8] = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x06consul\0\0\x06\0\x01";

    fn framed(query: &[u8]) -> Vec<u8> {
        let size = u16::try_from(query.len()).unwrap().to_be_bytes();
        [&size[..], query].concat()
    }

    #[tokio::test]
    async fn udp_goes_on_after_what_is_no_query() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap();
        let stop = CancellationToken::new();
        let serving = udp(server, responder(), stop.clone());
        let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let asking = async {
            let mut response = SOA.to_vec();
            response[2] |= 0x80;
            for query in [&b"?"[..], &response, &[0; 5000], SOA] {
                client.send_to(query, address).await.unwrap();
            }
            let mut buffer = [0; 600];
            let size = client.recv(&mut buffer).await.unwrap();
            assert_eq!(buffer[..4], [0x12, 0x34, 0x85, 0x00], "{:?}", &buffer[..size]);
            stop.cancel();
        };
        tokio::join!(serving, asking);
    }

    #[tokio::test]
    async fn udp_answers_come_from_the_address_that_was_asked() {
        if !rollcall_testing::in_own_network() {
            return;
        }
        let v4 = ["127.0.0.1", "127.0.53.53"];
        for (any, asked) in [("0.0.0.0:0", &v4[..]), ("[::]:0", &v4), ("[::]:0", &["::1"])] {
            let server = UdpSocket::bind(any).await.unwrap();
            let port = server.local_addr().unwrap().port();
            let stop = CancellationToken::new();
            let serving = udp(server, responder(), stop.clone());
            let asking = async {
                for asked in asked {
                    let asked = SocketAddr::new(asked.parse().unwrap(), port);
                    let own = if asked.is_ipv4() { "127.0.0.1:0" } else { "[::1]:0" };
                    let client = UdpSocket::bind(own).await.unwrap();
                    client.send_to(SOA, asked).await.unwrap();
                    let (_, source) = client.recv_from(&mut [0; 600]).await.unwrap();
                    assert_eq!(source, asked, "listening on {any}");
                }
                stop.cancel();
            };
            tokio::join!(serving, asking);
        }
    }

    #[tokio::test]
    async fn a_connection_asks_several_questions_and_ends_with_garbage() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let serving = tcp(listener, responder(), 1, stop.clone());
        let asking = async {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(&[framed(SOA), framed(SOA), framed(b"x")].concat()).await.unwrap();
            for _ in 0..2 {
                let size = usize::from(stream.read_u16().await.unwrap());
                let mut answer = vec![0; size];
                stream.read_exact(&mut answer).await.unwrap();
                assert_eq!(answer[..2], SOA[..2]);
            }
            assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
            stop.cancel();
        };
        tokio::join!(serving, asking);
    }

    #[tokio::test]
    async fn connections_beyond_the_limit_wait_for_those_before() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let serving = tcp(listener, responder(), 1, stop.clone());
        let asking = async {
            let mut first = TcpStream::connect(address).await.unwrap();
            first.write_all(&framed(SOA)).await.unwrap();
            first.read_u16().await.unwrap();
            let mut second = TcpStream::connect(address).await.unwrap();
            second.write_all(&framed(SOA)).await.unwrap();
            let soon = Duration::from_millis(50);
            assert!(timeout(soon, second.read_u16()).await.is_err(), "there is room for one");
            drop(first);
            second.read_u16().await.unwrap();
            stop.cancel();
        };
        tokio::join!(serving, asking);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_is_silent_or_stops_midway_is_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        for (output, limit) in [(&b""[..], IDLE_TIMEOUT), (b"\0\x20\x12", MESSAGE_TIMEOUT)] {
            let mut client = TcpStream::connect(address).await.unwrap();
            client.write_all(output).await.unwrap();
            let (stream, _) = listener.accept().await.unwrap();
            if !output.is_empty() {
                stream.readable().await.unwrap();
            }
            let start = Instant::now();
            drop(connection(stream, &responder()).await);
            assert!(start.elapsed() >= limit && start.elapsed() < limit * 2);
        }
    }
}
