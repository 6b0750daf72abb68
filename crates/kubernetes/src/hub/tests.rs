//! What the hub makes of the objects of an API server.

mod acknowledgements;
mod causes;
mod cluster;
mod election;
mod losses;
mod namespaces;
mod networks;
mod node_leases;
mod notifications;
mod planner;
mod profiles;
mod receivers;
mod reports;
mod spanning;
mod targets;
mod warnings;
mod words;
mod worlds;

use k8s_openapi::api::core::v1 as core;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::sleep;

use rollcall_judge::workload::{
    Condition,
    node::{Mark, Status},
    pod::{Obstacle, Readiness},
};
use rollcall_model::clock::Timestamp;
use rollcall_source::kubernetes::Pods;

use super::{
    objects::Objects,
    pods::Owned,
    state::State,
    summary::{Machine, Owner, bounded},
    *,
};
use crate::tests::object;

const NOW: Millis = 1_800_000_000_000;

/// So many seconds before [`NOW`].
fn ago(seconds: i64) -> String {
    Timestamp::from_millis(NOW - seconds * 1000).to_string()
}

const fn context(now: Millis) -> Context {
    Context { grace: 300_000, sees_all: true, quotes: true, outage_ended: None, now }
}

fn owned_by(kind: &str, name: &str) -> Value {
    json!([{ "apiVersion": "v1", "kind": kind, "name": name, "uid": "1", "controller": true }])
}

/// A pod of the Deployment `web`, which was ready for a day until a minute ago.
fn pod(patch: &Value) -> core::Pod {
    let base = json!({
        "metadata": {
            "name": "web-1", "namespace": "shop", "creationTimestamp": ago(86_400),
            "labels": { "pod-template-hash": "5d" }, "ownerReferences": owned_by("ReplicaSet", "web-5d"),
        },
        "spec": { "containers": [{ "name": "web", "image": "web:2", "readinessProbe": {} }] },
        "status": {
            "startTime": ago(86_400),
            "conditions": [{ "type": "Ready", "status": "False", "lastTransitionTime": ago(60) }],
        },
    });
    object(base, patch)
}

fn with_container(state: &Value, last: &Value) -> Value {
    let status = json!({
        "name": "web", "image": "", "imageID": "", "ready": false, "restartCount": 3,
        "state": state, "lastState": last,
    });
    json!({ "status": { "containerStatuses": [status] } })
}

fn controller<K: DeserializeOwned>(name: &str, patch: &Value) -> K {
    let metadata = json!({ "name": name, "namespace": "shop", "creationTimestamp": ago(86_400) });
    object(json!({ "metadata": metadata, "spec": { "selector": {}, "template": {} } }), patch)
}

/// Each report as `id condition: output`.
fn judged(config: &Config, pods: &[core::Pod], owners: Vec<Option<Owner>>) -> Vec<String> {
    let objects = Objects {
        pods: pods.iter().filter_map(|it| Owned::of(it, config)).map(Arc::new).collect(),
        owners: owners.into_iter().flatten().map(Arc::new).collect(),
        ..Objects::default()
    };
    let sees_all = config.label_selector.is_empty();
    let context = Context { sees_all, ..context(NOW) };
    let reports = Verdicts::default().judge(&objects, context);
    let line = |it: &rollcall_monitor::hub::Report| {
        format!("{} {}: {}", it.subject.id, it.verdict.condition.as_str(), it.output())
    };
    reports.values().flatten().map(line).collect()
}

fn summary(patch: &Value) -> rollcall_judge::workload::pod::Pod {
    Owned::of(&pod(patch), &Config::default()).unwrap().pod
}

#[test]
fn filters_that_match_no_pod_are_named() {
    let config = Config {
        namespaces: vec!["sh*".into(), "bililng".into()],
        label_selector: "team=shop".into(),
        ..Config::default()
    };
    let unmatched = |pods: &[core::Pod]| {
        let pods = pods.iter().filter_map(|pod| Owned::of(pod, &config)).map(Arc::new).collect();
        let filters = filters::unmatched(&config, &Objects { pods, ..Objects::default() });
        filters.iter().map(|filter| filter.pattern).collect::<Vec<_>>()
    };
    assert_eq!(unmatched(&[pod(&json!({}))]), ["bililng"]);
    assert_eq!(unmatched(&[]), ["sh*", "bililng", "team=shop"]);
}

