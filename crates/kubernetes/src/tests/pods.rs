//! The checks of a pod, through its life.

use k8s_openapi::api::core::v1 as core;

use rollcall_monitor::{checks::discovered, node_report::Coverage};

use rollcall_model::{Tripwire, clock::Timestamp};
use rollcall_monitor::checks::grace::Grace;
use rollcall_probe::http::Redirects;
use rollcall_source::kubernetes::Pods;

use super::*;
use crate::{
    gate::Checks,
    pod::{Plan, Pod, Site},
    workload::{self, Workload},
};

/// When the container has started.
const START: i64 = 1_800_000_000;
const STARTED_AT: &str = "2027-01-15T08:00:00Z";

const SITE: Site<'static> =
    Site { node: "node1", has_host_network: false, coverage: Coverage::None };
const APP: &str = "app http 10.244.1.5:8080 10s/1s 3/1";

pub(super) fn whole(patch: &Value) -> core::Pod {
    let base = json!({
        "metadata": {
            "name": "web-5d8f-x", "namespace": "shop", "uid": "1",
            "labels": { "app": "web", "pod-template-hash": "5d8f" },
            "ownerReferences": [owner("ReplicaSet", "web-5d8f")],
        },
        "spec": {
            "containers": [container(&json!({}))],
            "readinessGates": [{ "conditionType": "rollcall.dev/ready" }],
        },
        "status": {
            "phase": "Running", "podIP": "10.244.1.5",
            "podIPs": [{ "ip": "10.244.1.5" }, { "ip": "fd00::5" }],
            "conditions": [{ "type": "ContainersReady", "status": "True" }],
            "containerStatuses": [status(&json!({}))],
        },
    });
    object(base, patch)
}

fn owner(kind: &str, name: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": kind, "name": name, "uid": "0", "controller": true })
}

fn container(patch: &Value) -> Value {
    let base = json!({
        "name": "app", "ports": [{ "name": "web", "containerPort": 8080 }],
        "readinessProbe": { "httpGet": { "path": "/ready", "port": "web" } },
    });
    object(base, patch)
}

fn status(patch: &Value) -> Value {
    let base = json!({
        "name": "app", "ready": true, "started": true, "restartCount": 0,
        "state": { "running": { "startedAt": STARTED_AT } },
    });
    object(base, patch)
}

fn with_container(patch: &Value) -> Value {
    json!({ "spec": { "containers": [container(patch)] } })
}

fn plan_at(patch: &Value, seconds: i64) -> Plan {
    Pod::of(&whole(patch), &config()).unwrap().plan(SITE, Timestamp::from_seconds(START + seconds))
}

fn probed(patch: &Value) -> Vec<String> {
    checks(plan_at(patch, 3600).instance.as_ref())
}

fn problems(patch: &Value) -> Vec<String> {
    Pod::of(&whole(patch), &config()).unwrap().problems.map(|all| all.lines).unwrap_or_default()
}

#[test]
fn a_readiness_probe_becomes_a_check_of_the_workload() {
    let instance = plan_at(&json!({}), 0).instance;
    assert_eq!(checks(instance.as_ref()), [APP]);
    assert_eq!(http(instance.as_ref(), 0).path.as_str(), "/ready");
    let instance = instance.unwrap().registration.instance;
    assert_eq!((instance.id.as_str(), instance.service.as_str()), ("web-5d8f-x.shop", "web.shop"));
    assert_eq!(
        (&*instance.meta["target_namespace"], &*instance.meta["target_node"]),
        ("shop", "node1")
    );
}

#[test]
fn a_pod_asks_for_maintenance_with_a_time() {
    let until = |value| {
        let patch = annotated(&[("maintenance-until", value)]);
        let meta = plan_at(&patch, 0).instance.unwrap().registration.instance.meta;
        (meta.get("rollcall_maintenance_until").map(ToString::to_string), problems(&patch).len())
    };
    assert_eq!(until("2027-01-15T10:00:00+01:00"), (Some("2027-01-15T09:00:00Z".to_owned()), 0));
    for wrong in ["true", "2h", "2027-01-15T10:00:00"] {
        assert_eq!(until(wrong), (None, 1), "{wrong}");
    }
}

