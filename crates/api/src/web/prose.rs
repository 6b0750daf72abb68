//! Sentences that were written for a terminal, taken apart for a page.

use std::sync::LazyLock;

use regex::Regex;

use rollcall_model::clock::Timestamp;

use super::format::Moment;

/// A command between backticks, or a time in RFC 3339.
static MARKED: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"`([^`]+)`|[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]{8,18}Z").expect("it is a pattern")
});

/// A part of a sentence.
#[derive(Debug, Default)]
pub(super) struct Piece {
    pub(super) text: String,
    pub(super) is_code: bool,
    /// The time that the text stands for.
    pub(super) moment: Option<Moment>,
}

pub(super) fn pieces(text: &str) -> Vec<Piece> {
    let plain = |text: &str| Piece { text: text.to_owned(), ..Piece::default() };
    let (mut pieces, mut done) = (Vec::new(), 0);
    for found in MARKED.captures_iter(text) {
        let Some(whole) = found.get(0) else { continue };
        let moment = Timestamp::parse(whole.as_str()).map(|at| Moment::new(at, at));
        pieces.push(plain(&text[done..whole.start()]));
        pieces.push(match found.get(1) {
            Some(code) => Piece { is_code: true, ..plain(code.as_str()) },
            None => Piece { moment, ..plain(whole.as_str()) },
        });
        done = whole.end();
    }
    pieces.push(plain(&text[done..]));
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_times_are_found_and_all_else_stays() {
        let text = "run `it` by 2026-11-20T14:00:03.120Z, not 2026-13-40T14:00:03Z `é";
        let word = |piece: Piece| match piece.moment {
            Some(moment) => format!("[{}]", moment.utc),
            None if piece.is_code => format!("<{}>", piece.text),
            None => piece.text,
        };
        let shown: String = pieces(text).into_iter().map(word).collect();
        assert_eq!(shown, "run <it> by [2026-11-20 14:00:03 UTC], not 2026-13-40T14:00:03Z `é");
    }
}
