//! What the hub keeps of a pod.
//!
//! `exit` and `obstacle` find why it does not serve, and `probes` reads the times of kubelet's probes.

use std::collections::BTreeMap;

use arcstr::ArcStr;
use k8s_openapi::api::core::v1::{
    self as core, Container, ContainerStatus, PodCondition, PodSpec, PodStatus,
};
use kube::ResourceExt as _;

mod exit;
mod obstacle;
mod probes;

use rollcall_judge::{
    incident::Millis,
    workload::pod::{Eviction, Image, Pod, Readiness},
};
use rollcall_model::hash;
use rollcall_source::kubernetes::Config;

use self::probes::KubeletProbes;
use super::{
    messages,
    references::{self, NamedHost, Reference},
    services::Labels,
    summary::{Key, MAX_NAME, bounded, millis, millis_of},
};
use crate::{
    annotations::{Annotations, Kind},
    namespaces::Defaults,
    pod::{Expected, is_batch, is_sidecar},
    profile::PartialProfile,
    workload::Workload,
};

/// Times that kubelet has taken at the same moment may differ by so much.
const SAME_MOMENT: Millis = 1000;

const REVISION_LABELS: [&str; 3] =
    ["pod-template-hash", "rollouts-pod-template-hash", "controller-revision-hash"];

/// Labels that name what a controller is one revision of: in Knative, and in `OpenShift`.
const FAMILY_LABELS: [&str; 2] = ["serving.knative.dev/configuration", "deploymentconfig"];

/// A pod, and whose it is.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Owned {
    pub(super) uid: ArcStr,
    /// Its workload; for the pod of a Job, that Job.
    pub(super) owner: Key,
    pub(super) is_watched: bool,
    /// Whether it opts in or out, if it says.
    pub(super) probe: Option<bool>,
    /// The end of the maintenance in its own annotation, which comes before that of its Namespace.
    maintenance_until: Option<Millis>,
    /// Whether an annotation sets the interval of its checks, so that its Namespace does not.
    has_own_interval: bool,
    pub(super) profile: PartialProfile,
    /// Whether it is only kept for its logs.
    pub(super) has_ended: bool,
    pub(super) depends_on: Option<String>,
    pub(super) active_replicas: Option<usize>,
    /// A hash that the pods of all revisions share, where each revision has a controller of its own.
    pub(super) family: Option<u64>,
    pub(super) labels: Labels,
    pub(super) references: Box<[Reference]>,
    pub(super) hosts: Box<[NamedHost]>,
    pub(super) checks: Box<[Expected]>,
    kubelet: KubeletProbes,
    pub(super) pod: Pod,
}

impl Owned {
    pub(super) fn of(pod: &core::Pod, config: &Config) -> Option<Self> {
        let namespace = pod.namespace().filter(|namespace| config.selects(namespace))?;
        let spec = pod.spec.as_ref()?;
        let no_status = PodStatus::default();
        let status = pod.status.as_ref().unwrap_or(&no_status);
        let annotations = Annotations::read(Kind::Pod, pod.annotations());
        let is_watched = config.watches(annotations.probe);
        let has_ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
        let is_disrupted = condition(status, "DisruptionTarget")
            .is_some_and(|condition| condition.status == "True");
        let may_complete = is_batch(pod, &annotations);
        let readiness = if may_complete { first_run(status) } else { readiness(status) };
        let maintenance = annotations.maintenance_until.map(jiff::Timestamp::as_millisecond);
        let revision = REVISION_LABELS.iter().find_map(|label| pod.labels().get(*label));
        let mut images = images(spec);
        images.shrink_to_fit();
        let release = release(revision.map_or("", String::as_str), &images);
        let exit = exit::of(spec, status, readiness);
        let summary = Pod {
            name: bounded(&pod.name_any(), MAX_NAME),
            node: spec.node_name.as_deref().map(|node| bounded(node, MAX_NAME)),
            created: millis(pod.metadata.creation_timestamp.as_ref()).unwrap_or_default(),
            revision: revision.map(|revision| bounded(revision, MAX_NAME)),
            images,
            release,
            is_ending: has_ended || is_disrupted || pod.metadata.deletion_timestamp.is_some(),
            excused_until: excused_until(is_watched, maintenance),
            may_complete,
            readiness,
            probe_period: probes::period(spec),
            startup_budget: probes::startup_budget(spec),
            startup_grace: annotations
                .startup_grace
                .and_then(|grace| grace.as_millis().try_into().ok()),
            may_idle: spec.priority.is_some_and(i32::is_negative)
                || exit.as_ref().is_some_and(|exit| exit::is_end_of_work(spec, exit)),
            exit,
            obstacle: obstacle::of(spec, status),
            pending_init: pending_init(spec, status),
            eviction: eviction(pod, status).map(Box::new),
            ..Pod::default()
        };
        let checks = Expected::all(spec, &annotations);
        let kubelet = KubeletProbes::of(spec, &checks);
        let references = references::of(containers(spec), &namespace);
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
            references: references.services.into(),
            hosts: references.hosts.into(),
            checks: checks.into(),
            kubelet,
            pod: summary,
        })
    }

    /// A copy with the defaults of its Namespace; `None` if they change nothing.
    pub(super) fn within(&self, defaults: &Defaults, is_watched: bool) -> Option<Self> {
        let maintenance = defaults.maintenance_until.map(jiff::Timestamp::as_millisecond);
        let excused_until = excused_until(is_watched, self.maintenance_until.or(maintenance));
        let startup_grace = self.pod.startup_grace.or(defaults.startup_grace.map(millis_of));
        let interval =
            if self.has_own_interval { None } else { defaults.tuning.interval.map(millis_of) };
        let keeps_interval = |check: &Expected| interval.is_none_or(|new| new == check.interval);
        if is_watched == self.is_watched
            && excused_until == self.pod.excused_until
            && startup_grace == self.pod.startup_grace
            && self.checks.iter().all(keeps_interval)
        {
            return None;
        }
        let mut owned = Self { is_watched, ..self.clone() };
        owned.pod.excused_until = excused_until;
        owned.pod.startup_grace = startup_grace;
        for check in &mut owned.checks {
            check.interval = interval.unwrap_or(check.interval);
        }
        Some(owned)
    }

    /// How long it may take until the hub hears that it has ceased to serve; `None` unless it is ready.
    pub(super) fn lag(&self) -> Option<Millis> {
        if !self.is_ready() {
            return None;
        }
        let of_agent = self.checks.iter().map(|check| check.interval).max().unwrap_or(0);
        // Only kubelet makes some probes, and a reported failure may count only once kubelet agrees.
        let needs_kubelet = !self.kubelet.are_inherited || !self.pod.failures.is_empty();
        Some(if needs_kubelet { of_agent.max(self.kubelet.lag) } else { of_agent })
    }

    /// Whether a Service that selects it sends it requests.
    pub(super) const fn is_ready(&self) -> bool {
        matches!(self.pod.readiness, Readiness::Ready { .. }) && !self.pod.is_ending
    }
}

