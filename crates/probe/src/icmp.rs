//! The ICMP probe: sends echo requests (ping); succeeds if enough of them are answered.
//!
//! A reply counts only if it comes from the probed address, has the identifier and sequence number
//! of the request, and repeats its payload, which begins with unpredictable bytes.
//!
//! The kernel lets an unprivileged process ping if one of its groups is within
//! `net.ipv4.ping_group_range`; it then chooses the identifier and filters out replies to others.
//! If that is not allowed, a raw socket is tried, which needs `CAP_NET_RAW` and receives all ICMP
//! messages from the target. If neither is allowed, probes are inconclusive.
//!
//! The kernel passes on only some of the errors that routers send instead of the target (host
//! unreachable, time exceeded). Most of them look like silence and are `timeout_response`.
//!
//! Only the first address of a name is probed: silence is no reason to try the next.

mod echo;
#[cfg(test)]
mod tests;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    num::NonZeroU8,
};

use ::url::Url;
use rustix::io::Errno;
use socket2::{Domain, Socket, Type};
use tokio::{
    net::UdpSocket,
    time::{Instant, timeout_at},
};

use rollcall_model::{Outcome, Phase, Reason, duration::Period};

pub(super) use self::echo::echo;
use super::{
    PrepareError,
    endpoint::Endpoint,
    fault::Fault,
    resolve,
    trace::Trace,
    udp,
    url::{self, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Datagrams,
    phases: &[(Phase::Resolve, "resolve"), (Phase::Exchange, "exchange")],
    label: "ICMP",
    success: |url| format!("ICMP ping {url}: success"),
};

/// Maximum number of requests per probe.
const MAX_COUNT: u8 = 16;

/// Maximum time between two requests; a probe that takes much longer is of no use.
const MAX_INTERVAL: Period = Period::from_secs(60);

/// Size of a message before its payload, in bytes (RFC 792, RFC 4443).
const HEADER: usize = 8;

/// Maximum size of an IPv4 header, in bytes (RFC 791).
const MAX_IP_HEADER: usize = 60;

/// Number of random bytes in the payload.
const TOKEN: u16 = 8;

/// Maximum payload that fits into an IPv4 packet, in bytes.
const MAX_PAYLOAD: u16 = 65_507;

/// An ICMP check: sends echo requests (ping) over IPv4 or IPv6, depending on the address. The
/// instance's port is ignored. The daemon needs a group within the sysctl
/// `net.ipv4.ping_group_range`, which on many systems includes all groups, or `CAP_NET_RAW`;
/// without either, results are `inconclusive`.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Icmp")]
pub struct Spec {
    /// How many requests to send, 1 to 16. The probe ends as soon as enough of them are answered.
    /// Default: 1.
    #[schemars(range(min = 1, max = 16))]
    pub count: u8,
    /// How many requests may remain unanswered; less than `count`. Default: 0.
    #[schemars(range(max = 15))]
    pub may_lose: u8,
    /// The time between two requests, at most 1m. All requests must fit into the timeout. Default:
    /// 100ms.
    pub interval: Period,
    /// Size of the payload in bytes, 8 to 65507. 1472 bytes fill an Ethernet packet with IPv4, 1452
    /// with IPv6. Default: 32.
    #[schemars(range(min = 8, max = 65507))]
    pub payload_size: u16,
    /// Maximum number of hops for a request (the packet's TTL or hop limit). Default: the system's,
    /// usually 64.
    pub ttl: Option<NonZeroU8>,
    /// Forbid routers to fragment requests, so that a request that is too large for the path is
    /// lost or refused. Linux only. Default: false.
    pub dont_fragment: bool,
}

/// A prepared ICMP check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Spec,
}

impl Default for Spec {
    fn default() -> Self {
        Self {
            count: 1,
            may_lose: 0,
            interval: Period::from_millis(100),
            payload_size: 32,
            ttl: None,
            dont_fragment: false,
        }
    }
}

impl Spec {
    /// The check described by `icmp://host`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        url::require_no_path(url)?;
        if url.port().is_some() {
            let rule = "ICMP has no ports; use for example icmp://10.0.0.1";
            return Err(UrlError::Part(rule.to_owned()));
        }
        Ok((Self::default(), Endpoint::new(url::host(url)?, 0)))
    }

    /// How many replies are enough.
    fn needed(&self) -> u8 {
        self.count - self.may_lose
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        let conflict = |text| Err(PrepareError::Conflict(text));
        if !(1..=MAX_COUNT).contains(&spec.count) {
            return conflict("`count` must be from 1 to 16");
        }
        if spec.may_lose >= spec.count {
            return conflict("`may_lose` must be less than `count`");
        }
        if spec.interval > MAX_INTERVAL {
            return conflict("`interval` must be at most 1m");
        }
        if !(TOKEN..=MAX_PAYLOAD).contains(&spec.payload_size) {
            return conflict("`payload_size` must be from 8 to 65507");
        }
        Ok(Self { spec: spec.clone() })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }
}

