//! Whether a node is lost, or was meant to go.

use std::collections::HashMap;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{Millis, closed_set};

use super::{
    timing::{LONG_AGO, STEADY},
    verdict::{self, Evidence, Verdict},
};
use crate::quote::quoted;

/// How long a node may call itself not ready. A kubelet that starts does so until it has heard from its runtime.
const KUBELET_START: Millis = 20_000;

/// The longest pause between two nodes that Kubernetes finds lost in one outage.
const NEXT_LOSS: Millis = 30_000;

/// What is kept of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Node {
    pub status: Status,
    pub since: Millis,
    pub mark: Mark,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Status {
    #[default]
    Ready,
    /// The node has not been ready since it was created.
    New,
    /// With kubelet's message.
    NotReady(ArcStr),
    Silent,
}

/// What says that a node is meant to go.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mark {
    #[default]
    None,
    /// The node is cordoned or being deleted. That excuses the node, but not the pods that die with it.
    Cordon,
    /// A taint or a condition announces its removal.
    RemovalTaint,
}

closed_set! {
    #[derive(Default, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub Condition {
        #[default]
        Ready = "ready",
        Joining = "joining",
        Leaving = "leaving",
        Lost = "lost",
        /// Lost long before the hub was installed.
        LongLost = "long_lost",
    }
}

/// What a node means for its pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Ready,
    Joining,
    /// The node is not ready, but may be again in a moment.
    Doubtful,
    Failed,
    Removed,
}

/// The verdict on a node. A successor of the hub reads it: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tracker {
    pub condition: Condition,
    since: Millis,
    /// The mark that it had when it stopped being ready; `None` while it is ready.
    mark: Option<Mark>,
    cause: String,
}

/// The verdicts on all nodes, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nodes(pub HashMap<ArcStr, Tracker, foldhash::fast::RandomState>);

/// What holds for all nodes at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Context {
    /// Whether the API server has only just returned, so that kubelets may not have reached it yet.
    pub is_after_outage: bool,
    pub is_installation: bool,
    pub now: Millis,
}

impl Tracker {
    /// The next verdict on a node. There is no `last` one when it is first seen.
    pub fn judge(last: Option<Self>, node: &Node, context: Context) -> Self {
        let Context { is_after_outage, is_installation, now } = context;
        let last = last.unwrap_or_default();
        let is_lost = matches!(last.condition, Condition::Lost | Condition::LongLost);
        let lasted = (now - node.since).abs();
        let is_joining =
            last.condition == Condition::Joining || (!is_lost && node.status == Status::New);
        let cause = match &node.status {
            Status::Ready if is_lost && lasted < STEADY => return last,
            Status::Ready => return Self { since: node.since.min(now), ..Self::default() },
            _ if is_joining => return Self { condition: Condition::Joining, ..Self::default() },
            _ if is_lost => return last,
            Status::NotReady(message) => {
                format!("its kubelet calls it not ready{}", quoted(message))
            }
            Status::New | Status::Silent => "its kubelet has stopped reporting".to_owned(),
        };
        let may_return = matches!(node.status, Status::NotReady(_)) && lasted < KUBELET_START;
        // A mark that is set after the loss excuses nothing, and neither does one that is taken back.
        let mark = match node.mark {
            Mark::Cordon => last.mark.unwrap_or(Mark::Cordon),
            // A cloud may taint a node a moment after its kubelet has begun to shut down.
            mark @ (Mark::None | Mark::RemovalTaint) => mark,
        };
        let condition = match mark {
            _ if last.condition == Condition::Ready && (may_return || is_after_outage) => {
                Condition::Ready
            }
            Mark::Cordon | Mark::RemovalTaint => Condition::Leaving,
            Mark::None if is_installation && lasted > LONG_AGO => Condition::LongLost,
            Mark::None => Condition::Lost,
        };
        Self { condition, since: node.since.min(now), mark: Some(mark), cause }
    }

    /// Takes over what another hub has told people.
    pub fn adopt(&mut self, told: Self) {
        if self.condition != Condition::Lost || told.condition >= Condition::Lost {
            *self = told;
        }
    }

    /// The verdict in the form of those on workloads.
    pub fn verdict(&self, name: &ArcStr) -> Verdict {
        let condition = match self.condition {
            Condition::Lost => verdict::Condition::Down,
            Condition::LongLost => verdict::Condition::Degraded,
            Condition::Ready | Condition::Joining | Condition::Leaving => {
                return Verdict { since: self.since, ..Verdict::default() };
            }
        };
        let cause = format!("node {name} is lost: {}", self.cause);
        let node = Some(name.clone());
        let evidence = Evidence { cause, node, failing: 1, ..Evidence::default() };
        Verdict { condition, since: self.since, evidence, ..Verdict::default() }
    }
}

impl Nodes {
    /// Whether one has only just been lost. Kubernetes marks a few a second, so it may not have come to others.
    pub fn are_being_lost(&self, now: Millis) -> bool {
        let mut lost = self.0.values().filter(|node| node.condition == Condition::Lost);
        lost.any(|node| (now - node.since).abs() < NEXT_LOSS)
    }

    /// Whether Kubernetes calls a node ready, and the hub does not take it for lost.
    pub fn is_ready(&self, name: &str) -> bool {
        self.effect_of(name) == Effect::Ready
    }

    /// Since when a node is lost, if it is.
    pub fn lost_since(&self, name: &str) -> Option<Millis> {
        self.0.get(name).filter(|node| node.condition == Condition::Lost).map(|node| node.since)
    }

    /// Since when a node that is ready has been so.
    pub(super) fn ready_since(&self, name: &str) -> Millis {
        self.0.get(name).map_or(Millis::MIN, |node| node.since)
    }

    pub(super) fn effect_of(&self, name: &str) -> Effect {
        // Kubernetes takes a minute to delete the pods of a node that has been deleted.
        let Some(node) = self.0.get(name) else { return Effect::Removed };
        match (node.condition, node.mark) {
            (Condition::Ready, None) => Effect::Ready,
            (Condition::Ready, Some(_)) => Effect::Doubtful,
            (Condition::Joining, _) => Effect::Joining,
            (Condition::Leaving, Some(Mark::RemovalTaint)) => Effect::Removed,
            (Condition::Leaving | Condition::Lost | Condition::LongLost, _) => Effect::Failed,
        }
    }
}
