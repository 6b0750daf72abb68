//! Probes the declared dependencies and dependents of a service that has just failed, since its page
//! waits for their verdicts.

use std::{
    collections::{HashMap, hash_map::Entry},
    time::Duration,
};

use arcstr::ArcStr;
use tokio::time::Instant;

use super::Incidents;
use crate::{
    model::{CheckKey, Status},
    monitor::checks::CheckTable,
};

/// The shortest time between two such probes of a service, however many others fail.
const PAUSE: Duration = Duration::from_secs(10);

/// Most checks of a service that are probed.
const MAX_CHECKS: usize = 16;

/// Never returns.
pub(crate) async fn probe(incidents: &Incidents, check_table: &CheckTable) {
    let (mut changes, mut probed) = (incidents.changes(), HashMap::<ArcStr, Instant>::new());
    while changes.changed().await.is_ok() {
        probed.retain(|_, at| at.elapsed() < PAUSE);
        let mut due = Vec::new();
        for standing in incidents.present().standings.values() {
            for service in standing.awaited_dependencies.iter().chain(&standing.awaited_dependents)
            {
                if let Entry::Vacant(entry) = probed.entry(service.clone()) {
                    entry.insert(Instant::now());
                    due.extend(healthy_checks(check_table, service));
                }
            }
        }
        for key in due {
            check_table.recheck(&key).await;
        }
    }
}

fn healthy_checks(check_table: &CheckTable, service: &str) -> impl Iterator<Item = CheckKey> {
    let checks = check_table.service(service).into_iter().flat_map(|view| view.checks);
    let is_up = |status| matches!(status, Status::Passing | Status::Warning);
    checks
        .filter(move |check| is_up(check.slot.read_numbers().status))
        .take(MAX_CHECKS)
        .map(|check| check.key())
}
