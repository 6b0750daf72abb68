#!/usr/bin/env python3
"""Has a real Alertmanager send the shipped messages to stand-ins for Slack, PagerDuty and mail.

    tests/netns.sh tests/messages.py [--show] [--alertmanager PROGRAM]

The configuration is alerts/alertmanager.yml with the example of alerts/README.md, and shorter waits.
"""

import argparse
import contextlib
import json
import re
import shutil
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import receivers
from receivers import ROUTING_KEY, Inbox, Json, Message, mail, require, slack_attachment

ALERTS = Path(__file__).resolve().parent.parent / "alerts"
API, HTTP, SMTP = "127.0.0.1:9093", 9099, 2525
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
    is_end = bool(re.match(r"(\[.*?\] )?\[(resolved|maintenance|escalated)\]", message.title))
    require((message.level == "resolve") == is_end, "event_action")
    message.text = json.loads(body)["payload"]["custom_details"]["firing"]
    require(re.match(r"(Since|From) [-: \w]+(?<!:)(\n|$)", message.text), "details might be YAML")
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
    request = urllib.request.Request(
        f"http://{API}/api/v2/alerts", json.dumps(alerts).encode(), headers
    )
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30).close()


def wait(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 20
    while not condition():
        require(not refusals, "\n".join(refusals[:3]))
        require(time.monotonic() < deadline, f"no {what}")
        time.sleep(0.05)


def is_ready() -> bool:
    try:
        post([])
    except OSError:
        return False
    return True


@contextlib.contextmanager
def alertmanager(program: str) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "alertmanager.yml").write_text(configuration())
        shutil.copy(ALERTS / "alertmanager.tmpl", folder)
        command = [program, f"--config.file={folder}/alertmanager.yml"]
        command += [f"--storage.path={folder}", "--cluster.listen-address=", "--log.level=warn"]
        command += [f"--web.listen-address={API}", f"--web.external-url=http://{API}"]
        process = subprocess.Popen(command)
        try:
            wait("Alertmanager", lambda: process.poll() is not None or is_ready())
            require(process.poll() is None, "Alertmanager does not start")
            yield
        finally:
            process.kill()
            process.wait()


def expect(title: str, *texts: str, links: list[str] | None = None) -> dict[str, Message]:
    """Waits for a message to each service whose title has `title`, and checks what it says."""

    def found() -> dict[str, Message]:
        return {message.service: message for message in messages if title in message.title}

    wait(f"message to every service with the title {title!r}", lambda: len(found()) == 3)
    latest = found()
    for message in latest.values():
        for text in texts:
            require(text in message.text, f"{text!r} is not in {message}")
        require(links is None or message.links == links, f"{links} are not the links of {message}")
    print(f"ok    {title}")
    return latest


# --- The alerts -------------------------------------------------------------------------------


def direct(service: str, target: str = "", **annotations: str) -> Json:
    """A page, or the ticket for a target, as crates/sink/src/alertmanager/rules.rs makes them."""
    name = "RollcallTargetDown" if target else "RollcallCheckDown"
    labels = {"alertname": name, "severity": "critical", "job": "rollcall", "daemon": "a"}
    labels |= {"service_name": service, "check": "http", "protocol": "http"}
    why = f"3 of 3 targets of http check http of service {service} are critical, such as web-1."
    if target:
        labels |= {"target": target, "severity": "warning"}
        why = f"Target {target} of service {service} is failing its http check http."
    said = {"description": why, "runbook_url": f"{RUNBOOKS}/{name}.md", "detail": REFUSED}
    said |= {"reason": "connection_refused", "address": "10.0.0.1:8080", **annotations}
    return {
        "labels": labels,
        "annotations": said,
        "startsAt": START.isoformat(),
        "generatorURL": PAGE,
    }


def ended(alert: Json, seconds: float) -> Json:
    return alert | {"endsAt": (START + timedelta(seconds=seconds)).isoformat()}


