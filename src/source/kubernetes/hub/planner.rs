//! Divides the work that belongs to no node among the agents.
//!
//! A target belongs to a slot, and slots go to nodes by rendezvous hashing. So a node that comes or goes moves only
//! its own share, and both replicas of the hub come to the same result. Shares follow nodes and not agents, so that
//! a rollout moves none.

use std::{collections::BTreeMap, mem, sync::Arc};

use arcstr::ArcStr;
use tracing::warn;

use super::{
    summary::Machine,
    targets::Probed,
    verdicts::{Objects, Setting},
};
use crate::{
    judge::{
        incident::Millis,
        workload::node::{Mark, Status},
    },
    model::hash,
    source::{
        kubernetes::{
            Config,
            agents::{Agent, Ring},
            service::Shared,
            work::{MAX_SIZE, Target, Work},
        },
        sharding::{SLOTS, Slot, slot_of},
    },
};

/// How long a node keeps its share without a ready agent.
const ABSENCE: Millis = 60_000;

/// The packed work by node.
pub(super) type Plan = BTreeMap<ArcStr, ArcStr>;

#[derive(Debug)]
pub(super) struct Planner {
    peers: usize,
    agents_per_target: usize,
    /// The same for Services, Ingresses and routes, which is no less.
    agents_per_object: usize,
    /// Until when each node counts as having a ready agent, and the UID of the last one.
    present: BTreeMap<ArcStr, (Millis, ArcStr)>,
    /// The nodes that take shares, and those of each slot.
    members: Vec<ArcStr>,
    slots: Vec<Vec<ArcStr>>,
    /// `None` before the first plan.
    packed: Option<BTreeMap<ArcStr, Packed>>,
}

#[derive(Debug)]
struct Packed {
    work: Work,
    text: ArcStr,
    /// How many of its targets the text has.
    targets: usize,
}

impl Planner {
    pub(super) fn new(config: &Config) -> Self {
        let agents_per_target = config.agents_per_target.get().into();
        Self {
            peers: config.peers.into(),
            agents_per_target,
            // The hub believes no single one.
            agents_per_object: agents_per_target.max(2),
            present: BTreeMap::new(),
            members: Vec::new(),
            slots: vec![Vec::new(); SLOTS.into()],
            packed: None,
        }
    }

    /// Also gives the `targets` of the objects those who probe them.
    pub(super) fn plan(&mut self, objects: &mut Objects, setting: Setting) -> Plan {
        let agents = self.agents(objects, setting);
        let stays = |it: &&(&Machine, Agent)| it.0.node.mark == Mark::None;
        self.divide(members(&agents));
        let ring = Ring::new(agents.values().filter(stays).map(|it| &it.1));
        let mut works: BTreeMap<_, _> =
            objects.nodes.iter().map(|it| (it.name.clone(), Work::default())).collect();
        for (node, work) in works.iter_mut().filter(|it| agents.contains_key(&**it.0)) {
            work.peers = ring.peers(node, self.peers);
        }
        for (slot, nodes) in (0..).zip(&self.slots) {
            for node in nodes.iter().take(self.agents_per_target) {
                works.entry(node.clone()).or_default().slots.push(slot);
            }
        }
        let is_ready = |node: &str| agents.get(node).is_some_and(|it| it.1.is_ready);
        let mut targets = Vec::new();
        for shared in &objects.shared {
            let (nodes, target) =
                (self.nodes_of(shared, is_ready), Target::of(shared).map(Arc::new));
            let mut places = Vec::new();
            for (nth, node) in nodes.into_iter().enumerate() {
                let work = works.entry(node.clone()).or_default();
                // A second one would repeat the Event.
                work.problems.extend(shared.problems.clone().filter(|_| nth == 0));
                places.push((node, work.targets.len()));
                work.targets.extend(target.clone());
            }
            targets.extend(Probed::of(Arc::clone(shared)).map(|it| (it, places)));
        }
        let packed = pack(works, self.packed.take().unwrap_or_default());
        let targets = targets.into_iter().map(|(mut probed, places)| {
            let given = places.iter().filter(|(node, nth)| *nth < packed[node].targets);
            let probers = given.map(|(node, _)| (node.clone(), agents[&**node].1.uid.clone()));
            probed.probers = probers.collect();
            probed.is_left_out = probed.probers.is_empty() && !places.is_empty();
            probed
        });
        objects.targets = targets.collect();
        let packed = self.packed.insert(packed).iter();
        packed.map(|(node, it)| (node.clone(), it.text.clone())).collect()
    }

