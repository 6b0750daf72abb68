//! What outlives the process.

use arcstr::ArcStr;

use rollcall_store::row::{Node, Session};

use super::*;

fn several() -> Value {
    json!([
        {"CheckID": "beat", "TTL": "10s", "DeregisterCriticalServiceAfter": "2m", "Notes": "n"},
        {"Name": "page", "HTTP": "http://127.0.0.1:80/", "Method": "HEAD", "Interval": "10s",
         "FailuresBeforeCritical": 3, "SuccessBeforePassing": 2, "Header": {"A": ["b"]}},
        {"Name": "port", "TCP": "127.0.0.1:80", "Interval": "15s", "Timeout": "2s"},
        {"CheckID": "like", "AliasService": "db"},
    ])
}

/// The check of the page as the store has it.
const PAGE: &str = "service:web-1:2";

/// All rows without their stamps.
fn rows(rig: &Rig) -> (Vec<Service>, Vec<Check>) {
    let checks = rig.rows().into_iter().map(|row| Check { stamp: <_>::default(), ..row });
    let tables = rig.store.read();
    let services =
        tables.services().map(|row| Service { stamp: <_>::default(), ..Service::clone(row) });
    (services.collect(), checks.collect())
}

async fn filled(rig: &Rig) {
    rig.put(json!({"ID": "db", "Name": "db", "Meta": {"owner": "x"}, "Tags": ["t"]}))
        .await
        .unwrap();
    rig.put(json!({"ID": "web-1", "Name": "web", "Port": 80, "Checks": several()})).await.unwrap();
    rig.put_check(json!({"ID": "disk", "Name": "disk", "TTL": "1h"})).await.unwrap();
    rig.heartbeat("beat", "warning", "hot").await;
    rig.heartbeat("disk", "passing", "free").await;
    rig.observe("web-1", "page", &[Outcome::Success, FAILED, FAILED]).await;
}

/// Status and failures in a row on the way to another of each check in the check table.
fn known_of(rig: &Rig) -> Vec<String> {
    let checks = rig.check_table.list().into_iter().flat_map(|listed| listed.checks);
    let mut known: Vec<_> = checks
        .map(|check| {
            let stats = check.slot.read();
            format!("{} {} {}", check.key(), stats.status, stats.streak.failures())
        })
        .collect();
    known.sort();
    known
}

#[tokio::test(start_paused = true)]
async fn everything_is_found_again_in_the_files() {
    let directory = tempfile::tempdir().unwrap();
    let (store, keeper) = opened(directory.path());
    let rig = still(Rig::over(store, "node-1")).await;
    still(filled(&rig)).await;
    let (before, check_table, known) = (rows(&rig), rig.in_check_table(), known_of(&rig));
    let index = rig.store.read().index();
    rig.end().await;
    drop(keeper);

    let (store, keeper) = opened(directory.path());
    let rig = still(Rig::over(store, "node-1")).await;
    assert_eq!(rows(&rig), before);
    assert_eq!(rig.in_check_table(), check_table);
    assert_eq!(known_of(&rig), known);
    rig.agrees();
    still(rig.publish()).await;
    assert_eq!(rows(&rig), before);
    assert_eq!(rig.store.read().index(), index, "nobody is woken by a restart");
    assert!(rig.transitions().is_empty());

    // Two failures of three were counted before.
    still(rig.observe("web-1", "page", &[FAILED])).await;
    assert_eq!(rig.said(PAGE), "critical connection_refused");
    assert_eq!(rig.transitions().len(), 1);
    rig.end().await;
    drop(keeper);
}

#[tokio::test(start_paused = true)]
async fn a_check_without_a_verdict_goes_on_counting_too() {
    let rig = Rig::new().await;
    rig.agent.configure(vec![counted()]).await;
    rig.observe("web-1", "page", &[FAILED, FAILED]).await;
    let rig = rig.restarted().await;
    rig.agent.configure(vec![counted()]).await;
    assert!(!rig.row("web-1:page").judged);
    rig.observe("web-1", "page", &[FAILED]).await;
    assert!(rig.row("web-1:page").judged);
    assert_eq!(rig.transitions().len(), 1);
}

/// A configured instance with a check that takes three failures and the first is no exception.
fn counted() -> Registration {
    let mut registration = configured::registration("web", "web-1", &["page"]);
    let three = NonZeroU32::new(3).unwrap();
    for check_spec in &mut registration.checks {
        let definition = Arc::get_mut(&mut check_spec.definition).unwrap();
        definition.thresholds = rollcall_judge::Thresholds::new(three, three, three).unwrap();
    }
    registration
}

