//! Runs start together, on ticks.

use rollcall_monitor::checks::Check;

use super::*;

/// Six days on a tick of 100 µs are more ticks than 32 bits hold.
#[tokio::test(start_paused = true)]
async fn the_wheel_does_not_run_out_of_ticks() {
    const DAY: Duration = Duration::from_secs(86_400);
    let settings = Settings { tick: Duration::from_micros(100), ..SETTINGS };
    let rig = Rig::new(settings, |_, _| OK);
    rig.check_table.replace(vec![registration(1, schedule(DAY / 24))]).await;
    sleep(DAY * 6).await;
    let starts = rig.starts(1);
    assert!((143..=145).contains(&starts.len()), "{}", starts.len());
}

/// Half of all runs start early by an eighth of a tick on the average, and are not late; the others are
/// late by as much. If all waited for the tick after their time, they would be late by half a tick.
#[tokio::test(start_paused = true)]
async fn a_run_starts_at_the_tick_nearest_to_its_time() {
    let settings = Settings { tick: TEN / 20, ..SETTINGS };
    let rig = Rig::new(settings, |_, _| OK);
    rig.check_table.replace((1..=200).map(|port| registration(port, schedule(TEN)))).await;
    sleep(TEN * 10).await;
    assert_late_by_an_eighth(&rig, settings.tick);
}

#[track_caller]
fn assert_late_by_an_eighth(rig: &Rig, tick: Duration) {
    let lag = &rig.metrics.lag;
    assert!(lag.get_sample_count() > 1900);
    #[expect(clippy::cast_precision_loss, reason = "a few thousand")]
    let mean = lag.get_sample_sum() / lag.get_sample_count() as f64;
    let tick = tick.as_secs_f64();
    assert!((0.1 * tick..0.15 * tick).contains(&mean), "{mean} of {tick}");
}

/// A run may start half a tick from its time; an interval of the order of the tick must bear that.
#[tokio::test(start_paused = true)]
async fn intervals_of_a_few_ticks_are_kept() {
    for millis in [10, 12, 25] {
        let rig = Rig::new(SETTINGS, |_, _| Act::Finds(Duration::ZERO, Outcome::Success));
        let interval = Duration::from_millis(millis);
        rig.check_table.replace(vec![registration(1, schedule(interval))]).await;
        sleep(interval * 1000).await;
        let starts = rig.starts(1).len();
        assert!(starts >= 990, "{starts} of 1000 runs at {interval:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_runs_of_a_tick_start_in_the_order_of_their_times() {
    let (command, tick) = (Arc::new(Mutex::new(Vec::new())), TEN / 10);
    let asked = Arc::clone(&command);
    let rig = Rig::new(Settings { tick, ..SETTINGS }, move |port, _| {
        asked.lock().unwrap().push(port);
        OK
    });
    rig.check_table.replace((1..=200).map(|port| registration(port, schedule(TEN)))).await;
    sleep(TEN + tick / 2).await;
    let due =
        |check: Arc<Check>| (check.target.endpoint().port, check.slot.read().next_run.unwrap());
    let dues: BTreeMap<_, _> = rig.check_table.checks().into_iter().map(due).collect();
    command.lock().unwrap().clear();
    sleep(TEN / 2).await;
    let command = command.lock().unwrap();
    assert!(command.len() > 50);
    assert!(command.windows(2).all(|pair| dues[&pair[0]].since(dues[&pair[1]]) <= tick / 5));
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_is_always_late_makes_no_run_later() {
    let tick = TEN / 20;
    let rig = Rig::new(Settings { tick, ..SETTINGS }, |_, _| OK);
    rig.check_table.replace((1..=200).map(|port| registration(port, schedule(TEN)))).await;
    sleep(tick * 2 / 5).await;
    for _ in 0..200 {
        advance(tick).await;
        for _ in 0..5 {
            tokio::task::yield_now().await;
        }
    }
    assert_late_by_an_eighth(&rig, tick);
}
