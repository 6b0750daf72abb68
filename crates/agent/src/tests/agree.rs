//! The store and the scheduler agree, whatever happens at once or fails.

use proptest::prelude::*;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_hundred_registrations_of_one_id_at_once_leave_one() {
    let directory = tempfile::tempdir().unwrap();
    let (store, keeper) = opened(directory.path());
    let rig = Arc::new(still(Rig::over(store, "node-1")).await);
    let mut all = tokio::task::JoinSet::new();
    for n in 0..100 {
        let rig = Arc::clone(&rig);
        all.spawn(async move {
            let checks = json!([
                {"CheckID": "beat", "TTL": format!("{}s", 10 + n)},
                {"CheckID": format!("own-{n}"), "TCP": "127.0.0.1:1", "Interval": "9s"},
            ]);
            let name = format!("web-{}", n % 7);
            let definition = json!({"ID": "web", "Name": name, "Port": n, "Checks": checks});
            let terms = Terms { replaces_checks: n % 2 == 0, ..Terms::default() };
            rig.put_on(definition, terms).await.unwrap();
        });
    }
    still(async { while all.join_next().await.transpose().unwrap().is_some() {} }).await;
    assert_eq!(rig.store.read().instances_on("node-1").filter(|s| s.origin.is_local()).count(), 1);
    assert_eq!(rig.metrics.registrations.with_label_values(&["register"]).get(), 1);
    rig.agrees();
    still(rig.agent.heartbeat("beat", Health::Passing, "well")).await.unwrap();
    assert_eq!(rig.said("beat"), "passing well");
    let before = rig.in_check_table();
    Arc::into_inner(rig).unwrap().end().await;
    drop(keeper);
    let (store, _keeper) = opened(directory.path());
    let rig = still(Rig::over(store, "node-1")).await;
    assert_eq!(rig.in_check_table(), before);
    rig.agrees();
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_published_is_published_later() {
    let rig = Rig::new().await.without_guard();
    rig.put(web()).await.unwrap();
    rig.put(json!({"ID": "web-2", "Name": "web", "Check": {"TTL": "10s"}})).await.unwrap();
    let (agent, stop) = (Arc::clone(&rig.agent), CancellationToken::new());
    let mut tasks = Tasks::default();
    tasks.spawn("publisher", agent.publish(stop.clone()));
    rig.heartbeat("service:web-2", "passing", "").await;
    rig.store.fail(true);
    let refused = rig.agent.heartbeat(WEB, Health::Passing, "well").await;
    assert!(matches!(refused, Err(Refused::Forgettable(_))), "{refused:?}");
    assert!(rig.put(json!({"ID": "web-1", "Name": "other"})).await.is_err());
    assert!(rig.agent.deregister("web-1").await.is_err());
    wait(4.0).await;
    assert_eq!(rig.said(WEB), "critical");
    rig.agrees();
    rig.store.fail(false);
    wait(1.1).await;
    assert_eq!(rig.said(WEB), "passing well");
    wait(5.0).await;
    assert_eq!(rig.row("service:web-2").status, Health::Critical);
    // What there is to say at the end is said.
    rig.heartbeat("service:web-2", "passing", "").await;
    rig.agent.heartbeat("service:web-2", Health::Passing, "last words").await.unwrap();
    stop.cancel();
    while tasks.next_ended().await.is_some() {}
    assert_eq!(rig.said("service:web-2"), "passing last words");
}

#[tokio::test(start_paused = true)]
async fn outputs_are_published_also_while_statuses_change_all_the_time() {
    let rig = Rig::new().await;
    rig.put(json!({"ID": "web-1", "Name": "web", "Check": {"TTL": "1h"}})).await.unwrap();
    rig.heartbeat(WEB, "passing", "one").await;
    rig.agent.heartbeat(WEB, Health::Passing, "two").await.unwrap();
    let mut tasks = Tasks::default();
    let (check_table, key) = (Arc::clone(&rig.check_table), rig.key(WEB));
    let other = CheckKey { check: "other".parse().unwrap(), ..key };
    tasks.spawn("publisher", Arc::clone(&rig.agent).publish(rig.stop.clone()));
    tasks.spawn("changes", async move {
        loop {
            check_table.dirty().changed(&other);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    wait(publish::SAY_EVERY.as_secs_f64() + 0.1).await;
    assert_eq!(rig.said(WEB), "passing two");
    rig.stop.cancel();
}

#[tokio::test(start_paused = true)]
async fn outputs_alone_wake_nobody_more_than_every_five_minutes() {
    let rig = Rig::new().await;
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80, "Check": {"Name": "page",
        "HTTP": "http://127.0.0.1/", "Interval": "1s", "FailuresBeforeCritical": 3}}))
        .await
        .unwrap();
    let mut tasks = Tasks::default();
    tasks.spawn("publisher", Arc::clone(&rig.agent).publish(rig.stop.clone()));
    let check = rig.check_table.check(&rig.key(WEB)).unwrap();
    let mut machine = Machine::default();
    let (mut changes, mut before) = (0, 0);
    for n in 0..1000 {
        // Every other probe fails, which never suffices for another status.
        let outcome = if n % 2 == 0 { Outcome::Success } else { FAILED };
        let output = Observation { detail: Some(format!("{n}").into()), ..observation(outcome) };
        rig.monitor.observe(&check, &mut machine, output);
        wait(1.0).await;
        let now = rig.row(WEB).stamp.modify;
        (changes, before) = (changes + u32::from(now != before), now);
    }
    assert_eq!(changes, 4, "the first status, and the outputs after 5, 10 and 15 minutes");
    assert!(rig.said(WEB).starts_with("passing HTTP GET http://127.0.0.1/: "), "{}", rig.said(WEB));
    rig.stop.cancel();
}

#[tokio::test(start_paused = true)]
async fn a_body_with_a_timestamp_changes_no_row_but_a_remark_or_a_status_does_not_wait() {
    let rig = Rig::new().await.without_guard();
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80, "Check": {"Name": "page",
        "HTTP": "http://127.0.0.1/", "Interval": "10s"}}))
        .await
        .unwrap();
    let mut tasks = Tasks::default();
    tasks.spawn("publisher", Arc::clone(&rig.agent).publish(rig.stop.clone()));
    let check = rig.check_table.check(&rig.key(WEB)).unwrap();
    let mut machine = Machine::default();
    let mut probe = |outcome, text: &str| {
        let result = Observation { detail: Some(text.into()), ..observation(outcome) };
        rig.monitor.observe(&check, &mut machine, result);
    };
    probe(Outcome::Success, "time 0");
    wait(10.0).await;
    let index = rig.store.read().index();
    for time in 1..=20 {
        probe(Outcome::Success, &format!("time {time}"));
        wait(10.0).await;
    }
    assert_eq!(rig.store.read().index(), index);
    assert!(rig.freshest(WEB).output.ends_with("time 20"));

    rig.agent.stale.mark_once(&as_of(clock::now().after(Duration::from_secs(3600)))).await;
    wait(5.1).await;
    assert!(rig.row(WEB).remarks().stale);
    probe(Outcome::Success, "time 21");
    wait(5.1).await;
    assert!(rig.said(WEB).ends_with("time 21"), "{}", rig.said(WEB));
    probe(FAILED, "down");
    wait(0.1).await;
    assert_eq!(rig.said(WEB), "critical down");
    rig.stop.cancel();
}

