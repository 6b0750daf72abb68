//! The released forms of probes and their settings.

#![allow(missing_docs, reason = "the items are documented where they are defined")]

use std::{net::IpAddr, sync::Arc, time::Duration};

use rollcall_model::{Phase, closed_set};

use crate::{
    Alias, Dialect, Endpoint, Malformed, PrepareError, Probe, ProbeSpec, ProbeType, Target,
    UrlError, certificate, dns,
    egress::{self, Denied, Improper, RequestParts},
    etcd, exec, h2ping, icmp, parse_short, tcp, tls, udp,
};

pub(crate) mod http {
    use std::path::PathBuf;

    use rollcall_model::front;

    use crate::{
        Close, Dialect, HttpUrl, Pattern,
        http::{
            AuthSpec, Authority, Basic, ExpectedHeaders, Headers, HttpSpec, JsonExpectation,
            Method, Path, Proxy, StatusSet, Traceparent, User, Version,
        },
        tls,
    };

    front! {
        /// An HTTP request: the keys of `http` in `docs/reference/configuration.md`.
        #[derive(Debug, Clone, PartialEq)]
        pub struct Spec {
            pub method: Method,
            pub path: Path,
            pub url: Option<HttpUrl>,
            pub https: bool,
            pub host: Option<Authority>,
            pub headers: Headers,
            pub auth: Option<Auth> = option,
            pub body: String,
            pub expected_status: StatusSet,
            pub expected_headers: ExpectedHeaders,
            pub body_contains: Option<String>,
            pub body_matches: Option<Pattern>,
            pub body_json: Vec<JsonExpectation> = one,
            pub follow_redirects: u8,
            pub cookies: bool,
            pub proxy: Option<Proxy>,
            pub unix_socket: Option<PathBuf>,
            pub strict: bool,
            pub tls: Option<tls::Spec>,
            pub close: Close,
            pub version: Version,
            pub keep_alive: bool,
            pub traceparent: Traceparent,
            pub form: Dialect,
        }
        from HttpSpec: Into, Default, Deserialize
    }

    front! {
        /// The credentials to send.
        #[derive(Debug, Clone, PartialEq)]
        pub struct Auth {
            pub basic: Option<Basic>,
            pub bearer_file: Option<PathBuf>,
            pub user: Option<User>,
        }
        from AuthSpec: Into, Default, Deserialize
    }
}

pub(crate) mod grpc {
    use std::collections::BTreeMap;

    use rollcall_model::front;

    use super::http::Auth;
    use crate::{
        Dialect,
        grpc::{GrpcSpec, MetadataName},
        http::{Authority, HeaderValue},
        tls,
    };

    front! {
        /// A `grpc.health.v1` call: the keys of `grpc` in `docs/reference/configuration.md`.
        #[derive(Debug, Clone, PartialEq)]
        pub struct Spec {
            pub service: String,
            pub tls: Option<tls::Spec>,
            pub metadata: BTreeMap<MetadataName, HeaderValue>,
            pub auth: Option<Box<Auth>> = boxed,
            pub authority: Option<Authority>,
            pub keep_alive: bool,
            pub watch: bool,
            pub form: Dialect,
        }
        from GrpcSpec: Into, Default, Deserialize
    }
}

closed_set! {
    /// How a check gets its results. Later types count as `Tcp`.
    Protocol {
        Http = "http",
        Tcp = "tcp",
        Grpc = "grpc",
        Udp = "udp",
        H2ping = "h2ping",
        Certificate = "certificate",
        Dns = "dns",
        Etcd = "etcd",
        Icmp = "icmp",
        Exec = "exec",
        Ttl = "ttl",
        Alias = "alias",
    }
}

