//! The daemon's own registrations: kept in the store, probed by the scheduler.
//!
//! Consul's agents tell the servers of their cluster what is registered with them. Here agent and
//! server are one: everything registered is a row of the daemon's own node. This module connects
//! the two sides. A registration is first written to the store and probed once it is on disk; the
//! results are written back to the rows ([`publish`]), which all consumers read.

use std::{
    collections::HashMap,
    net::IpAddr,
    num::NonZeroU32,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    },
};

use arcstr::ArcStr;
use tokio::sync::{RwLock, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod alias;
pub(crate) mod cluster;
mod configured;
mod files;
mod history;
mod listeners;
pub mod maintain;
mod notes;
mod output;
pub mod passive;
pub mod publish;
mod reap;
mod reconcile;
mod refused;
pub mod register;
mod resume;
mod rows;
mod sidecar;
mod sources;
mod stale;
pub(crate) mod survey;
pub mod sweep;
pub mod tag_expiry;
#[cfg(test)]
mod tests;
mod ttl_clock;
mod validate;

#[doc(hidden)]
pub use crate::compat::moved::agent::*;
pub use cluster::Config as ClusterConfig;
pub use files::FileDefinitions;
#[doc(hidden)]
pub use passive as pushed;
pub use publish::holds::{Hold, Standing};
use ttl_clock::TtlClock;

#[doc(hidden)]
pub use self::Hold as Standstill;
pub(crate) use self::rows::NODE_INSTANCE;
use crate::{
    definition::{CheckTls, Context, Programs},
    judge::{
        Change, Verdict,
        policy::{damping, guard},
        self_health::SelfHealth,
    },
    model::{Cause, CheckKey, Registered, Schedule, Status, Transition, clock},
    monitor::{
        checks::{CheckTable, InstanceView, Registration, checkpoint::Known},
        events,
    },
    outbound::datacenters::Datacenters,
    probe::egress,
    runtime::metrics,
    source::SourceId,
    store::{
        CheckRef, Key, Store, Tables, Tx, WriteError, folded,
        row::{Check, Coordinate, Health, Note, Service, Session, Tombstone},
    },
};
use history::History;
pub(crate) use listeners::Listeners;
use publish::{Publisher, holds::Holds};

/// The service under which Consul registers itself. Clients expect to find it.
pub const CONSUL: &str = "consul";

/// The port of Consul's servers. It is shown to clients, but nothing listens on it.
pub const SERVER_PORT: u16 = 8300;

/// The Consul version whose behaviour is implemented. Clients enable features depending on it.
pub const CONSUL_VERSION: &str = "1.21.5";

/// The check that reports the node as alive.
pub const ALIVE: &str = "serfHealth";

/// The check that puts the node into maintenance.
pub const NODE_MAINTENANCE: &str = "_node_maintenance";

/// The prefix of the ids of checks that put an instance into maintenance.
pub const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

/// Manages the daemon's own registrations, in the store and in the check table.
#[derive(Debug)]
pub struct Agent {
    node: ArcStr,
    store: Arc<Store>,
    check_table: Arc<CheckTable>,
    metrics: metrics::Daemon,
    events: events::Log,
    pushed: mpsc::Sender<passive::Heartbeat>,
    /// Whether checks registered through the API may run programs.
    programs: AtomicBool,
    /// The files that they use for TLS.
    check_tls: CheckTls,
    pub(crate) datacenters: Arc<Datacenters>,
    /// After how many intervals without a result a check is stale.
    stale_after: AtomicU32,
    /// Writes results into the rows.
    publisher: Publisher,
    ttl_clock: TtlClock,
    tag_expiry: tag_expiry::TagExpiry,
    /// Where checks registered through the API may connect to. Until it is set, anywhere.
    egress: OnceLock<egress::Policy>,
    /// Shared by tasks that update the check table from an instance's rows. Exclusive for tasks that
    /// update it with something not yet in the rows, or written to them in several steps.
    turn: RwLock<()>,
    /// Held from reading an instance's rows until the check table has them, so that it ends up with
    /// the latest ones.
    latest: std::sync::Mutex<()>,
    /// The instances of which something was deregistered, until the check table has their rows again.
    /// What is registered later under the same ids is not the same.
    dropped: std::sync::Mutex<HashMap<ArcStr, reconcile::Dropped>>,
    /// The configured instances whose rows could not be written.
    unwritten: std::sync::Mutex<Option<Vec<Registration>>>,
    /// What service files define beyond the configured instances.
    files: std::sync::Mutex<Arc<FileDefinitions>>,
    /// The sources of instances besides the configuration and the API.
    sources: OnceLock<Vec<SourceId>>,
    /// Whether the configured instances have been scheduled since the start.
    configured: watch::Sender<bool>,
    history: History,
    listeners: OnceLock<Listeners>,
    cluster: OnceLock<cluster::Cluster>,
}

impl Agent {
    /// Creates an agent for the node with this name, and the receiver of pushed results for
    /// [`passive::Engine`].
    pub fn new(
        node: ArcStr,
        store: Arc<Store>,
        check_table: Arc<CheckTable>,
        (metrics, events): (metrics::Daemon, events::Log),
    ) -> (Self, mpsc::Receiver<passive::Heartbeat>) {
        let (pushed, heartbeats) = mpsc::channel(passive::DEPTH);
        let configured = watch::Sender::default();
        let history = History::new(Arc::clone(&store), events.clone());
        let publisher = Publisher {
            node: node.clone(),
            store: Arc::clone(&store),
            check_table: Arc::clone(&check_table),
            metrics: metrics.clone(),
            events: events.clone(),
            holds: Holds::default(),
            shared_holds: Holds::default().of_cluster(),
            shared: OnceLock::new(),
            configured: configured.subscribe(),
        };
        (
            Self {
                node,
                store,
                check_table,
                metrics,
                events,
                pushed,
                programs: AtomicBool::new(false),
                check_tls: CheckTls::default(),
                datacenters: Arc::default(),
                stale_after: AtomicU32::new(Schedule::STALE_AFTER.get()),
                publisher,
                ttl_clock: TtlClock::default(),
                tag_expiry: tag_expiry::TagExpiry::default(),
                egress: OnceLock::new(),
                turn: RwLock::default(),
                latest: std::sync::Mutex::default(),
                dropped: std::sync::Mutex::default(),
                unwritten: std::sync::Mutex::default(),
                files: std::sync::Mutex::default(),
                sources: OnceLock::new(),
                configured,
                history,
                listeners: OnceLock::new(),
                cluster: OnceLock::new(),
            },
            heartbeats,
        )
    }

    /// Returns the agent with the daemon's self-health, which limits what it publishes.
    #[must_use]
    pub fn trusting(self, self_health: SelfHealth) -> Self {
        let shared_holds = publish::holds::trusting(self_health.clone()).of_cluster();
        let holds = publish::holds::trusting(self_health);
        Self { publisher: Publisher { holds, shared_holds, ..self.publisher }, ..self }
    }

    /// Returns the agent with the files that checks registered through the API use for TLS.
    #[must_use]
    pub(crate) fn with_check_tls(self, check_tls: CheckTls) -> Self {
        Self { check_tls, ..self }
    }

    /// Allows or forbids checks registered through the API to run programs. For existing checks
    /// this takes effect when their instance changes, or after a restart.
    pub fn allow_programs(&self, allowed: bool) {
        self.programs.store(allowed, Relaxed);
    }

    /// Sets the number of intervals without a result, plus the timeout, after which a check is stale.
    pub fn stale_after(&self, intervals: NonZeroU32) {
        self.stale_after.store(intervals.get(), Relaxed);
    }

    /// From now on, rejects checks registered through the API if their destination is not allowed.
    /// Only the first call has an effect. Existing checks are only judged at each probe.
    pub fn limit_egress(&self, egress: egress::Policy) {
        self.egress.get_or_init(|| egress);
    }

    /// Waits until everything that was observed so far outlives a kill of the daemon: statuses,
    /// outputs, consecutive results and transitions. Whoever shows them waits for this first, so
    /// that nothing that was seen is undone. After a second, it gives up.
    pub async fn flushed(&self) {
        let recent = self.check_table.recent();
        // A result that is just being recorded is in here, and so are the changes it leads to.
        let recorded = recent.recorded();
        tokio::join!(
            recent.flushed(recorded),
            self.check_table.dirty().published(),
            self.history.wait_for(self.events.last()),
        );
    }

    /// Publishes observed changes until `stop`, and then those that remain.
    pub async fn publish(self: Arc<Self>, stop: CancellationToken) {
        self.publisher.run(stop).await;
    }

    /// Publishes the current state of these checks, output included. On failure, returns those that
    /// are left.
    pub async fn publish_now(
        &self,
        keys: Vec<CheckKey>,
    ) -> Result<(), (WriteError, Vec<CheckKey>)> {
        self.publisher.publish_now(keys).await
    }

    /// Sets the limits of the guard and the damping.
    pub fn configure_holds(&self, guard: guard::Config, damping: damping::Config) {
        self.publisher.configure_holds(guard, damping);
    }

    /// Sets the services whose results are recorded.
    pub(crate) fn configure_recording(&self, config: &crate::monitor::recording::Config) {
        self.check_table.record(config);
    }

    /// Whether all clients are on this host. Then a missed heartbeat is published at once, however
    /// many there are: it was not lost on the way.
    pub fn set_local_clients(&self, is_so: bool) {
        self.publisher.set_local_clients(is_so);
    }

    /// How consumers see all checks that are held back or flapping.
    pub fn standings(&self) -> HashMap<CheckKey, Standing> {
        self.publisher.standings()
    }

    /// How consumers see a check; `None` if there is no such check.
    pub fn standing(&self, of: &CheckKey) -> Option<Standing> {
        self.publisher.standing(of)
    }

    /// The published status of an instance.
    pub fn published(&self, instance: &InstanceView) -> Status {
        self.publisher.published(instance)
    }

    /// Restores the event log from the stored transitions, and with it which checks are flapping.
    pub fn recall(&self, events: &events::Log) {
        events.resume(self.history.load());
        self.publisher.holds.relive(&events.after(0));
    }

    /// Stores all transitions after this sequence number until `stop`, and then those that remain.
    pub async fn keep_history(
        self: Arc<Self>,
        written: u64,
        capacity: usize,
        stop: CancellationToken,
    ) {
        self.history.run(written, capacity, stop).await;
    }

    /// What applies to checks registered through the API.
    fn context(&self) -> Context<'_> {
        Context { origin: egress::Origin::Api, programs: self.programs(), tls: &self.check_tls }
    }

    fn programs(&self) -> Programs {
        if self.programs.load(Relaxed) { Programs::Allowed } else { Programs::Refused }
    }

    /// The name of the daemon's own node.
    pub const fn node(&self) -> &ArcStr {
        &self.node
    }

    /// Writes the daemon's own node to the store. From then on the registry can be read.
    pub async fn start(&self, address: IpAddr) -> Result<(), WriteError> {
        self.restore_maintenance();
        let maintenance = self.check_table.node_maintenance();
        self.store
            .write(|tx| {
                let id = tx.note(rows::NODE_ID).map(|note| note.text.clone());
                let id = id.unwrap_or_else(|| uuid::Uuid::new_v4().to_string().into());
                tx.put(Note { name: rows::NODE_ID.into(), text: id.clone(), ..Note::default() });
                let of_id = tx.nodes().filter(|node| node.id == id && node.name != self.node);
                let former: Vec<_> = of_id.map(|node| node.name.clone()).collect();
                tx.put(rows::own_node(&self.node, id, address));
                for name in &former {
                    self.take_along(tx, name);
                }
                tx.put(rows::own_service(&self.node));
                let alive = rows::alive(&self.node, tx.now());
                let since =
                    tx.check(&self.node, ALIVE).map_or(alive.since, |existing| existing.since);
                tx.put(Check { since, ..alive });
                self.put_maintenance(tx, "", maintenance.as_ref());
                self.drop_stray_marks(tx);
                self.publish_pending_output(tx);
                self.recall_ttl_clock(tx);
                Ok::<_, WriteError>(())
            })
            .await?;
        self.publisher.holds.recall(&self.store.read(), &self.node);
        Ok(())
    }

    /// The observed status of a check and its latest output, which may not have been published yet;
    /// `None` if its row tells all there is.
    pub fn freshest(&self, row: CheckRef<'_>) -> Option<(Health, ArcStr)> {
        let check = self.check_table.check(&key(row)?)?;
        let stats = check.slot.read();
        let (reported, published) = (self.publisher.output(&check, &stats), row.output());
        let text = reported.as_deref().unwrap_or_else(|| row.remarks().strip(&published));
        let (output, _) = output::worded(text, &stats, None);
        Some((rows::health(stats.verdict)?, output))
    }

    /// After the daemon has been renamed, moves everything registered under its former name.
    fn take_along(&self, tx: &mut Tx<'_>, former: &ArcStr) {
        let services: Vec<_> = tx.each_instance_on(former).cloned().collect();
        let checks: Vec<_> = tx.each_check_on(former).map(CheckRef::unpack).collect();
        let sessions: Vec<_> =
            tx.sessions().filter(|s| s.node.eq_ignore_ascii_case(former)).cloned().collect();
        let coordinates: Vec<_> = tx.coordinates_of(former).cloned().collect();
        let tombstones = tx.tombstones().filter(|gone| gone.service.node == *former);
        let tombstones: Vec<_> = tombstones.cloned().collect();
        for row in services {
            tx.put(row.on(&self.node));
        }
        for row in checks {
            tx.put(row.on(&self.node));
        }
        for row in sessions {
            tx.put(Session { node: self.node.clone(), ..Session::clone(&row) });
        }
        for row in coordinates {
            tx.put(Coordinate { node: self.node.clone(), ..Coordinate::clone(&row) });
        }
        for row in tombstones {
            let Tombstone { service, checks, .. } = Tombstone::clone(&row);
            let checks = checks.into_iter().map(|check| check.on(&self.node)).collect();
            let service = service.on(&self.node);
            tx.put(Tombstone { service, checks, ..Tombstone::clone(&row) });
        }
        // Names that differ only in case belong to the same node.
        if folded(former) != folded(&self.node) {
            tx.delete(Key::Node(former.clone()));
        }
    }

    /// Deletes notes about checks that no longer exist.
    fn drop_stray_marks(&self, tx: &mut Tx<'_>) {
        for kind in [notes::MARK, ttl_clock::HEARD, notes::PENDING_OUTPUT] {
            let marks = tx.notes(kind).map(|mark| mark.name.clone());
            let stray = marks.filter(|name| {
                let id = name.strip_prefix(kind).unwrap_or_default();
                tx.check_ref(&self.node, id).is_none()
            });
            for name in stray.collect::<Vec<_>>() {
                tx.delete(Key::Note(name));
            }
        }
    }

    /// Reports that an id has passed to another owner, which Consul allows.
    fn report_conflict(&self, row: &Service, [before, now]: &[String; 2]) {
        self.metrics.registration_conflicts.inc();
        let detail = format!("registered at {before}, now taken over by another owner at {now}");
        let status = self.status_of(&row.id);
        self.report(row, Change { from: status, to: status }, Registered::Conflict, &detail);
        warn!(
            instance = &*row.id,
            service = &*row.name,
            before,
            now,
            "Instance id taken over by another owner"
        );
    }

    /// The status of an instance.
    fn status_of(&self, id: &str) -> Status {
        self.check_table.instance(id).map_or(Status::Unknown, |view| view.status())
    }

    /// Records what happened to a registration as an event.
    fn report(&self, row: &Service, change: Change, what: Registered, detail: &str) {
        let (Ok(service), Ok(instance)) = (row.name.parse(), row.id.parse()) else { return };
        let Ok(check) = Cause::REGISTRATION.parse() else { return };
        self.events.push(Transition {
            service,
            key: CheckKey { instance, check },
            from: change.from,
            to: change.to,
            at: clock::now(),
            cause: Cause::Registration { what, detail: detail.into() },
        });
        self.check_table.touch();
    }
}

