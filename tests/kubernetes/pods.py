"""Which pods are probed, how, and through which turns of their lives."""

import time
from urllib.parse import quote

from lab import (
    CHART,
    CLUSTER,
    IMAGE,
    agents,
    api,
    attempt,
    await_rollout,
    create_namespace,
    expect,
    path,
    run,
    status_of,
    until,
    write_yaml,
)
from monitoring import alerts_since, await_scrapes, health, labels, query, total
from workloads import (
    container,
    create_deployment,
    create_pod,
    fail,
    http_probe,
    name_of,
    ready_pods,
    target_of,
)

OUTAGE = 'alertname=~".*Down|.*Burn|.*Stalled"'


def found_without_configuration():
    """pods are found without configuration, each by the agent of its node"""
    pods = ready_pods("shop", "web", 3)
    wanted = sorted(
        (
            target_of(pod),
            pod["spec"]["nodeName"],
            pod["spec"]["nodeName"],
            "shop",
            "web",
        )
        for pod in pods
    )
    healthy = 'rollcall_target_healthy{job="rollcall",service_name="web.shop"} == 1'
    names = "target", "node", "target_node", "target_namespace", "check"
    until("healthy targets", lambda: labels(healthy, *names), wanted)


def command_line():
    """kubectl exec … /rollcall ls lists the node's pods"""
    pod = ready_pods("shop", "web", 3)[0]
    agent = agents()[pod["spec"]["nodeName"]]
    until("its health", lambda: health(target_of(pod)), [1])
    said = run(
        "kubectl",
        "--namespace=rollcall",
        "exec",
        name_of(agent),
        "--",
        "/rollcall",
        "ls",
    )
    expect(f"{target_of(pod)} is in {said}", target_of(pod) in said)


def metrics_port():
    """the metrics port serves nothing else, and the API cannot be reached from outside the pod"""
    address = agents()["node1"]["status"]["podIP"]
    for route in "/metrics", "/-/healthy", "/-/ready":
        expect(route, status_of(f"http://{address}:9850{route}"), 200)
    for route in (
        "/",
        "/v1/agent/self",
        "/v1/kv/?recurse",
        "/v1/rollcall/services",
        "/v1/catalog/services",
    ):
        expect(route, status_of(f"http://{address}:9850{route}"), 404)
    for port in 8500, 8502:
        expect(f"port {port}", status_of(f"http://{address}:{port}/-/ready"), 0)


def rolling_update():
    """a rolling update fails no probe, raises no alert and leaves no series"""
    began = time.time()
    slow = container(start=4, readinessProbe=http_probe(1))
    create_deployment("shop", "rolling", 3, containers=[slow])
    old = ready_pods("shop", "rolling", 3)
    healthy = 'rollcall_target_healthy{service_name="rolling.shop"} == 1'
    until(
        "the old pods", lambda: labels(healthy, "target"), sorted(map(target_of, old))
    )

    run("kubectl", "--namespace=shop", "rollout", "restart", "deployment/rolling")
    await_rollout("deployment", "shop", "rolling")
    new = ready_pods("shop", "rolling", 3)
    until(
        "the new pods", lambda: labels(healthy, "target"), sorted(map(target_of, new))
    )

    gone = "|".join(map(target_of, old))
    until(
        "series of the old pods",
        lambda: query(f'{{__name__=~"rollcall_.*",target=~"{gone}"}}'),
        [],
        15,
    )
    await_scrapes()
    # Targets come and go, but this sum over them stays.
    expect(
        "failed probes",
        total('rollcall_probe_failures_by_reason_total{service_name="rolling.shop"}'),
        0,
    )
    service = 'service_name="rolling.shop"'
    expect("alerts", alerts_since(began, f'{service},alertstate="firing"'), [])
    expect(
        "pending alerts about an outage", alerts_since(began, f"{service},{OUTAGE}"), []
    )


def bad_annotation():
    """a bad annotation gives an Event and a metric, and kubelet's probe is still checked"""
    create_pod("shop", "misspelt", {"interval": "soon"})
    metric = 'rollcall_kubernetes_invalid_annotations{target_namespace="shop",target_name="misspelt"}'
    until("the metric", lambda: total(metric), 1)
    selector = quote(
        "involvedObject.name=misspelt,reason=InvalidAnnotation,type=Warning"
    )
    events = until(
        "the Event",
        lambda: api("GET", f"{path('events', 'shop')}?fieldSelector={selector}")[
            "items"
        ],
    )
    expect(
        f"{events[0]['message']!r} names the annotation",
        "rollcall.dev/interval" in events[0]["message"],
    )
    until("the pod's health", lambda: health("misspelt.shop"), [1])
    api(
        "PATCH",
        path("pods", "shop", "misspelt"),
        {"metadata": {"annotations": {"rollcall.dev/interval": "3s"}}},
    )
    until("the metric, once it is mended", lambda: query(metric), [])


def admit_only_the_node(node, port):
    """What a NetworkPolicy does: connections from the node arrive, those from other pods do not."""
    chain = f"chain forward {{ type filter hook forward priority 0; tcp dport {port} drop; }}"
    run(
        CLUSTER,
        "exec",
        node,
        "nft",
        "-f",
        "-",
        stdin=f"table ip isolation {{ {chain}; }}",
    )


