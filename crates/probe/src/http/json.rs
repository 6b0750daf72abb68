//! Expectations about the values that a `JSONPath` (RFC 9535) selects in a JSON body.
//!
//! Two integers of up to 64 bits are compared exactly, other numbers to about 15 digits.

mod footprint;
mod number;
mod path;
mod regexp;

use std::fmt;

use serde::Deserializer;
use serde_json::{Number, Value};

use rollcall_model::verbatim;

pub(crate) use self::footprint::reserve as reserve_for_json;
pub use self::path::{JsonPath, JsonPathError};
use self::{number::Range, path::Document};
use crate::{fault::printable, pattern::Pattern};

/// Maximum number of bytes to show of a value, of a path or of what was expected.
const SHOWN: usize = 60;

/// Maximum number of bytes that one expression examines, over all values that a path selects: four
/// bodies.
const MAX_MATCHED: usize = 256 << 10;

/// What is expected of the values that a path selects.
#[derive(Debug, Clone, PartialEq, serde::Deserialize)]
#[serde(try_from = "Written")]
pub struct JsonExpectation {
    path: JsonPath,
    want: Want,
    /// Whether `want` is about the lengths of the values.
    length: bool,
    /// Whether values may be missing or `null`.
    optional: bool,
}

#[derive(Debug, Clone, PartialEq)]
enum Want {
    Equals(Value),
    NotEquals(Value),
    Matches(Pattern),
    NotMatches(Pattern),
    Within(Range),
    Exists,
    Missing,
}

/// What is expected of the values that a `JSONPath` selects. Set at most one of `equals`,
/// `not_equals`, `matches`, `not_matches` and `exists`, or else a lower bound, an upper bound or both.
/// Except with `exists` or `optional`, the path must select at least one value. All selected values
/// must [be as expected](http.md#json-values).
#[derive(Debug, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "JsonExpectation")]
pub(super) struct Written {
    /// The path (RFC 9535), such as `$.status`; at most 256 characters, 8 of `(` and 8 of `?`. A
    /// path that could take many milliseconds on the received body, such as one with several `..`
    /// on a large and deep body, is not evaluated; this counts as a body that is not as expected.
    /// Required.
    path: JsonPath,
    /// The expected value. Numbers are compared by value, text is case-sensitive. Default: none.
    #[serde(default, deserialize_with = "given")]
    #[schemars(with = "Option<Value>")]
    equals: Option<Value>,
    /// A value that must not be there, not even in quotes: `0` also rules out `"0"`. Default: none.
    #[serde(default, deserialize_with = "given")]
    #[schemars(with = "Option<Value>")]
    not_equals: Option<Value>,
    /// Regular expression that must match somewhere in a text, or in the JSON of any other value.
    /// Default: none.
    #[serde(default)]
    matches: Option<Pattern>,
    /// Regular expression that must match nowhere in a text, or in the JSON of any other value.
    /// Default: none.
    #[serde(default)]
    not_matches: Option<Pattern>,
    /// The value must be a greater number, with or without quotes. Default: none.
    #[serde(default, deserialize_with = "number::bound")]
    #[schemars(with = "Option<Number>")]
    greater_than: Option<Number>,
    /// The value must be this number or a greater one, with or without quotes. Default: none.
    #[serde(default, deserialize_with = "number::bound")]
    #[schemars(with = "Option<Number>")]
    at_least: Option<Number>,
    /// The value must be a smaller number, with or without quotes. Default: none.
    #[serde(default, deserialize_with = "number::bound")]
    #[schemars(with = "Option<Number>")]
    less_than: Option<Number>,
    /// The value must be this number or a smaller one, with or without quotes. Default: none.
    #[serde(default, deserialize_with = "number::bound")]
    #[schemars(with = "Option<Number>")]
    at_most: Option<Number>,
    /// Compare the number of items of a list, members of an object or characters of a text, instead of
    /// the value. Any other value fails. Default: false.
    #[serde(default)]
    length: bool,
    /// Also pass if the value is missing. Default: false.
    #[serde(default)]
    optional: bool,
    /// With `true`, the path must select something; with `false`, it must select nothing. Default:
    /// true.
    #[serde(default)]
    exists: Option<bool>,
}

/// Describes the first expectation that is not met; `None` if all are met.
pub(super) fn unmet(expected: &[JsonExpectation], body: &[u8]) -> Option<String> {
    match Document::read(body) {
        Ok(body) => expected.iter().find_map(|expectation| expectation.unmet(&body)),
        Err(error) => Some(format!("the body is not JSON: {error}")),
    }
}

/// A body from which values are taken. All paths share one limit for their cost.
pub(crate) struct JsonValues(Document);

impl JsonValues {
    pub(crate) fn read(body: &[u8]) -> Result<Self, String> {
        Document::read(body).map(Self).map_err(|error| format!("the body is not JSON: {error}"))
    }

    /// The first value that a path selects, as text, or why there is none.
    pub(crate) fn first(&self, path: &JsonPath) -> Result<String, String> {
        let shown = printable(path.as_str().as_bytes(), SHOWN);
        let selected = path.select(&self.0, false).map_err(|why| format!("{shown} {why}"))?;
        let value = selected.into_iter().next().filter(|value| !value.is_null());
        let value = value.ok_or_else(|| format!("{shown} is missing"))?;
        Ok(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }
}

impl JsonExpectation {
    fn unmet(&self, body: &Document) -> Option<String> {
        let path = printable(self.path.as_str().as_bytes(), SHOWN);
        let reads_text = self.want.reads_text() && !self.length;
        let mut selected = match self.path.select(body, reads_text) {
            Ok(selected) => selected,
            Err(refused) => return Some(format!("{path} {refused}")),
        };
        if reads_text && written_len(&selected) > MAX_MATCHED {
            return Some(format!("{path} selects more than {MAX_MATCHED} bytes"));
        }
        selected.retain(|value| !(self.optional && value.is_null()));
        let seen = if selected.is_empty() && !self.optional && self.want != Want::Missing {
            "is missing".to_owned()
        } else {
            selected.into_iter().find_map(|value| self.wrong(value))?
        };
        let expected = printable(self.want.to_string().as_bytes(), SHOWN);
        Some(format!("{path} {seen}; expected {expected}"))
    }

