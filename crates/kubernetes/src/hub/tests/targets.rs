//! The verdicts on Services and Ingresses.

use super::{
    cluster::{Cluster, NODES},
    *,
};

const SERVICE: &[&str] = &["web.shop.svc"];

fn exposed(replicas: usize) -> Cluster {
    let mut cluster = Cluster::of(replicas);
    cluster.expose("web", "web").wait(1);
    cluster
}

#[test]
fn they_follow_their_workload_even_if_they_fail_first_and_recover_last() {
    let mut cluster = exposed(1);
    cluster.fail_target("web.ing").stays(&[], 5).fail_target("web.svc").stays(&[], 6);
    cluster.fail("web-0", "web", &json!({})).stays(&["web.shop"], 99);
    for target in ["web.shop.svc", "web.shop.ing"] {
        assert_eq!(cluster.report(target).follows, ["web.shop"]);
    }
    assert_eq!(cluster.mend("web-0").until(&[], 99), Some(10));
    cluster.stays(&[], 20).mend("web.svc").mend("web.ing").stays(&[], 60);
}

#[test]
fn they_wait_for_kubelet_where_no_agent_makes_its_probe() {
    let mut cluster = exposed(1);
    cluster.pod("web-0")["spec"]["containers"][0]["readinessProbe"] = json!({ "exec": {} });
    cluster.fail_target("web.svc").stays(&[], 31).set_ready("web-0", false);
    assert_eq!(cluster.until(&["web.shop"], 99), Some(13));
}

#[test]
fn a_rollout_without_pods_is_no_outage_but_what_outlasts_it_is() {
    let mut cluster = exposed(1);
    let pods = std::mem::take(&mut cluster.pods);
    cluster.fail_target("web.svc").fail_target("web.ing").stays(&[], 200).pods = pods;
    assert_eq!(cluster.until(SERVICE, 99), Some(30));
    assert_eq!(
        cluster.cause("web.shop.svc"),
        "the check http fails with status 503; pods behind it serve"
    );
    assert_eq!(cluster.report("web.shop.ing").follows, SERVICE);
}

#[test]
fn a_workload_that_wants_no_pod_is_one_page_for_its_service() {
    let mut cluster = exposed(0);
    cluster.fail_target("web.ing").stays(&[], 11).fail_target("web.svc");
    assert_eq!(cluster.until(SERVICE, 99), Some(16));
    assert!(
        cluster
            .stays(SERVICE, 60)
            .cause("web.shop.svc")
            .ends_with("; web.shop behind it wants no pod")
    );
}

#[test]
fn silence_waits_until_kubernetes_would_have_noticed_a_dead_node() {
    for how in [json!({ "reason": "timeout_connect", "code": null }), json!({ "code": 504 })] {
        let mut cluster = exposed(1);
        for node in cluster.probers("web.svc") {
            cluster.claim(&node, "web.svc", "http", &how);
        }
        assert_eq!(cluster.until(SERVICE, 99), Some(66));
    }
}

#[test]
fn silence_waits_for_up_to_five_minutes_while_kubernetes_finds_further_nodes_lost() {
    for (losses, rest) in [(5, 10), (15, 1)] {
        let mut cluster = exposed(1);
        for node in cluster.probers("web.svc") {
            cluster.claim(&node, "web.svc", "http", &json!({ "code": 504 }));
        }
        for _ in 0..losses {
            cluster.node_lost = Some(cluster.now);
            cluster.stays(&[], 20);
        }
        assert_eq!(cluster.until(SERVICE, 99), Some(rest));
    }
}

#[test]
fn the_restart_of_the_one_pod_that_it_selects_is_no_outage() {
    let mut cluster = exposed(3);
    cluster.services.get_mut("web").unwrap()["spec"]["selector"]["role"] = "primary".into();
    let started = Timestamp::from_millis(cluster.now).to_string();
    let primary = cluster.set_ready("web-0", false).pod("web-0");
    primary["status"]["startTime"] = started.into();
    primary["metadata"]["labels"]["role"] = "primary".into();
    cluster.fail_target("web.svc").stays(&[], 200);
}

