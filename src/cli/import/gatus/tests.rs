//! Conversions, as settings. `tests/it/cli/import.rs` runs them.

use serde_json::{Value, json};

use super::*;

/// The service made of an endpoint with these keys, and the notes.
fn converted(keys: &str) -> (Value, Vec<String>) {
    let mut import = convert(parse(&format!("endpoints: [{{ name: a, {keys} }}]")).unwrap());
    let entry = import.entries.remove(0);
    (serde_json::to_value(entry.service).unwrap(), entry.notes)
}

fn with_conditions(conditions: &[&str]) -> (Value, Vec<String>) {
    converted(&format!("url: 'https://a.example/', conditions: {}", json!(conditions)))
}

#[test]
fn conditions_on_the_status_all_apply() {
    for (conditions, expected) in [
        (&["[STATUS] == 200"][..], json!(200)),
        (&["200 == [status]"], json!(200)),
        (&["[STATUS] < 300"], json!("200-299")),
        (&["400 > [STATUS]", "[STATUS] >= 300"], json!("300-399")),
        (&["[STATUS] <= 499", "[STATUS] != 404"], json!(["200-403", "405-499"])),
        (&["[STATUS] > 400"], json!("401-999")),
        (&["[STATUS] == any(200, 201,429)"], json!(["200-201", 429])),
        (&["[STATUS] == pat(2*)"], json!("200-299")),
        (&["[CONNECTED] == true"], json!("200-999")),
    ] {
        let (service, notes) = with_conditions(conditions);
        assert_eq!(service["checks"][0]["http"]["expected_status"], expected, "{conditions:?}");
        assert_eq!(notes, [""; 0]);
    }
}

#[test]
fn what_has_no_equivalent_is_named() {
    for condition in [
        "[IP] == 10.0.0.1",
        "[DOMAIN_EXPIRATION] > 720h",
        "[RESPONSE_TIME] > 5",
        "[BODY].a == [BODY].b",
        "[BODY].a != down",
        "[BODY].load < 5",
        "len([BODY].a) == 8",
        "[BODY] != pat(*error*)",
        "[BODY] == pat([a-z]*)",
        "[STATUS] == ${CODE}",
        "[STATUS]==200",
    ] {
        let (service, notes) = with_conditions(&["[STATUS] == 204", condition]);
        assert_eq!(notes, [format!("the condition `{condition}`")]);
        assert_eq!(service, with_conditions(&["[STATUS] == 204"]).0);
    }
    let (service, _) = with_conditions(&["[BODY].a != down"]);
    assert_eq!(service["checks"][0]["http"].get("expected_status"), None, "not any status");
    let (_, notes) = with_conditions(&["[BODY] == pat(*a*)"; 3]);
    assert_eq!(notes, ["the condition `[BODY] == pat(*a*)`"], "there is room for two");
    let (_, notes) = converted("url: 'tcp://a:1', ui: {}, client: { oauth2: { client-id: x } }");
    assert_eq!(notes, ["`ui`", "`client.oauth2`"]);
    for (keys, why) in [
        ("url: 'wss://a/'", "there is no check for wss://"),
        ("url: a.example", "it has no `url` with a scheme"),
        (
            "url: 'tcp://a:1', conditions: ['[CONNECTED] == false']",
            "a check cannot expect `[CONNECTED] == false`",
        ),
    ] {
        assert_eq!(converted(keys), (Value::Null, vec![format!("left out: {why}")]));
    }
}

