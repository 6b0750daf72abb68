//! The causes that nobody has declared.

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
        found.iter().any(|it| it.service == service_key("shop", "redis"))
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
fn a_service_that_has_just_gone_down_is_named_before_it_pages_and_withholds_nothing() {
    let mut cluster = with_redis();
    cluster.set_ready("redis-0", false).wait(4).fail("web-0", "deep", &json!({}));
    let cause = format!("{FAILS}; its REDIS_URL names redis.shop, which went down 4 s earlier");
    assert_eq!(cluster.stays(&["web.shop"], 1).cause("web.shop"), cause);
    cluster.until(&["redis.shop", "web.shop"], 99).unwrap();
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
    assert_eq!([after(601, 1), after(0, 20)], ["", ""]);
    assert!(after(0, 10).ends_with("which went down at about the same time"));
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
