//! The modules of Prometheus's `blackbox_exporter`: its file, its verdicts and its metrics.
//!
//! A module is prepared once, when its file is read. Aiming it at a target only parses the target.
//! Names, connections, TLS and the protocols are those of all other probes, under the same egress
//! policy; each file below this one adds the exporter's way of judging and reporting one probe type.
//! A module is run on request, by an `Exporter`, or on a schedule, as a check.

// Differences from the exporter, besides those in `docs/blackbox.md`:
//
// - A gRPC server that does not answer fails at the timeout, instead of hanging the scrape.
// - The response of `/probe` is always text, and never compressed.
// - `probe_ssl_earliest_cert_expiry` is there whenever a certificate was presented: also after a
//   failed probe, and for DNS over TLS and WebSockets.
// - `probe_ssl_earliest_cert_lifetime_seconds` is added: that certificate's whole validity period.
// - If there is no route to a name's address of the preferred family, the other family is used
//   where `ip_protocol_fallback` allows. With fallback, `localhost` is 127.0.0.1.
// - A truncated DNS response is asked for again over TCP, instead of being judged.
// - Rare types of DNS records, such as `APL` or `HIP`, are matched as `\# LENGTH HEX`.
// - The headers `Connection`, `Keep-Alive` and `TE` are left out, and `User-Agent` ends in
//   `rollcall/VERSION`.
// - After a redirect, credentials, headers and the body go only to the target's host, that of
//   `Host`, and those below them. The client certificate goes only to the target's host.
// - `debug=true` shows the phases and the cause of a failure instead of every step. Neither it nor
//   `/config` shows what may be secret, such as the values of `headers`.

mod address;
mod check;
mod client;
mod dns;
mod exporter;
mod file;
mod grpc;
mod http;
mod icmp;
mod oauth2;
mod proxy;
mod regexp;
mod series;
mod tcp;
#[cfg(test)]
mod tests;
mod value;
mod websocket;
pub mod yaml;

use std::{
    collections::BTreeMap,
    fmt,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

pub(super) use self::check::Check;
pub use self::exporter::{Exporter, Report, Request};
pub(crate) use self::value::Size;
use self::{address::Lookup, series::Series};
use super::{
    Endpoint, PrepareError, ProbeType,
    fault::Fault,
    oauth2::{Bearer, Tokens},
    secrets::Secrets,
    trace::Trace,
};

/// The modules of one file, by name. Clones share them.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Modules(Arc<BTreeMap<String, Arc<Module>>>);

/// One module.
pub struct Module {
    name: String,
    written: file::Module,
    /// Empty while a file that the module names cannot be used.
    prepared: OnceLock<Prepared>,
}

enum Prepared {
    Http(Box<http::Module>),
    /// Also for Unix sockets.
    Tcp(tcp::Module),
    Dns(Box<dns::Module>),
    Icmp(icmp::Module),
    Grpc(Box<grpc::Module>),
    Websocket(Box<websocket::Module>),
}

/// Why a module cannot be prepared.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    /// It has a mistake for which the exporter refuses the whole file.
    #[error("{0}")]
    Refused(String),
    /// It asks for something that is not supported, or has a mistake that the exporter finds only
    /// when it probes.
    #[error("{0}")]
    Settings(String),
    /// A file that it names is missing or invalid, which may change.
    #[error("{0}")]
    File(String),
}

/// What a probe has found besides its verdict. Like a trace, it outlives the deadline.
#[derive(Debug, Default)]
struct Findings {
    /// `None` unless the target's address was looked for.
    lookup: Option<Lookup>,
    failed_due_to_regex: bool,
    http: http::Findings,
    tcp: tcp::Findings,
    dns: Option<dns::Findings>,
    hop_limit: Option<i32>,
    grpc: super::grpc::Call,
    /// Whether a WebSocket handshake has succeeded.
    is_upgraded: bool,
}

/// The parameters of one probe.
#[derive(Debug, Clone, Copy)]
struct ModuleTarget<'a> {
    target: &'a str,
    /// The name for `Host` and SNI, if not that of the target.
    hostname: Option<&'a str>,
}

impl Modules {
    /// Reads a file; see [`Modules::parse`]. Blocks.
    #[doc(hidden)]
    pub fn read(path: &Path) -> Result<(Self, Vec<String>), String> {
        let text = yaml::read(path)?;
        let shown = |problem: &String| rollcall_model::redact::quotations(problem, &text);
        let (modules, warnings) = Self::parse(&text)
            .map_err(|problem| format!("{}: {}", path.display(), shown(&problem)))?;
        Ok((modules, warnings.iter().map(shown).collect()))
    }

