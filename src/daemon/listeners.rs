//! Puts TLS on the listeners that are configured to use it.

use std::net::SocketAddr;

use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use rollcall_api::{
    Binding, Listeners,
    serve::Listener,
    tls::{Acceptor, Certificates, Port},
};
use rollcall_runtime::{metrics, tasks::Tasks};

use super::{Fault, config::Settings};

/// The certificates of the listeners, if any uses TLS.
#[derive(Debug)]
pub(super) struct Tls(Option<Certificates>);

impl Tls {
    /// Reads the certificates, and follows their files until `stop`.
    pub(super) fn start(
        config: &Settings,
        metrics: &metrics::Daemon,
        stop: &CancellationToken,
        tasks: &mut Tasks,
    ) -> Result<Self, Fault> {
        let Some(config) = &config.tls else { return Ok(Self(None)) };
        let certificates = Certificates::load(config, metrics)
            .map_err(|error| Fault::Failed { name: "tls", said: error.to_string() })?;
        tasks.spawn_until(stop, "tls", certificates.clone().follow());
        Ok(Self(Some(certificates)))
    }

    pub(super) fn on(&self, port: Port, socket: TcpListener) -> Listener {
        Listener { socket, tls: self.0.as_ref().and_then(|own| own.acceptor(port)) }
    }

    /// The listener for reports. A job has a token, and no certificate.
    pub(super) fn for_jobs(&self, socket: TcpListener) -> Listener {
        let Listener { socket, tls } = self.on(Port::Http, socket);
        Listener { socket, tls: tls.map(Acceptor::anonymous) }
    }

    /// The listener for the web page. Where the API stays on loopback, only the metrics may have TLS.
    pub(super) fn for_web(&self, socket: TcpListener) -> Listener {
        let of =
            |own: &Certificates| own.acceptor(Port::Http).or_else(|| own.acceptor(Port::Metrics));
        Listener { socket, tls: self.0.as_ref().and_then(of) }
    }
}

/// The listeners at these addresses, as the agent tells of them.
pub(super) fn described(
    config: &Settings,
    (http, grpc, dns): (SocketAddr, SocketAddr, Binding),
) -> Listeners {
    let has_tls = |port| config.tls.as_ref().is_some_and(|tls| tls.covers(port));
    let (http_has_tls, grpc_has_tls) = (has_tls(Port::Http), has_tls(Port::Grpc));
    Listeners { http, grpc, dns: dns.address(), http_has_tls, grpc_has_tls }
}
