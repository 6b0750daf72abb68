//! The verdict on a workload, a node or a target, and the evidence for it.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{Millis, closed_set};

use super::warning::Inquiry;
use crate::incident::IS_SUSPECT;

closed_set! {
    /// How something is doing, from best to worst. Degraded is a ticket, and down a page.
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub Condition {
        #[default]
        Fine = "fine",
        Degraded = "degraded",
        Down = "down",
    }
}

/// Numbers of pods. Missing pods count as starting or blocked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    pub wanted: usize,
    pub serving: usize,
    pub starting: usize,
    pub failing: usize,
    pub blocked: usize,
}

/// The conclusion about one workload, node or target.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Verdict {
    pub condition: Condition,
    /// Since when it is not fine. An outage is dated from the loss of its pods, however long it was waited out.
    pub since: Millis,
    /// Why it is not, or why no pod serves. While it recovers, this stays as it was.
    pub evidence: Evidence,
    /// Whether it keeps its condition only until the recovery has been proved.
    #[serde(skip)]
    pub is_recovering: bool,
    /// Whether it is meant to have no pod.
    #[serde(skip)]
    pub is_scaled_to_zero: bool,
    /// Whether it has served, and now no pod does. People see that at once, but it is fine while pods may yet start.
    #[serde(skip)]
    pub is_interrupted: bool,
    /// Whether it pages nobody although no pod may serve: nobody relies on it, it is new, or it has been down since
    /// long before the hub.
    #[serde(skip)]
    pub is_exempt: bool,
    #[serde(skip)]
    pub pods: Tally,
}

/// What people are told about a verdict.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The cause in words, which may [quote](crate::quote) other people.
    pub cause: String,
    /// The first of the pods that do not serve, and the nodes of those that have one.
    pub pods: Vec<ArcStr>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub nodes: BTreeMap<ArcStr, ArcStr>,
    /// The lost node that has taken pods with it.
    pub node: Option<ArcStr>,
    pub serving: usize,
    pub failing: usize,
    /// Whether agents have found a failure of it.
    pub is_reported: bool,
    /// Whether its newest revision fails in another way than an older one.
    pub has_failed_fix: bool,
    /// Whether the outage of something that it needs could explain it.
    pub may_follow: bool,
    pub example: Option<Example>,
    /// Where to look next. This and the link are only in reports.
    #[serde(skip)]
    pub hint: String,
    #[serde(skip)]
    pub link: Option<Link>,
    /// The Event that would explain more.
    #[serde(skip)]
    pub inquiry: Option<Inquiry>,
}

/// The pod that a cause is said of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Example {
    pub pod: ArcStr,
    pub node: Option<ArcStr>,
    pub log: Option<Log>,
}

/// The log that says more about a crash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(ArcStr, bool)", into = "(ArcStr, bool)")]
pub struct Log {
    /// The container that has crashed.
    pub container: ArcStr,
    /// Whether the container has been restarted, so that the crash is in the log of its previous run.
    pub is_previous: bool,
}

/// Ties an outage to others, which are then one incident if they are close in time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The service that has gone down first, which may be its own, or else a name that no service has.
    pub group: ArcStr,
    /// Such as `redis.shop went down`, if it only follows the others.
    pub summary: Option<ArcStr>,
}

impl Link {
    /// The link of an outage that follows something of which only such outages are evidence.
    pub fn suspecting(group: ArcStr, suspect: &str) -> Self {
        Self { group, summary: Some(arcstr::format!("{suspect}{IS_SUSPECT}")) }
    }

    pub(super) fn follows_known_outage(&self) -> bool {
        self.summary.as_ref().is_some_and(|summary| !summary.ends_with(IS_SUSPECT))
    }
}

impl Tally {
    /// How many pods are failing or blocked, including the missing ones that count as blocked.
    pub(super) const fn troubled(&self) -> usize {
        self.failing + self.blocked
    }
}

impl From<(ArcStr, bool)> for Log {
    fn from((container, is_previous): (ArcStr, bool)) -> Self {
        Self { container, is_previous }
    }
}

impl From<Log> for (ArcStr, bool) {
    fn from(log: Log) -> Self {
        (log.container, log.is_previous)
    }
}
