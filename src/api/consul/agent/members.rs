//! The daemons of a cluster, as Consul's members.

use serde_json::{Value, json};

use crate::{
    agent::{CONSUL_VERSION, SERVER_PORT},
    cluster::{
        Cluster,
        member::{Member, State},
    },
    runtime::build,
    store::{folded, row::Node},
};

/// The port for gossip between members. Nothing listens on it.
pub(super) const SERF_PORT: u16 = 8301;

// Serf's statuses.
const ALIVE: u8 = 1;
const LEAVING: u8 = 2;
const LEFT: u8 = 3;
const FAILED: u8 = 4;

/// All members by name, as they were last seen. This daemon is always among them.
pub(super) fn all(cluster: &Cluster, datacenter: &str) -> Vec<Value> {
    let (own, members) = (cluster.members.own(), cluster.members.watch().borrow().clone());
    let is_other = |member: &&Member| folded(&member.name) != folded(&own.name);
    let alive = members.alive.iter().filter(is_other).chain([&own]);
    let alive = alive.map(|it| (it, if it.state == State::Active { ALIVE } else { LEAVING }));
    let failed = members.failed.iter().filter(is_other);
    let failed = failed.map(|it| (it, if it.has_left { LEFT } else { FAILED }));
    let mut all: Vec<_> = alive.chain(failed).collect();
    all.sort_by(|one, other| one.0.name.cmp(&other.0.name));
    all.into_iter().map(|(it, status)| shown(it, status, datacenter)).collect()
}

/// This daemon as a member.
pub(super) fn own(cluster: &Cluster, datacenter: &str) -> Value {
    let own = cluster.members.own();
    shown(&own, if own.state == State::Active { ALIVE } else { LEAVING }, datacenter)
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