impl Protocol {
    #[doc(hidden)]
    pub const fn own(self) -> ProbeType {
        match self {
            Self::Http => ProbeType::Http,
            Self::Tcp => ProbeType::Tcp,
            Self::Grpc => ProbeType::Grpc,
            Self::Udp => ProbeType::Udp,
            Self::H2ping => ProbeType::H2ping,
            Self::Certificate => ProbeType::Certificate,
            Self::Dns => ProbeType::Dns,
            Self::Etcd => ProbeType::Etcd,
            Self::Icmp => ProbeType::Icmp,
            Self::Exec => ProbeType::Exec,
            Self::Ttl => ProbeType::Ttl,
            Self::Alias => ProbeType::Alias,
        }
    }

    fn of(own: ProbeType) -> Self {
        Self::named(own.as_str()).unwrap_or(Self::Tcp)
    }

    /// The protocols that are probed; for the others, results are pushed.
    pub fn probed() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|protocol| protocol.is_probed())
    }

    /// The phases of a probe, with their names in metrics.
    pub const fn phases(self) -> &'static [(Phase, &'static str)] {
        self.own().phases()
    }

    /// Whether checks are probed, rather than having their results pushed.
    pub const fn is_probed(self) -> bool {
        self.own().is_probed()
    }

    /// Whether probes use datagrams.
    pub const fn uses_datagrams(self) -> bool {
        self.own().uses_datagrams()
    }

    /// Whether probes send something to a network address.
    pub const fn uses_network(self) -> bool {
        self.own().uses_network()
    }

    /// Whether the target must accept TCP connections at all times.
    pub const fn waits_for_tcp(self) -> bool {
        self.own().waits_for_tcp()
    }

    /// Whether probes run a program on this host.
    pub const fn runs_program(self) -> bool {
        self.own().runs_program()
    }

    /// Whether targets answer with a serving status.
    pub const fn has_serving_status(self) -> bool {
        self.own().has_serving_status()
    }
}

/// What a check probes, as configured. Later types count as `Malformed`.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "there are few, and only while a file is read")]
pub enum Spec {
    Http(http::Spec),
    Tcp(tcp::Spec),
    Grpc(grpc::Spec),
    Udp(udp::Spec),
    H2ping(h2ping::Spec),
    Certificate(certificate::Spec),
    Dns(dns::Spec),
    Etcd(etcd::Spec),
    Icmp(icmp::Spec),
    Exec(exec::Spec),
    Ttl(Duration),
    Alias(Alias),
    Malformed(Malformed),
}

impl Spec {
    fn own(&self) -> ProbeSpec {
        match self.clone() {
            Self::Http(spec) => ProbeSpec::Http(spec.into()),
            Self::Tcp(spec) => ProbeSpec::Tcp(spec),
            Self::Grpc(spec) => ProbeSpec::Grpc(spec.into()),
            Self::Udp(spec) => ProbeSpec::Udp(spec),
            Self::H2ping(spec) => ProbeSpec::H2ping(spec),
            Self::Certificate(spec) => ProbeSpec::Certificate(spec),
            Self::Dns(spec) => ProbeSpec::Dns(spec),
            Self::Etcd(spec) => ProbeSpec::Etcd(spec),
            Self::Icmp(spec) => ProbeSpec::Icmp(spec),
            Self::Exec(spec) => ProbeSpec::Exec(spec),
            Self::Ttl(spec) => ProbeSpec::Ttl(spec),
            Self::Alias(spec) => ProbeSpec::Alias(spec),
            Self::Malformed(spec) => ProbeSpec::Malformed(spec),
        }
    }

