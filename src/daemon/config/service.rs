//! Services in our own format, and their conversion to registrations.

pub(super) mod heartbeat;
mod hidden;
mod implied;

use std::{collections::BTreeMap, iter, num::NonZeroU16, sync::Arc};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_agent::FileDefinitions;
use rollcall_model::{CheckId, InstanceId, ServiceName, compact::Pairs, duration::Period, limits};
use rollcall_monitor::{
    checks::{CheckSpec, Instance, Registration},
    profiles::{self, DESCRIPTION, MAX_DESCRIPTION, RUNBOOK_URL},
    services::{MAX_NOTIFY_AFTER, NOTIFY_AFTER},
};
use rollcall_probe::Endpoint;

use super::{
    HashMap, HashSet,
    check::{self, CheckDefaults, CheckEntry, Common, Defined, head},
    dependencies::Dependencies,
    destination,
    diagnostic::{Location, Problem},
    read::{Fidelity, Reader, Reading},
    scalar::{Address, InstanceIdText, ServiceNameText},
    tree::Node,
};
pub use crate::compat::file::{Endpointed, Service};

/// Maximum number of checks over all instances. A short file can define very many: every check of a
/// service applies to each of its instances.
const MAX_CHECKS: usize = 5_000_000;

/// The keys of a service that the running daemon reads from its metadata.
const IN_METADATA: [&str; 3] = [NOTIFY_AFTER, DESCRIPTION, RUNBOOK_URL];

/// A service with its instances and checks.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Service")]
pub(crate) struct ServiceEntry {
    /// The name of the service, by which clients look up its instances. Required.
    pub(crate) name: ServiceNameText,
    /// What it is, in at most 300 characters, for [its messages](../teams.md#a-description-and-a-runbook). Default: none.
    #[serde(default)]
    pub(crate) description: Option<String>,
    /// A link for its messages, to what to do when it fails. Default: none.
    #[serde(default)]
    pub(crate) runbook_url: Option<String>,
    /// Tags of all instances, listed before their own.
    #[serde(default)]
    pub(crate) tags: Vec<String>,
    /// Metadata of all instances. An instance's own values take precedence.
    #[serde(default)]
    pub(crate) meta: BTreeMap<String, String>,
    /// The names of the services that this one needs. While one of them is down, failures of this
    /// service belong to its [incident](../incidents.md#dependencies).
    #[serde(default)]
    pub(crate) depends_on: Vec<ServiceNameText>,
    /// How long an outage of this service must last before [people are told](../paging.md#short-outages), at most
    /// 1d. Default: `alerting.notify_after`.
    #[serde(default)]
    pub(crate) notify_after: Option<Period>,
    /// The instances of the service. Default: one for each host and port that its checks name.
    #[serde(default)]
    #[schemars(with = "Vec<WrittenInstance>")]
    pub(crate) instances: Vec<InstanceEntry>,
    /// The checks that apply to every instance.
    #[serde(default)]
    pub(crate) checks: Vec<CheckEntry>,
    /// Settings that the checks of this service share. They take precedence over the file's
    /// `check_defaults`. Default: none.
    #[serde(default)]
    #[schemars(with = "CheckDefaults")]
    pub(crate) check_defaults: Option<CheckEntry>,
}

/// An instance that has a port. The file also allows instances without one.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Endpointed")]
pub(crate) struct InstanceEntry {
    /// The id of the instance.
    pub(crate) id: Option<InstanceIdText>,
    /// An IP address or a DNS name.
    pub(crate) address: Address,
    /// The port.
    pub(crate) port: NonZeroU16,
    /// Tags, listed after those of the service.
    #[serde(default)]
    pub(crate) tags: Vec<String>,
    /// Metadata. Takes precedence over that of the service.
    #[serde(default)]
    pub(crate) meta: BTreeMap<String, String>,
    /// Checks of this instance only.
    #[serde(default)]
    pub(crate) checks: Vec<CheckEntry>,
}

