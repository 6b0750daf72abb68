//! Several daemons on a real etcd: one catalog, failure and return of a daemon and of etcd, and the
//! join of a single daemon's data.

mod trouble;

use std::{
    fs,
    net::TcpListener,
    path::PathBuf,
    process::{Command, Output},
    thread,
    time::Duration,
};

use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    daemon::{Addresses, Daemon, Launcher, program, temporary_folder},
    etcd::Etcd,
    wait::wait_for,
};

const LEASE: Duration = Duration::from_secs(5);

struct Cluster {
    etcd: Etcd,
    folder: TempDir,
}

impl Cluster {
    fn new() -> Self {
        let cluster = Self { etcd: Etcd::start(1), folder: temporary_folder().unwrap() };
        let settings = json!({ "cluster": { "etcd": { "endpoints": cluster.etcd.endpoints() }, "zone": "z" } });
        fs::write(cluster.config(), settings.to_string()).unwrap();
        cluster
    }

    fn config(&self) -> PathBuf {
        self.folder.path().join("rollcall.yml")
    }

    fn alone(&self, name: &str, data: &str) -> Launcher {
        let launcher = Launcher::new().data_dir(&self.folder.path().join(data));
        launcher.listen(Addresses::ANY).args(["--node-name", name, "--log-format", "json"])
    }

    fn launcher(&self, name: &str, data: &str) -> Launcher {
        self.alone(name, data).config(&self.config())
    }

    /// Starts a daemon, and waits until its node is alive in the catalog.
    fn start(&self, name: &str) -> Daemon {
        let daemon = self.launcher(name, name).ready();
        wait_for("it has joined", || daemon.metric("rollcall_cluster_joined") == Some(1.0));
        wait_for("its node is alive", || status(&daemon, name, "serfHealth") == "passing");
        daemon
    }

    /// Runs a command that takes the options of `run`.
    fn command(&self, name: &str, arguments: &[&str]) -> (bool, String) {
        let mut command = program();
        command.args(arguments).args(["--node-name", name, "--config"]).arg(self.config());
        command.args(["--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--dns", "off"]);
        said(&command.arg("--data-dir").arg(self.folder.path().join(name)).output().unwrap())
    }
}

