//! Turns the files of `tls` into configurations for rustls.

use std::{path::Path, sync::Arc};

use rustls::{
    ServerConfig,
    crypto::CryptoProvider,
    pki_types::CertificateDer,
    server::{NoServerSessionStorage, WebPkiClientVerifier, danger::ClientCertVerifier},
};
use x509_parser::parse_x509_certificate;

use rollcall_net::{
    pem::{self, FileError},
    roots,
};

use super::{Config, Terms};

const CERT: &str = "cert_file";
const KEY: &str = "key_file";
const CLIENT_CA: &str = "client_ca_file";

/// A file of `tls` that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("`tls.{setting}`: {error}")]
pub struct LoadError {
    /// The key that names the file.
    pub(crate) setting: &'static str,
    error: FileError,
}

fn blame(setting: &'static str) -> impl Fn(FileError) -> LoadError {
    move |error| LoadError { setting, error }
}

/// What the files held at one moment.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) http1: Arc<ServerConfig>,
    pub(super) http2: Arc<ServerConfig>,
    /// Like `http1`, but asks for no client certificate.
    pub(super) anonymous: Arc<ServerConfig>,
    /// For each setting with certificates, the first of them to expire.
    pub(super) expiries: Vec<(&'static str, Expiry)>,
    pub(super) terms: Terms,
}

/// When a certificate expires, in seconds since the Unix epoch, and its lifetime in seconds.
pub(super) type Expiry = (i64, i64);

impl Loaded {
    pub(super) fn read(config: &Config, terms: &Terms) -> Result<Self, LoadError> {
        let provider = Arc::clone(&terms.provider);
        let inline = |setting: &str| terms.inline.get(setting).map(String::as_bytes);
        let (chain, expiry) = dated(&config.cert_file, inline(CERT)).map_err(blame(CERT))?;
        let key = match inline(KEY) {
            Some(text) => pem::key_in(&config.key_file, text),
            None => regular(&config.key_file).and_then(pem::key),
        };
        let key = key.map_err(blame(KEY))?;
        let mut expiries = vec![(CERT, expiry)];
        let verifier = match &config.client_ca_file {
            Some(path) => {
                let (authorities, expiry) =
                    dated(path, inline(CLIENT_CA)).map_err(blame(CLIENT_CA))?;
                expiries.push((CLIENT_CA, expiry));
                let is_required = config.require_client_cert.unwrap_or(true);
                verifier(path, authorities, is_required, &provider).map_err(blame(CLIENT_CA))?
            }
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&terms.versions)
            .expect("the terms have a curve, and cipher suites for their versions");
        let mut server = builder
            .clone()
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key)
            .map_err(|error| blame(KEY)(pem::unfit_key(&config.key_file, &error)))?;
        let own = Arc::clone(&server.cert_resolver);
        let anonymous = builder.with_no_client_auth().with_cert_resolver(own);
        if config.client_ca_file.is_some() {
            // A resumed session is not verified again, and would outlive the client's certificate.
            server.session_storage = Arc::new(NoServerSessionStorage {});
            server.send_tls13_tickets = 0;
        }
        let offering = |mut server: ServerConfig, protocols: &[&str]| {
            server.alpn_protocols = protocols.iter().map(|name| name.as_bytes().into()).collect();
            Arc::new(server)
        };
        let [http1, anonymous] =
            [server.clone(), anonymous].map(|it| offering(it, &["http/1.1", "http/1.0"]));
        let http2 = offering(server, &["h2"]);
        Ok(Self { http1, http2, anonymous, expiries, terms: terms.clone() })
    }
}

/// Refuses a pipe, which could not be read again.
fn regular(path: &Path) -> Result<&Path, FileError> {
    if path.exists() && !path.is_file() {
        return Err(FileError::new(path, "it is not a regular file"));
    }
    Ok(path)
}

/// The certificates in a file or in the text that stands for it, and when the first of them expires.
fn dated(
    path: &Path,
    text: Option<&[u8]>,
) -> Result<(Vec<CertificateDer<'static>>, Expiry), FileError> {
    let certificates = match text {
        Some(text) => pem::certificates_in(path, text)?,
        None => pem::certificates(regular(path)?)?,
    };
    let mut first = (i64::MAX, 0);
    for certificate in &certificates {
        let (_, parsed) = parse_x509_certificate(certificate)
            .map_err(|_| FileError::new(path, "a certificate in it is not valid X.509"))?;
        let expiry = parsed.validity().not_after.timestamp();
        first = first.min((expiry, expiry - parsed.validity().not_before.timestamp()));
    }
    Ok((certificates, first))
}

fn verifier(
    path: &Path,
    authorities: Vec<CertificateDer<'static>>,
    is_required: bool,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, FileError> {
    let roots = Arc::new(roots::of_file(path, authorities)?);
    let builder = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(provider));
    let builder = if is_required { builder } else { builder.allow_unauthenticated() };
    builder.build().map_err(|error| FileError::new(path, error))
}
