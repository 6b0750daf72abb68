//! The entry point, and its settings.

use std::{fmt, net::SocketAddr, path::PathBuf, sync::Arc};

use http::Uri;
use tonic::metadata::AsciiMetadataValue;

use crate::{Discovery, Error, Registration, Service, Tls, registry::Registry, tls::Dialer};

/// Registers instances and follows services. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Client(Arc<Settings>);

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) first: Registry,
    pub(crate) second: Option<Registry>,
    pub(crate) datacenter: Option<String>,
    /// The server and the domain.
    pub(crate) dns: Option<(SocketAddr, String)>,
    pub(crate) cache_dir: Option<PathBuf>,
}

impl Client {
    /// Starts with the URL of a daemon's gRPC port, such as `http://127.0.0.1:8502`.
    pub fn builder(url: impl Into<String>) -> ClientBuilder {
        ClientBuilder { url: url.into(), ..ClientBuilder::default() }
    }

    /// Registers an instance as passing, and keeps it so. Call it once the program is ready to serve.
    ///
    /// Fails if the registry refuses. If it is only unavailable, the attempts go on in the background,
    /// so that its outage keeps no program from starting: see [`Registration::listing`].
    pub async fn register(&self, service: Service) -> Result<Registration, Error> {
        Registration::start(&self.0, service).await
    }

    /// Follows the healthy instances of a service, and returns once the first list is known.
    ///
    /// Fails if the registry refuses, or if it is unavailable and no fallback has a list either.
    pub async fn follow(&self, service: &str) -> Result<Discovery, Error> {
        Discovery::start(Arc::clone(&self.0), service).await
    }
}

/// The settings of a [`Client`].
#[derive(Clone, Default)]
#[must_use]
pub struct ClientBuilder {
    url: String,
    second: Option<String>,
    token: Option<String>,
    tls: Option<Tls>,
    datacenter: Option<String>,
    dns: Option<(SocketAddr, String)>,
    cache_dir: Option<PathBuf>,
}

impl fmt::Debug for ClientBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientBuilder").field("url", &self.url).finish_non_exhaustive()
    }
}

impl ClientBuilder {
    /// A second registry, usually that of another data centre. Instances are registered there while
    /// the first is unavailable, and its instances are called when no local one can be.
    pub fn second_registry(self, url: impl Into<String>) -> Self {
        Self { second: Some(url.into()), ..self }
    }

    /// The token for both registries.
    pub fn token(self, token: impl Into<String>) -> Self {
        Self { token: Some(token.into()), ..self }
    }

    /// How registries with an `https://` URL are reached.
    pub fn tls(self, tls: Tls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// The data centre of this program. It is registered as the metadata `datacenter`, and compared
    /// with that of other instances: see [`Instance::is_local`](crate::Instance::is_local).
    pub fn datacenter(self, name: impl Into<String>) -> Self {
        Self { datacenter: Some(name.into()), ..self }
    }

    /// The DNS server to ask, over TCP, while the first registry is unavailable, and its domain, such
    /// as `consul`.
    pub fn dns(self, server: SocketAddr, domain: impl Into<String>) -> Self {
        Self { dns: Some((server, domain.into())), ..self }
    }

    /// Where the last list of each service is kept, for a start while nothing else answers.
    pub fn cache_dir(self, directory: impl Into<PathBuf>) -> Self {
        Self { cache_dir: Some(directory.into()), ..self }
    }

    /// Checks the settings and reads the files of TLS. It does not connect yet.
    pub fn build(self) -> Result<Client, Error> {
        let first = self.registry(&self.url)?;
        let second = self.second.as_deref().map(|url| self.registry(url)).transpose()?;
        if second.as_ref().is_some_and(|second| second.url == first.url) {
            return Err(Error::Config("the second registry is the same as the first".to_owned()));
        }
        if self.tls.is_some() && !second.iter().chain([&first]).any(|one| is_https(&one.url)) {
            return Err(Error::Config("TLS is set, but no URL begins with https://".to_owned()));
        }
        let Self { datacenter, dns, cache_dir, .. } = self;
        Ok(Client(Arc::new(Settings { first, second, datacenter, dns, cache_dir })))
    }

    fn registry(&self, text: &str) -> Result<Registry, Error> {
        let is_valid = |url: &Uri| {
            matches!(url.scheme_str(), Some("http" | "https"))
                && url.path_and_query().is_none_or(|path| path.as_str() == "/")
        };
        let url = text.parse::<Uri>().ok().filter(is_valid).ok_or_else(|| {
            Error::Config(format!("{text:?} is not a URL such as http://127.0.0.1:8502"))
        })?;
        let token = self.token.as_deref().map(|token| token.trim().parse::<AsciiMetadataValue>());
        let invalid = |_| Error::Config("the token contains control characters".to_owned());
        let mut token = token.transpose().map_err(invalid)?;
        if let Some(token) = &mut token {
            token.set_sensitive(true);
        }
        let dialer = if is_https(&url) {
            self.tls.clone().unwrap_or_default().load()?
        } else {
            Dialer::plain()
        };
        Ok(Registry { url, token, connector: dialer.connector(false) })
    }
}

fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_settings_are_named_and_the_token_is_not_shown() {
        let plain = || Client::builder("http://127.0.0.1:8502");
        let secure = || Client::builder("https://127.0.0.1:8502");
        for (builder, expected) in [
            (Client::builder("127.0.0.1:8502"), "is not a URL"),
            (Client::builder("http://127.0.0.1:8500/v1"), "is not a URL"),
            (plain().second_registry(""), "is not a URL"),
            (plain().second_registry("http://127.0.0.1:8502/"), "the same as the first"),
            (plain().token("a\nb"), "control characters"),
            (plain().tls(Tls::default()), "https://"),
            (secure().tls(Tls::default().ca_file("missing.pem")), "cannot use missing.pem"),
            (secure().tls(Tls::default().server_name("a b")), "server name"),
        ] {
            let error = builder.build().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        let builder = plain().token("hush\n");
        assert!(!format!("{builder:?} {:?}", builder.clone().build().unwrap()).contains("hush"));
    }
}
