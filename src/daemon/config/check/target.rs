//! Where a check goes if not to its instance: short forms, URLs, `address` and `port`.

use rollcall_probe::{self as probe, Endpoint, Host, Probe, ProbeSpec, ProbeType, UrlError};

use super::{Written, head, uses_port};
use crate::daemon::config::{
    destination,
    diagnostic::Problem,
    read::Reader,
    scalar,
    tree::{Entry, Node, Value},
};

/// The parts of its destination that a check names itself.
#[derive(Debug, Clone)]
pub(in crate::daemon::config) struct Target {
    pub host: Option<Host>,
    pub port: Option<u16>,
    protocol: ProbeType,
}

impl Target {
    /// The target of a check, whose short form, if it has one, names the endpoint `short`.
    pub(super) fn of(
        reader: &mut Reader<'_>,
        written: &Written<'_>,
        probe: &Probe,
        short: Option<Endpoint>,
    ) -> Option<Self> {
        let (Written { check, node }, protocol) = (written, probe.probe_type());
        let whole = short.or_else(|| probe.url_endpoint().cloned());
        for (key, is_used) in [("address", protocol.uses_network()), ("port", uses_port(protocol))]
        {
            let Some(entry) = node.entry(key).filter(|_| whole.is_some() || !is_used) else {
                continue;
            };
            let rule = if is_used {
                format!("`{key}` cannot be combined with a URL or a short form, which has its own")
            } else {
                format!("`{protocol}` checks have no `{key}`")
            };
            reader.report(Problem::error(rule).at(reader.place(&entry.key_span), "remove it"));
            return None;
        }
        let (host, port) = match whole {
            Some(Endpoint { host, port }) => (Some(host), Some(port)),
            None => (check.address.as_ref().map(|at| at.get().clone()), check.port.map(u16::from)),
        };
        if let Some(host) = &host {
            let long = node.get(protocol.as_str()).map(|value| value.get("url").unwrap_or(value));
            let named = node.get("address").or(long);
            let place = reader.place(&named.map_or_else(|| head(node), |node| node.span.clone()));
            destination::validate(reader, host, place);
        }
        Some(Self { host, port, protocol })
    }

    /// Whether probes go to the address of the instance.
    pub(in crate::daemon::config) const fn uses_instance_host(&self) -> bool {
        self.host.is_none() && self.protocol.uses_network()
    }

    /// Whether probes go to the port of the instance.
    pub(in crate::daemon::config) fn uses_instance_port(&self) -> bool {
        self.port.is_none() && uses_port(self.protocol)
    }

    /// The destination for the instance at an endpoint.
    pub(in crate::daemon::config) fn at(&self, instance: &Endpoint) -> Endpoint {
        let host = self.host.as_ref().unwrap_or(&instance.host).clone();
        Endpoint { host, port: self.port.unwrap_or(instance.port) }
    }
}

/// Rewrites other spellings within a check: a string for a request, a `port` inside the protocol and
/// `localhost` as a resolver. Removes extensions.
pub(super) fn normalize(check: &mut Node) {
    check.remove_extensions();
    spell_out(check.get_mut("http"));
    let is_path = |node: &&mut Node| node.as_str().is_some_and(|text| text.starts_with('/'));
    spell_out(check.get_mut("websocket").filter(is_path));
    if let Some(Node { value: Value::Seq(steps), .. }) = check.get_mut("steps") {
        for step in steps {
            spell_out(step.get_mut("http"));
        }
    }
    if check.get("port").is_none()
        && let Some(port) =
            ProbeType::probed().find_map(|one| check.get_mut(one.as_str())?.take("port"))
        && let Value::Map(entries) = &mut check.value
    {
        entries.push(port);
    }
    if let Some(resolver) = check.get_mut("dial").and_then(|dial| dial.get_mut("resolver")) {
        scalar::resolve_localhost(resolver);
    }
}

/// Turns a path or a URL into a mapping with that key.
fn spell_out(request: Option<&mut Node>) {
    if let Some(request) = request
        && let Some(text) = request.as_str()
    {
        let key = if text.starts_with('/') { "path" } else { "url" };
        request.value = Value::Map(vec![Entry::new(key, request.clone())]);
    }
}

/// Removes the protocols whose value is a string. Returns what they probe and where; `None` if one
/// is invalid.
pub(super) fn take_short_forms(
    reader: &mut Reader<'_>,
    check: &mut Node,
) -> Option<(Vec<ProbeSpec>, Option<Endpoint>)> {
    let (mut specs, mut endpoint, mut are_valid) = (Vec::new(), None, true);
    for protocol in ProbeType::probed().filter(|protocol| protocol.has_short_form()) {
        let Some(node) = check.get(protocol.as_str()) else { continue };
        let Some(text) = node.as_str() else { continue };
        match short_form(protocol, text) {
            Ok((spec, at)) => {
                specs.push(spec);
                endpoint = Some(at);
            }
            Err(message) => {
                are_valid = false;
                reader.report(Problem::error(message).at(reader.place(&node.span), "not allowed"));
            }
        }
        check.take(protocol.as_str());
    }
    are_valid.then_some((specs, endpoint))
}

/// Reads a URL whose scheme may be left out.
fn short_form(protocol: ProbeType, text: &str) -> Result<(ProbeSpec, Endpoint), String> {
    let url = match (protocol.as_str(), text.split_once("://")) {
        ("certificate", Some(("https", rest))) => format!("certificate://{rest}"),
        (_, Some(_)) => text.to_owned(),
        (name, None) => {
            let scheme = match name {
                "h2ping" => "h2",
                "websocket" => "ws",
                name => name,
            };
            // An IPv6 address without a port is written without brackets.
            let host = text.parse::<Host>().map_or_else(|_| text.to_owned(), |at| at.to_string());
            format!("{scheme}://{host}")
        }
    };
    match parse_short(&url) {
        Ok((spec, _)) if spec.probe_type() != protocol => {
            Err(format!("this URL is for `{}` checks, not for `{protocol}`", spec.probe_type()))
        }
        Err(UrlError::Port) => {
            Err(format!("expected a host and a port from 1 to 65535, as in `{protocol}: db:5432`"))
        }
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

/// Parses a check in short form. The port of a certificate is 443 unless it is given.
pub(in crate::daemon::config) fn parse_short(url: &str) -> Result<(ProbeSpec, Endpoint), UrlError> {
    match probe::parse_short(url) {
        Err(UrlError::Port) if url.starts_with("certificate://") => {
            probe::parse_short(&format!("{}:443", url.trim_end_matches('/')))
                .or(Err(UrlError::Port))
        }
        parsed => parsed,
    }
}
