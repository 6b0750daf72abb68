//! What the daemon has acknowledged is there after a restart, or it says that it is not.

use std::{
    fs::{self, File},
    io::Write as _,
    net::TcpListener,
    path::Path,
    process::Command,
};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{
    daemon::{Daemon, Exit, Launcher, Log, program},
    wait::wait_for,
};

const FREE_PORTS: [&str; 6] = ["--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--dns", "off"];

fn stop(daemon: Daemon) {
    daemon.process.signal(Signal::TERM);
    let Exit { status, log } = daemon.ended();
    assert_eq!(status.code(), Some(0), "{log}");
}

/// What a daemon logs that must fail to start.
fn failure(folder: &Path, args: &[&str]) -> String {
    let output = program().current_dir(folder).arg("run").args(args).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    said
}

#[test]
fn the_deepest_json_that_is_accepted_is_there_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let register = |config: Value| {
        let service = json!({ "Name": "deep", "Port": 1, "Proxy": { "Config": config } });
        daemon.send("PUT", "/v1/agent/service/register", &service.to_string())
    };
    let nested = |depth| json!({ "a": (0..depth).fold(json!(1), |inner, _| json!([inner])) });
    assert_eq!((register(nested(124)).status, register(nested(125)).status), (200, 400));
    let key = "$serde_json::private::RawValue";
    let response = register(json!({ "a": { key: json!({ key: 5 }).to_string() } }));
    let (status, said) = (response.status, response.text());
    assert!(status == 400 && said.contains("is reserved"), "{status} {said}");
    let before = daemon.get("/v1/catalog/service/deep");
    assert!(before.text().contains(&"[".repeat(124)), "{before:?}");
    stop(daemon);
    let after = Daemon::start(folder.path(), None).get("/v1/catalog/service/deep");
    assert_eq!((after.status, after.body), (before.status, before.body));
}

#[test]
fn what_is_lost_after_a_graceful_shutdown_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    assert_eq!(daemon.send("PUT", "/v1/kv/key", "value").status, 200);
    assert!(
        !daemon.process.log().contains("registry is empty, although"),
        "{}",
        daemon.process.log()
    );
    stop(daemon);
    let registry = folder.path().join("rollcall-data/registry");
    let segment = registry.join("segment-00000000000000000001");
    File::options().write(true).open(segment).unwrap().set_len(100).unwrap();
    let said = failure(folder.path(), &FREE_PORTS);
    assert!(said.contains("has lost changes") && said.contains("from a backup"), "{said}");

    fs::remove_dir_all(registry).unwrap();
    let daemon = Daemon::start(folder.path(), None);
    wait_for("it warns", || daemon.process.log().contains("registry is empty, although"));
}

#[test]
fn a_data_directory_that_vanishes_is_reported_without_a_write() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let (data, away) = (folder.path().join("rollcall-data"), folder.path().join("away"));
    fs::rename(&data, &away).unwrap();
    wait_for("it says so", || daemon.process.log().contains("The registry's files are gone"));
    assert!(daemon.metric("rollcall_registry_commit_failures_total") > Some(0.0));
    let response = daemon.send("PUT", "/v1/kv/key", "value");
    let (status, said) = (response.status, response.text());
    assert!(status == 500 && said.contains("move it back"), "{status} {said}");
    fs::rename(&away, &data).unwrap();
    assert_eq!(daemon.send("PUT", "/v1/kv/key", "value").status, 200);
    stop(daemon);
    assert_eq!(Daemon::start(folder.path(), None).get("/v1/kv/key?raw").text(), "value");
}

#[test]
fn a_sighup_while_the_configuration_is_read_reloads_after_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let [config, next, log] =
        ["rollcall.yml", "next.yml", "log"].map(|name| folder.path().join(name));
    assert!(Command::new("mkfifo").arg(&config).status().unwrap().success());
    let launcher = Launcher::new().current_dir(folder.path()).config(Path::new("rollcall.yml"));
    let mut daemon = launcher.args(FREE_PORTS).log(Log::File(log)).spawn().unwrap();
    // This returns once the daemon has opened the file.
    let mut pipe = File::options().write(true).open(&config).unwrap();
    fs::write(&next, "services: [{ name: web, instances: [{ address: 127.0.0.1, port: 1 }] }]")
        .unwrap();
    fs::rename(&next, &config).unwrap();
    daemon.signal(Signal::HUP);
    pipe.write_all(b"services: []").unwrap();
    drop(pipe);
    wait_for("the new file is applied", || {
        daemon.check_running().unwrap();
        daemon.log().contains(r#""Configuration reloaded","registered":1"#)
    });
}

#[test]
fn no_log_filter_hides_why_the_daemon_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    for filter in
        ["info", "off", "rollcall=off", "rollcall::cli::run=off,info", "verbose", "warning"]
    {
        let said = failure(folder.path(), &["--http", &address, "--log-filter", filter]);
        assert_eq!(said.matches("cannot listen on").count(), 1, "{filter}: {said}");
    }
}
