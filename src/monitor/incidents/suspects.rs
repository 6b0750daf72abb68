//! Probes the declared dependencies and dependents of a service that has just failed, since its page
//! waits for their verdicts.

use std::{collections::HashMap, time::Duration};

use arcstr::ArcStr;
use tokio::time::Instant;

use super::Incidents;
use crate::{model::Status, monitor::checks::CheckTable};

/// The shortest time between two such probes of a service, however many others fail.
const PAUSE: Duration = Duration::from_secs(10);

/// Most checks of a service that are probed.
const MAX_CHECKS: usize = 16;

/// Never returns.
pub(crate) async fn probe(incidents: &Incidents, check_table: &CheckTable) {
    let (mut changes, mut probed) = (incidents.changes(), HashMap::<ArcStr, Instant>::new());
    while changes.changed().await.is_ok() {
        probed.retain(|_, at| at.elapsed() < PAUSE);
        let present = incidents.present();
        for suspect in
            present.standings.values().flat_map(|it| it.suspects.iter().chain(&it.endangered))
        {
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
