"""What the programs of the scale benchmark ask of the API server: bytes and writes."""

import socket
from contextlib import suppress
from datetime import datetime

from api_client import PORT, spawn
from lab import ADDRESS, requests_of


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
    times = (
        datetime.fromisoformat(event["requestReceivedTimestamp"]).timestamp()
        for event in requests_of(account)
        if event["verb"] not in ("get", "list", "watch")
        and event.get("objectRef", {}).get("name", "").startswith(prefix)
    )
    return [at for at in times if began <= at < ended]
