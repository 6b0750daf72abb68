//! Consul's definition of a check, and Consul's rules for it.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Deserializer, Serialize};

use rollcall_judge::Verdict;
use rollcall_model::{CheckId, InstanceId, closed_set, share::Share};
use rollcall_probe::{Dialect, ProbeType};

use super::scalar::{Time, parsed, text};

/// Maximum size of the output that Consul keeps, in bytes.
const MAX_OUTPUT: u16 = 4096;

/// Consul raises shorter delays before deregistering a service to this.
const MIN_DEREGISTER: Duration = Duration::from_secs(60);

/// A check as Consul defines it, with only the fields that are set. Strings are never empty.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "the fields are Consul's")]
pub struct CheckDefinition {
    #[serde(alias = "check_id", with = "parsed", skip_serializing_if = "Option::is_none")]
    pub id: Option<CheckId>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub notes: Option<String>,
    #[serde(with = "parsed", skip_serializing_if = "Option::is_none")]
    pub service_id: Option<InstanceId>,
    #[serde(deserialize_with = "status", skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Time>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub header: BTreeMap<String, Vec<String>>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub disable_redirects: bool,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub tcp: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub tcp_use_tls: bool,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub udp: Option<String>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub grpc: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub grpc_use_tls: bool,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub h2ping: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub h2ping_use_tls: Option<bool>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub docker_container_id: Option<String>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub shell: Option<String>,
    #[serde(alias = "script_args", skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub os_service: Option<String>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub alias_node: Option<String>,
    #[serde(with = "parsed", skip_serializing_if = "Option::is_none")]
    pub alias_service: Option<InstanceId>,
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    pub tls_server_name: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub tls_skip_verify: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Time>,
    #[serde(skip_serializing_if = "is_default")]
    pub success_before_passing: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub failures_before_warning: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub failures_before_critical: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deregister_critical_service_after: Option<Time>,
    #[serde(skip_serializing_if = "is_default")]
    pub output_max_size: i64,
    /// Not in Consul, which ignores it: the maximum number of extra probes that confirm the first
    /// failure of a healthy check.
    #[serde(skip_serializing_if = "is_default")]
    pub confirm_probes: u32,
    /// Not in Consul either: whether to hold an idle connection to the target and probe it when the
    /// connection closes.
    #[serde(skip_serializing_if = "is_default")]
    pub tripwire: bool,
    /// Not in Consul either: how far a run may move, as a share of the interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jitter: Option<Share>,
}

/// The status a check starts with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Healthy.
    Passing,
    /// Usable, but with a warning.
    Warning,
    /// Unhealthy.
    Critical,
}

impl From<Status> for Verdict {
    fn from(status: Status) -> Self {
        match status {
            Status::Passing => Self::Passing,
            Status::Warning => Self::Warning,
            Status::Critical => Self::Critical,
        }
    }
}

closed_set! {
    /// How a check gets its results.
    pub Kind {
        /// By reports, which must arrive in time.
        Ttl = "ttl",
        /// By an HTTP request.
        Http = "http",
        /// By a TCP connection.
        Tcp = "tcp",
        /// By a UDP datagram.
        Udp = "udp",
        /// By the gRPC health protocol.
        Grpc = "grpc",
        /// By a command in a container.
        Docker = "docker",
        /// By the state of an operating system service.
        OsService = "os_service",
        /// By a command that runs with the daemon's privileges.
        Script = "script",
        /// By an HTTP/2 ping.
        H2ping = "h2ping",
        /// By following other checks.
        Alias = "alias",
    }
}

/// The order in which Consul's agent prefers kinds if a check has several.
const PREFERENCE: [Kind; 10] = [
    Kind::Ttl,
    Kind::Http,
    Kind::Tcp,
    Kind::Udp,
    Kind::Grpc,
    Kind::Docker,
    Kind::OsService,
    Kind::Script,
    Kind::H2ping,
    Kind::Alias,
];

/// The order in which Consul picks the type to show, which differs from the order of preference.
const SHOWN: [Kind; 10] = [
    Kind::Grpc,
    Kind::Http,
    Kind::Ttl,
    Kind::Tcp,
    Kind::Udp,
    Kind::Alias,
    Kind::Docker,
    Kind::Script,
    Kind::H2ping,
    Kind::OsService,
];

/// Why Consul rejects a check, in Consul's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the texts say it")]
pub enum InvalidCheck {
    #[error("Interval and TTL cannot both be specified")]
    IntervalAndTtl,
    #[error("Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService checks")]
    NoInterval,
    #[error("Interval cannot be set for Alias checks")]
    AliasInterval,
    #[error("TTL must be not be set for Alias checks")]
    AliasTtl,
    #[error("TTL must be > 0 for TTL checks")]
    NoTtl,
    #[error("MaxOutputMaxSize must be positive")]
    OutputMaxSize,
    #[error("FailuresBeforeWarning can't be higher than FailuresBeforeCritical")]
    Failures,
}

