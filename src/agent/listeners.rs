//! Where the daemon listens, for clients that ask the agent.

use std::net::SocketAddr;

use super::Agent;

/// The addresses of the listeners, with the ports that they were given.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Listeners {
    pub(crate) http: SocketAddr,
    pub(crate) grpc: SocketAddr,
    pub(crate) dns: Option<SocketAddr>,
    pub(crate) http_has_tls: bool,
    pub(crate) grpc_has_tls: bool,
}

impl Agent {
    /// Records the listeners. Only the first call has an effect.
    pub(crate) fn set_listeners(&self, listeners: Listeners) {
        self.listeners.get_or_init(|| listeners);
    }

    pub(crate) fn listeners(&self) -> Option<&Listeners> {
        self.listeners.get()
    }
}
