//! The catalog: nodes and instances, without their health.
//!
//! A registration is written completely or not at all. Its checks keep the given status, by default
//! `critical`. A known node `ID` under another name renames the node.

use std::collections::{BTreeMap, BTreeSet};

use axum::{extract::Path, response::Response};
use serde_json::json;

use rollcall_store::{
    Tables, Topic, folded,
    row::{Node, Service},
};

use super::{
    choice::{Choice, in_mesh},
    codec::json,
    filter::field,
    read::{mark_as_fresh, read},
    shape::{self, Placed},
    wire::OnNode,
};
use crate::{auth::Resource, blocking::Answer, error::ApiResult, request::ApiRequest};

pub(super) mod body;
pub(super) mod kept;
mod write;

pub(super) use write::{deregister, register};

pub(super) async fn datacenters(asked: ApiRequest) -> Response {
    let mut response = json(&asked.params, &asked.app.view.datacenters.names());
    mark_as_fresh(&asked.params, response.headers_mut());
    response
}

/// All services with their tags.
pub(super) async fn services(asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE_NODE)?;
    let topics = [if choice.is_whole() { Topic::Services } else { Topic::Catalog }];
    let gather = |tables: &Tables| choice.placed(tables, tables.services());
    read(&asked, &topics, gather, |rows| {
        let mut services = BTreeMap::<&str, BTreeSet<&str>>::new();
        let is_chosen =
            |row: &&Placed| choice.filter.matches(&shape::service_node(row, &choice.datacenter));
        for row in rows.iter().filter(is_chosen) {
            let tags = services.entry(&row.service.name).or_default();
            tags.extend(row.service.tags.iter().map(|tag| &**tag));
        }
        Answer::json(&asked.params, &services)
    })
    .await
}

/// The instances of a service.
pub(super) async fn service(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE_NODE)?;
    let topics = [Topic::Service(folded(&name).into())];
    let gather = |tables: &Tables| choice.placed(tables, tables.service(&name));
    read(&asked, &topics, gather, |rows| instances(&asked, &choice, rows)).await
}

/// The instances through which a service mesh reaches a service; none for services outside a mesh.
pub(super) async fn connect(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE_NODE)?;
    let gather = |tables: &Tables| choice.placed(tables, in_mesh(tables, &name));
    let shape = |rows| instances(&asked, &choice, rows);
    read(&asked, &[Topic::Catalog], gather, shape).await
}

/// The services behind a mesh gateway, or the ingress gateways of a service. There are no gateways,
/// so the list is always empty.
pub(super) async fn gateways(asked: ApiRequest) -> ApiResult {
    let shape = |()| Answer::json(&asked.params, &json!([])).absent_if(true);
    read(&asked, &[Topic::Catalog], |_| (), shape).await
}

fn instances(asked: &ApiRequest, choice: &Choice, mut rows: Vec<Placed>) -> Answer {
    let is_absent = rows.is_empty();
    rows.retain(|row| choice.has_tags(&row.service));
    if let Err(exceeded) = shape::limit_repetition(&rows) {
        return Answer::refused(&exceeded);
    }
    choice.order(&mut rows, |row| &row.node.name);
    let shown = rows.iter().map(|row| shape::service_node(row, &choice.datacenter));
    let shown: Vec<_> = shown.filter(|row| choice.filter.matches(row)).collect();
    Answer::json(&asked.params, &shown).absent_if(is_absent)
}

pub(super) async fn nodes(asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::NODE)?;
    let gather = |tables: &Tables| {
        let nodes = tables.nodes().filter(|node| choice.has_node(node));
        nodes.cloned().collect::<Vec<_>>()
    };
    read(&asked, &[Topic::Nodes], gather, |mut rows| {
        choice.order(&mut rows, |row| &row.name);
        let nodes = rows.iter().map(|row| shape::node(row, asked.app.datacenter()));
        let nodes: Vec<_> = nodes.filter(|node| choice.filter.matches(node)).collect();
        Answer::json(&asked.params, &nodes)
    })
    .await
}

/// A node with a map of its instances by id.
pub(super) async fn node(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE)?;
    on_node(&asked, &name, json!(null), |node, services| {
        let services = services.iter().map(shape::node_service);
        let services = services.filter(|service| choice.filter.matches(service));
        let services: BTreeMap<_, _> = services.map(|service| (service.id, service)).collect();
        Answer::json(
            &asked.params,
            &OnNode { node: shape::node(node, asked.app.datacenter()), services },
        )
    })
    .await
}

/// A node with a list of its instances.
pub(super) async fn node_services(Path(name): Path<String>, asked: ApiRequest) -> ApiResult {
    let choice = Choice::of(&asked, field::SERVICE)?;
    // Clients read a missing node's services without checking whether there is a node.
    let nothing = json!({ "Node": null, "Services": null });
    on_node(&asked, &name, nothing, |node, services| {
        let services = services.iter().map(shape::node_service);
        let services: Vec<_> = services.filter(|service| choice.filter.matches(service)).collect();
        Answer::json(
            &asked.params,
            &OnNode { node: shape::node(node, asked.app.datacenter()), services },
        )
    })
    .await
}

/// Reads a node, given by name or id, with its instances; `missing` if it does not exist.
async fn on_node(
    asked: &ApiRequest,
    name: &str,
    missing: serde_json::Value,
    shape: impl Fn(&Node, &[Service]) -> Answer,
) -> ApiResult {
    let find = |tables: &Tables| tables.node(name).or_else(|| tables.node_by_id(name)).cloned();
    let found = find(&asked.app.view.catalog().read());
    let topic = Topic::Node(folded(found.as_ref().map_or(name, |node| &node.name)).into());
    // The name may be the id of a node that does not exist yet. Its topic is unknown, so wait for
    // any node.
    let topics = if found.is_some() { vec![topic] } else { vec![topic, Topic::Nodes] };
    let gather = |tables: &Tables| {
        let node = find(tables).filter(|node| asked.caller.reads(Resource::Nodes, &node.name));
        let services = node.iter().flat_map(|node| tables.instances_on(&node.name));
        let services = services.filter(|row| asked.caller.reads(Resource::Services, &row.name));
        let services: Vec<_> = services.cloned().collect();
        (node, services)
    };
    read(asked, &topics, gather, |(node, services)| match node {
        Some(node) => shape(&node, &services),
        None => Answer::json(&asked.params, &missing).absent_if(true),
    })
    .await
}
