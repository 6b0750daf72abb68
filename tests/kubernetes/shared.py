"""Targets that belong to no node, and so are shared among the agents."""

from lab import agents, api, items, path, throughout, until
from monitoring import health, labels, total
from workloads import name_of

# The chart is installed with this affinity, so that a label keeps the agent off a node.
AWAY = {"key": "test/no-agent", "operator": "DoesNotExist"}
AFFINITY = {
    "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchExpressions": [AWAY]}]
        }
    }
}


def probers(target):
    return labels(f'rollcall_target_healthy{{target="{target}"}} == 1', "node")


def one_prober(target, other_than=None):
    """Waits until one agent probes the target, sees that it stays so, and returns its node."""

    def settled():
        found = probers(target)
        return found if len(found) == 1 and found != [other_than] else None

    until(
        "agents that each agent sees",
        lambda: total("min(rollcall_kubernetes_agents)"),
        len(agents()),
    )
    found = until(f"one agent probes {target}", settled)
    throughout(f"the agents that probe {target}", lambda: probers(target), found, 4)
    return found[0]


def service_moves():
    """a Service is probed by exactly one agent, before and after that agent is deleted"""
    node = one_prober("api.shop.svc")
    agent = name_of(agents()[node])
    api("PATCH", path("nodes", name=node), {"metadata": {"labels": {AWAY["key"]: ""}}})
    try:
        until(
            f"{agent} is deleted",
            lambda: agent not in [name_of(pod) for pod in items("pods", "rollcall")],
        )
        one_prober("api.shop.svc", other_than=node)
    finally:
        api(
            "PATCH",
            path("nodes", name=node),
            {"metadata": {"labels": {AWAY["key"]: None}}},
        )
    until("agents", lambda: len(agents()), 3)
    one_prober("api.shop.svc")


def ingress():
    """an annotated Ingress is probed by one agent, by its host's name"""
    # There is no ingress controller, so the host is a name that leads to the Service.
    backend = {"service": {"name": "api", "port": {"number": 80}}}
    paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
    spec = {"rules": [{"host": "api.shop.svc.cluster.local", "http": {"paths": paths}}]}
    metadata = {
        "name": "front",
        "annotations": {"prometheus.io/probe": "true", "rollcall.dev/interval": "2s"},
    }
    api("POST", path("ingresses", "shop"), {"metadata": metadata, "spec": spec})
    one_prober("front.shop.ing")
    api("DELETE", path("ingresses", "shop", "front"))
    until("its health, once it is deleted", lambda: health("front.shop.ing"), [])
