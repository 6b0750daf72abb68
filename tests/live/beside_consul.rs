//! The daemon beside a real Consul, conda-forge's: a server with ACLs, TLS and a data directory, in a
//! network namespace that has nothing but loopback.

use std::{fs, net::SocketAddr, path::PathBuf, process::Command, thread, time::Duration};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    daemon::{Daemon, temporary_folder},
    http::{Client, Request, Response},
    pki::Authority,
    process::Process,
    responder::web::Web,
    wait::{TIMEOUT, wait_for},
};

const HTTP: &str = "127.0.0.1:18500";
const MASTER: &str = "11111111-1111-1111-1111-111111111111";

/// The policy that the manual gives.
const POLICY: &str = r#"
node_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }
session_prefix "" { policy = "write" }
key_prefix "rollcall/" { policy = "write" }
"#;

const LOCK: &str = "/v1/kv/rollcall/writer/external-node:true";

/// Longer than an interval of the checks and a round of the writer.
const A_WHILE: Duration = Duration::from_secs(3);

struct Consul {
    process: Option<Process>,
    folder: TempDir,
}

fn program() -> PathBuf {
    crate::rig::installed("conda/consul/bin/consul")
}

impl Consul {
    /// `None` if the test has run in another process, or cannot run.
    fn new() -> Option<Self> {
        if !program().exists() {
            rollcall_testing::not_installed(&format!("there is no {}", program().display()));
            return None;
        }
        if !rollcall_testing::in_own_network() {
            return None;
        }
        let folder = temporary_folder().unwrap();
        let pair = Authority::new(folder.path(), "ca").issue("consul", 2100);
        let config = json!({
            "server": true, "bootstrap": true, "node_name": "server", "datacenter": "old",
            "data_dir": folder.path().join("consul"), "disable_update_check": true,
            "bind_addr": "127.0.0.1", "client_addr": "127.0.0.1",
            "ports": { "http": 18500, "https": 18501, "dns": -1, "serf_wan": -1 },
            "performance": { "raft_multiplier": 1 },
            "cert_file": pair.cert, "key_file": pair.key, "primary_datacenter": "old",
            "acl": { "enabled": true, "default_policy": "deny",
                     "tokens": { "master": MASTER, "agent": MASTER } },
        });
        fs::write(folder.path().join("consul.json"), config.to_string()).unwrap();
        let mut consul = Self { process: None, folder };
        consul.start();
        let policy = json!({ "Name": "rollcall", "Rules": POLICY });
        wait_for("Consul takes a policy", || {
            ask("PUT", "/v1/acl/policy", &policy).is_some_and(|answer| answer.status == 200)
        });
        let token = put("/v1/acl/token", &json!({ "Policies": [{ "Name": "rollcall" }] }));
        fs::write(consul.folder.path().join("token"), token["SecretID"].as_str().unwrap()).unwrap();
        Some(consul)
    }

    fn start(&mut self) {
        let mut command = Command::new(program());
        command.args(["agent", "-config-file", "consul.json"]);
        let mut process = Process::start(self.folder.path(), "consul", &command);
        process.wait_ready(|| !get("/v1/health/node/server")[0].is_null());
        self.process = Some(process);
    }

    /// A daemon that follows it. One with the same name has the same data.
    fn daemon(&self, name: &str, settings: &str) -> Daemon {
        let (top, folder) = (self.folder.path().display(), self.folder.path().join(name));
        let config = format!(
            "node_name: {name}\n{settings}\nconsul:\n  url: https://127.0.0.1:18501\n  \
             token_file: {top}/token\n  tls: {{ ca_file: {top}/ca.pem }}\n"
        );
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("rollcall.yml"), config).unwrap();
        Daemon::start(&folder, Some(&folder.join("rollcall.yml")))
    }
}

fn ask(method: &str, path: &str, body: &Value) -> Option<Response> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let request = Request::new(method, path).body(&body).token(Some(MASTER));
    Client::connect(HTTP.parse().unwrap(), TIMEOUT).ok()?.send_once(request).ok()
}

