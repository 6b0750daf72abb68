#!/usr/bin/env python3
"""What the web page costs: the overview beside `rollcall ls`, and the memory for availability.

    benches/web.py BINARY [--instances N] [--rounds N] [--skip-memory]

Takes about a minute, and fails if a goal is missed. Every check is a TCP check of a closed port on
loopback that is not due during the run. For the outage, one instance of each service is probed on
request, which makes one incident of them all.
"""

import argparse
import http.client
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import Daemon, free_port, wait

MEMORY_GOAL = 0.1

# The most that the overview may cost, as a share of `rollcall ls`.
OVERVIEW_GOAL = 0.2

# How many seconds the outage has to show.
PATIENCE = 300

# A daemon keeps the history of at most so many services that it does not have.
HISTORIES = 10_000

# Points in the history of a service: one, and two for each outage. A daemon keeps at most 96.
CASES = {"no outage": 1, "an outage a week": 9, "the most that is kept": 95}


def cpu_seconds(daemon: Daemon) -> float:
    """Reads the CPU clock of the process, whose id is that of clock_getcpuclockid(3)."""
    return time.clock_gettime(~daemon.process.pid << 3 | 2)


def memory(daemon: Daemon) -> int:
    """Anonymous resident bytes, once the allocator has returned what is free."""
    for _ in range(6):
        time.sleep(0.5)
        daemon.ask("GET", "/-/ready")
    status = Path(f"/proc/{daemon.process.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) * 1024


def fleet(services: int, each: int) -> list[object]:
    port = free_port()
    check = {"id": "tcp", "tcp": {}, "interval": "1h", "initial_delay": "1h", "failures_before_critical": 1}
    return [
        {
            "name": f"service-{service}",
            "instances": [
                {"id": f"service-{service}-{n}", "address": "127.0.0.1", "port": port}
                for n in range(each)
            ],
            "checks": [check],
        }
        for service in range(services)
    ]


def history(points: int) -> str:
    totals = [[60 * n + 1, 60 * ((n + 1) // 2), 60 * (n // 2)] for n in range(points)]
    services = {f"service-{n}": {"up": None, "points": totals} for n in range(HISTORIES)}
    hours = [[int(time.time()) // 3600 - 2, 0]]
    return json.dumps({"version": 1, "uptime": 7200, "hours": hours, "services": services})


@contextmanager
def running(binary: str, services: list[object], saved: str | None = None) -> Iterator[Daemon]:
    with tempfile.TemporaryDirectory() as folder:
        daemon = Daemon(binary, Path(folder), patience=PATIENCE)
        daemon.configure(data_dir=folder, log={"filter": "error"}, services=services)
        if saved:
            Path(folder, "availability.json").write_text(saved)
        with daemon.start():
            yield daemon


def fail_one_of_each(daemon: Daemon, services: int) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", daemon.port)
    for service in range(services):
        connection.request("PUT", f"/v1/rollcall/recheck/service-{service}-0")
        answer = connection.getresponse()
        if answer.status != 200:
            sys.exit(f"cannot have a check probed: {answer.read()!r}")
        answer.read()
    connection.close()

    def in_incidents() -> int:
        incidents = daemon.call("GET", "/v1/rollcall/incidents?open&limit=1000").json()["incidents"]
        return sum(len(it["services"]) + it["more_services"] for it in incidents)

    wait("the failures that are part of an incident", in_incidents, PATIENCE, wanted=services, pause=2)


def cost(daemon: Daemon, work: Callable[[], object]) -> tuple[float, float]:
    """The daemon's CPU time and the elapsed time, in milliseconds."""
    cpu, began = cpu_seconds(daemon), time.monotonic()
    work()
    return (cpu_seconds(daemon) - cpu) * 1000, (time.monotonic() - began) * 1000


def compare(binary: str, daemon: Daemon, rounds: int) -> bool:
    ls = [binary, "ls", "--http-addr", daemon.address]
    arms: dict[str, Callable[[], object]] = {
        "`rollcall ls`": lambda: subprocess.run(ls, check=True, stdout=subprocess.DEVNULL),
        "overview": lambda: daemon.ask("GET", "/ui/"),
        "overview, searching": lambda: daemon.ask("GET", "/ui/?q=service-77-"),
    }
    runs = [[cost(daemon, work) for work in arms.values()] for _ in range(rounds)]
    cpu, elapsed = (
        [statistics.median(run[arm][part] for run in runs) for arm in range(len(arms))]
        for part in range(2)
    )
    print("| | daemon's CPU time | to `ls` | elapsed | to `ls` |\n|---|---|---|---|---|")
    for name, own, took in zip(arms, cpu, elapsed, strict=True):
        print(f"| {name} | {own:.0f} ms | {own / cpu[0]:.2f} | {took:.0f} ms | {took / elapsed[0]:.2f} |")
    return all(times[1] <= OVERVIEW_GOAL * times[0] and times[2] <= times[0] for times in (cpu, elapsed))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--instances", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--skip-memory", action="store_true")
    args = parser.parse_args()
    services = args.instances // 10

    with running(args.binary, fleet(services, 10)) as daemon:
        fail_one_of_each(daemon, services)
        print(f"{args.instances} instances, {services} of them failing, median of {args.rounds}:\n")
        is_met = compare(args.binary, daemon, args.rounds)
    if args.skip_memory:
        return 0 if is_met else 1

    with running(args.binary, []) as daemon:
        empty = memory(daemon)
    with running(args.binary, fleet(services, 1)) as daemon:
        per_service = {1: (memory(daemon) - empty) / services}
    with running(args.binary, fleet(services, 10)) as daemon:
        per_service[10] = (memory(daemon) - empty) / services

    # Availability cannot be turned off, so it is measured in a daemon that has nothing else.
    heads = [f"of {size / each:.0f} B per check, {each} per service" for each, size in per_service.items()]
    print(f"\n| availability with | per service | {' | '.join(heads)} |\n|---|---|---|---|")
    for case, points in CASES.items():
        with running(args.binary, [], history(points)) as daemon:
            own = (memory(daemon) - empty) / HISTORIES
        shares = [own / (size - own if points == 1 else size) for size in per_service.values()]
        print(f"| {case} | {own:.0f} B | {' | '.join(f'{share:.1%}' for share in shares)} |")
        is_met &= points == max(CASES.values()) or max(shares) <= MEMORY_GOAL
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
