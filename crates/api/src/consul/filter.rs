//! `?filter=`: selects the objects to show, by Consul's filter expressions.
//!
//! An expression is parsed once, against the [`Fields`] of the objects it applies to. Unknown
//! fields, unsuitable operators and invalid numbers are rejected before any object is looked at, so
//! matching cannot fail. Syntax and semantics are those of go-bexpr 0.1, which Consul uses (its
//! `grammar.peg`, `validate.go` and `evaluate.go`):
//!
//! - A key that a map does not have equals nothing, is in nothing, matches nothing and is empty.
//! - A field within a list of objects is compared for each of them, and a single match is enough,
//!   even for `!=`.
//! - A field that is left out of the JSON because it is empty is compared as empty.
//!
//! Beyond go-bexpr 0.1, quoted strings can contain escaped quotes, strings can be tested for
//! emptiness, and fields can be named by JSON pointers, as in later versions.

use regex::Regex;
use serde::Serialize;
use serde_json::Value;

use field::Fields;

pub(super) mod field;
mod parse;
mod scan;
#[cfg(test)]
mod tests;

/// Maximum length of an expression, in bytes.
const MAX_LENGTH: usize = 8192;

/// Most bytes of a text that a regular expression is compared with. Longer ones are compared as far as
/// that: some expressions take a millisecond for each kilobyte.
const MAX_SEARCHED: usize = 16 << 10;

/// A parsed filter; `None` matches everything.
#[derive(Debug)]
pub(super) struct Filter(Option<Expression>);

/// Why an expression is invalid, and at which character.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("at character {at}: {problem}")]
pub(super) struct Error {
    at: usize,
    problem: String,
}

/// A condition on an object.
#[derive(Debug)]
enum Expression {
    Any(Vec<Expression>),
    All(Vec<Expression>),
    Not(Box<Expression>),
    Match(Match),
}

/// A condition on a single field.
#[derive(Debug)]
struct Match {
    path: Vec<String>,
    test: Test,
    /// Whether the test must hold, or must fail.
    wanted: bool,
    /// Whether the test holds if the field is absent.
    absent: bool,
}

#[derive(Debug)]
enum Test {
    Equals(Value),
    /// Contains this item, key or substring.
    Holds(String),
    Matches(Regex),
    IsEmpty,
}

impl Filter {
    /// Parses an expression for objects with these fields. An empty one matches everything.
    pub(super) fn parse(text: &str, fields: Fields) -> Result<Self, Error> {
        if text.is_empty() {
            return Ok(Self(None));
        }
        if text.len() > MAX_LENGTH {
            let problem = format!("a filter must have at most {MAX_LENGTH} bytes");
            return Err(Error { at: 1, problem });
        }
        parse::parse(text, fields).map(|expression| Self(Some(expression)))
    }

    /// Whether everything matches.
    pub(super) fn is_blank(&self) -> bool {
        self.0.is_none()
    }

    /// Whether to show an object. Converts it to JSON unless the filter is empty.
    pub(super) fn matches(&self, object: &impl Serialize) -> bool {
        let Some(expression) = &self.0 else { return true };
        let object =
            serde_json::to_value(object).expect("texts and numbers under string keys are JSON");
        expression.holds(&object)
    }
}

impl Expression {
    fn holds(&self, object: &Value) -> bool {
        match self {
            Self::Any(terms) => terms.iter().any(|term| term.holds(object)),
            Self::All(terms) => terms.iter().all(|term| term.holds(object)),
            Self::Not(term) => !term.holds(object),
            Self::Match(found) => found.holds(Some(object), &found.path),
        }
    }
}

impl Match {
    fn holds(&self, value: Option<&Value>, path: &[String]) -> bool {
        match (value, path) {
            (None | Some(Value::Null), _) => self.wanted == self.absent,
            (Some(value), []) => self.wanted == self.test.holds(value),
            (Some(Value::Array(items)), path) => {
                items.iter().any(|item| self.holds(Some(item), path))
            }
            (Some(value), [step, rest @ ..]) => self.holds(value.get(step), rest),
        }
    }
}

impl Test {
    fn holds(&self, value: &Value) -> bool {
        match self {
            Self::Equals(wanted) => value == wanted,
            Self::Matches(regex) => value.as_str().is_some_and(|text| {
                let end =
                    (0..=text.len().min(MAX_SEARCHED)).rev().find(|at| text.is_char_boundary(*at));
                regex.is_match(&text[..end.unwrap_or(0)])
            }),
            Self::Holds(part) => match value {
                Value::String(text) => text.contains(part),
                Value::Array(items) => items.iter().any(|item| item.as_str() == Some(part)),
                Value::Object(map) => map.contains_key(part),
                Value::Null | Value::Bool(_) | Value::Number(_) => false,
            },
            Self::IsEmpty => match value {
                Value::String(text) => text.is_empty(),
                Value::Array(items) => items.is_empty(),
                Value::Object(map) => map.is_empty(),
                Value::Null => true,
                Value::Bool(_) | Value::Number(_) => false,
            },
        }
    }
}
