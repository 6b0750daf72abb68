//! New sequence numbers for sockets that are connected again.
//!
//! Linux counts on where the last connection of a socket ended, so whoever received that can predict
//! the numbers of the next, which leads to another target. Only if the counter is zero does the
//! kernel draw a new number that nobody can predict (RFC 6528). `TCP_QUEUE_SEQ`, made for moving
//! connections between machines, sets the counter. Each socket has to be prepared for it, which takes
//! `CAP_NET_ADMIN`.

#[cfg(target_os = "linux")]
mod system {
    use std::{io, os::fd::AsFd};

    use nix::{
        getsockopt_impl, libc, setsockopt_impl, sockopt_impl,
        sys::socket::{setsockopt, sockopt::TcpRepair},
    };

    sockopt_impl!(
        /// The queue whose counter [`QueueSeq`] sets.
        RepairQueue,
        SetOnly,
        libc::IPPROTO_TCP,
        libc::TCP_REPAIR_QUEUE,
        u32
    );
    sockopt_impl!(
        /// The next sequence number of a queue.
        QueueSeq,
        Both,
        libc::IPPROTO_TCP,
        libc::TCP_QUEUE_SEQ,
        u32
    );

    /// `TCP_SEND_QUEUE` in `linux/tcp.h`.
    const SEND_QUEUE: u32 = 2;

    /// Prepares an unconnected socket for [`renumber`].
    pub(crate) fn prepare(socket: &impl AsFd) -> io::Result<()> {
        setsockopt(socket, TcpRepair, &1)?;
        let selected = setsockopt(socket, RepairQueue, &SEND_QUEUE);
        setsockopt(socket, TcpRepair, &0)?;
        Ok(selected?)
    }

    /// Lets the next connection of an unconnected socket start with a new number.
    pub(crate) fn renumber(socket: &impl AsFd) -> io::Result<()> {
        Ok(setsockopt(socket, QueueSeq, &0)?)
    }

    /// The number of the next byte that a prepared socket sends.
    #[cfg(test)]
    pub(crate) fn number(socket: &impl AsFd) -> io::Result<u32> {
        Ok(nix::sys::socket::getsockopt(socket, QueueSeq)?)
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::io;

    pub(crate) fn prepare<T>(_: &T) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn renumber<T>(_: &T) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
pub(super) use system::number;
pub(super) use system::{prepare, renumber};

/// Whether this process may renumber sockets.
pub(super) fn is_allowed() -> bool {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None);
    socket.is_ok_and(|socket| prepare(&socket).is_ok())
}
