//! The share of time in which a check fails does not depend on how it is probed.

use rand::{RngExt as _, SeedableRng as _, rngs::Xoshiro256PlusPlus};

use rollcall_monitor::state::Times;

use super::{pacing::lively, *};

const MINUTE: Duration = Duration::from_secs(60);

fn times(rig: &Rig) -> Times {
    rig.check_table.checks()[0].class.slot.time.read()
}

/// Lets time pass. Returns how many seconds of it were observed and failing.
async fn during(rig: &Rig, time: Duration) -> (f64, f64) {
    let before = times(rig);
    sleep(time).await;
    let after = times(rig);
    let grown = |of: fn(&Times) -> Duration| of(&after).checked_sub(of(&before)).unwrap();
    (grown(|times| times.observed).as_secs_f64(), grown(|times| times.failing).as_secs_f64())
}

/// Registers these ports, of which the third is dead, and waits until each has a result.
async fn with_third_dead(ports: [u16; 3], interval: Duration) -> Rig {
    let rig = Rig::new(SETTINGS, |port, _| if port == 3 { FAILS } else { OK });
    rig.check_table.replace(ports.map(|port| registration(port, lively(interval)))).await;
    sleep(TEN * 2).await;
    rig
}

#[tokio::test(start_paused = true)]
async fn one_dead_instance_of_three_reads_a_third_in_every_scrape_of_an_hour() {
    for interval in [TEN, MINUTE * 60] {
        let rig = with_third_dead([1, 2, 3], interval).await;
        for scrape in 0..240 {
            let (observed, failing) = during(&rig, MINUTE / 4).await;
            assert_eq!((observed, failing), (45.0, 15.0), "{interval:?}, {scrape}");
        }
        if interval == TEN {
            assert!(rig.starts(3).len() * 3 < rig.starts(1).len(), "it has backed off");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_failure_counts_one_interval_however_it_is_confirmed() {
    // One lost probe, and three that make the target critical.
    for (schedule, failures) in [(schedule(TEN), 1), (lively(TEN), 1), (lively(TEN), 3)] {
        let fails = move |n| (10..10 + failures).contains(&n);
        let rig = Rig::new(SETTINGS, move |_, n| if fails(n) { FAILS } else { OK });
        rig.check_table.replace([registration(1, schedule)]).await;
        let (_, failing) = during(&rig, MINUTE * 5).await;
        assert!((9.0..=11.0).contains(&failing), "{failing} with {failures} of {schedule:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_probe_of_an_hourly_check_counts_a_minute() {
    let rig = Rig::new(SETTINGS, |_, n| if n == 3 { FAILS } else { OK });
    rig.check_table.replace([registration(1, lively(MINUTE * 60))]).await;
    let (_, failing) = during(&rig, MINUTE * 240).await;
    assert!((failing - 60.0).abs() < 0.01, "{failing}");
}

#[tokio::test(start_paused = true)]
async fn a_target_that_fails_a_fifth_of_its_requests_reads_a_fifth() {
    for schedule in [schedule(TEN), lively(TEN)] {
        let random = Mutex::new(Xoshiro256PlusPlus::seed_from_u64(1));
        let fails = move || random.lock().unwrap().random_bool(0.2);
        let rig = Rig::new(SETTINGS, move |_, _| if fails() { FAILS } else { OK });
        rig.check_table.replace([registration(1, schedule)]).await;
        let (observed, failing) = during(&rig, TEN * 4000).await;
        assert!((0.18..=0.22).contains(&(failing / observed)), "{failing} of {observed}");
    }
}

#[tokio::test(start_paused = true)]
async fn maintenance_is_left_out() {
    let rig = with_third_dead([1, 2, 3], TEN).await;
    rig.check_table.maintain("web-3", Some("new disk".into())).await.unwrap();
    sleep(SETTINGS.tick).await;
    assert_eq!(during(&rig, MINUTE * 10).await, (1200.0, 0.0));
    rig.check_table.maintain_node(Some("moving".into())).await;
    sleep(SETTINGS.tick).await;
    assert_eq!(during(&rig, MINUTE * 10).await, (0.0, 0.0));
    rig.check_table.maintain("web-3", None).await.unwrap();
    rig.check_table.maintain_node(None).await;
    sleep(TEN * 2).await;
    assert_eq!(during(&rig, MINUTE).await, (180.0, 60.0));
}

#[tokio::test(start_paused = true)]
async fn targets_that_go_leave_their_time_and_those_that_change_count_once() {
    let rig = with_third_dead([1, 2, 3], TEN).await;
    let replace = async |ports: [u16; 3], interval| {
        let before = times(&rig);
        rig.check_table.replace(ports.map(|port| registration(port, lively(interval)))).await;
        assert_eq!(times(&rig), before);
        sleep(MINUTE).await;
    };
    replace([1, 2, 3], TEN * 2).await;
    assert_eq!(during(&rig, MINUTE).await, (180.0, 60.0));
    replace([4, 5, 6], TEN).await;
    assert_eq!(during(&rig, MINUTE).await, (180.0, 0.0));
}

#[tokio::test(start_paused = true)]
async fn time_without_evidence_is_left_out() {
    let ours = || Act::Finds(Duration::from_millis(1), Outcome::Inconclusive(Reason::Internal));
    let rig = Rig::new(SETTINGS, move |port, n| match (port, n) {
        (1, 1) => OK,
        (2, 1) => FAILS,
        _ => ours(),
    });
    rig.check_table.replace([1, 2, 3].map(|port| registration(port, schedule(TEN)))).await;
    let (observed, failing) = during(&rig, MINUTE * 10).await;
    assert!((18.0..=22.0).contains(&observed), "{observed}");
    assert!((9.0..=11.0).contains(&failing), "{failing}");
}
