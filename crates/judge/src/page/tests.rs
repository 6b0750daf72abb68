//! When a page opens and closes, in outages that are played second by second.

use super::{
    timing::{LOOK_AROUND, PROBE, PROBE_IF_DOWN, SETTLE},
    *,
};
use crate::incident::{Agreement, sample::Failure, testing::World};

/// `web-1` fails, and no instance has been probed for five seconds.
fn with_an_old_failure(instances: usize) -> World {
    let mut world = World::of(&["web-1", "web-2", "web-3"][..instances]);
    world.probed = Some(world.now);
    world.fail("web-1").wait(5);
    world
}

fn page(world: &World) -> Page {
    world.state("web").page
}

fn hold(world: &World) -> Option<Hold> {
    world.history.incidents().find_map(|it| it.services.get("web")?.tracker.hold())
}

#[test]
fn a_page_waits_for_two_new_probes_of_the_earlier_failures() {
    let mut world = with_an_old_failure(3);
    assert_eq!(hold(world.fail("web-2").wait(1)), Some(Hold::Verifying));
    assert_eq!(page(world.clone().heal("web-1").wait(9)), Page::Quiet);
    world.probed = Some(world.now);
    assert_eq!(hold(world.wait(1)), Some(Hold::Verifying));
    assert_eq!(page(world.clone().heal("web-1").wait(9)), Page::Quiet, "it has failed by chance");
    world.probed = Some(world.now);
    assert_eq!(page(world.wait(1)), Page::Open);
    assert_eq!(page(world.fail("web-3").wait(1)), Page::Open, "it is verified once");
}

#[test]
fn probes_without_a_result_delay_it_by_three_seconds_and_a_total_outage_by_one() {
    for (instances, seconds) in [(3, 3), (2, 1)] {
        let mut world = with_an_old_failure(instances);
        assert_eq!(hold(world.fail("web-2").wait(seconds)), Some(Hold::Verifying));
        assert_eq!(page(world.clone().skip(-60_000)), Page::Open);
        assert_eq!(page(world.wait(1)), Page::Open);
    }
}

#[test]
fn the_only_instance_pages_at_once() {
    let mut world = World::of(&["web-1"]);
    world.probed = Some(world.now - 2000);
    assert_eq!(page(world.fail("web").wait(1)), Page::Open);
}

#[test]
fn it_is_verified_when_an_instance_that_serves_leaves_or_a_window_ends() {
    let mut world = with_an_old_failure(2);
    world.instances.remove("web-2");
    assert_eq!(hold(world.wait(1)), Some(Hold::Verifying));

    let mut world = World::of(&["web-1"]);
    world.probed = Some(world.now);
    world.fail_as("web", &Failure { is_muted: true, ..Failure::default() }).wait(60);
    world.each("web", |_, it| it.failure.as_mut().unwrap().is_muted = false);
    assert_eq!(hold(world.wait(1)), Some(Hold::Verifying));
}

#[test]
fn a_delay_counts_from_the_verdict_and_ends_with_a_new_probe() {
    let mut world = World::of(&["web-1", "web-2", "web-3"]);
    world.delay = 30_000;
    assert!(world.fail("web-1").wait(29).failure("web").excuses.is_delayed);
    assert!(!world.wait(600).failure("web").excuses.is_delayed);
    world.probed = Some(world.now);
    assert_eq!(hold(world.fail("web-2").wait(30)), Some(Hold::Delayed));
    assert_eq!(hold(world.wait(1)), Some(Hold::Verifying));
    world.probed = None;
    assert_eq!(page(world.wait(1)), Page::Open);
}

#[test]
fn the_crashes_of_a_loop_add_up_to_the_delay_and_distant_ones_do_not() {
    for (pause, pages) in [(35, true), (301, false)] {
        let mut world = World::of(&["web-1", "web-2", "web-3"]);
        world.delay = 30_000;
        world.fail("web-1");
        for _ in 0..2 {
            assert_eq!(hold(world.fail("web-2").wait(12)), Some(Hold::Delayed));
            world.heal("web-2").wait(pause);
        }
        assert_eq!(page(world.fail("web-2").wait(12)) == Page::Open, pages);
    }
}

