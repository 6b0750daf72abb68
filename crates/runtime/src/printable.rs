//! Keeps control characters that others have written away from terminals.
//!
//! They are written as JSON's escapes (`\u001b`), so JSON stays valid and keeps its meaning.

use std::{borrow::Cow, fmt::Write as _, io};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

/// Which control characters stay as they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    Nothing,
    /// Line feeds and tabs.
    Layout,
    /// These, and the sequences that set colours.
    Colours,
    /// All, and bytes that are not UTF-8: for data.
    Everything,
}

/// A text on one line.
pub fn line(text: &str) -> Cow<'_, str> {
    escape(text, Keep::Nothing)
}

/// A text with its lines and tabs.
pub fn text(text: &str) -> Cow<'_, str> {
    escape(text, Keep::Layout)
}

/// A copy in which every string is printable and on one line.
pub fn strings<T: Serialize + DeserializeOwned>(value: &T) -> serde_json::Result<T> {
    fn visit(value: &mut Value) {
        match value {
            Value::String(text) => {
                *text = line(&text.replace("\r\n", " ").replace(['\n', '\t'], " ")).into_owned();
            }
            Value::Array(items) => items.iter_mut().for_each(visit),
            Value::Object(entries) => entries.values_mut().for_each(visit),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let mut value = serde_json::to_value(value)?;
    visit(&mut value);
    serde_json::from_value(value)
}

/// Whether a character controls a terminal, or the direction of the text around it.
pub fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn starts_with_colour(text: &str) -> bool {
    let is_parameter = |c: char| c.is_ascii_digit() || c == ';';
    let rest = text.strip_prefix("\u{1b}[");
    rest.is_some_and(|rest| rest.trim_start_matches(is_parameter).starts_with('m'))
}

fn escape(text: &str, keep: Keep) -> Cow<'_, str> {
    let is_kept = |at: usize, character: char| match keep {
        Keep::Nothing => false,
        Keep::Layout => matches!(character, '\n' | '\t'),
        Keep::Colours => matches!(character, '\n' | '\t') || starts_with_colour(&text[at..]),
        Keep::Everything => true,
    };
    let (mut escaped, mut copied) = (String::new(), 0);
    for (at, character) in text.char_indices().filter(|(at, c)| is_control(*c) && !is_kept(*at, *c))
    {
        escaped.push_str(&text[copied..at]);
        copied = at + character.len_utf8();
        match character {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            _ => _ = write!(escaped, "\\u{:04x}", u32::from(character)),
        }
    }
    if copied == 0 { Cow::Borrowed(text) } else { Cow::Owned(escaped + &text[copied..]) }
}

/// Escapes what is written. Each write is passed on as one, and must hold whole characters.
#[derive(Debug)]
pub struct Escaping<W> {
    inner: W,
    keep: Keep,
}

impl<W> Escaping<W> {
    pub const fn new(inner: W, keep: Keep) -> Self {
        Self { inner, keep }
    }
}

impl<W: io::Write> io::Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.keep == Keep::Everything {
            return self.inner.write(bytes);
        }
        let text = String::from_utf8_lossy(bytes);
        self.inner.write_all(escape(&text, self.keep).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use proptest::prelude::*;

    use super::*;

    fn written(bytes: &[u8], keep: Keep) -> Vec<u8> {
        let mut out = Escaping::new(Vec::new(), keep);
        out.write_all(bytes).unwrap();
        out.inner
    }

    #[test]
    fn only_what_is_asked_for_is_kept() {
        let text = "é\t\u{1b}[1;31m\u{1b}[2J\r\u{9b}\u{7f}\u{202e}\n";
        let rest = r"\u001b[2J\r\u009b\u007f\u202e";
        for (keep, expected) in [
            (Keep::Nothing, format!(r"é\t\u001b[1;31m{rest}\n")),
            (Keep::Layout, format!("é\t\\u001b[1;31m{rest}\n")),
            (Keep::Colours, format!("é\t\u{1b}[1;31m{rest}\n")),
            (Keep::Everything, text.to_owned()),
        ] {
            assert_eq!(String::from_utf8(written(text.as_bytes(), keep)).unwrap(), expected);
        }
        assert_eq!(written(b"\x9b2J", Keep::Colours), "\u{fffd}2J".as_bytes());
        assert_eq!(written(b"\x9b2J", Keep::Everything), b"\x9b2J");
    }

    proptest! {
        #[test]
        fn json_keeps_its_meaning(text in r"[\x00-\xa0\u{2020}-\u{2070}]*") {
            let escaped = written(&serde_json::to_vec(&text).unwrap(), Keep::Layout);
            let escaped = String::from_utf8(escaped).unwrap();
            prop_assert!(!escaped.contains(is_control));
            prop_assert_eq!(serde_json::from_str::<String>(&escaped).unwrap(), text);
        }
    }
}
