//! Small servers for the tests of all probe types: real sockets on port 0.

use std::{
    future::Future,
    net::SocketAddr,
    sync::{Arc, Mutex, atomic::AtomicUsize, atomic::Ordering},
    time::Duration,
};

use serde::de::DeserializeOwned;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time::sleep_until,
};

pub(super) mod dns;

use rollcall_model::{Answer, Observation, Outcome};

use super::{Endpoint, Network, Poller, Probe, ProbeSpec, Prober, Target, Ticket};
pub(super) use rollcall_testing::closed_port;

/// A timeout long enough never to matter, for tests that do not wait for it. Even a quarter of it
/// passes only in a hang.
pub(super) const PATIENCE: Duration = Duration::from_secs(240);

/// How long after its timeout a probe may end, on a stepped clock.
pub(super) const SLACK: Duration = Duration::from_millis(500);

/// A server that runs a script on every connection; stops with the test.
pub(super) struct Server {
    pub(super) address: SocketAddr,
    connections: Arc<AtomicUsize>,
    task: JoinHandle<()>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Server {
    /// Runs `script` on every connection.
    pub(super) async fn start<S, F>(script: S) -> Self
    where
        S: Fn(TcpStream) -> F + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let connections = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&connections);
        let task = spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                counter.fetch_add(1, Ordering::Relaxed);
                spawn(script(stream));
            }
        });
        Self { address, connections, task }
    }

    /// Reads one request, sends `answer` and closes the connection.
    pub(super) async fn answering(answer: impl AsRef<[u8]>) -> Self {
        let (server, _) = Self::recording(answer).await;
        server
    }

    /// Like [`Self::answering`], but records the requests.
    pub(super) async fn recording(answer: impl AsRef<[u8]>) -> (Self, Arc<Mutex<Vec<String>>>) {
        let answer: Arc<[u8]> = answer.as_ref().into();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let record = Arc::clone(&requests);
        let server = Self::start(move |mut stream| {
            let (answer, record) = (Arc::clone(&answer), Arc::clone(&record));
            async move {
                let request = read_request(&mut stream).await;
                record.lock().unwrap().push(request);
                say_and_close(&mut stream, &answer).await;
            }
        })
        .await;
        (server, requests)
    }

    pub(super) fn endpoint(&self) -> Endpoint {
        endpoint(self.address)
    }

    pub(super) fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

#[expect(clippy::disallowed_methods, reason = "targets of a test end with its runtime")]
pub(super) fn spawn(future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(future)
}

pub(super) fn endpoint(address: SocketAddr) -> Endpoint {
    Endpoint::new(super::Host::Ip(address.ip()), address.port())
}

/// Reads until the end of a request's head or of the connection.
pub(super) async fn read_request<S: AsyncRead + Unpin>(stream: &mut S) -> String {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        match stream.read_buf(&mut request).await {
            Ok(0) | Err(_) => break,
            Ok(_) => {}
        }
    }
    String::from_utf8_lossy(&request).into_owned()
}

/// Sends `text`, closes its side, and waits for the other side to close, so that nothing is lost in
/// a reset.
pub(super) async fn say_and_close<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S, text: &[u8]) {
    if stream.write_all(text).await.is_ok() && stream.shutdown().await.is_ok() {
        hold(stream).await;
    }
}

/// Keeps a connection open until the other side closes it.
pub(super) async fn hold<S: AsyncRead + Unpin>(stream: &mut S) {
    let mut sink = [0; 1024];
    while matches!(stream.read(&mut sink).await, Ok(1..)) {}
}

/// An address that drops every connection attempt, because its backlog is full.
pub(super) struct Deaf {
    pub(super) address: SocketAddr,
    _listener: socket2::Socket,
    _queue: Vec<socket2::Socket>,
}

impl Deaf {
    pub(super) fn new() -> Self {
        use socket2::{Domain, Socket, Type};
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        listener.bind(&any.into()).unwrap();
        listener.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let connect = |_| {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
            socket.set_nonblocking(true).unwrap();
            let started = socket.connect(&address);
            assert!(started.is_ok() || started.is_err_and(|error| error.raw_os_error().is_some()));
            socket
        };
        let queue = (0..4).map(connect).collect();
        Self { address: address.as_socket().unwrap(), _listener: listener, _queue: queue }
    }
}

/// Reads a `Spec` as the configuration would.
#[track_caller]
pub(super) fn spec<T: DeserializeOwned>(json: serde_json::Value) -> T {
    serde_json::from_value(json).unwrap()
}

/// A target for a `Spec`.
#[track_caller]
pub(super) fn target(spec: &ProbeSpec, endpoint: Endpoint) -> Target {
    Target::new(Arc::new(Probe::new(spec).unwrap()), endpoint)
}

