//! Gives every node a Lease, which has the work and the report of its agent. The Node owns it, so it goes with that.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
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
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::warn;

use super::{
    lease::{Contact, TIMEOUT},
    planner::Plan,
    summary::Machine,
};
use crate::{
    judge::workload::node::Status,
    model::hash,
    monitor::{
        hub::Role,
        node_report::{self, Flaw, HUB_LABEL, NodeReport},
    },
    runtime::metrics::kubernetes::{Kubernetes as Metrics, LEASES},
    source::kubernetes::{
        watch::Cache,
        work::{self, Work},
    },
};

/// The pause between two rounds, and after one with a failure.
const EVERY: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(10);

/// A write for each node takes this long, in which its kubelet writes twice. Small clusters go faster.
const ALL_WRITES: Duration = Duration::from_secs(20);
const MAX_SPACING: Duration = Duration::from_millis(200);

/// What is kept of such a Lease.
#[derive(Debug, PartialEq)]
pub(super) struct NodeLease {
    pub(super) node: ArcStr,
    pub(super) report: Option<Result<NodeReport, Flaw>>,
    /// A hash of its work, and whether that has more than peers.
    work: Option<u64>,
    pub(super) has_share: bool,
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
}

impl NodeLease {
    pub(super) fn of(lease: &Lease, prefix: &str) -> Option<Self> {
        let text = lease.annotations().get(work::ANNOTATION);
        let work = text.and_then(|it| Work::unpack(it).ok()).unwrap_or_default();
        Some(Self {
            node: lease.metadata.name.as_deref()?.strip_prefix(prefix)?.into(),
            report: lease
                .annotations()
                .get(node_report::ANNOTATION)
                .map(|it| NodeReport::parse(it)),
            work: text.map(|it| hash::check(it, "")),
            has_share: !(work.slots.is_empty() && work.targets.is_empty()),
        })
    }
}

impl Writer<'_> {
    /// Never returns.
    pub(super) async fn run(self) {
        loop {
            let (mut problem, mut is_refused) = (None, false);
            let mut nodes = self.nodes.borrow().list().unwrap_or_default();
            // Those that can read their Lease go first.
            nodes.sort_by_key(|it| it.node.status == Status::Silent);
            let spacing = spacing(&nodes);
            for node in &nodes {
                let Some(change) = self.change(&node.name) else { continue };
                let began = Instant::now();
                if let Err(error) = self.write(node, change).await {
                    is_refused = matches!(&error, Some(kube::Error::Api(it)) if it.code == 403);
                    let goes_on = !is_refused && matches!(error, Some(kube::Error::Api(_)));
                    problem = Some((&node.name, error.map(|it| it.to_string())));
                    if !goes_on {
                        break;
                    }
                }
                sleep_until(began + spacing).await;
            }
            if self.leases.borrow().state().0 {
                self.metrics.set_forbidden(LEASES, is_refused);
            }
            if let Some((node, error)) = &problem {
                warn!(%node, error, "Cannot write the Lease of a node; will retry");
            }
            sleep(if problem.is_some() { RETRY } else { EVERY }).await;
        }
    }

    fn change(&self, node: &str) -> Option<Change> {
        let leads = self.contact.borrow().role == Role::Leader;
        let work = self.plan.borrow().get(node).filter(|_| leads)?.clone();
        let (leases, namespace) = (self.leases.borrow(), self.client.default_namespace());
        let all = leases.objects.as_ref().filter(|_| leases.state().0)?;
        let lease = all.get(&format!("{namespace}/{}{node}", self.prefix));
        let differs = lease.and_then(|it| it.work) != Some(hash::check(&work, ""));
        differs.then_some(Change { work, has_lease: lease.is_some() })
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
                labels: Some([(HUB_LABEL.to_owned(), self.hub.to_owned())].into()),
                owner_references: Some(vec![owner(node)]),
                ..metadata
            };
            api.create(&PostParams::default(), &Lease { metadata, spec: None }).await
        };
        timeout(TIMEOUT, Box::pin(writing)).await.map_err(|_| None)?.map(drop).map_err(Some)
    }
}

/// The time between two writes.
fn spacing(nodes: &[Arc<Machine>]) -> Duration {
    let beating = nodes.iter().filter(|it| it.node.status != Status::Silent).count();
    (ALL_WRITES / u32::try_from(beating).unwrap_or(u32::MAX).max(1)).min(MAX_SPACING)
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
