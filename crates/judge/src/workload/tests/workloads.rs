//! The rows of the tables of workloads and kinds, the end of a verdict, and its cause.

use super::*;
use crate::workload::Run;

#[test]
fn a_workload_that_wants_no_pod_or_is_being_deleted_is_fine_at_once() {
    let mut world = World::of(1);
    world.crash(0, 1, 5).until(Down);
    let mut deleted = world.clone();
    (world.controller.wanted, deleted.controller.is_deleted) = (Some(0), true);
    assert_eq!([world.until(Fine), deleted.until(Fine)], [Some(1); 2]);
}

#[test]
fn a_young_workload_that_has_never_served_is_at_most_degraded() {
    let mut world = World::unseen(0);
    world.controller = Controller { wanted: Some(1), created: world.now, ..Controller::default() };
    let mut served = world.clone();
    world.create().ready(0).wait(9).crash(0, 9, 2);
    assert_eq!([world.until(Degraded), world.until(Down)], [Some(61), Some(230)]);
    assert_eq!(served.create().ready(0).wait(10).crash(0, 10, 2).until(Down), Some(1));
}

#[test]
fn a_workload_is_down_if_more_fail_than_serve_and_under_half_serve() {
    for (wanted, pods, failing, condition) in
        [(3, 3, 2, Down), (2, 2, 1, Fine), (4, 4, 2, Fine), (4, 5, 3, Fine), (5, 5, 3, Down)]
    {
        let mut world = World::of(pods);
        world.controller.wanted = Some(wanted);
        (0..failing).for_each(|nth| _ = world.unready(nth));
        assert_eq!(world.wait(20).condition(), condition, "{failing} of {pods}, {wanted} wanted");
    }
}

#[test]
fn a_workload_is_down_if_none_serves_and_none_is_starting() {
    let mut world = World::of(2);
    world.replace(0).replace(0).hinder(0, missing_image());
    assert_ne!(world.wait(200).condition(), Down);
    assert_eq!(world.hinder(1, missing_image()).until(Down), Some(1));
    assert_eq!(world.cause(), "0 of 2 pods serve; the image web:2 cannot be pulled");
}

#[test]
fn a_workload_is_degraded_once_a_pod_has_failed_or_been_blocked_for_a_minute() {
    assert_eq!(World::of(3).unready(0).until(Degraded), Some(13 + 60));
    let mut world = World::of(3);
    world.create().hinder(3, missing_image()).edit(3, |pod| pod.revision = Some("2".into()));
    assert_eq!(world.until(Degraded), Some(61 + 60));
    let cause =
        "3 of 3 pods serve; the image web:2 cannot be pulled; only the newest revision fails";
    assert_eq!(world.cause(), cause);
    world.pods.pop();
    assert_eq!(world.until(Fine), Some(11));
}

#[test]
fn a_workload_is_degraded_past_its_progress_deadline() {
    let mut world = World::of(3);
    world.controller.is_past_deadline = true;
    assert_eq!(world.until(Degraded), Some(1));
    assert_eq!(world.cause(), "3 of 3 pods serve; the rollout has exceeded its progress deadline");
    world.controller.is_past_deadline = false;
    assert_eq!(world.until(Fine), Some(1));
}

#[test]
fn an_outage_ends_when_enough_pods_have_served_for_ten_seconds() {
    let mut world = World::of(3);
    world.unready(0).unready(1).unready(2).until(Down);
    let cause = world.cause().to_owned();
    assert_eq!(cause, "0 of 3 pods serve; the readiness probe of container web fails");
    assert_eq!(world.wait(100).ready(0).wait(60).condition(), Down);
    assert_eq!(world.clone().ready(1).until(Degraded), Some(10));
    world.ready(1).ready(2).wait(9).unready(1).unready(2).wait(1).ready(1).ready(2);
    assert_eq!(world.until(Fine), Some(10));
    assert_eq!(world.history, [Down, Fine]);
}

#[test]
fn a_short_outage_is_not_over_while_its_last_pod_may_still_come_back() {
    let mut world = World::of(3);
    world.unready(0).unready(1).until(Down);
    assert_eq!(world.ready(0).wait(30).condition(), Down);
    assert_eq!(world.clone().until(Degraded), Some(30));
    assert_eq!((world.ready(1).until(Fine), &world.history[..]), (Some(1), &[Down, Fine][..]));
}

#[test]
fn a_crash_loop_is_one_outage_until_a_pod_has_served_a_minute_longer_than_its_last_run() {
    let mut world = World::of(1);
    for restarts in 2..8 {
        world.crash(0, 40, restarts).wait(20).ready(0).wait(40);
    }
    let cause = "the only pod does not serve; container web is in a crash loop, with exit code 3";
    assert_eq!(world.cause(), cause);
    assert_eq!(world.until(Fine), Some(60));
    assert_eq!(world.history, [Down, Fine]);
    assert_eq!(world.wait(100).unready(0).wait(20).ready(0).until(Fine), Some(10));
}

