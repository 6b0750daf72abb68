//! Which probes are plain, and how they connect.

use std::net::{IpAddr, SocketAddr};

use crate::{Close, Host, Kind, Target, http, trace::Trace};

/// Where and how a probe connects.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectPlan {
    pub(super) address: SocketAddr,
    pub(super) close: Close,
    pub(super) is_kept: bool,
}

impl Target {
    /// How to connect, if probes of this target are plain.
    #[inline]
    pub(super) fn connect_plan(&self) -> Option<ConnectPlan> {
        let (close, is_kept) = if let Kind::Http(probe) = &self.probe.0 {
            let http::HttpSpec { close, keep_alive, .. } = *probe.spec();
            // A reset of a kept connection would show up as an error in the target's log.
            let close = if keep_alive { Close::Fin } else { close };
            probe.is_one_shot().then_some((close, keep_alive))
        } else if let Kind::Tcp(probe) = &self.probe.0 {
            probe.is_one_shot().then_some((probe.spec().close, false))
        } else if let Kind::Grpc(probe) = &self.probe.0 {
            probe.is_one_shot().then_some((Close::Reset, false))
        } else {
            None
        }?;
        let endpoint = self.destination()?;
        match endpoint.host {
            Host::Ip(ip) => {
                let address = SocketAddr::new(ip, endpoint.port);
                let tls = self.over_http().and_then(http::Probe::tls);
                let is_legacy = tls.is_some_and(|tls| tls.is_legacy(address));
                (!is_legacy).then_some(ConnectPlan { address, close, is_kept })
            }
            Host::Name(_) => None,
        }
    }
}

impl ConnectPlan {
    /// Whether its socket can be used again. The kernel does not forget that an IPv6 socket was
    /// connected to an IPv4 address.
    #[inline]
    pub(super) fn is_usual(&self, trace: &Trace) -> bool {
        let is_mapped =
            matches!(self.address.ip(), IpAddr::V6(ip) if ip.to_ipv4_mapped().is_some());
        self.close == Close::Reset && !self.is_kept && !is_mapped && trace.dial.is_none()
    }
}
