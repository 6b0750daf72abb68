//! The Services that a pod may name in its `env` and its arguments.
//!
//! A value may be a secret, so only a hash is kept of what looks like the name of a Service in it.

use std::sync::LazyLock;

use arcstr::ArcStr;
use k8s_openapi::api::core::v1::Container;
use regex::Regex;

use rollcall_model::hash;

use super::summary::{MAX_NAME, bounded};

/// Most references of a pod, and most bytes of a value that is looked at.
const MAX_REFERENCES: usize = 64;
const MAX_VALUE: usize = 4096;

/// The user and the password of a URL, or of a data source name.
static CREDENTIALS: LazyLock<Regex> = LazyLock::new(|| regex(r"//\S*@|^[^\s=]*@"));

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

/// A place where a pod may name a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reference {
    /// The name of the variable; `None` for an argument.
    pub(super) variable: Option<ArcStr>,
    /// The [`service_key`] of the Service, which need not exist.
    pub(super) service: u64,
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

pub(super) fn service_key(namespace: &str, name: &str) -> u64 {
    hash::check(namespace, name)
}

/// The first reference to each Service.
pub(super) fn of<'a>(
    containers: impl Iterator<Item = &'a Container>,
    namespace: &str,
) -> Vec<Reference> {
    let mut all = Vec::<Reference>::new();
    for container in containers {
        let env = container.env.iter().flatten();
        let env = env.filter_map(|variable| {
            Some((Some(variable.name.as_str()), variable.value.as_deref()?))
        });
        let words = [&container.command, &container.args].into_iter().flatten().flatten();
        let values = env.chain(words.map(|word| (None, word.as_str())));
        for (variable, value) in values.filter(|(_, value)| value.len() <= MAX_VALUE) {
            for service in services(variable, value, namespace) {
                if all.len() < MAX_REFERENCES && all.iter().all(|known| known.service != service) {
                    let variable = variable.map(|name| bounded(name, MAX_NAME));
                    all.push(Reference { variable, service });
                }
            }
        }
    }
    all
}

/// The keys of the Services that the hosts in a value may mean.
fn services(variable: Option<&str>, value: &str, namespace: &str) -> Vec<u64> {
    let value = CREDENTIALS.replace_all(value, "//");
    let words = value.split([',', ';', ' ', '\n', '"', '\'']);
    let hosts = words.filter_map(|word| {
        let found = ADDRESS.captures(word)?;
        let host = found.name("host")?.as_str();
        let name = found.name("key").map(|key| key.as_str()).or(variable);
        let is_host = found.name("scheme").or(found.name("port")).is_some()
            || host.contains('.')
            || name.is_some_and(|name| OF_HOST.is_match(name));
        is_host.then_some(host)
    });
    hosts.flat_map(|host| meanings(host, namespace)).flatten().collect()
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