#[test]
fn the_wait_for_the_probe_that_sees_a_service_back_does_not_count_towards_the_delay() {
    for is_cluster in [false, true] {
        let mut world = World { is_cluster, delay: 30_000, ..World::of(&["web-1"]) };
        for _ in 0..2 {
            world.probed = None;
            world.fail("web").wait(13);
            world.probed = Some(world.now);
            for _ in 0..10 {
                assert!(!page(world.wait(1)).is_firing());
                // The probe that the end of the delay asks for would pass.
                if hold(&world) != Some(Hold::Delayed) {
                    break;
                }
            }
            assert!(world.failure("web").excuses.is_delayed || is_cluster, "nor is it a ticket");
            world.heal("web").wait(30);
        }
        world.probed = None;
        assert_eq!(page(world.fail("web").wait(12)), Page::Open, "the third adds up");
    }
}

#[test]
fn a_delay_counts_from_the_first_error_to_the_last() {
    let mut world = World::of(&["web-1", "web-2", "web-3"]);
    world.delay = 30_000;
    world.err("web").errors[0].since -= 25_000;
    assert_eq!(hold(world.wait(20)), Some(Hold::Delayed));
    world.errors[0].last_failed += 5000;
    assert_eq!(page(world.wait(1)), Page::Open);
}

#[test]
fn a_page_for_errors_closes_90_seconds_after_the_last() {
    let mut world = World::of(&["web-1", "web-2", "web-3"]);
    let until = world.now + CLOSING;
    world.err("web").wait(30).errors[0].is_recent = false;
    assert_eq!(page(world.wait(30)), Page::Open);
    world.errors.clear();
    assert_eq!(page(world.wait(1)), Page::Closing { until });
}

#[test]
fn the_third_page_of_a_crash_loop_is_intermittent_until_it_has_served_for_90_seconds() {
    let mut world = World::of(&["web-1"]);
    let crash = |world: &mut World| {
        world.fail("web").wait(10).heal("web").wait(35).state("web").intermittent.is_some()
    };
    assert_eq!([0; 3].map(|_| crash(&mut world)), [false, false, true]);
    assert!(page(world.wait(50)).is_firing());
    assert_eq!(world.wait(10).state("web").intermittent, None);
}

#[test]
fn a_relapse_is_verified_again() {
    let mut world = with_an_old_failure(2);
    world.fail("web-2").wait(5).heal("web").wait(5).fail("web-1").now += 100;
    assert_eq!(hold(world.fail("web-2").wait(1)), Some(Hold::Verifying));
}

#[test]
fn a_critical_instance_whose_last_probe_passed_is_no_reason_to_page() {
    let mut world = with_an_old_failure(3);
    world.each("web-1", |_, it| it.failure.as_mut().unwrap().is_recovering = true);
    assert_eq!(hold(world.fail("web-2").wait(9)), Some(Hold::Recovering));
    world.each("web-1", |_, it| it.failure.as_mut().unwrap().is_recovering = false).probed = None;
    assert_eq!(page(world.wait(1)), Page::Open, "it has failed again");
}

#[test]
fn a_page_waits_for_the_probes_of_a_dependency_but_not_for_ever() {
    let mut world = World::shop();
    world.probed = Some(world.now - 1);
    assert_eq!(hold(world.fail("web").wait(19)), Some(Hold::LookingAround));
    assert_eq!(page(world.wait(1)), Page::Open);
    assert_eq!(
        page(world.heal("web").wait(30).fail("web").wait(2)),
        Page::Open,
        "nor for a relapse"
    );
}

