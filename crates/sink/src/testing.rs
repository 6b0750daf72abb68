//! A daemon's checks and a receiver, for the tests of the sinks.

#![allow(clippy::unwrap_used, reason = "only tests use this")]
#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part of this"))]

use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::StatusCode;
use serde_json::Value;
use tokio::{sync::mpsc, time::sleep};
use tokio_util::sync::CancellationToken;

use rollcall_judge::{Machine, Maintenance};
use rollcall_model::{CheckKey, Observation, Outcome, Reason, ServiceName, Status, clock};
use rollcall_monitor::{
    Monitor,
    checks::{Check, CheckTable, CommandSenders, Registration, Source, checkpoint::Checkpoint},
    cluster::{ClusterChecks, SharedCheck},
    events::Log,
    incidents::Incidents,
    posts::Posts,
};
use rollcall_outbound::http::Error;
use rollcall_probe::{Probe, parse_short};
use rollcall_runtime::metrics::{Daemon, outbound::Outbound};
use rollcall_source::{SourceId, testing::discovered};

use super::{
    alertmanager::testing::run_posting,
    delivery::Receiver,
    messages::{Audience, Severity, testing::run_messages},
    observed::Observed,
};

pub const FAILS: Outcome = Outcome::Failure(Reason::ConnectionRefused);

/// A daemon with instances of `web.shop`, each with the check `tcp`.
pub struct World {
    pub observed: Arc<Observed>,
    pub(crate) events: Log,
    pub(crate) metrics: Outbound,
    monitor: Monitor,
}

impl World {
    /// None of the instances has a status, and no source has listed.
    pub fn new(ids: &[&str], cluster: Option<&Arc<Catalog>>) -> Self {
        let senders = CommandSenders::probed(mpsc::channel(1).0);
        let check_table = Arc::new(CheckTable::new(Checkpoint::default(), senders));
        let (events, daemon) = (Log::new(10), Daemon::new());
        let cluster = cluster.map(|catalog| Arc::clone(catalog) as Arc<dyn ClusterChecks>);
        let world = Self {
            observed: Arc::new(Observed::new(Arc::clone(&check_table), cluster)),
            metrics: Outbound::register(&daemon),
            monitor: Monitor::new(check_table, events.clone(), daemon),
            events,
        };
        for id in ids {
            world.register(id);
        }
        world
    }

    pub(crate) fn register(&self, id: &str) {
        self.register_with(id, &["tcp"]);
    }

    pub(crate) fn register_with(&self, id: &str, checks: &[&str]) {
        let new = || discovered(SourceId("test"), id, "").registration;
        let named = |name: &&str| {
            let mut check = new().checks.remove(0);
            Arc::get_mut(&mut check.definition).unwrap().id = name.parse().unwrap();
            check
        };
        let registration = Registration { checks: checks.iter().map(named).collect(), ..new() };
        self.observed.check_table.put(registration, Source::Config);
        self.observed.check_table.touch();
    }

    /// Its check is still called `tcp`.
    pub(crate) fn register_with_http(&self, id: &str) {
        let (spec, _) = parse_short("http://127.0.0.1:1/").unwrap();
        self.register_with_probe(id, Probe::new(&spec).unwrap());
    }

    pub(crate) fn register_with_probe(&self, id: &str, probe: Probe) {
        let mut registration = discovered(SourceId("test"), id, "").registration;
        let definition = Arc::get_mut(&mut registration.checks[0].definition).unwrap();
        definition.probe = Arc::new(probe);
        self.observed.check_table.put(registration, Source::Config);
        self.observed.check_table.touch();
    }

    pub(crate) fn remove(&self, id: &str) {
        self.observed.check_table.remove(&id.parse().unwrap());
        self.observed.check_table.touch();
    }

    /// Takes `INSTANCE` or `INSTANCE:CHECK`.
    pub fn check(&self, id: &str) -> Arc<Check> {
        let (instance, check) = id.split_once(':').unwrap_or((id, "tcp"));
        let key = CheckKey { instance: instance.parse().unwrap(), check: check.parse().unwrap() };
        self.observed.check_table.check(&key).unwrap()
    }

    /// Gives a check the status that it had before a restart.
    pub(crate) fn restore(&self, id: &str, outcome: Outcome) {
        let check = self.check(id);
        let mut machine = Machine::default();
        machine.observe(&check.definition.thresholds, outcome);
        check.slot.judged(&machine);
    }

    pub(crate) fn begin_maintenance(&self, id: &str) {
        let check = self.check(id);
        let stats = check.slot.read();
        let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
        self.monitor.maintain(&check, &mut machine, Maintenance::On, "upgrade".into());
    }

