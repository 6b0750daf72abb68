//! One level of a JSON body, and what it says of a status and of what is wrong.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::Severity;

/// Where a component, or its data, says what is wrong; the most telling first.
const MESSAGES: [&str; 7] =
    ["error", "message", "output", "reason", "rootCause", "description", "exception"];

/// One level of a JSON object.
#[derive(Default, Deserialize)]
pub(super) struct Object<'a>(#[serde(borrow)] BTreeMap<String, &'a RawValue>);

pub(super) fn parse<'a, T: Deserialize<'a>>(value: &'a RawValue) -> Option<T> {
    serde_json::from_str(value.get()).ok()
}

impl<'a> Object<'a> {
    /// In the order of their names.
    pub(super) fn members(&self) -> impl Iterator<Item = (&str, &'a RawValue)> {
        self.0.iter().map(|(name, value)| (name.as_str(), *value))
    }

    /// The key may be in any case, since .NET writes `Status` unless it is told otherwise.
    pub(super) fn raw(&self, key: &str) -> Option<&'a RawValue> {
        let in_any_case = || self.members().find(|(name, _)| name.eq_ignore_ascii_case(key));
        self.0.get(key).copied().or_else(|| in_any_case().map(|(_, value)| value))
    }

    pub(super) fn get<T: Deserialize<'a>>(&self, key: &str) -> Option<T> {
        parse(self.raw(key)?)
    }

    /// Empty if there is none.
    pub(super) fn object(&self, key: &str) -> Self {
        self.get(key).unwrap_or_default()
    }

    /// `None` if it is blank.
    pub(super) fn text(&self, key: &str) -> Option<String> {
        self.get::<String>(key).filter(|text| !text.trim().is_empty())
    }

    /// The status, if it is a bad one. MicroProfile 1 calls it `state`, and `outcome` at the top.
    pub(super) fn bad_status(&self) -> Option<String> {
        let status = ["status", "state", "outcome"].iter().find_map(|key| self.text(key));
        status.filter(|status| Severity::of(status).is_some())
    }

    pub(super) fn message(&self) -> Option<String> {
        let thrown =
            || ["error", "exception"].iter().find_map(|key| self.object(key).text("message"));
        let text = MESSAGES.iter().find_map(|key| self.text(key)).or_else(thrown)?;
        Some(without_class(text.trim()).to_owned())
    }

    /// The first value of several words, with its key. Quarkus has a key for each data source or
    /// channel, whose value is `UP`, `PONG`, `[OK] …` or what is wrong.
    pub(super) fn sentence(&self) -> Option<String> {
        self.0.keys().find_map(|key| {
            let text = self.text(key)?;
            let text = text.trim();
            let cause = text.strip_prefix("Unable to execute the validation check");
            let cause = cause.and_then(|rest| rest.split_once(": ")).map_or(text, |(_, why)| why);
            (text.contains(' ') && !text.starts_with("[OK]")).then(|| format!("{key}: {cause}"))
        })
    }
}

/// A message without the class of a Java exception, which would fill a line by itself. Before a
/// single word the class stays, without its package: `UnknownHostException: redis`.
fn without_class(text: &str) -> &str {
    let Some((class, rest)) = text.split_once(": ") else { return text };
    let is_class =
        !class.contains(' ') && (class.ends_with("Exception") || class.ends_with("Error"));
    match class.rfind('.').filter(|_| is_class) {
        Some(_) if rest.contains(' ') => rest,
        Some(dot) => &text[dot + 1..],
        None => text,
    }
}