#[test]
fn the_page_of_a_dependent_opens_with_that_of_its_dependency_and_not_without_it() {
    let mut world = World::shop();
    world.delay = 30_000;
    world.fail("web").wait(8).fail("redis").wait(28);
    assert_eq!(hold(&world), Some(Hold::Dependency));
    assert!(world.failure("web").excuses.is_delayed);
    assert_eq!(hold(world.clone().heal("redis").wait(5)), Some(Hold::Dependency));
    while world.wait(1).state("redis").page != Page::Open {
        assert_eq!(hold(&world), Some(Hold::Dependency));
    }
    assert_eq!(page(&world), Page::Open);
}

#[test]
fn a_page_closes_after_90_seconds_also_if_its_instances_are_gone_or_some_still_fail() {
    for is_gone in [false, true] {
        let mut world = World::of(&["web-1", "web-2"]);
        world.fail("web").wait(5).heal("web-1").instances.retain(|_, _| !is_gone);
        let until = world.now + 91_000;
        assert_eq!(page(world.wait(90)), Page::Closing { until });
        assert_eq!(page(world.wait(1)), Page::Quiet);
    }
}

#[test]
fn an_instance_without_a_result_does_not_close_a_page() {
    let mut world = World::of(&["web-1", "web-2"]);
    world.fail("web").wait(5).each("web-1", |_, it| it.is_unknown = true);
    assert_eq!(page(world.wait(200)), Page::Open);
}

#[test]
fn repeated_failures_keep_a_page_from_closing_for_five_minutes_at_most() {
    for (is_isolated, seconds) in [(true, 90), (false, 300)] {
        let mut world = World::of(&["web-1"]);
        let errors = &mut world.fail("web").wait(5).heal("web").wait(1).err("web").errors[0];
        (errors.percent, errors.is_isolated) = (0, is_isolated);
        for _ in 1..seconds {
            world.errors[0].last_failed = world.now;
            assert!(world.wait(1).state("web").is_recovery_in_doubt);
        }
        assert!(world.wait(1).services.all().all(|(_, state)| state.page == Page::Quiet));
    }
}

#[test]
fn a_ticket_is_settled_once_its_instance_has_failed_a_further_probe() {
    let mut world = World::of(&["web-1", "web-2", "web-3"]);
    // The others have passed since, so only the failing instance's own probe is missing.
    world.probed = Some(world.now);
    assert!(!world.fail("web-1").wait(5).failure("web").is_settled);
    assert!(world.clone().wait(10).failure("web").is_settled, "its interval may be long");
    world.probed = Some(world.now);
    assert!(world.wait(1).failure("web").is_settled);
}

#[test]
fn the_first_page_waits_for_the_probes_of_dependents_but_no_longer_than_three_seconds() {
    let mut world = World::shop();
    world.probed = Some(world.now - 1);
    let redis = |world: &World| world.state("redis").page;
    let until = Some(world.now + 1000 + SETTLE);
    assert_eq!(redis(world.fail("redis").wait(3)), Page::Held { reason: Hold::Settling, until });
    assert!(!world.failure("redis").is_settled, "no ticket comes first");
    assert_eq!(redis(world.clone().skip(-60_000)), Page::Open);
    assert_eq!(redis(world.clone().wait(1)), Page::Open);

    let mut world = World::shop();
    world.probed = Some(world.now - 1);
    world.fail("redis").wait(1).probed = None;
    assert_eq!(redis(world.wait(1)), Page::Open, "they have passed");
}

#[test]
fn a_page_that_another_daemon_has_opened_does_not_settle() {
    let mut world = World::shop();
    world.probed = Some(world.now - 1);
    assert!(world.fail("redis").wait(1).state("redis").page.is_imminent());
    world.agreement = Agreement::Needed { groups: [("redis".into(), None)].into(), leads: true };
    assert_eq!(world.wait(1).state("redis").page, Page::Open);
}

#[test]
fn an_outage_that_becomes_total_is_news_from_15_seconds_after_its_page() {
    let mut world = World::of(&["web-1", "web-2", "web-3"]);
    world.fail("web-1 web-2");
    while page(world.wait(1)) != Page::Open {}
    for (seconds, is_news) in [(13, false), (14, true)] {
        let mut world = world.clone();
        let firing = &world.wait(seconds).fail("web-3").wait(1).state("web").firing;
        assert_eq!(firing.now_down.contains("web"), is_news);
    }
}

