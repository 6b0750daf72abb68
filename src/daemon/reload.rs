//! Applies a configuration, at startup and on reload.
//!
//! An invalid configuration changes nothing: the previous one stays in force, the problems are
//! logged and returned to the client, and a gauge and a blind spot report the failure.
//! Of a valid one, some keys take
//! effect immediately, and unchanged checks continue undisturbed; `config/settings.rs` says which.
//! Changes of the others are logged with the advice to restart. An agent in Kubernetes that
//! finds such a change by itself stops in order instead, and kubelet starts it again.
//!
//! A new version of the remote configuration is a reload too. While the version on offer is refused,
//! other reloads go on with the last good one, and the gauge reports a failure.

use std::{path::PathBuf, sync::Arc, time::Duration};

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::{
    signal::unix::Signal,
    sync::watch,
    task::{JoinSet, spawn_blocking},
    time::{Instant, sleep_until, timeout},
};
use tokio_util::{
    sync::CancellationToken,
    task::{TaskTracker, task_tracker::TaskTrackerToken},
};
use tracing::{error, info, warn};

use rollcall_agent::{
    Agent, Reconciler,
    jobs::Jobs,
    upkeep::{TagExpiry, maintenance::Planner},
};
use rollcall_api::{ReloadHandle, ReloadRequests, auth::Access};
use rollcall_model::clock;
use rollcall_monitor::{
    blind_spots::{BlindSpots, Cause, State},
    checks::{Difference, Registration},
    hub::{self, Role},
    services::Services,
};
use rollcall_outbound::Outbound;
use rollcall_runtime::{housekeeping, log, metrics, tasks::Tasks};
use rollcall_sink::{links::Links, recipients::Recipients, samples::Samples, selection::Selection};
use rollcall_source::sharding::{self, Share};

use super::{
    core::Core,
    receivers::{self, Receiver},
    remote::Remote,
};
use crate::daemon::config::{Accepted, Inputs, Overrides, Rejected, Settings, files::Files};

/// Identifies the configuration as a source of instances.
const SOURCE: &str = "config";

/// How long to wait before retrying a failed write to the store.
const OWED: Duration = Duration::from_secs(5);

/// How often `watch_files` looks at the files.
const WATCH_EVERY: Duration = Duration::from_secs(5);

/// How long a start waits for the remote configuration.
const REMOTE_WAIT: Duration = Duration::from_secs(3);

/// Reloads the configuration.
#[derive(Debug)]
pub struct Reloader {
    inputs: Inputs,
    log: Option<log::Handle>,
    /// The active configuration, without its registrations.
    current: Option<Settings>,
    /// The files as they were when they were last read, if they are watched.
    files: Option<Arc<Files>>,
    remote: Option<Remote>,
    /// Held while instances stay in the registry because there is no remote configuration to use.
    unread_remote: Option<TaskTrackerToken>,
    sharded: Option<ShardedConfig>,
    access: Access,
    filters: watch::Sender<super::filters::Filters>,
    receivers: watch::Sender<Vec<Receiver>>,
    services: Arc<Services>,
    links: Arc<ArcSwap<Links>>,
    recipients: Arc<ArcSwap<Recipients>>,
    samples: Arc<ArcSwapOption<Samples>>,
    /// Holds the last farewell, so that a receiver which hangs does not delay the reload.
    farewell: JoinSet<()>,
    /// That of the running daemon, whose proxy a reload does not change.
    outbound: Option<Outbound>,
    blackbox: Arc<ArcSwap<rollcall_api::blackbox::Config>>,
}

/// The parts of a running daemon that a reload changes.
#[derive(Debug)]
pub(super) struct Reloaded {
    pub(super) agent: Arc<Agent>,
    pub(super) tag_expiry: Arc<TagExpiry>,
    pub(super) maintenance: Arc<Planner>,
    pub(super) jobs: Arc<Jobs>,
    pub(super) unread_sources: TaskTracker,
    pub(super) hub: Option<hub::Handle>,
}

impl Reloaded {
    fn metrics(&self) -> &metrics::Daemon {
        &self.agent.local.metrics
    }

    fn blind_spots(&self) -> &BlindSpots {
        self.agent.local.check_table.blind_spots()
    }

    fn reconciler(&self) -> &Reconciler {
        &self.agent.reconciler
    }
}

/// The configured instances of a daemon that shares them with others.
#[derive(Debug)]
struct ShardedConfig {
    all: Vec<Registration>,
    sharding: watch::Receiver<Option<Share>>,
    /// Stops the daemon, which its supervisor then starts again.
    restart: CancellationToken,
    needs_restart: bool,
}

