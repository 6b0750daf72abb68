//! The two requests that the readiness gate makes to the API server.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;
use tokio::time::timeout;

use rollcall_model::clock;

use crate::{
    gate::{self, CONDITION, Condition, Gated},
    workload::{self, Workload},
};

const PATIENCE: Duration = Duration::from_secs(10);

/// Pods in a page of a list. Usually the first page has a ready one.
const PAGE_SIZE: u32 = 20;

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("the API server does not answer")]
    Timeout(#[from] tokio::time::error::Elapsed),
}

/// The pods of the cluster. Tests substitute their own, to choose how requests interleave.
pub trait Pods {
    /// Writes a pod's condition; `is_transition` if its status changes.
    fn set_condition(
        &self,
        pod: &Gated,
        condition: Condition,
        message: &str,
        is_transition: bool,
    ) -> impl Future<Output = Result<(), Error>> + Send;

    /// Whether another pod of the same workload is ready and not about to be taken out. The answer
    /// reflects all writes that were made before.
    fn has_stand_in(&self, pod: &Gated) -> impl Future<Output = Result<bool, Error>> + Send;
}

impl Pods for Client {
    async fn set_condition(
        &self,
        pod: &Gated,
        condition: Condition,
        message: &str,
        is_transition: bool,
    ) -> Result<(), Error> {
        let status = if condition.is_true() { "True" } else { "False" };
        let reason = condition.as_str();
        let mut condition =
            json!({ "type": CONDITION, "status": status, "reason": reason, "message": message });
        if is_transition {
            condition["lastTransitionTime"] = clock::now().to_string().into();
        }
        // With the UID, the server refuses the patch if the name has passed to another pod.
        let patch =
            json!({ "metadata": { "uid": pod.uid }, "status": { "conditions": [condition] } });
        let api = Api::<Pod>::namespaced(self.clone(), &pod.namespace);
        let (params, patch) = (PatchParams::default(), Patch::Strategic(patch));
        timeout(PATIENCE, Box::pin(api.patch_status(&pod.name, &params, &patch))).await??;
        Ok(())
    }

    async fn has_stand_in(&self, pod: &Gated) -> Result<bool, Error> {
        let Some(selector) = &pod.selector else { return Ok(false) };
        let api = Api::<Pod>::namespaced(self.clone(), &pod.namespace);
        let mut params = ListParams::default().labels(selector).limit(PAGE_SIZE);
        loop {
            let page = timeout(PATIENCE, Box::pin(api.list(&params))).await??;
            if page.items.iter().any(|other| stands_in_for(other, pod)) {
                return Ok(true);
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(false);
            }
        }
    }
}

pub(super) fn stands_in_for(other: &Pod, pod: &Gated) -> bool {
    // `Ready` follows the gate only when kubelet has seen it.
    let is_leaving =
        matches!(Condition::of(other), Some(Condition::Withdrawing | Condition::Critical));
    let workload = Workload::of(other);
    let is_same_workload = if workload.is_bare_pod() {
        pod.workload.is_bare_pod() && workload::selector(other) == pod.selector
    } else {
        workload == pod.workload
    };
    other.metadata.uid.as_ref() != Some(&pod.uid)
        && other.metadata.deletion_timestamp.is_none()
        && is_same_workload
        && gate::holds(other, "Ready")
        && !is_leaving
}
