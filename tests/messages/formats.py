#!/usr/bin/env python3
"""Has daemons tell of outages in every format, to a real ntfy and to the stand-ins of harness/receivers.py.

    tests/netns.sh tests/messages/formats.py BINARY [--show] [--ntfy PROGRAM]
"""

import argparse
import json
import re
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import harness
from harness import UNREACHABLE, Daemon, Program, Request, Response, StandIn, call
from harness.receivers import (
    ROUTING_KEY,
    Inbox,
    Json,
    Message,
    discord,
    fields,
    pagerduty,
    require,
    slack,
    teams,
    url,
)

ROOT = Path(__file__).resolve().parents[2]
SPRING = (ROOT / "crates/probe/src/http/components/recorded/spring.json").read_bytes()
NTFY, TARGETS, RECEIVERS, DAEMONS = 2586, 8080, 9100, 8500
TOKEN = "Bearer tk_0123456789"
FORMATS = ("slack", "teams", "discord", "ntfy", "pagerduty", "template")
EXTERNAL_URL = "https://rollcall.example.org"
# A pager's end alone takes 90 s.
PATIENCE = 210

MENTIONS = "<!channel> <@U1> <@&2> @everyone <at>all</at>"
MARKUP = """[x](http://e.vil) `*_~ "a" \\ {{ 1 }} &amp;"""

# The settings that get attention, and whom each format then mentions.
URGENCY: dict[str, Json] = {
    "slack": {"mention": "@here <@U024BE7LH> <!subteam^SAZ94GDB8>"},
    "teams": {"mention": "ada@example.org 87d349ed-44d7-43e1-9a83-5f2406dee5bd"},
    "discord": {"mention": "@here <@80351110224678912> <@&165511591545143296>"},
    "ntfy": {"priority": 5},
}
MENTIONED = {
    "slack": ["<!here>", "<@U024BE7LH>", "<!subteam^SAZ94GDB8>"],
    "teams": ["ada@example.org", "87d349ed-44d7-43e1-9a83-5f2406dee5bd"],
    "discord": ["@here", "<@80351110224678912>", "<@&165511591545143296>"],
}

TEMPLATE = """{"title": {{ title }}, "text": {{ text }}, "link": {{ link }}}"""

wait = partial(harness.wait, seconds=PATIENCE, despite=UNREACHABLE)


def ntfy(body: bytes) -> Message:
    """What the real server has made of it. It would ignore unknown keys."""
    post = fields(json.loads(body), "topic title message priority tags", "click")
    response = call(NTFY, "POST", "/", body, timeout=PATIENCE)
    require(response.status == 200, f"{response.status} {response.body!r}")
    kept = response.json()
    require(kept["topic"] == "outages", "topic")
    require(kept["message"] == post["message"].strip(), "the message is cut, or has become a file")
    links = [url(kept["click"])] if "click" in kept else []
    return Message("ntfy", kept["title"], kept["message"], links, str(kept.get("priority", 3)))


def template(body: bytes) -> Message:
    """A chat of any kind, which may find mentions in any text."""
    post = fields(json.loads(body), "title text link")
    mention = re.search(r"@\w|<[!@#\w]", post["title"] + post["text"])
    require(not mention, f"a mention {mention} in {post}")
    return Message("template", post["title"], post["text"], [url(post["link"], 4000)])


# --- The outages ------------------------------------------------------------------------------


@dataclass(frozen=True)
class Outage:
    """All instances fail. The first service is a dependency of the others."""

    name: str
    services: list[str]
    # What the targets answer meanwhile.
    body: bytes
    # What the first message shows in every format, in its title or text.
    shows: tuple[str, ...]
    # A link with the longest of names is too long for some.
    has_link: bool = True
    external_url: str = EXTERNAL_URL
    # Whether the receivers have the settings of URGENCY.
    is_urgent: bool = False


def reporting(*components: str) -> bytes:
    down = {it: {"status": "DOWN", "details": {"error": it}} for it in components}
    return json.dumps({"status": "DOWN", "components": down}).encode()


def longest(number: int, fill: str) -> str:
    """A name of 512 bytes."""
    return f"{number:02}{fill * 512}".encode()[:512].decode(errors="ignore")