#[tokio::test(start_paused = true)]
async fn counts_that_have_ended_do_not_come_back() {
    let rig = Rig::new().await;
    filled(&rig).await;
    let snapshot = rig.check_table.snapshot();
    rig.observe("web-1", "page", &[Outcome::Success]).await;
    let store = Arc::clone(&rig.store);
    rig.end().await;
    // The file of states is older than the store.
    let rig = Rig::remembering(store, "node-1", snapshot).await;
    rig.observe("web-1", "page", &[FAILED]).await;
    assert_eq!(rig.said(PAGE).split(' ').next(), Some("passing"));
}

#[tokio::test(start_paused = true)]
async fn what_has_no_row_any_more_is_not_remembered() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "well").await;
    let snapshot = rig.check_table.snapshot();
    rig.agent.deregister("web-1").await.unwrap();
    let store = Arc::clone(&rig.store);
    rig.end().await;
    let rig = Rig::remembering(store, "node-1", snapshot).await;
    assert!(rig.check_table.list().is_empty());
    rig.put(web()).await.unwrap();
    assert_eq!(rig.check_table.instance("web-1").unwrap().status().as_str(), "unknown");
    assert_eq!(rig.said(WEB), "critical");
}

#[tokio::test(start_paused = true)]
async fn what_is_remembered_from_before_there_were_rows_is_published() {
    let rig = Rig::new().await;
    let registration = || vec![configured::registration("web", "web-1", &["up"])];
    rig.agent.configure(registration()).await;
    rig.observe("web-1", "up", &[Outcome::Success]).await;
    let snapshot = rig.check_table.snapshot();
    let rig = Rig::remembering(Arc::new(Store::in_memory()), "node-1", snapshot).await;
    rig.agent.configure(registration()).await;
    rig.publish().await;
    assert_eq!(rig.row("web-1:up").status, Health::Passing);
    assert!(rig.transitions().is_empty());
}

/// The output as the agent shows it, which is fresher than the row.
fn shown(rig: &Rig, check: &str) -> String {
    rig.freshest(check).output.to_string()
}

#[tokio::test(start_paused = true)]
async fn the_output_of_a_success_is_the_same_after_a_restart() {
    let rig = Rig::new().await;
    filled(&rig).await;
    let key = CheckKey { instance: "web-1".parse().unwrap(), check: "page".parse().unwrap() };
    let output = Observation {
        answer: rollcall_model::Answer::Http(200),
        detail: Some("ok".into()),
        ..observation(Outcome::Success)
    };
    let check = rig.check_table.check(&key).unwrap();
    let mut machine = Machine::default();
    for _ in 0..3 {
        rig.monitor.observe(&check, &mut machine, output.clone());
    }
    rig.publish().await;
    let (before, snapshot) = (rig.row(PAGE).output, rig.check_table.snapshot());
    assert_eq!(&*before, "HTTP HEAD http://127.0.0.1/: 200 OK Output: ok");
    assert_eq!(shown(&rig, PAGE), *before);
    let store = Arc::clone(&rig.store);
    rig.end().await;
    let rig = Rig::remembering(store, "node-1", snapshot).await;
    assert_eq!(shown(&rig, PAGE), *before);
    let rig = rig.killed().await;
    assert_eq!(shown(&rig, PAGE), *before);
}

#[tokio::test(start_paused = true)]
async fn failures_of_the_target_before_do_not_count_after_a_restart() {
    let rig = Rig::new().await;
    let at = |port: u16| {
        let check = json!({"Name": "page", "TCP": format!("127.0.0.1:{port}"),
            "Interval": "10s", "FailuresBeforeCritical": 3});
        json!({"ID": "web-1", "Name": "web", "Port": port, "Check": check})
    };
    rig.put(at(80)).await.unwrap();
    rig.observe("web-1", "page", &[Outcome::Success, FAILED, FAILED]).await;
    rig.put(at(81)).await.unwrap();
    rig.publish().await;
    let rig = rig.killed().await;
    rig.observe("web-1", "page", &[FAILED, FAILED]).await;
    assert!(rig.said("service:web-1").starts_with("passing"), "{}", rig.said("service:web-1"));
    rig.observe("web-1", "page", &[FAILED]).await;
    assert!(rig.said("service:web-1").starts_with("critical"));
}

