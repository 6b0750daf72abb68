//! Checks that change, move and go on under a reload.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_reload_that_changes_nothing_disturbs_nothing() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    let same = || vec![registration(1, schedule(TEN)), registration(2, schedule(TEN))];
    rig.check_table.replace(same()).await;
    sleep(TEN * 2).await;
    let before = Arc::clone(&rig.check_table.instance("web-1").unwrap().checks[0]);
    for _ in 0..100 {
        sleep(TEN / 7).await;
        assert_eq!(
            rig.check_table.replace(same()).await,
            rollcall_monitor::checks::Difference::default()
        );
    }
    let after = Arc::clone(&rig.check_table.instance("web-1").unwrap().checks[0]);
    assert!(Arc::ptr_eq(&before, &after));
    let (shortest, longest) = gaps(&rig.starts(1));
    assert!(shortest >= TEN * 89 / 100 && longest <= TEN * 111 / 100, "{shortest:?} {longest:?}");
}

#[tokio::test(start_paused = true)]
async fn a_changed_check_keeps_its_status_and_its_row_of_failures() {
    let rig = Rig::new(SETTINGS, |_, n| if n == 1 { OK } else { FAILS });
    rig.check_table.replace(vec![registration(1, schedule(TEN))]).await;
    while rig.starts(1).len() < 3 {
        sleep(SETTINGS.tick).await;
    }
    sleep(Duration::from_millis(10)).await;
    rig.check_table.replace(vec![registration(1, schedule(TEN / 2))]).await;
    sleep(TEN / 2 + SETTINGS.tick * 2).await;
    assert_eq!(rig.starts(1).len(), 4);
    assert_eq!(
        rig.told(),
        ["web-1:up unknown to passing (ok)", "web-1:up passing to critical (status)"]
    );
    let stats = rig.check_table.instance("web-1").unwrap().checks[0].slot.read();
    assert_eq!((stats.probes, stats.failures, stats.changes), (4, 3, 2));
}

#[tokio::test(start_paused = true)]
async fn a_check_that_asks_something_else_keeps_its_status_and_no_answer() {
    let rig = Rig::new(SETTINGS, |_, _| OK);
    rig.check_table.replace(vec![registration(1, schedule(TEN))]).await;
    sleep(TEN * 2).await;
    let stats = || rig.check_table.instance("web-1").unwrap().checks[0].slot.read();
    assert_eq!(stats().last_outcome, Some(Outcome::Success));
    let mut other = registration(1, schedule(TEN));
    let spec = serde_json::from_value(serde_json::json!({ "expect": "220" })).unwrap();
    Arc::get_mut(&mut other.checks[0].definition).unwrap().probe =
        Arc::new(Probe::new(&ProbeSpec::Tcp(spec)).unwrap());
    rig.check_table.replace(vec![other]).await;
    sleep(SETTINGS.tick * 2).await;
    assert_eq!((stats().status, stats().last_outcome), (rollcall_model::Status::Passing, None));
}

/// A reload that touches a check while its probe hangs must not lose the probe, or a target that
/// hangs would never be found out under frequent reloads.
#[tokio::test(start_paused = true)]
async fn a_probe_under_way_survives_a_change_of_what_is_not_asked() {
    let slow = || Act::Finds(TEN / 2, Outcome::Failure(Reason::TimeoutResponse));
    let rig = Rig::new(SETTINGS, move |_, _| slow());
    let tagged = |tag: usize| {
        let mut registration = registration(1, schedule(TEN));
        registration.instance.tags = [tag.to_string().into()].into();
        registration
    };
    for tag in 0..40 {
        rig.check_table.replace(vec![tagged(tag)]).await;
        sleep(TEN / 10).await;
    }
    assert_eq!(rig.starts(1).len(), 4);
    assert_eq!(rig.told(), ["web-1:up unknown to critical (timeout_response)"]);
    let stats = rig.check_table.instance("web-1").unwrap().checks[0].slot.read();
    assert!((3..=4).contains(&stats.probes), "{}", stats.probes);
}

