//! Quotes a body in a detail: an HTML page by its title, anything else by its beginning.
//!
//! The result is still the target's text, in which the caller has to hide secrets.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::fault::quotable;

/// How a page begins. Other XML may have a `<title>` too, which says nothing of a failure.
static START: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?is)\A(?:\s|<\?xml[^>]*>|<!--.*?-->)*",
        r"<(?:!doctype\s+html|html|head|meta|title|body|h1)[\s>]",
    ))
});

/// A title, a heading, or a part in which neither counts, up to the name in its end tag. One that is
/// not closed takes the rest, so that nothing is searched twice.
static ELEMENT: LazyLock<Regex> = LazyLock::new(|| {
    let names = ["title", "h1", "script", "style", "svg"];
    let elements = names.map(|name| format!(r"<{name}[\s>].*?(?:</{name}|\z)"));
    regex(&format!(r"(?is)<!--.*?(?:-->|\z)|{}", elements.join("|")))
});

static TAG: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"<[a-zA-Z/!](?:"[^"<]*"|'[^'<]*'|[^<>])*>"#));

/// The end of a detail, `; page: "…"` or `; body: "…"`, with at most `limit` bytes between the quotes.
pub(crate) fn quote(body: &[u8], limit: usize) -> String {
    match title(&String::from_utf8_lossy(body)) {
        Some(title) => format!("; page: \"{}\"", quotable(title.as_bytes(), limit)),
        None => format!("; body: \"{}\"", quotable(body, limit)),
    }
}

/// The title of a page, or else its first heading that has any text.
fn title(body: &str) -> Option<String> {
    if !START.is_match(body) {
        return None;
    }
    let mut heading = None;
    for element in ELEMENT.find_iter(body) {
        let Some((inner, name)) = element.as_str().rsplit_once("</") else { continue };
        let is = |wanted: &str| {
            let opened = inner.get(1..=wanted.len());
            [opened, Some(name)]
                .iter()
                .all(|it| it.is_some_and(|it| it.eq_ignore_ascii_case(wanted)))
        };
        if is("title") {
            // A title has no tags within it: what looks like one is text.
            if let Some(title) = plain(&TAG.replace(inner, "")) {
                return Some(title);
            }
        } else if heading.is_none() && is("h1") {
            heading = plain(&TAG.replace_all(inner, gap));
        }
    }
    heading
}

/// What is left of a tag. Only a line break parts words, so that a secret stays in one piece.
fn gap(tag: &Captures<'_>) -> &'static str {
    if tag[0].get(..3).is_some_and(|start| start.eq_ignore_ascii_case("<br")) { " " } else { "" }
}

/// A text on one line, with its entities decoded; `None` if it is blank.
fn plain(html: &str) -> Option<String> {
    let text = htmlize::unescape(html);
    let words: Vec<_> = text.split_whitespace().collect();
    (!words.is_empty()).then(|| words.join(" "))
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid expression")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_quoted_by_its_title_or_first_heading() {
        let long_head = format!("<html><style>{}</style><title>Late</title>", "a{}".repeat(15_000));
        for (page, title) in [
            ("<html>\r\n<head><title>502 Bad Gateway</title></head>\r\n<body>", "502 Bad Gateway"),
            ("<!DOCTYPE HTML PUBLIC \"-//IETF//DTD HTML 2.0//EN\">\n<title>503</title>", "503"),
            (
                "<!DOCTYPE html>\n<!--[if IE 7]><html><title>Old</title><![endif]-->\n\
                 <head>\n<title>\n  a.example |\n  522: Timed out\n</title>",
                "a.example | 522: Timed out",
            ),
            ("<HTML><HEAD><TITLE>Service Unavailable</TITLE>", "Service Unavailable"),
            ("<?xml version=\"1.0\"?><!-- c --><html><title id='a>b'>Down</title >", "Down"),
            ("<title>&lt;a&gt;&nbsp;&amp;lt; &#39;&#x41;&#0; <b></title>", "<a> &lt; 'A? <b>"),
            ("<title>caf\u{e9} &euro; &#xd800; R&D</title>", "caf\u{e9} \u{20ac} ? R&D"),
            ("<html><body><h1>503 Service Unavailable</h1>\nNo server", "503 Service Unavailable"),
            ("<title> </title><h1 class=a><b>Back</b><br/>soon</h1><h1>No</h1>", "Back soon"),
            ("<body><script>'<title>No</title>'</script><h1>Yes</h1>", "Yes"),
            ("<body><svg><title>Logo</title></svg><h1>Yes</h1>", "Yes"),
            ("<h1>Heading</h1><title>Title</title>", "Title"),
            (long_head.as_str(), "Late"),
        ] {
            assert_eq!(quote(page.as_bytes(), 100), format!("; page: \"{title}\""));
        }
        assert_eq!(quote(b"<title>Service Unavailable</title>", 10), "; page: \"Service...\"");
    }

    #[test]
    fn anything_else_is_quoted_by_its_beginning() {
        for body in [
            "down",
            "<html><body>down</body></html>",
            "<html><title>cut off",
            "<html><!-- <title>No</title",
            "<feed><title>News</title></feed>",
            r#"{"error": "<html><title>502</title>"}"#,
        ] {
            assert_eq!(quote(body.as_bytes(), 100), format!("; body: \"{body}\""));
        }
    }
}
