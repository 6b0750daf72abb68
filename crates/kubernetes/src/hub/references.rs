//! The Services and other hosts that a pod may name in its `env` and its arguments.
//!
//! A value may be a secret. So only a hash is kept of what may be the name of a Service in it, and only the name of what
//! is sure to be a host.

use std::{net::IpAddr, sync::LazyLock};

use arcstr::ArcStr;
use k8s_openapi::api::core::v1::Container;
use regex::Regex;

use rollcall_model::hash;

use super::summary::{MAX_NAME, bounded};

/// Most references of a pod, and most bytes of a value that is looked at.
const MAX_REFERENCES: usize = 64;
const MAX_VALUE: usize = 4096;

/// The user and the password of a URL with its scheme, or of a data source name.
static CREDENTIALS: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?<scheme>[A-Za-z0-9:+.-]*)//\S*@|^[^\s=]*@"));

/// One address of a list, which may be the value of an option.
static ADDRESS: LazyLock<Regex> = LazyLock::new(|| {
    let (key, scheme) = ("(?:(?<key>[A-Za-z0-9_.-]+)=)?", r"(?<scheme>[A-Za-z0-9:+.-]*/?//)?");
    let host = "(?<host>[a-z0-9][a-z0-9.-]*)(?<port>:[0-9]+)?";
    regex(&format!(r"^{key}{scheme}(?:tcp\()?{host}(?:[/?)]|$)"))
});

/// The names of variables and options whose value is a host even if it is a single word. That of any other may
/// well be a user or a password, which naming the Service would give away.
static OF_HOST: LazyLock<Regex> = LazyLock::new(|| {
    regex("(?i-u)(?:host|hostname|addr|address|server|service|url|uri|endpoint|broker|upstream)s?$")
});

static OF_SECRET: LazyLock<Regex> = LazyLock::new(|| regex("(?i-u)pass|pwd|secret|token|key"));

/// The names of variables that say where traces, metrics and errors go. No program fails without such a host, and often
/// all name the same.
static OF_TELEMETRY: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r"(?i-u)otel|otlp|jaeger|zipkin|sentry|statsd|datadog|^dd_|new_?relic|(?:^|_)apm_|trac(?:e|ing)|metrics|telemetry",
    )
});

/// A place where a pod may name a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reference {
    /// The name of the variable; `None` for an argument.
    pub(super) variable: Option<ArcStr>,
    /// The [`service_key`] of the Service, which need not exist.
    pub(super) service: u64,
}

/// A host that a pod names, which may be outside the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NamedHost {
    /// The name of the variable; `None` for an argument.
    pub(super) variable: Option<ArcStr>,
    /// A name within the cluster is written as `NAME.NAMESPACE`.
    pub(super) name: ArcStr,
    /// The [`service_key`] of each Service that it may mean.
    pub(super) services: [Option<u64>; 2],
}

/// The first reference of a pod to each Service and to each host.
#[derive(Debug, Default)]
pub(super) struct References {
    pub(super) services: Vec<Reference>,
    pub(super) hosts: Vec<NamedHost>,
}

/// A word of a value that looks like a host.
struct Candidate<'a> {
    host: &'a str,
    /// Whether a scheme, a port or the name of its variable says that it is one. A token may have dots too.
    is_certain: bool,
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

pub(super) fn is_for_telemetry(variable: Option<&ArcStr>) -> bool {
    variable.is_some_and(|variable| OF_TELEMETRY.is_match(variable))
}

pub(super) fn service_key(namespace: &str, name: &str) -> u64 {
    hash::check(namespace, name)
}

pub(super) fn of<'a>(
    containers: impl Iterator<Item = &'a Container>,
    namespace: &str,
) -> References {
    let mut all = References::default();
    for container in containers {
        let env = container.env.iter().flatten();
        let env = env.filter_map(|variable| {
            Some((Some(variable.name.as_str()), variable.value.as_deref()?))
        });
        let words = [&container.command, &container.args].into_iter().flatten().flatten();
        let values = env.chain(words.map(|word| (None, word.as_str())));
        for (variable, value) in values.filter(|(_, value)| value.len() <= MAX_VALUE) {
            for candidate in candidates(variable, &CREDENTIALS.replace_all(value, "${scheme}//")) {
                all.add(&candidate, variable, namespace);
            }
        }
    }
    all
}

