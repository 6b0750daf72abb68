"""The hub's scenes in which DNS or Services fail on nodes that are Ready."""

from contextlib import contextmanager

import told
from hub_nodes import HUBS
from hub_reports import await_clients, reports
from hub_workloads import deploy, remove, serving
from lab import CLUSTER, expect, items, run, throughout, until
from told import DIRECT, PAGE
from workloads import SERVER, create_service

DNS = "meta l4proto { udp, tcp } th dport 53"
# All but that of the API server.
SERVICES = "ip daddr 10.96.0.2-10.111.255.255"


@contextmanager
def dropping(packets, *nodes):
    hook = "type filter hook prerouting priority raw"
    rules = f"table ip scene {{\nchain lose {{\n{hook}\n{packets} drop\n}}\n}}"
    for node in nodes:
        run(CLUSTER, "exec", node, "nft", "-f", "-", stdin=rules)
    try:
        yield
    finally:
        for node in nodes:
            run(CLUSTER, "exec", node, "nft", "delete", "table", "ip", "scene")
    until("reports", reports, {})


def node_dns():
    """the pods of one node cannot resolve names: one page, which says so"""
    cause = "node3 is Ready, but its pods cannot resolve names"
    with dropping(DNS, "node3"):
        told.alert(PAGE, "node3.network", cause)
        told.message("node-dns", f"node3.network is down: {cause}", "nodeName=node3")


def node_services():
    """the pods of one node cannot connect through Services: one page, which says so"""
    cause = "node2 is Ready, but its pods cannot connect through Services"
    with dropping(SERVICES, "node2"):
        told.alert(PAGE, "node2.network", cause)
        told.message("node-services", f"node2.network is down: {cause}")


def fenced_hubs():
    """no pod reaches a hub any more, as under a new NetworkPolicy: nothing is reported"""
    hubs = ", ".join(it["status"]["podIP"] for it in items("pods", DIRECT, HUBS))
    packets = f"ip saddr 10.244.0.0/16 ip daddr {{ {hubs} }} tcp dport 9850"
    with dropping(packets, "node1", "node2", "node3"):
        throughout("reports", reports, {}, 45)


def cluster_dns():
    """no pod can resolve names, and three workloads follow: one page, which names DNS"""
    server, clients = "cluster-dns-server", [f"cluster-dns-{it}" for it in "abc"]
    serving(server)
    create_service("shop", server)
    check = f"timeout 3 wget -q -O /dev/null http://{server}/"
    loop = f"while sleep 2; do {check} && echo ok >/www/healthz || rm -f /www/healthz; done &"
    for name in clients:
        deploy(name, command=["sh", "-c", f"{loop}\n{SERVER}"])
    await_clients(*clients)
    with dropping(DNS, "node1", "node2", "node3"):
        cause = "the cluster's DNS fails; pods on all 3 nodes cannot resolve names"
        found = [told.alert(PAGE, "dns.cluster", "the cluster's DNS fails")]
        found += [told.alert(PAGE, f"{it}.shop", "DNS went down") for it in clients]
        expect("pages", len({it["labels"]["incident"] for it in found}), 1)
        told.message("cluster-dns", "DNS", events=("opened", "updated", "ended"))
        title = f"Update: dns.cluster is down: {cause} (affects cluster-dns-a.shop, "
        until("the update", lambda: title in told.chat("cluster-dns")[-1]["title"])
    until("its end", lambda: told.chat("cluster-dns")[-1]["event"], "ended", 120)
    for name in server, *clients:
        remove(name)
    remove(server, "services")


SCENES = node_dns, node_services, fenced_hubs, cluster_dns
