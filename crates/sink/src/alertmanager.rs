//! Sends alerts straight to Alertmanager, by its API v2.
//!
//! Alerts follow from the present statuses (`rules`) or stated verdicts (`stated`), and from the published pages
//! (`page`), not from the events, which only say where to look. So a missed event, a deregistration and a restart need
//! no cases of their own.
//!
//! `triggers` starts the rounds, and `evaluation` runs them. `incident` adds the cause and the `accounts` to the
//! alerts, and withholds those that are muted or belong to another outage; `doubts` those that another daemon may have ended. `ledger` knows
//! which alerts fire and which have ended; `peer` delivers them to one Alertmanager, and `receipts` tells Prometheus of
//! that. This file has the task that runs the evaluation and the deliveries side by side.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::{join, join_all};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod accounts;
mod alert;
mod blind_spots;
mod doubts;
mod evaluation;
mod findings;
mod incident;
mod ledger;
mod orphans;
mod page;
mod peer;
mod reachability;
mod receipts;
mod rules;
pub(super) mod sample;
mod stated;
mod template;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod triggers;
mod warnings;

use rollcall_judge::alarm::Alarm;
use rollcall_model::clock;
use rollcall_monitor::{authority::Authority, events::Subscription, incidents::Incidents};
use rollcall_outbound::http::Client;
use rollcall_runtime::{
    files,
    metrics::{outbound::Outbound as Metrics, set_count},
};

pub use self::rules::{Place, Rules};
use self::{
    alert::{Alert, Labels, Timing, label},
    ledger::Ledger,
    peer::Peer,
    receipts::Receipts,
};
use super::{
    delivery::Notification as _,
    observed::Observed,
    witness::{News, Witness},
};

/// The file of firing alerts within the data directory, so that they can be resolved after a restart.
const FILE: &str = "alerts.json";

/// The task that raises, repeats and resolves alerts.
#[derive(Debug)]
pub struct Alerter {
    pub rules: Rules,
    pub observed: Arc<Observed>,
    pub incidents: Incidents,
    /// Whether a hub tells of its blind spots.
    pub reports_to_hub: bool,
    pub resend_interval: Duration,
    /// After how long a failed daemon of the cluster loses its checks.
    pub lease: Duration,
    /// The data directory.
    pub folder: PathBuf,
    pub metrics: Metrics,
}

impl Alerter {
    /// Evaluates until `stop`, and delivers to each of the `clients` for a moment longer.
    pub async fn run(self, clients: Vec<Client>, events: Subscription, stop: CancellationToken) {
        let opening = |client| Peer::open(client, self.timing(), &self.folder, &self.metrics);
        let peers = join_all(clients.into_iter().map(opening)).await;
        let send = |alerts: &[Arc<Alert>]| self.send(&peers, alerts);
        let mut receipts = Receipts::default();
        let report = |ledger: &Ledger| self.report(ledger, &peers, &mut receipts);
        let closed = CancellationToken::new();
        let evaluating = async {
            Box::pin(self.evaluate(events, send, report, &stop)).await;
            closed.cancel();
        };
        let contacting =
            join_all(peers.iter().map(|peer| join(peer.contact(), self.reconcile(peer))));
        let delivering = join_all(peers.iter().map(|peer| self.deliver(peer, &closed)));
        tokio::join!(evaluating, delivering, closed.run_until_cancelled(contacting));
        // After a reload, the rules must not stand down for alerts that nobody repeats.
        let own = &self.metrics;
        for gauges in [&own.alert_delivered, &own.alert_start, &own.alerts_direct, &own.alerts] {
            gauges.reset();
        }
    }

    async fn deliver(&self, peer: &Peer, closed: &CancellationToken) {
        // Only the beginning of a page is news. Tickets are one for each target, and would fill the journal.
        let news_of = |alert: &Alert| {
            let is_page = [alert::CHECK_DOWN, alert::NODE_LOST]
                .contains(&label(&alert.labels, "alertname"))
                && alert.severity() == "critical";
            let is_new = is_page
                && !alert.is_end()
                && !peer.delivery.outbox().has_accepted(&alert.subject());
            is_new.then(|| News {
                service: label(&alert.labels, "service_name").into(),
                alarm: Alarm::Page,
                is_update: alert.labels.contains_key(alert::NOW_DOWN),
            })
        };
        let receiver =
            Witness { receiver: peer, name: "Alertmanager", incidents: &self.incidents, news_of };
        peer.delivery.run(&receiver, closed).await;
    }

    /// Looks for [`orphans`] now and then. Only the alerts of an authority last long enough to need that.
    async fn reconcile(&self, peer: &Peer) {
        let Some(authority) = self.observed.authority.as_deref() else { return };
        let pause = self.resend_interval * orphans::MISSED_REPETITIONS;
        loop {
            sleep(pause).await;
            self.end_orphans(authority, peer, pause).await;
        }
    }

    /// Ends the alerts that nobody has repeated for the time of `silence`, if their outage is over.
    async fn end_orphans(&self, authority: &dyn Authority, peer: &Peer, silence: Duration) {
        let found = peer.orphans(silence).await;
        let ends = found
            .into_iter()
            .filter_map(|orphan| orphan.end(authority, &self.rules.template, clock::now()));
        let is_unknown = |end: &Arc<Alert>| peer.delivery.outbox().latest(&end.subject()).is_none();
        // Collected first, since both the filter and `extend` lock the outbox.
        peer.delivery.extend(ends.filter(is_unknown).collect::<Vec<_>>());
    }

    /// Puts alerts into the outboxes. It is called in every round, also without any.
    fn send(&self, peers: &[Peer], alerts: &[Arc<Alert>]) {
        let may_be_cut_off = self.observed.snapshot().is_catalog_stale;
        for peer in peers {
            peer.delivery.extend(alerts.iter().cloned());
            peer.follow_etcd(may_be_cut_off);
        }
    }

    const fn timing(&self) -> Timing {
        Timing { resend_interval: self.resend_interval, lease: self.lease }
    }

    /// Sets the gauges of what fires and what has been delivered, and returns the latter.
    fn report(&self, ledger: &Ledger, peers: &[Peer], receipts: &mut Receipts) -> BTreeSet<Labels> {
        let delivered = receipts::delivered(peers, self.resend_interval * 3 / 2);
        let (arrived, missing): (Vec<_>, Vec<_>) =
            ledger.firing().partition(|alert| delivered.contains(&alert.labels));
        receipts.show(&arrived, &missing, &self.metrics);
        let is_accepted = peers.iter().any(Peer::is_accepting);
        for &name in self.rules.names() {
            // Without the statuses of other daemons, it may not know that a whole check is down.
            let may_miss_outage =
                name == alert::CHECK_DOWN && self.observed.snapshot().is_catalog_stale;
            let is_missing = missing.iter().any(|alert| label(&alert.labels, "alertname") == name);
            let gauge = self.metrics.alerts_direct.with_label_values(&[name]);
            gauge.set((is_accepted && !may_miss_outage && !is_missing).into());
        }
        for severity in alert::SEVERITIES {
            let gauge = self.metrics.alerts.with_label_values(&["firing", severity]);
            set_count(&gauge, ledger.firing().filter(|alert| alert.severity() == severity).count());
        }
        delivered
    }

    /// Writes the ledger to [`FILE`]. Returns whether that has succeeded.
    async fn save(&self, ledger: &Ledger) -> bool {
        let saved = files::replace(self.folder.join(FILE), ledger.to_json()).await;
        saved.inspect_err(|error| warn!(%error, "Cannot save the firing alerts")).is_ok()
    }
}
