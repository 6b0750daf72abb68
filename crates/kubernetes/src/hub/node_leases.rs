//! Gives every node a Lease, which has the work and the report of its agent. The Node owns it, so it goes with that.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use futures_util::{StreamExt as _, stream};
use k8s_openapi::{
    api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, ResourceExt as _,
    api::{ObjectMeta, Patch, PatchParams, PostParams},
};
use serde_json::json;
use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval, sleep, timeout},
};
use tracing::warn;

use rollcall_judge::workload::node::Status;
use rollcall_model::hash;
use rollcall_monitor::{
    node_report::{self, Flaw, NodeReport},
    notices::{self, Notice},
};
use rollcall_runtime::metrics::kubernetes::{Kubernetes as Metrics, LEASES};

use super::{
    lease::{Contact, TIMEOUT},
    planner::{Plan, Planned},
    summary::Machine,
};
use crate::{
    watch::Cache,
    work::{self, Work},
};

/// The label of these Leases, whose value is the name of the hub.
pub(super) const LABEL: &str = "rollcall.dev/hub";

/// The pause between two rounds, and after one with a failure.
const EVERY: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(10);

/// A write for each node takes this long, in which its kubelet writes twice. The smallest clusters go faster.
const ALL_WRITES: Duration = Duration::from_secs(20);
const MAX_SPACING: Duration = Duration::from_secs(1);

/// Most writes that wait for their answer.
const AT_ONCE: usize = 8;

/// What is kept of such a Lease.
#[derive(Debug, PartialEq)]
pub(super) struct NodeLease {
    pub(super) node: ArcStr,
    pub(super) report: Option<Result<NodeReport, Flaw>>,
    pub(super) notices: Vec<Notice>,
    /// A hash of the text of its work.
    work: Option<u64>,
    /// The [`Work::share`] of that work.
    pub(super) share: u64,
}

/// Makes the Leases agree with the plan, while this replica leads.
pub(super) struct Writer<'a> {
    pub(super) client: &'a Client,
    pub(super) hub: &'a str,
    pub(super) prefix: &'a str,
    pub(super) metrics: &'a Metrics,
    pub(super) contact: watch::Receiver<Contact>,
    pub(super) nodes: watch::Receiver<Cache<Machine>>,
    pub(super) leases: watch::Receiver<Cache<NodeLease>>,
    pub(super) plan: watch::Receiver<Plan>,
}

/// The work that a node's Lease lacks.
struct Change {
    work: ArcStr,
    has_lease: bool,
    /// Whether it differs in more than the peers.
    has_other_share: bool,
}

/// A node whose Lease was behind the plan when a round began.
struct Due {
    node: Arc<Machine>,
    has_other_share: bool,
}

/// Why a Lease has not been written.
enum WriteError {
    /// The API server does not answer.
    Timeout,
    Failed(kube::Error),
}

impl NodeLease {
    pub(super) fn of(lease: &Lease, prefix: &str) -> Option<Self> {
        let text = lease.annotations().get(work::ANNOTATION);
        let work = text.and_then(|text| Work::unpack(text).ok()).unwrap_or_default();
        let notices = lease.annotations().get(notices::ANNOTATION);
        let notices = notices.filter(|text| text.len() <= notices::MAX_SIZE);
        Some(Self {
            notices: notices.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default(),
            node: lease.metadata.name.as_deref()?.strip_prefix(prefix)?.into(),
            report: lease
                .annotations()
                .get(node_report::ANNOTATION)
                .map(|text| NodeReport::parse(text)),
            work: text.map(|text| hash::check(text, "")),
            share: work.share(),
        })
    }
}

