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

use super::{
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

/// By node.
pub(super) type Plan = BTreeMap<ArcStr, Planned>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Planned {
    /// The packed work, and its [`Work::share`].
    pub(super) text: ArcStr,
    pub(super) share: u64,
}

/// A node that has an agent, or has just had one.
struct Seat {
    agent: Agent,
    is_silent: bool,
    is_leaving: bool,
}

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
    /// Since when a Lease has been too small. For a while, that may be because few agents have been upgraded.
    overflow: Option<Millis>,
}

#[derive(Debug)]
struct Packed {
    work: Work,
    planned: Planned,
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
            overflow: None,
        }
    }

    /// Also gives the `targets` of the objects those who probe them.
    pub(super) fn plan(&mut self, objects: &mut Objects, setting: Setting) -> Plan {
        let seats = self.seats(objects, setting);
        self.divide(self.members(&seats));
        let ring = Ring::new(seats.values().filter(|it| !it.is_leaving).map(|it| &it.agent));
        let mut works: BTreeMap<_, _> =
            objects.nodes.iter().map(|it| (it.name.clone(), Work::default())).collect();
        for (node, work) in works.iter_mut().filter(|it| seats.contains_key(it.0)) {
            work.peers = ring.peers(node, self.peers);
        }
        for (slot, nodes) in (0..).zip(&self.slots) {
            for node in nodes.iter().take(self.agents_per_target) {
                works.entry(node.clone()).or_default().slots.push(slot);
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
        let packed = pack(works, self.packed.take().unwrap_or_default());
        let is_full = packed.values().any(|it| it.targets < it.work.targets.len());
        self.overflow = is_full.then(|| self.overflow.unwrap_or(setting.now));
        let has_lasted = self.overflow.is_some_and(|it| (setting.now - it).abs() >= setting.grace);
        let written: HashMap<_, _> = objects.leases.iter().map(|it| (&it.node, it.share)).collect();
        let targets = targets.into_iter().map(|(mut probed, places)| {
            let given = places.iter().filter(|(node, nth)| *nth < packed[node].targets);
            probed.probers = given.map(|it| it.0.clone()).collect();
            let agent = |node: &ArcStr| {
                let has_work = written.get(node) == Some(&packed[node].planned.share);
                has_work.then(|| hash::check(&seats[node].agent.uid, ""))
            };
            probed.agents = probed.probers.iter().map(agent).reduce(|a, b| Some(a? ^ b?)).flatten();
            probed.is_left_out = has_lasted && probed.probers.is_empty() && !places.is_empty();
            probed
        });
        objects.targets = targets.collect();
        let packed = self.packed.insert(packed).iter();
        packed.map(|(node, it)| (node.clone(), it.planned.clone())).collect()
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
