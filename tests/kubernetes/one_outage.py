"""A workload fails and recovers, before one agent and one hub. No step asserts a bound on time."""

import json
import time
from contextlib import ExitStack
from datetime import datetime

import lab
import objects
import targets
import told
from installs import await_text, output
from lab import WORK, api, expect, until
from simulation import HUB_LISTEN, Cluster

ACCOUNTS = AGENT, HUB = "rollcall", "rollcall-hub"
# As in crates/judge/src/workload/timing.rs: the seconds for which a pod must be ready to have served.
STEADY = 10

# A starved target must not time out, and a starved agent must not tell the chat of stale checks.
PROBE = {"periodSeconds": 1, "timeoutSeconds": 60}
CONFIG = {
    "alertmanagers": [targets.URL],
    "webhooks": [
        {
            "url": targets.URL + targets.CHAT,
            "format": "template",
            "template": told.TEMPLATE,
        }
    ],
    "scheduler": {"stale_after": 100},
    # The agent's own pod has the chart's short timeouts, and chart.py has a release without pods in `lost`.
    "kubernetes": {"exclude_namespaces": ["rollcall", "lost"]},
}

# `web` fails. `cart` never does, and has a Service that the hub hands to the agent.
WEB = objects.Workload("web", "shop", "10.96.128.1", False, [(0, 1)], PROBE)
CART = objects.Workload(
    *("cart", "shop", "10.96.128.2", True, [(0, 2)], PROBE),
    annotations={"rollcall.dev/interval": "2s", "rollcall.dev/timeout": "1m"},
)
CAUSE = (
    "the only pod does not serve",
    "the readiness probe of container web fails with status 503",
)


def received(receiver):
    posts = list(targets.posts)
    return [(json.loads(body), at) for to, body, at in posts if to == receiver]


def messages():
    return [message for message, _ in received(targets.CHAT) if not is_test(message)]


def is_test(message):
    return message["key"].startswith("test-")


def alerts(of_tests=False):
    """Each time that one was sent. An alert is repeated for as long as it fires."""
    batches = received(targets.ALERTS)
    each = [alert | {"at": at} for batch, at in batches for alert in batch]
    return [alert for alert in each if ("rollcall_test" in alert["labels"]) == of_tests]


def has_ended(alert):
    """One that fires is valid for further minutes."""
    return datetime.fromisoformat(alert["endsAt"]).timestamp() < alert["at"] + 60


def is_allowed(account, **request):
    user = f"system:serviceaccount:rollcall:{account}"
    review = {"spec": {"user": user, "resourceAttributes": request}}
    path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    return api("POST", path, review)["status"]["allowed"]


def await_roles():
    """The API server enforces roles and admission policies only a moment after it has stored them."""
    leases = {"group": "coordination.k8s.io", "resource": "leases"}
    for account in ACCOUNTS:
        for request in {"resource": "pods"}, leases | {"namespace": "rollcall"}:
            until(
                f"{account} may watch {request}",
                lambda who=account, it=request: is_allowed(who, verb="watch", **it),
            )


def await_policy():
    # The audit log leaves out what the administrator does in another's name.
    agent = "kubectl", f"--as=system:serviceaccount:rollcall:{AGENT}"
    patch = "patch", "lease", HUB, "--namespace=rollcall", "--dry-run=server"
    change = '--patch={"spec": {"holderIdentity": "me"}}'
    refusal = "only the Lease of its own node"
    await_text("the policy's refusal", lambda: output(*agent, *patch, change), refusal)


def passing():
    """The hub's instances that pass."""
    status, text = lab.fetch(f"http://{HUB_LISTEN['http']}/v1/health/state/passing")
    expect("the hub's answer", status, 200)
    return {check["ServiceID"] for check in json.loads(text)}


