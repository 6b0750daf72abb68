//! Ends the alerts that an earlier hub has sent, and this one does not know of.
//!
//! A hub's alerts are valid for a day. If its state is lost, or a replica of Alertmanager misses an end, one goes on
//! firing, and the next outage of its workload would page nobody. So the leader asks what Alertmanager holds.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde::Deserialize;

use rollcall_judge::workload::Condition;
use rollcall_model::{clock::Timestamp, compact::Pairs};
use rollcall_monitor::hub::{Hub, Role};

use super::{
    alert::{Alert, DAEMON, HUB_ID, INCIDENT},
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

    /// Its end, if it is an alert of this hub, and its object has recovered or is gone. Another cluster's may have the
    /// same labels, or the same id if the two share a certificate authority.
    pub(super) fn end(
        mut self,
        hub: &Hub,
        template: &Template,
        now: Timestamp,
    ) -> Option<Arc<Alert>> {
        let is_own = self.annotations.get(HUB_ID).is_some_and(|it| *it == *hub.id)
            && template.has_configured(&self.labels);
        if !is_own || hub.role != Role::Leader || hub.is_outdated || hub.reports.is_none() {
            return None;
        }
        let worst = hub.of(self.labels.get("service_name")?).first();
        let [daemon, incident] =
            [DAEMON, INCIDENT].map(|it| self.labels.remove(it).map(Into::into));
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
        let is_over = match worst.map(|it| it.verdict.condition) {
            None | Some(Condition::Fine) => true,
            Some(Condition::Degraded) => alert.is_page(),
            Some(Condition::Down) => false,
        };
        is_over.then(|| alert.ended(now))
    }
}