/// The key of a check in the check table; `None` if it does not run here.
fn key(check: CheckRef<'_>) -> Option<CheckKey> {
    Some(CheckKey {
        instance: match &**check.service() {
            "" => NODE_INSTANCE.parse().ok()?,
            _ => check.service().clone().try_into().ok()?,
        },
        check: check.run.clone().try_into().ok()?,
    })
}

/// The state of a check according to the store, if it has any.
fn known(tables: &Tables, check: CheckRef<'_>) -> Option<Known> {
    let mark = tables.note(&notes::mark_name(&check.id()));
    // After maintenance, the row keeps a status that no longer counts as observed.
    let is_outdated =
        mark.is_some_and(|mark| notes::streak(&mark.text, Verdict::Unknown).is_some());
    let verdict = rows::verdict(check).filter(|_| !is_outdated);
    let verdict = verdict.map(|it| if check.remarks().forecast { Verdict::Warning } else { it });
    let streak = mark.and_then(|mark| notes::streak(&mark.text, verdict.unwrap_or_default()));
    if verdict.is_none() && streak.is_none() {
        return None;
    }
    // The output of a successful probe is composed for display, and the target's response is not in
    // the row.
    let is_shown = verdict != Some(Verdict::Passing) || rows::is_passive(check);
    let output = check.output();
    let output = Some(check.remarks().strip(&output)).filter(|text| is_shown && !text.is_empty());
    let output = output.map(Box::from);
    let since = verdict.is_some().then(|| check.since());
    Some(Known {
        verdict: verdict.unwrap_or_default(),
        since,
        streak,
        output,
        is_reported: rows::is_passive(check),
        is_held: check.remarks().held,
    })
}

impl Agent {
    /// Returns the agent as one of a data centre among these.
    #[must_use]
    pub(crate) fn within(self, datacenters: Datacenters) -> Self {
        Self { datacenters: datacenters.into(), ..self }
    }
}
