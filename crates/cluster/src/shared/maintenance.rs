//! Maintenance of shared instances, as any daemon begins, ends and lists it.
//!
//! As for an agent's instance, it is a critical check beside the others, here in the catalog. The
//! instance's owner follows that row, and writes it when an end or a window is due.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_agent::{
    maintain,
    upkeep::maintenance::{Plan, Request, Window},
};
use rollcall_model::clock::{self, Timestamp};
use rollcall_store::{
    Key, Tables, WriteError,
    row::{Check, Origin, Service},
};

use super::{
    SharedChecks,
    subject::{self, NODE, Subject},
};

/// Most instances that one transaction changes.
const BATCH: usize = 60;

/// A shared instance in the catalog.
#[derive(Debug, Clone)]
pub struct SharedInstance {
    subject: Subject,
    pub service: ArcStr,
}

/// An instance, and the reason of its maintenance, if any.
pub type State = (SharedInstance, Option<ArcStr>);

impl SharedInstance {
    fn of(tables: &Tables, row: &Service) -> Option<Self> {
        let subject = Subject::new(&row.node, &row.id).filter(|it| it.is_in(tables))?;
        Some(Self { subject, service: row.name.clone() })
    }

    /// `NODE/ID`.
    pub fn id(&self) -> &str {
        self.subject.id.as_str()
    }
}

impl Subject {
    pub(super) fn maintenance_key(&self) -> Key {
        Key::Check(self.node().into(), maintain::check_id(self.instance()).into())
    }

    /// The reason of its maintenance according to the catalog.
    pub(super) fn maintenance(&self, tables: &Tables) -> Option<ArcStr> {
        let id = (!self.instance().is_empty()).then(|| maintain::check_id(self.instance()))?;
        self.row(tables, &id).map(|row| row.notes.clone())
    }

    /// Its row as a [`Plan`] takes it: with an id that is unique in the catalog.
    pub(super) fn for_plan(&self, row: &Service) -> Service {
        Service { id: self.id.shared(), ..row.clone() }
    }
}

/// The check that puts an instance into maintenance.
pub(super) fn row(tables: &Tables, instance: &Service, reason: &ArcStr, now: Timestamp) -> Check {
    let mut row = maintain::row(&instance.node, &instance.id, reason, now);
    Arc::make_mut(&mut row.shape).origin = Origin::Catalog;
    row.since = tables.check(&instance.node, &row.id).map_or(row.since, |existing| existing.since);
    row
}

impl SharedChecks {
    /// The shared instance `NODE/ID`, or else the configured or the only one with this id.
    pub fn instance_named(&self, name: &str) -> Option<SharedInstance> {
        let tables = self.catalog.read();
        let on = |node: &str, id: &str| SharedInstance::of(&tables, tables.instance(node, id)?);
        let named = Subject::find(&tables, name).and_then(|it| on(it.node(), it.instance()));
        named.or_else(|| on(NODE, name)).or_else(|| {
            let mut all = tables.nodes().filter_map(|node| on(&node.name, name));
            all.next().filter(|_| all.next().is_none())
        })
    }

    /// The shared instances of a service, by id.
    pub fn instances_of(&self, service: &str) -> Vec<SharedInstance> {
        let tables = self.catalog.read();
        let rows = tables.service(service).filter(|row| row.name == service);
        let mut all: Vec<_> = rows.filter_map(|row| SharedInstance::of(&tables, row)).collect();
        all.sort_unstable_by(|a, b| a.id().cmp(b.id()));
        all
    }

    /// The shared instances that are in maintenance, by id.
    pub fn in_maintenance(&self) -> Vec<State> {
        let tables = self.catalog.read();
        let nodes = tables.nodes().filter(|node| subject::is_shared_node(node));
        let instances = nodes.flat_map(|node| tables.each_checked_on(&node.name));
        let mut all: Vec<State> = instances
            .filter_map(|instance| {
                let reason = instance.checks().find(|row| subject::is_maintenance(*row))?;
                Some((SharedInstance::of(&tables, &instance.row)?, Some(reason.notes.clone())))
            })
            .collect();
        all.sort_unstable_by(|a, b| a.0.id().cmp(b.0.id()));
        all
    }

    /// Begins the maintenance of instances for an operator, or ends it with `None`. Returns the new
    /// states of those that still exist.
    pub async fn maintain(
        &self,
        instances: &[SharedInstance],
        request: Option<&Request>,
        windows: &[Window],
    ) -> Result<Vec<State>, WriteError> {
        let (plan, mut all) = (Plan::new(windows, false, clock::now()), Vec::new());
        for batch in instances.chunks(BATCH) {
            let spent = plan.spent_notes(&self.catalog.read());
            let written = self.catalog.transact(|tx| {
                for key in spent.iter().take(BATCH) {
                    tx.delete(key.clone());
                }
                let mut states = Vec::new();
                for one in batch {
                    let subject = &one.subject;
                    let found = tx.instance(subject.node(), subject.instance()).cloned();
                    let Some(instance) = found else { continue };
                    let current = subject.maintenance(tx);
                    let reason = request.map(|it| it.replacing(current.as_ref(), &plan));
                    if let Some(reason) = &reason {
                        let check = row(tx, &instance, reason, plan.now);
                        tx.put(check);
                    } else {
                        plan.dismiss(tx, &subject.for_plan(&instance));
                        tx.delete(subject.maintenance_key());
                    }
                    states.push((one.clone(), reason));
                }
                Ok::<_, WriteError>(states)
            });
            all.extend(Box::pin(written).await?);
        }
        Ok(all)
    }
}
