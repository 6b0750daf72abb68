//! What is registered, stored and published.

use std::{
    collections::{BTreeMap, HashMap},
    net::Ipv4Addr,
    path::Path,
    time::Duration,
};

use arcstr::ArcStr;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use rollcall_definition::decode_json;
use rollcall_judge::{
    Machine, Maintenance, Verdict,
    policy::{damping, guard},
};
use rollcall_model::{
    Cause, CheckKey, Observation, Outcome, Reason, Status, Transition,
    clock::{self, Ages, Timestamp},
};
use rollcall_monitor::{
    Monitor,
    checks::{
        CheckSpec, CheckTable, Command, CommandSenders, InstanceView, Registration,
        checkpoint::{Checkpoint, Known},
    },
    events::Log,
};
use rollcall_probe::egress;
use rollcall_runtime::{
    metrics::{self, Daemon},
    tasks::Tasks,
};
use rollcall_store::{
    CheckRef, Key, Store, Tx, WriteError, Writer,
    row::{Check, Health, Service, Tombstone},
};

use super::{
    passive::Engine,
    register::{Refused, Terms},
    rows::key,
    *,
};

mod aging;
mod agree;
mod alias;
mod configured;
mod expiring;
mod forecast;
mod heartbeat;
mod holds;
mod jobs;
mod maintenance;
mod many;
mod planned;
mod registration;
mod restart;
mod resuming;
mod siblings;
mod sources;
mod witness;

/// Ages as of a moment of the wall clock.
fn as_of(now: Timestamp) -> Ages {
    Ages::new(tokio::time::Instant::now(), now)
}

/// An agent with its engine, over a store; nothing is probed.
struct Rig {
    agent: Arc<Agent>,
    tags: upkeep::TagExpiry,
    store: Arc<Store>,
    check_table: Arc<CheckTable>,
    events: Log,
    metrics: Daemon,
    monitor: Monitor,
    commands: mpsc::Receiver<Vec<Command>>,
    stop: CancellationToken,
    tasks: Tasks,
}

impl Rig {
    async fn new() -> Self {
        Self::over(Arc::new(Store::in_memory()), "node-1").await
    }

    /// A daemon of this name that finds what is in the store.
    async fn over(store: Arc<Store>, node: &str) -> Self {
        Self::remembering(store, node, Checkpoint::default()).await
    }

    async fn remembering(store: Arc<Store>, node: &str, snapshot: Checkpoint) -> Self {
        let rig = Self::waking(store, node, snapshot).await;
        rig.agent.resume().await;
        rig.settle().await;
        rig
    }

    /// A daemon that has not scheduled yet what is in the store.
    async fn waking(store: Arc<Store>, node: &str, snapshot: Checkpoint) -> Self {
        Self::set_up(store, node, snapshot, Setup::default()).await
    }

    async fn set_up(store: Arc<Store>, node: &str, snapshot: Checkpoint, setup: Setup) -> Self {
        let (probed, commands) = mpsc::channel(1 << 20);
        let (pushed, told) = mpsc::channel(1 << 20);
        let check_table = Arc::new(CheckTable::new(snapshot, CommandSenders { probed, pushed }));
        let (events, metrics) = (Log::new(1000), Daemon::new());
        let local = LocalNode {
            node: node.into(),
            store: Arc::clone(&store),
            check_table: Arc::clone(&check_table),
            metrics: metrics.clone(),
            events: events.clone(),
        };
        let (agent, heard) = Agent::of(local, setup);
        let agent = Arc::new(agent);
        let tags = upkeep::TagExpiry::new(&agent, upkeep::tag_expiry::Config::default());
        let monitor = Monitor::new(Arc::clone(&check_table), events.clone(), metrics.clone());
        let (mut tasks, stop) = (Tasks::default(), CancellationToken::new());
        let engine = Engine::new(Arc::clone(&agent), monitor.clone());
        tasks.spawn("heartbeats", engine.run(told, heard, stop.clone()));
        tasks.spawn("uptime", Arc::clone(&agent).keep_uptime(stop.clone()));
        agent.start(Ipv4Addr::LOCALHOST.into()).await.unwrap();
        Self { agent, tags, store, check_table, events, metrics, monitor, commands, stop, tasks }
    }

