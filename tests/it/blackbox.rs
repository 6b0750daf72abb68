//! `rollcall blackbox`, and modules in the daemon: `/probe`, reloads, and checks that name a module.

mod web;

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
};

use rustix::process::Signal;
use socket2::{Domain, Socket, Type};

use crate::support::{
    daemon::{Daemon, program, temporary_folder, unused_address},
    process::Process,
    wait::{TIMEOUT, wait_for},
};

const MODULES: &str = "modules:
  connect: { prober: tcp, timeout: 30s }
  ready: { prober: http, http: { fail_if_body_not_matches_regexp: [alive], bearer_token: hunter2 } }
";

/// The whole response, if anything listens. `rest` are further header lines.
fn response(address: SocketAddr, request: &str, rest: &str) -> Option<String> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(stream, "{request} HTTP/1.0\r\n{rest}\r\n").unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    Some(text)
}

/// The status and body of a response, or 0 if there is none.
fn ask(address: SocketAddr, request: &str, rest: &str) -> (u16, String) {
    let Some(text) = response(address, request, rest) else { return (0, String::new()) };
    (text[9..12].parse().unwrap(), text.split_once("\r\n\r\n").unwrap().1.to_owned())
}

/// Starts it as the exporter's image would be: without a subcommand.
fn start(folder: &Path, options: &[&str]) -> (Process, SocketAddr) {
    fs::write(folder.join("blackbox.yml"), MODULES).unwrap();
    let (address, mut command) = (unused_address().unwrap(), program());
    command.current_dir(folder).arg(format!("--web.listen-address={address}")).args(options);
    let mut process = Process::spawn_logged("blackbox", &mut command, &folder.join("log")).unwrap();
    process.wait_ready(|| TcpStream::connect(address).is_ok());
    (process, address)
}

#[test]
fn a_probe_ends_before_its_scrape_and_can_be_looked_at_later() {
    let folder = temporary_folder().unwrap();
    let (mut process, address) = start(folder.path(), &["--history.limit=1", "--log.prober=info"]);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let request = format!("GET /probe?module=ready&target={}", silent.local_addr().unwrap());
    let (status, text) = ask(address, &request, "X-Prometheus-Scrape-Timeout-Seconds: 0.75\r\n");
    assert_eq!(status, 200);
    assert!(
        text.contains("\nprobe_success 0\n") && text.contains("\nprobe_timeout_seconds 0.25\n"),
        "{text}"
    );
    assert_eq!(ask(address, &request, "X-Prometheus-Scrape-Timeout-Seconds: soon\r\n").0, 500);

    for _ in 0..2 {
        let (_, text) =
            ask(address, &format!("GET /probe?module=connect&target={address}&debug=true"), "");
        for part in ["Logs for the probe:", "Probe succeeded", "\nprobe_success 1\n", "prober: tcp"]
        {
            assert!(text.contains(part), "{part} in {text}");
        }
    }
    // The failure is kept beyond the limit, and the first success is not.
    assert!(ask(address, "GET /logs?id=0", "").1.contains("Probe failed"));
    assert_eq!(ask(address, "GET /logs?id=1", "").0, 404);
    assert_eq!(ask(address, &format!("GET /logs?target={address}"), "").0, 200);
    ask(address, "GET /probe?module=connect&target=%3Cb%3E", "");
    let home = ask(address, "GET /", "").1;
    assert!(home.contains("logs?id=3") && !home.contains("<b>"), "{home}");
    let config = ask(address, "GET /config", "").1;
    assert!(config.contains("<secret>") && !config.contains("hunter2"), "{config}");

    process.signal(Signal::TERM);
    assert!(process.wait_end(TIMEOUT).success());
    assert!(process.log().contains("Probe failed"), "{}", process.log());
}

