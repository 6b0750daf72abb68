//! What the incident of a service does to its alerts: it gives them their cause, or keeps them from
//! beginning. An alert that fires goes on.

use std::time::Duration;

use super::{
    alert::{Alert, CAUSE, CHECK_DOWN, TARGET_DOWN, label},
    findings::Findings,
    ledger::Ledger,
};
use crate::{
    judge::incident::dependencies,
    model::{ServiceName, clock::Timestamp},
    monitor::{checks::InstanceView, incidents::Incidents, services},
    sink::messages::whole_seconds,
};

/// For how long alerts that an incident could withhold wait for it to open.
const SAMPLE_WAIT: Duration = services::MAX_PAUSE.saturating_add(Duration::from_secs(2));

/// For how long others wait for their cause. Alertmanager does not notify again for an annotation.
const CAUSE_WAIT: Duration = Duration::from_secs(5);

/// How long ago an alert that was withheld may have begun. Alertmanager skips `group_wait` for an old
/// one, and a ticket would then overtake the page that mutes it.
const MAX_AGE: Duration = Duration::from_secs(15);

/// What decides about the alerts of one service.
#[derive(Debug)]
pub(super) struct Context<'a> {
    pub(super) service: &'a ServiceName,
    pub(super) instances: &'a [InstanceView],
    pub(super) incidents: &'a Incidents,
    pub(super) ledger: &'a Ledger,
    /// Whether this daemon sends pages, and not only warnings.
    pub(super) pages: bool,
    pub(super) was_withheld: bool,
    /// Whether the findings take recovered checks as critical, only so that their alerts can be ended.
    pub(super) is_for_ends: bool,
    pub(super) now: Timestamp,
}

impl Context<'_> {
    /// Returns whether an alert is withheld.
    pub(super) fn apply(&self, findings: &mut Findings) -> bool {
        let present = self.incidents.present();
        let standing = present.standings.get(self.service.as_str());
        let withholds = match standing {
            // A dependency stands for it only with a page.
            Some(it) => {
                let is_told = |root: &str| !(self.pages && self.ledger.only_warns_of(root));
                it.is_muted
                    || !it.awaited_dependencies.is_empty()
                    || it.follows.as_deref().is_some_and(is_told)
            }
            None => self.awaits_sample(findings),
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
        if self.was_withheld {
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
        findings.firing.len() < before
    }

    /// Whether the service has only just failed, and the next sample will say more about it.
    fn awaits_sample(&self, findings: &Findings) -> bool {
        let depends = |view: &InstanceView| view.instance.meta.get(dependencies::KEY).is_some();
        let wait = if self.incidents.mutes.concern(self.service.as_str())
            || self.instances.iter().any(depends)
        {
            SAMPLE_WAIT
        } else if self.incidents.present().is_sampled {
            CAUSE_WAIT
        } else {
            return false;
        };
        let first =
            findings.firing.iter().filter(|it| is_of_outage(it)).map(|it| it.since_ms).min();
        first.is_some_and(|since| u128::from(self.now.millis().abs_diff(since)) < wait.as_millis())
    }
}

fn is_of_outage(alert: &Alert) -> bool {
    matches!(label(&alert.labels, "alertname"), CHECK_DOWN | TARGET_DOWN)
}