#[test]
fn a_dependency_without_a_namespace_is_in_that_of_the_pod() {
    let declared = |value: &str| {
        let patch = annotated(&[("depends-on", value)]);
        let meta = plan_at(&patch, 0).instance.unwrap().registration.instance.meta;
        (meta.get("depends_on").map(ToString::to_string), problems(&patch).len())
    };
    let expected = "redis.shop,db.other,mq.shop.svc".to_owned();
    assert_eq!(declared("redis, db.other,mq.shop.svc"), (Some(expected), 0));
    for wrong in ["", "redis db", "a,,b", "other/db", "db.", "Redis", &["a"; 33].join(",")] {
        assert_eq!(declared(wrong), (None, 1), "{wrong}");
    }
}

#[test]
fn every_kind_of_probe_keeps_its_meaning() {
    let timed = json!({ "httpGet": null, "tcpSocket": { "port": 5432 }, "periodSeconds": 3,
        "timeoutSeconds": 2, "failureThreshold": 5, "successThreshold": 2 });
    let exec = json!({ "httpGet": null, "exec": { "command": ["true"] } });
    for (container, expected) in [
        (json!({ "readinessProbe": timed }), vec!["app tcp 10.244.1.5:5432 3s/2s 5/2"]),
        (json!({ "livenessProbe": { "grpc": { "port": 9 } } }), vec![APP]),
        (
            json!({ "readinessProbe": exec, "livenessProbe": { "grpc": { "port": 9 } } }),
            vec!["app grpc 10.244.1.5:9 10s/1s 3/1"],
        ),
        (json!({ "readinessProbe": exec }), vec![]),
        (json!({ "readinessProbe": { "httpGet": { "port": "none" } } }), vec![]),
    ] {
        assert_eq!(probed(&with_container(&container)), expected, "{container}");
    }
    let https = with_container(&json!({ "readinessProbe": { "httpGet": { "scheme": "HTTPS" } } }));
    assert!(http(plan_at(&https, 0).instance.as_ref(), 0).tls.unwrap().insecure_skip_verify);
}

#[test]
fn a_path_is_read_as_kubelet_reads_it() {
    for (written, expected) in [
        ("", "/"),
        ("healthz", "/healthz"),
        ("?deep=1", "/?deep=1"),
        ("//healthz", "/"),
        ("//base/healthz?a=b", "/healthz?a=b"),
        ("///healthz", "///healthz"),
        ("/a//b/../c#part", "/a//b/../c"),
        ("http://localhost:8080/healthz", "/healthz"),
        ("/a%2Fb(1)?c=%", "/a%2Fb(1)?c=%"),
        ("/a%2Fb {\u{e4}}?c={d}", "/a/b%20%7B%C3%A4%7D?c={d}"),
        ("/100%?a", "/100%25%3Fa"),
        ("/healthz\n", "/healthz%0A"),
    ] {
        let patch =
            with_container(&json!({ "readinessProbe": { "httpGet": { "path": written } } }));
        let request = http(plan_at(&patch, 0).instance.as_ref(), 0);
        assert_eq!((request.path.as_str(), request.redirects), (expected, Redirects::Kubelet));
    }
}

#[test]
fn a_probe_reaches_only_the_pods_own_addresses() {
    let at = |host: &str, pod_on_host: bool, has_host_network: bool| {
        let mut patch =
            with_container(&json!({ "readinessProbe": { "httpGet": { "host": host } } }));
        patch["spec"]["hostNetwork"] = pod_on_host.into();
        let pod = Pod::of(&whole(&patch), &config()).unwrap();
        checks(pod.plan(Site { has_host_network, ..SITE }, Timestamp::default()).instance.as_ref())
    };
    assert_eq!(at("fd00::5", false, false), ["app http [fd00::5]:8080 10s/1s 3/1"]);
    assert_eq!(at("localhost", true, true), ["app http 127.0.0.1:8080 10s/1s 3/1"]);
    for (host, pod_on_host, agent_on_host) in [
        ("10.0.0.1", false, false),
        ("db.example", true, true),
        ("127.0.0.1", true, false),
        ("127.0.0.1", false, true),
    ] {
        assert_eq!(at(host, pod_on_host, agent_on_host), [""; 0], "{host}");
    }
}

