//! The pages about an outage during which the daemon that sends them is replaced.

use super::*;

/// The ids of the incidents that a daemon lists.
fn incidents(rig: &Rig, daemon: usize) -> Vec<Value> {
    let list = rig.daemons[&daemon].json("/v1/rollcall/incidents");
    list["incidents"].as_array().unwrap().iter().map(|it| it["id"].clone()).collect()
}

#[test]
fn a_daemon_that_has_joined_during_an_outage_resolves_the_page_of_the_former_leader() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let mut rig = Rig::new("shared-pager", |port| web(port, 1));
    let key = rig.data_dir(0).with_file_name("routing-key");
    std::fs::create_dir_all(key.parent().unwrap()).unwrap();
    std::fs::write(&key, "secret").unwrap();
    rig.format = format!("format: pagerduty, routing_key_file: '{}'", key.display());
    rig.start(0);
    rig.settle(12);
    rig.expect(|rig| rig.failing("web"), &[]);

    // The incident is named after a failure that the second daemon never sees.
    rig.world().down.insert("w0".to_owned());
    wait_until("there is an incident", SOON, || incidents(&rig, 0).len() == 1);
    rig.world().down.extend((1..12).map(|n| format!("w{n}")));
    wait_until("it pages", SOON, || !rig.posts().is_empty());
    rig.world().down.remove("w0");
    wait_until("w0 passes", SOON, || rig.alerts().contains(&"-w0".to_owned()));
    rig.start(1);
    wait_until("it has an incident too", SOON, || incidents(&rig, 1).len() == 1);
    assert_ne!(incidents(&rig, 0), incidents(&rig, 1));

    drop(rig.daemons.remove(&0));
    wait_until("it repeats the page", SOON, || {
        rig.posts().iter().any(|post| post["payload"]["source"] == "d1")
    });
    rig.world().down.clear();
    let is_resolved = || rig.posts().last().unwrap()["event_action"] == "resolve";
    wait_until("it resolves the page", PAGE_HOLD + SOON, is_resolved);
    let keys: BTreeSet<_> = rig.posts().iter().map(|post| post["dedup_key"].to_string()).collect();
    assert_eq!(keys.len(), 1, "{keys:?}");
}
