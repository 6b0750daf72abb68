//! The hub: one daemon that judges all workloads and nodes of a cluster by what the API server says of them.
//!
//! `summary` and `pods` keep a little of each object, `verdicts` has them judged, and `instances` registers them.
//! Every replica does that. The holder of the `lease` also tells people, and keeps what it has told in `state`.

use std::{convert::Infallible, sync::Arc, time::Duration};

use k8s_openapi::api::core::v1 as core;
use kube::{Api, Client, runtime::watcher};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

mod instances;
pub(crate) mod lease;
pub(crate) mod maintenance;
mod pods;
pub(crate) mod state;
mod summary;
#[cfg(test)]
mod tests;
mod verdicts;

pub(crate) use self::{instances::Instances, verdicts::Verdicts};
use self::{
    lease::Contact,
    pods::Owned,
    summary::Owner,
    verdicts::{Objects, Setting},
};
use super::{
    Config, HubConfig,
    config::PODS,
    watch::{Cache, Watch},
};
use crate::{
    judge::{incident::Millis, workload::node::Node},
    model::{clock, sync::Mutex},
    monitor::{
        checks::CheckTable,
        hub::{Reports, Subject},
    },
    runtime::{cpu::Stopwatch, metrics::kubernetes::Kubernetes as Metrics, tasks::blocking},
    source::SourceId,
};

/// The time between two verdicts.
const TICK: Duration = Duration::from_millis(500);

/// In a large cluster, it is this many times the CPU time of judging, up to a limit.
const SHARE: u32 = 10;
const MAX_TICK: Duration = Duration::from_secs(3);

/// How long watches that have been resumed take to catch up.
const CATCH_UP: Duration = Duration::from_secs(2);

/// After so long without a verdict, another replica should lead if it can.
const MAX_FREEZE: Duration = Duration::from_secs(60);

/// Watches that have metrics like a source.
const NODES: SourceId = SourceId("kubernetes-nodes");
const DEPLOYMENTS: SourceId = SourceId("kubernetes-deployments");
const STATEFUL_SETS: SourceId = SourceId("kubernetes-statefulsets");
const DAEMON_SETS: SourceId = SourceId("kubernetes-daemonsets");
const JOBS: SourceId = SourceId("kubernetes-jobs");

/// Follows and judges a cluster.
pub(crate) struct Hub {
    pub(crate) config: Config,
    pub(crate) own: HubConfig,
    pub(crate) client: Client,
    pub(crate) metrics: Metrics,
    /// Gets the reports.
    pub(crate) check_table: Arc<CheckTable>,
    /// `None` until the state of the last leader has been read.
    pub(crate) verdicts: Arc<Mutex<Option<Verdicts>>>,
    pub(crate) contact: watch::Receiver<Contact>,
    pub(crate) subjects: watch::Sender<Vec<Arc<Subject>>>,
    /// Turns true once these have been registered.
    pub(crate) listed: watch::Receiver<bool>,
}

struct Caches {
    pods: watch::Receiver<Cache<Owned>>,
    nodes: watch::Receiver<Cache<(arcstr::ArcStr, Node)>>,
    owners: [watch::Receiver<Cache<Owner>>; 4],
}

/// Stops time for the verdicts while the caches may be out of date.
#[derive(Debug, Default)]
struct Freeze {
    /// When the last verdicts were made, if the caches have been out of date since.
    since: Option<Instant>,
    /// When they were last found to be.
    stale: Option<Instant>,
    /// Whether the API server has been away altogether since the last verdicts.
    is_outage: bool,
    outage_ended: Option<Millis>,
}

impl Freeze {
    /// `None` if nothing is to be judged; otherwise for how long nothing has been.
    fn thaw(&mut self, is_watching: bool, is_reachable: bool) -> Option<Duration> {
        let now = Instant::now();
        self.is_outage |= !is_reachable;
        if !(is_watching && is_reachable) {
            self.since.get_or_insert(now);
            self.stale = Some(now);
        }
        if self.stale.is_some_and(|it| now < it + CATCH_UP) {
            return None;
        }
        if std::mem::take(&mut self.is_outage) {
            self.outage_ended = Some(clock::now().millis());
        }
        Some(self.since.take().map_or(Duration::ZERO, |since| now - since))
    }

    fn is_long(&self) -> bool {
        self.since.is_some_and(|since| since.elapsed() > MAX_FREEZE)
    }
}

impl Caches {
    /// Whether all are being watched, and what the API server refuses.
    fn state(&self) -> (bool, Option<String>) {
        let owners = self.owners.iter().map(|it| it.borrow().state());
        let all =
            [self.pods.borrow().state(), self.nodes.borrow().state()].into_iter().chain(owners);
        all.fold((true, None), |(all, first), (is_current, refusal)| {
            (all && is_current, first.or(refusal))
        })
    }

