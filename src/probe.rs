//! Probes: one attempt at a check of one target, from name resolution to outcome.
//!
//! A probe never returns an error: whatever goes wrong becomes an [`Observation`] with a reason,
//! within the timeout and in bounded memory. Each probe type is one file below this one, with a
//! `Spec` (what the configuration says), a `Probe` (the prepared form, shared by all instances) and
//! a `probe` function. To add a type, write the file, then add its variants to [`Protocol`],
//! [`Spec`] and `Kind`, and its key to the check in `daemon::config`; the compiler lists the rest.
//!
//! One deadline covers a whole probe, including name resolution. What a probe has learned so far is
//! recorded in a `trace::Trace`, which outlives the future that the deadline may cancel.

pub mod blackbox;
mod bytes;
pub mod certificate;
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
pub(crate) mod kubernetes;
mod latency;
mod malformed;
mod network;
mod passive;
mod pattern;
mod permits;
mod poller;
mod prepare;
mod protocol;
mod resolve;
mod secrets;
mod short;
mod target_cache;
pub mod tcp;
pub mod tls;
mod trace;
pub mod udp;
mod url;
mod words;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use std::{future::Future, io, sync::Arc, time::Duration};

pub use self::{
    dialect::Dialect,
    endpoint::{Endpoint, Host, HostError},
    hold::Held,
    malformed::Malformed,
    network::Network,
    passive::{Alias, Passive},
    pattern::{Pattern, PatternError},
    poller::{Detour, Poller, ReuseSockets, Ticket},
    prepare::PrepareError,
    protocol::Protocol,
    resolve::Close,
    short::parse_url,
    url::{HttpUrl, UrlError},
};
use self::{egress::Origin, fault::Fault, target_cache::TargetCache, trace::Trace};
pub(crate) use self::{
    hold::Holding, latency::LatencyBounds, pattern::PatternBudget, resolve::ephemeral_ports,
};
use crate::model::Observation;

#[doc(hidden)]
pub use self::{Dialect as Form, Passive as Pushed, Poller as Plain};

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

/// What a check probes, as configured.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "there are few, and only while a file is read")]
pub enum Spec {
    /// An HTTP request.
    Http(http::Spec),
    /// A TCP connection.
    Tcp(tcp::Spec),
    /// A `grpc.health.v1` call.
    Grpc(grpc::Spec),
    /// A UDP datagram.
    Udp(udp::Spec),
    /// An HTTP/2 `PING`.
    H2ping(h2ping::Spec),
    /// A TLS handshake that examines the certificate.
    Certificate(certificate::Spec),
    /// A DNS query.
    Dns(dns::Spec),
    /// All members of an etcd cluster.
    Etcd(etcd::Spec),
    /// An ICMP echo request.
    Icmp(icmp::Spec),
    /// A program on this host.
    Exec(exec::Spec),
    /// No probe: the instance must report at least this often.
    Ttl(Duration),
    /// No probe: the status follows that of other checks.
    Alias(Alias),
    /// A probe that always fails, because the definition is malformed.
    Malformed(Malformed),
}

/// A check prepared for probing: files read, TLS set up, request bytes rendered. Shared by all
/// instances of the check. Two are equal if they ask the same with the same files.
#[derive(Debug, PartialEq)]
pub struct Probe(Kind, Manner);

/// Settings of a check that are independent of its probe type.
#[derive(Debug, Clone, PartialEq, Default)]
struct Manner {
    dial: Option<Arc<dial::Spec>>,
    origin: Origin,
    /// Whether redirects stay within the origin and no response is a mere warning.
    like_kubelet: bool,
    latency: Option<Box<LatencyBounds>>,
}

#[derive(Debug, PartialEq)]
enum Kind {
    Http(http::Probe),
    Tcp(tcp::Probe),
    Grpc(grpc::Probe),
    Udp(udp::Probe),
    H2ping(h2ping::Probe),
    Certificate(certificate::Probe),
    Dns(dns::Probe),
    Etcd(etcd::Probe),
    Icmp(icmp::Probe),
    Exec(exec::Probe),
    Ttl(Duration),
    Alias(Alias),
    Malformed(Malformed),
    Module(Box<blackbox::Check>),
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

