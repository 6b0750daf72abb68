//! Probes with the meaning that kubelet gives them, for checks that Kubernetes objects define.
//!
//! Whoever can write such an object need not be trusted with the daemon's network, so these probes
//! name no files and follow no redirect to another host. Such a redirect is judged by its own status,
//! as kubelet does.

use std::collections::BTreeMap;

use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::{
    Close, Probe, ProbeSpec,
    egress::Origin,
    grpc,
    http::{self, HeaderName, HeaderValue, Redirects, StatusSet},
    tcp, tls,
};

/// Programs tell kubelet's probes from other requests by this prefix, and some answer only those.
const USER_AGENT: &str = concat!("kube-probe/1 rollcall/", env!("CARGO_PKG_VERSION"));

const MAX_REDIRECTS: u8 = 10;

/// kubelet makes ten requests at most.
const KUBELETS_REDIRECTS: u8 = 9;

/// What a probe does. A hub hands it to agents of other releases: a new field needs a default.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Http(HttpGet),
    Tcp,
    Grpc { service: String, transport: Transport },
}

/// A `GET` request, which succeeds with a status from 200 to 399 unless others are given.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HttpGet {
    pub path: String,
    pub transport: Transport,
    pub headers: Vec<(String, String)>,
    pub expected_status: Option<StatusSet>,
    pub body_contains: Option<String>,
    /// Whether kubelet makes this request too. Redirects of other requests stay within the origin.
    #[serde(skip)]
    pub is_kubelets: bool,
}

/// Whether and how a request uses TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transport {
    #[default]
    Plain,
    /// With any certificate.
    UnverifiedTls,
    Tls,
}

/// Who has chosen the host that is probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination {
    /// The cluster, which gave the pod its address.
    Assigned,
    /// The object's author. `egress.api` applies, and loopback is denied.
    Chosen,
}

impl Transport {
    fn tls(self) -> Option<tls::Spec> {
        let insecure_skip_verify = self == Self::UnverifiedTls;
        (self != Self::Plain).then(|| tls::Spec { insecure_skip_verify, ..tls::Spec::default() })
    }
}

impl Probe {
    /// Says whether it is a copy of one of kubelet's probes.
    #[must_use]
    #[doc(hidden)]
    pub const fn copied_from_kubelet(mut self, is_copy: bool) -> Self {
        self.1.is_kubelets_own = is_copy;
        self
    }

    #[doc(hidden)]
    pub const fn is_kubelets_own(&self) -> bool {
        self.1.is_kubelets_own
    }
}

