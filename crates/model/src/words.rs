//! Where to cut a text that is too long, so that no word is cut in half.

/// A longer run of bytes without a space, such as a URL, is cut wherever the room ends.
const LONGEST_WORD: usize = 40;

/// The beginning of a text, of at most so many bytes.
pub fn head(text: &str, most: usize) -> &str {
    let (kept, rest) = text.split_at(text.floor_char_boundary(most));
    if rest.is_empty() || rest.starts_with(' ') {
        return kept;
    }
    match kept.rsplit_once(' ') {
        Some((words, part)) if part.len() < LONGEST_WORD && !words.is_empty() => words,
        Some(_) | None => kept,
    }
}

/// The end of a text, of at most so many bytes.
pub fn tail(text: &str, most: usize) -> &str {
    let (rest, kept) = text.split_at(text.ceil_char_boundary(text.len().saturating_sub(most)));
    if rest.is_empty() || rest.ends_with(' ') {
        return kept;
    }
    match kept.split_once(' ') {
        Some((part, words)) if part.len() < LONGEST_WORD && !words.is_empty() => words,
        Some(_) | None => kept,
    }
}

/// At most so many characters of a text, and an ellipsis if there are more.
pub fn shorten(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", head(text, end)),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_cut_between_words() {
        let text = "no such table";
        assert_eq!([6, 7, 12, 13].map(|most| head(text, most)), ["no", "no such", "no such", text]);
        assert_eq!([9, 10, 13].map(|most| tail(text, most)), ["table", "such table", text]);
        assert_eq!(
            [shorten("größer als", 9), shorten("größer als", 10)],
            ["größer…", "größer als"]
        );
    }

    #[test]
    fn a_very_long_word_is_cut_between_characters() {
        let text = format!("a {} b", "ö".repeat(50));
        assert_eq!(head(&text, 61), format!("a {}", "ö".repeat(29)));
        assert_eq!(tail(&text, 61), format!("{} b", "ö".repeat(29)));
        assert_eq!((head("table", 3), tail("table", 3)), ("tab", "ble"));
    }
}
