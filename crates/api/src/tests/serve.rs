//! The accept loop on real connections.

use axum::routing::get;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpSocket, TcpStream},
    task::JoinSet,
    time::timeout,
};

use super::*;

/// Catches a hang.
const PATIENCE: Duration = Duration::from_secs(60);

/// On a stepped clock, sooner than any timeout of the server.
const SOON: Duration = Duration::from_secs(5);

struct Served {
    rig: Rig,
    address: SocketAddr,
    tasks: JoinSet<()>,
}

async fn served(rig: Rig) -> Served {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut tasks = JoinSet::new();
    let (view, limits) = (rig.view.clone(), rig.limits.clone());
    let listener = super::super::serve::Listener { socket: listener, tls: None };
    tasks.spawn(super::super::serve::http_on(
        listener,
        router::router,
        view,
        limits,
        rig.stop.clone(),
    ));
    Served { rig, address, tasks }
}

impl Served {
    async fn connect(&self, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }

    async fn ends(&mut self) {
        let _clock = rollcall_testing::stepped_clock();
        timeout(SOON, self.tasks.join_next()).await.expect("the listener ends").unwrap().unwrap();
    }
}

async fn until(stream: &mut TcpStream, what: &str) -> String {
    let mut text = String::new();
    while !text.contains(what) {
        let mut buffer = [0; 4096];
        let read = timeout(PATIENCE, stream.read(&mut buffer)).await;
        let read = read.unwrap_or_else(|_| panic!("no {what} in {text}")).unwrap();
        assert!(read > 0, "no {what} in {text}");
        text.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
    }
    text
}

