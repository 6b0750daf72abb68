//! `rollcall import gatus`: the result runs, and judges as Gatus would.

use std::{
    fs,
    net::{SocketAddr, TcpListener, UdpSocket},
    os::unix::fs::symlink,
    path::Path,
    sync::{Arc, Mutex},
};

use axum::Router;
use http::{HeaderMap, StatusCode, Uri};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::{finish, run};
use crate::support::{
    daemon::{Daemon, program},
    wait::wait_for,
};

const EXAMPLE: &str = include_str!("gatus.yaml");

#[test]
fn the_result_is_valid_and_the_rest_is_listed() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("config.yaml"), EXAMPLE).unwrap();
    let ran = run(folder, "import gatus config.yaml -o rollcall.yml");
    ran.says(0, "converted 11 of 13 endpoints");
    let written = fs::read_to_string(folder.join("rollcall.yml")).unwrap();
    for part in [
        "site: the condition `[DOMAIN_EXPIRATION] > 720h`",
        "old: left out: it is not enabled",
        "no-port: left out: ",
        "`ui.dark-mode`: the page has no such setting",
        "backup: it reports to /heartbeat/backup/TOKEN",
    ] {
        assert!(ran.err.contains(part) && written.contains(part), "{part}\n{}{written}", ran.err);
    }
    assert!(!ran.says(0, "--expand-env").err.contains("secret"));
    assert!(written.contains("hooks.example.org/secret") && written.contains("mute_only: true"));
    assert!(!(written + &ran.err).contains("potato"));
    let mut validate = program();
    validate.args(["validate", "--expand-env", "rollcall.yml"]).current_dir(folder);
    validate.envs([("DOMAIN", "example.org"), ("TOKEN", "t"), ("CACHE", "10.0.0.5:6379")]);
    finish(&mut validate).says(0, "11 services, 11 instances, 13 checks");
    run(folder, "import gatus config.yaml -o rollcall.yml").says(1, "already exists");
}

#[test]
fn a_directory_is_read_once_and_other_files_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir_all(folder.join("config/..data")).unwrap();
    fs::create_dir_all(folder.join("config/more")).unwrap();
    let text = "\u{feff}endpoints:\r\n  - { name: a, url: 'tcp://127.0.0.1:1' }\r\n---\r\n";
    fs::write(folder.join("config/..data/a.yaml"), text).unwrap();
    symlink("..data/a.yaml", folder.join("config/a.yaml")).unwrap();
    fs::write(folder.join("config/more/b.yml"), text).unwrap();
    fs::write(folder.join("config/README"), "not: [yaml").unwrap();
    run(folder, "import gatus config").says(0, "converted 2 of 2").says(0, "name: a-2");
    fs::write(folder.join("other.yml"), "scrape_configs: []").unwrap();
    run(folder, "import gatus other.yml").says(2, "has no `endpoints`");
    run(folder, "import gatus config/README").says(2, "cannot read config/README");
}

#[test]
fn the_status_page_shows_what_runs_unless_it_had_a_login() {
    let gatus = "ui: { header: Shop status }
endpoints:
  - { name: Front End, group: Shopping, url: 'tcp://127.0.0.1:1' }
  - { name: '404', url: 'tcp://127.0.0.1:1' }
  - { name: 'No', url: 'tcp://127.0.0.1:1' }
  - { name: Portless, group: Rejected, url: 'tcp://127.0.0.1' }
external-endpoints: [{ name: Nightly Backup, token: potato }]
";
    let start = |folder: &Path, more: &str| {
        fs::write(folder.join("config.yaml"), format!("{gatus}{more}")).unwrap();
        run(folder, "import gatus config.yaml -o rollcall.yml").says(0, "needs no token");
        Daemon::start(folder, Some(&folder.join("rollcall.yml")))
    };
    let (public, private) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let daemon = start(public.path(), "");
    wait_for("the page shows the services", || {
        let parts = ["Shop status", "Shopping", "Front End", "Nightly Backup"];
        parts.into_iter().all(|part| daemon.get("/ui/status/").text().contains(part))
    });
    assert!(!daemon.get("/ui/status/").text().contains("Rejected"));

    let daemon = start(private.path(), "security: { basic: { username: u } }");
    assert_eq!(daemon.get("/ui/status/").status, 404);
    let written = fs::read_to_string(private.path().join("rollcall.yml")).unwrap();
    assert!(written.contains("\n# status_page:\n"), "{written}");
}

