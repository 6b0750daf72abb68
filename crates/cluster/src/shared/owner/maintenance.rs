//! Keeps the maintenance of the instances that are probed here in step with what is asked for.
//!
//! What should be follows from the catalog, the windows and the wall clock. The check table gets it at
//! once, so that alerts follow it also without etcd, and the catalog with the next write.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_agent::upkeep::maintenance::{Plan, Reason, Window};
use rollcall_model::clock;
use rollcall_store::{Tables, row::Service};

use super::{Known, Owner, Request, judge::Sources};
use crate::shared::subject::{NODE, Subject};

impl Owner {
    /// Has the instances looked at whose maintenance a window or the time may have changed.
    pub(super) fn review_maintenance(&mut self, windows: &[Window]) {
        let now = clock::now();
        let open: Arc<[Window]> = Plan::new(windows, false, now).windows().cloned().collect();
        let has_other_windows = open != self.open_windows;
        self.open_windows = open;
        let is_over = |reason: &ArcStr| Reason::parse(reason).has_ended(now);
        let probed = self.slots.iter().filter(|share| share.is_probed);
        let due = probed
            .flat_map(|share| share.instances.values())
            .filter(|known| has_other_windows || known.maintenance.as_ref().is_some_and(is_over));
        self.unjudged.extend(due.map(|known| known.subject.clone()));
    }

    /// The reason of the maintenance that an instance should be in.
    pub(super) fn due_maintenance(
        &self,
        subject: &Subject,
        tables: &Tables,
        plan: &Plan<'_>,
    ) -> Option<ArcStr> {
        let instance = (!plan.is_empty()).then(|| self.instance_row(subject, tables)).flatten();
        let instance = instance.map(|row| subject.for_plan(&row));
        plan.next(tables, instance.as_ref(), subject.maintenance(tables).as_ref())
    }

    /// The row that an instance has, or is about to get.
    pub(super) fn instance_row(&self, subject: &Subject, tables: &Tables) -> Option<Service> {
        tables.instance(subject.node(), subject.instance()).cloned().or_else(|| {
            let configured = self.configured.as_ref().filter(|_| subject.is_configured())?;
            let instance = &configured.instances.get(subject.instance())?.instance;
            Some(configured.files.service_row(&ArcStr::from(NODE), instance))
        })
    }

    /// Begins or ends the maintenance of an instance's checks, if that is due.
    pub(super) fn follow_maintenance(&mut self, sources: Sources<'_>) {
        let Sources { tables, subject, plan, .. } = sources;
        let due = self.due_maintenance(subject, tables, plan);
        let share = &mut self.slots[subject.slot.index()];
        let Some(Known { maintenance, cases, .. }) = share.instances.get_mut(&subject.id) else {
            return;
        };
        if *maintenance == due {
            return;
        }
        maintenance.clone_from(&due);
        for case in &mut *cases {
            self.requests.extend(case.maintain(due.as_ref()).map(Request::Report));
            self.requests.push(Request::Touch(case.check.service.shared()));
        }
        if !cases.is_empty() {
            self.unannounced.insert(subject.slot);
            self.context.check_table.maintain_shared(&subject.id, due);
            self.has_commands = true;
        }
    }
}
