//! Reads Consul's service definition files.
//!
//! A definition means the same as if it were sent to the API. Keys may be in snake case or camel
//! case, and `null` counts as absent. Defaults are Consul's. Unknown keys only cause a warning, since
//! Consul's format keeps growing, and so does a check that Consul would run and rollcall cannot.

mod check;
mod contents;
pub(super) mod paths;
mod requests;

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_agent::FileDefinitions;
use rollcall_definition::{CheckDefinition, Naming, ServiceDefinition};
use rollcall_model::{InstanceId, compact::Pairs};
use rollcall_monitor::checks::{CheckSpec, Instance, Registration};
use rollcall_probe::{Endpoint, Host};

pub(super) use self::contents::is_service_file;
pub(crate) use self::requests::Requests;
use self::{
    check::check,
    contents::{Contents, take_items},
};
use super::{
    HashMap, HashSet,
    check::head,
    diagnostic::{Location, Problem, Source},
    emptied::FileContents,
    expand,
    ids::Ids,
    read::{Dialect, Fidelity, Reader, Reading},
    scalar::address_error,
    service::Roll,
    text,
    tree::{self, Node, Value},
};

/// What the meaning of a service file depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Context {
    pub expand_env: bool,
    /// The address of services that have none.
    pub node_address: IpAddr,
}

/// A check that has been read.
struct Assigned {
    definition: CheckDefinition,
    spec: CheckSpec,
    place: Location,
}

/// The state of reading all service files.
struct Files<'a> {
    roll: &'a mut Roll,
    contents: &'a mut FileContents,
    context: Context,
    /// The checks outside the services, whose service may come from a file that is read later.
    loose: Vec<Assigned>,
    /// The bodies of registrations, which give way to definitions with the same id.
    requests: Vec<(Arc<Source>, Node)>,
    /// The services with a sidecar proxy, whose port must differ from those in all files.
    with_sidecar: Vec<(ServiceDefinition, Location)>,
    /// Where each id of a check in Consul's API was first used.
    check_ids: HashMap<ArcStr, Location>,
}

/// Reads the files in order.
pub(super) fn read_all(
    reader: &mut Reader<'_>,
    roll: &mut Roll,
    paths: &[PathBuf],
    context: Context,
    contents: &mut FileContents,
) {
    let check_ids = HashMap::default();
    let mut files = Files {
        roll,
        contents,
        context,
        loose: Vec::new(),
        requests: Vec::new(),
        with_sidecar: Vec::new(),
        check_ids,
    };
    for path in paths {
        files.read(reader, path);
    }
    for (source, node) in std::mem::take(&mut files.requests) {
        // Any JSON with a `name` looks like this.
        let note = "the file is read as the body of a registration, without this part";
        reader
            .of_service_file(&source)
            .leniently(note, |reader| files.service(reader, node, false));
    }
    files.add_sidecars(reader);
    files.attach_loose(reader);
}

impl Reader<'_> {
    /// A reader for a service file, which adds to the same problems.
    fn of_service_file<'a>(&'a mut self, source: &'a Arc<Source>) -> Reader<'a> {
        Reader { source, dialect: Dialect::Consul, may: self.may, problems: self.problems }
    }
}

