//! The alerts that fire, and those that have ended a short while ago.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};

mod moved;

use rollcall_judge::page::timing::{RELAPSE, has_passed};
use rollcall_model::{
    ServiceName,
    clock::{self, Timestamp},
};
use rollcall_runtime::files;

use self::moved::{Moved, end_moved};
use super::{
    alert::{Alert, CLOSED_BY, DAEMON, Labels, label},
    blind_spots::DAEMON_ITSELF,
    findings::Findings,
};

/// For how long the end of an alert is repeated, for an Alertmanager that restarts before it has
/// passed it on.
const RESOLVED_FOR: Duration = Duration::from_secs(15 * 60);

/// Most ends that are repeated. Each has been sent once before it is forgotten.
const MAX_RESOLVED: usize = 5000;

/// What this daemon knows of its alerts, from one round of evaluation to the next.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The alerts whose targets another daemon probes. They are not repeated, but ended.
    moved: BTreeMap<ServiceName, BTreeMap<Labels, Moved>>,
    firing: BTreeMap<ServiceName, BTreeMap<Labels, Arc<Alert>>>,
    /// The ends that are repeated.
    resolved: BTreeMap<Labels, Arc<Alert>>,
    /// The alerts from the file that no probe has confirmed yet.
    restored: BTreeSet<Labels>,
    /// The alerts that an Alertmanager holds, with when that was last known.
    delivered: BTreeMap<Labels, Timestamp>,
    /// The alerts that are not sent while they fire: they expire unless somebody who knows sends them. Among
    /// them are those of a check's former owner, which must be known here to be ended.
    suspended: BTreeSet<Labels>,
    /// The certificates that seem to have been renewed, with since when.
    renewed: BTreeMap<Labels, Timestamp>,
    /// The alerts that have begun again soon after their end.
    relapsed: BTreeSet<Labels>,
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
            let labels = Arc::clone(&alert.labels);
            if alert.is_shared {
                // Other daemons have probed its target meanwhile.
                let moved = Moved { alert: alert.into(), since: clock::now() };
                ledger.moved.entry(service).or_default().insert(labels, moved);
                continue;
            }
            ledger.restored.insert(Arc::clone(&labels));
            if let Some(millis) = delivered_ms {
                ledger.delivered.insert(Arc::clone(&labels), Timestamp::from_millis(millis));
            }
            ledger.firing.entry(service).or_default().insert(labels, alert.into());
        }
        ledger
    }

    pub(super) fn to_json(&self) -> Vec<u8> {
        let moved = self.moved.values().flat_map(BTreeMap::values).map(|moved| &moved.alert);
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
        let recent = self
            .moved
            .iter()
            .filter(move |(_, alerts)| alerts.values().any(|moved| moved.is_settling(now)));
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
        all.filter(|alert| alert.is_page())
    }

    /// The alerts of a service that have begun again within five minutes of their end.
    pub(super) fn relapsed(&self, service: &ServiceName) -> impl Iterator<Item = &Labels> {
        let all = self.firing.get(service).into_iter().flat_map(BTreeMap::keys);
        all.filter(|labels| self.relapsed.contains(*labels))
    }

    /// Takes over what the rules say about a service, and returns the alerts that have begun, ended or
    /// got a cause. Unless the list of instances `is_complete`, none ends because its target is absent.
    pub(super) fn update(
        &mut self,
        service: &ServiceName,
        mut findings: Findings,
        is_complete: bool,
        now: Timestamp,
    ) -> Vec<Arc<Alert>> {
        let mut before = self.firing.remove(service).unwrap_or_default();
        let mut moved = self.moved.remove(service).unwrap_or_default();
        let mut after = BTreeMap::new();
        let mut changed = Vec::new();
        for alert in std::mem::take(&mut findings.firing) {
            moved.remove(&alert.labels);
            let known = before.remove(&alert.labels);
            let is_unverified = findings.unverified.contains(&alert.labels);
            let alert = Arc::new(match &known {
                Some(known) => alert.continuing(known),
                None => alert,
            });
            let is_news = self.fire(&alert, known.as_deref(), is_unverified);
            if is_news {
                changed.push(Arc::clone(&alert));
            }
            after.insert(Arc::clone(&alert.labels), alert);
        }
        // What is left of `before` no longer follows from the rules: it has moved, stays as it is, or ends.
        let Findings { undecided, unverified, verified, elsewhere, .. } = &findings;
        for (labels, alert) in
            before.extract_if(.., |labels, alert| alert.is_shared && elsewhere.owns(labels))
        {
            self.suspended.remove(&labels);
            moved.insert(labels, Moved { alert, since: now });
        }
        changed.extend(end_moved(&mut moved, elsewhere, undecided, now));
        let may_be_unlisted = !findings.exists && !is_complete;
        for (labels, alert) in before {
            let stays =
                undecided.contains(&labels) || self.doubts_renewal(&alert, now) || may_be_unlisted;
            if !stays {
                changed.push(self.end(alert, &findings, now));
                continue;
            }
            if verified.contains(&labels) {
                let was_suspended = self.suspended.remove(&labels);
                if was_suspended {
                    changed.push(Arc::clone(&alert));
                }
            } else if unverified.contains(&labels) {
                self.suspended.insert(Arc::clone(&labels));
            }
            after.insert(labels, alert);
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
        if !alert.has_one_sender() {
            self.suspended.insert(Arc::clone(&alert.labels));
        }
        let since = self.renewed.entry(Arc::clone(&alert.labels)).or_insert(now);
        !has_passed(since.millis(), RELAPSE, now.millis())
    }

    /// Takes note that an alert fires, as it may have been `known` to. Returns whether it is to be sent now.
    fn fire(&mut self, alert: &Alert, known: Option<&Alert>, is_unverified: bool) -> bool {
        self.renewed.remove(&alert.labels);
        if is_unverified {
            self.suspended.insert(Arc::clone(&alert.labels));
            return false;
        }
        let was_restored = self.restored.remove(&alert.labels);
        let was_suspended = self.suspended.remove(&alert.labels);
        let is_news =
            was_restored || was_suspended || known.is_none_or(|known| alert.explains_more(known));
        if is_news
            && let Some(ended) = self.resolved.remove(&alert.labels).and_then(|end| end.ended_ms)
            && !has_passed(ended, RELAPSE, alert.since_ms)
        {
            self.relapsed.insert(Arc::clone(&alert.labels));
        }
        is_news
    }

    /// Returns the end of an alert, which says why it is over if that is no recovery.
    fn end(&mut self, mut alert: Arc<Alert>, findings: &Findings, now: Timestamp) -> Arc<Alert> {
        if let Some(reason) = findings.closed_by(&alert.labels) {
            Arc::make_mut(&mut alert).annotations.insert(CLOSED_BY.into(), reason.into());
        }
        self.restored.remove(&alert.labels);
        self.renewed.remove(&alert.labels);
        self.relapsed.remove(&alert.labels);
        self.suspended.remove(&alert.labels);
        // People read the time between its start and its end as the length of the outage.
        let recovered = findings.recovered.filter(|at| alert.is_page() && *at > alert.since_ms);
        let alert = alert.recovered(recovered.map_or(now, Timestamp::from_millis));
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
            all.sort_by_cached_key(|(_, end)| (end.severity() == "critical", end.ended_ms));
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