#[test]
fn conditions_mean_what_they_mean_in_gatus() {
    let cases = [
        ("json", "[BODY].status == UP", true),
        ("json", "[BODY].status == U", false),
        ("json", "[BODY].id == 1", true),
        ("json", "[BODY].code == 7", true),
        ("json", "[BODY].on == false", false),
        ("json", "[BODY].id == any(2, 1)", true),
        ("json", "[BODY].id == any(10, 11)", false),
        ("json", "[BODY].a-b[0].v == pat(1.*)", true),
        ("json", "len([BODY].a-b) > 0", true),
        ("json", "len([BODY].status) > 0", true),
        ("json", "len([BODY].none) > 0", false),
        ("json", "len([BODY].no) > 0", false),
        ("json", "has([BODY].errors) == false", true),
        ("json", "has([BODY].none) == false", false),
        ("json", "has([BODY].nil) == true", false),
        ("json", "has([BODY].nil) == false", true),
        ("json", "has([BODY].on) == true", true),
        ("json", "has([BODY].deep.in[0]) == true", false),
        ("json", "has([BODY].deep.in[1]) == true", true),
        ("json", "has([BODY].deep.out.x) == false", true),
        ("json", "len([BODY].nil) > 0", false),
        ("json", "[BODY].share == 1", true),
        ("json", "[BODY].share == any(10, 2)", false),
        ("text", "[BODY] == pat(a.b*O?)", true),
        ("text", "[BODY] == pat(*OK*)", true),
        ("text", "[BODY] == OK", false),
        ("absent", "[CONNECTED] == true", true),
        ("absent", "[STATUS] < 400", false),
    ];
    assert_verdicts(&cases);
}

#[test]
fn negations_and_comparisons_mean_what_they_mean_in_gatus() {
    assert_verdicts(&[
        ("json", "[BODY].status != DOWN", true),
        ("json", "[BODY].status != UP", false),
        ("json", "[BODY].id != 1", false),
        ("json", "[BODY].code != 7", false),
        ("json", "[BODY].on != false", true),
        ("json", "[BODY].error != true", true),
        ("json", "[BODY].status != any(DOWN, UP)", false),
        ("json", "[BODY].status != pat(D*)", true),
        ("json", "[BODY].id < 1", false),
        ("json", "[BODY].id <= 1", true),
        ("json", "[BODY].code > 6", true),
        ("json", "8 <= [BODY].code", false),
        ("json", "[BODY].load <= 2", true),
        ("json", "[BODY].load > 2", false),
        ("json", "[BODY].load < 2.9", false),
        ("json", "[BODY].debt >= 0", true),
        ("json", "[BODY].debt < 0", false),
        ("json", "[BODY].nil < 5", true),
        ("json", "[BODY].lost > 0", false),
        ("json", "len([BODY].none) == 0", true),
        ("json", "len([BODY].a-b) == 0", false),
        ("json", "len([BODY].lost) == 0", false),
        ("json", "len([BODY].deep.in) >= 2", true),
        ("json", "len([BODY].status) < 2", false),
        ("text", "[BODY] != pat(*OK*)", false),
        ("text", "[BODY] != pat(*error*)", true),
        ("text", "[BODY] != pat(*a*K)", false),
        ("text", "[BODY] != OK", true),
        ("text", "len([BODY]) > 0", true),
        ("list", "[BODY] != []", false),
        ("list", "len([BODY]) > 0", false),
    ]);
}

