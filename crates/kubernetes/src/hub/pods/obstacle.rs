//! Finds what keeps a pod from becoming ready.

use k8s_openapi::api::core::v1::{ContainerStatus, PodSpec, PodStatus};

use rollcall_judge::workload::pod::Obstacle;

use super::{condition, containers, is_init, statuses};
use crate::hub::{
    messages,
    summary::{MAX_NAME, bounded},
};

/// The obstacle that explains most.
pub(super) fn of(spec: &PodSpec, status: &PodStatus) -> Option<Obstacle> {
    if statuses(status).next().is_some() && statuses(status).all(has_yet_to_be_created) {
        return Some(Obstacle::Setup);
    }
    let is_false = |name: &str| condition(status, name).is_none_or(|found| found.status != "True");
    let unscheduled = condition(status, "PodScheduled").filter(|found| found.status == "False");
    let unscheduled = unscheduled.map(|found| unschedulable(found.message.as_ref()));
    let gates = spec.readiness_gates.iter().flatten().filter(|gate| is_false(&gate.condition_type));
    let gates = gates.map(|gate| Obstacle::Gate(bounded(&gate.condition_type, MAX_NAME)));
    let unready = statuses(status).filter(|container| !container.ready);
    unready
        .filter_map(|container| of_container(spec, container))
        .chain(unscheduled)
        .chain(gates)
        .min()
}

fn has_yet_to_be_created(status: &ContainerStatus) -> bool {
    let reason = status.state.as_ref().and_then(|state| state.waiting.as_ref()?.reason.as_deref());
    matches!(reason, Some("ContainerCreating" | "PodInitializing"))
}

/// The scheduler counts nodes by the first reason against each, as in
/// `0/3 nodes are available: 1 Insufficient cpu, 2 node(s) didn't match Pod's node affinity/selector.`
fn unschedulable(said: Option<&String>) -> Obstacle {
    let reasons = messages::of_scheduler(said.map_or("", String::as_str));
    let message = messages::start_of(reasons);
    let is_mismatch = |reason: &str| reason.contains("Pod's node affinity");
    // Kubernetes' own taints come and go with the state of a node.
    let is_reserved = |reason: &str| reason.contains("taint") && !reason.contains("{node.");
    if reasons.contains("persistentvolumeclaim \"") && reasons.contains("\" not found") {
        Obstacle::NoClaim(message)
    } else if is_mismatch(reasons)
        && reasons.split(", ").all(|reason| is_mismatch(reason) || is_reserved(reason))
    {
        Obstacle::NoSuchNode(message)
    } else {
        Obstacle::Unschedulable(message)
    }
}

fn of_container(spec: &PodSpec, status: &ContainerStatus) -> Option<Obstacle> {
    let state = status.state.as_ref()?;
    let name = bounded(&status.name, MAX_NAME);
    let container = containers(spec).find(|container| container.name == status.name)?;
    let Some(waiting) = &state.waiting else {
        // A container that neither waits nor runs has ended, of which its exit tells.
        state.running.as_ref()?;
        return match (&container.startup_probe, &container.readiness_probe) {
            _ if is_init(spec, &status.name) => Some(Obstacle::Init(name)),
            (Some(_), _) if status.started != Some(true) => Some(Obstacle::StartupProbe(name)),
            (_, Some(_)) => Some(Obstacle::ReadinessProbe(name)),
            (_, None) => None,
        };
    };
    let message = waiting.message.as_deref().unwrap_or_default();
    Some(match waiting.reason.as_deref()? {
        "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
            let image = container.image.as_deref().unwrap_or(&status.image);
            Obstacle::Image(bounded(image, MAX_NAME), messages::of_pull(message))
        }
        "CreateContainerConfigError" | "CreateContainerError" => {
            Obstacle::Configuration(name, messages::end_of(message))
        }
        // The exit says more, or the container that it waits for.
        "CrashLoopBackOff" | "PodInitializing" => return None,
        reason if message.is_empty() => Obstacle::Waiting(name, bounded(reason, MAX_NAME)),
        _ => Obstacle::Waiting(name, messages::end_of(message)),
    })
}
