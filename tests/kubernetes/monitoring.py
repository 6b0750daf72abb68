"""Prometheus and Alertmanager with the shipped rules and routing, and the receivers of alerts."""

import json
import re
import shutil
import time
from contextlib import contextmanager
from functools import partial
from urllib.parse import urlencode

import yaml
from harness import Response, StandIn
from lab import (
    PROMETHEUS,
    ROOT,
    RUN,
    WORK,
    background,
    call,
    expect,
    fetch,
    path,
    rendered,
    status_of,
    until,
    write_yaml,
)

URL = "http://127.0.0.1:9090"
ALERTMANAGER = "127.0.0.1:9093"

# The usual job for pods with prometheus.io annotations, which knows nothing of rollcall.
ANNOTATED_PODS = """
job_name: kubernetes-pods
relabel_configs:
  - {action: keep, source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape], regex: "true"}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: Pending|Succeeded|Failed}
  - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
    separator: ":"
    target_label: __address__
  - {action: labelmap, regex: __meta_kubernetes_pod_label_(.+)}
  - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
  - {source_labels: [__meta_kubernetes_pod_node_name], target_label: node}
"""

# The receiver and the labels of every firing alert that Alertmanager has sent.
notifications = []
# Every message of an Alertmanager, with the time of its arrival and the namespace of its release.
messages = []


def receive(release, request):
    message = request.json()
    messages.append(message | {"at": time.time(), "release": release})
    firing = [it["labels"] for it in message["alerts"] if it["status"] == "firing"]
    notifications.extend({"receiver": message["receiver"], **it} for it in firing)


def list_pods(release, _):
    """For HTTP discovery. After an error, Prometheus keeps those it has."""
    status, text = call("GET", path("pods", release))
    pods = json.loads(text)["items"] if status == 200 else []
    groups = [target_group(it) for it in pods if "podIP" in it["status"]]
    return Response(status or 503, json.dumps(groups).encode(), {"Content-Type": "application/json"})


def target_group(pod):
    """With the labels of Kubernetes discovery that ANNOTATED_PODS reads."""
    metadata, status = pod["metadata"], pod["status"]
    found = {
        "namespace": metadata["namespace"],
        "pod_name": metadata["name"],
        "pod_node_name": pod["spec"]["nodeName"],
        "pod_ip": status["podIP"],
        "pod_phase": status["phase"],
    }
    for kind in "label", "annotation":
        for key, value in metadata.get(f"{kind}s", {}).items():
            found[re.sub(r"\W", "_", f"pod_{kind}_{key}")] = value
    prefixed = {f"__meta_kubernetes_{key}": value for key, value in found.items()}
    return {"targets": [status["podIP"]], "labels": prefixed}


def write_rules(keep_firing):
    """The chart's rules, with or without `keep_firing_for`."""
    (found,) = [
        each
        for each in rendered(prometheusRule={"enabled": True})
        if each["kind"] == "PrometheusRule"
    ]
    if not keep_firing:
        for group in found["spec"]["groups"]:
            for rule in group["rules"]:
                rule.pop("keep_firing_for", None)
    return write_yaml("rules.yml", found["spec"])


@contextmanager
def running(namespace="rollcall", shift=0, keep_firing=False):
    """For the release in this namespace. Those of a second one listen at ports that are `shift` higher.

    conda-forge's Prometheus predates `keep_firing_for`. With `keep_firing` it is Debian's, which lacks
    Kubernetes discovery and gets the pods over HTTP.
    """
    web, routing, receiving = 9090 + shift, 9093 + shift, 9099 + shift
    if keep_firing:
        source = {"url": f"http://127.0.0.1:{receiving}", "refresh_interval": "2s"}
        program, discovery = "prometheus", {"http_sd_configs": [source]}
    else:
        source = {
            "role": "pod",
            "kubeconfig_file": str(RUN / "pki/admin.conf"),
            "namespaces": {"names": [namespace]},
        }
        program, discovery = PROMETHEUS, {"kubernetes_sd_configs": [source]}
    targets = [{"targets": [f"127.0.0.1:{routing}"]}]
    config = {
        "global": {"scrape_interval": "2s", "evaluation_interval": "3s"},
        "rule_files": [str(write_rules(keep_firing))],
        "alerting": {"alertmanagers": [{"static_configs": targets}]},
        "scrape_configs": [yaml.safe_load(ANNOTATED_PODS) | discovery],
    }
    prometheus = [
        program,
        f"--config.file={write_yaml(f'{namespace}/prometheus.yml', config)}",
        f"--storage.tsdb.path={WORK}/{namespace}/prometheus",
        f"--web.listen-address=127.0.0.1:{web}",
    ]
    shipped, routes = ROOT / "alerts", WORK / namespace / "alertmanager.yml"
    text = (shipped / "alertmanager.yml").read_text()
    routes.write_text(text.replace("127.0.0.1:9099", f"127.0.0.1:{receiving}"))
    shutil.copy(shipped / "alertmanager.tmpl", routes.parent)
    alertmanager = [
        "prometheus-alertmanager",
        f"--config.file={routes}",
        f"--storage.path={WORK}/{namespace}/alertmanager",
        f"--web.listen-address=:{routing}",
        "--cluster.listen-address=",
    ]
    with (
        StandIn(receiving, get=partial(list_pods, namespace), post=partial(receive, namespace)),
        background(f"{namespace}/prometheus", *prometheus),
        background(f"{namespace}/alertmanager", *alertmanager),
    ):
        for port in web, routing:
            ready = partial(status_of, f"http://127.0.0.1:{port}/-/ready")
            until("Prometheus and Alertmanager", ready, 200)
        yield


def ask(route, **parameters):
    status, text = fetch(f"{URL}/api/v1/{route}?{urlencode(parameters)}")
    expect(f"Prometheus, {parameters}: {text[:300]}", status, 200)
    return json.loads(text)["data"]


def query(expression):
    return ask("query", query=expression)["result"]


def total(expression):
    """The sum over all series, or None if there is none."""
    values = [float(series["value"][1]) for series in query(expression)]
    return sum(values) if values else None


def await_scrapes():
    """Until every daemon has been scraped anew. A sample may be two seconds old, and one scrape may
    show a change in only some of its families."""
    now, oldest = time.time(), "min(timestamp(up))"
    until("a new scrape of every daemon", lambda: (total(oldest) or 0) > now)


def labels(expression, *names):
    """One label of each series, or a tuple of several; sorted."""
    rows = sorted(
        tuple(series["metric"].get(name, "") for name in names)
        for series in query(expression)
    )
    return [row[0] for row in rows] if len(names) == 1 else rows


def health(target):
    """The value of every series of the target's health."""
    return [
        int(series["value"][1])
        for series in query(f'rollcall_target_healthy{{target="{target}"}}')
    ]


def alerts_since(began, matchers):
    """The names of the alerts that were pending or firing at any time since."""
    seconds = int(time.time() - began) + 1
    return labels(
        f"count by (alertname) (count_over_time(ALERTS{{{matchers}}}[{seconds}s]))",
        "alertname",
    )


def notified(**wanted):
    return [each for each in notifications if wanted.items() <= each.items()]


def inhibited(**wanted):
    status, text = fetch(f"http://{ALERTMANAGER}/api/v2/alerts")
    expect("Alertmanager's alerts", status, 200)
    return [
        each
        for each in json.loads(text)
        if wanted.items() <= each["labels"].items() and each["status"]["inhibitedBy"]
    ]
