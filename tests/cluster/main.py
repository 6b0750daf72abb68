"""The schedule of faults. During each, targets go down and those of the one before come back."""

import argparse
import itertools
import json
import random
import shutil
import subprocess
import sys
import time
from pathlib import Path

import checker
import faults
import lab
from clients import Clients
from harness import Failure
from history import History
from servers import PORT, RELAY, TARGETS, Relay, World

DIRECTORY = Path(__file__).resolve().parents[2] / "target/tmp/cluster"


class Stage:
    def __init__(self, arguments):
        self.chance = random.Random(arguments.seed)
        shutil.rmtree(DIRECTORY, ignore_errors=True)
        lab.make_bridge(RELAY, *TARGETS)
        self.etcd = lab.start_etcd(3, DIRECTORY)
        self.history, self.relay, self.world = History(self.etcd), Relay(self.etcd), World(100)
        self.world.serve()
        start_alertmanager()
        self.daemons = [lab.Daemon(n, arguments.binary.resolve(), DIRECTORY) for n in range(1, 6)]
        agree, of = map(int, arguments.quorum.split("/"))
        for daemon, zone in zip(self.daemons, itertools.cycle("abc")):
            etcd = {"endpoints": self.relay.endpoints}
            daemon.configure(
                cluster={"etcd": etcd, "zone": zone, "quorum": {"agree": agree, "of": of}},
                alertmanagers=[f"http://{lab.BRIDGE}:{port}" for port in (9093, PORT)],
                webhooks=[{"url": f"http://{lab.BRIDGE}:{PORT}/webhook"}],
                # Either would hide a false verdict from the checker.
                guard={"enabled": False},
                damping={"enabled": False},
            )
            daemon.start()
        first = self.daemons[0]
        lab.wait("a write succeeds", lambda: first.call("PUT", "/v1/kv/counter", 0).json())
        for n, name in enumerate(self.world.names):
            how = {"HTTP": self.world.url(name), "Interval": "2s", "Timeout": "2s"}
            service = "lone" if n == 0 and arguments.upgrade_to else f"s{n % 7}"
            first.call(
                "PUT", "/v1/catalog/register", lab.external(name, service, {"up": how})
            ).json()
        self.settle()
        lab.wait("all are probed", lambda: all(map(self.world.probes.get, self.world.names)))
        self.clients = Clients(self.daemons, arguments.seed)
        self.began = time.monotonic()
        # The targets that `recover` leaves down.
        self.lasting = set()

    def fresh_targets(self, count, owner=None):
        """Targets that are up and have had the fewest outages, first those that `owner` probes."""
        world = self.world
        names = [name for name in world.names if not world.is_down(name)]
        self.chance.shuffle(names)
        names.sort(key=lambda name: len(world.outages[name]))
        if owner:
            names.sort(key=lambda name: world.owner(name) != owner.address)
        return names[:count]

    def wrong(self):
        """The targets whose status or last notification is not the truth."""
        world = self.world
        return {
            name: told
            for name in world.names
            for told in [(self.history.statuses.get(name), (world.pages[name] or ["resolved"])[-1])]
            if told != (("critical", "firing") if world.is_down(name) else ("passing", "resolved"))
        }

    def published(self):
        lab.wait("statuses and alerts that are not true", self.wrong, wanted={}, seconds=40)

    def settle(self):
        for member in self.etcd:
            lab.wait(f"{member.name} answers", member.revision)
        count = len(self.world.names)
        lab.wait_until_steady(self.daemons, count)
        self.published()

    def recover(self):
        for name in filter(self.world.is_down, self.world.names):
            if name not in self.lasting:
                self.world.start(name)

    def suffer(self, fault, victim=None):
        victim = victim or self.chance.choice(self.daemons)
        print(f"{time.monotonic() - self.began:5.0f} s  {fault.__name__} ({victim.name})")
        going = {*self.fresh_targets(2, victim), *self.fresh_targets(2)}
        self.recover()
        for name in going:
            self.world.stop(name)
        # So that the fault strikes before, during or after the vote.
        time.sleep(self.chance.uniform(0, 1.5))
        fault(self, victim)
        self.settle()

    def repeat(self, schedule, seconds):
        for n, fault in enumerate(itertools.cycle(schedule)):
            if n >= len(schedule) and time.monotonic() - self.began > seconds:
                break
            self.suffer(fault)

    def upgrade(self, binary, schedule):
        """Replaces the daemons one by one. Halfway, each fault strikes a new and an old one.

        The outage of the service `lone` is acknowledged first, and lasts throughout.
        """
        self.lasting.add(self.world.names[0])
        self.world.stop(self.world.names[0])
        self.published()
        lab.wait("all show one incident", self.agreed_incident)
        incident, _ = self.agreed_incident()
        route = f"/v1/rollcall/incidents/{incident}/acknowledgement"
        self.daemons[0].call("PUT", route, {"by": "somebody"}).json()

        def is_acknowledged():
            return self.agreed_incident() == (incident, "somebody")

        lab.wait("all show the acknowledgement", is_acknowledged)
        for n, daemon in enumerate(self.daemons):
            if n == len(self.daemons) // 2:
                for fault, victim in itertools.product(schedule, [self.daemons[0], daemon]):
                    self.suffer(fault, victim)
            daemon.binary = binary
            self.suffer(faults.restart, daemon)
            lab.wait(f"it has outlasted the upgrade of {daemon.name}", is_acknowledged)
        self.lasting.clear()

    def agreed_incident(self):
        """The open incident of `lone` and who has acknowledged it, if all daemons say the same."""
        said = set()
        for daemon in self.daemons:
            found = daemon.call("GET", "/v1/rollcall/incidents?open&service=lone").json()["incidents"]
            said.add(tuple((it["id"], (it["acknowledgement"] or {}).get("by")) for it in found))
        first, *others = said
        return first[0] if len(first) == 1 and not others else None


