//! WebSocket checks, OAuth 2.0 and steps against Python's websockets, oauthlib, Flask and grpcio.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr, TcpStream},
    path::PathBuf,
    process::Command,
};

use serde_json::{Value, json};

use crate::{
    rig::{SOON, empty_folder, free_ports, own_python, wait_for, wait_until},
    support::{
        daemon::{Daemon, Launcher, QUIET},
        http::{Client, Request},
        pki::Authority,
        process::Process,
    },
};

/// What `applications.py` expects.
pub(crate) const SECRET: &str = "s3cret +/:&=%";
const PASSWORD: &str = "open \"sesame\" & more";

/// The servers, by their ports.
pub(crate) struct Servers {
    _process: Process,
    pub(crate) folder: PathBuf,
    pub(crate) web: u16,
    pub(crate) secure_web: u16,
    pub(crate) ws: u16,
    pub(crate) secure_ws: u16,
    grpc: u16,
}

impl Servers {
    pub(crate) fn start(name: &str) -> Self {
        let folder = empty_folder(name);
        let pair = Authority::new(&folder, "ca").issue("server", Authority::UNTIL);
        fs::write(folder.join("secret"), SECRET).unwrap();
        fs::write(folder.join("password"), PASSWORD).unwrap();
        let ports @ [web, secure_web, ws, secure_ws, grpc] = free_ports();
        let mut command = Command::new(own_python());
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/live/applications.py"));
        command.args(ports.map(|port| port.to_string())).args([pair.cert, pair.key]);
        let mut process = Process::start(&folder, "applications", &command);
        process.wait_ready(|| TcpStream::connect((Ipv4Addr::LOCALHOST, web)).is_ok());
        Self { _process: process, folder, web, secure_web, ws, secure_ws, grpc }
    }

    pub(crate) fn send(&self, method: &str, path: &str) -> Value {
        let client = Client::connect(SocketAddr::from((Ipv4Addr::LOCALHOST, self.web)), SOON);
        let response = client.unwrap().send_once(Request::new(method, path)).unwrap();
        assert_eq!(response.status, 200, "{path}");
        response.json().unwrap_or_default()
    }

    pub(crate) fn count(&self, what: &str) -> u64 {
        self.send("GET", "/counts")[what].as_u64().unwrap_or(0)
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.web)
    }

    fn trust(&self) -> Value {
        json!({ "ca_file": self.folder.join("ca.pem") })
    }

    pub(crate) fn oauth2(&self, client: &str) -> Value {
        let (url, file) = (self.url("/token"), self.folder.join("secret"));
        json!({ "token_url": url, "client_id": client, "client_secret_file": file })
    }

    /// A daemon with a service for each check, whose instance is the web server.
    fn probed_by(&self, checks: &Value) -> Daemon {
        let service = |(name, check): (&String, &Value)| {
            let instances = json!([{ "address": "127.0.0.1", "port": self.web }]);
            json!({ "name": name, "instances": instances, "checks": [check] })
        };
        let services: Value = checks.as_object().unwrap().iter().map(service).collect();
        let defaults = "check_defaults: { interval: 1s, timeout: 30s, max_backoff: 1 }";
        let config = format!("{QUIET}{defaults}\nservices: {services}\n");
        Launcher::new().files_in(&self.folder, &config).unwrap().ready()
    }
}

/// Waits until the check of a service has a status, and an output with a text.
#[track_caller]
fn expect(daemon: &Daemon, service: &str, status: &str, text: &str) {
    wait_for(&format!("{service} is {status} with `{text}`"), SOON, || {
        let all = daemon.json("/v1/agent/checks");
        let check = all.as_object().unwrap().values().find(|it| it["ServiceName"] == service);
        let check = check.ok_or("no such check")?;
        let is_met = check["Status"] == status && check["Output"].as_str().unwrap().contains(text);
        if is_met { Ok(()) } else { Err(check.to_string()) }
    });
}

/// Asserts that no text is in the outputs, the events or the log.
#[track_caller]
fn assert_never_shown(daemon: &Daemon, texts: &[&str]) {
    let read = ["/v1/agent/checks", "/v1/rollcall/events"].map(|path| daemon.get(path).text());
    let shown = read.concat() + &daemon.process.log();
    for text in texts {
        assert!(!shown.contains(text), "{text} in {shown}");
    }
}

#[test]
fn websockets_are_told_from_broken_ones() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let servers = Servers::start("applications-websocket");
    let url = |path: &str| format!("ws://127.0.0.1:{}{path}", servers.ws);
    let secure = format!("wss://127.0.0.1:{}/", servers.secure_ws);
    let daemon = servers.probed_by(&json!({
        "handshake": { "websocket": url("/") },
        "echo": { "websocket": { "url": url("/greeting"), "send": "hi", "expect": "you said hi" } },
        "secure": { "websocket": {
            "url": secure, "tls": servers.trust(), "subprotocols": ["mqtt", "chat"],
            "send": "42", "expect_matches": r"said \d+$",
        } },
        "private": { "websocket": { "url": url("/private"), "oauth2": servers.oauth2("ws") } },
        "stranger": { "websocket": url("/private") },
        "gone": { "websocket": url("/gone") },
        "untrusted": { "websocket": secure },
        "web": { "websocket": "/counts" },
        "crash": { "websocket": { "url": url("/crash"), "expect": "welcome" } },
        "wrong": { "websocket": { "url": url("/"), "send": "ping", "expect": "pong" }, "timeout": "900ms" },
    }));
    for service in ["handshake", "echo", "secure", "private"] {
        expect(&daemon, service, "passing", ": success");
    }
    for (service, text) in [
        ("stranger", "/private: 401 Unauthorized; expected 101"),
        ("gone", "/gone: 404 Not Found; expected 101"),
        ("untrusted", "certificate"),
        ("web", "; expected 101"),
        ("crash", "the target closed the connection with code 1011 (no database)"),
        ("wrong", "expected \"pong\"; no such message within 900ms; got \"you said ping\""),
    ] {
        expect(&daemon, service, "critical", text);
    }
    wait_until("the server has seen a regular end", SOON, || servers.count("closed 1000") > 0);
}