fn get(path: &str) -> Value {
    ask("GET", path, &Value::Null).and_then(|answer| answer.json().ok()).unwrap_or_default()
}

fn put(path: &str, body: &Value) -> Value {
    let answer = ask("PUT", path, body).unwrap();
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
    answer.json().unwrap()
}

/// Registers an external node with one instance, whose check has the id `check`.
fn register(node: &str, status: &str, definition: &Value) {
    let check = json!({ "CheckID": "check", "Name": "Is it up?", "Notes": "ask Ann",
                        "ServiceID": "one", "Status": status, "Definition": definition });
    let node = json!({ "Node": node, "Address": "127.0.0.1", "NodeMeta": { "external-node": "true" },
                       "Service": { "ID": "one", "Service": node, "Port": 80 }, "Check": check });
    put("/v1/catalog/register", &node);
}

fn http(address: SocketAddr) -> Value {
    json!({ "HTTP": format!("http://{address}/health"), "Interval": "1s", "Timeout": "20s",
            "Header": { "X-Probe": ["yes"] } })
}

/// The only check of a node.
fn check(node: &str) -> Value {
    get(&format!("/v1/health/node/{node}"))[0].clone()
}

#[track_caller]
fn shows(node: &str, status: &str) {
    wait_for(&format!("Consul shows {node} as {status}"), || check(node)["Status"] == status);
}

#[track_caller]
fn finds(daemon: &Daemon, service: &str, status: &str) {
    let path = format!("/v1/health/checks/{service}");
    wait_for(&format!("{service} is found {status}"), || daemon.json(&path)[0]["Status"] == status);
}

#[test]
fn its_catalog_shows_what_the_daemon_finds() {
    let Some(consul) = Consul::new() else { return };
    let (web, forbidden) = (Web::start(), consul.folder.path().join("ran"));
    register("web", "critical", &http(web.address));
    let registered = check("web");
    let daemon = consul.daemon("a", "egress: { api: { deny: [127.0.0.9/32] } }");
    shows("web", "passing");
    let written = check("web");
    assert!(written["Output"].as_str().unwrap().contains("200 OK"), "{written}");
    for key in ["Definition", "Name", "Notes", "ServiceID", "CreateIndex"] {
        assert_eq!(written[key], registered[key], "{key}");
    }

    // What must be left alone.
    let untouched = [
        ("command", json!({ "ScriptArgs": ["touch", forbidden], "Interval": "1s" })),
        ("grpc", json!({ "GRPC": web.address, "Interval": "1s" })),
        ("denied", json!({ "TCP": "127.0.0.9:1", "Interval": "1s" })),
        ("post", json!({ "HTTP": http(web.address)["HTTP"], "Method": "POST", "Interval": "1s" })),
    ];
    for (node, definition) in &untouched {
        register(node, "warning", definition);
    }
    let before = untouched.map(|(node, _)| (node, check(node)));
    for node in ["up", "quiet"] {
        let meta = json!({ "external-node": "true", "external-probe": (node == "up").to_string() });
        put(
            "/v1/catalog/register",
            &json!({ "Node": node, "Address": "127.0.0.1", "NodeMeta": meta }),
        );
    }
    shows("up", "passing");
    assert_eq!(check("up")["CheckID"], "externalNodeHealth");
    thread::sleep(A_WHILE);
    for (node, before) in before {
        assert_eq!(check(node), before);
    }
    tells_of_denied_checks(&daemon);
    assert!(!forbidden.exists() && check("quiet").is_null());
    assert_eq!(check("web"), written, "nothing is written without a change");

    // In this namespace only.
    let rules = "add table ip t; add chain ip t c { type filter hook input priority 0; }; \
                 add rule ip t c icmp type echo-request drop";
    assert!(Command::new("nft").arg(rules).status().unwrap().success());
    register("web", "critical", &http(web.address));
    shows("web", "passing");
    web.answers(503);
    shows("web", "critical");

    let doomed =
        json!({ "TCP": "127.0.0.1:1", "Interval": "1s", "DeregisterCriticalServiceAfter": "1s" });
    register("doomed", "passing", &doomed);
    put("/v1/catalog/deregister", &json!({ "Node": "web" }));
    web.answers(200);
    wait_for("both are gone", || {
        let services = daemon.json("/v1/catalog/services");
        services["web"].is_null() && get("/v1/catalog/service/doomed") == json!([])
    });
    assert_eq!(get("/v1/catalog/node/web"), Value::Null);
    assert_eq!(get("/v1/catalog/node/doomed")["Node"]["Node"], "doomed");
    shows("up", "critical");
}