#[tokio::test(start_paused = true)]
async fn a_check_aimed_elsewhere_goes_on_and_has_all_its_failures_left() {
    let rig = Rig::new(SETTINGS, |port, n| if port == 1 && n < 4 { OK } else { FAILS });
    let at = |port: u16| {
        let mut one = registration(1, schedule(TEN));
        one.instance.endpoint.port = port;
        let definition = Arc::get_mut(&mut one.checks[0].definition).unwrap();
        definition.thresholds = definition.thresholds.as_in_consul();
        one
    };
    rig.check_table.replace(vec![at(1)]).await;
    let stats = || rig.check_table.instance("web-1").unwrap().checks[0].slot.read();
    while stats().failures < 2 {
        sleep(SETTINGS.tick).await;
    }
    let before = stats();
    rig.check_table.replace(vec![at(2)]).await;
    sleep(SETTINGS.tick).await;
    let after = stats();
    assert_eq!((after.probes, after.failures), (before.probes, before.failures));
    assert_eq!((after.status, after.changed), (before.status, before.changed));
    while stats().failures < 4 {
        sleep(SETTINGS.tick).await;
    }
    assert_eq!(rig.told(), ["web-1:up unknown to passing (ok)"]);
    sleep(TEN * 2).await;
    assert_eq!(rig.told()[1..], ["web-1:up passing to critical (status)"]);
}

/// The deciding probe may land after the check table has copied what was known of a check and
/// before the scheduler goes on with the copy; what it says has been told of the old one by then,
/// or of nobody.
#[tokio::test(start_paused = true)]
async fn a_verdict_reached_while_a_check_changes_hands_is_told() {
    let rig = Rig::new(SETTINGS, |_, n| if n < 4 { OK } else { FAILS });
    rig.check_table.replace(vec![registration(1, schedule(TEN))]).await;
    sleep(TEN * 3).await;
    let mut tagged = registration(1, schedule(TEN));
    tagged.instance.tags = ["new".into()].into();
    rig.check_table.put(tagged, rollcall_monitor::checks::Source::Config);
    sleep(TEN * 4).await;
    assert_eq!(rig.told()[1..], ["web-1:up passing to critical (status)"]);
    let stats = || rig.check_table.instance("web-1").unwrap().checks[0].slot.read();
    assert_eq!(stats().status, rollcall_model::Status::Passing, "of the new one nothing is known");
    // A publisher has looked at it.
    assert_eq!(rig.check_table.dirty().take_changed().len(), 1);
    rig.check_table.flush().await;
    sleep(SETTINGS.tick).await;
    assert_eq!(stats().status, rollcall_model::Status::Critical);
    assert_eq!(rig.check_table.dirty().take_changed().len(), 1, "it looks again");
    assert_eq!(stats().detail, None);
}

#[tokio::test(start_paused = true)]
async fn what_is_asked_of_another_target_or_otherwise_is_asked_soon() {
    const HOUR: Duration = Duration::from_secs(3600);
    let rig = Rig::new(SETTINGS, |_, _| OK);
    let at = |port: u16| {
        let mut one = registration(1, schedule(HOUR));
        one.instance.endpoint.port = port;
        one
    };
    let asked = || [rig.starts(1).len(), rig.starts(2).len()];
    for (port, expected) in [(1, [1, 0]), (2, [1, 1])] {
        rig.check_table.replace(vec![at(port)]).await;
        sleep(TEN + SETTINGS.tick).await;
        assert_eq!(asked(), expected);
    }
    // Another interval alone is no reason to ask.
    let mut rarer = at(2);
    Arc::get_mut(&mut rarer.checks[0].definition).unwrap().schedule = schedule(HOUR * 2);
    rig.check_table.replace(vec![rarer]).await;
    sleep(TEN + SETTINGS.tick).await;
    assert_eq!(asked(), [1, 1]);
}
