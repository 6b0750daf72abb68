//! What the incident of a service does to its alerts: it gives them their cause, keeps them from
//! beginning, or keeps a page from ending. An alert that fires goes on.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::{
    alert::{Alert, CAUSE, CHECK_DOWN, NODE_LOST, TARGET_DOWN, WORKLOAD_DEGRADED, label},
    findings::Findings,
    ledger::Ledger,
};
use crate::{
    judge::{
        incident::{FailingService, FailingServices, dependencies},
        page::Page,
    },
    model::{ServiceName, clock::Timestamp},
    monitor::{
        checks::{InstanceView, NODE_INSTANCE, Part},
        incidents::Incidents,
        services,
    },
    sink::messages::whole_seconds,
};

/// For how long alerts wait for the first sample after their failure, and those that an incident could
/// withhold for it to open.
const SAMPLE_WAIT: Duration = services::MAX_PAUSE.saturating_add(Duration::from_secs(2));

/// For how long others wait for their cause. Alertmanager does not notify again for an annotation.
const CAUSE_WAIT: Duration = Duration::from_secs(5);

/// How long ago an alert that was withheld may have begun. Alertmanager skips `group_wait` for an old
/// one, and a ticket would then overtake the page that mutes it.
const MAX_AGE: Duration = Duration::from_secs(15);

/// The services of which an alert is withheld.
pub(super) type Withheld = BTreeMap<ServiceName, Hold>;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Hold {
    /// Since when its statuses call for a page, and the last sample does not.
    ahead_of_sample: Option<Timestamp>,
    /// Since when it has alerts, and no failure in the last sample. After a restart, the failure is far older.
    unsampled: Option<Timestamp>,
}

/// What decides about the alerts of one service.
#[derive(Debug)]
pub(super) struct Context<'a> {
    pub(super) service: &'a ServiceName,
    pub(super) instances: &'a [InstanceView],
    pub(super) incidents: &'a Incidents,
    pub(super) ledger: &'a Ledger,
    pub(super) node: &'a Part,
    /// Whether this daemon sends pages, and not only warnings.
    pub(super) pages: bool,
    pub(super) withheld: &'a Withheld,
    /// Whether the findings take recovered checks as critical, only so that their alerts can be ended.
    pub(super) is_for_ends: bool,
    pub(super) now: Timestamp,
}