#[test]
fn pods_in_maintenance_or_long_dead_at_the_installation_page_through_no_target() {
    let mut cluster = exposed(1);
    cluster.pod("web-0")["metadata"]["annotations"]["rollcall.dev/maintenance-until"] =
        ago(-999).into();
    cluster.fail_target("web.svc").stays(&[], 200);
    let mut cluster = exposed(1);
    cluster.pod("web-0")["status"]["conditions"][0]["status"] = "False".into();
    cluster.verdicts = Verdicts::at_installation();
    cluster.fail_target("web.svc").stays(&[], 200);
}

#[test]
fn what_was_reported_before_the_api_server_came_back_may_yet_be_withdrawn() {
    let mut cluster = exposed(1);
    cluster.fail_target("web.svc").wait(1).now += 300_000;
    cluster.outage_ended = Some(cluster.now);
    cluster.stays(&[], 29).mend("web.svc");
    cluster.outage_ended = Some(cluster.now);
    assert_eq!(cluster.fail("web-0", "web", &json!({})).until(&["web.shop"], 99), Some(20));
}

#[test]
fn an_outage_of_one_of_several_workloads_explains_nothing() {
    let mut cluster = exposed(1);
    cluster.deploy("canary", 1).pod("canary-0")["metadata"]["labels"]["app"] = "web".into();
    cluster.wait(1).fail("canary-0", "web", &json!({})).wait(1).fail_target("web.svc");
    assert_eq!(cluster.until(&["canary.shop", "web.shop.svc"], 99), Some(16));
}

#[test]
fn both_of_its_own_agents_must_fail_it() {
    let mut cluster = exposed(1);
    let probers = cluster.probers("web.svc");
    let other = NODES.into_iter().find(|it| probers.iter().all(|own| own != it)).unwrap();
    for node in [other, &probers[0], &probers[0]] {
        cluster.claim(node, "web.svc", "http", &json!({}));
    }
    assert_eq!(cluster.stays(&[], 99).flaws[0], Flaw::Foreign);
    cluster.claim(&probers[1], "web.svc", "http", &json!({}));
    assert_eq!(cluster.until(SERVICE, 99), Some(16));
    cluster.entries.remove(&probers[1]);
    assert_eq!(cluster.until(&[], 99), Some(10));
}

#[test]
fn the_silence_of_a_new_agent_is_no_recovery_even_to_a_new_hub() {
    let mut cluster = exposed(1);
    cluster.fail_target("web.svc").until(SERVICE, 99).unwrap();
    cluster.fail_over().mend("web.svc").agents.values_mut().for_each(|uid| *uid = "new");
    assert_eq!(cluster.until(&[], 99), Some(71));
}

#[test]
fn a_new_one_that_has_never_passed_has_the_grace() {
    let mut cluster = exposed(1);
    let created = Timestamp::from_millis(cluster.now).to_string();
    cluster.ingresses.get_mut("web").unwrap()["metadata"]["creationTimestamp"] = created.into();
    for node in cluster.probers("web.ing") {
        cluster.claim(&node, "web.ing", "a.test", &json!({ "reason": "dns", "has_passed": false }));
    }
    assert!(matches!(cluster.until(&["web.shop.ing"], 999), Some(299 | 300)));
}

#[test]
fn a_dependency_may_name_a_service_in_place_of_its_workload() {
    let mut cluster = Cluster::of(1);
    let names = json!({ "rollcall.dev/depends-on": "cache, redis, db.other" });
    cluster.deployments.get_mut("web").unwrap()["metadata"]["annotations"] = names;
    cluster.deploy("redis", 1).deploy("memcached", 1).expose("cache", "memcached").wait(1);
    let resolved = cluster.report("web.shop").subject.depends_on.as_deref();
    assert_eq!(resolved, Some("memcached.shop,redis.shop,db.other"));
}
