//! The text of a list, read as Prometheus reads it.
//!
//! No error quotes the text: a target may be a URL with a credential.

use std::{collections::BTreeMap, fmt};

use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, MapAccess},
};
use serde_json::error::Category;

/// Most values that the aliases of a YAML list expand to.
const MAX_ALIASED: usize = 1_000_000;

const EXPECTED: &str = "not a list of groups with `targets` and `labels`";

/// Targets with common labels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Group {
    pub(super) targets: Vec<String>,
    /// None is empty: Prometheus takes such a label for absent.
    pub(super) labels: BTreeMap<String, String>,
}

/// Go programs write `null` for an empty list, map or string, and read keys in any case.
impl<'de> Deserialize<'de> for Group {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(GroupVisitor)
    }
}

struct GroupVisitor;

impl<'de> de::Visitor<'de> for GroupVisitor {
    type Value = Group;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a group of targets")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Group, A::Error> {
        let mut group = Group::default();
        while let Some(key) = map.next_key::<String>()? {
            if key.eq_ignore_ascii_case("targets") {
                let targets: Option<Vec<Option<String>>> = map.next_value()?;
                group.targets = targets.into_iter().flatten().flatten().collect();
            } else if key.eq_ignore_ascii_case("labels") {
                let labels: Option<BTreeMap<String, Option<String>>> = map.next_value()?;
                let labels = labels.into_iter().flatten();
                let labels = labels.filter_map(|(name, value)| Some((name, value?)));
                group.labels = labels.filter(|(_, value)| !value.is_empty()).collect();
            } else {
                return Err(de::Error::custom(EXPECTED));
            }
        }
        Ok(group)
    }
}

pub(super) fn json(text: &[u8]) -> Result<Vec<Group>, String> {
    let groups = serde_json::from_slice::<Option<_>>(text);
    groups.map(Option::unwrap_or_default).map_err(|error| match error.classify() {
        Category::Data => format!("{EXPECTED} at line {} column {}", error.line(), error.column()),
        Category::Io | Category::Syntax | Category::Eof => error.to_string(),
    })
}

/// Only the first document counts.
pub(super) fn yaml(text: &str) -> Result<Vec<Group>, String> {
    // The size of the file bounds what is written out; the text that aliases copy is still counted.
    let budget = serde_saphyr::budget! {
        max_events: usize::MAX,
        max_nodes: usize::MAX,
        max_aliases: usize::MAX,
        max_anchors: MAX_ALIASED,
        max_merge_keys: usize::MAX,
        enforce_alias_anchor_ratio: false,
    };
    let aliases = serde_saphyr::alias_limits! { max_total_replayed_events: MAX_ALIASED };
    let options =
        serde_saphyr::options! { budget: budget, alias_limits: aliases, with_snippet: false };
    let documents: Vec<Option<Vec<Group>>> =
        serde_saphyr::from_str_multiple_with_options(text, options)
            .map_err(|error| error.to_string())?;
    Ok(documents.into_iter().next().flatten().unwrap_or_default())
}
