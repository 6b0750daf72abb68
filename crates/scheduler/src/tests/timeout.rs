//! Every probe has its whole timeout, and those that confirm one overlap.

use rollcall_model::Extra;
use rollcall_probe::exec;

use super::{
    pacing::{after, lively, millis},
    *,
};

const TIMEOUT: Duration = Duration::from_secs(5);

fn patient(interval: Duration) -> Registration {
    registration(1, Schedule { timeout: TIMEOUT, jitter: 0.0, ..lively(interval) })
}

/// The gaps between the failing probes of a target that goes silent, and the milliseconds from the
/// start of the first until it is critical.
async fn silence(registration: Registration) -> (Vec<u128>, u128) {
    let rig = Rig::new(SETTINGS, |_, n| if n < 3 { OK } else { Act::Hangs });
    rig.check_table.replace(vec![registration]).await;
    while rig.told().len() < 2 {
        sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(rig.told()[1], "web-1:up passing to critical (timeout_response)");
    assert!(rig.prober.timeouts.lock().unwrap().iter().all(|timeout| *timeout == TIMEOUT));
    let starts = &rig.starts(1)[2..];
    assert_eq!(rig.metrics.skipped(Skip::Overrun), 0, "a confirming probe stands for a run");
    (millis(starts), starts[0].elapsed().as_millis() / 10 * 10)
}

#[tokio::test(start_paused = true)]
async fn a_silent_target_is_critical_after_two_whole_timeouts() {
    assert_eq!(silence(patient(TEN * 3)).await, (vec![5000, 334], 10_330));
    let four = with_thresholds(patient(TEN), [1, 4, 4], false);
    assert_eq!(silence(four).await, (vec![5000, 334, 334], 10_660));
}

#[tokio::test(start_paused = true)]
async fn a_run_that_follows_a_timeout_closely_is_overlapped_too() {
    let interval = TIMEOUT + Duration::from_millis(200);
    assert_eq!(silence(patient(interval)).await, (vec![5200, 334], 10_530));
}

#[tokio::test(start_paused = true)]
async fn a_program_never_runs_twice_at_once() {
    let mut program = patient(TEN * 3);
    let spec: exec::Spec = serde_json::from_str(r#"{"args": ["/bin/true"]}"#).unwrap();
    Arc::get_mut(&mut program.checks[0].definition).unwrap().probe =
        Arc::new(Probe::new(&ProbeSpec::Exec(spec)).unwrap());
    assert_eq!(silence(program).await, (vec![5000, 5000], 15_000));
}

#[tokio::test(start_paused = true)]
async fn a_fast_target_that_stalls_once_and_is_slow_afterwards_stays_passing() {
    for (takes, confirming) in [(100, 1), (800, 2), (4900, 2)] {
        let rig = Rig::new(SETTINGS, move |_, n| match n {
            ..3 => OK,
            3 => Act::Hangs,
            _ => after(takes, Outcome::Success),
        });
        rig.check_table.replace(vec![patient(TEN)]).await;
        sleep(TEN * 10).await;
        assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"], "{takes}");
        assert_eq!(rig.metrics.extra(Extra::Confirm).get(), confirming, "{takes}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_timeout_of_a_probe_that_an_answer_has_overtaken_does_not_count() {
    let rig = Rig::new(SETTINGS, |_, n| if (3..=4).contains(&n) { Act::Hangs } else { OK });
    rig.check_table.replace(vec![patient(TEN * 3)]).await;
    sleep(TEN * 30).await;
    assert_eq!(rig.check_table.checks()[0].slot.read().failures, 1);
    assert_eq!(rig.metrics.extra(Extra::Confirm).get(), 2);
    assert_eq!(rig.metrics.probes_in_flight(rollcall_probe::ProbeType::Tcp).get(), 0);
}
