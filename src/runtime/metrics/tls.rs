//! Metrics of a daemon whose listeners use TLS. Other daemons do not have them.

use prometheus::{IntCounter, IntGaugeVec};

use super::{
    Daemon,
    catalogue::{TLS_EXPIRY, TLS_HANDSHAKE_FAILURES, TLS_LIFETIME},
    daemon::{add, opts},
};

/// Clones share the same values.
#[derive(Debug, Clone)]
pub(crate) struct Tls {
    pub(crate) expiry: IntGaugeVec,
    pub(crate) lifetime: IntGaugeVec,
    pub(crate) handshake_failures: IntCounter,
}

impl Tls {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub(crate) fn register(daemon: &Daemon) -> Self {
        const VALID: &str = "the catalogue's names are valid and unique";
        let expiry = IntGaugeVec::new(opts(&TLS_EXPIRY), TLS_EXPIRY.labels);
        let lifetime = IntGaugeVec::new(opts(&TLS_LIFETIME), TLS_LIFETIME.labels);
        let failures = IntCounter::with_opts(opts(&TLS_HANDSHAKE_FAILURES));
        Self {
            expiry: add(&daemon.registry, expiry).expect(VALID),
            lifetime: add(&daemon.registry, lifetime).expect(VALID),
            handshake_failures: add(&daemon.registry, failures).expect(VALID),
        }
    }
}
