//! The agents of the cluster: which share the targets that belong to no node, and which this one
//! probes to learn whether their nodes can be reached.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use arcstr::ArcStr;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};

use rollcall_model::hash;
use rollcall_monitor::checks::discovered::{KIND, PEER_NODE, SOURCE_NODE, UID};
use rollcall_probe::{
    Host,
    kubernetes::{Action, Destination, HttpGet},
};
use rollcall_source::{
    Discovered,
    kubernetes::{AGENTS, PEERS, REPORT_LEASE},
    sharding::Sharding,
};

use super::{
    annotations::Tuning,
    check::{self, Draft, Timing},
    gate,
    service::Shared,
};

/// An agent probes at most this many times as many peers as it should, if some are not ready.
const MAX_PEERS_FACTOR: usize = 4;

/// What is kept of an agent's pod that is not being deleted.
#[derive(Debug, PartialEq)]
pub(super) struct Agent {
    pub(super) node: ArcStr,
    pub(super) uid: ArcStr,
    /// Its address, while its containers run. What a node that is cut off has last reported stays.
    pub(super) address: Option<IpAddr>,
    pub(super) is_ready: bool,
    pub(super) has_host_network: bool,
    /// Whether it takes work from a hub, which one of an earlier release does not.
    pub(super) takes_work: bool,
}

/// An agent as those know it that probe it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Peer {
    pub(super) node: ArcStr,
    uid: ArcStr,
    address: IpAddr,
    /// Has it probed at once when that changes.
    #[serde(skip)]
    is_ready: bool,
}

/// Agents in the order of a hash of their nodes, one for each.
pub(super) struct Ring<'a>(Vec<(u64, &'a Agent)>);

impl Agent {
    pub(super) fn of(pod: &Pod) -> Option<Self> {
        let spec = pod.spec.as_ref().filter(|_| pod.metadata.deletion_timestamp.is_none())?;
        let status = pod.status.as_ref()?;
        let mut containers = status.container_statuses.iter().flatten();
        let is_running = status.phase.as_deref() == Some("Running")
            && containers.all(|of| of.state.as_ref().is_some_and(|state| state.running.is_some()));
        let mut env = spec.containers.iter().flat_map(|it| it.env.iter().flatten());
        Some(Self {
            takes_work: env.any(|it| it.name == REPORT_LEASE),
            node: spec.node_name.as_deref()?.into(),
            uid: pod.uid()?.into(),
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

impl<'a> Ring<'a> {
    pub(super) fn new(agents: impl Iterator<Item = &'a Agent>) -> Self {
        let mut ring: Vec<_> = agents.map(|it| (hash::check(&it.node, PEERS), it)).collect();
        ring.sort_by_key(|(position, agent)| (*position, !agent.is_ready));
        // During a rollout with surge, a node has two.
        ring.dedup_by(|later, first| later.1.node == first.1.node);
        Self(ring)
    }

    /// The agents that the one of a node probes: those that follow it, up to the `count`th that is ready.
    /// So every agent is probed by `count` ready ones, also next to others that are cut off.
    pub(super) fn peers(&self, own: &str, count: usize) -> Vec<Peer> {
        let position = hash::check(own, PEERS);
        let (before, after) = self.0.split_at(self.0.partition_point(|it| it.0 < position));
        let others = after.iter().chain(before).map(|it| it.1).filter(|it| it.node != own);
        let mut ready = 0;
        let wanted = others.take(count * MAX_PEERS_FACTOR).take_while(|agent| {
            let is_wanted = ready < count;
            ready += usize::from(agent.is_ready);
            is_wanted
        });
        let peer = |it: &Agent| {
            let (node, uid) = (it.node.clone(), it.uid.clone());
            Some(Peer { node, uid, address: it.address?, is_ready: it.is_ready })
        };
        wanted.filter_map(peer).collect()
    }
}

impl Peer {
    /// Its `listen.metrics` has this port.
    pub(super) fn instance(&self, own: &str, port: u16) -> Option<Discovered> {
        let draft = Draft {
            id: "peer".to_owned(),
            action: Action::Http(HttpGet { path: "/-/healthy".to_owned(), ..HttpGet::default() }),
            port,
            timing: Timing { interval: Duration::from_secs(5), ..Timing::default() },
            is_kubelets: false,
        };
        let checks = draft.at(&[Host::Ip(self.address)], Destination::Assigned, &Tuning::default());
        let checks = checks.ok()?.into_iter().map(|it| it.0).collect();
        let meta = [(KIND, "Node"), (PEER_NODE, &*self.node), (SOURCE_NODE, own), (UID, &self.uid)];
        let id = format!("{}.peer", self.node);
        let registration = check::registration(AGENTS, &id, PEERS, &meta, checks)?;
        Some(Discovered { registration, graces: Vec::new(), revision: self.is_ready.into() })
    }
}
