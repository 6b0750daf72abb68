//! The `Accept` header of a request (RFC 9110, 12.5.1).

use http::{HeaderMap, header};

/// A media range with its parameters, such as `text/html;q=0.5`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Range<'a>(&'a str);

/// All ranges that a client accepts, in its order.
pub(super) fn ranges(headers: &HeaderMap) -> impl Iterator<Item = Range<'_>> {
    let lines = headers.get_all(header::ACCEPT).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(Range)
}

impl<'a> Range<'a> {
    pub(super) fn is(self, media: &str) -> bool {
        self.0.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case(media)
    }

    pub(super) fn parameter(self, name: &str) -> Option<&'a str> {
        let mut parameters = self.0.split(';').skip(1).filter_map(|part| part.split_once('='));
        let (_, value) = parameters.find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
        Some(value.trim().trim_matches('"'))
    }

    /// An invalid weight counts as 1.
    pub(super) fn weight(self) -> f32 {
        self.parameter("q").and_then(|weight| weight.parse().ok()).unwrap_or(1.0)
    }
}
