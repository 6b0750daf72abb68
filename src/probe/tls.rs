//! TLS for probes: trusted authorities, the handshake, and what its failures mean.
//!
//! A handshake resumes the previous session (`session`) if little can go unnoticed in the short
//! time since, at half the cost; the target does not present its certificate then. At least once an
//! hour, and after any failure, the handshake is a full one. Certificate checks never resume.
//!
//! The contents of the presented certificates are recorded before they are judged. So they are
//! known even if the certificates are rejected, or if the handshake fails or times out after that:
//! each handshake has a verifier (`verify`) that records them.

mod defaults;
mod facts;
mod identity;
mod one_shot;
mod session;
mod starttls;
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
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};

use rustls::{
    CertificateError, ClientConfig, ClientConnection, RootCertStore,
    client::{Resumption, WebPkiServerVerifier},
    crypto::CryptoProvider,
    pki_types::ServerName,
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

pub use self::starttls::Starttls;
use self::{
    defaults::{default_provider, default_roots},
    identity::Identity,
    verify::{Presented, Verifier, is_ca_as_leaf},
};
pub(super) use self::{
    one_shot::OneShot,
    session::{FULL_EVERY, Session},
};
use super::{endpoint::Host, fault::Fault, trace::Trace};
use crate::model::{Phase, Reason};

/// How the target's certificate is checked, and which certificate is presented to the target.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Tls")]
pub struct Spec {
    /// PEM file with the certificates of the authorities to trust instead of the system's; read at
    /// startup and on reload. Default: the system's authorities, or Mozilla's if the system has
    /// none.
    #[schemars(with = "Option<String>")]
    pub ca_file: Option<PathBuf>,
    /// Accept any certificate, regardless of its issuer, name and dates. Its expiry is still
    /// measured. Default: false.
    pub insecure_skip_verify: bool,
    /// PEM file with the client certificate, followed by its intermediate certificates, to present
    /// if the target asks for one; read at startup and on reload. Requires `key_file`. Not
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
    /// is still made at least once an hour, after any failure, for another address of the target,
    /// and if a certificate of the chain expires within the hour. With `false`, every handshake is
    /// a full one. `certificate` checks never resume. Default: true.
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

impl TryFrom<String> for Name {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        text.parse()
    }
}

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
    config: Arc<ClientConfig>,
    /// The same without our certificate, for targets that it is not meant for.
    anonymous: Arc<ClientConfig>,
    verifier: Verifier,
    server_name: Option<ServerName<'static>>,
    /// The contents of [`Spec::ca_file`], so that a changed file makes a different client.
    ca: Option<Vec<u8>>,
    identity: Option<Identity>,
    resumes: bool,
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
            && self.ca == other.ca
            && self.identity == other.identity
    }
}

impl Client {
    /// Reads the files and builds the configuration; `alpn` is the protocol to negotiate.
    pub(super) fn prepare(spec: &Spec, alpn: Option<&[u8]>) -> Result<Self, PrepareError> {
        let provider = default_provider();
        let (roots, ca) = match &spec.ca_file {
            Some(path) => {
                let pem = read_file(path)?;
                (Arc::new(read_roots(path, &pem)?), Some(pem))
            }
            None => (default_roots(), None),
        };
        let verifier = if spec.insecure_skip_verify {
            Verifier::accept_all(Arc::clone(&provider))
        } else {
            let builder = WebPkiServerVerifier::builder_with_provider(
                Arc::clone(&roots),
                Arc::clone(&provider),
            );
            let inner = builder.build().map_err(PrepareError::Verifier)?;
            Verifier::checking(inner, roots, Arc::clone(&provider))
        };
        let build = |identity: Option<&Identity>| {
            let mut config = client_config(&provider, &verifier, identity)?;
            config.resumption = Resumption::disabled();
            config.alpn_protocols = alpn.map(<[u8]>::to_vec).into_iter().collect();
            Ok(Arc::new(config))
        };
        let identity = Identity::read(spec)?;
        let anonymous = build(None)?;
        let config = match &identity {
            Some(identity) => build(Some(identity))?,
            None => Arc::clone(&anonymous),
        };
        let server_name = spec.server_name.as_ref().map(|name| name.0.clone());
        let resumes = spec.resume;
        Ok(Self { config, anonymous, verifier, server_name, ca, identity, resumes })
    }

    /// Offers these protocols instead (ALPN), in order of preference.
    pub(super) fn offering(mut self, protocols: &[&[u8]]) -> Self {
        for config in [&mut self.config, &mut self.anonymous] {
            let protocols = protocols.iter().map(|protocol| protocol.to_vec());
            Arc::make_mut(config).alpn_protocols = protocols.collect();
        }
        self
    }

    /// Whether sessions may be resumed.
    pub(super) fn resumes(&self) -> bool {
        self.resumes
    }

    /// Performs the handshake, with the configured server name or else `host`. Presents our
    /// certificate if the target asks for one.
    pub(super) async fn connect(
        &self,
        host: &Host,
        stream: impl Into<Opening>,
        trace: &mut Trace,
    ) -> Result<TlsStream<TcpStream>, Fault> {
        let name = self.name(host)?;
        let (config, pending) = self.begin(trace);
        let stream = shake_hands(config, name, stream.into()).await?;
        pending.succeeded(stream.get_ref().1, trace);
        Ok(stream)
    }

    /// Performs the handshake with `host` as the server name, whatever is configured, and without
    /// our certificate.
    pub(super) async fn connect_as(
        &self,
        host: &Host,
        stream: impl Into<Opening>,
        trace: &mut Trace,
    ) -> Result<TlsStream<TcpStream>, Fault> {
        let name = server_name(host)?;
        shake_hands(self.begin_full(&self.anonymous, trace), name, stream.into()).await
    }

