//! Finds the exit of a container that explains why its pod is not ready.

use k8s_openapi::{
    api::core::v1::{Container, ContainerStateTerminated, ContainerStatus, PodSpec, PodStatus},
    apimachinery::pkg::api::resource::Quantity,
};

use rollcall_judge::{
    incident::Millis,
    workload::pod::{Exit, Readiness},
};

use super::{SAME_MOMENT, containers, is_init, probes::earliest_kill, statuses};
use crate::{
    hub::{
        messages,
        summary::{MAX_NAME, bounded, millis},
    },
    pod::may_complete,
};

/// The exit that explains most.
pub(super) fn of(spec: &PodSpec, status: &PodStatus, readiness: Readiness) -> Option<Exit> {
    let exits = statuses(status).filter(|container| !container.ready).filter_map(|container| {
        let state = container.state.as_ref()?;
        let started =
            state.running.as_ref().and_then(|running| millis(running.started_at.as_ref()));
        // An exit counts only until its container has been ready again.
        if let Readiness::Lost { since } = readiness
            && started.is_some_and(|started| since > started + SAME_MOMENT)
        {
            return None;
        }
        let earlier = container.last_state.as_ref().and_then(|last| last.terminated.as_ref());
        let Some(last) = state.terminated.as_ref().or(earlier) else {
            // An init container is also run again after a success, when its pod gets a new sandbox.
            if is_init(spec, &container.name) {
                return None;
            }
            return unrecorded(status, container, started?);
        };
        let has_completed =
            last.exit_code == 0 && (may_complete(spec) || is_init(spec, &container.name));
        (!has_completed).then(|| recorded(spec, container, last))
    });
    exits.max_by_key(|exit| (exit.is_loop(), exit.is_out_of_memory, exit.at))
}

fn recorded(spec: &PodSpec, container: &ContainerStatus, end: &ContainerStateTerminated) -> Exit {
    let at = millis(end.finished_at.as_ref()).unwrap_or_default();
    // A container that could not be started has no beginning, or one in 1970.
    let started = millis(end.started_at.as_ref()).filter(|started| *started > 0).unwrap_or(at);
    let run = (at - started).max(0);
    let own = containers(spec).find(|own| own.name == container.name);
    let memory_limit = own.and_then(|own| own.resources.as_ref()?.limits.as_ref()?.get("memory"));
    let is_out_of_memory = end.reason.as_deref() == Some("OOMKilled");
    let has_not_run = matches!(end.reason.as_deref(), Some("StartError" | "ContainerCannotRun"));
    let may_be_killed = !is_out_of_memory
        && !has_not_run
        && own.and_then(earliest_kill).is_some_and(|earliest| run + SAME_MOMENT >= earliest);
    Exit {
        container: bounded(&container.name, MAX_NAME),
        code: Some(end.exit_code),
        is_out_of_memory,
        memory_limit: memory_limit.map(|Quantity(limit)| bounded(limit, MAX_NAME)),
        has_not_run,
        may_be_killed,
        message: messages::end_of(end.message.as_deref().unwrap_or_default()),
        restarts: container.restart_count.try_into().unwrap_or(0),
        at,
        run,
    }
}

/// kubelet's garbage collection may remove a dead container while the next one starts. Only the
/// count of restarts then tells that it has ended.
fn unrecorded(pod: &PodStatus, container: &ContainerStatus, at: Millis) -> Option<Exit> {
    Some(Exit {
        container: bounded(&container.name, MAX_NAME),
        code: None,
        restarts: u32::try_from(container.restart_count).ok().filter(|count| *count > 0)?,
        at,
        run: (at - millis(pod.start_time.as_ref())?).max(0),
        ..Exit::default()
    })
}

/// Whether a container has exited because it was done. One with a probe is meant to go on, and may end with 0 only
/// because kubelet has stopped it.
pub(super) fn is_end_of_work(spec: &PodSpec, exit: &Exit) -> bool {
    let probes = |container: &Container| {
        [&container.startup_probe, &container.readiness_probe, &container.liveness_probe]
            .into_iter()
            .flatten()
            .count()
    };
    exit.code == Some(0)
        && !exit.is_out_of_memory
        && containers(spec)
            .any(|container| *container.name == *exit.container && probes(container) == 0)
}
