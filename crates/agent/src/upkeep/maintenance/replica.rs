//! Reads and sets all that operators have asked for, so that replicas can have the same.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use rollcall_store::{Key, Tables, WriteError, row::Note};

use super::{Planner, Reason, Requester, State, plan::DISMISSED};
use crate::maintain;

/// The id of the instance that a key of [`Planner::requests`] is about. It is empty for the node.
pub fn instance_of(key: &str) -> &str {
    key.strip_prefix(DISMISSED).unwrap_or(key)
}

impl Planner {
    /// The reasons of operators by the id of the instance, and the notes of what they have ended early by name.
    pub fn requests(&self) -> BTreeMap<ArcStr, ArcStr> {
        let mut all: BTreeMap<_, _> = self.of_operators().collect();
        let tables = self.local.store.read();
        all.extend(tables.notes(DISMISSED).map(|it| (it.name.clone(), it.text.clone())));
        all
    }

    /// Sets or removes entries of [`Self::requests`]. They hold for an instance from the moment that it is
    /// registered; its row is written by the next call after that.
    pub async fn adopt(&self, changes: Vec<State>) -> Result<(), WriteError> {
        let _turn = self.reconciler.turn.write().await;
        let (notes, mut states): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|(key, _)| key.starts_with(DISMISSED));
        self.local.check_table.maintain_each(&states).await;

        let node = &self.local.node;
        let is_due = |tables: &Tables, (id, reason): &State| {
            (id.is_empty() || self.own(tables, id).is_some())
                && maintain::reason(tables, node, id) != *reason
        };
        states.extend(self.of_operators().map(|(id, reason)| (id, Some(reason))));
        states.retain(|state| is_due(&self.local.store.read(), state));
        if states.is_empty() && notes.is_empty() {
            return Ok(());
        }
        let written = self.local.store.write(|tx| {
            for (id, reason) in &states {
                maintain::put(tx, node, id, reason.as_ref());
            }
            for (name, text) in notes {
                match text {
                    Some(text) => {
                        tx.put(Note { name, text, ..Note::default() });
                    }
                    None => {
                        tx.delete(Key::Note(name));
                    }
                }
            }
            Ok(())
        });
        written.await
    }

    fn of_operators(&self) -> impl Iterator<Item = (ArcStr, ArcStr)> {
        let all = self.local.check_table.in_maintenance().into_iter();
        all.filter(|(_, reason)| Reason::parse(reason).by == Requester::Operator)
    }
}