OUTAGES = [
    Outage(
        "small",
        ["redis", "api", "web"],
        SPRING,
        (
            "redis is down: redis: Unable to connect to Redis (affects api and web)",
            "api, which needs redis: GET ",
            "web, which needs redis: GET ",
            "redis: DOWN (Unable to connect to Redis)",
        ),
    ),
    Outage("mentions", [MENTIONS], reporting(MENTIONS), ("@everyone", f"DOWN ({MENTIONS[:30]}")),
    Outage("urgent", [MENTIONS], reporting(MENTIONS), ("@everyone",), is_urgent=True),
    Outage(
        "a link to a host without a dot",
        ["web"],
        b"too busy",
        ("web is down: 503 Service Unavailable: too busy",),
        external_url="http://rollcall:8500",
    ),
    Outage("markup", [MARKUP], reporting(MARKUP), ("[x](http://e.vil)", '"a" \\ {{ 1 }}')),
    Outage(
        "lines",
        ["é\U0001f525\u202eweb"],
        reporting("a\r\n# b\n> c\u2028\u202e\U0001f525"),
        ("é\U0001f525", "# b"),
    ),
    # The characters that grow most: escaped for Slack, for Markdown and for JSON, and encoded.
    *(
        Outage(
            f"huge, of {fill}",
            [longest(number, fill) for number in range(20)],
            reporting(*(longest(number, fill) for number in range(5))),
            (f"00{fill * 3}",),
            has_link=False,
        )
        for fill in ("&", "*", '"', "\U0001f525")
    ),
]

# The numbers of the outages that are going on.
going_on: set[int] = set()


def target(request: Request) -> Response:
    number = int(request.path[1:])
    return Response(503, OUTAGES[number].body) if number in going_on else Response(200, b"well")


# --- The daemons ------------------------------------------------------------------------------


def verdict(title: str, error: BaseException | None) -> str:
    """A failure has the end of the daemon's log."""
    if error is None:
        return f"ok    {title}"
    log = "\n".join(getattr(error, "__notes__", [])).splitlines()
    return "\n      | ".join([f"FAIL  {title}: {error}", *(line[:400] for line in log[-8:])])


class Stage:
    """A daemon, with a receiver for each format."""

    def __init__(self, binary: str, folder: Path, number: int) -> None:
        self.number, self.folder = number, folder / str(number)
        self.folder.mkdir()
        log = self.folder / "log"
        self.daemon = Daemon(binary, self.folder, port=DAEMONS + number, log=log, patience=PATIENCE)
        self.inbox = Inbox()
        self.serve()

    def serve(self) -> None:
        routes = {
            "/slack": (slack, 200, {}),
            "/teams": (teams, 202, {}),
            "/discord": (discord, 204, {}),
            "/": (ntfy, 200, {"Authorization": TOKEN}),
            "/v2/enqueue": (pagerduty, 202, {}),
            "/own": (template, 200, {"X-Team": "shop"}),
        }
        self.inbox.serve(RECEIVERS + self.number, routes)

    def file(self, name: str, text: str) -> str:
        (self.folder / name).write_text(f"{text}\n")
        return str(self.folder / name)

    def webhooks(self, key: str = ROUTING_KEY, is_urgent: bool = False) -> list[Json]:
        base = f"http://127.0.0.1:{RECEIVERS + self.number}"
        token = {"Authorization": {"file": self.file("token", TOKEN)}}
        own = {"template_file": self.file("template", TEMPLATE), "headers": {"X-Team": "shop"}}
        webhooks: list[Json] = [
            {"url_file": self.file("url", f"{base}/slack")},
            {"url": f"{base}/teams"},
            {"url": f"{base}/discord"},
            {"url": f"{base}/outages", "headers": token},
            {"url": f"{base}/v2/enqueue", "routing_key_file": self.file("key", key)},
            {"url": f"{base}/own", **own},
        ]
        more = URGENCY if is_urgent else {}
        named = zip(FORMATS, webhooks, strict=True)
        return [it | {"format": name} | more.get(name, {}) for name, it in named]

    def configure(self, services: list[Json], webhooks: list[Json], **more: Any) -> Daemon:
        settings = {"alerting": {"external_url": EXTERNAL_URL}} | more
        return self.daemon.configure(services=services, webhooks=webhooks, **settings)

    def received(self, count: int) -> dict[str, Message]:
        """Waits until every receiver has exactly so many messages, and returns the last of each."""

        def have_come() -> bool:
            require(not self.inbox.refusals, "\n".join(self.inbox.refusals[:3])[:3000])
            names = [message.service for message in self.inbox.messages]
            require(all(names.count(it) <= count for it in FORMATS), f"too many messages: {names}")
            return len(names) == count * len(FORMATS)

        wait(f"message {count} in every format", have_come)
        return {message.service: message for message in self.inbox.messages}

    def incident_sizes(self) -> list[int]:
        incidents = json.loads(self.daemon.ask("GET", "/v1/rollcall/incidents"))["incidents"]
        return [len(it["services"]) + it["more_services"] for it in incidents]

    def passing(self) -> float:
        text = self.daemon.call("GET", "/metrics").body.decode()
        return sum(map(float, re.findall(r'(?m)^rollcall_targets\{.*state="passing".* (\S+)$', text)))


