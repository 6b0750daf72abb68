"""The hub's scenes that concern whole nodes, the hub itself or the API server. They run one after the other."""

import time
from contextlib import contextmanager

import monitoring
import told
from hub_workloads import deploy, paged, remove, serving
from lab import (
    CHART,
    CLUSTER,
    api,
    attempt,
    await_rollout,
    call,
    expect,
    is_ready,
    items,
    path,
    run,
    until,
)
from told import DIRECT, NODE, PAGE, RULES, TICKET
from workloads import fail, mend, name_of, ready_pods

HUBS = "app.kubernetes.io/name=rollcall-hub"
UNREACHABLE = "RollcallKubernetesApiUnreachable"


def node_status(name):
    conditions = api("GET", path("nodes", name=name))["status"]["conditions"]
    return next(it["status"] for it in conditions if it["type"] == "Ready")


def link(node, state):
    run(CLUSTER, "exec", node, "ip", "link", "set", "eth0", state)


@contextmanager
def cut(node):
    routes = run(CLUSTER, "exec", node, "ip", "route", "show", "dev", "eth0")
    link(node, "down")
    try:
        until(f"{node}'s condition", lambda: node_status(node), "Unknown", 90)
        yield
    finally:
        link(node, "up")
        for route in routes.splitlines():
            words = "ip", "route", "replace", *route.split(), "dev", "eth0"
            run(CLUSTER, "exec", node, *words)


def await_node(node):
    until(f"{node}", lambda: call("GET", path("nodes", name=node))[0], 200)
    until(f"{node}'s condition", lambda: node_status(node), "True", 90)
    for release in told.releases:
        await_rollout("daemonset", release, "rollcall")


def on(node):
    """Asks for a node, but takes another."""
    term = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    wish = {"weight": 100, "preference": {"matchExpressions": [term]}}
    wishes = {"preferredDuringSchedulingIgnoredDuringExecution": [wish]}
    return {"affinity": {"nodeAffinity": wishes}, "topologySpreadConstraints": []}


def drain(node):
    options = "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=120s"
    run("kubectl", "drain", node, *options)


def kubelet_restart():
    """kubelet is restarted under a single replica"""
    probe = {"exec": {"command": ["true"]}}
    (pod,) = serving("kubelet-restart", spec=on("node3"), readinessProbe=probe)
    expect("its node", pod["spec"]["nodeName"], "node3")
    run(CLUSTER, "kubelet", "node3")
    time.sleep(40)
    remove("kubelet-restart")


def removed_node():
    """the node of a single replica is drained, and then tainted, cut and deleted: it is nobody's failed peer"""
    (pod,) = serving("removed-node", spec=on("node3"), start=10)
    expect("its node", pod["spec"]["nodeName"], "node3")
    until("its peers", lambda: monitoring.health("node3.peer"), [1, 1])
    began = time.time()
    drain("node3")
    ready_pods("shop", "removed-node")
    run(
        "kubectl", "taint", "node", "node3", "ToBeDeletedByClusterAutoscaler:NoSchedule"
    )
    with cut("node3"):
        time.sleep(45)
        api("DELETE", path("nodes", name="node3"))
        until("its pods", lambda: on_node("node3"), [], 120)
    window = f"[{int(time.time() - began)}s]"
    failed = (
        f'min_over_time(rollcall_target_healthy{{target="node3.peer"}}{window}) == 0'
    )
    expect("probes of it that have failed", monitoring.query(failed), [])
    # A kubelet registers its node only when it starts.
    run(CLUSTER, "kubelet", "node3")
    await_node("node3")
    remove("removed-node")


def on_node(node):
    return [name_of(it) for it in items("pods") if it["spec"].get("nodeName") == node]


def lose(node, scene):
    """Cuts a node that has the only pod of a database, one of three web servers, and a DaemonSet's."""
    db, web, logs = (f"{scene}-{name}" for name in ("db", "web", "logs"))
    deploy(db, spec={"nodeName": node}, kind="statefulsets")
    deploy(logs, None, kind="daemonsets")
    serving(web, 3)
    ready_pods("shop", db)
    ready_pods("shop", logs, 3)
    time.sleep(10)
    lost = f"node {node} is lost"
    with cut(node):
        found = [
            told.alert(NODE, f"{node}.node", lost),
            told.alert(PAGE, f"{db}.shop", lost, f"{db}-0"),
            told.alert(TICKET, f"{web}.shop", lost, "2 of 3 pods serve"),
        ]
        incidents = {each["annotations"]["incident"] for each in found}
        expect("incidents", len(incidents), 1)
        title = f"{node}.node is down: its kubelet has stopped reporting (affects {db}.shop"
        told.message(scene, title, events=("opened", "updated", "ended"))
    await_node(node)
    ready_pods("shop", db)
    ready_pods("shop", web, 3)
    until("its end", lambda: told.chat(scene)[-1]["event"], "ended", 120)
    for name, kind in (db, "statefulsets"), (web, "deployments"), (logs, "daemonsets"):
        remove(name, kind)


