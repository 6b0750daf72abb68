"""What an agent costs, and how soon its readiness gate acts. Run by kubernetes.sh."""

import argparse
import json
import random
import shutil
import statistics
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

import kubernetes_hub
import kubernetes_paths
import lab
import workloads
from kubernetes_usage import Container, WakeUps, cpu_seconds, mebibytes
from lab import RUN, WORK, Json, api, path, until
from processes import Daemon

PODS = 110
PERIOD = 10
THRESHOLD = 3
WARM_UP = 30
MEMORY_GOAL = 1.5
# The first two are ratios to blackbox_exporter, and the last is for a daemon without checks.
CPU_GOAL, RESIDENT_GOAL, WAKE_UPS_GOAL = 0.15, 1.2, 3

# A node without a kubelet. Its pods are objects only, and one nginx answers at all their addresses.
NODE = "objects"
NETWORK = "10.244.200"
ADDRESSES = [f"{NETWORK}.{number}" for number in range(1, PODS + 1)]
WORKLOADS = [f"app-{index // 2}" for index in range(PODS)]

# Each prober has a port of its own at the targets, by which nginx counts its probes.
TARGET_PORTS = {"agent": 8081, "file": 8082, "blackbox": 8083}
METRICS_PORTS = {"agent": 9850, "file": 8510, "blackbox": 9115, "empty": 8520}


@dataclass
class Cost:
    resident_mib: float
    anonymous_mib: float
    millicores: float
    requests_per_second: float
    working_set_mib: float | None
    wake_ups_per_second: float


def progress(text: str) -> None:
    print(f"kubernetes: {text}", file=sys.stderr)


def renew_node() -> None:
    """Does what a kubelet does to keep its node ready."""
    ready = {
        "type": "Ready",
        "status": "True",
        "lastHeartbeatTime": f"{datetime.now(UTC):%FT%TZ}",
    }
    api(
        "PATCH",
        path("nodes", name=f"{NODE}/status"),
        {"status": {"conditions": [ready]}},
    )


def wait(seconds: float) -> None:
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        renew_node()
        time.sleep(min(left, 10))


def create_pod_objects() -> None:
    lab.run("ip", "route", "add", "local", f"{NETWORK}.0/24", "dev", "lo")
    api("POST", path("nodes"), {"metadata": {"name": NODE}})
    renew_node()
    lab.create_namespace("objects")
    # The usual bulk of a pod, all of which the agent has to read.
    container = workloads.container(
        port=TARGET_PORTS["agent"],
        readinessProbe=workloads.http_probe(PERIOD),
        env=[{"name": f"SETTING_{number}", "value": "x" * 40} for number in range(20)],
    )
    for workload, replicas in Counter(WORKLOADS).items():
        workloads.create_deployment(
            "objects",
            workload,
            replicas,
            nodeName=NODE,
            containers=[container],
            tolerations=[{"operator": "Exists"}],
        )
    until("pod objects", lambda: len(lab.items("pods", "objects")), PODS)
    renew_node()

    state = {"running": {"startedAt": f"{datetime.now(UTC):%FT%TZ}"}}
    running = {
        "name": "web",
        "image": container["image"],
        "ready": True,
        "started": True,
        "state": state,
    }
    conditions = [
        {"type": kind, "status": "True"}
        for kind in ("Initialized", "ContainersReady", "Ready")
    ]
    for pod, address in zip(lab.items("pods", "objects"), ADDRESSES, strict=True):
        status = {
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "conditions": conditions,
            "containerStatuses": [
                running | {"containerID": f"containerd://{pod['metadata']['uid']}"}
            ],
        }
        api(
            "PATCH",
            path("pods", "objects", f"{workloads.name_of(pod)}/status"),
            {"status": status},
        )