/// Sends requests and receives replies until enough of them are answered.
pub(super) async fn probe(
    Probe { spec }: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let address = SocketAddr::new(resolve::first(endpoint, trace).await?.ip(), 0);
    trace.peer = Some(address);
    let pinger = Pinger::open(spec, address, trace.source())?;
    trace.enter(Phase::Exchange);
    let started = Instant::now();
    let end = udp::silent_after(started, trace.deadline());
    let (mut sent, mut answered) = (0, Answered::default());
    while answered.count() < spec.needed() {
        let next = started + spec.interval.get() * u32::from(sent);
        let is_next = sent < spec.count;
        if is_next && next <= Instant::now() {
            pinger.send(spec, sent).await?;
            sent += 1;
            continue;
        }
        let until = if is_next { next.min(end) } else { end };
        trace.buffer.clear();
        let received = timeout_at(until, udp::receive(&pinger.socket, pinger.room(), trace)).await;
        match received {
            Ok(result) => {
                result.map_err(told_by_others)?;
                answered.add(pinger.number(&trace.buffer).filter(|number| *number < sent));
            }
            Err(_elapsed) if until < end => {}
            Err(_elapsed) => return Err(lost(spec, answered, trace)),
        }
    }
    Ok(())
}

/// There is no connection to refuse. The kernel reports this error if a router or host says by ICMP
/// that the target is unreachable.
fn told_by_others(fault: Fault) -> Fault {
    match fault.outcome {
        Outcome::Failure(Reason::ConnectionRefused) => {
            Fault::new(Reason::Unreachable, "reported as unreachable by ICMP")
        }
        Outcome::Success | Outcome::Warning(_) | Outcome::Failure(_) | Outcome::Inconclusive(_) => {
            fault
        }
    }
}

fn lost(spec: &Spec, answered: Answered, trace: &Trace) -> Fault {
    let within = trace.timeout();
    let detail = match (answered.count(), spec.count) {
        (0, 1) => format!("no response within {within:?}"),
        (answered, count) => {
            let needed = spec.needed();
            format!("{answered} of {count} requests answered within {within:?}, expected {needed}")
        }
    };
    Fault::new(Reason::TimeoutResponse, detail)
}

/// Which requests were answered, one bit each; duplicates do not count.
#[derive(Debug, Clone, Copy, Default)]
struct Answered(u16);

impl Answered {
    fn add(&mut self, number: Option<u8>) {
        self.0 |= number.map_or(0, |number| 1 << number);
    }

    fn count(self) -> u8 {
        u8::try_from(self.0.count_ones()).unwrap_or(u8::MAX)
    }
}

/// The versions of ICMP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Family {
    V4,
    V6,
}

/// Which packets a socket receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rights {
    /// Replies to its own identifier, chosen by the kernel.
    Ping,
    /// All ICMP messages from the target; for IPv4 including the IP header.
    Raw,
}

impl Family {
    /// The message types of a request and its reply.
    fn kinds(self) -> (u8, u8) {
        match self {
            Self::V4 => (8, 0),
            Self::V6 => (128, 129),
        }
    }
}

/// A socket connected to one address, and what identifies its requests.
#[derive(Debug)]
struct Pinger {
    socket: UdpSocket,
    family: Family,
    rights: Rights,
    identifier: [u8; 2],
    payload: Vec<u8>,
}

impl Pinger {
    fn open(spec: &Spec, address: SocketAddr, source: Option<IpAddr>) -> Result<Self, Fault> {
        let family = match address.ip() {
            IpAddr::V4(_) => Family::V4,
            IpAddr::V6(_) => Family::V6,
        };
        let (socket, rights) = allowed(family)?;
        if let Some(source) = source {
            resolve::bind(&socket, source, address)?;
        }
        let socket =
            connect(spec, socket, family, address).map_err(|error| Fault::at_once(&error))?;
        let token: [u8; 8] = rand::random();
        let filler = (0..=u8::MAX).cycle();
        let payload = token.into_iter().chain(filler).take(usize::from(spec.payload_size));
        let identifier = rand::random();
        Ok(Self { socket, family, rights, identifier, payload: payload.collect() })
    }

