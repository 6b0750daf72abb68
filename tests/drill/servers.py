"""What stands around the programs under test: targets, receivers, a proxy and a resolver."""

import socketserver
import threading
from collections import Counter
from datetime import UTC, datetime

from harness import Response, StandIn, call, receivers

JSON = {"Content-Type": "application/json"}


class Targets:
    """Answers /NAME, with an error page while NAME is down."""

    # An address of this namespace that a scene can take away.
    ADDRESS, PORT = "10.0.0.1", 8080
    ERROR_PAGE = b'<p class="error">The service is unavailable.</p>\n' * 100

    def __init__(self):
        self.down = set()
        self.failures_left = Counter()
        self.lock = threading.Lock()
        StandIn(self.PORT, "", get=self.answer)

    def answer(self, request):
        name = request.path[1:]
        with self.lock:
            if self.failures_left[name] > 0:
                self.failures_left[name] -= 1
                return Response(503, self.ERROR_PAGE)
        return Response(503, self.ERROR_PAGE) if name in self.down else Response(200, b"well")


class Receiver:
    """All receivers of alerts/alertmanager.yml, the daemon's webhook and a chat. Each post is a line."""

    PORT = 9099

    def __init__(self, note):
        self.note = note
        self.lines = []
        self.chat = receivers.Inbox()
        self.lock = threading.Lock()
        self.first_heard = self.last_page = None
        self.heartbeats = 0
        self.webhook_status = 200
        StandIn(self.PORT, post=self.answer)

    def answer(self, request):
        receiver, post = request.path[1:], request.json()
        if receiver == "deadman":
            self.heartbeats += 1
        elif receiver == "chat":
            return self.read_chat(request.body)
        elif receiver != "webhook":
            if receiver == "page" and post["status"] == "firing":
                self.last_page = post
            self.hear(f"{receiver}: {describe(post)}")
        elif self.webhook_status == 200:
            self.hear(f"webhook: {post['instance']} {post['to']}")
        else:
            return Response(self.webhook_status, b"out of order")
        return Response()

    def read_chat(self, body):
        with self.lock:
            if not self.chat.accept(receivers.slack, body):
                self.hear(f"refusal: {self.chat.refusals[-1]}")
                return Response(400, b"invalid_blocks")
            message = self.chat.messages[-1]
            self.hear(f"chat: {message.title}", *message.text.splitlines())
        return Response(200, b"ok")

    def hear(self, line, *more):
        self.first_heard = self.first_heard or datetime.now(UTC)
        self.note("\n              ".join([f"  -> {line}", *more]))
        self.lines.append(line)


def describe(notification):
    """The alert's name, and `resolved` or what it is about according to whom."""
    name, parts = notification["commonLabels"]["alertname"], []
    if notification["status"] == "resolved":
        closed_by = notification["commonAnnotations"].get("closed_by")
        return f"{name} closed by {closed_by}" if closed_by else f"{name} resolved"
    for alert in notification["alerts"]:
        labels = alert["labels"]
        keys = ("target", "service_name", "instance", "job")
        subject = next(labels[key] for key in keys if key in labels)
        is_rule = "/graph?" in alert["generatorURL"]
        sender = "the rule" if is_rule else labels.get("daemon", "the cluster")
        parts.append(f"{subject} from {sender}" + " is over" * (alert["status"] == "resolved"))
    return f"{name} {', '.join(sorted(parts))}"


class Proxy:
    """Stands before Alertmanager, and refuses all requests or the large ones."""

    def __init__(self, port, upstream):
        self.upstream = upstream
        self.status = None
        self.limit = None
        self.refused = 0
        StandIn(port, get=self.answer, post=self.answer)

    def answer(self, request):
        status = 413 if self.limit and len(request.body) > self.limit else self.status
        if status:
            self.refused += 1
            return Response(status, b"refused by the proxy")
        response = call(self.upstream, "POST", request.path, request.body, headers=JSON)
        return Response(response.status, response.body)


class Resolver:
    """Resolves every name to 127.0.0.1 for a second, but gives SERVFAIL for the broken ones."""

    ADDRESS = ("127.0.0.1", 5353)

    def __init__(self):
        self.broken = set()
        answer = self.answer

        class Handler(socketserver.BaseRequestHandler):
            def handle(self):
                query, channel = self.request
                channel.sendto(answer(query), self.client_address)

        server = socketserver.UDPServer(self.ADDRESS, Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def answer(self, query):
        question = query[12 : query.index(b"\0", 12) + 5]
        fails = question[1 : 1 + question[0]].decode().lower() in self.broken
        records = int(question[-4:-2] == b"\0\1" and not fails)
        header = query[:2] + bytes([0x81, 0x82 if fails else 0x80, 0, 1, 0, records, 0, 0, 0, 0])
        return header + question + records * b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4\x7f\0\0\1"
