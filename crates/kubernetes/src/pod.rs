//! The checks of a pod, and which of them run at each stage of its life.
//!
//! A check starts when kubelet would start its probe: once the container runs, its startup probe
//! has passed and the initial delay is over. From then on it runs until the pod is deleted or has
//! ended, also while the container is restarted, since the pod is down then.
//!
//! Pods that may complete keep kubelet's pace, because their ports close before the API server
//! reports their end.
//!
//! A ready pod that no probe has ever reached counts as unreachable, not as failing, unless it
//! refuses the connection on a port that kubelet does not probe. A new agent has reached nobody
//! yet, so it reports a ready but silent pod as unreachable, unless that pod's readiness gate is
//! closed.

mod expected;
mod path;
mod probes;

use std::{
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    net::IpAddr,
    time::Duration,
};

use k8s_openapi::api::core::v1::{self as core, ContainerStatus};
use kube::ResourceExt as _;

use rollcall_judge::{incident::dependencies, workload::probe::Role};
use rollcall_model::clock::Timestamp;
use rollcall_monitor::{
    checks::{
        CheckSpec,
        discovered::{
            KIND, LEFT_TO_HUB, MAINTENANCE_UNTIL, NAMESPACE, NODE, POD, UID, WORKLOAD,
            WORKLOAD_KIND,
        },
        grace::Grace,
    },
    node_report::Coverage,
};
use rollcall_probe::{Host, kubernetes::Destination};
use rollcall_source::{
    Discovered,
    kubernetes::{Config, PODS, Pods},
};

pub(super) use self::expected::Expected;
use self::probes::Inherited;
use super::{
    annotations::{Annotations, Kind, Tuning},
    check::{self, Tuned},
    events::Problems,
    gate::{self, Checks, Gated},
    namespaces::Namespaces,
    profile::PartialProfile,
    workload::Workload,
};

/// What is kept of a pod that has not ended.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Pod {
    namespace: String,
    name: String,
    uid: String,
    workload: Workload,
    /// Whether it opts in or out, if it says.
    probe: Option<bool>,
    is_probed: bool,
    /// `None` until it has an address. It also has them if only its Namespace could have it probed.
    checks: Option<Vec<Check>>,
    tuning: Tuning,
    profile: PartialProfile,
    startup_grace: Duration,
    has_own_grace: bool,
    maintenance_until: Option<String>,
    depends_on: Option<String>,
    /// The ids of the checks that are kubelet's probes, if it has any.
    kubelets_probes: Option<String>,
    /// Whether a hub heeds what is reported of it.
    is_of_interest: bool,
    gate: Option<Gated>,
    pub(super) problems: Option<Problems>,
}

#[derive(Debug, Clone, PartialEq)]
struct Check {
    assigned: CheckSpec,
    tuned: Tuned,
    role: Role,
    initial_delay: Duration,
    /// Of its container; of all together for a check from an annotation.
    life: Life,
}

/// How far a container has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Life {
    /// Since when it runs, once it has passed its startup probe.
    started: Option<Timestamp>,
    /// How often it has ended.
    deaths: i32,
    is_ready: bool,
}

/// What to do about a pod now.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) instance: Option<Discovered>,
    /// Whether any check is still to start.
    pub(super) is_starting: bool,
    pub(super) gate: Option<Gated>,
    /// When the plan changes by itself.
    pub(super) expires: Option<Timestamp>,
}

/// Where the agent runs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Site<'a> {
    pub(super) node: &'a str,
    /// Whether its loopback is the node's.
    pub(super) has_host_network: bool,
    pub(super) coverage: Coverage,
}

