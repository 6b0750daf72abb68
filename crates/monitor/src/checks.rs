//! The check table, which holds what is probed: services, their instances, and their checks.
//!
//! The set of checks changes only here. [`CheckTable::replace`] takes the complete list of configured
//! instances; the differences go to the scheduler as [`Command`]s, and unchanged checks are left
//! alone. Readers (the API, metrics) share the same [`Check`]s that the prober threads write into,
//! and wait for each other only while one state is copied.

use std::{
    collections::HashSet,
    num::NonZeroU32,
    path::Path,
    sync::{Arc, RwLockReadGuard},
    time::Duration,
};

mod change_log;
mod changes;
mod check;
pub mod checkpoint;
mod command;
mod dirty;
pub mod discovered;
mod errors;
pub mod grace;
mod instances;
mod merge;
mod output;
mod part;
#[cfg(test)]
mod tests;
mod visit;
mod walk;

use rollcall_judge::{self as judge, Thresholds, Verdict};
use rollcall_model::{
    CheckId, CheckKey, InstanceId, Pace, Schedule, ServiceName, Status,
    compact::Pairs,
    sync::{Mutex, RwLock},
};
use rollcall_probe::{Endpoint, Probe, ProbeSpec};

use crate::{
    blind_spots::BlindSpots, checks::checkpoint::log::Recent, latency::Latencies,
    notices::Warnings, recording::Recorder, state::ClassState, uplink::Uplink,
};
use arcstr::ArcStr;
pub use change_log::ChangeLog;
pub use changes::Changes;
use changes::Notifier;
pub use check::{Check, Shape};
use checkpoint::{Checkpoint, Known, Maintained};
use command::Outbox;
pub use command::{Command, CommandSenders, Intake, Start};
pub use dirty::DirtySet;
use grace::Graces;
use instances::InstanceChecks;
use merge::State;
pub use part::Part;
pub use visit::InstanceRef;
pub use walk::Walk;

/// One registered endpoint of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct Instance {
    /// Unique on this node.
    pub id: InstanceId,
    /// The service it belongs to.
    pub service: ServiceName,
    /// Where it listens.
    pub endpoint: Endpoint,
    /// Tags, in the order given.
    pub tags: Arc<[ArcStr]>,
    /// Metadata.
    pub meta: Arc<Pairs>,
}

/// The id and the service of the instance that has the checks of the node itself.
pub const NODE_INSTANCE: &str = "_node";

/// What is probed, how, how often and with which thresholds. Shared by all instances it applies to.
#[derive(Debug, PartialEq)]
pub struct Definition {
    /// Unique within the service.
    pub id: CheckId,
    /// A human-readable name.
    pub name: Option<ArcStr>,
    /// Notes for humans; never changed by results.
    pub notes: Option<ArcStr>,
    /// How to probe.
    pub probe: Arc<Probe>,
    /// When to probe.
    pub schedule: Schedule,
    /// How many consecutive results change the status.
    pub thresholds: Thresholds,
    /// What consumers see before the first result; unknown is shown as critical.
    pub initial: Verdict,
    /// The share of time in which it should succeed, for the error budget; 0.99 is 99 %.
    pub slo_objective: f64,
}

impl Definition {
    /// The objective used when none is configured.
    pub const DEFAULT_OBJECTIVE: f64 = 0.99;

    /// A time to live that never ends.
    #[doc(hidden)]
    pub const ENDLESS: Duration = Duration::from_secs(100 * 365 * 86_400);

    /// A TTL check that the daemon defines itself. Its interval and timeout are only shown.
    #[doc(hidden)]
    pub fn of_ttl(
        id: &'static str,
        name: ArcStr,
        ttl: Duration,
        [interval, timeout]: [Duration; 2],
        initial: Verdict,
    ) -> Self {
        let (one, initial_delay) = (NonZeroU32::MIN, Duration::ZERO);
        Self {
            id: id.parse().expect("a valid id"),
            name: Some(name),
            notes: None,
            probe: Arc::new(Probe::new(&ProbeSpec::Ttl(ttl)).expect("it has nothing to prepare")),
            schedule: Schedule {
                interval,
                timeout,
                jitter: 0.0,
                initial_delay,
                pace: Pace::STEADY,
            },
            thresholds: Thresholds::new(one, one, one).expect("they are in order"),
            initial,
            slo_objective: Self::DEFAULT_OBJECTIVE,
        }
    }

