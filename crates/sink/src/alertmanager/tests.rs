//! Which alerts are sent when, in paused time.

use std::{collections::BTreeMap, path::Path, sync::Mutex};

use axum::{Json, Router, routing::post};
use http::{StatusCode, header};
use serde_json::Value;

use rollcall_judge::{
    alarm::Excuses,
    incident::{Awaited, Outline, ServiceFailure, ServiceState},
    page::{Hold, Page},
    service::Counts,
};
use rollcall_model::{Cause, Certificate, Observation, Outcome, Reason, Status, Transition};
use rollcall_monitor::{
    checks::InstanceView,
    cluster::{ClusterChecks as _, SharedCheck},
};
use rollcall_source::{SourceId, testing::discovered};

use self::rig::{Folder, Rig};
use super::{doubts::Doubts, findings::Findings, rules::Service, *};
use crate::{
    AlertingConfig,
    delivery::Receiver as _,
    observed::Snapshot,
    testing::{Catalog, FAILS, Fake, World},
};

mod evidence;
mod rig;
mod verdict;
mod warnings;
mod words;
mod workloads;

const ALONE: Place<'static> = Place {
    node_name: "n1",
    sees_all: true,
    is_in_cluster: false,
    probes_targets: true,
    exempt: "peers",
};

/// The page of a service whose only instance fails its check `tcp`.
fn open_page() -> ServiceState {
    let targets = [("tcp".into(), Counts::failing_of(1, 1))].into();
    ServiceState { page: Page::Open, targets, ..ServiceState::default() }
}

/// What the rules say while the service has that page.
fn evaluate(
    rules: &Rules,
    instances: &[InstanceView],
    shared: &[SharedCheck],
    now: clock::Timestamp,
) -> Findings {
    let (snapshot, doubts, state) = (&Snapshot::default(), &Doubts::default(), &open_page());
    rules.evaluate(Service { instances, shared, snapshot, doubts, state, profile: None }, &[], now)
}

