//! TLS on the listeners: its settings, certificates that follow their files, and the handshake.
//!
//! Each handshake uses what the files held at most a second ago. Established connections are not
//! affected by a change.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use prometheus::IntCounter;
use rustls::ServerConfig;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use rollcall_model::section::{Flaw, Section, flaws};
use rollcall_net::watched::Watched;
use rollcall_runtime::{
    housekeeping,
    metrics::{self, tls::Tls as Metrics},
};

use self::loaded::Loaded;

mod loaded;
mod names;
mod terms;

pub use self::terms::Terms;
pub(crate) use self::{loaded::LoadError, names::ClientNames};

/// How long a client may take for the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a client whose handshake has failed is given to read why.
const LINGER: Duration = Duration::from_secs(1);

/// How often the files are looked at while nobody connects.
const REFRESH: Duration = Duration::from_secs(1);

/// TLS on the HTTP, gRPC and metrics listeners. Changes to the files take effect within a second,
/// without a reload. `/-/healthy` and `/-/ready` are also answered without TLS.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ServerTls")]
pub struct Config {
    /// PEM file with the daemon's certificate, followed by its intermediate certificates.
    #[schemars(with = "String")]
    pub cert_file: PathBuf,
    /// PEM file with the unencrypted private key for `cert_file`.
    #[schemars(with = "String")]
    pub key_file: PathBuf,
    /// PEM file with the authorities that issue client certificates; turns on mutual TLS. Default:
    /// none, and clients are not asked for a certificate.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    pub client_ca_file: Option<PathBuf>,
    /// Whether to refuse clients without a certificate. With `false`, only a certificate that is
    /// presented must be valid. Default: true if `client_ca_file` is set.
    #[serde(default)]
    pub require_client_cert: Option<bool>,
    /// The listeners that use TLS: any of `http`, `grpc` and `metrics`. Default: all three.
    #[serde(default)]
    pub listeners: Option<Vec<Port>>,
}

/// A listener that can use TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Port {
    /// `listen.http`.
    Http,
    /// `listen.grpc`.
    Grpc,
    /// `listen.metrics`.
    Metrics,
}

impl Config {
    /// Whether a listener uses TLS.
    #[doc(hidden)]
    pub fn covers(&self, port: Port) -> bool {
        self.listeners.as_ref().is_none_or(|listeners| listeners.contains(&port))
    }

    /// Checks that the files can be used. Blocks.
    pub(crate) fn check(&self) -> Result<(), LoadError> {
        Loaded::read(self, &Terms::default()).map(drop)
    }
}

/// The daemon's certificate and its clients' authorities, as their files hold them.
#[derive(Debug, Clone)]
pub struct Certificates {
    config: Config,
    files: Arc<Watched<Loaded>>,
    metrics: Metrics,
}

impl Certificates {
    /// Reads the files, and adds the metrics of TLS to the daemon's. Blocks.
    pub fn load(config: &Config, metrics: &metrics::Daemon) -> Result<Self, LoadError> {
        Self::load_with(config, Terms::default(), metrics)
    }

    /// Like [`Certificates::load`], with further restrictions.
    pub fn load_with(
        config: &Config,
        terms: Terms,
        metrics: &metrics::Daemon,
    ) -> Result<Self, LoadError> {
        let paths = [&config.cert_file, &config.key_file].into_iter();
        let paths = paths.chain(&config.client_ca_file).cloned().collect();
        let own = config.clone();
        let files = Arc::new(Watched::new(paths, move || Loaded::read(&own, &terms))?);
        let loaded = Self { config: config.clone(), files, metrics: Metrics::register(metrics) };
        loaded.measure();
        Ok(loaded)
    }

    /// The server side of a listener's handshakes, if it uses TLS.
    pub fn acceptor(&self, port: Port) -> Option<Acceptor> {
        self.config.covers(port).then(|| Acceptor {
            files: Arc::clone(&self.files),
            port,
            is_anonymous: false,
            failures: self.metrics.handshake_failures.clone(),
        })
    }

