//! A UDP socket that replies from the address that was asked (RFC 2181, section 4.1).
//!
//! On a socket that listens on all addresses, the kernel would choose the source by the route to
//! the client, and clients discard a response from another address.

use std::{
    io::{self, IoSlice, IoSliceMut},
    net::{Ipv6Addr, SocketAddr},
    os::fd::AsRawFd as _,
};

use nix::{
    libc::{in_pktinfo, in6_pktinfo},
    sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg,
        setsockopt, sockopt,
    },
};
use tokio::{io::Interest, net::UdpSocket};
use tracing::warn;

/// The socket, with room for what the kernel tells about a datagram.
pub(super) struct Socket {
    inner: UdpSocket,
    control: Vec<u8>,
}

/// Where a datagram came from, and where it was sent to.
pub(super) struct Path {
    pub(super) client: SocketAddr,
    local: Option<Local>,
}

/// One of our addresses. IPv4 clients of an IPv6 socket have mapped addresses.
enum Local {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl Socket {
    pub(super) fn new(inner: UdpSocket) -> Self {
        let asked = match inner.local_addr() {
            Ok(SocketAddr::V4(own)) if own.ip().is_unspecified() => {
                setsockopt(&inner, sockopt::Ipv4PacketInfo, &true)
            }
            Ok(SocketAddr::V6(own)) if own.ip().is_unspecified() => {
                setsockopt(&inner, sockopt::Ipv6RecvPacketInfo, &true)
            }
            Ok(_) | Err(_) => Ok(()),
        };
        if let Err(error) = asked {
            warn!(%error, "DNS answers may come from another address than the one that was asked");
        }
        Self { inner, control: nix::cmsg_space!(in6_pktinfo) }
    }

    /// Waits for a datagram, and returns its size. Cancelling loses none.
    pub(super) async fn receive(&mut self, buffer: &mut [u8]) -> io::Result<(usize, Path)> {
        let Self { inner, control } = self;
        let receive = || {
            let (mut parts, flags) = ([IoSliceMut::new(buffer)], MsgFlags::empty());
            let received =
                recvmsg::<SockaddrStorage>(inner.as_raw_fd(), &mut parts, Some(control), flags)?;
            let client = received.address.as_ref().and_then(socket_address);
            let client = client.ok_or(io::ErrorKind::InvalidData)?;
            let local = received.cmsgs().into_iter().flatten().find_map(|it| Local::of(&it));
            Ok((received.bytes, Path { client, local }))
        };
        inner.async_io(Interest::READABLE, receive).await
    }

    /// Sends a datagram back, without waiting.
    pub(super) fn reply(&self, message: &[u8], path: &Path) -> io::Result<()> {
        let source = path.local.as_ref().map(|local| match local {
            Local::V4(info) => ControlMessage::Ipv4PacketInfo(info),
            Local::V6(info) => ControlMessage::Ipv6PacketInfo(info),
        });
        let (parts, client) = ([IoSlice::new(message)], SockaddrStorage::from(path.client));
        let socket = self.inner.as_raw_fd();
        sendmsg(socket, &parts, source.as_slice(), MsgFlags::empty(), Some(&client))?;
        Ok(())
    }
}

impl Local {
    /// The source of a reply. Its interface is left to the routing table.
    fn of(message: &ControlMessageOwned) -> Option<Self> {
        if let ControlMessageOwned::Ipv4PacketInfo(info) = *message {
            // Missing for datagrams that arrived before the option was set.
            let is_known = info.ipi_spec_dst.s_addr != 0;
            let ipi_spec_dst = if is_known { info.ipi_spec_dst } else { info.ipi_addr };
            return Some(Self::V4(in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ..info }));
        }
        let ControlMessageOwned::Ipv6PacketInfo(mut info) = *message else { return None };
        let address = Ipv6Addr::from(info.ipi6_addr.s6_addr);
        if !address.is_unicast_link_local() {
            info.ipi6_ifindex = 0;
        }
        (!address.is_multicast()).then_some(Self::V6(info))
    }
}

fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|address| (*address).into());
    v4.or_else(|| address.as_sockaddr_in6().map(|address| (*address).into()))
}
