//! From an endpoint to a connection: resolves names and opens TCP streams.
//!
//! IP addresses cost nothing here. Names are resolved for every connection ([`names`]), and their
//! addresses are raced ([`race`]), so that a dead first address costs the probe little. Address families that this host has no route for are
//! skipped at once.
//!
//! Every connection of every probe is opened by `send_for`, and every datagram goes to an address
//! from `first`. Both consult the egress policy, and the very address that was allowed is used:
//! there is no second lookup in between. The proxies of the environment are never used.
//!
//! The caller enforces the deadline of the probe.

mod late;
mod names;
mod outage;
mod race;
mod stub;
mod system;
mod test_zone;
#[cfg(test)]
mod tests;
mod witnesses;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    sync::OnceLock,
    time::Duration,
};

use arcstr::ArcStr;
use rustix::io::Errno;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::TcpStream;

use rollcall_model::{Outcome, Phase, Reason};

pub(super) use self::names::Names;
#[cfg(any(test, fuzzing))]
pub(super) use self::stub::read_response;
pub use self::{outage::ResolverOutage, test_zone::TestZone};
use super::{
    bodies::Budget,
    dial,
    egress::Policy,
    endpoint::{Endpoint, Host},
    fault::Fault,
    trace::Trace,
};

/// Maximum age of a kept connection. Ensures that what happens when a connection is opened
/// (resolving the name, consulting the egress policy, checking the certificate) is repeated now and
/// then.
pub(super) const MAX_AGE: Duration = Duration::from_secs(600);

/// What all probes of one origin share to find their targets: the egress policy and known names.
#[derive(Debug, Default)]
pub(super) struct Gate {
    pub(super) egress: Policy,
    pub(super) names: Names,
    /// The memory for the bodies that they keep.
    pub(super) bodies: Budget,
}

impl Gate {
    /// The counterpart for checks registered through the API.
    pub(super) fn for_api(&self, egress: Policy) -> Self {
        Self { egress, names: self.names.for_api(), bodies: Budget::default() }
    }
}

/// How a probe ends its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Close {
    /// With a reset (RST): cheapest, and leaves nothing behind in the kernel. The target may log
    /// it.
    #[default]
    Reset,
    /// With a regular shutdown (FIN): least conspicuous for the target, but leaves a socket in
    /// `TIME_WAIT` on one side for a minute.
    Fin,
}

/// When the kernel acknowledges the target's first segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Acknowledge {
    /// Together with our first data, or never if the connection is reset before that. Saves a
    /// packet.
    Late,
    /// At once; needed if the target speaks first.
    AtOnce,
}

/// How to open a connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Options {
    pub(super) close: Close,
    pub(super) acknowledge: Acknowledge,
}

/// Connects to an endpoint.
pub(super) async fn connect(
    endpoint: &Endpoint,
    options: Options,
    trace: &mut Trace,
) -> Result<TcpStream, Fault> {
    match &endpoint.host {
        Host::Ip(ip) => {
            trace.enter(Phase::Connect);
            connect_address(SocketAddr::new(*ip, endpoint.port), options, trace).await
        }
        // Boxed: rare, and far larger than the rest.
        Host::Name(name) => Box::pin(connect_name(name, endpoint.port, options, trace)).await,
    }
}

/// The first address of an endpoint that the egress policy allows and that this host has a route
/// to, for protocols that do not connect.
pub(super) async fn first(endpoint: &Endpoint, trace: &mut Trace) -> Result<SocketAddr, Fault> {
    let ips = match &endpoint.host {
        Host::Ip(ip) => vec![*ip],
        // Boxed: rare, and far larger than the rest.
        Host::Name(name) => Box::pin(find(name, trace)).await?,
    };
    let is_only = ips.len() == 1;
    let (mut denied, mut unreachable) = (None, None);
    for ip in ips {
        let address = SocketAddr::new(ip, endpoint.port);
        match validate(ip, trace) {
            Err(fault) => denied = Some(fault),
            // If it is unreachable, sending to it will tell why.
            Ok(()) if is_only => return Ok(address),
            Ok(()) => match reach(address, trace) {
                Ok(()) => return Ok(address),
                // A family without a route must not hide that the other one is rejected.
                Err(Fault { outcome: Outcome::Inconclusive(_), .. }) if unreachable.is_some() => {}
                Err(fault) => unreachable = Some(fault),
            },
        }
    }
    Err(unreachable.or(denied).unwrap_or_else(|| Fault::new(Reason::Dns, "no address")))
}

