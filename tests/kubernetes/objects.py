"""Nodes, workloads and pods that are only objects, as kubelets and controllers would write them."""

import itertools
import random
import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime
from ipaddress import IPv4Network

from api_client import admin
from lab import Json, path

PODS_PER_NODE = 30
WORKLOADS_PER_NAMESPACE = 30
REPLICAS = 1, 1, 2, 2, 3, 3, 4, 6, 8, 30
PORT = 8080
REVISION = "5d8f7c9b6d"

# Each node has a /24 of the first. The second is the upper half of the cluster's range.
POD_NETWORK = IPv4Network("10.64.0.0/11")
SERVICE_NETWORK = IPv4Network("10.96.128.0/17")


@dataclass
class Workload:
    """A Deployment with its Service."""

    name: str
    namespace: str
    cluster_ip: str
    is_probed: bool
    # The node of each pod, and the last byte of its address.
    places: list[tuple[int, int]]
    # Further settings of its pods' readiness probe, and further annotations of its Service.
    probe: Json = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)

    @property
    def nodes(self) -> list[int]:
        return [node for node, _ in self.places]

    @property
    def deployment(self) -> str:
        """Its id at the hub."""
        return f"{self.name}.{self.namespace}.deployment"

    @property
    def service(self) -> str:
        """Its id at the hub and in the agents' work."""
        return f"{self.name}.{self.namespace}.svc"


def plan(nodes: int) -> list[Workload]:
    """Fills all nodes, the same way in every run."""
    places = list(itertools.product(range(nodes), range(1, PODS_PER_NODE + 1)))
    random.Random(0).shuffle(places)
    workloads: list[Workload] = []
    while places:
        index = len(workloads)
        turn, kind = divmod(index, len(REPLICAS))
        workloads.append(
            Workload(
                name=f"app-{index:05}",
                namespace=f"team-{index // WORKLOADS_PER_NAMESPACE:03}",
                cluster_ip=str(SERVICE_NETWORK[index + 1]),
                is_probed=(turn + kind) % 5 == 0,
                places=places[-REPLICAS[kind] :],
            )
        )
        del places[-REPLICAS[kind] :]
    return workloads


def node_name(node: int) -> str:
    return f"worker-{node:04}"


def address(node: int, last_byte: int) -> str:
    return str(POD_NETWORK[256 * node + last_byte])


def now() -> str:
    return f"{datetime.now(UTC):%FT%T.%fZ}"


def condition(kind: str, holds: bool) -> Json:
    return {"type": kind, "status": str(holds), "lastTransitionTime": now()}


def create_node(name: str) -> None:
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}
    pressures = "MemoryPressure", "DiskPressure", "PIDPressure"
    conditions = [condition("Ready", True), *(condition(it, False) for it in pressures)]
    status = {
        "conditions": [it | {"lastHeartbeatTime": now()} for it in conditions],
        "capacity": {"cpu": "16", "memory": "64Gi", "pods": "110"},
        "images": [
            {"names": [f"localhost/app-{it}@sha256:{it:064}"], "sizeBytes": 10**8}
            for it in range(PODS_PER_NODE)
        ],
    }
    node = {"metadata": {"name": name, "labels": labels}, "status": status}
    admin.call("POST", path("nodes"), node)
    spec = {"holderIdentity": name, "renewTime": now()}
    lease = {"metadata": {"name": name}, "spec": spec}
    admin.call("POST", path("leases", "kube-node-lease"), lease)


def template(workload: Workload) -> Json:
    container = {
        "name": "web",
        "image": f"localhost/{workload.namespace}/{workload.name}:1.8.0",
        "ports": [{"name": "http", "containerPort": PORT}],
        "env": [{"name": f"SETTING_{it}", "value": "x" * 40} for it in range(20)],
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
        "readinessProbe": {
            "httpGet": {"path": "/healthz", "port": "http"},
            "timeoutSeconds": 2,
            **workload.probe,
        },
    }
    labels = {"app": workload.name, "team": workload.namespace, "version": "1.8.0"}
    return {"metadata": {"labels": labels}, "spec": {"containers": [container]}}


def create_workload(workload: Workload) -> None:
    metadata, selector = {"name": workload.name}, {"app": workload.name}
    spec = {
        "replicas": len(workload.places),
        "selector": {"matchLabels": selector},
        "template": template(workload),
    }
    deployment = {"metadata": metadata, "spec": spec}
    admin.call("POST", path("deployments", workload.namespace), deployment)
    annotations = {"rollcall.dev/probe": "true"} if workload.is_probed else {}
    service = {
        "metadata": metadata | {"annotations": annotations | workload.annotations},
        "spec": {
            "clusterIP": workload.cluster_ip,
            "selector": selector,
            "ports": [{"name": "http", "port": PORT}],
        },
    }
    admin.call("POST", path("services", workload.namespace), service)


def create_pods(workload: Workload) -> None:
    pod = template(workload)
    pod["metadata"]["labels"]["pod-template-hash"] = REVISION
    owner = {
        "kind": "ReplicaSet",
        "name": f"{workload.name}-{REVISION}",
        "uid": str(uuid.uuid4()),
    }
    for node, last_byte in workload.places:
        created = create_pod(workload.namespace, pod, owner, node_name(node))
        set_running(created, address(node, last_byte), is_ready=True)


def create_pod(namespace: str, template: Json, owner: Json, node: str) -> Json:
    metadata = template["metadata"] | {
        "name": f"{owner['name']}-{uuid.uuid4().hex[:8]}",
        "ownerReferences": [owner | {"apiVersion": "apps/v1", "controller": True}],
    }
    pod = {"metadata": metadata, "spec": template["spec"] | {"nodeName": node}}
    return admin.call("POST", path("pods", namespace), pod)


def path_of(pod: Json) -> str:
    return path("pods", pod["metadata"]["namespace"], pod["metadata"]["name"])


def set_running(pod: Json, ip: str, is_ready: bool) -> None:
    (container,) = pod["spec"]["containers"]
    started = pod["metadata"]["creationTimestamp"]
    digest = 2 * pod["metadata"]["uid"].replace("-", "")
    done = "PodScheduled", "PodReadyToStartContainers", "Initialized"
    status = {
        "phase": "Running",
        "startTime": started,
        "podIP": ip,
        "podIPs": [{"ip": ip}],
        "conditions": [
            *(condition(it, True) for it in done),
            *(condition(it, is_ready) for it in ("ContainersReady", "Ready")),
        ],
        "containerStatuses": [
            {
                "name": container["name"],
                "image": container["image"],
                "imageID": f"sha256:{digest}",
                "containerID": f"containerd://{digest}",
                "ready": is_ready,
                "started": True,
                "state": {"running": {"startedAt": started}},
            }
        ],
    }
    admin.call("PATCH", f"{path_of(pod)}/status", {"status": status})
