//! When a check recovers, the other critical checks of its instance are probed at once.
//!
//! They have probably failed for the same reason, and keep the instance out of service until their
//! next probes. The checks of an instance run on different prober threads, so this is not the
//! scheduler's job.

use std::{collections::BTreeSet, time::Duration};

use rollcall_judge::Verdict;
use rollcall_model::{Status, clock};
use rollcall_monitor::checks::Check;

use super::Publisher;

/// A check whose last probe started less than this long ago is not probed again. Otherwise the checks
/// of an instance that recover one by one would each cause probes of all the rest.
const RECENT: Duration = Duration::from_millis(250);

impl Publisher {
    /// Probes the critical checks of the instances that have had a recovery since the last call.
    pub(crate) async fn probe_siblings(&self) {
        let recovered = self.local.check_table.dirty().take_recovered();
        // The recovery of a flapping check is no news.
        let steady = recovered.filter(|key| !self.standing(key).is_some_and(|it| it.is_flapping));
        let instances: BTreeSet<_> = steady.map(|key| key.instance).collect();
        if instances.is_empty() {
            return;
        }
        let views = instances.iter().filter_map(|id| self.local.check_table.instance(id.as_str()));
        let due = views.flat_map(|view| view.checks).filter(|check| is_due(check));
        self.local.check_table.recheck_all(due.map(|check| check.key()));
        self.local.check_table.sent().await;
    }
}

fn is_due(check: &Check) -> bool {
    let stats = check.slot.read_numbers();
    stats.verdict == Verdict::Critical
        && stats.status != Status::Maintenance
        && check.definition.probe.pushed().is_none()
        && stats.last_started.is_none_or(|last| clock::now().since(last) >= RECENT)
}
