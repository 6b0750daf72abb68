"""Processes of a cluster: etcd members and daemons, each on a host that is a network namespace."""

import base64
import http.client
import json
import signal
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import harness
from harness import UNREACHABLE, Failure, Response, call

# The address of the test itself, on the bridge that joins the hosts.
BRIDGE = "10.77.0.1"
PREFIX = "/rollcall/v1/"
SLOTS = 4096

wait = partial(harness.wait, seconds=60, despite=UNREACHABLE)


def run(command: str) -> None:
    subprocess.run(command.split(), check=True)


def make_bridge(*aliases: str) -> None:
    if subprocess.check_output(["ip", "route"]):
        raise RuntimeError("this changes the network: run it through tests/netns.sh")
    run("ip link add lab type bridge")
    for address in (BRIDGE, *aliases):
        run(f"ip address add {address}/24 dev lab")
    run("ip link set lab up")


class Host:
    """A network namespace on the bridge, which runs one server."""

    port: int

    def __init__(self, name: str, address: str, directory: Path) -> None:
        self.name, self.address, self.directory = name, address, directory / name
        self.directory.mkdir(parents=True)
        self.holder = subprocess.Popen(tied(["unshare", "--net", "sleep", "infinity"]))
        own, made = Path("/proc/self/ns/net"), Path(f"/proc/{self.holder.pid}/ns/net")
        wait("a namespace", lambda: made.readlink() != own.readlink(), pause=0.01)
        self.inside = f"nsenter --net={made}"
        run(f"ip link add {name} type veth peer name eth0 netns {self.holder.pid}")
        run(f"ip link set {name} master lab up")
        run(f"{self.inside} ip address add {address}/24 dev eth0")
        run(f"{self.inside} ip link set eth0 up")
        run(f"{self.inside} ip link set lo up")

    def spawn(self, command: list[str]) -> None:
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(
                [*self.inside.split(), *tied(command)], cwd=self.directory, stdout=log, stderr=log
            )

    def end(self, how: signal.Signals = signal.SIGKILL) -> int:
        self.process.send_signal(how)
        return self.process.wait()

    def cut(self, *addresses: str) -> None:
        """Drops every packet to and from these addresses."""
        listed = ", ".join(addresses)
        rules = f"""table ip cut {{
            chain out {{ type filter hook output priority 0; ip daddr {{ {listed} }} drop; }}
            chain in {{ type filter hook input priority 0; ip saddr {{ {listed} }} drop; }}
        }}"""
        subprocess.run([*self.inside.split(), "nft", "-f", "-"], input=rules, text=True, check=True)

    def heal(self) -> None:
        run(f"{self.inside} nft delete table ip cut")

    def call(self, method: str, path: str, body: object = None, timeout: float = 3) -> Response:
        return call(self.port, method, path, body, host=self.address, timeout=timeout)


def tied(command: list[str]) -> list[str]:
    """The command, killed when the test ends."""
    return ["setpriv", "--pdeathsig", "KILL", *command]


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Etcd(Host):
    port = 2379

    def start(self, members: list["Etcd"]) -> None:
        peers = ",".join(f"{member.name}=http://{member.address}:2380" for member in members)
        client, peer = f"http://{self.address}:2379", f"http://{self.address}:2380"
        self.spawn(
            f"etcd --name {self.name} --data-dir data --initial-cluster {peers} --logger zap "
            f"--listen-client-urls {client} --advertise-client-urls {client} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer}".split()
        )

    def ask(self, method: str, **fields: object) -> Any:
        return self.call("POST", f"/v3/{method}", fields).json()

    def revision(self) -> int:
        return int(self.ask("kv/range", key=encoded("-"))["header"]["revision"])

    def is_leader(self) -> bool:
        status = self.ask("maintenance/status")
        return bool(status.get("leader") == status["header"]["member_id"])

    def watch(self, prefix: str, revision: int, timeout: float = 3) -> Iterator[Any]:
        """The answers of a watch, the first of which says that it is created."""
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        request = {"key": encoded(prefix), "range_end": encoded(end), "start_revision": revision}
        connection = http.client.HTTPConnection(self.address, self.port, timeout=timeout)
        try:
            connection.request("POST", "/v3/watch", json.dumps({"create_request": request}))
            for line in connection.getresponse():
                yield json.loads(line).get("result", {})
        finally:
            connection.close()


def start_etcd(count: int, directory: Path) -> list[Etcd]:
    members = [Etcd(f"etcd{n}", f"10.77.0.{10 + n}", directory) for n in range(1, count + 1)]
    for member in members:
        member.start(members)
    for member in members:
        wait(f"{member.name} answers", member.revision)
    return members


class Daemon(Host):
    port = 8500

    def __init__(self, number: int, binary: Path, directory: Path) -> None:
        super().__init__(f"d{number}", f"10.77.0.{20 + number}", directory)
        self.binary = binary

    def configure(self, **settings: object) -> None:
        listen = {"http": f"{self.address}:{self.port}", "dns": "off"}
        settings = {"node_name": self.name, "listen": listen, "insecure": True, **settings}
        (self.directory / "rollcall.yml").write_text(json.dumps(settings))

    def start(self) -> None:
        # Targets go first: one that gets no CPU is really down.
        self.spawn(["nice", str(self.binary), "run", "--config", "rollcall.yml"])

    def totals(self) -> dict[str, float]:
        """Every metric, summed over its labels."""
        totals: dict[str, float] = {}
        for line in self.call("GET", "/metrics", timeout=30).body.decode().splitlines():
            if not line.startswith("#"):
                series, value = line.rsplit(" ", 1)
                name = series.split("{")[0]
                totals[name] = totals.get(name, 0) + float(value)
        return totals


def wait_until_steady(daemons: list[Daemon], checks: int, seconds: float = 60) -> None:
    """Until every daemon has its share, every check one owner, and every status is written."""
    seen: dict[str, list[float]] = {}

    def is_steady() -> bool:
        each = [daemon.totals() for daemon in daemons]
        for name in ("slots", "checks", "unwritten"):
            seen[name] = [totals.get(f"rollcall_shared_{name}", 0) for totals in each]
        is_even = min(seen["slots"]) > 0.8 * SLOTS / len(daemons) and sum(seen["slots"]) == SLOTS
        return is_even and sum(seen["checks"]) == checks and not any(seen["unwritten"])

    try:
        wait("the checks are divided", is_steady, seconds=seconds, pause=seconds / 100)
    except Failure as error:
        raise Failure(f"{error}: {seen}") from None


def external(node: str, service: str, checks: dict[str, dict[str, str]]) -> dict[str, object]:
    """The body that registers an external instance with these checks, as for consul-esm."""
    return {
        "Node": node,
        "Address": BRIDGE,
        "NodeMeta": {"external-node": "true"},
        "Service": {"ID": node, "Service": service},
        "Checks": [
            {"CheckID": id, "Name": "up", "ServiceID": node, "Status": "passing", "Definition": how}
            for id, how in checks.items()
        ],
    }
