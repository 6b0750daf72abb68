//! When a token is fetched, what is sent for it, and what is said of a server that gives none.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{supply::usable_for, *};
use crate::{
    ProbeSpec, Prober,
    testing::{self, PATIENCE, Server, ask, denied_listener, hold, replying, response, verdict},
};

mod quota;

const SECRET: &str = "hunter2 hunter2";

fn settings(server: std::net::SocketAddr) -> Value {
    let url = format!("http://{server}/token");
    json!({ "token_url": url, "client_id": "a:b", "client_secret": SECRET })
}

fn check(oauth2: &Value, api: &Server) -> Target {
    testing::target(&ProbeSpec::Http(testing::spec(json!({ "oauth2": oauth2 }))), api.endpoint())
}

/// Issues `token-1`, `token-2` and so on.
async fn issuer(expires_in: Value) -> Server {
    let grant = move |_: &str, number| {
        let body = json!({ "access_token": format!("token-{number}"), "expires_in": expires_in });
        response(200, "", &body.to_string())
    };
    replying(grant).await.0
}

async fn healthy() -> Server {
    Server::answering(response(200, "", "")).await
}

/// The clock runs during probes, because a paused one would skip to their deadlines.
async fn skip(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_token_is_shared_and_kept_until_it_expires() {
    for (expires_in, lifetime) in [
        (json!(600), 600),
        (json!("600"), 600),
        (json!(600.5), 600),
        (json!(null), 86_400),
        (json!(0), 86_400),
        (json!(u64::MAX), 86_400),
    ] {
        let (server, (api, requests)) =
            (issuer(expires_in).await, Server::recording(response(200, "", "")).await);
        let target = check(&settings(server.address), &api);
        for observation in join_all((0..8).map(|_| ask(&target))).await {
            assert_eq!(verdict(&observation), "success 200");
        }
        for (seconds, token) in [(lifetime - 100, 1), (90, 2)] {
            skip(seconds).await;
            assert_eq!(verdict(&ask(&target).await), "success 200");
            let last = requests.lock().unwrap().pop().unwrap();
            assert!(last.contains(&format!("Authorization: Bearer token-{token}\r\n")), "{last}");
            assert_eq!(server.connections(), token);
        }
    }
    assert_eq!(usable_for(Some(4)), Duration::from_secs(2));
}

#[tokio::test]
async fn a_target_that_refuses_every_token_does_not_flood_the_server() {
    let (server, api) = (issuer(json!(600)).await, Server::answering(response(401, "", "")).await);
    let target = check(&settings(server.address), &api);
    for (seconds, tokens) in [(0, 2), (0, 2), (10, 3), (0, 3)] {
        skip(seconds).await;
        assert_eq!(verdict(&ask(&target).await), "failure status 401");
        assert_eq!(server.connections(), tokens);
    }
}

#[tokio::test]
async fn a_probe_that_is_late_gets_the_token_that_has_replaced_its_own() {
    let server = issuer(json!(600)).await;
    let status = |request: &str| if request.contains("token-2") { 200 } else { 401 };
    let (api, _) = replying(move |request, _| response(status(request), "", "")).await;
    let target = check(&settings(server.address), &api);
    for observation in join_all((0..8).map(|_| ask(&target))).await {
        assert_eq!(verdict(&observation), "success 200");
    }
    assert_eq!(server.connections(), 2);
}

#[tokio::test]
async fn a_refused_token_is_replaced_within_the_probe_and_never_shown() {
    let server = issuer(json!(600)).await;
    let (api, _) = replying(|request, _| {
        response(if request.contains("token-2") { 200 } else { 401 }, "", "token-3, token-4")
    })
    .await;
    assert_eq!(verdict(&ask(&check(&settings(server.address), &api)).await), "success 200");
    let refused = ask(&check(&settings(server.address), &api)).await;
    assert_eq!((verdict(&refused).as_str(), server.connections()), ("failure status 401", 4));
    assert!(!refused.detail.unwrap().contains("token-"));
}

#[tokio::test]
async fn a_token_that_gets_403_is_replaced_too() {
    let server = issuer(json!(600)).await;
    let status = |request: &str| if request.contains("token-2") { 200 } else { 403 };
    let (api, _) = replying(move |request, _| response(status(request), "", "")).await;
    assert_eq!(verdict(&ask(&check(&settings(server.address), &api)).await), "success 200");
}

#[tokio::test]
async fn the_secret_goes_into_the_form_if_the_server_wants_it_there() {
    let (server, requests) = replying(|request, _| {
        if request.contains("client_secret=") {
            response(200, "", r#"{"access_token":"abcd","expires_in":600}"#)
        } else {
            response(400, "", r#"{"error":"invalid_request"}"#)
        }
    })
    .await;
    let mut oauth2 = settings(server.address);
    oauth2["scopes"] = json!(["a", "b"]);
    oauth2["endpoint_params"] = json!({ "audience": "x&y" });
    let api = healthy().await;
    let target = check(&oauth2, &api);
    for _ in 0..2 {
        assert_eq!(verdict(&ask(&target).await), "success 200");
        skip(600).await;
    }
    let requests = requests.lock().unwrap();
    // `a%3Ab:hunter2+hunter2`
    assert!(requests[0].contains("Authorization: Basic YSUzQWI6aHVudGVyMitodW50ZXIy\r\n"));
    let start = "grant_type=client_credentials&scope=a+b";
    let in_form = format!("{start}&client_id=a%3Ab&client_secret=hunter2+hunter2&audience=x%26y");
    let bodies: Vec<_> = requests.iter().map(|it| it.split_once("\r\n\r\n").unwrap().1).collect();
    assert_eq!(bodies, [&format!("{start}&audience=x%26y"), &in_form, &in_form]);
    assert!(!requests[1].contains("Authorization"));
}

#[tokio::test]
async fn a_server_that_gives_no_token_is_named_and_the_target_is_left_alone() {
    let token = |token: &str| response(200, "", &json!({ "access_token": token }).to_string());
    let echo = json!({ "error": "invalid_client", "error_description": format!("not <{SECRET}>") });
    let api = healthy().await;
    for (answer, reason, cause) in [
        (response(429, "", "slow down"), "status", "429 Too Many Requests"),
        (response(307, "Location: /other\r\n", ""), "status", "307 Temporary Redirect"),
        (response(200, "", r#"{"error":"no"}"#), "status", "200 OK; no"),
        (
            response(401, "", &echo.to_string()),
            "status",
            "401 Unauthorized; invalid_client; not <(credentials, not shown)>",
        ),
        (
            response(200, "", "<html>"),
            "body",
            "200 OK; the body is not JSON with an `access_token`",
        ),
        (token("a\r\nX: y"), "body", "200 OK; the token has characters that cannot be sent"),
        (token(&"a".repeat(16_385)), "body", "200 OK; the token is longer than 16 KiB"),
        (token(&"a".repeat(70_000)), "body", "the body is longer than 65536 bytes"),
    ] {
        let server = Server::answering(answer).await;
        let observation = ask(&check(&settings(server.address), &api)).await;
        assert_eq!(verdict(&observation), format!("failure {reason}"));
        let (api, server) = (api.address, server.address);
        assert_eq!(
            *observation.detail.unwrap(),
            format!(
                "GET http://{api}/: the OAuth2 token server http://{server}/token fails: {cause}"
            )
        );
    }
    assert_eq!(api.connections(), 0);
}

#[tokio::test]
async fn a_silent_server_is_named_by_every_probe_that_waits_for_it() {
    let _clock = rollcall_testing::stepped_clock();
    let server = Server::start(|mut stream| async move { hold(&mut stream).await }).await;
    let (api, network) = (healthy().await, Network::default());
    let target = check(&settings(server.address), &api);
    let probes = [300, 100, 300].map(|ms| network.probe(&target, Duration::from_millis(ms)));
    for observation in join_all(probes).await {
        assert!(verdict(&observation).starts_with("failure timeout_"), "{observation:?}");
        assert!(observation.detail.unwrap().contains("/token fails: no "));
    }
}

#[tokio::test]
async fn the_egress_policy_holds_for_the_server() {
    let ((listener, network), api) = (denied_listener(), healthy().await);
    let target = check(&settings(listener.local_addr().unwrap()), &api);
    let observation = network.probe(&target, PATIENCE).await;
    assert_eq!(verdict(&observation), "failure denied");
    assert!(observation.detail.unwrap().contains("the OAuth2 token server"));
    assert!(listener.accept().is_err());
}

#[tokio::test]
async fn a_check_with_a_token_equals_itself_after_a_reload() {
    let (server, api) = (issuer(json!(600)).await, healthy().await);
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut oauth2 = settings(server.address);
    (oauth2["client_secret"], oauth2["client_secret_file"]) = (json!(null), json!(file.path()));
    std::fs::write(file.path(), SECRET).unwrap();
    let running = check(&oauth2, &api);
    assert_eq!(verdict(&ask(&running).await), "success 200");
    assert_eq!(running.probe(), check(&oauth2, &api).probe());
    let printed = format!("{running:?} {:?}", check(&settings(server.address), &api));
    assert!(!printed.contains("hunter2") && !printed.contains("token-1"), "{printed}");
}
