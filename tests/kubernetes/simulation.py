"""The chart in a cluster whose nodes and pods are only objects, with one real agent and one real hub."""

import lab
import objects
from api_client import for_each
from lab import Json, api, path
from nodes import Node
from processes import Daemon

# The agent has the chart's ports.
HUB_LISTEN = {
    "http": "127.0.0.1:8510",
    "grpc": "127.0.0.1:8512",
    "metrics": "127.0.0.1:9851",
}


class Cluster:
    """The daemons are not started yet. The agent is that of `node`."""

    def __init__(
        self, binary: str, nodes: int, workloads: list[objects.Workload], config: Json
    ) -> None:
        lab.helm("install", "--create-namespace", config=config)
        daemon_set = api("GET", path("daemonsets", "rollcall", "rollcall"))
        self.nodes = [Node(number, daemon_set) for number in range(nodes)]
        self.node = self.nodes[0]
        self.workloads = workloads
        for_each(Node.join, self.nodes)
        for_each(lab.create_namespace, {it.namespace for it in workloads})
        for_each(objects.create_workload, workloads)
        for_each(objects.create_pods, workloads)
        self.agent = Daemon(binary, "daemonsets", "rollcall")
        self.hub = Daemon(binary, "deployments", "rollcall-hub", **HUB_LISTEN)
