//! The task that samples the conditions of all services and saves their availability.

use std::{panic::resume_unwind, path::PathBuf, sync::Arc, time::Duration};

use tokio::{
    task::{spawn_blocking, yield_now},
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Condition, Counts, file};
use crate::{
    model::{ServiceName, clock},
    monitor::checks::{CheckTable, NODE_INSTANCE},
};

/// How often the running time is counted, and a changed check table is sampled.
const TICK: Duration = Duration::from_secs(1);

/// How often a check table is sampled that announces no change: results also grow stale.
const UNCHANGED: Duration = Duration::from_secs(30);

/// How many instances are looked at per second, at most. Larger tables are sampled less often.
const INSTANCES_PER_SECOND: usize = 50_000;

/// How often the file is written. After a crash, the time since is unknown.
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// Continues the availability that is saved in a data directory, until `stop`.
pub(crate) async fn run(check_table: Arc<CheckTable>, directory: PathBuf, stop: CancellationToken) {
    let from = directory.clone();
    let ledger = blocking(move || file::load(&from)).await;
    *check_table.availability().ledger() = ledger;
    let saving = async {
        let mut has_failed = false;
        loop {
            let is_last = stop.run_until_cancelled(sleep(SAVE_EVERY)).await.is_none();
            let (table, to) = (Arc::clone(&check_table), directory.clone());
            let saved = blocking(move || file::save(table.availability(), &to)).await;
            if let (Err(error), false) = (&saved, has_failed) {
                warn!(%error, file = file::NAME, "Cannot save the availability of services");
            }
            has_failed = saved.is_err();
            if is_last {
                return;
            }
        }
    };
    tokio::join!(stop.run_until_cancelled(keep_sampling(&check_table)), saving);
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    spawn_blocking(work).await.unwrap_or_else(|panicked| resume_unwind(panicked.into_panic()))
}

async fn keep_sampling(check_table: &CheckTable) {
    let mut changes = check_table.changes();
    loop {
        changes.look();
        let pause = Duration::from_secs((sample(check_table).await / INSTANCES_PER_SECOND) as u64);
        let sampled = Instant::now();
        loop {
            sleep(TICK).await;
            check_table.availability().advance(clock::now());
            let age = sampled.elapsed();
            if age >= pause && (changes.are_there() || age >= UNCHANGED) {
                break;
            }
        }
    }
}

/// Records the condition of every service. Returns the number of instances.
pub(crate) async fn sample(check_table: &CheckTable) -> usize {
    let mut services: Vec<(ServiceName, Counts)> = Vec::new();
    let mut visit = check_table.visit();
    while visit.advance(|instance| {
        if services.last().is_none_or(|(last, _)| last != instance.service()) {
            services.push((instance.service().clone(), Counts::default()));
        }
        if let Some((_, counts)) = services.last_mut() {
            counts.add_as(instance, instance.status_for_uptime());
        }
    }) {
        yield_now().await;
    }
    let instances = services.iter().map(|(_, counts)| counts.total()).sum();
    let node = services.iter().find(|(name, _)| name.as_str() == NODE_INSTANCE);
    let is_node_down = node.is_some_and(|(_, counts)| counts.condition() == Condition::Down);
    let degraded = services.iter().filter(|(_, counts)| counts.condition() == Condition::Degraded);
    let impaired = degraded.map(|(name, counts)| (name.clone(), counts.impaired())).collect();
    let conditions = services.into_iter().map(|(name, counts)| {
        let condition = counts.condition();
        let is_affected = is_node_down && condition.is_available() == Some(true);
        (name, if is_affected { Condition::Down } else { condition })
    });
    let (availability, now) = (check_table.availability(), clock::now());
    availability.advance(now);
    availability.record(now, conditions.collect());
    availability.ledger().impaired = Arc::new(impaired);
    instances
}
