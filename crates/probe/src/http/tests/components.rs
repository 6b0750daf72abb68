//! The components that a target reports, in the details of real probes.

use std::fmt::Write as _;

use super::{bodies::gzip, dialect::consul, *};
use crate::{Network, Prober, http::components::tests::SPRING};

const REDIS: &str = ": 503 Service Unavailable; expected 200-299; \
                     reports: redis: DOWN (Unable to connect to Redis)";

fn response(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} x\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Spring's body, with Redis after 50 kB of other things.
pub(super) fn long_spring() -> String {
    SPRING.replace("H2", &"x".repeat(50_000))
}

#[tokio::test]
async fn a_component_is_named_on_both_paths_however_the_body_comes() {
    let long = long_spring();
    let mut chunked = "HTTP/1.1 503 \r\nTransfer-Encoding: chunked\r\n\r\n".to_owned();
    for chunk in long.as_bytes().chunks(777) {
        write!(chunked, "{:x}\r\n{}\r\n", chunk.len(), String::from_utf8_lossy(chunk)).unwrap();
    }
    let compressed = b"HTTP/1.1 503 x\r\nContent-Encoding: gzip\r\n\r\n";
    for wire in [
        response(503, SPRING).into_bytes(),
        format!("HTTP/1.0 503 x\r\n\r\n\u{feff}{long}").into_bytes(),
        (chunked + "0\r\n\r\n").into_bytes(),
        [compressed.as_slice(), &gzip(long.as_bytes())].concat(),
    ] {
        let server = Server::answering(wire).await;
        for spec in [json!({}), json!({ "keep_alive": true })] {
            let [target, other] = [spec.clone(), spec].map(|spec| http(spec, server.endpoint()));
            let by_task = Network::default().probe(&other, testing::PATIENCE).await;
            for seen in [by_task, ask(&target).await] {
                assert_eq!(verdict(&seen), "failure status 503");
                assert_eq!(*seen.detail.unwrap(), format!("GET {}{REDIS}", target.url()));
            }
        }
    }
}

#[tokio::test]
async fn a_component_is_named_over_http2() {
    let (server, _) = h2::plain().await;
    let seen = ask(&http(json!({ "version": 2, "path": "/spring" }), server.endpoint())).await;
    assert_eq!(verdict(&seen), "failure status 503");
    let text = seen.detail.unwrap();
    assert!(text.ends_with(REDIS), "{text}");
}

#[tokio::test]
async fn components_explain_a_verdict_and_never_make_one() {
    let body =
        r#"{"status":"Degraded","entries":{"db":{"status":"Degraded","description":"slow"}}}"#;
    let healthy = || json!({ "body_json": [{ "path": "$.status", "equals": "Healthy" }] });
    assert_eq!(answer(json!({}), response(200, body)).await, "success 200");
    assert_eq!(answer(json!({}), response(429, body)).await, "warning status 429");
    assert_eq!(answer(healthy(), response(200, body)).await, "failure body 200");
    let text = detail(json!({}), response(429, body)).await;
    assert!(text.ends_with("expected 200-299; reports: db: Degraded (slow)"), "{text}");
    let text = detail(healthy(), response(200, body)).await;
    assert!(text.ends_with("expected \"Healthy\"; reports: db: Degraded (slow)"), "{text}");
}

#[tokio::test]
async fn a_body_that_names_nothing_or_is_too_long_is_quoted() {
    let too_long = SPRING.replace("H2", &"x".repeat(body::MAX_BODY));
    for body in ["{\"status\":\"DOWN\"}", &too_long] {
        let text = detail(json!({}), response(503, body)).await;
        assert!(text.contains("expected 200-299; body: \"{\"status\":\"DOWN\""), "{text}");
    }
}

#[tokio::test]
async fn consuls_form_keeps_the_body() {
    let server = Server::answering(response(503, SPRING)).await;
    let target = consul(json!({}), server.endpoint());
    let expected = format!("HTTP GET {}: 503 Service Unavailable Output: {SPRING}", target.url());
    assert_eq!(*ask(&target).await.detail.unwrap(), expected);
}

#[tokio::test]
async fn a_long_url_gives_way_to_the_components() {
    let lines = (0..9).map(|n| format!("[-]check-{n} failed: {}\n", "why ".repeat(50)));
    let server = Server::answering(response(500, &lines.collect::<Vec<_>>().concat())).await;
    let spec = json!({ "path": "/long".repeat(60), "traceparent": true });
    let seen = ask(&http(spec, server.endpoint())).await;
    assert_eq!(verdict(&seen), "failure status 500");
    let text = seen.detail.unwrap();
    assert!(text.contains("...: 500 Internal Server Error; expected 200-299; reports: check-0"));
    assert!(text.contains("...) and 6 more; trace "), "{text}");
}

#[tokio::test]
async fn a_secret_in_a_message_is_hidden_wherever_it_is_cut() {
    for before in [0, 85, 88, 91, 94] {
        let message = format!("{} \\u0051QQQQQQQZZZZZZZZ\\u001b", "x".repeat(before));
        let body = SPRING.replace("Unable to connect to Redis", &format!("a{message}"));
        let spec = json!({ "headers": { "X-Key": "QQQQQQQQZZZZZZZZ" } });
        let text = detail(spec, response(503, &body)).await;
        assert!(text.contains("reports: redis: DOWN (a"), "{text}");
        assert!(!text.contains("QQQ") && !text.contains(['Z', '\u{1b}']), "{text}");
    }
}
