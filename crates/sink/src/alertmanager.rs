//! Sends alerts straight to Alertmanager, by its API v2.
//!
//! Alerts follow from the present statuses (`rules`) or stated verdicts (`stated`), and from the published pages (`page`), not from the events,
//! which only say where to look. So a missed event, a deregistration and a restart need no cases of their own.
//! `incident` adds their cause, and withholds those that are muted or belong to another outage; `doubts` those that
//! another daemon may have ended. `ledger` knows which alerts fire and which have ended; `peer` delivers
//! them to one Alertmanager, and `receipts` tells Prometheus of that.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use futures_util::future::{join, join_all};
use tokio::{
    sync::watch,
    task::yield_now,
    time::{Instant, Interval, MissedTickBehavior, interval_at, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

mod alert;
mod blind_spots;
mod doubts;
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

use rollcall_judge::incident::ServiceState;
use rollcall_model::{Cause, CheckKey, ServiceName, Status, Transition, clock};
use rollcall_monitor::{
    authority::Authority,
    checks::Changes,
    events::{Event, Missed, Subscription},
    incidents::{IncidentState, Incidents, TICK},
    notices::Latest,
    services::MAX_PAUSE,
};
use rollcall_outbound::http::Client;
use rollcall_runtime::{
    cpu, files, housekeeping,
    metrics::{outbound::Outbound as Metrics, set_count},
};

pub use self::rules::{Place, Rules};
use self::{
    alert::{Alert, Labels, Timing, label},
    blind_spots::DAEMON_ITSELF,
    doubts::Doubts,
    incident::Context,
    ledger::Ledger,
    peer::Peer,
    receipts::Receipts,
    rules::Service,
};
use super::{
    delivery::Notification as _,
    observed::{Observed, Snapshot},
};

/// After an evaluation, the next waits this many times its CPU time. That bounds the share of a CPU
/// that a large service with a stream of transitions can take.
const REST: u32 = 9;

/// The file of firing alerts within the data directory, so that they can be resolved after a restart.
const FILE: &str = "alerts.json";

/// Shared checks that have just stopped being critical.
type Recovered = BTreeMap<ServiceName, Vec<CheckKey>>;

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

/// What one round of evaluation has to do.
#[derive(Debug, Default)]
struct Due {
    services: BTreeSet<ServiceName>,
    recovered: Recovered,
    is_resend: bool,
    is_review: bool,
    is_last: bool,
}

/// What starts a round of evaluation.
#[derive(Debug)]
struct Triggers {
    events: Subscription,
    resend: Interval,
    review: Interval,
    incidents: watch::Receiver<Arc<IncidentState>>,
    /// As they were at the last change.
    seen: Arc<IncidentState>,
}

impl Triggers {
    fn new(events: Subscription, incidents: &Incidents, resend_interval: Duration) -> Self {
        let mut resend = interval_at(Instant::now() + resend_interval, resend_interval);
        resend.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let review = housekeeping::ticks(TICK);
        Self { events, resend, review, incidents: incidents.changes(), seen: Arc::default() }
    }

    /// The services whose state has changed since the last call.
    fn changed_services(&mut self) -> Vec<ServiceName> {
        let now = Arc::clone(&self.incidents.borrow_and_update());
        let before = std::mem::replace(&mut self.seen, Arc::clone(&now));
        let changed =
            before.services.all().filter(|(name, state)| now.services.get(name) != Some(state));
        let new = now.services.all().filter(|(name, _)| before.services.get(name).is_none());
        changed.chain(new).filter_map(|(name, _)| name.parse().ok()).collect()
    }
}

/// What the last review saw.
#[derive(Debug)]
struct Reviewed {
    changes: Changes,
    snapshot: Snapshot,
    catalog_index: u64,
    notices: Latest,
    has_all_pages: bool,
}

impl Alerter {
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
        let contacting = join_all(peers.iter().map(|it| join(it.contact(), self.reconcile(it))));
        let delivering = join_all(peers.iter().map(|peer| peer.delivery.run(peer, &closed)));
        tokio::join!(evaluating, delivering, closed.run_until_cancelled(contacting));
        // After a reload, the rules must not stand down for alerts that nobody repeats.
        let own = &self.metrics;
        for gauges in [&own.alert_delivered, &own.alert_start, &own.alerts_direct, &own.alerts] {
            gauges.reset();
        }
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

    async fn end_orphans(&self, authority: &dyn Authority, peer: &Peer, silence: Duration) {
        let found = peer.orphans(silence).await;
        let ends = found
            .into_iter()
            .filter_map(|orphan| orphan.end(authority, &self.rules.template, clock::now()));
        let is_unknown = |it: &Arc<Alert>| peer.delivery.outbox().latest(&it.subject()).is_none();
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
            let is_blind = name == alert::CHECK_DOWN && self.observed.snapshot().is_catalog_stale;
            let is_missing = missing.iter().any(|alert| label(&alert.labels, "alertname") == name);
            let gauge = self.metrics.alerts_direct.with_label_values(&[name]);
            gauge.set((is_accepted && !is_blind && !is_missing).into());
        }
        for severity in alert::SEVERITIES {
            let gauge = self.metrics.alerts.with_label_values(&["firing", severity]);
            set_count(&gauge, ledger.firing().filter(|alert| alert.severity() == severity).count());
        }
        delivered
    }

    /// Calls `send` with every alert that begins, ends or is due again, and `report` every second.
    async fn evaluate(
        &self,
        events: Subscription,
        send: impl Fn(&[Arc<Alert>]),
        mut report: impl FnMut(&Ledger) -> BTreeSet<Labels>,
        stop: &CancellationToken,
    ) {
        let mut ledger = Ledger::load(&self.folder.join(FILE)).await;
        let changes = self.observed.check_table.changes();
        let mut reviewed = Reviewed {
            changes,
            snapshot: Snapshot::default(),
            catalog_index: 0,
            notices: None,
            has_all_pages: false,
        };
        // What Alertmanager still holds is no news to it, and keeps the rules standing down. The rest
        // waits for a probe: it may have recovered, and would be a new page.
        send(&ledger.held(self.resend_interval * 2, clock::now()));
        let mut triggers = Triggers::new(events, &self.incidents, self.resend_interval);
        let (mut is_saved, mut doubts) = (true, Doubts::default());
        loop {
            let Due { mut services, recovered, is_resend, is_review, is_last } =
                self.next_due(&mut triggers, stop).await;
            let started = Instant::now();
            let ((), took) = cpu::measure(async {
                if doubts.raise(&self.observed, is_resend) {
                    services.extend(ledger.services());
                }
                if is_review {
                    services.extend(doubts.settle(&self.observed.check_table).await);
                    services.extend(self.to_review(&ledger, &mut reviewed));
                }
                if is_resend {
                    let all = self.observed.check_table.services();
                    services.extend(all.into_iter().chain(ledger.services()));
                }
                let news = self.update(&mut ledger, services, &recovered, &doubts).await;
                is_saved &= news.is_empty();
                send(&news);
                if is_resend {
                    send(&ledger.due(clock::now()));
                }
                // The file also says when the alerts were last held.
                is_saved &= !(is_resend || is_last) || ledger.firing().next().is_none();
                if is_review {
                    let delivered = report(&ledger);
                    is_saved &= !ledger.set_delivered(delivered, clock::now());
                }
            })
            .await;
            let rest = MAX_PAUSE.min(took * REST);
            doubts.stall.expect(started + rest + TICK);
            if !is_saved && (is_review || is_last) {
                is_saved = self.save(&ledger).await;
            }
            if is_last {
                return;
            }
            stop.run_until_cancelled(sleep(rest)).await;
        }
    }

    /// Waits until there is something to do.
    async fn next_due(&self, triggers: &mut Triggers, stop: &CancellationToken) -> Due {
        let mut due = Due::default();
        tokio::select! {
            biased;
            () = stop.cancelled() => due.is_last = true,
            _ = triggers.resend.tick() => due.is_resend = true,
            _ = triggers.review.tick() => due.is_review = true,
            Ok(()) = triggers.incidents.changed() => {
                due.services.extend(triggers.changed_services());
            }
            Some(event) = triggers.events.next() => self.note(event, &mut due),
        }
        while let Some(event) = triggers.events.try_next() {
            self.note(event, &mut due);
        }
        due
    }

    /// The services whose alerts may have changed without an event.
    fn to_review(&self, ledger: &Ledger, reviewed: &mut Reviewed) -> BTreeSet<ServiceName> {
        let observed = &self.observed;
        let mut services: BTreeSet<_> = ledger.settling(clock::now()).collect();
        let before = std::mem::replace(&mut reviewed.snapshot, observed.snapshot());
        let mut has_changed = reviewed.changes.are_there();
        reviewed.changes.look();
        let has_all_pages = self.incidents.present().has_all_pages();
        has_changed |=
            std::mem::replace(&mut reviewed.has_all_pages, has_all_pages) != has_all_pages;
        if let Some(cluster) = &observed.cluster {
            services.extend(cluster.take_changed());
            let index = cluster.index();
            has_changed |= std::mem::replace(&mut reviewed.catalog_index, index) != index
                || before.is_catalog_stale != reviewed.snapshot.is_catalog_stale;
        }
        if !before.is_complete {
            services.extend(observed.check_table.services());
        }
        // A probe that confirms a restored status has no event either.
        let survey = &reviewed.snapshot.survey;
        if before.is_warming_up || !Arc::ptr_eq(&before.survey, survey) {
            services.extend(survey.values().map(|(service, _)| service.clone()));
            has_changed = true;
        }
        // Nor has a certificate that nears its expiry, or is renewed.
        let notices = observed.notices.borrow().clone();
        if notices.as_ref().map(Arc::as_ptr) != reviewed.notices.as_ref().map(Arc::as_ptr) {
            let due = notices.iter().flat_map(|it| it.due.values()).flat_map(|it| &it.services);
            services.extend(due.filter_map(|name| name.parse().ok()));
            services.insert(DAEMON_ITSELF.clone());
            (reviewed.notices, has_changed) = (notices, true);
        }
        if has_changed || !before.is_complete {
            services.extend(ledger.services());
        }
        services
    }

    /// Adds the services that an event may have changed the alerts of.
    fn note(&self, event: Result<Arc<Event>, Missed>, due: &mut Due) {
        let Due { services, recovered, .. } = due;
        if let Ok(event) = &event
            && event.transition.from == Status::Critical
            && matches!(event.transition.cause, Cause::Probe { .. })
            && self
                .observed
                .check_table
                .check(&event.transition.key)
                .is_some_and(|it| it.slot.is_shared())
        {
            let Transition { service, key, .. } = &event.transition;
            recovered.entry(service.clone()).or_default().push(key.clone());
        }
        match event {
            // A target that passes for the first time changes little, and a start has many.
            Ok(event) if (event.transition.from, event.transition.to) == FIRST_PASS => {}
            Ok(event) => drop(services.insert(event.transition.service.clone())),
            Err(Missed(_)) => services.extend(self.observed.check_table.services()),
        }
    }

    /// Evaluates the rules for these services. Returns the alerts that are news.
    async fn update(
        &self,
        ledger: &mut Ledger,
        services: BTreeSet<ServiceName>,
        recovered: &Recovered,
        doubts: &Doubts,
    ) -> Vec<Arc<Alert>> {
        let (mut changed, quiet) = (Vec::new(), ServiceState::default());
        for service in services {
            let mut snapshot = self.observed.snapshot();
            snapshot.is_catalog_stale |= doubts.stall.is_recent();
            let instances = self.observed.check_table.service(service.as_str());
            let shared = self.observed.cluster.as_ref().map(|cluster| cluster.of_service(&service));
            let (shared, now) = (shared.unwrap_or_default(), clock::now());
            let present = self.incidents.present();
            let authority = self.observed.authority.as_deref();
            let rulings =
                authority.map(|authority| authority.rulings(service.as_str())).unwrap_or_default();
            let seen = Service {
                instances: &instances,
                shared: &shared,
                snapshot: &snapshot,
                doubts,
                state: present.services.get(service.as_str()).unwrap_or(&quiet),
                profile: present.profiles.get(service.as_str()).map(Arc::as_ref),
            };
            let mut take = |recovered: &[CheckKey]| {
                let mut findings = match authority.filter(|_| !rulings.is_empty()) {
                    Some(authority) => {
                        self.rules.evaluate_rulings(seen, &rulings, &authority.id(), now)
                    }
                    None => self.rules.evaluate(seen, recovered, now),
                };
                // A daemon whose own checks have all results sees there what is still awaited, and needs only a sample.
                let is_known = present.has_all_pages()
                    || (self.observed.is_self_contained() && present.is_sampled);
                findings.is_awaited |= !is_known;
                let context = Context { name: &service, service: seen, ledger, rules: &self.rules };
                context.apply(&mut findings, !recovered.is_empty());
                if service == *DAEMON_ITSELF && !self.reports_to_hub {
                    let notices = self.observed.notices.borrow().clone();
                    let own = blind_spots::evaluate(
                        &self.rules.template,
                        notices.as_deref(),
                        ledger,
                        now,
                    );
                    findings.firing.extend(own.firing);
                    findings.undecided.extend(own.undecided);
                    findings.exists |= own.exists;
                }
                ledger.update(&service, findings, snapshot.is_complete, now)
            };
            // A check that recovers as soon as it has arrived has alerts that only its former owner
            // has sent. They must be known here to be ended.
            let earlier = recovered.get(&service).map(|keys| take(keys)).unwrap_or_default();
            let news = take(&[]);
            let latest: BTreeSet<_> = news.iter().map(|alert| Arc::clone(&alert.labels)).collect();
            changed.extend(earlier.into_iter().filter(|alert| !latest.contains(&alert.labels)));
            changed.extend(news);
            yield_now().await;
        }
        changed
    }

    async fn save(&self, ledger: &Ledger) -> bool {
        let saved = files::replace(self.folder.join(FILE), ledger.to_json()).await;
        saved.inspect_err(|error| warn!(%error, "Cannot save the firing alerts")).is_ok()
    }
}

const FIRST_PASS: (Status, Status) = (Status::Unknown, Status::Passing);