impl Context<'_> {
    /// Returns a hold if an alert is withheld.
    pub(super) fn apply(&self, findings: &mut Findings) -> Option<Hold> {
        let (sampled_at, present) = (self.incidents.sampled_at(), self.incidents.present());
        let standing = present.standings.get(self.service.as_str());
        let page = present.pages.get(self.service.as_str());
        let is_starting = page.is_some_and(|it| it.starting_since.is_some());
        let unsampled =
            self.withheld.get(self.service).and_then(|it| it.unsampled).unwrap_or(self.now);
        let withholds = match standing {
            Some(it) => {
                it.is_muted
                    || it.is_delayed
                    || !it.awaited_dependencies.is_empty()
                    || it
                        .follows
                        .as_deref()
                        .is_some_and(|root| self.stands_in(root, &present.standings))
            }
            None => is_starting || self.awaits_sample(findings, sampled_at, unsampled),
        };
        let before = findings.firing.len();
        if withholds {
            // No sample is going to show a failure that is over, and these alerts are never sent.
            let is_over = self.is_for_ends && standing.is_none();
            findings.firing.retain(|it| {
                !is_of_outage(it)
                    || self.ledger.knows(self.service, &it.labels)
                    || (is_over && findings.unverified.contains(&it.labels))
            });
        }
        let hold = standing
            .filter(|_| present.is_sampled)
            .and_then(|it| self.await_evidence(it, is_starting, findings));
        // Each daemon of a cluster has an alert about its own node, which does not wait for the others.
        let is_of_others = self.service.as_str() == NODE_INSTANCE
            && standing
                .is_some_and(|it| !it.parts.is_empty() && !it.parts.contains(&self.node.name));
        if page.is_some_and(|it| it.page.is_firing()) {
            if !is_of_others {
                self.hold_pages(findings);
            }
        } else if let Some(recovered) = page.and_then(|it| it.recovered) {
            findings.recovering.clear();
            findings.recovered = Some(recovered);
            // A page that has closed does not wait for the verdict of a renamed check.
            if standing.is_none()
                && self.ledger.pages(self.service).all(|it| it.since_ms < recovered)
            {
                findings.elsewhere.kept.clear();
            }
        }
        self.label_pages(standing, findings);
        if self.withheld.contains_key(self.service) {
            for alert in findings.firing.iter_mut().filter(|alert| is_of_outage(alert)) {
                if self.now.since(Timestamp::from_millis(alert.since_ms)) > MAX_AGE {
                    alert.since_ms = self.now.millis();
                }
            }
        }
        if let Some(standing) = standing {
            let said = [
                (CAUSE, standing.cause.clone()),
                ("since", whole_seconds(standing.since)),
                ("incident", standing.incident.clone()),
            ];
            for alert in findings.firing.iter_mut().filter(|alert| is_of_outage(alert)) {
                alert.annotations.extend(said.clone().map(|(key, value)| (key.to_owned(), value)));
            }
        }
        let unsampled = standing.is_none().then_some(unsampled);
        hold.or_else(|| {
            (findings.firing.len() < before).then_some(Hold { ahead_of_sample: None, unsampled })
        })
    }

    /// Keeps the pages of a service that has only just recovered, so that a relapse does not ring again.
    fn hold_pages(&self, findings: &mut Findings) {
        if findings.firing.iter().any(Alert::is_page) {
            return;
        }
        // One that outlasted the rule's alert, which mutes it, would be told after the recovery.
        for page in self.ledger.pages(self.service).filter(|it| !self.ledger.is_late(&it.labels)) {
            let is_open = findings.undecided.contains(&page.labels)
                || (!findings.exists && findings.elsewhere.keeps(&page.labels));
            if !is_open && !findings.in_maintenance.contains(&page.labels) {
                findings.undecided.insert(Arc::clone(&page.labels));
                // Another daemon may end it a moment sooner, and a repetition would then be a new page.
                findings.unverified.extend(page.daemon.is_none().then(|| Arc::clone(&page.labels)));
            }
        }
    }

    /// Gives the pages of services with a common cause the label that groups them. A further page of a service
    /// joins its first. Those that several daemons send get none: these would have to agree on it.
    fn label_pages(&self, standing: Option<&FailingService>, findings: &mut Findings) {
        let incident = match self.ledger.pages(self.service).next() {
            Some(first) => first.incident.clone(),
            None => standing.filter(|it| it.has_common_cause).map(|it| it.incident.as_str().into()),
        };
        for page in findings.firing.iter_mut().filter(|it| it.is_page() && it.daemon.is_some()) {
            page.incident.clone_from(&incident);
        }
    }

    /// Whether a dependency notifies in place of its dependents: it pages, or is about to.
    fn stands_in(&self, dependency: &str, failing: &FailingServices) -> bool {
        !(self.pages && self.ledger.only_warns_of(dependency))
            || failing.get(dependency).is_some_and(|it| it.page.is_imminent())
            || dependency.parse().is_ok_and(|name: ServiceName| self.withheld.contains_key(&name))
    }

    /// Keeps a page from being sent until the failures behind it, and their neighbours, have been probed again.
    /// Only the sample knows which instances do not count because they are starting.
    fn await_evidence(
        &self,
        sampled: &FailingService,
        is_starting: bool,
        findings: &mut Findings,
    ) -> Option<Hold> {
        let ahead_of_sample = (!sampled.counts.pages() && !is_starting).then(|| {
            self.withheld.get(self.service).and_then(|it| it.ahead_of_sample).unwrap_or(self.now)
        });
        // A sample that never agrees, as when etcd hangs, must not cost the page.
        let is_overdue =
            ahead_of_sample.is_some_and(|at| !self.is_within(self.sample_wait(), at.millis()));
        if (sampled.page == Page::Open && sampled.awaited_instances.is_none()) || is_overdue {
            return None;
        }
        let mut hold = None;
        findings.firing.retain(|Alert { labels, .. }| {
            let is_known = self.ledger.knows(self.service, labels);
            let is_sent = is_known && !self.ledger.is_suspended(labels);
            if label(labels, "alertname") != CHECK_DOWN
                || is_sent
                || findings.unverified.contains(labels)
            {
                return true;
            }
            hold = Some(Hold { ahead_of_sample, unsampled: None });
            // One that another daemon may have sent stays in the ledger, so that it can be ended.
            findings.unverified.insert(Arc::clone(labels));
            is_known
        });
        hold
    }

    /// How long an alert waits for a sample. That is longer if this may show a delay, or a starting instance.
    fn sample_wait(&self) -> Duration {
        let may_withhold = |view: &InstanceView| {
            view.instance.meta.contains_key(services::NOTIFY_AFTER)
                || view.checks.iter().any(|it| it.slot.read_numbers().last_success.is_none())
        };
        let is_needed =
            self.incidents.present().has_delay || self.instances.iter().any(may_withhold);
        if is_needed { SAMPLE_WAIT } else { CAUSE_WAIT }
    }

    /// A clock that is set back must not prolong the wait.
    fn is_within(&self, wait: Duration, since_ms: i64) -> bool {
        u128::from(self.now.millis().abs_diff(since_ms)) < wait.as_millis()
    }

    /// Whether the failure of the service has only just been `noticed`, and the next sample will say more about it.
    fn awaits_sample(
        &self,
        findings: &Findings,
        sampled_at: Option<Timestamp>,
        noticed: Timestamp,
    ) -> bool {
        let of_outage = findings.firing.iter().filter(|it| is_of_outage(it));
        let Some(since) = of_outage.map(|it| it.since_ms).min() else { return false };
        let depends = |view: &InstanceView| view.instance.meta.get(dependencies::KEY).is_some();
        let present = self.incidents.present();
        let wait = if sampled_at.map_or(present.is_starting, |at| at.millis() < since)
            || self.incidents.mutes.concern(self.service.as_str())
            || self.instances.iter().any(depends)
        {
            SAMPLE_WAIT
        } else if present.is_sampled {
            self.sample_wait()
        } else {
            return false;
        };
        self.is_within(wait, noticed.millis())
    }
}

fn is_of_outage(alert: &Alert) -> bool {
    matches!(
        label(&alert.labels, "alertname"),
        CHECK_DOWN | TARGET_DOWN | WORKLOAD_DEGRADED | NODE_LOST
    )
}
