//! What a pod says about its readiness gate.

use k8s_openapi::api::core::v1::{Pod, PodCondition};
use kube::ResourceExt as _;

use rollcall_model::{InstanceId, closed_set};

use super::workload::{self, Workload};

/// The type of the condition.
pub(crate) const CONDITION: &str = "rollcall.dev/ready";

closed_set! {
    /// The states of the condition, by its reason.
    pub Condition {
        /// No check is critical.
        Passing = "Passing",
        /// The pod has no check.
        NoChecks = "NoChecks",
        /// The pod works for kubelet, but the agent cannot reach it.
        Unreachable = "Unreachable",
        /// A check is critical, and the agent is looking for another ready pod.
        Withdrawing = "Withdrawing",
        /// A check is critical, but the workload has no other ready pod.
        LastReadyPod = "LastReadyPod",
        /// A check is critical. Only here is the condition false.
        Critical = "Critical",
    }
}

/// A pod that has the gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gated {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) workload: Workload,
    /// Selects the pods of its workload, and perhaps others. Pods without an owner are one workload
    /// if they have the same.
    pub(crate) selector: Option<String>,
    pub(crate) condition: Option<Condition>,
    pub(crate) checks: Checks,
}

/// Whether a pod's checks run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Checks {
    /// It has none to wait for.
    None,
    /// Some wait for their container to start.
    Pending,
    /// They run, as those of this instance.
    Running(InstanceId),
}

impl Condition {
    /// The condition of a pod. What somebody else has written counts by its status.
    pub(crate) fn of(pod: &Pod) -> Option<Self> {
        let found = condition(pod, CONDITION)?;
        let is_true = found.status == "True";
        let mut all = Self::ALL.iter().copied().filter(|known| known.is_true() == is_true);
        let named = all.find(|known| found.reason.as_deref() == Some(known.as_str()));
        Some(named.unwrap_or(if is_true { Self::Passing } else { Self::Critical }))
    }

    pub(crate) fn is_true(self) -> bool {
        self != Self::Critical
    }
}

impl Gated {
    /// `None` if the pod does not have the gate.
    pub(crate) fn of(pod: &Pod) -> Option<Self> {
        let gates = pod.spec.as_ref()?.readiness_gates.as_ref()?;
        gates.iter().any(|gate| gate.condition_type == CONDITION).then(|| Self {
            namespace: pod.namespace().unwrap_or_default(),
            name: pod.name_any(),
            uid: pod.uid().unwrap_or_default(),
            workload: Workload::of(pod),
            selector: workload::selector(pod),
            condition: Condition::of(pod),
            checks: Checks::Pending,
        })
    }
}

fn condition<'a>(pod: &'a Pod, name: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.as_ref()?.iter().find(|found| found.type_ == name)
}

/// Whether a pod's condition of this type is true.
pub(crate) fn holds(pod: &Pod, name: &str) -> bool {
    condition(pod, name).is_some_and(|found| found.status == "True")
}
