//! The input of one round of verdicts: the objects of the cluster, and what they are judged with.

use std::{collections::BTreeMap, sync::Arc};

use arcstr::ArcStr;

use rollcall_judge::{incident::Millis, workload::warning::Warning};
use rollcall_monitor::profiles::LabelKeys;

use super::{
    configured, networks,
    node_leases::NodeLease,
    planner::Division,
    pods::Owned,
    services::Service,
    summary::{Key, Machine, Owner},
    targets::Probed,
};
use crate::{agents::Agent, namespaces::Namespaces, service::Shared};

/// How long kubelets and agents get to reach an API server that has come back.
const RECONNECT: Millis = 60_000;

/// All objects at one moment.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) pods: Vec<Arc<Owned>>,
    pub(super) owners: Vec<Arc<Owner>>,
    pub(super) nodes: Vec<Arc<Machine>>,
    pub(super) namespaces: Namespaces,
    /// The labels that reports may give a configured service.
    pub(super) label_keys: LabelKeys,
    pub(super) services: Vec<Arc<Service>>,
    /// Whether the hub does not watch Services, so that `services` is empty whatever the cluster has.
    pub(super) are_services_unknown: bool,
    /// The Services, Ingresses and routes that are probed, or have invalid annotations.
    pub(super) shared: Vec<Arc<Shared>>,
    /// The `shared` objects that are probed, once the work has been divided.
    pub(super) targets: Vec<Probed>,
    pub(super) division: Division,
    /// The configured instances that fail, by id, once the reports have been read.
    pub(super) configured: BTreeMap<ArcStr, configured::Failing>,
    /// The failures of DNS and of the path through Services, once the reports have been read.
    pub(super) network: networks::Failures,
    /// Since when the agent of a node does not answer its peers, once the reports have been read.
    pub(super) silent_nodes: BTreeMap<ArcStr, Millis>,
    /// The answers to the inquiries of the last verdicts, by workload.
    pub(super) warnings: BTreeMap<Key, Warning>,
    pub(super) agents: Vec<Arc<Agent>>,
    pub(super) leases: Vec<Arc<NodeLease>>,
}

/// What the objects are judged with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Context {
    /// How long pods and new targets may take to start.
    pub(super) grace: Millis,
    /// Whether the pods are all there are, so that a controller without any is short of them.
    pub(super) sees_all: bool,
    /// Whether reports may quote other people.
    pub(super) quotes: bool,
    /// When the API server last came back.
    pub(super) outage_ended: Option<Millis>,
    pub(super) now: Millis,
}

impl Context {
    /// Whether the API server has only just returned, so that kubelets and agents may not have reached it yet.
    pub(super) fn is_after_outage(&self) -> bool {
        self.outage_ended.is_some_and(|ended| (self.now - ended).abs() < RECONNECT)
    }
}

/// Whether two lists of summaries are equal. That is quick for the summaries that a cache has kept.
pub(super) fn are_same<'a, T: PartialEq + 'a>(
    last: &[Arc<T>],
    now: impl IntoIterator<Item = &'a Arc<T>, IntoIter: ExactSizeIterator>,
) -> bool {
    let now = now.into_iter();
    last.len() == now.len()
        && last.iter().zip(now).all(|(old, new)| Arc::ptr_eq(old, new) || old == new)
}
