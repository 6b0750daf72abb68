"""What the chart and the manifests contain, and whether the API server accepts it."""

import base64
import json
import os
import shutil
from pathlib import Path

import yaml
from lab import (
    CHART,
    IMAGE,
    ROOT,
    WORK,
    agents,
    api,
    attempt,
    await_rollout,
    expect,
    helm,
    items,
    path,
    rendered,
    run,
    write_yaml,
)

EVERYTHING = {
    "readinessGate": {"enabled": True},
    "podMonitor": {"enabled": True, "labels": {"release": "monitoring"}},
    "prometheusRule": {"enabled": True, "labels": {"release": "monitoring"}},
    "dashboards": {"enabled": True},
    "secrets": ["token"],
    "configMaps": ["services"],
    "priorityClassName": "system-node-critical",
}
NO_HUB = {"hub": {"enabled": False}}
NO_REPORTS = {"hub": {"reports": False}}
LEASES = "coordination.k8s.io", "leases"


def only(kind, objects):
    (found,) = [each for each in objects if each["kind"] == kind]
    return found


def named(kind, name, objects):
    return only(kind, [each for each in objects if each["metadata"]["name"] == name])


def is_of_hub(each):
    return each["metadata"]["labels"]["app.kubernetes.io/name"].endswith("-hub")


def of_agents(**values):
    """The objects that are not the hub's."""
    return [each for each in rendered(**values) if not is_of_hub(each)]


def of_hub(**values):
    return [each for each in rendered(**values) if is_of_hub(each)]


def namespace_of(policy):
    labels = policy["spec"]["matchConstraints"]["namespaceSelector"]["matchLabels"]
    return labels["kubernetes.io/metadata.name"]


