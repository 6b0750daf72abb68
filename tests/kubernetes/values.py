"""What the usual values of a chart do to the rendered objects. Needs no more than helm."""

import yaml
from chart import (
    EVERYTHING,
    NO_HUB,
    NO_REPORTS,
    is_of_hub,
    named,
    namespace_of,
    of_agents,
    of_hub,
    only,
)
from lab import CHART, ROOT, attempt, expect, helm, rendered

CLUSTER = yaml.safe_load((CHART / "values-cluster.yaml").read_text())
# Between them, these two give every kind of object.
AGENTS = EVERYTHING | {"probe": {"enabled": True}, "config": {"insecure": True}}
BOTH = AGENTS, CLUSTER
SELECTOR = {
    "app.kubernetes.io/name": "rollcall",
    "app.kubernetes.io/instance": "rollcall",
}
HUB_SELECTOR = SELECTOR | {"app.kubernetes.io/name": "rollcall-hub"}
POLICY = {"networkPolicy": {"enabled": True}}
ADMISSION = "ValidatingAdmissionPolicy"


def workload(objects):
    kinds = "DaemonSet", "StatefulSet", "Deployment"
    (found,) = [it for it in objects if it["kind"] in kinds]
    return found["spec"]


def container(**values):
    return workload(of_agents(**values))["template"]["spec"]["containers"][0]


def configuration(objects):
    (text,) = filter(None, (it.get("data", {}).get("rollcall.yml") for it in objects))
    return text


def selectors(tree):
    """The labels of every selector of pods, at any depth."""
    if isinstance(tree, list):
        return [found for each in tree for found in selectors(each)]
    if not isinstance(tree, dict) or tree.get("kind") == ADMISSION:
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
        " namespaceOverride image.digest prometheusRule.disabled hub"
    )
    without = ",".join(f"{key}=null" for key in added.split())
    for values in BOTH:
        manifest = helm("template", **values)
        expect("the same", helm("template", "--set", without, **values) == manifest)
        objects = of_agents(**values)
        expect_selectors(objects, SELECTOR)
        names = {each["metadata"]["name"].split("-dashboard-")[0] for each in objects}
        for_reports = {"rollcall-reports.rollcall", "rollcall-local"}
        wanted = {"rollcall"} | (for_reports if values is AGENTS else set())
        expect("names", names - {"rollcall-probe"}, wanted)
    (claim,) = workload(rendered(**CLUSTER))["volumeClaimTemplates"]
    expect("the volume claim", claim["metadata"], {"name": "data"})


def names_and_labels():
    """nameOverride, namespaceOverride and commonLabels reach every object, and labels no selector"""
    common = {"example.com/team": "sre", "tier": "1"}
    overrides = {"nameOverride": "health", "namespaceOverride": "elsewhere"}
    for part, values, name in (
        (of_agents, AGENTS, "health"),
        (rendered, CLUSTER, "health"),
        (of_hub, AGENTS, "health-hub"),
    ):
        objects = part(**values, **POLICY, **overrides, commonLabels=common)
        expect_selectors(objects, SELECTOR | {"app.kubernetes.io/name": name})
        for each in objects:
            kind, metadata = each["kind"], each["metadata"]
            is_global = kind.startswith(("Cluster", "Validating"))
            wanted = None if is_global else "elsewhere"
            expect(f"the namespace of {kind}", metadata.get("namespace"), wanted)
            expect(metadata["name"], metadata["name"].startswith(f"rollcall-{name}"))
        for each in *objects, workload(objects)["template"]:
            labels = each["metadata"]["labels"]
            expect(f"common labels in {labels}", common.items() <= labels.items())
        # Kubernetes lets no upgrade change these.
        for claim in workload(objects).get("volumeClaimTemplates", []):
            expect("the volume claim", claim["metadata"], {"name": "data"})

    def names(part, name):
        objects = part(**overrides, fullnameOverride=name)
        return {each["metadata"]["name"] for each in objects}

    wanted = {"agent", "agent-local", "agent-reports.elsewhere"}
    expect("names", names(of_agents, "agent"), wanted)
    for name, hub in ("agent", "agent-hub"), ("a" * 58 + "-long", "a" * 58 + "-hub"):
        expect("the hub's names", names(of_hub, name), {hub, f"{hub}-state"})
    labels = workload(of_hub(nameOverride="a" * 63))["selector"]["matchLabels"]
    expect("the hub's label", labels["app.kubernetes.io/name"], "a" * 59 + "-hub")


