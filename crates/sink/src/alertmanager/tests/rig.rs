//! An alerter and the sampler whose pages it sends.

use std::{cell::RefCell, future::pending};

use arcstr::ArcStr;
use tokio::time::Instant;

use rollcall_judge::{incident::sample::Failure, service::State};
use rollcall_model::{Millis, compact::Pairs, hash};
use rollcall_monitor::{
    hub::{self, Workloads},
    incidents::IncidentState,
    services::{
        Local, Services,
        population::{Handover, Population, Subject},
    },
};
use rollcall_runtime::metrics::Daemon;

use super::*;

/// A data directory. While it exists, the wall clock follows paused time.
pub(super) struct Folder {
    folder: tempfile::TempDir,
    _clock: clock::played::Played,
}

impl Folder {
    pub(super) fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), _clock: clock::played::begin(clock::now()) }
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }
}

pub(super) struct Rig {
    pub(super) alerter: Alerter,
    pub(super) world: World,
    pub(super) sent: RefCell<Vec<Arc<Alert>>>,
    /// The checks whose pages have begun.
    pub(super) paged: RefCell<BTreeSet<String>>,
    pub(super) is_delivering: bool,
    /// Whether it takes samples by itself.
    pub(super) is_sampling: bool,
    /// Present if it is a hub.
    pub(super) hub: Option<hub::Handle>,
    pub(super) services: Services,
    metrics: Daemon,
    /// The last result of each check.
    results: RefCell<BTreeMap<String, Outcome>>,
    restarted: Option<Instant>,
}

impl Rig {
    /// A daemon with these instances of `web.shop`, none of which has a status.
    pub(super) fn new(folder: &Path, ids: &[&str]) -> Self {
        let rig = Self::of(folder, World::new(ids, None));
        rig.world.observed.complete();
        rig
    }

    /// A hub that has judged nothing yet.
    pub(super) fn hub(folder: &Path) -> Self {
        let mut world = World::new(&[], None);
        let hub = hub::Handle::new(Arc::clone(&world.observed.check_table));
        let observed = Observed::new(Arc::clone(&world.observed.check_table), None);
        world.observed = Arc::new(observed.with_authority(Some(Arc::new(hub.clone()))));
        world.observed.complete();
        Self { hub: Some(hub), ..Self::of(folder, world) }
    }

    pub(super) fn of(folder: &Path, world: World) -> Self {
        let alerter = Alerter {
            rules: Rules::new(&AlertingConfig::default(), ALONE),
            observed: Arc::clone(&world.observed),
            incidents: Incidents::default(),
            reports_to_hub: false,
            resend_interval: Duration::from_secs(60),
            lease: Duration::ZERO,
            folder: folder.to_owned(),
            metrics: world.metrics.clone(),
        };
        Self {
            alerter,
            world,
            sent: RefCell::default(),
            paged: RefCell::default(),
            is_delivering: false,
            is_sampling: true,
            hub: None,
            services: Services::default(),
            metrics: Daemon::new(),
            results: RefCell::default(),
            restarted: None,
        }
    }

    pub(super) fn without_samples(self) -> Self {
        Self { is_sampling: false, ..self }
    }

    /// Has it start with the saved incidents of another, or without any.
    pub(super) fn restarting(self, before: Option<&Self>) -> Self {
        let history = before.map(|it| Arc::clone(&it.alerter.incidents.present().history));
        let history = history.unwrap_or_default();
        self.alerter.incidents.publish(IncidentState {
            history,
            is_warming_up: true,
            ..IncidentState::default()
        });
        Self { restarted: Some(Instant::now()), ..self }
    }

    pub(super) async fn run(&self, test: impl Future<Output = ()>) {
        let send = |alerts: &[Arc<Alert>]| self.sent.borrow_mut().extend_from_slice(alerts);
        let report = |ledger: &Ledger| {
            let delivered = ledger.firing().filter(|_| self.is_delivering);
            delivered.map(|it| Arc::clone(&it.labels)).collect()
        };
        let (events, stop) = (self.world.events.follow(0).1, CancellationToken::new());
        tokio::select! {
            biased;
            () = Box::pin(self.alerter.evaluate(events, send, report, &stop)) => pending().await,
            () = self.world.observed.survey() => {}
            () = self.keep_sampling(), if self.is_sampling => {}
            () = test => {}
        }
    }

    /// Samples ten times a second. The probes that a page waits for find the same as the last.
    async fn keep_sampling(&self) {
        loop {
            self.sample();
            sleep(Duration::from_millis(100)).await;
            let page = self.alerter.incidents.present().services.get("web.shop").map(|it| it.page);
            if matches!(
                page,
                Some(Page::Held { reason: Hold::Verifying | Hold::LookingAround, .. })
            ) {
                for (id, outcome) in &*self.results.borrow() {
                    self.world.observe(id, *outcome);
                }
            }
        }
    }

