//! WebSocket probes against servers that break the protocol or exceed the limits.

use std::time::Duration;

use futures_util::SinkExt as _;
use serde_json::{Value, json};
use tokio_tungstenite::{
    accept_async,
    tungstenite::{Message, handshake::derive_accept_key},
};

use crate::{
    Network, ProbeSpec, Prober, Target, parse_short,
    testing::{self, PATIENCE, Server, ask, denied_listener, hold, replying, response, verdict},
};

fn check(settings: Value, server: &Server) -> Target {
    testing::target(&ProbeSpec::Websocket(testing::spec(settings)), server.endpoint())
}

/// Accepts the handshake, sends these messages, and then neither answers nor closes.
async fn sending(messages: Vec<Message>) -> Server {
    Server::start(move |stream| {
        let messages = messages.clone();
        async move {
            let mut socket = accept_async(stream).await.unwrap();
            for message in messages {
                if socket.send(message).await.is_err() {
                    return;
                }
            }
            hold(socket.get_mut()).await;
        }
    })
    .await
}

#[tokio::test]
async fn other_messages_are_skipped_up_to_the_limits() {
    let large = |size| Message::binary(vec![b'x'; size]);
    for (before, expected) in [
        (vec![Message::text("hello"); 999], None),
        (vec![large(1_000_000)], None),
        (vec![Message::text("hello"); 1000], Some("gave up after 1000 messages; got \"hello\"")),
        (vec![Message::Ping("".into()); 1000], Some("gave up after 1000 messages")),
        (vec![large(600_000); 2], Some("gave up after 1 MiB of messages")),
        (vec![large(1_100_000)], Some("gave up after 1 MiB of messages")),
    ] {
        let server = sending([before, vec![Message::binary("a pong")]].concat()).await;
        let observation = ask(&check(json!({ "expect": "pong" }), &server)).await;
        let result = if expected.is_some() { "failure body 101" } else { "success 101" };
        assert_eq!(verdict(&observation), result, "{observation:?}");
        assert!(observation.detail.unwrap_or_default().contains(expected.unwrap_or_default()));
    }
}

#[tokio::test]
async fn what_is_no_handshake_is_named() {
    let upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: wrong\r\n";
    for (answer, result, cause) in [
        (response(101, upgrade, ""), "failure protocol", "Sec-WebSocket-Accept"),
        (response(200, "", ""), "failure status 200", "200 OK; expected 101"),
        (response(429, "", ""), "warning status 429", "expected 101"),
        (response(403, "", "not k3y-k3y"), "failure status 403", "not (credentials, not shown)"),
        ("SSH-2.0-OpenSSH\r\n".to_owned(), "failure protocol", "the response is not HTTP/1.1"),
        (String::new(), "failure connection_reset", "the target closed the connection"),
        (response(101, &"A: b\r\n".repeat(124), ""), "failure protocol", "Too many headers"),
        (
            response(101, &format!("A: {}\r\n", "b".repeat(70_000)), ""),
            "failure protocol",
            "the response is too long",
        ),
    ] {
        let server = Server::answering(answer).await;
        let observation = ask(&check(json!({ "headers": { "X-Key": "k3y-k3y" } }), &server)).await;
        assert_eq!(verdict(&observation), result, "{observation:?}");
        assert!(observation.detail.as_deref().unwrap().contains(cause), "{observation:?}");
    }
}

#[tokio::test]
async fn the_headers_of_a_handshake_are_lists() {
    let valid = "Upgrade: websocket\r\nConnection: Upgrade";
    let choosing = |name| format!("{valid}\r\nSec-WebSocket-Protocol: {name}");
    for (headers, offered, cause) in [
        ("Upgrade: websocket\r\nConnection: keep-alive, Upgrade", json!([]), None),
        ("Upgrade: WebSocket\r\nConnection: keep-alive\r\nConnection: upgrade", json!([]), None),
        ("Upgrade: websocket\r\nConnection: keep-alive", json!([]), Some("Connection")),
        ("Upgrade: h2c\r\nConnection: Upgrade", json!([]), Some("Upgrade: websocket")),
        (choosing("b").as_str(), json!(["a", "b"]), None),
        (choosing("c").as_str(), json!(["a", "b"]), Some("invalid subprotocol")),
        (choosing("a").as_str(), json!([]), Some("none was requested")),
        (valid, json!(["a"]), Some("no subprotocol")),
    ] {
        let head = format!("HTTP/1.1 101 X\r\n{headers}\r\nSec-WebSocket-Accept: ");
        let (server, _) = replying(move |request, _| {
            let key = request.lines().find_map(|line| line.strip_prefix("Sec-WebSocket-Key: "));
            format!("{head}{}\r\n\r\n", derive_accept_key(key.unwrap().as_bytes()))
        })
        .await;
        let observation = ask(&check(json!({ "subprotocols": offered }), &server)).await;
        let result = if cause.is_some() { "failure protocol" } else { "success 101" };
        assert_eq!(verdict(&observation), result, "{headers}: {observation:?}");
        let detail = observation.detail.unwrap_or_default();
        assert!(detail.contains(cause.unwrap_or_default()), "{detail}");
    }
}

#[tokio::test]
async fn the_handshake_has_what_is_configured() {
    let (server, requests) = Server::recording(response(404, "", "")).await;
    let settings = json!({
        "path": "/live?a=1", "host": "chat.example", "subprotocols": ["a", "b"],
        "headers": { "Origin": "https://chat.example" },
    });
    ask(&check(settings, &server)).await;
    let request = requests.lock().unwrap().remove(0);
    assert!(request.starts_with("GET /live?a=1 HTTP/1.1\r\nHost: chat.example\r\n"), "{request}");
    for line in ["Origin: https://chat.example", "Sec-WebSocket-Protocol: a, b", ": rollcall/"] {
        assert!(request.contains(line), "{request}");
    }
}

#[tokio::test]
async fn silence_is_a_timeout() {
    let _clock = rollcall_testing::stepped_clock();
    let server = sending(Vec::new()).await;
    let target = check(json!({ "send": "ping", "expect": "pong" }), &server);
    let observation = Network::default().probe(&target, Duration::from_millis(200)).await;
    assert!(verdict(&observation).starts_with("failure timeout_"), "{observation:?}");
}

#[tokio::test]
async fn the_egress_policy_holds() {
    let (listener, network) = denied_listener();
    let (spec, at) = parse_short(&format!("ws://{}", listener.local_addr().unwrap())).unwrap();
    let observation = network.probe(&testing::target(&spec, at), PATIENCE).await;
    assert_eq!(verdict(&observation), "failure denied");
    assert!(listener.accept().is_err());
}

#[test]
fn a_url_is_shown_without_its_credentials() {
    for (url, shown) in [
        ("ws://chat.example", "ws://chat.example/"),
        ("ws://chat.example:443/", "ws://chat.example:443/"),
        ("wss://chat.example/a?token=abcd", "wss://chat.example/a?token=xxxxx"),
    ] {
        let (spec, at) = parse_short(url).unwrap();
        assert_eq!(testing::target(&spec, at).url(), shown);
    }
}
