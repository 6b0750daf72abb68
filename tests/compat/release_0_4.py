"""What check-0.4-fixture.py reads from the fixture of 0.4.0. Standard library only.

As in release_0_2.py, every daemon runs under libfaketime, and each of `READERS` starts one on a folder of the fixture.
"""

from __future__ import annotations

import contextlib
import json
import os
import queue
import re
import threading
import time
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

import common
from common import HOST
from release_0_2 import Clock, Daemon, Enough, Mock, MockHandler, incidents, settled
from release_9902d709 import ETCD, MOCK, SOURCES, Json, wait

ARCHIVE = Path(common.HERE, "0.4.tar.gz")
EXPECTED = Path(common.HERE, "0.4.json")
API_SERVER = ETCD  # no etcd runs here


def heard(receivers: Mock, *names: str) -> dict[str, list[Json]]:
    return {name: receivers.posted("/" + name) for name in names}


def events(receivers: Mock, *names: str) -> dict[str, list[str]]:
    return {name: [f"{it['event']} {it['ack_id']}" for it in posts] for name, posts in heard(receivers, *names).items()}


def covered(daemon: Daemon, ack_id: str) -> Json:
    """The services that an acknowledgement under this id covers."""
    status, text, _ = daemon.ask("PUT", f"/v1/rollcall/incidents/{ack_id}/acknowledgement", {"by": "eve"})
    return json.loads(text).get("services") if status == 200 else status


def teams(directory: Path, enough: Enough) -> Json:
    """Since 14:00, `db` of the team `data` is down, and with it `web` of `shop` and `report` of no team.

    The shop has acknowledged its part, twice. The pager of each team has a `delay` of 5 minutes. While the daemon was
    stopped, the configuration has given `db` to another team; its page keeps the label with which it began.
    """
    said: Json = {}
    names = ("data", "data-pager", "shop", "shop-pager", "rest")
    with Mock(MOCK) as targets:
        targets.failing = {"/db"}
        # The second start reads what the release under test has made of the files.
        for start, time_of_day in (("soon", "14:02:30"), ("later", "14:06:00")):
            Clock.set(time_of_day)
            with Mock(SOURCES) as receivers, Daemon(directory) as daemon:
                settled("heard, " + start, lambda: events(receivers, *names), enough, 25)
                time.sleep(3)  # for what would be too much
                said["heard, " + start] = events(receivers, *names)
                said |= settled("incidents, " + start, lambda: incidents(daemon), enough, 4)
                if start == "later":  # such an id is in the links of messages that people still have
                    ids = json.loads((directory / "ids.json").read_text())
                    said["covered"] = {name: covered(daemon, it) for name, it in ids.items()}
                daemon.end()
    return said


def outboxes(directory: Path, enough: Enough) -> Json:
    """Three webhooks that differ only in `labels`, `fallback` and `delay` were away. They are back, at new URLs.

    The services have left the configuration, so only the outboxes know their labels, descriptions and runbooks.
    """

    def first() -> dict[str, list[Json]]:
        return {name: posts[:1] for name, posts in heard(receivers, "new-shop", "new-pager", "new-rest").items()}

    Clock.set("14:01:00")
    with Mock(MOCK), Mock(SOURCES) as receivers, Daemon(directory) as daemon:
        said = settled("first messages", first, enough, 20)
        daemon.end()
    return said | {"files": len(list(directory.glob("data/messages-*.json")))}


def firing(receivers: Mock) -> dict[str, Json]:
    """The labels of each page that Alertmanager holds. It takes an alert with other labels for a new one."""
    latest = {json.dumps(it["labels"], sort_keys=True): it for batch in receivers.posted("/api/v2/alerts") for it in batch}
    now = time.strftime("%FT%T", time.gmtime(Clock.now() + 1))
    pages = [it["labels"] for it in latest.values() if it["labels"]["alertname"] == "RollcallCheckDown" and it["endsAt"] > now]
    return {" ".join(it[key] for key in ("service_name", "check", "now_down") if key in it): it for it in pages}


def page_series(daemon: Daemon) -> list[str]:
    """What the rule `RollcallCheckDown` carries."""
    return sorted(re.findall(r"(?m)^rollcall_service_(?:page|now_down|labels)\{.*", daemon.ask("GET", "/metrics")[1].decode()))


def rings(receivers: Mock, earlier: Collection[str] = ()) -> list[str]:
    """What a pager has heard. A trigger that it has had `earlier` is only an update."""
    return sorted({f"{it['event_action']} {it['dedup_key']}" for it in receivers.posted("/pagerduty")} - set(earlier))


def pages(directory: Path, enough: Enough) -> Json:
    """Three pages have rung since 14:00: for `redis`, which `web` has followed, for `brief` and for one port of `host`.

    `brief` has recovered, and its page is closing. `fourth` fails only now, and shares the third page.
    """
    said: Json = {}
    rung = json.loads((directory / "rung.json").read_text())
    with Mock(MOCK) as targets, Mock(SOURCES) as receivers:
        targets.failing = {"/redis", "/web", "/fourth"}
        for start, time_of_day in (("soon", "14:01:00"), ("later", "14:04:00")):
            Clock.set(time_of_day)
            with Daemon(directory) as daemon:
                looks: dict[str, Callable[[], Json]] = {
                    "alerts": lambda: firing(receivers),
                    "series": lambda: page_series(daemon),
                    "pager": lambda: rings(receivers, rung),
                }
                for name, look in looks.items():
                    settled(f"{name}, {start}", look, enough, 20 if name == "alerts" else 5)
                time.sleep(2)  # for what would be too much
                said |= {f"{name}, {start}": look() for name, look in looks.items()}
                daemon.end()
    return said


