"""A client of the API server for many requests and for watches."""

import json
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPResponse, HTTPSConnection
from typing import TypeVar

from harness import Failure
from lab import ADDRESS, AS_ADMIN, AS_NOBODY, Json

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
