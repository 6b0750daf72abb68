//! Regular expressions in Go's syntax.
//!
//! That of the `regex` crate is nearly the same. Where the two read a pattern differently, it is
//! rewritten: in Go, `\d`, `\w`, `\s` and `\b` are ASCII, `\<` is a literal, a brace that begins no
//! repetition is a literal, `\Q…\E` quotes, and classes do not nest or intersect.

use std::borrow::Cow;

use regex::bytes::{Captures, Regex, RegexBuilder};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Unusable;

/// An expression. One that cannot be compiled matches nothing, and [`validate`] tells why.
#[derive(Clone)]
pub(super) struct Regexp {
    written: String,
    compiled: Result<Regex, regex::Error>,
}

impl Regexp {
    fn new(written: String) -> Self {
        let compiled = RegexBuilder::new(&translate(&written)).octal(true).build();
        Self { written, compiled }
    }

    pub(super) fn as_str(&self) -> &str {
        &self.written
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        self.compiled.as_ref().is_ok_and(|compiled| compiled.is_match(text.as_bytes()))
    }

    pub(super) fn captures<'a>(&self, text: &'a str) -> Option<Captures<'a>> {
        self.compiled.as_ref().ok()?.captures(text.as_bytes())
    }
}

/// Checks that all expressions have been compiled.
pub(super) fn validate<'a>(all: impl IntoIterator<Item = &'a Regexp>) -> Result<(), Unusable> {
    for Regexp { written, compiled } in all {
        let Err(error) = compiled else { continue };
        // The message contains a diagram; its last line names the problem.
        let text = error.to_string();
        let cause = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
        let problem = format!("cannot compile the regular expression `{written}`: {cause}");
        // Go has more Unicode classes, and another limit.
        let is_ours = cause.contains("Unicode") || matches!(error, regex::Error::CompiledTooBig(_));
        return Err(if is_ours { Unusable::Settings(problem) } else { Unusable::Refused(problem) });
    }
    Ok(())
}

/// Bytes as Go's expressions see them: what is not UTF-8 is a replacement character.
pub(super) fn text(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}

fn translate(pattern: &str) -> String {
    let (mut out, mut rest, mut is_in_class) = (String::new(), pattern, false);
    while let Some(character) = rest.chars().next() {
        rest = &rest[character.len_utf8()..];
        match (character, is_in_class) {
            ('\\', _) => rest = escape(rest, is_in_class, &mut out),
            ('[', false) => {
                is_in_class = true;
                out.push('[');
                for (first, spelt) in [('^', "^"), (']', r"\]")] {
                    if let Some(after) = rest.strip_prefix(first) {
                        out.push_str(spelt);
                        rest = after;
                    }
                }
            }
            ('[', true) if rest.starts_with(':') && rest.contains(":]") => {
                let (name, after) = rest.split_once(":]").unwrap_or_default();
                out.extend(["[", name, ":]"]);
                rest = after;
            }
            (']', true) => {
                is_in_class = false;
                out.push(']');
            }
            ('[' | '&' | '~', true) => out.extend(['\\', character]),
            // After a range's dash or a class, it cannot begin a range.
            ('-', true) if out.ends_with(['-', ']']) && !out.ends_with(r"\]") => {
                out.push_str(r"\-");
            }
            ('{', false) if !is_repetition(rest) => out.push_str(r"\{"),
            _ => out.push(character),
        }
    }
    out
}

/// Translates what follows a backslash, and returns the rest.
fn escape<'a>(pattern: &'a str, is_in_class: bool, out: &mut String) -> &'a str {
    let mut characters = pattern.chars();
    let (escaped, rest) = (characters.next(), characters.as_str());
    out.push_str(match escaped {
        Some('d') => "[0-9]",
        Some('D') => "[^0-9]",
        Some('w') => "[0-9A-Za-z_]",
        Some('W') => "[^0-9A-Za-z_]",
        Some('s') => r"[\t\n\f\r ]",
        Some('S') => r"[^\t\n\f\r ]",
        Some('b') if !is_in_class => r"(?-u:\b)",
        Some('B') if !is_in_class => r"(?-u:\B)",
        Some('<') => "<",
        Some('>') => ">",
        Some('Q') => {
            let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            out.push_str(&regex::escape(quoted));
            return rest;
        }
        Some('p' | 'P' | 'x') if rest.starts_with('{') => {
            let (whole, rest) =
                pattern.split_at(pattern.find('}').map_or(pattern.len(), |at| at + 1));
            out.extend(["\\", whole]);
            return rest;
        }
        other => {
            out.extend(['\\'].into_iter().chain(other));
            return rest;
        }
    });
    rest
}

/// Whether what follows a brace is `2}`, `2,}` or `2,5}`.
fn is_repetition(rest: &str) -> bool {
    let Some((inner, _)) = rest.split_once('}') else { return false };
    let (least, most) = inner.split_once(',').unwrap_or((inner, ""));
    !least.is_empty() && least.bytes().chain(most.bytes()).all(|byte| byte.is_ascii_digit())
}

impl PartialEq for Regexp {
    fn eq(&self, other: &Self) -> bool {
        self.written == other.written
    }
}

impl<'de> Deserialize<'de> for Regexp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::new)
    }
}

impl Serialize for Regexp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_means_what_it_means_in_go() {
        for (pattern, found, not_found) in [
            (r#"{"status":"ok"}"#, r#"x{"status":"ok"}"#, r#""status":"ok""#),
            ("a{,5}", "a{,5}", "aaa"),
            ("^a{2,3}$", "aaa", "a{2,3}"),
            (r"\Qa.b\E+", "a.bb", "axb"),
            ("[[]", "[", "a"),
            ("[]a]", "]", "b"),
            ("[a&&b]", "&", "c"),
            ("[+--]", ",", "a"),
            (r"^[\w-.]+$", "a-b.c", "a,b"),
            ("[[:digit:]x]", "7", ":"),
            (r"\<a\>", "<a>", "a"),
            (r"\d", "7", "\u{663}"),
            (r"[^\d]", "\u{663}", "7"),
            (r"\bok\b", "\u{e9}ok", "look"),
            (r"\p{Lu}\x{e9}\040", "A\u{e9} ", "a\u{e9} "),
            ("^+OK", "OK", "+OK"),
        ] {
            let regexp = Regexp::new(pattern.to_owned());
            assert!(regexp.is_match(found), "{pattern} in {found}");
            assert!(!regexp.is_match(not_found), "{pattern} in {not_found}");
        }
        assert!(Regexp::new("a.b".to_owned()).is_match(&text(b"a\xe9b")));
        assert!(validate([&Regexp::new("(".to_owned())]).is_err());
    }
}