#[tokio::test(start_paused = true)]
async fn alerts_begin_and_end_at_once_and_are_repeated_every_minute() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]);
    rig.run(async {
        for id in ["a", "b", "c"] {
            rig.observe(id, Outcome::Success);
        }
        assert_eq!(rig.sent_within(5_500).await, "");
        rig.observe("a", FAILS);
        assert_eq!(rig.sent_within(500).await, "+a");
        rig.observe("b", FAILS);
        assert_eq!(rig.sent_within(1000).await, "+* +b");
        assert_eq!(rig.sent_within(50_000).await, "");
        assert_eq!(rig.sent_within(5_000).await, "+* +a +b");
        rig.observe("a", Outcome::Success);
        assert_eq!(rig.sent_within(5).await, "-a");
        rig.replace("b", &[]);
        assert_eq!(rig.sent_within(1_100).await, "-b");
        assert_eq!(rig.sent_within(60_000).await, "+* -a -b", "the page is closing");
        assert_eq!(rig.sent_within(30_000).await, "-*");
        rig.observe("a", FAILS);
        assert_eq!(rig.sent_within(500).await, "+a", "one of two is not fewer than half");
        assert_eq!(rig.sent_within(60_000).await, "+a -* -b");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_alert_of_a_target_that_has_relapsed_ends_five_minutes_after_its_recovery() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]);
    rig.run(async {
        for id in ["a", "b", "c"] {
            rig.observe(id, Outcome::Success);
        }
        for (outcome, sent) in
            [(FAILS, "+a"), (Outcome::Success, "-a"), (FAILS, "+a"), (Outcome::Success, "")]
        {
            rig.observe("a", outcome);
            assert_eq!(rig.sent_within(5000).await, sent);
        }
        assert!(!rig.sent_within(290_000).await.contains("-a"));
        assert!(rig.sent_within(60_000).await.contains("-a"));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_first_failure_of_a_start_does_not_page_for_the_whole_service() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]);
    rig.observe("a", FAILS);
    rig.run(async { assert_eq!(rig.sent_within(5000).await, "+a") }).await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_resolves_what_is_over_and_only_that() {
    let folder = Folder::new();
    let before = Rig::new(folder.path(), &["a", "b", "c"]);
    for id in ["a", "b", "c"] {
        before.observe(id, FAILS);
    }
    before.run(async { assert_eq!(before.sent_within(3_000).await, "+* +a +b +c") }).await;

    let rig = Rig::of(folder.path(), World::new(&[], None)).restarting(Some(&before));
    rig.run(async {
        assert_eq!(rig.sent_within(59_000).await, "", "they may have recovered and expired");
        sleep(Duration::from_secs(2)).await;
        assert_eq!(rig.sent.borrow()[0].annotations["detail"], "refused");
        assert_eq!(rig.sent_within(0).await, "+* +a +b +c", "no source has listed");
        for id in ["a", "b"] {
            rig.world.register(id);
        }
        rig.world.observed.complete();
        assert_eq!(rig.sent_within(2_000).await, "-c", "the others have no status yet");
        rig.observe("a", FAILS);
        rig.observe("b", Outcome::Success);
        assert_eq!(rig.sent_within(2_000).await, "+* +a +a -b", "once more for its cause");
        assert!(!rig.sent_within(87_000).await.contains("-*"));
        assert_eq!(rig.sent_within(2_000).await, "-*");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_page_that_was_sent_and_not_saved_goes_on_while_results_are_awaited() {
    for (outcome, ends) in [(FAILS, false), (Outcome::Success, true)] {
        let folder = Folder::new();
        let before = Rig::new(folder.path(), &["a"]);
        before.observe("a", FAILS);
        before.run(async { assert_eq!(before.sent_within(3_000).await, "+* +a") }).await;
        let rig = Rig::new(folder.path(), &["a"]).restarting(None);
        rig.run(async {
            assert_eq!(rig.sent_within(62_000).await, "+* +a");
            rig.observe("a", outcome);
            let sent = rig.sent_within(2_000).await;
            assert_eq!((sent.contains("+*"), sent.contains("-*")), (!ends, ends), "{sent}");
        })
        .await;
    }
}

#[test]
fn an_alert_has_the_labels_of_the_rule_and_the_evidence() {
    let rig = Rig::new("".as_ref(), &["a"]);
    rig.observe("a", FAILS);
    let mut config = AlertingConfig::default();
    config.labels.insert("site".into(), "ams".into());
    config.external_url = Some("https://example.org/rollcall/".into());
    let instances = rig.instances();
    let findings = evaluate(
        &Rules::new(&config, Place { sees_all: false, ..ALONE }),
        &instances,
        &[],
        clock::now(),
    );
    let [alert] = &findings.firing[..] else { panic!("{findings:?}") };
    let alert = Alert { since_ms: 60_000, ..alert.clone() };
    let posted = serde_json::to_value(alert.postable(
        clock::Timestamp::from_seconds(100),
        Duration::from_secs(200),
        0,
    ));
    let expected = serde_json::json!({
        "labels": {
            "alertname": "RollcallTargetDown", "severity": "warning", "job": "rollcall",
            "site": "ams", "service_name": "web.shop", "check": "tcp", "protocol": "tcp",
            "target": "a", "namespace": "shop", "target_namespace": "shop", "daemon": "n1",
        },
        "annotations": {
            "summary": "a of web.shop fails its check tcp: connection refused",
            "description": "Target a of service web.shop is failing its tcp check tcp: refused.",
            "runbook_url": "docs/runbooks/RollcallTargetDown.md",
            "address": "127.0.0.1:1", "reason": "connection_refused", "detail": "refused",
            "finding": "connection refused",
            "link": "https://example.org/rollcall/ui/service?name=web.shop",
        },
        "startsAt": "1970-01-01T00:01:00.000Z",
        "endsAt": "1970-01-01T00:05:00.000Z",
        "generatorURL": "https://example.org/rollcall/ui/service?name=web.shop",
    });
    assert_eq!(posted.unwrap(), expected);
    let exempting = Rules::new(&config, Place { exempt: "web.shop", ..ALONE });
    assert!(evaluate(&exempting, &instances, &[], clock::now()).firing.is_empty());
}

#[test]
fn the_end_of_an_alert_is_repeated_for_a_quarter_of_an_hour() {
    let rig = Rig::new("".as_ref(), &["a"]);
    rig.observe("a", FAILS);
    let (at, service) = (clock::Timestamp::from_seconds, "web.shop".parse().unwrap());
    let rules = Rules::new(&AlertingConfig::default(), ALONE);
    let mut ledger = Ledger::default();
    let down = evaluate(&rules, &rig.instances(), &[], at(0));
    ledger.update(&service, down, true, at(0));
    assert_eq!(
        ledger.firing().map(|alert| alert.severity()).collect::<Vec<_>>(),
        alert::SEVERITIES
    );
    ledger.update(&service, evaluate(&rules, &[], &[], at(10)), true, at(10));
    assert_eq!(ledger.firing().count(), 0);
    assert_eq!((ledger.due(at(909)).len(), ledger.due(at(910)).len()), (2, 0));
}

#[test]
fn the_end_of_an_alert_is_sent_once_if_another_agent_may_have_its_target() {
    let rig = Rig::new("".as_ref(), &[]);
    let pod = discovered(SourceId("kubernetes-services"), "a", "").registration;
    rig.world.observed.check_table.put(pod, rollcall_monitor::checks::Source::Config);
    rig.observe("a", FAILS);
    let (at, service) = (clock::Timestamp::from_seconds, "web.shop".parse().unwrap());
    let rules = Rules::new(&AlertingConfig::default(), Place { sees_all: false, ..ALONE });
    let mut ledger = Ledger::default();
    let down = evaluate(&rules, &rig.instances(), &[], at(0));
    ledger.update(&service, down, true, at(0));
    let ended = ledger.update(&service, evaluate(&rules, &[], &[], at(10)), true, at(10));
    assert_eq!((ended.len(), ledger.due(at(60)).len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn alerts_on_shared_checks_count_the_cluster_and_do_not_end_when_a_check_moves() {
    let folder = Folder::new();
    let catalog = Catalog::of(&["a", "b", "c"].map(|id| (id, Status::Passing)));
    let rig = Rig::of(folder.path(), World::new(&["a"], Some(&catalog)));
    rig.world.observed.complete();
    let set = |at, status| catalog.set(at, status);
    let check = rig.world.check("a");
    check.slot.agree(Status::Passing);
    rig.run(async {
        rig.observe("a", FAILS);
        assert_eq!(rig.sent_within(2_000).await, "", "its own verdict is not the agreed one");
        check.slot.agree(Status::Critical);
        set(0, Status::Critical);
        assert_eq!(rig.sent_within(2_000).await, "+a", "one of three, though all of its own");
        set(1, Status::Critical);
        assert_eq!(rig.sent_within(3_000).await, "", "the third may be about to fail too");
        assert_eq!(rig.sent_within(2_000).await, "+*");
        rig.replace("a", &[]);
        assert_eq!(rig.sent_within(2_000).await, "");
        set(1, Status::Passing);
        assert_eq!(rig.sent_within(89_000).await, "", "another daemon may end it sooner");
        assert_eq!(rig.sent_within(2_000).await, "-*");
        assert_eq!(rig.sent_within(120_000).await, "", "another daemon may have sent news since");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_heir_of_a_check_ends_alerts_that_it_has_never_sent() {
    // The sample may show the recovery before the event does.
    for lead in [0, 500] {
        let (folder, catalog) = (Folder::new(), Catalog::of(&[("a", Status::Critical)]));
        let rig = Rig::of(folder.path(), World::new(&["a"], Some(&catalog)));
        let check = rig.world.check("a");
        check.slot.agree(Status::Passing);
        rig.run(async {
            assert_eq!(rig.sent_within(2_050).await, "");
            catalog.set(0, Status::Passing);
            assert_eq!(rig.sent_within(lead).await, "");
            let observation =
                Observation::new(clock::now(), Duration::ZERO, Outcome::Success).into();
            rig.world.events.push(Transition {
                service: check.service.clone(),
                key: check.key(),
                from: Status::Critical,
                to: Status::Passing,
                at: clock::now(),
                cause: Cause::Probe { observation, consecutive: 1 },
            });
            assert_eq!(rig.sent_within(5).await, "-a");
            assert_eq!(rig.sent_within(91_000).await, "-*");
        })
        .await;
    }
}

#[test]
fn a_former_owner_ends_its_alert_when_a_current_catalog_shows_the_recovery() {
    let rig = Rig::new("".as_ref(), &["a"]);
    let check = rig.world.check("a");
    check.slot.agree(Status::Critical);
    let (rules, mut ledger) = (
        Rules::new(&AlertingConfig::default(), Place { sees_all: false, ..ALONE }),
        Ledger::default(),
    );
    let mut step = |second, here: &[InstanceView], status, is_stale| {
        let now = clock::Timestamp::from_seconds(second);
        let shared = Catalog::of(&[("a", status)]).of_service(&check.service);
        let mut findings = evaluate(&rules, here, &shared, now);
        findings.elsewhere.is_stale = is_stale;
        let news = ledger.update(&check.service, findings, true, now);
        (news.iter().map(|alert| alert.is_end()).collect::<Vec<_>>(), ledger.due(now).len())
    };
    let here = rig.instances();
    assert_eq!(step(0, &here, Status::Critical, false), (vec![false], 1));
    assert_eq!(step(1, &[], Status::Passing, false), (vec![], 0), "the mirror may lag");
    assert_eq!(step(10, &[], Status::Critical, false), (vec![], 0));
    assert_eq!(step(20, &[], Status::Passing, true), (vec![], 0));
    assert_eq!(step(30, &[], Status::Passing, false), (vec![true], 0));
    assert_eq!(step(40, &[], Status::Passing, false), (vec![], 0));
}

#[test]
fn a_former_owner_leaves_the_new_one_time_to_find_a_failure_that_was_never_stored() {
    let (rig, at) = (Rig::new("".as_ref(), &["a"]), clock::Timestamp::from_seconds);
    let check = rig.world.check("a");
    check.slot.agree(Status::Critical);
    let rules = Rules::new(&AlertingConfig::default(), Place { sees_all: false, ..ALONE });
    let mut ledger = Ledger::default();
    let mut shared = Catalog::of(&[("a", Status::Passing)]).of_service(&check.service);
    shared[0].since = at(0);
    let mut ends = |second, here: &[InstanceView]| {
        let findings = evaluate(&rules, here, &shared, at(second));
        let news = ledger.update(&check.service, findings, true, at(second));
        news.iter().map(|alert| alert.is_end()).collect::<Vec<_>>()
    };
    assert_eq!(ends(100, &rig.instances()), [false]);
    assert_eq!([110, 169].map(|second| ends(second, &[]).len()), [0, 0]);
    assert_eq!(ends(170, &[]), [true]);
}

#[test]
fn an_alert_outlasts_a_takeover_or_the_report_of_its_dead_daemon_whatever_the_settings() {
    let rig = Rig::new("".as_ref(), &["a"]);
    rig.observe("a", FAILS);
    let own = evaluate(&rig.alerter.rules, &rig.instances(), &[], clock::now()).firing.remove(0);
    let shared = Alert { is_shared: true, daemon: None, ..own.clone() };
    for (resend_interval, lease, expected) in
        [(60, 5, [540, 240]), (5, 5, [485, 130]), (60, 300, [540, 480]), (600, 5, [2400, 2400])]
    {
        let [resend_interval, lease] = [resend_interval, lease].map(Duration::from_secs);
        let seconds = |alert: &Alert| alert.valid_for(Timing { resend_interval, lease }).as_secs();
        assert_eq!([&own, &shared].map(seconds), expected);
    }
}

#[tokio::test]
async fn a_restarted_owner_ends_its_alert_only_when_a_current_catalog_shows_the_recovery() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::new(folder.path(), &["a"]);
    let check = rig.world.check("a");
    check.slot.agree(Status::Critical);
    let (rules, mut ledger) = (
        Rules::new(&AlertingConfig::default(), Place { sees_all: false, ..ALONE }),
        Ledger::default(),
    );
    let findings = evaluate(&rules, &rig.instances(), &[], clock::now());
    assert_eq!(ledger.update(&check.service, findings, true, clock::now()).len(), 1);
    std::fs::write(folder.path().join(FILE), ledger.to_json()).unwrap();

    let mut ledger = Ledger::load(&folder.path().join(FILE)).await;
    let now = clock::now().after(Duration::from_secs(10));
    assert!(ledger.due(now).is_empty(), "its present owner repeats it");
    let mut step = |catalog: Vec<(&'static str, Status)>, is_stale| {
        let shared = Catalog::of(&catalog).of_service(&check.service);
        let mut findings = evaluate(&rules, &[], &shared, now);
        findings.elsewhere.is_stale = is_stale;
        let news = ledger.update(&check.service, findings, true, now);
        news.iter().map(|alert| alert.is_end()).collect::<Vec<_>>()
    };
    assert!(step(vec![], true).is_empty(), "the catalog has not been read");
    assert!(step(vec![("a", Status::Critical)], false).is_empty());
    assert_eq!(step(vec![("a", Status::Passing)], false), [true]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_from_before_a_restart_is_sent_only_if_a_probe_confirms_it() {
    for (outcome, expected) in [(FAILS, "+* +a"), (Outcome::Success, "")] {
        let folder = Folder::new();
        let rig = Rig::new(folder.path(), &["a"]);
        rig.world.restore("a", FAILS);
        rig.run(async {
            assert_eq!(rig.sent_within(10_000).await, "");
            rig.observe("a", outcome);
            assert_eq!(rig.sent_within(1_100).await, expected);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_that_stays_unknown_or_stale_alerts_and_hides_no_outage() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b"]);
    rig.observe("a", Outcome::Inconclusive(Reason::Dns));
    rig.observe("b", FAILS);
    rig.run(async {
        assert_eq!(rig.sent_within(59_000).await, "+b");
        rig.observe("a", Outcome::Inconclusive(Reason::Dns));
        rig.observe("a", Outcome::Inconclusive(Reason::Dns));
        let sent = rig.sent_within(7_000).await;
        assert!(sent.starts_with("+*") && sent.contains("+?"), "all that is known is down: {sent}");
        rig.observe("b", Outcome::Success);
        assert_eq!(rig.sent_within(1_100).await, "-b");
        rig.observe("a", Outcome::Success);
        assert_eq!(rig.sent_within(1_100).await, "-?");
        rig.world.check("a").slot.grow_stale();
        assert!(!rig.sent_within(55_000).await.contains("+?"));
        assert_eq!(rig.sent_within(15_000).await, "+?");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn in_a_cluster_an_own_instance_counts_as_one_of_all() {
    let folder = Folder::new();
    let catalog = Catalog::of(&[("n2/a", Status::Passing), ("n3/a", Status::Unknown)]);
    let mut rig = Rig::of(folder.path(), World::new(&["a"], Some(&catalog)));
    rig.alerter.rules =
        Rules::new(&AlertingConfig::default(), Place { is_in_cluster: true, ..ALONE });
    rig.observe("a", FAILS);
    rig.run(async {
        assert_eq!(rig.sent_within(2_000).await, "+a");
        catalog.set(1, Status::Critical);
        assert_eq!(rig.sent_within(3_000).await, "", "the third may be about to fail too");
        sleep(Duration::from_secs(2)).await;
        assert_eq!(rig.sent.borrow()[0].daemon, None, "all daemons send the same page");
        assert_eq!(rig.sent_within(0).await, "+*");
    })
    .await;
}

#[tokio::test]
async fn an_alert_keeps_its_labels_when_the_daemon_is_renamed() {
    let folder = tempfile::tempdir().unwrap();
    let (rig, service) = (Rig::new(folder.path(), &["a"]), "web.shop".parse().unwrap());
    rig.observe("a", FAILS);
    for node_name in ["n1", "n2"] {
        let rules = Rules::new(&AlertingConfig::default(), Place { node_name, ..ALONE });
        let mut ledger = Ledger::load(&folder.path().join(FILE)).await;
        let findings = evaluate(&rules, &rig.instances(), &[], clock::now());
        assert!(findings.firing.iter().all(|alert| alert.daemon.as_deref() == Some(node_name)));
        let news = ledger.update(&service, findings, true, clock::now());
        let news: Vec<_> = news.iter().map(|it| (it.daemon.as_deref(), it.is_end())).collect();
        assert_eq!(news, [(Some("n1"), false); 2]);
        std::fs::write(folder.path().join(FILE), ledger.to_json()).unwrap();
    }
}

/// An Alertmanager whose clock is ten minutes ahead, and which refuses what is about `b`.
#[tokio::test]
async fn only_an_alert_that_fires_by_the_receivers_clock_counts_as_delivered() {
    let (ahead, ends) = (Duration::from_secs(600), Arc::new(Mutex::new(Vec::new())));
    let seen = Arc::clone(&ends);
    let take = move |Json(alerts): Json<Vec<Value>>| async move {
        let now = clock::now().after(ahead);
        let date =
            httpdate::fmt_http_date(std::time::UNIX_EPOCH + now.since(clock::Timestamp::default()));
        if alerts.iter().any(|alert| alert["labels"]["target"] == "b") {
            return (StatusCode::BAD_REQUEST, [(header::DATE, date)]);
        }
        let fires = |alert: &Value| alert["endsAt"].as_str().unwrap() > now.to_string().as_str();
        let named =
            alerts.iter().map(|alert| (alert["labels"]["target"].to_string(), fires(alert)));
        seen.lock().unwrap().extend(named);
        (StatusCode::OK, [(header::DATE, date)])
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = axum::serve(listener, Router::new().route("/api/v2/alerts", post(take)));
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::new(folder.path(), &["a", "b"]);
    rig.publish(ServiceFailure::default(), open_page());
    let Rig { alerter, world, .. } = rig;
    world.observe("a", FAILS);
    world.observe("b", FAILS);
    let client = Client::for_notifications(
        AlertingConfig::default().destination(&url.into()).unwrap(),
        &rollcall_outbound::Outbound::direct(&world.metrics),
    );
    let test = async {
        use prometheus::core::Collector as _;
        let count = || world.metrics.alert_delivered.collect()[0].get_metric().len();
        while count() < 2 {
            sleep(Duration::from_millis(20)).await;
        }
        let labels = |name, target| [name, "web.shop", "tcp", "tcp", target];
        let delivered = |name, target| {
            world.metrics.alert_delivered.with_label_values(&labels(name, target)).get()
        };
        let target_down = |target| delivered("RollcallTargetDown", target);
        assert_eq!(
            [delivered("RollcallCheckDown", ""), target_down("a"), target_down("b")],
            [1, 1, 0]
        );
        let starts = world.metrics.alert_start.collect();
        let starts: Vec<_> =
            starts[0].get_metric().iter().map(|it| it.get_gauge().get_value()).collect();
        assert!(
            starts.len() == 2 && starts.iter().all(|at| (1e9..1e10).contains(at)),
            "{starts:?}"
        );
        let direct = |name| world.metrics.alerts_direct.with_label_values(&[name]).get();
        assert_eq!(direct("RollcallTargetDown"), 0);
        let last: BTreeMap<_, _> = ends.lock().unwrap().iter().cloned().collect();
        assert_eq!(last, [("null".to_owned(), true), ("\"a\"".to_owned(), true)].into());
    };
    tokio::select! {
        ended = server.into_future() => panic!("{ended:?}"),
        () = Box::pin(alerter.run(vec![client], world.events.follow(0).1, CancellationToken::new())) => {}
        ended = tokio::time::timeout(Duration::from_secs(60), test) => ended.unwrap(),
    }
}

/// A daemon whose requests to Alertmanager hang, after it has sent alerts about a shared and an own check.
struct Partition {
    alerter: Alerter,
    catalog: Arc<Catalog>,
    peer: Peer,
    /// The two, and one about a shared check that has not been sent.
    alerts: [Arc<Alert>; 3],
    _unanswered: (std::net::TcpListener, tempfile::TempDir),
}

impl Partition {
    async fn new() -> Self {
        let (folder, catalog) = (tempfile::tempdir().unwrap(), Catalog::of(&[]));
        let world = World::new(&["shared", "own", "new"], Some(&catalog));
        let Rig { alerter, world, .. } = Rig::of(folder.path(), world);
        let alerts = ["shared", "own", "new"].map(|id| {
            world.observe(id, FAILS);
            let view = world.observed.check_table.instance(id).unwrap();
            let alert = evaluate(&alerter.rules, &[view], &[], clock::now()).firing.remove(0);
            Arc::new(Alert { is_shared: id != "own", ..alert })
        });
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let client = Client::for_notifications(
            AlertingConfig::default().destination(&url.into()).unwrap(),
            &rollcall_outbound::Outbound::direct(&world.metrics),
        );
        let peer = Peer::open(client, alerter.timing(), folder.path(), &world.metrics).await;
        let (before, closed) = (Fake::new(|_: &[Arc<Alert>]| 200), CancellationToken::new());
        peer.delivery.extend(alerts[..2].iter().cloned());
        closed.cancel();
        peer.delivery.run(&before, &closed).await;
        Self { alerter, catalog, peer, alerts, _unanswered: (listener, folder) }
    }

    fn lose_etcd(&self) {
        *self.catalog.is_stale.lock().unwrap() = true;
    }

    /// A round of evaluation. Returns which of the alerts wait after it.
    fn send(&self, alerts: &[Arc<Alert>]) -> [bool; 3] {
        self.alerter.send(std::slice::from_ref(&self.peer), alerts);
        self.alerts.each_ref().map(|it| self.peer.delivery.outbox().is_waiting(&it.subject()))
    }

    /// Rounds without alerts, one in each of so many seconds.
    async fn rounds(&self, seconds: u32) {
        for _ in 0..seconds {
            sleep(Duration::from_millis(1001)).await;
            self.send(&[]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_repetition_does_not_wait_for_the_end_of_a_partition() {
    let partition = Partition::new().await;
    let [shared, own, new] = partition.alerts.clone();
    partition.lose_etcd();
    assert_eq!(partition.send(&partition.alerts), [true; 3], "Alertmanager may be there");

    *partition.catalog.is_stale.lock().unwrap() = false;
    tokio::select! {
        () = partition.peer.contact() => unreachable!(),
        () = partition.rounds(2) => {}
    }
    assert_eq!(partition.send(&partition.alerts), [true; 3], "etcd says that it is the owner");
    partition.lose_etcd();
    assert_eq!(partition.send(&partition.alerts), [false, true, true]);
    assert_eq!(partition.send(&[shared.ended(clock::now()), own, new]), [true; 3]);
}

#[tokio::test(start_paused = true)]
async fn only_a_repetition_that_is_under_way_is_given_up_and_only_without_etcd() {
    for (alert, loses_etcd, is_given_up) in
        [(0, true, true), (0, false, false), (1, true, false), (2, true, false)]
    {
        let partition = Partition::new().await;
        if loses_etcd {
            partition.lose_etcd();
        }
        let has_ended = tokio::select! {
            result = partition.peer.send(&partition.alerts[alert..=alert]) => result.is_err(),
            () = partition.rounds(3) => false,
        };
        assert_eq!(has_ended, is_given_up, "alert {alert}, etcd lost: {loses_etcd}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_ends_ninety_seconds_after_its_verdict_although_a_target_still_fails() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a", "b"]);
    rig.observe("a", FAILS);
    rig.observe("b", FAILS);
    rig.run(async {
        assert_eq!(rig.sent_within(500).await, "+* +a +b");
        rig.observe("a", Outcome::Success);
        assert!(!rig.sent_within(89_000).await.contains("-*"));
        assert_eq!(rig.sent_within(2_000).await, "-*");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn no_page_rests_on_a_catalog_that_is_frozen() {
    let folder = Folder::new();
    let catalog = Catalog::of(&["n2/a", "n3/a"].map(|id| (id, Status::Critical)));
    let set_stale = |is_stale| *catalog.is_stale.lock().unwrap() = is_stale;
    let mut rig = Rig::of(folder.path(), World::new(&["a"], Some(&catalog)));
    rig.alerter.rules =
        Rules::new(&AlertingConfig::default(), Place { is_in_cluster: true, ..ALONE });
    rig.observe("a", FAILS);
    rig.run(async {
        assert_eq!(rig.sent_within(2_000).await, "+* +a");
        set_stale(true);
        rig.observe("a", Outcome::Success);
        assert_eq!(rig.sent_within(60_000).await, "-a -a", "the page is left to expire");
        set_stale(false);
        assert_eq!(rig.sent_within(60_000).await, "-a", "the rows may yet have to catch up");
    })
    .await;
}

#[test]
fn a_valid_certificate_warns_and_then_pages_but_its_check_is_not_down() {
    const HOUR: Duration = Duration::from_secs(3600);
    let rig = Rig::new("".as_ref(), &["a"]);
    let (start, warns) = (clock::now(), Outcome::Warning(Reason::TlsExpired));
    let expiry = start.after(160 * HOUR);
    let (subject, issuer) = ("CN=a".into(), "CN=b".into());
    let certificate =
        Certificate { start, expiry, chain_expiry: expiry, is_for_name: true, subject, issuer };
    let mut observation = Observation::new(start, Duration::ZERO, warns);
    observation.certificate = Some(certificate.into());
    rig.world.check("a").slot.record(&observation, 1);
    rig.observe("a", warns);
    let firing = |hours: u32| {
        let findings =
            evaluate(&rig.alerter.rules, &rig.instances(), &[], start.after(hours * HOUR));
        let name = |it: &Alert| format!("{} {}", label(&it.labels, "alertname"), it.severity());
        findings.firing.iter().map(name).collect::<Vec<_>>()
    };
    assert_eq!(firing(143), ["RollcallCertificateExpiry warning"]);
    assert_eq!(
        firing(145),
        ["RollcallCertificateExpiry critical", "RollcallCertificateExpiry warning"]
    );
    let key = format!("certificate-{}", expiry.millis() / 1000);
    let findings = evaluate(&rig.alerter.rules, &rig.instances(), &[], start.after(145 * HOUR));
    assert!(findings.firing.iter().all(|alert| alert.incident.as_deref() == Some(key.as_str())));

    // Its alert goes on when the check moves to another daemon, until the catalog shows the renewal.
    let (check, mut ledger) = (rig.world.check("a"), Ledger::default());
    check.slot.agree(Status::Warning);
    let mut ends = |hours: u32, here: &[InstanceView], status| {
        let mut shared = Catalog::of(&[("a", status)]).of_service(&check.service);
        shared[0].since = start.after(hours * HOUR);
        let findings = evaluate(&rig.alerter.rules, here, &shared, shared[0].since);
        let news = ledger.update(&check.service, findings, true, shared[0].since);
        news.iter().map(|alert| alert.is_end()).collect::<Vec<_>>()
    };
    assert_eq!(ends(1, &rig.instances(), Status::Warning), [false]);
    assert_eq!([2, 3].map(|hours| ends(hours, &[], Status::Warning).len()), [0, 0]);
    assert_eq!(ends(4, &[], Status::Passing), [true]);

    check.slot.agree(Status::Passing);
    rig.observe("a", Outcome::Success);
    assert!(firing(145).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_restart_repeats_at_once_only_what_alertmanager_still_holds() {
    for (down_for, expected) in [(100, "+* +a"), (300, "")] {
        let folder = Folder::new();
        let mut before = Rig::new(folder.path(), &["a"]);
        before.is_delivering = true;
        before.observe("a", FAILS);
        before.run(async { drop(before.sent_within(610_000).await) }).await;
        sleep(Duration::from_secs(down_for)).await;
        let rig = Rig::new(folder.path(), &["a"]);
        rig.world.restore("a", FAILS);
        rig.run(async { assert_eq!(rig.sent_within(5).await, expected) }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_is_sent_again_when_its_cause_changes() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a"]).without_samples();
    let because = |cause: &str| ServiceFailure {
        cause: cause.to_owned(),
        outline: Outline { since: 1500, ..Outline::default() },
        ..ServiceFailure::default()
    };
    rig.run(async {
        rig.observe("a", FAILS);
        rig.publish(because("one"), open_page());
        assert_eq!(rig.sent_within(5).await, "+* +a");
        rig.publish(because("two"), open_page());
        sleep(Duration::from_millis(5)).await;
        let said = rig.sent.borrow()[0].annotations.clone();
        assert_eq!([&said["cause"], &said["since"]], ["two", "1970-01-01T00:00:01Z"]);
        assert_eq!(rig.sent_within(5_000).await, "+*");
    })
    .await;
}

/// A daemon that has started without etcd takes the whole service as unconfirmed.
#[tokio::test(start_paused = true)]
async fn the_ticket_of_a_target_needs_only_its_own_result() {
    let folder = Folder::new();
    let rig = Rig::new(folder.path(), &["a"]).without_samples();
    let excuses = Excuses { is_unconfirmed: true, ..Excuses::default() };
    rig.run(async {
        rig.observe("a", FAILS);
        rig.publish(
            ServiceFailure { excuses, ..ServiceFailure::default() },
            ServiceState::default(),
        );
        assert_eq!(rig.sent_within(5).await, "+a");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_incident_keeps_alerts_from_beginning_and_ends_none() {
    let (plain, held) =
        (ServiceFailure::default, Page::Held { reason: Hold::LookingAround, until: None });
    let reasons = [
        (
            ServiceFailure { excuses: Excuses { is_muted: true, ..Excuses::default() }, ..plain() },
            open_page(),
        ),
        (plain(), ServiceState { is_covered: true, ..open_page() }),
        (
            ServiceFailure {
                awaited: Awaited { dependencies: vec!["redis".into()], ..Awaited::default() },
                ..plain()
            },
            ServiceState { page: held, ..ServiceState::default() },
        ),
    ];
    for (failure, page) in reasons {
        let folder = Folder::new();
        let rig = Rig::new(folder.path(), &["a"]).without_samples();
        rig.run(async {
            rig.publish(failure.clone(), page.clone());
            rig.observe("a", FAILS);
            assert_eq!(rig.sent_within(70_000).await, "", "{failure:?}");
            let released = clock::now().millis();
            rig.publish(plain(), open_page());
            sleep(Duration::from_millis(5)).await;
            assert!(rig.sent.borrow().iter().all(|alert| alert.since_ms >= released));
            assert_eq!(rig.sent_within(0).await, "+* +a");
            rig.publish(failure, page);
            assert_eq!(rig.sent_within(60_000).await, "+* +a");
        })
        .await;
    }
}
