//! Services in our own format, and their conversion to registrations.

use std::{collections::BTreeMap, iter, num::NonZeroU16, sync::Arc};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    HashMap, HashSet,
    check::{self, Check, CheckDefaults, Common, Defined, head},
    destination,
    diagnostic::{Location, Problem},
    read::{Reader, Reading},
    scalar::{Address, InstanceIdText, ServiceNameText},
    tree::Node,
};
use crate::{
    model::{CheckId, InstanceId, ServiceName, compact::Pairs},
    monitor::checks::{CheckSpec, Instance, Registration},
    probe::Endpoint,
};

/// A service with its instances and checks.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Service {
    /// The name of the service, by which clients look up its instances. Required.
    pub name: ServiceNameText,
    /// Tags of all instances, listed before their own.
    #[serde(default)]
    pub tags: Vec<String>,
    /// Metadata of all instances. An instance's own values take precedence.
    #[serde(default)]
    pub meta: BTreeMap<String, String>,
    /// The instances of the service.
    #[serde(default)]
    pub instances: Vec<Endpointed>,
    /// The checks that apply to every instance.
    #[serde(default)]
    pub checks: Vec<Check>,
    /// Settings that the checks of this service share. They take precedence over the file's
    /// `check_defaults`. Default: none.
    #[serde(default)]
    #[schemars(with = "CheckDefaults")]
    pub check_defaults: Option<Check>,
}

/// An instance of a service.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Instance")]
pub struct Endpointed {
    /// The id of the instance; unique on this node across all services and files. Default:
    /// `<service>-<address>-<port>`.
    pub id: Option<InstanceIdText>,
    /// An IP address, or a DNS name that is resolved for every new connection. A connection kept
    /// between probes is replaced after ten minutes at most. Required.
    pub address: Address,
    /// The port, 1 to 65535. Required.
    pub port: NonZeroU16,
    /// Tags, listed after those of the service.
    #[serde(default)]
    pub tags: Vec<String>,
    /// Metadata. Takes precedence over that of the service.
    #[serde(default)]
    pub meta: BTreeMap<String, String>,
    /// Checks of this instance only, in addition to those of the service.
    #[serde(default)]
    pub checks: Vec<Check>,
}

/// Stores repeated strings only once.
#[derive(Debug, Default)]
pub(super) struct Interner(HashSet<ArcStr>);

impl Interner {
    pub(super) fn get(&mut self, text: &str) -> ArcStr {
        if let Some(known) = self.0.get(text) {
            return known.clone();
        }
        let text: ArcStr = text.into();
        self.0.insert(text.clone());
        text
    }

    pub(super) fn tags(&mut self, tags: &[String]) -> Vec<ArcStr> {
        tags.iter().map(|tag| self.get(tag)).collect()
    }

    pub(super) fn meta(&mut self, meta: &BTreeMap<String, String>) -> Meta {
        meta.iter().map(|(key, value)| (self.get(key), self.get(value))).collect()
    }
}

type Meta = BTreeMap<ArcStr, ArcStr>;

/// All registrations so far, across all files.
#[derive(Debug, Default)]
pub(super) struct Roll {
    pub registrations: Vec<Registration>,
    pub interner: Interner,
    /// The position of each instance, with the same indices as [`Roll::registrations`].
    pub places: Vec<Location>,
    /// Services without instances.
    pub empty: Vec<(ServiceName, Location)>,
    instances: HashMap<InstanceId, usize>,
    services: HashMap<ServiceName, Location>,
}

impl Roll {
    /// Adds an instance, unless its id is already taken.
    pub(super) fn add(
        &mut self,
        reader: &mut Reader<'_>,
        registration: Registration,
        location: Location,
    ) {
        let id = registration.instance.id.clone();
        if let Some(&first) = self.instances.get(&id) {
            let first = self.places[first].clone();
            reader.report(
                Problem::error(format!("the instance id `{id}` is used twice"))
                    .at(location, "used again")
                    .related(first, "first used here")
                    .help("ids must be unique across all services and files; set a different `id`"),
            );
            return;
        }
        self.instances.insert(id, self.registrations.len());
        self.registrations.push(registration);
        self.places.push(location);
    }

    /// The checks of an instance, for adding to them.
    pub(super) fn checks_of(&mut self, id: &InstanceId) -> Option<&mut Vec<CheckSpec>> {
        let index = *self.instances.get(id)?;
        Some(&mut self.registrations[index].checks)
    }

    fn claim(&mut self, reader: &mut Reader<'_>, name: &ServiceName, location: Location) {
        match self.services.get(name) {
            None => {
                self.services.insert(name.clone(), location);
            }
            Some(first) => reader.report(
                Problem::error(format!("the service `{name}` is defined twice"))
                    .at(location, "defined again")
                    .related(first.clone(), "first defined here")
                    .help("list all its instances in one definition"),
            ),
        }
    }
}

