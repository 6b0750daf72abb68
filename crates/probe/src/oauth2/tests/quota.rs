//! Which answers cost a token, who shares one, and what is done while the server gives none.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use serde_json::{Value, json};

use super::{check, healthy, issuer, settings, skip};
use crate::{
    Network, Probe, ProbeSpec, Prober, Target,
    egress::{self, Origin},
    testing::{self, PATIENCE, Server, ask, replying, response, verdict},
};

const LACKS_SCOPE: &str = "WWW-Authenticate: Bearer error=\"insufficient_scope\"\r\n";

/// Issues `token-1`, which lives for ten minutes, and then gives this answer.
async fn issuing_once(answer: String) -> Server {
    let grant = response(200, "", r#"{"access_token":"token-1","expires_in":600}"#);
    replying(move |_, number| if number == 1 { grant.clone() } else { answer.clone() }).await.0
}

/// The same request as a check of its own and as a step.
fn alone_and_as_step(http: &Value) -> [ProbeSpec; 2] {
    let steps = testing::spec(json!([{ "http": http }]));
    [ProbeSpec::Http(testing::spec(http.clone())), ProbeSpec::Steps(steps)]
}

#[tokio::test]
async fn only_answers_that_may_be_about_the_token_cost_one() {
    let moved = response(302, "Location: /moved\r\n", "");
    for (answer, after_redirect, tokens) in [
        (response(401, "", ""), 200, 2),
        (response(403, "", ""), 200, 2),
        (response(403, LACKS_SCOPE, ""), 200, 1),
        (response(403, "", r#"{"error":"insufficient_scope"}"#), 200, 1),
        (response(200, "", ""), 200, 1),
        (response(404, "", ""), 200, 1),
        (response(429, "", ""), 200, 1),
        (response(503, "", ""), 200, 1),
        (String::new(), 200, 1),
        (moved.clone(), 200, 2),
        (moved.clone(), 404, 2),
        (moved.clone(), 429, 2),
        (moved, 503, 1),
    ] {
        let (first, last) = (answer.clone(), response(after_redirect, "", ""));
        let reply = move |request: &str, _| {
            if request.starts_with("GET /moved") { last.clone() } else { first.clone() }
        };
        let (api, _) = replying(reply).await;
        for index in 0..2 {
            let server = issuer(json!(600)).await;
            let oauth2 = settings(server.address);
            let http = json!({ "oauth2": oauth2, "follow_redirects": 1, "body_contains": "ok" });
            let target = testing::target(&alone_and_as_step(&http)[index], api.endpoint());
            assert!(!verdict(&ask(&target).await).starts_with("success"));
            assert_eq!(server.connections(), tokens, "{index}: {answer} {after_redirect}");
        }
    }
}

#[tokio::test]
async fn a_lasting_403_for_lack_of_a_scope_costs_no_token() {
    let server = issuer(json!(86_400)).await;
    let api = Server::answering(response(403, LACKS_SCOPE, "")).await;
    let target = check(&settings(server.address), &api);
    for _ in 0..33 {
        assert_eq!(verdict(&ask(&target).await), "failure status 403");
        skip(2).await;
    }
    assert_eq!(server.connections(), 1);
    assert!(ask(&target).await.detail.unwrap().contains("403 Forbidden; a new token is put off"));
}

#[tokio::test]
async fn stray_refusals_cost_twenty_tokens_and_then_one_in_a_quarter_of_an_hour() {
    let server = issuer(json!(86_400)).await;
    let refuses = Arc::new(Mutex::new(false));
    let once = Arc::clone(&refuses);
    let status = move || if std::mem::take(&mut *once.lock().unwrap()) { 401 } else { 200 };
    let (api, _) = replying(move |_, _| response(status(), "", "")).await;
    let target = check(&settings(server.address), &api);
    for _ in 0..45 {
        *refuses.lock().unwrap() = true;
        ask(&target).await;
        assert_eq!(verdict(&ask(&target).await), "success 200");
        skip(200).await;
    }
    assert_eq!(server.connections(), 1 + 20 + 9);
}

#[tokio::test]
async fn a_dead_token_that_gets_a_redirect_is_replaced_within_the_probe() {
    for follow_redirects in [0, 1] {
        let (server, valid) = (issuer(json!(null)).await, Arc::new(Mutex::new("token-1")));
        let accepted = Arc::clone(&valid);
        let (api, _) = replying(move |request, _| {
            if request.starts_with("GET /sign_in") {
                response(200, "", "please sign in")
            } else if request.contains(*accepted.lock().unwrap()) {
                response(200, "", "ok")
            } else {
                response(302, "Location: /sign_in\r\n", "")
            }
        })
        .await;
        let oauth2 = settings(server.address);
        let http = json!({ "oauth2": oauth2, "follow_redirects": follow_redirects, "body_contains": "ok" });
        let target = testing::target(&ProbeSpec::Http(testing::spec(http)), api.endpoint());
        for token in ["token-1", "token-2", "token-3"] {
            *valid.lock().unwrap() = token;
            assert_eq!(verdict(&ask(&target).await), "success 200");
            skip(11).await;
        }
        assert_eq!(server.connections(), 3);
    }
}

#[tokio::test]
async fn a_busy_server_is_left_alone_and_the_token_is_used_to_its_end() {
    for (status, name) in [(429, "429 Too Many Requests"), (503, "503 Service Unavailable")] {
        let server = issuing_once(response(status, "Retry-After: 300\r\n", "")).await;
        let api = healthy().await;
        let target = check(&settings(server.address), &api);
        for (seconds, requests) in [(0, 1), (545, 2), (20, 2)] {
            skip(seconds).await;
            assert_eq!(verdict(&ask(&target).await), "success 200");
            assert_eq!(server.connections(), requests);
        }
        for (seconds, requests) in [(200, 2), (100, 3)] {
            skip(seconds).await;
            assert!(ask(&target).await.detail.unwrap().ends_with(name));
            assert_eq!(server.connections(), requests);
        }
    }
}

#[tokio::test]
async fn a_refusal_takes_the_token_from_nobody_while_the_server_fails() {
    let server = issuing_once(response(429, "", "")).await;
    let (good, bad) = (healthy().await, Server::answering(response(403, "", "")).await);
    let [passing, refused] = [&good, &bad].map(|api| check(&settings(server.address), api));
    for _ in 0..2 {
        let detail = ask(&refused).await.detail.unwrap();
        assert!(detail.contains("429 Too Many Requests; with the old token: 403"), "{detail}");
        assert_eq!(verdict(&ask(&passing).await), "success 200");
    }
    assert_eq!(server.connections(), 2);
}

#[tokio::test]
async fn equal_settings_share_a_token_until_their_last_check_is_gone() {
    let (server, api) = (issuer(json!(600)).await, healthy().await);
    let oauth2 = settings(server.address);
    let running = check(&oauth2, &api);
    assert_eq!(verdict(&ask(&running).await), "success 200");

    let specs = alone_and_as_step(&json!({ "path": "/other", "oauth2": oauth2 }));
    let reloaded = specs.map(|spec| testing::target(&spec, api.endpoint()));
    let account = Arc::downgrade(&running.probe().tokens().unwrap().account);
    drop(running);
    for target in &reloaded {
        assert_eq!(verdict(&ask(target).await), "success 200");
    }
    assert_eq!(server.connections(), 1);

    for (key, value) in [
        ("client_id", json!("other")),
        ("client_secret", json!("other")),
        ("scopes", json!(["other"])),
        ("endpoint_params", json!({ "audience": "other" })),
    ] {
        let (mut other, before) = (oauth2.clone(), server.connections());
        other[key] = value;
        assert_eq!(verdict(&ask(&check(&other, &api)).await), "success 200");
        assert_eq!(server.connections(), before + 1, "{key}");
    }
    drop(reloaded);
    assert!(account.upgrade().is_none());
}

#[tokio::test]
async fn a_check_gets_no_token_from_a_server_that_it_may_not_call() {
    let (server, api) = (issuer(json!(600)).await, healthy().await);
    let denying = egress::Policy::new(&testing::spec(json!({ "deny": ["127.0.0.1/32"] })));
    let network = Network::default().with_api_egress(denying);
    let spec = ProbeSpec::Http(testing::spec(json!({ "oauth2": settings(server.address) })));
    let [of_files, of_api] = [Origin::Configuration, Origin::Api].map(|origin| {
        Target::new(Arc::new(Probe::new(&spec).unwrap().wanted_by(origin)), api.endpoint())
    });
    for _ in 0..2 {
        assert_eq!(verdict(&network.probe(&of_files, PATIENCE).await), "success 200");
        let denied = network.probe(&of_api, PATIENCE).await;
        assert_eq!(verdict(&denied), "failure denied");
        assert!(denied.detail.unwrap().contains("the OAuth2 token server"));
    }
    assert_eq!(server.connections(), 1);
}

#[tokio::test]
async fn a_silent_server_leaves_time_to_probe_with_the_old_token() {
    let grant = response(200, "", r#"{"access_token":"token-1"}"#);
    let answer = Arc::new(Mutex::new(Some(grant)));
    let server = Server::start(move |mut stream| {
        let answer = answer.lock().unwrap().take().unwrap_or_default();
        async move {
            if answer.is_empty() {
                testing::hold(&mut stream).await;
            } else {
                testing::read_request(&mut stream).await;
                testing::say_and_close(&mut stream, answer.as_bytes()).await;
            }
        }
    })
    .await;
    let api = healthy().await;
    let target = check(&settings(server.address), &api);
    assert_eq!(verdict(&ask(&target).await), "success 200");
    skip(86_400).await;
    let observation = testing::ask_within(&target, Duration::from_secs(2)).await;
    assert_eq!((verdict(&observation).as_str(), server.connections()), ("success 200", 2));
    let meanwhile = testing::ask_within(&target, Duration::from_secs(2)).await;
    assert_eq!(verdict(&meanwhile), "success 200");
}