impl Pod {
    /// `None` for a pod that is being deleted or has ended: its address may be another's soon.
    pub(super) fn of(pod: &core::Pod, config: &Config) -> Option<Self> {
        if pod.metadata.deletion_timestamp.is_some() || has_ended(pod) {
            return None;
        }
        let namespace = pod.namespace()?;
        let mut annotations = Annotations::read(Kind::Pod, pod.annotations());
        let is_watched = config.selects(&namespace) && config.pods != Pods::Off;
        let is_probed = is_watched && config.watches(annotations.probe);
        let (may_be_probed, invalid) =
            (is_watched && annotations.probe != Some(false), annotations.problems.len());
        let checks = if may_be_probed { checks(pod, &mut annotations) } else { Some(Vec::new()) };
        if !is_probed {
            annotations.problems.truncate(invalid);
        }
        let inherited = checks.iter().flatten().filter(|it| it.role != Role::Other);
        let inherited: Vec<_> = inherited.map(|it| it.assigned.definition.id.as_str()).collect();
        Some(Self {
            kubelets_probes: (!inherited.is_empty()).then(|| inherited.join(",")),
            is_of_interest: !is_batch(pod, &annotations),
            depends_on: annotations.depends_on(&namespace),
            namespace,
            name: pod.name_any(),
            uid: pod.uid()?,
            workload: Workload::of(pod),
            probe: annotations.probe,
            is_probed,
            checks,
            profile: PartialProfile::of(&pod.metadata, &annotations, config),
            tuning: annotations.tuning,
            has_own_grace: annotations.startup_grace.is_some(),
            startup_grace: annotations.startup_grace.unwrap_or(config.startup_grace.get()),
            maintenance_until: annotations.maintenance_until.map(|end| end.to_string()),
            gate: Gated::of(pod),
            problems: Problems::of(pod, Kind::Pod, annotations.problems).filter(|_| is_watched),
        })
    }

    /// The same with the defaults of its Namespace. If that is not selected, only its gate is left.
    pub(super) fn within(&self, namespaces: &Namespaces, config: &Config) -> Self {
        let mut pod = self.clone();
        let Some(defaults) = namespaces.defaults(&self.namespace) else {
            return Self { is_probed: false, problems: None, ..pod };
        };
        pod.is_probed =
            config.selects(&self.namespace) && config.watches(self.probe.or(defaults.probe));
        pod.profile = self.profile.or(&defaults.profile);
        if let Some(grace) = defaults.startup_grace.filter(|_| !self.has_own_grace) {
            pod.startup_grace = grace;
        }
        if self.maintenance_until.is_none() {
            pod.maintenance_until = defaults.maintenance_until.map(|end| end.to_string());
        }
        for check in pod.checks.iter_mut().flatten() {
            let tuned = check.tuned.with_defaults(&self.tuning, &defaults.tuning);
            if tuned != check.tuned
                && let Ok(assigned) = tuned.prepare(Destination::Assigned)
            {
                (check.assigned, check.tuned) = (assigned, tuned);
            }
        }
        pod
    }

    pub(super) fn plan(&self, site: Site<'_>, now: Timestamp) -> Plan {
        let checks = if self.is_probed { self.checks.as_deref() } else { Some(&[][..]) };
        let mut plan = Plan { is_starting: checks.is_none(), ..Plan::default() };
        let mut holds_gate = plan.is_starting;
        let (mut running, mut graces, mut lives) = (Vec::new(), Vec::new(), Vec::new());
        for check in checks.into_iter().flatten().filter(|check| check.can_run_at(site)) {
            let (stage, until) = check.stage(self.startup_grace, now);
            plan.expires = plan.expires.into_iter().chain(until).min();
            let Stage::Running(grace) = stage else {
                plan.is_starting = true;
                // The initial delay of a liveness probe can be far longer than the start.
                holds_gate |= !check.life.is_ready;
                continue;
            };
            running.push(check.assigned.clone());
            graces.extend(grace.map(|grace| (check.assigned.definition.id.clone(), grace)));
            lives.push(check.life);
        }
        let mut meta = vec![
            (KIND, Kind::Pod.as_str()),
            (NAMESPACE, &self.namespace),
            (NODE, site.node),
            (POD, &self.name),
            (UID, &self.uid),
            (WORKLOAD, &self.workload.name),
            (WORKLOAD_KIND, &self.workload.kind),
        ];
        meta.extend(self.maintenance_until.as_deref().map(|end| (MAINTENANCE_UNTIL, end)));
        meta.extend(self.depends_on.as_deref().map(|names| (dependencies::KEY, names)));
        let left_to_hub =
            self.kubelets_probes.as_deref().filter(|_| site.coverage != Coverage::None);
        meta.extend(left_to_hub.map(|ids| (LEFT_TO_HUB, ids)));
        let is_reported = site.coverage == Coverage::All && self.is_of_interest;
        let id = format!("{}.{}", self.name, self.namespace);
        let service = format!("{}.{}", self.workload.name, self.namespace);
        let revision = BuildHasherDefault::<DefaultHasher>::default().hash_one(lives);
        plan.instance = check::registration(PODS, &id, &service, &meta, running)
            .map(|registration| Discovered { registration, graces, revision })
            .map(|it| check::with_meta(it, self.profile.clone().complete().to_meta()))
            .map(|it| if is_reported { check::reported(it) } else { it });
        let checks = match &plan.instance {
            _ if holds_gate => Checks::Pending,
            Some(instance) => Checks::Running(instance.id().clone()),
            None => Checks::None,
        };
        plan.gate = self.gate.clone().map(|gate| Gated { checks, ..gate });
        plan
    }
}

