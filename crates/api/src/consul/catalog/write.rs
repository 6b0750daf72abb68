//! Catalog writes: nodes, instances and checks that others are responsible for.
//!
//! For our own node the agent is responsible. What is registered with it cannot be changed or
//! removed here, except for the tags of instances with `EnableTagOverride`, and entries it does not
//! know are removed by its next sweep.

use std::{net::IpAddr, sync::Arc};

use arcstr::ArcStr;
use axum::body::Bytes;
use serde_json::Value;

use rollcall_definition::{mesh, validate_meta};
use rollcall_monitor::checks::discovered::refuse_source;
use rollcall_store::{
    Key, Tables, Tx,
    etcd::{Fence, Removal},
    folded,
    row::{
        Check, CheckShape, Extras, Map, Node, Origin, Service, ServiceShape, TaggedAddress, Weights,
    },
};

use super::{
    body::{self, Deregistration, Registration},
    kept,
};
use crate::{
    auth::{Caller, Denied, Level, Resource},
    consul::codec::{decode, json},
    error::{ApiError, ApiResult},
    request::ApiRequest,
    state::App,
};

pub(in crate::consul) async fn register(asked: ApiRequest, body: Bytes) -> ApiResult {
    let app = &*asked.app;
    let registration: Registration =
        app.unknown_keys.decode(&body).map_err(|error| ApiError::bad(error.to_string()))?;
    validate_datacenter(app, &registration.datacenter)?;
    let registration = validated(registration)?;
    let own = &app.view.node_name;
    let written = app.view.catalog().transact(|tx| {
        require_to_register(&asked.caller, tx, &registration)?;
        put(tx, own, &registration)?;
        for check in &registration.checks {
            app.view.admit(tx, &registration.node, &check.id)?;
        }
        Ok::<_, ApiError>(())
    });
    written.await?;
    Ok(json(&asked.params, &true))
}

pub(in crate::consul) async fn deregister(asked: ApiRequest, body: Bytes) -> ApiResult {
    let app = &*asked.app;
    let wanted: Deregistration = decode(&body)?;
    validate_datacenter(app, &wanted.datacenter)?;
    if wanted.node.is_empty() {
        return Err(refused("Must provide node"));
    }
    let own = &app.view.node_name;
    let remove = |tx: &mut Tx<'_>| {
        require_to_deregister(&asked.caller, tx, &wanted)?;
        if let Some(key) = removable(tx, own, &wanted) {
            tx.delete(key);
        }
        Ok::<_, ApiError>(())
    };
    let catalog = app.view.catalog();
    if wanted.service_id.is_empty() && wanted.check_id.is_empty() {
        let removal = Removal::Node(wanted.node.as_str().into());
        catalog.transact_removal(&removal, &Fence::default(), remove).await?;
    } else {
        catalog.transact(remove).await?;
    }
    Ok(json(&asked.params, &true))
}

/// Requires write on what a registration names, even where it would change nothing. The node of an
/// instance or check only takes that if it changes.
fn require_to_register(
    caller: &Caller,
    tables: &Tables,
    given: &Registration,
) -> Result<(), Denied> {
    let Registration { node, service, checks, .. } = given;
    if let Some(service) = service {
        caller.require(Level::Write, Resource::Services, &service.name)?;
        caller.require_instance(Level::Write, tables, node, &service.id)?;
    } else if checks.is_empty() {
        caller.require(Level::Write, Resource::Nodes, node)?;
    }
    checks.iter().try_for_each(|check| caller.require_check(Level::Write, tables, node, &check.id))
}

fn require_to_deregister(
    caller: &Caller,
    tables: &Tables,
    wanted: &Deregistration,
) -> Result<(), Denied> {
    match (&*wanted.service_id, &*wanted.check_id) {
        ("", "") => caller.require(Level::Write, Resource::Nodes, &wanted.node),
        ("", id) => caller.require_check(Level::Write, tables, &wanted.node, id),
        (id, _) => caller.require_instance(Level::Write, tables, &wanted.node, id),
    }
}

/// Consul answers every rejected catalog write with 500.
fn refused(text: impl Into<String>) -> ApiError {
    ApiError::internal(text)
}

fn validate_datacenter(app: &App, datacenter: &str) -> ApiResult<()> {
    let is_ours = datacenter.is_empty() || datacenter == app.datacenter();
    if is_ours { Ok(()) } else { Err(refused("No path to datacenter")) }
}