    /// The check of a scheduled job.
    #[doc(hidden)]
    pub fn of_job(id: &'static str, name: ArcStr, ttl: Duration, shown: [Duration; 2]) -> Self {
        // Passing for the registry: nothing is overdue yet, and the first run may be a month away.
        let plain = Self::of_ttl(id, name, ttl, shown, Verdict::Passing);
        Self { thresholds: plain.thresholds.of_job(), ..plain }
    }

    /// Whether it is that of a scheduled job. No probe can confirm or replace what a job has reported, so
    /// neither maintenance nor a restart casts doubt on its verdict.
    #[doc(hidden)]
    pub const fn is_job(&self) -> bool {
        self.thresholds.is_of_job()
    }

    /// Whether both definitions are equal. Cheap if they are the same allocation.
    fn is_same_as(self: &Arc<Self>, other: &Arc<Self>) -> bool {
        Arc::ptr_eq(self, other) || **self == **other
    }
}

/// An instance with its checks.
#[derive(Debug, Clone, PartialEq)]
pub struct Registration {
    /// The instance.
    pub instance: Instance,
    /// Its checks; no two have the same id.
    pub checks: Vec<CheckSpec>,
}

/// A definition assigned to one instance.
#[derive(Debug, Clone, PartialEq)]
pub struct CheckSpec {
    /// What is probed.
    pub definition: Arc<Definition>,
    /// The endpoint to probe, if not the instance's own (a Consul check has its own address).
    pub endpoint: Option<Endpoint>,
    /// The check's id in the Consul API, if it was given one; otherwise it is `instance:check`.
    pub consul_id: Option<ArcStr>,
}

/// All checks of one id and protocol within a service. Histograms are kept per class.
#[derive(Debug)]
pub struct Class {
    /// The metric labels `check`, `service_name` and `protocol`, already rendered.
    pub labels: Box<str>,
    /// Counts over all checks of the class.
    pub slot: ClassState,
}

/// How a new list of instances differs from the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Difference {
    /// Instances that were added.
    pub registered: usize,
    /// Instances that were removed.
    pub deregistered: usize,
    /// Instances that remain, with different attributes or checks.
    pub changed: usize,
}

/// No instance has this id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown instance {0:?}")]
pub struct UnknownInstance(pub String);

/// Where an instance was registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Source {
    /// The configuration, which lists all its instances at once.
    #[default]
    Config,
    /// The API.
    Api,
}

/// An instance with its checks, as readers see it.
#[derive(Debug, Clone)]
pub struct InstanceView {
    /// Where it was registered.
    pub source: Source,
    /// The instance.
    pub instance: Instance,
    /// Its checks, by id.
    pub checks: Vec<Arc<Check>>,
    /// Why it is in maintenance, by itself or with the whole node, if it is.
    pub maintenance: Option<ArcStr>,
}

impl InstanceView {
    /// Maintenance if the instance is in maintenance, otherwise the worst status of its checks. An
    /// instance without checks is passing, as in Consul.
    pub fn status(&self) -> Status {
        match self.maintenance {
            Some(_) => Status::Maintenance,
            None => judge::worst(self.checks.iter().map(|check| check.slot.status())),
        }
    }
}

