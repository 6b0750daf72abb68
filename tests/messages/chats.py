#!/usr/bin/env python3
"""Plays what a chat and a pager must hear, and what must not get lost on the way to them.

    tests/netns.sh tests/messages/chats.py BINARY [--show] [SCENE...]

The scenes run side by side, each with a daemon of its own. A scene fails on any message
that it does not expect.
"""

import argparse
import json
import re
import socket
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from fnmatch import fnmatchcase
from pathlib import Path

from formats import EXTERNAL_URL, RECEIVERS, Stage, verdict, wait
from harness import Daemon, Request, Response, StandIn
from harness.certificates import Authority, Site
from harness.receivers import (
    ROUTING_KEY,
    Answer,
    Json,
    Message,
    discord,
    pagerduty,
    require,
    slack,
)

TARGETS = 8080
TOKEN = "a-token-for-this-test"

# The paths of the receivers. Discord's has no version of the API, as it hands them out.
SLACK, NEW_SLACK, PAGER = "/slack", "/new-slack", "/v2/enqueue"
DISCORD = "/api/webhooks/1/token"

# Longer than a daemon takes to look at its notices again.
QUIET = 7

DOWN = "is down: 503 Service Unavailable: too busy"
ERROR_PAGE = b"""<!DOCTYPE html>
<html><head><style>h1 { color: red }</style><title>
  Back   soon &amp; better
</title></head><body><h1>We are sorry</h1></body></html>"""

# The type and the body with which each path fails.
failing: dict[str, tuple[str, bytes]] = {}


def target(request: Request) -> Response:
    failure = failing.get(request.path)
    kind, body = failure or ("text/plain", b"well")
    return Response(503 if failure else 200, body, {"Content-Type": kind})


def service(name: str, port: int, address: str = "127.0.0.1", **check: object) -> Json:
    # A busy machine may stall the targets, which are threads of this process.
    timing = {"interval": "3s", "timeout": "20s"}
    instance = {"id": name, "address": address, "port": port}
    return {"name": name, "instances": [instance], "checks": [timing | check]}


def line_of(message: Message) -> str:
    """Such as `slack 🔴 web is down` or `pagerduty resolve`."""
    return f"{message.service} {message.level} {message.title}".strip()


@contextmanager
def running(daemon: Daemon, *wrapper: str) -> Iterator[None]:
    with daemon.start(wrapper=wrapper):
        yield
        require(daemon.stop() == 0, "the daemon does not stop in good order")


class Scene(Stage):
    def serve(self) -> None:
        self.heard = 0
        routes = {
            SLACK: (slack, 200, {}),
            NEW_SLACK: (slack, 200, {}),
            DISCORD: (discord, 204, {}),
            PAGER: (pagerduty, 202, {}),
        }
        self.inbox.serve(RECEIVERS + self.number, routes)

    # Configuration

    def url(self, path: str) -> str:
        return f"http://127.0.0.1:{RECEIVERS + self.number}{path}"

    def chat(self, **more: object) -> Json:
        return {"url": self.url(SLACK), "format": "slack"} | more

    def pager(self, key_file: str = "key") -> Json:
        key = self.file(key_file, ROUTING_KEY)
        return {"url": self.url(PAGER), "format": "pagerduty", "routing_key_file": key}

    def web(self, name: str = "web", address: str = "127.0.0.1") -> Json:
        path = f"/{self.number}/{name}"
        return service(name, TARGETS, address, http=path, tripwire=False)

    # What is done

    def own_names(self, hosts: str) -> tuple[str, ...]:
        """A wrapper for a daemon that has the scene's file `hosts`, and no DNS."""
        files = self.file("hosts", hosts), self.file("resolv.conf", "nameserver 127.0.0.1")
        mounts = "".join(f"mount -n --bind {it} /etc/{Path(it).name} && " for it in files)
        return "unshare", "--mount", "sh", "-c", f'{mounts}exec "$@"', "sh"

    def fail(self, name: str, kind: str = "text/plain", body: bytes = b"too busy"):
        failing[f"/{self.number}/{name}"] = kind, body

    def mend(self, name: str) -> None:
        del failing[f"/{self.number}/{name}"]

    # What must happen

    def total(self, metric: str) -> float:
        values = re.findall(rf"(?m)^{metric}\{{.* (\S+)$", self.daemon.ask("GET", "/metrics"))
        require(values, f"there is no {metric}")
        return sum(map(float, values))

    def passes(self, count: int) -> None:
        wait(f"{count} passing targets", lambda: self.passing() == count)

    def news(self) -> list[Message]:
        require(not self.inbox.refusals, "\n".join(self.inbox.refusals[:3]))
        return self.inbox.messages[self.heard :]

    def told(self, *patterns: str) -> list[Message]:
        """Exactly these come next, in any order. Returns them in the order given."""
        found: dict[int, Message] = {}

        def have_come() -> bool:
            for message in self.news()[: len(patterns) - len(found)]:
                missing = {n: it for n, it in enumerate(patterns) if n not in found}
                line = line_of(message)
                places = [n for n, it in missing.items() if fnmatchcase(line, it)]
                require(places, f"expected {list(missing.values())}, not: {line}")
                found[places[0]] = message
                self.heard += 1
            return len(found) == len(patterns)

        wait(str(patterns), have_come)
        return [found[n] for n in range(len(patterns))]

    def silence(self, seconds: float = QUIET) -> None:
        time.sleep(seconds)
        require(not self.news(), f"nobody should be told this: {self.news()}")


