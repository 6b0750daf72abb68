//! Conversions between rows of the store and the types of the check table and the configuration.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use arcstr::ArcStr;
use ecow::{EcoString, eco_format};

use rollcall_definition::{
    CheckDefinition, Naming, ServiceDefinition, Status, Time, consul_type, mesh,
};
use rollcall_judge::Verdict;
use rollcall_model::{CheckKey, clock::Timestamp};
use rollcall_monitor::checks::{self, CheckSpec};
use rollcall_probe::{Endpoint, Host, ProbeType};
use rollcall_store::{
    CheckRef,
    row::{
        Check, CheckShape, Extras, Health, Map, Node, Origin, Service, ServiceShape, TaggedAddress,
        Weights,
    },
};

use super::{ALIVE, CONSUL, CONSUL_VERSION, SERVER_PORT};

/// The note that contains the id of the daemon's own node.
pub const NODE_ID: &str = "node-id";

/// The id under which the check table keeps checks of the node itself.
pub const NODE_INSTANCE: &str = checks::NODE_INSTANCE;

/// The kind of the checks that represent maintenance.
pub(super) const MAINTENANCE: &str = "maintenance";

/// The daemon's own node.
pub fn own_node(name: &ArcStr, id: ArcStr, address: IpAddr) -> Node {
    let address: ArcStr = address.to_string().into();
    let (lan, wan) =
        if address.contains(':') { ("lan_ipv6", "wan_ipv6") } else { ("lan_ipv4", "wan_ipv4") };
    let tagged: Map = ["lan", lan, "wan", wan].map(|kind| (kind.into(), address.clone())).into();
    let meta: Map = [("consul-network-segment", ""), ("consul-version", CONSUL_VERSION)]
        .map(|(key, value)| (key.into(), value.into()))
        .into();
    Node {
        name: name.clone(),
        id,
        address,
        tagged_addresses: Some(tagged),
        meta: Some(meta),
        ..Node::default()
    }
}

/// The service under which Consul registers itself.
pub(super) fn own_service(node: &ArcStr) -> Service {
    let shape = ServiceShape { node: node.clone(), name: CONSUL.into(), ..ServiceShape::default() };
    Service { id: CONSUL.into(), port: SERVER_PORT, shape: shape.into(), ..Service::default() }
}

/// The check that reports the node as alive.
pub fn alive(node: &ArcStr, now: Timestamp) -> Check {
    let name = "Serf Health Status".into();
    Check {
        id: ALIVE.into(),
        shape: CheckShape { node: node.clone(), name, ..CheckShape::default() }.into(),
        status: Health::Passing,
        judged: true,
        since: now.millis(),
        output: "Agent alive and reachable".into(),
        ..Check::default()
    }
}

/// An instance from the configuration.
pub(super) fn service(node: &ArcStr, instance: &checks::Instance) -> Service {
    let shape = ServiceShape {
        node: node.clone(),
        name: instance.service.shared(),
        tags: Arc::clone(&instance.tags),
        origin: Origin::Config,
        ..ServiceShape::default()
    };
    Service {
        id: instance.id.shared(),
        address: host(&instance.endpoint.host),
        port: instance.endpoint.port,
        meta: Arc::clone(&instance.meta),
        shape: shape.into(),
        ..Service::default()
    }
}

/// The id of a check from the configuration, as shown in the Consul API.
pub fn public_id(instance: &checks::Instance, check_spec: &CheckSpec) -> ArcStr {
    match &check_spec.consul_id {
        Some(id) => id.clone(),
        None => format!("{}:{}", instance.id, check_spec.definition.id).into(),
    }
}

/// A check from the configuration, before its first result.
pub(super) fn check(
    node: &ArcStr,
    instance: &checks::Instance,
    check_spec: &CheckSpec,
    now: Timestamp,
) -> Check {
    let (definition, service) = (&check_spec.definition, instance.service.as_str());
    let is_probed = definition.probe.pushed().is_none();
    let shown = |time| if is_probed { Time(time).to_string().into() } else { ArcStr::new() };
    let shape = CheckShape {
        node: node.clone(),
        name: match &definition.name {
            Some(name) => name.clone(),
            None => format!("Service '{service}' check").into(),
        },
        run: definition.id.shared(),
        notes: definition.notes.clone().unwrap_or_default(),
        kind: consul_type(definition.probe.probe_type()).into(),
        interval: shown(definition.schedule.interval),
        timeout: shown(definition.schedule.timeout),
        origin: Origin::Config,
        ..CheckShape::default()
    };
    Check {
        id: public_id(instance, check_spec),
        service: instance.id.shared(),
        status: health(check_spec.definition.initial).unwrap_or_default(),
        since: now.millis(),
        output: if is_probed { NOTHING_YET.into() } else { ArcStr::new() },
        shape: shape.into(),
        ..Check::default()
    }
}

