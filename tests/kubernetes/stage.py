"""The order of the scenarios. Run by run.sh; those of one step run at the same time."""

import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import chart
import dashboard
import gate
import installs
import monitoring
import outages
import pods
import reloading
import shared
from lab import agents, await_rollout, create_namespace, expect, helm, until
from steps import BEGAN, conclude, step
from workloads import create_deployment, create_service, ready_pods

# This stage tests the agents alone.
NO_HUB = {"hub": {"enabled": False}}
VALUES = NO_HUB | {
    "readinessGate": {"enabled": True},
    "dashboards": {"enabled": True},
    "secrets": ["vault"],
    "affinity": shared.AFFINITY,
    # Three nodes share this machine's CPUs, and an agent that is starved abstains.
    "resources": {"requests": {"cpu": "1"}},
}


def install():
    """helm install with no values but the image and no hub, under Pod Security `restricted`"""
    helm("install", **NO_HUB)
    await_rollout("daemonset", "rollcall", "rollcall")
    expect("agents", len(agents()), 3)


def upgrade():
    """helm upgrade replaces the agents one by one, and no alert fires"""
    began, old = time.time(), {pod["metadata"]["uid"] for pod in agents().values()}
    reloading.create_secret()
    helm("upgrade", **VALUES)
    await_rollout("daemonset", "rollcall", "rollcall")
    expect(
        "old agents", old & {pod["metadata"]["uid"] for pod in agents().values()}, set()
    )
    until(
        "gauges of the gate",
        lambda: len(monitoring.query('rollcall_readiness_gate_pods{state="ready"}')),
        3,
    )
    expect(
        "alerts",
        monitoring.alerts_since(
            began, 'alertstate="firing",alertname!="RollcallWatchdog"'
        ),
        [],
    )


def scenarios():
    create_namespace("rollcall", **{"pod-security.kubernetes.io/enforce": "restricted"})
    create_namespace("shop")
    create_deployment("shop", "web", 3)
    create_deployment("shop", "cart", 3)
    create_deployment("shop", "api", 1, nodeName="node1")
    create_service("shop", "api", {"probe": "true", "interval": "2s"})
    shared.prepare()
    chart.define_operator_objects()

    step(chart.kustomization, pods.host_network_agent)
    # Before the agents that raise alerts, which would probe these releases too.
    step(*installs.SHIPPED.values(), installs.overrides)
    if not step(install):
        return
    step(pods.found_without_configuration, pods.command_line, pods.metrics_port)
    step(
        pods.only_kubelet_reaches,
        pods.rolling_update,
        pods.recreated_pod,
        pods.killed_container,
        pods.bad_annotation,
        pods.host_network_pod,
        pods.left_alone,
        shared.ingress,
        shared.route,
        shared.kinds_of_services,
    )
    gate.create_workloads()
    if not step(upgrade):
        return
    step(shared.service_moves)

    with ThreadPoolExecutor() as pool:
        pool.submit(step, partial(reloading.changed_files, VALUES))
        step(gate.out_and_back, gate.admission_policy)
        step(gate.last_ready_pod)
        step(gate.maintenance)
        step(gate.notes)

    # One failing pod on each node, while the alerts take their time.
    web, cart = ready_pods("shop", "web", 3), ready_pods("shop", "cart", 3)
    step(
        partial(outages.broken_pod, web[0]),
        partial(outages.api_outage, cart[1]),
        partial(outages.cut_off_node, cart[2]),
    )
    step(
        outages.lost_node,
        partial(dashboard.every_panel_has_data, BEGAN, of_hub=False),
    )
    step(partial(outages.nothing_else, web[0]))


def main():
    with monitoring.running():
        scenarios()
    conclude()


if __name__ == "__main__":
    main()
