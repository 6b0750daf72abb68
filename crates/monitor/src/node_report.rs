//! What an agent tells the hub: its critical checks, as JSON in an annotation of its node's Lease.
//!
//! Many operators may read Leases, so it has no text from targets but the names of components. Agents and hubs of
//! different releases read each other's: a new field needs a default.

use std::time::Duration;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::profiles::Profile;
use crate::{judge::incident::Millis, model::closed_set};

pub(crate) const ANNOTATION: &str = "rollcall.dev/report";

/// Most bytes of one. All annotations of an object together may have twice as many.
pub(crate) const MAX_SIZE: usize = 128 << 10;

/// How often one that is not empty is written again, and after how long the hub ignores it.
pub(crate) const RENEW_EVERY: Duration = Duration::from_secs(60);
pub(crate) const MAX_AGE: Millis = 3 * 60_000;

/// The [`Entry::uid`] of the checks that are a [`Path`].
pub(crate) const OWN_NODE: &str = "(node)";

/// Most components of an entry, and most bytes of the name of one.
pub(crate) const MAX_COMPONENTS: usize = 3;
const MAX_COMPONENT: usize = 40;

closed_set! {
    /// What every agent checks for the pods of its node. The first explains the second.
    pub(crate) Path {
        Services = "services",
        Dns = "dns",
    }
}

/// Whether this is only a name, and so may be in a report.
pub(crate) fn is_component(name: &str) -> bool {
    (1..=MAX_COMPONENT).contains(&name.len())
        && name.chars().all(|it| it.is_alphanumeric() || " ./_-".contains(it))
}

/// Of which failures of an agent a hub tells people. The agent tells of the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    None,
    /// Those of kubelet's probes, which the hub sees without a report.
    KubeletsProbes,
    All,
}

closed_set! {
    /// Why a report is ignored, or an entry of it.
    pub(crate) Flaw {
        Malformed = "malformed",
        Oversized = "oversized",
        Old = "old",
        /// It is about a pod of another node, or a target that other agents probe.
        Foreign = "foreign",
        /// There is no such object, or it has no such check.
        Unknown = "unknown",
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeReport {
    /// When it was written.
    pub(crate) at: Millis,
    pub(crate) critical: Vec<Entry>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// That of the pod, Service, Ingress or route; the id of a configured instance; or [`OWN_NODE`].
    pub(crate) uid: ArcStr,
    pub(crate) check: ArcStr,
    pub(crate) since: Millis,
    /// The name of a `Reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<ArcStr>,
    /// The status of an HTTP response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<u16>,
    /// Whether the check has ever passed for an agent of this node.
    #[serde(default)]
    pub(crate) has_passed: bool,
    /// Those that the response calls failing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) components: Vec<ArcStr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) configured: Option<Configured>,
}

/// What the hub has to know of an instance from the agents' configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Configured {
    pub(crate) service: ArcStr,
    /// How many instances of that service the agents share.
    pub(crate) instances: u16,
    /// That of the check, in milliseconds.
    pub(crate) interval: u32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) tags: Vec<ArcStr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) depends_on: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) notify_after: Option<String>,
    #[serde(skip_serializing_if = "Profile::is_empty")]
    pub(crate) profile: Profile,
}

impl NodeReport {
    pub(crate) fn parse(text: &str) -> Result<Self, Flaw> {
        if text.len() > MAX_SIZE {
            return Err(Flaw::Oversized);
        }
        serde_json::from_str(text).map_err(|_| Flaw::Malformed)
    }

    /// Leaves out descriptions and runbooks, and then the latest failures, until it fits.
    pub(crate) fn into_text(mut self) -> String {
        self.critical.sort_by_key(|it| it.since);
        loop {
            let text = serde_json::to_string(&self).expect("it is JSON");
            if text.len() <= MAX_SIZE {
                return text;
            }
            let mut has_shrunk = false;
            for Configured { profile, .. } in
                self.critical.iter_mut().flat_map(|it| &mut it.configured)
            {
                has_shrunk |= profile.description.take().or(profile.runbook_url.take()).is_some();
            }
            if !has_shrunk {
                self.critical.truncate(self.critical.len() * 9 / 10);
            }
        }
    }

    /// One from the future would never become old.
    pub(crate) const fn is_old(&self, now: Millis) -> bool {
        self.at.abs_diff(now) > MAX_AGE.unsigned_abs()
    }
}
