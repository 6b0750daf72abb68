//! Late acknowledgements for all connections of a socket.
//!
//! Linux forgets `TCP_QUICKACK` with each connection. `TCP_DEFER_ACCEPT` stays, and has the same effect
//! on a socket that connects: the end of the handshake travels with the request
//! (`tcp_rcv_synsent_state_process`). That saves one system call of six.

use std::{io, os::fd::AsFd};

/// Lets every further connection of a socket acknowledge late.
#[cfg(target_os = "linux")]
pub(super) fn always_late(socket: &impl AsFd) -> io::Result<()> {
    use nix::{libc, setsockopt_impl, sockopt_impl, sys::socket::setsockopt};

    sockopt_impl!(DeferAccept, SetOnly, libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT, bool);
    Ok(setsockopt(socket, DeferAccept, &true)?)
}

/// Other systems always acknowledge at once.
#[cfg(not(target_os = "linux"))]
pub(super) fn always_late(_: &impl AsFd) -> io::Result<()> {
    Ok(())
}
