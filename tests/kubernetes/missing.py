"""The hub's objects are missing, and then the hub itself. No step asserts a bound on time."""

import json

import lab
import objects
import targets
import told
import yaml
from lab import api, expect, path, until
from one_outage import (
    AGENT,
    CART,
    CONFIG,
    HUB,
    WEB,
    alerts,
    await_policy,
    await_roles,
    has_ended,
    messages,
)

LEASE = path("leases", "rollcall", HUB)
STATE = path("configmaps", "rollcall", f"{HUB}-state")
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def find(where):
    """The object, which is empty if it is missing."""
    status, text = lab.call("GET", where)
    return json.loads(text) if status == 200 else {}


def holder():
    return find(LEASE).get("spec", {}).get("holderIdentity")


def remembers(service):
    """Whether the hub's ConfigMap would tell a successor that this outage has been sent."""
    state = find(STATE)
    files = json.loads(told.unpack(state))["files"] if "binaryData" in state else {}
    return service in json.dumps(files)


def apply(*options):
    """Applies the chart as Argo CD does."""
    kept = [it for it in lab.rendered(config=CONFIG) if it["kind"] != "Lease"]
    stdin = yaml.safe_dump_all(kept)
    lab.run("kubectl", "apply", *options, "--filename=-", stdin=stdin)


def outage_pages(workload):
    name = f"{workload.name}.{workload.namespace}"
    page = {"alertname": told.PAGE, "severity": "critical", "service_name": name}
    targets.failing.add(objects.address(*workload.places[0]))
    until(
        f"a page for {name}",
        lambda: any(page.items() <= it["labels"].items() for it in alerts()),
    )
    until(f"a message about {name}", lambda: targets.told(targets.CHAT, name))
    until(f"{name} in the hub's state", lambda: remembers(name))


def hub_ids():
    """By these a hub knows which alerts it may end."""
    return {it["annotations"]["hub_id"] for it in alerts()}


def services():
    """The status of each Service that the agent probes."""
    status, text = lab.fetch("http://127.0.0.1:8500/v1/health/state/any")
    expect("the agent's answer", status, 200)
    checks = (it for it in json.loads(text) if it["ServiceID"].endswith(".svc"))
    return {it["ServiceID"]: it["Status"] for it in checks}


def has_asked_for(where):
    return any(it["requestURI"].startswith(where) for it in lab.requests_of(AGENT))


class Sequel:
    """Goes on with the node, the workloads and the stopped daemons of one_outage.Scene."""

    def __init__(self, scene):
        self.scene = scene

    def steps(self):
        """Each needs those before it."""
        return self.without_leases, self.deleted, self.synced, self.without_hub

    def without_leases(self):
        """the chart is applied without its Leases, as by Argo CD: the hub creates its own, and an outage pages"""
        scene, node = self.scene, self.scene.node
        lab.run("helm", "uninstall", "rollcall", "--namespace=rollcall")
        api("DELETE", path("leases", "rollcall"))
        expect("what is left of the release", find(LEASE) | find(STATE), {})
        first_hub = hub_ids()
        targets.posts.clear()

        apply()
        await_roles()
        scene.hub.start("hub", lab.hub_token())
        until("the holder of the Lease", holder, "hub")
        await_policy()
        until("the node's Lease", lambda: find(path("leases", "rollcall", node.lease)))
        scene.agent.start(node.name, lab.agent_token(node.pod))
        scene.healthy()
        outage_pages(WEB)
        expect("the hub_id of the new installation's alerts", hub_ids(), first_hub)

    def deleted(self):
        """a running hub's Lease and ConfigMap are deleted: both come back, and only a new outage is told"""
        before = {it: find(it)["metadata"] for it in (LEASE, STATE)}
        for each in before:
            api("DELETE", each)
        until("the holder of the new Lease", holder, "hub")
        until("the open outage in the new ConfigMap", lambda: remembers("web.shop"))
        for each, old in before.items():
            # With this one, the next step's server-side apply would remove the state.
            old.get("annotations", {}).pop(LAST_APPLIED, None)
            for key in "labels", "annotations":
                new = find(each)["metadata"].get(key, {})
                lost = old.get(key, {}).items() - new.items()
                expect(f"the {key} that {each} has lost", lost, set())

        outage_pages(CART)
        expect("the chat", [it["event"] for it in messages()], ["opened", "opened"])
        expect("messages about web", targets.told(targets.CHAT, "web.shop"), 1)
        pages = {(frozenset(it["labels"].items()), it["startsAt"]) for it in alerts()}
        expect(f"different alerts in {pages}", len(pages), 2)
        expect("ends", [it for it in alerts() if has_ended(it)], [])

    def synced(self):
        """applying the chart again, on the client's side or the server's, keeps the hub's state"""
        # The next step needs a second Service, which only a running hub hands out.
        annotations = CART.annotations | {"rollcall.dev/probe": "true"}
        change = {"metadata": {"annotations": annotations}}
        api("PATCH", path("services", "shop", WEB.name), change)
        both = dict.fromkeys((WEB.service, CART.service), "passing")
        until("the agent's Services", services, both)

        self.scene.hub.stop()
        state = find(STATE)["binaryData"]
        for options in (), ("--server-side", "--force-conflicts"):
            apply(*options)
            expect(f"it stays with {options}", find(STATE).get("binaryData") == state)

    def without_hub(self):
        """while no hub runs, the agent drops a failing Service that was deleted, and keeps one that exists"""
        targets.failing.clear()
        api("DELETE", path("services", "shop", WEB.name))
        targets.failing.update((WEB.cluster_ip, CART.cluster_ip))
        kept = {CART.service: "critical"}
        until("the agent's Services", services, kept)
        cart = path("services", "shop", CART.name)
        until("the agent's request for the other", lambda: has_asked_for(cart))
        lab.throughout("the agent's Services", services, kept, 2)
        self.scene.agent.stop()
