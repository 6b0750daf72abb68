//! Looks at all instances in slices, without copying them.

use std::sync::Arc;

use arcstr::ArcStr;

use rollcall_judge::{self as judge, service};
use rollcall_model::{InstanceId, ServiceName, Status, compact::Pairs};

use super::{
    Check, CheckTable, Graces, Instance, InstanceChecks, InstanceView, NODE_INSTANCE, State,
};

/// Instances per slice. Nothing can be registered while a slice is looked at.
const SLICE: usize = 512;

/// An instance in the check table.
#[derive(Debug, Clone, Copy)]
pub struct InstanceRef<'a> {
    held: &'a InstanceChecks,
    state: &'a State,
    graces: &'a Graces,
    /// The checks of the node, while one is critical.
    failing_node: Option<&'a InstanceChecks>,
}

impl<'a> InstanceRef<'a> {
    pub fn id(self) -> &'a InstanceId {
        self.held.id()
    }

    pub fn service(self) -> &'a ServiceName {
        self.held.service()
    }

    pub fn meta(self) -> &'a Pairs {
        self.held.meta()
    }

    pub fn tags(self) -> &'a [ArcStr] {
        let InstanceChecks::Unchecked(_, instance) = self.held else {
            return &self.held.checks()[0].tags;
        };
        &instance.tags
    }

    pub fn checks(self) -> &'a [Arc<Check>] {
        self.held.checks()
    }

    pub fn to_instance(self) -> Instance {
        self.held.to_instance()
    }

    /// See [`InstanceView::current_status`].
    pub fn current_status(self) -> Status {
        current_status(self.held.checks(), self.is_in_maintenance())
    }

    /// What it contributes to the verdict on its service; see `CheckState::contribution`.
    pub fn contribution(self, forecasts: bool) -> service::State {
        if self.is_in_maintenance() {
            return service::State::Maintenance;
        }
        let own = self.checks().iter().map(|check| self.graces.contribution(check, forecasts));
        own.chain(self.failing_node().map(|_| service::State::Critical)).max().unwrap_or_default()
    }

    /// The checks of the node that it runs on, while one is critical.
    pub(crate) fn failing_node(self) -> Option<&'a [Arc<Check>]> {
        let node = self.failing_node?;
        (node.id() != self.id() && self.is_on_node()).then(|| node.checks())
    }

    fn is_on_node(self) -> bool {
        !self.checks().iter().any(|check| check.slot.is_shared())
    }

    fn is_in_maintenance(self) -> bool {
        let maintenance = &self.state.maintenance;
        (maintenance.node.is_some() && self.is_on_node()) || maintenance.get(self.id()).is_some()
    }
}

impl State {
    fn failing_node(&self) -> Option<&InstanceChecks> {
        let fails = |check: &Arc<Check>| check.slot.contribution(false) == service::State::Critical;
        self.instances.get(NODE_INSTANCE).filter(|node| node.checks().iter().any(fails))
    }
}

impl InstanceView {
    /// Like [`InstanceView::status`], but a check that is healthy by a stale result is unknown.
    #[doc(hidden)]
    pub fn current_status(&self) -> Status {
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
pub struct Visit<'a> {
    check_table: &'a CheckTable,
    last: Option<InstanceChecks>,
}

impl Visit<'_> {
    /// Calls `look` for the instances of the next slice. Returns false if there were none.
    pub fn advance(&mut self, mut look: impl FnMut(InstanceRef<'_>)) -> bool {
        let state = self.check_table.read();
        let (mut last, graces, failing_node) =
            (None, self.check_table.graces(), state.failing_node());
        for held in state.instances.after(self.last.as_ref()).take(SLICE) {
            look(InstanceRef { held, state: &state, graces, failing_node });
            last = Some(held);
        }
        let Some(last) = last.cloned() else { return false };
        self.last = Some(last);
        true
    }
}

impl CheckTable {
    /// Begins a pass over all instances.
    #[doc(hidden)]
    pub const fn visit(&self) -> Visit<'_> {
        Visit { check_table: self, last: None }
    }

    /// Calls `look` for the instances of a service, ordered by id. It must be quick.
    #[doc(hidden)]
    pub fn each_instance_of(&self, service: &ServiceName, mut look: impl FnMut(InstanceRef<'_>)) {
        let state = self.read();
        let (graces, failing_node) = (self.graces(), state.failing_node());
        for held in state.instances.of(service) {
            look(InstanceRef { held, state: &state, graces, failing_node });
        }
    }

    /// Whether a service has an instance.
    #[doc(hidden)]
    pub fn has_service(&self, service: &ServiceName) -> bool {
        self.read().instances.of(service).next().is_some()
    }

    /// The number of instances.
    #[doc(hidden)]
    pub fn count_instances(&self) -> usize {
        self.read().instances.values().count()
    }
}