/// The set of all instances and checks.
#[derive(Debug)]
pub struct CheckTable {
    state: RwLock<State>,
    remembered: Mutex<Checkpoint>,
    is_first_run: Mutex<bool>,
    changed: Notifier,
    dirty: DirtySet,
    recent: Recent,
    graces: Graces,
    /// The checks for which a [`Command::Recheck`] is under way that is a follow-up.
    follow_ups: Mutex<HashSet<CheckKey>>,
    uplink: Uplink,
    blind_spots: BlindSpots,
    warnings: Mutex<Arc<Warnings>>,
    outbox: Outbox,
    latencies: Latencies,
    change_log: Arc<ChangeLog>,
    recorder: Recorder,
}

impl CheckTable {
    /// Creates an empty check table that sends its commands to `commands`. Checks continue from their
    /// state in `remembered` when they are registered again.
    pub fn new(remembered: Checkpoint, commands: CommandSenders) -> Self {
        let state = State::new(remembered.maintenance().clone());
        Self {
            change_log: Arc::clone(&state.change_log),
            state: RwLock::new(state),
            is_first_run: Mutex::new(remembered.is_empty()),
            remembered: Mutex::new(remembered),
            changed: Notifier::default(),
            dirty: DirtySet::default(),
            recent: Recent::default(),
            graces: Graces::default(),
            follow_ups: Mutex::default(),
            uplink: Uplink::default(),
            blind_spots: BlindSpots::default(),
            warnings: Mutex::default(),
            outbox: Outbox::new(commands),
            latencies: Latencies::default(),
            recorder: Recorder::default(),
        }
    }

    #[doc(hidden)]
    pub fn change_log(&self) -> &ChangeLog {
        &self.change_log
    }

    /// The objective of each class of checks. A hub does not know those of the checks behind its verdicts.
    pub(crate) fn objectives(&self) -> Vec<(ServiceName, f64)> {
        let state = self.state.read();
        let objectives = state.classes().filter_map(|(service, _, entry)| {
            let instance = state.instances.of(service).next()?;
            let objective = entry.definition.upgrade()?.slo_objective;
            (!discovered::has_stated_verdict(instance.meta())).then(|| (service.clone(), objective))
        });
        objectives.collect()
    }

    /// Replaces the saved state from which checks registered from now on continue. What is in
    /// maintenance remains so.
    pub fn continue_from(&self, saved: Checkpoint) {
        *self.is_first_run.lock() = saved.is_empty();
        *self.remembered.lock() = saved;
    }

    /// Whether there was no saved state of any check to continue from.
    #[doc(hidden)]
    pub fn is_first_run(&self) -> bool {
        *self.is_first_run.lock()
    }

    /// Corrects the state from which checks registered from now on continue. A check with `None`
    /// starts afresh.
    pub fn remember(&self, checks: impl IntoIterator<Item = (CheckKey, Option<Known>)>) {
        let mut remembered = self.remembered.lock();
        remembered.correct(checks);
    }

    /// Ends all maintenance. Call it before anything is registered.
    pub fn forget_maintenance(&self) {
        let mut state = self.state.write();
        state.maintenance = Maintained::default();
    }

    /// Puts the node and these instances into maintenance, with reasons. Call it before any of them
    /// is registered.
    pub fn take_out(
        &self,
        node: Option<ArcStr>,
        instances: impl IntoIterator<Item = (InstanceId, ArcStr)>,
    ) {
        let mut state = self.state.write();
        if node.is_some() {
            state.maintenance.node = node;
        }
        for (instance, reason) in instances {
            state.maintenance.set(&instance, Some(reason));
        }
    }

    /// Makes these the only instances from the configuration; those registered through the API
    /// remain. Unchanged checks continue undisturbed. A changed check keeps its status, and its
    /// counters too if it still has the same target.
    pub async fn replace(
        &self,
        registrations: impl IntoIterator<Item = Registration>,
    ) -> Difference {
        self.replace_within(|_, _| true, registrations).await
    }

    /// Like [`CheckTable::replace`], but removes only instances for whose id and metadata `contains`
    /// holds.
    #[doc(hidden)]
    pub async fn replace_within(
        &self,
        contains: impl Fn(&str, &Pairs) -> bool,
        registrations: impl IntoIterator<Item = Registration>,
    ) -> Difference {
        self.replace_among(None, contains, registrations).await
    }

