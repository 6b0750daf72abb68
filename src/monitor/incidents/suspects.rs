//! Probes the dependencies of a service that has just failed, since its page waits for their verdict.

use std::{collections::HashMap, time::Duration};

use arcstr::ArcStr;
use tokio::time::Instant;

use super::Incidents;
use crate::{model::Status, monitor::checks::CheckTable};

/// The shortest time between two such probes of a dependency, however many dependents fail.
const PAUSE: Duration = Duration::from_secs(10);

/// Most checks of a dependency that are probed. One success clears it.
const MAX_CHECKS: usize = 16;

/// Never returns.
pub(crate) async fn probe(incidents: &Incidents, check_table: &CheckTable) {
    let (mut changes, mut probed) = (incidents.changes(), HashMap::<ArcStr, Instant>::new());
    while changes.changed().await.is_ok() {
        probed.retain(|_, at| at.elapsed() < PAUSE);
        let present = incidents.present();
        for suspect in present.standings.values().flat_map(|standing| &standing.suspects) {
            if probed.contains_key(suspect) {
                continue;
            }
            probed.insert(suspect.clone(), Instant::now());
            let checks = check_table.service(suspect).into_iter().flat_map(|view| view.checks);
            let is_up = |status| matches!(status, Status::Passing | Status::Warning);
            let checks = checks.filter(|check| is_up(check.slot.read_numbers().status));
            for check in checks.take(MAX_CHECKS).collect::<Vec<_>>() {
                check_table.recheck(&check.key()).await;
            }
        }
    }
}
