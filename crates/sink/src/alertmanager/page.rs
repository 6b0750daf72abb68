//! Carries the page of a service to Alertmanager, as one alert for each check that the page names.
//!
//! In a cluster, every daemon has the same page, and those that see such a check fail send the same alert. A
//! repetition that arrives after another daemon's end would ring again. So such an alert is repeated only while the
//! page is open and the catalog is current. After that, it takes a failure that this daemon has seen itself.

use std::sync::Arc;

use rollcall_judge::page::Page;
use rollcall_model::clock::Timestamp;
use rollcall_monitor::checks::NODE_INSTANCE;

use super::{
    alert::{Alert, CHECK_DOWN, DESCRIPTION, NOW_DOWN, OF_PROBE, label},
    findings::Findings,
    incident::Context,
    rules::{Rules, Service, Targets},
};

impl Rules {
    /// Adds the alert under the name of a check, as far as this daemon's targets of it support that.
    pub(super) fn add_page(
        &self,
        Service { state, snapshot, .. }: Service<'_>,
        here: &Targets<'_>,
        now: Timestamp,
        findings: &mut Findings,
    ) {
        let Some(any) = here.any else { return };
        let Some(targets) = state.targets.get(any.definition.id.as_str()) else { return };
        let counts =
            state.failure.as_ref().map(|failure| failure.health.counts()).unwrap_or_default();
        let (alert, is_verified) = if counts.errors().is_some() {
            // Intermittent errors have been found from many probes, and need no target that is critical.
            (self.template.service_down(any, counts, now), true)
        } else if let Some(check) = here.critical.first() {
            (self.template.check_down(check, *targets, now), here.has_evidence)
        } else if counts.pages() && targets.failing() == 0 && here.unknown.is_empty() {
            // The page keeps its name while other checks fail in its place.
            (self.template.service_down(any, counts, now), !snapshot.is_catalog_stale)
        } else {
            return;
        };
        if state.page == Page::Open && is_verified {
            findings.firing.push(alert);
        } else if alert.is_shared {
            // It is not sent. Another daemon may have sent it, so it must be known here to be ended.
            findings.unverified.insert(Arc::clone(&alert.labels));
            findings.firing.push(alert);
        }
    }
}

impl Context<'_> {
    /// Adds a copy of the page for each service that has gone down since. Alertmanager notifies only of new alerts.
    pub(super) fn add_updates(&self, findings: &mut Findings) {
        let first =
            findings.firing.iter().find(|alert| label(&alert.labels, "alertname") == CHECK_DOWN);
        let Some(first) = first.cloned() else { return };
        for service in &self.service.state.firing.now_down {
            let mut update = first.clone();
            Arc::make_mut(&mut update.labels).insert(NOW_DOWN.to_owned(), service.to_string());
            let description = format!("The outage has grown: {service} is now down.");
            update.annotations.retain(|name, _| !OF_PROBE.contains(&name.as_str()));
            update.annotations.insert(DESCRIPTION.to_owned(), description);
            if findings.unverified.contains(&first.labels) {
                findings.unverified.insert(Arc::clone(&update.labels));
            }
            findings.firing.push(update);
        }
    }

    /// Keeps the alerts that this daemon has sent for a page until that closes.
    pub(super) fn keep_pages(&self, findings: &mut Findings) {
        let Service { state, snapshot, .. } = self.service;
        findings.recovered = state.recovered.filter(|_| state.page != Page::Open);
        for alert in self.ledger.pages(self.name) {
            let labels = Arc::clone(&alert.labels);
            if state.is_in_maintenance {
                findings.in_maintenance.insert(Arc::clone(&labels));
            }
            if findings.firing.iter().any(|firing| firing.labels == labels)
                || findings.in_maintenance.contains(&labels)
                || !self.goes_on(alert, findings)
            {
                continue;
            }
            findings.undecided.insert(Arc::clone(&labels));
            let is_current =
                state.page == Page::Open && self.is_named(alert) && !snapshot.is_catalog_stale;
            // Another daemon may end the same alert, and a repetition would then ring again.
            let has_other_senders = alert.daemon.is_none() || alert.is_shared;
            if !is_current && has_other_senders {
                findings.unverified.insert(labels);
            }
        }
    }

    /// Whether an alert for the page stays, although the rules do not raise it any more.
    fn goes_on(&self, alert: &Alert, findings: &Findings) -> bool {
        let state = self.service.state;
        match state.page {
            Page::Open if self.name.as_str() == NODE_INSTANCE => !self.is_open_for_others(alert),
            // An alert for a check that the page has ceased to name stays until another is sent in its place.
            Page::Open => {
                let is_sent =
                    |other: &Alert| other.is_page() && !findings.unverified.contains(&other.labels);
                self.is_named(alert) || !findings.firing.iter().any(is_sent)
            }
            Page::Held { .. } | Page::Closing { .. } => true,
            // The daemon may have been killed before it had saved the page.
            Page::Quiet => findings.is_awaited && state.recovered < Some(alert.since_ms),
        }
    }

    /// Whether the page names the check of this alert.
    fn is_named(&self, alert: &Alert) -> bool {
        self.service.state.targets.contains_key(label(&alert.labels, "check"))
    }

    /// Whether the page of the nodes is open only because of other nodes than that of this alert. Each node has alerts
    /// of its own, which do not wait for another node to recover.
    fn is_open_for_others(&self, alert: &Alert) -> bool {
        let Some(failure) = &self.service.state.failure else { return false };
        let is_own_well =
            !failure.parts.is_empty() && !failure.parts.contains(&self.rules.node.name);
        !self.is_named(alert) || (is_own_well && !alert.is_shared)
    }
}
