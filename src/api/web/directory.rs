//! The services and instances that the caller of a page may see and operate.

use std::{convert::Infallible, sync::Arc};

use axum::extract::FromRequestParts;
use http::request::Parts;

use super::page::Problem;
use crate::{
    api::{
        auth::{Caller, Level, Resource},
        state::App,
        view::{DaemonView, Readiness},
    },
    model::ServiceName,
    monitor::checks::{InstanceRef, InstanceView},
    store::row::Service,
};

/// About the cost of looking at an instance, in bytes of a response that cost as much.
const INSTANCE_COST: usize = 32;

/// The check table, as far as one caller may see it. What is hidden looks as if it did not exist.
#[derive(Debug)]
pub(in crate::api) struct Directory {
    app: Arc<App>,
    pub(super) caller: Caller,
}

impl FromRequestParts<Arc<App>> for Directory {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Infallible> {
        // After a restart, the check table is incomplete at first.
        let is_complete = |now: &_| !matches!(now, Readiness::Recalling | Readiness::Resuming);
        drop(app.view.readiness.clone().wait_for(is_complete).await);
        Ok(Self::new(Arc::clone(app), Caller::of(&parts.extensions)))
    }
}

impl Directory {
    pub(in crate::api) const fn new(app: Arc<App>, caller: Caller) -> Self {
        Self { app, caller }
    }

    fn is_visible(&self, service: &str) -> bool {
        // The service of the node's own checks is named like their instance.
        self.caller.reads_observed(self.view(), service, service)
    }

    /// For the details of what this directory has returned.
    pub(super) fn view(&self) -> &DaemonView {
        &self.app.view
    }

    /// Does work that may look at every instance, without delaying other requests.
    pub(super) async fn offload<T>(&self, work: impl FnOnce() -> T) -> T {
        let size = self.view().check_table.count_instances() * INSTANCE_COST;
        self.app.offload.run(size, work).await
    }

    /// The same for work that looks at every instance of the catalog.
    pub(super) async fn offload_catalog<T>(&self, work: impl FnOnce() -> T) -> T {
        let size = self.view().catalog().read().count().services * INSTANCE_COST;
        self.app.offload.run(size, work).await
    }

    /// Whether the caller may see an instance of the catalog, with its node.
    pub(super) fn shows(&self, row: &Service) -> bool {
        self.caller.reads(Resource::Services, &row.name)
            && self.caller.reads(Resource::Nodes, &row.node)
    }

    /// Calls `look` for every instance, ordered by service and id.
    pub(super) fn each_instance(&self, mut look: impl FnMut(InstanceRef<'_>)) {
        let mut visit = self.view().check_table.visit();
        while visit.advance(|instance| {
            if self.is_visible(instance.service().as_str()) {
                look(instance);
            }
        }) {}
    }

    /// The name of a service that exists.
    pub(super) fn service(&self, name: &str) -> Result<ServiceName, Problem> {
        let service = name.parse().ok();
        service
            .filter(|service| self.is_visible(name) && self.view().check_table.has_service(service))
            .ok_or_else(|| Problem::not_found(format!("There is no service “{name}”.")))
    }

    /// Calls `look` for every instance of a service, ordered by id.
    pub(super) fn each_instance_of(
        &self,
        service: &ServiceName,
        look: impl FnMut(InstanceRef<'_>),
    ) {
        if self.is_visible(service.as_str()) {
            self.view().check_table.each_instance_of(service, look);
        }
    }

    /// The instance with this id.
    pub(super) fn instance(&self, id: &str) -> Result<InstanceView, Problem> {
        let listed = self.view().check_table.instance(id);
        listed
            .filter(|listed| self.is_visible(listed.instance.service.as_str()))
            .ok_or_else(|| Problem::not_found(format!("There is no instance “{id}”.")))
    }

    /// Whether the caller may use those buttons of a service that take write on `resource`.
    pub(super) fn may_operate(&self, resource: Resource, service: &ServiceName) -> bool {
        self.caller.may(Level::Write, resource, service.as_str())
    }

    /// The instance that such a button is to act on.
    pub(super) fn instance_to_operate(
        &self,
        resource: Resource,
        id: &str,
    ) -> Result<InstanceView, Problem> {
        let listed = self.instance(id)?;
        self.caller.require(Level::Write, resource, listed.instance.service.as_str())?;
        Ok(listed)
    }
}