/// Reads one service with its instances and checks.
pub(super) fn service(
    reader: &mut Reader<'_>,
    roll: &mut Roll,
    mut node: Node,
    common: Common<'_>,
) {
    let instances = reader.take_list(&mut node, "instances");
    let checks = reader.take_list(&mut node, "checks");
    let own = check::defaults(reader, &mut node);
    let defaults: Vec<_> = iter::once(&own).chain(common.defaults.iter().copied()).collect();
    let common = Common { defaults: &defaults, ..common };
    let name_place =
        reader.place(&node.get("name").map_or_else(|| head(&node), |n| n.span.clone()));
    let service = reader.read::<Service>(node);
    let shared = define(reader, &Checks::default(), &checks, common);
    let service = service.map(|reading| reading.value);
    let name = service.as_ref().map(|service| service.name.get().clone());
    if let Some(name) = &name {
        if instances.is_empty() {
            roll.empty.push((name.clone(), name_place.clone()));
        }
        roll.claim(reader, name, name_place);
    }
    let template = Template {
        name,
        tags: service.as_ref().map(|s| roll.interner.tags(&s.tags).into()).unwrap_or_default(),
        meta: service
            .as_ref()
            .map(|s| Arc::new(roll.interner.meta(&s.meta).into()))
            .unwrap_or_default(),
        checks: shared,
        common,
    };
    for node in instances {
        template.instance(reader, roll, node);
    }
}

/// Checks with unique ids.
#[derive(Debug, Default)]
struct Checks {
    all: Vec<Defined>,
    index: HashMap<CheckId, usize>,
}

impl Checks {
    fn get(&self, id: &CheckId) -> Option<&Defined> {
        self.index.get(id).map(|&index| &self.all[index])
    }

    fn push(&mut self, defined: Defined) {
        self.index.insert(defined.definition.id.clone(), self.all.len());
        self.all.push(defined);
    }
}

/// Reads a list of checks. Their ids must differ from each other and from those in `known`.
fn define(reader: &mut Reader<'_>, known: &Checks, nodes: &[Node], common: Common<'_>) -> Checks {
    let mut checks = Checks::default();
    for node in nodes {
        let Some(defined) = check::check(reader, node, common) else { continue };
        let id = &defined.definition.id;
        match known.get(id).or_else(|| checks.get(id)) {
            None => checks.push(defined),
            Some(first) => {
                let problem = Problem::error(format!("the check id `{id}` is used twice"))
                    .at(defined.place.clone(), "used again")
                    .related(first.place.clone(), "first used here")
                    .help("give each check of a service its own `id`");
                reader.report(problem);
            }
        }
    }
    checks
}

/// Reads the checks of instances that are discovered later.
pub(super) fn check_specs(
    reader: &mut Reader<'_>,
    nodes: &[Node],
    common: Common<'_>,
) -> Vec<CheckSpec> {
    define(reader, &Checks::default(), nodes, common).all.iter().map(check_spec).collect()
}

/// What all instances of a service share.
struct Template<'a> {
    /// `None` if the service is invalid. Its instances are then only read to report their problems.
    name: Option<ServiceName>,
    tags: Arc<[ArcStr]>,
    meta: Arc<Pairs>,
    checks: Checks,
    common: Common<'a>,
}

impl Template<'_> {
    fn instance(&self, reader: &mut Reader<'_>, roll: &mut Roll, mut node: Node) {
        let checks = reader.take_list(&mut node, "checks");
        let own = define(reader, &self.checks, &checks, self.common);
        let address = reader.place(&node.get("address").unwrap_or(&node).span);
        let key = ["id", "address"].into_iter().find_map(|key| node.get(key));
        let span = key.map_or_else(|| head(&node), |node| node.span.clone());
        let Some(Reading { value, .. }) = reader.read::<Endpointed>(node) else { return };
        let Some(service) = &self.name else { return };
        let location = reader.place(&span);
        let Some(id) = id_of(reader, service, &value, &location) else { return };
        let mut tags = Arc::clone(&self.tags);
        for tag in roll.interner.tags(&value.tags) {
            if !tags.contains(&tag) {
                tags = tags.iter().cloned().chain([tag]).collect();
            }
        }
        let mut meta = Arc::clone(&self.meta);
        if !value.meta.is_empty() {
            let held = meta.iter().map(|(key, value)| (key.clone(), value.clone()));
            meta = Arc::new(held.chain(roll.interner.meta(&value.meta)).collect());
        }
        let endpoint = Endpoint { host: value.address.get().clone(), port: value.port.get() };
        let instance = Instance { id, service: service.clone(), endpoint, tags, meta };
        let checks: Vec<_> = self.checks.all.iter().chain(&own.all).map(check_spec).collect();
        let asked = |check: &CheckSpec| {
            let probe = &check.definition.probe;
            probe.protocol().uses_network() && probe.url_endpoint().is_none()
        };
        // If no check connects to the instance's own address, any address is allowed.
        if checks.iter().any(asked) {
            destination::validate(reader, &instance.endpoint.host, address);
        }
        roll.add(reader, Registration { instance, checks }, location);
    }
}

fn check_spec(defined: &Defined) -> CheckSpec {
    CheckSpec { definition: Arc::clone(&defined.definition), endpoint: None, consul_id: None }
}

/// The given id, or one derived from the service, address and port.
fn id_of(
    reader: &mut Reader<'_>,
    service: &ServiceName,
    instance: &Endpointed,
    location: &Location,
) -> Option<InstanceId> {
    if let Some(id) = &instance.id {
        return Some(id.get().clone());
    }
    let text = format!("{service}-{}-{}", instance.address.get(), instance.port);
    match text.parse() {
        Ok(id) => Some(id),
        Err(error) => {
            let problem = Problem::error(format!("invalid id `{text}`: {error}"));
            reader.report(
                problem.at(location.clone(), "has no `id`").help("give the instance an `id`"),
            );
            None
        }
    }
}