#[tokio::test(start_paused = true)]
async fn marks_go_with_their_checks() {
    let rig = Rig::new().await;
    filled(&rig).await;
    let marks = |rig: &Rig| rig.store.read().notes(notes::MARK).count();
    assert_eq!(marks(&rig), 1);
    // Not by the agent, but as the catalog does it.
    let key = Key::Service("node-1".into(), "web-1".into());
    rig.store.write(|tx| Ok::<_, WriteError>(tx.delete(key.clone()))).await.unwrap();
    let rig = rig.restarted().await;
    assert_eq!(marks(&rig), 0);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_renamed_takes_its_registrations_along() {
    let rig = Rig::new().await;
    filled(&rig).await;
    let session = Session { id: "s".into(), node: "node-1".into(), ..Session::default() };
    rig.store.write(|tx| Ok::<_, WriteError>(tx.put(session.clone()))).await.unwrap();
    let (before, known) = (rows(&rig), known_of(&rig));
    for name in ["other", "Other", "node-1"] {
        let store = Arc::clone(&rig.store);
        let renamed = Rig::over(store, name).await;
        let (services, checks) = rows(&renamed);
        let named = |node: &ArcStr| assert_eq!(&**node, name);
        for row in &services {
            named(&row.node);
        }
        for row in &checks {
            named(&row.node);
        }
        let back: Vec<_> = checks.into_iter().map(|row| row.on(&"node-1".into())).collect();
        assert_eq!(back, before.1);
        assert_eq!(services.len(), before.0.len());
        let mut now = known_of(&renamed);
        now.sort();
        assert_eq!(now, known);
        renamed.agrees();
        let tables = renamed.store.read();
        assert_eq!(tables.nodes().map(|node| &*node.name).collect::<Vec<_>>(), [name]);
        assert_eq!(tables.session("s").map(|s| &*s.node), Some(name));
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_in_maintenance_remains_so_when_the_node_is_renamed() {
    let rig = Rig::new().await;
    let configured = || vec![configured::registration("web", "web-1", &["port"])];
    rig.agent.configure(configured()).await;
    rig.agent.maintain("web-1", Some("disk".into())).await.unwrap();
    rig.agent.maintain_node(Some("kernel".into())).await.unwrap();
    let rig = rig.restarted_as("node-2").await;
    rig.agent.configure(configured()).await;
    assert_eq!(
        &*rig.store.read().check("node-2", "_service_maintenance:web-1").unwrap().notes,
        "disk"
    );
    assert_eq!(&*rig.store.read().check("node-2", "_node_maintenance").unwrap().notes, "kernel");
    rig.agent.maintain_node(None).await.unwrap();
    assert_eq!(rig.check_table.instance("web-1").unwrap().status(), Status::Maintenance);
}

#[tokio::test(start_paused = true)]
async fn the_nodes_of_others_stay() {
    let store = Arc::new(Store::in_memory());
    let other = Node { name: "far".into(), id: "x".into(), ..Node::default() };
    store.write(|tx| Ok::<_, WriteError>(tx.put(other))).await.unwrap();
    let rig = Rig::over(store, "node-1").await.restarted_as("node-2").await;
    let names: Vec<_> = rig.store.read().nodes().map(|node| node.name.to_string()).collect();
    assert_eq!(names, ["far", "node-2"]);
}

#[tokio::test(start_paused = true)]
async fn maintenance_that_has_ended_does_not_come_back_with_an_old_state_file() {
    let rig = Rig::new().await;
    filled(&rig).await;
    rig.agent.maintain("web-1", Some("disk".into())).await.unwrap();
    rig.agent.maintain_node(Some("kernel".into())).await.unwrap();
    let old = rig.check_table.snapshot();
    rig.agent.maintain("web-1", None).await.unwrap();
    rig.agent.maintain_node(None).await.unwrap();
    let store = Arc::clone(&rig.store);
    rig.end().await;
    let rig = Rig::remembering(store, "node-1", old).await;
    assert_eq!(rig.check_table.node_maintenance(), None);
    assert_eq!(rig.check_table.instance("web-1").unwrap().maintenance, None);
    assert!(rig.store.read().check("node-1", "_service_maintenance:web-1").is_none());
    assert!(rig.store.read().check("node-1", "_node_maintenance").is_none());
}

#[tokio::test(start_paused = true)]
async fn the_end_of_maintenance_is_the_beginning_of_a_status_after_a_restart_too() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "").await;
    rig.agent.maintain("web-1", Some("disk".into())).await.unwrap();
    rig.settle().await;
    let since =
        |rig: &Rig| rig.check_table.instance("web-1").unwrap().checks[0].slot.read().changed;
    let begun = since(&rig);
    // The heartbeat was some seconds before.
    let row = rig.row(WEB);
    let row = Check { since: row.since - 5000, ..row };
    rig.store.write(|tx| Ok::<_, WriteError>(tx.put(row))).await.unwrap();
    let (store, saved) = (Arc::clone(&rig.store), rig.check_table.snapshot());
    rig.end().await;
    let rig = Rig::remembering(store, "node-1", saved).await;
    assert_eq!(since(&rig), begun);
}

#[tokio::test(start_paused = true)]
async fn what_a_heartbeat_says_outlives_a_kill_and_wakes_nobody() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.heartbeat(WEB, "passing", "1 of 9").await;
    let index = rig.store.read().index();
    rig.heartbeat(WEB, "passing", "2 of 9").await;
    rig.heartbeat(WEB, "passing", "3 of 9").await;
    assert_eq!((rig.said(WEB), rig.store.read().index()), ("passing 1 of 9".to_owned(), index));
    let rig = rig.killed().await;
    assert_eq!(rig.said(WEB), "passing 3 of 9");
    rig.heartbeat(WEB, "passing", "4 of 9").await;
    rig.publish().await;
    assert_eq!(rig.said(WEB), "passing 4 of 9");
    assert_eq!(rig.store.read().notes(notes::PENDING_OUTPUT).count(), 0, "consumers see it");
    rig.heartbeat(WEB, "passing", "5 of 9").await;
    rig.heartbeat(WEB, "passing", "4 of 9").await;
    assert_eq!(rig.killed().await.said(WEB), "passing 4 of 9", "the latest counts");
}

