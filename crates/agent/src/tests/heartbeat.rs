//! Checks with a time to live.

use super::*;

#[tokio::test(start_paused = true)]
async fn one_that_is_not_heard_of_in_time_is_critical_once() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "well").await;
    assert_eq!(rig.said(WEB), "passing well");
    wait(9.99).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing well", "not before its time");
    wait(0.02).await;
    rig.publish().await;
    let expired = "critical TTL expired (last output before timeout follows): well";
    assert_eq!(rig.said(WEB), expired);
    wait(100.0).await;
    rig.publish().await;
    assert_eq!((rig.said(WEB).as_str(), rig.transitions().len()), (expired, 2));
    // Heard of again it lives again.
    rig.heartbeat(WEB, "warning", "").await;
    assert_eq!(rig.said(WEB), "warning");
    wait(10.01).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
}

#[tokio::test(start_paused = true)]
async fn one_never_heard_of_expires_from_its_registration() {
    let rig = Rig::new().await;
    let check = json!({"TTL": "10s", "Status": "passing"});
    rig.put(json!({"ID": "web-1", "Name": "web", "Check": check})).await.unwrap();
    wait(9.99).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing");
    wait(0.02).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
}

#[tokio::test(start_paused = true)]
async fn every_word_starts_the_time_anew_and_so_does_its_registration() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    for status in ["passing", "warning", "critical", "passing"] {
        rig.heartbeat(WEB, status, "").await;
        assert_eq!(rig.said(WEB), status);
        wait(9.0).await;
    }
    let mut tagged = web();
    tagged["Tags"] = json!(["blue"]);
    tagged["Check"]["Status"] = json!("passing");
    for again in [web(), tagged, web()] {
        rig.put(again).await.unwrap();
        rig.publish().await;
        assert_eq!(rig.said(WEB), "passing");
        wait(9.9).await;
    }
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing");
    wait(0.11).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
    // To be registered again is not to be heard of.
    rig.put(web()).await.unwrap();
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
    wait(20.0).await;
    rig.publish().await;
    assert_eq!(rig.transitions().len(), 5);
}

#[tokio::test(start_paused = true)]
async fn a_check_registered_by_itself_starts_its_time_anew_too() {
    let rig = Rig::new().await;
    let check = json!({"ID": "up", "Name": "up", "TTL": "10s"});
    rig.put_check(check.clone()).await.unwrap();
    rig.heartbeat("up", "passing", "").await;
    for _ in 0..3 {
        wait(9.9).await;
        rig.put_check(check.clone()).await.unwrap();
    }
    wait(9.9).await;
    rig.publish().await;
    assert_eq!(rig.said("up"), "passing");
    wait(0.11).await;
    rig.publish().await;
    assert_eq!(rig.said("up"), "critical TTL expired");
}

#[tokio::test(start_paused = true)]
async fn another_time_to_live_begins_with_its_registration() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    wait(9.0).await;
    let mut shorter = web();
    shorter["Check"]["TTL"] = json!("2s");
    rig.put(shorter).await.unwrap();
    wait(1.9).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing");
    wait(0.11).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
}

#[tokio::test(start_paused = true)]
async fn a_word_is_on_disk_when_it_is_answered_and_an_output_is_published_later() {
    let rig = Rig::new().await;
    rig.put(json!({"ID": "web-1", "Name": "web", "Check": {"TTL": "1h"}})).await.unwrap();
    rig.agent.heartbeat(WEB, Health::Passing, "one").await.unwrap();
    assert_eq!(rig.said(WEB), "passing one");
    rig.agent.heartbeat(WEB, Health::Passing, "two").await.unwrap();
    let publishing = Arc::clone(&rig.agent).publish(rig.stop.clone());
    drop(tokio::time::timeout(publish::SAY_EVERY + Duration::from_millis(1), publishing).await);
    assert_eq!(rig.said(WEB), "passing two");
}

#[tokio::test(start_paused = true)]
async fn a_long_output_is_cut_and_says_so() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", &"x".repeat(passive::MAX_OUTPUT)).await;
    assert_eq!(rig.row(WEB).output.len(), passive::MAX_OUTPUT);
    rig.heartbeat(WEB, "warning", &"é".repeat(2048).replace("éé", "éxé")).await;
    let row = rig.row(WEB);
    let (kept, output) = row.output.split_once(" ... ").unwrap();
    assert!(kept.len() <= 4096 && kept.len() > 4094);
    assert_eq!(output, format!("(captured {} of 5120 bytes)", kept.len()));
    let check = json!({"TTL": "10s", "OutputMaxSize": 4, "CheckID": "short"});
    rig.put(json!({"ID": "web-2", "Name": "web", "Check": check})).await.unwrap();
    rig.heartbeat("short", "passing", "12345").await;
    assert_eq!(rig.said("short"), "passing 1234 ... (captured 4 of 5 bytes)");
}

