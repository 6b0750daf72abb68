//! Statements on running the daemon: its command line, its gRPC health, reloading and stopping.

use std::{
    io::Write as _,
    net::{TcpListener, TcpStream},
    process::Command,
};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::{
    daemon::{self, Daemon, items, service},
    http::try_get,
    rig::{SOON, run, wait_for, wait_until, words},
    stage::Stage,
    support::{daemon::program, process::Process},
    targets::{ask_health, health_program},
};

const RELOADED: &str = "rollcall_config_last_reload_successful";

pub(crate) fn grpc_tells_the_health_of_services(stage: &mut Stage) {
    let names = ["", "ok", "busy", "fail", "cache", "cache/redis-1", "fail/fail", "nobody"];
    let health = ask_health(&stage.python, stage.daemon.grpc.port(), &names);
    let expected = json!({
        "": "SERVING",
        "ok": "SERVING",
        "busy": "SERVING",
        "fail": "NOT_SERVING",
        "cache": "SERVING",
        "cache/redis-1": "SERVING",
        "fail/fail": "NOT_SERVING",
        "nobody": "NOT_FOUND",
    });
    assert_eq!(health, expected);
}

pub(crate) fn ls_lists_every_service(stage: &mut Stage) {
    let daemon = &stage.daemon;
    let table = daemon.client(&["ls"]);
    assert_eq!(table.status.code(), Some(0), "{}", words(&table));
    let json = daemon.client(&["ls", "--json"]);
    assert_eq!(json.status.code(), Some(0), "{}", words(&json));
    let listed: Value = serde_json::from_slice(&json.stdout).unwrap();
    let names: Vec<&str> = items(&listed).iter().map(|s| s["name"].as_str().unwrap()).collect();
    assert_eq!(names, daemon.services());
    let shown = words(&table);
    for name in names {
        assert!(shown.contains(name), "{name} is not in the table:\n{shown}");
    }
    for word in ["passing", "warning", "critical", "redis-1", "127.0.0.1"] {
        assert!(shown.contains(word), "{word} is not in the table:\n{shown}");
    }
}

pub(crate) fn probe_tells_by_its_exit_code(stage: &mut Stage) {
    let ports = &stage.targets.ports;
    let url = |path: &str| format!("http://127.0.0.1:{}{path}", ports.web);
    let cases = [
        (url("/ok"), 0),
        (url("/busy"), 1),
        (url("/fail"), 2),
        (format!("http://127.0.0.1:{}/", ports.closed), 2),
        (format!("https://127.0.0.1:{}/", ports.tls_good), 2),
        (format!("tcp://127.0.0.1:{}", ports.redis[0]), 0),
        (format!("tcp://127.0.0.1:{}", ports.closed), 2),
        (format!("grpc://127.0.0.1:{}/shop.Cart", ports.grpc), 0),
        (format!("grpc://127.0.0.1:{}/shop.Down", ports.grpc), 2),
        (format!("grpc://127.0.0.1:{}", ports.etcd), 0),
    ];
    for (url, code) in cases {
        let output = run(program().args(["probe", "--timeout=60s", &url]));
        assert_eq!(output.status.code(), Some(code), "{url}: {}", words(&output));
    }
}

pub(crate) fn reload_takes_changes_over(stage: &mut Stage) {
    let daemon = &stage.daemon;
    let watch = watch_health(stage, "added");
    wait_told(&watch, &["SERVICE_UNKNOWN"]);
    let probes_before = probes_of_ok(daemon);

    let added = service("added", &[("added", stage.targets.ports.web)], "{ http: { path: /ok } }");
    let all = daemon::services(&stage.targets);
    let changed: String = without(&all, "closed") + &added;
    daemon::rewrite(&stage.folder, "rollcall", &changed);
    daemon.process.signal(Signal::HUP);
    wait_until("the new service is there and the old one gone", SOON, || {
        let services = daemon.services();
        services.iter().any(|s| s == "added") && !services.iter().any(|s| s == "closed")
    });
    wait_told(&watch, &["SERVICE_UNKNOWN", "SERVING"]);
    let metrics = daemon.metrics();
    assert_eq!(metrics.sum("rollcall_probes_total", &[("target", "closed")]), None);
    assert_eq!(metrics.sum(RELOADED, &[]), Some(1.0));
    assert!(probes_of_ok(daemon) >= probes_before, "an unchanged check counts on");

    daemon::rewrite(&stage.folder, "rollcall", &all);
    daemon.process.signal(Signal::HUP);
    wait_until("all is as before", SOON, || {
        let services = daemon.services();
        !services.iter().any(|s| s == "added") && services.iter().any(|s| s == "closed")
    });
    wait_told(&watch, &["SERVICE_UNKNOWN", "SERVING", "SERVICE_UNKNOWN"]);
}

