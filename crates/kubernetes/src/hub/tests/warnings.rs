//! What only Events tell.

use rollcall_judge::workload::warning::{Inquiry, Topic};

use super::{cluster::Cluster, *};
use crate::hub::warnings::list;

const MISSING: &str = r#"MountVolume.SetUp failed for volume "v" : configmap "site" not found"#;

impl Cluster {
    /// An Event about an object, and about the container `web` if it is a pod.
    fn tell(&mut self, name: &str, reason: &str, message: &str) -> &mut Self {
        self.events.push(serde_json::from_value(json!({
            "metadata": {}, "involvedObject": { "name": name, "fieldPath": "spec.containers{web}" },
            "type": if reason == "Pulling" { "Normal" } else { "Warning" }, "reason": reason, "message": message,
            "lastTimestamp": Timestamp::from_millis(self.now).to_string(),
        })).unwrap());
        self
    }
}

fn creating() -> Cluster {
    let mut cluster = Cluster::of(1);
    cluster.renew("web-0", &json!({ "reason": "ContainerCreating" })).wait(1);
    cluster
}

#[test]
fn a_missing_volume_pages_after_a_minute_and_other_setups_after_the_allowance() {
    let sandbox =
        "Failed to create pod sandbox: rpc error: code = Unknown desc = no addresses are left";
    for (reason, message, seconds, cause) in [
        (
            "FailedMount",
            MISSING,
            69,
            format!("a volume cannot be mounted: \"{}\"", MISSING.replace('"', "'")),
        ),
        (
            "FailedAttachVolume",
            "it is in use",
            300,
            "a volume cannot be mounted: \"it is in use\"".into(),
        ),
        (
            "FailedCreatePodSandBox",
            sandbox,
            300,
            "the pod's network or sandbox cannot be set up: \"no addresses are left\"".into(),
        ),
    ] {
        let mut cluster = creating();
        assert_eq!(cluster.tell("web-0", reason, message).until(&["web.shop"], 400), Some(seconds));
        assert_eq!(cluster.cause("web.shop"), format!("the only pod does not serve; {cause}"));
        assert!(cluster.stays(&["web.shop"], 600).requests <= 8, "{}", cluster.requests);
    }
}

#[test]
fn an_answer_that_takes_seconds_is_used_when_it_comes() {
    let mut cluster = creating();
    cluster.tell("web-0", "FailedMount", MISSING).events_take = 5000;
    assert_eq!(cluster.until(&["web.shop"], 400), Some(74));
    assert!(cluster.cause("web.shop").ends_with("configmap 'site' not found\""));
    assert!(cluster.requests <= 4, "{}", cluster.requests);
}

#[test]
fn the_warning_of_a_policy_is_no_cause() {
    let mut cluster = creating();
    cluster.tell("web-0", "FailedAttachVolume", "it is in use").wait(1);
    cluster.tell("web-0", "PolicyViolation", "policy require-labels fail: team is required");
    assert_eq!(cluster.reason(), "a volume cannot be mounted: \"it is in use\"");
}

#[test]
fn credentials_are_hidden_also_where_a_message_is_cut() {
    let url = "postgres://app:hunter2hunter2@db/shop";
    for padding in (250..300).step_by(7).map(|length| "x".repeat(length)) {
        let (start, end) = (format!("{padding}{url}"), format!("{url}{padding}"));
        for shown in [messages::start_of(&start), messages::end_of(&end)] {
            assert!(!shown.contains("hun") && !shown.contains("er2"), "{shown}");
        }
    }
    let exit = json!({ "exitCode": 1, "message": format!("cannot reach {url}") });
    let reason = Cluster::of(1).crash("web-0", &exit).reason().to_owned();
    assert!(reason.ends_with("\"cannot reach postgres://app:xxxxx@db/shop\""), "{reason}");
}

