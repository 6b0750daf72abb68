//! What is expected of a text: a regular expression, compiled when the configuration is read and
//! limited in size; for binary responses also a substring.

mod budget;

use std::{fmt, str::FromStr};

use regex::bytes::{Regex, RegexBuilder};

use rollcall_model::try_from_string;

pub use self::budget::PatternBudget;
use super::bytes::Bytes;

/// Maximum memory for one compiled expression, and again for its cache, in bytes.
const SIZE_LIMIT: usize = 1 << 20;

/// A regular expression in the syntax of Rust's `regex` crate (RE2's, without backtracking),
/// matched anywhere in the text.
#[derive(Clone, schemars::JsonSchema)]
#[schemars(with = "String", inline)]
pub struct Pattern(Regex);

/// The text is not a valid [`Pattern`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// The compiled expression would be too large.
    #[error("the expression is too large when compiled; shorten its counted repetitions")]
    TooLarge,
    /// The text is not a regular expression; holds the parser's message.
    #[error("not a regular expression: {0}")]
    Syntax(String),
}

impl Pattern {
    /// The expression as written.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Whether the expression is found in `text`.
    pub(super) fn is_match(&self, text: &[u8]) -> bool {
        self.0.is_match(text)
    }

    /// The first group of the first match in `text`, or the whole match if there is no group.
    pub(super) fn capture<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        let group = usize::from(self.0.captures_len() > 1);
        Some(self.0.captures(text)?.get(group)?.as_bytes())
    }

    /// Where the first match in `text` starts.
    pub(super) fn start_in(&self, text: &[u8]) -> Option<usize> {
        self.0.find(text).map(|found| found.start())
    }

    /// Where the first match in `text` ends.
    fn end_in(&self, text: &[u8]) -> Option<usize> {
        self.0.find(text).map(|found| found.end())
    }

    /// Compiles an expression to at most `size` bytes.
    fn within(text: &str, size: usize) -> Result<Self, PatternError> {
        let compiled = RegexBuilder::new(text).size_limit(size).dfa_size_limit(SIZE_LIMIT).build();
        match compiled {
            Ok(regex) => Ok(Self(regex)),
            Err(regex::Error::CompiledTooBig(_)) => Err(PatternError::TooLarge),
            // The parser's message contains a diagram; its last line names the problem.
            Err(error) => {
                let text = error.to_string();
                let line = text.lines().last().unwrap_or_default();
                let line = line.strip_prefix("error: ").unwrap_or(line);
                Err(PatternError::Syntax(line.to_owned()))
            }
        }
    }
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        Self::within(text, SIZE_LIMIT)
    }
}

impl<'de> serde::Deserialize<'de> for Pattern {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        budget::compile(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

try_from_string!(Pattern);

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}/", self.as_str())
    }
}

/// Whether `text` contains `needle`; always true if `needle` is empty.
pub(super) fn contains(text: &[u8], needle: &[u8]) -> bool {
    end_of(needle, text).is_some()
}

/// Where the first occurrence of `needle` ends; 0 if `needle` is empty.
fn end_of(needle: &[u8], text: &[u8]) -> Option<usize> {
    if needle.is_empty() {
        return Some(0);
    }
    let start = text.windows(needle.len()).position(|window| window == needle)?;
    Some(start + needle.len())
}

/// What a binary response must contain.
#[derive(Debug, Clone, Copy)]
pub(super) struct Expectation<'a> {
    pub(super) text: Option<&'a Bytes>,
    pub(super) pattern: Option<&'a Pattern>,
}

impl Expectation<'_> {
    /// Whether a response is as expected.
    pub(super) fn is_met(&self, answer: &[u8]) -> bool {
        self.text.is_none_or(|text| contains(answer, text.as_slice()))
            && self.pattern.is_none_or(|pattern| pattern.is_match(answer))
    }

    /// Where the expected part of a response ends; `None` if the response is not as expected.
    pub(super) fn end_in(&self, answer: &[u8]) -> Option<usize> {
        let text = self.text.map_or(Some(0), |text| end_of(text.as_slice(), answer))?;
        let pattern = self.pattern.map_or(Some(0), |pattern| pattern.end_in(answer))?;
        Some(text.max(pattern))
    }
}

/// For display, as in `"PONG" and /^\+/`.
impl fmt::Display for Expectation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.text, self.pattern) {
            (Some(text), Some(pattern)) => write!(f, "\"{text}\" and {pattern:?}"),
            (Some(text), None) => write!(f, "\"{text}\""),
            (None, Some(pattern)) => write!(f, "{pattern:?}"),
            (None, None) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_expression_is_refused_in_one_line() {
        let error = "a(b".parse::<Pattern>().unwrap_err();
        assert_eq!(error.to_string(), "not a regular expression: unclosed group");
        assert_eq!("(a{1000}){1000}".parse::<Pattern>(), Err(PatternError::TooLarge));
    }
}
