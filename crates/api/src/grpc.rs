//! The gRPC health service, `grpc.health.v1`. The other service of the listener is [`registry`].
//!
//! The empty name stands for this daemon, `web` for a service, and `web/web-1` for one of its
//! instances. A service is serving while at least one of its instances is published as passing or
//! warning. `Check` answers `NOT_FOUND` for unknown names, whereas `Watch` reports
//! `SERVICE_UNKNOWN` until the name appears:
//! <https://github.com/grpc/grpc/blob/master/doc/health-checking.md>. A watch is woken by every
//! change to the check table, but only reports changes of its own status.
//! In a cluster, services and instances are those of the catalog, on any node.
//!
//! Anybody may ask about the daemon. A service or an instance takes read on the service.

use std::{sync::Arc, time::Duration};

use futures_util::stream;
use tokio::sync::watch::Receiver;
use tonic::{Request, Response, Status as Refused, codec::CompressionEncoding};
use tonic_health::pb::{
    HealthCheckRequest, HealthCheckResponse,
    health_check_response::ServingStatus,
    health_server::{Health, HealthServer},
};

use rollcall_model::Status;
use rollcall_monitor::checks::{Changes, InstanceView};
use rollcall_store::Listener;

pub(super) use self::calls::Calls;
use self::calls::{MAX_WATCHES, Messages};
use super::{
    auth::{Caller, Level, Resource},
    overload::Kind,
    places::{Place, Places},
    view::{DaemonView, Readiness},
};

mod calls;
mod catalog;
mod excerpt;
mod heartbeats;
pub(super) mod metrics;
pub(super) mod registry;
mod watch;

#[allow(clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]
#[allow(unreachable_pub, unused_qualifications, reason = "generated")]
mod pb {
    tonic::include_proto!("rollcall.v1");
}

/// Maximum size of a request, in bytes. Names of services and instances are far shorter.
const MAX_REQUEST: usize = 4096;

/// Changes within this time are reported together, so that many changes do not multiply with many
/// watches.
const SETTLE: Duration = Duration::from_millis(20);

/// The health service.
pub(super) fn service(calls: Arc<Calls>) -> HealthServer<Answers> {
    HealthServer::new(Answers { calls, own_watches: Places::new("watches", MAX_WATCHES) })
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_REQUEST)
}

/// Answers for the daemon, its services and their instances.
#[derive(Debug)]
pub(super) struct Answers {
    calls: Arc<Calls>,
    /// Watches of the daemon itself, which need no token and so must not crowd out the others.
    own_watches: Places,
}

