#!/usr/bin/env python3
"""What `/probe` costs beside blackbox_exporter, and how soon a crash reaches a webhook.

    benches/blackbox.py BINARY [--requests N] [--rounds N] [--kills N] [--only cpu|alert]

Takes about three minutes, most of them for the shipped rules to fire, and fails if a bound is
missed. Needs Debian's nginx, prometheus, prometheus-alertmanager and prometheus-blackbox-exporter.
Everything listens on loopback.
"""

import argparse
import http.client
import json
import queue
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness import Daemon, Program, Request, StandIn, free_port, wait

ALERTS = Path(__file__).resolve().parent.parent / "alerts"
CPU_BOUND = 1 / 3
ALERT = "RollcallCheckDown"
PATIENCE = 600

MODULES = """modules:
  http: { prober: http }
  tcp: { prober: tcp }
  https: { prober: http, http: { tls_config: { ca_file: cert.pem } } }
"""


class Stage(ExitStack):
    """A temporary folder, and processes that end with it."""

    def __init__(self) -> None:
        super().__init__()
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))

    def write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text)

    def start(self, port: int, *command: str) -> Program:
        log = self.folder / f"{port}.log"
        process = self.enter_context(Program(*command, log=log, cwd=self.folder))
        process.await_start(lambda: accepts(port), PATIENCE)
        return process

    def nginx(self, port: int, more: str = "") -> Program:
        kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        paths = "".join(f"{kind}_temp_path {kind};" for kind in kinds)
        self.write(
            f"{port}.conf",
            f"daemon off; master_process off; pid {port}.pid; events {{}}\n"
            f"http {{ access_log off; {paths}\n"
            f"server {{ listen 127.0.0.1:{port}; {more} return 200 ok; }} }}",
        )
        options = ["-p", str(self.folder), "-e", "stderr", "-c", f"{port}.conf"]
        return self.start(port, "/usr/sbin/nginx", *options)

    def serve(self, *command: str) -> tuple[Program, int]:
        """Starts a program that has Prometheus's option for where to listen."""
        port = free_port()
        listen = f"--web.listen-address=127.0.0.1:{port}"
        return self.start(port, *command, listen), port


