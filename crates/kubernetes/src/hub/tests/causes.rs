//! The causes that nobody has declared.

use rollcall_monitor::node_report::PEER;

use super::{cluster::Cluster, *};
use crate::hub::references::{self, service_key};

const FAILS: &str = "the only pod does not serve; the check deep fails with status 503";

#[test]
fn a_service_is_named_where_a_value_has_its_host() {
    let names_redis = |variable: &str, value: &str| {
        let words = json!({ "name": "web", "args": [value] });
        let env = json!({ "name": "web", "env": [{ "name": variable, "value": value }] });
        let container = object(if variable.is_empty() { words } else { env }, &json!({}));
        let found = references::of([&container].into_iter(), "shop");
        found.services.iter().any(|it| it.service == service_key("shop", "redis"))
    };
    for (variable, value) in [
        ("URL", "redis://redis"),
        ("X", "rediss://me:p@s,s/@redis.shop:6380/0?a=b"),
        ("X", "jdbc:postgresql://redis.shop.svc.cluster.local./db"),
        ("X", "me:secret@tcp(redis:3306)/db"),
        ("X", "host=redis port=5432"),
        ("X", "Server=redis;Database=x"),
        ("X", "other:1,redis-0.redis:9092"),
        ("X", "redis-0.redis.shop.svc"),
        ("REDIS_HOST", "redis"),
        ("", "--cache=redis:6379"),
        ("", "--redis-addr=redis"),
        ("", "exec app 'http://redis/'"),
    ] {
        assert!(names_redis(variable, value), "{variable}={value}");
    }
    for (variable, value) in [
        ("REDIS_PASSWORD", "redis"),
        ("X", "redis://redis:1234@other"),
        ("DB_HOST", "host=other password=redis"),
        ("X", "http://other/redis"),
        ("X", "redis.other:6379"),
        ("X", "redis.shop.example.com"),
        ("X", "my-redis:6379"),
        ("", "redis"),
    ] {
        assert!(!names_redis(variable, value), "{variable}={value}");
    }
}

/// `web` names `redis`, which has served.
fn with_redis() -> Cluster {
    let mut cluster = Cluster::of(1);
    let env = json!([{ "name": "REDIS_URL", "value": "redis://:hunter2@redis:6379" }]);
    cluster.pod("web-0")["spec"]["containers"][0]["env"] = env;
    cluster.deploy("redis", 1).expose("redis", "redis").wait(1);
    cluster
}

#[test]
fn a_workload_waits_for_the_verdict_on_a_service_that_has_just_gone_down_and_names_it() {
    let mut cluster = with_redis();
    cluster.set_ready("redis-0", false).wait(4).fail("web-0", "deep", &json!({}));
    let cause = format!("{FAILS}; its REDIS_URL names redis.shop, which went down 4 s earlier");
    assert_eq!(cluster.until(&["redis.shop", "web.shop"], 99), Some(9));
    assert_eq!(cluster.cause("web.shop"), cause);
    assert_eq!(cluster.link("redis.shop"), Some(("redis.shop", "")));
    cluster.set_ready("redis-0", true).fail_over().wait(60);
    assert_eq!(cluster.link("web.shop"), Some(("redis.shop", "redis.shop went down")));
    assert_eq!(cluster.cause("web.shop"), cause);
    assert!(!format!("{:?}", cluster.verdicts).contains("hunter2"));
}

#[test]
fn one_that_serves_or_went_down_at_another_time_is_not() {
    let after = |earlier: u32, later: u32| {
        let mut cluster = with_redis();
        let ready = |cluster: &mut Cluster, is_so| _ = cluster.set_ready("redis-0", is_so).wait(1);
        ready(&mut cluster, earlier == 0);
        cluster.wait(earlier).fail("web-0", "deep", &json!({})).wait(later);
        ready(&mut cluster, false);
        cluster.cause("web.shop").strip_prefix(FAILS).unwrap().to_owned()
    };
    assert_eq!([after(601, 1), after(0, 45)], ["", ""]);
    assert!(after(0, 35).ends_with("which went down at about the same time"));
}

#[test]
fn only_a_workload_that_names_a_service_or_is_named_may_share_its_page() {
    for (name, may_share) in [("web", true), ("redis", true), ("mail", false)] {
        let (mut cluster, service) = (with_redis(), format!("{name}.shop"));
        cluster.deploy("mail", 1).expose("mail", "mail").wait(1);
        cluster.fail(&format!("{name}-0"), "deep", &json!({})).wait(1);
        assert_eq!(cluster.link(&service), may_share.then_some((&*service, "")));
    }
}

#[test]
fn a_service_that_has_lost_its_pods_is_followed_too() {
    let mut cluster = with_redis();
    cluster.services.get_mut("redis").unwrap()["spec"]["selector"]["app"] = "typo".into();
    cluster.wait(4).fail("web-0", "deep", &json!({})).wait(12);
    assert_eq!(cluster.link("web.shop"), Some(("redis.shop.svc", "redis.shop went down")));
    assert_eq!(cluster.link("redis.shop.svc"), Some(("redis.shop.svc", "")));
}

