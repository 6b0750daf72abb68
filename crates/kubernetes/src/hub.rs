//! The hub: one daemon that judges all workloads and nodes of a cluster by what the API server says of them.
//!
//! `summary`, `pods` and `services` keep a little of each object, and `defaults` adds what its Namespace says.
//! `planner` divides the agents' work, and `inbox` adds what
//! they have reported; both go through the `node_leases`. `verdicts` has all that judged, with the
//! `warnings` that it asks for, and `instances` registers it. Every replica does that.
//! The holder of the `lease` also tells people, and keeps what it has told in `state`.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use kube::Client;
use prometheus::{IntCounterVec, IntGauge};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

pub mod acknowledgements;
mod caches;
mod configured;
mod defaults;
mod filters;
mod inbox;
mod instances;
mod jobs;
pub mod lease;
pub mod maintenance;
mod messages;
mod networks;
mod node_leases;
mod planner;
mod pods;
mod references;
mod selections;
mod services;
pub mod state;
mod summary;
mod targets;
#[cfg(test)]
mod tests;
mod ties;
mod verdicts;
mod warnings;
mod workloads;

use rollcall_judge::{incident::Millis, workload::warning::Warning};
use rollcall_model::{clock, sync::Mutex};
use rollcall_monitor::{
    blind_spots::{Cause, State},
    checks::CheckTable,
    hub::{Handle, Reports, Subject},
    node_report::Flaw,
};
use rollcall_runtime::{
    cpu::Stopwatch,
    metrics::{kubernetes::Kubernetes as Metrics, set_count},
    tasks::blocking,
};
use rollcall_source::kubernetes::{Config, HubConfig};

pub(crate) use self::instances::Instances;
pub use self::verdicts::Verdicts;
use self::{
    caches::Caches,
    inbox::Inbox,
    lease::Contact,
    planner::{Plan, Planner},
    summary::{Key, millis_of},
    verdicts::{Objects, Setting},
    warnings::Warnings,
};

/// The time between two looks for changes.
const TICK: Duration = Duration::from_millis(500);

/// In a large cluster, it is this many times the CPU time of judging, up to a limit.
const SHARE: u32 = 10;
const MAX_TICK: Duration = Duration::from_secs(3);

/// How long watches that have been resumed take to catch up.
const CATCH_UP: Duration = Duration::from_secs(2);

/// After so long without a verdict, another replica should lead if it can.
const MAX_FREEZE: Duration = Duration::from_secs(60);

/// Follows and judges a cluster.
pub struct Hub {
    pub config: Config,
    pub own: HubConfig,
    pub client: Client,
    pub metrics: Metrics,
    /// Gets the blind spots.
    pub check_table: Arc<CheckTable>,
    /// Gets the reports.
    pub published: Handle,
    /// `None` until the state of the last leader has been read.
    pub verdicts: Arc<Mutex<Option<Verdicts>>>,
    pub contact: watch::Receiver<Contact>,
    pub subjects: watch::Sender<Vec<Arc<Subject>>>,
    /// Turns true once these have been registered.
    pub listed: watch::Receiver<bool>,
}

/// What a hub has whose agents take work from it and report to it.
#[derive(Debug)]
struct Agents {
    planner: Planner,
    plan: watch::Sender<Plan>,
    inbox: Inbox,
    ready: IntGauge,
    rejected: IntCounterVec,
}

impl Agents {
    /// Takes in that no object has changed. Returns whether the last exchange holds then.
    fn rest(&mut self, now: Millis) -> bool {
        self.inbox.is_settled() && self.planner.rest(now)
    }

    /// Divides the work, and adds the reports to the objects.
    fn exchange(&mut self, objects: &mut Objects, setting: Setting) {
        set_count(&self.ready, objects.agents.iter().filter(|it| it.is_ready).count());
        self.plan.send_replace(self.planner.plan(objects, setting));
        for flaw in self.inbox.deliver(objects, setting) {
            self.rejected.with_label_values(&[flaw.as_str()]).inc();
        }
    }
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

impl Hub {
    /// The instances that [`Self::run`] finds.
    pub fn source(&self) -> Instances {
        Instances::new(self.subjects.subscribe())
    }

    pub async fn run(self) -> Infallible {
        let plan = watch::Sender::default();
        let (caches, watches) = Caches::watch(&self, plan.subscribe());
        tokio::join!(self.follow(caches, self.agents(plan)), watches).0
    }

    fn agents(&self, plan: watch::Sender<Plan>) -> Option<Arc<Mutex<Agents>>> {
        self.own.lease_prefix.as_ref()?;
        let rejected = self.metrics.register_rejected_reports();
        for flaw in Flaw::ALL {
            rejected.with_label_values(&[flaw.as_str()]);
        }
        let (planner, ready) = (Planner::new(&self.config), self.metrics.register_agents());
        Some(Arc::new(Mutex::new(Agents {
            planner,
            plan,
            inbox: Inbox::default(),
            ready,
            rejected,
        })))
    }

