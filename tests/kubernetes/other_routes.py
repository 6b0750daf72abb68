"""Plays outages to real Alertmanagers that have other people's routes, and the default templates.

A daemon watches three sites, and a hub watches two nodes that are only objects. Each Alertmanager
sends to a stand-in for PagerDuty. Run by control-plane.sh.
"""

import json
import re
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import timedelta

import lab
import objects
import targets
import yaml
from api_client import admin
from harness import receivers
from harness.certificates import Authority, Site
from lab import ROOT, WORK, expect, path, until
from one_outage import await_roles
from simulation import Cluster
from steps import conclude, play

SHOP = objects.address(0, 1)
LOST = objects.node_name(1)

# What must be read of each outage: its name and its cause.
OUTAGES = {
    "shop": "summary = shop is down: 503 Service Unavailable",
    "blog": "summary = blog is down: connection refused",
    "wiki": "summary = the certificate of wiki expires in 10 days",
    f"{LOST}.node": f"summary = {LOST}.node is down: ",
}

# Each route waits as is usual, but repeats a changed group sooner than after five minutes.
WAITS = {"group_wait": "30s", "group_interval": "30s", "repeat_interval": "4h"}
CRITICAL_MUTES = {
    "source_matchers": ['severity="critical"'],
    "target_matchers": ['severity=~"warning|info"'],
}
OTHERS = {
    "by alertname": {
        "route": {"receiver": "page", "group_by": ["alertname"]},
        "inhibit_rules": [CRITICAL_MUTES | {"equal": ["instance"]}],
    },
    # The child route is what the Prometheus Operator makes of an AlertmanagerConfig.
    "by namespace": {
        "route": {
            "receiver": "null",
            "group_by": ["namespace"],
            "routes": [{"matchers": ['namespace="monitoring"'], "receiver": "page"}],
        },
        "inhibit_rules": [CRITICAL_MUTES | {"equal": ["namespace", "alertname"]}],
    },
    "by service": {
        "route": {"receiver": "page", "group_by": ["alertname", "cluster", "service"]},
        "inhibit_rules": [CRITICAL_MUTES | {"equal": ["alertname", "cluster", "service"]}],
    },
}


def from_manual():
    """The daemon's settings and the routes that the manual gives to people with routes of their own."""
    text = (ROOT / "docs/alerts.md").read_text().split("### Routes of your own")[1]
    blocks = re.findall(r"(?s)```yaml\n(.*?)```", text)[:2]
    expect("more than ten lines", "".join(blocks).count("\n") > 10, False)
    settings, routes = map(yaml.safe_load, blocks)
    return settings["alerting"], routes["route"]["routes"]


@dataclass
class Alertmanager:
    name: str
    config: dict
    # Whether its routes give each outage an incident of its own at the pager.
    rings_apart: bool
    port: int = 0
    inbox: receivers.Inbox = field(default_factory=receivers.Inbox)

    def start(self, number):
        self.port = 9100 + number
        self.inbox.serve(9200 + number, {"/": (receivers.pagerduty, 202, {})})
        pager = {"routing_key": receivers.ROUTING_KEY, "url": f"http://127.0.0.1:{9200 + number}/"}
        names = {it["name"] for it in self.config.get("receivers", [])} | {"page"}
        told = [{"name": it, "pagerduty_configs": [pager]} for it in names - {"null"}]
        config = self.config | {"receivers": [*told, {"name": "null"}], "templates": []}
        return lab.background(
            f"alertmanager-{number}",
            "prometheus-alertmanager",
            f"--config.file={lab.write_yaml(f'alertmanager-{number}.yml', config)}",
            f"--storage.path={WORK}/alertmanager-{number}",
            f"--web.listen-address=127.0.0.1:{self.port}",
            "--cluster.listen-address=",
        )

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    def incidents_of(self, outage):
        return {it.key for it in self.inbox.messages if OUTAGES[outage] in it.text}

    def text_of(self, outage):
        return next(it.text for it in self.inbox.messages if OUTAGES[outage] in it.text)

    def untold(self):
        expect("refusals", self.inbox.refusals, [])
        return [it for it in OUTAGES if not self.incidents_of(it)]

    def check(self):
        alerts = json.loads(lab.fetch(f"{self.url}/api/v2/alerts")[1])
        held = sorted((it["labels"]["service"], it["status"]["state"]) for it in alerts)
        expect(f"the alerts {self.name}", held, sorted((it, "active") for it in OUTAGES))
        incidents = [self.incidents_of(it) for it in OUTAGES]
        expect(f"the incidents of each outage {self.name}", [len(it) for it in incidents], [1] * 4)
        # Each message must bring an outage that none before it had.
        known = set()
        for message in self.inbox.messages:
            news = {it for it, words in OUTAGES.items() if words in message.text} - known
            expect(f"news in {message} {self.name}", bool(news))
            known |= news
        is_apart = len(set.union(*incidents)) == len(OUTAGES)
        expect(f"whether they ring apart {self.name}", is_apart, self.rings_apart)


