//! What is said of checks in steps, of WebSocket checks and of OAuth 2.0.

use super::{http::said, report};

const CLIENT: &str = "client_id: a, client_secret: b";

#[test]
fn sound_settings_are_accepted() {
    let oauth2 = format!("oauth2: {{ token_url: 'https://login.example/', {CLIENT} }}");
    for check in [
        "websocket: /live",
        "websocket: chat.example:8080/live",
        "websocket: 'wss://chat.example'",
        "websocket: { url: 'wss://chat.example/', tls: {}, send: a, subprotocols: [mqtt] }",
        &format!("websocket: {{ {oauth2} }}"),
        &format!("grpc: {{ {oauth2} }}"),
        &format!("steps: [{{ http: {{ {oauth2} }} }}]"),
        "steps: [{ http: /a, take: { id: {} } }, { http: 'https://b.example/{{ id }}?{{id}}' }]",
        r#"steps: [{ http: { body: '{"a":{"b":{}}}' } }]"#,
    ] {
        assert_eq!(said("", check), [""; 0], "{check}");
    }
}

#[track_caller]
fn assert_refused(check: &str, expected: &str) {
    let said = said("egress: { deny: [127.0.0.2] }", check);
    assert!(said.len() == 2 && said[0].contains(expected), "{check}: {said:?}");
}

#[test]
fn each_mistake_in_steps_gets_one_message() {
    let many = |item: &str, count: usize| {
        let items: Vec<_> = (0..count).map(|n| item.replace('#', &n.to_string())).collect();
        items.join(", ")
    };
    let uses = format!("{{ http: {{ body: '{}' }} }}", many("{{a}}", 65));
    for (steps, expected) in [
        ("", "must have 1 to 16 steps"),
        (&many("{ http: / }", 17), "must have 1 to 16 steps"),
        (&format!("{{ http: /, take: {{ {} }} }}", many("a#: {}", 17)), "at most 16 values"),
        (&format!("{{ http: /, take: {{ a: {{}} }} }}, {uses}"), "at most 64 places"),
        ("{ http: '/{{a}}', take: { a: {} } }", "`{{a}}` is neither in `secret_files` nor taken"),
        ("{ http: 'http://{{a}}.example/' }", "{{a}}.example"),
        ("{ http: /, take: { a: { decode: base64 } } }", "base64"),
        ("{ http: /, take: { a-b: {} } }", "the name of a value has"),
        ("{ http: /, take: { a: { json: $.a, header: A } } }", "either `json` or `header`"),
        ("{ http: /, take: { a: { json: a } } }, { http: '/{{a}}' }", "invalid JSONPath"),
        ("{ http: /, secret_files: { a: /does/not/exist } }", "cannot read the credentials"),
        ("{ http: { keep_alive: true } }", "cannot have `keep_alive`"),
        ("{ http: { method: HEAD, body_contains: a } }", "HEAD has no body"),
        ("{ http: /, name: '' }", "1 to 40 characters"),
        ("{ http: / }, { http: 'http://127.0.0.2/' }", "may not connect to `127.0.0.2`"),
        ("{ http: 'http://127.0.0.2/' }", "may not connect to `127.0.0.2`"),
    ] {
        assert_refused(&format!("steps: [{steps}]"), expected);
    }
}

#[test]
fn each_mistake_about_websockets_and_tokens_gets_one_message() {
    let oauth2 = |more: &str| format!("oauth2: {{ token_url: 'http://login.example/', {more} }}");
    let sound = oauth2(CLIENT);
    for (check, expected) in [
        ("websocket: { url: 'https://a.example/' }", "must start with ws:// or wss://"),
        ("websocket: { url: 'ws://a.example/', tls: {} }", "use wss://"),
        ("websocket: { url: 'ws://a.example/', path: /a }", "remove `path`"),
        ("websocket: { headers: { Sec-WebSocket-Key: a } }", "see `subprotocols`"),
        ("websocket: { subprotocols: ['a, b'] }", "must be one word"),
        (&format!("websocket: {{ send: {} }}", "a".repeat(65_537)), "longer than 64 KiB"),
        ("websocket: 'ws://127.0.0.2/'", "may not connect to `127.0.0.2`"),
        (&format!("http: {{ {} }}", oauth2("client_id: a")), "needs exactly one of"),
        (&format!("http: {{ {} }}", oauth2(&format!("{CLIENT}, tls: {{}}"))), "use https://"),
        (&format!("http: {{ {sound}, auth: {{ bearer_file: /a }} }}"), "cannot be combined"),
        (&format!("http: {{ {sound}, headers: {{ authorization: a }} }}"), "remove one"),
        (&format!("grpc: {{ {sound}, metadata: {{ authorization: a }} }}"), "remove one"),
        (
            &format!("grpc: {{ {} }}", sound.replace("login.example", "127.0.0.2")),
            "may not connect",
        ),
    ] {
        assert_refused(check, expected);
    }
}

#[test]
fn a_mistake_is_shown_at_its_step() {
    let text = "\
services:
  - name: shop
    checks:
      - steps:
          - { http: 'http://shop.example/login', take: { token: { json: $.token } } }
          - http: http://shop.example/orders?{{tokn}}
";
    let report = report(&[("rollcall.yaml", text)]);
    assert!(report.starts_with("error: `{{tokn}}` is neither"), "{report}");
    assert!(report.contains("rollcall.yaml:6:13"), "{report}");
}