#[tokio::test(start_paused = true)]
async fn an_output_is_published_also_if_the_next_result_points_elsewhere() {
    let rig = Rig::new().await;
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80, "Check": {"Name": "page",
        "HTTP": "http://127.0.0.1/", "Interval": "1s", "FailuresBeforeCritical": 9, "SuccessBeforePassing": 3}}))
        .await
        .unwrap();
    let mut tasks = Tasks::default();
    tasks.spawn("publisher", Arc::clone(&rig.agent).publish(rig.stop.clone()));
    let key = rig.key(WEB);
    let check = rig.check_table.check(&key).unwrap();
    let mut machine = Machine::default();
    let latest = || rig.freshest(WEB).output.rsplit(' ').next().map(str::to_owned);
    wait(0.1).await;
    for (outcome, text, expected) in [
        (Outcome::Success, "one", "one"),
        (Outcome::Success, "two", "two"),
        (FAILED, "three", "two"),
        (Outcome::Inconclusive(Reason::Internal), "four", "two"),
        (Outcome::Warning(Reason::Status), "five", "two"),
        (FAILED, "six", "two"),
    ] {
        let output = Observation { detail: Some(text.into()), ..observation(outcome) };
        rig.monitor.observe(&check, &mut machine, output);
        wait(0.1).await;
        assert_eq!(latest().as_deref(), Some(expected), "after {text}");
    }
    assert!(rig.said(WEB).ends_with("one"), "{}", rig.said(WEB));
    let note = rig.store.read().notes(notes::PENDING_OUTPUT).next().map(|note| note.text.clone());
    assert!(note.unwrap().ends_with("two"), "a kill does not undo it");
    wait(290.0).await;
    assert_eq!(latest().as_deref(), Some("two"), "it is kept while it waits");
    wait(10.0).await;
    assert!(rig.said(WEB).ends_with("two"), "{}", rig.said(WEB));
    wait(5.0).await;
    assert_eq!(rig.check_table.dirty().kept(&key), None);
    assert_eq!(latest().as_deref(), Some("two"));
    rig.stop.cancel();
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_status_below_maintenance_is_when_it_came() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    rig.check_table.maintain("web-1", Some("because".into())).await.unwrap();
    rig.settle().await;
    let check = rig.check_table.check(&rig.key(WEB)).unwrap();
    let long_ago = Timestamp::from_seconds(1);
    check.slot.changed(long_ago);
    rig.heartbeat(WEB, "critical", "").await;
    assert!(rig.row(WEB).since > long_ago.millis());
}