def alertmanagers(added):
    shipped = yaml.safe_load((ROOT / "alerts/alertmanager.yml").read_text())
    yield Alertmanager("with the shipped routes", shipped, rings_apart=True)
    for name, config in OTHERS.items():
        route = WAITS | config["route"]
        # Only routes can keep the second site out of the first one's group.
        yield Alertmanager(name, config | {"route": route}, rings_apart=name == "by service")
        route = route | {"routes": added + route.get("routes", [])}
        yield Alertmanager(f"{name}, with the manual's route", config | {"route": route}, rings_apart=True)


def start_daemon(stack, binary, settings):
    """Returns a function that makes `blog` refuse connections."""
    authority = Authority(WORK)
    wiki = stack.enter_context(Site(authority, timedelta(days=10)))
    blog = Site(authority, timedelta(days=80))
    # A starved target must not time out.
    timing = {"interval": "3s", "timeout": "1m"}

    def site(name, url):
        request = {"url": url} | ({"tls": {"ca_file": str(authority.cert)}} if "https" in url else {})
        return {"name": name, "checks": [timing | {"http": request}]}

    services = [
        site("shop", f"http://{SHOP}:{objects.PORT}/"),
        site("blog", f"https://127.0.0.1:{blog.port}/"),
        site("wiki", f"https://127.0.0.1:{wiki.port}/"),
    ]
    config = settings | {"services": services, "data_dir": str(WORK / "data")}
    file = lab.write_yaml("sites.yml", config)
    stack.enter_context(lab.background("sites", binary, "run", f"--config={file}"))

    def unready():
        _, passing = lab.fetch("http://127.0.0.1:8500/v1/health/state/passing")
        return [it["name"] for it in services if f'"{it["name"]}"' not in passing]

    until("the sites that do not pass", unready, [])
    return blog.stop


def lose(node):
    node.is_alive = False
    silent = objects.condition("Ready", False) | {"status": "Unknown", "reason": "NodeStatusUnknown"}
    admin.call("PATCH", f"{path('nodes', name=node.name)}/status", {"status": {"conditions": [silent]}})


def outages():
    """a site, a second one a minute later, a certificate and a lost node: each is told once, with its name and cause"""
    alerting, routes = from_manual()
    everyone = list(alertmanagers(routes))
    with ExitStack() as stack:
        for number, each in enumerate(everyone):
            stack.enter_context(each.start(number))
        for each in everyone:
            until(f"Alertmanager {each.name}", lambda it=each: lab.status_of(f"{it.url}/-/ready"), 200)
        settings = {
            "alertmanagers": [it.url for it in everyone],
            "alerting": alerting | {"labels": {"namespace": "monitoring"}},
        }
        targets.start()
        cluster = Cluster(sys.argv[1], 2, [], settings | {"kubernetes": {"exclude_namespaces": ["rollcall"]}})
        await_roles()
        hub = stack.enter_context(cluster.hub)
        hub.start("hub", lab.hub_token())
        until("the hub leads", lambda: "rollcall_hub_leader 1" in hub.series())
        kill_blog = start_daemon(stack, sys.argv[1], settings)

        targets.fail(SHOP)
        time.sleep(60)
        kill_blog()
        lose(cluster.nodes[1])
        try:
            for each in everyone:
                until(f"what is untold {each.name}", each.untold, [])
            # A second notification of the last outage would have come by then.
            time.sleep(45)
        finally:
            for each in everyone:
                said = (f"{it.title}\n{it.text}" for it in each.inbox.messages)
                (WORK / f"told {each.name}.txt").write_text("\n\n".join(said))
        for each in everyone:
            each.check()
        (description,) = re.findall("description = .*shop.*", everyone[0].text_of("shop"))
        expect(f"the status in {description!r}", "503 Service Unavailable" in description)


if __name__ == "__main__":
    play(outages)
    conclude()
