//! What instances can share, and which of their failures each such thing explains.
//!
//! The daemons of a cluster exchange these types: a new field needs a default.

use std::{
    fmt, iter,
    net::{IpAddr, SocketAddr},
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{Answer, Certificate, Millis, Reason};

use super::phrase::moment;
use crate::reason::is_response;

/// So many failures are no coincidence, even if they do not point to their place by themselves.
pub(super) const MANY: usize = 3;

/// Something that an instance needs in order to pass. Of two that explain a failure equally well, the first is named.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// The certificate of its chain that expires first, by its name. That stays when it is replaced, so the others
    /// that have had the old one are probed too.
    Certificate(ArcStr),
    /// Its name, or a parent of that.
    Domain(ArcStr),
    Host(ArcStr),
    Address(SocketAddr),
    Node(ArcStr),
    Zone(ArcStr),
    /// All targets on the daemon's own host, or all others.
    Everywhere {
        is_local: bool,
    },
}

/// How a probe has failed, as far as that hints at what is to blame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Symptom {
    Dns,
    Unreachable,
    Refusal,
    /// Also if the reason is not known.
    NoAnswer,
    /// A certificate has expired, and is not merely about to.
    Expiry,
    /// Any other fault of a certificate.
    Certificate,
    Handshake,
    /// A status with which proxies say that their back end fails.
    Gateway,
    /// The status 503. Some proxies give it for that, but more often a service says it of itself.
    Unavailable,
    /// Any other answer. It comes from the service itself.
    Answer,
}

/// What only the daemon that probes a failing instance knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    pub symptom: Symptom,
    /// The places that its probes have met.
    pub places: Vec<Place>,
    /// When it began to fail.
    pub since: Millis,
}

impl Symptom {
    pub fn of(reason: Option<Reason>, answer: Answer, has_components: bool) -> Self {
        match (reason, answer) {
            // Whatever the status, only the service itself can report its components.
            _ if has_components => Self::Answer,
            (Some(Reason::Dns), _) => Self::Dns,
            (Some(Reason::TimeoutConnect | Reason::Unreachable), _) => Self::Unreachable,
            (Some(Reason::ConnectionRefused), _) => Self::Refusal,
            (Some(Reason::TlsExpired | Reason::TlsUntrusted | Reason::TlsName), _) => {
                Self::Certificate
            }
            (Some(Reason::TlsOther), _) => Self::Handshake,
            // The statuses from 520 on are Cloudflare's.
            (Some(Reason::Status), Answer::Http(502 | 504 | 520..=530)) => Self::Gateway,
            (Some(Reason::Status), Answer::Http(503)) => Self::Unavailable,
            _ if reason.is_some_and(is_response) => Self::Answer,
            _ => Self::NoAnswer,
        }
    }

    /// Whether it shows that the host is up.
    pub(super) const fn is_response(self) -> bool {
        !matches!(self, Self::Dns | Self::Unreachable | Self::Refusal | Self::NoAnswer)
    }
}

impl Place {
    /// The places of a probe that has asked for a `name`, if not for an address, and has got as far as a `peer`.
    pub fn of_probe(
        name: Option<&str>,
        peer: Option<SocketAddr>,
        certificate: Option<&Certificate>,
    ) -> impl Iterator<Item = Self> {
        let domains = iter::successors(name.map(|name| name.trim_end_matches('.')), |domain| {
            let (_, parent) = domain.split_once('.')?;
            (!is_public_suffix(parent)).then_some(parent)
        });
        let host = peer.map(|peer| match peer.ip() {
            IpAddr::V4(ip) => arcstr::format!("{ip}"),
            IpAddr::V6(ip) => arcstr::format!("[{ip}]"),
        });
        let is_local = peer.is_some_and(|peer| peer.ip().is_loopback());
        let others = [
            certificate.map(Self::of_certificate),
            host.map(Self::Host),
            peer.map(Self::Address),
            Some(Self::Everywhere { is_local }),
        ];
        domains.map(|domain| Self::Domain(domain.into())).chain(others.into_iter().flatten())
    }

