//! Environment variables, which Gatus expands before it parses a file. They stay variables.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::Deserialize;
use serde_json::Value;

/// A boolean, or a variable in its place.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) enum Switch {
    On,
    Off,
    Variable(String),
}

impl TryFrom<String> for Switch {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match &*text.to_ascii_lowercase() {
            "true" | "yes" | "y" | "on" => Ok(Self::On),
            "false" | "no" | "n" | "off" => Ok(Self::Off),
            _ if text.contains('$') => Ok(Self::Variable(variables(&text))),
            _ => Err(format!("expected true, false or a variable, found `{text}`")),
        }
    }
}

impl Switch {
    /// The value of a setting that is off by default.
    pub(super) fn value(&self) -> Option<Value> {
        match self {
            Self::On => Some(true.into()),
            Self::Off => None,
            Self::Variable(text) => Some(text.as_str().into()),
        }
    }
}

/// Says what a variable was taken for, where the result has no place for it.
pub(super) fn assumed(key: &str, variable: &str, value: bool) -> String {
    format!("`{key}: {variable}` is taken as {value}")
}

/// Rewrites Gatus's `$NAME` as `${NAME}`, and its `$$` as a dollar sign.
pub(super) fn variables(text: &str) -> String {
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

/// Rewrites `${NAME}` as `$NAME` wherever that means the same.
pub(super) fn without_braces(text: &str) -> String {
    static BRACED: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"\$\$|\$\{([A-Za-z_][A-Za-z0-9_]*)\}\B").expect("a valid expression")
    });
    let replace = |found: &Captures<'_>| match found.get(1) {
        Some(name) => format!("${}", name.as_str()),
        None => found[0].to_owned(),
    };
    BRACED.replace_all(text, replace).into_owned()
}
