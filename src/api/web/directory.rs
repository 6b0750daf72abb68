//! The services and instances that the caller of a page may see and operate.

use std::{convert::Infallible, fmt, sync::Arc};

use axum::extract::FromRequestParts;
use http::{StatusCode, request::Parts};

use super::page::Problem;
use crate::{
    api::{Readiness, View, state::App},
    model::ServiceName,
    monitor::checks::{InstanceRef, InstanceView},
};

/// About the cost of looking at an instance, in bytes of a response that cost as much.
const INSTANCE_COST: usize = 32;

/// Decides by the name of a service.
type Rule = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// The check table, as far as one caller may see it. What is hidden looks as if it did not exist.
pub(in crate::api) struct Directory {
    app: Arc<App>,
    visible: Rule,
    operable: Rule,
}

impl fmt::Debug for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Directory").finish_non_exhaustive()
    }
}

impl FromRequestParts<Arc<App>> for Directory {
    type Rejection = Infallible;

    async fn from_request_parts(_: &mut Parts, app: &Arc<App>) -> Result<Self, Infallible> {
        // After a restart, the check table is incomplete at first.
        let is_complete = |now: &_| !matches!(now, Readiness::Recalling | Readiness::Resuming);
        drop(app.view.readiness.clone().wait_for(is_complete).await);
        Ok(Self::new(Arc::clone(app), |_| true, |_| true))
    }
}

impl Directory {
    /// For a caller who may read the `visible` services, and use the buttons of the `operable` ones.
    pub(in crate::api) fn new(
        app: Arc<App>,
        visible: impl Fn(&str) -> bool + Send + Sync + 'static,
        operable: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { app, visible: Box::new(visible), operable: Box::new(operable) }
    }

    /// For the details of what this directory has returned.
    pub(super) fn view(&self) -> &View {
        &self.app.view
    }

    /// Does work that may look at every instance, without delaying other requests.
    pub(super) async fn offload<T>(&self, work: impl FnOnce() -> T) -> T {
        let size = self.view().registry.count_instances() * INSTANCE_COST;
        self.app.offload.run(size, work).await
    }

    /// Calls `look` for every instance, ordered by service and id.
    pub(super) fn each_instance(&self, mut look: impl FnMut(InstanceRef<'_>)) {
        let mut visit = self.view().registry.visit();
        while visit.advance(|instance| {
            if (self.visible)(instance.service().as_str()) {
                look(instance);
            }
        }) {}
    }

    /// The name of a service that exists.
    pub(super) fn service(&self, name: &str) -> Result<ServiceName, Problem> {
        let service = name.parse().ok();
        service
            .filter(|service| (self.visible)(name) && self.view().registry.has_service(service))
            .ok_or_else(|| Problem::not_found(format!("There is no service “{name}”.")))
    }

    /// Calls `look` for every instance of a service, ordered by id.
    pub(super) fn each_instance_of(
        &self,
        service: &ServiceName,
        look: impl FnMut(InstanceRef<'_>),
    ) {
        if (self.visible)(service.as_str()) {
            self.view().registry.each_instance_of(service, look);
        }
    }

    /// The instance with this id.
    pub(super) fn instance(&self, id: &str) -> Result<InstanceView, Problem> {
        let listed = self.view().registry.instance(id);
        listed
            .filter(|listed| (self.visible)(listed.instance.service.as_str()))
            .ok_or_else(|| Problem::not_found(format!("There is no instance “{id}”.")))
    }

    /// Whether the caller may use the buttons of a service.
    pub(super) fn may_operate(&self, service: &ServiceName) -> bool {
        (self.operable)(service.as_str())
    }

    /// The instance that a button is to act on.
    pub(super) fn instance_to_operate(&self, id: &str) -> Result<InstanceView, Problem> {
        let listed = self.instance(id)?;
        let service = &listed.instance.service;
        if self.may_operate(service) {
            return Ok(listed);
        }
        let text = format!("Permission denied: you may not change the service “{service}”.");
        Err(Problem::new(StatusCode::FORBIDDEN, text))
    }
}
