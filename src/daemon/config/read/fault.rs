//! Translates serde's errors into the terms of YAML, and records where they occurred.

use std::fmt;

use serde::de::{self, Expected, Unexpected};

use rollcall_model::spelling;

use super::misplaced;
use crate::daemon::config::{
    diagnostic::{Location, Problem, counted},
    tree::{Node, Span, Value},
};

/// Describes a value for an error message.
pub(super) fn describe(node: &Node) -> String {
    match &node.value {
        Value::Null => "nothing".to_owned(),
        Value::Bool(value) => format!("`{value}`"),
        Value::Int(value) => format!("the number {value}"),
        Value::Float(value) => format!("the number {value:?}"),
        Value::String(text) if text.is_empty() => "an empty string".to_owned(),
        Value::String(text) => format!("the string `{}`", shortened(text)),
        Value::Seq(items) => format!("a list of {}", counted(items.len(), "item")),
        Value::Map(entries) => format!("a mapping of {}", counted(entries.len(), "key")),
    }
}

fn shortened(text: &str) -> String {
    let dots = if text.chars().count() > 40 { "..." } else { "" };
    let kept = if dots.is_empty() { 40 } else { 37 };
    text.chars().take(kept).flat_map(char::escape_debug).chain(dots.chars()).collect()
}

/// The kind of an error, as far as it affects further reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Unknown,
    Missing,
    Other,
}

/// An error from one attempt to deserialize.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    message: String,
    label: String,
    help: Vec<String>,
    /// What the message marks.
    pub(super) span: Option<Span>,
    /// All of the node, of which the message may mark only the start.
    pub(super) node: Span,
    /// The path from the root to the node, as indices. It is collected from the node upwards and
    /// then reversed.
    pub(super) path: Vec<usize>,
    /// The key that is unknown, and the valid ones.
    keys: Option<(String, &'static [&'static str])>,
}

impl Fault {
    fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            label: String::new(),
            help: Vec::new(),
            span: None,
            node: 0..0,
            path: Vec::new(),
            keys: None,
        }
    }

    /// If an unknown key is valid one level up or down, says so instead of listing the valid ones.
    pub(super) fn advise_on_place(&mut self, root: &Node) {
        let Some(((key, valid), (_, above))) = self.keys.as_ref().zip(self.path.split_last())
        else {
            return;
        };
        if let Some(advice) = misplaced::advice(key, valid, root, above) {
            self.help.pop();
            self.help.push(advice);
        }
    }

    pub(super) fn into_problem(self, location: Location) -> Problem {
        let mut problem = Problem::error(self.message).at(location, self.label);
        problem.help = self.help;
        problem
    }
}

#[derive(Debug)]
pub(super) struct Error(pub(super) Box<Fault>);

impl Error {
    /// Attaches the position of a node, unless a deeper one has already been attached.
    pub(super) fn at(mut self, node: &Node) -> Self {
        let fault = &mut *self.0;
        if fault.span.is_none() {
            // If a long mapping lacks a key, only its first key is marked.
            let long = fault.kind == Kind::Missing && node.span.len() > 80;
            let head = node.entries().first().filter(|_| long).map(|entry| &entry.key_span);
            fault.span = Some(head.unwrap_or(&node.span).clone());
            fault.node = node.span.clone();
            if fault.label.is_empty() && fault.kind != Kind::Missing {
                fault.label = format!("found {}", describe(node));
            }
            advise(fault, node);
        }
        self
    }

    pub(super) fn within(mut self, index: usize) -> Self {
        self.0.path.insert(0, index);
        self
    }
}

/// Adds advice for well-known traps of YAML: a forgotten value, a version read as a number, and the
/// booleans of YAML 1.1.
fn advise(fault: &mut Fault, node: &Node) {
    let scalar = matches!(node.value, Value::Bool(_) | Value::Int(_) | Value::Float(_));
    let advice = match node.as_str().map(str::to_lowercase).as_deref() {
        None if node.value == Value::Null => "give the key a value, or remove it",
        None if scalar && fault.message == "expected a string" => "put it in quotes",
        None if matches!(node.value, Value::Bool(_)) && fault.message.contains("integer") => {
            "this is no switch; write a number"
        }
        Some(_) if fault.message != "expected `true` or `false`" => return,
        Some("yes" | "on" | "y") => "write `true`",
        Some("no" | "off" | "n") => "write `false`",
        None | Some(_) => return,
    };
    fault.help.push(advice.to_owned());
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for Error {}

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        let message = message.to_string();
        let mut fault = Fault::new(Kind::Other, message);
        if fault.message == "invalid socket address syntax" {
            "expected an address and a port".clone_into(&mut fault.message);
            fault.help.push("for example, write \"127.0.0.1:8500\" or \"[::1]:8500\"".to_owned());
        }
        Self(Box::new(fault))
    }

    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self(Box::new(Fault::new(Kind::Other, expectation(&expected.to_string()))))
    }

    fn invalid_value(unexpected: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::invalid_type(unexpected, expected)
    }

    fn unknown_field(field: &str, expected: &'static [&'static str]) -> Self {
        let mut fault = Fault::new(Kind::Unknown, format!("unknown key `{field}`"));
        "not a valid key here".clone_into(&mut fault.label);
        fault.help = suggestions(field, expected, "valid keys:");
        fault.keys = Some((field.to_owned(), expected));
        Self(Box::new(fault))
    }

    fn unknown_variant(variant: &str, expected: &'static [&'static str]) -> Self {
        let mut fault = Fault::new(Kind::Other, format!("unknown value `{variant}`"));
        "not a valid value".clone_into(&mut fault.label);
        fault.help = suggestions(variant, expected, "valid values:");
        Self(Box::new(fault))
    }

    fn missing_field(field: &'static str) -> Self {
        let mut fault = Fault::new(Kind::Missing, format!("the key `{field}` is missing"));
        fault.label = format!("has no `{field}`");
        Self(Box::new(fault))
    }
}

fn suggestions(word: &str, expected: &[&'static str], intro: &str) -> Vec<String> {
    let near = spelling::nearest(word, expected.iter().copied());
    let all: Vec<_> =
        expected.iter().filter(|key| !key.is_empty()).map(|key| format!("`{key}`")).collect();
    near.map(|near| format!("did you mean `{near}`?"))
        .into_iter()
        .chain((!all.is_empty()).then(|| format!("{intro} {}", all.join(", "))))
        .collect()
}

/// Translates serde's description of an expected type into the terms of YAML.
fn expectation(expected: &str) -> String {
    let wanted = match expected {
        "a string" | "a borrowed string" | "string" => "a string",
        "a boolean" => "`true` or `false`",
        "a sequence" => "a list",
        "a map" => "a mapping",
        "u16" => "an integer from 0 to 65535",
        "u8" | "u32" | "u64" | "usize" => "a non-negative integer",
        "i8" | "i16" | "i32" | "i64" => "an integer",
        "a nonzero u16" => "an integer from 1 to 65535",
        "a nonzero u8" | "a nonzero u32" | "a nonzero u64" | "a nonzero usize" => {
            "a positive integer"
        }
        "f32" | "f64" => "a number",
        "socket address" => "an address and a port, such as \"127.0.0.1:8500\"",
        "path string" => "a path",
        other if other.starts_with("struct ") => "a mapping",
        other if other.starts_with("enum ") => "one of the values this key accepts",
        other => other,
    };
    format!("expected {wanted}")
}
