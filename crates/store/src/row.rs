//! The rows of the store.
//!
//! These types are also the format of the store's files: new fields need a default, and fields that
//! were removed are ignored when reading older files. Other layers convert rows to domain types.

use std::{collections::BTreeMap, ops::Deref, sync::Arc};

use arcstr::ArcStr;
use ecow::EcoString;
use serde::{Deserialize, Serialize};

use rollcall_model::{clock::Timestamp, closed_set, compact::Pairs, verbatim};

mod form;
mod kind;
mod remarks;

pub use kind::{Key, Row};
pub use remarks::Remarks;

/// The sequence number of a committed change. It starts at 1 and only grows, even across restarts.
pub type Index = u64;

/// Strings by name.
pub type Map = Pairs;

/// When a row was created and last changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Stamp {
    /// The index of the change that created it.
    #[serde(rename = "c")]
    pub create: Index,
    /// The index of the last change to it.
    #[serde(rename = "m")]
    pub modify: Index,
}

/// Who is responsible for a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Origin {
    /// The configuration. Rows it no longer contains are removed.
    Config,
    /// A client that registered it with this daemon.
    Agent,
    /// A client that wrote it to the catalog. This daemon neither probes it nor lets it expire.
    #[default]
    Catalog,
}

impl Origin {
    /// Whether Consul's agent endpoints show the row.
    pub const fn is_local(self) -> bool {
        !matches!(self, Self::Catalog)
    }
}

/// A machine, or whatever is registered as one.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    /// Unique, ignoring case.
    pub name: ArcStr,
    /// A UUID, or empty.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub id: ArcStr,
    /// A host name or an IP address.
    pub address: ArcStr,
    /// Further addresses by kind, if any were given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tagged_addresses: Option<Map>,
    /// Metadata, if any was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meta: Option<Map>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// How much traffic an instance should get, depending on its status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Weights {
    /// Weight while passing.
    pub passing: u32,
    /// Weight while in warning.
    pub warning: u32,
}

impl Default for Weights {
    fn default() -> Self {
        Self { passing: 1, warning: 1 }
    }
}

/// An address with a port.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct TaggedAddress {
    /// A name or an IP address.
    pub address: ArcStr,
    /// Zero if unknown.
    pub port: u16,
}

/// Attributes that few instances have.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Extras {
    /// Further addresses by kind.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tagged_addresses: BTreeMap<ArcStr, TaggedAddress>,
    /// The role in a service mesh; empty for a plain service.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub kind: ArcStr,
    /// The Unix socket it listens on.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub socket_path: ArcStr,
    /// Service mesh settings, kept as given.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "verbatim::optional")]
    pub proxy: Option<serde_json::Value>,
    /// Service mesh settings, kept as given.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "verbatim::optional")]
    pub connect: Option<serde_json::Value>,
    /// The location (region and zone), kept as given.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "verbatim::optional")]
    pub locality: Option<serde_json::Value>,
    /// Whether tags may be changed through the catalog.
    pub enable_tag_override: bool,
    /// Whether it is a proxy that was registered along with its service, and goes with it.
    pub is_sidecar: bool,
    /// A hash of the token used for the registration; zero if there was none.
    pub token: u64,
}

/// What instances of a service have in common. Equal shapes are shared between rows.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ServiceShape {
    /// The node it is on.
    pub node: ArcStr,
    /// The service's name.
    pub name: ArcStr,
    /// Tags, in the order given.
    pub tags: Arc<[ArcStr]>,
    /// How much traffic it should get.
    pub weights: Weights,
    /// Attributes that few instances have.
    pub extras: Option<Box<Extras>>,
    /// Who is responsible for it.
    pub origin: Origin,
}

/// An instance of a service on a node.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Service {
    /// Unique on its node.
    pub id: ArcStr,
    /// The address it listens on; empty if it is the node's. An IPv4 address needs no allocation.
    pub address: EcoString,
    /// Zero if there is none.
    pub port: u16,
    /// Metadata, shared with the check table.
    pub meta: Arc<Map>,
    /// When it was created and last changed.
    pub stamp: Stamp,
    /// What it has in common with other instances, accessible through `Deref`.
    pub shape: Arc<ServiceShape>,
}

impl Deref for Service {
    type Target = ServiceShape;

    fn deref(&self) -> &ServiceShape {
        &self.shape
    }
}

impl Service {
    /// The same instance on another node.
    #[must_use]
    pub fn on(mut self, node: &ArcStr) -> Self {
        Arc::make_mut(&mut self.shape).node = node.clone();
        self
    }
}

/// The published status of a check, as consumers see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Health {
    /// The target is healthy.
    Passing,
    /// The target can be used but needs attention.
    Warning,
    /// The target must not be used.
    #[default]
    Critical,
    /// Any other word that a client wrote to the catalog: [`CheckShape::word`].
    Other,
}

impl From<&str> for Health {
    fn from(word: &str) -> Self {
        match word {
            "passing" => Self::Passing,
            "warning" => Self::Warning,
            "critical" | "" => Self::Critical,
            _ => Self::Other,
        }
    }
}

/// What checks of the same kind have in common. Equal shapes are shared between rows.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct CheckShape {
    /// The node it is on.
    pub node: ArcStr,
    /// A human-readable name.
    pub name: ArcStr,
    /// The check's id in the scheduler, unique within its instance; empty if it does not run here.
    pub run: ArcStr,
    /// Notes for humans; never changed by results.
    pub notes: ArcStr,
    /// The status of a check that is [`Health::Other`]. Otherwise empty, unless the daemon records here
    /// that the output ends with remarks of its own.
    pub word: ArcStr,
    /// The type of check, as Consul names it.
    pub kind: ArcStr,
    /// The time between runs in Go's duration format; empty if there is none.
    pub interval: ArcStr,
    /// The timeout of a run, in the same format.
    pub timeout: ArcStr,
    /// Seconds in critical state after which the instance is deregistered; zero for never.
    pub deregister_after: u32,
    /// Who is responsible for it.
    pub origin: Origin,
}

