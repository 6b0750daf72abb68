//! After maintenance, only new results count.

use rollcall_judge::Verdict;
use rollcall_model::Status;

use super::{pacing::lively, *};

const SECOND: Duration = Duration::from_secs(1);

/// A check in maintenance whose target does what is set.
struct Out {
    rig: Rig,
    act: Arc<Mutex<fn() -> Act>>,
}

impl Out {
    /// Passing before, and with this verdict from probes during the maintenance.
    async fn new(registration: Registration, during: fn() -> Act, verdict: Verdict) -> Self {
        let act: Arc<Mutex<fn() -> Act>> = Arc::new(Mutex::new(|| OK));
        let (script, interval) =
            (Arc::clone(&act), registration.checks[0].definition.schedule.interval);
        let rig = Rig::new(SETTINGS, move |_, _| script.lock().unwrap()());
        rig.check_table.replace(vec![registration]).await;
        rig.until_told(1).await;
        rig.check_table.maintain("web-1", Some("new disk".into())).await.unwrap();
        *act.lock().unwrap() = during;
        sleep(interval * 7).await;
        assert_eq!(rig.check_table.checks()[0].slot.read().verdict, verdict);
        assert_eq!(rig.told()[1..], ["web-1:up passing to maintenance (operator)"]);
        Self { rig, act }
    }

    /// Ends the maintenance. Returns the transitions after that to unknown, within this time.
    async fn end(&self, afterwards: fn() -> Act, within: Duration) -> Vec<String> {
        *self.act.lock().unwrap() = afterwards;
        self.rig.check_table.maintain("web-1", None).await.unwrap();
        sleep(within).await;
        assert_eq!(self.rig.told()[2], "web-1:up maintenance to unknown (operator)");
        self.rig.told().split_off(3)
    }
}

#[tokio::test(start_paused = true)]
async fn a_target_that_was_down_only_during_maintenance_is_never_critical() {
    for schedule in [lively(HOUR), schedule(TEN)] {
        let out = Out::new(registration(1, schedule), || FAILS, Verdict::Critical).await;
        assert_eq!(out.end(|| OK, SECOND / 50).await, ["web-1:up unknown to passing (ok)"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_target_that_is_down_afterwards_is_critical_by_new_failures_and_never_passing() {
    let during: [(fn() -> Act, _); 2] = [(|| OK, Verdict::Passing), (|| FAILS, Verdict::Critical)];
    for (act, verdict) in during {
        let out = Out::new(registration(1, lively(HOUR)), act, verdict).await;
        let before = out.rig.starts(1).len();
        assert_eq!(out.end(|| FAILS, SECOND).await, ["web-1:up unknown to critical (status)"]);
        assert_eq!(out.rig.starts(1).len(), before + 3);
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_failure_afterwards_does_not_decide_as_the_very_first_does_in_consul() {
    let check = with_thresholds(registration(1, schedule(HOUR)), [1, 3, 3], true);
    let out = Out::new(check, || FAILS, Verdict::Critical).await;
    assert_eq!(out.end(|| FAILS, SECOND).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_started_during_maintenance_does_not_count() {
    let check = registration(1, Schedule { timeout: TEN / 2, ..schedule(TEN) });
    let out = Out::new(with_thresholds(check, [1, 1, 1], false), || Act::Hangs, Verdict::Critical);
    let out = out.await;
    let before = out.rig.starts(1).len();
    while out.rig.starts(1).len() == before {
        sleep(SETTINGS.tick).await;
    }
    assert_eq!(out.end(|| OK, TEN).await, ["web-1:up unknown to passing (ok)"]);
}

#[tokio::test(start_paused = true)]
async fn to_end_maintenance_that_has_not_begun_changes_nothing() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace(vec![registration(1, lively(HOUR))]).await;
    rig.until_told(1).await;
    rig.check_table.maintain("web-1", None).await.unwrap();
    sleep(SECOND).await;
    assert_eq!((rig.told().len(), rig.starts(1).len()), (1, 1));
    assert!(rig.check_table.maintain("web-2", None).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn the_checks_of_a_node_are_probed_one_after_the_other() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace((1..=500).map(|port| registration(port, schedule(HOUR)))).await;
    rig.check_table.maintain_node(Some("kernel".into())).await;
    sleep(TEN * 2).await;
    let passing =
        || rig.check_table.checks().iter().filter(|it| it.slot.status() == Status::Passing).count();
    rig.check_table.maintain_node(None).await;
    sleep(SECOND).await;
    assert!((99..=102).contains(&passing()), "{}", passing());
    sleep(SECOND * 5).await;
    assert_eq!(passing(), 500);
}
