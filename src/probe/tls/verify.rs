//! Verifies certificates, and records their contents before judging them.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use super::facts;
use crate::model::{Certificate, clock::Timestamp};

/// Where the certificate presented in a handshake is stored.
pub(super) type Presented = Arc<OnceLock<Arc<Certificate>>>;

/// Verifies certificates, or accepts any; the signature of the handshake is verified either way.
#[derive(Debug, Clone)]
pub(super) struct Verifier {
    inner: Option<(Arc<WebPkiServerVerifier>, Arc<RootCertStore>)>,
    provider: Arc<CryptoProvider>,
    /// For the current handshake.
    presented: Arc<Mutex<Presented>>,
}

impl Verifier {
    pub(super) fn checking(
        inner: Arc<WebPkiServerVerifier>,
        roots: Arc<RootCertStore>,
        provider: Arc<CryptoProvider>,
    ) -> Self {
        Self { inner: Some((inner, roots)), provider, presented: Arc::default() }
    }

    pub(super) fn accept_all(provider: Arc<CryptoProvider>) -> Self {
        Self { inner: None, provider, presented: Arc::default() }
    }

    /// A copy for the handshakes of one target; the certificate of the first is stored in
    /// `presented`.
    pub(super) fn recording(&self, presented: Presented) -> Self {
        Self { presented: Arc::new(Mutex::new(presented)), ..self.clone() }
    }

    /// Sets where the certificate of the next handshake is stored.
    pub(super) fn record(&self, presented: Presented) {
        *self.presented.lock().unwrap_or_else(PoisonError::into_inner) = presented;
    }
}

/// Whether the error is that of an authority's certificate presented by a server.
pub(super) fn is_ca_as_leaf(error: &CertificateError) -> bool {
    // The error's type belongs to an internal crate of rustls, so only its text can be compared.
    let CertificateError::Other(other) = error else { return false };
    other.to_string().contains("CaUsedAsEndEntity")
}

/// Whether a certificate is itself trusted as an authority, as self-signed ones are. The server then
/// proves in the handshake that it has the authority's key.
fn is_one_of(roots: &RootCertStore, certificate: &CertificateDer<'_>) -> bool {
    let mut own = RootCertStore::empty();
    own.add(certificate.clone().into_owned()).is_ok()
        && own.roots.iter().all(|own| roots.roots.contains(own))
}

/// Checks what remains to be checked of a certificate that is trusted itself: its name and dates.
fn judge_itself(certificate: &Certificate, now: UnixTime) -> Result<(), Error> {
    let now = Timestamp::from_seconds(i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
    let problem = if now < certificate.start {
        CertificateError::NotValidYet
    } else if now > certificate.expiry {
        CertificateError::Expired
    } else if !certificate.is_for_name {
        CertificateError::NotValidForName
    } else {
        return Ok(());
    };
    Err(problem.into())
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let facts = facts::of(end_entity, intermediates, server_name).map(Arc::new);
        if let Some(facts) = &facts {
            let presented = self.presented.lock().unwrap_or_else(PoisonError::into_inner);
            presented.get_or_init(|| Arc::clone(facts));
        }
        let Some((inner, roots)) = &self.inner else { return Ok(ServerCertVerified::assertion()) };
        let verified =
            inner.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now);
        match (&verified, facts) {
            (Err(Error::InvalidCertificate(error)), Some(facts))
                if is_ca_as_leaf(error) && is_one_of(roots, end_entity) =>
            {
                judge_itself(&facts, now).map(|()| ServerCertVerified::assertion())
            }
            _ => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, cert, dss, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, cert, dss, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
