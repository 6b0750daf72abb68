//! What an agent tells the hub: its critical checks, as JSON in an annotation of its node's Lease.
//!
//! Many operators may read Leases, so it has no text from targets but the names of components. Agents and hubs of
//! different releases read each other's: a new field needs a default.

use std::{net::SocketAddr, time::Duration};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::incident::Millis;
use rollcall_model::closed_set;

use super::profiles::Profile;

pub const ANNOTATION: &str = "rollcall.dev/report";

/// Most bytes of one. All annotations of an object together may have twice as many.
pub const MAX_SIZE: usize = 128 << 10;

/// How often one that is not empty is written again, and after how long the hub ignores it.
pub const RENEW_EVERY: Duration = Duration::from_secs(60);
pub const MAX_AGE: Millis = 3 * 60_000;

/// The [`Entry::uid`] of the checks that are a [`Path`].
pub const OWN_NODE: &str = "(node)";

/// The [`Entry::uid`] for the agent of another node that has fallen silent. The [`Entry::check`] is that node's name.
pub const PEER: &str = "(peer)";

/// Most components of an entry, and most bytes of the name of one.
pub const MAX_COMPONENTS: usize = 3;
const MAX_COMPONENT: usize = 40;

closed_set! {
    /// What every agent checks for the pods of its node. The first explains the second.
    pub Path {
        Services = "services",
        Dns = "dns",
    }
}

/// Whether this is only a name, and so may be in a report.
pub fn is_component(name: &str) -> bool {
    (1..=MAX_COMPONENT).contains(&name.len())
        && name.chars().all(|it| it.is_alphanumeric() || " ./_-".contains(it))
}

/// Of which failures of an agent a hub tells people. The agent tells of the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    None,
    /// Those of kubelet's probes, which the hub sees without a report.
    KubeletsProbes,
    All,
}

closed_set! {
    /// Why a report is ignored, or an entry of it.
    pub Flaw {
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
pub struct NodeReport {
    /// When it was written.
    pub at: Millis,
    pub critical: Vec<Entry>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// That of the pod, Service, Ingress or route; the id of a configured instance; [`OWN_NODE`]; or [`PEER`].
    pub uid: ArcStr,
    pub check: ArcStr,
    pub since: Millis,
    /// The name of a `Reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<ArcStr>,
    /// The status of an HTTP response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// Whether the check has ever passed for an agent of this node.
    #[serde(default)]
    pub has_passed: bool,
    /// Those that the response calls failing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub components: Vec<ArcStr>,
    /// Where the host of an Ingress or a route has led.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<SocketAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configured: Option<Configured>,
}

/// What the hub has to know of an instance from the agents' configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Configured {
    pub service: ArcStr,
    /// How many instances of that service the agents share.
    pub instances: u16,
    /// That of the check, in milliseconds.
    pub interval: u32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<ArcStr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub depends_on: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notify_after: Option<String>,
    #[serde(skip_serializing_if = "Profile::is_empty")]
    pub profile: Profile,
}

impl NodeReport {
    pub fn parse(text: &str) -> Result<Self, Flaw> {
        if text.len() > MAX_SIZE {
            return Err(Flaw::Oversized);
        }
        serde_json::from_str(text).map_err(|_| Flaw::Malformed)
    }

    /// Leaves out descriptions and runbooks, and then the latest failures, until it fits.
    pub fn into_text(mut self) -> String {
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
    pub const fn is_old(&self, now: Millis) -> bool {
        self.at.abs_diff(now) > MAX_AGE.unsigned_abs()
    }
}
