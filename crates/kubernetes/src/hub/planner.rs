//! Divides the work that belongs to no node among the agents.
//!
//! A target belongs to a slot, and slots go to nodes by rendezvous hashing. So a node that comes or goes moves only
//! its own share, and both replicas of the hub come to the same result. Shares follow nodes and not agents, so that
//! a rollout moves none.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use arcstr::ArcStr;
use tracing::warn;

mod attendance;

use rollcall_judge::incident::Millis;
use rollcall_model::hash;
use rollcall_source::{
    kubernetes::Config,
    sharding::{SLOTS, Slot, slot_of},
};

use self::attendance::{Attendance, Seat};
use super::{
    objects::{Context, Objects, are_same},
    targets::Probed,
};
use crate::{
    agents::Ring,
    events::Problems,
    service::Shared,
    work::{MAX_SIZE, Target, Work},
};

/// The work of each node.
pub(super) type Plan = BTreeMap<ArcStr, Planned>;

/// What the Lease of a node is to have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Planned {
    /// The packed work.
    pub(super) text: ArcStr,
    /// The [`Work::share`] of that work.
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

#[derive(Debug)]
pub(super) struct Planner {
    peers: usize,
    agents_per_target: usize,
    /// How many agents probe what the hub judges. It is no less than `agents_per_target`.
    agents_per_object: usize,
    attendance: Attendance,
    /// The nodes that take shares.
    members: Vec<ArcStr>,
    /// The members that each slot goes to.
    slots: Arc<[Vec<ArcStr>]>,
    /// The work of each node; `None` before the first plan.
    packed: Option<BTreeMap<ArcStr, Packed>>,
    /// Since when a Lease has been too small. For a while, that may be because few agents have been upgraded.
    overflow: Option<Millis>,
    last: Round,
}

/// What the work was last divided by, and where the probed targets have gone.
#[derive(Debug, Default)]
struct Round {
    seats: BTreeMap<ArcStr, Seat>,
    shared: Vec<Arc<Shared>>,
    complaints: Vec<Complaint>,
    assignments: Vec<Assignment>,
}

/// The invalid annotations of a workload. Agents do not see workloads, but only they may create Events.
#[derive(Debug, PartialEq)]
struct Complaint {
    slot: Slot,
    problems: Problems,
}

/// A probed target, with the nodes that it goes to.
#[derive(Debug)]
struct Assignment {
    probed: Probed,
    places: Vec<Place>,
}

/// Where a target stands in the work of a node. The last ones are left out of a Lease that is full.
#[derive(Debug)]
struct Place {
    node: ArcStr,
    index: usize,
}

/// The work of a node, and as much of it as fits into a Lease.
#[derive(Debug)]
struct Packed {
    work: Work,
    planned: Planned,
    /// How many of its targets the text has.
    targets: usize,
}

/// A node that may get a slot, with the hash of its name.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    node: &'a ArcStr,
    hash: u64,
}

impl Division {
    /// The nodes that probe a configured instance.
    pub(super) fn nodes_of(&self, id: &str) -> &[ArcStr] {
        let Ok(id) = id.parse() else { return &[] };
        self.slots.get(usize::from(slot_of(&id))).map_or(&[], Vec::as_slice)
    }

