//! The daemons of a cluster, as Consul's members.

use serde_json::{Value, json};

use rollcall_agent::{CONSUL_VERSION, SERVER_PORT};
use rollcall_cluster::{
    Cluster,
    member::{Member, Members, State},
};
use rollcall_runtime::build;
use rollcall_store::{folded, row::Node};

/// The port for gossip between members. Nothing listens on it.
pub(super) const SERF_PORT: u16 = 8301;

// Serf's statuses.
const ALIVE: u8 = 1;
const LEAVING: u8 = 2;
const LEFT: u8 = 3;
const FAILED: u8 = 4;

/// All members by name, as they were last seen.
pub(super) fn all(cluster: &Cluster, datacenter: &str) -> Vec<Value> {
    let ((own, status), members) = (own_status(cluster), cluster.members.watch().borrow().clone());
    let all = listed((&own, status), &members);
    all.into_iter().map(|(it, status)| shown(it, status, datacenter)).collect()
}

/// This daemon as a member.
pub(super) fn own(cluster: &Cluster, datacenter: &str) -> Value {
    let (own, status) = own_status(cluster);
    shown(&own, status, datacenter)
}

/// A daemon that is kept out of the cluster counts as failed.
fn own_status(cluster: &Cluster) -> (Member, u8) {
    let own = cluster.members.own();
    let status = if cluster.members.exclusion().is_some() { FAILED } else { living(&own) };
    (own, status)
}

fn living(member: &Member) -> u8 {
    if member.state == State::Active { ALIVE } else { LEAVING }
}

/// Each name occurs once. This daemon stands for its own, unless it is kept out and another has it.
fn listed<'a>((own, status): (&'a Member, u8), members: &'a Members) -> Vec<(&'a Member, u8)> {
    let is_other = |member: &&Member| folded(&member.name) != folded(&own.name);
    let is_own = |it: &Member| it.id == own.id && it.address == own.address && it.port == own.port;
    let holder = members.alive.iter().find(|it| !is_other(it));
    let namesake = holder.filter(|it| status == FAILED && !is_own(it));
    let alive = members.alive.iter().filter(is_other).chain(namesake).map(|it| (it, living(it)));
    let failed = members.failed.iter().filter(is_other);
    let failed = failed.map(|it| (it, if it.has_left { LEFT } else { FAILED }));
    let mut all: Vec<_> =
        alive.chain(failed).chain(namesake.is_none().then_some((own, status))).collect();
    all.sort_by(|one, other| one.0.name.cmp(&other.0.name));
    all
}

fn shown(of: &Member, status: u8, datacenter: &str) -> Value {
    let (name, id, address) = (of.name.clone(), of.id.clone(), of.address.to_string().into());
    let mut shown = member(&Node { name, id, address, ..Node::default() }, datacenter);
    shown["Status"] = json!(status);
    shown["Tags"]["zone"] = json!(&*of.zone);
    shown["Tags"]["rollcall"] = json!(&*of.version);
    shown["Tags"]["http_port"] = json!(of.port.to_string());
    shown
}

pub(super) fn member(node: &Node, datacenter: &str) -> Value {
    json!({
        "Name": &*node.name,
        "Addr": &*node.address,
        "Port": SERF_PORT,
        "Tags": {
            "acls": "0",
            "bootstrap": "1",
            "build": format!("{CONSUL_VERSION}:{}", build::REVISION),
            "dc": datacenter,
            "id": &*node.id,
            "port": SERVER_PORT.to_string(),
            "raft_vsn": "3",
            "role": "consul",
            "segment": "",
            "vsn": "2",
            "vsn_max": "3",
            "vsn_min": "2",
        },
        "Status": 1,
        "ProtocolMin": 1,
        "ProtocolMax": 5,
        "ProtocolCur": 2,
        "DelegateMin": 2,
        "DelegateMax": 5,
        "DelegateCur": 4,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(name: &str, host: u8) -> Member {
        Member {
            name: name.into(),
            id: "id".into(),
            address: [10, 0, 0, host].into(),
            port: 8500,
            zone: "a".into(),
            state: State::Active,
            version: "1".into(),
            has_left: false,
            lease: 0,
        }
    }

    #[test]
    fn a_daemon_that_is_kept_out_is_no_living_member() {
        let (own, namesake, other) = (at("a", 1), at("A", 2), at("b", 3));
        for (status, holder, expected) in [
            (FAILED, Some(&namesake), (&namesake, ALIVE)),
            (FAILED, Some(&own), (&own, FAILED)),
            (FAILED, None, (&own, FAILED)),
            // It has joined, and its view is behind.
            (ALIVE, Some(&namesake), (&own, ALIVE)),
            (ALIVE, None, (&own, ALIVE)),
        ] {
            let alive = holder.into_iter().chain([&other]).cloned().collect();
            let members = Members { alive, ..Members::default() };
            assert_eq!(listed((&own, status), &members), [expected, (&other, ALIVE)]);
        }
    }
}
