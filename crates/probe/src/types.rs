//! The list of probe types. Each is described by the [`Traits`] in its own file.
//!
//! To add one, write that file and add a line to `probe_types!`; the compiler then asks for
//! `Target::attempt` and `ProbeSpec::tls_mut`. Its short form also goes into the table in
//! `daemon/config/reference.rs`.
//!
//! Unless it overrides that, a type is shown as `host:port` (`words.rs`), and keeps neither a connection
//! nor a TLS session between probes (`target_cache.rs`).

use std::time::Duration;

use rollcall_model::{Phase, closed_set};

use super::{
    Alias, Dialect, Endpoint, Malformed, Network, PrepareError, Probe, Target, blackbox,
    certificate, dns, etcd, exec,
    fault::Fault,
    grpc, h2ping, http, icmp, passive, steps,
    target_cache::TargetCache,
    tcp, tls,
    trace::Trace,
    udp,
    url::{self, UrlError},
    websocket,
};

/// What the rest of the daemon needs to know of a probe type.
#[derive(Debug)]
pub(crate) struct Traits {
    pub(crate) transport: Transport,
    /// The phases of a probe, with their names in metrics.
    pub(crate) phases: &'static [(Phase, &'static str)],
    /// What the message of a failure begins with, before the target.
    pub(super) label: &'static str,
    /// The message of a success with this target.
    pub(super) success: fn(&str) -> String,
}

/// How results are obtained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    /// From a target that must accept TCP connections at all times.
    Listener,
    /// Over TCP, but a closed connection to the target says nothing about the check.
    Stream,
    Datagrams,
    /// From a program on this host, which has the daemon's privileges.
    Program,
    /// They are not probed for.
    Pushed,
}

/// Defines [`ProbeType`], [`ProbeSpec`] and [`Kind`] with a variant for each probed type: its name,
/// its module, its settings there, and the schemes of its short form.
macro_rules! probe_types {
    ($($variant:ident = $name:literal, $module:ident::$spec:ident $(, [$($scheme:literal),+])?;)+) => {
        closed_set! {
            /// How a check gets its results.
            pub ProbeType { $($variant = $name,)+ Ttl = "ttl", Alias = "alias", }
        }

        /// What a check probes, as configured.
        #[derive(Debug, Clone, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "there are few, and only while a file is read")]
        pub enum ProbeSpec {
            $($variant($module::$spec),)+
            /// No probe: the instance must report at least this often.
            Ttl(Duration),
            /// No probe: the status follows that of other checks.
            Alias(Alias),
            /// A probe that always fails, because the definition is malformed.
            Malformed(Malformed),
        }

        /// The same, prepared.
        #[derive(Debug, PartialEq)]
        pub(super) enum Kind {
            $($variant($module::Probe),)+
            Ttl(Duration),
            Alias(Alias),
            Malformed(Malformed),
            Module(Box<blackbox::Check>),
        }

        impl ProbeType {
            pub(crate) const fn traits(self) -> &'static Traits {
                match self {
                    $(Self::$variant => &$module::TRAITS,)+
                    Self::Ttl => &passive::TTL,
                    Self::Alias => &passive::ALIAS,
                }
            }
        }

        impl ProbeSpec {
            #[inline]
            pub fn probe_type(&self) -> ProbeType {
                match self {
                    $(Self::$variant(_) => ProbeType::$variant,)+
                    Self::Ttl(_) => ProbeType::Ttl,
                    Self::Alias(_) => ProbeType::Alias,
                    Self::Malformed(malformed) => malformed.probe_type(),
                }
            }
        }

        impl Kind {
            pub(super) fn prepare(spec: &ProbeSpec) -> Result<Self, PrepareError> {
                Ok(match spec {
                    $(ProbeSpec::$variant(spec) => Self::$variant($module::Probe::prepare(spec)?),)+
                    ProbeSpec::Ttl(ttl) => Self::Ttl(*ttl),
                    ProbeSpec::Alias(alias) => Self::Alias(alias.clone()),
                    ProbeSpec::Malformed(malformed) => Self::Malformed(malformed.clone()),
                })
            }
        }

        impl Probe {
            #[doc(hidden)]
            pub fn probe_type(&self) -> ProbeType {
                match &self.0 {
                    $(Kind::$variant(_) => ProbeType::$variant,)+
                    Kind::Ttl(_) => ProbeType::Ttl,
                    Kind::Alias(_) => ProbeType::Alias,
                    Kind::Malformed(malformed) => malformed.probe_type(),
                    Kind::Module(check) => check.protocol,
                }
            }

            /// The configuration this was prepared from; for a blackbox module, only its probe type.
            #[doc(hidden)]
            pub fn to_spec(&self) -> ProbeSpec {
                match &self.0 {
                    $(Kind::$variant(probe) => ProbeSpec::$variant(probe.spec().clone()),)+
                    Kind::Ttl(ttl) => ProbeSpec::Ttl(*ttl),
                    Kind::Alias(alias) => ProbeSpec::Alias(alias.clone()),
                    Kind::Malformed(malformed) => ProbeSpec::Malformed(malformed.clone()),
                    Kind::Module(check) => check.spec(),
                }
            }
        }

        const SCHEMES: &[&str] = &[$($($($scheme,)+)?)+];

        /// Parses a check in short form: a URL that says what to probe, and how.
        pub fn parse_short(text: &str) -> Result<(ProbeSpec, Endpoint), UrlError> {
            let url = url::parse(text)?;
            match url.scheme() {
                $($($($scheme)|+ => {
                    $module::$spec::of_url(&url).map(|(spec, at)| (ProbeSpec::$variant(spec), at))
                })?)+
                scheme => Err(UrlError::Scheme(scheme.to_owned())),
            }
        }
    };
}

