//! Generates the JSON Schema of the configuration file.
//!
//! schemars describes the structs. This module corrects what it cannot know: that options are left
//! out instead of being `null`, and unique names for the sections, whose types are all called
//! `Config` or `Spec`.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use rollcall_probe::ProbeType;

use super::ConfigFile;

const DEFS: &str = "#/$defs/";

/// The JSON Schema (draft 2020-12) of `ConfigFile`, for editors.
pub fn schema() -> Value {
    let mut root = schemars::schema_for!(ConfigFile).to_value();
    simplify(&mut root);
    let names = names(&root);
    rename(&mut root, &names);
    if let Some(Value::Object(defs)) = root.get_mut("$defs") {
        *defs = std::mem::take(defs)
            .into_iter()
            .map(|(name, def)| (names.get(&name).cloned().unwrap_or(name), def))
            .collect();
    }
    add_what_is_rewritten(&mut root);
    root
}

/// Adds what is removed or rewritten before the structs are read: `x-` keys and short forms.
fn add_what_is_rewritten(root: &mut Value) {
    let extensions = json!({ "^x-": {} });
    root["patternProperties"] = extensions.clone();
    for name in ["Service", "Instance", "Check", "CheckDefaults"] {
        root["$defs"][name]["patternProperties"] = extensions.clone();
    }
    for protocol in ProbeType::probed().filter(|protocol| protocol.has_short_form()) {
        allow_string(&mut root["$defs"]["Check"]["properties"][protocol.as_str()]);
    }
    allow_string(&mut root["$defs"]["HttpStep"]["properties"]["http"]);
}

fn allow_string(property: &mut Value) {
    if let Some(long) = property.as_object_mut().and_then(|keys| keys.remove("$ref")) {
        property["anyOf"] = json!([{ "$ref": long }, { "type": "string" }]);
    }
}

/// Removes `null`, Rust's integer formats, and the line breaks of doc comments.
fn simplify(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(simplify),
        Value::Object(map) => {
            map.values_mut().for_each(simplify);
            simplify_object(map);
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn simplify_object(map: &mut Map<String, Value>) {
    if map.get("default") == Some(&Value::Null) {
        map.remove("default");
    }
    if map.get("format").and_then(Value::as_str).is_some_and(|f| f.starts_with("uint")) {
        map.remove("format");
    }
    if let Some(Value::String(text)) = map.get_mut("description") {
        *text = text.replace('\n', " ");
    }
    if let Some(Value::Array(types)) = map.get_mut("type") {
        types.retain(|name| name != "null");
        if let [single] = &mut types[..] {
            map["type"] = single.take();
        }
    }
    if let Some(Value::Array(options)) = map.get_mut("anyOf") {
        options.retain(|option| option.get("type").is_none_or(|name| name != "null"));
        if let [Value::Object(single)] = &mut options[..] {
            let single = std::mem::take(single);
            map.remove("anyOf");
            for (key, value) in single {
                map.entry(key).or_insert(value);
            }
        }
    }
}

/// Finds better names for definitions: their titles, or the keys that refer to them.
fn names(root: &Value) -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();
    let empty = Map::new();
    let defs = root.get("$defs").and_then(Value::as_object).unwrap_or(&empty);
    for (name, def) in defs {
        if let Some(title) = def.get("title").and_then(Value::as_str) {
            names.insert(name.clone(), title.to_owned());
        }
    }
    for (key, property) in properties(root) {
        if let Some(name) = referred(property).filter(|name| name.starts_with("Config")) {
            names.insert(name.to_owned(), capitalised(key));
        }
    }
    names
}

/// Converts a key from snake case to camel case with a capital first letter.
fn capitalised(key: &str) -> String {
    let word = |word: &str| {
        let mut letters = word.chars();
        letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect::<String>()
    };
    key.split('_').map(word).collect()
}

fn rename(value: &mut Value, names: &BTreeMap<String, String>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| rename(item, names)),
        Value::Object(map) => {
            if let Some(Value::String(target)) = map.get_mut("$ref")
                && let Some(name) = target.strip_prefix(DEFS).and_then(|name| names.get(name))
            {
                *target = format!("{DEFS}{name}");
            }
            map.values_mut().for_each(|value| rename(value, names));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The properties of an object's schema.
pub(super) fn properties(schema: &Value) -> impl Iterator<Item = (&String, &Value)> {
    schema.get("properties").and_then(Value::as_object).into_iter().flatten()
}

/// The name of the definition that a schema refers to.
pub(super) fn referred(schema: &Value) -> Option<&str> {
    schema.get("$ref")?.as_str()?.strip_prefix(DEFS)
}
