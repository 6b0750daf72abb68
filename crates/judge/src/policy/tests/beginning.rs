//! What a daemon finds that begins.

use super::*;

fn out(instance: &str) -> (InstanceId, Groups) {
    let service = Some("web".parse().unwrap());
    (instance.parse().unwrap(), Groups { service, zone: None })
}

#[test]
fn what_was_out_before_counts_for_a_window() {
    let mut bench = strict().with("web", 10);
    bench.policy.recall(bench.now, [out("web-8"), out("web-8"), out("web-9")], false);
    bench.fail(&["web-0"], Evidence::Silence);
    assert_eq!((bench.out().as_str(), bench.policy.limit(&key("web-0"))), ("", Some(Limit::All)));
    bench.pass(&["web-0"]);
    bench.wait(60);
    bench.fail(&["web-0"], Evidence::Silence);
    assert_eq!(bench.out(), "web-0");
}

#[test]
fn what_is_exempt_does_not_count() {
    let config = guard::Config { exempt_services: vec!["web".to_owned()], ..Default::default() };
    let mut bench = strict_with(config).with("db", 10);
    bench.policy.recall(bench.now, [out("web-9")], false);
    bench.fail(&["db-0"], Evidence::Silence);
    assert_eq!(bench.out(), "db-0");
}

#[test]
fn where_something_was_held_it_counts_for_as_long_as_a_hold_may_last() {
    let mut bench = strict().with("web", 10);
    bench.policy.recall(bench.now, [out("web-9")], true);
    bench.wait(599);
    bench.fail(&["web-0"], Evidence::Silence);
    assert_eq!(bench.out(), "");
    bench.pass(&["web-0"]);
    bench.wait(1);
    bench.fail(&["web-0"], Evidence::Silence);
    assert_eq!(bench.out(), "web-0");
}
