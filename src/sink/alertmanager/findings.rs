//! What the rules say about a service, and what other daemons have found about it.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use arcstr::ArcStr;

use super::alert::{Alert, CHECK_DOWN, Labels};
use crate::{
    model::{CheckId, Status},
    monitor::{checks::InstanceView, cluster::SharedCheck},
};

/// What the rules say about one service.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) firing: Vec<Alert>,
    /// Alerts that stay as they are, because their targets have no status yet.
    pub(super) undecided: BTreeSet<Labels>,
    /// Those of them that rest only on a catalog that is out of date.
    pub(super) unverified: BTreeSet<Labels>,
    /// Pages whose condition is over, although some of their targets are still critical.
    pub(super) recovering: BTreeSet<Labels>,
    /// Whether the service has any instance.
    pub(super) exists: bool,
    pub(super) elsewhere: Elsewhere,
}

/// The shared checks of a service that other daemons probe.
#[derive(Debug, Default)]
pub(super) struct Elsewhere {
    targets: HashSet<ArcStr>,
    /// The targets and checks that are critical; without a check, those that have no status.
    unhealthy: HashSet<(ArcStr, ArcStr)>,
    /// Whether all this may be out of date.
    pub(super) is_stale: bool,
    /// By the id of the check.
    pub(super) counts: BTreeMap<ArcStr, Count>,
    /// Those without a status, whose id is not known either.
    pub(super) unknown: usize,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Count {
    pub(super) critical: usize,
    pub(super) healthy: usize,
    /// Whether this daemon probes targets of the same check.
    pub(super) is_also_here: bool,
}

impl Elsewhere {
    pub(super) fn new(shared: &[SharedCheck], here: &[InstanceView], is_stale: bool) -> Self {
        let mut found = Self { is_stale, ..Self::default() };
        if shared.is_empty() {
            return found;
        }
        let here: HashSet<_> = here.iter().map(|view| &view.instance.id).collect();
        for SharedCheck { instance, check, status } in shared {
            if here.contains(instance) {
                continue;
            }
            found.targets.insert(instance.shared());
            if matches!(status, Status::Critical | Status::Unknown) {
                let check = check.as_ref().map(CheckId::shared).unwrap_or_default();
                found.unhealthy.insert((instance.shared(), check));
            }
            match check.as_ref().map(|check| found.counts.entry(check.shared()).or_default()) {
                _ if *status == Status::Maintenance => {}
                Some(count) if *status == Status::Critical => count.critical += 1,
                Some(count) if *status != Status::Unknown => count.healthy += 1,
                Some(_) | None => found.unknown += 1,
            }
        }
        found
    }

    /// Whether an alert is about a target that has moved. Its new owner repeats it.
    pub(super) fn owns(&self, labels: &Labels) -> bool {
        labels.get("target").is_some_and(|target| self.targets.contains(target.as_str()))
    }

    /// Whether the catalog shows that the alert about such a target is over.
    pub(super) fn has_recovered(&self, labels: &Labels) -> bool {
        let label = |name: &str| ArcStr::from(labels.get(name).map_or("", String::as_str));
        let is_unhealthy = |check| self.unhealthy.contains(&(label("target"), check));
        !(self.is_stale || is_unhealthy(label("check")) || is_unhealthy(ArcStr::new()))
    }

    /// Whether an alert about a whole check, all of whose targets have moved, may still be true.
    pub(super) fn keeps(&self, labels: &Labels) -> bool {
        let count = labels.get("check").and_then(|check| self.counts.get(check.as_str()));
        labels.get("alertname").is_some_and(|name| name == CHECK_DOWN)
            && count.is_some_and(|it| !it.is_also_here && it.critical + self.unknown > it.healthy)
    }
}
