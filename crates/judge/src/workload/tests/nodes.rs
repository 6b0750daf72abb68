//! When a node is lost.

use super::*;
use crate::workload::node::Condition::{Joining, Leaving, LongLost, Lost, Ready};

#[test]
fn a_silent_node_is_lost_until_it_has_been_ready_for_ten_seconds() {
    let mut world = World::of(1);
    assert_eq!(world.report(1, Status::Silent).wait(1).node(1), Lost);
    assert_eq!(world.report(1, Status::Ready).wait(9).node(1), Lost);
    assert_eq!(world.wait(1).node(1), Ready);
}

#[test]
fn a_kubelet_may_call_its_node_unready_for_twenty_seconds() {
    let mut world = World::of(1);
    world.report(0, Status::NotReady("runtime is down".into())).wait(19);
    assert_eq!((world.node(0), world.condition()), (Ready, Fine));
    assert_eq!((world.wait(1).node(0), world.condition()), (Lost, Down));
    let cause = world.verdicts.0["node0"].verdict(&"node0".into()).evidence.cause;
    assert_eq!(cause, "node node0 is lost: its kubelet calls it not ready: \"runtime is down\"");
}

#[test]
fn only_a_mark_that_was_there_before_and_stays_excuses_a_node() {
    for mark in [Mark::Cordon, Mark::RemovalTaint] {
        let mut world = World::of(1);
        assert_eq!(world.mark(1, mark).report(1, Status::Silent).wait(1).node(1), Leaving);
        assert_eq!(world.mark(1, Mark::None).wait(1).node(1), Lost);
        assert_eq!(world.mark(1, mark).wait(1).node(1), Lost);
    }
}

#[test]
fn only_a_removal_taint_still_counts_while_a_kubelet_shuts_down() {
    for (mark, condition) in [(Mark::Cordon, Lost), (Mark::RemovalTaint, Leaving)] {
        let mut world = World::of(1);
        world.report(2, Status::NotReady("node is shutting down".into())).wait(1).mark(2, mark);
        assert_eq!(world.wait(30).node(2), condition);
    }
}

#[test]
fn the_pods_of_a_daemon_set_have_their_allowance_after_a_reboot() {
    let mut world = World::of_kind(Kind::PerNode, Some(1), 1);
    world.mark(0, Mark::Cordon).report(0, Status::Silent).wait(600).report(0, Status::Ready);
    assert_eq!(world.until(Down), Some(301));
}

#[test]
fn a_node_that_has_never_been_ready_is_not_lost() {
    let mut world = World::unseen(1);
    assert_eq!(world.report(1, Status::New).wait(600).node(1), Joining);
    assert_eq!(world.report(1, Status::Silent).wait(600).node(1), Joining);
    world.mark(2, Mark::RemovalTaint).report(2, Status::Silent).wait(1).mark(2, Mark::None);
    assert_eq!(world.report(2, Status::New).wait(600).node(2), Joining, "under an old name");
}

#[test]
fn no_node_is_lost_just_after_an_outage_of_the_api_server() {
    let mut world = World::of(1);
    world.outage_ended = Some(world.now);
    assert_eq!(
        (world.report(0, Status::Silent).wait(59).node(0), world.condition()),
        (Ready, Fine)
    );
    assert_eq!(world.clone().report(0, Status::Ready).wait(12).ready(0).wait(60).history, []);
    assert_eq!((world.wait(1).node(0), world.condition()), (Lost, Down));
}

#[test]
fn a_node_that_was_lost_an_hour_before_the_installation_pages_nobody() {
    let mut world = World { is_installation: true, ..World::unseen(1) };
    world.report(0, Status::Silent).now += 61 * MINUTE;
    assert_eq!((world.wait(600).node(0), &world.history[..]), (LongLost, &[Degraded][..]));
}

#[test]
fn the_cause_says_when_pods_wait_for_a_node_that_is_back() {
    let mut world = World::of(1);
    world.report(0, Status::Silent).wait(60).edit(0, |pod| pod.obstacle = None);
    let cause =
        "the only pod does not serve; node node0 is back, but has not called its pods ready yet";
    assert_eq!(world.report(0, Status::Ready).wait(30).cause(), cause);
}
