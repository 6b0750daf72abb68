//! Finds the place of a key that is valid, but one level too high or too low. The schema knows which
//! mapping is within which.

use std::sync::LazyLock;

use serde_json::Value;

use crate::daemon::config::{
    schema::{properties, referred, schema},
    tree::Node,
};

/// Most places that are named. A key that more of them have says too little of what was meant.
const MOST: usize = 4;

/// The mappings that are read by themselves, besides the whole file.
const READ_ALONE: [&str; 4] = ["Check", "Instance", "Service", "Discovery"];

static SCHEMA: LazyLock<Value> = LazyLock::new(schema);

/// Where to put a key whose neighbours may be `valid`. `path` leads from `root` to its mapping.
pub(super) fn advice(key: &str, valid: &[&str], root: &Node, path: &[usize]) -> Option<String> {
    let (mut mapping, mut route) = (root, Vec::new());
    for &step in path {
        let entry = mapping.entries().get(step);
        route.extend(entry.map(|entry| entry.key.as_str()));
        mapping = entry.map(|entry| &entry.value).or_else(|| mapping.items().get(step))?;
    }
    let is_this =
        |it: &&Value| properties(it).count() == valid.len() && valid.iter().all(|key| has(it, key));
    let this = mappings().find(is_this)?;
    let below = properties(this).filter(|(_, it)| within(it).is_some_and(|it| has(it, key)));
    let mut places: Vec<_> = below.map(|(name, _)| name.as_str()).collect();
    // Of all the protocols that have this key, the one that the check uses.
    if places.iter().any(|name| mapping.get(name).is_some()) {
        places.retain(|name| mapping.get(name).is_some());
    }
    if (1..=MOST).contains(&places.len()) {
        return Some(format!("put it under {}", alternatives(&places)));
    }
    if let Some((name, above)) = route.split_last() {
        let roots = READ_ALONE.iter().map(|name| &SCHEMA["$defs"][*name]).chain([&*SCHEMA]);
        let mut outers =
            roots.filter_map(|root| above.iter().try_fold(root, |from, name| under(from, name)));
        let outer = outers.find(|outer| under(outer, name) == Some(this))?;
        return has(outer, key).then(|| format!("move it out of `{name}`, one level up"));
    }
    // It is not known what a mapping that is read alone is in, so the advice must hold for all.
    let mut names = Vec::new();
    for outer in mappings() {
        for (name, _) in properties(outer).filter(|(_, it)| within(it) == Some(this)) {
            names.push(has(outer, key).then_some(name.as_str())?);
        }
    }
    names.sort_unstable();
    names.dedup();
    (!names.is_empty()).then(|| format!("move it out of {}, one level up", alternatives(&names)))
}

fn mappings() -> impl Iterator<Item = &'static Value> {
    let root: &'static Value = &SCHEMA;
    root["$defs"].as_object().into_iter().flat_map(serde_json::Map::values).chain([root])
}

fn has(mapping: &Value, key: &str) -> bool {
    mapping["properties"].get(key).is_some()
}

fn under(mapping: &Value, key: &str) -> Option<&'static Value> {
    within(mapping["properties"].get(key)?)
}

/// The mapping that the value of a key is, or is a list of.
fn within(property: &Value) -> Option<&'static Value> {
    let direct = || SCHEMA["$defs"].get(referred(property)?);
    let item = || within(property.get("items")?);
    let option = || property.get("anyOf")?.as_array()?.iter().find_map(within);
    direct().or_else(item).or_else(option)
}

/// "`a`, `b` or `c`".
fn alternatives(names: &[&str]) -> String {
    match names {
        [first @ .., last] if !first.is_empty() => format!("`{}` or `{last}`", first.join("`, `")),
        _ => format!("`{}`", names.concat()),
    }
}
