"""What the hub and the agent of the scale benchmark talk to: pods, Services and a chat."""

import json
import time

import lab
import objects
from harness import Request, StandIn, accept
from lab import WORK, Json

CHAT = {
    "url": f"http://{lab.ADDRESS}:{objects.PORT}/chat",
    "format": "template",
    "template": '{"title": {{ title }}, "text": {{ text }}}',
}
messages: list[Json] = []


def receive(request: Request) -> None:
    messages.append(request.json() | {"at": time.time()})
    (WORK / "chat.json").write_text(json.dumps(messages, indent=2))


def answer_everywhere() -> None:
    """The real agent listens on every address, and so answers for its peers."""
    for network in objects.POD_NETWORK, objects.SERVICE_NETWORK:
        lab.run("ip", "route", "add", "local", network, "dev", "lo")
    StandIn(objects.PORT, "", get=accept, post=receive, keep_alive=True)


def silence(addresses: list[str]) -> None:
    rule = f"ip daddr {{ {', '.join(addresses)} }} drop"
    chain = f"chain input {{ type filter hook input priority 0; {rule}; }}"
    lab.run("nft", "--file", "-", stdin=f"table ip lost {{\n{chain}\n}}\n")
