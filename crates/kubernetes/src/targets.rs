//! Follows the targets of the whole cluster that belong to no node. Who probes them is for the
//! reader to decide.
//!
//! The checks of some depend on other objects, so they are derived anew when either changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    pin::pin,
    sync::Arc,
};

use futures_util::{FutureExt as _, future::join_all};
use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice, networking::v1::Ingress};
use kube::{Api, Client, ResourceExt as _, api::ObjectMeta, runtime::watcher};
use tokio::sync::watch;

use rollcall_runtime::metrics::kubernetes::Kubernetes as Metrics;
use rollcall_source::{
    SourceId,
    kubernetes::{Config, GATEWAYS, HTTP_ROUTES, INGRESSES, SERVICES, SLICES},
};

use super::{
    annotations,
    endpoints::{SERVICE_NAME, Slice},
    gateway::{Gateway, GrpcMethod, HttpMethod, Route, RouteSpec, Spec},
    profile,
    route::{self, Gateways, Method},
    service::{self, Shared},
    watch::{Cache, Watch},
};

/// The targets of each source that has listed.
pub(super) type Lists = BTreeMap<&'static str, Vec<Arc<Shared>>>;

pub(super) struct Targets<'a> {
    pub(super) config: &'a Config,
    pub(super) client: &'a Client,
    pub(super) metrics: &'a Metrics,
    pub(super) lists: watch::Sender<Lists>,
}

/// What is kept of an annotated Service.
#[derive(Debug, PartialEq)]
enum Kept {
    Whole(Arc<Shared>),
    NeedsSlices(Box<Service>),
}

/// The slices of the Services with these names, in any namespace.
#[derive(Default)]
struct Slices {
    names: BTreeSet<String>,
    all: Vec<Arc<Slice>>,
}