/// Something that is done to the agent.
#[derive(Debug, Clone)]
enum Step {
    Register { id: u8, name: u8, checks: Vec<(u8, u8)>, replaces: bool },
    Check { id: u8, of: u8, kind: u8 },
    Deregister(u8),
    DeregisterCheck(u8),
    Hear(u8, u8),
    Wait(u8),
    Configure(Vec<u8>),
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    let few = || 0u8..4;
    prop_oneof![
        3 => (few(), few(), prop::collection::vec((few(), few()), 0..3), any::<bool>()).prop_map(
            |(id, name, checks, replaces)| Step::Register { id, name, checks, replaces }
        ),
        3 => (few(), 0u8..5, few()).prop_map(|(id, of, kind)| Step::Check { id, of, kind }),
        2 => few().prop_map(Step::Deregister),
        2 => few().prop_map(Step::DeregisterCheck),
        3 => (few(), few()).prop_map(|(id, status)| Step::Hear(id, status)),
        1 => (0u8..20).prop_map(Step::Wait),
        1 => prop::collection::vec(few(), 0..3).prop_map(Step::Configure),
        1 => Just(Step::Restart),
    ]
}

fn check_of(id: u8, kind: u8) -> Value {
    match kind {
        0 | 1 => json!({"CheckID": format!("c{id}"), "TTL": format!("{}s", 5 + kind)}),
        2 => json!({"CheckID": format!("c{id}"), "Name": "port", "TCP": "a:1", "Interval": "5s"}),
        _ => json!({"CheckID": format!("c{id}"), "AliasService": "i0"}),
    }
}

