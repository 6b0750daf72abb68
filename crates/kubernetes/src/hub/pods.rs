//! What the hub keeps of a pod.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use k8s_openapi::api::core::v1::{
    self as core, Container, ContainerStateTerminated, ContainerStatus, PodCondition, PodSpec,
    PodStatus, Probe,
};
use kube::ResourceExt as _;

use rollcall_judge::{
    incident::Millis,
    workload::{
        pod::{Eviction, Exit, Obstacle, Pod, Readiness},
        probe::Role,
    },
};
use rollcall_model::hash;
use rollcall_source::kubernetes::Config;

use super::{
    messages,
    references::{self, Reference},
    services::Labels,
    summary::{Key, MAX_MESSAGE, MAX_NAME, bounded, millis, millis_of},
};
use crate::{
    annotations::{Annotations, Kind},
    namespaces::Defaults,
    pod::{Expected, is_batch, is_sidecar, may_complete, spec_containers},
    profile::PartialProfile,
    workload::Workload,
};

/// Times that kubelet has taken at the same moment may differ by so much.
const SAME_MOMENT: Millis = 1000;

/// The period of a pod without a readiness probe, and the default of one.
const DEFAULT_PERIOD: i32 = 10;

const REVISION_LABELS: [&str; 3] =
    ["pod-template-hash", "rollouts-pod-template-hash", "controller-revision-hash"];

/// Labels that name what a controller is one revision of: in Knative, and in `OpenShift`.
const FAMILY_LABELS: [&str; 2] = ["serving.knative.dev/configuration", "deploymentconfig"];

/// A pod, and whose it is.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Owned {
    pub(super) uid: ArcStr,
    /// For the pod of a Job, that Job.
    pub(super) owner: Key,
    pub(super) is_watched: bool,
    /// Whether it opts in or out, if it says.
    pub(super) probe: Option<bool>,
    /// What its annotations say of these.
    maintenance_until: Option<Millis>,
    has_own_interval: bool,
    pub(super) profile: PartialProfile,
    /// Whether it is only kept for its logs.
    pub(super) has_ended: bool,
    pub(super) depends_on: Option<String>,
    pub(super) active_replicas: Option<usize>,
    /// The same for the pods of all revisions, where each revision has a controller of its own.
    pub(super) family: Option<u64>,
    pub(super) labels: Labels,
    pub(super) references: Box<[Reference]>,
    pub(super) checks: Box<[Expected]>,
    /// How long kubelet needs to call it unready or restart it, and whether its agent makes all its readiness probes.
    kubelet: (Millis, bool),
    pub(super) pod: Pod,
}

