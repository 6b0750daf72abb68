//! Outages with a known right answer, which the pager and Alertmanager must both give.

use super::{script::SECOND, *};

/// Asserts that each receiver has one page, and that they agree on its times. Returns these in seconds.
fn only_page(heard: &Heard) -> (Ms, Option<Ms>) {
    let log = heard.log.join("\n");
    let [one, other] = &heard.pages[..] else { panic!("{log}") };
    let [end, other_end] = [one, other].map(|it| it.ended.unwrap_or(0));
    assert_ne!(one.receiver, other.receiver, "{log}");
    assert!((one.rang - other.rang).abs().max((end - other_end).abs()) <= 1500, "{log}");
    (one.rang / SECOND, one.ended.map(|it| it / SECOND))
}

#[test]
fn two_of_three_ring_at_once_and_end_90_seconds_after_one_is_back() {
    for seed in seeds(4, 20) {
        let mut script = Script::only("assets", seed, 5 * MINUTE);
        script.fail(&[0], MINUTE..2 * MINUTE, Fault::Refuses);
        script.fail(&[1], MINUTE..script.length, Fault::Refuses);
        let heard = play(&script);
        let ((rang, ended), back) = (only_page(&heard), heard.last_verdict / SECOND);
        assert!(rang <= 63 && matches!(ended.unwrap() - back, 90..=93), "{rang} {back} {ended:?}");
        assert!((heard.alert_lasted.unwrap() / SECOND - (back - rang)).abs() <= 2);
    }
}

#[test]
fn a_brown_out_is_one_page_and_is_not_called_resolved() {
    for seed in seeds(4, 20) {
        let mut script = Script::single(seed, 10 * MINUTE);
        script.errors("assets", MINUTE..script.length, 800);
        let heard = play(&script);
        assert_eq!((only_page(&heard).1, &heard.resolved[..]), (None, &[][..]), "{seed}");
    }
}

/// In these worlds `db` has a brown-out or a crash loop. Probes pass by luck, dependents are slow to fail and to
/// recover, and checks are renamed.
#[test]
fn a_dependency_that_comes_and_goes_is_the_same_page_for_both() {
    for seed in [98, 119, 126, 183, 188] {
        let script = Script::of(seed);
        assert!(script.story[1].starts_with("db-0 "), "{:?}", script.story);
        assert_eq!(fault_of(&script), None);
    }
}

#[test]
fn the_page_for_errors_behind_one_address_ends_within_five_minutes_of_them() {
    for seed in seeds(2, 20) {
        let mut script = Script::single(seed, 11 * MINUTE);
        script.errors("assets", MINUTE..6 * MINUTE, 333);
        let ended = only_page(&play(&script)).1;
        assert!(ended.is_some_and(|at| at > 6 * 60), "{seed}: {ended:?}");
    }
}

#[test]
fn instances_that_are_replaced_and_never_pass_page_after_five_minutes() {
    let (mut script, mut bad) = (Script::only("assets", 1, 12 * MINUTE), vec![0, 1]);
    for at in [1, 3, 5, 7, 9].map(|it| it * MINUTE) {
        bad = script.replace(&bad, &(at..at));
    }
    let page = only_page(&play(&script));
    assert!(matches!(page, (360..=370, None)), "{page:?}");
}

#[test]
fn a_page_outlasts_the_replacement_of_all_instances() {
    let mut script = Script::only("assets", 1, 5 * MINUTE);
    script.outage("assets", MINUTE..script.length, false);
    script.replace(&[0, 1, 2], &(2 * MINUTE..150 * SECOND));
    assert_eq!(only_page(&play(&script)).1, None);
}

#[test]
fn what_is_dead_at_the_first_start_pages_at_once() {
    let mut script = Script::only("assets", 1, MINUTE);
    script.fail(&[0, 1], 0..script.length, Fault::Refuses);
    let heard = play(&script);
    for receiver in [Receiver::Pager, Receiver::Alertmanager] {
        assert!(
            first_ring(&heard, receiver, 0).is_some_and(|at| at < 20 * SECOND),
            "{:?}",
            heard.log
        );
    }
}