#[test]
fn a_request_keeps_its_settings() {
    let (service, notes) = converted(
        "group: Core, url: 'https://u:p%40@a.example:8443/x?y=1#z', method: POST, interval: 5m, \
         graphql: true, body: '{ [ENDPOINT_NAME] }', extra-labels: { team: shop }, \
         headers: { Host: b.example, X-Version: 1.10, X-Key: $KEY, X-Price: $$5, X-No: }, \
         client: { insecure: true, ignore-redirect: yes, timeout: 3s, network: ip6, \
                   dns-resolver: 'tcp://10.0.0.53:53', proxy-url: 'http://proxy:3128' }, \
         alerts: [{ type: slack, failure-threshold: 5 }, { failure-threshold: 1, enabled: false }], \
         conditions: ['[STATUS] == 200', '[RESPONSE_TIME] < 300', '[CERTIFICATE_EXPIRATION] > 48h']",
    );
    let dial = json!({ "family": "ipv6", "resolver": "10.0.0.53:53" });
    let tls = json!({ "insecure_skip_verify": true });
    let http = json!({
        "url": "https://a.example:8443/x?y=1", "method": "POST", "host": "b.example",
        "body": r#"{"query":"{ a }"}"#, "expected_status": 200, "tls": tls,
        "proxy": { "url": "http://proxy:3128", "resolve": "proxy" },
        "headers": {
            "Authorization": "Basic dTpwQA==", "Content-Type": "application/json",
            "X-Version": "1.10", "X-Key": "${KEY}", "X-Price": "$5", "X-No": "",
        },
    });
    let certificate = json!({ "warning_before": "2d", "critical_before": "2d", "tls": tls });
    let expected = json!({
        "name": "a", "tags": ["Core"], "meta": { "team": "shop" },
        "instances": [{ "id": "a", "address": "a.example", "port": 8443 }],
        "checks": [
            { "name": "a", "http": http, "interval": "5m", "timeout": "3s", "dial": dial,
              "critical_latency": "300ms", "failures_before_critical": 5 },
            { "name": "a", "certificate": certificate, "interval": "1h", "timeout": "3s",
              "dial": dial },
        ],
    });
    assert_eq!(service, expected);
    assert_eq!(notes, ["`alerts`: see `alertmanagers` and `webhooks`"]);
}

#[test]
fn each_scheme_has_its_check() {
    let mx = "url: 10.0.0.53, dns: { query-name: a.example, query-type: MX }, \
              conditions: ['[BODY] == mx.a.example.', '[DNS_RCODE] == NOERROR']";
    let answer = json!({
        "name": "a.example", "type": "MX", "expected_rcodes": ["NOERROR"],
        "answer_matches": r"(?i)(^| )mx\.a\.example\.?$",
    });
    let ptr = "url: '10.0.0.53:5353', dns: { query-name: 10.0.0.1, query-type: PTR }";
    let reverse = json!({ "name": "1.0.0.10.in-addr.arpa.", "type": "PTR", "min_answers": 0 });
    let ping = "url: 'udp://a:7', body: 'p\\g', conditions: ['[BODY] == pat(*pong*)']";
    for (keys, place, protocol, settings) in [
        ("url: 'tcp://[::1]:5432'", json!(["::1", 5432]), "tcp", json!({})),
        ("url: 'tcp://$DB:${PORT}'", json!(["${DB}", "${PORT}"]), "tcp", json!({})),
        ("url: 'tls://a:636'", json!(["a", 636]), "tcp", json!({ "tls": {} })),
        (
            "url: 'starttls://a:587'",
            json!(["a", 587]),
            "tcp",
            json!({ "tls": {}, "starttls": "smtp" }),
        ),
        ("url: 'ssh://a'", json!(["a", 22]), "tcp", json!({ "expect": "SSH-" })),
        ("url: 'icmp://2001:db8::1'", json!(["2001:db8::1", null]), "icmp", json!({})),
        ("url: 'grpcs://a:1'", json!(["a", 1]), "grpc", json!({ "tls": {} })),
        (ping, json!(["a", 7]), "udp", json!({ "send": r"p\\g", "expect": "pong" })),
        (mx, json!(["10.0.0.53", 53]), "dns", answer),
        (ptr, json!(["10.0.0.53", 5353]), "dns", reverse),
    ] {
        let (service, notes) = converted(keys);
        let instance = &service["instances"][0];
        assert_eq!(json!([instance["address"], instance["port"]]), place, "{keys}");
        assert_eq!(service["checks"][0][protocol], settings, "{keys}");
        assert_eq!(notes, [""; 0], "{keys}");
    }
}

#[test]
fn names_are_made_unique_and_one_anchor_may_serve_many() {
    let mut text = "defaults: &all { url: 'tcp://a:1', interval: 5s }\nendpoints:\n".to_owned();
    text.push_str("  - { <<: *all, name: Front End (EU), group: web }\n".repeat(300).as_str());
    let import = convert(parse(&text).unwrap());
    let names: Vec<_> = import.entries.iter().map(|entry| entry.name.as_str()).collect();
    assert_eq!(names[..3], ["front-end-eu", "web-front-end-eu", "web-front-end-eu-2"]);
    let last = &import.entries[299].service.as_ref().unwrap().checks[0];
    assert_eq!((&*last.name, &last.settings["timeout"]), ("Front End (EU)", &json!("4s")));
}
