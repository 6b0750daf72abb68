//! The authorities to trust: those in a file, or the system's.

use std::{
    env,
    path::{Path, PathBuf},
};

use rustls::{RootCertStore, pki_types::CertificateDer};

use super::pem::FileError;

/// Where Linux distributions keep their authorities; `rustls_native_certs` does not tell which of
/// them it reads.
const SYSTEM: &[&str] = &[
    "/etc/ssl/certs",
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
    "/etc/pki/tls/certs",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
];

/// The certificates that were read from a file, as authorities to trust.
pub fn of_file(
    path: &Path,
    certificates: Vec<CertificateDer<'static>>,
) -> Result<RootCertStore, FileError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).map_err(|error| FileError::new(path, error))?;
    }
    Ok(roots)
}

/// The system's, or Mozilla's if the system has none, as in the container image.
pub fn of_system() -> RootCertStore {
    let system = system_certificates();
    if system.is_empty() {
        return of_mozilla();
    }
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system);
    roots
}

pub fn of_mozilla() -> RootCertStore {
    webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect()
}

pub fn system_certificates() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// The files and folders in which a change may alter [`system_certificates`].
pub fn system_paths() -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(env::var_os("SSL_CERT_FILE").map(PathBuf::from));
    paths.extend(env::var_os("SSL_CERT_DIR").iter().flat_map(env::split_paths));
    if paths.is_empty() { SYSTEM.iter().map(PathBuf::from).collect() } else { paths }
}