/// Validates a registration and fills in its defaults.
fn validated(mut registration: Registration) -> ApiResult<Registration> {
    if registration.node.is_empty() {
        return Err(refused("Must provide node"));
    }
    if registration.address.is_empty() && !registration.skip_node_update {
        return Err(refused("Must provide address if SkipNodeUpdate is not set"));
    }
    let id = &registration.id;
    if !id.is_empty() && uuid::Uuid::try_parse(id).is_err() {
        return Err(refused(format!("Bad node ID: {id:?} is not a UUID")));
    }
    registration.service.take_if(|service| service.id.is_empty() && service.name.is_empty());
    if let Some(service) = &mut registration.service {
        if service.name.is_empty() {
            let text = "Must provide service name (Service.Service) when service ID is provided";
            return Err(refused(text));
        }
        if service.id.is_empty() {
            service.id.clone_from(&service.name);
        }
        if service.address.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
            return Err(refused("Invalid service address"));
        }
    }
    registration.checks.extend(registration.check.take());
    for check in &mut registration.checks {
        if check.id.is_empty() {
            check.id.clone_from(&check.name);
        }
        if check.id.is_empty() {
            return Err(refused("Must provide a check's CheckID or Name"));
        }
    }
    Ok(registration)
}

fn put(tx: &mut Tx<'_>, own: &str, registration: &Registration) -> ApiResult<()> {
    let Registration { service, checks, .. } = registration;
    let name = put_node(tx, own, registration)?;
    if let Some(service) = service {
        put_service(tx, own, &name, service)?;
    }
    for check in checks {
        if !check.node.is_empty() && folded(&check.node) != folded(&name) {
            let text = format!("check node {:?} does not match node {name:?}", check.node);
            return Err(refused(text));
        }
        put_check(tx, own, &name, check)?;
    }
    Ok(())
}

/// Writes a node and returns its name as stored. An existing node is left unchanged if it is ours
/// or if `SkipNodeUpdate` is set. As in Consul, a missing one is created even then, without an
/// address.
fn put_node(tx: &mut Tx<'_>, own: &str, registration: &Registration) -> ApiResult<ArcStr> {
    let Registration { id, node: name, address, .. } = registration;
    let existing = tx.node(name).cloned();
    if let Some(existing) = &existing
        && (registration.skip_node_update || folded(name) == folded(own))
    {
        return Ok(existing.name.clone());
    }
    // The same id under another name: the node has been renamed.
    let namesake = tx.node_by_id(id).filter(|node| folded(&node.name) != folded(name)).cloned();
    if let Some(namesake) = namesake {
        if folded(&namesake.name) == folded(own) {
            let text = format!("Node ID {id} for node {name:?} aliases existing node {own:?}");
            return Err(refused(text));
        }
        tx.delete(Key::Node(namesake.name.clone()));
    }
    let name = existing.map_or_else(|| name.as_str().into(), |existing| existing.name.clone());
    let tagged = registration.tagged_addresses.as_ref();
    tx.put_limited(Node {
        name: name.clone(),
        id: id.to_lowercase().into(),
        address: address.as_str().into(),
        tagged_addresses: tagged.map(|tagged| tagged.iter().map(address_of).collect()),
        meta: registration.node_meta.as_ref().map(map),
        ..Node::default()
    })?;
    Ok(name)
}

/// A tagged address: either a string or an object that contains one.
fn address_of((name, address): (&String, &Value)) -> (ArcStr, ArcStr) {
    let existing = address.as_object().and_then(|object| {
        object.iter().find(|(key, _)| key.eq_ignore_ascii_case("address")).map(|(_, value)| value)
    });
    let address = existing.unwrap_or(address).as_str().unwrap_or_default();
    (name.as_str().into(), address.into())
}

fn map(given: &std::collections::BTreeMap<String, String>) -> Map {
    given.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect()
}

