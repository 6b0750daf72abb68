//! Converts rows of the store to Consul's objects.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use serde_json::{Map, Value, json};

use rollcall_model::{
    limits::{self, Exceeded, FREELY_REPEATED, MAX_REPEATED},
    verbatim,
};
use rollcall_store::{
    CheckRef, PackedCheck, Tables,
    row::{self, Extras, Health},
};

use super::wire::{
    AgentService, HealthCheck, Node, NodeService, Plain, Proxy, ServiceAddress, ServiceAddresses,
    ServiceEntry, ServiceNode, Weights,
};
use crate::offload::Shown;

/// A check with its instance, unless it belongs to a node.
#[derive(Debug)]
pub(super) struct OwnedCheck {
    pub(super) check: PackedCheck,
    pub(super) service: Option<row::Service>,
}

impl OwnedCheck {
    pub(super) fn view(&self) -> CheckRef<'_> {
        self.check.of(self.service.as_ref())
    }
}

impl From<CheckRef<'_>> for OwnedCheck {
    fn from(check: CheckRef<'_>) -> Self {
        Self { check: check.packed.clone(), service: check.instance.cloned() }
    }
}

/// An instance with its node.
#[derive(Debug)]
pub(super) struct Placed {
    pub(super) node: Arc<row::Node>,
    pub(super) service: row::Service,
}

/// An instance with all checks that affect its health.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) placed: Placed,
    of_node: Arc<NodeChecks>,
    own: Vec<OwnedCheck>,
}

/// The checks of a node itself, which the entries of its instances share.
#[derive(Debug)]
struct NodeChecks {
    all: Vec<OwnedCheck>,
    are_passing: bool,
    /// The [size](Shown::size) of the node and these checks.
    size: usize,
}

impl Entry {
    /// These instances, each with what `show` makes of its own and of its node's checks.
    pub(super) fn all(
        tables: &Tables,
        instances: Vec<Placed>,
        show: impl Fn(CheckRef<'_>) -> Option<OwnedCheck>,
    ) -> Vec<Self> {
        let checks = |node: &str, id: &str| -> Vec<OwnedCheck> {
            tables.checks_of(node, id).filter_map(&show).collect()
        };
        let mut nodes = HashMap::<_, _, foldhash::fast::RandomState>::default();
        let entry = |placed: Placed| {
            let node = &placed.node;
            let of_node = nodes.entry(Arc::as_ptr(node)).or_insert_with(|| {
                let all = checks(&node.name, "");
                let (are_passing, size) = (are_passing(&all), node.size() + all.size());
                Arc::new(NodeChecks { all, are_passing, size })
            });
            let own = checks(&node.name, &placed.service.id);
            Self { of_node: Arc::clone(of_node), own, placed }
        };
        instances.into_iter().map(entry).collect()
    }

    /// The checks of the node, and then those of the instance.
    pub(super) fn checks(&self) -> impl Iterator<Item = &OwnedCheck> {
        self.of_node.all.iter().chain(&self.own)
    }

    /// Whether all checks are passing.
    pub(super) fn is_passing(&self) -> bool {
        self.of_node.are_passing && are_passing(&self.own)
    }
}

fn are_passing(checks: &[OwnedCheck]) -> bool {
    checks.iter().all(|one| one.check.status == Health::Passing)
}

impl Shown for OwnedCheck {
    fn size(&self) -> usize {
        self.check.size() + self.service.as_ref().map_or(0, |service| service.tags.size())
    }
}

impl Shown for Placed {
    fn size(&self) -> usize {
        self.node.size() + self.service.size()
    }
}

impl Shown for Entry {
    fn size(&self) -> usize {
        self.of_node.size + self.placed.service.size() + self.own.size()
    }
}

/// An object that Consul's format shows with a copy of something that many others show too.
pub(super) trait Repeats {
    /// The bytes that it counts towards [`MAX_REPEATED`].
    fn repeated(&self) -> usize;
}

impl Repeats for OwnedCheck {
    fn repeated(&self) -> usize {
        self.service.as_ref().map_or(0, |row| row.tags.size().saturating_sub(FREELY_REPEATED))
    }
}

impl Repeats for Placed {
    fn repeated(&self) -> usize {
        self.node.size().saturating_sub(FREELY_REPEATED)
    }
}

impl Repeats for Entry {
    fn repeated(&self) -> usize {
        let tags = self.own.first().map_or(0, OwnedCheck::repeated) * self.own.len();
        self.of_node.size.saturating_sub(FREELY_REPEATED) + tags
    }
}

/// Rejects a response that would be far larger than what it is made from.
pub(super) fn limit_repetition(rows: &[impl Repeats]) -> Result<(), Exceeded> {
    let what = "what this response repeats (a node and its checks for each instance, tags for each \
                check)";
    limits::size(what, rows.iter().map(Repeats::repeated).sum(), MAX_REPEATED)
}

pub(super) fn node<'a>(row: &'a row::Node, datacenter: &'a str) -> Node<'a> {
    Node {
        id: &row.id,
        name: &row.name,
        address: &row.address,
        datacenter,
        tagged_addresses: row.tagged_addresses.as_ref(),
        meta: row.meta.as_ref(),
        create_index: row.stamp.create,
        modify_index: row.stamp.modify,
    }
}

pub(super) fn entry<'a>(row: &'a Entry, datacenter: &'a str) -> ServiceEntry<'a> {
    ServiceEntry {
        node: node(&row.placed.node, datacenter),
        service: node_service(&row.placed.service),
        checks: row.checks().map(check).collect(),
    }
}

pub(super) fn node_service(row: &row::Service) -> NodeService<'_> {
    let extras = row.extras.as_deref();
    NodeService {
        kind: extras.map_or("", |extras| &extras.kind),
        id: &row.id,
        service: &row.name,
        tags: &row.tags,
        address: &row.address,
        tagged_addresses: tagged_addresses(row),
        meta: &row.meta,
        port: row.port,
        socket_path: extras.map_or("", |extras| &extras.socket_path),
        weights: weights(row),
        enable_tag_override: extras.is_some_and(|extras| extras.enable_tag_override),
        proxy: proxy(extras),
        connect: connect(extras),
        locality: extras.and_then(|extras| extras.locality.as_ref()),
        peer_name: "",
        create_index: row.stamp.create,
        modify_index: row.stamp.modify,
    }
}

