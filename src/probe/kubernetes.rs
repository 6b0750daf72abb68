//! Probes with the meaning that kubelet gives them, for checks that Kubernetes objects define.
//!
//! Whoever can write such an object need not be trusted with the daemon's network, so these probes
//! name no files and follow no redirect to another origin. Such a redirect is judged by its own
//! status, as kubelet does.

use std::collections::BTreeMap;

use percent_encoding::{CONTROLS, utf8_percent_encode};

use super::{
    Close, Probe, ProbeSpec,
    egress::Origin,
    grpc,
    http::{self, HeaderName, HeaderValue, StatusSet},
    tcp, tls,
};

/// Programs tell kubelet's probes from other requests by this prefix, and some answer only those.
const USER_AGENT: &str = concat!("kube-probe/1 rollcall/", env!("CARGO_PKG_VERSION"));

const MAX_REDIRECTS: u8 = 10;

/// What a probe does.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Action {
    Http(HttpGet),
    Tcp,
    Grpc { service: String },
}

/// A `GET` request, which succeeds with a status from 200 to 399 unless others are given.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct HttpGet {
    pub(crate) path: String,
    pub(crate) transport: Transport,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) expected_status: Option<StatusSet>,
    pub(crate) body_contains: Option<String>,
}

/// Whether and how a request uses TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Transport {
    #[default]
    Plain,
    /// With any certificate.
    UnverifiedTls,
    Tls,
}

/// Who has chosen the host that is probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Destination {
    /// The cluster, which gave the pod its address.
    Assigned,
    /// The object's author. `egress.api` applies, and loopback is denied.
    Chosen,
}

impl Action {
    /// Prepares the probe, or says why it cannot be sent.
    pub(crate) fn prepare(&self, destination: Destination) -> Result<Probe, String> {
        let spec = match self {
            Self::Http(request) => {
                ProbeSpec::Http(request.spec().map_err(|error| error.to_string())?)
            }
            // Closed with a reset, which servers that count aborted handshakes do not see.
            Self::Tcp => ProbeSpec::Tcp(tcp::Spec::default()),
            Self::Grpc { service } => ProbeSpec::Grpc(grpc::GrpcSpec {
                service: service.clone(),
                keep_alive: false,
                ..grpc::GrpcSpec::default()
            }),
        };
        let mut probe = Probe::new(&spec).map_err(|error| error.with_causes())?;
        probe.1.like_kubelet = true;
        Ok(probe.wanted_by(match destination {
            Destination::Assigned => Origin::Configuration,
            Destination::Chosen => Origin::Api,
        }))
    }
}

impl HttpGet {
    fn spec(&self) -> Result<http::HttpSpec, Box<dyn std::error::Error>> {
        let mut host = None;
        let mut headers = BTreeMap::<HeaderName, Vec<HeaderValue>>::new();
        for (name, value) in &self.headers {
            if name.eq_ignore_ascii_case("host") {
                host = Some(value.parse()?);
            // Headers that frame the message are left out. kubelet sends none with an empty value.
            } else if let (Ok(name), false) = (name.parse(), value.is_empty()) {
                headers.entry(name).or_default().push(value.parse()?);
            }
        }
        if !headers.keys().any(|name| name.as_str().eq_ignore_ascii_case("user-agent")) {
            headers.insert("User-Agent".parse()?, vec![USER_AGENT.parse()?]);
        }
        let path = self.path.split('#').next().unwrap_or_default();
        let path = path.strip_prefix('/').unwrap_or(path);
        let tls = |insecure_skip_verify| tls::Spec { insecure_skip_verify, ..tls::Spec::default() };
        Ok(http::HttpSpec {
            path: format!("/{}", utf8_percent_encode(path, &PATH_ESCAPES)).parse()?,
            host,
            headers: headers.into_iter().map(|(name, values)| (name, values.into())).collect(),
            tls: match self.transport {
                Transport::Plain => None,
                Transport::UnverifiedTls => Some(tls(true)),
                Transport::Tls => Some(tls(false)),
            },
            expected_status: match &self.expected_status {
                Some(statuses) => statuses.clone(),
                None => "200-399".parse()?,
            },
            body_contains: self.body_contains.clone(),
            follow_redirects: MAX_REDIRECTS,
            cookies: false,
            close: Close::Fin,
            ..http::HttpSpec::default()
        })
    }
}