    /// Like [`CheckTable::replace_within`]. If `only` is given, no other instance is looked at.
    #[doc(hidden)]
    pub async fn replace_among(
        &self,
        only: Option<&InstanceId>,
        contains: impl Fn(&str, &Pairs) -> bool,
        registrations: impl IntoIterator<Item = Registration>,
    ) -> Difference {
        let difference = {
            let mut remembered = self.remembered.lock();
            let mut state = self.state.write();
            let (difference, commands) =
                state.replace(only, contains, registrations, &mut remembered);
            self.recent.begin_afresh(&commands);
            self.outbox.leave(commands);
            difference
        };
        self.flush().await;
        difference
    }

    /// Registers one instance, replacing any with the same id. Unchanged checks continue
    /// undisturbed. An instance from the configuration is removed once the configuration no longer
    /// lists it.
    ///
    /// Call [`CheckTable::flush`] afterwards to send the resulting commands.
    pub fn put(&self, registration: Registration, source: Source) {
        let mut remembered = self.remembered.lock();
        let mut state = self.state.write();
        let commands = state.put(registration, source, &mut remembered);
        self.recent.begin_afresh(&commands);
        self.outbox.leave(commands);
    }

    /// Like [`CheckTable::put`], for shared checks. Nobody sees a new one before it is marked as such,
    /// and so nobody takes its remembered status for this daemon's finding.
    #[doc(hidden)]
    pub fn put_shared(&self, registration: Registration) {
        let id = registration.instance.id.clone();
        let mut remembered = self.remembered.lock();
        let mut state = self.state.write();
        let commands = state.put(registration, Source::Api, &mut remembered);
        let checks = state.instances.get(id.as_str()).into_iter().flat_map(InstanceChecks::checks);
        for check in checks.filter(|check| !check.slot.is_shared()) {
            check.slot.agree_as(check.slot.status(), true);
        }
        self.recent.begin_afresh(&commands);
        self.outbox.leave(commands);
    }

    /// Like [`CheckTable::put`], for one check of an instance that is registered.
    #[doc(hidden)]
    pub fn put_check(&self, instance: &InstanceId, check_spec: CheckSpec) {
        let mut remembered = self.remembered.lock();
        let mut state = self.state.write();
        let commands = state.put_check(instance, check_spec, &mut remembered);
        self.recent.begin_afresh(&commands);
        self.outbox.leave(commands);
    }

    /// Like [`CheckTable::remove`], for one check.
    #[doc(hidden)]
    pub fn remove_check(&self, key: &CheckKey) {
        let mut state = self.state.write();
        self.outbox.leave(state.remove_check(key));
    }

    /// Deregisters an instance. Call [`CheckTable::flush`] afterwards to send the resulting commands.
    pub fn remove(&self, id: &InstanceId) {
        let mut state = self.state.write();
        self.outbox.leave(state.remove(id));
    }

    /// Waits until the commands of all earlier changes have been sent, and announces the changes.
    pub async fn flush(&self) {
        self.sent().await;
        self.touch();
    }

    /// Waits until the commands of all earlier changes have been sent.
    pub async fn sent(&self) {
        self.outbox.send().await;
    }

    /// The checks whose latest results have not been published yet.
    pub const fn dirty(&self) -> &DirtySet {
        &self.dirty
    }

    /// The results that have not been written to the logs yet.
    pub const fn recent(&self) -> &Recent {
        &self.recent
    }

    /// How long the probes of each service have taken.
    #[doc(hidden)]
    pub const fn latencies(&self) -> &Latencies {
        &self.latencies
    }

    /// The single results of chosen services.
    #[doc(hidden)]
    pub const fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// The checks whose failures do not count yet.
    #[doc(hidden)]
    pub const fn graces(&self) -> &Graces {
        &self.graces
    }

    /// Whether the daemon is cut off from its remote targets.
    #[doc(hidden)]
    pub const fn uplink(&self) -> &Uplink {
        &self.uplink
    }

