//! The hub: one daemon that judges all workloads and nodes of a cluster by what the API server says of them.
//!
//! `summary`, `pods` and `services` keep a little of each object, and `defaults` adds what its Namespace says.
//! `planner` divides the agents' work, and `inbox` adds what they have reported; both go through the `node_leases`.
//! `verdicts` has these `objects` judged, with the `warnings` that it asks for, and `instances` registers the result.
//! Every replica does that. The holder of the `lease` also tells people, and keeps what it has told in `state`.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use kube::Client;
use prometheus::{IntCounterVec, IntGauge};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout, timeout_at},
};

mod caches;
mod configured;
mod defaults;
mod filters;
mod inbox;
mod instances;
mod jobs;
pub mod keeper;
pub mod lease;
pub mod maintenance;
mod messages;
mod networks;
mod node_leases;
mod objects;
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
    caches::{CacheState, Caches},
    inbox::Inbox,
    lease::Contact,
    objects::{Context, Objects},
    planner::{Plan, Planner},
    summary::{Key, millis_of},
    warnings::Warnings,
};

/// The time between two looks for changes.
const TICK: Duration = Duration::from_millis(500);

/// In a large cluster, that time is this many times the CPU time of judging, up to a limit.
const SHARE: u32 = 10;
const MAX_TICK: Duration = Duration::from_secs(3);

/// How long a verdict waits for the Events that may explain it. A later answer goes into a later verdict.
const FIRST_ANSWER: Duration = Duration::from_secs(1);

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
    /// The table that gets the hub's blind spots.
    pub check_table: Arc<CheckTable>,
    /// The handle that gets the reports.
    pub published: Handle,
    /// `None` until the state of the last leader has been read.
    pub verdicts: Arc<Mutex<Option<Verdicts>>>,
    pub contact: watch::Receiver<Contact>,
    /// The subjects of the last reports, which are to be registered as instances.
    pub subjects: watch::Sender<Vec<Arc<Subject>>>,
    /// Whether the first `subjects` have been registered.
    pub listed: watch::Receiver<bool>,
}

/// The exchange with the agents, at a hub that gives them work and reads their reports.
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
    fn exchange(&mut self, objects: &mut Objects, context: Context) {
        set_count(&self.ready, objects.agents.iter().filter(|agent| agent.is_ready).count());
        self.plan.send_replace(self.planner.plan(objects, context));
        for flaw in self.inbox.deliver(objects, context) {
            self.rejected.with_label_values(&[flaw.as_str()]).inc();
        }
    }
}

/// Stops time for the verdicts while the caches may be out of date.
#[derive(Debug, Default)]
struct Freeze {
    /// When the last verdicts were made, if the caches have been out of date since.
    since: Option<Instant>,
    /// When the caches were last found to be out of date.
    stale: Option<Instant>,
    /// Whether the API server has been away altogether since the last verdicts.
    is_outage: bool,
    /// When the API server last came back.
    outage_ended: Option<Millis>,
}

/// The time in which the hub has not seen the cluster, for which the next verdicts have to allow.
#[derive(Debug, Clone, Copy)]
struct Gap {
    /// For how long nothing has been judged because the caches were out of date.
    frozen: Duration,
    /// When the API server last came back.
    outage_ended: Option<Millis>,
}

/// The result of one look at the caches.
#[derive(Debug, Default)]
struct Judgement {
    /// `None` if nothing has been judged.
    reports: Option<Arc<Reports>>,
    /// The CPU time of judging, which decides how long the hub pauses.
    cpu_time: Duration,
}

