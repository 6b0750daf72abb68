//! Keeps web pages from using the API through the browser of somebody who can reach it.
//!
//! A page can send requests to another site (cross-site request forgery), or have its own host name
//! point to the daemon (DNS rebinding). Browsers say where a request comes from and which name it is
//! for. Other programs reach the daemon by names that it cannot know, so they are not checked.
//!
//! What needs no permission is not checked. No CORS headers are sent.

use std::net::IpAddr;

use http::{HeaderMap, HeaderName, header, uri::Authority};
use serde::{Deserialize, Deserializer, de::Error as _};

use super::{Denied, caller::cut};

static SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
static DESTINATION: HeaderName = HeaderName::from_static("sec-fetch-dest");

/// A host name in lower case, `*.` and a domain for all names below that, or `*` for all names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedHost(String);

impl<'de> Deserialize<'de> for AllowedHost {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = canonical(&String::deserialize(deserializer)?);
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        let is_label = |label: &str| !label.is_empty() && label.bytes().all(is_plain);
        if text == "*" || text.strip_prefix("*.").unwrap_or(&text).split('.').all(is_label) {
            return Ok(Self(text));
        }
        Err(D::Error::custom(
            "expected a host name without scheme or port, such as `rollcall.example.com` or \
             `*.example.com`",
        ))
    }
}

impl AllowedHost {
    /// `None` if the URL has no host name. An address is allowed anyway.
    #[doc(hidden)]
    pub fn of_url(url: &str) -> Option<Self> {
        let url = url::Url::parse(url).ok()?;
        url.domain().filter(|name| !name.starts_with('*')).map(|name| Self(canonical(name)))
    }

    fn matches(&self, name: &str) -> bool {
        self.0.strip_prefix('*').map_or(self.0 == name, |domain| name.ends_with(domain))
    }
}

fn canonical(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// Whether a request comes from a browser.
///
/// Over plain HTTP, a page's `GET` to its own site has neither `Origin` nor `Sec-Fetch-*`, and some
/// browsers let it replace `User-Agent`; it still has `Accept-Language`. So does Node's `fetch`, but
/// with `Sec-Fetch-Mode`, which a page cannot set and a browser never sends without `Sec-Fetch-Site`.
pub(crate) fn is_browser(headers: &HeaderMap) -> bool {
    let (mut has_language, mut has_mode) = (false, false);
    for (name, value) in headers {
        match name.as_str() {
            "origin" | "sec-fetch-site" => return true,
            "user-agent" if is_browsers_name(value.as_bytes()) => return true,
            "accept-language" => has_language = true,
            "sec-fetch-mode" => has_mode = true,
            _ => {}
        }
    }
    has_language && !has_mode
}

/// PowerShell and monitoring services call themselves Mozilla, too.
fn is_browsers_name(agent: &[u8]) -> bool {
    let has = |word: &str| memchr::memmem::find(agent, word.as_bytes()).is_some();
    agent.starts_with(b"Mozilla/") && !has("PowerShell") && !has("compatible;")
}

/// The names under which browsers may use the daemon.
#[derive(Debug, Clone, Copy)]
pub(super) struct Site<'a> {
    pub(super) node: &'a str,
    pub(super) allowed: &'a [AllowedHost],
}

impl Site<'_> {
    /// Checks a browser's request. `is_read` says that it has no effect, so that a link on another
    /// site may lead to it.
    pub(super) fn admit(self, headers: &HeaderMap, is_read: bool) -> Result<(), Denied> {
        let text = |name: &HeaderName| Some(headers.get(name)?.to_str().unwrap_or_default());
        let host = text(&header::HOST);
        if let Some(host) = host.filter(|host| !name_in(host).is_some_and(|name| self.has(&name))) {
            return Err(Denied::because(&format!(
                "a browser may not use the host name {:?}; if it is this daemon's, add it to \
                 `allowed_hosts`",
                cut(host)
            )));
        }
        let is_own = match (text(&SITE), text(&header::ORIGIN)) {
            (Some("same-origin" | "none"), _) | (None, None) => true,
            (Some(_), _) => is_read && text(&DESTINATION) == Some("document"),
            (None, Some(origin)) => self.is_origin(origin, host),
        };
        if is_own { Ok(()) } else { Err(Denied::because("the request comes from another site")) }
    }

    /// No page of a stranger can have an address, `localhost` or one of our names as its host and
    /// then reach us under it.
    fn has(self, name: &str) -> bool {
        name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || name == "localhost"
            || name.ends_with(".localhost")
            || name.eq_ignore_ascii_case(self.node)
            || self.allowed.iter().any(|allowed| allowed.matches(name))
    }

    /// Whether an origin is that of our own pages. A proxy may have replaced `Host`, so a name that is
    /// listed in full counts as well.
    fn is_origin(self, origin: &str, host: Option<&str>) -> bool {
        let Some((_, origin)) = origin.split_once("://") else { return false };
        let is_listed = |name: String| self.allowed.iter().any(|allowed| allowed.0 == name);
        host.is_some_and(|host| host.eq_ignore_ascii_case(origin))
            || name_in(origin).is_some_and(is_listed)
    }
}

/// The name in `host:port`.
fn name_in(authority: &str) -> Option<String> {
    Some(canonical(authority.parse::<Authority>().ok()?.host()))
}
