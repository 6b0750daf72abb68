//! Finds the targets and peers that were deleted while no hub runs.
//!
//! An agent keeps its last work then, and would take such a target for an outage. It watches none of these objects,
//! so it asks for each one that fails.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use k8s_openapi::api::{
    coordination::v1::Lease,
    core::v1::{Node, Service},
    networking::v1::Ingress,
};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use rollcall_judge::incident::Millis;
use rollcall_model::{Outcome, Status, clock, compact::Pairs};
use rollcall_monitor::checks::{
    CheckTable,
    discovered::{self, NAMESPACE, PEER_NODE, UID, WORKLOAD},
};
use rollcall_source::kubernetes::{AGENTS, GRPC_ROUTES, HTTP_ROUTES, INGRESSES, SERVICES};

use super::gateway::{GrpcMethod, HttpMethod, Route};

/// How often failures are looked for while any check is critical. Only then may the agent be telling people itself,
/// so that it has to know of a deletion before a further check turns critical.
const TICK: Duration = Duration::from_secs(1);

/// How often the hub's Lease is read, and each object that fails.
const ASK_EVERY: Duration = Duration::from_secs(30);

/// A Lease that is older has not been taken over by a standby either.
const MAX_LEASE_AGE: Millis = 20_000;

const TIMEOUT: Duration = Duration::from_secs(5);

pub struct Deletions {
    pub client: Client,
    pub hub_lease: String,
    pub check_table: Arc<CheckTable>,
    /// Gets the UIDs of the instances that are not to be probed until a hub is back.
    pub deleted: watch::Sender<BTreeSet<ArcStr>>,
}

/// The object that an instance stands for. For a peer that is its node, which has no namespace.
#[derive(Debug)]
struct Object {
    resource: ApiResource,
    namespace: Option<ArcStr>,
    name: ArcStr,
}

impl Object {
    fn of(meta: &Pairs) -> Option<Self> {
        let resource = match discovered::source(meta)? {
            it if it == AGENTS.0 => ApiResource::erase::<Node>(&()),
            it if it == SERVICES.0 => ApiResource::erase::<Service>(&()),
            it if it == INGRESSES.0 => ApiResource::erase::<Ingress>(&()),
            it if it == HTTP_ROUTES.0 => ApiResource::erase::<Route<HttpMethod>>(&()),
            it if it == GRPC_ROUTES.0 => ApiResource::erase::<Route<GrpcMethod>>(&()),
            _ => return None,
        };
        let name = meta.get(PEER_NODE).or(meta.get(WORKLOAD))?.clone();
        Some(Self { resource, namespace: meta.get(NAMESPACE).cloned(), name })
    }
}

impl Deletions {
    /// Never returns.
    pub async fn run(self) {
        let mut changes = self.check_table.changes();
        let (mut next_look, mut has_hub) = (Instant::now(), None);
        let mut asked = BTreeMap::<ArcStr, Instant>::new();
        loop {
            changes.look();
            let (failing, is_any_critical) = self.survey();
            let is_idle = failing.is_empty() && self.deleted.borrow().is_empty();
            if !is_idle && next_look <= Instant::now() {
                (has_hub, next_look) = (self.has_hub().await, Instant::now() + ASK_EVERY);
            }
            if has_hub == Some(true) {
                self.deleted.send_if_modified(|all| !std::mem::take(all).is_empty());
            }
            asked.retain(|uid, at| failing.contains_key(uid) && at.elapsed() < ASK_EVERY);
            for (uid, object) in failing {
                if has_hub == Some(false) && !asked.contains_key(&uid) {
                    asked.insert(uid.clone(), Instant::now());
                    if self.is_gone(&object, &uid).await {
                        info!(kind = object.resource.kind, name = %object.name, "A target was deleted while no hub runs");
                        self.deleted.send_if_modified(|all| all.insert(uid));
                    }
                }
            }
            if is_idle && !is_any_critical {
                changes.wait().await;
            }
            sleep(TICK).await;
        }
    }

    /// The objects whose last probe has failed, by the UID of their instance, and whether any check is critical.
    fn survey(&self) -> (BTreeMap<ArcStr, Object>, bool) {
        let (mut failing, mut is_any_critical) = (BTreeMap::new(), false);
        let mut visit = self.check_table.visit();
        while visit.advance(|instance| {
            for stats in instance.checks().iter().map(|it| it.slot.read_numbers()) {
                is_any_critical |= stats.status == Status::Critical;
                if matches!(stats.last_outcome, Some(Outcome::Failure(_))) {
                    let meta = instance.meta();
                    failing.extend(meta.get(UID).cloned().zip(Object::of(meta)));
                }
            }
        }) {}
        (failing, is_any_critical)
    }

    /// `None` if the API server does not say.
    async fn has_hub(&self) -> Option<bool> {
        let api = Api::<Lease>::default_namespaced(self.client.clone());
        let lease = found(api.get(&self.hub_lease)).await.ok()?;
        let renewed = lease.and_then(|it| it.spec?.renew_time).map(|it| it.0.as_millisecond());
        Some(renewed.is_some_and(|at| clock::now().millis() - at < MAX_LEASE_AGE))
    }

    /// An object that cannot be read is taken to exist, so that its outage is told.
    async fn is_gone(&self, object: &Object, uid: &str) -> bool {
        let Object { resource, namespace, name } = object;
        let api: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, resource),
            None => Api::all_with(self.client.clone(), resource),
        };
        match found(api.get_metadata(name)).await {
            Ok(found) => found.is_none_or(|it| {
                // A new Service has another address, while a new Ingress or route mostly has the same.
                let is_replaced =
                    resource.kind == "Service" && it.metadata.uid.as_deref() != Some(uid);
                is_replaced || it.metadata.deletion_timestamp.is_some()
            }),
            Err(error) => {
                warn!(kind = resource.kind, %name, error, "Cannot find out whether a target still exists");
                false
            }
        }
    }
}

/// The object, unless the API server says that there is none.
async fn found<T>(request: impl Future<Output = kube::Result<T>>) -> Result<Option<T>, String> {
    match timeout(TIMEOUT, Box::pin(request)).await.map_err(|error| error.to_string())? {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        answer => answer.map(Some).map_err(|error| error.to_string()),
    }
}