impl Freeze {
    /// `None` if nothing is to be judged; otherwise for how long nothing has been.
    fn thaw(&mut self, is_watching: bool, is_reachable: bool) -> Option<Duration> {
        let now = Instant::now();
        if !is_reachable {
            self.is_outage = true;
        }
        if !(is_watching && is_reachable) {
            self.since.get_or_insert(now);
            self.stale = Some(now);
        }
        if self.stale.is_some_and(|stale| now < stale + CATCH_UP) {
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
        let (never, _) = tokio::join!(self.follow(caches, self.agents(plan)), watches);
        never
    }

    /// `None` unless the agents report to this hub.
    fn agents(&self, plan: watch::Sender<Plan>) -> Option<Arc<Mutex<Agents>>> {
        self.own.lease_prefix.as_ref()?;
        let rejected = self.metrics.register_rejected_reports();
        // Each series is exported from the start, with the value 0.
        for flaw in Flaw::ALL {
            rejected.with_label_values(&[flaw.as_str()]);
        }
        Some(Arc::new(Mutex::new(Agents {
            planner: Planner::new(&self.config),
            plan,
            inbox: Inbox::default(),
            ready: self.metrics.register_agents(),
            rejected,
        })))
    }

    /// Judges the caches whenever they change, and while a wait is running.
    async fn follow(&self, mut caches: Caches, agents: Option<Arc<Mutex<Agents>>>) -> Infallible {
        let mut freeze = Freeze::default();
        let mut warnings = Warnings::default();
        let mut has_judged = false;
        loop {
            let CacheState { is_current, refusal } = caches.state();
            let contact = self.contact.borrow().clone();
            let refusal = refusal.or(contact.refusal.clone());
            let Judgement { reports, cpu_time } = match freeze.thaw(is_current, contact.is_recent())
            {
                Some(mut frozen) => {
                    // The wait for the first lists is no outage.
                    if !has_judged {
                        freeze.outage_ended = None;
                        frozen = Duration::ZERO;
                    }
                    let gap = Gap { frozen, outage_ended: freeze.outage_ended };
                    self.round(&mut caches, &mut warnings, agents.as_ref(), gap).await
                }
                None => Judgement::default(),
            };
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
                hub.refusal.clone_from(&refusal);
                hub.is_outdated = freeze.is_long();
                if reports.is_some() {
                    hub.reports = reports;
                    hub.notices = notices;
                }
            });
            let next = Instant::now() + (cpu_time * SHARE).clamp(TICK, MAX_TICK);
            _ = timeout_at(next, warnings.receive(|| clock::now().millis())).await;
            sleep_until(next).await;
        }
    }

    /// Judges caches that are up to date, unless nothing can have changed, and fetches the warnings that are due.
    async fn round(
        &self,
        caches: &mut Caches,
        warnings: &mut Warnings,
        agents: Option<&Arc<Mutex<Agents>>>,
        gap: Gap,
    ) -> Judgement {
        let now = clock::now().millis();
        let is_at_rest = !caches.take_changes(now)
            && gap.frozen.is_zero()
            && self.verdicts.lock().as_ref().is_some_and(Verdicts::is_settled)
            && agents.is_none_or(|agents| agents.lock().rest(now));
        let mut judgement = if is_at_rest {
            Judgement::default()
        } else {
            self.judge(caches, warnings.all(), agents.cloned(), gap).await
        };
        let has_outdated_warning =
            judgement.reports.as_ref().is_some_and(|reports| warnings.follow(reports));
        if warnings.ask(|key, inquiry| warnings::list(self.client.clone(), key, inquiry), now) {
            _ = timeout(FIRST_ANSWER, warnings.receive(|| clock::now().millis())).await;
        }
        if warnings.take_change() || has_outdated_warning {
            // The frozen time has been taken off the clocks already.
            let gap = Gap { frozen: Duration::ZERO, ..gap };
            judgement = self.judge(caches, warnings.all(), agents.cloned(), gap).await;
            if let Some(reports) = &judgement.reports {
                warnings.follow(reports);
            }
        }
        judgement
    }

    /// The return of the API server ends its blind spot at once, before the watches have caught up. The leader has
    /// not been able to store that it has told of it, so it must tell the end before another can take its Lease.
    fn report_blind_spots(&self, is_frozen: bool, is_reachable: bool, refusal: Option<&str>) {
        let blind_spots = self.check_table.blind_spots();
        // Watches that have been told of do not recover by losing the API server too.
        let is_of_watches = is_reachable || blind_spots.hiding_outages() == Some(Cause::Watches);
        let present = if is_of_watches { Cause::Watches } else { Cause::ApiServer };
        for cause in [Cause::ApiServer, Cause::Watches] {
            let state = (is_frozen && cause == present).then(|| {
                let detail = refusal.map(|refusal| format!("The API server says: {refusal}"));
                State::hiding(blind_spots.since(cause), detail.unwrap_or_default())
            });
            blind_spots.set(cause, state);
        }
    }

    /// Judges all objects once. There are no reports until the state of the last leader has been read.
    async fn judge(
        &self,
        caches: &Caches,
        warnings: BTreeMap<Key, Warning>,
        agents: Option<Arc<Mutex<Agents>>>,
        gap: Gap,
    ) -> Judgement {
        let stopwatch = Stopwatch::start();
        let mut objects = Objects { warnings, ..caches.objects(&self.config) };
        let listing = stopwatch.stop();
        let context = Context {
            grace: millis_of(self.own.grace.get()),
            sees_all: self.config.label_selector.is_empty(),
            quotes: self.own.quotes,
            outage_ended: gap.outage_ended,
            now: clock::now().millis(),
        };
        let verdicts = Arc::clone(&self.verdicts);
        blocking(move || {
            let stopwatch = Stopwatch::start();
            if let Some(agents) = agents {
                agents.lock().exchange(&mut objects, context);
            }
            let reports = verdicts.lock().as_mut().map(|verdicts| {
                verdicts.skip(millis_of(gap.frozen));
                Arc::new(verdicts.judge(&objects, context))
            });
            Judgement { reports, cpu_time: listing + stopwatch.stop() }
        })
        .await
    }

    /// Has the subjects registered as instances, and waits for that the first time. Without their instances, the
    /// reports would seem to be about nothing.
    async fn register(&self, reports: &Reports, has_registered: bool) {
        let subjects = || reports.values().flatten().map(|report| &report.subject);
        if !has_registered || !self.subjects.borrow().iter().eq(subjects()) {
            self.subjects.send_replace(subjects().cloned().collect());
        }
        drop(self.listed.clone().wait_for(|is_listed| *is_listed).await);
    }
}
