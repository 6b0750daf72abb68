//! A daemon takes instances, and its configuration, from a real etcd.

use std::{fs, net::TcpListener};

use rustix::process::Signal;
use serde_json::json;

use crate::support::{
    daemon::{Daemon, Launcher, QUIET, temporary_folder},
    etcd::Etcd,
    pki::Authority,
    wait::wait_for,
};

const FAILURES: &str = r#"rollcall_discovery_refreshes_total{result="failure",source="sd-apps"}"#;

/// The ports of the instances that a query of health finds.
fn ports(daemon: &Daemon, query: &str) -> Vec<u16> {
    let all = daemon.json(&format!("/v1/health/service/{query}"));
    let port = |one: &serde_json::Value| one["Service"]["Port"].as_u64().unwrap().try_into();
    let mut ports: Vec<u16> =
        all.as_array().unwrap().iter().map(|one| port(one).unwrap()).collect();
    ports.sort_unstable();
    ports
}

#[test]
fn registrations_are_followed_through_a_disconnect_a_compaction_and_a_restart() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut targets = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    targets.sort_by_key(|target| target.local_addr().unwrap());
    let addresses = targets.each_ref().map(|target| target.local_addr().unwrap());
    let [a, b, c] = addresses.map(|address| address.port());
    let (folder, mut etcd) = (temporary_folder().unwrap(), Etcd::start(1));
    let granted = etcd.ctl(&["lease", "grant", "600"]);
    let lease = granted.split(' ').nth(1).unwrap();
    let named = json!({ "Op": 0, "Addr": addresses[0], "Metadata": { "zone": "a" } }).to_string();
    etcd.ctl(&["put", "/services/web/a", &named, "--lease", lease]);
    etcd.ctl(&["put", "/services/web/password", "not to be logged"]);
    etcd.ctl(&["put", "/services2/web/c", &addresses[2].to_string()]);
    let config = format!(
        "{QUIET}discovery: [{{ name: apps, etcd: {{ endpoints: {:?} }}, prefix: /services, \
         refresh: 10m, checks: [{{ tcp: {{}}, interval: 1s, timeout: 900ms }}] }}]",
        etcd.endpoints()
    );
    let start = || Launcher::new().files_in(folder.path(), &config).unwrap().ready();
    let daemon = start();
    wait_for("the first passes", || ports(&daemon, "web?passing") == [a]);
    assert_eq!(daemon.json("/v1/health/service/web")[0]["Service"]["Meta"]["zone"], "a");
    wait_for("the key is named", || daemon.process.log().contains("/services/web/password"));
    let log = daemon.process.log();
    assert!(!log.contains("not to be logged"), "{log}");

    etcd.kill(0);
    wait_for("etcd is missed", || daemon.metric(FAILURES).is_some());
    assert_eq!(ports(&daemon, "web?passing"), [a]);
    etcd.restart(0);
    etcd.wait_ready();
    etcd.ctl(&["put", "/services/web/b", &addresses[1].to_string()]);
    wait_for("the watch has resumed", || ports(&daemon, "web?passing") == [a, b]);
    etcd.ctl(&["lease", "revoke", lease]);
    wait_for("the first goes with its lease", || ports(&daemon, "web") == [b]);

    daemon.process.signal(Signal::STOP);
    etcd.restart(0);
    etcd.wait_ready();
    etcd.ctl(&["del", "/services/web/b"]);
    etcd.ctl(&["put", "/services/web/c", &addresses[2].to_string()]);
    etcd.compact();
    daemon.process.signal(Signal::CONT);
    wait_for("it has listed again", || ports(&daemon, "web?passing") == [c]);

    drop(etcd);
    daemon.stop();
    let daemon = start();
    wait_for("etcd is missed", || daemon.metric(FAILURES).is_some());
    assert_eq!(ports(&daemon, "web?passing"), [c]);
    drop(targets);
    wait_for("it is still probed", || ports(&daemon, "web?passing").is_empty());
}

#[test]
fn a_remote_configuration_is_watched_with_tls_and_a_login() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let folder = temporary_folder().unwrap();
    let authority = Authority::new(folder.path(), "ca");
    let mut etcd = Etcd::start_tls(&authority, &["--bcrypt-cost=4"]);
    etcd.require_login("me", "secret", "/config");
    let (pair, password) = (authority.issue("nobody", Authority::UNTIL), folder.path().join("pw"));
    fs::write(&password, "secret").unwrap();
    let tls = json!({ "ca_file": authority.file, "cert_file": pair.cert, "key_file": pair.key });
    let connection = json!({
        "endpoints": etcd.endpoints(), "tls": tls, "username": "me", "password_file": password,
    });
    let publish = |port: u16| {
        let text = format!("services: [{{ name: web, checks: [{{ tcp: '127.0.0.1:{port}' }}] }}]");
        etcd.ctl_with_input(&["put", "/config"], text.as_bytes());
    };
    publish(1);
    let config =
        format!("{QUIET}remote_config: {{ etcd: {connection}, key: /config, refresh: 10m }}");
    let daemon = Launcher::new().files_in(folder.path(), &config).unwrap().ready();
    wait_for("it is applied", || ports(&daemon, "web") == [1]);
    publish(2);
    wait_for("the change is applied", || ports(&daemon, "web") == [2]);
    etcd.ctl(&["del", "/config"]);
    wait_for("the key is missed", || daemon.process.log().contains("the key does not exist"));
    assert_eq!(ports(&daemon, "web"), [2]);
}
