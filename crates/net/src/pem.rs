//! Certificates and keys from PEM files.

use std::{fs, path::Path};

use rustls::pki_types::{
    CertificateDer, PrivateKeyDer,
    pem::{Error, PemObject as _},
};

/// A file that cannot be used. It quotes nothing of the file, which may hold a key.
#[derive(Debug, thiserror::Error)]
#[error("cannot use `{path}`: {reason}")]
pub struct FileError {
    path: String,
    reason: String,
}

impl FileError {
    pub fn new(path: &Path, reason: impl std::fmt::Display) -> Self {
        Self { path: path.display().to_string(), reason: reason.to_string() }
    }
}

fn read(path: &Path) -> Result<Vec<u8>, FileError> {
    fs::read(path).map_err(|error| FileError::new(path, error))
}

/// The certificates in a PEM text; there may be none.
pub fn parse_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    CertificateDer::pem_slice_iter(pem).collect()
}

/// The certificates in a file, at least one.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    certificates_in(path, &read(path)?)
}

/// Like [`certificates`], for a text from that file.
pub fn certificates_in(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, FileError> {
    match parse_certificates(pem) {
        Ok(all) if all.is_empty() => Err(FileError::new(path, "it contains no PEM certificate")),
        Ok(all) => Ok(all),
        Err(_) => Err(FileError::new(path, "its PEM is incomplete or invalid")),
    }
}

/// The first private key in a file.
pub fn key(path: &Path) -> Result<PrivateKeyDer<'static>, FileError> {
    key_in(path, &read(path)?)
}

/// Like [`key`], for a text from that file.
pub fn key_in(path: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, FileError> {
    PrivateKeyDer::from_pem_slice(pem)
        .map_err(|_| FileError::new(path, "it contains no unencrypted PEM private key"))
}

/// The error for a key that rustls does not take with its certificate.
pub fn unfit_key(path: &Path, error: &rustls::Error) -> FileError {
    if matches!(error, rustls::Error::InconsistentKeys(_)) {
        return FileError::new(path, "the key does not belong to the certificate");
    }
    FileError::new(path, error)
}
