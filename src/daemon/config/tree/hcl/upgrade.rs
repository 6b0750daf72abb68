//! Respells the first version of HCL, which Consul reads, as the second, which `hcl-edit` parses.
//!
//! In the first, line breaks mean nothing, commas are optional, objects may contain blocks, and a key
//! may be quoted, have dots and be repeated. So keys, and the literals that the two versions read
//! differently, are replaced by placeholders. Nothing is validated here: that is left to the parser.

use std::{iter::repeat_n, ops::Range, sync::LazyLock};

use regex::Regex;

use super::literal::{self, INTERPOLATION};
use crate::daemon::config::tree::Value;

/// Maximum number of keys in a block or object. The parser compares each key with all earlier ones.
pub(super) const MAX_KEYS: usize = 1000;

/// A comment, a string, the start of a heredoc, a word, or any other character.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let comments = r"#[^\n]*|//[^\n]*|/\*(?s:.*?)(?:\*/|\z)";
    let string = format!(r#""(?:{INTERPOLATION}|[^"\\\n]|\\.)*""#);
    let others = r#""(?:[^"\\\n]|\\.)*|<<-?\w+|[\w.+-]+|[^ \t\r\n]"#;
    Regex::new(&[comments, &string, others].join("|")).expect("it is valid")
});

/// A text in the second version.
#[derive(Debug, Default)]
pub(super) struct Upgraded {
    pub(super) text: String,
    /// The positions of the bytes that the original does not have, ascending.
    inserted: Vec<usize>,
    /// What the placeholders stand for, by their ascending positions in the original.
    replaced: Vec<(usize, Value)>,
    open: Vec<Open>,
    last: Last,
    /// The number of objects that labels have opened since the last key.
    labels: usize,
}

/// A bracket that is not closed yet.
#[derive(Debug)]
struct Open {
    bracket: Bracket,
    keys: usize,
    /// The number of objects around it that end with it.
    labels: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bracket {
    Block,
    Object,
    List,
}

/// What the previous token was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Last {
    #[default]
    Separator,
    Key,
    /// `=`, or anything else that a value follows.
    Operator,
    Value,
}

impl Upgraded {
    /// Respells a text. Fails with the position of a key beyond [`MAX_KEYS`].
    pub(super) fn of(original: &str) -> Result<Self, Range<usize>> {
        let (mut upgraded, mut end) = (Self::default(), 0);
        while let Some(found) = TOKEN.find_at(original, end) {
            upgraded.gap(&original[end..found.start()]);
            end = found.end();
            if let Some(name) = found.as_str().strip_prefix("<<") {
                end += heredoc_length(&original[end..], name.trim_start_matches('-'));
            }
            upgraded.token(&original[found.start()..end]);
            if upgraded.open.last().is_some_and(|open| open.keys > MAX_KEYS) {
                return Err(found.range());
            }
        }
        upgraded.text.push_str(&original[end..]);
        Ok(upgraded)
    }

    /// The position in the original of a position in the text.
    pub(super) fn original(&self, at: usize) -> usize {
        at - self.inserted.partition_point(|inserted| *inserted < at)
    }

    /// What the original has at one of its positions, if the text has a placeholder for it.
    pub(super) fn replaced(&self, at: usize) -> Option<&Value> {
        let index = self.replaced.binary_search_by_key(&at, |(start, _)| *start).ok()?;
        Some(&self.replaced[index].1)
    }

    fn insert(&mut self, text: &str) {
        self.inserted.extend(self.text.len()..self.text.len() + text.len());
        self.text.push_str(text);
    }

    /// Notes what the placeholder that comes next stands for.
    fn replace(&mut self, value: Value) {
        self.replaced.push((self.text.len() - self.inserted.len(), value));
    }

    fn blank(&mut self, text: &str) {
        self.text.extend(repeat_n(' ', text.len()));
    }

    fn within(&self) -> Bracket {
        self.open.last().map_or(Bracket::Block, |open| open.bracket)
    }

    /// Copies the space between two tokens. A key stays on one line with the start of its value.
    fn gap(&mut self, gap: &str) {
        if matches!(self.last, Last::Key | Last::Operator) {
            return self.blank(gap);
        }
        self.text.push_str(gap);
        if gap.contains('\n') && self.within() != Bracket::List {
            self.last = Last::Separator;
        }
    }

    fn token(&mut self, token: &str) {
        if token.starts_with("/*") && !token.ends_with("*/") {
            return self.text.push_str(token);
        }
        if token.starts_with('#') || token.starts_with("//") || token.starts_with("/*") {
            return self.blank(token);
        }
        let within = self.within();
        self.last = match token {
            "{" => {
                self.brace(within);
                Last::Separator
            }
            "[" | "(" => {
                self.open.push(Open { bracket: Bracket::List, keys: 0, labels: 0 });
                self.text.push_str(token);
                Last::Separator
            }
            "}" | "]" | ")" => {
                self.close(token);
                Last::Value
            }
            "," => {
                self.text.push(match (within, self.last) {
                    (Bracket::List, Last::Separator) => ' ',
                    (Bracket::List, _) => ',',
                    (Bracket::Block | Bracket::Object, _) => '\n',
                });
                Last::Separator
            }
            _ if token.len() == 1
                && !token.starts_with(|c: char| c.is_alphanumeric() || c == '_') =>
            {
                self.text.push_str(token);
                Last::Operator
            }
            _ if within == Bracket::List || self.last == Last::Operator => {
                self.value(token);
                Last::Value
            }
            _ => {
                self.key(token, within);
                Last::Key
            }
        };
    }

    fn brace(&mut self, within: Bracket) {
        if within == Bracket::Object && self.last == Last::Key {
            self.insert("=");
        }
        self.text.push('{');
        let is_block = within == Bracket::Block && self.last == Last::Key;
        if is_block {
            self.insert("\n");
        }
        let bracket = if is_block { Bracket::Block } else { Bracket::Object };
        self.open.push(Open { bracket, keys: 0, labels: std::mem::take(&mut self.labels) });
    }

    fn close(&mut self, token: &str) {
        match self.open.pop() {
            Some(Open { bracket: Bracket::Block, .. }) => self.insert("\n"),
            Some(Open { labels, .. }) => self.insert(&"}".repeat(labels)),
            None => {}
        }
        self.text.push_str(token);
    }

    /// Replaces a key, or the label of a block, by a name that no other has.
    fn key(&mut self, token: &str, within: Bracket) {
        if self.last == Last::Value {
            self.insert("\n");
        }
        if self.last != Last::Key {
            if let Some(open) = self.open.last_mut() {
                open.keys += 1;
            }
        } else if within == Bracket::Object {
            self.insert("={");
            self.labels += 1;
        }
        let Some(key) = literal::key(token) else { return self.text.push_str(token) };
        self.replace(Value::String(key.into()));
        self.insert(&format!("k{}", self.replaced.len()));
        self.text.extend(repeat_n('_', token.len()));
        self.insert(" ");
    }

    /// Copies a value, or replaces it by a string of the same length.
    fn value(&mut self, token: &str) {
        let Some(value) = literal::value(token) else { return self.text.push_str(token) };
        self.replace(value);
        self.text.push('"');
        self.text.extend(repeat_n('_', token.len() - 2));
        self.text.push('"');
    }
}

/// The length of a heredoc after its opening, up to the end of the name that closes it.
fn heredoc_length(text: &str, name: &str) -> usize {
    let mut length = 0;
    for line in text.split_inclusive('\n') {
        if line.trim() == name {
            return length + line.trim_end().len();
        }
        length += line.len();
    }
    length
}