    #[doc(hidden)]
    pub const fn blind_spots(&self) -> &BlindSpots {
        &self.blind_spots
    }

    /// What the last survey of these checks has found to be slow or to warn.
    #[doc(hidden)]
    pub fn warnings(&self) -> Arc<Warnings> {
        Arc::clone(&self.warnings.lock())
    }

    #[doc(hidden)]
    pub fn set_warnings(&self, warnings: Warnings) {
        *self.warnings.lock() = Arc::new(warnings);
    }

    /// Puts an instance into maintenance with a reason, or ends its maintenance with `None`. This
    /// survives restarts.
    pub async fn maintain(
        &self,
        instance: &str,
        reason: Option<ArcStr>,
    ) -> Result<(), UnknownInstance> {
        let unknown = || UnknownInstance(instance.to_owned());
        let id: InstanceId = instance.parse().map_err(|_| unknown())?;
        {
            let mut state = self.state.write();
            let existing = state.instances.get(id.as_str()).cloned().ok_or_else(unknown)?;
            state.maintenance.set(&id, reason.clone());
            self.outbox.leave(state.maintenance_commands([&existing], reason));
        }
        self.flush().await;
        Ok(())
    }

    /// Puts the whole node into maintenance with a reason, or ends it with `None`.
    pub async fn maintain_node(&self, reason: Option<ArcStr>) {
        {
            let mut state = self.state.write();
            state.maintenance.node.clone_from(&reason);
            self.outbox.leave(state.maintenance_commands(state.instances.values(), reason));
        }
        self.flush().await;
    }

    /// Sets the maintenance of several instances, even of those that are still to be registered. An
    /// empty id stands for the node.
    #[doc(hidden)]
    pub async fn maintain_each(&self, reasons: &[(ArcStr, Option<ArcStr>)]) {
        {
            let mut state = self.state.write();
            let mut commands = Vec::new();
            for (id, reason) in reasons {
                // Checks need not hear of a reason that only changes.
                if id.is_empty() {
                    let before = std::mem::replace(&mut state.maintenance.node, reason.clone());
                    if before.is_some() != reason.is_some() {
                        let all = state.instances.values();
                        commands.extend(state.maintenance_commands(all, reason.clone()));
                    }
                } else if let Ok(id) = id.parse::<InstanceId>() {
                    let switches = state.maintenance.get(&id).is_some() != reason.is_some();
                    state.maintenance.set(&id, reason.clone());
                    let one = state.instances.get(id.as_str()).filter(|_| switches);
                    commands.extend(state.maintenance_commands(one, reason.clone()));
                }
            }
            self.outbox.leave(commands);
        }
        self.flush().await;
    }

    /// Sets the maintenance of a shared instance, even if it is still to be registered. Call
    /// [`CheckTable::flush`] afterwards.
    #[doc(hidden)]
    pub fn maintain_shared(&self, id: &InstanceId, reason: Option<ArcStr>) {
        let mut state = self.state.write();
        let before = match &reason {
            Some(reason) => state.maintenance.shared.insert(id.clone(), reason.clone()),
            None => state.maintenance.shared.remove(id),
        };
        let one = state.instances.get(id.as_str()).filter(|_| before.is_some() != reason.is_some());
        self.outbox.leave(state.maintenance_commands(one, reason));
    }

    /// The ids of the own instances that are in maintenance themselves, and an empty one if the node is,
    /// with the reasons.
    #[doc(hidden)]
    pub fn in_maintenance(&self) -> Vec<(ArcStr, ArcStr)> {
        self.read().maintenance.each().collect()
    }

    /// Probes a check immediately, outside its schedule. Returns false if there is no such check,
    /// or if its results are pushed.
    pub async fn recheck(&self, key: &CheckKey) -> bool {
        let is_probed =
            self.check(key).is_some_and(|check| check.definition.probe.pushed().is_none());
        if is_probed {
            self.outbox.leave(vec![Command::Recheck(key.clone())]);
            self.flush().await;
        }
        is_probed
    }

