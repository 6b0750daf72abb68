//! Access control in a running daemon: from `rollcall token create` to a revocation.

use std::{
    fs,
    io::{BufRead as _, Read as _, Write as _},
    net::TcpStream,
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use hickory_proto::{op::ResponseCode, rr::RecordType};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{
    daemon::{Daemon, program},
    http::{Client, Request},
    wait::{TIMEOUT, wait_for},
};

/// What every token of these tests contains.
const MARK: &str = "marked-5ecre7";

fn create(args: &[&str]) -> (bool, String) {
    let output = program().args(["token", "create"]).args(args).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), text)
}

/// The whole response, with its head.
fn exchange(daemon: &Daemon, line: &str, header: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(daemon.http).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let length = body.len();
    let request = format!("{line} HTTP/1.0\r\n{header}\r\nContent-Length: {length}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn a_created_token_works_until_a_reload_revokes_it() {
    let folder = tempfile::tempdir().unwrap();
    let (config, file) = (folder.path().join("rollcall.yml"), folder.path().join("ops.token"));
    let args = ["ops", "--role", "admin", "--file", file.to_str().unwrap()];
    let (_, ops_entry) = create(&args);
    let ops = fs::read_to_string(&file).unwrap().trim().to_owned();
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!ops_entry.contains(&ops) && ops.len() > 40, "{ops_entry}");
    assert!(!create(&args).0, "it replaces no token");
    let (_, printed) = create(&["a: reader", "--role", "reader"]);
    let line = |start: &str| printed.lines().find(|line| line.starts_with(start)).unwrap();
    let (reader, entry) = (line("rollcall_"), line("- {"));

    fs::write(&config, format!("auth:\n  tokens:\n  {ops_entry}  {entry}\n")).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&config));
    let web = format!("/v1/agent/service/register?token={ops}");
    assert_eq!(daemon.send("PUT", &web, r#"{"Name": "web"}"#).status, 200);
    let dns = || crate::dns::udp(daemon.dns.unwrap(), "web.service.consul.", RecordType::A);
    assert_eq!(dns().metadata.response_code, ResponseCode::NXDomain);
    let services = format!("/v1/catalog/services?token={reader}");
    let waiting = format!("{services}&index={}", daemon.index(&services));
    let log = format!("/v1/agent/monitor?token={reader}");
    let open = |path| Client::connect(daemon.http, TIMEOUT).unwrap().stream(Request::get(path));
    let (mut waiting, mut log) = (open(&waiting).unwrap(), open(&log).unwrap());
    let mut status = String::new();
    log.read_line(&mut status).unwrap();
    assert!(status.contains(" 200 "), "{status}");
    let metrics = || daemon.get(&format!("/metrics?token={ops}")).text();
    wait_for("the query waits", || metrics().contains("\nrollcall_blocking_queries 1\n"));

    fs::write(&config, format!("auth:\n  dns_role: reader\n  tokens:\n  {ops_entry}")).unwrap();
    assert_eq!(daemon.request("PUT", &format!("/-/reload?token={ops}")).status, 200);
    waiting.read_line(&mut status).unwrap();
    assert!(status.contains(" 403 "), "{status}");
    log.read_to_string(&mut status).unwrap();
    assert_eq!(daemon.get(&services).text(), "ACL not found");
    assert_eq!(dns().answers.len(), 1);

    fs::write(&config, "{}").unwrap();
    let report = daemon.request("PUT", &format!("/-/reload?token={ops}")).text();
    assert!(report.contains("restart rollcall to apply changes to: auth"), "{report}");
    assert_eq!(daemon.get("/v1/catalog/services").status, 403);
}

fn files_with(folder: &Path, text: &str, found: &mut Vec<String>) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            files_with(&path, text, found);
        } else if String::from_utf8_lossy(&fs::read(&path).unwrap()).contains(text) {
            found.push(path.file_name().unwrap().to_str().unwrap().to_owned());
        }
    }
}

