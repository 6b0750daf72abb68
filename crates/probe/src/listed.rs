//! Applies checks to targets as the users of `blackbox_exporter` list them: URLs, and hosts without
//! a port.

use super::{
    Endpoint, HttpUrl, Kind, PrepareError, Probe, ProbeSpec, ProbeType, UrlError, secrets,
    url::Scheme,
};

/// The URL of a target. Without a scheme it is `http://`, and a fragment is never sent.
pub fn url(target: &str) -> Result<HttpUrl, UrlError> {
    let target = target.split_once('#').map_or(target, |(before, _)| before);
    if target.contains("://") { target.parse() } else { format!("http://{target}").parse() }
}

pub fn endpoint(url: &HttpUrl) -> Endpoint {
    url.endpoint.clone()
}

/// The path and query of a URL, unless that is only `/`.
pub fn own_path(url: &HttpUrl) -> Option<&str> {
    Some(url.path.as_str()).filter(|path| *path != "/")
}

/// The text of a URL, unless it seems to hold a credential.
pub fn without_secret(url: &HttpUrl) -> Option<String> {
    Some(url.to_string()).filter(|text| secrets::hide_in_url(text.clone()) == *text)
}

/// A text that is the same for URLs for which [`probe_at`] gives the same.
pub fn request(url: &HttpUrl) -> String {
    format!("{}:{}", url.scheme.as_str(), url.path.as_str())
}

/// An HTTP check with the scheme of a URL, and with its path if it has one. `None` for other
/// checks and for those with a URL of their own.
pub fn probe_at(probe: &Probe, url: &HttpUrl) -> Result<Option<Probe>, PrepareError> {
    let Some(mut spec) = probe.http().filter(|spec| spec.url.is_none()).cloned() else {
        return Ok(None);
    };
    spec.https = url.scheme == Scheme::Https;
    if !spec.https {
        spec.tls = None;
    }
    if own_path(url).is_some() {
        spec.path = url.path.clone();
    }
    Ok(Some(Probe(Kind::prepare(&ProbeSpec::Http(spec))?, probe.1.clone())))
}

/// The port of a host that names none: that of the HTTP checks' scheme, or 0 for pings alone.
pub fn usual_port<'a>(probes: impl Iterator<Item = &'a Probe>) -> Option<u16> {
    let port = |probe: &Probe| match probe.http() {
        Some(spec) => Some(spec.scheme().default_port()),
        None => (probe.probe_type() == ProbeType::Icmp).then_some(0),
    };
    probes.map(port).reduce(|a, b| match (a?, b?) {
        (0, port) | (port, 0) => Some(port),
        (a, b) => (a == b).then_some(a),
    })?
}
