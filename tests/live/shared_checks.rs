//! Three real daemons share checks through a real etcd.

mod maintenance;
mod pager;
mod posts;
mod restart;
mod rig;

use std::{collections::BTreeSet, fmt::Write as _, thread, time::Duration};

use serde_json::{Value, json};
use tokio::time::Instant;

use self::rig::{LEASE, Rig, relay, sum};
use crate::{
    rig::{PAGE_HOLD, SOON, run, wait_for, wait_until, words},
    support::daemon::program,
};

/// Long enough for a few probes of every check, and for what would follow from them.
const QUIET: Duration = Duration::from_secs(3);

/// Twelve instances of `web` that a daemon reaches at the port of its path. No probe times out, also on
/// a busy machine: a target fails only when a test says so.
fn web(port: u16, failures: u32) -> String {
    let mut text = format!(
        "check_defaults: {{ interval: 500ms, timeout: 10s, failures_before_critical: {failures}, \
         success_before_passing: 1, tripwire: false }}\nservices:\n- name: web\n  instances:\n"
    );
    for n in 0..12 {
        let check = format!("{{ id: http, http: 'http://127.0.0.1:{port}/w{n}' }}");
        writeln!(text, "  - {{ id: w{n}, address: 127.0.0.1, port: 80, checks: [{check}] }}")
            .unwrap();
    }
    text
}

fn three_daemons(name: &str, settings: fn(u16) -> String) -> Rig {
    let mut rig = Rig::new(name, settings);
    (0..3).for_each(|n| rig.start(n));
    rig.settle(12);
    rig.expect(|rig| rig.failing("web"), &[]);
    rig
}

fn explain(rig: &Rig, daemon: usize, id: &str) -> Value {
    rig.daemons[&daemon].json(&format!("/v1/rollcall/explain/{id}"))[0].take()
}

/// The targets that have been probed since then.
fn probed_since(rig: &Rig, then: Instant) -> BTreeSet<String> {
    rig.world().probes.iter().filter(|(at, ..)| *at >= then).map(|(.., id)| id.clone()).collect()
}

#[test]
fn external_checks_are_divided_through_etcd_and_move_without_a_gap() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = Rig::new("shared-moves", |_| String::new());
    (0..2).for_each(|n| rig.start(n));
    let http = |id: &str, interval| json!({ "HTTP": format!("http://127.0.0.1:{}/{id}", rig.paths[0]), "Interval": interval });
    for (service, interval) in [("fast", "2s"), ("slow", "1h")] {
        for id in (0..30).map(|n| format!("{service}{n}")) {
            assert_eq!(rig.register(service, &id, &http(&id, interval)).0, 200);
        }
    }
    let again = http("fast0", "2s");
    rig.settle(60);
    rig.expect(|rig| [rig.failing("fast"), rig.failing("slow")].concat(), &[]);

    let (revision, began) = (rig.etcd.revision(), Instant::now());
    assert_eq!(rig.register("fast", "fast0", &again).0, 200);
    let two_intervals = began..began + Duration::from_secs(4);
    thread::sleep(Duration::from_secs(4));
    assert_eq!(
        rig.etcd.revision(),
        revision,
        "nothing is written, not for the same registration either"
    );
    let probes = rig
        .world()
        .probes
        .iter()
        .filter(|(at, _, id)| two_intervals.contains(at) && id.starts_with('f'))
        .count();
    assert!((30..=90).contains(&probes), "{probes} probes: each check has one owner");
    assert_eq!(rig.sum("rollcall_quorum_probes_total"), 0);

    let adopted =
        |rig: &Rig| [0, 1].map(|n| sum(&rig.daemons[&n], "rollcall_shared_adopted_total"));
    let before = adopted(&rig);
    rig.start(2);
    rig.settle(60);
    assert_eq!(adopted(&rig), before, "checks move only to the newcomer");
    rig.daemons.remove(&0).unwrap().stop();
    assert_eq!(
        rig.etcd
            .ctl(&["get", "--prefix", "--keys-only", "/rollcall/v1/shared/claims/"])
            .matches("claims")
            .count(),
        4096
    );
    rig.settle(60);
    for id in (0..30).map(|n| format!("fast{n}")) {
        let probes = rig.world().probes.clone();
        let times =
            probes.iter().filter(|(at, _, of)| *at > began && *of == id).map(|(at, ..)| *at);
        let times: Vec<_> = times.chain([Instant::now()]).collect();
        let gap = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
        assert!(gap < Duration::from_secs(4), "{id} has missed a probe: {gap:?}");
    }

    let slow = (0..30).map(|n| format!("slow{n}"));
    let orphans: BTreeSet<_> = slow.filter(|id| rig.owner(&format!("ext/{id}")) == 1).collect();
    assert!(!orphans.is_empty());
    let killed = Instant::now();
    drop(rig.daemons.remove(&1));
    wait_until("the heir probes them", SOON, || orphans.is_subset(&probed_since(&rig, killed)));
    println!("probed again {:?} after the kill, with a lease of {LEASE:?}", killed.elapsed());
    assert_eq!((rig.changes(), rig.alerts()), (vec![], vec![]));
}

