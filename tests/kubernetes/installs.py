"""Each values file of the chart, and the usual overrides, installed as a release of its own."""

import hashlib
import re
import secrets
import shlex
import socket
import ssl
from contextlib import closing, contextmanager
from http.client import HTTPSConnection
from typing import NamedTuple

import yaml
from lab import (
    ADDRESS,
    CHART,
    IMAGE,
    RUN,
    WORK,
    api,
    attempt,
    background,
    create_namespace,
    expect,
    fetch,
    items,
    path,
    run,
    status_of,
    until,
    write_yaml,
)

RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}
PROBE = "/probe?module=http_2xx&target=http://api.shop.svc.cluster.local/healthz"


class Authority:
    """A certificate authority, with its files in the stage's directory."""

    def __init__(self, name):
        self.directory = WORK / "pki" / name
        self.directory.mkdir(parents=True)
        self.cert, self.key = self.create("ca", "-addext=keyUsage=keyCertSign")

    def create(self, name, *options):
        cert, key = self.directory / f"{name}.crt", self.directory / f"{name}.key"
        new = "req", "-x509", "-noenc", f"-subj=/CN={name}"
        curve = "-newkey=ec", "-pkeyopt=ec_paramgen_curve:P-256"
        run("openssl", *new, *curve, f"-out={cert}", f"-keyout={key}", *options)
        return cert, key

    def issue(self, *names):
        return self.create(
            names[0],
            f"-CA={self.cert}",
            f"-CAkey={self.key}",
            "-addext=basicConstraints=critical,CA:FALSE",
            f"-addext=subjectAltName={','.join(f'DNS:{name}' for name in names)}",
        )

    def secret(self, *names):
        """The keys of a Secret, as cert-manager writes them."""
        files = zip(("tls.crt", "tls.key", "ca.crt"), (*self.issue(*names), self.cert))
        return {key: file.read_text() for key, file in files}

    def client(self, name=None):
        context = ssl.create_default_context(cafile=self.cert)
        if name:
            context.load_cert_chain(*self.issue(name))
        return context


def create_secret(namespace, name, data):
    body = {"metadata": {"name": name}, "stringData": data}
    api("POST", path("secrets", namespace), body)


def get(address, route, tls, token=None):
    """Like lab.fetch, but expects the name `rollcall` in the certificate, as the PodMonitor does."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    try:
        with closing(HTTPSConnection(*address, context=tls)) as connection:
            plain = socket.create_connection(address, timeout=30)
            connection.sock = tls.wrap_socket(plain, server_hostname="rollcall")
            connection.request("GET", route, headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
    except OSError as error:
        return 0, str(error)


def await_text(what, look, text):
    until(what, lambda: text if text in (found := look()) else found, text)


def output(*command):
    done = attempt(*command)
    return done.stdout + done.stderr


class Notes(NamedTuple):
    """What the notes of a release tell its user to run and to open."""

    text: str

    def commands(self, verb):
        lines = [it for it in self.text.splitlines() if it.startswith("  kubectl ")]
        return [words for words in map(shlex.split, lines) if verb in words]


def await_ls(notes):
    """The hub and an agent both list the workload that stage.py has created."""
    hub, agent = notes.commands("exec")
    await_text("ls", lambda: output(*agent, "--status=passing"), "web.shop")
    await_text("the hub's ls", lambda: output(*hub, "--status=passing"), "web.shop")


@contextmanager
def release(name, namespace, *files, settings=(), **values):
    """Installs a release, runs the `rollout status` and `ls` of its notes, and yields the notes.

    `settings` are for `--set`, which can change one entry of a list.
    """
    files = [*files, write_yaml(f"{name}.yml", {"image": IMAGE, **values})]
    options = [f"--namespace={namespace}", *(f"--values={file}" for file in files)]
    options += [f"--set={it}" for it in settings]
    notes = Notes(run("helm", "install", name, CHART, *options))
    try:
        rollouts, lists = notes.commands("rollout"), notes.commands("exec")
        for rollout, ls in zip(rollouts, lists, strict=True):
            run(*rollout, "--timeout=180s")
            run(*ls)
        yield notes
    finally:
        run("helm", "uninstall", name, f"--namespace={namespace}")


def secure():
    """values-secure.yaml: ls works, and only the scraper's certificate gets /metrics and /probe"""
    create_namespace("secure", **RESTRICTED)
    authority = Authority("secure")
    create_secret("secure", "rollcall-tls", authority.secret("rollcall"))
    create_secret("secure", "rollcall-admin", {"token": secrets.token_hex()})
    has_operator = "podmonitors" in run("kubectl", "get", "crds", "--output=name")
    with release(
        "secure",
        "secure",
        CHART / "values-secure.yaml",
        probe={"enabled": True},
        podMonitor={} if has_operator else {"enabled": False},
        minReadySeconds=0,
    ) as notes:
        await_ls(notes)
        service = "secure-rollcall-probe.secure.svc.cluster.local", 9115
        scraper, stranger = authority.client("prometheus"), authority.client("stranger")
        await_text("/probe", lambda: get(service, PROBE, scraper)[1], "probe_success 1")
        expect("/metrics", get(service, "/metrics", scraper)[0], 200)
        for route in PROBE, "/metrics":
            expect(f"{route} for another name", get(service, route, stranger)[0], 403)
        hubs = items("pods", "secure", "app.kubernetes.io/name=rollcall-hub")
        hub = hubs[0]["status"]["podIP"], 9850
        expect("the hub's /metrics", get(hub, "/metrics", scraper)[0], 200)
        expect("the same for another name", get(hub, "/metrics", stranger)[0], 403)


