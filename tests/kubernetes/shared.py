"""Targets that belong to no node, and so are shared among the agents."""

from lab import agents, api, call, expect, items, path, throughout, until
from monitoring import health, labels, total
from workloads import annotated, name_of

# The chart is installed with this affinity, so that a label keeps the agent off a node.
AWAY = {"key": "test/no-agent", "operator": "DoesNotExist"}
AFFINITY = {
    "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchExpressions": [AWAY]}]
        }
    }
}

PROBED = annotated({"probe": "true", "interval": "2s"})
GATEWAY_API = "gateway.networking.k8s.io"
# Further Services of the Deployment `api`, which is on node1.
SERVICES = {
    "headless": {"clusterIP": "None"},
    "local": {"internalTrafficPolicy": "Local"},
}


def define(kind):
    """A kind of the Gateway API, without a schema."""
    plural = f"{kind.lower()}s"
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True}
    definition = {
        "metadata": {
            "name": f"{plural}.{GATEWAY_API}",
            "annotations": {"api-approved.kubernetes.io": "unapproved, for a test"},
        },
        "spec": {
            "group": GATEWAY_API,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [version | {"schema": {"openAPIV3Schema": schema}}],
        },
    }
    api("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    until(plural, lambda: call("GET", path(plural))[0], 200)


def prepare():
    """Before the agents start. GRPCRoute stays undefined, which must raise no alert."""
    define("Gateway")
    define("HTTPRoute")
    ports = [{"name": "http", "port": 80, "targetPort": "http"}]
    for name, more in SERVICES.items():
        metadata = {"name": name, "annotations": PROBED}
        spec = {"selector": {"app": "api"}, "ports": ports, **more}
        api("POST", path("services", "shop"), {"metadata": metadata, "spec": spec})


def probers(target):
    return labels(f'rollcall_target_healthy{{target="{target}"}} == 1', "node")


def one_prober(target, other_than=None):
    """Waits until one agent probes the target, sees that it stays so, and returns its node."""

    def settled():
        found = probers(target)
        return found if len(found) == 1 and found != [other_than] else None

    # Agents are scraped at different moments, and a new one only after some seconds. So a handover
    # shows as complete only when every agent has known of the change for a whole scrape interval.
    ready, seen = len(agents()), "rollcall_kubernetes_agents"
    until(
        "the agents that see all others",
        lambda: total(f"count({seen} == {ready} and {seen} offset 2s == {ready})"),
        ready,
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


def kinds_of_services():
    """a headless Service is probed at its target port, and a node-local one from its pod's node"""
    one_prober("headless.shop.svc")
    expect("the prober", one_prober("local.shop.svc"), "node1")
    for name in SERVICES:
        api("DELETE", path("services", "shop", name))


def route():
    """an annotated HTTPRoute is probed by one agent, at the listener of its Gateway"""
    # There is no controller, so the host is a name that leads to the Service.
    listener = {"name": "http", "port": 80, "protocol": "HTTP"}
    gateway = {"gatewayClassName": "none", "listeners": [listener]}
    spec = {
        "parentRefs": [{"name": "front"}],
        "hostnames": ["api.shop.svc.cluster.local"],
        "rules": [{"backendRefs": [{"name": "api", "port": 80}]}],
    }
    for kind, body in ("Gateway", gateway), ("HTTPRoute", spec):
        head = {"apiVersion": f"{GATEWAY_API}/v1", "kind": kind}
        metadata = {"name": "front", "annotations": PROBED}
        whole = head | {"metadata": metadata, "spec": body}
        api("POST", path(f"{kind.lower()}s", "shop"), whole)
    one_prober("front.shop.httproute")
    api("DELETE", path("httproutes", "shop", "front"))
    until("its health, once it is deleted", lambda: health("front.shop.httproute"), [])
