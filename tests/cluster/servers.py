"""What the daemons talk to: targets, the receiver of their alerts, and a relay in front of etcd."""

import asyncio
import math
import threading
import time
from collections import Counter, defaultdict

from harness import Response, StandIn

# Targets are on two addresses, so that a daemon can lose some of them.
TARGETS = ("10.77.0.2", "10.77.0.3")
RELAY = "10.77.0.4"
PORT = 8000


class World:
    """The truth about the targets, and the notifications about them."""

    def __init__(self, count):
        self.names = [f"t{n}" for n in range(count)]
        self.outages = defaultdict(list)
        self.probes = defaultdict(list)
        self.pages = defaultdict(list)
        self.hooks = defaultdict(dict)
        # What the daemons tell Alertmanager, for whoever looks into a failure.
        self.posts = []

    def url(self, name):
        return f"http://{TARGETS[int(name[1:]) % 2]}:{PORT}/{name}"

    def is_down(self, name):
        return bool(self.outages[name]) and self.outages[name][-1][1] == math.inf

    def stop(self, name):
        self.outages[name].append([time.monotonic(), math.inf])

    def start(self, name):
        self.outages[name][-1][1] = time.monotonic()

    def owner(self, name):
        """The address that probed the target most often of late."""
        return Counter(self.probes[name][-3:]).most_common(1)[0][0]

    def probed(self, request):
        name = request.path[1:]
        self.probes[name].append(request.client_address[0])
        return Response(503 if self.is_down(name) else 200)

    def notified(self, request):
        sender, path, body = request.client_address[0], request.path, request.json()
        if path == "/api/v2/alerts":
            self.posts += [(time.monotonic(), sender, alert) for alert in body]
        elif path == "/alertmanager":
            for alert in body["alerts"]:
                self.pages[alert["labels"]["target"].split("/")[0]].append(alert["status"])
        else:
            # A delivery may be repeated; it is then the same event.
            self.hooks[body["instance"].split("/")[0]][body["at"], body["sequence"]] = body["to"]

    def serve(self):
        StandIn(PORT, "", get=self.probed, post=self.notified)


class Relay:
    """Passes connections on to etcd, and can delay what one daemon sends.

    Bytes keep their spacing, so etcd acts on a request that its sender has long given up on.
    """

    def __init__(self, members):
        self.members = members
        self.delays = {}
        self.endpoints = [f"http://{RELAY}:{2379 + n}" for n in range(len(members))]
        threading.Thread(target=lambda: asyncio.run(self.serve()), daemon=True).start()

    async def serve(self):
        for n, member in enumerate(self.members):
            await asyncio.start_server(
                lambda reader, writer, to=member: self.join(reader, writer, to), RELAY, 2379 + n
            )
        await asyncio.Future()

    async def join(self, from_daemon, to_daemon, member):
        daemon = to_daemon.get_extra_info("peername")[0]
        try:
            from_etcd, to_etcd = await asyncio.open_connection(member.address, member.port)
        except OSError:
            to_daemon.close()
            return
        await asyncio.gather(
            self.copy(from_daemon, to_etcd, daemon), self.copy(from_etcd, to_daemon, None)
        )

    async def copy(self, reader, writer, daemon):
        queue = asyncio.Queue()

        async def deliver():
            while True:
                due, data = await queue.get()
                await asyncio.sleep(due - time.monotonic())
                if not data:
                    writer.close()
                    return
                if not writer.is_closing():
                    writer.write(data)

        delivery, data = asyncio.create_task(deliver()), True
        while data:
            try:
                data = await reader.read(1 << 16)
            except OSError:
                data = b""
            queue.put_nowait((time.monotonic() + self.delays.get(daemon, 0), data))
        await delivery
