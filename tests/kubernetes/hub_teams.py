"""The scene of values-teams.yaml: two teams, a fallback and a development namespace."""

import json
import re
import time
import urllib.request
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import NamedTuple

import yaml
from harness import StandIn
from installs import RESTRICTED, TEAMS, create_secret, release
from lab import (
    ADDRESS,
    WORK,
    api,
    create_namespace,
    expect,
    fetch,
    items,
    path,
    run,
    status_of,
    throughout,
    until,
)
from steps import play, step
from workloads import create_deployment, fail, mend, ready_pods

PORT = 9101
# The release and its namespace.
RELEASE = "teams"
SERVICE = "http://teams-rollcall-hub.teams.svc.cluster.local"
HUBS = "app.kubernetes.io/name=rollcall-hub"
BROWSER = {"User-Agent": "Mozilla/5.0"}
RED, YELLOW, GREEN = "🔴🟡🟢"


class Workload(NamedTuple):
    name: str
    namespace: str
    # The Secret of those who are to hear of it.
    owner: str

    def __str__(self):
        return f"{self.name}.{self.namespace}"

    def pod(self):
        (pod,) = items("pods", self.namespace, f"app={self.name}")
        return pod


LABELLED = Workload("cart", "mixed", "shop")
BY_NAMESPACE = Workload("ledger", "warehouse", "data")
UNLABELLED = Workload("legacy", "mixed", "platform")
DEVELOPMENT = Workload("preview", "shop-dev", "shop")
PAGING = LABELLED, BY_NAMESPACE, UNLABELLED
ALL = *PAGING, DEVELOPMENT

# Each request, as (owner, "chat" or "pager", body).
received = []


def receive(request):
    """Slack at /OWNER, and PagerDuty, whose routing keys are the owners' names."""
    body = request.json()
    if request.path == "/pager":
        received.append((body["routing_key"], "pager", body))
    else:
        received.append((request.path.strip("/"), "chat", body))


@contextmanager
def listening():
    try:
        with StandIn(PORT, ADDRESS, post=receive):
            yield
    finally:
        (WORK / "teams.jsonl").write_text("\n".join(map(json.dumps, received)))


def bodies(owner, kind):
    return [body for *to, body in received if to == [owner, kind]]


def headings(workload):
    """Those of the messages about it in its owner's chat, each after its sign."""
    found = [it["blocks"][0]["text"]["text"] for it in bodies(workload.owner, "chat")]
    return [it for it in found if str(workload) in it]


def pager(owner):
    return [it["event_action"] for it in bodies(owner, "pager")]


def pagers():
    return {it.owner: pager(it.owner) for it in PAGING}


def mark(resource, namespace, name, **metadata):
    api("PATCH", path(resource, namespace, name), {"metadata": metadata})


def install(stack):
    """values-teams.yaml installs with the manual's Secrets, beside labelled workloads and Namespaces"""
    create_namespace(RELEASE, **RESTRICTED)
    for owner in {it.owner for it in ALL}:
        keys = {"chat": f"http://{ADDRESS}:{PORT}/{owner}", "pager": owner}
        create_secret(RELEASE, owner, keys)
    create_namespace(LABELLED.namespace)
    create_namespace(BY_NAMESPACE.namespace, team="data")
    create_namespace(DEVELOPMENT.namespace, team="shop")
    severity = {"rollcall.dev/severity": "warning"}
    mark("namespaces", "", DEVELOPMENT.namespace, annotations=severity)
    for it in ALL:
        create_deployment(it.namespace, it.name, 1, terminationGracePeriodSeconds=2)
    mark("deployments", LABELLED.namespace, LABELLED.name, labels={"team": "shop"})

    webhooks = enumerate(yaml.safe_load(TEAMS.read_text())["config"]["webhooks"])
    stand_in = f"http://{ADDRESS}:{PORT}/pager"
    urls = [f"config.webhooks[{n}].url={stand_in}" for n, it in webhooks if "url" in it]
    # The fallback would hear of what other scenes have left behind.
    config = {"kubernetes": {"namespaces": sorted({it.namespace for it in ALL})}}
    stack.enter_context(release(RELEASE, RELEASE, TEAMS, settings=urls, config=config))
    for it in ALL:
        ready_pods(it.namespace, it.name)
    # Pods count once they have served for 10 s.
    time.sleep(12)


def mounts():
    """only the hub's pods mount the receivers' Secrets"""
    pods = items("pods", RELEASE)
    expect("three agents and two hubs", len(pods), 5)
    for pod in pods:
        is_hub = pod["metadata"]["labels"]["app.kubernetes.io/name"] == "rollcall-hub"
        volumes = pod["spec"]["volumes"]
        found = {it["secret"]["secretName"] for it in volumes if "secret" in it}
        wanted = {it.owner for it in ALL} if is_hub else set()
        expect(f"the Secrets of {pod['metadata']['name']}", found, wanted)