def page() -> None:
    alert = direct("web")
    post([alert])
    evidence = "Evidence from 10.0.0.1:8080: connection_refused"
    links = [f"{RUNBOOKS}/RollcallCheckDown.md", PAGE]
    title = "[critical] web is down (check http)"
    got = expect(title, f"Since {SINCE}", "Why: 3 of 3", evidence, REFUSED, links=links)
    require((got["slack"].level, got["pagerduty"].level) == ("danger", "critical"), "severity")
    require(REFUSED in got["pagerduty"].title, "no evidence in PagerDuty's summary")
    post([ended(alert, 303.2)])
    got = expect("[resolved] web was down for 5m3s (check http)", f"From {SINCE} to", "Was: 3 of")
    require(got["slack"].level == "good", "colour of the end")

    first, grown = direct("db"), "The outage has grown: api is now down."
    update = first | {
        "labels": first["labels"] | {"now_down": "api"},
        "annotations": {"description": grown},
    }
    post([first])
    expect("[critical] db is down")
    post([update])
    expect("[critical] db is down (check http); the outage has grown", "Why: 3 of 3", grown)
    post([ended(update, 330), ended(direct("db", lasted="5m0s"), 330)])
    expect("[resolved] db was down for 5m0s", f"From {SINCE} for 5m0s")

    post([direct("wiki")])
    expect("[critical] wiki is down")
    post([ended(direct("wiki", closed_by="maintenance"), 60)])
    got = expect("[maintenance] wiki was down for 1m0s")
    require(got["slack"].level == "warning", "maintenance has the colour of a recovery")


def cause() -> None:
    """The annotations `cause`, `since` and `link` come before what the alert says otherwise."""
    why, link = "redis went down; api and web depend on it", f"{PAGE}&incident=5be1c07a94"
    began = START - timedelta(seconds=75)
    since = f"{began:%Y-%m-%d %H:%M:%S} UTC"
    alert = direct("redis", cause=why, since=f"{began:%Y-%m-%dT%H:%M:%S}.120Z", link=link)
    alert["generatorURL"] = f"{PROMETHEUS}/graph?g0.expr={'x' * 2000}"
    post([alert])
    links = [f"{RUNBOOKS}/RollcallCheckDown.md", link]
    got = expect("[critical] redis is down", f"Since {since}\n", f"Why: {why}\n", links=links)
    require(got["pagerduty"].title.endswith(f": {why}"), "no cause in PagerDuty's summary")
    post([ended(alert, 60)])
    expect("[resolved] redis was down", f"From {since} to", f"Was: {why}\n", links=links)

    # The earliest of several, with or without the annotation.
    later = f"{START + timedelta(seconds=5):%Y-%m-%dT%H:%M:%SZ}"
    earlier = f"{began:%Y-%m-%dT%H:%M:%SZ}"
    post([direct("mq", "mq-1", since=later), direct("mq", "mq-2", since=earlier), direct("mq", "mq-3")])
    expect("[warning] 3 targets of mq are down", f"Since {since}\n")

    # What a rule gives when its query finds nothing, and what is no time or link.
    for service, text in (("empty", ""), ("odd", MARKUP)):
        post([direct(service, cause=text, since=text, link=text)])
        why = "Why: <!channel> <@U1>" if text else "Why: 3 of 3"
        expect(f"[critical] {service} is down", f"Since {SINCE}\n", why, links=[links[0], PAGE])


def checks() -> None:
    """A service that fails two checks is one page, but two checks of nodes are two."""
    alerts = [direct(service) for service in ("git", "git", "_node", "_node")]
    for alert, check in zip(alerts, ("http", "ssh", "disk", "memory"), strict=True):
        alert["labels"]["check"] = check
        # Alertmanager skips `group_wait` for an old alert.
        del alert["startsAt"]
    post(alerts)
    expect("[critical] git is down", "git (check http)", "git (check ssh)")
    for check in ("disk", "memory"):
        expect(f"[critical] _node is down (check {check})")


def of_incident(incident: str, service: str, check: str = "http", **annotations: str) -> Json:
    alert = direct(service, **annotations)
    alert["labels"] |= {"incident": incident, "check": check}
    # Alertmanager skips `group_wait` for an old alert.
    alert["startsAt"] = datetime.now(UTC).isoformat()
    return alert


def ended_now(alert: Json) -> Json:
    return alert | {"endsAt": datetime.now(UTC).isoformat()}


