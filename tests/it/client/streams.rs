//! Heartbeats and watches, through the generated client.

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::*;

/// A watch of `web`.
struct Watch {
    messages: Streaming<proto::WatchResponse>,
    token: String,
}

impl Watch {
    async fn open(address: SocketAddr, token: &str) -> Self {
        let request = proto::WatchRequest { service: "Web".into(), resume_token: token.into() };
        let messages = raw(address).await.watch(request).await.unwrap().into_inner();
        Self { messages, token: token.into() }
    }

    /// The next message in words.
    async fn next(&mut self) -> Result<String, Code> {
        let message = next(&mut self.messages).await?;
        self.token.clone_from(&message.resume_token);
        let snapshot = message.snapshot.then(|| "snapshot".to_owned());
        let changed = message.changed.iter();
        let changed = changed.map(|one| format!("{}:{}={:?}", one.id, one.port, one.health()));
        let removed = message.removed.iter().map(|one| format!("-{}", one.id));
        Ok(snapshot.into_iter().chain(changed).chain(removed).collect::<Vec<_>>().join(" "))
    }

    async fn expect(&mut self, lines: &[&str]) {
        for line in lines {
            assert_eq!(self.next().await.as_deref(), Ok(*line));
        }
    }
}

fn timed(daemon: &Daemon, service: &str, id: &str, port: u16) {
    let check = json!({"CheckID": id, "TTL": "1h", "Status": "passing"});
    daemon.register(&json!({"Name": service, "ID": id, "Port": port, "Check": check}));
}