    /// A hash of the agents of these nodes, once all their Leases have their work.
    pub(super) fn agents_of(&self, nodes: &[ArcStr]) -> Option<u64> {
        if nodes.is_empty() {
            return None;
        }
        let mut hash = 0_u64;
        for node in nodes {
            hash ^= self.agents.get(node)?;
        }
        Some(hash)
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
            attendance: Attendance::default(),
            members: Vec::new(),
            slots: vec![Vec::new(); SLOTS.into()].into(),
            packed: None,
            overflow: None,
            last: Round::default(),
        }
    }

    /// Returns the work of each node, and fills in the `division` and the `targets` of the objects.
    pub(super) fn plan(&mut self, objects: &mut Objects, context: Context) -> Plan {
        let now = context.now;
        if self.packed.is_none() {
            self.attendance.resume(objects, now);
        }
        let seats = self.attendance.seats(objects, context);
        if !self.is_current(&seats, objects) {
            self.hand_out(seats, objects);
        }
        let packed = &*self.packed.get_or_insert_default();
        let is_full = packed.values().any(|packed| packed.targets < packed.work.targets.len());
        self.overflow = is_full.then(|| self.overflow.unwrap_or(now));
        let has_lasted = self.overflow.is_some_and(|since| (now - since).abs() >= context.grace);
        // The silence of an agent says nothing about work that has not reached its Lease.
        let agents = objects.leases.iter().filter_map(|lease| {
            if packed.get(&lease.node)?.planned.share != lease.share {
                return None;
            }
            let seat = self.last.seats.get(&lease.node)?;
            Some((lease.node.clone(), hash::check(&seat.agent.uid, "")))
        });
        objects.division = Division { slots: Arc::clone(&self.slots), agents: agents.collect() };
        let targets = self.last.assignments.iter().map(|Assignment { probed, places }| {
            let given = places.iter().filter(|place| place.index < packed[&place.node].targets);
            let mut probed = probed.clone();
            probed.probers = given.map(|place| place.node.clone()).collect();
            probed.agents = objects.division.agents_of(&probed.probers);
            probed.is_left_out = has_lasted && probed.probers.is_empty() && !places.is_empty();
            probed
        });
        objects.targets = targets.collect();
        packed.iter().map(|(node, packed)| (node.clone(), packed.planned.clone())).collect()
    }

    /// Takes in that no object has changed. Returns whether the last plan holds then.
    pub(super) fn rest(&mut self, now: Millis) -> bool {
        if self.attendance.misses_agent() || self.overflow.is_some() {
            return false;
        }
        self.attendance.renew(now);
        true
    }

    /// Whether the work has been divided for these seats, targets and nodes.
    fn is_current(&self, seats: &BTreeMap<ArcStr, Seat>, objects: &Objects) -> bool {
        let Some(packed) = &self.packed else { return false };
        *seats == self.last.seats
            && are_same(&self.last.shared, &objects.shared)
            && self.last.complaints == complaints(objects)
            && packed.len() == objects.nodes.len()
            && objects.nodes.iter().all(|machine| packed.contains_key(&machine.name))
    }

    /// Makes the work of every node.
    fn hand_out(&mut self, seats: BTreeMap<ArcStr, Seat>, objects: &Objects) {
        self.divide(self.members(&seats));
        let ring =
            Ring::new(seats.values().filter(|seat| !seat.is_leaving).map(|seat| &seat.agent));
        let mut works: BTreeMap<_, _> =
            objects.nodes.iter().map(|machine| (machine.name.clone(), Work::default())).collect();
        for (node, work) in &mut works {
            if seats.contains_key(node) {
                work.peers = ring.peers(node, self.peers);
            }
        }
        for (slot, nodes) in (0..).zip(self.slots.iter()) {
            for (nth, node) in nodes.iter().enumerate() {
                let work = works.entry(node.clone()).or_default();
                if nth < self.agents_per_target {
                    work.slots.push(slot);
                }
                work.reported_slots.push(slot);
            }
        }
        let is_ready = |node: &str| seats.get(node).is_some_and(Seat::can_work);
        let mut assignments = Vec::new();
        for shared in &objects.shared {
            let nodes = self.nodes_of(shared, is_ready);
            let target = Target::of(shared).map(Arc::new);
            let mut places = Vec::new();
            for (nth, node) in nodes.into_iter().enumerate() {
                let work = works.entry(node.clone()).or_default();
                // A second agent would repeat the Event.
                if nth == 0
                    && let Some(problems) = &shared.problems
                {
                    work.problems.push(problems.clone());
                }
                places.push(Place { node, index: work.targets.len() });
                if let Some(target) = &target {
                    work.targets.push(Arc::clone(target));
                }
            }
            if let Some(probed) = Probed::of(Arc::clone(shared)) {
                assignments.push(Assignment { probed, places });
            }
        }
        let complaints = complaints(objects);
        for Complaint { slot, problems } in &complaints {
            if let Some(node) = self.slots[usize::from(*slot)].first() {
                works.entry(node.clone()).or_default().problems.push(problems.clone());
            }
        }
        self.packed = Some(pack(works, self.packed.take().unwrap_or_default()));
        self.last = Round { seats, shared: objects.shared.clone(), complaints, assignments };
    }

    /// The nodes that take shares. A node that is leaving does so only if too few others would have to take all.
    fn members(&self, seats: &BTreeMap<ArcStr, Seat>) -> Vec<ArcStr> {
        let nodes_where = |holds: fn(&Seat) -> bool| -> Vec<_> {
            seats.iter().filter(|(_, seat)| holds(seat)).map(|(node, _)| node.clone()).collect()
        };
        let able = nodes_where(Seat::can_work);
        // An agent that is not ready is better than none.
        if able.is_empty() {
            return nodes_where(|seat| seat.agent.takes_work && !seat.is_silent);
        }
        let staying = nodes_where(|seat| seat.can_work() && !seat.is_leaving);
        if staying.len() >= self.agents_per_object.max(able.len() / 2) { staying } else { able }
    }

    /// Gives the slots to these members.
    fn divide(&mut self, members: Vec<ArcStr>) {
        if members == self.members {
            return;
        }
        let candidates: Vec<_> = members.iter().map(Candidate::new).collect();
        let nodes_of = |slot| highest(candidates.iter().copied(), slot, self.agents_per_object);
        self.slots = (0..SLOTS).map(nodes_of).collect();
        self.members = members;
    }

    /// A target that only some nodes reach goes to those, since any other would see it fail.
    fn nodes_of(&self, target: &Shared, is_ready: impl Fn(&str) -> bool) -> Vec<ArcStr> {
        let slot = slot_of(&target.id);
        if target.nodes.is_empty() {
            return self.slots[usize::from(slot)].clone();
        }
        let near = target.nodes.iter().filter(|node| is_ready(node));
        highest(near.map(Candidate::new), slot, self.agents_per_object)
    }
}

