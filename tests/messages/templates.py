#!/usr/bin/env python3
"""Has a real Alertmanager send the shipped messages to stand-ins for Slack, PagerDuty and mail.

    tests/netns.sh tests/messages/templates.py [--show] [--alertmanager PROGRAM]

The configuration is alerts/alertmanager.yml with the example of alerts/README.md, and shorter waits.
"""

import argparse
import contextlib
import json
import re
import shutil
import socketserver
import sys
import tempfile
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

from harness import Program, call, receivers, wait
from harness.receivers import (
    ROUTING_KEY,
    Inbox,
    Json,
    Message,
    mail,
    require,
    slack_attachment,
)

ALERTS = Path(__file__).resolve().parents[2] / "alerts"
API, HTTP, SMTP = 9093, 9099, 2525
# In seconds, for a start or a message.
PATIENCE = 20
START = datetime.now(UTC).replace(microsecond=0) - timedelta(hours=2)
SINCE = f"{START:%Y-%m-%d %H:%M:%S} UTC"
RUNBOOKS = "https://git.example.org/runbooks"
PAGE = "https://rollcall.example.org/ui/service?name=web"
PROMETHEUS = "http://prometheus.example.org:9090"
REFUSED = "Connection refused (os error 111)"
MARKUP = (
    "<!channel> <@U1> @here <https://evil.example|x> http://evil.example www.evil.example"
    " `<b>a&b</b>\r\nBcc: x@evil.example\u202e"
)

inbox = Inbox()
messages, refusals = inbox.messages, inbox.refusals


# --- The receivers ----------------------------------------------------------------------------


def pagerduty(body: bytes) -> Message:
    message = receivers.pagerduty(body)
    is_end = bool(re.match(r"(\[.*?\] )*\[(resolved|maintenance|escalated)\b", message.title))
    require((message.level == "resolve") == is_end, "event_action")
    message.text = json.loads(body)["payload"]["custom_details"]["firing"]
    require(re.match(r"(Since|Began) [-: \w]+(?<!:)(\n|$)", message.text), "details might be YAML")
    return message


class Smtp(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 sink\r\n")
        for line in self.rfile:
            answer = b"221 bye" if line.startswith(b"QUIT") else b"250 ok"
            if line.startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                data = b""
                while (row := self.rfile.readline()) not in (b".\r\n", b""):
                    data += row.removeprefix(b".")
                answer = answer if inbox.accept(mail, data) else b"554 refused"
            self.wfile.write(answer + b"\r\n")


class SmtpServer(socketserver.ThreadingTCPServer):
    request_queue_size = 128
    daemon_threads = True


# --- Alertmanager -----------------------------------------------------------------------------


def replace(pattern: str, new: str, text: str, times: int = 1) -> str:
    text, count = re.subn(pattern, new, text)
    require(count == times, f"{pattern} occurs {count} times, not {times}")
    return text


def configuration() -> str:
    readme = (ALERTS / "README.md").read_text()
    (example,) = re.findall(r"(?s)```yaml\n  - name: page\n(.*?)```", readme)
    example = replace(r"https://hooks\S+", f"http://127.0.0.1:{HTTP}/slack", example)
    example = replace(r"YOUR-\S+", ROUTING_KEY, example)
    example = replace(r"smtp\.example\S+", f"127.0.0.1:{SMTP}", example)
    text = (ALERTS / "alertmanager.yml").read_text()
    text = replace(r"    webhook_configs:\n.*\n +send_resolved: true\n", example, text, 4)
    stand_ins = f"  pagerduty_url: http://127.0.0.1:{HTTP}/v2/enqueue\n  smtp_require_tls: false\n"
    text = replace(r"(?m)^global:\n", f"global:\n{stand_ins}", text)
    return re.sub(r"(group_wait|group_interval): \w+", r"\1: 400ms", text)


def post(alerts: list[Json]) -> None:
    headers = {"Content-Type": "application/json"}
    response = call(API, "POST", "/api/v2/alerts", alerts, headers=headers, timeout=30)
    if response.status != 200:
        raise ConnectionError(f"{response.status}: {response.body[:300]!r}")


def await_messages(what: str, have_come: Callable[[], bool]) -> None:
    wait(what, lambda: have_come() or require(not refusals, "\n".join(refusals[:3])), PATIENCE, pause=0.05)


@contextlib.contextmanager
def alertmanager(program: str) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "alertmanager.yml").write_text(configuration())
        shutil.copy(ALERTS / "alertmanager.tmpl", folder)
        command = [program, f"--config.file={folder}/alertmanager.yml"]
        command += [f"--storage.path={folder}", "--cluster.listen-address=", "--log.level=warn"]
        command += [f"--web.listen-address=127.0.0.1:{API}", f"--web.external-url=http://127.0.0.1:{API}"]
        with Program(*command) as process:
            process.await_start(lambda: post([]) is None, PATIENCE)
            yield


