//! TLS 1.2 with ECDHE and a CBC cipher, which rustls does not have, by s2n-tls.
//!
//! The certificate is judged by the same [`Verifier`] as in any other handshake. s2n-tls neither
//! takes a verifier nor shows a certificate that it has not accepted itself, so the server's first
//! messages are held back ([`Tap`]) until the verifier has accepted the certificate in them. Then
//! the library is told to trust just that one, and checks that the server has its key.
//!
//! Sessions are not resumed.

pub(crate) mod flight;

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::{Buf as _, BytesMut};
use rustls::{
    client::danger::ServerCertVerifier as _,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
};
use s2n_tls::{
    callbacks::{VerifyHostNameCallback, WallClock},
    config::{self, Config},
    connection::{Builder, Connection},
    enums::{AlertBehavior, ClientAuthType, Mode},
    error::{Error, ErrorType},
    security::Policy,
};
use s2n_tls_tokio::{TlsConnector, TlsStream};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    net::TcpStream,
};

use rollcall_model::sync::Mutex;

use self::flight::Flight;
use super::{Opening, explain, facts, identity::Identity, verify::Verifier};

/// The library's names for two sets of algorithms. Both have only ECDHE and AES, in TLS 1.2 or
/// later. The second also allows signatures with SHA-1.
const POLICY: &str = "20251114";
const POLICY_UNVERIFIED: &str = "ELBSecurityPolicy-FS-1-2-2019-08";

/// Maximum number of certificates that a server may present.
const MAX_CHAIN: u16 = 32;

pub(super) type Stream = TlsStream<Tap, Steered>;

/// The target has chosen a cipher that the modern library has.
#[derive(Debug, thiserror::Error)]
#[error("the target has changed its TLS ciphers")]
pub(super) struct NotNeeded;

/// What a handshake is to achieve.
#[derive(Debug)]
pub(super) struct Terms {
    pub(super) name: ServerName<'static>,
    pub(super) verifier: Arc<Verifier>,
    pub(super) protocols: Vec<Vec<u8>>,
}

/// What the [`Tap`] has found out during the handshake.
#[derive(Default)]
struct Findings {
    /// The certificate that the verifier has accepted.
    accepted: Option<CertificateDer<'static>>,
    /// The configuration that trusts it, until the connection has taken it.
    config: Option<Config>,
    /// Why the handshake must fail. The library drops the errors of its stream.
    error: Option<io::Error>,
}

type SharedFindings = Arc<Mutex<Findings>>;

/// Performs the handshake and sends the request.
pub(super) async fn connect(terms: Terms, opening: Opening) -> io::Result<Stream> {
    let Opening { stream: socket, request } = opening;
    // The library writes each message by itself.
    drop(socket.set_nodelay(true));
    let shared = SharedFindings::default();
    let config = terms.config()?.build()?;
    let connector = TlsConnector::new(Start { config, shared: Arc::clone(&shared) });
    // No name is sent for an address.
    let name = if let ServerName::DnsName(name) = &terms.name { name.as_ref() } else { "" };
    let (name, verifier) = (name.to_owned(), Arc::clone(&terms.verifier));
    let waiting = Some(Box::new((Flight::default(), terms, Arc::clone(&shared))));
    let result = connector.connect(&name, Tap { socket, held: BytesMut::new(), waiting }).await;
    let Findings { accepted, error, .. } = std::mem::take(&mut *shared.lock());
    if let Some(error) = error {
        return Err(error);
    }
    let mut stream = result.inspect_err(|error| {
        // The library reads on only after it has verified the server's signature.
        let is_later = matches!(
            error.kind(),
            ErrorType::Alert | ErrorType::ConnectionClosed | ErrorType::IOError
        );
        if is_later && accepted.is_some() {
            verifier.note_proof();
        }
    })?;
    if !is_with(stream.as_ref(), accepted.as_deref())? {
        return Err(explain::plain("the target presented two different certificates"));
    }
    stream.write_all(&request).await?;
    Ok(stream)
}

/// Whether the library has authenticated the server by this certificate.
fn is_with(connection: &Connection, accepted: Option<&[u8]>) -> Result<bool, Error> {
    let chain = connection.peer_cert_chain()?;
    let Some(own) = chain.iter().next().transpose()? else { return Ok(false) };
    Ok(Some(own.der()?) == accepted)
}

impl Terms {
    /// A configuration that trusts nobody.
    fn config(&self) -> Result<config::Builder, Error> {
        let policy = if self.verifier.is_checking() { POLICY } else { POLICY_UNVERIFIED };
        let mut config = Config::builder();
        config
            .with_system_certs(false)?
            .set_security_policy(&Policy::from_version(policy)?)?
            .set_application_protocol_preference(&self.protocols)?
            .set_client_auth_type(ClientAuthType::Optional)?
            .set_alert_behavior(AlertBehavior::IgnoreWarnings)?
            // Otherwise every failure would be reported as a timeout.
            .set_max_blinding_delay(0)?;
        Ok(config)
    }

