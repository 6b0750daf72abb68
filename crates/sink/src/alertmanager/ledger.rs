//! The alerts that fire, and those that have ended a short while ago.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};

use rollcall_judge::page::timing::{RELAPSE, has_passed};
use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
};
use rollcall_monitor::cluster::CONFIRMATION;
use rollcall_runtime::files;

use super::{
    alert::{Alert, CLOSED_BY, DAEMON, Labels, label},
    blind_spots::DAEMON_ITSELF,
    findings::{Elsewhere, Findings, Outcome},
};

/// For how long the end of an alert is repeated, for an Alertmanager that restarts before it has
/// passed it on.
const RESOLVED_FOR: Duration = Duration::from_secs(15 * 60);

/// Most ends that are repeated. Each has been sent once before it is forgotten.
const MAX_RESOLVED: usize = 5000;

/// How long after a target has moved the catalog is believed about it. A daemon that returns to the
/// cluster may learn of the move before it learns of the status.
const SETTLING: Duration = Duration::from_secs(3);

/// Alerts whose targets another daemon probes, with since when.
type Moved = BTreeMap<Labels, (Arc<Alert>, Timestamp)>;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Alerts whose targets another daemon probes since then. They are not repeated, but ended: that
    /// daemon may never have sent them, or have ended them before this one sent them last.
    moved: BTreeMap<ServiceName, Moved>,
    firing: BTreeMap<ServiceName, BTreeMap<Labels, Arc<Alert>>>,
    resolved: BTreeMap<Labels, Arc<Alert>>,
    /// Those from the file that no probe has confirmed yet.
    restored: BTreeSet<Labels>,
    /// Those that an Alertmanager holds, with when that was last known.
    delivered: BTreeMap<Labels, Timestamp>,
    /// Those that are not sent while they fire: they expire unless somebody who knows sends them. Among
    /// them are those of a check's former owner, which must be known here to be ended.
    suspended: BTreeSet<Labels>,
    /// The certificates that seem to have been renewed, with since when.
    renewed: BTreeMap<Labels, Timestamp>,
}

/// A firing alert in the file.
#[derive(Debug, Serialize, Deserialize)]
struct Saved {
    #[serde(flatten)]
    alert: Arc<Alert>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delivered_ms: Option<i64>,
}

impl Ledger {
    /// The alerts that fired when the daemon stopped. Without the file they expire in Alertmanager
    /// instead of being resolved, so a damaged one does not stop the daemon.
    pub(super) async fn load(path: &Path) -> Self {
        let saved: Vec<Saved> = files::read(path).await.unwrap_or_default();
        let mut ledger = Self::default();
        for Saved { alert, delivered_ms } in saved {
            let mut alert = Arc::unwrap_or_clone(alert);
            let service = label(&alert.labels, "service_name").parse();
            let service = service.unwrap_or_else(|_| DAEMON_ITSELF.clone());
            // Earlier releases kept it among the others, if `alerting.labels` had it.
            if let Some(daemon) = Arc::make_mut(&mut alert.labels).remove(DAEMON) {
                alert.daemon = Some(daemon.into());
            }
            if alert.is_shared {
                // Other daemons have probed its target meanwhile.
                let moved = ledger.moved.entry(service).or_default();
                moved.insert(Arc::clone(&alert.labels), (alert.into(), clock::now()));
                continue;
            }
            ledger.restored.insert(Arc::clone(&alert.labels));
            let delivered = delivered_ms.map(Timestamp::from_millis);
            ledger.delivered.extend(delivered.map(|at| (Arc::clone(&alert.labels), at)));
            ledger
                .firing
                .entry(service)
                .or_default()
                .insert(Arc::clone(&alert.labels), alert.into());
        }
        ledger
    }

    pub(super) fn to_json(&self) -> Vec<u8> {
        let moved = self.moved.values().flat_map(BTreeMap::values).map(|(alert, _)| alert);
        // An alert about a whole shared check is kept up by the owners of its targets.
        let all = self.firing.values().flat_map(BTreeMap::values).chain(moved);
        let all = all.filter(|alert| !alert.is_shared || alert.labels.contains_key("target"));
        let all = all.map(|alert| {
            let delivered_ms = self.delivered.get(&alert.labels).map(|at| at.millis());
            Saved { alert: Arc::clone(alert), delivered_ms }
        });
        serde_json::to_vec(&all.collect::<Vec<_>>()).expect("maps of strings are JSON")
    }

