//! Finds the failing components in the body of a health endpoint.
//!
//! Pure: bytes in, components out. The JSON formats differ mostly in their words, so one walk reads
//! them all, whatever the `Content-Type`. JSON is parsed a level at a time, so a target cannot choose
//! how deep the stack grows, and nothing is built of what healthy components say.
//!
//! Components are in `components` or `details` (Spring Boot, nested), `checks` (MicroProfile,
//! `application/health+json`), `entries` or `results` (ASP.NET Core), `details` or `error`
//! (Terminus), or in lines such as `[-]etcd failed` (Kubernetes). One is named if its status is
//! `down`, `out_of_service`, `fatal`, `unhealthy`, `fail`, `failed`, `error`, `degraded`, `warn` or
//! `warning`. In JSON, the overall status must be one of these too.

#[cfg(test)]
pub(super) mod tests;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::probe::fault::printable;

/// Maximum number of names in the path of a component. Deeper ones are shown by their ancestor.
const MAX_DEPTH: usize = 5;

/// Maximum number of components that are returned; the others are counted.
const MAX_COMPONENTS: usize = 32;

/// Maximum length of a component's path, in bytes.
const MAX_NAME: usize = 60;

/// Maximum length of a component's message, in bytes.
pub(super) const MAX_MESSAGE: usize = 100;

/// Where a body lists its components: Spring; ASP.NET Core, twice; MicroProfile and `health+json`;
/// Terminus, older Spring and older `health+json`; Terminus.
const LISTS: [&str; 6] = ["components", "entries", "results", "checks", "details", "error"];

/// Where a component, or its data, says what is wrong; the most telling first.
const MESSAGES: [&str; 7] =
    ["error", "message", "output", "reason", "rootCause", "description", "exception"];

/// A component that a target reports as not well. All of it is printable ASCII, but it may echo
/// what the check has sent: secrets are still to be hidden.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Component {
    /// Its name, after those of its parents: `db/replica`.
    pub(crate) name: String,
    /// In the target's word: `DOWN`, `Degraded`, `fail`.
    pub(crate) status: String,
    pub(crate) message: Option<String>,
}

/// The failing components of a body.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Failing {
    /// Those that are down, then those that are only degraded.
    pub(crate) components: Vec<Component>,
    /// The number of further ones.
    pub(crate) more: usize,
}

/// The failing components in a body, which is UTF-8. There are none if its format is unknown, or
/// if it calls the target as a whole healthy: then they are not why a probe has failed.
pub(crate) fn failing(body: &[u8]) -> Failing {
    let mut found = match std::str::from_utf8(body).map(str::trim_start) {
        Ok(text) if text.starts_with('{') => of_json(text).unwrap_or_default(),
        Ok(text) if text.starts_with("[+]") || text.starts_with("[-]") => {
            text.lines().filter_map(of_line).collect()
        }
        Ok(_) | Err(_) => Vec::new(),
    };
    found.sort_by_key(|component| Severity::of(&component.status));
    found.dedup();
    let more = found.len().saturating_sub(MAX_COMPONENTS);
    found.truncate(MAX_COMPONENTS);
    Failing { components: found, more }
}

/// How bad a status is; the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Down,
    Degraded,
}

impl Severity {
    /// `None` unless the word is known to be bad: Spring's `UNKNOWN`, for one, fails nothing.
    fn of(status: &str) -> Option<Self> {
        let is_among = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(status));
        if is_among(&["down", "out_of_service", "fatal", "unhealthy", "fail", "failed", "error"]) {
            Some(Self::Down)
        } else {
            is_among(&["degraded", "warn", "warning"]).then_some(Self::Degraded)
        }
    }
}

/// The component in a line such as `[-]etcd failed: reason withheld`.
fn of_line(line: &str) -> Option<Component> {
    let (name, rest) = line.strip_prefix("[-]")?.split_once(' ')?;
    let (status, message) = rest.split_once(':').unwrap_or((rest, ""));
    let message = Some(message.trim()).filter(|text| !["", "reason withheld"].contains(text));
    (status == "failed" && !name.is_empty()).then(|| Component {
        name: printable(name.as_bytes(), MAX_NAME),
        status: status.to_owned(),
        message: message.map(|text| printable(text.as_bytes(), MAX_MESSAGE)),
    })
}