#[test]
fn a_volume_that_has_come_or_was_missed_by_an_earlier_pod_pages_nobody() {
    let mut cluster = creating();
    cluster.tell("web-0", "FailedMount", MISSING).wait(20).tell("web-0", "Pulling", "web:1.7");
    cluster.stays(&[], 250);
    let mut cluster = Cluster::of(1);
    cluster.tell("web-0", "FailedMount", MISSING).wait(5);
    cluster.renew("web-0", &json!({ "reason": "ContainerCreating" })).stays(&[], 250);
}

#[test]
fn a_healthy_cluster_and_a_usual_start_ask_for_nothing() {
    let mut cluster = creating();
    cluster.wait(8).pod("web-0")["status"]["containerStatuses"] = Value::Null;
    assert_eq!(cluster.set_ready("web-0", true).wait(600).requests, 0);
}

#[test]
fn without_the_permission_the_page_comes_with_what_the_status_says() {
    let mut cluster = creating();
    cluster.tell("web-0", "FailedMount", MISSING).may_list_events = false;
    let reason = "no container has started, because volumes, network or images are not ready";
    assert_eq!(cluster.reason(), reason);
    assert_eq!(cluster.requests, 5, "one a minute");
}

#[test]
fn a_kill_is_blamed_on_a_probe_only_if_that_has_had_the_time() {
    let reason = |delay: u32| {
        let mut cluster = Cluster::of(1);
        cluster.pod("web-0")["spec"]["containers"][0]["livenessProbe"] =
            json!({ "exec": {}, "initialDelaySeconds": delay });
        cluster.tell("web-0", "Unhealthy", "Liveness probe failed: connection refused").wait(1);
        cluster.tell("web-0", "BackOff", "Back-off restarting failed container");
        cluster.crash("web-0", &json!({ "exitCode": 137 })).reason().to_owned()
    };
    let crash = "container web is in a crash loop, with exit code 137";
    assert_eq!(
        reason(20),
        format!("{crash}; its liveness probe has failed: \"connection refused\"")
    );
    assert_eq!(reason(30), crash);
}

#[test]
fn a_probe_that_only_kubelet_makes_is_told_with_its_output() {
    let mut cluster = Cluster::of(1);
    cluster.tell("web-0", "Unhealthy", "Readiness probe failed: no response from the primary\n");
    let reason = "the readiness probe of container web fails: \"no response from the primary\"";
    assert_eq!(
        cluster.set_state("web-0", &json!({ "running": {} }), &Value::Null).reason(),
        reason
    );
}

#[test]
fn a_stateful_set_whose_pod_is_refused_pages_after_a_minute() {
    let mut cluster = Cluster::of(1);
    cluster.stateful_sets = std::mem::take(&mut cluster.deployments);
    cluster.pod("web-0")["metadata"]["ownerReferences"] = owned_by("StatefulSet", "web");
    cluster.wait(1).pods.clear();
    let message =
        "create Pod web-0 in StatefulSet web failed error: admission webhook denied the request";
    assert_eq!(cluster.tell("web", "FailedCreate", message).until(&["web.shop"], 400), Some(69));
    assert!(
        cluster
            .cause("web.shop")
            .ends_with(r#"cannot be created: "admission webhook denied the request""#)
    );
    assert_eq!(cluster.hint(), "See kubectl -n shop describe statefulset web");
}

#[tokio::test(start_paused = true)]
async fn a_request_is_for_one_object_and_is_given_up_after_30_seconds() {
    let silent = tower::service_fn(|request: http::Request<kube::client::Body>| {
        let wanted = "/api/v1/namespaces/shop/events?&fieldSelector=\
                      involvedObject.kind%3DPod%2CinvolvedObject.name%3Dweb-0&limit=200";
        assert_eq!(request.uri(), wanted);
        std::future::pending::<std::io::Result<http::Response<kube::client::Body>>>()
    });
    let inquiry =
        Inquiry { topic: Topic::Setup, pod: Some("web-0".into()), container: None, since: 0 };
    let (client, began) = (Client::new(silent, "rollcall"), Instant::now());
    let answer = list(client, Key::new("shop", "web", "Deployment"), inquiry).await;
    assert_eq!((answer, began.elapsed().as_secs()), (Err("deadline has elapsed".to_owned()), 30));
}
