#!/usr/bin/env python3
"""Whether a daemon's memory levels off over weeks of registrations, reloads and outages.

    benches/soak.py BINARY [--weeks N] [--day SECONDS]

Plays the events of each day in ten seconds, so the 36 weeks take 42 minutes. It fails if the last
half of them has added more than a twentieth to the daemon's anonymous memory. It needs an optimised build.

The clock is real, so nothing that the daemon keeps for days expires meanwhile. The first half has enough events
to reach the limits instead: those for incidents, for the ends of alerts, and for the history of services that are gone.
"""

import argparse
import os
import random
import re
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

from harness import Daemon, Program, StandIn, accept, free_port

SERVICES, INSTANCES = 100, 3

# Each of these happens so many times a day. A release replaces all instances of a service.
RELEASES, PREVIEWS, RELOADS, OUTAGES, VISITS = 2 * SERVICES, 300, 24, 40, 30

# An outage lasts for this share of a day, and so does a preview.
LIFETIME = 0.4

MOST_GROWTH = 1.05

Event = tuple[float, Callable[[], object]]


def nginx(folder: Path, port: int) -> Program:
    """Answers a path with 503 while the folder `down` has a file of that name."""
    kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    paths = "".join(f"{kind}_temp_path {kind};" for kind in kinds)
    answer = f'if (-f {folder}/down$uri) {{ return 503 "failure $request_id"; }} return 200 ok;'
    (folder / "down").mkdir()
    (folder / "nginx.conf").write_text(
        "daemon off; master_process off; pid nginx.pid; events { worker_connections 1000; }\n"
        f"http {{ access_log off; {paths} server {{ listen 127.0.0.1:{port}; {answer} }} }}"
    )
    return Program("/usr/sbin/nginx", "-p", folder, "-e", "stderr", "-c", "nginx.conf")


class Fleet:
    """What operators do to one daemon. Every id, version and error text is new."""

    def __init__(self, daemon: Daemon, target: int, receiver: StandIn) -> None:
        self.daemon, self.target, self.receiver = daemon, target, receiver
        self.instances: dict[str, list[str]] = {}
        self.serial = 0
        self.dice = random.Random(1)

    def configure(self) -> None:
        self.serial += 1
        url = f"http://127.0.0.1:{self.receiver.port}"
        site = f"http://127.0.0.1:{self.target}/site?{self.serial}"
        self.daemon.configure(
            log={"filter": "error"},
            alertmanagers=[url],
            webhooks=[{"url": f"{url}/chat", "format": "slack"}, {"url": f"{url}/events"}],
            services=[{"name": f"site-{n}", "checks": [{"http": site}]} for n in range(20)],
        )

    def reload(self) -> None:
        self.configure()
        self.daemon.ask("POST", "/-/reload")

    def release(self, service: str) -> None:
        self.serial += 1
        ids = [f"{service}-{self.serial}-{n}" for n in range(INSTANCES)]
        check = {"HTTP": f"http://127.0.0.1:{self.target}/{service}", "Interval": "1s"}
        for instance in ids:
            definition = {"Name": service, "ID": instance, "Meta": {"version": str(self.serial)}, "Check": check}
            self.daemon.ask("PUT", "/v1/agent/service/register", definition)
        self.remove(service)
        self.instances[service] = ids

    def remove(self, service: str) -> None:
        for instance in self.instances.pop(service, []):
            self.daemon.ask("PUT", f"/v1/agent/service/deregister/{instance}")

    def visit(self) -> None:
        service = self.any_service()
        for path in "/metrics", "/ui/", f"/ui/service?name={service}", f"/v1/health/service/{service}":
            self.daemon.ask("GET", path)

    def any_service(self) -> str:
        return f"service-{self.dice.randrange(SERVICES)}"

    def events_of(self, day: int) -> list[Event]:
        """Each with the share of the day at which it happens, in order."""
        moment = self.dice.random
        events: list[Event] = [(moment(), partial(self.release, self.any_service())) for _ in range(RELEASES)]
        events += [(moment(), self.reload) for _ in range(RELOADS)]
        events += [(moment(), self.visit) for _ in range(VISITS)]
        for number in range(PREVIEWS):
            start, name = moment() * (1 - LIFETIME), f"preview-{day}-{number}"
            events += [(start, partial(self.release, name)), (start + LIFETIME, partial(self.remove, name))]
        for number in self.dice.sample(range(SERVICES), OUTAGES):
            start, file = moment() * (1 - LIFETIME), self.daemon.folder / f"down/service-{number}"
            events += [(start, file.touch), (start + LIFETIME, file.unlink)]
        return sorted(events, key=lambda event: event[0])

    def play(self, day: int, seconds: float) -> None:
        began = time.monotonic()
        for share, act in self.events_of(day):
            time.sleep(max(0, began + share * seconds - time.monotonic()))
            act()

    def anonymous_mib(self) -> float:
        status = Path(f"/proc/{self.daemon.process.pid}/status").read_text()
        return int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) / 1024


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--weeks", type=int, default=36)
    parser.add_argument("--day", type=float, default=10, metavar="SECONDS")
    args = parser.parse_args()
    if args.weeks < 2:
        parser.error("it takes two weeks to compare")
    # Otherwise the allocator keeps freed memory for a while, which hides a slow growth.
    os.environ["MIMALLOC_PURGE_DELAY"] = "0"
    target, weeks = free_port(), []
    with tempfile.TemporaryDirectory() as name, nginx(Path(name), target), StandIn(post=accept) as receiver:
        fleet = Fleet(Daemon(args.binary, Path(name)), target, receiver)
        fleet.configure()
        with fleet.daemon.start():
            for number in range(SERVICES):
                fleet.release(f"service-{number}")
            print("| week | anonymous memory, the median of its days | messages to the chat so far |\n|---|---|---|")
            for week in range(args.weeks):
                days = []
                for day in range(7 * week, 7 * week + 7):
                    fleet.play(day, args.day)
                    days.append(fleet.anonymous_mib())
                weeks.append(median(days))
                messages = sum(path == "/chat" for path, _, _ in receiver.posts)
                print(f"| {week + 1} | {weeks[-1]:.1f} MiB | {messages} |", flush=True)
    growth = weeks[-1] / weeks[len(weeks) // 2 - 1]
    print(f"\nThe last half has multiplied the memory by {growth:.3f}.")
    return 0 if growth <= MOST_GROWTH and messages else 1


if __name__ == "__main__":
    sys.exit(main())
