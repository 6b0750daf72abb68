//! The watches of a hub, and what they know.

use std::{collections::HashSet, iter, sync::Arc};

use futures_util::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use k8s_openapi::api::{batch::v1::Job, coordination::v1::Lease, core::v1 as core};
use kube::{Api, Client, Resource, runtime::watcher};
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, watch};

use rollcall_judge::incident::Millis;
use rollcall_monitor::notices::Notices;
use rollcall_source::{
    SourceId,
    kubernetes::{AGENTS, Config, PODS},
};

use super::{
    Hub,
    jobs::CleanedUp,
    node_leases::{LABEL, NodeLease, Writer},
    objects::Objects,
    planner::Plan,
    pods::Owned,
    services::Service,
    summary::{self, Machine, Owner},
};
use crate::{
    agents::Agent,
    namespaces::{self, Namespace, Namespaces},
    targets::{Lists, Targets},
    watch::{Cache, Watch},
};

/// Watches that have metrics like a source.
const NODES: SourceId = SourceId("kubernetes-nodes");
const DEPLOYMENTS: SourceId = SourceId("kubernetes-deployments");
const STATEFUL_SETS: SourceId = SourceId("kubernetes-statefulsets");
const DAEMON_SETS: SourceId = SourceId("kubernetes-daemonsets");
const JOBS: SourceId = SourceId("kubernetes-jobs");
const SELECTORS: SourceId = SourceId("kubernetes-selectors");
const REPORTS: SourceId = SourceId("kubernetes-reports");

/// Most Jobs that are deleted between two verdicts and still count.
const MAX_DELETED: usize = 4096;

type Reader<T> = watch::Receiver<Cache<T>>;

pub(super) struct Caches {
    pods: Reader<Owned>,
    nodes: Reader<Machine>,
    namespaces: Reader<Namespace>,
    /// Whether Namespaces decide what is judged. Otherwise verdicts wait only for the first answer about them, since a
    /// role that the user has written may not allow the watch.
    has_namespace_selector: bool,
    owners: [Reader<Owner>; 4],
    deleted_jobs: mpsc::Receiver<Arc<Owner>>,
    cleaned_up: CleanedUp,
    services: Option<Reader<Service>>,
    reports: Option<OfReports>,
}

/// What only a hub needs that hears its agents.
struct OfReports {
    leases: Reader<NodeLease>,
    agents: Reader<Agent>,
    targets: watch::Receiver<Lists>,
    /// How many lists `targets` has once all have been read.
    target_sources: usize,
}

/// Whether the caches can be judged.
pub(super) struct CacheState {
    /// Whether all have been listed, and are being watched.
    pub(super) is_current: bool,
    /// What the API server says of the first watch that it does not allow.
    pub(super) refusal: Option<String>,
}

/// The watches that have been set up.
struct Watches<'a> {
    hub: &'a Hub,
    all: Vec<BoxFuture<'a, ()>>,
}

impl<'a> Watches<'a> {
    fn add<K, T: PartialEq + Send + Sync + 'static>(
        &mut self,
        source: SourceId,
        api: fn(Client) -> Api<K>,
        labels: &str,
        summarise: impl Fn(&K) -> Option<T> + Send + Sync + 'a,
    ) -> Reader<T>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + std::fmt::Debug + Send + 'static,
    {
        let (reader, watch) = Watch::of_hub(source, summarise, &self.hub.metrics);
        self.run(watch, api, labels);
        reader
    }

    fn run<K, T: PartialEq + Send + Sync + 'static>(
        &mut self,
        watch: Watch<'a, T, impl Fn(&K) -> Option<T> + Send + Sync + 'a>,
        api: fn(Client) -> Api<K>,
        labels: &str,
    ) where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + std::fmt::Debug + Send + 'static,
    {
        let client = &self.hub.client;
        let config = watcher::Config::default().labels(labels);
        self.all.push(async move { watch.run(client, api, config).await }.boxed());
    }

    fn add_reports(
        &mut self,
        prefix: &'a str,
        nodes: Reader<Machine>,
        plan: watch::Receiver<Plan>,
    ) -> OfReports {
        let Hub { config, own, client, metrics, contact, .. } = self.hub;
        let labels = format!("{LABEL}={}", own.name);
        let summarise = |lease: &Lease| NodeLease::of(lease, prefix);
        let leases = self.add(REPORTS, Api::default_namespaced, &labels, summarise);
        let agents = self.add(AGENTS, Api::default_namespaced, &config.agent_selector, Agent::of);
        let (lists, targets) = watch::channel(Lists::new());
        self.all.push(Targets { config, client, metrics, lists }.run().boxed());
        let writer = Writer {
            client,
            hub: own.name.as_str(),
            prefix,
            metrics,
            contact: contact.clone(),
            nodes,
            leases: leases.clone(),
            plan,
        };
        self.all.push(writer.run().boxed());
        OfReports { leases, agents, targets, target_sources: config.shared_sources().count() }
    }
}

