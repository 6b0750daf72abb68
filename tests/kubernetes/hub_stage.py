"""The order of the hub's scenes. Run by hub.sh, whose arguments choose among them."""

import json
import os
import sys
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import dashboard
import hub_networks
import hub_nodes
import hub_reports
import hub_spanning
import hub_teams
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
from workloads import fail, mend

# More would saturate two cores, and pages would come late.
AT_ONCE = 3

# The scenes of a round run side by side. Their workloads are cleared away before the next.
ROUNDS = hub_workloads.ALL, hub_reports.SIDE_BY_SIDE
SIDE_BY_SIDE = tuple(scene for scenes in ROUNDS for scene in scenes)
ALONE = *hub_reports.ALONE, *hub_networks.SCENES, *hub_nodes.SCENES, *hub_spanning.SCENES
SHORT = *hub_workloads.SHORT, *hub_reports.SHORT

# The workload whose page is open throughout the upgrade, and the seconds between its chat's reminders.
LASTING, REMINDERS = "upgrade-paged", 60
# Its incident, as `open_incidents` has found it before the upgrade.
acknowledged = {}


def chats():
    """One for each scene, since so many outages at once would otherwise be one burst."""
    names = [it.__name__.replace("_", "-") for it in (*SIDE_BY_SIDE, *ALONE)]
    names = [*(it for it in names if it != "named"), *hub_reports.CHATS]
    nodes = {"lost-node": ["node3.node"], "lost-leader": ["node[12].node"]}
    nodes |= {"node-dns": ["node3.network"], "node-services": ["node2.network"]}
    nodes |= {"cluster-dns": ["dns.cluster"]}
    hooks = [
        {"url": told.chat_url(name), "services": [f"{name}*", *nodes.get(name, [])]}
        for name in (*names, "upgrade")
    ]
    hooks[-1]["remind_every"] = f"{REMINDERS}s"
    from_secret = hooks[names.index("all-fail")]
    create_secret(DIRECT, "chat", {"url": from_secret.pop("url"), "key": "0" * 32})
    from_secret["url_file"] = "/secrets/chat/url"
    return [it | {"format": "template", "template": told.TEMPLATE} for it in hooks]


def pager():
    hook = {"format": "pagerduty", "url": told.PAGER_URL}
    hook["routing_key_file"] = "/secrets/chat/key"
    return hook | {"services": ["span-*", "node3.node"]}


def values_of(release):
    config = {"kubernetes": {"namespaces": ["shop"]}}
    config["services"] = [hub_reports.external_service()]
    # Three nodes share this machine's CPUs, and an agent that is starved abstains.
    values = {"config": config, "resources": {"requests": {"cpu": "200m"}}}
    # The variable stands for the system's authorities.
    trusted = hub_reports.authority().cert.read_text()
    create_secret(release, "authority", {"ca.crt": trusted})
    variable = {"name": "SSL_CERT_FILE", "value": "/secrets/authority/ca.crt"}
    values |= {"secrets": ["authority"], "extraEnv": [variable]}
    if release == DIRECT:
        config |= {"alertmanagers": [f"http://{ADDRESS}:9093"], "webhooks": [*chats(), pager()]}
        values |= {"secrets": ["authority", "chat"], "dashboards": {"enabled": True}}
    return values


def helm(release, values, chart=CHART, image=IMAGE):
    options = "--install", f"--namespace={release}", "--values=-"
    names = {"fullnameOverride": "rollcall", "image": image}
    # Cluster roles have the same names in both releases, and the second binds those of the first.
    own = {"rbac": {"create": release == DIRECT}}
    stdin = yaml.safe_dump(values | names | own)
    run("helm", "upgrade", release, chart, *options, stdin=stdin)


def hub_values():
    term = {"key": "kubernetes.io/hostname", "operator": "NotIn", "values": ["node3"]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [term]}]}
    rule = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
    hub = {"grace": f"{hub_workloads.GRACE}s", "affinity": {"nodeAffinity": rule}}
    return {"hub": hub | {"enabled": True, "reports": True}}


def install(release, values):
    """helm install with an Alertmanager and chats in the values, under Pod Security `restricted`"""
    helm(release, values | hub_values())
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
    """the previous release watches a healthy workload, and pages for another, whose incident is acknowledged"""
    root, archive = WORK / "previous", WORK / "previous.tar"
    binary = os.environ["PREVIOUS_BINARY"]
    run("install", "-D", "--mode=0755", binary, root / "rollcall")
    for library in (it for it in run("ldd", binary).split() if it.startswith("/")):
        run("install", "-D", library, f"{root}{library}")
    run(CLUSTER, "image", "localhost/rollcall:previous", root, archive, "/rollcall")
    run(CLUSTER, "load", archive)
    run("rm", "-r", root, archive)
    chart = Path(os.environ["PREVIOUS_SOURCE"]) / "deploy/helm/rollcall"
    helm(DIRECT, values | hub_values(), chart, IMAGE | {"tag": "previous"})
    await_rollout("daemonset", DIRECT, "rollcall")
    await_rollout("deployment", DIRECT, "rollcall-hub")
    hub_workloads.serving("upgrade", 3)
    hub_reports.expose("upgrade")
    await_upgrade_workload()
    fail(*hub_workloads.serving(LASTING, readinessProbe=hub_workloads.EXEC))
    # The replica that answers may be the standby, which lists an id of its own until it has read the leader's.
    incident = told.message("upgrade", f"{LASTING}.shop is down")["key"]
    hub_workloads.hub("ack", incident, "--by=somebody")
    acknowledged[incident] = "somebody"
    until("the acknowledgement", open_incidents, acknowledged)
    until("the page", lambda: told.history(DIRECT, (told.PAGE, f"{LASTING}.shop")))


