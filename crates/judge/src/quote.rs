//! Other people's words within a cause, such as the last lines of a log.
//!
//! They follow a colon, and stand in double quotes, which nothing else in such a cause has. So they can be taken out
//! again, and what remains is a whole statement.

const OPENING: &str = ": \"";

/// What a statement ends with to quote this text; nothing if that is empty.
pub(crate) fn quoted(text: &str) -> String {
    match text.trim() {
        "" => String::new(),
        text => format!("{OPENING}{}\"", text.replace('"', "'")),
    }
}

pub fn without_quotes(mut cause: &str) -> String {
    let mut own = String::new();
    while let Some((before, quote)) = cause.split_once(OPENING) {
        own.push_str(before);
        cause = quote.split_once('"').map_or("", |it| it.1);
    }
    own + cause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_can_end_its_own_quotation() {
        let cause = format!("a fails{}; b fails{}", quoted(r#"x"; y: "z"#), quoted(" "));
        assert_eq!(cause, r#"a fails: "x'; y: 'z"; b fails"#);
        assert_eq!(without_quotes(&cause), "a fails; b fails");
        assert_eq!(without_quotes(&cause[..12]), "a fails");
    }
}
