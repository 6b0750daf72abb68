//! Verifies certificates, and records their contents whatever the verdict. Presents ours on request.
//!
//! Even with `insecure_skip_verify`, the target must prove that it has its certificate's key,
//! unless that is an RSA key outside 2,048 to 8,192 bits. A `certificate` check needs no client
//! certificate, even if the target demands one.

use std::{
    cell::Cell,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        ResolvesClientCert,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
    sign::CertifiedKey,
};
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity, VerifiedPath};

use rollcall_model::{Certificate, Validity, clock::Timestamp, sync::Mutex};

use super::{algorithms::SIGNATURES, chain::Chain, facts, identity::Identity, roots::Roots};

/// Where the certificate presented in a handshake is stored.
pub(super) type Presented = Arc<OnceLock<Arc<Chain>>>;

/// What the files of a client say at one time.
#[derive(Debug, Clone)]
pub(super) struct Material {
    /// `None` if any certificate is accepted.
    pub(super) roots: Option<Arc<Roots>>,
    pub(super) identity: Option<Arc<Identity>>,
}

/// Verifies certificates, or accepts any; the signature of the handshake is verified either way.
/// Serves the handshakes of one target, one after another.
#[derive(Debug)]
pub(super) struct Verifier {
    material: Material,
    /// For the current handshake, like the rest.
    presented: Mutex<Presented>,
    /// Whether the target has asked for our certificate.
    was_asked: AtomicBool,
    /// Whether the target has proved that it has the key of an accepted certificate.
    has_proof: AtomicBool,
}

impl Verifier {
    /// The certificate of its first handshake is stored in `presented`.
    pub(super) fn new(material: Material, presented: Presented) -> Self {
        let (was_asked, has_proof) = (AtomicBool::new(false), AtomicBool::new(false));
        Self { material, presented: Mutex::new(presented), was_asked, has_proof }
    }

    /// Begins another handshake, whose certificate is stored in `presented`.
    pub(super) fn record(&self, presented: Presented) {
        *self.presented.lock() = presented;
        self.was_asked.store(false, Relaxed);
        self.has_proof.store(false, Relaxed);
    }

    /// Whether no file was read again between its making and that of `material`.
    pub(super) fn is_of(&self, material: &Material) -> bool {
        let addresses = |Material { roots, identity }: &Material| {
            (roots.as_ref().map(Arc::as_ptr), identity.as_ref().map(Arc::as_ptr))
        };
        addresses(&self.material) == addresses(material)
    }

    pub(super) const fn is_checking(&self) -> bool {
        self.material.roots.is_some()
    }

    pub(super) fn identity(&self) -> Option<&Identity> {
        self.material.identity.as_deref()
    }

    /// Notes that the target asks for our certificate, and returns it.
    pub(super) fn note_request(&self) -> Option<&Identity> {
        self.was_asked.store(true, Relaxed);
        self.identity()
    }

    pub(super) fn was_asked(&self) -> bool {
        self.was_asked.load(Relaxed)
    }

    /// What the target has presented in the current handshake.
    pub(super) fn chain(&self) -> Option<Arc<Chain>> {
        self.presented.lock().get().cloned()
    }

    pub(super) fn note_proof(&self) {
        self.has_proof.store(true, Relaxed);
    }

    pub(super) fn has_proof(&self) -> bool {
        self.has_proof.load(Relaxed)
    }

    /// The verdict on the handshake's signature, given that of the library. The library refuses to
    /// take the key from some certificates that must be accepted if none is verified.
    fn conclude(
        &self,
        verdict: Result<HandshakeSignatureValid, Error>,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let verdict = match verdict {
            Err(Error::InvalidCertificate(_)) if !self.is_checking() => {
                verify_by_key(message, certificate, signed)
            }
            verdict => verdict,
        };
        verdict.inspect(|_| self.note_proof())
    }
}

