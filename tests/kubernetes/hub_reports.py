"""The hub's scenes in which the agents' reports matter."""

import base64
import gzip
import json
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from functools import cache

import lab
import monitoring
import told
from harness import Response, StandIn
from harness.certificates import Authority, Site
from hub_workloads import (
    RECREATE,
    change,
    change_container,
    deploy,
    hub,
    paged,
    program,
    remove,
    serving,
)
from lab import (
    CLUSTER,
    agent_token,
    agents,
    api,
    await_rollout,
    call,
    expect,
    fetch,
    items,
    path,
    run,
    throughout,
    until,
)
from outages import PARTITION
from told import DIRECT, PAGE
from workloads import (
    SERVER,
    annotated,
    container,
    create_service,
    fail,
    http_probe,
    mend,
    page,
    ready_pods,
)

REPORT, WORK = "rollcall.dev/report", "rollcall.dev/work"
NOTICES = "rollcall.dev/notices"
PROBED = {"probe": "true"}
DEEP = {"probe.http.deep": ":http/deep"}
PASSWORD = "hunter2"

# The further chats of scenes with several outages.
CHATS = "named-redis", "named-cart", "named-search"


def reports(key=REPORT):
    """By the name of the Lease."""
    leases = items("leases", DIRECT, "rollcall.dev/hub")
    found = {it["metadata"]["name"]: it["metadata"].get("annotations") for it in leases}
    return {name: it[key] for name, it in found.items() if it and key in it}


def await_probes(*services):
    """Until each has passed for all agents that are to probe it."""
    for service, count in services:
        passing = f'sum(rollcall_targets{{service_name="{service}",state="passing"}})'
        until(f"probes of {service}", lambda it=passing: monitoring.total(it), count)


def expose(name):
    """There is no ingress controller, so the host is a name that leads to the Service."""
    create_service("shop", name, PROBED)
    backend = {"service": {"name": name, "port": {"number": 80}}}
    paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
    rule = {"host": f"{name}.shop.svc.cluster.local", "http": {"paths": paths}}
    metadata = {"name": name, "annotations": annotated(PROBED)}
    body = {"metadata": metadata, "spec": {"rules": [rule]}}
    api("POST", path("ingresses", "shop"), body)
    await_probes((f"{name}.shop.svc", 2), (f"{name}.shop.ing", 2))


def withdraw(name):
    for kind in "ingresses", "services", "deployments":
        remove(name, kind)


def restart(kind, name):
    for release in told.releases:
        run("kubectl", f"--namespace={release}", "rollout", "restart", f"{kind}/{name}")
    for release in told.releases:
        await_rollout(kind, release, name)


def restart_agents():
    restart("daemonset", "rollcall")


def behind_service():
    """a workload behind a probed Service and Ingress fails: the workload's page, and one incident"""
    name = "behind-service"
    pods = serving(name, 2)
    expose(name)
    for pod in pods:
        fail(pod)
    paged(name, "readiness probe of container web")
    told.followers[name] = f"{name}.shop.ing", f"{name}.shop.svc"
    followers = f"{name}.shop.ing and {name}.shop.svc depend on it"
    until("the incident", lambda: followers in hub("incidents", "--json"))
    for pod in pods:
        mend(pod)


def service_alone():
    """a Service leads to the wrong port, and its pods serve: one page, for the Service and not its Ingress"""
    name = "service-alone"
    serving(name)
    expose(name)

    def lead_to(port):
        ports = [{"port": 80, "targetPort": port}]
        api("PATCH", path("services", "shop", name), {"spec": {"ports": ports}})

    lead_to(9)
    told.alert(PAGE, f"{name}.shop.svc", "connection refused", "pods behind it serve")
    why = "the check http fails (connection refused); pods behind it serve"
    told.message(name, f"{name}.shop.svc is down: {why}")
    time.sleep(40)
    lead_to("http")


def selector():
    """a Service without annotations gets a wrong selector, and its pods serve: one page"""
    name = "selector"
    create_service("shop", name)
    serving(name)
    service = path("services", "shop", name)
    api("PATCH", service, {"spec": {"selector": {"typo": "yes"}}})
    told.alert(PAGE, f"{name}.shop.svc", "no endpoints")
    told.message(name, f"{name}.shop.svc is down", f"the pods of {name}.shop")
    api("PATCH", service, {"spec": {"selector": {"typo": None}}})