    pub(super) fn sample(&self) {
        let observed = Arc::clone(&self.world.observed);
        let local = Local::new(Arc::clone(&observed.check_table));
        let own: Box<dyn Population> = match self.hub.clone() {
            Some(hub) => Box::new(Workloads { local, hub }),
            None => Box::new(local),
        };
        let all = Instances(own, observed);
        let is_warming_up = self.restarted.is_some_and(|at| at.elapsed().as_secs() < 60);
        self.services.sample(&all, &self.alerter.incidents, is_warming_up, &self.metrics.incidents);
    }

    /// Publishes what a sample might say of `web.shop`.
    pub(super) fn publish(&self, failure: ServiceFailure, state: ServiceState) {
        let state = ServiceState { failure: Some(failure), ..state };
        self.alerter.incidents.publish(IncidentState {
            services: Arc::new(std::iter::once(("web.shop".into(), state)).collect()),
            is_sampled: true,
            ..IncidentState::default()
        });
    }

    pub(super) fn observe(&self, id: &str, outcome: Outcome) {
        self.results.borrow_mut().insert(id.to_owned(), outcome);
        self.world.observe(id, outcome);
    }

    /// Replaces the checks of an instance; without any, removes it.
    pub(super) fn replace(&self, id: &str, checks: &[&str]) {
        self.results.borrow_mut().remove(id);
        if checks.is_empty() { self.world.remove(id) } else { self.world.register_with(id, checks) }
    }

    pub(super) fn instances(&self) -> Vec<InstanceView> {
        self.world.observed.check_table.service("web.shop")
    }

    /// What is sent within so many milliseconds: `+` fires and `-` is resolved; `*` is the check,
    /// and `?` says that it is unknown.
    pub(super) async fn sent_within(&self, millis: u64) -> String {
        sleep(Duration::from_millis(millis)).await;
        let word = |alert: &Arc<Alert>| {
            let whole = if alert.severity() == "critical" { "*" } else { "?" };
            let target = alert.labels.get("target").map_or(whole, String::as_str);
            format!("{}{target}", if alert.is_end() { '-' } else { '+' })
        };
        let mut words: Vec<_> = self.sent.take().iter().map(word).collect();
        words.sort();
        words.join(" ")
    }
}

/// Those of the catalog, if there is one, and the others of the check table.
struct Instances(Box<dyn Population>, Arc<Observed>);

impl Population for Instances {
    fn each(&self, look: &mut dyn FnMut(&dyn Subject)) {
        let service = "web.shop".parse().unwrap();
        let listed = self.1.cluster.as_ref().map(|it| it.of_service(&service)).unwrap_or_default();
        self.0.each(&mut |own| {
            if !listed
                .iter()
                .any(|it| own.as_neighbour().map(|it| it.id) == Some(it.instance.shared()))
            {
                look(own);
            }
        });
        for check in listed {
            look(&Listed(check, Pairs::default()));
        }
    }

    fn has_changed(&self) -> bool {
        true
    }

    fn is_stale(&self) -> bool {
        self.1.snapshot().is_catalog_stale
    }

    fn is_incomplete(&self) -> bool {
        !self.1.snapshot().is_complete
    }

    fn is_first_run(&self) -> bool {
        true
    }

    fn each_stated(&self, look: &mut dyn FnMut(&dyn Subject, Option<Handover<'_>>)) {
        self.0.each_stated(look);
    }
}

struct Listed(SharedCheck, Pairs);

impl Subject for Listed {
    fn service(&self) -> ArcStr {
        "web.shop".into()
    }

    fn key(&self) -> u64 {
        hash::check("", self.0.instance.as_str())
    }

    fn meta(&self) -> &Pairs {
        &self.1
    }

    fn tags(&self) -> Vec<ArcStr> {
        Vec::new()
    }

    fn state(&self, _: bool) -> State {
        State::of(self.0.status, false)
    }

    fn location(&self) -> (Option<ArcStr>, Option<ArcStr>) {
        (None, None)
    }

    fn failure(&self) -> Option<Failure> {
        let (instance, since) = (self.0.instance.shared(), self.0.since.millis());
        Some(Failure { instance, since, stamp: since, ..Failure::default() })
    }

    fn each_check(&self, look: &mut dyn FnMut(ArcStr, State, Millis)) {
        look("tcp".into(), self.state(true), 0);
    }

    fn last_passed(&self) -> Option<Millis> {
        None
    }
}