    /// Takes note of which alerts an Alertmanager holds. Returns whether they are others than before.
    pub(super) fn set_delivered(&mut self, delivered: BTreeSet<Labels>, now: Timestamp) -> bool {
        let has_changed = !self.delivered.keys().eq(&delivered);
        self.delivered = delivered.into_iter().map(|labels| (labels, now)).collect();
        has_changed
    }

    /// The firing alerts that an Alertmanager has held at some time within `max_age`.
    pub(super) fn held(&self, max_age: Duration, now: Timestamp) -> Vec<Arc<Alert>> {
        let is_held =
            |labels| self.delivered.get(labels).is_some_and(|at| now.since(*at) < max_age);
        self.firing().filter(|alert| is_held(&alert.labels)).cloned().collect()
    }

    /// The services that have alerts.
    pub(super) fn services(&self) -> impl Iterator<Item = ServiceName> {
        self.firing.keys().chain(self.moved.keys()).cloned()
    }

    /// The services whose alerts may change by time alone: a target has just moved.
    pub(super) fn settling(&self, now: Timestamp) -> impl Iterator<Item = ServiceName> {
        let recent = self.moved.iter().filter(move |(_, alerts)| {
            alerts.values().any(|(_, at)| now.since(*at) < SETTLING * 3)
        });
        recent.map(|(service, _)| service).cloned()
    }

    pub(super) fn firing(&self) -> impl Iterator<Item = &Arc<Alert>> {
        self.firing.values().flat_map(BTreeMap::values)
    }

    /// Whether this alert fires, or did when its target moved.
    pub(super) fn knows(&self, service: &ServiceName, labels: &Labels) -> bool {
        self.firing.get(service).is_some_and(|alerts| alerts.contains_key(labels))
            || self.moved.get(service).is_some_and(|alerts| alerts.contains_key(labels))
    }

    /// The pages of a service.
    pub(super) fn pages(&self, service: &ServiceName) -> impl Iterator<Item = &Arc<Alert>> {
        let all = self.firing.get(service).into_iter().flat_map(BTreeMap::values);
        all.filter(|it| it.is_page())
    }

    /// Takes over what the rules say about a service, and returns the alerts that have begun, ended or
    /// got a cause. Unless the list of instances `is_complete`, none ends because its target is absent.
    pub(super) fn update(
        &mut self,
        service: &ServiceName,
        findings: Findings,
        is_complete: bool,
        now: Timestamp,
    ) -> Vec<Arc<Alert>> {
        let Findings { firing, undecided, unverified, verified, exists, elsewhere, .. } = findings;
        let mut before = self.firing.remove(service).unwrap_or_default();
        let mut moved = self.moved.remove(service).unwrap_or_default();
        let (mut after, mut changed) = (BTreeMap::new(), Vec::new());
        for alert in firing {
            moved.remove(&alert.labels);
            let (known, is_unverified) =
                (before.remove(&alert.labels), unverified.contains(&alert.labels));
            let (alert, is_news) = self.fire(alert, known.as_deref(), is_unverified);
            changed.extend(is_news.then(|| Arc::clone(&alert)));
            after.insert(Arc::clone(&alert.labels), alert);
        }
        for (labels, alert) in
            before.extract_if(.., |labels, it| it.is_shared && elsewhere.owns(labels))
        {
            self.suspended.remove(&labels);
            moved.insert(labels, (alert, now));
        }
        changed.extend(end_moved(&mut moved, &elsewhere, &undecided, now));
        for (labels, mut alert) in before {
            let is_open = undecided.contains(&labels) || self.doubts_renewal(&alert, now);
            if is_open || !(exists || is_complete) {
                if verified.contains(&labels) {
                    changed.extend(self.suspended.remove(&labels).then(|| Arc::clone(&alert)));
                } else if unverified.contains(&labels) {
                    self.suspended.insert(Arc::clone(&labels));
                }
                after.insert(labels, alert);
            } else {
                let reasons =
                    [(&findings.in_maintenance, "maintenance"), (&findings.replaced, "page")];
                if let Some((_, reason)) = reasons.iter().find(|(all, _)| all.contains(&labels)) {
                    Arc::make_mut(&mut alert)
                        .annotations
                        .insert(CLOSED_BY.into(), (*reason).into());
                }
                // People read the time between its start and its end as the length of the outage.
                let recovered =
                    findings.recovered.filter(|at| alert.is_page() && *at > alert.since_ms);
                changed.push(self.end(&alert, recovered.map_or(now, Timestamp::from_millis)));
            }
        }
        if !moved.is_empty() {
            self.moved.insert(service.clone(), moved);
        }
        if !after.is_empty() {
            self.firing.insert(service.clone(), after);
        }
        changed
    }