    /// The certificate of a chain that expires first, under a name that can begin a sentence.
    fn of_certificate(certificate: &Certificate) -> Self {
        Self::Certificate(if certificate.chain_expiry < certificate.expiry {
            arcstr::format!("a certificate in the chain of {}", certificate.issuer)
        } else if certificate.subject.is_empty() {
            let expiry = moment(certificate.expiry.millis());
            arcstr::format!("the certificate that is valid until {expiry}")
        } else {
            arcstr::format!("the certificate {}", certificate.subject)
        })
    }

    /// How many instances have to fail in this way before it is blamed; `None` if it cannot explain that.
    pub(super) const fn threshold(&self, symptom: Symptom) -> Option<usize> {
        match (self, symptom) {
            // A service gives its own answers, and a name that is not resolved leads to no host.
            (_, Symptom::Answer) | (Self::Host(_) | Self::Address(_), Symptom::Dns) => None,
            (Self::Address(_), Symptom::Unavailable) => Some(MANY),
            // These symptoms point to their place by themselves.
            (Self::Certificate(_), Symptom::Expiry | Symptom::Certificate)
            | (Self::Domain(_), Symptom::Dns)
            | (Self::Host(_), Symptom::Unreachable)
            | (Self::Address(_), _) => Some(2),
            // A response shows that the way to the host works, and a cached place has no symptoms but those above.
            _ if symptom.is_response() || self.is_cached() => None,
            _ => Some(MANY),
        }
    }

    /// Whether probes pass for a while after it has failed, on a cached address or an open connection. Its symptom
    /// leaves no doubt, so those that still pass do not clear it.
    pub(super) const fn is_cached(&self) -> bool {
        matches!(self, Self::Certificate(_) | Self::Domain(_))
    }

    pub(super) const fn is_everywhere(&self) -> bool {
        matches!(self, Self::Everywhere { .. })
    }

    /// What is wrong with it, for a title. The `symptom` is that of all its failures, if they have the same.
    pub(super) fn summary(&self, symptom: Option<Symptom>) -> String {
        match (self, symptom) {
            (Self::Certificate(name), Some(Symptom::Expiry)) => format!("{name} has expired"),
            (Self::Certificate(name), _) => format!("{name} does not pass"),
            (Self::Domain(domain), _) => format!("DNS fails for names in {domain}"),
            (Self::Address(at), Some(Symptom::Refusal)) => format!("{at} refuses connections"),
            (Self::Address(at), Some(Symptom::Gateway | Symptom::Unavailable)) => {
                format!("{at} answers only with errors")
            }
            (
                Self::Address(at),
                Some(Symptom::Expiry | Symptom::Certificate | Symptom::Handshake),
            ) => {
                format!("TLS fails at {at}")
            }
            (Self::Address(at), None) => format!("nothing passes at {at}"),
            (Self::Everywhere { .. }, _) => format!("no {self} answers"),
            _ => format!("nothing answers at {}", self.to_string().replacen('=', " ", 1)),
        }
    }
}

/// Whether the names in a domain belong to strangers, as in `org` and `co.uk`. Only the usual forms are known.
fn is_public_suffix(domain: &str) -> bool {
    domain.split_once('.').is_none_or(|(kind, country)| {
        country.len() == 2
            && matches!(kind, "ac" | "co" | "com" | "edu" | "gov" | "ne" | "net" | "or" | "org")
    })
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Certificate(name) | Self::Domain(name) => f.write_str(name),
            Self::Host(host) => write!(f, "host={host}"),
            Self::Address(address) => write!(f, "address={address}"),
            Self::Node(node) => write!(f, "node={node}"),
            Self::Zone(zone) => write!(f, "zone={zone}"),
            Self::Everywhere { is_local: true } => f.write_str("local target"),
            Self::Everywhere { is_local: false } => f.write_str("remote target"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_domains_of_a_name_end_before_its_public_suffix() {
        for (name, last) in [
            ("a.b.example.org.", "example.org"),
            ("www.example.co.uk", "example.co.uk"),
            ("db", "db"),
        ] {
            let domains = Place::of_probe(Some(name), None, None).filter(Place::is_cached);
            assert_eq!(domains.last(), Some(Place::Domain(last.into())));
        }
    }
}
