//! Numbers in JSON, and the range in which one is expected.
//!
//! Integers of up to 64 bits are compared exactly, anything else as floating-point numbers.

use std::{cmp::Ordering, fmt, ops::Bound};

use serde::{Deserializer, de::Error as _};
use serde_json::{Number, Value};

use rollcall_model::verbatim;

/// The numbers between two bounds, of which one may be open.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Range {
    lower: Bound<Number>,
    upper: Bound<Number>,
}

impl Range {
    /// The range between the bounds of `greater_than` or `at_least`, and of `less_than` or `at_most`;
    /// `None` if there is no bound.
    pub(super) fn new(
        lower: [Option<Number>; 2],
        upper: [Option<Number>; 2],
    ) -> Result<Option<Self>, &'static str> {
        let bound = |written: [Option<Number>; 2]| match written {
            [Some(number), None] => Some(Bound::Excluded(number)),
            [None, Some(number)] => Some(Bound::Included(number)),
            [None, None] => Some(Bound::Unbounded),
            [Some(_), Some(_)] => None,
        };
        let lower = bound(lower).ok_or("only one of `greater_than` and `at_least` can be given")?;
        let upper = bound(upper).ok_or("only one of `less_than` and `at_most` can be given")?;
        let has_room = match (&lower, &upper) {
            (Bound::Unbounded, Bound::Unbounded) => return Ok(None),
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => true,
            (Bound::Included(low), Bound::Included(high)) => compare(low, high).is_le(),
            (
                Bound::Included(low) | Bound::Excluded(low),
                Bound::Included(high) | Bound::Excluded(high),
            ) => compare(low, high).is_lt(),
        };
        if has_room {
            Ok(Some(Self { lower, upper }))
        } else {
            Err("no number is within these bounds")
        }
    }

    /// Whether a value is a number in the range, or a text that spells one.
    pub(super) fn contains(&self, value: &Value) -> bool {
        let Some(number) = number(value) else { return false };
        let is_within = |bound: &Bound<Number>, side: Ordering| match bound {
            Bound::Excluded(bound) => compare(&number, bound) == side,
            Bound::Included(bound) => compare(&number, bound) != side.reverse(),
            Bound::Unbounded => true,
        };
        is_within(&self.lower, Ordering::Greater) && is_within(&self.upper, Ordering::Less)
    }
}

/// As in `at least 1 and less than 5`.
impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = |bound: &Bound<Number>, excluded: &str, included: &str| match bound {
            Bound::Excluded(number) => Some(format!("{excluded} {number}")),
            Bound::Included(number) => Some(format!("{included} {number}")),
            Bound::Unbounded => None,
        };
        let lower = words(&self.lower, "greater than", "at least");
        let upper = words(&self.upper, "less than", "at most");
        f.write_str(&lower.into_iter().chain(upper).collect::<Vec<_>>().join(" and "))
    }
}

/// Reads a bound. It may be quoted, as it is if it comes from a variable.
pub(super) fn bound<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Number>, D::Error> {
    let bound = number(&verbatim::value(deserializer)?);
    bound.map(Some).ok_or_else(|| D::Error::custom("expected a number, such as 5 or 0.8"))
}

pub(super) fn compare(a: &Number, b: &Number) -> Ordering {
    match (a.as_i128(), b.as_i128()) {
        (Some(a), Some(b)) => a.cmp(&b),
        // JSON has no NaN.
        _ => a.as_f64().partial_cmp(&b.as_f64()).unwrap_or(Ordering::Equal),
    }
}

fn number(value: &Value) -> Option<Number> {
    match value {
        Value::Number(number) => Some(number.clone()),
        Value::String(text) => text.trim().parse().ok(),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    }
}
