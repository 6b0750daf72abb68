//! Expectations about the headers of a response.

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::de;

use rollcall_model::inline_schema;

use super::FieldError;
use crate::{
    fault::printable,
    pattern::{Pattern, contains},
};

/// Maximum number of bytes to show of a header's value, or of what was expected.
const SHOWN: usize = 60;

/// The expected headers of a response.
pub(crate) type ExpectedHeaders = BTreeMap<AnswerHeader, HeaderExpectation>;

/// The name of a response header, in any case.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, schemars::JsonSchema,
)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct AnswerHeader(Box<str>);

/// What the value of a header must be. If the header occurs more than once, one of its values.
#[derive(Debug, Clone, PartialEq)]
pub enum HeaderExpectation {
    /// Exactly this text; case-sensitive.
    Equals(Box<str>),
    /// A value that contains this text.
    Contains(Box<str>),
    /// A value that matches this expression somewhere.
    Matches(Pattern),
    /// The header must be missing.
    Absent,
}

/// What a response header must be; if it occurs more than once, one of its values must match. Set
/// exactly one of these keys.
#[derive(Debug, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "HeaderExpectation")]
pub(super) struct Written {
    /// The exact value, case-sensitive; giving a text instead of the mapping means the same.
    /// Default: none.
    equals: Option<String>,
    /// Text that the value must contain. Default: none.
    contains: Option<String>,
    /// Regular expression that must match somewhere in the value. Default: none.
    matches: Option<Pattern>,
    /// The response must not have the header; only `true` has an effect. Default: false.
    absent: bool,
}

/// Describes the first expectation that is not met; `None` if all are met.
#[inline]
pub(super) fn unmet(
    expected: &ExpectedHeaders,
    headers: &[httparse::Header<'_>],
) -> Option<Box<str>> {
    if expected.is_empty() { None } else { first_unmet(expected, headers) }
}

fn first_unmet(expected: &ExpectedHeaders, headers: &[httparse::Header<'_>]) -> Option<Box<str>> {
    expected.iter().find_map(|(name, expectation)| {
        let values = || {
            let same =
                headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name.as_str()));
            same.map(|header| header.value.trim_ascii())
        };
        if expectation.is_met(values()) {
            return None;
        }
        let seen = match (values().next(), values().count()) {
            (None, _) => "is missing".to_owned(),
            (Some(value), 1) => format!("is \"{}\"", printable(value, SHOWN)),
            (Some(value), count) => {
                format!("is \"{}\" ({count} values)", printable(value, SHOWN))
            }
        };
        let expected = printable(expectation.to_string().as_bytes(), SHOWN);
        let name = printable(name.as_str().as_bytes(), SHOWN);
        Some(format!("the header {name} {seen}; expected {expected}").into())
    })
}

impl AnswerHeader {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for AnswerHeader {
    type Error = FieldError;

    fn try_from(text: String) -> Result<Self, FieldError> {
        match http::HeaderName::from_str(&text) {
            Ok(_) => Ok(Self(text.into())),
            Err(_) => Err(FieldError::Name(text.chars().take(32).collect())),
        }
    }
}

impl HeaderExpectation {
    fn is_met<'a>(&self, mut values: impl Iterator<Item = &'a [u8]>) -> bool {
        match self {
            Self::Equals(text) => values.any(|value| value == text.as_bytes()),
            Self::Contains(text) => values.any(|value| contains(value, text.as_bytes())),
            Self::Matches(pattern) => values.any(|value| pattern.is_match(value)),
            Self::Absent => values.next().is_none(),
        }
    }
}

impl fmt::Display for HeaderExpectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Equals(text) => write!(f, "\"{text}\""),
            Self::Contains(text) => write!(f, "a value containing \"{text}\""),
            Self::Matches(pattern) => write!(f, "{pattern:?}"),
            Self::Absent => f.write_str("none"),
        }
    }
}

#[doc(hidden)]
impl TryFrom<Written> for HeaderExpectation {
    type Error = &'static str;

    fn try_from(written: Written) -> Result<Self, &'static str> {
        match (written.equals, written.contains, written.matches, written.absent) {
            (Some(text), None, None, false) => Ok(Self::Equals(text.into())),
            (None, Some(text), None, false) => Ok(Self::Contains(text.into())),
            (None, None, Some(pattern), false) => Ok(Self::Matches(pattern)),
            (None, None, None, true) => Ok(Self::Absent),
            _ => Err("exactly one of `equals`, `contains`, `matches` and `absent: true` is \
                      required"),
        }
    }
}

impl<'de> de::Deserialize<'de> for HeaderExpectation {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextOrMapping)
    }
}

struct TextOrMapping;

impl<'de> de::Visitor<'de> for TextOrMapping {
    type Value = HeaderExpectation;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a header value as a string, or a mapping with an expectation")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<HeaderExpectation, E> {
        Ok(HeaderExpectation::Equals(text.into()))
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<HeaderExpectation, A::Error> {
        let written: Written =
            de::Deserialize::deserialize(de::value::MapAccessDeserializer::new(map))?;
        written.try_into().map_err(de::Error::custom)
    }
}

inline_schema!(HeaderExpectation, "TextOrHeaderExpectation", |generator| {
    let written = generator.subschema_for::<Written>();
    schemars::json_schema!({ "anyOf": [{ "type": "string" }, written] })
});
