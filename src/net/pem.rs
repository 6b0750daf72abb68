//! Certificates and keys from PEM files, for the listeners and for the command line's client.

use std::{fs, path::Path};

use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};

/// A file that cannot be used. It quotes nothing of the file, which may hold a key.
#[derive(Debug, thiserror::Error)]
#[error("cannot use `{path}`: {reason}")]
pub(crate) struct FileError {
    path: String,
    reason: String,
}

impl FileError {
    pub(crate) fn new(path: &Path, reason: impl std::fmt::Display) -> Self {
        Self { path: path.display().to_string(), reason: reason.to_string() }
    }
}

fn read(path: &Path) -> Result<Vec<u8>, FileError> {
    fs::read(path).map_err(|error| FileError::new(path, error))
}

/// The certificates in a file, at least one.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    match all {
        Ok(all) if all.is_empty() => Err(FileError::new(path, "it contains no PEM certificate")),
        Ok(all) => Ok(all),
        Err(_) => Err(FileError::new(path, "its PEM is incomplete or invalid")),
    }
}

/// The first private key in a file.
pub(crate) fn key(path: &Path) -> Result<PrivateKeyDer<'static>, FileError> {
    PrivateKeyDer::from_pem_slice(&read(path)?)
        .map_err(|_| FileError::new(path, "it contains no unencrypted PEM private key"))
}

/// The certificates that were read from a file, as authorities to trust.
pub(crate) fn authorities(
    path: &Path,
    certificates: Vec<CertificateDer<'static>>,
) -> Result<RootCertStore, FileError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).map_err(|error| FileError::new(path, error))?;
    }
    Ok(roots)
}

/// The error for a key that rustls does not take with its certificate.
pub(crate) fn unfit_key(path: &Path, error: &rustls::Error) -> FileError {
    if matches!(error, rustls::Error::InconsistentKeys(_)) {
        return FileError::new(path, "the key does not belong to the certificate");
    }
    FileError::new(path, error)
}
