"""The hub beside the measured agent, and the agent's own pod, by which the hub knows of it."""

import json
from contextlib import ExitStack

import lab
import objects
from lab import Json, api, path, until
from processes import Daemon

API = "127.0.0.1:8530"
LISTEN = {"http": API, "grpc": "127.0.0.1:0", "metrics": "127.0.0.1:9851"}

# Only the node without a kubelet has the agents' label, and none has the hub's.
AGENT_LABELS = {"kubernetes.io/os": "none"}
VALUES = {
    "nodeSelector": AGENT_LABELS,
    "hub": {"nodeSelector": {"kubernetes.io/os": "nowhere"}},
}


def run_agent_pod(node: str, address: str) -> Json:
    """Makes the DaemonSet put a pod on the node, and reports it ready as kubelet would."""
    room = {"cpu": "16", "memory": "64Gi", "pods": "250"}
    status = {"capacity": room, "allocatable": room}
    api("PATCH", path("nodes", name=f"{node}/status"), {"status": status})
    api("PATCH", path("nodes", name=node), {"metadata": {"labels": AGENT_LABELS}})

    def placed() -> list[Json]:
        pods = lab.items("pods", "rollcall", "app.kubernetes.io/name=rollcall")
        return [it for it in pods if it["spec"].get("nodeName") == node]

    (pod,) = until("the agent's pod", placed)
    objects.set_running(pod, address, is_ready=True)
    return pod


def start(stack: ExitStack, binary: str, node: str) -> Daemon:
    hub = stack.enter_context(Daemon(binary, "deployments", "rollcall-hub", **LISTEN))
    hub.start("hub", lab.hub_token())
    lease = path("leases", "rollcall", f"node-{node}")
    until("the Lease for the agent's reports", lambda: lab.call("GET", lease)[0], 200)
    return hub


def expect_at_work(hub: Daemon, deployments: set[str]) -> None:
    """The hub leads, and finds these Deployments, as NAME.NAMESPACE, available."""
    lab.expect("the hub leads", "rollcall_hub_leader 1" in hub.series())
    status, text = lab.fetch(f"http://{API}/v1/health/state/passing")
    lab.expect("the hub's answer", status, 200)
    passing = {check["ServiceName"] for check in json.loads(text)}
    lab.expect("workloads that the hub has not judged", deployments - passing, set())
