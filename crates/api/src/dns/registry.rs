//! The store as a [`Directory`].

use std::{cmp::max_by_key, collections::BTreeSet, net::IpAddr, sync::Arc};

use arcstr::ArcStr;

use rollcall_probe::Host;
use rollcall_store::{CheckRef, Checked, Store, row};

use super::{Directory, Health, Instance, Node};

/// All instances on all nodes in the store, with their published health.
#[derive(Debug, Clone)]
pub struct Registered(pub Arc<Store>);

impl Directory for Registered {
    fn is_ready(&self) -> bool {
        !self.0.is_blank()
    }

    fn service(&self, name: &str) -> Vec<Instance> {
        let tables = self.0.read();
        let rows: Vec<_> = tables.checked_service(name).collect();
        let mut found = Vec::with_capacity(rows.len());
        for on_node in rows.chunk_by(|one, other| one.row.node == other.row.node) {
            let Some(row) = tables.node(&on_node[0].row.node) else { continue };
            let (node, health) = (node(row), worst(Health::Passing, tables.node_checks(&row.name)));
            found.extend(on_node.iter().filter_map(|one| instance(one, &node, health)));
        }
        found
    }

    fn node(&self, name: &str) -> Option<Arc<Node>> {
        self.0.read().node(name).map(|row| node(row))
    }

    fn nodes_at(&self, address: IpAddr) -> Vec<ArcStr> {
        let tables = self.0.read();
        let here = tables.nodes().filter(|row| row.address.parse() == Ok(address));
        here.map(|row| row.name.clone()).collect()
    }

    fn services_at(&self, address: IpAddr) -> Vec<ArcStr> {
        let tables = self.0.read();
        let here = tables.services().filter(|row| row.address.parse() == Ok(address));
        let names: BTreeSet<_> = here.map(|row| row.name.clone()).collect();
        names.into_iter().collect()
    }
}

fn worst<'a>(least: Health, checks: impl Iterator<Item = CheckRef<'a>>) -> Health {
    let all = checks.map(|check| health(check.status));
    all.fold(least, |worst, next| max_by_key(worst, next, |health| *health as u8))
}

fn instance(checked: &Checked, node: &Arc<Node>, of_node: Health) -> Option<Instance> {
    let row = &checked.row;
    // An instance whose address DNS cannot express is left out; the node's address would be wrong.
    let address = match &*row.address {
        "" => None,
        text => Some(text.parse().ok()?),
    };
    Some(Instance {
        node: Arc::clone(node),
        address,
        port: row.port,
        tags: Arc::clone(&row.tags),
        health: worst(of_node, checked.checks()),
        weight_passing: weight(row.weights.passing),
        weight_warning: weight(row.weights.warning),
    })
}

const fn health(status: row::Health) -> Health {
    match status {
        row::Health::Passing => Health::Passing,
        row::Health::Warning => Health::Warning,
        row::Health::Critical | row::Health::Other => Health::Critical,
    }
}

pub(super) fn weight(weight: u32) -> u16 {
    u16::try_from(weight).unwrap_or(u16::MAX)
}

fn node(row: &row::Node) -> Arc<Node> {
    let address: Option<Host> = row.address.parse().ok();
    Arc::new(Node { name: row.name.clone(), address, meta: row.meta.clone().unwrap_or_default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_store::WriteError;

    #[tokio::test]
    async fn what_has_an_address_that_is_none_is_not_told_of() {
        let store = Arc::new(Store::in_memory());
        for (id, address) in [("none", ""), ("ip", "10.0.0.1"), ("zone", "fe80::1%eth0")] {
            let shape =
                row::ServiceShape { node: "n".into(), name: "web".into(), ..Default::default() };
            let service = row::Service {
                id: id.into(),
                address: address.into(),
                shape: shape.into(),
                ..row::Service::default()
            };
            let node = row::Node { name: "n".into(), ..row::Node::default() };
            let written = store.write(|tx| {
                tx.put(node);
                tx.put(service);
                Ok::<_, WriteError>(())
            });
            written.await.unwrap();
        }
        let found = Registered(store).service("web");
        let addresses: Vec<_> = found.into_iter().map(|instance| instance.address).collect();
        assert_eq!(addresses, ["10.0.0.1".parse().ok(), None]);
    }
}
