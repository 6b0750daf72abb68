//! The client certificate that we present and its key, from PEM files.

use std::{fmt, path::Path, sync::Arc};

use rustls::{
    Error, InconsistentKeys,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};

use rollcall_net::pem::parse_certificates;

use super::{
    PrepareError, Spec,
    defaults::default_provider,
    facts,
    files::{Files, FilesInUse},
};

/// A certificate and its key.
pub(super) struct Identity {
    /// With the chain, our own certificate first.
    pub(super) signer: Arc<CertifiedKey>,
    pub(super) key: PrivateKeyDer<'static>,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").finish_non_exhaustive()
    }
}

/// The key is that of the certificate.
impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        self.signer.cert == other.signer.cert
    }
}

impl Identity {
    /// Reads the files, if they are configured.
    pub(super) fn of(spec: &Spec) -> Result<Option<Files<Self>>, PrepareError> {
        static IN_USE: FilesInUse<Identity> = FilesInUse::new();
        let (cert, key) = match (&spec.cert_file, &spec.key_file) {
            (Some(cert), Some(key)) => (cert.clone(), key.clone()),
            (None, None) => return Ok(None),
            (Some(_), None) | (None, Some(_)) => return Err(PrepareError::Pair),
        };
        IN_USE.read(vec![cert.clone(), key.clone()], move || Self::read(&cert, &key)).map(Some)
    }

    fn read(path: &Path, key_path: &Path) -> Result<Self, PrepareError> {
        let chain = certificates(path, &super::read_file(path)?)?;
        Self::new(chain, path, &super::read_file(key_path)?, key_path)
    }

    /// From a chain and the PEM text of its key. The paths are for errors.
    pub(super) fn new(
        chain: Vec<CertificateDer<'static>>,
        path: &Path,
        key: &[u8],
        key_path: &Path,
    ) -> Result<Self, PrepareError> {
        let key = PrivateKeyDer::from_pem_slice(key)
            .map_err(|_| PrepareError::Key { path: key_path.to_owned() })?;
        let refused = |source| PrepareError::Identity { path: path.to_owned(), source };
        let signer = default_provider().key_provider.load_private_key(key.clone_key());
        let signer = signer.map_err(refused)?;
        // The library's own comparison refuses certificates of version 1, which servers accept.
        let certified = facts::key(&chain[0]).map_err(refused)?;
        if signer.public_key().is_some_and(|own| own != certified.info) {
            return Err(refused(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)));
        }
        Ok(Self { signer: Arc::new(CertifiedKey::new(chain, signer)), key })
    }
}

/// The certificates in a PEM file, at least one.
pub(super) fn certificates(
    path: &Path,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, PrepareError> {
    let certificates = parse_certificates(pem)
        .map_err(|error| PrepareError::Pem { path: path.to_owned(), problem: error.to_string() })?;
    if certificates.is_empty() {
        return Err(PrepareError::Empty { path: path.to_owned() });
    }
    Ok(certificates)
}
