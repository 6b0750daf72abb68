"""The order of the hub's scenes. Run by hub.sh, whose arguments choose among them."""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import dashboard
import hub_nodes
import hub_reports
import hub_workloads
import monitoring
import told
import yaml
from installs import RESTRICTED, create_secret
from lab import (
    ADDRESS,
    CHART,
    CLUSTER,
    IMAGE,
    WORK,
    api,
    await_rollout,
    create_namespace,
    expect,
    fetch,
    items,
    run,
    until,
)
from steps import BEGAN, conclude, step
from told import DIRECT, RULES

SHORT = *hub_reports.SHORT, *hub_workloads.SHORT
SIDE_BY_SIDE = *hub_workloads.LONG, *hub_reports.LONG, *SHORT
ALONE = *hub_reports.ALONE, *hub_nodes.SCENES


def chats():
    """One for each scene, since so many outages at once would otherwise be one burst."""
    names = [it.__name__.replace("_", "-") for it in (*SIDE_BY_SIDE, *ALONE)]
    names = [*(it for it in names if it != "named"), *hub_reports.CHATS]
    nodes = {"lost-node": ["node3.node"], "lost-leader": ["node[12].node"]}
    hooks = [
        {"url": told.chat_url(name), "services": [f"{name}*", *nodes.get(name, [])]}
        for name in (*names, "upgrade")
    ]
    from_secret = hooks[names.index("all-fail")]
    create_secret(DIRECT, "chat", {"url": from_secret.pop("url")})
    from_secret["url_file"] = "/secrets/chat/url"
    return [it | {"format": "template", "template": told.TEMPLATE} for it in hooks]


def values_of(release):
    config = {"kubernetes": {"namespaces": ["shop"]}}
    # Three nodes share this machine's CPUs, and an agent that is starved abstains.
    values = {"config": config, "resources": {"requests": {"cpu": "200m"}}}
    # The variable stands for the system's authorities.
    trusted = hub_reports.authority().cert.read_text()
    create_secret(release, "authority", {"ca.crt": trusted})
    variable = {"name": "SSL_CERT_FILE", "value": "/secrets/authority/ca.crt"}
    values |= {"secrets": ["authority"], "extraEnv": [variable]}
    if release == DIRECT:
        config |= {"alertmanagers": [f"http://{ADDRESS}:9093"], "webhooks": chats()}
        values |= {"secrets": ["authority", "chat"], "dashboards": {"enabled": True}}
    return values


def helm(release, values, chart=CHART, image=IMAGE):
    options = "--install", f"--namespace={release}", "--values=-"
    names = {"fullnameOverride": "rollcall", "image": image}
    # Cluster roles have the same names in both releases, and the second binds those of the first.
    own = {"rbac": {"create": release == DIRECT}}
    stdin = yaml.safe_dump(values | names | own)
    run("helm", "upgrade", release, chart, *options, stdin=stdin)


def install(release, values):
    """helm install with an Alertmanager and chats in the values, under Pod Security `restricted`"""
    term = {"key": "kubernetes.io/hostname", "operator": "NotIn", "values": ["node3"]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [term]}]}
    rule = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
    hub = {"grace": f"{hub_workloads.GRACE}s", "affinity": {"nodeAffinity": rule}}
    helm(release, values | {"hub": hub | {"enabled": True, "reports": True}})
    if release == RULES:
        grant_permissions()
    await_rollout("daemonset", release, "rollcall")
    await_rollout("deployment", release, "rollcall-hub")


def grant_permissions():
    """Those of the second release, once its hub has said that it lacks them."""

    def answers():
        pods = items("pods", RULES, hub_nodes.HUBS)
        addresses = [it["status"].get("podIP") for it in pods]
        return [fetch(f"http://{it}:9850/-/ready") for it in addresses if it]

    def refusals():
        return [
            text for status, text in answers() if status == 503 and "forbidden" in text
        ]

    refusal, *_ = until("a hub that lacks a permission", refusals)
    told.says("the refusal", refusal, ["cannot", "resource"])
    kubectl = "kubectl", f"--namespace={RULES}"
    for name in "rollcall", "rollcall-hub":
        grant = f"--clusterrole={name}", f"--serviceaccount={RULES}:{name}"
        run(*kubectl, "create", "clusterrolebinding", f"{RULES}-{name}", *grant)
    roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/{}/roles"
    for name in "rollcall", "rollcall-hub":
        rules = api("GET", f"{roles.format(DIRECT)}/{name}")["rules"]
        api("POST", roles.format(RULES), {"metadata": {"name": name}, "rules": rules})
        grant = f"--role={name}", f"--serviceaccount={RULES}:{name}"
        run(*kubectl, "create", "rolebinding", name, *grant)