/// An instance registered through the API; `None` if it has no name.
pub(super) fn registered(
    node: &ArcStr,
    definition: &ServiceDefinition,
    token: u64,
) -> Option<Service> {
    let weights = definition.weights.unwrap_or_default();
    let bounded = |weight: i64| u32::try_from(weight).unwrap_or(0);
    let text = |text: &Option<String>| text.as_deref().unwrap_or_default().into();
    let extras = Extras {
        tagged_addresses: definition
            .tagged_addresses
            .iter()
            .map(|(kind, at)| {
                (
                    kind.as_str().into(),
                    TaggedAddress { address: at.address.as_str().into(), port: at.port },
                )
            })
            .collect(),
        kind: text(&definition.kind),
        socket_path: text(&definition.socket_path),
        proxy: definition.proxy.clone(),
        connect: definition.connect.as_ref().and_then(mesh::shown),
        locality: definition.locality.clone(),
        enable_tag_override: definition.enable_tag_override,
        is_sidecar: false,
        token,
    };
    let shape = ServiceShape {
        node: node.clone(),
        name: definition.name.as_ref()?.shared(),
        tags: definition.tags.iter().map(|tag| tag.as_str().into()).collect(),
        weights: Weights { passing: bounded(weights.passing), warning: bounded(weights.warning) },
        extras: (extras != Extras::default()).then(|| Box::new(extras)),
        origin: Origin::Agent,
    };
    Some(Service {
        id: definition.instance_id()?.shared(),
        address: definition.address.as_ref().map(host).unwrap_or_default(),
        port: definition.port,
        meta: Arc::new(pairs(&definition.meta)),
        shape: shape.into(),
        ..Service::default()
    })
}

fn pairs(meta: &BTreeMap<String, String>) -> Map {
    meta.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect()
}

/// A check registered through the API.
#[derive(Debug, Clone, Copy)]
pub(super) struct Given<'a> {
    pub(super) definition: &'a CheckDefinition,
    pub(super) naming: &'a Naming,
    /// What Consul shows for a duration that was not given: nothing if the check was registered
    /// with its instance, `0s` if it was registered by itself.
    pub(super) unset: &'static str,
}

/// A check registered through the API, with its initial status.
pub(super) fn registered_check(
    node: &ArcStr,
    service: &str,
    run: ArcStr,
    Given { definition, naming, unset }: Given<'_>,
    now: Timestamp,
) -> Check {
    let shown = |time: Option<Time>| -> ArcStr {
        let given = time.filter(|time| !time.is_zero());
        given.map_or_else(|| unset.into(), |time| time.to_string().into())
    };
    let deregister_after = definition.deregister_after().map_or(0, |after| after.as_secs());
    let shape = CheckShape {
        node: node.clone(),
        name: naming.name.as_str().into(),
        run,
        notes: definition.notes.as_deref().unwrap_or_default().into(),
        kind: definition.type_word().into(),
        interval: shown(definition.interval),
        timeout: shown(definition.timeout),
        deregister_after: u32::try_from(deregister_after).unwrap_or(u32::MAX),
        origin: Origin::Agent,
        ..CheckShape::default()
    };
    Check {
        id: naming.id.as_str().into(),
        service: service.into(),
        status: match definition.initial_status() {
            Status::Passing => Health::Passing,
            Status::Warning => Health::Warning,
            Status::Critical => Health::Critical,
        },
        since: now.millis(),
        definition: serde_json::to_string(definition).unwrap_or_default().into(),
        shape: shape.into(),
        ..Check::default()
    }
}

/// Whether two registrations of the same id on a node have the same owner: they share a token or the
/// meta key `owner`, or address and port. Any number of instances can be without a port, so there it
/// only counts if they do not name two owners.
pub(super) fn same_owner(node: &Node, existing: &Service, new: &Service) -> bool {
    let token = |row: &Service| row.extras.as_ref().map_or(0, |extras| extras.token);
    let is_same_endpoint =
        existing.port == new.port && address(existing, node) == address(new, node);
    let owners = existing.meta.get("owner").zip(new.meta.get("owner"));
    let are_two = owners.is_some_and(|(existing, new)| existing != new);
    (owners.is_some() && !are_two)
        || (token(existing) != 0 && token(existing) == token(new))
        || (is_same_endpoint && (new.port > 0 || !are_two))
}

/// Where an instance is, for messages: its address, with its port if it has one.
pub(super) fn endpoint(node: &Node, row: &Service) -> String {
    match row.port {
        0 => address(row, node).to_string(),
        port => format!("{}:{port}", address(row, node)),
    }
}

/// The address of an instance: its own, or else that of its node.
fn address<'a>(row: &'a Service, node: &'a Node) -> &'a str {
    if row.address.is_empty() { &node.address } else { &row.address }
}

/// The check table's id for an instance, or for the node if the id is empty.
pub(super) fn instance_id(service: &str) -> &str {
    if service.is_empty() { NODE_INSTANCE } else { service }
}

