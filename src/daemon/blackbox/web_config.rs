//! The file of `--web.config.file`, in the format that all of Prometheus's exporters share. A
//! protection that cannot be given is refused, so that none is silently missing.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    num::NonZeroU32,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use anyhow::{Context as _, anyhow, bail, ensure};
use governor::Quota;
use http::{HeaderMap, HeaderName};
use rustls::{
    SupportedCipherSuite,
    crypto::ring,
    version::{TLS12, TLS13},
};
use serde::Deserialize;

use rollcall_api::{
    blackbox::access::Access,
    tls::{self, Terms},
};
use rollcall_model::{duration::Period, redact};
use rollcall_net::watched::Watched;
use rollcall_probe::blackbox::yaml::{self, entries, items, or_default};

/// The headers that can be added to responses.
const HEADERS: [&str; 5] = [
    "Content-Security-Policy",
    "Strict-Transport-Security",
    "X-Content-Type-Options",
    "X-Frame-Options",
    "X-XSS-Protection",
];

/// What the file says.
#[derive(Debug)]
pub(crate) struct WebConfig {
    /// As at the start; only the certificates follow their files.
    pub(crate) tls: Option<(tls::Config, Terms)>,
    /// Follows the file.
    pub(crate) access: Watched<Access>,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot use {path}: {problem:#}")]
pub(crate) struct Error {
    path: PathBuf,
    problem: anyhow::Error,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct File {
    #[serde(deserialize_with = "or_default")]
    tls_server_config: Tls,
    #[serde(deserialize_with = "or_default")]
    http_server_config: Http,
    #[serde(deserialize_with = "entries")]
    basic_auth_users: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default")]
    rate_limit: RateLimit,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Tls {
    cert: Option<String>,
    cert_file: Option<String>,
    key: Option<String>,
    key_file: Option<String>,
    client_ca: Option<String>,
    client_ca_file: Option<String>,
    client_auth_type: Option<String>,
    #[serde(deserialize_with = "items")]
    client_allowed_sans: Vec<String>,
    min_version: Option<String>,
    max_version: Option<String>,
    #[serde(deserialize_with = "items")]
    cipher_suites: Vec<String>,
    #[serde(deserialize_with = "items")]
    curve_preferences: Vec<String>,
    /// Go ignores it too.
    #[serde(rename = "prefer_server_cipher_suites")]
    _prefers_own_suites: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Http {
    /// It only permits HTTP/2, which every client can do without.
    #[serde(rename = "http2")]
    _has_http2: Option<bool>,
    #[serde(deserialize_with = "entries")]
    headers: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RateLimit {
    interval: Option<String>,
    burst: Option<u32>,
}

impl WebConfig {
    /// Reads a file. Without one, there is neither TLS nor any restriction. Blocks.
    pub(crate) fn read(path: Option<PathBuf>) -> Result<Self, Error> {
        let Some(path) = path else {
            let Ok(access) = Watched::new(Vec::new(), || Ok::<_, Infallible>(Access::default()));
            return Ok(Self { tls: None, access });
        };
        let tls = read(&path, |file| file.unwrap_or_default().tls_server_config.settings(&path))?;
        let is_reread = AtomicBool::new(false);
        let access = Watched::new(vec![path.clone()], move || {
            let may_be_empty = !is_reread.swap(true, Relaxed);
            read(&path, |file| {
                // As it is for a moment while it is rewritten.
                let problem = "it is empty; to lift all restrictions, write `{}`";
                ensure!(file.is_some() || may_be_empty, problem);
                file.unwrap_or_default().access()
            })
        })?;
        Ok(Self { tls, access })
    }
}

/// Reads a part of a file, which is `None` if it is empty.
fn read<T>(path: &Path, part: impl FnOnce(Option<File>) -> anyhow::Result<T>) -> Result<T, Error> {
    let file = yaml::read(path).and_then(|text| {
        yaml::parse::<File>(&text).map_err(|problem| redact::quotations(&problem, &text))
    });
    let part = file.map_err(anyhow::Error::msg).and_then(part);
    part.map_err(|problem| Error { path: path.to_owned(), problem })
}

/// The value of an option, unless it is empty: Go does not tell that from a missing one.
fn given(value: Option<&String>) -> Option<&str> {
    value.map(String::as_str).filter(|text| !text.is_empty())
}

impl File {
    fn access(self) -> anyhow::Result<Access> {
        let mut headers = HeaderMap::new();
        for (name, value) in self.http_server_config.headers {
            let is_known = HEADERS.iter().any(|known| known.eq_ignore_ascii_case(&name));
            ensure!(is_known, "`headers`: {name} is none of {}", HEADERS.join(", "));
            if !value.is_empty() {
                let value = value.parse().with_context(|| format!("`headers`: {name}"))?;
                headers.insert(name.parse::<HeaderName>()?, value);
            }
        }
        let RateLimit { interval, burst } = self.rate_limit;
        let interval = given(interval.as_ref()).unwrap_or("0").parse::<Period>();
        let quota = Quota::with_period(interval.context("`rate_limit.interval`")?.get());
        let quota = quota.map(|quota| {
            let burst = burst.and_then(NonZeroU32::new);
            burst.map(|it| quota.allow_burst(it)).context("`rate_limit.burst` must be at least 1")
        });
        Access::new(self.basic_auth_users, quota.transpose()?, headers).map_err(|name| {
            anyhow!("`basic_auth_users`: the password of `{name}` is not a bcrypt hash")
        })
    }
}

impl Tls {
    /// The settings in the file at `path`; `None` if they do not ask for TLS.
    fn settings(self, path: &Path) -> anyhow::Result<Option<(tls::Config, Terms)>> {
        let mut inline = BTreeMap::new();
        let [cert_file, key_file, client_ca_file] = [
            ("cert_file", &self.cert_file, &self.cert),
            ("key_file", &self.key_file, &self.key),
            ("client_ca_file", &self.client_ca_file, &self.client_ca),
        ]
        .map(|(setting, file, text)| match given(file.as_ref()) {
            Some(file) => Some(path.parent().unwrap_or(path).join(file)),
            None => given(text.as_ref()).map(|text| {
                inline.insert(setting, text.to_owned());
                path.to_owned()
            }),
        });
        let require_client_cert = match given(self.client_auth_type.as_ref()) {
            // A certificate that is neither required nor verified protects nothing.
            None | Some("NoClientCert" | "RequestClientCert") => None,
            Some("VerifyClientCertIfGiven") => Some(false),
            Some("RequireAndVerifyClientCert") => Some(true),
            Some(other) => bail!("`client_auth_type: {other}` is not supported"),
        };
        let is_requested = self.client_auth_type.as_deref() == Some("RequestClientCert");
        let client_ca_file = client_ca_file.filter(|_| !is_requested);
        ensure!(
            require_client_cert.is_some() == client_ca_file.is_some(),
            "`client_auth_type` and `client_ca_file` must be set together"
        );
        ensure!(
            self.client_allowed_sans.is_empty() || client_ca_file.is_some(),
            "`client_allowed_sans` needs `client_ca_file`"
        );
        let (cert_file, key_file) = match (cert_file, key_file, &client_ca_file) {
            (Some(cert), Some(key), _) => (cert, key),
            (None, None, None) => return Ok(None),
            _ => bail!("TLS needs `cert_file` or `cert`, and `key_file` or `key`"),
        };
        let config = tls::Config {
            cert_file,
            key_file,
            client_ca_file,
            require_client_cert,
            listeners: None,
        };
        Ok(Some((config, Terms { inline, ..self.terms()? })))
    }

    /// Of the versions, cipher suites and curves that are allowed, those that rustls has.
    fn terms(self) -> anyhow::Result<Terms> {
        let mut provider = ring::default_provider();
        if !self.cipher_suites.is_empty() {
            provider.cipher_suites.retain(|suite| {
                let name = suite.suite().as_str();
                matches!(suite, SupportedCipherSuite::Tls13(_))
                    || self.cipher_suites.iter().any(|allowed| Some(allowed.as_str()) == name)
            });
        }
        if !self.curve_preferences.is_empty() {
            provider.kx_groups.retain(|group| {
                let name = group.name().as_str().unwrap_or_default();
                let name = name.replace("secp", "CurveP").replace("r1", "");
                self.curve_preferences.contains(&name)
            });
            let rule = "`curve_preferences` needs one of X25519, CurveP256 and CurveP384";
            ensure!(!provider.kx_groups.is_empty(), rule);
        }
        let least = given(self.min_version.as_ref()).unwrap_or("TLS12");
        let most = given(self.max_version.as_ref()).unwrap_or("TLS13");
        for name in [least, most] {
            ensure!(
                ["TLS10", "TLS11", "TLS12", "TLS13"].contains(&name),
                "{name} is no version of TLS"
            );
        }
        let versions: Vec<_> = [("TLS13", &TLS13), ("TLS12", &TLS12)]
            .into_iter()
            .filter_map(|(name, version)| (least..=most).contains(&name).then_some(version))
            .filter(|version| provider.cipher_suites.iter().any(|it| it.version() == *version))
            .collect();
        ensure!(
            !versions.is_empty(),
            "`min_version`, `max_version` and `cipher_suites` must allow TLS 1.3, or TLS 1.2 with \
             ECDHE and GCM or ChaCha20"
        );
        let (provider, client_names) = (Arc::new(provider), self.client_allowed_sans);
        Ok(Terms { provider, versions, client_names, inline: BTreeMap::new() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> anyhow::Result<Option<(tls::Config, Terms)>> {
        let file = || yaml::parse::<File>(text).map(Option::unwrap_or_default);
        file().map_err(anyhow::Error::msg)?.access()?;
        file().unwrap().tls_server_config.settings(Path::new("/etc/web/web.yml"))
    }

    fn tls(more: &str) -> String {
        format!("tls_server_config: {{ cert_file: c, key_file: /k, {more} }}")
    }

    #[test]
    fn tls_is_restricted_to_what_is_allowed() {
        let mutual = tls("client_ca_file: ca, client_auth_type: RequireAndVerifyClientCert");
        let (config, _) = parse(&mutual).unwrap().unwrap();
        assert_eq!([config.cert_file, config.key_file], ["/etc/web/c", "/k"].map(PathBuf::from));
        assert_eq!(config.require_client_cert, Some(true));
        for text in ["", "{}", "tls_server_config:\nbasic_auth_users:\n"] {
            assert!(parse(text).unwrap().is_none(), "{text}");
        }
        // The numbers of versions, cipher suites and curves.
        for (more, expected) in [
            ("min_version: TLS10, client_auth_type: RequestClientCert", (2, 9, 3)),
            ("min_version: TLS13, curve_preferences: [CurveP521, CurveP256]", (1, 9, 1)),
            ("cipher_suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]", (2, 4, 3)),
            ("cipher_suites: [TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA]", (1, 3, 3)),
        ] {
            let (_, Terms { versions, provider, .. }) = parse(&tls(more)).unwrap().unwrap();
            let found = (versions.len(), provider.cipher_suites.len(), provider.kx_groups.len());
            assert_eq!(found, expected, "{more}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_is_being_rewritten_lifts_no_restriction() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let access = WebConfig::read(Some(file.path().to_owned())).unwrap().access;
        let is_taken = async |text: &str| {
            let before = access.get();
            std::fs::write(file.path(), text).unwrap();
            tokio::time::advance(std::time::Duration::from_secs(1)).await;
            !Arc::ptr_eq(&before, &access.get())
        };
        assert!(is_taken("rate_limit: { interval: 1s, burst: 1 }").await);
        assert!(!is_taken("").await && !is_taken("# the users\n").await);
        assert!(is_taken("{}").await);
    }

    #[test]
    fn a_protection_that_cannot_be_given_is_refused_by_name() {
        for (text, named) in [
            ("basic_auth_users: { alice: plain }".to_owned(), "basic_auth_users"),
            ("rate_limit: { interval: 1s }".to_owned(), "rate_limit.burst"),
            ("http_server_config: { headers: { Server: a } }".to_owned(), "Server"),
            ("tls_server_config: { cert_file: c }".to_owned(), "key_file"),
            (tls("client_allowed_sans: [a]"), "client_allowed_sans"),
            (tls("client_auth_type: RequireAndVerifyClientCert"), "client_ca_file"),
            (tls("client_auth_type: RequireAnyClientCert"), "RequireAnyClientCert"),
            (tls("max_version: TLS11"), "max_version"),
            (tls("curve_preferences: [CurveP521]"), "curve_preferences"),
        ] {
            let error = parse(&text).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }
}