    #[allow(
        unreachable_patterns,
        clippy::wildcard_enum_match_arm,
        reason = "it is for the types to come"
    )]
    fn of(own: ProbeSpec) -> Self {
        match own {
            ProbeSpec::Http(spec) => Self::Http(spec.into()),
            ProbeSpec::Tcp(spec) => Self::Tcp(spec),
            ProbeSpec::Grpc(spec) => Self::Grpc(spec.into()),
            ProbeSpec::Udp(spec) => Self::Udp(spec),
            ProbeSpec::H2ping(spec) => Self::H2ping(spec),
            ProbeSpec::Certificate(spec) => Self::Certificate(spec),
            ProbeSpec::Dns(spec) => Self::Dns(spec),
            ProbeSpec::Etcd(spec) => Self::Etcd(spec),
            ProbeSpec::Icmp(spec) => Self::Icmp(spec),
            ProbeSpec::Exec(spec) => Self::Exec(spec),
            ProbeSpec::Ttl(spec) => Self::Ttl(spec),
            ProbeSpec::Alias(spec) => Self::Alias(spec),
            ProbeSpec::Malformed(spec) => Self::Malformed(spec),
            later => {
                Self::Malformed(Malformed::of(later.probe_type(), "", "its type is not public"))
            }
        }
    }

    /// The protocol of the check.
    pub fn protocol(&self) -> Protocol {
        Protocol::of(self.own().probe_type())
    }

    /// Whether probes make a TLS handshake.
    pub fn uses_tls(&self) -> bool {
        self.own().uses_tls()
    }

    /// Whether a long interval is fine.
    pub fn changes_slowly(&self) -> bool {
        self.own().changes_slowly()
    }

    /// Sets the form of requests and messages; no effect on types that have only one.
    pub fn speak_as(&mut self, form: Dialect) {
        let mut own = self.own();
        own.speak_as(form);
        *self = Self::of(own);
    }

    /// The TLS settings, for modification; `None` if probes make no TLS handshake.
    pub fn tls_mut(&mut self) -> Option<&mut tls::Spec> {
        match self {
            Self::Http(spec) => {
                let uses_tls = ProbeSpec::Http(spec.clone().into()).uses_tls();
                uses_tls.then(|| spec.tls.get_or_insert_default())
            }
            Self::Tcp(spec) => spec.tls_mut(),
            Self::Grpc(spec) => spec.tls.as_mut(),
            Self::H2ping(spec) => spec.tls_mut(),
            Self::Certificate(spec) => Some(spec.tls_mut()),
            Self::Etcd(spec) => spec.tls.as_mut(),
            Self::Dns(_)
            | Self::Icmp(_)
            | Self::Udp(_)
            | Self::Exec(_)
            | Self::Ttl(_)
            | Self::Alias(_)
            | Self::Malformed(_) => None,
        }
    }
}

impl Probe {
    /// Prepares a check. May block, because it reads the files that the check names.
    pub fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        Self::new(&spec.own())
    }

    /// The configuration this was prepared from.
    pub fn spec(&self) -> Spec {
        Spec::of(self.to_spec())
    }

    /// The protocol of the check.
    pub fn protocol(&self) -> Protocol {
        Protocol::of(self.probe_type())
    }
}

impl Target {
    /// The protocol of the check.
    pub fn protocol(&self) -> Protocol {
        Protocol::of(self.probe_type())
    }
}

impl Malformed {
    /// A check of this protocol that cannot probe `address` because of `error`.
    pub fn new(protocol: Protocol, address: &str, error: &str) -> Self {
        Self::of(protocol.own(), address, error)
    }
}

/// Parses a check in short form, such as `https://host/path` or `tcp://host:port`.
pub fn parse_url(text: &str) -> Result<(Spec, Endpoint), UrlError> {
    parse_short(text).map(|(spec, endpoint)| (Spec::of(spec), endpoint))
}

impl From<exec::Spec> for Spec {
    fn from(spec: exec::Spec) -> Self {
        Self::Exec(spec)
    }
}

impl Probe {
    #[deprecated = "use `detached`"]
    #[must_use]
    pub fn aside(self: &Arc<Self>) -> Arc<Self> {
        self.detached()
    }
}

impl egress::Policy {
    #[deprecated = "use `validate`"]
    pub fn vet(&self, address: IpAddr) -> Result<(), Denied> {
        self.validate(address)
    }

    #[deprecated = "use `validate_request`"]
    pub fn vet_request<'a>(
        &self,
        request: RequestParts<'_>,
        headers: impl Iterator<Item = &'a str>,
    ) -> Result<(), Improper> {
        self.validate_request(request, headers)
    }
}