pub(crate) fn reload_refuses_a_bad_configuration(stage: &mut Stage) {
    let daemon = &stage.daemon;
    let all = daemon::services(&stage.targets);
    let before = daemon.services();
    let when = "rollcall_config_last_reload_success_timestamp_seconds";
    let reloaded_at = daemon.metrics().sum(when, &[]);

    daemon::rewrite(&stage.folder, "rollcall", &all.replace("path: /ok", "pathh: /ok"));
    daemon.process.signal(Signal::HUP);
    wait_until("the gauge is 0", SOON, || daemon.metrics().sum(RELOADED, &[]) == Some(0.0));
    assert_eq!(daemon.services(), before);
    assert_eq!(daemon.metrics().sum(when, &[]), reloaded_at);
    wait_until("the log names the fault", SOON, || daemon.process.log().contains("pathh"));

    daemon::rewrite(&stage.folder, "rollcall", &all);
    daemon.process.signal(Signal::HUP);
    wait_until("the gauge is 1", SOON, || daemon.metrics().sum(RELOADED, &[]) == Some(1.0));
}

pub(crate) fn stop_lets_probes_finish(stage: &mut Stage) {
    let (mut daemon, mut probe) = start_with_a_held_probe(stage, "patient", "grace_period: 1h");
    daemon.process.signal(Signal::TERM);
    wait_for("readiness is refused", SOON, || match try_get(daemon.http.port(), "/-/ready") {
        Ok(answer) if answer.status == 503 => Ok(()),
        Ok(answer) => Err(format!("{answer:?}")),
        // The probe is still under way, so the listener must be there.
        Err(error) => panic!("not seen: {error}"),
    });
    // The daemon ends with the probe, and does not wait out its hour.
    probe.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").unwrap();
    let status = daemon.process.wait_end(SOON);
    assert_eq!(status.code(), Some(0), "{status:?}: {}", daemon.process.log());
}

pub(crate) fn stop_cuts_probes_after_the_grace_period(stage: &mut Stage) {
    let (mut daemon, _probe) = start_with_a_held_probe(stage, "hasty", "grace_period: 5s");
    daemon.process.signal(Signal::TERM);
    let status = daemon.process.wait_end(SOON);
    assert_eq!(status.code(), Some(0), "{status:?}: {}", daemon.process.log());
}

/// A daemon whose only probe waits up to an hour for an answer, and the connection of that probe.
fn start_with_a_held_probe(stage: &Stage, name: &str, settings: &str) -> (Daemon, TcpStream) {
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    target.set_nonblocking(true).unwrap();
    let check = "{ http: { path: / }, interval: 1s, timeout: 1h }";
    let services = service("held", &[("held", target.local_addr().unwrap().port())], check);
    let daemon = Daemon::named(&stage.folder, name, settings, &format!("services:\n{services}"));
    let (probe, _) =
        wait_for("the probe is under way", SOON, || target.accept().map_err(|it| it.to_string()));
    (daemon, probe)
}

/// The configuration without one service.
fn without(services: &str, name: &str) -> String {
    let head = format!("  - name: {name}\n");
    let (before, rest) = services.split_once(&head).unwrap();
    let after = rest.find("  - name: ").map_or("", |next| &rest[next..]);
    format!("{before}{after}")
}

fn probes_of_ok(daemon: &Daemon) -> f64 {
    daemon.metrics().sum("rollcall_probes_total", &[("target", "ok")]).unwrap()
}

/// Watches a service by the reference gRPC client.
fn watch_health(stage: &Stage, service: &str) -> Process {
    let address = format!("127.0.0.1:{}", stage.daemon.grpc.port());
    let mut command = Command::new(&stage.python);
    command.args([health_program(), "watch", &address, service]);
    Process::start(&stage.folder, "grpc-watch", &command)
}

/// Waits until a watch has told these statuses. `UNKNOWN`, which a service is until it has been
/// probed once, may be too short to be told.
fn wait_told(watch: &Process, statuses: &[&str]) {
    wait_for(&format!("the watch has told {statuses:?}"), SOON, || {
        let said = watch.log();
        let told = said.lines().filter(|line| *line != "UNKNOWN");
        if told.eq(statuses.iter().copied()) { Ok(()) } else { Err(said) }
    });
}