    /// Describes a value that is not as expected.
    fn wrong(&self, value: &Value) -> Option<String> {
        let shown = || printable(value.to_string().as_bytes(), SHOWN);
        if !self.length {
            return (!self.want.is_met(value)).then(|| format!("is {}", shown()));
        }
        let length = match value {
            Value::String(text) => text.chars().count(),
            Value::Array(items) => items.len(),
            Value::Object(members) => members.len(),
            Value::Null | Value::Bool(_) | Value::Number(_) => {
                return Some(format!("is {}, which has no length", shown()));
            }
        };
        (!self.want.is_met(&length.into())).then(|| format!("has a length of {length}"))
    }
}

impl Want {
    fn is_met(&self, value: &Value) -> bool {
        match self {
            Self::Equals(expected) => is_same(value, expected),
            Self::NotEquals(unwanted) => !is_alike(value, unwanted),
            Self::Matches(pattern) => is_match(pattern, value),
            Self::NotMatches(pattern) => !is_match(pattern, value),
            Self::Within(range) => range.contains(value),
            Self::Exists => true,
            Self::Missing => false,
        }
    }

    /// Whether it may search or parse all of a value's text.
    fn reads_text(&self) -> bool {
        !matches!(self, Self::Equals(_) | Self::Exists | Self::Missing)
    }

    /// Whether it can be about a length.
    fn is_numeric(&self) -> bool {
        match self {
            Self::Equals(value) | Self::NotEquals(value) => value.is_u64(),
            Self::Within(_) => true,
            Self::Matches(_) | Self::NotMatches(_) | Self::Exists | Self::Missing => false,
        }
    }
}

impl fmt::Display for Want {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Equals(value) => write!(f, "{value}"),
            Self::NotEquals(value) => write!(f, "anything but {value}"),
            Self::Matches(pattern) => write!(f, "{pattern:?}"),
            Self::NotMatches(pattern) => write!(f, "no {pattern:?}"),
            Self::Within(range) => write!(f, "{range}"),
            Self::Exists => f.write_str("a value"),
            Self::Missing => f.write_str("none"),
        }
    }
}

#[doc(hidden)]
impl TryFrom<Written> for JsonExpectation {
    type Error = &'static str;

    fn try_from(written: Written) -> Result<Self, &'static str> {
        let range = Range::new(
            [written.greater_than, written.at_least],
            [written.less_than, written.at_most],
        )?;
        let wants = [
            written.equals.map(Want::Equals),
            written.not_equals.map(Want::NotEquals),
            written.matches.map(Want::Matches),
            written.not_matches.map(Want::NotMatches),
            range.map(Want::Within),
            written.exists.map(|exists| if exists { Want::Exists } else { Want::Missing }),
        ];
        let mut wants = wants.into_iter().flatten();
        let want = wants.next().unwrap_or(Want::Exists);
        if wants.next().is_some() {
            return Err("only one of `equals`, `not_equals`, `matches`, `not_matches`, `exists` \
                        and a range can be given");
        }
        if written.length && !want.is_numeric() {
            return Err("`length` needs a bound, or a whole number in `equals` or `not_equals`");
        }
        if written.optional && matches!(want, Want::Exists | Want::Missing) {
            return Err("`optional` needs something to compare the value with");
        }
        Ok(Self { path: written.path, want, length: written.length, optional: written.optional })
    }
}

/// Accepts `null` as an expected value, rather than taking it for a missing one.
fn given<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    verbatim::value(deserializer).map(Some)
}

fn is_same(value: &Value, expected: &Value) -> bool {
    match (value, expected) {
        (Value::Number(a), Value::Number(b)) => number::compare(a, b).is_eq(),
        (value, expected) => value == expected,
    }
}

/// Whether two values are the same, or one is the other in quotes.
fn is_alike(a: &Value, b: &Value) -> bool {
    let spells =
        |text: &str, value: &Value| verbatim::parse(text).is_ok_and(|spelt| is_same(&spelt, value));
    match (a.as_str(), b.as_str()) {
        (Some(text), None) => spells(text, b),
        (None, Some(text)) => spells(text, a),
        (Some(_), Some(_)) | (None, None) => is_same(a, b),
    }
}

/// Minimum length of the values as text. Nested values that are selected, too, are counted again.
fn written_len(values: &[&Value]) -> usize {
    fn of(value: &Value) -> usize {
        match value {
            Value::Null | Value::Bool(_) | Value::Number(_) => 1,
            Value::String(text) => 2 + text.len(),
            Value::Array(values) => 2 + values.iter().map(of).sum::<usize>(),
            Value::Object(members) => {
                2 + members.iter().map(|(name, value)| 3 + name.len() + of(value)).sum::<usize>()
            }
        }
    }
    values.iter().map(|value| of(value)).sum()
}

fn is_match(pattern: &Pattern, value: &Value) -> bool {
    match value {
        Value::String(text) => pattern.is_match(text.as_bytes()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            pattern.is_match(value.to_string().as_bytes())
        }
    }
}

#[cfg(test)]
mod tests;
