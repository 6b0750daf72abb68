//! Information from the certificates that a target presents.

use std::time::Duration;

use super::Observation;
use crate::clock::Timestamp;

/// Information from a target's certificate chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The start of validity of the target's own certificate, the first in the chain.
    pub start: Timestamp,
    /// The expiry of the target's own certificate.
    pub expiry: Timestamp,
    /// The earliest expiry on the path that was verified, from the target's own certificate to a
    /// trusted authority; without one, among the issuers that were presented.
    pub chain_expiry: Timestamp,
    /// Whether the certificate is valid for the requested name.
    pub is_for_name: bool,
    /// The certificate's subject, as one printable line of at most 128 bytes: `CN=shop.example`.
    pub subject: Box<str>,
    /// The certificate's issuer, in the same form.
    pub issuer: Box<str>,
}

/// The period in which a certificate is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    pub start: Timestamp,
    pub expiry: Timestamp,
}

impl Validity {
    pub fn lifetime(self) -> Duration {
        self.expiry.since(self.start)
    }

    /// With less time left, renewal is overdue: it is usual with a third of the lifetime left. The
    /// shipped alert rules have the same bound.
    pub fn overdue_within(self) -> Duration {
        Self::overdue_within_of(self.lifetime())
    }

    /// [`Self::overdue_within`] for a lifetime.
    pub fn overdue_within_of(lifetime: Duration) -> Duration {
        (lifetime / 4).min(Duration::from_secs(14 * 86_400))
    }

    /// With less time left, renewal is urgent. The shipped alert rules page from then on.
    pub fn urgent_within(self) -> Duration {
        (self.lifetime() / 10).min(Duration::from_secs(3 * 86_400))
    }

    /// The time that is left, in units of [`Self::overdue_within`].
    pub fn slack(self, now: Timestamp) -> f64 {
        self.expiry.since(now).div_duration_f64(self.overdue_within().max(Duration::from_secs(1)))
    }
}

impl Certificate {
    /// That of the target's own certificate.
    #[doc(hidden)]
    pub const fn validity(&self) -> Validity {
        Validity { start: self.start, expiry: self.expiry }
    }
}

impl Observation {
    /// The expiry of the target's own certificate, if it presented one.
    pub fn certificate_expiry(&self) -> Option<Timestamp> {
        self.certificate.as_ref().map(|certificate| certificate.expiry)
    }

    /// See [`Certificate::chain_expiry`].
    pub fn chain_expiry(&self) -> Option<Timestamp> {
        self.certificate.as_ref().map(|certificate| certificate.chain_expiry)
    }
}
