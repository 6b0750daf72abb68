//! Losses that no failing pod shows: of a Service's endpoints, of a configured service, and of a Job that is gone.

use rollcall_judge::service;

use super::{cluster::Cluster, *};
use crate::hub::jobs::CleanedUp;

const SERVICE: &[&str] = &["web.shop.svc"];

fn exposed(annotations: &Value) -> Cluster {
    let mut cluster = Cluster::of(2);
    cluster.expose("web", "web").services.get_mut("web").unwrap()["metadata"]["annotations"] =
        annotations.clone();
    cluster.wait(2);
    cluster
}

fn select(cluster: &mut Cluster, selector: Value) -> &mut Cluster {
    cluster.services.get_mut("web").unwrap()["spec"]["selector"] = selector;
    cluster
}

#[test]
fn a_service_that_loses_pods_which_serve_is_one_page_whether_or_not_it_is_probed() {
    for is_probed in [false, true] {
        let mut cluster = exposed(&json!({ "prometheus.io/probe": is_probed.to_string() }));
        select(&mut cluster, json!({ "app": "typo" })).fail_target("web.ing");
        if is_probed {
            cluster.fail_target("web.svc");
        }
        assert_eq!(cluster.until(SERVICE, 99), Some(11));
        let cause = "it has no endpoints; its selector no longer matches the pods of web.shop";
        assert_eq!(cluster.stays(SERVICE, 30).cause("web.shop.svc"), cause);
        assert_eq!(cluster.report("web.shop.ing").follows, SERVICE);
        select(&mut cluster, json!({ "app": "web" })).stays(&[], 15);
        assert_eq!(cluster.reports_of("web.shop.svc"), 1);
    }
}

#[test]
fn a_rollout_that_changes_the_labels_pages_once_the_new_pods_serve() {
    let mut cluster = exposed(&json!({}));
    let mut pod = cluster.pod("web-0").clone();
    (pod["metadata"]["uid"], pod["metadata"]["labels"]["app"]) = ("new".into(), "site".into());
    cluster.deployments.get_mut("web").unwrap()["spec"]["template"]["metadata"]["labels"]["app"] =
        "site".into();
    cluster.stays(&[], 3).pods.clear();
    cluster.stays(&[], 20).pods.insert("new".into(), pod);
    assert_eq!(cluster.until(SERVICE, 99), Some(11));
}

#[test]
fn a_service_without_pods_is_no_outage_if_that_was_asked_for() {
    let changes: [fn(&mut Cluster); 4] = [
        |it| it.deploy("web", 0).wait(1).pods.clear(),
        |it| (it.deployments, it.pods) = Default::default(),
        |it| _ = select(it.deploy("green", 1), json!({ "app": "green" })),
        |it| {
            it.pod("web-1")["metadata"]["labels"]["index"] = "1".into();
            select(it, json!({ "index": "1" })).wait(1).deploy("web", 1).pods.remove("web-1");
        },
    ];
    for change in changes {
        let mut cluster = exposed(&json!({}));
        change(&mut cluster);
        assert_eq!(cluster.stays(&[], 70).reports_of("web.shop.svc"), 0);
    }
    select(&mut exposed(&json!({ "rollcall.dev/probe": "false" })), json!({ "app": "typo" }))
        .stays(&[], 20);
}

#[test]
fn a_selector_that_breaks_while_the_pods_are_replaced_pages_once_the_new_pods_serve() {
    let mut cluster = exposed(&json!({}));
    let mut pod = cluster.pod("web-0").clone();
    pod["metadata"]["uid"] = "new".into();
    select(&mut cluster, json!({ "app": "typo" })).pods.clear();
    cluster.stays(&[], 20).pods.insert("new".into(), pod);
    assert_eq!(cluster.until(SERVICE, 99), Some(11));
}

#[test]
fn the_role_of_primary_has_a_minute_to_move_to_another_pod_and_others_may_be_vacant() {
    for (role, seconds) in [("primary", Some(61)), ("canary", None)] {
        let mut cluster = exposed(&json!({}));
        cluster.pod("web-0")["metadata"]["labels"]["role"] = role.into();
        select(&mut cluster, json!({ "role": role })).wait(1);
        cluster.pod("web-0")["metadata"]["labels"]["role"] = "other".into();
        assert_eq!(cluster.until(SERVICE, 99), seconds);
    }
}