def has_lines(message: Message, *patterns: str) -> None:
    """These are all that Slack shows between the title and the footer."""
    lines = message.text.splitlines()[:-2]
    are_right = len(lines) == len(patterns) and all(map(fnmatchcase, lines, patterns))
    require(are_right, f"expected the lines {patterns} in {message}")


# --- What is no outage ------------------------------------------------------------------


def certificates(scene: Scene) -> None:
    """the chat hears of certificates, a pager only in their last days, and both of the renewal"""
    authority = Authority(scene.folder)
    trusted = {"tls": {"ca_file": str(authority.cert)}}
    unverified = {"tls": {"insecure_skip_verify": True}}
    checks = {
        "hours": (0.5, {"certificate": trusted}),
        "days": (5, {"certificate": trusted}),
        "early": (28, {"certificate": trusted | {"warning_before": "30d"}}),
        "weeks": (27, {"certificate": trusted}),
        "unverified": (0.25, {"http": {"https": True} | unverified}),
        # The dates are all that this one is for.
        "dates": (6, {"certificate": unverified}),
    }
    sites = {name: Site(authority, timedelta(it[0])) for name, it in checks.items()}
    services = [service(it, sites[it].port, **checks[it][1]) for it in checks]
    with running(scene.configure(services, [scene.chat(), scene.pager()])):
        page, urgent, *_ = scene.told(
            "pagerduty critical the certificate of hours expires in 12 hours",
            "slack 🔴 the certificate of hours expires in 12 hours",
            "slack 🟡 the certificate of days expires in 5 days",
            "slack 🟡 the certificate of dates expires in 6 days",
            "slack 🟡 the certificate of early expires in 28 days",
        )
        has_lines(
            urgent,
            f"It is valid until {sites['hours'].expiry:%H:%M UTC on %Y-%m-%d}",
            f"It is served at 127.0.0.1:{sites['hours'].port}",
        )
        incidents = json.loads(scene.daemon.command("incidents", "--json"))["incidents"]
        require(not incidents, f"it is taken for an outage: {incidents}")
        sites["hours"].renew()
        sites["days"].renew()
        end, *_ = scene.told(
            "pagerduty resolve",
            "slack 🟢 Resolved: the certificate of hours has been renewed",
            "slack 🟢 Resolved: the certificate of days has been renewed",
        )
        require(end.key == page.key, f"{end} does not end {page}")
        scene.silence()


def no_result(scene: Scene) -> None:
    """the chat hears of a check whose name server is silent, and a pager does not"""
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        dial = {"resolver": "{}:{}".format(*silent.getsockname())}
        check = {"http": "/", "timeout": "2s", "dial": dial}
        services = [service("intranet", TARGETS, "intranet.test", **check)]
        with running(scene.configure(services, [scene.chat(), scene.pager()])):
            why = "rollcall's name servers do not answer"
            (notice,) = scene.told(f"slack 🟡 intranet cannot be checked: {why}")
            has_lines(notice, "An outage there would go unnoticed", "*intranet.test*")
            scene.silence()


# --- What a message says ----------------------------------------------------------------


