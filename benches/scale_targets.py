"""What the hub and the agent of the scale benchmark talk to: pods, Services and a chat."""

import json
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import lab
import objects
from api_client import spawn
from lab import WORK, Json

CHAT = {
    "url": f"http://{lab.ADDRESS}:{objects.PORT}/chat",
    "format": "template",
    "template": '{"title": {{ title }}, "text": {{ text }}}',
}
messages: list[Json] = []


class Everyone(BaseHTTPRequestHandler):
    """Answers as every pod and Service, and as the chat."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        messages.append(message | {"at": time.time()})
        (WORK / "chat.json").write_text(json.dumps(messages, indent=2))
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


def answer_everywhere() -> None:
    """The real agent listens on every address, and so answers for its peers."""
    for network in objects.POD_NETWORK, objects.SERVICE_NETWORK:
        lab.run("ip", "route", "add", "local", network, "dev", "lo")
    ThreadingHTTPServer.request_queue_size = 128
    spawn(ThreadingHTTPServer(("", objects.PORT), Everyone).serve_forever)


def silence(addresses: list[str]) -> None:
    rule = f"ip daddr {{ {', '.join(addresses)} }} drop"
    chain = f"chain input {{ type filter hook input priority 0; {rule}; }}"
    lab.run("nft", "--file", "-", stdin=f"table ip lost {{\n{chain}\n}}\n")