impl Action {
    /// Prepares the probe, or says why it cannot be sent.
    pub fn prepare(&self, destination: Destination) -> Result<Probe, String> {
        let spec = match self {
            Self::Http(request) => {
                ProbeSpec::Http(request.spec().map_err(|error| error.to_string())?)
            }
            // Closed with a reset, which servers that count aborted handshakes do not see.
            Self::Tcp => ProbeSpec::Tcp(tcp::Spec::default()),
            Self::Grpc { service, transport } => ProbeSpec::Grpc(grpc::GrpcSpec {
                service: service.clone(),
                tls: transport.tls(),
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

/// A query that passes if a name server knows this name, although its address may be of the other family.
pub fn query_for(name: &str) -> Option<Probe> {
    let spec = serde_json::from_value(serde_json::json!({ "name": name, "min_answers": 0 }));
    Probe::new(&ProbeSpec::Dns(spec.ok()?)).ok()
}

impl HttpGet {
    fn spec(&self) -> Result<http::HttpSpec, Box<dyn std::error::Error>> {
        let host = self.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("host"));
        let host = host.map(|(_, host)| host.trim()).filter(|host| !host.is_empty());
        let (redirects, follow_redirects) = if self.is_kubelets {
            (Redirects::Kubelet, KUBELETS_REDIRECTS)
        } else {
            (Redirects::SameOrigin, MAX_REDIRECTS)
        };
        let path = self.path.split('#').next().unwrap_or_default();
        let path = path.strip_prefix('/').unwrap_or(path);
        Ok(http::HttpSpec {
            path: format!("/{}", utf8_percent_encode(path, &PATH_ESCAPES)).parse()?,
            host: host.map(str::parse).transpose()?,
            headers: self.headers()?,
            tls: self.transport.tls(),
            expected_status: match &self.expected_status {
                Some(statuses) => statuses.clone(),
                None => "200-399".parse()?,
            },
            body_contains: self.body_contains.clone(),
            follow_redirects,
            redirects,
            cookies: false,
            close: Close::Fin,
            ..http::HttpSpec::default()
        })
    }

    /// The headers besides `Host`. One without values is not sent, and neither is its default.
    fn headers(&self) -> Result<http::Headers, http::FieldError> {
        let mut all = BTreeMap::<HeaderName, Vec<HeaderValue>>::new();
        for (name, value) in &self.headers {
            // Those that frame the message are left out.
            if let Ok(name) = canonical(name).parse() {
                all.entry(name).or_default().push(value.trim_ascii().parse()?);
            }
        }
        all.entry("User-Agent".parse()?).or_insert(vec![USER_AGENT.parse()?]).truncate(1);
        if self.is_kubelets {
            all.entry("Accept-Encoding".parse()?).or_default();
        }
        for (name, values) in &mut all {
            let is_empty = values.first().is_some_and(|first| first.as_str().is_empty());
            if is_empty && matches!(name.as_str(), "Accept" | "User-Agent") {
                values.clear();
            }
        }
        Ok(all.into_iter().map(|(name, values)| (name, values.into())).collect())
    }
}

/// The name of a header as Go spells it: `X-Api-Key`.
fn canonical(name: &str) -> String {
    let words = name.split_inclusive('-').map(|word| {
        let mut word = word.to_ascii_lowercase();
        if let Some(first) = word.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        word
    });
    words.collect()
}

/// What a request line cannot hold, besides characters beyond ASCII.
static PATH_ESCAPES: percent_encoding::AsciiSet = CONTROLS.add(b' ');

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use super::*;
    use crate::{
        Endpoint, Network, Prober as _, Target, egress,
        testing::{Server, ask, verdict},
        tls::testing::Authority,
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

    fn redirect(to: &str) -> String {
        format!("HTTP/1.1 302 x\r\nLocation: {to}\r\n\r\n")
    }

    async fn as_kubelet(server: &Server, headers: &[(&str, &str)]) -> String {
        let headers = headers.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        let request = HttpGet { headers, is_kubelets: true, ..HttpGet::default() };
        verdict(&ask(&target(request, Destination::Assigned, server.endpoint())).await)
    }

    #[tokio::test]
    async fn kubelet_follows_redirects_within_the_host() {
        const MISSING: &str = "HTTP/1.1 404 x\r\n\r\n";
        let (plain, requests) = Server::recording(MISSING).await;
        let authority = Authority::new("unknown");
        let secure = authority.serve_saying(MISSING, |_| ()).await;
        let back = redirect(&format!("http://{}/", plain.address));
        let back = authority.serve_saying(&back, |_| ()).await;
        for (to, expected) in [
            (format!("http://{}/", plain.address), "failure status 404"),
            (format!("https://{}/", secure.address), "failure status 404"),
            (format!("https://{}/", back.address), "failure status 404"),
            (format!("http://localhost:{}/", plain.address.port()), "success 302"),
        ] {
            let server = Server::answering(redirect(&to)).await;
            let headers = [("Host", "shop"), ("X-Key", "1")];
            assert_eq!(as_kubelet(&server, &headers).await, expected, "{to}");
        }
        let sent = requests.lock().unwrap()[0].clone();
        assert!(sent.contains("X-Key: 1\r\n") && !sent.contains("shop"), "{sent}");
    }

    #[tokio::test]
    async fn kubelet_fails_at_the_tenth_redirect() {
        let (server, requests) = Server::recording(redirect("/again")).await;
        assert_eq!(as_kubelet(&server, &[("Host", "shop")]).await, "failure status 302");
        let requests = requests.lock().unwrap();
        assert_eq!(requests.len(), 10);
        assert!(requests[9].starts_with("GET /again HTTP/1.1\r\nHost: shop\r\n"));
    }

    #[tokio::test]
    async fn kubelets_headers_may_be_empty_and_only_the_first_host_counts() {
        let sent = async |headers: &[(&str, &str)]| {
            let (server, requests) = Server::recording("HTTP/1.1 200 OK\r\n\r\n").await;
            assert_eq!(as_kubelet(&server, headers).await, "success 200");
            let sent = requests.lock().unwrap()[0].replace(&server.address.to_string(), "POD");
            sent.trim_end().lines().skip(1).collect::<Vec<_>>().join("|")
        };
        assert_eq!(
            sent(&[("Host", ""), ("x-PROBE", "")]).await,
            format!("Host: POD|Accept: */*|Connection: close|User-Agent: {USER_AGENT}|X-Probe:")
        );
        assert_eq!(
            sent(&[("host", "a"), ("Host", "b"), ("accept", ""), ("user-agent", "")]).await,
            "Host: a|Connection: close"
        );
        assert_eq!(
            sent(&[("accept-encoding", "gzip"), ("User-Agent", "a"), ("user-agent", "b")]).await,
            "Host: POD|Accept: */*|Connection: close|Accept-Encoding: gzip|User-Agent: a"
        );
    }

    #[tokio::test]
    async fn other_requests_follow_redirects_only_within_the_origin() {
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
        let observation = network.probe(&target, Duration::from_secs(60)).await;
        assert_eq!(observation.outcome.reason(), Some(rollcall_model::Reason::Denied));
        assert_eq!(server.connections(), 0);
    }
}
