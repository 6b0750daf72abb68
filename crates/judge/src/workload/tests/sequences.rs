//! Random sequences of what happens to pods, against what is true of them.

use proptest::prelude::*;

use super::*;

/// Ordinary operation. Each pod takes `start` seconds to serve.
fn operate(world: &mut World, operation: u8, number: usize, start: u32) {
    let (count, nth) = (world.pods.len(), number % world.pods.len().max(1));
    let all_ready = |world: &mut World| {
        for nth in 0..world.pods.len() {
            if !matches!(world.pods[nth].readiness, Readiness::Ready { .. }) {
                world.ready(nth);
            }
        }
    };
    match operation {
        // Scaling, also from and to nothing.
        0 => {
            world.controller.wanted = Some(number);
            world.pods.truncate(number);
            world.wait(1);
            (count..number).for_each(|_| _ = world.create());
            world.wait(start);
        }
        _ if count == 0 => {}
        // A rollout with a surge, one without, and `Recreate`.
        1 => (0..count).for_each(|_| _ = world.create().wait(start).ready(count).pods.remove(0)),
        2 => (0..count).for_each(|_| _ = world.replace(0).wait(start).ready(count - 1)),
        3 => {
            (0..count).for_each(|nth| _ = world.unready(nth).edit(nth, |pod| pod.is_ending = true));
            world.wait(10);
            (0..count).for_each(|_| _ = world.replace(0));
            world.wait(start);
        }
        // An eviction onto a node that has yet to be bought, and whose registry is slow at first.
        4 => {
            world.replace(nth).hinder(count - 1, Obstacle::Unschedulable("no room".into()));
            world.wait(start / 2).hinder(count - 1, missing_image()).wait(start.min(110) / 2);
        }
        // A node is taken away as announced, and another gets its name.
        5 => {
            let (node, name) = (number % 3, Some(format!("node{}", number % 3).into()));
            world.mark(node, Mark::RemovalTaint).wait(1).report(node, Status::Silent).wait(10);
            world.pods.retain(|pod| pod.node != name);
            (world.pods.len()..count).for_each(|_| _ = world.create());
            world.mark(node, Mark::None).report(node, Status::Ready).wait(start);
        }
        // kubelet is restarted.
        6 => {
            world.report(number % 3, Status::NotReady("starting".into())).wait(start % 5);
            world.report(number % 3, Status::Ready).wait(start % 8);
        }
        // A container is restarted once.
        _ => _ = world.crash(nth, 5000, 7).wait(start % 30),
    }
    all_ready(world);
}

/// Anything at all.
fn disturb(world: &mut World, event: u8, number: usize) {
    let nth = number % world.pods.len();
    match event {
        0..3 => world.ready(nth),
        3 => world.unready(nth),
        4 => world.crash(nth, 20, 3),
        5 => world.crash(nth, 900, 1),
        6 => world.replace(nth),
        7 => world.replace(nth).edit(0, |pod| pod.obstacle = Some(missing_image())),
        8 => world.report(number % 3, Status::Silent),
        _ => world.report(number % 3, Status::Ready),
    };
}

/// The pods that can answer, by nothing but what has been done to them.
fn able(world: &World) -> usize {
    let is_up = |pod: &Pod| {
        let node = pod.node.as_ref().unwrap().trim_start_matches("node").parse::<usize>().unwrap();
        let Node { status, since, .. } = world.nodes[node].as_ref().unwrap();
        *status == Status::Ready && world.now - since >= 10_000
    };
    world
        .pods
        .iter()
        .filter(|it| matches!(it.readiness, Readiness::Ready { .. }) && is_up(it))
        .count()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rollcall_testing::size(48, 256)))]

    #[test]
    fn ordinary_operation_is_always_fine(
        replicas in 1..5_usize,
        operations in prop::collection::vec((0..8_u8, 0..6_usize, 0..280_u32, 11..40_u32), 1..12),
    ) {
        let mut world = World::of(replicas);
        for (operation, number, start, pause) in operations {
            operate(&mut world, operation, number, start);
            prop_assert_eq!(&world.wait(pause).history, &[]);
        }
    }

    #[test]
    fn no_page_begins_without_an_outage_and_none_is_lost_or_left_open(
        replicas in 1..6_usize,
        events in prop::collection::vec((0..10_u8, 0..30_usize, 1..150_u32), 1..30),
    ) {
        let (mut world, mut without_any) = (World::of(replicas), 0);
        for (event, number, pause) in events {
            disturb(&mut world, event, number);
            for _ in 0..pause {
                let (before, after) = (world.condition(), world.wait(1).condition());
                prop_assert!(before == Down || after != Down || 2 * able(&world) < replicas);
                without_any = if world.tally()[0] == 0 { without_any + 1 } else { 0 };
                prop_assert!(without_any <= 331 || after == Down);
            }
        }
        (0..3).for_each(|nth| _ = world.report(nth, Status::Ready));
        (0..replicas).for_each(|nth| _ = world.ready(nth));
        prop_assert_eq!(world.wait(100).condition(), Fine);
    }
}