@contextmanager
def etcd(namespace, authority):
    """An etcd that asks for a client's certificate, under the names in values-cluster.yaml."""
    members = [f"etcd-{number}" for number in range(3)]
    service = {"clusterIP": "None", "ports": [{"port": 2379}]}
    api(
        "POST",
        path("services", namespace),
        {"metadata": {"name": "etcd"}, "spec": service},
    )
    for member in members:
        endpoints = {
            "metadata": {
                "name": member,
                "labels": {"kubernetes.io/service-name": "etcd"},
            },
            "addressType": "IPv4",
            "ports": service["ports"],
            "endpoints": [{"addresses": [ADDRESS], "hostname": member}],
        }
        api("POST", path("endpointslices", namespace), endpoints)
    cert, key = authority.issue(*(f"{member}.etcd" for member in members))
    with background(
        "etcd",
        "etcd",
        f"--data-dir={WORK}/etcd",
        f"--listen-client-urls=https://{ADDRESS}:2379",
        f"--advertise-client-urls=https://{ADDRESS}:2379",
        f"--cert-file={cert}",
        f"--key-file={key}",
        f"--trusted-ca-file={authority.cert}",
        "--client-cert-auth",
    ):
        yield


def create_volumes():
    """There is no provisioner. Like a new disk, each volume belongs to root."""
    for node in (each["metadata"]["name"] for each in items("nodes")):
        directory = RUN / "volumes" / node
        directory.mkdir(parents=True)
        here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Gi"},
            "local": {"path": str(directory)},
            "nodeAffinity": {
                "required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}
            },
        }
        api(
            "POST",
            path("persistentvolumes"),
            {"metadata": {"name": node}, "spec": spec},
        )


def cluster():
    """values-cluster.yaml: three daemons join, ls works, and the API and metrics need a token"""
    create_namespace("registry", **RESTRICTED)
    create_volumes()
    authority, of_etcd = Authority("registry"), Authority("etcd")
    admin, scraper = secrets.token_hex(), secrets.token_hex()
    create_secret("registry", "rollcall-etcd", of_etcd.secret("client"))
    create_secret("registry", "rollcall-tls", authority.secret("rollcall"))
    create_secret("registry", "rollcall-admin", {"token": admin})

    # What the file asks its user to add.
    file = CHART / "values-cluster.yaml"
    tokens = yaml.safe_load(file.read_text())["config"]["auth"]["tokens"]
    digest = hashlib.sha256(scraper.encode()).hexdigest()
    tokens.append({"name": "prometheus", "role": "scraper", "sha256": digest})
    values = {"config": {"auth": {"tokens": tokens}}, "minReadySeconds": 0}

    with (
        etcd("registry", of_etcd),
        release("registry", "registry", file, **values) as notes,
    ):
        (ls,) = notes.commands("exec")
        until("members", lambda: output(*ls[:-1], "members").count(" alive "), 3)
        tls = authority.client()
        service = "registry-rollcall.registry.svc.cluster.local", 8500
        nodes = "/v1/catalog/nodes"
        until("the catalog", lambda: get(service, nodes, tls, admin)[0], 200)
        expect("the catalog, without a token", get(service, nodes, tls)[0], 403)
        metrics = items("pods", "registry")[0]["status"]["podIP"], 9850
        expect("/metrics", get(metrics, "/metrics", tls, scraper)[0], 200)
        expect("/metrics, without a token", get(metrics, "/metrics", tls)[0], 403)


def metrics_of(pod):
    return fetch(f"http://{pod['status']['podIP']}:9850/metrics")[1]


def overrides():
    """an agent with an account that exists, and the hub, work under another name in another namespace"""
    create_namespace("elsewhere", **RESTRICTED)
    account = {"metadata": {"name": "mine"}, "automountServiceAccountToken": False}
    api("POST", path("serviceaccounts", "elsewhere"), account)
    with release(
        "team",
        "default",
        nameOverride="health",
        namespaceOverride="elsewhere",
        serviceAccount={"create": False, "name": "mine"},
        commonLabels={"example.com/team": "sre"},
        extraArgs=["--log-format=text"],
        networkPolicy={
            "enabled": True,
            "metricsFrom": [{"namespaceSelector": {}}],
            "egress": [{"to": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}],
        },
        nodeSelector={"kubernetes.io/hostname": "node2"},
        minReadySeconds=0,
    ) as notes:
        await_ls(notes)
        (forward,) = notes.commands("port-forward")
        (page,) = re.findall(r"http://\S+/ui/", notes.text)
        with background("port-forward", *forward):
            until("the hub's page", lambda: status_of(page), 200)
        selector = "example.com/team=sre,app.kubernetes.io/name=health"
        (agent,) = items("pods", "elsewhere", selector)
        hub, _ = items("pods", "elsewhere", f"{selector}-hub")
        await_text("agents", lambda: metrics_of(hub), "\nrollcall_kubernetes_agents 1")
        following = '\nrollcall_discovery_up{source="kubernetes-work"} 1'
        await_text("the agent's work", lambda: metrics_of(agent), following)
        log = run("kubectl", "--namespace=elsewhere", "logs", "daemonset/team-health")
        expect(f"the log is text: {log[:200]}", log[:1] not in ("", "{"))


# stage.py installs values.yaml.
SHIPPED = {"values-secure.yaml": secure, "values-cluster.yaml": cluster}
# hub_teams.py installs this one.
TEAMS = CHART / "values-teams.yaml"


def none_is_left_out():
    """every values file of the chart is installed"""
    files = {file.name for file in CHART.glob("values?*.yaml")}
    expect("the files", files, {*SHIPPED, TEAMS.name})
