//! Reads the configuration of Gatus (<https://github.com/TwiN/gatus#configuration>).
//!
//! `endpoint` and `suite` make services, `external` makes heartbeats, and `condition` the settings of
//! checks. `alerting`, `maintenance` and `status_page` gather what the endpoints share.
//!
//! - A service that rollcall would reject, or that is not enabled, is written as a comment. A
//!   variable as `enabled` is taken as true.
//! - Without a condition on `[STATUS]` any status passes, or 2xx if another condition could not be
//!   converted. Without one on `[DNS_RCODE]`, `NOERROR` is expected.
//! - A `body` over TCP, UDP or WebSocket needs an answer. Conditions on the body see its first 64
//!   KiB, and `null` counts as absent.
//! - A `certificate` check runs at most hourly unless the endpoint has `alerts`.
//! - Thresholds are those of `alerts`, of `default-alert`, or else 3 and 2, in runs an interval
//!   apart.
//! - The `ttl` of an external endpoint is `failure-threshold` and a half times its interval.
//! - In a custom body, `[ALERT_DESCRIPTION]` becomes the message's title and `[ENDPOINT_URL]` its
//!   link; `[ENDPOINT_GROUP]` is empty.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Map, Value};

use self::{
    alerting::{Alert, Alerting},
    connectivity::Connectivity,
    external::External,
    maintenance::{Maintenance, Windows},
    status_page::{Page, Ui},
    suite::Suite,
    variable::{Switch, variables},
};
use super::{Entry, Import};

mod alerting;
mod condition;
mod connectivity;
mod endpoint;
mod external;
mod maintenance;
mod provider;
mod status_page;
mod suite;
#[cfg(test)]
mod tests;
mod variable;

const HTTP_CHANGES: &str = "over HTTP, an unexpected 429 is only a warning, and no redirect from https \
                            to http is followed";

/// The keys of a mapping that have no field.
type Others = BTreeMap<String, Option<IgnoredAny>>;

/// A mapping to texts as they are written; a missing one is empty.
type Texts = BTreeMap<String, Option<String>>;

/// A mapping of our configuration.
type Settings = Map<String, Value>;

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "the settings of Gatus")]
struct File {
    /// Called `services` in early versions.
    #[serde(alias = "services")]
    endpoints: Option<Vec<Endpoint>>,
    external_endpoints: Option<Vec<External>>,
    suites: Option<Vec<Suite>>,
    alerting: Option<Settings>,
    maintenance: Option<Maintenance>,
    ui: Option<Ui>,
    connectivity: Option<Connectivity>,
    #[serde(flatten)]
    others: Others,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "an endpoint")]
struct Endpoint {
    enabled: Option<Switch>,
    name: Option<String>,
    group: Option<String>,
    url: Option<String>,
    method: Option<String>,
    body: Option<String>,
    graphql: Option<Switch>,
    headers: Option<Texts>,
    interval: Option<String>,
    conditions: Option<Vec<String>>,
    dns: Option<Dns>,
    ssh: Option<Texts>,
    client: Option<Client>,
    alerts: Option<Vec<Alert>>,
    maintenance_windows: Option<Vec<Maintenance>>,
    extra_labels: Option<Texts>,
    ui: Option<Settings>,
    /// What a step of a suite passes on to later ones.
    store: Option<Texts>,
    #[serde(flatten)]
    others: Others,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Dns {
    query_name: String,
    query_type: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "the settings of a client")]