impl Files<'_> {
    fn read(&mut self, outer: &mut Reader<'_>, path: &Path) -> Option<()> {
        let source = text::open(path, outer.problems)?;
        self.contents.note(&source);
        let reader = &mut outer.of_service_file(&source);
        let (root, faults) = tree::parse_service_file(&source);
        reader.problems.extend(faults);
        let mut root = root?;
        expand::variables(&mut root, &source, self.context.expand_env, reader.problems)?;
        let Contents { services, checks, is_request } = Contents::of(reader, root)?;
        for node in services {
            if is_request {
                self.requests.push((Arc::clone(&source), node));
            } else {
                self.service(reader, node, false);
            }
        }
        for node in checks {
            let name = reader.find(&node, "name").and_then(|entry| entry.value.as_str());
            let name = name.unwrap_or_default().to_owned();
            self.loose.extend(assigned(reader, &node, &Naming { id: name.clone(), name }));
        }
        Some(())
    }

    fn service(&mut self, reader: &mut Reader<'_>, mut node: Node, is_sidecar: bool) -> Option<()> {
        let checks = take_items(&mut node, &["check", "checks"]);
        let key = reader.find(&node, "id").or_else(|| reader.find(&node, "name"));
        let location = reader.place(&key.map_or_else(|| head(&node), |key| key.value.span.clone()));
        contents::warn_of_mesh(reader, &node);
        let connect = reader.find(&node, "connect");
        let sidecar = connect.and_then(|connect| reader.find(&connect.value, "sidecar_service"));
        let sidecar = sidecar.map(|entry| (reader.place(&entry.key_span), entry.value.clone()));
        let Reading { mut value, fidelity } = reader.read::<ServiceDefinition>(node)?;
        let (Some(service), Some(id)) = (value.name.clone(), value.instance_id()) else {
            reader.report(Problem::error("a service needs a name").at(location, "has no `name`"));
            return None;
        };
        validate(reader, &mut value, &location);
        let host = value.address.clone().unwrap_or(Host::Ip(self.context.node_address));
        let instance = Instance {
            id,
            service,
            endpoint: Endpoint { host, port: value.port },
            tags: self.roll.interner.tags(&value.tags).into(),
            meta: Pairs::from(self.roll.interner.meta(&value.meta)).into(),
        };
        let mut all = checks_of(reader, &instance, &checks);
        let mut ids = Ids::default();
        for one in &mut all {
            ids.assign(&mut one.spec.definition, |_| false);
        }
        let checks = all.iter().map(|one| one.spec.clone()).collect();
        let registration = Registration { instance: instance.clone(), checks };
        if fidelity == Fidelity::Lossy || !self.roll.add(reader, registration, location) {
            return None;
        }
        for one in &all {
            self.claim(reader, one);
            self.roll.definitions.add_check(&instance.id, &one.spec, &one.definition, false);
        }
        if let Some((place, node)) = sidecar {
            contents::warn_of_unknown_keys(reader, node);
            self.with_sidecar.push((value.clone(), place));
        }
        self.roll.definitions.add_service(instance, value, is_sidecar);
        Some(())
    }

    /// Warns if another check has the same id in Consul's API, where only one of them can be shown.
    fn claim(&mut self, reader: &mut Reader<'_>, check: &Assigned) {
        let Some(id) = &check.spec.consul_id else { return };
        if let Some(first) = self.check_ids.insert(id.clone(), check.place.clone()) {
            reader.report(
                Problem::warning(format!("the check id `{id}` is used twice"))
                    .at(check.place.clone(), "only one of the two is published")
                    .related(first, "also used here")
                    .help("the ids of checks must be unique across all service files"),
            );
        }
    }

    /// Adds the sidecar proxies that services ask for, as the API does.
    fn add_sidecars(&mut self, outer: &mut Reader<'_>) {
        let services = std::mem::take(&mut self.with_sidecar);
        if services.is_empty() {
            return;
        }
        let instances = self.roll.registrations.iter().map(|one| one.instance.endpoint.port);
        let given = services.iter().filter_map(|(one, _)| Some(one.sidecar(|_| 0).ok()??.port));
        let taken: HashSet<u16> = instances.chain(given).collect();
        let mut free = FileDefinitions::SIDECAR_PORTS.filter(|port| !taken.contains(port));
        for (service, place) in services {
            let sidecar = service.sidecar(|_| free.next().unwrap_or(0));
            let reader = &mut outer.of_service_file(place.source());
            reader.leniently("the sidecar proxy is loaded without this, or not at all", |reader| {
                match sidecar.map(|sidecar| serde_json::to_value(sidecar?).ok()) {
                    Ok(Some(json)) => {
                        self.service(reader, Node::from_json(&json, &place.span()), true);
                    }
                    Ok(None) => {}
                    Err(error) => {
                        let problem = Problem::error(format!("invalid `{}`", error.field()));
                        reader.report(problem.at(place.clone(), "in this sidecar proxy"));
                    }
                }
            });
        }
    }

    /// Adds the checks outside the services to the instances that they name, or else to the node.
    fn attach_loose(&mut self, reader: &mut Reader<'_>) {
        let mut ids: HashMap<Option<InstanceId>, Ids> = HashMap::default();
        for mut one in std::mem::take(&mut self.loose) {
            let service = one.definition.service_id.clone();
            let checks = service.as_ref().and_then(|service| self.roll.checks_of(service));
            let id = one.spec.consul_id.as_deref().unwrap_or_default();
            let objection = match (&service, &checks) {
                (Some(service), None) => Some(format!("no instance has the id `{service}`")),
                (None, _) if id.is_empty() => Some("a check of the node needs a `name`".to_owned()),
                _ => FileDefinitions::objection_to_check_id(id),
            };
            if let Some(objection) = objection {
                reader.report(Problem::warning(objection).at(one.place, "this check is ignored"));
                continue;
            }
            let ids = ids.entry(service.clone()).or_insert_with(|| {
                let mut ids = Ids::default();
                for check in checks.as_deref().into_iter().flatten() {
                    ids.insert(&check.definition.id);
                }
                ids
            });
            ids.assign(&mut one.spec.definition, |_| false);
            if let Some((service, checks)) = service.zip(checks) {
                checks.push(one.spec.clone());
                self.roll.definitions.add_check(&service, &one.spec, &one.definition, true);
            } else {
                self.roll.definitions.add_node_check(&one.spec, &one.definition);
            }
            self.claim(reader, &one);
        }
    }
}

/// Warns about what the API would refuse, and about an address that is none.
fn validate(reader: &mut Reader<'_>, service: &mut ServiceDefinition, location: &Location) {
    if let Some(Host::Name(text)) = &service.address
        && let Err(error) = text.parse::<Host>()
    {
        let error = address_error(text, &error);
        let problem = Problem::warning(format!("this address cannot be probed: {error}"));
        reader.report(problem.at(location.clone(), "its address is only displayed"));
    }
    let name = "weights".parse().ok();
    let weighted = ServiceDefinition { name, weights: service.weights, ..Default::default() };
    if let Some(objection) = FileDefinitions::objection_to_service(&weighted) {
        service.weights = None;
        reader.report(Problem::warning(objection).at(location.clone(), "its weights are ignored"));
    }
    if let Some(objection) = FileDefinitions::objection_to_service(service) {
        let label = "loaded, although the API would refuse it";
        reader.report(Problem::warning(objection).at(location.clone(), label));
    }
}

fn checks_of(reader: &mut Reader<'_>, instance: &Instance, nodes: &[Node]) -> Vec<Assigned> {
    let nodes: Vec<&Node> = nodes.iter().filter(|node| !is_empty(node)).collect();
    let read = |(index, node): (usize, &&Node)| {
        assigned(reader, node, &Naming::within(&instance.id, &instance.service, index, nodes.len()))
    };
    nodes.iter().enumerate().filter_map(read).collect()
}

fn assigned(reader: &mut Reader<'_>, node: &Node, naming: &Naming) -> Option<Assigned> {
    let (definition, spec) = check(reader, node, naming)?;
    Some(Assigned { definition, spec, place: reader.place(&head(node)) })
}

/// Consul treats `"check": {}` as no check.
fn is_empty(node: &Node) -> bool {
    matches!(&node.value, Value::Map(entries) if entries.is_empty())
}
