//! Which alerts are sent when, in paused time.

use std::{cell::RefCell, future::pending};

use tokio::sync::mpsc;

use super::*;
use crate::{
    judge::{Machine, Maintenance},
    model::{CheckKey, Observation, Outcome, Reason},
    monitor::{
        Monitor,
        checks::{CommandSenders, Source, checkpoint::Checkpoint},
        cluster::SharedCheck,
        events::Log,
    },
    runtime::metrics::Daemon,
    sink::Alerting,
    source::{SourceId, testing::discovered},
};

const FAILS: Outcome = Outcome::Failure(Reason::ConnectionRefused);

struct Rig {
    alerter: Alerter,
    monitor: Monitor,
    events: Log,
    complete: watch::Sender<bool>,
    sent: RefCell<Vec<Arc<Alert>>>,
}

impl Rig {
    /// A daemon with these instances of `web.shop`, none of which has a status.
    fn new(folder: &std::path::Path, ids: &[&str]) -> Self {
        let senders = CommandSenders::probed(mpsc::channel(1).0);
        let check_table = Arc::new(CheckTable::new(Checkpoint::default(), senders));
        for id in ids {
            check_table.put(discovered(SourceId("test"), id, "").registration, Source::Config);
        }
        let (events, daemon, complete) = (Log::new(10), Daemon::new(), watch::Sender::new(true));
        let alerter = Alerter {
            cluster: None,
            rules: Rules::new(&Alerting::default(), true, "peers"),
            check_table: Arc::clone(&check_table),
            resend_interval: Duration::from_secs(60),
            file: folder.join("alerts.json"),
            is_complete: complete.subscribe(),
            metrics: Metrics::register(&daemon),
        };
        let monitor = Monitor::new(check_table, events.clone(), daemon);
        Self { alerter, monitor, events, complete, sent: RefCell::default() }
    }

    async fn run(&self, test: impl Future<Output = ()>) {
        let send = |alerts: &[Arc<Alert>]| self.sent.borrow_mut().extend_from_slice(alerts);
        tokio::select! {
            biased;
            () = self.alerter.evaluate(self.events.follow(0).1, send) => pending().await,
            () = test => {}
        }
    }

    fn observe(&self, id: &str, outcome: Outcome) {
        let key = CheckKey { instance: id.parse().unwrap(), check: "tcp".parse().unwrap() };
        let check = self.alerter.check_table.check(&key).unwrap();
        let stats = check.slot.read();
        let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
        let mut observation = Observation::new(clock::now(), Duration::ZERO, outcome);
        observation.detail = (outcome == FAILS).then(|| "refused".into());
        self.monitor.observe(&check, &mut machine, observation);
    }

