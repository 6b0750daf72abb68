//! An alert, and its form in Alertmanager's API.

use std::{collections::BTreeMap, sync::Arc};

use serde::Serialize;

use crate::model::clock::Timestamp;

/// What identifies an alert. Sets of labels are ordered by `alertname` before anything that varies,
/// which puts `RollcallCheckDown` ahead of `RollcallTargetDown`.
pub(super) type Labels = Arc<BTreeMap<String, String>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Alert {
    pub(super) labels: Labels,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) link: Option<String>,
    pub(super) since: Timestamp,
    /// When it was resolved.
    pub(super) ended: Option<Timestamp>,
    /// Whether it is about a shared check, for which another daemon may be responsible later.
    pub(super) is_shared: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Postable<'a> {
    labels: &'a BTreeMap<String, String>,
    annotations: &'a BTreeMap<String, String>,
    starts_at: String,
    ends_at: String,
    #[serde(rename = "generatorURL", skip_serializing_if = "Option::is_none")]
    generator_url: Option<&'a str>,
}

impl Alert {
    pub(super) fn severity(&self) -> &str {
        self.labels.get("severity").map_or("", String::as_str)
    }

    /// The alert as it is posted. If it fires, Alertmanager is to believe that until `expiry`.
    pub(super) fn postable(&self, expiry: Timestamp) -> Postable<'_> {
        let end = self.ended.unwrap_or(expiry);
        Postable {
            labels: &self.labels,
            annotations: &self.annotations,
            // An alert that ends before it starts is refused, and the clock may have been set back.
            starts_at: self.since.min(end).to_string(),
            ends_at: end.to_string(),
            generator_url: self.link.as_deref(),
        }
    }
}