class Scene(ExitStack):
    def __init__(self, binary):
        super().__init__()
        self.binary = binary

    def steps(self):
        """Each needs those before it."""
        return self.start, self.healthy, self.fails, self.tests, self.recovers, self.ends

    def start(self):
        """helm install; the hub and the agent get ready with the chart's configuration and accounts"""
        targets.start()
        self.callback(
            lambda: (WORK / "told.json").write_text(json.dumps(targets.posts, indent=2))
        )
        cluster = Cluster(self.binary, 1, [WEB, CART], CONFIG)
        self.node = cluster.node
        served = time.monotonic() + STEADY + 1
        self.hub, self.agent = map(self.enter_context, (cluster.hub, cluster.agent))
        await_roles()
        await_policy()
        # A new workload that has not served yet would page only after its allowance.
        time.sleep(max(0, served - time.monotonic()))
        self.hub.start("hub", lab.hub_token())
        until("the hub leads", lambda: "rollcall_hub_leader 1" in self.hub.series())
        until("the agent's work", lambda: list(cluster.node.targets), [CART.service])
        self.agent.start(cluster.node.name, cluster.node.token)

    def await_probes(self):
        """Until the agent finds both pods and the Service passing, and the hub agrees."""
        states = "rollcall_targets", 'state="passing"'
        until("the agent's passing targets", lambda: self.agent.total(*states), 3)
        wanted = {WEB.deployment, CART.deployment, CART.service}
        until("what does not pass at the hub", lambda: wanted - passing(), set())

    def healthy(self):
        """while the workloads are healthy, nobody is told"""
        self.await_probes()
        expect("notifications", messages() + alerts(), [])

    def fails(self):
        """a pod that stays ready answers 503: a message and a page that name its workload and the cause"""
        targets.failing.add(objects.address(*WEB.places[0]))
        message, *_ = until("a message", messages)
        expect("its event", message["event"], "opened")
        words = "web.shop is down", *CAUSE
        told.says("the message", f"{message['title']} {message['text']}", words)
        page, *_ = until("a page", alerts)
        wanted = {
            "alertname": told.PAGE,
            "severity": "critical",
            "service_name": "web.shop",
            "namespace": "shop",
            "check": "available",
        }
        expect("its labels", {it: page["labels"].get(it) for it in wanted}, wanted)
        told.says("the page", " ".join(page["annotations"].values()), CAUSE)

    def tests(self):
        """the hub names the receivers of a workload, and its test page has the labels of the real one"""
        address = f"--http-addr={HUB_LISTEN['http']}"
        explained = lab.run(self.binary, "explain", "web.shop", address)
        told.says("explain", explained, ["go to webhook 1 (template) and Alertmanager"])
        lab.run(self.binary, "notify", "test", "web.shop", address)
        events = [it["event"] for it, _ in received(targets.CHAT) if is_test(it)]
        expect("the test in the chat", events, ["opened", "ended"])
        (test,) = alerts(of_tests=True)
        own = {"rollcall_test": test["labels"]["rollcall_test"]}
        expect("its labels", test["labels"], alerts()[0]["labels"] | own)

    def recovers(self):
        """the pod recovers: the chat and Alertmanager are told of the end"""
        expect("ends before the recovery", [it for it in alerts() if has_ended(it)], [])
        expect("messages before the recovery", len(messages()), 1)
        targets.failing.clear()
        until("the end in the chat", lambda: len(messages()) > 1)
        # The hub holds it for 90 s, in case the workload fails again.
        until("the end of the page", lambda: any(map(has_ended, alerts())))
        self.await_probes()

    def ends(self):
        """both daemons stop cleanly, and have told of one outage, once"""
        self.agent.stop()
        self.hub.stop()
        expect("the chat", [it["event"] for it in messages()], ["opened", "ended"])
        expect("its incidents", len({it["key"] for it in messages()}), 1)
        pages = {frozenset(it["labels"].items()) for it in alerts()}
        expect(f"different alerts in {pages}", len(pages), 1)
        states = list(map(has_ended, alerts()))
        expect("whether each sending is an end", states, sorted(states))


def audit():
    """the API server has refused no request of the agent or the hub"""
    # Not refusals: an absent kind, a conflict, an old version, and a cache that is still filling.
    refusals = set(range(400, 500)) - {404, 409, 410, 429}
    for account, write in (AGENT, "patch"), (HUB, "update"):
        requests = {
            (it["verb"], it["requestURI"], it["responseStatus"]["code"])
            for it in lab.requests_of(account)
        }
        refused = {it for it in requests if it[2] in refusals}
        expect(f"refused requests of {account}", refused, set())
        verbs = {verb for verb, _, _ in requests}
        expect(f"what the log lacks of {account}", {"watch", write} - verbs, set())
