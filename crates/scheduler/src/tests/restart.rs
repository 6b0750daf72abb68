//! Checks that continue after a restart.

use rollcall_judge::{Streak, Verdict};
use rollcall_model::{Cause, CheckKey};
use rollcall_monitor::checks::checkpoint::Known;

use super::*;

/// Has the check table remember a check: its verdict, its failures in a row, and how many milliseconds
/// before the start the last of them was.
fn remember(rig: &Rig, port: u16, verdict: Verdict, failures: i32, ago: i64) {
    let instance = format!("web-{port}").parse().unwrap();
    let last = Timestamp::from_millis(WALL * 1000 - ago);
    let streak = Some((Streak::new(-failures), last));
    let since = Some(last);
    let known = Known { verdict, since, streak, output: None, is_reported: false, is_held: false };
    rig.check_table.remember([(CheckKey { instance, check: "up".parse().unwrap() }, Some(known))]);
}

/// How many failures in a row it takes until a check is critical that was passing and had failed
/// twice, and when its first probe starts.
async fn failures_until_critical(ago: i64, schedule: Schedule) -> (u32, Duration) {
    let rig = Rig::new(SETTINGS, |_, _| FAILS);
    remember(&rig, 1, Verdict::Passing, 2, ago);
    rig.check_table.replace(vec![registration(1, schedule)]).await;
    sleep(TEN * 10).await;
    assert_eq!(rig.told(), ["web-1:up passing to critical (status)"]);
    let Cause::Probe { consecutive, .. } = rig.events.after(0)[0].transition.cause else {
        panic!("not a probe");
    };
    (consecutive, rig.starts(1)[0] - rig.began)
}

#[tokio::test(start_paused = true)]
async fn failures_before_a_missed_run_are_counted_but_do_not_decide() {
    let steady = Schedule { jitter: 0.0, ..schedule(TEN) };
    let (_, next) = failures_until_critical(0, steady).await;
    let before = i64::try_from(TEN.abs_diff(next).as_millis()).unwrap();
    let failures = async |ago, schedule| failures_until_critical(ago, schedule).await.0;
    assert_eq!(failures(before - 10, steady).await, 3, "the last run took place");
    assert_eq!(failures(before + 10, steady).await, 5, "the last run was missed");
    assert_eq!(failures(86_400_000, steady).await, 5);
    assert_eq!(failures(-86_400_000, steady).await, 5, "the clock was wrong");
    let delayed = Schedule { initial_delay: TEN * 2, ..steady };
    assert_eq!(failures(0, delayed).await, 5, "runs are left out after the start");
    let confirmed = Schedule { pace: Pace::default(), ..steady };
    assert_eq!(failures(0, confirmed).await, 5, "the failure was to be confirmed at once");
}

#[tokio::test(start_paused = true)]
async fn a_fixed_delay_is_counted_from_the_last_run_before_the_restart() {
    let pace = Pace { fixed_delay: true, ..Pace::STEADY };
    let delayed = Schedule { jitter: 0.0, pace, ..schedule(TEN) };
    for (ago, failures, first) in [(100, 3, 9_900), (7_300, 3, 2_700), (47_300, 5, 2_700)] {
        let (found, next) = failures_until_critical(ago, delayed).await;
        let first = Duration::from_millis(first);
        assert!(next.abs_diff(first) <= SETTINGS.tick, "{next:?}, not {first:?}");
        assert_eq!(found, failures, "{ago}");
    }
}

/// Until then, nobody knows how long the last probe took.
#[tokio::test(start_paused = true)]
async fn a_run_after_a_long_probe_is_not_taken_for_missed() {
    let pace = Pace { fixed_delay: true, ..Pace::STEADY };
    let delayed = Schedule { jitter: 0.0, pace, timeout: TEN, ..schedule(TEN) };
    for (ago, failures) in [(12_000, 3), (19_000, 3), (21_000, 5)] {
        assert_eq!(failures_until_critical(ago, delayed).await.0, failures, "{ago}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_a_check_with_a_long_interval_is_probed_soon() {
    let rig = Rig::new(SETTINGS, |_, _| FAILS);
    (1..=20).for_each(|port| remember(&rig, port, Verdict::Passing, 0, 1000));
    let hourly = Schedule { timeout: TEN, ..schedule(TEN * 360) };
    rig.check_table.replace((1..=20).map(|port| registration(port, hourly))).await;
    sleep(TEN + SETTINGS.tick).await;
    assert!((1..=20).all(|port| rig.starts(port).len() == 1));
}

#[tokio::test(start_paused = true)]
async fn after_a_long_time_a_critical_target_is_probed_with_the_next_run() {
    let rig = Rig::new(SETTINGS, |_, _| FAILS);
    (1..=20).for_each(|port| remember(&rig, port, Verdict::Critical, 100, 3_600_000));
    let backs_off = pacing::lively(TEN);
    rig.check_table.replace((1..=20).map(|port| registration(port, backs_off))).await;
    sleep(TEN + SETTINGS.tick).await;
    assert!((1..=20).all(|port| rig.starts(port).len() == 1));
}