    /// Whether the alert about a certificate stays, since other servers behind its address may still have the old one.
    fn doubts_renewal(&mut self, alert: &Alert, now: Timestamp) -> bool {
        if !alert.is_of_passing_check() {
            return false;
        }
        // Another daemon may end it a moment sooner, and a repetition would then be a new alert.
        self.suspended.extend((!alert.has_one_sender()).then(|| Arc::clone(&alert.labels)));
        let since = self.renewed.entry(Arc::clone(&alert.labels)).or_insert(now);
        !has_passed(since.millis(), RELAPSE, now.millis())
    }

    /// Continues the `known` alert, if there is one. Returns it, and whether it is to be sent now.
    fn fire(
        &mut self,
        alert: Alert,
        known: Option<&Alert>,
        is_unverified: bool,
    ) -> (Arc<Alert>, bool) {
        // With other labels, Alertmanager would take it for a new alert.
        let Alert { since_ms, daemon, incident, service_labels, .. } = known.unwrap_or(&alert);
        let (since_ms, daemon, incident) = (*since_ms, daemon.clone(), incident.clone());
        let service_labels = service_labels.clone();
        let alert = Arc::new(Alert { daemon, incident, service_labels, since_ms, ..alert });
        self.renewed.remove(&alert.labels);
        if is_unverified {
            self.suspended.insert(Arc::clone(&alert.labels));
            return (alert, false);
        }
        // Not `||`: it must leave both sets.
        let was_withheld =
            self.restored.remove(&alert.labels) | self.suspended.remove(&alert.labels);
        let is_news = was_withheld || known.is_none_or(|known| alert.explains_more(known));
        if is_news {
            self.resolved.remove(&alert.labels);
        }
        (alert, is_news)
    }

    /// Returns the end of an alert.
    fn end(&mut self, alert: &Alert, now: Timestamp) -> Arc<Alert> {
        self.restored.remove(&alert.labels);
        self.renewed.remove(&alert.labels);
        self.suspended.remove(&alert.labels);
        let alert = alert.ended(now);
        // Repeated later, the end could undo the next alert, which another daemon has sent.
        if alert.daemon.is_some() && !alert.is_shared {
            self.repeat_end(Arc::clone(&alert));
        }
        alert
    }

    /// Keeps an end to be repeated. If there are too many, the oldest ends of warnings go first.
    fn repeat_end(&mut self, alert: Arc<Alert>) {
        self.resolved.insert(Arc::clone(&alert.labels), alert);
        if self.resolved.len() > MAX_RESOLVED {
            let mut all: Vec<_> = std::mem::take(&mut self.resolved).into_iter().collect();
            all.sort_by_cached_key(|(_, it)| (it.severity() == "critical", it.ended_ms));
            // Many at once, so that sorting is rare.
            self.resolved = all.into_iter().skip(MAX_RESOLVED / 4).collect();
        }
    }

    /// All that is to be sent again.
    pub(super) fn due(&mut self, now: Timestamp) -> Vec<Arc<Alert>> {
        let is_recent = |ended| now.since(Timestamp::from_millis(ended)) < RESOLVED_FOR;
        self.resolved.retain(|_, alert| alert.ended_ms.is_some_and(is_recent));
        let firing = self.firing().filter(|alert| !self.suspended.contains(&alert.labels));
        firing.chain(self.resolved.values()).cloned().collect()
    }
}

