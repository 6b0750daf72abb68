//! What the incident of a service does to its alerts: it gives them their cause, or keeps them from beginning.
//! An alert that fires goes on.

use std::{collections::BTreeSet, sync::Arc};

use rollcall_judge::page::{
    Page,
    timing::{RELAPSE, has_passed},
};
use rollcall_model::{ServiceName, Status, clock::Timestamp};
use rollcall_monitor::profiles::Profile;

use super::{
    accounts::Accounts,
    alert::{
        Alert, CAUSE, CHECK_DOWN, DESCRIPTION, INCIDENT_TEXT, NODE_LOST, NOW_DOWN, SINCE, SUMMARY,
        TARGET_DOWN, WORKLOAD_DEGRADED, label,
    },
    findings::Findings,
    ledger::Ledger,
    rules::{Rules, Service},
};
use crate::messages::{Account, inert, whole_seconds};

/// What decides about the alerts of one service.
#[derive(Debug)]
pub(super) struct Context<'a> {
    pub(super) name: &'a ServiceName,
    pub(super) service: Service<'a>,
    pub(super) ledger: &'a Ledger,
    pub(super) rules: &'a Rules,
    pub(super) accounts: &'a Accounts,
    pub(super) now: Timestamp,
}

impl Context<'_> {
    /// Withholds the alerts that may not begin, keeps the pages that go on, and adds labels and annotations.
    ///
    /// If the findings `have_recovered` checks, they take these as critical, only so that their alerts can be ended.
    pub(super) fn apply(&self, findings: &mut Findings, have_recovered: bool) {
        self.add_updates(findings);
        findings.firing.retain(|alert| {
            let is_unverified = findings.unverified.contains(&alert.labels);
            if self.ledger.knows(self.name, &alert.labels) {
                // A page that is not verified keeps what it has said.
                return !(alert.is_page() && is_unverified);
            }
            !is_of_outage(alert) || self.may_begin(alert, is_unverified, have_recovered)
        });
        self.keep_pages(findings);
        self.keep_flapping(findings);
        self.label_pages(findings);
        self.add_profile(findings);
        self.explain(findings);
    }

    /// Gives the alerts about an outage the cause of their service's failure, and the words for its incident.
    fn explain(&self, findings: &mut Findings) {
        let Some(failure) = &self.service.state.failure else { return };
        let said = [
            (CAUSE, failure.cause.clone()),
            (SINCE, whole_seconds(failure.outline.since)),
            ("incident", failure.outline.incident.clone()),
        ];
        let account = self.accounts.of(&failure.outline.incident);
        for alert in findings.firing.iter_mut().filter(|alert| is_of_outage(alert)) {
            alert.annotations.extend(said.clone().map(|(key, value)| (key.to_owned(), value)));
            let firing = &self.service.state.firing;
            if alert.is_page() && firing.since > 0 {
                alert.annotations.insert(SINCE.to_owned(), whole_seconds(firing.began()));
            }
            // The description of a stated verdict has its cause already.
            if !alert.is_stated() && !failure.cause.is_empty() {
                let description = inert(&with_cause(alert, &failure.cause));
                alert.annotations.insert(DESCRIPTION.to_owned(), description);
            }
            // A ticket must not read like the page for another service, or be about more than its target.
            let applies =
                |account: &&Account| alert.is_page() || (alert.is_stated() && account.is_single);
            if let Some(Account { title, text, .. }) = account.filter(applies) {
                alert.annotations.insert(SUMMARY.to_owned(), title.clone());
                alert.annotations.insert(INCIDENT_TEXT.to_owned(), text.clone());
            }
        }
    }

    /// Keeps the alert about a target that has relapsed until that has been well for five minutes, as a chat's ticket stays.
    fn keep_flapping(&self, findings: &mut Findings) {
        let relapsed: BTreeSet<_> = self.ledger.relapsed(self.name).collect();
        // An alert that outlasted a page would no longer be inhibited by it.
        if relapsed.is_empty() || self.service.state.page.is_firing() {
            return;
        }
        for check in self.service.instances.iter().flat_map(|view| &view.checks) {
            let stats = check.slot.read_numbers();
            let is_recent = |at: Timestamp| !has_passed(at.millis(), RELAPSE, self.now.millis());
            if stats.status != Status::Maintenance && stats.changed.is_some_and(is_recent) {
                let labels = self.rules.template.labels(TARGET_DOWN, check);
                findings.undecided.extend(relapsed.get(&labels).map(|labels| Arc::clone(labels)));
            }
        }
    }

    /// Whether a new alert about an outage may enter the ledger.
    ///
    /// One that `is_unverified` is not sent. Another daemon may have sent it, so it must be known here to be ended.
    fn may_begin(&self, alert: &Alert, is_unverified: bool, has_recovered: bool) -> bool {
        let state = self.service.state;
        match &state.failure {
            // The next sample will say more, unless the failure is over.
            None => is_unverified && has_recovered && !state.is_covered,
            // A daemon that sends no pages cannot know whether the dependency has one.
            Some(failure) if failure.follows.is_some() && !self.rules.check_down => false,
            Some(_) if alert.is_page() => {
                !state.is_page_withheld() && (state.page == Page::Open || is_unverified)
            }
            Some(_)
                if label(&alert.labels, "alertname") == TARGET_DOWN
                    && self.page_replaces_tickets() =>
            {
                false
            }
            Some(_) => state.may_begin_ticket(),
        }
    }

    /// Whether the settings leave out the alerts about targets, since a page of this daemon fires or is about to.
    fn page_replaces_tickets(&self) -> bool {
        let Rules { check_down, target_down_with_page, .. } = self.rules;
        *check_down && !target_down_with_page && self.service.state.page != Page::Quiet
    }

    /// Gives all alerts the labels, the description and the runbook of their service.
    fn add_profile(&self, findings: &mut Findings) {
        let Service { profile, state, instances, .. } = self.service;
        let profile = match profile {
            Some(profile) => Some(profile.clone()),
            // A certificate can be due before its service has been sampled.
            None if state.failure.is_none() && !findings.firing.is_empty() => {
                let metadata = instances.iter().map(|view| &*view.instance.meta);
                Profile::of_all(metadata, &self.rules.template.label_keys)
            }
            None => None,
        };
        let Profile { labels, description, runbook_url, .. } = profile.unwrap_or_default();
        let first_page = self.ledger.pages(self.name).next();
        let said = [("service_description", description), ("service_runbook_url", runbook_url)];
        for alert in &mut findings.firing {
            let service_labels = match first_page {
                // A further page of a service joins its first, also if the labels have changed since.
                Some(page) if alert.is_page() => &page.service_labels,
                Some(_) | None => &labels,
            };
            alert.service_labels.clone_from(service_labels);
            for (name, text) in &said {
                if let Some(text) = text {
                    alert.annotations.insert((*name).to_owned(), text.to_string());
                }
            }
        }
    }

    /// Gives the pages of services with a common cause the label that groups them. A further page of a service
    /// joins its first.
    fn label_pages(&self, findings: &mut Findings) {
        let first = self.ledger.pages(self.name).next();
        let incident = first.map_or(&self.service.state.firing.group, |page| &page.incident);
        let pages = findings.firing.iter_mut().filter(|alert| alert.is_page());
        for page in pages {
            page.incident.clone_from(incident);
        }
    }
}

/// The description of an alert whose service fails for this `cause`.
fn with_cause(alert: &Alert, cause: &str) -> String {
    let annotation = |name: &str| alert.annotations.get(name).map_or("", String::as_str);
    if !alert.is_page() || alert.labels.contains_key(NOW_DOWN) {
        return format!("{} Cause: {cause}", annotation(DESCRIPTION));
    }
    // The cause counts the instances, as the page's own words would.
    match annotation("detail") {
        "" => cause.to_owned(),
        detail => format!("{cause}. {detail}"),
    }
}

fn is_of_outage(alert: &Alert) -> bool {
    matches!(
        label(&alert.labels, "alertname"),
        CHECK_DOWN | TARGET_DOWN | WORKLOAD_DEGRADED | NODE_LOST
    )
}