    pub fn observe(&self, id: &str, outcome: Outcome) {
        let mut observation = Observation::new(clock::now(), Duration::ZERO, outcome);
        observation.detail = (outcome == FAILS).then(|| "refused".into());
        self.record(id, observation);
    }

    pub(crate) fn record(&self, id: &str, observation: Observation) {
        let check = self.check(id);
        let stats = check.slot.read();
        let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
        self.monitor.observe(&check, &mut machine, observation);
    }
}

/// Runs a `chat`, a `pager` and direct alerts with their default settings, and never returns. `post` gets each
/// notification with the name of its receiver; that of an alert is `alert` or `alert-end`.
pub async fn run_receivers(
    observed: Observed,
    incidents: &Incidents,
    folder: &Path,
    post: impl Fn(&'static str, Value) + Sync,
) {
    let (stop, events) = (CancellationToken::new(), Log::new(1));
    let pager =
        Audience { min_severity: Severity::Critical, is_pager: true, ..Audience::default() };
    let messages = async |name, audience| {
        let post = |message| post(name, message);
        run_messages((incidents.clone(), audience), folder.join(name), &stop, post).await;
    };
    let alerts = run_posting(
        (observed, events.follow(0).1),
        (incidents.clone(), folder.to_owned()),
        &stop,
        |alert, fires| post(if fires { "alert" } else { "alert-end" }, alert),
    );
    tokio::join!(biased; messages("chat", Audience::default()), messages("pager", pager), alerts);
}

/// A cluster in which each of these targets has the status, and something has always changed.
#[derive(Debug, Default)]
pub struct Catalog {
    pub(crate) statuses: Mutex<Vec<(&'static str, Status)>>,
    pub(crate) is_stale: Mutex<bool>,
    pub(crate) posts: Arc<Posts>,
}

impl Catalog {
    pub(crate) fn of(statuses: &[(&'static str, Status)]) -> Arc<Self> {
        Arc::new(Self { statuses: statuses.to_vec().into(), ..Self::default() })
    }

    pub(crate) fn set(&self, at: usize, status: Status) {
        self.statuses.lock().unwrap()[at].1 = status;
    }
}

impl ClusterChecks for Catalog {
    fn of_service(&self, _: &ServiceName) -> Vec<SharedCheck> {
        let shared = |(id, status): &(&str, Status)| SharedCheck {
            instance: id.parse().unwrap(),
            check: "tcp".parse().ok(),
            status: *status,
            since: clock::now(),
        };
        self.statuses.lock().unwrap().iter().map(shared).collect()
    }

    fn runs_elsewhere(&self, _: &ServiceName) -> bool {
        false
    }

    fn is_stale(&self) -> bool {
        *self.is_stale.lock().unwrap()
    }

    fn index(&self) -> u64 {
        0
    }

    fn take_changed(&self) -> std::collections::BTreeSet<ServiceName> {
        ["web.shop".parse().unwrap()].into()
    }

    fn posts(&self) -> Arc<Posts> {
        Arc::clone(&self.posts)
    }
}

/// The answer with this status; 0 is a refused connection.
pub(crate) fn answer(code: u16) -> Result<(), Error> {
    match code {
        0 => Err(Error::Connect("refused".into())),
        200 => Ok(()),
        code => {
            let status = StatusCode::from_u16(code).unwrap();
            Err(Error::Status { status, retry_after: None, reason: "no".into() })
        }
    }
}

/// Takes 10 ms for a request, and answers with the status that a function gives.
pub(crate) struct Fake<N, F> {
    status: F,
    pub(crate) accepted: Mutex<Vec<Arc<N>>>,
}

impl<N, F> Fake<N, F> {
    pub(crate) fn new(status: F) -> Self
    where
        F: Fn(&[Arc<N>]) -> u16,
    {
        Self { status, accepted: Mutex::default() }
    }

    /// What is accepted within so many seconds.
    pub(crate) async fn within(&self, seconds: f64) -> Vec<Arc<N>> {
        sleep(Duration::from_secs_f64(seconds)).await;
        std::mem::take(&mut self.accepted.lock().unwrap())
    }
}

impl<N: Send + Sync, F: Fn(&[Arc<N>]) -> u16 + Sync> Receiver<N> for Fake<N, F> {
    async fn send(&self, batch: &[Arc<N>]) -> Result<(), Error> {
        sleep(Duration::from_millis(10)).await;
        answer((self.status)(batch))?;
        self.accepted.lock().unwrap().extend_from_slice(batch);
        Ok(())
    }
}