/// Checks whether this host has a route to an address, from the check's source address if it has
/// one. Sends nothing.
fn reach(address: SocketAddr, trace: &Trace) -> Result<(), Fault> {
    let socket = socket(address, Type::DGRAM).map_err(|error| Fault::local(&error))?;
    if let Some(source) = trace.source() {
        bind(&socket, source, address)?;
    }
    socket.connect(&address.into()).map_err(|error| Fault::at_once(&error))
}

/// The addresses of a name, in the order to try them; only the pinned address, if there is one.
pub(super) async fn find(name: &ArcStr, trace: &mut Trace) -> Result<Vec<IpAddr>, Fault> {
    if let Some((pinned, ip)) = &trace.pinned
        && pinned == name
    {
        return Ok(vec![*ip]);
    }
    trace.enter(Phase::Resolve);
    let dial = trace.dial.clone().unwrap_or_default();
    trace.gate.names.find(name, &dial, trace.deadline()).await
}

/// Checks whether the egress policy allows an address.
pub(super) fn validate(ip: IpAddr, trace: &Trace) -> Result<(), Fault> {
    trace
        .gate
        .egress
        .validate(ip)
        .map_err(|denied| Fault::new(Reason::Denied, format!("{denied}; {}", denied.remedy())))
}

async fn connect_name(
    name: &ArcStr,
    port: u16,
    options: Options,
    trace: &mut Trace,
) -> Result<TcpStream, Fault> {
    let ips = find(name, trace).await?;
    let addresses: Vec<_> = ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect();
    trace.enter(Phase::Connect);
    race::connect_any(&addresses, options, trace).await
}

/// Connects to an address, if the egress policy allows it.
async fn connect_address(
    address: SocketAddr,
    options: Options,
    trace: &mut Trace,
) -> Result<TcpStream, Fault> {
    let socket = send_for(address, options, trace)?;
    finish(socket, address).await.map_err(|error| Fault::connect(&error))
}

/// Starts connecting to an address, if the egress policy allows it. The socket becomes writable
/// once the connection is established or has failed; [`settle`] tells which.
pub(super) fn send_for(
    address: SocketAddr,
    options: Options,
    trace: &mut Trace,
) -> Result<Socket, Fault> {
    validate(address.ip(), trace)?;
    trace.peer = Some(address);
    let source = trace.dial.as_ref().and_then(|dial| dial.source_address);
    let socket = open(address, source, options)?;
    begin(&socket, address)?;
    Ok(socket)
}

/// Like [`send_for`], over an unconnected socket that has its options already.
pub(super) fn send_over<'s>(
    socket: impl Into<SockRef<'s>>,
    address: SocketAddr,
    trace: &mut Trace,
) -> Result<(), Fault> {
    validate(address.ip(), trace)?;
    trace.peer = Some(address);
    begin(&socket.into(), address)
}

/// A socket for a connection to `address`.
fn open(address: SocketAddr, source: Option<IpAddr>, options: Options) -> Result<Socket, Fault> {
    let socket = socket(address, Type::STREAM)
        .and_then(|socket| prepare(&socket, options).map(|()| socket))
        .map_err(|error| Fault::local(&error))?;
    if let Some(source) = source {
        bind(&socket, source, address)?;
    }
    Ok(socket)
}

/// A non-blocking socket of the address's family.
pub(super) fn socket(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    #[cfg(target_os = "linux")]
    let kind = kind.nonblocking();
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    #[cfg(not(target_os = "linux"))]
    socket.set_nonblocking(true)?;
    Ok(socket)
}

fn prepare(socket: &Socket, options: Options) -> io::Result<()> {
    if options.close == Close::Reset {
        socket.set_linger(Some(Duration::ZERO))?;
    }
    #[cfg(target_os = "linux")]
    if options.acknowledge == Acknowledge::Late {
        socket.set_tcp_quickack(false)?;
    }
    Ok(())
}