#[test]
fn a_workload_that_outlasts_the_restart_of_what_it_needs_pages_a_minute_later() {
    let paged_after = |fail: fn(&mut Cluster)| {
        let mut cluster = with_redis();
        cluster.renew("redis-0", &json!({ "reason": "ContainerCreating" })).wait(1);
        fail(&mut cluster);
        cluster.stays(&[], 40).set_ready("redis-0", true).until(&["web.shop"], 400)
    };
    assert_eq!(paged_after(|all| _ = all.fail("web-0", "deep", &json!({}))), Some(60));
    assert_eq!(paged_after(|all| _ = all.crash("web-0", &json!({}))), Some(100), "it backs off");
    let no_image = |all: &mut Cluster| _ = all.renew("web-0", &json!({ "reason": "ErrImagePull" }));
    assert_eq!(paged_after(no_image), Some(21), "a problem of its own is not excused");
}

#[test]
fn a_declared_dependency_excuses_too_and_so_does_no_second_restart() {
    let mut cluster = Cluster::of(1);
    cluster.deployments.get_mut("web").unwrap()["metadata"]["annotations"] =
        json!({ "rollcall.dev/depends-on": "redis" });
    let creating = json!({ "reason": "ContainerCreating" });
    cluster.deploy("redis", 1).wait(1).renew("redis-0", &creating).fail(
        "web-0",
        "deep",
        &json!({}),
    );
    cluster.stays(&[], 40).set_ready("redis-0", true).stays(&[], 30).renew("redis-0", &creating);
    assert_eq!(cluster.until(&["web.shop"], 400), Some(1));
}

#[test]
fn neither_a_collector_of_traces_nor_a_restart_that_is_over_excuses_a_failure() {
    let creating = json!({ "reason": "ContainerCreating" });
    let mut cluster = with_redis();
    cluster.set_env("web", &[("OTEL_ENDPOINT", "http://redis")]).renew("redis-0", &creating);
    cluster.wait(5).crash("web-0", &json!({})).stays(&["web.shop"], 1);
    let mut cluster = with_redis();
    cluster.renew("redis-0", &creating).wait(100).set_ready("redis-0", true).wait(40);
    cluster.crash("web-0", &json!({})).stays(&["web.shop"], 1);
}

#[test]
fn a_degraded_workload_is_excused_at_each_restart_of_what_it_needs() {
    let mut cluster = with_redis();
    cluster.deploy("web", 3).set_env("web", &[("URL", "http://redis")]).wait(1);
    cluster.set_ready("web-2", false).wait(80);
    for _ in 0..2 {
        cluster.renew("redis-0", &json!({ "reason": "ContainerCreating" }));
        cluster.fail("web-0", "deep", &json!({})).fail("web-1", "deep", &json!({})).stays(&[], 30);
        cluster.set_ready("redis-0", true).mend("web-0").mend("web-1").stays(&[], 90);
    }
}

/// The summary of the link of `web`, 70 s after it and `worker` have failed. Both name `redis` and a host outside.
fn suspect(before: fn(&mut Cluster), after: fn(&mut Cluster)) -> String {
    let mut cluster = with_redis();
    let env = [("URL", "http://redis"), ("PAY_URL", "https://pay.example.org")];
    before(cluster.deploy("worker", 1).set_env("web", &env).set_env("worker", &env).wait(1));
    after(cluster.fail("web-0", "deep", &json!({})).fail("worker-0", "deep", &json!({})).wait(5));
    cluster.wait(65).link("web.shop").unwrap().1.to_owned()
}

#[test]
fn a_host_is_not_suspected_after_a_rollout_or_an_outage_in_the_cluster() {
    assert_eq!(suspect(|_| {}, |_| {}), "pay.example.org is the likely cause");
    let roll_out = |all: &mut Cluster| {
        for pod in ["web-0", "worker-0"] {
            all.pod(pod)["spec"]["containers"][0]["image"] = "web:1.8".into();
        }
    };
    assert_eq!(suspect(roll_out, |_| {}), "");
    let crash = |all: &mut Cluster| _ = all.fail("redis-0", "deep", &json!({}));
    assert_eq!(suspect(crash, |all| _ = all.mend("redis-0")), "redis.shop went down");
}

#[test]
fn workloads_that_name_each_other_do_not_excuse_each_other() {
    let mut cluster = with_redis();
    cluster.serve("web", "10.96.0.1").set_env("redis", &[("HOOK_URL", "http://web")]).wait(1);
    cluster.set_ready("web-0", false).wait(5).set_ready("redis-0", false);
    assert_eq!(cluster.until(&["redis.shop", "web.shop"], 400), Some(13));
}