pub(super) fn service_node<'a>(row: &'a Placed, datacenter: &'a str) -> ServiceNode<'a> {
    let (node, row) = (&row.node, &row.service);
    let extras = row.extras.as_deref();
    ServiceNode {
        id: &node.id,
        node: &node.name,
        address: &node.address,
        datacenter,
        tagged_addresses: node.tagged_addresses.as_ref(),
        node_meta: node.meta.as_ref(),
        service_kind: extras.map_or("", |extras| &extras.kind),
        service_id: &row.id,
        service_name: &row.name,
        service_tags: &row.tags,
        service_address: &row.address,
        service_tagged_addresses: tagged_addresses(row),
        service_weights: weights(row),
        service_meta: &row.meta,
        service_port: row.port,
        service_socket_path: extras.map_or("", |extras| &extras.socket_path),
        service_enable_tag_override: extras.is_some_and(|extras| extras.enable_tag_override),
        service_proxy: proxy(extras),
        service_connect: connect(extras),
        service_locality: extras.and_then(|extras| extras.locality.as_ref()),
        create_index: row.stamp.create,
        modify_index: row.stamp.modify,
    }
}

pub(super) fn agent_service<'a>(row: &'a row::Service, datacenter: &'a str) -> AgentService<'a> {
    let extras = row.extras.as_deref();
    AgentService {
        kind: extras.map_or("", |extras| &extras.kind),
        id: &row.id,
        service: &row.name,
        tags: &row.tags,
        meta: &row.meta,
        port: row.port,
        address: &row.address,
        socket_path: extras.map_or("", |extras| &extras.socket_path),
        tagged_addresses: tagged_addresses(row),
        weights: weights(row),
        enable_tag_override: extras.is_some_and(|extras| extras.enable_tag_override),
        proxy: extras.and_then(|extras| extras.proxy.as_ref()),
        connect: extras.and_then(|extras| extras.connect.as_ref()),
        locality: extras.and_then(|extras| extras.locality.as_ref()),
        content_hash: None,
        datacenter,
    }
}

pub(super) fn check(row: &OwnedCheck) -> HealthCheck<'_> {
    let OwnedCheck { check, service } = row;
    HealthCheck {
        node: &check.node,
        check_id: row.view().id(),
        name: &check.name,
        status: check.status(),
        notes: &check.notes,
        output: row.view().output(),
        service_id: row.view().service(),
        service_name: service.as_ref().map_or("", |row| &row.name),
        service_tags: service.as_ref().map_or(&[], |row| &row.tags),
        kind: &check.kind,
        interval: &check.interval,
        timeout: &check.timeout,
        exposed_port: 0,
        definition: definition(row.view()),
        create_index: check.stamp.create,
        modify_index: check.stamp.modify,
    }
}

/// A check as the agent endpoints show it: without indexes.
pub(super) fn agent_check(row: &OwnedCheck) -> HealthCheck<'_> {
    HealthCheck { create_index: 0, modify_index: 0, ..check(row) }
}

/// The definition to show; empty for checks registered here.
fn definition(check: CheckRef<'_>) -> Value {
    if check.origin.is_local() {
        return json!({});
    }
    verbatim::parse(check.definition().as_bytes()).unwrap_or_else(|_| json!({}))
}

fn weights(row: &row::Service) -> Weights {
    Weights { passing: row.weights.passing, warning: row.weights.warning }
}

/// The mesh settings: those given, on top of the defaults that every service has.
fn proxy(extras: Option<&Extras>) -> Proxy {
    let given = extras.and_then(|extras| extras.proxy.as_ref()).and_then(Value::as_object);
    let Some(given) = given else { return Proxy::Plain(Plain::default()) };
    let mut shown: Map<String, Value> =
        [("Mode".to_owned(), json!("")), ("MeshGateway".to_owned(), json!({}))]
            .into_iter()
            .collect();
    shown.insert("Expose".to_owned(), json!({}));
    shown.extend(given.clone());
    Proxy::Given(Value::Object(shown))
}

fn connect(extras: Option<&Extras>) -> Value {
    let given = extras.and_then(|extras| extras.connect.as_ref());
    given.cloned().unwrap_or_else(|| json!({}))
}

/// The configured tagged addresses. An instance registered here with an IP address also has that
/// one under the tags for its LAN and WAN address.
fn tagged_addresses(row: &row::Service) -> ServiceAddresses<'_> {
    let mut shown = ServiceAddresses::new();
    if row.origin.is_local()
        && let Ok(ip) = row.address.parse::<IpAddr>()
    {
        let place = || ServiceAddress { address: &row.address, port: row.port };
        let (lan, wan) = match ip {
            IpAddr::V4(_) => ("lan_ipv4", "wan_ipv4"),
            IpAddr::V6(_) => ("lan_ipv6", "wan_ipv6"),
        };
        shown.extend([(lan, place()), (wan, place())]);
    }
    if let Some(extras) = &row.extras {
        let given = extras.tagged_addresses.iter();
        shown.extend(given.map(|(name, place)| {
            (&**name, ServiceAddress { address: &place.address, port: place.port })
        }));
    }
    shown
}
