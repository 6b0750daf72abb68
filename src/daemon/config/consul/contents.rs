//! Finds the services and checks in a service file.
//!
//! They are under `service`, `services`, `check` and `checks`. A file may also be one service, as it
//! is sent to the API.

use rollcall_definition::{CheckDefinition, ServiceDefinition, same_key};

use crate::daemon::config::{
    diagnostic::{Problem, Severity, Source},
    is_mapping,
    read::{Ignored, Reader},
    tree::{self, Entry, Node, Value},
};

const KEYS: &[&str] = &["service", "services", "check", "checks"];

/// How many of the other keys of a file are named.
const MAX_NAMED: usize = 10;

/// The definitions in a file.
pub(super) struct Contents {
    pub services: Vec<Node>,
    /// The checks outside the services.
    pub checks: Vec<Node>,
    /// Whether the file is the body of a registration.
    pub is_request: bool,
}

impl Contents {
    /// Takes the definitions out of a file, and warns about everything else in it.
    pub(super) fn of(reader: &mut Reader<'_>, mut root: Node) -> Option<Self> {
        if !is_mapping(&root) {
            let location = reader.place(&root.span);
            reader.report(
                Problem::error("a service file must contain an object")
                    .at(location, "not an object"),
            );
            return None;
        }
        let services = take_items(&mut root, &KEYS[..2]);
        let is_for_others = KEYS[2..]
            .iter()
            .filter_map(|key| reader.find(&root, key))
            .flat_map(|entry| entry.value.items().iter().chain([&entry.value]))
            .any(|check| reader.find(check, "service_id").is_some());
        if services.is_empty() && !is_for_others && reader.find(&root, "name").is_some() {
            return Some(Self { services: vec![root], checks: Vec::new(), is_request: true });
        }
        let checks = take_items(&mut root, &KEYS[2..]);
        let before = reader.problems.len();
        warn_of_rest(reader, &root);
        if services.is_empty() && checks.is_empty() && reader.problems.len() == before {
            let name = reader.source.name();
            reader.report(
                Problem::warning(format!("the file `{name}` defines nothing"))
                    .help("a service file contains `service`, `services`, `check` or `checks`"),
            );
        }
        Some(Self { services, checks, is_request: false })
    }
}

/// Warns about unknown keys in the parts of a service that are kept without being interpreted.
pub(super) fn warn_of_mesh(reader: &mut Reader<'_>, service: &Node) {
    const CONNECT: &[&str] = &["native", "sidecar_service"];
    const PROXY: &[&str] = &[
        "access_logs",
        "config",
        "destination_service_id",
        "destination_service_name",
        "envoy_extensions",
        "expose",
        "local_service_address",
        "local_service_port",
        "local_service_socket_path",
        "mesh_gateway",
        "mode",
        "transparent_proxy",
        "upstreams",
    ];
    for (name, keys) in [("connect", CONNECT), ("proxy", PROXY)] {
        let Some(part) = reader.find(service, name) else { continue };
        for entry in part.value.entries() {
            if !keys.iter().any(|key| same_key(key, &entry.key))
                && let Some(ignored) = Ignored::of(entry, keys)
            {
                reader.report(ignored.into_problem(reader.source));
            }
        }
    }
}

/// Warns about each misspelt key, and once about all others: a directory of Consul usually has the
/// settings of its agent too.
fn warn_of_rest(reader: &mut Reader<'_>, root: &Node) {
    let mut settings = Vec::new();
    for entry in root.entries().iter().filter(|entry| entry.value.value != Value::Null) {
        match Ignored::of(entry, KEYS) {
            Some(key) if key.meant().is_some() => reader.report(key.into_problem(reader.source)),
            Some(_) => settings.push(entry),
            None => {}
        }
    }
    let Some(first) = settings.first() else { return };
    let named: Vec<_> =
        settings.iter().take(MAX_NAMED).map(|one| format!("`{}`", one.key)).collect();
    let more = if settings.len() > MAX_NAMED { " and more" } else { "" };
    let problem = Problem::warning("only services and checks are read from a service file")
        .at(reader.place(&first.key_span), format!("ignored: {}{more}", named.join(", ")))
        .help("the settings of Consul's agent have no effect; rollcall's are in its own file");
    reader.report(problem);
}

/// Warns about the unknown keys of a service and its checks, whose errors are found elsewhere.
pub(super) fn warn_of_unknown_keys(reader: &mut Reader<'_>, mut service: Node) {
    let before = reader.problems.len();
    for check in take_items(&mut service, &KEYS[2..]) {
        reader.read::<CheckDefinition>(check);
    }
    reader.read::<ServiceDefinition>(service);
    let found = reader.problems.split_off(before).into_iter();
    reader.problems.extend(found.filter(|problem| problem.severity == Severity::Warning));
}

/// Removes keys from a mapping that hold either one item or a list of items.
pub(super) fn take_items(node: &mut Node, keys: &[&str]) -> Vec<Node> {
    let Value::Map(entries) = &mut node.value else { return Vec::new() };
    let mut all = Vec::new();
    for key in keys {
        for Entry { value: node, .. } in entries.extract_if(.., |entry| same_key(key, &entry.key)) {
            if let Value::Seq(items) = node.value {
                all.extend(items);
            } else {
                all.push(node);
            }
        }
    }
    all.retain(|item| item.value != Value::Null);
    all
}

/// Whether a file is in Consul's format: HCL, or JSON with keys that a configuration cannot have.
/// `root` is its tree as YAML or JSON, if it has one.
pub(in crate::daemon::config) fn is_service_file(source: &Source, root: Option<&Node>) -> bool {
    let is_json = source.has_extension("json");
    let Some(root) = root.filter(|_| is_json) else { return tree::is_hcl(source) };
    let has = |node: &Node, keys: &[&str]| {
        node.entries().iter().any(|entry| keys.iter().any(|key| same_key(key, &entry.key)))
    };
    let is_consuls = |service: &Node| {
        let has_consuls_kind = |check: &Node| has(check, &["ttl", "args", "alias_service"]);
        let checks = service.get("checks").map(Node::items).unwrap_or_default();
        !has(service, &["instances"])
            && (has(service, &["id", "address", "port", "check"])
                || checks.iter().any(has_consuls_kind))
    };
    has(root, &["service", "check", "name"])
        || root.get("Services").is_some()
        || root.get("checks").is_some_and(|checks| !checks.items().is_empty())
        || root.get("services").is_some_and(|services| services.items().iter().any(is_consuls))
}
