"""Measures a hub and an agent in a cluster of one size, and writes figures.json. Run by scale.sh."""

import _thread
import json
import random
import statistics
import sys
import threading
import time
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import lab
import objects
from api_client import admin, for_each, spawn
from lab import WORK, api, path, until
from nodes import Node
from processes import Daemon
from scale_api import Meter, writes
from scale_targets import CHAT, answer_everywhere, messages, silence

# All in seconds. The rest is a multiple of the time after which watches are renewed, and the
# aftermath outlasts the minute after which workloads are degraded.
SETTLING, REST, AFTERMATH = 5, 60, 100
BATCHES, BATCH_TIME = 10, 5

HUB_API = "127.0.0.1:8510"
HUB_LISTEN = {"http": HUB_API, "grpc": "127.0.0.1:8512", "metrics": "127.0.0.1:9851"}

BEGAN = time.time()


def progress(text: str) -> None:
    print(f"scale: {time.time() - BEGAN:3.0f} s: {text}", file=sys.stderr)


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.time()))


def verdicts(state: str) -> set[str]:
    """The ids of the hub's instances that are `critical` or `warning`."""
    status, text = lab.fetch(f"http://{HUB_API}/v1/health/state/{state}")
    lab.expect("the hub's answer", status, 200)
    return {check["ServiceID"] for check in json.loads(text)}


def watch_nodes(not_ready: dict[str, float]) -> None:
    """Notes when each node is first seen not to be ready."""
    for node in admin.watch(path("nodes")):
        conditions = {it["type"]: it["status"] for it in node["status"]["conditions"]}
        if conditions["Ready"] != "True":
            not_ready.setdefault(node["metadata"]["name"], time.time())


def busiest(times: list[float], seconds: float) -> int:
    times = sorted(times)
    counts = (bisect_left(times, at + seconds) - i for i, at in enumerate(times))
    return max(counts, default=0)


