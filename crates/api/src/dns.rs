//! Service discovery over DNS, with Consul's names: `web.service.consul`.
//!
//! [`answer()`] does all the work and is pure: bytes in, bytes out. It sees services through the
//! trait [`Directory`], and receives time and randomness as arguments. It parses the query,
//! interprets its name (`name`), finds the records (`records`), follows names that lead back into
//! the zone (`alias`), and fits the records into what the client can receive (`reply`).
//! [`serve`] does the I/O over UDP and TCP.
//!
//! Only our own zone and reverse lookups are answered. Other DNS servers are never queried, and
//! nothing is cached. Names in other data centres are looked up through their HTTP API (`remote`).

use std::{collections::BTreeMap, fmt, net::IpAddr, str::FromStr, sync::Arc};

use arcstr::ArcStr;
use hickory_proto::rr::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, de::Error as _};

use rollcall_model::{
    compact::Pairs,
    duration::Period,
    section::{Flaw, Section, flaws},
};
use rollcall_probe::Host;

mod alias;
mod answer;
mod datagram;
mod name;
mod records;
pub mod registry;
mod remote;
mod reply;
pub mod serve;
#[cfg(test)]
mod tests;
mod zone;

pub use answer::{Answered, Incoming, Transport, answer};
pub use zone::Zone;

/// Settings of the DNS server.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The domain under which services and nodes are found.
    #[schemars(with = "String")]
    pub domain: Domain,
    /// A second domain with the same names. Default: none.
    #[schemars(with = "Option<String>")]
    pub alt_domain: Option<Domain>,
    /// Omits instances that are `warning`, in addition to those that are worse.
    pub only_passing: bool,
    /// TTL of records about nodes, in whole seconds.
    pub node_ttl: Period,
    /// TTL of records about services, in whole seconds, by the name of the service. A name may end
    /// in `*`; the longest match applies. Others: `0s`.
    pub service_ttl: BTreeMap<String, Period>,
    /// Maximum number of records in a UDP response to a client that does not announce its buffer
    /// size (no EDNS); 1 to 8, or 0 for as many as fit into 512 bytes.
    #[schemars(range(max = 8))]
    pub udp_answer_limit: u8,
    /// Marks a UDP response that lacks some records as truncated (TC), so that the client asks again
    /// over TCP. Otherwise it gets as many as fit, chosen at random. HAProxy discards truncated
    /// responses.
    pub enable_truncate: bool,
    /// Maximum number of addresses in a response, over UDP and TCP; 0: no limit. Responses
    /// shortened by this are not marked as truncated.
    pub a_record_limit: u16,
    /// Adds a node's metadata as TXT records to responses with its addresses or with services on
    /// it.
    pub node_meta_txt: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            domain: Domain::consul(),
            alt_domain: None,
            only_passing: false,
            node_ttl: Period::from_secs(0),
            service_ttl: BTreeMap::new(),
            udp_answer_limit: 0,
            enable_truncate: false,
            a_record_limit: 0,
            node_meta_txt: true,
        }
    }
}

/// A domain that we answer for, in lower case; never the root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Domain(Name);

/// A string that cannot be used as our domain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid domain: use letters, digits, hyphens and underscores between dots, as in \
     `consul`, and at most 100 bytes"
)]
pub struct DomainError(String);

/// Maximum length of a domain, in bytes; it leaves room for the names below.
const MAX_DOMAIN: usize = 100;

impl Domain {
    fn consul() -> Self {
        "consul".parse().expect("a plain word is a domain")
    }

    /// The name, fully qualified.
    pub(crate) const fn name(&self) -> &Name {
        &self.0
    }
}

impl FromStr for Domain {
    type Err = DomainError;

    fn from_str(text: &str) -> Result<Self, DomainError> {
        let refused = || DomainError(text.chars().take(100).collect());
        let bare = text.strip_suffix('.').unwrap_or(text);
        let plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
        if bare.is_empty() || bare.len() > MAX_DOMAIN || !bare.bytes().all(plain) {
            return Err(refused());
        }
        let mut name = Name::from_ascii(bare.to_ascii_lowercase()).map_err(|_| refused())?;
        name.set_fqdn(true);
        Ok(Self(name))
    }
}

/// Without the trailing dot.
impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.to_ascii().trim_end_matches('.'))
    }
}

impl<'de> Deserialize<'de> for Domain {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl serde::Serialize for Domain {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The health of an instance, combined from its own checks and its node's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// All checks are passing.
    Passing,
    /// Usable, but at least one check is warning.
    Warning,
    /// Must not be returned to clients: critical, without a verdict, or in maintenance.
    Critical,
}

/// A host on which services run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The name.
    pub name: ArcStr,
    /// Its address, if DNS can express it.
    pub address: Option<Host>,
    /// Metadata, shown as TXT records.
    pub meta: Pairs,
}

/// One endpoint of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Instance {
    /// The node it runs on.
    pub node: Arc<Node>,
    /// Its own address; if it has none, the node's address applies.
    pub address: Option<Host>,
    /// The port.
    pub port: u16,
    /// Tags.
    pub tags: Arc<[ArcStr]>,
    /// Its health.
    pub health: Health,
    /// The weight of its SRV record while it is passing.
    pub weight_passing: u16,
    /// The weight while it is warning.
    pub weight_warning: u16,
}

/// Looks up services and nodes. Names are passed in lower case and match in any case. Methods are
/// called for every query, on the task that answers it, so they must not block.
pub trait Directory: Send + Sync + 'static {
    /// All instances of a service, whatever their health.
    fn service(&self, name: &str) -> Vec<Instance>;
    /// A node.
    fn node(&self, name: &str) -> Option<Arc<Node>>;
    /// The names of the nodes at an address.
    fn nodes_at(&self, address: IpAddr) -> Vec<ArcStr>;
    /// The names of services with an instance that has this address of its own, each once.
    fn services_at(&self, address: IpAddr) -> Vec<ArcStr>;
    /// Whether it knows what exists. If not, queries fail instead of finding nothing.
    fn is_ready(&self) -> bool {
        true
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let (limit, must) = (self.udp_answer_limit, "be at most 8; 0 means no limit");
        flaws([Flaw::unless(limit <= 8, "udp_answer_limit", limit, must)])
    }
}
