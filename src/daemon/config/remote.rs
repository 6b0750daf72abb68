//! `remote_config`: where a part of the configuration is fetched from, and what that part may say.
//!
//! The remote document replaces only keys that a reload applies, and none that says whom the daemon
//! trusts or what it may do: those stay with the local file.

pub(crate) mod document;
#[cfg(test)]
mod tests;

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::duration::Period;
use rollcall_outbound::{etcd, http::Destination, proxy::Proxies};
use rollcall_probe::{http::AuthSpec, tls};

use self::document::{Document, PublicKey};
use super::{
    ConfigFile, Inputs,
    check::{self, Common},
    diagnostic::{Location, Problem, Report, Source},
    expand,
    read::Reader,
    service::{self, Roll},
    setting::Setting,
    tree::{self, Entry, Node, Value},
};

/// The keys that a document may have.
const KEYS: [&str; 5] = ["services", "check_defaults", "guard", "damping", "status_page"];

/// Above ten minutes, `RollcallDiscoveryFailing` would fire between two refreshes.
const REFRESH: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(600);

/// Where a part of the configuration is fetched from. See
/// [Remote configuration](operation.md#remote-configuration).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoteConfig {
    /// The URL of the document. Default: none.
    url: Option<String>,
    /// The URL of a Consul or rollcall that has the document in `key`, instead of `url`. Default:
    /// none.
    consul: Option<String>,
    /// The etcd that has the document in `key`, instead of `url`. Default: none.
    etcd: Option<etcd::Config>,
    /// The key in `consul` or `etcd`. Default: none.
    key: Option<String>,
    /// The credentials for `url`, or the token for `consul` as `bearer_file`. Default: none.
    auth: Option<AuthSpec>,
    /// TLS settings for `url` or `consul`.
    #[serde(default)]
    tls: tls::Spec,
    /// How often `url` is fetched, 1s to 10m. Keys are watched.
    #[serde(default = "refresh")]
    pub(crate) refresh: Period,
    /// Ed25519 keys from `rollcall config keygen`. If there are any, the document must be signed
    /// with one of them.
    #[serde(default)]
    #[schemars(with = "Vec<String>")]
    pub(crate) public_keys: Vec<PublicKey>,
}

const fn refresh() -> Period {
    Period::from_secs(30)
}

/// Where the document is.
#[derive(Debug)]
pub(crate) enum Origin {
    Url(Destination),
    Consul(Destination, String),
    Etcd(etcd::Client, String),
}

impl RemoteConfig {
    /// Checks the settings and reads the files that they name.
    pub(crate) fn origin(&self, proxies: &Proxies) -> Result<Origin, String> {
        if !REFRESH.contains(&self.refresh.get()) {
            return Err("`refresh` must be between 1s and 10m".into());
        }
        let to = |name: &str, url: &str| {
            Destination::new(url, self.auth.as_ref(), &self.tls)
                .map_err(|problem| format!("invalid `{name}`: {problem}"))
        };
        let key = self.key.clone().filter(|key| !key.is_empty());
        let key = key.ok_or("`consul` and `etcd` need a `key`");
        match (&self.url, &self.consul, &self.etcd) {
            (Some(_), None, None) if self.key.is_some() => Err("`url` takes no `key`".into()),
            (Some(url), None, None) => Ok(Origin::Url(to("url", url)?)),
            (None, Some(url), None) => Ok(Origin::Consul(to("consul", url)?, key?)),
            (None, None, Some(_)) if self.auth.is_some() || self.tls != tls::Spec::default() => {
                Err("etcd's credentials and `tls` belong within `etcd`".into())
            }
            (None, None, Some(config)) => {
                Ok(Origin::Etcd(etcd::Client::through(config, proxies)?, key?))
            }
            _ => Err("`remote_config` needs exactly one of `url`, `consul` and `etcd`".into()),
        }
    }
}

/// The `services` and `check_defaults` of a document, still to be read.
pub(super) struct Services {
    source: Arc<Source>,
    root: Node,
}

