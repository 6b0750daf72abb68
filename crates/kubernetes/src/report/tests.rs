//! An agent and its Lease, in paused time.

use std::{
    future::ready,
    sync::atomic::{AtomicBool, AtomicU16, Ordering::Relaxed},
};

use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use kube::client::Body;
use serde_json::Value;

use rollcall_model::{Observation, sync::Mutex};
use rollcall_monitor::{
    checks::{Source, grace::Grace},
    node_report::MAX_SIZE,
};
use rollcall_runtime::metrics::Daemon;
use rollcall_sink::testing::{FAILS, World};
use rollcall_source::{SourceId, testing::discovered};

use super::*;
use crate::report::paths::Finding;

mod network;

#[derive(Default)]
struct Server {
    text: Mutex<Option<String>>,
    /// Each as `SECOND:UIDS`.
    writes: Mutex<Vec<String>>,
    /// The status of all answers, unless it is 0.
    refusal: AtomicU16,
    /// When the hub last renewed its Lease, if it has stopped; and how often that has been read.
    hub_stopped: Mutex<Option<clock::Timestamp>>,
    looks: AtomicU16,
    lacks_hub_lease: AtomicBool,
}

struct Rig {
    world: World,
    server: Arc<Server>,
    metrics: Metrics,
    coverage: watch::Sender<Coverage>,
    has_listed: AtomicBool,
    network: Arc<Network>,
}

/// What the probes of the paths find.
#[derive(Default)]
struct Network {
    /// Of so many probes of a path, only the last passes; none does for 0.
    losses: Mutex<BTreeMap<Path, u16>>,
    probes: AtomicU16,
}

impl Network {
    fn probe(&self, path: Path) -> Finding {
        let (count, every) =
            (self.probes.fetch_add(1, Relaxed), self.losses.lock().get(&path).copied());
        let passes = every.is_none_or(|it| it > 0 && count % it == 0);
        if passes { Finding::Passes } else { Finding::Fails }
    }
}

impl Server {
    async fn answer(&self, request: Request<Body>, began: Instant) -> Response<Body> {
        if request.uri().path().ends_with("/namespaces/rollcall/leases/hub") {
            self.looks.fetch_add(1, Relaxed);
            if self.refusal.load(Relaxed) == 503 {
                return Response::builder().status(503).body(Body::empty()).unwrap();
            }
            if self.lacks_hub_lease.load(Relaxed) {
                let status = json!({ "status": "Failure", "reason": "NotFound", "code": 404 });
                return Response::builder()
                    .status(404)
                    .body(status.to_string().into_bytes().into())
                    .unwrap();
            }
            let renewed = self.hub_stopped.lock().unwrap_or_else(clock::now).to_string();
            let lease = json!({ "spec": { "renewTime": renewed } });
            return Response::new(lease.to_string().into_bytes().into());
        }
        assert!(request.uri().path().ends_with("/namespaces/rollcall/leases/node-a"));
        if let refusal @ 1.. = self.refusal.load(Relaxed) {
            return Response::builder().status(refusal).body(Body::empty()).unwrap();
        }
        if request.method() == Method::PATCH {
            let patch = request.into_body().collect().await.unwrap().to_bytes();
            let patch: Value = serde_json::from_slice(&patch).unwrap();
            let text = patch["metadata"]["annotations"][ANNOTATION].as_str();
            let entries = text.into_iter().flat_map(|it| NodeReport::parse(it).unwrap().critical);
            let mut uids: Vec<_> = entries.map(|it| it.uid).collect();
            uids.sort();
            self.writes.lock().push(format!("{}:{}", began.elapsed().as_secs(), uids.concat()));
            *self.text.lock() = text.map(str::to_owned);
        }
        let annotations = self.text.lock().as_ref().map(|it| json!({ ANNOTATION: it }));
        let lease = json!({ "metadata": { "annotations": annotations } });
        Response::new(lease.to_string().into_bytes().into())
    }
}

