#!/usr/bin/env python3
"""Whether ten times the input costs about ten times the CPU time and memory.

Runs each workload against a new daemon at two sizes, and fails if the larger one costs more than
twice as much per item. Usage: benches/scaling.py BINARY [WORDS IN THE NAMES OF WORKLOADS]...
"""

import http.client
import json
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

SMALL, LARGE = 100, 1000
MAX_RATIO = 2 * LARGE / SMALL
# Less memory than this is the allocator's noise.
NOISE_MIB = 2.0
TAGS = [f"tag-{n}" for n in range(8)]


class Daemon:
    def __init__(self, pid: int, port: int) -> None:
        self.pid = pid
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)

    def ask(self, method: str, path: str, body: object = None) -> bytes:
        self.connection.request(method, path, None if body is None else json.dumps(body))
        response = self.connection.getresponse()
        answer = response.read()
        if response.status != 200:
            raise http.client.HTTPException(f"{path}: {response.status} {answer[:200]!r}")
        return answer

    def put(self, path: str, body: object = None) -> bytes:
        return self.ask("PUT", f"/v1/{path}", body)

    def catalog(self, node: str = "other", **fields: object) -> None:
        self.put("catalog/register", {"Node": node, "Address": "127.0.0.1", **fields})

    def cpu_ms(self) -> float:
        threads = Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e6

    def peak_mib(self) -> float:
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) / 1024


@contextmanager
def started(binary: str) -> Iterator[Daemon]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as data:
        command = [binary, "run", "--data-dir", data, "--http", f"127.0.0.1:{port}"]
        command += ["--grpc", "127.0.0.1:0", "--dns", "127.0.0.1:0"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
            try:
                daemon = Daemon(process.pid, port)
                while True:
                    try:
                        daemon.ask("GET", "/-/ready")
                        break
                    except (OSError, http.client.HTTPException):
                        if process.poll() is not None:
                            sys.exit(f"{binary} did not start")
                        daemon.connection.close()
                        time.sleep(0.02)
                yield daemon
            finally:
                process.kill()


def checks_in_one_registration(daemon: Daemon, n: int) -> None:
    for ttl in ["1h", "2h"]:
        daemon.put("agent/service/register", {"Name": "web", "Checks": [{"TTL": ttl}] * n})
    for path in ["agent/checks", "health/service/web", "agent/health/service/name/web?format=text"]:
        daemon.connection.request("GET", f"/v1/{path}")
        daemon.connection.getresponse().read()
    daemon.put("agent/service/deregister/web")


def one_by_one(daemon: Daemon, n: int, service: str) -> None:
    ids = [f"check-{i}" for i in range(n - 1)]
    for check in ids:
        daemon.put("agent/check/register", {"Name": check, "ServiceID": service, "TTL": "1h"})
    for verb in ["pass", "deregister"]:
        for check in ids:
            daemon.put(f"agent/check/{verb}/{check}")


def instance_checks_one_by_one(daemon: Daemon, n: int) -> None:
    daemon.put("agent/service/register", {"Name": "web", "Tags": TAGS})
    one_by_one(daemon, n, "web")


def node_checks_one_by_one(daemon: Daemon, n: int) -> None:
    one_by_one(daemon, n, "")


def node_checks_over_many_services(daemon: Daemon, n: int) -> None:
    for i in range(n):
        daemon.catalog(Service={"Service": f"service-{i}"})
    daemon.catalog(Checks=[{"Name": f"check-{i}"} for i in range(n)])
    daemon.ask("GET", "/v1/health/node/other")
    daemon.put("catalog/deregister", {"Node": "other"})


def node_checks_over_many_instances(daemon: Daemon, n: int) -> None:
    for i in range(n):
        daemon.catalog(Service={"ID": f"web-{i}", "Service": "web", "Tags": [f"tag-{i}"]})
    for i in range(n):
        daemon.catalog(Check={"Name": f"check-{i}"})
    for query in ["passing", "tag=tag-7"]:
        daemon.ask("GET", f"/v1/health/service/web?{query}")


def instances_with_aliases(daemon: Daemon, n: int) -> None:
    for i in range(n):
        checks = [{"TTL": "1h", "Status": "passing"}, {"AliasService": f"web-{i // 2}"}]
        daemon.put("agent/service/register", {"ID": f"web-{i}", "Name": "web", "Checks": checks})


def health_of_each_instance(daemon: Daemon, n: int) -> None:
    for i in range(n):
        daemon.put("agent/service/register", {"ID": f"web-{i}", "Name": "web", "Tags": TAGS})
    for i in range(n):
        daemon.ask("GET", f"/v1/agent/health/service/id/web-{i}")


def nodes_with_sessions(daemon: Daemon, n: int) -> None:
    for i in range(n):
        check = {"Name": "alive", "Status": "passing"}
        daemon.catalog(f"node-{i}", ID=str(uuid.uuid4()), Check=check)
        session = daemon.put("session/create", {"Node": f"node-{i}", "NodeChecks": ["alive"]})
        daemon.ask("GET", f"/v1/session/info/{json.loads(session)['ID']}")
    for i in range(n):
        daemon.put("catalog/deregister", {"Node": f"node-{i}"})


WORKLOADS: list[Callable[[Daemon, int], None]] = [
    checks_in_one_registration,
    instance_checks_one_by_one,
    node_checks_one_by_one,
    node_checks_over_many_services,
    node_checks_over_many_instances,
    instances_with_aliases,
    health_of_each_instance,
    nodes_with_sessions,
]


def cost(binary: str, workload: Callable[[Daemon, int], None], n: int) -> tuple[float, float]:
    """The daemon's CPU time in milliseconds, and the growth of its peak memory in MiB."""
    with started(binary) as daemon:
        cpu, memory = daemon.cpu_ms(), daemon.peak_mib()
        workload(daemon, n)
        # Some of the work follows the last response.
        time.sleep(0.2)
        return daemon.cpu_ms() - cpu, daemon.peak_mib() - memory


def main() -> int:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    binary, words = sys.argv[1], sys.argv[2:]
    print(f"| workload | CPU ms, {SMALL} | {LARGE} | ratio | MiB, {SMALL} | {LARGE} | ratio |")
    print("|---|---|---|---|---|---|---|")
    worst = 0.0
    for workload in WORKLOADS:
        name = workload.__name__.replace("_", " ")
        if not all(word in name for word in words):
            continue
        (cpu, memory), (more_cpu, more_memory) = (cost(binary, workload, n) for n in (SMALL, LARGE))
        ratios = more_cpu / cpu, more_memory / max(memory, NOISE_MIB)
        worst = max(worst, *ratios)
        print(
            f"| {name} | {cpu:.0f} | {more_cpu:.0f} | {ratios[0]:.1f} "
            f"| {memory:.1f} | {more_memory:.1f} | {ratios[1]:.1f} |",
            flush=True,
        )
    return int(worst > MAX_RATIO)


if __name__ == "__main__":
    sys.exit(main())