impl Owned {
    pub(super) fn of(pod: &core::Pod, config: &Config) -> Option<Self> {
        let namespace = pod.namespace().filter(|it| config.selects(it))?;
        let (spec, no_status) = (pod.spec.as_ref()?, PodStatus::default());
        let status = pod.status.as_ref().unwrap_or(&no_status);
        let annotations = Annotations::read(Kind::Pod, pod.annotations());
        let is_watched = config.watches(annotations.probe);
        let has_ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
        let is_disrupted =
            condition(status, "DisruptionTarget").is_some_and(|it| it.status == "True");
        let may_complete = is_batch(pod, &annotations);
        let readiness = if may_complete { first_run(status) } else { readiness(status) };
        let maintenance = annotations.maintenance_until.map(jiff::Timestamp::as_millisecond);
        let longest = |of: fn(&Container) -> Option<i64>| containers(spec).filter_map(of).max();
        let revision = REVISION_LABELS.iter().find_map(|it| pod.labels().get(*it));
        let mut images = images(spec);
        images.shrink_to_fit();
        let release =
            images.iter().fold(hash::check(revision.map_or("", String::as_str), ""), |sum, it| {
                sum.wrapping_add(hash::check(&it.0, &it.1))
            });
        let exit = exit(spec, status, readiness);
        let summary = Pod {
            name: bounded(&pod.name_any(), MAX_NAME),
            node: spec.node_name.as_deref().map(|it| bounded(it, MAX_NAME)),
            created: millis(pod.metadata.creation_timestamp.as_ref()).unwrap_or_default(),
            revision: revision.map(|it| bounded(it, MAX_NAME)),
            images,
            release,
            is_ending: has_ended || is_disrupted || pod.metadata.deletion_timestamp.is_some(),
            excused_until: excused_until(is_watched, maintenance),
            may_complete,
            readiness,
            probe_period: longest(probe_period).unwrap_or(DEFAULT_PERIOD.into()) * 1000,
            startup_budget: longest(startup_budget).unwrap_or(0) * 1000,
            startup_grace: annotations.startup_grace.and_then(|it| it.as_millis().try_into().ok()),
            may_idle: spec.priority.is_some_and(i32::is_negative)
                || exit.as_ref().is_some_and(|it| is_end_of_work(spec, it)),
            exit,
            obstacle: obstacle(spec, status),
            pending_init: pending_init(spec, status),
            eviction: eviction(pod, status).map(Box::new),
            ..Pod::default()
        };
        let checks = Expected::all(spec, &annotations);
        let probes = || spec_containers(spec).filter_map(|it| it.readiness_probe.as_ref());
        let deciding = spec_containers(spec)
            .filter_map(|it| it.readiness_probe.as_ref().or(it.liveness_probe.as_ref()));
        let slowest = deciding.map(|it| times(it, it.failure_threshold, 3)).max().unwrap_or(0);
        let inherited = checks.iter().filter(|it| it.role == Role::Readiness).count();
        Some(Self {
            uid: pod.uid().unwrap_or_default().into(),
            owner: owner(pod, &namespace),
            is_watched,
            probe: annotations.probe,
            maintenance_until: maintenance,
            has_own_interval: annotations.tuning.interval.is_some(),
            profile: PartialProfile::of(&pod.metadata, &annotations, config),
            has_ended,
            depends_on: annotations.depends_on(&namespace),
            active_replicas: annotations.active_replicas,
            family: family(pod.labels()),
            labels: Labels::of(pod.metadata.labels.as_ref()),
            references: references::of(containers(spec), &namespace).into(),
            checks: checks.into(),
            kubelet: (slowest * 1000, inherited == probes().count()),
            pod: summary,
        })
    }

    /// The same with the defaults of its Namespace; `None` if they change nothing.
    pub(super) fn within(&self, defaults: &Defaults, is_watched: bool) -> Option<Self> {
        let maintenance = defaults.maintenance_until.map(jiff::Timestamp::as_millisecond);
        let excused_until = excused_until(is_watched, self.maintenance_until.or(maintenance));
        let startup_grace = self.pod.startup_grace.or(defaults.startup_grace.map(millis_of));
        let interval = defaults.tuning.interval.filter(|_| !self.has_own_interval).map(millis_of);
        let is_same = (is_watched, excused_until, startup_grace)
            == (self.is_watched, self.pod.excused_until, self.pod.startup_grace)
            && self.checks.iter().all(|check| interval.is_none_or(|it| it == check.interval));
        (!is_same).then(|| {
            let mut owned = Self { is_watched, ..self.clone() };
            (owned.pod.excused_until, owned.pod.startup_grace) = (excused_until, startup_grace);
            for check in &mut owned.checks {
                check.interval = interval.unwrap_or(check.interval);
            }
            owned
        })
    }

    /// How long it may take until the hub hears that it has ceased to serve; `None` unless it is ready.
    pub(super) fn lag(&self) -> Option<Millis> {
        let (of_kubelet, is_inherited) = self.kubelet;
        let of_agent = self.checks.iter().map(|it| it.interval).max().unwrap_or(0);
        let needs_kubelet = !is_inherited || !self.pod.failures.is_empty();
        self.is_ready().then_some(if needs_kubelet { of_agent.max(of_kubelet) } else { of_agent })
    }

