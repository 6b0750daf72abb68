//! The alerts of a daemon without their delivery, for tests of whole clusters.

use super::*;
use crate::{
    runtime::metrics::Daemon,
    sink::{AlertingConfig, delivery::Notification as _},
};

/// Runs the alerts of a cluster's daemon with the default settings. `post` gets each as Alertmanager
/// would: what it is about, and until when it fires.
pub(crate) async fn run_alerts(
    (observed, events): (Observed, Subscription),
    folder: PathBuf,
    post: impl Fn(&str, clock::Timestamp),
) {
    let config = AlertingConfig::default();
    let place = Place { node_name: "any", sees_all: true, is_in_cluster: true, exempt: "" };
    observed.complete();
    let alerter = Alerter {
        rules: Rules::new(&config, place),
        observed: observed.into(),
        incidents: Incidents::default(),
        resend_interval: config.resend_interval.get(),
        lease: Duration::from_secs(5),
        folder,
        metrics: Metrics::register(&Daemon::new()),
    };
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