def denied(scene: Scene) -> None:
    """a probe that the egress policy denies is a failure, whose message names the setting"""
    services = [scene.web("intranet", "localhost")]
    egress = {"deny": ["127.0.0.0/8", "::1/128"]}
    daemon = scene.configure(services, [scene.chat(), scene.pager()], egress=egress)
    with running(daemon):
        title = "intranet is down: the configuration forbids the probe"
        opening, _ = scene.told(f"slack 🔴 {title}", f"pagerduty critical {title}")
        has_lines(opening, "intranet: GET http://localhost:*`egress.deny` contains *")
        scene.silence()


def jobs(scene: Scene) -> None:
    """one job fails with its exit code, and another has not reported since its last run"""
    times = {"backup": "1h", "sync": "15s"}
    heartbeats = [
        {"name": name, "ttl": it, "token": TOKEN} for name, it in times.items()
    ]
    daemon = scene.configure([], [scene.chat(), scene.pager()], heartbeats=heartbeats)
    with running(daemon):
        before = datetime.now(UTC)
        scene.daemon.ask("POST", f"/heartbeat/sync/{TOKEN}")
        moments = {f"{it:%H:%M UTC on %Y-%m-%d}" for it in (before, datetime.now(UTC))}
        scene.daemon.ask("POST", f"/heartbeat/backup/{TOKEN}/3")
        failed, silent, _, page = scene.told(
            "slack 🔴 backup failed with exit code 3",
            "slack 🔴 sync has not reported since *",
            "pagerduty critical backup failed with exit code 3",
            "pagerduty critical sync has not reported since *",
        )
        require(silent.title.split(" since ")[1] in moments, f"{moments}: {silent}")
        require(page.title == silent.title, f"the summary of {page}")
        has_lines(failed)
        has_lines(silent)
        scene.daemon.ask("POST", f"/heartbeat/backup/{TOKEN}/0")
        scene.told("slack 🟢 Resolved after *: backup failed")


def traced_job(scene: Scene) -> None:
    """the log of a job is shown without its own token, and without that of another job"""
    other = "4f1c9a7e2b6d8053c1e7"
    heartbeats = [{"name": "backup", "ttl": "1h", "token": TOKEN}]
    log = f"disk full\n+ T={TOKEN}\n+ curl 'http://r/heartbeat/sync/{other}/start'\n"
    with running(scene.configure([], [scene.chat()], heartbeats=heartbeats)):
        scene.daemon.ask("POST", f"/heartbeat/backup/{TOKEN}/2?msg={TOKEN}", log.encode())
        (message,) = scene.told("slack 🔴 backup failed with exit code 2*")
        checks = scene.daemon.ask("GET", "/v1/health/state/any")
        require("disk full" in checks, f"the log is lost: {checks}")
        for text in str(message), checks, (scene.folder / "log").read_text():
            require(TOKEN not in text and other not in text, f"a token in {text}")


def error_page(scene: Scene) -> None:
    """an error page in HTML is quoted by its title"""
    with running(scene.configure([scene.web()], [scene.chat()])):
        scene.passes(1)
        scene.fail("web", "text/html", ERROR_PAGE)
        why = "503 Service Unavailable: Back soon & better"
        (opening,) = scene.told(f"slack 🔴 web is down: {why}")
        finding = (
            '503 Service Unavailable; expected 200-299; page: "Back soon & better"'
        )
        has_lines(opening, f"web: GET http://127.0.0.1:{TARGETS}/*/web: {finding}")
        scene.mend("web")
        (end,) = scene.told("slack 🟢 Resolved after *: web was down")
        has_lines(end, f"Cause: {why}")


def reminders(scene: Scene) -> None:
    """two incidents are recalled after a minute; the chat hears of an `ack`, and after a restart only the other is recalled"""
    services = [scene.web("taken"), scene.web("left")]
    daemon = scene.configure(services, [scene.chat(remind_every="1m"), scene.pager()])
    with running(daemon):
        scene.passes(2)
        scene.fail("taken")
        # With the same words, they would be one incident.
        scene.fail("left", body=b"disk full")
        left = "left is down: 503 Service Unavailable: disk full"
        levels = "slack 🔴", "pagerduty critical"
        scene.told(*(f"{to} {it}" for to in levels for it in (f"taken {DOWN}", left)))
        reminder, _ = scene.told(
            f"slack 🔴 Reminder after 1m*: taken {DOWN}",
            f"slack 🔴 Reminder after 1m*: {left}",
        )
        hint = re.search(r"to stop reminders: rollcall (ack \w+)", reminder.text)
        require(hint, f"no command in {reminder}")
        scene.daemon.command(*hint[1].split(), "--note", "restoring the database")
        (notice,) = scene.told("slack 🟡 Acknowledged by *: taken")
        require("restoring the database" in notice.text, f"no note in {notice}")
    with running(daemon):
        scene.told(f"slack 🔴 Reminder after *: {left}")
        scene.silence()
        listed = scene.daemon.command("incidents", "--open", "--json")
        require("restoring the database" in listed, f"the note is lost: {listed}")
        require(scene.passing() == 0, "a status has changed")