#[tokio::test(start_paused = true)]
async fn no_restart_lets_a_check_expire_and_none_revives_one() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "well").await;
    wait(9.0).await;
    let rig = rig.restarted_after(100.0).await;
    assert_eq!(rig.said(WEB), "passing well");
    // The heartbeat that was due meanwhile found nobody.
    wait(9.9).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing well");
    wait(0.2).await;
    rig.publish().await;
    let expired = "critical TTL expired (last output before timeout follows): well";
    assert_eq!(rig.said(WEB), expired);
    let rig = rig.restarted().await;
    wait(30.0).await;
    rig.publish().await;
    assert_eq!((rig.said(WEB).as_str(), rig.transitions().len()), (expired, 0));
    rig.heartbeat(WEB, "passing", "").await;
    assert_eq!(rig.said(WEB), "passing");
}

#[tokio::test(start_paused = true)]
async fn a_process_that_was_stopped_gives_the_whole_time_again() {
    let rig = Rig::new().await.without_guard();
    rig.put(web()).await.unwrap();
    rig.put(json!({"ID": "web-2", "Name": "web", "Check": {"TTL": "1m"}})).await.unwrap();
    for check in [WEB, "service:web-2"] {
        rig.heartbeat(check, "passing", "").await;
    }
    // All at once, as for a process that is continued.
    tokio::time::advance(Duration::from_secs(59)).await;
    rig.publish().await;
    wait(9.9).await;
    rig.publish().await;
    assert_eq!(
        (rig.said(WEB).as_str(), rig.said("service:web-2").as_str()),
        ("passing", "passing")
    );
    wait(0.2).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
    wait(49.0).await;
    rig.publish().await;
    assert_eq!(rig.said("service:web-2"), "passing");
    wait(1.0).await;
    rig.publish().await;
    assert_eq!(rig.said("service:web-2"), "critical TTL expired");
}

/// A backup that is to report within 25 hours.
fn backup() -> Value {
    json!({"ID": "backup", "Name": "backup", "Check": {"TTL": "25h", "Status": "passing"}})
}

const BACKUP: &str = "service:backup";

const HOUR: f64 = 3600.0;

