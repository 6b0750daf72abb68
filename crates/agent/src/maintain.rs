//! Maintenance: operators take instances or the whole node out of service and put them back.
//!
//! As in Consul, maintenance is a critical check of the instance or node, stored beside the checks
//! that are run. This way it survives a restart. The check table keeps a copy for the observed status.

use arcstr::ArcStr;

use rollcall_model::{InstanceId, clock::Timestamp};
use rollcall_monitor::checks::UnknownInstance;
use rollcall_store::{
    CheckRef, Key, Tables, Tx, WriteError,
    row::{Check, CheckShape, Health, Origin},
};

use super::{Agent, NODE_MAINTENANCE, SERVICE_MAINTENANCE, refused::Refused, rows};

/// The default reason for maintenance of an instance.
pub const NO_SERVICE_REASON: &str = "Maintenance mode is enabled for this service, but no reason \
                                     was provided. This is a default message.";

/// The default reason for maintenance of the node.
pub const NO_NODE_REASON: &str = "Maintenance mode is enabled for this node, but no reason was \
                                  provided. This is a default message.";

/// An error while starting or ending maintenance.
#[derive(Debug, thiserror::Error)]
pub enum Unmaintained {
    /// No instance has this id.
    #[error(transparent)]
    Unknown(#[from] UnknownInstance),
    /// The change could not be written to disk.
    #[error(transparent)]
    Unwritten(#[from] WriteError),
}

impl Agent {
    /// Puts an instance into maintenance with a reason, or ends its maintenance with `None`. As in
    /// Consul, the first reason stays until the maintenance ends.
    pub async fn maintain(&self, id: &str, reason: Option<ArcStr>) -> Result<(), Unmaintained> {
        let existing = self.local.store.read().instance(&self.local.node, id).map(|row| row.origin);
        if let Some(origin) = existing.filter(|_| self.local.check_table.instance(id).is_none()) {
            self.reconciler.awake(id, origin).await;
        }
        let _turn = self.reconciler.turn.write().await;
        let written = self.local.store.write(|tx| {
            let existing = tx.instance(&self.local.node, id).filter(|row| row.origin.is_local());
            if existing.is_none() {
                return Err(UnknownInstance(id.to_owned()).into());
            }
            let reason = self.first_reason(tx, id, reason);
            put(tx, self.node(), id, reason.as_ref());
            Ok::<_, Unmaintained>(reason)
        });
        let reason = written.await?;
        // If the check table does not know the instance, there is nothing to update.
        drop(self.local.check_table.maintain(id, reason).await);
        Ok(())
    }

    /// Puts the whole node into maintenance with a reason, or ends it with `None`. The first reason
    /// stays until then.
    pub async fn maintain_node(&self, reason: Option<ArcStr>) -> Result<(), WriteError> {
        let _turn = self.reconciler.turn.write().await;
        let written = self.local.store.write(|tx| {
            let reason = self.first_reason(tx, "", reason);
            put(tx, self.node(), "", reason.as_ref());
            Ok::<_, WriteError>(reason)
        });
        let reason = written.await?;
        self.local.check_table.maintain_node(reason).await;
        Ok(())
    }

    /// Ends the maintenance of an instance, if it is in maintenance by itself.
    pub async fn end_instance_maintenance(&self, instance: &str) -> Result<(), Refused> {
        let check = check_id(instance);
        let is_out = self.local.store.read().check(&self.local.node, &check).is_some();
        match if is_out { self.end_maintenance(&check).await } else { Ok(()) } {
            // Another client has ended it meanwhile, or deregistered the instance.
            Err(Refused::UnknownCheck(_)) => Ok(()),
            ended => ended,
        }
    }

    /// The reason of maintenance that has begun already, or else this one.
    fn first_reason(&self, tx: &Tx<'_>, id: &str, reason: Option<ArcStr>) -> Option<ArcStr> {
        let existing = tx.check(&self.local.node, &check_id(id));
        reason.map(|reason| existing.map_or(reason, |existing| existing.notes.clone()))
    }

    /// Ends the maintenance that this check stands for.
    pub(super) async fn end_maintenance(&self, check: &str) -> Result<(), Refused> {
        let Some(instance) = check.strip_prefix(SERVICE_MAINTENANCE) else {
            return Ok(self.maintain_node(None).await?);
        };
        self.maintain(instance, None).await.map_err(|error| match error {
            Unmaintained::Unknown(_) => Refused::UnknownCheck(check.to_owned()),
            Unmaintained::Unwritten(write_error) => write_error.into(),
        })
    }

    /// Restores the check table's copy from the rows. Call it before anything is registered.
    pub(super) fn restore_maintenance(&self) {
        let tables = self.local.store.read();
        // Once there are rows, they replace what the state file says, which may be out of date.
        if tables.note(rows::NODE_ID).is_some() {
            self.local.check_table.forget_maintenance();
        }
        // The daemon may have had another name, under which its rows still are.
        let id = tables.note(rows::NODE_ID).map(|note| &note.text);
        let names =
            tables.nodes().filter(|node| Some(&node.id) == id || node.name == self.local.node);
        let names: Vec<_> = names.map(|node| node.name.clone()).collect();
        let node = names.iter().find_map(|name| tables.check_ref(name, NODE_MAINTENANCE));
        let node = node.map(|row| row.notes.clone());
        let checks = names.iter().flat_map(|name| tables.each_check_on(name));
        let instances: Vec<_> = taken_out(checks).collect();
        drop(tables);
        self.local.check_table.take_out(node, instances);
    }
}

/// Writes or deletes the maintenance check of an instance, or of the node if the id is empty.
pub(super) fn put(tx: &mut Tx<'_>, node: &ArcStr, id: &str, reason: Option<&ArcStr>) {
    let Some(reason) = reason else {
        let key = Key::Check(node.clone(), check_id(id).into());
        tx.delete(key);
        return;
    };
    let row = row(node, id, reason, tx.now());
    let since = tx.check(node, &row.id).map_or(row.since, |existing| existing.since);
    tx.put(Check { since, ..row });
}

/// The maintenance check of an instance, or of the node if the id is empty.
pub fn row(node: &ArcStr, id: &str, reason: &ArcStr, now: Timestamp) -> Check {
    let name = if id.is_empty() { "Node Maintenance Mode" } else { "Service Maintenance Mode" };
    let shape = CheckShape {
        node: node.clone(),
        name: name.into(),
        notes: reason.clone(),
        kind: rows::MAINTENANCE.into(),
        origin: Origin::Agent,
        ..CheckShape::default()
    };
    Check {
        id: check_id(id).into(),
        service: id.into(),
        status: Health::Critical,
        judged: true,
        since: now.millis(),
        shape: shape.into(),
        ..Check::default()
    }
}

/// The instances that these checks put into maintenance, and the reasons.
pub(super) fn taken_out<'a>(
    checks: impl IntoIterator<Item = CheckRef<'a>>,
) -> impl Iterator<Item = (InstanceId, ArcStr)> {
    checks.into_iter().filter_map(|check| takes_out(&check.id(), &check))
}

/// The instance that the check with this id puts into maintenance, if any, and the reason.
pub(super) fn takes_out(id: &str, check: &CheckShape) -> Option<(InstanceId, ArcStr)> {
    Some((id.strip_prefix(SERVICE_MAINTENANCE)?.parse().ok()?, check.notes.clone()))
}

/// The reason for the maintenance of an instance itself, or of the node if the id is empty.
pub(super) fn reason(tables: &Tables, node: &str, id: &str) -> Option<ArcStr> {
    tables.check_ref(node, &check_id(id)).map(|row| row.notes.clone())
}

/// Whether an instance is in maintenance, by itself or with the whole node.
pub(super) fn is_out(tables: &Tables, node: &str, instance: &str) -> bool {
    [instance, ""].iter().any(|out| tables.check_ref(node, &check_id(out)).is_some())
}

/// The id of the maintenance check of an instance, or of the node if the id is empty.
pub fn check_id(instance: &str) -> String {
    match instance {
        "" => NODE_MAINTENANCE.to_owned(),
        id => format!("{SERVICE_MAINTENANCE}{id}"),
    }
}
