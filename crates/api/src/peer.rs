//! The address that a request came from.

use std::net::IpAddr;

/// The address a request came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Peer(pub(super) IpAddr);
