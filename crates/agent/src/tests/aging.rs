//! What becomes of what is critical, or unheard of, for too long; and what is told of it.

use rollcall_store::row::{Node, ServiceShape};

use super::*;

const HOUR: i64 = 3_600_000;

fn later(hours: i64) -> Timestamp {
    Timestamp::from_millis(clock::now().millis() + hours * HOUR)
}

/// A rig whose catalog has a healthy instance of `web` on another node, so that the dead ones may be
/// deregistered.
async fn in_company() -> Rig {
    let rig = Rig::new().await;
    put_healthy(&rig.store, "node-2").await;
    rig
}

/// Puts an instance of `web` without checks on a node.
async fn put_healthy(store: &Store, node: &str) {
    let shape = ServiceShape { node: node.into(), name: "web".into(), ..Default::default() };
    let other = Service { id: "web-9".into(), shape: shape.into(), ..Default::default() };
    let node = Node { name: node.into(), ..Default::default() };
    let written = store.write(|tx| {
        tx.put(node);
        tx.put(other);
        Ok::<_, WriteError>(())
    });
    written.await.unwrap();
}

/// `instance check from to word` of what was told last.
fn last(rig: &Rig) -> String {
    let transitions = rig.transitions();
    let Transition { key, from, to, cause, .. } = transitions.last().unwrap();
    format!("{} {} {from} {to} {}", key.instance, key.check, cause.word())
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_is_critical_too_long_goes_and_can_be_brought_back() {
    let rig = in_company().await;
    let check = json!({"TTL": "10s", "DeregisterCriticalServiceAfter": "30m"});
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80, "Check": check})).await.unwrap();
    rig.heartbeat("service:web-1", "critical", "burnt").await;
    let started = Timestamp::from_millis(0);
    rig.reaper().reap_once(started, &as_of(clock::now())).await.unwrap();
    assert_eq!(rig.checks("web-1"), ["service:web-1"], "not before its time");
    rig.reaper().reap_once(started, &as_of(later(1))).await.unwrap();
    assert_eq!(rig.checks("web-1"), [""; 0]);
    assert_eq!(last(&rig), "web-1 _registration critical unknown expired");
    rig.agrees();

    rig.agent.undo("web-1").await.unwrap();
    assert_eq!(rig.said("service:web-1"), "critical burnt");
    assert_eq!(last(&rig), "web-1 _registration unknown critical restored");
    rig.agrees();
    let again = rig.agent.undo("web-1").await.unwrap_err();
    assert!(matches!(again, Refused::NoTombstone(_)), "{again}");
    rig.reaper().reap_once(started, &as_of(clock::now())).await.unwrap();
    assert_eq!(rig.checks("web-1"), ["service:web-1"], "its time has begun anew");
}