/// Changes of every kind to `web`, whose instance `a` is passing, among others that do not concern it.
fn change_everything(daemon: &Daemon) -> &'static [&'static str] {
    let agent = |path: &str| put(daemon, &format!("/v1/agent/{path}"), &Value::Null);
    agent("check/fail/a");
    agent("check/pass/a");
    agent("check/pass/a?note=only-output");
    timed(daemon, "other", "b", 2);
    agent("check/warn/b");
    let check = json!({"CheckID": "b", "TTL": "1h"});
    daemon.register(&json!({"Name": "web", "ID": "b", "Port": 2, "Check": check}));
    agent("maintenance?enable=true");
    agent("maintenance?enable=false");
    agent("service/deregister/b");
    let disk = json!({"CheckID": "disk", "Status": "warning"});
    put(daemon, "/v1/catalog/register", &json!({"Node": "Far", "Address": "::1", "Check": disk}));
    let instance = json!({"Service": "web", "ID": "c", "Port": 3});
    let far = json!({"Node": "Far", "Address": "::1", "Service": instance});
    put(daemon, "/v1/catalog/register", &far);
    put(daemon, "/v1/catalog/deregister", &json!({"Node": "far"}));
    timed(daemon, "web", "a", 9);
    &[
        "a:1=Critical",
        "a:1=Passing",
        "b:2=Warning",
        "a:1=Critical b:2=Critical",
        "a:1=Passing b:2=Warning",
        "-b",
        "c:3=Warning",
        "-c",
        "a:9=Passing",
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_watch_that_is_cut_and_resumed_misses_and_repeats_nothing() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    timed(&daemon, "web", "a", 1);
    let proxy = Proxy::to(daemon.grpc).await;
    let (mut live, mut cut) =
        (Watch::open(daemon.grpc, "").await, Watch::open(proxy.address, "").await);
    live.expect(&["snapshot a:1=Passing"]).await;
    cut.expect(&["snapshot a:1=Passing"]).await;
    proxy.cut();
    assert!(cut.next().await.is_err());
    let expected = change_everything(&daemon);
    live.expect(expected).await;

    // Cut again after each message.
    for line in expected {
        cut = Watch::open(daemon.grpc, &cut.token).await;
        cut.expect(&["", *line]).await;
    }
    cut = Watch::open(daemon.grpc, &cut.token).await;
    put(&daemon, "/v1/agent/service/deregister/a", &Value::Null);
    cut.expect(&["", "-a"]).await;
    live.expect(&["-a"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_watch_starts_anew_with_a_token_that_cannot_be_resumed() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    timed(&daemon, "web", "a", 1);
    let mut watch = Watch::open(daemon.grpc, "nonsense").await;
    watch.expect(&["snapshot a:1=Passing"]).await;
    let (token, future) = (watch.token.clone(), format!("{}000", watch.token));
    Watch::open(daemon.grpc, &future).await.expect(&["snapshot a:1=Passing"]).await;

    // More than the store remembers: that matters only if the service has changed, too.
    for round in 0..50 {
        put(&daemon, "/v1/kv/large", &json!([round, "x".repeat(400_000)]));
    }
    Watch::open(daemon.grpc, &token).await.expect(&[""]).await;
    timed(&daemon, "web", "a", 2);
    watch.expect(&["a:2=Passing"]).await;
    Watch::open(daemon.grpc, &token).await.expect(&["snapshot a:2=Passing"]).await;

    daemon.stop();
    assert_eq!(watch.next().await, Err(Code::Unavailable));
    let daemon = Daemon::start(folder.path(), None);
    Watch::open(daemon.grpc, &token).await.expect(&["snapshot a:2=Passing"]).await;
}

type Beating = (mpsc::Sender<proto::HeartbeatRequest>, Streaming<proto::HeartbeatResponse>);

/// A stream on which one heartbeat has been sent.
async fn beat(address: SocketAddr, check: &str, health: proto::Health) -> Beating {
    let (sender, receiver) = mpsc::channel(1);
    let heartbeat = proto::HeartbeatRequest {
        check_id: check.into(),
        health: health.into(),
        output: String::new(),
    };
    sender.send(heartbeat).await.unwrap();
    let answers = raw(address).await.heartbeat(ReceiverStream::new(receiver)).await.unwrap();
    (sender, answers.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_end_of_a_stream_expires_its_check_unless_another_stream_has_taken_over() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let proxy = Proxy::to(daemon.grpc).await;
    let mut streams = Vec::new();
    for (address, id) in [(proxy.address, "moved"), (daemon.grpc, "moved"), (proxy.address, "lost")]
    {
        timed(&daemon, id, id, 1);
        let mut stream = beat(address, id, proto::Health::Warning).await;
        assert_eq!(next(&mut stream.1).await.unwrap().check_id, id);
        assert_eq!(statuses(&daemon, id), ["warning"]);
        streams.push(stream);
    }
    proxy.cut();
    wait_for("it expires long before its TTL", || statuses(&daemon, "lost") == ["critical"]);
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(statuses(&daemon, "moved"), ["warning"]);

    daemon.stop();
    assert_eq!(next(&mut streams[1].1).await, Err(Code::Unavailable));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn wrong_requests_are_refused() {
    let folder = tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    timed(&daemon, "web", "a", 1);
    for (check, health, code) in [
        ("unknown", proto::Health::Passing, Code::NotFound),
        ("serfHealth", proto::Health::Passing, Code::NotFound),
        ("a", proto::Health::Unspecified, Code::InvalidArgument),
    ] {
        let (_sender, mut answers) = beat(daemon.grpc, check, health).await;
        assert_eq!(next(&mut answers).await, Err(code), "{check}");
    }
    let mut client = raw(daemon.grpc).await;
    let status = client.watch(proto::WatchRequest::default()).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument);
    let good =
        || proto::RegisterRequest { service: "db".into(), ttl_ms: 9000, ..Default::default() };
    for (request, code) in [
        (proto::RegisterRequest { ttl_ms: 0, ..good() }, Code::InvalidArgument),
        (proto::RegisterRequest { ttl_ms: u64::MAX, ..good() }, Code::InvalidArgument),
        (proto::RegisterRequest { port: 70_000, ..good() }, Code::InvalidArgument),
        (proto::RegisterRequest { service: String::new(), ..good() }, Code::InvalidArgument),
        (proto::RegisterRequest { id: "a".into(), ..good() }, Code::AlreadyExists),
    ] {
        let status = client.register(request.clone()).await.unwrap_err();
        assert_eq!(status.code(), code, "{request:?}: {status}");
    }
    assert_eq!(client.register(good()).await.unwrap().into_inner().check_id, "service:db");
    assert_eq!(statuses(&daemon, "db"), ["critical"]);
}
