//! Daemons whose etcd is away at their start, restored, full or behind its proxy, and a wrong clock.

use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::{http, rig::free_ports, support::process::Process};

impl Cluster {
    fn configure(&self, cluster: &Value) {
        fs::write(self.config(), json!({ "cluster": cluster }).to_string()).unwrap();
    }
}

/// Waits until a daemon says that it is not ready for this reason.
#[track_caller]
pub(super) fn is_not_ready(daemon: &Daemon, reason: &str) {
    wait_for(reason, || {
        let answer = daemon.get("/-/ready");
        answer.status == 503 && answer.text().contains(reason)
    });
    assert_eq!(daemon.json("/v1/status/leader"), "");
    let url = format!("grpc://{}", daemon.grpc);
    let (is_serving, output) = said(&program().args(["probe", &url]).output().unwrap());
    assert!(!is_serving && output.contains("NOT_SERVING"), "{output}");
}

#[test]
fn a_daemon_that_starts_without_etcd_serves_its_last_catalog_or_is_not_ready() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut cluster = Cluster::new();
    let (a, b) = (cluster.start("a"), cluster.start("b"));
    register(&b, "web-1");
    put(&b, "/v1/kv/k", "kept");
    let pair = a.json("/v1/kv/k");
    cluster.etcd.kill(0);
    a.stop();
    b.stop();
    let copy = |name: &str| cluster.folder.path().join(name).join("catalog.copy");
    assert_eq!(fs::metadata(copy("a")).unwrap().permissions().mode() & 0o777, 0o600);
    let whole = fs::read(copy("b")).unwrap();
    fs::write(copy("b"), &whole[..whole.len() - 1]).unwrap();

    let a = cluster.launcher("a", "a").ready();
    assert_eq!((a.json("/v1/kv/k"), dig(&a).as_str()), (pair, "10.1.2.3"));
    let read = a.send("PUT", "/v1/txn", r#"[{"KV":{"Verb":"get","Key":"k"}}]"#);
    assert!(read.text().contains(r#""KnownLeader":false"#), "{}", read.text());
    assert_eq!(a.json("/v1/status/leader"), "");
    for path in ["/v1/kv/k?consistent", "/v1/kv/k?max_stale=1ms"] {
        let answer = a.get(path);
        assert!(answer.status == 500 && answer.text().starts_with("No cluster leader"), "{path}");
    }
    let b = cluster.launcher("b", "b").listening().unwrap();
    is_not_ready(&b, "no catalog yet");
    wait_for("it tells why", || b.process.log().contains("Cannot use the saved catalog"));

    cluster.etcd.restart(0);
    wait_for("it is ready", || b.get("/-/ready").status == 200);
    wait_for("writes work", || b.send("DELETE", "/v1/kv/k", "").status == 200);
    wait_for("the copy is replaced", || a.get("/v1/kv/k").status == 404);
    wait_for("it names a leader", || a.json("/v1/status/leader") != "");
}

#[test]
fn after_a_restore_a_daemon_knows_the_key_of_its_earlier_run() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut cluster = Cluster::new();
    let a = cluster.start("a");
    let session = lock(&a, "leader");
    let [backup, restored, data] =
        ["backup", "restored", "etcd-0"].map(|name| cluster.etcd.folder().join(name));
    let (file, folder) = (backup.to_str().unwrap(), restored.to_str().unwrap());
    cluster.etcd.ctl(&["snapshot", "save", file]);
    let token = "--initial-cluster-token=new";
    cluster.etcd.ctl(&["snapshot", "restore", file, "--data-dir", folder, token]);
    a.stop();
    let a = cluster.start("a");
    let joins = a.metric("rollcall_cluster_joins_total");

    cluster.etcd.kill(0);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&restored, &data).unwrap();
    cluster.etcd.restart(0);
    wait_for("it has joined again", || a.metric("rollcall_cluster_joins_total") > joins);
    wait_for("writes work", || a.send("PUT", "/v1/kv/k", "v").status == 200);
    assert!(!a.process.log().contains("has this node's name"), "{}", a.process.log());
    assert_eq!(holder(&a, "leader"), session);
}

