#!/usr/bin/env python3
"""Three daemons on three etcd members: memory, propagation, the steady state, a join and a kill.

    PYTHONPATH=tests/cluster tests/netns.sh benches/cluster.py BINARY [--checks N]

Takes about four minutes, and fails if a bound is missed. Who probed what and when is read from the
access log of nginx, which plays every target.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lab

LEASE = 5
# That of an external check which names none.
INTERVAL = 30
NODES = 100


class Targets:
    def __init__(self, directory: Path) -> None:
        lab.run("ip route add local 10.77.0.128/25 dev lo")
        self.log = directory / "access.log"
        (directory / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid nginx.pid; worker_rlimit_nofile 20000;
            events {{ worker_connections 16384; }}
            http {{
                log_format probe '$msec $remote_addr $uri';
                access_log {self.log} probe buffer=64k flush=200ms;
                server {{ listen 8000 backlog=16384; return 200; }}
            }}""")
        subprocess.Popen(lab.tied(f"nginx -p {directory} -c nginx.conf -e error.log".split()))

    def probes(self, seconds: float) -> Iterator[tuple[float, str, str]]:
        """The time, prober and check of each probe in the next seconds."""
        with self.log.open() as log:
            log.seek(0, 2)
            time.sleep(seconds)
            # nginx appends whole lines.
            lines = log.readlines()
        for line in lines:
            at, prober, check = line.split()
            yield float(at), prober, check

    def owners(self, checks: int) -> dict[str, str]:
        owners = {check: prober for _, prober, check in self.probes(INTERVAL * 1.3)}
        if len(owners) != checks:
            sys.exit(f"only {len(owners)} of {checks} checks were probed")
        return owners


def register_nodes(daemon: lab.Daemon, meta: dict[str, str]) -> None:
    for n in range(NODES):
        node = {"Node": f"n{n}", "Address": f"10.77.0.{128 + n}", "NodeMeta": meta}
        daemon.call("PUT", "/v1/catalog/register", node, timeout=60).json()


def register_instances(daemon: lab.Daemon, numbers: range) -> None:
    operations: list[object] = []
    for n in numbers:
        node, address, name = f"n{n % NODES}", f"10.77.0.{128 + n % NODES}", f"i{n}"
        service = {"ID": name, "Service": f"s{n // 100}", "Address": address, "Port": 8000}
        how = {"HTTP": f"http://{address}:8000/{n}", "Interval": f"{INTERVAL}s", "Timeout": "10s"}
        check = {"Node": node, "CheckID": name, "Name": "up", "ServiceID": name, "Definition": how}
        operations.append({"Service": {"Verb": "set", "Node": node, "Service": service}})
        operations.append({"Check": {"Verb": "set", "Check": check | {"Status": "passing"}}})
    daemon.call("PUT", "/v1/txn", operations, timeout=60).json()


def memory(daemon: lab.Daemon) -> int:
    time.sleep(3)
    status = Path(f"/proc/{daemon.process.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) * 1024


def propagation(etcd: list[lab.Etcd], daemons: list[lab.Daemon]) -> None:
    """A write at one daemon or member, until a client that waits at another has it."""
    ours, theirs = [], []

    def blocked(path: str) -> float:
        daemons[1].call("GET", path).json()
        return time.perf_counter()

    def watched(watch: Iterator[object]) -> float:
        next(watch)
        return time.perf_counter()

    with ThreadPoolExecutor(1) as waiter:
        for n in range(200):
            path = "/v1/catalog/service/new"
            index = daemons[1].call("GET", path).headers["X-Consul-Index"]
            seen = waiter.submit(blocked, f"{path}?index={index}")
            time.sleep(0.02)
            began = time.perf_counter()
            daemons[0].call("PUT", "/v1/agent/service/register", {"ID": f"n{n}", "Name": "new"})
            ours.append(seen.result() - began)

            watch = etcd[1].watch("/plain/", 0)
            next(watch)
            seen = waiter.submit(watched, watch)
            time.sleep(0.02)
            began = time.perf_counter()
            etcd[0].ask("kv/put", key=lab.encoded(f"/plain/{n}"), value=lab.encoded("x" * 300))
            theirs.append(seen.result() - began)
    for name, cut in (("median", 49), ("p99", 98)):
        a, b = (statistics.quantiles(times, n=100)[cut] * 1000 for times in (ours, theirs))
        print(
            f"registration to visible, {name}: {a:.1f} ms, etcd's put to watch {b:.1f} ms: {a / b:.1f}"
        )


def bounded(what: str, value: float, bound: float) -> bool:
    print(f"{what}: {value:.2f} (at most {bound}){'' if value <= bound else '  MISSED'}")
    return value <= bound


def measure(binary: Path, checks: int, directory: Path) -> bool:
    lab.make_bridge()
    etcd, targets = lab.start_etcd(3, directory), Targets(directory)
    *three, fourth = daemons = [lab.Daemon(n, binary, directory) for n in range(1, 5)]
    endpoints = [f"http://{member.address}:2379" for member in etcd]
    for daemon in daemons:
        daemon.configure(cluster={"etcd": {"endpoints": endpoints}, "lease": f"{LEASE}s"})
    for daemon in three:
        daemon.start()
    lab.wait_until_steady(three, 0)
    propagation(etcd, three)

    register_nodes(three[0], {})
    empty, began = memory(three[2]), time.monotonic()
    with ThreadPoolExecutor(4) as writers:
        batches = [range(n, min(n + 32, checks)) for n in range(0, checks, 32)]
        list(writers.map(lambda batch: register_instances(three[0], batch), batches))
    print(f"{checks} instances registered in {time.monotonic() - began:.0f} s")
    print(f"bytes per mirrored instance with a check: {(memory(three[2]) - empty) // checks}")

    register_nodes(three[0], {"external-node": "true"})
    time.sleep(INTERVAL * 1.3)
    lab.wait_until_steady(three, checks, 300)
    time.sleep(5)
    revision, before = etcd[0].revision(), targets.owners(checks)
    held = [
        bounded("writes to etcd while every check was probed", etcd[0].revision() - revision, 0)
    ]
    print(f"bytes per instance, probing a third: {(memory(three[2]) - empty) // checks}")

    fourth.start()
    lab.wait_until_steady(daemons, checks, 300)
    after = targets.owners(checks)
    moved = sum(before[check] != owner for check, owner in after.items())
    held.append(bounded("checks moved by a join, over the ideal share", moved / (checks / 4), 1.25))

    orphans = {check for check, owner in after.items() if owner == fourth.address}
    count, killed, times = len(orphans), time.time(), []
    fourth.end()
    for at, prober, check in targets.probes(LEASE + 10):
        if check in orphans and prober != fourth.address:
            orphans.remove(check)
            times.append(at - killed)
    print(f"seconds until the first check of a killed daemon was probed again: {min(times):.2f}")
    what = f"seconds until all {count} were"
    # Beyond that size it grows with the checks, and only has to end while the log is read.
    bound = LEASE + (3 if checks <= 10_000 else 10)
    held.append(bounded(what, float("inf") if orphans else max(times), bound))
    return all(held)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--checks", type=int, default=100_000)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        sys.exit(not measure(arguments.binary.resolve(), arguments.checks, Path(directory)))


if __name__ == "__main__":
    main()