#[test]
fn the_first_pages_of_an_incident_open_together() {
    let mut world = World::of(&["db-1 host=a", "web-1 host=a", "web-2 host=a"]);
    world.probed = Some(world.now);
    world.fail("web-1").wait(5).fail("db web-2").wait(1);
    assert_eq!(hold(&world), Some(Hold::Verifying));
    assert!(matches!(world.state("db").page, Page::Held { reason: Hold::Settling, .. }));
    assert_eq!([page(world.wait(1)), world.state("db").page], [Page::Open; 2]);
}

#[test]
fn a_daemon_that_does_not_lead_waits_six_seconds_for_the_group_unless_the_outage_is_lone() {
    let follower = |groups: &[&str]| {
        let groups = groups.iter().map(|service| ((*service).into(), Some("theirs".into())));
        Agreement::Needed { groups: groups.collect(), leads: false }
    };
    let mut world = World::of(&["db-1", "web-1"]);
    world.agreement = follower(&[]);
    assert_eq!(world.crash("db").wait(1).state("db").page, Page::Open);
    assert_eq!(hold(world.crash("web").wait(6)), Some(Hold::Agreeing));
    assert_eq!(page(world.clone().wait(1)), Page::Open);

    world.agreement = follower(&["web"]);
    assert_eq!(world.wait(1).state("web").firing.group.as_deref(), Some("theirs"));
}

#[test]
fn a_stored_tracker_goes_on_as_it_was_and_has_only_names_that_every_release_knows() {
    let past = r#""downtime":{"since":1,"earlier":2,"ended":3,"page_ended":4,"pages":2,"is_confirmed":true}"#;
    let verifying = r#""page":{"verifying":{"since":5,"after":6,"is_repeated":true}}"#;
    let closing = Page::Closing { until: 4 + CLOSING };
    for (phase, hold, expected) in [
        (r#""page":"due""#, "", Page::Open),
        (r#""page":"not_due""#, "", closing),
        (r#""page":"not_due""#, r#","hold":["muted",null]"#, closing),
        (r#""page":"delayed""#, r#","hold":["delayed",9]"#, closing),
        (verifying, r#","hold":["looking_around",9]"#, closing),
    ] {
        let stored = format!("{{{phase},{past}{hold}}}");
        let tracker: Tracker = serde_json::from_str(&stored).unwrap();
        assert_eq!(tracker.page(), expected, "{stored}");
        assert_eq!(serde_json::to_string(&tracker).unwrap(), stored);
    }
    for reason in [Hold::Settling, Hold::Agreeing] {
        let state = State::Held(Wait { reason, until: None, probing: None });
        let stored = serde_json::json!(Tracker { state, ..Tracker::default() });
        assert_eq!(stored["hold"][0], "looking_around");
    }
}

#[test]
fn the_manual_has_the_waits() {
    let manual = include_str!("../../../../docs/reference/timings.md");
    for (wait, row) in [
        (timing::STARTING, "New instances"),
        (PROBE, "Failing instances"),
        (PROBE_IF_DOWN, "The same"),
        (LOOK_AROUND, "Dependencies"),
        (SETTLE, "The first page"),
        (timing::AGREE, "After all other waits"),
        (timing::SCHEDULED_PROBE, "The first message about a ticket"),
        (timing::UPDATE, "An update"),
        (timing::RECOVERY, "A chat"),
        (CLOSING, "A page closes"),
        (RELAPSE, "A further failure"),
        (timing::TOGETHER, "Failures that begin"),
        (timing::GRACE, "A dependent may"),
        (timing::MAX_GRACE, "In a cluster or with"),
        (timing::BURST_TIME, "You are rung"),
        (timing::EXCHANGE, "In a cluster, a page"),
        (timing::ABSENCE, "A direct alert"),
    ] {
        assert!(manual.contains(&format!("{} s | {row}", wait / 1000)), "{row}");
    }
}
