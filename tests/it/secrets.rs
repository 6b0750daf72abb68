//! What a running daemon keeps to itself: the secrets in its settings, its files, and the labels of alerts.

use std::{
    fs::{self, Permissions},
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener, UdpSocket},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    thread,
};

use rustix::process::Signal;
use serde_json::json;

use crate::support::{
    daemon::{Addresses, Daemon, Launcher, QUIET, program, temporary_folder, unused_address},
    http::{Client, Request},
    pki::Authority,
    process::Process,
    wait::{TIMEOUT, wait_for},
};

/// What every secret of these tests contains.
const MARK: &str = "hunter2";

/// A secret in every setting that takes one. `AT` is a server, and `UDP` a socket.
const SETTINGS: &str = r#"
log: { filter: trace }
auth: { anonymous_role: admin, tokens: [{ name: ops, role: admin, token_file: secret }] }
alertmanagers: ["http://me:hunter2-user@AT/hunter2-alerts", "http://AT/other"]
alerting: { auth: { bearer_file: secret } }
consul: { url: "http://me:hunter2-user@AT/hunter2-consul", token_file: secret }
datacenters: { far: { urls: ["http://AT/hunter2-far"], dns_token_file: secret } }
remote_config: { url: "http://me:hunter2-user@AT/?k=hunter2-remote" }
traces: { endpoint: "http://me:hunter2-user@AT/hunter2-traces" }
outbound: { proxy: { url: "http://AT", auth: { basic: { username: me, password_file: secret } } } }
self_health: { anchors: ["http://AT/anchor?token=hunter2-anchor"] }
blackbox: { modules_file: blackbox.yml, listeners: [http] }
checks: { exec: files }
check_defaults: { interval: 2s, failures_before_critical: 2 }
heartbeats: [{ name: job, ttl: 1h, token: hunter2-of-the-job }]
webhooks:
  - { url: "http://AT/T0/hunter2-hook", headers: { X-Key: hunter2-header, X-File: { file: secret } } }
  - { url_file: url, format: slack, auth: { basic: { username: me, password_file: secret } } }
  - { url: "http://AT/pager", format: pagerduty, routing_key_file: secret }
  - { url: "http://AT/own", format: template, template: '{"key": "hunter2-template"}' }
discovery:
  - { name: a, url: "http://me:hunter2-user@AT/?k=hunter2-list", checks: [{ tcp: {} }] }
  - { name: b, files: [targets.yml, broken.yml], checks: [{ tcp: {} }] }
  - { name: c, prefix: /c/, checks: [{ tcp: {} }], etcd: { endpoints: [AT], username: me, password_file: secret } }
services:
  - name: web
    instances: [{ id: web-1, address: 127.0.0.1, port: PORT }]
    checks:
      - { id: a, http: { url: "http://AT/?api_key=hunter2-query", auth: { bearer_file: secret } } }
      - { id: b, http: { method: POST, body: "pw=hunter2-body", headers: { X-Key: hunter2-check } } }
      - { id: c, http: { proxy: { url: "http://AT", headers: { X-Key: hunter2-proxy } } } }
      - { id: d, grpc: { metadata: { x-key: hunter2-grpc } } }
      - { id: e, tcp: { send: "AUTH hunter2-tcp", expect: OK } }
      - { id: f, tcp: { dialogue: [{ send: "AUTH hunter2-step", expect: OK }] } }
      - { id: g, port: UDP, udp: { send: "AUTH hunter2-udp", expect: OK } }
      - { id: h, exec: { args: [/bin/false, "--password=hunter2-exec"] } }
      - { id: i, etcd: { members: [AT], auth: { username: me, password_file: secret } } }
      - { id: k, websocket: { path: "/?token=hunter2-ws", headers: { X-Key: hunter2-ws }, send: hunter2-ws, expect: OK } }
      - { id: l, http: { oauth2: { token_url: "http://AT/?key=hunter2-oauth", client_id: me, client_secret: hunter2-client } } }
      - { id: m, steps: [{ name: in, secret_files: { pw: secret }, http: { path: "/{{pw}}?key=hunter2-first" } }] }
      - { id: j, module: web, target: "http://me:hunter2-user@{instance}/?token=hunter2-module" }
"#;