def host_network_agent():
    """with hostNetwork, an agent reaches a pod that admits only its node"""
    create_namespace("host")
    admit_only_the_node("node1", 8097)
    create_pod("host", "guarded", nodeName="node1", containers=[container(port=8097)])
    values = {"image": IMAGE, "hostNetwork": True, "fullnameOverride": "host"}
    values["nodeSelector"] = {"kubernetes.io/hostname": "node1"}
    run(
        "helm",
        "install",
        "host",
        CHART,
        "--namespace=host",
        "--values",
        write_yaml("host.yml", values),
    )
    try:
        await_rollout("daemonset", "host", "host")
        passing = (
            "kubectl",
            "--namespace=host",
            "exec",
            "daemonset/host",
            "--",
            "/rollcall",
            "ls",
            "--status=passing",
        )
        until("the pod passes", lambda: "guarded.host" in attempt(*passing).stdout)
    finally:
        run("helm", "uninstall", "host", "--namespace=host")
        api("DELETE", path("pods", "host", "guarded"))


def only_kubelet_reaches():
    """a pod that only kubelet can reach is reported as unreachable, not as critical"""
    admit_only_the_node("node2", 8099)
    began = time.time()
    create_pod(
        "shop",
        "guarded",
        {"startup-grace": "5s"},
        nodeName="node2",
        containers=[container(port=8099)],
    )
    ready_pods("shop", "guarded")
    unreachable = 'rollcall_target_unreachable{target="guarded.shop"}'
    until("unreachable", lambda: total(unreachable), 1)
    time.sleep(20)
    expect("still unreachable", total(unreachable), 1)
    expect(
        "its health, at any time",
        query('count_over_time(rollcall_target_healthy{target="guarded.shop"}[10m])'),
        [],
    )
    expect(
        "failed probes",
        total('rollcall_probe_failures_total{target="guarded.shop"}'),
        0,
    )
    outage = f'service_name="guarded.shop",{OUTAGE}'
    expect("alerts about an outage", alerts_since(began, outage), [])

    run(CLUSTER, "exec", "node2", "nft", "delete table ip isolation")
    until("its health, once it can be reached", lambda: health("guarded.shop"), [1])
    await_scrapes()
    expect("unreachable", query(unreachable), [])


def killed_container():
    """a killed container is probed at once"""
    # No probe is due for minutes, and with a threshold of one there is no tripwire: only the watch
    # can tell. The second container keeps the pod running.
    rare = http_probe(600, initialDelaySeconds=5, failureThreshold=1)
    containers = [
        container(readinessProbe=None, livenessProbe=rare),
        container("other", readinessProbe=None, ports=[], command=["sleep", "9999"]),
    ]
    create_pod(
        "shop",
        "killed",
        containers=containers,
        restartPolicy="Never",
        terminationGracePeriodSeconds=1,
    )
    until("its health", lambda: health("killed.shop"), [1], 90)
    run(
        "kubectl",
        "--namespace=shop",
        "exec",
        "killed",
        "--container=web",
        "--",
        "sh",
        "-c",
        "(sleep 1; kill -KILL $(cat /www/pid)) >&- 2>&- &",
    )
    until("its health, after the kill", lambda: health("killed.shop"), [0], 20)
    api("DELETE", path("pods", "shop", "killed"))


def recreated_pod():
    """a re-created pod of the same name starts afresh, at its new address"""
    create_pod("shop", "db-0", nodeName="node1")
    (old,) = ready_pods("shop", "db-0")
    until("its health", lambda: health("db-0.shop"), [1])
    fail(old)
    until("its health, when broken", lambda: health("db-0.shop"), [0])

    api("DELETE", path("pods", "shop", "db-0?gracePeriodSeconds=0"))
    create_pod("shop", "db-0", nodeName="node1", containers=[container(start=3)])
    (new,) = ready_pods("shop", "db-0")
    until("the new pod's health", lambda: health("db-0.shop"), [1])
    await_scrapes()
    addresses = labels('rollcall_target_info{target="db-0.shop"}', "address")
    expect(
        "its address",
        [address.split(":")[0] for address in addresses],
        [new["status"]["podIP"]],
    )
    expect(
        "its failed probes",
        total('rollcall_probe_failures_total{target="db-0.shop"}'),
        0,
    )


def host_network_pod():
    """a pod on the host's network is probed at the node's address"""
    create_pod(
        "shop",
        "host",
        nodeName="node2",
        hostNetwork=True,
        containers=[container(port=8098)],
    )
    (pod,) = ready_pods("shop", "host")
    until("its health", lambda: health("host.shop"), [1])
    await_scrapes()
    addresses = labels('rollcall_target_info{target="host.shop"}', "address")
    expect(
        "its address",
        [address.split(":")[0] for address in addresses],
        [pod["status"]["hostIP"]],
    )


def left_alone():
    """a pod that opts out is not probed, nor is one with an exec probe only"""
    create_pod("shop", "opted-out", {"probe": "false"}, nodeName="node1")
    create_pod(
        "shop",
        "exec",
        nodeName="node1",
        containers=[container(readinessProbe={"exec": {"command": ["true"]}})],
    )
    ready_pods("shop", "opted-out")
    ready_pods("shop", "exec")
    # The agent learns of this one after the others.
    create_pod(
        "shop",
        "tcp",
        nodeName="node1",
        containers=[container(readinessProbe={"tcpSocket": {"port": "http"}})],
    )
    until("the health of a pod with a TCP probe", lambda: health("tcp.shop"), [1])
    expect(
        "series",
        query('{__name__=~"rollcall_.*",target=~"opted-out.shop|exec.shop"}'),
        [],
    )