#[test]
fn another_daemon_takes_over_an_outage_from_one_that_is_killed() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = three_daemons("shared-takeover", |port| web(port, 2));
    rig.world().down.insert("w0".to_owned());
    rig.expect(|rig| rig.failing("web"), &["w0"]);
    rig.expect(Rig::alerts, &["+w0"]);

    let owner = rig.owner("rollcall-shared/w0");
    drop(rig.daemons.remove(&owner));
    rig.settle(12);
    assert_eq!(rig.failing("web"), ["w0"]);
    assert_eq!(rig.alerts(), ["+w0"]);

    rig.world().down.clear();
    rig.expect(|rig| rig.failing("web"), &[]);
    rig.expect(Rig::alerts, &["+w0", "-w0"]);
}

#[test]
fn external_checks_in_etcd_are_held_to_the_rules_of_the_api() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = Rig::new("shared-rules", |_| "egress: { deny: [127.0.0.2/32] }".to_owned());
    rig.start(0);
    rig.settle(0);
    for (definition, status, text) in [
        (json!({ "ScriptArgs": ["true"], "Interval": "1s" }), 400, "never run commands"),
        (json!({ "TCP": "127.0.0.1:1", "Interval": "9999h" }), 400, "Invalid check"),
        (json!({ "TCP": "127.0.0.2:1", "Interval": "1s" }), 403, "Invalid check"),
    ] {
        let answer = rig.register("db", "db", &definition);
        assert!(answer.0 == status && answer.1.contains(text), "{definition}: {answer:?}");
    }
    assert_eq!(rig.any().json("/v1/catalog/service/db"), json!([]));
    assert_eq!(rig.register("db", "db", &json!({ "TTL": "1m" })).0, 200);
    let check = json!({ "Node": "ext", "CheckID": "x", "Definition": { "TCP": "127.0.0.2:1" } });
    let ops = json!([{ "Check": { "Verb": "set", "Check": check } }]);
    assert_eq!(rig.any().send("PUT", "/v1/txn", &ops.to_string()).status, 409);

    let tcp = json!({ "TCP": format!("127.0.0.1:{}", rig.paths[0]) });
    assert_eq!(rig.register("db", "db", &tcp).0, 200);
    rig.expect(|rig| rig.failing("db"), &[]);
    rig.any().send("PUT", "/v1/catalog/deregister", r#"{"Node":"ext"}"#);
    rig.settle(0);
}