impl Packed {
    /// Leaves out the invalid annotations and then the last targets, until it fits.
    fn new(node: &str, work: Work) -> Self {
        let mut kept = work.clone();
        let mut text = work.pack();
        while text.len() > MAX_SIZE && !(kept.problems.is_empty() && kept.targets.is_empty()) {
            if kept.problems.is_empty() {
                kept.targets.truncate(kept.targets.len() * 9 / 10);
            } else {
                kept.problems.clear();
            }
            text = kept.pack();
        }
        let targets = kept.targets.len();
        let omitted = work.targets.len() - targets;
        if omitted > 0 {
            warn!(node, omitted, "The Lease of a node has no room for all its targets");
        }
        Self { work, planned: Planned { text: text.into(), share: kept.share() }, targets }
    }
}

impl<'a> Candidate<'a> {
    fn new(node: &'a ArcStr) -> Self {
        Self { node, hash: hash::check(node, "") }
    }
}

fn complaints(objects: &Objects) -> Vec<Complaint> {
    let watched = objects.owners.iter().filter(|owner| owner.is_watched);
    let each = watched.filter_map(|owner| {
        let problems = owner.problems.clone()?;
        Some(Complaint { slot: slot_of(&owner.key.id().parse().ok()?), problems })
    });
    each.collect()
}

/// The `count` candidates that rank highest for a slot, the highest first.
fn highest<'a>(
    candidates: impl Iterator<Item = Candidate<'a>>,
    slot: Slot,
    count: usize,
) -> Vec<ArcStr> {
    let salt = hash::mix(slot.into());
    let mut best = Vec::<(u64, &ArcStr)>::new();
    for candidate in candidates {
        let rank = hash::mix(candidate.hash ^ salt);
        let place = best.partition_point(|(other, _)| *other > rank);
        if place < count {
            best.insert(place, (rank, candidate.node));
            best.truncate(count);
        }
    }
    best.into_iter().map(|(_, node)| node.clone()).collect()
}

/// Packs only what differs from the `last`.
fn pack(
    works: BTreeMap<ArcStr, Work>,
    mut last: BTreeMap<ArcStr, Packed>,
) -> BTreeMap<ArcStr, Packed> {
    let each = works.into_iter().map(|(node, work)| {
        let known = last.remove(&node).filter(|known| known.work == work);
        let packed = known.unwrap_or_else(|| Packed::new(&node, work));
        (node, packed)
    });
    each.collect()
}