def expect(title: str, *texts: str, links: list[str] | None = None) -> dict[str, Message]:
    """Waits for a message to each service whose title has `title`, and checks what it says."""

    def found() -> dict[str, Message]:
        return {message.service: message for message in messages if title in message.title}

    await_messages(f"a message to every service with the title {title!r}", lambda: len(found()) == 3)
    latest = found()
    for message in latest.values():
        for text in texts:
            require(text in message.text, f"{text!r} is not in {message}")
        require(links is None or message.links == links, f"{links} are not the links of {message}")
    print(f"ok    {title}")
    return latest


# --- The alerts -------------------------------------------------------------------------------


def direct(service: str, target: str = "", **annotations: str) -> Json:
    """A page, or the ticket for a target, as crates/sink/src/alertmanager/template.rs makes them."""
    name = "RollcallTargetDown" if target else "RollcallCheckDown"
    labels = {"alertname": name, "severity": "critical", "job": "rollcall", "daemon": "a"}
    labels |= {"service_name": service, "check": "http", "protocol": "http"}
    said = {
        "summary": f"{service} is down: connection refused",
        "description": f"3 of 3 targets of http check http of service {service} are critical.",
        "incident_text": f"{service} (web-1, web-2 and web-3): {REFUSED}",
    }
    if target:
        labels |= {"target": target, "severity": "warning"}
        said = {
            "summary": f"{target} of {service} fails its check http: connection refused",
            "description": f"Target {target} of service {service} is failing: {REFUSED}.",
        }
    said |= {"runbook_url": f"{RUNBOOKS}/{name}.md", "incident": "5be1c07a94", **annotations}
    return {
        "labels": labels,
        "annotations": said,
        "startsAt": START.isoformat(),
        "generatorURL": PAGE,
    }


def of_rule(service: str, **annotations: str) -> Json:
    """A page of Prometheus, which has no text of the incident."""
    alert = direct(service, **annotations)
    del alert["labels"]["daemon"], alert["annotations"]["incident_text"], alert["annotations"]["incident"]
    return alert


def ended(alert: Json, seconds: float, **annotations: str) -> Json:
    end = (START + timedelta(seconds=seconds)).isoformat()
    return alert | {"endsAt": end, "annotations": alert["annotations"] | annotations}


