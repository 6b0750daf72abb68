//! Converts conditions on a value in a JSON body, such as `[BODY].load < 5`, to entries of `body_json`.
//!
//! For Gatus, a value that is missing or `null` is unequal to everything, and counts as 0 in `<` and
//! `>`. These also drop the fractions of both sides.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::{alternatives, call, expression, literal};

/// An entry of `body_json`.
pub(super) fn expectation(left: &str, operator: &str, right: &str) -> Option<Value> {
    if let Some(path) = call("has", left) {
        let wanted: bool = right.parse().ok().filter(|_| matches!(operator, "==" | "!="))?;
        let (parent, path) = json_paths(path).filter(|(parent, path)| parent != path)?;
        // For Gatus, null is no value. A filter can only choose among the children of something.
        let path = format!("{parent}[?@ == {path} && @ != null]");
        return Some(json!({ "path": path, "exists": wanted == (operator == "==") }));
    }
    let (mut entry, path) = match call("len", left) {
        // Of the bare body, Gatus takes the length as text.
        Some(path) => (length(operator, right)?, json_path(path).filter(|path| path != "$")?),
        None => (comparison(operator, right)?, json_path(left)?),
    };
    entry["path"] = path.into();
    Some(entry)
}

/// Whether a length must be anything but 0.
pub(super) fn is_not_empty(operator: &str, right: &str) -> bool {
    matches!((operator, right), (">" | "!=", "0") | (">=", "1"))
}

fn length(operator: &str, right: &str) -> Option<Value> {
    if is_not_empty(operator, right) {
        // Anything but the empty string, the empty list and null: Gatus has a length for numbers too.
        let matches = r"^(?:[^\[n]|\[[^\]]|n(?:$|[^u]|u(?:$|[^l]|l(?:$|[^l]|l[\s\S]))))";
        return Some(json!({ "matches": matches }));
    }
    let mut entry = match operator {
        "==" => json!({ "equals": right.parse::<u64>().ok()? }),
        "!=" => json!({ "not_equals": right.parse::<u64>().ok()?, "optional": true }),
        _ => bound(operator, right)?,
    };
    entry["length"] = true.into();
    Some(entry)
}

fn comparison(operator: &str, right: &str) -> Option<Value> {
    let is_single = call("pat", right).or_else(|| call("any", right)).is_none() && right != "null";
    Some(match operator {
        "==" if is_single && serde_json::from_str::<Value>(right).is_err() => {
            json!({ "equals": right })
        }
        "==" => json!({ "matches": printed(right)? }),
        "!=" if is_single => json!({ "not_equals": right, "optional": true }),
        "!=" => json!({ "not_matches": printed(right)?, "optional": true }),
        _ => bound(operator, right)?,
    })
}

/// The regular expression for the values that Gatus prints like a value, `any(…)` or `pat(…)`.
fn printed(right: &str) -> Option<String> {
    if call("pat", right).is_some() {
        return Some(format!("^{}$", expression(right)?));
    }
    // Gatus prints 1.0 as 1, and null not at all.
    let one = |value: &str| {
        let fraction = if value.parse::<i64>().is_ok() { r"(?:\.0)?" } else { "" };
        Some(literal(value).filter(|_| value != "null")? + fraction)
    };
    let all: Vec<_> = alternatives(right).into_iter().map(one).collect::<Option<_>>()?;
    Some(format!("^(?:{})$", all.join("|")))
}

/// The bound for the numbers whose whole part is less or greater than that of `right`.
fn bound(operator: &str, right: &str) -> Option<Value> {
    let (whole, fraction) = right.split_once('.').unwrap_or((right, ""));
    let whole: i64 = whole.parse().ok().filter(|_| fraction.bytes().all(|b| b.is_ascii_digit()))?;
    // The first whole number that fails.
    let limit = match operator {
        "<=" => whole.checked_add(1)?,
        ">=" => whole.checked_sub(1)?,
        _ => whole,
    };
    // Fractions are dropped towards 0, so it matters on which side of the limit that is.
    Some(match (operator.starts_with('<'), limit) {
        (true, 1..) => json!({ "less_than": limit, "optional": true }),
        (true, _) => json!({ "at_most": limit.checked_sub(1)? }),
        (false, 0..) => json!({ "at_least": limit.checked_add(1)? }),
        (false, _) => json!({ "greater_than": limit, "optional": true }),
    })
}

/// `[BODY].a-b[0].c` in the syntax of RFC 9535.
pub(in crate::cli::import::gatus) fn json_path(placeholder: &str) -> Option<String> {
    json_paths(placeholder).map(|(_, path)| path)
}

/// The path of the value's parent, and its own.
fn json_paths(placeholder: &str) -> Option<(String, String)> {
    let (name, rest) = placeholder.split_at_checked("[BODY]".len())?;
    let mut path = name.eq_ignore_ascii_case("[BODY]").then(|| "$".to_owned())?;
    let mut parent = path.len();
    for part in rest.split('.').filter(|part| !part.is_empty()) {
        let (key, indexes) = part.split_at(part.find('[').unwrap_or(part.len()));
        let is_word = key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        parent = path.len();
        if is_word && !key.starts_with(|c: char| c.is_ascii_digit()) {
            path.extend((!key.is_empty()).then_some([".", key]).into_iter().flatten());
        } else {
            write!(path, "[{}]", Value::from(key)).ok()?;
        }
        if !indexes.bytes().all(|b| b.is_ascii_digit() || b"[]".contains(&b)) {
            return None;
        }
        parent = indexes.rfind('[').map_or(parent, |at| path.len() + at);
        path.push_str(indexes);
    }
    Some((path[..parent].to_owned(), path))
}