fn said(output: &Output) -> (bool, String) {
    let text = [&output.stdout[..], &output.stderr[..]].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

#[track_caller]
fn put(daemon: &Daemon, path: &str, body: &str) -> String {
    let response = daemon.send("PUT", path, body);
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    response.text().trim().to_owned()
}

fn register(daemon: &Daemon, id: &str) {
    let check = json!({ "TTL": "10m", "Status": "passing" });
    daemon.register(
        &json!({ "Name": "web", "ID": id, "Address": "10.1.2.3", "Port": 80, "Check": check }),
    );
}

/// A check as the daemon's mirror has it; null if there is none.
fn check(daemon: &Daemon, node: &str, id: &str) -> Value {
    let checks: Value =
        daemon.get(&format!("/v1/health/node/{node}?stale")).json().unwrap_or_default();
    let mut checks = checks.as_array().into_iter().flatten();
    checks.find(|check| check["CheckID"] == id).cloned().unwrap_or_default()
}

fn status(daemon: &Daemon, node: &str, id: &str) -> Value {
    check(daemon, node, id)["Status"].clone()
}

/// The names of the members with their statuses, as `rollcall members` lists them.
fn members(daemon: &Daemon) -> Vec<String> {
    let output = program().args(["members", "--http-addr", &daemon.http.to_string()]).output();
    let line =
        |line: &str| line.split_whitespace().step_by(2).take(2).collect::<Vec<_>>().join(" ");
    said(&output.unwrap()).1.lines().skip(1).map(line).collect()
}

fn dig(daemon: &Daemon) -> String {
    let port = daemon.dns.unwrap().port().to_string();
    let arguments = ["+short", "@127.0.0.1", "-p", &port, "web.service.consul"];
    said(&Command::new("dig").args(arguments).output().unwrap()).1.trim().to_owned()
}

fn serves_by_grpc(daemon: &Daemon) -> bool {
    let url = format!("grpc://{}/web", daemon.grpc);
    program().args(["probe", &url]).output().unwrap().status.success()
}

/// Takes a lock with a new session of the daemon's node, and returns the session.
fn lock(daemon: &Daemon, key: &str) -> String {
    let created = put(daemon, "/v1/session/create", r#"{"LockDelay":"1ms"}"#);
    let session =
        serde_json::from_str::<Value>(&created).unwrap()["ID"].as_str().unwrap().to_owned();
    assert_eq!(put(daemon, &format!("/v1/kv/{key}?acquire={session}"), ""), "true");
    session
}

fn holder(daemon: &Daemon, key: &str) -> Value {
    daemon.json(&format!("/v1/kv/{key}"))[0]["Session"].clone()
}

#[test]
fn a_daemon_is_seen_by_all_until_it_dies_or_leaves() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let cluster = Cluster::new();
    let (a, b, c) = (cluster.start("a"), cluster.start("b"), cluster.start("c"));
    register(&a, "web-1");
    for daemon in [&a, &b] {
        assert_eq!(daemon.json("/v1/health/service/web?passing")[0]["Node"]["Node"], "a");
    }
    assert_eq!(dig(&b), "10.1.2.3");
    assert!(serves_by_grpc(&b));
    assert!(b.get("/ui/catalog").text().contains("web-1"));
    assert_eq!(b.json("/v1/agent/services"), json!({}));
    wait_for("all are listed", || members(&b) == ["a alive", "b alive", "c alive"]);

    // Nothing but a living daemon decides on its rows.
    put(&b, "/v1/catalog/deregister", r#"{"Node":"a"}"#);
    wait_for("they are restored", || status(&b, "a", "serfHealth") == "passing");
    put(&b, "/v1/agent/force-leave/a", "");
    wait_for("it stays", || status(&b, "a", "service:web-1") == "passing");

    let session = lock(&a, "leader");
    assert_eq!(holder(&b, "leader"), session);
    drop(a);
    wait_for("its node is critical", || status(&b, "a", "serfHealth") == "critical");
    assert_eq!(holder(&b, "leader"), Value::Null);
    assert_eq!((dig(&b).as_str(), serves_by_grpc(&b)), ("", false));
    assert_eq!(members(&b), ["a failed", "b alive", "c alive"]);
    assert_eq!(b.metric(r#"rollcall_cluster_members{state="failed"}"#), Some(1.0));

    let a = cluster.start("a");
    wait_for("its instance is back", || dig(&b) == "10.1.2.3");
    a.stop();
    put(&c, "/v1/agent/leave", "");
    assert!(c.ended().status.success());
    wait_for("one has failed, the other is gone", || members(&b) == ["a failed", "b alive"]);
    put(&b, "/v1/agent/force-leave/a", "");
    wait_for("one is left", || members(&b) == ["b alive"]);
    assert_eq!(b.json("/v1/catalog/nodes").as_array().unwrap().len(), 1);
}

#[test]
fn a_restarted_daemon_takes_its_key_over_and_a_second_of_its_name_waits() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let cluster = Cluster::new();
    let (a, b) = (cluster.start("a"), cluster.start("b"));
    register(&a, "web-1");
    let twin = cluster.launcher("A", "twin").listening().unwrap();
    trouble::is_not_ready(&twin, "has this node's name");
    register(&twin, "web-2");
    wait_for("it says so", || twin.process.log().contains("has this node's name"));
    assert_eq!(twin.metric("rollcall_cluster_joined"), Some(0.0));
    wait_for("it lists the other", || members(&twin) == ["a alive", "b alive"]);
    assert_eq!(twin.json("/v1/agent/self")["Member"]["Status"], 4);
    assert_eq!(b.json("/v1/catalog/service/web").as_array().unwrap().len(), 1);
    assert_eq!(a.metric("rollcall_cluster_joins_total"), Some(1.0));
    twin.stop();

    // With a lease that no start outlasts.
    let settings =
        json!({ "cluster": { "etcd": { "endpoints": cluster.etcd.endpoints() }, "lease": "5m" } });
    fs::write(cluster.config(), settings.to_string()).unwrap();
    let c = cluster.start("c");
    let (session, before) = (lock(&c, "leader"), check(&c, "c", "serfHealth"));
    c.stop();
    let c = cluster.start("c");
    // The lease is on disk with whatever is written after it.
    register(&c, "web-3");
    drop(c);
    let _c = cluster.start("c");
    assert_eq!(holder(&b, "leader"), session);
    assert_eq!(check(&b, "c", "serfHealth"), before);
}

#[test]
fn without_etcd_daemons_go_on_and_afterwards_only_the_differences_are_written() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut cluster = Cluster::new();
    let (a, b) = (cluster.start("a"), cluster.start("b"));
    for id in ["steady", "flapping", "failing", "gone"] {
        register(&a, id);
    }
    let session = lock(&a, "leader");
    let unchanged = || ["serfHealth", "service:steady"].map(|id| check(&b, "a", id));
    wait_for("the other has them", || status(&b, "a", "service:gone") == "passing");
    let before = unchanged();

    // A frozen etcd lets all leases expire.
    cluster.etcd.signal(0, Signal::STOP);
    wait_for("they notice", || {
        [&a, &b].iter().all(|it| it.metric("rollcall_cluster_joined") == Some(0.0))
    });
    wait_for("the mirror is stale", || b.metric("rollcall_cluster_catalog_stale") == Some(1.0));
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let probe = json!({ "TCP": target.local_addr().unwrap().to_string(), "Interval": "1s" });
    a.register(&json!({ "Name": "db", "Check": probe }));
    wait_for("it is probed", || a.json("/v1/agent/checks")["service:db"]["Status"] == "passing");
    for path in [
        "check/warn/service:flapping",
        "check/pass/service:flapping",
        "check/fail/service:failing",
        "service/deregister/gone",
    ] {
        put(&a, &format!("/v1/agent/{path}"), "");
    }
    assert_eq!(dig(&b), "10.1.2.3");
    assert_eq!(b.send("PUT", "/v1/kv/k", "v").status, 500);
    assert_eq!(b.get("/-/ready").status, 200);
    let c = cluster.launcher("c", "c").listening().unwrap();
    register(&c, "late");
    thread::sleep(LEASE / 3);
    cluster.etcd.signal(0, Signal::CONT);

    wait_for("all is reconciled", || {
        let statuses = ["db", "failing", "flapping", "gone"]
            .map(|id| status(&b, "a", &format!("service:{id}")));
        json!(statuses) == json!(["passing", "critical", "passing", null])
            && status(&b, "c", "service:late") == "passing"
    });
    assert_eq!((unchanged(), holder(&b, "leader")), (before.clone(), json!(session)));

    // A restarted etcd extends them.
    let joins = a.metric("rollcall_cluster_joins_total");
    cluster.etcd.kill(0);
    wait_for("it notices", || a.metric("rollcall_cluster_joined") == Some(0.0));
    cluster.etcd.restart(0);
    wait_for("it is back", || a.metric("rollcall_cluster_joined") == Some(1.0));
    assert_eq!(a.metric("rollcall_cluster_joins_total"), joins);
    wait_for("writes work", || b.send("PUT", "/v1/kv/k", "v").status == 200);
    assert_eq!((unchanged(), holder(&b, "leader")), (before, json!(session)));
}

#[test]
fn the_data_of_a_single_daemon_joins_without_loss() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let cluster = Cluster::new();
    let single = cluster.alone("a", "a").ready();
    register(&single, "web-1");
    for (node, id) in [("db-host", "db-1"), ("a", "db-2")] {
        let service = json!({ "Service": "db", "ID": id, "Port": 5432, "Tags": ["t"] });
        let check = json!({ "CheckID": id, "Name": "c", "ServiceID": id, "Status": "warning" });
        let body =
            json!({ "Node": node, "Address": "10.0.0.9", "Service": service, "Check": check });
        put(&single, "/v1/catalog/register", &body.to_string());
    }
    for n in 0..70 {
        // Together more than fits into one request to etcd.
        put(&single, &format!("/v1/kv/many/{n}?flags={n}"), &"x".repeat(30_000));
    }
    put(&single, "/v1/kv/both", "local");
    lock(&single, "leader");
    let contents = |daemon: &Daemon| {
        let paths = ["kv/?recurse", "session/list", "health/service/db", "health/service/web"];
        let all = json!(paths.map(|path| daemon.json(&format!("/v1/{path}")))).to_string();
        let indexes = regex::Regex::new(r#""(Create|Modify)Index":\d+"#).unwrap();
        indexes.replace_all(&all, "").replace("eHh4", "")
    };
    let before = contents(&single);
    let (_, in_use) = cluster.command("a", &["cluster", "join"]);
    assert!(in_use.contains("in use"), "{in_use}");
    single.stop();

    let (started, refusal) = cluster.command("a", &["run"]);
    assert!(!started && refusal.contains("`rollcall cluster join`"), "{refusal}");
    let b = cluster.start("b");
    put(&b, "/v1/kv/both", "cluster");
    let (joined, refusal) = cluster.command("a", &["cluster", "join"]);
    assert!(!joined && refusal.contains(r#"other contents for the key "both""#), "{refusal}");
    assert_eq!(b.json("/v1/kv/?keys"), json!(["both"]));

    let (joined, report) = cluster.command("a", &["cluster", "join", "--keep", "local"]);
    assert!(
        joined && report.contains("1 node, 2 instances, 2 checks, 72 keys, 1 session"),
        "{report}"
    );
    let snapshot = report.lines().find_map(|line| line.strip_prefix("the former data is in "));
    let inspected = program().args(["snapshot", "inspect", snapshot.unwrap()]).output().unwrap();
    assert!(said(&inspected).1.contains("72 keys"), "{inspected:?}");
    assert!(cluster.command("a", &["cluster", "join"]).1.starts_with("nothing to move"));
    let a = cluster.start("a");
    assert_eq!(contents(&b), before);
    assert_eq!(contents(&a), before);
}