const MODULES: &str = r#"modules:
  web: { prober: http, http: { method: POST, body: "pw=hunter2-a", headers: { X-Key: hunter2-b } } }
  basic: { prober: http, http: { basic_auth: { username: me, password: hunter2-c } } }
  token: { prober: http, http: { bearer_token: hunter2-d, proxy_url: "http://me:hunter2-e@AT" } }
  grant: { prober: http, http: { oauth2: { token_url: "http://AT/", client_id: me, client_secret: hunter2-i } } }
  login: { prober: tcp, tcp: { query_response: [{ send: "LOGIN hunter2-f" }, { expect: OK }] } }
"#;

/// Answers everything but the anchor with an error. Returns what it has been sent.
fn failing_server() -> (SocketAddr, Arc<Mutex<String>>) {
    let (listener, heard) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::<Mutex<String>>::default());
    let (address, shared) = (listener.local_addr().unwrap(), Arc::clone(&heard));
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let heard = Arc::clone(&shared);
            thread::spawn(move || {
                let mut request = [0; 8192];
                let length = stream.read(&mut request).unwrap_or(0);
                let request = String::from_utf8_lossy(&request[..length]);
                heard.lock().unwrap().push_str(&request);
                let status = if request.contains("/anchor") { 200 } else { 500 };
                write!(stream, "HTTP/1.0 {status} \r\nContent-Length: 0\r\n\r\n").ok();
            });
        }
    });
    (address, heard)
}

/// The text with one mistake beside or in a secret, in every way.
fn mistakes(text: &str) -> Vec<String> {
    let ways = [
        (" }", ", typo: 1 }"),
        (" }", ""),
        ("http://", "htp:/"),
        (": \"", ":"),
        (": hunter", ":hunter"),
    ];
    let lines = text.lines().filter(|line| line.contains(MARK));
    let mut all = Vec::new();
    for line in lines {
        let moved = format!("{line}\nevent_history: {MARK}");
        let wrong = ways.iter().map(|(right, wrong)| line.replace(right, wrong)).chain([moved]);
        all.extend(wrong.filter(|wrong| wrong != line).map(|wrong| text.replace(line, &wrong)));
    }
    all
}

#[track_caller]
fn assert_no_secret(place: &str, text: &str) {
    // The password of the URLs and the file `secret`, as Basic authentication sends them.
    let has_one = |line: &&str| line.contains(MARK) || line.contains("bWU6aHVudGVyMi");
    let shown: Vec<_> = text.lines().filter(has_one).take(10).collect();
    assert!(shown.is_empty(), "{place}: {shown:#?}");
}

fn assert_api_shows_no_secret(daemon: &Daemon, at: SocketAddr) {
    let paths = "/metrics /ui/ /v1/agent/self /v1/agent/checks /v1/agent/services /v1/agent/metrics \
        /v1/health/state/any /v1/health/service/web /v1/rollcall/services /v1/rollcall/events \
        /v1/rollcall/incidents /v1/rollcall/self /v1/rollcall/explain/web-1 /v1/rollcall/sd \
        /ui/instance?id=web-1 /ui/service?name=web";
    let probe = format!("/probe?module=web&debug=true&target=me:hunter2-user@{at}");
    for path in paths.split(' ').chain([&*probe]) {
        let response = daemon.get(path);
        assert_eq!(response.status, 200, "{path}");
        assert_no_secret(path, &response.text());
    }
    assert_no_secret("another data centre", &daemon.get("/v1/catalog/nodes?dc=far").text());
    for check in ["a", "b", "c", "d", "e", "f", "h", "i", "j", "k", "l", "m"] {
        let response = daemon.request("PUT", &format!("/v1/rollcall/probe/web-1:{check}"));
        assert_eq!(response.status, 200, "{check}");
        assert_no_secret(check, &response.text());
    }
}

