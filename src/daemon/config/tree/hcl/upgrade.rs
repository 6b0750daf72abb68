//! Respells the first version of HCL, which Consul reads, as the second, which `hcl-edit` parses.
//!
//! The first allows commas or mere spaces between attributes, quoted keys, and blocks inside objects,
//! and it takes `${` and `%{` literally. Nothing is validated here: that is left to the parser.

use std::{ops::Range, sync::LazyLock};

use regex::Regex;

/// Maximum number of keys in a block or object. The parser compares each key with all earlier ones.
pub(super) const MAX_KEYS: usize = 1000;

/// A comment, a string, the start of a heredoc, a word, or any other character.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let comments = r"#[^\n]*|//[^\n]*|/\*(?s:.*?)(?:\*/|\z)";
    let others = r#""(?:[^"\\\n]|\\.)*"?|<<-?[A-Za-z0-9_]+|[A-Za-z0-9_.+-]+|[^ \t\r\n]"#;
    Regex::new(&[comments, others].join("|")).expect("it is valid")
});

/// A text in the second version.
#[derive(Debug, Default)]
pub(super) struct Upgraded {
    pub(super) text: String,
    /// The positions of the bytes that the original does not have, ascending.
    inserted: Vec<usize>,
    /// The open brackets, each with the number of keys in it.
    open: Vec<(Bracket, usize)>,
    last: Last,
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
            let gap = &original[end..found.start()];
            upgraded.text.push_str(gap);
            if gap.contains('\n') && upgraded.last == Last::Value {
                upgraded.last = Last::Separator;
            }
            end = found.end();
            if let Some(name) = found.as_str().strip_prefix("<<") {
                end += heredoc_length(&original[end..], name.trim_start_matches('-'));
            }
            upgraded.token(&original[found.start()..end]);
            if upgraded.open.last().is_some_and(|(_, keys)| *keys > MAX_KEYS) {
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

    fn insert(&mut self, text: &str) {
        self.inserted.extend(self.text.len()..self.text.len() + text.len());
        self.text.push_str(text);
    }

    fn token(&mut self, token: &str) {
        if token.starts_with('#') || token.starts_with("//") || token.starts_with("/*") {
            return self.text.push_str(token);
        }
        let within = self.open.last().map_or(Bracket::Block, |(bracket, _)| *bracket);
        self.last = match token {
            "{" => {
                self.brace(within);
                Last::Separator
            }
            "[" | "(" => {
                self.open.push((Bracket::List, 0));
                self.text.push_str(token);
                Last::Separator
            }
            "}" | "]" | ")" => {
                if matches!(self.open.pop(), Some((Bracket::Block, _))) {
                    self.insert("\n");
                }
                self.text.push_str(token);
                Last::Value
            }
            "," => {
                self.text.push(if within == Bracket::Block { '\n' } else { ',' });
                Last::Separator
            }
            _ if token.len() == 1 && !token.starts_with(char::is_alphanumeric) => {
                self.text.push_str(token);
                Last::Operator
            }
            _ if within == Bracket::List || self.last == Last::Operator => {
                self.literal(token);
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
        if within == Bracket::Block && self.last == Last::Key {
            self.open.push((Bracket::Block, 0));
            self.insert("\n");
        } else {
            self.open.push((Bracket::Object, 0));
        }
    }

    /// Copies a key, or the label of a block.
    fn key(&mut self, token: &str, within: Bracket) {
        if self.last == Last::Key {
            return self.literal(token);
        }
        if let Some((_, keys)) = self.open.last_mut() {
            *keys += 1;
        }
        if self.last == Last::Value {
            self.insert("\n");
        }
        let name = token.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        match name.filter(|name| hcl_edit::Ident::try_new(*name).is_ok()) {
            Some(name) if within == Bracket::Block => self.text.extend([" ", name, " "]),
            Some(_) | None => self.literal(token),
        }
    }

    /// Copies a value, and escapes what would start a template.
    fn literal(&mut self, token: &str) {
        let mut previous = ' ';
        for character in token.chars() {
            match (previous, character) {
                ('$' | '%', '{') if token.starts_with('"') => {
                    self.insert("\\u007");
                    self.text.push('b');
                }
                ('$' | '%', '{') => {
                    self.insert(if previous == '$' { "$" } else { "%" });
                    self.text.push('{');
                }
                _ => self.text.push(character),
            }
            previous = character;
        }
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