impl Caches {
    /// Returns the caches, and the future that keeps them up to date.
    pub(super) fn watch(
        hub: &Hub,
        plan: watch::Receiver<Plan>,
    ) -> (Self, impl Future<Output = Vec<()>>) {
        let Hub { config, own, .. } = hub;
        let mut watches = Watches { hub, all: Vec::new() };
        let of_pod = |pod: &core::Pod| Owned::of(pod, config);
        let pods = watches.add(PODS, Api::all, &config.label_selector, of_pod);
        let nodes =
            watches.add(NODES, Api::all, "", |node| summary::node(node, &own.removal_taints));
        let (namespaces, watch) = namespaces::follow(config, &hub.client, &hub.metrics);
        watches.all.push(watch.boxed());
        let (deleted, deleted_jobs) = mpsc::channel(MAX_DELETED);
        let (jobs, watch) =
            Watch::of_hub(JOBS, |job: &Job| Owner::of_job(job, config), &hub.metrics);
        watches.run(watch.passing_on(deleted), Api::all, "");
        let owners = [
            watches.add(DEPLOYMENTS, Api::all, "", |deployment| {
                Owner::of_deployment(deployment, config)
            }),
            watches.add(STATEFUL_SETS, Api::all, "", |set| Owner::of_stateful_set(set, config)),
            watches.add(DAEMON_SETS, Api::all, "", |set| Owner::of_daemon_set(set, config)),
            jobs,
        ];
        let of_service = |service: &core::Service| Service::of(service, config);
        let services = config.services.then(|| watches.add(SELECTORS, Api::all, "", of_service));
        let reports = own
            .lease_prefix
            .as_deref()
            .map(|prefix| watches.add_reports(prefix, nodes.clone(), plan));
        let caches = Self {
            pods,
            nodes,
            namespaces,
            has_namespace_selector: config.has_namespace_selector(),
            owners,
            deleted_jobs,
            cleaned_up: CleanedUp::default(),
            services,
            reports,
        };
        (caches, join_all(watches.all))
    }

    /// Whether any summary has changed since the last call.
    pub(super) fn take_changes(&mut self, now: Millis) -> bool {
        fn take<T>(reader: &mut watch::Receiver<T>) -> bool {
            reader.borrow_and_update().has_changed()
        }
        // Every reader is asked, so that none shows its change again at the next call.
        let mut all = vec![take(&mut self.pods), take(&mut self.nodes), take(&mut self.namespaces)];
        all.extend(self.owners.iter_mut().map(take).chain(self.services.as_mut().map(take)));
        if let Some(OfReports { leases, agents, targets, .. }) = &mut self.reports {
            all.extend([take(leases), take(agents), take(targets)]);
        }
        let deleted = iter::from_fn(|| self.deleted_jobs.try_recv().ok());
        self.cleaned_up.follow(deleted, now) || all.contains(&true)
    }

    pub(super) fn state(&self) -> CacheState {
        let mut all = vec![self.pods.borrow().state(), self.nodes.borrow().state()];
        let namespaces = self.namespaces.borrow();
        all.push(if self.has_namespace_selector {
            namespaces.state()
        } else {
            (namespaces.objects.is_some(), None)
        });
        all.extend(self.owners.iter().map(|owners| owners.borrow().state()));
        if let Some(services) = &self.services {
            all.push(services.borrow().state());
        }
        if let Some(OfReports { leases, agents, targets, target_sources }) = &self.reports {
            let are_listed = targets.borrow().len() == *target_sources;
            all.extend([leases.borrow().state(), agents.borrow().state(), (are_listed, None)]);
        }
        CacheState {
            is_current: all.iter().all(|(is_current, _)| *is_current),
            refusal: all.into_iter().find_map(|(_, refusal)| refusal),
        }
    }

    /// The notices of the agents that are ready. Nobody would end those of the others.
    pub(super) fn notices(&self) -> Notices {
        let Some(OfReports { leases, agents, .. }) = &self.reports else {
            return Notices::default();
        };
        let mut leases = leases.borrow().list().unwrap_or_default();
        leases.retain(|lease| !lease.notices.is_empty());
        if leases.is_empty() {
            return Notices::default();
        }
        let agents = agents.borrow().list().unwrap_or_default();
        let ready = agents.iter().filter(|agent| agent.is_ready);
        let nodes: HashSet<_> = ready.map(|agent| &agent.node).collect();
        let mut all = Notices::default();
        for lease in leases.iter().filter(|lease| nodes.contains(&lease.node)) {
            for notice in &lease.notices {
                all.add(notice);
                if notice.is_blind_spot
                    && let Some(known) = all.due.get_mut(&notice.topic)
                {
                    known.agents.insert(lease.node.clone());
                }
            }
        }
        all
    }

    pub(super) fn objects(&self, config: &Config) -> Objects {
        fn list<T>(reader: &Reader<T>) -> Vec<Arc<T>> {
            reader.borrow().list().unwrap_or_default()
        }
        // Reports before pods, and these before the rest: what is missing would give them another meaning.
        let reports = self.reports.as_ref();
        let leases = reports.map(|reports| list(&reports.leases)).unwrap_or_default();
        let pods = list(&self.pods);
        let targets = reports.map(|reports| reports.targets.borrow().clone()).unwrap_or_default();
        let mut objects = Objects {
            leases,
            pods,
            owners: self.owners.iter().flat_map(list).chain(self.cleaned_up.all()).collect(),
            namespaces: Namespaces::new(list(&self.namespaces), config),
            label_keys: config.label_keys.clone(),
            nodes: list(&self.nodes),
            services: self.services.as_ref().map(list).unwrap_or_default(),
            are_services_unknown: self.services.is_none(),
            shared: targets.into_values().flatten().collect(),
            agents: reports.map(|reports| list(&reports.agents)).unwrap_or_default(),
            ..Objects::default()
        };
        objects.apply_namespaces(config);
        objects
    }
}