/// Binds a socket to the source address that the check asks for. If this host does not have it, the
/// probe is inconclusive.
pub(super) fn bind<'s>(
    socket: impl Into<SockRef<'s>>,
    source: IpAddr,
    target: SocketAddr,
) -> Result<(), Fault> {
    if source.is_ipv4() != target.is_ipv4() {
        let (source, target) = (dial::family_of(source), dial::family_of(target.ip()));
        let detail = format!("`source_address` is {source}, but the target's address is {target}");
        return Err(Fault::ours(detail));
    }
    socket.into().bind(&SocketAddr::new(source, 0).into()).map_err(|error| {
        Fault::ours(format!("cannot connect from `source_address` {source}: {error}"))
    })
}

/// Starts connecting. An immediate error comes from this host.
fn begin(socket: &Socket, address: SocketAddr) -> Result<(), Fault> {
    match socket.connect(&address.into()) {
        Err(error) if error.raw_os_error() != Some(Errno::INPROGRESS.raw_os_error()) => {
            Err(Fault::at_once(&error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Waits until the connection is established.
async fn finish(socket: Socket, address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::from_std(socket.into())?;
    stream.writable().await?;
    settle(&SockRef::from(&stream), address)?;
    Ok(stream)
}

/// Checks whether the connection to `address` was established, once its socket is writable.
pub(super) fn settle(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    if let Some(error) = socket.take_error()? {
        return Err(error);
    }
    settle_made(socket, address)
}

/// Like [`settle`], for a connection that is known not to have failed.
pub(super) fn settle_made(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    // On loopback, the kernel may choose the target's own port as the source port, and then
    // connects the socket to itself although nothing is listening.
    if is_ephemeral(address.port()) && socket.local_addr()?.as_socket() == Some(address) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(())
}

/// Whether a connection that is being opened is established. Costs a system call.
pub(super) fn is_made(socket: &Socket, address: SocketAddr) -> io::Result<bool> {
    let asked = socket.connect(&address.into());
    match asked.map_err(|error| (Errno::from_io_error(&error), error)) {
        Ok(()) | Err((Some(Errno::ISCONN), _)) => Ok(true),
        Err((Some(Errno::ALREADY | Errno::INPROGRESS), _)) => Ok(false),
        Err((_, error)) => Err(error),
    }
}

/// Acknowledges what has arrived, despite [`Acknowledge::Late`]. A target that uses Nagle's algorithm
/// (RFC 896) holds back the rest of its response until then, which would add 40 ms to its latency. The
/// connection works without it, so errors are ignored.
pub(super) fn acknowledge_now<'s>(stream: impl Into<SockRef<'s>>) {
    #[cfg(target_os = "linux")]
    drop(stream.into().set_tcp_quickack(true));
    #[cfg(not(target_os = "linux"))]
    let _ = stream;
}

/// Lets a connection fail if sent data stays unacknowledged for this long. The connection works
/// without it, so errors are ignored.
pub(super) fn give_up_after<'s>(time: Duration, stream: impl Into<SockRef<'s>>) {
    #[cfg(target_os = "linux")]
    drop(stream.into().set_tcp_user_timeout(Some(time)));
    #[cfg(not(target_os = "linux"))]
    let _ = (time, stream);
}

/// Whether the kernel may choose this port for an outgoing connection; assumes so if the range is
/// unknown.
fn is_ephemeral(port: u16) -> bool {
    static RANGE: OnceLock<RangeInclusive<u16>> = OnceLock::new();
    RANGE.get_or_init(|| ephemeral_ports().unwrap_or(0..=u16::MAX)).contains(&port)
}

/// The ports that the kernel currently chooses from for outgoing connections
/// (`ip_local_port_range`, ip(7)). `None` if they are unknown.
pub fn ephemeral_ports() -> Option<RangeInclusive<u16>> {
    let text = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?;
    let mut ends = text.split_ascii_whitespace().map(str::parse);
    Some(ends.next()?.ok()?..=ends.next()?.ok()?)
}