def start_targets(stack: ExitStack) -> None:
    listen = " ".join(f"listen {port};" for port in TARGET_PORTS.values())
    temporary = " ".join(
        f"{kind}_temp_path {WORK};"
        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    (WORK / "nginx.conf").write_text(f"""
        daemon off; master_process off; user root; pid {WORK}/nginx.pid; error_log stderr;
        events {{ worker_connections 1000; }}
        http {{
            {temporary}
            log_format probes '$server_port $status';
            access_log {WORK}/probes.log probes;
            server {{ {listen} return 200 ok; }}
        }}""")
    stack.enter_context(lab.background("nginx", "nginx", "-c", WORK / "nginx.conf"))


def start_probers(
    stack: ExitStack, containers: dict[str, Container], token: str
) -> dict[str, int]:
    """Starts the three probers and a daemon without checks as plain processes, and returns their PIDs."""
    agent = Daemon(containers["agent"].program, "daemonsets", "rollcall")
    as_in_pod = kubernetes_paths.provide(METRICS_PORTS["agent"])
    agent.launcher = as_in_pod + containers["agent"].launcher
    stack.enter_context(agent).start(NODE, token)
    lab.expect("the agent has a hub", "rollcall_hub_expected 1" in agent.series())

    services: dict[str, Json] = {}
    check = {
        "id": "web",
        "http": {"path": "/healthz"},
        "interval": f"{PERIOD}s",
        "timeout": "2s",
    }
    for index, (workload, address) in enumerate(zip(WORKLOADS, ADDRESSES, strict=True)):
        service = services.setdefault(
            workload,
            {"name": f"{workload}.objects", "checks": [check], "instances": []},
        )
        instance = {
            "id": f"{workload}-5d8f7c9b6d-{index:05}.objects",
            "address": address,
        }
        service["instances"].append(instance | {"port": TARGET_PORTS["file"]})
    listen = {
        "http": f"127.0.0.1:{METRICS_PORTS['file']}",
        "grpc": "127.0.0.1:0",
        "dns": "off",
    }
    lab.write_yaml("file.yml", {"listen": listen, "services": list(services.values())})
    empty = listen | {"http": f"127.0.0.1:{METRICS_PORTS['empty']}"}
    lab.write_yaml("empty.yml", {"listen": empty})
    lab.write_yaml(
        "blackbox.yml", {"modules": {"http_2xx": {"prober": "http", "timeout": "2s"}}}
    )

    commands: dict[str, list[object]] = {
        name: [
            *containers[name].launcher,
            containers[name].program,
            "run",
            "--config",
            WORK / f"{name}.yml",
            "--data-dir",
            WORK / name,
            "--node-name",
            NODE,
        ]
        for name in ("file", "empty")
    }
    commands["blackbox"] = [
        *containers["blackbox"].launcher,
        containers["blackbox"].program,
        f"--config.file={WORK}/blackbox.yml",
        f"--web.listen-address=127.0.0.1:{METRICS_PORTS['blackbox']}",
    ]
    pids = {"agent": agent.pid} | {
        name: stack.enter_context(lab.background(name, *command)).pid
        for name, command in commands.items()
    }
    for name, port in METRICS_PORTS.items():
        url = (
            f"http://127.0.0.1:{port}/-/{'healthy' if name == 'blackbox' else 'ready'}"
        )
        until(f"{name} is up", partial(lab.status_of, url), 200)
    return pids


def start_prometheus(stack: ExitStack) -> None:
    """Scrapes the two daemons, and makes blackbox_exporter probe."""
    daemons = [f"127.0.0.1:{METRICS_PORTS[name]}" for name in ("agent", "file")]
    urls = [
        f"http://{address}:{TARGET_PORTS['blackbox']}/healthz" for address in ADDRESSES
    ]
    exporter = [f"127.0.0.1:{METRICS_PORTS['blackbox']}"]
    jobs = [
        {
            "job_name": "rollcall",
            "scrape_interval": "15s",
            "static_configs": [{"targets": daemons}],
        },
        {
            "job_name": "blackbox",
            "scrape_interval": f"{PERIOD}s",
            "metrics_path": "/probe",
            "static_configs": [
                {"targets": exporter, "labels": {"__param_target": u, "instance": u}}
                for u in urls
            ],
        },
    ]
    config = lab.write_yaml("prometheus.yml", {"scrape_configs": jobs})
    flags = [
        f"--config.file={config}",
        f"--storage.tsdb.path={WORK}/tsdb",
        "--web.listen-address=127.0.0.1:9090",
    ]
    stack.enter_context(lab.background("prometheus", lab.PROMETHEUS, *flags))


def probes() -> Counter[str]:
    lines = Counter((WORK / "probes.log").read_text().splitlines())
    return Counter({name: lines[f"{port} 200"] for name, port in TARGET_PORTS.items()})


def requests() -> Counter[str]:
    """The agent's requests so far, by verb. A watch is logged when it starts and again when it ends."""
    events = [
        json.loads(line)
        for line in (RUN / "log/audit.log").read_text().split("\n")[:-1]
    ]
    own = [
        event
        for event in events
        if event["user"]["username"] == "system:serviceaccount:rollcall:rollcall"
    ]
    return Counter({event["auditID"]: event["verb"] for event in own}.values())


def measure_cost(
    binary: str, seconds: int
) -> tuple[dict[str, Cost], Counter[str], Counter[str]]:
    """The cost of each prober, and the agent's requests at its start and in the steady state."""
    lab.helm("install", "--create-namespace", **kubernetes_hub.VALUES)
    create_pod_objects()
    pod = kubernetes_hub.run_agent_pod(NODE, f"{NETWORK}.{PODS + 1}")
    deployments = {f"{workload}.objects" for workload in WORKLOADS}
    exporter = str(shutil.which("prometheus-blackbox-exporter"))
    with ExitStack() as stack:
        containers = {
            name: Container(stack, name, exporter if name == "blackbox" else binary)
            for name in METRICS_PORTS
        }
        start_targets(stack)
        hub = kubernetes_hub.start(stack, binary, NODE)
        renew_node()
        pids = start_probers(stack, containers, lab.agent_token(pod))
        start_prometheus(stack)
        progress(f"probing {PODS} pods for {WARM_UP} + {seconds} s")
        wait(WARM_UP)
        kubernetes_hub.expect_at_work(hub, deployments)

        at_start, probed, began = requests(), probes(), time.monotonic()
        used = {name: cpu_seconds(pid) for name, pid in pids.items()}
        counters = {name: WakeUps(pid) for name, pid in pids.items()}
        wait(seconds)
        woken = {name: counter.stop() for name, counter in counters.items()}
        used = {name: cpu_seconds(pid) - used[name] for name, pid in pids.items()}
        elapsed, probed = time.monotonic() - began, probes() - probed

        costs = {
            name: Cost(
                mebibytes(pid, "VmRSS"),
                mebibytes(pid, "RssAnon"),
                1000 * used[name] / elapsed,
                probed[name] / elapsed,
                containers[name].working_set(pid),
                woken[name] / elapsed,
            )
            for name, pid in pids.items()
        }
        kubernetes_hub.expect_at_work(hub, deployments)
        for name in TARGET_PORTS:
            cost = costs[name]
            if containers[name].obstacle:
                progress(f"no working set of {name}: {containers[name].obstacle}")
            lab.expect(
                f"{name} probed all pods ({cost})",
                cost.requests_per_second > 0.9 * PODS / PERIOD,
            )
        lab.expect(
            "the agent has checked the path through a Service",
            kubernetes_paths.connections() >= seconds / PERIOD,
        )
        lab.expect("the audit log has the agent's watches", at_start["watch"] > 0)
        return costs, at_start, requests() - at_start


def time_removal(pod: Json) -> float:
    """Makes the pod answer 404, and returns the seconds until its endpoint is not ready."""
    app, name = pod["metadata"]["labels"]["app"], workloads.name_of(pod)
    page = "deep" if app == "gate" else "healthz"
    time.sleep(random.uniform(0, PERIOD))
    lab.expect(f"{name} is an endpoint", name in workloads.endpoints("removal", app))
    workloads.fail(pod, page)
    began = time.monotonic()
    while name in workloads.endpoints("removal", app):
        lab.expect(
            f"{name} is removed within two minutes", time.monotonic() - began < 120
        )
        time.sleep(0.05)
    took = time.monotonic() - began
    workloads.mend(pod, page)
    until(f"{name} is back", lambda: name in workloads.endpoints("removal", app))
    return took


def measure_removal(rounds: int) -> dict[str, list[float]]:
    """One pod fails at a time, a different one in each round, so that none flaps."""
    api("DELETE", path("nodes", name=NODE))
    lab.helm("upgrade", readinessGate={"enabled": True}, hub={"enabled": False})
    lab.await_rollout("daemonset", "rollcall", "rollcall")
    lab.create_namespace("removal")

    replicas = max(rounds, 2)
    check = {
        "interval": f"{PERIOD}s",
        "timeout": "2s",
        "failures-before-critical": str(THRESHOLD),
    }
    unprobed = [workloads.container(readinessProbe=None)]
    probed = [
        workloads.container(
            readinessProbe=workloads.http_probe(PERIOD, failureThreshold=THRESHOLD)
        )
    ]
    workloads.create_deployment(
        "removal",
        "gate",
        replicas,
        check | {"probe.http": ":http/deep"},
        containers=unprobed,
        readinessGates=workloads.GATE,
    )
    workloads.create_deployment(
        "removal", "kubelet", replicas, {"probe": "false"}, containers=probed
    )

    def arm(app: str) -> list[float]:
        workloads.create_service("removal", app)
        pods = workloads.ready_pods("removal", app, replicas)
        until(
            f"the endpoints of {app}",
            lambda: len(workloads.endpoints("removal", app)),
            replicas,
        )
        return [time_removal(pod) for pod in pods[:rounds]]

    progress(f"failing {rounds} pods for each of gate and kubelet")
    with ThreadPoolExecutor() as pool:
        return dict(
            zip(("gate", "kubelet"), pool.map(arm, ("gate", "kubelet")), strict=True)
        )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument(
        "--seconds",
        type=int,
        default=120,
        help="length of the steady state, at least 30",
    )
    parser.add_argument(
        "--rounds", type=int, default=5, help="number of failures, 0 to 50"
    )
    arguments = parser.parse_args()
    if arguments.seconds < 30 or not 0 <= arguments.rounds <= 50:
        parser.error("--seconds is at least 30, and --rounds from 0 to 50")

    costs, at_start, steady = measure_cost(arguments.binary, arguments.seconds)
    removal = measure_removal(arguments.rounds) if arguments.rounds else {}
    agent, file, blackbox = costs["agent"], costs["file"], costs["blackbox"]
    idle = costs["empty"].wake_ups_per_second

    def verbs(counts: Counter[str]) -> str:
        return (
            ", ".join(f"{count} {verb}" for verb, count in sorted(counts.items()))
            or "none"
        )

    def compare(
        what: str, ours: float, peer: str, theirs: float, unit: str
    ) -> list[str]:
        return [
            what,
            f"{ours:.1f} {unit}",
            f"{peer}: {theirs:.1f} {unit}",
            f"{ours / theirs:.2f}",
        ]

    def working_set(peer: str, cost: Cost) -> list[str]:
        if agent.working_set_mib is None or cost.working_set_mib is None:
            return ["working set", "not measured: cgroups are not usable", peer, ""]
        return compare(
            "working set", agent.working_set_mib, peer, cost.working_set_mib, "MiB"
        )

    def spread(times: list[float]) -> str:
        return (
            f"{statistics.median(times):.1f} s ({min(times):.1f} to {max(times):.1f})"
        )

    rows = [
        ["", "agent", "compared with", "ratio"],
        ["---"] * 4,
        compare(
            f"resident memory, {PODS} pods",
            agent.resident_mib,
            "checks from a file",
            file.resident_mib,
            "MiB",
        ),
        compare(
            "resident memory",
            agent.resident_mib,
            "blackbox_exporter",
            blackbox.resident_mib,
            "MiB",
        ),
        compare(
            "of that, anonymous",
            agent.anonymous_mib,
            "checks from a file",
            file.anonymous_mib,
            "MiB",
        ),
        working_set("blackbox_exporter", blackbox),
        working_set("checks from a file", file),
        compare(
            f"requests at the targets ({PODS / PERIOD:.0f} probes a second, and renewed tripwires)",
            agent.requests_per_second,
            "blackbox_exporter",
            blackbox.requests_per_second,
            "/s",
        ),
        compare(
            "CPU",
            agent.millicores,
            "blackbox_exporter",
            blackbox.millicores,
            "millicores",
        ),
        compare(
            "CPU", agent.millicores, "checks from a file", file.millicores, "millicores"
        ),
        compare(
            "wake-ups",
            agent.wake_ups_per_second,
            "blackbox_exporter",
            blackbox.wake_ups_per_second,
            "/s",
        ),
        ["wake-ups of a daemon without checks or scrapes", f"{idle:.1f} /s", "", ""],
        ["API requests at the start", verbs(at_start), "", ""],
        [
            f"API requests in {arguments.seconds} s of steady state",
            verbs(steady),
            "",
            "",
        ],
    ]
    if removal:
        rows.append(
            [
                f"from failure until the endpoint is gone (period {PERIOD} s, {THRESHOLD} failures), median of {arguments.rounds}",
                spread(removal["gate"]),
                f"kubelet: {spread(removal['kubelet'])}",
                f"{statistics.median(removal['gate']) / statistics.median(removal['kubelet']):.2f}",
            ]
        )
    for row in rows:
        print("|", " | ".join(row), "|")

    goals = {
        f"at most {MEMORY_GOAL} times the memory": agent.resident_mib
        <= MEMORY_GOAL * file.resident_mib,
        "no requests but watches": set(steady) <= {"watch"},
        f"at most {CPU_GOAL} of blackbox_exporter's CPU": agent.millicores
        <= CPU_GOAL * blackbox.millicores,
        f"at most {RESIDENT_GOAL} times blackbox_exporter's resident memory": agent.resident_mib
        <= RESIDENT_GOAL * blackbox.resident_mib,
        f"at most {WAKE_UPS_GOAL} wake-ups a second without checks": idle
        <= WAKE_UPS_GOAL,
    }
    for goal, met in goals.items():
        progress(f"{'met' if met else 'MISSED'}: {goal}")
    return 0 if all(goals.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