impl Writer<'_> {
    /// Never returns.
    pub(super) async fn run(self) {
        loop {
            let failure = self.round().await;
            // The watch of the Leases sets the same metric while it is refused itself.
            let (is_watched, _) = self.leases.borrow().state();
            if is_watched {
                let is_refused = failure.as_ref().and_then(WriteError::status) == Some(403);
                self.metrics.set_forbidden(LEASES, is_refused);
            }
            if let Some(failure) = &failure {
                let error = failure.message();
                warn!(error, "Cannot write the Lease of a node; will retry");
            }
            sleep(if failure.is_some() { RETRY } else { EVERY }).await;
        }
    }

    /// Writes each Lease that differs from the plan. Returns the failure that has ended that early, or else the last.
    async fn round(&self) -> Option<WriteError> {
        let mut nodes = self.nodes.borrow().list().unwrap_or_default();
        // The agent of a silent node could not read its Lease.
        nodes.retain(|machine| machine.node.status != Status::Silent);
        let mut pace = interval(spacing(nodes.len()));
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let due = |node: Arc<Machine>| {
            let Change { has_other_share, .. } = self.change(&node.name)?;
            Some(Due { node, has_other_share })
        };
        let mut due: Vec<_> = nodes.into_iter().filter_map(due).collect();
        // New shares go first, since verdicts wait for them.
        due.sort_by_key(|due| !due.has_other_share);
        let ticks = stream::poll_fn(move |context| pace.poll_tick(context).map(Some));
        let write = |(Due { node, .. }, _): (Due, _)| async move {
            // The plan may have changed again meanwhile.
            self.write(&node, self.change(&node.name)?).await.err()
        };
        let mut writes = stream::iter(due).zip(ticks).map(write).buffer_unordered(AT_ONCE).boxed();
        let mut last = None;
        while let Some(outcome) = writes.next().await {
            let Some(failure) = outcome else { continue };
            match failure.status() {
                // The watch of the Leases is behind.
                Some(404 | 409) => {}
                // Without the permission, or without an answer, the other writes would fail too.
                Some(403) | None => return Some(failure),
                Some(_) => last = Some(failure),
            }
        }
        last
    }

    /// `None` if the node's Lease has its work, or this replica cannot tell or may not write.
    fn change(&self, node: &str) -> Option<Change> {
        if !self.contact.borrow().holds_lease() {
            return None;
        }
        let Planned { text: work, share } = self.plan.borrow().get(node)?.clone();
        let leases = self.leases.borrow();
        let (is_watched, _) = leases.state();
        if !is_watched {
            return None;
        }
        let namespace = self.client.default_namespace();
        let lease = leases.objects.as_ref()?.get(&format!("{namespace}/{}{node}", self.prefix));
        let differs = lease.and_then(|lease| lease.work) != Some(hash::check(&work, ""));
        let has_other_share = lease.is_none_or(|lease| lease.share != share);
        differs.then_some(Change { work, has_lease: lease.is_some(), has_other_share })
    }

    async fn write(&self, node: &Machine, change: Change) -> Result<(), WriteError> {
        let api = Api::<Lease>::default_namespaced(self.client.clone());
        let name = format!("{}{}", self.prefix, node.name);
        let annotations = [(work::ANNOTATION.to_owned(), change.work.to_string())].into();
        let metadata = ObjectMeta { annotations: Some(annotations), ..ObjectMeta::default() };
        let writing = async {
            if change.has_lease {
                let patch = Patch::Merge(json!({ "metadata": metadata }));
                return api.patch(&name, &PatchParams::default(), &patch).await;
            }
            let metadata = ObjectMeta {
                name: Some(name.clone()),
                labels: Some([(LABEL.to_owned(), self.hub.to_owned())].into()),
                owner_references: Some(vec![owner(node)]),
                ..metadata
            };
            api.create(&PostParams::default(), &Lease { metadata, spec: None }).await
        };
        let answer = timeout(TIMEOUT, Box::pin(writing)).await.map_err(|_| WriteError::Timeout)?;
        answer.map(drop).map_err(WriteError::Failed)
    }
}

impl WriteError {
    /// The status with which the API server has answered, if it has.
    fn status(&self) -> Option<u16> {
        let Self::Failed(kube::Error::Api(status)) = self else { return None };
        Some(status.code)
    }

    fn message(&self) -> Option<String> {
        match self {
            Self::Timeout => None,
            Self::Failed(error) => Some(error.to_string()),
        }
    }
}

/// The time between two writes, with so many nodes.
fn spacing(nodes: usize) -> Duration {
    (ALL_WRITES / u32::try_from(nodes).unwrap_or(u32::MAX).max(1)).min(MAX_SPACING)
}

fn owner(node: &Machine) -> OwnerReference {
    OwnerReference {
        api_version: "v1".to_owned(),
        kind: "Node".to_owned(),
        name: node.name.to_string(),
        uid: node.uid.to_string(),
        ..OwnerReference::default()
    }
}