    /// Whether a Service that selects it sends it requests.
    pub(super) const fn is_ready(&self) -> bool {
        matches!(self.pod.readiness, Readiness::Ready { .. }) && !self.pod.is_ending
    }
}

const fn excused_until(is_watched: bool, maintenance: Option<Millis>) -> Option<Millis> {
    if is_watched { maintenance } else { Some(Millis::MAX) }
}

fn owner(pod: &core::Pod, namespace: &str) -> Key {
    let mut owners = pod.owner_references().iter();
    if let Some(job) = owners.find(|it| it.kind == "Job" && it.controller == Some(true)) {
        return Key::new(namespace, &job.name, "Job");
    }
    let Workload { kind, name } = Workload::of(pod);
    Key::new(namespace, &name, &kind)
}

pub(super) fn family(labels: &BTreeMap<String, String>) -> Option<u64> {
    FAMILY_LABELS.iter().find_map(|key| Some(hash::check(key, labels.get(*key)?)))
}

/// A container with a probe is meant to go on, and may end with 0 only because kubelet has stopped it.
fn is_end_of_work(spec: &PodSpec, exit: &Exit) -> bool {
    let probes = |it: &Container| {
        [&it.startup_probe, &it.readiness_probe, &it.liveness_probe].into_iter().flatten().count()
    };
    exit.code == Some(0)
        && !exit.is_out_of_memory
        && containers(spec).any(|it| *it.name == *exit.container && probes(it) == 0)
}

/// Those of its own containers first.
fn images(spec: &PodSpec) -> Vec<(ArcStr, ArcStr)> {
    let all = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let image = |it: &Container| bounded(it.image.as_deref().unwrap_or_default(), MAX_NAME);
    all.map(|it| (bounded(&it.name, MAX_NAME), image(it))).collect()
}

fn condition<'a>(status: &'a PodStatus, name: &str) -> Option<&'a PodCondition> {
    status.conditions.iter().flatten().find(|it| it.type_ == name)
}

fn containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.init_containers.iter().flatten().chain(&spec.containers)
}

/// Whether a container has to end before the others start.
fn is_init(spec: &PodSpec, name: &str) -> bool {
    spec.init_containers.iter().flatten().any(|it| it.name == name && !is_sidecar(it))
}

fn statuses(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    [&status.init_container_statuses, &status.container_statuses].into_iter().flatten().flatten()
}

fn readiness(status: &PodStatus) -> Readiness {
    let Some(ready) = condition(status, "Ready") else { return Readiness::Never };
    let since = millis(ready.last_transition_time.as_ref()).unwrap_or_default();
    match millis(status.start_time.as_ref()) {
        _ if ready.status == "True" => Readiness::Ready { since },
        // kubelet first says that a pod is not ready when it takes the pod on.
        Some(started) if since > started + SAME_MOMENT => Readiness::Lost { since },
        Some(_) | None => Readiness::Never,
    }
}

/// A pod that is meant to end is not ready while it works through its containers.
fn first_run(status: &PodStatus) -> Readiness {
    let mut both = statuses(status).flat_map(|it| [&it.state, &it.last_state]).flatten();
    let has_run = both.any(|it| it.running.is_some() || it.terminated.is_some());
    let since = millis(status.start_time.as_ref()).unwrap_or_default();
    if has_run { Readiness::Ready { since } } else { Readiness::Never }
}

fn times(probe: &Probe, count: Option<i32>, default: i32) -> i64 {
    let product = i64::from(probe.period_seconds.unwrap_or(DEFAULT_PERIOD))
        * i64::from(count.unwrap_or(default));
    product.clamp(0, i32::MAX.into())
}

/// In seconds. After a restart of kubelet, a container may have to pass both probes.
fn probe_period(container: &Container) -> Option<i64> {
    let both = [&container.startup_probe, &container.readiness_probe].into_iter().flatten();
    both.map(|it| times(it, it.success_threshold, 1)).reduce(|one, other| one + other)
}

