"""What stands around the programs under test: targets, receivers, a proxy and a resolver."""

import http.client
import json
import socketserver
import threading
from collections import Counter
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler

from harness import receivers


def call(port, method, path, body=None):
    """The status and the body of an answer from loopback."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        connection.request(method, path, body, {"Content-Type": "application/json"})
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


def serve(port, answer, host="127.0.0.1"):
    """Serves HTTP with `answer(path, body)`, which returns a status and a body."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, text = answer(self.path, body)
            self.send_response(status)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True
        request_queue_size = 128

        def handle_error(self, *_):
            """Clients are killed in the middle of requests."""

    return in_background(Server((host, port), Handler))


def in_background(server):
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


class Targets:
    """Answers /NAME, with an error page while NAME is down."""

    # An address of this namespace that a scene can take away.
    ADDRESS, PORT = "10.0.0.1", 8080
    ERROR_PAGE = b'<p class="error">The service is unavailable.</p>\n' * 100

    def __init__(self):
        self.down = set()
        self.failures_left = Counter()
        self.lock = threading.Lock()
        serve(self.PORT, self.answer, host="")

    def answer(self, path, _):
        name = path[1:]
        with self.lock:
            if self.failures_left[name] > 0:
                self.failures_left[name] -= 1
                return 503, self.ERROR_PAGE
        return (503, self.ERROR_PAGE) if name in self.down else (200, b"well")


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
        serve(self.PORT, self.answer)

    def answer(self, path, body):
        receiver, post = path[1:], json.loads(body)
        if receiver == "deadman":
            self.heartbeats += 1
        elif receiver == "chat":
            return self.read_chat(body)
        elif receiver != "webhook":
            if receiver == "page" and post["status"] == "firing":
                self.last_page = post
            self.hear(f"{receiver}: {describe(post)}")
        elif self.webhook_status == 200:
            self.hear(f"webhook: {post['instance']} {post['to']}")
        else:
            return self.webhook_status, b"out of order"
        return 200, b""

    def read_chat(self, body):
        with self.lock:
            if not self.chat.accept(receivers.slack, body):
                self.hear(f"refusal: {self.chat.refusals[-1]}")
                return 400, b"invalid_blocks"
            message = self.chat.messages[-1]
            self.hear(f"chat: {message.title}", *message.text.splitlines())
        return 200, b"ok"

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
        serve(port, self.answer)

    def answer(self, path, body):
        status = 413 if self.limit and len(body) > self.limit else self.status
        if status:
            self.refused += 1
            return status, b"refused by the proxy"
        return call(self.upstream, "POST", path, body)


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

        in_background(socketserver.UDPServer(self.ADDRESS, Handler))

    def answer(self, query):
        question = query[12 : query.index(b"\0", 12) + 5]
        fails = question[1 : 1 + question[0]].decode().lower() in self.broken
        records = int(question[-4:-2] == b"\0\1" and not fails)
        header = query[:2] + bytes([0x81, 0x82 if fails else 0x80, 0, 1, 0, records, 0, 0, 0, 0])
        return header + question + records * b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4\x7f\0\0\1"