#[test]
fn a_reload_takes_a_valid_file_and_keeps_the_modules_otherwise() {
    let folder = temporary_folder().unwrap();
    let (process, address) = start(folder.path(), &["--web.external-url=http://example.org/bb"]);
    let write = |text: &str| fs::write(folder.path().join("blackbox.yml"), text).unwrap();
    let has = |module: &str| {
        ask(address, &format!("GET /bb/probe?module={module}&target={address}"), "").0 == 200
    };
    let has_metric =
        |line: &str| ask(address, "GET /bb/metrics", "").1.lines().any(|it| it == line);
    assert_eq!((ask(address, "GET /", "").0, ask(address, "GET /probe", "").0), (302, 404));

    write("modules: { new: { prober: http, http: { body: a, body_file: b } } }");
    let (status, text) = ask(address, "POST /bb/-/reload", "");
    assert!(
        status == 500 && text.contains("module `new`: `body` and `body_file` cannot be"),
        "{text}"
    );
    assert!(has("connect") && !has("new"));
    assert!(has_metric("blackbox_exporter_config_last_reload_successful 0"));
    assert!(has_metric("blackbox_module_unknown_total 1"));
    let checked =
        program().current_dir(folder.path()).args(["blackbox", "--config.check"]).output().unwrap();
    assert_eq!(checked.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&checked.stderr).contains("`body` and `body_file` cannot be"));

    write("modules: { new: { prober: tcp } }");
    process.signal(Signal::HUP);
    wait_for("the new module is there", || has("new"));
    assert!(!has("connect") && has_metric("blackbox_exporter_config_last_reload_successful 1"));
}

#[test]
fn only_what_the_exporter_refuses_keeps_a_file_from_loading() {
    let folder = temporary_folder().unwrap();
    let encoded = |accepted: &str| {
        format!(
            "prober: http, http: {{ compression: gzip, headers: {{ accept-encoding: '{accepted}' }} }}"
        )
    };
    for (module, loads, named) in [
        (encoded("deflate").as_str(), false, "rules out gzip"),
        (encoded("*;q=0").as_str(), false, "rules out gzip"),
        (encoded("br, *;q=0.1").as_str(), true, ""),
        ("prober: tcp, tcp: { query_response: [{ expect: '(' }] }", false, "expression `(`"),
        ("prober: http, http: { tls_config: { min_version: SSL3 } }", false, "`min_version`"),
        ("prober: dns, dns: { query_type: A }", false, "`query_name`"),
        ("prober: dns, dns: { query_name: a, query_type: B }", false, "`query_type`"),
        ("prober: dns", true, ""),
        ("prober: dns, dns: { query_name: a, valid_rcodes: [FINE] }", true, ""),
        (
            "prober: dns, dns: { query_name: a, validate_answer_rrs: { fail_if_matches_regexp: ['('] } }",
            true,
            "expression `(`",
        ),
        ("prober: dns, dns: { query_name: a, transport_protocol: quic }", true, "udp or tcp"),
        ("prober: tcp, tcp: { source_ip_address: eth0 }", true, "`source_ip_address`"),
        (
            "prober: tcp, tcp: { tls: true, query_response: [{ starttls: true }] }",
            true,
            "`starttls`",
        ),
        (
            "prober: http, http: { headers: { Upgrade: x }, tls_config: { ca_file: absent } }",
            true,
            "Upgrade",
        ),
        ("prober: smtp", true, "`prober`: expected"),
        ("", true, "`prober`: expected"),
    ] {
        let text = format!("modules: {{ m: {{ {module} }} }}");
        fs::write(folder.path().join("blackbox.yml"), text).unwrap();
        let output = program().current_dir(folder.path()).arg("--config.check").output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success() == loads && said.contains(named), "{module}: {said}");
        assert_eq!(said.contains("module `m`"), !named.is_empty(), "{module}: {said}");
    }
}