def page() -> None:
    alert = direct("web")
    post([alert])
    links = [f"{RUNBOOKS}/RollcallCheckDown.md", PAGE]
    title = "[critical] web is down: connection refused"
    got = expect(title, f"Since {SINCE}\nweb (web-1, web-2 and web-3): {REFUSED}", links=links)
    require((got["slack"].level, got["pagerduty"].level) == ("danger", "critical"), "severity")
    require(all(it.title == title for it in got.values()), "more in the title")
    require(all("3 of 3" not in it.text for it in got.values()), "the description repeats the text")
    post([ended(alert, 273.2, lasted="5m3s")])
    got = expect("[resolved after 5m3s] web is down: connection refused", f"Began {SINCE}", REFUSED)
    require(got["slack"].level == "good", "colour of the end")

    post([direct("db")])
    expect("[critical] db is down")
    title, grown = "db is down: connection refused (affects api)", "The outage has grown: api is now down."
    update = direct("db", summary=title, description=grown)
    update["labels"]["now_down"] = "api"
    post([direct("db", summary=title), update])
    expect(f"[critical] {title}", REFUSED, grown)

    post([direct("wiki")])
    expect("[critical] wiki is down")
    post([ended(direct("wiki"), 60, closed_by="maintenance", lasted="1m")])
    got = expect("[maintenance after 1m] wiki is down")
    require(got["slack"].level == "warning", "maintenance has the colour of a recovery")

    # What the title has no room for is not lost.
    summary = f"talker is down: {'word ' * 50}end"
    post([direct("talker", summary=summary)])
    expect("word word…", summary)


def cause() -> None:
    """The annotations `since` and `link` come before what the alert says otherwise."""
    why, link = "redis went down; api and web depend on it", f"{PAGE}&incident=5be1c07a94"
    began = START - timedelta(seconds=75)
    since, earlier = f"{began:%Y-%m-%d %H:%M:%S} UTC", f"{began:%Y-%m-%dT%H:%M:%SZ}"
    said = {"summary": "redis is down", "description": f"None is healthy. Cause: {why}"}
    alert = of_rule("redis", cause=why, since=earlier, link=link, **said)
    alert["generatorURL"] = f"{PROMETHEUS}/graph?g0.expr={'x' * 2000}"
    post([alert])
    links = [f"{RUNBOOKS}/RollcallCheckDown.md", link]
    got = expect("[critical] redis is down", f"Since {since}\n", f"Cause: {why}", links=links)
    require(got["pagerduty"].title.endswith(f": {why}"), "no cause in PagerDuty's summary")
    post([ended(alert, 60)])
    expect("[resolved] redis is down", f"Began {since}\n", f"Cause: {why}", links=links)

    # The earliest of several, with or without the annotation.
    later = f"{START + timedelta(seconds=5):%Y-%m-%dT%H:%M:%SZ}"
    post([direct("mq", "mq-1", since=later), direct("mq", "mq-2", since=earlier), direct("mq", "mq-3")])
    expect("[warning] mq-2 of mq fails its check http: connection refused (3 alerts)", f"Since {since}\n")

    # What a rule gives when its query finds nothing, and what is no time or link.
    for service, text in (("empty", ""), ("odd", MARKUP)):
        post([of_rule(service, cause=text, since=text, link=text)])
        shown = links[:1] if text else [links[0], PAGE]
        expect(f"[critical] {service} is down", f"Since {SINCE}\n3 of 3", links=shown)


def checks() -> None:
    """A service that fails two checks is one page, but two checks of nodes are two."""
    names = zip(("git", "git", "_node", "_node"), ("http", "ssh", "disk", "memory"), strict=True)
    alerts = []
    for service, check in names:
        alerts.append(of_rule(service, description=f"The check {check} fails.", summary=f"{service} fails {check}"))
        alerts[-1]["labels"]["check"] = check
        # Alertmanager skips `group_wait` for an old alert.
        del alerts[-1]["startsAt"]
    post(alerts)
    expect("[critical] git fails http (2 alerts)", "The check http fails.", "The check ssh fails.")
    for check in ("disk", "memory"):
        got = expect(f"[critical] _node fails {check}")
        require(all("alerts)" not in it.title for it in got.values()), "one page for the checks of nodes")


def of_incident(incident: str, service: str, check: str = "http", **annotations: str) -> Json:
    alert = direct(service, **annotations)
    alert["labels"] |= {"incident": incident, "check": check}
    # Alertmanager skips `group_wait` for an old alert.
    alert["startsAt"] = datetime.now(UTC).isoformat()
    return alert