/// A pod that is not watched is excused for ever.
const fn excused_until(is_watched: bool, maintenance: Option<Millis>) -> Option<Millis> {
    if is_watched { maintenance } else { Some(Millis::MAX) }
}

fn owner(pod: &core::Pod, namespace: &str) -> Key {
    let mut owners = pod.owner_references().iter();
    if let Some(job) = owners.find(|owner| owner.kind == "Job" && owner.controller == Some(true)) {
        return Key::new(namespace, &job.name, "Job");
    }
    let Workload { kind, name } = Workload::of(pod);
    Key::new(namespace, &name, &kind)
}

pub(super) fn family(labels: &BTreeMap<String, String>) -> Option<u64> {
    FAMILY_LABELS.iter().find_map(|key| Some(hash::check(key, labels.get(*key)?)))
}

/// The images of all containers. Init containers come last.
fn images(spec: &PodSpec) -> Vec<Image> {
    let all = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let image = |container: &Container| Image {
        container: bounded(&container.name, MAX_NAME),
        name: bounded(container.image.as_deref().unwrap_or_default(), MAX_NAME),
    };
    all.map(image).collect()
}

/// A hash of the revision and the images, in whichever order these are.
fn release(revision: &str, images: &[Image]) -> u64 {
    let hashes = images.iter().map(|image| hash::check(&image.container, &image.name));
    hashes.fold(hash::check(revision, ""), u64::wrapping_add)
}

fn condition<'a>(status: &'a PodStatus, name: &str) -> Option<&'a PodCondition> {
    status.conditions.iter().flatten().find(|condition| condition.type_ == name)
}

fn containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    spec.init_containers.iter().flatten().chain(&spec.containers)
}

/// Whether a container has to end before the others start.
fn is_init(spec: &PodSpec, name: &str) -> bool {
    spec.init_containers.iter().flatten().any(|init| init.name == name && !is_sidecar(init))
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

/// The readiness of a pod that is meant to end. Kubernetes does not call it ready while it works through its
/// containers, so it counts as ready once one has run.
fn first_run(status: &PodStatus) -> Readiness {
    let mut runs =
        statuses(status).flat_map(|container| [&container.state, &container.last_state]).flatten();
    let has_run = runs.any(|state| state.running.is_some() || state.terminated.is_some());
    let since = millis(status.start_time.as_ref()).unwrap_or_default();
    if has_run { Readiness::Ready { since } } else { Readiness::Never }
}

/// The first init container that has yet to end.
fn pending_init(spec: &PodSpec, status: &PodStatus) -> Option<ArcStr> {
    let pending =
        statuses(status).find(|container| !container.ready && is_init(spec, &container.name))?;
    Some(bounded(&pending.name, MAX_NAME))
}

/// Why the pod was evicted or preempted. The loss of a node is a cause of its own.
fn eviction(pod: &core::Pod, status: &PodStatus) -> Option<Eviction> {
    let disruption = condition(status, "DisruptionTarget").filter(|condition| {
        let reasons = ["TerminationByKubelet", "PreemptionByScheduler", "EvictionByEvictionAPI"];
        condition.status == "True"
            && reasons.contains(&condition.reason.as_deref().unwrap_or_default())
    });
    let message = match (status.reason.as_deref(), disruption) {
        (Some("Evicted"), _) => &status.message,
        (_, Some(disruption)) => &disruption.message,
        (_, None) => return None,
    };
    let changes = status.conditions.iter().flatten();
    let at = changes.filter_map(|condition| millis(condition.last_transition_time.as_ref())).max();
    Some(Eviction {
        pod: bounded(&pod.name_any(), MAX_NAME),
        at: at.or(millis(pod.metadata.creation_timestamp.as_ref()))?,
        message: messages::start_of(message.as_deref().unwrap_or_default()),
    })
}
