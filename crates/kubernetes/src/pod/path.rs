//! What kubelet requests for the `path` of a probe.
//!
//! It reads the path as a URL, and replaces the scheme and the host. Unlike the `url` crate, Go
//! resolves no dot segments.

use std::sync::LazyLock;

use percent_encoding::{
    AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode, utf8_percent_encode,
};
use regex::Regex;

/// The parts of a URL, after RFC 3986, appendix B. Without a scheme, three slashes begin a path.
static PARTS: LazyLock<Regex> = LazyLock::new(|| {
    let origin = "[A-Za-z][A-Za-z0-9+.-]*://[^/?#]*|//[^/?#]+";
    Regex::new(&format!(r"^(?:{origin})?([^?#]*)(\?[^#]*)?")).expect("a valid pattern")
});

/// A path that Go sends as it is written.
static ENCODED: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^[A-Za-z0-9._~!$&'()*+,;=:@/%\[\]-]*$").expect("a valid pattern")
});

/// What Go escapes in any other path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// The path with its query. The first slash may be missing.
pub(super) fn requested(written: &str) -> String {
    let parts = PARTS.captures(written);
    let part = |index| parts.as_ref().and_then(|all| all.get(index)).map_or("", |it| it.as_str());
    let (path, query) = (part(1), part(2));
    let is_escape =
        |rest: &str| rest.get(..2).is_some_and(|hex| hex.bytes().all(|b| b.is_ascii_hexdigit()));
    if written.contains(|c: char| c.is_ascii_control()) || !path.split('%').skip(1).all(is_escape) {
        // It is no URL, so all of it counts as the path.
        utf8_percent_encode(written, ESCAPED).to_string()
    } else if ENCODED.is_match(path) {
        format!("{path}{query}")
    } else {
        let decoded: Vec<u8> = percent_decode_str(path).collect();
        format!("{}{query}", percent_encode(&decoded, ESCAPED))
    }
}
