//! What the status of a pod says, in the cause.

use super::{cluster::Cluster, *};

impl Cluster {
    /// Makes a pod unready, with this state of its container, after three restarts and this end of the last run.
    pub(super) fn set_state(&mut self, pod: &str, state: &Value, end: &Value) -> &mut Self {
        let at = |ago: Millis| Timestamp::from_millis(self.now - ago).to_string();
        let usual = json!({ "exitCode": 1, "startedAt": at(40_000), "finishedAt": at(0) });
        let last = (!end.is_null()).then(|| object::<Value>(usual, end));
        let status = with_container(state, &json!({ "terminated": last }));
        self.pod(pod)["status"]["containerStatuses"] =
            status["status"]["containerStatuses"].clone();
        self.set_ready(pod, false)
    }

    pub(super) fn crash(&mut self, pod: &str, end: &Value) -> &mut Self {
        self.set_state(pod, &json!({ "waiting": { "reason": "CrashLoopBackOff" } }), end)
    }

    /// Makes it a pod that has just been created, and whose container waits.
    pub(super) fn renew(&mut self, pod: &str, waiting: &Value) -> &mut Self {
        let now = json!(Timestamp::from_millis(self.now).to_string());
        self.pod(pod)["metadata"]["creationTimestamp"] = now.clone();
        self.pod(pod)["status"]["startTime"] = now;
        self.set_state(pod, &json!({ "waiting": waiting }), &Value::Null)
    }

    /// The cause of `web.shop` once it pages, without the count of its pods.
    pub(super) fn reason(&mut self) -> &str {
        self.until(&["web.shop"], 400).unwrap();
        self.cause("web.shop").split_once("; ").unwrap().1
    }

    pub(super) fn hint(&self) -> &str {
        &self.report("web.shop").verdict.evidence.hint
    }
}

#[test]
fn an_exit_is_told_with_its_message_its_limit_and_the_line_that_shows_more() {
    let start = "failed to create containerd task: runc create failed: unable to start container process: \
                 error during container init: exec: \"/app/serve\": no such file or directory";
    let (log, describe) = ("logs web-0 -c web --previous", "describe pod web-0");
    for (end, reason, arguments) in [
        (
            json!({ "message": "starting\nfatal: STOCK_URL is missing\n" }),
            r#"is in a crash loop, with exit code 1: "starting fatal: STOCK_URL is missing""#,
            log,
        ),
        (
            json!({ "reason": "StartError", "exitCode": 128, "message": start }),
            r#"cannot be started: "exec: '/app/serve': no such file or directory""#,
            describe,
        ),
        (json!({ "reason": "OOMKilled" }), "has run out of memory, with a limit of 32Mi", describe),
    ] {
        let mut cluster = Cluster::of(1);
        cluster.pod("web-0")["spec"]["containers"][0]["resources"] =
            json!({ "limits": { "memory": "32Mi" } });
        assert_eq!(cluster.crash("web-0", &end).reason(), format!("container web {reason}"));
        assert_eq!(
            cluster.hint(),
            format!("Pod web-0 is on node0. See kubectl -n shop {arguments}")
        );
    }
}

#[test]
fn of_a_long_log_the_end_is_kept_unless_quotes_are_off() {
    let end = json!({ "message": "ö".repeat(2000) + " the last words" });
    let mut cluster = Cluster::of(1);
    let reason = cluster.crash("web-0", &end).reason();
    assert!(reason.len() < 360 && reason.ends_with("ö the last words\""), "{reason}");
    let mut cluster = Cluster::of(1);
    cluster.quotes = false;
    assert_eq!(
        cluster.crash("web-0", &end).reason(),
        "container web is in a crash loop, with exit code 1"
    );
}

#[test]
fn an_init_container_is_called_so() {
    let mut cluster = Cluster::of(1);
    let pod = cluster.crash("web-0", &json!({})).pod("web-0");
    pod["spec"]["initContainers"] = json!([{ "name": "migrate" }]);
    pod["status"]["initContainerStatuses"] = pod["status"]["containerStatuses"].take();
    pod["status"]["initContainerStatuses"][0]["name"] = "migrate".into();
    assert!(cluster.reason().starts_with("init container migrate is in a crash loop"));
}