#[test]
fn one_pod_of_three_in_a_crash_loop_is_one_ticket() {
    let mut world = World::of(3);
    for restarts in 2..8 {
        world.crash(0, 40, restarts).wait(20).ready(0).wait(40);
    }
    assert_eq!(world.history, [Degraded]);
}

#[test]
fn deleting_a_crashing_pod_resolves_nothing() {
    for (pods, condition) in [(1, Down), (3, Degraded)] {
        let mut world = World::of(pods);
        world.crash(0, 30, 5).until(condition);
        world.replace(0).wait(100).ready(pods - 1).wait(30).crash(pods - 1, 30, 0).wait(29);
        assert_eq!(world.history, [condition]);
    }
}

#[test]
fn the_cause_is_the_first_that_applies() {
    let mut world = World::of(5);
    let mut cause = |change: &dyn Fn(&mut World) -> &mut World| {
        change(&mut world).wait(400).cause().split_once("; ").unwrap().1.to_owned()
    };
    let found = [
        cause(&|it| it.unready(0)),
        cause(&|it| it.replace(4).hinder(4, Obstacle::Unschedulable("no room".into()))),
        cause(&|it| it.replace(3).hinder(4, missing_image())),
        cause(&|it| it.crash(1, 1, 2)),
        cause(&|it| {
            it.crash(2, 1, 0).edit(2, |it| it.exit.as_mut().unwrap().is_out_of_memory = true)
        }),
        cause(&|it| it.report(1, Status::Silent)),
    ];
    let expected = [
        "the readiness probe of container web fails",
        "no node takes the pod: \"no room\"",
        "the image web:2 cannot be pulled",
        "container web is in a crash loop, with exit code 3",
        "container web has run out of memory",
        "node node1 is lost",
    ];
    assert_eq!(found, expected);
}

#[test]
fn a_pod_that_cannot_be_deleted_from_its_lost_node_keeps_the_outage_and_its_cause() {
    for wanted in [Some(3), None] {
        let mut world = World::of_kind(Kind::Replicas, wanted, 3);
        world.report(0, Status::Silent).report(1, Status::Silent).wait(300);
        world.edit(0, |pod| pod.is_ending = true).edit(1, |pod| pod.is_ending = true).wait(600);
        assert_eq!(world.cause(), "1 of 3 pods serves; node node0 is lost");
        assert_eq!(world.history, [Down]);
        world.create().create().edit(3, |pod| pod.node = None).edit(4, |pod| pod.node = None);
        assert_eq!(world.ready(3).ready(4).until(Fine), Some(10));
    }
}

#[test]
fn another_owner_has_a_minute_to_create_a_failing_pod_again() {
    let mut world = World::of_kind(Kind::Replicas, None, 1);
    world.crash(0, 1, 5).wait(1).pods.clear();
    assert_eq!(world.clone().until(Fine), Some(61));
    assert_eq!(world.wait(59).create().wait(100).history, [Down]);
}

#[test]
fn the_pods_of_a_daemon_set_on_nodes_that_are_not_ready_do_not_count() {
    for wanted in [3, 1] {
        let mut world = World::of_kind(Kind::PerNode, Some(3), 3);
        world.report(0, Status::Silent).mark(1, Mark::Cordon).report(1, Status::Silent);
        world.controller.wanted = Some(wanted);
        assert_eq!(world.wait(600).history, []);
        assert_eq!(world.unready(2).until(Down), Some(13));
    }
}

#[test]
fn a_crash_of_the_last_pod_is_no_replacement_although_others_have_long_been_missing() {
    let mut world = World::of_kind(Kind::Replicas, Some(3), 1);
    assert_eq!(world.create().wait(600).history, [Degraded]);
    assert_eq!(world.crash(0, 1, 5).until(Down), Some(1));
}

fn finish(world: &mut World, failure: Option<&str>) {
    let (name, failure) = ("backup-1".into(), failure.map(Into::into));
    world.controller.run = Some(Run { name, ended: world.now, failure });
    world.pods.iter_mut().for_each(|pod| pod.is_ending = true);
}

#[test]
fn a_job_is_degraded_for_an_hour_after_it_has_failed_and_not_by_its_retries() {
    let mut world = World::of_kind(Kind::Job, None, 1);
    world.crash(0, 1, 5).edit(0, |pod| pod.readiness = Readiness::Ready { since: 0 }).wait(600);
    finish(&mut world, Some("BackoffLimitExceeded"));
    assert_eq!(world.until(Degraded), Some(1));
    let cause = "Job backup-1 has failed: \"BackoffLimitExceeded\"; container web has ended with exit code 3";
    assert_eq!(world.cause(), cause);
    assert_eq!((world.until(Fine), &world.history[..]), (Some(3599), &[Degraded, Fine][..]));
}

