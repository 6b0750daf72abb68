//! The values of one probe, and how they get into a request.
//!
//! A target chooses them, so each is escaped for its place: it cannot add a segment to a path, a line
//! to the head, or a field to a form or to JSON. No escape makes `..` harmless in a path, so that is
//! refused.

use std::{borrow::Cow, collections::BTreeMap, sync::LazyLock};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};
use regex::{Captures, Regex};

use rollcall_model::Reason;

use crate::{
    Endpoint, HttpUrl,
    fault::Fault,
    http::{HeaderValue, Headers, HttpSpec, StepRequest},
    secrets::Secrets,
};

const NAME: &str = "[A-Za-z_][A-Za-z0-9_]*";

/// Maximum length of the name of a value.
const MAX_NAME: usize = 40;

/// How many times the proxies and the server behind them are taken to decode a path, at most.
const MAX_DECODINGS: usize = 4;

/// `{{name}}` or `{{ name }}`.
static IN_TEXT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!(r"\{{\{{ *({NAME}) *\}}\}}")).expect("it is valid"));

/// The same in a path, where reading the URL may have encoded it.
static IN_PATH: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = format!(r"(?:\{{\{{|%7B%7B)(?:%20)*({NAME})(?:%20)*(?:\}}\}}|%7D%7D)");
    Regex::new(&pattern).expect("it is valid")
});

/// All but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The name of a value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Name(String);

/// The values so far.
#[derive(Default)]
pub(super) struct Values {
    by_name: BTreeMap<String, String>,
    /// Includes those that have been replaced.
    secrets: Secrets,
}

/// How a value is written in its place.
#[derive(Debug, Clone, Copy)]
enum Escape {
    Percent,
    Json,
    None,
}

impl Name {
    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let begins_well = text.starts_with(|first: char| !first.is_ascii_digit());
        if is_word && begins_well && text.len() <= MAX_NAME {
            Ok(Self(text))
        } else {
            Err("the name of a value has 1 to 40 letters, digits and `_`, and no digit first")
        }
    }
}

/// The names that a request uses, once for each place.
pub(super) fn placeholders(spec: &HttpSpec) -> Vec<&str> {
    let headers = spec.headers.values().flat_map(|values| values.iter().map(HeaderValue::as_str));
    let texts = headers.chain([spec.body.as_str()]);
    let in_texts = texts.flat_map(|text| IN_TEXT.captures_iter(text));
    let all = IN_PATH.captures_iter(spec.path().as_str()).chain(in_texts);
    all.filter_map(|found| Some(found.get(1)?.as_str())).collect()
}

impl Values {
    pub(super) fn set(&mut self, name: &Name, value: &str) {
        self.hide(value);
        self.by_name.insert(name.0.clone(), value.to_owned());
    }

    /// Keeps a value out of messages, as it is and as a request may carry it.
    pub(super) fn hide(&mut self, value: &str) {
        self.secrets.add(value.as_bytes());
        for escape in [Escape::Percent, Escape::Json] {
            let escaped = escape.apply(value);
            if escaped != value {
                self.secrets.add(escaped.as_bytes());
            }
        }
    }

    pub(super) fn secrets(&self) -> &Secrets {
        &self.secrets
    }

    /// The request of a step, with the values in their places.
    pub(super) fn request(
        &self,
        spec: &HttpSpec,
        instance: &Endpoint,
    ) -> Result<StepRequest, Fault> {
        self.refuse_dot_segments(spec.path().as_str())?;
        let path = self.insert(&IN_PATH, spec.path().as_str(), Escape::Percent);
        let path = path.parse().map_err(|_| Fault::ours("the path cannot be sent"))?;
        let url =
            HttpUrl { scheme: spec.scheme(), endpoint: spec.endpoint(instance).clone(), path };
        let mut headers = Headers::new();
        for (name, values) in &spec.headers {
            let filled = |value: &HeaderValue| {
                self.insert(&IN_TEXT, value.as_str(), Escape::None).parse::<HeaderValue>()
            };
            let values: Vec<_> =
                values.iter().map(filled).collect::<Result<_, _>>().map_err(|_| {
                    let detail =
                        format!("a value for the header {} has control characters", name.as_str());
                    Fault::new(Reason::Header, detail)
                })?;
            headers.insert(name.clone(), values.into());
        }
        let body = self.insert(&IN_TEXT, &spec.body, Escape::of_body(&spec.headers));
        Ok(StepRequest { url, headers, body })
    }

    /// Judges each segment that has a value as a whole, since the text around it may supply a dot.
    fn refuse_dot_segments(&self, path_and_query: &str) -> Result<(), Fault> {
        let path = path_and_query.split('?').next().unwrap_or_default();
        for segment in path.split('/') {
            if let Some(found) = IN_PATH.captures(segment)
                && has_dot_segment(&self.insert(&IN_PATH, segment, Escape::Percent))
            {
                let name = &found[1];
                let detail = format!("not sent: with `{name}`, the path has a segment `.` or `..`");
                return Err(Fault::new(Reason::Body, detail));
            }
        }
        Ok(())
    }

    fn insert(&self, placeholder: &Regex, text: &str, escape: Escape) -> String {
        let value = |found: &Captures<'_>| {
            escape.apply(self.by_name.get(&found[1]).map_or("", String::as_str)).into_owned()
        };
        placeholder.replace_all(text, value).into_owned()
    }
}

/// Whether a server may find `.` or `..` as a segment in this part of a path. Some decode before they
/// split, take `\` for `/`, drop white space, or end a segment early, as Tomcat does at `;`.
fn has_dot_segment(part: &str) -> bool {
    let mut decoded = part.as_bytes().to_vec();
    for _ in 0..MAX_DECODINGS {
        decoded = percent_decode(&decoded).collect();
    }
    decoded.retain(|byte| !byte.is_ascii_whitespace());
    decoded.split(|byte| b"/\\".contains(byte)).any(|segment| {
        let name = segment.split(|byte| b";?#\0".contains(byte)).next().unwrap_or_default();
        matches!(name, b"." | b"..")
    })
}

impl Escape {
    fn of_body(headers: &Headers) -> Self {
        let found =
            headers.iter().find(|(name, _)| name.as_str().eq_ignore_ascii_case("content-type"));
        let kind = found.and_then(|(_, values)| values.iter().next());
        match kind.map(|kind| kind.as_str().to_ascii_lowercase()) {
            Some(kind) if kind.contains("json") => Self::Json,
            Some(kind) if kind.contains("x-www-form-urlencoded") => Self::Percent,
            Some(_) | None => Self::None,
        }
    }

    fn apply(self, value: &str) -> Cow<'_, str> {
        match self {
            Self::Percent => utf8_percent_encode(value, RESERVED).into(),
            Self::Json => {
                let quoted = serde_json::Value::from(value).to_string();
                quoted[1..quoted.len() - 1].to_owned().into()
            }
            Self::None => value.into(),
        }
    }
}
