//! Sidecar proxies, which services register along with themselves, and their default ports.

use rollcall_definition::sidecar_id;
use rollcall_store::{Tables, row::Service};

/// The range from which Consul assigns their ports.
pub(super) const PORTS: std::ops::RangeInclusive<u16> = 21_000..=21_255;

/// The port of a proxy: its current one, or the first in Consul's range that no instance uses. Call
/// it in the transaction that registers the proxy, or another one may get the same port.
pub(super) fn port(tables: &Tables, node: &str, id: &str) -> u16 {
    if let Some(existing) = tables.instance(node, id) {
        return existing.port;
    }
    let mut is_taken = vec![false; PORTS.len()];
    for row in tables.each_instance_on(node).filter(|row| PORTS.contains(&row.port)) {
        is_taken[usize::from(row.port - PORTS.start())] = true;
    }
    PORTS.zip(is_taken).find(|(_, is_taken)| !is_taken).map_or(0, |(port, _)| port)
}

/// The id of the proxy that was registered along with an instance, if it is still there.
pub(super) fn of(tables: &Tables, node: &str, id: &str) -> Option<String> {
    let sidecar = sidecar_id(id);
    tables.instance(node, &sidecar).is_some_and(is_marked).then_some(sidecar)
}

/// The same for an instance that has been deregistered for being critical.
pub(super) fn deregistered_with(tables: &Tables, id: &str) -> Option<String> {
    let sidecar = sidecar_id(id);
    let tombstone = tables.tombstone(&sidecar).filter(|existing| !existing.is_spent);
    tombstone.is_some_and(|existing| is_marked(&existing.service)).then_some(sidecar)
}

fn is_marked(row: &Service) -> bool {
    row.extras.as_ref().is_some_and(|extras| extras.is_sidecar)
}