fn of_json(text: &str) -> Option<Vec<Component>> {
    let root: Object<'_> = serde_json::from_str(text).ok()?;
    root.bad_status()?;
    let lists = LISTS.iter().map(|key| match root.get(key) {
        Some(checks) if *key == "checks" => of_microprofile(checks),
        Some(_) | None => of_list(&root.object(key), "", 1),
    });
    lists.into_iter().find(|found| !found.is_empty())
}

/// The failing ones of components that carry their own names.
fn of_microprofile(checks: Vec<&RawValue>) -> Vec<Component> {
    let of_check = |check: &RawValue| {
        let check: Object<'_> = parse(check)?;
        let status = check.bad_status()?;
        let name = printable(check.text("name")?.as_bytes(), MAX_NAME);
        let data = check.object("data");
        let message = check.message().or_else(|| data.message()).or_else(|| data.sentence());
        Some(Component { name, status, message })
    };
    checks.into_iter().filter_map(of_check).collect()
}

/// The failing ones of components that are listed by name, at this depth.
fn of_list(list: &Object<'_>, parents: &str, depth: usize) -> Vec<Component> {
    let mut found = Vec::new();
    for (name, &value) in list.0.iter().filter(|(name, _)| !name.is_empty()) {
        // `health+json` has an array for each name, with an entry for each node.
        let is_array = value.get().starts_with('[');
        let entries = if is_array { parse(value).unwrap_or_default() } else { vec![value] };
        let path = printable(format!("{parents}{name}").as_bytes(), MAX_NAME);
        for entry in entries.into_iter().filter_map(parse::<Object<'_>>) {
            found.extend(of_entry(&entry, &path, depth));
        }
    }
    found
}

/// A component that fails, or the children that make it fail.
fn of_entry(entry: &Object<'_>, path: &str, depth: usize) -> Vec<Component> {
    let Some(status) = entry.bad_status() else { return Vec::new() };
    let details = entry.object("details");
    let mut found = Vec::new();
    if depth < MAX_DEPTH {
        let parents = format!("{path}/");
        found = of_list(&entry.object("components"), &parents, depth + 1);
        // Beside an error, `details` holds data and no children.
        if found.is_empty() && details.text("error").is_none() {
            found = of_list(&details, &parents, depth + 1);
        }
    }
    let severity = Severity::of(&status);
    if !found.iter().any(|child| Severity::of(&child.status) <= severity) {
        let message = details.message().or_else(|| entry.message());
        let message = message.or_else(|| entry.object("data").message());
        found.push(Component { name: path.to_owned(), status, message });
    }
    found
}

/// One level of a JSON object.
#[derive(Default, Deserialize)]
struct Object<'a>(#[serde(borrow)] BTreeMap<String, &'a RawValue>);

fn parse<'a, T: Deserialize<'a>>(value: &'a RawValue) -> Option<T> {
    serde_json::from_str(value.get()).ok()
}

impl<'a> Object<'a> {
    fn get<T: Deserialize<'a>>(&self, key: &str) -> Option<T> {
        parse(self.0.get(key).copied()?)
    }

    /// Empty if there is none.
    fn object(&self, key: &str) -> Self {
        self.get(key).unwrap_or_default()
    }

    /// `None` if it is blank.
    fn text(&self, key: &str) -> Option<String> {
        self.get::<String>(key).filter(|text| !text.trim().is_empty())
    }

    /// The status, if it is a bad one. MicroProfile 1 calls it `state`, and `outcome` at the top.
    fn bad_status(&self) -> Option<String> {
        let status = ["status", "state", "outcome"].iter().find_map(|key| self.text(key));
        status.filter(|status| Severity::of(status).is_some())
    }

    fn message(&self) -> Option<String> {
        let text = MESSAGES.iter().find_map(|key| self.text(key))?;
        Some(printable(without_class(text.trim()).as_bytes(), MAX_MESSAGE))
    }

    /// The first value of several words, with its key. Quarkus has a key for each data source or
    /// channel, whose value is `UP`, `PONG`, `[OK] …` or what is wrong.
    fn sentence(&self) -> Option<String> {
        self.0.keys().find_map(|key| {
            let text = self.text(key)?;
            let text = text.trim();
            let cause = text.strip_prefix("Unable to execute the validation check");
            let cause = cause.and_then(|rest| rest.split_once(": ")).map_or(text, |(_, why)| why);
            (text.contains(' ') && !text.starts_with("[OK]"))
                .then(|| printable(format!("{key}: {cause}").as_bytes(), MAX_MESSAGE))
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
