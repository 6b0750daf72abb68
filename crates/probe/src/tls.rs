//! TLS for probes: trusted authorities, the handshake, and what its failures mean.
//!
//! A handshake resumes the previous session (`session`) if little can go unnoticed in the short
//! time since, at half the cost; the target does not present its certificate then. For every third
//! probe, and after any failure, the handshake is a full one. Certificate checks never resume.
//!
//! The contents of the presented certificates are recorded whatever the verdict. So they are
//! known even if the certificates are rejected, or if the handshake fails or times out after that:
//! each handshake has a verifier (`verify`) that records them.
//!
//! Handshakes are made by rustls. A target that has none of its ciphers gets one by a second library
//! (`fallback`, `legacy`), with the same verifier. Each handshake uses the authorities and the client
//! certificate that the files hold at that time (`files`).

mod algorithms;
mod chain;
mod defaults;
mod explain;
mod facts;
mod fallback;
mod files;
mod handshake;
mod identity;
mod inline;
pub(super) mod legacy;
mod one_shot;
mod roots;
mod session;
mod starttls;
mod stream;
mod verify;
#[cfg(target_arch = "x86_64")]
mod x25519;

#[cfg(test)]
pub(super) mod testing;
#[cfg(test)]
mod tests;

use std::{
    fmt,
    io::{self, Write as _},
    net::SocketAddr,
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};

use rustls::{
    ClientConfig, ClientConnection, HandshakeKind, SupportedProtocolVersion, client::Resumption,
    pki_types::ServerName,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use rollcall_model::{Phase, Reason, try_from_string};

pub(super) use self::{
    chain::Chain,
    explain::alert,
    fallback::Refusal,
    handshake::Handshake,
    one_shot::OneShot,
    session::{FULL_EVERY, Session},
    stream::Stream,
};
pub use self::{chain::chain_validity, starttls::Starttls};
use self::{
    defaults::default_provider,
    fallback::{Libraries, Library, Peer},
    files::Files,
    identity::Identity,
    roots::Roots,
    verify::{Material, Presented, Verifier},
};
use super::{
    endpoint::Host,
    fault::{Fault, NO_HTTP2},
    trace::Trace,
};

/// How the target's certificate is checked, and which certificate is presented to the target.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Tls")]
pub struct Spec {
    /// PEM file with the certificates of the authorities to trust instead of the system's; read again
    /// when it changes. Default: the system's authorities, or Mozilla's if the system has
    /// none.
    #[schemars(with = "Option<String>")]
    pub ca_file: Option<PathBuf>,
    /// Accept any certificate, regardless of its issuer, name and dates. Its expiry is still
    /// measured. Default: false.
    pub insecure_skip_verify: bool,
    /// PEM file with the client certificate, followed by its intermediate certificates, to present
    /// if the target asks for one; read again when it changes. Requires `key_file`. Not
    /// presented to another origin after a redirect. Default: none.
    #[schemars(with = "Option<String>")]
    pub cert_file: Option<PathBuf>,
    /// PEM file with the private key for `cert_file`. Default: none.
    #[schemars(with = "Option<String>")]
    pub key_file: Option<PathBuf>,
    /// The name to request (SNI) and to expect in the certificate. Default: the host that is
    /// probed.
    pub server_name: Option<Name>,
    /// Resume the TLS session of the previous probe, which halves the cost of the handshake, but
    /// the target does not present its certificate. A full handshake, which checks the certificate,
    /// is still made for every third probe, at least once an hour, after any failure, for another address of the target,
    /// after a change of the files, and if a certificate of the chain expires within the hour. With
    /// `false`, every handshake is a full one.
    /// `certificate` checks never resume. Default: true.
    pub resume: bool,
}

impl Default for Spec {
    fn default() -> Self {
        Self {
            ca_file: None,
            insecure_skip_verify: false,
            cert_file: None,
            key_file: None,
            server_name: None,
            resume: true,
        }
    }
}

/// A name or address that a certificate can be issued for.
#[derive(Debug, Clone, PartialEq, Eq, serde::Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct Name(ServerName<'static>);

impl Name {
    #[doc(hidden)]
    pub const fn get(&self) -> &ServerName<'static> {
        &self.0
    }
}

