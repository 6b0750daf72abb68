//! State kept for a target between two probes: a connection, a TLS session. Most targets keep none.

use std::sync::Arc;

use super::{Close, Kind, Probe, Target, grpc, http, tls};

/// State kept for a target from one probe to the next.
#[derive(Debug)]
pub(super) enum TargetCache {
    Grpc(grpc::IdleConnection, Option<Arc<tls::Session>>),
    Http(http::IdleConnection, Option<Arc<tls::Session>>),
    Tls(Arc<tls::Session>),
}

impl TargetCache {
    /// The initial state for a target of this check; `None` if nothing is kept.
    pub(super) fn of(probe: &Probe) -> Option<Self> {
        let session = probe.resumes().then(Arc::default);
        if let Kind::Grpc(probe) = &probe.0
            && probe.keeps_connection()
        {
            return Some(Self::Grpc(grpc::IdleConnection::of(probe.spec().watch), session));
        }
        if let Kind::Http(probe) = &probe.0
            && probe.spec().keep_alive
        {
            return Some(Self::Http(http::IdleConnection::default(), session));
        }
        session.map(Self::Tls)
    }

    pub(super) fn grpc(&self) -> Option<&grpc::IdleConnection> {
        match self {
            Self::Grpc(kept, _) => Some(kept),
            Self::Http(..) | Self::Tls(_) => None,
        }
    }

    pub(super) fn http(&self) -> Option<&http::IdleConnection> {
        match self {
            Self::Http(kept, _) => Some(kept),
            Self::Grpc(..) | Self::Tls(_) => None,
        }
    }

    pub(super) fn session(&self) -> Option<&Arc<tls::Session>> {
        match self {
            Self::Grpc(_, session) | Self::Http(_, session) => session.as_ref(),
            Self::Tls(session) => Some(session),
        }
    }
}

impl Target {
    /// Waits until the target reports a change by itself, or breaks the connection that it reports
    /// over: time to probe it. Waits forever if the check does not listen to its target (`watch` of
    /// gRPC checks). A change that occurs while nobody waits is reported once, to the next caller.
    /// Cancel safe.
    pub async fn woken(&self) {
        match self.grpc() {
            Some(kept) => kept.woken().await,
            None => std::future::pending().await,
        }
    }

    /// What an HTTP check keeps.
    pub(super) fn kept(&self) -> Option<&http::IdleConnection> {
        self.memory.as_ref().and_then(|memory| memory.http())
    }

    /// What a gRPC check keeps.
    pub(super) fn grpc(&self) -> Option<&grpc::IdleConnection> {
        self.memory.as_ref().and_then(|memory| memory.grpc())
    }
}

impl Probe {
    /// Whether a probe may resume the TLS session of the one before.
    fn resumes(&self) -> bool {
        self.tls_client().is_some_and(tls::Client::resumes)
    }

    /// Whether it would fail if a certificate that it has seen expired.
    #[expect(clippy::wildcard_enum_match_arm, reason = "in doubt, an expiry is told")]
    #[doc(hidden)]
    pub fn minds_expiry(&self) -> bool {
        match &self.0 {
            Kind::Http(probe) => probe.verifies(),
            Kind::Tcp(_) | Kind::Grpc(_) | Kind::H2ping(_) | Kind::Websocket(_) => {
                self.tls_client().is_some_and(tls::Client::verifies)
            }
            _ => true,
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "a full handshake is right for any type")]
    fn tls_client(&self) -> Option<&tls::Client> {
        match &self.0 {
            Kind::Http(probe) => probe.tls(),
            Kind::Tcp(probe) => probe.tls(),
            Kind::Grpc(probe) => probe.tls(),
            Kind::H2ping(probe) => probe.tls(),
            Kind::Websocket(probe) => probe.tls(),
            // `certificate` checks need full handshakes; `etcd` checks have several targets.
            _ => None,
        }
    }

    /// A copy of the check for one-off probes, whose results must not affect later probes of the
    /// check.
    pub fn detached(self: &Arc<Self>) -> Arc<Self> {
        let Kind::Etcd(probe) = &self.0 else { return Arc::clone(self) };
        Arc::new(Self(Kind::Etcd(probe.detached()), self.1.clone()))
    }

    /// Whether its connections are kept from one probe to the next.
    pub fn keeps_connections(&self) -> bool {
        matches!(&self.0, Kind::Http(probe) if probe.spec().keep_alive)
            || matches!(&self.0, Kind::Grpc(probe) if probe.spec().keep_alive)
    }

    /// Whether each probe may leave a local port in `TIME_WAIT`.
    pub fn leaves_ports(&self) -> bool {
        matches!(&self.0, Kind::H2ping(_) | Kind::Certificate(_) | Kind::Websocket(_))
            || matches!(&self.0, Kind::Http(probe) if probe.spec().close == Close::Fin)
            || matches!(&self.0, Kind::Tcp(probe) if probe.close() == Close::Fin)
    }
}