/// Converts an instance for the check table; `None` if its id or names are not valid there.
pub fn instance(row: &Service, node: &Node) -> Option<checks::Instance> {
    Some(checks::Instance {
        id: row.id.clone().try_into().ok()?,
        service: row.name.clone().try_into().ok()?,
        endpoint: Endpoint { host: Host::as_written(address(row, node)), port: row.port },
        tags: Arc::clone(&row.tags),
        meta: Arc::clone(&row.meta),
    })
}

/// The pseudo-instance that represents the node in the check table.
pub(super) fn node_instance(node: &Node) -> Option<checks::Instance> {
    Some(checks::Instance {
        id: NODE_INSTANCE.parse().ok()?,
        service: NODE_INSTANCE.parse().ok()?,
        endpoint: Endpoint { host: node.address.parse().ok()?, port: 0 },
        tags: Arc::default(),
        meta: Arc::default(),
    })
}

fn host(host: &Host) -> EcoString {
    match host {
        Host::Ip(ip) => eco_format!("{ip}"),
        Host::Name(name) => name.as_str().into(),
    }
}

/// The output before the first result.
const NOTHING_YET: &str = "No probe has finished yet.";

/// Keeps the status and output of a check that is registered again.
pub fn going_on(row: Check, existing: Option<&Check>) -> Check {
    match existing {
        Some(existing) => Check {
            status: if existing.status == Health::Other {
                Health::Critical
            } else {
                existing.status
            },
            judged: existing.judged,
            since: existing.since,
            ..row
        }
        .with_output(existing.output.clone(), existing.remarks()),
        None => row,
    }
}

/// Whether the results of a check are pushed.
pub(super) fn is_passive(check: CheckRef<'_>) -> bool {
    [ProbeType::Ttl, ProbeType::Alias].iter().any(|pushed| *check.kind == *pushed.as_str())
}

/// The published verdict, if the check has been judged.
pub(super) fn verdict(check: CheckRef<'_>) -> Option<Verdict> {
    check.judged.then(|| published(check.status))
}

/// The published status of a row, whoever wrote it.
pub fn published(status: Health) -> Verdict {
    match status {
        Health::Passing => Verdict::Passing,
        Health::Warning => Verdict::Warning,
        Health::Critical | Health::Other => Verdict::Critical,
    }
}

/// The status to publish for a verdict; `None` while it is unknown.
pub(crate) fn health(verdict: Verdict) -> Option<Health> {
    match verdict {
        Verdict::Unknown => None,
        Verdict::Passing => Some(Health::Passing),
        Verdict::Warning => Some(Health::Warning),
        Verdict::Critical => Some(Health::Critical),
    }
}

/// Whether the guard holds back a failure of this check.
pub(super) fn is_guarded(check: CheckRef<'_>) -> bool {
    published(check.status) != Verdict::Critical && check.remarks().held
}

/// The key of a check in the check table; `None` if it does not run here.
pub(super) fn key(check: CheckRef<'_>) -> Option<CheckKey> {
    Some(CheckKey {
        instance: match &**check.service() {
            "" => NODE_INSTANCE.parse().ok()?,
            _ => check.service().clone().try_into().ok()?,
        },
        check: check.run.clone().try_into().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_definition::{Programs, decode_json};

    /// The row of a check with this definition.
    fn row(definition: &str) -> Check {
        let definition: CheckDefinition = decode_json(definition.as_bytes()).unwrap();
        let naming =
            Naming { id: "service:web".to_owned(), name: "Service 'web' check".to_owned() };
        let instance = checks::Instance {
            id: "web".parse().unwrap(),
            service: "web".parse().unwrap(),
            endpoint: Endpoint { host: "10.0.0.1".parse().unwrap(), port: 80 },
            tags: Arc::default(),
            meta: Arc::default(),
        };
        let check_spec = definition.assigned(&naming, Programs::Allowed).unwrap();
        check(&"here".into(), &instance, &check_spec, Timestamp::from_seconds(7))
    }

    #[test]
    fn a_check_has_the_status_it_is_defined_with_until_it_is_judged() {
        let bare = row(r#"{"tcp":"10.0.0.1:80","interval":"10s"}"#);
        assert_eq!((&bare.status, bare.judged, bare.since), (&Health::Critical, false, 7000));
        let defined = row(r#"{"tcp":"10.0.0.1:80","interval":"10s","status":"passing"}"#);
        assert_eq!((&defined.status, defined.judged), (&Health::Passing, false));
        assert_eq!((&*defined.interval, &*defined.timeout), ("10s", "10s"));
    }

    #[test]
    fn a_passive_check_has_no_interval() {
        let ttl = row(r#"{"ttl":"30s","status":"warning"}"#);
        assert_eq!((&ttl.status, &*ttl.kind), (&Health::Warning, "ttl"));
        assert_eq!((&*ttl.interval, &*ttl.timeout, &*ttl.output), ("", "", ""));
    }

    #[test]
    fn a_program_is_a_script_in_consuls_word() {
        let program = row(r#"{"args":["df"],"interval":"10s"}"#);
        assert_eq!((&*program.kind, &*program.timeout), ("script", "30s"));
    }
}