#[test]
fn a_check_starts_when_kubelets_does_and_has_a_grace_at_first() {
    let stage = |state: Value, seconds| {
        let mut patch = with_container(&json!({ "readinessProbe": { "initialDelaySeconds": 20 } }));
        patch["status"] = json!({ "containerStatuses": [status(&state)] });
        let plan = plan_at(&patch, seconds);
        let expires = plan.expires.map(|at| at.millis() / 1000 - START);
        (plan.instance.map(|one| one.graces.first().map(|(_, grace)| *grace)), expires)
    };
    let unready = || json!({ "ready": false });
    let waiting = || json!({ "running": null, "waiting": {} });
    assert_eq!(stage(json!({ "ready": false, "state": waiting() }), 999), (None, None));
    assert_eq!(stage(json!({ "ready": false, "started": false }), 999), (None, None));
    assert_eq!(stage(unready(), 19), (None, Some(20)));
    assert_eq!(stage(unready(), 20), (Some(Some(Grace::Starting)), Some(80)));
    assert_eq!(stage(unready(), 80), (Some(None), None));
    assert_eq!(stage(json!({}), 1), (Some(Some(Grace::ProbePasses)), None));
    // A container that has died is down, however young it is.
    for dead in [
        json!({ "ready": false, "started": false, "restartCount": 1 }),
        json!({ "ready": false, "state": { "running": null, "terminated": { "exitCode": 0 } } }),
        json!({ "ready": false, "state": waiting(), "lastState": { "terminated": { "exitCode": 1 } } }),
    ] {
        assert_eq!(stage(dead, 1), (Some(None), None));
    }
}

#[test]
fn a_death_or_a_change_of_readiness_asks_for_a_probe() {
    let revision = |state: Value| {
        let patch = json!({ "status": { "containerStatuses": [status(&state)] } });
        plan_at(&patch, 3600).instance.unwrap().revision
    };
    assert_eq!(revision(json!({})), revision(json!({ "image": "other" })));
    assert_ne!(revision(json!({})), revision(json!({ "restartCount": 1 })));
    assert_ne!(revision(json!({})), revision(json!({ "ready": false })));
}

#[test]
fn a_pod_that_ends_is_not_probed() {
    for patch in [
        json!({ "metadata": { "deletionTimestamp": STARTED_AT } }),
        json!({ "status": { "phase": "Succeeded" } }),
        json!({ "status": { "phase": "Failed" } }),
    ] {
        assert_eq!(Pod::of(&whole(&patch), &config()), None, "{patch}");
    }
}

#[test]
fn a_sidecar_ends_with_the_work_of_its_pod() {
    // The exit codes of `setup`, `app` and `more`, and the checks that are left.
    let left = |policy: &str, codes: [Option<i32>; 3]| {
        let names = ["setup", "app", "more"].map(|name| json!({ "name": name }));
        let statuses = [0, 1, 2].map(|index| {
            let ended = json!({ "running": null, "terminated": { "exitCode": codes[index] } });
            let state = json!({ "state": codes[index].map_or(json!({}), |_| ended) });
            status(&object(names[index].clone(), &state))
        });
        let proxy = json!({ "name": "proxy", "restartPolicy": "Always" });
        let patch = json!({
            "spec": {
                "restartPolicy": policy,
                "initContainers": [container(&proxy), container(&names[0])],
                "containers": [container(&names[1]), container(&names[2])],
            },
            "status": {
                "initContainerStatuses": [status(&proxy), statuses[0]],
                "containerStatuses": statuses[1..],
            },
        });
        let plan = Pod::of(&whole(&patch), &config())?.plan(SITE, Timestamp::default());
        let checks = plan.instance.unwrap().registration.checks;
        Some(checks.iter().map(|it| it.definition.id.to_string()).collect::<Vec<_>>().join(" "))
    };
    for (policy, codes, expected) in [
        ("Never", [Some(0), None, None], Some("app more proxy")),
        ("Never", [Some(0), Some(0), None], Some("more proxy")),
        ("Never", [Some(0), Some(1), None], Some("app more proxy")),
        ("Never", [Some(0), Some(0), Some(0)], None),
        ("Never", [Some(0), Some(0), Some(1)], None),
        ("Never", [Some(1), None, None], None),
        ("OnFailure", [Some(0), Some(0), Some(0)], None),
        ("OnFailure", [Some(0), Some(0), Some(1)], Some("more proxy")),
        ("Always", [Some(0), Some(0), Some(0)], Some("app more proxy")),
    ] {
        assert_eq!(left(policy, codes).as_deref(), expected, "{policy} {codes:?}");
    }
}

