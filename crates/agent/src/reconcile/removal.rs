//! Deletes instances and checks with all that is stored about them.

use std::collections::HashSet;

use rollcall_model::clock::Timestamp;
use rollcall_store::{CheckRef, Key, Tx, row::Tombstone};

use super::Reconciler;
use crate::notes;

impl Reconciler {
    /// Deletes the checks of an instance, but not its maintenance nor those in `except`.
    pub(crate) fn drop_checks(&self, tx: &mut Tx<'_>, service: &str, except: &HashSet<&str>) {
        let ids: Vec<_> = tx
            .instance_checks(&self.local.node, service)
            .filter(|check| !except.contains(&*check.id()) && !check.run.is_empty())
            .map(|check| check.id().into_owned())
            .collect();
        for id in ids {
            self.drop_check(tx, &id);
        }
    }

    /// Deletes an instance and its checks.
    pub(crate) fn drop_instance(&self, tx: &mut Tx<'_>, id: &str) {
        self.drops(tx, id);
        self.drop_checks(tx, id, &HashSet::new());
        tx.delete(Key::Service(self.local.node.clone(), id.into()));
    }

    pub(crate) fn drop_check(&self, tx: &mut Tx<'_>, id: &str) {
        self.ttl_clock.forget(tx, id);
        notes::forget_output(tx, id);
        tx.delete(Key::Note(notes::mark_name(id).into()));
        tx.delete(Key::Check(self.local.node.clone(), id.into()));
    }

    /// Deletes an instance and its checks, keeping them in a tombstone.
    pub(crate) fn drop_with_tombstone(&self, tx: &mut Tx<'_>, id: &str, at: Timestamp) {
        let Some(service) = tx.instance(&self.local.node, id).cloned() else {
            return;
        };
        let checks = tx.instance_checks(&self.local.node, id).map(CheckRef::unpack).collect();
        tx.put(Tombstone { service, checks, at: at.millis(), ..Tombstone::default() });
        self.drop_instance(tx, id);
    }
}
