//! Restores instances that were deregistered for being critical.

use std::sync::Arc;

use rollcall_judge::Change;
use rollcall_model::{Registered, Status};
use rollcall_store::{
    Key, Tx,
    row::{Check, Tombstone},
};

use super::{Agent, maintain::takes_out, refused::Refused, sidecar};

impl Agent {
    /// Restores an instance that was deregistered for being critical, and its proxy. Its checks
    /// stay critical until there are results, and their time starts again. If the instance was in
    /// maintenance, it is again.
    pub async fn undo(&self, id: &str) -> Result<(), Refused> {
        let turn = self.reconciler.turn.write().await;
        let back = self
            .local
            .store
            .write(|tx| {
                let mut back = vec![self.restore(tx, id)?];
                if let Some(sidecar) = sidecar::deregistered_with(tx, id) {
                    back.push(self.restore(tx, &sidecar)?);
                }
                Ok::<_, Refused>(back)
            })
            .await?;
        let checks = back.iter().flat_map(|one| &one.checks);
        self.local
            .check_table
            .take_out(None, checks.filter_map(|check| takes_out(&check.id, check)));
        drop(turn);
        for Tombstone { service, .. } in back.iter().map(|one| &**one) {
            self.local.metrics.registrations.with_label_values(&["restore"]).inc();
            let change = Change { from: Status::Unknown, to: Status::Critical };
            self.local.report(service, change, Registered::Restored, "restored");
            self.reconciler.schedule(&service.id).await;
        }
        Ok(())
    }

    /// Restores the rows of an instance and its checks, unless their ids are in use.
    fn restore(&self, tx: &mut Tx<'_>, id: &str) -> Result<Arc<Tombstone>, Refused> {
        let tombstone = tx.tombstone(id).filter(|tombstone| !tombstone.is_spent).cloned();
        let tombstone = tombstone.ok_or_else(|| Refused::NoTombstone(id.to_owned()))?;
        if tx.instance(&self.local.node, id).is_some() {
            return Err(Refused::Exists(id.to_owned()));
        }
        for check in &tombstone.checks {
            if let Some(existing) = tx.check(&self.local.node, &check.id) {
                let (check, instance) = (check.id.to_string(), existing.service.to_string());
                return Err(Refused::Taken { check, instance });
            }
        }
        tx.put(tombstone.service.clone());
        let since = tx.now().millis();
        for check in &tombstone.checks {
            tx.put(Check { since, ..check.clone() });
        }
        tx.delete(Key::Tombstone(tombstone.service.id.clone()));
        Ok(tombstone)
    }
}