/// Validates `remote_config`, and replaces the file's settings by those of the document in force.
pub(super) fn overlay(
    reader: &mut Reader<'_>,
    root: &Node,
    inputs: &Inputs,
    file: &mut ConfigFile,
) -> Option<Services> {
    validate(reader, root, inputs, file);
    let document = inputs.remote.as_deref()?;
    let source = Source::new("remote configuration", document.text.as_str());
    let mut root = parse(&source, reader.problems)?;
    if document.serial.is_some() {
        expand::variables(&mut root, &source, inputs.expand_env, reader.problems)?;
    } else if !needs_no_signature(&source, &root, reader.problems) {
        return None;
    }
    let is_setting = |entry: &&Entry| !["services", "check_defaults"].contains(&entry.key.as_str());
    let value = Value::Map(root.entries().iter().filter(is_setting).cloned().collect());
    let mut reader = reader.of(&source);
    let remote = reader.read::<ConfigFile>(Node { value, span: root.span.clone() })?.value;
    super::validate::sections(&mut reader, &root, &remote);
    let has = |key: &str| root.get(key).is_some();
    if has("guard") {
        file.guard = remote.guard;
    }
    if has("damping") {
        file.damping = remote.damping;
    }
    if has("status_page") {
        file.status_page = remote.status_page;
    }
    has("services").then_some(Services { source, root })
}

impl Services {
    pub(super) fn read(mut self, reader: &mut Reader<'_>, common: Common<'_>) -> Roll {
        let mut reader = reader.of(&self.source);
        let defaults = check::defaults(&mut reader, &mut self.root);
        let common = Common { defaults: &[&defaults], ..common };
        let mut roll = Roll::default();
        for node in reader.take_list(&mut self.root, "services") {
            service::service(&mut reader, &mut roll, node, common);
        }
        roll
    }
}

impl Reader<'_> {
    /// A reader of another file, with the same restrictions.
    fn of<'a>(&'a mut self, source: &'a Arc<Source>) -> Reader<'a> {
        Reader { source, dialect: self.dialect, may: self.may, problems: self.problems }
    }
}

fn validate(reader: &mut Reader<'_>, root: &Node, inputs: &Inputs, file: &ConfigFile) {
    let Some(remote) = &file.remote_config else { return };
    let problem = if inputs.path.as_ref().is_some_and(|path| !path.is_file()) {
        Some("with `remote_config` this file is read again, so it cannot be a pipe".to_owned())
    } else {
        remote.origin(&Proxies::default()).err()
    };
    if let Some(problem) = problem {
        let setting = Setting { root, path: ["remote_config", ""], flag: false };
        setting.blame(reader, Problem::error(problem), "set here");
    }
}

/// What is wrong with a document whatever the local file says: its syntax and its keys.
pub(crate) fn outline_problems(name: &str, document: &Document) -> Report {
    let mut problems = Vec::new();
    parse(&Source::new(name, document.text.as_str()), &mut problems);
    Report::new(problems)
}

/// The tree of a document that has no keys but the allowed ones.
fn parse(source: &Arc<Source>, problems: &mut Vec<Problem>) -> Option<Node> {
    let (root, faults) = tree::parse(source);
    problems.extend(faults);
    let mut root = root?;
    root.remove_extensions();
    let allowed = || format!("it may set {}", KEYS.map(|key| format!("`{key}`")).join(", "));
    let before = problems.len();
    // As it is while another program rewrites it.
    if root.entries().is_empty() {
        problems.push(Problem::error("the remote configuration sets nothing").help(allowed()));
    }
    for entry in root.entries().iter().filter(|entry| !KEYS.contains(&entry.key.as_str())) {
        problems.push(
            Problem::error(format!("a remote configuration cannot set `{}`", entry.key))
                .at(Location::new(source, entry.key_span.clone()), "not allowed")
                .help(allowed()),
        );
    }
    (problems.len() == before).then_some(root)
}

/// Reports what would let whoever can write the document run programs on this host, or send its
/// secrets elsewhere.
fn needs_no_signature(source: &Arc<Source>, root: &Node, problems: &mut Vec<Problem>) -> bool {
    let (before, mut left) = (problems.len(), vec![root]);
    while let Some(node) = left.pop() {
        left.extend(node.items());
        // The keys within these are the user's own.
        let is_read = |key: &str| !["meta", "headers"].contains(&key) && !key.starts_with("x-");
        for entry in node.entries().iter().filter(|entry| is_read(&entry.key)) {
            let key = entry.key.as_str();
            if key.ends_with("_file") || ["exec", "unix_socket", "module"].contains(&key) {
                problems.push(
                    Problem::error(format!("only a signed remote configuration may use `{key}`"))
                        .at(Location::new(source, entry.key_span.clone()), "not allowed")
                        .help("set `remote_config.public_keys`, and use `rollcall config sign`"),
                );
            }
            left.push(&entry.value);
        }
    }
    problems.len() == before
}