#[test]
fn a_node_is_blamed_when_two_of_its_peers_miss_it_and_no_pod_of_the_service_is_elsewhere() {
    let cause = |replicas, witnesses: &[&str]| {
        let mut cluster = with_redis();
        cluster.deploy("redis", replicas).pod("redis-0")["spec"]["nodeName"] = "node2".into();
        for witness in witnesses {
            cluster.claim(witness, PEER, "node2", &json!({ "reason": "timeout_connect" }));
        }
        cluster.wait(4).fail("web-0", "deep", &json!({})).stays(&["web.shop"], 1);
        assert_eq!(cluster.flaws, []);
        cluster.cause("web.shop").strip_prefix(FAILS).unwrap().to_owned()
    };
    let blamed = "; its REDIS_URL names redis.shop, whose node node2 fell silent 5 s earlier";
    assert_eq!(cause(1, &["node0", "node1"]), blamed);
    assert_eq!([cause(1, &["node0"]), cause(2, &["node0", "node1"])], ["", ""]);
}

#[test]
fn only_what_is_sure_to_be_a_host_is_kept_by_its_name() {
    let hosts = |variable: &str, value: &str| {
        let container = json!({ "name": "web", "env": [{ "name": variable, "value": value }] });
        let found = references::of([&object(container, &json!({}))].into_iter(), "shop");
        found.hosts.iter().map(|host| host.name.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(hosts("X", "mysql://me:a.b@db.eu.example.org.:3306/a"), ["db.eu.example.org"]);
    assert_eq!(hosts("DB_HOST", "db,db.shop.svc.cluster.local,10.0.0.5"), ["db.shop", "10.0.0.5"]);
    for (variable, value) in [
        ("TOKEN", "abc.def.ghi"),
        ("DB_PASSWORD", "P@ssw0rd"),
        ("X", "P@ssw0rd"),
        ("DB_PASSWORD", "abc:123"),
        ("ADMIN_ADDRESS", "ops@example.org"),
    ] {
        assert_eq!(hosts(variable, value), [""; 0], "{variable}={value}");
    }
    assert_eq!(hosts("DATABASE_URL", "host=db password='s3cret'"), ["db.shop"]);
    assert_eq!(hosts("X", "postgres://app:hunter2@db.example.org/orders"), ["db.example.org"]);
    assert_eq!(hosts("TOKEN_URL", "https://login.example.org/a"), ["login.example.org"]);
    assert_eq!(hosts("OTEL_EXPORTER_OTLP_ENDPOINT", "https://traces.example.org"), [""; 0]);
    assert_eq!(hosts("HOST", "localhost 0.0.0.0 127.0.0.1:80 true 8080"), [""; 0]);
}

#[test]
fn an_outage_is_dated_from_the_loss_of_the_last_pod() {
    let mut cluster = Cluster::of(1);
    let lost = cluster.now + 1000;
    cluster.renew("web-0", &json!({ "reason": "ContainerCreating" }));
    assert_eq!(cluster.until(&["web.shop"], 400), Some(301));
    assert_eq!(cluster.report("web.shop").verdict.since, lost);
}

/// What the cause says of a rollout so many seconds before the failure.
fn after_rollout(image: &str, seconds: u32, meanwhile: fn(&mut Cluster)) -> String {
    let mut cluster = Cluster::of(1);
    let mut pod = cluster.pods.remove("web-0").unwrap();
    pod["spec"]["containers"][0]["image"] = image.into();
    pod["metadata"]["labels"]["pod-template-hash"] = "6e".into();
    pod["metadata"]["ownerReferences"] = owned_by("ReplicaSet", "web-6e");
    cluster.wait(3).pods.insert("web-0".into(), pod);
    cluster.wait(1).now += Millis::from(seconds - 2) * 1000;
    meanwhile(cluster.wait(1));
    cluster.fail("web-0", "deep", &json!({})).wait(1);
    cluster.cause("web.shop").strip_prefix(FAILS).unwrap().to_owned()
}

#[test]
fn a_rollout_is_named_for_half_an_hour_also_by_a_successor() {
    let replaced = "; image web:1.8 replaced web:1.7 3 minutes earlier";
    assert_eq!(after_rollout("web:1.8", 180, |_| {}), replaced);
    assert_eq!(after_rollout("web:1.8", 180, |it| _ = it.fail_over()), replaced);
    assert_eq!(
        after_rollout("web:1.7", 20, |_| {}),
        "; a new revision was rolled out 20 s earlier"
    );
    assert_eq!(after_rollout("web:1.8", 1801, |_| {}), "");
}

#[test]
fn a_rollout_that_was_taken_back_is_not() {
    let mut cluster = Cluster::of(1);
    let mut pod = cluster.pods["web-0"].clone();
    pod["spec"]["containers"][0]["image"] = "web:1.8".into();
    cluster.pods.insert("new".into(), pod);
    cluster.wait(5).pods.remove("new");
    assert_eq!(cluster.wait(5).fail("web-0", "deep", &json!({})).wait(1).cause("web.shop"), FAILS);
}