impl ShardedConfig {
    fn own(&mut self) -> Vec<Registration> {
        sharding::share(&self.all, self.sharding.borrow_and_update().as_ref())
    }
}

impl Reloader {
    /// Creates a reloader for a file with command line overrides, and the log to reconfigure with
    /// it.
    pub fn new(path: Option<PathBuf>, overrides: Overrides, log: Option<log::Handle>) -> Self {
        Self::of(Inputs { path, overrides, ..Inputs::default() }, log)
    }

    /// The same for everything that the command line can say about a configuration.
    pub(crate) fn of(inputs: Inputs, log: Option<log::Handle>) -> Self {
        Self {
            inputs,
            log,
            current: None,
            files: None,
            remote: None,
            unread_remote: None,
            sharded: None,
            services: Arc::default(),
            links: Arc::default(),
            recipients: Arc::default(),
            samples: Arc::default(),
            farewell: JoinSet::new(),
            outbound: None,
            blackbox: Arc::default(),
            access: Access::default(),
            filters: watch::Sender::default(),
            receivers: watch::Sender::default(),
        }
    }

    /// The filters of the configuration in force.
    pub(super) fn filters(&self) -> watch::Receiver<super::filters::Filters> {
        self.filters.subscribe()
    }

    /// The receivers of each further configuration.
    pub(super) fn receivers(&self) -> watch::Receiver<Vec<Receiver>> {
        self.receivers.subscribe()
    }

    /// Has reloads apply their tokens, roles and host names to this.
    pub(super) fn control(&mut self, access: Access) {
        self.access = access;
    }

    /// Has the daemon probe only its share of the configured instances, if there is a sharding.
    pub(super) fn share_by(
        &mut self,
        sharding: Option<watch::Receiver<Option<Share>>>,
        restart: CancellationToken,
    ) {
        self.sharded = sharding.map(|sharding| ShardedConfig {
            all: Vec::new(),
            sharding,
            restart,
            needs_restart: false,
        });
    }

    /// Takes those instances out of a configuration that this daemon probes.
    fn own(&mut self, config: &mut Settings) -> Vec<Registration> {
        let all = std::mem::take(&mut config.registrations);
        let Some(sharded) = &mut self.sharded else { return all };
        sharded.all = all;
        sharded.own()
    }

    /// Notes the state of the files, so that later changes are noticed.
    async fn note_files(&mut self) {
        let inputs = self.inputs.clone();
        self.files = spawn_blocking(move || Arc::new(Files::of(&inputs))).await.ok();
    }

    /// Reloads if a file has changed.
    async fn follow_files(&mut self, parts: &Reloaded) {
        let Some(files) = self.files.clone() else { return };
        if !spawn_blocking(move || files.have_changed()).await.unwrap_or(false) {
            return;
        }
        if self.reload(parts).await.is_ok()
            && let Some(sharded) = self.sharded.as_ref().filter(|sharded| sharded.needs_restart)
        {
            info!("Stopping, to start again with settings that are only read at startup");
            sharded.restart.cancel();
        }
    }

    /// Passes on the settings that the API and the judging of services need, now and with every reload.
    pub(super) fn supply(&mut self, api: &ReloadHandle, core: &Core, config: &Settings) {
        self.blackbox = Arc::clone(&api.blackbox);
        self.links = Arc::clone(&api.links);
        self.recipients = Arc::clone(&api.recipients);
        self.samples = Arc::clone(&api.samples);
        self.services = Arc::clone(&core.services);
        self.outbound = Some(core.outbound.clone());
        self.pass_on(config);
    }

    fn pass_on(&self, config: &Settings) {
        self.blackbox.store(Arc::new(config.blackbox.clone()));
        self.links.store(Arc::new(config.alerting.links()));
        let recipients = config.recipients();
        let routing = Selection::routing(recipients.selections());
        self.services.set_labels(config.alerting.service_labels.clone(), routing);
        self.recipients.store(Arc::new(recipients));
        // If a file cannot be read any more, the previous receivers stay, and so do their samples.
        let samples = self.outbound.clone().map(|outbound| receivers::samples(config, outbound));
        if let Some(Ok(samples)) = samples {
            self.samples.store(Some(Arc::new(samples)));
        }
        self.services.set_notify_after(config.alerting.notify_after.get());
        self.services.set_partial(!config.sees_all());
        self.services.set_pages_replace_tickets(!config.alerting.target_down_with_page);
        self.services.configure(config.status_page.clone());
    }