    /// What is sent within so many milliseconds: `+` fires and `-` is resolved; `*` is the check.
    async fn sent_within(&self, millis: u64) -> String {
        sleep(Duration::from_millis(millis)).await;
        let word = |alert: &Arc<Alert>| {
            let target = alert.labels.get("target").map_or("*", String::as_str);
            format!("{}{target}", if alert.ended.is_some() { '-' } else { '+' })
        };
        let mut words: Vec<_> = self.sent.take().iter().map(word).collect();
        words.sort();
        words.join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn alerts_begin_and_end_at_once_and_are_repeated_every_minute() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]);
    rig.run(async {
        for id in ["a", "b", "c"] {
            rig.observe(id, Outcome::Success);
        }
        assert_eq!(rig.sent_within(5_500).await, "");
        rig.observe("a", FAILS);
        assert_eq!(rig.sent_within(5).await, "+a");
        rig.observe("b", FAILS);
        assert_eq!(rig.sent_within(5).await, "+* +b");
        assert_eq!(rig.sent_within(50_000).await, "");
        assert_eq!(rig.sent_within(5_000).await, "+* +a +b");
        rig.observe("a", Outcome::Success);
        assert_eq!(rig.sent_within(5).await, "-* -a");
        rig.alerter.check_table.remove(&"b".parse().unwrap());
        assert_eq!(rig.sent_within(1_100).await, "-b");
        assert_eq!(rig.sent_within(60_000).await, "-* -a -b");
        rig.observe("a", FAILS);
        assert_eq!(rig.sent_within(5).await, "+a", "one of two is not fewer than half");
        assert_eq!(rig.sent_within(60_000).await, "+a -* -b");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_first_failure_of_a_start_does_not_page_for_the_whole_service() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::new(folder.path(), &["a", "b", "c"]);
    rig.observe("a", FAILS);
    rig.run(async { assert_eq!(rig.sent_within(5).await, "+a") }).await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_resolves_what_is_over_and_only_that() {
    let folder = tempfile::tempdir().unwrap();
    let before = Rig::new(folder.path(), &["a", "b", "c"]);
    for id in ["a", "b", "c"] {
        before.observe(id, FAILS);
    }
    before.run(async { assert_eq!(before.sent_within(3_000).await, "+* +a +b +c") }).await;

    let rig = Rig::new(folder.path(), &[]);
    rig.complete.send_replace(false);
    rig.run(async {
        sleep(Duration::from_secs(5)).await;
        assert_eq!(rig.sent.borrow()[0].annotations["detail"], "refused");
        assert_eq!(rig.sent_within(0).await, "+* +a +b +c", "no source has listed");
        for id in ["a", "b"] {
            let registration = discovered(SourceId("test"), id, "").registration;
            rig.alerter.check_table.put(registration, Source::Config);
        }
        rig.complete.send_replace(true);
        assert_eq!(rig.sent_within(2_000).await, "-c", "the others have no status yet");
        rig.observe("a", FAILS);
        rig.observe("b", Outcome::Success);
        assert_eq!(rig.sent_within(2_000).await, "-* -b");
    })
    .await;
}

#[test]
fn an_alert_has_the_labels_of_the_rule_and_the_evidence() {
    let rig = Rig::new("".as_ref(), &["a"]);
    rig.observe("a", FAILS);
    let mut config = Alerting::default();
    config.labels.insert("site".into(), "ams".into());
    config.external_url = Some("https://example.org/rollcall/".into());
    let instances = rig.alerter.check_table.service("web.shop");
    let findings = Rules::new(&config, false, "").evaluate(&instances, &[], clock::now());
    let [alert] = &findings.firing[..] else { panic!("{findings:?}") };
    let alert = Alert { since: clock::Timestamp::from_seconds(60), ..alert.clone() };
    let posted = serde_json::to_value(alert.postable(clock::Timestamp::from_seconds(300)));
    let expected = serde_json::json!({
        "labels": {
            "alertname": "RollcallTargetDown", "severity": "warning", "job": "rollcall",
            "site": "ams", "service_name": "web.shop", "check": "tcp", "protocol": "tcp",
            "target": "a", "namespace": "shop", "target_namespace": "shop",
        },
        "annotations": {
            "summary": "A target is failing its health check.",
            "description": "Target a of service web.shop is failing its tcp check tcp.",
            "runbook_url": "docs/runbooks/RollcallTargetDown.md",
            "address": "127.0.0.1:1", "reason": "connection_refused", "detail": "refused",
        },
        "startsAt": "1970-01-01T00:01:00.000Z",
        "endsAt": "1970-01-01T00:05:00.000Z",
        "generatorURL": "https://example.org/rollcall/ui/service?name=web.shop",
    });
    assert_eq!(posted.unwrap(), expected);
    assert!(
        Rules::new(&config, true, "web.shop")
            .evaluate(&instances, &[], clock::now())
            .firing
            .is_empty()
    );
}

#[test]
fn the_end_of_an_alert_is_repeated_for_a_quarter_of_an_hour() {
    let rig = Rig::new("".as_ref(), &["a"]);
    rig.observe("a", FAILS);
    let (at, service) = (clock::Timestamp::from_seconds, "web.shop".parse().unwrap());
    let rules = &rig.alerter.rules;
    let mut ledger = Ledger::default();
    let down = rules.evaluate(&rig.alerter.check_table.service("web.shop"), &[], at(0));
    ledger.update(&service, down, true, at(0));
    assert_eq!(rules::SEVERITIES.map(|severity| ledger.firing(severity)), [1, 1]);
    ledger.update(&service, rules.evaluate(&[], &[], at(10)), true, at(10));
    assert_eq!(rules::SEVERITIES.map(|severity| ledger.firing(severity)), [0, 0]);
    assert_eq!((ledger.due(at(909)).len(), ledger.due(at(910)).len()), (2, 0));
}

#[test]
fn the_end_of_an_alert_is_sent_once_if_another_agent_may_have_its_target() {
    let rig = Rig::new("".as_ref(), &["a"]);
    rig.observe("a", FAILS);
    let (at, service) = (clock::Timestamp::from_seconds, "web.shop".parse().unwrap());
    let rules = Rules::new(&Alerting::default(), false, "peers");
    let mut ledger = Ledger::default();
    let down = rules.evaluate(&rig.alerter.check_table.service("web.shop"), &[], at(0));
    ledger.update(&service, down, true, at(0));
    let ended = ledger.update(&service, rules.evaluate(&[], &[], at(10)), true, at(10));
    assert_eq!((ended.len(), ledger.due(at(60)).len()), (1, 0));
}

/// A cluster in which each of these targets has the status, and something has always changed.
#[derive(Debug)]
struct Catalog(std::sync::Mutex<Vec<(&'static str, Status)>>);

impl ClusterChecks for Catalog {
    fn of_service(&self, _: &ServiceName) -> Vec<SharedCheck> {
        let shared = |(id, status): &(&str, Status)| SharedCheck {
            instance: id.parse().unwrap(),
            check: "tcp".parse().ok(),
            status: *status,
        };
        self.0.lock().unwrap().iter().map(shared).collect()
    }

    fn is_stale(&self) -> bool {
        false
    }

    fn take_changed(&self) -> BTreeSet<ServiceName> {
        ["web.shop".parse().unwrap()].into()
    }
}

#[tokio::test(start_paused = true)]
async fn alerts_on_shared_checks_count_the_cluster_and_do_not_end_when_a_check_moves() {
    let folder = tempfile::tempdir().unwrap();
    let mut rig = Rig::new(folder.path(), &["a"]);
    let targets = ["a", "b", "c"].map(|id| (id, Status::Passing));
    let catalog = Arc::new(Catalog(targets.to_vec().into()));
    rig.alerter.cluster = Some(Arc::<Catalog>::clone(&catalog));
    let set = |at: usize, status| catalog.0.lock().unwrap()[at].1 = status;
    let check = Arc::clone(&rig.alerter.check_table.checks()[0]);
    check.slot.agree(Status::Passing);
    rig.run(async {
        rig.observe("a", FAILS);
        assert_eq!(rig.sent_within(2_000).await, "", "its own verdict is not the agreed one");
        check.slot.agree(Status::Critical);
        set(0, Status::Critical);
        assert_eq!(rig.sent_within(2_000).await, "+a", "one of three, though all of its own");
        set(1, Status::Critical);
        assert_eq!(rig.sent_within(2_000).await, "+*");
        rig.alerter.check_table.remove(&check.instance);
        assert_eq!(rig.sent_within(2_000).await, "");
        set(1, Status::Passing);
        assert_eq!(rig.sent_within(2_000).await, "-*");
        assert_eq!(rig.sent_within(120_000).await, "", "another daemon may have sent news since");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_heir_of_a_check_ends_alerts_that_it_has_never_sent() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::new(folder.path(), &["a"]);
    let check = Arc::clone(&rig.alerter.check_table.checks()[0]);
    check.slot.agree(Status::Passing);
    rig.run(async {
        assert_eq!(rig.sent_within(2_000).await, "");
        let observation = Observation::new(clock::now(), Duration::ZERO, Outcome::Success).into();
        rig.events.push(Transition {
            service: check.service.clone(),
            key: check.key(),
            from: Status::Critical,
            to: Status::Passing,
            at: clock::now(),
            cause: Cause::Probe { observation, consecutive: 1 },
        });
        assert_eq!(rig.sent_within(5).await, "-* -a");
    })
    .await;
}

#[test]
fn a_former_owner_ends_its_alert_when_a_current_catalog_shows_the_recovery() {
    let rig = Rig::new("".as_ref(), &["a"]);
    let check = Arc::clone(&rig.alerter.check_table.checks()[0]);
    check.slot.agree(Status::Critical);
    let (rules, mut ledger) = (Rules::new(&Alerting::default(), false, ""), Ledger::default());
    let mut step = |second, here: &[crate::monitor::checks::InstanceView], status, is_stale| {
        let now = clock::Timestamp::from_seconds(second);
        let shared = Catalog(vec![("a", status)].into()).of_service(&check.service);
        let mut findings = rules.evaluate(here, &shared, now);
        findings.elsewhere.is_stale = is_stale;
        let news = ledger.update(&check.service, findings, true, now);
        (news.iter().map(|alert| alert.ended.is_some()).collect::<Vec<_>>(), ledger.due(now).len())
    };
    let here = rig.alerter.check_table.service("web.shop");
    assert_eq!(step(0, &here, Status::Critical, false), (vec![false], 1));
    assert_eq!(step(1, &[], Status::Passing, false), (vec![], 0), "the mirror may lag");
    assert_eq!(step(10, &[], Status::Critical, false), (vec![], 0));
    assert_eq!(step(20, &[], Status::Passing, true), (vec![], 0));
    assert_eq!(step(30, &[], Status::Passing, false), (vec![true], 0));
    assert_eq!(step(40, &[], Status::Passing, false), (vec![], 0));
}

#[tokio::test]
async fn a_restarted_owner_ends_its_alert_only_when_a_current_catalog_shows_the_recovery() {
    let folder = tempfile::tempdir().unwrap();
    let rig = Rig::new(folder.path(), &["a"]);
    let check = Arc::clone(&rig.alerter.check_table.checks()[0]);
    check.slot.agree(Status::Critical);
    let (rules, mut ledger) = (Rules::new(&Alerting::default(), false, ""), Ledger::default());
    let findings = rules.evaluate(&rig.alerter.check_table.service("web.shop"), &[], clock::now());
    assert_eq!(ledger.update(&check.service, findings, true, clock::now()).len(), 1);
    std::fs::write(&rig.alerter.file, ledger.to_json()).unwrap();

    let mut ledger = Ledger::load(&rig.alerter.file).await;
    let now = clock::now().after(Duration::from_secs(10));
    assert!(ledger.due(now).is_empty(), "its present owner repeats it");
    let mut step = |catalog: Vec<(&'static str, Status)>, is_stale| {
        let shared = Catalog(catalog.into()).of_service(&check.service);
        let mut findings = rules.evaluate(&[], &shared, now);
        findings.elsewhere.is_stale = is_stale;
        let news = ledger.update(&check.service, findings, true, now);
        news.iter().map(|alert| alert.ended.is_some()).collect::<Vec<_>>()
    };
    assert!(step(vec![], true).is_empty(), "the catalog has not been read");
    assert!(step(vec![("a", Status::Critical)], false).is_empty());
    assert_eq!(step(vec![("a", Status::Passing)], false), [true]);
}
