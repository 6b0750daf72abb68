//! A response that is the same for everybody: prepared once, sent many times, and fit for a proxy's cache.

use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};

use crate::gzip::{Packed, is_worth_it, takes_gzip};

/// For how many seconds a browser or a proxy may keep one.
pub(super) const MAX_AGE: u64 = 5;

/// The Content-Security-Policy of what is no page.
pub(crate) const LOADS_NOTHING: &str = "default-src 'none'";

#[derive(Debug)]
pub(crate) struct Document {
    headers: HeaderMap,
    /// Its entity tag without the quotes.
    tag: String,
    body: Bytes,
    compressed: Option<Bytes>,
}

impl Document {
    /// `policy` is its Content-Security-Policy.
    pub(crate) fn new(media_type: &str, policy: &str, body: impl Into<Bytes>) -> Self {
        let body = body.into();
        let tag = format!("{:08x}-{:x}", crc32fast::hash(&body), body.len());
        let headers = [
            (header::CONTENT_TYPE, media_type),
            (header::CONTENT_SECURITY_POLICY, policy),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "same-origin"),
            (header::CACHE_CONTROL, &format!("public, max-age={MAX_AGE}")),
            (header::VARY, "accept-encoding"),
            // Weak, since it stands for both encodings.
            (header::ETAG, &format!("W/\"{tag}\"")),
        ];
        let valid = |text| HeaderValue::from_str(text).expect("they are printable ASCII");
        let headers = headers.into_iter().map(|(name, text)| (name, valid(text))).collect();
        let compressed = is_worth_it(body.len()).then(|| Packed::default().of(&body)).flatten();
        Self { headers, tag, body, compressed }
    }

    /// Lets the scripts of other sites read it.
    pub(crate) fn for_any_site(mut self) -> Self {
        self.headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
        self
    }

    /// About how many bytes of memory it takes.
    pub(super) fn size(&self) -> usize {
        1024 + self.body.len() + self.compressed.as_ref().map_or(0, Bytes::len)
    }

    /// The response to a request with these headers.
    pub(crate) fn answer(&self, request: &HeaderMap) -> Response {
        let mut headers = self.headers.clone();
        let known = request.get_all(header::IF_NONE_MATCH).iter().filter_map(|it| it.to_str().ok());
        if known.flat_map(|tags| tags.split('"')).any(|tag| tag == self.tag) {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        let compressed = self.compressed.as_ref().filter(|_| takes_gzip(request));
        if compressed.is_some() {
            headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        let mut response = Response::new(compressed.unwrap_or(&self.body).clone().into());
        *response.headers_mut() = headers;
        response
    }
}
