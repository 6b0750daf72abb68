//! Idle connections whose end is a hint.

use rollcall_judge::self_health::Seen;
use rollcall_model::{Extra, Tripwire};
use rollcall_probe::{grpc, h2ping, http, tcp};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);

fn watched(interval: Duration) -> Schedule {
    let timeout = Duration::from_secs(2);
    Schedule { pace: Pace::default(), timeout, ..schedule(interval) }
}

/// A check of this kind.
fn checking(spec: &ProbeSpec, port: u16, schedule: Schedule) -> Registration {
    let mut registration = super::registration(port, schedule);
    let definition = Arc::get_mut(&mut registration.checks[0].definition).unwrap();
    definition.probe = Arc::new(Probe::new(spec).unwrap());
    registration
}

/// An HTTP check.
fn registration(port: u16, schedule: Schedule) -> Registration {
    checking(&ProbeSpec::Http(http::HttpSpec::default()), port, schedule)
}

/// A TCP check that asks for a tripwire.
fn silent(port: u16, schedule: Schedule) -> Registration {
    let pace = Pace { tripwire: Tripwire::On, ..schedule.pace };
    super::registration(port, Schedule { pace, ..schedule })
}

/// A target that behaves so while a connection is held, and is well otherwise.
fn hindered(act: fn() -> Act) -> Rig {
    let held = Arc::new(std::sync::OnceLock::<Arc<AtomicUsize>>::new());
    let counter = Arc::clone(&held);
    let is_held = move || counter.get().is_some_and(|held| held.load(Relaxed) > 0);
    let rig = Rig::new(SETTINGS, move |_, _| if is_held() { act() } else { OK });
    held.set(Arc::clone(&rig.prober.held)).unwrap();
    rig
}

/// The same for ever.
const fn always(life: Duration) -> impl Fn(u16, usize) -> Duration + Send + Sync {
    move |_, _| life
}

#[tokio::test(start_paused = true)]
async fn a_process_that_dies_is_noticed_within_a_second_at_any_interval() {
    let death = Instant::now() + MINUTE * 10 + Duration::from_millis(4321);
    let _clock = played::begin(Timestamp::from_seconds(1_795_183_200));
    let script = move |_, _| if Instant::now() < death { OK } else { FAILS };
    let lives = move |_, _| death.saturating_duration_since(Instant::now());
    let rig = Rig::with_lives(SETTINGS, script, lives);
    rig.check_table.replace(vec![registration(1, watched(MINUTE))]).await;
    tokio::time::sleep_until(death).await;
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(rig.told()[1..], ["web-1:up passing to critical (status)"]);
    assert_eq!(rig.metrics.extra(Extra::Tripwire).get(), 1);
    assert_eq!(rig.metrics.extra(Extra::Confirm).get(), 2);
    assert!(rig.holds(1).iter().all(|opened| *opened < death), "what is dead is not held");
    let detected = rig.metrics.detection.with_label_values(&["observed"]);
    assert_eq!(detected.get_sample_count(), 1);
    assert!(detected.get_sample_sum() < 1.0, "counted from the death: {detected:?}");
}