#[test]
fn a_quorum_through_etcd_outvotes_a_daemon_that_is_cut_off() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = three_daemons("shared-quorum", |port| web(port, 2));
    let id = "rollcall-shared/w0";
    let (owner, before) = (rig.owner(id), rig.sum("rollcall_quorum_probes_total"));
    thread::sleep(QUIET);
    assert_eq!(rig.sum("rollcall_quorum_probes_total"), before);

    rig.world().cut.insert(owner);
    let own = sum(&rig.daemons[&owner], "rollcall_shared_checks");
    let dissent = format!(r#"rollcall_quorum_dissenting{{check="http",daemon="d{owner}""#);
    wait_until("it is outvoted on all its checks", SOON, || rig.sum(&dissent) == own);
    let revision = rig.etcd.revision();
    thread::sleep(QUIET);
    assert_eq!(rig.etcd.revision(), revision, "votes are written when they change");
    assert_eq!((rig.failing("web"), rig.changes(), rig.alerts()), (vec![], vec![], vec![]));
    assert_eq!(rig.sum("rollcall_target_healthy"), 12);
    for daemon in rig.daemons.values() {
        let address = daemon.http.to_string();
        let text = words(&run(program().args(["explain", id]).env("ROLLCALL_HTTP_ADDR", address)));
        assert!(
            text.contains("is PASSING") && text.contains("1 of 3 daemons see it fail"),
            "{text}"
        );
        assert!(text.contains(&format!("d{owner} in zone z{owner} (owner): critical")), "{text}");
        let page = daemon.get("/ui/catalog?q=w0").text();
        assert!(
            page.contains(&format!("probed by d{owner}")) && page.contains("zone z2"),
            "{page}"
        );
    }

    // It can see neither, but hides neither.
    rig.world().down.insert("w0".to_owned());
    rig.expect(|rig| rig.failing("web"), &["w0"]);
    thread::sleep(QUIET);
    rig.world().down.clear();
    rig.expect(|rig| rig.failing("web"), &[]);
    rig.expect(Rig::alerts, &["+w0", "-w0"]);
    rig.world().cut.clear();
    wait_until("the dissent ends", SOON, || rig.sum("rollcall_quorum_dissenting") == 0);

    // One outage is one alert, through a planned stop and a kill.
    rig.world().down.insert("w0".to_owned());
    rig.expect(Rig::alerts, &["+w0", "-w0", "+w0"]);
    rig.expect(|rig| rig.failing("web"), &["w0"]);
    rig.expect(Rig::changes, &["w0 critical", "w0 passing", "w0 critical"]);
    rig.daemons.remove(&owner).unwrap().stop();
    rig.settle(12);
    let heir = rig.owner(id);
    drop(rig.daemons.remove(&heir));
    rig.settle(12);
    assert_eq!(rig.alerts(), ["+w0", "-w0", "+w0"]);
    rig.world().down.clear();
    rig.expect(Rig::alerts, &["+w0", "-w0", "+w0", "-w0"]);
    rig.expect(Rig::changes, &["w0 critical", "w0 passing", "w0 critical", "w0 passing"]);
}

#[test]
fn without_etcd_alerts_go_on_and_only_what_has_changed_is_written_afterwards() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = three_daemons("shared-outage", |port| web(port, 2));
    let owner = rig.owner("rollcall-shared/w0");
    rig.etcd.kill(0);
    rig.world().down.insert("w0".to_owned());
    // This one hears nobody, and so raises no alert.
    rig.world().cut.insert((owner + 1) % 3);
    rig.expect(Rig::alerts, &["+w0"]);
    let began = Instant::now();
    thread::sleep(LEASE * 2);
    assert_eq!(probed_since(&rig, began).len(), 12);
    assert_eq!((rig.sum("rollcall_target_healthy"), rig.sum("rollcall_shared_unwritten")), (11, 1));
    rig.etcd.restart(0);
    rig.expect(|rig| rig.failing("web"), &["w0"]);
    rig.settle(12);
    rig.expect(Rig::changes, &["w0 critical"]);
    thread::sleep(QUIET);
    assert_eq!(rig.failing("web"), ["w0"]);
    assert_eq!(rig.changes(), ["w0 critical"]);
    assert_eq!(rig.alerts(), ["+w0"]);
}