def ended_now(alert: Json) -> Json:
    return alert | {"endsAt": datetime.now(UTC).isoformat()}


def incidents() -> None:
    """A dead host is one page. A team gets its own, which names its service, and so does another incident."""
    title, text = "4 services fail: host 10.0.0.1 does not answer", "mail: silent\nauth: silent\ncart-v2: silent"
    said = {"summary": title, "incident_text": text}
    names = [("auth", "http"), ("auth", "tcp"), ("cdn", "http"), ("mail", "smtp")]
    host = [of_incident("a1", *name, **said) for name in names]
    team = of_incident("a1", "cart", **said)
    team["labels"] |= {"namespace": "shop", "cluster": "of-team"}
    others = [of_incident("b2", service, summary="dns and ntp fail") for service in ("dns", "ntp")]
    before = len(messages)
    post([*host, team, *others])
    expect(f"[of-team] [critical] {title}", text, "of service cart are critical")
    expect("[critical] dns and ntp fail", "dns", "ntp")
    await_messages("three pages to each service", lambda: len(messages) - before == 9)
    for message in (it for it in messages if it.title.startswith("[critical] 4 services")):
        require(message.title == f"[critical] {title}", f"more in the title of {message}")
        require(text in message.text and "of service cdn" in message.text, f"less in {message}")
        require("of service auth" not in message.text, f"a service is named twice in {message}")

    post([ended_now(alert) for alert in host[2:]] + [of_incident("a1", *it) for it in names[:2]])
    expect("[critical] auth is down", "Resolved since the last message: 2")
    post([ended_now(alert) for alert in others])
    expect("[resolved] dns and ntp fail", "dns", "ntp")


def teams() -> None:
    """A service's labels choose the receiver, and change neither the groups nor what is muted."""
    own = f"{RUNBOOKS}/basket"
    said = {"service_description": "Keeps what customers buy.", "service_runbook_url": own}
    owners = {"basket": "shop", "prices": "shop", "ledger": "data"}
    alerts = [of_incident("e5", service, **said) for service in owners]
    for alert, team in zip(alerts, owners.values(), strict=True):
        alert["labels"] |= {"team": team, "tier": alert["labels"]["service_name"], "cluster": "eu"}
    post(alerts)
    # The description and the runbook are those of one service.
    links = [f"{RUNBOOKS}/RollcallCheckDown.md", PAGE]
    got = expect("[eu] [critical] basket is down", "basket", "prices", links=links)
    require(all("About" not in it.text for it in got.values()), "one service's description")
    expect("[eu] [critical] ledger is down", "About: Keeps what customers buy.", links=[own, PAGE])

    # A page mutes a ticket that began with other labels.
    muted, told = direct("ledger", "ledger-1"), direct("audit", "audit-1", **said)
    muted["labels"]["team"] = "shop"
    post([muted, told])
    expect("[warning] audit-1 of audit fails", "About: Keeps", links=[own, PAGE])
    post([ended_now(alerts[2])])
    require(all("ledger-1" not in it.title for it in messages), "a ticket is not muted")
    expect("[eu] [resolved] ledger is down")

    alert = direct("inert", service_description=MARKUP, service_runbook_url=f"{own}|x> <!here>")
    alert["labels"]["cluster"] = MARKUP
    post([alert])
    got = expect("] [critical] inert is down", "About: <!channel> <@U1> @here")
    require(got["slack"].links == got["pagerduty"].links == [PAGE], "a runbook that is no URL is a link")


def large_incident() -> None:
    said = {"summary": "1000 services fail: their host is silent", "incident_text": "zone-0000\nand 999 more"}
    post([of_incident("c3", f"zone-{n:04}", **said) for n in range(1000)])
    got = expect(f"[critical] {said['summary']}", "and 999 more")
    require(all(len(it.text) < 1500 for it in got.values()), "a long message")


