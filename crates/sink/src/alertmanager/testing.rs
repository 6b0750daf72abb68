//! The alerts of a daemon without their delivery, for tests of all that leads to them.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part of this"))]

use rollcall_runtime::metrics::Daemon;

use super::*;
use crate::AlertingConfig;

/// Runs the alerts of a cluster's daemon with the default settings. `post` gets each as Alertmanager
/// would: what it is about, and until when it fires.
pub async fn run_alerts(
    (observed, events): (Observed, Subscription),
    state: (Incidents, PathBuf),
    post: impl Fn(&str, clock::Timestamp),
) {
    let alerter = alerter(observed, state);
    let send = |alerts: &[Arc<Alert>]| {
        for alert in alerts {
            let valid_for =
                if alert.is_end() { Duration::ZERO } else { alert.valid_for(alerter.timing()) };
            let [name, target] = ["alertname", "target"].map(|name| label(&alert.labels, name));
            post(&format!("{name} {target}"), clock::now().after(valid_for));
        }
    };
    let stop = CancellationToken::new();
    Box::pin(alerter.evaluate(events, send, |_| BTreeSet::new(), &stop)).await;
}

/// Runs the alerts of any daemon, until `stop`. `post` gets the JSON of each alert, and whether it fires.
pub(crate) async fn run_posting(
    (observed, events): (Observed, Subscription),
    state: (Incidents, PathBuf),
    stop: &CancellationToken,
    post: impl Fn(serde_json::Value, bool),
) {
    let alerter = alerter(observed, state);
    let send = |alerts: &[Arc<Alert>]| {
        // Alertmanager looks at a group only after it has taken in the whole request.
        let (ends, firing): (Vec<_>, Vec<_>) = alerts.iter().partition(|alert| alert.is_end());
        for alert in firing.into_iter().chain(ends) {
            post(
                serde_json::json!(alert.postable(clock::now(), Duration::ZERO, 0)),
                !alert.is_end(),
            );
        }
    };
    let delivered =
        |ledger: &Ledger| ledger.firing().map(|alert| Arc::clone(&alert.labels)).collect();
    let surveying = stop.run_until_cancelled(alerter.observed.survey());
    tokio::join!(biased; Box::pin(alerter.evaluate(events, send, delivered, stop)), surveying);
}

fn alerter(observed: Observed, (incidents, folder): (Incidents, PathBuf)) -> Alerter {
    let config = AlertingConfig::default();
    let is_in_cluster = observed.is_in_cluster();
    let place =
        Place { node_name: "any", sees_all: true, is_in_cluster, probes_targets: true, exempt: "" };
    observed.complete();
    Alerter {
        rules: Rules::new(&config, place),
        observed: observed.into(),
        incidents,
        reports_to_hub: false,
        resend_interval: config.resend_interval.get(),
        lease: Duration::from_secs(5),
        folder,
        metrics: Metrics::register(&Daemon::new()),
    }
}