#[test]
fn a_failed_pull_reads_the_same_while_kubelet_backs_off() {
    let error = "failed to pull and unpack image \"web:1.7\": failed to resolve reference \"web:1.7\": 401 Unauthorized";
    for (reason, message) in [
        ("ErrImagePull", error.to_owned()),
        ("ImagePullBackOff", format!("Back-off pulling image \"web:1.7\": ErrImagePull: {error}")),
    ] {
        let mut cluster = Cluster::of(1);
        cluster.renew("web-0", &json!({ "reason": reason, "message": message }));
        assert_eq!(cluster.reason(), r#"the image web:1.7 cannot be pulled: "401 Unauthorized""#);
        assert_eq!(cluster.requests, 0);
    }
}

#[test]
fn an_eviction_is_told_after_its_pod_has_gone_but_not_in_a_later_outage() {
    let evicted = |cluster: &mut Cluster| {
        let mut pod = cluster.set_ready("web-0", false).pods["web-0"].clone();
        (pod["metadata"]["name"], pod["status"]["phase"]) = ("web-old".into(), "Failed".into());
        pod["status"]["reason"] = "Evicted".into();
        pod["status"]["message"] = "The node was low on resource: memory.".into();
        cluster.set_ready("web-0", true).pods.insert("web-old".into(), pod);
    };
    let said = r#"pod web-old was evicted: "The node was low on resource: memory.""#;
    let running = json!({ "running": {} });
    let mut cluster = Cluster::of(1);
    evicted(&mut cluster);
    cluster.renew("web-0", &json!({})).set_state("web-0", &running, &Value::Null);
    cluster.wait(2).pods.remove("web-old");
    assert_eq!(cluster.reason(), format!("{said}; the readiness probe of container web fails"));

    let mut cluster = Cluster::of(1);
    evicted(&mut cluster);
    cluster.wait(120).set_state("web-0", &running, &Value::Null);
    assert_eq!(cluster.reason(), "the readiness probe of container web fails");
}

#[test]
fn a_newer_revision_is_told_of_if_it_fails_in_another_way() {
    let mut cluster = Cluster::of(2);
    cluster.crash("web-0", &json!({ "message": "a" })).crash("web-1", &json!({})).reason();
    let pod = cluster.pod("web-1");
    pod["metadata"]["labels"]["pod-template-hash"] = "6e".into();
    pod["metadata"]["ownerReferences"] = owned_by("ReplicaSet", "web-6e");
    cluster.renew("web-1", &json!({ "reason": "ErrImagePull" })).wait(1);
    let both = "0 of 2 pods serve; container web is in a crash loop, with exit code 1: \"a\"; \
                the newest revision fails too: the image web:1.7 cannot be pulled";
    assert_eq!(cluster.cause("web.shop"), both);
    assert_eq!(cluster.hint(), "Pod web-1 is on node1. See kubectl -n shop describe pod web-1");
    assert!(cluster.report("web.shop").verdict.evidence.has_failed_fix);
    cluster.crash("web-1", &json!({ "message": "b" })).wait(1);
    assert!(!cluster.cause("web.shop").contains("newest"), "{}", cluster.cause("web.shop"));
}

#[test]
fn a_component_is_told_by_its_name_and_nothing_else_is() {
    let mut cluster = Cluster::of(1);
    cluster.fail("web-0", "web", &json!({ "components": ["redis", "<b>\"", "disk space"] }));
    let reason = "the readiness probe of container web fails with status 503, \
                  and reports a failing component: \"redis, disk space\"";
    assert_eq!(cluster.reason(), reason);
}

#[test]
fn a_probed_service_that_has_never_had_a_pod_says_so() {
    let mut cluster = Cluster::of(1);
    cluster
        .expose("typo", "wbe")
        .wait(2)
        .fail_target("typo.svc")
        .until(&["typo.shop.svc"], 99)
        .unwrap();
    let evidence = &cluster.report("typo.shop.svc").verdict.evidence;
    assert!(evidence.cause.ends_with("; the Service typo.shop has no endpoints"), "{evidence:?}");
    assert_eq!(evidence.hint, "See kubectl -n shop describe service typo");
}
