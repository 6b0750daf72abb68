"""The series of a node with 30 workloads, by default and with `config.metrics.compact`.

    tests/netns.sh python3 tests/kubernetes/series.py BINARY HELM

Two agents run with the chart's configuration. One server stands in for the API server and all pods.
"""

import json
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack, contextmanager
from pathlib import Path

import yaml
from harness import Program, Response, StandIn, call, wait

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "dashboards"))
import check as promql

LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
WORKLOADS, PEERS, PORT = 30, 3, 8080
# In seconds. It is the only deadline, so a starved machine merely delays the test.
HANG = 240
# Rows of Grafana's grid, of 38 pixels each, that a screen of 1080 pixels shows.
FIRST_SCREEN = 24
# Without a hub, what matters on the Kubernetes dashboard begins below this row.
AGENTS_ROW = "What the agents find"
# These may be absent instead of 0. Before adding one, give alerts/tests/compact.yml its case.
SPARSE = {
    "rollcall_probe_failures_by_reason_total",
    "rollcall_probe_inconclusive_total",
    "rollcall_probes_in_flight",
    "rollcall_series_dropped_total",
    "rollcall_service_instances",
    "rollcall_target_consecutive_failures",
    "rollcall_targets",
}
# The series of one workload by default: this many of these metrics, and one of 19 others.
SEVERAL = {
    "rollcall_probe_duration_seconds_bucket": 13,
    "rollcall_probe_failures_by_reason_total": 18,
    "rollcall_probe_phase_seconds_total": 5,
    "rollcall_targets": 6,
}
# A failure has one series of each, some of them a moment after its verdict.
OF_A_FAILURE = [
    "rollcall_incident_start_timestamp_seconds",
    "rollcall_service_failing_timestamp_seconds",
    "rollcall_target_failing_timestamp_seconds",
]
BROKEN = "w0.shop"
is_broken = threading.Event()


def expect(what, found, wanted=True):
    if found != wanted:
        sys.exit(f"FAIL  {what}: wanted {wanted!r}, found {found!r}")


def pod(name, namespace, node, address):
    probe = {
        "httpGet": {"port": PORT, "path": f"/{name}.{namespace}"},
        "periodSeconds": 5,
        "timeoutSeconds": 60,
    }
    running = {"running": {"startedAt": "2026-01-01T00:00:00Z"}}
    container = {"name": "app", "ready": True, "started": True, "state": running}
    return {
        "metadata": {"name": name, "namespace": namespace, "uid": name},
        "spec": {
            "nodeName": node,
            "containers": [{"name": "app", "readinessProbe": probe}],
        },
        "status": {
            "phase": "Running",
            "podIP": address,
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [container],
        },
    }


LISTS = {
    "/api/v1/pods": [
        pod(f"w{n}", "shop", "node0", f"10.9.1.{n + 1}") for n in range(WORKLOADS)
    ],
    "/api/v1/namespaces/rollcall/pods": [
        pod(f"a{n}", "rollcall", f"node{n}", f"10.9.2.{n + 1}")
        for n in range(PEERS + 1)
    ],
}


def answer(request):
    path, _, query = request.path.partition("?")
    if "watch=true" in query:
        request.send_response(200)
        request.end_headers()
        request.wfile.flush()
        return time.sleep(25)
    status = 429 if is_broken.is_set() and path == f"/{BROKEN}" else 200
    found = {"metadata": {"resourceVersion": "1"}, "items": LISTS.get(path, [])}
    return Response(status, json.dumps(found).encode())


def kubeconfig(folder):
    context = {"cluster": "c", "user": "u", "namespace": "rollcall"}
    content = {
        "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": f"http://127.0.0.1:{PORT}"}}],
        "users": [{"name": "u", "user": {}}],
        "contexts": [{"name": "c", "context": context}],
    }
    (folder / "kubeconfig").write_text(json.dumps(content))
    return folder / "kubeconfig"


@contextmanager
def agent(port, *values):
    """Runs an agent as the chart would with these values, and gives the port of its metrics."""
    binary, helm = sys.argv[1:]
    template = [helm, "template", ROOT / "deploy/helm/rollcall"]
    template += ["--show-only=templates/configmap.yaml", f"--set=metrics.port={port}"]
    # A check that is stale for one of the agents would have other series there.
    template += ["--set=config.scheduler.stale_after=100"]
    done = subprocess.run([*template, *values], capture_output=True, check=False)
    expect(f"helm: {done.stderr.decode()}", done.returncode, 0)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        config = folder / "rollcall.yml"
        config.write_text(yaml.safe_load(done.stdout)["data"]["rollcall.yml"])
        command = [binary, "run", f"--config={config}", f"--data-dir={folder}/data"]
        command += ["--node-name=node0", "--http=127.0.0.1:0", "--grpc=127.0.0.1:0"]
        env = {"KUBECONFIG": kubeconfig(folder)}
        with Program(*command, "--log-filter=error", env=env):
            yield port


class Scrape:
    def __init__(self, port):
        try:
            response = call(port, "GET", "/metrics", timeout=HANG)
            text = response.body.decode() if response.status == 200 else ""
        except OSError:
            text = ""
        # Each agent probes its peers at its own port.
        text = re.sub(r':\d+"', '"', text)
        # The id of an incident follows from the moment at which an agent saw it begin.
        text = re.sub(r'incident="\w+"', 'incident=""', text)
        self.families = set(re.findall(r"(?m)^# TYPE (\w+)", text))
        self.values = {
            (name, frozenset(re.findall(r'(\w+)="([^"]*)"', labels))): float(value)
            for name, labels, value in re.findall(r"(?m)^(\w+)(.*) (\S+)$", text)
        }

    def of(self, metric, **wanted):
        return {
            labels: value
            for (name, labels), value in self.values.items()
            if name == metric and labels >= set(wanted.items())
        }


