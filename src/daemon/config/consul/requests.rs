//! Turns service files into the bodies of requests, for `rollcall register`.

use std::{io, path::Path, sync::Arc};

use serde_json::Value as Json;

use rollcall_definition::{CheckDefinition, ServiceDefinition, decode_json};
use rollcall_probe::{egress::Policy, exec};

use super::{
    contents::{Contents, take_items, warn_of_unknown_keys},
    paths,
};
use crate::daemon::config::{
    check::head,
    diagnostic::{Problem, Report, Severity, Source},
    read::{Dialect, Fidelity, May, Reader},
    text,
    tree::{self, Entry, Node, Value},
};

/// The definitions in service files, in the format of the API.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    pub(crate) services: Vec<Json>,
    /// The checks outside the services.
    pub(crate) checks: Vec<Json>,
}

impl Requests {
    /// Reads a file, a directory, or standard input for `-`. Returns no requests if there are
    /// errors. Whether a definition is acceptable is left to the daemon.
    pub(crate) fn read(path: &Path) -> (Option<Self>, Report) {
        let (mut requests, mut problems) = (Self::default(), Vec::new());
        for source in sources(path, &mut problems) {
            requests.add(&source, &mut problems);
        }
        let has_errors = |all: &[Problem]| all.iter().any(|one| one.severity == Severity::Error);
        if requests.services.is_empty() && requests.checks.is_empty() && !has_errors(&problems) {
            problems.push(Problem::error(format!("`{}` contains no services", path.display())));
        }
        ((!has_errors(&problems)).then_some(requests), Report::new(problems))
    }

    fn add(&mut self, source: &Arc<Source>, problems: &mut Vec<Problem>) -> Option<()> {
        let egress = Policy::unrestricted();
        let may = May {
            egress: &egress,
            exec: exec::Allowed::Api,
            tls: rollcall_definition::CheckTls::NONE,
        };
        let reader = &mut Reader { source, dialect: Dialect::Consul, may, problems };
        let root = parse(reader)?;
        let Contents { services, checks, .. } = Contents::of(reader, root)?;
        for mut node in services {
            let key = reader.find(&node, "name").or_else(|| reader.find(&node, "id"));
            if key.and_then(|key| key.value.as_str()).is_none_or(str::is_empty) {
                let place = reader.place(&head(&node));
                reader.report(Problem::error("a service needs a name").at(place, "has no `name`"));
                continue;
            }
            gather_checks(reader, &mut node);
            warn_of_unknown_keys(reader, node.clone());
            self.services.push(body(reader, node));
        }
        for node in checks {
            let read = reader.read::<CheckDefinition>(node);
            self.checks.extend(read.and_then(|read| serde_json::to_value(read.value).ok()));
        }
        Some(())
    }
}

fn sources(path: &Path, problems: &mut Vec<Problem>) -> Vec<Arc<Source>> {
    if path.as_os_str() == "-" {
        return Vec::from_iter(text::read("standard input".to_owned(), Ok(io::stdin()), problems));
    }
    let files = match paths::at(path) {
        Ok(found) => found.checked(path, None, problems),
        Err(message) => {
            problems.push(Problem::error(message));
            Vec::new()
        }
    };
    files.iter().filter_map(|path| text::open(path, problems)).collect()
}

/// Parses the file. Whatever is JSON is accepted, as by the API: even with a key that is set twice.
fn parse(reader: &mut Reader<'_>) -> Option<Node> {
    let (root, faults) = tree::parse_service_file(reader.source);
    let json =
        (!faults.is_empty()).then(|| serde_json::from_str::<Json>(reader.source.text()).ok());
    let Some(json) = json.flatten() else {
        reader.problems.extend(faults);
        return root;
    };
    reader.leniently("of equal keys, the last one counts", |reader| reader.problems.extend(faults));
    Some(Node::from_json(&json, &(0..0)))
}

/// Moves all checks to `checks` if there are several under `check`, or a single one under `checks`.
fn gather_checks(reader: &Reader<'_>, service: &mut Node) {
    let is_list =
        |key| reader.find(service, key).map(|key| matches!(key.value.value, Value::Seq(_)));
    if is_list("check") == Some(true) || is_list("checks") == Some(false) {
        let checks = Value::Seq(take_items(service, &["check", "checks"]));
        let checks = Entry::new("checks", Node { value: checks, span: service.span.clone() });
        if let Value::Map(entries) = &mut service.value {
            entries.push(checks);
        }
    }
}

/// A service as it is written, unless only a file may be written so, as with numbers in quotes.
fn body(reader: &Reader<'_>, node: Node) -> Json {
    let written = node.to_json();
    if decode_json::<ServiceDefinition>(written.to_string().as_bytes()).is_ok() {
        return written;
    }
    let mut quiet = Reader { problems: &mut Vec::new(), ..*reader };
    let read =
        quiet.read::<ServiceDefinition>(node).filter(|read| read.fidelity == Fidelity::Whole);
    read.and_then(|read| serde_json::to_value(read.value).ok()).unwrap_or(written)
}
