"""What the usual values of a chart do to the rendered objects. Needs no more than helm."""

import yaml
from chart import EVERYTHING, only
from lab import CHART, expect, helm, rendered

CLUSTER = yaml.safe_load((CHART / "values-cluster.yaml").read_text())
# Between them, these two give every kind of object.
AGENTS = EVERYTHING | {"probe": {"enabled": True}, "config": {"insecure": True}}
BOTH = AGENTS, CLUSTER
SELECTOR = {
    "app.kubernetes.io/name": "rollcall",
    "app.kubernetes.io/instance": "rollcall",
}
POLICY = {"networkPolicy": {"enabled": True}}


def workload(objects):
    (found,) = [it for it in objects if it["kind"] in ("DaemonSet", "StatefulSet")]
    return found["spec"]


def container(**values):
    return workload(rendered(**values))["template"]["spec"]["containers"][0]


def selectors(tree):
    """The labels of every selector at any depth."""
    if isinstance(tree, list):
        return [found for each in tree for found in selectors(each)]
    if not isinstance(tree, dict):
        return []
    if tree.get("kind") == "Service":
        return [tree["spec"]["selector"]]
    if "matchLabels" in tree:
        return [tree["matchLabels"]]
    return selectors(list(tree.values()))


def expect_selectors(objects, wanted):
    found = selectors(objects)
    expect(f"selectors {found}", bool(found) and all(it == wanted for it in found))
    labels = workload(objects)["template"]["metadata"]["labels"]
    expect(f"the pods' labels {labels} match", wanted.items() <= labels.items())


def upgrade_from_9902d709():
    """names and selectors are those of 9902d709, also without the values that it lacked"""
    # What `helm upgrade --reuse-values` renders with.
    added = (
        "serviceAccount rbac networkPolicy commonLabels extraArgs nameOverride"
        " namespaceOverride image.digest prometheusRule.disabled"
    )
    without = ",".join(f"{key}=null" for key in added.split())
    for values in BOTH:
        manifest = helm("template", **values)
        expect("the same", helm("template", "--set", without, **values) == manifest)
        objects = [each for each in yaml.safe_load_all(manifest) if each]
        expect_selectors(objects, SELECTOR)
        names = {each["metadata"]["name"].split("-dashboard-")[0] for each in objects}
        expect("names", names - {"rollcall-probe"}, {"rollcall"})
    (claim,) = workload(rendered(**CLUSTER))["volumeClaimTemplates"]
    expect("the volume claim", claim["metadata"], {"name": "data"})


def names_and_labels():
    """nameOverride, namespaceOverride and commonLabels reach every object, and labels no selector"""
    common = {"example.com/team": "sre", "tier": "1"}
    overrides = {"nameOverride": "health", "namespaceOverride": "elsewhere"}
    for values in BOTH:
        objects = rendered(**values, **POLICY, **overrides, commonLabels=common)
        expect_selectors(objects, SELECTOR | {"app.kubernetes.io/name": "health"})
        for each in objects:
            kind, metadata = each["kind"], each["metadata"]
            is_global = kind.startswith(("Cluster", "Validating"))
            wanted = None if is_global else "elsewhere"
            expect(f"the namespace of {kind}", metadata.get("namespace"), wanted)
            expect(metadata["name"], metadata["name"].startswith("rollcall-health"))
        for each in *objects, workload(objects)["template"]:
            labels = each["metadata"]["labels"]
            expect(f"common labels in {labels}", common.items() <= labels.items())
        # Kubernetes lets no upgrade change these.
        for claim in workload(objects).get("volumeClaimTemplates", []):
            expect("the volume claim", claim["metadata"], {"name": "data"})
    objects = rendered(**overrides, fullnameOverride="agent")
    expect("names", {each["metadata"]["name"] for each in objects}, {"agent"})