def accounts():
    """the pods, the bindings and the admission policies name the same service account"""
    gate = {"readinessGate": {"enabled": True}, "namespaceOverride": "elsewhere"}
    annotations = {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/rollcall"}
    for create in True, False:
        account = {"create": create, "name": "mine", "annotations": annotations}
        objects = of_agents(serviceAccount=account, **gate)
        created = [
            (each["metadata"]["name"], each["metadata"]["annotations"])
            for each in objects
            if each["kind"] == "ServiceAccount"
        ]
        expect("accounts", created, [("mine", annotations)] if create else [])
        pod = workload(objects)["template"]["spec"]
        expect("the pods'", pod["serviceAccountName"], "mine")
        for kind in "ClusterRoleBinding", "RoleBinding":
            (subject,) = only(kind, objects)["subjects"]
            expect(kind, (subject["namespace"], subject["name"]), ("elsewhere", "mine"))
        (who,) = named(ADMISSION, "rollcall", objects)["spec"]["matchConditions"]
        expect(str(who), "'system:serviceaccount:elsewhere:mine'" in who["expression"])
        policy = named(ADMISSION, "rollcall-reports.elsewhere", objects)
        expect("where the policy applies", namespace_of(policy), "elsewhere")
        (who,) = policy["spec"]["matchConditions"]
        expect(str(who), who["expression"].endswith("request.namespace + ':mine'"))

    def kinds(**values):
        return {each["kind"] for each in of_agents(**gate, **values)}

    left_out = kinds() - kinds(rbac={"create": False})
    roles = {"ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"}
    # Reports are off then, and their Service goes with them.
    expect("without RBAC", left_out, roles | {"Service"})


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
    """the NetworkPolicy opens the ports in use to those who are named, and to the other agents or hubs"""

    def rules(values, part=of_agents, **policy):
        objects = part(**values, networkPolicy={"enabled": True, **policy})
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

    hubs = {"podSelector": {"matchLabels": HUB_SELECTOR}}
    ingress, egress = rules(values, of_hub, metricsFrom=[scraper], egress=[inside])
    expect("a hub's ingress", ingress, [{"ports": tcp(9999), "from": [hubs, scraper]}])
    expect("a hub's egress", egress, [{"ports": tcp(9999), "to": [hubs]}, inside])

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


def namespace_of_alerts():
    """the rules' alerts without a namespace get the one in alerting.labels, as direct alerts do"""

    def namespaces(**labels):
        config = {"alerting": {"labels": labels}}
        objects = rendered(prometheusRule={"enabled": True}, config=config)
        groups = only("PrometheusRule", objects)["spec"]["groups"]
        rules = [rule for group in groups for rule in group["rules"]]
        return {(rule.get("alert") is not None, rule.get("labels", {}).get("namespace")) for rule in rules}

    others = {(False, None), (True, "_watchdog")}
    expect("without the label", namespaces(cluster="eu"), others | {(True, None)})
    fallback = '{{ or $labels.namespace "monitoring" }}'
    expect("with the label", namespaces(namespace="monitoring"), others | {(True, fallback)})


def hub_on_and_off():
    """the hub is on unless it is turned off, would lack its permissions, or there is a cluster"""
    on, no_rbac = {"hub": {"enabled": True}}, {"rbac": {"create": False}}
    note = "with rbac.create=false it would lack"
    for values, wanted in (
        ({}, True),
        (NO_HUB, False),
        (no_rbac, False),
        (no_rbac | NO_HUB, False),
        (no_rbac | on, True),
        (CLUSTER, False),
        (CLUSTER | on, False),
    ):
        objects = rendered(**values)
        expect(f"a hub with {values}", any(map(is_of_hub, objects)), wanted)
        expect("the agents know", "ROLLCALL_HAS_HUB" in str(objects), wanted)
        said = helm("install", "--dry-run=client", **values).partition("NOTES:")[2]
        expect(f"its commands in {said}", "deploy/rollcall-hub" in said, wanted)
        expect(f"the reason in {said}", note in said, values == no_rbac)
    kinds = {each["kind"] for each in of_hub(**no_rbac, **on)}
    expect(
        "without RBAC", kinds, {"ConfigMap", "Deployment", "Lease", "ServiceAccount"}
    )


def reports_on_and_off():
    """agents report unless that is turned off, or they would lack a hub, permissions or Kubernetes 1.30"""
    on, no_rbac = {"hub": {"reports": True}}, {"rbac": {"create": False}}
    for version, values, wanted in (
        ("1.30.0", {}, True),
        ("v1.30.0-gke.1167000", {}, True),
        ("v1.31.2-eks-abc", {}, True),
        ("v1.34.1+k3s1", on, True),
        ("1.29.15", {}, False),
        ("v1.29.8-eks-abc", {}, False),
        ("1.34.0", NO_REPORTS, False),
        ("1.34.0", NO_HUB, False),
        ("1.34.0", no_rbac | on, False),
        ("1.34.0", no_rbac | {"hub": {"enabled": True}}, False),
        ("1.34.0", no_rbac | {"hub": {"enabled": True, "reports": True}}, True),
        ("1.29.15", {"hub": {"enabled": False, "reports": True}}, False),
        ("1.34.0", CLUSTER | on, False),
    ):
        manifest = helm("template", f"--kube-version={version}", **values)
        for mark in "ROLLCALL_REPORT_LEASE", "lease_prefix", f"kind: {ADMISSION}\n":
            expect(f"{mark} on {version} with {values}", mark in manifest, wanted)
        has_roles = wanted and "rbac" not in values
        for verbs in "[get, list, watch, patch]", "[list, watch, patch]":
            expect(f"{verbs} on {version} with {values}", verbs in manifest, has_roles)

    old = "--kube-version=v1.29.8-eks-abc"
    done = attempt("helm", "template", CHART, old, "--set=hub.reports=true")
    refusal = "hub.reports needs Kubernetes 1.30"
    expect(done.stderr, done.returncode != 0 and refusal in done.stderr)


def leases_of_nodes():
    """the agents, the hub and the admission policy agree on Leases that no other release has"""
    for values, prefix, name in (
        ({}, "node-", "rollcall-reports.rollcall"),
        ({"namespaceOverride": "other"}, "node-", "rollcall-reports.other"),
        ({"fullnameOverride": "edge"}, "edge-node-", "edge-reports.rollcall"),
    ):
        env = container(**values)["env"]
        lease = {"name": "ROLLCALL_REPORT_LEASE", "value": f"{prefix}$(NODE_NAME)"}
        # Kubernetes expands only the variables that come earlier.
        expect(f"the Lease in {env}", env[0]["name"] == "NODE_NAME" and lease in env)
        hub = yaml.safe_load(configuration(of_hub(**values)))["kubernetes"]["hub"]
        expect("the hub's prefix", hub["lease_prefix"], prefix)
        objects = of_agents(**values)
        own, _ = named(ADMISSION, name, objects)["spec"]["validations"]
        expect(str(own), own["expression"].endswith(f"== '{prefix}' + variables.node"))
        binding = named(f"{ADMISSION}Binding", name, objects)["spec"]
        expect("bound", binding, {"policyName": name, "validationActions": ["Deny"]})


def agents_with_reports():
    """reports change nothing in the agents' ConfigMap, narrow their ClusterRole, and add three variables, a Service, a Role and a policy"""
    reporting = of_agents(**AGENTS, hub={"reports": True})
    for kind, name in ("Role", "rollcall"), (ADMISSION, "rollcall-reports.rollcall"):
        reporting.remove(named(kind, name, reporting))
        reporting.remove(named(f"{kind}Binding", name, reporting))
    reporting.remove(named("Service", "rollcall-local", reporting))
    env = workload(reporting)["template"]["spec"]["containers"][0]["env"]
    env.remove({"name": "ROLLCALL_REPORT_LEASE", "value": "node-$(NODE_NAME)"})
    env.remove({"name": "ROLLCALL_HUB_LEASE", "value": "rollcall-hub"})
    env.remove({"name": "ROLLCALL_LOCAL_SERVICE", "value": "rollcall-local.rollcall"})
    silent = of_agents(**AGENTS, **NO_REPORTS)
    # chart.least_permissions compares these.
    for objects in reporting, silent:
        del only("ClusterRole", objects)["rules"]
    expect("the rest is the same", reporting == silent)


def local_service():
    """agents are told of a Service that leads back to each, whose name is valid whatever the release's is"""
    spec = only("Service", of_agents())["spec"]
    keys = "selector", "internalTrafficPolicy", "publishNotReadyAddresses"
    expect("where it leads", [spec[it] for it in keys], [SELECTOR, "Local", True])
    for fullname in "rollcall", "1.rollcall", "r" * 58:
        values = {"fullnameOverride": fullname}
        service = only("Service", of_agents(**values))["metadata"]
        name = service["name"]
        expect(name, len(name) <= 63 and name[0].isalpha() and "." not in name)
        told = {"name": "ROLLCALL_LOCAL_SERVICE", "value": f"{name}.rollcall"}
        expect(f"{told} is set", told in container(**values)["env"])


def quotes():
    """hub.quotes reaches the hub only if it is off, since an older hub would refuse the key"""
    for is_on in True, False:
        files = [it.get("data", {}) for it in of_hub(hub={"quotes": is_on})]
        text = "".join(it.get("rollcall.yml", "") for it in files)
        expect(f"with {is_on}", "quotes: false" in text, not is_on)
        expect("the default is set", "quotes: true" in text, False)


def host_network():
    """agents that get their work from the hub are told that they have the node's network"""
    on = {"hostNetwork": True}
    told = {"name": "ROLLCALL_HOST_NETWORK", "value": "true"}
    expect("with reports", told in container(**on)["env"])
    for values in {}, on | NO_REPORTS, on | NO_HUB:
        expect(f"with {values}", told["name"] not in helm("template", **values))


def allocator():
    """an agent that only probes its node's pods returns free memory at once, unless it is told otherwise"""
    name = "MIMALLOC_PURGE_DELAY"

    def delays(**values):
        return [it["value"] for it in container(**values)["env"] if it["name"] == name]

    expect("by default", delays(), ["0"])
    expect("as told", delays(extraEnv=[{"name": name, "value": "9"}]), ["9"])
    serving = {"probe": {"enabled": True}, "config": {"insecure": True}}
    expect("with /probe", delays(**serving), [])


def agents_beside_hub():
    """without reports, the hub changes nothing in the agents' ConfigMap, and only two marks on their DaemonSet"""
    chat = {"url": "https://chat.example.com", "format": "slack"}
    values = AGENTS | POLICY | {"config": {"insecure": True, "webhooks": [chat]}}
    hub = {"grace": "1m", "removal_taints": ["spot"], "reports": False}
    beside = of_agents(**values, hub=hub)
    daemonset = only("DaemonSet", beside)
    annotations = daemonset["metadata"].pop("annotations")
    expect("the annotations", annotations, {"rollcall.dev/probe": "false"})
    env = daemonset["spec"]["template"]["spec"]["containers"][0]["env"]
    env.remove({"name": "ROLLCALL_HAS_HUB", "value": "true"})
    expect("the rest is the same", beside == rendered(**values, **NO_HUB))


def hub_configuration():
    """the hub's configuration has the receivers, but no checks and no webhooks of transitions"""

    def of(**values):
        return yaml.safe_load(configuration(of_hub(**values)))

    listen = {"dns": "off", "metrics": "[::]:9850"}
    alone = {"name": "rollcall-hub", "grace": "5m", "removal_taints": []}
    hub = alone | {"lease_prefix": "node-"}
    kubernetes = {
        "enabled": True,
        "agent_selector": ",".join(map("=".join, SELECTOR.items())),
        "pods": "all",
        "services": True,
        "ingresses": True,
        "hub": hub,
    }
    default = {"listen": listen, "kubernetes": kubernetes}
    expect("by default", of(), default)
    expect("with hostNetwork", of(hostNetwork=True), default)
    wanted = default | {"kubernetes": kubernetes | {"hub": alone}}
    expect("without reports", of(**NO_REPORTS), wanted)

    chat = {"url_file": "/secrets/chat/url", "format": "slack"}
    transitions = [{"url": "http://a"}, {"url": "http://b", "format": "transitions"}]
    expect("with transitions", of(config={"webhooks": transitions}), default)

    shared = {
        "insecure": True,
        "alertmanagers": ["http://alertmanager:9093"],
        "status_page": {"services": ["web.shop"]},
    }
    scope = {
        "exclude_namespaces": ["kube-system", "preview-*", "pr-[0-9]?"],
        "namespace_selector": "env!=test",
        "label_selector": "team=shop",
        "services": False,
        "ingresses": False,
        "routes": True,
        "agents_per_target": 3,
        "peers": 1,
    }
    config = shared | {
        "services": [{"name": "billing"}],
        "service_files": ["/configmaps/services"],
        "heartbeats": [{"name": "backup"}],
        "webhooks": [*transitions, chat],
        "alerting": {"check_down": False, "notify_after": "1m"},
        "kubernetes": scope | {"startup_grace": "1m"},
    }
    rules = {"grace": "45s", "removal_taints": ["example.com/spot"]}
    wanted = shared | {
        "listen": listen,
        "webhooks": [chat],
        "alerting": {"notify_after": "1m"},
        "kubernetes": kubernetes | scope | {"hub": hub | rules},
    }
    expect("with all", of(config=config, hub=rules, probe={"enabled": True}), wanted)


def hub_pods():
    """the hub's pods have the agents' image and mounts, but their own place, size and account"""
    shared = {
        "secrets": ["chat"],
        "imagePullSecrets": [{"name": "registry"}],
        "extraArgs": ["--log-format=text"],
        "podLabels": {"team": "sre"},
    }
    for_agents = {
        "hostNetwork": True,
        "priorityClassName": "system-node-critical",
        "nodeSelector": {"pool": "a"},
        "affinity": {"nodeAffinity": {}},
        "resources": {"limits": {"memory": "100Mi"}},
        "serviceAccount": {"create": False, "name": "agents"},
    }
    template = workload(of_hub(**shared))["template"]
    same = workload(of_hub(**shared, **for_agents))["template"] == template
    expect("the agents' own values change nothing", same)
    labels = HUB_SELECTOR | {"team": "sre", "job": "rollcall"}
    expect("the labels", template["metadata"]["labels"], labels)
    annotations = template["metadata"]["annotations"]
    expect("agents leave it alone", annotations["rollcall.dev/probe"], "false")

    pod = template["spec"]
    expect("it leaves a failed node", "tolerations" not in pod)
    expect("its account", pod["serviceAccountName"], "rollcall-hub")
    expect("its pull secrets", pod["imagePullSecrets"], shared["imagePullSecrets"])
    expect("its ConfigMap", pod["volumes"][0]["configMap"], {"name": "rollcall-hub"})
    (hub,), agent = pod["containers"], container(**shared)
    differing = {key for key in hub | agent if hub.get(key) != agent.get(key)}
    expect("what differs from an agent", differing, {"env", "resources"})
    name = {"fieldRef": {"fieldPath": "metadata.name"}}
    expect("its environment", hub["env"], [{"name": "NODE_NAME", "valueFrom": name}])

    own = {
        "serviceAccountName": "mine",
        "priorityClassName": "high",
        "tolerations": [{"key": "infra", "operator": "Exists"}],
        "nodeSelector": {"kubernetes.io/os": "linux", "pool": "infra"},
        "affinity": {"nodeAffinity": {}},
    }
    objects = of_hub(hub=own | {"replicas": 1})
    expect("replicas", workload(objects)["replicas"], 1)
    pod = workload(objects)["template"]["spec"]
    expect("its own values", {key: pod.get(key) for key in own}, own)
    expect("the token", pod["automountServiceAccountToken"])
    expect("no account", all(each["kind"] != "ServiceAccount" for each in objects))
    for kind in "ClusterRoleBinding", "RoleBinding":
        expect(kind, [it["name"] for it in only(kind, objects)["subjects"]], ["mine"])


def mounted(objects):
    """The paths of a pod's Secrets and ConfigMaps, each of which is that of its volume."""
    pod = workload(objects)["template"]["spec"]
    sources = {}
    for volume in pod["volumes"][2:]:
        secret, other = volume.get("secret"), volume.get("configMap")
        sources[volume["name"]] = (
            f"/secrets/{secret['secretName']}"
            if secret
            else f"/configmaps/{other['name']}"
        )
    mounts = pod["containers"][0]["volumeMounts"][2:]
    expect("the volumes", sources, {it["name"]: it["mountPath"] for it in mounts})
    return [it["mountPath"] for it in mounts]


def settings(objects):
    return yaml.safe_load(configuration(objects))


def secrets_of_hub():
    """agents mount none of hub.secrets, and lack the receivers that need them and a fallback that would take their services"""

    def chat(secret, **more):
        return {"format": "slack", "url_file": f"/secrets/{secret}/url", **more}

    def values(**config):
        hub = {"secrets": ["chat", "both"]}
        return {"hub": hub, "secrets": ["chat-2", "both"], "config": config}

    fallback, similar = chat("chat-2", fallback=True), chat("chat-2")
    in_url = {"format": "slack", "url": "https://example.org/secrets/chat/x"}
    in_header = in_url | {"headers": {"X-Key": {"file": "/secrets/chat/key"}}}
    for webhooks, kept in (
        ([chat("chat")], None),
        ([in_header, similar, in_url, chat("both")], [similar, in_url, chat("both")]),
        ([fallback, chat("chat")], [fallback]),
        ([fallback, chat("chat", labels={"team": "shop"}), similar], [similar]),
        ([chat("chat", services=["web.*"]), fallback], None),
    ):
        given = values(webhooks=webhooks)
        expect("the agents'", settings(of_agents(**given)).get("webhooks"), kept)
        expect("the hub's", settings(of_hub(**given))["webhooks"], webhooks)

    shared = ["/secrets/chat-2", "/secrets/both"]
    expect("the agents' mounts", mounted(of_agents(**values())), shared)
    expect("the hub's", mounted(of_hub(**values())), [*shared, "/secrets/chat"])

    labels = {"labels": {"cluster": "a"}}
    for secret, stays in ("chat", False), ("both", True):
        alerting = labels | {"auth": {"bearer_file": f"/secrets/{secret}/token"}}
        config = {"alertmanagers": ["http://a"], "alerting": alerting}
        for part, wanted in (
            (of_hub, config),
            (of_agents, config if stays else {"alerting": labels}),
        ):
            found = settings(part(**values(**config)))
            expect(secret, {it: found[it] for it in config if it in found}, wanted)

    tenant = [{"url": "http://a", "headers": {"X-Key": {"file": "/secrets/chat/key"}}}]
    for part, wanted in (of_hub, tenant), (of_agents, None):
        found = settings(part(**values(alertmanagers=tenant)))
        expect("Alertmanagers with a header", found.get("alertmanagers"), wanted)


def mounts_of_hub():
    """the hub does not mount what only the agents' settings name"""
    names = "check", "check-2", "both", "variable", "unnamed", "asked-for"
    used = "check", "both", "variable", "asked-for"
    checks = [{"http": {"auth": {"bearer_file": f"/secrets/{it}/a"}}} for it in used]
    chats = [
        {"format": "slack", "url_file": f"/secrets/{it}/url"}
        for it in ("both", "check-2")
    ]
    values = {
        "secrets": names,
        "configMaps": ["services", "option"],
        "hub": {"secrets": ["asked-for"]},
        "extraEnv": [{"name": "SSL_CERT_DIR", "value": "/secrets/variable"}],
        "extraArgs": ["--config-dir=/configmaps/option"],
        "config": {
            "services": [{"name": "billing", "checks": checks}],
            "service_files": ["/configmaps/services", "/configmaps/option"],
            "webhooks": chats,
        },
    }
    every = [f"/secrets/{it}" for it in names]
    every += ["/configmaps/services", "/configmaps/option"]
    expect("the agents'", mounted(of_agents(**values)), every)
    left_out = set(every) - set(mounted(of_hub(**values)))
    expect("what the hub lacks", left_out, {"/secrets/check", "/configmaps/services"})


def page_of_hub():
    """hub.service leads to a port of the hub that has only the page, under the names that browsers use"""
    on = {"hub": {"service": {"enabled": True}}}
    expect("by default", "web_listen" in helm("template", **POLICY), False)
    expect("the agents are the same", of_agents(**on, **POLICY) == of_agents(**POLICY))
    without = "hub.service.type=null,hub.service.port=null,hub.service.annotations=null"
    reused = helm("template", "--set", f"{without},hub.secrets=null", **on)
    expect("with --reuse-values", reused == helm("template", **on))

    proxy = {"namespaceSelector": {"matchLabels": {"role": "ingress"}}}
    alerting = {"external_url": "https://rollcall.example.org:8443/eu"}
    config = {"allowed_hosts": ["mine"], "alerting": alerting}
    policy = {"enabled": True, "webFrom": [proxy]}
    objects = of_hub(**on, config=config, networkPolicy=policy)
    port = {"name": "http", "port": 80, "targetPort": "web"}
    wanted = {"type": "ClusterIP", "selector": HUB_SELECTOR, "ports": [port]}
    expect("the Service", named("Service", "rollcall-hub", objects)["spec"], wanted)
    (hub,) = workload(objects)["template"]["spec"]["containers"]
    expect("the pod's port", {"name": "web", "containerPort": 8580} in hub["ports"])
    found = settings(objects)
    expect("the listener", found["web_listen"], "[::]:8580")
    expect("the API stays on loopback", "http" not in found["listen"])
    ends = "", ".rollcall", ".rollcall.svc", ".rollcall.svc.cluster.local"
    hosts = ["mine", *(f"rollcall-hub{it}" for it in ends), "rollcall.example.org"]
    expect("the names", found["allowed_hosts"], hosts)
    rule = {"ports": [{"port": 8580, "protocol": "TCP"}], "from": [proxy]}
    expect("the policy", only("NetworkPolicy", objects)["spec"]["ingress"][1:], [rule])
    by_address = {"alerting": {"external_url": "http://[fd00::1]"}}
    found = settings(of_hub(**on, config=by_address))
    expect("with an address", found["allowed_hosts"], hosts[1:-1])

    own = {"type": "LoadBalancer", "port": 443, "annotations": {"a": "b"}}
    values = yaml.safe_load((CHART / "values-secure.yaml").read_text())
    values |= {"hub": {"service": {"enabled": True, **own}}, "fullnameOverride": "1.a"}
    service = named("Service", "x1-a-hub", of_hub(**values))
    expect("its annotations", service["metadata"]["annotations"], own["annotations"])
    ports = [port | {"name": "https", "port": 443}]
    expect("as told", service["spec"], wanted | {"type": own["type"], "ports": ports})
    for given, words in (
        (on, ("http://rollcall-hub.rollcall.svc:80/ui/", "change nothing")),
        (values, ("https://x1-a-hub.rollcall.svc:443/ui/", "roles of config.auth")),
    ):
        said = helm("install", "--dry-run=client", **given).partition("NOTES:")[2]
        expect(f"{words} in {said}", all(it in said for it in words))


def teams_values():
    """values-teams.yaml has under 30 lines, is what the manual shows, and gives the agents no receiver"""
    text = (CHART / "values-teams.yaml").read_text()
    expect("it is short", len(text.splitlines()) < 30)
    shown = text.partition("\n")[2]
    expect("the manual has it", shown in (ROOT / "docs/recipes.md").read_text())
    values = yaml.safe_load(text)
    agents, hub = of_agents(**values), of_hub(**values)
    expect("the agents' mounts", mounted(agents), [])
    expect("their receivers", settings(agents).get("webhooks"), None)
    expect("their labels", settings(agents)["alerting"]["service_labels"], ["team"])
    expect("the hub's", settings(hub)["webhooks"], values["config"]["webhooks"])
    secrets = [f"/secrets/{it}" for it in ("shop", "data", "platform")]
    expect("its mounts", mounted(hub), secrets)


def virtual_nodes():
    """agents stay off Fargate and virtual-kubelet nodes, whatever their own affinity is"""
    required = "requiredDuringSchedulingIgnoredDuringExecution"

    def affinity(part=of_agents, **values):
        return workload(part(**values))["template"]["spec"].get("affinity")

    def is_not(key, value):
        return {"key": key, "operator": "NotIn", "values": [value]}

    def any_of(*terms, **others):
        return {"nodeAffinity": {required: {"nodeSelectorTerms": [*terms]}, **others}}

    fargate = is_not("eks.amazonaws.com/compute-type", "fargate")
    real = {"matchExpressions": [fargate, is_not("type", "virtual-kubelet")]}
    for values in {}, {"affinity": None}, {"affinity": any_of()}, NO_HUB:
        expect(f"with {values}", affinity(**values), any_of(real))

    pool = {"matchExpressions": [is_not("pool", "gpu")]}
    both = {"matchExpressions": pool["matchExpressions"] + real["matchExpressions"]}
    name = {"matchFields": [is_not("metadata.name", "node1")]}
    found = affinity(affinity=any_of(pool, name, {}))
    expect("with terms", found, any_of(both, name | real, {}))

    wishes = [{"weight": 1, "preference": pool}]
    preferred = {"preferredDuringSchedulingIgnoredDuringExecution": wishes}
    pods = {"podAntiAffinity": {required: [{"topologyKey": "zone"}]}}
    found = affinity(affinity=pods | {"nodeAffinity": preferred})
    expect("with other kinds", found, pods | any_of(real, **preferred))

    expect("the hub's", affinity(of_hub), None)
    expect("a cluster's", affinity(**CLUSTER), None)


def autoscaler():
    """the Cluster Autoscaler may evict a hub despite its emptyDir, unless it is told otherwise"""
    key = "cluster-autoscaler.kubernetes.io/safe-to-evict"

    def mark(objects):
        return workload(objects)["template"]["metadata"]["annotations"].get(key)

    expect("by default", mark(of_hub()), "true")
    expect("as told", mark(of_hub(podAnnotations={key: "false"})), "false")
    expect("the agents'", mark(of_agents()), None)


def dead_mans_switch():
    """the dead man's switch goes to the hub, and to the agents only if there is none"""
    switch = {"dead_mans_switch": {"url_file": "/secrets/switch/url"}}
    other = {"notify_after": "1m"}
    for part, values, alerting, wanted in (
        (of_hub, {}, switch, switch),
        (of_agents, {}, switch, None),
        (of_agents, NO_REPORTS, switch | other, other),
        (of_agents, NO_HUB, switch, switch),
        (rendered, CLUSTER, switch, switch),
    ):
        config = values.get("config", {}) | {"alerting": alerting}
        found = yaml.safe_load(configuration(part(**values | {"config": config})))
        expect(f"{part.__name__} with {values}", found.get("alerting"), wanted)


def repeatable():
    """rendering twice gives identical manifests"""
    for values in {}, AGENTS | POLICY, CLUSTER:
        expect("the same", helm("template", **values) == helm("template", **values))


SCENARIOS = (
    upgrade_from_9902d709,
    names_and_labels,
    accounts,
    image_and_arguments,
    network_policy,
    disabled_alerts,
    namespace_of_alerts,
    hub_on_and_off,
    reports_on_and_off,
    leases_of_nodes,
    agents_with_reports,
    local_service,
    quotes,
    host_network,
    allocator,
    agents_beside_hub,
    hub_configuration,
    hub_pods,
    secrets_of_hub,
    mounts_of_hub,
    page_of_hub,
    teams_values,
    virtual_nodes,
    autoscaler,
    dead_mans_switch,
    repeatable,
)
