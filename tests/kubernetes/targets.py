"""One HTTP server that answers as every target, as the chat and as Alertmanager."""

import socket
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import lab
import objects
from api_client import spawn

URL = f"http://127.0.0.1:{objects.PORT}"
RECEIVERS = {
    "alertmanagers": [URL],
    "webhooks": [{"url": f"{URL}/chat", "format": "slack"}],
}
CHAT, ALERTS = "/chat", "/api/v2/alerts"

# The addresses at which it answers 503.
failing: set[str] = set()
connections: set[socket.socket] = set()
# The path, the body and the time of arrival.
posts: list[tuple[str, str, float]] = []


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        connections.add(self.connection)
        with suppress(OSError):
            super().handle()
        connections.discard(self.connection)

    def do_GET(self) -> None:
        self.answer(503 if self.connection.getsockname()[0] in failing else 200)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        posts.append((self.path, body.decode(), time.time()))
        self.answer(200)

    def answer(self, status: int) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"ok")

    def log_message(self, *_: object) -> None:
        pass


def start() -> None:
    for network in objects.POD_NETWORK, objects.SERVICE_NETWORK:
        lab.run("ip", "route", "add", "local", network, "dev", "lo")
    ThreadingHTTPServer.request_queue_size = 128
    spawn(ThreadingHTTPServer(("", objects.PORT), Handler).serve_forever)


def fail(*addresses: str) -> None:
    """Also closes the connections to them, which cuts the tripwires."""
    failing.update(addresses)
    for connection in list(connections):
        with suppress(OSError):
            if connection.getsockname()[0] in addresses:
                connection.shutdown(socket.SHUT_RDWR)


def told(path: str, about: str) -> int:
    """How many messages to this receiver have had the text."""
    return sum(to == path and about in body for to, body, _ in list(posts))