#[tokio::test(start_paused = true)]
async fn results_before_a_gap_still_do_not_decide_after_another_restart() {
    let rig = Rig::new().await;
    filled(&rig).await;
    let key = CheckKey { instance: "web-1".parse().unwrap(), check: "page".parse().unwrap() };
    let check = rig.check_table.check(&key).unwrap();
    let stats = check.slot.read();
    let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
    machine.interrupt();
    rig.monitor.observe(&check, &mut machine, observation(FAILED));
    rig.publish().await;
    let rig = rig.killed().await;
    rig.observe("web-1", "page", &[FAILED]).await;
    assert!(known_of(&rig).contains(&"web-1:page passing 4".to_owned()), "{:?}", known_of(&rig));
    rig.observe("web-1", "page", &[FAILED]).await;
    assert!(known_of(&rig).contains(&"web-1:page critical 5".to_owned()), "{:?}", known_of(&rig));
}

#[tokio::test(start_paused = true)]
async fn what_was_deregistered_can_be_brought_back_after_the_node_was_renamed() {
    let rig = Rig::new().await;
    rig.put(web()).await.unwrap();
    rig.store
        .write(|tx| {
            rig.agent.reconciler.drop_with_tombstone(tx, "web-1", clock::now());
            Ok::<_, WriteError>(())
        })
        .await
        .unwrap();
    rig.agent.reconciler.schedule("web-1").await;
    let rig = rig.restarted_as("node-2").await;
    rig.agent.undo("web-1").await.unwrap();
    assert_eq!(rig.checks("web-1"), [WEB]);
    rig.agrees();
}

#[tokio::test(start_paused = true)]
async fn an_output_that_looks_like_a_remark_comes_back_as_it_was_sent() {
    let hold = "ok\n(held: it is critical, but too many checks turned critical at once)";
    for text in ["ok\n(held: 3 jobs)\nend", "ok\n(stale: 2 keys)", hold] {
        let rig = Rig::new().await;
        rig.put(web()).await.unwrap();
        rig.heartbeat(WEB, "passing", text).await;
        rig.heartbeat(WEB, "passing", text).await;
        let rig = rig.killed().await;
        assert_eq!(rig.row(WEB).output, text);
        assert_eq!(rig.freshest(WEB).output, text);
        assert!(!rig.store.read().each_check().any(rows::is_guarded));
    }
}
