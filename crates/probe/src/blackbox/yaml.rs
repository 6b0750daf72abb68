//! Reads YAML as the exporter's library does, which allows more than the standard.
//!
//! Each missing space that the standard demands costs one more pass over the file, so a large file
//! with very many of them is refused; see `MAX_SEARCHED`.

use std::{collections::BTreeMap, fs::File, io::Read as _, path::Path};

use granit_parser::{ErrorKind, Event, Parser};
use serde::{Deserialize, Deserializer, de::DeserializeOwned};

/// Maximum size of a file, in bytes.
const MAX_FILE: u64 = 16 << 20;

/// Maximum number of bytes to parse in search of what only Go allows. Each find begins it anew.
const MAX_SEARCHED: usize = 64 << 20;

/// What a line within quotes is indented by, as often as it takes.
const INDENT: usize = 32;

/// The text of a file. Blocks.
pub fn read(path: &Path) -> Result<String, String> {
    let mut text = String::new();
    match File::open(path).and_then(|file| file.take(MAX_FILE + 1).read_to_string(&mut text)) {
        Ok(size) if size as u64 <= MAX_FILE => Ok(text),
        Ok(_) => Err(format!("{} is larger than {} MiB", path.display(), MAX_FILE >> 20)),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}

/// Reads the first document of a text; `None` if it has none.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<Option<T>, String> {
    // Many modules often share one anchor. Lines are not quoted, because they may hold secrets.
    let budget = serde_saphyr::budget! { enforce_alias_anchor_ratio: false };
    let options = serde_saphyr::options! {
        budget: budget,
        with_snippet: false,
        ignore_binary_tag_for_string: true,
    };
    let text = standard(text.strip_prefix('\u{feff}').unwrap_or(text));
    let documents: Vec<T> = serde_saphyr::from_str_multiple_with_options(&text, options)
        .map_err(|error| error.to_string())?;
    Ok(documents.into_iter().next())
}

/// What keeps a text from being one document by the standard.
enum Flaw {
    /// A number of spaces is missing at a position.
    Spaces(usize, usize),
    /// Another document begins at a position.
    Document(usize),
}

/// The first document, with the spaces that Go does not insist on. Lines keep their numbers.
fn standard(text: &str) -> String {
    let (mut text, mut searched) = (text.to_owned(), 0);
    while searched < MAX_SEARCHED {
        match first_flaw(&text) {
            Some(Flaw::Spaces(count, at)) if text.is_char_boundary(at) => {
                text.insert_str(at, &" ".repeat(count));
            }
            Some(Flaw::Document(at)) if text.is_char_boundary(at) => text.truncate(at),
            Some(_) | None => break,
        }
        searched += text.len();
    }
    text
}

fn first_flaw(text: &str) -> Option<Flaw> {
    let options = granit_parser::options! { emit_comments: false };
    let mut has_begun = false;
    for event in Parser::new_from_str_with_options(text, options) {
        match event {
            Ok((Event::MappingStart(..), _)) => has_begun = true,
            Ok((Event::DocumentStart(..), span)) if has_begun => {
                return span.start.byte_offset().map(Flaw::Document);
            }
            Ok(_) => {}
            Err(error) => {
                let (kind, at) = (error.kind(), error.marker().byte_offset()?);
                let is_in_quotes = matches!(
                    kind,
                    ErrorKind::InvalidQuotedScalarIndent | ErrorKind::TabInIndentation
                );
                let is_comment = *kind == ErrorKind::CommentNotSeparated;
                let count = if is_in_quotes { INDENT } else { 1 };
                return (is_in_quotes || is_comment).then_some(Flaw::Spaces(count, at));
            }
        }
    }
    None
}

/// Reads a setting whose key may be left without a value.
pub fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::<T>::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Reads a list without its empty items.
pub fn items<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    let all: Vec<Option<T>> = or_default(deserializer)?;
    Ok(all.into_iter().flatten().collect())
}

/// Reads a mapping whose keys may be left without a value.
pub fn entries<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<BTreeMap<String, T>, D::Error> {
    let all: BTreeMap<String, Option<T>> = or_default(deserializer)?;
    Ok(all.into_iter().map(|(key, value)| (key, value.unwrap_or_default())).collect())
}