impl Rig {
    /// Each letter is a pod, whose name is also its UID.
    fn new(pods: &str, server: Arc<Server>) -> Self {
        let world = World::new(&["other"], None);
        for id in pods.chars().map(String::from) {
            let registration = discovered(SourceId("kubernetes-pods"), &id, &id).registration;
            world.observed.check_table.put(registration, Source::Config);
        }
        let (metrics, coverage) =
            (Metrics::register(&Daemon::new()), watch::Sender::new(Coverage::All));
        Self { world, server, metrics, coverage, has_listed: true.into(), network: Arc::default() }
    }

    /// Returns the writes during the script.
    async fn run(&self, script: impl Future<Output = ()>) -> Vec<String> {
        let (server, began) = (Arc::clone(&self.server), Instant::now());
        let service = tower::service_fn(move |request| {
            let server = Arc::clone(&server);
            async move { Ok::<_, std::io::Error>(server.answer(request, began).await) }
        });
        let reporter = Reporter {
            client: Client::new(service, "rollcall"),
            lease: "node-a".to_owned(),
            hub_lease: Some("hub".to_owned()),
            check_table: Arc::clone(&self.world.observed.check_table),
            label_keys: vec!["team".to_owned()].try_into().unwrap(),
            metrics: self.metrics.clone(),
            coverage: self.coverage.clone(),
        };
        let network = Arc::clone(&self.network);
        let paths = Paths::new(Box::new(move |path| Box::pin(ready(network.probe(path)))));
        tokio::select! {
            () = Box::pin(reporter.run(paths, || self.has_listed.load(Relaxed))) => {}
            () = script => {}
        }
        std::mem::take(&mut self.server.writes.lock())
    }