/// An instance of a service.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Instance")]
struct WrittenInstance {
    /// The id of the instance; unique on this node across all services and files. Default:
    /// `<service>-<address>-<port>`.
    id: Option<InstanceIdText>,
    /// An IP address, or a DNS name that is resolved for every new connection. A connection kept
    /// between probes is replaced after ten minutes at most. Required.
    address: Address,
    /// The port, 1 to 65535. Needed unless every check has a port of its own or uses none, as `icmp`
    /// and `exec` do. Default: none.
    port: Option<NonZeroU16>,
    /// Tags, listed after those of the service.
    #[serde(default)]
    tags: Vec<String>,
    /// Metadata. Takes precedence over that of the service.
    #[serde(default)]
    meta: BTreeMap<String, String>,
    /// Checks of this instance only, in addition to those of the service.
    #[serde(default)]
    #[expect(dead_code, reason = "checks are read one by one; this describes them")]
    checks: Vec<CheckEntry>,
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
    pub definitions: FileDefinitions,
    pub interner: Interner,
    /// The position of each instance, with the same indices as [`Roll::registrations`].
    pub places: Vec<Location>,
    /// Services without instances.
    pub empty: Vec<(ServiceName, Location)>,
    /// The warnings that must not keep a daemon from starting; see [`Inputs::load`](super::Inputs::load).
    pub advice: Vec<Problem>,
    instances: HashMap<InstanceId, usize>,
    services: HashMap<ServiceName, Location>,
    dependencies: Dependencies,
    /// The number of checks that services have given to their instances.
    checks: usize,
}

impl Roll {
    /// Adds an instance, unless its id is already taken. Returns whether it has.
    pub(super) fn add(
        &mut self,
        reader: &mut Reader<'_>,
        registration: Registration,
        location: Location,
    ) -> bool {
        let id = registration.instance.id.clone();
        if let Some(&first) = self.instances.get(&id) {
            let first = self.places[first].clone();
            reader.report(
                Problem::error(format!("the instance id `{id}` is used twice"))
                    .at(location, "used again")
                    .related(first, "first used here")
                    .help("ids must be unique across all services and files; set a different `id`"),
            );
            return false;
        }
        self.instances.insert(id, self.registrations.len());
        self.registrations.push(registration);
        self.places.push(location);
        true
    }

    /// Counts the checks that a service gives to its instances; fails if there are too many.
    fn reserve(&mut self, reader: &mut Reader<'_>, checks: usize, place: &Location) -> bool {
        let total = self.checks.saturating_add(checks);
        if total > MAX_CHECKS {
            reader.report(
                Problem::error(format!("a configuration can have at most {MAX_CHECKS} checks"))
                    .at(place.clone(), format!("its instances have {checks} together")),
            );
            return false;
        }
        self.checks = total;
        true
    }

    /// The checks of an instance, for adding to them.
    pub(super) fn checks_of(&mut self, id: &InstanceId) -> Option<&mut Vec<CheckSpec>> {
        let index = *self.instances.get(id)?;
        Some(&mut self.registrations[index].checks)
    }

