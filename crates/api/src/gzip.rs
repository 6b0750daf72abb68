//! Which clients accept compressed responses, and a compressed form that many responses share.

use std::{
    io::Write as _,
    ops::RangeInclusive,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, header};

/// The sizes of bodies that are worth compressing. A smaller one fits into one packet. A larger one
/// would keep a thread busy for too long.
const SIZES: RangeInclusive<usize> = 1400..=4 << 20;

/// Why errors of the compressor are not handled.
pub(super) const INFALLIBLE: &str = "a Vec takes all that is written to it";

/// The compressed form of a body, made when it is first needed and shared by all clones.
#[derive(Debug, Clone, Default)]
pub(super) struct Packed(Arc<Form>);

#[derive(Debug, Default)]
struct Form {
    is_begun: AtomicBool,
    /// `None` if it would not be much shorter.
    made: OnceLock<Option<Bytes>>,
}

impl Packed {
    /// The compressed form of `body`, which must always be the same. `None` if it would be more than
    /// half as long, or while another thread is compressing it.
    pub(super) fn of(&self, body: &[u8]) -> Option<Bytes> {
        let Form { is_begun, made } = &*self.0;
        if made.get().is_none() && !is_begun.swap(true, Ordering::Relaxed) {
            let mut gzip = GzEncoder::new(Vec::with_capacity(body.len() / 8), Compression::fast());
            gzip.write_all(body).expect(INFALLIBLE);
            let packed = gzip.finish().expect(INFALLIBLE).into_boxed_slice();
            let packed = (packed.len() <= body.len() / 2).then(|| packed.into());
            return made.get_or_init(|| packed).clone();
        }
        made.get().cloned().flatten()
    }
}

/// Whether a body of this size is worth compressing.
pub(super) fn is_worth_it(size: usize) -> bool {
    SIZES.contains(&size)
}

/// Whether the client accepts gzip, either by name or by `*`.
pub(super) fn takes_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter();
    let codings = values.filter_map(|value| value.to_str().ok()).flat_map(|v| v.split(','));
    let mut any = false;
    let mut gzip = None;
    for coding in codings {
        let (name, parameters) = coding.split_once(';').unwrap_or((coding, ""));
        let is_wanted = !is_zero(parameters);
        match name.trim() {
            name if name.eq_ignore_ascii_case("gzip") => gzip = Some(is_wanted),
            "*" => any = is_wanted,
            _ => {}
        }
    }
    gzip.unwrap_or(any)
}

/// Whether the weight is zero, which means "not acceptable".
fn is_zero(parameters: &str) -> bool {
    let weight = parameters.split(';').find_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        name.trim().eq_ignore_ascii_case("q").then(|| value.trim())
    });
    weight.is_some_and(|weight| weight.parse::<f32>().is_ok_and(|weight| weight <= 0.0))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn gzip_is_taken_if_it_is_named_or_all_is_and_it_is_not_refused() {
        for (value, taken) in [
            ("gzip", true),
            ("deflate, GZIP;q=0.5", true),
            ("br, *", true),
            ("*;q=0", false),
            ("gzip;q=0, *", false),
            ("gzip; q=0.0", false),
            ("identity", false),
            ("", false),
            ("gzipped", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::ACCEPT_ENCODING, HeaderValue::from_static(value));
            assert_eq!(takes_gzip(&headers), taken, "{value}");
        }
        assert!(!takes_gzip(&HeaderMap::new()));
    }
}
