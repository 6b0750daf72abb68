//! Tokens: how they are made, how they arrive, and the hashes by which they are known.
//!
//! A token is hashed as soon as it is read, and only hashes are kept and compared. How long a
//! comparison takes therefore says nothing about a token.
//!
//! A token is looked for in `?token=`, `X-Consul-Token`, `Authorization: Bearer` and the password
//! of Basic authentication, in this order.

use std::{
    fmt,
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use http::{HeaderMap, HeaderName, header};
use ring::{
    digest::{SHA256, SHA256_OUTPUT_LEN, digest},
    rand::{SystemRandom, generate},
};
use serde::{Deserialize, Deserializer, de::Error as _};

/// The header in which Consul's clients send their token.
static HEADER: HeaderName = HeaderName::from_static("x-consul-token");

/// How many characters a token in a file may have.
pub const LENGTH: std::ops::RangeInclusive<usize> = 16..=4096;

/// The SHA-256 hash of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(pub(super) [u8; SHA256_OUTPUT_LEN]);

impl Digest {
    #[doc(hidden)]
    pub fn of(token: &[u8]) -> Self {
        let mut bytes = [0; SHA256_OUTPUT_LEN];
        bytes.copy_from_slice(digest(&SHA256, token).as_ref());
        Self(bytes)
    }

    /// Hashes the token in a file. The error does not show the file's contents.
    #[doc(hidden)]
    pub fn of_file(path: &Path) -> Result<Self, String> {
        let (shortest, longest) = LENGTH.into_inner();
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(2 * longest as u64).read_to_end(&mut bytes))
            .map_err(|error| format!("cannot read `{}`: {error}", path.display()))?;
        // Some editors add a byte order mark.
        let token = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii();
        if !LENGTH.contains(&token.len()) || !token.iter().all(u8::is_ascii_graphic) {
            return Err(format!(
                "`{}` must contain only the token: {shortest} to {longest} printable ASCII \
                 characters without spaces",
                path.display()
            ));
        }
        Ok(Self::of(token))
    }
}

/// As `sha256sum` prints it.
impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let digit = |digit: char| u8::try_from(digit.to_digit(16)?).ok();
        let digits: Option<Vec<u8>> = text.chars().map(digit).collect();
        let digits = digits.filter(|digits| digits.len() == 2 * SHA256_OUTPUT_LEN);
        let digits = digits.ok_or_else(|| D::Error::custom("expected 64 hexadecimal digits"))?;
        Ok(Self(std::array::from_fn(|at| (digits[2 * at] << 4) | digits[2 * at + 1])))
    }
}

/// A new token of 256 random bits. Its prefix lets secret scanners find it, and keeps it from
/// beginning like an option.
pub fn create() -> io::Result<String> {
    let random = generate::<[u8; 32]>(&SystemRandom::new())
        .map_err(|_| io::Error::other("the system has no random numbers to give"))?;
    Ok(format!("rollcall_{}", BASE64_URL_SAFE_NO_PAD.encode(random.expose())))
}

/// The hash of the token that a request presents, looked for in Consul's order. An empty token is
/// none.
pub(super) fn presented(query: Option<&str>, headers: &HeaderMap) -> Option<Digest> {
    let in_query = || {
        let mut pairs = url::form_urlencoded::parse(query?.as_bytes());
        some(pairs.find(|(name, _)| name == "token")?.1.as_bytes())
    };
    in_query()
        .or_else(|| some(headers.get(&HEADER)?.as_bytes()))
        .or_else(|| authorization(headers.get(header::AUTHORIZATION)?.to_str().ok()?))
}

/// A bearer token, or the password of Basic authentication, which is all that a browser can ask for.
fn authorization(value: &str) -> Option<Digest> {
    let (scheme, credentials) = value.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return some(credentials.as_bytes());
    }
    let pair = scheme.eq_ignore_ascii_case("basic").then_some(credentials.trim())?;
    let pair = BASE64_STANDARD.decode(pair).ok()?;
    some(pair.splitn(2, |byte| *byte == b':').nth(1)?)
}

fn some(token: &[u8]) -> Option<Digest> {
    Some(token.trim_ascii()).filter(|token| !token.is_empty()).map(Digest::of)
}