#[test]
fn a_pod_that_may_complete_is_probed_at_kubelets_pace() {
    let pace = |policy: &str| {
        let instance = plan_at(&json!({ "spec": { "restartPolicy": policy } }), 0).instance;
        let pace = instance.unwrap().registration.checks[0].definition.schedule.pace;
        (pace.confirm_probes, pace.tripwire)
    };
    assert_eq!(pace("Always"), (3, Tripwire::Auto));
    assert_eq!([pace("Never"), pace("OnFailure")], [(0, Tripwire::Off); 2]);
}

#[test]
fn sidecars_are_probed_and_other_init_containers_are_not() {
    let init = [json!({ "name": "proxy", "restartPolicy": "Always" }), json!({ "name": "setup" })];
    let patch = json!({
        "spec": { "initContainers": init.iter().map(container).collect::<Vec<_>>() },
        "status": { "initContainerStatuses": init.iter().map(status).collect::<Vec<_>>() },
    });
    assert_eq!(probed(&patch), [APP, "proxy http 10.244.1.5:8080 10s/1s 3/1"]);
}

#[test]
fn annotations_define_and_tune_checks() {
    let patch = annotated(&[
        ("probe.http", ":web/deep?x=1"),
        ("probe.tcp.db", "5432"),
        ("interval", "1s"),
        ("failures-before-critical", "2"),
        ("expected-status", "200"),
        ("slo-objective", "99.9%"),
    ]);
    let instance = plan_at(&patch, 3600).instance;
    assert_eq!(
        checks(instance.as_ref()),
        [
            "app http 10.244.1.5:8080 1s/1s 2/1",
            "http http 10.244.1.5:8080 1s/2s 2/1",
            "db tcp 10.244.1.5:5432 1s/2s 2/1"
        ]
    );
    let request = http(instance.as_ref(), 1);
    assert_eq!(
        (request.path.as_str(), &*request.expected_status.to_string()),
        ("/deep?x=1", "200")
    );
    assert_eq!(instance.unwrap().graces[1].1, Grace::PodReady);
    assert_eq!(problems(&patch), [""; 0]);
    let only = annotated(&[("inherit", "false"), ("probe.grpc", ":9/cart")]);
    assert_eq!(probed(&only), ["grpc grpc 10.244.1.5:9 10s/2s 3/1"]);
    let both = annotated(&[("address-family", "both")]);
    assert_eq!(probed(&both), [APP, "app-ipv6 http [fd00::5]:8080 10s/1s 3/1"]);
    assert_eq!(
        probed(&annotated(&[("address-family", "IPv6")])),
        ["app http [fd00::5]:8080 10s/1s 3/1"]
    );
}

#[test]
fn a_bad_annotation_is_named_and_harms_nothing_else() {
    for (key, value, expected) in [
        ("intervall", "5s", "unknown annotation; did you mean rollcall.dev/interval?"),
        ("probe.exec", "/bin/sh", "unknown annotation"),
        ("interval", "1ms", "must be 1s to 1d"),
        ("probe", "maybe", "expected \"true\" or \"false\""),
        ("probe.http", "http://10.0.0.1/", "expected a port without a host"),
        ("probe.http", "10.0.0.1:80/", "expected a port without a host"),
        ("probe.http", ":99999/", "no port \"99999\""),
        ("probe.tcp", ":80/path", "expected only a port"),
        ("probe.tcp.app", ":80", "another check has this name"),
        ("path", "/", "does not apply to objects of the kind Pod"),
        ("slo-objective", "100%", "expected a share between 0 and 1"),
    ] {
        let patch = annotated(&[(key, value)]);
        let lines = problems(&patch);
        assert!(
            lines.len() == 1 && lines[0].starts_with(&format!("rollcall.dev/{key}: {expected}")),
            "{lines:?}"
        );
        assert_eq!(probed(&patch), [APP], "{key}");
    }
    let keys: Vec<_> = (0..20).map(|n| format!("probe.tcp.c{n}")).collect();
    let many = annotated(&keys.iter().map(|key| (&**key, ":80")).collect::<Vec<_>>());
    assert_eq!((probed(&many).len(), problems(&many).len()), (17, 4));
}