def accepts(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def get(connection: http.client.HTTPConnection, path: str) -> bytes:
    """Asks as Prometheus does, except that neither program is to compress."""
    connection.request("GET", path, headers={"X-Prometheus-Scrape-Timeout-Seconds": 10})
    return connection.getresponse().read()


def cpu_per_request(process: Program, port: int, path: str, requests: int) -> float:
    clock = ~process.pid << 3 | 2  # as clock_getcpuclockid(3) makes it
    connection = http.client.HTTPConnection("127.0.0.1", port)
    before = time.clock_gettime(clock)
    for _ in range(requests):
        if b"\nprobe_success 1\n" not in get(connection, path):
            sys.exit(f"{path} has failed on port {port}")
    used = time.clock_gettime(clock) - before
    connection.close()
    return used / requests


def cpu(stage: Stage, binary: str, requests: int, rounds: int) -> bool:
    """Takes turns between the two programs. The bound is for HTTP and TCP."""
    request = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a"
        " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        " -keyout key.pem -out cert.pem"
    )
    subprocess.run(request.split(), cwd=stage.folder, check=True, capture_output=True)
    web, tls = free_port(), free_port()
    files = "ssl_certificate cert.pem; ssl_certificate_key key.pem;"
    stage.nginx(web, f"listen 127.0.0.1:{tls} ssl; ssl_protocols TLSv1.3; {files}")
    stage.write("blackbox.yml", MODULES)
    programs = [binary, "prometheus-blackbox-exporter"]
    both = [stage.serve(it, "--config.file=blackbox.yml") for it in programs]
    print("CPU per /probe request, serving included")
    holds = True
    for module, target, count in [
        ("http", f"127.0.0.1:{web}", requests),
        ("tcp", f"127.0.0.1:{web}", requests),
        ("https", f"https://127.0.0.1:{tls}", requests // 4),
    ]:
        path = f"/probe?module={module}&target={target}"
        times = [
            [cpu_per_request(process, port, path, count) for process, port in both]
            for _ in range(rounds + 1)
        ][1:]  # the first round warms up
        ours, theirs = (statistics.median(it) * 1e6 for it in zip(*times, strict=True))
        ratios = [pair[0] / pair[1] for pair in times]
        ratio = statistics.median(ratios)
        holds &= ratio <= CPU_BOUND or module == "https"
        print(
            f"  {module:6} rollcall {ours:5.0f} µs, blackbox_exporter {theirs:5.0f} µs,"
            f" ratio {ratio:.3f} ({min(ratios):.3f} to {max(ratios):.3f})"
        )
    return holds


def webhook(stage: Stage, heard: queue.Queue[tuple[str, float]]) -> int:
    """Reports the service of each page, and when it came."""

    def receive(request: Request) -> None:
        now = time.monotonic()
        for alert in request.json()["alerts"]:
            if (alert["labels"]["alertname"], alert["status"]) == (ALERT, "firing"):
                heard.put((alert["labels"]["service_name"], now))

    return stage.enter_context(StandIn(post=receive)).port


def daemon(stage: Stage, binary: str, targets: dict[str, int], **more: Any) -> int:
    """Starts a daemon whose checks have the default settings."""
    services = [
        {
            "name": name,
            "instances": [{"address": "127.0.0.1", "port": target}],
            "checks": [{"http": "/"}],
        }
        for name, target in targets.items()
    ]
    folder = Path(tempfile.mkdtemp(dir=stage.folder))
    own = Daemon(binary, folder, log=folder / "log", patience=PATIENCE).configure(services=services, **more)

    def all_pass() -> bool:
        return own.call("GET", "/v1/health/state/passing").body.count(b'"HTTP GET') == len(targets)

    return stage.enter_context(own.start(all_pass)).port


def alert(stage: Stage, binary: str, kills: int) -> bool:
    """One daemon tells Alertmanager itself; Prometheus scrapes another, as shipped."""
    heard: queue.Queue[tuple[str, float]] = queue.Queue()
    url = f"http://127.0.0.1:{webhook(stage, heard)}/"
    # Whatever `group_wait` is, it adds to both ways alike.
    route = {"receiver": "hook", "group_by": ["..."], "group_wait": "0s"}
    receivers = [{"name": "hook", "webhook_configs": [{"url": url}]}]
    stage.write("am.yml", json.dumps({"route": route, "receivers": receivers}))
    options = ["--config.file=am.yml", "--storage.path=am", "--cluster.listen-address="]
    manager = f"127.0.0.1:{stage.serve('prometheus-alertmanager', *options)[1]}"

    direct, rules = (
        {f"{way}-{n}": free_port() for n in range(kills)} for way in ("direct", "rules")
    )
    servers = {name: stage.nginx(port) for name, port in (direct | rules).items()}
    daemon(stage, binary, direct, alertmanagers=[f"http://{manager}"])
    scraped = daemon(stage, binary, rules)
    for file in ALERTS.glob("*.yml"):
        shutil.copy(file, stage.folder)
    shipped = (ALERTS / "prometheus.yml").read_text().replace("127.0.0.1:9093", manager)
    stage.write("prometheus.yml", shipped.replace(":8500", f":{scraped}"))
    options = ["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]
    port = stage.serve("prometheus", *options)[1]
    connection = http.client.HTTPConnection("127.0.0.1", port)
    wait("a scrape", lambda: b'"rollcall"' in get(connection, "/api/v1/query?query=up"), PATIENCE, pause=0.05)

    killed = {}
    for pair in zip(direct, rules, strict=True):
        for name in pair:
            killed[name] = time.monotonic()
            servers[name].kill()
        time.sleep(15 / kills)  # spreads the kills over a scrape interval
    took: dict[str, float] = {}
    while len(took) < len(killed):
        name, at = heard.get(timeout=PATIENCE)
        took.setdefault(name, at - killed[name])

    print("From the kill of a target to Alertmanager's webhook, with group_wait: 0s")
    medians = []
    for way, names in ("directly", direct), ("by the rules", rules):
        times = [took[name] for name in names]
        medians.append(statistics.median(times))
        print(f"  {way:12} {medians[-1]:6.2f} s ({min(times):.2f} to {max(times):.2f})")
    print(f"  ratio {medians[0] / medians[1]:.3f}")
    return medians[0] < medians[1]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--requests", type=int, default=2000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--kills", type=int, default=3)
    parser.add_argument("--only", choices=["cpu", "alert"])
    args = parser.parse_args()
    binary, holds = str(args.binary.resolve()), True
    if args.only != "alert":
        with Stage() as stage:
            holds &= cpu(stage, binary, args.requests, args.rounds)
    if args.only != "cpu":
        with Stage() as stage:
            holds &= alert(stage, binary, args.kills)
    sys.exit(0 if holds else "a bound is missed")


if __name__ == "__main__":
    main()