#[tonic::async_trait]
impl Health for Answers {
    async fn check(
        &self,
        mut request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Refused> {
        let caller = self.authorize(&mut request, "Check").await?;
        let status = settled(&self.calls.view, &caller, &request.get_ref().service).await;
        if status == ServingStatus::ServiceUnknown {
            return Err(Refused::not_found("unknown service"));
        }
        Ok(Response::new(message(status)))
    }

    type WatchStream = Messages<HealthCheckResponse>;

    async fn watch(
        &self,
        mut request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Refused> {
        let caller = self.authorize(&mut request, "Watch").await?;
        let pool = if request.get_ref().service.is_empty() {
            &self.own_watches
        } else {
            &self.calls.watches
        };
        let place = pool.take(&caller)?;
        let catalog = self.calls.view.catalog();
        let topics = catalog.is_mirror().then(|| catalog::topics(&request.get_ref().service));
        let watcher = Watcher {
            catalog: catalog.listen(&topics.unwrap_or_default()),
            name: request.into_inner().service,
            last: None,
            caller: caller.clone(),
            changes: self.calls.view.check_table.changes(),
            readiness: self.calls.view.readiness.clone(),
            calls: Arc::clone(&self.calls),
            _place: place,
        };
        let messages = stream::unfold(watcher, async |mut watcher| {
            let status = watcher.next().await;
            Some((Ok(message(status)), watcher))
        });
        Ok(Response::new(self.calls.until_ended(caller, messages)))
    }
}

impl Answers {
    /// Identifies the caller, and admits the request if the caller may know the answer.
    async fn authorize(
        &self,
        request: &mut Request<HealthCheckRequest>,
        method: &str,
    ) -> Result<Caller, Refused> {
        let kind = if request.get_ref().service.is_empty() { Kind::Health } else { Kind::Read };
        let caller = self.calls.admit(request, kind)?;
        let name = &request.get_ref().service;
        if name.is_empty() {
            return Ok(Caller::default());
        }
        // Any slash may be the one between service and instance.
        let mut services = catalog::splits(name).map(|(service, _)| service);
        let service = services.find(|service| caller.reads(Resource::Services, service));
        let Err(denied) = caller.require(Level::Read, Resource::Services, service.unwrap_or(name))
        else {
            return Ok(caller);
        };
        let call = format!("grpc.health.v1.Health/{method}");
        Err(self.calls.refuse(request.extensions(), &call, denied).await)
    }
}

/// How often a watch of the daemon itself looks at its standing in the cluster.
const REVIEW_CLUSTER: Duration = Duration::from_secs(1);

/// One watch.
struct Watcher {
    name: String,
    caller: Caller,
    last: Option<ServingStatus>,
    changes: Changes,
    catalog: Listener,
    readiness: Receiver<Readiness>,
    calls: Arc<Calls>,
    _place: Place,
}

impl Watcher {
    /// Returns the current status at once, and after that each one that differs from the previous.
    async fn next(&mut self) -> ServingStatus {
        loop {
            // Mark as seen before reading, so that no change is missed in between.
            self.changes.look();
            self.readiness.borrow_and_update();
            let status = settled(&self.calls.view, &self.caller, &self.name).await;
            if self.last != Some(status) {
                self.last = Some(status);
                return status;
            }
            let depends_on_cluster = self.name.is_empty() && self.calls.view.cluster.is_some();
            tokio::select! {
                () = tokio::time::sleep(REVIEW_CLUSTER), if depends_on_cluster => {}
                () = self.changes.wait() => {}
                () = self.catalog.changed() => {}
                Ok(()) = self.readiness.changed() => {}
            }
            tokio::time::sleep(SETTLE).await;
        }
    }
}

fn message(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

/// The status to answer, once what it is based on is on disk.
async fn settled(view: &DaemonView, caller: &Caller, name: &str) -> ServingStatus {
    loop {
        let status = answer(view, caller, name);
        let seen = view.store.read().seen();
        if name.is_empty() || view.store.settled(seen).await {
            return status;
        }
    }
}

fn answer(view: &DaemonView, caller: &Caller, name: &str) -> ServingStatus {
    if name.is_empty() {
        let has_started = *view.readiness.borrow() == Readiness::Ready;
        let is_ready = has_started && view.cluster_obstacle().is_none();
        return if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    }
    let catalog = view.catalog();
    if catalog.is_mirror() && !catalog.is_blank() {
        let statuses = catalog::statuses(&catalog.read(), caller, name);
        return if statuses.is_empty() { ServingStatus::ServiceUnknown } else { serving(statuses) };
    }
    let is_readable = |InstanceView { instance, .. }: &InstanceView| {
        caller.reads_observed(view, instance.service.as_str(), instance.id.as_str())
    };
    let mut instances = view.check_table.service(name);
    instances.retain(is_readable);
    if instances.is_empty() {
        return instance(view, name)
            .filter(is_readable)
            .map_or(ServingStatus::ServiceUnknown, |listed| {
                serving([view.agent.publisher.published(&listed)])
            });
    }
    serving(instances.iter().map(|listed| view.agent.publisher.published(listed)))
}

/// The instance named by `service/id`. Both parts may contain slashes.
fn instance(view: &DaemonView, name: &str) -> Option<InstanceView> {
    catalog::splits(name).find_map(|(service, id)| {
        view.check_table.instance(id).filter(|listed| listed.instance.service.as_str() == service)
    })
}

/// The serving status that results from instances with these statuses.
fn serving(statuses: impl IntoIterator<Item = Status>) -> ServingStatus {
    let mut verdicts = 0_usize;
    for status in statuses {
        match status {
            Status::Passing | Status::Warning => return ServingStatus::Serving,
            Status::Critical | Status::Maintenance => verdicts += 1,
            Status::Unknown => {}
        }
    }
    if verdicts > 0 { ServingStatus::NotServing } else { ServingStatus::Unknown }
}
