//! Maintenance of shared instances, asked for at daemons that do not own them.

use std::sync::LazyLock;

use super::*;

/// What `rollcall maint` prints at a daemon, and whether it succeeds.
fn maint(rig: &Rig, daemon: usize, arguments: &[&str]) -> (bool, String) {
    let address = ["--http-addr", &rig.daemons[&daemon].http.to_string()];
    let output = run(program().arg("maint").args(arguments).args(address));
    (output.status.success(), words(&output))
}

/// What a daemon lists, as `instance by`.
fn listed(rig: &Rig, daemon: usize) -> Vec<String> {
    let report = rig.daemons[&daemon].json("/v1/rollcall/maintenance");
    let line = |it: &Value| format!("{} {}", it["instance"], it["by"]).replace('"', "");
    report["current"].as_array().unwrap().iter().map(line).collect()
}

fn open_incidents(rig: &Rig) -> Vec<String> {
    let all = rig.daemons.values().map(|daemon| sum(daemon, "rollcall_incidents_open"));
    all.map(|count| count.to_string()).collect()
}

/// Whether the overview of each daemon leads to `w0` and raises the alarm, whoever probes it.
fn pages_with_the_incident(rig: &Rig) -> Vec<String> {
    let shows = |page: &str| {
        page.contains("rollcall-shared%2Fw0") && !page.contains("class=\"headline good\"")
    };
    rig.daemons.values().map(|daemon| shows(&daemon.get("/ui/").text()).to_string()).collect()
}

#[test]
fn maintenance_in_etcd_resolves_an_alert_moves_with_its_check_and_ends() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = three_daemons("shared-maintenance", |port| web(port, 1));
    let owner = rig.owner("rollcall-shared/w0");
    let (other, third) = ((owner + 1) % 3, (owner + 2) % 3);
    rig.world().down.insert("w0".to_owned());
    rig.expect(Rig::alerts, &["+w0"]);
    rig.expect(Rig::changes, &["w0 critical"]);
    rig.expect(open_incidents, &["1"; 3]);
    rig.expect(pages_with_the_incident, &["true"; 3]);
    assert_eq!(maint(&rig, other, &["on", "w0"]), (true, "w0 is in maintenance\n".to_owned()));
    assert_eq!(listed(&rig, third), ["rollcall-shared/w0 operator"]);
    rig.expect(Rig::alerts, &["+w0", "-w0"]);
    rig.expect(open_incidents, &["0"; 3]);
    rig.expect(Rig::changes, &["w0 critical", "w0 maintenance"]);

    rig.daemons.remove(&owner).unwrap().stop();
    let state = |rig: &Rig| {
        let all = [other, third].map(|at| explain(rig, at, "rollcall-shared/w0"));
        let is_probed =
            all.iter().any(|it| it["observed"]["consecutive_failures"].as_u64() > Some(3));
        let statuses = all.iter().map(|it| it["observed"]["status"].as_str().unwrap().to_owned());
        statuses.chain([is_probed.to_string()]).collect()
    };
    rig.expect(state, &["maintenance", "maintenance", "true"]);
    assert_eq!(rig.alerts(), ["+w0", "-w0"]);

    // It ends by itself, and a failure that goes on is found anew.
    assert!(maint(&rig, third, &["on", "rollcall-shared/w0", "--for", "1s"]).0);
    rig.expect(Rig::alerts, &["+w0", "-w0", "+w0"]);
    rig.expect(Rig::changes, &["w0 critical", "w0 maintenance", "w0 unknown", "w0 critical"]);
    rig.expect(open_incidents, &["1"; 2]);
    rig.expect(|rig| listed(rig, other), &[]);

    let healthy =
        |rig: &Rig| rig.any().json("/v1/health/service/web?passing").as_array().unwrap().len();
    assert_eq!(maint(&rig, other, &["on", "web"]).1.lines().count(), 12);
    assert_eq!(healthy(&rig), 0);
    rig.expect(Rig::alerts, &["+w0", "-w0", "+w0", "-w0"]);
    rig.world().down.clear();
    assert!(maint(&rig, third, &["off", "web"]).0);
    wait_until("all are back", SOON, || healthy(&rig) == 12);
    assert_eq!(rig.alerts().len(), 4, "no failure from within maintenance counts");
    assert!(!maint(&rig, third, &["on", "nobody"]).0);
}

#[test]
fn a_window_covers_external_instances_in_etcd_until_an_operator_ends_it() {
    static START: LazyLock<String> =
        LazyLock::new(|| jiff::Timestamp::now().strftime("%H:00").to_string());
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = Rig::new("shared-windows", |_| {
        let when = format!("start: '{}', duration: 3h, time_zone: UTC", *START);
        format!("maintenance_windows: [{{ name: backup, {when}, services: [db] }}]\n")
    });
    (0..2).for_each(|n| rig.start(n));
    rig.world().down.extend(["db1", "db2"].map(String::from));
    for (service, id) in [("db", "db1"), ("db", "db2"), ("mail", "mail1")] {
        let http = format!("http://127.0.0.1:{}/{id}", rig.paths[0]);
        assert_eq!(rig.register(service, id, &json!({ "HTTP": http, "Interval": "1s" })).0, 200);
    }
    rig.expect(|rig| listed(rig, 0), &["ext/db1 window", "ext/db2 window"]);
    assert!(maint(&rig, 1, &["off", "db1"]).0);
    let targets = |rig: &Rig| rig.alerts().into_iter().filter(|it| it != "+*").collect();
    rig.expect(targets, &["+db1"]);
    assert_eq!(listed(&rig, 0), ["ext/db2 window"]);

    // An end reaches alerts also without etcd, but no command does.
    rig.expect(|rig| rig.failing("mail"), &[]);
    assert!(maint(&rig, 0, &["on", "mail1", "--for", "5s"]).0);
    let mail = |rig: &Rig| rig.changes().into_iter().filter(|it| it.starts_with("mail")).collect();
    wait_until("its owner knows", SOON, || {
        rig.changes().iter().any(|it| it == "mail1 maintenance")
    });
    rig.etcd.kill(0);
    rig.expect(mail, &["mail1 maintenance", "mail1 unknown", "mail1 passing"]);
    let (is_done, said) = maint(&rig, 0, &["on", "db1"]);
    assert!(!is_done && said.contains("etcd"), "{said}");
    rig.etcd.restart(0);
    rig.expect(|rig| listed(rig, 0), &["ext/db2 window"]);
}