impl References {
    fn add(&mut self, candidate: &Candidate<'_>, variable: Option<&str>, namespace: &str) {
        let variable = variable.map(|name| bounded(name, MAX_NAME));
        let services = meanings(candidate.host, namespace);
        for service in services.into_iter().flatten() {
            let is_new = self.services.iter().all(|known| known.service != service);
            if is_new && self.services.len() < MAX_REFERENCES {
                self.services.push(Reference { variable: variable.clone(), service });
            }
        }
        if let Some(name) = candidate.name(namespace)
            && !is_for_telemetry(variable.as_ref())
            && self.hosts.iter().all(|known| known.name != name)
            && self.hosts.len() < MAX_REFERENCES
        {
            self.hosts.push(NamedHost { variable, name, services });
        }
    }
}

impl Candidate<'_> {
    /// The same for all pods that mean the same host. `None` if it may be no host, or is the pod itself.
    fn name(&self, namespace: &str) -> Option<ArcStr> {
        let host = self.host.trim_end_matches('.');
        let is_own = |ip: IpAddr| ip.is_loopback() || ip.is_unspecified();
        if !self.is_certain || host == "localhost" || host.parse().is_ok_and(is_own) {
            return None;
        }
        let name =
            match host.split_once(".svc.").map(|(name, _)| name).or(host.strip_suffix(".svc")) {
                Some(name) => name.to_owned(),
                None if host.contains('.') => host.to_owned(),
                // Such a variable may also hold a switch or a number.
                None if host.parse::<bool>().is_ok() || host.parse::<u64>().is_ok() => return None,
                None => format!("{host}.{namespace}"),
            };
        Some(bounded(&name, MAX_NAME))
    }
}

/// The hosts in a value that has no credentials.
fn candidates<'a>(variable: Option<&str>, value: &'a str) -> Vec<Candidate<'a>> {
    // The name of a variable says nothing about the single words of a connection string.
    let is_plain = !value.contains(['=', '"', '\'', '/']);
    let words = value.split([',', ';', ' ', '\n', '"', '\'']);
    let hosts = words.filter_map(|word| {
        let found = ADDRESS.captures(word)?;
        let host = found.name("host")?.as_str();
        let name = found.name("key").map(|key| key.as_str()).or(variable);
        let scheme = found.name("scheme").map(|scheme| scheme.as_str());
        let has_port = found.name("port").is_some();
        let is_for_host = name.is_some_and(|name| OF_HOST.is_match(name));
        if !(scheme.is_some() || has_port || is_for_host || host.contains('.')) {
            return None;
        }
        // A bare `//` stands where credentials have been cut off, and what follows may be the rest of a password.
        let is_certain = if is_for_host && (found.name("key").is_some() || is_plain) {
            true
        } else {
            (has_port || scheme.is_some_and(|scheme| scheme.ends_with("://")))
                && name.is_none_or(|name| is_for_host || !OF_SECRET.is_match(name))
        };
        Some(Candidate { host, is_certain })
    });
    hosts.collect()
}

/// The Services that a pod's resolver may find for a host. One of a headless Service's pods comes before its name.
fn meanings(host: &str, own: &str) -> [Option<u64>; 2] {
    let labels =
        host.split('.').filter(|label| !label.is_empty()).take_while(|label| *label != "svc");
    let key = |namespace, name| Some(service_key(namespace, name));
    match labels.collect::<Vec<_>>()[..] {
        [name] => [key(own, name), None],
        [first, second] if !host.contains(".svc") => [key(second, first), key(own, second)],
        [name, namespace] | [_, name, namespace] => [key(namespace, name), None],
        _ => [None, None],
    }
}