def services_of(number: int) -> list[Json]:
    names = OUTAGES[number].services
    # A busy machine may stall the targets, which are threads of this process.
    check = {"http": f"/{number}", "interval": "3s", "timeout": "20s", "tripwire": False}
    return [
        {
            "name": name,
            "depends_on": names[: min(n, 1)],
            "instances": [{"id": name, "address": "127.0.0.1", "port": TARGETS}],
            "checks": [check],
        }
        for n, name in enumerate(names)
    ]


def play(stage: Stage) -> None:
    outage, services = OUTAGES[stage.number], services_of(stage.number)
    alerting = {"external_url": outage.external_url}
    mentioned = MENTIONED if outage.is_urgent else {}
    stage.inbox.meant = {it for some in mentioned.values() for it in some}
    count = len(outage.services)
    with stage.configure(services, [], alerting=alerting).start(lambda: stage.passing() == count) as daemon:
        going_on.add(stage.number)
        # The receivers come only now, so that the message is the same however slow the machine is.
        wait("the sizes of the incidents", stage.incident_sizes, wanted=[count])
        stage.configure(services, stage.webhooks(is_urgent=outage.is_urgent), alerting=alerting)
        daemon.ask("POST", "/-/reload")
        openings = stage.received(1)
        for message in openings.values():
            for text in outage.shows:
                require(text in f"{message.title}\n{message.text}", f"no {text!r} in {message}")
            has_link = any(it.startswith(f"{outage.external_url}/") for it in message.links)
            require(has_link or not outage.has_link, f"no link in {message}")
            require(message.mentions == mentioned.get(message.service, []), f"mentions in {message}")
        going_on.remove(stage.number)
        ends = stage.received(2)
    trigger, end = openings["pagerduty"], ends.pop("pagerduty")
    require(trigger.level == "critical", f"no page: {trigger}")
    require((end.level, end.key) == ("resolve", trigger.key), f"{end} does not end {trigger}")
    require(trigger.title.startswith(openings["ntfy"].title.rstrip("…")), f"the summary of {trigger}")
    priorities = openings["ntfy"].level, ends["ntfy"].level
    require(priorities == ("5" if outage.is_urgent else "4", "2"), f"the priorities {priorities}")
    for message in ends.values():
        require(not message.mentions, f"an end with mentions: {message}")
        require(re.match(r"\W*Resolved after \d", message.title), f"no end: {message}")


def notify_test(stage: Stage) -> None:
    def run(key: str) -> subprocess.CompletedProcess[str]:
        daemon = stage.configure([], stage.webhooks(key))
        command = [daemon.binary, "notify", "test", "--config", daemon.config]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)

    result = run(ROUTING_KEY)
    said = result.stdout + result.stderr
    require(not stage.inbox.refusals, "\n".join(stage.inbox.refusals))
    require(result.returncode == 0, f"exit status {result.returncode}: {said}")
    require({it.service for it in stage.inbox.messages} == set(FORMATS), f"one is left out: {said}")
    require(all(status in said for status in ("200", "202", "204")), f"no answers in: {said}")
    require(TOKEN.split()[1] not in said and ROUTING_KEY not in said, f"a secret in: {said}")
    last = [it for it in stage.inbox.messages if it.service == "pagerduty"][-1]
    require(last.level == "resolve", "the sample stays open in PagerDuty")

    result = run(ROUTING_KEY[::-1])
    said = result.stdout + result.stderr
    require(result.returncode != 0, f"success despite a refusal: {said}")
    require("400" in said and "invalid_payload" in said, f"the refusal is not in: {said}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--show", action="store_true", help="print every message")
    parser.add_argument("--ntfy", default=str(ROOT / "target/conda/ntfy/bin/ntfy"))
    options = parser.parse_args()
    if not shutil.which(options.ntfy):
        print(f"NOT INSTALLED: {options.ntfy}")
        return 77
    StandIn(TARGETS, get=target)
    scenes = [(outage.name, play) for outage in OUTAGES] + [("notify test", notify_test)]
    failures = 0
    with tempfile.TemporaryDirectory() as name, ThreadPoolExecutor(len(scenes)) as pool:
        folder = Path(name)
        (folder / "ntfy.yml").write_text(f"listen-http: 127.0.0.1:{NTFY}\n")
        with Program(options.ntfy, "serve", "--config", folder / "ntfy.yml", log=folder / "ntfy.log") as server:
            server.await_start(lambda: call(NTFY, "GET", "/v1/health").status == 200, PATIENCE)
            stages = [Stage(options.binary, folder, number) for number in range(len(scenes))]
            runs = [pool.submit(scene, it) for (_, scene), it in zip(scenes, stages, strict=True)]
            for (title, _), stage, run in zip(scenes, stages, runs, strict=True):
                error = run.exception()
                failures += bool(error)
                print(verdict(title, error))
                for message in stage.inbox.messages if options.show else []:
                    print(f"\n--- {message.service}\n{message.title}\n{message.text}")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
