//! One prober thread as a task, for tests of what follows from probes.

#![allow(clippy::wildcard_imports, reason = "only tests use this")]

use super::*;

/// Probes with the default limits, until the tasks are dropped.
pub fn run(prober: impl Prober, monitor: Monitor, commands: mpsc::Receiver<Vec<Command>>) -> Tasks {
    let Config { tick, .. } = Config::default();
    let settings =
        Settings { tick: tick.get(), max_in_flight: 1000, max_per_host: 250, max_tripwires: 1000 };
    let (metrics, self_health, beat) =
        (Daemon::new(), SelfHealth::default(), pulse::Beat::default());
    let partners = Partners { prober, monitor, metrics, self_health, beat };
    let ((shard, receiver), never) = (mpsc::channel(COMMAND_DEPTH), CancellationToken::new());
    let mut tasks = Tasks::default();
    tasks.spawn(
        "prober",
        Shard::new(settings, partners, Anchor::read()).run(receiver, never.clone()),
    );
    tasks.spawn("dealer", deal(commands, vec![shard], never));
    tasks
}