def settled(port, unhealthy):
    """A scrape in which every target has its verdict, and every failure its series."""
    wanted = {1: WORKLOADS + PEERS - unhealthy, 0: unhealthy}
    wanted |= dict.fromkeys(OF_A_FAILURE, unhealthy)

    def counts():
        scrape = Scrape(port)
        found = Counter(scrape.of("rollcall_target_healthy").values())
        found.update({metric: len(scrape.of(metric)) for metric in OF_A_FAILURE})
        return found

    wait(f"the targets by health at port {port}", counts, HANG, wanted=Counter(wanted), pause=1)
    # The next one, since a scrape reads its families one after the other.
    return Scrape(port)


def shipped_queries():
    """Those of all rules, and of each dashboard's variables, annotations and first screen."""
    for file in ROOT.glob("alerts/*.yml"):
        for group in yaml.load(file.read_text(), LOADER).get("groups", []):
            yield from (rule["expr"] for rule in group["rules"])
    for file in ROOT.glob("dashboards/*.json"):
        board = json.loads(file.read_text())
        below = {it["title"]: it["gridPos"]["y"] + 1 for it in board["panels"]}
        end = below.get(AGENTS_ROW, 0) + FIRST_SCREEN
        panels = [
            panel
            for panel in board["panels"]
            if panel["gridPos"]["y"] + panel["gridPos"]["h"] <= end
        ]
        expect(f"{file.name} has a first screen", bool(panels))
        yield from promql.objects([panels, board.get("annotations")], "expr")
        for variable in board["templating"]["list"]:
            if variable["type"] == "query":
                query = promql.query_text(variable)
                yield re.fullmatch(r"label_values\((.*), \w+\)", query)[1]


def shipped_selectors():
    return [
        selector
        for query in set(shipped_queries())
        for selector, _ in promql.selectors(promql.parse_promql(query))
    ]


def lost(selector, full, compact):
    """What a selector reads by default, and misses in the compact scrape."""
    metric = selector.metric
    if metric in SPARSE:
        return {metric} - compact.families
    code = {it[0]: it[2] for it in selector.matchers if it[:2] == ("code", "=")}
    missing = full.of(metric, **code).keys() - compact.of(metric).keys()
    if all(label != "le" for label, _, _ in selector.matchers):
        # A quantile needs the highest bound, to have the same range, and +Inf.
        bounds = {dict(labels).get("le") for labels in full.of(metric)} - {None}
        spare = {("le", bound) for bound in sorted(bounds, key=float)[:-2]}
        missing = {labels for labels in missing if not labels & spare}
    return {metric} if missing else set()


def compare(full, compact, selectors):
    counts = f"{len(compact.values)} series of {len(full.values)}"
    expect(f"{counts} are at most a third", 3 * len(compact.values) <= len(full.values))
    read = {it.metric for it in selectors if full.of(it.metric)}
    expect(f"the queries read the agent's metrics: {read}", read > SPARSE)
    missing = {name for it in selectors for name in lost(it, full, compact)}
    expect("read by rules or first screens, but left out", missing, set())
    return counts


def default_is_unchanged(full):
    own = ("service_name", "w1.shop")
    found = Counter(name for name, labels in full.values if own in labels)
    several = {name: count for name, count in found.items() if count > 1}
    expect("the default series of a workload", several, SEVERAL)
    expect("its metrics with one series", len(found) - len(several), 19)


def failure_is_shown(full, compact):
    for metric in SPARSE:
        wanted = full.of(metric, service_name=BROKEN)
        wanted = {labels for labels, value in wanted.items() if value}
        # Only one of the agents may have stalled.
        if metric != "rollcall_probe_inconclusive_total":
            expect(f"absent from {metric}", wanted - compact.of(metric).keys(), set())
    responses = compact.of("rollcall_probe_http_responses_total")
    codes = [(it["service_name"], it["code"]) for it in map(dict, responses)]
    expect("the responses by code", codes, [(BROKEN, "429")])
    passing = compact.of("rollcall_targets", service_name=BROKEN, state="passing")
    expect("the passing targets of a check that is down", list(passing.values()), [0])


def main():
    selectors = shipped_selectors()
    subprocess.run(["ip", "address", "add", "10.9.0.1/16", "dev", "lo"], check=True)
    StandIn(PORT, "", get=answer)
    with ExitStack() as stack:
        ports = [
            stack.enter_context(agent(9850)),
            stack.enter_context(agent(9851, "--set=config.metrics.compact=true")),
        ]
        full, compact = (settled(port, 0) for port in ports)
        default_is_unchanged(full)
        counts = compare(full, compact, selectors)
        pods = [dict(labels) for labels in compact.of("rollcall_kubernetes_pods")]
        expect("the states that have pods", pods, [{"state": "probed"}])

        is_broken.set()
        full, compact = (settled(port, 1) for port in ports)
        compare(full, compact, selectors)
        failure_is_shown(full, compact)
    print(f"config.metrics.compact leaves {counts}")


if __name__ == "__main__":
    main()
