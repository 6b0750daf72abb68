//! The alerts that fire, and those that have ended a short while ago.

use std::{collections::BTreeMap, io, path::Path, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{
    alert::{Alert, Labels},
    rules::Findings,
};
use crate::model::{
    ServiceName,
    clock::{self, Timestamp},
};

/// For how long the end of an alert is repeated, for an Alertmanager that has missed it.
const RESOLVED_FOR: Duration = Duration::from_secs(15 * 60);

/// How long after a target has moved the catalog is believed about it. A daemon that returns to the
/// cluster may learn of the move before it learns of the status.
const SETTLING: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Alerts whose targets another daemon probes since then. They are not repeated, but ended: that
    /// daemon may never have sent them, or have ended them before this one sent them last.
    moved: BTreeMap<ServiceName, BTreeMap<Labels, (Arc<Alert>, Timestamp)>>,
    firing: BTreeMap<ServiceName, BTreeMap<Labels, Arc<Alert>>>,
    resolved: BTreeMap<Labels, Arc<Alert>>,
    /// How many fire, by severity.
    counts: BTreeMap<String, usize>,
}

/// A firing alert in the file.
#[derive(Debug, Serialize, Deserialize)]
struct Saved {
    labels: Labels,
    annotations: BTreeMap<String, String>,
    since_ms: i64,
    #[serde(default)]
    is_shared: bool,
}

impl Ledger {
    /// The alerts that fired when the daemon stopped. Without the file they expire in Alertmanager
    /// instead of being resolved, so a damaged one does not stop the daemon.
    pub(super) async fn load(path: &Path) -> Self {
        let read = tokio::fs::read(path).await;
        let saved = read.and_then(|json| Ok(serde_json::from_slice::<Vec<Saved>>(&json)?));
        let saved = saved.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!(path = %path.display(), %error, "Cannot read the alerts that were firing");
            }
            Vec::new()
        });
        let mut ledger = Self::default();
        for Saved { labels, annotations, since_ms, is_shared } in saved {
            let Some(Ok(service)) = labels.get("service_name").map(|name| name.parse()) else {
                continue;
            };
            let since = Timestamp::from_millis(since_ms);
            let alert = Alert { labels, annotations, link: None, since, ended: None, is_shared };
            if is_shared {
                // Other daemons have probed its target meanwhile.
                let moved = ledger.moved.entry(service).or_default();
                moved.insert(Arc::clone(&alert.labels), (alert.into(), clock::now()));
                continue;
            }
            *ledger.counts.entry(alert.severity().to_owned()).or_default() += 1;
            ledger
                .firing
                .entry(service)
                .or_default()
                .insert(Arc::clone(&alert.labels), alert.into());
        }
        ledger
    }

    pub(super) fn to_json(&self) -> Vec<u8> {
        let saved = |alert: &Arc<Alert>| Saved {
            labels: Arc::clone(&alert.labels),
            annotations: alert.annotations.clone(),
            since_ms: alert.since.millis(),
            is_shared: alert.is_shared,
        };
        let moved = self.moved.values().flat_map(BTreeMap::values).map(|(alert, _)| alert);
        // An alert about a whole shared check is kept up by the owners of its targets.
        let all = self.firing.values().flat_map(BTreeMap::values).chain(moved);
        let all = all.filter(|alert| !alert.is_shared || alert.labels.contains_key("target"));
        let all: Vec<_> = all.map(saved).collect();
        serde_json::to_vec(&all).expect("maps of strings are JSON")
    }

    /// The services that have alerts.
    pub(super) fn services(&self) -> impl Iterator<Item = ServiceName> {
        self.firing.keys().chain(self.moved.keys()).cloned()
    }

    /// The services with a target that has just moved.
    pub(super) fn settling(&self, now: Timestamp) -> impl Iterator<Item = ServiceName> {
        let recent = self.moved.iter().filter(move |(_, alerts)| {
            alerts.values().any(|(_, at)| now.since(*at) < SETTLING * 3)
        });
        recent.map(|(service, _)| service.clone())
    }

    pub(super) fn firing(&self, severity: &str) -> usize {
        self.counts.get(severity).copied().unwrap_or(0)
    }

    /// Takes over what the rules say about a service, and returns the alerts that have begun or
    /// ended. Unless the list of instances `is_complete`, none ends because its target is absent.
    pub(super) fn update(
        &mut self,
        service: &ServiceName,
        findings: Findings,
        is_complete: bool,
        now: Timestamp,
    ) -> Vec<Arc<Alert>> {
        let Findings { firing, undecided, exists, may_move, elsewhere } = findings;
        let mut before = self.firing.remove(service).unwrap_or_default();
        let mut moved = self.moved.remove(service).unwrap_or_default();
        let (mut after, mut changed) = (BTreeMap::new(), Vec::new());
        for alert in firing {
            moved.remove(&alert.labels);
            let known = before.remove(&alert.labels);
            let since = known.as_ref().map_or(alert.since, |known| known.since);
            let alert = Arc::new(Alert { since, ..alert });
            if known.is_none() {
                changed.push(Arc::clone(&alert));
                self.resolved.remove(&alert.labels);
                *self.counts.entry(alert.severity().to_owned()).or_default() += 1;
            }
            after.insert(Arc::clone(&alert.labels), alert);
        }
        for (labels, alert) in before {
            let is_open = undecided.contains(&labels) || elsewhere.keeps(&labels);
            if is_open || !(exists || is_complete) {
                after.insert(labels, alert);
                continue;
            }
            *self.counts.entry(alert.severity().to_owned()).or_insert(1) -= 1;
            if alert.is_shared && elsewhere.owns(&labels) {
                moved.insert(labels, (alert, now));
                continue;
            }
            let alert = Arc::new(Alert { ended: Some(now), ..Alert::clone(&alert) });
            changed.push(Arc::clone(&alert));
            // Repeated later, the end could undo the next alert, which another daemon has sent.
            if !(alert.is_shared || may_move) {
                self.resolved.insert(labels, alert);
            }
        }
        moved.retain(|labels, (alert, at)| {
            let is_over = if elsewhere.owns(labels) {
                now.since(*at) >= SETTLING && elsewhere.has_recovered(labels)
            } else {
                !(undecided.contains(labels) || elsewhere.is_stale)
            };
            changed.extend(
                is_over.then(|| Arc::new(Alert { ended: Some(now), ..Alert::clone(alert) })),
            );
            !is_over
        });
        if !moved.is_empty() {
            self.moved.insert(service.clone(), moved);
        }
        if !after.is_empty() {
            self.firing.insert(service.clone(), after);
        }
        changed
    }

    /// All that is to be sent again.
    pub(super) fn due(&mut self, now: Timestamp) -> Vec<Arc<Alert>> {
        self.resolved.retain(|_, alert| alert.ended.is_some_and(|at| now.since(at) < RESOLVED_FOR));
        let firing = self.firing.values().flat_map(BTreeMap::values);
        firing.chain(self.resolved.values()).cloned().collect()
    }
}