/// What a request line cannot hold, besides characters beyond ASCII.
static PATH_ESCAPES: percent_encoding::AsciiSet = CONTROLS.add(b' ');

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use super::*;
    use crate::probe::{
        Endpoint, Network, Prober as _, Target, egress,
        testing::{Server, ask, verdict},
    };

    fn target(request: HttpGet, destination: Destination, endpoint: Endpoint) -> Target {
        Target::new(Arc::new(Action::Http(request).prepare(destination).unwrap()), endpoint)
    }

    async fn get(server: &Server) -> String {
        verdict(&ask(&target(HttpGet::default(), Destination::Assigned, server.endpoint())).await)
    }

    #[tokio::test]
    async fn statuses_mean_what_they_mean_to_kubelet() {
        for (status, expected) in [
            (200, "success 200"),
            (399, "success 399"),
            (400, "failure status 400"),
            (429, "failure status 429"),
        ] {
            let server = Server::answering(format!("HTTP/1.1 {status} x\r\n\r\n")).await;
            assert_eq!(get(&server).await, expected);
        }
    }

    #[tokio::test]
    async fn redirects_are_followed_only_within_the_origin() {
        let redirect = |to: &str| format!("HTTP/1.1 302 x\r\nLocation: {to}\r\n\r\n");
        let elsewhere = Server::answering("HTTP/1.1 500 x\r\n\r\n").await;
        let leaving = Server::answering(redirect(&format!("http://{}/", elsewhere.address))).await;
        assert_eq!(get(&leaving).await, "success 302");
        assert_eq!(elsewhere.connections(), 0);
        let (staying, requests) = Server::recording(redirect("/next")).await;
        get(&staying).await;
        assert!(requests.lock().unwrap()[1].starts_with("GET /next "));
    }

    #[tokio::test]
    async fn paths_and_headers_are_sent_as_kubelet_sends_them() {
        let (server, requests) = Server::recording("HTTP/1.1 200 OK\r\n\r\n").await;
        let headers = [("host", "shop"), ("X-A", "1"), ("X-A", "2"), ("Connection", "keep-alive")];
        let request = HttpGet {
            path: "is it?up=1#x".into(),
            headers: headers.map(|(name, value)| (name.into(), value.into())).into(),
            ..HttpGet::default()
        };
        ask(&target(request, Destination::Assigned, server.endpoint())).await;
        let sent = requests.lock().unwrap()[0].clone();
        assert!(sent.starts_with("GET /is%20it?up=1 HTTP/1.1\r\nHost: shop\r\n"), "{sent}");
        assert!(sent.contains("User-Agent: kube-probe/") && sent.contains("X-A: 1\r\nX-A: 2\r\n"));
        assert!(!sent.contains("keep-alive"), "{sent}");
    }

    #[tokio::test]
    async fn a_chosen_name_cannot_lead_to_the_daemons_loopback() {
        let server = Server::answering("HTTP/1.1 200 OK\r\n\r\n").await;
        let network = Network::default().with_kubernetes_egress(&egress::Config::default());
        let endpoint = Endpoint::new("localhost".parse().unwrap(), server.address.port());
        let target = target(HttpGet::default(), Destination::Chosen, endpoint);
        let observation = network.probe(&target, Duration::from_secs(20)).await;
        assert_eq!(observation.outcome.reason(), Some(crate::model::Reason::Denied));
        assert_eq!(server.connections(), 0);
    }
}
