//! Conversions, as settings. `tests/it/cli/import.rs` runs them.

use serde_json::{Value, json};

use super::*;

/// The service made of an endpoint with these keys, and the notes.
fn converted(keys: &str) -> (Value, Vec<String>) {
    let mut import = file(&format!("endpoints: [{{ name: a, {keys} }}]"));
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
        "[BODY].a != null",
        "[BODY].uptime > 5m",
        "len([BODY]) == 8",
        "[BODY] != pat(*error [1-9]*)",
        "[BODY] == pat([a-z]*)",
        "[STATUS] == ${CODE}",
        "[STATUS]==200",
        "[BODY].a == null",
        "[BODY].a[*] == up",
        "has([BODY]) == true",
    ] {
        let (service, notes) = with_conditions(&["[STATUS] == 204", condition]);
        assert_eq!(notes, [format!("the condition `{condition}`")]);
        assert_eq!(service, with_conditions(&["[STATUS] == 204"]).0);
    }
    let (service, _) = with_conditions(&["[BODY].a != null"]);
    assert_eq!(service["checks"][0]["http"].get("expected_status"), None, "not any status");
    let (_, notes) = with_conditions(&["[BODY] == pat(*a*)"; 3]);
    assert_eq!(notes, ["the condition `[BODY] == pat(*a*)`"], "there is room for two");
    let (_, notes) = converted("url: 'tcp://a:1', novel: {}, client: { oauth2: { client-id: x } }");
    assert_eq!(notes, ["`client.oauth2`", "`novel`"]);
    for (keys, why) in [
        ("url: 'sctp://a:1'", "there is no check for sctp://"),
        ("url: 'tcp://$DB', body: x", "a variable stands for its host and port; give each its own"),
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
fn a_certificate_is_checked_where_the_url_leads() {
    let conditions = "conditions: ['[STATUS] == 200', '[CERTIFICATE_EXPIRATION] > 48h']";
    for (url, place) in [
        ("https://a.example/", json!([null, null])),
        ("https://app.$DOMAIN/health", json!(["app.${DOMAIN}", 443])),
        ("https://$HOST:8443", json!(["${HOST}", 8443])),
        ("http://a.example/", json!(["a.example", 443])),
    ] {
        let (service, notes) = converted(&format!("url: '{url}', {conditions}"));
        let check = &service["checks"][1];
        assert_eq!(check["certificate"]["critical_before"], "2d", "{url}");
        assert_eq!(json!([check["address"], check["port"]]), place, "{url}");
        assert_eq!(notes, [""; 0], "{url}");
    }
    for url in ["$URL", "http://a.example:8080/"] {
        let (service, notes) = converted(&format!("url: '{url}', {conditions}"));
        assert_eq!(service["checks"][1], Value::Null, "{url}");
        assert!(notes[0].starts_with("[CERTIFICATE_EXPIRATION]: "), "{notes:?}");
    }
    let steps = ["a", "a", "b"].map(|host| format!("{{ url: 'https://{host}/', {conditions} }}"));
    let import = file(&format!("suites: [{{ name: s, endpoints: [{}] }}]", steps.join(", ")));
    let checks = &import.entries[0].service.as_ref().unwrap().checks;
    let hosts: Vec<_> = checks.iter().map(|check| check.settings.get("address")).collect();
    assert_eq!(hosts, [None, None, Some(&json!("b"))]);
    assert_ne!(checks[1].settings["id"], checks[2].settings["id"]);
    assert!(checks[1..].iter().all(|check| check.probe.contains_key("certificate")));
}

#[test]
fn no_check_goes_around_the_proxy_or_tunnel_of_its_endpoint() {
    let proxy = "client: { proxy-url: 'http://proxy:3128' }";
    let (service, notes) = converted(&format!(
        "url: 'https://a.example/', {proxy}, conditions: ['[CERTIFICATE_EXPIRATION] > 48h']"
    ));
    let [check] = &service["checks"].as_array().unwrap()[..] else { panic!("{service}") };
    assert_eq!(check["http"]["proxy"], json!({ "url": "http://proxy:3128", "resolve": "proxy" }));
    assert!(notes[0].starts_with("[CERTIFICATE_EXPIRATION]: its check cannot go"), "{notes:?}");
    for (url, client) in [("wss://a.example/", proxy), ("http://a/", "client: { tunnel: office }")]
    {
        let conditions = "conditions: ['[CONNECTED] == true']";
        let (service, notes) = converted(&format!("url: '{url}', {client}, {conditions}"));
        assert_eq!(service, Value::Null);
        assert!(notes[0].starts_with("left out: ") && notes[0].contains("through"), "{notes:?}");
    }
}

#[test]
fn a_request_keeps_its_settings() {
    let (service, notes) = converted(
        "group: Core, url: 'https://u:p%40@a.example:8443/x?y=1#z', method: POST, interval: 5m, \
         graphql: true, body: '{ [ENDPOINT_NAME] }', extra-labels: { team: shop }, \
         headers: { Host: b.example, X-Version: 1.10, X-Key: $KEY, X-Price: $$5, X-No: }, \
         client: { insecure: true, ignore-redirect: yes, timeout: 3s, network: ip6, \
                   dns-resolver: 'tcp://10.0.0.53:53' }, \
         alerts: [{ type: slack, failure-threshold: 5 }, { failure-threshold: 1, enabled: false }], \
         conditions: ['[STATUS] == 200', '[RESPONSE_TIME] < 300', '[CERTIFICATE_EXPIRATION] > 48h']",
    );
    let dial = json!({ "family": "ipv6", "resolver": "10.0.0.53:53" });
    let tls = json!({ "insecure_skip_verify": true });
    let http = json!({
        "url": "https://a.example:8443/x?y=1", "method": "POST", "host": "b.example",
        "body": r#"{"query":"{ a }"}"#, "expected_status": 200, "tls": tls,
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
              "critical_latency": "300ms", "failures_before_critical": 5, "success_before_passing": 2,
              "confirm_probes": 0, "tripwire": false, "max_backoff": 1 },
            { "name": "a", "certificate": certificate, "interval": "5m", "timeout": "3s",
              "dial": dial, "failures_before_critical": 5, "success_before_passing": 2,
              "confirm_probes": 0, "tripwire": false, "max_backoff": 1 },
        ],
    });
    assert_eq!(service, expected);
    assert_eq!(notes, ["alerts of type `slack`: `alerting` has no such provider"]);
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
        (
            "url: 'udp://a:7', body: x",
            json!(["a", 7]),
            "udp",
            json!({ "send": "x", "require_answer": true }),
        ),
        ("url: 'tcp://$DB'", json!([null, null]), "tcp", json!("tcp://${DB}")),
        ("url: 'tls://$DB'", json!([null, null]), "tcp", json!("tls://${DB}")),
        (
            "url: 'wss://a/x', body: hi, headers: { K: v }, conditions: ['[BODY] == pat(*ho*)']",
            json!(["a", 443]),
            "websocket",
            json!({ "url": "wss://a/x", "headers": { "K": "v" }, "send": "hi", "expect": "ho" }),
        ),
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
    let import = file(&text);
    let names: Vec<_> = import.entries.iter().map(|entry| entry.name.as_str()).collect();
    assert_eq!(names[..3], ["front-end-eu", "web-front-end-eu", "web-front-end-eu-2"]);
    let last = &import.entries[299].service.as_ref().unwrap().checks[0];
    assert_eq!((&*last.name, &last.settings["timeout"]), ("Front End (EU)", &json!("4s")));
}

