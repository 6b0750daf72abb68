//! Keeps what heartbeats report until consumers see it.
//!
//! A client that got its answer relies on its output being kept. But consumers see a new output only
//! every few seconds while the status stays the same ([`super::publish`]), so until then it is stored
//! in a note, which wakes no reader. Should the daemon be killed meanwhile, the next one publishes it.
//! The same goes for the last output of a probe in favour of a status, if later ones are not.

use std::time::Duration;

use arcstr::ArcStr;

use super::{Agent, rows};
use crate::{model::CheckKey, store::{Key, Tx, WriteError, row::{Check, Note}}};

/// The prefix of notes with the output of a heartbeat.
pub(super) const PENDING_OUTPUT: &str = "said/";

fn name(check: &str) -> ArcStr {
    format!("{PENDING_OUTPUT}{check}").into()
}

/// Forgets the output of a heartbeat, because consumers see it or because the check is gone.
pub(super) fn forget(tx: &mut Tx<'_>, check: &str) {
    tx.delete(Key::Note(name(check)));
}

/// Keeps what a check has said until consumers see it.
pub(super) fn keep(tx: &mut Tx<'_>, check: &str, text: &str) {
    tx.put(Note { name: name(check), text: text.into(), ..Note::default() });
}

impl Agent {
    /// Stores a heartbeat: what the check says now, unless its row shows that already, and when it was
    /// heard of, if its time to live is long. Returns once everything this has changed or relied on
    /// is on disk.
    pub(super) async fn keep_heartbeat(
        &self,
        id: &str,
        key: &CheckKey,
        ttl: Duration,
    ) -> Result<(), WriteError> {
        let written = self.store.write(|tx| {
            let row = tx.check(&self.node, id);
            // Read here, since there may have been later heartbeats.
            let output =
                self.check_table.check(key).and_then(|check| self.output(&check, &check.slot.read()));
            if let (Some(row), Some(output)) = (row, output) {
                // An equal note may still be on its way to the disk. Replacing it makes this a change
                // of its own, which is waited for.
                forget(tx, id);
                if rows::without_note(&row.output) != output {
                    keep(tx, id, &output);
                }
            }
            self.store_heard(tx, id, ttl);
            Ok(())
        });
        written.await
    }

    /// Publishes what was reported before a restart and not published any more.
    pub(super) fn publish_pending_output(&self, tx: &mut Tx<'_>) {
        let text: Vec<_> = tx.notes(PENDING_OUTPUT).cloned().collect();
        for note in text {
            let id = note.name.strip_prefix(PENDING_OUTPUT).unwrap_or_default();
            if let Some(row) = tx.check(&self.node, id) {
                let output = rows::with_text(&row.output, &note.text).into();
                tx.put(Check { output, ..Check::clone(&row) });
            }
            tx.delete(Key::Note(note.name.clone()));
        }
    }
}
