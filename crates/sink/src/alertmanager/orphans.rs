//! Ends the alerts that a predecessor of an authority has sent, and that it does not know of.
//!
//! The alerts for stated verdicts are valid for a day. If the authority's state is lost, or a replica of Alertmanager
//! misses an end, one goes on firing, and the next outage of its service would page nobody. So the daemon asks what
//! Alertmanager holds.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde::Deserialize;

use rollcall_judge::alarm::Alarm;
use rollcall_model::{clock::Timestamp, compact::Pairs};
use rollcall_monitor::authority::Authority;

use super::{
    alert::{Alert, DAEMON, INCIDENT, ISSUER},
    template::Template,
};

/// After so many repetitions have been missed, nobody is sending an alert.
pub(super) const MISSED_REPETITIONS: u32 = 4;

/// The parameter that keeps other people's alerts out of the list.
pub(super) const FILTER: (&str, &str) =
    ("filter", r#"alertname=~"Rollcall(CheckDown|WorkloadDegraded|NodeLost)""#);

/// An alert that an Alertmanager holds.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Listed {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    starts_at: String,
    updated_at: String,
}

impl Listed {
    /// Whether nobody has sent it for so long.
    pub(super) fn is_orphan(&self, silence: Duration, now: Timestamp) -> bool {
        Timestamp::parse(&self.updated_at).is_some_and(|updated| now.since(updated) >= silence)
    }

    /// The end of this alert, if it is one of this authority, and its service has recovered or is gone. Another
    /// cluster's may have the same labels, or the same id if the two share a certificate authority.
    pub(super) fn end(
        mut self,
        authority: &dyn Authority,
        template: &Template,
        now: Timestamp,
    ) -> Option<Arc<Alert>> {
        let is_own = self.annotations.get(ISSUER).is_some_and(|issuer| *issuer == *authority.id())
            && template.has_configured(&self.labels);
        if !is_own || !authority.is_in_charge() {
            return None;
        }
        let worst = authority
            .rulings(self.labels.get("service_name")?)
            .first()
            .and_then(|ruling| ruling.alarm);
        let [daemon, incident] =
            [DAEMON, INCIDENT].map(|name| self.labels.remove(name).map(Into::into));
        let alert = Alert {
            labels: Arc::new(self.labels),
            daemon,
            incident,
            service_labels: Pairs::default(),
            annotations: self.annotations,
            link: None,
            since_ms: Timestamp::parse(&self.starts_at)?.millis(),
            ended_ms: None,
            is_shared: false,
        };
        let is_over = match worst {
            None => true,
            Some(Alarm::Ticket) => alert.is_page(),
            Some(Alarm::Page) => false,
        };
        is_over.then(|| alert.ended(now))
    }
}
