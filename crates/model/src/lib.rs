//! The domain types (ids, observations, statuses and transitions), and the time, number and container
//! types that all modules use.
//!
//! No domain type is serialisable, on purpose: every API, the store and the state file own their
//! formats, so that none of them ties down the domain types. [`Reason`] and [`Status`] are closed
//! sets whose names ([`Reason::as_str`], [`Status::as_str`]) are the same in metrics, events, the
//! API and logs.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

mod certificate;
pub mod clock;
pub mod compact;
mod compat;
pub mod duration;
pub mod error;
pub mod front;
pub mod hash;
pub mod limits;
pub mod pattern;
pub mod redact;
pub mod schema;
pub mod section;
pub mod share;
pub mod spelling;
pub mod sync;
pub mod verbatim;
pub mod words;

use std::{fmt, net::SocketAddr, str::FromStr, sync::Arc, time::Duration};

use arcstr::ArcStr;

pub use self::certificate::{Certificate, Validity};
use crate::clock::Timestamp;

/// A moment in milliseconds since the Unix epoch, or a time in milliseconds.
pub type Millis = i64;

/// Maximum length of an id or name in bytes. Consul has no limit, and programs such as Nomad that
/// build ids from other names reach 200 bytes and more. But ids become metric labels, so there must
/// be a limit.
pub const MAX_ID_LEN: usize = 512;

/// An invalid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The text is empty.
    #[error("it is empty")]
    Empty,
    /// The text is longer than [`MAX_ID_LEN`].
    #[error("it is {0} bytes long; at most {MAX_ID_LEN} are allowed")]
    TooLong(usize),
    /// The text contains a control character, which could affect logs and terminals.
    #[error("it contains the control character {0:?}")]
    Control(char),
}

fn validate_id(text: &str) -> Result<(), IdError> {
    if text.is_empty() {
        return Err(IdError::Empty);
    }
    if text.len() > MAX_ID_LEN {
        return Err(IdError::TooLong(text.len()));
    }
    match text.chars().find(|c| c.is_control()) {
        Some(c) => Err(IdError::Control(c)),
        None => Ok(()),
    }
}

macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(ArcStr);

        impl $name {
            /// The id as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// The id as a shared string.
            pub fn shared(&self) -> ArcStr {
                self.0.clone()
            }
        }

        impl TryFrom<ArcStr> for $name {
            type Error = IdError;
            fn try_from(text: ArcStr) -> Result<Self, IdError> {
                validate_id(&text)?;
                Ok(Self(text))
            }
        }

        impl FromStr for $name {
            type Err = IdError;
            fn from_str(text: &str) -> Result<Self, IdError> {
                validate_id(text)?;
                Ok(Self(text.into()))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

id! {
    /// The name under which instances register.
    ServiceName
}
id! {
    /// The id of a registered endpoint of a service; unique on its node.
    InstanceId
}
id! {
    /// The id of a check; unique within its service.
    CheckId
}

/// Identifies one check of one instance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckKey {
    /// The probed instance.
    pub instance: InstanceId,
    /// The check that applies to it.
    pub check: CheckId,
}

impl CheckKey {
    /// The same number in every version and on every machine.
    pub fn stable_hash(&self) -> u64 {
        hash::check(self.instance.as_str(), self.check.as_str())
    }
}

/// Formats as `instance:check`, as on the command line and in Consul's API.
impl fmt::Display for CheckKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.instance, self.check)
    }
}

