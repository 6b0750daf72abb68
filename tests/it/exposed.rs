//! What a daemon needs as a pod: a listener that is safe to expose, and files that change under it.

use std::{fs, net::SocketAddr};

use crate::{
    fixture::write_config,
    support::{
        daemon::{Daemon, program},
        responder::web::Web,
        wait::wait_for,
    },
};

#[test]
fn the_metrics_listener_serves_nothing_else_and_needs_no_insecure() {
    let folder = tempfile::tempdir().unwrap();
    let web = Web::start();
    let config =
        write_config(folder.path(), &[("web-1", web.address)], "listen: { metrics: '[::]:0' }\n");
    let mut daemon = Daemon::start(folder.path(), Some(&config));
    let log = daemon.process.log();
    let listening = log.lines().find(|line| line.contains("Listening")).unwrap();
    let listening: serde_json::Value = serde_json::from_str(listening).unwrap();
    let open: SocketAddr = listening["metrics"].as_str().unwrap().parse().unwrap();
    daemon.http.set_port(open.port());
    assert!(daemon.get("/metrics").text().contains("rollcall_probes_total{"));
    assert_eq!([daemon.get("/-/healthy").status, daemon.get("/-/ready").status], [200, 200]);
    for (method, path) in [
        ("GET", "/"),
        ("GET", "/v1/catalog/services"),
        ("GET", "/metrics/../v1/kv/a"),
        ("PUT", "/v1/agent/leave"),
        ("POST", "/-/reload"),
    ] {
        assert_eq!(daemon.request(method, path).status, 404, "{method} {path}");
    }
}

#[test]
fn a_watched_file_takes_effect_by_itself_also_after_an_invalid_one() {
    let (folder, web) = (tempfile::tempdir().unwrap(), Web::start());
    let write = |id| write_config(folder.path(), &[(id, web.address)], "watch_files: true\n");
    let config = write("web-1");
    let daemon = Daemon::start(folder.path(), Some(&config));
    fs::write(&config, "services: 1").unwrap();
    wait_for("it is refused", || {
        daemon.metric("rollcall_config_last_reload_successful") == Some(0.0)
    });
    write("web-2");
    wait_for("it is reloaded", || daemon.get("/v1/agent/service/web-2").status == 200);
    assert_eq!(daemon.get("/v1/agent/service/web-1").status, 404);
}

#[cfg(feature = "kubernetes")]
#[test]
fn an_agent_without_a_cluster_says_so_and_fails() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("rollcall.yml"), "kubernetes: { enabled: true }").unwrap();
    let mut command = program();
    command
        .current_dir(folder.path())
        .env("KUBECONFIG", "absent")
        .env_remove("KUBERNETES_SERVICE_HOST");
    command.args(["run", "--config", "rollcall.yml", "--dns", "off"]);
    let output = command.args(["--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0"]).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("`kubernetes.enabled` is set, but no cluster was found"), "{said}");
}