    /// Keeps the metric of expiry in step with the files; never returns.
    pub async fn follow(self) {
        loop {
            housekeeping::tick(REFRESH).await;
            self.measure();
        }
    }

    fn measure(&self) {
        for (setting, (expiry, lifetime)) in &self.files.get().expiries {
            self.metrics.lifetime.with_label_values(&[setting]).set(*lifetime);
            self.metrics.expiry.with_label_values(&[setting]).set(*expiry);
        }
    }
}

/// Performs the handshakes of one listener.
#[derive(Debug, Clone)]
pub struct Acceptor {
    files: Arc<Watched<Loaded>>,
    port: Port,
    is_anonymous: bool,
    failures: IntCounter,
}

impl Acceptor {
    /// The same for HTTP clients that are not asked for a certificate.
    pub fn anonymous(self) -> Self {
        Self { is_anonymous: true, ..self }
    }

    /// Whether a connection that begins with this byte begins with a handshake (RFC 8446, 5.1).
    pub(super) fn is_handshake(first: u8) -> bool {
        first == u8::from(rustls::ContentType::Handshake)
    }

    /// Performs the handshake, and returns the names in the client's certificate if it has one.
    pub(super) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<(TlsStream<S>, Option<ClientNames>)> {
        let handshake = TlsAcceptor::from(self.config()).accept(stream).into_fallible();
        match timeout(HANDSHAKE_TIMEOUT, handshake).await {
            Ok(Ok(stream)) => {
                let own = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                if !self.files.get().terms.admit(own) {
                    self.failures.inc();
                    return Err(io::Error::other("the client has none of the allowed names"));
                }
                let names = own.and_then(ClientNames::of);
                Ok((stream, names))
            }
            Ok(Err((error, stream))) => {
                self.failures.inc();
                drop(timeout(LINGER, linger(stream)).await);
                Err(error)
            }
            Err(elapsed) => {
                self.failures.inc();
                Err(elapsed.into())
            }
        }
    }

    fn config(&self) -> Arc<ServerConfig> {
        let loaded = self.files.get();
        match self.port {
            _ if self.is_anonymous => Arc::clone(&loaded.anonymous),
            Port::Http | Port::Metrics => Arc::clone(&loaded.http1),
            Port::Grpc => Arc::clone(&loaded.http2),
        }
    }
}

/// Waits for the client to close. In TLS 1.3 it may have sent a request already; closing with that
/// unread would send a reset, which can overtake the alert.
async fn linger(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<u64> {
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let lacks_ca = self.require_client_cert == Some(true) && self.client_ca_file.is_none();
        let no_ca =
            Flaw::error("require_client_cert", "`require_client_cert` needs `client_ca_file`");
        let unused = Flaw::error("listeners", "`tls.listeners` is empty")
            .label("no listener would use TLS")
            .help("name some of `http`, `grpc` and `metrics`, or leave it out for all three");
        flaws([
            lacks_ca.then_some(no_ca),
            self.listeners.as_ref().is_some_and(Vec::is_empty).then_some(unused),
            self.check()
                .err()
                .map(|error| Flaw::error(error.setting, error.to_string()).label("named here")),
        ])
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_finish_its_handshake_is_cut_off() {
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, own.cert.pem() + &own.signing_key.serialize_pem()).unwrap();
        let config = serde_json::json!({ "cert_file": file.path(), "key_file": file.path() });
        let config = serde_json::from_value(config).unwrap();
        let certificates = Certificates::load(&config, &metrics::Daemon::new()).unwrap();
        let (mut client, server) = tokio::io::duplex(64);
        client.write_all(&[22, 3, 1]).await.unwrap();
        let (acceptor, began) = (certificates.acceptor(Port::Http).unwrap(), Instant::now());
        assert_eq!(acceptor.accept(server).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(began.elapsed().as_secs(), 10);
        assert_eq!(certificates.metrics.handshake_failures.get(), 1);
    }
}
