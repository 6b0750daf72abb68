//! A `JSONPath` (RFC 9535), and an upper limit for its cost on a body.
//!
//! Paths are evaluated on the thread that runs all probes, where they cannot be interrupted, and on
//! data that the target controls. So any path of the language can be configured, but before it is
//! evaluated, an upper limit for its cost on the received body is computed. A path that could hold
//! up the thread is not evaluated at all.

use std::{cell::Cell, fmt, str::FromStr};

use serde_json::Value;

use rollcall_model::{try_from_string, verbatim};

use super::regexp;

/// Maximum length of a path.
const MAX_PATH: usize = 256;

/// Maximum number of parentheses, and of filters, in a path: the time to parse it doubles with each
/// level of nesting.
const MAX_NESTED: usize = 8;

/// Maximum number of steps for all paths of a check on one body: some milliseconds, some tens of
/// them at worst.
const MAX_STEPS: u64 = 4_000_000;

/// Number of bytes of a text that are examined in one step.
const BYTES_A_STEP: usize = 32;

/// Number of values that the library passes from one level up to the next in the time of one step:
/// a `..` does so with everything it has found below.
const PASSED_A_STEP: u64 = 8;

/// A `JSONPath`, such as `$.checks[*].status`.
#[derive(Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct JsonPath {
    text: Box<str>,
    path: serde_json_path::JsonPath,
    cost: Cost,
}

/// The text is not a [`JsonPath`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JsonPathError {
    /// Not valid by RFC 9535; holds the parser's message.
    #[error("invalid JSONPath (RFC 9535): {0}")]
    Syntax(String),
    /// A string literal is not closed, which makes the parser fail badly.
    #[error("invalid JSONPath (RFC 9535): unterminated quote")]
    Open,
    /// Parsing the path could take long.
    #[error("a path must have at most 256 characters, 8 `(` and 8 `?`; use several paths instead")]
    TooLong,
}

/// A body, its size, and the maximum cost of the paths evaluated on it so far.
pub(super) struct Document {
    root: Value,
    size: Size,
    spent: Cell<u64>,
}

/// The size of a body.
#[derive(Debug, Clone, Copy)]
struct Size {
    /// Number of values, including the body itself; a long text counts more than once.
    values: u64,
    /// Number of values on the longest way from the root to a leaf.
    depth: u64,
}

/// What determines the cost of a path. Each of its parts looks at each value at most once, but may
/// reach a value in several ways: once for each of several selectors separated by commas, and from
/// every value above it if one `..` follows another, or if whole values are compared. A query that
/// starts at the root within a filter is repeated for each value, and one nested in it again for
/// each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cost {
    parts: u64,
    ways: u64,
    descents: u32,
    compares: bool,
    /// Number of nested levels of filters with a query that starts at the root.
    roots: u32,
}

impl JsonPath {
    /// The path as written.
    pub(super) fn as_str(&self) -> &str {
        &self.text
    }

    /// What the path selects, or an explanation why it was not evaluated. With `is_written`, the
    /// selected values will be converted to text, and nested values more than once, which adds to
    /// the cost.
    pub(super) fn select<'b>(
        &self,
        body: &'b Document,
        is_written: bool,
    ) -> Result<Vec<&'b Value>, String> {
        let again = if is_written { body.size.depth } else { 1 };
        let steps = self.cost.steps(body.size).saturating_mul(again);
        let spent = body.spent.get().saturating_add(steps);
        if spent > MAX_STEPS {
            let Size { values, depth } = body.size;
            return Err(format!(
                "would take up to {steps} steps on a body of this size ({values} values, {depth} \
                 deep); at most {MAX_STEPS} are allowed for all paths"
            ));
        }
        body.spent.set(spent);
        let selected = self.path.query(&body.root).all();
        if regexp::is_within_bounds() {
            Ok(selected)
        } else {
            Err("would run regular expressions over too much text, or too many that come from the \
                 body"
                .to_owned())
        }
    }
}

impl Document {
    /// Parses a body, on which paths are evaluated from now on.
    pub(super) fn read(body: &[u8]) -> Result<Self, serde_json::Error> {
        let root = verbatim::parse(body)?;
        regexp::begin();
        Ok(Self { size: Size::of(&root), root, spent: Cell::new(0) })
    }
}

impl Size {
    /// The recursion is limited, because the JSON parser allows no more than 128 levels.
    fn of(value: &Value) -> Self {
        let text = |text: &str| 1 + to_u64(text.len() / BYTES_A_STEP);
        let (own, below) = match value {
            Value::Null | Value::Bool(_) | Value::Number(_) => (1, Self { values: 0, depth: 0 }),
            Value::String(string) => (text(string), Self { values: 0, depth: 0 }),
            Value::Array(values) => (1, values.iter().map(Self::of).fold(Self::NONE, Self::and)),
            Value::Object(members) => {
                let names = members.keys().map(|name| text(name) - 1).sum::<u64>();
                (1 + names, members.values().map(Self::of).fold(Self::NONE, Self::and))
            }
        };
        Self { values: own + below.values, depth: 1 + below.depth }
    }

    const NONE: Self = Self { values: 0, depth: 0 };

