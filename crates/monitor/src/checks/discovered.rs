//! The metadata by which a source marks its instances, and the metric labels that follow from it.

use arcstr::ArcStr;

use rollcall_model::compact::Pairs;
use rollcall_runtime::metrics::text::push_label;

/// The source that owns the instance. Instances from the configuration and the API have none.
pub const SOURCE: &str = "rollcall_source";

/// The source of the instances whose verdicts are stated by an [`Authority`](crate::authority::Authority), and the id of
/// their only check.
pub const STATED_SOURCE: &str = "kubernetes-workloads";
pub const STATED_CHECK: &str = "available";

/// Tells apart successive instances that have the same id.
pub const UID: &str = "uid";

/// Until when a pod asks to be in maintenance (RFC 3339).
pub const MAINTENANCE_UNTIL: &str = "rollcall_maintenance_until";

/// The ids of the checks that are kubelet's probes, separated by commas, if a hub tells people of those.
pub const LEFT_TO_HUB: &str = "rollcall_left_to_hub";

/// Is present if the agent reports the failures of all its checks to a hub, which tells people of them.
pub const REPORTED: &str = "rollcall_reported";

/// For a configured instance that a hub judges, how many instances of its service the agents share.
pub const SHARED_INSTANCES: &str = "rollcall_shared_instances";

pub const NAMESPACE: &str = "target_namespace";
pub const NODE: &str = "target_node";
pub const SOURCE_NODE: &str = "source_node";
pub const KIND: &str = "target_kind";
pub const WORKLOAD: &str = "workload";
pub const WORKLOAD_KIND: &str = "workload_kind";
pub const POD: &str = "target_pod";
pub const PEER_NODE: &str = "peer_node";

/// Keys that are labels of every series of a check. A source gives all instances of a service the
/// same values for them.
pub const CLASS_LABELS: &[&str] = &[NAMESPACE, NODE, SOURCE_NODE];

/// Keys that are labels of `rollcall_target_info` only.
pub const INFO_LABELS: &[&str] = &[KIND, WORKLOAD, WORKLOAD_KIND, POD, PEER_NODE];

/// The name of the source that owns an instance, if any does.
pub fn source(meta: &Pairs) -> Option<&str> {
    meta.get(SOURCE).map(|name| &**name)
}

/// Whether an instance only stands in the registry for a stated verdict. Its check then says nothing of its own.
pub fn has_stated_verdict(meta: &Pairs) -> bool {
    source(meta) == Some(STATED_SOURCE)
}

/// Whether this check of an instance is one of [`LEFT_TO_HUB`].
pub fn is_left_to_hub(meta: &Pairs, check: &str) -> bool {
    let ids = meta.get(LEFT_TO_HUB).filter(|_| source(meta).is_some());
    ids.is_some_and(|ids| ids.split(',').any(|id| id == check))
}

/// Whether an instance has [`REPORTED`].
pub fn is_reported(meta: &Pairs) -> bool {
    (source(meta).is_some() || meta.contains_key(SHARED_INSTANCES)) && meta.contains_key(REPORTED)
}

/// The UID of the pod, Service, Ingress or route that an instance stands for.
pub fn object_uid(meta: &Pairs) -> Option<&ArcStr> {
    let is_object = source(meta)?.starts_with("kubernetes-") && meta.contains_key(NAMESPACE);
    meta.get(UID).filter(|_| is_object)
}

/// Refuses a client's metadata if it names a source, which would let it choose the labels by which
/// its alerts are routed.
pub fn refuse_source<K: AsRef<str>>(keys: impl IntoIterator<Item = K>) -> Result<(), String> {
    if keys.into_iter().any(|key| key.as_ref() == SOURCE) {
        return Err(format!("Key '{SOURCE}' is reserved for instances that rollcall discovers"));
    }
    Ok(())
}

/// Appends those of the keys as labels that a discovered instance has.
pub fn push_labels(labels: &mut String, meta: &Pairs, keys: &[&str]) {
    if source(meta).is_none() {
        return;
    }
    for key in keys {
        if let Some(value) = meta.get(key) {
            push_label(labels, key, value);
        }
    }
}

/// Whether an instance has a label of this name because it was discovered.
pub fn has_label(meta: &Pairs, name: &str) -> bool {
    let is_ours = CLASS_LABELS.contains(&name) || INFO_LABELS.contains(&name);
    is_ours && source(meta).is_some() && meta.contains_key(name)
}
