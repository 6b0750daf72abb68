"""Clients that use the registry during the faults, each request at a daemon chosen at random."""

import base64
import itertools
import random
import threading
import time
from dataclasses import dataclass

from harness import UNREACHABLE
from lab import external


@dataclass
class Tenure:
    """A lock that was acquired. `released` is when a release was sent that found it still held."""

    session: str
    asked: float
    acquired: float
    released: float | None = None


class Clients:
    def __init__(self, daemons, seed):
        self.daemons = daemons
        self.keys, self.services, self.nodes = [], [], []
        # The values that acknowledged increments wrote.
        self.counted = []
        self.tenures = []
        # Reads, as (path, index or value known before, the one in the answer).
        self.indexes, self.values = [], []
        self.latest = {}
        self.unique = itertools.count()
        self.stopping = threading.Event()
        steps = [self.write, self.count, self.count, self.read, self.lock, self.lock, self.lock]
        self.threads = [
            threading.Thread(target=self.repeat, args=[step, random.Random(seed + n)], daemon=True)
            for n, step in enumerate(steps)
        ]
        self.errors = []
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        assert not self.errors, self.errors

    def repeat(self, step, chance):
        while not self.stopping.wait(chance.uniform(0.05, 0.25)):
            try:
                step(lambda: chance.choice(self.daemons), chance)
            except UNREACHABLE:
                pass
            except Exception as error:  # noqa: BLE001 - `stop` reports it
                self.errors.append(error)

    def write(self, daemon, chance):
        name = f"w{next(self.unique)}"
        path, body, acknowledged = chance.choice(
            [
                (f"/v1/kv/written/{name}", name, self.keys),
                ("/v1/agent/service/register", {"ID": name, "Name": "local"}, self.services),
                ("/v1/catalog/register", external(name, "listed", {}), self.nodes),
            ]
        )
        if daemon().call("PUT", path, body).status == 200:
            acknowledged.append(name)

    def count(self, daemon, _):
        least = max(self.counted, default=0)
        answer = daemon().call("GET", "/v1/kv/counter")
        [pair] = answer.json()
        value = int(base64.b64decode(pair["Value"]))
        if not is_stale(answer):
            self.values.append(("/v1/kv/counter", least, value))
        if daemon().call("PUT", f"/v1/kv/counter?cas={pair['ModifyIndex']}", value + 1).json():
            self.counted.append(value + 1)

    def read(self, daemon, chance):
        path = chance.choice(["/v1/kv/counter", "/v1/health/service/s0", "/v1/catalog/services"])
        known, is_blocking = self.latest.get(path, 1), chance.random() < 0.5
        answer = daemon().call("GET", f"{path}?index={known}&wait=50ms" if is_blocking else path)
        # A daemon without etcd may give an old answer that says so, but not to a client that
        # names a later index.
        if answer.status == 200 and (is_blocking or not is_stale(answer)):
            self.latest[path] = int(answer.headers["X-Consul-Index"])
            self.indexes.append((path, known, self.latest[path]))

    def lock(self, daemon, chance):
        session = daemon().call("PUT", "/v1/session/create", {"TTL": "10s", "LockDelay": "1ms"})
        session = session.json()["ID"]
        try:
            for _ in range(5):
                asked = time.monotonic()
                if daemon().call("PUT", f"/v1/kv/lock?acquire={session}", session).json():
                    tenure = Tenure(session, asked, time.monotonic())
                    self.tenures.append(tenure)
                    time.sleep(chance.uniform(0.1, 0.5))
                    releasing = time.monotonic()
                    if daemon().call("PUT", f"/v1/kv/lock?release={session}").json():
                        tenure.released = releasing
                time.sleep(chance.uniform(0.05, 0.3))
        finally:
            self.destroy(session)

    def destroy(self, session):
        for daemon in self.daemons:
            try:
                if daemon.call("PUT", f"/v1/session/destroy/{session}", timeout=1).status == 200:
                    return
            except UNREACHABLE:
                pass


def is_stale(answer):
    return answer.headers["X-Consul-KnownLeader"] == "false"
