//! Checks whose interval is counted from the end of a probe.

use super::*;

fn delayed(interval: Duration) -> Schedule {
    let pace = Pace { fixed_delay: true, ..Pace::STEADY };
    Schedule { timeout: interval * 4, jitter: 0.0, pace, ..schedule(interval) }
}

/// Checks the time between starts, which the tick makes inexact.
#[track_caller]
fn assert_gaps(starts: &[Instant], expected: &[Duration]) {
    assert!(starts.len() > expected.len(), "{}", starts.len());
    for (pair, expected) in starts.windows(2).zip(expected) {
        let gap = pair[1] - pair[0];
        assert!(gap.abs_diff(*expected) <= SETTINGS.tick, "{gap:?}, not {expected:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_run_is_an_interval_after_the_end_of_the_last() {
    let took = [3, 0, 10, 35, 7].map(Duration::from_secs);
    let rig = Rig::new(SETTINGS, move |_, n| Act::Finds(took[(n - 1) % 5], Outcome::Success));
    rig.check_table.replace(vec![registration(1, delayed(TEN))]).await;
    sleep(TEN * 60).await;
    assert_gaps(&rig.starts(1), &took.repeat(5).iter().map(|took| *took + TEN).collect::<Vec<_>>());
    for skip in [Skip::Overrun, Skip::Late] {
        assert_eq!(rig.metrics.skipped(skip), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_probe_outside_the_schedule_counts_as_well() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace(vec![registration(1, delayed(TEN))]).await;
    sleep(TEN).await;
    let first = rig.starts(1)[0];
    tokio::time::sleep_until(first + TEN * 7 / 10).await;
    let listed = rig.check_table.list();
    assert!(rig.check_table.recheck(&listed[0].checks[0].key()).await);
    sleep(TEN * 2).await;
    assert_gaps(&rig.starts(1), &[TEN * 7 / 10, TEN]);
}

#[tokio::test(start_paused = true)]
async fn registering_again_leaves_the_next_run_where_it_was() {
    let rig = Rig::new(SETTINGS, |_, _| Act::Finds(TEN / 2, Outcome::Success));
    let longer = Schedule { timeout: TEN * 2, ..delayed(TEN) };
    rig.check_table.replace(vec![registration(1, delayed(TEN))]).await;
    for number in 0..30 {
        sleep(TEN * 3 / 10).await;
        let schedule = if number % 2 == 0 { longer } else { delayed(TEN) };
        rig.check_table.replace(vec![registration(1, schedule)]).await;
    }
    assert_gaps(&rig.starts(1), &[TEN * 3 / 2; 4]);
}

/// Whatever has been due while the daemon was not running: regular runs and first ones.
#[tokio::test(start_paused = true)]
async fn a_run_missed_during_a_stall_is_made_up_for_if_the_next_is_long_in_coming() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    let hourly = |n| Schedule { timeout: TEN, ..delayed(TEN * 360 + Duration::from_secs(n)) };
    let all = (1..=100).map(|port| registration(port, hourly(port.into())));
    rig.check_table.replace(all).await;
    sleep(TEN / 10).await;
    advance(TEN * 7 / 10).await;
    sleep(TEN * 2).await;
    let is_probed = |port: &u16| !rig.starts(*port).is_empty();
    assert_eq!((1..=100).filter(is_probed).count(), 100, "first runs");
    let before: Vec<usize> = (1..=100).map(|port| rig.starts(port).len()).collect();
    sleep(TEN * 358).await;
    advance(TEN * 20).await;
    sleep(TEN * 2).await;
    let again = (1..=100).filter(|port| rig.starts(*port).len() > before[usize::from(*port) - 1]);
    assert_eq!(again.count(), 100, "regular runs");
    assert_eq!(rig.metrics.skipped(Skip::Late), 0);
}

/// Here by first runs that are all due within ten seconds.
#[tokio::test(start_paused = true)]
async fn runs_without_a_place_are_made_up_for_as_places_become_free() {
    let settings = Settings { max_per_host: 4, ..SETTINGS };
    let rig = Rig::new(settings, |_, _| Act::Hangs);
    let hourly = Schedule { timeout: TEN, ..delayed(TEN * 360) };
    rig.check_table.replace((1..=2000).map(|port| registration(port, hourly))).await;
    sleep(TEN * 30).await;
    let probed = (1..=2000).filter(|port| !rig.starts(*port).is_empty()).count();
    assert!((80..=130).contains(&probed), "as many as there are places: {probed}");
}

#[tokio::test(start_paused = true)]
async fn jitter_spreads_the_pauses_and_keeps_their_mean() {
    let took = Duration::from_secs(3);
    let rig = Rig::new(SETTINGS, move |_, _| Act::Finds(took, Outcome::Success));
    rig.check_table.replace(vec![registration(1, Schedule { jitter: 0.05, ..delayed(TEN) })]).await;
    sleep(TEN * 1000).await;
    let starts = rig.starts(1);
    let pauses: Vec<_> =
        starts[1..].windows(2).map(|pair| (pair[1] - (pair[0] + took)).as_secs_f64()).collect();
    assert!(pauses.iter().all(|pause| (8.99..=11.01).contains(pause)), "{pauses:?}");
    let shorter = pauses.iter().filter(|pause| **pause < 9.7).count();
    let longer = pauses.iter().filter(|pause| **pause > 10.3).count();
    assert!(shorter.min(longer) * 6 > pauses.len(), "{shorter} and {longer} of {}", pauses.len());
    let mean = pauses.iter().sum::<f64>() / f64::from(u32::try_from(pauses.len()).unwrap());
    assert!((mean - 10.0).abs() < 0.01, "{mean}");
}