/// A check of an instance or of a node, with its published status.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Check {
    /// Unique on its node.
    pub id: ArcStr,
    /// The id of the instance it belongs to; empty if it belongs to the node.
    pub service: ArcStr,
    /// The published status.
    pub status: Health,
    /// Whether the status is based on a result; if not, it is the one given at registration.
    pub judged: bool,
    /// When the check got this status, in milliseconds since the Unix epoch.
    pub since: i64,
    /// The output of the last result.
    pub output: ArcStr,
    /// The registration as JSON. For checks of this daemon, it serves to run them again after a
    /// restart; for those in the catalog, only to show it. Empty for checks from the configuration,
    /// which is read again.
    pub definition: ArcStr,
    /// When it was created and last changed.
    pub stamp: Stamp,
    /// What it has in common with other checks, accessible through `Deref`.
    pub shape: Arc<CheckShape>,
}

impl Deref for Check {
    type Target = CheckShape;

    fn deref(&self) -> &CheckShape {
        &self.shape
    }
}

impl CheckShape {
    /// The status of a check with this shape as Consul writes it.
    pub(super) fn word_for(&self, status: Health) -> &str {
        match status {
            Health::Passing => "passing",
            Health::Warning => "warning",
            Health::Critical => "critical",
            Health::Other => &self.word,
        }
    }

    /// The status that a client wrote, which can be any word.
    #[must_use]
    pub fn with_status(mut self, word: &str) -> (Self, Health) {
        let status = Health::from(word);
        if status == Health::Other {
            self.word = word.into();
        }
        (self, status)
    }
}

impl Check {
    /// The same check on another node.
    #[must_use]
    pub fn on(mut self, node: &ArcStr) -> Self {
        Arc::make_mut(&mut self.shape).node = node.clone();
        self
    }

    /// The same check with another id in the scheduler.
    #[must_use]
    pub fn run_as(mut self, run: ArcStr) -> Self {
        Arc::make_mut(&mut self.shape).run = run;
        self
    }

    /// The status as Consul writes it.
    pub fn status(&self) -> &str {
        self.word_for(self.status)
    }

    /// When the check got its status.
    pub const fn since(&self) -> Timestamp {
        Timestamp::from_millis(self.since)
    }
}

/// A key and its value.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Pair {
    /// The key.
    pub key: ArcStr,
    /// The value.
    #[serde(with = "super::wire::base64_bytes")]
    pub value: Arc<[u8]>,
    /// An arbitrary number that belongs to the client.
    pub flags: u64,
    /// The session that holds the key as a lock; empty if there is none.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub session: ArcStr,
    /// How often the key has been acquired as a lock.
    pub lock_index: u64,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

closed_set! {
    /// What happens to a session's locks when it ends.
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub Behavior {
        /// They are released.
        #[default]
        Release = "release",
        /// Their keys are deleted.
        Delete = "delete",
    }
}

/// A lease that a client's locks depend on.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Session {
    /// A UUID.
    pub id: ArcStr,
    /// A human-readable name.
    pub name: ArcStr,
    /// The node it is bound to: the session ends if the node is deregistered.
    pub node: ArcStr,
    /// Checks of that node. The session ends if one of them turns critical or disappears.
    pub node_checks: Vec<ArcStr>,
    /// Checks of instances on that node, with the same effect.
    pub service_checks: Vec<ArcStr>,
    /// Checks of either kind, given in a deprecated field, with the same effect.
    pub checks: Vec<ArcStr>,
    /// How long its locks cannot be acquired after it has ended, in nanoseconds.
    pub lock_delay: u64,
    /// What happens to its locks when it ends.
    pub behavior: Behavior,
    /// The time to live, as given; empty if the session lasts until it is destroyed.
    pub ttl: ArcStr,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

impl Session {
    /// The ids of all checks that it is bound to.
    pub fn all_checks(&self) -> impl Iterator<Item = &ArcStr> {
        self.node_checks.iter().chain(&self.service_checks).chain(&self.checks)
    }
}

/// An instance that was deregistered for being critical too long, kept so that it can be restored.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Tombstone {
    /// The instance.
    pub service: Service,
    /// Its checks.
    pub checks: Vec<Check>,
    /// When it was deregistered, in milliseconds since the Unix epoch.
    pub at: i64,
    /// Whether it has been restored. Only releases up to 0.4 keep such a row.
    pub is_spent: bool,
    /// When the row was created and last changed.
    pub stamp: Stamp,
}

/// An internal value that the daemon stores under a name, such as the id of its node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Note {
    /// Words separated by slashes; the first one is the kind of note.
    pub name: ArcStr,
    /// The value.
    pub text: ArcStr,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// A node's network coordinate, from which the latency to other nodes can be estimated (Vivaldi,
/// Dabek et al. 2004). Stored as the node reported it.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Coordinate {
    /// The node.
    pub node: ArcStr,
    /// The network segment it applies to; usually empty.
    pub segment: ArcStr,
    /// The Euclidean part, in seconds.
    pub vec: Vec<f64>,
    /// How uncertain the coordinate is; smaller is better.
    pub error: f64,
    /// A correction added to estimates, in seconds.
    pub adjustment: f64,
    /// The latency of the node's own link, in seconds.
    pub height: f64,
    /// When it was created and last changed.
    pub stamp: Stamp,
}