    fn reaper(&self) -> upkeep::Reaper {
        upkeep::Reaper::new(&self.agent, Arc::clone(&self.store))
    }

    /// Has whatever is critical published at once.
    fn without_guard(self) -> Self {
        let off = guard::Config { enabled: false, ..Default::default() };
        self.agent.configure_holds(off, damping::Config::default());
        self
    }

    /// The process ends and another begins, with nothing but the store.
    async fn restarted(self) -> Self {
        self.restarted_as("node-1").await
    }

    /// The next process begins so many seconds later.
    async fn restarted_after(self, seconds: f64) -> Self {
        let store = Arc::clone(&self.store);
        self.end().await;
        wait(seconds).await;
        Self::over(store, "node-1").await
    }

    /// The process is killed, and the next one begins an hour later.
    async fn killed(self) -> Self {
        let Self { store, tasks, .. } = self;
        drop(tasks);
        wait(3600.0).await;
        Self::over(store, "node-1").await
    }

    async fn restarted_as(self, node: &str) -> Self {
        let store = Arc::clone(&self.store);
        self.end().await;
        Self::over(store, node).await
    }

    async fn end(mut self) {
        self.stop.cancel();
        while self.tasks.next_ended().await.is_some() {}
    }

    /// Lets the engine do what there is to do, after it has gathered its commands.
    async fn settle(&self) {
        tokio::time::advance(Duration::from_millis(1)).await;
        for _ in 0..20 {
            tokio::task::yield_now().await;
        }
    }

    /// Has the rows say what is known, also of aliases of aliases.
    async fn publish(&self) {
        for _ in 0..4 {
            self.settle().await;
            let mut dirty = self.check_table.dirty().take_all_outputs();
            dirty.append(&mut self.check_table.dirty().take_changed());
            self.agent.publish_now(dirty).await.unwrap();
        }
    }

    /// Registers an instance.
    async fn put(&self, definition: Value) -> Result<(), Refused> {
        self.put_on(definition, Terms::default()).await
    }

    async fn put_on(&self, definition: Value, terms: Terms) -> Result<(), Refused> {
        let definition = decode_json(definition.to_string().as_bytes()).unwrap();
        self.agent.register_instance(&definition, terms).await
    }

    /// Registers a check.
    async fn put_check(&self, definition: Value) -> Result<(), Refused> {
        let definition = decode_json(definition.to_string().as_bytes()).unwrap();
        self.agent.register_single_check(&definition).await
    }

    async fn heartbeat(&self, check: &str, status: &str, output: &str) {
        self.agent.heartbeat(check, Health::from(status), output).await.unwrap();
    }

    /// Lets probes of an instance's check end like this.
    async fn observe(&self, instance: &str, check: &str, outcomes: &[Outcome]) {
        for outcome in outcomes {
            let key =
                CheckKey { instance: instance.parse().unwrap(), check: check.parse().unwrap() };
            let check = self.check_table.check(&key).unwrap();
            let stats = check.slot.read();
            let mut machine = Machine::restore(stats.verdict, stats.streak, Maintenance::Off);
            self.monitor.observe(&check, &mut machine, observation(*outcome));
        }
        self.publish().await;
    }

    /// `status output` of a check.
    #[track_caller]
    fn said(&self, check: &str) -> String {
        let tables = self.store.read();
        let row =
            tables.check(&self.agent.local.node, check).unwrap_or_else(|| panic!("no {check}"));
        format!("{} {}", row.status(), row.output).trim_end().to_owned()
    }

    #[track_caller]
    fn row(&self, check: &str) -> Check {
        self.store.read().check(&self.agent.local.node, check).unwrap()
    }

    /// The rows of all checks, ordered by id.
    fn rows(&self) -> Vec<Check> {
        let mut all: Vec<_> = self.store.read().each_check().map(CheckRef::unpack).collect();
        all.sort_by_key(|row| row.id.clone());
        all
    }

    /// A row as the agent shows it.
    fn freshest(&self, check: &str) -> Check {
        let (row, tables) = (self.row(check), self.store.read());
        let fresh = self.agent.freshest(tables.check_ref(&self.agent.local.node, check).unwrap());
        fresh.map_or(row.clone(), |(status, output)| Check { status, output, ..row })
    }