#[test]
fn no_secret_of_the_settings_is_shown_even_when_they_are_refused() {
    let (folder, (at, heard)) = (temporary_folder().unwrap(), failing_server());
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    let write = |name: &str, text: &str| {
        let text = text.replace("AT", &at.to_string()).replace("PORT", &at.port().to_string());
        let text = text.replace("UDP", &udp.local_addr().unwrap().port().to_string());
        fs::write(folder.path().join(name), text).unwrap();
    };
    write("secret", "hunter2-in-a-file");
    write("url", "http://AT/hunter2-url-file");
    write("targets.yml", "- targets: ['me:hunter2-target@AT']");
    write("broken.yml", "- { targets: 'me:hunter2-target@AT' }");
    write("blackbox.yml", MODULES);
    write("rollcall.yml", SETTINGS);
    let daemon = Daemon::start(folder.path(), Some(Path::new("rollcall.yml")));
    let monitor = Request::get("/v1/agent/monitor?loglevel=debug");
    let mut stream = Client::connect(daemon.http, TIMEOUT).unwrap().stream(monitor).unwrap();
    stream.read_exact(&mut [0]).unwrap();
    let streamed = thread::spawn(move || {
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).ok();
        String::from_utf8_lossy(&bytes).into_owned()
    });
    for used in "alerts consul remote anchor hook list query check tcp step module".split(' ') {
        wait_for(used, || heard.lock().unwrap().contains(&format!("{MARK}-{used}")));
    }
    assert_eq!(daemon.get("/heartbeat/job/hunter2-of-the-job").status, 200);
    assert_api_shows_no_secret(&daemon, at);

    for wrong in mistakes(SETTINGS) {
        // No mistake may take effect, even if it is valid.
        write("rollcall.yml", &format!("colour: red{wrong}"));
        let response = daemon.request("PUT", "/-/reload");
        let text = response.text();
        assert!(response.status == 500 && text.contains("rollcall.yml:"), "{text}");
        assert_no_secret("a refused reload", &text);
    }
    let start = program().current_dir(folder.path()).args(["run", "-c", "rollcall.yml"]).output();
    let said = String::from_utf8(start.unwrap().stderr).unwrap();
    assert!(said.contains("unknown key `colour`"), "{said}");
    assert_no_secret("a refused start", &said);

    daemon.process.signal(Signal::TERM);
    assert_no_secret("the log", &daemon.ended().log);
    let streamed = streamed.join().unwrap();
    assert!(streamed.contains("Configuration not reloaded"));
    assert_no_secret("the stream of the log", &streamed);
}

#[test]
fn neither_the_password_for_a_clusters_etcd_nor_a_private_key_is_shown() {
    let folder = temporary_folder().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let key = Authority::new(folder.path(), "ca").issue("own", Authority::UNTIL).key;
    let key = fs::read_to_string(key).unwrap();
    let assert_hidden = |place: &str, text: &str| {
        assert_no_secret(place, text);
        assert!(!text.contains(key.lines().nth(2).unwrap()), "{place}: {text}");
    };
    write("secret", "hunter2-in-a-file");
    write("damaged.key", &key.replacen('\n', "\nhunter2!", 1));
    let keys = |file: &str| json!({"cert_file": "own.pem", "key_file": file});
    for tls in [json!({}), keys("own.key")] {
        let (at, heard) = failing_server();
        let etcd = |tls| json!({"endpoints": [at], "username": "me", "password_file": "secret", "tls": tls});
        let good = json!({"log": {"filter": "trace"}, "cluster": {"etcd": etcd(tls)}});
        let launcher = Launcher::new().files_in(folder.path(), &good.to_string()).unwrap();
        let launcher = launcher.listen(Addresses::ANY).args(["--log-format", "json"]);
        let daemon = launcher.current_dir(folder.path()).listening().unwrap();
        wait_for("it has tried etcd", || {
            let is_waiting = daemon.get("/-/ready").text().contains("no catalog yet");
            is_waiting && !heard.lock().unwrap().is_empty()
        });
        for path in ["/-/ready", "/metrics", "/v1/agent/self", "/v1/rollcall/self", "/v1/kv/k"] {
            assert_hidden(path, &daemon.get(path).text());
        }
        let of_client = json!({"cluster": {"etcd": etcd(keys("damaged.key"))}});
        for wrong in [of_client, json!({"tls": keys("damaged.key")})] {
            write("rollcall.yml", &wrong.to_string());
            let response = daemon.request("PUT", "/-/reload");
            let text = response.text();
            assert!(response.status == 500 && text.contains("damaged.key"), "{text}");
            assert_hidden("a refused reload", &text);
        }
        daemon.process.signal(Signal::TERM);
        assert_hidden("the log", &daemon.ended().log);
    }
}

