//! Finds the failing components in the body of a health endpoint.
//!
//! Pure: bytes in, components out. Most JSON formats differ only in their words, so one walk reads
//! them, whatever the `Content-Type`. JSON is parsed a level at a time, so a target cannot choose
//! how deep the stack grows, and nothing is built of what healthy components say.
//!
//! Components are in `components` or `details` (Spring Boot, nested), `checks` (MicroProfile,
//! `application/health+json`), `entries` or `results` (ASP.NET Core), `details` or `error`
//! (Terminus), or in lines such as `[-]etcd failed` (Kubernetes). One is named if its status is
//! a word for [`Severity`]. In JSON, the overall status must be such a word too; the formats that
//! have none are in [`flat`].
//!
//! ASP.NET Core's numeric statuses are read only in a whole `HealthReport`.

mod flat;
mod object;

#[cfg(test)]
pub(super) mod tests;

use serde_json::value::RawValue;

use self::object::{Object, parse};
use crate::fault::{printable, quotable};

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

/// The words for a component that does not work. The last three are those of `django-health-check`.
const DOWN: [&str; 11] = [
    "down",
    "out_of_service",
    "fatal",
    "unhealthy",
    "fail",
    "failed",
    "error",
    "crashed",
    "unavailable",
    "unexpected result",
    "unknown error",
];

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

impl Component {
    /// From what a target wrote; `None` without a name.
    fn named(name: &str, status: &str, message: Option<&str>) -> Option<Self> {
        let message = message.map(str::trim).filter(|text| !text.is_empty());
        (!name.is_empty()).then(|| Self {
            name: printable(name.as_bytes(), MAX_NAME),
            status: status.to_owned(),
            message: message.map(|text| quotable(text.as_bytes(), MAX_MESSAGE)),
        })
    }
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
        Ok(text) if text.starts_with('[') => flat::of_array(text).unwrap_or_default(),
        Ok(_) | Err(_) => Vec::new(),
    };
    found.sort_by_key(|component| Severity::of(&component.status));
    found.dedup();
    let more = found.len().saturating_sub(MAX_COMPONENTS);
    found.truncate(MAX_COMPONENTS);
    Failing { components: found, more }
}

/// What a JSON object without components says is wrong, as in `{"error": "too many clients"}`.
pub(crate) fn message(body: &[u8]) -> Option<String> {
    let root: Object<'_> = serde_json::from_slice(body).ok()?;
    // Beside a `message`, an `error` mostly names only the status or a code.
    let own =
        root.text("message").filter(|text| !matches!(text.trim(), "" | "No message available"));
    let text = own.or_else(|| root.text("error")).or_else(|| root.message())?;
    let text = text.trim();
    (!text.is_empty()).then(|| quotable(text.as_bytes(), MAX_MESSAGE))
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
        if is_among(&DOWN) {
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
    let message = Some(message).filter(|text| text.trim() != "reason withheld");
    Component::named(name, status, message).filter(|_| status == "failed")
}

fn of_json(text: &str) -> Option<Vec<Component>> {
    let root: Object<'_> = serde_json::from_str(text).ok()?;
    of_lists(&root).or_else(|| flat::of_object(&root))
}

/// The failing components in the first list that has any, if the overall status is a bad one.
fn of_lists(root: &Object<'_>) -> Option<Vec<Component>> {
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
        let data = check.object("data");
        let message = check.message().or_else(|| data.message()).or_else(|| data.sentence());
        Component::named(&check.text("name")?, &status, message.as_deref())
    };
    checks.into_iter().filter_map(of_check).collect()
}

/// The failing ones of components that are listed by name, at this depth.
fn of_list(list: &Object<'_>, parents: &str, depth: usize) -> Vec<Component> {
    let mut found = Vec::new();
    for (name, value) in list.members().filter(|(name, _)| !name.is_empty()) {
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
        found.extend(Component::named(path, &status, message.as_deref()));
    }
    found
}