class External:
    """A server outside the cluster."""

    status = 200


@cache
def external_service():
    """Its entry in the chart's `config`."""
    server = StandIn(host=lab.ADDRESS, get=lambda _: Response(External.status))
    url = f"http://{lab.ADDRESS}:{server.port}/"
    return {"name": "configured", "checks": [{"http": url}]}


def configured():
    """a service of the chart's `config` answers 503: one page, from the hub"""
    name = "configured"
    await_probes((name, 2))
    External.status = 503
    try:
        alert = told.alert(PAGE, name, "status 503")
        expect("the check", alert["labels"]["check"], "available")
        first = told.message(name, f"{name} is down", "503")
        told.says("the sender", first["node"], ["rollcall-hub-"])
    finally:
        External.status = 200


def rollout():
    """a rolling update and a slow Recreate behind a probed Service and Ingress"""
    name = "rollout"
    serving(name, 2, annotations=DEEP, readinessProbe=http_probe(10))
    expose(name)
    change_container(name, env=[{"name": "START", "value": "5"}])
    await_rollout("deployment", "shop", name)
    change(name, strategy=RECREATE | {"rollingUpdate": None})
    change_container(name, env=[{"name": "START", "value": "25"}])
    await_rollout("deployment", "shop", name)


def new_image():
    """the pods of a new image fail an annotated check: a page that names both images"""
    name, image = "new-image", container()["image"]
    serving(name, strategy=RECREATE, annotations=DEEP)
    for node in "node1", "node2", "node3":
        tag = "ctr", "--namespace=k8s.io", "images", "tag", image, f"{image}2"
        run(CLUSTER, "exec", node, *tag)
    change_container(name, image=f"{image}2")
    await_rollout("deployment", "shop", name)
    (pod,) = ready_pods("shop", name)
    time.sleep(15)
    fail(pod, "deep")
    paged(name, "the check deep fails", f"image {image}2 replaced {image} ")
    mend(pod, "deep")


def client(name, server, env=(), **more):
    """It is ready for as long as it reaches the Service `server`. kubelet adds its address."""
    address = f"${server.upper().replace('-', '_')}_SERVICE_HOST"
    check = f"timeout 3 wget -q -O /dev/null http://{address}/"
    loop = f"while sleep 2; do {check} && echo ok >/www/healthz || rm -f /www/healthz; done &"
    env = [*container()["env"], *({"name": key, "value": it} for key, it in env)]
    command = ["sh", "-c", f"{loop}\n{SERVER}"]
    deploy(name, command=command, env=env, **more)


def await_clients(*names):
    """Until they have served for long enough to count."""
    pods = [pod for name in names for pod in ready_pods("shop", name)]
    time.sleep(12)
    for pod in pods:
        until("a client that reaches its server", page(pod, "healthz").exists)
    await_probes(*((f"{name}.shop", 1) for name in names))


def mortal(name):
    """A server behind a Service. Once the returned function is called, it ends whenever it is started."""
    script = (
        "echo ok >/www/index.html; [ -e /www/dead ] || httpd -p $PORT -h /www\n"
        "until [ -e /www/dead ]; do sleep 1; done; exit 1"
    )
    probe = {"tcpSocket": {"port": "http"}, "periodSeconds": 2}
    deploy(name, **program(script) | {"readinessProbe": probe})
    create_service("shop", name)
    (pod,) = ready_pods("shop", name)
    return page(pod, "dead").touch


def named():
    """Redis dies, and two workloads whose env names it follow: one page, with the variable but no value"""
    kill = mortal("named-redis")
    clients = {
        "named-cart": ("REDIS_URL", f"redis://:{PASSWORD}@named-redis:80/0"),
        "named-search": ("CACHE_HOST", "named-redis.shop.svc.cluster.local"),
    }
    for name, variable in clients.items():
        client(name, "named-redis", [variable])
    await_clients(*clients)
    kill()
    for name, (variable, _) in clients.items():
        paged(name, f"its {variable} names named-redis.shop, which went down")
    paged("named-redis", "crash loop")
    for release in told.releases:
        pages = (told.history(release, (PAGE, f"{it}.shop"))[0] for it in CHATS)
        expect("pages", len({it["labels"]["incident"] for it in pages}), 1)
    state = api("GET", path("configmaps", DIRECT, "rollcall-hub-state"))
    said = [monitoring.messages, told.chats, reports(), hub("incidents", "--json")]
    said.append(told.unpack(state))
    for value in PASSWORD, "redis://", clients["named-search"][1]:
        expect(f"{value} appears", value in json.dumps(said), False)
    for name in *clients, "named-redis":
        remove(name)


