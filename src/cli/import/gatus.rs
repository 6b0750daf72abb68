//! Reads the configuration of Gatus (<https://github.com/TwiN/gatus#configuration>).
//!
//! `endpoint` converts each endpoint to a service, and `condition` its conditions to settings.

use std::{
    collections::{BTreeMap, HashSet},
    fs,
    path::{Path, PathBuf},
    sync::LazyLock,
};

use anyhow::{Context as _, bail};
use regex::{Captures, Regex};
use serde::{Deserialize, de::IgnoredAny};

use super::{Entry, Import};

mod condition;
mod endpoint;
#[cfg(test)]
mod tests;

/// The keys of a mapping that have no field.
type Others = BTreeMap<String, Option<IgnoredAny>>;

/// A mapping to texts as they are written; a missing one is empty.
type Texts = BTreeMap<String, Option<String>>;

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "the settings of Gatus")]
struct File {
    /// Called `services` in early versions.
    #[serde(alias = "services")]
    endpoints: Option<Vec<Endpoint>>,
    external_endpoints: Option<Vec<External>>,
    #[serde(flatten)]
    others: Others,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "an endpoint")]
struct Endpoint {
    enabled: Option<bool>,
    name: Option<String>,
    group: Option<String>,
    url: Option<String>,
    method: Option<String>,
    body: Option<String>,
    graphql: Option<bool>,
    headers: Option<Texts>,
    interval: Option<String>,
    conditions: Option<Vec<String>>,
    dns: Option<Dns>,
    ssh: Option<Texts>,
    client: Option<Client>,
    alerts: Option<Vec<Alert>>,
    extra_labels: Option<Texts>,
    #[serde(flatten)]
    others: Others,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Dns {
    query_name: String,
    query_type: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "the settings of a client")]
struct Client {
    insecure: Option<bool>,
    ignore_redirect: Option<bool>,
    timeout: Option<String>,
    dns_resolver: Option<String>,
    proxy_url: Option<String>,
    network: Option<String>,
    tls: Option<BTreeMap<String, String>>,
    #[serde(flatten)]
    others: Others,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Alert {
    enabled: Option<bool>,
    failure_threshold: Option<u32>,
    success_threshold: Option<u32>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct External {
    name: String,
    heartbeat: Option<BTreeMap<String, String>>,
}

/// What an endpoint speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Http,
    Https,
    Tcp,
    Tls,
    Starttls,
    Udp,
    Icmp,
    Dns,
    Grpc,
    Grpcs,
    Ssh,
}

/// Converts a file, or all files in a directory.
pub(super) fn read(path: &Path) -> anyhow::Result<Import> {
    let mut files = Vec::new();
    for path in paths(path)? {
        let parsed = fs::read_to_string(&path).map_err(Into::into).and_then(|text| parse(&text));
        files.extend(parsed.with_context(|| format!("cannot read {}", path.display()))?);
    }
    let import = convert(files);
    if import.entries.is_empty() {
        bail!("{} has no `endpoints`; is it a configuration of Gatus?", path.display());
    }
    Ok(import)
}

fn paths(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let pattern = format!("{}/**/*", glob::Pattern::escape(&path.to_string_lossy()));
    // A ConfigMap has its files once more in a hidden folder.
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..Default::default() };
    let mut paths = glob::glob_with(&pattern, options)?.collect::<Result<Vec<_>, _>>()?;
    paths.retain(|path| path.extension().is_some_and(|it| it == "yaml" || it == "yml"));
    Ok(paths)
}

/// The documents of a file.
fn parse(text: &str) -> anyhow::Result<Vec<File>> {
    // Hundreds of endpoints often share one anchor.
    let budget = serde_saphyr::budget! { enforce_alias_anchor_ratio: false };
    let options = serde_saphyr::options! { budget: budget };
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    Ok(serde_saphyr::from_str_multiple_with_options(text, options)?)
}

fn convert(files: Vec<File>) -> Import {
    let (mut import, mut names) = (Import::default(), HashSet::new());
    for file in files {
        for endpoint in file.endpoints.into_iter().flatten() {
            let name = service_name(&endpoint, &mut names);
            import.entries.push(endpoint::convert(name, &endpoint));
        }
        import.entries.extend(file.external_endpoints.iter().flatten().map(external));
        for note in file.others.keys().filter_map(|key| top_level(key)) {
            if !import.notes.contains(&note) {
                import.notes.push(note);
            }
        }
    }
    import
}

/// A name that DNS can answer for and that no other service has.
fn service_name(endpoint: &Endpoint, taken: &mut HashSet<String>) -> String {
    let name = endpoint.name.as_deref().unwrap_or_default();
    let mut name = slug(name);
    if taken.contains(&name) {
        name = slug(&format!("{} {name}", endpoint.group.as_deref().unwrap_or_default()));
    }
    let (mut free, mut number) = (name.clone(), 1);
    while !taken.insert(free.clone()) {
        number += 1;
        free = format!("{name}-{number}");
    }
    free
}

fn slug(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    let slug = words.collect::<Vec<_>>().join("-").to_lowercase();
    if slug.is_empty() { "endpoint".to_owned() } else { slug }
}

fn external(endpoint: &External) -> Entry {
    let name = slug(&endpoint.name);
    let ttl = endpoint.heartbeat.as_ref().and_then(|heartbeat| heartbeat.get("interval"));
    let note = format!(
        "an external endpoint; register it with `rollcall register --name {name} --check-ttl {}`, \
         and report to /v1/agent/check/pass/service:{name}",
        ttl.map_or("DURATION", String::as_str)
    );
    Entry { name, service: None, is_active: false, notes: vec![note] }
}

/// What to say about a key beside the endpoints; `None` if nothing is lost with it.
fn top_level(key: &str) -> Option<String> {
    const NEEDLESS: [&str; 5] = [
        "metrics",
        "debug",
        "concurrency",
        "disable-monitoring-lock",
        "skip-invalid-config-update",
    ];
    let why = match key {
        _ if NEEDLESS.contains(&key) || key.starts_with("x-") => return None,
        "alerting" => "see `alertmanagers` and `webhooks`",
        "storage" => "data is kept in `data_dir`, and history is not carried over",
        "web" => "see `listen`",
        "security" => "see `auth`",
        "ui" | "announcements" => "the page has no such settings",
        "maintenance" => "see `maintenance_windows`",
        "suites" => "a check is one request, and passes no values to another",
        "connectivity" => "see `self_health.anchors`",
        _ => "it has no equivalent; anchors in it have been applied",
    };
    Some(format!("`{key}`: {why}"))
}

/// Rewrites Gatus's `$NAME` as `${NAME}`, and its `$$` as a dollar sign.
fn variables(text: &str) -> String {
    static DOLLAR: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"\$(?:\$\{?|([A-Za-z_][A-Za-z0-9_]*))").expect("a valid expression")
    });
    let replace = |found: &Captures<'_>| match (found.get(1), &found[0]) {
        (Some(name), _) => format!("${{{}}}", name.as_str()),
        (None, "$$") => "$".to_owned(),
        (None, literal) => literal.to_owned(),
    };
    DOLLAR.replace_all(text, replace).into_owned()
}
