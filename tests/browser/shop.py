"""A shop on three hosts on loopback, and its outages. The applications answer as Spring Boot did."""

import json
from pathlib import Path

from stage import Target, until

ROOT = Path(__file__).parents[2]
NO_REDIS = (ROOT / "crates/probe/src/http/components/recorded/spring.json").read_text()

# For each service the hosts of its instances, and its dependencies.
SERVICES = {
    "redis": ([9], []),
    "api": ([1, 2, 3], ["redis"]),
    "web": ([1, 2, 3], ["redis"]),
    "assets": ([1, 2, 3], []),
    "search": ([1, 2], []),
}


class Shop:
    def __init__(self, interval):
        self.targets, self.services = {}, []
        for name, (hosts, depends_on) in SERVICES.items():
            own = {f"{name}-{host}": Target(host=f"127.0.1.{host}") for host in hosts}
            self.targets |= own
            instances = [{"id": key, "address": it.host, "port": it.port} for key, it in own.items()]
            probe = {"tcp": {}} if name == "redis" else {"http": "/actuator/health"}
            # A busy machine may stall the targets, which are threads of this process.
            checks = [probe | {"interval": interval, "timeout": "20s"}]
            self.services.append(
                {"name": name, "instances": instances, "checks": checks, "depends_on": depends_on}
            )

    def lose_redis(self):
        self.targets["redis-9"].stop()
        for name, target in self.targets.items():
            if name.startswith(("api", "web")):
                target.status, target.body = 503, NO_REDIS

    def lose_host(self, number):
        for name, target in self.targets.items():
            if name.endswith(f"-{number}"):
                target.stop()

    def recover(self):
        for name, target in self.targets.items():
            target.status, target.body = 200, "ok"
            if target.socket.fileno() < 0:
                self.targets[name] = Target(target.port, host=target.host)

    def close(self):
        for target in self.targets.values():
            target.stop()


def incident(daemon, is_wanted):
    """Waits for an incident of which something holds."""

    def find():
        incidents = json.loads(daemon.ask("GET", "/v1/rollcall/incidents"))["incidents"]
        return next(filter(is_wanted, incidents), None)

    return until("the incident", find)


def failing(incident):
    return sum(service["failing"] for service in incident["services"])
