//! All rows of one moment, for a snapshot.

use std::iter;

use super::{NodeEntry, Tables};
use crate::row::Row;

impl Tables {
    /// All rows, in an order in which they can be inserted again. Nothing can be written during the
    /// call, so checks, of which there are many, are only unpacked as they are read.
    pub(crate) fn all(&self) -> impl Iterator<Item = Row> + use<> {
        let nodes: Vec<_> = self.nodes().cloned().map(Row::Node).collect();
        let mut instances = Vec::with_capacity(self.count().services);
        instances.extend(self.instances.values().cloned());
        let instances = instances.into_iter().flat_map(|instance| {
            let checks: Vec<Row> = instance.checks().map(|check| check.unpack().into()).collect();
            iter::once(instance.row.into()).chain(checks)
        });
        let own = self.nodes.values().flat_map(NodeEntry::own_checks);
        let others: Vec<_> = (own.map(|check| check.unpack().into()))
            .chain(self.pairs.values().cloned().map(Row::Pair))
            .chain(self.sessions.values().cloned().map(Row::Session))
            .chain(self.tombstones.values().cloned().map(Row::Tombstone))
            .chain(self.notes.values().cloned().map(Row::Note))
            .chain(self.coordinates.values().cloned().map(Row::Coordinate))
            .collect();
        nodes.into_iter().chain(instances).chain(others)
    }
}