#[tokio::test]
async fn idle_connections_and_streams_end_at_once_on_stop() {
    let mut served = served(Rig::new(&[]).await).await;
    let mut idle = served.connect("GET /-/healthy HTTP/1.1\r\nhost: x\r\n\r\n").await;
    until(&mut idle, "alive").await;
    let mut events = "GET /v1/rollcall/events HTTP/1.1\r\nhost: x\r\n".to_owned();
    events.push_str("accept: text/event-stream\r\n\r\n");
    let mut events = served.connect(&events).await;
    until(&mut events, "id: 1795183200000-0").await;
    let _silent = served.connect("").await;
    served.rig.stop.cancel();
    served.ends().await;
    for stream in [&mut idle, &mut events] {
        timeout(PATIENCE, stream.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
    }
    assert!(TcpStream::connect(served.address).await.is_err());
}

#[tokio::test]
async fn a_request_under_way_is_answered_after_stop() {
    let mut served = served(Rig::new(&[]).await).await;
    let put = "PUT /-/reload HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n";
    let mut stream = served.connect(put).await;
    let request = served.rig.reloads.next().await.unwrap();
    served.rig.stop.cancel();
    tokio::time::sleep(Duration::from_millis(20)).await;
    request.answer(Ok("reloaded at last".into()));
    until(&mut stream, "reloaded at last").await;
    served.ends().await;
}

#[tokio::test]
async fn connections_beyond_the_limit_wait_their_turn() {
    let mut rig = Rig::new(&[]).await;
    rig.limits.max_connections = Some(NonZeroU32::MIN);
    let served = served(rig).await;
    let healthy = "GET /-/healthy HTTP/1.1\r\nhost: x\r\n\r\n";
    let mut first = served.connect(healthy).await;
    until(&mut first, "alive").await;
    let mut second = served.connect(healthy).await;
    let early = timeout(Duration::from_millis(100), second.read(&mut [0; 1])).await;
    assert!(early.is_err(), "the second is served beside the first");
    drop(first);
    until(&mut second, "alive").await;
}

#[tokio::test]
async fn no_client_can_take_all_connections() {
    let mut rig = Rig::new(&[]).await;
    rig.limits.max_connections = NonZeroU32::new(8);
    let served = served(rig).await;
    let healthy = "GET /-/healthy HTTP/1.1\r\nhost: x\r\n\r\n";
    let mut held = Vec::new();
    for _ in 0..4 {
        held.push(served.connect(healthy).await);
        until(held.last_mut().unwrap(), "alive").await;
    }
    for _ in 0..8 {
        let mut more = TcpStream::connect(served.address).await.unwrap();
        until(&mut more, "429 Too Many Requests").await;
    }
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    let mut other = socket.connect(served.address).await.unwrap();
    other.write_all(healthy.as_bytes()).await.unwrap();
    until(&mut other, "alive").await;
    assert_eq!(served.rig.view.metrics.connections_refused.get(), 8);
    drop((held, other));
}

#[tokio::test]
async fn a_clients_address_is_what_its_rate_is_limited_by() {
    let _clock = rollcall_testing::stepped_clock();
    let mut rig = Rig::new(&[]).await;
    rig.limits.requests_per_second = NonZeroU32::MIN;
    rig.limits.request_burst = NonZeroU32::MIN;
    let served = served(rig).await;
    let index = "GET / HTTP/1.1\r\nhost: x\r\n\r\n";
    until(&mut served.connect(index).await, "200 OK").await;
    until(&mut served.connect(index).await, "429 Too Many Requests").await;
}

#[tokio::test]
async fn a_refusal_says_that_the_connection_ends_if_the_body_was_not_read() {
    let served = served(Rig::new(&[]).await).await;
    let close = "connection: close";
    for (request, ends) in [
        ("PUT /v1/kv/a HTTP/1.1\r\nhost: x\r\ncontent-length: 600000\r\n\r\n", true),
        ("PUT /v1/nowhere HTTP/1.1\r\nhost: x\r\ncontent-length: 5\r\n\r\n", true),
        ("PUT /v1/nowhere HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n", false),
        ("PUT /v1/txn HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\n\r\nx", false),
        ("GET /v1/nowhere HTTP/1.1\r\nhost: x\r\n\r\n", false),
    ] {
        let answer = until(&mut served.connect(request).await, "\r\n\r\n").await;
        assert!(answer.starts_with("HTTP/1.1 4"), "{request}{answer}");
        assert_eq!(answer.contains(close), ends, "{request}{answer}");
    }
}

#[tokio::test]
async fn a_body_that_a_route_ignores_does_not_cost_the_connection() {
    let served = served(Rig::new(&[]).await).await;
    let head = "PUT /v1/agent/token/default HTTP/1.1\r\nhost: x\r\n";
    for (framing, body) in
        [("content-length: 2", "{}"), ("transfer-encoding: chunked", "2\r\n{}\r\n0\r\n\r\n")]
    {
        let mut stream = served.connect(&format!("{head}{framing}\r\n\r\n")).await;
        let early = timeout(Duration::from_millis(100), stream.peek(&mut [0])).await;
        assert!(early.is_err(), "answered before the body has come: {framing}");
        let next = format!("{body}GET /-/healthy HTTP/1.1\r\nhost: x\r\n\r\n");
        stream.write_all(next.as_bytes()).await.unwrap();
        let answers = until(&mut stream, "alive").await;
        assert!(!answers.contains("connection: close"), "{answers}");
    }
    for rest in
        ["expect: 100-continue\r\ncontent-length: 2\r\n\r\n", "transfer-encoding: chunked\r\n\r\nz"]
    {
        let answer = until(&mut served.connect(&format!("{head}{rest}")).await, "\r\n\r\n").await;
        assert!(
            !answer.starts_with("HTTP/1.1 100") && answer.contains("connection: close"),
            "{answer}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_finish_its_head_is_cut_off() {
    let served = served(Rig::new(&[]).await).await;
    for head in ["", "GET / HTTP/1.1\r\nho"] {
        let mut stream = served.connect(head).await;
        // The clock runs ahead as soon as everybody waits.
        stream.read_to_end(&mut Vec::new()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_outlives_the_pools_of_clients() {
    let served = served(Rig::new(&[]).await).await;
    let healthy = "GET /-/healthy HTTP/1.1\r\nhost: x\r\n\r\n";
    let mut stream = served.connect("").await;
    // Go keeps a connection for 90 s, also one on which nothing has been asked yet.
    for _ in 0..2 {
        tokio::time::sleep(Duration::from_secs(95)).await;
        stream.write_all(healthy.as_bytes()).await.unwrap();
        let mut text = String::new();
        while !text.contains("alive") {
            let mut buffer = [0; 4096];
            let read = stream.read(&mut buffer).await.unwrap();
            assert!(read > 0, "closed after {text:?}");
            text.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
        }
    }
    let idle = tokio::time::Instant::now();
    stream.read_to_end(&mut Vec::new()).await.unwrap();
    let idle = idle.elapsed();
    assert!((Duration::from_secs(120)..Duration::from_secs(125)).contains(&idle), "{idle:?}");
}

async fn clumsy() -> &'static str {
    panic!("oh")
}

#[tokio::test]
async fn a_panic_is_that_requests_loss_only() {
    let rig = Rig::new(&[]).await;
    let rules = auth::rule::Rules::default();
    let app = Arc::new(state::App::new(rig.view.clone(), rules, &rig.limits, rig.stop.clone()));
    let routes = Router::new().route("/clumsy", get(clumsy)).route("/well", get(async || "well"));
    let guarded = middleware::around(routes, &app);
    let ask = async |uri: &str| {
        answered(guarded.clone(), Request::get(uri).body(Body::empty()).unwrap()).await
    };
    let answer = ask("/clumsy").await;
    assert_eq!((answer.status.as_u16(), &*answer.body), (500, "internal error"));
    assert_eq!(ask("/well").await.status, 200);
    let text = rig.get("/metrics").await.body;
    assert!(text.contains(
        "rollcall_http_requests_total{code=\"500\",handler=\"/clumsy\",method=\"GET\"} 1\n"
    ));
}

#[tokio::test]
async fn who_sends_too_much_is_told_so_once_all_is_sent() {
    const LENGTH: usize = 8 << 20;
    let served = served(Rig::new(&[]).await).await;
    let piece = "x".repeat(1 << 16);
    for (framing, before, after) in [
        (format!("content-length: {LENGTH}"), String::new(), ""),
        ("transfer-encoding: chunked".to_owned(), format!("{:x}\r\n", piece.len()), "\r\n"),
    ] {
        let head = format!("PUT /v1/kv/big HTTP/1.1\r\nhost: x\r\n{framing}\r\n\r\n");
        let mut stream = served.connect(&head).await;
        for _ in 0..LENGTH / piece.len() {
            for part in [&before, &piece, after] {
                stream.write_all(part.as_bytes()).await.unwrap();
            }
        }
        if !after.is_empty() {
            stream.write_all(b"0\r\n\r\n").await.unwrap();
        }
        assert!(until(&mut stream, "\r\n\r\n").await.starts_with("HTTP/1.1 413"), "{framing}");
    }
    let asking = "PUT /v1/kv/big HTTP/1.1\r\nhost: x\r\ncontent-length: 9999999\r\n\
                  expect: 100-continue\r\n\r\n";
    assert!(until(&mut served.connect(asking).await, "\r\n").await.starts_with("HTTP/1.1 413"));
}