fn file(text: &str) -> Import {
    convert(&parse(text).unwrap()).0
}

fn check(entry: &Entry) -> Value {
    serde_json::to_value(&entry.service.as_ref().unwrap().checks[0]).unwrap()
}

#[test]
fn many_equal_names_need_one_try_each() {
    let mut names = Names::default();
    assert_eq!(names.assign(Some("a-3"), None), "a-3");
    let all: Vec<_> = (0..100_000).map(|_| names.assign(Some("a"), None)).collect();
    assert_eq!(all[..3], ["a", "a-2", "a-4"]);
    assert_eq!((&*all[99_999], names.numbers["a"]), ("a-100001", 100_001));
}

#[test]
fn thresholds_come_from_the_alert_then_its_provider_then_gatus() {
    let alerting = "alerting:
  slack: { webhook-url: 'https://s.example/', default-alert: { failure-threshold: 7 } }
  discord: { webhook-url: 'https://d.example/', default-alert: { enabled: false } }
  teams: { webhook-url: 'https://t.example/' }";
    for (alerts, expected) in [
        ("{ type: teams }", json!([3, 2, 0])),
        ("{ type: slack }", json!([7, 2, 0])),
        ("{ type: slack, failure-threshold: 10, success-threshold: 1 }", json!([10, 1, 0])),
        ("{ type: slack }, { type: teams }", json!([3, 2, 0])),
        ("{ type: slack }, { type: discord }", json!([7, 2, 0])),
        ("{ type: discord, enabled: true }", json!([3, 2, 0])),
        ("{ type: teams, enabled: ${ON}, failure-threshold: ${N} }", json!(["${N}", 2, 0])),
        ("{ type: discord }", json!([null, null, null])),
    ] {
        let text = format!("{alerting}\nendpoints: [{{ url: 'tcp://a:1', alerts: [{alerts}] }}]");
        let check = check(&file(&text).entries[0]);
        let keys = ["failures_before_critical", "success_before_passing", "confirm_probes"];
        assert_eq!(json!(keys.map(|key| &check[key])), expected, "{alerts}");
    }
}