def incidents() -> None:
    """A dead host is one page. A team gets its own part, and another incident its own page."""
    why = "host 10.0.0.1 does not answer"
    names = [("auth", "http"), ("auth", "tcp"), ("auth2", "http"), ("mail", "smtp")]
    host = [of_incident("a1", *name, cause=f"{why}; {name[0]} is down") for name in names]
    team = of_incident("a1", "cart", cause=why)
    team["labels"]["namespace"] = "shop"
    others = [of_incident("b2", service) for service in ("dns", "ntp")]
    before = len(messages)
    post([*host, team, *others])
    listed = [f"{service} (check {check})" for service, check in names]
    got = expect("[critical] 3 services are down", f"Why: {why}", *listed)
    require(got["slack"].title == "[critical] 3 services are down", "more in the title")
    require(why in got["pagerduty"].title, "no cause in PagerDuty's summary")
    expect("[critical] shop/cart is down (check http)", f"Why: {why}")
    expect("[critical] 2 services are down", "dns", "ntp")
    require(len(messages) - before == 9, "not three pages to each service")

    post([ended_now(alert) for alert in host[2:]])
    expect("[critical] auth is down", "auth (check tcp)", "Resolved since the last message: 2")
    post([ended_now(alert) for alert in others])
    expect("[resolved] 2 services were down for ", "dns", "ntp")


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
    got = expect("[eu] [critical] 2 services are down", "basket", "prices", links=links)
    require(all("About" not in it.text for it in got.values()), "one service's description")
    expect("[eu] [critical] ledger is down", "About: Keeps what customers buy.", links=[own, PAGE])

    # A page mutes a ticket that began with other labels.
    muted, told = direct("ledger", "ledger-1"), direct("audit", "audit-1", **said)
    muted["labels"]["team"] = "shop"
    post([muted, told])
    expect("[warning] audit-1 of audit is down", "About: Keeps", links=[own, PAGE])
    post([ended_now(alerts[2])])
    require(all("ledger-1" not in it.title for it in messages), "a ticket is not muted")
    expect("[eu] [resolved] ledger was down")

    alert = direct("inert", service_description=MARKUP, service_runbook_url=f"{own}|x> <!here>")
    alert["labels"]["cluster"] = MARKUP
    post([alert])
    expect("] [critical] inert is down", "About: <!channel> <@U1> @here", links=links)


def large_incident() -> None:
    post([of_incident("c3", f"zone-{n:04}") for n in range(1000)])
    expect("[critical] 1,000 services are down", "and 990 more")
    post([of_incident("c3", "zone-0000", "tcp")])
    expect("[critical] 1,001 checks are down", "and 991 more")


def intermittent() -> None:
    why = "about 30 % of the requests to api fail with 500"
    alert = direct("api", condition="intermittent", cause=why)
    post([alert])
    expect("[critical] api fails intermittently (check http)", f"Why: {why}")
    post([ended(alert, 303)])
    expect("[resolved] api failed intermittently for 5m3s (check http)", f"Was: {why}")

    post([of_incident("d4", service, condition="intermittent") for service in ("pay", "ship")])
    expect("[critical] 2 services fail intermittently")
    post([of_incident("d4", "stock")])
    expect("[critical] 3 services are failing")


def tickets() -> None:
    first, second = direct("db", "db-1"), direct("db", "db-2", reason="timeout", detail="silent")
    first["startsAt"] = (START + timedelta(seconds=30)).isoformat()
    post([first, second])
    got = expect("[warning] 2 targets of db are down", SINCE, "db-2 timeout", "silent")
    require((got["slack"].level, got["pagerduty"].level) == ("warning", "warning"), "severity")
    post([ended(first, 60)])
    got = expect("[warning] db-2 of db is down", "Resolved since the last message: 1")
    require(all("db-1" not in it.text for it in got.values()), "a resolved target is listed")


def of_hub(name: str, severity: str, service: str, labels: Json, **annotations: str) -> Json:
    labels = labels | {"alertname": name, "severity": severity, "service_name": service}
    return {
        "labels": labels | {"job": "hub"},
        "annotations": annotations,
        "startsAt": START.isoformat(),
    }


AVAILABLE = {"check": "available", "protocol": "kubernetes"}