#[test]
fn a_job_is_degraded_while_a_pod_is_blocked_and_never_down() {
    let mut world = World::of_kind(Kind::Job, None, 1);
    world.edit(0, |pod| pod.readiness = Readiness::Never);
    world.pods[0].created = world.now;
    assert_eq!(world.clone().until(Degraded), Some(300));
    assert_eq!(world.hinder(0, missing_image()).until(Degraded), Some(61));
    assert_eq!(world.wait(600).ready(0).wait(1).history, [Degraded, Fine]);
}

#[test]
fn a_cron_job_is_degraded_while_its_newest_finished_job_has_failed() {
    let mut world = World::of_kind(Kind::CronJob, None, 1);
    finish(&mut world, Some("DeadlineExceeded"));
    let failed = world.wait(7200).controller.clone();
    finish(&mut world, None);
    world.wait(1).controller = failed;
    assert_eq!(world.wait(1).history, [Degraded, Fine], "also once the later one is deleted");
}

#[test]
fn a_bare_pod_is_at_most_degraded_and_fine_once_it_has_ended() {
    let mut world = World::of_kind(Kind::BarePod, None, 1);
    world.crash(0, 1, 5).wait(600).edit(0, |pod| pod.is_ending = true);
    assert_eq!(world.wait(1).history, [Degraded, Fine]);
}

#[test]
fn another_owner_wants_the_pods_that_it_has() {
    let mut world = World::of_kind(Kind::Replicas, None, 3);
    world.pods.truncate(1);
    assert_eq!(world.wait(600).history, []);
    let mut pipeline = world.clone();
    assert_eq!(world.unready(0).until(Down), Some(13));
    assert_eq!(pipeline.edit(0, |pod| pod.may_complete = true).unready(0).until(Down), None);
}

#[test]
fn what_was_down_an_hour_before_the_installation_is_only_degraded_until_it_has_recovered() {
    for (is_installation, minutes, condition) in
        [(true, 61, Degraded), (true, 59, Down), (false, 61, Down)]
    {
        let mut world = World { is_installation, ..World::unseen(1) };
        world.unready(0).now += minutes * MINUTE;
        world.wait(600).ready(0).wait(30).unready(0).wait(20);
        assert_eq!(world.history, [condition, Fine, Down]);
    }
}

#[test]
fn a_hub_that_starts_finds_a_shortfall_as_old_as_its_pods() {
    let mut world = World::unseen(1);
    world.replace(0).now += 200_000;
    assert_eq!(world.until(Down), Some(100));
}

#[test]
fn time_without_the_api_server_does_not_count() {
    let mut world = World::of(1);
    world.replace(0).wait(100).now += 10 * MINUTE;
    world.tracker.as_mut().unwrap().skip(10 * MINUTE);
    assert_eq!(world.until(Down), Some(201));
}

#[test]
fn a_successor_goes_on_with_the_verdict_that_people_were_told() {
    let mut leader = World::of(1);
    leader.crash(0, 30, 5).until(Down);
    let told = serde_json::to_string(&leader.ready(0).wait(20).tracker).unwrap();
    let mut successor = World { tracker: None, ..leader.clone() };
    assert_eq!(successor.wait(1).condition(), Fine);
    successor.tracker.as_mut().unwrap().adopt(serde_json::from_str(&told).unwrap());
    assert_eq!(successor.wait(1).tracker, leader.wait(2).tracker);
}

/// A leader that has become ready again half a minute ago, beside three pods that have never been.
fn leader_with_standbys() -> World {
    let mut world = World::unseen(1);
    world.controller.wanted = Some(4);
    world.create().create().create().now += 60 * MINUTE;
    world.unready(0).ready(0).now += 30_000;
    world
}

#[test]
fn a_hub_that_starts_does_not_expect_standbys_to_serve() {
    let mut world = leader_with_standbys();
    world.wait(30).unready(0).until(Down).unwrap();
    assert!(world.ready(0).wait(80).condition() < Down);
}

#[test]
fn a_successor_gives_blocked_pods_no_new_allowance() {
    let mut world = leader_with_standbys();
    world.until(Degraded).unwrap();
    world.unready(0).until(Down).unwrap();
    world.tracker = serde_json::from_str(&serde_json::to_string(&world.tracker).unwrap()).unwrap();
    assert_eq!(world.ready(0).wait(1).tally(), [1, 0, 0, 3]);
}