def start_alertmanager():
    hook = {"url": f"http://{lab.BRIDGE}:{PORT}/alertmanager", "send_resolved": True}
    route = {"matchers": ["alertname=RollcallTargetDown"], "receiver": "test"}
    route |= {"group_by": ["target"], "group_wait": "0s", "group_interval": "1s"}
    config = {
        "route": {"receiver": "nobody", "routes": [route]},
        "receivers": [{"name": "nobody"}, {"name": "test", "webhook_configs": [hook]}],
    }
    (DIRECTORY / "alertmanager.yml").write_text(json.dumps(config))
    command = "prometheus-alertmanager --config.file=alertmanager.yml --storage.path=alertmanager"
    with (DIRECTORY / "alertmanager.log").open("w") as log:
        subprocess.Popen(
            lab.tied([*command.split(), "--cluster.listen-address="]), cwd=DIRECTORY, stderr=log
        )


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("binary", type=Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=int, default=180, help="at least; every fault comes once")
    parser.add_argument("--faults", default=",".join(faults.DEFAULT), help="names, or `all`")
    parser.add_argument("--upgrade-to", type=Path, help="the binary of a rolling upgrade")
    parser.add_argument("--quorum", default="2/3")
    arguments = parser.parse_args()
    names = list(faults.ALL) if arguments.faults == "all" else arguments.faults.split(",")
    if unknown := set(names) - set(faults.ALL):
        parser.error(f"unknown faults: {', '.join(unknown)}; there are {', '.join(faults.ALL)}")

    stage = Stage(arguments)
    stage.chance.shuffle(names)
    schedule, settled = [faults.ALL[name] for name in names], True
    try:
        if arguments.upgrade_to:
            stage.upgrade(arguments.upgrade_to.resolve(), schedule)
        else:
            stage.repeat(schedule, arguments.seconds)
        stage.recover()
        stage.settle()
    except (Failure, TimeoutError) as error:
        print(f"FAILED {error}")
        settled = False
    stage.clients.stop()
    # A registration reaches the catalog a moment after its daemon has reached etcd.
    time.sleep(2)
    with (DIRECTORY / "history").open("w") as file:
        for write in stage.history.writes:
            print(
                write.revision, f"{write.at - stage.began:.2f}", write.key, write.value, file=file
            )
    with (DIRECTORY / "alerts").open("w") as file:
        for at, sender, alert in stage.world.posts:
            times = alert["startsAt"], alert["endsAt"]
            print(f"{at - stage.began:.2f}", sender, alert["labels"].get("target"), *times, file=file)
    if not (checker.check(stage) and settled):
        sys.exit(f"seed {arguments.seed} failed; logs, alerts and etcd's history are in {DIRECTORY}")


if __name__ == "__main__":
    main()
