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

/// The same while no verdict changes.
const AT_REST: Duration = Duration::from_secs(5);

/// Results that are recorded at the same time, so that they share a write to the disk.
const AT_ONCE: usize = 256;

/// Never returns. What cannot be recorded, as for an instance that is not registered yet, is left to the next round.
pub async fn follow(agent: Arc<Agent>, handle: hub::Handle) {
    loop {
        let hub = handle.present();
        let (mut due, mut is_settled) = (Vec::new(), true);
        for report in hub.all() {
            let check = check_of(&agent, report);
            is_settled &= check.is_some();
            due.extend(check.and_then(|it| change(&it, report)));
        }
        let end =
            Instant::now() + if is_settled && due.is_empty() { AT_REST } else { Duration::ZERO };
        let record = |(id, health, output): (String, Health, String)| {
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

/// The id of a report's check with its result, unless it has that already.
fn change(check: &Check, report: &Report) -> Option<(String, Health, String)> {
    let verdict = &report.verdict;
    let health = match verdict.condition {
        _ if verdict.is_interrupted => Health::Critical,
        Condition::Fine => Health::Passing,
        Condition::Degraded => Health::Warning,
        Condition::Down => Health::Critical,
    };
    let (stats, output) = (check.slot.read(), report.output());
    let is_same = rows::health(stats.verdict) == Some(health)
        && stats.detail.as_deref() == Some(&output)
        && stats.status != Status::Unknown;
    (!is_same).then(|| (check.public_id().into_owned(), health, output))
}