#[tokio::test(start_paused = true)]
async fn daily_restarts_keep_no_silent_check_alive() {
    let mut rig = Rig::new().await;
    rig.put(backup()).await.unwrap();
    // The first time it has never been heard of.
    for _ in 0..2 {
        wait(24.0 * HOUR).await;
        rig = rig.restarted_after(HOUR).await;
        wait(0.9 * HOUR).await;
        rig.publish().await;
        assert!(rig.said(BACKUP).starts_with("passing"), "{}", rig.said(BACKUP));
        wait(0.2 * HOUR).await;
        rig.publish().await;
        assert!(rig.said(BACKUP).starts_with("critical TTL expired"), "{}", rig.said(BACKUP));
        rig.heartbeat(BACKUP, "passing", "42 GB").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_killed_daemon_remembers_long_times_and_takes_none_away() {
    let mut rig = Rig::new().await;
    rig.put(backup()).await.unwrap();
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    // Time passes only while the daemon runs, however often it is killed.
    for _ in 0..4 {
        wait(6.0 * HOUR).await;
        rig = rig.killed().await;
        rig.publish().await;
        assert_eq!(rig.said(BACKUP), "passing");
    }
    wait(0.9 * HOUR).await;
    rig.publish().await;
    assert_eq!(rig.said(BACKUP), "passing");
    wait(0.2 * HOUR).await;
    rig.publish().await;
    assert_eq!(rig.said(BACKUP), "critical TTL expired");
    for check in [BACKUP, WEB] {
        rig.heartbeat(check, "passing", "").await;
    }
    wait(9.0).await;
    let rig = rig.killed().await;
    wait(9.9).await;
    rig.publish().await;
    assert_eq!((&*rig.said(BACKUP), &*rig.said(WEB)), ("passing", "passing"));
    wait(0.2).await;
    rig.publish().await;
    assert_eq!((&*rig.said(BACKUP), &*rig.said(WEB)), ("passing", "critical TTL expired"));
}

#[tokio::test(start_paused = true)]
async fn only_a_heartbeat_or_a_registration_of_the_check_itself_starts_its_time_again() {
    let rig = Rig::new().await;
    let mut web = web();
    web["Port"] = json!(80);
    rig.put(web.clone()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    wait(3.0).await;
    rig.put_check(json!({"ID": "other", "Name": "other", "ServiceID": "web-1", "TTL": "1h"}))
        .await
        .unwrap();
    wait(3.0).await;
    web.as_object_mut().unwrap().remove("Check");
    web["Tags"] = json!(["blue"]);
    web["Port"] = json!(81);
    rig.put(web).await.unwrap();
    wait(3.9).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing");
    wait(0.2).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
}

#[tokio::test(start_paused = true)]
async fn a_reload_does_not_start_the_time_again() {
    let rig = Rig::new().await;
    let at = |port: u16| {
        let one =
            configured::assigned("up", &rollcall_probe::ProbeSpec::Ttl(Duration::from_secs(10)));
        let mut registration = configured::registration("web", "web-1", &[]);
        registration.instance.endpoint.port = port;
        vec![Registration { checks: vec![one], ..registration }]
    };
    rig.agent.configure(at(80)).await;
    rig.heartbeat("web-1:up", "passing", "").await;
    wait(9.0).await;
    rig.agent.configure(at(81)).await;
    wait(0.9).await;
    rig.publish().await;
    assert_eq!(rig.said("web-1:up"), "passing");
    wait(0.2).await;
    rig.publish().await;
    assert_eq!(rig.said("web-1:up"), "critical TTL expired");
}

#[tokio::test(start_paused = true)]
async fn a_time_of_decades_is_no_danger() {
    const DAY: Duration = Duration::from_secs(86_400);
    let rig = Rig::new().await;
    let check = json!({"TTL": "26280h", "Status": "passing"});
    rig.put(json!({"ID": "web-1", "Name": "web", "Check": check})).await.unwrap();
    rig.put(json!({"ID": "web-2", "Name": "web", "Check": {"TTL": "876000h"}})).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    // In leaps, since the clock of heartbeats is written down every minute.
    for _ in 0..109 {
        tokio::time::advance(10 * DAY).await;
        rig.publish().await;
        assert_eq!(rig.said(WEB), "passing");
    }
    tokio::time::advance(4 * DAY).await;
    tokio::time::sleep(2 * DAY).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
}

#[tokio::test(start_paused = true)]
async fn one_that_has_gone_does_not_expire() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    rig.agent.deregister("web-1").await.unwrap();
    wait(20.0).await;
    rig.publish().await;
    assert_eq!(rig.transitions().len(), 1);
}

/// Heartbeats at random times; each check is then silent and must be critical within 20 ms.
#[tokio::test(start_paused = true)]
async fn thousands_expire_on_time() {
    const TTL: Duration = Duration::from_secs(10);
    let checks: u64 = rollcall_testing::size(5_000, 100_000);
    let rig = Rig::new().await;
    let one = configured::assigned("up", &rollcall_probe::ProbeSpec::Ttl(TTL));
    let registrations = (0..checks).map(|n| {
        let bare = configured::registration("web", &format!("web-{n}"), &[]);
        Registration { checks: vec![one.clone()], ..bare }
    });
    // They have all expired before.
    let expired = || Known {
        verdict: Verdict::Critical,
        since: None,
        streak: None,
        output: None,
        is_reported: true,
        is_held: false,
    };
    let key = |n: u64| CheckKey {
        instance: format!("web-{n}").parse().unwrap(),
        check: "up".parse().unwrap(),
    };
    rig.check_table.remember((0..checks).map(|n| (key(n), Some(expired()))));
    rig.check_table.replace(registrations).await;
    // Spread over nine seconds, in another order than they were registered.
    let at = |n: u64| Duration::from_micros(n.wrapping_mul(0x9E37_79B9_7F4A_7C15) % 9_000_000);
    let again = (0..checks).step_by(50).map(|n| (at(n + checks), key(n)));
    let mut beats: Vec<_> = (0..checks).map(|n| (at(n), key(n))).chain(again).collect();
    beats.sort();
    let start = tokio::time::Instant::now();
    let mut last = HashMap::new();
    for (at, key) in beats {
        tokio::time::sleep_until(start + at).await;
        let (heard, taken) = Heartbeat::new(key.clone(), Health::Passing, "".into());
        rig.agent.heartbeats.queue.send(heard).await.unwrap();
        taken.await.unwrap();
        last.insert(key, tokio::time::Instant::now());
    }
    let dirty = rig.check_table.dirty();
    assert_eq!(dirty.take_changed().len(), last.len());
    let mut critical = 0;
    while critical < last.len() {
        dirty.wait().await;
        let now = tokio::time::Instant::now();
        for key in dirty.take_changed() {
            let late = now - last[&key];
            assert!(late >= TTL && late <= TTL + Duration::from_millis(20), "{key}: {late:?}");
            critical += 1;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_can_be_heard_of_as_soon_as_its_registration_is_there() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    let busy = rig.agent.reconciler.turn.write().await;
    let check = json!({"ID": "late", "Name": "late", "ServiceID": "web-1", "TTL": "10s"});
    let (registered, heard, ()) = tokio::join!(
        rig.put_check(check),
        rig.agent.heartbeat("late", Health::Passing, ""),
        async {
            drop(busy);
        }
    );
    registered.and(heard).unwrap();
    rig.publish().await;
    assert_eq!(rig.said("late"), "passing");
}

#[tokio::test(start_paused = true)]
async fn a_hint_that_the_sender_is_gone_leaves_three_seconds_unless_it_has_been_heard_since() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    let earlier = tokio::time::Instant::now();
    wait(1.0).await;
    rig.heartbeat(WEB, "passing", "").await;
    let last = tokio::time::Instant::now();
    rig.agent.heartbeats.suspect(WEB, earlier);
    wait(4.0).await;
    rig.agent.heartbeats.suspect(WEB, last);
    wait(2.99).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing");
    // A second hint gives it no more time.
    rig.agent.heartbeats.suspect(WEB, last);
    wait(0.02).await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "critical TTL expired");
}