#[tokio::test(start_paused = true)]
async fn the_last_instance_of_a_service_stays_and_somebody_is_told() {
    let rig = Rig::new().await;
    rig.put(fleeting("web-1")).await.unwrap();
    rig.reaper().reap_once(Timestamp::from_millis(0), &as_of(later(1))).await.unwrap();
    assert_eq!(rig.checks("web-1"), ["service:web-1"]);
    assert_eq!(rig.metrics.deregistrations_held.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn what_was_deregistered_is_forgotten_after_a_day_or_when_it_comes_back_by_itself() {
    let rig = in_company().await;
    let web = json!({"ID": "web-1", "Name": "web", "Port": 80,
        "Check": {"TTL": "10s", "DeregisterCriticalServiceAfter": "30m"}});
    let started = Timestamp::from_millis(0);
    rig.put(web.clone()).await.unwrap();
    rig.reaper().reap_once(started, &as_of(later(1))).await.unwrap();
    rig.put(web).await.unwrap();
    let refused = rig.agent.undo("web-1").await.unwrap_err();
    assert!(matches!(refused, Refused::Exists(_)), "{refused}");
    rig.agent.deregister("web-1").await.unwrap();
    rig.reaper().reap_once(started, &as_of(later(24))).await.unwrap();
    assert!(rig.store.read().tombstone("web-1").is_some(), "a day after one hour from now");
    rig.reaper().reap_once(started, &as_of(later(25))).await.unwrap();
    assert!(rig.store.read().tombstone("web-1").is_none());
}

#[tokio::test(start_paused = true)]
async fn another_owner_of_an_id_is_told_of() {
    let rig = Rig::new().await;
    rig.put(json!({"ID": "web-1", "Name": "web", "Address": "10.0.0.1", "Port": 80}))
        .await
        .unwrap();
    assert_eq!(rig.transitions().len(), 0);
    rig.put(json!({"ID": "web-1", "Name": "web", "Address": "10.0.0.2", "Port": 80}))
        .await
        .unwrap();
    assert_eq!(last(&rig), "web-1 _registration passing passing conflict");
    let told = rig.transitions();
    let detail = told[0].cause.detail();
    assert_eq!(
        detail,
        Some(
            "registered at 10.0.0.1:80, now taken over by another owner at \
                             10.0.0.2:80"
        )
    );
    assert_eq!(rig.metrics.registration_conflicts.get(), 1);
    // The configuration takes it, and once it has it, keeps it.
    for _ in 0..2 {
        rig.agent.configure(vec![configured::registration("web", "web-1", &[])]).await;
        assert_eq!(rig.metrics.registration_conflicts.get(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn what_was_told_is_remembered_over_a_restart() {
    let rig = Rig::new().await;
    let stop = CancellationToken::new();
    let mut tasks = Tasks::default();
    tasks.spawn("history", Arc::clone(&rig.agent).keep_history(0, 3, stop.clone()));
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80,
        "Check": {"Name": "page", "HTTP": "http://127.0.0.1/", "Interval": "10s"}}))
        .await
        .unwrap();
    for outcome in [Outcome::Success, FAILED, Outcome::Success] {
        rig.observe("web-1", "page", &[outcome]).await;
    }
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 81})).await.unwrap();
    rig.settle().await;
    let before = rig.events.after(1);
    assert_eq!(before.len(), 3);
    let rig = rig.restarted().await;
    rig.agent.recall(&rig.events);
    assert_eq!(rig.events.after(0), before, "the last three, with their evidence and numbers");
    stop.cancel();
}

/// An instance of `web` that is to be deregistered when it is critical for half an hour.
fn fleeting(id: &str) -> Value {
    json!({"ID": id, "Name": "web", "Port": 80,
        "Check": {"TTL": "10s", "DeregisterCriticalServiceAfter": "30m"}})
}

#[tokio::test(start_paused = true)]
async fn what_operators_have_taken_out_is_not_deregistered() {
    let rig = in_company().await;
    rig.put(fleeting("web-1")).await.unwrap();
    let (started, late) = (Timestamp::from_millis(0), as_of(later(1)));
    rig.agent.maintain("web-1", Some("disk".into())).await.unwrap();
    rig.reaper().reap_once(started, &late).await.unwrap();
    assert!(rig.store.read().instance("node-1", "web-1").is_some());
    rig.agent.maintain("web-1", None).await.unwrap();
    rig.agent.maintain_node(Some("kernel".into())).await.unwrap();
    rig.reaper().reap_once(started, &late).await.unwrap();
    assert!(rig.store.read().instance("node-1", "web-1").is_some());
    rig.agent.maintain_node(None).await.unwrap();
    rig.reaper().reap_once(started, &late).await.unwrap();
    assert!(rig.store.read().instance("node-1", "web-1").is_none());
}

