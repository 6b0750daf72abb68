//! What sets JSON apart from YAML: the comments that people write into it, and the words of errors.

use std::{
    borrow::Cow,
    sync::{Arc, LazyLock},
};

use regex::Regex;
use serde::de::IgnoredAny;

use super::next_char;
use crate::daemon::config::diagnostic::{Location, Problem, Source, floor};

/// Comments, and whatever can contain `//` without starting one: strings, YAML's comments, and
/// words such as an unquoted URL.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let strings = r#""(?:[^"\\\n]|\\.)*"?|'[^'\n]*'?"#;
    let comments = r"#[^\n]*|//[^\n]*|/\*(?s:.*?)(?:\*/|\z)";
    let words = r#"[0-9]+|true|false|null|[^\s,:{}\[\]"][^\s,{}\[\]"]*"#;
    Regex::new(&[strings, comments, words].join("|")).expect("it is valid")
});

/// Whether a file is meant as JSON: it starts with a comment of JSON's or with an object whose first
/// key is quoted, or with any object or list if its name says so.
pub(super) fn is_json(source: &Source) -> bool {
    let is_comment = |text: &str| text.starts_with("//") || text.starts_with("/*");
    let text = source.text().trim_start();
    if source.has_extension("json") {
        return is_comment(text) || text.starts_with(['{', '[']);
    }
    let body = if is_comment(text) { text.find('{').map_or("", |at| &text[at..]) } else { text };
    let first = body.strip_prefix('{').map(str::trim_start);
    first.is_some_and(|first| first.starts_with('"') || is_comment(first))
}

/// Replaces `//` and `/* */` comments by spaces, so that everything else keeps its position.
pub(super) fn without_comments(text: &str) -> Cow<'_, str> {
    if serde_json::from_str::<IgnoredAny>(text).is_ok() {
        return text.into();
    }
    TOKEN.replace_all(text, |found: &regex::Captures<'_>| {
        let token = &found[0];
        if token.starts_with("//") || (token.starts_with("/*") && token.ends_with("*/")) {
            token.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }).collect()
        } else {
            token.to_owned()
        }
    })
}

/// Why a text without comments is not JSON; `None` if it is.
pub(super) fn error(source: &Arc<Source>, text: &str) -> Option<Problem> {
    let error = serde_json::from_str::<IgnoredAny>(text).err()?;
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let at = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
    let at = floor(source.text(), at);
    let message = error.to_string();
    let label = match message.split(" at line ").next().unwrap_or_default() {
        label if label.starts_with("EOF") => "the file ends before everything is closed",
        label => label,
    };
    let place = Location::new(source, at..next_char(source.text(), at));
    Some(Problem::error("invalid JSON").at(place, label))
}
