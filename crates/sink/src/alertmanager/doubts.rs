//! The failing shared checks that this daemon may have lost without knowing it.
//!
//! A daemon that is cut off from etcd, or has been stalled, goes on as their owner. The true owner may
//! have seen a recovery and ended the alerts, and a repetition would then be a new page. So these alerts
//! are only sent after a probe that has begun since.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use rollcall_model::{
    CheckKey, Outcome, ServiceName, Status,
    clock::{self, Timestamp},
};
use rollcall_monitor::{
    checks::{Check, CheckTable},
    cluster::CONFIRMATION,
};

use crate::{
    observed::{Condition, Evidence, Observed},
    stall::Stall,
};

/// The shortest time between two probes out of turn, however often alerts are repeated.
const RECHECK_PAUSE: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Doubts {
    pub(super) stall: Stall,
    /// The checks whose failure a further probe has yet to confirm.
    checks: HashMap<CheckKey, Doubt>,
    /// When probes out of turn were last asked for.
    rechecked: Option<Instant>,
    /// Whether the check table has commands to send.
    has_commands: bool,
}

/// The beginning of the doubt about one check, by both clocks.
#[derive(Debug, Clone, Copy)]
struct Doubt {
    /// Only a probe that starts at this moment or later confirms the failure.
    since: Timestamp,
    /// The doubt ends [`CONFIRMATION`] after this moment at the latest.
    began: Instant,
}

impl Doubts {
    /// Doubts all failing shared checks after a stall, and without etcd when alerts are due again.
    /// Returns whether it has. Call it before each evaluation.
    pub(super) fn raise(&mut self, observed: &Observed, is_resend: bool) -> bool {
        let is_due = observed.is_in_cluster()
            && (self.stall.notice() || (is_resend && observed.snapshot().is_catalog_stale));
        if !is_due {
            return false;
        }
        let doubt = Doubt { since: clock::now(), began: Instant::now() };
        for check in observed.check_table.walk().flatten() {
            if check.slot.is_shared() && is_failing(check.slot.status()) {
                self.checks.entry(check.key()).or_insert(doubt);
            }
        }
        if self.rechecked.is_none_or(|at| at.elapsed() >= RECHECK_PAUSE) {
            observed.check_table.recheck_all(self.checks.keys().cloned());
            self.rechecked = Some(doubt.began);
            self.has_commands = true;
        }
        true
    }

    /// Forgets the checks that have been probed again or have had their time, and returns their services.
    pub(super) async fn settle(&mut self, check_table: &CheckTable) -> Vec<ServiceName> {
        if std::mem::take(&mut self.has_commands) {
            check_table.sent().await;
        }
        let mut services = Vec::new();
        self.checks.retain(|key, doubt| {
            let Some(check) = check_table.check(key) else { return false };
            let stats = check.slot.read_numbers();
            // After a success the status is about to change, or the next probe fails.
            let is_confirmed = stats.last_started >= Some(doubt.since)
                && stats.last_outcome != Some(Outcome::Success);
            let is_settled =
                is_confirmed || !is_failing(stats.status) || doubt.began.elapsed() >= CONFIRMATION;
            if is_settled {
                services.push(check.service.clone());
            }
            !is_settled
        });
        services
    }

    /// The condition of a check, unconfirmed if its failure is in doubt.
    pub(super) fn apply(&self, check: &Check, condition: Condition) -> Condition {
        let is_doubted = is_failing(condition.status)
            && condition.evidence == Evidence::Current
            && self.checks.contains_key(&check.key());
        if is_doubted {
            Condition { evidence: Evidence::Unconfirmed, ..condition }
        } else {
            condition
        }
    }
}

const fn is_failing(status: Status) -> bool {
    matches!(status, Status::Warning | Status::Critical)
}