    /// Judges the caches whenever they change, and while a wait is running.
    async fn follow(&self, mut caches: Caches, agents: Option<Arc<Mutex<Agents>>>) -> Infallible {
        let (mut freeze, mut has_judged) = (Freeze::default(), false);
        let mut warnings = Warnings::default();
        loop {
            let ((is_watching, refusal), contact) = (caches.state(), self.contact.borrow().clone());
            let refusal = refusal.or(contact.refusal.clone());
            let (mut reports, mut took) = (None, Duration::ZERO);
            // The wait for the first lists is no outage.
            if let Some(frozen) = freeze.thaw(is_watching, contact.is_recent()) {
                freeze.outage_ended.take_if(|_| !has_judged);
                let frozen = if has_judged { frozen } else { Duration::ZERO };
                let now = clock::now().millis();
                let is_at_rest = !caches.take_changes(now)
                    && frozen.is_zero()
                    && self.verdicts.lock().as_ref().is_some_and(Verdicts::is_settled)
                    && agents.as_ref().is_none_or(|it| it.lock().rest(now));
                let judge = |warnings, frozen| {
                    self.judge((&caches, warnings), agents.clone(), frozen, freeze.outage_ended)
                };
                if !is_at_rest {
                    (reports, took) = judge(warnings.all(), frozen).await;
                }
                let is_outdated = reports.as_ref().is_some_and(|it| warnings.follow(it));
                // Nobody is told of a verdict before it has had its answer.
                let list = |key, inquiry| warnings::list(&self.client, key, inquiry);
                if warnings.fetch(list, now).await || is_outdated {
                    (reports, took) = judge(warnings.all(), Duration::ZERO).await;
                    _ = reports.as_ref().map(|it| warnings.follow(it));
                }
            }
            if let Some(reports) = &reports {
                if !has_judged {
                    filters::warn_of_unmatched(&self.config, &caches.objects(&self.config));
                }
                self.register(reports, has_judged).await;
                has_judged = true;
            }
            let is_frozen = has_judged && freeze.since.is_some();
            self.report_blind_spots(is_frozen, contact.is_recent(), refusal.as_deref());
            let notices = reports.is_some().then(|| Arc::new(caches.notices()));
            self.published.change(|hub| {
                hub.notices = notices.or(hub.notices.take());
                hub.refusal.clone_from(&refusal);
                hub.is_outdated = freeze.is_long();
                hub.reports = reports.clone().or(hub.reports.take());
            });
            sleep((took * SHARE).clamp(TICK, MAX_TICK)).await;
        }
    }

    /// The return of the API server ends its blind spot at once, before the watches have caught up. The leader has
    /// not been able to store that it has told of it, so it must tell the end before another can take its Lease.
    fn report_blind_spots(&self, is_frozen: bool, is_reachable: bool, refusal: Option<&str>) {
        let blind_spots = self.check_table.blind_spots();
        // Watches that have been told of do not recover by losing the API server too.
        let is_of_watches = is_reachable || blind_spots.hiding_outages() == Some(Cause::Watches);
        for (cause, holds) in [(Cause::ApiServer, !is_of_watches), (Cause::Watches, is_of_watches)]
        {
            let detail =
                || refusal.map(|it| format!("The API server says: {it}")).unwrap_or_default();
            let state = || State::hiding(blind_spots.since(cause), detail());
            blind_spots.set(cause, (is_frozen && holds).then(state));
        }
    }

    /// Also returns the CPU time that it took.
    async fn judge(
        &self,
        (caches, warnings): (&Caches, BTreeMap<Key, Warning>),
        agents: Option<Arc<Mutex<Agents>>>,
        frozen: Duration,
        outage_ended: Option<Millis>,
    ) -> (Option<Arc<Reports>>, Duration) {
        let stopwatch = Stopwatch::start();
        let (mut objects, listing) =
            (Objects { warnings, ..caches.objects(&self.config) }, stopwatch.stop());
        let setting = Setting {
            grace: millis_of(self.own.grace.get()),
            sees_all: self.config.label_selector.is_empty(),
            quotes: self.own.quotes,
            outage_ended,
            now: clock::now().millis(),
        };
        let verdicts = Arc::clone(&self.verdicts);
        blocking(move || {
            let stopwatch = Stopwatch::start();
            if let Some(agents) = agents {
                agents.lock().exchange(&mut objects, setting);
            }
            let reports = verdicts.lock().as_mut().map(|verdicts| {
                verdicts.skip(millis_of(frozen));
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
