//! The scheduler decides when checks are probed.
//!
//! Checks are distributed among the prober threads by the hash of their ids. Each thread has its
//! own runtime with a single loop (`shard`), which owns a timing wheel (`wheel`). This way neither
//! the API nor a scrape delays probes, and probes do not delay the API. When a run is due is pure
//! arithmetic (`plan`). Runs that are few and far between start together (`slots`).
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

use std::{
    num::{NonZeroU32, NonZeroUsize},
    ops::RangeInclusive,
    time::Duration,
};

use schemars::JsonSchema;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use rollcall_judge::self_health::SelfHealth;
use rollcall_model::{
    CheckKey, Schedule,
    clock::Anchor,
    duration::Period,
    section::{Flaw, Section, flaws},
};
use rollcall_monitor::{
    Monitor,
    checks::{Command, Intake},
};
use rollcall_probe::{Network, Prober, ReuseSockets};
use rollcall_runtime::{
    metrics::Daemon,
    tasks::{self, Tasks},
};

pub mod canary;
mod pacing;
mod plan;
mod pulse;
mod rate_limit;
mod row;
mod rows;
mod shard;
mod slots;
mod stall;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod tripwire;
mod wheel;

pub use pulse::Pulse;
use shard::{Partners, Settings, Shard};

/// Batches of commands that may be queued for a prober thread before the check table has to wait.
const COMMAND_DEPTH: usize = 64;

/// Most commands per batch. A prober thread starts no probes while it processes a batch.
const COMMAND_BATCH: usize = 1024;

/// How probes are scheduled.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Threads that probe; checks are dealt among them by the hash of their ids.
    #[schemars(range(max = 256))]
    pub threads: NonZeroUsize,
    /// Checks due within one tick start together. A longer tick costs less CPU, a shorter one
    /// starts probes closer to their time; 1ms to 100ms.
    pub tick: Period,
    /// Most probes under way at once over all targets; a quarter of it is kept for checks that do
    /// not fail. Default: half of the open-files limit, at most 100,000.
    pub max_in_flight: Option<NonZeroU32>,
    /// Most probes under way at once to one host, so that a host that has gone dark, or holds very
    /// many instances, is not flooded. Default: a quarter of `max_in_flight`, at most 512.
    pub max_in_flight_per_host: Option<NonZeroU32>,
    /// Most idle connections held to targets as tripwires, over all. They take a file descriptor
    /// each: never more than an eighth of the open-files limit. 0 holds none.
    pub max_tripwires: u32,
    /// Number of intervals without a result, plus the timeout, after which a check is stale.
    pub stale_after: NonZeroU32,
    /// Whether HTTP and TCP probes use their sockets again, which takes less CPU time.
    /// `auto`: for any target with the capability `CAP_NET_ADMIN`; without it, up to 4,096 targets
    /// with an interval of at most 15s have a socket each. `always`: for any target even without
    /// it. Then, whoever receives a probe can predict the TCP sequence numbers of others, so only
    /// use `always` where nobody can forge source addresses.
    pub reuse_sockets: ReuseSockets,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            threads: NonZeroUsize::MIN,
            tick: Period::from_millis(5),
            max_in_flight: None,
            max_in_flight_per_host: None,
            max_tripwires: 4096,
            stale_after: Schedule::STALE_AFTER,
            reuse_sockets: ReuseSockets::default(),
        }
    }
}

impl Config {
    /// The allowed range of the scheduler's tick.
    #[doc(hidden)]
    pub const TICKS: RangeInclusive<Duration> =
        Duration::from_millis(1)..=Duration::from_millis(100);

    /// The limit on probes in flight: as configured, or half of the open-files limit, since each
    /// probe takes a file descriptor and the API needs some too.
    pub fn in_flight_limit(&self) -> usize {
        self.in_flight_limit_of(open_files())
    }

    /// Like [`Config::in_flight_limit`], for a given open-files limit.
    pub fn in_flight_limit_of(&self, files: u64) -> usize {
        let configured = self.max_in_flight.map(|n| u64::from(n.get()));
        let limit = configured.unwrap_or_else(|| (files / 2).clamp(16, MOST_FILES));
        usize::try_from(limit).unwrap_or(usize::MAX)
    }

    /// The limit on probes in flight to one host. By default, few hosts have more checks than it
    /// allows, and one that hangs leaves room for others.
    pub fn per_host_limit(&self) -> usize {
        self.per_host_limit_of(open_files())
    }

    /// Like [`Config::per_host_limit`], for a given open-files limit.
    pub fn per_host_limit_of(&self, files: u64) -> usize {
        let configured = self.max_in_flight_per_host.and_then(|n| usize::try_from(n.get()).ok());
        configured.unwrap_or_else(|| (self.in_flight_limit_of(files) / 4).clamp(1, 512))
    }

    /// The limit on idle connections: as configured, but at most an eighth of the open-files limit.
    pub fn tripwire_limit(&self) -> usize {
        let limit = u64::from(self.max_tripwires).min(open_files() / 8);
        usize::try_from(limit).unwrap_or(usize::MAX)
    }
}

