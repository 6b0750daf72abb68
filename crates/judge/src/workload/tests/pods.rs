//! The rows of the table of pods, and the allowance.

use super::*;
use crate::workload::ReplicaFailure;

const SERVING: [usize; 4] = [1, 0, 0, 0];
const STARTING: [usize; 4] = [0, 1, 0, 0];
const FAILING: [usize; 4] = [0, 0, 1, 0];
const BLOCKED: [usize; 4] = [0, 0, 0, 1];

/// After how many seconds the only pod counts like this.
fn until(world: &mut World, tally: [usize; 4]) -> Option<u32> {
    (1..3600).find(|_| world.wait(1).tally() == tally)
}

#[test]
fn a_pod_that_ends_is_ignored() {
    let mut world = World::of(1);
    world.crash(0, 1, 9).edit(0, |pod| pod.is_ending = true).create().ready(1);
    assert_eq!(world.wait(1).tally(), SERVING);
}

#[test]
fn a_pod_on_a_node_that_was_removed_as_announced_is_ignored() {
    let mut world = World::of(1);
    assert_eq!(world.mark(0, Mark::RemovalTaint).wait(1).tally(), SERVING);
    assert_eq!(world.report(0, Status::Silent).wait(60).tally(), STARTING, "its successor");
    world.nodes[0] = None;
    assert_eq!(world.wait(60).tally(), STARTING);
}

#[test]
fn a_pod_on_a_lost_node_fails_even_if_it_is_called_ready() {
    for mark in [Mark::None, Mark::Cordon] {
        let mut world = World::of(1);
        assert_eq!(world.mark(0, mark).report(0, Status::Silent).ready(0).wait(1).tally(), FAILING);
    }
}

#[test]
fn a_pod_in_a_crash_loop_fails_at_once() {
    assert_eq!(World::of(1).crash(0, 599, 2).wait(1).tally(), FAILING);
}

#[test]
fn a_pod_is_starting_for_thirty_seconds_after_any_other_exit() {
    for (run, restarts) in [(5, 1), (600, 2)] {
        assert_eq!(until(World::of(1).crash(0, run, restarts), FAILING), Some(30));
    }
}

#[test]
fn a_pod_that_was_ready_fails_after_one_more_probe_period() {
    assert_eq!(World::of(1).unready(0).wait(12).tally(), STARTING);
    assert_eq!(until(World::of(1).unready(0), FAILING), Some(13));
}

#[test]
fn a_pod_that_is_ready_serves() {
    assert_eq!(World::of(1).replace(0).ready(0).wait(1).tally(), SERVING);
}

#[test]
fn a_pod_without_its_image_or_configuration_is_blocked_after_a_minute() {
    for obstacle in [missing_image(), Obstacle::Configuration("web".into(), "no secret".into())] {
        assert_eq!(until(World::of(1).replace(0).hinder(0, obstacle), BLOCKED), Some(61));
    }
}

#[test]
fn any_other_pod_is_starting_until_the_allowance_is_over() {
    let mut world = World::of(1);
    world.replace(0).hinder(0, Obstacle::Unschedulable("no room".into()));
    assert_eq!(world.wait(300).tally(), STARTING);
    assert_eq!(world.wait(1).tally(), BLOCKED);
}

#[test]
fn a_missing_pod_is_blocked_after_the_allowance_or_a_minute_of_refusals() {
    let mut world = World::of(1);
    world.pods.clear();
    assert_eq!(until(&mut world.clone(), BLOCKED), Some(301));
    world.controller.replica_failure =
        Some(ReplicaFailure { since: world.now, reason: "exceeded quota".into() });
    assert_eq!(until(&mut world, BLOCKED), Some(60));
    assert_eq!(
        world.cause(),
        "the only pod does not serve; pods cannot be created: \"exceeded quota\""
    );
}

#[test]
fn the_allowance_follows_the_startup_probe_unless_an_annotation_sets_it() {
    for (budget, annotated, seconds) in [(100, None, 300), (600, None, 660), (600, Some(20), 20)] {
        let mut world = World::of(1);
        world.replace(0).edit(0, |pod| {
            (pod.startup_budget, pod.startup_grace) =
                (budget * 1000, annotated.map(|it| it * 1000));
        });
        assert_eq!(until(&mut world, BLOCKED), Some(seconds + 1));
    }
}

#[test]
fn the_allowance_starts_again_when_a_further_pod_serves_and_not_with_a_new_pod() {
    let mut world = World::of(2);
    world.replace(0).replace(0).wait(200);
    assert_eq!(until(world.clone().replace(0).replace(0), [0, 0, 0, 2]), Some(101));
    assert_eq!(until(world.clone().ready(0), [1, 0, 0, 1]), Some(300));
    assert_eq!(world.ready(0).wait(9).replace(0).wait(92).tally(), [0, 0, 0, 2]);
}

#[test]
fn rollouts_that_follow_each_other_at_once_have_an_allowance_each() {
    let mut world = World::of(1);
    for release in 1..=4 {
        world.replace(0).edit(0, |pod| pod.release = release).wait(200).ready(0).wait(2);
    }
    assert_eq!(world.history, []);
    assert_eq!(world.replace(0).until(Down), Some(301));
}

#[test]
fn a_rolling_update_in_which_enough_pods_serve_leaves_a_whole_allowance_to_what_follows() {
    for seconds in [2, 200] {
        let mut world = World::of(2);
        world.create().wait(200).ready(2).replace(0).wait(seconds);
        assert_eq!(world.tally(), [2, 1, 0, 0]);
        // Between two verdicts, the last pod gets ready and a Recreate begins.
        world.pods.clear();
        assert_eq!(world.create().create().until(Down), Some(301));
    }
}

#[test]
fn an_extra_pod_that_is_blocked_gets_no_more_time_when_the_last_old_one_goes() {
    let mut world = World::of(1);
    assert_eq!(until(world.create(), [1, 0, 0, 1]), Some(301));
    world.pods.remove(0);
    assert_eq!(world.until(Down), Some(1));
}

#[test]
fn a_pod_that_is_evicted_as_soon_as_it_serves_renews_the_allowance_only_once() {
    let mut world = World::of(1);
    for _ in 0..2 {
        world.replace(0).wait(200).ready(0).wait(2);
        world.replace(0).wait(200).ready(0).wait(2);
        assert_eq!(world.history, []);
        assert_eq!(world.clone().replace(0).until(Down), Some(99));
        world.wait(10);
    }
}

#[test]
fn a_pod_in_maintenance_is_not_wanted_until_that_ends() {
    let mut world = World::of(2);
    let until = Some(world.now + 10 * MINUTE);
    world.unready(0).edit(0, |pod| pod.excused_until = until);
    assert_eq!(world.wait(599).tally(), SERVING);
    assert_eq!(world.wait(1).tally(), [1, 0, 1, 0]);
}

#[test]
fn a_pod_that_has_crashed_without_the_api_server_is_starting_until_it_has_been_tried_again() {
    let mut world = World::of(1);
    world.crash(0, 1, 5).outage_ended = Some(world.now);
    assert_eq!(until(&mut world.clone(), FAILING), Some(330));
    assert_eq!(until(world.wait(100).crash(0, 1, 6), FAILING), Some(1));
}
