"""A daemon with checks from a file: every common probe, an outage, the APIs, DNS and the pages."""

import json
import signal
import urllib.request
from datetime import timedelta

import lab
import objects
import order
import targets
from harness import certificates
from lab import WORK, Json, until
from metrics import PATIENCE, reaches

HTTP, GRPC, DNS = 8520, 8522, 8620
URL = f"http://127.0.0.1:{HTTP}"
SHOP = "127.0.0.2"

PAGES = """
    /-/healthy /-/ready /metrics
    /v1/rollcall/sd
    /v1/agent/self /v1/agent/services /v1/agent/checks /v1/status/leader
    /v1/catalog/services /v1/catalog/nodes /v1/catalog/service/shop
    /v1/health/service/shop /v1/health/service/shop?passing /v1/health/state/any
    /v1/health/service/shop?index=1&wait=1s /v1/kv/colour
    /ui/ /ui/catalog /ui/incidents /ui/status/ /ui/status/feed.atom
    /ui/status/api/v2/summary.json
    /ui/service?name=shop /ui/instance?id=shop-1
"""
# They use the native API.
COMMANDS = ["ls"], ["explain", "shop"], ["incidents"], ["recheck", "shop-1"]


def service(name: str, address: str, port: int, *checks: Json) -> Json:
    return {
        "name": name,
        "instances": [{"id": f"{name}-1", "address": address, "port": port}],
        "checks": [it | {"id": f"check-{nth}"} for nth, it in enumerate(checks)],
    }


def configuration() -> Json:
    authority = certificates.Authority(WORK)
    port = certificates.Site(authority, timedelta(days=80)).port
    tls = {"ca_file": str(authority.cert)}
    https = {"http": {"url": f"https://127.0.0.1:{port}/", "tls": tls}}
    listen = {"http": HTTP, "grpc": GRPC, "dns": DNS}
    return {
        **targets.RECEIVERS,
        "listen": {name: f"127.0.0.1:{it}" for name, it in listen.items()},
        "check_defaults": {"interval": "3s", "timeout": "2s"},
        "status_page": {"groups": [{"name": "Shop", "services": ["*"]}]},
        "services": [
            service("shop", SHOP, objects.PORT, {"http": {"path": "/"}}, {"tcp": {}}),
            service("secure", "127.0.0.1", port, https, {"tcp": {"tls": tls}}),
            service("rpc", "127.0.0.1", GRPC, {"grpc": {}}),
            service("refused", "127.0.0.1", 1, {"tcp": {}}),
        ],
    }


def put(page: str, body: object) -> None:
    request = urllib.request.Request(
        URL + page, json.dumps(body).encode(), method="PUT"
    )
    status, text = lab.fetch(request)
    lab.expect(f"PUT {page} ({text})", status, 200)


def visit(binary: str) -> None:
    put("/v1/kv/colour", "green")
    put("/v1/agent/service/register", {"Name": "job", "Check": {"TTL": "10m"}})
    put("/v1/agent/check/pass/service:job", None)
    for page in PAGES.split():
        lab.expect(f"GET {page}", lab.status_of(URL + page), 200)
    put("/v1/agent/service/deregister/job", None)
    for command in COMMANDS:
        done = lab.attempt("env", f"ROLLCALL_HTTP_ADDR={URL}", binary, *command)
        lab.expect(f"{command} ({done.stderr})", "shop" in done.stdout)
    dig = "dig", "@127.0.0.1", "-p", DNS, "+short", "+timeout=20", "rpc.service.consul"
    lab.expect("an address by DNS", lab.run(*dig, "A").strip(), "127.0.0.1")
    lab.expect("a port by DNS", str(GRPC) in lab.run(*dig, "SRV", "+tcp"))


def await_state(name: str, state: str, checks: int) -> None:
    labels = f'service_name="{name}"', f'state="{state}"'
    reaches(URL, checks, "rollcall_targets", *labels)


def outage(binary: str) -> None:
    def told(receiver: str) -> int:
        return targets.told(receiver, "shop")

    targets.fail(SHOP)
    await_state("shop", "critical", 1)
    reaches(URL, 1, "rollcall_tripwire_cuts_total")
    until("a message about shop", lambda: told(targets.CHAT), ..., PATIENCE)
    until("an alert about shop", lambda: told(targets.ALERTS), ..., PATIENCE)
    visit(binary)
    targets.failing.discard(SHOP)
    await_state("shop", "passing", 2)


def train(binary: str) -> None:
    config = configuration()
    file = lab.write_yaml("standalone.yml", config)
    command = binary, "run", f"--config={file}", f"--data-dir={WORK}/standalone"
    with lab.background(
        "standalone", *order.callgrind("standalone"), *command
    ) as daemon:

        def status() -> int:
            lab.expect("the daemon runs under valgrind", daemon.poll() is None)
            return lab.status_of(f"{URL}/-/ready")

        until("the daemon is ready", status, 200, PATIENCE)
        for name, checks in ("shop", 2), ("secure", 2), ("rpc", 1):
            await_state(name, "passing", checks)
        await_state("refused", "critical", 1)
        config["services"][-1] = service("added", SHOP, objects.PORT, {"tcp": {}})
        lab.write_yaml("standalone.yml", config)
        daemon.send_signal(signal.SIGHUP)
        await_state("added", "passing", 1)
        reaches(URL, 1, "rollcall_tripwires")
        outage(binary)
        visit(binary)
    lab.expect("the exit status of the daemon", daemon.returncode, 0)
