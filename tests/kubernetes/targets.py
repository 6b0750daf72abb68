"""One HTTP server that answers as every target, as the chat and as Alertmanager."""

import socket
import time
from contextlib import suppress

import lab
import objects
from harness import Request, Response, StandIn

URL = f"http://127.0.0.1:{objects.PORT}"
RECEIVERS = {
    "alertmanagers": [URL],
    "webhooks": [{"url": f"{URL}/chat", "format": "slack"}],
}
CHAT, ALERTS = "/chat", "/api/v2/alerts"

# The addresses at which it answers 503.
failing: set[str] = set()
# The path, the body and the time of arrival.
posts: list[tuple[str, str, float]] = []
server: StandIn

TEXT = {"Content-Type": "text/plain"}


def probed(request: Request) -> Response:
    return Response(503 if request.connection.getsockname()[0] in failing else 200, b"ok", TEXT)


def posted(request: Request) -> Response:
    posts.append((request.path, request.body.decode(), time.time()))
    return Response(200, b"ok", TEXT)


def start() -> None:
    global server
    for network in objects.POD_NETWORK, objects.SERVICE_NETWORK:
        lab.run("ip", "route", "add", "local", network, "dev", "lo")
    server = StandIn(objects.PORT, "", get=probed, post=posted, keep_alive=True)


def fail(*addresses: str) -> None:
    """Also closes the connections to them, which cuts the tripwires."""
    failing.update(addresses)
    for connection in list(server.connections):
        with suppress(OSError):
            if connection.getsockname()[0] in addresses:
                connection.shutdown(socket.SHUT_RDWR)


def told(path: str, about: str) -> int:
    """How many messages to this receiver have had the text."""
    return sum(to == path and about in body for to, body, _ in list(posts))
