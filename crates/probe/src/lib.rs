//! Probes: one attempt at a check of one target, from name resolution to outcome.
//!
//! A probe never returns an error: whatever goes wrong becomes an [`Observation`] with a reason,
//! within the timeout and in bounded memory. Each probe type is one file below this one, with its
//! `TRAITS`, a `Spec` (what the configuration says), a `Probe` (the prepared form, shared by all
//! instances) and a `probe` function. `types.rs` lists them.
//!
//! One deadline covers a whole probe, including name resolution. What a probe has learned so far is
//! recorded in a `trace::Trace`, which outlives the future that the deadline may cancel.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

pub mod blackbox;
pub mod bodies;
mod bytes;
pub mod certificate;
mod compat;
pub mod dial;
mod dialect;
pub mod dns;
mod each;
pub mod egress;
mod endpoint;
pub mod etcd;
pub mod exec;
mod fault;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod grpc;
pub mod h2ping;
mod hold;
pub mod http;
mod http2;
pub mod icmp;
pub mod kubernetes;
mod latency;
pub mod listed;
mod malformed;
mod network;
pub(crate) mod oauth2;
mod passive;
mod pattern;
mod permits;
mod poller;
mod prepare;

mod resolve;
pub mod secrets;
pub mod steps;

mod target_cache;
pub mod tcp;
pub mod tls;
mod trace;
mod types;
pub mod udp;
mod url;
pub mod websocket;
mod words;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use std::{future::Future, io, sync::Arc, time::Duration};

use rollcall_model::Observation;

pub(crate) use self::types::{Traits, Transport};
pub use self::{
    dialect::Dialect,
    endpoint::{Endpoint, Host, HostError},
    hold::{Held, Holding},
    latency::LatencyBounds,
    malformed::Malformed,
    network::Network,
    passive::{Alias, Passive},
    pattern::{Pattern, PatternBudget, PatternError},
    poller::{Detour, Poller, ReuseSockets, Ticket},
    prepare::PrepareError,
    resolve::{Close, ResolverOutage, TestZone, ephemeral_ports},
    types::{ProbeSpec, ProbeType, parse_short},
    url::{HttpUrl, UrlError},
};
use self::{egress::Origin, fault::Fault, target_cache::TargetCache, trace::Trace, types::Kind};
pub use crate::compat::{Protocol, Spec, parse_url};

/// Runs probes. Tests substitute their own implementation.
pub trait Prober: Clone + Send + Sync + 'static {
    /// Runs one probe to completion, within `timeout`. Never fails: a failure is an
    /// [`Observation`].
    fn probe(&self, target: &Target, timeout: Duration)
    -> impl Future<Output = Observation> + Send;

    /// Holds an idle connection to a target until the target closes it or `life` has passed.
    /// `within` limits the time to connect.
    fn hold(
        &self,
        target: &Target,
        within: Duration,
        life: Duration,
    ) -> impl Future<Output = Held> + Send;

    /// Like [`Prober::hold`], for a target that is not known to serve other clients while a
    /// connection is held. Ends with [`Held::Useless`] as soon as it turns out not to.
    fn hold_on_trial(
        &self,
        target: &Target,
        within: Duration,
        life: Duration,
    ) -> impl Future<Output = Held> + Send {
        self.hold(target, within, life)
    }

    /// Creates the runner of a thread's plain probes, which do not need a task each; `None` if all
    /// probes go through [`Prober::probe`]. Must be called on that thread, within its runtime.
    fn plain<T: Ticket>(&self) -> Option<io::Result<Poller<T>>> {
        None
    }
}

/// A prepared probe aimed at one endpoint.
#[derive(Debug)]
pub struct Target {
    probe: Arc<Probe>,
    endpoint: Endpoint,
    /// Boxed because most checks keep nothing.
    memory: Option<Box<TargetCache>>,
}

/// A check prepared for probing: files read, TLS set up, request bytes rendered. Shared by all
/// instances of the check. Two are equal if they ask the same with the same files.
#[derive(Debug, PartialEq)]
pub struct Probe(Kind, CommonSettings);

/// Settings of a check that are independent of its probe type.
#[derive(Debug, Clone, PartialEq, Default)]
struct CommonSettings {
    dial: Option<Arc<dial::Spec>>,
    origin: Origin,
    /// Whether a Kubernetes object defines the check. No response is a mere warning then.
    like_kubelet: bool,
    /// Whether kubelet sends the same probe, with the same timeout.
    is_kubelets_own: bool,
    latency: Option<Box<LatencyBounds>>,
}

impl Target {
    /// Aims `probe` at `endpoint`.
    pub fn new(probe: Arc<Probe>, endpoint: Endpoint) -> Self {
        let memory = TargetCache::of(&probe).map(Box::new);
        Self { probe, endpoint, memory }
    }

    /// The endpoint of the instance.
    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// The endpoint to connect to: that of the instance, unless the check has a URL of its own.
    /// `None` if the check does not use the network.
    pub fn destination(&self) -> Option<&Endpoint> {
        self.probe.destination(&self.endpoint)
    }

    #[doc(hidden)]
    #[inline]
    pub fn probe_type(&self) -> ProbeType {
        self.probe.probe_type()
    }

    /// The prepared check.
    pub fn probe(&self) -> &Arc<Probe> {
        &self.probe
    }

