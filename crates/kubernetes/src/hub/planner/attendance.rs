//! Which nodes count as having an agent.
//!
//! For a while, an agent that is away or starting counts as ready, so that its restart moves no work.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use rollcall_judge::{
    incident::Millis,
    workload::node::{Mark, Status},
};

use crate::{
    agents::Agent,
    hub::objects::{Context, Objects},
};

/// How long a node keeps its share without a ready agent.
const ABSENCE: Millis = 60_000;

/// The nodes that have a ready agent, or have just had one.
#[derive(Debug, Default)]
pub(super) struct Attendance {
    present: BTreeMap<ArcStr, Presence>,
    /// Whether one of these nodes has no ready agent.
    misses_agent: bool,
}

#[derive(Debug)]
struct Presence {
    /// Until when the node counts as having a ready agent.
    until: Millis,
    /// The UID of its last ready agent; empty if only its Lease tells that it had one.
    uid: ArcStr,
}

/// A node that has an agent, or has just had one.
#[derive(Debug, PartialEq)]
pub(super) struct Seat {
    pub(super) agent: Agent,
    /// Whether its kubelet has stopped reporting.
    pub(super) is_silent: bool,
    /// Whether it is cordoned, or about to be removed.
    pub(super) is_leaving: bool,
}

impl Attendance {
    /// Goes on from the Leases, so that a share outlasts its agent at a new hub too.
    pub(super) fn resume(&mut self, objects: &Objects, now: Millis) {
        for lease in objects.leases.iter().filter(|lease| lease.share != 0) {
            let presence = Presence { until: now + ABSENCE, uid: ArcStr::new() };
            self.present.insert(lease.node.clone(), presence);
        }
    }

    /// Takes in the agents' pods, and returns the seats by node.
    pub(super) fn seats(&mut self, objects: &Objects, context: Context) -> BTreeMap<ArcStr, Seat> {
        let until = context.now + ABSENCE;
        let mut pods = BTreeMap::<&str, &Agent>::new();
        for pod in &objects.agents {
            // During a rollout with surge, a node has two.
            let known = pods.entry(&pod.node).or_insert(pod);
            if pod.is_ready {
                *known = pod;
                self.present.insert(pod.node.clone(), Presence { until, uid: pod.uid.clone() });
            }
        }
        self.present.retain(|_, presence| (context.now..=until).contains(&presence.until));
        self.misses_agent =
            self.present.keys().any(|node| pods.get(&**node).is_none_or(|pod| !pod.is_ready));
        let seats = objects.nodes.iter().filter_map(|machine| {
            let pod = pods.get(&*machine.name);
            let presence = self.present.get(&machine.name);
            let uid = pod.map(|pod| &pod.uid).or(presence.map(|presence| &presence.uid))?;
            // After an outage, a kubelet may only not have reached the API server yet.
            let is_silent = machine.node.status == Status::Silent && !context.is_after_outage();
            let agent = Agent {
                node: machine.name.clone(),
                uid: uid.clone(),
                address: pod.and_then(|pod| pod.address),
                is_ready: presence.is_some() && !is_silent,
                has_host_network: false,
                takes_work: pod.is_none_or(|pod| pod.takes_work),
            };
            let is_leaving = machine.node.mark != Mark::None;
            Some((machine.name.clone(), Seat { agent, is_silent, is_leaving }))
        });
        seats.collect()
    }

    /// Whether a node is waiting for its agent, so that time alone may change the seats.
    pub(super) const fn misses_agent(&self) -> bool {
        self.misses_agent
    }

    /// Takes in that all agents are still ready.
    pub(super) fn renew(&mut self, now: Millis) {
        for presence in self.present.values_mut() {
            presence.until = now + ABSENCE;
        }
    }
}

impl Seat {
    pub(super) const fn can_work(&self) -> bool {
        self.agent.is_ready && self.agent.takes_work
    }
}
