//! The registry of a whole daemon: on a disk that does not take everything, and beside instances that
//! die.

use std::{
    fs,
    io::{Read, Write},
    net::{TcpListener, UdpSocket},
    process::{Command, Output, Stdio},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::time::Instant;

use crate::support::{
    daemon::{Daemon, Launcher, program},
    wait::wait_for,
};

const FAILURES: &str = "rollcall_registry_commit_failures_total";

fn kv(daemon: &Daemon, args: &[&str]) -> Output {
    let address = daemon.http.to_string();
    program().arg("kv").args(args).args(["--http-addr", &address]).output().unwrap()
}

#[test]
fn what_cannot_be_written_is_refused_with_its_cause_and_counted_and_the_rest_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let large = folder.path().join("large");
    fs::write(&large, vec![b'a'; 200_000]).unwrap();
    let large = format!("@{}", large.display());
    // No file of the daemon's may have more than 64 blocks of 512 or 1024 bytes; without the trap
    // it would be killed for trying.
    let mut limited = Command::new("sh");
    limited.args(["-c", r#"trap "" XFSZ; ulimit -f 64; exec "$0" "$@""#]);
    let daemon = Daemon::start_by(Launcher::through(limited), folder.path(), None);
    assert!(kv(&daemon, &["put", "before", "1"]).status.success());
    assert_eq!(daemon.metric(FAILURES), Some(0.0));

    let refused = kv(&daemon, &["put", "large", &large]);
    let said = String::from_utf8(refused.stderr).unwrap();
    assert!(!refused.status.success(), "{said}");
    assert!(said.contains("File too large"), "{said}");
    assert_eq!(daemon.metric(FAILURES), Some(1.0));
    // The log arrives through a pipe of its own.
    wait_for("the cause is logged", || daemon.process.log().contains("File too large"));
    assert_eq!(daemon.get("/v1/kv/large").status, 404);

    assert!(kv(&daemon, &["put", "after", "2"]).status.success());
    daemon.process.signal(Signal::KILL);
    daemon.ended();
    let daemon = Daemon::start(folder.path(), None);
    let kept: Vec<_> = ["before", "after", "large"]
        .iter()
        .map(|key| daemon.get(&format!("/v1/kv/{key}?raw")))
        .map(|response| (response.status, response.text()))
        .collect();
    assert_eq!(kept, [(200, "1".into()), (200, "2".into()), (404, String::new())]);
}

#[test]
fn a_hundred_clients_that_register_one_id_leave_one_instance_of_one_of_them() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    thread::scope(|scope| {
        for n in 1..=100 {
            let daemon = &daemon;
            let service = json!({
                "ID": "one", "Name": format!("svc-{}", n % 7), "Port": n, "Tags": [format!("{n}")],
                "Meta": {"n": format!("{n}")}, "Check": {"TTL": "1h", "Notes": format!("{n}")},
            });
            scope.spawn(move || daemon.register(&service));
        }
    });
    let all = daemon.json("/v1/agent/services");
    let (one, checks) = (&all["one"], daemon.json("/v1/agent/checks"));
    let n = one["Port"].as_u64().unwrap();
    assert_eq!(all.as_object().unwrap().len(), 1, "{all}");
    assert_eq!(checks.as_object().unwrap().len(), 1, "{checks}");
    assert_eq!(one["Service"], format!("svc-{}", n % 7));
    assert_eq!(
        (&one["Tags"][0], &one["Meta"]["n"]),
        (&json!(n.to_string()), &json!(n.to_string()))
    );
    assert_eq!(checks["service:one"]["Notes"], n.to_string());
    let listed = daemon.json("/v1/catalog/services");
    assert_eq!(listed.as_object().unwrap().len(), 2, "it and Consul itself: {listed}");
}

#[test]
fn no_index_moves_because_the_daemon_was_killed() {
    const PATHS: [&str; 12] = [
        "/v1/catalog/services",
        "/v1/catalog/nodes",
        "/v1/catalog/service/web",
        "/v1/catalog/service/gone",
        "/v1/health/service/web",
        "/v1/health/checks/web",
        "/v1/health/state/any",
        "/v1/kv/a",
        "/v1/kv/gone",
        "/v1/kv/never",
        "/v1/kv/?recurse",
        "/v1/session/list",
    ];
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    for key in ["a", "gone", "b"] {
        assert!(kv(&daemon, &["put", key, "1"]).status.success());
    }
    for name in ["gone", "web"] {
        let check = json!({"TTL": "1h", "Status": "passing"});
        daemon.register(&json!({"ID": name, "Name": name, "Tags": ["a"], "Check": check}));
    }
    assert!(kv(&daemon, &["rm", "gone"]).status.success());
    assert_eq!(daemon.request("PUT", "/v1/agent/service/deregister/gone").status, 200);
    assert_eq!(daemon.request("PUT", "/v1/session/create").status, 200);
    assert!(kv(&daemon, &["put", "b", "2"]).status.success());
    let indexes = |daemon: &Daemon| PATHS.map(|path| (path, daemon.index(path)));
    let before = indexes(&daemon);
    daemon.process.signal(Signal::KILL);
    daemon.ended();
    let daemon = Daemon::start(folder.path(), None);
    assert_eq!(indexes(&daemon), before);
}

#[test]
fn checks_of_every_network_kind_run_as_soon_as_they_are_registered() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let (http, grpc, udp) = (daemon.http, daemon.grpc, silent.local_addr().unwrap());
    let checks = [
        json!({"HTTP": format!("http://{http}/-/healthy")}),
        json!({"TCP": http.to_string()}),
        json!({"UDP": udp.to_string(), "Timeout": "200ms"}),
        json!({"GRPC": grpc.to_string()}),
        json!({"H2PING": grpc.to_string(), "H2PingUseTLS": false}),
    ];
    for (n, mut check) in checks.into_iter().enumerate() {
        check["Interval"] = json!("1s");
        daemon.register(&json!({"ID": format!("s-{n}"), "Name": "s", "Check": check}));
    }
    wait_for("all are passing", || {
        let found = daemon.json("/v1/health/service/s?passing");
        found.as_array().unwrap().len() == 5
    });
}

