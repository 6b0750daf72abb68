//! Incidents of a running daemon, and `depends_on` in its file.

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::support::{
    daemon::{Daemon, program},
    responder::web::Web,
    wait::wait_for,
};

/// What `rollcall incidents` prints.
fn printed(daemon: &Daemon, arguments: &[&str]) -> String {
    let address = ["--http-addr", &daemon.http.to_string()];
    let output = program().arg("incidents").args(arguments).args(address).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn incidents(daemon: &Daemon) -> Vec<Value> {
    daemon.json("/v1/rollcall/incidents")["incidents"].as_array().unwrap().clone()
}

fn service(name: &str, target: &Web, depends_on: &str) -> String {
    let check = format!("{{ http: 'http://{}/', interval: 500ms, timeout: 1m }}", target.address);
    format!("- {{ name: {name}, depends_on: [{depends_on}], checks: [{check}] }}\n")
}

#[test]
fn an_outage_of_a_dependency_is_one_incident_across_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (redis, web, api) = (Web::start(), Web::start(), Web::start());
    let services = [
        service("redis", &redis, ""),
        service("web", &web, "redis"),
        service("api", &api, "redis, queue"),
    ];
    let config = folder.path().join("rollcall.yml");
    fs::write(&config, format!("services:\n{}", services.concat())).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&config));
    let unknown = "warning: api depends on queue, which is no known service\n";
    wait_for("the name is missed", || printed(&daemon, &[]) == format!("no incidents\n{unknown}"));

    let set = |status| [&redis, &web, &api].map(|target| target.answers(status));
    set(503);
    let cause = "redis went down; api and web depend on it";
    wait_for(
        "it is one incident",
        || matches!(&incidents(&daemon)[..], [only] if only["cause"][0]["text"] == cause),
    );
    let before = incidents(&daemon).remove(0);
    let id = before["id"].as_str().unwrap();
    let row = printed(&daemon, &["--open"]).lines().nth(1).unwrap().to_owned();
    assert!(row.starts_with(id) && row.ends_with(&format!("redis, api, web  {cause}")), "{row}");
    assert_eq!(daemon.metric("rollcall_incidents_open"), Some(1.0));

    daemon.stop();
    let daemon = Daemon::start(folder.path(), Some(&config));
    wait_for("it is open again", || daemon.metric("rollcall_incidents_open") == Some(1.0));
    set(200);
    wait_for("it has ended", || incidents(&daemon)[0]["status"] == "ended");
    let report: Value = serde_json::from_str(&printed(&daemon, &["--json"])).unwrap();
    let [after] = &report["incidents"].as_array().unwrap()[..] else { panic!("{report}") };
    for key in ["id", "began", "cause"] {
        assert_eq!(after[key], before[key], "{key}");
    }
    assert_eq!((after["timeline"].as_array().unwrap().len(), &after["relapses"]), (6, &json!(0)));
    let shown = printed(&daemon, &[id]);
    assert!(shown.starts_with(&format!("incident {id} is ended: began ")), "{shown}");
    let has_recovered = |line: &str| line.contains("redis") && line.ends_with("recovered");
    assert!(shown.contains(cause) && shown.lines().any(has_recovered), "{shown}");
    assert!(printed(&daemon, &["none"]).contains("unknown incident \"none\""));
}

