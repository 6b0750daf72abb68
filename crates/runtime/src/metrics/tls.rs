//! Metrics of a daemon whose listeners use TLS. Other daemons do not have them.

use prometheus::{IntCounter, IntGaugeVec};

use super::{Daemon, catalogue};

/// Clones share the same values.
#[derive(Debug, Clone)]
pub struct Tls {
    pub expiry: IntGaugeVec,
    pub lifetime: IntGaugeVec,
    pub handshake_failures: IntCounter,
}

impl Tls {
    /// Adds the families to those of a daemon, which must not have them yet.
    pub fn register(daemon: &Daemon) -> Self {
        Self {
            expiry: daemon.registry.gauges(&catalogue::TLS_EXPIRY),
            lifetime: daemon.registry.gauges(&catalogue::TLS_LIFETIME),
            handshake_failures: daemon.registry.counter(&catalogue::TLS_HANDSHAKE_FAILURES),
        }
    }
}
