#!/usr/bin/env python3
"""What a crowd on the status page costs everybody else, beside an earlier release.

    benches/crowd.py BINARY EARLIER_BINARY [--services N] [--connections N] [--rounds N]

Needs wrk. Takes about five minutes, and fails if a goal is missed. Each service has one instance with
a TCP check at the default interval, and every second one is down. wrk asks `listen.metrics` for the
page without a token and without a pause, accepting gzip as browsers do. Meanwhile a client asks DNS
and the API for one service every 10 ms. The binaries take turns, and the figures are medians of the
rounds. Only responses with status 200 count.
"""

import argparse
import multiprocessing
import re
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from harness import Daemon, call, free_port, wait

# The least factor of the page's rate, and the most by which visitors may slow DNS.
RATE_GOAL = 10
DNS_GOAL = 3

# Seconds without visitors and with them. Every check is due in the latter.
QUIET = 5
BUSY = 15

# Seconds until all verdicts must be there.
PATIENCE = 120

QUESTION = b"\0\1\1\0\0\1\0\0\0\0\0\0\2s0\7service\6consul\0\0\1\0\1"


class Ports(NamedTuple):
    api: int
    page: int
    dns: int


class Round(NamedTuple):
    """Times are in milliseconds."""

    pages_per_second: float
    quiet_dns: float
    dns: float
    dns_99th: float
    quiet_api: float
    api: float
    skipped: float


def accept_all(listener: socket.socket) -> None:
    while True:
        listener.accept()[0].close()


def get(port: int, path: str) -> str:
    return call(port, "GET", path, timeout=PATIENCE).body.decode()


def total(ports: Ports, series: str) -> float:
    found = re.findall(rf"(?m)^{series}.* (\S+)$", get(ports.api, "/metrics"))
    return sum(map(float, found))


def await_verdicts(ports: Ports, services: int) -> None:
    def counts() -> list[float]:
        return [total(ports, f'rollcall_targets{{.*state="{it}"') for it in ("passing", "critical")]

    wait("the verdicts", counts, PATIENCE, wanted=[services - services // 2, services // 2], pause=2)


@contextmanager
def running(binary: str, services: int, open_port: int) -> Iterator[Ports]:
    ports, targets = Ports(free_port(), free_port(), free_port()), [open_port, free_port()]
    listen = {"metrics": f"127.0.0.1:{ports.page}", "dns": f"127.0.0.1:{ports.dns}"}
    fleet = [
        {
            "name": f"s{n}",
            "instances": [{"id": f"s{n}", "address": f"127.0.{n // 250}.{n % 250 + 1}", "port": targets[n % 2]}],
            "checks": [{"tcp": {}}],
        }
        for n in range(services)
    ]
    with tempfile.TemporaryDirectory() as folder:
        daemon = Daemon(binary, Path(folder), port=ports.api, patience=PATIENCE)
        daemon.configure(listen, log={"filter": "error"}, services=fleet, status_page={"services": ["*"]})
        with daemon.start():
            await_verdicts(ports, services)
            yield ports


def timed(work: Callable[[], object]) -> float:
    began = time.perf_counter()
    work()
    return (time.perf_counter() - began) * 1000


def delays(ports: Ports, seconds: float) -> tuple[list[float], list[float]]:
    """Those of DNS and those of the API."""
    dns, api, end = [], [], time.monotonic() + seconds
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as resolver:
        resolver.settimeout(PATIENCE)
        resolver.connect(("127.0.0.1", ports.dns))
        while time.monotonic() < end:
            dns.append(timed(lambda: resolver.send(QUESTION) and resolver.recv(2000)))
            time.sleep(0.005)
            api.append(timed(lambda: get(ports.api, "/v1/health/service/s0?passing")))
            time.sleep(0.005)
    return dns, api


def served(report: str) -> float:
    """Successful responses per second, from the output of wrk."""
    ((count, rate),) = re.findall(r"(?s)(\d+) requests in.*Requests/sec:\s*([\d.]+)", report)
    refused = sum(map(int, re.findall(r"Non-2xx or 3xx responses: (\d+)", report)))
    return float(rate) * (1 - refused / max(int(count), 1))


def measure(ports: Ports, connections: int) -> Round:
    quiet_dns, quiet_api = delays(ports, QUIET)
    options = ["-t1", f"-c{connections}", f"-d{BUSY}s", "--timeout=60s", "-HAccept-Encoding: gzip"]
    url = f"http://127.0.0.1:{ports.page}/ui/status/"
    with subprocess.Popen(["wrk", *options, url], stdout=subprocess.PIPE, text=True) as crowd:
        time.sleep(1)
        dns, api = delays(ports, BUSY - 2)
        report = crowd.communicate()[0]
    return Round(
        served(report),
        statistics.median(quiet_dns),
        statistics.median(dns),
        sorted(dns)[len(dns) * 99 // 100],
        statistics.median(quiet_api),
        statistics.median(api),
        total(ports, "rollcall_scheduler_skipped_runs_total"),
    )


def summary(rounds: list[Round]) -> Round:
    medians = Round(*(statistics.median(column) for column in zip(*rounds, strict=True)))
    return medians._replace(skipped=sum(it.skipped for it in rounds))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("earlier")
    parser.add_argument("--services", type=int, default=2000)
    parser.add_argument("--connections", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

    # All addresses of loopback reach it. In a process of its own, it does not hold up the client.
    listener = socket.create_server(("", 0), backlog=4096)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
    multiprocessing.Process(target=accept_all, args=[listener], daemon=True).start()
    rounds: dict[str, list[Round]] = {"earlier": [], "present": []}
    for _ in range(args.rounds):
        for own, binary in zip(rounds.values(), (args.earlier, args.binary), strict=True):
            with running(binary, args.services, listener.getsockname()[1]) as ports:
                own.append(measure(ports, args.connections))

    earlier, present = map(summary, rounds.values())
    print(f"{args.services} services, {args.connections} connections, times in ms:\n")
    print("| | earlier | present |\n|---|---|---|")
    for name, before, now in zip(Round._fields, earlier, present, strict=True):
        print(f"| {name.replace('_', ' ')} | {before:.2f} | {now:.2f} |")
    rate, slowing = present.pages_per_second / earlier.pages_per_second, present.dns / present.quiet_dns
    print(f"\nThe page is served at {rate:.1f} times the rate. DNS takes {slowing:.2f} times as long as without visitors.")
    return 0 if rate >= RATE_GOAL and slowing <= DNS_GOAL and present.skipped == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