    /// The size of two values next to each other.
    fn and(self, other: Self) -> Self {
        Self { values: self.values + other.values, depth: self.depth.max(other.depth) }
    }
}

impl Cost {
    /// The cost of a path whose string literals were removed.
    fn of(bare: &str) -> Self {
        let count = |part: &str| bare.matches(part).count();
        let has = |parts: &[&str]| parts.iter().any(|part| bare.contains(part));
        let parts: usize =
            [".", "[", "*", ":", "@", "$", "=", "<", ">", "("].into_iter().map(count).sum();
        let roots = bare.match_indices('$').skip(1).filter(|(at, _)| is_costly_root(bare, *at));
        let mut depths: Vec<_> = roots.map(|(at, _)| depth(&bare[..at])).collect();
        let beside = depths.len();
        depths.sort_unstable();
        depths.dedup();
        Self {
            parts: to_u64(parts * (1 + beside - depths.len())),
            ways: ways(bare),
            descents: to_u32(count("..")),
            compares: has(&["=", "<", ">"]),
            roots: to_u32(depths.len()),
        }
    }

    /// Maximum number of steps on a body of this size.
    fn steps(self, body: Size) -> u64 {
        let (above, passed) = match self.descents {
            0 => (0, 0),
            descents => (descents - 1 + u32::from(self.compares), body.depth / PASSED_A_STEP + 1),
        };
        let above = body.depth.saturating_pow(above);
        let anew = body.values.saturating_pow(self.roots);
        let parts = self.parts + passed;
        [parts, self.ways, above, anew].into_iter().fold(body.values, u64::saturating_mul)
    }
}

/// Number of brackets that are open at the end.
fn depth(bare: &str) -> usize {
    bare.matches('[').count().saturating_sub(bare.matches(']').count())
}

/// In how many ways a value can be reached through selectors separated by commas.
fn ways(bare: &str) -> u64 {
    let (mut ways, mut open) = (1_u64, Vec::new());
    for character in bare.chars() {
        match character {
            '[' => open.push(Some(1)),
            '(' => open.push(None),
            ',' => {
                if let Some(Some(selectors)) = open.last_mut() {
                    *selectors += 1;
                }
            }
            ']' | ')' => ways = ways.saturating_mul(open.pop().flatten().unwrap_or(1)),
            _ => {}
        }
    }
    ways
}

/// Whether a query that starts at the root within a filter can take long each time: it may select
/// many values, it is passed to a function, which may examine all of it, or it is compared with
/// another query that starts at the root. A comparison with anything else looks only at as much as
/// the other side has.
fn is_costly_root(bare: &str, at: usize) -> bool {
    let (before, rest) = (bare[..at].trim_end(), &bare[at + 1..]);
    let opened = before.strip_suffix('(').map(|name| name.ends_with(char::is_alphanumeric));
    if opened == Some(true) || before.ends_with(',') {
        return true;
    }
    match after_singular(rest) {
        None => true,
        Some(after) => {
            let other = after.trim_start_matches(['=', '!', '<', '>']);
            other.len() < after.len() && other.trim_start().starts_with('$')
        }
    }
}

/// What follows a query that continues with names and indexes only, and so selects one value at
/// most; `None` for any other query.
fn after_singular(mut rest: &str) -> Option<&str> {
    loop {
        rest = rest.trim_start();
        let (part, end) = match rest.chars().next() {
            Some('[') => match rest.split_once(']') {
                Some((part, end)) => (&part[1..], end),
                None => return None,
            },
            Some('.') => {
                let name = |c: char| c == '_' || c.is_alphanumeric() || !c.is_ascii();
                rest[1..].split_at(rest[1..].find(|c| !name(c)).unwrap_or(rest.len() - 1))
            }
            Some(_) | None => return Some(rest),
        };
        let is_name = rest.starts_with('.') && !part.is_empty();
        let is_index = rest.starts_with('[') && part.chars().all(|c| "-0123456789 ".contains(c));
        if !is_name && !is_index {
            return None;
        }
        rest = end;
    }
}

/// The path without its string literals; `None` if the last one is not closed.
fn without_strings(text: &str) -> Option<String> {
    let mut quote = None;
    let mut characters = text.chars();
    let mut bare = String::with_capacity(text.len());
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(_), '\\') => _ = characters.next(),
            (Some(open), _) if open == character => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(character),
            (None, _) => bare.push(character),
        }
    }
    quote.is_none().then_some(bare)
}

fn to_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

fn to_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

impl FromStr for JsonPath {
    type Err = JsonPathError;

    fn from_str(text: &str) -> Result<Self, JsonPathError> {
        let bare = without_strings(text).ok_or(JsonPathError::Open)?;
        let has_many = |part: char| bare.matches(part).count() > MAX_NESTED;
        if text.chars().count() > MAX_PATH || has_many('(') || has_many('?') {
            return Err(JsonPathError::TooLong);
        }
        let path = serde_json_path::JsonPath::parse(text)
            .map_err(|error| JsonPathError::Syntax(error.to_string()))?;
        Ok(Self { text: text.into(), path, cost: Cost::of(&bare) })
    }
}

try_from_string!(JsonPath);

impl fmt::Debug for JsonPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

#[cfg(test)]
mod tests;