impl Targets<'_> {
    /// Runs for as long as any source is on.
    pub(super) async fn run(self) {
        let mut all = vec![
            (SERVICES, self.services().boxed()),
            (INGRESSES, self.ingresses().boxed()),
            // Both kinds are on or off together.
            (HTTP_ROUTES, self.all_routes().boxed()),
        ];
        all.retain(|(source, _)| self.config.shared_sources().any(|it| it == *source));
        join_all(all.into_iter().map(|(_, run)| run).collect::<Vec<_>>()).await;
    }

    fn selected(&self) -> watcher::Config {
        watcher::Config::default().labels(&self.config.label_selector)
    }

    fn publish(&self, source: SourceId, list: Vec<Arc<Shared>>) {
        self.lists.send_if_modified(|all| all.insert(source.0, list).as_ref() != all.get(source.0));
    }

    async fn ingresses(&self) {
        let summarise = |it: &Ingress| Shared::of_ingress(it, self.config);
        let (mut cache, watch) = Watch::new(INGRESSES, summarise, self.metrics);
        let pass_on = async {
            while cache.changed().await.is_ok() {
                if let Some(list) = cache.borrow_and_update().list() {
                    self.publish(INGRESSES, list);
                }
            }
        };
        tokio::join!(watch.run(self.client, Api::all, self.selected()), pass_on);
    }

    async fn all_routes(&self) {
        // A route may be attached to a Gateway that the configuration does not select.
        let summarise = |it: &Gateway| {
            Some(Gateway { metadata: essence(&it.metadata, self.config), ..it.clone() })
        };
        let (gateways, watch) = Watch::new(GATEWAYS, summarise, self.metrics);
        let watch = watch.optional();
        tokio::join!(
            Box::pin(watch.run(self.client, Api::all, watcher::Config::default())),
            Box::pin(self.routes::<HttpMethod>(gateways.clone())),
            Box::pin(self.routes::<GrpcMethod>(gateways)),
        );
    }

    async fn routes<M: Method>(&self, mut gateways: watch::Receiver<Cache<Gateway>>)
    where
        RouteSpec<M>: Spec,
    {
        let (_, source, _) = M::NAMING;
        let summarise = |it: &Route<M>| {
            // Without Gateways, one that asks to be probed has a complaint.
            route::target(it, &Gateways::new(), self.config)?;
            Some(Route { metadata: essence(&it.metadata, self.config), ..it.clone() })
        };
        let (mut routes, watch) = Watch::new(source, summarise, self.metrics);
        let watch = watch.optional();
        let derive = async {
            let mut probed = route::Probed::default();
            loop {
                tokio::select! {
                    Ok(()) = routes.changed() => {}
                    Ok(()) = gateways.changed() => {}
                }
                let Some(routes) = routes.borrow_and_update().list() else { continue };
                if let Some(gateways) = &gateways.borrow_and_update().objects {
                    self.publish(source, probed.targets(&routes, gateways, self.config));
                }
            }
        };
        tokio::join!(watch.run(self.client, Api::all, self.selected()), derive);
    }

    async fn services(&self) {
        let summarise = |it: &Service| {
            let shared = Shared::of_service(it, &[], self.config)?;
            Some(if shared.instance.is_some() && service::needs_slices(it) {
                let (metadata, spec) = (essence(&it.metadata, self.config), it.spec.clone());
                Kept::NeedsSlices(Box::new(Service { metadata, spec, status: None }))
            } else {
                Kept::Whole(Arc::new(shared))
            })
        };
        let (mut services, watch) = Watch::new(SERVICES, summarise, self.metrics);
        let derive = async {
            let mut known = Slices::default();
            loop {
                self.with_slices(&mut services, &mut known).await;
            }
        };
        tokio::join!(watch.run(self.client, Api::all, self.selected()), derive);
    }

    /// Publishes the Services until the slices of others are needed. All slices of a cluster would
    /// be far more than its Services, so only those are watched.
    async fn with_slices(&self, services: &mut watch::Receiver<Cache<Kept>>, known: &mut Slices) {
        let names = needing_slices(&services.borrow());
        let (mut slices, watch) = Watch::new(SLICES, Slice::of, self.metrics);
        // A permission that is taken away must not look like a deletion.
        let watch = if known.all.is_empty() { watch.optional() } else { watch };
        let mut run = pin!(async {
            if names.is_empty() {
                watch.forget();
                return pending().await;
            }
            let names = names.iter().map(String::as_str).collect::<Vec<_>>().join(",");
            let config = watcher::Config::default().labels(&format!("{SERVICE_NAME} in ({names})"));
            watch.run(self.client, Api::<EndpointSlice>::all, config).await;
        });
        while needing_slices(&services.borrow_and_update()) == names {
            if let Some(all) = slices.borrow_and_update().list() {
                *known = Slices { names: names.clone(), all };
            }
            // The first list is to be complete, if that can be.
            let waits = !names.is_subset(&known.names)
                && !slices.borrow().has_failed
                && !self.lists.borrow().contains_key(SERVICES.0);
            if let Some(list) = services.borrow().list().filter(|_| !waits) {
                let each = list.iter().filter_map(|kept| kept.resolve(known, self.config));
                self.publish(SERVICES, each.collect());
            }
            tokio::select! {
                Ok(()) = services.changed() => {}
                Ok(()) = slices.changed() => {}
                () = &mut run => {}
            }
        }
    }
}

impl Kept {
    /// `None` until its slices are known.
    fn resolve(&self, slices: &Slices, config: &Config) -> Option<Arc<Shared>> {
        let service = match self {
            Self::Whole(shared) => return Some(Arc::clone(shared)),
            Self::NeedsSlices(service) => service,
        };
        let (name, namespace) = (slices.names.get(&service.name_any())?, service.namespace()?);
        let own = slices.all.iter().filter(|it| it.service == *name && it.namespace == namespace);
        Shared::of_service(service, &own.map(Arc::as_ref).collect::<Vec<_>>(), config).map(Arc::new)
    }
}

fn needing_slices(services: &Cache<Kept>) -> BTreeSet<String> {
    let all = services.objects.iter().flat_map(BTreeMap::values);
    let names = all.filter_map(|kept| match &**kept {
        Kept::NeedsSlices(service) => Some(service.name_any()),
        Kept::Whole(_) => None,
    });
    names.collect()
}

/// What an instance depends on of an object's metadata.
fn essence(metadata: &ObjectMeta, config: &Config) -> ObjectMeta {
    let labels = profile::labels(metadata, config);
    let ours = metadata.annotations.iter().flatten().filter(|(key, _)| annotations::is_ours(key));
    ObjectMeta {
        name: metadata.name.clone(),
        namespace: metadata.namespace.clone(),
        uid: metadata.uid.clone(),
        annotations: Some(ours.map(|(key, value)| (key.clone(), value.clone())).collect()),
        labels: Some(labels.iter().map(|(name, it)| (name.to_string(), it.to_string())).collect()),
        creation_timestamp: metadata.creation_timestamp.clone(),
        deletion_timestamp: metadata.deletion_timestamp.clone(),
        ..ObjectMeta::default()
    }
}