    /// Prepares the modules in a text. Also returns a warning for each module whose probes will fail.
    /// Blocks.
    #[doc(hidden)]
    pub fn parse(text: &str) -> Result<(Self, Vec<String>), String> {
        let (mut modules, mut warnings, mut errors) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (name, written) in file::parse(text)?.modules {
            let module = Module { name: name.clone(), written, prepared: OnceLock::new() };
            match module.prepared() {
                Ok(_) => {}
                Err(Unusable::Refused(problem)) => {
                    errors.push(format!("module `{name}`: {problem}"));
                }
                Err(Unusable::Settings(problem) | Unusable::File(problem)) => {
                    warnings.push(format!("probes of module `{name}` will fail: {problem}"));
                }
            }
            modules.insert(name, Arc::new(module));
        }
        if errors.is_empty() {
            Ok((Self(Arc::new(modules)), warnings))
        } else {
            Err(errors.join("\n"))
        }
    }

    /// A warning for each module that works here, but not in an environment that names a proxy. A file
    /// is often checked in another environment than the one in which it is served.
    #[doc(hidden)]
    pub fn warnings_for_other_environments(&self) -> impl Iterator<Item = String> {
        let affected = self.0.values().filter(|module| {
            proxy::follows_environment(&module.written) && !proxy::is_in_environment()
        });
        affected.map(|module| {
            format!(
                "probes of module `{}` will fail wherever HTTP_PROXY or HTTPS_PROXY is set: {}",
                module.name,
                unsupported("proxy_from_environment")
            )
        })
    }

    #[doc(hidden)]
    pub fn get(&self, name: &str) -> Option<&Arc<Module>> {
        self.0.get(name)
    }

    #[doc(hidden)]
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The file as YAML, with the defaults and without secrets.
    #[doc(hidden)]
    pub fn shown(&self) -> String {
        let modules: BTreeMap<_, _> = self.0.iter().map(|(name, it)| (name, &it.written)).collect();
        file::show(&BTreeMap::from([("modules", modules)]))
    }
}

impl Module {
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The module's own time limit, if it has one.
    pub fn timeout(&self) -> Option<Duration> {
        self.written.timeout.map(|timeout| timeout.0).filter(|timeout| !timeout.is_zero())
    }

    /// The module as YAML, with the defaults and without secrets.
    pub(crate) fn shown(&self) -> String {
        file::show(&self.written)
    }

    /// Why its probes fail until it is rewritten, if they do. Blocks.
    pub fn defect(&self) -> Option<String> {
        match self.prepared() {
            Err(Unusable::Refused(problem) | Unusable::Settings(problem)) => Some(problem),
            Ok(_) | Err(Unusable::File(_)) => None,
        }
    }

    fn probe_type(&self) -> ProbeType {
        match self.written.prober {
            file::Type::Http => ProbeType::Http,
            file::Type::Websocket => ProbeType::Websocket,
            file::Type::Tcp | file::Type::Unix | file::Type::Unknown => ProbeType::Tcp,
            file::Type::Dns => ProbeType::Dns,
            file::Type::Icmp => ProbeType::Icmp,
            file::Type::Grpc => ProbeType::Grpc,
        }
    }

    fn prepared(&self) -> Result<&Prepared, Unusable> {
        if let Some(prepared) = self.prepared.get() {
            return Ok(prepared);
        }
        let file::Module { prober, http, tcp, unix, dns, icmp, grpc, websocket, .. } =
            self.written.clone();
        let prepared = match prober {
            file::Type::Http => {
                Prepared::Http(Box::new(http::Module::prepare(http.unwrap_or_default())?))
            }
            file::Type::Tcp => Prepared::Tcp(tcp::Module::over_tcp(tcp.unwrap_or_default())?),
            file::Type::Unix => Prepared::Tcp(tcp::Module::over_unix(unix.unwrap_or_default())?),
            file::Type::Dns => {
                // Without its section, the exporter asks for the root.
                let root = || file::Dns { query_name: Some(".".to_owned()), ..Default::default() };
                Prepared::Dns(Box::new(dns::Module::prepare(dns.unwrap_or_else(root))?))
            }
            file::Type::Icmp => Prepared::Icmp(icmp::Module::prepare(&icmp.unwrap_or_default())?),
            file::Type::Grpc => {
                Prepared::Grpc(Box::new(grpc::Module::prepare(grpc.unwrap_or_default())?))
            }
            file::Type::Websocket => Prepared::Websocket(Box::new(websocket::Module::prepare(
                websocket.unwrap_or_default(),
            )?)),
            file::Type::Unknown => {
                return Err(invalid(
                    "prober",
                    "expected http, tcp, unix, dns, icmp, grpc or websocket",
                ));
            }
        };
        Ok(self.prepared.get_or_init(|| prepared))
    }

    /// Where a target is; `None` for a Unix socket.
    fn endpoint(&self, target: &str) -> Result<Option<Endpoint>, String> {
        let written = &self.written;
        let endpoint = match written.prober {
            file::Type::Http => http::url(target).map(|(url, _)| url.endpoint),
            file::Type::Websocket => websocket::url(target).map(|url| url.endpoint),
            file::Type::Tcp => address::endpoint(target, None),
            file::Type::Unix | file::Type::Unknown => return Ok(None),
            file::Type::Dns => {
                dns::endpoint(target, written.dns.as_ref().is_some_and(|dns| dns.dns_over_tls))
            }
            file::Type::Icmp => icmp::endpoint(target),
            file::Type::Grpc => {
                grpc::endpoint(target, written.grpc.as_ref().is_some_and(|grpc| grpc.tls))
            }
        };
        endpoint.map(Some).map_err(|fault| fault.detail)
    }

