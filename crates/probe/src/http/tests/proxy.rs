//! Checks that go through an HTTP proxy.

use std::sync::Mutex;

use tokio::net::TcpStream;

use super::*;
use crate::{Network, Prober as _, tls::testing::Authority};

const OK: &str = "HTTP/1.1 200 OK\r\n\r\n";

fn at(host: &str, port: u16) -> Endpoint {
    Endpoint::new(host.parse().unwrap(), port)
}

fn url(proxy: &Server) -> String {
    format!("http://{}", proxy.address)
}

/// A proxy whose tunnels all lead to one server, and what it was asked.
async fn tunnelling(to: SocketAddr) -> (Server, Arc<Mutex<Vec<String>>>) {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let record = Arc::clone(&requests);
    let proxy = Server::start(move |mut client| {
        let record = Arc::clone(&record);
        async move {
            let request = read_request(&mut client).await;
            record.lock().unwrap().push(request);
            let mut server = TcpStream::connect(to).await.unwrap();
            let head =
                format!("HTTP/1.0 200 Connection established\r\nA: {}\r\n\r\n", "b".repeat(3000));
            client.write_all(head.as_bytes()).await.unwrap();
            drop(tokio::io::copy_bidirectional(&mut client, &mut server).await);
        }
    });
    (proxy.await, requests)
}

#[tokio::test]
async fn plain_requests_are_forwarded_with_the_credentials_of_the_proxy() {
    let (proxy, requests) = Server::recording("HTTP/1.1 407 x\r\n\r\nnot pr0xy-token").await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "pr0xy-token").unwrap();
    let settings = json!({
        "url": url(&proxy), "auth": { "bearer_file": file.path() }, "headers": { "X-Team": "a" },
    });
    let target = http(json!({ "path": "/up?a", "proxy": settings }), at("localhost", 81));
    let seen = ask(&target).await;
    assert_eq!(verdict(&seen), "failure status 407");
    assert!(seen.detail.unwrap().ends_with("\"not (credentials, not shown)\""));
    let sent = requests.lock().unwrap()[0].clone();
    assert!(sent.starts_with("GET http://localhost:81/up?a HTTP/1.1\r\nHost: localhost:81\r\n"));
    assert!(
        sent.contains("\nProxy-Authorization: Bearer pr0xy-token\r") && !sent.contains("X-Team")
    );
    assert!(!target.can_be_held());
}

#[tokio::test]
async fn tls_goes_through_a_tunnel_and_is_verified_for_the_target() {
    let ca = Authority::new("ca");
    let server = ca.serve(|_| ()).await;
    let (proxy, requests) = tunnelling(server.address).await;
    let spec = json!({
        "tls": ca.trust(&json!({})), "body_contains": "well", "headers": { "X-Key": "k" },
        "proxy": { "url": url(&proxy), "resolve": "proxy", "headers": { "X-Team": "a" } },
    });
    assert_eq!(verdict(&ask(&http(spec.clone(), at("shop.example", 443))).await), "success 200");
    assert_eq!(
        requests.lock().unwrap()[0],
        "CONNECT shop.example:443 HTTP/1.1\r\nHost: shop.example:443\r\nX-Team: a\r\n\r\n"
    );
    assert_eq!(verdict(&ask(&http(spec, at("other.example", 443))).await), "failure tls_name");
}

#[tokio::test]
async fn a_tunnel_carries_http2_and_can_be_kept() {
    let (server, _) = h2::plain().await;
    let (proxy, _) = tunnelling(server.address).await;
    let spec = json!({ "version": 2, "keep_alive": true, "proxy": url(&proxy) });
    let target = http(spec, server.endpoint());
    for _ in 0..2 {
        assert_eq!(verdict(&ask(&target).await), "success 200");
    }
    assert_eq!(proxy.connections(), 1);
}

#[tokio::test]
async fn a_failure_of_the_proxy_names_it() {
    let refusing = Server::answering("HTTP/1.1 403 x\r\nContent-Length: 2\r\n\r\nno").await;
    let closing = Server::answering("").await;
    for (proxy, expected, text) in [
        (refusing.address, "failure unreachable", "no tunnel to 127.0.0.1:9: 403 Forbidden"),
        (closing.address, "failure connection_reset", "it closed the connection without"),
        (closed_port(), "failure connection_refused", "Connection refused"),
    ] {
        let spec = json!({ "https": true, "proxy": format!("http://{proxy}") });
        let seen = ask(&http(spec, at("127.0.0.1", 9))).await;
        assert_eq!(verdict(&seen), expected);
        assert!(
            seen.detail.as_ref().unwrap().contains(&format!("proxy {proxy}: {text}")),
            "{seen:?}"
        );
    }
}

#[tokio::test]
async fn the_egress_policy_judges_the_proxy_and_what_lies_behind_it() {
    let _clock = rollcall_testing::stepped_clock();
    // A name server that is down.
    let dial = json!({ "resolver": closed_port() });
    let (deny, only) = (json!({ "deny": ["127.0.0.2"] }), json!({ "only": ["127.0.0.1"] }));
    let away = redirect(302, "http://127.0.0.2/");
    for (egress, host, resolve, response, expected, connections) in [
        (&deny, "127.0.0.2", "proxy", OK, "failure denied", 0),
        (&deny, "127.0.0.3", "local", &away, "failure denied 302", 1),
        (&json!({ "deny": ["127.0.0.1"] }), "127.0.0.2", "local", OK, "failure denied", 0),
        (&deny, "shop.example", "local", OK, "success 200", 1),
        (&only, "shop.example", "local", OK, "failure denied", 0),
        (&only, "shop.example", "proxy", OK, "success 200", 1),
        (&deny, "metadata.google.internal", "proxy", OK, "failure denied", 0),
    ] {
        let proxy = Server::answering(response).await;
        let spec =
            json!({ "follow_redirects": 1, "proxy": { "url": url(&proxy), "resolve": resolve } });
        let target = testing::target_dialing(
            &AnySpec::Http(testing::spec(spec)),
            at(host, 80),
            dial.clone(),
        );
        let network = Network::new(egress::Policy::new(&testing::spec(egress.clone())));
        let seen = network.probe(&target, Duration::from_secs(4)).await;
        assert_eq!(
            (verdict(&seen).as_str(), proxy.connections()),
            (expected, connections),
            "{seen:?}"
        );
    }
}

#[tokio::test]
async fn a_name_with_a_denied_address_is_not_given_to_the_proxy() {
    let proxy = tokio::net::TcpListener::bind("127.0.0.2:0").await.unwrap();
    let spec = json!({ "proxy": format!("http://{}", proxy.local_addr().unwrap()) });
    let policy = egress::Policy::new(&testing::spec(json!({ "deny": ["127.0.0.1"] })));
    let seen =
        Network::new(policy).probe(&http(spec, at("localhost", 80)), testing::PATIENCE).await;
    assert_eq!((verdict(&seen).as_str(), seen.peer), ("failure denied", None));
}
