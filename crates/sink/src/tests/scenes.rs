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
    let all = [65, 98, 119, 126, 183, 188, 255, 391, 555, 628, 722, 826, 891, 894, 1088];
    for seed in all {
        let script = Script::of(seed, 0);
        assert!(script.story[1].starts_with("db-0 "), "{:?}", script.story);
        assert_eq!(fault_of(&script), None);
    }
}

/// The checks of a silent host are renamed after Alertmanager has rung, while the pager waits for their probes.
#[test]
fn a_reload_does_not_delay_a_page_that_is_due() {
    let script = Script::of(341, 0);
    assert!(matches!(script.acts[0], (_, Act::RenameChecks)), "{:?}", script.story);
    assert_eq!(fault_of(&script), None);
}

#[test]
fn the_page_for_errors_behind_one_address_ends_within_150_seconds_of_them() {
    for seed in seeds(2, 20) {
        let mut script = Script::single(seed, 11 * MINUTE);
        script.errors("assets", MINUTE..6 * MINUTE, 333);
        let ended = only_page(&play(&script)).1;
        assert!(matches!(ended, Some(361..=510)), "{seed}: {ended:?}");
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
    for peers in [0, 2] {
        let mut script = Script { peers, ..Script::only("assets", 1, MINUTE) };
        script.fail(&[1, 2], 0..script.length, Fault::Refuses);
        // The daemons of a cluster do not start at the same moment.
        for instance in script.instances.iter_mut().skip(1).take(peers) {
            instance.registered.start = SECOND;
        }
        let heard = play(&script);
        for receiver in [Receiver::Pager, Receiver::Alertmanager] {
            let rang = first_ring(&heard, receiver, 0);
            assert!(rang.is_some_and(|at| at < 20 * SECOND), "{:?}", heard.log);
        }
    }
}

/// The services that Alertmanager has had an update for, and how many updates the chat has had.
fn updates(heard: &Heard) -> (Vec<&str>, usize) {
    let chat = heard.chat.iter().filter(|it| it.event == "updated");
    (heard.now_down.keys().map(String::as_str).collect(), chat.count())
}

#[test]
fn an_outage_that_becomes_total_is_told_within_its_page() {
    for (peers, later, told) in [(0, 100, 1), (2, 100, 1), (0, 0, 0)] {
        let mut script = Script { peers, ..Script::only("assets", 1, 7 * MINUTE) };
        script.fail(&[0, 1], MINUTE..4 * MINUTE, Fault::Refuses);
        script.fail(&[2], MINUTE + later * SECOND..4 * MINUTE, Fault::Refuses);
        let heard = play(&script);
        assert_eq!(updates(&heard), (vec!["assets"; told], told), "{:?}", heard.log);
        assert_eq!(oracle::check(&script, &heard), Ok(()));
    }
}

#[test]
fn a_dependent_that_goes_down_later_is_told_within_the_page_of_its_dependency() {
    let mut script = Script { length: 4 * MINUTE, ..Script::quiet(&mut Dice::new(1), 1) };
    script.outage("cache", MINUTE..script.length, false);
    script.outage("api", 100 * SECOND..script.length, false);
    let heard = play(&script);
    assert_eq!(
        (updates(&heard), heard.pages.len()),
        ((vec!["api", "site"], 1), 2),
        "{:?}",
        heard.log
    );
}

#[test]
fn an_outage_that_creeps_from_a_dependent_to_its_dependency_rings_once() {
    for seed in seeds(2, 20) {
        let mut script = Script { length: 6 * MINUTE, ..Script::quiet(&mut Dice::new(seed), seed) };
        script.outage("api", MINUTE..3 * MINUTE, false);
        script.outage("db", 100 * SECOND..3 * MINUTE, false);
        let heard = play(&script);
        assert_eq!(heard.pages.len(), 2, "{:?}", heard.log);
        for page in &heard.pages {
            assert!(page.rang < 100 * SECOND && page.ended >= Some(270 * SECOND), "{page:?}");
            assert!(page.services.contains_key("db"), "{page:?}");
        }
    }
}
