//! Connections, with or without TLS.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use rustls::{
    ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
};

use crate::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const TCP_KEEP_ALIVE: Duration = Duration::from_secs(30);

/// Settings of TLS. By default, the system's authorities are trusted. Files are PEM, and are read once.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Tls {
    ca_file: Option<PathBuf>,
    identity: Option<(PathBuf, PathBuf)>,
    server_name: Option<String>,
}

impl Tls {
    /// Trusts only the authorities in this file.
    pub fn ca_file(self, file: impl Into<PathBuf>) -> Self {
        Self { ca_file: Some(file.into()), ..self }
    }

    /// Presents this client certificate.
    pub fn identity(self, cert_file: impl Into<PathBuf>, key_file: impl Into<PathBuf>) -> Self {
        Self { identity: Some((cert_file.into(), key_file.into())), ..self }
    }

    /// Expects this name in the server's certificate, instead of the host that is connected to.
    pub fn server_name(self, name: impl Into<String>) -> Self {
        Self { server_name: Some(name.into()), ..self }
    }

    /// Reads the files.
    pub(crate) fn load(&self) -> Result<Dialer, Error> {
        let mut roots = RootCertStore::empty();
        if let Some(file) = &self.ca_file {
            for certificate in certificates(file)? {
                roots.add(certificate).map_err(|error| unusable(file, &error))?;
            }
        } else {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let builder = config().with_root_certificates(roots);
        let config = match &self.identity {
            Some((cert, key)) => {
                let secret =
                    PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(key, &error))?;
                let config = builder.with_client_auth_cert(certificates(cert)?, secret);
                config.map_err(|error| unusable(key, &error))?
            }
            None => builder.with_no_client_auth(),
        };
        let name = self.server_name.clone().map(ServerName::try_from).transpose();
        let name = name.map_err(|error| Error::Config(format!("server name: {error}")))?;
        Ok(Dialer { config, name })
    }
}

fn config() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    let all = all.map_err(|error| unusable(file, &error))?;
    if all.is_empty() { Err(unusable(file, &"it holds no certificate")) } else { Ok(all) }
}

fn unusable(file: &Path, reason: &dyn std::fmt::Display) -> Error {
    Error::Config(format!("cannot use {}: {reason}", file.display()))
}

pub(crate) type Connector = HttpsConnector<HttpConnector>;

/// Settings of TLS with their files read.
#[derive(Debug)]
pub(crate) struct Dialer {
    config: ClientConfig,
    name: Option<ServerName<'static>>,
}

impl Dialer {
    /// For `http://` only: it trusts nobody.
    pub(crate) fn plain() -> Self {
        let config = config().with_root_certificates(RootCertStore::empty()).with_no_client_auth();
        Self { config, name: None }
    }

    pub(crate) fn connector(self, is_http1: bool) -> Connector {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        tcp.set_keepalive(Some(TCP_KEEP_ALIVE));
        let mut builder = HttpsConnectorBuilder::new().with_tls_config(self.config).https_or_http();
        if let Some(name) = self.name {
            builder = builder.with_server_name_resolver(FixedServerNameResolver::new(name));
        }
        if is_http1 {
            builder.enable_http1().wrap_connector(tcp)
        } else {
            builder.enable_http2().wrap_connector(tcp)
        }
    }
}
