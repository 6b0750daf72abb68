//! The daemon's DNS listeners.

use std::{io, net::SocketAddr, sync::Arc};

use tokio::net::{TcpListener, UdpSocket};
use tokio_util::sync::CancellationToken;

use rollcall_api::{
    Binding,
    auth::Permitted,
    dns::{Zone, registry::Registered, serve::Responder},
};
use rollcall_runtime::tasks::Tasks;

use super::{BindError, core::Core, listen};
use crate::daemon::config::Settings;

/// How often to try to find a port that is free for both UDP and TCP.
const ATTEMPTS: usize = 16;

/// Both sockets, bound to the same address and port.
#[derive(Debug)]
pub(super) struct Sockets {
    udp: UdpSocket,
    tcp: TcpListener,
}

impl Sockets {
    /// Opens both sockets, unless DNS is turned off.
    pub(super) async fn bind(binding: Binding) -> Result<Option<Self>, BindError> {
        let Some(address) = binding.address() else { return Ok(None) };
        let mut attempts = 1..=if address.port() == 0 { ATTEMPTS } else { 1 };
        loop {
            let tcp = listen("DNS over TCP", address).await?;
            attempts.next();
            // For port 0, use the port that TCP was assigned.
            let bound = tcp.local_addr().unwrap_or(address);
            match UdpSocket::bind(bound).await {
                Ok(udp) => return Ok(Some(Self { udp, tcp })),
                Err(error) if attempts.is_empty() || error.kind() != io::ErrorKind::AddrInUse => {
                    let what = "DNS over UDP";
                    return Err(BindError::Listen { what, address: bound, source: error });
                }
                Err(_) => {}
            }
        }
    }

    /// The address of both sockets.
    pub(super) fn address(&self) -> io::Result<SocketAddr> {
        self.udp.local_addr()
    }

    /// Answers queries until `stop`, over at most `connections` TCP connections at once.
    pub(super) fn start(
        self,
        responder: Responder,
        connections: usize,
        tasks: &mut Tasks,
        stop: &CancellationToken,
    ) {
        tasks.spawn("dns udp", responder.clone().over_udp(self.udp, stop.clone()));
        tasks.spawn("dns tcp", responder.over_tcp(self.tcp, connections, stop.clone()));
    }
}

/// Answers on these sockets, unless DNS is off.
pub(super) fn start(
    sockets: Option<Sockets>,
    config: &Settings,
    core: &Core,
    tasks: &mut Tasks,
    stop: &CancellationToken,
) {
    if let Some(sockets) = sockets {
        sockets.start(responder(config, core), config.limits.connections(), tasks, stop);
    }
}

/// Creates the responder, which answers from the store.
fn responder(config: &Settings, core: &Core) -> Responder {
    let zone = Zone::new(config.dns.clone(), &config.datacenter, config.node_name.as_str().into());
    let directory = Registered(Arc::clone(&core.catalog));
    let directory = Permitted { directory, access: core.access.clone() };
    Responder::new(zone, Arc::new(directory), core.metrics.clone())
        .with_datacenters(&core.datacenters, core.access.clone())
}