#[test]
fn a_grpc_module_connects_to_the_other_address_of_a_name() {
    // The port is kept closed on 127.0.0.1, which is tried first.
    let (_closed, server) = (0..100)
        .find_map(|_| {
            let closed = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
            closed.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
            let port = closed.local_addr().unwrap().as_socket().unwrap().port();
            Some((closed, TcpListener::bind(("::1", port)).ok()?))
        })
        .unwrap();
    server.set_nonblocking(true).unwrap();
    let folder = temporary_folder().unwrap();
    let (_process, address) = start(folder.path(), &[]);
    let text = "modules: { rpc: { prober: grpc, timeout: 300ms } }";
    fs::write(folder.path().join("blackbox.yml"), text).unwrap();
    assert_eq!(ask(address, "POST /-/reload", "").0, 200);
    let port = server.local_addr().unwrap().port();
    wait_for("the server is connected to", || {
        ask(address, &format!("GET /probe?module=rpc&target=localhost:{port}"), "");
        server.accept().is_ok()
    });
}

#[test]
fn a_changed_file_is_noticed_and_egress_applies() {
    let folder = temporary_folder().unwrap();
    let options = [
        "--config.enable-auto-reload",
        "--config.auto-reload-interval=1",
        "--egress.deny=127.0.0.1",
    ];
    let (_process, address) = start(folder.path(), &options);
    fs::write(folder.path().join("blackbox.yml"), "modules: { new: { prober: tcp } }").unwrap();
    let request = format!("GET /probe?module=new&target={address}&debug=true");
    wait_for("the new module is refused its target", || {
        ask(address, &request, "").1.contains("denied: ")
    });
}

#[test]
fn the_daemon_serves_probes_where_it_is_told_to_and_to_whom_it_may() {
    let folder = temporary_folder().unwrap();
    let (file, metrics) = (folder.path().join("rollcall.yml"), unused_address().unwrap());
    let write = |listeners: &str| {
        let text = format!(
            "listen: {{ metrics: '{metrics}' }}
egress: {{ api: {{ deny: [127.0.0.2] }} }}
blackbox: {{ modules_file: blackbox.yml, listeners: {listeners} }}
auth:
  tokens:
    - {{ name: admin, role: admin, token_file: admin }}
    - {{ name: scraper, role: scraper, token_file: scraper }}
  roles: {{ scraper: {{ probes: {{ connect: write }} }} }}"
        );
        fs::write(&file, text).unwrap();
    };
    let [admin, scraper] = ["admin", "scraper"].map(|name| {
        let token = name.repeat(8);
        fs::write(folder.path().join(name), &token).unwrap();
        format!("Authorization: Bearer {token}\r\n")
    });
    fs::write(folder.path().join("blackbox.yml"), MODULES).unwrap();
    write("[metrics]");
    let daemon = Daemon::start(folder.path(), Some(&file));
    let connect = format!("GET /probe?module=connect&target={metrics}");
    assert!(ask(metrics, &connect, &scraper).1.contains("\nprobe_success 1\n"));
    assert_eq!(ask(metrics, &connect, "").0, 403);
    assert_eq!(ask(metrics, &connect.replace("connect", "ready"), &scraper).0, 403);
    assert_eq!(ask(daemon.http, &connect, &scraper).0, 404);
    let denied =
        format!("GET /probe?module=connect&target=127.0.0.2:{}&debug=true", metrics.port());
    assert!(ask(metrics, &denied, &scraper).1.contains("denied: "));

    write("[http]");
    fs::write(folder.path().join("blackbox.yml"), MODULES.replace("30s", "20s")).unwrap();
    assert_eq!(ask(daemon.http, "POST /-/reload", &admin).0, 200);
    assert!(ask(daemon.http, &connect, &scraper).1.contains("\nprobe_timeout_seconds 20\n"));
    assert_eq!(ask(metrics, &connect, &scraper).0, 404);
}