    /// Tells the `former` receivers if a reload has left nobody to tell. A hub's leader speaks for its agents.
    fn say_farewell(&mut self, former: Option<Arc<Samples>>, config: &Settings, parts: &Reloaded) {
        let is_left = self.samples.load().as_ref().is_none_or(|it| it.reaches_people());
        let hub = parts.hub.as_ref().map(hub::Handle::present);
        let speaks = hub.map_or(!config.kubernetes.has_hub, |hub| hub.role != Role::Standby);
        if let Some(former) = former.filter(|it| it.reaches_people() && !is_left && speaks) {
            warn!("The configuration has no receivers any more; nobody is told of an outage");
            self.farewell = JoinSet::new();
            self.farewell.spawn(async move { Box::pin(former.say_farewell()).await });
        }
    }

    /// The configuration with the last good copy of the remote one, if there is one.
    pub(super) async fn resume_remote(&mut self, config: Settings) -> Settings {
        let Some(settings) = config.remote_config.clone() else { return config };
        self.remote = Some(Remote::open(settings, &config.data_dir).await);
        match self.load_offered().await {
            Some(Ok(loaded)) => loaded.config,
            Some(Err(_)) | None => config,
        }
    }

    /// Starts to fetch the remote configuration, and waits a moment for it.
    pub(super) async fn start_remote(
        &mut self,
        core: &Core,
        stop: &CancellationToken,
        tasks: &mut Tasks,
    ) {
        let Some(remote) = &mut self.remote else { return };
        remote.start(core, stop, tasks);
        if timeout(REMOTE_WAIT, remote.next_attempt()).await == Ok(Some(true)) {
            self.follow_remote(&core.reloaded()).await;
        }
    }

    /// Applies the version on offer if it is valid, and otherwise changes nothing.
    async fn follow_remote(&mut self, parts: &Reloaded) {
        match self.load_offered().await {
            Some(Ok(loaded)) => drop(Box::pin(self.take_over(parts, loaded)).await),
            Some(Err(problems)) => failed(parts, &problems),
            None => {}
        }
    }

    /// Reads the configuration with the remote version on offer, unless that is in force. A valid
    /// one is kept for all further reloads.
    async fn load_offered(&mut self) -> Option<Result<Accepted, String>> {
        let remote = self.remote.as_mut().filter(|remote| remote.is_refused)?;
        let inputs = &mut self.inputs;
        let result = async {
            let document = remote.candidate()?;
            let with = Inputs { remote: Some(Arc::clone(&document)), ..inputs.clone() };
            let loaded =
                load(with.clone()).await.map_err(|rejected| rejected.problems.redacted())?;
            remote.accept(document).await;
            *inputs = with;
            Ok::<_, String>(loaded)
        };
        let refused = |problems: &String| error!(%problems, "Remote configuration refused");
        Some(result.await.inspect_err(refused))
    }

    /// Sets the gauge after a configuration has been applied.
    fn note_outcome(&self, parts: &Reloaded) {
        let is_refused = self.remote.as_ref().is_some_and(|remote| remote.is_refused);
        parts.metrics().reload_successful.set(i64::from(!parts.reconciler().owes() && !is_refused));
    }

    /// Lets clients subscribe to the log.
    pub(super) fn streams(&self) -> log::Streams {
        self.log.as_ref().map(log::Handle::streams).unwrap_or_default()
    }

    /// Applies the configuration that the daemon was started with.
    pub(super) async fn begin(&mut self, parts: &Reloaded, mut config: Settings) {
        if config.watch_files {
            self.note_files().await;
        }
        let registrations = self.own(&mut config);
        parts.reconciler().define(std::mem::take(&mut config.file_definitions));
        self.spare_remote_instances(parts, &registrations);
        let (configured, check_table) = (registrations.len(), &parts.agent.local.check_table);
        let difference = parts.reconciler().configure(registrations).await;
        if check_table.services().is_empty()
            && !config.kubernetes.enabled
            && config.discovery.is_empty()
            && config.remote_config.is_none()
        {
            info!(
                "Started with an empty registry; to fill it, define services in a file, check it \
                 with `rollcall validate FILE` and start with `--config FILE`"
            );
        } else {
            let mut checks = 0;
            check_table.each_check(|_| checks += 1);
            info!(services = check_table.services().len(), configured, checks, "Started");
        }
        self.filters.send_replace(super::filters::of(&config));
        self.inputs.filled_files = std::mem::take(&mut config.filled_files);
        self.current = Some(config);
        succeeded(parts.metrics(), difference);
        self.note_outcome(parts);
    }

