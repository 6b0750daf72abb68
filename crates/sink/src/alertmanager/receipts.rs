//! Tells Prometheus which alerts have been delivered, so that its rules can leave out those and no
//! others.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use rollcall_runtime::metrics::outbound::Outbound as Metrics;

use super::{
    alert::{Alert, Labels, NOW_DOWN, label},
    peer::Peer,
};

/// Most series. The rules repeat the alerts beyond that, which is better than losing them.
const MAX_SERIES: usize = 10_000;

/// The series of `rollcall_alert_delivered` and `rollcall_alert_start_timestamp_seconds`.
#[derive(Debug, Default)]
pub(super) struct Receipts {
    shown: BTreeSet<Labels>,
}

/// The alerts that an Alertmanager has accepted within `max_age`, and has not failed to take again
/// since. The rules need minutes to take over, and must do so before the alert expires.
pub(super) fn delivered(peers: &[Peer], max_age: Duration) -> BTreeSet<Labels> {
    let mut all = BTreeSet::new();
    for peer in peers {
        let outbox = peer.delivery.outbox();
        let recent = outbox.delivered().filter(|(subject, at)| {
            at.elapsed() < max_age && (peer.is_accepting() || !outbox.is_waiting(subject))
        });
        all.extend(recent.map(|(subject, _)| Labels::clone(&subject.labels)));
    }
    all
}

impl Receipts {
    /// Replaces all series. Those that stay are never missing from a scrape.
    pub(super) fn show(
        &mut self,
        arrived: &[&Arc<Alert>],
        missing: &[&Arc<Alert>],
        metrics: &Metrics,
    ) {
        fn values(labels: &Labels) -> [&str; 5] {
            ["alertname", "service_name", "check", "protocol", "target"]
                .map(|name| label(labels, name))
        }
        // Alerts that differ only in severity share a series.
        let missing: BTreeSet<_> = missing.iter().map(|alert| values(&alert.labels)).collect();
        let delivered = arrived.iter().filter(|alert| {
            alert.labels.contains_key("service_name")
                && !alert.labels.contains_key(NOW_DOWN)
                && !missing.contains(&values(&alert.labels))
        });
        let (of_targets, of_checks): (Vec<&&Arc<Alert>>, Vec<_>) =
            delivered.partition(|alert| alert.labels.contains_key("target"));
        let all: Vec<_> = of_checks.into_iter().chain(of_targets).take(MAX_SERIES).collect();
        let shown: BTreeSet<_> = all.iter().map(|alert| Labels::clone(&alert.labels)).collect();
        for labels in self.shown.difference(&shown) {
            metrics.alert_delivered.remove_label_values(&values(labels)).ok();
            metrics.alert_start.remove_label_values(&values(labels)).ok();
        }
        for alert in all {
            let values = values(&alert.labels);
            metrics.alert_delivered.with_label_values(&values).set(1);
            metrics.alert_start.with_label_values(&values).set(alert.since_ms / 1000);
        }
        self.shown = shown;
    }
}
