//! What keys, strings and numbers mean in the first version of HCL, where it differs from the second.

use std::sync::LazyLock;

use regex::Regex;

use crate::daemon::config::tree::Value;

/// The expression for `${…}` in a string. It stands for itself, with its quotes and backslashes.
pub(super) const INTERPOLATION: &str = r"\$\{(?:[^{}\n]|\{[^{}\n]*\})*\}";

/// An interpolation, an escape sequence, or a quote.
static SPECIAL: LazyLock<Regex> = LazyLock::new(|| {
    let escape = r"\\(?:[0-7]{3}|x[[:xdigit:]]{2}|u[[:xdigit:]]{4}|U[[:xdigit:]]{8}|.)";
    Regex::new(&[INTERPOLATION, escape, "\""].join("|")).expect("it is valid")
});

/// The text of a key; `None` if the token is none.
pub(super) fn key(token: &str) -> Option<String> {
    let is_name = token.starts_with(|c: char| c.is_alphabetic() || c == '_');
    if is_name && !token.contains('+') { Some(token.to_owned()) } else { string(token) }
}

/// The value of a token of two bytes or more; `None` if it can be left to the parser.
pub(super) fn value(token: &str) -> Option<Value> {
    if token.starts_with('"') && token.contains(['\\', '{']) {
        return Some(Value::String(string(token)?.into()));
    }
    if token.starts_with("<<") {
        return Some(Value::String(heredoc(token)?.into()));
    }
    let (sign, digits) = token.strip_prefix('-').map_or((1, token), |digits| (-1, digits));
    if digits.starts_with('.') || digits.ends_with('.') {
        return token.parse().ok().map(Value::Float);
    }
    let digits = digits.strip_prefix('0')?;
    let (digits, base) = digits.strip_prefix(['x', 'X']).map_or((digits, 8), |digits| (digits, 16));
    let number = i64::try_from(u64::from_str_radix(digits, base).ok()?).ok()?;
    Some(Value::Int(sign * number))
}

/// The text in quotes, with the escape sequences of Go.
fn string(token: &str) -> Option<String> {
    let rest = token.strip_prefix('"')?;
    let (mut bytes, mut end) = (Vec::new(), 0);
    for found in SPECIAL.find_iter(rest) {
        bytes.extend(rest[end..found.start()].bytes());
        end = found.end();
        match found.as_str().split_at(1) {
            ("\"", _) if end == rest.len() => return String::from_utf8(bytes).ok(),
            ("\\", escape) => unescape(escape, &mut bytes)?,
            _ => bytes.extend(found.as_str().bytes()),
        }
    }
    None
}

/// Adds what an escape sequence without its backslash stands for.
fn unescape(escape: &str, bytes: &mut Vec<u8>) -> Option<()> {
    match escape.split_at_checked(1)? {
        ("x", digits) => bytes.push(u8::from_str_radix(digits, 16).ok()?),
        ("u" | "U", digits) => {
            let character = char::from_u32(u32::from_str_radix(digits, 16).ok()?)?;
            bytes.extend(character.encode_utf8(&mut [0; 4]).bytes());
        }
        (letter, "") => bytes.push(b"\x07\x08\x0c\n\r\t\x0b\\\"/"["abfnrtv\\\"/".find(letter)?]),
        _ => bytes.push(u8::from_str_radix(escape, 8).ok()?),
    }
    Some(())
}

/// The lines of a heredoc. With `<<-`, they lose the indentation of the closing name if all have it.
fn heredoc(token: &str) -> Option<String> {
    let token = token.replace("\r\n", "\n");
    let (opening, rest) = token.split_once('\n')?;
    let (lines, last) = rest.split_at(rest.rfind('\n').map_or(0, |at| at + 1));
    let indent = last.strip_suffix(opening.trim_start_matches(['<', '-']))?;
    if !indent.trim().is_empty() {
        return None;
    }
    if !opening.starts_with("<<-") {
        return Some([lines, indent].concat());
    }
    let stripped = lines.split_inclusive('\n').map(|line| line.strip_prefix(indent));
    Some(stripped.collect::<Option<String>>().unwrap_or_else(|| lines.to_owned()))
}
