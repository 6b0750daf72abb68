//! What starts a round of evaluation, and which services that round has to look at.
//!
//! Events and the published incidents say most of that. A review every second finds what changes without either.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::watch,
    time::{Instant, Interval, MissedTickBehavior, interval_at},
};
use tokio_util::sync::CancellationToken;

use rollcall_model::{Cause, CheckKey, ServiceName, Status, Transition, clock};
use rollcall_monitor::{
    checks::{Changes, CheckTable},
    events::{Event, Missed, Subscription},
    incidents::{IncidentState, Incidents, TICK},
    notices::Latest,
};
use rollcall_runtime::housekeeping;

use super::{blind_spots::DAEMON_ITSELF, ledger::Ledger};
use crate::observed::{Observed, Snapshot};

/// Shared checks that have just stopped being critical.
pub(super) type Recovered = BTreeMap<ServiceName, Vec<CheckKey>>;

/// What starts a round of evaluation.
#[derive(Debug)]
pub(super) struct Triggers {
    events: Subscription,
    resend: Interval,
    review: Interval,
    incidents: watch::Receiver<Arc<IncidentState>>,
    /// The incidents as they were at the last change.
    seen: Arc<IncidentState>,
}

/// What one round of evaluation has to do.
#[derive(Debug, Default)]
pub(super) struct Due {
    /// The services whose alerts may have changed.
    pub(super) services: BTreeSet<ServiceName>,
    pub(super) recovered: Recovered,
    /// Whether all services are to be evaluated, and their alerts repeated.
    pub(super) is_resend: bool,
    /// Whether it is time to look for changes that have no event.
    pub(super) is_review: bool,
    /// Whether the task stops after this round.
    pub(super) is_last: bool,
}

/// What the last review saw.
#[derive(Debug)]
pub(super) struct Reviewed {
    changes: Changes,
    snapshot: Snapshot,
    catalog_index: u64,
    notices: Latest,
    has_all_pages: bool,
}

impl Triggers {
    pub(super) fn new(
        events: Subscription,
        incidents: &Incidents,
        resend_interval: Duration,
    ) -> Self {
        let mut resend = interval_at(Instant::now() + resend_interval, resend_interval);
        resend.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let review = housekeeping::ticks(TICK);
        Self { events, resend, review, incidents: incidents.changes(), seen: Arc::default() }
    }

    /// Waits until there is something to do. All events that wait by then go into the same round.
    pub(super) async fn next_due(
        &mut self,
        check_table: &CheckTable,
        stop: &CancellationToken,
    ) -> Due {
        let mut due = Due::default();
        tokio::select! {
            biased;
            () = stop.cancelled() => due.is_last = true,
            _ = self.resend.tick() => due.is_resend = true,
            _ = self.review.tick() => due.is_review = true,
            Ok(()) = self.incidents.changed() => {
                due.services.extend(self.changed_services());
            }
            Some(event) = self.events.next() => due.note(event, check_table),
        }
        while let Some(event) = self.events.try_next() {
            due.note(event, check_table);
        }
        due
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

impl Due {
    /// Adds the services that an event may have changed the alerts of.
    fn note(&mut self, event: Result<Arc<Event>, Missed>, check_table: &CheckTable) {
        let Ok(event) = event else {
            // The events that were missed may be about any service.
            self.services.extend(check_table.services());
            return;
        };
        let Transition { service, key, from, to, cause, .. } = &event.transition;
        let has_recovered = *from == Status::Critical && matches!(cause, Cause::Probe { .. });
        if has_recovered && check_table.check(key).is_some_and(|check| check.slot.is_shared()) {
            self.recovered.entry(service.clone()).or_default().push(key.clone());
        }
        // A target that passes for the first time changes little, and a start has many.
        let is_first_pass = *from == Status::Unknown && *to == Status::Passing;
        if !is_first_pass {
            self.services.insert(service.clone());
        }
    }
}

impl Reviewed {
    pub(super) fn new(check_table: &CheckTable) -> Self {
        Self {
            changes: check_table.changes(),
            snapshot: Snapshot::default(),
            catalog_index: 0,
            notices: None,
            has_all_pages: false,
        }
    }

    /// Looks again, and returns the services whose alerts may have changed without an event.
    pub(super) fn review(
        &mut self,
        observed: &Observed,
        incidents: &Incidents,
        ledger: &Ledger,
    ) -> BTreeSet<ServiceName> {
        let mut services: BTreeSet<_> = ledger.settling(clock::now()).collect();
        let before = std::mem::replace(&mut self.snapshot, observed.snapshot());
        // A change that names no service may end any alert.
        let mut has_changed = self.changes.are_there();
        self.changes.look();
        let has_all_pages = incidents.present().has_all_pages();
        if has_all_pages != self.has_all_pages {
            self.has_all_pages = has_all_pages;
            has_changed = true;
        }
        if let Some(cluster) = &observed.cluster {
            services.extend(cluster.take_changed());
            let index = cluster.index();
            if index != self.catalog_index
                || before.is_catalog_stale != self.snapshot.is_catalog_stale
            {
                has_changed = true;
            }
            self.catalog_index = index;
        }
        if !before.is_complete {
            services.extend(observed.check_table.services());
        }
        // A probe that confirms a restored status has no event either.
        let survey = &self.snapshot.survey;
        if before.is_warming_up || !Arc::ptr_eq(&before.survey, survey) {
            services.extend(survey.values().map(|surveyed| surveyed.service.clone()));
            has_changed = true;
        }
        // Nor has a certificate that nears its expiry, or is renewed.
        let latest = observed.notices.borrow().clone();
        if latest.as_ref().map(Arc::as_ptr) != self.notices.as_ref().map(Arc::as_ptr) {
            let due = latest.iter().flat_map(|notices| notices.due.values());
            let names = due.flat_map(|notice| &notice.services);
            services.extend(names.filter_map(|name| name.parse().ok()));
            services.insert(DAEMON_ITSELF.clone());
            self.notices = latest;
            has_changed = true;
        }
        // The alerts of absent targets can end only once every source has listed.
        if has_changed || !before.is_complete {
            services.extend(ledger.services());
        }
        services
    }
}
