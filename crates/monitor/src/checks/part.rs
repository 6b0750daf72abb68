//! Instances that are not replicas: the ports of one host in a service that lists no instances, and the nodes of a
//! cluster. They are parts of one whole, which counts as a single instance and fails if any part does.

use arcstr::ArcStr;

use rollcall_model::{compact::Pairs, hash};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The same for all parts of a whole, and for no other instance of their service.
    pub whole: u64,
    /// What people call it, such as `wiki.example.org:22` or `node n1`.
    pub name: ArcStr,
}

impl Part {
    /// The metadata key that makes an instance a part of its host. Its value is `HOST:PORT`.
    pub const KEY: &str = "rollcall_part";

    /// That of an instance with this metadata. Each `node` of a cluster has a whole of its own.
    pub fn of_host(node: &str, meta: &Pairs) -> Option<Self> {
        let name = meta.get(Self::KEY)?;
        Some(Self { whole: hash::check(node, name.rsplit_once(':')?.0), name: name.clone() })
    }

    pub fn of_node(node: &str) -> Self {
        Self { whole: 0, name: arcstr::format!("node {node}") }
    }
}