class ApiServer(Mock):
    """As much of Kubernetes' API as a hub needs: it lists, watches, gets and replaces objects."""

    def __init__(self, objects: dict[str, Json]) -> None:
        super().__init__(API_SERVER)
        self.RequestHandlerClass = ApiHandler
        self.objects = objects  # by `PLURAL/NAMESPACE/NAME`
        self.watches: list[tuple[str, queue.SimpleQueue[Json]]] = []
        self.writing = threading.Lock()
        self.version = max((int(it["metadata"]["resourceVersion"]) for it in objects.values()), default=0)

    def __exit__(self, *_: object) -> None:
        for _prefix, changes in self.watches:
            changes.put(None)
        super().__exit__()

    def put(self, plural: str, item: Json) -> Json:
        metadata = item["metadata"]
        key = f"{plural}/{metadata.get('namespace', '')}/{metadata['name']}"
        self.version += 1
        metadata |= {"resourceVersion": str(self.version), "uid": key.replace("/", "-")}
        change = {"type": "MODIFIED" if key in self.objects else "ADDED", "object": item}
        self.objects[key] = item
        for prefix, changes in self.watches:
            if key.startswith(prefix):
                changes.put(change)
        return item


class ApiHandler(MockHandler):
    server: ApiServer

    def place(self) -> tuple[str, str, str]:
        """The plural, the beginning of the keys that are meant, and the name if any."""
        found = re.match(r"/(?:api|apis/[^/]+)/[^/]+(?:/namespaces/([^/?]+)(?=/))?/([^/?]+)/?([^?]*)", self.path)
        namespace, plural, name = found.groups() if found else (None, "", "none")
        return plural, f"{plural}/{namespace}/" if namespace else plural + "/", name

    def refuse(self, code: int, reason: str) -> None:
        self.reply(code, json.dumps({"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": reason}))

    def do_GET(self) -> None:
        _, prefix, name = self.place()
        if prefix + name in self.server.objects:
            self.reply(200, json.dumps(self.server.objects[prefix + name]))
        elif name:
            self.refuse(404, "NotFound")
        elif "watch=true" in self.path:
            changes: queue.SimpleQueue[Json] = queue.SimpleQueue()
            self.server.watches.append((prefix, changes))
            self.send_response(200)
            self.end_headers()
            while change := changes.get():
                self.wfile.write(json.dumps(change).encode() + b"\n")
        else:
            items = [it for key, it in list(self.server.objects.items()) if key.startswith(prefix)]
            self.reply(200, json.dumps({"metadata": {"resourceVersion": str(self.server.version)}, "items": items}))

    def do_PUT(self) -> None:
        item = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        (plural, prefix, _), metadata = self.place(), item["metadata"]
        metadata.setdefault("namespace", "rollcall")
        with self.server.writing:
            known = self.server.objects.get(prefix + metadata["name"])
            if known and known["metadata"]["resourceVersion"] != metadata.get("resourceVersion"):
                self.refuse(409, "Conflict")
            else:
                self.reply(200, json.dumps(self.server.put(plural, item)))

    do_POST = do_PUT


@contextlib.contextmanager
def leading_hub(directory: Path, name: str) -> Iterator[Daemon]:
    """A new pod of the hub, whose data directory is empty."""
    context = {"name": "c", "context": {"cluster": "c", "user": "u", "namespace": "rollcall"}}
    cluster = {"name": "c", "cluster": {"server": f"http://{HOST}:{API_SERVER}"}}
    config = {"current-context": "c", "contexts": [context], "clusters": [cluster], "users": [{"name": "u", "user": {}}]}
    pod = directory / name
    pod.mkdir()
    (pod / "kubeconfig").write_text(json.dumps(config))
    for file in ("rollcall.yml", "routing.key"):
        (pod / file).write_bytes((directory / file).read_bytes())
    before = dict(os.environ)
    for key in [it for it in before if it.startswith("KUBERNETES_") or it.lower().endswith("_proxy")]:
        del os.environ[key]
    os.environ["KUBECONFIG"] = str(pod / "kubeconfig")
    try:
        with Daemon(pod, name) as daemon:
            wait("the hub to lead", lambda: b"\nrollcall_hub_leader 1" in daemon.ask("GET", "/metrics")[1], 60)
            yield daemon
            daemon.end()
    finally:
        os.environ.clear()
        os.environ.update(before)


def hub(directory: Path, enough: Enough) -> Json:
    """A Deployment crashes, and is acknowledged. A Service has lost its pods, which only the hub's state can show.

    Two hubs go on with both pages without telling them again. Then both faults are mended, and the pager hears of the ends.
    """
    said: Json = {}
    objects = json.loads((directory / "objects.json").read_text())
    with ApiServer(objects) as api, Mock(SOURCES) as receivers:
        # The second start reads what the release under test has made of the state.
        for start, time_of_day in (("first", "14:02:00"), ("second", "14:03:00")):
            Clock.set(time_of_day)
            with leading_hub(directory, start) as daemon:
                said |= settled(f"alerts, {start} start", lambda: firing(receivers), enough, 15)
                time.sleep(3)  # for what would be too much
                said |= settled(f"incidents, {start} start", lambda: incidents(daemon), enough, 4)
        said["repeated"] = rings(receivers) + events(receivers, "shop")["shop"]
        for key, item in json.loads((directory / "mended.json").read_text()).items():
            api.put(key.split("/")[0], item)
        for start, time_of_day in (("third", "14:10:00"), ("fourth", "14:20:00")):
            Clock.set(time_of_day)
            with leading_hub(directory, start):
                time.sleep(4)
                if start == "fourth":
                    said |= settled("pager", lambda: rings(receivers), enough, 20)
    return said


READERS: dict[str, Callable[[Path, Enough], Json]] = {reader.__name__: reader for reader in (teams, outboxes, pages, hub)}
