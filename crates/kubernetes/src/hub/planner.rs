//! Divides the work that belongs to no node among the agents.
//!
//! A target belongs to a slot, and slots go to nodes by rendezvous hashing. So a node that comes or goes moves only
//! its own share, and both replicas of the hub come to the same result. Shares follow nodes and not agents, so that
//! a rollout moves none.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
    sync::Arc,
};

use arcstr::ArcStr;
use tracing::warn;

use rollcall_judge::{
    incident::Millis,
    workload::node::{Mark, Status},
};
use rollcall_model::hash;
use rollcall_source::{
    kubernetes::Config,
    sharding::{SLOTS, Slot, slot_of},
};

use super::{
    targets::Probed,
    verdicts::{Objects, Setting, are_same},
};
use crate::{
    agents::{Agent, Ring},
    service::Shared,
    work::{MAX_SIZE, Target, Work},
};

/// How long a node keeps its share without a ready agent.
const ABSENCE: Millis = 60_000;

/// By node.
pub(super) type Plan = BTreeMap<ArcStr, Planned>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Planned {
    /// The packed work, and its [`Work::share`].
    pub(super) text: ArcStr,
    pub(super) share: u64,
}

/// Who probes what.
#[derive(Debug, Default)]
pub(super) struct Division {
    /// The nodes of each slot.
    slots: Arc<[Vec<ArcStr>]>,
    /// A hash of the agent of each node whose Lease has its work.
    agents: HashMap<ArcStr, u64>,
}

/// A node that has an agent, or has just had one.
#[derive(Debug, PartialEq)]
struct Seat {
    agent: Agent,
    is_silent: bool,
    is_leaving: bool,
}

#[derive(Debug)]
pub(super) struct Planner {
    peers: usize,
    agents_per_target: usize,
    /// The same for what the hub judges, which is no less.
    agents_per_object: usize,
    /// Until when each node counts as having a ready agent, and the UID of the last one.
    present: BTreeMap<ArcStr, (Millis, ArcStr)>,
    /// Whether one of these has none.
    misses_agent: bool,
    /// The nodes that take shares, and those of each slot.
    members: Vec<ArcStr>,
    slots: Arc<[Vec<ArcStr>]>,
    /// `None` before the first plan.
    packed: Option<BTreeMap<ArcStr, Packed>>,
    /// Since when a Lease has been too small. For a while, that may be because few agents have been upgraded.
    overflow: Option<Millis>,
    last: Round,
}

/// What the work was last divided by, and each probed target with its nodes and its place in their work.
#[derive(Debug, Default)]
struct Round {
    seats: BTreeMap<ArcStr, Seat>,
    shared: Vec<Arc<Shared>>,
    targets: Vec<(Probed, Vec<(ArcStr, usize)>)>,
}

#[derive(Debug)]
struct Packed {
    work: Work,
    planned: Planned,
    /// How many of its targets the text has.
    targets: usize,
}

impl Division {
    /// Those that probe a configured instance.
    pub(super) fn nodes_of(&self, id: &str) -> &[ArcStr] {
        let slot = id.parse().ok().map(|it| usize::from(slot_of(&it)));
        slot.and_then(|it| self.slots.get(it)).map_or(&[], Vec::as_slice)
    }

