//! What the agents' reports of pods do to verdicts.

use rollcall_monitor::node_report::MAX_SIZE;

use super::{cluster::Cluster, *};

const WEB: &[&str] = &["web.shop"];

#[test]
fn pods_that_stay_ready_fail_at_once_by_a_report_and_recover_after_ten_seconds() {
    let mut cluster = Cluster::of(2);
    cluster.fail("web-0", "deep", &json!({})).stays(&[], 5).fail("web-1", "web", &json!({}));
    assert_eq!(cluster.until(WEB, 9), Some(1));
    let output = "0 of 2 pods serve; the check deep fails with status 503. \
                  Not serving, according to kubelet or the agents: web-0, web-1";
    assert_eq!(cluster.report("web.shop").output(), output);
    cluster.fail_over().stays(WEB, 3).mend("web-0").mend("web-1");
    assert_eq!((cluster.until(&[], 99), &cluster.flaws[..]), (Some(10), &[][..]));
}

#[test]
fn a_page_waits_for_one_round_of_probes_while_pods_still_serve() {
    let most = || {
        let mut cluster = Cluster::of(3);
        cluster.fail("web-0", "deep", &json!({})).wait(3).fail("web-1", "deep", &json!({}));
        cluster
    };
    assert_eq!(most().until(WEB, 99), Some(9));
    assert_eq!(most().stays(&[], 5).fail("web-2", "deep", &json!({})).until(WEB, 99), Some(1));
}

#[test]
fn what_only_the_agent_may_be_kept_from_is_left_to_kubelet() {
    let refused = json!({ "reason": "connection_refused" });
    let mut cluster = Cluster::of(1);
    cluster.fail("web-0", "web", &refused).fail("web-0", "deep", &refused).stays(&[], 99);
    cluster.mend("web-0").fail("web-0", "web", &json!({ "has_passed": false })).stays(&[], 99);
    cluster.pod("web-0")["metadata"]["annotations"]["rollcall.dev/body-contains"] = "ok".into();
    cluster.stays(WEB, 1);
}

#[test]
fn a_failure_without_a_response_has_to_outlast_a_further_probe() {
    let mut cluster = Cluster::of(1);
    cluster.fail("web-0", "deep", &json!({ "reason": "timeout_response" }));
    assert_eq!(cluster.until(WEB, 99), Some(20));
}

#[test]
fn kubelets_own_probe_without_a_response_counts_once_kubelet_agrees() {
    let mut cluster = Cluster::of(1);
    cluster.fail("web-0", "web", &json!({ "reason": "timeout_response" })).stays(&[], 30);
    assert_eq!(cluster.set_ready("web-0", false).until(WEB, 99), Some(1));
    let cause = "the readiness probe of container web fails with timeout_response";
    assert!(cluster.cause("web.shop").ends_with(cause));
}

#[test]
fn a_report_from_before_a_pod_was_ready_counts_only_once_it_could_have_been_withdrawn() {
    let mut cluster = Cluster::of(1);
    let started = Timestamp::from_millis(cluster.now).to_string();
    cluster.set_ready("web-0", false).pod("web-0")["status"]["startTime"] = started.into();
    cluster.fail("web-0", "deep", &json!({})).stays(&[], 200).set_ready("web-0", true);
    assert_eq!(cluster.until(WEB, 99), Some(20));
}

#[test]
fn reports_that_are_not_to_be_believed_change_nothing_and_are_counted_once() {
    let text = |uid, check, age: Millis| {
        let entry = Cluster::of(1).entry(uid, check, &json!({ "since": i64::MIN }));
        json!({ "at": NOW - age, "critical": [entry] }).to_string()
    };
    let valid = text("web-0", "deep", 0);
    for (node, text, flaws) in [
        ("node0", valid.clone(), &[][..]),
        ("node1", valid.clone(), &[Flaw::Foreign]),
        ("node0", text("web-9", "deep", 0), &[Flaw::Unknown]),
        ("node0", text("web-0", "<b>", 0), &[Flaw::Unknown]),
        ("node0", text("web-0", "deep", 181_000), &[Flaw::Old]),
        ("node0", text("web-0", "deep", -3_600_000), &[Flaw::Old]),
        ("node0", valid.replace('[', ""), &[Flaw::Malformed]),
        ("node0", "[".repeat(MAX_SIZE), &[Flaw::Malformed]),
        ("node0", valid.clone() + &" ".repeat(MAX_SIZE), &[Flaw::Oversized]),
    ] {
        let mut cluster = Cluster::of(1);
        cluster.texts.insert(node, text);
        cluster.wait(22).stays(if flaws.is_empty() { WEB } else { &[] }, 3);
        assert_eq!(cluster.flaws, flaws);
    }
}

#[test]
fn a_report_expires_after_three_minutes_unless_the_api_server_was_away() {
    for (away, expected) in [(0, 189), (600_000, 69)] {
        let mut cluster = Cluster::of(1);
        let entry = cluster.entry("web-0", "deep", &json!({}));
        cluster
            .texts
            .insert("node0", json!({ "at": cluster.now, "critical": [entry] }).to_string());
        cluster.stays(WEB, 1).now += away;
        cluster.outage_ended = Some(cluster.now).filter(|_| away > 0);
        assert_eq!(cluster.until(&[], 999), Some(expected));
    }
}
