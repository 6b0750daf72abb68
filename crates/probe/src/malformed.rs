//! Checks that cannot be probed because of their definition, such as a TCP check whose address has
//! no port. Nothing is sent: every probe fails with the reason.
//!
//! Consul accepts such definitions and only finds out when it probes them.

use arcstr::ArcStr;

use rollcall_model::Reason;

use super::{ProbeType, fault::Fault, secrets::hide_in_url};

/// A definition that cannot be probed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Malformed {
    protocol: ProbeType,
    address: ArcStr,
    error: ArcStr,
}

impl Malformed {
    /// A check of this protocol that cannot probe `address` because of `error`. Credentials in the
    /// address are not kept.
    #[doc(hidden)]
    pub fn of(protocol: ProbeType, address: &str, error: &str) -> Self {
        let address = hide_in_url(address.rsplit('@').next().unwrap_or_default().to_owned());
        Self { protocol, address: address.into(), error: error.into() }
    }

    /// The protocol it was meant for.
    pub(super) fn probe_type(&self) -> ProbeType {
        self.protocol
    }

    /// The address as given, without credentials.
    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// The result of every probe.
    pub(super) fn fault(&self) -> Fault {
        Fault::new(Reason::Protocol, &*self.error)
    }
}