#[test]
fn variables_stay_variables_or_are_named() {
    let import = file(
        "endpoints:
  - url: ${URL}
    enabled: $ON
    interval: ${EVERY}
    client: { insecure: ${LAX}, timeout: $WAIT }
    conditions: ['[STATUS] == 200']",
    );
    let (entry, check) = (&import.entries[0], check(&import.entries[0]));
    assert_eq!([&check["interval"], &check["timeout"]], ["${EVERY}", "${WAIT}"]);
    assert_eq!(check["http"]["url"], "${URL}");
    assert_eq!(check["http"]["tls"]["insecure_skip_verify"], "${LAX}");
    assert_eq!(entry.changes, ["`enabled: ${ON}` is taken as true"]);
    assert!(entry.is_active && entry.notes.is_empty());
}

#[test]
fn conditions_that_work_differently_are_listed() {
    for (condition, change) in [
        ("[STATUS] == 200", None),
        ("[STATUS] < 300", Some("it fails without an answer")),
        ("[BODY] == pat(*a*)", Some("conditions see the first 64 KiB")),
        ("[BODY].a == b", Some("conditions see the first 64 KiB")),
        ("len([BODY]) > 0", None),
    ] {
        let import =
            file(&format!("endpoints: [{{ url: 'http://a/', conditions: ['{condition}'] }}]"));
        let changes = &import.entries[0].changes;
        assert_eq!(changes.len(), usize::from(change.is_some()), "{condition}");
        assert!(changes.concat().starts_with(change.unwrap_or_default()), "{changes:?}");
    }
}

#[test]
fn each_receiver_is_told_of_its_own_endpoints() {
    let import = file(
        "alerting:
  slack:
    webhook-url: https://s.example/all
    overrides: [{ group: db, webhook-url: 'https://s.example/db' }]
  ntfy: { topic: ops, token: tk_1 }
  email: { host: mail.example }
  discord: { webhook-url: no URL }
  gotify: {}
endpoints:
  - { name: a, url: 'tcp://a:1', alerts: [{ type: slack }, { type: ntfy }, { type: ntfy }] }
  - { name: b, url: 'tcp://a:1', group: db, alerts: [{ type: slack }, { type: ntfy }] }
  - name: c
    url: tcp://a:1
    alerts:
      - { type: slack, provider-override: { webhook-url: 'https://s.example/db' } }
      - { type: ntfy }
      - { type: email }
      - { type: discord }",
    );
    let expected = json!([
        { "format": "slack", "url": "https://s.example/all", "remind_every": "0s", "services": ["a"] },
        { "format": "ntfy", "url": "https://ntfy.sh/ops", "remind_every": "0s", "priority": 3,
          "headers": { "Authorization": "Bearer tk_1" } },
        { "format": "slack", "url": "https://s.example/db", "remind_every": "0s", "services": ["b", "c"] },
    ]);
    assert_eq!(import.sections["webhooks"], expected);
    assert_eq!(import.notes, ["`alerting.gotify`: no endpoint uses it"]);
    let notes = &import.entries[2].notes;
    assert!(notes[0].starts_with("alerts of type `email`: there is no such receiver"));
    assert!(notes[1].starts_with("alerts of type `discord`: "), "{notes:?}");
}