#[test]
fn the_daemons_of_a_cluster_show_the_same_incident() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let mut etcd = crate::support::etcd::Etcd::start(1);
    let (redis, web, api) = (Web::start(), Web::start(), Web::start());
    let start = |node: &str, own: String| {
        let (folder, endpoint) = (tempfile::tempdir().unwrap(), etcd.endpoints().remove(0));
        let text = format!(
            "node_name: {node}\nservices:\n{own}{}\
             cluster: {{ etcd: {{ endpoints: ['{endpoint}'] }}, lease: 30s, shared_services: [web] }}\n",
            service("web", &web, "redis")
        );
        let config = folder.path().join("rollcall.yml");
        fs::write(&config, text).unwrap();
        (Daemon::start(folder.path(), Some(&config)), folder)
    };
    let daemons =
        [start("a", service("redis", &redis, "")), start("b", service("api", &api, "redis"))];
    let everywhere = |what, holds: &dyn Fn(&Value) -> bool| {
        wait_for(what, || daemons.iter().all(|(it, _)| holds(&it.json("/v1/rollcall/incidents"))));
    };
    let set = |status| [&redis, &web, &api].map(|target| target.answers(status));
    set(503);
    everywhere("it is one incident", &|report| {
        report["incidents"][0]["cause"][0]["text"] == "redis went down; api and web depend on it"
            && report["incidents"][1].is_null()
    });
    let [a, b] = daemons.each_ref().map(|(daemon, _)| incidents(daemon).remove(0));
    assert_eq!((&a["id"], &a["began"]), (&b["id"], &b["began"]));
    set(200);
    everywhere("it has ended", &|report| report["incidents"][0]["status"] == "ended");
    etcd.kill(0);
    everywhere("it is out of date", &|report| report["stale"] == true);
}

#[test]
fn an_outage_without_etcd_is_an_incident_that_goes_on_when_etcd_is_back() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let mut etcd = crate::support::etcd::Etcd::start(1);
    let (own, shared, folder) = (Web::start(), Web::start(), tempfile::tempdir().unwrap());
    let (config, endpoint) = (folder.path().join("rollcall.yml"), etcd.endpoints().remove(0));
    let text = format!(
        "node_name: a\nservices:\n{}{}\
         cluster: {{ etcd: {{ endpoints: ['{endpoint}'] }}, lease: 3s, shared_services: [web] }}\n",
        service("db", &own, ""),
        service("web", &shared, ""),
    );
    fs::write(&config, text).unwrap();
    let daemon = Daemon::start(folder.path(), Some(&config));
    let published = |daemon: &Daemon, service: &str, status: &str| {
        let answer = daemon.get(&format!("/v1/health/checks/{service}?stale"));
        answer.text().contains(&format!("\"Status\":\"{status}\""))
    };
    wait_for("they pass", || ["db", "web"].iter().all(|it| published(&daemon, it, "passing")));
    let states = |daemon: &Daemon| {
        let state =
            |it: &Value| format!("{} {} {}", it["cause"][0]["text"], it["status"], it["relapses"]);
        let mut all: Vec<_> = incidents(daemon).iter().map(state).collect();
        all.sort();
        all.join(", ").replace('"', "")
    };
    let both = |db: &str, web: &str| {
        let fails = |name| format!("the only instance of {name} fails with an unexpected status");
        format!("{} {db} 0, {} {web} 0", fails("db"), fails("web"))
    };
    etcd.kill(0);
    wait_for("etcd is missed", || daemon.json("/v1/rollcall/incidents")["stale"] == true);
    shared.answers(503);
    wait_for("the shared one has begun", || incidents(&daemon).len() == 1);
    own.answers(503);
    wait_for("both are open", || states(&daemon) == both("open", "open"));
    own.answers(200);
    wait_for("one has ended", || states(&daemon) == both("ended", "open"));
    let before = incidents(&daemon);

    etcd.restart(0);
    wait_for("the catalog has the failure", || published(&daemon, "web", "critical"));
    wait_for("etcd is back", || daemon.json("/v1/rollcall/incidents")["stale"] == false);
    assert_eq!(states(&daemon), both("ended", "open"));
    let ids = |all: &[Value]| all.iter().map(|it| it["id"].to_string()).collect::<Vec<_>>();
    assert_eq!(ids(&incidents(&daemon)), ids(&before));

    // A daemon that has missed it all reads the same incident from the catalog.
    let other = tempfile::tempdir().unwrap();
    let text = fs::read_to_string(&config).unwrap().replace("node_name: a", "node_name: b");
    fs::write(other.path().join("b.yml"), text).unwrap();
    let late = Daemon::start(other.path(), Some(&other.path().join("b.yml")));
    let open = before.iter().find(|it| it["status"] == "open").unwrap();
    wait_for("it has the id", || ids(&incidents(&late)) == [open["id"].to_string()]);
    drop(late);

    etcd.kill(0);
    daemon.stop();
    let daemon = Daemon::start(folder.path(), Some(&config));
    own.answers(503);
    wait_for("it works with the saved catalog", || {
        states(&daemon).contains("db fails with an unexpected status open 1")
    });
}

