"""Asks a server over HTTP, and never through a proxy."""

import json
import socket
from contextlib import closing
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPMessage
from typing import Any

LOOPBACK = "127.0.0.1"

# What a request raises when its server is down, stopped or cut off.
UNREACHABLE = (OSError, HTTPException)


@dataclass(frozen=True)
class Response:
    status: int = 200
    body: bytes = b""
    headers: dict[str, str] | HTTPMessage = field(default_factory=dict)

    def json(self) -> Any:
        """To whoever needs the content, a server that does not answer with 200 is unreachable."""
        if self.status != 200:
            raise ConnectionError(f"{self.status}: {self.body[:300]!r}")
        return json.loads(self.body)


def call(
    port: int,
    method: str,
    path: str,
    body: object = None,
    *,
    host: str = LOOPBACK,
    headers: dict[str, str] | None = None,
    timeout: float = 120,
) -> Response:
    """One request on a connection of its own. A body other than bytes is sent as JSON."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body)
    with closing(HTTPConnection(host, port, timeout=timeout)) as connection:
        connection.request(method, path, data, headers or {})
        response = connection.getresponse()
        return Response(response.status, response.read(), response.headers)


def free_port() -> int:
    with socket.create_server((LOOPBACK, 0)) as listener:
        return int(listener.getsockname()[1])
