//! Validates `tls`, `limits.identities`, and what protects the listeners that other hosts can reach.

use super::{File, diagnostic::Problem, read::Reader, setting::Setting, tree::Node};
use crate::api::tls::Port;

/// Checks that the settings of `tls` agree, and that its files can be used.
pub(super) fn tls(reader: &mut Reader<'_>, root: &Node, file: &File) {
    let Some(tls) = &file.tls else { return };
    let setting = |key| Setting { root, path: ["tls", key], flag: false };
    if tls.require_client_cert == Some(true) && tls.client_ca_file.is_none() {
        let problem = Problem::error("`require_client_cert` needs `client_ca_file`");
        setting("require_client_cert").blame(reader, problem, "set here");
    }
    if tls.listeners.as_ref().is_some_and(Vec::is_empty) {
        let problem = Problem::error("`tls.listeners` is empty")
            .help("name some of `http`, `grpc` and `metrics`, or leave it out for all three");
        setting("listeners").blame(reader, problem, "no listener would use TLS");
    }
    if let Err(error) = tls.check() {
        setting(error.setting).blame(reader, Problem::error(error.to_string()), "named here");
    }
}

/// Warns of limits for an identity that does not exist. It is no error, so that nothing stands in the
/// way of revoking a token.
pub(super) fn limits(reader: &mut Reader<'_>, root: &Node, file: &File) {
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

/// What speaks against opening the listener with this key of `listen` to other hosts, if anything.
/// DNS has no TLS, and the metrics listener changes nothing, but would get tokens in clear.
pub(super) fn unprotected(file: &File, key: &str) -> Option<Problem> {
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
