//! Runs that are few and far between start together, in slots.

use std::collections::BTreeSet;

use rollcall_model::Tripwire;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const MILLI: Duration = Duration::from_millis(1);

/// A check of a host of its own.
fn pod(port: u16, schedule: Schedule) -> Registration {
    let mut registration = registration(port, schedule);
    let [high, low] = port.to_be_bytes();
    registration.instance.endpoint.host = format!("10.0.{high}.{low}").parse().unwrap();
    registration
}

/// The starts of these ports, in order, without the first of each, which has no slot.
fn later_starts(rig: &Rig, ports: u16) -> Vec<Instant> {
    let mut all: Vec<_> = (1..=ports).flat_map(|port| rig.starts(port).split_off(1)).collect();
    all.sort_unstable();
    all
}

/// How many of these moments come after a pause.
fn wake_ups(moments: &[Instant]) -> usize {
    1 + moments.windows(2).filter(|pair| pair[1] - pair[0] > MILLI * 3).count()
}

#[tokio::test(start_paused = true)]
async fn the_probes_of_a_node_start_once_a_second_and_none_is_late_or_lost() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace((1..=110).map(|port| pod(port, schedule(TEN)))).await;
    sleep(TEN * 101).await;
    let starts = later_starts(&rig, 110);
    assert!((10_950..=11_050).contains(&starts.len()), "{}", starts.len());
    assert!(wake_ups(&starts) <= 1100, "{}", wake_ups(&starts));
    #[expect(clippy::cast_precision_loss, reason = "a few thousand")]
    let lag = rig.metrics.lag.get_sample_sum() / rig.metrics.lag.get_sample_count() as f64;
    assert!(lag < 0.01, "{lag}");
    assert_eq!(rig.metrics.skipped(Skip::Late) + rig.metrics.skipped(Skip::Overrun), 0);
}

