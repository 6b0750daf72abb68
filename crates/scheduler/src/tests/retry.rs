//! Failing checks with long intervals.

use super::{
    pacing::{lively, millis},
    *,
};

/// A target that fails from its second probe on, for this long.
fn outage(lasts: Duration) -> Rig {
    let began = std::sync::OnceLock::new();
    Rig::new(SETTINGS, move |_, n| {
        if n > 1 && began.get_or_init(Instant::now).elapsed() < lasts { FAILS } else { OK }
    })
}

/// For how many seconds a check is critical in an outage.
async fn critical_for(lasts: Duration, registration: Registration) -> u64 {
    let rig = outage(lasts);
    rig.check_table.replace(vec![registration]).await;
    while rig.told().len() < 2 {
        sleep(Duration::from_millis(100)).await;
    }
    let took = rig.until_told(3).await;
    assert_eq!(rig.told()[2], "web-1:up critical to passing (ok)");
    (took + Duration::from_millis(500)).as_secs()
}

#[tokio::test(start_paused = true)]
async fn an_hourly_check_does_not_turn_thirteen_seconds_into_an_hour() {
    let (lasts, hourly) = (Duration::from_secs(13), || registration(1, lively(HOUR)));
    assert_eq!(critical_for(lasts, hourly()).await, 20);
    let as_in_consul = with_thresholds(registration(1, schedule(HOUR)), [1, 1, 1], true);
    assert_eq!(critical_for(lasts, as_in_consul).await, 20);
}

#[tokio::test(start_paused = true)]
async fn the_end_of_an_outage_is_seen_late_by_a_quarter_of_its_length_at_most() {
    for seconds in [100, 600, 2000, 7000] {
        let took = critical_for(Duration::from_secs(seconds), registration(1, lively(HOUR))).await;
        assert!((seconds - 1..=seconds * 5 / 4 + 5).contains(&took), "{took} for {seconds}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_successes_that_a_verdict_needs_do_not_take_an_interval_each() {
    let rig = Rig::new(SETTINGS, |_, n| if n <= 3 { FAILS } else { OK });
    let cautious = with_thresholds(registration(1, lively(HOUR)), [3, 3, 3], false);
    rig.check_table.replace(vec![cautious]).await;
    rig.until_told(2).await;
    assert_eq!(millis(&rig.starts(1)), [334, 334, 10_001, 10_001, 10_001]);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_stays_dead_or_never_recovers_for_good_is_soon_probed_hourly_again() {
    for answers in [false, true] {
        let script =
            move |_, n: usize| if answers && n > 3 && n.is_multiple_of(2) { OK } else { FAILS };
        let rig = Rig::new(SETTINGS, script);
        let hourly = registration(1, Schedule { jitter: 0.0, ..lively(HOUR) });
        rig.check_table.replace(vec![with_thresholds(hourly, [2, 3, 3], false)]).await;
        sleep(HOUR * 48).await;
        let gaps = millis(&rig.starts(1));
        assert!((48 + 20..=48 + 34).contains(&gaps.len()), "{gaps:?}");
        assert!(gaps[gaps.len() - 40..].iter().all(|gap| gap.abs_diff(3_600_000) <= 5), "{gaps:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn backoff_leaves_no_gap_of_more_than_two_minutes() {
    for (interval, gap) in [(10, 40), (30, 120), (60, 120), (100, 100)] {
        let rig = Rig::new(SETTINGS, |_, _| FAILS);
        let schedule = Schedule { jitter: 0.0, ..lively(Duration::from_secs(interval)) };
        rig.check_table.replace(vec![registration(1, schedule)]).await;
        sleep(HOUR * 2).await;
        assert_eq!((millis(&rig.starts(1)).pop().unwrap() + 500) / 1000, gap, "{interval}");
    }
}

#[tokio::test(start_paused = true)]
async fn failures_beyond_those_that_are_confirmed_wait_for_their_runs() {
    let rig = outage(HOUR * 100);
    let tolerant = with_thresholds(registration(1, lively(HOUR)), [1, 6, 6], false);
    rig.check_table.replace(vec![tolerant]).await;
    rig.until_told(2).await;
    let starts = rig.starts(1);
    assert!(starts[6] - starts[1] > HOUR * 18 / 10, "{:?}", millis(&starts));
}
