//! Maintenance that ends by itself, and windows, with a daemon and its commands.

use std::fs;

use rollcall::model::clock;

use crate::support::{
    daemon::{Daemon, program, temporary_folder, unused_address},
    wait::wait_for,
};

/// Runs a command line, whose words have no spaces, against a daemon. Returns all that it prints.
#[track_caller]
fn run(daemon: &Daemon, line: &str, succeeds: bool) -> String {
    let address = daemon.http.to_string();
    let output = program().args(line.split(' ')).args(["--http-addr", &address]).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.success(), succeeds, "{line}: {text}");
    text
}

/// The statuses of the instances of `db`.
fn statuses(daemon: &Daemon) -> Vec<String> {
    let services = daemon.json("/v1/rollcall/services?service=db");
    let instances = services[0]["instances"].as_array().unwrap().iter();
    instances.map(|one| one["checks"][0]["status"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn an_outage_shows_again_after_a_duration_and_a_kill_and_after_a_window() {
    let (folder, dead) = (temporary_folder().unwrap(), unused_address().unwrap());
    let file = folder.path().join("rollcall.yml");
    let services = format!(
        "services:
  - name: db
    instances: [{{ id: db-1, address: 127.0.0.1 }}, {{ id: db-2, address: 127.0.0.1 }}]
    checks: [{{ tcp: '{dead}', interval: 1s }}]
"
    );
    fs::write(&file, &services).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&file));
    assert!(run(&daemon, "maint on dv --for 1h", false).contains("no instance or service \"dv\""));
    let said = run(&daemon, "maint on db --for 1h --reason upgrade", true);
    let until = said.lines().next().unwrap().strip_prefix("db-1 is in maintenance until ").unwrap();
    for command in ["ls", "explain db", "maint ls"] {
        assert_eq!(run(&daemon, command, true).matches(until).count().min(2), 2, "{command}");
    }
    run(&daemon, "maint on db-1 --for 3s", true);
    drop(daemon);
    let daemon = Daemon::start(folder.path(), Some(&file));
    wait_for("one has ended", || statuses(&daemon) == ["critical", "maintenance"]);

    let start = &clock::now().to_string()[11..16];
    let window = format!(
        "{services}maintenance_windows:
  - name: backup
    days: [mon, tue, wed, thu, fri, sat, sun]
    start: {start}
    duration: 2h
    time_zone: UTC
    services: [d*]
"
    );
    fs::write(&file, window.replace("UTC", "Europe/Berln")).unwrap();
    assert!(run(&daemon, "reload", false).contains("did you mean `Europe/Berlin`?"));
    fs::write(&file, window.replace("2h", "24h")).unwrap();
    assert!(run(&daemon, "reload", false).contains("it would never end"));
    fs::write(&file, window).unwrap();
    run(&daemon, "reload", true);
    wait_for("the window is open", || statuses(&daemon) == ["maintenance", "maintenance"]);
    assert!(run(&daemon, "explain db-1", true).contains("a window put the instance into"));
    assert!(run(&daemon, "explain db-1", true).contains("critical during the maintenance, then"));
    wait_for("failures show", || run(&daemon, "ls", true).contains("probes: connection_refused; "));
    assert!(run(&daemon, "maint ls", true).contains("window backup is open since"));
    assert!(run(&daemon, "maint ls", true).contains(":00+00:00 (UTC)"));
    fs::write(&file, services).unwrap();
    run(&daemon, "reload", true);
    wait_for("the operator's is left", || statuses(&daemon) == ["critical", "maintenance"]);
    assert_eq!(run(&daemon, "maint off db", true), "db-1 is in service\ndb-2 is in service\n");
    wait_for("both are down", || statuses(&daemon) == ["critical", "critical"]);
}