def lost_node():
    """a node without a hub is cut: pages for it and for db, a ticket for web, and one incident"""
    lose("node3", "lost-node")


def leader(release=DIRECT):
    lease = api("GET", path("leases", release, "rollcall-hub"))
    return lease["spec"].get("holderIdentity")


def replace_hubs(names):
    for release, name in names:
        api("DELETE", path("pods", release, name))
    gone = {name for _, name in names}
    until("another leader", lambda: leader() not in {None, *gone}, seconds=90)
    for release in told.releases:
        await_rollout("deployment", release, "rollcall-hub")
    time.sleep(20)


def all_hubs():
    return [
        (it, name_of(pod)) for it in told.releases for pod in items("pods", it, HUBS)
    ]


def outage_goes_on(scene):
    for release in told.releases:
        found = told.history(release, (PAGE, f"{scene}.shop"))
        expect(f"pages of {release}", [it["status"] for it in found], ["firing"])
    expect("messages", [it["event"] for it in told.chat(scene)], ["opened"])


def told_of_api_server():
    """Both hubs together send one ticket, and then one page."""
    for severity, receiver in ("warning", "ticket"), ("critical", "page"):
        about = UNREACHABLE, f"api_server {severity}"
        told.due_direct.add(about)
        first, *_ = until(about, lambda it=about: told.history(DIRECT, it), seconds=330)
        expect(f"the receiver of {about}", first["to"], receiver)
    for name in map(told.about_api_server, told.chat_names):
        told.message(name, "cannot reach", events=("opened", "updated", "ended"))
        until(f"the page in {name}", lambda it=name: len(told.chat(it)), 2)


def fail_over():
    """during an outage the leader is deleted, then both hubs; then the API server stops for five minutes"""
    pods = serving("fail-over", 2)
    for pod in pods:
        fail(pod)
    paged("fail-over", "readiness probe")
    replace_hubs([(DIRECT, leader())])
    replace_hubs(all_hubs())
    outage_goes_on("fail-over")

    run(CLUSTER, "api", "stop")
    try:
        told.alert(UNREACHABLE, None)
        told_of_api_server()
    finally:
        run(CLUSTER, "api", "start")
    time.sleep(70)
    outage_goes_on("fail-over")
    for pod in pods:
        mend(pod)
    until("its end", lambda: len(told.chat("fail-over")), 2, 120)
    opened, ended = told.chat("fail-over")
    expect("the incident of its end", ended["key"], opened["key"])
    remove("fail-over")


def invalid_value():
    """an invalid value in a setting of the hub fails helm upgrade --wait, and the old hubs go on"""

    def hubs():
        return {name_of(it): is_ready(it) for it in items("pods", RULES, HUBS)}

    before, release = hubs(), f"--namespace={RULES}"
    value = "--set=config.alerting.dead_mans_switch.url=nowhere"
    options = release, "--reuse-values", "--wait", "--timeout=40s", value
    try:
        done = attempt("helm", "upgrade", RULES, CHART, *options)
        expect(f"helm fails: {done.stdout}", done.returncode != 0)
        after = hubs()
        (new,) = after.keys() - before.keys()
        expect("the hubs that are ready", after, before | {new: False})
        said = run("kubectl", release, "logs", new)
        told.says("the new hub's log", said, ["dead man's switch", "expected a URL"])
    finally:
        run("helm", "rollback", RULES, release)
    until("the hubs after the rollback", hubs, before)


def maint(hub_pod, *arguments):
    release, name = hub_pod
    exec_in = "kubectl", f"--namespace={release}", "exec", name, "--"
    return run(*exec_in, "/rollcall", "maint", *arguments)


def maintenance():
    """maintenance that is asked of the standby outlasts both hubs; the page comes when the standby ends it"""
    pods, instance = serving("maintenance", 2), "maintenance.shop.deployment"

    def ask_standbys(*arguments):
        standbys = {it: name for it, name in all_hubs() if name != leader(it)}
        for each in standbys.items():
            maint(each, *arguments, instance)

    ask_standbys("on", "--for=1h", "--reason=new disk")
    for pod in pods:
        fail(pod)
    time.sleep(30)
    replace_hubs(all_hubs())
    time.sleep(30)
    for each in all_hubs():
        told.says("maint ls", maint(each, "ls"), [instance, "new disk"])
    for release in told.releases:
        expect("pages", told.history(release, (PAGE, "maintenance.shop")), [])
    expect("messages", told.chat("maintenance"), [])

    ask_standbys("off")
    paged("maintenance", "readiness probe")
    for pod in pods:
        mend(pod)
    until("its end", lambda: len(told.chat("maintenance")), 2, 120)
    remove("maintenance")


def lost_leader():
    """the leader's node is cut: the same as for any other"""
    node = api("GET", path("pods", DIRECT, leader()))["spec"]["nodeName"]
    lose(node, "lost-leader")


SCENES = (
    kubelet_restart,
    removed_node,
    lost_node,
    invalid_value,
    fail_over,
    maintenance,
    lost_leader,
)
