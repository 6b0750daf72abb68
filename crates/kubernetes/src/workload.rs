//! The workload that a pod belongs to, derived from the pod alone.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

/// Labels that name an application, whatever its version.
const NAME_LABELS: &[&str] = &["app", "app.kubernetes.io/name", "k8s-app"];

/// Labels that differ between the pods of one workload.
const PER_POD_LABELS: &[&str] = &[
    "pod-template-hash",
    "pod-template-generation",
    "controller-revision-hash",
    "rollouts-pod-template-hash",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    "batch.kubernetes.io/job-completion-index",
    "topology.kubernetes.io/zone",
    "topology.kubernetes.io/region",
];

/// A `CronJob` names its Jobs after the minute since 1970, which has this many digits.
const SCHEDULED_TIME_DIGITS: usize = 8;

/// What manages a pod across its revisions. A pod without an owner is its own workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Workload {
    pub(crate) kind: String,
    pub(crate) name: String,
}

impl Workload {
    pub(crate) fn of(pod: &Pod) -> Self {
        let own_name = pod.name_any();
        let owner = pod.owner_references().iter().find(|owner| owner.controller == Some(true));
        let without = |name: &str, suffix: &str| {
            name.strip_suffix(suffix)?.strip_suffix('-').map(str::to_owned)
        };
        let Some(owner) = owner else { return Self { kind: "Pod".to_owned(), name: own_name } };
        let revision = |label: &str| without(&owner.name, pod.labels().get(label)?);
        let higher = match owner.kind.as_str() {
            "ReplicaSet" => (revision("pod-template-hash").map(|name| ("Deployment", name)))
                .or_else(|| revision("rollouts-pod-template-hash").map(|name| ("Rollout", name))),
            "Job" => owner.name.rsplit_once('-').and_then(|(name, time)| {
                let is_time = time.len() == SCHEDULED_TIME_DIGITS && time.parse::<u32>().is_ok();
                is_time.then(|| ("CronJob", name.to_owned()))
            }),
            "Node" => without(&own_name, &owner.name).map(|name| ("StaticPod", name)),
            _ => None,
        };
        let (kind, name) = higher.unwrap_or_else(|| (&owner.kind, owner.name.clone()));
        Self { kind: kind.to_owned(), name }
    }

    /// Whether its one pod has no owner.
    pub(crate) fn is_bare_pod(&self) -> bool {
        self.kind == "Pod"
    }
}

/// A label selector for the pods of the same workload; `None` if the pod has no labels to go by.
pub(crate) fn selector(pod: &Pod) -> Option<String> {
    let of = |wanted: &dyn Fn(&str) -> bool| {
        let labels = pod.labels().iter().filter(|(key, _)| wanted(key));
        let terms: Vec<_> = labels.map(|(key, value)| format!("{key}={value}")).collect();
        (!terms.is_empty()).then(|| terms.join(","))
    };
    // The owner tells the workload, so too wide a selector does no harm. One with a version, or with
    // a label that only this pod has, would miss the others.
    let by_name =
        of(&|key| NAME_LABELS.contains(&key)).filter(|_| !Workload::of(pod).is_bare_pod());
    by_name.or_else(|| of(&|key| !PER_POD_LABELS.contains(&key)))
}
