//! What a target says about a bearer token that it does not let through (RFC 6750, section 3).

use crate::pattern::contains;

/// Whether these headers of a 403 say that the token is valid, but lacks a right.
#[cold]
pub(crate) fn lacks_scope<'a>(mut headers: impl Iterator<Item = (&'a str, &'a [u8])>) -> bool {
    headers.any(|(name, value)| name.eq_ignore_ascii_case("www-authenticate") && names_scope(value))
}

/// Whether a text has the error code for that.
pub(crate) fn names_scope(text: &[u8]) -> bool {
    contains(text, b"insufficient_scope")
}