/// Used in place of the open-files limit if there is none.
const MOST_FILES: u64 = 100_000;

fn open_files() -> u64 {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    limit.unwrap_or(MOST_FILES)
}

/// The components that the scheduler works with.
#[derive(Debug, Clone)]
pub struct Scheduler<P> {
    /// Carries out the probes.
    pub prober: P,
    /// Receives the results.
    pub monitor: Monitor,
    /// The daemon's metrics.
    pub metrics: Daemon,
    /// How far the daemon trusts itself.
    pub doubt: SelfHealth,
}

impl<P: Prober> Scheduler<P> {
    /// Starts the prober threads, and the task that distributes commands among them. They end when
    /// `commands` closes or `stop` is cancelled: no more probes start, and those in flight may finish
    /// until `cut` is cancelled. The returned pulse tells whether the threads are alive.
    pub fn start(
        self,
        config: &Config,
        commands: mpsc::Receiver<Vec<Command>>,
        (stop, cut): (CancellationToken, &CancellationToken),
        tasks: &mut Tasks,
    ) -> std::io::Result<Pulse> {
        let threads = config.threads.get();
        let limit = config.in_flight_limit();
        self.metrics.in_flight_limit.set(i64::try_from(limit).unwrap_or(i64::MAX));
        let settings = Settings {
            tick: config.tick.get(),
            max_in_flight: limit.div_ceil(threads),
            max_tripwires: config.tripwire_limit().div_ceil(threads),
            max_per_host: config.per_host_limit().div_ceil(threads),
        };
        let anchor = Anchor::read();
        let pulse = Pulse::new(anchor, threads);
        let mut shards = Vec::new();
        for beat in pulse.beats().iter().cloned() {
            let (sender, receiver) = mpsc::channel(COMMAND_DEPTH);
            let partners = Partners {
                prober: self.prober.clone(),
                monitor: self.monitor.clone(),
                metrics: self.metrics.clone(),
                self_health: self.doubt.clone(),
                beat,
            };
            let cut = cut.clone();
            tasks.spawn_thread("prober", move || {
                let ahead = tasks::step_ahead();
                debug!(ahead, "Prober thread started");
                Shard::new(settings, partners, anchor).run(receiver, cut)
            })?;
            shards.push(sender);
        }
        tasks.spawn("dealer", deal(commands, shards, stop));
        Ok(pulse)
    }
}

impl Scheduler<Network> {
    /// Calls [`Scheduler::start`]. A generic function is compiled in the crate that calls it, so this keeps
    /// the path of a probe in a crate that the profile `fast` optimises for speed.
    #[doc(hidden)]
    pub fn start_on_network(
        self,
        config: &Config,
        commands: mpsc::Receiver<Vec<Command>>,
        stops: (CancellationToken, &CancellationToken),
        tasks: &mut Tasks,
    ) -> std::io::Result<Pulse> {
        self.start(config, commands, stops, tasks)
    }
}

/// Passes every command to the prober thread of its check, in batches of limited size.
async fn deal(
    commands: mpsc::Receiver<Vec<Command>>,
    shards: Vec<mpsc::Sender<Vec<Command>>>,
    stop: CancellationToken,
) {
    let mut commands = Intake::new(commands);
    loop {
        let some = tokio::select! {
            biased;
            () = stop.cancelled() => return,
            some = commands.next() => match some {
                Some(some) => some,
                None => return,
            },
        };
        let mut dealt: Vec<Vec<Command>> = shards.iter().map(|_| Vec::new()).collect();
        for command in some {
            let shard = shard_of(&key_of(&command), shards.len());
            dealt[shard].push(command);
            if dealt[shard].len() >= COMMAND_BATCH {
                hand_over(&shards[shard], &mut dealt[shard]).await;
            }
        }
        for (shard, rest) in shards.iter().zip(&mut dealt) {
            hand_over(shard, rest).await;
        }
    }
}

async fn hand_over(shard: &mpsc::Sender<Vec<Command>>, commands: &mut Vec<Command>) {
    if !commands.is_empty() {
        // If a prober thread has ended, the supervisor handles it.
        drop(shard.send(std::mem::take(commands)).await);
    }
}

fn key_of(command: &Command) -> CheckKey {
    match command {
        Command::Run(check, _) => check.key(),
        Command::Stop(key) | Command::Maintain { key, .. } | Command::Recheck(key) => key.clone(),
    }
}

fn shard_of(key: &CheckKey, shards: usize) -> usize {
    // Use the upper half of the hash, since the phase depends on the lower half.
    usize::try_from(key.stable_hash() >> 32).unwrap_or(0) % shards
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        flaws([
            Flaw::unless(
                Self::TICKS.contains(&self.tick.get()),
                "tick",
                self.tick,
                "be between 1ms and 100ms",
            ),
            Flaw::unless(self.threads.get() <= 256, "threads", self.threads, "be at most 256"),
        ])
    }
}