def upgrade(values):
    """the previous release watches a healthy cluster, before the upgrade"""
    root, archive = WORK / "previous", WORK / "previous.tar"
    binary = os.environ["PREVIOUS_BINARY"]
    run("install", "-D", "--mode=0755", binary, root / "rollcall")
    for library in (it for it in run("ldd", binary).split() if it.startswith("/")):
        run("install", "-D", library, f"{root}{library}")
    run(CLUSTER, "image", "localhost/rollcall:previous", root, archive, "/rollcall")
    run(CLUSTER, "load", archive)
    run("rm", "-r", root, archive)
    chart = Path(os.environ["PREVIOUS_SOURCE"]) / "deploy/helm/rollcall"
    helm(DIRECT, values, chart, IMAGE | {"tag": "previous"})
    await_rollout("daemonset", DIRECT, "rollcall")
    hub_workloads.serving("upgrade", 3)
    until("probes", lambda: monitoring.total('rollcall_targets{state="passing"}'), 9)


def no_alert():
    """the upgrade has raised no alert"""
    time.sleep(30)
    firing = 'alertstate="firing",alertname!="RollcallWatchdog"'
    expect("alerts", monitoring.alerts_since(BEGAN, firing), [])
    expect("direct alerts", list(told.alerts(DIRECT)), [])
    hub_workloads.remove("upgrade")


def clear_away():
    for kind in "ingresses", "services", "deployments":
        for each in items(kind, "shop"):
            hub_workloads.remove(each["metadata"]["name"], kind)


def scenes(chosen):
    create_namespace("shop")
    for release in told.releases:
        create_namespace(release, **RESTRICTED)
    values = {release: values_of(release) for release in told.releases}
    if "upgrade" in chosen and not step(partial(upgrade, values[DIRECT])):
        return
    if not step(*(partial(install, *it) for it in values.items()), at_once=1):
        return
    if "upgrade" in chosen:
        step(no_alert)

    def staggered(nth, scene):
        time.sleep(nth * 3)
        return step(scene)

    together = [it for it in SIDE_BY_SIDE if it.__name__ in chosen]
    if together:
        with ThreadPoolExecutor(len(together)) as pool:
            list(pool.map(staggered, range(len(together)), together))
        # Pages take a while to end.
        if "forged" in chosen:
            step(hub_reports.forged)
            chosen = [it for it in chosen if it != "forged"]
        step(told.all_ends)
        clear_away()
    # Not every choice of scenes has a workload that is down.
    has_pages = hub_workloads.delays or len(together) == len(SIDE_BY_SIDE)
    if has_pages and RULES in told.releases:
        step(hub_workloads.within_five_seconds)
    alone = [it for it in ALONE if it.__name__ in chosen]
    if alone:
        step(*alone, told.all_ends, at_once=1)
    if "lost_node" in chosen:
        # The variables offer only what is probed now.
        hub_workloads.serving("shown")
        step(partial(dashboard.every_panel_has_data, BEGAN, of_hub=True))


def main(arguments):
    every = ["upgrade", *(it.__name__ for it in (*SIDE_BY_SIDE, *ALONE))]
    chosen = every if arguments == ["--all"] else arguments
    if unknown := set(chosen) - set(every):
        sys.exit(f"no such scene: {', '.join(unknown)}; there are {', '.join(every)}")
    if chosen:
        told.releases.append(RULES)
    with ExitStack() as stack:
        stack.enter_context(told.listening())
        for nth, release in enumerate(told.releases):
            monitor = monitoring.running(release, 20 * nth, keep_firing=bool(chosen))
            stack.enter_context(monitor)
        scenes(chosen or [it.__name__ for it in (*SHORT, hub_reports.forged)])
    conclude()


if __name__ == "__main__":
    main(sys.argv[1:])