/// Defines a fieldless enum in which each variant has a name.
#[macro_export]
macro_rules! closed_set {
    ($(#[$doc:meta])* $name:ident { $($variants:tt)+ }) => {
        $crate::closed_set! { $(#[$doc])* pub $name { $($variants)+ } }
    };
    ($(#[$doc:meta])* $vis:vis $name:ident { $($(#[$vdoc:meta])* $variant:ident = $text:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        $vis enum $name {
            $($(#[$vdoc])* $variant,)+
        }

        #[allow(dead_code, reason = "not every set is listed, or stored by index")]
        impl $name {
            /// All variants in declaration order; `ALL[x.index()] == x`.
            $vis const ALL: &[Self] = &[$(Self::$variant),+];

            /// The number of variants.
            $vis const COUNT: usize = Self::ALL.len();

            /// The name used in metrics, events, the API and logs.
            $vis const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// The variant with this name.
            $vis fn named(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|it| it.as_str() == name)
            }

            /// The position in [`Self::ALL`].
            $vis const fn index(self) -> usize {
                self as usize
            }

            /// The variant at a position in [`Self::ALL`], if it exists.
            $vis fn from_index(index: usize) -> Option<Self> {
                Self::ALL.get(index).copied()
            }
        }

        impl ::core::fmt::Display for $name {
            fn fmt(&self, f: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

mod schedule;

pub use schedule::{Extra, Pace, Schedule, TimeError, Tripwire, Turn};

closed_set! {
    /// Why a probe did not succeed. The set is closed because it is a metric label.
    Reason {
        /// The name could not be resolved, or not in time.
        Dns = "dns",
        /// The target refused the connection.
        ConnectionRefused = "connection_refused",
        /// The target reset or closed the connection before it had responded.
        ConnectionReset = "connection_reset",
        /// There is no route to the target's host or network.
        Unreachable = "unreachable",
        /// The connection was not established in time.
        TimeoutConnect = "timeout_connect",
        /// The TLS handshake did not complete in time.
        TimeoutTls = "timeout_tls",
        /// The response did not arrive completely in time.
        TimeoutResponse = "timeout_response",
        /// The certificate is not signed by a trusted authority.
        TlsUntrusted = "tls_untrusted",
        /// The certificate has expired or is not valid yet.
        TlsExpired = "tls_expired",
        /// The certificate is for a different name.
        TlsName = "tls_name",
        /// The TLS handshake failed for another reason.
        TlsOther = "tls_other",
        /// The response violates the protocol.
        Protocol = "protocol",
        /// The response has an unexpected status.
        Status = "status",
        /// The response has an unexpected body.
        Body = "body",
        /// The response has an unexpected header.
        Header = "header",
        /// A gRPC server reports that it is not serving.
        NotServing = "not_serving",
        /// The configuration forbids the probe, for example by its egress policy. Nothing was sent.
        Denied = "denied",
        /// A local fault, never the target's.
        Internal = "internal",
    }
}

closed_set! {
    /// The phases of a probe. Its type determines which of them it has, and what they are called.
    Phase {
        /// Resolving the name; for a program, waiting for its turn (`wait`).
        Resolve = "resolve",
        /// Establishing the TCP connection.
        Connect = "connect",
        /// The TLS handshake.
        Tls = "tls",
        /// From the first byte of the request to the first byte of the response. For TCP the whole
        /// dialogue (`exchange`), for gRPC the whole call (`check`), for a program its run (`run`).
        Exchange = "processing",
        /// From the first to the last byte of the response.
        Transfer = "transfer",
    }
}

closed_set! {
    /// The status of a check.
    #[derive(Default)]
    Status {
        /// No verdict yet.
        #[default]
        Unknown = "unknown",
        /// The instance is healthy.
        Passing = "passing",
        /// The instance is usable but needs attention.
        Warning = "warning",
        /// The instance must not be used.
        Critical = "critical",
        /// An operator has put the instance into maintenance, which overrides the probes.
        Maintenance = "maintenance",
    }
}

closed_set! {
    /// The statuses of `grpc.health.v1`, plus `Unimplemented` for servers without that service.
    Serving {
        /// The status is unknown.
        Unknown = "UNKNOWN",
        /// The server is serving.
        Serving = "SERVING",
        /// The server is not serving.
        NotServing = "NOT_SERVING",
        /// The server does not know the requested service.
        ServiceUnknown = "SERVICE_UNKNOWN",
        /// The server does not implement the health service.
        Unimplemented = "UNIMPLEMENTED",
    }
}

/// The result of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The target responded as expected.
    Success,
    /// The target reports that it is struggling (HTTP 429, or exit code 1 of a program, as in
    /// Consul).
    Warning(Reason),
    /// The target did not respond as expected.
    Failure(Reason),
    /// A local fault prevented the probe, so it says nothing about the target. The judge ignores
    /// it.
    Inconclusive(Reason),
}

impl Outcome {
    /// The reason, unless the outcome is a success.
    pub const fn reason(self) -> Option<Reason> {
        match self {
            Self::Success => None,
            Self::Warning(reason) | Self::Failure(reason) | Self::Inconclusive(reason) => {
                Some(reason)
            }
        }
    }
}

/// The status code in the target's response, if it got that far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Answer {
    /// No response, or the protocol has no status codes.
    #[default]
    None,
    /// An HTTP status code.
    Http(u16),
    /// A `grpc.health.v1` serving status.
    Grpc(Serving),
}

/// The time spent in each phase of a probe; zero for phases that did not occur.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Phases([u64; Phase::COUNT]);

impl Phases {
    /// The time spent in a phase.
    pub const fn get(&self, phase: Phase) -> Duration {
        Duration::from_nanos(self.0[phase.index()])
    }

    /// The nanoseconds spent in each phase, by [`Phase::index`].
    pub const fn nanos(&self) -> [u64; Phase::COUNT] {
        self.0
    }

    /// Adds to the time of a phase.
    pub fn add(&mut self, phase: Phase, time: Duration) {
        let spent = &mut self.0[phase.index()];
        *spent = spent.saturating_add(time.as_nanos().try_into().unwrap_or(u64::MAX));
    }
}

/// The findings of one probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation {
    /// When the probe started.
    pub started: Timestamp,
    /// The time from its start to its outcome.
    pub duration: Duration,
    /// What it found.
    pub outcome: Outcome,
    /// The time spent in each phase.
    pub phases: Phases,
    /// The status code in the target's response.
    pub answer: Answer,
    /// The probed address, once it is known.
    pub peer: Option<SocketAddr>,
    /// The certificate that the target presented, even if it was rejected or the handshake failed
    /// later.
    pub certificate: Option<Arc<Certificate>>,
    /// How long after this probe the target asked to be probed next, if it did.
    pub ask_again: Option<Duration>,
    /// A human-readable description of what went wrong: one printable line of at most a few hundred
    /// bytes, absent on success. Programs, and HTTP targets of checks in Consul's format, also
    /// provide their output on success, with line breaks and up to about 4000 bytes.
    pub detail: Option<Box<str>>,
}

impl Observation {
    /// Creates an observation with only a start, a duration and an outcome.
    #[inline]
    pub fn new(started: Timestamp, duration: Duration, outcome: Outcome) -> Self {
        Self {
            started,
            duration,
            outcome,
            phases: Phases::default(),
            answer: Answer::None,
            peer: None,
            certificate: None,
            ask_again: None,
            detail: None,
        }
    }
}

/// A change of a check's status, with the evidence for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transition {
    /// The service that the instance belongs to.
    pub service: ServiceName,
    /// The check and its instance.
    pub key: CheckKey,
    /// The previous status.
    pub from: Status,
    /// The new status.
    pub to: Status,
    /// The time of the change.
    pub at: Timestamp,
    /// The evidence.
    pub cause: Cause,
}

closed_set! {
    /// An event in the life of a registration, independent of its checks.
    Registered {
        /// Another owner has registered the same id and replaced it.
        Conflict = "conflict",
        /// It was deregistered because it had been critical for too long.
        Expired = "expired",
        /// It was restored after having been deregistered.
        Restored = "restored",
    }
}

closed_set! {
    /// An event that makes the published status differ from the observed one, or ends the
    /// difference.
    Publication {
        /// The check is critical, but its previous status stays published.
        Held = "held",
        /// The check has recovered but is flapping, so it stays published as critical.
        Damped = "damped",
        /// The observed status is published again.
        Released = "released",
        /// The check has started flapping.
        Flapping = "flapping",
        /// The check has stopped flapping.
        Steady = "steady",
    }
}

/// The evidence for a transition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// A probe, the last of `consecutive` results of the same kind.
    Probe {
        /// The observation.
        observation: Box<Observation>,
        /// The number of consecutive results of the same kind.
        consecutive: u32,
    },
    /// An operator's request.
    Operator {
        /// The reason that the operator gave.
        reason: ArcStr,
    },
    /// A change of the registration itself, reported under the check [`Cause::REGISTRATION`]. The
    /// status may stay the same.
    Registration {
        /// The kind of change.
        what: Registered,
        /// A human-readable description.
        detail: ArcStr,
    },
    /// A change of the published status only; `from` and `to` are published statuses.
    Publication {
        /// The kind of change.
        what: Publication,
        /// A human-readable description.
        detail: ArcStr,
    },
}

impl Cause {
    /// The check id that represents the registration of an instance in transitions.
    pub const REGISTRATION: &str = "_registration";

    /// The cause in one word, such as a probe's [`Reason`], `ok` for a success, or `operator`.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Probe { observation, .. } => {
                observation.outcome.reason().map_or("ok", Reason::as_str)
            }
            Self::Operator { .. } => "operator",
            Self::Registration { what, .. } => what.as_str(),
            Self::Publication { what, .. } => what.as_str(),
        }
    }

    /// The human-readable description, if there is one.
    pub fn detail(&self) -> Option<&str> {
        match self {
            Self::Probe { observation, .. } => observation.detail.as_deref(),
            Self::Operator { reason } => Some(reason),
            Self::Registration { detail, .. } | Self::Publication { detail, .. } => Some(detail),
        }
    }
}

#[cfg(test)]
mod tests;