def open_incidents():
    """Who has acknowledged each, by its id."""
    listed = json.loads(hub_workloads.hub("incidents", "--json"))["incidents"]
    found = [it for it in listed if it["status"] == "open"]
    return {it["id"]: (it["acknowledgement"] or {}).get("by") for it in found}


def await_upgrade_workload():
    probed = ("upgrade.shop", 3), ("upgrade.shop.svc", 2), ("rollcall-peers", 6)
    hub_reports.await_probes(*probed)
    hub_workloads.hub_says("ls --status=passing", "upgrade.shop.deployment")


def no_alert():
    """the upgrade has replaced every agent and hub, and has neither raised an alert nor ended or repeated the open one"""

    def images():
        return {it["spec"]["containers"][0]["image"] for it in items("pods", DIRECT)}

    until("the images", images, {"{repository}:{tag}".format(**IMAGE)})
    time.sleep(REMINDERS + 15)
    await_upgrade_workload()
    firing = 'alertstate="firing",alertname!="RollcallWatchdog"'
    others = f'{firing},service_name!="{LASTING}.shop"'
    expect("alerts", monitoring.alerts_since(BEGAN, others), [])
    sent = [(*about, it["status"]) for about, it in told.alerts(DIRECT)]
    expect("direct alerts", sent, [(told.PAGE, f"{LASTING}.shop", "firing")])
    expect("messages", [it["event"] for it in told.chats], ["opened"])
    hub_reports.withdraw("upgrade")


def page_goes_on():
    """the incident has kept its id and its acknowledgement; without that it is reminded of, and it ends under the same key"""
    told.alert(told.PAGE, f"{LASTING}.shop")
    expect("the open incidents", open_incidents(), acknowledged)
    hub_workloads.hub("ack", *acknowledged, "--undo")
    told.due_events["upgrade"] = ["opened", "reminder", "ended"]
    until("a reminder", lambda: len(told.chat("upgrade")), 2, 2 * REMINDERS)
    mend(*items("pods", "shop", f"app={LASTING}"))
    until("the end", lambda: told.chat("upgrade")[-1]["event"], "ended", 2 * REMINDERS)
    expect("the keys", len({it["key"] for it in told.chat("upgrade")}), 1)


def clear_away():
    for kind in "ingresses", "services", "deployments":
        for each in items(kind, "shop"):
            hub_workloads.remove(each["metadata"]["name"], kind)


def play_round(scenes, then=()):
    if scenes:
        step(*scenes, at_once=AT_ONCE)
        # Pages take a while to end.
        step(*then, told.all_ends, at_once=1)
        clear_away()


def dashboard_has_data():
    """the Kubernetes dashboard's variables have data, and so have the hub's panels"""
    # The variables offer only what is probed now.
    hub_workloads.serving("shown")
    hub_reports.await_probes(("shown.shop", 1))
    dashboard.every_panel_has_data(BEGAN, of_hub=True)


def set_up(with_upgrade):
    create_namespace("shop")
    for release in told.releases:
        create_namespace(release, **RESTRICTED)
    values = {release: values_of(release) for release in told.releases}
    if with_upgrade and not step(partial(upgrade, values[DIRECT])):
        return False
    if not step(*(partial(install, *it) for it in values.items()), at_once=1):
        return False
    if with_upgrade:
        step(no_alert, page_goes_on, at_once=1)
    return True


def play(chosen):
    for scenes in ROUNDS:
        play_round([it for it in scenes if it in chosen])
    # Not every choice of scenes has a workload that is down.
    if hub_workloads.delays or set(SIDE_BY_SIDE) <= chosen:
        step(hub_workloads.within_five_seconds)
    if alone := [it for it in ALONE if it in chosen]:
        step(*alone, told.all_ends, at_once=1)
    if hub_nodes.lost_node in chosen:
        step(dashboard_has_data)


def choose(arguments):
    choices = {
        "--workloads": (*SIDE_BY_SIDE, hub_teams.teams),
        "--reports": hub_reports.ALONE,
        "--nodes": (*hub_networks.SCENES, *hub_nodes.SCENES),
        "--spanning": hub_spanning.SCENES,
        # The upgraded hub must page, by what kubelet says and by the agents' reports.
        "--upgrade": (upgrade, hub_workloads.all_fail, hub_reports.new_image),
    }
    scenes = upgrade, *SIDE_BY_SIDE, *ALONE, hub_teams.teams
    choices |= {it.__name__: (it,) for it in scenes}
    if unknown := set(arguments) - choices.keys():
        sys.exit(f"no such scene: {', '.join(unknown)}; there are {', '.join(choices)}")
    return {scene for it in arguments for scene in choices[it]}


def install_and_play(chosen):
    if chosen:
        told.releases.append(RULES)
    with ExitStack() as stack:
        stack.enter_context(told.listening())
        for nth, release in enumerate(told.releases):
            monitor = monitoring.running(release, 20 * nth, keep_firing=bool(chosen))
            stack.enter_context(monitor)
        if set_up(with_upgrade=upgrade in chosen):
            if chosen:
                play(chosen)
            else:
                play_round(SHORT, then=[hub_reports.forged])


def main(arguments):
    chosen = choose(arguments)
    # That scene has a release and receivers of its own.
    if chosen != {hub_teams.teams}:
        install_and_play(chosen)
    if hub_teams.teams in chosen:
        hub_teams.teams()
    conclude()


if __name__ == "__main__":
    main(sys.argv[1:])