impl Spec {
    /// Reads the files, for one connection that is not a probe.
    #[doc(hidden)]
    pub fn client_config(&self) -> Result<ClientConfig, PrepareError> {
        let client = Client::prepare(self, None)?;
        let material = Material {
            roots: client.verifies.then(|| client.roots.current()),
            identity: client.identity.as_ref().map(Files::current),
        };
        let verifier = Arc::new(Verifier::new(material, Arc::default()));
        let mut config = *client.config;
        config.dangerous().set_certificate_verifier(Arc::<Verifier>::clone(&verifier));
        config.client_auth_cert_resolver = verifier;
        Ok(config)
    }
}

/// The text is not a [`Name`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a server name must be a DNS name or an IP address, without port or brackets")]
pub struct NameError;

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        ServerName::try_from(text).map(|name| Self(name.to_owned())).map_err(|_| NameError)
    }
}

try_from_string!(Name);

/// A certificate or key file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PrepareError {
    /// The file cannot be read.
    #[error("cannot read the PEM file {path}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The file contains no PEM certificate.
    #[error(
        "{path} contains no certificate; it must be PEM, with lines `-----BEGIN CERTIFICATE-----`"
    )]
    Empty {
        /// The file.
        path: PathBuf,
    },
    /// The PEM in the file is broken.
    #[error("the PEM in {path} is invalid: {problem}")]
    Pem {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// A certificate cannot be used as an authority.
    #[error("a certificate in {path} cannot be used as a CA")]
    Authority {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: rustls::Error,
    },
    /// The certificate or the key is missing.
    #[error("`cert_file` and `key_file` must be set together")]
    Pair,
    /// The file contains no private key.
    #[error("{path} contains no private key; it must be unencrypted PEM")]
    Key {
        /// The file.
        path: PathBuf,
    },
    /// The certificate and the key cannot be used together.
    #[error("the certificate in {path} cannot be used with the key in `key_file`")]
    Identity {
        /// The certificate's file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: rustls::Error,
    },
    /// There are no trusted authorities.
    #[error("cannot build the certificate verifier")]
    Verifier(#[source] rustls::client::VerifierBuilderError),
    /// The TLS library rejects its own defaults.
    #[error("cannot set up TLS")]
    Setup(#[source] rustls::Error),
}

/// A connection that is about to have its handshake.
#[derive(Debug)]
pub(super) struct Opening {
    pub(super) stream: TcpStream,
    /// What to send as soon as the handshake has succeeded. It shares a packet with the last message
    /// of that; as one of its own, it would also have to wait until that is acknowledged (RFC 896).
    pub(super) request: Vec<u8>,
}

impl From<TcpStream> for Opening {
    fn from(stream: TcpStream) -> Self {
        Self { stream, request: Vec::new() }
    }
}

/// A prepared TLS client.
pub(super) struct Client {
    /// Each handshake adds its verifier to a copy.
    config: Box<ClientConfig>,
    server_name: Option<ServerName<'static>>,
    roots: Files<Roots>,
    identity: Option<Files<Identity>>,
    verifies: bool,
    resumes: bool,
    libraries: Libraries,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

/// Compares the contents of the files; the rest of the `Spec` is compared by its owner.
impl PartialEq for Client {
    fn eq(&self, other: &Self) -> bool {
        self.server_name == other.server_name
            && self.roots == other.roots
            && self.identity == other.identity
    }
}

/// What a handshake is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The configured target, with our certificate and its session.
    Own,
    /// Another one, with neither.
    Foreign,
}

impl Client {
    /// Reads the files and builds the configuration; `alpn` is the protocol to negotiate.
    pub(super) fn prepare(spec: &Spec, alpn: Option<&[u8]>) -> Result<Self, PrepareError> {
        let roots =
            spec.ca_file.as_deref().map_or_else(|| Ok(Roots::of_system()), Roots::of_file)?;
        let mut config = base_config(rustls::DEFAULT_VERSIONS)?;
        config.alpn_protocols = alpn.map(<[u8]>::to_vec).into_iter().collect();
        Ok(Self {
            config: Box::new(config),
            server_name: spec.server_name.as_ref().map(|name| name.0.clone()),
            roots,
            identity: Identity::of(spec)?,
            verifies: !spec.insecure_skip_verify,
            resumes: spec.resume,
            libraries: Libraries::default(),
        })
    }

    /// Offers these protocols instead (ALPN), in order of preference.
    pub(super) fn offering(mut self, protocols: &[&[u8]]) -> Self {
        self.config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        self
    }

    /// Offers only this version.
    pub(super) fn only(
        mut self,
        version: &'static SupportedProtocolVersion,
    ) -> Result<Self, PrepareError> {
        let alpn_protocols = std::mem::take(&mut self.config.alpn_protocols);
        *self.config = base_config(&[version])?;
        self.config.alpn_protocols = alpn_protocols;
        Ok(self)
    }

    pub(super) fn verifies(&self) -> bool {
        self.verifies
    }

    /// Whether sessions may be resumed.
    pub(super) fn resumes(&self) -> bool {
        self.resumes
    }

    /// Whether the target at this address is known to need more than a [`OneShot`] can do.
    pub(super) fn is_legacy(&self, address: SocketAddr) -> bool {
        let peer = Peer { host: Host::Ip(address.ip()), address: Some(address) };
        self.libraries.known(&peer) == Library::Legacy
    }

    /// Performs the handshake, with the configured server name or else `host`. Presents our
    /// certificate if the target asks for one.
    pub(super) async fn connect(
        &self,
        host: &Host,
        stream: impl Into<Opening>,
        trace: &mut Trace,
    ) -> Result<Stream, Fault> {
        let result = self.shake_hands(host, Role::Own, stream.into(), trace).await;
        result.map_err(|failure| failure.fault)
    }

    /// Performs the handshake with `host` as the server name, whatever is configured, and without
    /// our certificate.
    pub(super) async fn connect_as(
        &self,
        host: &Host,
        stream: impl Into<Opening>,
        trace: &mut Trace,
    ) -> Result<Stream, Fault> {
        let result = self.shake_hands(host, Role::Foreign, stream.into(), trace).await;
        result.map_err(|failure| failure.fault)
    }

    /// Performs a handshake for the sake of the target's certificate. Succeeds once the target has
    /// proved that an acceptable one is its own, even if it then insists on one of ours.
    pub(super) async fn examine(
        &self,
        host: &Host,
        stream: impl Into<Opening>,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        match self.shake_hands(host, Role::Own, stream.into(), trace).await {
            Ok(_) | Err(Failure { is_only_about_us: true, .. }) => Ok(()),
            Err(failure) => Err(failure.fault),
        }
    }

    async fn shake_hands(
        &self,
        host: &Host,
        role: Role,
        opening: Opening,
        trace: &mut Trace,
    ) -> Result<Stream, Failure> {
        let name = if role == Role::Own { self.name(host) } else { server_name(host) };
        let name = name.map_err(|fault| Failure { fault, is_only_about_us: false })?;
        let library =
            self.libraries.choose(&Peer { host: host.clone(), address: trace.peer }, trace);
        let pending = self.begin(host, library, role, trace);
        let result = match library {
            Library::Modern => {
                let Opening { stream, request } = opening;
                let connector = TlsConnector::from(self.config(&pending));
                let stream = connector.connect_with(name, stream, |it| queue(it, &request)).await;
                stream.map(|stream| {
                    pending.succeeded(stream.get_ref().1.handshake_kind(), trace);
                    Stream::modern(stream)
                })
            }
            Library::Legacy => {
                let verifier = Arc::clone(&pending.verifier);
                let protocols = self.config.alpn_protocols.clone();
                let terms = legacy::Terms { name, verifier, protocols };
                Box::pin(legacy::connect(terms, opening)).await.map(Stream::legacy)
            }
        };
        if pending.presented.get().is_some() {
            self.libraries.accepted(&pending.peer, library, trace);
        }
        result.map_err(|error| Failure {
            is_only_about_us: pending.verifier.has_proof()
                && explain::is_about_us(&error, &pending.verifier),
            fault: pending.failed(&error, trace),
        })
    }

    /// The server name that is configured, if any.
    pub(crate) const fn given_name(&self) -> Option<&ServerName<'static>> {
        self.server_name.as_ref()
    }

    /// The configured server name, or else `host`.
    fn name(&self, host: &Host) -> Result<ServerName<'static>, Fault> {
        self.server_name.clone().map_or_else(|| server_name(host), Ok)
    }

    /// Begins a handshake, which resumes the target's session if it may.
    fn begin(&self, host: &Host, library: Library, role: Role, trace: &mut Trace) -> Pending {
        trace.enter(Phase::Tls);
        let presented = trace.expect_certificate();
        let is_own = role == Role::Own;
        let material = Material {
            roots: self.verifies.then(|| self.roots.current()),
            identity: self.identity.as_ref().filter(|_| is_own).map(Files::current),
        };
        let may_resume = self.resumes && is_own && library == Library::Modern;
        let session = trace.session.clone().filter(|_| may_resume);
        let verifier = match &session {
            Some(session) => session.begin(material, trace.peer, Arc::clone(&presented)),
            None => Arc::new(Verifier::new(material, Arc::clone(&presented))),
        };
        let peer = Peer { host: host.clone(), address: trace.peer };
        Pending { peer, library, verifier, session, presented }
    }

    /// The configuration of rustls for a handshake.
    fn config(&self, pending: &Pending) -> Arc<ClientConfig> {
        // Cloning costs less than a thousandth of the handshake.
        let mut config = (*self.config).clone();
        config.dangerous().set_certificate_verifier(Arc::<Verifier>::clone(&pending.verifier));
        config.client_auth_cert_resolver = Arc::<Verifier>::clone(&pending.verifier);
        if let Some(session) = &pending.session {
            config.resumption = Resumption::store(Arc::<Session>::clone(session));
        }
        Arc::new(config)
    }
}