/// Like [`target`], with settings for `dial`.
#[track_caller]
pub(super) fn target_dialing(
    asked: &ProbeSpec,
    endpoint: Endpoint,
    dial: serde_json::Value,
) -> Target {
    let probe = Probe::new(asked).unwrap().dialing(&spec(dial));
    Target::new(Arc::new(probe), endpoint)
}

/// Probes once, with an ample timeout.
pub(super) async fn ask(target: &Target) -> Observation {
    probe(target, PATIENCE).await
}

/// A target whose plain probe needs no task.
struct Asked<'a>(&'a Target);

impl Ticket for Asked<'_> {
    fn target(&self) -> &Target {
        self.0
    }
}

/// Probes like a prober thread: without a task, if the probe is plain.
async fn probe(target: &Target, timeout: Duration) -> Observation {
    let network = Network::default();
    let mut plain = network.plain().unwrap().unwrap();
    if plain.start(Asked(target), timeout).is_err() {
        return network.probe(target, timeout).await;
    }
    landed(&mut plain).await.remove(0).1.unwrap()
}

/// The plain probes that have ended by now.
pub(super) fn turn<T: Ticket>(plain: &mut Poller<T>) -> Vec<(T, Option<Observation>)> {
    let mut landed = Vec::new();
    plain.turn(&mut landed);
    landed
}

/// Waits until some of the plain probes have ended.
pub(super) async fn landed<T: Ticket>(plain: &mut Poller<T>) -> Vec<(T, Option<Observation>)> {
    loop {
        let mut landed = turn(plain);
        for detour in plain.detours() {
            landed.push(Box::pin(detour.follow()).await);
        }
        if !landed.is_empty() {
            return landed;
        }
        let deadline = plain.next_deadline().unwrap();
        tokio::select! {
            () = plain.ready() => {}
            () = sleep_until(deadline) => {}
        }
    }
}

/// Probes once on a stepped clock, and asserts that the timeout was kept.
pub(super) async fn ask_within(target: &Target, timeout: Duration) -> Observation {
    let _clock = rollcall_testing::stepped_clock();
    let observation = probe(target, timeout).await;
    assert!(observation.duration < timeout + SLACK, "{observation:?}");
    observation
}

/// Whether a terminal would show a text as it is, on one line.
pub(super) fn is_one_printable_line(text: &str) -> bool {
    let changes_layout = |c| matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    !text
        .contains(|c: char| c.is_control() || changes_layout(c) || c == char::REPLACEMENT_CHARACTER)
}

/// The result in a few words: `success 200`, `failure status 500`, `failure dns`.
pub(super) fn verdict(observation: &Observation) -> String {
    let outcome = match observation.outcome {
        Outcome::Success => "success".to_owned(),
        Outcome::Warning(reason) => format!("warning {reason}"),
        Outcome::Failure(reason) => format!("failure {reason}"),
        Outcome::Inconclusive(reason) => format!("inconclusive {reason}"),
    };
    assert_eq!(observation.detail.is_none(), observation.outcome == Outcome::Success);
    if let Some(detail) = &observation.detail {
        assert!(detail.len() <= 256 && is_one_printable_line(detail), "{detail}");
    }
    match observation.answer {
        Answer::None => outcome,
        Answer::Http(status) => format!("{outcome} {status}"),
        Answer::Grpc(serving) => format!("{outcome} {serving}"),
    }
}

/// A complete HTTP response. Each of `headers` ends with its line break.
pub(super) fn response(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
}

/// A server that makes its response from the request and its number, and the requests so far.
pub(super) async fn replying(
    reply: impl Fn(&str, usize) -> String + Send + Sync + 'static,
) -> (Server, Arc<Mutex<Vec<String>>>) {
    let (reply, requests) = (Arc::new(reply), Arc::new(Mutex::new(Vec::new())));
    let record = Arc::clone(&requests);
    let server = Server::start(move |mut stream| {
        let (reply, record) = (Arc::clone(&reply), Arc::clone(&record));
        async move {
            let request = read_with_body(&mut stream).await;
            let answer = reply(&request, record.lock().unwrap().len() + 1);
            record.lock().unwrap().push(request);
            say_and_close(&mut stream, answer.as_bytes()).await;
        }
    })
    .await;
    (server, requests)
}

async fn read_with_body(stream: &mut TcpStream) -> String {
    let mut request = read_request(stream).await;
    let (head, body) = request.split_once("\r\n\r\n").unwrap_or_default();
    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let mut rest = vec![0; length.unwrap_or(0_usize) - body.len()];
    stream.read_exact(&mut rest).await.unwrap();
    request.push_str(str::from_utf8(&rest).unwrap());
    request
}

/// A listener at an address of its own, and a prober whose egress policy denies just that address.
pub(super) fn denied_listener() -> (std::net::TcpListener, Network) {
    let listener = std::net::TcpListener::bind("127.0.0.2:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let config = spec(serde_json::json!({ "deny": ["127.0.0.2/32"] }));
    (listener, Network::new(super::egress::Policy::new(&config)))
}
