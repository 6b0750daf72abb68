"""The readiness gate, and the admission policy that confines it."""

from datetime import UTC, datetime, timedelta

from lab import (
    agent_token,
    agents,
    api,
    call,
    create_namespace,
    expect,
    path,
    run,
    throughout,
    until,
)
from monitoring import health, total
from workloads import (
    GATE,
    annotated,
    container,
    create_deployment,
    create_pod,
    create_service,
    endpoints,
    fail,
    mend,
    name_of,
    ready_pods,
    target_of,
)

# kubelet knows nothing of this check, so only the gate can act on it.
DEEP = {"probe.http": ":http/deep", "interval": "1s"}


def create_workloads():
    """Their pods are not ready until the gate is turned on."""
    unprobed = [container(readinessProbe=None)]
    create_namespace("gated")
    for name, replicas in ("web", 3), ("planned", 2):
        create_deployment(
            "gated", name, replicas, DEEP, readinessGates=GATE, containers=unprobed
        )
        create_service("gated", name)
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


def maintenance():
    """maintenance-until takes a pod out, until the annotation is removed or its time has come"""
    pods = ready_pods("gated", "planned", 2)
    both = set(map(name_of, pods))

    def annotate(pod, length):
        end = length and f"{datetime.now(UTC) + length:%Y-%m-%dT%H:%M:%SZ}"
        change = {"metadata": {"annotations": annotated({"maintenance-until": end})}}
        api("PATCH", path("pods", "gated", name_of(pod)), change)

    def expect_state(pod, healthy, serving):
        until("its health", lambda: health(target_of(pod)), healthy)
        until("endpoints", lambda: endpoints("gated", "planned"), serving)

    for pod, rest in zip(pods, (None, timedelta(seconds=3))):
        expect_state(pod, [1], both)
        annotate(pod, timedelta(hours=1))
        expect_state(pod, [], both - {name_of(pod)})
        agent = name_of(agents()[pod["spec"]["nodeName"]])
        command = "kubectl", "--namespace=rollcall", "exec", agent, "--", "/rollcall"
        said = run(*command, "ls", "--status=maintenance")
        expect(f"{target_of(pod)} is in {said}", target_of(pod) in said)
        annotate(pod, rest)
        expect_state(pod, [1], both)


def notes():
    """the notes warn of readiness gates before an uninstall, and list the pods that have one"""
    said = run("helm", "get", "notes", "rollcall", "--namespace=rollcall")
    _, found, warning = said.partition("before you uninstall")
    expect(f"a warning in {said}", bool(found))
    (command,) = [line for line in warning.splitlines() if line.startswith("  kubectl")]
    listed = {line.split()[1] for line in run("sh", "-c", command).splitlines()}
    gated = ready_pods("gated", "web", 3) + ready_pods("gated", "planned", 2)
    expect("the pods", listed, set(map(name_of, gated)))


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