#[test]
fn a_workload_without_a_pod_reads_as_down_at_once_and_pages_early_if_waiting_cannot_help() {
    let no_node = "0/3 nodes are available: 3 node(s) didn't match Pod's node affinity/selector. no new claims to deallocate, preemption: a, b";
    let no_room = "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) didn't match Pod's node affinity/selector.";
    let no_claim = "0/3 nodes are available: persistentvolumeclaim \"data\" not found.";
    for (message, image, seconds) in [
        (no_node, "web:2", Some(60)),
        (no_claim, "web:1.7", Some(60)),
        (no_node, "web:1.7", None),
        (no_room, "web:2", None),
    ] {
        // The second pod is not created until the first is ready.
        let mut cluster = Cluster::of(2);
        cluster.pods.remove("web-1");
        let pod = cluster.pod("web-0");
        pod["status"] = json!({ "conditions": [{ "type": "PodScheduled", "status": "False", "message": message }] });
        pod["spec"]["containers"][0]["image"] = image.into();
        let report = cluster.wait(1).report("web.shop");
        let said = message
            .trim_end_matches(" no new claims to deallocate, preemption: a, b")
            .replace('"', "'");
        assert_eq!(
            report.output(),
            format!("0 of 2 pods serve, 2 starting; no node takes the pod: \"{said}\"")
        );
        assert_eq!(report.verdict.shown_health().verdict().condition, service::Condition::Down);
        assert_eq!(cluster.until(&["web.shop"], 70), seconds, "{message}");
    }
}

#[test]
fn a_configured_service_is_down_if_most_instances_fail_for_both_of_their_agents() {
    let mut cluster = Cluster::of(0);
    let about = json!({ "configured": { "service": "db", "instances": 3, "interval": 10_000, "tags": ["prod"] } });
    let ([a, b], [c, d]) = (cluster.wait(1).agents_of("db-1"), cluster.agents_of("db-2"));
    cluster.claim(&a, "db-1", "http", &about).stays(&[], 20);
    assert_eq!(cluster.reports_of("db"), 0);
    cluster.claim(&b, "db-1", "http", &about).claim(&c, "db-2", "http", &about).stays(&[], 80);
    assert_eq!(cluster.report("db").verdict.condition, Condition::Degraded);
    assert_eq!(cluster.claim(&d, "db-2", "http", &about).until(&["db"], 99), Some(16));
    assert_eq!(
        cluster.cause("db"),
        "2 of 3 instances fail; at db-1, the check http fails with status 503"
    );
    assert_eq!(cluster.report("db").subject.tags, ["prod"]);
    cluster.fail_over().stays(&["db"], 5).mend("db-1").stays(&["db"], 15).mend("db-2");
    assert_eq!(cluster.until(&[], 99), Some(10));
    assert_eq!(
        (&*cluster.report("db").output(), &cluster.flaws[..]),
        ("3 of 3 instances pass", &[][..])
    );
}

#[test]
fn a_job_counts_for_an_hour_if_it_is_deleted_as_soon_as_it_has_finished() {
    let job = |end: &str, seconds| {
        let end = json!({ "type": end, "status": "True", "lastTransitionTime": ago(seconds) });
        let patch = json!({ "metadata": { "deletionTimestamp": ago(0) }, "status": { "conditions": [end] } });
        Owner::of_job(&controller("backup", &patch), &Config::default()).map(Arc::new)
    };
    let (mut kept, mut verdicts) = (CleanedUp::default(), Verdicts::default());
    let mut after = |deleted: Option<_>, now| {
        kept.follow(deleted.into_iter(), now);
        let objects = Objects { owners: kept.all().collect(), ..Objects::default() };
        verdicts.judge(&objects, context(now)).get("backup.shop").map(|it| it[0].verdict.condition)
    };
    assert_eq!([after(job("Failed", 60), NOW), after(job("Complete", 2), NOW)], [None; 2]);
    assert_eq!(after(job("Failed", 1), NOW), Some(Condition::Degraded));
    assert_eq!(after(job("Complete", 0), NOW), Some(Condition::Fine));
    assert_eq!(after(None, NOW + 3_600_000), None);
}

#[test]
fn verdicts_are_settled_unless_a_wait_is_running() {
    let mut cluster = exposed(&json!({}));
    assert!(cluster.verdicts.is_settled());
    assert!(!cluster.set_ready("web-0", false).wait(70).verdicts.is_settled());
    assert!(cluster.wait(80).verdicts.is_settled(), "with its ticket");
}