    /// The agent of each node. For a while, one that is away or starting counts as ready.
    fn agents<'a>(
        &mut self,
        objects: &'a Objects,
        setting: Setting,
    ) -> BTreeMap<&'a str, (&'a Machine, Agent)> {
        let until = setting.now + ABSENCE;
        if self.packed.is_none() {
            let sharing = objects.leases.iter().filter(|it| it.has_share);
            self.present.extend(sharing.map(|it| (it.node.clone(), (until, ArcStr::new()))));
        }
        let mut pods = BTreeMap::<&str, &Agent>::new();
        for pod in &objects.agents {
            // During a rollout with surge, a node has two.
            let known = pods.entry(&pod.node).or_insert(pod);
            if pod.is_ready {
                *known = pod;
                self.present.insert(pod.node.clone(), (until, pod.uid.clone()));
            }
        }
        self.present.retain(|_, (last, _)| (setting.now..=until).contains(last));
        let each = objects.nodes.iter().filter_map(|machine| {
            let (pod, present) = (pods.get(&*machine.name), self.present.get(&machine.name));
            let uid = pod.map(|it| &it.uid).or(present.map(|it| &it.1))?;
            let agent = Agent {
                node: machine.name.clone(),
                uid: uid.clone(),
                address: pod.and_then(|it| it.address),
                is_ready: present.is_some() && machine.node.status != Status::Silent,
                has_host_network: false,
            };
            Some((&*machine.name, (&**machine, agent)))
        });
        each.collect()
    }

    fn divide(&mut self, members: Vec<ArcStr>) {
        if members != self.members {
            let hashed: Vec<_> = members.iter().map(|it| (hash::check(it, ""), it)).collect();
            let of = |slot| first(hashed.iter().copied(), slot, self.agents_per_object);
            self.slots = (0..SLOTS).map(of).collect();
            self.members = members;
        }
    }

    /// A target that only some nodes reach goes to those, since any other would see it fail.
    fn nodes_of(&self, target: &Shared, is_ready: impl Fn(&str) -> bool) -> Vec<ArcStr> {
        let slot = slot_of(&target.id);
        if target.nodes.is_empty() {
            return self.slots[usize::from(slot)].clone();
        }
        let near = target.nodes.iter().filter(|it| is_ready(it));
        first(near.map(|it| (hash::check(it, ""), it)), slot, self.agents_per_object)
    }
}

/// The nodes that take shares: those with a ready agent that are not meant to go, or else the next best.
fn members(agents: &BTreeMap<&str, (&Machine, Agent)>) -> Vec<ArcStr> {
    let merit = |(machine, agent): &(&Machine, Agent)| {
        (agent.is_ready, machine.node.status != Status::Silent, machine.node.mark == Mark::None)
    };
    let best = agents.values().map(merit).max();
    agents.values().filter(|it| Some(merit(it)) == best).map(|it| it.1.node.clone()).collect()
}

/// Those of these nodes, which come with their hashes, that rank highest for a slot.
fn first<'a>(
    nodes: impl Iterator<Item = (u64, &'a ArcStr)>,
    slot: Slot,
    count: usize,
) -> Vec<ArcStr> {
    let (salt, mut best) = (hash::mix(slot.into()), Vec::<(u64, &ArcStr)>::new());
    for (hash, node) in nodes {
        let rank = hash::mix(hash ^ salt);
        let place = best.partition_point(|it| it.0 > rank);
        if place < count {
            best.insert(place, (rank, node));
            best.truncate(count);
        }
    }
    best.into_iter().map(|it| it.1.clone()).collect()
}

/// Packs only what differs from the `last`.
fn pack(
    works: BTreeMap<ArcStr, Work>,
    mut last: BTreeMap<ArcStr, Packed>,
) -> BTreeMap<ArcStr, Packed> {
    let each = works.into_iter().map(|(node, work)| {
        let known = last.remove(&node).filter(|it| it.work == work);
        let packed = known.unwrap_or_else(|| Packed::new(&node, work));
        (node, packed)
    });
    each.collect()
}

impl Packed {
    /// Leaves out the invalid annotations and then the last targets, until it fits.
    fn new(node: &str, work: Work) -> Self {
        let (mut kept, mut text) = (work.clone(), work.pack());
        while text.len() > MAX_SIZE && !(kept.problems.is_empty() && kept.targets.is_empty()) {
            if mem::take(&mut kept.problems).is_empty() {
                kept.targets.truncate(kept.targets.len() * 9 / 10);
            }
            text = kept.pack();
        }
        let (targets, omitted) = (kept.targets.len(), work.targets.len() - kept.targets.len());
        if omitted > 0 {
            warn!(node, omitted, "The Lease of a node has no room for all its targets");
        }
        Self { work, text: text.into(), targets }
    }
}
