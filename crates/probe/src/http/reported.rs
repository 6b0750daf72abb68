//! Words the failing components of a target, and keeps them in view where a detail is cut.

use std::{borrow::Cow, mem};

use super::components::{self, Component, Failing, MAX_MESSAGE};
use crate::fault::printable;

/// What stands before the components in a detail.
const MARK: &str = "; reports: ";

/// What stands before a text that the target has chosen.
const QUOTATIONS: [&str; 4] = ["; body: \"", "; page: \"", "; says: \"", OUTPUT];

/// What stands before the body in Consul's form.
const OUTPUT: &str = " Output: ";

/// Maximum number of components that a detail names.
const MAX_NAMED: usize = 3;

/// Maximum length of the list, in bytes. With a short URL, a status and a trace ID, it fills a detail.
const MAX_LIST: usize = 130;

/// Messages and URLs are not cut shorter than this to make room, in bytes.
const MIN_MESSAGE: usize = 20;
const MIN_URL: usize = 24;

/// The end of a detail, such as `; reports: redis: DOWN (connection refused) and 3 more`; `None`
/// without components. Messages are cut before a name is left out.
pub(super) fn describe(failing: &Failing) -> Option<String> {
    let total = failing.components.len() + failing.more;
    let list = |named: usize, room: usize| {
        let shown: Vec<_> = failing.components[..named].iter().map(|it| one(it, room)).collect();
        match total - named {
            0 => shown.join(", "),
            more => format!("{} and {more} more", shown.join(", ")),
        }
    };
    (1..=failing.components.len().min(MAX_NAMED))
        .rev()
        .flat_map(|named| (MIN_MESSAGE..=MAX_MESSAGE).rev().step_by(8).map(move |it| (named, it)))
        .map(|(named, room)| list(named, room))
        .find(|text| text.len() <= MAX_LIST)
        .map(|text| format!("{MARK}{text}"))
}

fn one(Component { name, status, message }: &Component, room: usize) -> String {
    match message {
        Some(message) => format!("{name}: {status} ({})", printable(message.as_bytes(), room)),
        None => format!("{name}: {status}"),
    }
}

/// What stands before the components in a detail, and the rest. A quoted body names none, whatever
/// it says.
fn split(detail: &str) -> Option<(&str, &str)> {
    let is_quoted = |before: &str| QUOTATIONS.iter().any(|mark| before.contains(mark));
    detail.split_once(MARK).filter(|(before, _)| !is_quoted(before))
}

/// The URL to show before a detail, if the two have `room` bytes: it gives way to components.
pub(crate) fn url_before(detail: &str, url: String, room: usize) -> String {
    if split(detail).is_none() {
        return url;
    }
    printable(url.as_bytes(), room.saturating_sub(detail.len()).max(MIN_URL))
}

/// The detail of a check of this protocol, for a column that shows only its beginning: with the
/// components first, if it names any.
pub fn components_first<'a>(protocol: &str, detail: &'a str) -> Cow<'a, str> {
    match split(detail).filter(|_| protocol == "http") {
        Some((before, components)) => format!("{components}; {before}").into(),
        None => detail.into(),
    }
}

/// A detail for people. One in Consul's form has the whole body, of which only the error message stays if it is JSON.
pub fn with_plain_message(detail: &str) -> String {
    let plain = detail.split_once(OUTPUT).and_then(|(own, body)| {
        Some(format!("{own}{OUTPUT}{}", components::message(body.as_bytes())?))
    });
    plain.unwrap_or_else(|| detail.to_owned())
}

/// The components that the detail of a check of this protocol names: each name, and its whole report.
pub fn reported_components(protocol: &str, detail: &str) -> Vec<(String, String)> {
    let Some((_, list)) = split(detail).filter(|_| protocol == "http") else { return Vec::new() };
    let (mut reports, mut start, mut depth) = (Vec::new(), 0, 0_usize);
    let mut end = list.len();
    for (at, byte) in list.bytes().enumerate() {
        match byte {
            b'(' => depth += 1,
            // A message that was cut may have lost its own closing brackets.
            b')' if list[..at].ends_with("...") => depth = 0,
            b')' => depth = depth.saturating_sub(1),
            b',' if depth == 0 => reports.push(&list[mem::replace(&mut start, at + 1)..at]),
            b';' | b' ' if depth == 0 && (byte == b';' || is_rest(&list[at..])) => {
                end = at;
                break;
            }
            _ => {}
        }
    }
    reports.push(&list[start..end]);
    let named = |report: &str| Some((report.split_once(": ")?.0.to_owned(), report.to_owned()));
    reports.into_iter().map(str::trim).filter_map(named).collect()
}

