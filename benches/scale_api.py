"""The API server for the scale benchmark: many requests, watches, and what others have asked of it."""

import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime
from http.client import HTTPResponse, HTTPSConnection
from typing import TypeVar

from lab import ADDRESS, AS_ADMIN, AS_NOBODY, RUN, Failure, Json

T = TypeVar("T")

PORT = 6443


class Client(threading.local):
    """Keeps a connection for each thread. It is cluster-admin unless it has a token."""

    def __init__(self, token: str = "") -> None:
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}
        tls = AS_NOBODY if token else AS_ADMIN
        self.connection = HTTPSConnection(ADDRESS, PORT, context=tls)

    def send(self, method: str, path: str, body: object = None) -> HTTPResponse:
        kind = "merge-patch+json" if method == "PATCH" else "json"
        headers = self.headers | {"Content-Type": f"application/{kind}"}
        data = None if body is None else json.dumps(body).encode()
        try:
            self.connection.request(method, path, data, headers)
            response = self.connection.getresponse()
        except (ConnectionError, ssl.SSLEOFError):
            # The server closes a connection that has been idle.
            self.connection.close()
            self.connection.request(method, path, data, headers)
            response = self.connection.getresponse()
        if response.status >= 300:
            raise Failure(f"{method} {path}: {response.read().decode()}")
        return response

    def call(self, method: str, path: str, body: object = None) -> Json:
        answer: Json = json.load(self.send(method, path, body))
        return answer

    def watch(self, path: str, fields: str = "") -> Iterator[Json]:
        """The objects as they are, and then as they change. Never ends."""
        while True:
            for line in self.send("GET", f"{path}?watch=1&fieldSelector={fields}"):
                if (event := json.loads(line))["type"] != "ERROR":
                    yield event["object"]


admin = Client()
pool = ThreadPoolExecutor(8)


def for_each(action: Callable[[T], object], items: Iterable[T]) -> None:
    list(pool.map(action, items))


def spawn(action: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=action, args=arguments, daemon=True).start()


class Meter:
    """A way to the API server that counts the bytes that come back, with those of TLS."""

    def __init__(self) -> None:
        self.listener = socket.create_server((ADDRESS, 0))
        self.url = f"https://{ADDRESS}:{self.listener.getsockname()[1]}"
        self.received: list[int] = []
        spawn(self.accept)

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            server = socket.create_connection((ADDRESS, PORT))
            spawn(self.copy, client, server, [])
            spawn(self.copy, server, client, self.received)

    @staticmethod
    def copy(source: socket.socket, sink: socket.socket, sizes: list[int]) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                sizes.append(len(data))
                sink.sendall(data)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def total(self) -> int:
        return sum(self.received)


def writes(account: str, began: float, ended: float, prefix: str = "") -> list[float]:
    """When a service account of the release wrote, or tried to, objects whose names have the prefix."""
    lines = (RUN / "log/audit.log").read_text().split("\n")[:-1]
    times = (
        datetime.fromisoformat(event["requestReceivedTimestamp"]).timestamp()
        for event in map(json.loads, lines)
        if event["user"]["username"] == f"system:serviceaccount:rollcall:{account}"
        and event["verb"] not in ("get", "list", "watch")
        and event.get("objectRef", {}).get("name", "").startswith(prefix)
    )
    return [at for at in times if began <= at < ended]