    async fn ask(&self, network: &Network, trace: &mut Trace) -> Result<(), Fault> {
        if let Some(tokens) = self.probe.tokens() {
            return Box::pin(oauth2::ask(self, tokens, network, trace)).await;
        }
        match each::name_of(self) {
            // Boxed: rare, and far larger than the rest.
            Some(name) => Box::pin(each::ask(self, name, network, trace)).await,
            None => self.ask_one(self.memory.as_deref(), network, trace).await,
        }
    }

    /// Probes one address; for a name, the first address that accepts the connection.
    async fn ask_one(
        &self,
        memory: Option<&TargetCache>,
        network: &Network,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        loop {
            let result = self.attempt(memory, network, trace).await;
            if result.is_ok() || !trace.falls_back() {
                return result;
            }
        }
    }

    fn expired(&self, trace: &Trace) -> Fault {
        if let Kind::Tcp(probe) = &self.probe.0 {
            probe.describe(trace.expired(), trace)
        } else if let Kind::Exec(_) = &self.probe.0 {
            exec::expired(trace)
        } else {
            trace.expired()
        }
    }
}

impl Probe {
    /// Prepares a check. May block, because it reads the files that the check names.
    #[doc(hidden)]
    pub fn new(spec: &ProbeSpec) -> Result<Self, PrepareError> {
        Ok(Self(Kind::prepare(spec)?, CommonSettings::default()))
    }

    /// Sets how the target's address is found and reached. No effect on checks that do not use the
    /// network.
    #[must_use]
    pub fn dialing(mut self, dial: &dial::Spec) -> Self {
        let is_heeded = self.uses_network() && *dial != dial::Spec::default();
        self.1.dial = is_heeded.then(|| Arc::new(dial.clone()));
        self
    }

    /// Sets who defined the check, which decides where its probes may go.
    #[must_use]
    pub fn wanted_by(mut self, origin: Origin) -> Self {
        self.1.origin = origin;
        self
    }

    /// The endpoint to connect to when aimed at `endpoint`: `endpoint` itself, unless the check has
    /// a URL of its own. `None` if the check does not use the network.
    #[inline]
    pub fn destination<'a>(&'a self, endpoint: &'a Endpoint) -> Option<&'a Endpoint> {
        self.uses_network().then(|| self.url_endpoint().unwrap_or(endpoint))
    }

    #[inline]
    fn uses_network(&self) -> bool {
        self.probe_type().uses_network() && !matches!(self.0, Kind::Malformed(_))
    }

    /// The endpoint in the check's own URL, if it has one.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other types have no URL")]
    pub fn url_endpoint(&self) -> Option<&Endpoint> {
        match &self.0 {
            Kind::Http(probe) => probe.spec().url_endpoint(),
            Kind::Websocket(probe) => probe.spec().url_endpoint(),
            Kind::Steps(probe) => probe.spec().url_endpoint(),
            _ => None,
        }
    }

    /// The hosts that probes call besides the check's destination and its proxy, each once: those of
    /// steps and of token servers.
    #[doc(hidden)]
    pub fn further_hosts(&self) -> Vec<&Host> {
        let mut all: Vec<_> = self.tokens().into_iter().flat_map(oauth2::Tokens::hosts).collect();
        if let Kind::Steps(probe) = &self.0 {
            for request in probe.requests() {
                let tokens = request.credentials().and_then(http::CredentialSource::tokens);
                all.extend(request.spec().hosts());
                all.extend(tokens.into_iter().flat_map(oauth2::Tokens::hosts));
            }
        }
        let mut hosts = Vec::new();
        for host in all {
            if !hosts.contains(&host) && self.url_endpoint().is_none_or(|own| own.host != *host) {
                hosts.push(host);
            }
        }
        hosts
    }

    /// The HTTP proxy that probes go through, if there is one.
    #[doc(hidden)]
    pub fn proxy(&self) -> Option<&Endpoint> {
        self.http()?.proxy.as_ref().map(http::Proxy::endpoint)
    }

    /// The HTTP settings, if this is an HTTP check.
    fn http(&self) -> Option<&http::HttpSpec> {
        if let Kind::Http(probe) = &self.0 { Some(probe.spec()) } else { None }
    }

    /// Where results come from, if the check is not probed.
    pub fn pushed(&self) -> Option<Passive<'_>> {
        if let Kind::Ttl(ttl) = &self.0 {
            return Some(Passive::Ttl(*ttl));
        }
        if let Kind::Alias(alias) = &self.0 { Some(Passive::Alias(alias)) } else { None }
    }

    /// Whether a success may mean no more than that nothing came back.
    #[doc(hidden)]
    pub fn passes_in_silence(&self) -> bool {
        matches!(&self.0, Kind::Udp(probe) if probe.spec().passes_in_silence())
    }

    /// Whether the target's kernel answers it, however slow the program behind that is.
    #[doc(hidden)]
    pub fn asks_only_kernel(&self) -> bool {
        matches!(&self.0, Kind::Icmp(_)) || matches!(&self.0, Kind::Tcp(tcp) if tcp.is_one_shot())
    }

    /// Why this host cannot run the probe, if that is known beforehand.
    pub fn obstacle(&self) -> Option<String> {
        matches!(self.0, Kind::Icmp(_)).then(icmp::obstacle)?
    }
}