impl Kind {
    /// Whether results are reported to us instead of probed.
    pub const fn is_pushed(self) -> bool {
        matches!(self, Self::Ttl | Self::Alias)
    }

    /// The fields that make a check one of this kind, most important first.
    pub const fn fields(self) -> &'static [&'static str] {
        match self {
            Self::Ttl => &["ttl"],
            Self::Http => &["http"],
            Self::Tcp => &["tcp"],
            Self::Udp => &["udp"],
            Self::Grpc => &["grpc"],
            Self::Docker => &["docker_container_id"],
            Self::OsService => &["os_service"],
            Self::Script => &["args", "script_args"],
            Self::H2ping => &["h2ping"],
            Self::Alias => &["alias_service", "alias_node"],
        }
    }
}

/// Consul's check type for a protocol.
pub const fn consul_type(protocol: ProbeType) -> &'static str {
    if protocol.runs_program() { Kind::Script.as_str() } else { protocol.as_str() }
}

impl CheckDefinition {
    /// Whether nothing is set: Consul treats `"check": {}` as no check.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The kind of the check; `None` if it has none. If several apply, it is the one Consul
    /// prefers.
    pub fn kind(&self) -> Option<Kind> {
        PREFERENCE.into_iter().find(|kind| self.is(*kind))
    }

    /// The `Type` that Consul shows; empty if there is none.
    pub fn type_word(&self) -> &'static str {
        SHOWN.into_iter().find(|kind| self.is(*kind)).map_or("", Kind::as_str)
    }

    fn is(&self, kind: Kind) -> bool {
        match kind {
            Kind::Ttl => set(self.ttl).is_some(),
            Kind::Http => self.http.is_some(),
            Kind::Tcp => self.tcp.is_some(),
            Kind::Udp => self.udp.is_some(),
            Kind::Grpc => self.grpc.is_some(),
            Kind::Docker => self.docker_container_id.is_some() && !self.args.is_empty(),
            Kind::OsService => self.os_service.is_some(),
            Kind::Script => self.docker_container_id.is_none() && !self.args.is_empty(),
            Kind::H2ping => self.h2ping.is_some(),
            Kind::Alias => self.alias_node.is_some() || self.alias_service.is_some(),
        }
    }

    /// Rejects what Consul's API rejects.
    pub fn validate(&self) -> Result<(), InvalidCheck> {
        let (interval, ttl) = (set(self.interval).is_some(), self.is(Kind::Ttl));
        let alias = self.is(Kind::Alias);
        let active = !self.args.is_empty()
            || [Kind::Http, Kind::Tcp, Kind::Udp, Kind::Grpc, Kind::H2ping, Kind::OsService]
                .into_iter()
                .any(|kind| self.is(kind));
        let rules = [
            (interval && ttl, InvalidCheck::IntervalAndTtl),
            (active && !interval, InvalidCheck::NoInterval),
            // An interval alone is accepted: Consul only looks for a second kind.
            (alias && active, InvalidCheck::AliasInterval),
            (alias && ttl, InvalidCheck::AliasTtl),
            (!active && !alias && !ttl, InvalidCheck::NoTtl),
            (self.output_max_size < 0, InvalidCheck::OutputMaxSize),
            (self.failures_before_warning > self.failures_before_critical, InvalidCheck::Failures),
        ];
        rules.into_iter().find_map(|(broken, rule)| broken.then_some(Err(rule))).unwrap_or(Ok(()))
    }

    /// How long the check must be critical before its service is deregistered, at least a minute;
    /// `None` if it never is.
    pub fn deregister_after(&self) -> Option<Duration> {
        set(self.deregister_critical_service_after).map(|time| time.max(MIN_DEREGISTER))
    }

    /// Maximum size of the output that is kept, in bytes.
    pub fn max_output(&self) -> u16 {
        match u16::try_from(self.output_max_size) {
            Ok(0) | Err(_) => MAX_OUTPUT,
            Ok(size) => size.min(MAX_OUTPUT),
        }
    }

    /// The form of its output: Consul's wording.
    pub(super) fn form(&self) -> Dialect {
        Dialect::Consul { shown: self.max_output() }
    }

    /// The status it starts with; critical if none is given.
    pub fn initial_status(&self) -> Status {
        self.status.unwrap_or(Status::Critical)
    }
}

/// The duration, with zero treated as absent.
pub fn set(time: Option<Time>) -> Option<Duration> {
    time.filter(|time| !time.is_zero()).map(|time| time.0)
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Deserialises a status, treating an empty string as absent.
fn status<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Status>, D::Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Text {
        Passing,
        Warning,
        Critical,
        #[serde(rename = "")]
        None,
    }
    Ok(match Text::deserialize(deserializer)? {
        Text::Passing => Some(Status::Passing),
        Text::Warning => Some(Status::Warning),
        Text::Critical => Some(Status::Critical),
        Text::None => None,
    })
}
