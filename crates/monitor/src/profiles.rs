//! What people are told about a service besides its health: its labels, its description and its runbook.
//!
//! Instances carry these in their metadata, wherever they come from. A source of instances only has to put them there.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use arcstr::ArcStr;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use url::Url;

use rollcall_model::compact::Pairs;
use rollcall_runtime::printable;

use super::checks::discovered;

#[cfg(test)]
mod tests;

/// The keys of the metadata. That of a label is its name.
pub const DESCRIPTION: &str = "description";
pub const RUNBOOK_URL: &str = "runbook_url";

/// Is present if a source says that the outages of an instance are only tickets.
pub(crate) const NEVER_PAGES: &str = "rollcall_never_pages";

/// Most labels of a service.
const MAX_LABELS: usize = 8;

/// Most characters of a label's name and of its value, as in Kubernetes.
const MAX_LABEL: usize = 63;

/// Most characters of a description, and most bytes of a runbook's URL.
pub const MAX_DESCRIPTION: usize = 300;
const MAX_URL: usize = 500;

/// The labels that tell alerts and series apart, and the keys of metadata that mean something else.
const RESERVED: [&str; 25] = [
    "alertname",
    "alertstate",
    "check",
    "container",
    "daemon",
    "depends_on",
    "description",
    "endpoint",
    "incident",
    "instance",
    "job",
    "long",
    "namespace",
    "node",
    "notify_after",
    "now_down",
    "pod",
    "protocol",
    "runbook_url",
    "service",
    "service_name",
    "severity",
    "short",
    "target",
    "uid",
];

/// By the name of their service. Most that would be empty are left out.
pub type Profiles = BTreeMap<ArcStr, Arc<Profile>>;

/// It is a part of the agents' reports: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Profile {
    #[serde(skip_serializing_if = "Pairs::is_empty")]
    pub labels: Pairs,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<ArcStr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runbook_url: Option<ArcStr>,
    /// Whether its outages are only tickets.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub never_pages: bool,
}

/// The keys that the user has chosen as labels, each with the name of its label.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Vec<String>")]
pub struct LabelKeys(Arc<[(ArcStr, ArcStr)]>);

impl Profile {
    /// What one instance says. A value that is too long is cut, and a runbook that is no link is left out.
    pub fn of(meta: &Pairs, keys: &LabelKeys) -> Self {
        let get = |key: &str| meta.get(key).map(ArcStr::as_str);
        Self {
            labels: keys.read(get),
            description: get(DESCRIPTION).and_then(|it| one_line(it, MAX_DESCRIPTION)),
            runbook_url: get(RUNBOOK_URL).and_then(|it| runbook_url(it).ok()),
            never_pages: never_pages(meta),
        }
    }

    /// What the instances of a service say together, by their metadata. `None` if there are none.
    pub fn of_all<'a>(metas: impl Iterator<Item = &'a Pairs>, keys: &LabelKeys) -> Option<Self> {
        metas.map(|it| Self::of(it, keys)).reduce(|one, other| one.merged(&other))
    }

    /// The metadata from which [`Self::of`] reads it again.
    pub fn to_meta(&self) -> impl Iterator<Item = (ArcStr, ArcStr)> {
        let texts = [
            (DESCRIPTION, self.description.clone()),
            (RUNBOOK_URL, self.runbook_url.clone()),
            (NEVER_PAGES, self.never_pages.then(|| "true".into())),
        ];
        let texts = texts.into_iter().filter_map(|(key, value)| Some((key.into(), value?)));
        self.labels.iter().map(|(name, value)| (name.clone(), value.clone())).chain(texts)
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// That of two instances of one service. Where they differ, the value that sorts first counts, so that the order
    /// in which daemons see the instances does not matter.
    pub fn merged(&self, other: &Self) -> Self {
        let mut labels: Vec<_> = self.labels.iter().chain(&other.labels).collect();
        labels.sort_unstable();
        labels.dedup_by_key(|(name, _)| *name);
        let first = |a: &Option<ArcStr>, b: &Option<ArcStr>| a.iter().chain(b).min().cloned();
        Self {
            labels: labels.into_iter().map(|(name, it)| (name.clone(), it.clone())).collect(),
            description: first(&self.description, &other.description),
            runbook_url: first(&self.runbook_url, &other.runbook_url),
            never_pages: self.never_pages && other.never_pages,
        }
    }
}