    /// Call it once all services have been read.
    pub(super) fn validate_references(&self, reader: &mut Reader<'_>) {
        self.dependencies.validate(reader, &self.services);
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
    node.remove_extensions();
    let instances = reader.take_list(&mut node, "instances");
    let checks = reader.take_list(&mut node, "checks");
    let own = check::defaults(reader, &mut node);
    let defaults: Vec<_> = iter::once(&own).chain(common.defaults.iter().copied()).collect();
    let common = Common { defaults: &defaults, ..common };
    let name_place =
        reader.place(&node.get("name").map_or_else(|| head(&node), |n| n.span.clone()));
    let declared = node.get("depends_on").map(|list| reader.place(&list.span));
    let places = IN_METADATA.map(|key| node.get(key).map(|value| reader.place(&value.span)));
    let service = reader.read::<ServiceEntry>(node);
    let mut checks = read_checks(reader, &checks, common);
    let has_target = |defined: &mut Defined| instances.is_empty() && defined.target.host.is_some();
    let aimed: Vec<_> = checks.extract_if(.., has_target).collect();
    let shared = define(reader, &Checks::default(), checks);
    let mut service = service.map(|reading| reading.value);
    if let (Some(service), Some(at)) = (&mut service, declared) {
        roll.dependencies.read(reader, service, at);
    }
    if let Some(service) = &mut service {
        move_to_metadata(reader, service, places);
    }
    let name = service.as_ref().map(|service| service.name.get().clone());
    if let Some(name) = &name {
        if instances.is_empty() && aimed.is_empty() {
            roll.empty.push((name.clone(), name_place.clone()));
        }
        roll.claim(reader, name, name_place.clone());
    }
    let count = shared.all.len().saturating_mul(instances.len() + aimed.len());
    if !roll.reserve(reader, count, &name_place) {
        return;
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
    // Before every instance that adds to them gets a copy.
    let shared = limits::list("tags", &*template.tags);
    if let Err(exceeded) = shared.and_then(|()| limits::map("metadata pairs", &*template.meta)) {
        return reader.report(Problem::error(exceeded.to_string()).at(name_place, "this service"));
    }
    template.instances(reader, roll, instances);
    implied::instances(reader, roll, &template, aimed);
}

/// Adds those of [`IN_METADATA`] that a service has, at these `places`, to its metadata.
fn move_to_metadata(
    reader: &mut Reader<'_>,
    service: &mut ServiceEntry,
    places: [Option<Location>; 3],
) {
    let delay = service.notify_after.map(|it| {
        let is_valid = it.get() <= MAX_NOTIFY_AFTER;
        is_valid
            .then(|| it.to_string())
            .ok_or_else(|| "`notify_after` must be at most 1d".to_owned())
    });
    let description = service.description.take().map(|it| {
        let is_valid = it.chars().count() <= MAX_DESCRIPTION;
        is_valid
            .then_some(it)
            .ok_or_else(|| format!("`description` must have at most {MAX_DESCRIPTION} characters"))
    });
    let runbook = service.runbook_url.take().map(|it| {
        profiles::runbook_url(&it)
            .map(|_| it)
            .map_err(|why| format!("invalid `runbook_url`: {why}"))
    });
    for ((key, at), value) in IN_METADATA.into_iter().zip(places).zip([delay, description, runbook])
    {
        let Some((at, value)) = at.zip(value) else { continue };
        let problem = match value.map(|value| service.meta.insert(key.to_owned(), value)) {
            Ok(None) => continue,
            Ok(Some(_)) => Problem::error(format!("`{key}` is also a key of `meta`"))
                .help("remove one of them"),
            Err(why) => Problem::error(why),
        };
        reader.report(problem.at(at, "set here"));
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

fn read_checks(reader: &mut Reader<'_>, nodes: &[Node], common: Common<'_>) -> Vec<Defined> {
    nodes.iter().filter_map(|node| check::check(reader, node, common)).collect()
}

/// Collects checks. Their ids must differ from each other and from those in `known`.
fn define(reader: &mut Reader<'_>, known: &Checks, all: Vec<Defined>) -> Checks {
    let mut checks = Checks::default();
    for defined in all {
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
    advice: &mut Vec<Problem>,
) -> Vec<CheckSpec> {
    let all = read_checks(reader, nodes, common);
    if all.iter().all(|check| check.definition.probe.url_endpoint().is_some()) {
        advice.extend(all.first().map(|check| hidden::unprobed_targets(check.place.clone())));
    }
    let mut specs = Vec::new();
    for Defined { definition, place, target, .. } in define(reader, &Checks::default(), all).all {
        let is_elsewhere = target.host.is_some() || target.port.is_some();
        if is_elsewhere && definition.probe.url_endpoint().is_none() {
            reader.report(
                Problem::error("a check of discovered targets goes to their address and port")
                    .at(place, "names its own"),
            );
        }
        specs.push(CheckSpec { definition, endpoint: None, consul_id: None });
    }
    specs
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
    fn instances(&self, reader: &mut Reader<'_>, roll: &mut Roll, nodes: Vec<Node>) {
        let (first, is_only) = (roll.registrations.len(), nodes.len() == 1);
        for node in nodes {
            self.instance(reader, roll, node);
        }
        let shared = &self.checks.all;
        let (Some(service), Some(check)) = (&self.name, shared.first()) else { return };
        // A check of the instance's own is meant for it, wherever it goes.
        let is_unprobed = |Registration { instance, checks }: &&Registration| {
            checks.len() == shared.len()
                && shared.iter().all(|check| hidden::misses(check, &instance.endpoint, is_only))
        };
        let unprobed = roll.registrations[first..].iter().filter(is_unprobed);
        let ids: Vec<_> =
            unprobed.map(|added| arcstr::format!("`{}`", added.instance.id)).collect();
        if !ids.is_empty() {
            roll.advice.push(hidden::unprobed(service, &ids, check.place.clone()));
        }
    }

    fn instance(&self, reader: &mut Reader<'_>, roll: &mut Roll, mut node: Node) {
        node.remove_extensions();
        let checks = reader.take_list(&mut node, "checks");
        let checks = read_checks(reader, &checks, self.common);
        let own = define(reader, &self.checks, checks);
        let address = reader.place(&node.get("address").unwrap_or(&node).span);
        let key = ["id", "address"].into_iter().find_map(|key| node.get(key));
        let span = key.map_or_else(|| head(&node), |node| node.span.clone());
        let Some(Reading { value, fidelity }) = reader.read::<WrittenInstance>(node) else {
            return;
        };
        // The port may be the part that could not be read.
        if value.port.is_none() && fidelity != Fidelity::Whole {
            return;
        }
        let Some(service) = &self.name else { return };
        let location = reader.place(&span);
        let port = value.port.map_or(0, NonZeroU16::get);
        let endpoint = Endpoint { host: value.address.get().clone(), port };
        let id = match &value.id {
            Some(id) => Some(id.get().clone()),
            None => derived_id(reader, &format!("{service}-"), &endpoint, &location),
        };
        let Some(id) = id else { return };
        let mut tags = Arc::clone(&self.tags);
        if !value.tags.is_empty() {
            let mut known: HashSet<_> = tags.iter().cloned().collect();
            let added = roll.interner.tags(&value.tags).into_iter();
            let added = added.filter(|tag| known.insert(tag.clone()));
            tags = tags.iter().cloned().chain(added).collect();
        }
        let mut meta = Arc::clone(&self.meta);
        if !value.meta.is_empty() {
            let held = meta.iter().map(|(key, value)| (key.clone(), value.clone()));
            meta = Arc::new(held.chain(roll.interner.meta(&value.meta)).collect());
        }
        let all = || self.checks.all.iter().chain(&own.all);
        // If no check connects to the instance's own address, any address is allowed.
        if all().any(|defined| defined.target.uses_instance_host()) {
            destination::validate(reader, &endpoint.host, address);
        }
        let Some(checks) = aim(reader, all(), &endpoint, &location) else { return };
        let instance = Instance { id, service: service.clone(), endpoint, tags, meta };
        roll.add(reader, Registration { instance, checks }, location);
    }
}

/// Applies checks to the instance at an endpoint, whose port is 0 if it has none.
fn aim<'a>(
    reader: &mut Reader<'_>,
    all: impl Iterator<Item = &'a Defined>,
    instance: &Endpoint,
    location: &Location,
) -> Option<Vec<CheckSpec>> {
    let mut checks = Vec::with_capacity(all.size_hint().0);
    for Defined { definition, place, target, .. } in all {
        if instance.port == 0 && target.uses_instance_port() {
            reader.report(
                Problem::error("the key `port` is missing")
                    .at(location.clone(), "has no `port`")
                    .related(place.clone(), format!("the check `{}` needs one", definition.id))
                    .help("give the instance or the check a `port`"),
            );
            return None;
        }
        let endpoint = Some(target.at(instance)).filter(|own| own != instance);
        // A URL is a part of its probe.
        let endpoint = endpoint.filter(|_| definition.probe.url_endpoint().is_none());
        checks.push(CheckSpec { definition: Arc::clone(definition), endpoint, consul_id: None });
    }
    Some(checks)
}

/// The id of an instance that has none: a prefix, its address and its port, if it has one.
fn derived_id(
    reader: &mut Reader<'_>,
    prefix: &str,
    endpoint: &Endpoint,
    location: &Location,
) -> Option<InstanceId> {
    let text = match endpoint.port {
        0 => format!("{prefix}{}", endpoint.host),
        port => format!("{prefix}{}-{port}", endpoint.host),
    };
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