probe_types! {
    Http = "http", http::HttpSpec, ["http", "https"];
    Tcp = "tcp", tcp::Spec, ["tcp", "tls"];
    Grpc = "grpc", grpc::GrpcSpec, ["grpc", "grpcs"];
    Udp = "udp", udp::Spec, ["udp"];
    H2ping = "h2ping", h2ping::Spec, ["h2", "h2c"];
    Certificate = "certificate", certificate::Spec, ["certificate"];
    Dns = "dns", dns::Spec, ["dns"];
    Etcd = "etcd", etcd::Spec, ["etcd", "etcds"];
    Icmp = "icmp", icmp::Spec, ["icmp"];
    Exec = "exec", exec::Spec;
    Websocket = "websocket", websocket::Spec, ["ws", "wss"];
    Steps = "steps", steps::Spec;
}

impl Target {
    pub(super) async fn attempt(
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
            Kind::Websocket(probe) => {
                Box::pin(websocket::probe(probe, &self.endpoint, trace)).await
            }
            Kind::Steps(probe) => Box::pin(steps::probe(probe, &self.endpoint, trace)).await,
            Kind::Module(check) => Box::pin(check.probe(&self.endpoint, trace)).await,
            Kind::Ttl(_) | Kind::Alias(_) => {
                Err(Fault::ours("the results of this check are reported to rollcall, not probed"))
            }
            Kind::Malformed(malformed) => Err(malformed.fault()),
        }
    }
}

/// The schemes of short forms, for messages.
pub(super) fn schemes() -> String {
    let (last, others) = SCHEMES.split_last().expect("there are some");
    format!("{} or {last}", others.join(", "))
}

impl ProbeType {
    /// Those that are probed; for the others, results are pushed.
    pub fn probed() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|probe_type| probe_type.is_probed())
    }

    pub const fn is_probed(self) -> bool {
        !matches!(self.traits().transport, Transport::Pushed)
    }

    pub const fn phases(self) -> &'static [(Phase, &'static str)] {
        self.traits().phases
    }

    pub const fn uses_datagrams(self) -> bool {
        matches!(self.traits().transport, Transport::Datagrams)
    }

    /// Whether a probe can succeed without an answer.
    pub const fn may_pass_unanswered(self) -> bool {
        matches!(self, Self::Udp)
    }

    pub const fn uses_network(self) -> bool {
        self.is_probed() && !self.runs_program()
    }

    /// Whether a check can be written as a URL.
    pub const fn has_short_form(self) -> bool {
        self.uses_network() && !matches!(self, Self::Steps)
    }

    pub(crate) const fn waits_for_tcp(self) -> bool {
        matches!(self.traits().transport, Transport::Listener)
    }

    pub const fn runs_program(self) -> bool {
        matches!(self.traits().transport, Transport::Program)
    }

    /// Whether targets answer with a [`Serving`](rollcall_model::Serving) status.
    pub const fn has_serving_status(self) -> bool {
        matches!(self, Self::Grpc)
    }
}

impl ProbeSpec {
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
    pub fn speak_as(&mut self, dialect: Dialect) {
        if let Self::Http(http::HttpSpec { form, .. })
        | Self::Grpc(grpc::GrpcSpec { form, .. })
        | Self::Exec(exec::Spec { form, .. }) = self
        {
            *form = dialect;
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
            Self::Websocket(spec) => spec.tls_mut(),
            Self::Steps(spec) => spec.tls_mut(),
        }
    }
}