/// The webhook for a provider with these keys and an alert with those, and what is not converted.
fn alerted(name: &str, provider: &str, alert: &str) -> (Value, Vec<String>) {
    let mut import = file(&format!(
        "alerting: {{ {name}: {{ {provider} }} }}
endpoints: [{{ url: 'tcp://a:1', group: db, alerts: [{{ type: {name}, {alert} }}] }}]"
    ));
    let prefix = format!("alerts of type `{name}`: ");
    import.notes.extend(import.entries[0].notes.iter().map(|note| note.replace(&prefix, "")));
    (import.sections["webhooks"][0].clone(), import.notes)
}

#[test]
fn mentions_priorities_and_reminders_are_kept() {
    let own = "minimum-reminder-interval: 90m";
    let default = "default-alert: { minimum-reminder-interval: 2h }";
    for (name, provider, alert, key, expected) in [
        ("discord", r#"message-content: "<@4242>\nup""#, "", "mention", json!("<@4242> up")),
        ("ntfy", "priority: 5", "", "priority", json!(5)),
        ("ntfy", "priority: $P", "", "priority", json!("${P}")),
        ("ntfy", "priority: 5, overrides: [{ group: db, priority: 1 }]", "", "priority", json!(1)),
        ("ntfy", "priority: 5", "provider-override: { priority: 0 }", "priority", json!(5)),
        ("ntfy", "email: a@b.example", "", "headers", json!({ "X-Email": "a@b.example" })),
        ("slack", default, own, "remind_every", json!("1h30m")),
        ("slack", default, "minimum-reminder-interval: 0s", "remind_every", json!("2h")),
        ("slack", "", "", "remind_every", json!("0s")),
        ("mattermost", "", own, "remind_every", json!("1h30m")),
        ("mattermost", "", "", "remind_every", Value::Null),
        ("pagerduty", "integration-key: k", "", "min_severity", json!("critical")),
    ] {
        let place = match name {
            "ntfy" => "topic: ops, ",
            "pagerduty" => "",
            _ => "webhook-url: 'https://c.example/', ",
        };
        let (webhook, lost) = alerted(name, &format!("{place}{provider}"), alert);
        assert_eq!(webhook[key], expected, "{provider} {alert}");
        assert_eq!(lost, [""; 0], "{provider} {alert}");
    }
}

#[test]
fn a_raised_priority_is_for_what_is_critical() {
    let body = |name: &str, keys: &str, event: &str, severity: &str| {
        let (webhook, lost) = alerted(name, keys, "");
        assert_eq!(lost, [""; 0], "{keys}");
        let mut environment = minijinja::Environment::new();
        environment.set_auto_escape_callback(|_| minijinja::AutoEscape::Json);
        let message = json!({ "event": event, "severity": severity, "title": "a", "text": "b" });
        let message = minijinja::Value::from(minijinja::value::Serde(message));
        let template = webhook["template"].as_str().unwrap();
        let body = environment.render_named_str("body", template, message).unwrap();
        serde_json::from_str::<Value>(&body).unwrap()
    };
    let loud = "application-token: t, user-key: u, priority: 2, resolved-priority: -1, retry: 30, \
                sound: siren, device: phone, ttl: 600, title: '{{ Shop }}'";
    let expected = json!({
        "token": "t", "user": "u", "message": "a\nb", "priority": 2, "retry": 30, "expire": 3600,
        "sound": "siren", "device": "phone", "ttl": 600, "title": "{{ Shop }}",
    });
    assert_eq!(body("pushover", loud, "opened", "critical"), expected);
    let quiet = "application-token: t, user-key: u, priority: -2";
    let gotify = "server-url: 'https://g.example', token: t, priority: 9";
    for (name, keys, event, severity, priority) in [
        ("pushover", loud, "reminder", "critical", 2),
        ("pushover", loud, "opened", "warning", 0),
        ("pushover", loud, "ended", "critical", -1),
        ("pushover", quiet, "opened", "warning", -2),
        ("pushover", quiet, "ended", "critical", 0),
        ("gotify", gotify, "opened", "critical", 9),
        ("gotify", gotify, "opened", "warning", 5),
    ] {
        assert_eq!(body(name, keys, event, severity)["priority"], priority, "{keys} {event}");
    }
}

#[test]
fn every_key_of_a_provider_or_an_alert_that_is_lost_is_named() {
    let long = format!("message-content: {}", "x".repeat(301));
    let unused = "`alerting.discord.overrides`: no endpoint uses that of `web`";
    for (provider, alert, expected) in [
        ("title: Shop, client: { insecure: true }", "", &["`client`", "`title`"][..]),
        ("title: '', client: {}", "send-on-resolved: true", &[]),
        (long.as_str(), "", &["`message-content`"]),
        ("overrides: [{ group: db, novel: 1 }]", "", &["`novel`"]),
        ("overrides: [{ group: web, title: Web }]", "", &[unused]),
        ("", "provider-override: { title: Db }", &["`title`"]),
        ("default-alert: { novel: 1 }", "", &["`default-alert.novel`"]),
        ("default-alert: { send-on-resolved: false }", "", &["`send-on-resolved`"]),
        ("", "novel: 1, send-on-resolved: false", &["`novel`", "`send-on-resolved`"]),
        ("", "minimum-reminder-interval: 5s", &["`minimum-reminder-interval`"]),
    ] {
        let keys = format!("webhook-url: 'https://d.example/', {provider}");
        assert_eq!(alerted("discord", &keys, alert).1, expected, "{provider} {alert}");
    }
    let keys = "topic: ops, priority: 9, click: 'https://a.example/', disable-cache: true";
    assert_eq!(alerted("ntfy", keys, "").1, ["`click`", "`disable-cache`", "`priority`"]);
}

#[test]
fn the_descriptions_of_alerts_become_that_of_their_service() {
    let import = file(&format!(
        "alerting: {{ slack: {{ webhook-url: 'https://s.example/', default-alert: {{ description: down }} }} }}
endpoints:
- {{ url: 'tcp://a:1', alerts: [{{ type: slack }}] }}
- {{ url: 'tcp://a:2', alerts: [{{ type: slack, description: No orders }}, {{ type: slack }}, {{ type: slack }}] }}
- {{ url: 'tcp://a:3', alerts: [{{ type: slack, description: {} }}] }}
external-endpoints: [{{ name: backup, token: t, alerts: [{{ type: slack, description: No backup }}] }}]",
        "x".repeat(301)
    ));
    let description =
        |nth: usize| import.entries[nth].service.as_ref().unwrap().description.clone().unwrap();
    assert_eq!([0, 1, 2].map(description), ["down", "No orders; down", &("x".repeat(299) + "…")]);
    assert_eq!(import.entries[3].job.as_ref().unwrap().settings["description"], "No backup");
    let notes: Vec<_> = import.entries.iter().flat_map(|it| &it.notes).collect();
    assert_eq!(notes, ["its alerts' `description` after 300 characters"]);
}

#[test]
fn maintenance_only_mutes_and_equal_times_are_one_window() {
    let import = file(
        "maintenance: { start: 23:00, duration: 1h, every: [Monday, Thursday] }
x-own: &own [{ start: '07:30', duration: 40m, timezone: Europe/Berlin }, { enabled: false }]
endpoints:
  - { name: a, url: 'tcp://a:1', maintenance-windows: *own }
  - { name: b, url: 'tcp://a:1', maintenance-windows: [{ start: '00:00', duration: 24h }] }
external-endpoints: [{ name: c, token: t, maintenance-windows: *own }]",
    );
    let expected = json!([
        { "name": "maintenance-1", "start": "23:00", "duration": "1h", "time_zone": "UTC",
          "days": ["mon", "thu"], "mute_only": true, "services": ["*"] },
        { "name": "maintenance-2", "start": "07:30", "duration": "40m", "time_zone": "Europe/Berlin",
          "mute_only": true, "services": ["a", "c"] },
    ]);
    assert_eq!(import.sections["maintenance_windows"], expected);
    assert!(import.entries[1].notes[0].contains("it would never end"));
}

#[test]
fn an_external_endpoint_is_silent_for_as_long_as_gatus_allows() {
    for (keys, ttl) in [
        ("heartbeat: { interval: 10m }", "15m"),
        ("heartbeat: { interval: 10m }, alerts: [{ type: slack }]", "35m"),
        ("heartbeat: { interval: $EVERY }", "${EVERY}"),
        ("group: x", "400d"),
    ] {
        let import = file(&format!("external-endpoints: [{{ name: a, token: t, {keys} }}]"));
        assert_eq!(import.entries[0].job.as_ref().unwrap().settings["ttl"], ttl, "{keys}");
    }
}

#[test]
fn a_suite_takes_what_later_steps_use() {
    let text = "suites:
  - name: shop
    context: { user: { id: 7 } }
    endpoints:
      - name: login
        url: http://a/users/[CONTEXT].user.id
        store: { my-token: '[BODY].token', unused: '[BODY].x' }
        conditions: ['[STATUS] == 200']
      - url: http://a/orders
        headers: { Authorization: 'Bearer [CONTEXT].my-token' }
        always-run: true
        conditions: ['[STATUS] == 200', '[BODY].by == [CONTEXT].my-token']";
    let import = file(text);
    let (entry, check) = (&import.entries[0], check(&import.entries[0]));
    assert_eq!([&check["interval"], &check["timeout"]], ["10m", "20s"]);
    assert_eq!(check["steps"][0]["http"]["url"], "http://a/users/7");
    assert_eq!(check["steps"][0]["take"], json!({ "my_token": { "json": "$.token" } }));
    assert_eq!(check["steps"][1]["http"]["headers"]["Authorization"], "Bearer {{my_token}}");
    assert_eq!(entry.notes, ["`always-run`", "the condition `[BODY].by == [CONTEXT].my-token`"]);
    for (from, to, why) in [
        (
            "[BODY].token",
            "[IP]",
            "[CONTEXT].my-token is neither in `context` nor stored from a [BODY]",
        ),
        ("http://a/orders", "tcp://a:1", "only HTTP requests can be steps"),
    ] {
        assert_eq!(file(&text.replace(from, to)).entries[0].notes, [format!("left out: {why}")]);
    }
}

#[test]
fn the_target_of_connectivity_becomes_an_anchor() {
    let of = |target| {
        file(&format!("connectivity: {{ checker: {{ target: '{target}', interval: 60s }} }}"))
    };
    for (target, anchor) in [
        ("192.0.2.1:53", "tcp://192.0.2.1:53"),
        ("[2001:db8::1]:53", "tcp://[2001:db8::1]:53"),
        ("$RESOLVER:53", "tcp://${RESOLVER}:53"),
    ] {
        let import = of(target);
        assert_eq!(import.sections["self_health"], json!({ "anchors": [anchor] }));
        assert_eq!((import.notes.len(), import.changes.len()), (0, 1));
    }
    let wrong = of("192.0.2.1");
    assert_eq!(wrong.notes, ["`connectivity`: `192.0.2.1` is not a host with a port"]);
    for import in [wrong, file("connectivity:"), file("connectivity: { checker: {} }")] {
        assert_eq!(import.sections.get("self_health"), None);
    }
}
