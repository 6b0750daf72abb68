//! What the body of a response must not contain.
//!
//! Only the beginning of a body is read. Nothing can be ruled out for the rest, so a longer body
//! fails unless an exclusion says that the start is enough.
//!
//! A body that breaks off, does not end in time or cannot be decompressed fails too. A break goes
//! unnoticed only if the response has neither a length nor chunks. A step does not read the body of
//! a redirect.

use std::{fmt, str::FromStr};

use memchr::memmem;
use serde::de;

use rollcall_model::inline_schema;

use super::BodyLimit;
use crate::{fault::printable, pattern::Pattern};

/// Maximum number of exclusions of a request: searching for them holds up other probes.
const MAX_EXCLUDED: usize = 16;

/// Maximum number of bytes to show of what was found, or of what is excluded.
const SHOWN: usize = 60;

/// All that a body must not contain. Requests keep it in a box, since few have any.
#[derive(Debug, Clone, PartialEq)]
pub struct Excluded(Vec<Exclusion>);

#[derive(Debug, Clone, PartialEq)]
struct Exclusion {
    sought: Sought,
    only_start: bool,
}

#[derive(Debug, Clone, PartialEq)]
enum Sought {
    Text(Box<str>),
    Pattern(Pattern),
}

/// Something that a response body must not contain. Set exactly one of `contains` and `matches`.
#[derive(Debug, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Exclusion")]
struct Written {
    /// The text, case-sensitive; giving a text instead of the mapping means the same. Default: none.
    contains: Option<String>,
    /// Regular expression that must match nowhere. Default: none.
    matches: Option<Pattern>,
    /// Accept a body of `max_body_size` or more if the part that is read is free of it. Default: false.
    only_start: bool,
}

/// Reads a text, a mapping, or a list of these.
struct OneOrMany;

/// Reads a text or a mapping.
struct TextOrMapping;

impl Excluded {
    /// Describes the first exclusion that is found in the body, as `text` or as it came, or else the
    /// first that may be in the part that was not read.
    pub(super) fn unmet(
        &self,
        text: &[u8],
        body: &[u8],
        exceeded: Option<BodyLimit>,
    ) -> Option<String> {
        let shown = |sought: &Sought| printable(sought.to_string().as_bytes(), SHOWN);
        let other_form = (text != body).then_some(body);
        for Exclusion { sought, .. } in &self.0 {
            if let Some(found) = sought.onwards(text).or_else(|| sought.onwards(other_form?)) {
                let (found, sought) = (printable(found, SHOWN), shown(sought));
                return Some(format!("the body contains \"{found}\"; expected no {sought}"));
            }
        }
        let (limit, open) = exceeded.zip(self.0.iter().find(|exclusion| !exclusion.only_start))?;
        let sought = shown(&open.sought);
        Some(format!("the body is too long to rule out {sought}; `only_start` accepts {limit}"))
    }
}

impl Sought {
    /// The body from the first occurrence on.
    fn onwards<'a>(&self, body: &'a [u8]) -> Option<&'a [u8]> {
        let start = match self {
            Self::Text(text) => memmem::find(body, text.as_bytes()),
            Self::Pattern(pattern) => pattern.start_in(body),
        };
        body.get(start?..)
    }
}

impl fmt::Display for Sought {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => write!(f, "\"{text}\""),
            Self::Pattern(pattern) => write!(f, "{pattern:?}"),
        }
    }
}

impl FromStr for Excluded {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        Ok(Self(vec![text.parse()?]))
    }
}

impl FromStr for Exclusion {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        Self::try_from(Written { contains: Some(text.to_owned()), ..Written::default() })
    }
}

impl TryFrom<Written> for Exclusion {
    type Error = &'static str;

    fn try_from(written: Written) -> Result<Self, &'static str> {
        let sought = match (written.contains, written.matches) {
            (Some(text), None) if !text.is_empty() => Sought::Text(text.into()),
            (None, Some(pattern)) if !pattern.as_str().is_empty() => Sought::Pattern(pattern),
            (Some(_), None) | (None, Some(_)) => {
                return Err("an empty text cannot be excluded, since every body contains it");
            }
            (Some(_), Some(_)) | (None, None) => {
                return Err("exactly one of `contains` and `matches` is required");
            }
        };
        Ok(Self { sought, only_start: written.only_start })
    }
}

impl<'de> de::Deserialize<'de> for Excluded {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OneOrMany)
    }
}

impl<'de> de::Deserialize<'de> for Exclusion {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextOrMapping)
    }
}

impl<'de> de::Visitor<'de> for OneOrMany {
    type Value = Excluded;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, a mapping with `contains` or `matches`, or a list of these")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Excluded, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<Excluded, A::Error> {
        Ok(Excluded(vec![de::Visitor::visit_map(TextOrMapping, map)?]))
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut list: A) -> Result<Excluded, A::Error> {
        let mut all = Vec::new();
        while let Some(exclusion) = list.next_element::<Exclusion>()? {
            all.push(exclusion);
        }
        if all.len() > MAX_EXCLUDED {
            let rule = format!("at most {MAX_EXCLUDED} can be excluded; join some in `matches`");
            return Err(de::Error::custom(rule));
        }
        Ok(Excluded(all))
    }
}

impl<'de> de::Visitor<'de> for TextOrMapping {
    type Value = Exclusion;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, or a mapping with `contains` or `matches`")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Exclusion, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<Exclusion, A::Error> {
        let written: Written =
            de::Deserialize::deserialize(de::value::MapAccessDeserializer::new(map))?;
        written.try_into().map_err(de::Error::custom)
    }
}

inline_schema!(Excluded, "Excluded", |generator| {
    let written = generator.subschema_for::<Written>();
    let list = serde_json::json!({
        "type": "array", "items": { "anyOf": [{ "type": "string" }, written] },
    });
    schemars::json_schema!({ "anyOf": [{ "type": "string" }, written, list] })
});