def permissions(**values):
    rules = only("ClusterRole", of_agents(**values))["rules"]
    return {
        f"{verb} {resource}"
        for rule in rules
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def granted(role):
    return {
        (verb, group, resource, name)
        for rule in role["rules"]
        for verb in rule["verbs"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for name in rule.get("resourceNames", ["*"])
    }


def expect_role(objects, kind, name, wanted):
    """The role grants exactly that, to the account of the same name."""
    expect(f"the {kind} {name}", granted(only(kind, objects)), wanted)
    binding = only(f"{kind}Binding", objects)
    role = binding["roleRef"]["kind"], binding["roleRef"]["name"]
    expect("the bound role", role, (kind, name))
    bound = [subject["name"] for subject in binding["subjects"]]
    expect(f"who has the {kind}", bound, [name])


def manifests_in_step():
    """the chart passes helm lint, and its copies and deploy/kubernetes are up to date"""
    run("helm", "lint", "--strict", CHART)
    run(ROOT / "deploy/kubernetes/generate.sh", "--check")


def least_permissions():
    """the agents get no permission that their settings do not need"""
    always = {"list pods", "watch pods", "create events"}
    always |= {"list namespaces", "watch namespaces"}
    alone = always | {
        "list services",
        "watch services",
        "list endpointslices",
        "watch endpointslices",
        "list ingresses",
        "watch ingresses",
        *(
            f"{verb} {resource}"
            for verb in ("list", "watch")
            for resource in ("gateways", "httproutes", "grpcroutes")
        ),
    }
    pods_only = {"kubernetes": {"services": False, "ingresses": False}}
    reporting = always | {"get nodes"}
    routes = {"get httproutes", "get grpcroutes"}
    for values, least, wanted in (
        ({}, reporting, reporting | routes | {"get services", "get ingresses"}),
        (NO_REPORTS, always, alone),
        (NO_HUB, always, alone),
    ):
        expect(f"with {values}", permissions(**values), wanted)
        expect(
            f"with the gate and {values}",
            permissions(readinessGate={"enabled": True}, **values),
            wanted | {"patch pods/status"},
        )
        expect(f"pods only, {values}", permissions(config=pods_only, **values), least)
    routes_only = {"kubernetes": pods_only["kubernetes"] | {"routes": True}}
    expect("routes only", permissions(config=routes_only), reporting | routes)
    leases = {(verb, *LEASES, "*") for verb in ("get", "list", "watch", "patch")}
    expect_role(of_agents(), "Role", "rollcall", leases)
    kinds = {each["kind"] for each in of_agents(**NO_REPORTS)}
    expect("without reports", kinds & {"Role", "RoleBinding"}, set())


def least_permissions_of_hub():
    """the hub may read what it judges, create what it lacks, patch Leases, and update only its own and its state"""

    def reads(group, *resources):
        return {
            (verb, group, it, "*") for verb in ("list", "watch") for it in resources
        }

    judged = (
        reads("", "pods", "nodes", "namespaces")
        | reads("apps", "deployments", "statefulsets", "daemonsets")
        | reads("batch", "jobs")
        | {("list", "", "events", "*")}
    )
    services = reads("", "services")
    slices = reads("discovery.k8s.io", "endpointslices")
    ingresses = reads("networking.k8s.io", "ingresses")
    routes = reads("gateway.networking.k8s.io", "gateways", "httproutes", "grpcroutes")
    own = (*LEASES, "rollcall-hub"), ("", "configmaps", "rollcall-hub-state")
    at_home = {(verb, *each) for verb in ("get", "update") for each in own}
    at_home |= {("create", group, resource, "*") for group, resource, _ in own}
    of_nodes = reads(*LEASES) | {("patch", *LEASES, "*")}

    def probing(**kinds):
        return {"config": {"kubernetes": kinds}}

    for values, shared in (
        ({}, services | slices | ingresses | routes),
        (EVERYTHING, services | slices | ingresses | routes),
        (probing(services=False, routes=False), ingresses),
        (probing(ingresses=False), services | slices),
        (probing(services=False, ingresses=False, routes=True), routes),
        (probing(services=False, ingresses=False), set()),
    ):
        for objects, everywhere, here in (
            (of_hub(**values), shared, of_nodes),
            (of_hub(**values, **NO_REPORTS), shared & services, set()),
        ):
            expect_role(objects, "ClusterRole", "rollcall-hub", judged | everywhere)
            expect_role(objects, "Role", "rollcall-hub", at_home | here)

    # An upgrade must not overwrite what it wrote.
    empty = {
        (each["kind"], each["metadata"]["name"])
        for each in of_hub()
        if each.keys() == {"apiVersion", "kind", "metadata"}
    }
    wanted = {("Lease", "rollcall-hub"), ("ConfigMap", "rollcall-hub-state")}
    expect(f"empty objects {empty}", wanted <= empty)


def secure_values():
    """values-secure.yaml scrapes over mutual TLS, and leaves kubelet's probes as they are"""
    expect_secure(of_agents, "DaemonSet")
    expect_secure(of_hub, "Deployment")


def expect_secure(part, kind):
    secure = yaml.safe_load((CHART / "values-secure.yaml").read_text())

    def pod(**values):
        return only(kind, part(**values))["spec"]["template"]

    (endpoint,) = only("PodMonitor", part(**secure))["spec"]["podMetricsEndpoints"]
    expect("the scheme", endpoint["scheme"], "https")
    expect("the scraper", endpoint["tlsConfig"], secure["podMonitor"]["tlsConfig"])
    (plain,), (secured,) = (of["spec"]["containers"] for of in (pod(), pod(**secure)))
    for probe in "readinessProbe", "livenessProbe":
        expect(probe, secured[probe], plain[probe])

    del secure["config"]["tls"]["listeners"]
    annotated = pod(config=secure["config"])
    scheme = annotated["metadata"]["annotations"]["prometheus.io/scheme"]
    expect("the annotation", scheme, "https")
    address = {"name": "ROLLCALL_HTTP_ADDR", "value": "https://127.0.0.1:8500"}
    expect("the API's address", address in annotated["spec"]["containers"][0]["env"])


def cluster_values():
    """values-cluster.yaml gives daemons with volumes behind a Service, which the API server accepts"""
    values = yaml.safe_load((CHART / "values-cluster.yaml").read_text())
    objects = rendered(**values)
    kinds = {"ConfigMap", "PodDisruptionBudget", "Service", "ServiceAccount"}
    expect("the objects", {each["kind"] for each in objects}, kinds | {"StatefulSet"})
    config = yaml.safe_load(only("ConfigMap", objects)["data"]["rollcall.yml"])
    expect("each has its pod's address", config["cluster"]["advertise"], "${POD_IP}")
    expect("no pods are discovered", "kubernetes" not in config)
    ports = [port["port"] for port in only("Service", objects)["spec"]["ports"]]
    expect("the ports", ports, [8500, 8502])
    for each in objects:
        each["metadata"] |= {"name": "cluster", "namespace": "default"}
    stdin = yaml.safe_dump_all(objects)
    run("kubectl", "create", "--dry-run=server", "--filename=-", stdin=stdin)


def bad_values():
    """bad values are refused by name"""
    cluster = (
        "cluster.enabled=true,config.cluster.etcd.endpoints={https://etcd:2379},"
        "config.auth.anonymous_role=reader"
    )
    disabled = "prometheusRule.enabled=true,prometheusRule.disabled"
    hubs = "hub.secrets={a}"
    for value, named in {
        "image.pullPolicy=Sometimes": "pullPolicy",
        "cluster.enabled=true": "config.cluster.etcd.endpoints",
        "hostnetwork=true": "hostnetwork",
        "config.alertmanager={http://alertmanager:9093}": "alertmanager",
        "config.kubernetes.namespace={shop}": "namespace",
        "config.webhooks[0].label.team=shop": "label",
        "config.services[0].checks[0].http.pth=/": "pth",
        "config.kubernetes.pods=false": "pods",
        "config.metrics.compact=third": "compact",
        "config.kubernetes.readiness_gate=true": "readinessGate.enabled",
        "config.listen.metrics=0.0.0.0:1": "metrics.port",
        "config.kubernetes.hub.grace=1m": "hub.grace",
        "config.kubernetes.hub.name=x,hub.enabled=false": "config.kubernetes.hub",
        "hub.enabled=maybe": "enabled",
        "hub.reports=maybe": "reports",
        "hub.serviceAccountName=one,serviceAccount.name=one": "different service accounts",
        "hub.replicas=0": "replicas",
        "hub.grace=300": "grace",
        "hub.grace=soon": "grace",
        "hub.removal_taints=spot": "removal_taints",
        "hub.removal_taints={spot=true:NoSchedule}": "removal_taints",
        "hub.serviceAccountName=Mine": "serviceAccountName",
        "hub.hostNetwork=true": "hostNetwork",
        "hub.secrets={Chat}": "secrets",
        "hub.secrets={chat},hub.enabled=false": "need the hub",
        f"{hubs},config.webhooks[0].url_file=/secrets/a/url": "webhook of transitions",
        f"{hubs},config.tls.key_file=/secrets/a/key": "config.tls is for the agents",
        "hub.service.enabled=true,rbac.create=false": "need the hub",
        "hub.service.enabled=true,metrics.port=8580": "another metrics.port",
        "hub.service.type=ExternalName": "type",
        "hub.service.port=0": "port",
        "config.kubernetes.namespaces={Shop}": "namespaces",
        f"fullnameOverride={'a' * 59}-hub": "a shorter fullnameOverride",
        "probe.enabled=true": "config.insecure",
        "config.auth.anonymous_role=reader": "TLS on the listener metrics",
        f"{cluster},config.tls.listeners={{http,grpc}}": "TLS on the listener metrics",
        f"{cluster},config.tls.listeners={{http,metrics}}": "TLS on the listener grpc",
        "image.digest=abc": "digest",
        "nameOverride=Health": "nameOverride",
        "fullnameOverride=a_b": "fullnameOverride",
        "namespaceOverride=a.b": "namespaceOverride",
        "serviceAccount.create=false": "serviceAccount.name",
        "rbac.enabled=false": "rbac",
        "commonLabels.team=a b": "commonLabels",
        r"commonLabels.app\.kubernetes\.io/name=x": "app.kubernetes.io/name is set",
        "extraArgs=--strict": "extraArgs",
        "extraArgs={--http=0.0.0.0:80}": "config.listen.http",
        "extraArgs={--config,other.yml}": "--config is set",
        "networkPolicy.metricsFrom[0].podSelector.app=x": "metricsFrom",
        "networkPolicy.enabled=true,hostNetwork=true": "hostNetwork",
        f"{disabled}.RollcallDwon=true": "no alert is named RollcallDwon",
        f"{disabled}.check:rollcall_targets:sum=true": "no alert is named check:",
    }.items():
        done = attempt("helm", "template", CHART, "--set", value)
        expect(
            f"--set {value}: {done.stderr}",
            done.returncode != 0 and named in done.stderr,
        )


def other_spellings():
    """Helm accepts the keys that the daemon does, also those that `rollcall schema` leaves out"""
    check = {"http": {"path": "/", "port": 81}, "x-note": "a"}
    config = {
        "x-anchors": {"any": "thing"},
        "services": [{"name": "api", "checks": [check, {"tcp": "db:5432"}]}],
        "heartbeats": [{"name": "backup", "ttl": "1d", "x-note": "b"}],
    }
    text = named("ConfigMap", "rollcall", rendered(config=config))["data"]
    given = yaml.safe_load(text["rollcall.yml"])
    expect("the agents' settings", {key: given[key] for key in config}, config)


def rules_and_dashboards():
    """the chart's rules and dashboards are those of alerts/ and dashboards/"""
    objects = rendered(**EVERYTHING)
    files = sorted(ROOT.glob("alerts/rollcall*.yml"))
    groups = [
        group for file in files for group in yaml.safe_load(file.read_text())["groups"]
    ]
    expect(
        "the rules are the same",
        only("PrometheusRule", objects)["spec"]["groups"] == groups,
    )

    base = "https://wiki.example.com/runbooks"
    linked = rendered(prometheusRule={"enabled": True, "runbookBase": f"{base}/"})
    links = {
        rule["alert"]: rule["annotations"]["runbook_url"]
        for group in only("PrometheusRule", linked)["spec"]["groups"]
        for rule in group["rules"]
        if "alert" in rule
    }
    expect(
        f"runbookBase is in every link: {links}",
        links and all(url == f"{base}/{name}.md" for name, url in links.items()),
    )

    maps = [
        each["data"]
        for each in objects
        if "grafana_dashboard" in each["metadata"]["labels"]
    ]
    found = {name: json.loads(text) for data in maps for name, text in data.items()}
    shipped = {
        file.name: json.loads(file.read_text())
        for file in ROOT.glob("dashboards/*.json")
    }
    del shipped["rollcall-blackbox.json"]
    expect("the dashboards", sorted(found), sorted(shipped))
    expect("the dashboards are the same", found == shipped)

    probing = of_agents(
        **EVERYTHING, probe={"enabled": True}, config={"insecure": True}
    )
    files = {name: text for it in probing for name, text in it.get("data", {}).items()}
    expect("the dashboard of /probe", "rollcall-blackbox.json" in files)
    expect("its rules", "BlackboxProbeFailed" in str(only("PrometheusRule", probing)))
    expect(
        "its modules", "http_2xx" in yaml.safe_load(files["blackbox.yml"])["modules"]
    )
    expect(
        "its settings",
        yaml.safe_load(files["rollcall.yml"])["blackbox"],
        {"modules_file": "/etc/rollcall/blackbox.yml", "listeners": ["metrics"]},
    )
    service = named("Service", "rollcall-probe", probing)
    expect("its port", service["spec"]["ports"][0]["port"], 9115)


def without_links():
    """the chart has no symbolic link, which Flux would drop, and needs no file outside its folder"""
    expect("links", [it for it in CHART.rglob("*") if it.is_symlink()], [])
    copy = shutil.copytree(CHART, WORK / "alone")
    values = "--set=prometheusRule.enabled=true,dashboards.enabled=true"
    manifest = run("helm", "template", copy, values)
    for text in "alert: RollcallCheckDown", "rollcall-overview.json":
        expect(text, text in manifest)


def small_objects():
    """every object fits into the annotation in which Argo CD and kubectl keep what they have applied"""
    for each in rendered(**EVERYTHING):
        size = len(json.dumps(each))
        expect(f"{each['metadata']['name']} with {size} bytes fits", size < 240 << 10)


def upgrade_after_loss():
    """helm upgrades a Lease and a ConfigMap that were created again as by the hub, and keeps what they hold"""
    name = "lost"
    newer = shutil.copytree(CHART, WORK / "newer")
    about = yaml.safe_load((CHART / "Chart.yaml").read_text())
    write_yaml("newer/Chart.yaml", about | {"version": "99.0.0", "appVersion": "99"})
    values = f"--set=fullnameOverride={name},dashboards.enabled=true,hub.reports=false"
    options = f"--namespace={name}", values
    contents = (
        ("leases", f"{name}-hub", "spec", {"holderIdentity": "hub"}),
        ("configmaps", f"{name}-hub-state", "binaryData", {"state.json.gz": "AAAA"}),
    )
    # The release is in a namespace that the hubs of the other scenarios leave out.
    run("helm", "install", name, CHART, "--create-namespace", *options)
    for chart, was_seen in (newer, True), (CHART, False):
        for kind, own, key, value in contents:
            old = api("GET", path(kind, name, own))["metadata"]
            api("DELETE", path(kind, name, own))
            seen = {it: old[it] for it in ("labels", "annotations")}
            marks = seen if was_seen else {"labels": {"rollcall.dev/hub": "lost-hub"}}
            new = {"metadata": marks | {"name": own}, key: value}
            api("POST", path(kind, name), new)
        run("helm", "upgrade", name, chart, *options)
        for kind, own, key, value in contents:
            expect(own, api("GET", path(kind, name, own)).get(key), value)
    # A Secret holds 1 MiB. The rest is room for the PrometheusRule and the user's values.
    release, *_ = items("secrets", name, "owner=helm")
    size = len(base64.b64decode(release["data"]["release"]))
    expect(f"the release of {size} bytes is under 768 KiB", size < 768 << 10)
    run("helm", "uninstall", name, f"--namespace={name}")
    expect("Leases after uninstalling", items("leases", name), [])


def define_operator_objects():
    """False if there are no definitions."""
    crds = os.environ.get("PROMETHEUS_OPERATOR_CRDS")
    if not crds:
        return False
    # The directory may also have those of the Gateway API, which shared.py defines.
    for file in sorted(Path(crds).glob("*.y*ml")):
        if "group: monitoring.coreos.com" in file.read_text():
            run("kubectl", "apply", "--server-side", "--filename", file)
    run(
        "kubectl",
        "wait",
        "--for=condition=Established",
        "--all",
        "customresourcedefinitions",
        "--timeout=240s",
    )
    return True


def operator_objects():
    """the API server accepts the PodMonitor and the PrometheusRule"""
    if not define_operator_objects():
        return "the PodMonitor and the PrometheusRule: PROMETHEUS_OPERATOR_CRDS names no directory"
    manifest = helm("template", fullnameOverride="everything", **EVERYTHING)
    said = run(
        "kubectl",
        "create",
        "--dry-run=server",
        "--validate=strict",
        "--filename=-",
        stdin=manifest,
    )
    for kind in "podmonitor", "prometheusrule":
        expect(said, f"{kind}.monitoring.coreos.com/everything created" in said)
    expect(said, "podmonitor.monitoring.coreos.com/everything-hub created" in said)
    return None


def kustomization():
    """kubectl apply -k starts the hub and an agent on every node, in a namespace of the user's choice"""
    overlay = {
        "namespace": "plain",
        "resources": [os.path.relpath(ROOT / "deploy/kubernetes", WORK / "overlay")],
        "images": [
            {"name": "rollcall", "newName": IMAGE["repository"], "newTag": IMAGE["tag"]}
        ],
    }
    directory = write_yaml("overlay/kustomization.yaml", overlay).parent
    run("kubectl", "apply", "--kustomize", directory)
    try:
        await_rollout("daemonset", "plain", "rollcall")
        expect("agents", len(agents("plain")), 3)
        await_rollout("deployment", "plain", "rollcall-hub")
        policy = "validatingadmissionpolicy/rollcall-reports.rollcall"
        found = json.loads(run("kubectl", "get", policy, "--output=json"))
        expect("where the policy applies", namespace_of(found), "plain")
    finally:
        run("kubectl", "delete", "--wait=false", "--kustomize", directory)


# Those that need no node.
SCENARIOS = (
    manifests_in_step,
    least_permissions,
    least_permissions_of_hub,
    secure_values,
    cluster_values,
    bad_values,
    other_spellings,
    rules_and_dashboards,
    without_links,
    small_objects,
    upgrade_after_loss,
    operator_objects,
)
