//! Takes values from the response of a step. Its faults never quote the response.
//!
//! Decoding leaves a `+` and an invalid escape as they are, and fails if the result is not UTF-8.

use std::{borrow::Cow, collections::BTreeMap};

use percent_encoding::percent_decode_str;

use rollcall_model::Reason;

use super::values::{Name, Values};
use crate::{
    bodies::Budget,
    fault::{Fault, printable},
    http::{AnswerHeader, JsonPath, JsonValues, StepResponse, reserve_for_json},
    pattern::Pattern,
};

/// Maximum length of a value, in bytes.
const MAX_VALUE: usize = 8 * 1024;

/// Maximum number of bytes to show of an expression.
const SHOWN: usize = 60;

/// Where a value of at most 8 KiB is in a response: in a `header`, at a `json` path, or else in the first
/// `max_body_size` bytes of the body. `matches` narrows each of them.
#[derive(Debug, Clone, PartialEq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Take")]
pub(super) struct Take {
    /// A path (RFC 9535) in a JSON body, such as `$.token`. The first value that it selects is taken:
    /// a string without its quotes, anything else as JSON. Default: none.
    json: Option<JsonPath>,
    /// The name of a header, in any case. Default: none.
    header: Option<AnswerHeader>,
    /// Regular expression whose first group is taken, or its whole match if it has no group. Default:
    /// none; the whole text is taken.
    matches: Option<Pattern>,
    /// How to decode what is taken, once and after `matches`: `html` for character references such as
    /// `&#43;`, `url` for percent-encoding such as `%3D`. Default: `none`.
    decode: Decode,
}

/// The encoding that is removed from a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum Decode {
    /// The value stays as it is.
    #[default]
    None,
    /// Character references, as a browser reads them in an attribute.
    Html,
    /// Percent-encoding. A `+` stays a `+`.
    Url,
}

/// Takes all values that are there. The fault is about the first that is not.
pub(super) fn all(
    takes: &BTreeMap<Name, Take>,
    response: &StepResponse,
    values: &mut Values,
    budget: &Budget,
) -> Result<(), Fault> {
    let _memory = match &response.body {
        Ok((body, None)) if takes.values().any(|take| take.json.is_some()) => {
            Some(reserve_for_json(body, budget)?)
        }
        Ok(_) | Err(_) => None,
    };
    let mut json = None;
    let mut result = Ok(());
    for (name, take) in takes {
        let kept = take.value(response, &mut json).and_then(|found| {
            if take.decode != Decode::None {
                values.hide(&found);
            }
            take.decode.apply(&found).map(|value| values.set(name, &value))
        });
        if let Err(problem) = kept {
            let reason = if take.header.is_some() { Reason::Header } else { Reason::Body };
            let detail = format!("cannot take `{}`: {problem}", name.as_str());
            result = result.and(Err(Fault::new(reason, detail)));
        }
    }
    result
}

impl Decode {
    fn apply(self, text: &str) -> Result<Cow<'_, str>, String> {
        match self {
            Self::None => Ok(text.into()),
            Self::Html => Ok(htmlize::unescape_attribute(text)),
            Self::Url => percent_decode_str(text)
                .decode_utf8()
                .map_err(|_| "it is not UTF-8 once it is decoded".to_owned()),
        }
    }
}

impl Take {
    pub(super) fn problem(&self) -> Option<&'static str> {
        (self.json.is_some() && self.header.is_some())
            .then_some("a value is taken from either `json` or `header`, not both")
    }

    /// `json` keeps the parsed body for the other values.
    fn value(
        &self,
        response: &StepResponse,
        json: &mut Option<Result<JsonValues, String>>,
    ) -> Result<String, String> {
        if let Some(name) = self.header.as_ref().map(AnswerHeader::as_str) {
            let all: Vec<_> =
                response.fields.get_all(name).iter().map(http::HeaderValue::as_bytes).collect();
            if all.is_empty() {
                return Err(format!("the header {name} is missing"));
            }
            return self.narrow(&all, &format!("the header {name}"));
        }
        let (body, exceeded) = response.body.as_ref().map_err(Clone::clone)?;
        let Some(path) = &self.json else { return self.narrow(&[body], "the body") };
        if let Some(limit) = exceeded {
            return Err(limit.exceeded_by_json());
        }
        let json = json.get_or_insert_with(|| JsonValues::read(body));
        let text = json.as_ref().map_err(Clone::clone)?.first(path)?;
        self.narrow(&[text.as_bytes()], "the value")
    }

    /// The value in the first of these texts that has one.
    fn narrow(&self, texts: &[&[u8]], what: &str) -> Result<String, String> {
        let found = match &self.matches {
            None => texts.first().copied().unwrap_or_default(),
            Some(pattern) => {
                texts.iter().find_map(|text| pattern.capture(text)).ok_or_else(|| {
                    format!(
                        "{what} does not match /{}/",
                        printable(pattern.as_str().as_bytes(), SHOWN)
                    )
                })?
            }
        };
        if found.len() > MAX_VALUE {
            return Err("it is longer than 8 KiB".to_owned());
        }
        Ok(String::from_utf8_lossy(found.trim_ascii()).into_owned())
    }
}
