//! What is known of a workload besides its pods: what its controller says, and what holds for the whole cluster.

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::{node::Nodes, warning::Warning};

/// Which rules apply to a workload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Kind {
    #[default]
    Replicas,
    /// A workload whose pods come and go with their nodes.
    PerNode,
    /// A pod without an owner, which has not asked for pages.
    BarePod,
    Job,
    CronJob,
}

/// What the objects around a workload say about who relies on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Demand {
    /// The workload takes requests, or may.
    #[default]
    Requests,
    /// No Service selects it.
    Unexposed,
    /// A revision that takes requests once it has served. An older one takes them until then.
    Successor,
    /// Another workload serves in its place, or its namespace seems to be on its way out.
    None,
}

/// What the controller of a workload says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Controller {
    pub kind: Kind,
    /// How many pods it wants; `None` if only its pods tell.
    pub wanted: Option<usize>,
    /// How many of them are meant to serve, if the others stand by.
    pub active: Option<usize>,
    pub demand: Demand,
    pub created: Millis,
    pub is_deleted: bool,
    pub replica_failure: Option<ReplicaFailure>,
    /// Whether its rollout has exceeded the progress deadline.
    pub is_past_deadline: bool,
    /// The Job, or the newest that has finished.
    pub run: Option<Run>,
    /// The answer to the last [`Evidence::inquiry`](super::Evidence::inquiry).
    pub warning: Option<Warning>,
}

/// The refusal of Kubernetes to create pods, as for an exceeded quota.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaFailure {
    /// When the refusal began.
    pub since: Millis,
    /// The message of Kubernetes, which the cause quotes.
    pub reason: ArcStr,
}

/// A Job that has finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub name: ArcStr,
    pub ended: Millis,
    /// Why it has failed; `None` if it has succeeded.
    pub failure: Option<ArcStr>,
}

/// What holds for all workloads at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    pub nodes: &'a Nodes,
    /// How long pods may take to start, unless they say otherwise.
    pub grace: Millis,
    /// Whether no hub has judged this cluster before.
    pub is_installation: bool,
    /// When the API server last came back.
    pub outage_ended: Option<Millis>,
    pub now: Millis,
}