    fn key(&self, check: &str) -> CheckKey {
        key(self.store.read().check_ref(&self.agent.local.node, check).unwrap()).unwrap()
    }

    /// The ids of the checks of an instance; of the node if it is empty.
    fn checks(&self, instance: &str) -> Vec<String> {
        let of = self.rows().into_iter().filter(|row| row.node == self.agent.local.node);
        let of = of.filter(|row| *row.service == *instance && &*row.id != ALIVE);
        of.map(|row| row.id.to_string()).collect()
    }

    fn transitions(&self) -> Vec<Transition> {
        self.events.after(0).iter().map(|event| event.transition.clone()).collect()
    }

    /// What the check table has, against what the rows say.
    #[track_caller]
    fn agrees(&self) {
        assert_eq!(self.in_check_table(), self.in_rows());
    }

    fn in_check_table(&self) -> BTreeMap<String, Vec<String>> {
        let listed = self.check_table.list().into_iter();
        listed
            .map(|listed| {
                let place = &listed.instance.endpoint;
                let name = format!("{} {} {place}", listed.instance.id, listed.instance.service);
                let mut checks: Vec<_> = listed
                    .checks
                    .iter()
                    .map(|c| {
                        format!(
                            "{} {} {}",
                            c.definition.id,
                            c.public_id(),
                            described(&c.definition)
                        )
                    })
                    .collect();
                checks.sort();
                (name, checks)
            })
            .collect()
    }

    /// What should be in the check table: worked out from the rows alone.
    fn in_rows(&self) -> BTreeMap<String, Vec<String>> {
        let tables = self.store.read();
        let mut all = BTreeMap::new();
        let run: Vec<_> = tables
            .each_check_on(&self.agent.local.node)
            .filter(|row| !row.run.is_empty())
            .collect();
        let checks = |of: &str| {
            let mut checks: Vec<_> = run
                .iter()
                .filter(|row| row.service() == of)
                .map(|row| {
                    let check_spec =
                        reconcile::again(*row, self.agent.admission.context()).unwrap();
                    format!("{} {} {}", row.run, row.id(), described(&check_spec.definition))
                })
                .collect();
            checks.sort();
            checks
        };
        for row in tables.instances_on(&self.agent.local.node).filter(|row| row.origin.is_local()) {
            let at = if row.address.is_empty() { "127.0.0.1" } else { &row.address };
            all.insert(format!("{} {} {at}:{}", row.id, row.name, row.port), checks(&row.id));
        }
        if !checks("").is_empty() {
            all.insert("_node _node 127.0.0.1:0".to_owned(), checks(""));
        }
        all
    }
}

/// A definition without its identity, which is compared beside it.
fn described(definition: &rollcall_monitor::checks::Definition) -> String {
    format!("{:?} {:?} {:?}", definition.schedule, definition.thresholds, definition.probe)
}

fn observation(outcome: Outcome) -> Observation {
    Observation {
        detail: outcome.reason().map(|reason| reason.as_str().into()),
        ..Observation::new(clock::now(), Duration::from_millis(3), outcome)
    }
}

const FAILED: Outcome = Outcome::Failure(Reason::ConnectionRefused);

/// A web server with a TTL check of 10 s.
fn web() -> Value {
    json!({"ID": "web-1", "Name": "web", "Port": 80, "Check": {"TTL": "10s"}})
}

/// The id of that check.
const WEB: &str = "service:web-1";

/// Waits so long on paused time.
async fn wait(seconds: f64) {
    tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
}

/// Keeps paused time where it is while something waits for the disk.
async fn still<T>(work: impl Future<Output = T>) -> T {
    let (done, hold) = std::sync::mpsc::channel::<()>();
    let holding = tokio::task::spawn_blocking(move || hold.recv().is_ok());
    let value = work.await;
    drop(done);
    holding.await.unwrap();
    value
}

/// Opens the store in a directory.
fn opened(directory: &Path) -> (Arc<Store>, Writer) {
    Store::open(directory).unwrap()
}
