//! Operations on nodes, instances and checks within a transaction.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use rollcall_definition::{Time, mesh, validate_meta};
use rollcall_model::verbatim;
use rollcall_monitor::checks::discovered::refuse_source;
use rollcall_store::{
    Index, Key, Row, Tables, Tx, folded,
    row::{self, CheckShape, Extras, Node, Origin, Service, ServiceShape, TaggedAddress, Weights},
};

use crate::{
    auth::{Caller, Denied, Level, Resource},
    consul::catalog::{body::Definition, kept},
    view::DaemonView,
};

/// An operation on a node.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct NodeOp {
    pub(super) verb: String,
    node: NodeBody,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NodeBody {
    #[serde(rename = "ID")]
    id: ArcStr,
    node: ArcStr,
    address: ArcStr,
    tagged_addresses: Option<row::Map>,
    meta: Option<row::Map>,
    modify_index: Index,
}

/// An operation on an instance.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct ServiceOp {
    pub(super) verb: String,
    node: ArcStr,
    service: ServiceBody,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ServiceBody {
    #[serde(rename = "ID")]
    id: ArcStr,
    service: ArcStr,
    tags: Vec<ArcStr>,
    address: ArcStr,
    port: u16,
    tagged_addresses: BTreeMap<ArcStr, Address>,
    meta: row::Map,
    weights: Option<Weighed>,
    enable_tag_override: bool,
    kind: ArcStr,
    socket_path: ArcStr,
    #[serde(deserialize_with = "mesh::proxy")]
    proxy: Option<Value>,
    #[serde(deserialize_with = "mesh::connect")]
    connect: Option<Value>,
    #[serde(deserialize_with = "mesh::locality")]
    locality: Option<Value>,
    modify_index: Index,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Address {
    address: ArcStr,
    port: u16,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Weighed {
    passing: u32,
    warning: u32,
}

/// An operation on a check.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct CheckOp {
    pub(super) verb: String,
    check: CheckBody,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct CheckBody {
    node: ArcStr,
    #[serde(rename = "CheckID")]
    check_id: ArcStr,
    name: ArcStr,
    status: String,
    notes: ArcStr,
    output: ArcStr,
    #[serde(rename = "ServiceID")]
    service_id: ArcStr,
    #[serde(rename = "Type")]
    kind: ArcStr,
    interval: ArcStr,
    timeout: ArcStr,
    definition: Definition,
    modify_index: Index,
}

/// The row to operate on: its description in errors, its key, and the index the client knows.
struct Target {
    called: String,
    key: Key,
    index: Index,
    /// Whether the agent is responsible for it, so that it is not deleted.
    is_kept: bool,
}

/// Applies a verb to a row and returns the resulting row, if there is one.
fn act(
    tx: &mut Tx<'_>,
    (kind, verb): (&str, &str),
    Target { called, key, index, is_kept }: Target,
    make: impl FnOnce(&Tx<'_>) -> Result<Row, String>,
) -> Result<Option<Row>, String> {
    let before = tx.row(&key);
    let at = before.as_ref().map_or(0, |row| row.stamp().modify);
    match verb {
        "get" if before.is_none() => return Err(format!("{called} doesn't exist")),
        "cas" if at != index => return Err(format!("failed to set {called}, index is stale")),
        "delete-cas" if before.is_none() || at != index => {
            return Err(format!("failed to delete {called}, index is stale"));
        }
        "get" => {}
        "set" | "cas" => {
            let row = make(tx)?;
            tx.put_limited(row).map_err(|exceeded| exceeded.to_string())?;
        }
        "delete" | "delete-cas" => {
            if !is_kept {
                tx.delete(key);
            }
            return Ok(None);
        }
        _ => return Err(format!("unknown {kind} verb {verb:?}")),
    }
    Ok(tx.row(&key))
}

/// The permission that a verb takes.
fn level(verb: &str) -> Level {
    if verb == "get" { Level::Read } else { Level::Write }
}

impl NodeOp {
    /// Requires the permission on the node with this name, and on the one with this id.
    pub(super) fn require(&self, caller: &Caller, tables: &Tables) -> Result<(), Denied> {
        let named = Some(&self.node.node).filter(|name| !name.is_empty());
        let known = tables.node_by_id(&self.node.id).map(|node| &node.name);
        let require = |name: &ArcStr| caller.require(level(&self.verb), Resource::Nodes, name);
        named.into_iter().chain(known).try_for_each(require)
    }

    /// Applies the operation. Returns the resulting node, or why the operation failed.
    pub(super) fn apply(&self, tx: &mut Tx<'_>, own: &str) -> Result<Option<Value>, String> {
        let body = &self.node;
        let known = tx.node_by_id(&body.id).map(|node| node.name.clone());
        let given = Some(body.node.clone()).filter(|name| !name.is_empty());
        let name = given
            .or_else(|| known.clone())
            .filter(|name| !name.is_empty())
            .ok_or("Must provide node")?;
        let called = format!("node {name:?}");
        let key = Key::Node(name.clone());
        let existing = kept::node(tx, own, &name);
        let target = Target { called, key, index: body.modify_index, is_kept: existing.is_some() };
        let row = act(tx, ("Node", &self.verb), target, |_| {
            if let Some(existing) = existing {
                return Ok(Row::Node(existing));
            }
            if known.is_some_and(|known| folded(&known) == folded(own)) {
                let id = &body.id;
                return Err(format!(
                    "Node ID {id} for node {name:?} aliases existing node {own:?}"
                ));
            }
            if body.address.is_empty() {
                return Err("Must provide address".to_owned());
            }
            if !body.id.is_empty() && uuid::Uuid::try_parse(&body.id).is_err() {
                return Err(format!("Bad node ID: {:?} is not a UUID", body.id));
            }
            Ok(Row::from(Node {
                name,
                id: body.id.to_lowercase().into(),
                address: body.address.clone(),
                tagged_addresses: body.tagged_addresses.clone(),
                meta: body.meta.clone(),
                ..Node::default()
            }))
        })?;
        Ok(row
            .and_then(|row| if let Row::Node(node) = row { Some(show_node(&node)) } else { None }))
    }
}

fn show_node(node: &Node) -> Value {
    json!({
        "ID": node.id,
        "Node": node.name,
        "Address": node.address,
        "TaggedAddresses": node.tagged_addresses,
        "Meta": node.meta,
        "CreateIndex": node.stamp.create,
        "ModifyIndex": node.stamp.modify,
    })
}

impl ServiceOp {
    fn id(&self) -> &ArcStr {
        if self.service.id.is_empty() { &self.service.service } else { &self.service.id }
    }

    /// Requires the permission on the instance that has the id now.
    pub(super) fn require(&self, caller: &Caller, tables: &Tables) -> Result<(), Denied> {
        caller.require_instance(level(&self.verb), tables, &self.node, self.id())
    }

    /// Applies the operation. Returns the resulting instance, or why the operation failed.
    pub(super) fn apply(&self, tx: &mut Tx<'_>, own: &str) -> Result<Option<Value>, String> {
        let body = &self.service;
        let id = self.id();
        if self.node.is_empty() || id.is_empty() {
            return Err("Must provide node and service ID".to_owned());
        }
        let called = format!("service {id:?} on node {:?}", self.node);
        let key = Key::Service(self.node.clone(), id.clone());
        let existing = kept::service(tx, own, &self.node, id);
        let target = Target { called, key, index: body.modify_index, is_kept: existing.is_some() };
        let row = act(tx, ("Service", &self.verb), target, |tx| match existing {
            Some(existing) => Ok(kept::tagged(&existing, body.tags.as_slice().into()).into()),
            None => self.row(tx, id),
        })?;
        Ok(row.and_then(|row| {
            if let Row::Service(service) = row { Some(show_service(&service)) } else { None }
        }))
    }

    /// The row to write.
    fn row(&self, tx: &Tx<'_>, id: &ArcStr) -> Result<Row, String> {
        let body = &self.service;
        let node = tx.node(&self.node).ok_or("Missing node registration")?;
        if body.service.is_empty() {
            return Err("Must provide service name with ID".to_owned());
        }
        let keys = body.meta.iter().map(|(key, _)| key);
        validate_meta(&body.meta).and_then(|()| refuse_source(keys)).map_err(|text| {
            format!("Invalid Service Meta for node {} and serviceID {id}: {text}", node.name)
        })?;
        let place = |at: &Address| TaggedAddress { address: at.address.clone(), port: at.port };
        let places = body.tagged_addresses.iter();
        let extras = Extras {
            tagged_addresses: places.map(|(kind, at)| (kind.clone(), place(at))).collect(),
            kind: body.kind.clone(),
            socket_path: body.socket_path.clone(),
            proxy: body.proxy.clone(),
            connect: body.connect.as_ref().and_then(mesh::shown),
            locality: body.locality.clone(),
            enable_tag_override: body.enable_tag_override,
            is_sidecar: false,
            token: 0,
        };
        // Go's client sends zeros for weights that are not set.
        let weights = body.weights.filter(|weights| weights.passing > 0);
        let weights = weights.map(|w| Weights { passing: w.passing, warning: w.warning });
        let shape = ServiceShape {
            extras: (extras != Extras::default()).then(|| Box::new(extras)),
            node: node.name.clone(),
            name: body.service.clone(),
            tags: body.tags.as_slice().into(),
            weights: weights.unwrap_or_default(),
            origin: Origin::Catalog,
        };
        Ok(Row::from(Service {
            id: id.clone(),
            address: body.address.as_str().into(),
            port: body.port,
            meta: body.meta.clone().into(),
            shape: shape.into(),
            ..Service::default()
        }))
    }
}

fn show_service(service: &Service) -> Value {
    let none = Extras::default();
    let extras = service.extras.as_deref().unwrap_or(&none);
    let place = |at: &TaggedAddress| json!({ "Address": at.address.as_str(), "Port": at.port });
    let places: Map<String, Value> =
        extras.tagged_addresses.iter().map(|(kind, at)| (kind.to_string(), place(at))).collect();
    let mut shown = json!({
        "ID": service.id,
        "Service": service.name,
        "Tags": service.tags,
        "Address": service.address.as_str(),
        "Meta": service.meta,
        "Port": service.port,
        "Weights": { "Passing": service.weights.passing, "Warning": service.weights.warning },
        "EnableTagOverride": extras.enable_tag_override,
        "Proxy": extras.proxy.clone()
            .unwrap_or_else(|| json!({ "Mode": "", "MeshGateway": {}, "Expose": {} })),
        "Connect": extras.connect.clone().unwrap_or_else(|| json!({})),
        "PeerName": "",
        "CreateIndex": service.stamp.create,
        "ModifyIndex": service.stamp.modify,
    });
    if !places.is_empty() {
        shown["TaggedAddresses"] = places.into();
    }
    for (name, text) in [("Kind", &extras.kind), ("SocketPath", &extras.socket_path)] {
        if !text.is_empty() {
            shown[name] = json!(text);
        }
    }
    shown
}

impl CheckOp {
    fn id(&self) -> &ArcStr {
        if self.check.check_id.is_empty() { &self.check.name } else { &self.check.check_id }
    }

    /// Requires the permission on the check that has the id now.
    pub(super) fn require(&self, caller: &Caller, tables: &Tables) -> Result<(), Denied> {
        caller.require_check(level(&self.verb), tables, &self.check.node, self.id())
    }

    /// After the operation, rejects a check that a cluster would have to probe, but cannot.
    pub(super) fn admit(&self, view: &DaemonView, tables: &Tables) -> Result<(), String> {
        if self.verb == "get" {
            return Ok(());
        }
        view.admit(tables, &self.check.node, self.id()).map_err(|why| why.to_string())
    }

    /// Applies the operation. Returns the resulting check, or why the operation failed.
    pub(super) fn apply(&self, tx: &mut Tx<'_>, own: &str) -> Result<Option<Value>, String> {
        let body = &self.check;
        let id = self.id();
        if body.node.is_empty() || id.is_empty() {
            return Err("Must provide node and check ID".to_owned());
        }
        let called = format!("check {id:?} on node {:?}", body.node);
        let key = Key::Check(body.node.clone(), id.clone());
        let existing = kept::check(tx, own, &body.node, id);
        let target = Target { called, key, index: body.modify_index, is_kept: existing.is_some() };
        let row = act(tx, ("Check", &self.verb), target, |tx| match existing {
            Some(existing) => Ok(existing.into()),
            None => body.row(tx, id),
        })?;
        let Some(Row::Check(check)) = row else { return Ok(None) };
        Ok(Some(show_check(&check, tx.instance(&check.node, &check.service))))
    }
}

impl CheckBody {
    /// The row to write.
    fn row(&self, tx: &Tx<'_>, id: &ArcStr) -> Result<Row, String> {
        let node = tx.node(&self.node).ok_or("Missing node registration")?;
        if !self.service_id.is_empty() && tx.instance(&self.node, &self.service_id).is_none() {
            return Err("Missing service registration".to_owned());
        }
        let or = |given: &ArcStr, defined: Time| {
            let is_missing = given.is_empty() && !defined.is_zero();
            if is_missing { defined.to_string().into() } else { given.clone() }
        };
        let kind = Some(self.kind.clone()).filter(|kind| !kind.is_empty());
        let shape = CheckShape {
            node: node.name.clone(),
            name: self.name.clone(),
            notes: self.notes.clone(),
            kind: kind.unwrap_or_else(|| self.definition.kind().into()),
            interval: or(&self.interval, self.definition.interval),
            timeout: or(&self.timeout, self.definition.timeout),
            ..CheckShape::default()
        };
        let (shape, status) = shape.with_status(&self.status);
        let before = tx.check(&self.node, id);
        let before = before.filter(|row| (row.status, row.own_word()) == (status, &*shape.word));
        let since = before.map_or_else(|| tx.now().millis(), |row| row.since);
        Ok(Row::from(row::Check {
            id: id.clone(),
            service: self.service_id.clone(),
            status,
            since,
            output: self.output.clone(),
            shape: shape.into(),
            definition: self.definition.text().into(),
            ..row::Check::default()
        }))
    }
}

fn show_check(check: &row::Check, service: Option<&Service>) -> Value {
    // Like Consul, hide the definitions of checks registered here.
    let shown = Some(&*check.definition).filter(|_| !check.origin.is_local());
    let definition = shown.and_then(|text| verbatim::parse(text).ok());
    json!({
        "Node": check.node,
        "CheckID": check.id,
        "Name": check.name,
        "Status": check.status(),
        "Notes": check.notes,
        "Output": check.output,
        "ServiceID": check.service,
        "ServiceName": service.map_or("", |service| &service.name),
        "ServiceTags": service.map_or(&[][..], |service| &service.tags),
        "Type": check.kind,
        "Interval": check.interval,
        "Timeout": check.timeout,
        "ExposedPort": 0,
        "Definition": definition.unwrap_or_else(|| json!({})),
        "CreateIndex": check.stamp.create,
        "ModifyIndex": check.stamp.modify,
    })
}
