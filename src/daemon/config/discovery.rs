//! The entries of `discovery`: lists of targets with the checks that they get.

use std::{num::NonZeroU16, ops::RangeInclusive, path::Path, time::Duration};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::duration::Period;
use rollcall_outbound::{etcd, http::Destination};
use rollcall_probe::{http::AuthSpec, tls};
use rollcall_source::sd::{
    List, Origin, Template,
    etcd::{Prefix, SERVICE_LABEL},
};

use super::{
    check::{CheckEntry, Common, head},
    diagnostic::Problem,
    read::Reader,
    scalar::ServiceNameText,
    service,
    tree::Node,
};
pub use crate::compat::file::Discovery;

/// Above ten minutes, `RollcallDiscoveryFailing` would fire between two refreshes.
const REFRESH: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(600);

/// A list of targets in the format of Prometheus' `file_sd` or `http_sd`, or in etcd. See
/// [Discovery](discovery.md).
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Discovery")]
pub(crate) struct DiscoveryEntry {
    /// The name of the list, of letters, digits, `-` and `_`; also the service of targets without
    /// `service_label`. Required.
    pub(crate) name: ServiceNameText,
    /// JSON or YAML files with the list, relative to this file's folder; wildcards are allowed.
    #[serde(default)]
    pub(crate) files: Vec<String>,
    /// The URL of the list, instead of `files`. Default: none.
    pub(crate) url: Option<String>,
    /// The etcd in which targets register themselves, instead of `files`. Default: none.
    pub(crate) etcd: Option<etcd::Config>,
    /// The prefix of their keys, such as `/services/`. Required with `etcd`.
    pub(crate) prefix: Option<String>,
    /// How often the list is read, 1s to 10m; etcd is watched. Default: 5s for files, 1m for a URL.
    pub(crate) refresh: Option<Period>,
    /// The label whose value is the name of a target's service. In etcd, the key names it.
    #[serde(default = "job")]
    pub(crate) service_label: String,
    /// The port of targets that name none. Default: none.
    pub(crate) port: Option<NonZeroU16>,
    /// The checks of every target; at least one. `check_defaults` of the file apply.
    #[serde(default)]
    pub(crate) checks: Vec<CheckEntry>,
    /// The credentials for `url`. Default: none.
    pub(crate) auth: Option<AuthSpec>,
    /// TLS settings for an `https://` URL.
    #[serde(default)]
    pub(crate) tls: tls::Spec,
}

fn job() -> String {
    "job".to_owned()
}

/// Reads all entries; files are relative to `folder`.
pub(super) fn read_all(
    reader: &mut Reader<'_>,
    nodes: Vec<Node>,
    common: Common<'_>,
    folder: &Path,
    advice: &mut Vec<Problem>,
) -> Vec<List> {
    let mut lists: Vec<List> = Vec::new();
    for mut node in nodes {
        let checks = reader.take_list(&mut node, "checks");
        let location = reader.place(&head(&node));
        let entry = reader.read::<DiscoveryEntry>(node);
        let specs = service::check_specs(reader, &checks, common, advice);
        let Some(entry) = entry.map(|reading| reading.value) else { continue };
        let name = entry.name.get().clone();
        let origin = if checks.is_empty() {
            Err("a list needs `checks`, or nothing is probed".to_owned())
        } else if lists.iter().any(|list| list.template.name == name) {
            Err(format!("the name `{name}` is used by another list"))
        } else {
            entry.origin(folder)
        };
        match origin {
            Ok(origin) => {
                let (refresh, port) = (entry.refresh(), entry.port.map(NonZeroU16::get));
                let is_keyed = entry.etcd.is_some();
                let service_label =
                    if is_keyed { SERVICE_LABEL.to_owned() } else { entry.service_label };
                let template = Template { name, service_label, port, checks: specs };
                lists.push(List::new(origin, refresh, template));
            }
            Err(problem) => reader.report(Problem::error(problem).at(location, "in this list")),
        }
    }
    lists
}

impl DiscoveryEntry {
    fn refresh(&self) -> Duration {
        let default = Duration::from_secs(if self.url.is_some() { 60 } else { 5 });
        self.refresh.map_or(default, Period::get)
    }

    /// Where the list is read from, if the entry is valid.
    fn origin(&self, folder: &Path) -> Result<Origin, String> {
        // The name is part of a file's.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        if !self.name.get().as_str().chars().all(is_plain) {
            return Err("`name` may only have letters, digits, `-` and `_`".into());
        }
        if !REFRESH.contains(&self.refresh()) {
            return Err("`refresh` must be between 1s and 10m".into());
        }
        if self.etcd.is_some() || self.prefix.is_some() {
            return self.prefix().map(|prefix| Origin::Etcd(prefix.into()));
        }
        match (&self.url, self.files.is_empty()) {
            (Some(url), true) => {
                let to = Destination::new(url, self.auth.as_ref(), &self.tls);
                Ok(Origin::Url(to.map_err(|problem| format!("invalid `url`: {problem}"))?.into()))
            }
            (None, false) => {
                let folder = glob::Pattern::escape(&folder.to_string_lossy());
                let pattern = |file: &String| {
                    glob::Pattern::new(file)
                        .map_err(|e| format!("invalid pattern `{file}`: {e}"))?;
                    Ok::<_, String>(Path::new(&folder).join(file).display().to_string())
                };
                self.files.iter().map(pattern).collect::<Result<_, _>>().map(Origin::Files)
            }
            _ => Err("a list needs one of `files`, `url` and `etcd`".into()),
        }
    }

    fn prefix(&self) -> Result<Prefix, String> {
        let prefix = self.prefix.as_deref().filter(|prefix| !prefix.is_empty());
        let (Some(etcd), Some(prefix)) = (self.etcd.clone(), prefix) else {
            return Err("`etcd` and `prefix` need each other".into());
        };
        if self.url.is_some() || !self.files.is_empty() || self.service_label != job() {
            return Err("a list in etcd has no `files`, `url` or `service_label`".into());
        }
        if self.auth.is_some() || self.tls != tls::Spec::default() {
            return Err("etcd's credentials and `tls` belong within `etcd`".into());
        }
        etcd.check()?;
        Ok(Prefix { etcd, prefix: format!("{}/", prefix.strip_suffix('/').unwrap_or(prefix)) })
    }
}
