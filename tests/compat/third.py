"""Shared by make-0.2-fixture.py and check-0.2-fixture.py. Standard library only.

Every daemon runs under libfaketime, at a fixed date, so that the fixture never ages and no file has to be rewritten.
Each of `READERS` starts a daemon on one folder of the fixture, and returns what that daemon says or does.
"""

from __future__ import annotations

import contextlib
import functools
import http.server
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Self
from xml.etree import ElementTree

import common
import later
from later import BIN, MOCK, SOURCES, Json, etcd_call, fresh_etcd, wait

ARCHIVE = Path(common.HERE, "0.2.tar.gz")
EXPECTED = Path(common.HERE, "0.2.json")
# The day on which the fixture's daemons last ran. They began at 14:00:00.
DAY = "2026-11-20"
JOB_TOKEN = "not-a-secret-0123456789"
ATOM = "{http://www.w3.org/2005/Atom}"


@functools.cache
def faketime_library() -> str:
    command = ["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


class Clock:
    """The wall clock of the daemons and of the mocks, in whole seconds from the real one."""

    offset = 0

    @classmethod
    def set(cls, time_of_day: str, day: str = DAY) -> None:
        cls.offset = int(datetime.fromisoformat(f"{day}T{time_of_day}+00:00").timestamp()) - int(time.time())

    @classmethod
    def now(cls) -> float:
        return time.time() + cls.offset


class Daemon(later.Daemon):
    """A daemon that reads `Clock`, and has no fixed port, so that several can run at once."""

    def __enter__(self) -> Self:
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.port = free.getsockname()[1]
        command = [BIN, "run", "--config", "rollcall.yml", "--data-dir", "data", "--node-name", self.name]
        command += ["--http", f"127.0.0.1:{self.port}", "--grpc", "127.0.0.1:0", "--dns", "off"]
        faked = {"LD_PRELOAD": faketime_library(), "FAKETIME": f"{Clock.offset:+d}", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        with open(self.directory / "log", "w") as log:
            self.process = subprocess.Popen(
                command, cwd=self.directory, env=os.environ | faked, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        try:
            wait("the daemon to get ready", self.is_ready, 30)
            date = self.ask("GET", "/-/ready")[2]["Date"]
            if date and abs(datetime.strptime(date + " +0000", "%a, %d %b %Y %X GMT %z").timestamp() - Clock.now()) > 60:
                raise RuntimeError("libfaketime has no effect on this binary; it must be linked dynamically")
        except BaseException:
            self.__exit__()
            raise
        return self

    def end(self) -> None:
        if self.stop(signal.SIGTERM) != 0:
            raise RuntimeError("no graceful shutdown")

    def checks(self) -> dict[str, Json]:
        """The first check of each instance, by the instance's id."""
        services = self.do("GET", "/v1/rollcall/services")
        return {it["id"]: it["checks"][0] for service in services for it in service["instances"] if it["checks"]}

    def statuses(self) -> dict[str, str]:
        return {instance: check["status"] for instance, check in self.checks().items()}

    def in_maintenance(self) -> list[Json]:
        return sorted(self.do("GET", "/v1/rollcall/maintenance")["current"], key=lambda it: it.get("instance", ""))


class Mock(later.Mock):
    """Targets, receivers and Consul's lists on one port, until the block ends."""

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.RequestHandlerClass = MockHandler
        self.posts: list[tuple[str, Json]] = []  # path and body

    def posted(self, path: str) -> list[Json]:
        return [body for at, body in self.posts if at == path]


class MockHandler(later.MockHandler):
    server: Mock

    def do_GET(self) -> None:
        self.server.answering.wait()
        path, _, query = self.path.partition("?")
        time.sleep(1 if "index=" in query else 0.25 if path == "/slow" else 0)
        self.reply(503 if path in self.server.failing else 200, self.server.documents.get(path, ""))

    def do_POST(self) -> None:
        self.server.posts.append((self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
        self.reply(200, "")

    def end_headers(self) -> None:
        self.send_header("X-Consul-Index", "1")
        http.server.BaseHTTPRequestHandler.end_headers(self)

    def date_time_string(self, timestamp: float | None = None) -> str:
        return super().date_time_string(Clock.now())


# Tells whether what a daemon has said so far is all that is expected, so that a reader need not wait any longer.
Enough = Callable[[str, Json], bool]


def settled(name: str, look: Callable[[], Json], enough: Enough, seconds: float = 15) -> dict[str, Json]:
    """What `look` returns once that is enough, or else after a while."""
    end = time.monotonic() + seconds
    while not enough(name, found := look()) and time.monotonic() < end:
        time.sleep(0.2)
    return {name: found}


@contextlib.contextmanager
def copy_of(directory: Path) -> Iterator[Path]:
    copy = Path(shutil.copytree(directory, directory.with_name(directory.name + "-copy")))
    try:
        yield copy
    finally:
        shutil.rmtree(copy)


def incidents(daemon: Daemon) -> list[Json]:
    """Without the wording of causes, which may change, and what grows while an incident is open."""
    found = daemon.do("GET", "/v1/rollcall/incidents")["incidents"]
    for incident in found:
        incident["cause"] = [statement["kind"] for statement in incident["cause"]]
        if incident["status"] == "open":
            del incident["duration_seconds"]
            for service in incident["services"]:
                del service["detail"]
    return found


def feed(daemon: Daemon) -> dict[str, str]:
    """When each entry last changed, by its id. A reader would show an entry with another id as news."""
    entries = ElementTree.fromstring(daemon.ask("GET", "/ui/status/feed.atom")[1]).iter(ATOM + "entry")
    return {entry.findtext(ATOM + "id", ""): entry.findtext(ATOM + "updated", "") for entry in entries}


def latencies(daemon: Daemon, service: str) -> list[str]:
    """The mean and the slowest probe of each window. The service fails now, so they stand still."""
    page = daemon.ask("GET", "/ui/service?name=" + service)[1].decode()
    return re.findall(r'aria-label="Latency over ([^"]*)"', page)


def history_looks(daemon: Daemon) -> dict[str, Callable[[], Json]]:
    return {
        "incidents": lambda: incidents(daemon),
        "messages": lambda: daemon.do("GET", "/v1/rollcall/status-page/messages"),
        "feed": lambda: feed(daemon),
        "latency": lambda: latencies(daemon, "broken"),
        "replay": lambda: daemon.get("/v1/rollcall/replay?service=recorded&failures_before_critical=4"),
    }


def history(directory: Path, enough: Enough) -> Json:
    said: Json = {}
    with Mock(MOCK) as mock:
        mock.failing = {"/slow"}
        # The second start reads what the release under test has made of the files.
        for start, time_of_day in (("first", "14:01:30"), ("second", "14:03:00")):
            Clock.set(time_of_day)
            with Daemon(directory) as daemon:
                for name, look in history_looks(daemon).items():
                    said |= settled(f"{name}, {start} start", look, enough, 4)
                if start == "second":  # the last one was deleted
                    said["next message"] = daemon.do("POST", "/v1/rollcall/status-page/messages", {"title": "x"})["id"]
                daemon.end()
    return said


def delivered(receivers: Mock) -> Json:
    """What each receiver has heard of `brief`, `broken` and `recovering`, in order."""
    heard: Json = {"transitions": {}, "template": {}, "pagerduty": {}, "slack": [], "alertmanager": {}}
    for change in receivers.posted("/transitions"):
        step = [change[key] for key in ("from", "to", "at") if key != "at" or change["service"] == "brief"]
        heard["transitions"].setdefault(change["service"], []).append(step)
    for message in receivers.posted("/template"):
        heard["template"].setdefault(message["key"], []).append([message[key] for key in ("event", "began", "service")])
    for event in receivers.posted("/pagerduty"):
        heard["pagerduty"].setdefault(event["dedup_key"], []).append([event["event_action"], event["routing_key"]])
    texts = [message["text"] for message in receivers.posted("/slack")]
    heard["slack"] = {name: sum(name in text for text in texts) for name in ("brief", "broken", "recovering")}
    for alert in (alert for batch in receivers.posted("/api/v2/alerts") for alert in batch):
        name = "{alertname} of {service_name}".format(**alert["labels"])
        is_resolved = datetime.fromisoformat(alert["endsAt"]).timestamp() <= Clock.now()
        heard["alertmanager"][name] = {"labels": alert["labels"], "resolved": is_resolved}
    return heard


def outboxes(directory: Path, enough: Enough) -> Json:
    """The receivers are back. They know that `broken` and `recovering` fail, but nothing of the outage of `brief`."""
    Clock.set("14:01:30")
    with Mock(MOCK) as targets, Mock(SOURCES) as receivers:
        targets.failing = {"/broken"}
        targets.answering.clear()  # while no probe ends, only alerts.json can say what Alertmanager holds
        with Daemon(directory) as daemon:

            def is_repeated() -> bool:
                return "RollcallTargetDown of broken" in delivered(receivers)["alertmanager"]

            said = settled("a held alert is repeated at once", is_repeated, enough, 4)
            targets.answering.set()
            settled("delivered", lambda: delivered(receivers), enough, 35)
            time.sleep(2)  # for what would be too much
            said["delivered"] = delivered(receivers)
            daemon.end()
    return said


def upkeep(directory: Path, enough: Enough) -> Json:
    """A job's run began at 14:00:40, while the daemon was away. The window is open from 13:30 to 14:30."""
    said: Json = {}

    def state(daemon: Daemon) -> Json:
        jobs = [check for check in daemon.do("GET", "/v1/health/state/any") if check["ServiceID"] in ("sync", "forged")]
        return {
            "maintenance": daemon.in_maintenance(),
            "statuses": daemon.statuses(),
            "outputs": {check["ServiceID"]: [check["Status"], check["Output"]] for check in jobs},
        }

    with Mock(MOCK):
        # Soon after, the run is still awaited. Later it is not, as its report may be lost; and maintenance has ended.
        for name, time_of_day in (("soon", "14:01:00"), ("later", "16:30:00")):
            Clock.set(time_of_day)
            with copy_of(directory) as copy, Daemon(copy) as daemon:
                time.sleep(4)  # the job's grace time, and a round
                said |= settled(name, lambda: state(daemon), enough, 12)
                daemon.end()
    return said


def consul(directory: Path, enough: Enough) -> Json:
    """Nothing listens at Consul's port."""
    said: Json = {}
    Clock.set("14:01:30")
    with Mock(MOCK):
        for start in ("first", "second"):
            with Daemon(directory) as daemon:
                said |= settled(f"{start} start", daemon.probed, enough, 4)
                daemon.end()
    return said


def catalog(daemon: Daemon) -> Json:
    checks = daemon.get("/v1/health/state/any?stale")
    return {
        "keys": daemon.get("/v1/kv/?recurse&stale"),
        "checks": checks if isinstance(checks, int) else {"{Node}/{CheckID}".format(**it): it["Status"] for it in checks},
    }


def copy(directory: Path, enough: Enough) -> Json:
    """A member starts without etcd."""
    Clock.set("14:03:00")
    with Mock(MOCK), Daemon(directory) as daemon:
        said = settled("catalog", lambda: catalog(daemon), enough, 6)
        said |= settled("share", lambda: sorted(daemon.probed()), enough, 10)
        daemon.end()
    return said


def cluster(directory: Path, enough: Enough) -> Json:
    """The member has seen `former` as failed for a minute, and forgets it after 62 seconds."""
    said: Json = {}
    with fresh_etcd(directory / "etcd"), Mock(MOCK):
        for key, value in json.loads((directory / "etcd.json").read_text()).items():
            etcd_call("put", key=key, value=value)
        for name, time_of_day in (("soon", "14:03:00"), ("later", "16:30:00")):
            Clock.set(time_of_day)
            with Daemon(directory) as daemon:
                wait("the catalog", lambda: daemon.get("/v1/catalog/nodes?consistent") not in (500, 503))
                wait("the daemon to take all shared checks", lambda: len(daemon.probed()) == 8)
                said |= settled("maintenance, " + name, daemon.in_maintenance, enough, 10)
                if name == "soon":
                    said |= settled("nodes", lambda: [it["Node"] for it in daemon.get("/v1/catalog/nodes")], enough, 25)
                    text = daemon.ask("GET", "/metrics")[1].decode()
                    said["metrics"] = dict(re.findall(r"^# TYPE (rollcall_cluster_etcd_full) (\w+)", text, re.MULTILINE))
                daemon.end()
    return said


READERS: dict[str, Callable[[Path, Enough], Json]] = {
    reader.__name__: reader for reader in (history, outboxes, upkeep, consul, copy, cluster)
}