#[test]
fn a_pod_was_ready_if_its_condition_has_changed_since_its_start() {
    assert_eq!(summary(&json!({})).readiness, Readiness::Lost { since: NOW - 60_000 });
    assert_eq!(summary(&json!({ "status": { "startTime": ago(61) } })).readiness, Readiness::Never);
}

#[test]
fn an_exit_counts_until_its_container_has_been_ready_again() {
    let ended = |started: Value| json!({ "terminated": { "exitCode": 3, "startedAt": started, "finishedAt": ago(600) } });
    let running = |seconds| json!({ "running": { "startedAt": ago(seconds) } });
    let run =
        |state: Value, last: Value| summary(&with_container(&state, &last)).exit.map(|it| it.run);
    let backing_off = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
    assert_eq!(run(backing_off, ended(ago(605).into())), Some(5000));
    assert_eq!(run(running(30), ended(ago(605).into())), Some(5000));
    assert_eq!(run(running(590), ended(ago(605).into())), None);
    assert_eq!(run(ended("1970-01-01T00:00:00Z".into()), json!({})), Some(0));
}

#[test]
fn a_restart_counts_when_kubelet_has_lost_the_record_of_the_exit() {
    let config = Config::default();
    for (pod_age, restarts, running_for, wanted) in [
        (90, 2, 5, "container web is in a crash loop."),
        // Its restarts may have been hours apart.
        (86_400, 2, 5, "0 of 1 pods serve, 1 starting"),
        (86_400, 2, 50, "container web has not been ready since its restart"),
        (86_400, 2, 600, "the readiness probe of container web fails"),
        (90, 0, 50, "the readiness probe of container web fails"),
    ] {
        let running = json!({ "running": { "startedAt": ago(running_for) } });
        let mut patch = with_container(&running, &json!({}));
        patch["status"]["startTime"] = ago(pod_age).into();
        patch["status"]["containerStatuses"][0]["restartCount"] = restarts.into();
        let owner = Owner::of_deployment(&controller("web", &json!({})), &config);
        let found = judged(&config, &[pod(&patch)], vec![owner]).concat();
        assert!(found.contains(wanted), "wanted {wanted}, found {found}");
    }
}

#[test]
fn each_reason_for_a_missing_image_names_the_image() {
    for reason in ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"] {
        let patch = with_container(&json!({ "waiting": { "reason": reason } }), &json!({}));
        assert_eq!(summary(&patch).obstacle, Some(Obstacle::Image("web:2".into(), "".into())));
    }
}

#[test]
fn pods_that_have_ended_or_are_being_taken_away_are_ending() {
    let disrupted = json!([{ "type": "DisruptionTarget", "status": "True" }]);
    for patch in [
        json!({ "status": { "phase": "Failed" } }),
        json!({ "status": { "phase": "Succeeded" } }),
        json!({ "status": { "conditions": disrupted } }),
        json!({ "metadata": { "deletionTimestamp": ago(0) } }),
    ] {
        assert!(summary(&patch).is_ending, "{patch}");
    }
    assert!(!summary(&json!({})).is_ending);
}

#[test]
fn workloads_of_one_name_are_told_apart_by_their_kinds_and_the_worst_is_first() {
    let config = Config::default();
    let scaled_down = controller("web", &json!({ "spec": { "replicas": 0 } }));
    let owners = vec![
        Owner::of_daemon_set(&controller("web", &json!({})), &config),
        Owner::of_stateful_set(&scaled_down, &config),
        Owner::of_deployment(&controller("web", &json!({})), &config),
    ];
    let expected = [
        "web.shop.deployment down: the only pod does not serve; kubelet does not call them ready. \
         Not serving, according to kubelet: web-1",
        "web.shop.daemonset fine: no pod is wanted",
        "web.shop.statefulset fine: no pod is wanted",
    ];
    assert_eq!(judged(&config, &[pod(&json!({}))], owners), expected);
}

