//! Converts a tree with positions to the structs of the sections, reporting all errors at once.
//!
//! serde stops at the first error. Therefore [`Reader::read`] deserializes, records the error with
//! the position of the innermost value that caused it, removes that value from the tree, and tries
//! again, until there are no more errors or the remaining tree lacks something required. This way
//! the structs stay the only definition of the format; the JSON Schema is derived from them as
//! well.
//!
//! There are two dialects. Ours is strict: unknown keys are errors, and a key without a value
//! differs from an absent key. Consul's accepts keys in any case, with or without underscores,
//! warns about unknown keys, and treats `null` as absent.
//!
//! `flatten` and untagged enums make serde buffer values, which loses their positions. The
//! configuration's structs avoid the former, and an error within the latter is reported for the
//! whole value.

mod de;
mod fault;
mod ignored;
mod misplaced;

use std::{cell::RefCell, sync::Arc};

use serde::Deserialize;

use rollcall_definition::same_key;
use rollcall_probe::{egress::Policy, exec};

pub(super) use self::ignored::Ignored;
use self::{de::De, fault::Kind};
use super::{
    diagnostic::{Location, Problem, Severity, Source},
    tree::{Entry, Node, Span, Value},
};

/// Maximum number of errors to find in one value, since each requires deserializing it once more.
const MAX_FAULTS: usize = 100;

/// The dialect of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Our own format, in which unknown keys are errors.
    Strict,
    /// Consul's service definitions.
    Consul,
}

/// The result of deserializing a tree.
#[derive(Debug)]
pub(super) struct Reading<T> {
    /// The value, with defaults in place of invalid parts.
    pub value: T,
    /// Whether any part was replaced by a default.
    pub fidelity: Fidelity,
}

/// How closely a value matches the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fidelity {
    /// It matches exactly.
    Whole,
    /// Unknown keys were left out; one of them may be a misspelt known key.
    Trimmed,
    /// Invalid parts were left out.
    Lossy,
}

/// The restrictions that apply to checks.
#[derive(Debug, Clone, Copy)]
pub(super) struct May<'a> {
    /// The networks and addresses that probes may connect to.
    pub egress: &'a Policy,
    /// Who may define checks that run a program.
    pub exec: exec::Allowed,
    /// The files that checks in Consul's form use for TLS.
    pub tls: &'a rollcall_definition::CheckTls,
}

/// Reads the trees of one file and collects their problems.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    /// The file.
    pub source: &'a Arc<Source>,
    /// The dialect of the file.
    pub dialect: Dialect,
    /// The restrictions that apply to checks.
    pub may: May<'a>,
    /// The problems of all files so far.
    pub problems: &'a mut Vec<Problem>,
}

impl Reader<'_> {
    /// Creates a place from a span of this file.
    pub(super) fn place(&self, span: &Span) -> Location {
        Location::new(self.source, span.clone())
    }

    /// Records a problem.
    pub(super) fn report(&mut self, problem: Problem) {
        self.problems.push(problem);
    }

    /// Reads something that the rest does not depend on: its errors become warnings, with a note
    /// on what follows from them.
    pub(super) fn leniently<T>(&mut self, note: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.problems.len();
        let value = read(self);
        for problem in &mut self.problems[before..] {
            if problem.severity == Severity::Error {
                problem.severity = Severity::Warning;
                problem.help.push(note.to_owned());
            }
        }
        value
    }

    /// Deserializes a value; returns `None` if that fails even with defaults for the invalid parts.
    pub(super) fn read<T: for<'de> Deserialize<'de>>(
        &mut self,
        mut node: Node,
    ) -> Option<Reading<T>> {
        let whole = node.span.clone();
        let mut removed: Vec<Span> = Vec::new();
        let mut fidelity = Fidelity::Whole;
        let mut warned = 0;
        while removed.len() < MAX_FAULTS {
            let ignored = RefCell::default();
            let read = T::deserialize(De { node: &node, dialect: self.dialect, ignored: &ignored });
            // Each attempt gets further than the one before.
            for key in ignored.into_inner().into_iter().skip(warned) {
                warned += 1;
                self.report(key.into_problem(self.source));
            }
            let mut fault = match read {
                Ok(value) => return Some(Reading { value, fidelity }),
                Err(fault) => *fault.0,
            };
            let span = fault.span.clone().unwrap_or_else(|| node.span.clone());
            // If a key is missing because it was removed as invalid, that has already been
            // reported.
            let follows = fault.kind == Kind::Missing
                && removed
                    .iter()
                    .any(|gone| fault.node.start <= gone.start && gone.end <= fault.node.end);
            fidelity = fidelity.max(match fault.kind {
                Kind::Unknown => Fidelity::Trimmed,
                Kind::Missing | Kind::Other => Fidelity::Lossy,
            });
            let path = fault.path.clone();
            if self.dialect == Dialect::Strict {
                fault.advise_on_place(&node);
            }
            if !follows {
                self.report(fault.into_problem(self.place(&span)));
            }
            removed.push(remove(&mut node, &path)?);
        }
        let problem = Problem::error("too many problems in this part of the file")
            .at(self.place(&whole), format!("stopped after {MAX_FAULTS} problems"));
        self.report(problem);
        None
    }

    /// Finds a key of a mapping according to the dialect. In Consul's, a `null` value counts as
    /// absent.
    pub(super) fn find<'n>(&self, node: &'n Node, key: &str) -> Option<&'n Entry> {
        match self.dialect {
            Dialect::Strict => node.entry(key),
            Dialect::Consul => node
                .entries()
                .iter()
                .find(|entry| same_key(key, &entry.key) && entry.value.value != Value::Null),
        }
    }

    /// Removes and returns a key of a mapping, using the same lookup as [`Self::find`].
    pub(super) fn take(&self, node: &mut Node, key: &str) -> Option<Entry> {
        let found = self.find(node, key)?.key.clone();
        node.take(&found)
    }

    /// Removes a list from a mapping, so that its items can be read one at a time. A missing or
    /// empty value is an empty list.
    pub(super) fn take_list(&mut self, node: &mut Node, key: &str) -> Vec<Node> {
        let Some(entry) = node.take(key) else { return Vec::new() };
        match entry.value.value {
            Value::Seq(items) => items,
            Value::Null => Vec::new(),
            Value::Bool(_) | Value::Int(_) | Value::Float(_) | Value::String(_) | Value::Map(_) => {
                let found = format!("found {}", fault::describe(&entry.value));
                let location = self.place(&entry.value.span);
                self.report(Problem::error("expected a list").at(location, found));
                Vec::new()
            }
        }
    }
}

/// Removes the node at a path and returns its span, including its key. Returns `None` for the root.
fn remove(root: &mut Node, path: &[usize]) -> Option<Span> {
    let (&last, above) = path.split_last()?;
    let mut node = root;
    for &step in above {
        node = match &mut node.value {
            Value::Seq(items) => items.get_mut(step)?,
            Value::Map(entries) => &mut entries.get_mut(step)?.value,
            Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) | Value::String(_) => {
                return None;
            }
        };
    }
    match &mut node.value {
        Value::Seq(items) if last < items.len() => Some(items.remove(last).span),
        Value::Map(entries) if last < entries.len() => Some(entries.remove(last).key_span),
        Value::Null
        | Value::Bool(_)
        | Value::Int(_)
        | Value::Float(_)
        | Value::String(_)
        | Value::Seq(_)
        | Value::Map(_) => None,
    }
}
