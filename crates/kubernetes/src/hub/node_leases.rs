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
    /// A hash of its work, and the [`Work::share`] of that.
    work: Option<u64>,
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

impl NodeLease {
    pub(super) fn of(lease: &Lease, prefix: &str) -> Option<Self> {
        let text = lease.annotations().get(work::ANNOTATION);
        let work = text.and_then(|it| Work::unpack(it).ok()).unwrap_or_default();
        let notices = lease.annotations().get(notices::ANNOTATION);
        let notices = notices.filter(|it| it.len() <= notices::MAX_SIZE);
        Some(Self {
            notices: notices.and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default(),
            node: lease.metadata.name.as_deref()?.strip_prefix(prefix)?.into(),
            report: lease
                .annotations()
                .get(node_report::ANNOTATION)
                .map(|it| NodeReport::parse(it)),
            work: text.map(|it| hash::check(it, "")),
            share: work.share(),
        })
    }
}

impl Writer<'_> {
    /// Never returns.
    pub(super) async fn run(self) {
        loop {
            let failure = self.round().await;
            if self.leases.borrow().state().0 {
                let is_refused =
                    matches!(&failure, Some(Some(kube::Error::Api(it))) if it.code == 403);
                self.metrics.set_forbidden(LEASES, is_refused);
            }
            if let Some(error) = &failure {
                let error = error.as_ref().map(ToString::to_string);
                warn!(error, "Cannot write the Lease of a node; will retry");
            }
            sleep(if failure.is_some() { RETRY } else { EVERY }).await;
        }
    }

    /// Returns the failure that has ended it early, or else the last one.
    async fn round(&self) -> Option<Option<kube::Error>> {
        let mut nodes = self.nodes.borrow().list().unwrap_or_default();
        // Their agents could not read it.
        nodes.retain(|it| it.node.status != Status::Silent);
        let mut pace = interval(spacing(nodes.len()));
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let due = |node: Arc<Machine>| Some((self.change(&node.name)?.has_other_share, node));
        let mut due: Vec<_> = nodes.into_iter().filter_map(due).collect();
        due.sort_by_key(|(has_other_share, _)| !has_other_share);
        let ticks = stream::poll_fn(move |context| pace.poll_tick(context).map(Some));
        let write = |((_, node), _): ((bool, Arc<Machine>), _)| async move {
            // The plan may have changed again meanwhile.
            self.write(&node, self.change(&node.name)?).await.err()
        };
        let mut writes = stream::iter(due).zip(ticks).map(write).buffer_unordered(AT_ONCE).boxed();
        let mut last = None;
        while let Some(failure) = writes.next().await {
            match &failure {
                None => {}
                // The watch of the Leases is behind.
                Some(Some(kube::Error::Api(it))) if matches!(it.code, 404 | 409) => {}
                Some(Some(kube::Error::Api(it))) if it.code != 403 => last = failure,
                Some(_) => return failure,
            }
        }
        last
    }

    fn change(&self, node: &str) -> Option<Change> {
        let leads = self.contact.borrow().holds_lease();
        let Planned { text: work, share } = self.plan.borrow().get(node).filter(|_| leads)?.clone();
        let (leases, namespace) = (self.leases.borrow(), self.client.default_namespace());
        let all = leases.objects.as_ref().filter(|_| leases.state().0)?;
        let lease = all.get(&format!("{namespace}/{}{node}", self.prefix));
        let differs = lease.and_then(|it| it.work) != Some(hash::check(&work, ""));
        let has_other_share = lease.is_none_or(|it| it.share != share);
        differs.then_some(Change { work, has_lease: lease.is_some(), has_other_share })
    }

    /// The error is `None` if the API server does not answer.
    async fn write(&self, node: &Machine, change: Change) -> Result<(), Option<kube::Error>> {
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
        timeout(TIMEOUT, Box::pin(writing)).await.map_err(|_| None)?.map(drop).map_err(Some)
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
