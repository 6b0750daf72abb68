//! A daemon probes the targets of a file, and of another daemon's `http_sd`.

use std::{fs, net::TcpListener};

use serde_json::json;

use crate::support::{
    daemon::{Daemon, Launcher, QUIET, temporary_folder},
    wait::wait_for,
};

/// The instances of a service that pass.
fn passing(daemon: &Daemon, service: &str) -> Vec<String> {
    let all = daemon.json(&format!("/v1/health/service/{service}?passing"));
    all.as_array().unwrap().iter().map(|it| it["Service"]["ID"].as_str().unwrap().into()).collect()
}

const CHECKS: &str = "refresh: 1s, checks: [{ tcp: {}, interval: 1s, timeout: 1m }]";

#[test]
fn a_list_at_a_url_outlasts_its_server_and_a_restart() {
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = target.local_addr().unwrap().port();
    let registry = Daemon::temporary("").unwrap();
    for (name, tag) in [("web", "public"), ("db", "private")] {
        registry.register(
            &json!({ "Name": name, "Tags": [tag], "Address": "127.0.0.1", "Port": port }),
        );
    }
    assert_eq!(registry.get("/v1/rollcall/sd?health=fine").status, 400);
    assert_eq!(registry.json("/v1/rollcall/sd?service=web&health=critical"), json!([]));
    let url = format!("http://{}/v1/rollcall/sd?tag=public", registry.http);
    let config = format!(
        "{QUIET}discovery: [{{ name: other, url: '{url}', service_label: __meta_rollcall_service, {CHECKS} }}]"
    );
    let folder = temporary_folder().unwrap();
    let start = || Launcher::new().files_in(folder.path(), &config).unwrap().ready();
    let (daemon, id) = (start(), format!("web-127.0.0.1-{port}.other"));
    wait_for("the target passes", || passing(&daemon, "web") == [id.clone()]);
    assert_eq!(daemon.json("/v1/health/service/db"), json!([]));

    drop(registry);
    daemon.stop();
    let daemon = start();
    let failures = "rollcall_discovery_refreshes_total{result=\"failure\",source=\"sd-other\"}";
    wait_for("a refresh fails", || daemon.metric(failures).is_some());
    assert_eq!(passing(&daemon, "web"), std::slice::from_ref(&id));

    daemon.stop();
    fs::write(folder.path().join("data/sd-other.json"), "{\"").unwrap();
    let daemon = start();
    wait_for("a refresh fails without a copy", || daemon.metric(failures).is_some());
    assert_eq!(passing(&daemon, "web"), [id]);
    drop(target);
    wait_for("it is still probed", || passing(&daemon, "web").is_empty());
}

#[test]
fn a_file_is_followed_and_a_reload_leaves_its_targets_alone() {
    let targets = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let ports = targets.each_ref().map(|target| target.local_addr().unwrap().port());
    let folder = temporary_folder().unwrap();
    let list = |port: u16| {
        fs::write(folder.path().join("a.yml"), format!("- targets: ['127.0.0.1:{port}']")).unwrap();
        [format!("nodes-127.0.0.1-{port}.nodes")]
    };
    let first = list(ports[0]);
    let config = format!("{QUIET}discovery: [{{ name: nodes, files: [a.yml], {CHECKS} }}]");
    let daemon = Launcher::new().files_in(folder.path(), &config).unwrap().ready();
    wait_for("the target passes", || passing(&daemon, "nodes") == first);
    assert_eq!(daemon.request("PUT", "/-/reload").status, 200);
    assert_eq!(passing(&daemon, "nodes"), first);
    let second = list(ports[1]);
    wait_for("the other target replaces it", || passing(&daemon, "nodes") == second);
}