/// In seconds.
fn startup_budget(container: &Container) -> Option<i64> {
    let delay = |probe: &Probe| i64::from(probe.initial_delay_seconds.unwrap_or(0));
    let startup = container.startup_probe.as_ref();
    let startup = startup.map(|it| delay(it) + times(it, it.failure_threshold, 3));
    startup.max(container.readiness_probe.as_ref().map(delay))
}

/// The exit that explains most.
fn exit(spec: &PodSpec, status: &PodStatus, readiness: Readiness) -> Option<Exit> {
    let exits = statuses(status).filter(|it| !it.ready).filter_map(|container| {
        let state = container.state.as_ref()?;
        let started = state.running.as_ref().and_then(|it| millis(it.started_at.as_ref()));
        let was_ready_since = match (readiness, started) {
            (Readiness::Lost { since }, Some(started)) => since > started + SAME_MOMENT,
            _ => false,
        };
        if was_ready_since {
            return None;
        }
        let earlier = container.last_state.as_ref().and_then(|it| it.terminated.as_ref());
        let Some(last) = state.terminated.as_ref().or(earlier) else {
            // An init container is also run again after a success, when its pod gets a new sandbox.
            let restarted = started.filter(|_| !is_init(spec, &container.name))?;
            return unrecorded_exit(status, container, restarted);
        };
        let has_completed =
            last.exit_code == 0 && (may_complete(spec) || is_init(spec, &container.name));
        (!has_completed).then(|| exit_of(spec, container, last))
    });
    exits.max_by_key(|it| (it.is_loop(), it.is_out_of_memory, it.at))
}

fn exit_of(spec: &PodSpec, container: &ContainerStatus, end: &ContainerStateTerminated) -> Exit {
    let at = millis(end.finished_at.as_ref()).unwrap_or_default();
    // A container that could not be started has no beginning, or one in 1970.
    let started = millis(end.started_at.as_ref()).filter(|it| *it > 0).unwrap_or(at);
    let (own, run) = (containers(spec).find(|it| it.name == container.name), (at - started).max(0));
    let limits = own.and_then(|it| it.resources.as_ref()?.limits.as_ref());
    let (is_out_of_memory, has_not_run) = match end.reason.as_deref() {
        Some("OOMKilled") => (true, false),
        reason => (false, matches!(reason, Some("StartError" | "ContainerCannotRun"))),
    };
    let kill = own.and_then(earliest_kill).filter(|_| !is_out_of_memory && !has_not_run);
    Exit {
        container: bounded(&container.name, MAX_NAME),
        code: Some(end.exit_code),
        is_out_of_memory,
        memory_limit: limits.and_then(|it| it.get("memory")).map(|it| bounded(&it.0, MAX_NAME)),
        has_not_run,
        may_be_killed: kill.is_some_and(|seconds| run + SAME_MOMENT >= seconds * 1000),
        message: messages::end_of(end.message.as_deref().unwrap_or_default()),
        restarts: container.restart_count.try_into().unwrap_or(0),
        at,
        run,
    }
}

/// After how many seconds a probe can have a container killed.
fn earliest_kill(container: &Container) -> Option<i64> {
    let both = [&container.startup_probe, &container.liveness_probe].into_iter().flatten();
    let each = both.map(|it| {
        let failures = it.failure_threshold.map(|count| count.saturating_sub(1));
        i64::from(it.initial_delay_seconds.unwrap_or(0)) + times(it, failures, 2)
    });
    each.min()
}

fn pending_init(spec: &PodSpec, status: &PodStatus) -> Option<ArcStr> {
    let pending = statuses(status).find(|it| !it.ready && is_init(spec, &it.name))?;
    Some(bounded(&pending.name, MAX_NAME))
}

