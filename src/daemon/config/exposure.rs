//! Validates `limits.identities`, and what protects the listeners that other hosts can reach.

use rollcall_api::tls::Port;

use super::{
    ConfigFile, Overrides, diagnostic::Problem, read::Reader, setting::Setting, tree::Node,
};

/// Warns of limits for an identity that does not exist. It is no error, so that nothing stands in the
/// way of revoking a token.
pub(super) fn limits(reader: &mut Reader<'_>, root: &Node, file: &ConfigFile) {
    let exists = |name: &String| {
        file.auth.as_ref().is_some_and(|auth| {
            auth.tokens.iter().any(|token| token.name == *name)
                || auth.certificates.iter().any(|certificate| certificate.name == *name)
        })
    };
    for name in file.limits.identities.keys().filter(|name| !exists(name)) {
        let problem =
            Problem::warning(format!("no token or certificate in `auth` is named {name:?}"));
        let setting = Setting { root, path: ["limits", "identities"], flag: false };
        setting.blame(reader, problem, "its limits have no effect");
    }
}

/// Refuses a `heartbeat_listen` that would get tokens from other hosts in clear.
pub(super) fn heartbeats(
    reader: &mut Reader<'_>,
    root: &Node,
    file: &ConfigFile,
    over: &Overrides,
) {
    let Some(address) = file.heartbeat_listen.0.address() else { return };
    let has_tls = file.tls.as_ref().is_some_and(|tls| tls.covers(Port::Http));
    if address.ip().is_loopback() || has_tls || over.insecure.unwrap_or(file.insecure) {
        return;
    }
    let problem = Problem::error("`heartbeat_listen` would be open to other hosts, without TLS")
        .help("configure `tls` for the listener `http`, or listen on 127.0.0.1 behind a proxy")
        .help("if this is intended, set `insecure: true`");
    let setting = Setting { root, path: ["heartbeat_listen", ""], flag: false };
    setting.blame(reader, problem, &format!("set to {address}"));
}

/// Refuses a `web_listen` that would get tokens from other hosts in clear. Without `auth` it takes
/// none, and changes nothing.
pub(super) fn web(reader: &mut Reader<'_>, root: &Node, file: &ConfigFile, over: &Overrides) {
    let Some(address) = file.web_listen.0.address().filter(|_| file.auth.is_some()) else { return };
    let has_tls =
        file.tls.as_ref().is_some_and(|tls| tls.covers(Port::Http) || tls.covers(Port::Metrics));
    if address.ip().is_loopback() || has_tls || over.insecure.unwrap_or(file.insecure) {
        return;
    }
    let problem = Problem::error("`web_listen` would be open to other hosts, without TLS")
        .help("configure `tls` for `http` or `metrics`, or listen on 127.0.0.1 behind a proxy")
        .help("if this is intended, set `insecure: true`");
    let setting = Setting { root, path: ["web_listen", ""], flag: false };
    setting.blame(reader, problem, &format!("set to {address}"));
}

/// What speaks against opening the listener with this key of `listen` to other hosts, if anything.
/// DNS has no TLS, and the metrics listener changes nothing, but would get tokens in clear.
pub(super) fn unprotected(file: &ConfigFile, key: &str) -> Option<Problem> {
    let lacks_tls = |port| !file.tls.as_ref().is_some_and(|tls| tls.covers(port));
    let lacks_tls = match key {
        "metrics" if file.auth.is_none() => return None,
        "metrics" => lacks_tls(Port::Metrics),
        "dns" => false,
        "grpc" => lacks_tls(Port::Grpc),
        _ => lacks_tls(Port::Http),
    };
    let (lacks, remedy) = match (lacks_tls, file.auth.is_none()) {
        (true, true) => ("TLS or authentication", "configure `tls` and `auth`"),
        (true, false) if file.tls.is_some() => ("TLS", "add it to `tls.listeners`"),
        (true, false) => ("TLS", "configure `tls`"),
        (false, true) if key == "dns" => ("access control", "configure `auth` with a `dns_role`"),
        (false, true) => ("authentication", "configure `auth`"),
        (false, false) => return None,
    };
    let problem =
        Problem::error(format!("`listen.{key}` would be open to other hosts, without {lacks}"))
            .help(format!("{remedy}, or listen on 127.0.0.1 or [::1]"))
            .help("if this is intended, set `insecure: true`");
    Some(problem)
}
