//! Translates Consul's checks to probes and endpoints.

use std::{fmt::Display, str::FromStr};

use url::Url;

use super::{CheckDefinition, Invalid, Kind, Programs};
use crate::probe::{
    Endpoint, Malformed, Protocol, Spec, UrlError, egress::Origin, exec, http, parse_url, tls,
};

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
    (origin, programs): (Origin, Programs),
) -> Result<Option<(Spec, Option<Endpoint>)>, Invalid> {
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
    match (exchange(check, (kind, scheme, address)), Protocol::named(kind.as_str())) {
        (Ok((spec, endpoint)), _) => Ok(Some((spec, Some(endpoint)))),
        (Err(invalid), Some(protocol)) if origin == Origin::Api => {
            let malformed = Malformed::new(protocol, address, &invalid.message);
            Ok(Some((Spec::Malformed(malformed), None)))
        }
        (Err(invalid), _) => Err(invalid),
    }
}

/// What is sent to a network address, and where.
fn exchange(
    check: &CheckDefinition,
    (kind, scheme, address): (Kind, &str, &str),
) -> Result<(Spec, Endpoint), Invalid> {
    let Address { url, user } = Address::read(scheme, address);
    let parsed = match parse_url(&url) {
        // Not named, because in `user:password@host` it would be the user.
        Err(UrlError::Scheme(_)) => Err(UrlError::NotHttp),
        parsed => parsed,
    };
    let (mut spec, endpoint) = named(kind.as_str(), parsed)?;
    spec.speak_as(check.form());
    if let Spec::Http(spec) = &mut spec {
        complete(check, spec)?;
        let is_given = check.header.keys().any(|name| name.eq_ignore_ascii_case("authorization"));
        let user = user.filter(|_| !is_given);
        spec.auth = user.map(|user| http::Auth { user: Some(user), ..http::Auth::default() });
    }
    if let Some(tls) = spec.tls_mut() {
        verify(check, tls)?;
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
fn complete(check: &CheckDefinition, spec: &mut http::Spec) -> Result<(), Invalid> {
    spec.follow_redirects = if check.disable_redirects { 0 } else { REDIRECTS };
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
        let name = named("header", http::HeaderName::from_str(name))?;
        let values: Result<Vec<http::HeaderValue>, _> = values.iter().map(|v| v.parse()).collect();
        spec.headers.insert(name, named("header", values)?.into());
    }
    Ok(())
}

/// Applies the settings for verifying certificates.
fn verify(check: &CheckDefinition, tls: &mut tls::Spec) -> Result<(), Invalid> {
    tls.insecure_skip_verify = check.tls_skip_verify;
    if let Some(name) = &check.tls_server_name {
        tls.server_name = Some(named("tls_server_name", name.parse())?);
    }
    Ok(())
}