/// The loss of a node is a cause of its own.
fn eviction(pod: &core::Pod, status: &PodStatus) -> Option<Eviction> {
    let disruption = condition(status, "DisruptionTarget").filter(|it| {
        let reasons = ["TerminationByKubelet", "PreemptionByScheduler", "EvictionByEvictionAPI"];
        it.status == "True" && reasons.contains(&it.reason.as_deref().unwrap_or_default())
    });
    let message = match (status.reason.as_deref(), disruption) {
        (Some("Evicted"), _) => &status.message,
        (_, Some(disruption)) => &disruption.message,
        (_, None) => return None,
    };
    let changes = status.conditions.iter().flatten();
    let at = changes.filter_map(|it| millis(it.last_transition_time.as_ref())).max();
    Some(Eviction {
        pod: bounded(&pod.name_any(), MAX_NAME),
        at: at.or(millis(pod.metadata.creation_timestamp.as_ref()))?,
        message: bounded(message.as_deref().unwrap_or_default(), MAX_MESSAGE),
    })
}

/// kubelet's garbage collection may remove a dead container while the next one starts. Only the
/// count of restarts then tells that it has ended.
fn unrecorded_exit(pod: &PodStatus, container: &ContainerStatus, at: Millis) -> Option<Exit> {
    Some(Exit {
        container: bounded(&container.name, MAX_NAME),
        code: None,
        restarts: u32::try_from(container.restart_count).ok().filter(|it| *it > 0)?,
        at,
        run: (at - millis(pod.start_time.as_ref())?).max(0),
        ..Exit::default()
    })
}

/// The obstacle that explains most.
fn obstacle(spec: &PodSpec, status: &PodStatus) -> Option<Obstacle> {
    let is_false = |name: &str| condition(status, name).is_none_or(|it| it.status != "True");
    let unscheduled = condition(status, "PodScheduled").filter(|it| it.status == "False");
    let unscheduled = unscheduled.map(|it| unschedulable(it.message.as_ref()));
    let gates = spec.readiness_gates.iter().flatten().filter(|it| is_false(&it.condition_type));
    let gates = gates.map(|it| Obstacle::Gate(bounded(&it.condition_type, MAX_NAME)));
    if statuses(status).next().is_some() && statuses(status).all(has_yet_to_be_created) {
        return Some(Obstacle::Setup);
    }
    let unready = statuses(status).filter(|it| !it.ready);
    unready.filter_map(|it| obstacle_of(spec, it)).chain(unscheduled).chain(gates).min()
}

fn has_yet_to_be_created(status: &ContainerStatus) -> bool {
    let reason = status.state.as_ref().and_then(|it| it.waiting.as_ref()?.reason.as_deref());
    matches!(reason, Some("ContainerCreating" | "PodInitializing"))
}

/// The scheduler counts nodes by the first reason against each, as in
/// `0/3 nodes are available: 1 Insufficient cpu, 2 node(s) didn't match Pod's node affinity/selector.`
fn unschedulable(said: Option<&String>) -> Obstacle {
    let reasons = messages::of_scheduler(said.map_or("", String::as_str));
    let message = bounded(reasons, MAX_MESSAGE);
    let is_mismatch = |it: &str| it.contains("Pod's node affinity");
    // Kubernetes' own taints come and go with the state of a node.
    let is_reserved = |it: &str| it.contains("taint") && !it.contains("{node.");
    if reasons.contains("persistentvolumeclaim \"") && reasons.contains("\" not found") {
        Obstacle::NoClaim(message)
    } else if is_mismatch(reasons)
        && reasons.split(", ").all(|it| is_mismatch(it) || is_reserved(it))
    {
        Obstacle::NoSuchNode(message)
    } else {
        Obstacle::Unschedulable(message)
    }
}

fn obstacle_of(spec: &PodSpec, status: &ContainerStatus) -> Option<Obstacle> {
    let (state, name) = (status.state.as_ref()?, bounded(&status.name, MAX_NAME));
    let container = containers(spec).find(|it| it.name == status.name)?;
    let Some(waiting) = &state.waiting else {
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
