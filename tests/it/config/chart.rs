//! The names of the settings in the chart's `values.schema.json`.
//!
//! The chart gives the hub only the keys that it knows. Without these names, a misspelt `alertmanagers` would leave
//! the hub running with nobody to tell. Values are left to the daemon, which also accepts variables in their place.

use std::fs;

use serde_json::{Map, Value, json};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/helm/rollcall/values.schema.json");

/// The generated definitions follow this line, one to a line, and their names begin with [`PREFIX`].
const DEFINITIONS: &str = "  \"definitions\": {\n";
const PREFIX: &str = "config";

#[test]
fn the_chart_knows_the_name_of_every_setting() {
    let mut root = rollcall::config::schema::schema();
    allow_other_spellings(&mut root);
    let sections = root["$defs"].as_object().unwrap().iter();
    let sections = sections.map(|(name, section)| (format!("{PREFIX}.{name}"), section));
    let mut generated = DEFINITIONS.to_owned();
    for (name, schema) in [(PREFIX.to_owned(), &root)].into_iter().chain(sections) {
        if let Some(keys) = keys_of(schema, &root) {
            generated.extend([format!("    \"{name}\": {keys},\n")]);
        }
    }

    let text = fs::read_to_string(FILE).unwrap();
    let (before, after) = text.split_once(DEFINITIONS).unwrap();
    let start = format!("    \"{PREFIX}");
    let written: String =
        after.split_inclusive('\n').skip_while(|line| line.starts_with(&start)).collect();
    expect_test::expect_file![FILE].assert_eq(&format!("{before}{generated}{written}"));
}

/// Adds what the daemon accepts although editors do not offer it, since Helm must not refuse values that work.
fn allow_other_spellings(root: &mut Value) {
    let check = root["$defs"]["Check"].clone();
    for way in check["oneOf"].as_array().unwrap() {
        let protocol = &check["properties"][way["required"][0].as_str().unwrap()];
        if let Some(name) = referred(protocol).or_else(|| referred(&protocol["anyOf"][0])) {
            root["$defs"][name]["properties"]["port"] = json!({});
        }
    }
    root["$defs"]["Heartbeat"]["patternProperties"] = root["patternProperties"].clone();
}

/// What a schema says of the keys of its mappings; `None` if it allows any.
fn keys_of(schema: &Value, root: &Value) -> Option<Value> {
    if let Some(name) = referred(schema) {
        keys_of(&root["$defs"][name], root)?;
        return Some(json!({ "$ref": format!("#/definitions/{PREFIX}.{name}") }));
    }
    if let Some(properties) = schema["properties"].as_object() {
        let property = |(name, schema): (&String, &Value)| {
            (name.clone(), keys_of(schema, root).unwrap_or_else(|| json!({})))
        };
        let properties: Map<_, _> = properties.iter().map(property).collect();
        let mut keys = json!({ "properties": properties });
        for keyword in ["additionalProperties", "patternProperties"] {
            if let Some(value) = schema.get(keyword) {
                keys[keyword] = value.clone();
            }
        }
        return Some(keys);
    }
    if let Some(forms) = schema["anyOf"].as_array() {
        return keys_of_forms(forms, root);
    }
    ["items", "additionalProperties"]
        .into_iter()
        .find_map(|keyword| Some(json!({ keyword: keys_of(schema.get(keyword)?, root)? })))
}

/// Without `type`, a schema for a mapping allows every list and the other way round, so all forms can apply at once.
fn keys_of_forms(forms: &[Value], root: &Value) -> Option<Value> {
    for kind in ["object", "array"] {
        let is_of_kind = |form: &&Value| {
            referred(form).map_or(*form, |name| &root["$defs"][name])["type"] == kind
        };
        assert!(
            forms.iter().filter(is_of_kind).count() <= 1,
            "two of these are an {kind}: {forms:?}"
        );
    }
    let keys: Vec<_> = forms.iter().filter_map(|form| keys_of(form, root)).collect();
    (!keys.is_empty()).then(|| json!({ "allOf": keys }))
}

fn referred(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix("#/$defs/")
}
