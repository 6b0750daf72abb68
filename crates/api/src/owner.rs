//! Tells the owners of registrations and of idempotent requests apart.

use std::hash::Hasher as _;

use http::{HeaderMap, HeaderName, header};
use siphasher::sip::SipHasher13;

use super::params::Params;

/// The header that carries a client's token.
static TOKEN: HeaderName = HeaderName::from_static("x-consul-token");

/// A hash of the request's token; zero if there is none. It only serves to tell owners apart; the
/// token itself is not stored. With access control, `Caller::owner` takes its place.
pub(super) fn token(params: &Params, headers: &HeaderMap) -> u64 {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let bearer = header(&header::AUTHORIZATION).and_then(|value| {
        let (scheme, token) = value.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
    });
    let given = params.get("token").or_else(|| header(&TOKEN)).or(bearer);
    given.filter(|token| !token.is_empty()).map_or(0, hash)
}

/// SipHash-1-3 with a key of zeros, over the token and the byte 0xff; never zero. Hashes are stored,
/// so this must not change. The standard library promises that of neither its hasher nor `Hash`.
fn hash(token: &str) -> u64 {
    let mut hasher = SipHasher13::new_with_keys(0, 0);
    hasher.write(token.as_bytes());
    hasher.write(&[0xff]);
    hasher.finish().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_has_the_hash_that_data_directories_hold() {
        for (text, stored) in [
            ("", 0),
            ("a", 8_186_225_505_942_432_243),
            ("secret", 13_568_191_968_194_325_981),
            ("8 bytes.", 16_881_258_733_819_974_163),
            ("b1gs33cr3t-0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0", 15_934_176_889_668_117_524),
        ] {
            let headers = HeaderMap::from_iter([(TOKEN.clone(), text.parse().unwrap())]);
            assert_eq!(token(&Params::parse(None), &headers), stored, "{text}");
        }
    }
}
