//! What the rules say about a service, and what other daemons have found about it.

use std::collections::{BTreeSet, HashMap, HashSet};

use arcstr::ArcStr;

use rollcall_model::Status;
use rollcall_monitor::{checks::InstanceView, cluster::SharedCheck};

use super::alert::{Alert, CERTIFICATE, Labels, label};

/// What the rules say about one service.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) firing: Vec<Alert>,
    /// Alerts that stay as they are, because their targets have no status yet.
    pub(super) undecided: BTreeSet<Labels>,
    /// Alerts of any kind that are not sent from now on, since another daemon may have ended them.
    pub(super) unverified: BTreeSet<Labels>,
    /// Undecided alerts that are sent again, since a present result of this daemon supports them.
    pub(super) verified: BTreeSet<Labels>,
    /// Alerts that are over because of maintenance, which is no recovery.
    pub(super) in_maintenance: BTreeSet<Labels>,
    /// Tickets that are over because a page has taken their place.
    pub(super) replaced: BTreeSet<Labels>,
    /// When the outage ended whose page has closed, in milliseconds since the epoch.
    pub(super) recovered: Option<i64>,
    /// Whether the service has any instance.
    pub(super) exists: bool,
    /// Whether results or samples are awaited that may show it to fail.
    pub(super) is_awaited: bool,
    pub(super) elsewhere: Elsewhere,
}

/// The shared checks of a service that other daemons probe.
#[derive(Debug, Default)]
pub(super) struct Elsewhere {
    /// The checks of each such target.
    checks: HashMap<ArcStr, Vec<SharedCheck>>,
    /// Whether all this may be out of date.
    pub(super) is_stale: bool,
}

/// What has become of the failure of a target that has moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    Over,
    /// The catalog's status is older than the alert. The new owner may be about to find the failure.
    NotStored,
    /// The failure lasts, as far as is known.
    GoesOn,
}

impl Findings {
    /// Why an alert is over, if not by a recovery.
    pub(super) fn closed_by(&self, labels: &Labels) -> Option<&'static str> {
        if self.in_maintenance.contains(labels) {
            Some("maintenance")
        } else if self.replaced.contains(labels) {
            Some("page")
        } else {
            None
        }
    }
}

impl Elsewhere {
    pub(super) fn new(shared: &[SharedCheck], here: &[InstanceView], is_stale: bool) -> Self {
        let mut found = Self { is_stale, ..Self::default() };
        if shared.is_empty() {
            return found;
        }
        let here: HashSet<_> = here.iter().map(|view| &view.instance.id).collect();
        for check in shared.iter().filter(|check| !here.contains(&check.instance)) {
            found.checks.entry(check.instance.shared()).or_default().push(check.clone());
        }
        found
    }

    /// Whether an alert is about a target that has moved. Its new owner repeats it.
    pub(super) fn owns(&self, labels: &Labels) -> bool {
        labels.get("target").is_some_and(|target| self.checks.contains_key(target.as_str()))
    }

    /// What the catalog says about an alert whose target has moved.
    pub(super) fn outcome(&self, alert: &Alert) -> Outcome {
        if self.is_stale {
            return Outcome::GoesOn;
        }
        let [name, target, id] =
            ["alertname", "target", "check"].map(|key| label(&alert.labels, key));
        // A check has no id until it has a status.
        let is_meant =
            |shared: &&SharedCheck| shared.check.as_ref().is_none_or(|check| check.as_str() == id);
        let of_check = |check: &SharedCheck| match check.status {
            Status::Critical | Status::Unknown => Outcome::GoesOn,
            Status::Warning if name == CERTIFICATE => Outcome::GoesOn,
            // Only the new owner sees a renewal.
            Status::Passing if alert.is_of_passing_check() => Outcome::GoesOn,
            Status::Passing | Status::Warning if check.since.millis() < alert.since_ms => {
                Outcome::NotStored
            }
            Status::Passing | Status::Warning | Status::Maintenance => Outcome::Over,
        };
        let checks = self.checks.get(target).into_iter().flatten().filter(is_meant);
        checks.map(of_check).max().unwrap_or(Outcome::Over)
    }
}