/// Found by the worlds, seed 7142: the probe under way had begun before the death and found the target
/// well, so the cut was taken for an innocent one, and the budget was gone.
#[tokio::test(start_paused = true)]
async fn a_cut_during_a_probe_is_followed_by_another_probe() {
    let second = Duration::from_secs(1);
    let death = Arc::new(Mutex::new(None::<Instant>));
    let dies = Arc::clone(&death);
    let slow = || Act::Finds(Duration::from_secs(1), Outcome::Success);
    let script = move |_, n| {
        let mut death = dies.lock().unwrap();
        match n {
            1 => slow(),
            // It dies while it is being asked, and answers all the same.
            2 => {
                *death = Some(Instant::now() + second / 2);
                slow()
            }
            _ => FAILS,
        }
    };
    let dies = Arc::clone(&death);
    let lives = move |_, _| match *dies.lock().unwrap() {
        Some(death) => death.saturating_duration_since(Instant::now()),
        None => Duration::from_millis(9500),
    };
    // A grid without jitter: the connection is made at the end of the first probe, and cut in the
    // middle of the second.
    let schedule = Schedule { jitter: 0.0, ..watched(TEN) };
    let rig = Rig::with_lives(SETTINGS, script, lives);
    rig.check_table.replace(vec![registration(1, schedule)]).await;
    while rig.starts(1).len() < 2 {
        sleep(SETTINGS.tick).await;
    }
    sleep(second * 2).await;
    assert_eq!(rig.told()[1..], ["web-1:up passing to critical (status)"]);
    assert_eq!(rig.metrics.extra(Extra::Tripwire).get(), 1);
    rig.doubt.review(Instant::now(), Seen::default(), (Vec::new(), false));
    assert_eq!(rig.doubt.report(Instant::now()).score, 0, "to have waited is not to be late");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_closes_idle_connections_is_asked_twice_for_nothing() {
    let rig = Rig::with_lives(SETTINGS, |_, _| OK, always(MINUTE));
    rig.check_table.replace(vec![silent(1, watched(TEN))]).await;
    sleep(MINUTE * 600).await;
    assert_eq!(rig.metrics.extra(Extra::Tripwire).get(), 2);
    // From then on renewed at four fifths of its patience.
    let holds = rig.holds(1);
    let gap = |pair: &[Instant]| pair[1] - pair[0];
    assert!(holds[3..].windows(2).all(|pair| gap(pair).abs_diff(MINUTE * 4 / 5) < TEN / 1000));
    assert!(holds.len() > 700, "{}", holds.len());
}

#[tokio::test(start_paused = true)]
async fn a_server_of_little_patience_is_left_alone() {
    let rig = Rig::with_lives(SETTINGS, |_, _| OK, always(Duration::from_secs(5)));
    rig.check_table.replace(vec![registration(1, watched(TEN))]).await;
    sleep(MINUTE * 600).await;
    let asked = rig.metrics.extra(Extra::Tripwire).get();
    assert!(asked <= 12, "{asked} times in ten hours");
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
}

#[tokio::test(start_paused = true)]
async fn a_server_of_one_connection_at_a_time_is_let_go_and_never_found_ill() {
    let rig = hindered(|| Act::Hangs);
    rig.check_table.replace(vec![silent(1, watched(TEN))]).await;
    sleep(MINUTE * 60).await;
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
    assert_eq!(rig.holds(1).len(), 2);
    let check = &rig.check_table.instance("web-1").unwrap().checks[0];
    assert_eq!(check.slot.read().failures, 2);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_held_where_one_failure_decides_or_where_it_is_not_wanted() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    let n = |n| NonZeroU32::new(n).unwrap();
    let decides = |port, tripwire| {
        let pace = Pace { tripwire, ..Pace::default() };
        let mut registration = registration(port, Schedule { pace, ..watched(TEN) });
        let check = &mut registration.checks[0];
        let definition = Arc::get_mut(&mut check.definition).unwrap();
        definition.thresholds = Thresholds::new(n(1), n(1), n(1)).unwrap();
        registration
    };
    let off = Pace { tripwire: Tripwire::Off, ..Pace::default() };
    rig.check_table
        .replace(vec![
            decides(1, Tripwire::Auto),
            decides(2, Tripwire::On),
            registration(3, Schedule { pace: off, ..watched(TEN) }),
        ])
        .await;
    sleep(TEN * 10).await;
    assert_eq!([1, 2, 3].map(|port| rig.holds(port).is_empty()), [true, false, true]);
}

#[tokio::test(start_paused = true)]
async fn no_more_are_held_than_allowed_and_what_is_gone_makes_room() {
    let rig = Rig::new(Settings { max_tripwires: 3, ..SETTINGS }, |_, _| OK);
    let all = |ports: RangeInclusive<u16>| ports.map(|port| registration(port, watched(TEN)));
    rig.check_table.replace(all(1..=9)).await;
    sleep(TEN * 10).await;
    assert_eq!(rig.prober.held.load(Relaxed), 3);
    assert_eq!(rig.metrics.tripwires.get(), 3);
    rig.check_table.replace(all(20..=21)).await;
    sleep(TEN * 3).await;
    assert_eq!(rig.prober.held.load(Relaxed), 2);
    rig.check_table.replace(Vec::new()).await;
    sleep(TEN).await;
    assert_eq!(rig.metrics.tripwires.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn answers_lost_now_and_then_do_not_end_a_tripwire_that_was_asked_for() {
    let rig = Rig::new(SETTINGS, |_, n| if n % 20 == 0 { Act::Hangs } else { OK });
    rig.check_table.replace(vec![silent(1, watched(TEN))]).await;
    sleep(MINUTE * 60).await;
    let check = &rig.check_table.instance("web-1").unwrap().checks[0];
    assert!(check.slot.read().failures > 10);
    assert_eq!(rig.prober.held.load(Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn by_default_no_connection_is_silent_and_no_request_with_side_effects_is_added() {
    let post = http::HttpSpec { method: "POST".parse().unwrap(), ..http::HttpSpec::default() };
    let specs = [
        ProbeSpec::Tcp(tcp::Spec::default()),
        ProbeSpec::H2ping(h2ping::Spec::default()),
        ProbeSpec::Http(post),
    ];
    for spec in specs {
        let rig = Rig::new(SETTINGS, |_, _| OK);
        let pace = Pace { tripwire: Tripwire::On, ..Pace::default() };
        let asked_for = Schedule { pace, ..watched(TEN) };
        let checks = vec![checking(&spec, 1, watched(TEN)), checking(&spec, 2, asked_for)];
        rig.check_table.replace(checks).await;
        sleep(TEN * 4).await;
        assert_eq!([1, 2].map(|port| rig.holds(port).len()), [0, 1], "{spec:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn by_default_a_target_that_fails_or_slows_down_is_let_go_for_good() {
    const QUICK: Duration = Duration::from_millis(1);
    let acts: [fn() -> Act; 4] = [
        || Act::Hangs,
        || FAILS,
        || Act::Finds(QUICK, Outcome::Warning(Reason::Status)),
        || Act::Finds(QUICK * 150, Outcome::Success),
    ];
    for (number, act) in acts.into_iter().enumerate() {
        let rig = hindered(act);
        rig.check_table.replace(vec![registration(1, watched(TEN))]).await;
        sleep(MINUTE * 600).await;
        assert_eq!((rig.holds(1).len(), rig.prober.held.load(Relaxed)), (1, 0), "{number}");
        assert!(rig.told().iter().all(|told| !told.contains("critical")), "{number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_grpc_server_that_has_failed_before_is_still_seen_to_crash_within_a_second() {
    let death = Instant::now() + MINUTE * 10 + Duration::from_millis(4321);
    let script = move |_, n| if n != 3 && Instant::now() < death { OK } else { FAILS };
    let lives = move |_, _| death.saturating_duration_since(Instant::now());
    let rig = Rig::with_lives(SETTINGS, script, lives);
    let spec = ProbeSpec::Grpc(grpc::GrpcSpec::default());
    rig.check_table.replace(vec![checking(&spec, 1, watched(MINUTE))]).await;
    tokio::time::sleep_until(death + Duration::from_secs(1)).await;
    assert!(rig.told().last().unwrap().contains("passing to critical"), "{:?}", rig.told());
}

#[tokio::test(start_paused = true)]
async fn one_slow_probe_now_and_then_does_not_end_the_tripwire() {
    let slow = || Act::Finds(Duration::from_secs(1), Outcome::Success);
    let rig = Rig::new(SETTINGS, move |_, n| if n % 2 == 0 { slow() } else { OK });
    rig.check_table.replace(vec![registration(1, watched(TEN))]).await;
    sleep(MINUTE * 60).await;
    assert_eq!(rig.prober.held.load(Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_was_killed_gets_a_connection_again() {
    let death = Instant::now() + Duration::from_secs(125);
    let is_dead = move || (death..death + MINUTE).contains(&Instant::now());
    let lives = move |_, _| death.checked_duration_since(Instant::now()).unwrap_or(Duration::MAX);
    let rig = Rig::with_lives(SETTINGS, move |_, _| if is_dead() { FAILS } else { OK }, lives);
    rig.check_table.replace(vec![registration(1, watched(TEN))]).await;
    sleep(MINUTE * 5).await;
    assert_eq!((rig.told().len(), rig.prober.held.load(Relaxed)), (3, 1));
}

/// nginx closes an idle connection after 75 s, or 65 s with its example configuration.
#[tokio::test(start_paused = true)]
async fn a_connection_is_renewed_before_a_usual_web_server_closes_it() {
    let rig = Rig::with_lives(SETTINGS, |_, _| OK, always(Duration::from_secs(65)));
    rig.check_table.replace(vec![registration(1, watched(MINUTE))]).await;
    sleep(MINUTE * 60).await;
    assert_eq!(rig.metrics.extra(Extra::Tripwire).get(), 0);
    let renewal = Duration::from_secs(50);
    let holds = rig.holds(1);
    // The first one ends with the last slot before that.
    assert!((Duration::from_secs(49)..=renewal).contains(&(holds[1] - holds[0])));
    assert_eq!(gaps(&holds[1..]), (renewal, renewal));
    assert_eq!(rig.prober.held.load(Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn a_server_without_keep_alive_costs_no_probes_and_few_requests() {
    let rig = Rig::with_lives(SETTINGS, |_, _| OK, always(NOT_KEPT));
    rig.check_table.replace(vec![registration(1, watched(TEN))]).await;
    sleep(MINUTE * 60).await;
    assert_eq!(rig.metrics.extra(Extra::Tripwire).get(), 0);
    assert_eq!(rig.holds(1).len(), 5);
}

/// The most connections that were opened to these ports in any second.
fn busiest_second(rig: &Rig, ports: u16, since: Instant) -> usize {
    let mut all: Vec<_> = (1..=ports).flat_map(|port| rig.holds(port)).collect();
    all.retain(|at| *at >= since);
    all.sort_unstable();
    let within = |(n, first)| all[n..].partition_point(|at| *at - first < Duration::from_secs(1));
    all.iter().copied().enumerate().map(within).max().unwrap()
}

/// A thousand checks that are all probed within a second, as after a takeover.
async fn taken_over(interval: Duration) -> Rig {
    let rig = Rig::new(Settings { max_tripwires: 1000, ..SETTINGS }, |_, _| OK);
    rig.check_table.replace((1..=1000).map(|port| registration(port, watched(interval)))).await;
    for check in rig.check_table.checks() {
        rig.check_table.recheck(&check.key()).await;
        sleep(Duration::from_millis(1)).await;
    }
    rig
}

#[tokio::test(start_paused = true)]
async fn connections_are_opened_and_renewed_evenly_after_a_start_and_after_a_takeover() {
    let started = Rig::new(Settings { max_tripwires: 1000, ..SETTINGS }, |_, _| OK);
    started.check_table.replace((1..=1000).map(|port| registration(port, watched(TEN)))).await;
    let taken_over = taken_over(TEN).await;
    sleep(MINUTE).await;
    for rig in [&started, &taken_over] {
        assert_eq!(rig.prober.held.load(Relaxed), 1000);
    }
    sleep(MINUTE * 2).await;
    for rig in [started, taken_over] {
        // A thousand in 50 s are 20 a second.
        let most = busiest_second(&rig, 1000, rig.began);
        assert!(most <= 40, "{most}");
    }
}

#[tokio::test(start_paused = true)]
async fn renewals_that_are_rare_are_spread_over_their_whole_cycle() {
    let rig = taken_over(HOUR).await;
    sleep(HOUR).await;
    let most = busiest_second(&rig, 1000, rig.began + MINUTE);
    assert!(most <= 7, "{most}");
}

#[tokio::test(start_paused = true)]
async fn renewals_that_a_pause_has_brought_together_part_again() {
    let rig = taken_over(MINUTE).await;
    sleep(MINUTE * 2).await;
    advance(TEN * 3).await;
    sleep(TEN / 10).await;
    let since = Instant::now();
    sleep(MINUTE * 2).await;
    let most = busiest_second(&rig, 1000, since);
    assert!(most <= 40, "{most}");
}

#[tokio::test(start_paused = true)]
async fn a_probe_after_a_cut_that_stands_for_a_run_is_confirmed_like_it() {
    let second = Duration::from_secs(1);
    let script = |_, number| if number == 1 { OK } else { Act::Hangs };
    let rig = Rig::with_lives(SETTINGS, script, always(second * 9));
    let pace = Pace { confirm_probes: 1, tripwire: Tripwire::On, ..Pace::default() };
    let schedule = Schedule { pace, jitter: 0.0, timeout: second * 2, ..schedule(TEN) };
    rig.check_table
        .replace(vec![with_thresholds(registration(1, schedule), [1, 2, 2], false)])
        .await;
    rig.until_told(2).await;
    let starts = rig.starts(1);
    assert_eq!(rig.metrics.extra(Extra::Tripwire).get(), 1);
    assert_eq!(starts[2] - starts[1], second * 2);
}