#[tokio::test(start_paused = true)]
async fn a_new_target_is_not_deregistered_for_the_one_before() {
    let rig = in_company().await;
    let at = |port: u16| {
        let check = json!({"Name": "page", "HTTP": format!("http://127.0.0.1:{port}/"),
            "Interval": "10s", "DeregisterCriticalServiceAfter": "30m"});
        json!({"ID": "web-1", "Name": "web", "Port": port, "Check": check})
    };
    let failure = [Outcome::Failure(Reason::Status)];
    rig.put(at(80)).await.unwrap();
    rig.observe("web-1", "page", &failure).await;
    // That was an hour ago.
    let long_ago = clock::now().millis() - HOUR;
    let age = || {
        let page = &rig.check_table.instance("web-1").unwrap().checks[0];
        page.slot.changed(Timestamp::from_millis(long_ago));
    };
    age();
    let row = Check { since: long_ago, ..rig.row("service:web-1") };
    rig.store.write(|tx| Ok::<_, WriteError>(tx.put(row))).await.unwrap();
    rig.put(at(81)).await.unwrap();
    let (started, now) = (Timestamp::from_millis(0), as_of(clock::now()));
    rig.observe("web-1", "page", &failure).await;
    rig.reaper().reap_once(started, &now).await.unwrap();
    assert!(rig.store.read().instance("node-1", "web-1").is_some());
    age();
    rig.reaper().reap_once(started, &now).await.unwrap();
    assert!(rig.store.read().instance("node-1", "web-1").is_none());
}

#[tokio::test(start_paused = true)]
async fn what_was_out_when_it_was_deregistered_is_out_when_it_is_brought_back() {
    let rig = Rig::new().await;
    rig.put(fleeting("web-1")).await.unwrap();
    rig.agent.maintain("web-1", Some("disk".into())).await.unwrap();
    // As a daemon has left it that did not ask whether it was out.
    let tombstone = {
        let tables = rig.store.read();
        let service = Service::clone(tables.instance("node-1", "web-1").unwrap());
        let checks = tables.instance_checks("node-1", "web-1").map(CheckRef::unpack);
        let (checks, at) = (checks.collect(), clock::now().millis());
        Tombstone { service, checks, at, ..Default::default() }
    };
    rig.agent.deregister("web-1").await.unwrap();
    rig.store.write(|tx| Ok::<_, WriteError>(tx.put(tombstone))).await.unwrap();
    let why = || rig.check_table.instance("web-1").and_then(|listed| listed.maintenance);
    assert_eq!(why(), None);
    rig.agent.undo("web-1").await.unwrap();
    assert_eq!(rig.checks("web-1"), ["_service_maintenance:web-1", "service:web-1"]);
    assert_eq!(why().as_deref(), Some("disk"));
    rig.agent.maintain("web-1", None).await.unwrap();
    assert_eq!((rig.checks("web-1").len(), why()), (1, None));
}

#[tokio::test(start_paused = true)]
async fn the_dead_go_however_many_they_are_once_another_instance_passes() {
    let rig = Rig::new().await.without_guard();
    let started = Timestamp::from_millis(0);
    let left_after_round = async || {
        rig.reaper().reap_once(started, &as_of(later(1))).await.unwrap();
        (rig.store.read().service("web").count(), rig.metrics.deregistrations_held.get())
    };
    for id in ["web-1", "web-2", "web-3"] {
        rig.put(fleeting(id)).await.unwrap();
        rig.heartbeat(&format!("service:{id}"), "critical", "").await;
    }
    assert_eq!(left_after_round().await, (3, 3));
    rig.heartbeat("service:web-3", "passing", "").await;
    assert_eq!(left_after_round().await, (1, 0));

    // It crashes again, and starts with a new id.
    rig.heartbeat("service:web-3", "critical", "").await;
    rig.put(fleeting("web-4")).await.unwrap();
    rig.heartbeat("service:web-4", "passing", "").await;
    assert_eq!(left_after_round().await, (1, 0));
    assert_eq!(rig.checks("web-4"), ["service:web-4"]);
}

#[tokio::test(start_paused = true)]
async fn a_separate_catalog_speaks_only_for_other_nodes_that_are_alive() {
    let (rig, catalog) = (Rig::new().await, Arc::new(Store::in_memory()));
    rig.put(fleeting("web-1")).await.unwrap();
    let reaper = upkeep::Reaper::new(&rig.agent, Arc::clone(&catalog));
    let stays = async || {
        reaper.reap_once(Timestamp::from_millis(0), &as_of(later(1))).await.unwrap();
        rig.store.read().instance("node-1", "web-1").is_some()
    };
    let set_other_node = async |status| {
        let row = Check { status, ..rows::alive(&"node-2".into(), clock::now()) };
        catalog.write(|tx| Ok::<_, WriteError>(tx.put(row))).await.unwrap();
    };
    put_healthy(&catalog, "node-1").await;
    assert!(stays().await, "the local store knows better");
    put_healthy(&catalog, "node-2").await;
    set_other_node(Health::Critical).await;
    assert!(stays().await, "the other node has failed");
    set_other_node(Health::Passing).await;
    assert!(!stays().await);
}

