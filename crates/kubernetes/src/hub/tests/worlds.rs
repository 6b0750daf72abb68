//! Seeded worlds: one application of any design lives through everyday events and outages, in any order.
//!
//! The oracle knows only what has been done to the application. Nobody is paged during an everyday event. An outage is
//! one page, which comes in time and lasts until the repair. `WORLD_SEED` runs one world.

mod api;

use self::api::{Api, Phase};
use super::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Design {
    Plain,
    /// Only one pod is ready at a time, with and without an annotation that says so.
    Leader,
    DeclaredLeader,
    /// Another pod has long been out.
    Limping(Phase),
    Flagger,
    /// Each revision has a controller of its own, and this label.
    Revisions(&'static str),
    Worker,
    Placeholder,
    Meshed,
}

const KNATIVE: Design = Design::Revisions("serving.knative.dev/configuration");

const DESIGNS: [Design; 12] = [
    Design::Plain,
    Design::Leader,
    Design::DeclaredLeader,
    Design::Limping(Phase::Unready),
    Design::Limping(Phase::Unscheduled),
    Design::Limping(Phase::Exited(3)),
    Design::Flagger,
    KNATIVE,
    Design::Revisions("deploymentconfig"),
    Design::Worker,
    Design::Placeholder,
    Design::Meshed,
];

struct World {
    api: Api,
    design: Design,
    /// The workload that does the work.
    main: &'static str,
}

impl World {
    fn new(seed: u64) -> Self {
        let design = DESIGNS[usize::try_from(seed).unwrap() % DESIGNS.len()];
        let main = if design == Design::Flagger { "web-primary" } else { "web" };
        let mut world = Self { api: Api::new(seed), design, main };
        let count = world.api.roll(1..4);
        let (serving, others) = match design {
            Design::Leader | Design::DeclaredLeader => (1, count + 1),
            Design::Limping(_) => (count, 1),
            Design::Plain
            | Design::Flagger
            | Design::Revisions(_)
            | Design::Worker
            | Design::Placeholder
            | Design::Meshed => (count, 0),
        };
        let template = world.template();
        world.api.deploy(main, serving + others, &template);
        if world.is_exposed() {
            world.api.select(main);
        }
        let pods: Vec<_> = (0..serving + others).map(|_| world.api.create(main)).collect();
        world.calm(1..60);
        let (serving, others) = pods.split_at(serving.try_into().unwrap());
        world.api.set(serving, Phase::Ready);
        if design == Design::Limping(Phase::Unready) {
            world.api.set(others, Phase::Ready);
        }
        world.calm(20..40);
        world
            .api
            .set(others, if let Design::Limping(phase) = design { phase } else { Phase::Unready });
        world.calm(420..480);
        world
    }

    fn is_exposed(&self) -> bool {
        ![Design::Worker, Design::Placeholder].contains(&self.design)
    }

    fn template(&self) -> Value {
        match self.design {
            Design::DeclaredLeader => {
                json!({ "metadata": { "annotations": { "rollcall.dev/active-replicas": "1" } } })
            }
            Design::Revisions(label) => json!({ "metadata": { "labels": { label: "web" } } }),
            Design::Worker => json!({ "spec": { "containers": [{ "name": "app" }] } }),
            Design::Placeholder => json!({ "spec": { "priority": -10 } }),
            Design::Plain
            | Design::Leader
            | Design::Limping(_)
            | Design::Flagger
            | Design::Meshed => json!({}),
        }
    }

    #[track_caller]
    fn expect(&mut self, pages: &[&str], seconds: std::ops::Range<u64>) {
        for _ in 0..self.api.roll(seconds) {
            assert_eq!(self.api.tick(), pages, "{:?}\n{}", self.design, self.api.story());
        }
    }

    #[track_caller]
    fn calm(&mut self, seconds: std::ops::Range<u64>) {
        self.expect(&[], seconds);
    }

    #[track_caller]
    fn changes(&mut self, from: &[&str], to: &[&str], within: u32) {
        let next = (0..within).map(|_| self.api.tick()).find(|it| it != from);
        assert!(
            next.as_ref().is_some_and(|it| it == to),
            "{:?}: {next:?}\n{}",
            self.design,
            self.api.story()
        );
    }

    fn any(&mut self, phase: Phase) -> Vec<String> {
        let mut all = self.api.having(self.main, phase);
        vec![all.swap_remove(self.api.roll(0..all.len() as u64).try_into().unwrap())]
    }

    /// A pod that serves is evicted, or its node is taken back as announced.
    fn replace(&mut self, is_spot: bool) {
        let old = self.any(Phase::Ready);
        if is_spot {
            self.api.preempt(&old[0], "True");
            self.calm(5..30);
            self.api.preempt(&old[0], "Unknown");
        }
        self.api.terminate(&old);
        self.calm(0..2);
        let new = self.api.create(self.main);
        self.calm(1..30);
        self.api.remove(&old);
        self.calm(1..250);
        self.api.set(&[new], Phase::Ready);
    }

    /// kubelet notices both changes late, and in any order. The agent is faster.
    fn hand_over(&mut self) {
        let (old, new) = (self.any(Phase::Ready), self.any(Phase::Unready));
        if self.api.roll(0..2) == 0 {
            self.api.report(&old, "status");
        }
        if self.api.roll(0..2) == 0 {
            self.api.set(&old, Phase::Unready);
        }
        self.calm(0..10);
        self.api.set(&new, Phase::Ready);
        self.calm(0..30);
        self.api.set(&old, Phase::Unready);
    }

    fn release_badly(&mut self) {
        let (name, template) =
            (if self.design == Design::Flagger { "web" } else { "web-next" }, self.template());
        // Knative scales the revision that takes the requests to zero while there are none.
        let is_idle = self.design == KNATIVE && self.api.roll(0..2) == 0;
        if is_idle {
            self.api.deploy(self.main, 0, &template);
            self.api.remove(&self.api.having(self.main, Phase::Ready));
            self.calm(2..20);
        }
        self.api.deploy(name, 1, &template);
        let pod = [self.api.create(name)];
        self.calm(1..20);
        let phase = if self.api.roll(0..2) == 0 { Phase::Exited(3) } else { Phase::NoImage };
        self.api.set(&pod, phase);
        self.calm(300..600);
        self.api.deploy(name, 0, &template);
        self.api.remove(&pod);
        if is_idle {
            self.api.deploy(self.main, 1, &template);
            let pod = self.api.create(self.main);
            self.api.set(&[pod], Phase::Ready);
        }
    }

    /// What is usual only for its design.
    fn behave(&mut self) {
        let serving = self.api.having(self.main, Phase::Ready);
        match self.design {
            Design::Plain | Design::Limping(_) => return self.replace(false),
            Design::Leader | Design::DeclaredLeader => return self.hand_over(),
            Design::Flagger | Design::Revisions(_) => return self.release_badly(),
            Design::Worker => self.api.set(&serving, Phase::Exited(0)),
            Design::Placeholder => self.api.set(&serving, Phase::Unscheduled),
            Design::Meshed => self.api.report(&serving, "connection_reset"),
        }
        self.calm(60..400);
        self.api.set(&serving, Phase::Ready);
    }

    fn suffer(&mut self) {
        let (mut pods, own) =
            (self.api.having(self.main, Phase::Ready), format!("{}.shop", self.main));
        let (page, within) = match self.api.roll(0..if self.is_exposed() { 4 } else { 2 }) {
            0 => {
                self.api.set(&pods, Phase::Exited(3));
                (&*own, 20)
            }
            1 => {
                self.api.remove(&pods);
                pods = pods.iter().map(|_| self.api.create(self.main)).collect();
                self.api.set(&pods, Phase::NoImage);
                (&*own, 70)
            }
            2 => {
                self.api.set(&pods, Phase::Unready);
                (&*own, 20)
            }
            _ => {
                self.api.select("typo");
                ("web.shop.svc", 15)
            }
        };
        self.changes(&[], &[page], within);
        self.expect(&[page], 1..200);
        self.api.fail_over();
        self.expect(&[page], 1..20);
        self.api.set(&pods, Phase::Ready);
        if self.is_exposed() {
            self.api.select(self.main);
        }
        self.changes(&[page], &[], 80);
    }

    fn live(&mut self) {
        for _ in 0..7 {
            match self.api.roll(0..8) {
                0 => self.replace(true),
                1 => self.api.fail_over(),
                2 | 3 if self.design != Design::Placeholder => self.suffer(),
                _ => self.behave(),
            }
            self.calm(90..120);
            if [Design::Plain, Design::DeclaredLeader, Design::Meshed].contains(&self.design) {
                assert!(self.api.is_fine(), "a ticket at rest\n{}", self.api.story());
            }
        }
        self.api.delete_namespace();
        self.calm(320..340);
    }
}

#[test]
fn only_a_loss_pages_and_every_loss_does() {
    let one = std::env::var("WORLD_SEED").ok().map(|it| it.parse::<u64>().unwrap());
    for seed in one.map_or(0..rollcall_testing::size(36, 240), |it| it..it + 1) {
        World::new(seed).live();
    }
}