def tickets() -> None:
    first, second = direct("db2", "db-1"), direct("db2", "db-2", description="db-2 is silent.")
    first["startsAt"] = (START + timedelta(seconds=30)).isoformat()
    post([first, second])
    got = expect("[warning] db-1 of db2 fails its check http: connection refused (2 alerts)", SINCE, "db-2 is silent.")
    require((got["slack"].level, got["pagerduty"].level) == ("warning", "warning"), "severity")
    post([ended(first, 60)])
    got = expect("[warning] db-2 of db2 fails", "Resolved since the last message: 1")
    require(all("db-1" not in it.text for it in got.values()), "a resolved target is listed")


def of_hub(name: str, severity: str, service: str, labels: Json, **annotations: str) -> Json:
    labels = labels | {"alertname": name, "severity": severity, "service_name": service}
    condition = "degraded" if name == "RollcallWorkloadDegraded" else "down"
    return {
        "labels": labels | {"job": "hub"},
        "annotations": {"summary": f"{service} is {condition}"} | annotations,
        "startsAt": START.isoformat(),
    }


AVAILABLE = {"check": "available", "protocol": "kubernetes"}


def workloads() -> None:
    """A ticket that a page replaces does not end as a recovery."""
    why, team = "1 of 3 pods serve; container till is in a crash loop", {"namespace": "shop"}
    hint = "Pod till-1 is on n1. See kubectl -n shop logs till-1 -c till --previous"
    said = {"description": why, "cause": why, "pods": "till-1, till-2", "hint": hint}
    ticket = of_hub("RollcallWorkloadDegraded", "warning", "till.shop", team, **said)
    post([ticket])
    expect("[warning] till.shop is degraded", why, "Pods: till-1, till-2")
    news = "till.shop is down: container till is in a crash loop"
    down = of_hub("RollcallCheckDown", "critical", "till.shop", team | AVAILABLE, summary=news, **said)
    post([down, ended(ticket, 60, closed_by="page")])
    got = expect(f"[critical] {news}", why, "till-1, till-2", hint)
    require(got["pagerduty"].title == f"[critical] {news}", f"PagerDuty's summary is not {news}")
    got = expect("[escalated] till.shop is degraded")
    require(got["slack"].level == "warning", "a page has the colour of a recovery")
    require(all(hint not in it.text for it in got.values()), "an end says where to look")

    post([of_hub("RollcallCheckDown", "critical", "odd.shop", AVAILABLE, description=MARKUP, pods=MARKUP)])
    got = expect("[critical] odd.shop is down", links=[])
    require(all(it.text.count("<!channel> <@U1>") == 2 for it in got.values()), "description and pods")


def nodes() -> None:
    """Lost nodes are one page, which mutes their agents. No alert about agents mutes the hub's."""
    lost = [of_hub("RollcallNodeLost", "critical", f"{n}.node", {"node": n}) for n in ("n1", "n2")]
    for alert in lost:
        # Alertmanager skips `group_wait` for an old alert.
        del alert["startsAt"]
    others = [
        {"labels": {"alertname": "RollcallNodeUnreachable", "node": "n2"}},
        {"labels": {"alertname": "RollcallAbstaining", "node": "n1"}},
    ]
    for alert in others:
        alert["labels"] |= {"job": "hub", "severity": "critical"}
    post([*lost, *others])
    expect("[critical] n1.node is down (2 alerts)", "n1", "n2")
    expect("[critical] n2: RollcallNodeUnreachable")

    same, title = {"incident": "5be1c07a94"}, "n3.node is down: it is silent (affects api.a and db.a)"
    node = of_hub("RollcallNodeLost", "critical", "n3.node", {"node": "n3"} | same, summary=title)
    down = [of_hub("RollcallCheckDown", "critical", it, AVAILABLE | same, summary=title) for it in ("api.a", "db.a")]
    post([node, *down])
    got = expect(f"[critical] {title}")
    require(all(it.title.endswith(title) for it in got.values()), "more in the title")
    post([of_hub("RollcallNodeLost", "warning", "n0.node", {"node": "n0"})])
    expect("[warning] n0.node is down")
    require(all("RollcallAbstaining" not in it.title for it in messages), "an agent is not muted")

    post([{"labels": {"alertname": "RollcallDown", "job": "hub", "severity": "critical"}}])
    expect("[critical] RollcallDown")
    post([of_hub("RollcallCheckDown", "critical", "db.blog", AVAILABLE)])
    post([of_hub("RollcallWorkloadDegraded", "warning", "web.blog", {})])
    post([ended_now(alert) for alert in lost])
    for title in ("db.blog is down", "web.blog is degraded", "[resolved] n1.node is down (2 alerts)"):
        expect(title)