def workloads() -> None:
    """A ticket that a page replaces does not end as a recovery."""
    why, team = "till.shop: 1 of 3 pods serve; container till is in a crash loop", {"namespace": "shop"}
    hint = "Pod till-1 is on n1. See kubectl -n shop logs till-1 -c till --previous"
    said = {"cause": why, "pods": "till-1, till-2", "hint": hint}
    ticket = ("RollcallWorkloadDegraded", "warning", "till.shop", team)
    post([of_hub(*ticket, **said)])
    expect("[warning] till.shop is degraded", f"Why: {why}", "Pods: ", "till-1, till-2")
    down = of_hub("RollcallCheckDown", "critical", "till.shop", team | AVAILABLE, **said)
    post([down, ended(of_hub(*ticket, closed_by="page", **said), 60)])
    got = expect("[critical] till.shop is down", f"Why: {why}", "till-1, till-2", hint)
    require(got["slack"].title.endswith("is down"), "the hub's only check is in the title")
    news = "[critical] till.shop is down: container till is in a crash loop"
    require(got["pagerduty"].title == news, f"PagerDuty's summary is not {news}")
    got = expect("[escalated] till.shop was degraded for 1m0s")
    require(got["slack"].level == "warning", "a page has the colour of a recovery")
    require(all(hint not in it.text for it in got.values()), "an end says where to look")

    post([of_hub("RollcallCheckDown", "critical", "odd.shop", AVAILABLE, cause=MARKUP, pods=MARKUP)])
    got = expect("[critical] odd.shop is down", links=[])
    require(all(it.text.count("<!channel> <@U1>") == 2 for it in got.values()), "cause and pods")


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
    expect("[critical] 2 nodes are lost", "n1", "n2")
    expect("[critical] n2: RollcallNodeUnreachable")

    same = {"incident": "5be1c07a94"}
    node = of_hub("RollcallNodeLost", "critical", "n3.node", {"node": "n3"} | same)
    down = [of_hub("RollcallCheckDown", "critical", it, AVAILABLE | same) for it in ("api.a", "db.a", "mq.a", "web.a")]
    post([node, *down])
    expect("[critical] node n3 is lost, and with it 4 services", "api.a", "db.a")
    post([ended(node, 60)])
    expect("[critical] 4 services are down", "api.a", "db.a")
    post([of_hub("RollcallNodeLost", "warning", "n0.node", {"node": "n0"})])
    expect("[warning] node n0 is lost")
    require(all("RollcallAbstaining" not in it.title for it in messages), "an agent is not muted")

    post([{"labels": {"alertname": "RollcallDown", "job": "hub", "severity": "critical"}}])
    expect("[critical] RollcallDown")
    post([of_hub("RollcallCheckDown", "critical", "db.blog", AVAILABLE)])
    post([of_hub("RollcallWorkloadDegraded", "warning", "web.blog", {})])
    post([ended_now(alert) for alert in lost])
    for title in ("db.blog is down", "web.blog is degraded", "[resolved] 2 nodes were lost for "):
        expect(title)


def without_scrapes() -> None:
    """While Prometheus sees no daemon, a new direct alert is told, and the expiry of an older one is not."""

    def of_job(alert: Json) -> Json:
        return alert | {"labels": alert["labels"] | {"job": "unscraped"}}

    older, new, shared = (of_job(direct(service)) for service in ("older", "new", "shared"))
    del shared["labels"]["daemon"]
    post([older])
    expect("[critical] older is down")
    unconfirmed = older["labels"] | {"alertname": "RollcallAlertUnconfirmed", "severity": "info"}
    down = {"alertname": "RollcallDown", "job": "unscraped", "severity": "critical"}
    stale = down | {"alertname": "RollcallProbesStalled", "service_name": "stale"}
    post([{"labels": labels} for labels in (unconfirmed, down, stale)])
    post([ended_now(older), new, shared])
    expect("[critical] new is down")
    expect("[critical] shared is down")
    post([ended_now(new)])
    expect("[resolved] new was down")
    for muted in ("older was down", "stale"):
        require(all(muted not in it.title for it in messages), f"{muted!r} is not muted")