#[test]
fn tokens_are_kept_and_a_failing_token_server_is_named() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let servers = Servers::start("applications-oauth2");
    let [closed] = free_ports();
    let http = |client: &str, more: Value| {
        let mut oauth2 = servers.oauth2(client);
        oauth2.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!({ "http": { "path": "/api", "oauth2": oauth2 } })
    };
    let grpc = |client: &str, keep_alive: bool| {
        let oauth2 = servers.oauth2(client);
        json!({ "grpc": { "oauth2": oauth2, "keep_alive": keep_alive }, "port": servers.grpc })
    };
    let secure = format!("https://127.0.0.1:{}/token", servers.secure_web);
    let daemon = servers.probed_by(&json!({
        "http": http("http", json!({ "scopes": ["health", "orders"] })),
        "form": http("form", json!({ "token_url": secure, "tls": servers.trust() })),
        "brief": http("brief", json!({})),
        "grpc": grpc("grpc", true),
        "fresh": grpc("fresh", false),
        "scope": http("scope", json!({ "scopes": ["admin"] })),
        "secret": http("secret", json!({ "client_secret_file": servers.folder.join("password") })),
        "closed": http("closed", json!({ "token_url": format!("http://127.0.0.1:{closed}/") })),
    }));
    let lasting = ["http", "form", "grpc", "fresh"];
    for client in lasting {
        expect(&daemon, client, "passing", "");
        wait_until("a token is used again", SOON, || servers.count(&format!("calls {client}")) > 2);
        assert_eq!(servers.count(&format!("tokens {client}")), 1, "{client}");
    }
    wait_until("an expired token is replaced", SOON, || servers.count("tokens brief") > 1);
    let fails = format!("the OAuth2 token server {} fails: ", servers.url("/token"));
    expect(&daemon, "scope", "critical", &format!("{fails}400 Bad Request; invalid_scope"));
    expect(&daemon, "secret", "critical", &format!("{fails}401 Unauthorized; invalid_client"));
    expect(&daemon, "closed", "critical", &format!(":{closed}/ fails: Connection refused"));

    servers.send("PUT", "/revoke");
    for client in lasting {
        wait_until("a revoked token is replaced", SOON, || {
            servers.count(&format!("tokens {client}")) == 2
        });
    }
    servers.send("PUT", "/break/token");
    expect(&daemon, "brief", "critical", &format!("{fails}503 Service Unavailable"));
    let events = daemon.transitions();
    let is_lasting = |event: &&String| lasting.iter().any(|client| event.starts_with(client));
    assert_eq!(events.iter().filter(is_lasting).count(), lasting.len(), "{events:?}");
    servers.send("PUT", "/mend");
    expect(&daemon, "brief", "passing", "");
    assert_never_shown(&daemon, &["s3cret", "sesame"]);
}

#[test]
fn steps_log_in_and_name_the_one_that_fails() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let servers = Servers::start("applications-steps");
    let shop = |password: &str| {
        json!({ "steps": [
            { "http": "/shop/login", "take": { "csrf": { "matches": "value=\"([^\"]+)\"" } } },
            {
                "name": "login",
                "secret_files": { "password": servers.folder.join(password) },
                "http": {
                    "method": "POST", "path": "/shop/login", "follow_redirects": 1,
                    "headers": { "Content-Type": "application/x-www-form-urlencoded" },
                    "body": "csrf={{csrf}}&password={{password}}",
                },
                "take": { "key": { "json": "$.api.key" }, "order": { "header": "x-order" } },
            },
            { "name": "orders", "http": {
                "url": servers.url("/shop/orders?id={{order}}"), "headers": { "X-Key": "{{key}}" },
                "body_json": [{ "path": "$.state", "equals": "shipped" }],
            } },
            { "http": { "path": "/api", "oauth2": servers.oauth2("steps") } },
        ] })
    };
    let daemon = servers.probed_by(&json!({ "shop": shop("password"), "locked": shop("secret") }));
    expect(&daemon, "shop", "passing", "success");
    let login = format!("step 2 of 4 (login): POST {}: 403 Forbidden", servers.url("/shop/login"));
    expect(&daemon, "locked", "critical", &login);

    servers.send("PUT", "/break/orders");
    let orders = format!(
        "step 3 of 4 (orders): GET {}: 500 Internal Server Error; expected 200-299; body: \"no \
         database for (credentials, not shown)\"",
        servers.url("/shop/orders?id={{order}}")
    );
    expect(&daemon, "shop", "critical", &orders);
    servers.send("PUT", "/mend");
    expect(&daemon, "shop", "passing", "success");
    assert_eq!(servers.count("tokens steps"), 1);
    assert_never_shown(&daemon, &["s3cret", "sesame", "key-", "csrf-"]);
}
