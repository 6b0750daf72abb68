//! The post about a transition whose daemon is lost right after the commit.

use rustix::process::Signal;

use super::*;

/// The transitions that etcd keeps, as `(at, sequence)`.
fn unposted(rig: &Rig) -> Vec<(i64, u64)> {
    let prefix = "/rollcall/v1/shared/unposted/";
    let values = rig.etcd.ctl(&["get", "--prefix", "--print-value-only", prefix]);
    let entries = values.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let transitions = entries.flat_map(|entry| entry["transitions"].as_array().unwrap().clone());
    transitions.map(|it| (it["at"].as_i64().unwrap(), it["sequence"].as_u64().unwrap())).collect()
}

/// The same of all posts about a failure.
fn posted(rig: &Rig) -> BTreeSet<(i64, u64)> {
    let at = |it: &Value| it["at"].as_str().unwrap().parse::<jiff::Timestamp>().unwrap();
    let failures = rig.posts().into_iter().filter(|it| it["to"] == "critical");
    failures.map(|it| (at(&it).as_millisecond(), it["sequence"].as_u64().unwrap())).collect()
}

#[test]
fn another_daemon_posts_what_an_owner_has_only_committed_to_etcd() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = Rig::new("shared-posts", |port| web(port, 1));
    rig.quorum = "{ agree: 1, of: 1 }";
    rig.start(1);
    let (endpoint, gate) = relay(&rig.endpoint);
    rig.endpoint = endpoint;
    rig.start(0);
    rig.settle(12);
    rig.expect(|rig| rig.failing("web"), &[]);
    let mut targets = (0..12).map(|n| format!("w{n}"));
    let target = targets.find(|id| rig.owner(&format!("rollcall-shared/{id}")) == 0).unwrap();
    let [failed, recovered] = ["critical", "passing"].map(|to| format!("{target} {to}"));

    // It stands still from before etcd has its write, so it never gets the answer in time.
    let (held, before) = (gate.lock.write().unwrap(), gate.arrived());
    rig.world().down.insert(target.clone());
    wait_until("its write is on the way", SOON, || gate.arrived() > before);
    let owner = rig.daemons.remove(&0).unwrap();
    owner.process.signal(Signal::STOP);
    drop(held);
    rig.expect(|rig| rig.failing("web"), &[&target]);
    let committed = BTreeSet::from_iter(unposted(&rig));
    assert_eq!((committed.len(), rig.changes()), (1, vec![]));

    rig.expect(Rig::changes, &[&failed]);
    assert_eq!(posted(&rig), committed);
    rig.world().down.clear();
    rig.expect(Rig::changes, &[&failed, &recovered]);
    wait_until("etcd keeps nothing", SOON, || unposted(&rig).is_empty());

    // If it returns, it makes no other post of that failure, and that is not the last word.
    owner.process.signal(Signal::CONT);
    rig.daemons.insert(0, owner);
    rig.settle(12);
    thread::sleep(QUIET);
    wait_until("the recovery is last", SOON, || rig.changes().last() == Some(&recovered));
    assert_eq!(posted(&rig), committed);
}