def without_scrapes() -> None:
    """While Prometheus sees no daemon, a new direct alert is told, and the expiry of an older one is not."""

    def of_job(alert: Json) -> Json:
        return alert | {"labels": alert["labels"] | {"job": "unscraped"}}

    older, new, shared = (of_job(direct(service)) for service in ("older", "new", "shared"))
    del shared["labels"]["daemon"]
    post([older])
    expect("[critical] older is down")
    unconfirmed = {"labels": older["labels"] | {"alertname": "RollcallAlertUnconfirmed", "severity": "info"}}
    down = {"alertname": "RollcallDown", "job": "unscraped", "severity": "critical"}
    stale = down | {"alertname": "RollcallProbesStalled", "service_name": "stale"}
    post([unconfirmed, {"labels": down}, {"labels": stale}])
    post([ended_now(older), new, shared])
    expect("[critical] new is down")
    expect("[critical] shared is down")
    post([ended_now(new)])
    expect("[resolved] new is down")
    for muted in ("[resolved] older", "stale"):
        require(all(muted not in it.title for it in messages), f"{muted!r} is not muted")

    # A daemon that is alive repeats its end for longer than that is muted.
    post([ended_now(unconfirmed)])
    post([ended_now(older)])
    expect("[resolved] older is down")


def rules() -> None:
    """Every shipped rule, with the link that Prometheus would give it."""
    expected = {}
    alerts = []
    for path in sorted(ALERTS.glob("*.yml")):
        for rule in path.read_text().split("- alert: ")[1:]:
            name = rule.split()[0]
            severity = re.findall(" severity: (.*)", rule)[0]
            if severity not in ("critical", "warning") or name in expected:
                continue
            # Labels of its own keep it from being muted by another.
            labels = {"alertname": name, "severity": severity, "job": name}
            labels |= {"service_name": name, "check": "c", "namespace": "shop"}
            said = {"summary": f"Title of {name}", "description": f"About {name}."}
            said["runbook_url"] = f"docs/runbooks/{name}.md"
            query = urllib.parse.quote_plus(rule.split("expr:")[1].split("labels:")[0])
            link = f"{PROMETHEUS}/graph?g0.expr={query}&g0.tab=1"
            alerts.append({"labels": labels, "annotations": said, "generatorURL": link})
            expected[name] = f"[{severity}] Title of {name}"
    require(len(expected) > 30, "the rules were not found")
    post(alerts)
    for name, title in expected.items():
        expect(title, f"About {name}.", links=[f"{PROMETHEUS}/alerts?search={name}"])


def sparse() -> None:
    """Alerts about no service, one with nothing but a name, and one of an earlier release."""
    name = {"alertname": "BlackboxCertExpiry"}
    post(
        [
            {
                "labels": name | {"instance": f"https://{host}.example", "severity": "critical"},
                "annotations": {"summary": "It expires.", "description": f"In {days} days."},
            }
            for host, days in (("a", 2), ("b", 3))
        ]
        + [{"labels": {"alertname": "Bare"}}]
    )
    expect("[critical] a.example: It expires (2 alerts)", "In 2 days.", "In 3 days.")
    expect("[warning] Bare", "Since ", links=[])
    former = of_rule("former", summary="Most instances of a service are failing.", cause="it is full")
    post([former])
    expect("[critical] former: Most instances of a service are failing", "3 of 3")