#[test]
fn the_log_names_identities_and_a_token_appears_nowhere_but_in_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    for name in ["ops", "web"] {
        fs::write(at(name), format!("{name}-{MARK}\n")).unwrap();
    }
    let settings = json!({"log": {"filter": "trace"}, "auth": {
        "roles": {"web": {"services": {"web": "write"}}},
        "tokens": [
            {"name": "ops", "role": "admin", "token_file": at("ops")},
            {"name": "web", "role": "web", "token_file": at("web")},
        ],
    }});
    fs::write(at("rollcall.yml"), settings.to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&at("rollcall.yml")));
    let mut told = String::new();
    for who in ["unknown", "web", "ops"] {
        let token = format!("{who}-{MARK}");
        for (line, body) in [
            ("PUT /v1/agent/service/register", r#"{"Name": "web", "Check": {"TTL": "1h"}}"#),
            ("PUT /v1/agent/service/register", r#"{"Name": "db"}"#),
            ("PUT /v1/agent/check/pass/service:web", ""),
            ("PUT /v1/txn", "no JSON"),
            ("PUT /-/reload", ""),
            ("GET //v1/health/service/web", ""),
            ("GET /v1/health/service/web", ""),
            ("GET /v1/agent/self", ""),
            ("GET /v1/rollcall/events", ""),
            ("GET /metrics", ""),
        ] {
            told +=
                &exchange(&daemon, &format!("{line}?token={token}"), "Idempotency-Key: a", body);
            told += &exchange(&daemon, line, &format!("X-Consul-Token: {token}"), body);
        }
    }
    // Nor when its file is rejected.
    fs::write(at("web"), format!("two words {MARK}")).unwrap();
    told += &exchange(&daemon, "PUT /-/reload", &format!("Authorization: Bearer ops-{MARK}"), "");
    assert!(told.contains("must contain only the token"), "{told}");
    daemon.process.signal(Signal::TERM);
    let log = daemon.ended().log;

    assert!(!told.contains(MARK), "{told}");
    assert_eq!(log.lines().find(|line| line.contains(MARK)), None);
    let mut files = Vec::new();
    files_with(folder.path(), MARK, &mut files);
    files.sort();
    assert_eq!(files, ["ops", "web"]);
    let lines: Vec<Value> =
        log.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    for expected in [
        json!({"message": "Operator request", "identity": "ops", "request": "PUT /-/reload"}),
        json!({"message": "Request refused", "identity": "(unknown token)", "client": "127.0.0.1"}),
        json!({"identity": "web", "request": "PUT /v1/agent/service/register",
               "reason": "Permission denied: \"web\" lacks write on services: \"db\""}),
    ] {
        let fields = expected.as_object().unwrap();
        let is_it = |line: &Value| fields.iter().all(|(key, value)| line[key] == *value);
        assert!(lines.iter().any(is_it), "{expected}");
    }
}

#[test]
fn the_log_says_what_was_done_and_to_what() {
    let folder = tempfile::tempdir().unwrap();
    let (token, config) = (folder.path().join("ops"), folder.path().join("rollcall.yml"));
    fs::write(&token, format!("ops-{MARK}")).unwrap();
    let tokens = json!([{"name": "ops", "role": "admin", "token_file": token}]);
    fs::write(&config, json!({"auth": {"tokens": tokens}}).to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&config));
    let web = r#"{"Name": "web", "Check": {"TTL": "1h"}}"#;
    let mut expected = Vec::new();
    for (line, body, said) in [
        ("PUT /v1/agent/service/register?replace-existing-checks", web, ""),
        ("PUT /v1/agent/service/maintenance/web?enable=true", "", "on"),
        ("PUT /v1/agent/service/maintenance/web?enable=0", "", "off"),
        ("PUT /v1/rollcall/maintenance/web?enable=true&for=1h", "", "on"),
        ("PUT /v1/agent/service/register?replace-existing-checks", web, "off web"),
        ("POST /ui/maintenance", "id=web&enable=true", "on web"),
        ("POST /ui/maintenance", "id=web&enable=false", "off web"),
        ("PUT /v1/agent/maintenance?enable=true", "", "on"),
        ("PUT /v1/agent/check/deregister/_node_maintenance", "", "off"),
        ("PUT /v1/rollcall/maintenance?enable=false", "", "off"),
        ("POST /ui/acknowledgement", "id=a1&note=mine", "given a1"),
        ("POST /ui/acknowledgement", "id=a1&withdraw=true", "withdrawn a1"),
    ] {
        let mut headers = format!("X-Consul-Token: ops-{MARK}");
        if line.contains("/ui/") {
            headers += "\r\nHost: 127.0.0.1\r\nSec-Fetch-Site: same-origin";
        }
        let answer = exchange(&daemon, line, &headers, body);
        let statuses: &[&str] = if body.starts_with("id=a1") { &["404"] } else { &["200", "303"] };
        assert!(statuses.contains(&&answer[9..12]), "{line}: {answer}");
        let request = line.split('?').next().unwrap();
        expected.extend((!said.is_empty()).then(|| format!("ops {request} {said}")));
    }
    daemon.process.signal(Signal::TERM);
    let log = daemon.ended().log;
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let said = lines.filter(|line| line["message"] == "Operator request").map(|line| {
        let fields =
            ["identity", "request", "maintenance", "instance", "acknowledgement", "incident"];
        fields.iter().filter_map(|name| line[*name].as_str()).collect::<Vec<_>>().join(" ")
    });
    assert_eq!(said.collect::<Vec<_>>(), expected);
}

#[test]
fn a_browser_may_use_the_host_that_messages_link_to() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("rollcall.yml");
    fs::write(&config, "alerting: { external_url: 'https://Status.example.org:8443/rollcall' }")
        .unwrap();
    let daemon = Daemon::start(folder.path(), Some(&config));
    for (host, status) in [("status.example.org:8443", "200"), ("other.example.org", "403")] {
        let headers = format!("Host: {host}\r\nSec-Fetch-Site: none");
        assert_eq!(&exchange(&daemon, "GET /ui/", &headers, "")[9..12], status, "{host}");
    }
}
