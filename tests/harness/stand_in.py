"""An HTTP server that stands in for a target, a receiver or an API."""

import json
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

from .client import LOOPBACK, UNREACHABLE, Response


class Request(BaseHTTPRequestHandler):
    """Has `command`, `path`, `headers`, `body`, `client_address` and `connection`."""

    server: "StandIn"
    body: bytes
    # A response leaves in one write, so it has either failed or been sent whole.
    wbufsize = -1

    def json(self) -> Any:
        return json.loads(self.body)

    def reply(self, response: Response) -> None:
        """For a function that has more to do after the response. Others return it."""
        self.send_response(response.status)
        for name, value in response.headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()
        self.wfile.write(response.body)
        self.wfile.flush()

    def do_GET(self) -> None:
        answer = self.server.get if self.command == "GET" else self.server.post
        if answer is None:
            self.send_error(501)
            return
        length = int(self.headers.get("Content-Length", 0))
        self.body, self.is_answered = self.rfile.read(length), False
        if len(self.body) < length:
            raise ConnectionAbortedError
        if self.command == "POST":
            self.server.posts.append((self.path, self.body, time.monotonic()))
        response = answer(self)
        if not self.is_answered:
            self.reply(response or Response())

    do_POST = do_GET

    def end_headers(self) -> None:
        self.is_answered = True
        super().end_headers()

    def log_message(self, *_: object) -> None:
        pass


class KeptAlive(Request):
    protocol_version = "HTTP/1.1"


# Returning nothing is a 200 without a body.
Answer = Callable[[Request], Response | None]


def accept(_: Request) -> None:
    """Answers with 200."""


# An HTTPServer would ask DNS for the name of its address.
class StandIn(ThreadingTCPServer):
    """Serves from now until `stop` or the end of a `with`, with a thread for each connection.

    `get` and `post` answer these methods, and any other request gets 501.
    """

    allow_reuse_address = daemon_threads = True
    request_queue_size = 1024

    def __init__(
        self,
        port: int = 0,
        host: str = LOOPBACK,
        *,
        get: Answer | None = None,
        post: Answer | None = None,
        tls: ssl.SSLContext | None = None,
        keep_alive: bool = False,
    ) -> None:
        super().__init__((host, port), KeptAlive if keep_alive else Request)
        self.host, self.port = host, int(self.server_address[1])
        self.get, self.post, self.tls = get, post, tls
        # The path, the body and the monotonic time of each POST.
        self.posts: list[tuple[str, bytes, float]] = []
        self.connections: set[socket.socket] = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def stop(self) -> None:
        """New connections are refused at once."""
        # This wakes the thread, which would otherwise serve on until it next looks up.
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.shutdown()
        self.server_close()

    def __exit__(self, *_: object) -> None:
        self.stop()

    def finish_request(self, request: Any, client_address: Any) -> None:
        self.connections.add(request)
        try:
            if self.tls:
                with self.tls.wrap_socket(request, server_side=True) as secured:
                    super().finish_request(secured, client_address)
            else:
                super().finish_request(request, client_address)
        finally:
            self.connections.discard(request)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Probes hang up early, and daemons are killed in the middle of requests."""
        if not isinstance(sys.exception(), UNREACHABLE):
            super().handle_error(request, client_address)
