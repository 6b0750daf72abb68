"""What runs on a node that is only an object: kubelet's heartbeat, and a simulated agent."""

import base64
import gzip
import json
import random
import time

import lab
import objects
from api_client import Client, admin, spawn
from lab import Json, path

HEARTBEAT = 10

# The default interval of a check, and how long its failure takes to be confirmed.
INTERVAL, CONFIRMATION = 10, 3

# As in crates/kubernetes/src/report.rs.
BURST, SPACING, GATHER, RENEW_EVERY = 3, 10, 0.25, 60


class Node:
    def __init__(self, number: int, daemon_set: Json) -> None:
        self.number, self.name = number, objects.node_name(number)
        self.lease = f"node-{self.name}"
        self.daemon_set = daemon_set
        self.is_alive = True
        self.heartbeats: list[float] = []
        # The agent's pod, and how many it has had.
        self.pod: Json = {}
        self.generation = 0
        self.token = ""
        # The targets in its work, by id, and how often that set has changed.
        self.targets: dict[str, Json] = {}
        self.moves = 0

    def join(self) -> None:
        objects.create_node(self.name)
        spawn(self.beat)
        self.create_agent()
        self.run_agent(is_ready=True)
        spawn(self.follow_work)

    def beat(self) -> None:
        due = time.time() + random.uniform(0, HEARTBEAT)
        lease = path("leases", "kube-node-lease", self.name)
        while True:
            time.sleep(max(0, due - time.time()))
            if not self.is_alive:
                return
            admin.call("PATCH", lease, {"spec": {"renewTime": objects.now()}})
            self.heartbeats.append(time.time())
            due += HEARTBEAT

    def create_agent(self) -> None:
        uid = self.daemon_set["metadata"]["uid"]
        owner = {"kind": "DaemonSet", "name": "rollcall", "uid": uid}
        template = self.daemon_set["spec"]["template"]
        self.pod = objects.create_pod("rollcall", template, owner, self.name)
        self.generation += 1
        self.token = lab.agent_token(self.pod)

    def run_agent(self, is_ready: bool) -> None:
        address = objects.address(self.number, 100 + self.generation)
        objects.set_running(self.pod, address, is_ready)

    def delete_agent(self) -> None:
        """The controller asks for it, and kubelet confirms."""
        admin.call("DELETE", objects.path_of(self.pod))
        admin.call("DELETE", objects.path_of(self.pod), {"gracePeriodSeconds": 0})

    def follow_work(self) -> None:
        leases = path("leases", "rollcall")
        for lease in admin.watch(leases, f"metadata.name={self.lease}"):
            if not self.is_alive:
                return
            text = lease["metadata"].get("annotations", {}).get("rollcall.dev/work")
            work = json.loads(gzip.decompress(base64.b64decode(text))) if text else {}
            targets = {it["id"]: it for it in work.get("targets", [])}
            self.moves += targets.keys() != self.targets.keys()
            self.targets = targets

    def report(self, dead: set[str]) -> None:
        """From now on, reports the targets with these ids at the pace of a real agent."""
        client, lease = Client(self.token), path("leases", "rollcall", self.lease)
        fails_at: dict[str, float] = {}
        stored: set[str] = set()
        written = rested = 0.0
        while True:
            time.sleep(GATHER)
            now, targets = time.time(), self.targets
            fails_at = {
                it: fails_at.get(it) or now + random.uniform(0, INTERVAL) + CONFIRMATION
                for it in dead & targets.keys()
            }
            wanted = {it for it, at in fails_at.items() if at <= now}
            if wanted - stored:
                due = now
            elif stored:
                due = written + (SPACING if stored - wanted else RENEW_EVERY)
            else:
                continue
            if now < max(due, rested - SPACING * (BURST - 1)):
                continue
            critical = [
                {
                    "uid": targets[it]["meta"]["uid"],
                    "check": check["id"],
                    "since": int(1000 * fails_at[it]),
                    "reason": "timeout_connect",
                    "has_passed": True,
                }
                for it in wanted
                for check in targets[it]["checks"]
            ]
            text = json.dumps({"at": int(1000 * now), "critical": critical})
            annotations = {"rollcall.dev/report": text if critical else None}
            client.call("PATCH", lease, {"metadata": {"annotations": annotations}})
            stored, written, rested = wanted, now, max(rested, now) + SPACING