/// As Consul schedules them. The fixed times of other checks would be less than 800 ms after an end.
#[test]
fn a_check_in_consuls_form_runs_an_interval_after_the_end_of_its_last_run() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let check = json!({
        "HTTP": format!("http://{}/", listener.local_addr().unwrap()), "Interval": "1s",
        "Jitter": "0%" });
    daemon.register(&json!({"ID": "slow", "Name": "slow", "Check": check}));
    let mut ended: Option<Instant> = None;
    for _ in 0..4 {
        let (mut probe, _) = listener.accept().unwrap();
        if let Some(ended) = ended {
            assert!(ended.elapsed() >= Duration::from_millis(980), "{:?}", ended.elapsed());
        }
        assert!(probe.read(&mut [0; 1024]).unwrap() > 0);
        thread::sleep(Duration::from_millis(250));
        ended = Some(Instant::now());
        probe.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").unwrap();
    }
}

#[test]
fn who_drains_and_is_told_to_end_deregisters_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let address = daemon.http.to_string();
    let run = |args: &[&str]| {
        program().args(args).args(["--http-addr", &address]).stdout(Stdio::null()).spawn().unwrap()
    };
    assert!(run(&["register", "--name", "web", "--port", "80"]).wait().unwrap().success());
    let mut draining = run(&["deregister", "web", "--drain", "1h"]);
    let there = || daemon.get("/v1/agent/checks").text().contains("_service_maintenance:web");
    wait_for("it is in maintenance", there);
    kill_process(Pid::from_child(&draining), Signal::TERM).unwrap();
    assert!(draining.wait().unwrap().success());
    assert_eq!(daemon.get("/v1/agent/service/web").status, 404);
}

#[test]
fn a_crash_behind_a_check_in_consuls_form_is_told_at_once_if_that_asks_for_it() {
    let folder = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    // Ended by one connection more than those it holds, as a process that dies ends them all.
    let (die, dies) = std::sync::mpsc::channel::<()>();
    let process = thread::spawn(move || {
        let mut held = Vec::new();
        while dies.try_recv().is_err() {
            held.push(listener.accept().unwrap());
        }
    });
    let definition = folder.path().join("web.json");
    // Three runs in a row would take ten seconds and more.
    let service = json!({ "Name": "web", "Port": port, "Check": {
        "TCP": format!("127.0.0.1:{port}"), "Interval": "5s", "Timeout": "1s",
        "FailuresBeforeCritical": 3, "ConfirmProbes": 3, "Tripwire": true } });
    fs::write(&definition, service.to_string()).unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let address = daemon.http.to_string();
    let mut register = program();
    register.arg("register").arg(&definition).args(["--http-addr", &address]);
    assert!(register.output().unwrap().status.success());
    wait_for("a connection is held", || daemon.metric("rollcall_tripwires") == Some(1.0));

    die.send(()).unwrap();
    drop(std::net::TcpStream::connect(("127.0.0.1", port)).unwrap());
    process.join().unwrap();
    wait_for("it is critical", || {
        daemon.json("/v1/health/service/web")[0]["Checks"][1]["Status"] == "critical"
    });
    let extra = |reason: &str| {
        let series = format!("rollcall_scheduler_extra_probes_total{{reason=\"{reason}\"}}");
        daemon.metric(&series).unwrap()
    };
    assert!(extra("tripwire") >= 1.0, "the end of the connection was heard");
    assert!(extra("confirm") >= 1.0, "and what it told confirmed");
}

#[test]
fn an_unknown_key_in_a_registration_is_accepted_and_logged_once_with_the_likely_one() {
    let daemon = Daemon::temporary("").unwrap();
    for id in ["web-1", "web-2"] {
        daemon.register(&json!({"ID": id, "Name": "web", "Adress": "a", "Namespace": "default"}));
    }
    for (path, body) in [
        ("/v1/agent/check/register", json!({"Name": "beat", "TTL": "1h", "Nots": "n"})),
        ("/v1/catalog/register", json!({"Node": "db", "Address": "10.0.0.1", "NodeMetta": {}})),
    ] {
        assert_eq!(daemon.send("PUT", path, &body.to_string()).status, 200);
    }
    wait_for("the last one is logged", || daemon.process.log().contains("NodeMetta"));
    let log = daemon.process.log();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("unknown key")).collect();
    let expected = [["Adress", "address"], ["Nots", "notes"], ["NodeMetta", "NodeMeta\""]];
    assert_eq!(warnings.len(), expected.len(), "{log}");
    for (warning, words) in warnings.iter().zip(expected) {
        assert!(words.iter().all(|word| warning.contains(word)), "{warning}");
    }
}