    async fn observe(&self, id: &str, outcome: Outcome, then_wait: u64) {
        self.world.observe(id, outcome);
        sleep(Duration::from_secs(then_wait)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_written_of_what_passes_or_is_no_object() {
    let rig = Rig::new("a", Arc::default());
    let script = async {
        rig.observe("a", Outcome::Success, 1).await;
        rig.observe("other", FAILS, 600).await;
    };
    assert_eq!(rig.run(script).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn failures_are_written_at_once_three_times_and_then_every_ten_seconds() {
    let rig = Rig::new("abcde", Arc::default());
    let script = async {
        for id in ["a", "b", "c", "d", "e"] {
            rig.observe(id, FAILS, 1).await;
        }
        sleep(Duration::from_secs(70)).await;
        for id in ["a", "b", "c", "d", "e"] {
            rig.observe(id, Outcome::Success, 0).await;
        }
        sleep(Duration::from_secs(600)).await;
    };
    assert_eq!(rig.run(script).await, ["0:a", "1:ab", "2:abc", "10:abcde", "70:abcde", "80:"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_agent_keeps_the_entries_that_it_has_not_probed_and_may_have() {
    let first = Rig::new("abcd", Arc::default());
    let script = async {
        first.observe("a", Outcome::Success, 0).await;
        for id in ["a", "b", "c", "d"] {
            first.observe(id, FAILS, 0).await;
        }
        sleep(SPACING).await;
    };
    first.run(script).await;
    let entry = || NodeReport::parse(first.server.text.lock().as_ref().unwrap()).unwrap().critical;
    let before = entry().remove(0);
    assert_eq!((before.has_passed, before.reason.as_deref()), (true, Some("connection_refused")));

    let rig = Rig::new("abc", Arc::clone(&first.server));
    rig.has_listed.store(false, Relaxed);
    let script = async {
        sleep(Duration::from_secs(15)).await;
        rig.has_listed.store(true, Relaxed);
        rig.observe("a", FAILS, 20).await;
        rig.observe("b", Outcome::Success, 5).await;
    };
    assert_eq!(rig.run(script).await, ["0:abcd", "15:abc", "35:ac"]);
    assert_eq!(entry()[0], before);
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_cannot_report_a_failure_for_a_minute_tells_of_it_itself() {
    for (status, is_forbidden) in [(403, 1), (404, 0), (500, 0)] {
        let rig = Rig::new("a", Arc::new(Server { refusal: status.into(), ..Server::default() }));
        let forbidden = || rig.metrics.forbidden.with_label_values(&[LEASES]).get();
        let script = async {
            sleep(Duration::from_secs(105)).await;
            assert_eq!(forbidden(), is_forbidden);
            rig.observe("a", FAILS, 55).await;
            assert_eq!(*rig.coverage.borrow(), Coverage::All);
            sleep(SPACING * 2).await;
            assert_eq!(*rig.coverage.borrow(), Coverage::KubeletsProbes);
            rig.server.refusal.store(0, Relaxed);
            sleep(SPACING * 2).await;
            assert_eq!((*rig.coverage.borrow(), forbidden()), (Coverage::All, 0));
        };
        assert_eq!(rig.run(script).await.len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn so_does_one_that_cannot_renew_its_report_before_that_expires() {
    let rig = Rig::new("a", Arc::default());
    let script = async {
        rig.observe("a", FAILS, 1).await;
        rig.server.refusal.store(500, Relaxed);
        sleep(Duration::from_secs(130)).await;
        assert_eq!(*rig.coverage.borrow(), Coverage::KubeletsProbes);
    };
    rig.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn one_whose_node_is_cut_off_leaves_its_failures_to_the_hub() {
    const SILENT: Outcome = Outcome::Failure(Reason::TimeoutConnect);
    const PASSES: Outcome = Outcome::Success;
    // What its two peers were, and then what they and a configured instance are.
    for (before, outcomes, coverage) in [
        (PASSES, [SILENT, SILENT, SILENT], Coverage::All),
        (PASSES, [SILENT, SILENT, PASSES], Coverage::KubeletsProbes),
        (PASSES, [SILENT, FAILS, SILENT], Coverage::KubeletsProbes),
        (SILENT, [SILENT, SILENT, SILENT], Coverage::KubeletsProbes),
    ] {
        let rig = Rig::new("a", Arc::new(Server { refusal: 503.into(), ..Server::default() }));
        let (peer, shared) = (discovered::PEER_NODE, discovered::SHARED_INSTANCES);
        let outside = [("p", peer), ("q", peer), ("c", shared)];
        for (id, key) in outside {
            let mut registration = discovered(SourceId("outside"), id, id).registration;
            registration.instance.meta = Arc::new([(key.into(), "1".into())].into());
            rig.world.observed.check_table.put(registration, Source::Config);
            rig.world.observe(id, before);
        }
        let script = async {
            for ((id, _), outcome) in outside.into_iter().zip(outcomes) {
                rig.world.observe(id, outcome);
            }
            rig.observe("a", SILENT, 300).await;
            assert_eq!(*rig.coverage.borrow(), coverage, "{outcomes:?}");
            // The minute begins when it has its network again.
            rig.observe("p", PASSES, 40).await;
            assert_eq!(*rig.coverage.borrow(), coverage);
            sleep(Duration::from_secs(40)).await;
            assert_eq!(*rig.coverage.borrow(), Coverage::KubeletsProbes);
        };
        rig.run(script).await;
    }
}

#[tokio::test(start_paused = true)]
async fn while_no_hub_runs_it_tells_of_all_its_failures() {
    let rig = Rig::new("a", Arc::default());
    let stop = |ago: i64| {
        *rig.server.hub_stopped.lock() =
            Some(clock::Timestamp::from_millis(clock::now().millis() - ago));
    };
    let after = async |seconds| {
        sleep(Duration::from_secs(seconds)).await;
        *rig.coverage.borrow()
    };
    let script = async {
        stop(600_000);
        assert_eq!((after(600).await, rig.server.looks.load(Relaxed)), (Coverage::All, 0));
        rig.observe("a", FAILS, 0).await;
        assert_eq!([after(15).await, after(10).await], [Coverage::All, Coverage::None]);
        *rig.server.hub_stopped.lock() = None;
        assert_eq!(after(20).await, Coverage::All);
        // One that is being replaced.
        stop(0);
        assert_eq!(after(170).await, Coverage::All);
        // One that has lacked the API server too.
        rig.server.refusal.store(503, Relaxed);
        stop(600_000);
        after(300).await;
        rig.server.refusal.store(0, Relaxed);
        assert_eq!(after(170).await, Coverage::All);
        // One that has never created this node's Lease.
        rig.server.refusal.store(404, Relaxed);
        assert_eq!(after(120).await, Coverage::None);
    };
    rig.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn a_missing_lease_is_a_missing_hub_once_that_has_had_time_to_start() {
    let _clock = clock::played::begin(clock::now());
    let server = Server { lacks_hub_lease: true.into(), refusal: 404.into(), ..Server::default() };
    let rig = Rig::new("a", server.into());
    let script = async {
        rig.observe("a", FAILS, 170).await;
        assert_eq!(*rig.coverage.borrow(), Coverage::KubeletsProbes);
        sleep(Duration::from_secs(100)).await;
        assert_eq!(*rig.coverage.borrow(), Coverage::None);
    };
    rig.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_not_reported_of_a_pod_that_only_kubelet_reaches() {
    let (rig, id) = (Rig::new("", Arc::default()), "a".parse().unwrap());
    let new = || discovered(SourceId("kubernetes-pods"), "a", "a").registration;
    let (mut registration, mut deep) = (new(), new().checks.remove(0));
    Arc::get_mut(&mut deep.definition).unwrap().id = "deep".parse().unwrap();
    registration.checks.push(deep);
    let check_table = &rig.world.observed.check_table;
    check_table.put(registration, Source::Config);
    check_table.graces().set(&id, &[("tcp".parse().unwrap(), Grace::ProbePasses)]);
    let mut refused = Observation::new(clock::now(), Duration::ZERO, FAILS);
    assert!(check_table.graces().excuse(&rig.world.check("a"), &mut refused));
    let script = async {
        rig.observe("a:deep", FAILS, 100).await;
        rig.observe("a", Outcome::Success, 1).await;
    };
    assert_eq!(rig.run(script).await, ["100:a"]);
}

#[test]
fn a_report_that_is_too_large_keeps_its_first_failures() {
    let entry = |since| Entry {
        uid: "u".repeat(36).into(),
        check: "web".into(),
        since,
        ..Entry::default()
    };
    let text = NodeReport { at: 0, critical: (0..5000).rev().map(entry).collect() }.into_text();
    assert!(text.len() > MAX_SIZE * 8 / 10);
    assert_eq!(NodeReport::parse(&text).unwrap().critical[0], entry(0));
}

#[tokio::test(start_paused = true)]
async fn notices_are_written_when_they_change_and_outlast_a_restart_and_a_move() {
    use rollcall_monitor::notices::{ANNOTATION, Notice, Notices, Topic};
    let (topic, services) = (Topic::NoResult("internal".into()), ["web".into()].into());
    let example = "secret.example".to_owned();
    let notice = Notice::new(topic, services, example);
    let labels = |_: &str| [("team".into(), "shop".into())].into();
    let unheard = Notices { unheard: notice.services.clone(), ..Notices::default() };
    let writes = Arc::new(Mutex::new(Vec::<Value>::new()));
    let log = Arc::clone(&writes);
    let service = tower::service_fn(move |request: Request<Body>| {
        let log = Arc::clone(&log);
        async move {
            let patch = request.into_body().collect().await.unwrap().to_bytes();
            log.lock().extend(serde_json::from_slice::<Value>(&patch));
            let lease = log.lock().last().cloned().unwrap_or_else(|| json!({ "metadata": {} }));
            Ok::<_, std::io::Error>(Response::new(Body::from(lease.to_string().into_bytes())))
        }
    });
    let client = Client::new(service, "rollcall");
    // Each is a process of its own.
    for (found, seconds, expected) in [
        (Notices::default(), 600, 0),
        (Notices::from_iter([&notice]), 600, 1),
        (unheard, 600, 1),
        (Notices::default(), 290, 1),
        (Notices::default(), 320, 2),
    ] {
        let latest = watch::Sender::new(Some(Arc::new(found)));
        let running = notices::run(client.clone(), "node-a".to_owned(), latest.subscribe(), labels);
        drop(timeout(Duration::from_secs(seconds), running).await);
        assert_eq!(writes.lock().len(), expected);
    }
    let texts: Vec<_> =
        writes.lock().iter().map(|it| it["metadata"]["annotations"][ANNOTATION].clone()).collect();
    let read: Vec<Notice> = serde_json::from_str(texts[0].as_str().unwrap()).unwrap();
    assert_eq!(
        (read, &texts[1]),
        (
            vec![Notice {
                example: String::new(),
                labels: [("web".into(), labels("web"))].into(),
                ..notice
            }],
            &Value::Null
        )
    );
}

#[tokio::test(start_paused = true)]
async fn a_configured_instance_is_reported_with_its_profile_if_it_has_one() {
    let usual = json!({ "service": "web.shop", "instances": 1, "interval": 10_000 });
    let profile = json!({ "labels": { "team": "shop" }, "description": "Sells" });
    for (own, profile) in [
        (&[("owner", "me")][..], None),
        (&[("owner", "me"), ("team", "shop"), ("description", "Sells")], Some(profile)),
    ] {
        let rig = Rig::new("", Arc::default());
        let mut registration = discovered(SourceId("outside"), "c", "c").registration;
        let meta = own.iter().chain(&[(discovered::SHARED_INSTANCES, "1")]);
        registration.instance.meta = Arc::new(meta.map(|it| (it.0.into(), it.1.into())).collect());
        rig.world.observed.check_table.put(registration, Source::Config);
        rig.run(rig.observe("c", FAILS, 5)).await;
        let mut report: Value =
            serde_json::from_str(rig.server.text.lock().as_ref().unwrap()).unwrap();
        let found = &mut report["critical"][0]["configured"];
        assert_eq!(found.as_object_mut().unwrap().remove("profile"), profile);
        assert_eq!(*found, usual);
    }
}

#[test]
fn a_report_that_is_too_large_loses_descriptions_before_failures() {
    let labels = [("team".into(), "shop".into())].into();
    let profile =
        Profile { labels, description: Some("x".repeat(300).into()), ..Profile::default() };
    let configured = Some(Configured { profile, ..Configured::default() });
    let critical = vec![Entry { configured, ..Entry::default() }; 500];
    let kept = NodeReport::parse(&NodeReport { at: 0, critical }.into_text()).unwrap().critical;
    let profile = &kept[0].configured.as_ref().unwrap().profile;
    assert_eq!((kept.len(), profile.labels.len(), &profile.description), (500, 1, &None));
}

#[test]
fn a_warning_reaches_a_hub_without_its_output_and_concerns_no_service_at_an_earlier_one() {
    use rollcall_monitor::notices::{Notice, Notices, Symptom};
    let symptom = Symptom { is_slow: false, evidence: "secret".to_owned() };
    let notice = Notice::of_warning("web".into(), symptom, "secret".to_owned());
    let text = notices::text(&[(notice.topic.clone(), (notice, None))].into());
    let stored: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(stored[0]["topic"], json!({ "no_result": "warning/web" }));
    assert_eq!(stored[0]["services"], json!([]));
    let at_hub: Notices = serde_json::from_str::<Vec<Notice>>(&text).unwrap().iter().collect();
    let expected = Notice::of_warning("web".into(), Symptom::default(), String::new());
    assert_eq!(at_hub.due.into_values().collect::<Vec<_>>(), [expected]);
}
