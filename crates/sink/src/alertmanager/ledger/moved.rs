//! The alerts whose targets another daemon has taken over.
//!
//! They are not repeated, but ended: that daemon may never have sent them, or have ended them before this one sent
//! them last.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rollcall_model::clock::Timestamp;
use rollcall_monitor::cluster::CONFIRMATION;

use crate::alertmanager::{
    alert::{Alert, Labels},
    findings::{Elsewhere, Outcome},
};

/// How long after a target has moved the catalog is believed about it. A daemon that returns to the
/// cluster may learn of the move before it learns of the status.
const SETTLING: Duration = Duration::from_secs(3);

/// An alert whose target another daemon probes.
#[derive(Debug)]
pub(super) struct Moved {
    pub(super) alert: Arc<Alert>,
    /// When this daemon noticed the move, or read the alert from its file.
    pub(super) since: Timestamp,
}

impl Moved {
    /// Whether the target has only just moved, so that the alert may end by time alone.
    pub(super) fn is_settling(&self, now: Timestamp) -> bool {
        now.since(self.since) < SETTLING * 3
    }

    fn is_over(&self, elsewhere: &Elsewhere, undecided: &BTreeSet<Labels>, now: Timestamp) -> bool {
        let labels = &self.alert.labels;
        if !elsewhere.owns(labels) {
            // The target is back here or gone, unless a stale catalog merely fails to show it.
            return !undecided.contains(labels) && !elsewhere.is_stale;
        }
        match elsewhere.outcome(&self.alert) {
            Outcome::Over => now.since(self.since) >= SETTLING,
            Outcome::NotStored => now.since(self.since) >= CONFIRMATION,
            Outcome::GoesOn => false,
        }
    }
}

/// Removes the alerts that are over, and returns their ends. A target that is back here has ended its
/// alert unless that is `undecided`.
pub(super) fn end_moved(
    alerts: &mut BTreeMap<Labels, Moved>,
    elsewhere: &Elsewhere,
    undecided: &BTreeSet<Labels>,
    now: Timestamp,
) -> Vec<Arc<Alert>> {
    let over = alerts.extract_if(.., |_, moved| moved.is_over(elsewhere, undecided, now));
    over.map(|(_, moved)| moved.alert.ended(now)).collect()
}
