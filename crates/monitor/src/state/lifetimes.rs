//! The whole validity periods of a target's certificates, which say when their expiry is near.

use std::time::Duration;

use rollcall_model::Certificate;
use rollcall_probe::tls;

use super::CheckState;

/// Lifetimes in seconds; zero if they are not known, as after a restart until the next handshake.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lifetimes {
    own: u64,
    chain: u64,
}

impl Lifetimes {
    pub(super) fn of(certificate: &Certificate) -> Self {
        let chain = tls::chain_validity(certificate).map_or(0, |it| it.lifetime().as_secs());
        Self { own: certificate.validity().lifetime().as_secs(), chain }
    }

    /// That of the target's own certificate.
    pub fn own(self) -> Option<Duration> {
        (self.own > 0).then(|| Duration::from_secs(self.own))
    }

    /// That of the certificate on its path that expires first.
    pub fn chain(self) -> Option<Duration> {
        (self.chain > 0).then(|| Duration::from_secs(self.chain))
    }
}

impl CheckState {
    /// The lifetimes of the certificates that were presented last.
    #[doc(hidden)]
    pub fn lifetimes(&self) -> Lifetimes {
        self.state().rare().lifetimes
    }
}