/// What `rollcall ack` prints for the user `ada`.
fn ack(daemon: &Daemon, arguments: &[&str]) -> String {
    let mut command = program();
    command.env_remove("SUDO_USER").env("USER", "ada").arg("ack").args(arguments);
    let output = command.args(["--http-addr", &daemon.http.to_string()]).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Waits for an incident whose service is published as critical, and returns its id.
fn outage_of_web(daemon: &Daemon) -> String {
    wait_for("it is an incident", || incidents(daemon).len() == 1 && is_critical(daemon));
    incidents(daemon)[0]["id"].as_str().unwrap().to_owned()
}

fn is_critical(daemon: &Daemon) -> bool {
    daemon.get("/v1/health/checks/web?stale").text().contains("\"Status\":\"critical\"")
}

fn acknowledgement(daemon: &Daemon) -> Value {
    daemon.json("/v1/rollcall/incidents")["incidents"][0]["acknowledgement"].clone()
}

#[test]
fn an_acknowledgement_survives_a_restart_and_changes_no_status() {
    let (folder, web) = (tempfile::tempdir().unwrap(), Web::start());
    let config = folder.path().join("rollcall.yml");
    fs::write(&config, format!("services:\n{}", service("web", &web, ""))).unwrap();
    web.answers(503);
    let daemon = Daemon::start(folder.path(), Some(&config));
    let id = &outage_of_web(&daemon);
    let transitions = daemon.transitions();
    let said = ack(&daemon, &[id, "--note", "rolling back"]);
    assert_eq!(said, format!("incident {id} is acknowledged by ada\n"));
    assert!(is_critical(&daemon) && daemon.transitions() == transitions);
    let given = acknowledgement(&daemon);
    assert_eq!(given["note"], "rolling back");

    daemon.stop();
    let daemon = Daemon::start(folder.path(), Some(&config));
    wait_for("it is open again", || daemon.metric("rollcall_incidents_open") == Some(1.0));
    assert_eq!(acknowledgement(&daemon), given);
    for shown in [printed(&daemon, &[]), printed(&daemon, &[id])] {
        let has_all = shown.contains("acknowledged by ada at ") && shown.contains(": rolling back");
        assert!(has_all, "{shown}");
    }
    let second = ack(&daemon, &[id, "--by", "bob"]);
    assert!(second.contains("acknowledged by bob\nalready acknowledged by ada at "), "{second}");
    assert_eq!(ack(&daemon, &[id, "--undo"]), format!("incident {id} is not acknowledged\n"));
    assert!(acknowledgement(&daemon).is_null() && is_critical(&daemon));
    assert!(ack(&daemon, &["none"]).contains("unknown incident \"none\""));
}

#[test]
fn an_acknowledgement_holds_for_a_whole_cluster() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let (mut etcd, web) = (crate::support::etcd::Etcd::start(1), Web::start());
    let (folder, endpoint) = (tempfile::tempdir().unwrap(), etcd.endpoints().remove(0));
    let start = |node: &str| {
        let own = if node == "a" { service("web", &web, "") } else { "  []\n".to_owned() };
        let text = format!(
            "node_name: {node}\nservices:\n{own}\
             cluster: {{ etcd: {{ endpoints: ['{endpoint}'] }}, lease: 30s }}\n"
        );
        let folder = folder.path().join(node);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("rollcall.yml"), text).unwrap();
        Daemon::start(&folder, Some(&folder.join("rollcall.yml")))
    };
    let by = |daemon: &Daemon| acknowledgement(daemon)["by"].clone();
    web.answers(503);
    let (a, b) = (start("a"), start("b"));
    let id = &outage_of_web(&b);
    assert!(ack(&b, &[id]).ends_with("acknowledged by ada\n"));
    wait_for("the other has it", || by(&a) == "ada");
    let late = start("c");
    wait_for("one that joins has it", || by(&late) == "ada");
    assert!(ack(&late, &[&outage_of_web(&late), "--undo"]).ends_with("is not acknowledged\n"));
    wait_for("it is withdrawn", || by(&a).is_null() && by(&b).is_null());
    ack(&b, &[id, "--by", "bob"]);
    wait_for("it is given again", || by(&a) == "bob");

    etcd.kill(0);
    let refused = ack(&b, &[id]);
    assert!(refused.contains("503") && refused.contains("etcd"), "{refused}");
    for daemon in [a, b, late] {
        daemon.stop();
    }
    let a = start("a");
    wait_for("it has its copy", || by(&a) == "bob");
    etcd.restart(0);
    let new = start("d");
    wait_for("etcd has kept it", || by(&new) == "bob");
}