/// Whether a check runs.
enum Stage {
    Waiting,
    Running(Option<Grace>),
}

impl Check {
    /// kubelet reaches a host-network pod on the node's loopback, but an agent only from there.
    fn can_run_at(&self, site: Site<'_>) -> bool {
        let host = self.assigned.endpoint.as_ref().map(|endpoint| &endpoint.host);
        site.has_host_network || !matches!(host, Some(Host::Ip(ip)) if ip.is_loopback())
    }

    /// Its stage, and when that ends by itself.
    fn stage(&self, startup_grace: Duration, now: Timestamp) -> (Stage, Option<Timestamp>) {
        let Life { started, deaths, is_ready } = self.life;
        if is_ready && self.role == Role::Readiness {
            return (Stage::Running(Some(Grace::ProbePasses)), None);
        }
        let pod_ready = Stage::Running(is_ready.then_some(Grace::PodReady));
        let Some(started) = started else {
            return (if deaths > 0 { pod_ready } else { Stage::Waiting }, None);
        };
        let first_probe = started.after(self.initial_delay);
        let end_of_grace = first_probe.after(startup_grace);
        if now >= end_of_grace {
            // Otherwise kubelet would have restarted the container by now.
            let passes = is_ready && self.role == Role::Liveness;
            (if passes { Stage::Running(Some(Grace::ProbePasses)) } else { pod_ready }, None)
        } else if deaths > 0 {
            (pod_ready, Some(end_of_grace))
        } else if now < first_probe {
            (Stage::Waiting, Some(first_probe))
        } else {
            (Stage::Running(Some(Grace::Starting)), Some(end_of_grace))
        }
    }
}

impl Life {
    fn of(status: &ContainerStatus) -> Self {
        let state = status.state.as_ref();
        let since = state.and_then(|state| state.running.as_ref()?.started_at.as_ref());
        let since = since.map(|time| Timestamp::from_millis(time.0.as_millisecond()));
        // While a container waits to be started again, its count of restarts is one behind.
        let has_run = status.last_state.as_ref().is_some_and(|last| last.terminated.is_some());
        let is_dead = state.is_some_and(|state| {
            state.terminated.is_some() || (state.waiting.is_some() && has_run)
        });
        Self {
            started: since.filter(|_| status.started != Some(false)),
            deaths: status.restart_count.saturating_add(is_dead.into()),
            is_ready: status.ready,
        }
    }

    /// The life of a pod whose containers have these.
    fn of_all(lives: &[Self], is_ready: bool) -> Self {
        let started: Option<Vec<_>> = lives.iter().map(|life| life.started).collect();
        let deaths = lives.iter().fold(0, |sum: i32, life| sum.saturating_add(life.deaths));
        Self { started: started.and_then(|all| all.into_iter().max()), deaths, is_ready }
    }
}

/// Whether a pod's work is over. Its phase says so only once kubelet has stopped the sidecars too.
fn has_ended(pod: &core::Pod) -> bool {
    let (Some(spec), Some(status)) = (&pod.spec, &pod.status) else { return false };
    let exit_code = |container| last_exit_code(spec, container, status_of(container, status)?);
    let mut init = spec.init_containers.iter().flatten();
    matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"))
        || init.any(|container| exit_code(container).is_some_and(|code| code != 0))
        || (may_complete(spec) && spec.containers.iter().all(|it| exit_code(it).is_some()))
}

pub(super) fn may_complete(spec: &core::PodSpec) -> bool {
    matches!(spec.restart_policy.as_deref(), Some("Never" | "OnFailure"))
}