/// With hosts that share checks, so that a check finds now one slot free and now another.
#[tokio::test(start_paused = true)]
async fn gaps_vary_but_no_more_than_by_jitter() {
    for interval in [SECOND, SECOND * 7, TEN, TEN * 6] {
        let rig = Rig::new(SETTINGS, |_, _| OK);
        let on_three_hosts = |port| {
            let mut check = registration(port, schedule(interval));
            check.instance.endpoint.host = format!("10.0.0.{}", port % 3).parse().unwrap();
            check
        };
        rig.check_table.replace((1..=30).map(on_three_hosts)).await;
        sleep(interval * 100).await;
        for port in 1..=30 {
            let (shortest, longest) = gaps(&rig.starts(port)[2..]);
            assert!(shortest + MILLI * 10 >= interval * 9 / 10, "{shortest:?} of {interval:?}");
            assert!(longest <= interval * 11 / 10 + MILLI * 10, "{longest:?} of {interval:?}");
            assert!(longest >= shortest + interval / 20, "{shortest:?} to {longest:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_with_many_checks_gets_no_burst() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace((1..=200).map(|port| registration(port, schedule(TEN)))).await;
    sleep(TEN * 20).await;
    let starts = later_starts(&rig, 200);
    // Two on average, and six deviations more by chance. All of a second would be twenty.
    assert!(starts.windows(12).all(|some| some[11] - some[0] > SECOND / 10));
}

#[tokio::test(start_paused = true)]
async fn a_server_with_many_names_gets_no_burst() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    let named = |port| {
        let mut check = registration(port, schedule(TEN));
        check.instance.endpoint.host = format!("shop-{port}.example.com").parse().unwrap();
        check
    };
    rig.check_table.replace((1..=200).map(named)).await;
    sleep(TEN * 20).await;
    let starts = later_starts(&rig, 200);
    assert!(starts.windows(12).all(|some| some[11] - some[0] > SECOND / 10));
}

#[tokio::test(start_paused = true)]
async fn the_probes_of_a_slot_start_one_after_the_other_but_do_not_wait_for_one_that_hangs() {
    let rig = Rig::new(SETTINGS, |_, _| Act::Finds(SECOND * 2, Outcome::Success));
    rig.check_table.replace((1..=110).map(|port| pod(port, schedule(TEN)))).await;
    sleep(TEN * 10).await;
    let mut starts = later_starts(&rig, 110);
    starts.retain(|at| *at > rig.began + TEN * 3);
    assert!(starts.len() > 700);
    assert!(starts.windows(2).all(|pair| pair[1] - pair[0] >= MILLI));
    let behind = |at: &Instant| (*at - rig.began).subsec_millis();
    assert!(starts.iter().all(|at| behind(at) < 70), "{:?}", starts.iter().map(behind).max());
}

#[tokio::test(start_paused = true)]
async fn confirmations_keep_their_spacing() {
    let rig = Rig::new(SETTINGS, |_, number| if number > 3 { FAILS } else { OK });
    let pace = Pace { tripwire: Tripwire::Off, ..Pace::default() };
    let confirming = Schedule { pace, ..schedule(TEN) };
    rig.check_table.replace((1..=50).map(|port| pod(port, confirming))).await;
    sleep(TEN * 5).await;
    for port in 1..=50 {
        let (shortest, longest) = gaps(&rig.starts(port)[3..6]);
        assert!(shortest >= SECOND / 3 && longest <= SECOND / 3 + MILLI * 2, "{longest:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_run_is_announced_for_when_it_starts() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace((1..=20).map(|port| pod(port, schedule(TEN)))).await;
    sleep(TEN * 3 + SECOND / 4).await;
    let now = Instant::now();
    let checks = rig.check_table.checks();
    let announced: Vec<_> = checks.iter().map(|it| it.slot.read().next_run.unwrap()).collect();
    sleep(TEN * 2).await;
    for (check, announced) in checks.iter().zip(announced) {
        let starts = rig.starts(check.target.endpoint().port);
        let start = *starts.iter().find(|at| **at > now).unwrap() - rig.began;
        let off = start.abs_diff(announced.since(Timestamp::from_seconds(WALL)));
        assert!(off <= MILLI * 15, "{off:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn reloads_move_no_run_out_of_its_slot() {
    let starts = async |reloads: bool| {
        let rig = Rig::new(SETTINGS, |_, _| OK);
        for round in 0..200 {
            let timeout = SECOND * (1 + round % 2 * u32::from(reloads));
            let checks = (1..=20).map(|port| pod(port, Schedule { timeout, ..schedule(TEN) }));
            rig.check_table.replace(checks).await;
            sleep(MILLI * 330).await;
        }
        let seconds =
            |port| rig.starts(port).iter().map(|at| (*at - rig.began).as_secs()).collect();
        let on_time = |at: &Instant| (*at - rig.began).subsec_millis() < 20;
        let share = later_starts(&rig, 20).into_iter().filter(on_time).count();
        ((1..=20).map(seconds).collect::<Vec<Vec<_>>>(), share)
    };
    assert_eq!(starts(true).await, starts(false).await);
}

#[tokio::test(start_paused = true)]
async fn runs_keep_their_times_without_jitter_with_a_fixed_delay_and_on_a_busy_thread() {
    let delayed = Schedule { pace: Pace { fixed_delay: true, ..Pace::STEADY }, ..schedule(TEN) };
    let exact = Schedule { jitter: 0.0, ..schedule(TEN) };
    for (schedule, count) in [(exact, 100), (delayed, 100), (schedule(TEN), 2100)] {
        let rig = Rig::new(SETTINGS, |_, _| OK);
        rig.check_table.replace((1..=count).map(|port| pod(port, schedule))).await;
        sleep(TEN * 3).await;
        let starts = later_starts(&rig, count);
        let in_slots = starts.iter().filter(|at| (**at - rig.began).subsec_millis() < 50).count();
        assert!(in_slots * 8 < starts.len(), "{in_slots} of {} with {schedule:?}", starts.len());
    }
}

#[tokio::test(start_paused = true)]
async fn slots_return_when_most_checks_have_gone() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    for count in [2100, 50] {
        rig.check_table.replace((1..=count).map(|port| pod(port, schedule(TEN)))).await;
        sleep(TEN * 3).await;
    }
    sleep(TEN).await;
    let last = |port| (*rig.starts(port).last().unwrap() - rig.began).subsec_millis();
    assert!((1..=50).all(|port| last(port) < 50));
}

#[tokio::test(start_paused = true)]
async fn tripwires_are_renewed_together_but_not_beside_probes() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    let pace = Pace { tripwire: Tripwire::On, ..Pace::STEADY };
    let held = Schedule { pace, ..schedule(TEN) };
    rig.check_table.replace((1..=50).map(|port| pod(port, held))).await;
    sleep(HOUR * 2).await;
    let probes: BTreeSet<_> = later_starts(&rig, 50).into_iter().collect();
    for port in 1..=50 {
        let renewals = rig.holds(port).split_off(1);
        assert!(!renewals.is_empty());
        for at in renewals {
            assert!((875..880).contains(&(at - rig.began).subsec_millis()));
            assert_eq!(probes.range(at - MILLI * 50..at + MILLI * 50).count(), 0);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_that_is_changed_a_thousand_times_holds_up_no_slot() {
    let rig = Rig::new(SETTINGS, |port, _| if port == 2 { Act::Hangs } else { OK });
    let hanging = || pod(2, Schedule { jitter: 0.0, timeout: HOUR * 9, ..schedule(TEN) });
    let changed = |round| pod(1, Schedule { timeout: SECOND + MILLI * round, ..schedule(HOUR) });
    rig.check_table.replace([changed(0), hanging()]).await;
    while rig.starts(1).len() < 3 {
        sleep(SECOND).await;
    }
    for round in 1..=1000 {
        rig.check_table.replace([changed(round), hanging()]).await;
        sleep(MILLI).await;
    }
    sleep(HOUR * 6 / 5).await;
    assert!((rig.starts(1)[3] - rig.began).subsec_millis() < 5);
}