#[test]
fn what_is_not_watched_has_no_verdict() {
    let count = |config: Config, deployment: &Value, pods: &[core::Pod]| {
        let owner = Owner::of_deployment(&controller("web", deployment), &config);
        judged(&config, pods, vec![owner]).len()
    };
    let annotated =
        |value| json!({ "metadata": { "annotations": { "rollcall.dev/probe": value } } });
    let in_template = |value| json!({ "spec": { "template": annotated(value) } });
    let (all, none, pods) = (Config::default, json!({}), [pod(&json!({}))]);
    assert_eq!(count(all(), &none, &[]), 1);
    assert_eq!(count(all(), &annotated("false"), &pods), 0);
    assert_eq!(count(all(), &in_template("false"), &pods), 0);
    assert_eq!(count(Config { exclude_namespaces: vec!["shop".into()], ..all() }, &none, &pods), 0);
    assert_eq!(count(Config { pods: Pods::Annotated, ..all() }, &none, &pods), 0);
    assert_eq!(count(Config { pods: Pods::Annotated, ..all() }, &in_template("true"), &[]), 1);
    let selective = || Config { label_selector: "team=shop".into(), ..all() };
    assert_eq!([count(selective(), &none, &[]), count(selective(), &none, &pods)], [0, 1]);
}

#[test]
fn a_bare_pod_pages_only_if_it_opts_in() {
    let bare = |annotations: Value| {
        let pod =
            pod(&json!({ "metadata": { "ownerReferences": null, "annotations": annotations } }));
        judged(&Config::default(), &[pod], Vec::new()).concat()
    };
    assert!(bare(json!({})).starts_with("web-1.shop.pod fine"));
    assert!(bare(json!({ "rollcall.dev/probe": "true" })).starts_with("web-1.shop.pod down"));
}

#[test]
fn the_jobs_of_a_cron_job_are_one_workload_whatever_their_names() {
    let config = Config::default();
    let job = |name: &str, end: &str, seconds| {
        let end = json!({ "type": end, "status": "True", "lastTransitionTime": ago(seconds), "message": "too slow" });
        let owners = owned_by("CronJob", "backup");
        let patch =
            json!({ "metadata": { "ownerReferences": owners }, "status": { "conditions": [end] } });
        Owner::of_job(&controller(name, &patch), &config)
    };
    let of_job = json!({ "metadata": { "ownerReferences": owned_by("Job", "by-hand") }, "status": { "phase": "Failed" } });
    let jobs = vec![
        job("backup-1", "Complete", 9000),
        job("by-hand", "Failed", 8000),
        job("backup-0", "Complete", 9900),
    ];
    let expected = ["backup.shop.cronjob degraded: Job by-hand has failed: \"too slow\""];
    assert_eq!(judged(&config, &[pod(&of_job)], jobs), expected);
}

#[test]
fn whatever_an_object_says_is_bounded_and_on_one_line() {
    let huge = "<b>ö\n\u{1b}[2J".repeat(100_000);
    let waiting = json!({ "waiting": { "reason": "CreateContainerConfigError", "message": huge } });
    let mut hostile = pod(&with_container(&waiting, &json!({})));
    hostile.metadata.owner_references = serde_json::from_value(owned_by(&huge, &huge)).unwrap();
    let empty = core::Pod { metadata: hostile.metadata.clone(), ..core::Pod::default() };
    let [line] = &judged(&Config::default(), &[hostile, empty], Vec::new())[..] else { panic!() };
    assert!(line.contains(" down: ") && line.contains("<b>ö  [2J\". Not serving"), "{line}");
    assert!(line.len() < 900 && !line.contains(char::is_control), "{line}");
    assert_eq!([bounded("öööö", 8), bounded("öööö", 7)], ["öööö", "öö…"]);
}