/// Tells of so many changes of a check.
fn publish_now(rig: &Rig, changes: usize) {
    for _ in 0..changes {
        rig.events.push(Transition {
            service: "web".parse().unwrap(),
            key: CheckKey { instance: "web-1".parse().unwrap(), check: "page".parse().unwrap() },
            from: Status::Passing,
            to: Status::Critical,
            at: Timestamp::from_seconds(7),
            cause: Cause::Operator { reason: "test".into() },
        });
    }
}

/// The sequences of what another daemon would find kept.
fn kept(rig: &Rig) -> Vec<u64> {
    let log = Log::new(1000);
    rig.agent.recall(&log);
    log.after(0).iter().map(|event| event.sequence).collect()
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_written_is_kept_later_and_more_than_a_follower_is_told() {
    let mut rig = Rig::new().await;
    rig.store.fail(true);
    let keeping = Arc::clone(&rig.agent).keep_history(0, 1000, rig.stop.clone());
    rig.tasks.spawn("history", keeping);
    publish_now(&rig, 5);
    wait(0.5).await;
    publish_now(&rig, 1100);
    wait(2.0).await;
    assert_eq!(kept(&rig), [0; 0]);
    rig.store.fail(false);
    wait(2.0).await;
    assert_eq!(kept(&rig), (106..=1105).collect::<Vec<_>>(), "as many as are remembered");
    // At the end what is left is written, or tried once.
    publish_now(&rig, 1);
    let (store, agent, events) =
        (Arc::clone(&rig.store), Arc::clone(&rig.agent), rig.events.clone());
    rig.end().await;
    let log = Log::new(1000);
    agent.recall(&log);
    assert_eq!(log.last(), events.last());
    store.fail(true);
    let stopped = CancellationToken::new();
    stopped.cancel();
    agent.keep_history(0, 1000, stopped).await;
}

/// An instance that is asked for a page every ten seconds.
async fn with_page() -> Rig {
    let rig = Rig::new().await;
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80,
        "Check": {"Name": "page", "HTTP": "http://127.0.0.1/", "Interval": "10s", "Timeout": "2s"}}))
        .await
        .unwrap();
    rig
}

#[tokio::test(start_paused = true)]
async fn the_time_after_a_result_has_grown_stale_is_not_observed() {
    let rig = with_page().await;
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    let check = rig.agent.local.check_table.checks().remove(0);
    let observed_in_a_minute = async || {
        let before = check.class.slot.time.read().observed.as_secs();
        tokio::time::sleep(Duration::from_secs(60)).await;
        check.class.slot.time.read().observed.as_secs() - before
    };
    assert_eq!(observed_in_a_minute().await, 60);
    rig.agent.stale.mark_once(&as_of(later(1))).await;
    assert_eq!(observed_in_a_minute().await, 0);
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    assert_eq!(observed_in_a_minute().await, 60);
}

#[tokio::test(start_paused = true)]
async fn a_result_that_is_too_old_is_marked_until_there_is_a_new_one() {
    let rig = with_page().await;
    rig.agent.stale.mark_once(&as_of(later(1))).await;
    assert_eq!(rig.metrics.checks_stale.get(), 0, "nothing is known, so nothing is old");
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    let output = rig.said("service:web-1");
    rig.agent.stale.mark_once(&as_of(clock::now())).await;
    assert_eq!(rig.metrics.checks_stale.get(), 0);
    rig.agent.stale.mark_once(&as_of(later(1))).await;
    rig.publish().await;
    assert_eq!(rig.metrics.checks_stale.get(), 1);
    let marked = rig.said("service:web-1");
    assert_eq!(rig.freshest("service:web-1").output, rig.row("service:web-1").output);
    // With the blank after `Output:`, where the body would be.
    assert!(
        marked.starts_with(&format!("{output} \n(stale: the last result is from ")),
        "{marked}"
    );
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    assert_eq!(rig.said("service:web-1"), output);
}

