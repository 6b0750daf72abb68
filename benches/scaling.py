#!/usr/bin/env python3
"""Whether ten times the input costs about ten times the CPU time and memory.

Runs each workload against a new daemon at two sizes, and fails if the larger one costs more than
twice as much per item. Usage: benches/scaling.py BINARY [WORDS IN THE NAMES OF WORKLOADS]...
"""

import http.client
import json
import os
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import Daemon

SMALL, LARGE = 100, 1000
MAX_RATIO = 2 * LARGE / SMALL
# Less memory than this is the allocator's noise.
NOISE_MIB = 2.0
TAGS = [f"tag-{n}" for n in range(8)]


class Client:
    """Asks a daemon over one connection, and reads what that has cost it."""

    def __init__(self, daemon: Daemon) -> None:
        self.pid = daemon.process.pid
        self.connection = http.client.HTTPConnection("127.0.0.1", daemon.port, timeout=300)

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
def started(binary: str) -> Iterator[Client]:
    with tempfile.TemporaryDirectory() as folder:
        daemon = Daemon(binary, Path(folder), log=Path(os.devnull))
        with daemon.configure(listen={"dns": "127.0.0.1:0"}).start():
            yield Client(daemon)


def checks_in_one_registration(client: Client, n: int) -> None:
    for ttl in ["1h", "2h"]:
        client.put("agent/service/register", {"Name": "web", "Checks": [{"TTL": ttl}] * n})
    for path in ["agent/checks", "health/service/web", "agent/health/service/name/web?format=text"]:
        client.connection.request("GET", f"/v1/{path}")
        client.connection.getresponse().read()
    client.put("agent/service/deregister/web")


def one_by_one(client: Client, n: int, service: str) -> None:
    ids = [f"check-{i}" for i in range(n - 1)]
    for check in ids:
        client.put("agent/check/register", {"Name": check, "ServiceID": service, "TTL": "1h"})
    for verb in ["pass", "deregister"]:
        for check in ids:
            client.put(f"agent/check/{verb}/{check}")


def instance_checks_one_by_one(client: Client, n: int) -> None:
    client.put("agent/service/register", {"Name": "web", "Tags": TAGS})
    one_by_one(client, n, "web")


def node_checks_one_by_one(client: Client, n: int) -> None:
    one_by_one(client, n, "")


def node_checks_over_many_services(client: Client, n: int) -> None:
    for i in range(n):
        client.catalog(Service={"Service": f"service-{i}"})
    client.catalog(Checks=[{"Name": f"check-{i}"} for i in range(n)])
    client.ask("GET", "/v1/health/node/other")
    client.put("catalog/deregister", {"Node": "other"})


def node_checks_over_many_instances(client: Client, n: int) -> None:
    for i in range(n):
        client.catalog(Service={"ID": f"web-{i}", "Service": "web", "Tags": [f"tag-{i}"]})
    for i in range(n):
        client.catalog(Check={"Name": f"check-{i}"})
    for query in ["passing", "tag=tag-7"]:
        client.ask("GET", f"/v1/health/service/web?{query}")


def instances_with_aliases(client: Client, n: int) -> None:
    for i in range(n):
        checks = [{"TTL": "1h", "Status": "passing"}, {"AliasService": f"web-{i // 2}"}]
        client.put("agent/service/register", {"ID": f"web-{i}", "Name": "web", "Checks": checks})


def health_of_each_instance(client: Client, n: int) -> None:
    for i in range(n):
        client.put("agent/service/register", {"ID": f"web-{i}", "Name": "web", "Tags": TAGS})
    for i in range(n):
        client.ask("GET", f"/v1/agent/health/service/id/web-{i}")


def nodes_with_sessions(client: Client, n: int) -> None:
    for i in range(n):
        check = {"Name": "alive", "Status": "passing"}
        client.catalog(f"node-{i}", ID=str(uuid.uuid4()), Check=check)
        session = client.put("session/create", {"Node": f"node-{i}", "NodeChecks": ["alive"]})
        client.ask("GET", f"/v1/session/info/{json.loads(session)['ID']}")
    for i in range(n):
        client.put("catalog/deregister", {"Node": f"node-{i}"})


WORKLOADS: list[Callable[[Client, int], None]] = [
    checks_in_one_registration,
    instance_checks_one_by_one,
    node_checks_one_by_one,
    node_checks_over_many_services,
    node_checks_over_many_instances,
    instances_with_aliases,
    health_of_each_instance,
    nodes_with_sessions,
]


def cost(binary: str, workload: Callable[[Client, int], None], n: int) -> tuple[float, float]:
    """The daemon's CPU time in milliseconds, and the growth of its peak memory in MiB."""
    with started(binary) as client:
        cpu, memory = client.cpu_ms(), client.peak_mib()
        workload(client, n)
        # Some of the work follows the last response.
        time.sleep(0.2)
        return client.cpu_ms() - cpu, client.peak_mib() - memory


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
