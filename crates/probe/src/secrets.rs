//! Keeps what a check sends out of its messages, even if the target echoes it.
//!
//! An echo may be truncated or partly escaped, so any eight consecutive bytes of a secret give it
//! away, and the whole word around them is hidden.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use memchr::memmem;
use percent_encoding::percent_decode_str;

/// What is shown instead of a secret.
const HIDDEN: &[u8] = b"(credentials, not shown)";

/// What is shown instead of a secret in a URL, as in Go.
const HIDDEN_IN_URL: &str = "xxxxx";

/// How many bytes of a secret are enough to recognise it.
const WINDOW: usize = 8;

/// Shorter values are not hidden, because they are common in harmless text.
const SHORTEST: usize = 4;

/// Standard headers that describe the request or its client, and never hold a credential.
const PUBLIC_HEADERS: [&str; 13] = [
    "accept",
    "accept-charset",
    "accept-encoding",
    "accept-language",
    "cache-control",
    "content-encoding",
    "content-language",
    "content-type",
    "expect",
    "pragma",
    "range",
    "user-agent",
    "x-forwarded-proto",
];

/// A query parameter with one of these in its name is taken for a credential.
const SECRET_PARAMETERS: [&str; 10] =
    ["auth", "cred", "jwt", "key", "pass", "pwd", "secret", "session", "sig", "token"];

/// So is one with a value of this length that contains a digit.
const TOKEN_LEN: usize = 16;

/// The values to hide.
#[derive(Default)]
pub struct Secrets(Vec<Vec<u8>>);

impl Secrets {
    pub fn add(&mut self, secret: &[u8]) {
        if secret.len() < SHORTEST {
            return;
        }
        self.0.push(secret.to_ascii_lowercase());
        if !secret.is_ascii() {
            // As messages quote it, and an echo of it that is not in UTF-8.
            let quoted = super::fault::printable(secret, secret.len()).to_ascii_lowercase();
            self.0.push(quoted.replace(|it: char| !it.is_ascii(), "?").into());
            self.0.push(quoted.into());
        }
    }

    /// Adds the value of a header, or the credentials within it.
    pub(super) fn add_header(&mut self, name: &str, value: &str) {
        let is = |known: &str| name.eq_ignore_ascii_case(known);
        let value = value.trim();
        if is("cookie") {
            for pair in value.split(';') {
                self.add(pair.split_once('=').map_or(pair, |(_, value)| value).trim().as_bytes());
            }
        } else if (is("authorization") || is("proxy-authorization"))
            && let Some((scheme, token)) = value.split_once(' ')
        {
            self.add(token.trim().as_bytes());
            if scheme.eq_ignore_ascii_case("basic")
                && let Ok(pair) = BASE64_STANDARD.decode(token.trim())
                && let Some(colon) = memchr::memchr(b':', &pair)
            {
                // Some APIs take their key as the user name, without a password.
                let (user, password) = (&pair[..colon], &pair[colon + 1..]);
                self.add(if password.is_empty() { user } else { password });
            }
        } else if !is_public_header(name) {
            self.add(value.as_bytes());
        }
    }

    /// Adds the credentials in the query of a path or URL.
    pub(super) fn add_query(&mut self, url: &str) {
        let Some((_, query)) = url.split_once('?') else { return };
        for value in query.split('&').filter_map(secret_of) {
            self.add(value.as_bytes());
            if let Cow::Owned(decoded) = percent_decode_str(value).into() {
                self.add(&decoded);
            }
        }
    }

    /// Adds the credentials in a target, which need not be a valid URL.
    pub(super) fn add_target(&mut self, target: &str) {
        self.add_query(target);
        let rest = target.split_once("://").map_or(target, |(_, rest)| rest);
        let authority = rest.split(['/', '?']).next().unwrap_or_default();
        if let Some((user, _)) = authority.rsplit_once('@') {
            self.add(user.split_once(':').map_or(user, |(_, password)| password).as_bytes());
        }
    }