def outages():
    """a workload's label, its Namespace's and the fallback each lead to one chat and one pager, with the cluster's name"""
    fail(DEVELOPMENT.pod())
    for it in PAGING:
        fail(it.pod())
        first, *_ = until(f"a message about {it}", partial(headings, it), seconds=120)
        expect(first, first.startswith(f"{RED} [prod-eu] ") and f"{it} is" in first)
        page, *_ = until(f"a page for {it}", partial(bodies, it.owner, "pager"))
        summary = page["payload"]["summary"]
        expect(summary, summary.startswith("[prod-eu] ") and f"{it} is" in summary)


def development():
    """an outage in development reaches its team's chat as a warning"""
    first, *_ = until("a message", partial(headings, DEVELOPMENT), seconds=200)
    expect(first, first.startswith(f"{YELLOW} [prod-eu] "))


def browse(url, form=None):
    return fetch(urllib.request.Request(url, form and form.encode(), BROWSER))


def page():
    """a message links to its incident, which the Service and each hub show without a button; neither takes a write"""
    (link,) = bodies(UNLABELLED.owner, "pager")[0]["links"]
    found = re.fullmatch(
        r"https://rollcall\.example\.org(/ui/incident\?id=(.+)&.+)", link["href"]
    )
    expect(f"the link {link} is to an incident", bool(found))
    route, incident = found.groups()
    hubs = [
        f"http://{it['status']['podIP']}:8580" for it in items("pods", RELEASE, HUBS)
    ]
    for base in SERVICE, *hubs:
        until(f"{base}{route}", lambda it=base: browse(it + route)[0], 200)
        text = browse(base + route)[1]
        expect("the page names the service", str(UNLABELLED) in text)
        expect("it has a button", 'method="post"' in text, False)
    as_ingress = BROWSER | {"Host": "rollcall.example.org"}
    status, text = fetch(urllib.request.Request(f"{SERVICE}/ui/", None, as_ingress))
    expect(f"by the external name: {text[:200]}", status, 200)

    instance = f"id={UNLABELLED}.deployment"
    for button, form in (
        ("acknowledgement", f"id={incident}&by=me"),
        ("maintenance", f"{instance}&enable=true"),
        ("recheck", instance),
    ):
        status, text = browse(f"{SERVICE}/ui/{button}", form)
        expect(f"{button}: {text}", status == 401 and "lacks write" in text)
    for route in "/v1/kv/?keys", "/v1/agent/self", "/v1/agent/monitor", "/metrics":
        expect(route, status_of(SERVICE + route), 404)

    for pod in items("pods", RELEASE, HUBS):
        hub = "kubectl", f"--namespace={RELEASE}", "exec", pod["metadata"]["name"], "--"
        run(*hub, "/rollcall", "ack", incident, "--by=somebody")
    shown = f"{SERVICE}/ui/incident?id={incident}"
    until("what `ack` has done", lambda: "Acknowledged by somebody" in browse(shown)[1])


def relabelling():
    """a workload and a Namespace change teams in their outages, and nobody is paged again"""
    mark("deployments", LABELLED.namespace, LABELLED.name, labels={"team": "data"})
    mark("namespaces", "", BY_NAMESPACE.namespace, labels={"team": "shop"})
    throughout("the pagers", pagers, {it.owner: ["trigger"] for it in PAGING}, 45)


def ends():
    """each end reaches those who were told first; nobody has heard of another's outage, and development has rung nobody"""
    for it in ALL:
        mend(it.pod())
    for it in ALL:
        until(f"the end of {it}", lambda of=it: GREEN in str(headings(of)), seconds=200)
    wanted = {it.owner: ["trigger", "resolve"] for it in PAGING}
    until("the pagers", pagers, wanted, 120)
    # The new labels apply from now on.
    throughout("the pagers", pagers, wanted, 15)
    for owner in wanted:
        keys = {it["dedup_key"] for it in bodies(owner, "pager")}
        expect(f"the alerts of {owner}'s pager", len(keys), 1)
        for kind, workloads in ("chat", ALL), ("pager", PAGING):
            text = json.dumps(bodies(owner, kind))
            heard = [str(it) for it in ALL if str(it) in text]
            own = [str(it) for it in workloads if it.owner == owner]
            expect(f"what {owner}'s {kind} has heard of", heard, own)
    expect("development was critical", RED in str(headings(DEVELOPMENT)), False)


def teams():
    with listening(), ExitStack() as stack:
        if play(partial(install, stack)):
            step(mounts, outages, development, page, relabelling, ends, at_once=1)