def accounts():
    """the pods, the binding and the admission policy name the same service account"""
    gate = {"readinessGate": {"enabled": True}, "namespaceOverride": "elsewhere"}
    annotations = {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/rollcall"}
    for create in True, False:
        account = {"create": create, "name": "mine", "annotations": annotations}
        objects = rendered(serviceAccount=account, **gate)
        created = [
            (each["metadata"]["name"], each["metadata"]["annotations"])
            for each in objects
            if each["kind"] == "ServiceAccount"
        ]
        expect("accounts", created, [("mine", annotations)] if create else [])
        pod = workload(objects)["template"]["spec"]
        expect("the pods'", pod["serviceAccountName"], "mine")
        (subject,) = only("ClusterRoleBinding", objects)["subjects"]
        expect("bound", (subject["namespace"], subject["name"]), ("elsewhere", "mine"))
        (who,) = only("ValidatingAdmissionPolicy", objects)["spec"]["matchConditions"]
        expect(str(who), "'system:serviceaccount:elsewhere:mine'" in who["expression"])

    def kinds(**values):
        return {each["kind"] for each in rendered(**gate, **values)}

    left_out = kinds() - kinds(rbac={"create": False})
    expect("without RBAC", left_out, {"ClusterRole", "ClusterRoleBinding"})


def image_and_arguments():
    """image.digest pins the image, and extraArgs follow the chart's own"""
    digest = "sha256:" + "ab" * 32
    version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
    for image, wanted in (
        ({}, f"r:{version}"),
        ({"tag": 20261120}, "r:20261120"),
        ({"digest": digest}, f"r@{digest}"),
        ({"tag": "1.2", "digest": digest}, f"r:1.2@{digest}"),
    ):
        found = container(image={"repository": "r", **image})["image"]
        expect(f"the image of {image}", found, wanted)
    extra = ["--log-filter", "info,rollcall::probe=debug", "--config-dir=/configmaps/c"]
    expect("args", container(extraArgs=extra)["args"], container()["args"] + extra)


def network_policy():
    """the NetworkPolicy opens the ports in use to those who are named, and to the other agents"""

    def rules(values, **policy):
        objects = rendered(**values, networkPolicy={"enabled": True, **policy})
        spec = only("NetworkPolicy", objects)["spec"]
        return spec["ingress"], spec["egress"]

    def tcp(*ports):
        return [{"port": port, "protocol": "TCP"} for port in ports]

    expect("by default", rules({}), ([{"ports": tcp(9850)}], [{}]))

    agents = {"podSelector": {"matchLabels": SELECTOR}}
    scraper = {"namespaceSelector": {"matchLabels": {"team": "monitoring"}}}
    inside = {"to": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}
    values = {"metrics": {"port": 9999}, "config": {"listen": {"http": "[::1]:8501"}}}
    ingress, egress = rules(values, metricsFrom=[scraper], egress=[inside])
    expect("ingress", ingress, [{"ports": tcp(9999), "from": [agents, scraper]}])
    expect("egress", egress, [{"ports": tcp(9999), "to": [agents]}, inside])

    client = {"podSelector": {"matchLabels": {"app": "client"}}}
    config = CLUSTER["config"] | {"listen": {"dns": "0.0.0.0:8600"}}
    ingress, _ = rules(CLUSTER | {"config": config}, apiFrom=[client])
    ports = [*tcp(8600, 8502, 8500), {"port": 8600, "protocol": "UDP"}]
    wanted = [{"ports": tcp(9850)}, {"ports": ports, "from": [client]}]
    expect("a cluster's ingress", ingress, wanted)


def disabled_alerts():
    """prometheusRule.disabled leaves out every rule of an alert, and nothing else"""

    def groups(disabled):
        objects = rendered(prometheusRule={"enabled": True, "disabled": disabled})
        return only("PrometheusRule", objects)["spec"]["groups"]

    def rules(disabled):
        return [rule for group in groups(disabled) for rule in group["rules"]]

    every = rules({})
    # The first has several rules, and the last is installed only with /probe.
    off = "RollcallErrorBudgetBurn", "RollcallWatchdog", "BlackboxProbeSlow"
    wanted = [rule for rule in every if rule.get("alert") not in off]
    found = rules(dict.fromkeys(off, True) | {"RollcallDown": False})
    expect("the other rules stay", found == wanted and len(found) < len(every) - 2)

    left = groups({rule["alert"]: True for rule in every if "alert" in rule})
    expect("no group is empty", all(group["rules"] for group in left))
    found = [rule for group in left for rule in group["rules"]]
    expect("recording rules stay", found == [it for it in every if "record" in it])


SCENARIOS = (
    upgrade_from_9902d709,
    names_and_labels,
    accounts,
    image_and_arguments,
    network_policy,
    disabled_alerts,
)
