"""Targets that answer by a script, and keep their own record of every probe that they answered.

Each has an address of its own, so that the daemon sees no common cause in their failures.
"""

import itertools
import socket
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import Enum

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from harness import Response
from programs import http_server, run

ADDRESSES = (f"127.0.1.{number}" for number in itertools.count(1))
PORTS = itertools.count(20_000)

Answer = Enum("Answer", "PASS FAIL SILENCE")
# How nftables gives each answer to a new connection.
VERDICTS = {Answer.PASS: "accept", Answer.FAIL: "reject with tcp reset", Answer.SILENCE: "drop"}


@dataclass(frozen=True)
class Probe:
    arrival: float
    answer: Answer


class Target:
    """Passes until it gets a script. It answers within `with target.server()`."""

    def __init__(self, name):
        self.name = name
        self.address, self.port = next(ADDRESSES), next(PORTS)
        self.record = []

    def probes(self):
        return list(self.record)

    def failures(self):
        return sum(probe.answer is Answer.FAIL for probe in self.probes())

    def gaps(self):
        """The seconds from each probe to the next."""
        return [b.arrival - a.arrival for a, b in itertools.pairwise(self.probes())]


class Application(Target):
    """A target whose probes reach a handler."""

    def __init__(self, name):
        super().__init__(name)
        self.answers = itertools.repeat(Answer.PASS)
        self.lock = threading.Lock()
        self.end = threading.Event()

    def play(self, first, count, then):
        """Gives the first answer to so many probes, and the other one to all later probes."""
        with self.lock:
            self.answers = itertools.chain([first] * count, itertools.repeat(then))

    def passes(self):
        """Handles a probe."""
        with self.lock:
            answer = next(self.answers)
            if answer is not Answer.SILENCE:
                self.record.append(Probe(time.time(), answer))
        if answer is Answer.SILENCE:
            self.end.wait()
        return answer is Answer.PASS


class Http(Application):
    protocol, reason = "http", "status"

    def check(self):
        return {"HTTP": f"http://{self.address}:{self.port}/"}

    @contextmanager
    def server(self):
        with http_server(self.port, lambda _: Response(200 if self.passes() else 503)):
            try:
                yield
            finally:
                self.end.set()


class Grpc(Application, health_pb2_grpc.HealthServicer):
    protocol, reason = "grpc", "not_serving"

    def check(self):
        return {"GRPC": f"{self.address}:{self.port}"}

    def Check(self, *_):
        return health_pb2.HealthCheckResponse(status="SERVING" if self.passes() else "NOT_SERVING")

    @contextmanager
    def server(self):
        server = grpc.server(ThreadPoolExecutor())
        health_pb2_grpc.add_HealthServicer_to_server(self, server)
        server.add_insecure_port(f"{self.address}:{self.port}")
        server.start()
        try:
            yield
        finally:
            self.end.set()
            server.stop(grace=None).wait()


class Tcp(Target):
    """The kernel answers these probes, so it also plays the script and keeps the record.

    A program would not learn of a refused connection, and on a busy machine it would accept two
    connections closer together than they came.
    """

    protocol, reason = "tcp", "connection_refused"

    # Python has no name for this option of Linux. It gives a packet's time as a `timeval`.
    SO_TIMESTAMP, TIMEVAL = 29, struct.Struct("ll")
    # The sequence number and the flags of a TCP header that follows a plain IPv4 header.
    HEADER = struct.Struct("!24xI5xB")
    SYN, RST = 0x02, 0x04

    def check(self):
        return {"TCP": f"{self.address}:{self.port}"}

    def play(self, first, count, then):
        """As `Application.play`. The rules change in one transaction."""
        chain = f"ip targets port_{self.port}"
        # `numgen inc` numbers the packets that reach it, from 0.
        rule = f"add rule {chain} ip daddr {self.address} tcp flags syn"
        commands = [
            "add table ip targets",
            f"add chain {chain} {{ type filter hook input priority 0; }}",
            f"flush chain {chain}",
            f"{rule} numgen inc mod 1000000 < {count} {VERDICTS[first]}",
            f"{rule} {VERDICTS[then]}",
        ]
        run("/", "nft", "; ".join(commands))

    def probes(self):
        with suppress(BlockingIOError):
            while True:
                self.read_reply()
        return super().probes()

    def read_reply(self):
        room = socket.CMSG_SPACE(self.TIMEVAL.size)
        packet, [(*_, stamp)], *_ = self.replies.recvmsg(self.HEADER.size, room)
        seconds, microseconds = self.TIMEVAL.unpack(stamp)
        sequence, flags = self.HEADER.unpack(packet)
        # Only a reset that refuses a connection has no sequence number.
        if flags & self.SYN or (flags & self.RST and sequence == 0):
            answer = Answer.PASS if flags & self.SYN else Answer.FAIL
            self.record.append(Probe(seconds + microseconds / 1e6, answer))

    @contextmanager
    def server(self):
        # Nothing accepts the connections, as the backlog has room for all of them.
        listener = socket.create_server((self.address, self.port), backlog=4096)
        self.replies = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP)
        with listener, self.replies:
            # From now on it gets a copy of each packet that this address sends, and of no other.
            self.replies.connect((self.address, 0))
            self.replies.setsockopt(socket.SOL_SOCKET, self.SO_TIMESTAMP, 1)
            self.replies.setblocking(False)
            yield