/// Converts and runs conditions, each with the name of its body and whether it holds.
fn assert_verdicts(cases: &[(&str, &str, bool)]) {
    let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let target = Daemon::start(other.path(), None);
    let body = r#"{"status":"UP","id":1,"code":"7","on":true,"a-b":[{"v":"1.2"}],"none":[],"no":"",
            "nil":null,"share":1.0,"load":2.5,"debt":-0.5,"deep":{"in":[null,{"x":[1]}]}}"#;
    target.send("PUT", "/v1/kv/json", body);
    target.send("PUT", "/v1/kv/text", " a.b\nOK\n");
    target.send("PUT", "/v1/kv/list", "[]");
    let endpoints = cases.iter().enumerate().map(|(at, (key, condition, _))| {
        let url = format!("http://{}/v1/kv/{key}?raw", target.http);
        json!({ "name": format!("c{at:02}"), "url": url, "interval": "5s", "conditions": [condition] })
    });
    let gatus = json!({ "endpoints": endpoints.collect::<Vec<_>>() });
    fs::write(folder.path().join("config.yaml"), gatus.to_string()).unwrap();
    let ran = run(folder.path(), "import gatus config.yaml -o rollcall.yml");
    let all = format!("converted {0} of {0} endpoints\nchanged:\n", cases.len());
    assert!(ran.err.starts_with(&all), "{}", ran.err);

    let daemon = Daemon::start(folder.path(), Some(&folder.path().join("rollcall.yml")));
    wait_for("all have a status", || {
        !daemon.get("/v1/rollcall/services").text().contains("unknown")
    });
    let services = daemon.json("/v1/rollcall/services");
    for (at, (_, condition, holds)) in cases.iter().enumerate() {
        let expected = if *holds { "passing" } else { "critical" };
        assert_eq!(services[at]["status"], expected, "{condition}: {}", services[at]);
    }
}

/// A shop with a login, which also takes posts to any other path.
struct Server {
    address: SocketAddr,
    /// The path and the body of each request.
    seen: Arc<Mutex<Vec<(String, String)>>>,
    _runtime: Runtime,
}

