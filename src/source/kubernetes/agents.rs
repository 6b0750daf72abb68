//! The agents of the cluster: which share the targets that belong to no node, and which this one
//! probes to learn whether their nodes can be reached.

use std::{
    collections::{BTreeSet, BinaryHeap},
    net::IpAddr,
    time::Duration,
};

use arcstr::ArcStr;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{
    annotations::Tuning,
    check::{self, Draft, Timing},
    config::{AGENTS, PEERS},
    gate,
    service::Shared,
};
use crate::{
    model::hash,
    monitor::checks::discovered::{KIND, PEER_NODE, SOURCE_NODE, UID},
    probe::{
        Host,
        kubernetes::{Action, Destination, HttpGet},
    },
    source::{
        Discovered,
        sharding::{self, Sharding},
    },
};

/// An agent probes at most this many times as many peers as it should, if some are not ready.
const MAX_PEERS_FACTOR: usize = 4;

/// What is kept of an agent's pod that is not being deleted.
#[derive(Debug, PartialEq)]
pub(super) struct Agent {
    pub(super) node: ArcStr,
    pub(super) uid: String,
    /// Its address, while its containers run. What a node that is cut off has last reported stays.
    address: Option<IpAddr>,
    pub(super) is_ready: bool,
    pub(super) has_host_network: bool,
}

impl Agent {
    pub(super) fn of(pod: &Pod) -> Option<Self> {
        let spec = pod.spec.as_ref().filter(|_| pod.metadata.deletion_timestamp.is_none())?;
        let status = pod.status.as_ref()?;
        let mut containers = status.container_statuses.iter().flatten();
        let is_running = status.phase.as_deref() == Some("Running")
            && containers.all(|of| of.state.as_ref().is_some_and(|state| state.running.is_some()));
        Some(Self {
            node: spec.node_name.as_deref()?.into(),
            uid: pod.uid()?,
            address: status.pod_ip.as_ref().filter(|_| is_running).and_then(|ip| ip.parse().ok()),
            is_ready: gate::holds(pod, "Ready"),
            has_host_network: spec.host_network == Some(true),
        })
    }
}

/// Divides shared targets among the ready agents. This one takes part anyway if none is ready or it
/// does not find itself, since nobody might probe them otherwise.
pub(super) fn sharding(agents: &[&Agent], own: &ArcStr, replicas: usize) -> Sharding {
    let ready = agents.iter().filter(|agent| agent.is_ready);
    let mut members: Vec<_> = ready.map(|agent| agent.node.clone()).collect();
    if members.is_empty() || agents.iter().all(|agent| agent.node != *own) {
        members.push(own.clone());
    }
    members.sort_unstable();
    members.dedup();
    Sharding { own: own.clone(), members, replicas }
}

/// Whether this agent probes a target. One that only some nodes reach is divided among their ready
/// agents, since any other would see it fail.
pub(super) fn owns(target: &Shared, agents: &[&Agent], sharding: &Sharding) -> bool {
    if target.nodes.is_empty() {
        return sharding.owns(&target.id);
    }
    let near = agents.iter().filter(|agent| agent.is_ready && target.nodes.contains(&agent.node));
    let members = near.map(|agent| agent.node.clone()).collect::<BTreeSet<_>>();
    let (own, replicas) = (sharding.own.clone(), sharding.replicas);
    Sharding { own, members: members.into_iter().collect(), replicas }.owns(&target.id)
}

/// The ready agents for which [`owns`] holds, one for each node.
pub(super) fn probers<'a>(
    target: &Shared,
    agents: &[&'a Agent],
    replicas: usize,
) -> Vec<&'a Agent> {
    let is_near = |it: &Agent| target.nodes.is_empty() || target.nodes.contains(&it.node);
    let able = agents.iter().enumerate().filter(|(_, it)| it.is_ready && is_near(it));
    let mut ranked: BinaryHeap<_> =
        able.map(|(at, it)| (sharding::rank(&it.node, &target.id), at)).collect();
    let mut chosen = Vec::<&Agent>::new();
    while let Some((_, at)) = ranked.pop().filter(|_| chosen.len() < replicas) {
        chosen.push(agents[at]);
        chosen.dedup_by(|one, other| one.node == other.node);
    }
    chosen
}

/// The agents that this one probes: those that follow it on a ring, up to the `count`th that is ready.
/// So every agent is probed by `count` ready ones, also next to others that are cut off.
pub(super) fn peers<'a>(agents: &[&'a Agent], own: &str, count: usize) -> Vec<&'a Agent> {
    let position = |node: &str| hash::check(node, PEERS);
    let others = agents.iter().filter(|agent| agent.node != own && agent.address.is_some());
    let mut ring: Vec<_> = others.copied().collect();
    ring.sort_by_cached_key(|agent| {
        (position(&agent.node).wrapping_sub(position(own)), !agent.is_ready)
    });
    // During a rollout with surge, a node has two.
    ring.dedup_by(|later, first| later.node == first.node);
    let mut ready = 0;
    let wanted = ring.into_iter().take(count * MAX_PEERS_FACTOR).take_while(|agent| {
        let is_wanted = ready < count;
        ready += usize::from(agent.is_ready);
        is_wanted
    });
    wanted.collect()
}

/// A peer as an instance, whose `listen.metrics` has this port.
pub(super) fn peer(agent: &Agent, own: &str, port: u16) -> Option<Discovered> {
    let draft = Draft {
        id: "peer".to_owned(),
        action: Action::Http(HttpGet { path: "/-/healthy".to_owned(), ..HttpGet::default() }),
        port,
        timing: Timing { interval: Duration::from_secs(5), ..Timing::default() },
    };
    let checks = draft.at(&[Host::Ip(agent.address?)], Destination::Assigned, &Tuning::default());
    let meta = [(KIND, "Node"), (PEER_NODE, &*agent.node), (SOURCE_NODE, own), (UID, &agent.uid)];
    let id = format!("{}.peer", agent.node);
    let registration = check::registration(AGENTS, &id, PEERS, &meta, checks.ok()?)?;
    Some(Discovered { registration, graces: Vec::new(), revision: agent.is_ready.into() })
}
