//! What a target sees of a held connection, and what ends it.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::{io::AsyncWriteExt as _, sync::Semaphore};

use super::*;
use crate::{
    Endpoint, ProbeSpec, Prober as _, tcp,
    testing::{self, PATIENCE, Server, read_request, target},
};

const SHORT: Duration = Duration::from_millis(50);

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

async fn hold_silent(endpoint: Endpoint, life: Duration) -> Held {
    let target = target(&ProbeSpec::Tcp(tcp::Spec::default()), endpoint);
    assert_eq!(target.holding(), Some(Holding::Silent));
    Network::default().hold(&target, PATIENCE, life).await
}

fn http(spec: Value, endpoint: Endpoint) -> Target {
    target(&ProbeSpec::Http(testing::spec(spec)), endpoint)
}

/// Answers one request on each connection, closes it after `idle`, and records the requests. Serves
/// as many connections at a time as it has workers.
async fn web(
    answer: &'static str,
    workers: usize,
    idle: Duration,
) -> (Server, Arc<Mutex<Vec<String>>>) {
    let (requests, workers) = (Arc::<Mutex<Vec<_>>>::default(), Arc::new(Semaphore::new(workers)));
    let record = Arc::clone(&requests);
    let server = Server::start(move |mut stream| {
        let (record, workers) = (Arc::clone(&record), Arc::clone(&workers));
        async move {
            let _worker = workers.acquire().await.unwrap();
            let request = read_request(&mut stream).await;
            record.lock().unwrap().push(request);
            drop(stream.write_all(answer.as_bytes()).await);
            drop(timeout(idle, testing::hold(&mut stream)).await);
        }
    });
    (server.await, requests)
}

#[tokio::test]
async fn a_connection_to_a_web_server_has_completed_the_request_of_the_check() {
    let _clock = rollcall_testing::stepped_clock();
    let (server, requests) = web(OK, 2, SHORT).await;
    let target = http(json!({ "path": "/health", "headers": { "X-Key": "1" } }), server.endpoint());
    let held = Network::default().hold(&target, PATIENCE, PATIENCE).await;
    assert!(matches!(held, Held::Cut(lived) if !lived.is_zero()), "{held:?}");
    let [request] = &requests.lock().unwrap()[..] else { panic!("{requests:?}") };
    assert!(request.starts_with("GET /health HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("X-Key: 1") && !request.contains("Connection:"), "{request}");
}

#[tokio::test]
async fn nothing_is_held_unless_the_server_keeps_the_connection_after_a_good_response() {
    let _clock = rollcall_testing::stepped_clock();
    for answer in [
        "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
        "HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n",
        "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n",
    ] {
        let (server, _) = web(answer, 2, PATIENCE).await;
        let (network, target) = (Network::default(), http(json!({}), server.endpoint()));
        let held = timeout(PATIENCE / 2, network.hold_on_trial(&target, PATIENCE, PATIENCE)).await;
        assert_eq!(held, Ok(Held::Expired), "{answer}");
        assert_eq!(server.connections(), 1, "{answer}");
    }
}

#[tokio::test]
async fn a_server_that_serves_nobody_else_is_released_at_once() {
    let _clock = rollcall_testing::stepped_clock();
    let (server, _) = web(OK, 1, PATIENCE).await;
    let (network, target) = (Network::default(), http(json!({}), server.endpoint()));
    assert_eq!(network.hold_on_trial(&target, PATIENCE, PATIENCE).await, Held::Useless);
    assert_eq!(testing::verdict(&testing::ask(&target).await), "success 200");
}

#[tokio::test]
async fn a_server_that_serves_a_second_client_is_held() {
    let _clock = rollcall_testing::stepped_clock();
    let (server, requests) = web(OK, 2, TRIAL * 3).await;
    let target = http(json!({}), server.endpoint());
    let held = Network::default().hold_on_trial(&target, PATIENCE, PATIENCE).await;
    assert!(matches!(held, Held::Cut(lived) if lived > TRIAL * 2), "{held:?}");
    assert_eq!(requests.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn a_web_server_that_is_gone_cuts_at_once() {
    let _clock = rollcall_testing::stepped_clock();
    let target = http(json!({}), testing::endpoint(testing::closed_port()));
    let held = Network::default().hold(&target, PATIENCE, PATIENCE).await;
    assert_eq!(held, Held::Cut(Duration::ZERO));
}

#[tokio::test]
async fn the_end_of_the_other_side_is_heard() {
    let _clock = rollcall_testing::stepped_clock();
    let closing = Server::start(|stream| async move {
        // The prober shares this thread, and has to see the connection before its time counts.
        sleep(Duration::from_millis(1)).await;
        sleep(SHORT).await;
        drop(stream);
    });
    let Held::Cut(lived) = hold_silent(closing.await.endpoint(), PATIENCE).await else {
        panic!("not cut")
    };
    assert!(lived + Duration::from_millis(5) >= SHORT && lived < PATIENCE, "{lived:?}");
}

#[tokio::test]
async fn a_banner_is_no_end_and_a_flood_is_of_no_use() {
    let _clock = rollcall_testing::stepped_clock();
    let greeting = Server::start(|mut stream| async move {
        stream.write_all(b"220 ready\r\n").await.unwrap();
        std::future::pending::<()>().await;
    });
    assert_eq!(hold_silent(greeting.await.endpoint(), SHORT).await, Held::Expired);
    let flooding = Server::start(|mut stream| async move {
        while stream.write_all(&[b'x'; 4096]).await.is_ok() {}
    });
    assert_eq!(hold_silent(flooding.await.endpoint(), PATIENCE).await, Held::Useless);
}

#[tokio::test]
async fn where_nobody_listens_it_is_cut_at_once() {
    let _clock = rollcall_testing::stepped_clock();
    let server = Server::start(|stream| async move { drop(stream) }).await;
    let endpoint = server.endpoint();
    drop(server);
    // The listener closes with its task, a moment later.
    let mut held = Held::Expired;
    for _ in 0..100 {
        held = hold_silent(endpoint.clone(), SHORT).await;
        if held == Held::Cut(Duration::ZERO) {
            break;
        }
    }
    assert_eq!(held, Held::Cut(Duration::ZERO));
}