def declared():
    """a workload follows its declared dependency into one page; a misspelt one is reported"""
    (pod,) = serving("declared-db", spec={"nodeName": "node1"})
    create_service("shop", "declared-db")
    client("declared-app", "declared-db", annotations={"depends-on": "declared-db"})
    deploy("declared-typo", annotations={"depends-on": "declared-bd"})
    await_clients("declared-app")
    problem = (
        "declared-typo.shop depends on declared-bd.shop, which is no known service"
    )
    until("the problem", lambda: problem in hub("incidents", "--json"))
    fail(pod)
    paged("declared-db", chat="declared")
    told.followers["declared"] = ("declared-app.shop",)
    follower = "declared-app.shop depends on it"
    until("the incident", lambda: follower in hub("incidents", "--json"))
    time.sleep(30)
    mend(pod)


@cache
def authority():
    """The one that all agents trust."""
    return Authority(lab.WORK)


def expose_site(name, host, port):
    """An Ingress with TLS, whose host is a Service that leads to a port of the lab."""
    spec = {"ports": [{"name": "https", "port": 443}]}
    api("POST", path("services", "shop"), {"metadata": {"name": name}, "spec": spec})
    endpoints = {
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [lab.ADDRESS], "conditions": {"ready": True}}],
        "ports": [{"name": "https", "port": port}],
    }
    api("POST", path("endpointslices", "shop"), endpoints)
    metadata = {"name": name, "annotations": annotated(PROBED)}
    spec = {"rules": [{"host": host}], "tls": [{"hosts": [host]}]}
    api("POST", path("ingresses", "shop"), {"metadata": metadata, "spec": spec})
    await_probes((f"{name}.shop.ing", 2))


def certificate():
    """two agents see a certificate with five days left: one message from the hub, and one after its renewal"""
    name, host = "certificate", "certificate.shop.svc.cluster.local"
    service = f"{name}.shop.ing"
    with Site(authority(), timedelta(days=5), f"DNS:{host}", lab.ADDRESS) as site:
        expose_site(name, host, site.port)
        told.due_direct.add(("RollcallCertificateExpiry", service))
        until("Leases with a notice", lambda: len(reports(NOTICES)), 2)
        first = told.message(
            name,
            f"the certificate of {service} expires in 5 days",
            f"It is valid until {site.expiry:%H:%M UTC on %Y-%m-%d}",
            f"It is served at {host}:443",
        )
        throughout("messages", lambda: len(told.chat(name)), 1, 30)
        site.renew()
        # Agents keep a notice for five minutes, in case its target has only moved.
        until("its end", lambda: len(told.chat(name)), 2, 480)
        end = told.chat(name)[1]
        title = f"Resolved: no check sees the old certificate of {service} any more"
        expect("its end", (end["title"], end["key"]), (title, first["key"]))
        for each in first, end:
            told.says("the sender", each["node"], ["rollcall-hub-"])
        expect("notices", reports(NOTICES), {})
        for kind in "ingresses", "services":
            remove(name, kind)


def rejected():
    """The counts of a hub, by reason."""
    hub_pod, *_ = items("pods", DIRECT, "app.kubernetes.io/name=rollcall-hub")
    _, text = fetch(f"http://{hub_pod['status']['podIP']}:9850/metrics")
    lines = (it for it in text.splitlines() if it.startswith("rollcall_hub_reports_r"))
    return {it.split('"')[1]: float(it.split()[-1]) for it in lines}


