//! The end of maintenance, for checks that are not probed and across a restart.

use rollcall_model::{Status, clock::played};

use super::*;

const PAGE: &str = "service:app";

fn probed() -> Value {
    json!({"ID": "app", "Name": "app",
        "Check": {"Name": "page", "HTTP": "http://127.0.0.1:80/", "Interval": "1h"}})
}

impl Rig {
    fn observed(&self, check: &str) -> Status {
        self.check_table.check(&self.key(check)).unwrap().slot.status()
    }

    async fn maintain(&self, instance: &str, is_on: bool) {
        self.agent.maintain(instance, is_on.then(|| "disk".into())).await.unwrap();
        self.publish().await;
    }

    /// Does for the probed check what the scheduler does.
    fn switch(&self, from: Maintenance, to: Maintenance) {
        let check = self.check_table.check(&self.key(PAGE)).unwrap();
        let stats = check.slot.read();
        let mut machine = Machine::restore(stats.verdict, stats.streak, from);
        self.monitor.maintain(&check, &mut machine, to, "disk".into());
    }
}

#[tokio::test(start_paused = true)]
async fn a_time_to_live_that_has_ended_during_maintenance_begins_again_after_it() {
    for beats in [true, false] {
        let rig = Rig::new().await;
        rig.put(web()).await.unwrap();
        rig.heartbeat(WEB, "passing", "").await;
        rig.maintain("web-1", true).await;
        wait(60.0).await;
        rig.publish().await;
        rig.maintain("web-1", false).await;
        wait(9.9).await;
        assert_eq!(rig.observed(WEB), Status::Unknown);
        assert_eq!(rig.row(WEB).status, Health::Critical, "consumers wait for a heartbeat");
        if beats {
            rig.heartbeat(WEB, "passing", "").await;
        }
        wait(0.2).await;
        assert_eq!(rig.observed(WEB), if beats { Status::Passing } else { Status::Critical });
    }
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_that_is_still_valid_stays_so_and_silence_during_maintenance_does_not_count() {
    let _clock = played::begin(Timestamp::from_seconds(1_795_183_200));
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    wait(3.0).await;
    rig.maintain("web-1", true).await;
    wait(6.0).await;
    rig.maintain("web-1", false).await;
    wait(6.9).await;
    assert_eq!(rig.observed(WEB), Status::Passing);
    wait(0.2).await;
    assert_eq!(rig.observed(WEB), Status::Critical);
}

#[tokio::test(start_paused = true)]
async fn a_restart_after_maintenance_does_not_bring_back_a_verdict_from_within_it() {
    let rig = Rig::new().await;
    rig.put(probed()).await.unwrap();
    rig.observe("app", "page", &[FAILED]).await;
    rig.switch(Maintenance::On, Maintenance::Off);
    rig.publish().await;
    assert!(!rig.row(PAGE).judged, "other daemons must not count it");
    let rig = rig.killed().await;
    assert_eq!((rig.observed(PAGE), rig.row(PAGE).status), (Status::Unknown, Health::Critical));
    rig.observe("app", "page", &[Outcome::Success]).await;
    assert_eq!(rig.killed().await.observed(PAGE), Status::Passing);
}

#[tokio::test(start_paused = true)]
async fn nor_does_a_kill_before_the_check_has_learnt_of_the_end() {
    let rig = Rig::new().await;
    rig.put(probed()).await.unwrap();
    rig.observe("app", "page", &[FAILED]).await;
    rig.maintain("app", true).await;
    let (store, saved) = (Arc::clone(&rig.store), rig.check_table.snapshot());
    rig.maintain("app", false).await;
    rig.end().await;
    assert_eq!(Rig::remembering(store, "node-1", saved).await.observed(PAGE), Status::Unknown);
}

#[tokio::test(start_paused = true)]
async fn an_alias_waits_for_new_results_of_what_it_follows() {
    for (outcome, expected) in [(Outcome::Success, Status::Passing), (FAILED, Status::Critical)] {
        let rig = Rig::new().await;
        rig.put(probed()).await.unwrap();
        rig.put(json!({"ID": "lb", "Name": "lb", "Check": {"AliasService": "app"}})).await.unwrap();
        rig.observe("app", "page", &[FAILED]).await;
        rig.agent.maintain_node(Some("kernel".into())).await.unwrap();
        rig.switch(Maintenance::Off, Maintenance::On);
        rig.publish().await;
        rig.agent.maintain_node(None).await.unwrap();
        rig.publish().await;
        rig.switch(Maintenance::On, Maintenance::Off);
        wait(5.0).await;
        assert_eq!(rig.observed("service:lb"), Status::Unknown);
        rig.observe("app", "page", &[outcome]).await;
        wait(0.3).await;
        assert_eq!(rig.observed("service:lb"), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_time_until_deregistration_begins_again() {
    let _clock = played::begin(Timestamp::from_seconds(1_795_183_200));
    let rig = Rig::new().await.without_guard();
    let check = json!({"TTL": "1h", "DeregisterCriticalServiceAfter": "30m"});
    for id in ["web-1", "web-2", "web-3"] {
        rig.put(json!({"ID": id, "Name": "web", "Check": check})).await.unwrap();
        rig.heartbeat(&format!("service:{id}"), "passing", "").await;
    }
    rig.maintain("web-1", true).await;
    rig.heartbeat(WEB, "critical", "").await;
    wait(2000.0).await;
    rig.maintain("web-1", false).await;
    for (seconds, stays) in [(1.0, true), (1800.0, false)] {
        wait(seconds).await;
        rig.reaper().reap_once(Timestamp::from_millis(0), &as_of(clock::now())).await.unwrap();
        assert_eq!(rig.store.read().instance("node-1", "web-1").is_some(), stays);
    }
}

#[tokio::test(start_paused = true)]
async fn a_maintenance_counts_as_two_changes() {
    let rig = Rig::new().await;
    rig.put(probed()).await.unwrap();
    let changes = || rig.check_table.check(&rig.key(PAGE)).unwrap().slot.read().changes;
    rig.observe("app", "page", &[Outcome::Success]).await;
    let before = changes();
    rig.switch(Maintenance::Off, Maintenance::On);
    rig.switch(Maintenance::On, Maintenance::Off);
    rig.observe("app", "page", &[Outcome::Success]).await;
    assert_eq!((rig.observed(PAGE), changes() - before), (Status::Passing, 2));
}
