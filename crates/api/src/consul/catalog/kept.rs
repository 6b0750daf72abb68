//! Rows of our own node that the agent is responsible for.
//!
//! They cannot be changed or removed through the catalog, neither directly nor in a transaction.
//! The one exception is the tags of an instance with `EnableTagOverride`.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_agent::{ALIVE, CONSUL};
use rollcall_store::{
    Tables, folded,
    row::{Check, Node, Service},
};

/// Our own node, if it is the one with this name.
pub(in crate::consul) fn node(tables: &Tables, own: &str, name: &str) -> Option<Arc<Node>> {
    tables.node(name).filter(|_| folded(name) == folded(own)).cloned()
}

/// The instance with this id, if our agent is responsible for it.
pub(in crate::consul) fn service(
    tables: &Tables,
    own: &str,
    node: &str,
    id: &str,
) -> Option<Service> {
    let is_kept = |row: &&Service| row.origin.is_local() || id == CONSUL;
    let existing = tables.instance(node, id).filter(|_| folded(node) == folded(own));
    existing.filter(is_kept).cloned()
}

/// The check with this id, if our agent is responsible for it.
pub(in crate::consul) fn check(tables: &Tables, own: &str, node: &str, id: &str) -> Option<Check> {
    let is_kept = |row: &Check| row.origin.is_local() || id == ALIVE;
    let existing = tables.check(node, id).filter(|_| folded(node) == folded(own));
    existing.filter(is_kept)
}

/// The instance with these tags if it has `EnableTagOverride`, else unchanged.
pub(in crate::consul) fn tagged(existing: &Service, tags: Arc<[ArcStr]>) -> Service {
    let mut row = existing.clone();
    if existing.extras.as_ref().is_some_and(|extras| extras.enable_tag_override) {
        Arc::make_mut(&mut row.shape).tags = tags;
    }
    row
}