#[test]
fn the_guard_counts_all_daemons_on_etcd() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let guard =
        |port| web(port, 1) + "guard: { max_share: 50%, min_failures: 2, release_after: 5m }";
    let rig = three_daemons("shared-guard", guard);
    rig.world().down.extend((0..12).map(|n| format!("w{n}")));
    wait_until("the rest is held", SOON, || rig.sum("rollcall_published_held") == 6);
    wait_until("all are reported", SOON, || rig.changes().len() == 12);
    // Alerts, and the rows in each daemon's mirror, arrive by other ways than the webhooks.
    let state = || {
        let alerts = rig.alerts();
        let of_check = alerts.iter().filter(|it| it.ends_with('*')).count();
        (rig.failing("web").len(), rig.sum("rollcall_target_healthy"), alerts.len(), of_check)
    };
    wait_for("half are published, and all alert", SOON, || match state() {
        (6, 0, 13, 1) => Ok(()),
        other => Err(format!("{other:?} {:?}", rig.alerts())),
    });
    thread::sleep(QUIET);
    assert_eq!(state(), (6, 0, 13, 1), "{:?}", rig.alerts());
    rig.world().down.clear();
    rig.expect(|rig| rig.failing("web"), &[]);
    wait_for("every alert ends, once", PAGE_HOLD + SOON, || {
        let alerts = rig.alerts();
        if alerts.len() == 26 { Ok(()) } else { Err(format!("{alerts:?}")) }
    });
    wait_until("every recovery is reported", SOON, || rig.changes().len() == 24);
}

#[test]
fn a_streak_moves_through_etcd_with_its_check() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = three_daemons("shared-streak", |port| web(port, 1000));
    let id = "rollcall-shared/w0";
    let owner = rig.owner(id);
    let failures = |rig: &Rig, n| {
        let observed = explain(rig, n, id)["observed"].take();
        ["consecutive_failures", "failures"].map(|key| observed[key].as_u64().unwrap())
    };
    rig.world().down.insert("w0".to_owned());
    wait_until("it has failed for a while", SOON, || failures(&rig, owner)[0] >= 5);
    rig.daemons.remove(&owner).unwrap().stop();
    rig.settle(12);
    let [in_a_row, seen_by_heir] = failures(&rig, rig.owner(id));
    assert!(in_a_row >= seen_by_heir + 5, "{in_a_row} in a row, {seen_by_heir} at the heir");
}

#[test]
fn etcd_refuses_the_write_of_an_owner_that_has_lost_its_claim() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = Rig::new("shared-fence", |port| web(port, 1));
    let (endpoint, gate) = relay(&rig.endpoint);
    (rig.endpoint, rig.quorum) = (endpoint, "{ agree: 1, of: 1 }");
    rig.start(0);
    rig.settle(12);
    rig.expect(|rig| rig.failing("web"), &[]);
    let keys = rig.etcd.ctl(&["get", "--prefix", "--keys-only", "/rollcall/v1/shared/writes/"]);
    let slot = rollcall::model::hash::check("rollcall-shared/w0", "") % 4096;
    assert!(keys.contains(&format!("writes/{slot:04x}")), "{keys}");

    let (held, before) = (gate.lock.write().unwrap(), gate.arrived());
    rig.world().down.insert("w0".to_owned());
    wait_until("its write is on the way", SOON, || gate.arrived() > before);
    let claim = format!("/rollcall/v1/shared/claims/{slot:04x}");
    rig.etcd.ctl(&["put", &claim, r#"{"v":1,"daemon":"another"}"#]);
    drop(held);
    wait_until("it has let go", SOON, || rig.sum("rollcall_shared_checks") == 11);
    let fenced = || rig.sum(r#"rollcall_shared_writes_total{result="fenced"}"#);
    wait_until("its write is refused", SOON, || fenced() > 0);
    thread::sleep(Duration::from_secs(1));
    assert_eq!((rig.failing("web"), rig.changes(), fenced()), (vec![], vec![], 1));
}