    /// The configured server name, or else `host`.
    fn name(&self, host: &Host) -> Result<ServerName<'static>, Fault> {
        self.server_name.clone().map_or_else(|| server_name(host), Ok)
    }

    /// The configuration for a handshake that begins now, and resumes the target's session if it may.
    fn begin(&self, trace: &mut Trace) -> (ClientConfig, Pending) {
        let Some(session) = trace.session.clone().filter(|_| self.resumes) else {
            return (self.begin_full(&self.config, trace), Pending(None));
        };
        trace.enter(Phase::Tls);
        let presented = trace.expect_certificate();
        let mut config = (*self.config).clone();
        let verifier = session.begin(&self.verifier, trace.peer, Arc::clone(&presented));
        config.dangerous().set_certificate_verifier(verifier);
        config.resumption = Resumption::store(Arc::<Session>::clone(&session));
        (config, Pending(Some((session, presented))))
    }

    /// The configuration for a full handshake that begins now.
    fn begin_full(&self, config: &ClientConfig, trace: &mut Trace) -> ClientConfig {
        trace.enter(Phase::Tls);
        // Cloning costs less than a thousandth of the handshake.
        let mut config = config.clone();
        let verifier = self.verifier.recording(trace.expect_certificate());
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        config
    }
}

/// The session that waits for the outcome of a handshake, if there is one.
#[derive(Debug)]
struct Pending(Option<(Arc<Session>, Presented)>);

impl Pending {
    fn succeeded(self, connection: &ClientConnection, trace: &Trace) {
        let Some((session, presented)) = self.0 else { return };
        let kind = connection.handshake_kind();
        if let Some(known) = session.succeeded(kind, trace.peer, presented.get().cloned()) {
            presented.get_or_init(|| known);
        }
    }
}

async fn shake_hands(
    config: ClientConfig,
    name: ServerName<'static>,
    Opening { stream, request }: Opening,
) -> Result<TlsStream<TcpStream>, Fault> {
    let connector = TlsConnector::from(Arc::new(config));
    let connecting = connector.connect_with(name, stream, |connection| queue(connection, &request));
    connecting.await.map_err(|error| refused(&error))
}

/// Gives a new connection a request, which it keeps back until the target is verified.
fn queue(connection: &mut ClientConnection, request: &[u8]) {
    connection.set_buffer_limit(None);
    // Without a limit, this cannot fail.
    drop(connection.writer().write_all(request));
}

/// The fault for a TLS error inside an I/O error, if there is one. In TLS 1.3 a server may reject
/// us (for lack of a client certificate) only after the handshake.
pub(super) fn alert(error: &io::Error) -> Option<Fault> {
    error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>())
        .map(|error| Fault::new(Reason::TlsOther, error.to_string()))
}

/// Checks that HTTP/2 was negotiated, for probes that speak nothing else.
pub(super) fn agrees_on_h2(stream: &TlsStream<TcpStream>) -> Result<(), Fault> {
    if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        return Ok(());
    }
    Err(Fault::new(Reason::TlsOther, "the target's TLS does not offer HTTP/2 (ALPN h2)"))
}

fn refused(error: &io::Error) -> Fault {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match tls {
        Some(error) => certificate_fault(error),
        None if error.kind() == io::ErrorKind::UnexpectedEof => Fault::new(
            Reason::ConnectionReset,
            "the target closed the connection during the TLS handshake",
        ),
        None => Fault::exchange(error),
    }
}

fn certificate_fault(error: &rustls::Error) -> Fault {
    let rustls::Error::InvalidCertificate(certificate) = error else {
        return Fault::new(Reason::TlsOther, error.to_string());
    };
    let reason = certificate_reason(certificate);
    let advice = if is_ca_as_leaf(certificate) {
        "it is a CA certificate (CA:TRUE), which a server cannot use; issue one without that flag, \
         or set tls.insecure_skip_verify"
            .to_owned()
    } else if *certificate == CertificateError::UnknownIssuer {
        "its issuer is unknown; add the CA to tls.ca_file".to_owned()
    } else {
        certificate.to_string()
    };
    Fault::new(reason, format!("certificate rejected: {advice}"))
}

fn certificate_reason(error: &CertificateError) -> Reason {
    if matches!(
        error,
        CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. }
    ) {
        Reason::TlsExpired
    } else if matches!(
        error,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
    ) {
        Reason::TlsName
    } else if matches!(
        error,
        CertificateError::UnknownIssuer
            | CertificateError::BadSignature
            | CertificateError::Revoked
            | CertificateError::InvalidPurpose
            | CertificateError::InvalidPurposeContext { .. }
    ) || is_ca_as_leaf(error)
    {
        Reason::TlsUntrusted
    } else {
        Reason::TlsOther
    }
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

fn client_config(
    provider: &Arc<CryptoProvider>,
    verifier: &Verifier,
    identity: Option<&Identity>,
) -> Result<ClientConfig, PrepareError> {
    let builder = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_safe_default_protocol_versions()
        .map_err(PrepareError::Setup)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier.clone()));
    match identity {
        None => Ok(builder.with_no_client_auth()),
        Some(identity) => builder
            .with_client_auth_cert(identity.certificates(), identity.key())
            .map_err(|error| identity.refused(error)),
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, PrepareError> {
    std::fs::read(path).map_err(|source| PrepareError::Read { path: path.to_owned(), source })
}

fn read_roots(path: &Path, pem: &[u8]) -> Result<RootCertStore, PrepareError> {
    let mut roots = RootCertStore::empty();
    for certificate in identity::certificates(path, pem)? {
        roots
            .add(certificate)
            .map_err(|source| PrepareError::Authority { path: path.to_owned(), source })?;
    }
    Ok(roots)
}