#[test]
fn the_exporter_shows_no_secret_of_a_module_or_a_target() {
    let (folder, (at, _)) = (temporary_folder().unwrap(), failing_server());
    let modules = MODULES.replace("AT", &at.to_string());
    let write = |text: &str| fs::write(folder.path().join("blackbox.yml"), text).unwrap();
    write(&modules);
    let (address, mut command) = (unused_address().unwrap(), program());
    command.current_dir(folder.path()).arg(format!("--web.listen-address={address}"));
    command.arg("--log.prober=debug");
    let log = folder.path().join("log");
    let mut process = Process::spawn_logged("blackbox", &mut command, &log).unwrap();
    process.wait_ready(|| Client::connect(address, TIMEOUT).is_ok());
    let ask = |method: &str, path: &str| {
        let client = Client::connect(address, TIMEOUT).unwrap();
        let response = client.send_once(Request::new(method, path)).unwrap();
        assert_no_secret(path, &response.text());
        response.status
    };
    let targets = [at.to_string(), format!("me:hunter2-g@{at}"), format!("{at}/?key=hunter2-h")];
    let modules_in_use = ["web", "basic", "token", "grant", "login"].into_iter();
    let probes = modules_in_use.flat_map(|module| targets.iter().map(move |it| (module, it)));
    for (id, (module, target)) in probes.enumerate() {
        assert_eq!(ask("GET", &format!("/probe?debug=true&module={module}&target={target}")), 200);
        assert_eq!(ask("GET", &format!("/logs?id={id}")), 200);
    }
    assert_eq!([ask("GET", "/"), ask("GET", "/config")], [200; 2]);
    let statuses = mistakes(&modules).into_iter().map(|wrong| {
        write(&wrong);
        ask("POST", "/-/reload")
    });
    assert!(statuses.filter(|status| *status == 500).count() >= 12);
    process.signal(Signal::TERM);
    process.wait_end(TIMEOUT);
    assert_no_secret("the log", &process.log());
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

#[test]
fn only_the_owner_can_open_the_files_of_the_data_directory() {
    let folder = temporary_folder().unwrap();
    let data = folder.path().join("data");
    let config = format!("{QUIET}recording: {{ services: [web] }}\n");
    let run = || {
        let daemon = Launcher::new().files_in(folder.path(), &config).unwrap().ready();
        daemon.register(&json!({"Name": "web", "Check": {"TTL": "1h"}}));
        assert_eq!(daemon.request("PUT", "/v1/agent/check/fail/service:web").status, 200);
        daemon.stop();
        for file in files_in(&data) {
            let mode = fs::metadata(&file).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{}", file.display());
        }
    };
    run();
    // As an earlier release has left them, in the middle of a save.
    fs::write(data.join("recording.json.new"), "").unwrap();
    for name in ["lock", "recording.json", "recording.json.new", "availability.json"] {
        fs::set_permissions(data.join(name), Permissions::from_mode(0o644)).unwrap();
    }
    run();
}

#[test]
fn no_client_can_pass_its_instance_off_as_a_discovered_one() {
    let folder = temporary_folder().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let meta = json!({"rollcall_source": "kubernetes-pods", "target_namespace": "payments"});
    let node = json!({"Node": "far", "Address": "127.0.0.1"});
    assert_eq!(daemon.send("PUT", "/v1/catalog/register", &node.to_string()).status, 200);
    let listed = json!({"ID": "web", "Service": "web", "Meta": meta});
    let sidecar = json!({"SidecarService": {"Meta": meta, "Check": {"TTL": "1h"}}});
    for (path, body, status) in [
        ("agent/service/register", json!({"Name": "web", "Meta": meta}), 400),
        ("agent/service/register", json!({"Name": "web", "Port": 80, "Connect": sidecar}), 400),
        (
            "catalog/register",
            json!({"Node": "far", "SkipNodeUpdate": true, "Service": listed}),
            500,
        ),
        ("txn", json!([{"Service": {"Verb": "set", "Node": "far", "Service": listed}}]), 409),
    ] {
        let response = daemon.send("PUT", &format!("/v1/{path}"), &body.to_string());
        let text = response.text();
        assert!(response.status == status && text.contains("is reserved"), "{path}: {text}");
    }
    assert_eq!(daemon.json("/v1/catalog/service/web"), json!([]));
    // Without a source, the other keys are plain metadata.
    let meta = json!({"target_namespace": "payments"});
    daemon.register(&json!({"Name": "web", "Meta": meta, "Check": {"TTL": "1h"}}));
    let metrics = daemon.get("/metrics").text();
    assert!(metrics.contains("service_name=\"web\"") && !metrics.contains("payments"));
}