#[test]
fn a_node_has_a_status_and_a_mark() {
    let node = |status: &str, seconds, spec: Value| {
        let ready = json!({ "type": "Ready", "status": status, "lastTransitionTime": ago(seconds), "message": "m" });
        let metadata = json!({ "name": "n", "creationTimestamp": ago(100) });
        let node =
            json!({ "metadata": metadata, "spec": spec, "status": { "conditions": [ready] } });
        let Machine { node, .. } =
            summary::node(&serde_json::from_value(node).unwrap(), &["mine".into()]).unwrap();
        (node.status, node.mark)
    };
    let tainted = |key| json!({ "taints": [{ "key": key, "effect": "NoSchedule" }] });
    assert_eq!(node("True", 90, json!({ "unschedulable": true })), (Status::Ready, Mark::Cordon));
    assert_eq!(node("False", 100, tainted("mine")), (Status::New, Mark::RemovalTaint));
    assert_eq!(
        node("Unknown", 1, tainted("karpenter.sh/disrupted")),
        (Status::Silent, Mark::RemovalTaint)
    );
    let candidate = tainted("DeletionCandidateOfClusterAutoscaler");
    assert_eq!(node("False", 1, candidate), (Status::NotReady("m".into()), Mark::None));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_judged_until_the_watches_have_caught_up() {
    for is_reachable in [true, false] {
        let mut freeze = Freeze::default();
        assert_eq!(freeze.thaw(true, true), Some(Duration::ZERO));
        assert_eq!((freeze.thaw(false, true), freeze.is_long()), (None, false));
        sleep(Duration::from_secs(300)).await;
        assert_eq!([freeze.thaw(false, is_reachable), freeze.thaw(true, true)], [None, None]);
        assert!(freeze.is_long());
        sleep(CATCH_UP).await;
        assert_eq!(freeze.thaw(true, true), Some(Duration::from_secs(302)));
        assert_eq!((freeze.outage_ended.is_none(), freeze.is_long()), (is_reachable, false));
    }
}

#[test]
fn the_cause_names_the_init_container_that_the_others_wait_for() {
    let mut patch =
        with_container(&json!({ "waiting": { "reason": "PodInitializing" } }), &json!({}));
    let mut init = patch["status"]["containerStatuses"].clone();
    (init[0]["name"], init[0]["state"]) = ("wait".into(), json!({ "running": {} }));
    patch["status"]["initContainerStatuses"] = init;
    patch["spec"] = json!({ "initContainers": [{ "name": "wait" }] });
    assert_eq!(summary(&patch).obstacle, Some(Obstacle::Init("wait".into())));
}

#[test]
fn a_workload_that_is_down_outlives_its_last_pod_only_if_its_owner_is_unknown() {
    for (kind, is_kept) in [("StrimziPodSet", true), ("StatefulSet", false)] {
        let pod = pod(&json!({ "metadata": { "ownerReferences": owned_by(kind, "web") } }));
        let pods = vec![Owned::of(&pod, &Config::default()).unwrap().into()];
        let mut verdicts = Verdicts::default();
        let mut after = |seconds: Millis, pods| {
            let now = NOW + seconds * 1000;
            let context = context(now);
            let reports = verdicts.judge(&Objects { pods, ..Objects::default() }, context);
            reports.get("web.shop").map(|it| it[0].verdict.condition)
        };
        assert_eq!(after(0, pods), Some(Condition::Down));
        assert_eq!(after(1, Vec::new()), is_kept.then_some(Condition::Down));
        assert_eq!(
            [after(61, Vec::new()), after(62, Vec::new())],
            [is_kept.then_some(Condition::Fine), None]
        );
    }
}

#[test]
fn a_state_that_is_too_large_loses_its_tickets_first() {
    let alert = |severity: &str, nth: u64| json!({ "labels": { "severity": severity, "service_name": rollcall_model::hash::check("", &nth.to_string()) } });
    let alerts: Value =
        (0..1000).map(|nth| alert(if nth == 0 { "critical" } else { "warning" }, nth)).collect();
    let state = State::new(
        Verdicts::default(),
        Arc::default(),
        [("alerts.json".to_owned(), alerts)].into(),
    );
    let kept = |most| State::unpack(&state.clone().pack(most)).unwrap();
    assert_eq!(kept(1 << 20), state);
    assert_eq!(kept(1000).files["alerts.json"], json!([alert("critical", 0)]));
    assert!(State::unpack(b"no gzip").is_err());
}

#[test]
fn a_successor_knows_the_open_verdicts_and_does_not_take_them_for_old_news() {
    let config = Config::default();
    let old = json!([{ "type": "Ready", "status": "False", "lastTransitionTime": ago(7200) }]);
    let pod = Owned::of(&pod(&json!({ "status": { "conditions": old } })), &config).unwrap();
    let objects = Objects { pods: vec![pod.into()], ..Objects::default() };
    let context = context(NOW);
    let condition = |verdicts: &mut Verdicts| {
        verdicts.judge(&objects, context)["web.shop"][0].verdict.condition
    };
    for (mut leader, told) in
        [(Verdicts::at_installation(), Condition::Degraded), (Verdicts::default(), Condition::Down)]
    {
        assert_eq!(condition(&mut leader), told);
        let state = State::new(leader.open(), Arc::default(), [].into());
        let mut successor = Verdicts::at_installation();
        successor.adopt(State::unpack(&state.pack(1 << 20)).unwrap().verdicts);
        assert_eq!(condition(&mut successor), told);
    }
}
