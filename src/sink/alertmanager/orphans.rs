//! Ends the alerts that an earlier hub has sent, and this one does not know of.
//!
//! A hub's alerts are valid for a day. If its state is lost, or a replica of Alertmanager misses an end, one goes on
//! firing, and the next outage of its workload would page nobody. So the leader asks what Alertmanager holds.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde::Deserialize;

use super::{
    alert::{Alert, DAEMON, HUB_ABSENCE, INCIDENT},
    template::Template,
    workloads,
};
use crate::{
    judge::workload::Condition,
    model::clock::Timestamp,
    monitor::hub::{Hub, Role},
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
    ends_at: String,
}

impl Listed {
    /// Whether a hub has sent it, and none has for so long. Those of Prometheus' rules are valid only for minutes.
    pub(super) fn is_orphan(&self, silence: Duration, now: Timestamp) -> bool {
        moment(&self.updated_at).zip(moment(&self.ends_at)).is_some_and(|(updated, ends)| {
            now.since(updated) >= silence && ends.since(updated) > HUB_ABSENCE / 2
        })
    }

    /// Its end, if this hub would give an alert exactly these labels, and finds its trouble over. Any other may be
    /// that of another cluster.
    pub(super) fn end(
        mut self,
        hub: &Hub,
        template: &Template,
        now: Timestamp,
    ) -> Option<Arc<Alert>> {
        if hub.role != Role::Leader || hub.is_outdated {
            return None;
        }
        let [daemon, incident] =
            [DAEMON, INCIDENT].map(|it| self.labels.remove(it).map(Into::into));
        let worst = hub.of(self.labels.get("service_name")?).first()?;
        let (page, ticket) = workloads::alerts(template, worst, now);
        let over = match worst.verdict.condition {
            Condition::Fine => vec![page, ticket],
            Condition::Degraded => vec![page],
            Condition::Down => Vec::new(),
        };
        let own = over.into_iter().find(|it| *it.labels == self.labels && it.daemon == daemon)?;
        let since_ms = moment(&self.starts_at)?.millis();
        Some(Alert { incident, since_ms, annotations: self.annotations, ..own }.ended(now))
    }
}

fn moment(text: &str) -> Option<Timestamp> {
    Some(Timestamp::from_millis(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()))
}
