//! The cookies that redirects and steps set during one probe (RFC 6265).

use std::cmp::Reverse;

use cookie_store::CookieStore;
use url::Url;

use crate::secrets::Secrets;

/// Maximum number of bytes of `Set-Cookie` headers that one probe heeds.
const MAX_COOKIES: usize = 64 * 1024;

/// The cookies so far.
#[derive(Default)]
pub(crate) struct Jar {
    store: CookieStore,
    taken: usize,
    /// Their values, including those that have been replaced.
    pub(crate) secrets: Secrets,
}

impl Jar {
    pub(super) fn is_empty(&self) -> bool {
        self.taken == 0
    }

    /// Takes the `Set-Cookie` headers of the response from a URL. Invalid ones are ignored.
    pub(super) fn take(&mut self, from: &Url, headers: &[Box<str>]) {
        for header in headers {
            self.taken += header.len();
            if self.taken <= MAX_COOKIES && self.store.parse(header, from).is_ok() {
                self.secrets.add_header("cookie", header.split(';').next().unwrap_or_default());
            }
        }
    }

    /// The `Cookie` header for a URL, with those of the `configured` cookies that none replaces;
    /// `None` if the jar has nothing for this URL.
    pub(super) fn header<'a>(
        &self,
        to: &Url,
        configured: impl Iterator<Item = &'a str>,
    ) -> Option<String> {
        let mut own = self.store.matches(to);
        if own.is_empty() {
            return None;
        }
        own.sort_by_key(|cookie| (Reverse(cookie.path.len()), cookie.name().to_owned()));
        let is_kept = |pair: &&str| {
            let name = pair.split('=').next().unwrap_or_default();
            !name.is_empty() && own.iter().all(|cookie| cookie.name() != name)
        };
        let kept = configured.flat_map(|header| header.split(';')).map(str::trim).filter(is_kept);
        let own = own.iter().map(|cookie| format!("{}={}", cookie.name(), cookie.value()));
        Some(kept.map(str::to_owned).chain(own).collect::<Vec<_>>().join("; "))
    }
}