class Benchmark:
    def __init__(self, binary: str, size: int) -> None:
        lab.helm("install", "--create-namespace", config={"webhooks": [CHAT]})
        daemon_set = api("GET", path("daemonsets", "rollcall", "rollcall"))
        self.nodes = [Node(number, daemon_set) for number in range(size)]
        self.real = self.nodes[0]
        self.workloads = objects.plan(size)
        self.hub = Daemon(binary, "deployments", "rollcall-hub", **HUB_LISTEN)
        self.agent = Daemon(binary, "daemonsets", "rollcall")
        self.meter = Meter()
        self.figures: dict[str, float] = {
            "nodes": size,
            "pods": size * objects.PODS_PER_NODE,
            "workloads": len(self.workloads),
        }

    def start_hub(self, **env: str) -> None:
        self.hub.start("hub", lab.hub_token(), lab.API, **env)
        time.sleep(SETTLING)

    def weigh_hub(self) -> float:
        """The memory of a new hub whose allocator keeps nothing for later, which would drown the differences."""
        with self.hub:
            self.start_hub(MIMALLOC_PURGE_DELAY="0")
            return self.hub.memory()

    def start_agent(self) -> None:
        self.agent.start(self.real.name, self.real.token, self.meter.url)

    def misplaced(self) -> int:
        """How many probed Services are not in the work of exactly two nodes that are alive."""
        found = Counter(
            it for node in self.nodes if node.is_alive for it in node.targets
        )
        return sum(found[it.service] != 2 for it in self.workloads if it.is_probed)

    @contextmanager
    def phase(self, name: str) -> Iterator[float]:
        """Measures what the block costs, and gives it the time at which it begins."""
        progress(name)
        began, received, used = time.time(), self.meter.total(), self.hub.cpu_seconds()
        yield began
        seconds = time.time() - began
        self.figures |= {
            f"{name}_seconds": seconds,
            f"{name}_bytes": self.meter.total() - received,
            f"{name}_cpu": 1000 * (self.hub.cpu_seconds() - used) / seconds,
            f"{name}_hub_series": len(self.hub.series()),
            f"{name}_memory": self.hub.memory(),
            f"{name}_misplaced": self.misplaced(),
        }

    def set_up(self) -> None:
        """A new hub after each kind of object shows what that kind costs."""
        progress(f"creating {len(self.nodes)} nodes")
        answer_everywhere()
        for_each(Node.join, self.nodes)
        with_nodes = self.weigh_hub()

        progress(f"creating {len(self.workloads)} workloads")
        for_each(lab.create_namespace, {it.namespace for it in self.workloads})
        for_each(objects.create_workload, self.workloads)
        with_workloads = self.weigh_hub()

        progress(f"creating {self.figures['pods']} pods")
        for_each(objects.create_pods, self.workloads)
        with_pods = self.weigh_hub()
        self.figures |= {
            "workloads_memory": with_workloads - with_nodes,
            "pods_memory": with_pods - with_workloads,
        }

        self.start_hub()
        until("Services that lack their two agents", self.misplaced, 0)
        self.start_agent()
        probed = partial(self.agent.total, "rollcall_kubernetes_pods", 'state="probed"')
        until("the agent's pods", lambda: probed() >= objects.PODS_PER_NODE)
        time.sleep(SETTLING)

    def rest(self) -> None:
        with self.phase("rest"):
            time.sleep(REST)
        passing = self.agent.total("rollcall_targets", 'state="passing"')
        lab.expect("passing targets", passing, self.agent.total("rollcall_targets"))
        leases = lab.items("leases", "rollcall", "rollcall.dev/hub")
        sizes = [len(json.dumps(it, separators=(",", ":"))) for it in leases]
        self.figures |= {
            "agent_targets": passing,
            "agent_series": len(self.agent.series()),
            "lease_size": statistics.mean(sizes),
        }

    def roll_out(self) -> None:
        moves = sum(node.moves for node in self.nodes)
        with self.phase("rollout") as began:
            for turn in range(BATCHES):
                # The real agent's turn is in the middle.
                batch = self.nodes[(turn + BATCHES // 2) % BATCHES :: BATCHES]
                start = began + turn * BATCH_TIME
                if self.real in batch:
                    self.agent.close()
                for_each(Node.delete_agent, batch)
                for_each(Node.create_agent, batch)
                sleep_until(start + 2)
                for_each(partial(Node.run_agent, is_ready=False), batch)
                if self.real in batch:
                    self.start_agent()
                sleep_until(start + 4)
                for_each(partial(Node.run_agent, is_ready=True), batch)
                sleep_until(start + BATCH_TIME)
            sleep_until(began + REST)
        self.figures |= {
            "rollout_moves": sum(node.moves for node in self.nodes) - moves,
            "rollout_writes": len(writes("rollcall-hub", began, time.time(), "node-")),
        }

    def cut_off(self, lost: set[int]) -> None:
        dead = [it for it in self.workloads if lost.issuperset(it.nodes)]
        networks = [f"{objects.address(it, 0)}/24" for it in lost]
        silence(networks + [it.cluster_ip for it in dead])
        for node in self.nodes:
            node.is_alive = node.number not in lost
            if node.is_alive and node is not self.real:
                spawn(node.report, {it.service for it in dead})

    def lose_nodes(self) -> None:
        size = len(self.nodes)
        lost = set(random.Random(0).sample(range(1, size), size // 3))
        not_ready: dict[str, float] = {}
        shown: dict[str, float] = {}
        spawn(watch_nodes, not_ready)
        with self.phase("loss") as began:
            self.cut_off(lost)
            while time.time() < max(not_ready.values(), default=began) + AFTERMATH:
                shown = dict.fromkeys(verdicts("critical"), time.time()) | shown
                time.sleep(0.5)
        ended = time.time()
        names = set(map(objects.node_name, lost))
        lab.expect("the nodes that are not ready", set(not_ready), names)
        self.compare_verdicts(not_ready, shown)

        by_hub = writes("rollcall-hub", began, ended)
        by_agents = writes("rollcall", began, ended)
        alive = [node for node in self.nodes if node.is_alive]
        beats = [at for node in alive for at in node.heartbeats if began <= at < ended]
        self.figures |= {
            "early_messages": sum(it["at"] < began for it in messages),
            "messages": sum(it["at"] >= began for it in messages),
            "rings": sum(not it["title"].startswith("Update: ") for it in messages),
            "hub_writes": len(by_hub),
            "agent_writes": len(by_agents),
            "heartbeats": len(beats),
            "busiest_writes": busiest(by_hub + by_agents, 10),
            "busiest_heartbeats": busiest(beats, 10),
            "rejected": self.hub.total("rollcall_hub_reports_rejected_total"),
            "peak_memory": self.hub.memory("VmHWM"),
        }
        for it in messages:
            print(
                f"\n{it['at'] - began:.0f} s after the loss: {it['title']}\n{it['text']}"
            )

    def compare_verdicts(
        self, not_ready: dict[str, float], shown: dict[str, float]
    ) -> None:
        """A workload is down once most of its pods are on lost nodes, and degraded with fewer."""
        nodes = {f"{name}.node": at for name, at in not_ready.items()}
        down: dict[str, float] = {}
        degraded = set()
        for workload in self.workloads:
            names = map(objects.node_name, workload.nodes)
            times = sorted(not_ready[it] for it in names if it in not_ready)
            if len(times) > (half := len(workload.places) // 2):
                down[workload.deployment] = times[half]
            elif times:
                degraded.add(workload.deployment)

        def lateness(due: dict[str, float]) -> float:
            return max((shown[it] - due[it] for it in due.keys() & shown), default=0)

        # The Service of a workload that is down may be so too.
        may_be_down = {it.service for it in self.workloads if it.deployment in down}
        wrong = (shown.keys() - may_be_down) ^ (nodes.keys() | down.keys())
        wrong |= verdicts("warning") ^ degraded
        if wrong:
            progress(
                f"verdicts that are missing or not due: {', '.join(sorted(wrong))}"
            )
        self.figures |= {
            "lost": len(nodes),
            "down": len(down),
            "degraded": len(degraded),
            "services_down": len(shown.keys() & may_be_down),
            "wrong_verdicts": len(wrong),
            "node_lateness": lateness(nodes),
            "workload_lateness": lateness(down),
        }


def abort(failure: threading.ExceptHookArgs) -> None:
    """Figures mean nothing once a part of the simulation has stopped."""
    threading.__excepthook__(failure)
    _thread.interrupt_main()


def main() -> None:
    threading.excepthook = abort
    _, binary, size = sys.argv
    benchmark = Benchmark(binary, int(size))
    with benchmark.hub, benchmark.agent:
        benchmark.set_up()
        benchmark.rest()
        benchmark.roll_out()
        benchmark.lose_nodes()
    (WORK / "figures.json").write_text(json.dumps(benchmark.figures, indent=2))


if __name__ == "__main__":
    main()
