"""The readiness gate, and the admission policy that confines it."""

from lab import (
    agent_token,
    agents,
    call,
    create_namespace,
    expect,
    path,
    throughout,
    until,
)
from monitoring import total
from workloads import (
    GATE,
    container,
    create_deployment,
    create_pod,
    create_service,
    endpoints,
    fail,
    mend,
    name_of,
    ready_pods,
)

# kubelet knows nothing of this check, so only the gate can act on it.
DEEP = {"probe.http": ":http/deep", "interval": "1s"}


def create_workloads():
    """Their pods are not ready until the gate is turned on."""
    unprobed = [container(readinessProbe=None)]
    create_namespace("gated")
    create_deployment("gated", "web", 3, DEEP, readinessGates=GATE, containers=unprobed)
    create_service("gated", "web")
    for name, node in ("own", "node1"), ("foreign", "node2"):
        create_pod(
            "gated", name, {"probe": "false"}, nodeName=node, containers=unprobed
        )


def all_in():
    pods = ready_pods("gated", "web", 3)
    until("endpoints", lambda: len(endpoints("gated", "web")), 3)
    return pods


def out_and_back():
    """the gate takes a pod out of its EndpointSlice, and back"""
    broken, *others = all_in()
    fail(broken, "deep")
    until(
        "endpoints",
        lambda: endpoints("gated", "web"),
        set(map(name_of, others)),
        90,
    )
    mend(broken, "deep")
    until("endpoints", lambda: len(endpoints("gated", "web")), 3)


def last_ready_pod():
    """when all replicas fail at once, the gate keeps one in"""
    pods = all_in()
    for pod in pods:
        fail(pod, "deep")

    def remaining():
        count = len(endpoints("gated", "web"))
        expect("an endpoint remains", count > 0)
        return count

    try:
        until("endpoints", remaining, 1, 90)
        throughout("endpoints", remaining, 1, 8)
        until(
            "pods kept as the last",
            lambda: total('rollcall_readiness_gate_pods{state="last_ready"}'),
            1,
            10,
        )
    finally:
        for pod in pods:
            mend(pod, "deep")
    until("endpoints", remaining, 3)


def admission_policy():
    """the admission policy leaves an agent only its own conditions, on its own node"""
    ready_pods("gated", "own")
    bound = agent_token(agents()["node1"])

    def condition(kind):
        return {"status": {"conditions": [{"type": kind, "status": "False"}]}}

    def patch(pod, change, token=bound):
        return call(
            "PATCH", path("pods", "gated", f"{pod}/status?dryRun=All"), change, token
        )

    def refused(why, *arguments):
        status, text = patch(*arguments)
        expect(
            f"{arguments[:2]} is refused for {why!r}: {status} {text[:300]}",
            status == 403 and why in text,
        )

    status, text = patch("own", condition("rollcall.dev/ready"))
    expect(f"its own condition: {text[:300]}", status, 200)
    refused("of its own node", "foreign", condition("rollcall.dev/ready"))
    refused("of its own node", "own", condition("rollcall.dev/ready"), agent_token())
    refused("only rollcall.dev/ conditions", "own", condition("Ready"))
    refused("only rollcall.dev/ conditions", "own", condition("example.com/other"))
    refused("only rollcall.dev/ conditions", "own", {"status": {"conditions": None}})
    refused("pod's status", "own", {"status": {"phase": "Failed"}})
    refused("pod's status", "own", {"status": {"message": "added"}})
    refused("pod's status", "own", {"status": {"startTime": None}})
    refused("pod's metadata", "own", {"metadata": {"labels": {"app": "other"}}})
