//! Probes beyond the grid, and runs of it that are left out.

use proptest::prelude::*;

use rollcall_model::Extra;

use super::*;

/// Everything that results may change.
pub(super) fn lively(interval: Duration) -> Schedule {
    Schedule { pace: Pace { max_backoff: 4, ..Pace::default() }, ..schedule(interval) }
}

/// Takes its time and finds what it says.
pub(super) fn after(millis: u64, outcome: Outcome) -> Act {
    Act::Finds(Duration::from_millis(millis), outcome)
}

/// Well until the n-th probe, then refusing.
fn dies_at(n: usize) -> impl Fn(u16, usize) -> Act + Send + Sync {
    move |_, number| if number < n { OK } else { FAILS }
}

/// The time between starts, in milliseconds.
pub(super) fn millis(starts: &[Instant]) -> Vec<u128> {
    starts.windows(2).map(|pair| (pair[1] - pair[0]).as_millis()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_confirmed_within_a_second() {
    let rig = Rig::new(SETTINGS, dies_at(3));
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    sleep(TEN * 2 + Duration::from_secs(11)).await;
    let starts = rig.starts(1);
    assert_eq!(millis(&starts[2..5]), [334, 334], "on the tick of a millisecond");
    assert_eq!(rig.told().last().unwrap(), "web-1:up passing to critical (status)");
    assert_eq!(rig.metrics.extra(Extra::Confirm).get(), 2);
    // The grid has not moved.
    sleep(TEN * 2).await;
    let after = rig.starts(1)[5] - starts[2];
    assert!(after > TEN * 89 / 100 && after < TEN * 111 / 100, "{after:?}");
}

#[tokio::test(start_paused = true)]
async fn the_first_failure_of_a_new_hourly_check_is_confirmed_within_a_second() {
    let rig = Rig::new(SETTINGS, |_, _| FAILS);
    rig.check_table.replace(vec![registration(1, lively(TEN * 360))]).await;
    sleep(TEN + Duration::from_secs(1)).await;
    assert_eq!(millis(&rig.starts(1)[..3]), [334, 334]);
    assert_eq!(rig.told(), ["web-1:up unknown to critical (status)"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_hourly_check_whose_name_was_not_resolved_in_time_is_probed_once_more() {
    let unresolved = || after(0, Outcome::Inconclusive(Reason::Dns));
    let rig =
        Rig::new(SETTINGS, move |port, n| if port == 2 || n == 1 { unresolved() } else { OK });
    let hourly = |port| registration(port, lively(TEN * 360));
    rig.check_table.replace(vec![hourly(1), hourly(2)]).await;
    sleep(TEN * 6).await;
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
    for port in [1, 2] {
        let gaps: Vec<_> = millis(&rig.starts(port)).iter().map(|gap| gap / 1000).collect();
        assert_eq!(gaps, [15], "{port}");
    }
}

/// The same check, of an instance that is registered again with another tag.
fn again(schedule: Schedule) -> Registration {
    let mut again = registration(1, schedule);
    again.instance.tags = Arc::new(["again".into()]);
    again
}

#[tokio::test(start_paused = true)]
async fn a_reload_does_not_put_off_a_confirmation() {
    let rig = Rig::new(SETTINGS, dies_at(3));
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    while rig.starts(1).len() < 3 {
        sleep(SETTINGS.tick).await;
    }
    sleep(Duration::from_millis(100)).await;
    rig.check_table.replace(vec![again(lively(TEN))]).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(millis(&rig.starts(1)[2..5]), [334, 334]);
    assert_eq!(rig.told().last().unwrap(), "web-1:up passing to critical (status)");
}

#[tokio::test(start_paused = true)]
async fn a_lost_packet_is_forgiven_as_soon() {
    let rig = Rig::new(SETTINGS, |_, n| if n == 3 { FAILS } else { OK });
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    sleep(TEN * 5).await;
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
    assert_eq!(rig.metrics.extra(Extra::Confirm).get(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_slow_target_is_given_as_much_time_to_confirm() {
    let timeout = Duration::from_secs(2);
    let rig = Rig::new(SETTINGS, |_, n| match n {
        3 => FAILS,
        _ => after(1500, Outcome::Success),
    });
    rig.check_table.replace(vec![registration(1, Schedule { timeout, ..lively(TEN) })]).await;
    sleep(TEN * 6).await;
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
}

#[tokio::test(start_paused = true)]
async fn a_quick_target_that_restarts_is_given_its_whole_timeout_to_answer() {
    let timeout = Duration::from_secs(2);
    let rig = Rig::new(SETTINGS, |_, n| match n {
        3 => FAILS,
        4..=6 => after(900, Outcome::Success),
        _ => OK,
    });
    rig.check_table.replace(vec![registration(1, Schedule { timeout, ..lively(TEN) })]).await;
    sleep(TEN * 6).await;
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_flaps_is_never_asked_more_than_twice_as_often() {
    let rig = Rig::new(SETTINGS, |_, n| if n % 2 == 0 { FAILS } else { OK });
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    sleep(TEN * 1000).await;
    let starts = rig.starts(1);
    assert!(starts.len() > 1500, "confirmed as long as the budget lasts: {}", starts.len());
    for (index, first) in starts.iter().enumerate() {
        for intervals in [1, 10, 100] {
            let within = |at: &&Instant| **at < *first + TEN * intervals;
            let asked = starts[index..].iter().take_while(within).count();
            let bound = 2 * intervals as usize + 3 + 1;
            assert!(asked <= bound, "{asked} in {intervals} intervals");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_target_dead_for_long_is_asked_less_often_until_it_answers() {
    let rig = Rig::new(SETTINGS, |_, n| if (3..60).contains(&n) { FAILS } else { OK });
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    sleep(TEN * 200).await;
    let starts = rig.starts(1);
    let intervals: Vec<u128> = millis(&starts).iter().map(|gap| (gap + 5000) / 10_000).collect();
    assert_eq!(intervals[5..13], [1; 8], "at first as often as ever");
    assert!(intervals[15..22].iter().all(|n| *n == 2), "{intervals:?}");
    assert!(intervals[26..57].iter().all(|n| *n == 4), "{intervals:?}");
    assert!(intervals[59..].iter().all(|n| *n == 1), "at once again: {intervals:?}");
    assert_eq!(rig.metrics.skipped(Skip::Late) + rig.metrics.skipped(Skip::Overrun), 0);
}

#[tokio::test(start_paused = true)]
async fn those_that_are_asked_less_often_stay_spread_out() {
    let rig = Rig::new(SETTINGS, |_, _| FAILS);
    let many = || (1..=400).map(|port| registration(port, lively(TEN)));
    rig.check_table.replace(many()).await;
    sleep(TEN * 100).await;
    let since = Instant::now();
    sleep(TEN * 8).await;
    let mut by_interval = [0; 8];
    for start in (1..=400).flat_map(|port| rig.starts(port)).filter(|at| *at >= since) {
        by_interval[((start - since).as_secs() / 10) as usize] += 1;
    }
    assert!(by_interval.iter().all(|n| (60..=140).contains(n)), "{by_interval:?}");
}

#[tokio::test(start_paused = true)]
async fn an_operator_has_a_target_asked_at_once_and_as_often_as_ever() {
    let rig = Rig::new(SETTINGS, dies_at(1));
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    sleep(TEN * 100).await;
    let (asked, now) = (rig.starts(1).len(), Instant::now());
    let key = rig.check_table.instance("web-1").unwrap().checks[0].key();
    assert!(rig.check_table.recheck(&key).await);
    sleep(TEN * 5).await;
    let starts = rig.starts(1);
    assert!(starts[asked] - now < Duration::from_millis(10));
    assert_eq!(starts.len(), asked + 6);
    let unknown = CheckKey { check: "other".parse().unwrap(), ..key };
    assert!(!rig.check_table.recheck(&unknown).await);
}

#[tokio::test(start_paused = true)]
async fn a_recheck_does_not_bring_the_back_off_forward() {
    // Among this many, some leave out the first run that they may.
    let ports = 1..=20;
    let rig = Rig::new(SETTINGS, dies_at(1));
    let schedule = Schedule { jitter: 0.0, ..lively(TEN) };
    rig.check_table.replace(ports.clone().map(|port| registration(port, schedule))).await;
    sleep(TEN * 3).await;
    for port in ports.clone() {
        let key = rig.check_table.instance(&format!("web-{port}")).unwrap().checks[0].key();
        assert!(rig.check_table.recheck(&key).await);
    }
    let since = Instant::now() + Duration::from_millis(1);
    sleep(TEN * 20).await;
    let runs_at_full_rate = |port| {
        let runs: Vec<_> = rig.starts(port).into_iter().filter(|at| *at > since).collect();
        1 + millis(&runs).iter().take_while(|gap| **gap < 15_000).count()
    };
    assert_eq!(ports.map(runs_at_full_rate).min(), Some(10));
}

/// A target that answers and says when it wants to be asked again.
fn wishes(seconds: u64) -> impl Fn(u16, usize) -> Act + Send + Sync {
    move |_, _| Act::Wishes(Duration::from_secs(seconds))
}

#[tokio::test(start_paused = true)]
async fn a_target_is_asked_again_when_it_wants_within_bounds() {
    // Later than the interval: instead of the next run, or by the one after that.
    for (wish, expected) in [(15, 66..=71), (3600, 50..=51)] {
        let rig = Rig::new(SETTINGS, wishes(wish));
        rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
        sleep(TEN * 101).await;
        let asked = rig.starts(1).len();
        assert!(expected.contains(&asked), "{wish}: {asked}");
    }
    // Sooner: as far as the budget goes.
    let rig = Rig::new(SETTINGS, wishes(4));
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    sleep(TEN * 100).await;
    let asked = rig.starts(1).len();
    assert!((190..=205).contains(&asked), "{asked}");
    // A schedule that is steady knows no wishes, sooner or later.
    for wish in [4, 3600] {
        let rig = Rig::new(SETTINGS, wishes(wish));
        rig.check_table.replace(vec![registration(1, schedule(TEN))]).await;
        sleep(TEN * 100).await;
        let asked = rig.starts(1).len();
        assert!((99..=101).contains(&asked), "{wish}: {asked}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_run_is_told() {
    let rig = Rig::new(SETTINGS, dies_at(4));
    rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
    let next =
        || rig.check_table.instance("web-1").unwrap().checks[0].slot.read().next_run.unwrap();
    for round in 1..40 {
        while rig.starts(1).len() < round {
            sleep(SETTINGS.tick).await;
        }
        sleep(Duration::from_millis(20)).await;
        let (told, asked) = (next(), Instant::now());
        let expected = told.millis() - 1_795_183_200_000;
        // Should it start earlier than that, it is found to have done so.
        let quiet = expected - i64::try_from((asked - rig.began).as_millis()).unwrap() - 10;
        sleep(Duration::from_millis(quiet.try_into().unwrap_or(0))).await;
        while rig.starts(1).len() == round {
            sleep(Duration::from_millis(1)).await;
        }
        let off = expected.abs_diff(asked_at(&rig, round));
        assert!(off <= 6, "round {round}: {off} ms off, told at {asked:?}");
    }
}

/// When the n-th probe started, in milliseconds since the anchor.
fn asked_at(rig: &Rig, n: usize) -> i64 {
    i64::try_from((rig.starts(1)[n] - rig.began).as_millis()).unwrap()
}

proptest! {
    #[test]
    fn whatever_happens_the_budget_holds(
        outcomes in prop::collection::vec((0..4_u8, 0..30_u64), 1..400),
        probes in 0..6_u8,
    ) {
        use rollcall_judge::Machine;
        use super::super::pacing::{Ended, Pacing};
        let pace = Pace { confirm_probes: probes, ..Pace::default() };
        let schedule = Schedule { pace, ..schedule(TEN) };
        let n = |n| NonZeroU32::new(n).unwrap();
        let thresholds = Thresholds::new(n(1), n(3), n(3)).unwrap();
        let (mut pacing, mut machine) = (Pacing::default(), Machine::default());
        let (mut now, mut starts) = (0, Vec::new());
        let whats: Vec<u8> = outcomes.iter().map(|(what, _)| *what).collect();
        for (what, seconds) in outcomes {
            now += i64::try_from(seconds).unwrap() * 250_000;
            let outcome = if what % 2 == 0 { Outcome::Success } else { FAILED };
            machine.observe(&thresholds, outcome);
            let extra = match what {
                2 => pacing.tripped(now, &schedule),
                _ => pacing.after(
                    &Ended {
                        started: now,
                        now,
                        next: now + 10_000_000,
                        outcome,
                        ask_again: (what == 3).then_some(Duration::from_secs(1)),
                        machine: &machine,
                    },
                    &schedule,
                    &thresholds,
                ),
            };
            starts.extend(extra.map(|(start, _)| start));
        }
        for (index, first) in starts.iter().enumerate() {
            for (count, other) in (1_i64..).zip(&starts[index..]) {
                let intervals = (other - first) / 10_000_000;
                let burst = i64::from(probes.max(1));
                // One more, for what the target itself has asked for.
                let wish = i64::from(whats.contains(&3));
                prop_assert!(count <= intervals + 1 + burst + wish, "{count} in {intervals}");
            }
        }
    }
}

const FAILED: Outcome = Outcome::Failure(Reason::Status);

#[tokio::test(start_paused = true)]
async fn a_wish_of_any_length_is_heard_within_bounds() {
    // The largest that are told apart, and those next to the end of 64 bits of microseconds.
    for seconds in [u64::MAX, i64::MAX.unsigned_abs(), 9_223_372_036_854] {
        let rig = Rig::new(SETTINGS, move |_, _| Act::Wishes(Duration::from_secs(seconds)));
        rig.check_table.replace(vec![registration(1, lively(TEN))]).await;
        sleep(TEN * 10).await;
        assert!((4..=6).contains(&rig.starts(1).len()), "{seconds}: {:?}", rig.starts(1));
    }
}

/// What a check does beyond its grid when a probe of it ends like this, with this wish.
fn ends(
    pacing: &mut super::super::pacing::Pacing,
    machine: &mut rollcall_judge::Machine,
    started: i64,
    outcome: Outcome,
    ask_again: Option<Duration>,
) -> Option<(i64, Extra)> {
    let n = |n| NonZeroU32::new(n).unwrap();
    let thresholds = Thresholds::new(n(1), n(3), n(3)).unwrap();
    machine.observe(&thresholds, outcome);
    let ended = super::super::pacing::Ended {
        started,
        now: started + 1000,
        next: started + 10_000_000,
        outcome,
        ask_again,
        machine,
    };
    pacing.after(&ended, &lively(TEN), &thresholds)
}

#[test]
fn who_asks_for_patience_while_failing_is_detected_no_later_than_by_polling() {
    let (mut pacing, mut machine) = Default::default();
    let mut probe = |at, outcome, wish: Option<u64>| {
        let wish = wish.map(Duration::from_secs);
        let extra = ends(&mut pacing, &mut machine, at * 1_000_000, outcome, wish);
        let n = |n| NonZeroU32::new(n).unwrap();
        let thresholds = Thresholds::new(n(1), n(3), n(3)).unwrap();
        (extra.map(|(at, _)| at), pacing.leaves_out(at, &machine, &lively(TEN), &thresholds))
    };
    assert_eq!(probe(100, Outcome::Success, None), (None, false));
    assert_eq!(probe(110, FAILED, Some(3600)), (None, false), "the next run takes place");
    assert_eq!(probe(120, FAILED, Some(2)), (Some(122_000_000), false), "sooner, if it wants to");
    assert_eq!(probe(122, FAILED, Some(3600)), (None, true), "critical, it is left in peace");
}

#[test]
fn wishes_leave_room_to_confirm_a_crash() {
    let (mut pacing, mut machine) = Default::default();
    let soon = Some(Duration::from_secs(2));
    let first = ends(&mut pacing, &mut machine, 100_000_000, Outcome::Success, soon);
    assert_eq!(first, Some((102_000_000, Extra::Asked)));
    let again = ends(&mut pacing, &mut machine, 102_000_000, Outcome::Success, soon);
    assert_eq!(again, None, "one for each run");
    assert!(pacing.tripped(103_000_000, &lively(TEN)).is_some());
    for at in [103, 104] {
        let extra = ends(&mut pacing, &mut machine, at * 1_000_000, FAILED, None);
        assert!(matches!(extra, Some((_, Extra::Confirm))), "{extra:?} at {at}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_check_is_probed_soon_however_long_its_interval_is() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    let hourly = Schedule { jitter: 0.0, ..schedule(HOUR) };
    rig.check_table.replace((1..=50).map(|port| registration(port, hourly))).await;
    sleep(TEN + SETTINGS.tick).await;
    let first = |port| rig.starts(port).first().map(|start| *start - rig.began);
    assert!((1..=50).all(|port| first(port).is_some()));
    let early = (1..=50).filter(|port| first(*port) < Some(TEN / 2)).count();
    assert!((10..=40).contains(&early), "they are spread: {early} in the first half");
    // After that the schedule is as ever.
    sleep(HOUR * 3).await;
    assert!((1..=50).all(|port| (3..=4).contains(&(rig.starts(port).len() - 1))));
}
