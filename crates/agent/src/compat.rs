//! Released methods of the agent that the daemon does not call. Each passes the call on, mostly to one of
//! the agent's parts.

#![allow(missing_docs, reason = "a deprecated method names its successor")]

use std::{
    collections::HashMap,
    num::NonZeroU32,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use arcstr::ArcStr;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use rollcall_definition::compat::{CheckDefinition, ServiceDefinition};
use rollcall_judge::{
    policy::{damping, guard},
    self_health::SelfHealth,
};
use rollcall_model::{CheckKey, Status};
use rollcall_monitor::{
    checks::{CheckTable, Difference, InstanceView, Registration},
    events,
};
use rollcall_probe::egress;
use rollcall_runtime::metrics;
use rollcall_store::{CheckRef, Store, WriteError, row::Health};

use crate::{
    Agent, LocalNode, Setup, Standing,
    passive::Heartbeat,
    register::{Refused, Terms},
    upkeep::{Reaper, Sweeper},
};

impl Agent {
    /// Creates an agent for the node with this name, and the receiver of pushed results for
    /// [`crate::passive::Engine`].
    pub fn new(
        node: ArcStr,
        store: Arc<Store>,
        check_table: Arc<CheckTable>,
        (metrics, events): (metrics::Daemon, events::Log),
    ) -> (Self, mpsc::Receiver<Heartbeat>) {
        Self::of(LocalNode { node, store, check_table, metrics, events }, Setup::default())
    }

    /// Returns the agent with the daemon's self-health, which limits what it publishes.
    #[must_use]
    pub fn trusting(self, self_health: SelfHealth) -> Self {
        self.publisher.holds.trust(self_health);
        self
    }

    /// Allows or forbids checks registered through the API to run programs.
    pub fn allow_programs(&self, allowed: bool) {
        self.admission.allow_programs(allowed);
    }

    /// Sets the number of intervals without a result, plus the timeout, after which a check is stale.
    pub fn stale_after(&self, intervals: NonZeroU32) {
        self.stale.intervals.store(intervals.get(), Relaxed);
    }

    /// Rejects checks registered through the API if their destination is not allowed. Only the first
    /// call has an effect.
    pub fn limit_egress(&self, egress: egress::Policy) {
        self.admission.egress.get_or_init(|| egress);
    }

    /// Publishes observed changes until `stop`, and then those that remain.
    pub async fn publish(self: Arc<Self>, stop: CancellationToken) {
        Arc::clone(&self.publisher).run(stop).await;
    }

    /// Publishes the current state of these checks. On failure, returns those that are left.
    pub async fn publish_now(
        &self,
        keys: Vec<CheckKey>,
    ) -> Result<(), (WriteError, Vec<CheckKey>)> {
        self.publisher.publish_now(keys).await
    }

    /// Sets the limits of the guard and the damping.
    pub fn configure_holds(&self, guard: guard::Config, damping: damping::Config) {
        self.publisher.holds.configure(guard, damping);
    }

    /// Sets whether all clients are on this host.
    pub fn set_local_clients(&self, is_so: bool) {
        self.publisher.holds.set_local_clients(is_so);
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

    /// The observed status of a check and its latest output; `None` if its row tells all there is.
    pub fn freshest(&self, row: CheckRef<'_>) -> Option<(Health, ArcStr)> {
        self.publisher.freshest(row)
    }

    /// Stores all transitions after this sequence number until `stop`, and then those that remain.
    pub async fn keep_history(
        self: Arc<Self>,
        written: u64,
        capacity: usize,
        stop: CancellationToken,
    ) {
        Arc::clone(&self.history).run(written, capacity, stop).await;
    }

    /// Makes these the only instances from the configuration.
    pub async fn configure(&self, registrations: Vec<Registration>) -> Difference {
        self.reconciler.configure(registrations).await
    }

    /// Whether rows of configured instances are still to be written.
    pub fn owes(&self) -> bool {
        self.reconciler.owes()
    }

    /// Writes the rows that could not be written before, if there are any.
    pub async fn settle(&self) -> Result<(), WriteError> {
        self.reconciler.settle().await
    }

    /// Schedules everything that was registered through the API before the restart.
    pub async fn resume(self: &Arc<Self>) {
        self.reconciler.resume().await;
    }

    /// Records a pushed result. Returns once it is on disk.
    pub async fn heartbeat(&self, id: &str, status: Health, output: &str) -> Result<(), Refused> {
        self.heartbeats.record(id, status, output).await
    }

    /// Keeps the clock of long times to live running until `stop`.
    pub async fn keep_uptime(self: Arc<Self>, stop: CancellationToken) {
        Arc::clone(&self.ttl_clock).run(stop).await;
    }

    /// Deregisters instances that have been critical for too long, until `stop`.
    pub async fn reap(self: Arc<Self>, stop: CancellationToken) {
        Reaper::new(&self, Arc::clone(&self.local.store)).run(stop).await;
    }

    /// Marks checks as they become stale, until `stop`.
    pub async fn mark_stale(self: Arc<Self>, stop: CancellationToken) {
        stop.run_until_cancelled(Arc::clone(&self.stale).run()).await;
    }

    /// Sweeps periodically until `stop`.
    pub async fn sweep(self: Arc<Self>, stop: CancellationToken) {
        stop.run_until_cancelled(self.sweeper().run()).await;
    }

    /// Removes instances and checks that others have put on this node. Returns their number.
    pub async fn sweep_foreign(&self) -> Result<usize, WriteError> {
        self.sweeper().sweep().await
    }

    fn sweeper(&self) -> Sweeper {
        Sweeper { node: self.local.node.clone(), catalog: Arc::clone(&self.local.store) }
    }
}

impl Agent {
    /// Registers an instance with its checks, replacing any with the same id.
    pub async fn register(
        &self,
        definition: &ServiceDefinition,
        terms: Terms,
    ) -> Result<(), Refused> {
        self.register_instance(&definition.clone().into(), terms).await
    }

    /// Registers a check of an instance, or of the node if it names no instance.
    pub async fn register_check(&self, definition: &CheckDefinition) -> Result<(), Refused> {
        self.register_single_check(&definition.clone().into()).await
    }
}

impl Agent {
    #[deprecated = "use `heartbeat`"]
    pub async fn hear(&self, id: &str, status: Health, output: &str) -> Result<(), Refused> {
        self.heartbeat(id, status, output).await
    }

    #[deprecated = "use `publish_now`"]
    pub async fn tell(&self, keys: Vec<CheckKey>) -> Result<(), (WriteError, Vec<CheckKey>)> {
        self.publish_now(keys).await
    }

    #[deprecated = "use `flushed`"]
    pub async fn kept(&self) {
        self.flushed().await;
    }

    #[deprecated = "use `end_instance_maintenance`"]
    pub async fn relieve(&self, instance: &str) -> Result<(), Refused> {
        self.end_instance_maintenance(instance).await
    }

    #[deprecated = "use `configure_holds`"]
    pub fn brake_by(&self, guard: guard::Config, damping: damping::Config) {
        self.configure_holds(guard, damping);
    }

    #[deprecated = "use `set_local_clients`"]
    pub fn hears_locally(&self, is_so: bool) {
        self.set_local_clients(is_so);
    }
}
