//! What the end of maintenance means for checks that cannot be probed.
//!
//! Silence during maintenance does not count against a time to live, unless that is a job's. An alias
//! waits until what it follows has been probed again.

use std::time::Duration;

use arcstr::ArcStr;
use tokio::time::Instant;

use rollcall_judge::{Machine, Maintenance};
use rollcall_model::{CheckKey, InstanceId, Status, clock};
use rollcall_monitor::checks::Check;
use rollcall_probe::{Alias, Passive, ProbeType};
use rollcall_store::{folded, row::Health};

use super::Engine;
use crate::{LocalNode, rows};

/// How often an alias that waits is looked at. A result that confirms a row does not change it.
pub(super) const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// For how long a check has had its status.
fn unchanged_for(check: &Check) -> Duration {
    check.slot.read_numbers().changed.map_or(Duration::ZERO, |at| clock::now().since(at))
}

/// What is left of the time to live that a check got at the end of maintenance, if it still has that.
pub(super) fn left(check: &Check, machine: &Machine, ttl: Duration) -> Duration {
    if machine.awaits_results() { ttl.saturating_sub(unchanged_for(check)) } else { Duration::ZERO }
}

impl Engine {
    /// Starts or ends the maintenance of a check.
    pub(super) fn maintain(&mut self, key: &CheckKey, maintenance: Maintenance, reason: ArcStr) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let ends = entry.machine.status() == Status::Maintenance && maintenance == Maintenance::Off;
        let begins_anew = ends && !entry.check.definition.is_job();
        let silence = entry.silence().saturating_sub(unchanged_for(&entry.check));
        self.monitor.maintain(&entry.check, &mut entry.machine, maintenance, reason);
        match entry.check.definition.probe.pushed().filter(|_| begins_anew) {
            Some(Passive::Ttl(ttl)) => {
                let is_alive = entry.machine.status() == Status::Passing;
                let left = if is_alive { ttl.saturating_sub(silence) } else { ttl };
                self.arm(key, Instant::now() + left);
            }
            Some(Passive::Alias(_)) => self.aliases.outdate(key),
            None => {}
        }
    }
}

/// Whether `health`, which an alias reads from the rows, rests on current results.
pub(super) fn is_current(local: &LocalNode, alias: &Alias, health: Health) -> bool {
    if alias.node.as_ref().is_some_and(|node| folded(node) != folded(&local.node)) {
        return true;
    }
    let id = rows::instance_id(alias.service.as_ref().map_or("", InstanceId::as_str));
    let target = local.check_table.instance(id);
    let Some(target) = target.filter(|target| target.maintenance.is_none()) else {
        return true;
    };
    let node = local.check_table.instance(rows::NODE_INSTANCE);
    let mut checks = target.checks.iter().chain(node.iter().flat_map(|node| &node.checks));
    // Aliases may wait for each other.
    let is_awaited = |check: &Check| {
        matches!(check.slot.status(), Status::Unknown | Status::Maintenance)
            && check.target.probe_type() != ProbeType::Alias
    };
    checks.clone().any(|check| check.slot.status() == Status::Critical)
        || (health != Health::Critical && !checks.any(|check| is_awaited(check)))
}
