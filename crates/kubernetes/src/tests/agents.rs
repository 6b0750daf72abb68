//! Which agents share the work, and which probe each other.

use super::*;
use crate::{
    agents::{Agent, Peer, Ring, owns, sharding},
    annotations::Tuning,
    profile::PartialProfile,
    service::Shared,
};

fn agent(node: usize, is_ready: bool) -> Agent {
    let pod = json!({
        "metadata": { "uid": node.to_string() },
        "spec": { "nodeName": format!("node{node}"), "containers": [] },
        "status": {
            "phase": "Running", "podIP": format!("10.244.{node}.2"),
            "conditions": [{ "type": "Ready", "status": if is_ready { "True" } else { "False" } }],
        },
    });
    Agent::of(&object(pod, &json!({}))).unwrap()
}

#[test]
fn shared_targets_go_to_ready_agents_and_never_to_nobody() {
    let members = |agents: &[Agent]| {
        sharding(&agents.iter().collect::<Vec<_>>(), &"node1".into(), 1).members.join(" ")
    };
    assert_eq!(members(&[agent(1, true), agent(2, true), agent(3, false)]), "node1 node2");
    assert_eq!(members(&[agent(1, false), agent(2, true)]), "node2");
    assert_eq!(members(&[agent(1, false), agent(2, false)]), "node1");
    assert_eq!(members(&[agent(2, true)]), "node1 node2");
}

#[test]
fn every_agent_has_as_many_ready_observers_also_when_a_third_is_cut_off() {
    for (size, all_are_ready) in [(2, true), (3, true), (60, true), (60, false)] {
        let all: Vec<_> =
            (0..size).map(|node| agent(node, all_are_ready || node % 3 != 0)).collect();
        let all: Vec<_> = all.iter().collect();
        let ready = all.iter().filter(|agent| agent.is_ready);
        let ring = Ring::new(all.iter().copied());
        let probed: Vec<_> = ready.map(|observer| ring.peers(&observer.node, 3)).collect();
        assert!(probed.iter().all(|peers| peers.len() <= if all_are_ready { 3 } else { 12 }));
        for agent in &all {
            let is_it = |peer: &&Peer| peer.node == agent.node;
            let observers = probed.iter().flatten().filter(is_it).count();
            assert_eq!(observers, 3.min(size - 1), "{} of {size}", agent.node);
        }
    }
}

#[test]
fn a_target_that_only_some_nodes_reach_is_probed_from_one_of_them() {
    let all = [agent(1, true), agent(2, true), agent(3, true), agent(4, false)];
    let all: Vec<_> = all.iter().collect();
    for number in 0..20 {
        let probers = |nodes: &[&str]| {
            let id = format!("service-{number}").parse().unwrap();
            let nodes = nodes.iter().map(|&node| node.into()).collect();
            let target = Shared {
                id,
                namespace: "shop".into(),
                profile: PartialProfile::default(),
                tuning: Tuning::default(),
                instance: None,
                checks: Vec::new(),
                problems: None,
                balancer: None,
                nodes,
                backends: [].into(),
                created: 0,
            };
            let own = all.iter().filter(|it| owns(&target, &all, &sharding(&all, &it.node, 1)));
            own.map(|agent| agent.node.as_str()).collect::<Vec<_>>()
        };
        assert_eq!(probers(&[]).len(), 1);
        assert_eq!(probers(&["node2", "node4"]), ["node2"]);
        assert!(matches!(probers(&["node1", "node3"])[..], ["node1" | "node3"]));
        assert_eq!(probers(&["node4"]), [""; 0]);
    }
}