def rules() -> None:
    """Every shipped rule, with the link that Prometheus would give it."""
    expected = {}
    alerts = []
    for path in sorted(ALERTS.glob("*.yml")):
        for rule in path.read_text().split("- alert: ")[1:]:
            name = rule.split()[0]
            severity, summary = (
                re.findall(f" {key}: (.*)", rule)[0] for key in ("severity", "summary")
            )
            if severity not in ("critical", "warning") or name in expected:
                continue
            # Labels of its own keep it from being muted by another.
            labels = {"alertname": name, "severity": severity, "job": name}
            labels |= {"service_name": name, "check": "c", "namespace": "shop"}
            labels |= {"target": "t"} if name == "RollcallTargetDown" else {}
            said = {"summary": summary, "description": f"About {name}."}
            said["runbook_url"] = f"docs/runbooks/{name}.md"
            query = urllib.parse.quote_plus(rule.split("expr:")[1].split("labels:")[0])
            link = f"{PROMETHEUS}/graph?g0.expr={query}&g0.tab=1"
            alerts.append({"labels": labels, "annotations": said, "generatorURL": link})
            is_outage = name in ("RollcallCheckDown", "RollcallTargetDown")
            rest = " is down (check c)" if is_outage else f" (check c): {summary.rstrip('.')}"
            rest = " is degraded" if name == "RollcallWorkloadDegraded" else rest
            short = link if len(link) <= 290 else f"{PROMETHEUS}/alerts?search={name}"
            expected[name] = (f"shop/{name}{rest}", short)
    require(len(expected) > 30, "the rules were not found")
    post(alerts)
    for name, (title, link) in expected.items():
        expect(title, f"Why: About {name}.", links=[link])


def sparse() -> None:
    """Alerts about no service, and one with nothing but a name."""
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
    expect("[critical] It expires (2 alerts)", "In 2 days.", "https://b.example (In 3 days.)")
    expect("[warning] Bare", "Since ", links=[])


def markup() -> None:
    alert = direct("markup", MARKUP, detail=MARKUP, address=MARKUP, reason=MARKUP)
    alert["annotations"]["runbook_url"] = "https://a.example/|x> <!channel>"
    post([alert | {"generatorURL": "javascript:alert(1)"}])
    expect(" of markup is down", "<!channel> <@U1> @here", "<b>a&b</b> Bcc: x@evil", links=[])


def longest() -> None:
    """Every field too long, in the characters that grow most when escaped or encoded."""
    for count, fill in enumerate(("&", "\U0001f525", "="), start=11):
        long, url = fill * 2000, "https://" + "x" * 282
        alerts: list[Json] = []
        for n in range(count):
            keys = ("description", "cause", "since", "link", "reason", "detail", "address", "pods")
            said = dict.fromkeys((*keys, "hint"), f"{n}{long}")
            alert: Json = direct(long, f"{n}{long}", runbook_url=url, **said) | {
                "generatorURL": url
            }
            alert["labels"]["check"] = long
            alerts.append(alert)
        labels = {
            "alertname": "Long",
            "target": long,
            "service_name": long,
            "check": f"é{count}{long}",
        }
        post([*alerts, {"labels": labels, "annotations": {"summary": long}}])
        expect(f"[warning] {count} targets of ", f"and {count - 10} more", links=[url, url])
        expect(f"(check é{count}")


def longest_profile() -> None:
    """The same with the name of a cluster, and a service's description and runbook."""
    for count, fill in enumerate(("&", "\U0001f525", "="), start=21):
        long, url, own = fill * 2000, "https://" + "x" * 282, "https://" + "y" * 492
        name = f"é{count}{long}"
        alerts: list[Json] = []
        for n in range(count):
            keys = ("description", "cause", "reason", "detail", "address", "pods", "hint")
            said = dict.fromkeys((*keys, "service_description"), f"{n}{long}")
            alerts.append(direct(name, f"{n}{long}", link=url, service_runbook_url=own, **said))
            alerts[-1]["labels"] |= {"check": long, "cluster": long}
        labels = dict.fromkeys(("target", "check", "cluster"), long)
        other = labels | {"alertname": "Long", "service_name": f"a{name}"}
        single = direct(f"b{name}", long)
        single["labels"] |= labels
        post([*alerts, single, {"labels": other, "annotations": {"summary": long}}])
        expect(f"] [warning] {count} targets of ", "About: ", " more", links=[own, url])
        expect(f" of aé{count}")
        expect(f" of bé{count}")


def thousands() -> None:
    alerts = [direct("fleet", f"fleet-{n:04}") for n in range(10_000)]
    post(alerts)
    title = "[warning] 10,000 targets of fleet are down (check http)"
    got = expect(title, "fleet-0009 connection_refused\nand 9,990 more", REFUSED)
    require(all(len(it.text) < 1500 for it in got.values()), "a long message")
    # A flush may fall into the post, and split the ends over two messages.
    post([ended(alert, 3903) for alert in alerts])
    expect(" down for 1h5m3s (check http)", "fleet-")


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
    pages = (page, cause, checks, incidents, teams, intermittent, workloads, nodes, without_scrapes)
    small = (*pages, tickets, rules, sparse, markup, longest, longest_profile)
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