    /// The protocol of the check.
    pub fn protocol(&self) -> Protocol {
        self.probe.protocol()
    }

    /// The prepared check.
    pub fn probe(&self) -> &Arc<Probe> {
        &self.probe
    }

    async fn ask(&self, network: &Network, trace: &mut Trace) -> Result<(), Fault> {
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

    async fn attempt(
        &self,
        memory: Option<&TargetCache>,
        network: &Network,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        match &self.probe.0 {
            Kind::Http(probe) => {
                let kept = memory.and_then(TargetCache::http).map(|kept| (kept, &network.permits));
                http::probe(probe, &self.endpoint, kept, trace).await
            }
            Kind::Tcp(probe) => {
                let result = tcp::probe(probe, &self.endpoint, trace).await;
                result.map_err(|fault| probe.describe(fault, trace))
            }
            // Boxed: far larger than the others, which would all have its size.
            Kind::Grpc(probe) => {
                let kept = memory.and_then(TargetCache::grpc).map(|kept| (kept, &network.permits));
                Box::pin(grpc::probe(probe, &self.endpoint, kept, trace)).await
            }
            Kind::Udp(probe) => udp::probe(probe, &self.endpoint, trace).await,
            Kind::H2ping(probe) => Box::pin(h2ping::probe(probe, &self.endpoint, trace)).await,
            Kind::Certificate(probe) => {
                Box::pin(certificate::probe(probe, &self.endpoint, trace)).await
            }
            Kind::Dns(probe) => Box::pin(dns::probe(probe, &self.endpoint, trace)).await,
            Kind::Etcd(probe) => Box::pin(etcd::probe(probe, &self.endpoint, trace)).await,
            Kind::Icmp(probe) => Box::pin(icmp::probe(probe, &self.endpoint, trace)).await,
            Kind::Exec(probe) => Box::pin(exec::probe(probe, &network.programs, trace)).await,
            Kind::Module(check) => Box::pin(check.probe(&self.endpoint, trace)).await,
            Kind::Ttl(_) | Kind::Alias(_) => {
                Err(Fault::ours("the results of this check are reported to rollcall, not probed"))
            }
            Kind::Malformed(malformed) => Err(malformed.fault()),
        }
    }

    fn expired(&self, trace: &Trace) -> Fault {
        match &self.probe.0 {
            Kind::Tcp(probe) => probe.describe(trace.expired(), trace),
            Kind::Exec(_) => exec::expired(trace),
            Kind::Http(_)
            | Kind::Grpc(_)
            | Kind::Udp(_)
            | Kind::H2ping(_)
            | Kind::Certificate(_)
            | Kind::Etcd(_)
            | Kind::Icmp(_)
            | Kind::Dns(_)
            | Kind::Ttl(_)
            | Kind::Alias(_)
            | Kind::Module(_)
            | Kind::Malformed(_) => trace.expired(),
        }
    }
}

impl Spec {
    /// The protocol of the check.
    pub fn protocol(&self) -> Protocol {
        match self {
            Self::Http(_) => Protocol::Http,
            Self::Tcp(_) => Protocol::Tcp,
            Self::Grpc(_) => Protocol::Grpc,
            Self::Udp(_) => Protocol::Udp,
            Self::H2ping(_) => Protocol::H2ping,
            Self::Certificate(_) => Protocol::Certificate,
            Self::Dns(_) => Protocol::Dns,
            Self::Etcd(_) => Protocol::Etcd,
            Self::Icmp(_) => Protocol::Icmp,
            Self::Exec(_) => Protocol::Exec,
            Self::Ttl(_) => Protocol::Ttl,
            Self::Alias(_) => Protocol::Alias,
            Self::Malformed(malformed) => malformed.protocol(),
        }
    }