/// Whether a text begins with the count of the components that are not named.
fn is_rest(text: &str) -> bool {
    let after = text.strip_prefix(" and ").map(|it| it.trim_start_matches(char::is_numeric));
    after.is_some_and(|it| it.starts_with(" more"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(count: usize, name: &str, message: &str, more: usize) -> String {
        let component = |n| Component {
            name: format!("{name}{n}"),
            status: "OUT_OF_SERVICE".to_owned(),
            message: Some(message.to_owned()).filter(|text| !text.is_empty()),
        };
        let text = describe(&Failing { components: (0..count).map(component).collect(), more });
        text.unwrap().strip_prefix(MARK).unwrap().replace("OUT_OF_SERVICE", "OUT")
    }

    #[test]
    fn a_list_is_short_and_counts_what_it_leaves_out() {
        assert_eq!(describe(&Failing::default()), None);
        assert_eq!(described(1, "db", "refused", 0), "db0: OUT (refused)");
        assert_eq!(described(6, "db", "", 0), "db0: OUT, db1: OUT, db2: OUT and 3 more");
        let (long, cut) = ("x".repeat(MAX_MESSAGE), "x".repeat(33));
        assert_eq!(described(1, "db", &long, 0), format!("db0: OUT ({long})"));
        assert_eq!(
            described(2, "db", &long, 0),
            format!("db0: OUT ({cut}...), db1: OUT ({cut}...)")
        );
        let longest = described(10, &"n".repeat(59), &long, 99_999);
        assert!(longest.ends_with("...) and 100008 more"), "{longest}");
    }

    #[test]
    fn components_are_read_back_from_a_detail() {
        let read = |list: &str| {
            let all = reported_components("http", &format!("GET http://h/: 503{MARK}{list}"));
            all.into_iter().map(|(name, report)| format!("{name}={report}")).collect::<Vec<_>>()
        };
        assert_eq!(read("db: DOWN; trace 0a"), ["db=db: DOWN"]);
        assert_eq!(
            read("db: DOWN (a, b: (c); d), ü: DOWN (f(x...), q: fail and 3 more; trace 0a"),
            ["db=db: DOWN (a, b: (c); d)", "ü=ü: DOWN (f(x...)", "q=q: fail"]
        );
        assert_eq!(reported_components("exec", "1; reports: db: DOWN"), []);
        assert_eq!(reported_components("http", "503; body: \"; reports: db: DOWN\""), []);
        assert_eq!(reported_components("http", "503; page: \"a\"; reports: db: DOWN\""), []);
    }

    #[test]
    fn only_components_are_moved_to_the_front() {
        let named = "GET http://h/: 503; reports: db: DOWN";
        assert_eq!(components_first("http", named), "db: DOWN; GET http://h/: 503");
        assert_eq!(components_first("exec", named), named);
        for other in ["503", "503; body: \"; reports: db\"", "503 Output: ; reports: db"] {
            assert_eq!(components_first("http", other), other);
        }
    }

    #[test]
    fn a_json_body_is_told_by_its_error_message() {
        for (body, expected) in [
            (r#"{"error": "too many clients"}"#, "too many clients"),
            (r#"{"error": "Internal Server Error", "message": "no pool"}"#, "no pool"),
            (r#"{"error": "Bad Gateway", "message": "No message available"}"#, "Bad Gateway"),
            (r#"{"error": {"code": 14, "message": "no pool"}}"#, "no pool"),
            (r#"{"error": true}"#, r#"{"error": true}"#),
            ("no pool", "no pool"),
        ] {
            let detail = with_plain_message(&format!("HTTP GET http://a/: 500 Output: {body}"));
            assert_eq!(detail, format!("HTTP GET http://a/: 500 Output: {expected}"));
        }
    }
}
