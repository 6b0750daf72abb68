//! Names the causes of syntax errors that a parser reports elsewhere or in other words, such as
//! characters that came along when a text was copied from a web page.

use crate::daemon::config::diagnostic::{Location, Problem};

/// The name of a character that looks like a space, or like nothing, but separates nothing.
const fn false_space(character: char) -> Option<&'static str> {
    match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("a non-breaking space"),
        '\u{200b}' | '\u{2060}' | '\u{feff}' => Some("a zero-width space"),
        '\u{2000}'..='\u{200a}' | '\u{3000}' => Some("a typographic space"),
        _ => None,
    }
}

/// A warning about the first character in a text that stands where syntax is expected and only looks
/// like it.
pub(super) fn lookalike(place: &Location) -> Option<Problem> {
    let text = place.text();
    text.char_indices().filter(|(_, character)| !character.is_ascii()).find_map(
        |(at, character)| {
            let end = at + character.len_utf8();
            let before = text[..at].trim_end_matches(' ').chars().next_back();
            let starts = before.is_none_or(|before| "\n:-,[{".contains(before));
            let ends = text[end..].chars().next().is_none_or(|after| "\r\n:,]}".contains(after));
            let (name, remedy) = match false_space(character) {
                Some(name) if starts || ends => (name, "an ordinary space, or remove it"),
                None if starts && "“”„‘’".contains(character) => {
                    ("a typographic quote", "`\"`")
                }
                Some(_) | None => return None,
            };
            let start = place.span().start;
            Some(
                Problem::warning(format!(
                    "{name} (U+{:04X}) is read as a letter",
                    u32::from(character)
                ))
                .at(Location::new(place.source(), start + at..start + end), name)
                .help(format!("replace it by {remedy}")),
            )
        },
    )
}

/// Replaces a syntax error by its cause, or adds advice, if the line of the error or the one before
/// it has a well-known mistake.
pub(super) fn explain(problem: Problem) -> Problem {
    let Some(place) = &problem.place else { return problem };
    let (text, at) = (place.source().text(), place.span().start);
    let start = text[..at].rmatch_indices('\n').nth(1).map_or(0, |(at, _)| at + 1);
    let end = text[at..].find('\n').map_or(text.len(), |length| at + length);
    let near = Location::new(place.source(), start..end);
    if let Some(cause) = lookalike(&near) {
        let message = format!("{}: {}", problem.message, cause.message);
        return Problem { severity: problem.severity, message, ..cause };
    }
    let lines = || near.text().lines();
    let is_yaml = problem.message.ends_with("YAML");
    let advice = if [" ${", "[${"].iter().any(|unquoted| near.text().contains(unquoted)) {
        "within `{ }` and `[ ]`, put a value with `${NAME}` in quotes"
    } else if is_yaml && lines().any(|line| line.trim_start().starts_with("//")) {
        "a comment starts with `#`"
    } else if is_yaml && lines().any(|line| line.trim_start_matches(' ').starts_with('\t')) {
        "indent with spaces, not with tabs"
    } else if is_yaml && problem.label.contains("anchor or alias") {
        "put a value that starts with `*` or `&` in quotes, as in `[\"*\"]`"
    } else if is_yaml && problem.label.starts_with("while parsing a block") {
        "check the indentation: the keys of one mapping, and the `-` of one list, stand in one column"
    } else {
        return problem;
    };
    problem.help(advice)
}
