//! Translates Consul's checks to probes and endpoints.

use std::{fmt::Display, path::PathBuf, str::FromStr};

use url::Url;

use rollcall_probe::{
    Endpoint, Malformed, PrepareError, Probe, ProbeSpec, ProbeType, UrlError, egress::Origin, exec,
    http, parse_short, tls,
};

use super::{CheckDefinition, Invalid, Kind, Programs};

/// The files that checks in Consul's form use for TLS, which their definitions cannot name: what
/// Consul calls `enable_agent_tls_for_checks`. They are read again when they change. Every client that
/// may register a check can have the certificate presented to a target of its choice.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "ConsulCheckTls")]
pub struct CheckTls {
    /// PEM file with the authorities to trust instead of the system's. Default: none.
    #[schemars(with = "Option<String>")]
    pub ca_file: Option<PathBuf>,
    /// PEM file with the client certificate, followed by its intermediate certificates. Not presented
    /// to another host after a redirect. Requires `key_file`. Default: none.
    #[schemars(with = "Option<String>")]
    pub cert_file: Option<PathBuf>,
    /// PEM file with the private key for `cert_file`. Default: none.
    #[schemars(with = "Option<String>")]
    pub key_file: Option<PathBuf>,
}

impl CheckTls {
    /// No files.
    #[doc(hidden)]
    pub const NONE: &'static Self = &Self { ca_file: None, cert_file: None, key_file: None };

    /// Checks whether the files can be used.
    #[doc(hidden)]
    pub fn validate(&self) -> Result<(), PrepareError> {
        if self == Self::NONE {
            return Ok(());
        }
        let spec = http::HttpSpec { tls: Some(self.spec()), ..http::HttpSpec::default() };
        Probe::new(&ProbeSpec::Http(spec)).map(drop)
    }

    fn spec(&self) -> tls::Spec {
        let Self { ca_file, cert_file, key_file } = self.clone();
        tls::Spec { ca_file, cert_file, key_file, ..tls::Spec::default() }
    }
}

/// What the daemon contributes to the meaning of a definition.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    /// Who defined the check.
    pub origin: Origin,
    pub programs: Programs,
    pub tls: &'a CheckTls,
}

/// Maximum number of redirects, as in Consul. The egress policy may allow fewer.
const REDIRECTS: u8 = 10;

/// The probe and endpoint of a check of this kind; `None` if this kind is not probed. A program has
/// no endpoint.
///
/// An invalid check is an error in the configuration. Registered through the API, it becomes a
/// probe that always fails: Consul accepts such checks, and clients rely on that.
pub(super) fn asked(
    check: &CheckDefinition,
    kind: Kind,
    Context { origin, programs, tls }: Context<'_>,
) -> Result<Option<(ProbeSpec, Option<Endpoint>)>, Invalid> {
    let (address, scheme) = match kind {
        Kind::Script => {
            let is_stopped = programs == Programs::Stopped;
            let spec = exec::Spec { args: check.args.clone(), form: check.form(), is_stopped };
            return Ok(Some((spec.into(), None)));
        }
        Kind::Http => (&check.http, ""),
        Kind::Tcp if check.tcp_use_tls => (&check.tcp, "tls://"),
        Kind::Tcp => (&check.tcp, "tcp://"),
        Kind::Udp => (&check.udp, "udp://"),
        Kind::Grpc if check.grpc_use_tls => (&check.grpc, "grpcs://"),
        Kind::Grpc => (&check.grpc, "grpc://"),
        Kind::H2ping if check.h2ping_use_tls == Some(false) => (&check.h2ping, "h2c://"),
        Kind::H2ping => (&check.h2ping, "h2://"),
        Kind::Ttl | Kind::Docker | Kind::OsService | Kind::Alias => return Ok(None),
    };
    let Some(address) = address else { return Ok(None) };
    match (exchange(check, (kind, scheme, address), tls), ProbeType::named(kind.as_str())) {
        (Ok((spec, endpoint)), _) => Ok(Some((spec, Some(endpoint)))),
        (Err(invalid), Some(protocol)) if origin == Origin::Api => {
            let malformed = Malformed::of(protocol, address, &invalid.message);
            Ok(Some((ProbeSpec::Malformed(malformed), None)))
        }
        (Err(invalid), _) => Err(invalid),
    }
}

