//! The times that follow from kubelet's probes of a pod.

use k8s_openapi::api::core::v1::{Container, PodSpec, Probe};

use rollcall_judge::{incident::Millis, workload::probe::Role};

use super::containers;
use crate::pod::{Expected, spec_containers};

/// The period of a pod without a readiness probe, and the default of one, in seconds.
const DEFAULT_PERIOD: i32 = 10;

/// Kubernetes' defaults for how many probes in a row change the state of a container.
const DEFAULT_FAILURES: i32 = 3;
const DEFAULT_SUCCESSES: i32 = 1;

/// How far the hub depends on kubelet to learn that a pod has ceased to serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KubeletProbes {
    /// How long kubelet needs to call the pod unready, or to restart it.
    pub(super) lag: Millis,
    /// Whether the pod's agent makes all its readiness probes too.
    pub(super) are_inherited: bool,
}

impl KubeletProbes {
    /// `checks` are those that the pod's agent makes.
    pub(super) fn of(spec: &PodSpec, checks: &[Expected]) -> Self {
        let deciding = spec_containers(spec).filter_map(|container| {
            container.readiness_probe.as_ref().or(container.liveness_probe.as_ref())
        });
        let slowest = deciding.map(time_to_fail).max().unwrap_or(0);
        let probed = spec_containers(spec).filter(|container| container.readiness_probe.is_some());
        let inherited = checks.iter().filter(|check| check.role == Role::Readiness);
        Self { lag: slowest * 1000, are_inherited: inherited.count() == probed.count() }
    }
}

/// How long kubelet may take to call a healthy pod ready.
pub(super) fn period(spec: &PodSpec) -> Millis {
    let of_container = |container: &Container| {
        // After a restart of kubelet, a container may have to pass both probes.
        let probes = [&container.startup_probe, &container.readiness_probe].into_iter().flatten();
        probes.map(time_to_pass).reduce(|one, other| one + other)
    };
    containers(spec).filter_map(of_container).max().unwrap_or(DEFAULT_PERIOD.into()) * 1000
}

/// How long the probes of a pod allow it to start.
pub(super) fn startup_budget(spec: &PodSpec) -> Millis {
    let of_container = |container: &Container| {
        let startup =
            container.startup_probe.as_ref().map(|probe| delay(probe) + time_to_fail(probe));
        startup.max(container.readiness_probe.as_ref().map(delay))
    };
    containers(spec).filter_map(of_container).max().unwrap_or(0) * 1000
}

/// How soon after its start a probe can have a container killed.
pub(super) fn earliest_kill(container: &Container) -> Option<Millis> {
    let probes = [&container.startup_probe, &container.liveness_probe].into_iter().flatten();
    let seconds = probes.map(|probe| {
        // The first failure comes right after the delay.
        let further_failures =
            probe.failure_threshold.unwrap_or(DEFAULT_FAILURES).saturating_sub(1);
        delay(probe) + periods(probe, further_failures)
    });
    Some(seconds.min()? * 1000)
}

/// The seconds before the first probe.
fn delay(probe: &Probe) -> i64 {
    probe.initial_delay_seconds.unwrap_or(0).into()
}

/// The seconds that a probe needs to find a failure.
fn time_to_fail(probe: &Probe) -> i64 {
    periods(probe, probe.failure_threshold.unwrap_or(DEFAULT_FAILURES))
}

/// The seconds that a probe needs to find a success.
fn time_to_pass(probe: &Probe) -> i64 {
    periods(probe, probe.success_threshold.unwrap_or(DEFAULT_SUCCESSES))
}

/// The seconds of so many periods of a probe.
fn periods(probe: &Probe, count: i32) -> i64 {
    let product = i64::from(probe.period_seconds.unwrap_or(DEFAULT_PERIOD)) * i64::from(count);
    product.clamp(0, i32::MAX.into())
}