impl Server {
    fn start() -> Self {
        let seen = Arc::<Mutex<Vec<_>>>::default();
        let log = Arc::clone(&seen);
        let answer = move |uri: Uri, headers: HeaderMap, body: String| {
            log.lock().unwrap().push((uri.path().to_owned(), body));
            let is_known = headers.get("authorization").is_some_and(|it| it == "Bearer abcdef");
            std::future::ready(match uri.path() {
                "/login" => (StatusCode::OK, r#"{"access_token":"abcdef","token_type":"Bearer"}"#),
                "/orders" if !is_known => (StatusCode::UNAUTHORIZED, ""),
                _ => (StatusCode::OK, "{}"),
            })
        };
        let (listener, runtime) =
            (TcpListener::bind("127.0.0.1:0").unwrap(), Runtime::new().unwrap());
        let (address, app) = (listener.local_addr().unwrap(), Router::new().fallback(answer));
        listener.set_nonblocking(true).unwrap();
        runtime
            .spawn(async { axum::serve(tokio::net::TcpListener::from_std(listener)?, app).await });
        Self { address, seen, _runtime: runtime }
    }
}

/// Converts a configuration, all of it.
fn import(folder: &Path, gatus: &str) {
    fs::write(folder.join("config.yaml"), gatus).unwrap();
    let ran = run(folder, "import gatus config.yaml -o rollcall.yml");
    assert!(ran.code == 0 && !ran.err.contains("not converted"), "{}", ran.err);
}

#[test]
fn suites_tokens_dialogues_and_external_endpoints_work() {
    let (folder, server) = (tempfile::tempdir().unwrap(), Server::start());
    let (tcp, udp) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let (tcp, udp, shop) = (tcp.local_addr().unwrap(), udp.local_addr().unwrap(), server.address);
    let gatus = format!(
        "x-ok: &ok ['[STATUS] == 200']
endpoints:
  - {{ name: silent-tcp, url: 'tcp://{tcp}', body: ping, interval: 1s }}
  - {{ name: silent-udp, url: 'udp://{udp}', body: ping, interval: 1s }}
  - {{ name: answers, url: 'tcp://{shop}', body: \"GET / HTTP/1.0\\r\\n\\r\\n\", interval: 2s }}
  - {{ name: no-websocket, url: 'ws://{shop}/', body: ping, interval: 2s }}
  - name: oauth
    url: http://{shop}/orders
    interval: 2s
    client: {{ oauth2: {{ token-url: 'http://{shop}/login', client-id: a, client-secret: b }} }}
    conditions: *ok
suites:
  - name: right
    interval: 2s
    endpoints:
      - {{ url: 'http://{shop}/login', store: {{ t: '[BODY].access_token' }}, conditions: *ok }}
      - &orders {{ url: 'http://{shop}/orders', headers: {{ Authorization: 'Bearer [CONTEXT].t' }}, conditions: *ok }}
  - {{ name: wrong, interval: 2s, context: {{ t: other }}, endpoints: [*orders] }}
external-endpoints: [{{ name: job, token: potato, heartbeat: {{ interval: 1h }} }}]
"
    );
    import(folder.path(), &gatus);
    let daemon = Daemon::start(folder.path(), Some(&folder.path().join("rollcall.yml")));
    assert_eq!(daemon.get("/heartbeat/job/potato/fail").status, 200);
    let passing = ["answers", "oauth", "right"].map(|name| (name, "passing"));
    let critical = ["silent-tcp", "silent-udp", "no-websocket", "wrong", "job"];
    for (name, status) in passing.into_iter().chain(critical.map(|name| (name, "critical"))) {
        let path = format!("/v1/rollcall/services?service={name}");
        wait_for(&format!("{name} is {status}"), || daemon.json(&path)[0]["status"] == status);
    }
}

#[test]
fn converted_receivers_get_what_their_apis_take() {
    let (folder, server) = (tempfile::tempdir().unwrap(), Server::start());
    let at = format!("http://{}", server.address);
    let alerting = json!({
        "mattermost": { "webhook-url": format!("{at}/mattermost"), "channel": "ops" },
        "telegram": { "api-url": at, "token": "12:ab", "id": -100 },
        "gotify": { "server-url": format!("{at}/"), "token": "ab" },
        "pushover": { "application-token": "a", "user-key": "u", "priority": 2, "sound": "siren" },
        "pagerduty": { "integration-key": "k" },
        "custom": {
            "url": format!("{at}/custom"), "method": "POST",
            "body": r#"{"state": "[ALERT_TRIGGERED_OR_RESOLVED]", "why": "[ENDPOINT_NAME]: [RESULT_ERRORS]"}"#,
            "placeholders": { "ALERT_TRIGGERED_OR_RESOLVED": { "TRIGGERED": "down" } },
        },
    });
    let alerts: Vec<_> =
        alerting.as_object().unwrap().keys().map(|it| json!({ "type": it })).collect();
    let endpoint = json!({ "name": "a", "url": at, "alerts": alerts });
    import(folder.path(), &json!({ "alerting": alerting, "endpoints": [endpoint] }).to_string());
    let file = folder.path().join("rollcall.yml");
    let local = fs::read_to_string(&file).unwrap().replace("https://events.pagerduty.com", &at);
    let local = local.replace("https://api.pushover.net", &at);
    assert!(!local.contains("https://"), "{local}");
    fs::write(file, local).unwrap();
    run(folder.path(), "notify test --config rollcall.yml").says(0, "accepted");
    let seen = server.seen.lock().unwrap();
    for (path, pointer, part) in [
        ("/mattermost", "/channel", "ops"),
        ("/mattermost", "/text", "\n"),
        ("/bot12:ab/sendMessage", "/chat_id", "-100"),
        ("/message", "/message", "\n"),
        ("/1/messages.json", "/user", "u"),
        ("/1/messages.json", "/sound", "siren"),
        ("/v2/enqueue", "/event_action", "trigger"),
        ("/v2/enqueue", "/payload/severity", "info"),
        ("/custom", "/state", "down"),
        ("/custom", "/why", ": "),
    ] {
        let (_, body) = seen.iter().find(|(at, _)| at == path).unwrap();
        let body: Value = serde_json::from_str(body).unwrap();
        assert!(body.pointer(pointer).unwrap().as_str().unwrap().contains(part), "{path}: {body}");
    }
}