/// Writes an instance. If the agent is responsible for it, only its tags can change, and only with
/// `EnableTagOverride`.
fn put_service(tx: &mut Tx<'_>, own: &str, node: &ArcStr, given: &body::Service) -> ApiResult<()> {
    let tags: Arc<[ArcStr]> = given.tags.iter().map(|tag| tag.as_str().into()).collect();
    if let Some(existing) = kept::service(tx, own, node, &given.id) {
        tx.put_limited(kept::tagged(&existing, tags))?;
        return Ok(());
    }
    validate_meta(&given.meta).and_then(|()| refuse_source(given.meta.keys())).map_err(|text| {
        let id = &given.id;
        refused(format!("Invalid Service Meta for node {node} and serviceID {id}: {text}"))
    })?;
    let places = given.tagged_addresses.iter().map(|(name, place)| {
        let address = place.address.as_str().into();
        (name.as_str().into(), TaggedAddress { address, port: place.port })
    });
    let extras = Extras {
        tagged_addresses: places.collect(),
        kind: given.kind.as_str().into(),
        socket_path: given.socket_path.as_str().into(),
        proxy: something(given.proxy.as_ref()),
        connect: given.connect.as_ref().and_then(mesh::shown),
        locality: given.locality.clone(),
        enable_tag_override: given.enable_tag_override,
        is_sidecar: false,
        token: 0,
    };
    // Go's client sends zeros for weights that are not set.
    let weights = given.weights.as_ref().filter(|weights| weights.passing > 0);
    let shape = ServiceShape {
        extras: (extras != Extras::default()).then(|| Box::new(extras)),
        node: node.clone(),
        name: given.name.as_str().into(),
        tags,
        weights: weights.map_or_else(Weights::default, |weights| Weights {
            passing: weights.passing,
            warning: weights.warning,
        }),
        origin: Origin::Catalog,
    };
    tx.put_limited(Service {
        id: given.id.as_str().into(),
        address: given.address.as_str().into(),
        port: given.port,
        meta: map(&given.meta).into(),
        shape: shape.into(),
        ..Service::default()
    })?;
    Ok(())
}

fn something(given: Option<&Value>) -> Option<Value> {
    given.filter(|value| value.as_object().is_some_and(|object| !object.is_empty())).cloned()
}

fn put_check(tx: &mut Tx<'_>, own: &str, node: &ArcStr, given: &body::Check) -> ApiResult<()> {
    if kept::check(tx, own, node, &given.id).is_some() {
        return Ok(());
    }
    if !given.service_id.is_empty() && tx.instance(node, &given.service_id).is_none() {
        return Err(refused("Missing service registration"));
    }
    let definition = given.definition.as_ref();
    let kind = definition.map(body::Definition::kind).filter(|kind| !kind.is_empty());
    let shape = CheckShape {
        node: node.clone(),
        name: given.name.as_str().into(),
        notes: given.notes.as_str().into(),
        kind: kind.unwrap_or(&given.kind).into(),
        interval: given.interval.as_str().into(),
        timeout: given.timeout.as_str().into(),
        origin: Origin::Catalog,
        ..CheckShape::default()
    };
    let (shape, status) = shape.with_status(&given.status);
    let text: ArcStr = definition.map(body::Definition::text).unwrap_or_default().into();
    let existing = tx.check(node, &given.id);
    // A shared check that is registered again keeps the status that the daemons have found.
    let is_probed = |row: &&Check| row.origin == Origin::Catalog && !row.run.is_empty();
    if let Some(row) = existing.as_ref().filter(is_probed)
        && (&row.definition, &*row.service) == (&text, &*given.service_id)
    {
        let shape = CheckShape { run: row.run.clone(), word: row.word.clone(), ..shape };
        tx.put_limited(Check { shape: shape.into(), ..row.clone() })?;
        return Ok(());
    }
    let existing = existing
        .filter(|existing| (existing.status, existing.own_word()) == (status, &*shape.word));
    let since = existing.map_or_else(|| tx.now().millis(), |existing| existing.since);
    tx.put_limited(Check {
        id: given.id.as_str().into(),
        service: given.service_id.as_str().into(),
        status,
        judged: true,
        since,
        output: given.output.as_str().into(),
        definition: text,
        shape: shape.into(),
        ..Check::default()
    })?;
    Ok(())
}

/// The row to delete; `None` if there is none or the agent would restore it.
fn removable(tables: &Tables, own: &str, wanted: &Deregistration) -> Option<Key> {
    let Deregistration { node, service_id, check_id, .. } = wanted;
    let name = tables.node(node)?.name.clone();
    match (&**service_id, &**check_id) {
        ("", "") => (folded(node) != folded(own)).then_some(Key::Node(name)),
        ("", id) => {
            let existing = kept::check(tables, own, node, id);
            existing.is_none().then(|| Key::Check(name, id.into()))
        }
        (id, _) => {
            let existing = kept::service(tables, own, node, id);
            existing.is_none().then(|| Key::Service(name, id.into()))
        }
    }
}
