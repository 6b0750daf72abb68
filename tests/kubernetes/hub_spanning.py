"""The hub's scenes in which one outage spans workloads. Each must ring once, at a pager and in Alertmanager."""

import time
from urllib.parse import quote

import monitoring
import told
from hub_nodes import await_node, cut, on
from hub_reports import (
    PASSWORD,
    PROBED,
    await_clients,
    await_probes,
    client,
    mortal,
)
from hub_workloads import deploy, remove, serving
from lab import api, expect, path, until
from told import NODE, PAGE
from workloads import (
    annotated,
    container,
    create_service,
    fail,
    mend,
    name_of,
    ready_pods,
)

# The seconds after its page within which an update must name the root, with a few for a busy machine.
UPDATE = 65


def rings_once(began, root):
    """Asserts that one page has rung since then, and that it has named the root in time."""

    def triggers():
        own = (it for it in told.pager if it["at"] > began)
        return [it for it in own if it["event_action"] == "trigger"]

    def naming():
        return [it for it in triggers() if root in it["payload"]["summary"]]

    named, *_ = until(f"{root} at the pager", naming, seconds=120)
    print(f"the pager got: {[it['payload']['summary'] for it in triggers()]}")
    expect("pages of the pager", len({it["dedup_key"] for it in triggers()}), 1)
    expect("the root is late", named["at"] - triggers()[0]["at"] > UPDATE, False)
    for release in told.releases:
        own = (it for it in monitoring.messages if it["release"] == release)
        pages = (it for it in own if it["at"] > began and it["receiver"] != "deadman")
        groups = {tuple(it["groupLabels"].items()) for it in pages}
        expect(f"pages of {release}: {groups}", len(groups), 1)


def database_node():
    """a node dies with a database on it, and an API that names the database fails first: one page, which names the node"""
    serving("span-db", kind="statefulsets", spec={"nodeName": "node3"})
    create_service("shop", "span-db")
    client("span-api", "span-db", [("DB_HOST", "span-db")], spec=on("node1"))
    await_clients("span-api")
    # The chat of another scene hears of that node.
    told.due_events["lost-node"] = ["opened", "ended"]
    began = time.time()
    with cut("node3"):
        told.alert(PAGE, "span-api.shop")
        told.alert(PAGE, "span-db.shop", "node node3 is lost")
        told.alert(NODE, "node3.node")
        rings_once(began, "node3")
    await_node("node3")
    ready_pods("shop", "span-db")
    ready_pods("shop", "span-api")
    told.all_ends()
    remove("span-api")
    remove("span-db", "statefulsets")
    remove("span-db", "services")


def ingress_controller():
    """the controller of three Ingresses crashes: one page, for the controller"""
    kill = mortal("span-controller")
    serving("span-site")
    create_service("shop", "span-site")
    names = "span-blog", "span-maps", "span-pay"
    backend = {"service": {"name": "span-site", "port": {"number": 80}}}
    for name in names:
        target = "span-controller.shop.svc.cluster.local"
        alias = {"type": "ExternalName", "externalName": target}
        api("POST", path("services", "shop"), {"metadata": {"name": name}, "spec": alias})
        rules = [{"host": f"{name}.shop.svc.cluster.local"}]
        ingress = {"metadata": {"name": name, "annotations": annotated(PROBED)}}
        ingress["spec"] = {"defaultBackend": backend, "rules": rules}
        api("POST", path("ingresses", "shop"), ingress)
    await_probes(*((f"{name}.shop.ing", 2) for name in names))
    began = time.time()
    kill()
    told.alert(PAGE, "span-controller.shop", "crash loop")
    rings_once(began, "span-controller.shop is down")
    until("the Ingresses in the page", lambda: "span-pay.shop.ing" in str(told.pager[-1]))
    for name in names:
        remove(name, "ingresses")
        remove(name, "services")
    for name in "span-controller", "span-site":
        remove(name, "services")
        remove(name)
    told.all_ends()


def managed_database():
    """four workloads that name a host outside the cluster fail one by one: one page, which names only the host"""
    host, names = "db.example.org", [f"span-client-{it}" for it in "abcd"]
    url = {"name": "DATABASE_URL", "value": f"postgres://app:{PASSWORD}@{host}/orders"}
    for name in names:
        deploy(name, env=[*container()["env"], url])
    await_clients(*names)
    pods = [pod for name in names for pod in ready_pods("shop", name)]
    began = time.time()
    for pod in pods:
        fail(pod)
        time.sleep(5)
    for name in names:
        told.alert(PAGE, f"{name}.shop")
    rings_once(began, host)
    said = str([told.pager, monitoring.messages])
    expect("more of the URL", [it for it in (PASSWORD, "/orders") if it in said], [])
    for pod in pods:
        mend(pod)
    told.all_ends()
    for name in names:
        remove(name)


def evicted_database():
    """a database is evicted and takes 20 s to start, and its client fails meanwhile: nobody is told"""
    (pod,) = serving("span-evicted", start=20)
    create_service("shop", "span-evicted")
    client("span-user", "span-evicted", [("DB_HOST", "span-evicted")])
    await_clients("span-user")
    before = len(told.pager)
    eviction = {"kind": "Eviction", "metadata": {"name": name_of(pod)}}
    eviction["apiVersion"] = "policy/v1"
    api("POST", f"{path('pods', 'shop', name_of(pod))}/eviction", eviction)
    unready = 'rollcall_targets{service_name="span-user.shop",state="critical"}'
    until("the client fails", lambda: monitoring.total(unready), 1)
    ready_pods("shop", "span-evicted")
    ready_pods("shop", "span-user")
    time.sleep(15)
    expect("the pager", told.pager[before:], [])
    remove("span-user")
    remove("span-evicted", "services")
    remove("span-evicted")


def invalid_annotations():
    """an invalid annotation on a Deployment or a Namespace gets an Event"""
    deploy("span-misspelt", 0)
    places = {
        "Deployment": path("deployments", "shop", "span-misspelt"),
        "Namespace": path("namespaces", name="shop"),
    }
    for kind, place in places.items():
        selector = quote(f"involvedObject.kind={kind},reason=InvalidAnnotation")
        events = f"{path('events', 'shop')}?fieldSelector={selector}"
        api("PATCH", place, {"metadata": {"annotations": annotated({"severity": "low"})}})
        event, *_ = until(f"the {kind}'s Event", lambda it=events: api("GET", it)["items"])
        told.says("the Event", event["message"], ["expected warning or critical"])
        api("PATCH", place, {"metadata": {"annotations": annotated({"severity": None})}})
    remove("span-misspelt")


SCENES = (
    invalid_annotations,
    evicted_database,
    managed_database,
    ingress_controller,
    database_node,
)