    /// Judges the server's certificate; returns it, and a configuration that trusts only it.
    fn accept(&self, flight: &Flight) -> io::Result<(CertificateDer<'static>, Config)> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let none = || invalid(rustls::Error::NoCertificatesPresented);
        let (own, others) = flight.chain.split_first().ok_or_else(none)?;
        let verified =
            self.verifier.verify_server_cert(own, others, &self.name, &[], UnixTime::now());
        verified.map_err(invalid)?;
        // The library would verify a signature with it; rustls does not.
        if self.verifier.is_checking() && facts::key(own).map_err(invalid)?.is_unusable {
            return Err(invalid(rustls::CertificateError::BadSignature.into()));
        }
        let mut config = self.config()?;
        config
            .trust_pem(pem("CERTIFICATE", own).as_bytes())?
            .set_max_cert_chain_depth(MAX_CHAIN)?
            // Name, dates and purpose are the verifier's to judge.
            .set_verify_host_callback(AnyName)?
            .set_wall_clock(At(facts::time_when_valid(own, others)))?
            .disable_x509_intent_verification()?;
        if flight.asks_for_certificate
            && let Some(identity) = self.verifier.note_request()
        {
            present(identity, &mut config)?;
        }
        Ok((own.clone(), config.build()?))
    }
}

fn present(identity: &Identity, config: &mut config::Builder) -> Result<(), Error> {
    let chain: String = identity.signer.cert.iter().map(|der| pem("CERTIFICATE", der)).collect();
    let label = if let PrivateKeyDer::Pkcs1(_) = identity.key {
        "RSA PRIVATE KEY"
    } else if let PrivateKeyDer::Sec1(_) = identity.key {
        "EC PRIVATE KEY"
    } else {
        "PRIVATE KEY"
    };
    config.load_pem(chain.as_bytes(), pem(label, identity.key.secret_der()).as_bytes()).map(drop)
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

struct AnyName;

impl VerifyHostNameCallback for AnyName {
    fn verify_host_name(&self, _: &str) -> bool {
        true
    }
}

/// A clock that stands at this time since 1970.
struct At(Duration);

impl WallClock for At {
    fn get_time_since_epoch(&self) -> Duration {
        self.0
    }
}

/// Makes a [`Steered`] connection.
#[derive(Clone)]
struct Start {
    config: Config,
    shared: SharedFindings,
}

impl Builder for Start {
    type Output = Steered;

    fn build_connection(&self, mode: Mode) -> Result<Steered, Error> {
        let connection = self.config.build_connection(mode)?;
        Ok(Steered { connection, shared: Some(Arc::clone(&self.shared)) })
    }
}

/// A connection that takes over the configuration from the [`Tap`] before it is next driven.
pub(super) struct Steered {
    connection: Connection,
    /// `None` once it has.
    shared: Option<SharedFindings>,
}

impl AsRef<Connection> for Steered {
    fn as_ref(&self) -> &Connection {
        &self.connection
    }
}

impl AsMut<Connection> for Steered {
    fn as_mut(&mut self) -> &mut Connection {
        let config = self.shared.as_ref().and_then(|shared| shared.lock().config.take());
        if let Some(config) = config
            && let Some(shared) = self.shared.take()
            && let Err(error) = self.connection.set_config(config)
        {
            shared.lock().error = Some(error.into());
        }
        &mut self.connection
    }
}

/// A socket that holds back the server's first flight until its certificate is accepted.
pub(super) struct Tap {
    socket: TcpStream,
    held: BytesMut,
    /// `None` once the flight is complete.
    waiting: Option<Box<(Flight, Terms, SharedFindings)>>,
}

impl Tap {
    pub(super) const fn socket(&self) -> &TcpStream {
        &self.socket
    }

    fn poll_flight(&mut self, flight: &mut Flight, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut room = [0; 4096];
        while !flight.advance(&self.held)? {
            let mut read = ReadBuf::new(&mut room);
            ready!(Pin::new(&mut self.socket).poll_read(cx, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
            self.held.extend_from_slice(read.filled());
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Tap {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(mut waiting) = self.waiting.take() {
            let (flight, terms, shared) = &mut *waiting;
            let Poll::Ready(read) = self.poll_flight(flight, cx) else {
                self.waiting = Some(waiting);
                return Poll::Pending;
            };
            let accepted = read.and_then(|()| terms.accept(flight));
            let findings = &mut *shared.lock();
            return match accepted {
                Ok((own, config)) => {
                    (findings.accepted, findings.config) = (Some(own), Some(config));
                    // The library must return before its configuration can be changed.
                    cx.waker().wake_by_ref();
                    Poll::Pending
                }
                // As the end of the stream: the library would take an error for whatever `errno` says.
                Err(error) => {
                    findings.error = Some(error);
                    self.held.clear();
                    Poll::Ready(Ok(()))
                }
            };
        }
        if self.held.is_empty() {
            return Pin::new(&mut self.socket).poll_read(cx, buf);
        }
        let length = self.held.len().min(buf.remaining());
        buf.put_slice(&self.held[..length]);
        self.held.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tap {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
