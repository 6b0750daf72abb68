//! A third stage: a real etcd cluster of three members, asked by `rollcall probe` while its members
//! are stopped, killed and filled up.

use rustix::process::Signal;
use serde_json::json;

use crate::{
    http::{answers_ok, post_json},
    rig::{Proofs, SOON, missing, run, wait_for, wait_until, words},
    support::{daemon::program, etcd::Etcd},
};

/// Bytes of a database here; eight large values fill it.
const QUOTA: u32 = 4 << 20;

/// A value of half a mebibyte, as JSON has bytes: three of four are written. etcd refuses the one that
/// would not fit, so the database is then above `db_warning`.
const LARGE: usize = (1 << 19) / 3 * 4;

/// A statement, and what proves it.
type Statement = (&'static str, fn(&mut Etcd));

const STATEMENTS: &[Statement] = &[
    ("a cluster whose members are well is well, whichever is asked", all_is_well),
    ("a stopped member is a warning that names it", a_stopped_member_is_named),
    ("a killed member is a warning that names it", a_killed_member_is_named),
    ("a cluster that has no room raises an alarm, and fails", a_full_cluster_fails),
    ("without a majority the cluster has failed", a_majority_is_missed),
];

#[test]
fn an_etcd_cluster_is_judged_as_a_whole() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let missing = missing(&["etcd", "etcdctl"]);
    assert!(missing.is_empty(), "this stage lacks {}; see tests/run.sh", missing.join(", "));
    let mut proofs = Proofs::new();
    let mut cluster = Etcd::start_with(3, &["--quota-backend-bytes", &QUOTA.to_string()]);
    for (statement, step) in STATEMENTS {
        proofs.add(statement, || step(&mut cluster));
    }
    proofs.conclude(cluster.folder());
}

#[test]
fn an_etcd_cluster_is_judged_through_a_learner() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut cluster = Etcd::start(1);
    let added = cluster.add_learner();
    let (voter, learner) = (cluster.port(0), cluster.port(added));
    wait_until("the learner serves", SOON, || answers_ok(learner, "/health"));
    is_judged(voter, 0, &["success"]);
    is_judged(learner, 0, &["success"]);
    cluster.kill(0);
    is_judged(learner, 2, &["is a learner, and not healthy"]);
}

/// Asks the cluster by the member at this port until the exit code is this one, and what is said holds this.
#[track_caller]
fn is_judged(port: u16, code: i32, said: &[&str]) {
    wait_for(&format!("the probe exits with {code}"), SOON, || {
        let url = format!("etcd://127.0.0.1:{port}");
        let output = run(program().args(["probe", &url, "--timeout", "2s"]));
        let words = words(&output);
        let is_said = said.iter().all(|part| words.contains(part));
        if output.status.code() == Some(code) && is_said {
            println!("     {}", words.lines().last().unwrap_or_default().trim());
            return Ok(());
        }
        Err(words)
    });
}

fn all_is_well(cluster: &mut Etcd) {
    is_judged(cluster.port(0), 0, &["success"]);
    for client in [0, 1, 2].map(|member| cluster.port(member)) {
        let url = format!("etcd://127.0.0.1:{client}");
        let output = run(program().args(["probe", &url]));
        assert_eq!(output.status.code(), Some(0), "{}", words(&output));
    }
}

fn a_stopped_member_is_named(cluster: &mut Etcd) {
    cluster.signal(1, Signal::STOP);
    let said = format!("etcd-1 (127.0.0.1:{}): no response within ", cluster.port(1));
    is_judged(cluster.port(0), 1, &["warning: timeout_response", &said]);
    cluster.signal(1, Signal::CONT);
    is_judged(cluster.port(0), 0, &["success"]);
}

fn a_killed_member_is_named(cluster: &mut Etcd) {
    cluster.kill(1);
    let said = format!("etcd-1 (127.0.0.1:{}): Connection refused", cluster.port(1));
    is_judged(cluster.port(0), 1, &["warning: connection_refused", &said]);
}

fn a_full_cluster_fails(cluster: &mut Etcd) {
    let value = "A".repeat(LARGE);
    let put = |key: &str| {
        let body = json!({ "key": key, "value": value });
        post_json(cluster.port(0), "/v3/kv/put", &body).status
    };
    // Any four letters are base64.
    let taken: Vec<_> = ('a'..='p').map(|letter| put(&format!("key{letter}"))).collect();
    assert!(taken.contains(&200) && taken.iter().any(|status| *status != 200), "{taken:?}");
    let said = ["failure: status", "alarm NOSPACE", "of its quota"];
    is_judged(cluster.port(0), 2, &said);
}

fn a_majority_is_missed(cluster: &mut Etcd) {
    cluster.kill(2);
    is_judged(cluster.port(0), 2, &["only 0 of 3 members are healthy and agree"]);
}
