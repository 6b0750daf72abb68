//! Sockets that are used again for another connection.
//!
//! Creating and closing a socket is a quarter of the kernel's work for a probe. A connection that
//! ends with a reset needs neither: dissolving the association of its socket (`connect` to
//! `AF_UNSPEC`, connect(2)) sends the same reset and leaves a socket without a local port. It even
//! stays registered with the poller. But the sequence numbers of the next connection follow from
//! those of the last. So unless the process may [have new ones drawn](super::renumber), a socket is
//! [reserved] for the target that has seen them.

use std::{io, net::SocketAddr, time::Duration};

use mio::{Token, net::TcpStream};
use rustix::net::connect_unspec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    acknowledge, renumber,
    reserved::{self, Reserved},
};
use crate::permits::{Permit, Permits};

/// Maximum number of sockets of a thread and an address family that wait for any probe. More
/// probes than this rarely start at once, even if the thread is behind.
const MOST_SHARED: usize = 1024;

/// Maximum number of sockets of the process that wait: 16 MiB of the kernel's memory.
pub(crate) const MOST_SPARES: usize = 4096;

/// When plain probes use their sockets again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum ReuseSockets {
    /// Where no target learns the sequence numbers of another's probes.
    #[default]
    Auto,
    /// Always, even if targets can then predict the sequence numbers of other probes.
    Always,
    /// Never.
    Never,
}

/// Who gets a socket after its probe.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Heir {
    /// It is closed.
    Nobody,
    /// The next probe of the same address and port.
    SameTarget,
    /// The next probe.
    AnyTarget {
        /// Whether it gets a new sequence number.
        renumbers: bool,
    },
}

impl Heir {
    /// What a setting means for this process.
    pub(crate) fn of(reuse: ReuseSockets) -> Self {
        if reuse == ReuseSockets::Never || !cfg!(target_os = "linux") {
            return Self::Nobody;
        }
        let renumbers = renumber::is_allowed();
        if renumbers || reuse == ReuseSockets::Always {
            Self::AnyTarget { renumbers }
        } else {
            Self::SameTarget
        }
    }
}

/// A socket that belongs to one probe at a time.
#[derive(Debug)]
pub(super) struct Own {
    pub(super) socket: TcpStream,
    /// It leads to a row, in which the socket stays.
    pub(super) token: Token,
    /// Whether it is registered with the poller.
    pub(super) is_known: bool,
    /// How often it has been used again, up to 255. `None` if it cannot be: its connections do not end
    /// with a reset, or it has options that other probes do not want.
    pub(super) reuses: Option<u8>,
}

impl Own {
    /// Resets the connection, and prepares for the next.
    fn disconnect(&mut self, renumbers: bool) -> io::Result<()> {
        connect_unspec(&self.socket)?;
        if self.reuses == Some(0) {
            acknowledge::always_late(&self.socket)?;
            if renumbers {
                renumber::prepare(&self.socket)?;
            }
        }
        self.reuses = self.reuses.map(|reuses| reuses.saturating_add(1));
        if renumbers { renumber::renumber(&self.socket) } else { Ok(()) }
    }
}

/// An unconnected socket with its row.
pub(super) type Spare = (usize, Own);

/// The unconnected sockets of a thread.
#[derive(Debug)]
pub(super) struct Spares {
    heir: Heir,
    /// Each takes one of these, which all threads share.
    permits: Permits,
    /// For any target with IPv4, and with IPv6.
    shared: [Vec<(Spare, Permit)>; 2],
    reserved: Reserved<Spare>,
}

impl Spares {
    pub(super) fn new(heir: Heir, permits: Permits) -> Self {
        Self { heir, permits, shared: Default::default(), reserved: Reserved::new() }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.shared.iter().map(Vec::len).sum::<usize>() + self.reserved.len()
    }

    /// Takes a socket for a connection to this address.
    #[inline]
    pub(super) fn take(&mut self, address: SocketAddr) -> Option<Spare> {
        let shared = self.shared[usize::from(address.is_ipv6())].pop();
        shared.map(|(spare, _)| spare).or_else(|| self.reserved.take(address))
    }

    /// Ends the connection of a socket to `address`, which is probed at this `interval`, and keeps
    /// the socket if it is worth it. Returns whether it is kept.
    #[inline]
    pub(super) fn put(
        &mut self,
        mut spare: Spare,
        address: SocketAddr,
        interval: Duration,
    ) -> bool {
        let Some(reuses) = spare.1.reuses else { return false };
        let shared = &mut self.shared[usize::from(address.is_ipv6())];
        let renumbers = match self.heir {
            Heir::AnyTarget { renumbers } if shared.len() < MOST_SHARED => renumbers,
            Heir::SameTarget if reserved::admits(reuses, interval) => false,
            Heir::AnyTarget { .. } | Heir::SameTarget | Heir::Nobody => return false,
        };
        let Some(permit) = self.permits.take() else { return false };
        if spare.1.disconnect(renumbers).is_err() {
            return false;
        }
        if let Heir::SameTarget = self.heir {
            self.reserved.put(address, spare, permit);
        } else {
            shared.push((spare, permit));
        }
        true
    }

    /// Closes one socket, if there is any. Returns its row.
    pub(super) fn close_one(&mut self) -> Option<usize> {
        let shared = self.shared.iter_mut().find_map(Vec::pop).map(|(spare, _)| spare);
        shared.or_else(|| self.reserved.take_any()).map(|(row, _)| row)
    }

    /// Closes some of the sockets whose targets are no longer probed. Returns their rows.
    pub(super) fn close_abandoned(&mut self) -> impl Iterator<Item = usize> {
        self.reserved.sweep().into_iter().map(|(row, _)| row)
    }
}