/// Whether a file with `web` and `redis` is valid, and what is said about it.
fn validated(folder: &Path, web: &str, redis: &str) -> (bool, String) {
    let check = "checks: [{ http: 'http://127.0.0.1:1/' }]";
    let text = format!(
        "services:\n- {{ name: web, {check}, {web} }}\n- {{ name: redis, {check}, {redis} }}\n"
    );
    fs::write(folder.join("a.yml"), text).unwrap();
    let output = program().current_dir(folder).args(["validate", "a.yml"]).output().unwrap();
    (output.status.success(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn wrong_dependencies_in_the_file_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let many = format!("depends_on: [{}]", ["a"; 33].join(", "));
    for (web, redis, is_valid, said) in [
        ("depends_on: [redis]", "depends_on: [web]", false, "redis and web depend on each other"),
        ("depends_on: [web]", "", false, "web depends on itself"),
        ("depends_on: [reddis]", "", true, "did you mean `redis`?"),
        ("depends_on: ['redis, db']", "", false, "has a comma"),
        ("depends_on: [redis], meta: { depends_on: db }", "", false, "also a key of `meta`"),
        (&many, "", false, "too many dependencies: 33; the limit is 32"),
    ] {
        let found = validated(folder.path(), web, redis);
        assert!(found.0 == is_valid && found.1.contains(said), "{web}: {found:?}");
    }
    let (is_valid, said) = validated(folder.path(), "depends_on: [redis, registered-later]", "");
    assert!(is_valid && !said.contains("registered-later"), "{said}");
}

#[test]
fn the_rules_learn_of_delays_and_of_the_objectives_that_are_set() {
    let (folder, target) = (tempfile::tempdir().unwrap(), Web::start());
    let check = format!("http: 'http://{}/', interval: 500ms, timeout: 1m", target.address);
    let text = format!(
        "alerting: {{ notify_after: 1h }}
services:
  - {{ name: a, checks: [{{ {check}, slo_objective: 99% }}] }}
  - {{ name: b, checks: [{{ {check} }}], notify_after: 0s }}
"
    );
    let config = folder.path().join("rollcall.yml");
    fs::write(&config, text).unwrap();
    target.answers(503);
    let daemon = Daemon::start(folder.path(), Some(&config));
    wait_for("both fail", || incidents(&daemon).len() == 2);
    let of_both = |family: &str| {
        ["a", "b"].map(|name| daemon.metric(&format!("{family}service_name=\"{name}\"}}")))
    };
    assert_eq!(of_both("rollcall_service_delayed{"), [Some(1.0), None]);
    assert_eq!(of_both("rollcall_check_slo_configured{check=\"http\","), [Some(1.0), None]);
}
