//! Metrics of a daemon whose listeners use TLS. Other daemons do not have them.

use prometheus::{IntCounter, IntGaugeVec};

use super::{Daemon, catalogue};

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
        Self {
            expiry: daemon.registry.gauges(&catalogue::TLS_EXPIRY),
            lifetime: daemon.registry.gauges(&catalogue::TLS_LIFETIME),
            handshake_failures: daemon.registry.counter(&catalogue::TLS_HANDSHAKE_FAILURES),
        }
    }
}