/// A configuration that lacks only the verifier.
fn base_config(
    versions: &[&'static SupportedProtocolVersion],
) -> Result<ClientConfig, PrepareError> {
    let mut config = ClientConfig::builder_with_provider(default_provider())
        .with_protocol_versions(versions)
        .map_err(PrepareError::Setup)?
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// A handshake that has failed.
struct Failure {
    fault: Fault,
    /// Whether nothing was wrong but our own certificate, or its absence.
    is_only_about_us: bool,
}

/// A handshake that has begun.
#[derive(Debug)]
struct Pending {
    peer: Peer,
    library: Library,
    verifier: Arc<Verifier>,
    /// The session that waits for the outcome, if there is one.
    session: Option<Arc<Session>>,
    presented: Presented,
}

impl Pending {
    fn succeeded(&self, kind: Option<HandshakeKind>, trace: &Trace) {
        let Some(session) = &self.session else { return };
        if let Some(known) = session.succeeded(kind, trace.peer, self.presented.get().cloned()) {
            self.presented.get_or_init(|| known);
        }
    }

    fn failed(&self, error: &io::Error, trace: &mut Trace) -> Fault {
        let fault = explain::handshake(error, &self.verifier);
        if self.presented.get().is_some() {
            // What has gone wrong now matters more than what earlier hops have presented.
            trace.earlier_hop = None;
        }
        if self.presented.get().is_none() && fallback::is_refusal(error) {
            let has_them =
                self.session.as_ref().is_some_and(|it| it.is_checked_at(self.peer.address));
            return fallback::refused(&self.peer, self.library, has_them, fault, trace);
        }
        fault
    }
}

/// Gives a new connection a request, which it keeps back until the target is verified.
fn queue(connection: &mut ClientConnection, request: &[u8]) {
    connection.set_buffer_limit(None);
    // Without a limit, this cannot fail.
    drop(connection.writer().write_all(request));
}

/// Checks that HTTP/2 was negotiated, for probes that speak nothing else.
pub(super) fn agrees_on_h2(stream: &Stream) -> Result<(), Fault> {
    if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        return Ok(());
    }
    Err(Fault::new(Reason::TlsOther, format!("{NO_HTTP2}: its TLS does not offer it (ALPN h2)")))
}

fn server_name(host: &Host) -> Result<ServerName<'static>, Fault> {
    match host {
        Host::Ip(ip) => Ok(ServerName::from(*ip)),
        Host::Name(name) => {
            let plain = name.strip_suffix('.').unwrap_or(name);
            ServerName::try_from(plain.to_owned()).map_err(|_| {
                Fault::new(Reason::TlsName, format!("`{name}` cannot be the name in a certificate"))
            })
        }
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, PrepareError> {
    std::fs::read(path).map_err(|source| PrepareError::Read { path: path.to_owned(), source })
}