#[tokio::test(start_paused = true)]
async fn a_row_says_that_its_probes_have_never_said_anything() {
    let rig = with_page().await;
    let is_marked = async |outcomes: &[Outcome]| {
        rig.observe("web-1", "page", outcomes).await;
        rig.agent.stale.mark_once(&as_of(clock::now())).await;
        rig.publish().await;
        rig.row("service:web-1").remarks().stale
    };
    let nothing = Outcome::Inconclusive(Reason::Dns);
    assert!(!is_marked(&[nothing, nothing]).await);
    assert!(is_marked(&[nothing]).await && !rig.row("service:web-1").judged);
    assert!(!is_marked(&[Outcome::Success]).await);
}

#[tokio::test(start_paused = true)]
async fn how_old_a_result_may_be_can_be_set() {
    let rig = with_page().await;
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    for (intervals, seconds, stale) in [(3, 31, 0), (3, 34, 1), (6, 61, 0), (6, 64, 1)] {
        rig.agent.stale_after(intervals.try_into().unwrap());
        let then = Timestamp::from_millis(clock::now().millis() + seconds * 1000);
        rig.agent.stale.mark_once(&as_of(then)).await;
        assert_eq!(rig.metrics.checks_stale.get(), stale, "{intervals} intervals, {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_from_before_a_restart_may_be_a_minute_younger_than_was_saved() {
    let rig = with_page().await;
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    let (store, saved) = (Arc::clone(&rig.store), rig.check_table.snapshot());
    rig.end().await;
    let rig = Rig::remembering(store, "node-1", saved).await;
    for (seconds, stale) in [(90, 0), (94, 1)] {
        let then = Timestamp::from_millis(clock::now().millis() + seconds * 1000);
        rig.agent.stale.mark_once(&as_of(then)).await;
        assert_eq!(rig.metrics.checks_stale.get(), stale, "after {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_set_makes_no_result_old() {
    let rig = with_page().await;
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    let (start, second) = (tokio::time::Instant::now(), Duration::from_secs(1));
    let mut ages = Ages::new(start, clock::now());
    ages.look(start + second, later(1));
    rig.agent.stale.mark_once(&ages).await;
    assert_eq!(rig.metrics.checks_stale.get(), 0);
    let hour = Timestamp::from_millis(clock::now().millis() + HOUR + 33_000);
    ages.look(start + second * 34, hour);
    rig.agent.stale.mark_once(&ages).await;
    assert_eq!(rig.metrics.checks_stale.get(), 1, "three intervals and a timeout later it is");
}

#[tokio::test(start_paused = true)]
async fn probes_that_say_nothing_keep_no_result_young() {
    let rig = with_page().await;
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    rig.agent.stale.mark_once(&as_of(later(1))).await;
    assert_eq!(rig.metrics.checks_stale.get(), 1);
    rig.publish().await;
    let marked = rig.said("service:web-1");
    rig.observe("web-1", "page", &[Outcome::Inconclusive(Reason::Dns)]).await;
    rig.agent.stale.mark_once(&as_of(later(1))).await;
    assert_eq!(rig.metrics.checks_stale.get(), 1, "nothing is known that was not before");
    assert_eq!(rig.said("service:web-1"), marked);
}

#[tokio::test(start_paused = true)]
async fn nobody_is_deregistered_without_evidence_of_late() {
    let rig = Rig::new().await;
    let page = json!({"Name": "page", "HTTP": "http://127.0.0.1/", "Interval": "10s",
        "DeregisterCriticalServiceAfter": "30m"});
    for id in ["new", "old"] {
        let service = json!({"ID": id, "Name": id, "Port": 80, "Check": page});
        rig.put(service).await.unwrap();
    }
    let rig = rig.without_guard();
    rig.observe("new", "page", &[Outcome::Inconclusive(Reason::Dns)]).await;
    rig.observe("old", "page", &[FAILED]).await;
    assert_eq!(rig.said("service:old"), "critical connection_refused");
    let started = Timestamp::from_millis(0);
    rig.reaper().reap_once(started, &as_of(later(1))).await.unwrap();
    assert_eq!(rig.checks("new"), ["service:new"], "it was never asked");
    assert_eq!(rig.checks("old"), ["service:old"], "it was not asked for an hour");
}

#[tokio::test(start_paused = true)]
async fn a_proxy_goes_with_its_service_and_comes_back_with_it() {
    let rig = in_company().await;
    let mut web = fleeting("web-1");
    web["Connect"] = json!({"SidecarService": {}});
    rig.put(web).await.unwrap();
    let there = |rig: &Rig| {
        let held = |id| rig.store.read().instance("node-1", id).is_some();
        let listed = |id| rig.check_table.instance(id).is_some();
        ["web-1", "web-1-sidecar-proxy"].map(|id| (held(id), listed(id)))
    };
    assert_eq!(there(&rig), [(true, true); 2]);
    rig.reaper().reap_once(Timestamp::from_millis(0), &as_of(later(1))).await.unwrap();
    assert_eq!(there(&rig), [(false, false); 2]);
    rig.agent.undo("web-1").await.unwrap();
    assert_eq!(there(&rig), [(true, true); 2]);
    rig.agrees();
    rig.agent.deregister("web-1").await.unwrap();
    let counted = |action: &str| rig.metrics.registrations.with_label_values(&[action]).get();
    let actions = ["register", "expire", "restore", "deregister"];
    assert_eq!(actions.map(counted), [2; 4], "each instance counts");
}

#[tokio::test(start_paused = true)]
async fn what_comes_back_takes_no_check_from_another() {
    let rig = in_company().await;
    let mut web = fleeting("web-1");
    web["Check"]["CheckID"] = json!("shared");
    rig.put(web).await.unwrap();
    rig.reaper().reap_once(Timestamp::from_millis(0), &as_of(later(1))).await.unwrap();
    rig.put(json!({"ID": "web-2", "Name": "web", "Check": {"CheckID": "shared", "TTL": "10s"}}))
        .await
        .unwrap();
    let refused = rig.agent.undo("web-1").await.unwrap_err();
    assert!(matches!(refused, Refused::Taken { .. }), "{refused}");
    assert_eq!(rig.checks("web-2"), ["shared"]);
    rig.agent.deregister("web-2").await.unwrap();
    rig.agent.undo("web-1").await.unwrap();
    assert_eq!(rig.checks("web-1"), ["shared"]);
}

#[tokio::test(start_paused = true)]
async fn failures_that_suffice_for_a_warning_are_shown_with_it() {
    let rig = Rig::new().await.without_guard();
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80, "Check": {"Name": "page",
        "HTTP": "http://127.0.0.1/", "Interval": "10s", "FailuresBeforeWarning": 2,
        "FailuresBeforeCritical": 4}}))
        .await
        .unwrap();
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    let well = rig.said("service:web-1");
    let reset = Outcome::Failure(Reason::ConnectionReset);
    for (outcome, says) in [
        (FAILED, &*well),
        (FAILED, "warning connection_refused"),
        (reset, "warning connection_reset"),
        (reset, "critical connection_reset"),
    ] {
        rig.observe("web-1", "page", &[outcome]).await;
        assert_eq!(rig.said("service:web-1"), says);
        let fresh = rig.freshest("service:web-1");
        assert_eq!(format!("{} {}", fresh.status(), fresh.output).trim_end(), says);
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_that_does_not_decide_yet_says_nothing_to_consumers() {
    let rig = Rig::new().await.without_guard();
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80, "Check": {"Name": "page",
        "HTTP": "http://127.0.0.1/", "Interval": "10s", "FailuresBeforeCritical": 3}}))
        .await
        .unwrap();
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    let well = rig.said("service:web-1");
    for (outcome, says) in
        [(FAILED, &*well), (FAILED, &*well), (FAILED, "critical connection_refused")]
    {
        rig.observe("web-1", "page", &[outcome]).await;
        assert_eq!(rig.said("service:web-1"), says);
        let fresh = rig.freshest("service:web-1");
        assert_eq!(format!("{} {}", fresh.status(), fresh.output).trim_end(), says);
    }
}