/// Verifies a signature with the key of a certificate, whatever else that says.
fn verify_by_key(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = facts::key(certificate)?;
    let entity =
        RawPublicKeyEntity::try_from(&key.info).map_err(|_| CertificateError::BadEncoding)?;
    let schemes = SIGNATURES.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
    // Anybody may present a certificate that nobody verifies, so a signature that cannot be checked
    // takes away no security.
    let is_valid = key.is_unusable
        || algorithms.any(|it| entity.verify_signature(*it, message, signed.signature()).is_ok());
    if is_valid {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// The cause of an error that rustls has no name for.
pub(super) fn cause_of(error: &CertificateError) -> Option<&webpki::Error> {
    let CertificateError::Other(other) = error else { return None };
    other.0.downcast_ref()
}

/// Whether the error is that of an authority's certificate presented by a server.
pub(super) fn is_ca_as_leaf(error: &CertificateError) -> bool {
    matches!(cause_of(error), Some(webpki::Error::CaUsedAsEndEntity))
}

pub(super) fn timestamp(time: UnixTime) -> Timestamp {
    Timestamp::from_seconds(i64::try_from(time.as_secs()).unwrap_or(i64::MAX))
}

/// Whether a certificate is itself trusted as an authority, whoever has issued it. The server then
/// proves in the handshake that it has the authority's key.
fn is_one_of(roots: &RootCertStore, certificate: &CertificateDer<'_>) -> bool {
    let mut own = RootCertStore::empty();
    own.add(certificate.clone().into_owned()).is_ok()
        && own.roots.iter().all(|own| roots.roots.contains(own))
}

/// Checks what remains to be checked of a certificate that is trusted itself: its name and dates.
fn judge_itself(certificate: &Certificate, now: UnixTime) -> Result<(), Error> {
    let now = timestamp(now);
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

/// Verifies the paths from a certificate to the authorities. Returns what expires first on the one that
/// lasts longest, which clients go on using when the others have ended; `None` if there is none.
fn verified_path(
    own: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    roots: &Roots,
    now: UnixTime,
) -> Option<Validity> {
    let (leaf, entity) = (facts::validity_of(own)?, EndEntityCert::try_from(own).ok()?);
    let best = Cell::new(None::<Validity>);
    let consider = |path: &VerifiedPath<'_>| {
        let between =
            path.intermediate_certificates().filter_map(|it| facts::validity_of(&it.der()));
        let first = between.chain(roots.validity(path.anchor())).fold(leaf, facts::sooner);
        best.set(best.get().filter(|best| best.expiry >= first.expiry).or(Some(first)));
        // An error makes the library look for another path, within its budget.
        if first == leaf { Ok(()) } else { Err(webpki::Error::UnknownIssuer) }
    };
    let (all, usage) = (SIGNATURES.all, KeyUsage::server_auth());
    let anchors = &roots.0.roots;
    drop(entity.verify_for_usage(all, anchors, others, now, usage, None, Some(&consider)));
    best.get()
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let roots = self.material.roots.as_deref();
        let path = roots.and_then(|roots| verified_path(end_entity, intermediates, roots, now));
        let facts = facts::of(end_entity, intermediates, server_name, path).map(Arc::new);
        if let Some(facts) = &facts {
            let presented = self.presented.lock();
            presented.get_or_init(|| Arc::clone(facts));
        }
        let Some(Roots(roots, _)) = roots else {
            return Ok(ServerCertVerified::assertion());
        };
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let all = SIGNATURES.all;
        let trusted = match path {
            Some(_) => Ok(()),
            // Only this tells what is wrong in the terms of rustls.
            None => {
                verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all)
            }
        };
        let verified = trusted
            .and_then(|()| verify_server_name(&parsed, server_name))
            .map(|()| ServerCertVerified::assertion());
        match (&verified, facts) {
            (Err(Error::InvalidCertificate(error)), Some(facts))
                if (is_ca_as_leaf(error) || *error == CertificateError::UnknownIssuer)
                    && is_one_of(roots, end_entity) =>
            {
                judge_itself(&facts.certificate, now).map(|()| ServerCertVerified::assertion())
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
        self.conclude(verify_tls12_signature(message, cert, dss, &SIGNATURES), message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.conclude(verify_tls13_signature(message, cert, dss, &SIGNATURES), message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        SIGNATURES.supported_schemes()
    }
}

impl ResolvesClientCert for Verifier {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.note_request().map(|identity| Arc::clone(&identity.signer))
    }

    fn has_certs(&self) -> bool {
        self.identity().is_some()
    }
}
