//! Warns about the keys in Consul's files that have no meaning here.

use std::sync::Arc;

use ecow::EcoString;

use rollcall_definition::same_key;
use rollcall_model::spelling;

use crate::daemon::config::{
    diagnostic::{Location, Problem, Source},
    tree::{Entry, Span},
};

/// Keys of services and checks that Consul knows and rollcall does not use.
const UNUSED: [&str; 4] = ["token", "namespace", "partition", "ports"];

/// Keys that only our own format has.
const OURS: [&str; 2] = ["instances", "check_defaults"];

/// An unknown key.
#[derive(Debug)]
pub(in crate::daemon::config) struct Ignored {
    key: EcoString,
    span: Span,
    /// The keys that are known in its place.
    known: &'static [&'static str],
}

impl Ignored {
    /// An unknown key; `None` if it is a comment or an extension, or has an empty value.
    pub(in crate::daemon::config) fn of(
        entry: &Entry,
        known: &'static [&'static str],
    ) -> Option<Self> {
        let is_remark = ["x-", "//", "#", "$", "_"].iter().any(|mark| entry.key.starts_with(mark));
        let is_silent = is_remark || entry.value.as_str() == Some("");
        (!is_silent).then(|| Self { key: entry.key.clone(), span: entry.key_span.clone(), known })
    }

    /// The known key that was probably meant.
    pub(in crate::daemon::config) fn meant(&self) -> Option<&'static str> {
        spelling::nearest(&self.key, self.known.iter().copied())
    }

    pub(in crate::daemon::config) fn into_problem(self, source: &Arc<Source>) -> Problem {
        let (key, place) = (&self.key, Location::new(source, self.span.clone()));
        if OURS.contains(&key.as_str()) {
            return Problem::warning("this is rollcall's format, not Consul's")
                .at(place, format!("`{key}` is ignored in a service file"))
                .help("move the service to `services` in the configuration file");
        }
        if UNUSED.iter().any(|unused| same_key(unused, key)) {
            return Problem::warning(format!("`{key}` has no effect in rollcall"))
                .at(place, "ignored");
        }
        let problem = Problem::warning(format!("unknown key `{key}`")).at(place, "ignored");
        match self.meant() {
            Some(meant) => problem.help(format!("did you mean `{meant}`?")),
            None => problem,
        }
    }
}
