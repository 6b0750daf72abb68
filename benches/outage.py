#!/usr/bin/env python3
"""How many messages and rings people get when all instances fail at once, and whether probing keeps up.

    benches/outage.py BINARY [--instances N] [--show]

Takes about five minutes, and fails if a goal is missed. The instances are one service, and then
services of ten. Last, a tenth of them are a service each, and hold no connection, so that they are
found to fail over a whole interval.
They have HTTP checks with the default settings, and are addresses on loopback of
one nginx, which is killed and started again.
"""

import argparse
import json
import re
import resource
import socket
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

import harness
from harness import Daemon, Program, StandIn, accept, free_port

MOST_MESSAGES = 10
MOST_RINGS = 3
PATIENCE = 120

# How long the outage lasts at least: its first message may take 20 s after the first verdict.
OUTAGE = 35

# How long no message must come after the recovery: an end is told 10 s late.
QUIET = 15

# The number of addresses that the instances share.
HOSTS = 100

wait = partial(harness.wait, seconds=PATIENCE, despite=ConnectionError, pause=1)


class Outcome(NamedTuple):
    titles: list[str]
    rings: int
    seconds_to_first: float
    # By reason.
    skipped: Counter[str]


def titles_in(chat: StandIn) -> list[str]:
    return [json.loads(body)["text"].splitlines()[0] for _, body, _ in chat.posts]


def address(number: int) -> str:
    return f"127.0.1.{number % HOSTS + 1}"


def accepts(port: int) -> bool:
    with socket.create_connection((address(HOSTS - 1), port)):
        return True


def totals(daemon: Daemon, metric: str, label: str) -> Counter[str]:
    """The sums of a metric by one of its labels."""
    text = daemon.call("GET", "/metrics").body.decode()
    sums = Counter[str]()
    for key, value in re.findall(rf'(?m)^{metric}\{{.*\b{label}="(\w+)".* (\S+)$', text):
        sums[key] += round(float(value))
    return sums


def nginx(folder: Path, port: int) -> list[str | Path]:
    kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    paths = "".join(f"{kind}_temp_path {kind};" for kind in kinds)
    listens = "".join(f"listen {address(number)}:{port};" for number in range(HOSTS))
    (folder / "nginx.conf").write_text(
        "daemon off; master_process off; pid nginx.pid; events { worker_connections 8192; }\n"
        f"http {{ access_log off; {paths} server {{ {listens} return 200 ok; }} }}"
    )
    return ["/usr/sbin/nginx", "-p", folder, "-e", "stderr", "-c", "nginx.conf"]


def fleet(services: int, each: int, port: int) -> list[object]:
    return [
        {
            "name": f"service-{service}",
            "instances": [
                {"id": f"instance-{n}", "address": address(n), "port": port}
                for n in range(service * each, (service + 1) * each)
            ],
            "checks": [{"http": "/"} if each > 1 else {"http": "/", "tripwire": False}],
        }
        for service in range(services)
    ]


def play(binary: str, folder: Path, services: int, each: int) -> Outcome:
    chat, pager, target = StandIn(post=accept), StandIn(post=accept), free_port()
    (folder / "key").write_text("0" * 32)
    webhooks = [
        {"url": f"http://127.0.0.1:{chat.port}", "format": "slack"},
        {"url": f"http://127.0.0.1:{pager.port}", "format": "pagerduty", "routing_key_file": str(folder / "key")},
    ]
    daemon = Daemon(binary, folder, patience=PATIENCE)
    daemon.configure(log={"filter": "error"}, webhooks=webhooks, services=fleet(services, each, target))

    def all_are(state: str) -> None:
        count = services * each
        wait(f"all to be {state}", lambda: totals(daemon, "rollcall_targets", "state")[state] == count)

    with ExitStack() as stack:
        with Program(*nginx(folder, target)):
            wait("nginx", lambda: accepts(target))
            stack.enter_context(daemon.start())
            all_are("passing")
        began = time.monotonic()
        while not chat.posts and time.monotonic() < began + PATIENCE:
            time.sleep(0.1)
        delay = time.monotonic() - began
        all_are("critical")
        time.sleep(max(0, began + OUTAGE - time.monotonic()))
        with Program(*nginx(folder, target)):
            all_are("passing")
            recovered = time.monotonic()
            wait("an end", lambda: any("Resolved after" in it for it in titles_in(chat)))
            wait("silence", lambda: time.monotonic() > max(recovered + QUIET, chat.posts[-1][2] + 5))
            skipped = totals(daemon, "rollcall_scheduler_skipped_runs_total", "reason")
            if not skipped:
                sys.exit("the daemon does not count skipped probes")
            pages = {json.loads(body)["dedup_key"] for _, body, _ in pager.posts}
            return Outcome(titles_in(chat), len(pages), delay, skipped)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--instances", type=int, default=10_000)
    parser.add_argument("--show", action="store_true", help="print the title of every message")
    args = parser.parse_args()
    # nginx holds the daemon's tripwires.
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

    is_met = True
    print("| services | instances of each | messages | rings | the first after | skipped probes |")
    print("|---|---|---|---|---|---|")
    for services, each in ((1, args.instances), (args.instances // 10, 10), (args.instances // 10, 1)):
        with tempfile.TemporaryDirectory() as folder:
            titles, rings, delay, skipped = play(args.binary, Path(folder), services, each)
        skips = ", ".join(f"{count:,} ({reason})" for reason, count in (+skipped).items()) or 0
        print(f"| {services:,} | {each:,} | {len(titles)} | {rings} | {delay:.0f} s | {skips} |", flush=True)
        if args.show:
            print(*titles, sep="\n", file=sys.stderr)
        is_met &= len(titles) <= MOST_MESSAGES and 1 <= rings <= MOST_RINGS and skipped.total() == 0
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