# --- Receivers that refuse or move ------------------------------------------------------


def refused_link(scene: Scene) -> None:
    """a receiver that answers 400 to anything with a link still gets both messages"""
    refused = []

    def refuse_links(_: str, body: bytes) -> Answer | None:
        if b"rollcall.example.org" not in body:
            return None
        refused.append(body)
        return 400, {}

    scene.inbox.intercept = refuse_links
    with running(scene.configure([scene.web()], [scene.chat()])):
        scene.passes(1)
        scene.fail("web")
        scene.told(f"slack 🔴 web {DOWN}")
        require(refused, "no link was tried")
        scene.mend("web")
        scene.told("slack 🟢 Resolved after *: web was down")
        scene.silence()


def rate_limit(scene: Scene) -> None:
    """Discord's Retry-After of 4500 means four and a half seconds"""
    attempts = []

    def limit_the_first(*_: object) -> Answer | None:
        attempts.append(time.monotonic())
        headers = {"Retry-After": "4500", "Via": "1.1 google"}
        return (429, headers) if len(attempts) == 1 else None

    scene.inbox.intercept = limit_the_first
    webhook = {"url": scene.url(DISCORD), "format": "discord"}
    with running(scene.configure([scene.web()], [webhook])):
        scene.passes(1)
        scene.fail("web")
        scene.told(f"discord * web {DOWN}")
        pause = attempts[1] - attempts[0]
        require(4.5 <= pause < 45, f"the second attempt came after {pause:.1f} s")


def new_url(scene: Scene) -> None:
    """messages that wait for a revoked URL follow to the new one after a reload"""
    scene.inbox.intercept = lambda path, _: (404, {}) if path == SLACK else None
    webhook = {"url_file": scene.file("url", scene.url(SLACK)), "format": "slack"}

    def waiting() -> float:
        return scene.total("rollcall_notifications_queue_length")

    with running(scene.configure([scene.web()], [webhook])):
        scene.passes(1)
        scene.fail("web")
        wait("the first message in the outbox", lambda: waiting() == 1)
        scene.mend("web")
        wait("its end in the outbox", lambda: waiting() == 2)
        scene.file("url", scene.url(NEW_SLACK))
        scene.daemon.ask("POST", "/-/reload")
        scene.told(f"slack 🔴 web {DOWN}")
        scene.told("slack 🟢 Resolved after *: web was down")
        scene.silence()
        require(waiting() == 0, "messages still wait")
        dropped = scene.total("rollcall_notifications_dropped_total")
        require(dropped == 0, f"{dropped} messages count as dropped")


def moved_key(scene: Scene) -> None:
    """a pager's incident is resolved although its key's file has moved during a restart"""
    with running(scene.configure([scene.web()], [scene.pager("old.key")])):
        scene.passes(1)
        scene.fail("web")
        (page,) = scene.told(f"pagerduty critical web {DOWN}")
    (scene.folder / "old.key").unlink()
    scene.mend("web")
    with running(scene.configure([scene.web()], [scene.pager("new.key")])):
        (end,) = scene.told("pagerduty resolve")
        require(end.key == page.key, f"{end} does not end {page}")
        scene.silence()


# --- When something else has failed -----------------------------------------------------


class Recorder:
    """A server that keeps the bodies of the requests that it accepts."""

    def __init__(self, address: str, port: int) -> None:
        self.status, self.bodies = 200, list[bytes]()
        StandIn(port, address, get=self.answer, post=self.answer)

    def answer(self, request: Request) -> Response:
        if (status := self.status) == 200:
            self.bodies.append(request.body)
        return Response(status)

    def pages(self) -> bool:
        """Whether it would as an Alertmanager."""
        alerts = [it for body in self.bodies if body for it in json.loads(body)]
        ends = [it["endsAt"] for it in alerts if it["labels"]["severity"] == "critical"]
        soon = datetime.now(UTC) + timedelta(minutes=1)
        return bool(ends) and datetime.fromisoformat(ends[-1]) > soon


