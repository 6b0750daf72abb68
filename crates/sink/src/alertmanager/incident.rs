//! What the incident of a service does to its alerts: it gives them their cause, or keeps them from beginning.
//! An alert that fires goes on.

use rollcall_judge::page::Page;
use rollcall_model::ServiceName;
use rollcall_monitor::profiles::Profile;

use super::{
    alert::{Alert, CAUSE, CHECK_DOWN, NODE_LOST, TARGET_DOWN, WORKLOAD_DEGRADED, label},
    findings::Findings,
    ledger::Ledger,
    rules::{Rules, Service},
};
use crate::messages::whole_seconds;

/// What decides about the alerts of one service.
#[derive(Debug)]
pub(super) struct Context<'a> {
    pub(super) name: &'a ServiceName,
    pub(super) service: Service<'a>,
    pub(super) ledger: &'a Ledger,
    pub(super) rules: &'a Rules,
}

impl Context<'_> {
    /// If the findings `have_recovered` checks, they take these as critical, only so that their alerts can be ended.
    pub(super) fn apply(&self, findings: &mut Findings, have_recovered: bool) {
        self.add_updates(findings);
        findings.firing.retain(|alert| {
            let is_unverified = findings.unverified.contains(&alert.labels);
            if self.ledger.knows(self.name, &alert.labels) {
                // It keeps what it has said.
                return !(alert.is_page() && is_unverified);
            }
            !is_of_outage(alert) || self.may_begin(alert, is_unverified, have_recovered)
        });
        self.keep_pages(findings);
        self.label_pages(findings);
        self.add_profile(findings);
        let Some(failure) = &self.service.state.failure else { return };
        let said = [
            (CAUSE, failure.cause.clone()),
            ("since", whole_seconds(failure.outline.since)),
            ("incident", failure.outline.incident.clone()),
        ];
        for alert in findings.firing.iter_mut().filter(|alert| is_of_outage(alert)) {
            alert.annotations.extend(said.clone().map(|(key, value)| (key.to_owned(), value)));
        }
    }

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
            Some(_) => state.may_begin_ticket(),
        }
    }

    /// Gives all alerts the labels, the description and the runbook of their service.
    fn add_profile(&self, findings: &mut Findings) {
        let Service { profile, state, instances, .. } = self.service;
        // A certificate can be due before its service has been sampled.
        let unsampled = || {
            let all =
                instances.iter().filter(|_| state.failure.is_none() && !findings.firing.is_empty());
            Profile::of_all(all.map(|it| &*it.instance.meta), &self.rules.template.label_keys)
        };
        let Profile { labels, description, runbook_url, .. } =
            profile.cloned().or_else(unsampled).unwrap_or_default();
        let of_page = self.ledger.pages(self.name).next().map(|it| &it.service_labels);
        let said = [("service_description", description), ("service_runbook_url", runbook_url)];
        for alert in &mut findings.firing {
            alert.service_labels.clone_from(of_page.filter(|_| alert.is_page()).unwrap_or(&labels));
            let said = said
                .iter()
                .filter_map(|(name, it)| Some(((*name).to_owned(), it.as_ref()?.to_string())));
            alert.annotations.extend(said);
        }
    }

    /// Gives the pages of services with a common cause the label that groups them. A further page of a service
    /// joins its first. Lost nodes have a route of their own.
    fn label_pages(&self, findings: &mut Findings) {
        let first = self.ledger.pages(self.name).next();
        let incident = first.map_or(&self.service.state.firing.group, |it| &it.incident);
        let pages = findings.firing.iter_mut().filter(|it| it.is_page());
        for page in pages.filter(|it| label(&it.labels, "alertname") == CHECK_DOWN) {
            page.incident.clone_from(incident);
        }
    }
}

fn is_of_outage(alert: &Alert) -> bool {
    matches!(
        label(&alert.labels, "alertname"),
        CHECK_DOWN | TARGET_DOWN | WORKLOAD_DEGRADED | NODE_LOST
    )
}
