//! Daemons that start while etcd is down.

use std::fs;

use super::*;

/// The slots in a daemon's file.
fn saved_slots(rig: &Rig, daemon: usize) -> u64 {
    let file = fs::read(rig.data_dir(daemon).join("share.json")).unwrap_or_default();
    let saved: Value = serde_json::from_slice(&file).unwrap_or_default();
    saved["slots"].as_array().map_or(0, |slots| slots.len() as u64)
}

#[test]
fn after_a_start_without_etcd_the_last_share_is_probed_and_old_statuses_raise_no_alert() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = Rig::new("shared-restart", |_| String::new());
    (0..2).for_each(|n| rig.start(n));
    let ids: Vec<_> = (0..12).map(|n| format!("e{n}")).collect();
    for id in &ids {
        let url = format!("http://127.0.0.1:{}/{id}", rig.paths[0]);
        let definition = json!({ "HTTP": url, "Interval": "1s", "Timeout": "10s" });
        assert_eq!(rig.register("db", id, &definition).0, 200);
    }
    rig.settle(12);
    rig.expect(|rig| rig.failing("db"), &[]);
    let share: Vec<_> = ids.iter().filter(|id| rig.owner(&format!("ext/{id}")) == 0).collect();
    let (recovers, fails) = (share[0].as_str(), share[1].as_str());
    let slots = sum(&rig.daemons[&0], "rollcall_shared_slots");
    wait_until("the share is saved", SOON, || saved_slots(&rig, 0) == slots);

    // The copy of the catalog has one target as critical that recovers, and one as passing that fails.
    rig.world().down.insert(recovers.to_owned());
    rig.expect(|rig| rig.failing("db"), &[recovers]);
    let [began, ended, fires] = [("+", recovers), ("-", recovers), ("+", fails)]
        .map(|(sign, target)| format!("{sign}{target}"));
    rig.expect(Rig::alerts, &[&began]);
    rig.daemons.remove(&0).unwrap().stop();
    let path = rig.data_dir(0).join("catalog.copy");
    let old_copy = fs::read(&path).unwrap();
    rig.start(0);
    rig.settle(12);
    rig.world().down.clear();
    rig.expect(Rig::alerts, &[&began, &ended]);
    rig.world().down.insert(fails.to_owned());
    rig.expect(Rig::alerts, &[&began, &ended, &fires]);
    rig.expect(|rig| rig.failing("db"), &[fails]);
    wait_until("the share is saved", SOON, || saved_slots(&rig, 0) == slots);
    rig.etcd.kill(0);
    rig.daemons.clear();
    fs::write(&path, old_copy).unwrap();

    let restarted = Instant::now();
    rig.start(0);
    assert_eq!(rig.failing("db"), [recovers]);
    let probed = || probed_since(&rig, restarted);
    wait_until("it probes its share", SOON, || share.iter().all(|id| probed().contains(*id)));
    wait_until("it has judged them", SOON, || {
        rig.sum("rollcall_shared_unwritten") == share.len() as u64
    });
    assert_eq!(rig.sum("rollcall_shared_checks"), share.len() as u64);

    rig.etcd.restart(0);
    rig.expect(|rig| rig.failing("db"), &[fails]);
    rig.settle(12);
    thread::sleep(QUIET);
    assert_eq!(rig.alerts(), [began, ended, fires]);
}
