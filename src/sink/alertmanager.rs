//! Sends alerts straight to Alertmanager, by its API v2.
//!
//! Alerts follow from the present statuses (`rules`), not from the events, which only say where to
//! look. So a missed event, a deregistration and a restart need no cases of their own. `ledger`
//! knows which alerts fire and which have ended; `peer` delivers them to one Alertmanager.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use tokio::{
    sync::watch,
    task::yield_now,
    time::{Instant, MissedTickBehavior, interval, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod alert;
mod ledger;
mod peer;
mod rules;
#[cfg(test)]
mod tests;

pub(crate) use self::rules::Rules;
use self::{alert::Alert, ledger::Ledger, peer::Peer, rules::Findings};
use crate::{
    model::{Cause, CheckKey, ServiceName, Status, Transition, clock},
    monitor::{
        checks::{Changes, CheckTable},
        cluster::ClusterChecks,
        events::{Event, Missed, Subscription},
    },
    runtime::{
        files,
        metrics::{outbound::Outbound as Metrics, set_count},
        outbound::Client,
    },
};

/// How often services with alerts are looked at, for targets that have been deregistered.
const REVIEW_EVERY: Duration = Duration::from_secs(1);

/// After an evaluation, the next waits this many times as long as it took. That bounds the CPU time
/// that a large service with a stream of transitions can take.
const REST: u32 = 9;

/// Shared checks that have just stopped being critical.
type Recovered = BTreeMap<ServiceName, Vec<CheckKey>>;

/// The task that raises, repeats and resolves alerts.
#[derive(Debug)]
pub(crate) struct Alerter {
    pub(crate) rules: Rules,
    pub(crate) check_table: Arc<CheckTable>,
    pub(crate) cluster: Option<Arc<dyn ClusterChecks>>,
    pub(crate) resend_interval: Duration,
    /// Where the firing alerts are kept, so that they can be resolved after a restart.
    pub(crate) file: PathBuf,
    /// True once every source has listed; until then an absent target is not known to be gone.
    pub(crate) is_complete: watch::Receiver<bool>,
    pub(crate) metrics: Metrics,
}

impl Alerter {
    pub(crate) async fn run(
        self,
        clients: Vec<Client>,
        events: Subscription,
        stop: CancellationToken,
    ) {
        let valid_for = self.resend_interval * 4;
        let peers: Vec<_> =
            clients.into_iter().map(|client| Peer::new(client, valid_for, &self.metrics)).collect();
        let send = |alerts: &[Arc<Alert>]| peers.iter().for_each(|peer| peer.enqueue(alerts));
        let reporting = async {
            let mut ticks = interval(REVIEW_EVERY);
            loop {
                ticks.tick().await;
                let is_delivering = peers.iter().any(Peer::is_accepting);
                for name in self.rules.names() {
                    let gauge = self.metrics.alerts_direct.with_label_values(&[name]);
                    gauge.set(is_delivering.into());
                }
            }
        };
        let contacting = join_all(peers.iter().map(|peer| peer.contact(self.resend_interval)));
        tokio::select! {
            () = self.evaluate(events, send) => {}
            () = reporting => {}
            _ = contacting => {}
            _ = join_all(peers.iter().map(|peer| peer.deliver(&stop))) => {}
        }
    }

    /// Calls `send` with every alert that begins, ends or is due again.
    async fn evaluate(&self, mut events: Subscription, send: impl Fn(&[Arc<Alert>])) {
        let mut ledger = Ledger::load(&self.file).await;
        let mut changes = self.check_table.changes();
        let (mut resend, mut review) = (interval(self.resend_interval), interval(REVIEW_EVERY));
        for ticks in [&mut resend, &mut review] {
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        }
        let (mut was_complete, mut is_saved) = (false, true);
        loop {
            let (mut services, mut is_resend) = (BTreeSet::new(), false);
            let mut recovered = Recovered::new();
            tokio::select! {
                // In this order, a start sends each alert once.
                biased;
                _ = resend.tick() => is_resend = true,
                _ = review.tick() => {
                    services = self.to_review(&ledger, &mut changes, was_complete);
                    services.extend(self.cluster.iter().flat_map(|cluster| cluster.take_changed()));
                    services.extend(ledger.settling(clock::now()));
                    was_complete = *self.is_complete.borrow();
                    if !is_saved {
                        is_saved = self.save(&ledger).await;
                    }
                }
                Some(event) = events.next() => self.note(event, &mut services, &mut recovered),
            }
            while let Some(event) = events.try_next() {
                self.note(event, &mut services, &mut recovered);
            }
            if is_resend {
                services.extend(self.check_table.services().into_iter().chain(ledger.services()));
            }
            let started = Instant::now();
            let news = self.update(&mut ledger, services, &recovered).await;
            is_saved &= news.is_empty();
            send(&if is_resend { ledger.due(clock::now()) } else { news });
            sleep(started.elapsed() * REST).await;
        }
    }

    /// The services whose alerts may have changed without an event: all until every source has
    /// listed, then those that may have lost a target.
    fn to_review(
        &self,
        ledger: &Ledger,
        changes: &mut Changes,
        was_complete: bool,
    ) -> BTreeSet<ServiceName> {
        let has_changed = changes.are_there();
        if has_changed {
            changes.look();
        }
        match (was_complete, has_changed) {
            (false, _) => ledger.services().chain(self.check_table.services()).collect(),
            (true, true) => ledger.services().collect(),
            (true, false) => BTreeSet::new(),
        }
    }

    /// Adds the services that an event may have changed the alerts of.
    fn note(
        &self,
        event: Result<Arc<Event>, Missed>,
        services: &mut BTreeSet<ServiceName>,
        recovered: &mut Recovered,
    ) {
        if let Ok(event) = &event
            && event.transition.from == Status::Critical
            && matches!(event.transition.cause, Cause::Probe { .. })
            && self.check_table.check(&event.transition.key).is_some_and(|it| it.slot.is_shared())
        {
            let Transition { service, key, .. } = &event.transition;
            recovered.entry(service.clone()).or_default().push(key.clone());
        }
        match event {
            // A target that passes for the first time changes little, and a start has many.
            Ok(event) if (event.transition.from, event.transition.to) == FIRST_PASS => {}
            Ok(event) => drop(services.insert(event.transition.service.clone())),
            Err(Missed(_)) => services.extend(self.check_table.services()),
        }
    }

    /// Evaluates the rules for these services. Returns the alerts that have begun or ended.
    async fn update(
        &self,
        ledger: &mut Ledger,
        services: BTreeSet<ServiceName>,
        recovered: &Recovered,
    ) -> Vec<Arc<Alert>> {
        let mut changed = Vec::new();
        for service in services {
            let is_complete = *self.is_complete.borrow();
            let instances = self.check_table.service(service.as_str());
            let shared = self.cluster.as_ref().map(|cluster| cluster.of_service(&service));
            let (shared, now) = (shared.unwrap_or_default(), clock::now());
            let mut take = |mut findings: Findings| {
                findings.elsewhere.is_stale = self.cluster.as_ref().is_some_and(|it| it.is_stale());
                ledger.update(&service, findings, is_complete, now)
            };
            // A check that recovers as soon as it has arrived has alerts that only its former owner
            // has sent. They must be known here to be ended.
            let inherited = recovered.get(&service);
            let inherited =
                inherited.map(|keys| self.rules.evaluate_as_if(&instances, &shared, keys, now));
            let earlier = inherited.map(&mut take).unwrap_or_default();
            let news = take(self.rules.evaluate(&instances, &shared, now));
            let latest: BTreeSet<_> = news.iter().map(|alert| Arc::clone(&alert.labels)).collect();
            changed.extend(earlier.into_iter().filter(|alert| !latest.contains(&alert.labels)));
            changed.extend(news);
            yield_now().await;
        }
        for severity in rules::SEVERITIES {
            let gauge = self.metrics.alerts.with_label_values(&["firing", severity]);
            set_count(&gauge, ledger.firing(severity));
        }
        changed
    }

    async fn save(&self, ledger: &Ledger) -> bool {
        let saved = files::replace(self.file.clone(), ledger.to_json()).await;
        saved.inspect_err(|error| warn!(%error, "Cannot save the firing alerts")).is_ok()
    }
}

const FIRST_PASS: (Status, Status) = (Status::Unknown, Status::Passing);