    /// The size of the largest possible reply.
    fn room(&self) -> usize {
        MAX_IP_HEADER + HEADER + self.payload.len()
    }

    async fn send(&self, spec: &Spec, number: u8) -> Result<(), Fault> {
        match self.socket.send(&self.request(number)).await {
            Ok(_) => Ok(()),
            Err(error) if error.raw_os_error() == Some(Errno::MSGSIZE.raw_os_error()) => {
                let size = spec.payload_size;
                let detail = format!("a payload of {size} bytes is too large for the path");
                Err(Fault::new(Reason::Unreachable, detail))
            }
            Err(error) => Err(told_by_others(Fault::exchange(&error))),
        }
    }

    fn request(&self, number: u8) -> Vec<u8> {
        let (kind, _) = self.family.kinds();
        let [high, low] = self.identifier;
        let mut message = [&[kind, 0, 0, 0, high, low, 0, number], &self.payload[..]].concat();
        // For ICMPv6, the checksum includes the addresses, and the kernel computes it.
        if self.family == Family::V4 {
            let sum = checksum(&message).to_be_bytes();
            message[2..4].copy_from_slice(&sum);
        }
        message
    }

    /// The number of the request that a packet answers; `None` if it answers none of ours.
    fn number(&self, packet: &[u8]) -> Option<u8> {
        let message = match (self.rights, self.family) {
            (Rights::Raw, Family::V4) => packet.get(usize::from(packet.first()? & 0x0f) * 4..)?,
            (Rights::Raw, Family::V6) | (Rights::Ping, _) => packet,
        };
        let ([kind, code, _, _, id @ .., zero, number], payload) =
            message.split_first_chunk::<HEADER>()?;
        let (_, reply) = self.family.kinds();
        let is_ours = match self.rights {
            Rights::Raw => *id == self.identifier,
            Rights::Ping => true,
        };
        let fits = (*kind, *code, *zero) == (reply, 0, 0) && payload == self.payload;
        (is_ours && fits).then_some(*number)
    }
}

/// Why this process may not ping; `None` if it may.
pub(super) fn obstacle() -> Option<String> {
    allowed(Family::V4).err().map(|fault| fault.detail)
}

/// An ICMP socket, using as few privileges as possible.
fn allowed(family: Family) -> Result<(Socket, Rights), Fault> {
    let (domain, protocol) = match family {
        Family::V4 => (Domain::IPV4, socket2::Protocol::ICMPV4),
        Family::V6 => (Domain::IPV6, socket2::Protocol::ICMPV6),
    };
    for (kind, rights) in [(Type::DGRAM, Rights::Ping), (Type::RAW, Rights::Raw)] {
        match Socket::new(domain, kind, Some(protocol)) {
            Ok(socket) => return Ok((socket, rights)),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            Err(error) => return Err(Fault::ours(format!("cannot open an ICMP socket: {error}"))),
        }
    }
    Err(Fault::ours(
        "rollcall is not permitted to ping: add its group to net.ipv4.ping_group_range, or grant \
         it CAP_NET_RAW",
    ))
}

/// Connects a socket to its target, so that it receives packets from nowhere else.
fn connect(
    spec: &Spec,
    socket: Socket,
    family: Family,
    address: SocketAddr,
) -> io::Result<UdpSocket> {
    socket.set_nonblocking(true)?;
    match (spec.ttl.map(|ttl| u32::from(ttl.get())), family) {
        (Some(ttl), Family::V4) => socket.set_ttl_v4(ttl)?,
        (Some(ttl), Family::V6) => socket.set_unicast_hops_v6(ttl)?,
        (None, _) => {}
    }
    #[cfg(target_os = "linux")]
    if spec.dont_fragment {
        use rustix::net::sockopt;
        match family {
            Family::V4 => {
                sockopt::set_ip_mtu_discover(&socket, sockopt::Ipv4PathMtuDiscovery::DO)?;
            }
            Family::V6 => {
                sockopt::set_ipv6_mtu_discover(&socket, sockopt::Ipv6PathMtuDiscovery::DO)?;
            }
        }
    }
    socket.connect(&address.into())?;
    // It is not a UDP socket, but everything used of it works the same.
    UdpSocket::from_std(socket.into())
}

/// The Internet checksum (RFC 1071).
fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.chunks(2).map(|word| {
        let low = word.get(1).copied().unwrap_or(0);
        u32::from(u16::from_be_bytes([word[0], low]))
    });
    let mut sum: u32 = words.sum();
    while sum > u32::from(u16::MAX) {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !u16::try_from(sum).unwrap_or(u16::MAX)
}