/// Gives services these labels in place of their present ones.
pub(crate) fn override_labels<'a>(
    profiles: &mut Profiles,
    labels: impl Iterator<Item = (&'a ArcStr, &'a Pairs)>,
) {
    for (service, labels) in labels {
        if !labels.is_empty() || profiles.contains_key(service) {
            Arc::make_mut(profiles.entry(service.clone()).or_default()).labels = labels.clone();
        }
    }
}

impl LabelKeys {
    /// The labels of an object, whose own labels or metadata `get` looks up. Of keys with the same name, the first one
    /// present counts. A label's name serves as a key too, since metadata in Consul's API can have no `/` or `.`.
    pub fn read<'a>(&self, get: impl Fn(&str) -> Option<&'a str>) -> Pairs {
        let by_key = self.0.iter().map(|(key, name)| (key, name));
        let by_name = self.0.iter().filter(|(key, name)| key != name).map(|(_, name)| (name, name));
        let found = by_key.chain(by_name).rev();
        found
            .filter_map(|(key, name)| Some((name.clone(), one_line(get(key)?, MAX_LABEL)?)))
            .collect()
    }

    pub fn has_name(&self, name: &str) -> bool {
        self.0.iter().any(|it| it.1 == name)
    }
}

impl TryFrom<Vec<String>> for LabelKeys {
    type Error = String;

    fn try_from(keys: Vec<String>) -> Result<Self, String> {
        if keys.len() > MAX_LABELS {
            return Err(format!("too many labels: {}; the limit is {MAX_LABELS}", keys.len()));
        }
        let each = keys.iter().map(|key| Ok((key.into(), label_name(key)?)));
        Ok(Self(each.collect::<Result<_, String>>()?))
    }
}

impl JsonSchema for LabelKeys {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "LabelKeys".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Vec::<String>::json_schema(generator)
    }
}

/// Such as `part_of` for `app.kubernetes.io/part-of`.
fn label_name(key: &str) -> Result<ArcStr, String> {
    let name = key.rsplit('/').next().unwrap_or(key).replace(['-', '.'], "_");
    let is_valid = name.len() <= MAX_LABEL
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let is_ours = RESERVED.contains(&name.as_str())
        || [discovered::CLASS_LABELS, discovered::INFO_LABELS].concat().contains(&name.as_str())
        || name.starts_with("rollcall_");
    if !is_valid {
        Err(format!(
            "{key:?} cannot be a label: use up to {MAX_LABEL} letters, digits, `_`, `-` and `.`, beginning with a letter"
        ))
    } else if is_ours {
        Err(format!("{key:?} cannot be a label: `{name}` already has a meaning"))
    } else {
        Ok(name.into())
    }
}

/// Whether an instance has [`NEVER_PAGES`].
pub fn never_pages(meta: &Pairs) -> bool {
    meta.contains_key(NEVER_PAGES) && discovered::source(meta).is_some()
}

/// The link in a form that no chat takes for markup. An error says what is expected.
pub fn runbook_url(text: &str) -> Result<ArcStr, String> {
    let url = Url::parse(text).ok().filter(|it| ["http", "https"].contains(&it.scheme()));
    let url = url.ok_or("expected a URL such as `https://wiki.example.org/runbooks/web`")?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("expected a URL without a user or password, since it is sent to chats".into());
    }
    let encode = |c: char| match c {
        '@' | '|' | '<' | '>' | '(' | ')' | '`' | '"' | ' ' => format!("%{:02X}", u32::from(c)),
        _ => c.to_string(),
    };
    let link: String = url.as_str().chars().map(encode).collect();
    if link.len() > MAX_URL {
        return Err(format!("expected a URL of at most {MAX_URL} bytes"));
    }
    Ok(link.into())
}

/// At most so many characters of a text, without control characters. `None` if nothing is left.
pub fn one_line(text: &str, most: usize) -> Option<ArcStr> {
    let words = text.split(|c: char| c.is_whitespace() || printable::is_control(c));
    let line = words.filter(|it| !it.is_empty()).collect::<Vec<_>>().join(" ");
    let line = match line.char_indices().nth(most - 1) {
        Some((end, _)) if line.chars().count() > most => format!("{}…", &line[..end]),
        Some(_) | None => line,
    };
    (!line.is_empty()).then(|| line.into())
}