/// Removes the alerts that are over, and returns their ends. A target that is back here has ended its
/// alert unless that is `undecided`.
fn end_moved(
    moved: &mut Moved,
    elsewhere: &Elsewhere,
    undecided: &BTreeSet<Labels>,
    now: Timestamp,
) -> Vec<Arc<Alert>> {
    let over = moved.extract_if(.., |labels, (alert, at)| {
        if !elsewhere.owns(labels) {
            return !(undecided.contains(labels) || elsewhere.is_stale);
        }
        match elsewhere.outcome(alert) {
            Outcome::Over => now.since(*at) >= SETTLING,
            Outcome::NotStored => now.since(*at) >= CONFIRMATION,
            Outcome::GoesOn => false,
        }
    });
    over.map(|(_, (alert, _))| alert.ended(now)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::{Notification as _, Outbox};
    use rollcall_model::compact::Pairs;

    fn alert(target: usize, severity: &str) -> Alert {
        let labels = [("target", target.to_string()), ("severity", severity.to_owned())];
        Alert {
            labels: Arc::new(labels.into_iter().map(|(name, it)| (name.to_owned(), it)).collect()),
            daemon: Some("n1".into()),
            incident: None,
            service_labels: Pairs::default(),
            annotations: BTreeMap::new(),
            link: None,
            since_ms: 0,
            ended_ms: None,
            is_shared: false,
        }
    }

    #[test]
    fn a_certificate_is_renewed_once_the_old_one_has_not_been_seen_for_five_minutes() {
        let (mut ledger, service, mut old) =
            (Ledger::default(), "web".parse().unwrap(), alert(0, "critical"));
        Arc::make_mut(&mut old.labels)
            .insert("alertname".into(), "RollcallCertificateExpiry".into());
        let news = (0..20).filter(|minute| {
            let firing = [0, 4].contains(minute).then(|| old.clone()).into_iter().collect();
            let findings = Findings { firing, ..Findings::default() };
            !ledger
                .update(&service, findings, true, Timestamp::from_seconds(minute * 60))
                .is_empty()
        });
        assert_eq!(news.collect::<Vec<_>>(), [0, 10]);
    }

    #[test]
    fn under_churn_every_alert_is_sent_and_only_so_many_ends_are_repeated() {
        let (mut ledger, service) = (Ledger::default(), "web".parse().unwrap());
        let (count, mut now) = (2 * MAX_RESOLVED, Timestamp::from_millis(0));
        for target in 0..count {
            now = now.after(Duration::from_millis(1));
            let firing = vec![alert(target, if target == 0 { "critical" } else { "warning" })];
            let findings = Findings { firing, ..Findings::default() };
            let sent = ledger.update(&service, findings, true, now);
            assert_eq!(sent.len(), if target == 0 { 1 } else { 2 }, "a start, and an end");
            assert!(ledger.resolved.len() <= MAX_RESOLVED);
        }
        let due = ledger.due(now);
        let is_due = |target: usize| due.iter().any(|it| it.labels["target"] == target.to_string());
        assert_eq!([0, 1, count - 2, count - 1].map(is_due), [true, false, true, true]);
        assert_eq!(ledger.due(now.after(RESOLVED_FOR)).len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_ends_do_not_overfill_the_outbox_of_an_alertmanager_that_is_down() {
        let (mut outbox, now) = (Outbox::<Alert>::default(), tokio::time::Instant::now());
        let end = |target| alert(target, "warning").ended(Timestamp::from_millis(1));
        let known = Alert::CAPACITY + 100;
        outbox.assume(&Arc::new(alert(known, "warning")));
        for target in 0..known {
            outbox.push(end(target), now);
        }
        assert_eq!(
            (outbox.len(), outbox.subjects().count()),
            (Alert::CAPACITY, Alert::CAPACITY + 1)
        );
        // A page still gets in, and so does the end of an alert that it has.
        assert_eq!(
            outbox.push(Arc::new(alert(0, "critical")), now) + outbox.push(end(known), now),
            0
        );
        assert_eq!(outbox.len(), Alert::CAPACITY + 2);
    }
}
