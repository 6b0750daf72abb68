//! Information from the certificates that a target presents.

use super::Observation;
use crate::model::clock::Timestamp;

/// Information from a target's certificate chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The start of validity of the target's own certificate, the first in the chain.
    pub start: Timestamp,
    /// The expiry of the target's own certificate.
    pub expiry: Timestamp,
    /// The earliest expiry of any certificate in the presented chain.
    pub chain_expiry: Timestamp,
    /// Whether the certificate is valid for the requested name.
    pub is_for_name: bool,
    /// The certificate's subject, as one printable line of at most 128 bytes: `CN=shop.example`.
    pub subject: Box<str>,
    /// The certificate's issuer, in the same form.
    pub issuer: Box<str>,
}

impl Observation {
    /// The expiry of the target's own certificate, if it presented one.
    pub fn certificate_expiry(&self) -> Option<Timestamp> {
        self.certificate.as_ref().map(|certificate| certificate.expiry)
    }

    /// The earliest expiry of any certificate in the presented chain.
    pub fn chain_expiry(&self) -> Option<Timestamp> {
        self.certificate.as_ref().map(|certificate| certificate.chain_expiry)
    }
}
