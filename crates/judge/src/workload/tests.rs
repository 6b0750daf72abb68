//! A workload on three nodes, which is judged once a second.

mod nodes;
mod pods;
mod sequences;
mod workloads;

use rollcall_model::Millis;

use super::{
    Condition::{self, Degraded, Down, Fine},
    Context, Controller, Kind, MINUTE, Tally, Tracker,
    node::{self, Mark, Node, Nodes, Status},
    pod::{Exit, Obstacle, Pod, Readiness},
};

const GRACE: Millis = 5 * MINUTE;

#[derive(Debug, Clone)]
struct World {
    now: Millis,
    controller: Controller,
    pods: Vec<Pod>,
    nodes: [Option<Node>; 3],
    tracker: Option<Tracker>,
    verdicts: Nodes,
    is_installation: bool,
    outage_ended: Option<Millis>,
    /// The condition after each change.
    history: Vec<Condition>,
    serial: usize,
}

impl World {
    /// A day old, with pods that have served for as long, and not judged yet.
    fn unseen(replicas: usize) -> Self {
        let mut world = Self {
            now: 1_800_000_000_000,
            controller: Controller { wanted: Some(replicas), ..Controller::default() },
            pods: Vec::new(),
            nodes: [0; 3].map(|_| Some(Node::default())),
            tracker: None,
            verdicts: Nodes::default(),
            is_installation: false,
            outage_ended: None,
            history: Vec::new(),
            serial: 0,
        };
        world.controller.created = world.now;
        (0..replicas).for_each(|nth| _ = world.create().ready(nth));
        world.now += 24 * 60 * MINUTE;
        world
    }

    fn of(replicas: usize) -> Self {
        let mut world = Self::unseen(replicas);
        world.wait(1);
        world
    }

    fn of_kind(kind: Kind, wanted: Option<usize>, pods: usize) -> Self {
        let mut world = Self::of(pods);
        (world.controller.kind, world.controller.wanted) = (kind, wanted);
        let may_complete = matches!(kind, Kind::Job | Kind::CronJob);
        world.pods.iter_mut().for_each(|pod| pod.may_complete = may_complete);
        world
    }

    /// Adds a pod that is not ready yet, on the next node.
    fn create(&mut self) -> &mut Self {
        self.pods.push(Pod {
            name: format!("web-{}", self.serial).into(),
            node: Some(format!("node{}", self.serial % 3).into()),
            created: self.now,
            probe_period: 10_000,
            ..Pod::default()
        });
        self.serial += 1;
        self
    }

    fn edit(&mut self, nth: usize, change: impl FnOnce(&mut Pod)) -> &mut Self {
        change(&mut self.pods[nth]);
        self
    }

    fn ready(&mut self, nth: usize) -> &mut Self {
        let readiness = Readiness::Ready { since: self.now };
        self.edit(nth, |pod| (pod.readiness, pod.exit, pod.obstacle) = (readiness, None, None))
    }

    fn unready(&mut self, nth: usize) -> &mut Self {
        let (since, probe) = (self.now, Obstacle::ReadinessProbe("web".into()));
        self.edit(nth, |pod| {
            if matches!(pod.readiness, Readiness::Ready { .. }) {
                (pod.readiness, pod.obstacle) = (Readiness::Lost { since }, Some(probe));
            }
        })
    }

    /// Its container ends with the code 3 after so many seconds and restarts.
    fn crash(&mut self, nth: usize, seconds: Millis, restarts: u32) -> &mut Self {
        let (container, at, run) = ("web".into(), self.now, seconds * 1000);
        let exit = Exit { container, code: Some(3), restarts, at, run, ..Exit::default() };
        self.unready(nth).edit(nth, |pod| (pod.exit, pod.obstacle) = (Some(exit), None))
    }

    /// Deletes a pod, and adds another at the end.
    fn replace(&mut self, nth: usize) -> &mut Self {
        self.pods.remove(nth);
        self.create()
    }

    fn hinder(&mut self, nth: usize, obstacle: Obstacle) -> &mut Self {
        self.edit(nth, |pod| pod.obstacle = Some(obstacle))
    }

    fn mark(&mut self, nth: usize, mark: Mark) -> &mut Self {
        self.nodes[nth].as_mut().unwrap().mark = mark;
        self
    }

    /// Kubernetes also calls the pods of a node unready when the node is.
    fn report(&mut self, nth: usize, status: Status) -> &mut Self {
        let name = Some(format!("node{nth}").into());
        for pod in (0..self.pods.len()).filter(|_| status != Status::Ready) {
            if self.pods[pod].node == name {
                self.unready(pod);
            }
        }
        let node = self.nodes[nth].as_mut().unwrap();
        (node.status, node.since) = (status, self.now);
        self
    }

    fn wait(&mut self, seconds: u32) -> &mut Self {
        for _ in 0..seconds {
            self.now += 1000;
            let Self { now, is_installation, outage_ended, .. } = *self;
            let is_after_outage = outage_ended.is_some_and(|it| now - it < MINUTE);
            let mut last = std::mem::take(&mut self.verdicts).0;
            for (nth, node) in self.nodes.iter().enumerate() {
                let (name, Some(node)) = (format!("node{nth}"), node) else { continue };
                let context = node::Context { is_after_outage, is_installation, now };
                let tracker = node::Tracker::judge(last.remove(&*name), node, context);
                self.verdicts.0.insert(name.into(), tracker);
            }
            let context =
                Context { nodes: &self.verdicts, grace: GRACE, is_installation, outage_ended, now };
            let pods: Vec<_> = self.pods.iter().collect();
            self.tracker =
                Some(Tracker::judge(self.tracker.take(), &self.controller, &pods, context));
            self.is_installation = false;
            if self.condition() != self.history.last().copied().unwrap_or(Fine) {
                self.history.push(self.condition());
            }
        }
        self
    }

    fn condition(&self) -> Condition {
        self.tracker.as_ref().unwrap().verdict.condition
    }

    /// After how many seconds, within an hour, it has this condition.
    fn until(&mut self, condition: Condition) -> Option<u32> {
        (1..3600).find(|_| self.wait(1).condition() == condition)
    }

    /// Serving, starting, failing and blocked.
    fn tally(&self) -> [usize; 4] {
        let Tally { serving, starting, failing, blocked, .. } =
            self.tracker.as_ref().unwrap().verdict.pods;
        [serving, starting, failing, blocked]
    }

    fn cause(&self) -> &str {
        &self.tracker.as_ref().unwrap().verdict.evidence.cause
    }

    fn node(&self, nth: usize) -> node::Condition {
        self.verdicts.0[&*format!("node{nth}")].condition
    }
}

fn missing_image() -> Obstacle {
    Obstacle::Image("web:2".into(), "".into())
}

#[test]
fn the_counts_of_a_verdict_page_if_and_only_if_it_is_down() {
    let mut world = World::of(3);
    let pages = |world: &World| world.tracker.as_ref().unwrap().verdict.health().pages();
    world.replace(0).replace(0).until(Degraded);
    assert_eq!((world.tally(), pages(&world)), ([1, 0, 0, 2], false));
    world.unready(0).until(Down);
    assert!(pages(&world) && pages(world.ready(0).ready(1).ready(2).wait(5)));
    assert!(!pages(world.wait(5)));
}