    /// Without a usable copy of the remote configuration, what the local files lack may still be
    /// configured there.
    fn spare_remote_instances(&mut self, parts: &Reloaded, local: &[Registration]) {
        if self.remote.is_none() || self.inputs.remote.is_some() {
            return;
        }
        let instances = parts.reconciler().spare_others(local);
        if instances > 0 {
            warn!(instances, "No copy of the remote configuration; keeping what the registry has");
            self.unread_remote = Some(parts.unread_sources.token());
        }
    }

    /// Reloads on every signal or request. Never returns.
    pub(super) async fn run(
        mut self,
        parts: Reloaded,
        mut requests: ReloadRequests,
        mut hang_up: Signal,
    ) {
        let mut ticks = housekeeping::later_ticks(WATCH_EVERY);
        // A deadline, since the other branches would start a delay anew.
        let mut settle_at = Instant::now() + OWED;
        loop {
            tokio::select! {
                _ = hang_up.recv() => drop(self.reload(&parts).await),
                Some(request) = requests.next() => {
                    request.answer(self.reload(&parts).await);
                }
                () = sleep_until(settle_at), if self.owes(&parts) => {
                    self.settle(&parts).await;
                    settle_at = Instant::now() + OWED;
                }
                _ = ticks.tick(), if self.files.is_some() => {
                    self.follow_files(&parts).await;
                }
                Some(()) = next_version(self.remote.as_mut()) => self.follow_remote(&parts).await,
                Some(own) = next_share(self.sharded.as_mut()) => {
                    count(parts.metrics(), parts.reconciler().configure(own).await);
                }
            }
        }
    }

    /// Whether something is still to be written to disk.
    fn owes(&self, parts: &Reloaded) -> bool {
        parts.reconciler().owes() || self.remote.as_ref().is_some_and(Remote::is_unsaved)
    }

    async fn settle(&mut self, parts: &Reloaded) {
        if let Some(remote) = &mut self.remote {
            // The first failure is in the log.
            drop(remote.save().await);
        }
        if parts.reconciler().owes() && settle(parts.reconciler()).await {
            self.note_outcome(parts);
        }
    }

    /// Reads the configuration and applies it if it is valid. Returns a human-readable summary of
    /// the changes or problems.
    async fn reload(&mut self, parts: &Reloaded) -> Result<String, String> {
        if self.files.is_some() {
            self.note_files().await;
        }
        // The files may have been mended for it.
        let refusal = match self.load_offered().await {
            Some(Ok(loaded)) => return Ok(Box::pin(self.take_over(parts, loaded)).await),
            Some(Err(problems)) => {
                format!("the newest remote configuration is refused: {problems}\n")
            }
            None => String::new(),
        };
        match load(self.inputs.clone()).await {
            Ok(loaded) => Ok(Box::pin(self.take_over(parts, loaded)).await + refusal.as_str()),
            Err(rejected) => Err(refused(parts, &rejected)),
        }
    }

