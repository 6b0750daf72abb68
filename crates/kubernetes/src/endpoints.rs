//! What the endpoints of a Service say about where its clients' requests go.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt as _;

use super::check;

/// The label of a slice that names its Service.
pub(super) const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// What is kept of an `EndpointSlice`.
#[derive(Debug, PartialEq)]
pub(super) struct Slice {
    pub(super) namespace: String,
    pub(super) service: String,
    /// The endpoints' ports, by the names of the Service's.
    ports: BTreeMap<String, u16>,
    /// The nodes with a ready endpoint.
    pub(super) nodes: BTreeSet<ArcStr>,
    has_ready: bool,
}

impl Slice {
    pub(super) fn of(slice: &EndpointSlice) -> Option<Self> {
        let ports = slice.ports.iter().flatten().filter_map(|port| {
            Some((port.name.clone().unwrap_or_default(), check::port(port.port?)?))
        });
        let all = slice.endpoints.iter();
        let mut ready =
            all.filter(|it| it.conditions.as_ref().and_then(|it| it.ready) != Some(false));
        Some(Self {
            namespace: slice.namespace()?,
            service: slice.labels().get(SERVICE_NAME)?.clone(),
            ports: ports.collect(),
            nodes: ready.clone().filter_map(|it| it.node_name.as_deref().map(Into::into)).collect(),
            has_ready: ready.next().is_some(),
        })
    }
}

/// The port at which endpoints serve the Service's port of this name; ready ones, if they differ.
pub(super) fn port(slices: &[&Slice], name: &str) -> Option<u16> {
    let all = slices.iter().filter_map(|slice| Some((slice.has_ready, *slice.ports.get(name)?)));
    all.max().map(|(_, port)| port)
}