def forged():
    """an agent's token changes no other Lease, and what it may not report changes no verdict and is counted"""
    (pod,) = serving("forged", spec={"nodeName": "node2"})
    until("reports of a healthy cluster", reports, {}, 90)
    tokens = {node: agent_token(agent) for node, agent in agents().items()}

    def patch(node, lease, body):
        return call("PATCH", path("leases", DIRECT, lease), body, tokens[node])

    def report(text):
        return {"metadata": {"annotations": {REPORT: text}}}

    only_two = f"only the annotations {REPORT} and {NOTICES}"
    notice = {"metadata": {"annotations": {NOTICES: "[]"}}}
    for lease, body, why in [
        ("node-node2", notice, "only the Lease of its own node"),
        ("node-node2", report("{}"), "only the Lease of its own node"),
        ("rollcall-hub", report("{}"), "only the Lease of its own node"),
        ("node-node1", {"spec": {"holderIdentity": "me"}}, only_two),
        ("node-node1", {"metadata": {"labels": None}}, only_two),
        ("node-node1", {"metadata": {"annotations": {WORK: ""}}}, only_two),
        ("node-node1", {"metadata": {"annotations": {"a": "b"}}}, only_two),
    ]:
        status, text = patch("node1", lease, body)
        expect(f"{lease} {body} is refused: {text}", status == 403 and why in text)

    def claim(uid=pod["metadata"]["uid"], age=0):
        at = int((time.time() - age) * 1000)
        entry = {"uid": uid, "check": "web", "since": at, "reason": "status"}
        return json.dumps({"at": at, "critical": [entry | {"has_passed": True}]})

    def status():
        return "forged.shop" in hub("ls", "--status=passing")

    for reason, node, text in [
        ("foreign", "node1", claim()),
        ("unknown", "node2", claim(uid="no-such-pod")),
        ("old", "node2", claim(age=200)),
        ("malformed", "node2", claim()[:-1]),
        ("oversized", "node2", claim() + " " * 140_000),
    ]:
        before = rejected()[reason]
        answer = patch(node, f"node-{node}", report(text))
        expect(f"its own Lease: {answer[1][:300]}", answer[0], 200)
        until(f"{reason} reports", lambda it=reason: rejected()[it], before + 1)
        throughout("the workload passes", status, True, 2)
    for node in tokens:
        patch(node, f"node-{node}", report(None))
    remove("forged")


def restarted_agents():
    """an annotated check fails on all pods, which stay ready, and all agents are restarted: one page"""
    name = "restarted-agents"
    pods = serving(name, 3, annotations=DEEP)
    await_probes((f"{name}.shop", 6))
    for pod in pods:
        fail(pod, "deep")
    paged(name, "the check deep fails with status 404")
    restart_agents()
    throughout("messages", lambda: len(told.chat(name)), 1, 60)
    ready_pods("shop", name, 3)
    for pod in pods:
        mend(pod, "deep")
    until("its end", lambda: len(told.chat(name)), 2)
    remove(name)


def shares():
    """The work in each Lease, without the peers."""
    leases = items("leases", DIRECT, "rollcall.dev/hub")
    return {
        it["metadata"]["name"]: work_of(it["metadata"]) | {"peers": None}
        for it in leases
    }


def work_of(metadata):
    packed = base64.b64decode(metadata["annotations"][WORK])
    return json.loads(gzip.decompress(packed))


def quiet():
    """a healthy cluster writes nothing; a restart of all agents writes no report, and moves no share"""
    serving("quiet", 3, annotations=DEEP)
    expose("quiet")
    until("reports", reports, {})

    def versions():
        leases = items("leases", DIRECT, "rollcall.dev/hub")
        return {
            it["metadata"]["name"]: it["metadata"]["resourceVersion"] for it in leases
        }

    before = shares()
    expect("the Leases", sorted(before), [f"node-node{nth}" for nth in (1, 2, 3)])
    with ThreadPoolExecutor() as pool:
        restarting = pool.submit(restart_agents)
        while not restarting.done():
            throughout("the Leases", lambda: (shares(), reports()), (before, {}), 1)
        restarting.result()
    throughout("the Leases", versions, versions(), 70)
    withdraw("quiet")


