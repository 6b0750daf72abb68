//! Sidecar proxies, which services register along with themselves, and their default ports.

use std::collections::HashSet;

use crate::{
    source::consul::sidecar_id,
    store::{Tables, row::Service},
};

/// The range from which Consul assigns their ports.
pub(super) const PORTS: std::ops::RangeInclusive<u16> = 21_000..=21_255;

/// The port of a proxy: its current one, or the first in Consul's range that no instance uses. Call
/// it in the transaction that registers the proxy, or another one may get the same port.
pub(super) fn port(tables: &Tables, node: &str, id: &str) -> u16 {
    let existing = tables.instance(node, id).map(|existing| existing.port);
    let taken: HashSet<u16> = tables.each_instance_on(node).map(|row| row.port).collect();
    existing.or_else(|| PORTS.into_iter().find(|port| !taken.contains(port))).unwrap_or(0)
}

/// The id of the proxy that was registered along with an instance, if it is still there.
pub(super) fn of(tables: &Tables, node: &str, id: &str) -> Option<String> {
    let sidecar = sidecar_id(id);
    tables.instance(node, &sidecar).is_some_and(is_marked).then_some(sidecar)
}

/// The same for an instance that has been deregistered for being critical.
pub(super) fn buried_with(tables: &Tables, id: &str) -> Option<String> {
    let sidecar = sidecar_id(id);
    let tombstone = tables.tombstone(&sidecar).filter(|existing| !existing.is_spent);
    tombstone.is_some_and(|existing| is_marked(&existing.service)).then_some(sidecar)
}

fn is_marked(row: &Service) -> bool {
    row.extras.as_ref().is_some_and(|extras| extras.is_sidecar)
}
