//! One echo request, for callers that want to know how many hops its reply had left.

use std::{
    io::{self, IoSliceMut},
    net::{IpAddr, SocketAddr},
    os::fd::AsRawFd as _,
};

use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};
use tokio::io::Interest;

use rollcall_model::Phase;

use super::{Family, Pinger, Probe, told_by_others};
use crate::{fault::Fault, resolve, trace::Trace};

/// Sends one request and waits for its reply, whose TTL or hop limit it returns. Opening the socket
/// counts as connecting.
pub(crate) async fn echo(
    Probe { spec }: &Probe,
    ip: IpAddr,
    trace: &mut Trace,
) -> Result<Option<i32>, Fault> {
    resolve::validate(ip, trace)?;
    let address = SocketAddr::new(ip, 0);
    trace.peer = Some(address);
    trace.enter(Phase::Connect);
    let pinger = Pinger::open(spec, address, trace.source())?;
    let asked = match pinger.family {
        Family::V4 => setsockopt(&pinger.socket, sockopt::Ipv4RecvTtl, &true),
        Family::V6 => setsockopt(&pinger.socket, sockopt::Ipv6RecvHopLimit, &true),
    };
    asked.map_err(|error| Fault::local(&io::Error::from(error)))?;
    trace.enter(Phase::Exchange);
    pinger.send(spec, 0).await?;
    let mut packet = vec![0; pinger.room()];
    loop {
        let received = receive(&pinger, &mut packet).await;
        let (length, hops) = received.map_err(|error| told_by_others(Fault::exchange(&error)))?;
        if pinger.number(&packet[..length]) == Some(0) {
            return Ok(hops);
        }
    }
}

/// The length of the next packet, and its TTL.
async fn receive(pinger: &Pinger, packet: &mut [u8]) -> io::Result<(usize, Option<i32>)> {
    let mut control = nix::cmsg_space!(i32);
    let receive = || -> io::Result<_> {
        let mut parts = [IoSliceMut::new(packet)];
        let socket = pinger.socket.as_raw_fd();
        let received = recvmsg::<()>(socket, &mut parts, Some(&mut control), MsgFlags::empty())?;
        let hops = received.cmsgs().into_iter().flatten().find_map(|message| {
            if let ControlMessageOwned::Ipv4Ttl(hops) | ControlMessageOwned::Ipv6HopLimit(hops) =
                message
            {
                Some(hops)
            } else {
                None
            }
        });
        Ok((received.bytes, hops))
    };
    pinger.socket.async_io(Interest::READABLE | Interest::ERROR, receive).await
}