def answering_503(name, replicas, body=""):
    """Its pods answer 503 once they are made to fail."""
    status = "[ -e ../healthz ] || echo 'Status: 503 Unavailable'"
    cgi = f'mkdir /www/cgi-bin; echo "#!/bin/sh\n{status}\necho; cat ../body" >/www/cgi-bin/up'
    cgi += f"; echo '{body}' >/www/body"
    command = ["sh", "-c", f"{cgi}; chmod +x /www/cgi-bin/up\n{SERVER}"]
    probe = {"httpGet": {"path": "/cgi-bin/up", "port": "http"}}
    pods = serving(name, replicas, command=command, readinessProbe=probe)
    await_probes((f"{name}.shop", replicas))
    return pods


def all_503():
    """with a period of 10 s, a Deployment whose pods all answer 503 reaches Alertmanager within 15 s"""
    name = "all-503"
    health = {"status": "DOWN", "components": {"redis": {"status": "DOWN"}}}
    pods = answering_503(name, 2, json.dumps(health))
    began = time.time()
    for pod in pods:
        fail(pod)
    alerts = f"http://{monitoring.ALERTMANAGER}/api/v2/alerts"
    until("the alert", lambda: f"{name}.shop" in fetch(alerts)[1])
    took = time.time() - began
    print(f"seconds to Alertmanager: {took:.1f}")
    paged(name, "fails with status 503", 'a failing component: "redis"')
    expect(f"{took:.1f} s are at most 15", took <= 15)
    for pod in pods:
        mend(pod)
    until("its end", lambda: len(told.chat(name)), 2)
    remove(name)


def partition():
    """a node is cut from the others, but not from the API server: only that node's page"""
    names = [f"partition-{letter}" for letter in "abcd"]
    for name in names:
        deploy(name, spec={"nodeName": "node1"})
        ready_pods("shop", name)
        expose(name)
    run(CLUSTER, "exec", "node3", "nft", "-f", "-", stdin=PARTITION)
    try:
        until("a report of the node", lambda: "node-node3" in reports())
        alert = told.alert("RollcallNodeUnreachable", None)
        expect("the node", alert["labels"]["node"], "node3")
        time.sleep(30)
    finally:
        run(CLUSTER, "exec", "node3", "nft", "delete", "table", "ip", "partition")
    until("reports", reports, {})
    for name in names:
        withdraw(name)


def forbidden():
    """routes that are to be probed, but that the hub may not list: a ticket"""
    role = "/apis/rbac.authorization.k8s.io/v1/clusterroles/rollcall-hub"
    rules = api("GET", role)["rules"]
    fewer = [it for it in rules if "httproutes" not in it["resources"]]
    for granted in fewer, rules:
        api("PATCH", role, {"rules": granted})
        restart("deployment", "rollcall-hub")
        told.alert("RollcallKubernetesForbidden", None, "httproutes")
    told.held_until = time.time() + 5 * 60


def scale_hubs(replicas):
    for release in told.releases:
        hubs = path("deployments", release, "rollcall-hub")
        api("PATCH", hubs, {"spec": {"replicas": replicas}})


def no_hub():
    """without a hub, new agents go on with their work, and a workload that answers 503 raises the agents' own alerts"""
    name, other = "no-hub", "no-hub-other"
    (pod,) = answering_503(name, 1)
    serving(other)
    expose(other)
    scale_hubs(0)
    try:
        told.alert("RollcallHubAbsent", None)
        restart_agents()
        await_probes((f"{name}.shop", 1), (f"{other}.shop.svc", 2))
        fail(pod)
        node = pod["spec"]["nodeName"]
        told.message(name, f"{name}.shop is down on {node}: 503 Service Unavailable")
        alert = told.alert(PAGE, f"{name}.shop")
        expect("the check", alert["labels"]["check"], "web")
        direct = {"alertname": "RollcallTargetDown", "service_name": f"{name}.shop"}
        until("the agent's ticket is muted", lambda: monitoring.inhibited(**direct))
        mend(pod)
        ready_pods("shop", name)
        until("its end", lambda: len(told.chat(name)), 2)
    finally:
        scale_hubs(2)
    for release in told.releases:
        await_rollout("deployment", release, "rollcall-hub")
    remove(name)
    withdraw(other)


SHORT = behind_service, named
TARGETS = service_alone, selector, configured
SIDE_BY_SIDE = certificate, rollout, *TARGETS, new_image, declared, *SHORT
ALONE = forged, all_503, quiet, restarted_agents, partition, forbidden, no_hub
