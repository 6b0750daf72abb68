"""What breaks, and who is told."""

import time

from lab import CLUSTER, call, expect, run, until
from monitoring import (
    await_scrapes,
    health,
    inhibited,
    labels,
    notifications,
    notified,
    total,
)
from reloading import containers
from workloads import create_pod, fail, mend, ready_pods, target_of

NAMED = 'ALERTS{alertname="RollcallNodeUnreachable",alertstate="firing"}'

# Packets to and from the pods of the other nodes are lost. Prometheus and the API server still
# reach the node, so its agent reports all its peers as down.
PARTITION = """
table ip partition {
    chain forward {
        type filter hook forward priority 0
        ip saddr { 10.244.1.0/24, 10.244.2.0/24 } drop
        ip daddr { 10.244.1.0/24, 10.244.2.0/24 } drop
    }
}
"""


def broken_pod(pod):
    """a broken pod's alert reaches the receiver of its namespace"""
    until("its health", lambda: health(target_of(pod)), [1])
    fail(pod)
    alert, *_ = until(
        "a notification", lambda: notified(target=target_of(pod)), seconds=200
    )
    wanted = {
        "receiver": "team-shop",
        "alertname": "RollcallTargetDown",
        "namespace": "shop",
        "node": "node1",
    }
    expect("the notification", {name: alert.get(name) for name in wanted}, wanted)
    mend(pod)


def cut_off_node(pod):
    """a node that is cut off is named by one alert, which inhibits those of its pods"""
    paths = 'rollcall_target_healthy{service_name="rollcall-peers"}'
    until("healthy paths between nodes", lambda: total(paths), 6)
    run(CLUSTER, "exec", "node3", "nft", "-f", "-", stdin=PARTITION)
    until("broken paths", lambda: total(f"count({paths} == 0)"), 4)
    fail(pod)
    until(
        "a notification",
        lambda: notified(alertname="RollcallNodeUnreachable", receiver="page"),
        seconds=150,
    )
    expect("the nodes that are named", labels(NAMED, "node"), ["node3"])
    until("the pod's alert is inhibited", lambda: inhibited(target=target_of(pod)))
    mend(pod)


def lost_node():
    """that alert stays when the node is lost altogether, and Kubernetes has noticed"""
    run(CLUSTER, "exec", "node3", "ip", "link", "set", "eth0", "down")
    until(
        "agents that are ready",
        lambda: total("max(rollcall_kubernetes_agents)"),
        2,
        120,
    )
    time.sleep(8)
    expect("the nodes that are named", labels(NAMED, "node"), ["node3"])


def api_outage(pod):
    """while the API server is stopped for a minute, probing goes on and an alert says so"""
    checks = 'rollcall_target_info{job="rollcall"}'
    probes = 'rollcall_probes_total{service_name="cart.shop"}'
    gates = "rollcall_readiness_gate_updates_total"
    await_scrapes()
    before = labels(checks, "target", "check", "node"), containers(), total(gates)

    began = time.time()
    run(CLUSTER, "api", "stop")
    try:
        until(
            "sources that are up",
            lambda: total('rollcall_discovery_up{source=~"kubernetes-.+"}'),
            0,
        )
        fail(pod)
        until("a pod that breaks meanwhile", lambda: health(target_of(pod)), [0], 30)
        mend(pod)
        until("a pod that recovers meanwhile", lambda: health(target_of(pod)), [1], 30)
        alert = {"alertname": "RollcallKubernetesApiUnreachable", "receiver": "ticket"}
        until("a notification", lambda: notified(**alert), seconds=100)
        time.sleep(max(0, began + 60 - time.time()))
        expect("the API server's answer", call("GET", "/readyz")[0], 0)
    finally:
        run(CLUSTER, "api", "start")

    until(
        "sources that are down",
        lambda: total("count(rollcall_discovery_up == 0)"),
        None,
        90,
    )
    create_pod("shop", "afterwards", nodeName="node1")
    # After the outage kubelet itself may take a minute to hear of a new pod.
    ready_pods("shop", "afterwards")
    until("a pod that is created afterwards", lambda: health("afterwards.shop"), [1])
    await_scrapes()
    after = labels(
        checks.replace("}", ',target!="afterwards.shop"}'), "target", "check", "node"
    )
    expect("checks that came or went", set(after) ^ set(before[0]), set())
    expect("the agents' containers", containers(), before[1])
    expect("updates of readiness gates", total(gates), before[2])
    # A check that was removed and added again would have started its count anew.
    expect(
        "counters that were reset",
        total(f"resets({probes}[{int(time.time() - began)}s])"),
        0,
    )


def nothing_else(broken):
    """nobody is notified of anything else"""
    # Workloads are minutes old here, so even a short failure burns much of their error budget.
    burnt = {"web.shop", "cart.shop", "db-0.shop", "killed.shop", "web.gated", "vault"}
    unexplained = [
        each
        for each in notifications
        if each["alertname"] != "RollcallErrorBudgetBurn"
        or each["service_name"] not in burnt
    ]
    found = {
        (each["receiver"], each["alertname"], each.get("target") or each.get("node"))
        for each in unexplained
    }
    wanted = {
        ("deadman", "RollcallWatchdog", None),
        ("team-shop", "RollcallTargetDown", target_of(broken)),
        ("page", "RollcallNodeUnreachable", "node3"),
        ("ticket", "RollcallKubernetesApiUnreachable", None),
    }
    expect("notifications that are too many or missing", found ^ wanted, set())