/// Whether a hub takes a pod to be meant to end. A pod without an owner that opts in is meant to serve.
pub(super) fn is_batch(pod: &core::Pod, annotations: &Annotations) -> bool {
    pod.spec.as_ref().is_some_and(may_complete)
        && !(annotations.probe == Some(true) && Workload::of(pod).is_bare_pod())
}

/// How a container has ended, if it will not be started again.
fn last_exit_code(
    spec: &core::PodSpec,
    container: &core::Container,
    status: &ContainerStatus,
) -> Option<i32> {
    let code = status.state.as_ref()?.terminated.as_ref()?.exit_code;
    match container.restart_policy.as_deref().or(spec.restart_policy.as_deref())? {
        "Never" => Some(code),
        "OnFailure" if code == 0 => Some(code),
        _ => None,
    }
}

fn status_of<'a>(
    container: &core::Container,
    status: &'a core::PodStatus,
) -> Option<&'a ContainerStatus> {
    let statuses = [&status.container_statuses, &status.init_container_statuses];
    statuses.into_iter().flatten().flatten().find(|of| of.name == container.name)
}

/// All checks of a pod; `None` until it has an address.
fn checks(pod: &core::Pod, annotations: &mut Annotations) -> Option<Vec<Check>> {
    let (spec, status) = (pod.spec.as_ref()?, pod.status.as_ref()?);
    let listed = status.pod_ips.iter().flatten().map(|address| &address.ip);
    let mut addresses: Vec<IpAddr> =
        status.pod_ip.iter().chain(listed).filter_map(|ip| ip.parse().ok()).collect();
    addresses.dedup();
    let primary = *addresses.first()?;
    let hosts = check::hosts(&addresses, annotations);
    let containers = containers(spec, status);
    annotations.tuning.may_complete = may_complete(spec);
    let mut checks = Vec::new();
    for (container, life) in containers.iter().filter(|_| annotations.inherit != Some(false)) {
        let Some(probe) = Inherited::of(container) else { continue };
        let hosts = probe.hosts(&hosts, &addresses, spec.host_network == Some(true));
        // What cannot be sent is left to kubelet, like an `exec` probe.
        let made = probe.draft.at(&hosts, Destination::Assigned, &annotations.tuning);
        checks.extend(made.into_iter().flatten().map(|(assigned, tuned)| Check {
            role: probe.role_at(assigned.endpoint.as_ref().map(|at| &at.host), primary),
            assigned,
            tuned,
            initial_delay: probe.initial_delay,
            life: *life,
        }));
    }
    let port_of = |text: &str| match text.parse() {
        Ok(number) => check::port(number),
        Err(_) => spec_containers(spec).find_map(|container| probes::named_port(container, text)),
    };
    let taken: Vec<_> = checks.iter().map(|check| &check.assigned).collect();
    let annotated = check::annotated(annotations, &hosts, Destination::Assigned, &taken, port_of);
    let lives: Vec<_> = containers.iter().map(|(_, life)| *life).collect();
    let life = Life::of_all(&lives, gate::holds(pod, "ContainersReady"));
    checks.extend(annotated.into_iter().map(|(assigned, tuned)| Check {
        assigned,
        tuned,
        role: Role::Other,
        initial_delay: Duration::ZERO,
        life,
    }));
    Some(checks)
}

/// The containers that keep running: the pod's own and its sidecars.
pub(super) fn spec_containers(spec: &core::PodSpec) -> impl Iterator<Item = &core::Container> {
    let init = spec.init_containers.iter().flatten();
    spec.containers.iter().chain(init.filter(|container| is_sidecar(container)))
}

pub(super) fn is_sidecar(container: &core::Container) -> bool {
    container.restart_policy.as_deref() == Some("Always")
}

/// These containers with their lives, without those that have completed for good.
fn containers<'a>(
    spec: &'a core::PodSpec,
    status: &core::PodStatus,
) -> Vec<(&'a core::Container, Life)> {
    let each = spec_containers(spec).filter_map(|container| {
        let status = status_of(container, status);
        let has_completed = status.and_then(|it| last_exit_code(spec, container, it)) == Some(0);
        (!has_completed).then(|| (container, status.map(Life::of).unwrap_or_default()))
    });
    each.collect()
}
