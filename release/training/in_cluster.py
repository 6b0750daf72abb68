"""The chart's agent and hub in a cluster of two nodes, whose pods are only objects."""

import shutil
import socket
import time
from datetime import timedelta
from pathlib import Path

import lab
import metrics
import objects
import order
import simulation
import targets
from api_client import admin
from harness import certificates
from lab import RUN, Json, until
from metrics import PATIENCE, reaches

NODES = 2
WITHOUT_CAPABILITIES = [
    "setpriv",
    "--no-new-privs",
    "--bounding-set=-all",
    "--inh-caps=-all",
    "--ambient-caps=-all",
]


class Cluster(simulation.Cluster):
    def __init__(self, binary: str) -> None:
        super().__init__(binary, NODES, objects.plan(NODES), targets.RECEIVERS)

    def start_hub(self) -> None:
        self.hub.launcher = order.callgrind("hub")
        self.hub.start("hub", lab.hub_token())
        reaches(self.hub.url, 1, "rollcall_hub_leader")
        reaches(self.hub.url, len(self.workloads), "rollcall_workloads")
        until("the hub gives the agent Services", lambda: self.node.targets)

    def add_pod(self, name: str, address: str, probe: Json) -> Json:
        container = {"name": "web", "image": "localhost/web", "readinessProbe": probe}
        template = {"metadata": {}, "spec": {"containers": [container]}}
        owner = {"kind": "ReplicaSet", "name": name, "uid": name}
        namespace = self.workloads[0].namespace
        pod = objects.create_pod(namespace, template, owner, self.node.name)
        objects.set_running(pod, address, is_ready=True)
        return pod

    def await_passing(self, least: int, *labels: str) -> None:
        reaches(self.agent.url, least, "rollcall_targets", 'state="passing"', *labels)

    def provide_paths(self) -> None:
        """Stands in for the cluster's DNS and the agent's Service, until the hub ends."""
        address = str(objects.SERVICE_NETWORK[-2])
        dns = lab.background(
            "dns",
            *("dnsmasq", "--no-daemon", "--conf-file=", "--no-resolv", "--no-hosts"),
            *("--bind-interfaces", "--listen-address=127.0.0.1", "--log-queries"),
            *("--local=/cluster.local/", f"--address=/cluster.local/{address}"),
        )
        self.hub.enter_context(dns)
        file = lab.WORK / "resolv.conf"
        file.write_text("nameserver 127.0.0.1\nsearch svc.cluster.local\n")
        lab.run("mount", "--bind", file, "/etc/resolv.conf")
        self.hub.enter_context(socket.create_server((address, 80)))

    def healthy_agent(self) -> None:
        """As in a pod: with a service account's files, and without capabilities."""
        account = Path("/run/secrets/kubernetes.io/serviceaccount")
        account.mkdir(parents=True)
        shutil.copy(RUN / "pki/ca.crt", account)
        (account / "token").write_text(self.node.token)
        (account / "namespace").write_text("rollcall")
        self.provide_paths()
        self.agent.launcher = [
            *("env", "--unset=KUBECONFIG", *WITHOUT_CAPABILITIES),
            *order.callgrind("agent"),
        ]
        self.agent.start(
            self.node.name,
            self.node.token,
            KUBERNETES_SERVICE_HOST=lab.ADDRESS,
            KUBERNETES_SERVICE_PORT="6443",
        )
        url, pods = self.agent.url, objects.PODS_PER_NODE
        reaches(url, 1, "rollcall_hub_expected")
        self.await_passing(pods + len(self.node.targets))
        reaches(url, 1, "rollcall_tripwires")

        probe = {"httpGet": {"port": objects.PORT}, "timeoutSeconds": 5}
        pod = self.add_pod("brief", objects.address(0, 200), probe)
        self.await_passing(1, "brief")
        admin.call("DELETE", objects.path_of(pod))
        admin.call("DELETE", objects.path_of(pod), {"gracePeriodSeconds": 0})

        # Long enough for what happens once a minute, such as the renewal of a watch.
        for _ in range(13):
            time.sleep(5)
            reaches(url, pods, "rollcall_probes_total")
            for page in "healthy", "ready":
                lab.status_of(f"{url}/-/{page}")
        queries = (lab.WORK / "dns.log").read_text()
        for name in "kubernetes.default", "rollcall-local.rollcall":
            lab.expect(f"the agent has looked up {name}", name in queries)
        self.agent.stop()

    def troubled_agent(self) -> None:
        """With the rarer kinds of probes, and a workload that fails and recovers."""
        self.agent.launcher = order.callgrind("failures")
        self.agent.start(self.node.name, self.node.token)
        address = objects.address(0, 201)
        authority = certificates.Authority(lab.WORK)
        site = certificates.Site(authority, timedelta(days=80), address=address)
        probes: dict[str, Json] = {
            "secure": {"httpGet": {"port": site.port, "scheme": "HTTPS"}},
            "socket": {"tcpSocket": {"port": objects.PORT}},
        }
        for name, probe in probes.items():
            self.add_pod(name, address, probe | {"timeoutSeconds": 5})
        for name in probes:
            self.await_passing(1, name)
        self.outage(next(it for it in self.workloads if it.is_probed))
        self.agent.stop()

    def outage(self, workload: objects.Workload) -> None:
        pods = lab.items("pods", workload.namespace, f"app={workload.name}")
        addresses = [it["status"]["podIP"] for it in pods]

        def set_ready(is_ready: bool) -> None:
            for pod, address in zip(pods, addresses, strict=True):
                objects.set_running(pod, address, is_ready)

        def told(receiver: str) -> int:
            return targets.told(receiver, workload.name)

        self.await_passing(1, workload.name)
        targets.fail(workload.cluster_ip, *addresses)
        reaches(self.agent.url, 1, "rollcall_targets", 'state="critical"')
        reaches(
            self.agent.url, 1, "rollcall_hub_report_writes_total", 'result="success"'
        )
        set_ready(False)
        messages = until("the hub's message", lambda: told(targets.CHAT), ..., PATIENCE)
        until("the hub's alert", lambda: told(targets.ALERTS), ..., PATIENCE)

        targets.failing.clear()
        set_ready(True)
        critical = self.agent.url, "rollcall_targets", 'state="critical"'
        until("critical targets", lambda: metrics.total(*critical), 0, PATIENCE)
        until(
            "the hub's all-clear", lambda: told(targets.CHAT) > messages, ..., PATIENCE
        )
