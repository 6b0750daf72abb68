"""Everything that is written to etcd, recorded as it happens, so that compaction loses none of it."""

import base64
import itertools
import json
import threading
import time
from dataclasses import dataclass

from harness import UNREACHABLE
from lab import PREFIX


@dataclass
class Write:
    revision: int
    at: float
    key: str
    # None for a deletion.
    value: object

    def status(self):
        """The target and its status, if this writes the check of one."""
        parts = self.key.split("/")
        if parts[:2] == ["catalog", "nodes"] and parts[3:] == ["check", "up"] and self.value:
            return parts[2], self.value["row"]["check"]["status"].lower()
        return None


class History:
    def __init__(self, members):
        self.writes = []
        self.revision = 0
        self.statuses = {}
        threading.Thread(target=self.follow, args=[members], daemon=True).start()

    def follow(self, members):
        for member in itertools.cycle(members):
            try:
                for answer in member.watch(PREFIX, self.revision + 1):
                    self.record(answer.get("events", []))
            except (*UNREACHABLE, ValueError):
                time.sleep(0.1)

    def record(self, events):
        for event in events:
            key = base64.b64decode(event["kv"]["key"]).decode().removeprefix(PREFIX)
            value = None
            if event.get("type") != "DELETE":
                raw = base64.b64decode(event["kv"].get("value", ""))
                value = json.loads(raw) if raw.startswith(b"{") else raw
            write = Write(int(event["kv"]["mod_revision"]), time.monotonic(), key, value)
            self.writes.append(write)
            if status := write.status():
                self.statuses[status[0]] = status[1]
        if events:
            self.revision = self.writes[-1].revision