    /// A hash of the agents of these nodes, once all their Leases have their work.
    pub(super) fn agents_of(&self, nodes: &[ArcStr]) -> Option<u64> {
        nodes.iter().map(|it| self.agents.get(it).copied()).reduce(|a, b| Some(a? ^ b?)).flatten()
    }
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
            misses_agent: false,
            members: Vec::new(),
            slots: vec![Vec::new(); SLOTS.into()].into(),
            packed: None,
            overflow: None,
            last: Round::default(),
        }
    }

    /// Also gives the `targets` of the objects those who probe them.
    pub(super) fn plan(&mut self, objects: &mut Objects, setting: Setting) -> Plan {
        let seats = self.seats(objects, setting);
        let has_nodes = |packed: &BTreeMap<ArcStr, Packed>| {
            packed.len() == objects.nodes.len()
                && objects.nodes.iter().all(|it| packed.contains_key(&it.name))
        };
        let is_same = seats == self.last.seats && are_same(&self.last.shared, &objects.shared);
        if !(is_same && self.packed.as_ref().is_some_and(has_nodes)) {
            self.hand_out(seats, objects);
        }
        let packed = &*self.packed.get_or_insert_default();
        let is_full = packed.values().any(|it| it.targets < it.work.targets.len());
        self.overflow = is_full.then(|| self.overflow.unwrap_or(setting.now));
        let has_lasted = self.overflow.is_some_and(|it| (setting.now - it).abs() >= setting.grace);
        let agents = objects.leases.iter().filter_map(|lease| {
            packed.get(&lease.node).filter(|it| it.planned.share == lease.share)?;
            Some((
                lease.node.clone(),
                hash::check(&self.last.seats.get(&lease.node)?.agent.uid, ""),
            ))
        });
        objects.division = Division { slots: Arc::clone(&self.slots), agents: agents.collect() };
        let targets = self.last.targets.iter().map(|(probed, places)| {
            let given = places.iter().filter(|(node, nth)| *nth < packed[node].targets);
            let mut probed = probed.clone();
            probed.probers = given.map(|it| it.0.clone()).collect();
            probed.agents = objects.division.agents_of(&probed.probers);
            probed.is_left_out = has_lasted && probed.probers.is_empty() && !places.is_empty();
            probed
        });
        objects.targets = targets.collect();
        packed.iter().map(|(node, it)| (node.clone(), it.planned.clone())).collect()
    }

    /// Takes in that no object has changed. Returns whether the last plan holds then.
    pub(super) fn rest(&mut self, now: Millis) -> bool {
        let holds = !self.misses_agent && self.overflow.is_none();
        self.present.values_mut().filter(|_| holds).for_each(|it| it.0 = now + ABSENCE);
        holds
    }

    /// Makes the work of every node.
    fn hand_out(&mut self, seats: BTreeMap<ArcStr, Seat>, objects: &Objects) {
        self.divide(self.members(&seats));
        let ring = Ring::new(seats.values().filter(|it| !it.is_leaving).map(|it| &it.agent));
        let mut works: BTreeMap<_, _> =
            objects.nodes.iter().map(|it| (it.name.clone(), Work::default())).collect();
        for (node, work) in works.iter_mut().filter(|it| seats.contains_key(it.0)) {
            work.peers = ring.peers(node, self.peers);
        }
        for (slot, nodes) in (0..).zip(self.slots.iter()) {
            for (nth, node) in nodes.iter().enumerate() {
                let work = works.entry(node.clone()).or_default();
                work.slots.extend((nth < self.agents_per_target).then_some(slot));
                work.reported_slots.push(slot);
            }
        }
        let is_ready = |node: &str| seats.get(node).is_some_and(Seat::can_work);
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
        self.packed = Some(pack(works, self.packed.take().unwrap_or_default()));
        self.last = Round { seats, shared: objects.shared.clone(), targets };
    }

    /// By node. For a while, an agent that is away or starting counts as ready.
    fn seats(&mut self, objects: &Objects, setting: Setting) -> BTreeMap<ArcStr, Seat> {
        let until = setting.now + ABSENCE;
        if self.packed.is_none() {
            let sharing = objects.leases.iter().filter(|it| it.share != 0);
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
        self.misses_agent =
            self.present.keys().any(|node| pods.get(&**node).is_none_or(|it| !it.is_ready));
        let each = objects.nodes.iter().filter_map(|machine| {
            let (pod, present) = (pods.get(&*machine.name), self.present.get(&machine.name));
            let uid = pod.map(|it| &it.uid).or(present.map(|it| &it.1))?;
            let is_silent = machine.node.status == Status::Silent && !setting.is_after_outage();
            let agent = Agent {
                node: machine.name.clone(),
                uid: uid.clone(),
                address: pod.and_then(|it| it.address),
                is_ready: present.is_some() && !is_silent,
                has_host_network: false,
                takes_work: pod.is_none_or(|it| it.takes_work),
            };
            let is_leaving = machine.node.mark != Mark::None;
            Some((machine.name.clone(), Seat { agent, is_silent, is_leaving }))
        });
        each.collect()
    }

    /// The nodes that take shares. Those that are leaving do so only if too few others would have to take all.
    fn members(&self, seats: &BTreeMap<ArcStr, Seat>) -> Vec<ArcStr> {
        let those = |is_so: fn(&Seat) -> bool| -> Vec<_> {
            seats.iter().filter(|it| is_so(it.1)).map(|it| it.0.clone()).collect()
        };
        let (able, staying) = (those(Seat::can_work), those(|it| it.can_work() && !it.is_leaving));
        if able.is_empty() {
            those(|it| it.agent.takes_work && !it.is_silent)
        } else if staying.len() >= self.agents_per_object.max(able.len() / 2) {
            staying
        } else {
            able
        }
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

impl Seat {
    const fn can_work(&self) -> bool {
        self.agent.is_ready && self.agent.takes_work
    }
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
        Self { work, planned: Planned { text: text.into(), share: kept.share() }, targets }
    }
}