    /// The text without secrets.
    pub fn hide(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.hide_from(0, text.as_bytes())).into_owned()
    }

    /// The text from `start` on, without secrets, including one that begins before `start`.
    pub(super) fn hide_from<'a>(&self, start: usize, text: &'a [u8]) -> Cow<'a, [u8]> {
        if self.0.is_empty() || text.len() < SHORTEST {
            return text[start..].into();
        }
        let context = start.min(WINDOW);
        let text = &text[start - context..];
        let is_secret = self.mark(&text.to_ascii_lowercase());
        let mut shown = Vec::with_capacity(text.len());
        for at in context..text.len() {
            if !is_secret[at] {
                shown.push(text[at]);
            } else if at == context || !is_secret[at - 1] {
                shown.extend_from_slice(HIDDEN);
            }
        }
        shown.into()
    }

    /// Which bytes of a text in lower case belong to a secret.
    fn mark(&self, text: &[u8]) -> Vec<bool> {
        let mut is_secret = vec![false; text.len()];
        let mut windows = foldhash::HashSet::default();
        for secret in &self.0 {
            windows.extend(secret.windows(WINDOW));
            if secret.len() < WINDOW {
                for at in memmem::find_iter(text, secret) {
                    is_secret[at..at + secret.len()].fill(true);
                }
            }
        }
        for (at, window) in text.windows(WINDOW).enumerate() {
            if windows.contains(window) {
                is_secret[at..at + WINDOW].fill(true);
            }
        }
        // A quotation that was truncated may end with less than a window.
        for end in memmem::find_iter(text, b"...") {
            let begins_one = |from: &usize| self.0.iter().any(|s| s.starts_with(&text[*from..end]));
            if let Some(from) = (end.saturating_sub(WINDOW)..end.saturating_sub(2)).find(begins_one)
            {
                is_secret[from..end].fill(true);
            }
        }
        let is_word = |byte: u8| {
            byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"+/%\\_-".contains(&byte)
        };
        for at in 1..text.len() {
            is_secret[at] |= is_secret[at - 1] && is_word(text[at]);
        }
        for at in (1..text.len()).rev() {
            is_secret[at - 1] |= is_secret[at] && is_word(text[at - 1]);
        }
        is_secret
    }
}

/// Whether a header is known to hold no credential.
pub(super) fn is_public_header(name: &str) -> bool {
    PUBLIC_HEADERS.iter().any(|public| public.eq_ignore_ascii_case(name))
}

/// A URL for display: without the credentials in its query.
pub(super) fn hide_in_url(url: String) -> String {
    let Some((before, query)) = url.split_once('?') else { return url };
    let shown = query.split('&').map(|pair| match secret_of(pair) {
        Some(value) => format!("{}{HIDDEN_IN_URL}", &pair[..pair.len() - value.len()]),
        None => pair.to_owned(),
    });
    format!("{before}?{}", shown.collect::<Vec<_>>().join("&"))
}

/// The value of a query parameter, if it looks like a credential.
fn secret_of(pair: &str) -> Option<&str> {
    let (name, value) = pair.split_once('=').unwrap_or(("", pair));
    let name = name.to_ascii_lowercase();
    let is_named = SECRET_PARAMETERS.iter().any(|word| name.contains(word));
    let is_token = value.len() >= TOKEN_LEN && value.bytes().any(|byte| byte.is_ascii_digit());
    ((is_named || is_token) && !value.is_empty()).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hidden(name: &str, value: &str, text: &str) -> String {
        let mut secrets = Secrets::default();
        secrets.add_header(name, value);
        secrets.hide(text).replace("(credentials, not shown)", "*")
    }

    #[test]
    fn an_echo_is_hidden_even_if_it_is_truncated_or_escaped() {
        let hide = |text| hidden("X-Key", "k3y/Zq81mX0pLw+4", text);
        assert_eq!(hide("nothing of it..."), "nothing of it...");
        assert_eq!(hide("a=k3y/Zq81mX0pLw+4; b=K3Y/ZQ81MX0PLW+4."), "a=*; b=*.");
        assert_eq!(hide("\"k3y\\/Zq81mX0pLw+4\" k3y%2FZq81mX0pLw%2B4"), "\"*\" *");
        assert_eq!(hide("got k3y/Z...\""), "got *...\"");
        let mut secrets = Secrets::default();
        secrets.add(b"0123456789");
        assert_eq!(&*secrets.hide_from(9, b"x 0123456789 y"), b"(credentials, not shown) y");
    }

    #[test]
    fn the_credentials_within_a_header_are_hidden() {
        assert_eq!(hidden("authorization", "Bearer abcd", "Bearer abcd!"), "Bearer *!");
        assert_eq!(hidden("Authorization", "Basic b3BzOnNlc2FtZQ==", "ops:sesame"), "ops:*");
        assert_eq!(hidden("Authorization", "Basic c2tfbGl2ZTo=", "as sk_live"), "as *");
        assert_eq!(hidden("Cookie", "id=4711; mode=1", "id: 4711, mode: 1"), "id: *, mode: 1");
        assert_eq!(hidden("X-Key", "p\u{e4}ssword", "got p?ssword"), "got *");
        assert_eq!(hidden("X-Key", "парольный", "это пароль!"), "это *!");
        assert_eq!(hidden("Accept", "application/json", "application/json"), "application/json");
    }

    #[test]
    fn a_query_is_shown_without_its_credentials() {
        let url = "http://a/?full=1&api_key=a%2Bbcd&t=0f8fad5bd9cb469f&service=payments-backend";
        assert_eq!(
            hide_in_url(url.to_owned()),
            "http://a/?full=1&api_key=xxxxx&t=xxxxx&service=payments-backend"
        );
        assert_eq!(hide_in_url("/?0f8fad5bd9cb469f".to_owned()), "/?xxxxx");
        let mut secrets = Secrets::default();
        secrets.add_query(url);
        let text = secrets.hide("a+bcd, a%2Bbcd, payments-backend");
        assert_eq!(text.replace("(credentials, not shown)", "*"), "*, *, payments-backend");
    }
}