    async fn take_over(
        &mut self,
        parts: &Reloaded,
        Accepted { mut config, warnings }: Accepted,
    ) -> String {
        // First, since a revocation must not wait for the disk.
        self.access.reload(config.auth.as_ref(), &config.browser_hosts());
        parts.jobs.configure(&config.heartbeats);
        warnings.log();
        self.inputs.filled_files = std::mem::take(&mut config.filled_files);
        let registrations = self.own(&mut config);
        parts.reconciler().define(std::mem::take(&mut config.file_definitions));
        parts.agent.admission.allow_programs(config.checks.exec.allows_api());
        let former = self.samples.load_full();
        self.pass_on(&config);
        self.say_farewell(former, &config, parts);
        parts.agent.publisher.configure_holds(&config.guard, &config.damping);
        parts.agent.local.check_table.record(&config.recording);
        match receivers::of(&config) {
            Ok(receivers) => drop(self.receivers.send_replace(receivers)),
            // A file has changed since it was validated.
            Err(error) => warn!(error, "Cannot change the receivers; keeping the previous ones"),
        }
        parts.tag_expiry.configure(config.tag_expiry.clone());
        parts.maintenance.configure(config.maintenance_windows.clone());
        let unread = self.unread_remote.take_if(|_| self.inputs.remote.is_some());
        if unread.is_some() {
            parts.reconciler().spare_none();
        }
        let difference = parts.reconciler().configure(registrations).await;
        drop(unread);
        self.filters.send_replace(super::filters::of(&config));
        if let Some(log) = &self.log
            && let Err(error) = log.set_filter(&config.log.filter)
        {
            warn!(%error, "Cannot change log filter");
        }
        let needs_restart = self.current.as_ref().map(|old| old.needing_restart(&config));
        let needs_restart = needs_restart.unwrap_or_default();
        if let Some(sharded) = &mut self.sharded {
            sharded.needs_restart = !needs_restart.is_empty();
        }
        succeeded(parts.metrics(), difference);
        self.note_outcome(parts);
        if self.remote.as_ref().is_none_or(|remote| !remote.is_refused) {
            parts.blind_spots().set(Cause::Reload, None);
        }
        let Difference { registered, deregistered, changed } = difference;
        info!(registered, deregistered, changed, ?needs_restart, "Configuration reloaded");
        let restart = if needs_restart.is_empty() {
            String::new()
        } else {
            let names = needs_restart.join(", ");
            format!("restart rollcall to apply changes to: {names}\n")
        };
        let owed = if parts.reconciler().owes() {
            "the changes are not on disk yet and not published; rollcall keeps trying, see its \
             log\n"
        } else {
            ""
        };
        format!(
            "reloaded; instances registered: {registered}, deregistered: {deregistered}, \
             changed: {changed}\n{owed}{restart}"
        )
    }
}

async fn load(inputs: Inputs) -> Result<Accepted, Rejected> {
    match spawn_blocking(move || inputs.load()).await {
        Ok(loaded) => loaded,
        Err(panicked) => std::panic::resume_unwind(panicked.into_panic()),
    }
}

/// Waits until another version of the remote configuration has been fetched.
async fn next_version(remote: Option<&mut Remote>) -> Option<()> {
    let remote = remote?;
    while !remote.next_attempt().await? {}
    Some(())
}

/// Waits until the daemon's share of the configured instances may have changed, and returns it.
async fn next_share(sharded: Option<&mut ShardedConfig>) -> Option<Vec<Registration>> {
    let sharded = sharded?;
    sharded.sharding.changed().await.ok()?;
    Some(sharded.own())
}

/// Retries writing the instances that could not be stored earlier; tells whether it has worked.
async fn settle(reconciler: &Reconciler) -> bool {
    match reconciler.settle().await {
        Ok(()) => {
            info!("Configured instances stored");
            true
        }
        Err(error) => {
            warn!(
                error = &error as &dyn std::error::Error,
                "Configured instances still not stored"
            );
            false
        }
    }
}

fn count(metrics: &metrics::Daemon, difference: Difference) {
    let count = |action: &str, n: usize| {
        metrics.registrations.with_label_values(&[action]).inc_by(n as u64);
    };
    count("register", difference.registered);
    count("deregister", difference.deregistered);
}

fn succeeded(metrics: &metrics::Daemon, difference: Difference) {
    let now = clock::now().seconds();
    count(metrics, difference);
    metrics.discovery_refreshes.with_label_values(&[SOURCE, "success"]).inc();
    metrics.discovery_last_success.with_label_values(&[SOURCE]).set(now);
    metrics.reload_time.set(now);
}

fn failed(parts: &Reloaded, problems: &str) {
    let (metrics, blind_spots) = (parts.metrics(), parts.blind_spots());
    let first = problems.lines().find(|it| !it.trim().is_empty()).unwrap_or_default();
    let detail = format!("Its log has all problems, of which the first is: {}", first.trim());
    let since = blind_spots.since(Cause::Reload);
    blind_spots.set(Cause::Reload, Some(State { since, hides_since: None, detail }));
    metrics.discovery_refreshes.with_label_values(&[SOURCE, "failure"]).inc();
    metrics.reload_successful.set(0);
}

fn refused(parts: &Reloaded, rejected: &Rejected) -> String {
    let problems = rejected.problems.redacted();
    failed(parts, &problems);
    error!(%problems, "Configuration not reloaded; keeping the previous one");
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn where_probes_may_go_is_read_at_the_start_only() {
        let old = Inputs::default().load().unwrap().config;
        let mut new = old.clone();
        new.egress.deny.push("10.0.0.0/8".parse().unwrap());
        assert_eq!(old.needing_restart(&new), ["egress"]);
        assert_eq!(old.needing_restart(&old), [""; 0]);
    }
}