    /// Whether probes make a TLS handshake.
    pub fn uses_tls(&self) -> bool {
        self.clone().tls_mut().is_some()
    }

    /// Whether what is probed changes over days and with ample notice, so that a long interval is
    /// fine.
    pub fn changes_slowly(&self) -> bool {
        matches!(self, Self::Certificate(_))
    }

    /// Sets the form of requests and messages; no effect on types that have only one.
    pub fn speak_as(&mut self, form: Dialect) {
        match self {
            Self::Http(spec) => spec.form = form,
            Self::Grpc(spec) => spec.form = form,
            Self::Exec(spec) => spec.form = form,
            Self::Tcp(_)
            | Self::Udp(_)
            | Self::H2ping(_)
            | Self::Certificate(_)
            | Self::Dns(_)
            | Self::Etcd(_)
            | Self::Icmp(_)
            | Self::Ttl(_)
            | Self::Alias(_)
            | Self::Malformed(_) => {}
        }
    }

    /// The TLS settings, for modification; `None` if probes make no TLS handshake.
    pub fn tls_mut(&mut self) -> Option<&mut tls::Spec> {
        match self {
            Self::Http(spec) => spec.tls_mut(),
            Self::Tcp(spec) => spec.tls_mut(),
            Self::Grpc(spec) => spec.tls.as_mut(),
            Self::Dns(_)
            | Self::Icmp(_)
            | Self::Udp(_)
            | Self::Exec(_)
            | Self::Ttl(_)
            | Self::Alias(_)
            | Self::Malformed(_) => None,
            Self::H2ping(spec) => spec.tls_mut(),
            Self::Certificate(spec) => Some(spec.tls_mut()),
            Self::Etcd(spec) => spec.tls.as_mut(),
        }
    }
}

impl Probe {
    /// Prepares a check. May block, because it reads the files that the check names.
    pub fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        let kind = match spec {
            Spec::Http(spec) => Kind::Http(http::Probe::prepare(spec)?),
            Spec::Tcp(spec) => Kind::Tcp(tcp::Probe::prepare(spec)?),
            Spec::Grpc(spec) => Kind::Grpc(grpc::Probe::prepare(spec)?),
            Spec::Udp(spec) => Kind::Udp(udp::Probe::prepare(spec)?),
            Spec::H2ping(spec) => Kind::H2ping(h2ping::Probe::prepare(spec)?),
            Spec::Certificate(spec) => Kind::Certificate(certificate::Probe::prepare(spec)?),
            Spec::Dns(spec) => Kind::Dns(dns::Probe::prepare(spec)?),
            Spec::Etcd(spec) => Kind::Etcd(etcd::Probe::prepare(spec)?),
            Spec::Icmp(spec) => Kind::Icmp(icmp::Probe::prepare(spec)?),
            Spec::Exec(spec) => Kind::Exec(exec::Probe::prepare(spec)?),
            Spec::Ttl(ttl) => Kind::Ttl(*ttl),
            Spec::Alias(alias) => Kind::Alias(alias.clone()),
            Spec::Malformed(malformed) => Kind::Malformed(malformed.clone()),
        };
        Ok(Self(kind, Manner::default()))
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
    pub fn destination<'a>(&'a self, endpoint: &'a Endpoint) -> Option<&'a Endpoint> {
        self.uses_network().then(|| self.url_endpoint().unwrap_or(endpoint))
    }

    fn uses_network(&self) -> bool {
        self.protocol().uses_network() && !matches!(self.0, Kind::Malformed(_))
    }

    /// The endpoint in the check's own URL, if it has one.
    pub fn url_endpoint(&self) -> Option<&Endpoint> {
        self.http()?.url_endpoint()
    }

    /// The HTTP proxy that probes go through, if there is one.
    pub(crate) fn proxy(&self) -> Option<&Endpoint> {
        self.http()?.proxy.as_ref().map(http::Proxy::endpoint)
    }