/// Does a step; what is refused is no matter.
async fn take(rig: Rig, step: Step, config: &mut Vec<u8>) -> Rig {
    match step {
        Step::Register { id, name, checks, replaces } => {
            let checks: Vec<_> = checks.iter().map(|(id, kind)| check_of(*id, *kind)).collect();
            let (id, name) = (format!("i{id}"), format!("s{name}"));
            let terms = Terms { replaces_checks: replaces, ..Terms::default() };
            let definition = json!({"ID": id, "Name": name, "Port": 7, "Checks": checks});
            rig.put_on(definition, terms).await.unwrap();
        }
        Step::Check { id, of, kind } => {
            let mut check = check_of(id, kind);
            check["ID"] = check["CheckID"].take();
            check["Name"] = json!(format!("n{}", id % 2));
            if of < 4 {
                check["ServiceID"] = json!(format!("i{of}"));
            }
            drop(rig.put_check(check).await);
        }
        Step::Deregister(id) => drop(rig.agent.deregister(&format!("i{id}")).await),
        Step::DeregisterCheck(id) => drop(rig.agent.deregister_check(&format!("c{id}")).await),
        Step::Hear(id, status) => {
            let status = ["passing", "warning", "critical", "passing"][usize::from(status)];
            drop(rig.agent.heartbeat(&format!("c{id}"), Health::from(status), status).await);
        }
        Step::Wait(seconds) => wait(f64::from(seconds)).await,
        Step::Configure(ids) => {
            configure(&rig, &ids).await;
            *config = ids;
        }
        Step::Restart => {
            let rig = rig.restarted().await.without_guard();
            configure(&rig, config).await;
            return rig;
        }
    }
    rig
}

async fn configure(rig: &Rig, ids: &[u8]) {
    let ids: std::collections::BTreeSet<_> = ids.iter().collect();
    let registration = |id| configured::registration("s0", &format!("i{id}"), &["port", "up"]);
    rig.agent.configure(ids.into_iter().map(registration).collect()).await;
}

/// Instances with the checks they run, and what each says.
fn outline(rig: &Rig) -> (Vec<String>, Vec<String>) {
    let mut asked: Vec<_> = rig
        .check_table
        .list()
        .iter()
        .flat_map(|listed| {
            let name = format!("{} {}", listed.instance.id, listed.instance.service);
            let checks = listed.checks.iter().map(|check| {
                let status = rows::health(check.slot.read_numbers().verdict);
                format!("{} {} {status:?}", check.key(), check.public_id())
            });
            std::iter::once(name).chain(checks).collect::<Vec<_>>()
        })
        .collect();
    let tables = rig.store.read();
    let services = tables.instances_on("node-1").filter(|row| row.origin.is_local());
    let services = services.map(|row| format!("{} {}", row.id, row.name));
    let run: Vec<_> = tables.each_check_on("node-1").filter(|row| !row.run.is_empty()).collect();
    let node = run.iter().any(|row| row.service().is_empty()).then(|| "_node _node".to_owned());
    let checks = run.iter().map(|row| {
        let status = row.judged.then_some(&row.status);
        format!("{} {} {status:?}", key(*row).unwrap(), row.id())
    });
    let mut rows: Vec<_> = services.chain(node).chain(checks).collect();
    asked.sort();
    rows.sort();
    (asked, rows)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rollcall_testing::size(20, 60)))]

    #[test]
    fn whatever_is_done_the_registry_is_what_the_rows_say(
        steps in prop::collection::vec(step(), 1..40),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .unwrap();
        runtime.block_on(async {
            let (mut rig, mut config) = (Rig::new().await.without_guard(), Vec::new());
            for step in steps {
                rig = Box::pin(take(rig, step, &mut config)).await;
                rig.publish().await;
                let (asked, rows) = outline(&rig);
                prop_assert_eq!(asked, rows);
            }
            Ok(())
        })?;
    }
}