/// What is sent to a network address, and where.
fn exchange(
    check: &CheckDefinition,
    (kind, scheme, address): (Kind, &str, &str),
    files: &CheckTls,
) -> Result<(ProbeSpec, Endpoint), Invalid> {
    let Address { url, user } = Address::read(scheme, address);
    let parsed = match parse_short(&url) {
        // Not named, because in `user:password@host` it would be the user.
        Err(UrlError::Scheme(_)) => Err(UrlError::NotHttp),
        parsed => parsed,
    };
    let (mut spec, endpoint) = named(kind.as_str(), parsed)?;
    spec.speak_as(check.form());
    if let ProbeSpec::Http(spec) = &mut spec {
        complete(check, spec)?;
        let is_given = check.header.keys().any(|name| name.eq_ignore_ascii_case("authorization"));
        let user = user.filter(|_| !is_given);
        spec.auth =
            user.map(|user| http::AuthSpec { user: Some(user), ..http::AuthSpec::default() });
        if !spec.https && spec.follow_redirects > 0 {
            // A redirect may lead to TLS. A name that no certificate can have matters only then.
            spec.tls = secure(check, files).ok().filter(|tls| *tls != tls::Spec::default());
        }
    }
    if let Some(tls) = spec.tls_mut() {
        *tls = secure(check, files)?;
    }
    Ok((spec, endpoint))
}

/// The address of a check, as one of our URLs.
struct Address {
    url: String,
    /// The credentials in the URL, which are sent in a header.
    user: Option<http::User>,
}

impl Address {
    /// Interprets an address as Go does: a missing host means localhost, and a fragment is not
    /// sent.
    fn read(scheme: &str, address: &str) -> Self {
        let full = format!("{scheme}{address}");
        let url = match full.split_once("://") {
            Some((scheme, rest)) if rest.starts_with(':') => format!("{scheme}://localhost{rest}"),
            Some(_) | None => full,
        };
        if !scheme.is_empty() || !url.contains(['@', '#']) {
            return Self { url, user: None };
        }
        let Ok(mut parsed) = Url::parse(&url) else { return Self { url, user: None } };
        parsed.set_fragment(None);
        let user = http::User::take(&mut parsed);
        Self { url: parsed.into(), user }
    }
}

/// Attributes an error to a field.
fn named<T, E: Display>(field: &'static str, result: Result<T, E>) -> Result<T, Invalid> {
    result.map_err(|error| Invalid::new(field, error.to_string(), "not allowed"))
}

/// Applies the settings of an HTTP check other than its URL.
fn complete(check: &CheckDefinition, spec: &mut http::HttpSpec) -> Result<(), Invalid> {
    spec.follow_redirects = if check.disable_redirects { 0 } else { REDIRECTS };
    spec.cookies = false;
    spec.body = check.body.clone().unwrap_or_default();
    if let Some(method) = &check.method {
        spec.method = named("method", method.parse())?;
    }
    for (name, values) in &check.header {
        if name.eq_ignore_ascii_case("host") {
            let host = values.last().map(|host| named("header", host.parse()));
            spec.host = host.transpose()?;
            continue;
        }
        let name = match http::HeaderName::from_str(name) {
            // Go, too, frames the request and ends the connection in its own way.
            Err(http::FieldError::Reserved(_)) => continue,
            name => named("header", name)?,
        };
        let values: Result<Vec<http::HeaderValue>, _> = values.iter().map(|v| v.parse()).collect();
        spec.headers.insert(name, named("header", values)?.into());
    }
    Ok(())
}

/// The TLS settings of a check.
fn secure(check: &CheckDefinition, files: &CheckTls) -> Result<tls::Spec, Invalid> {
    let name = check.tls_server_name.as_ref().map(|name| named("tls_server_name", name.parse()));
    let (server_name, insecure_skip_verify) = (name.transpose()?, check.tls_skip_verify);
    Ok(tls::Spec { insecure_skip_verify, server_name, ..files.spec() })
}