fn tells_of_denied_checks(daemon: &Daemon) {
    for service in ["denied", "post"] {
        let output = daemon.json(&format!("/v1/health/checks/{service}"))[0]["Output"].to_string();
        assert!(output.contains("egress"), "{output}");
    }
}

#[test]
fn probing_goes_on_while_it_is_away() {
    let Some(mut consul) = Consul::new() else { return };
    let web = Web::start();
    register("web", "critical", &http(web.address));
    let daemon = consul.daemon("a", "");
    shows("web", "passing");
    daemon.stop();

    consul.process = None;
    let daemon = consul.daemon("a", "");
    web.answers(503);
    finds(&daemon, "web", "critical");
    let failures = r#"rollcall_discovery_refreshes_total{result="failure",source="consul"}"#;
    wait_for("the failure is counted", || daemon.metric(failures).is_some());
    consul.start();
    shows("web", "critical");
}

#[test]
fn one_of_two_daemons_writes() {
    let Some(consul) = Consul::new() else { return };
    let web = Web::start();
    register("web", "critical", &http(web.address));
    let first = consul.daemon("a", "");
    shows("web", "passing");
    let second = consul.daemon("b", "");
    finds(&second, "web", "passing");

    // While the first has the lock, what the second finds is not written.
    first.process.signal(rustix::process::Signal::STOP);
    web.answers(503);
    finds(&second, "web", "critical");
    thread::sleep(Duration::from_secs(1));
    assert_eq!(check("web")["Status"], "passing");

    // As when its session expires.
    let session = get(LOCK)[0]["Session"].as_str().unwrap().to_owned();
    put(&format!("/v1/session/destroy/{session}"), &Value::Null);
    shows("web", "critical");
    let written = check("web");
    first.process.signal(rustix::process::Signal::CONT);
    finds(&first, "web", "critical");
    thread::sleep(A_WHILE);
    assert_eq!(check("web"), written);

    let holder = || ask("GET", &format!("{LOCK}?raw"), &Value::Null).unwrap().text();
    assert_eq!(holder(), "b");
    second.stop();
    assert_ne!(holder(), "b", "a stop releases the lock");
    web.answers(200);
    shows("web", "passing");
    assert_eq!(holder(), "a");
}

#[test]
fn it_can_be_another_data_centre() {
    let Some(consul) = Consul::new() else { return };
    register("web", "passing", &json!({}));
    let token = consul.folder.path().join("token");
    let settings = format!(
        "datacenters: {{ old: {{ urls: ['http://{HTTP}'], dns_token_file: {} }} }}",
        token.display()
    );
    let config = consul.folder.path().join("rollcall.yml");
    fs::write(&config, settings).unwrap();
    let daemon = Daemon::start(consul.folder.path(), Some(&config));
    let path = "/v1/health/service/web?dc=old";
    assert_eq!(daemon.json(path), json!([]), "without a token");
    assert_eq!(daemon.json(&format!("{path}&token={MASTER}"))[0]["Node"]["Datacenter"], "old");
    let mut dig = Command::new("dig");
    dig.args(["-r", "+short", "@127.0.0.1", "-p", &daemon.dns.unwrap().port().to_string()]);
    let answer = dig.args(["web.service.old.consul", "SRV"]).output().unwrap().stdout;
    assert_eq!(String::from_utf8_lossy(&answer), "1 1 80 web.node.old.consul.\n");
}
