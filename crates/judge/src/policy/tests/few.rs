//! With the default settings: few failures are published, and so are many if others answer.

use super::*;

/// Lets the first `count` instances of `web` go silent.
fn silence(bench: &mut Bench, count: usize) {
    for n in 0..count {
        bench.see(&format!("web-{n}"), Verdict::Critical, Evidence::Silence);
    }
}

fn outs(bench: &Bench) -> usize {
    bench.out().split_whitespace().count()
}

#[test]
fn four_failures_are_published_at_once_and_the_fifth_is_held() {
    let mut bench = guarded().with("web", 8);
    silence(&mut bench, 4);
    assert_eq!((outs(&bench), bench.said().as_str()), (4, ""));
    silence(&mut bench, 5);
    assert_eq!((outs(&bench), bench.said().as_str()), (4, "web-4 held"));
}

#[test]
fn how_many_are_few_can_be_set() {
    let config = guard::Config { min_failures: 7.try_into().unwrap(), ..Default::default() };
    let mut bench = Bench::new(config, damping::Config::default()).with("web", 8);
    silence(&mut bench, 7);
    assert_eq!((outs(&bench), bench.said().as_str()), (6, "web-6 held"));
}

#[test]
fn few_are_published_by_a_daemon_in_doubt_too() {
    let mut bench = guarded().with("web", 100);
    bench.confidence = Confidence::Doubtful;
    silence(&mut bench, 5);
    assert_eq!((outs(&bench), bench.policy.limit(&key("web-4"))), (4, Some(Limit::Doubt)));
}

#[test]
fn few_are_held_if_nothing_answers_on_three_addresses() {
    for (count, evidence, expected) in
        [(2, Evidence::Silence, 2), (3, Evidence::Silence, 1), (3, Evidence::Answer, 3)]
    {
        let mut bench = guarded().with("web", count);
        let keys: Vec<_> = bench.checks.keys().cloned().collect();
        for one in bench.checks.values_mut() {
            (one.observed, one.evidence) = (Verdict::Critical, evidence);
        }
        for key in &keys {
            bench.decide(key);
        }
        bench.wait(599);
        assert_eq!(outs(&bench), expected, "{count} {evidence}");
        bench.wait(1);
        assert_eq!(outs(&bench), count);
    }
}

#[test]
fn failures_that_have_recovered_are_not_counted() {
    let mut bench = guarded().with("web", 8).with("db", 4);
    silence(&mut bench, 4);
    bench.pass(&["web-0", "web-1", "web-2", "web-3"]);
    bench.fail(&["db-0", "db-1", "db-2", "db-3"], Evidence::Silence);
    assert_eq!((bench.out().as_str(), bench.said().as_str()), ("db-0 db-1 db-2 db-3", ""));
}

#[test]
fn an_instance_that_is_only_damped_is_not_one_of_the_failures() {
    let mut bench = guarded().with("web", 8).with("db", 4);
    flap(&mut bench, "db-0");
    silence(&mut bench, 4);
    assert_eq!(bench.out(), "db-0 web-0 web-1 web-2 web-3");
}

#[test]
fn one_instance_that_keeps_answering_confirms_the_failures_of_all_others() {
    let mut bench = guarded().with("web", 40);
    silence(&mut bench, 39);
    bench.wait(29);
    assert_eq!(outs(&bench), 6);
    bench.wait(1);
    assert_eq!(outs(&bench), 39);
}

#[test]
fn an_answer_from_before_the_failures_confirms_nothing() {
    let mut bench = guarded().with("web", 40);
    bench.answered = Some(bench.now);
    silence(&mut bench, 39);
    bench.wait(599);
    assert_eq!(outs(&bench), 6);
    bench.wait(1);
    assert_eq!(outs(&bench), 39);
}

#[test]
fn a_single_answer_confirms_nothing() {
    let mut bench = guarded().with("web", 40);
    bench.answered = Some(bench.now);
    silence(&mut bench, 39);
    bench.wait(50);
    bench.answered = Some(bench.now);
    bench.wait(100);
    assert_eq!(outs(&bench), 6);
}

#[test]
fn a_daemon_that_hears_nobody_publishes_no_more_than_the_cap() {
    let mut bench = guarded().with("web", 200);
    silence(&mut bench, 200);
    for _ in 0..10 {
        bench.now += SECOND * 58;
        bench.wait(1);
        assert_eq!(outs(&bench), 30);
    }
}

#[test]
fn the_time_counts_from_when_somebody_answers_again() {
    let mut bench = guarded().with("web", 40);
    silence(&mut bench, 40);
    bench.wait(100);
    bench.pass(&["web-39"]);
    bench.wait(29);
    assert_eq!(outs(&bench), 6);
    bench.wait(1);
    assert_eq!(outs(&bench), 39);
}

#[test]
fn when_the_network_returns_nobody_is_taken_out_before_its_next_probe() {
    for evidence in [Evidence::Silence, Evidence::Answer] {
        let mut bench = guarded().with("web", 4).with("db", 4);
        let keys: Vec<_> = bench.checks.keys().cloned().collect();
        for key in &keys {
            bench.see(key.instance.as_str(), Verdict::Critical, evidence);
        }
        bench.wait(100);
        bench.failed = Some(bench.now + SECOND / 2);
        bench.pass(&["db-0", "db-1", "db-2", "db-3"]);
        bench.wait(29);
        assert_eq!(bench.policy.overdue(bench.now, 100), []);
        bench.wait(1);
        assert_eq!(bench.out(), "", "{evidence}");
        // Each is asked for once.
        assert_eq!(bench.policy.overdue(bench.now, 3), keys[4..7]);
        assert_eq!(bench.policy.overdue(bench.now, 3), keys[7..]);
        bench.pass(&["web-0", "web-1", "web-2"]);
        bench.failed = None;
        bench.wait(1);
        assert_eq!(bench.out(), "web-3", "{evidence}");
    }
}