struct Client {
    insecure: Option<Switch>,
    ignore_redirect: Option<Switch>,
    timeout: Option<String>,
    dns_resolver: Option<String>,
    proxy_url: Option<String>,
    network: Option<String>,
    tls: Option<BTreeMap<String, String>>,
    oauth2: Option<OAuth2>,
    #[serde(flatten)]
    others: Others,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct OAuth2 {
    token_url: Option<String>,
    client_id: Option<String>,
    client_secret: Option<String>,
    scopes: Option<Vec<String>>,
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
    Websocket,
}

/// The names that services have got.
#[derive(Debug, Default)]
struct Names {
    taken: HashSet<String>,
    /// The last number that was tried after each name.
    numbers: HashMap<String, usize>,
}

/// Converts a file, or all files in a directory. The status page is yet to be added.
pub(super) fn read(path: &Path) -> anyhow::Result<(Import, Page)> {
    let mut files = Vec::new();
    for path in paths(path)? {
        let parsed = fs::read_to_string(&path).map_err(Into::into).and_then(|text| parse(&text));
        files.extend(parsed.with_context(|| format!("cannot read {}", path.display()))?);
    }
    let (import, page) = convert(&files);
    if import.entries.is_empty() {
        bail!("{} has no `endpoints`; is it a configuration of Gatus?", path.display());
    }
    Ok((import, page))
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
    let read = |text: &str| -> anyhow::Result<Vec<File>> {
        // Hundreds of endpoints often share one anchor.
        let budget = serde_saphyr::budget! { enforce_alias_anchor_ratio: false };
        let options = serde_saphyr::options! { budget: budget };
        Ok(serde_saphyr::from_str_multiple_with_options(text, options)?)
    };
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    // Gatus expands variables first, so their braces may stand where YAML allows none.
    read(text).or_else(|error| read(&variable::without_braces(text)).or(Err(error)))
}

fn convert(files: &[File]) -> (Import, Page) {
    let (mut import, mut names) = (Import::default(), Names::default());
    let mut alerting = Alerting::new(files.iter().filter_map(|file| file.alerting.as_ref()));
    let mut windows = Windows::new(files.iter().filter_map(|file| file.maintenance.as_ref()));
    let mut page = Page::new(files);
    for endpoint in files.iter().flat_map(|file| file.endpoints.iter().flatten()) {
        let (group, alerts) = (endpoint.group.as_deref(), endpoint.alerts.iter().flatten());
        let alerts = alerting.resolve(alerts, group);
        let name = names.assign(endpoint.name.as_deref(), group);
        let mut entry = endpoint::convert(name, endpoint, &alerts);
        enable(&mut entry, endpoint.enabled.as_ref());
        alerting.subscribe(&mut entry, &alerts);
        windows.cover(&mut entry, endpoint.maintenance_windows.iter().flatten());
        page.add(&entry, endpoint.name.as_deref(), group);
        import.entries.push(entry);
    }
    for suite in files.iter().flat_map(|file| file.suites.iter().flatten()) {
        let alerts = suite.steps().flat_map(|step| step.alerts.iter().flatten());
        let alerts = alerting.resolve(alerts, suite.group.as_deref());
        let name = names.assign(suite.name.as_deref(), suite.group.as_deref());
        let mut entry = suite.convert(name, &alerts);
        enable(&mut entry, suite.enabled.as_ref());
        alerting.subscribe(&mut entry, &alerts);
        let own = suite.steps().flat_map(|step| step.maintenance_windows.iter().flatten());
        windows.cover(&mut entry, own);
        page.add(&entry, suite.name.as_deref(), suite.group.as_deref());
        import.entries.push(entry);
    }
    for external in files.iter().flat_map(|file| file.external_endpoints.iter().flatten()) {
        let alerts = alerting.resolve(external.alerts.iter().flatten(), external.group.as_deref());
        let name = names.assign(external.name.as_deref(), external.group.as_deref());
        let mut entry = external.convert(name, &alerts);
        enable(&mut entry, external.enabled.as_ref());
        alerting.subscribe(&mut entry, &alerts);
        windows.cover(&mut entry, external.maintenance_windows.iter().flatten());
        page.add(&entry, external.name.as_deref(), external.group.as_deref());
        import.entries.push(entry);
    }
    let others: BTreeSet<_> = files.iter().flat_map(|file| file.others.keys()).collect();
    import.notes.extend(others.into_iter().filter_map(|key| top_level(key)));
    let services = import.entries.iter().filter_map(|entry| entry.service.as_ref());
    let mut keys = services.flat_map(|it| &it.checks).flat_map(|check| check.probe.keys());
    if keys.any(|key| key == "http" || key == "steps") {
        import.changes.push(HTTP_CHANGES.to_owned());
    }
    alerting.finish(&mut import);
    windows.finish(&mut import);
    connectivity::convert(files.iter().filter_map(|file| file.connectivity.as_ref()), &mut import);
    (import, page)
}

/// Makes an entry a comment if it is switched off.
fn enable(entry: &mut Entry, switch: Option<&Switch>) {
    match switch.filter(|_| entry.is_active) {
        Some(Switch::Off) => {
            entry.is_active = false;
            entry.notes.push("left out: it is not enabled".to_owned());
        }
        Some(Switch::Variable(text)) => {
            entry.changes.push(variable::assumed("enabled", text, true));
        }
        Some(Switch::On) | None => {}
    }
}

impl Names {
    /// A name that DNS can answer for and that no other service has.
    fn assign(&mut self, name: Option<&str>, group: Option<&str>) -> String {
        let written = name.unwrap_or_default();
        let mut name = slug(written);
        if self.taken.contains(&name) {
            name = slug(&format!("{} {written}", group.unwrap_or_default()));
        }
        let (mut free, number) = (name.clone(), self.numbers.entry(name.clone()).or_insert(1));
        while !self.taken.insert(free.clone()) {
            *number += 1;
            free = format!("{name}-{number}");
        }
        free
    }
}

fn set(settings: &mut Settings, key: &str, value: Option<impl Into<Value>>) {
    settings.extend(value.map(|value| (key.to_owned(), value.into())));
}

fn texts(all: Option<&Texts>) -> impl Iterator<Item = (&String, &str)> {
    all.into_iter().flatten().map(|(key, value)| (key, value.as_deref().unwrap_or_default()))
}

/// A string, a number or a boolean as text.
fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// The tags of a service in a group.
fn tags(group: Option<&str>) -> Vec<String> {
    group.filter(|group| !group.is_empty()).map(variables).into_iter().collect()
}

fn slug(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    let slug = words.collect::<Vec<_>>().join("-").to_lowercase();
    if slug.is_empty() { "endpoint".to_owned() } else { slug }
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
        "storage" => "data is kept in `data_dir`, and history is not carried over",
        "web" => "see `listen`",
        "security" => "see `auth`",
        "announcements" => "post them with `rollcall status-page post`",
        _ => "it has no equivalent; anchors in it have been applied",
    };
    Some(format!("`{key}`: {why}"))
}