    /// Probes a target. The caller enforces the deadline.
    async fn probe(
        &self,
        params: ModuleTarget<'_>,
        found: &mut Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let prepared = self.prepared().map_err(|problem| Fault::ours(problem.to_string()))?;
        let Some(tokens) = prepared.tokens() else {
            return prepared.probe(params, None, found, trace).await;
        };
        // The exporter asks for a token each time, so one that was revoked must not fail a probe.
        let mut bearer = Bearer::new(tokens, params.target, trace).await?;
        loop {
            let token = bearer.credentials().header();
            let mut result = prepared.probe(params, Some(token), found, trace).await;
            if !bearer.repeats(&mut result, trace).await {
                let mut secrets = Secrets::default();
                tokens.add_secrets(&mut secrets);
                bearer.credentials().add_secrets(&mut secrets);
                return result.map_err(|it| Fault { detail: secrets.hide(&it.detail), ..it });
            }
            *found = Findings::default();
            (trace.dial, trace.pinned) = (None, None);
        }
    }

    /// Writes the metrics of the module's probe type.
    fn write(&self, found: &Findings, series: &mut Series) {
        match self.written.prober {
            file::Type::Http => http::write(found, series),
            file::Type::Websocket => websocket::write(found, series),
            file::Type::Tcp | file::Type::Unix => tcp::write(found, series),
            file::Type::Dns => dns::write(found, series),
            file::Type::Icmp => icmp::write(found, series),
            file::Type::Grpc => grpc::write(found, series),
            file::Type::Unknown => {}
        }
    }
}

impl Prepared {
    fn tokens(&self) -> Option<&Tokens> {
        match self {
            Self::Http(it) => it.tokens.as_ref(),
            Self::Websocket(it) => it.tokens.as_ref(),
            Self::Tcp(_) | Self::Dns(_) | Self::Icmp(_) | Self::Grpc(_) => None,
        }
    }

    /// Probes a target, and again if it may need the other TLS library.
    async fn probe(
        &self,
        params: ModuleTarget<'_>,
        token: Option<&str>,
        found: &mut Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        loop {
            // Boxed, so that each probe has only the size of its own type.
            let (result, may_fall_back) = match self {
                Self::Http(it) => {
                    (Box::pin(it.probe(params, token, found, trace)).await, it.has_tls12)
                }
                Self::Tcp(it) => (Box::pin(it.probe(params, found, trace)).await, it.has_tls12),
                Self::Dns(it) => (Box::pin(it.probe(params, found, trace)).await, it.has_tls12),
                Self::Icmp(it) => (Box::pin(it.probe(params, found, trace)).await, false),
                Self::Grpc(it) => (Box::pin(it.probe(params, found, trace)).await, it.has_tls12),
                Self::Websocket(it) => {
                    (Box::pin(it.probe(params, token, found, trace)).await, it.has_tls12)
                }
            };
            if result.is_ok() || !may_fall_back || !trace.falls_back() {
                return result;
            }
            *found = Findings::default();
        }
    }
}

/// Two are equal if they are written alike.
impl PartialEq for Module {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.written == other.written
    }
}

/// Omits the settings, which may hold credentials.
impl fmt::Debug for Module {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Module").field("name", &self.name).finish_non_exhaustive()
    }
}

impl From<PrepareError> for Unusable {
    fn from(error: PrepareError) -> Self {
        match error {
            PrepareError::Conflict(_) | PrepareError::Metadata(_) => {
                Self::Settings(error.with_causes())
            }
            PrepareError::Auth(_) | PrepareError::Tls(_) => Self::File(error.with_causes()),
        }
    }
}

fn unsupported(option: &str) -> Unusable {
    Unusable::Settings(format!("`{option}` is not supported"))
}

/// Names the first of these options that is set as not supported.
fn lack(options: &[(&str, bool)]) -> Result<(), Unusable> {
    options.iter().find(|(_, is_set)| *is_set).map_or(Ok(()), |(name, _)| Err(unsupported(name)))
}

fn invalid(option: &str, problem: impl fmt::Display) -> Unusable {
    Unusable::Settings(format!("`{option}`: {problem}"))
}

/// Like [`invalid`], for a mistake that keeps the exporter from loading the file.
fn refused(option: &str, problem: impl fmt::Display) -> Unusable {
    Unusable::Refused(format!("`{option}`: {problem}"))
}

/// Checks that at most one of these options is set.
fn at_most_one(options: &[(&str, bool)]) -> Result<(), Unusable> {
    let mut set = options.iter().filter(|(_, is_set)| *is_set);
    match (set.next(), set.next()) {
        (Some((one, _)), Some((other, _))) => {
            Err(Unusable::Refused(format!("`{one}` and `{other}` cannot be combined")))
        }
        _ => Ok(()),
    }
}
