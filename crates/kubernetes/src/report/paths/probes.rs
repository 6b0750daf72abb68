//! The probes of the paths: a query to the pod's name servers, and one connection through a Service.
//!
//! That Service leads back to the agent, so that the failure of a backend is never taken for one of the path.

use std::{net::IpAddr, sync::Arc, time::Duration};

use futures_util::FutureExt as _;

use rollcall_model::{Observation, Outcome, Reason, sync::Mutex};
use rollcall_monitor::node_report::Path;
use rollcall_probe::{
    Endpoint, Host, Network, Probe, Prober as _, Target,
    egress::Policy,
    kubernetes::{Action, Destination, query_for},
};
use rollcall_runtime::tasks::blocking;

use super::{Finding, Paths};

const TIMEOUT: Duration = Duration::from_secs(1);
const DNS_PORT: u16 = 53;

/// A resolver ignores any further ones.
const MAX_NAME_SERVERS: usize = 3;

/// That of the Service, whatever the agent's own is.
const SERVICE_PORT: u16 = 80;

struct Probes {
    network: Network,
    /// The query for each name server, in the order in which a resolver asks them.
    dns: Vec<Target>,
    connection: Arc<Probe>,
    /// The full name of the Service, and the address that it has had. That keeps its path apart from DNS.
    service: Host,
    address: Mutex<Option<IpAddr>>,
}

/// The checks of this pod. `service` is `NAME.NAMESPACE`; without it, nothing is probed.
pub async fn of_pod(service: Option<String>) -> Paths {
    let text = blocking(|| std::fs::read("/etc/resolv.conf")).await.unwrap_or_default();
    let probes = service.and_then(|it| Probes::new(&text, &it)).map(Arc::new);
    Paths::new(Box::new(move |path| {
        let probes = probes.clone();
        async move {
            match (probes, path) {
                (None, _) => Finding::Absent,
                (Some(it), Path::Dns) => it.resolve().await,
                (Some(it), Path::Services) => it.connect().await,
            }
        }
        .boxed()
    }))
}

impl Probes {
    /// `None` unless this `resolv.conf` is that of a pod which uses the cluster's DNS.
    fn new(resolv_conf: &[u8], service: &str) -> Option<Self> {
        let (config, _) = resolv_conf::Config::parse_with_errors(resolv_conf);
        let domain = config.get_search()?.iter().find(|it| it.starts_with("svc."))?;
        let domain = domain.trim_end_matches('.');
        let query = Arc::new(query_for(&format!("kubernetes.default.{domain}"))?);
        let at = |server| Endpoint::new(Host::Ip(IpAddr::from(server)), DNS_PORT);
        let servers = config.nameservers.iter().take(MAX_NAME_SERVERS);
        let dns: Vec<_> =
            servers.map(|server| Target::new(Arc::clone(&query), at(server))).collect();
        if dns.is_empty() {
            return None;
        }
        Some(Self {
            // A node's own DNS cache usually has a link-local address.
            network: Network::new(Policy::unrestricted()),
            dns,
            connection: Arc::new(Action::Tcp.prepare(Destination::Assigned).ok()?),
            service: format!("{service}.{domain}.").parse().ok()?,
            address: Mutex::new(None),
        })
    }

    async fn connect(&self) -> Finding {
        let known = *self.address.lock();
        if let Some(address) = known {
            let found = finding(&self.connect_to(Host::Ip(address)).await);
            if found != Finding::Fails {
                return found;
            }
        }
        // It may have been deleted, or created again with another address.
        let found = self.connect_to(self.service.clone()).await;
        match (found.peer, found.outcome) {
            (Some(peer), _) => *self.address.lock() = Some(peer.ip()),
            (None, Outcome::Failure(Reason::Dns)) if self.resolve().await == Finding::Passes => {
                return Finding::Absent;
            }
            (None, _) => return if known.is_some() { Finding::Fails } else { Finding::Unknown },
        }
        finding(&found)
    }

    async fn connect_to(&self, host: Host) -> Observation {
        let target = Target::new(Arc::clone(&self.connection), Endpoint::new(host, SERVICE_PORT));
        self.network.probe(&target, TIMEOUT).await
    }

    /// Like a resolver, it goes on to the next name server if one fails.
    async fn resolve(&self) -> Finding {
        let mut so_far = Finding::Fails;
        for server in &self.dns {
            match finding(&self.network.probe(server, TIMEOUT).await) {
                Finding::Passes => return Finding::Passes,
                Finding::Unknown => so_far = Finding::Unknown,
                Finding::Fails | Finding::Absent => {}
            }
        }
        so_far
    }
}

const fn finding(found: &Observation) -> Finding {
    match found.outcome {
        Outcome::Success | Outcome::Warning(_) => Finding::Passes,
        Outcome::Failure(_) => Finding::Fails,
        Outcome::Inconclusive(_) => Finding::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_server_and_the_domain_are_those_that_kubelet_has_given_the_pod() {
        let text = b"search own.svc.k8s.test svc.k8s.test k8s.test\nnameserver 169.254.20.10\nnameserver 10.96.0.10\noptions ndots:5 new";
        let probes = Probes::new(text, "local.own").unwrap();
        let query = probes.dns[0].url();
        assert!(
            query.contains("169.254.20.10") && query.contains("kubernetes.default.svc.k8s.test"),
            "{query}"
        );
        assert!(probes.dns[1].url().contains("10.96.0.10"));
        assert!(probes.service.to_string().starts_with("local.own.svc.k8s.test"));
        assert!(Probes::new(b"search example.org\nnameserver 10.0.0.1", "local.own").is_none());
    }
}