def markup() -> None:
    alert = direct("markup", summary=f"markup {MARKUP}", incident_text=f"markup {MARKUP}")
    alert["annotations"]["runbook_url"] = "https://a.example/|x> <!channel>"
    post([alert | {"generatorURL": "javascript:alert(1)"}])
    got = expect("[critical] markup ‹!channel›", "<!channel> <@U1> @here", "<b>a&b</b>")
    require(not got["slack"].links and not got["pagerduty"].links, "a link that is no URL")


def longest() -> None:
    """Every field too long, in the characters that grow most when escaped or encoded."""
    keys = ("description", "cause", "since", "pods", "hint", "service_description")
    for count, fill in enumerate(("&", "\U0001f525", "="), start=11):
        long, url, own = fill * 2000, "https://" + "x" * 282, "https://" + "y" * 492
        for kind, text in (("daemon", long), ("rule", "")):
            alerts: list[Json] = []
            for n in range(count):
                said = dict.fromkeys(keys, f"{n}{long}") | {"link": url, "service_runbook_url": own}
                summary = f"é{kind}{count}-{n:02}{long}"
                alerts.append(of_rule(f"{kind}{count}{long}", summary=summary, **said))
                alerts[-1]["annotations"]["incident_text"] = text
                alerts[-1]["labels"] |= {"check": f"{n:02}{long}", "cluster": f"c{'_x' * 1000}", "rollcall_test": "1"}
            post(alerts)
            expect(f"] [critical] é{kind}{count}-00", "About: ", links=[own, url])
            post([ended(it, 60, closed_by="maintenance", lasted="9999d23h59m59s") for it in alerts])
            expect(f"] [maintenance after 9999d23h59m59s] é{kind}{count}-")


def thousands() -> None:
    alerts = [direct("fleet", f"fleet-{n:04}") for n in range(10_000)]
    post(alerts)
    title = "[warning] fleet-0000 of fleet fails its check http: connection refused (10000 alerts)"
    got = expect(title, "Target fleet-0004 of service fleet", REFUSED)
    require(all(len(it.text) < 1500 for it in got.values()), "a long message")
    # A flush may fall into the post, and split the ends over two messages.
    post([ended(alert, 3903) for alert in alerts])
    expect("[resolved] fleet-", "Target fleet-")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--show", action="store_true", help="print every message")
    parser.add_argument("--alertmanager", default="prometheus-alertmanager")
    options = parser.parse_args()
    if not shutil.which(options.alertmanager):
        print(f"NOT INSTALLED: {options.alertmanager}")
        return 77
    inbox.serve(HTTP, {"/slack": (slack_attachment, 200, {}), "/v2/enqueue": (pagerduty, 202, {})})
    threading.Thread(target=SmtpServer(("127.0.0.1", SMTP), Smtp).serve_forever, daemon=True).start()
    pages = (page, cause, checks, incidents, teams, workloads, nodes, without_scrapes)
    small = (*pages, tickets, rules, sparse, markup, longest)
    try:
        # To inhibit, Alertmanager compares every ticket with every page. With the short waits here, it
        # has only ten seconds for that and the message, so each large scene gets one of its own.
        for scenes in (small, (large_incident,), (thousands,)):
            with alertmanager(options.alertmanager):
                for scene in scenes:
                    scene()
                require(not refusals, "\n".join(refusals[:3]))
    except AssertionError as error:
        print(f"FAIL  {error}", *(f"  last: {it}" for it in messages[-3:]), sep="\n")
        return 1
    finally:
        for message in messages if options.show else []:
            print(f"\n--- {message.service}\n{message.title}\n{message.text}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
