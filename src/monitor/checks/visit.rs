//! Looks at all instances in slices, without copying them.

use std::sync::Arc;

use arcstr::ArcStr;

use super::{Check, CheckTable, Graces, Instance, InstanceChecks, InstanceView, State};
use crate::{
    judge,
    model::{InstanceId, ServiceName, Status, compact::Pairs},
};

/// Instances per slice. Nothing can be registered while a slice is looked at.
const SLICE: usize = 512;

/// An instance in the check table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InstanceRef<'a> {
    held: &'a InstanceChecks,
    state: &'a State,
    graces: &'a Graces,
}

impl<'a> InstanceRef<'a> {
    pub(crate) fn id(self) -> &'a InstanceId {
        self.held.id()
    }

    pub(crate) fn service(self) -> &'a ServiceName {
        let InstanceChecks::Unchecked(_, instance) = self.held else {
            return &self.held.checks()[0].service;
        };
        &instance.service
    }

    pub(crate) fn meta(self) -> &'a Pairs {
        let InstanceChecks::Unchecked(_, instance) = self.held else {
            return &self.held.checks()[0].meta;
        };
        &instance.meta
    }

    pub(crate) fn tags(self) -> &'a [ArcStr] {
        let InstanceChecks::Unchecked(_, instance) = self.held else {
            return &self.held.checks()[0].tags;
        };
        &instance.tags
    }

    pub(crate) fn checks(self) -> &'a [Arc<Check>] {
        self.held.checks()
    }

    pub(crate) fn to_instance(self) -> Instance {
        self.held.to_instance()
    }

    /// See [`InstanceView::current_status`].
    pub(crate) fn current_status(self) -> Status {
        let maintenance = &self.state.maintenance;
        let is_on_node = || !self.held.checks().iter().any(|check| check.slot.is_shared());
        let is_out =
            (maintenance.node.is_some() && is_on_node()) || maintenance.get(self.id()).is_some();
        current_status(self.held.checks(), is_out)
    }

    /// Like [`Self::current_status`], without forecasts: what availability counts.
    pub(crate) fn status_for_uptime(self) -> Status {
        let status = self.current_status();
        if !matches!(status, Status::Warning | Status::Critical) {
            return status;
        }
        let checks = self.held.checks().iter();
        judge::worst(checks.map(|check| check.slot.status_for_uptime().unwrap_or_default()))
    }

    /// Whether a check has been without a result for too long. One that is new or starting has not.
    pub(crate) fn stays_unknown(self) -> bool {
        self.held.checks().iter().any(|check| check.slot.stays_unknown() && !self.graces.has(check))
    }
}

impl InstanceView {
    /// Like [`InstanceView::status`], but a check that is healthy by a stale result is unknown.
    pub(crate) fn current_status(&self) -> Status {
        current_status(&self.checks, self.maintenance.is_some())
    }
}

fn current_status(checks: &[Arc<Check>], is_in_maintenance: bool) -> Status {
    if is_in_maintenance {
        return Status::Maintenance;
    }
    judge::worst(checks.iter().map(|check| check.slot.current_status().unwrap_or_default()))
}

/// A pass over all instances, ordered by service name and id. Those that are added, removed or moved
/// to another service meanwhile may be missing.
#[derive(Debug)]
pub(crate) struct Visit<'a> {
    check_table: &'a CheckTable,
    last: Option<InstanceChecks>,
}

impl Visit<'_> {
    /// Calls `look` for the instances of the next slice. Returns false if there were none.
    pub(crate) fn advance(&mut self, mut look: impl FnMut(InstanceRef<'_>)) -> bool {
        let state = self.check_table.read();
        let mut last = None;
        for held in state.instances.after(self.last.as_ref()).take(SLICE) {
            look(InstanceRef { held, state: &state, graces: self.check_table.graces() });
            last = Some(held);
        }
        let Some(last) = last.cloned() else { return false };
        self.last = Some(last);
        true
    }
}

impl CheckTable {
    /// Begins a pass over all instances.
    pub(crate) const fn visit(&self) -> Visit<'_> {
        Visit { check_table: self, last: None }
    }

    /// Calls `look` for the instances of a service, ordered by id. It must be quick.
    pub(crate) fn each_instance_of(
        &self,
        service: &ServiceName,
        mut look: impl FnMut(InstanceRef<'_>),
    ) {
        let state = self.read();
        state
            .instances
            .of(service)
            .for_each(|held| look(InstanceRef { held, state: &state, graces: self.graces() }));
    }

    /// Whether a service has an instance.
    pub(crate) fn has_service(&self, service: &ServiceName) -> bool {
        self.read().instances.of(service).next().is_some()
    }

    /// The number of instances.
    pub(crate) fn count_instances(&self) -> usize {
        self.read().instances.values().count()
    }
}
