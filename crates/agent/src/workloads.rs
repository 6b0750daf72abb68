//! Gives the checks of a hub's workloads and nodes the status and the output of their verdicts.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, sleep};

use rollcall_judge::workload::Condition;
use rollcall_model::{CheckKey, Status};
use rollcall_monitor::{
    checks::Check,
    hub::{self, CHECK, Report},
};
use rollcall_store::row::Health;

use super::{Agent, rows};

/// The pause between two rounds.
const EVERY: Duration = Duration::from_millis(500);

/// The pause between two rounds while no verdict changes.
const AT_REST: Duration = Duration::from_secs(5);

/// Results that are recorded at the same time, so that they share a write to the disk.
const AT_ONCE: usize = 256;

/// A result that a check has yet to get.
struct Change {
    /// The public id of the check.
    id: String,
    health: Health,
    output: String,
}

/// Never returns. What cannot be recorded, as for an instance that is not registered yet, is left to the next round.
pub async fn follow(agent: Arc<Agent>, handle: hub::Handle) {
    loop {
        let hub = handle.present();
        let mut due = Vec::new();
        let mut are_all_registered = true;
        for report in hub.all() {
            let Some(check) = check_of(&agent, report) else {
                are_all_registered = false;
                continue;
            };
            if let Some(change) = change(&check, report) {
                due.push(change);
            }
        }
        let is_at_rest = are_all_registered && due.is_empty();
        let end = Instant::now() + if is_at_rest { AT_REST } else { Duration::ZERO };
        let record = |Change { id, health, output }: Change| {
            let agent = Arc::clone(&agent);
            async move { drop(agent.heartbeats.record(&id, health, &output).await) }
        };
        stream::iter(due).for_each_concurrent(AT_ONCE, record).await;
        sleep(EVERY).await;
        let is_same = || Arc::ptr_eq(&handle.present(), &hub);
        while Instant::now() < end && is_same() {
            sleep(EVERY).await;
        }
    }
}

fn check_of(agent: &Agent, report: &Report) -> Option<Arc<Check>> {
    let key = CheckKey { instance: report.subject.id.clone(), check: CHECK.parse().ok()? };
    agent.local.check_table.check(&key)
}

/// The result that a report gives its check; `None` if the check has that already.
fn change(check: &Check, report: &Report) -> Option<Change> {
    let verdict = &report.verdict;
    let health = match verdict.condition {
        // People see at once that no pod serves, although it pages only if no pod starts in time.
        _ if verdict.is_interrupted => Health::Critical,
        Condition::Fine => Health::Passing,
        Condition::Degraded => Health::Warning,
        Condition::Down => Health::Critical,
    };
    let stats = check.slot.read();
    let output = report.output();
    let is_same = rows::health(stats.verdict) == Some(health)
        && stats.detail.as_deref() == Some(&output)
        && stats.status != Status::Unknown;
    (!is_same).then(|| Change { id: check.public_id().into_owned(), health, output })
}
