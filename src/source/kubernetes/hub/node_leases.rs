//! Gives every node a Lease for the reports of its agent. The Node owns it, so it goes with that.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;
use k8s_openapi::{
    api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, ResourceExt as _,
    api::{ObjectMeta, PostParams},
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tracing::warn;

use super::{
    lease::{Contact, TIMEOUT},
    summary::Machine,
};
use crate::{
    monitor::{
        hub::Role,
        node_report::{ANNOTATION, Flaw, NodeReport},
    },
    runtime::metrics::kubernetes::{Kubernetes as Metrics, LEASES},
    source::kubernetes::watch::Cache,
};

/// The label of these Leases, whose value is the name of the hub.
pub(super) const LABEL: &str = "rollcall.dev/hub";

/// The pause between two rounds, and after one with a failure.
const EVERY: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_secs(30);

/// What is kept of such a Lease.
#[derive(Debug, PartialEq)]
pub(super) struct NodeLease {
    pub(super) node: ArcStr,
    pub(super) report: Option<Result<NodeReport, Flaw>>,
}

pub(super) struct Creator<'a> {
    pub(super) client: &'a Client,
    pub(super) hub: &'a str,
    pub(super) prefix: &'a str,
    pub(super) metrics: &'a Metrics,
    pub(super) contact: watch::Receiver<Contact>,
    pub(super) nodes: watch::Receiver<Cache<Machine>>,
    pub(super) leases: watch::Receiver<Cache<NodeLease>>,
}

impl NodeLease {
    pub(super) fn of(lease: &Lease, prefix: &str) -> Option<Self> {
        Some(Self {
            node: lease.metadata.name.as_deref()?.strip_prefix(prefix)?.into(),
            report: lease.annotations().get(ANNOTATION).map(|it| NodeReport::parse(it)),
        })
    }
}

impl Creator<'_> {
    /// Never returns.
    pub(super) async fn run(self) {
        loop {
            let (mut problem, mut is_refused) = (None, false);
            let missing = self.missing();
            for node in missing.iter().flatten() {
                let Err(error) = self.create(node).await else { continue };
                is_refused = matches!(&error, Some(kube::Error::Api(it)) if it.code == 403);
                let goes_on = !is_refused && matches!(error, Some(kube::Error::Api(_)));
                problem = Some((&node.name, error.map(|it| it.to_string())));
                if !goes_on {
                    break;
                }
            }
            if missing.is_some() {
                self.metrics.set_forbidden(LEASES, is_refused);
            }
            if let Some((node, error)) = &problem {
                warn!(%node, error, "Cannot create the Lease for the reports of a node");
            }
            sleep(if problem.is_some() { RETRY } else { EVERY }).await;
        }
    }

    /// The nodes for which this replica has to create one; `None` if that is not known.
    fn missing(&self) -> Option<Vec<Arc<Machine>>> {
        let (leases, namespace) = (self.leases.borrow(), self.client.default_namespace());
        let known = leases.objects.as_ref().filter(|_| leases.state().0)?;
        let mut nodes = self.nodes.borrow().list()?;
        let leads = self.contact.borrow().role == Role::Leader;
        let key = |node: &Machine| format!("{namespace}/{}{}", self.prefix, node.name);
        nodes.retain(|it| leads && !known.contains_key(&key(it)));
        Some(nodes)
    }

    /// The error is `None` if the API server does not answer.
    async fn create(&self, node: &Machine) -> Result<(), Option<kube::Error>> {
        let owner = OwnerReference {
            api_version: "v1".to_owned(),
            kind: "Node".to_owned(),
            name: node.name.to_string(),
            uid: node.uid.to_string(),
            ..OwnerReference::default()
        };
        let metadata = ObjectMeta {
            name: Some(format!("{}{}", self.prefix, node.name)),
            labels: Some([(LABEL.to_owned(), self.hub.to_owned())].into()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        };
        let (api, lease) =
            (Api::default_namespaced(self.client.clone()), Lease { metadata, spec: None });
        let created = timeout(TIMEOUT, Box::pin(api.create(&PostParams::default(), &lease))).await;
        created.map_err(|_| None)?.map(drop).map_err(Some)
    }
}