#[test]
fn a_pod_that_is_not_selected_has_no_checks_to_wait_for() {
    let gate = |patch: Value, config: Config| {
        let plan = Pod::of(&whole(&patch), &config).unwrap().plan(SITE, Timestamp::default());
        plan.gate.unwrap().checks
    };
    let running = Checks::Running("web-5d8f-x.shop".parse().unwrap());
    let opt_in = || Config { pods: Pods::Annotated, ..config() };
    assert_eq!(gate(json!({}), config()), running);
    assert_eq!(gate(annotated(&[("probe", "true")]), opt_in()), running);
    assert_eq!(gate(json!({}), opt_in()), Checks::None);
    assert_eq!(gate(annotated(&[("probe", "false")]), config()), Checks::None);
    assert_eq!(
        gate(json!({}), Config { namespaces: vec!["other".into()], ..config() }),
        Checks::None
    );
    assert_eq!(
        gate(json!({}), Config { exclude_namespaces: vec!["shop".into()], ..config() }),
        Checks::None
    );
    assert_eq!(
        gate(json!({ "status": { "podIP": null, "podIPs": null } }), config()),
        Checks::Pending
    );
}

#[test]
fn workloads_are_named_across_their_revisions() {
    for (owners, expected) in [
        (vec![owner("ReplicaSet", "web-5d8f")], "Deployment web"),
        (vec![owner("ReplicaSet", "alone")], "ReplicaSet alone"),
        (vec![owner("StatefulSet", "db")], "StatefulSet db"),
        (vec![owner("Job", "backup-29971234")], "CronJob backup"),
        (vec![owner("Job", "migrate-7")], "Job migrate-7"),
        (vec![owner("Node", "x")], "StaticPod web-5d8f"),
        (vec![], "Pod web-5d8f-x"),
    ] {
        let workload = Workload::of(&whole(&json!({ "metadata": { "ownerReferences": owners } })));
        assert_eq!(format!("{} {}", workload.kind, workload.name), expected);
    }
    let selector = |labels: Value| {
        plan_at(&json!({ "metadata": { "labels": labels } }), 0).gate.unwrap().selector.unwrap()
    };
    assert_eq!(selector(json!({ "version": "2", "pod-name": "x" })), "app=web");
    let mut unnamed = whole(&json!({ "metadata": { "labels": { "tier": "front" } } }));
    unnamed.metadata.labels.as_mut().unwrap().remove("app");
    assert_eq!(workload::selector(&unnamed).unwrap(), "tier=front");
}

#[test]
fn a_liveness_probe_holds_no_gate_and_passes_once_it_could_have_failed() {
    let probe = json!({ "tcpSocket": { "port": 1 }, "initialDelaySeconds": 600 });
    let patch = with_container(&json!({ "readinessProbe": null, "livenessProbe": probe }));
    let early = plan_at(&patch, 5);
    assert_eq!((early.instance, early.gate.unwrap().checks), (None, Checks::None));
    let grace = |seconds| plan_at(&patch, seconds).instance.unwrap().graces[0].1;
    assert_eq!([grace(659), grace(660)], [Grace::Starting, Grace::ProbePasses]);
}

#[test]
fn kubelet_vouches_only_for_the_address_that_it_probes() {
    let graces = plan_at(&annotated(&[("address-family", "both")]), 3600).instance.unwrap().graces;
    assert_eq!([graces[0].1, graces[1].1], [Grace::ProbePasses, Grace::PodReady]);
}

#[test]
fn a_pod_that_is_meant_to_serve_is_left_to_the_hub_while_reports_reach_that() {
    let left = |coverage, patch: Value| {
        let pod = Pod::of(&whole(&patch), &config()).unwrap();
        let instance = pod.plan(Site { coverage, ..SITE }, Timestamp::default()).instance.unwrap();
        let meta = &instance.registration.instance.meta;
        (discovered::is_reported(meta), discovered::is_left_to_hub(meta, "app"))
    };
    assert_eq!(left(Coverage::All, json!({})), (true, true));
    assert_eq!(left(Coverage::KubeletsProbes, json!({})), (false, true));
    assert_eq!(left(Coverage::None, json!({})), (false, false));
    assert!(!left(Coverage::All, json!({ "spec": { "restartPolicy": "Never" } })).0);
}

#[test]
fn only_the_copy_of_kubelets_probe_is_marked_as_its_own() {
    let instance = plan_at(&annotated(&[("probe.tcp.db", "5432")]), 3600).instance.unwrap();
    let checks = instance.registration.checks.iter();
    let marks: Vec<_> = checks.map(|check| check.definition.probe.is_kubelets_own()).collect();
    assert_eq!(marks, [true, false]);
}
