//! TLS on the listeners.

use std::sync::Arc;

/// The names in a verified client certificate: its alternative names, then its common name. In the
/// extensions of each request that came with one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClientNames(pub(crate) Arc<[String]>);
