//! Selects the rows a read asks for, by its query parameters, and orders them. What the caller may
//! not read is never selected.

use std::sync::Arc;

use rollcall_model::limits::{self, MAX_SELECTORS};
use rollcall_store::{
    CheckRef, Tables, Topic, folded,
    row::{Node, Service},
};

use super::{
    codec::filter_of,
    filter::{Filter, field::Fields},
    shape::{Entry, OwnedCheck, Placed},
};
use crate::{
    auth::{Caller, Level, Resource},
    error::ApiResult,
    request::ApiRequest,
};

/// What a read asks for in its query, in addition to its path.
#[derive(Debug)]
pub(super) struct Choice {
    /// Metadata that nodes must have; all pairs must match.
    meta: Vec<(String, String)>,
    /// Tags that instances must have, in lower case; all must match.
    tags: Vec<String>,
    /// The node to list first.
    near: Option<String>,
    /// Whether another cluster's data is requested. We have none, so nothing matches.
    is_of_peer: bool,
    pub(super) filter: Filter,
    /// The data centre that the objects are shown in.
    pub(super) datacenter: arcstr::ArcStr,
    caller: Caller,
}

impl Choice {
    /// Parses the parameters. An invalid filter is rejected immediately rather than after a
    /// blocking query's wait.
    pub(super) fn of(asked: &ApiRequest, fields: Fields) -> ApiResult<Self> {
        let ApiRequest { app, params, .. } = asked;
        let pair = |text: &str| {
            let (key, value) = text.split_once(':').unwrap_or((text, ""));
            (key.to_owned(), value.to_owned())
        };
        limits::count("`tag` parameters", params.all("tag").count(), MAX_SELECTORS)?;
        limits::count("`node-meta` parameters", params.all("node-meta").count(), MAX_SELECTORS)?;
        let near = params.get("near").filter(|near| !near.is_empty());
        let near = near.map(|near| if near == "_agent" { &*app.view.node_name } else { near });
        Ok(Self {
            filter: filter_of(params, fields)?,
            datacenter: app.view.datacenters.own.clone(),
            caller: asked.caller.clone(),
            meta: params.all("node-meta").map(pair).collect(),
            tags: params.all("tag").map(str::to_lowercase).collect(),
            near: near.map(str::to_owned),
            is_of_peer: params.get("peer").is_some_and(|peer| !peer.is_empty()),
        })
    }

    /// Whether the request selects this node.
    pub(super) fn has_node(&self, node: &Node) -> bool {
        let existing = |(key, value): &(String, String)| {
            let existing = node.meta.as_ref().and_then(|meta| meta.get(key));
            existing.is_some_and(|existing| **existing == **value)
        };
        !self.is_of_peer
            && self.meta.iter().all(existing)
            && self.caller.reads(Resource::Nodes, &node.name)
    }

    /// Whether an instance has all requested tags, ignoring case.
    pub(super) fn has_tags(&self, service: &Service) -> bool {
        if self.tags.is_empty() {
            return true;
        }
        let tags: Vec<_> = service.tags.iter().map(|tag| tag.to_lowercase()).collect();
        self.tags.iter().all(|wanted| tags.contains(wanted))
    }

    /// Whether the request selects from all nodes, without restriction by metadata or filter.
    pub(super) fn is_whole(&self) -> bool {
        self.meta.is_empty()
            && !self.is_of_peer
            && self.filter.is_blank()
            && self.caller.may_all(Level::Read, Resource::Nodes, "")
    }

    /// The topics for a read that shows no nodes: `topic`, and the nodes if it selects by their
    /// metadata.
    pub(super) fn with_nodes(&self, topic: Topic) -> Vec<Topic> {
        if self.meta.is_empty() { vec![topic] } else { vec![topic, Topic::Nodes] }
    }

    /// Moves items on the `near` node to the front and keeps the order otherwise.
    pub(super) fn order<T>(&self, items: &mut [T], node: impl Fn(&T) -> &str) {
        if let Some(near) = &self.near {
            let near = folded(near);
            items.sort_by_key(|item| folded(node(item)) != near);
        }
    }

    /// The instances on selected nodes, each with its node.
    pub(super) fn placed<'a>(
        &self,
        tables: &Tables,
        services: impl Iterator<Item = &'a Service>,
    ) -> Vec<Placed> {
        let placed = |service: &Service| {
            let node = tables.node(&service.node).filter(|node| self.has_node(node))?;
            Some(Placed { node: Arc::clone(node), service: service.clone() })
        };
        services
            .filter(|service| self.caller.reads(Resource::Services, &service.name))
            .filter_map(placed)
            .collect()
    }

    /// The instances on selected nodes, each with its node, its own checks and its node's checks.
    pub(super) fn entries<'a>(
        &self,
        tables: &Tables,
        services: impl Iterator<Item = &'a Service>,
    ) -> Vec<Entry> {
        Entry::all(tables, self.placed(tables, services), |check| Some(check.into()))
    }

    /// The checks on selected nodes, each with the instance it belongs to.
    pub(super) fn checks<'a>(
        &self,
        tables: &Tables,
        checks: impl Iterator<Item = CheckRef<'a>>,
    ) -> Vec<OwnedCheck> {
        let mut selected = Vec::new();
        let mut last: Option<(&str, bool)> = None;
        for check in checks {
            // Consecutive checks are mostly on one node, which is then looked up once.
            let is_asked_for = match last {
                Some((node, is_asked_for)) if *node == *check.node => is_asked_for,
                _ => tables.node(&check.node).is_some_and(|node| self.has_node(node)),
            };
            last = Some((&check.packed.node, is_asked_for));
            if is_asked_for && self.caller.reads_check(check) {
                selected.push(check.into());
            }
        }
        selected
    }
}

/// The instances through which a service mesh reaches a service: its proxies, and its own instances
/// if they support the mesh natively.
pub(super) fn in_mesh<'a>(tables: &'a Tables, name: &'a str) -> impl Iterator<Item = &'a Service> {
    let name = folded(name);
    tables.services().filter(move |service| {
        let Some(extras) = &service.extras else { return false };
        let native = extras.connect.as_ref().and_then(|connect| connect.get("Native"));
        let proxied = extras.proxy.as_ref().and_then(|p| p.get("DestinationServiceName")?.as_str());
        (native == Some(&true.into()) && folded(&service.name) == name)
            || (*extras.kind == *"connect-proxy" && proxied.is_some_and(|of| folded(of) == name))
    })
}