def no_dns(scene: Scene) -> None:
    """the very first message arrives although the chat's name no longer resolves"""
    chat = scene.chat(url=scene.url(SLACK).replace("127.0.0.1", "chat.test"))
    daemon = scene.configure([scene.web()], [chat])
    with running(daemon, *scene.own_names("127.0.0.1 chat.test")):
        scene.passes(1)
        scene.silence()
        scene.file("hosts", "")
        scene.fail("web")
        scene.told(f"slack 🔴 web {DOWN}")


def replicas(scene: Scene) -> None:
    """each address of an Alertmanager gets a page and its end, also one that was away"""
    port = RECEIVERS + scene.number
    first, second = (Recorder(f"127.0.0.{n}", port) for n in (2, 3))
    hosts = "\n".join(f"127.0.0.{n} alertmanager.test" for n in (2, 3, 4))
    # No repetition makes up for what a replica has missed.
    receivers = {
        "alertmanagers": [f"http://alertmanager.test:{port}"],
        "alerting": {"resend_interval": "1h"},
    }
    daemon = scene.configure([scene.web()], [], **receivers)
    with running(daemon, "env", "RESOLV_MULTI=on", *scene.own_names(hosts)):
        scene.passes(1)
        scene.fail("web")
        wait("the page at both", lambda: first.pages() and second.pages())
        second.status = 503
        scene.daemon.ask("PUT", "/v1/agent/service/maintenance/web?enable=true")
        wait("its end at the first", lambda: not first.pages())
        scene.silence(2)
        second.status = 200
        wait("its end at the second", lambda: not second.pages())


def dead_mans_switch(scene: Scene) -> None:
    """the switch is reset only while the chat accepts"""
    port = RECEIVERS + scene.number
    switch = Recorder("127.0.0.2", port)
    scene.inbox.intercept = lambda *_: (404, {})
    scene.fail("web")
    with running(scene.configure([scene.web()], [scene.chat()])):
        wait("a refusal", lambda: scene.total("rollcall_notifications_errors_total") > 0)
        url = {"url_file": scene.file("switch", f"http://127.0.0.2:{port}/ping")}
        alerting = {"external_url": EXTERNAL_URL, "dead_mans_switch": url}
        scene.configure([scene.web()], [scene.chat()], alerting=alerting)
        scene.daemon.ask("POST", "/-/reload")
        log = scene.folder / "log"
        wait("the reason", lambda: "does not accept notifications" in log.read_text())
        require(not switch.bodies, "it is reset although nobody can be told")
        scene.inbox.intercept = lambda *_: None
        scene.told(f"slack 🔴 web {DOWN}")
        wait("the request", lambda: switch.bodies)


SCENES = {
    it.__name__: it
    for it in (
        *(certificates, no_result),
        *(denied, jobs, traced_job, error_page, reminders),
        *(refused_link, rate_limit, new_url, moved_key),
        *(no_dns, replicas, dead_mans_switch),
    )
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("scenes", nargs="*", metavar="SCENE", help=", ".join(SCENES))
    parser.add_argument("--show", action="store_true", help="print every message")
    options = parser.parse_intermixed_args()
    if unknown := set(options.scenes) - set(SCENES):
        parser.error(f"no such scene: {', '.join(unknown)}")
    plays = [SCENES[it] for it in options.scenes or SCENES]
    StandIn(TARGETS, get=target)
    failures = 0
    with tempfile.TemporaryDirectory() as name, ThreadPoolExecutor(len(plays)) as pool:
        scenes = [Scene(options.binary, Path(name), n) for n in range(len(plays))]
        runs = [pool.submit(*it) for it in zip(plays, scenes, strict=True)]
        for play, scene, run in zip(plays, scenes, runs, strict=True):
            error = run.exception()
            failures += bool(error)
            print(verdict(f"{play.__name__}: {play.__doc__}", error))
            for message in scene.inbox.messages if options.show else []:
                print(f"\n--- {line_of(message)}\n{message.text}")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