    /// The HTTP settings, if this is an HTTP check.
    fn http(&self) -> Option<&http::Spec> {
        match &self.0 {
            Kind::Http(probe) => Some(probe.spec()),
            Kind::Tcp(_)
            | Kind::Grpc(_)
            | Kind::Udp(_)
            | Kind::H2ping(_)
            | Kind::Certificate(_)
            | Kind::Etcd(_)
            | Kind::Icmp(_)
            | Kind::Dns(_)
            | Kind::Exec(_)
            | Kind::Ttl(_)
            | Kind::Alias(_)
            | Kind::Module(_)
            | Kind::Malformed(_) => None,
        }
    }

    /// Where results come from, if the check is not probed.
    pub fn pushed(&self) -> Option<Passive<'_>> {
        match &self.0 {
            Kind::Http(_)
            | Kind::Tcp(_)
            | Kind::Grpc(_)
            | Kind::Udp(_)
            | Kind::H2ping(_)
            | Kind::Certificate(_)
            | Kind::Etcd(_)
            | Kind::Icmp(_)
            | Kind::Dns(_)
            | Kind::Exec(_)
            | Kind::Module(_)
            | Kind::Malformed(_) => None,
            Kind::Ttl(ttl) => Some(Passive::Ttl(*ttl)),
            Kind::Alias(alias) => Some(Passive::Alias(alias)),
        }
    }

    /// The configuration this was prepared from; for a blackbox module, only its probe type.
    pub fn spec(&self) -> Spec {
        match &self.0 {
            Kind::Http(probe) => Spec::Http(probe.spec().clone()),
            Kind::Tcp(probe) => Spec::Tcp(probe.spec().clone()),
            Kind::Grpc(probe) => Spec::Grpc(probe.spec().clone()),
            Kind::Udp(probe) => Spec::Udp(probe.spec().clone()),
            Kind::H2ping(probe) => Spec::H2ping(probe.spec().clone()),
            Kind::Certificate(probe) => Spec::Certificate(probe.spec().clone()),
            Kind::Dns(probe) => Spec::Dns(probe.spec().clone()),
            Kind::Etcd(probe) => Spec::Etcd(probe.spec().clone()),
            Kind::Icmp(probe) => Spec::Icmp(probe.spec().clone()),
            Kind::Exec(probe) => Spec::Exec(probe.spec().clone()),
            Kind::Ttl(ttl) => Spec::Ttl(*ttl),
            Kind::Alias(alias) => Spec::Alias(alias.clone()),
            Kind::Module(check) => check.spec(),
            Kind::Malformed(malformed) => Spec::Malformed(malformed.clone()),
        }
    }

    /// Whether a success may mean no more than that nothing came back.
    pub(crate) fn passes_in_silence(&self) -> bool {
        matches!(&self.0, Kind::Udp(probe) if probe.spec().passes_in_silence())
    }

    /// Why this host cannot run the probe, if that is known beforehand.
    pub fn obstacle(&self) -> Option<String> {
        matches!(self.0, Kind::Icmp(_)).then(icmp::obstacle)?
    }

    /// The protocol of the check.
    pub fn protocol(&self) -> Protocol {
        match &self.0 {
            Kind::Http(_) => Protocol::Http,
            Kind::Tcp(_) => Protocol::Tcp,
            Kind::Grpc(_) => Protocol::Grpc,
            Kind::Udp(_) => Protocol::Udp,
            Kind::H2ping(_) => Protocol::H2ping,
            Kind::Certificate(_) => Protocol::Certificate,
            Kind::Dns(_) => Protocol::Dns,
            Kind::Etcd(_) => Protocol::Etcd,
            Kind::Icmp(_) => Protocol::Icmp,
            Kind::Exec(_) => Protocol::Exec,
            Kind::Ttl(_) => Protocol::Ttl,
            Kind::Alias(_) => Protocol::Alias,
            Kind::Module(check) => check.protocol,
            Kind::Malformed(malformed) => malformed.protocol(),
        }
    }
}
