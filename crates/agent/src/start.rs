//! Takes up what the store has when the daemon starts.

use std::net::IpAddr;

use arcstr::ArcStr;

use rollcall_monitor::events;
use rollcall_store::{
    CheckRef, Key, Tx, WriteError, folded,
    row::{Check, Coordinate, Note, Session, Tombstone},
};

use super::{ALIVE, Agent, maintain, notes, rows, ttl_clock};

impl Agent {
    /// Restores the event log from the stored transitions, and with it which checks are flapping.
    pub fn recall(&self, events: &events::Log) {
        events.resume(self.history.load());
        self.publisher.holds.relive(&events.after(0));
    }

    /// Writes the daemon's own node to the store. From then on the registry can be read.
    pub async fn start(&self, address: IpAddr) -> Result<(), WriteError> {
        let node = self.node();
        self.restore_maintenance();
        let maintenance = self.local.check_table.node_maintenance();
        let written = self
            .local
            .store
            .write(|tx| {
                let id = tx.note(rows::NODE_ID).map(|note| note.text.clone());
                let id = id.unwrap_or_else(|| uuid::Uuid::new_v4().to_string().into());
                tx.put(Note { name: rows::NODE_ID.into(), text: id.clone(), ..Note::default() });
                let of_id = tx.nodes().filter(|other| other.id == id && other.name != *node);
                let former: Vec<_> = of_id.map(|other| other.name.clone()).collect();
                tx.put(rows::own_node(node, id, address));
                for name in &former {
                    take_along(tx, name, node);
                }
                tx.put(rows::own_service(node));
                let alive = rows::alive(node, tx.now());
                let since = tx.check(node, ALIVE).map_or(alive.since, |existing| existing.since);
                tx.put(Check { since, ..alive });
                maintain::put(tx, node, "", maintenance.as_ref());
                drop_stray_notes(tx, node);
                notes::publish_pending_output(tx, node);
                self.ttl_clock.recall(tx, node);
                Ok::<_, WriteError>(())
            })
            .await;
        match written {
            // Its rows from the last run will do, and people need the probes more than these changes.
            Err(error) if self.local.store.read().node(node).is_some() => {
                let error = &error as &dyn std::error::Error;
                tracing::warn!(
                    error,
                    "Cannot update this node in the registry; it stays as it was"
                );
            }
            written => written?,
        }
        self.publisher.holds.recall(&self.local.store.read(), node);
        Ok(())
    }
}

/// After the daemon has been renamed, moves everything registered under its former name.
fn take_along(tx: &mut Tx<'_>, former: &ArcStr, node: &ArcStr) {
    let services: Vec<_> = tx.each_instance_on(former).cloned().collect();
    let checks: Vec<_> = tx.each_check_on(former).map(CheckRef::unpack).collect();
    let sessions: Vec<_> =
        tx.sessions().filter(|s| s.node.eq_ignore_ascii_case(former)).cloned().collect();
    let coordinates: Vec<_> = tx.coordinates_of(former).cloned().collect();
    let tombstones = tx.tombstones().filter(|gone| gone.service.node == *former);
    let tombstones: Vec<_> = tombstones.cloned().collect();
    for row in services {
        tx.put(row.on(node));
    }
    for row in checks {
        tx.put(row.on(node));
    }
    for row in sessions {
        tx.put(Session { node: node.clone(), ..Session::clone(&row) });
    }
    for row in coordinates {
        tx.put(Coordinate { node: node.clone(), ..Coordinate::clone(&row) });
    }
    for row in tombstones {
        let Tombstone { service, checks, .. } = Tombstone::clone(&row);
        let checks = checks.into_iter().map(|check| check.on(node)).collect();
        let service = service.on(node);
        tx.put(Tombstone { service, checks, ..Tombstone::clone(&row) });
    }
    // Names that differ only in case belong to the same node.
    if folded(former) != folded(node) {
        tx.delete(Key::Node(former.clone()));
    }
}

/// Deletes notes about checks that no longer exist.
fn drop_stray_notes(tx: &mut Tx<'_>, node: &str) {
    for kind in [notes::MARK, ttl_clock::LAST_HEARTBEAT, notes::PENDING_OUTPUT] {
        let marks = tx.notes(kind).map(|mark| mark.name.clone());
        let stray = marks.filter(|name| {
            let id = name.strip_prefix(kind).unwrap_or_default();
            tx.check_ref(node, id).is_none()
        });
        for name in stray.collect::<Vec<_>>() {
            tx.delete(Key::Note(name));
        }
    }
}
