//! The services and instances that the caller of a page may see and operate.

use std::{borrow::Cow, convert::Infallible, sync::Arc};

use axum::extract::FromRequestParts;
use http::request::Parts;

use rollcall_judge::incident::{Incident, sort_worst_first};
use rollcall_model::{ServiceName, Status};
use rollcall_monitor::{
    checks::{InstanceRef, InstanceView},
    incidents::IncidentState,
};
use rollcall_store::row::Service;

use super::page::Problem;
use crate::{
    auth::{Caller, Level, Resource},
    state::App,
    view::{DaemonView, Readiness},
};

/// About the cost of looking at an instance, in bytes of a response that cost as much.
const INSTANCE_COST: usize = 32;

/// The check table, as far as one caller may see it. What is hidden looks as if it did not exist.
#[derive(Debug)]
pub(crate) struct Directory {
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
    pub(crate) const fn new(app: Arc<App>, caller: Caller) -> Self {
        Self { app, caller }
    }

    pub(super) fn is_visible(&self, service: &str) -> bool {
        // The service of the node's own checks is named like their instance.
        self.caller.reads_observed(self.view(), service, service)
    }

    /// For the details of what this directory has returned.
    pub(super) fn view(&self) -> &DaemonView {
        &self.app.view
    }

    pub(super) fn app(&self) -> &App {
        &self.app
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
        let (mut service, mut is_visible) = (None, false);
        while visit.advance(|instance| {
            if service.as_ref() != Some(instance.service()) {
                is_visible = self.is_visible(instance.service().as_str());
                service = Some(instance.service().clone());
            }
            if is_visible {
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

    /// The incidents of one service or of any: the open ones first, the worst of them at the top, and then
    /// the latest first. Show only their [`Self::part_of`].
    pub(super) fn incidents<'a>(
        &self,
        present: &'a IncidentState,
        service: Option<&str>,
    ) -> Vec<&'a Incident> {
        let is_wanted = |incident: &&Incident| match service {
            Some(name) => self.is_visible(name) && incident.services.contains_key(name),
            None => incident.services.keys().any(|name| self.is_visible(name)),
        };
        let mut all: Vec<_> = present.history.incidents().filter(is_wanted).collect();
        sort_worst_first(&mut all, &present.services);
        all
    }

    /// An incident as far as the caller may see its services; `None` if it may see none.
    pub(super) fn part_of<'a>(&self, incident: &'a Incident) -> Option<Cow<'a, Incident>> {
        if incident.services.keys().all(|name| self.is_visible(name)) {
            return Some(Cow::Borrowed(incident));
        }
        incident.restricted(|name| self.is_visible(name)).map(Cow::Owned)
    }

    /// The instance of a service that an incident names, which in a cluster is as `NODE/ID`.
    pub(super) fn instance_in_incident(&self, service: &str, name: &str) -> Option<InstanceView> {
        let own = name.strip_prefix(self.view().node_name.as_str());
        let ids = [name].into_iter().chain(own.and_then(|rest| rest.strip_prefix('/')));
        let mut found = ids.filter_map(|id| self.instance(id).ok());
        found.find(|listed| listed.instance.service.as_str() == service)
    }

    /// The first critical instances of a service.
    pub(super) fn critical_instances(&self, service: &str, most: usize) -> Vec<InstanceView> {
        let mut ids = Vec::new();
        if let Ok(service) = service.parse::<ServiceName>() {
            self.each_instance_of(&service, |found| {
                if ids.len() < most && found.current_status() == Status::Critical {
                    ids.push(found.id().clone());
                }
            });
        }
        ids.iter().filter_map(|id| self.instance(id.as_str()).ok()).collect()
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