#[test]
fn a_node_that_was_marked_as_failed_by_a_wrong_clock_is_not_forgotten() {
    const KEY: &str = "/rollcall/v1/catalog/nodes/b/check/serfHealth";
    if !rollcall_testing::in_own_network() {
        return;
    }
    let cluster = Cluster::new();
    let a = cluster.start("a");
    drop(cluster.start("b"));
    wait_for("its node is critical", || status(&a, "b", "serfHealth") == "critical");
    let before = check(&a, "b", "serfHealth");
    let stored = cluster.etcd.ctl(&["get", KEY, "--print-value-only"]);
    let mut value: Value = serde_json::from_str(&stored).unwrap();
    let since = &mut value["row"]["check"]["since"];
    *since = (since.as_i64().unwrap() - 365 * 86_400_000).into();
    cluster.etcd.ctl(&["put", KEY, &value.to_string()]);
    wait_for("the row has arrived", || check(&a, "b", "serfHealth") != before);
    // Failed daemons are looked at twice a second.
    thread::sleep(Duration::from_secs(2));
    assert_eq!(members(&a), ["a alive", "b failed"]);
    assert_eq!(status(&a, "b", "serfHealth"), "critical");
}

#[test]
fn watches_and_leases_work_through_the_grpc_proxy() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let (cluster, [port]) = (Cluster::new(), free_ports());
    let member = cluster.etcd.endpoints().remove(0).replace("http://", "");
    let address = format!("127.0.0.1:{port}");
    let mut command = Command::new("etcd");
    command.args(["grpc-proxy", "start", "--endpoints", &member, "--listen-addr", &address]);
    let mut proxy = Process::start(cluster.folder.path(), "proxy", &command);
    proxy.wait_ready(|| http::accepts(port));
    let direct = cluster.start("direct");
    cluster.configure(&json!({ "etcd": { "endpoints": [address] } }));
    let proxied = cluster.start("proxied");

    put(&direct, "/v1/kv/k", "v");
    wait_for("the watch delivers", || proxied.get("/v1/kv/k?stale").status == 200);
    let created = put(&proxied, "/v1/session/create", r#"{"TTL":"5m"}"#);
    let session: Value = serde_json::from_str(&created).unwrap();
    for _ in 0..2 {
        put(&proxied, &format!("/v1/session/renew/{}", session["ID"].as_str().unwrap()), "");
    }
}

#[test]
fn refusals_of_etcd_are_told_and_one_for_lack_of_space_costs_no_login() {
    const REFUSALS: u64 = 30;
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut etcd = Etcd::start_with(1, &["--quota-backend-bytes=3000000"]);
    etcd.require_login("rollcall", "right", "/rollcall/v1/");
    let cluster = Cluster { etcd, folder: temporary_folder().unwrap() };
    let (endpoints, file) = (cluster.etcd.endpoints(), cluster.folder.path().join("password"));
    let login = json!({ "endpoints": endpoints, "username": "rollcall", "password_file": file });
    cluster.configure(&json!({ "etcd": login }));
    let doctor_says = |is_well: bool, text: &str| {
        wait_for(text, || {
            let (succeeds, output) = cluster.command("other", &["doctor"]);
            succeeds == is_well && output.contains(text)
        });
    };

    fs::write(&file, "wrong").unwrap();
    let a = cluster.launcher("a", "a").listening().unwrap();
    is_not_ready(&a, "not in the cluster: etcd refuses");
    doctor_says(false, "authentication failed");
    fs::write(&file, "right").unwrap();
    wait_for("it is ready", || a.get("/-/ready").status == 200);
    doctor_says(true, "1 of 1 endpoints take reads and writes");
    cluster.etcd.ctl(&["user", "revoke-role", "rollcall", "rollcall"]);
    is_not_ready(&a, "permission denied");
    cluster.etcd.ctl(&["user", "grant-role", "rollcall", "rollcall"]);

    let mut number = 0;
    let mut is_refused = |bytes: usize| {
        number += 1;
        let answer = a.send("PUT", &format!("/v1/kv/{number}"), &"x".repeat(bytes));
        answer.status == 500 && answer.text().contains("space exceeded")
    };
    wait_for("etcd is full", || is_refused(300_000));
    let port = endpoints[0].rsplit(':').next().unwrap().parse().unwrap();
    let logins = || -> u64 {
        let text = http::get(port, "/metrics").text();
        let series = r#"grpc_server_started_total{grpc_method="Authenticate""#;
        let line = text.lines().find(|line| line.starts_with(series)).unwrap();
        line.rsplit(' ').next().unwrap().parse().unwrap()
    };
    let before = logins();
    for _ in 0..REFUSALS {
        wait_for("a write is refused", || is_refused(1));
    }
    // A call that times out on a busy machine does cost one.
    assert!(logins() - before < REFUSALS / 2, "{before} logins have become {}", logins());
    assert_eq!(a.get("/-/ready").status, 200);
    doctor_says(false, "is out of space");

    drop(a);
    let a = cluster.launcher("a", "a").listening().unwrap();
    is_not_ready(&a, "space exceeded");
    assert!(a.get("/-/ready").text().contains("not in the cluster"));
}