    /// Like [`CheckTable::recheck`], for many checks that are probed. Call [`CheckTable::flush`] afterwards.
    #[doc(hidden)]
    pub fn recheck_all(&self, keys: impl Iterator<Item = CheckKey>) {
        self.outbox.leave(keys.map(Command::Recheck).collect());
    }

    /// Why the whole node is in maintenance, if it is.
    pub fn node_maintenance(&self) -> Option<ArcStr> {
        self.read().maintenance.node.clone()
    }

    /// Why the instance itself is in maintenance, if it is.
    pub fn maintenance(&self, instance: &InstanceId) -> Option<ArcStr> {
        self.read().maintenance.get(instance)
    }

    /// All instances, ordered by service name and id.
    pub fn list(&self) -> Vec<InstanceView> {
        let state = self.read();
        state.instances.after(None).map(|existing| state.view(existing)).collect()
    }

    /// All checks, ordered by service name, instance and id.
    pub fn checks(&self) -> Vec<Arc<Check>> {
        self.read().instances.after(None).flat_map(InstanceChecks::checks).cloned().collect()
    }

    /// The names of all services.
    pub fn services(&self) -> Vec<ServiceName> {
        self.read().instances.services().cloned().collect()
    }

    /// The instances of a service, ordered by id; empty if there is no such service.
    pub fn service(&self, name: &str) -> Vec<InstanceView> {
        let Ok(name) = name.parse::<ServiceName>() else { return Vec::new() };
        let state = self.read();
        state.instances.of(&name).map(|existing| state.view(existing)).collect()
    }

    /// The instance with this id.
    pub fn instance(&self, id: &str) -> Option<InstanceView> {
        let state = self.read();
        state.instances.get(id).map(|existing| state.view(existing))
    }

    /// Whether any instance comes from the configuration.
    pub fn is_configured(&self) -> bool {
        self.read().instances.values().any(|existing| existing.source() == Source::Config)
    }

    /// Iterates over all checks in slices, ordered by service name, instance and id, so that slow
    /// work does not hold the lock throughout.
    pub const fn walk(&self) -> Walk<'_> {
        Walk::new(self)
    }

    /// Calls `look` for every check. It must be quick, since nothing can be registered meanwhile.
    pub fn each_check(&self, mut look: impl FnMut(&Check)) {
        let state = self.read();
        let checks = state.instances.values().flat_map(InstanceChecks::checks);
        checks.for_each(|check| look(check));
    }

    /// Whether there is an instance with this id.
    pub fn has(&self, id: &InstanceId) -> bool {
        self.read().instances.get(id.as_str()).is_some()
    }

    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.read().instances.is_empty()
    }

    /// The check with this key.
    pub fn check(&self, key: &CheckKey) -> Option<Arc<Check>> {
        self.read().instances.get(key.instance.as_str())?.check(&key.check).cloned()
    }

    /// The number of checks that an instance has; zero if there is no such instance.
    #[doc(hidden)]
    pub fn count_checks(&self, id: &InstanceId) -> usize {
        self.read().instances.get(id.as_str()).map_or(0, |entry| entry.checks().len())
    }

    /// Tells whenever the set of checks or a status has changed.
    pub fn changes(&self) -> Changes {
        self.changed.listen()
    }

    /// Announces a change to those who listen to [`CheckTable::changes`].
    pub fn touch(&self) {
        self.changed.notify();
    }

    /// Writes everything that must survive a restart to a data directory. `rest` is called between
    /// slices of checks and may block. Each check is read just before it is written, so its state
    /// is as recent as possible.
    pub fn save(&self, directory: &Path, mut rest: impl FnMut()) -> Result<(), checkpoint::Error> {
        let maintenance = self.read().maintenance.clone();
        let parts = self.walk().inspect(|_| rest());
        checkpoint::save(parts.flatten(), &maintenance, directory)
    }

    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }
}