#[test]
fn a_check_names_a_module_and_follows_it_through_a_reload() {
    let target = Daemon::temporary("").unwrap();
    let folder = temporary_folder().unwrap();
    let file = folder.path().join("rollcall.yml");
    let text = format!(
        "blackbox: {{ modules_file: blackbox.yml }}
check_defaults: {{ interval: 1s, failures_before_critical: 1 }}
services:
  - name: web
    instances: [{{ id: web-1, address: 127.0.0.1, port: {} }}]
    checks: [{{ module: ready, target: '{{instance}}/-/healthy' }}, {{ module: connect }}]",
        target.http.port()
    );
    fs::write(&file, text).unwrap();
    fs::write(folder.path().join("blackbox.yml"), MODULES).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    let count = |status: &str| {
        daemon.json(&format!("/v1/health/state/{status}")).to_string().matches("\"module ").count()
    };
    wait_for("both checks pass", || count("passing") == 2);
    assert_eq!(daemon.get("/probe?module=connect&target=127.0.0.1:1").status, 404);
    fs::write(folder.path().join("blackbox.yml"), MODULES.replace("alive", "dead")).unwrap();
    assert_eq!(daemon.request("POST", "/-/reload").status, 200);
    wait_for("the check says what its module misses", || {
        daemon.get("/v1/health/state/critical").text().contains("the body does not match /dead/")
    });
}

#[test]
fn mistakes_about_modules_are_named() {
    let folder = temporary_folder().unwrap();
    let modules = format!("{MODULES}  v3: {{ prober: http, http: {{ enable_http3: true }} }}");
    fs::write(folder.path().join("blackbox.yml"), modules).unwrap();
    let with = |check: &str| {
        format!(
            "blackbox: {{ modules_file: blackbox.yml }}\n\
             services: [{{ name: a, instances: [{{ address: 127.0.0.1, port: 1 }}], checks: [{check}] }}]"
        )
    };
    for (text, named) in [
        (with("{ module: redy }"), "has no module `redy`; it has: connect, ready"),
        (with("{ module: ready, tcp: {} }"), "`tcp` cannot be combined with `module`"),
        (with("{ module: v3 }"), "module `v3` cannot be used: `enable_http3` is not supported"),
        (with("{ target: db, tcp: {} }"), "`target` needs `module`"),
        (with("{ module: connect, target: db }"), "it has no port"),
        ("blackbox: { modules_file: absent.yml }".to_owned(), "cannot read absent.yml"),
        ("blackbox: { listeners: [http] }".to_owned(), "needs `blackbox.modules_file`"),
        (
            "listen: { metrics: '[::]:9850' }\nblackbox: { modules_file: blackbox.yml, listeners: [metrics] }".to_owned(),
            "`/probe` would be open to other hosts",
        ),
    ] {
        fs::write(folder.path().join("rollcall.yml"), &text).unwrap();
        let output = program().current_dir(folder.path()).args(["validate", "rollcall.yml"]).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(named), "{text}: {said}");
    }
}

#[test]
fn the_check_names_modules_that_need_the_environments_proxy_wherever_it_runs() {
    let folder = tempfile::tempdir().unwrap();
    let (file, inherits) = (folder.path().join("blackbox.yml"), "proxy_from_environment: true");
    let client = "client_id: a, client_secret: b, token_url: 'http://127.0.0.1:1/'";
    let modules = format!(
        "modules:
          web: {{ prober: http, http: {{ {inherits} }} }}
          token: {{ prober: http, http: {{ oauth2: {{ {client}, {inherits} }} }} }}
          socket: {{ prober: websocket, websocket: {{ http_config: {{ {inherits} }} }} }}
          direct: {{ prober: http }}"
    );
    fs::write(&file, modules).unwrap();
    for proxy in ["", "http://127.0.0.1:1"] {
        let mut command = program();
        command.env_clear().env("HTTPS_PROXY", proxy);
        let output = command.args(["--config.check", "--config.file"]).arg(&file).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let warnings = text.lines().filter(|line| line.contains("proxy_from_environment"));
        let named: Vec<_> = warnings.filter_map(|line| line.split('`').nth(1)).collect();
        assert_eq!(named, ["socket", "token", "web"], "{text}");
    }
}