    fn objects(&self) -> Objects {
        // Pods first: a node or an owner that is missing would give them another meaning.
        let pods = self.pods.borrow().list().unwrap_or_default();
        let owners = self.owners.iter().flat_map(|it| it.borrow().list().unwrap_or_default());
        Objects {
            pods,
            owners: owners.collect(),
            nodes: self.nodes.borrow().list().unwrap_or_default(),
        }
    }
}

impl Hub {
    /// The instances that [`Self::run`] finds.
    pub(crate) fn source(&self) -> Instances {
        Instances::new(self.subjects.subscribe())
    }

    pub(crate) async fn run(self) -> Infallible {
        let Self { config, own, client, metrics, .. } = &self;
        let (pods, of_pods) = Watch::of_hub(PODS, |it: &core::Pod| Owned::of(it, config), metrics);
        let (nodes, of_nodes) =
            Watch::of_hub(NODES, |it: &_| summary::node(it, &own.removal_taints), metrics);
        let (deployments, of_deployments) =
            Watch::of_hub(DEPLOYMENTS, |it: &_| Owner::of_deployment(it, config), metrics);
        let (stateful_sets, of_stateful_sets) =
            Watch::of_hub(STATEFUL_SETS, |it: &_| Owner::of_stateful_set(it, config), metrics);
        let (daemon_sets, of_daemon_sets) =
            Watch::of_hub(DAEMON_SETS, |it: &_| Owner::of_daemon_set(it, config), metrics);
        let (jobs, of_jobs) = Watch::of_hub(JOBS, |it: &_| Owner::of_job(it, config), metrics);
        let caches =
            Caches { pods, nodes, owners: [deployments, stateful_sets, daemon_sets, jobs] };
        let all = watcher::Config::default;
        // Boxed: each holds whole objects.
        let (never, ..) = tokio::join!(
            self.follow(caches),
            Box::pin(of_pods.run(client, Api::all, all().labels(&config.label_selector))),
            Box::pin(of_nodes.run(client, Api::all, all())),
            Box::pin(of_deployments.run(client, Api::all, all())),
            Box::pin(of_stateful_sets.run(client, Api::all, all())),
            Box::pin(of_daemon_sets.run(client, Api::all, all())),
            Box::pin(of_jobs.run(client, Api::all, all())),
        );
        never
    }

    /// Judges the caches again and again.
    async fn follow(&self, caches: Caches) -> Infallible {
        let (mut freeze, mut has_judged) = (Freeze::default(), false);
        loop {
            let ((is_watching, refusal), contact) = (caches.state(), self.contact.borrow().clone());
            let refusal = refusal.or(contact.refusal.clone());
            let (mut reports, mut took) = (None, Duration::ZERO);
            // The wait for the first lists is no outage.
            if let Some(frozen) = freeze.thaw(is_watching, contact.is_recent()) {
                freeze.outage_ended.take_if(|_| !has_judged);
                let frozen = if has_judged { frozen } else { Duration::ZERO };
                (reports, took) = self.judge(&caches, frozen, freeze.outage_ended).await;
            }
            if let Some(reports) = &reports {
                self.register(reports, has_judged).await;
                has_judged = true;
            }
            self.check_table.change_hub(|hub| {
                hub.refusal.clone_from(&refusal);
                hub.is_outdated = freeze.is_long();
                hub.reports = reports.clone().or(hub.reports.take());
            });
            sleep((took * SHARE).clamp(TICK, MAX_TICK)).await;
        }
    }

    /// Also returns the CPU time that it took.
    async fn judge(
        &self,
        caches: &Caches,
        frozen: Duration,
        outage_ended: Option<Millis>,
    ) -> (Option<Arc<Reports>>, Duration) {
        let stopwatch = Stopwatch::start();
        let (objects, listing) = (caches.objects(), stopwatch.stop());
        let millis = |time: Duration| Millis::try_from(time.as_millis()).unwrap_or(Millis::MAX);
        let setting = Setting {
            grace: millis(self.own.grace.get()),
            sees_all: self.config.label_selector.is_empty(),
            outage_ended,
            now: clock::now().millis(),
        };
        let verdicts = Arc::clone(&self.verdicts);
        blocking(move || {
            let stopwatch = Stopwatch::start();
            let reports = verdicts.lock().as_mut().map(|verdicts| {
                verdicts.skip(millis(frozen));
                Arc::new(verdicts.judge(&objects, setting))
            });
            (reports, listing + stopwatch.stop())
        })
        .await
    }

    /// The first list is waited for. Without their instances, the reports would seem to be about nothing.
    async fn register(&self, reports: &Reports, has_registered: bool) {
        let subjects = || reports.values().flatten().map(|it| &it.subject);
        if !has_registered || !self.subjects.borrow().iter().eq(subjects()) {
            self.subjects.send_replace(subjects().cloned().collect());
        }
        drop(self.listed.clone().wait_for(|is_so| *is_so).await);
    }
}
