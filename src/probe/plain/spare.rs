//! Sockets that are used again for another connection.
//!
//! Creating and closing a socket is a quarter of the kernel's work for a probe. A connection that
//! ends with a reset needs neither: dissolving the association of its socket (`connect` to
//! `AF_UNSPEC`, connect(2)) sends the same reset and leaves a socket without a local port. It even
//! stays registered with the poller. But the sequence numbers of the next connection follow from
//! those of the last, unless the process may [have new ones drawn](super::renumber).

use std::net::SocketAddr;

use mio::{Token, net::TcpStream};
use rustix::net::connect_unspec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Network, acknowledge, grpc::Place, renumber};

/// Maximum number of sockets of a thread and an address family that wait for the next probe. More
/// probes than this rarely start at once, even if the thread is behind.
const MOST: usize = 1024;

/// When plain probes use their sockets again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum ReuseSockets {
    /// If the daemon can give them a new sequence number each time.
    #[default]
    Auto,
    /// Always, even if targets can then predict the sequence numbers of other probes.
    Always,
    /// Never.
    Never,
}

/// A socket that belongs to one probe at a time.
#[derive(Debug)]
pub(super) struct Own {
    pub(super) socket: TcpStream,
    /// It leads to a row, in which the socket stays.
    pub(super) token: Token,
    /// Whether it is registered with the poller.
    pub(super) is_known: bool,
    pub(super) reuse: Reuse,
}

/// Whether a socket can be used again.
#[derive(Debug)]
pub(super) enum Reuse {
    /// Its connections do not end with a reset, or it has options that other probes do not want.
    Never,
    /// Not yet.
    First,
    /// It has been.
    Again(#[expect(dead_code, reason = "free again when dropped")] Place),
}

/// Unconnected sockets with their rows, for IPv4 and for IPv6.
#[derive(Debug, Default)]
pub(super) struct Spares([Vec<(usize, Own)>; 2]);

impl Spares {
    /// The number of rows with such a socket.
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }

    /// Takes a socket for a connection to this address, with its row.
    pub(super) fn take(&mut self, address: SocketAddr) -> Option<(usize, Own)> {
        self.0[usize::from(address.is_ipv6())].pop()
    }

    /// Resets the connection of a socket to `address`, and keeps the socket in its row if it can be
    /// used again. Returns whether it is kept.
    pub(super) fn put(
        &mut self,
        (row, mut own): (usize, Own),
        address: SocketAddr,
        network: &Network,
    ) -> bool {
        let spares = &mut self.0[usize::from(address.is_ipv6())];
        let is_first = matches!(own.reuse, Reuse::First);
        own.reuse = match own.reuse {
            Reuse::First => network.spares.take().map_or(Reuse::Never, Reuse::Again),
            known @ (Reuse::Never | Reuse::Again(_)) => known,
        };
        let is_kept = matches!(own.reuse, Reuse::Again(_))
            && spares.len() < MOST
            && connect_unspec(&own.socket).is_ok()
            && (!is_first || acknowledge::always_late(&own.socket).is_ok())
            && (!network.renumbers || has_new_number(&own.socket, is_first));
        if is_kept {
            spares.push((row, own));
        }
        is_kept
    }
}

/// Whether the next connection of a socket starts with a new sequence number.
fn has_new_number(socket: &TcpStream, is_first: bool) -> bool {
    (!is_first || renumber::prepare(socket).is_ok()) && renumber::renumber(socket).is_ok()
}
